/* Negotiates a TCP tunnel through an HTTP or SOCKS5 proxy, without I/O. The proxy resolves the
 * destination's name.
 *
 * Ownership: plain values; a dial borrows its proxy.
 * Thread: any.
 * Errors: TT_EBADREQUEST for an invalid URL; TT_ETLS if the proxy refuses the client, and
 * TT_EUNAVAILABLE if it cannot reach the destination. Messages never contain the password.
 * Source: RFC 9110, 9.3.6 (CONNECT); RFC 1928 and RFC 1929 (SOCKS5). */
#ifndef LIB_TLS_PROXY_H
#define LIB_TLS_PROXY_H

#include "base/buf.h"

enum { TLS_PROXY_TEXT_SIZE = 256, TLS_PROXY_MESSAGE_MAX = 8192 };
struct tls_proxy {
    char host[TLS_PROXY_TEXT_SIZE]; /* without brackets; "" if there is no proxy */
    char user[TLS_PROXY_TEXT_SIZE]; /* "": no authentication */
    char password[TLS_PROXY_TEXT_SIZE];
    uint16_t port;
    bool is_socks;
};
/* Parses "SCHEME://[USER:PASSWORD@]HOST[:PORT]", where SCHEME is http (default port 80) or socks5
 * (1080). Percent-decodes the user, the password and the host, and ignores a path. */
int tls_proxy_parse(struct tt_str url, struct tls_proxy *ret, struct tt_err *err) TT_MUST_USE;

enum tls_dial_step {
    TLS_DIAL_START,
    TLS_DIAL_METHOD,
    TLS_DIAL_LOGIN,
    TLS_DIAL_CONNECT,
    TLS_DIAL_OPEN
};
struct tls_dial {
    const struct tls_proxy *proxy;
    char host[TLS_PROXY_TEXT_SIZE]; /* of the destination */
    uint16_t port;
    enum tls_dial_step step; /* the response that is expected next */
    char input[TLS_PROXY_MESSAGE_MAX];
    size_t input_size; /* the caller appends what it receives */
};
/* Appends the first request to `out` at TLS_DIAL_START. Later calls consume the input if it is a
 * complete response, and append the next request, if any.
 * The tunnel is established once dial->step is TLS_DIAL_OPEN. */
int tls_dial_advance(struct tls_dial *dial, struct tt_buf *out, struct tt_err *err) TT_MUST_USE;

#endif
