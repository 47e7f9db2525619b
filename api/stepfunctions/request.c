/* A member has the same constraints in every operation that has it, so one table describes them.
 * Names and routing configurations are checked by their operations. The
 * messages follow AWS's. */
#include "api/stepfunctions/request.h"

#include <inttypes.h>

enum { ARN_MAX = 256, PAYLOAD_MAX = 256 << 10, CAUSE_MAX = 32768, SHOWN_SIZE_MAX = 4096 };
enum { TAG_KEYS_MAX = 1000 };                              /* each is searched among the others */
enum type { TEXT, BYTES, INTEGER, BOOLEAN, OBJECT, LIST }; /* BYTES: text limited in UTF-8 bytes */

static const struct constraint {
    const char *path;
    enum type type;
    int64_t min, max;   /* of the length or the value; a max of 0 is no limit */
    const char *values; /* of an enum; NULL: any */
} constraints[] = {
    {"activityArn", TEXT, 1, ARN_MAX, NULL},
    {"cause", TEXT, 0, CAUSE_MAX, NULL},
    {"clientToken", TEXT, 1, 64, NULL},
    {"context", BYTES, 0, PAYLOAD_MAX, NULL},
    {"definition", TEXT, 0, 1 << 20, NULL},
    {"description", TEXT, 0, 256, NULL},
    {"encryptionConfiguration", OBJECT, 0, 0, NULL},
    {"encryptionConfiguration.type", TEXT, 0, 0, "AWS_OWNED_KEY, CUSTOMER_MANAGED_KMS_KEY"},
    {"error", TEXT, 0, 256, NULL},
    {"executionArn", TEXT, 1, ARN_MAX, NULL},
    {"includeExecutionData", BOOLEAN, 0, 0, NULL},
    {"includedData", TEXT, 0, 0, "ALL_DATA, METADATA_ONLY"},
    {"input", BYTES, 0, PAYLOAD_MAX, NULL},
    {"inspectionLevel", TEXT, 0, 0, "INFO, DEBUG, TRACE"},
    {"loggingConfiguration", OBJECT, 0, 0, NULL},
    {"maxResults", INTEGER, 0, 1000, NULL},
    {"mock", OBJECT, 0, 0, NULL},
    {"mock.errorOutput.cause", TEXT, 0, CAUSE_MAX, NULL},
    {"mock.errorOutput.error", TEXT, 0, 256, NULL},
    {"mock.result", BYTES, 0, PAYLOAD_MAX, NULL},
    {"name", TEXT, 0, 0, NULL},
    {"output", BYTES, 0, PAYLOAD_MAX, NULL},
    {"publish", BOOLEAN, 0, 0, NULL},
    {"resourceArn", TEXT, 1, ARN_MAX, NULL},
    {"revealSecrets", BOOLEAN, 0, 0, NULL},
    {"reverseOrder", BOOLEAN, 0, 0, NULL},
    {"roleArn", TEXT, 1, ARN_MAX, NULL},
    {"severity", TEXT, 0, 0, "ERROR, WARNING"},
    {"stateConfiguration", OBJECT, 0, 0, NULL},
    {"stateConfiguration.mapIterationFailureCount", INTEGER, 0, 0, NULL},
    {"stateMachineAliasArn", TEXT, 1, ARN_MAX, NULL},
    {"stateMachineArn", TEXT, 1, ARN_MAX, NULL},
    {"stateMachineVersionArn", TEXT, 1, 2000, NULL},
    {"stateName", TEXT, 1, 80, NULL},
    {"statusFilter", TEXT, 0, 0, "SUCCEEDED, TIMED_OUT, PENDING_REDRIVE, ABORTED, FAILED, RUNNING"},
    {"tagKeys", LIST, 0, TAG_KEYS_MAX, NULL},
    {"tags", LIST, 0, 0, NULL},
    {"taskToken", TEXT, 1, 2048, NULL},
    {"traceHeader", TEXT, 0, 256, NULL},
    {"tracingConfiguration", OBJECT, 0, 0, NULL},
    {"type", TEXT, 0, 0, "STANDARD, EXPRESS"},
    {"variables", BYTES, 0, PAYLOAD_MAX, NULL},
    {"workerName", TEXT, 1, 80, NULL},
};

/* Required members whose absence the operation would not report itself. */
static const char *const required[][2] = {{"SendTaskSuccess", "output"},
                                          {"TagResource", "tags"},
                                          {"UntagResource", "tagKeys"},
                                          {"ValidateStateMachineDefinition", "definition"}};

/* Responds with a ValidationException. `shown` is the value, or TT_STR_NONE to omit it. */
static bool violate(struct states_call *call, const char *path, struct tt_str shown,
                    const char *rule)
{
    bool is_shown = shown.ptr != NULL && shown.len <= SHOWN_SIZE_MAX;
    states_fail(call, "ValidationException",
                "1 validation error detected: Value %s%.*s%sat '%s' failed to satisfy constraint: "
                "Member must %s",
                is_shown ? "'" : "", TT_STR_ARG(is_shown ? shown : TT_STR("")),
                is_shown ? "' " : "", path, rule != NULL ? rule : "be valid");
    return false;
}

/* Returns the text of a number, which the parser keeps as it is, or "". */
static struct tt_str digits_of(yyjson_val *value)
{
    return yyjson_is_raw(value) ? tt_str(yyjson_get_raw(value), yyjson_get_len(value)) : TT_STR("");
}

static bool has_type(enum type type, yyjson_val *value)
{
    int64_t number;
    switch (type) {
    case INTEGER:
        return tt_str_to_i64(digits_of(value), &number);
    case BOOLEAN:
        return yyjson_is_bool(value);
    case OBJECT:
        return yyjson_is_obj(value);
    case LIST:
        return yyjson_is_arr(value);
    case TEXT:
    case BYTES:
        break;
    }
    return yyjson_is_str(value);
}

/* Returns the quantity that min and max limit. */
static int64_t measure(enum type type, yyjson_val *value)
{
    struct tt_str text = tt_json_str_of(value);
    int64_t count = 0;
    if (type == INTEGER) {
        return tt_str_to_i64(digits_of(value), &count) ? count : 0;
    }
    if (type == LIST) {
        return (int64_t)yyjson_arr_size(value);
    }
    for (size_t i = 0; type == TEXT && i < text.len; i++) {
        count += ((unsigned char)text.ptr[i] & 0xc0) != 0x80;
    }
    return type == BYTES ? (int64_t)text.len : count;
}

static bool is_listed(const char *values, struct tt_str text)
{
    struct tt_str rest = tt_str_c(values), word;
    while (tt_str_cut(&rest, ',', &word)) {
        if (tt_str_eq(tt_str_trim(word), text)) {
            return true;
        }
    }
    return false;
}

static bool check_value(struct states_call *call, const struct constraint *rule, yyjson_val *value)
{
    struct tt_str shown = tt_json_str_of(value);
    if (value == NULL || yyjson_is_null(value)) {
        return true;
    }
    if (!has_type(rule->type, value)) {
        states_fail(call, "SerializationException", "the member '%s' has the wrong type",
                    rule->path);
        return false;
    }
    if (rule->values != NULL && !is_listed(rule->values, shown)) {
        return violate(call, rule->path, shown,
                       tt_arena_printf(call->arena, "satisfy enum value set: [%s]", rule->values));
    }
    int64_t size = measure(rule->type, value);
    bool is_small = size < rule->min;
    if (!is_small && (rule->max == 0 || size <= rule->max)) {
        return true;
    }
    if (rule->type == INTEGER) {
        shown = digits_of(value);
    }
    return violate(call, rule->path, shown,
                   tt_arena_printf(call->arena, "have %s %s than or equal to %" PRId64,
                                   rule->type == INTEGER ? "value" : "length",
                                   is_small ? "greater" : "less",
                                   is_small ? rule->min : rule->max));
}

static bool check_tags(struct states_call *call)
{
    static const struct constraint key = {"tags.member.key", TEXT, 1, 128, NULL},
                                   value = {"tags.member.value", TEXT, 0, 256, NULL},
                                   removed = {"tagKeys.member", TEXT, 1, 128, NULL};
    yyjson_val *tags = yyjson_obj_get(call->in, "tags"), *tag;
    size_t i, count;
    if (yyjson_arr_size(tags) > STATES_TAGS_MAX) {
        states_fail(call, "TooManyTags", "A resource can have at most %d tags", STATES_TAGS_MAX);
        return false;
    }
    yyjson_arr_foreach(tags, i, count, tag)
    {
        if (!check_value(call, &key, yyjson_obj_get(tag, "key")) ||
            !check_value(call, &value, yyjson_obj_get(tag, "value"))) {
            return false;
        }
        if (tt_json_get_str(tag, "key").len == 0) {
            return violate(call, key.path, TT_STR_NONE, "not be null");
        }
    }
    yyjson_arr_foreach(yyjson_obj_get(call->in, "tagKeys"), i, count, tag)
    {
        if (!check_value(call, &removed, tag)) {
            return false;
        }
    }
    return true;
}

bool states_check_request(struct states_call *call, const char *operation)
{
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        yyjson_val *value = yyjson_obj_get(call->in, required[i][1]);
        if ((value == NULL || yyjson_is_null(value)) && strcmp(operation, required[i][0]) == 0) {
            return violate(call, required[i][1], TT_STR_NONE, "not be null");
        }
    }
    for (size_t i = 0; i < sizeof constraints / sizeof constraints[0]; i++) {
        if (!check_value(call, &constraints[i], tt_json_get(call->in, constraints[i].path))) {
            return false;
        }
    }
    const struct constraint token = {
        "nextToken", TEXT, 1,
        strcmp(operation, "ListExecutions") == 0 ? STATES_EXECUTIONS_TOKEN_MAX : STATES_TOKEN_MAX,
        NULL};
    return check_value(call, &token, yyjson_obj_get(call->in, token.path)) && check_tags(call);
}

void states_reject_body(struct states_call *call, struct tt_str body)
{
    /* tt_json_read refuses U+0000, for which AWS has a specific error if it is in a name. */
    yyjson_doc *doc = body.len <= SHOWN_SIZE_MAX ? yyjson_read(body.ptr, body.len, 0) : NULL;
    struct tt_str name = tt_json_get_str(yyjson_doc_get_root(doc), "name");
    if (name.len > 0 && tt_str_find(name, '\0') >= 0) {
        states_fail(call, "InvalidName", "Invalid Name: it contains the character U+0000");
    } else {
        states_fail(call, "SerializationException", "the request body is not a JSON object");
    }
    yyjson_doc_free(doc);
}

bool states_check_encryption(struct states_call *call)
{
    yyjson_val *given = yyjson_obj_get(call->in, "encryptionConfiguration");
    if (tt_str_eq_c(tt_json_get_str(given, "type"), "CUSTOMER_MANAGED_KMS_KEY") ||
        yyjson_obj_get(given, "kmsKeyId") != NULL) {
        states_fail(call, "InvalidEncryptionConfiguration",
                    "customer managed keys are not supported");
        return false;
    }
    return true;
}

bool states_includes_data(const struct states_call *call)
{
    return !tt_str_eq_c(states_text(call, "includedData"), "METADATA_ONLY");
}
