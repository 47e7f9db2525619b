/* Maps a large Service's store key to a JSON summary of one revision. A summary is a subset of the
 * Service, so the size of the store limits the size of the cache. */
#include "reconciler/containers/network/service_cache.h"

#include "base/mem.h"
#include "lib/json/build.h"
#include "model/kinds/network/service_address.h"
#include "model/object/keys.h"
#include "reconciler/containers/revision_cache.h"
#include "reconciler/engine/condition.h"

#define PREFIX "o/core/services/"
enum { CACHED_SIZE_MIN = 4 << 10, FIELD_SIZE_MAX = 64 };

struct entry {
    struct revision_entry header;
    struct tt_buf summary; /* empty: the Service is skipped */
};
struct scan {
    struct tt_map *cache;
    struct tt_pass *pass;
    struct tt_arena *scratch; /* reset after each Service */
    int (*each)(void *ctx, const struct tt_view *service, struct tt_err *err);
    void *ctx;
};

static void free_entry(void *value)
{
    tt_buf_fini(&((struct entry *)value)->summary);
    tt_free(value);
}

struct tt_map *service_cache_new(void)
{
    return revision_cache_new(free_entry);
}

static bool may_be_balancer(const struct tt_item *item)
{
    return item->value.codec != TT_CODEC_JSON ||
           tt_str_find_str(item->value.bytes, TT_STR("LoadBalancer")) >= 0;
}

/* Returns a string field, or a placeholder if it is longer than any valid value. */
static struct tt_str short_field(const struct tt_view *service, const char *dotted)
{
    struct tt_str text = tt_view_str(service, dotted);
    return text.len > FIELD_SIZE_MAX ? TT_STR("invalid") : text;
}

/* Returns the fields that the controller reads, or NULL if the document's arena is full. */
static yyjson_mut_val *summarize(const struct tt_view *service, yyjson_mut_doc *doc)
{
    yyjson_mut_val *ports = yyjson_mut_arr(doc), *conditions = yyjson_mut_arr(doc);
    yyjson_val *condition = tt_view_condition(service, TT_BALANCER_CONDITION), *port;
    yyjson_val *annotations = tt_json_get(service->root, "metadata.annotations");
    bool ok = ports != NULL && conditions != NULL &&
              (condition == NULL ||
               yyjson_mut_arr_append(conditions, yyjson_val_mut_copy(doc, condition)));
    size_t index, count;
    yyjson_arr_foreach(tt_json_get(service->root, "spec.ports"), index, count, port)
    {
        ok = ok &&
             (index >= TT_SERVICE_PORTS_MAX ||
              yyjson_mut_arr_append(ports, TT_JSON_BUILD(doc, "{port: %?, protocol: %?}",
                                                         TT_IN(yyjson_obj_get(port, "port")),
                                                         TT_IN(yyjson_obj_get(port, "protocol")))));
    }
    bool has_class = tt_json_get(service->root, "spec.loadBalancerClass") != NULL;
    yyjson_mut_val *claims = yyjson_mut_obj(doc);
    struct tt_str claimed = tt_json_str_of(yyjson_obj_get(annotations, TT_CLAIMS_ANNOTATION));
    if (!ok || (claimed.len > 0 && !yyjson_mut_obj_add_strn(doc, claims, TT_CLAIMS_ANNOTATION,
                                                            claimed.ptr, claimed.len))) {
        return NULL;
    }
    return TT_JSON_BUILD(
        doc,
        "{metadata: {annotations: %}, spec: {type: %, loadBalancerClass: %?, loadBalancerIP: %, "
        "externalTrafficPolicy: %, ports: %}, status: {conditions: %, loadBalancer: "
        "{ingress: %?}}}",
        TT_IN(claims), TT_IN(short_field(service, "spec.type")), TT_IN(has_class),
        TT_IN(short_field(service, "spec.loadBalancerIP")),
        TT_IN(short_field(service, "spec.externalTrafficPolicy")), TT_IN(ports), TT_IN(conditions),
        TT_IN(tt_json_get(service->root, "status.loadBalancer.ingress")));
}

/* Caches the Service and returns its entry, or NULL if it cannot be cached. */
static const struct entry *add_entry(const struct scan *scan, const struct tt_item *item)
{
    struct entry *entry = TT_NEW(struct entry);
    tt_buf_init(&entry->summary, item->value.bytes.len);
    bool ok = true;
    if (may_be_balancer(item)) {
        struct tt_view view;
        ok = tt_pass_peek(scan->pass, item, &view, NULL) == TT_OK && view.root != NULL;
        yyjson_mut_val *summary = ok ? summarize(&view, tt_json_new(scan->scratch)) : NULL;
        if (summary != NULL) {
            tt_json_mut_write(&entry->summary, summary);
        }
        ok = summary != NULL && tt_buf_ok(&entry->summary);
    }
    if (!ok || revision_cache_set(scan->cache, item, &entry->header, NULL) != TT_OK) {
        free_entry(entry);
        return NULL;
    }
    return entry;
}

/* Stores the Service or its summary in *ret_view. Its item is NULL if the Service is skipped. */
static int read_service(const struct scan *scan, const struct tt_item *item,
                        const struct entry *entry, struct tt_view *ret_view, struct tt_err *err)
{
    if (entry == NULL && item->value.bytes.len >= CACHED_SIZE_MIN) {
        entry = add_entry(scan, item);
    }
    *ret_view = (struct tt_view){.item = NULL};
    if (entry == NULL) {
        return may_be_balancer(item) ? tt_pass_peek(scan->pass, item, ret_view, err) : TT_OK;
    }
    struct tt_str summary = tt_buf_view(&entry->summary);
    if (summary.len == 0) {
        return TT_OK;
    }
    yyjson_doc *doc;
    tt_arena_reset(scan->scratch);
    int r = tt_json_read(scan->scratch, summary, &doc, err);
    if (r == TT_OK) {
        *ret_view = (struct tt_view){.item = item, .root = yyjson_doc_get_root(doc)};
        (void)tt_key_parse(item->key, &ret_view->ref); /* it was parsed with the Service */
    }
    return r;
}

static int visit_service(void *ctx, const struct tt_item *item, const void *entry,
                         struct tt_err *err)
{
    const struct scan *scan = ctx;
    struct tt_view view;
    int r = read_service(scan, item, entry, &view, err);
    if (r == TT_OK && view.item != NULL) {
        r = scan->each(scan->ctx, &view, err);
    }
    tt_arena_reset(scan->scratch);
    return r;
}

int service_cache_each(struct tt_map *cache, struct tt_pass *pass,
                       int (*each)(void *ctx, const struct tt_view *service, struct tt_err *err),
                       void *ctx, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    struct scan scan = {cache, pass, scratch, each, ctx};
    return revision_cache_each(cache, pass->version, TT_STR(PREFIX), visit_service, &scan, err);
}
