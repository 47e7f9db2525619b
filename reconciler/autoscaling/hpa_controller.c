/* The HorizontalPodAutoscaler controller evaluates each autoscaler several times a second against
 * the leader's metric store, and writes the target's replica count as the autoscaler's author.
 *
 * A pass that changes no count writes the status only at intervals, so samples cause no Raft
 * writes. A pass that cannot decide restarts the stabilization windows, as a new leader does, so a
 * scale-in needs a full window of known metrics. See ADR 0377. */
#include "base/hash.h"
#include "base/map.h"
#include "model/cost/scaling.h"
#include "model/crd/conversion.h"
#include "model/object/autoscaled.h"
#include "reconciler/autoscaling/autoscaling.h"
#include "reconciler/autoscaling/hpa.h"
#include "reconciler/engine/cost/resize.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass_convert.h"

#define PLURAL           "horizontalpodautoscalers"
#define REASON_NO_METRIC "NoValidMetric"
#define DEFAULT_METRICS                                                                            \
    "[{\"type\":\"Resource\",\"resource\":{\"name\":\"cpu\","                                      \
    "\"target\":{\"type\":\"Utilization\",\"averageUtilization\":80}}}]"

enum {
    AUTOSCALERS_MAX = 1 << 17,
    /* A tenant can annotate any object, so this exceeds what a namespace's share can store. */
    MARKED_MAX = 1 << 22,
    EPOCH_COUNT = 1024,
    POLL_MS = 200,
    RETRY_MS = 1000,            /* while the autoscaler cannot act */
    RELIST_MS = 500,            /* least time between lists of changing pods */
    POOL_RELIST_MS = 30000,     /* the Nodes of a pool's members are not watched */
    CONDITIONS_WRITE_MS = 5000, /* least time between status writes for a changed reason */
    VALUES_WRITE_MS = 15000,    /* the same for changed metric values */
    REPLICAS_SIZE_MAX = 32 << 20,
    CACHE_SIZE_MAX = 64 << 20, /* of the replicas of all autoscalers */
};

struct hpa_controller {
    struct tt_controller base;     /* first member */
    struct tt_metric_store *store; /* borrowed; may be NULL */
    struct tt_rbac *rbac;          /* owned; may be NULL */
    struct tt_map *memories;       /* owned; struct hpa_memory by key */
    struct tt_share_pool *slots;   /* owned; the entries of `memories` */
    struct tt_share_pool *cache;   /* owned; the bytes of their replicas */
    struct tt_index *marked;       /* owned; store keys of annotated targets by autoscaler key */
    uint64_t epochs[EPOCH_COUNT];  /* count changes of pods and autoscalers, by namespace hash */
};

/* The result of one evaluation. A condition whose reason is NULL stays as it is. */
struct outcome {
    struct tt_condition able, active, limited;
    int64_t desired;
    const char *why;          /* for the Event of a change */
    yyjson_mut_val *statuses; /* NULL: none */
    bool is_decided, is_scaled;
};

static struct tt_condition condition_of(const char *type, bool is_true, const char *reason,
                                        const char *message)
{
    return (struct tt_condition){type, is_true ? "True" : "False", reason, tt_str_c(message)};
}

static uint64_t *epoch_of(struct hpa_controller *self, struct tt_str ns)
{
    return &self->epochs[tt_fnv1a_str(TT_FNV_OFFSET_BASIS, ns) % EPOCH_COUNT];
}

/* ---- the target ---- */

/* Loads the target. If there is none, run->target.root stays NULL. */
static int load_target(struct hpa_pass *run, struct tt_err *err)
{
    yyjson_val *reference = yyjson_obj_get(run->spec, "scaleTargetRef");
    struct tt_str name = tt_json_get_str(reference, "name");
    run->kind = reference != NULL ? tt_scale_target_kind(run->pass->kinds, reference) : NULL;
    if (run->kind == NULL || name.len == 0 || name.len > 253 || tt_str_find(name, '/') >= 0) {
        return TT_OK;
    }
    const struct tt_object_ref ref = {run->kind->group, run->kind->plural, run->view.ref.ns, name};
    int r = tt_pass_get(run->pass, &ref, &run->target, err);
    if (r != TT_OK || run->target.root == NULL || run->kind->conversion == NULL) {
        return r;
    }
    struct tt_str text = run->target.item->value.bytes;
    r = tt_pass_convert(run->pass, run->kind, run->pass->arena, &text, err);
    run->target.root = r == TT_OK ? tt_versions_read(run->kind, run->pass->arena, text) : NULL;
    return r;
}

static int64_t count_at(const struct hpa_pass *run, const char *path, int64_t fallback)
{
    int64_t count = path != NULL ? tt_view_i64(&run->target, path, fallback) : fallback;
    return count < 0 ? 0 : count < INT32_MAX ? count : INT32_MAX;
}

/* Returns TT_EFORBIDDEN unless the autoscaler's author could scale the target by hand. */
static int authorize(struct hpa_controller *self, struct hpa_pass *run,
                     struct tt_identity *identity, struct tt_err *err)
{
    const struct tt_object_ref *ref = &run->target.ref;
    int r =
        tt_pass_identity(run->pass, &self->rbac, run->view.ref.ns, run->view.root, identity, err);
    if (r != TT_OK || identity->deputy == NULL) {
        return r != TT_OK ? r : TT_FAIL(err, TT_EFORBIDDEN, "no author is recorded");
    }
    for (unsigned i = 0; identity->is_restricted && i < 4; i++) {
        const struct tt_rbac_request request = {.verb = tt_str_c(i % 2 ? "patch" : "update"),
                                                .group = ref->group,
                                                .resource = ref->resource,
                                                .subresource = tt_str_c(i < 2 ? "scale" : ""),
                                                .ns = ref->ns,
                                                .name = ref->name};
        if (tt_admission_allows(&identity->admission, &request)) {
            return TT_OK;
        }
    }
    return !identity->is_restricted
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN, "cannot update %.*s/scale \"%.*s\"",
                         TT_STR_ARG(ref->resource), TT_STR_ARG(ref->name));
}

static int write_scale(struct hpa_pass *run, int64_t replicas, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit_as(run->pass, &run->target, run->kind, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const char *path = tt_replicas_path(run->kind, run->pass->arena);
    if (path == NULL || !hpa_mark(&object, run->view.ref.name) ||
        !tt_json_set(object.doc, object.root, path, yyjson_mut_sint(object.doc, replicas))) {
        return TT_TOO_LARGE(err, "the autoscaler's target");
    }
    return tt_pass_scale(run->pass, &run->target, &object, err);
}

/* ---- memory ---- */

static void free_memory(void *value)
{
    struct hpa_memory *memory = value;
    tt_share_release(memory->share);
    tt_share_unclaim(&memory->cached);
    tt_arena_free(memory->arena);
    hpa_history_fini(&memory->history);
    tt_free(memory);
}

/* Finds the autoscaler's memory, which is reset if the autoscaler or its target was replaced. */
static int load_memory(struct hpa_controller *self, struct hpa_pass *run, struct tt_err *err)
{
    uint64_t target_revision = run->target.item != NULL ? run->target.item->create_revision : 0;
    run->memory = tt_map_get(self->memories, run->pass->key);
    if (run->memory != NULL && run->memory->create_revision == run->view.item->create_revision &&
        run->memory->target_revision == target_revision) {
        return TT_OK;
    }
    struct tt_share *share = run->memory != NULL ? TT_TAKE(run->memory->share)
                                                 : tt_share_take(self->slots, run->view.ref.ns);
    if (share == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the namespace exceeds its share of the %d autoscalers",
                       AUTOSCALERS_MAX);
    }
    run->memory = TT_NEW(struct hpa_memory);
    run->memory->share = share;
    run->memory->create_revision = run->view.item->create_revision;
    run->memory->target_revision = target_revision;
    run->memory->seen = run->memory->requested = -1;
    run->memory->arena = tt_arena_new(256, REPLICAS_SIZE_MAX);
    int r = tt_map_set(self->memories, run->pass->key, run->memory, err);
    if (r != TT_OK) {
        free_memory(TT_TAKE(run->memory));
        return TT_FAIL(err, TT_ETOOLARGE, "there are more than %d autoscalers", AUTOSCALERS_MAX);
    }
    return TT_OK;
}

/* Records a change of the count once it is stored, because a pass may fail to commit. */
static void observe_count(struct hpa_memory *memory, int64_t count, uint64_t now_ms)
{
    if (count != memory->seen && count == memory->requested) {
        hpa_history_change(&memory->history, count - memory->seen, now_ms);
    } else if (memory->seen <= 0 && count > 0) {
        hpa_history_recommend(&memory->history, count, now_ms);
    }
    memory->seen = count;
    memory->requested = -1;
}

/* Returns how far the autoscaler's status says that it can act. */
static enum hpa_standing standing_of(const struct tt_view *view)
{
    struct tt_str reason = tt_json_get_str(tt_view_condition(view, "AbleToScale"), "reason");
    if (tt_str_eq_c(reason, TT_REASON_PAUSED)) {
        return HPA_PAUSED;
    }
    return tt_str_eq_c(reason, REASON_NO_METRIC) ? HPA_INACTIVE : HPA_ACTIVE;
}

static int find_rival(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct hpa_pass *run = ctx;
    yyjson_val *reference = tt_json_get(other->root, "spec.scaleTargetRef");
    (void)err; /* cannot fail */
    if (other->item != run->view.item && !tt_view_is_deleting(other) &&
        tt_str_eq(tt_json_get_str(reference, "name"), run->target.ref.name) &&
        tt_scale_target_kind(run->pass->kinds, reference) == run->kind &&
        standing_of(other) > run->memory->rival_standing) {
        run->memory->rival_standing = standing_of(other);
        run->memory->rival = tt_arena_printf(
            run->memory->arena, "the target is also controlled by the HPA %.*s; delete one of them",
            TT_STR_ARG(other->ref.name));
    }
    return TT_OK;
}

static int refresh_replicas(struct hpa_controller *self, struct hpa_pass *run, struct tt_err *err)
{
    struct hpa_memory *memory = run->memory;
    uint64_t epoch = *epoch_of(self, run->view.ref.ns) + run->target.item->mod_revision;
    int64_t generation = tt_view_i64(&run->view, "metadata.generation", 0);
    if (tt_str_eq_c(run->kind->kind, "ServerPool")) {
        epoch += run->pass->monotonic_ms / POOL_RELIST_MS;
    }
    run->is_outdated = memory->epoch != epoch;
    if (memory->listed_ms > 0 && memory->generation == generation &&
        memory->metric_count == yyjson_arr_size(run->metrics) &&
        (!run->is_outdated || run->pass->monotonic_ms - memory->listed_ms < RELIST_MS)) {
        return TT_OK;
    }
    hpa_forget_replicas(memory);
    const struct tt_object_ref all = {run->view.ref.group, run->view.ref.resource, run->view.ref.ns,
                                      TT_STR("")};
    const struct tt_pass_search search = {&all, run->target.ref.name, find_rival, run};
    int r = tt_pass_search(run->pass, &search, err);
    if (r == TT_OK) {
        r = hpa_list_replicas(run, err);
    }
    if (r == TT_OK) {
        memory->epoch = epoch;
        memory->generation = generation;
        memory->metric_count = yyjson_arr_size(run->metrics);
        memory->listed_ms = run->pass->monotonic_ms + (run->pass->monotonic_ms == 0);
        run->is_outdated = false;
    }
    return r;
}

/* ---- deciding ---- */

static const char *describe_bound(const struct hpa_pass *run,
                                  const struct tt_scaling_decision *bounded)
{
    const struct tt_scaling_bound *winner = &bounded->winner;
    return tt_arena_printf(run->pass->arena, "the %s bound %.*s keeps the target at %lld replicas",
                           tt_scaling_sources[winner->source], TT_STR_ARG(winner->name),
                           (long long)bounded->count);
}

/* Returns the count that the target runs for the desired count. Only built-in kinds have bounds. */
static struct tt_scaling_decision apply_bounds(const struct hpa_pass *run, int64_t desired)
{
    return run->kind->schema == NULL ? tt_scaling_decide(run->target.root, desired)
                                     : (struct tt_scaling_decision){.count = desired};
}

/* Returns the decision without a scale-in that connections or incomplete metrics forbid. */
static struct hpa_decision limit_scale_in(const struct hpa_pass *run,
                                          const struct hpa_measurement *measured, int64_t stored,
                                          struct hpa_decision decision)
{
    if (decision.replicas == 0 && run->has_connections) {
        decision.replicas = 1;
    }
    if (decision.replicas < stored && run->is_outdated && !measured->is_partial) {
        decision.replicas = stored; /* until the next list of pods */
    } else if (decision.replicas < stored && measured->is_partial) {
        decision.replicas = stored;
        decision.able = (struct hpa_reason){
            "ScaleDownDeferred", "not scaling down until every ready replica has a valid metric"};
    }
    return decision;
}

static void decide_by_metrics(struct hpa_pass *run, const struct hpa_measurement *measured,
                              struct outcome *outcome)
{
    struct tt_arena *arena = run->pass->arena;
    int64_t stored = outcome->desired, running = run->counts.current;
    outcome->statuses = measured->statuses;
    if (measured->failure.reason != NULL &&
        (measured->replicas < 0 || measured->replicas < stored)) {
        outcome->active = condition_of("ScalingActive", false, measured->failure.reason,
                                       measured->failure.message);
        return;
    }
    if (measured->replicas < 0) {
        outcome->active = condition_of("ScalingActive", true, "ScaledToZero",
                                       "the target has no replicas to measure");
        return;
    }
    /* Scaling up starts from the replicas that a lower bound already provides. */
    int64_t most = tt_json_get_i64(run->spec, "maxReplicas", 1);
    int64_t from =
        running > stored && measured->replicas > running && running <= most ? running : stored;
    struct hpa_decision decision = hpa_decide(run->spec, &run->memory->history, from,
                                              measured->replicas, run->pass->monotonic_ms);
    decision = limit_scale_in(run, measured, stored, decision);
    outcome->is_decided = true;
    outcome->desired = decision.replicas;
    outcome->why = decision.replicas > stored
                       ? tt_arena_printf(arena, "%s above target", measured->metric)
                       : "All metrics below target";
    if (measured->replicas == 0 && decision.replicas > stored) {
        outcome->why = "its Service has connections";
    }
    outcome->able = condition_of("AbleToScale", true, decision.able.reason, decision.able.message);
    outcome->limited = condition_of("ScalingLimited", decision.is_limited, decision.limited.reason,
                                    decision.limited.message);
    outcome->active = condition_of(
        "ScalingActive", true, "ValidMetricFound",
        tt_arena_printf(arena, "the HPA was able to successfully calculate a replica count from %s",
                        measured->metric));
    struct tt_scaling_decision bounded = apply_bounds(run, decision.replicas);
    if (bounded.is_bounded) {
        outcome->limited =
            condition_of("ScalingLimited", true, "ScalingBound", describe_bound(run, &bounded));
    }
}

/* Sets *ret_yields if the autoscaler must leave the target alone because of its rival: the rival is
 * active, or this autoscaler knows none of its metrics. The status publishes the latter, so that
 * the rival can act. */
static int check_rival(struct hpa_pass *run, struct outcome *outcome, bool *ret_yields,
                       struct tt_err *err)
{
    struct hpa_measurement measured;
    int r = hpa_measure(run, &measured, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_inactive = measured.replicas < 0 && measured.failure.reason != NULL;
    if (is_inactive) {
        outcome->able =
            condition_of("AbleToScale", false, REASON_NO_METRIC, measured.failure.message);
    }
    *ret_yields = is_inactive || run->memory->rival_standing == HPA_ACTIVE;
    return TT_OK;
}

/* Fills `outcome`, whose `desired` is the target's stored count on entry. */
static int evaluate(struct hpa_pass *run, struct outcome *outcome, struct tt_err *err)
{
    int64_t stored = outcome->desired;
    int64_t least = tt_json_get_i64(run->spec, "minReplicas", 1);
    int64_t most = tt_json_get_i64(run->spec, "maxReplicas", 1);
    struct tt_scaling_decision bounded = apply_bounds(run, stored);
    struct tt_scaling_decision first = apply_bounds(run, 1);
    run->counts.current = bounded.count;
    run->counts.ready =
        run->memory->has_selector ? (int64_t)run->memory->ready_count : run->counts.existing;
    bool yields = false;
    int r = run->memory->rival != NULL ? check_rival(run, outcome, &yields, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (yields) {
        outcome->active =
            condition_of("ScalingActive", false, "AmbiguousSelector", run->memory->rival);
    } else if (stored == 0 && least > 0) {
        outcome->active =
            condition_of("ScalingActive", false, "ScalingDisabled",
                         "scaling is disabled since the replica count of the target is zero");
    } else if (first.count == 0) {
        outcome->active =
            condition_of("ScalingActive", false, "ScalingDisabled", describe_bound(run, &first));
    } else if (stored > most || (stored < least && least <= most)) {
        outcome->desired = stored > most ? most : least;
        outcome->why = stored > most ? "Current number of replicas above Spec.MaxReplicas"
                                     : "Current number of replicas below Spec.MinReplicas";
    } else {
        struct hpa_measurement measured;
        r = hpa_measure(run, &measured, err);
        if (r != TT_OK) {
            return r;
        }
        decide_by_metrics(run, &measured, outcome);
    }
    return TT_OK;
}

/* Writes the desired count. A rejection by admission becomes the AbleToScale condition. */
static int rescale(struct hpa_pass *run, const struct tt_identity *identity,
                   struct outcome *outcome, struct tt_err *err)
{
    struct tt_pass *pass = run->pass;
    long long desired = outcome->desired;
    pass->deputy = identity->deputy;
    int r = write_scale(run, desired, err);
    pass->deputy = NULL;
    if (r == TT_EBUSY || pass->is_pending) {
        return r;
    }
    if (r != TT_OK) {
        outcome->able = condition_of(
            "AbleToScale", false, "FailedUpdateScale",
            tt_arena_printf(pass->arena,
                            "the HPA controller was unable to update the target scale: %s",
                            tt_err_cause(err)));
        tt_err_init(err);
        return TT_OK;
    }
    run->memory->requested = desired;
    outcome->is_scaled = true;
    outcome->able = condition_of(
        "AbleToScale", true, "SucceededRescale",
        tt_arena_printf(pass->arena,
                        "the HPA controller was able to update the target scale to %lld", desired));
    tt_pass_event(pass, &run->view, TT_EVENT_NORMAL, "SuccessfulRescale",
                  "New size: %lld; reason: %s", desired, outcome->why != NULL ? outcome->why : "");
    return TT_OK;
}

static int act(struct hpa_controller *self, struct hpa_pass *run, struct outcome *outcome,
               struct tt_err *err)
{
    struct tt_pass *pass = run->pass;
    struct tt_identity identity;
    if (run->target.root == NULL) {
        outcome->able = condition_of(
            "AbleToScale", false, "FailedGetScale",
            tt_arena_printf(
                pass->arena,
                "the HPA controller was unable to get the target's current scale: %.*s \"%.*s\" %s",
                TT_STR_ARG(tt_utf8_head(tt_json_get_str(run->spec, "scaleTargetRef.kind"), 253)),
                TT_STR_ARG(tt_utf8_head(tt_json_get_str(run->spec, "scaleTargetRef.name"), 253)),
                run->kind != NULL ? "not found"
                                  : "is not of a kind with a scale subresource; check apiVersion"));
        return TT_OK;
    }
    int r = authorize(self, run, &identity, err);
    if (r == TT_EFORBIDDEN) {
        outcome->able = condition_of("AbleToScale", false, TT_REASON_PAUSED, "");
        outcome->able.message = tt_pass_pause(pass, &identity, err);
        hpa_history_fini(&run->memory->history);
        tt_err_init(err);
        return TT_OK;
    }
    if (r == TT_OK) {
        r = refresh_replicas(self, run, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct tt_str path = tt_str_skip(run->kind->scale.status, 1);
    int64_t stored =
        count_at(run, tt_replicas_path(run->kind, pass->arena), run->kind->schema == NULL);
    run->counts.existing = count_at(
        run, path.len > 0 ? tt_arena_strndup(pass->arena, path.ptr, path.len) : "status.replicas",
        0);
    observe_count(run->memory, stored, pass->monotonic_ms);
    outcome->desired = stored;
    outcome->able = condition_of("AbleToScale", true, "SucceededGetScale",
                                 "the HPA controller was able to get the target's current scale");
    r = evaluate(run, outcome, err);
    if (!outcome->is_decided) {
        hpa_history_recommend(&run->memory->history, outcome->desired, pass->monotonic_ms);
    }
    if (r != TT_OK || tt_view_is_deleting(&run->target)) {
        return r;
    }
    if (outcome->desired != stored) {
        return rescale(run, &identity, outcome, err);
    }
    outcome->why = "the autoscaler takes over the count from a Stack";
    return hpa_should_claim(run, stored) ? rescale(run, &identity, outcome, err) : TT_OK;
}

/* ---- status ---- */

static bool differs(const struct hpa_pass *run, const struct tt_condition *condition,
                    const char *member, const char *value)
{
    return condition->reason != NULL &&
           !tt_str_eq_c(tt_json_get_str(tt_view_condition(&run->view, condition->type), member),
                        value);
}

/* Returns the least time since the last status write after which this outcome is written. */
static uint64_t write_interval_ms(const struct hpa_pass *run, const struct outcome *outcome)
{
    const struct tt_condition *able = &outcome->able, *active = &outcome->active;
    if (outcome->is_scaled || tt_view_i64(&run->view, "status.observedGeneration", -1) !=
                                  tt_view_i64(&run->view, "metadata.generation", 0)) {
        return 0;
    }
    if (differs(run, able, "status", able->status) ||
        differs(run, active, "status", active->status) ||
        tt_view_i64(&run->view, "status.currentReplicas", 0) != run->counts.current) {
        return RETRY_MS;
    }
    return differs(run, able, "reason", able->reason) ||
                   differs(run, active, "reason", active->reason) ||
                   differs(run, &outcome->limited, "reason", outcome->limited.reason)
               ? CONDITIONS_WRITE_MS
               : VALUES_WRITE_MS;
}

static bool set_condition(struct hpa_pass *run, const struct tt_condition *condition, bool warns)
{
    if (condition->reason == NULL) {
        return true;
    }
    if (warns && strcmp(condition->status, "False") == 0 &&
        strcmp(condition->reason, "ScalingDisabled") != 0 &&
        differs(run, condition, "reason", condition->reason)) {
        bool is_update = strcmp(condition->reason, "FailedUpdateScale") == 0;
        tt_pass_event(run->pass, &run->view, TT_EVENT_WARNING,
                      is_update ? "FailedRescale" : condition->reason, "%.*s",
                      TT_STR_ARG(condition->message));
    }
    return tt_object_set_condition(&run->object, condition, run->pass->now_ms, false);
}

static int write_status(struct hpa_pass *run, const struct outcome *outcome, struct tt_err *err)
{
    struct tt_pass *pass = run->pass;
    yyjson_mut_doc *doc = run->object.doc;
    yyjson_mut_val *root = run->object.root;
    char now[TT_TIME_TEXT_SIZE];
    if (run->memory->status_ms > 0 &&
        pass->monotonic_ms - run->memory->status_ms < write_interval_ms(run, outcome)) {
        return TT_OK;
    }
    int64_t generation = tt_view_i64(&run->view, "metadata.generation", 0);
    (void)tt_json_remove_path(root, "status.currentMetrics"); /* may be absent */
    bool ok =
        set_condition(run, &outcome->able, true) && set_condition(run, &outcome->active, true) &&
        set_condition(run, &outcome->limited, false) &&
        tt_json_set(doc, root, "status.observedGeneration", yyjson_mut_sint(doc, generation)) &&
        tt_json_set(doc, root, "status.currentReplicas",
                    yyjson_mut_sint(doc, run->counts.current)) &&
        tt_json_set(doc, root, "status.desiredReplicas", yyjson_mut_sint(doc, outcome->desired)) &&
        (outcome->statuses == NULL ||
         tt_json_set(doc, root, "status.currentMetrics", outcome->statuses)) &&
        (!outcome->is_scaled || tt_json_set_str(doc, root, "status.lastScaleTime",
                                                tt_str(now, tt_time_format(pass->now_ms, now))));
    size_t before = pass->write_count;
    int r = ok ? tt_pass_put_status(pass, &run->view, &run->object, err)
               : TT_TOO_LARGE(err, "the autoscaler's status");
    run->memory->status_ms =
        pass->write_count > before ? pass->monotonic_ms : run->memory->status_ms;
    return r;
}

/* ---- the pass ---- */

static int prepare(struct hpa_controller *self, struct hpa_pass *run, struct tt_err *err)
{
    run->metrics = yyjson_obj_get(run->spec, "metrics");
    if (yyjson_arr_size(run->metrics) == 0) { /* as autoscaling/v1 stores it */
        yyjson_doc *doc = NULL;
        int r = tt_json_read(run->pass->arena, TT_STR(DEFAULT_METRICS), &doc, err);
        if (r != TT_OK) {
            return r;
        }
        run->metrics = yyjson_doc_get_root(doc);
    }
    int r = load_memory(self, run, err);
    return r != TT_OK ? r : tt_pass_edit_status(run->pass, &run->view, &run->object, err);
}

static int reconcile_autoscaler(struct tt_controller *base, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    struct hpa_controller *self = (struct hpa_controller *)base;
    struct hpa_pass run = {.pass = pass,
                           .store = self->store,
                           .view = *view,
                           .spec = yyjson_obj_get(view->root, "spec")};
    struct outcome outcome = {.desired = 0};
    if (view->root == NULL || tt_view_is_deleting(view)) {
        (void)tt_map_remove(self->memories, pass->key); /* may be absent */
        return hpa_release_former_target(self->marked, &run, err);
    }
    int r = load_target(&run, err);
    if (r == TT_OK) {
        r = hpa_release_former_target(self->marked, &run, err);
    }
    if (r == TT_OK) {
        r = prepare(self, &run, err);
    }
    if (r == TT_OK) {
        r = act(self, &run, &outcome, err);
    }
    if (r == TT_OK) {
        tt_pass_requeue_after(pass, strcmp(outcome.able.status, "True") == 0 ? POLL_MS : RETRY_MS);
        r = write_status(&run, &outcome, err);
    }
    hpa_limit_cache(self->cache, &run);
    return r;
}

/* ---- observing ---- */

static void observe_mark(struct hpa_controller *self, const struct tt_item *item, bool is_present,
                         struct tt_observer *observer)
{
    struct tt_view view;
    if (!tt_observe_contains(observer, item, "\"" TT_AUTOSCALER_ANNOTATION "\"") ||
        !tt_observe_view(observer, item, &view) || tt_autoscaler_of(view.root).len == 0) {
        return;
    }
    TT_AUTO_FREE char *key =
        tt_xasprintf("%.*s/%.*s", TT_STR_ARG(view.ref.ns),
                     TT_STR_ARG(tt_str_head(tt_autoscaler_of(view.root), 253)));
    (is_present ? tt_index_add : tt_index_remove)(self->marked, tt_str_c(key), item->key);
    tt_observe_add(observer, tt_str_c(key), POLL_MS);
}

static bool has_same_standing(const struct tt_change *change, struct tt_observer *observer)
{
    struct tt_view view;
    if (!tt_observe_view(observer, change->prev, &view)) {
        return false;
    }
    enum hpa_standing before = standing_of(&view);
    return tt_observe_view(observer, change->item, &view) && standing_of(&view) == before;
}

static void observe(struct tt_controller *base, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct hpa_controller *self = (struct hpa_controller *)base;
    if (tt_str_eq_c(ref->resource, "pods")) {
        ++*epoch_of(self, ref->ns);
    } else if (tt_str_eq_c(ref->resource, PLURAL)) {
        *epoch_of(self, ref->ns) +=
            !tt_observe_same_metadata(observer, change->item, change->prev) ||
            !has_same_standing(change, observer);
    } else if (ref->ns.len > 0 &&
               (ref->group.len > 0 || tt_str_eq_c(ref->resource, "replicationcontrollers"))) {
        observe_mark(self, change->prev, false, observer);
        observe_mark(self, change->item, true, observer);
    }
}

/* Ignores the controller's own status writes. */
static bool is_changed(const struct tt_change *change, const struct tt_object_ref *ref,
                       struct tt_observer *observer)
{
    (void)ref;
    return !tt_observe_same_metadata(observer, change->item, change->prev);
}

static void clear(struct hpa_controller *self)
{
    if (self->memories != NULL) {
        tt_map_free(self->memories);
    }
    tt_index_free(self->marked);
}

static void reset(struct tt_controller *base)
{
    struct hpa_controller *self = (struct hpa_controller *)base;
    clear(self);
    self->memories = tt_map_new(AUTOSCALERS_MAX, free_memory);
    self->marked = tt_index_new("autoscaled objects", MARKED_MAX);
}

static void free_controller(struct tt_controller *base)
{
    struct hpa_controller *self = (struct hpa_controller *)base;
    clear(self);
    tt_share_pool_free(self->slots);
    tt_share_pool_free(self->cache);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "horizontalpodautoscaler",
    .component = "horizontal-pod-autoscaler",
    .resource = {.group = "autoscaling", .plural = PLURAL, .predicate = is_changed},
    .observe = observe,
    .reconcile_object = reconcile_autoscaler,
    .reconciles_missing = true,
    .reconciles_deleting = true,
    .needs_all_kinds = true,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_hpa_controller_new(const struct tt_domain_env *env)
{
    return tt_hpa_controller_new_with_cache(env, tt_domain_budget(env, CACHE_SIZE_MAX));
}

size_t tt_hpa_cache_size(const struct tt_controller *controller)
{
    const struct hpa_controller *self = (const struct hpa_controller *)controller;
    struct tt_str key;
    void *value;
    size_t size = 0;
    for (size_t at = 0; tt_map_next(self->memories, &at, &key, &value);) {
        size += tt_arena_used(((struct hpa_memory *)value)->arena);
    }
    return size;
}

struct tt_controller *tt_hpa_controller_new_with_cache(const struct tt_domain_env *env,
                                                       size_t cache_size_max)
{
    struct hpa_controller *self = TT_NEW(struct hpa_controller);
    tt_controller_init(&self->base, &declaration);
    self->store = env->metrics;
    self->slots = tt_share_pool_new(AUTOSCALERS_MAX);
    self->cache = tt_share_pool_new(cache_size_max);
    reset(&self->base);
    return &self->base;
}
