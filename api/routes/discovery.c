/* Serves discovery, OpenAPI and /version. The documents are derived from the registry, and each
 * worker caches them per registry generation.
 *
 * Happy path: the aggregated documents and the most recent OpenAPI documents are kept as shared
 * bytes and sent without copying. OpenAPI documents have an ETag, so that a client downloads each
 * only once. Failure: 404 for an unknown group or version. */
#include "model/render/discovery.h"

#include "api/routes/aggregation/aggregation.h"
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "model/render/openapi.h"

enum { DISCOVERY_SIZE_MAX = 4 << 20, OPENAPI_CACHE_MAX = 4 };

struct document {
    struct tt_bytes *bytes; /* NULL if not built */
    uint64_t generation;    /* of the kinds it was built from */
};
struct openapi_entry {
    char path[384]; /* "apis/apps/v1" */
    struct document document;
    uint64_t used; /* time of last use, for LRU eviction */
};
/* Per-worker cache. */
struct documents {
    struct document aggregated[4];                   /* /api, /apis: v2 and v2beta1 */
    struct openapi_entry openapi[OPENAPI_CACHE_MAX]; /* built on demand */
    uint64_t openapi_uses;                           /* counter that supplies `used` */
};

static struct documents *documents_of(const struct api_request *rq)
{
    return api_state(rq->worker, &api_discovery_feature);
}

static void release_bytes(const void *owner)
{
    tt_bytes_unref((struct tt_bytes *)(uintptr_t)owner);
}

/* Responds with shared bytes, without copying them. */
static void respond_shared(struct api_request *rq, const char *content_type, struct tt_bytes *bytes,
                           struct tt_str etag)
{
    struct tt_http_header headers[3] = {
        {TT_STR("content-type"), tt_str_c(content_type)},
        {TT_STR("etag"), etag},
        {TT_STR("cache-control"), TT_STR("public, max-age=31536000, immutable")},
    };
    struct tt_http_part part = {.bytes = tt_str((const char *)bytes->ptr, bytes->size),
                                .owner = tt_bytes_ref(bytes),
                                .release = release_bytes};
    struct tt_http_exchange *ex = rq->ex;
    size_t header_count = etag.len == 0 ? 1 : rq->query.hash.len > 0 ? 3 : 2;
    api_request_end(rq, 200);
    tt_http_respond(ex, 200, headers, header_count, &part, 1);
}

static int respond_buf(struct api_request *rq, const struct tt_buf *buf, struct tt_err *err)
{
    if (!tt_buf_ok(buf)) {
        return api_no_memory(err);
    }
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

static int unknown(struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
}

/* ---- discovery ---- */

static bool accepts_aggregated(struct tt_str accept, const char **ret_version)
{
    *ret_version = "v2";
    if (tt_str_find_str(accept, TT_STR("as=APIGroupDiscoveryList")) < 0) {
        return false;
    }
    struct tt_str alternative;
    while (accept.len > 0 && tt_str_cut(&accept, ',', &alternative)) {
        if (tt_str_find_str(alternative, TT_STR("as=APIGroupDiscoveryList")) < 0) {
            return false; /* plain JSON is preferred */
        }
        if (tt_str_find_str(alternative, TT_STR("v=v2beta1")) >= 0) {
            *ret_version = "v2beta1";
            return true;
        }
        if (tt_str_find_str(alternative, TT_STR("v=v2")) >= 0) {
            return true;
        }
    }
    return false;
}

static struct tt_bytes *aggregated(struct api_request *rq, bool core, const char *version)
{
    bool beta = strcmp(version, "v2") != 0;
    struct document *document = &documents_of(rq)->aggregated[(core ? 0 : 2) + (beta ? 1 : 0)];
    uint64_t generation = tt_kinds_generation(rq->kinds);
    if (!document->bytes || document->generation != generation) {
        TT_AUTO_BUF struct tt_buf buf;
        tt_buf_init(&buf, DISCOVERY_SIZE_MAX);
        tt_discovery_aggregated(&buf, rq->kinds, core, version);
        tt_bytes_unref(document->bytes);
        document->bytes = tt_buf_ok(&buf) ? tt_bytes_new(buf.ptr, buf.len) : NULL;
        document->generation = generation;
    }
    return document->bytes;
}

/* Responds with the aggregated discovery document. */
static int respond_aggregated(struct api_request *rq, bool core, const char *version,
                              struct tt_err *err)
{
    struct tt_bytes *bytes = aggregated(rq, core, version);
    char *type = tt_arena_printf(
        rq->arena, "application/json;g=apidiscovery.k8s.io;v=%s;as=APIGroupDiscoveryList", version);
    if (!bytes || !type) {
        return api_no_memory(err);
    }
    if (core || !aggregation_is_used(rq)) {
        respond_shared(rq, type, bytes, TT_STR(""));
        return TT_OK;
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_buf_append(buf, bytes->ptr, bytes->size);
    int r = aggregation_extend(rq, AGGREGATION_DISCOVERY, buf, err);
    if (r != TT_OK || !tt_buf_ok(buf)) {
        return r != TT_OK ? r : api_no_memory(err);
    }
    api_respond_typed(rq, 200, type, tt_buf_view(buf));
    return TT_OK;
}

static int handle_core_versions(struct api_request *rq, struct tt_err *err)
{
    const char *version;
    struct tt_buf *buf = &rq->worker->text;
    if (accepts_aggregated(rq->http->accept, &version)) {
        return respond_aggregated(rq, true, version, err);
    }
    tt_buf_reset(buf);
    tt_discovery_api_versions(buf, rq->http->authority);
    return respond_buf(rq, buf, err);
}

static int handle_groups(struct api_request *rq, struct tt_err *err)
{
    if (api_kinds_defer(rq)) {
        return TT_OK;
    }
    const char *version;
    struct tt_buf *buf = &rq->worker->text;
    if (accepts_aggregated(rq->http->accept, &version)) {
        return respond_aggregated(rq, false, version, err);
    }
    tt_buf_reset(buf);
    tt_discovery_group_list(buf, rq->kinds);
    int r = aggregation_extend(rq, AGGREGATION_GROUP_LIST, buf, err);
    return r != TT_OK ? r : respond_buf(rq, buf, err);
}

/* /api/VERSION, /apis/GROUP, /apis/GROUP/VERSION */
static int handle_group(struct api_request *rq, struct tt_err *err)
{
    if (api_kinds_defer(rq)) {
        return TT_OK;
    }
    const struct api_path *path = &rq->path;
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    if (path->version.len == 0) {
        (void)tt_discovery_group(buf, rq->kinds, path->group); /* writes nothing if unknown */
        int r = aggregation_extend(rq, AGGREGATION_GROUP, buf, err);
        return r != TT_OK ? r : buf->len > 0 ? respond_buf(rq, buf, err) : unknown(err);
    }
    if (tt_discovery_resource_list(buf, rq->kinds, path->group, path->version)) {
        return respond_buf(rq, buf, err);
    }
    return aggregation_serves(rq, path->group, path->version)
               ? aggregation_forward_document(rq, "/apis", path->group, path->version, err)
               : unknown(err);
}

/* ---- OpenAPI ---- */

static struct openapi_entry *openapi_slot(struct documents *documents, struct tt_str path,
                                          uint64_t generation)
{
    struct openapi_entry *oldest = &documents->openapi[0];
    for (unsigned i = 0; i < OPENAPI_CACHE_MAX; i++) {
        struct openapi_entry *entry = &documents->openapi[i];
        if (entry->document.bytes && entry->document.generation == generation &&
            tt_str_eq_c(path, entry->path)) {
            return entry;
        }
        if (entry->used < oldest->used) {
            oldest = entry;
        }
    }
    tt_bytes_unref(oldest->document.bytes);
    oldest->document.bytes = NULL;
    return oldest;
}

static struct tt_bytes *openapi_document(struct api_request *rq, struct tt_str path)
{
    struct documents *documents = documents_of(rq);
    uint64_t generation = tt_kinds_generation(rq->kinds);
    struct openapi_entry *entry = openapi_slot(documents, path, generation);
    TT_ASSERT(entry != NULL); /* there is always an LRU entry */
    entry->used = ++documents->openapi_uses;
    if (!entry->document.bytes && path.len < sizeof entry->path) {
        TT_AUTO_BUF struct tt_buf buf;
        tt_buf_init(&buf, TT_OPENAPI_SIZE_MAX);
        if (!tt_openapi_document(&buf, rq->kinds, path) || !tt_buf_ok(&buf)) {
            return NULL;
        }
        entry->document.bytes = tt_bytes_new(buf.ptr, buf.len);
        entry->document.generation = generation;
        memcpy(entry->path, path.ptr, path.len);
        entry->path[path.len] = '\0';
    }
    return entry->document.bytes;
}

static void respond_not_modified(struct api_request *rq, struct tt_str etag)
{
    struct tt_http_header header = {TT_STR("etag"), etag};
    struct tt_http_exchange *ex = rq->ex;
    api_request_end(rq, 304);
    tt_http_respond(ex, 304, &header, 1, NULL, 0);
}

static int handle_openapi_index(struct api_request *rq, struct tt_err *err)
{
    if (api_kinds_defer(rq)) {
        return TT_OK;
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_openapi_index(buf, rq->kinds);
    int r = aggregation_extend(rq, AGGREGATION_OPENAPI, buf, err);
    return r != TT_OK ? r : respond_buf(rq, buf, err);
}

static int forward_openapi(struct api_request *rq, struct tt_err *err)
{
    struct tt_str version = rq->path.rest, apis, group;
    return tt_str_cut(&version, '/', &apis) && tt_str_eq_c(apis, "apis") &&
                   tt_str_cut(&version, '/', &group) && version.len > 0 &&
                   aggregation_serves(rq, group, version)
               ? aggregation_forward_document(rq, "/openapi/v3/apis", group, version, err)
               : unknown(err);
}

static int handle_openapi(struct api_request *rq, struct tt_err *err)
{
    if (api_kinds_defer(rq)) {
        return TT_OK;
    }
    char hash[TT_OPENAPI_HASH_SIZE];
    if (!tt_openapi_hash(rq->kinds, rq->path.rest, hash)) {
        return forward_openapi(rq, err);
    }
    char *etag = tt_arena_printf(rq->arena, "\"%s\"", hash);
    if (!etag) {
        return api_no_memory(err);
    }
    if (tt_str_eq_c(rq->http->if_none_match, etag)) {
        respond_not_modified(rq, tt_str_c(etag));
        return TT_OK;
    }
    struct tt_bytes *bytes = openapi_document(rq, rq->path.rest);
    if (!bytes) {
        return api_no_memory(err);
    }
    respond_shared(rq, "application/json", bytes, tt_str_c(etag));
    return TT_OK;
}

/* ---- version ---- */

static int handle_version(struct api_request *rq, struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "major", "1"); /* the Kubernetes API level that clients adapt to */
    tt_json_c(&w, "minor", "32");
    char *version = tt_arena_printf(rq->arena, "v1.32.0+tutti.%s", rq->worker->api->config.version);
    tt_json_c(&w, "gitVersion", version ? version : "v1.32.0");
    tt_json_c(&w, "gitCommit", "");
    tt_json_c(&w, "gitTreeState", "clean");
    tt_json_c(&w, "buildDate", "1970-01-01T00:00:00Z");
    tt_json_c(&w, "goVersion", "none");
    tt_json_c(&w, "compiler", "gcc");
#ifdef __aarch64__
    tt_json_c(&w, "platform", "linux/arm64");
#else
    tt_json_c(&w, "platform", "linux/amd64");
#endif
    tt_json_object_end(&w);
    return respond_buf(rq, buf, err);
}

/* ---- feature ---- */

static int open_documents(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)worker;
    (void)err;
    *ret_state = TT_NEW(struct documents);
    return TT_OK;
}

static void free_documents(void *state)
{
    struct documents *documents = state;
    for (size_t i = 0; i < sizeof documents->aggregated / sizeof documents->aggregated[0]; i++) {
        tt_bytes_unref(documents->aggregated[i].bytes);
    }
    for (size_t i = 0; i < OPENAPI_CACHE_MAX; i++) {
        tt_bytes_unref(documents->openapi[i].document.bytes);
    }
    tt_free(documents);
}

static const struct api_route routes[] = {
    {"/version", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_version},
    {"/api", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_core_versions},
    {"/api/*", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_group},
    {"/apis", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_groups},
    {"/apis/*", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_group},
    {"/openapi/v3", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_openapi_index},
    {"/openapi/v3/*", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_openapi},
};
const struct api_feature api_discovery_feature = {
    .name = "discovery", API_ROUTES(routes), .open = open_documents, .free = free_documents};
