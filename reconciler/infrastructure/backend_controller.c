/* The LoadBalancerBackend controller handles a backend whose LoadBalancer does not exist or does
 * not list its namespace. It reports that in the Ready condition, and removes the finalizer once
 * balancer_controller.c has removed the server. That controller handles all other backends.
 *
 * The key is the backend, so its namespace is charged. All namespaces share the passes over a
 * LoadBalancer, which therefore must not work for a tenant that may not use it. */
#include "reconciler/engine/condition.h"
#include "reconciler/engine/drift.h"
#include "reconciler/infrastructure/balancer_decide.h"
#include "reconciler/infrastructure/balancer_request.h"
#include "reconciler/infrastructure/infrastructure.h"

#define GROUP "infra.tutti.dev"

enum { POLL_MS = 2000 }; /* for the removal of a server, which changes no object */

static int release(struct tt_pass *pass, const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pass, view, &object, err);
    return r == TT_OK ? tt_pass_remove_finalizer(pass, view, &object, TT_BALANCER_FINALIZER, err)
                      : r;
}

static int report(struct tt_pass *pass, const struct tt_view *view, struct tt_condition ready,
                  struct tt_err *err)
{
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

/* Sets *ret_is_removed to whether the load balancer is known to have no server for the backend. */
static int check_removed(struct tt_pass *pass, const struct tt_view *view,
                         const struct tt_view *balancer, bool *ret_is_removed, struct tt_err *err)
{
    TT_AUTO_FREE char *name =
        tt_xasprintf("%.*s.%.*s", TT_STR_ARG(view->ref.ns), TT_STR_ARG(view->ref.name));
    struct tt_effect_row watch, write;
    int r = tt_effect_get(pass, balancer, BALANCER_WATCH, &watch, err);
    if (r == TT_OK) {
        r = tt_effect_get(pass, balancer, BALANCER_WRITE, &write, err);
    }
    yyjson_val *observed = r == TT_OK ? balancer_observed(&watch) : NULL;
    *ret_is_removed = observed != NULL && !balancer_has_server(observed, tt_str_c(name)) &&
                      balancer_pending_ms(&write, tt_str_c(name), pass->now_ms) == 0;
    return r;
}

static int reconcile_backend(struct tt_controller *self, struct tt_pass *pass,
                             const struct tt_view *view, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(GROUP), TT_STR("loadbalancers"), TT_STR(""),
                                      tt_view_str(view, "spec.loadBalancer")};
    struct tt_view balancer;
    (void)self; /* the controller has no state */
    int r = tt_pass_get(pass, &ref, &balancer, err);
    if (r != TT_OK || balancer_lists(balancer.root, view->ref.ns)) {
        return r;
    }
    if (!tt_view_has_finalizer(view, TT_BALANCER_FINALIZER)) {
        const struct tt_condition not_found = {"Ready", "False", "LoadBalancerNotFound",
                                               TT_STR("the LoadBalancer does not exist")};
        return report(pass, view, balancer.item != NULL ? balancer_not_allowed() : not_found, err);
    }
    bool is_removed = balancer.item == NULL;
    r = is_removed ? TT_OK : check_removed(pass, view, &balancer, &is_removed, err);
    if (r != TT_OK || !is_removed) {
        tt_pass_requeue_after(pass, POLL_MS);
        return r;
    }
    r = tt_pass_rely(pass, &balancer, err); /* a new or changed balancer may register the server */
    return r == TT_OK ? release(pass, view, err) : r;
}

static bool is_spec_change(const struct tt_change *change, const struct tt_object_ref *ref,
                           struct tt_observer *observer)
{
    return change->item == NULL || tt_predicate_generation_changed(change, ref, observer);
}

static const struct tt_controller declaration = {
    .name = "loadbalancerbackend",
    .is_pausable = true,
    .component = "loadbalancer-controller",
    .resource = {.group = GROUP, .plural = "loadbalancerbackends"},
    .watches = {{.group = GROUP,
                 .plural = "loadbalancers",
                 .enqueue = TT_ENQUEUE_ALL,
                 .predicate = is_spec_change}},
    .reconcile_object = reconcile_backend,
    .reconciles_deleting = true,
};

struct tt_controller *tt_backend_controller_new(void)
{
    return tt_controller_new(&declaration);
}
