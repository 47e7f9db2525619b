/* Runs the Subscriptions on the leader (ADR 0453), and reports their status.
 *
 * The stored row is the authority on a Subscription's progress. The leader keeps a working copy,
 * which runs ahead of the row while events are delivered over HTTP, and the text that the row must
 * have after the last pass. If the row differs, because that commit failed or a user replayed or
 * acknowledged events, the working copy is discarded and loaded again. */
#include "reconciler/events/events.h"

#include "base/intmath.h"
#include "base/map.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"
#include "reconciler/events/delivery.h"
#include "store/streams/changes.h"

enum {
    SUBSCRIPTIONS_MAX = 1 << 20,
    STATUS_MS = 1000,
    THROTTLED_STATUS_MS = 10000, /* a loop would otherwise commit more statuses than events */
    THROTTLED_MS = 1000,         /* after a turn, so that the condition does not flap */
    SCRATCH_SIZE_MAX = 32 << 20,
};
#define ROW_PREFIX "t/" TT_PROGRESS_TABLE "/"

struct subscription_controller {
    struct tt_controller base;
    struct tt_map *subscribers; /* key → struct subscriber */
    struct tt_index *by_stream; /* a Topic's stream → keys of `subscribers` */
    struct tt_map *buckets;     /* namespace → the token bucket of its `subscribers` */
    const struct tt_clock *clock;
    struct sender *sender;
    struct tt_rbac *rbac;
    struct tt_arena *scratch;
    const char *egress_hosts;
    uint64_t stream_mark, revision; /* as of the last poll */
};

static struct subscription_controller *self_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct subscription_controller, base);
}

static void discard_progress(struct subscriber *subscriber)
{
    for (size_t i = 0; i < subscriber->progress.pending_count; i++) {
        sender_release(subscriber->progress.pending[i].request);
    }
    tt_progress_fini(&subscriber->progress);
    subscriber->save_ms = 0;
}

static void subscriber_free(void *value)
{
    struct subscriber *subscriber = value;
    discard_progress(subscriber);
    sender_forget(&subscriber->requests);
    throttle_fini(&subscriber->throttle);
    tt_buf_fini(&subscriber->row);
    tt_free(subscriber);
}

/* Frees the memory of the events that are no longer pending, which the store does not count. */
static void shrink_pending(struct tt_progress *progress)
{
    if (progress->pending_count == 0) {
        tt_free(TT_TAKE(progress->pending));
    } else {
        progress->pending =
            tt_xrealloc(progress->pending, progress->pending_count * sizeof *progress->pending);
    }
}

static int load_progress(struct delivery *delivery, struct tt_err *err)
{
    struct subscriber *subscriber = delivery->subscriber;
    const struct tt_subscription *stored = &delivery->subscription;
    struct tt_str row = stored->row != NULL ? stored->row->value.bytes : TT_STR("");
    if (subscriber->is_current && tt_str_eq(row, tt_buf_view(&subscriber->row)) &&
        strcmp(subscriber->owner, stored->lanes[TT_LANE_REDRIVE].stream) == 0 &&
        strcmp(subscriber->progress.stream, stored->lanes[TT_LANE_TOPIC].stream) == 0) {
        return TT_OK;
    }
    discard_progress(subscriber);
    memcpy(subscriber->owner, stored->lanes[TT_LANE_REDRIVE].stream, sizeof subscriber->owner);
    tt_buf_fini(&subscriber->row); /* a reset would keep the memory of the largest row */
    tt_buf_str(&subscriber->row, row);
    return tt_progress_load(stored, delivery->scratch, &subscriber->progress, err);
}

static int save_progress(struct delivery *delivery, struct tt_err *err)
{
    struct subscriber *subscriber = delivery->subscriber;
    struct tt_pass *pass = delivery->pass;
    /* A full store must not cause repeated requests. The row and the status are bounded. */
    pass->is_essential = pass->write_count == 0;
    if (pass->write_count == 0 &&
        (subscriber->save_ms == 0 || pass->monotonic_ms < subscriber->save_ms)) {
        tt_pass_requeue_after(
            pass, subscriber->save_ms > 0 ? subscriber->save_ms - pass->monotonic_ms : 0);
        return TT_OK;
    }
    subscriber->save_ms = 0;
    subscriber->progress.nonce = tt_rng_u64(&pass->rng) >> 16 | 1;
    tt_buf_fini(&subscriber->row);
    tt_progress_write(&delivery->subscription, &subscriber->progress, &subscriber->row);
    struct tt_str id = tt_str_skip(tt_str_c(delivery->subscription.row_key), sizeof ROW_PREFIX - 1);
    int r = tt_pass_put_row(pass, TT_STR(TT_PROGRESS_TABLE), id, &subscriber->row, err);
    return r == TT_OK ? tt_pass_rely(pass, delivery->view, err) : r;
}

/* Sets a number in the status, which omits zeros unless it has a column. */
static bool set_number(struct tt_object *object, const char *path, uint64_t number, bool is_column)
{
    if (number == 0 && !is_column) {
        (void)tt_json_remove_path(object->root, path); /* it may be absent */
        return true;
    }
    return tt_json_set(object->doc, object->root, path,
                       yyjson_mut_sint(object->doc, (int64_t)number));
}

static bool set_text(struct tt_object *object, const char *path, const char *text)
{
    if (text[0] == '\0') {
        (void)tt_json_remove_path(object->root, path); /* it may be absent */
        return true;
    }
    return tt_json_set_str(object->doc, object->root, path, tt_str_c(text));
}

static bool set_progress(const struct delivery *delivery, uint64_t retrying,
                         struct tt_object *object)
{
    const struct tt_progress *progress = &delivery->subscriber->progress;
    const struct tt_version *version = delivery->pass->version;
    uint64_t lag = progress->pending_count, floor = tt_progress_floor(progress, TT_LANE_TOPIC);
    for (enum tt_lane lane = 0; lane < TT_LANE_COUNT; lane++) {
        uint64_t end = tt_subscription_end(version, &delivery->subscription, progress, lane);
        lag += end - tt_u64_min(end, progress->cursors[lane]);
    }
    struct tt_stream_info dead = tt_stream_info(version, tt_str_c(delivery->subscriber->owner));
    struct tt_stream_reader reader = {
        .version = version, .name = tt_str_c(progress->stream), .offset = floor};
    struct tt_stream_record oldest;
    char time[TT_TIME_TEXT_SIZE] = "";
    if (tt_stream_next(&reader, &oldest)) {
        (void)tt_time_format(oldest.time_ms, time);
    }
    uint64_t generation = (uint64_t)tt_view_i64(delivery->view, "metadata.generation", 0);
    return set_number(object, "status.observedGeneration", generation, false) &&
           set_number(object, "status.cursor", floor, false) &&
           set_number(object, "status.lag", lag, true) &&
           set_text(object, "status.oldestEventTime", time) &&
           set_number(object, "status.retrying", retrying, false) &&
           set_number(object, "status.delivered", progress->delivered, false) &&
           set_number(object, "status.failedAttempts", progress->failed, false) &&
           set_number(object, "status.deadLettered", progress->dead, false) &&
           set_number(object, "status.dropped", progress->dropped, false) &&
           set_number(object, "status.deadLetters", dead.next - dead.first, true) &&
           set_text(object, "status.lastError", progress->error);
}

/* Reports whether the Subscription counts as throttled, and schedules the pass for its next turn or
 * for the end of that state. */
static bool follow_throttle(const struct delivery *delivery)
{
    uint64_t turn_ms = delivery->subscriber->throttle.turn_ms;
    uint64_t now_ms = delivery->pass->monotonic_ms;
    uint64_t due_ms = now_ms < turn_ms ? turn_ms : turn_ms + THROTTLED_MS;
    if (turn_ms == 0 || now_ms >= due_ms) {
        return false;
    }
    tt_pass_requeue_after(delivery->pass, due_ms - now_ms);
    return true;
}

static int report(struct delivery *delivery, struct tt_err *err)
{
    struct subscriber *subscriber = delivery->subscriber;
    struct tt_pass *pass = delivery->pass;
    bool is_throttled = follow_throttle(delivery) && delivery->blocked == NULL;
    uint64_t interval_ms =
        is_throttled && subscriber->was_throttled ? THROTTLED_STATUS_MS : STATUS_MS;
    uint64_t due_ms = subscriber->status_ms > 0 ? subscriber->status_ms + interval_ms : 0;
    uint64_t retrying = 0;
    if (pass->monotonic_ms < due_ms) {
        tt_pass_requeue_after(pass, due_ms - pass->monotonic_ms);
        return TT_OK;
    }
    for (size_t i = 0; i < subscriber->progress.pending_count; i++) {
        retrying += subscriber->progress.pending[i].attempts > 0;
    }
    struct tt_condition ready = {"Ready", "True", "Ready", TT_STR("")};
    if (delivery->blocked != NULL) {
        ready =
            (struct tt_condition){"Ready", "False", delivery->blocked, delivery->blocked_message};
    } else if (retrying > 0 && subscriber->is_failing) {
        ready = (struct tt_condition){"Ready", "False", "DeliveryFailing",
                                      tt_str_c(subscriber->progress.error)};
    } else if (is_throttled) {
        ready = (struct tt_condition){
            "Ready", "False", "Throttled",
            TT_STR("the namespace exceeds its rate limit for events that result from other "
                   "deliveries; run \"tuttictl events graph\" to check for a loop")};
    }
    subscriber->was_throttled = is_throttled;
    struct tt_object object;
    size_t before = pass->write_count;
    int r = tt_pass_edit_status(pass, delivery->view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (!set_progress(delivery, retrying, &object) ||
        !tt_pass_set_condition(pass, delivery->view, &object, &ready)) {
        return TT_TOO_LARGE(err, "the status");
    }
    r = tt_pass_put_status(pass, delivery->view, &object, err);
    subscriber->status_ms = pass->write_count > before ? pass->monotonic_ms : subscriber->status_ms;
    return r;
}

static void index_stream(struct subscription_controller *self, struct subscriber *subscriber)
{
    if (strcmp(subscriber->indexed, subscriber->progress.stream) != 0) {
        tt_index_remove(self->by_stream, tt_str_c(subscriber->indexed), subscriber->key);
        memcpy(subscriber->indexed, subscriber->progress.stream, sizeof subscriber->indexed);
        tt_index_add(self->by_stream, tt_str_c(subscriber->indexed), subscriber->key);
    }
}

static int run(struct subscription_controller *self, struct delivery *delivery, struct tt_err *err)
{
    struct subscriber *subscriber = delivery->subscriber;
    const struct tt_view *view = delivery->view;
    tt_subscription_open(delivery->pass->version, view->item, view->root, &delivery->subscription);
    int r = load_progress(delivery, err);
    subscriber->is_current = false;
    sender_forget(&subscriber->requests);
    index_stream(self, subscriber);
    subscriber->next =
        tt_stream_info(delivery->pass->version, tt_str_c(subscriber->progress.stream)).next;
    if (r != TT_OK) {
        return r;
    }
    r = delivery_resolve(delivery, &self->rbac, self->egress_hosts, err);
    if (r != TT_OK) {
        return r;
    }
    r = delivery_run(delivery, err);
    if (r != TT_OK) {
        return r;
    }
    r = save_progress(delivery, err);
    return r == TT_OK ? report(delivery, err) : r;
}

static int reconcile_subscription(struct tt_controller *base, struct tt_pass *pass,
                                  const struct tt_view *view, struct tt_err *err)
{
    struct subscription_controller *self = self_of(base);
    struct subscriber *subscriber = tt_map_get(self->subscribers, pass->key);
    if (view->item == NULL || tt_view_is_deleting(view)) {
        if (subscriber != NULL) {
            tt_index_remove(self->by_stream, tt_str_c(subscriber->indexed), pass->key);
            (void)tt_map_remove(self->subscribers, pass->key); /* it is known */
        }
        return TT_OK;
    }
    if (subscriber == NULL) {
        subscriber = TT_NEW(struct subscriber);
        tt_list_init(&subscriber->requests.link);
        tt_buf_init(&subscriber->row, TT_PROGRESS_SIZE_MAX);
        int r = tt_map_set(self->subscribers, pass->key, subscriber, err);
        if (r != TT_OK) {
            subscriber_free(subscriber);
            return r;
        }
        subscriber->key = tt_map_key(self->subscribers, pass->key);
        throttle_init(&subscriber->throttle, self->buckets, view->ref.ns);
    }
    struct delivery delivery = {.pass = pass,
                                .view = view,
                                .subscriber = subscriber,
                                .sender = self->sender,
                                .clock = self->clock,
                                .scratch = self->scratch};
    tt_buf_init(&delivery.forwarded, TT_STREAM_APPEND_SIZE_MAX);
    tt_buf_init(&delivery.dead_letters, TT_STREAM_APPEND_SIZE_MAX);
    int r = run(self, &delivery, err);
    tt_buf_fini(&delivery.forwarded);
    tt_buf_fini(&delivery.dead_letters);
    tt_arena_reset(self->scratch);
    shrink_pending(&subscriber->progress);
    subscriber->is_current = r == TT_OK;
    if (r != TT_OK) {
        tt_pass_truncate(pass, 0); /* nothing may commit without the progress */
    }
    return r;
}

/* Enqueues the Subscriptions whose rows have changed. The engine has observed the same changes, so
 * they are not compacted, unless it is listing, which enqueues every Subscription. */
static void poll_rows(const struct subscription_controller *self, struct tt_version *version,
                      struct tt_observer *observer)
{
    struct tt_history_cursor cursor;
    struct tt_change change;
    if (tt_history_seek(version, tt_u64_max(self->revision, tt_version_compacted(version)), &cursor,
                        NULL) != TT_OK) {
        return;
    }
    while (tt_history_next(version, &cursor, &change)) {
        if (change.item != NULL && tt_str_starts(change.item->key, TT_STR(ROW_PREFIX))) {
            struct tt_str ns, name = tt_str_skip(change.item->key, sizeof ROW_PREFIX - 1);
            if (tt_str_cut(&name, '.', &ns)) {
                tt_observe_object(observer, ns, name);
            }
        }
    }
}

enum { VISITED_MAX = 1000 }; /* Subscriptions of one Topic that a poll checks directly */

struct stream_poll {
    const struct subscription_controller *self;
    const struct tt_version *version;
    struct tt_observer *observer;
    uint64_t next; /* of the stream that is being visited */
};

static void enqueue_if_behind(void *ctx, struct tt_str key)
{
    const struct stream_poll *poll = ctx;
    const struct subscriber *subscriber = tt_map_get(poll->self->subscribers, key);
    /* One that awaits its turn is enqueued for that time. */
    if (subscriber->next != poll->next && poll->observer->now_ms >= subscriber->throttle.turn_ms) {
        tt_observe_add(poll->observer, key, 0);
    }
}

static void enqueue(void *observer, struct tt_str key)
{
    tt_observe_add(observer, key, 0);
}

static void poll_stream(void *ctx, struct tt_str stream)
{
    struct stream_poll *poll = ctx;
    /* A queued fan-out is charged to the namespace, which is the first part of the stream's name.
     * The poll itself is not charged. */
    if (tt_index_count(poll->self->by_stream, stream) > VISITED_MAX) {
        poll->observer->ns = tt_str_head(stream, (size_t)tt_str_find(stream, ':'));
        tt_observe_each(poll->observer, poll->self->by_stream, stream, enqueue, 0);
        return;
    }
    poll->next = tt_stream_info(poll->version, stream).next;
    tt_index_each(poll->self->by_stream, stream, enqueue_if_behind, poll);
}

/* Enqueues the Subscriptions that have work, without visiting the others. */
static void poll_subscriptions(struct tt_controller *base, struct tt_version *version,
                               struct tt_observer *observer)
{
    struct subscription_controller *self = self_of(base);
    struct stream_poll poll = {.self = self, .version = version, .observer = observer};
    if (tt_map_count(self->subscribers) > 0) {
        poll_rows(self, version, observer);
    }
    for (struct sender_owner *owner; (owner = sender_take_ended(self->sender)) != NULL;) {
        tt_observe_add(observer, TT_CONTAINER_OF(owner, struct subscriber, requests)->key, 0);
    }
    self->stream_mark = tt_stream_each_changed(version, self->stream_mark, poll_stream, &poll);
    self->revision = tt_version_revision(version);
}

static bool is_created_or_deleted(const struct tt_change *change, const struct tt_object_ref *ref,
                                  struct tt_observer *observer)
{
    (void)ref, (void)observer;
    return change->item == NULL || change->prev == NULL;
}

static void attach(struct tt_controller *base, struct tt_loop *loop, struct tt_poke *wake)
{
    sender_attach(self_of(base)->sender, loop, wake);
}

static void reset(struct tt_controller *base)
{
    struct subscription_controller *self = self_of(base);
    tt_map_free(self->subscribers);
    tt_index_free(self->by_stream);
    self->subscribers = tt_map_new(SUBSCRIPTIONS_MAX, subscriber_free);
    self->by_stream = tt_index_new("subscriptions by topic", SUBSCRIPTIONS_MAX);
    self->stream_mark = 0;
}

static void free_controller(struct tt_controller *base)
{
    struct subscription_controller *self = self_of(base);
    tt_map_free(self->subscribers);
    tt_index_free(self->by_stream);
    tt_map_free(self->buckets);
    sender_free(self->sender);
    tt_rbac_unref(self->rbac);
    tt_arena_free(self->scratch);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "subscription",
    .component = "event-controller",
    .is_pausable = true,
    .resource = {.group = TT_EVENTS_GROUP, .plural = "subscriptions"},
    .watches = {{TT_EVENTS_GROUP, "topics", TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .predicate = is_created_or_deleted}},
    .poll = poll_subscriptions,
    .attach = attach,
    .reconcile_object = reconcile_subscription,
    .reconciles_missing = true,
    .reconciles_deleting = true,
    .runs_max = 64,
    .reset = reset,
    .free = free_controller,
};

size_t tt_subscription_cache_size(struct tt_controller *controller)
{
    struct tt_str key;
    void *value;
    size_t size = 0;
    for (size_t at = 0; tt_map_next(self_of(controller)->subscribers, &at, &key, &value);) {
        const struct subscriber *subscriber = value;
        size += subscriber->row.cap + tt_usable_size(subscriber->progress.pending);
    }
    return size;
}

struct tt_controller *tt_subscription_controller_new(const struct tt_domain_env *env)
{
    return tt_subscription_controller_new_with_clock(env, tt_clock_real());
}

struct tt_controller *tt_subscription_controller_new_with_clock(const struct tt_domain_env *env,
                                                                const struct tt_clock *clock)
{
    struct subscription_controller *self = TT_NEW(struct subscription_controller);
    tt_controller_init(&self->base, &declaration);
    self->buckets = tt_map_new(SUBSCRIPTIONS_MAX, tt_free);
    self->clock = clock;
    self->sender = sender_new(env);
    self->scratch = tt_arena_new(32 << 10, SCRATCH_SIZE_MAX);
    self->egress_hosts = env->egress_hosts;
    reset(&self->base);
    return &self->base;
}
