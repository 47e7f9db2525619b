/* Decides which of the store's limits and reserves apply to a client's write. */
#include "api/admission/capacity.h"
#include "api/routes/objects/write.h"
#include "base/service_account.h"
#include "lib/json/find.h"

/* Reports whether the write is exempt from the store's limits. The size of these writes is bounded
 * in other ways, or only administrators can make them. */
static bool is_exempt(const struct api_request *rq, const struct api_write *op)
{
    bool is_agent = rq->subject.kind == TT_SUBJECT_AGENT;
    bool is_event = tt_str_starts(op->key, TT_STR("o/core/events/"));
    bool is_namespace = tt_str_starts(op->key, TT_STR("o/core/namespaces/"));
    return op->is_system || (is_agent && !is_event) ||
           (op->old_revision > 0 && (is_namespace || rq->subject.kind == TT_SUBJECT_SITE));
}

static bool is_heartbeat(const struct api_request *rq, const struct api_write *op)
{
    return rq->subject.kind == TT_SUBJECT_SITE || tt_str_starts(op->key, TT_STR("o/core/nodes/"));
}

/* Returns the usage that `change` adds. Admission has found that a new object has no row. */
static int64_t growth_of(const struct api_write *op, const struct tt_version *version,
                         const struct tt_txn_op *change)
{
    return op->old_revision == 0 && change->kind == TT_OP_PUT
               ? (int64_t)tt_usage_of_row(change->key, change->value.bytes.len)
               : tt_capacity_growth(version, change);
}

/* Reports whether the write may use all reserves. Terraform must be able to lock a state and to
 * save what it has created or destroyed. */
static bool uses_last_reserve(const struct api_write *op)
{
    return op->is_migration ||
           (op->old_revision > 0 &&
            tt_str_starts(op->key, TT_STR("o/infra.tutti.dev/terraformstates/")));
}

/* Reports whether the write is one of the small updates that the containment of a tenant needs. A
 * ServiceAccount, such as a site agent, may be updating these objects on behalf of a tenant. */
static bool is_containment_edit(const struct api_request *rq, const struct api_write *op,
                                int64_t growth)
{
    static const struct {
        const char *prefix;
        int64_t growth_max;
    } edits[] = {
        {"o/infra.tutti.dev/stacks/", TT_CAPACITY_EDIT_GROWTH_MAX},      /* suspend */
        {"o/infra.tutti.dev/serverpools/", TT_CAPACITY_EDIT_GROWTH_MAX}, /* volume retention */
        {"o/site.tutti.dev/sites/", TT_CAPACITY_EDIT_GROWTH_MAX},        /* confirm a withdrawal */
        /* Unlock. A lock must fail, because Terraform could not save its changes. */
        {"o/infra.tutti.dev/terraformstates/", -1},
    };
    if (op->old_revision == 0 ||
        tt_str_starts(rq->subject.user, TT_STR(TT_SERVICE_ACCOUNT_PREFIX))) {
        return false;
    }
    for (size_t i = 0; i < sizeof edits / sizeof edits[0]; i++) {
        if (tt_str_starts(op->key, tt_str_c(edits[i].prefix))) {
            return growth <= edits[i].growth_max;
        }
    }
    return false;
}

/* Reports whether an administrator takes a step of containing a tenant, which neither a limit nor
 * low disk space may block (ADR 0882). */
static bool is_containment(const struct api_request *rq, const struct api_write *op,
                           struct tt_version *version, int64_t growth)
{
    bool is_step =
        tt_str_starts(op->key, TT_STR("o/core/resourcequotas/")) ||
        (tt_str_starts(op->key, TT_STR("o/cost.tutti.dev/scalingbounds/")) &&
         tt_str_eq_c(tt_json_find_str(op->text, TT_STR("spec"), TT_STR("source")), "Safety")) ||
        is_containment_edit(rq, op, growth);
    if (!is_step || rq->subject.kind != TT_SUBJECT_USER ||
        tt_str_eq_c(rq->path.subresource, "status")) {
        return false;
    }
    struct tt_admission admission = {.version = version,
                                     .arena = op->admission.arena,
                                     .subject = &rq->subject,
                                     .rbac = op->admission.rbac};
    return tt_capacity_is_administrator(&admission);
}

int api_write_check_capacity(const struct api_request *rq, struct tt_version *version,
                             struct tt_txn_op *changes, bool *ret_is_essential, struct tt_err *err)
{
    enum { SMALL_GROWTH = 256 }; /* bytes; enough to stop, suspend, scale or renew something */
    const struct api_write *op = rq->op;
    struct tt_capacity_request request = {.ns = tt_usage_namespace_of(op->key, &changes->value),
                                          .growth = growth_of(op, version, changes)};
    bool is_edit = op->old_revision > 0, is_small = is_edit && request.growth <= SMALL_GROWTH;
    bool is_status = tt_str_eq_c(rq->path.subresource, "status");
    bool is_delete = op->action == API_WRITE_DELETE, is_free = is_delete || is_exempt(rq, op);
    *ret_is_essential = is_delete || (is_free && is_status && is_heartbeat(rq, op)) ||
                        ((is_free || is_small) && tt_capacity_is_deleting(op->text, op->splice));
    request.growth +=
        tt_capacity_charge(version, changes + 1, op->admission.extra_op_count, request.ns);
    if (is_containment(rq, op, version, request.growth)) {
        *ret_is_essential = true;
        return TT_OK;
    }
    request.priority = *ret_is_essential || uses_last_reserve(op) ? TT_WRITE_REPORT
                       : is_small || is_status                    ? TT_WRITE_PROGRESS
                                                                  : TT_WRITE_NEW;
    return is_free
               ? TT_OK
               : tt_capacity_check_write(version, &op->admission, op->key, is_edit, request, err);
}
