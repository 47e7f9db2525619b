/* The operations that concern disk space:
 *   storage        ImageFsInfo, then for each container:
 *                    with containerd: Mounts
 *                    if that yields no directory: ListContainerStats or ContainerStats
 *                    for image layers: Stat -> (Usage -> Stat)...
 *                  then, for image layers, ListImages
 *   collect image  ListContainers -> ListImages -> RemoveImage
 *   reject image   RemoveImage
 * Only images that this agent pulled are removed, because others may not be available from any
 * registry (ADR 0437). */
#include <stdio.h>

#include "agent/runtime/cri_driver_internal.h"
#include "base/clock.h"
#include "base/intmath.h"
#include "proto/containerd.pb-c.h"

enum { LIST_MS = 20000, REMOVE_MS = 120000, USER_SIZE_MAX = 256, PULL_PAUSE_MS = 60000 };
enum { CACHED_STATS_MS = 2000 }; /* containerd measures layers in the background */

struct image_use {       /* monotonic times */
    uint64_t kept_ms;    /* it was last resolved for a container; 0 = not by this agent */
    uint64_t used_ms;    /* it was last resolved or seen with a container */
    uint64_t used_round; /* the last collection in which it had a container */
};

/* ---- disk usage ---- */

static int64_t value_of(const Tutti__Cri__Int64Value *value)
{
    return value != NULL && value->value > 0 ? value->value : 0;
}

static void describe_next(struct cri_op *op);

/* Sends a request about the snapshot op->id. The snapshotter's directory is named after it. */
static void send_snapshot(struct cri_op *op, const char *path,
                          const ProtobufCMessageDescriptor *type)
{
    Tutti__Containerd__SnapshotKey request = TUTTI__CONTAINERD__SNAPSHOT_KEY__INIT;
    request.snapshotter = strrchr(op->call->storage->image_fs, '.') + 1;
    request.key = op->id;
    cri_op_send(op, path, &request.base, type, LIST_MS);
}

/* Handles a failed request, which is normal for a removed container. Returns false if it is not. */
static bool has_failed(struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL && op->cri.grpc.status == TT_GRPC_NOT_FOUND) {
        describe_next(op);
    } else if (err != NULL) {
        cri_op_end(op, err);
    }
    return err != NULL;
}

static void usage_read(struct cri_op *op, const struct tt_err *err);

static void parent_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__StatSnapshotResponse *reply = (const void *)op->cri.reply;
    if (has_failed(op, err)) {
        return;
    }
    (void)snprintf(op->id, sizeof op->id, "%s", reply->info != NULL ? reply->info->parent : "");
    memcpy(op->layer->parent, op->id, sizeof op->id);
    if (op->id[0] == '\0' || tt_map_get(op->call->storage->image_layers, tt_str_c(op->id))) {
        describe_next(op);
        return;
    }
    op->next = usage_read;
    send_snapshot(op, CONTAINERD_SNAPSHOTS "Usage", &tutti__containerd__usage_response__descriptor);
}

static void read_parent(struct cri_op *op)
{
    op->next = parent_read;
    send_snapshot(op, CONTAINERD_SNAPSHOTS "Stat",
                  &tutti__containerd__stat_snapshot_response__descriptor);
}

static void usage_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Containerd__UsageResponse *reply = (const void *)op->cri.reply;
    if (has_failed(op, err)) {
        return;
    }
    op->layer = TT_NEW(struct rt_layer);
    *op->layer = (struct rt_layer){.bytes = reply->size, .inodes = reply->inodes};
    if (tt_map_set(op->call->storage->image_layers, tt_str_c(op->id), op->layer, NULL) == TT_OK) {
        read_parent(op);
    } else {
        tt_free(op->layer);
        describe_next(op);
    }
}

/* Stores "snapshots/N" in layer->directory if `path` is IMAGE_FS/snapshots/N/fs. */
static void set_directory(struct rt_layer *layer, const char *image_fs, const char *path)
{
    TT_AUTO_FREE char *prefix = tt_xasprintf("%s/snapshots/", image_fs);
    struct tt_str rest = tt_str_skip(tt_str_c(path), strlen(prefix)), id = TT_STR("");
    uint64_t number;
    if (tt_str_starts(tt_str_c(path), tt_str_c(prefix)) && tt_str_cut(&rest, '/', &id) &&
        tt_str_to_u64(id, &number)) {
        (void)snprintf(layer->directory, sizeof layer->directory, "snapshots/%.*s", TT_STR_ARG(id));
    }
}

const char *cri_mounted_path(const struct cri_op *op, const char *prefix)
{
    const Tutti__Containerd__MountsResponse *reply = (const void *)op->cri.reply;
    for (size_t i = 0; reply->n_mounts == 1 && i < reply->mounts[0]->n_options; i++) {
        const char *option = reply->mounts[0]->options[i];
        if (strncmp(option, prefix, strlen(prefix)) == 0) {
            return option + strlen(prefix);
        }
        if (strcmp(option, "rbind") == 0 &&
            strstr(reply->mounts[0]->source, CONTAINERD_OVERLAY_DIR) != NULL) {
            return reply->mounts[0]->source; /* a single directory needs no overlay */
        }
    }
    return "";
}

static bool has_snapshots(const struct rt_storage *storage)
{
    return strstr(storage->image_fs, CONTAINERD_SNAPSHOTTER_DIR) != NULL;
}

static bool needs_images(const struct rt_storage *storage)
{
    return storage->image_layers != NULL && has_snapshots(storage);
}

static void describe_image(struct cri_op *op)
{
    if (needs_images(op->call->storage)) {
        read_parent(op);
    } else {
        describe_next(op);
    }
}

/* Stores the usage of one layer. A failure leaves only that layer unknown. */
static void stats_read(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ListContainerStatsResponse *reply = (const void *)op->cri.reply;
    if (err != NULL && op->driver->closing) {
        cri_op_end(op, err);
        return;
    }
    op->layer->is_unknown = err != NULL && op->cri.grpc.status != TT_GRPC_NOT_FOUND;
    if (err == NULL && reply->n_stats == 1 && reply->stats[0]->writable_layer != NULL) {
        const Tutti__Cri__FilesystemUsage *usage = reply->stats[0]->writable_layer;
        op->layer->bytes = value_of(usage->used_bytes);
        op->layer->inodes = value_of(usage->inodes_used);
        op->layer->time_ms = usage->timestamp > 0 ? (uint64_t)usage->timestamp / 1000000 : 0;
    }
    describe_image(op);
}

/* Requests the usage of the container op->id. Only the list covers a terminated container, but
 * containerd waits for every shim on the node if the filter matches nothing. */
static void read_stats(struct cri_op *op, bool may_be_removed)
{
    Tutti__Cri__ContainerId id = TUTTI__CRI__CONTAINER_ID__INIT;
    Tutti__Cri__ListContainerStatsRequest list = TUTTI__CRI__LIST_CONTAINER_STATS_REQUEST__INIT;
    id.id = op->id;
    list.filter = &id;
    op->next = stats_read;
    cri_op_send(op,
                may_be_removed ? CRI_RUNTIME "ContainerStats" : CRI_RUNTIME "ListContainerStats",
                may_be_removed ? &id.base : &list.base,
                &tutti__cri__list_container_stats_response__descriptor,
                has_snapshots(op->call->storage) ? CACHED_STATS_MS : LIST_MS);
}

/* Prefers the layer's directory, because statistics depend on the pod's shim (ADR 0774). */
static void mounts_read(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL) {
        set_directory(op->layer, op->call->storage->image_fs, cri_mounted_path(op, "upperdir="));
    } else if (err->code == TT_ETIMEOUT || op->driver->closing) {
        cri_op_end(op, err);
        return;
    }
    if (op->layer->directory[0] == '\0') {
        read_stats(op, err != NULL);
        return;
    }
    op->layer->is_unknown = false;
    describe_image(op);
}

static int add_removable(struct tt_map *images, const char *reference, uint64_t size)
{
    struct rt_layer *blobs = TT_NEW(struct rt_layer);
    blobs->bytes = (int64_t)tt_u64_min(size, UINT64_C(1) << 40); /* a manifest can claim any size */
    int r = tt_map_set(images, tt_str_c(reference), blobs, NULL);
    if (r != TT_OK) {
        tt_free(blobs);
    }
    return r;
}

static void removable_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ListImagesResponse *reply = (const void *)op->cri.reply;
    struct tt_map *set = op->call->storage->removable_images;
    int r = TT_OK; /* images that do not fit count as not removable */
    for (size_t i = 0; err == NULL && r == TT_OK && i < reply->n_images; i++) {
        const Tutti__Cri__Image *image = reply->images[i];
        if (!image->pinned &&
            pull_records_may_remove(op->driver->records, image, op->driver->sandbox_image)) {
            r = add_removable(set, image->id, image->size);
            for (size_t k = 0; r == TT_OK && k < image->n_repo_digests; k++) {
                r = add_removable(set, image->repo_digests[k], image->size);
            }
        }
    }
    cri_op_end(op, err);
}

static void describe_next(struct cri_op *op)
{
    struct tt_str id;
    void *layer;
    if (!tt_map_next(op->call->storage->layers, &op->cursor, &id, &layer)) {
        if (!needs_images(op->call->storage)) {
            cri_op_end(op, NULL);
            return;
        }
        Tutti__Cri__Empty request = TUTTI__CRI__EMPTY__INIT;
        op->next = removable_listed;
        cri_op_send(op, CRI_IMAGES "ListImages", &request.base,
                    &tutti__cri__list_images_response__descriptor, LIST_MS);
        return;
    }
    (void)snprintf(op->id, sizeof op->id, "%.*s", TT_STR_ARG(id));
    op->layer = layer;
    if (!has_snapshots(op->call->storage)) {
        read_stats(op, false);
        return;
    }
    op->next = mounts_read;
    send_snapshot(op, CONTAINERD_SNAPSHOTS "Mounts",
                  &tutti__containerd__mounts_response__descriptor);
}

const char *cri_image_fs(const struct cri_op *op)
{
    const Tutti__Cri__ImageFsInfoResponse *reply = (const void *)op->cri.reply;
    return reply->n_image_filesystems > 0 && reply->image_filesystems[0]->fs_id != NULL
               ? reply->image_filesystems[0]->fs_id->mountpoint
               : "";
}

static void image_fs_read(struct cri_op *op, const struct tt_err *err)
{
    struct rt_storage *storage = op->call->storage;
    if (err == NULL && cri_image_fs(op)[0] != '\0') {
        (void)snprintf(storage->image_fs, sizeof storage->image_fs, "%s", cri_image_fs(op));
    }
    if (err != NULL || storage->layers == NULL) {
        cri_op_end(op, err);
        return;
    }
    describe_next(op);
}

int cri_storage_start(struct cri_op *op, struct tt_err *err)
{
    Tutti__Cri__Empty request = TUTTI__CRI__EMPTY__INIT;
    op->next = image_fs_read;
    return cri_op_first(op, CRI_IMAGES "ImageFsInfo", &request.base,
                        &tutti__cri__image_fs_info_response__descriptor, LIST_MS, err);
}

/* ---- image garbage collection ---- */

static uint64_t now_ms(void)
{
    return tt_clock_ms(tt_clock_real());
}

/* Returns the record of the image with this ID or digest, or NULL if there are too many. */
static struct image_use *use_of(struct cri_driver *driver, const char *reference)
{
    struct image_use *use = tt_map_get(driver->image_uses, tt_str_c(reference));
    if (use == NULL) {
        use = TT_NEW(struct image_use);
        if (tt_map_set(driver->image_uses, tt_str_c(reference), use, NULL) != TT_OK) {
            tt_free(TT_TAKE(use));
        }
    }
    return use;
}

void cri_image_resolved(struct cri_driver *driver, const char *id)
{
    struct image_use *use = use_of(driver, id);
    if (use != NULL) {
        use->kept_ms = use->used_ms = now_ms();
    }
}

void cri_prune_records(struct cri_driver *driver, const Tutti__Cri__ListImagesResponse *present)
{
    /* Only the end of the event stream reliably shows that the runtime has restarted. containerd
     * lists images from memory, but other runtimes may omit those on unavailable storage. */
    if (driver->events_running && cri_is_containerd(driver) && present != NULL) {
        pull_records_prune(driver->records, present, now_ms());
    }
}

static bool has_container(const struct cri_driver *driver, const char *reference)
{
    const struct image_use *use = tt_map_get(driver->image_uses, tt_str_c(reference));
    return use != NULL && use->used_round == driver->image_round;
}

static bool is_removable(const struct cri_driver *driver, const Tutti__Cri__Image *image)
{
    bool is_used = image->pinned || has_container(driver, image->id);
    for (size_t i = 0; i < image->n_repo_digests; i++) {
        is_used = is_used || has_container(driver, image->repo_digests[i]);
    }
    return !is_used && pull_records_may_remove(driver->records, image, driver->sandbox_image);
}

static void remove_image(struct cri_op *op, const char *id)
{
    Tutti__Cri__ImageSpec image = TUTTI__CRI__IMAGE_SPEC__INIT;
    Tutti__Cri__RemoveImageRequest request = TUTTI__CRI__REMOVE_IMAGE_REQUEST__INIT;
    image.image = cri_text(id);
    request.image = &image;
    cri_op_send(op, CRI_IMAGES "RemoveImage", &request.base, &tutti__cri__empty__descriptor,
                REMOVE_MS);
}

static void image_removed(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL) {
        (void)tt_map_remove(op->driver->image_uses, tt_str_c(op->call->found.id));
    } else {
        cri_image_resolved(op->driver, op->call->found.id); /* other images go first next time */
    }
    cri_op_end(op, err);
}

/* Continues with the aliases if space is needed urgently, and otherwise ends `op`. */
static void no_image_found(struct cri_op *op, const struct tt_err *err)
{
    if (err == NULL && op->call->image_age_ms == 0 && cri_is_containerd(op->driver)) {
        cri_collect_alias(op);
        return;
    }
    struct tt_err none;
    tt_err_init(&none);
    (void)TT_FAIL(&none, TT_ENOTFOUND, "no image can be removed");
    cri_op_end(op, err != NULL ? err : &none);
}

static void images_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ListImagesResponse *reply = (const void *)op->cri.reply;
    const struct image_use *oldest = NULL;
    char *id = op->call->found.id;
    cri_prune_records(op->driver, err == NULL ? reply : NULL);
    for (size_t i = 0; err == NULL && i < reply->n_images; i++) {
        const struct image_use *use = use_of(op->driver, reply->images[i]->id);
        if (use != NULL &&
            (use->kept_ms == 0 || now_ms() - use->kept_ms >= op->call->image_age_ms) &&
            (oldest == NULL || use->used_ms < oldest->used_ms) &&
            is_removable(op->driver, reply->images[i])) {
            oldest = use;
            (void)snprintf(id, RT_ID_SIZE, "%s", reply->images[i]->id);
        }
    }
    if (oldest == NULL) {
        no_image_found(op, err);
        return;
    }
    op->next = image_removed;
    remove_image(op, id);
}

static void containers_listed(struct cri_op *op, const struct tt_err *err)
{
    const Tutti__Cri__ListContainersResponse *reply = (const void *)op->cri.reply;
    if (err != NULL) {
        cri_op_end(op, err);
        return;
    }
    op->driver->image_round++;
    for (size_t i = 0; i < reply->n_containers; i++) {
        struct image_use *use = use_of(op->driver, reply->containers[i]->image_ref);
        if (use != NULL) {
            use->used_ms = now_ms();
            use->used_round = op->driver->image_round;
        }
    }
    Tutti__Cri__Empty request = TUTTI__CRI__EMPTY__INIT;
    op->next = images_listed;
    cri_op_send(op, CRI_IMAGES "ListImages", &request.base,
                &tutti__cri__list_images_response__descriptor, LIST_MS);
}

int cri_collect_image_start(struct cri_op *op, struct tt_err *err)
{
    Tutti__Cri__Empty request = TUTTI__CRI__EMPTY__INIT;
    op->next = containers_listed;
    return cri_op_first(op, CRI_RUNTIME "ListContainers", &request.base,
                        &tutti__cri__list_containers_response__descriptor, LIST_MS, err);
}

/* ---- oversized images ---- */

bool cri_image_is_oversized(const struct cri_op *op, const struct tt_err *err)
{
    if (err != NULL) {
        return err->code == TT_ETOOLARGE || op->cri.grpc.status == TT_GRPC_RESOURCE_EXHAUSTED;
    }
    const Tutti__Cri__ImageStatusResponse *reply = (const void *)op->cri.reply;
    return reply->image != NULL && strlen(reply->image->username) > USER_SIZE_MAX;
}

static void image_rejected(struct cri_op *op, const struct tt_err *err)
{
    struct tt_err rejection;
    tt_err_init(&rejection);
    op->is_settled = err == NULL;
    (void)TT_FAIL(&rejection, TT_ETOOLARGE,
                  "the metadata of image \"%s\" is too large: its user name must have at most %d "
                  "bytes",
                  op->call->image, USER_SIZE_MAX);
    cri_op_end(op, &rejection);
}

int cri_check_pull_pause(const struct cri_op *op, struct tt_err *err)
{
    struct tt_map *pauses = op->driver->pull_pauses;
    struct tt_str ns;
    void *until_ms;
    for (size_t cursor = 0; tt_map_next(pauses, &cursor, &ns, &until_ms);) {
        if (*(const uint64_t *)until_ms <= now_ms()) {
            (void)tt_map_remove(pauses, ns); /* safe during iteration */
        }
    }
    return tt_map_get(pauses, tt_str_c(cri_op_namespace(op))) == NULL
               ? TT_OK
               : TT_FAIL(err, TT_EBUSY,
                         "the image pulls of namespace %s are paused, because it pulled an image "
                         "that caused disk pressure or whose metadata is too large",
                         cri_op_namespace(op));
}

void cri_pause_pulls(struct cri_driver *driver, const char *ns, uint64_t pause_ms)
{
    const uint64_t *previous_ms = tt_map_get(driver->pull_pauses, tt_str_c(ns));
    uint64_t *until_ms = TT_NEW(uint64_t);
    *until_ms = tt_u64_max(now_ms() + pause_ms, previous_ms != NULL ? *previous_ms : 0);
    if (tt_map_set(driver->pull_pauses, tt_str_c(ns), until_ms, NULL) != TT_OK) {
        tt_free(until_ms); /* a node has fewer namespaces */
    }
}

/* The runtime may be unable to list images until the removal, so the pause keeps that rare. */
void cri_reject_image(struct cri_op *op)
{
    cri_pause_pulls(op->driver, cri_op_namespace(op), PULL_PAUSE_MS);
    op->next = image_rejected;
    remove_image(op, op->id);
}
