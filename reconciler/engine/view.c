/* Accessors of the read-only views that a pass provides. */
#include "reconciler/engine/view.h"

struct tt_str tt_view_str(const struct tt_view *view, const char *dotted)
{
    return tt_json_get_str(view->root, dotted);
}

int64_t tt_view_i64(const struct tt_view *view, const char *dotted, int64_t fallback)
{
    return tt_json_get_i64(view->root, dotted, fallback);
}

bool tt_view_has_same(const struct tt_view *a, const struct tt_view *b, const char *dotted)
{
    yyjson_val *left = tt_json_get(a->root, dotted);
    yyjson_val *right = tt_json_get(b->root, dotted);
    return left == right || (left != NULL && right != NULL && tt_json_iequal(left, right));
}

bool tt_view_is_deleting(const struct tt_view *view)
{
    return tt_view_str(view, "metadata.deletionTimestamp").len > 0;
}

bool tt_view_has_finalizer(const struct tt_view *view, const char *finalizer)
{
    size_t i;
    size_t count;
    yyjson_val *item;
    yyjson_arr_foreach(tt_json_get(view->root, "metadata.finalizers"), i, count, item)
    {
        if (tt_str_eq_c(tt_json_str_of(item), finalizer)) {
            return true;
        }
    }
    return false;
}

struct tt_str tt_view_uid(const struct tt_view *view)
{
    return tt_view_str(view, "metadata.uid");
}

bool tt_view_controller(const struct tt_view *view, struct tt_str *ret_kind,
                        struct tt_str *ret_name, struct tt_str *ret_uid)
{
    yyjson_val *owners = tt_json_get(view->root, "metadata.ownerReferences");
    size_t index;
    size_t count;
    yyjson_val *owner;
    yyjson_arr_foreach(owners, index, count, owner)
    {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            *ret_kind = tt_json_str_of(yyjson_obj_get(owner, "kind"));
            *ret_name = tt_json_str_of(yyjson_obj_get(owner, "name"));
            *ret_uid = tt_json_str_of(yyjson_obj_get(owner, "uid"));
            return true;
        }
    }
    return false;
}
