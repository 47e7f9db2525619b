/* Watches a collection as a sequence of events, and waits for one object to satisfy a condition.
 *
 * Ownership: events are borrowed until the callback returns.
 * Thread: ctl_watch calls back on the client's thread while the caller waits; ctl_follow calls back
 * on either thread.
 * Errors: TT_EEXPIRED if the resourceVersion was compacted (relist); TT_ETIMEOUT at the deadline.
 */
#ifndef CTL_COMMON_WATCH_H
#define CTL_COMMON_WATCH_H

#include "ctl/common/targets.h"

struct ctl_event {
    struct tt_str type; /* ADDED, MODIFIED, DELETED, BOOKMARK */
    yyjson_val *object; /* in the requested format; last state if DELETED */
};
/* An incremental decoder for the body of a watch response. */
struct ctl_events {
    bool (*each)(void *ctx, const struct ctl_event *event); /* returns false to stop */
    void *ctx;
    struct tt_buf pending; /* the incomplete line */
    struct tt_err err;     /* from an ERROR event or a bad line; else code 0 */
};
void ctl_events_init(struct ctl_events *events,
                     bool (*each)(void *ctx, const struct ctl_event *event), void *ctx);
void ctl_events_fini(struct ctl_events *events);
/* Decodes the next chunk of a watch response and calls events->each for each complete event except
 * ERROR. Returns false if the callback requested a stop, or after storing an ERROR event or an
 * invalid or oversized line as an error in events->err. */
bool ctl_events_feed(struct ctl_events *events, struct tt_str bytes);

/* A watch request. It runs until `each` returns false or the server ends the watch. */
struct ctl_watch {
    struct tt_str path;             /* borrowed; collection path ending in '?' or '&' */
    struct tt_str resource_version; /* borrowed; only newer changes are delivered */
    const char *accept;             /* NULL: application/json */
    uint64_t timeout_ms;            /* for the whole watch; 0: none */
    /* Receives each event on the client's thread. Returns false to stop. */
    bool (*each)(void *ctx, const struct ctl_event *event);
    void *ctx;
};
int ctl_watch(struct ctl_session *session, const struct ctl_watch *watch,
              struct tt_err *err) TT_MUST_USE;
/* Watches until `each` returns false or an error occurs, and omits bookmarks. Resumes a watch that
 * loses its connection or ends, as it does when its credential expires or its server lags. */
int ctl_watch_resuming(struct ctl_session *session, const struct ctl_watch *watch,
                       struct tt_err *err) TT_MUST_USE;

/* Parses the value of --timeout, a duration such as "30s" or a number of seconds, and stores the
 * time that far from now on the monotonic clock in *ret_deadline_ms. If `text` is NULL, the
 * duration is `default_s` seconds. Returns TT_EBADREQUEST for an invalid or negative duration. */
int ctl_deadline_parse(const char *text, uint64_t default_s, uint64_t *ret_deadline_ms,
                       struct tt_err *err) TT_MUST_USE;
/* Reports whether the object's current state satisfies the condition. `object` is NULL if it does
 * not exist. */
typedef bool (*ctl_check)(void *ctx, yyjson_val *object);
/* Parameters of ctl_follow. */
struct ctl_follow {
    struct tt_str ns;     /* "" for cluster-scoped objects */
    uint64_t deadline_ms; /* monotonic */
    ctl_check check;      /* called initially and after each change */
    void *ctx;
};
/* Blocks until follow->check returns true for the object that `target` names; it checks once even
 * if the deadline has passed. Retries if the watch ends or fails transiently, so a state may be
 * checked twice or missed. Returns TT_ETIMEOUT at the deadline, or a non-transient error. */
int ctl_follow(struct ctl_session *session, const struct ctl_target *target,
               const struct ctl_follow *follow, struct tt_err *err) TT_MUST_USE;

#endif
