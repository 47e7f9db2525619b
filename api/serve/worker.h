/* Internals of an API worker: its wait queues, operation pools and counters. Features use its loop,
 * its scratch memory and the API's config, and keep their own data in `states`.
 *
 * Ownership: the worker owns its pools; requests belong to their exchanges.
 * Thread: the worker's loop. Metrics are gathered by messages between workers.
 * Errors: none. */
#ifndef API_SERVE_WORKER_H
#define API_SERVE_WORKER_H

#include "api/serve/bearer.h"
#include "api/serve/metrics.h"
#include "api/serve/rbac_cache.h"
#include "api/serve/request.h"
#include "api/serve/reviews.h"
#include "api/serve/revocations.h"
#include "api/serve/writes/proposals.h"
#include "base/cpu_share.h"
#include "base/loop.h"
#include "base/poke.h"

enum {
    API_READ_WAIT_MS = 3000,   /* for a revision above the local one */
    API_STALE_MS_MAX = 1000,   /* of the version on which a write is admitted (ADR 0862) */
    API_WRITE_WAIT_MS = 10000, /* for a commit, if the client sets no timeout */
    API_TICK_MS = 250,
    API_TICK_IDLE_MS = 1000, /* while there are no requests */
    API_RANDOM_SIZE = 1024,  /* bytes per system call */
    API_SCRATCH_CHUNK_SIZE = 32 << 10,
    API_SCRATCH_SIZE_MAX = 64 << 20, /* worst case for one parsed object */
};

struct tt_api {
    struct tt_api_config config;                       /* immutable copy */
    struct tt_api_worker *workers[TT_API_WORKERS_MAX]; /* set before the loops run */
    uint32_t worker_count;
    struct tt_store_listener listener; /* wakes every worker */
    struct api_routing routing;        /* immutable */
    struct api_rbac_cache rbac_cache;  /* RBAC cache, shared by all workers */
    uint64_t started_ms;               /* wall clock, for metrics */
    _Atomic uint64_t probing_ms;       /* monotonic; the first probe since a success; 0: none */
    _Atomic uint64_t first_read_index; /* the revision that a worker reached, plus 1; 0 = none */
};

/* One read index, shared by all requests of a loop iteration. */
struct api_batch {
    struct tt_read_op op;         /* ctx is this struct */
    struct tt_list link;          /* in batches or free_batches */
    struct tt_list requests;      /* api_request in state BARRIER; empty when pooled */
    struct tt_api_worker *worker; /* owner of the pool */
    uint64_t started_ms;          /* monotonic */
};
/* Streams that can lose their permission while open (guard.c). Both lists link struct api_request
 * by guard. */
struct api_guards {
    struct tt_list requests; /* agents' streams, which depend on pods */
    uint64_t revision;       /* changes are processed up to here */
    struct tt_list by_rbac;  /* users' streams, which depend on RBAC */
    uint64_t rbac_revision;  /* RBAC index revision of the last check */
    uint64_t due_ms;         /* monotonic; earliest time of the next check */
};
/* Connections to agents, each serving one request (a session or a connection to a pod). Each uses
 * one of the server's file descriptors (tunnels.c). */
struct api_tunnels {
    struct tt_list requests;  /* struct api_request, linked by tunnel */
    struct tt_list lingering; /* connections whose request has ended; see api_tunnel_linger */
    uint32_t count, max;      /* open connections and their limit */
};
/* The error of a server that was removed from the cluster. Takes the configuration index. */
#define API_REMOVED                                                                                \
    "this server was removed from the cluster (configuration index %" PRIu64                       \
    "): use another server; stop this one or add it again (docs/ops/joining.md)"
/* The worker's reference to a registry snapshot, shared by its requests. This takes one lock per
 * snapshot instead of two per request. */
struct api_kinds {
    struct tt_kinds *kinds; /* holds a reference */
    uint32_t users;         /* requests, plus the worker if newest; freed at 0 */
};

struct tt_api_worker {
    struct tt_api *api;                      /* borrowed */
    struct tt_loop *loop;                    /* borrowed; guards all but published and interested */
    struct tt_http_server *server;           /* owned */
    struct tt_http_server *signed_server;    /* owned; serves the dialect; may be NULL */
    struct tt_http_server *console_server;   /* owned; serves browsers; may be NULL */
    void *states[API_FEATURES_MAX];          /* private state of each feature, in routing order */
    void *dialect_state;                     /* private state of the dialect; may be NULL */
    uint32_t index;                          /* in api->workers */
    struct api_kinds *kinds;                 /* newest snapshot; NULL before the first request */
    uv_prepare_t turn;                       /* submits batched reads before the loop blocks */
    struct tt_poke published;                /* fired by the store's writer */
    atomic_bool interested;                  /* read by the store's writer; see update_interest */
    uint32_t listeners;                      /* subscribers to every version (api_worker_listen) */
    uv_timer_t tick;                         /* timeouts and feature hooks */
    uint64_t cooldown_ms;                    /* postponed requests need a tick this soon; 0: none */
    bool is_idle;                            /* ticking every API_TICK_IDLE_MS */
    uint32_t requests_open;                  /* requests in progress */
    struct tt_list barrier;                  /* requests waiting for a linearizable version */
    struct tt_list waiting;                  /* requests waiting for a revision */
    struct tt_list awaiting_rbac;            /* requests waiting for the RBAC index or kinds */
    struct tt_rbac *rbac;                    /* reference to the newest index; NULL at first */
    struct tt_list batches;                  /* struct api_batch in flight */
    struct tt_list free_batches;             /* owned pool of struct api_batch */
    struct tt_list free_proposals;           /* owned pool of struct api_proposal */
    struct tt_list corked;                   /* proposals to submit at the end of the iteration */
    struct tt_list proposed;                 /* proposals that the core thread has not completed */
    struct api_windows *windows;             /* owned; limit the proposals of each account */
    uv_idle_t uncork;                        /* keeps the loop awake while corked is not empty */
    uint32_t ops_in_flight;                  /* asynchronous operations in flight */
    struct tt_arena *scratch;                /* for one object; reset by its user and each turn */
    struct tt_buf key;                       /* scratch for keys */
    struct tt_buf text;                      /* scratch for encoded objects and small bodies */
    struct api_metrics metrics;              /* thread-local; gathered by message (health.c) */
    struct api_revocations revocations;      /* last observed */
    struct api_bearers bearers;              /* clients that present a bearer token */
    struct api_signing_keys *signing_keys;   /* owned; cache of signed.c; NULL until it is used */
    struct api_guards guards;                /* streams to reauthorize */
    struct tt_webhooks webhooks;             /* from the newest version used for a write */
    struct tt_list reviews;                  /* struct api_reviews of requests and their calls */
    struct api_tunnels tunnels;              /* connections to agents */
    struct api_names *names;                 /* owned; registered clients (names.h) */
    struct tt_cpu_share *cpu;                /* owned; CPU time by client (throttle.h) */
    struct tt_share_pool *polls;             /* owned; long polls by CPU account */
    struct api_audit_counter *audit_counter; /* owned; denials (audit/event.h) */
    struct tt_buf audit;                     /* scratch for encoded audit events */
    bool is_audited;                         /* the feature level enables the audit log */
    bool caught_up;                          /* a read index was reached; revocations are known */
    uint64_t fresh_until_ms;                 /* monotonic; see api_wait_if_stale */
    uint64_t core_late_ms;                   /* monotonic; since its status is outdated, or 0 */
    bool is_core_stalled;                    /* as of the last tick */
    uint8_t random[API_RANDOM_SIZE];         /* system randomness; each byte is used once */
    size_t random_left;                      /* unused bytes at the end of random */
    bool stopping, http_closed;              /* stop was called; the HTTP server has drained */
    unsigned servers_open;                   /* HTTP servers that have not closed yet */
    unsigned handles_open;                   /* turn, tick, uncork and holds */
    void (*closed)(void *ctx);               /* stop callback; NULL before stop and after it ran */
    void *closed_ctx;
    struct tt_rbac *previous_rbac; /* reference to the index that `rbac` replaced; may be NULL */
};

/* Writes size bytes of system randomness, at most API_RANDOM_SIZE, for uids and names. The
 * randomness is fetched in bulk. */
void api_worker_random(struct tt_api_worker *worker, void *out, size_t size);
/* Returns a reference to the newest snapshot of the registry of resource kinds. Release it with
 * api_kinds_put. */
struct api_kinds *api_kinds_get(struct tt_api_worker *worker);
/* Releases a reference obtained from api_kinds_get. Accepts NULL. */
void api_kinds_put(struct api_kinds *kinds);
/* Returns the monotonic time in milliseconds. */
uint64_t api_now_ms(const struct tt_api_worker *worker);

/* Handles a complete HTTP request for the worker `ctx`: authenticates it and starts serving it. */
void api_on_request(void *ctx, struct tt_http_exchange *ex);
/* Ends the request of an exchange whose client has disconnected. */
void api_on_cancelled(void *ctx, struct tt_http_exchange *ex);
/* Checks the token, console session or access key of a request whose large body has not arrived
 * yet. If this cluster issued it, the body gets the size limit of authenticated clients. Sends no
 * error and does not verify a request signature; api_on_request authenticates the request. */
void api_on_announced(void *ctx, struct tt_http_exchange *ex);
/* Routes and authorizes the HTTP request rq->http for the authenticated caller rq->subject, and
 * runs its handler. Returns TT_OK if the request was responded to or is waiting. The caller must
 * send any error to the client (api_settle). */
int api_serve(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

/* Creates the API request for an HTTP exchange, in the exchange's arena. Returns NULL if the arena
 * is full. */
struct api_request *api_request_begin(struct tt_api_worker *worker, struct tt_http_exchange *ex);
/* Ends a request: records its metrics, calls rq->cleanup, unlinks it and releases its references.
 * Call it just before the response is completed, or when the client disconnects. `http_status` is 0
 * for a disconnect or an aborted stream. */
void api_request_end(struct api_request *rq, int http_status);

/* Requests one Raft read index for all requests that wait for a linearizable read
 * (worker->barrier). */
void api_reads_submit(struct tt_api_worker *worker);
/* Fails the reads and writes that wait for a stalled core thread or have timed out, and probes
 * whether a worker with watches lags. Runs on each tick. */
void api_progress_check(struct tt_api_worker *worker);
/* Reports whether the server has tried for TT_STALL_MS to confirm that it is up to date.
 * Its watches must then end, so that their clients use another server. */
bool api_is_lagging(const struct tt_api_worker *worker);
/* Calls api_barrier, within the write's timeout, if this server may lag. Returns whether it did. */
bool api_wait_if_stale(struct api_request *rq, api_resume_fn *resume);
/* Returns the monotonic deadline of a commit. Only the client's timeout includes webhook calls. */
uint64_t api_commit_deadline_ms(const struct api_request *rq);
/* Resumes the requests that wait for a store revision that `version` has reached. If `tick` is set,
 * also handles those past their deadline: api_wait requests resume, and others fail with
 * TT_ETIMEOUT. */
void api_waiting_resume(struct tt_api_worker *worker, struct tt_version *version, bool tick);
/* Suspends a running request if its account has used its time slice, and returns whether it did.
 * `proceed` is then called in a later slice, unless the client has disconnected. */
bool api_postpone(struct api_request *rq, void (*proceed)(struct api_request *rq));
/* Frees the pools of read batches and proposals. */
void api_pools_free(struct tt_api_worker *worker);

/* Reports whether the request is a node agent's request for Secrets or ConfigMaps. That permission
 * depends on the node's pods, and so can be lost while the request is open. */
bool api_guard_needed(const struct api_request *rq);

/* Reports whether a stream's credential and RBAC permission are valid in the newest version. */
bool api_stream_is_allowed(struct api_request *rq);
/* Ends the streaming responses whose clients are no longer authorized. Checks a stream only if it
 * is new or the RBAC index has changed (users), or if one of the node's pods was deleted (agents).
 * Checks may be deferred to a later tick. Once the checks for one account and namespace have used
 * 100 ms of CPU time, their remaining streams that are due are ended even if authorized. */
void api_guards_tick(struct tt_api_worker *worker, struct tt_version *version);
/* Ends the streams whose bearer token or console session is no longer valid. Checks at most once
 * every API_BEARER_RECHECK_MS. */
void api_bearers_tick(struct tt_api_worker *worker, struct tt_version *version);

/* Reserves one of this worker's slots for connections to node agents, until the request ends or
 * calls api_tunnel_release. The request must not hold one already. Returns TT_EBUSY if the client
 * already holds at least as many slots as remain free. The ServiceAccounts of a namespace count as
 * one client. */
int api_tunnel_acquire(struct api_request *rq, struct tt_err *err) TT_MUST_USE;
/* Releases the agent connection that api_tunnel_acquire reserved for the request, if any. */
void api_tunnel_release(struct api_request *rq);
/* Keeps the request's reservation, for the same client, after the request has ended. Pass the
 * result to api_tunnel_closed to release it. The worker does not stop before then. */
void *api_tunnel_linger(struct api_request *rq) TT_MUST_USE;
void api_tunnel_closed(void *reservation);

/* Runs the `open` hook of each API feature, in order, to create its state for this worker. Stops at
 * the first error and returns it, without freeing the states created so far. The other
 * api_features_* functions run the hook that they are named after. */
int api_features_open(struct tt_api_worker *worker, struct tt_err *err) TT_MUST_USE;
void api_features_publish(struct tt_api_worker *worker, struct tt_version *version);
void api_features_tick(struct tt_api_worker *worker, struct tt_version *version);
void api_features_drain(struct tt_api_worker *worker);
void api_features_close(struct tt_api_worker *worker);
void api_features_free(struct tt_api_worker *worker);

/* Returns the state that the feature's open hook created for this worker, or NULL if it has no such
 * hook. `feature` must be one of the API's features. */
void *api_state(const struct tt_api_worker *worker, const struct api_feature *feature);
/* Prevents the worker from finishing its shutdown until a matching api_worker_release. */
void api_worker_hold(struct tt_api_worker *worker);
/* Undoes one api_worker_hold. A stopping worker finishes once all are undone. */
void api_worker_release(struct tt_api_worker *worker);
/* Makes the worker run its features' `publish` hooks after every commit, until a matching
 * api_worker_unlisten. Otherwise commits may not wake the worker, because waking a thread costs
 * more than a commit. */
void api_worker_listen(struct tt_api_worker *worker);
/* Undoes one api_worker_listen, which made the `publish` hooks run on every commit. */
void api_worker_unlisten(struct tt_api_worker *worker);

/* Sets the Status cause ClusterPaused, and returns the error for a request that the cluster rejects
 * while it is paused after a restore. */
int api_paused(struct api_request *rq, struct tt_err *err) TT_MUST_USE;

#endif
