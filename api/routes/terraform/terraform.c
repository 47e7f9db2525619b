/* Implements Terraform's `http` backend, which stores and locks a project's state.
 *
 *   .../state/[NAMESPACE/]NAME        GET, POST, PUT ─▶ terraformstates/NAME/content
 *                                     DELETE         ─▶ terraformstates/NAME
 *                                     LOCK, UNLOCK   ─▶ terraformstates/NAME/lock
 *   .../state/[NAMESPACE/]NAME/lock   POST, PUT, DELETE: for clients without LOCK and UNLOCK
 *
 * Each request is rewritten as a resource request, so the usual permissions, namespaces and quotas
 * apply. Failure: a state that was never written is a 404, which Terraform treats as empty. */
#include "api/routes/terraform/terraform.h"

#include "api/routes/features.h"
#include "api/routes/terraform/terraform_text.h"
#include "api/serve/worker.h"

int terraform_revision_key(const struct api_request *rq, struct tt_arena *arena, struct tt_str name,
                           struct tt_str *ret_key, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TERRAFORM_GROUP), TT_STR(TERRAFORM_REVISION),
                                      rq->path.ns, name};
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &ref, err);
    const char *copy = r == TT_OK ? tt_arena_strndup(arena, key.ptr, key.len) : NULL;
    *ret_key = tt_str(copy, copy ? key.len : 0);
    return r || copy ? r : api_no_memory(err);
}

/* ---- reading ---- */

static int no_content(struct api_request *rq, struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "%s was never written", api_object_title(rq, rq->path.name));
}

/* Finds the state's current revision. Sets *ret_item to NULL if the state was never written. */
static int newest_revision(struct api_request *rq, struct tt_version *version,
                           const struct tt_item *state, const struct tt_item **ret_item,
                           struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    struct tt_str key = TT_STR("");
    int r = tt_json_read(rq->arena, state->value.bytes, &doc, err);
    yyjson_val *names = r ? NULL : tt_json_get(yyjson_doc_get_root(doc), "status.revisions");
    struct tt_str name = tt_json_str_of(yyjson_arr_get_last(names));
    if (r == TT_OK && name.len > 0) {
        r = terraform_revision_key(rq, rq->arena, name, &key, err);
    }
    *ret_item = key.len > 0 ? tt_version_get(version, key) : NULL;
    /* A 404 would make Terraform recreate everything. */
    if (r == TT_OK && key.len > 0 && !*ret_item) {
        return TT_FAIL(err, TT_ECORRUPT,
                       "the current revision, terraformstaterevisions \"%.*s\", is missing",
                       TT_STR_ARG(name));
    }
    return r;
}

static int respond_content(struct api_request *rq, const struct tt_item *revision,
                           struct tt_err *err)
{
    struct tt_str text, state;
    yyjson_doc *doc = NULL;
    int r = tt_item_text(revision, rq->worker->api->config.sealer, rq->arena, &text, err);
    r = r ? r : tt_json_read(rq->arena, text, &doc, err);
    r = r ? r
          : terraform_unpack(rq->arena, tt_json_get_str(yyjson_doc_get_root(doc), "content"),
                             &state, err);
    if (r) {
        return r;
    }
    const struct tt_http_part part = {.bytes = state, .owner = rq->arena};
    api_respond_parts(rq, 200, &part, 1);
    return TT_OK;
}

static int content_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(version, rq->key);
    if (!item) {
        return api_not_found(rq, rq->path.name, err);
    }
    int r = TT_OK;
    if (!tt_str_eq_c(rq->path.resource, TERRAFORM_REVISION)) {
        r = newest_revision(rq, version, item, &item, err);
    }
    return r ? r : item ? respond_content(rq, item, err) : no_content(rq, err);
}

static int handle_read(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_read_version(rq, content_from);
    return TT_OK;
}

/* ---- routing ---- */

/* The method and subresource that a request is rewritten to. */
struct rewrite {
    enum tt_http_method method; /* TT_HTTP_OTHER if unsupported */
    const char *subresource;    /* with its leading '/'; "" for the object */
};

static struct rewrite find_rewrite(enum tt_http_method method, bool is_lock)
{
    static const struct rewrite none = {TT_HTTP_OTHER, ""};
    static const struct rewrite locks = {TT_HTTP_POST, "/lock"};
    static const struct rewrite unlocks = {TT_HTTP_DELETE, "/lock"};
    static const struct rewrite reads = {TT_HTTP_GET, "/content"};
    static const struct rewrite writes = {TT_HTTP_PUT, "/content"};
    static const struct rewrite deletes = {TT_HTTP_DELETE, ""};
    switch (method) {
    case TT_HTTP_LOCK:
        return locks;
    case TT_HTTP_UNLOCK:
        return unlocks;
    case TT_HTTP_GET:
        return is_lock ? none : reads;
    case TT_HTTP_POST:
    case TT_HTTP_PUT:
        return is_lock ? locks : writes;
    case TT_HTTP_DELETE:
        return is_lock ? unlocks : deletes;
    case TT_HTTP_HEAD:
    case TT_HTTP_PATCH:
    case TT_HTTP_OPTIONS:
    case TT_HTTP_OTHER:
    default:
        return none;
    }
}

static int handle_backend(struct api_request *rq, struct tt_err *err)
{
    struct tt_str name = rq->path.rest;
    struct tt_str ns = TT_STR("default");
    bool is_lock = tt_str_ends(name, TT_STR("/lock"));
    struct rewrite rewrite = find_rewrite(rq->http->method, is_lock);
    name = tt_str_head(name, name.len - (is_lock ? strlen("/lock") : 0));
    if (tt_str_find(name, '/') >= 0) {
        (void)tt_str_cut(&name, '/', &ns); /* the separator exists */
    }
    if (name.len == 0 || ns.len == 0 || tt_str_find(name, '/') >= 0) {
        return TT_FAIL(err, TT_ENOTFOUND,
                       "the address of a state is /tutti/v1/terraform/state/NAME or "
                       "/tutti/v1/terraform/state/NAMESPACE/NAME");
    }
    if (rewrite.method == TT_HTTP_OTHER) {
        return TT_FAIL(err, TT_EMETHOD, "use POST to acquire a lock and DELETE to release it");
    }
    struct tt_http_request *http = tt_arena_alloc(rq->arena, sizeof *http);
    const char *path = tt_arena_printf(
        rq->arena, "/apis/" TERRAFORM_VERSION "/namespaces/%.*s/terraformstates/%.*s%s",
        TT_STR_ARG(ns), TT_STR_ARG(name), rewrite.subresource);
    if (!http || !path) {
        return api_no_memory(err);
    }
    *http = *rq->http;
    http->method = rewrite.method;
    http->path = tt_str_c(path);
    rq->http = http;
    return api_serve(rq, err);
}

#define BACKEND(method)                                                                            \
    {                                                                                              \
        TT_API_TERRAFORM_PATH "*", method, TT_ACCESS_AUTHENTICATED, handle_backend                 \
    }
static const struct api_route routes[] = {
    BACKEND(TT_HTTP_GET),    BACKEND(TT_HTTP_POST), BACKEND(TT_HTTP_PUT),
    BACKEND(TT_HTTP_DELETE), BACKEND(TT_HTTP_LOCK), BACKEND(TT_HTTP_UNLOCK),
};
static const struct api_operation operations[] = {
    {TT_VERB_GET, "content", TERRAFORM_GROUP, handle_read},
    {TT_VERB_UPDATE, "content", TERRAFORM_GROUP, terraform_handle_write},
    {TT_VERB_CREATE, "lock", TERRAFORM_GROUP, terraform_handle_lock},
    {TT_VERB_DELETE, "lock", TERRAFORM_GROUP, terraform_handle_unlock},
};
const struct api_feature api_terraform_feature = {.name = "Terraform states",
                                                  API_ROUTES(routes),
                                                  API_OPERATIONS(operations),
                                                  .allows_basic_auth = true};
