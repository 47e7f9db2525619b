/* A table defines the fields that each state type allows and how to validate them. Checks that
 * involve several fields follow the table. */
#include "lib/asl/check.h"
#include "lib/asl/choice.h"

enum state_type {
    PASS = 1,
    TASK = 2,
    CHOICE = 4,
    WAIT = 8,
    SUCCEED = 16,
    FAIL = 32,
    PARALLEL = 64,
    MAP = 128,
    ALL = 255,
    WORK = TASK | PARALLEL | MAP,      /* can fail and be retried */
    HAS_NEXT = PASS | WAIT | WORK,     /* has Next or End */
    HAS_PATHS = ALL & ~(unsigned)FAIL, /* has an input and an output */
};

/* ---- values ---- */

static void check_label(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    struct tt_str text = tt_json_mut_str_of(val);
    bool is_valid = text.len > 0 && text.len <= 40;
    for (size_t i = 0; i < text.len; i++) {
        unsigned char byte = (unsigned char)text.ptr[i];
        is_valid = is_valid && byte > 0x20 && byte < 0x7f &&
                   strchr("<>{}[]?*\"#%\\^|~`$&,;:/", (char)byte) == NULL;
    }
    if (!is_valid) {
        asl_report(c, loc,
                   "a label must have 1 to 40 letters, digits and characters such as - _ .");
    }
}

static bool is_alias(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        bool is_letter = ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9');
        if (!is_letter && strchr("-_$", c) == NULL) {
            return false;
        }
    }
    return text.len > 0;
}

/* Validates a Resource. AWS Lambda functions are named ...:function:NAME or
 * ...:function:NAME:ALIAS. */
static void check_resource(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    static const char marker[] = ":function:";
    struct tt_str text = tt_json_mut_str_of(val);
    ptrdiff_t at = tt_str_find_str(text, TT_STR(marker));
    if (text.len == 0) {
        asl_report(c, loc, "must name the resource that runs the task");
    } else if (tt_str_starts(text, TT_STR("arn:aws:lambda:")) && at >= 0) {
        struct tt_str name = tt_str_skip(text, (size_t)at + sizeof marker - 1);
        ptrdiff_t colon = tt_str_find(name, ':');
        if (colon >= 0 && !is_alias(tt_str_skip(name, (size_t)colon + 1))) {
            asl_report(c, loc, "the function alias is empty or invalid");
        }
    }
}

static void check_branches(struct asl_check *c, const struct asl_location *loc,
                           yyjson_mut_val *list)
{
    size_t i, count;
    yyjson_mut_val *branch;
    if (yyjson_mut_arr_size(list) == 0) {
        asl_report(c, loc, "must be a list of at least one branch");
    }
    yyjson_mut_arr_foreach(list, i, count, branch)
    {
        struct asl_location here = {.parent = loc, .index = i};
        asl_check_machine(c, &here, branch, false);
    }
}

static void check_percent(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    double number;
    if (!tt_json_to_double(val, &number) || !(number >= 0 && number <= 100)) {
        asl_report(c, loc, "must be a number from 0 to 100");
    }
}

void asl_check_language(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    if (!yyjson_mut_equals_str(val, "JSONata") && !yyjson_mut_equals_str(val, "JSONPath")) {
        asl_report(c, loc, "must be \"JSONPath\" or \"JSONata\"");
    }
}

static void check_string(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    if (!yyjson_mut_is_str(val)) {
        asl_report(c, loc, "must be a string");
    }
}

static void check_boolean(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    if (!yyjson_mut_is_bool(val)) {
        asl_report(c, loc, "must be true or false");
    }
}

static void check_time(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    uint64_t ms;
    if (!asl_timestamp(val, &ms)) {
        asl_report(c, loc, "must be a timestamp such as \"2016-03-14T01:59:00Z\"");
    }
}

static void check_count(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    (void)asl_check_integer(c, loc, val, 0, 99999999);
}

static void check_seconds(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    (void)asl_check_integer(c, loc, val, 1, 99999999);
}

static void check_target(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    (void)asl_check_target(c, loc, val);
}

static void check_path(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    (void)asl_check_path(c, loc, val);
}

static void check_path_or_null(struct asl_check *c, const struct asl_location *loc,
                               yyjson_mut_val *val)
{
    if (!yyjson_mut_is_null(val)) {
        (void)asl_check_path(c, loc, val);
    }
}

static void check_result_path_or_null(struct asl_check *c, const struct asl_location *loc,
                                      yyjson_mut_val *val)
{
    if (!yyjson_mut_is_null(val)) {
        (void)asl_check_result_path(c, loc, val);
    }
}

static void check_text_path(struct asl_check *c, const struct asl_location *loc,
                            yyjson_mut_val *val)
{
    (void)asl_check_text_path(c, loc, val);
}

static void check_object(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    if (!yyjson_mut_is_obj(val)) {
        asl_report(c, loc, "must be an object");
    }
    asl_check_template(c, loc, val);
}

static void check_credentials(struct asl_check *c, const struct asl_location *loc,
                              yyjson_mut_val *val)
{
    check_object(c, loc, val);
    if (yyjson_mut_is_obj(val) && tt_json_member(val, TT_STR("RoleArn")) == NULL &&
        tt_json_member(val, TT_STR("RoleArn.$")) == NULL) {
        asl_report_strict(c, loc, "The field 'RoleArn' is required but was missing");
    }
}

static void check_processor(struct asl_check *c, const struct asl_location *loc,
                            yyjson_mut_val *val)
{
    asl_check_machine(c, loc, val, true);
}

/* ---- field table ---- */

static const struct field {
    const char *name;
    unsigned states; /* state types that allow the field */
    /* Validates the value; NULL accepts anything. */
    void (*check)(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val);
    const char *conflicts_with; /* mutually exclusive field; NULL: none */
} fields[] = {
    {"Type", ALL, check_string, NULL},
    {"Comment", ALL, check_string, NULL},
    {"QueryLanguage", ALL, asl_check_language, NULL},
    {"Next", HAS_NEXT, check_target, "End"},
    {"End", HAS_NEXT, check_boolean, NULL},
    {"InputPath", HAS_PATHS, check_path_or_null, NULL},
    {"OutputPath", HAS_PATHS, check_path_or_null, NULL},
    {"ResultPath", PASS | WORK, check_result_path_or_null, NULL},
    {"Parameters", PASS | WORK, asl_check_template, "ItemSelector"},
    {"ResultSelector", WORK, check_object, NULL},
    {"Arguments", TASK | PARALLEL, asl_check_jsonata, NULL},
    {"Output", HAS_PATHS, asl_check_jsonata, NULL},
    {"Assign", HAS_PATHS & ~(unsigned)SUCCEED, asl_check_assign, NULL},
    {"Retry", WORK, asl_check_retry, NULL},
    {"Catch", WORK, asl_check_catch, NULL},
    {"Result", PASS, NULL, NULL},
    {"Resource", TASK, check_resource, NULL},
    {"Credentials", TASK, check_credentials, NULL},
    {"TimeoutSeconds", TASK, check_seconds, "TimeoutSecondsPath"},
    {"TimeoutSecondsPath", TASK, check_path, NULL},
    {"HeartbeatSeconds", TASK, check_seconds, "HeartbeatSecondsPath"},
    {"HeartbeatSecondsPath", TASK, check_path, NULL},
    {"Choices", CHOICE, asl_check_choices, NULL},
    {"Default", CHOICE, check_target, NULL},
    {"Seconds", WAIT, check_count, NULL},
    {"SecondsPath", WAIT, check_path, NULL},
    {"Timestamp", WAIT, check_time, NULL},
    {"TimestampPath", WAIT, check_path, NULL},
    {"Error", FAIL, check_string, "ErrorPath"},
    {"ErrorPath", FAIL, check_text_path, NULL},
    {"Cause", FAIL, check_string, "CausePath"},
    {"CausePath", FAIL, check_text_path, NULL},
    {"Branches", PARALLEL, check_branches, NULL},
    {"ItemProcessor", MAP, check_processor, "Iterator"},
    {"Iterator", MAP, check_processor, NULL},
    {"Items", MAP, asl_check_items, NULL},
    {"ItemsPath", MAP, check_path, NULL},
    {"ItemSelector", MAP, asl_check_template, NULL},
    {"MaxConcurrency", MAP, check_count, "MaxConcurrencyPath"},
    {"MaxConcurrencyPath", MAP, check_path, NULL},
    {"ToleratedFailureCount", MAP, check_count, "ToleratedFailureCountPath"},
    {"ToleratedFailureCountPath", MAP, check_path, NULL},
    {"ToleratedFailurePercentage", MAP, check_percent, "ToleratedFailurePercentagePath"},
    {"ToleratedFailurePercentagePath", MAP, check_path, NULL},
    {"Label", MAP, check_label, NULL},
    {"ItemReader", MAP, asl_check_map_field, NULL},
    {"ItemBatcher", MAP, asl_check_map_field, NULL},
    {"ResultWriter", MAP, asl_check_map_field, NULL},
};

/* ---- states ---- */

static unsigned type_of(struct tt_str name)
{
    static const char *const names[] = {"Pass",    "Task", "Choice",   "Wait",
                                        "Succeed", "Fail", "Parallel", "Map"};
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(name, names[i])) {
            return 1u << i;
        }
    }
    return 0;
}

/* Returns the member of $states that exists only in the field `name`, or NULL. */
static const char *outcome_in(struct tt_str name, unsigned type)
{
    if ((type & WORK) != 0 && (tt_str_eq_c(name, "Output") || tt_str_eq_c(name, "Assign"))) {
        return "result";
    }
    return tt_str_eq_c(name, "Catch") ? "errorOutput" : NULL;
}

static void check_fields(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *state,
                         unsigned type)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    yyjson_mut_obj_foreach(state, i, count, key, val)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        const struct field *field = NULL;
        for (size_t f = 0; f < sizeof fields / sizeof fields[0] && field == NULL; f++) {
            bool is_match = tt_str_eq_c(here.name, fields[f].name);
            field = is_match && (fields[f].states & type) != 0 ? &fields[f] : NULL;
        }
        if (field == NULL) {
            asl_report(c, &here, "unknown field for this state type");
            continue;
        }
        if (field->conflicts_with != NULL &&
            tt_json_member(state, tt_str_c(field->conflicts_with)) != NULL) {
            asl_report(c, &here, "cannot be combined with %s", field->conflicts_with);
        }
        c->is_jsonata = asl_uses_jsonata(c->root, state); /* nested states change it */
        c->outcome = outcome_in(here.name, type);
        if (!asl_check_language_field(c, &here, val) && field->check != NULL) {
            field->check(c, &here, val);
        }
    }
}

/* Reports `message` unless the state has exactly one of the fields in `names`. */
static void check_one_of(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *state,
                         const char *const *names, const char *message)
{
    size_t count = 0;
    for (size_t i = 0; names[i] != NULL; i++) {
        count += tt_json_member(state, tt_str_c(names[i])) != NULL;
    }
    if (count != 1) {
        asl_report(c, loc, "%s", message);
    }
}

/* Checks that HeartbeatSeconds is less than TimeoutSeconds; otherwise it could never expire. */
static void check_heartbeat(struct asl_check *c, const struct asl_location *loc,
                            yyjson_mut_val *state)
{
    struct asl_location here = {.parent = loc, .name = TT_STR("HeartbeatSeconds")};
    int64_t heartbeat_s = tt_json_mut_get_i64(state, "HeartbeatSeconds", 0);
    int64_t timeout_s = tt_json_mut_get_i64(state, "TimeoutSeconds", 0);
    if (timeout_s > 0 && heartbeat_s >= timeout_s) {
        asl_report_strict(c, &here, "must be less than TimeoutSeconds");
    }
}

/* Checks the fields that the state's type requires. */
static void check_required(struct asl_check *c, const struct asl_location *loc,
                           yyjson_mut_val *state, unsigned type)
{
    static const char *const times[] = {"Seconds", "SecondsPath", "Timestamp", "TimestampPath",
                                        NULL};
    static const struct {
        unsigned type;     /* state type */
        const char *field; /* required field */
    } required[] = {{TASK, "Resource"}, {CHOICE, "Choices"}, {PARALLEL, "Branches"}};
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        if (type == required[i].type &&
            tt_json_member(state, tt_str_c(required[i].field)) == NULL) {
            asl_report(c, loc, "the field %s is missing", required[i].field);
        }
    }
    if (type == MAP && asl_item_processor(state) == NULL) {
        asl_report(c, loc, "the field ItemProcessor is missing");
    }
    if (type == MAP) {
        asl_check_map_mode(c, loc, state);
    }
    if (type == WAIT) {
        check_one_of(
            c, loc, state, times,
            "exactly one of Seconds, SecondsPath, Timestamp and TimestampPath is required");
    }
}

void asl_check_state(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *state)
{
    yyjson_mut_val *name = tt_json_member(state, TT_STR("Type"));
    unsigned type = type_of(tt_json_mut_str_of(name));
    if (!yyjson_mut_is_obj(state)) {
        asl_report(c, loc, "a state must be an object");
        return;
    }
    if (type == 0) {
        struct asl_location here = {.parent = loc, .name = TT_STR("Type")};
        asl_report(c, name != NULL ? &here : loc,
                   "Type must be Pass, Task, Choice, Wait, Succeed, Fail, Parallel or Map");
        return;
    }
    c->has_jsonata |= asl_uses_jsonata(c->root, state);
    if (c->states->outer == NULL && asl_uses_jsonata(c->root, NULL) &&
        tt_str_eq_c(tt_json_mut_get_str(state, "QueryLanguage"), "JSONPath")) {
        asl_report(c, loc,
                   "'QueryLanguage' can not be 'JSONPath' if set to 'JSONata' for whole state "
                   "machine");
    }
    check_fields(c, loc, state, type);
    yyjson_mut_val *end = tt_json_member(state, TT_STR("End"));
    /* A non-boolean End was already reported. */
    bool is_end = end != NULL && !yyjson_mut_is_false(end);
    if ((type & HAS_NEXT) != 0 && !is_end && tt_json_member(state, TT_STR("Next")) == NULL) {
        asl_report(c, loc, "missing transition: set Next or \"End\": true");
    }
    if (type == TASK) {
        check_heartbeat(c, loc, state);
    }
    check_required(c, loc, state, type);
}
