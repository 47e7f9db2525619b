#include "base/host_port.h"

#include <arpa/inet.h>

enum { HOST_SIZE = 254 }; /* longest DNS name, including the NUL */

int tt_host_port(const char *text, char *ret_host, size_t host_size, uint16_t *ret_port,
                 struct tt_err *err)
{
    struct tt_str s = tt_str_c(text);
    size_t colon = s.len;
    while (colon > 0 && s.ptr[colon - 1] != ':') {
        colon--;
    }
    uint64_t port;
    if (colon == 0 || !tt_str_to_u64(tt_str_skip(s, colon), &port) || port > UINT16_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "\"%s\" is not HOST:PORT", text);
    }
    struct tt_str host = tt_str_head(s, colon - 1);
    if (host.len >= 2 && host.ptr[0] == '[' && host.ptr[host.len - 1] == ']') {
        host = tt_str(host.ptr + 1, host.len - 2);
    }
    if (host.len == 0 || host.len >= host_size) {
        return TT_FAIL(err, TT_EBADREQUEST, "\"%s\" is not HOST:PORT", text);
    }
    memcpy(ret_host, host.ptr, host.len);
    ret_host[host.len] = 0;
    *ret_port = (uint16_t)port;
    return TT_OK;
}

/* Reports whether `host` consists of labels of 1 to 63 letters, digits, '-' and '_', as resolvers
 * accept. */
static bool is_host_name(struct tt_str host)
{
    size_t label_size = 0;
    for (size_t i = 0; i < host.len; i++) {
        char c = host.ptr[i];
        bool alnum = (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
        if (c == '.' ? label_size == 0 : !alnum && c != '_' && (c != '-' || label_size == 0)) {
            return false;
        }
        label_size = c == '.' ? 0 : label_size + 1;
        if (label_size > 63) {
            return false;
        }
    }
    return host.len > 0 && host.len < HOST_SIZE;
}

/* Returns the reason why clients cannot connect to `host`, or NULL if it is syntactically
 * usable. */
static const char *host_error(const char *host, bool bracketed)
{
    struct in6_addr v6;
    struct in_addr v4;
    bool colon = strchr(host, ':') != NULL;
    if (bracketed || (colon && host[strspn(host, "0123456789abcdefABCDEF:.")] == '\0')) {
        bool valid = inet_pton(AF_INET6, host, &v6) == 1;
        const char *reason = valid && !bracketed ? "an IPv6 address must be in brackets" : NULL;
        if (!valid) {
            return "invalid IPv6 address";
        }
        return IN6_IS_ADDR_UNSPECIFIED(&v6) ? "the host is the wildcard address" : reason;
    }
    if (host[strspn(host, "0123456789.")] == '\0') {
        if (inet_pton(AF_INET, host, &v4) != 1) {
            return "invalid IPv4 address";
        }
        return v4.s_addr == INADDR_ANY ? "the host is the wildcard address" : NULL;
    }
    return is_host_name(tt_str_c(host)) ? NULL : "invalid host name";
}

int tt_host_port_check(const char *text, struct tt_err *err)
{
    char host[HOST_SIZE];
    uint16_t port = 0;
    const char *reason = "expected a host and a port from 1 to 65535";
    if (tt_host_port(text, host, sizeof host, &port, NULL) == TT_OK && port > 0) {
        reason = host_error(host, text[0] == '[');
    }
    return reason == NULL ? TT_OK
                          : TT_FAIL(err, TT_EBADREQUEST,
                                    "\"%s\" is not a valid server address: %s; use HOST:PORT, such "
                                    "as 10.0.0.4:7443 or [fd00::4]:7443",
                                    text, reason);
}
