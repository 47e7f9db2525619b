/* The inside of an API worker: its queues of waiting requests, pools of operations, counters.
 *
 * Features use its loop, its scratch and the API's config; what they keep is behind `states`.
 * Ownership: the worker owns its pools; requests belong to their exchanges. Thread: the
 * worker's loop, but for the gathering of metrics (messages between workers). Errors: none here. */
#ifndef API_SERVE_WORKER_H
#define API_SERVE_WORKER_H

#include "api/serve/bearer.h"
#include "api/serve/metrics.h"
#include "api/serve/rbac_cache.h"
#include "api/serve/request.h"
#include "api/serve/reviews.h"
#include "api/serve/revocations.h"
#include "base/loop.h"
#include "base/poke.h"

enum {
    API_READ_WAIT_MS = 3000,   /* for a revision above the local one */
    API_WRITE_WAIT_MS = 10000, /* for a commit, when the client names no timeout */
    API_TICK_MS = 250,
    API_TICK_AT_REST_MS = 1000, /* while there are no requests */
    API_RANDOM_SIZE = 1024,     /* bytes per system call */
    API_SCRATCH_CHUNK_SIZE = 32 << 10,
    API_SCRATCH_SIZE_MAX = 64 << 20, /* one stored object parsed, at its worst */
};

struct tt_api {
    struct tt_api_config config;                       /* a copy; unchanged */
    struct tt_api_worker *workers[TT_API_WORKERS_MAX]; /* set before the loops run */
    uint32_t worker_count;                             /* of workers */
    struct tt_store_listener listener;                 /* wakes every worker */
    struct api_routing routing;                        /* who answers what; unchanged */
    struct api_rules rules;                            /* who may what: shared by all workers */
    uint64_t started_ms;                               /* wall clock, for metrics */
};

/* One read index for all requests of a loop turn. */
struct api_batch {
    struct tt_read_op op;    /* ctx is this struct */
    struct tt_list link;     /* in free_batches */
    struct tt_list requests; /* struct api_request by link, in state BARRIER; empty in the pool */
    struct tt_api_worker *worker; /* whose pool it is of */
};
/* A proposal that is out; rq is NULL once its client went away. */
struct api_proposal {
    struct tt_propose_op op;      /* ctx is this struct */
    struct tt_list link;          /* in corked, then in none, then in free_proposals */
    struct api_request *rq;       /* in state WRITING; NULL in the pool, too */
    struct tt_api_worker *worker; /* whose pool it is of */
    /* What goes on when it is done and rq still there. */
    int (*result)(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err);
};
/* Streams whose right may end before they do (guard.c): struct api_request, by guard. */
struct api_guards {
    struct tt_list requests; /* of agents: while certain pods are there */
    uint64_t revision;       /* changes up to it have been looked through */
    struct tt_list ruled;    /* of users: while roles and bindings say so */
    uint64_t judged_by;      /* revision of the index that they were judged by last */
};
/* Connections to agents that serve one request each, a session or one to a pod: every one takes a
 * descriptor of the server's (tunnels.c). */
struct api_tunnels {
    struct tt_list requests; /* struct api_request by tunnel */
    uint32_t count, max;     /* of requests */
};
/* What a server that was removed says; with the index, PRIu64. */
#define API_REMOVED                                                                                \
    "this server was removed from the cluster, whose configuration at index %" PRIu64              \
    " is without it: ask another one; stop it, or add it anew (docs/ops/joining.md)"
/* The worker's reference to a snapshot of the registry, shared by its requests: one lock for each
 * snapshot instead of two for each request. */
struct api_kinds {
    struct tt_kinds *kinds; /* a reference */
    uint32_t users;         /* requests, and the worker while it is its newest; freed at 0 */
};

struct tt_api_worker {
    struct tt_api *api;            /* kept */
    struct tt_loop *loop;          /* kept; all but published and interested is of its thread */
    struct tt_http_server *server; /* owned */
    struct tt_http_server *signed_server; /* owned; of the dialect; NULL: there is none */
    void *states[API_FEATURES_MAX];       /* of features, by their place in routing: theirs alone */
    void *dialect_state;                  /* what the dialect keeps; NULL: nothing */
    uint32_t index;                       /* in api->workers */
    struct api_kinds *kinds;              /* taken last; NULL before the first request */
    uv_prepare_t turn;             /* before the loop blocks: one read index for all barriers */
    struct tt_poke published;      /* fired by the store's writer */
    atomic_bool interested;        /* set here, read by the writer: see note_interest */
    uint32_t listeners;            /* who must hear of each published version (api_worker_listen) */
    uv_timer_t tick;               /* time-outs, hooks of features */
    bool rests;                    /* the tick comes every API_TICK_AT_REST_MS */
    uint32_t requests_open;        /* begun and not ended */
    struct tt_list barrier;        /* requests that want a linearizable version */
    struct tt_list waiting;        /* requests that want a revision */
    struct tt_list unruled;        /* requests whose version's rules are not known yet (rules.c) */
    struct tt_rbac *rbac;          /* a reference to the newest index seen; NULL at first */
    struct tt_list free_batches;   /* pool of struct api_batch, owned */
    struct tt_list free_proposals; /* pool of struct api_proposal, owned */
    struct tt_list corked;         /* struct api_proposal to submit at the turn's end */
    uv_idle_t uncork;              /* runs while there are some: the loop does not block */
    uint32_t ops_out;           /* batches, proposals, changes, gatherings: submitted, not done */
    struct tt_arena *scratch;   /* for one object at a time; reset by its user, and each turn */
    struct tt_buf key;          /* scratch for keys */
    struct tt_buf text;         /* scratch for encoded objects and small bodies */
    struct api_metrics metrics; /* of its thread, too: gathered by a message (health.c) */
    struct api_revocations revocations; /* seen last */
    struct api_bearers bearers;         /* clients that show a token */
    struct api_guards guards;           /* watches to look at again */
    struct tt_webhooks webhooks;        /* those of the newest version that was written on */
    struct tt_list reviews;             /* struct api_reviews: of requests, and their calls */
    struct api_tunnels tunnels;         /* connections to agents */
    struct api_names *names;            /* owned; which clients are on record (names.h) */
    bool caught_up; /* a read index has been reached since the start: who is revoked is known */
    uint8_t random[API_RANDOM_SIZE]; /* fresh system randomness, each byte used once */
    size_t random_left;              /* unused bytes at its end */
    bool stopping, http_closed;      /* stop was called; the HTTP server has drained */
    unsigned servers_open;           /* server and signed_server */
    unsigned handles_open;           /* turn, tick, uncork, and holds */
    void (*closed)(void *ctx);       /* of stop; NULL before it and once it ran */
    void *closed_ctx;                /* of closed */
};

/* worker.c: services for requests and features. */
/* System randomness for uids and names, fetched in bulk; size at most API_RANDOM_SIZE. */
void api_worker_random(struct tt_api_worker *worker, void *out, size_t size);
/* The registry's newest snapshot, until it is put back. */
struct api_kinds *api_kinds_get(struct tt_api_worker *worker);
void api_kinds_put(struct api_kinds *kinds);             /* NULL is fine */
uint64_t api_now_ms(const struct tt_api_worker *worker); /* monotonic */

/* dispatch.c: the HTTP handler. */
void api_on_request(void *ctx, struct tt_http_exchange *ex);
void api_on_cancelled(void *ctx, struct tt_http_exchange *ex);
void api_on_announced(void *ctx, struct tt_http_exchange *ex);
/* Goes on with rq->http, as rq->subject. */
int api_serve(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

/* lifecycle.c: creates the request of an exchange in its arena; NULL if the arena is full. */
struct api_request *api_request_begin(struct tt_api_worker *worker, struct tt_http_exchange *ex);
/* Unlinks and counts; the response has been handed over, or the client is gone. */
void api_request_end(struct api_request *rq, int http_status);

/* wait.c: submits one read index for all requests in worker->barrier. */
void api_reads_submit(struct tt_api_worker *worker);
/* Submits the proposals in worker->corked. */
void api_writes_submit(struct tt_api_worker *worker);
/* Resumes the requests whose revision the version has reached. With `tick`, also handles those
 * whose deadline has passed. */
void api_waiting_resume(struct tt_api_worker *worker, struct tt_version *version, bool tick);
/* Frees the pools of read batches and proposals. */
void api_pools_free(struct tt_api_worker *worker);

/* authorize.c: returns true if an agent's permission for this request depends on stored pods. */
bool api_guard_needed(const struct api_request *rq);

/* guard.c: ends the streams that have lost their permission. */
void api_guards_tick(struct tt_api_worker *worker, struct tt_version *version);
/* Ends the streams whose bearer token is no longer valid. */
void api_bearers_tick(struct tt_api_worker *worker, struct tt_version *version);

/* tunnels.c: the request has a connection to an agent until its end. TT_EBUSY: there are too many,
 * of all clients or of this one. */
int api_tunnel_take(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
void api_tunnel_give_back(struct api_request *rq); /* without one: nothing */

/* features.c: runs their hooks. */
int api_features_open(struct tt_api_worker *worker, struct tt_err *err) TT_MUST_USE;
void api_features_publish(struct tt_api_worker *worker, struct tt_version *version);
void api_features_tick(struct tt_api_worker *worker, struct tt_version *version);
void api_features_drain(struct tt_api_worker *worker);
void api_features_close(struct tt_api_worker *worker);
void api_features_free(struct tt_api_worker *worker);

/* For features. */
/* What its open made for this worker. */
void *api_state(const struct tt_api_worker *worker, const struct api_feature *feature);
/* One more or one less thing to wait for when stopping. */
void api_worker_hold(struct tt_api_worker *worker);
void api_worker_release(struct tt_api_worker *worker);
/* While somebody listens, publish hooks run with every commit; else only now and then, since waking
 * a thread costs more than a commit. */
void api_worker_listen(struct tt_api_worker *worker);
void api_worker_unlisten(struct tt_api_worker *worker);

#endif
