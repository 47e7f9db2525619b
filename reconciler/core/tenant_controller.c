/* Annotates a Namespace when a RoleBinding first gives it a tenant (ADR 0566). The annotation is
 * never removed, because a tenant can replace its binding with one that is not recognized. */
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"
#include "reconciler/core/core.h"

static int reconcile_binding(struct tt_controller *self, struct tt_pass *pass,
                             const struct tt_view *binding, struct tt_err *err)
{
    const struct tt_object_ref ref = {.resource = TT_STR("namespaces"), .name = binding->ref.ns};
    struct tt_view ns;
    struct tt_object object;
    (void)self; /* the controller has no state */
    if (tt_namespace_is_system(ref.name) || !tt_quota_binds_tenant(binding->root)) {
        return TT_OK;
    }
    int r = tt_pass_get(pass, &ref, &ns, err);
    yyjson_val *annotations = r == TT_OK ? tt_json_get(ns.root, "metadata.annotations") : NULL;
    if (r != TT_OK || ns.item == NULL || tt_view_is_deleting(&ns) ||
        yyjson_obj_get(annotations, TT_TENANTS_ANNOTATION) != NULL) {
        return r;
    }
    pass->is_essential = true; /* a full share must not keep the namespace unmarked */
    r = tt_pass_edit(pass, &ns, &object, err);
    if (r == TT_OK) {
        r = tt_object_annotate(&object, TT_STR(TT_TENANTS_ANNOTATION), TT_STR("true"), err);
    }
    return r != TT_OK ? r : tt_pass_update(pass, &ns, &object, TT_PART_MAIN, err);
}

static const struct tt_controller declaration = {
    .name = "tenant",
    .resource = {.group = "rbac.authorization.k8s.io",
                 .plural = "rolebindings",
                 .predicate = tt_predicate_exists},
    .reconcile_object = reconcile_binding,
};

struct tt_controller *tt_tenant_controller_new(void)
{
    return tt_controller_new(&declaration);
}
