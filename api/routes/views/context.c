/* Implements the reader of views on one version of the store. Each get and list is authorized as
 * the same request of the caller would be, before the store is consulted. The work of one rendering
 * is limited, because the thread also serves other tenants. Bytes alone are no limit: a tenant
 * controls the cost of authorizing a read, and that of evaluating an object. */
#include "api/routes/views/view.h"

#include "api/admission/seal.h"
#include "api/serve/worker.h"
#include "base/intmath.h"
#include "lib/http/uri.h"
#include "model/patch/three_way.h"

enum {
    WORK_MAX = 64 << 20,
    TIME_MAX_MS = 1000,
    NS_PER_MS = 1000000,
    ITEM_WORK = 64,       /* for each visit to the store, in addition to its bytes */
    SEARCH_DISCOUNT = 16, /* searching text is this much cheaper than parsing it */
    CHUNK_SIZE = 64 << 10,
    ARENA_SIZE_MAX = 128 << 20,
    LIST_SIZE_MAX = 24 << 20,
};

void api_view_sources_add(struct api_view_sources *sources, struct tt_str key)
{
    unsigned slashes = tt_str_starts(key, TT_STR("o/")) ? 3 : 2;
    uint32_t hash = 0;
    for (size_t i = 0; i < key.len && slashes > 0; i++) {
        slashes -= key.ptr[i] == '/';
        hash = (hash * 31 + (unsigned char)key.ptr[i]) % 509;
    }
    sources->bits[hash / 64] |= UINT64_C(1) << hash % 64;
}

void api_view_depend(struct api_view_context *view, struct tt_str key)
{
    api_view_sources_add(&view->sources, key);
}

struct tt_str api_view_parameter(struct api_view_context *view, const char *name)
{
    struct tt_query query;
    const struct tt_str *value =
        tt_query_parse(view->rq->http->query, view->arena, &query, NULL) == TT_OK
            ? tt_query_get(&query, name)
            : NULL;
    return value != NULL ? *value : TT_STR("");
}

int api_view_authorize(struct api_view_context *view, const struct tt_auth_request *request,
                       struct tt_err *err)
{
    const struct tt_auth_basis basis = {view->version, api_rbac_index(view->rq->worker)};
    view->work += ITEM_WORK;
    return tt_authorize(&view->rq->subject, request, &basis, NULL, err);
}

void api_view_limit(struct api_view_context *view, size_t work, uint64_t time_ms)
{
    view->work_max = tt_size_min(view->work + work, WORK_MAX);
    view->deadline_ns = tt_u64_min(tt_clock_thread_ns() + time_ms * NS_PER_MS,
                                   view->began_ns + (uint64_t)TIME_MAX_MS * NS_PER_MS);
    view->check_ns = 0;
}

/* Reads the thread's clock, which takes a system call, only if the deadline may have passed. */
static bool is_exhausted(void *ctx)
{
    struct api_view_context *view = ctx;
    uint64_t now_ns = tt_clock_ns(tt_clock_real());
    if (now_ns >= view->check_ns) {
        uint64_t used_ns = tt_u64_min(tt_clock_thread_ns(), view->deadline_ns);
        view->check_ns = now_ns + (view->deadline_ns - used_ns);
    }
    return now_ns >= view->check_ns;
}

/* Fails with `cause`, and names the namespace that accounts for much of the work, if one does. */
static int exceed_limit(const struct api_view_context *view, const char *cause, struct tt_err *err)
{
    return view->largest_size > view->work / 4
               ? TT_FAIL(err, TT_ETOOLARGE,
                         "%s; the namespace %.*s has the most data: delete its large objects, or "
                         "query the other namespaces one at a time",
                         cause, TT_STR_ARG(view->largest_ns))
               : TT_FAIL(err, TT_ETOOLARGE, "%s", cause);
}

int api_view_check_time(struct api_view_context *view, struct tt_err *err)
{
    return is_exhausted(view) ? exceed_limit(view, "the view needs too much CPU time", err) : TT_OK;
}

static int charge(struct api_view_context *view, size_t size, struct tt_err *err)
{
    view->work += ITEM_WORK + size;
    if (view->work <= view->work_max) {
        return api_view_check_time(view, err);
    }
    TT_AUTO_FREE char *cause =
        tt_xasprintf("the view needs more than %zu MiB of objects", view->work_max >> 20);
    return exceed_limit(view, cause, err);
}

/* Authorizes a get, or a list if `name` is NULL, and appends the key or prefix to read. */
static int locate(struct api_view_context *view, const struct tt_kind *kind, struct tt_str ns,
                  const struct tt_str *name, struct tt_buf *key, struct tt_err *err)
{
    const struct tt_kind *stored = tt_kind_stored(kind);
    const struct tt_object_ref ref = {stored->group, stored->plural,
                                      kind->namespaced && ns.len > 0 ? ns : TT_STR(""),
                                      name != NULL ? *name : TT_STR("")};
    const struct tt_auth_request request = {.verb = name != NULL ? TT_VERB_GET : TT_VERB_LIST,
                                            .group = kind->group,
                                            .resource = kind->plural,
                                            .ns = ref.ns,
                                            .name = ref.name};
    int r = api_view_authorize(view, &request, err);
    if (r != TT_OK) {
        return r;
    }
    r = name != NULL ? tt_key_object(key, &ref, err) : tt_key_list_prefix(key, &ref, err);
    api_view_depend(view, tt_buf_view(key));
    return r;
}

/* Empties the values of a Secret, and its annotations, which may hold a copy of them. */
static void redact(yyjson_val *secret)
{
    static const char *const maps[] = {"data", "metadata.annotations"};
    yyjson_val *key, *value;
    size_t i, n;
    for (size_t map = 0; map < sizeof maps / sizeof maps[0]; map++) {
        yyjson_obj_foreach(tt_json_get(secret, maps[map]), i, n, key, value)
        {
            if (map == 0 || !tt_str_eq_c(tt_json_str_of(key), TT_STACK_ANNOTATION)) {
                (void)yyjson_set_strn(value, "", 0);
            }
        }
    }
}

static int parse(struct api_view_context *view, const struct tt_kind *kind,
                 const struct tt_item *item, struct tt_arena *arena, yyjson_val **ret_object,
                 struct tt_err *err)
{
    const struct tt_sealer *sealer = view->rq->worker->api->config.sealer;
    uint32_t splice = item->value.splice;
    struct tt_str text;
    yyjson_doc *doc = NULL;
    int r = charge(view, item->value.bytes.len, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_item_text(item, sealer, arena, &text, err);
    if (r != TT_OK) {
        return r;
    }
    text = tt_object_text(kind, arena, text, item->mod_revision, &splice);
    r = text.len > 0 ? tt_json_read(arena, text, &doc, err) : api_no_memory(err);
    *ret_object = yyjson_doc_get_root(doc);
    if (kind->group.len == 0 && tt_str_eq_c(kind->plural, "secrets")) {
        redact(*ret_object);
    }
    return r;
}

static int read_object(void *ctx, const struct tt_object_id *id, yyjson_val **ret_object,
                       struct tt_err *err)
{
    struct api_view_context *view = ctx;
    const struct tt_kind *kind = tt_view_kind(view->reader.kinds, id);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    *ret_object = NULL;
    if (kind == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "no matches for kind \"%.*s\"%s%.*s",
                       TT_STR_ARG(id->kind), id->api_version.len > 0 ? " in version " : "",
                       TT_STR_ARG(id->api_version));
    }
    if (id->name.len == 0 || tt_str_find(id->name, '/') >= 0) {
        return TT_OK; /* no object has such a name */
    }
    int r = api_view_check_time(view, err);
    if (r != TT_OK) {
        return r;
    }
    r = locate(view, kind, id->ns, &id->name, &key, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_item *item = tt_version_get(view->version, tt_buf_view(&key));
    return item != NULL ? parse(view, kind, item, view->arena, ret_object, err)
                        : charge(view, 0, err);
}

/* The key range and the selectors of a list. */
struct range {
    const struct tt_kind *kind;
    struct tt_str from, to; /* in the view's arena */
    const struct tt_label_selector *labels;
    const struct tt_field_selector *fields;
};

static int find_range(struct api_view_context *view, const struct tt_view_list *list,
                      struct range *ret_range, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    *ret_range = (struct range){.kind = tt_view_list_kind(view->reader.kinds, list)};
    if (ret_range->kind == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server does not serve %.*s",
                       TT_STR_ARG(list->plural));
    }
    int r = locate(view, ret_range->kind, list->ns, NULL, &key, err);
    if (r != TT_OK) {
        return r;
    }
    char *from = tt_arena_strndup(view->arena, key.ptr, key.len);
    char *to = tt_arena_strndup(view->arena, key.ptr, key.len);
    if (from == NULL || to == NULL) {
        return api_no_memory(err);
    }
    to[key.len - 1]++; /* a prefix ends with '/' */
    ret_range->from = tt_str(from, key.len);
    ret_range->to = tt_str(to, key.len);
    r = tt_label_selector_parse(view->arena, list->labels.len > 0 ? list->labels : TT_STR(""),
                                &ret_range->labels, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_field_selector_parse(view->arena, list->fields.len > 0 ? list->fields : TT_STR(""),
                                   &ret_range->fields, err);
}

/* The bytes that a list across namespaces has parsed in its current namespace. */
struct usage {
    struct tt_str ns;
    size_t size;
};

static void record_usage(struct api_view_context *view, const struct range *range,
                         const struct tt_item *item, struct usage *usage)
{
    struct tt_str rest = tt_str_skip(item->key, range->from.len), ns = TT_STR("");
    (void)tt_str_cut(&rest, '/', &ns);
    *usage =
        (struct usage){ns, (tt_str_eq(ns, usage->ns) ? usage->size : 0) + item->value.bytes.len};
    if (usage->size > view->largest_size) {
        view->largest_ns = ns;
        view->largest_size = usage->size;
    }
}

static int visit_objects(void *ctx, const struct tt_view_list *list, tt_view_visit visit,
                         void *visit_ctx, struct tt_err *err)
{
    struct api_view_context *view = ctx;
    TT_AUTO(tt_scan) scan = NULL;
    struct range range;
    struct usage usage = {.ns = TT_STR("")};
    int r = api_view_check_time(view, err);
    if (r != TT_OK) {
        return r;
    }
    r = find_range(view, list, &range, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(CHUNK_SIZE, ARENA_SIZE_MAX);
    r = tt_scan_new(view->version, range.from, range.to, 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        yyjson_val *object = NULL;
        if (list->mentions.len > 0 && item->value.codec == TT_CODEC_JSON &&
            tt_str_find_str(item->value.bytes, list->mentions) < 0) {
            r = charge(view, item->value.bytes.len / SEARCH_DISCOUNT, err);
            continue;
        }
        if (range.kind->namespaced && list->ns.len == 0) {
            record_usage(view, &range, item, &usage);
        }
        tt_arena_reset(scratch);
        r = parse(view, range.kind, item, scratch, &object, err);
        if (r == TT_OK && tt_field_selector_match(range.fields, object) &&
            tt_label_selector_imatch(range.labels, tt_json_get(object, "metadata.labels"))) {
            r = visit(visit_ctx, object, err);
        }
    }
    return r;
}

static int append_item(void *ctx, yyjson_val *object, struct tt_err *err)
{
    struct tt_buf *items = ctx;
    tt_buf_c(items, items->len > 1 ? "," : "");
    tt_json_write(items, object);
    return tt_buf_ok(items)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "the list is larger than %d MiB", LIST_SIZE_MAX >> 20);
}

static int read_list(void *ctx, const struct tt_view_list *list, yyjson_val **ret_items,
                     struct tt_err *err)
{
    struct api_view_context *view = ctx;
    TT_AUTO_BUF struct tt_buf items;
    yyjson_doc *doc = NULL;
    *ret_items = NULL;
    tt_buf_init(&items, LIST_SIZE_MAX);
    tt_buf_char(&items, '[');
    int r = visit_objects(view, list, append_item, &items, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_char(&items, ']');
    view->work += items.len;
    r = tt_json_read_large(view->arena, tt_buf_view(&items), LIST_SIZE_MAX, &doc, err);
    *ret_items = yyjson_doc_get_root(doc);
    return r;
}

static int count_objects(void *ctx, const struct tt_view_list *list, uint64_t *ret_count,
                         struct tt_err *err)
{
    struct api_view_context *view = ctx;
    struct range range;
    int r = find_range(view, list, &range, err);
    *ret_count = r == TT_OK ? tt_version_count_range(view->version, range.from, range.to) : 0;
    return r;
}

int api_view_object(struct api_view_context *view, yyjson_val **ret_object, struct tt_err *err)
{
    int r = read_object(view, &view->id, ret_object, err);
    return r == TT_OK && *ret_object == NULL ? api_not_found(view->rq, view->id.name, err) : r;
}

void api_view_context_init(struct api_view_context *view, struct api_request *rq,
                           struct tt_version *version, const struct tt_kinds *kinds)
{
    *view = (struct api_view_context){.reader = {read_object, read_list, visit_objects,
                                                 count_objects, is_exhausted, view, kinds,
                                                 tt_clock_wall_ms(rq->worker->api->config.clock)},
                                      .rq = rq,
                                      .version = version,
                                      .began_ns = tt_clock_thread_ns(),
                                      .arena = tt_arena_new(CHUNK_SIZE, ARENA_SIZE_MAX)};
    api_view_limit(view, WORK_MAX, TIME_MAX_MS);
    if (rq->kind != NULL) {
        view->id = (struct tt_object_id){rq->kind->api_version, rq->kind->kind, rq->path.ns,
                                         rq->path.name};
    }
}
