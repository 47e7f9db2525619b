/* HTTP needs one exchange, and SOCKS5 two or three: method, login and connect. A TLS server never
 * sends first, so everything that arrives before the tunnel is open comes from the proxy. */
#include "lib/tls/proxy.h"

#include <arpa/inet.h>

#include "base/mem.h"
#include "lib/tls/address.h"

enum { SOCKS_VERSION = 5, SOCKS_NO_LOGIN = 0, SOCKS_LOGIN = 2, SOCKS_CONNECT = 1 };
enum { SOCKS_IPV4 = 1, SOCKS_NAME = 3, SOCKS_IPV6 = 4 };

/* Copies `text` with its percent-escapes decoded. Returns false if it is invalid or too long. */
static bool unescape(struct tt_str text, char out[TLS_PROXY_TEXT_SIZE])
{
    size_t size = 0;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (c == '%') {
            if (tt_hex_decode(tt_str_head(tt_str_skip(text, i + 1), 2), &c, 1) != 1) {
                return false;
            }
            i += 2;
        }
        if (c == '\0' || size + 1 == TLS_PROXY_TEXT_SIZE) {
            return false;
        }
        out[size++] = c;
    }
    out[size] = '\0';
    return true;
}

static bool parse_address(struct tt_str rest, struct tls_proxy *proxy)
{
    struct tt_str host = TT_STR_NONE;
    struct tt_str unused;
    uint64_t port = proxy->is_socks ? 1080 : 80;
    if (tt_str_starts(rest, TT_STR("["))) {
        rest = tt_str_skip(rest, 1);
        (void)tt_str_cut(&rest, ']', &host);
        (void)tt_str_cut(&rest, ':', &unused);
    } else {
        (void)tt_str_cut(&rest, ':', &host);
    }
    bool ok = rest.len == 0 || (tt_str_to_u64(rest, &port) && port > 0 && port <= UINT16_MAX);
    proxy->port = (uint16_t)port;
    return ok && host.len > 0 && unescape(host, proxy->host);
}

int tls_proxy_parse(struct tt_str url, struct tls_proxy *ret, struct tt_err *err)
{
    struct tt_str authority = TT_STR_NONE;
    struct tt_str login = TT_STR_NONE;
    struct tt_str user = TT_STR_NONE;
    *ret = (struct tls_proxy){.is_socks = tt_str_starts(url, TT_STR("socks5://"))};
    if (!ret->is_socks && !tt_str_starts(url, TT_STR("http://"))) {
        return TT_FAIL(err, TT_EBADREQUEST, "proxy-url must begin with http:// or socks5://");
    }
    url = tt_str_skip(url, strlen(ret->is_socks ? "socks5://" : "http://"));
    (void)tt_str_cut(&url, '/', &authority);
    if (tt_str_find(authority, '@') >= 0) {
        (void)tt_str_cut(&authority, '@', &login);
        (void)tt_str_cut(&login, ':', &user);
    }
    if (!unescape(user, ret->user) || !unescape(login, ret->password) ||
        !parse_address(authority, ret)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "proxy-url must have the form SCHEME://[USER:PASSWORD@]HOST[:PORT]");
    }
    return TT_OK;
}

static void await_response(struct tls_dial *dial, enum tls_dial_step step)
{
    dial->step = step;
    dial->input_size = 0;
}

/* ---- HTTP ---- */

static void write_http_connect(const struct tls_dial *dial, struct tt_buf *out)
{
    TT_AUTO_FREE char *target =
        tt_xasprintf(strchr(dial->host, ':') ? "[%s]:%u" : "%s:%u", dial->host, dial->port);
    tt_buf_printf(out, "CONNECT %s HTTP/1.1\r\nHost: %s\r\n", target, target);
    if (dial->proxy->user[0] != '\0') {
        char encoded[4 * TLS_PROXY_TEXT_SIZE];
        TT_AUTO_FREE char *login = tt_xasprintf("%s:%s", dial->proxy->user, dial->proxy->password);
        size_t size = tt_base64_encode(login, strlen(login), encoded);
        tt_buf_printf(out, "Proxy-Authorization: Basic %.*s\r\n", (int)size, encoded);
    }
    tt_buf_c(out, "\r\n");
}

static int advance_http(struct tls_dial *dial, struct tt_buf *out, struct tt_err *err)
{
    struct tt_str input = tt_str(dial->input, dial->input_size);
    uint64_t status = 0;
    if (dial->step == TLS_DIAL_START) {
        write_http_connect(dial, out);
        await_response(dial, TLS_DIAL_CONNECT);
        return TT_OK;
    }
    if (tt_str_find_str(input, TT_STR("\r\n\r\n")) < 0) {
        return TT_OK;
    }
    if (!tt_str_starts(input, TT_STR("HTTP/1.")) ||
        !tt_str_to_u64(tt_str_head(tt_str_skip(input, strlen("HTTP/1.1 ")), 3), &status)) {
        return TT_FAIL(err, TT_ETLS, "proxy %s did not respond with HTTP", dial->proxy->host);
    }
    if (status / 100 != 2) {
        return TT_FAIL(err, status >= 500 ? TT_EUNAVAILABLE : TT_ETLS,
                       "proxy %s rejected the connection with HTTP %u", dial->proxy->host,
                       (unsigned)status);
    }
    await_response(dial, TLS_DIAL_OPEN);
    return TT_OK;
}

/* ---- SOCKS5 ---- */

static void write_counted(struct tt_buf *out, const char *text)
{
    tt_buf_char(out, (char)strlen(text));
    tt_buf_c(out, text);
}

static void write_socks_connect(struct tls_dial *dial, struct tt_buf *out)
{
    struct sockaddr_storage address;
    uint8_t bytes[16];
    tt_buf_append(out, (const uint8_t[]){SOCKS_VERSION, SOCKS_CONNECT, 0}, 3);
    if (tt_address_parse(dial->host, 0, &address) &&
        inet_pton(address.ss_family, dial->host, bytes) == 1) {
        tt_buf_char(out, address.ss_family == AF_INET ? SOCKS_IPV4 : SOCKS_IPV6);
        tt_buf_append(out, bytes, address.ss_family == AF_INET ? 4 : 16);
    } else {
        tt_buf_char(out, SOCKS_NAME);
        write_counted(out, dial->host);
    }
    tt_buf_append(out, (const uint8_t[]){(uint8_t)(dial->port >> 8), (uint8_t)dial->port}, 2);
    await_response(dial, TLS_DIAL_CONNECT);
}

static int read_socks_reply(struct tls_dial *dial, struct tt_err *err)
{
    const uint8_t *in = (const uint8_t *)dial->input;
    if (in[1] != 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "proxy %s cannot connect to %s: SOCKS5 error %u",
                       dial->proxy->host, dial->host, in[1]);
    }
    size_t address_size = in[3] == SOCKS_IPV4 ? 4 : in[3] == SOCKS_IPV6 ? 16 : 1u + in[4];
    if (dial->input_size >= 4 + address_size + 2) {
        await_response(dial, TLS_DIAL_OPEN);
    }
    return TT_OK;
}

static int advance_socks(struct tls_dial *dial, struct tt_buf *out, struct tt_err *err)
{
    bool has_login = dial->proxy->user[0] != '\0';
    if (dial->step == TLS_DIAL_START) {
        const uint8_t methods[] = {SOCKS_VERSION, has_login ? 2 : 1, SOCKS_NO_LOGIN, SOCKS_LOGIN};
        tt_buf_append(out, methods, 2u + methods[1]);
        await_response(dial, TLS_DIAL_METHOD);
        return TT_OK;
    }
    if (dial->input_size < 2) {
        return TT_OK;
    }
    if (dial->step == TLS_DIAL_CONNECT) {
        return read_socks_reply(dial, err);
    }
    if (dial->step == TLS_DIAL_METHOD && dial->input[1] == SOCKS_LOGIN && has_login) {
        tt_buf_char(out, 1); /* version of the login exchange */
        write_counted(out, dial->proxy->user);
        write_counted(out, dial->proxy->password);
        await_response(dial, TLS_DIAL_LOGIN);
        return TT_OK;
    }
    if (dial->input[1] != 0) {
        return TT_FAIL(err, TT_ETLS, "proxy %s rejected the SOCKS5 login", dial->proxy->host);
    }
    write_socks_connect(dial, out);
    return TT_OK;
}

int tls_dial_advance(struct tls_dial *dial, struct tt_buf *out, struct tt_err *err)
{
    return dial->proxy->is_socks ? advance_socks(dial, out, err) : advance_http(dial, out, err);
}
