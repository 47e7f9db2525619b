/* Applies the retention of a Topic and reports its size. It removes only events that every
 * Subscription has processed: those older than spec.retention, and the oldest ones when the Topic
 * is nearly full. Publishers discard undelivered events themselves if spec.whenFull allows it. */
#include "reconciler/events/events.h"

#include <stdio.h>

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "model/events/subscription.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/streams/publish.h"
#include "store/streams/changes.h"

enum {
    TOPICS_MAX = 1 << 20,
    APPEND_DELAY_MS = 50,
    SHARE_DELAY_MS = 1000,   /* any append reduces the shares of all namespaces */
    STATUS_MS = 2000,        /* a status write makes publishers in flight try again */
    PRESSURE_RETRY_MS = 250, /* while undelivered events keep the Topic nearly full */
    EXPIRY_STEP_MS = 60000,
};

struct known_topic {
    char stream[TT_TOPIC_STREAM_SIZE];
    uint64_t next;      /* as of the last pass */
    uint64_t status_ms; /* monotonic time of the last status write */
};
struct topic_controller {
    struct tt_controller base;
    struct tt_map *topics;                /* key → struct known_topic */
    uint64_t appended_count, stream_mark; /* as of the last poll */
    uint64_t shares_due_ms; /* monotonic; until then, all Topics are enqueued already */
    struct tt_clock_filter clock;
};

struct floor_search {
    struct tt_pass *pass;
    const struct tt_topic *topic;
    uint64_t floor;
};

static int lower_floor(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct floor_search *search = ctx;
    struct tt_subscription subscription;
    TT_AUTO_PROGRESS struct tt_progress progress = {.pending = NULL};
    if (!tt_str_eq(tt_view_str(view, "spec.topic"), search->topic->ref.name)) {
        return TT_OK;
    }
    tt_subscription_open(search->pass->version, view->item, view->root, &subscription);
    int r = tt_progress_load(&subscription, search->pass->peeked, &progress, err);
    search->floor = tt_u64_min(search->floor, tt_progress_floor(&progress, TT_LANE_TOPIC));
    return r;
}

/* Returns the size above which delivered events are removed, to leave room for the largest
 * batch. */
static uint64_t high_water(uint64_t capacity)
{
    uint64_t batch = tt_u64_min(capacity / 2, TT_STREAM_APPEND_SIZE_MAX + TT_STREAM_BATCH_OVERHEAD);
    return capacity - tt_u64_max(capacity / 8, batch);
}

/* Schedules the pass that removes the oldest event. Each trim covers a tenth of the retention. */
static void await_expiry(struct tt_pass *pass, const struct tt_topic *topic)
{
    struct tt_stream_reader reader = {.version = pass->version, .name = tt_str_c(topic->stream)};
    struct tt_stream_record oldest;
    if (tt_stream_next(&reader, &oldest)) {
        uint64_t expiry_ms = oldest.time_ms + topic->retention_ms;
        tt_pass_requeue_after(pass, expiry_ms - tt_u64_min(expiry_ms, pass->now_ms) + 1000 +
                                        tt_u64_min(topic->retention_ms / 10, EXPIRY_STEP_MS));
    }
}

static int trim(struct tt_pass *pass, const struct tt_topic *topic, uint64_t earliest_ms,
                struct tt_err *err)
{
    struct tt_str stream = tt_str_c(topic->stream);
    struct tt_stream_info info = tt_stream_info(pass->version, stream);
    uint64_t high = high_water(tt_topic_capacity(pass->version, topic));
    uint64_t expired = tt_stream_find_time(
        pass->version, stream, earliest_ms - tt_u64_min(earliest_ms, topic->retention_ms));
    await_expiry(pass, topic);
    if (info.size <= high && expired == info.first) {
        return TT_OK;
    }
    const struct tt_object_ref prefix = {topic->ref.group, TT_STR("subscriptions"), topic->ref.ns,
                                         TT_STR("")};
    struct floor_search found = {pass, topic, info.next};
    const struct tt_pass_search search = {&prefix, topic->ref.name, lower_floor, &found};
    int r = tt_pass_search(pass, &search, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t offset =
        tt_stream_plan_trim(pass->version, stream, tt_u64_min(expired, found.floor), 0).first;
    if (info.size > high) {
        offset = tt_u64_max(
            offset, tt_stream_plan_trim(pass->version, stream, found.floor, high / 8 * 7).first);
        tt_pass_requeue_after(pass, PRESSURE_RETRY_MS);
    }
    if (offset == info.first) {
        return TT_OK;
    }
    tt_pass_requeue_after(pass, APPEND_DELAY_MS);
    return tt_pass_trim(pass, stream, offset, err);
}

static int report(struct tt_pass *pass, const struct tt_view *view, struct known_topic *known,
                  struct tt_err *err)
{
    struct tt_stream_info info = tt_stream_info(pass->version, tt_str_c(known->stream));
    struct tt_object object;
    size_t before = pass->write_count;
    if (known->status_ms > 0 && pass->monotonic_ms < known->status_ms + STATUS_MS) {
        tt_pass_requeue_after(pass, known->status_ms + STATUS_MS - pass->monotonic_ms);
        return TT_OK;
    }
    int r = tt_pass_edit_status(pass, view, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *status =
        TT_JSON_BUILD(object.doc, "{firstOffset: %?, nextOffset: %?, eventCount: %, sizeBytes: %}",
                      TT_IN((int64_t)info.first), TT_IN((int64_t)info.next),
                      TT_IN((int64_t)(info.next - info.first)), TT_IN((int64_t)info.size));
    r = tt_json_set(object.doc, object.root, "status", status)
            ? tt_pass_put_status(pass, view, &object, err)
            : TT_TOO_LARGE(err, "the status");
    known->status_ms = pass->write_count > before ? pass->monotonic_ms : known->status_ms;
    return r;
}

static int reconcile_topic(struct tt_controller *base, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    struct topic_controller *self = TT_CONTAINER_OF(base, struct topic_controller, base);
    if (view->item == NULL) {
        (void)tt_map_remove(self->topics, pass->key); /* it may be unknown */
        return TT_OK;
    }
    struct known_topic *known = tt_map_get(self->topics, pass->key);
    if (known == NULL) {
        known = TT_NEW(struct known_topic);
        int r = tt_map_set(self->topics, pass->key, known, err);
        if (r != TT_OK) {
            tt_free(known);
            return r;
        }
    }
    const struct tt_topic topic = tt_topic_of(view->item);
    memcpy(known->stream, topic.stream, sizeof known->stream);
    known->next = tt_stream_info(pass->version, tt_str_c(topic.stream)).next;
    pass->is_essential = true; /* it frees space */
    struct tt_time_bounds now =
        tt_clock_filter_update(&self->clock, pass->now_ms, pass->monotonic_ms);
    int r = trim(pass, &topic, now.earliest_ms, err);
    return r == TT_OK ? report(pass, view, known, err) : r;
}

struct stream_poll {
    const struct topic_controller *self;
    const struct tt_version *version;
    struct tt_observer *observer;
};

static void poll_stream(void *ctx, struct tt_str stream)
{
    const struct stream_poll *poll = ctx;
    struct tt_object_ref ref;
    struct tt_str uid;
    char key[TT_TOPIC_STREAM_SIZE];
    if (!tt_topic_stream_parse(stream, &ref, &uid) || !tt_str_eq_c(ref.resource, "topics")) {
        return;
    }
    /* It is shorter than the stream's name. */
    (void)snprintf(key, sizeof key, "%.*s/%.*s", TT_STR_ARG(ref.ns), TT_STR_ARG(ref.name));
    const struct known_topic *known = tt_map_get(poll->self->topics, tt_str_c(key));
    if (known != NULL && tt_stream_info(poll->version, stream).next != known->next) {
        tt_observe_add(poll->observer, tt_str_c(key), APPEND_DELAY_MS);
    }
}

/* Enqueues the Topics that have new events. While space is scarce, also enqueues all the others
 * that have events, at most once in SHARE_DELAY_MS. */
static void poll_topics(struct tt_controller *base, struct tt_version *version,
                        struct tt_observer *observer)
{
    struct topic_controller *self = TT_CONTAINER_OF(base, struct topic_controller, base);
    struct stream_poll poll = {self, version, observer};
    uint64_t count = tt_stream_appended_count(version);
    if (count == self->appended_count) {
        return;
    }
    self->appended_count = count;
    self->stream_mark = tt_stream_each_changed(version, self->stream_mark, poll_stream, &poll);
    if (observer->now_ms < self->shares_due_ms || !tt_topic_space_is_scarce(version)) {
        return;
    }
    self->shares_due_ms = observer->now_ms + SHARE_DELAY_MS;
    struct tt_str key;
    void *value;
    for (size_t cursor = 0; tt_map_next(self->topics, &cursor, &key, &value);) {
        const struct known_topic *known = value;
        if (tt_stream_info(version, tt_str_c(known->stream)).size > 0) {
            tt_observe_add(observer, key, SHARE_DELAY_MS);
        }
    }
}

static void reset(struct tt_controller *base)
{
    struct topic_controller *self = TT_CONTAINER_OF(base, struct topic_controller, base);
    tt_map_free(self->topics);
    self->topics = tt_map_new(TOPICS_MAX, tt_free);
    self->stream_mark = 0;
}

static void free_controller(struct tt_controller *base)
{
    struct topic_controller *self = TT_CONTAINER_OF(base, struct topic_controller, base);
    tt_map_free(self->topics);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "topic",
    .is_pausable = true, /* an operator may want to replay after a restore */
    .resource = {.group = TT_EVENTS_GROUP, .plural = "topics"},
    .poll = poll_topics,
    .reconcile_object = reconcile_topic,
    .reconciles_missing = true,
    .reconciles_deleting = true,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_topic_controller_new(void)
{
    struct topic_controller *self = TT_NEW(struct topic_controller);
    tt_controller_init(&self->base, &declaration);
    reset(&self->base);
    return &self->base;
}
