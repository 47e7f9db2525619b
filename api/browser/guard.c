/* A request passes if it names the listener's host, comes from the listener's origin, and does not
 * ask for content that a pod controls or for a credential that would outlive the session. */
#include "api/browser/guard.h"

#include <stdio.h>

#include "api/browser/credential.h"
#include "lib/http/uri.h"

#define POLICY_BASE                                                                                \
    "default-src 'none'; script-src 'self'; img-src 'self'; connect-src 'self'; "                  \
    "base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; "
#define PAGE_POLICY POLICY_BASE "style-src 'self'; frame-src 'self'; frame-ancestors 'none'"
/* The terminal emulator sets its colours with style elements. */
#define FRAME_POLICY POLICY_BASE "style-src 'self' 'unsafe-inline'; frame-ancestors 'self'"

struct tt_str tt_browser_policy(bool is_frame)
{
    return is_frame ? TT_STR(FRAME_POLICY) : TT_STR(PAGE_POLICY);
}

void tt_browser_protect(struct tt_http_server *server)
{
    /* clang-format off */
#define HEADER(name, value) {{(name), sizeof(name) - 1}, {(value), sizeof(value) - 1}}
    /* clang-format on */
    static const struct tt_http_header headers[] = {
        HEADER("content-security-policy", PAGE_POLICY),
        HEADER("x-content-type-options", "nosniff"),
        HEADER("referrer-policy", "same-origin"),
        HEADER("cross-origin-opener-policy", "same-origin"),
        HEADER("cross-origin-resource-policy", "same-origin"),
        HEADER("cache-control", "no-store"),
    };
#undef HEADER
    tt_http_server_allow_cookies(server);
    tt_http_server_set_default_headers(server, headers, sizeof headers / sizeof headers[0]);
}

/* Copies `host` in lower case to the zeroed `out`. Returns false if it is not a host name. */
static bool copy_host(struct tt_str host, char *out)
{
    for (size_t i = 0; i < host.len && i < 253; i++) {
        char c = host.ptr[i];
        out[i] = c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
    }
    return host.len > 0 && strspn(out, "abcdefghijklmnopqrstuvwxyz0123456789.-_:[]") == host.len;
}

int tt_browser_origin_parse(const char *url, struct tt_browser_origin *ret_origin,
                            struct tt_err *err)
{
    struct tt_browser_origin origin = {.is_secure = strncmp(url, "https://", 8) == 0};
    const char *scheme = origin.is_secure ? "https://" : "http://";
    const uint64_t default_port = origin.is_secure ? 443 : 80;
    struct tt_str host = tt_str_skip(tt_str_c(url), strlen(scheme));
    host.len -= tt_str_ends(host, TT_STR("/"));
    const char *colon = strrchr(host.ptr, ':');
    uint64_t port = default_port;
    bool is_valid = tt_str_starts(tt_str_c(url), tt_str_c(scheme));
    if (colon != NULL && !tt_str_ends(host, TT_STR("]"))) {
        is_valid =
            is_valid && tt_str_to_u64(tt_str_skip(host, (size_t)(colon - host.ptr) + 1), &port);
        host.len = (size_t)(colon - host.ptr);
    }
    if (!is_valid || port == 0 || port > UINT16_MAX || !copy_host(host, origin.host)) {
        return TT_FAIL(err, TT_EBADREQUEST, "\"%s\" must be https://HOST[:PORT], without a path",
                       url);
    }
    if (port != default_port) {
        (void)snprintf(origin.host + host.len, sizeof origin.host - host.len, ":%u",
                       (uint16_t)port);
    }
    (void)stpcpy(stpcpy(origin.url, scheme), origin.host);
    (void)snprintf(origin.cookie_name, sizeof origin.cookie_name, "%stutti-%u",
                   origin.is_secure ? "__Host-" : "", (uint16_t)port);
    *ret_origin = origin;
    return TT_OK;
}

void tt_browser_respond_error(struct tt_http_exchange *ex, const struct tt_err *err)
{
    int status = tt_err_http_status(err->code);
    char text[2 * TT_ERR_MSG_SIZE];
    (void)tt_err_format(err, text, sizeof text);
    struct tt_str message = tt_str_c(text);
    if (tt_str_starts(tt_http_request(ex)->accept, TT_STR("text/html"))) {
        tt_http_respond_text(ex, status, "text/plain; charset=utf-8", message);
    } else {
        tt_http_respond_status(ex, status, NULL, message);
    }
}

static bool is_read(const struct tt_http_request *request)
{
    return (request->method == TT_HTTP_GET || request->method == TT_HTTP_HEAD) &&
           request->upgrade.len == 0;
}

static int check_source(const struct tt_browser_origin *origin,
                        const struct tt_http_request *request, struct tt_err *err)
{
    if (!tt_str_eq_nocase(request->authority, tt_str_c(origin->host))) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the console is at %s, but this request is for another host. Open that "
                       "address. Behind a reverse proxy, set --console-url to the proxy's address, "
                       "and make the proxy preserve the Host header",
                       origin->url);
    }
    struct tt_str source = tt_http_header_get(request, "origin");
    bool is_allowed = source.ptr != NULL ? tt_str_eq_c(source, origin->url) : is_read(request);
    if (!is_allowed) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the request's Origin header is not %s: open the console at that address, "
                       "or correct --console-url",
                       origin->url);
    }
    return TT_OK;
}

static int check_form(const struct tt_http_request *request, struct tt_err *err)
{
    if (request->method > TT_HTTP_DELETE ||
        (request->upgrade.len > 0 && !tt_str_eq_nocase(request->upgrade, TT_STR("websocket")))) {
        return TT_FAIL(err, TT_EMETHOD, "the console does not allow this method or protocol");
    }
    /* Other sites can send the types of HTML forms without a preflight request. */
    struct tt_str type = request->content_type;
    if (request->body.len > 0 && (!tt_str_starts(type, TT_STR("application/")) ||
                                  tt_str_starts(type, TT_STR("application/x-www-form")))) {
        return TT_FAIL(err, TT_EMEDIATYPE, "a request body requires a JSON or YAML Content-Type");
    }
    if (request->impersonation != NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the console does not allow impersonation");
    }
    return TT_OK;
}

/* Reports whether the segments from `at` start with `pattern`, in which "*" matches any segment. */
static bool matches(const struct tt_uri_path *path, uint32_t at, const char *pattern)
{
    struct tt_str rest = tt_str_c(pattern), part;
    for (; tt_str_cut(&rest, '/', &part); at++) {
        if (at >= path->count || !(tt_str_eq_c(part, "*") || tt_str_eq(part, path->segment[at]))) {
            return false;
        }
    }
    return true;
}

static int check_api_path(struct tt_str text, struct tt_arena *arena, struct tt_err *err)
{
    static const char *const refused[] = {
        "api/*/namespaces/*/pods/*/proxy",
        "api/*/namespaces/*/services/*/proxy",
        "api/*/nodes/*/proxy",
        "tutti/v1/certificates/renew",
        "tutti/v1/console/tickets",
    };
    enum { SITE_SEGMENTS = 6 };
    struct tt_uri_path path;
    int r = tt_uri_path_split(text, arena, &path, err);
    if (r != TT_OK) {
        return r;
    }
    uint32_t at = 0;
    while (matches(&path, at, "apis/site.tutti.dev/*/sites/*/proxy")) {
        at += SITE_SEGMENTS;
    }
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        if (matches(&path, at, refused[i])) {
            return TT_FAIL(err, TT_EFORBIDDEN, "the console does not serve /%s: use tuttictl",
                           refused[i]);
        }
    }
    return TT_OK;
}

static bool is_below(struct tt_str path, const char *folder)
{
    struct tt_str prefix = tt_str_c(folder);
    return tt_str_starts(path, prefix) && (path.len == prefix.len || path.ptr[prefix.len] == '/');
}

static enum tt_browser_target target_of(struct tt_str path)
{
    static const char *const api[] = {"/api", "/apis", "/openapi", "/version", "/tutti"};
    for (size_t i = 0; i < sizeof api / sizeof api[0]; i++) {
        if (is_below(path, api[i])) {
            return TT_BROWSER_API;
        }
    }
    /* An identity provider returns the user to /auth/callback, which is the page. */
    return is_below(path, "/auth") && !tt_str_eq_c(path, "/auth/callback") ? TT_BROWSER_AUTH
                                                                           : TT_BROWSER_FILE;
}

static int rewrite_file(struct tt_http_request *request, struct tt_arena *arena, struct tt_err *err)
{
    if (!is_read(request)) {
        return TT_FAIL(err, TT_EMETHOD, "the console's pages can only be read");
    }
    struct tt_str name = is_below(request->path, "/assets") ? request->path : TT_STR("/index.html");
    struct tt_uri_path segments; /* rejects "..", with which a proxy could leave the folder */
    int r = tt_uri_path_split(name, arena, &segments, err);
    if (r != TT_OK) {
        return r;
    }
    request->path =
        tt_str_c(tt_arena_printf(arena, TT_BROWSER_FILES_PATH "%.*s", TT_STR_ARG(name)));
    request->query = TT_STR_NONE;
    return request->path.len > 0 ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the path is too long");
}

int tt_browser_guard(const struct tt_browser_origin *origin, struct tt_http_request *request,
                     struct tt_arena *arena, enum tt_browser_target *ret_target, struct tt_err *err)
{
    int r = check_source(origin, request, err);
    if (r != TT_OK) {
        return r;
    }
    r = check_form(request, err);
    if (r != TT_OK) {
        return r;
    }
    request->authorization = tt_browser_credential(origin, request, arena);
    request->handshake = tt_browser_handshake(request, arena);
    *ret_target = target_of(request->path);
    if (*ret_target == TT_BROWSER_FILE) {
        return rewrite_file(request, arena, err);
    }
    return *ret_target == TT_BROWSER_API ? check_api_path(request->path, arena, err) : TT_OK;
}
