/* Name resolution runs on a thread that cannot always be stopped, so a cancelled dial stays
 * allocated until its callback arrives. The socket's owner does not have to wait for that. */
#include "lib/curl/dial.h"

#include <stdio.h>

#include "base/mem.h"
#include "lib/tls/address.h"

enum { HOST_SIZE = 256, PORT_SIZE = 16 };

struct tt_dial {
    struct tt_dial_request request; /* `server` is cleared after the start */
    uv_getaddrinfo_t resolve;       /* runs first if the host is a name */
    uv_connect_t connect;
    bool is_cancelled; /* suppresses `done` */
};

static void end(struct tt_dial *dial, int code, const struct tt_err *err)
{
    const struct tt_dial_request request = dial->request;
    bool is_awaited = !dial->is_cancelled;
    tt_free(dial);
    if (is_awaited) {
        request.done(request.ctx, code, err);
    }
}

static void connected(uv_connect_t *connect, int status)
{
    struct tt_err err;
    tt_err_init(&err);
    end(connect->data, status < 0 ? TT_FAIL_UV(&err, status, "cannot connect") : TT_OK, &err);
}

static int connect_to(struct tt_dial *dial, const struct sockaddr *address, struct tt_err *err)
{
    if (tt_address_is_metadata(address)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "link-local and metadata addresses are not allowed");
    }
    dial->connect.data = dial;
    int r = uv_tcp_connect(&dial->connect, dial->request.socket, address, connected);
    return r < 0 ? TT_FAIL_UV(err, r, "cannot connect") : TT_OK;
}

static void resolved(uv_getaddrinfo_t *resolve, int status, struct addrinfo *found)
{
    struct tt_dial *dial = resolve->data;
    struct tt_err err;
    tt_err_init(&err);
    int r = TT_OK;
    if (status < 0) {
        r = TT_FAIL_UV(&err, status, "cannot resolve the host name");
    } else if (!dial->is_cancelled) {
        r = connect_to(dial, found->ai_addr, &err);
    }
    uv_freeaddrinfo(found);
    if (r != TT_OK || dial->is_cancelled) {
        end(dial, r, &err);
    }
}

/* Splits HOST, HOST:PORT, [V6]:PORT or a bare IPv6 address. The port defaults to `fallback`. */
static void split_server(struct tt_str server, uint16_t fallback, char host[HOST_SIZE],
                         char port[PORT_SIZE])
{
    ptrdiff_t colon = tt_str_find(server, ':');
    struct tt_str name = server, number = TT_STR_NONE;
    if (tt_str_starts(server, TT_STR("["))) {
        ptrdiff_t end = tt_str_find(server, ']');
        name = tt_str_skip(tt_str_head(server, end > 0 ? (size_t)end : server.len), 1);
        number = tt_str_skip(server, end > 0 ? (size_t)end + 2 : server.len);
    } else if (colon >= 0 && tt_str_find(tt_str_skip(server, (size_t)colon + 1), ':') < 0) {
        name = tt_str_head(server, (size_t)colon);
        number = tt_str_skip(server, (size_t)colon + 1);
    }
    /* A truncated name fails to resolve. */
    (void)snprintf(host, HOST_SIZE, "%.*s", TT_STR_ARG(name));
    (void)snprintf(port, PORT_SIZE, "%u", fallback);
    if (number.len > 0) {
        (void)snprintf(port, PORT_SIZE, "%.*s", TT_STR_ARG(number));
    }
}

static int begin(struct tt_dial *dial, struct tt_loop *loop, struct tt_err *err)
{
    char host[HOST_SIZE], port[PORT_SIZE];
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct sockaddr_storage address;
    uint64_t number = 0;
    split_server(dial->request.server, dial->request.port, host, port);
    if (!tt_str_to_u64(tt_str_c(port), &number) || number == 0 || number > UINT16_MAX) {
        return TT_FAIL(err, TT_EINVALID, "the server must be written as HOST:PORT");
    }
    if (tt_address_parse(host, (uint16_t)number, &address)) {
        /* No DNS lookup is needed. */
        return connect_to(dial, (const struct sockaddr *)&address, err);
    }
    dial->resolve.data = dial;
    int r = uv_getaddrinfo(tt_loop_uv(loop), &dial->resolve, resolved, host, port, &hints);
    return r < 0 ? TT_FAIL_UV(err, r, "cannot resolve the host name") : TT_OK;
}

int tt_dial_start(struct tt_loop *loop, const struct tt_dial_request *request,
                  struct tt_dial **ret_dial, struct tt_err *err)
{
    struct tt_dial *dial = TT_NEW(struct tt_dial);
    dial->request = *request;
    int r = begin(dial, loop, err);
    dial->request.server = TT_STR_NONE; /* the caller's string may be freed */
    if (r != TT_OK) {
        tt_free(dial);
        return r;
    }
    *ret_dial = dial;
    return TT_OK;
}

void tt_dial_cancel(struct tt_dial *dial)
{
    dial->is_cancelled = true;
    /* uv_cancel fails if the lookup has started or finished; the callback still runs. */
    (void)uv_cancel((uv_req_t *)&dial->resolve);
}
