/* What a Namespace has from its creation on: the finalizer that keeps it until its content is gone,
 * and the label with its own name, by which selectors of namespaces find it. */
#include "api/admission/hooks.h"

static bool set_name_label(struct tt_object *ns)
{
    yyjson_mut_val *metadata = tt_json_mut_get(ns->root, "metadata");
    yyjson_mut_val *labels = tt_json_member(metadata, TT_STR("labels"));
    if (!labels || !yyjson_mut_is_obj(labels)) {
        labels = yyjson_mut_obj(ns->doc);
        if (!labels || !tt_json_put(ns->doc, metadata, TT_STR("labels"), labels)) {
            return false;
        }
    }
    return tt_json_put_str(ns->doc, labels, TT_STR("kubernetes.io/metadata.name"),
                           tt_object_name(ns));
}

int admission_namespace_create(struct tt_admission *admission, struct tt_object *ns,
                               struct tt_err *err)
{
    (void)admission; /* the same for everybody */
    yyjson_mut_val *finalizers = yyjson_mut_arr(ns->doc);
    if (!finalizers || !yyjson_mut_arr_add_str(ns->doc, finalizers, "kubernetes") ||
        !tt_json_set(ns->doc, ns->root, "spec.finalizers", finalizers) ||
        !tt_json_set_str(ns->doc, ns->root, "status.phase", TT_STR("Active")) ||
        !set_name_label(ns)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
    }
    return TT_OK;
}

int admission_namespace_update(struct tt_admission *admission, struct tt_object *ns,
                               const struct tt_object *old, struct tt_err *err)
{
    (void)admission; /* the same for everybody */
    (void)old;       /* the label follows the name, whatever was there */
    return set_name_label(ns) ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}
