/* Validates what depends on a state's query language: the fields that it may have, and the syntax
 * and the references of its JSONata expressions. */
#include "lib/asl/check.h"
#include "lib/asl/jsonata.h"
#include "lib/jsonata/jsonata.h"

struct site {
    struct asl_check *check;
    const struct asl_location *loc;
};

static bool is_one_of(struct tt_str name, const char *const *names)
{
    while (*names != NULL && !tt_str_eq_c(name, *names)) {
        names++;
    }
    return *names != NULL;
}

static void check_states_member(struct asl_check *c, const struct asl_location *loc,
                                struct tt_str member)
{
    if (member.len == 0 || tt_str_eq_c(member, "context")) {
        c->uses_context = true;
    } else if (tt_str_eq_c(member, "input") || tt_str_eq_c(member, c->outcome)) {
        return;
    } else if (tt_str_eq_c(member, "result")) {
        asl_report(c, loc,
                   "$states.result exists only in the Output and Assign of a Task, Parallel or Map "
                   "state");
    } else if (tt_str_eq_c(member, "errorOutput")) {
        asl_report(c, loc, "$states.errorOutput exists only in the Output and Assign of a catcher");
    } else {
        asl_report(c, loc, "$states has only the members input, result, errorOutput and context");
    }
}

static void check_reference(void *context, const struct tt_jsonata_reference *reference)
{
    const struct site *site = context;
    struct tt_str member = tt_utf8_head(reference->member, 80);
    if (tt_str_eq_c(reference->variable, "states")) {
        check_states_member(site->check, site->loc, member);
    } else if (reference->variable.len == 0) {
        asl_report(site->check, site->loc,
                   "Reference to '%.*s' at the top level is not supported: use $states.input",
                   TT_STR_ARG(member.len > 0 ? member : TT_STR("$")));
    } else if (tt_str_eq_c(reference->variable, "$")) {
        asl_report(site->check, site->loc,
                   "Reference to '$$' is not supported: use $states.input or $states.context");
    } else if (reference->is_call && tt_str_eq_c(reference->variable, "eval")) {
        asl_report(site->check, site->loc, "$eval is not supported: use $parse to read JSON");
    }
}

void asl_check_jsonata(struct asl_check *c, const struct asl_location *loc,
                       yyjson_mut_val *template)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    struct tt_str text = asl_jsonata_text(template);
    struct tt_str whole = tt_json_mut_str_of(template);
    if (text.ptr != NULL) {
        struct tt_jsonata_visitor visitor = {check_reference, &(struct site){c, loc}};
        struct tt_err cause;
        tt_err_init(&cause);
        if (tt_jsonata_check(text, &visitor, &cause) != TT_OK) {
            asl_report(c, loc, "invalid JSONata expression: %s", tt_err_cause(&cause));
        }
    } else if (tt_str_starts(whole, TT_STR("{%")) || tt_str_ends(whole, TT_STR("%}"))) {
        asl_report(c, loc, "a JSONata expression must start with \"{%%\" and end with \"%%}\"");
    }
    yyjson_mut_arr_foreach(template, i, count, item)
    {
        asl_check_jsonata(c, &(struct asl_location){.parent = loc, .index = i}, item);
    }
    yyjson_mut_obj_foreach(template, i, count, key, item)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        asl_check_jsonata(c, &here, item);
    }
}

bool asl_check_language_field(struct asl_check *c, const struct asl_location *loc,
                              yyjson_mut_val *val)
{
    static const char *const jsonata_only[] = {"Arguments", "Output", "Items", "Condition", NULL};
    static const char *const jsonpath_only[] = {"Parameters", "Result", "ResultSelector", NULL};
    static const char *const computable[] = {"Items",
                                             "Condition",
                                             "Seconds",
                                             "Timestamp",
                                             "TimeoutSeconds",
                                             "HeartbeatSeconds",
                                             "MaxConcurrency",
                                             "MaxItems",
                                             "MaxItemsPerBatch",
                                             "MaxInputBytesPerBatch",
                                             "ToleratedFailureCount",
                                             "ToleratedFailurePercentage",
                                             "Credentials",
                                             NULL};
    static const char *const texts[] = {"Error", "Cause", NULL};
    if (!c->is_jsonata) {
        bool is_foreign = is_one_of(loc->name, jsonata_only);
        if (is_foreign) {
            asl_report(c, loc, "this field requires \"QueryLanguage\": \"JSONata\"");
        }
        return is_foreign;
    }
    if (is_one_of(loc->name, jsonpath_only) || tt_str_ends(loc->name, TT_STR("Path"))) {
        asl_report(c, loc,
                   "this field requires JSONPath, but the state uses JSONata: use Arguments, "
                   "Output, or an expression in the field without \"Path\"");
        return true;
    }
    if ((is_one_of(loc->name, computable) && asl_jsonata_text(val).ptr != NULL) ||
        (is_one_of(loc->name, texts) && yyjson_mut_is_str(val))) {
        asl_check_jsonata(c, loc, val);
        return true;
    }
    return false;
}

void asl_check_items(struct asl_check *c, const struct asl_location *loc, yyjson_mut_val *items)
{
    if (!yyjson_mut_is_arr(items)) {
        asl_report(c, loc, "must be a list or a JSONata expression");
    }
    asl_check_jsonata(c, loc, items);
}

void asl_check_jsonata_rule(struct asl_check *c, const struct asl_location *loc,
                            yyjson_mut_val *rule)
{
    size_t i, count;
    yyjson_mut_val *key, *val;
    yyjson_mut_obj_foreach(rule, i, count, key, val)
    {
        struct asl_location here = {.parent = loc, .name = tt_json_mut_str_of(key)};
        if (tt_str_eq_c(here.name, "Condition")) {
            if (!yyjson_mut_is_bool(val) && !asl_check_language_field(c, &here, val)) {
                asl_report(c, &here, "must be true, false or a JSONata expression");
            }
        } else if (tt_str_eq_c(here.name, "Next")) {
            (void)asl_check_target(c, &here, val);
        } else if (tt_str_eq_c(here.name, "Assign")) {
            asl_check_assign(c, &here, val);
        } else if (tt_str_eq_c(here.name, "Output")) {
            asl_check_jsonata(c, &here, val);
        } else if (!tt_str_eq_c(here.name, "Comment")) {
            asl_report(c, &here, "unknown field in a rule: with JSONata, a rule has a Condition");
        }
    }
    if (tt_json_member(rule, TT_STR("Condition")) == NULL ||
        tt_json_member(rule, TT_STR("Next")) == NULL) {
        asl_report(c, loc, "a rule must be an object with the fields Condition and Next");
    }
}
