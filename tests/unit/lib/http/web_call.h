/* Provides helpers that start an HTTP call, wait for its result and release it.
 *
 * Ownership: the test owns each call; tt_http_call_fini frees its response.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_LIB_HTTP_WEB_CALL_H
#define TESTS_UNIT_LIB_HTTP_WEB_CALL_H

#include "tests/unit/lib/http/web.h"

/* A call and its result. */
struct web_call {
    struct tt_http_call call;
    int done;
    int code;        /* error code; 0 if a response arrived */
    size_t received; /* bytes passed to the data callback */
    char type[64];   /* content-type */
};

static inline void web_call_header(struct tt_http_call *call, struct tt_str name,
                                   struct tt_str value, bool trailer)
{
    struct web_call *wc = call->ctx;
    if (!trailer && tt_str_eq_c(name, "content-type")) {
        (void)snprintf(wc->type, sizeof wc->type, "%.*s", TT_STR_ARG(value));
    }
}

static inline void web_call_done(struct tt_http_call *call, const struct tt_err *err)
{
    struct web_call *wc = call->ctx;
    wc->done++;
    wc->code = err ? err->code : 0;
}

static inline bool web_call_is_done(void *ctx)
{
    return ((struct web_call *)ctx)->done > 0;
}

static inline void web_start(struct web *web, struct web_call *wc, const char *method,
                             const char *path, struct tt_str body)
{
    struct tt_err err;
    tt_err_init(&err);
    memset(wc, 0, sizeof *wc);
    wc->call.method = method;
    wc->call.path = tt_str_c(path);
    wc->call.body = body;
    wc->call.header = web_call_header;
    wc->call.done = web_call_done;
    wc->call.ctx = wc;
    fixture_must(tt_http_call_start(web->client, &wc->call, &err), &err);
    assert_int_equal(wc->done, 0);
}

static inline void web_finish(struct web *web, struct web_call *wc)
{
    assert_true(fixture_turn_until(&web->fixture, web_call_is_done, wc));
    assert_int_equal(wc->done, 1);
}

/* Starts a server and creates a client for it. */
static inline void web_open(struct web *web, const struct tt_http_limits *limits)
{
    web_up(web, limits);
    web_client(web);
}

/* Starts a call and waits for its completion. The response stays valid until tt_http_call_fini. */
static inline void web_exchange(struct web *web, struct web_call *wc, const char *method,
                                const char *path, struct tt_str body)
{
    web_start(web, wc, method, path, body);
    web_finish(web, wc);
}

/* Releases the test's last call and shuts down the server and client. */
static inline void web_close(struct web *web, struct web_call *wc)
{
    tt_http_call_fini(&wc->call);
    web_down(web);
}

#endif
