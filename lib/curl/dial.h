/* A connection to a server that an object names, by its address or its name.
 *
 * Link-local and metadata addresses are refused, whatever a name turns into: what a machine tells
 * only itself is not for objects to ask.
 * Ownership: the socket is the caller's, initialised and not yet connected; it stays open until
 * `done`, or until tt_dial_cancel. The dial frees itself. Thread: the loop's. Errors: of start,
 * nothing has begun and `done` is not called; later ones go to `done`. */
#ifndef LIB_CURL_DIAL_H
#define LIB_CURL_DIAL_H

#include "base/loop.h"
#include "base/str.h"

struct tt_dial;
struct tt_dial_request {
    struct tt_str server; /* HOST, HOST:PORT, [V6]:PORT, or a bare IPv6 address; copied */
    uint16_t port;        /* where it names none; 0: it must name one */
    uv_tcp_t *socket;     /* to connect */
    /* Once, in a later turn, when the socket is connected or `code` and `err` say why not. */
    void (*done)(void *ctx, int code, const struct tt_err *err);
    void *ctx; /* kept until done */
};
int tt_dial_start(struct tt_loop *loop, const struct tt_dial_request *request,
                  struct tt_dial **ret_dial, struct tt_err *err) TT_MUST_USE;
/* `done` is not called any more. Then close the socket: that is what ends an attempt to connect. */
void tt_dial_cancel(struct tt_dial *dial);

#endif
