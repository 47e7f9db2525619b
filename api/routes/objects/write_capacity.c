/* Decides which of the store's limits and reserves apply to a client's write. */
#include "api/admission/capacity.h"
#include "api/routes/objects/write.h"
#include "base/service_account.h"
#include "lib/json/find.h"
#include "model/object/strategy.h"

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

/* Reports whether the strategy of the kind lists the write as a step of containing a tenant. A
 * ServiceAccount, such as a site agent, may be editing an object on behalf of a tenant. */
static bool is_containment_step(const struct api_request *rq, const struct api_write *op,
                                int64_t growth)
{
    struct tt_object_ref ref;
    if (!tt_key_parse(op->key, &ref)) {
        return false;
    }
    bool is_edit =
        op->old_revision > 0 && !tt_str_starts(rq->subject.user, TT_STR(TT_SERVICE_ACCOUNT_PREFIX));
    switch (tt_strategy_of(ref.group, ref.resource)->containment) {
    case TT_CONTAINMENT_ANY:
        return true;
    case TT_CONTAINMENT_SAFETY:
        return tt_str_eq_c(tt_json_find_str(op->text, TT_STR("spec"), TT_STR("source")), "Safety");
    case TT_CONTAINMENT_SMALL_EDIT:
        return is_edit && growth <= TT_CAPACITY_EDIT_GROWTH_MAX;
    case TT_CONTAINMENT_SHRINK_EDIT:
        return is_edit && growth < 0;
    case TT_CONTAINMENT_NONE:
        break;
    }
    return false;
}

static bool is_administrator(const struct api_request *rq, struct tt_version *version,
                             struct tt_arena *arena)
{
    struct tt_admission admission = {.version = version,
                                     .arena = arena,
                                     .subject = &rq->subject,
                                     .rbac = api_rbac_index(rq->worker)};
    return rq->subject.kind == TT_SUBJECT_USER && tt_capacity_is_administrator(&admission);
}

bool api_write_is_unmetered(const struct api_request *rq, struct tt_version *version,
                            struct tt_arena *arena)
{
    return !tt_str_starts(rq->subject.user, TT_STR(TT_SERVICE_ACCOUNT_PREFIX)) &&
           is_administrator(rq, version, arena);
}

/* Reports whether an administrator takes a step of containing a tenant, which neither a limit nor
 * low disk space may block (ADR 0882). */
static bool is_containment(const struct api_request *rq, const struct api_write *op,
                           struct tt_version *version, int64_t growth)
{
    return !tt_str_eq_c(rq->path.subresource, "status") && is_containment_step(rq, op, growth) &&
           is_administrator(rq, version, op->admission.arena);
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
