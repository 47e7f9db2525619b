/* A pod receives all its devices of a resource when the first container needs one, and keeps them
 * until it has finished. Each container uses a fixed range of them, and an init container shares
 * the range of the containers after it. Before every start of a container, its plugins are called
 * one after the other: Allocate, then PreStartContainer if required. */
#include "agent/devices/devices_internal.h"

#include <glob.h>
#include <inttypes.h>
#include <unistd.h>

#include "base/file.h"

enum { PODS_MAX = 1 << 16, DEVICES_MAX = 1 << 20, RESOURCES_MAX = 16, ARENA_MAX = 64 << 20 };
/* Limits a decoded response, which can be 40 times as large as its encoding. allocation_apply then
 * needs at most 128 MiB for RESOURCES_MAX responses. */
enum { RESPONSE_MEMORY_MAX = 2 << 20 };

struct part {
    struct plugin *plugin;
    Tutti__Device__DeviceIds ids;
    struct tt_unary call; /* Allocate; its reply is kept */
};
struct allocation {
    struct allocation_config config;
    struct tt_arena *arena; /* owned; holds the IDs */
    struct part parts[RESOURCES_MAX];
    size_t count, next; /* parts[next] is being called */
    struct tt_unary pre_start;
};

/* ---- assignments ---- */

static int64_t limit_of(const struct pod_container *container, const char *resource)
{
    yyjson_val *limits = tt_json_get(container->spec, "resources.limits");
    return tt_amount_parse(TT_MEMORY, tt_json_str_of(yyjson_obj_get(limits, resource)));
}

/* Returns the amount that the long-running containers before `index` use. */
static int64_t used_before(const struct pod *pod, size_t index, const char *resource)
{
    int64_t sum = 0;
    for (size_t i = 0; i < index; i++) {
        const struct pod_container *container = &pod->containers[i];
        sum += container->is_init && !container->is_sidecar ? 0 : limit_of(container, resource);
    }
    return sum;
}

int64_t devices_requested(const struct pod *pod, const char *resource)
{
    int64_t peak = 0;
    for (size_t i = 0; i < pod->main_end; i++) {
        int64_t limit = limit_of(&pod->containers[i], resource);
        int64_t end = limit > 0 ? used_before(pod, i, resource) + limit : 0;
        peak = end > peak ? end : peak;
    }
    return peak;
}

static char *assigned_path(const struct devices *devices, const char *uid)
{
    return tt_xasprintf("%s/pods/%s/devices", devices->root, uid);
}

static void remember(struct devices *devices, struct tt_str uid, struct tt_str text)
{
    char *copy = tt_str_xdup(text);
    int r = tt_map_set(devices->assigned, uid, copy, NULL);
    TT_ASSERT(r == TT_OK); /* the agent tracks far fewer pods */
}

void devices_load_assigned(struct devices *devices)
{
    TT_AUTO_FREE char *pattern = assigned_path(devices, "*");
    glob_t found = {0};
    devices->assigned = tt_map_new(PODS_MAX, tt_free);
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc && i < PODS_MAX / 2; i++) {
        struct tt_str rest = tt_str_c(found.gl_pathv[i] + strlen(devices->root) + strlen("/pods/"));
        struct tt_str uid;
        struct tt_buf text;
        if (tt_str_cut(&rest, '/', &uid) &&
            tt_file_read(found.gl_pathv[i], DEVICES_FILE_MAX, &text, NULL) == TT_OK) {
            remember(devices, uid, tt_buf_view(&text));
            tt_buf_fini(&text);
        }
    }
    globfree(&found);
}

void devices_release(struct devices *devices, const char *uid)
{
    if (tt_map_remove(devices->assigned, tt_str_c(uid))) {
        TT_AUTO_FREE char *path = assigned_path(devices, uid);
        (void)unlink(path); /* otherwise the next agent releases them again */
    }
}

/* Advances `rest`, an assignment, past the next device of `resource`. Returns false at its end. */
static bool next_id(struct tt_str *rest, const char *resource, struct tt_str *ret_id)
{
    struct tt_str name;
    while (rest->len > 0 && tt_str_cut(rest, '\n', ret_id)) {
        if (tt_str_cut(ret_id, ' ', &name) && tt_str_eq_c(name, resource)) {
            return true;
        }
    }
    return false;
}

/* Appends up to `count` free, healthy devices to `text`, and returns how many. */
static int64_t pick(const struct devices *devices, struct plugin *plugin, int64_t count,
                    struct tt_buf *text)
{
    struct tt_map *used = tt_map_new(DEVICES_MAX, NULL);
    struct tt_str uid, id;
    void *value;
    int64_t picked = 0;
    bool fits = true;
    for (size_t cursor = 0; tt_map_next(devices->assigned, &cursor, &uid, &value);) {
        for (struct tt_str rest = tt_str_c(value); next_id(&rest, plugin->resource, &id);) {
            fits &= tt_map_set(used, id, plugin, NULL) == TT_OK;
        }
    }
    for (size_t i = 0; fits && i < plugin->list->n_devices && picked < count; i++) {
        const Tutti__Device__Device *device = plugin->list->devices[i];
        if (devices_is_healthy(device) && tt_map_get(used, tt_str_c(device->id)) == NULL) {
            fits = tt_map_set(used, tt_str_c(device->id), plugin, NULL) == TT_OK;
            tt_buf_printf(text, "%s %s\n", plugin->resource, device->id);
            picked++;
        }
    }
    tt_map_free(used);
    return picked;
}

/* Assigns the plugin's devices to the pod, unless it has them already. */
static int assign(struct devices *devices, struct plugin *plugin, const struct pod *pod,
                  struct tt_err *err)
{
    struct tt_str held = tt_str_c(tt_map_get(devices->assigned, tt_str_c(pod->uid)));
    struct tt_str rest = held, id;
    if (plugin->list == NULL || plugin->client == NULL) {
        return TT_FAIL(err, TT_EBUSY, "waiting for the device plugin of %s", plugin->resource);
    }
    if (next_id(&rest, plugin->resource, &id)) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, DEVICES_FILE_MAX);
    tt_buf_str(&text, held);
    int64_t needed = devices_requested(pod, plugin->resource);
    int64_t picked = pick(devices, plugin, needed, &text);
    if (picked < needed || !tt_buf_ok(&text)) {
        return TT_FAIL(err, TT_EBUSY,
                       "waiting for devices of %s: requested: %" PRId64 ", free: %" PRId64,
                       plugin->resource, needed, picked);
    }
    TT_AUTO_FREE char *path = assigned_path(devices, pod->uid);
    int r = tt_file_write_atomic(path, tt_buf_view(&text), 0600, err);
    if (r == TT_OK) {
        remember(devices, tt_str_c(pod->uid), tt_buf_view(&text));
    }
    return r;
}

/* Adds the part that calls `plugin` with the container's range of the pod's devices. */
static int add_part(struct devices *devices, struct allocation *allocation, struct plugin *plugin,
                    struct tt_err *err)
{
    const struct pod *pod = allocation->config.pod;
    size_t index = allocation->config.index;
    int r = allocation->count < RESOURCES_MAX
                ? assign(devices, plugin, pod, err)
                : TT_FAIL(err, TT_ETOOLARGE, "the container uses too many kinds of devices");
    if (r != TT_OK) {
        return r;
    }
    struct part *part = &allocation->parts[allocation->count++];
    size_t count = (size_t)limit_of(&pod->containers[index], plugin->resource);
    int64_t skip = used_before(pod, index, plugin->resource);
    part->plugin = plugin;
    tutti__device__device_ids__init(&part->ids);
    part->ids.ids = tt_arena_alloc(allocation->arena, count * sizeof(char *));
    struct tt_str rest = tt_str_c(tt_map_get(devices->assigned, tt_str_c(pod->uid))), id;
    while (part->ids.ids != NULL && part->ids.n_ids < count &&
           next_id(&rest, plugin->resource, &id)) {
        char *copy = skip-- <= 0 ? tt_arena_strndup(allocation->arena, id.ptr, id.len) : NULL;
        if (copy != NULL) {
            part->ids.ids[part->ids.n_ids++] = copy;
        }
    }
    return part->ids.n_ids == count
               ? TT_OK
               : TT_FAIL(err, TT_EINTERNAL, "the pod holds too few devices of %s",
                         plugin->resource);
}

/* ---- calls ---- */

static void allocated(struct tt_unary *call, const struct tt_err *err);

static int call_plugin(struct allocation *allocation, struct tt_unary *call, const char *path,
                       const ProtobufCMessage *request, struct tt_err *err)
{
    struct tt_http_client *client = allocation->parts[allocation->next].plugin->client;
    call->ctx = allocation;
    return client != NULL ? tt_unary_start(client, call, path, request, DEVICES_CALL_MS, err)
                          : TT_FAIL(err, TT_EBUSY, "the device plugin has disconnected");
}

static int call_allocate(struct allocation *allocation, struct tt_err *err)
{
    struct part *part = &allocation->parts[allocation->next];
    Tutti__Device__DeviceIds *ids = &part->ids;
    Tutti__Device__AllocateRequest request;
    tutti__device__allocate_request__init(&request);
    request.containers = &ids;
    request.n_containers = 1;
    part->call = (struct tt_unary){.reply_type = &tutti__device__allocate_response__descriptor,
                                   .reply_size_max = 1 << 20,
                                   .memory_size_max = RESPONSE_MEMORY_MAX,
                                   .done = allocated};
    return call_plugin(allocation, &part->call, DEVICES_PLUGIN "Allocate", &request.base, err);
}

/* Continues with the next plugin, or completes the allocation. */
static void part_done(struct tt_unary *call, const struct tt_err *err)
{
    struct allocation *allocation = call->ctx;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err != NULL) {
        cause = *err;
        (void)TT_WRAP(&cause, cause.code, "device plugin of %s",
                      allocation->parts[allocation->next].plugin->resource);
    } else if (++allocation->next < allocation->count &&
               call_allocate(allocation, &cause) == TT_OK) {
        return;
    }
    allocation->config.done(allocation->config.ctx, cause.code != TT_OK ? &cause : NULL);
}

static void allocated(struct tt_unary *call, const struct tt_err *err)
{
    struct allocation *allocation = call->ctx;
    struct part *part = &allocation->parts[allocation->next];
    const Tutti__Device__AllocateResponse *reply = (const void *)call->reply;
    struct tt_err cause;
    tt_err_init(&cause);
    if (err == NULL && reply->n_containers != 1) {
        (void)TT_FAIL(&cause, TT_EPROTO, "the response to Allocate must have one container");
        err = &cause;
    }
    if (err == NULL && part->plugin->needs_pre_start) {
        tt_unary_fini(&allocation->pre_start);
        allocation->pre_start =
            (struct tt_unary){.reply_type = &tutti__device__empty__descriptor, .done = part_done};
        if (call_plugin(allocation, &allocation->pre_start, DEVICES_PLUGIN "PreStartContainer",
                        &part->ids.base, &cause) == TT_OK) {
            return;
        }
        err = &cause;
    }
    part_done(call, err);
}

int devices_allocate(struct devices *devices, const struct allocation_config *config,
                     struct allocation **ret_allocation, struct tt_err *err)
{
    struct allocation *allocation = NULL;
    struct tt_str name;
    void *value;
    int r = TT_OK;
    for (size_t cursor = 0; r == TT_OK && tt_map_next(devices->plugins, &cursor, &name, &value);) {
        struct plugin *plugin = value;
        if (limit_of(&config->pod->containers[config->index], plugin->resource) == 0) {
            continue;
        }
        if (allocation == NULL) {
            allocation = TT_NEW(struct allocation);
            allocation->config = *config;
            allocation->arena = tt_arena_new(1 << 10, ARENA_MAX);
        }
        r = add_part(devices, allocation, plugin, err);
    }
    if (r == TT_OK && allocation != NULL) {
        r = call_allocate(allocation, err);
    }
    if (r != TT_OK) {
        allocation_free(TT_TAKE(allocation));
    }
    *ret_allocation = allocation;
    return r;
}

void allocation_free(struct allocation *allocation)
{
    if (allocation == NULL) {
        return;
    }
    for (size_t i = 0; i < allocation->count; i++) {
        tt_unary_fini(&allocation->parts[i].call);
    }
    tt_unary_fini(&allocation->pre_start);
    tt_arena_free(allocation->arena);
    tt_free(allocation);
}

/* ---- the container's configuration ---- */

/* Returns a copy of an array of `count` pointers with `more` new elements of `size` bytes at its
 * front or back. */
static void *extend(struct tt_arena *arena, const void *list, size_t count, size_t more,
                    size_t size, bool at_front)
{
    void **all = tt_arena_alloc(arena, (count + more + 1) * sizeof *all + more * size);
    TT_ASSERT(all != NULL); /* see RESPONSE_MEMORY_MAX */
    if (count > 0) {
        memcpy(all + (at_front ? more : 0), list, count * sizeof *all);
    }
    for (size_t i = 0; i < more; i++) {
        all[(at_front ? 0 : count) + i] = (char *)(all + count + more + 1) + i * size;
    }
    return all;
}

/* Prepends the variables and annotations, so that the container's own take precedence. */
static void apply_pairs(const Tutti__Device__Allocation *from, struct tt_arena *arena,
                        Tutti__Cri__ContainerConfig *to)
{
    to->envs = extend(arena, to->envs, to->n_envs, from->n_envs, sizeof **to->envs, true);
    for (size_t i = 0; i < from->n_envs; i++, to->n_envs++) {
        tutti__cri__key_value__init(to->envs[i]);
        to->envs[i]->key = from->envs[i]->key;
        to->envs[i]->value = from->envs[i]->value;
    }
    to->annotations = extend(arena, to->annotations, to->n_annotations, from->n_annotations,
                             sizeof **to->annotations, true);
    for (size_t i = 0; i < from->n_annotations; i++, to->n_annotations++) {
        tutti__cri__string_pair__init(to->annotations[i]);
        to->annotations[i]->key = from->annotations[i]->key;
        to->annotations[i]->value = from->annotations[i]->value;
    }
}

static void apply_devices(const Tutti__Device__Allocation *from, struct tt_arena *arena,
                          Tutti__Cri__ContainerConfig *to)
{
    to->mounts =
        extend(arena, to->mounts, to->n_mounts, from->n_mounts, sizeof **to->mounts, false);
    for (size_t i = 0; i < from->n_mounts; i++) {
        Tutti__Cri__Mount *mount = to->mounts[to->n_mounts++];
        tutti__cri__mount__init(mount);
        mount->container_path = from->mounts[i]->container_path;
        mount->host_path = from->mounts[i]->host_path;
        mount->readonly = from->mounts[i]->read_only;
    }
    to->devices =
        extend(arena, to->devices, to->n_devices, from->n_devices, sizeof **to->devices, false);
    for (size_t i = 0; i < from->n_devices; i++) {
        Tutti__Cri__Device *device = to->devices[to->n_devices++];
        tutti__cri__device__init(device);
        device->container_path = from->devices[i]->container_path;
        device->host_path = from->devices[i]->host_path;
        device->permissions = from->devices[i]->permissions;
    }
    to->cdi_devices = extend(arena, to->cdi_devices, to->n_cdi_devices, from->n_cdi_devices,
                             sizeof **to->cdi_devices, false);
    for (size_t i = 0; i < from->n_cdi_devices; i++) {
        Tutti__Cri__CdiDevice *device = to->cdi_devices[to->n_cdi_devices++];
        tutti__cri__cdi_device__init(device);
        device->name = from->cdi_devices[i]->name;
    }
}

void allocation_apply(const struct allocation *allocation, struct tt_arena *arena,
                      Tutti__Cri__ContainerConfig *config)
{
    for (size_t i = 0; i < allocation->count; i++) {
        const Tutti__Device__AllocateResponse *reply =
            (const void *)allocation->parts[i].call.reply;
        apply_pairs(reply->containers[0], arena, config);
        apply_devices(reply->containers[0], arena, config);
    }
}
