/* The ServerPool controller keeps the desired number of Servers serving and replaces failed ones:
 *
 *   Server created → Software installed → LoadBalancerBackend up → DNS records updated
 *   → TTL expired, if the old member still works → old member drained → its Server deleted
 *
 * Each arrow is a pass that reads the objects' status and writes the next objects (pool_create.c).
 * All state between passes is in the pool's status, written in the same transaction, so a new
 * leader resumes there and never repeats a step. pool_decide.c chooses when to add a member and
 * which one to remove.
 *
 * Failure: the object that a step waits for reports the error and retries; the pool copies its
 * message. No member is removed in the meantime. */
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/kinds/infra/node_pool.h"
#include "model/object/deletion.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/engine/time/member_time.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "reconciler/infrastructure/pool/pool.h"

enum { CHECKPOINT_MS = 60000 };
#define DRAIN_BLOCKED "PodEvictionFailure"
#define FINALIZER     "infra.tutti.dev/serverpool"

struct pool_controller {
    struct tt_controller base; /* first member */
    struct tt_price_cache prices;
    struct tt_rounds *rounds; /* owned */
};

/* ---- removing members ---- */

static int delete_object(struct pool *pool, const struct tt_view *view, struct tt_err *err)
{
    return view->item == NULL || tt_view_is_deleting(view)
               ? TT_OK
               : tt_pass_delete(pool->pass, view, -1, err);
}

/* Drains the member by deleting its backend and waits for its node to be drained. Then deletes its
 * Software and Server, unless it stores volumes. */
static int remove_member(struct pool *pool, struct member *member, struct tt_err *err)
{
    if (member->backend.item != NULL) {
        return delete_object(pool, &member->backend, err);
    }
    if (member->has_undrained_node) {
        return TT_OK; /* the agent check requeues the pool */
    }
    bool is_kept = false;
    int r = pool_retain_volumes(pool, member, &is_kept, err);
    if (r != TT_OK || is_kept) {
        return r;
    }
    r = delete_object(pool, &member->software, err);
    return r == TT_OK ? delete_object(pool, &member->server, err) : r;
}

static struct pool_decision choose(const struct pool *pool)
{
    struct pool_member members[POOL_MEMBERS_MAX];
    struct pool_desired desired = {
        .replicas = pool->replicas,
        .max_replacements = (size_t)tt_json_get_i64(pool->spec, "maxConcurrentReplacements", 1),
        .has_other_location = pool_best_location(pool) != NULL};
    for (size_t i = 0; i < pool->count; i++) {
        members[i] = pool->members[i].state;
        desired.max_replacements += pool->members[i].interruption.len > 0; /* they cannot wait */
    }
    struct pool_decision choice = pool_decide(&desired, members, pool->count);
    choice.needs_new &= pool_may_surge(pool);
    return choice;
}

/* ---- status ---- */

static bool report_retention(struct pool *pool, const struct member *member, yyjson_mut_val *entry)
{
    yyjson_mut_doc *doc = pool->object.doc;
    return (!member->state.has_volumes || yyjson_mut_obj_add_true(doc, entry, "hasVolumes")) &&
           (!member->is_reusable || yyjson_mut_obj_add_true(doc, entry, "reusable")) &&
           (!pool_is_started(member) || yyjson_mut_obj_add_true(doc, entry, "started")) &&
           (member->drained_ms == 0 ||
            tt_json_set_str(doc, entry, "drainedTime", pool_time(pool, member->drained_ms)));
}

static bool report_update(struct pool *pool, const struct member *member, yyjson_mut_val *entry)
{
    yyjson_mut_doc *doc = pool->object.doc;
    if (member->is_drain_blocked && !member->is_new_step &&
        !tt_str_eq(member->message, tt_json_get_str(member->known, "message"))) {
        tt_pass_event(pool->pass, &pool->view, TT_EVENT_WARNING, DRAIN_BLOCKED, "%.*s: %.*s",
                      TT_STR_ARG(member->name), TT_STR_ARG(member->message));
    }
    return (!member->is_surge || !pool_has_unfinished_update(pool) ||
            yyjson_mut_obj_add_true(doc, entry, "surge")) &&
           (!member->state.is_outdated || yyjson_mut_obj_add_true(doc, entry, "outdated")) &&
           (member->drain_generation == 0 ||
            yyjson_mut_obj_add_sint(doc, entry, "drainGeneration", member->drain_generation));
}

/* Returns the timeout of the member's step, or 0 if the step needs no checkpoints. */
static uint64_t step_timeout_ms(const struct pool *pool, const struct member *member)
{
    enum pool_step step = member->state.step;
    if (step == POOL_LEAVING || step == POOL_STOPPING) {
        return member->check.has_agent ? tt_pool_drain_timeout_ms(pool->view.root) : 0;
    }
    bool is_joining = step <= POOL_JOINING || step == POOL_STARTING;
    return is_joining && (member->check.has_agent || member->is_reusable)
               ? TT_MEMBER_JOIN_TIMEOUT_MS
               : 0;
}

/* Records the member's time in its step, from which the next leader continues. The checkpoint
 * advances once a minute until it exceeds the timeout. */
static bool report_checkpoint(struct pool *pool, const struct member *member, yyjson_mut_val *entry)
{
    uint64_t timeout_ms = step_timeout_ms(pool, member);
    if (timeout_ms == 0) {
        return true;
    }
    yyjson_val *known = member->is_new_step ? NULL : member->known;
    uint64_t active_ms = tt_member_active_ms(pool->pass, known);
    uint64_t stored_ms = (uint64_t)tt_json_get_i64(known, "activeSeconds", 0) * 1000;
    struct tt_str time = tt_json_get_str(known, "checkpointTime");
    bool has_restarted = active_ms < stored_ms;
    if (has_restarted || (stored_ms <= timeout_ms && active_ms >= stored_ms + CHECKPOINT_MS)) {
        stored_ms = active_ms;
        time = pool_time(pool, pool->pass->now_ms);
    }
    pool_requeue(pool, CHECKPOINT_MS);
    uint64_t seconds = tt_u64_min(stored_ms / 1000, INT32_MAX);
    return seconds == 0 ||
           (yyjson_mut_obj_add_uint(pool->object.doc, entry, "activeSeconds", seconds) &&
            tt_json_set_str(pool->object.doc, entry, "checkpointTime", time));
}

static bool report_member(struct pool *pool, const struct member *member, yyjson_mut_val *list)
{
    const char *step = pool_step_names[member->state.step];
    bool is_bad = member->state.step == POOL_FAILING || member->state.step == POOL_FAILED;
    if (member->is_new_step) {
        tt_pass_event(pool->pass, &pool->view, is_bad ? TT_EVENT_WARNING : TT_EVENT_NORMAL, step,
                      "%.*s%s%.*s", TT_STR_ARG(member->name), member->message.len > 0 ? ": " : "",
                      TT_STR_ARG(member->message));
    }
    yyjson_mut_val *entry =
        TT_JSON_BUILD(pool->object.doc,
                      "{name: %, address: %?, step: %, since: %, message: %?, served: %?,"
                      " failedTime: %?, dnsRemovalTime: %?, health: %?, failure: %?,"
                      " checkPort: %?, checkPath: %?, checkAgent: %?, location: %?, stuck: %?,"
                      " interruptionTime: %?, stoppedAtReplicas: %?, retained: %?}",
                      TT_IN(member->name), TT_IN(member->address), TT_IN(step),
                      TT_IN(member->since), TT_IN(member->message), TT_IN(member->state.has_served),
                      TT_IN(pool_time(pool, member->state.failed_ms)),
                      TT_IN(pool_time(pool, member->unpublished_ms)), TT_IN(member->health),
                      TT_IN(member->failure), TT_IN(member->check.port), TT_IN(member->check.path),
                      TT_IN(member->check.has_agent), TT_IN(member->location),
                      TT_IN(member->state.is_stuck), TT_IN(member->interruption),
                      TT_IN((int64_t)member->stopped_size), TT_IN(member->is_retained));
    return entry != NULL && report_retention(pool, member, entry) &&
           report_update(pool, member, entry) && report_checkpoint(pool, member, entry) &&
           yyjson_mut_arr_append(list, entry);
}

/* Reports whether the DNSRecordSet's status does not yet reflect the pool's desired records. */
static bool are_records_pending(const struct pool *pool)
{
    const struct tt_view *records = &pool->records;
    return pool->are_records_stale || pool_is_stale(records) ||
           (records->item != NULL && tt_view_is_deleting(records));
}

/* Sets `ready` to False if the Servers are ready but their DNS records are not. */
static void check_records(const struct pool *pool, struct tt_condition *ready)
{
    const struct tt_view *records = &pool->records;
    struct tt_str why = TT_STR("no server has an IPv4 address");
    const char *reason = "RecordsNotReady";
    if (are_records_pending(pool)) {
        reason = "Updating";
        why = TT_STR("not written yet");
    } else if (records->item != NULL && tt_view_condition_true(records, "Ready", NULL)) {
        return;
    } else if (records->item != NULL) {
        why = tt_json_get_str(tt_view_condition(records, "Ready"), "message");
    }
    const char *text = tt_arena_printf(pool->pass->arena, "%.*s; DNS records: %.*s",
                                       TT_STR_ARG(ready->message), TT_STR_ARG(why));
    *ready = (struct tt_condition){"Ready", "False", reason, text != NULL ? tt_str_c(text) : why};
}

/* Names the first member whose drain pauses the update, if any, in `ready`. */
static void check_drains(const struct pool *pool, struct tt_condition *ready)
{
    for (size_t i = 0; i < pool->count; i++) {
        const struct member *member = &pool->members[i];
        if (member->is_drain_blocked && !member->is_new_step) {
            const char *text =
                tt_arena_printf(pool->pass->arena, "%.*s; %.*s: %.*s", TT_STR_ARG(ready->message),
                                TT_STR_ARG(member->name), TT_STR_ARG(member->message));
            *ready = (struct tt_condition){"Ready", "False", DRAIN_BLOCKED,
                                           text != NULL ? tt_str_c(text) : member->message};
            return;
        }
    }
}

/* Returns `text`, which may be NULL, followed by `count` and `what` unless the count is 0. */
static const char *with_count(const struct pool *pool, const char *text, int64_t count,
                              const char *what)
{
    return text != NULL && count > 0
               ? tt_arena_printf(pool->pass->arena, "%s, %lld %s", text, (long long)count, what)
               : text;
}

/* Sets the Ready condition: true if exactly the desired members exist and serve, and their records
 * are ready. */
static bool set_ready(struct pool *pool, int64_t serving, int64_t outdated)
{
    int64_t replicas = (int64_t)pool->replicas, stopped = 0, retained = 0, unchecked = 0;
    for (size_t i = 0; i < pool->count; i++) {
        unchecked += pool->members[i].is_unchecked;
        retained += pool->members[i].is_retained;
        stopped += pool->members[i].state.step == POOL_STOPPED && !pool->members[i].is_retained;
    }
    const struct tt_view *records = &pool->records;
    const char *text = tt_arena_printf(pool->pass->arena, "%lld of %lld serving",
                                       (long long)serving, (long long)replicas);
    text = with_count(pool, with_count(pool, text, stopped, "stopped"), retained, "retained");
    text = with_count(pool, text, unchecked, "not checked");
    struct tt_condition ready = {"Ready", "True",
                                 stopped > 0 && replicas == 0 ? "Stopped" : "Serving",
                                 text != NULL ? tt_str_c(text) : TT_STR("")};
    if (records->item != NULL && !pool_owns(pool, records)) {
        ready = (struct tt_condition){
            "Ready", "False", "NameConflict",
            TT_STR("a DNSRecordSet with the pool's name exists and is not owned by the pool")};
    } else if (serving < replicas || (int64_t)pool->count - stopped - retained != replicas ||
               outdated > 0 || pool->has_deferred_update) {
        ready.status = "False";
        ready.reason = "Updating";
    } else if (pool->rejection.len > 0) {
        ready = (struct tt_condition){"Ready", "False", "Refused", pool->rejection};
    } else if (pool_needs_records(pool)) {
        check_records(pool, &ready);
    }
    check_drains(pool, &ready);
    return tt_pass_set_condition(pool->pass, &pool->view, &pool->object, &ready);
}

static int update_status(struct pool *pool, struct tt_err *err)
{
    yyjson_mut_doc *doc = pool->object.doc;
    yyjson_mut_val *list = yyjson_mut_arr(doc), *root = pool->object.root;
    int64_t replicas = 0, serving = 0, outdated = 0,
            generation = tt_view_i64(&pool->view, "metadata.generation", 0);
    bool ok = list != NULL;
    for (size_t i = 0; ok && i < pool->count; i++) {
        serving += pool->members[i].state.step == POOL_SERVING;
        replicas += pool->members[i].state.step != POOL_LEAVING && !pool->members[i].is_retained;
        outdated += pool->members[i].state.is_outdated && !pool_is_suspended(&pool->members[i]);
        ok = report_member(pool, &pool->members[i], list);
    }
    ok = ok && tt_json_set(doc, root, "status.members", list) &&
         tt_json_set(doc, root, "status.replicas", yyjson_mut_sint(doc, replicas)) &&
         tt_json_set(doc, root, "status.serving", yyjson_mut_sint(doc, serving)) &&
         tt_json_set(doc, root, "status.observedGeneration", yyjson_mut_sint(doc, generation)) &&
         set_ready(pool, serving, outdated);
    return ok ? tt_pass_update_status(pool->pass, &pool->view, &pool->object, err)
              : TT_TOO_LARGE(err, "the pool status");
}

/* ---- reconciling ---- */

static int release(struct pool *pool, struct tt_err *err)
{
    return tt_pass_remove_finalizer(pool->pass, &pool->view, &pool->object, FINALIZER, err);
}

/* Moves the chosen member to the Leaving or Stopping step once DNS resolves only to the others and
 * cached responses have expired. */
static void start_leaving(struct pool *pool, int64_t leaving)
{
    struct member *member = leaving != POOL_NO_MEMBER ? &pool->members[leaving] : NULL;
    for (size_t i = 0; i < pool->count; i++) {
        if ((int64_t)i != leaving) {
            pool->members[i].unpublished_ms = 0; /* not leaving, or published again */
        }
    }
    if (member != NULL && !pool_is_unpublished(pool, leaving)) {
        member->message = TT_STR("waiting for DNS to resolve only to the other members");
    } else if (member != NULL && pool_may_be_cached(pool, member)) {
        member->message =
            TT_STR("waiting for the DNS TTL to expire: clients may have cached its address");
    } else if (member != NULL) {
        pool_dismiss(pool, member);
    }
}

/* Creates a Server and lists it in the status in the same transaction, so a pass that has not seen
 * it cannot commit. */
static int add_member(struct pool *pool, struct tt_err *err)
{
    if (pool->count == POOL_MEMBERS_MAX) {
        return TT_FAIL(err, TT_EFORBIDDEN, "a pool has at most %d servers, including retained ones",
                       POOL_MEMBERS_MAX);
    }
    int64_t location = 0;
    yyjson_val *best = pool_best_location(pool);
    while (pool_location(pool, (size_t)location) != best) {
        location++;
    }
    int r = pool_create_server(pool, err);
    if (r == TT_OK) {
        pool->members[pool->count++] = (struct member){.name = tt_pass_written_name(pool->pass),
                                                       .since = pool_time(pool, pool->pass->now_ms),
                                                       .is_new_step = true,
                                                       .is_surge = true,
                                                       .location = location,
                                                       .state = {.step = POOL_CREATING}};
    }
    return r;
}

/* Turns a rejection by admission into an Event, so that the pass continues. Rejections can spend
 * the pass's budget for admission without a write, so that no retry would get further. */
static int handle_rejection(struct pool *pool, int r, struct tt_err *err)
{
    bool is_stuck = r == TT_EBUSY && pool->pass->write_count == 0;
    if (r != TT_EINVALID && r != TT_EFORBIDDEN && !is_stuck) {
        return r;
    }
    pool_report_rejection(pool, err);
    if (err != NULL) {
        tt_err_init(err);
    }
    return TT_OK;
}

static int reconcile_members(struct pool *pool, struct tt_err *err)
{
    pool_protect(pool);
    pool_rank_members(pool);
    struct pool_decision choice = choose(pool);
    pool_resume(pool, &choice);
    pool_reuse(pool, &choice);
    size_t write_count = pool->pass->write_count;
    int r = pool_sync_records(pool, choice.leaving, err);
    pool->are_records_stale = r != TT_OK || pool->pass->write_count != write_count;
    r = handle_rejection(pool, r, err);
    start_leaving(pool, choice.leaving);
    for (size_t i = 0; r == TT_OK && i < pool->count; i++) {
        struct member *member = &pool->members[i];
        r = member->state.step == POOL_LEAVING ? remove_member(pool, member, err)
                                               : pool_advance(pool, member, err);
        r = handle_rejection(pool, r, err);
    }
    if (r == TT_OK && choice.needs_new && pool_best_location(pool) != NULL) {
        r = handle_rejection(pool, add_member(pool, err), err);
    }
    r = r == TT_OK ? pool_sync_settings(pool, err) : r;
    if (r == TT_OK) {
        r = pool_sync_checks(pool, err);
    }
    return r == TT_OK ? update_status(pool, err) : r;
}

static int sync_pool(struct pool *pool, struct tt_err *err)
{
    bool is_deleting = tt_view_is_deleting(&pool->view);
    if (is_deleting && tt_view_has_finalizer(&pool->view, TT_FINALIZER_ORPHAN)) {
        return TT_OK; /* the garbage collector orphans the members first */
    }
    pool_load_replicas(pool);
    int r = pool_load_checks(pool, err);
    if (r == TT_OK) {
        r = pool_load_members(pool, err);
    }
    if (r != TT_OK) {
        return r;
    }
    bool is_empty = pool->count == 0 && !pool_owns(pool, &pool->records);
    return is_deleting && is_empty ? release(pool, err) : reconcile_members(pool, err);
}

static int reconcile_pool(struct tt_controller *self, struct tt_pass *pass,
                          const struct tt_view *view, struct tt_err *err)
{
    struct pool pool = {.pass = pass, .view = *view};
    const struct tt_object_ref records = {TT_STR("dns.tutti.dev"), TT_STR("dnsrecordsets"),
                                          view->ref.ns, view->ref.name};
    pool.prices = tt_price_cache_get(&TT_CONTAINER_OF(self, struct pool_controller, base)->prices,
                                     pass->version);
    pool.rounds = TT_CONTAINER_OF(self, struct pool_controller, base)->rounds;
    pool.spec = yyjson_obj_get(pool.view.root, "spec");
    int r = tt_pass_edit(pass, &pool.view, &pool.object, err);
    if (r == TT_OK) {
        r = tt_pass_get(pass, &records, &pool.records, err);
    }
    return r == TT_OK ? sync_pool(&pool, err) : r;
}

/* Enqueues the pool named in the label of a changed object. */
static void pool_observe(struct tt_controller *self, const struct tt_change *change,
                         const struct tt_object_ref *ref, struct tt_observer *observer)
{
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    bool is_record = tt_str_eq_c(ref->group, "dns.tutti.dev");
    struct tt_view view;
    (void)self;
    if (!is_record && !tt_str_eq_c(ref->group, POOL_GROUP)) {
        return;
    }
    if (!tt_str_eq_c(ref->resource, "serverpools") &&
        tt_observe_contains(observer, item, "\"" TT_POOL_LABEL "\"") &&
        tt_observe_view(observer, item, &view)) {
        yyjson_val *labels = tt_json_get(view.root, "metadata.labels");
        tt_observe_object(observer, ref->ns, tt_json_str_of(yyjson_obj_get(labels, TT_POOL_LABEL)));
    }
}

static void free_controller(struct tt_controller *base)
{
    struct pool_controller *self = TT_CONTAINER_OF(base, struct pool_controller, base);
    tt_price_cache_fini(&self->prices);
    tt_rounds_free(self->rounds);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "serverpool",
    .is_pausable = true,
    .component = "serverpool-controller",
    .resource = {.group = POOL_GROUP, .plural = "serverpools"},
    .observe = pool_observe,
    .reconcile_object = reconcile_pool,
    .finalizer = FINALIZER,
    .free = free_controller,
};

struct tt_controller *tt_pool_controller_new(void)
{
    struct pool_controller *self = TT_NEW(struct pool_controller);
    tt_controller_init(&self->base, &declaration);
    self->rounds = tt_rounds_new(0);
    return &self->base;
}
