/* $NO_PROXY is a comma-separated list. An entry is "*", a CIDR block, or an IP address or domain
 * with an optional port. A domain matches itself and its subdomains; with a leading "." or "*.", it
 * matches only its subdomains. */
#include "ctl/common/proxy_env.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <strings.h>

#include "api/client/credentials.h"

static struct tt_str variable(const char *name, const char *fallback)
{
    struct tt_str value = tt_str_c(getenv(name));
    return value.len > 0 ? value : tt_str_c(getenv(fallback));
}

/* Returns whether `host` is an address in `block`, which is ADDRESS or ADDRESS/BITS. */
static bool is_in_block(const char *host, struct tt_str block)
{
    struct tt_str first = TT_STR("");
    (void)tt_str_cut(&block, '/', &first);
    TT_AUTO_FREE char *address = tt_str_xdup(first);
    int family = strchr(host, ':') != NULL ? AF_INET6 : AF_INET;
    unsigned char a[16] = {0}, b[16] = {0};
    uint64_t bits_max = family == AF_INET6 ? 128 : 32, bits = bits_max;
    bool matches = inet_pton(family, host, a) == 1 && inet_pton(family, address, b) == 1 &&
                   (block.len == 0 || (tt_str_to_u64(block, &bits) && bits <= bits_max));
    for (uint64_t i = 0; matches && i < bits; i++) {
        matches = ((a[i / 8] ^ b[i / 8]) & (0x80 >> (i % 8))) == 0;
    }
    return matches;
}

static bool matches_entry(const struct tt_endpoint *server, struct tt_str entry)
{
    if (tt_str_eq_c(entry, "*") || is_in_block(server->host, entry)) {
        return true;
    }
    TT_AUTO_FREE char *port = tt_xasprintf(":%u", server->port);
    entry.len -= tt_str_ends(entry, tt_str_c(port)) ? strlen(port) : 0;
    if (tt_str_starts(entry, TT_STR("[")) && tt_str_ends(entry, TT_STR("]"))) {
        return is_in_block(server->host, tt_str(entry.ptr + 1, entry.len - 2));
    }
    entry = tt_str_skip(entry, tt_str_starts(entry, TT_STR("*.")) ? 1 : 0);
    size_t size = strlen(server->host);
    if (entry.len == 0 || entry.len > size) {
        return false;
    }
    const char *suffix = server->host + size - entry.len;
    bool is_address =
        is_in_block(server->host, TT_STR("0.0.0.0/0")) || is_in_block(server->host, TT_STR("::/0"));
    return strncasecmp(suffix, entry.ptr, entry.len) == 0 &&
           (suffix == server->host || (!is_address && (suffix[0] == '.' || suffix[-1] == '.')));
}

static bool is_exempt(const struct tt_endpoint *server)
{
    bool is_direct = strcasecmp(server->host, "localhost") == 0 ||
                     is_in_block(server->host, TT_STR("127.0.0.0/8")) ||
                     is_in_block(server->host, TT_STR("::1"));
    struct tt_str list = variable("NO_PROXY", "no_proxy"), entry;
    while (!is_direct && list.len > 0 && tt_str_cut(&list, ',', &entry)) {
        is_direct = matches_entry(server, tt_str_trim(entry));
    }
    return is_direct;
}

int ctl_proxy_from_env(struct tt_kubeconfig *config, struct tt_err *err)
{
    struct tt_credentials *credentials = config->credentials;
    struct tt_str url = variable("HTTPS_PROXY", "https_proxy");
    if (url.len == 0 || credentials->tls.proxy_url != NULL || is_exempt(&config->endpoint[0])) {
        return TT_OK;
    }
    bool has_scheme = tt_str_find_str(url, TT_STR("://")) >= 0;
    if (has_scheme && !tt_str_starts(url, TT_STR("http://")) &&
        !tt_str_starts(url, TT_STR("socks5://"))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "$HTTPS_PROXY must begin with http:// or socks5://; to connect without a "
                       "proxy, add %s to $NO_PROXY",
                       config->endpoint[0].host);
    }
    credentials->tls.proxy_url =
        tt_arena_printf(credentials->arena, "%s%.*s", has_scheme ? "" : "http://", TT_STR_ARG(url));
    return credentials->tls.proxy_url != NULL ? TT_OK : TT_TOO_LARGE(err, "$HTTPS_PROXY");
}
