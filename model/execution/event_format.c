/* Converts history events to the Step Functions format, in which inputs and outputs are JSON
 * strings with a `truncated` flag each. */
#include "lib/json/build.h"
#include "model/execution/journal.h"
#include "model/object/object.h"

#define VARIABLES "assignedVariables"

bool tt_journal_is_data(struct tt_str name)
{
    return tt_str_eq_c(name, VARIABLES) || tt_str_eq_c(name, "input") ||
           tt_str_eq_c(name, "output") || tt_str_eq_c(name, "parameters");
}

static yyjson_mut_val *text_of(yyjson_mut_doc *doc, yyjson_val *value)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_write(&text, value);
    return tt_buf_ok(&text) ? yyjson_mut_strncpy(doc, text.ptr, text.len) : NULL;
}

/* Adds a member such as "inputDetails": {"truncated": false}. */
static bool add_truncated_flag(yyjson_mut_doc *doc, yyjson_mut_val *details, const char *name,
                               bool is_truncated)
{
    return tt_json_put(doc, details, tt_str_c(name),
                       TT_JSON_BUILD(doc, "{truncated: %}", TT_IN(is_truncated)));
}

/* Adds assignedVariables, with each variable encoded as its own JSON string. */
static bool add_variables(yyjson_mut_doc *doc, yyjson_mut_val *details, yyjson_val *variables)
{
    yyjson_mut_val *texts = yyjson_mut_obj(doc);
    size_t i, count;
    yyjson_val *key, *value;
    bool ok = texts != NULL;
    yyjson_obj_foreach(variables, i, count, key, value)
    {
        /* The names are unique, and tt_json_put would search the earlier ones for each. */
        ok = ok && yyjson_mut_obj_add(texts, yyjson_val_mut_copy(doc, key), text_of(doc, value));
    }
    return ok && tt_json_put(doc, details, TT_STR(VARIABLES), texts) &&
           add_truncated_flag(doc, details, VARIABLES "Details", false);
}

static bool add_payload(yyjson_mut_doc *doc, yyjson_mut_val *details, struct tt_str name,
                        yyjson_val *value)
{
    if (tt_str_eq_c(name, VARIABLES)) {
        return add_variables(doc, details, value);
    }
    return tt_json_put(doc, details, name, text_of(doc, value)) &&
           (tt_str_eq_c(name, "parameters") ||
            add_truncated_flag(doc, details,
                               tt_str_eq_c(name, "input") ? "inputDetails" : "outputDetails",
                               false));
}

yyjson_mut_val *tt_journal_event_details(yyjson_mut_doc *doc, yyjson_val *event, bool has_data)
{
    yyjson_mut_val *details = yyjson_mut_obj(doc);
    struct tt_str type = tt_json_get_str(event, "type");
    bool ok = details != NULL;
    size_t i, count;
    yyjson_val *key, *value;
    yyjson_obj_foreach(yyjson_obj_get(event, "details"), i, count, key, value)
    {
        struct tt_str name = tt_json_str_of(key);
        if (!tt_journal_is_data(name)) {
            ok = ok && tt_json_put(doc, details, name, yyjson_val_mut_copy(doc, value));
        } else if (has_data) {
            ok = ok && add_payload(doc, details, name, value);
        }
    }
    if (yyjson_is_true(yyjson_obj_get(event, "truncated"))) {
        bool is_input = tt_str_ends(type, TT_STR("Entered")) ||
                        tt_str_ends(type, TT_STR("Started")) ||
                        tt_str_ends(type, TT_STR("Scheduled"));
        ok = ok &&
             add_truncated_flag(doc, details, is_input ? "inputDetails" : "outputDetails", true);
    }
    if (tt_str_eq_c(type, "TaskScheduled")) {
        ok = ok && tt_json_put_str(doc, details, TT_STR("region"), TT_STR("us-east-1"));
    }
    return ok ? details : NULL;
}
