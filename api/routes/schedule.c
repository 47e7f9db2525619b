/* Computes the expected saving of a Schedule for plans and writes, including dry runs. */
#include "api/routes/schedule.h"

#include "api/admission/context.h"
#include "api/admission/cost/schedule_targets.h"
#include "api/admission/plugins/cost/scaling.h"
#include "api/admission/seal.h"
#include "api/routes/cost.h"
#include "api/serve/worker.h"

struct reader {
    const struct tt_sealer *sealer; /* borrowed */
    uint64_t *scanned_size;         /* borrowed */
};

static bool open_item(const void *ctx, const struct tt_item *item, struct tt_arena *arena,
                      struct tt_str *ret_text)
{
    const struct reader *reader = ctx;
    *reader->scanned_size += item->value.bytes.len;
    return tt_item_text(item, reader->sealer, arena, ret_text, NULL) == TT_OK;
}

yyjson_mut_val *api_schedule_saving(struct api_request *rq, const struct tt_admission *admission,
                                    const struct tt_object *object)
{
    if (object->root == NULL || !tt_str_eq_c(object->kind->kind, "Schedule") ||
        !tt_str_eq_c(object->kind->group, TT_COST_GROUP) || tt_object_namespace(object).len == 0) {
        return NULL;
    }
    uint64_t own_size = 0;
    const struct reader reader = {rq->worker->api->config.sealer, admission->scanned_size != NULL
                                                                      ? admission->scanned_size
                                                                      : &own_size};
    if (*reader.scanned_size >= TT_ADMISSION_SCANNED_SIZE_MAX) {
        return NULL; /* each Schedule of a plan reads all workloads of its namespace */
    }
    TT_AUTO(tt_prices)
    prices = api_plan_prices_new(rq, admission->version, tt_object_namespace(object));
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    const struct tt_schedule_query query = {.version = admission->version,
                                            .arena = admission->arena,
                                            .ns = tt_object_namespace(object),
                                            .spec = spec != NULL ? admission_freeze(admission, spec)
                                                                 : NULL,
                                            .prices = prices,
                                            .now_ms = admission->now_ms,
                                            .text = open_item,
                                            .ctx = &reader};
    /* A plan does not run the Schedule's own admission, and the saving describes its targets. */
    struct tt_admission requester = {.version = admission->version,
                                     .arena = admission->arena,
                                     .subject = &rq->subject,
                                     .rbac = api_rbac_index(rq->worker),
                                     .kinds = rq->kinds};
    struct tt_calendar calendar;
    struct tt_schedule_targets targets;
    return query.spec != NULL &&
                   tt_authorize_schedule(&requester, query.ns, query.spec, NULL) == TT_OK &&
                   tt_calendar_read(query.arena, query.spec, NULL, &calendar, NULL) == TT_OK &&
                   tt_schedule_find_targets(&query, &targets, NULL) == TT_OK
               ? tt_schedule_saving(object->doc, &calendar, &targets)
               : NULL;
}

bool api_schedule_set_saving(struct api_request *rq, const struct tt_admission *admission,
                             const struct tt_object *object)
{
    yyjson_mut_val *saving = api_schedule_saving(rq, admission, object);
    return saving != NULL &&
           tt_json_set(object->doc, object->root, "status.expectedSaving", saving);
}

void api_schedule_warn_stopped(struct api_request *rq, const struct tt_item *item)
{
    yyjson_doc *doc;
    /* tuttictl, which understands bounds, accepts only JSON. */
    if (!tt_str_eq_c(rq->kind->group, "apps") ||
        tt_str_eq_c(rq->http->accept, "application/json") ||
        tt_str_find_str(item->value.bytes, TT_STR("\"scaling\":{")) < 0 ||
        tt_json_read(rq->arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    int64_t desired = tt_json_get_i64(root, "spec.replicas", 1);
    struct tt_scaling_decision decision = tt_scaling_decide(root, desired);
    if (decision.count < desired) {
        tt_issues_add(&rq->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "the ScalingBound %.*s allows %lld of %lld replicas (%.*s); \"kubectl "
                      "rollout status\" waits until it ends, unlike \"tuttictl rollout status\"",
                      TT_STR_ARG(decision.winner.name), (long long)decision.count,
                      (long long)desired, TT_STR_ARG(decision.winner.reason));
    }
}
