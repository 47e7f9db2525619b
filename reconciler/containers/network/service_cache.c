/* Maps a large Service's store key to a JSON summary of one revision. A summary is a subset of the
 * Service, so the size of the store limits the size of the cache. */
#include "reconciler/containers/network/service_cache.h"

#include "base/mem.h"
#include "lib/json/build.h"
#include "model/kinds/network/service_address.h"
#include "model/object/keys.h"
#include "reconciler/engine/condition.h"

#define PREFIX "o/core/services/"
enum { SERVICES_MAX = 1 << 20, CACHED_SIZE_MIN = 4 << 10, FIELD_SIZE_MAX = 64 };

struct entry {
    uint64_t revision;
    struct tt_buf summary; /* empty: the Service is skipped */
};

static void free_entry(void *value)
{
    tt_buf_fini(&((struct entry *)value)->summary);
    tt_free(value);
}

struct tt_map *service_cache_new(void)
{
    return tt_map_new(SERVICES_MAX, free_entry);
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
             (index >= TT_BALANCER_PORTS_MAX ||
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

/* Returns the entry for the item's revision, or NULL if the Service cannot be cached. */
static const struct entry *find_entry(struct tt_map *cache, struct tt_pass *pass,
                                      const struct tt_item *item, struct tt_arena *scratch)
{
    struct entry *entry = tt_map_get(cache, item->key);
    if (entry != NULL && entry->revision == item->mod_revision) {
        return entry;
    }
    entry = TT_NEW(struct entry);
    entry->revision = item->mod_revision;
    tt_buf_init(&entry->summary, item->value.bytes.len);
    bool ok = true;
    if (may_be_balancer(item)) {
        struct tt_view view;
        ok = tt_pass_peek(pass, item, &view, NULL) == TT_OK && view.root != NULL;
        yyjson_mut_val *summary = ok ? summarize(&view, tt_json_new(scratch)) : NULL;
        if (summary != NULL) {
            tt_json_mut_write(&entry->summary, summary);
        }
        ok = summary != NULL && tt_buf_ok(&entry->summary);
    }
    if (!ok || tt_map_set(cache, item->key, entry, NULL) != TT_OK) {
        free_entry(entry);
        return NULL;
    }
    return entry;
}

/* Stores the Service or its summary in *ret_view. Its item is NULL if the Service is skipped. */
static int read_service(struct tt_map *cache, struct tt_pass *pass, const struct tt_item *item,
                        struct tt_arena *scratch, struct tt_view *ret_view, struct tt_err *err)
{
    const struct entry *entry =
        item->value.bytes.len >= CACHED_SIZE_MIN ? find_entry(cache, pass, item, scratch) : NULL;
    *ret_view = (struct tt_view){.item = NULL};
    if (entry == NULL) {
        return may_be_balancer(item) ? tt_pass_peek(pass, item, ret_view, err) : TT_OK;
    }
    struct tt_str summary = tt_buf_view(&entry->summary);
    if (summary.len == 0) {
        return TT_OK;
    }
    yyjson_doc *doc;
    tt_arena_reset(scratch);
    int r = tt_json_read(scratch, summary, &doc, err);
    if (r == TT_OK) {
        *ret_view = (struct tt_view){.item = item, .root = yyjson_doc_get_root(doc)};
        (void)tt_key_parse(item->key, &ret_view->ref); /* it was parsed with the Service */
    }
    return r;
}

static void remove_outdated(struct tt_map *cache, const struct tt_version *version)
{
    struct tt_str key;
    void *value;
    for (size_t i = 0; tt_map_next(cache, &i, &key, &value);) {
        const struct tt_item *item = tt_version_get(version, key);
        if (item == NULL || item->mod_revision != ((const struct entry *)value)->revision) {
            (void)tt_map_remove(cache, key); /* present */
        }
    }
}

int service_cache_each(struct tt_map *cache, struct tt_pass *pass,
                       int (*each)(void *ctx, const struct tt_view *service, struct tt_err *err),
                       void *ctx, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(16 << 10, TT_PASS_ARENA_MAX);
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    tt_key_prefix_end(TT_STR(PREFIX), &end);
    remove_outdated(cache, pass->version);
    int r = tt_scan_new(pass->version, TT_STR(PREFIX), tt_buf_view(&end), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_view view;
        r = read_service(cache, pass, item, scratch, &view, err);
        r = r == TT_OK && view.item != NULL ? each(ctx, &view, err) : r;
        tt_arena_reset(scratch);
    }
    return r;
}
