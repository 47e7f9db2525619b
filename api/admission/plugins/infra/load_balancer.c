/* Rejects the deletion of a LoadBalancer that has backends. A pending deletion cannot be canceled,
 * and would complete whenever the last backend is replaced (ADR 0642). Also protects the
 * finalizer of a backend, whose server would otherwise keep receiving requests (ADR 0767). */
#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/finalizer.h"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 64 << 20 };

static int check_backend(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct tt_str *name = ctx;
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(scratch, item->value.bytes, &doc, err);
    yyjson_val *backend = yyjson_doc_get_root(doc);
    return tt_str_eq(tt_json_get_str(backend, "spec.loadBalancer"), *name) &&
                   tt_json_get(backend, "metadata.deletionTimestamp") == NULL
               ? TT_FAIL(err, TT_ECONFLICT,
                         "LoadBalancer \"%.*s\" is in use: first delete its LoadBalancerBackends, "
                         "or remove their namespaces from spec.namespaces",
                         TT_STR_ARG(*name))
               : r;
}

/* Checks only the listed namespaces, so that other tenants cannot block the deletion. */
static int balancer_check_unused(struct tt_admission *admission, const struct tt_object_ref *ref,
                                 struct tt_err *err)
{
    struct tt_str name = ref->name;
    yyjson_val *balancer = NULL, *ns;
    size_t i, count;
    if (!tt_str_eq_c(ref->resource, "loadbalancers")) {
        return TT_OK;
    }
    int r = admission_find(admission, ref, &balancer, err);
    yyjson_arr_foreach(tt_json_get(balancer, "spec.namespaces"), i, count, ns)
    {
        const struct tt_object_ref backends = {
            ref->group, TT_STR("loadbalancerbackends"),
            yyjson_equals_str(ns, "*") ? TT_STR("") : tt_json_str_of(ns), TT_STR("")};
        r = r ? r : admission_each(admission, &backends, check_backend, &name, err);
    }
    return r;
}

static int keep_backend_finalizer(struct tt_admission *admission, struct tt_object *object,
                                  const struct tt_object *old, struct tt_err *err)
{
    const struct tt_object_ref balancer = {old->kind->group, TT_STR("loadbalancers"), TT_STR(""),
                                           tt_json_mut_get_str(old->root, "spec.loadBalancer")};
    const struct admission_finalizer finalizer = {"infra.tutti.dev/loadbalancer",
                                                  "deregisters the server", balancer};
    return tt_str_eq_c(old->kind->plural, "loadbalancerbackends")
               ? admission_keep_finalizer(admission, object, old, &finalizer, err)
               : TT_OK;
}

const struct tt_admission_plugin admission_load_balancer_plugin = {
    .name = "LoadBalancer",
    .resources = {ADMISSION_RESOURCE("infra.tutti.dev", "loadbalancers"),
                  ADMISSION_RESOURCE("infra.tutti.dev", "loadbalancerbackends")},
    .on_update = keep_backend_finalizer,
    .check_unused = balancer_check_unused,
};
