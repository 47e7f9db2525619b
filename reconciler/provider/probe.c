/* The result is reported after the socket is closed or the request has ended, when no resources
 * remain. */
#include "reconciler/provider/probe.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/elide.h"
#include "base/mem.h"

enum { URL_SIZE_MAX = 4096, WHY_SIZE = 200 };
enum { RESPONSE_SIZE_MAX = 10 << 10 }; /* as in Kubernetes, the rest is not read */

struct tt_probe {
    void (*done)(void *ctx, int code, const char *why);
    void *ctx;
    struct tt_web_call *call; /* HTTP probe */
    struct tt_dial *dial;     /* TCP probe, while connecting */
    uv_tcp_t socket;          /* TCP probe, until closed */
    int code;                 /* the result of the TCP probe */
    char why[WHY_SIZE];       /* the failure message */
};

/* ---- TCP probes ---- */

static void socket_closed(uv_handle_t *handle)
{
    struct tt_probe *probe = handle->data;
    probe->done(probe->ctx, probe->code, probe->code == TT_OK ? NULL : probe->why);
    tt_free(probe);
}

static void connected(void *ctx, int code, const struct tt_err *err)
{
    struct tt_probe *probe = ctx;
    probe->dial = NULL;
    probe->code = code;
    if (code != TT_OK) {
        (void)tt_elide(tt_str_c(tt_err_cause(err)), probe->why, sizeof probe->why);
    }
    uv_close((uv_handle_t *)&probe->socket, socket_closed);
}

static void free_socket(uv_handle_t *handle)
{
    tt_free(handle->data);
}

static int connect_to(struct tt_probe *probe, const struct tt_probe_request *request,
                      struct tt_err *err)
{
    const struct tt_dial_request dial = {.server = request->host,
                                         .port = request->port,
                                         .socket = &probe->socket,
                                         .resolver = request->resolver,
                                         .tenant = request->tenant,
                                         .networks = request->networks,
                                         .done = connected,
                                         .ctx = probe};
    int r = uv_tcp_init(tt_loop_uv(request->loop), &probe->socket);
    TT_ASSERT(r == 0); /* does not create a socket yet */
    probe->socket.data = probe;
    r = tt_dial_start(request->loop, &dial, &probe->dial, err);
    if (r != TT_OK) {
        uv_close((uv_handle_t *)&probe->socket, free_socket);
    }
    return r;
}

/* ---- HTTP probes ---- */

static void responded(void *ctx, const struct tt_web_result *end)
{
    struct tt_probe *probe = ctx;
    bool has_status = end->code == TT_OK || (end->is_too_large && end->status != 0);
    bool is_good = has_status && end->status >= 200 && end->status < 400;
    (void)snprintf(probe->why, sizeof probe->why, "the server responded with status %u",
                   end->status);
    probe->done(probe->ctx, end->code, is_good ? NULL : has_status ? probe->why : end->message);
    tt_free(probe);
}

static int send_get(struct tt_probe *probe, const struct tt_probe_request *request,
                    struct tt_err *err)
{
    bool is_v6 = tt_str_find(request->host, ':') >= 0;
    TT_AUTO_BUF struct tt_buf url;
    tt_buf_init(&url, URL_SIZE_MAX);
    tt_buf_printf(&url, "http://%s%.*s%s:%u%.*s", is_v6 ? "[" : "", TT_STR_ARG(request->host),
                  is_v6 ? "]" : "", request->port, TT_STR_ARG(request->path));
    const struct tt_web_request get = {.method = TT_STR("GET"),
                                       .url = tt_buf_view(&url),
                                       .response_size_max = RESPONSE_SIZE_MAX,
                                       .tenant = request->tenant,
                                       .networks = request->networks,
                                       .allows_plain = true,
                                       .done = responded,
                                       .ctx = probe};
    int r = tt_buf_ok(&url) ? tt_web_start(request->web, &get, &probe->call, err)
                            : TT_FAIL(err, TT_ETOOLARGE, "the path is too long");
    if (r != TT_OK) {
        tt_free(probe);
    }
    return r;
}

/* ---- API ---- */

int tt_probe_start(const struct tt_probe_request *request, struct tt_probe **ret_probe,
                   struct tt_err *err)
{
    struct tt_probe *probe = TT_NEW(struct tt_probe);
    probe->done = request->done;
    probe->ctx = request->ctx;
    int r = request->path.len > 0 ? send_get(probe, request, err) : connect_to(probe, request, err);
    *ret_probe = r == TT_OK ? probe : NULL;
    return r;
}

void tt_probe_cancel(struct tt_probe *probe)
{
    if (probe->call != NULL) {
        tt_web_cancel(probe->call);
    } else if (probe->dial != NULL) { /* otherwise it is already completing */
        tt_dial_cancel(probe->dial);
        probe->code = TT_ECANCELED;
        probe->dial = NULL;
        uv_close((uv_handle_t *)&probe->socket, socket_closed);
    }
}
