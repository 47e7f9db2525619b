/* The arbiter resolves the ScalingBounds of each target into its status.scaling, deletes expired
 * bounds, follows the target through Stopping, Stopped, Starting and Running, and measures how long
 * it takes to start. A key is "<namespace>/<kind>/<name>". */
#include "base/clock_filter.h"
#include "lib/json/build.h"
#include "model/object/ready.h"
#include "model/object/selector.h"
#include "model/stack/inventory.h"
#include "reconciler/cost/arbiter.h"
#include "reconciler/cost/cost.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/pass_capacity.h"

#include <stdio.h>

enum { KEY_SIZE = 400, INDEX_MAX = 1 << 20, RECORDED_MAX = 32, PODS_POLL_MS = 500 };
enum { FIRST_START_MS_MAX = 900000 }; /* a longer one includes the time to fix a new object */

struct arbiter {
    struct tt_controller base;
    struct tt_index *bounds; /* owned; from a target's key to the names of its bounds */
    struct tt_rbac *rbac;    /* referenced; may be NULL */
    struct tt_clock_filter clock;
};

/* ---- observing ---- */

/* Returns the key of a target, or "" if no target can have the name. */
static struct tt_str key_of(char key[KEY_SIZE], struct tt_str ns, struct tt_str kind,
                            struct tt_str name)
{
    (void)snprintf(key, KEY_SIZE, "%.*s/%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(kind),
                   TT_STR_ARG(name)); /* valid names fit */
    return tt_object_name_is_possible(name) ? tt_str_c(key) : TT_STR("");
}

static void observe_bound(struct arbiter *self, const struct tt_item *item, bool exists,
                          struct tt_observer *observer)
{
    struct tt_view view;
    struct tt_str kind, name, uid;
    char text[KEY_SIZE];
    if (!tt_observe_view(observer, item, &view)) {
        return;
    }
    struct tt_str key = key_of(text, view.ref.ns, tt_view_str(&view, "spec.targetRef.kind"),
                               tt_view_str(&view, "spec.targetRef.name"));
    (exists ? tt_index_add : tt_index_remove)(self->bounds, key, view.ref.name);
    tt_observe_add(observer, key, 0);
    if (tt_view_controller(&view, &kind, &name, &uid) && tt_str_eq_c(kind, "Stack")) {
        tt_observe_add(observer, key_of(text, view.ref.ns, kind, name), 0);
    }
}

static void arbiter_observe(struct tt_controller *base, const struct tt_change *change,
                            const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct arbiter *self = (struct arbiter *)base;
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    const struct tt_scaling_kind *kind = tt_scaling_resource(ref->group, ref->resource);
    struct tt_view view;
    char text[KEY_SIZE];
    if (tt_str_eq_c(ref->resource, TT_SCALING_BOUNDS) && tt_str_eq_c(ref->group, TT_COST_GROUP)) {
        observe_bound(self, change->prev, false, observer);
        observe_bound(self, change->item, true, observer);
    }
    if (kind == NULL) {
        return;
    }
    struct tt_str key = key_of(text, ref->ns, tt_str_c(kind->kind), ref->name);
    if (tt_index_count(self->bounds, key) == 0 &&
        !tt_observe_contains(observer, item, "\"scaling\":{\"phase\"")) {
        return;
    }
    tt_observe_add(observer, key, 0);
    struct tt_str stack, ns;
    if (tt_observe_view(observer, item, &view) && (stack = tt_stack_mark(view.root)).len > 0 &&
        tt_str_cut(&stack, '/', &ns) && tt_str_eq(ns, ref->ns) && stack.len > 0) {
        tt_observe_add(observer, key_of(text, ns, TT_STR("Stack"), stack), 0);
    }
}

/* ---- reading the bounds ---- */

struct collector {
    struct arbitration *rec;
    struct tt_str ns;
    bool has_expired;
    uint64_t earliest_ms; /* lower bound of the true time */
    int r;
    struct tt_err *err;
};

/* Parses a bound into a temporary view. The view is empty if the bound does not exist. */
static int peek_bound(struct tt_pass *pass, struct tt_str ns, struct tt_str name,
                      struct tt_view *ret_view, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS), ns, name};
    return tt_pass_peek_object(pass, &ref, ret_view, err);
}

/* Keeps the RECORDED_MAX strongest bounds, without their reasons and owners. Uses constant memory,
 * so that a tenant's bounds cannot make the pass fail and thereby disable a Safety bound. */
static void collect_bound(void *ctx, struct tt_str name)
{
    struct collector *collector = ctx;
    struct arbitration *rec = collector->rec;
    struct tt_view view = {.item = NULL};
    uint64_t expires_ms;
    if (collector->r == TT_OK) {
        collector->r = peek_bound(rec->pass, collector->ns, name, &view, collector->err);
    }
    if (view.root == NULL || tt_view_is_deleting(&view)) {
        return;
    }
    if (tt_time_parse(tt_view_str(&view, "spec.expires"), &expires_ms)) {
        if (expires_ms <= rec->pass->now_ms) {
            collector->has_expired = true;
            return;
        }
        bounds_requeue_at(rec->pass, expires_ms);
    }
    struct tt_scaling_bound bound = tt_scaling_bound_read(yyjson_obj_get(view.root, "spec"));
    bound.name = view.ref.name; /* borrows from the stored key */
    bound.reason = bound.owner = TT_STR("");
    rec->bounds[rec->count++] = bound;
    if (rec->count > RECORDED_MAX) { /* drops the weakest */
        (void)tt_scaling_resolve(rec->bounds, rec->count--);
    }
}

/* Deletes an expired bound, unless the arbitration has already written it. Waits after a clock
 * step, so that the bound applies again if the clock is corrected. Keeps the bound of a Stack,
 * which would create it again (ADR 0737). */
static void delete_if_expired(void *ctx, struct tt_str name)
{
    struct collector *collector = ctx;
    struct tt_pass *pass = collector->rec->pass;
    struct tt_view view = {.item = NULL};
    uint64_t expires_ms;
    if (collector->r == TT_OK) {
        collector->r = peek_bound(pass, collector->ns, name, &view, collector->err);
    }
    if (view.root != NULL && !tt_view_is_deleting(&view) && tt_stack_mark(view.root).len == 0 &&
        tt_time_parse(tt_view_str(&view, "spec.expires"), &expires_ms) &&
        expires_ms <= pass->now_ms && !tt_pass_has_written(pass, view.item->key)) {
        if (expires_ms <= collector->earliest_ms) {
            collector->r = tt_pass_delete(pass, &view, -1, collector->err);
        } else {
            tt_pass_requeue_after(
                pass, tt_u64_min(expires_ms - collector->earliest_ms, TT_CLOCK_STEPOUT_MS));
        }
    }
}

/* Adds the reasons and owners of the collected bounds. */
static int describe_bounds(struct arbitration *rec, struct tt_str ns, struct tt_err *err)
{
    for (struct tt_scaling_bound *bound = rec->bounds; bound < rec->bounds + rec->count; bound++) {
        struct tt_view view = {.item = NULL};
        int r = peek_bound(rec->pass, ns, bound->name, &view, err);
        if (r != TT_OK) {
            return r;
        }
        *bound = bounds_read(rec->pass, &view);
        bound->reason = bounds_text(rec->pass, "%.*s", TT_STR_ARG(bound->reason));
    }
    return TT_OK;
}

/* ---- phases ---- */

struct pod_search {
    const struct tt_label_selector *selector;
    uint64_t now_ms;
    bool is_found;
};

/* Ignores a pod past its grace period, which may be on a lost node and never disappear. */
static int find_terminating(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct pod_search *search = ctx;
    uint64_t deadline_ms;
    (void)err; /* cannot fail */
    search->is_found |=
        tt_time_parse(tt_view_str(pod, "metadata.deletionTimestamp"), &deadline_ms) &&
        search->now_ms < deadline_ms + BOUNDS_POLL_MS &&
        tt_label_selector_imatch(search->selector, tt_json_get(pod->root, "metadata.labels"));
    return TT_OK;
}

/* Reports whether pods of a workload are still shutting down; its status does not count them. */
static bool has_terminating_pods(struct arbitration *rec)
{
    const struct tt_object_ref pods = {TT_STR(""), TT_STR("pods"), rec->target.ref.ns, TT_STR("")};
    struct pod_search found = {.now_ms = rec->pass->now_ms};
    const struct tt_pass_search search = {&pods, TT_STR("\"deletionTimestamp\""), find_terminating,
                                          &found};
    if (tt_label_selector_ifrom(rec->pass->arena, tt_json_get(rec->target.root, "spec.selector"),
                                &found.selector, NULL) == TT_OK &&
        tt_pass_search(rec->pass, &search, NULL) == TT_OK && !found.is_found) {
        return false;
    }
    tt_pass_requeue_after(rec->pass, PODS_POLL_MS);
    return true;
}

struct dependent_search {
    struct tt_str owner_uid;
    bool is_found;
};

/* Finds a pod that is not terminating, or a ReplicaSet that may have or create such a pod. */
static int find_active(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct dependent_search *search = ctx;
    struct tt_str kind, name, uid;
    (void)err; /* cannot fail */
    search->is_found |=
        !tt_view_is_deleting(view) && tt_view_controller(view, &kind, &name, &uid) &&
        tt_str_eq(uid, search->owner_uid) &&
        (tt_str_eq_c(view->ref.resource, "pods") || tt_view_i64(view, "spec.replicas", 1) > 0 ||
         tt_view_i64(view, "status.replicas", 0) > 0 ||
         tt_view_i64(view, "status.observedGeneration", 0) <
             tt_view_i64(view, "metadata.generation", 0));
    return TT_OK;
}

/* Reports whether a workload has pods that its status does not count yet. A controller counts a pod
 * in the pass after the one that creates it, and a Deployment's status follows its ReplicaSets. */
static bool has_active_dependents(struct arbitration *rec)
{
    bool is_deployment = strcmp(rec->kind->kind, "Deployment") == 0;
    const struct tt_object_ref prefix = {tt_str_c(is_deployment ? "apps" : ""),
                                         tt_str_c(is_deployment ? "replicasets" : "pods"),
                                         rec->target.ref.ns, TT_STR("")};
    struct dependent_search found = {.owner_uid = tt_view_uid(&rec->target)};
    const struct tt_pass_search search = {&prefix, found.owner_uid, find_active, &found};
    if (tt_pass_search(rec->pass, &search, NULL) == TT_OK && !found.is_found) {
        return false;
    }
    tt_pass_requeue_after(rec->pass, PODS_POLL_MS);
    return true;
}

static bool is_in_phase(const struct arbitration *rec, const char *phase)
{
    return tt_str_eq_c(tt_view_str(&rec->target, "status.scaling.phase"), phase);
}

static bool has_stopped(struct arbitration *rec)
{
    yyjson_val *status = yyjson_obj_get(rec->target.root, "status"), *member;
    yyjson_val *members = yyjson_obj_get(status, "members");
    size_t i, count;
    if (strcmp(rec->kind->group, "apps") == 0) {
        return tt_json_get_i64(status, "replicas", 0) == 0 &&
               (is_in_phase(rec, TT_SCALING_STOPPED) ||
                (!has_active_dependents(rec) && !has_terminating_pods(rec)));
    }
    if (strcmp(rec->kind->kind, "Server") == 0) {
        struct tt_str state = tt_json_get_str(status, "powerState");
        return state.len == 0 || tt_str_eq_c(state, "Stopped");
    }
    yyjson_arr_foreach(members, i, count, member) /* of a ServerPool */
    {
        if (!tt_str_eq_c(tt_json_get_str(member, "step"), "Stopped")) {
            return false;
        }
    }
    return yyjson_arr_size(yyjson_obj_get(status, "active")) == 0; /* of a CronJob */
}

static uint64_t recorded_time(const struct arbitration *rec, const char *path)
{
    uint64_t ms;
    return tt_time_parse(tt_view_str(&rec->target, path), &ms) ? ms : 0;
}

/* Records a start from `from_ms` until `to_ms`, if that is plausible. */
static void measure(struct arbitration *rec, uint64_t from_ms, uint64_t to_ms)
{
    bool is_first = recorded_time(rec, "status.scaling.lastStartTime") == 0;
    if (to_ms >= from_ms && (!is_first || to_ms - from_ms <= FIRST_START_MS_MAX) &&
        tt_scaling_replicas(rec->target.root) > 0) {
        uint64_t seconds = (to_ms - from_ms) / 1000 + 1;
        rec->start_s = seconds < TT_SCALING_START_S_MAX ? (int64_t)seconds : TT_SCALING_START_S_MAX;
    }
}

/* Finds the phase. The start after the target's creation is its first measurement. */
static void find_phase(struct arbitration *rec)
{
    char missing[TT_MISSING_SIZE];
    const struct tt_view *target = &rec->target;
    uint64_t created_ms = recorded_time(rec, "metadata.creationTimestamp"), ready_ms = 0;
    bool was_stopped = tt_scaling_is_stopped(target->root);
    bool is_new = tt_json_get(target->root, "status.scaling") == NULL;
    bool is_ready =
        tt_object_is_ready(target->ref.group, tt_str_c(rec->kind->kind), target->root, missing);
    bool is_starting = is_new ? rec->pass->now_ms < created_ms + FIRST_START_MS_MAX
                              : is_in_phase(rec, TT_SCALING_STARTING);
    if (is_new && is_ready &&
        (tt_view_condition_true(target, "Available", &ready_ms) ||
         tt_view_condition_true(target, "Ready", &ready_ms))) {
        measure(rec, created_ms, ready_ms);
    }
    if (rec->range.max == 0) {
        /* The status describes the stop only once the target's controller has seen the bound. */
        rec->phase = was_stopped && has_stopped(rec) ? TT_SCALING_STOPPED : TT_SCALING_STOPPING;
    } else if (was_stopped || (is_starting && !is_ready)) {
        rec->phase = TT_SCALING_STARTING;
        rec->since_ms = is_new ? created_ms : rec->since_ms;
    } else {
        rec->phase = TT_SCALING_RUNNING;
    }
    if (is_in_phase(rec, TT_SCALING_STARTING) && strcmp(rec->phase, TT_SCALING_RUNNING) == 0) {
        measure(rec, recorded_time(rec, "status.scaling.since"), rec->pass->now_ms);
    }
}

/* ---- the record ---- */

/* A Stack's start time is computed from its resources, so it keeps only the latest. */
static yyjson_mut_val *build_samples(const struct arbitration *rec, yyjson_mut_doc *doc)
{
    yyjson_val *stored = tt_json_get(rec->target.root, "status.scaling.startSeconds");
    yyjson_mut_val *list = stored != NULL && strcmp(rec->kind->kind, "Stack") != 0
                               ? yyjson_val_mut_copy(doc, stored)
                               : yyjson_mut_arr(doc);
    if (rec->start_s > 0 && !yyjson_mut_arr_add_sint(doc, list, rec->start_s)) {
        return NULL;
    }
    while (yyjson_mut_arr_size(list) > TT_SCALING_SAMPLES_MAX) {
        (void)yyjson_mut_arr_remove_first(list); /* the value is in the arena */
    }
    return list;
}

/* Returns when the last stop ended. That is its planned end if this pass is later, so that a
 * CronJob does not skip a run at the start of a window. */
static uint64_t last_start_ms(const struct arbitration *rec)
{
    uint64_t until_ms = recorded_time(rec, "status.scaling.until");
    if (rec->range.max == 0 || !tt_scaling_is_stopped(rec->target.root)) {
        return recorded_time(rec, "status.scaling.lastStartTime");
    }
    return until_ms > 0 && until_ms < rec->pass->now_ms ? until_ms : rec->pass->now_ms;
}

static void report_phase(const struct arbitration *rec)
{
    bool is_stopping = rec->range.max == 0;
    if (is_stopping == tt_scaling_is_stopped(rec->target.root)) {
        return;
    }
    struct tt_str reason = TT_STR("no ScalingBound stops it any longer");
    for (size_t i = 0; i < rec->count; i++) {
        if (!rec->bounds[i].is_overruled && (rec->bounds[i].max == 0) == is_stopping) {
            reason = rec->bounds[i].reason.len > 0 ? rec->bounds[i].reason : rec->bounds[i].name;
            break;
        }
    }
    tt_pass_event(rec->pass, &rec->target, TT_EVENT_NORMAL,
                  is_stopping ? TT_SCALING_STOPPING : TT_SCALING_STARTING, "%.*s",
                  TT_STR_ARG(reason));
}

static int write_record(struct arbitration *rec, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    struct tt_object object;
    int r = tt_pass_edit_status(pass, &rec->target, &object, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t since_ms =
        is_in_phase(rec, rec->phase) ? recorded_time(rec, "status.scaling.since") : rec->since_ms;
    yyjson_mut_val *record = TT_JSON_BUILD(
        object.doc,
        "{phase: %, since: %, until: %?, lastStartTime: %?, bounds: %, startSeconds: %}",
        TT_IN(rec->phase), TT_IN(bounds_time(pass, since_ms)),
        TT_IN(bounds_time(pass, rec->range.until_ms)), TT_IN(bounds_time(pass, last_start_ms(rec))),
        TT_IN(bounds_build_resolved(pass, object.doc, rec->bounds, rec->count)),
        TT_IN(build_samples(rec, object.doc)));
    if (!tt_json_set(object.doc, object.root, "status.scaling", record)) {
        return TT_TOO_LARGE(err, "the pass");
    }
    r = tt_pass_put_status(pass, &rec->target, &object, err);
    if (r == TT_OK) {
        report_phase(rec);
    }
    return r;
}

static int arbitrate(struct arbitration *rec, struct tt_err *err)
{
    /* A terminating pool keeps the machines that store volumes. */
    bool is_pool = strcmp(rec->kind->kind, "ServerPool") == 0;
    if (rec->target.root == NULL || (tt_view_is_deleting(&rec->target) && !is_pool) ||
        (rec->count == 0 && tt_json_get(rec->target.root, "status.scaling") == NULL)) {
        return TT_OK;
    }
    rec->range = tt_scaling_resolve(rec->bounds, rec->count);
    rec->pass->is_essential = rec->range.max == 0; /* a full namespace must not prevent a stop */
    int r = TT_OK;
    if (strcmp(rec->kind->kind, "Stack") != 0) {
        find_phase(rec);
        rec->pass->is_bounded = rec->range.max == 0; /* the record is no larger than its bounds */
    } else if ((r = arbiter_stack(rec, err)) != TT_OK) {
        return r;
    }
    r = write_record(rec, err);
    if (r == TT_ETOOLARGE) { /* the bounds must apply even to an object of the maximum size */
        for (size_t i = 0; i < rec->count; i++) {
            rec->bounds[i].reason = rec->bounds[i].owner = TT_STR("");
        }
        tt_err_init(err);
        r = write_record(rec, err);
    }
    return r;
}

static int read_and_arbitrate(struct arbitration *rec, struct tt_str ns, struct tt_str name,
                              struct tt_err *err)
{
    const struct tt_object_ref ref = {tt_str_c(rec->kind->group), tt_str_c(rec->kind->plural), ns,
                                      name};
    int r = describe_bounds(rec, ns, err);
    if (r == TT_OK) {
        r = tt_pass_get(rec->pass, &ref, &rec->target, err);
    }
    return r == TT_OK ? arbitrate(rec, err) : r;
}

static int reconcile_target(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                            struct tt_err *err)
{
    struct arbiter *self = (struct arbiter *)base;
    struct arbitration rec = {.pass = pass, .rbac = &self->rbac, .since_ms = pass->now_ms};
    struct tt_time_bounds now =
        tt_clock_filter_update(&self->clock, pass->now_ms, pass->monotonic_ms);
    struct collector collector = {.rec = &rec, .earliest_ms = now.earliest_ms, .err = err};
    struct tt_str name = key, kind;
    if (!tt_str_cut(&name, '/', &collector.ns) || !tt_str_cut(&name, '/', &kind)) {
        return TT_OK;
    }
    rec.bounds = tt_arena_alloc(pass->arena, (RECORDED_MAX + 1) * sizeof *rec.bounds);
    if (rec.bounds == NULL) {
        return TT_TOO_LARGE(err, "the list of bounds");
    }
    tt_index_each(self->bounds, key, collect_bound, &collector);
    rec.kind = tt_scaling_kind(kind);
    if (collector.r == TT_OK && rec.kind != NULL) { /* a Schedule resolves those of instances */
        collector.r = read_and_arbitrate(&rec, collector.ns, name, err);
    }
    /* Deletions come last, so that a tenant's expired bounds cannot displace the result. */
    if (collector.r == TT_OK && collector.has_expired) {
        pass->deputy = NULL;
        tt_index_each(self->bounds, key, delete_if_expired, &collector);
    }
    return collector.r;
}

static void arbiter_reset(struct tt_controller *base)
{
    struct arbiter *self = (struct arbiter *)base;
    tt_index_free(self->bounds);
    self->bounds = tt_index_new("scaling bounds", INDEX_MAX);
}

static void arbiter_free(struct tt_controller *base)
{
    struct arbiter *self = (struct arbiter *)base;
    tt_index_free(self->bounds);
    tt_rbac_unref(self->rbac);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "scaling-arbiter",
    .component = "scaling-arbiter",
    .observe = arbiter_observe,
    .reconcile = reconcile_target,
    .reset = arbiter_reset,
    .free = arbiter_free,
};

struct tt_controller *tt_arbiter_controller_new(void)
{
    struct arbiter *self = TT_NEW(struct arbiter);
    tt_controller_init(&self->base, &declaration);
    arbiter_reset(&self->base);
    return &self->base;
}
