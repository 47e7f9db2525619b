/* The LoadBalancerBackend controller removes the finalizer of a backend whose LoadBalancer does not
 * exist, and reports that in its Ready condition. balancer_controller.c handles all other backends.
 *
 * The key is the backend, so its namespace is charged. A pass over a LoadBalancer scans the
 * backends of all namespaces, and must not run for each name that a tenant invents. */
#include "reconciler/engine/condition.h"
#include "reconciler/engine/drift.h"
#include "reconciler/infrastructure/infrastructure.h"

#define GROUP "infra.tutti.dev"

static int release(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pass, view, &object, err);
    return r == TT_OK ? tt_pass_remove_finalizer(pass, view, &object, TT_BALANCER_FINALIZER, err)
                      : r;
}

static int report_not_found(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    const struct tt_condition ready = {"Ready", "False", "LoadBalancerNotFound",
                                       TT_STR("the LoadBalancer does not exist")};
    struct tt_object object;
    int r = tt_pass_edit_status(pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_drift none = {.doc = object.doc};
    tt_drift_clear_applied(&object); /* it may be added again later */
    bool ok = tt_drift_write(pass, view, &object, &none) &&
              tt_pass_set_condition(pass, view, &object, &ready) &&
              tt_json_set(object.doc, object.root, "status.observedGeneration",
                          yyjson_mut_sint(object.doc, tt_view_i64(view, "metadata.generation", 0)));
    return ok ? tt_pass_put_status(pass, view, &object, err)
              : TT_TOO_LARGE(err, "the backend's status");
}

static int reconcile_backend(struct tt_controller *self, struct tt_pass *pass,
                             const struct tt_view *view, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(GROUP), TT_STR("loadbalancers"), TT_STR(""),
                                      tt_view_str(view, "spec.loadBalancer")};
    struct tt_view balancer;
    (void)self; /* the controller has no state */
    int r = tt_pass_get(pass, &ref, &balancer, err);
    if (r != TT_OK || balancer.item != NULL) {
        return r;
    }
    if (!tt_view_has_finalizer(view, TT_BALANCER_FINALIZER)) {
        return report_not_found(pass, view, err);
    }
    r = tt_pass_rely(pass, &balancer, err); /* a new balancer may register the server */
    return r == TT_OK ? release(pass, view, err) : r;
}

static bool is_deletion(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer)
{
    return !tt_predicate_exists(change, ref, observer);
}

static const struct tt_controller declaration = {
    .name = "loadbalancerbackend",
    .is_pausable = true,
    .component = "loadbalancer-controller",
    .resource = {.group = GROUP, .plural = "loadbalancerbackends"},
    .watches = {{.group = GROUP,
                 .plural = "loadbalancers",
                 .enqueue = TT_ENQUEUE_ALL,
                 .predicate = is_deletion}},
    .reconcile_object = reconcile_backend,
    .reconciles_deleting = true,
};

struct tt_controller *tt_backend_controller_new(void)
{
    return tt_controller_new(&declaration);
}
