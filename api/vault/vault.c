/* Selects the route and the namespace of a request, and passes the response to each subrequest to
 * the waiting continuation. Errors that occur before the route is known, such as an invalid token,
 * also arrive here and are returned in Vault's format. */
#include "api/vault/vault.h"

#include "api/vault/call.h"
#include "lib/http/uri.h"

#define PREFIX "/v1/"

/* A client sends its old token even when it logs in because that token has expired. */
static bool is_public(const struct tt_http_request *http)
{
    static const char *const paths[] = {PREFIX "auth/kubernetes/login", PREFIX "sys/health",
                                        PREFIX "sys/seal-status", PREFIX "sys/leader"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        if (tt_str_eq_c(http->path, paths[i])) {
            return true;
        }
    }
    return false;
}

static struct vault_call *call_new(struct api_request *rq)
{
    struct vault_call *call = tt_arena_alloc(rq->arena, sizeof *call);
    yyjson_mut_doc *doc = tt_json_new(rq->arena);
    if (call == NULL || doc == NULL) {
        return NULL;
    }
    *call = (struct vault_call){
        .rq = rq, .arena = rq->arena, .doc = doc, .http = rq->http, .next = vault_forward_error};
    call->failure_count = tt_arena_failure_count(rq->arena);
    tt_arena_hold_secret(rq->arena);
    rq->dialect_op = call;
    return call;
}

static void on_response(struct api_request *rq, int http_status, struct tt_str body)
{
    struct vault_call *call = rq->dialect_op != NULL ? rq->dialect_op : call_new(rq);
    yyjson_doc *doc = NULL;
    yyjson_mut_doc *copy = NULL;
    if (call == NULL) {
        api_dialect_respond(rq, 503, "application/json", TT_STR("{\"errors\":[]}"));
        return;
    }
    if (tt_json_read_large(rq->arena, body, body.len, &doc, NULL) != TT_OK ||
        tt_json_mutable(rq->arena, yyjson_doc_get_root(doc), &copy, NULL) != TT_OK) {
        vault_respond_json(call, 413, NULL);
        return;
    }
    void (*next)(struct vault_call *) = call->next;
    call->http_status = http_status;
    call->out = yyjson_mut_doc_get_root(copy);
    call->next = vault_forward_error; /* for errors while the route waits */
    next(call);
}

static struct tt_str trim_slashes(struct tt_str text)
{
    while (tt_str_starts(text, TT_STR("/"))) {
        text = tt_str_skip(text, 1);
    }
    while (tt_str_ends(text, TT_STR("/"))) {
        text.len--;
    }
    return text;
}

static struct tt_str header_value(const struct api_request *rq, const char *name)
{
    const struct tt_http_repeated *at = rq->http->headers;
    while (at != NULL && !tt_str_eq_c(at->header.name, name)) {
        at = at->next;
    }
    return at != NULL ? at->header.value : TT_STR("");
}

/* Returns the namespace that the request names, else that of its ServiceAccount, else "default". */
static struct tt_str namespace_of(const struct api_request *rq)
{
    struct tt_str ns = trim_slashes(header_value(rq, "x-vault-namespace"));
    ns = ns.len > 0 ? ns : vault_account_namespace(&rq->subject);
    return ns.len > 0 ? ns : TT_STR("default");
}

/* Sets call->path to the decoded path below the prefix. */
static int parse_path(struct vault_call *call, struct tt_err *err)
{
    struct tt_uri_path segments;
    struct tt_str raw = tt_str_skip(call->http->path, sizeof PREFIX - 1);
    int r = tt_uri_path_split(call->http->path, call->arena, &segments, err);
    if (r != TT_OK) {
        return r;
    }
    char *path = tt_arena_alloc(call->arena, raw.len + 1);
    ptrdiff_t size = path != NULL ? tt_uri_decode(raw, false, path, raw.len) : -1;
    if (size < 0 || !tt_utf8_valid(tt_str(path, (size_t)size))) {
        return TT_FAIL(err, TT_EBADREQUEST, "the path is not valid UTF-8");
    }
    call->path = trim_slashes(tt_str(path, (size_t)size));
    return TT_OK;
}

static int parse_method(struct vault_call *call, enum vault_method *ret_method, struct tt_err *err)
{
    enum tt_http_method method = call->http->method;
    struct tt_query query;
    int r = tt_query_parse(call->http->query, call->arena, &query, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_str *list = tt_query_get(&query, "list");
    bool is_list =
        list != NULL && (tt_str_eq_nocase(*list, TT_STR("true")) || tt_str_eq_c(*list, "1"));
    if (method == TT_HTTP_POST || method == TT_HTTP_PUT) {
        *ret_method = VAULT_WRITE;
    } else if (method == TT_HTTP_PATCH) {
        *ret_method = VAULT_PATCH;
    } else if (method == TT_HTTP_DELETE) {
        *ret_method = VAULT_DELETE;
    } else { /* LIST is the only method of the API that the HTTP server has no name for */
        *ret_method = is_list || method == TT_HTTP_OTHER ? VAULT_LIST : VAULT_READ;
    }
    return tt_query_u64(&query, "version", &call->version, err);
}

static int parse_body(struct vault_call *call, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    if (call->http->body.len == 0) {
        return TT_OK;
    }
    int r =
        tt_json_parse(call->arena, call->http->body, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    call->in = yyjson_mut_doc_get_root(doc);
    return yyjson_mut_is_obj(call->in) || yyjson_mut_is_null(call->in)
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "the request body is not a JSON object");
}

static bool matches(const struct vault_route *route, struct tt_str path)
{
    struct tt_str pattern = tt_str_c(route->path);
    if (pattern.ptr[pattern.len - 1] != '/') {
        return tt_str_eq(path, pattern);
    }
    return tt_str_starts(path, pattern) ||
           (route->method == VAULT_LIST && tt_str_eq(path, tt_str_head(pattern, pattern.len - 1)));
}

static void dispatch(struct vault_call *call, enum vault_method method)
{
    static const struct vault_route *const lists[] = {vault_kv_routes, vault_database_routes,
                                                      vault_token_routes, vault_system_routes};
    bool is_known = false;
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        for (const struct vault_route *route = lists[i]; route->path != NULL; route++) {
            if (!matches(route, call->path)) {
                continue;
            }
            if (route->method == method) {
                call->path = tt_str_skip(call->path, strlen(route->path));
                route->begin(call);
                return;
            }
            is_known = true;
        }
    }
    vault_fail(call, is_known ? 405 : 404,
               "unsupported %s \"%.*s\": tutti serves key/value secrets at secret/, database "
               "credentials at database/creds/, leases, and login at auth/kubernetes/",
               is_known ? "operation on" : "path", TT_STR_ARG(tt_utf8_head(call->path, 200)));
}

static int begin(struct api_request *rq, struct tt_err *err)
{
    struct vault_call *call = call_new(rq);
    enum vault_method method = VAULT_READ;
    int r;
    if (call == NULL) {
        return api_no_memory(err);
    }
    if (rq->subject.kind == TT_SUBJECT_ANONYMOUS && !is_public(rq->http)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "missing client token");
    }
    if (header_value(rq, "x-vault-wrap-ttl").len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "response wrapping is not supported");
    }
    if ((r = parse_path(call, err)) != TT_OK || (r = parse_method(call, &method, err)) != TT_OK ||
        (r = parse_body(call, err)) != TT_OK) {
        return r;
    }
    call->ns = namespace_of(rq);
    dispatch(call, method);
    return TT_OK;
}

const struct api_dialect tt_vault_dialect = {.name = "vault",
                                             .begin = begin,
                                             .on_response = on_response,
                                             .prefix = PREFIX,
                                             .is_public = is_public};
