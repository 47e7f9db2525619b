/* What a feature of the API registers: its routes, and what it wants to hear from each worker.
 *
 * The core finds the route of a request, says who calls and whether they may, and calls `handle`;
 * of features it knows only the list it was given (tt_api_config). A feature that keeps something
 * between requests keeps it per worker: `open` makes it, api_state (worker.h) finds it again.
 * Ownership: features are constants; their state is their own. Thread: all hooks run on the
 * worker's loop, but open and free: before it runs and after it ended. Errors: a handler returns
 * one and the core answers it. */
#ifndef API_SERVE_FEATURE_H
#define API_SERVE_FEATURE_H

#include "api/auth/auth.h"
#include "lib/http/server.h"
#include "store/txn.h"

struct api_request;
struct tt_api_worker;

/* TT_OK: the request is answered or waits (request.h). */
typedef int (*api_handler)(struct api_request *rq, struct tt_err *err);

/* A path of its own. */
struct api_route {
    const char *path;           /* "*" at the end: anything behind, which is rq->path.rest */
    enum tt_http_method method; /* one row for each */
    enum tt_access access;      /* who may; never RESOURCE */
    api_handler handle;         /* of this path and method */
};

/* What is done to objects, whatever their kind. */
struct api_operation {
    enum tt_verb verb;       /* what the method means there */
    const char *subresource; /* of kinds that have it; NULL: the object or collection itself */
    const char *group;       /* only of the kinds in this group, before others; NULL: of all */
    api_handler handle;      /* of exactly these */
};

struct api_feature {
    const char *name;                       /* for messages */
    const struct api_route *routes;         /* see API_ROUTES */
    size_t route_count;                     /* of routes */
    const struct api_operation *operations; /* see API_OPERATIONS */
    size_t operation_count;                 /* of operations */
    bool takes_passwords; /* on its routes a token may come as one (Authorization: Basic) */
    /* Each of the following may be NULL. state: what open made, NULL without it. */
    int (*open)(struct tt_api_worker *worker, void **ret_state, struct tt_err *err);
    void (*publish)(void *state, struct tt_version *version); /* newest; see api_worker_listen */
    void (*tick)(void *state, struct tt_version *version);    /* API_TICK_MS, or at rest */
    void (*drain)(void *state); /* the worker stops: streams that would not end by themselves do */
    void (*close)(void *state); /* all requests are over: closes handles (api_worker_hold) */
    void (*free)(void *state);  /* all handles are closed */
};
#define API_ROUTES(rows)     .routes = (rows), .route_count = sizeof(rows) / sizeof(rows)[0]
#define API_OPERATIONS(rows) .operations = (rows), .operation_count = sizeof(rows) / sizeof(rows)[0]

#endif
