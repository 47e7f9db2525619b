/* Reads the halves of a credential from the headers of a request (RFC 6265, 4.2.1; RFC 6455, 4.1).
 * HTTP/2 may split the Cookie header into several. If a request has two cookies of the session's
 * name, another site or port has set one of them, and neither is used. */
#include "api/browser/credential.h"

#include <inttypes.h>
#include <openssl/sha.h>

#include "base/rng.h"

#define KEY_PROTOCOL "tutti.key."
#define PROTOCOLS    "sec-websocket-protocol"
enum { HALF_SIZE_MAX = 128 };

static bool is_half(struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (!(c >= '0' && c <= '9') && !(c >= 'a' && c <= 'f')) {
            return false;
        }
    }
    return text.len > 0 && text.len <= HALF_SIZE_MAX;
}

/* Returns what follows `prefix` in the only element that starts with it, among the lists in the
 * headers `name`. Returns "" if there is none or more than one. */
static struct tt_str find_element(const struct tt_http_request *request, const char *name,
                                  char separator, struct tt_str prefix)
{
    struct tt_str found = TT_STR("");
    size_t count = 0;
    for (const struct tt_http_repeated *at = request->headers; at != NULL; at = at->next) {
        struct tt_str rest = at->header.value, element;
        while (tt_str_eq_c(at->header.name, name) && tt_str_cut(&rest, separator, &element)) {
            element = tt_str_trim(element);
            if (tt_str_starts(element, prefix)) {
                found = tt_str_skip(element, prefix.len);
                count++;
            }
        }
    }
    return count == 1 ? found : TT_STR("");
}

struct tt_str tt_browser_credential(const struct tt_browser_origin *origin,
                                    const struct tt_http_request *request, struct tt_arena *arena)
{
    char prefix[sizeof origin->cookie_name + 1];
    (void)stpcpy(stpcpy(prefix, origin->cookie_name), "=");
    struct tt_str cookie = find_element(request, "cookie", ';', tt_str_c(prefix));
    struct tt_str key = tt_http_header_get(request, "tutti-session-key");
    if (key.len == 0) {
        key = find_element(request, PROTOCOLS, ',', TT_STR(KEY_PROTOCOL));
    }
    if (!is_half(cookie) || !is_half(key)) {
        return TT_STR("");
    }
    tt_arena_hold_secret(arena);
    return tt_str_c(tt_arena_printf(arena, "%.*s.%.*s", TT_STR_ARG(cookie), TT_STR_ARG(key)));
}

static struct tt_str without_key(struct tt_str protocols, struct tt_arena *arena)
{
    char *out = tt_arena_alloc(arena, protocols.len + 1);
    size_t size = 0;
    struct tt_str protocol;
    while (out != NULL && tt_str_cut(&protocols, ',', &protocol)) {
        protocol = tt_str_trim(protocol);
        if (protocol.len > 0 && !tt_str_starts(protocol, TT_STR(KEY_PROTOCOL))) {
            memcpy(out + size, protocol.ptr, protocol.len);
            size += protocol.len;
            out[size++] = ',';
        }
    }
    return tt_str(out, size > 0 ? size - 1 : 0);
}

const struct tt_http_repeated *tt_browser_handshake(const struct tt_http_request *request,
                                                    struct tt_arena *arena)
{
    struct tt_http_repeated *first = NULL, **link = &first;
    for (const struct tt_http_repeated *at = request->handshake; at != NULL; at = at->next) {
        struct tt_http_header header = at->header;
        if (tt_str_eq_c(header.name, PROTOCOLS)) {
            header.value = without_key(header.value, arena);
        }
        if (header.value.len > 0 && (*link = tt_arena_alloc(arena, sizeof **link)) != NULL) {
            **link = (struct tt_http_repeated){header, NULL};
            link = &(*link)->next;
        }
    }
    return first;
}

void tt_browser_secret(char out[TT_BROWSER_SECRET_SIZE])
{
    uint8_t bytes[TT_BROWSER_SECRET_SIZE / 2];
    tt_random_bytes(bytes, sizeof bytes);
    (void)tt_hex_encode(bytes, sizeof bytes, out);
}

void tt_browser_digest(struct tt_str secret, char out[TT_BROWSER_DIGEST_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    (void)SHA256((const uint8_t *)secret.ptr, secret.len, digest);
    (void)tt_hex_encode(digest, sizeof digest, out);
}

void tt_browser_respond_credential(struct tt_http_exchange *ex,
                                   const struct tt_browser_origin *origin, struct tt_str credential,
                                   uint64_t lifetime_s)
{
    struct tt_str key = credential, value = TT_STR("");
    (void)tt_str_cut(&key, '.', &value);
    TT_AUTO_FREE char *cookie = tt_xasprintf(
        "%s=%.*s; Path=/; Max-Age=%" PRIu64 "; HttpOnly; SameSite=Strict%s", origin->cookie_name,
        TT_STR_ARG(value), lifetime_s, origin->is_secure ? "; Secure" : "");
    TT_AUTO_FREE char *body =
        tt_xasprintf("{\"key\":\"%.*s\"}", (int)key.len, key.len > 0 ? key.ptr : "");
    const struct tt_http_header headers[] = {{TT_STR("content-type"), TT_STR("application/json")},
                                             {TT_STR("set-cookie"), tt_str_c(cookie)}};
    const struct tt_http_part part = {.bytes = tt_str_c(body)};
    tt_http_respond(ex, 200, headers, 2, &part, 1);
}
