/* Peeks at the sets and keeps only those that it scales. Each write leaves fewer for the next
 * pass. */
#include "reconciler/containers/workloads/deployment_stop.h"

#include "model/cost/scaling.h"
#include "reconciler/engine/admission/reviewed.h"
#include "reconciler/engine/pass_capacity.h"

struct stop {
    struct tt_pass *pass;
    struct tt_view deployment;
};

static int stop_set(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    struct stop *stop = ctx;
    struct tt_pass *pass = stop->pass;
    struct tt_str kind, name, uid;
    struct tt_view set;
    struct tt_object object;
    bool is_blocked;
    if (tt_view_is_deleting(peeked) || !tt_view_controller(peeked, &kind, &name, &uid) ||
        !tt_str_eq(uid, tt_view_uid(&stop->deployment)) ||
        tt_view_i64(peeked, "spec.replicas", 1) == 0) {
        return TT_OK;
    }
    int r = pass_capacity_yield(pass, err);
    if (r == TT_OK) {
        r = tt_pass_view(pass, peeked->item, &set, err);
    }
    if (r == TT_OK) {
        r = tt_pass_edit(pass, &set, &object, err);
    }
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set(object.doc, object.root, "spec.replicas", yyjson_mut_int(object.doc, 0))
               ? tt_reviewed_update(pass, &stop->deployment, &set, &object, &is_blocked, err)
               : TT_TOO_LARGE(err, "the ReplicaSet");
}

void deployment_stop_exempt(struct tt_pass *pass, const struct tt_view *deployment)
{
    pass->is_essential = pass->is_bounded = tt_scaling_is_safety_stop(deployment->root);
}

int deployment_stop_sets(const struct tt_controller *controller, struct tt_pass *pass,
                         const struct tt_item *item, struct tt_err *err)
{
    struct stop stop = {.pass = pass};
    tt_pass_discard(pass);
    pass->event_count = 0; /* they describe discarded writes */
    int r = tt_pass_view(pass, item, &stop.deployment, NULL);
    if (r == TT_OK) {
        deployment_stop_exempt(pass, &stop.deployment);
        r = tt_controller_each_owned(controller, pass, &stop.deployment, stop_set, &stop, NULL);
    }
    if ((r != TT_OK && r != TT_EBUSY) || (pass->write_count == 0 && !pass->is_pending) ||
        tt_pass_rely(pass, &stop.deployment, NULL) != TT_OK) {
        return TT_ETOOLARGE;
    }
    if (err != NULL) {
        tt_err_init(err);
    }
    return TT_FAIL(err, TT_EBUSY, "the stop continues in the next pass");
}
