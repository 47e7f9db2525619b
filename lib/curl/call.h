/* The state of the HTTP client and its calls, private to client.c and call_tls.c.
 *
 * Ownership: the client owns its watchers and calls.
 * Thread: the loop's.
 * Errors: none. */
#ifndef LIB_CURL_CALL_H
#define LIB_CURL_CALL_H

#include "base/buf.h"
#include "base/cpu_queue.h"
#include "base/crash.h"
#include "base/share.h"
#include "base/sm.h"
#include "lib/curl/bundles.h"
#include "lib/curl/client.h"
#include "lib/curl/loader.h"
#include "lib/curl/lookups.h"

struct tt_web_client {
    struct tt_loop *loop;         /* borrowed */
    struct curl curl;             /* loaded by the first call */
    CURLM *multi;                 /* owned; NULL before the first call */
    struct tt_timer timer;        /* curl's timeout */
    size_t handle_count;          /* open libuv handles: two timers and one per socket */
    size_t call_count;            /* calls in progress */
    struct tt_list waiting;       /* calls waiting for a reservation */
    struct tt_share_pool *shares; /* owned; bytes reserved for responses; NULL: unlimited */
    struct tt_web_limits limits;
    struct lookups lookups;
    struct bundles bundles;
    struct tt_cpu_queue own_cpu; /* paces the parsing of bundles if limits.cpu is NULL */
};

struct watcher {
    uv_poll_t poll;                         /* polls one curl socket */
    struct tt_web_client *client;           /* borrowed */
    struct tt_crash_context *crash_context; /* owned; of the call that uses the socket */
};

struct tt_web_call {
    struct tt_sm sm;               /* enum state */
    struct tt_web_client *client;  /* borrowed */
    CURL *easy;                    /* owned */
    struct curl_slist *headers;    /* owned; request headers */
    struct tt_buf body;            /* response body */
    size_t size_max;               /* limit of body */
    char *tenant;                  /* owned */
    char *networks;                /* owned; may be NULL */
    struct tt_share *lookup;       /* while curl may be resolving the host name */
    struct tt_share_claim claim;   /* of client->shares; empty until the body begins */
    struct tt_list wait_link;      /* in client->waiting, or unlinked */
    size_t headers_size;           /* response header bytes so far */
    const char *rejection;         /* static; why the call was rejected; NULL: it was not */
    int rejection_code;            /* error code of the rejection */
    const char *tls_problem;       /* static; why the certificates were rejected, or NULL */
    char message[CURL_ERROR_SIZE]; /* curl's error message */
    uint64_t deadline_ms;          /* on the loop's clock; 0: none */
    uint32_t redirects_left;
    bool is_safe;                    /* GET or HEAD: no side effects */
    bool is_sent;                    /* the request may have reached the server */
    struct tt_msg cancelled;         /* posted to the loop on cancel */
    struct tt_cpu_deferred deferred; /* the parsing of `ca_pem`, or the report of the result */
    struct tt_buf ca_pem;            /* a long bundle, until it is parsed */
    struct bundle *bundle;           /* referenced; NULL: libcurl parses the CAs */
    CURLcode result;                 /* of the finished transfer */
    void (*done)(void *ctx, const struct tt_web_result *end);
    void *ctx;
    struct tt_crash_context *crash_context; /* owned; may be NULL */
};

/* Sets a curl option. The options used here fail only if memory is exhausted or libcurl was built
 * without a required feature. */
#define SET(call, option, value)                                                                   \
    do {                                                                                           \
        CURLcode set_ = (call)->client->curl.easy_setopt((call)->easy, (option), (value));         \
        TT_ASSERT(set_ == CURLE_OK);                                                               \
    } while (0)

/* Sets the call's TLS options. A long bundle that is not cached is copied to call->ca_pem, and
 * needs call_load_bundle before the transfer. */
int call_set_tls(struct tt_web_call *call, const struct tt_web_request *request,
                 struct tt_err *err) TT_MUST_USE;
/* Parses call->ca_pem, or takes it from the cache, and makes the call trust its certificates. */
int call_load_bundle(struct tt_web_call *call, struct tt_err *err) TT_MUST_USE;

#endif
