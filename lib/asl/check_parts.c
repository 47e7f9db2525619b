/* Validates the values of state fields: paths, templates, choice rules, retriers and catchers. */
#include "lib/asl/check.h"
#include "lib/asl/choice.h"
#include "lib/asl/expression.h"
#include "lib/json/members.h"

enum { SECONDS_MAX = 99999999, DELAY_MAX = 31622399 };
enum { ERROR_NAMES_MAX = 1000 }; /* per Retry or Catch list; each failure scans them all */

bool asl_check_target(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *name)
{
    struct tt_str text = tt_json_mut_str_of(name);
    if (text.ptr == NULL || asl_states_find(c->states, text) == NULL) {
        asl_report(c, loc, "must name a state in the same States object%s%.*s%s",
                   text.ptr != NULL ? ": unknown state \"" : "", TT_STR_ARG(tt_utf8_head(text, 80)),
                   text.ptr != NULL ? "\"" : "");
        return false;
    }
    return true;
}

bool asl_check_integer(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val,
                       int64_t min, int64_t max)
{
    int64_t number;
    bool is_valid = tt_json_mut_to_i64(val, &number) && number >= min && number <= max;
    if (!is_valid) {
        asl_report(c, loc, "must be an integer from %lld to %lld", (long long)min, (long long)max);
    }
    return is_valid;
}

/* Parses `val` as an expression. Reports a diagnostic and returns NULL if it is invalid. */
static const struct asl_expression *
check_expression(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *val)
{
    const struct asl_expression *x = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    if (!yyjson_mut_is_str(val)) {
        asl_report(c, loc, "must be a string with a JSONPath");
    } else if (asl_expression_parse(c->arena, tt_json_mut_str_of(val), &x, &cause) != TT_OK) {
        asl_report(c, loc, "%s", tt_err_cause(&cause));
        return NULL;
    }
    return x;
}

bool asl_check_path(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *path)
{
    const struct asl_expression *x = check_expression(c, loc, path);
    if (x != NULL && asl_expression_origin(x) == ASL_FROM_FUNCTION) {
        asl_report(c, loc, "must be a JSONPath, not a function");
        return false;
    }
    return x != NULL;
}

bool asl_check_result_path(struct asl_check *c, const struct asl_location *loc,
                           yyjson_mut_val *path)
{
    const struct asl_expression *x = check_expression(c, loc, path);
    if (x != NULL && (asl_expression_origin(x) != ASL_FROM_INPUT ||
                      tt_str_ends(tt_str_trim(tt_json_mut_str_of(path)), TT_STR(ASL_LENGTH_CALL)) ||
                      !tt_json_path_is_reference(asl_expression_path(x)))) {
        asl_report(c, loc, "must be a reference path in the input, such as $.result");
        return false;
    }
    return x != NULL;
}

bool asl_check_text_path(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *path)
{
    static const char *const texts[] = {
        "States.ArrayGetItem", "States.Base64Encode", "States.Base64Decode", "States.Format",
        "States.JsonToString", "States.Hash",         "States.UUID"};
    const struct asl_expression *x = check_expression(c, loc, path);
    bool returns_string = x != NULL && asl_expression_origin(x) != ASL_FROM_FUNCTION;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        returns_string =
            returns_string || tt_str_starts(tt_json_mut_str_of(path), tt_str_c(texts[i]));
    }
    if (x != NULL && !returns_string) {
        asl_report(c, loc, "this function does not return a string");
    }
    return returns_string;
}

/* ---- templates ---- */

static void check_member(struct asl_check *c, const struct asl_location *loc,
                         const struct tt_json_members *members, yyjson_mut_val *val)
{
    struct tt_str name;
    if (!asl_is_dynamic(loc->name, &name)) {
        asl_check_template(c, loc, val);
        return;
    }
    (void)check_expression(c, loc, val);
    if (tt_json_members_key(members, name) != NULL) {
        asl_report(c, loc, "the member is defined both as a constant and as an expression");
    }
}

void asl_check_template(struct asl_check *c, const struct asl_location *loc,
                        yyjson_mut_val *template)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    if (c->is_jsonata) {
        asl_check_jsonata(c, loc, template);
        return;
    }
    yyjson_mut_arr_foreach(template, i, count, item)
    {
        struct asl_location here = {.parent = loc, .index = i};
        asl_check_template(c, &here, item);
    }
    struct tt_json_members members = tt_json_members_of(template);
    yyjson_mut_obj_foreach(template, i, count, key, item)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        check_member(c, &here, &members, item);
    }
    tt_json_members_fini(&members);
}

void asl_check_assign(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *assign)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    if (!yyjson_mut_is_obj(assign)) {
        asl_report(c, loc, "must be an object of variables");
        return;
    }
    yyjson_mut_obj_foreach(assign, i, count, key, item)
    {
        struct tt_str name;
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        (void)asl_is_dynamic(here.name, &name);
        if (!asl_is_variable_name(c->is_jsonata ? here.name : name) ||
            tt_str_eq_c(name, "states")) {
            asl_report(c, &here,
                       "variable name must have at most 80 letters, digits and _, and not start "
                       "with a digit");
        }
    }
    asl_check_template(c, loc, assign);
}

/* ---- choices ---- */

static void check_operand(struct asl_check *c, const struct asl_location *loc,
                          const struct asl_operator *op, yyjson_mut_val *val)
{
    uint64_t ms;
    if (op->is_path) {
        (void)asl_check_path(c, loc, val);
    } else if (op->relation == ASL_IS || op->type == ASL_BOOLEAN) {
        if (!yyjson_mut_is_bool(val)) {
            asl_report(c, loc, "must be true or false");
        }
    } else if (op->type == ASL_STRING && !yyjson_mut_is_str(val)) {
        asl_report(c, loc, "must be a string");
    } else if (op->type == ASL_NUMERIC && !tt_json_is_number(val)) {
        asl_report(c, loc, "must be a number");
    } else if (op->type == ASL_TIMESTAMP && !asl_timestamp(val, &ms)) {
        asl_report(c, loc, "must be a timestamp such as \"2016-03-14T01:59:00Z\"");
    }
}

static void check_rule(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *rule,
                       bool is_top);

/* Validates an And, Or or Not field. Returns false for any other field. */
static bool check_combination(struct asl_check *c, const struct asl_location *loc,
                              yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *item;
    if (tt_str_eq_c(loc->name, "Not")) {
        check_rule(c, loc, val, false);
        return true;
    }
    if (!tt_str_eq_c(loc->name, "And") && !tt_str_eq_c(loc->name, "Or")) {
        return false;
    }
    if (yyjson_mut_arr_size(val) == 0) {
        asl_report(c, loc, "must be a list of rules");
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        struct asl_location here = {.parent = loc, .index = i};
        check_rule(c, &here, item, false);
    }
    return true;
}

static bool check_rule_field(struct asl_check *c, const struct asl_location *loc,
                             yyjson_mut_val *val, bool is_top)
{
    struct asl_operator op;
    struct tt_str name = loc->name;
    if (check_combination(c, loc, val)) {
        return true;
    }
    if (asl_operator_parse(name, &op)) {
        check_operand(c, loc, &op, val);
        return true;
    }
    if (tt_str_eq_c(name, "Variable")) {
        (void)asl_check_path(c, loc, val);
    } else if (is_top && tt_str_eq_c(name, "Next")) {
        (void)asl_check_target(c, loc, val);
    } else if (is_top && tt_str_eq_c(name, "Assign")) {
        asl_check_assign(c, loc, val);
    } else if (!tt_str_eq_c(name, "Comment")) {
        asl_report(c, loc, "unknown field in a rule");
    }
    return false;
}

static void check_rule(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *rule,
                       bool is_top)
{
    size_t i, count, tests = 0;
    yyjson_mut_val *key, *val;
    bool is_combined = false;
    if (!yyjson_mut_is_obj(rule)) {
        asl_report(c, loc, "a rule must be an object");
        return;
    }
    yyjson_mut_obj_foreach(rule, i, count, key, val)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        struct asl_operator op;
        bool is_test = check_rule_field(c, &here, val, is_top);
        is_combined = is_combined || (is_test && !asl_operator_parse(here.name, &op));
        tests += is_test;
    }
    if (tests != 1) {
        asl_report(c, loc, "a rule must have exactly one comparison, And, Or or Not; found %zu",
                   tests);
    } else if (!is_combined && tt_json_member(rule, TT_STR("Variable")) == NULL) {
        asl_report(c, loc, "the field Variable is missing");
    }
    if (is_top && tt_json_member(rule, TT_STR("Next")) == NULL) {
        asl_report(c, loc, "the field Next is missing");
    }
}

void asl_check_choices(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list)
{
    size_t i, count;
    yyjson_mut_val *rule;
    if (yyjson_mut_arr_size(list) == 0) {
        asl_report(c, loc, "must be a list of at least one rule");
    }
    yyjson_mut_arr_foreach(list, i, count, rule)
    {
        struct asl_location here = {.parent = loc, .index = i};
        if (c->is_jsonata) {
            asl_check_jsonata_rule(c, &here, rule);
        } else {
            check_rule(c, &here, rule, true);
        }
    }
}

/* ---- retriers and catchers ---- */

static void check_errors(struct asl_check *c, const struct asl_location *loc,
                         yyjson_mut_val *errors, bool is_last)
{
    size_t i, count;
    yyjson_mut_val *item;
    if (yyjson_mut_arr_size(errors) == 0) {
        asl_report(c, loc, "must be a list of at least one error name");
    }
    yyjson_mut_arr_foreach(errors, i, count, item)
    {
        struct asl_location here = {.parent = loc, .index = i};
        if (!yyjson_mut_is_str(item)) {
            asl_report(c, &here, "an error name must be a string");
        } else if (tt_str_eq_c(tt_json_mut_str_of(item), "States.ALL") && (count > 1 || !is_last)) {
            asl_report(c, &here, "States.ALL must appear alone and in the last entry");
        }
    }
}

static void check_retrier_field(struct asl_check *c, const struct asl_location *loc,
                                yyjson_mut_val *val, bool is_last)
{
    struct tt_str name = loc->name;
    double rate;
    if (tt_str_eq_c(name, "ErrorEquals")) {
        check_errors(c, loc, val, is_last);
    } else if (tt_str_eq_c(name, "IntervalSeconds")) {
        (void)asl_check_integer(c, loc, val, 1, SECONDS_MAX);
    } else if (tt_str_eq_c(name, "MaxAttempts")) {
        (void)asl_check_integer(c, loc, val, 0, SECONDS_MAX);
    } else if (tt_str_eq_c(name, "MaxDelaySeconds")) {
        (void)asl_check_integer(c, loc, val, 1, c->is_stored ? DELAY_MAX + 1 : DELAY_MAX);
    } else if (tt_str_eq_c(name, "BackoffRate")) {
        if (!tt_json_to_double(val, &rate) || !(rate >= 1 && rate <= 1e6)) {
            asl_report(c, loc, "must be a number from 1 to 1000000");
        }
    } else if (tt_str_eq_c(name, "JitterStrategy")) {
        struct tt_str text = tt_json_mut_str_of(val);
        if (!tt_str_eq_c(text, "FULL") && !tt_str_eq_c(text, "NONE")) {
            asl_report(c, loc, "must be \"FULL\" or \"NONE\"");
        }
    } else if (!tt_str_eq_c(name, "Comment")) {
        asl_report(c, loc, "unknown field in a retrier");
    }
}

static void check_catcher_field(struct asl_check *c, const struct asl_location *loc,
                                yyjson_mut_val *val, bool is_last)
{
    struct tt_str name = loc->name;
    if (tt_str_eq_c(name, "ErrorEquals")) {
        check_errors(c, loc, val, is_last);
    } else if (tt_str_eq_c(name, "Next")) {
        (void)asl_check_target(c, loc, val);
    } else if (tt_str_eq_c(name, "Output")) {
        if (!asl_check_language_field(c, loc, val)) {
            asl_check_jsonata(c, loc, val);
        }
    } else if (tt_str_eq_c(name, "ResultPath")) {
        if (!asl_check_language_field(c, loc, val) && !yyjson_mut_is_null(val)) {
            (void)asl_check_result_path(c, loc, val);
        }
    } else if (tt_str_eq_c(name, "Assign")) {
        asl_check_assign(c, loc, val);
    } else if (!tt_str_eq_c(name, "Comment")) {
        asl_report(c, loc, "unknown field in a catcher");
    }
}

static void check_handlers(struct asl_check *c, const struct asl_location *loc,
                           yyjson_mut_val *list, bool is_retry)
{
    size_t i, count, m, members, names = 0;
    yyjson_mut_val *handler, *key, *val;
    if (!yyjson_mut_is_arr(list)) {
        asl_report(c, loc, "must be a list");
    }
    yyjson_mut_arr_foreach(list, i, count, handler)
    {
        struct asl_location here = {.parent = loc, .index = i};
        yyjson_mut_obj_foreach(handler, m, members, key, val)
        {
            struct asl_location field = {.parent = &here, .name = tt_json_mut_str_of(key)};
            (is_retry ? check_retrier_field : check_catcher_field)(c, &field, val, i + 1 == count);
        }
        if (tt_json_member(handler, TT_STR("ErrorEquals")) == NULL) {
            asl_report(c, &here, "the field ErrorEquals is missing");
        }
        if (!is_retry && tt_json_member(handler, TT_STR("Next")) == NULL) {
            asl_report(c, &here, "the field Next is missing");
        }
        names += yyjson_mut_arr_size(tt_json_member(handler, TT_STR("ErrorEquals")));
    }
    if (names > ERROR_NAMES_MAX) {
        asl_report_strict(c, loc, "must have at most 1000 error names in total");
    }
}

void asl_check_retry(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list)
{
    check_handlers(c, loc, list, true);
}

void asl_check_catch(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *list)
{
    check_handlers(c, loc, list, false);
}
