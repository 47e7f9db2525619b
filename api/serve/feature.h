/* Defines what an API feature registers: its routes, operations and per-worker hooks.
 *
 * The core routes, authenticates and authorizes a request, and then calls `handle`. It knows
 * features only through the list in tt_api_config. A feature keeps its state per worker: `open`
 * creates it and api_state (worker.h) returns it.
 *
 * Ownership: features are constants and own their state.
 * Thread: hooks run on the worker's loop, except `open` (before the loop runs) and `free` (after it
 * ends).
 * Errors: a handler returns an error, and the core sends it to the client. */
#ifndef API_SERVE_FEATURE_H
#define API_SERVE_FEATURE_H

#include "api/auth/auth.h"
#include "lib/http/server.h"
#include "store/txn.h"

struct api_outcome;
struct api_request;
struct tt_api_worker;
struct tt_version;

/* Handles a request. TT_OK means that it has been responded to or is waiting (request.h). */
typedef int (*api_handler)(struct api_request *rq, struct tt_err *err);
/* Continues a suspended request with a borrowed version. Returns the same as a handler. */
typedef int api_resume_fn(struct api_request *rq, struct tt_version *version, struct tt_err *err);
/* Continues a request after its proposal. Returns the same as a handler. */
typedef int api_result_fn(struct api_request *rq, const struct api_outcome *outcome,
                          struct tt_err *err);

/* A non-resource route. */
struct api_route {
    const char *path;           /* a trailing "*" matches a suffix: rq->path.rest */
    enum tt_http_method method; /* one route per method */
    enum tt_access access;      /* never TT_ACCESS_RESOURCE */
    api_handler handle;
};

/* An operation on resources of any kind. */
struct api_operation {
    enum tt_verb verb;
    const char *subresource; /* NULL for the object or collection itself */
    const char *group;       /* restricts it to a group, with priority; NULL for all */
    api_handler handle;
};

struct api_feature {
    const char *name;               /* for messages */
    const struct api_route *routes; /* see API_ROUTES */
    size_t route_count;
    const struct api_operation *operations; /* see API_OPERATIONS */
    size_t operation_count;
    bool allows_basic_auth; /* its routes accept a token as a Basic password */
    /* Every hook is optional. `state` is the result of `open`, or NULL without it. */
    int (*open)(struct tt_api_worker *worker, void **ret_state, struct tt_err *err);
    /* Newest version; see api_worker_listen. */
    void (*publish)(void *state, struct tt_version *version);
    /* Every API_TICK_MS; less often when idle. */
    void (*tick)(void *state, struct tt_version *version);
    void (*drain)(void *state); /* the worker is stopping: end open-ended streams */
    void (*close)(void *state); /* all requests have ended: close handles (api_worker_hold) */
    void (*free)(void *state);  /* all handles are closed */
};
#define API_ROUTES(rows)     .routes = (rows), .route_count = sizeof(rows) / sizeof(rows)[0]
#define API_OPERATIONS(rows) .operations = (rows), .operation_count = sizeof(rows) / sizeof(rows)[0]

#endif
