/* Maps a pod's store key to its fields at one revision. An entry is smaller than its pod. */
#include "reconciler/containers/network/peer_cache.h"

#include "base/cidr.h"
#include "base/mem.h"
#include "reconciler/containers/revision_cache.h"

#define PREFIX "o/core/pods/"

struct entry {
    struct revision_entry header;
    uint32_t address;
    uint32_t size; /* of `json`; 0: the pod has no network */
    char json[];
};
struct scan {
    struct tt_map *cache;
    struct tt_pass *pass;
    cached_peer_fn *each;
    void *ctx;
};

bool pod_has_network(const struct tt_view *pod, uint32_t *ret_address)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    return !yyjson_is_true(tt_json_get(pod->root, "spec.hostNetwork")) &&
           !tt_str_eq_c(phase, "Succeeded") && !tt_str_eq_c(phase, "Failed") &&
           tt_ipv4_parse(tt_view_str(pod, "status.podIP"), ret_address);
}

struct tt_map *peer_cache_new(void)
{
    return revision_cache_new(tt_free);
}

static void write_fields(const struct tt_view *pod, struct tt_buf *out)
{
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    yyjson_arr_iter containers = yyjson_arr_iter_with(tt_json_get(pod->root, "spec.containers"));
    const char *separator = "";
    tt_buf_c(out, "{\"spec\":{\"containers\":[{\"ports\":[");
    for (yyjson_val *container; (container = yyjson_arr_iter_next(&containers)) != NULL;) {
        yyjson_arr_iter ports = yyjson_arr_iter_with(yyjson_obj_get(container, "ports"));
        for (yyjson_val *port; (port = yyjson_arr_iter_next(&ports)) != NULL;) {
            if (yyjson_obj_get(port, "name") != NULL) {
                tt_buf_c(out, separator);
                tt_json_write(out, port);
                separator = ",";
            }
        }
    }
    tt_buf_c(out, "]}]}");
    if (labels != NULL) {
        tt_buf_c(out, ",\"metadata\":{\"labels\":");
        tt_json_write(out, labels);
        tt_buf_char(out, '}');
    }
    tt_buf_char(out, '}');
}

static int parse_pod(struct tt_pass *pass, const struct tt_item *item, struct entry **ret_entry,
                     struct tt_err *err)
{
    struct tt_view pod;
    uint32_t address = 0;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, TT_OBJECT_GROWN_MAX);
    int r = tt_pass_peek(pass, item, &pod, err);
    if (r != TT_OK) {
        return r;
    }
    if (pod_has_network(&pod, &address)) {
        write_fields(&pod, &json);
    }
    size_t size = tt_buf_ok(&json) ? json.len : 0; /* an omitted pod's traffic is denied */
    struct entry *entry = tt_xcalloc(1, sizeof *entry + size);
    entry->address = address;
    entry->size = (uint32_t)size;
    if (size > 0) {
        memcpy(entry->json, json.ptr, size);
    }
    *ret_entry = entry;
    return TT_OK;
}

static int visit_pod(void *ctx, const struct tt_item *item, const void *cached, struct tt_err *err)
{
    const struct scan *scan = ctx;
    const struct entry *entry = cached;
    TT_AUTO_FREE struct entry *parsed = NULL;
    if (entry == NULL) {
        int r = parse_pod(scan->pass, item, &parsed, err);
        if (r != TT_OK) {
            return r;
        }
        /* A full cache must not fail the pass, which would leave outdated rules in effect. */
        bool is_kept = revision_cache_set(scan->cache, item, &parsed->header, NULL) == TT_OK;
        entry = is_kept ? TT_TAKE(parsed) : parsed;
    }
    struct cached_peer peer = {
        .item = item, .address = entry->address, .json = tt_str(entry->json, entry->size)};
    struct tt_str key = tt_str_skip(item->key, sizeof PREFIX - 1);
    return entry->size > 0 && tt_str_cut(&key, '/', &peer.ns) ? scan->each(scan->ctx, &peer, err)
                                                              : TT_OK;
}

int peer_cache_each(struct tt_map *cache, struct tt_pass *pass, cached_peer_fn *each, void *ctx,
                    struct tt_err *err)
{
    struct scan scan = {cache, pass, each, ctx};
    return revision_cache_each(cache, pass->version, TT_STR(PREFIX), visit_pod, &scan, err);
}
