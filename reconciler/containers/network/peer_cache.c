/* Keeps a sorted array, so that a pass skips a namespace with one search. */
#include "reconciler/containers/network/peer_cache.h"

#include <stdlib.h>

#include "base/cidr.h"

enum { PODS_MAX = 1 << 20, CHUNK = 128, SCRATCH_CHUNK = 4 << 10, POD_SIZE_MAX = 16 << 20 };

struct peer_port {
    char name[16]; /* validation allows 15 characters */
    char protocol; /* the first letter */
    uint16_t number;
    uint32_t position; /* the first of several with one name applies */
};

bool pod_has_network(const struct tt_view *pod, uint32_t *ret_address)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    return !yyjson_is_true(tt_json_get(pod->root, "spec.hostNetwork")) &&
           !tt_str_eq_c(phase, "Succeeded") && !tt_str_eq_c(phase, "Failed") &&
           tt_ipv4_parse(tt_view_str(pod, "status.podIP"), ret_address);
}

/* ---- named ports ---- */

/* Sets the name and the protocol. Returns false if no valid port has them. */
static bool identify_port(struct peer_port *port, struct tt_str name, struct tt_str protocol)
{
    if (name.len == 0 || name.len >= sizeof port->name || protocol.len == 0) {
        return false;
    }
    *port = (struct peer_port){.protocol = protocol.ptr[0]};
    memcpy(port->name, name.ptr, name.len);
    return true;
}

static int compare_ports(const void *left, const void *right)
{
    const struct peer_port *a = left, *b = right;
    int order = a->protocol != b->protocol ? a->protocol - b->protocol : strcmp(a->name, b->name);
    return order != 0 ? order : (a->position > b->position) - (a->position < b->position);
}

/* Returns the number of the pod's named ports, and stores them in `out` unless it is NULL. */
static uint32_t read_ports(const struct tt_view *pod, struct peer_port *out)
{
    uint32_t count = 0;
    yyjson_arr_iter containers = yyjson_arr_iter_with(tt_json_get(pod->root, "spec.containers"));
    for (yyjson_val *container; (container = yyjson_arr_iter_next(&containers)) != NULL;) {
        yyjson_arr_iter ports = yyjson_arr_iter_with(yyjson_obj_get(container, "ports"));
        for (yyjson_val *port; (port = yyjson_arr_iter_next(&ports)) != NULL;) {
            struct peer_port one;
            if (!identify_port(&one, tt_json_get_str(port, "name"),
                               tt_json_get_str(port, "protocol"))) {
                continue;
            }
            one.number = (uint16_t)tt_json_get_i64(port, "containerPort", 0);
            one.position = count++;
            if (out != NULL) {
                out[one.position] = one;
            }
        }
    }
    return count;
}

int64_t cached_pod_port(const struct cached_pod *pod, struct tt_str name, struct tt_str protocol)
{
    struct peer_port wanted;
    size_t low = 0, high = pod->port_count;
    if (!identify_port(&wanted, name, protocol)) {
        return 0;
    }
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (compare_ports(&pod->ports[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < pod->port_count && pod->ports[low].protocol == wanted.protocol &&
                   strcmp(pod->ports[low].name, wanted.name) == 0
               ? pod->ports[low].number
               : 0;
}

/* ---- pods ---- */

/* Copies `labels`, which may be NULL, into the pod's arena. Returns false if they do not fit. */
static bool copy_labels(struct cached_pod *pod, yyjson_val *labels)
{
    if (labels == NULL) {
        return true;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, POD_SIZE_MAX);
    yyjson_alc alc;
    tt_json_alc(pod->arena, &alc);
    yyjson_mut_val *copy = yyjson_val_mut_copy(tt_json_new(scratch), labels);
    pod->labels = yyjson_doc_get_root(yyjson_mut_val_imut_copy(copy, &alc));
    return pod->labels != NULL;
}

/* Returns NULL if the pod has no network or does not fit. */
static struct cached_pod *new_pod(struct tt_str key, const struct tt_view *view)
{
    struct cached_pod pod = {.arena = NULL};
    struct tt_object_ref ref;
    if (view == NULL || !pod_has_network(view, &pod.address)) {
        return NULL;
    }
    pod.arena = tt_arena_new(CHUNK, POD_SIZE_MAX);
    struct cached_pod *stored = tt_arena_alloc(pod.arena, sizeof *stored);
    pod.key = tt_str(tt_arena_strndup(pod.arena, key.ptr, key.len), key.len);
    pod.port_count = read_ports(view, NULL);
    pod.ports = tt_arena_alloc(pod.arena, (pod.port_count + 1) * sizeof *pod.ports);
    if (stored == NULL || pod.key.ptr == NULL || pod.ports == NULL ||
        !tt_key_parse(pod.key, &ref) ||
        !copy_labels(&pod, tt_json_get(view->root, "metadata.labels"))) {
        tt_arena_free(pod.arena);
        return NULL;
    }
    pod.ns = ref.ns;
    qsort(pod.ports, read_ports(view, pod.ports), sizeof *pod.ports, compare_ports);
    *stored = pod;
    return stored;
}

/* Returns the index of the first pod whose key is not below `key`. */
static size_t lower_bound(const struct peer_cache *cache, struct tt_str key)
{
    size_t low = 0, high = cache->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (tt_str_cmp(cache->pods[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

size_t peer_cache_namespace_end(const struct peer_cache *cache, size_t at)
{
    const struct cached_pod *pod = cache->pods[at];
    TT_AUTO_BUF struct tt_buf end;
    tt_buf_init(&end, TT_OBJECT_KEY_SIZE_MAX);
    size_t prefix_size = (size_t)(pod->ns.ptr - pod->key.ptr) + pod->ns.len + 1; /* with a slash */
    tt_key_prefix_end(tt_str_head(pod->key, prefix_size), &end);
    return lower_bound(cache, tt_buf_view(&end));
}

void peer_cache_update(struct peer_cache *cache, struct tt_str key, const struct tt_view *pod)
{
    const size_t slot_size = sizeof(struct cached_pod *);
    size_t at = lower_bound(cache, key);
    if (at < cache->count && tt_str_eq(cache->pods[at]->key, key)) {
        tt_arena_free(cache->pods[at]->arena);
        memmove(&cache->pods[at], &cache->pods[at + 1], (--cache->count - at) * slot_size);
    }
    struct cached_pod *added = cache->count < PODS_MAX ? new_pod(key, pod) : NULL;
    if (added == NULL) {
        return;
    }
    if (cache->count == cache->capacity) {
        cache->capacity = 2 * cache->capacity + 64;
        cache->pods = tt_xrealloc(cache->pods, cache->capacity * slot_size);
    }
    memmove(&cache->pods[at + 1], &cache->pods[at], (cache->count++ - at) * slot_size);
    cache->pods[at] = added;
}

void peer_cache_clear(struct peer_cache *cache)
{
    for (size_t i = 0; i < cache->count; i++) {
        tt_arena_free(cache->pods[i]->arena);
    }
    tt_free(cache->pods);
    *cache = (struct peer_cache){.pods = NULL};
}

static int load_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    (void)err;
    peer_cache_update(ctx, pod->item->key, pod);
    return TT_OK;
}

int peer_cache_load(struct peer_cache *cache, struct tt_pass *pass, struct tt_err *err)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    const struct tt_pass_search search = {&pods, TT_STR("\"podIP\":"), load_pod, cache};
    int r = cache->is_loaded ? TT_OK : tt_pass_search(pass, &search, err);
    if (r != TT_OK) {
        peer_cache_clear(cache);
    }
    cache->is_loaded = r == TT_OK;
    return r;
}
