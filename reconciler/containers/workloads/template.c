/* Compares two templates as they are, and then with their defaults applied.
 *
 * Failure: the pass's arena is full. */
#include "reconciler/containers/workloads/template.h"

#include "lib/json/build.h"
#include "model/kinds/core/normalize.h"

int template_copy(struct tt_pass *pass, yyjson_val *owner, yyjson_mut_doc **ret_doc,
                  struct tt_err *err)
{
    int r = tt_json_mutable(pass->arena, tt_json_get(owner, "spec.template"), ret_doc, err);
    if (r == TT_OK) {
        yyjson_mut_val *labels =
            tt_json_mut_get(yyjson_mut_doc_get_root(*ret_doc), "metadata.labels");
        (void)tt_json_remove(labels, TT_STR(HASH_LABEL)); /* absent on the Deployment itself */
    }
    return r;
}

int template_compare(struct tt_pass *pass, yyjson_mut_val *desired, yyjson_val *set,
                     yyjson_mut_val **completed, bool *ret_same, struct tt_err *err)
{
    yyjson_mut_doc *doc;
    int r = template_copy(pass, set, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *template = yyjson_mut_doc_get_root(doc);
    *ret_same = tt_json_equal(template, desired);
    if (*ret_same) {
        return TT_OK;
    }
    if (*completed == NULL) {
        *completed = tt_json_copy(doc, desired);
        if (*completed == NULL || !tt_pod_template_complete(pass->kinds, doc, *completed)) {
            return TT_TOO_LARGE(err, "the pod template");
        }
    }
    if (!tt_pod_template_complete(pass->kinds, doc, template)) {
        return TT_TOO_LARGE(err, "the pod template");
    }
    *ret_same = tt_json_equal(template, *completed);
    return TT_OK;
}

int template_check_set(struct tt_pass *pass, const struct tt_view *deployment,
                       yyjson_mut_val *requested, yyjson_val *set, struct tt_err *err)
{
    (void)requested; /* the template identifies a set */
    yyjson_mut_doc *desired;
    yyjson_mut_val *completed = NULL;
    bool is_same = false;
    int r = template_copy(pass, deployment->root, &desired, err);
    if (r == TT_OK) {
        r = template_compare(pass, yyjson_mut_doc_get_root(desired), set, &completed, &is_same,
                             err);
    }
    return r != TT_OK || is_same ? r
                                 : TT_FAIL(err, TT_EFORBIDDEN,
                                           "a mutating webhook changes its pod template; "
                                           "mutate the Deployment or its pods instead");
}
