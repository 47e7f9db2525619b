/* A plan reports a provider's errors as "ARGUMENT: TEXT; ARGUMENT: TEXT". Each round removes at
 * least one argument, which bounds their number. */
#include "ctl/stack/import_arguments.h"

#include "base/json.h"

enum { BODY_SIZE_MAX = 8 << 20 };

static int plan_creation(struct ctl_session *session, yyjson_mut_val *object,
                         struct ctl_response *ret)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "namespace", ctl_session_namespace(session));
    tt_json_array(&w, "objects");
    tt_json_object(&w, NULL);
    tt_json_str(&w, "apiVersion", tt_json_mut_get_str(object, "apiVersion"));
    tt_json_str(&w, "kind", tt_json_mut_get_str(object, "kind"));
    tt_json_raw(&w, "metadata", TT_STR("{\"name\": \"tuttictl-import-check\"}"));
    tt_json_object(&w, "spec");
    tt_json_str(&w, "provider", tt_json_mut_get_str(object, "spec.provider"));
    tt_json_raw(&w, "arguments", TT_STR(""));
    tt_json_mut_write(&body, tt_json_mut_get(object, "spec.arguments"));
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    const struct ctl_request post = {
        .method = "POST", .path = TT_STR("/tutti/v1/plan"), .body = tt_buf_view(&body)};
    return tt_buf_ok(&body) ? ctl_send_json(session, &post, ret, NULL) : TT_ETOOLARGE;
}

static bool is_zero(yyjson_mut_val *value)
{
    double number = 1;
    return yyjson_mut_is_false(value) || (tt_json_to_double(value, &number) && number == 0);
}

/* Reports whether the error is one that providers give for arguments that exclude each other. */
static bool is_conflict(struct tt_str error)
{
    return tt_str_find_str(error, TT_STR("conflicts with")) >= 0 ||
           tt_str_find_str(error, TT_STR("only one of")) >= 0 ||
           tt_str_find_str(error, TT_STR("cannot be specified when")) >= 0;
}

/* Removes the rejected zero values or, if there are none, one side of a conflict. Of two
 * alternatives, the shorter name is the usual one: name, not name_prefix. */
static bool remove_rejected(yyjson_mut_val *arguments, struct tt_str errors)
{
    struct tt_str error, name, conflicting = TT_STR("");
    bool is_removed = false;
    while (tt_str_cut(&errors, ';', &error)) {
        yyjson_mut_val *value =
            tt_str_cut(&error, ':', &name) ? tt_json_member(arguments, tt_str_trim(name)) : NULL;
        if (value == NULL) {
            continue;
        }
        name = tt_str_trim(name);
        if (is_zero(value)) {
            is_removed |= tt_json_remove(arguments, name);
        } else if (is_conflict(error) && name.len > conflicting.len) {
            conflicting = name;
        }
    }
    return is_removed || (conflicting.len > 0 && tt_json_remove(arguments, conflicting));
}

bool ctl_import_correct_arguments(struct ctl_session *session, yyjson_mut_val *object)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    while (plan_creation(session, object, &response) == TT_OK) {
        yyjson_val *change =
            yyjson_arr_get_first(yyjson_obj_get(yyjson_doc_get_root(response.doc), "changes"));
        struct tt_str why = tt_json_get_str(change, "why");
        if (!tt_str_eq_c(tt_json_get_str(change, "action"), "refuse") ||
            !remove_rejected(tt_json_mut_get(object, "spec.arguments"), why)) {
            return !yyjson_is_true(yyjson_obj_get(change, "previewMissing"));
        }
    }
    return false;
}
