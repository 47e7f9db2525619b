/* Happy path: resource paths, which are nearly all requests, are recognized by their first segment
 * and split at '/'. Any other path is a feature's route. A few routes (for kinds that are not
 * served) overlap resource paths and take precedence. Failure: TT_ENOTFOUND, or TT_EMETHOD if the
 * route exists for other methods. */
#include "api/serve/path.h"

#include "api/serve/query.h"
#include "model/kinds/workflow/lookup.h"

enum { SEGMENTS_MAX = 8 };

bool api_path_is_resource(const struct api_path *path)
{
    return path->resource.len > 0;
}

static int not_found(struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
}

static int not_allowed(struct tt_err *err)
{
    return TT_FAIL(err, TT_EMETHOD,
                   "the server does not allow this method on the requested resource");
}

/* Removes the trailing slash that some clients send. */
static struct tt_str without_slash(struct tt_str path)
{
    return path.len > 1 && tt_str_ends(path, TT_STR("/")) ? tt_str_head(path, path.len - 1) : path;
}

static int find_route(const struct api_routing *routing, enum tt_http_method method,
                      struct tt_str text, struct api_path *path, struct tt_err *err)
{
    int r = api_routing_find(routing, method, without_slash(text), &path->route, &path->rest);
    if (r) {
        return r == TT_EMETHOD ? not_allowed(err) : not_found(err);
    }
    path->access = path->route->access;
    return TT_OK;
}

static bool is_view_name(struct tt_str subresource)
{
    return subresource.len > 0 &&
           (tt_str_eq_c(subresource, "why") || tt_str_eq_c(subresource, "graph") ||
            tt_str_eq_c(subresource, "timeline"));
}

bool api_path_is_view(const struct api_path *path, enum tt_verb verb)
{
    return verb == TT_VERB_GET && is_view_name(path->subresource);
}

static bool is_namespace_subresource(struct tt_str segment)
{
    return tt_str_eq_c(segment, "status") || tt_str_eq_c(segment, "finalize") ||
           is_view_name(segment);
}

/* `segments` are those after the group and version. */
static int parse_resource(const struct tt_str *segments, size_t count, struct api_path *path,
                          struct tt_err *err)
{
    size_t at = 0;
    if (count >= 3 && tt_str_eq_c(segments[0], "namespaces") &&
        !(path->group.len == 0 && count == 3 && is_namespace_subresource(segments[2]))) {
        path->ns = segments[1];
        at = 2;
    }
    if (count - at > 3) {
        return not_found(err);
    }
    path->route = NULL;
    path->access = TT_ACCESS_RESOURCE;
    path->resource = segments[at];
    path->name = count - at > 1 ? segments[at + 1] : TT_STR("");
    path->subresource = count - at > 2 ? segments[at + 2] : TT_STR("");
    return TT_OK;
}

static int cut_segments(struct tt_arena *arena, struct tt_str path, struct tt_str *segments,
                        size_t *ret_count, struct tt_err *err)
{
    size_t count = 0;
    struct tt_str rest = tt_str_skip(path, 1);
    struct tt_str segment;
    if (tt_str_ends(rest, TT_STR("/"))) {
        rest = tt_str_head(rest, rest.len - 1);
    }
    while (tt_str_cut(&rest, '/', &segment)) {
        if (segment.len == 0 || count == SEGMENTS_MAX) {
            return not_found(err);
        }
        int r = api_percent_decode(arena, segment, false, &segments[count], err);
        if (r) {
            return r;
        }
        if (memchr(segments[count].ptr, '/', segments[count].len)) {
            return TT_FAIL(err, TT_EBADREQUEST, "a path segment may not contain '/'");
        }
        count++;
        if (rest.len == 0) {
            break;
        }
    }
    *ret_count = count;
    return TT_OK;
}

/* Parses a path under /api/VERSION or /apis/GROUP, which is a discovery route or a resource
 * path. */
static int parse_group(const struct api_routing *routing, struct tt_arena *arena,
                       enum tt_http_method method, struct tt_str text, struct api_path *path,
                       struct tt_err *err)
{
    struct tt_str segments[SEGMENTS_MAX];
    size_t count = 0;
    int r = cut_segments(arena, text, segments, &count, err);
    if (r) {
        return r;
    }
    if (count < 2) {
        return not_found(err);
    }
    bool core = tt_str_eq_c(segments[0], "api");
    size_t head = core ? 2 : 3;
    path->group = core ? TT_STR("") : segments[1];
    path->version = count >= head ? segments[head - 1] : TT_STR("");
    return count > head ? parse_resource(segments + head, count - head, path, err)
                        : find_route(routing, method, text, path, err);
}

/* Splits REST off /api/v1/namespaces/NS/{pods,services}/NAME/proxy/REST, or off the proxy path of
 * a site or node. */
static bool cut_proxy(struct tt_str *text, struct tt_str *ret_rest)
{
    enum {
        POD_PROXY_AT = 7,
        SITE_PROXY_AT = 6,
        NODE_PROXY_AT = 5
    }; /* index of "proxy"; segment 0 is empty */
    bool is_site = tt_str_starts(*text, TT_STR("/apis/site.tutti.dev/v1/sites/"));
    bool is_node = tt_str_starts(*text, TT_STR("/api/v1/nodes/"));
    size_t proxy_at = is_site ? SITE_PROXY_AT : is_node ? NODE_PROXY_AT : POD_PROXY_AT;
    struct tt_str rest = *text;
    struct tt_str segment = TT_STR("");
    if (!is_site && !is_node && !tt_str_starts(*text, TT_STR("/api/v1/namespaces/"))) {
        return false;
    }
    for (size_t at = 0; at <= proxy_at; at++) {
        if (rest.len == 0 || !tt_str_cut(&rest, '/', &segment)) {
            return false;
        }
    }
    if (!tt_str_eq_c(segment, "proxy")) {
        return false;
    }
    size_t head = (size_t)(segment.ptr - text->ptr) + segment.len;
    *ret_rest = tt_str_skip(*text, head);
    *text = tt_str_head(*text, head);
    return true;
}

/* Reports whether the path names one of the server's own proxies. */
static bool is_proxy(const struct api_path *path)
{
    return tt_str_eq_c(path->subresource, "proxy") &&
           (path->group.len == 0 || tt_str_eq_c(path->group, "site.tutti.dev"));
}

int api_path_parse(const struct api_routing *routing, struct tt_arena *arena,
                   enum tt_http_method method, struct tt_str path, struct api_path *ret_path,
                   struct tt_err *err)
{
    struct api_path result = {0};
    struct tt_str rest = TT_STR("");
    bool is_proxied = cut_proxy(&path, &rest);
    bool grouped = (tt_str_starts(path, TT_STR("/api/")) && path.len > 5) ||
                   (tt_str_starts(path, TT_STR("/apis/")) && path.len > 6);
    int r = grouped && !api_routing_is_inner(routing, without_slash(path))
                ? parse_group(routing, arena, method, path, &result, err)
                : find_route(routing, method, path, &result, err);
    /* Authorization must see the stored name, so a Step Functions name is converted here. */
    if (tt_str_eq(result.group, TT_STR(TT_WORKFLOW_GROUP)) && result.name.len > 0 &&
        !tt_workflow_is_object_name(result.name)) {
        result.name = tt_workflow_stored_name(arena, result.resource, result.name);
    }
    if (is_proxied) {
        result.is_proxied = true;
        result.rest = rest;
    } else if (r == TT_OK && is_proxy(&result)) {
        return not_found(err); /* escapes hid it from cut_proxy, on which auditing relies */
    }
    if (r == TT_OK) {
        *ret_path = result;
    }
    return r;
}

static enum tt_verb read_verb(const struct api_path *path, bool watch)
{
    bool collection = path->name.len == 0;
    if (watch && path->subresource.len == 0) {
        return TT_VERB_WATCH;
    }
    return collection ? TT_VERB_LIST : TT_VERB_GET;
}

/* Determines the verb of a mutating method. Returns false if the method is not valid for the
 * path. */
static bool write_verb(const struct api_path *path, enum tt_http_method method,
                       enum tt_verb *ret_verb)
{
    bool collection = path->name.len == 0;
    bool sub = path->subresource.len > 0;
    switch (method) {
    case TT_HTTP_POST: /* with a name, only for subresources such as binding */
        *ret_verb = TT_VERB_CREATE;
        return collection || sub;
    case TT_HTTP_PUT:
        *ret_verb = TT_VERB_UPDATE;
        return !collection;
    case TT_HTTP_PATCH:
        *ret_verb = TT_VERB_PATCH;
        return !collection;
    case TT_HTTP_DELETE:
        *ret_verb = collection ? TT_VERB_DELETECOLLECTION : TT_VERB_DELETE;
        return true;
    case TT_HTTP_GET:
    case TT_HTTP_HEAD:
    case TT_HTTP_OPTIONS:
    case TT_HTTP_LOCK:
    case TT_HTTP_UNLOCK:
    case TT_HTTP_OTHER:
    default:
        return false;
    }
}

/* Sessions require the verb create even when opened with GET (WebSocket), so that read permission
 * is not enough. */
static bool is_session(const struct api_path *path)
{
    static const char *const sessions[] = {"exec", "attach", "portforward"};
    bool found = false;
    for (size_t i = 0; i < sizeof sessions / sizeof sessions[0] && !found; i++) {
        found = tt_str_eq_c(path->subresource, sessions[i]);
    }
    return found;
}

int api_path_verb(const struct api_path *path, enum tt_http_method method, bool watch,
                  enum tt_verb *ret_verb, struct tt_err *err)
{
    if (method == TT_HTTP_GET && is_session(path)) {
        method = TT_HTTP_POST;
    }
    if (path->is_proxied && (method == TT_HTTP_HEAD || method == TT_HTTP_OPTIONS)) {
        method = TT_HTTP_GET;
    }
    if (method == TT_HTTP_GET) {
        *ret_verb = read_verb(path, watch);
        return TT_OK;
    }
    return write_verb(path, method, ret_verb) ? TT_OK : not_allowed(err);
}
