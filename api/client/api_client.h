/* The tutti API client: sends requests to any server of a cluster, with failover.
 *
 * A request goes to the current endpoint. If it did not reach the server (connection refused, TLS
 * failure, or connection lost before sending), the next endpoint is tried immediately, and then all
 * of them again with backoff until the deadline. After a TLS failure, which a retry cannot fix, the
 * call ends with TT_ETLS at the end of the round.
 *
 * A request with an unknown outcome is retried only if that is safe: always for reads, and for
 * writes only with a request key. Responses 429 and 503 are retried after Retry-After. A call with
 * is_once is retried only if it has not reached a server. If a server rejects a credential that can
 * be refreshed (credentials.h), the request is repeated once with a new one.
 *
 * Ownership: the caller keeps a call alive until `done`.
 * Thread: the loop's.
 * Errors: the error passed to `done` has the code for the Status reason (such as TT_ENOTFOUND for
 * NotFound) and the server's message. For transport errors, see lib/http/client.h. */
#ifndef API_CLIENT_API_CLIENT_H
#define API_CLIENT_API_CLIENT_H

#include "api/client/kubeconfig.h"
#include "lib/http/client.h"

struct tt_api_client;
struct tt_api_client_config {
    struct tt_loop *loop;                   /* must outlive the client */
    const struct tt_kubeconfig *kubeconfig; /* copied */
    struct tt_tls_context *tls;             /* retained; if NULL, the kubeconfig's credentials */
    const char *user_agent;                 /* copied; NULL = "tutti" */
    uint64_t timeout_ms;                    /* default for calls; 0 = 30 s */
    uint64_t backoff_ms_max;                /* 0 = 2 s; backoff starts at 50 ms and doubles */
    uint32_t connections_max;               /* per endpoint; 0 = 1 */
    uint64_t keepalive_ms;                  /* as in lib/http/client.h */
};

enum { TT_API_HEADERS_MAX = 8, TT_API_TYPE_SIZE = 160 };
struct tt_api_call {
    /* Set before starting the call; must not change until `done`. */
    const char *method;                         /* "GET", "POST", "PUT", "PATCH", "DELETE" */
    struct tt_str path;                         /* with query; see tt_api_path */
    struct tt_str body;                         /* JSON; may be empty */
    const char *content_type;                   /* NULL = application/json */
    const char *accept;                         /* NULL = application/json */
    const struct tt_http_header *extra_headers; /* borrowed; may be NULL */
    size_t extra_header_count;                  /* at most 4 */
    const char *request_key; /* Tutti-Request-Id, which makes a write retryable; or NULL */
    bool is_once;            /* no retry after any response or a lost one */
    bool is_429_final;       /* no retry after a 429 */
    uint64_t timeout_ms;     /* across all attempts; 0 = default; UINT64_MAX = none */
    /* Receives each chunk of a 2xx body, for streams (watch, logs). If NULL, the body is collected
     * in `response`. */
    void (*data)(struct tt_api_call *call, struct tt_str bytes);
    /* With `data`, called when a 2xx response starts, possibly long before the first chunk. May be
     * NULL. */
    void (*started)(struct tt_api_call *call);
    /* Receives the text of each Warning header, borrowed. If NULL, warnings are ignored. */
    void (*warning)(struct tt_api_call *call, struct tt_str text);
    /* Receives each header of a response, borrowed. May be NULL. */
    void (*header)(struct tt_api_call *call, struct tt_str name, struct tt_str value);
    /* Called once, with a NULL `err` for a 2xx response. It may start the call again. */
    void (*done)(struct tt_api_call *call, const struct tt_err *err);
    void *ctx; /* for the caller */
    /* Response. */
    int status;                           /* HTTP status; 0 without a response */
    struct tt_str response;               /* body (a Status on errors); valid until done returns */
    char response_type[TT_API_TYPE_SIZE]; /* content type; "" if absent or too long */
    /* Internal state. */
    struct tt_http_call http;
    struct tt_api_client *client;                      /* NULL when not running */
    struct tt_list link;                               /* in the client's trying or sleeping list */
    struct tt_http_header headers[TT_API_HEADERS_MAX]; /* storage for http */
    struct tt_api_auth *auth;                          /* owned; NULL without credentials */
    struct tt_buf error_body;                          /* error body of a streaming call */
    struct tt_err err;                                 /* error of the last attempt */
    char *full_path;         /* owned; with the kubeconfig's prefix; NULL if none */
    struct tt_err tls_error; /* first TLS failure; code is 0 if none */
    uint64_t deadline_ms;    /* monotonic; UINT64_MAX if none */
    uint64_t wake_ms;        /* time of the next attempt, while sleeping */
    uint64_t backoff_ms;     /* for the next round */
    uint64_t retry_after_ms; /* from Retry-After; 0 if absent */
    uint32_t tries_in_round; /* endpoints tried since the last backoff */
    uint32_t endpoint;       /* index used by this attempt */
    bool is_sleeping;        /* between attempts */
    bool is_cancelled;       /* no further attempts */
    bool has_data;           /* the response has started; no further attempts */
};

/* Creates a client without connecting. Unless config->tls is set, gets the kubeconfig's credential
 * first, which may block on an exec plugin. Release it with tt_api_client_close. */
int tt_api_client_new(const struct tt_api_client_config *config, struct tt_api_client **ret_client,
                      struct tt_err *err) TT_MUST_USE;
/* Closes the client and cancels every call, whose `done` receives TT_ECANCELED. Later calls
 * `closed` (optional) on the loop and frees the client. Call it only once. */
void tt_api_client_close(struct tt_api_client *client, void (*closed)(void *ctx), void *ctx);
/* Returns the index of the kubeconfig endpoint that the next call tries first: the last one that
 * responded with success, or the next one after a failure. */
uint32_t tt_api_client_endpoint(const struct tt_api_client *client);
/* Starts `call`, which must not be running; `done` runs later, never from within this function.
 * Returns TT_ECANCELED, without calling `done`, if the client is closing. */
int tt_api_call_start(struct tt_api_client *client, struct tt_api_call *call,
                      struct tt_err *err) TT_MUST_USE;
/* Cancels a running call asynchronously: keep it alive until its `done` has run. Does nothing if
 * the call is not running. */
void tt_api_call_cancel(struct tt_api_call *call);
/* Pauses or resumes receiving the response of a running call (see tt_http_call_pause). Applies only
 * to the current attempt: a retry starts unpaused. */
void tt_api_call_pause(struct tt_api_call *call, bool paused);

/* Identifies a resource in the API. */
struct tt_api_resource {
    const char *group;    /* "" for the core group */
    const char *version;  /* "v1" */
    const char *resource; /* "pods" */
};
/* Appends a path such as "/api/v1/namespaces/NS/pods/NAME/SUB?QUERY". The namespace, name,
 * subresource and query may be empty. Path segments are percent-encoded; the query is appended
 * verbatim. */
void tt_api_path(struct tt_buf *buf, const struct tt_api_resource *resource,
                 struct tt_str namespace, struct tt_str name, struct tt_str subresource,
                 struct tt_str query);
/* Converts a non-2xx response to an error, using its Status body or else the HTTP status. Returns
 * the error code. */
int tt_api_status_error(int http_status, struct tt_str body, struct tt_err *err);

/* A blocking client for the CLI and tests. It owns a loop on a separate thread. Use it from one
 * thread other than the loop's. */
struct tt_api_blocking;
int tt_api_blocking_new(const struct tt_api_client_config *config /* loop ignored */,
                        struct tt_api_blocking **ret_blocking, struct tt_err *err) TT_MUST_USE;
void tt_api_blocking_free(struct tt_api_blocking *blocking);
struct tt_api_result {
    int status;         /* HTTP status; 0 without a response */
    struct tt_buf body; /* also set on errors; release with tt_buf_fini */
};
/* Sends a request with an optional JSON `body` and blocks until it completes. Returns an error for
 * a transport failure or a non-2xx response. The caller must release ret_result->body in every
 * case. */
int tt_api_blocking_call(struct tt_api_blocking *blocking, const char *method, struct tt_str path,
                         struct tt_str body, struct tt_api_result *ret_result,
                         struct tt_err *err) TT_MUST_USE;
/* Runs `call`, overwriting its `done` and `ctx`, and blocks until it completes. Returns an error
 * for a transport failure or a non-2xx response. The caller must release ret_result->body in every
 * case. The other callbacks run on the loop's thread; embed the call in a struct to give them
 * state. */
int tt_api_blocking_run(struct tt_api_blocking *blocking, struct tt_api_call *call,
                        struct tt_api_result *ret_result, struct tt_err *err) TT_MUST_USE;
TT_DEFINE_AUTO(tt_api_blocking)

#endif
