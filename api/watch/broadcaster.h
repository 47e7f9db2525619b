/* Broadcasts store changes to the watches of one API thread.
 * Each published version is scanned once, from the last revision seen. Each change is encoded once
 * per format and sent to the watches of its kind, namespace or name, which takes three lookups
 * regardless of the number of watches. A watch goes through these states:
 *   listing    synthetic ADDED events for existing objects (optional)
 *   catching   reads history by itself, up to the broadcaster's revision
 *   live       fed by the broadcaster
 * A live watch returns to catching when its client's backlog is full: events are never queued here,
 * but reread from history. A client that accepts nothing for 5 s is disconnected with a BOOKMARK of
 * the last revision that it fully received. A live watch also returns to catching when its account
 * has used up its CPU time (shares.h).
 *
 * Ownership: the broadcaster owns a watch from its start until `ended` is called; the caller owns
 * the sink's context.
 * Thread: that of the loop.
 * Errors: a revision that has left the history and the watch cache ends the watch with an ERROR
 * event (410 Expired). */
#ifndef API_WATCH_BROADCASTER_H
#define API_WATCH_BROADCASTER_H

#include "api/admission/seal.h"
#include "base/clock.h"
#include "lib/http/server.h"
#include "model/object/selector.h"
#include "model/render/table.h"
#include "model/schema/registry.h"

struct tt_broadcaster;
struct tt_cpu_share;
struct tt_watch;

enum tt_watch_line_type {
    TT_WATCH_LINE_EVENT,
    TT_WATCH_LINE_BOOKMARK, /* a periodic one, which contains no object */
    TT_WATCH_LINE_LAST,     /* ends a stalled or expired watch, and uses reserved space */
};
/* The destination of a watch's events. */
struct tt_watch_sink {
    /* Writes one event as a complete, shared line. On success, the sink must release `part`.
     * Returns TT_EBUSY if nothing was written; call tt_watch_drained once the sink can accept more.
     * TT_EFORBIDDEN ends the watch at the next tick. Any other error means that the client
     * disconnected. */
    int (*write)(void *ctx, const struct tt_http_part *part, enum tt_watch_line_type type);
    /* Called when the watch ends; the watch is freed afterwards. Not called after
     * tt_watch_cancel. */
    void (*ended)(void *ctx);
    /* Converts the stored objects `texts` ("" if absent) through the kind's conversion webhook, as
     * tt_convert_stored does. After TT_EPENDING, call tt_watch_drained once the webhook has
     * responded. Any other error ends the watch. Required only for kinds with such a webhook. */
    int (*convert)(void *ctx, struct tt_arena *arena, struct tt_str texts[2], struct tt_err *err);
    /* Reports whether to end a watch that has sent all changes up to `revision`. May be NULL. */
    bool (*is_obsolete)(void *ctx, uint64_t revision);
    void *ctx; /* first argument of the callbacks */
};
enum tt_watch_form { TT_WATCH_JSON, TT_WATCH_METADATA, TT_WATCH_TABLE, TT_WATCH_FORM_COUNT };
enum tt_watch_start {
    TT_WATCH_RESUME,     /* changes after `revision` */
    TT_WATCH_LIST_FIRST, /* `version` as ADDED events, then later changes */
};
struct tt_watch_config {
    struct tt_kinds *kinds;                 /* the watch takes a reference */
    const struct tt_kind *kind;             /* borrowed from kinds */
    struct tt_str ns;                       /* "": all namespaces, or cluster-scoped */
    const struct tt_label_selector *labels; /* must outlive the watch; NULL: everything */
    const struct tt_field_selector *fields; /* like labels; uses the kind's paths */
    enum tt_watch_form form;                /* representation of the object in events */
    enum tt_table_include include;          /* for tables */
    enum tt_watch_start start;              /* selects revision or version */
    uint64_t revision;                      /* for TT_WATCH_RESUME */
    struct tt_version *version;             /* for TT_WATCH_LIST_FIRST; referenced */
    bool bookmarks;                         /* send a bookmark every second */
    bool omits_status;                      /* skip status-only changes */
    bool sparse_bookmarks;                  /* send fewer bookmarks, unless compaction nears */
    bool initial_end_bookmark; /* end the list with a k8s.io/initial-events-end bookmark */
    uint64_t deadline_ms;      /* monotonic; the watch then ends cleanly */
    struct tt_str client;      /* identity, for the per-client limit */
    uint64_t account;          /* charged for its CPU time (base/cpu_share.h) */
    struct tt_watch_sink sink; /* copied; its ctx must outlive the watch */
};

/* Creates a broadcaster, which sends store changes to the watches of one API thread. The pointer
 * arguments must outlive it, and `sealer` (decrypts stored objects) may be NULL. A
 * watches_per_client_max of 0 means 1,000. */
struct tt_broadcaster *tt_broadcaster_new(struct tt_store *store, const struct tt_sealer *sealer,
                                          const struct tt_clock *clock, struct tt_cpu_share *cpu,
                                          uint32_t watches_per_client_max);
/* Frees the broadcaster. Remaining watches are freed without calling `ended`, so call
 * tt_broadcaster_close first. Accepts NULL. */
void tt_broadcaster_free(struct tt_broadcaster *broadcaster);
/* Creates a watch that sends nothing until the caller, once the response stream has begun, calls
 * tt_watch_run. Events are then sent from tt_broadcaster_work and tt_broadcaster_publish. Returns
 * TT_EBUSY if the client has too many watches, TT_EEXPIRED if the revision is compacted, and
 * TT_EBADREQUEST for an invalid selector. */
int tt_watch_start(struct tt_broadcaster *broadcaster, const struct tt_watch_config *config,
                   struct tt_watch **ret_watch, struct tt_err *err) TT_MUST_USE;
void tt_watch_run(struct tt_watch *watch);
/* Reports whether the publication of each change in the watch's scope visits it. For tests. */
bool tt_watch_is_visited(const struct tt_watch *watch);
/* Unblocks a watch after its sink's `write` returned TT_EBUSY or its `convert` returned
 * TT_EPENDING; tt_broadcaster_work then sends the missed events. Does nothing if the watch is not
 * blocked. */
void tt_watch_drained(struct tt_watch *watch);
/* Stops and frees the watch without calling its sink's `ended` callback. */
void tt_watch_cancel(struct tt_watch *watch);

/* Advances the watches that are listing or catching up by at most 16 bounded steps in total, round
 * robin. Returns true if work remains; call again soon, from the loop's idle phase. */
bool tt_broadcaster_work(struct tt_broadcaster *broadcaster);
bool tt_broadcaster_has_work(const struct tt_broadcaster *broadcaster);
/* Sends the changes since the last published revision to the live watches. Does nothing if
 * `version` is not newer. A watch whose sink is full gets them later, from history. */
void tt_broadcaster_publish(struct tt_broadcaster *broadcaster, struct tt_version *version);
/* Sends the bookmarks that are due, and resumes the watches that were paused for their CPU usage.
 * Ends the watches that have failed, are past their deadline or have been blocked for 4.5 s. Call
 * it periodically with the monotonic time. */
void tt_broadcaster_tick(struct tt_broadcaster *broadcaster, uint64_t now_ms);
/* Ends every watch and calls its sink's `ended` callback. The broadcaster remains usable. */
void tt_broadcaster_close(struct tt_broadcaster *broadcaster);
size_t tt_broadcaster_count(const struct tt_broadcaster *broadcaster);

#endif
