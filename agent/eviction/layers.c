/* Requests the writable layers of a scan from the runtime, and assigns them to pods (ADR 0774). */
#include "agent/eviction/eviction_internal.h"

#include "agent/eviction/deleted_files.h"
#include "base/intmath.h"
#include "base/log.h"
#include "base/map.h"

enum { WARNING_MS = 60000 };

void eviction_request_layers(struct eviction *eviction, const struct rt_pod *observed)
{
    struct rt_storage *storage = &eviction->storage;
    if (storage->layers == NULL) {
        storage->layers = tt_map_new(RT_SNAPSHOT_COUNT_MAX, tt_free);
    }
    for (size_t i = 0; i < observed->container_count; i++) {
        struct rt_layer *layer = TT_NEW(struct rt_layer);
        layer->is_unknown = true;
        if (tt_map_set(storage->layers, tt_str_c(observed->containers[i].id), layer, NULL) !=
            TT_OK) {
            tt_free(layer); /* a snapshot has no more containers */
        }
    }
}

static void record_unknown(struct eviction *eviction, const struct pod *pod, const char *container)
{
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_EUNAVAILABLE, "no statistics for container %s of pod %s/%s", container,
                  pod->namespace, pod->name);
    eviction_warn_unknown(eviction, &err);
    eviction->has_unknown_layer = true;
}

void eviction_add_layers(struct eviction *eviction, struct pod_usage *usage,
                         const struct rt_pod *observed)
{
    const struct pod *pod = usage->pod;
    usage_select_runtime(usage, observed, eviction->storage.layers);
    for (size_t i = 0; i < observed->container_count; i++) {
        const struct rt_container *container = &observed->containers[i];
        const struct rt_layer none = {0};
        const struct rt_layer *layer =
            tt_map_get(eviction->storage.layers, tt_str_c(container->id));
        size_t index = pod_find(pod, tt_str_c(container->name));
        layer = layer != NULL ? layer : &none;
        if (container->state == RT_RUNNING && layer->is_unknown) {
            record_unknown(eviction, pod, container->name);
        }
        if (container->state == RT_RUNNING && eviction->scans_all) {
            deleted_files_add_container(usage, container->id);
        }
        if (layer->parent[0] != '\0') {
            usage_add_image(
                eviction->scanned.items, eviction->scanned.count, layer, &eviction->storage,
                tt_map_get(eviction->storage.removable_images, tt_str_c(container->image_ref)));
        }
        if (layer->directory[0] != '\0') {
            continue; /* the pool measures it */
        }
        usage->layers.bytes += layer->bytes;
        usage->layers.inodes += layer->inodes;
        if (container->state != RT_RUNNING) {
            usage_mark_terminated(usage, layer->bytes);
        } else if (index < pod->container_count) {
            usage->container_bytes[index] = layer->bytes;
            eviction->layers_ms = tt_u64_min(eviction->layers_ms, layer->time_ms);
        }
    }
}

void eviction_warn_unknown(struct eviction *eviction, const struct tt_err *err)
{
    if (now_ms(eviction) >= eviction->warning_due_ms) {
        eviction->warning_due_ms = now_ms(eviction) + WARNING_MS;
        TT_LOG(TT_LOG_WARN, "eviction", "failed to read the runtime's disk usage", TT_F_ERR(err));
    }
}
