/* Copies optional values from the result of a Server's effect to the Server's status. */
#include "reconciler/infrastructure/server_status.h"

#include "lib/json/json.h"

#define DUPLICATES "status.duplicateInstances"

static bool copy(struct tt_object *object, const char *path, yyjson_val *value)
{
    return tt_json_set(object->doc, object->root, path, yyjson_val_mut_copy(object->doc, value));
}

bool server_status_set_machine(struct tt_object *object, yyjson_val *result)
{
    yyjson_val *machine = yyjson_obj_get(result, "machine");
    yyjson_val *resizes = yyjson_obj_get(result, "resizes");
    yyjson_val *keys = yyjson_obj_get(result, "hostKeys");
    if (!yyjson_is_true(resizes)) {
        (void)tt_json_remove_path(object->root, "status.resizable"); /* may be absent */
    }
    return (tt_json_str_of(machine).len == 0 || copy(object, "status.machine", machine)) &&
           (!yyjson_is_true(resizes) || copy(object, "status.resizable", resizes)) &&
           (!yyjson_is_arr(keys) || copy(object, "status.hostKeys", keys));
}

bool server_status_set_aws(struct tt_pass *pass, const struct tt_view *view,
                           struct tt_object *object, yyjson_val *result)
{
    yyjson_val *account = yyjson_obj_get(result, "accountId");
    yyjson_val *duplicates = yyjson_obj_get(result, "duplicates");
    if (tt_json_get(view->root, "spec.aws") == NULL || duplicates == NULL) {
        return true;
    }
    if (tt_json_str_of(account).len > 0 && !copy(object, "status.accountId", account)) {
        return false;
    }
    if (yyjson_arr_size(duplicates) == 0) {
        (void)tt_json_remove_path(object->root, DUPLICATES); /* may be absent */
        return true;
    }
    if (!tt_json_iequal(duplicates, tt_json_get(view->root, DUPLICATES))) {
        tt_pass_event(pass, view, TT_EVENT_WARNING, "DuplicateInstance",
                      "other instances, such as %.*s, have this Server's UID tag; see " DUPLICATES,
                      TT_STR_ARG(tt_json_str_of(yyjson_arr_get_first(duplicates))));
    }
    return copy(object, DUPLICATES, duplicates);
}
