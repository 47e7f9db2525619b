/* The pod controls the trees that are measured, so the walk follows no symbolic link, enters no
 * mount and does not depend on the length of paths. Messages have Kubernetes' wording. */
#include "agent/eviction/usage.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/runtime/cri.h"
#include "agent/volumes/collect.h"
#include "agent/volumes/volumes.h"
#include "base/map.h"
#include "model/kinds/workloads/node_pressure.h"
#include "model/schema/quantity.h"

#define STORAGE "ephemeral-storage"

enum {
    DEPTH_MAX = 256,
    IMAGE_DEPTH_MAX = 500, /* layers; the limit of overlayfs */
    BLOCK_BYTES = 512,
    VISITED_MAX = 65536,      /* per tree; further inodes can be counted twice */
    VISITED_BLOCKS_MIN = 128, /* as can smaller files */
    BYTES_MIN = 1 << 20,
    INODES_MIN = 100,
    PIDS_MIN = 10,
};

void usage_fini(struct pod_usage *usage)
{
    pod_unref(TT_TAKE(usage->pod));
    tt_free(TT_TAKE(usage->running));
    tt_free(TT_TAKE(usage->directories));
}

static int64_t add_capped(int64_t a, int64_t b)
{
    int64_t sum;
    return __builtin_add_overflow(a, b, &sum) ? INT64_MAX : sum;
}

void usage_add(struct disk_usage *sum, struct disk_usage part)
{
    sum->bytes = add_capped(sum->bytes, part.bytes);
    sum->inodes = add_capped(sum->inodes, part.inodes);
}

void usage_mark_terminated(struct pod_usage *usage, int64_t bytes)
{
    usage->terminated_bytes = add_capped(usage->terminated_bytes, bytes);
    usage->terminated_bytes_max =
        bytes > usage->terminated_bytes_max ? bytes : usage->terminated_bytes_max;
}

/* ---- measuring ---- */

static DIR *open_dir(int parent, const char *name, int flags)
{
    int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
    DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;
    if (fd >= 0 && dir == NULL) {
        (void)close(fd); /* read-only */
    }
    return dir;
}

/* Records a directory or a large file, and reports whether the walk has already counted it, which
 * happens if the pod renames it. The links of a file each count a share instead. */
static bool is_revisited(struct tt_map *visited, const struct statx *st)
{
    const uint64_t id[] = {st->stx_ino, (uint64_t)st->stx_dev_major << 32 | st->stx_dev_minor};
    const struct tt_str key = tt_str((const char *)id, sizeof id);
    if (!S_ISDIR(st->stx_mode) && (st->stx_nlink > 1 || st->stx_blocks < VISITED_BLOCKS_MIN)) {
        return false;
    }
    if (tt_map_get(visited, key) != NULL) {
        return true;
    }
    TT_IGNORE(tt_map_set(visited, key, visited, NULL)); /* the map may be full */
    return false;
}

/* Adds a directory entry to `sum`. Returns true if it is a directory to enter. */
static bool count_entry(DIR *dir, const char *name, struct tt_map *visited, struct disk_usage *sum)
{
    struct statx st;
    if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 ||
        statx(dirfd(dir), name, AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT,
              STATX_TYPE | STATX_NLINK | STATX_BLOCKS | STATX_INO, &st) != 0 ||
        (st.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0 || is_revisited(visited, &st)) {
        return false;
    }
    uint64_t links = S_ISDIR(st.stx_mode) || st.stx_nlink == 0 ? 1 : st.stx_nlink;
    usage_add(sum, (struct disk_usage){(int64_t)(st.stx_blocks * BLOCK_BYTES / links), 1});
    return S_ISDIR(st.stx_mode);
}

static struct disk_usage measure_tree(const char *path, struct usage_walk *walk)
{
    struct disk_usage sum = {0};
    DIR *stack[DEPTH_MAX] = {open_dir(AT_FDCWD, path, 0)};
    size_t depth = stack[0] != NULL;
    struct tt_map *visited = tt_map_new(VISITED_MAX, NULL);
    while (depth > 0) {
        DIR *dir = stack[depth - 1];
        const struct dirent *entry = atomic_load(walk->cancel) ? NULL : readdir(dir);
        if (entry == NULL) {
            (void)closedir(stack[--depth]);
            continue;
        }
        if (walk->entries_left == 0) {
            usage_add(&sum, (struct disk_usage){USAGE_UNMEASURED, USAGE_UNMEASURED});
            (void)closedir(stack[--depth]);
            continue;
        }
        walk->entries_left--;
        if (!count_entry(dir, entry->d_name, visited, &sum)) {
            continue;
        }
        if (depth == DEPTH_MAX) {
            usage_add(&sum, (struct disk_usage){USAGE_UNMEASURED, USAGE_UNMEASURED});
        } else {
            stack[depth] = open_dir(dirfd(dir), entry->d_name, O_NOFOLLOW);
            depth += stack[depth] != NULL;
        }
    }
    tt_map_free(visited);
    return sum;
}

struct disk_usage usage_measure_directory(const char *path, const char *root,
                                          struct usage_walk *walk)
{
    struct stat own, node;
    bool is_on_nodefs =
        stat(path, &own) == 0 && stat(root, &node) == 0 && own.st_dev == node.st_dev;
    return is_on_nodefs ? measure_tree(path, walk) : (struct disk_usage){0};
}

/* Adds the tree at `path` to usage->files, and returns its size. */
static int64_t add_tree(struct pod_usage *usage, const char *path, struct usage_walk *walk)
{
    const struct disk_usage sum = measure_tree(path, walk);
    usage_add(&usage->files, sum);
    return sum.bytes;
}

static bool is_on_disk(yyjson_val *volume)
{
    yyjson_val *source = yyjson_obj_get(volume, "emptyDir");
    return source != NULL && !tt_str_eq_c(tt_json_get_str(source, "medium"), "Memory");
}

/* Returns the sizeLimit of an emptyDir volume on disk, or 0. */
static int64_t size_limit(yyjson_val *volume)
{
    struct tt_quantity quantity;
    int64_t bytes = 0;
    bool has_limit = is_on_disk(volume) &&
                     tt_quantity_parse(tt_json_get_str(volume, "emptyDir.sizeLimit"), &quantity) &&
                     tt_quantity_value(&quantity, &bytes);
    return has_limit && bytes > 0 ? bytes : 0;
}

/* Adds the emptyDir and generated volumes on disk, logs and messages to usage->files. */
static void measure_files(struct pod_usage *usage, const char *root, struct usage_walk *walk)
{
    const struct pod *pod = usage->pod;
    char dir[VOLUMES_PATH_SIZE], path[2 * VOLUMES_PATH_SIZE];
    size_t index, count;
    yyjson_val *volume;
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "volumes"), index, count, volume)
    {
        bool is_generated = collect_source(volume) != NULL && !collect_is_secret(volume);
        if ((is_on_disk(volume) || is_generated) &&
            volumes_path(root, pod, tt_json_get_str(volume, "name"), dir, NULL) == TT_OK) {
            int64_t bytes = add_tree(usage, dir, walk), limit = size_limit(volume);
            usage->full_volume = limit > 0 && bytes > limit ? volume : usage->full_volume;
        }
    }
    if (volumes_pod_path(root, pod->uid, dir, NULL) == TT_OK) {
        (void)snprintf(path, sizeof path, "%s/parts", dir); /* has files that containers write */
        /* A summary does not list its volumes, so the pod's whole directory is measured. */
        (void)add_tree(usage, pod->form == POD_SUMMARY ? dir : path, walk);
    }
    if (volumes_log_path(root, pod->namespace, pod->name, pod->uid, dir, NULL) != TT_OK) {
        return;
    }
    for (size_t i = 0; i < pod->container_count; i++) {
        (void)snprintf(path, sizeof path, "%s/%s", dir, pod->containers[i].name);
        usage->container_bytes[i] =
            add_capped(usage->container_bytes[i], add_tree(usage, path, walk));
    }
}

static void add_directory(struct pod_usage *usage, const char *kind, const char *id,
                          size_t container)
{
    struct runtime_directory *directory = &usage->directories[usage->directory_count++];
    (void)snprintf(directory->name, sizeof directory->name, "%s%s", kind, id);
    directory->container = container;
}

void usage_select_runtime(struct pod_usage *usage, const struct rt_pod *observed,
                          const struct tt_map *layers)
{
    usage->directories = tt_xcalloc(observed->sandbox_count + 2 * observed->container_count + 1,
                                    sizeof *usage->directories);
    for (size_t i = 0; i < observed->sandbox_count; i++) {
        add_directory(usage, USAGE_SANDBOXES, observed->sandboxes[i].id, POD_CONTAINERS_MAX);
    }
    for (size_t i = 0; i < observed->container_count; i++) {
        const struct rt_container *container = &observed->containers[i];
        const struct rt_layer *layer =
            layers != NULL ? tt_map_get(layers, tt_str_c(container->id)) : NULL;
        size_t index = container->state == RT_RUNNING
                           ? pod_find(usage->pod, tt_str_c(container->name))
                           : USAGE_TERMINATED;
        add_directory(usage, USAGE_CONTAINERS, container->id, index);
        if (layer != NULL && layer->directory[0] != '\0') {
            add_directory(usage, "", layer->directory, index);
        }
    }
}

void usage_runtime_path(const char *image_fs, const char *name, char out[PATH_MAX])
{
    const char *slash = strrchr(image_fs, '/');
    if (slash == NULL) {
        out[0] = '\0';
    } else if (tt_str_starts(tt_str_c(name), TT_STR(USAGE_SNAPSHOTS))) {
        (void)snprintf(out, PATH_MAX, "%s/%s", image_fs, name);
    } else {
        (void)snprintf(out, PATH_MAX, "%.*s/" CONTAINERD_CRI_DIR "/%s", (int)(slash - image_fs),
                       image_fs, name);
    }
}

/* Adds the selected directories to usage->layers. The CRI does not report /etc/resolv.conf,
 * /etc/hostname and the volumes that images declare, nor a layer with a path beyond PATH_MAX. */
static void measure_runtime(struct pod_usage *usage, const char *image_fs, struct usage_walk *walk)
{
    char path[PATH_MAX];
    for (size_t i = 0; i < usage->directory_count; i++) {
        const struct runtime_directory *directory = &usage->directories[i];
        usage_runtime_path(image_fs, directory->name, path);
        const struct disk_usage sum = measure_tree(path, walk);
        usage_add(&usage->layers, sum);
        if (directory->container < usage->pod->container_count) {
            int64_t *bytes = &usage->container_bytes[directory->container];
            *bytes = add_capped(*bytes, sum.bytes);
        } else if (directory->container == USAGE_TERMINATED) {
            usage_mark_terminated(usage, sum.bytes);
        }
    }
}

void usage_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan)
{
    TT_AUTO_FREE struct usage_walk *walks = tt_xcalloc(count + 1, sizeof *walks);
    for (size_t i = 0; i < count; i++) {
        size_t first = 0; /* the namespace's first pod holds its walk */
        while (strcmp(usages[first].pod->namespace, usages[i].pod->namespace) != 0) {
            first++;
        }
        walks[i] = (struct usage_walk){scan->cancel, scan->entries_max};
        measure_files(&usages[i], scan->root, &walks[first]);
        measure_runtime(&usages[i], scan->image_fs, &walks[first]);
    }
}

/* ---- images ---- */

static struct disk_usage *image_usage(struct pod_usage *usage, bool is_blob)
{
    return is_blob ? &usage->uncharged : &usage->images;
}

/* Records that the last of `usages` uses `layer`. A layer's mark is the position of the pod that is
 * charged for it, or SIZE_MAX for none. */
static void charge_layer(struct pod_usage *usages, size_t count, struct rt_layer *layer,
                         bool is_chargeable, bool is_blob)
{
    struct pod_usage *user = &usages[count - 1];
    if (layer->mark == SIZE_MAX) {
        return;
    }
    if (layer->mark != 0) {
        struct pod_usage *charged = &usages[layer->mark - 1];
        is_chargeable &= strcmp(charged->pod->namespace, user->pod->namespace) == 0;
        if (is_chargeable && !charged->pod->is_finished) {
            return;
        }
        usage_add(image_usage(charged, is_blob),
                  (struct disk_usage){-layer->bytes, -layer->inodes});
    }
    layer->mark = is_chargeable ? count : SIZE_MAX;
    if (is_chargeable) {
        usage_add(image_usage(user, is_blob), (struct disk_usage){layer->bytes, layer->inodes});
    }
}

void usage_add_image(struct pod_usage *usages, size_t count, const struct rt_layer *layer,
                     const struct rt_storage *storage, struct rt_layer *blobs)
{
    struct pod_usage *user = &usages[count - 1];
    const struct rt_layer *largest =
        tt_map_get(storage->image_layers, tt_str_c(user->largest_layer));
    bool is_chargeable = blobs != NULL && !usage_is_critical(user->pod);
    if (blobs != NULL) {
        charge_layer(usages, count, blobs, is_chargeable, true);
    }
    for (size_t depth = 0; depth < IMAGE_DEPTH_MAX; depth++) {
        struct rt_layer *below = tt_map_get(storage->image_layers, tt_str_c(layer->parent));
        if (below == NULL) {
            return;
        }
        charge_layer(usages, count, below, is_chargeable, false);
        if (largest == NULL || below->bytes > largest->bytes) {
            largest = below;
            (void)snprintf(user->largest_layer, sizeof user->largest_layer, "%s", layer->parent);
        }
        layer = below;
    }
}

void usage_finish_images(struct pod_usage *usages, size_t count, const struct rt_storage *storage)
{
    for (size_t i = 0; storage->image_layers != NULL && i < count; i++) {
        const struct rt_layer *layer =
            tt_map_get(storage->image_layers, tt_str_c(usages[i].largest_layer));
        if (layer != NULL && layer->mark == SIZE_MAX) {
            usages[i].largest_layer[0] = '\0';
        }
    }
}

static int64_t deduct(int64_t *amount, int64_t *allowance)
{
    int64_t both = *amount < *allowance ? *amount : *allowance;
    *amount -= both;
    *allowance -= both;
    return both;
}

void usage_charge_images(struct pod_usage *usages, size_t count, const char *ns,
                         struct disk_usage allowance)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(usages[i].pod->namespace, ns) == 0) {
            usages[i].uncharged.bytes += deduct(&usages[i].images.bytes, &allowance.bytes);
            usages[i].uncharged.inodes += deduct(&usages[i].images.inodes, &allowance.inodes);
        }
    }
}

/* ---- limits ---- */

/* Returns the container's ephemeral-storage "requests" or "limits", or 0. */
static int64_t container_storage(const struct pod_container *container, const char *kind)
{
    int64_t bytes = 0;
    return pod_quantity(container, kind, STORAGE, &bytes) && bytes > 0 ? bytes : 0;
}

/* Returns the pod's effective ephemeral-storage "requests" or "limits", or 0. */
static int64_t pod_storage(const struct pod *pod, const char *kind)
{
    int64_t sum = 0, peak = 0;
    for (size_t i = 0; i < pod->main_end; i++) {
        const struct pod_container *container = &pod->containers[i];
        int64_t total = add_capped(sum, container_storage(container, kind));
        peak = total > peak ? total : peak;
        sum = container->is_init && !container->is_sidecar ? sum : total;
    }
    return peak;
}

bool usage_has_limits(const struct pod *pod)
{
    size_t index, count;
    yyjson_val *volume;
    yyjson_arr_foreach(yyjson_obj_get(pod->spec, "volumes"), index, count, volume)
    {
        if (size_limit(volume) > 0) {
            return true;
        }
    }
    return pod_storage(pod, "limits") > 0;
}

bool usage_exceeds_limits(const struct pod_usage *usage, char message[USAGE_MESSAGE_SIZE])
{
    const struct pod *pod = usage->pod;
    if (usage->full_volume != NULL) {
        (void)snprintf(message, USAGE_MESSAGE_SIZE,
                       "Usage of EmptyDir volume \"%.*s\" exceeds the limit \"%.*s\". ",
                       TT_STR_ARG(tt_json_get_str(usage->full_volume, "name")),
                       TT_STR_ARG(tt_json_get_str(usage->full_volume, "emptyDir.sizeLimit")));
        return true;
    }
    int64_t limit = pod_storage(pod, "limits");
    int64_t bytes = add_capped(usage->files.bytes, usage->layers.bytes - usage->terminated_bytes) -
                    usage->deleted_bytes;
    if (limit > 0 && (bytes > limit || usage->terminated_bytes_max > limit)) {
        const struct tt_quantity quantity = {limit * TT_QUANTITY_ONE, TT_QUANTITY_BINARY};
        char text[TT_QUANTITY_TEXT_SIZE];
        (void)tt_quantity_format(&quantity, text);
        (void)snprintf(message, USAGE_MESSAGE_SIZE,
                       "Pod ephemeral local storage usage exceeds the total limit of containers "
                       "%s. ",
                       text);
        return true;
    }
    for (size_t i = 0; i < pod->main_end; i++) {
        const struct pod_container *container = &pod->containers[i];
        limit = container_storage(container, "limits");
        if (limit > 0 && usage->container_bytes[i] > limit) {
            (void)snprintf(
                message, USAGE_MESSAGE_SIZE,
                "Container %s exceeded its local ephemeral storage limit \"%.*s\". ",
                container->name,
                TT_STR_ARG(tt_json_get_str(container->spec, "resources.limits." STORAGE)));
            return true;
        }
    }
    return false;
}

/* ---- ranking ---- */

static int64_t at_least(int64_t amount, int64_t minimum)
{
    return amount >= minimum ? amount : 0;
}

bool usage_is_space(enum eviction_signal signal)
{
    return signal == EVICTION_NODEFS || signal == EVICTION_IMAGEFS;
}

int64_t usage_of(const struct pod_usage *usage, struct usage_query query)
{
    const struct disk_usage none = {0};
    if (query.signal == EVICTION_MEMORY) {
        return at_least(usage->memory, BYTES_MIN);
    }
    if (query.signal == EVICTION_PIDS) {
        return at_least(usage->pids, PIDS_MIN);
    }
    bool is_images = query.signal >= EVICTION_IMAGEFS;
    struct disk_usage files = query.is_one_fs || !is_images ? usage->files : none;
    struct disk_usage layers = query.is_one_fs || is_images ? usage->layers : none;
    usage_add(&layers, query.is_one_fs || is_images ? usage->images : none);
    return usage_is_space(query.signal)
               ? at_least(add_capped(files.bytes, layers.bytes), BYTES_MIN)
               : at_least(add_capped(files.inodes, layers.inodes), INODES_MIN);
}

int64_t usage_request(const struct pod *pod, enum eviction_signal signal)
{
    if (signal == EVICTION_MEMORY) {
        return pod_requests(pod).memory;
    }
    return usage_is_space(signal) ? pod_storage(pod, "requests") : 0;
}

bool usage_is_critical(const struct pod *pod)
{
    return tt_json_get_i64(pod->spec, "priority", 0) >= TT_CRITICAL_PRIORITY;
}

/* Returns, for each pod, the sum of what the evictable pods of its namespace use beyond their
 * requests. The caller frees the array. */
static int64_t *sum_excesses(const struct pod_usage *usages, size_t count, struct usage_query query,
                             bool ignores_requests)
{
    int64_t *sums = tt_xcalloc(count + 1, sizeof *sums);
    TT_AUTO_FREE size_t *first = tt_xcalloc(count + 1, sizeof *first); /* pod of the namespace */
    for (size_t i = 0; i < count; i++) {
        const struct pod *pod = usages[i].pod;
        while (strcmp(usages[first[i]].pod->namespace, pod->namespace) != 0) {
            first[i]++;
        }
        int64_t excess =
            usage_of(&usages[i], query) - (ignores_requests ? 0 : usage_request(pod, query.signal));
        if (excess > 0 && !pod->is_finished && !usage_is_critical(pod)) {
            sums[first[i]] = add_capped(sums[first[i]], excess);
        }
    }
    for (size_t i = 0; i < count; i++) {
        sums[i] = sums[first[i]];
    }
    return sums;
}

int64_t usage_largest_excess(const struct pod_usage *usages, size_t count, struct usage_query query,
                             bool ignores_requests)
{
    int64_t largest = 0;
    TT_AUTO_FREE int64_t *sums = sum_excesses(usages, count, query, ignores_requests);
    for (size_t i = 0; i < count; i++) {
        largest = sums[i] > largest ? sums[i] : largest;
    }
    return largest;
}

const struct pod_usage *usage_choose_in(const struct pod_usage *usages, size_t count,
                                        struct usage_query query, const char *ns)
{
    const struct pod_usage *chosen = NULL;
    int64_t largest = 0;
    for (size_t i = 0; i < count; i++) {
        const struct pod *pod = usages[i].pod;
        int64_t used = usage_of(&usages[i], query);
        if (used > largest && !pod->is_finished && !usage_is_critical(pod) &&
            strcmp(pod->namespace, ns) == 0) {
            chosen = &usages[i];
            largest = used;
        }
    }
    return chosen;
}

struct rank {
    tt_i128 excess; /* usage minus request */
    int64_t priority;
    int64_t namespace_excess; /* so that a tenant cannot hide behind many small pods */
};

static bool goes_before(struct rank a, struct rank b)
{
    if ((a.excess > 0) != (b.excess > 0)) {
        return a.excess > 0;
    }
    if (a.priority != b.priority) {
        return a.priority < b.priority;
    }
    return a.excess > 0 && a.namespace_excess != b.namespace_excess
               ? a.namespace_excess > b.namespace_excess
               : a.excess > b.excess;
}

const struct pod_usage *usage_choose(const struct pod_usage *usages, size_t count,
                                     struct usage_query query)
{
    const struct pod_usage *chosen = NULL;
    struct rank first = {0};
    TT_AUTO_FREE int64_t *sums = sum_excesses(usages, count, query, false);
    for (size_t i = 0; i < count; i++) {
        const struct pod *pod = usages[i].pod;
        int64_t used = usage_of(&usages[i], query);
        if (used == 0 || usages[i].is_exempt || pod->is_finished || usage_is_critical(pod)) {
            continue;
        }
        const struct rank rank = {(tt_i128)used - usage_request(pod, query.signal),
                                  tt_json_get_i64(pod->spec, "priority", 0), sums[i]};
        if (chosen == NULL || goes_before(rank, first)) {
            chosen = &usages[i];
            first = rank;
        }
    }
    return chosen;
}
