#include "reconciler/containers/network/derived.h"

int write_derived(struct tt_pass *pass, const struct tt_object_ref *ref, yyjson_mut_val *root,
                  const char *const members[2], struct tt_err *err)
{
    static const char too_large[] = "write derived object: memory limit exceeded";
    struct tt_view present;
    struct tt_object object;
    int r = root != NULL ? tt_pass_get(pass, ref, &present, err)
                         : TT_FAIL(err, TT_ETOOLARGE, "%s", too_large);
    if (r != TT_OK) {
        return r;
    }
    if (present.item == NULL) {
        yyjson_mut_doc *doc = tt_json_new(pass->arena);
        yyjson_mut_val *copy = doc != NULL ? tt_json_copy(doc, root) : NULL;
        if (copy == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "%s", too_large);
        }
        yyjson_mut_doc_set_root(doc, copy);
        return tt_pass_create(pass, tt_pass_kind(pass, ref), ref->ns, doc, err);
    }
    r = tt_pass_edit(pass, &present, &object, err);
    for (size_t i = 0; r == TT_OK && i < 2 && members[i] != NULL; i++) {
        yyjson_mut_val *value = tt_json_copy(object.doc, yyjson_mut_obj_get(root, members[i]));
        if (value == NULL || !tt_json_put(object.doc, object.root, tt_str_c(members[i]), value)) {
            r = TT_FAIL(err, TT_ETOOLARGE, "%s", too_large);
        }
    }
    return r != TT_OK ? r : tt_pass_update(pass, &present, &object, TT_PART_MAIN, err);
}
