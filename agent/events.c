/* A recorded Event goes to the aggregator. FLUSH_MS later it is sent as a POST, or as a PATCH of
 * its count and time if it was written before.
 *
 * A rejected PATCH (the Event was deleted or its pod left the node; the servers reject both alike)
 * causes the Event to be recreated once. A rejected POST (the pod was deleted) drops the Event.
 * After a server error or no response, the write is retried later. */
#include "agent/events.h"

#include <stdio.h>

#include "agent/request.h"
#include "base/log.h"
#include "model/kinds/core/event_aggregator.h"

enum { FLUSH_MS = 100, RETRY_MS = 2000, REQUESTS_MAX = 4, TEXT_MAX = 16 << 10 };
#define COMPONENT "tutti-agent"

struct events {
    struct events_config config;            /* copy; its pointers are borrowed */
    struct tt_event_aggregator *aggregator; /* owned */
    struct tt_timer timer;                  /* next flush or retry */
    size_t requests;                        /* number in flight */
    bool is_armed;
    bool is_closing;           /* no new Events or requests */
    bool timer_closed;         /* the timer's close callback has run */
    void (*closed)(void *ctx); /* called once closing is complete */
    void *closed_ctx;
};
struct pending_write {
    struct events *events;        /* borrowed; outlives its requests */
    const struct tt_event *event; /* taken from the aggregator */
    bool is_patch;                /* only count and time are sent */
};

static void free_when_done(struct events *events)
{
    if (!events->is_closing || events->requests > 0 || !events->timer_closed) {
        return;
    }
    void (*closed)(void *) = events->closed;
    void *closed_ctx = events->closed_ctx;
    tt_event_aggregator_free(events->aggregator);
    tt_free(events);
    closed(closed_ctx);
}

static void arm(struct events *events, uint64_t delay_ms)
{
    if (!events->is_armed && !events->is_closing &&
        tt_event_aggregator_has_pending(events->aggregator)) {
        events->is_armed = true;
        tt_timer_start(&events->timer, delay_ms, 0);
    }
}

static enum tt_event_outcome outcome_of(const struct pending_write *pending_write, int status,
                                        const struct tt_err *err)
{
    if (err == NULL || (status == 409 && !pending_write->is_patch)) {
        return TT_EVENT_WRITTEN; /* 409: an earlier attempt succeeded */
    }
    if (status >= 400 && status < 500 && status != 409 && status != 429) {
        return pending_write->is_patch ? TT_EVENT_NOT_FOUND : TT_EVENT_DROPPED;
    }
    return TT_EVENT_RETRY;
}

static void written(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct pending_write *pending_write = ctx;
    struct events *events = pending_write->events;
    enum tt_event_outcome outcome = outcome_of(pending_write, status, err);
    (void)response; /* unused */
    if (outcome == TT_EVENT_DROPPED) {
        TT_LOG(TT_LOG_DEBUG, "events", "Event rejected", TT_F_C("name", pending_write->event->name),
               TT_F_ERR(err));
    }
    tt_event_aggregator_complete(events->aggregator, pending_write->event, outcome);
    tt_free(pending_write);
    events->requests--;
    arm(events, outcome == TT_EVENT_RETRY ? RETRY_MS : 1);
    free_when_done(events);
}

static void write_one(struct events *events, const struct tt_event *event)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_err err;
    struct pending_write *pending_write = TT_NEW(struct pending_write);
    tt_err_init(&err);
    tt_buf_init(&body, TEXT_MAX);
    *pending_write =
        (struct pending_write){.events = events, .event = event, .is_patch = event->exists};
    if (event->exists) {
        tt_event_write_patch(event, &body);
    } else {
        tt_event_write(events->aggregator, event, &body);
    }
    const struct request request = {.method = event->exists ? "PATCH" : "POST",
                                    .resource = &request_events,
                                    .namespace = event->ns,
                                    .name = event->exists ? tt_str_c(event->name) : TT_STR_NONE,
                                    .body = tt_buf_view(&body),
                                    .content_type = event->exists ? REQUEST_MERGE_PATCH : NULL,
                                    .done = written,
                                    .ctx = pending_write};
    if (tt_buf_ok(&body) && request_send(events->config.client, &request, &err) == TT_OK) {
        events->requests++;
        return;
    }
    tt_event_aggregator_complete(events->aggregator, event,
                                 tt_buf_ok(&body) ? TT_EVENT_RETRY : TT_EVENT_DROPPED);
    tt_free(pending_write);
}

static void timer_fired(struct tt_timer *timer)
{
    struct events *events = TT_CONTAINER_OF(timer, struct events, timer);
    const struct tt_event *event;
    events->is_armed = false;
    for (size_t i = events->requests;
         i < REQUESTS_MAX && (event = tt_event_aggregator_take(events->aggregator)) != NULL; i++) {
        write_one(events, event);
    }
    if (events->requests == 0) {
        arm(events, RETRY_MS); /* nothing could be sent */
    }
}

static void note(struct events *events, const struct tt_event_occurrence *record)
{
    if (!events->is_closing) {
        tt_event_aggregator_record(events->aggregator, record,
                                   tt_clock_wall_ms(events->config.clock));
        arm(events, FLUSH_MS);
    }
}

void events_pod(struct events *events, struct events_subject subject, enum events_type type,
                const char *reason, const char *fmt, ...)
{
    const struct pod *pod = subject.pod;
    char path[320] = "";
    TT_AUTO_BUF struct tt_buf text = {0};
    if (events == NULL || pod == NULL) {
        return;
    }
    if (subject.index < pod->container_count) {
        const struct pod_container *container = &pod->containers[subject.index];
        (void)snprintf(path, sizeof path, "spec.%s{%s}",
                       container->is_init ? "initContainers" : "containers", container->name);
    }
    tt_buf_init(&text, TEXT_MAX);
    va_list args;
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    const struct tt_event_occurrence event = {.api_version = TT_STR("v1"),
                                              .kind = TT_STR("Pod"),
                                              .ns = tt_str_c(pod->namespace),
                                              .name = tt_str_c(pod->name),
                                              .uid = tt_str_c(pod->uid),
                                              .field_path = tt_str_c(path),
                                              .component = COMPONENT,
                                              .warning = type == EVENTS_WARNING,
                                              .reason = reason,
                                              .message = tt_buf_view(&text)};
    note(events, &event);
}

void events_node(struct events *events, const char *uid, enum events_type type, const char *reason,
                 const char *message)
{
    if (events == NULL) {
        return;
    }
    const struct tt_event_occurrence event = {.api_version = TT_STR("v1"),
                                              .kind = TT_STR("Node"),
                                              .name = tt_str_c(events->config.node_name),
                                              .uid = tt_str_c(uid),
                                              .component = COMPONENT,
                                              .warning = type == EVENTS_WARNING,
                                              .reason = reason,
                                              .message = tt_str_c(message)};
    note(events, &event);
}

/* ---- lifecycle ---- */

struct events *events_new(const struct events_config *config)
{
    struct events *events = TT_NEW(struct events);
    events->config = *config;
    events->aggregator = tt_event_aggregator_new(tt_str_c(config->node_name), config->seed);
    tt_timer_init(&events->timer, config->loop, timer_fired);
    return events;
}

static void timer_closed(struct tt_timer *timer)
{
    struct events *events = TT_CONTAINER_OF(timer, struct events, timer);
    events->timer_closed = true;
    free_when_done(events);
}

void events_close(struct events *events, void (*closed)(void *ctx), void *ctx)
{
    events->is_closing = true;
    events->closed = closed;
    events->closed_ctx = ctx;
    tt_timer_close(&events->timer, timer_closed);
}
