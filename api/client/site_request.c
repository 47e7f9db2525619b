#include "api/client/site_request.h"

#include "lib/http/multiplex.h"
#include "lib/http/tenant.h"

/* Reports whether the text is printable ASCII. `min_char` is ' ', or '!' to exclude spaces. */
static bool is_printable(struct tt_str text, char min_char)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < min_char || text.ptr[i] > '~') {
            return false;
        }
    }
    return true;
}

/* Consumes `c` or its percent-encoding `escape` at the start of *text. Returns whether it did. */
static bool take_char(struct tt_str *text, char c, const char *escape)
{
    size_t size = text->len > 0 && text->ptr[0] == c                          ? 1
                  : tt_str_eq_nocase(tt_str_head(*text, 3), tt_str_c(escape)) ? 3
                                                                              : 0;
    *text = tt_str_skip(*text, size);
    return size > 0;
}

/* Reports whether the path has a ".." segment, with which it could leave the path prefix under
 * which a gateway serves the site. */
static bool has_parent_segment(struct tt_str target)
{
    struct tt_str path = target;
    (void)tt_str_cut(&target, '?', &path); /* the query is optional */
    for (size_t i = 0; i < path.len; i++) {
        struct tt_str rest = tt_str_skip(path, i);
        bool has_dot = take_char(&rest, '/', "%2f") && take_char(&rest, '.', "%2e");
        if (has_dot && take_char(&rest, '.', "%2e") &&
            (rest.len == 0 || take_char(&rest, '/', "%2f"))) {
            return true;
        }
    }
    return false;
}

int tt_site_request_check(struct tt_str user, struct tt_str path, struct tt_str accept,
                          struct tt_err *err)
{
    if (user.len == 0 || user.len > TT_SITE_USER_SIZE_MAX || !is_printable(user, ' ')) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a user name sent to a site must be 1 to %d printable ASCII characters",
                       TT_SITE_USER_SIZE_MAX);
    }
    if (!tt_str_starts(path, TT_STR("/")) || !is_printable(path, '!') ||
        !is_printable(accept, ' ')) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "a path sent to a site must begin with /, and the path and Accept must be "
                       "printable ASCII");
    }
    return has_parent_segment(path)
               ? TT_FAIL(err, TT_EBADREQUEST,
                         "a path sent to a site must not contain the segment \"..\"")
               : TT_OK;
}

int tt_site_method_check(struct tt_str method, struct tt_str type, struct tt_str key,
                         struct tt_err *err)
{
    static const char *const methods[] = {"GET", "POST", "PUT", "PATCH", "DELETE"};
    bool is_known = false;
    for (size_t i = 0; i < sizeof methods / sizeof methods[0]; i++) {
        is_known = is_known || tt_str_eq_c(method, methods[i]);
    }
    return is_known && is_printable(type, ' ') && is_printable(key, ' ')
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "a request to a site must use GET, POST, PUT, PATCH or DELETE, with a "
                         "content type and request ID in printable ASCII");
}

int tt_site_upgrade_check(struct tt_str upgrade, struct tt_err *err)
{
    bool is_known = upgrade.len == 0 || tt_str_eq_nocase(upgrade, TT_STR("websocket")) ||
                    tt_str_eq_nocase(upgrade, TT_STR("SPDY/3.1"));
    return is_known ? TT_OK
                    : TT_FAIL(err, TT_EBADREQUEST, "sessions must use WebSocket or SPDY/3.1");
}

void tt_site_handshake_write(struct tt_buf *buf, const struct tt_http_header *header)
{
    tt_buf_printf(buf, "%.*s: %.*s\n", TT_STR_ARG(header->name), TT_STR_ARG(header->value));
}

int tt_site_handshake_read(struct tt_str lines,
                           struct tt_http_header headers[TT_SITE_HANDSHAKE_MAX], size_t *ret_count,
                           struct tt_err *err)
{
    size_t count = 0;
    struct tt_str line;
    while (lines.len > 0 && tt_str_cut(&lines, '\n', &line)) {
        struct tt_str name;
        struct tt_str value = line;
        bool is_header = tt_str_cut(&value, ':', &name) && tt_http_is_handshake(name) &&
                         is_printable(name, '!') && is_printable(value, ' ');
        if (!is_header || count == TT_SITE_HANDSHAKE_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "a session may have at most %d headers, all belonging to its protocol",
                           TT_SITE_HANDSHAKE_MAX);
        }
        if (tt_str_find_str(value, TT_STR(TT_HTTP_MULTIPLEX_PROTOCOL)) >= 0) {
            /* Its channels would bypass the proxy's limits and use up those of the site agent. */
            return TT_FAIL(err, TT_EBADREQUEST,
                           "a session at a site cannot use " TT_HTTP_MULTIPLEX_PROTOCOL
                           ": open the stream on the hub, and request the site's proxy through it");
        }
        headers[count++] = (struct tt_http_header){name, tt_str_trim(value)};
    }
    *ret_count = count;
    return TT_OK;
}

bool tt_site_is_same_tenant(const char *user, const char *other)
{
    return tt_str_eq(tt_http_tenant_of(tt_str_c(user)), tt_http_tenant_of(tt_str_c(other)));
}
