/* A plugin registers its socket, and the agent then watches its devices. At startup, the agent
 * removes all sockets, which tells running plugins to register again. A resource whose plugin is
 * disconnected has no devices; pods that use it keep running. */
#include "agent/devices/devices_internal.h"

#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/file.h"
#include "base/log.h"

enum { ARENA_CHUNK = 4 << 10, ARENA_MAX = 64 << 20, KEEPALIVE_MS = 600000, NAME_MAX_SIZE = 317 };

/* Reports whether `text` can be stored as one word of a line. */
static bool is_word(const char *text)
{
    size_t size = 0;
    while (text[size] > ' ' && text[size] <= '~') {
        size++;
    }
    return size > 0 && size <= NAME_MAX_SIZE && text[size] == '\0';
}

static bool is_extended(const char *name)
{
    return is_word(name) && strchr(name, '/') != NULL && strstr(name, "kubernetes.io/") == NULL;
}

bool devices_is_healthy(const Tutti__Device__Device *device)
{
    return strcmp(device->health, "Healthy") == 0 && is_word(device->id);
}

/* ---- plugins ---- */

static void forget_devices(struct plugin *plugin)
{
    tt_arena_free(TT_TAKE(plugin->arena));
    plugin->list = NULL;
    plugin->healthy_count = 0;
}

static void devices_listed(struct tt_grpc_call *call, struct tt_str bytes)
{
    struct plugin *plugin = call->ctx;
    forget_devices(plugin);
    plugin->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    plugin->list =
        (void *)tt_unary_decode(&tutti__device__device_list__descriptor, bytes, plugin->arena);
    for (size_t i = 0; plugin->list != NULL && i < plugin->list->n_devices; i++) {
        plugin->healthy_count += devices_is_healthy(plugin->list->devices[i]);
    }
}

static void watch_ended(struct tt_grpc_call *call, const struct tt_err *err)
{
    struct plugin *plugin = call->ctx;
    if (plugin->list != NULL && err != NULL && err->code != TT_ECANCELED) {
        TT_LOG(TT_LOG_WARN, "devices", "lost the connection to a device plugin",
               TT_F_C("name", plugin->resource), TT_F_ERR(err));
    }
    plugin->is_calling = false;
    forget_devices(plugin);
}

static void options_read(struct tt_unary *call, const struct tt_err *err)
{
    struct plugin *plugin = call->ctx;
    const Tutti__Device__Options *options = (const void *)call->reply;
    plugin->is_calling = false;
    if (err == NULL && plugin->client != NULL) {
        plugin->needs_pre_start = options->pre_start_required;
        plugin->watch = (struct tt_grpc_call){.path = DEVICES_PLUGIN "ListAndWatch",
                                              .message = devices_listed,
                                              .done = watch_ended,
                                              .ctx = plugin};
        plugin->is_calling =
            tt_grpc_start(plugin->client, &plugin->watch, TT_STR(""), NULL) == TT_OK;
    }
    tt_unary_fini(call);
}

static void connect_plugin(struct plugin *plugin)
{
    Tutti__Device__Empty request;
    tutti__device__empty__init(&request);
    if (plugin->client == NULL || plugin->is_calling || !tt_path_exists(plugin->socket)) {
        return;
    }
    plugin->options = (struct tt_unary){
        .reply_type = &tutti__device__options__descriptor, .done = options_read, .ctx = plugin};
    plugin->is_calling =
        tt_unary_start(plugin->client, &plugin->options, DEVICES_PLUGIN "GetDevicePluginOptions",
                       &request.base, DEVICES_CALL_MS, NULL) == TT_OK;
}

static void disconnect_plugin(struct plugin *plugin)
{
    if (plugin->client != NULL) {
        tt_http_client_close(TT_TAKE(plugin->client), tt_free, TT_TAKE(plugin->socket));
    }
}

static void plugin_free(void *value)
{
    struct plugin *plugin = value;
    forget_devices(plugin);
    tt_free(plugin->resource);
    tt_free(plugin->socket);
    tt_free(plugin);
}

/* Returns the plugin of `resource`, creating it if necessary, or NULL if there are too many. */
static struct plugin *plugin_of(struct devices *devices, struct tt_str resource)
{
    struct plugin *plugin = tt_map_get(devices->plugins, resource);
    if (plugin == NULL) {
        plugin = TT_NEW(struct plugin);
        plugin->resource = tt_str_xdup(resource);
        if (tt_map_set(devices->plugins, resource, plugin, NULL) != TT_OK) {
            plugin_free(TT_TAKE(plugin));
        }
    }
    return plugin;
}

/* Saves the names, so that no container starts without its devices after a restart. */
static int save_resources(const struct devices *devices, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/device-resources", devices->root);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str name;
    void *value;
    tt_buf_init(&text, DEVICES_FILE_MAX);
    for (size_t cursor = 0; tt_map_next(devices->plugins, &cursor, &name, &value);) {
        tt_buf_printf(&text, "%.*s\n", TT_STR_ARG(name));
    }
    return tt_file_write_atomic(path, tt_buf_view(&text), 0600, err);
}

static void load_resources(struct devices *devices)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/device-resources", devices->root);
    struct tt_buf text;
    if (tt_file_read(path, DEVICES_FILE_MAX, &text, NULL) == TT_OK) {
        struct tt_str rest = tt_buf_view(&text), name;
        while (rest.len > 0 && tt_str_cut(&rest, '\n', &name)) {
            (void)plugin_of(devices, name);
        }
        tt_buf_fini(&text);
    }
}

static int check_registration(const Tutti__Device__RegisterRequest *request, struct tt_err *err)
{
    if (request == NULL || strcmp(request->version, "v1beta1") != 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "only the API version v1beta1 is supported");
    }
    if (!is_extended(request->resource_name)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "the resource name must have a domain, such as example.com/gpu");
    }
    return is_word(request->endpoint) && strchr(request->endpoint, '/') == NULL
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "the endpoint must be the name of a socket");
}

static int register_plugin(void *ctx, struct tt_str method, struct tt_str message,
                           struct tt_err *err)
{
    struct devices *devices = ctx;
    if (!tt_str_eq_c(method, "/v1beta1.Registration/Register")) {
        return TT_FAIL(err, TT_ENOTFOUND, "unknown method");
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    const Tutti__Device__RegisterRequest *request =
        (const void *)tt_unary_decode(&tutti__device__register_request__descriptor, message, arena);
    int r = check_registration(request, err);
    if (r != TT_OK) {
        return r;
    }
    struct plugin *plugin = plugin_of(devices, tt_str_c(request->resource_name));
    r = plugin != NULL ? save_resources(devices, err)
                       : TT_FAIL(err, TT_ETOOLARGE, "the node has too many extended resources");
    if (r != TT_OK) {
        return r;
    }
    disconnect_plugin(plugin);
    tt_free(plugin->socket);
    plugin->socket = tt_xasprintf("%s/%s", devices->directory, request->endpoint);
    const struct tt_http_client_config config = {.loop = devices->loop,
                                                 .unix_path = plugin->socket,
                                                 .connections_max = 1,
                                                 .keepalive_ms = KEEPALIVE_MS};
    r = tt_http_client_new(&config, &plugin->client, err);
    if (r == TT_OK) {
        TT_LOG(TT_LOG_INFO, "devices", "a device plugin has registered",
               TT_F_C("name", plugin->resource));
        connect_plugin(plugin);
    }
    return r;
}

void devices_tick(struct devices *devices)
{
    struct tt_str name;
    void *plugin;
    for (size_t cursor = 0; tt_map_next(devices->plugins, &cursor, &name, &plugin);) {
        connect_plugin(plugin);
    }
}

/* ---- the Node ---- */

static void read_amounts(struct tt_map **map, yyjson_val *list)
{
    yyjson_val *key, *value;
    size_t index, count;
    tt_map_free(*map);
    *map = tt_map_new(DEVICES_RESOURCES_MAX, tt_free);
    yyjson_obj_foreach(list, index, count, key, value)
    {
        if (is_extended(yyjson_get_str(key))) {
            int64_t *amount = TT_NEW(int64_t);
            *amount = tt_amount_parse(TT_MEMORY, tt_json_str_of(value)); /* in whole units */
            if (tt_map_set(*map, tt_json_str_of(key), amount, NULL) != TT_OK) {
                tt_free(amount);
            }
        }
    }
}

void devices_set_node(struct devices *devices, yyjson_val *node)
{
    read_amounts(&devices->capacity, tt_json_get(node, "status.capacity"));
    read_amounts(&devices->allocatable, tt_json_get(node, "status.allocatable"));
}

static int64_t amount_in(const struct tt_map *map, struct tt_str name)
{
    const int64_t *amount = tt_map_get(map, name);
    return amount != NULL ? *amount : -1;
}

int64_t devices_patched_capacity(const struct devices *devices, const char *resource)
{
    struct tt_str name = tt_str_c(resource);
    return tt_map_get(devices->plugins, name) == NULL ? amount_in(devices->capacity, name) : -1;
}

/* Returns the amount that the Node should have, or -1 for none. */
static int64_t desired_amount(const struct devices *devices, struct tt_str name, bool is_capacity)
{
    const struct plugin *plugin = tt_map_get(devices->plugins, name);
    if (plugin == NULL) {
        return amount_in(devices->capacity, name);
    }
    return is_capacity && plugin->list != NULL ? (int64_t)plugin->list->n_devices
                                               : plugin->healthy_count;
}

/* Counts the members of the patch, and writes them unless `json` is NULL. A plugin's resource is
 * always written, because the stored Node may have changed since it was observed. */
static size_t write_changes(const struct devices *devices, bool is_capacity,
                            struct tt_json_writer *json)
{
    const struct tt_map *maps[] = {devices->plugins, devices->capacity, devices->allocatable};
    const struct tt_map *stored = is_capacity ? devices->capacity : devices->allocatable;
    size_t changes = 0;
    for (size_t i = 0; i < sizeof maps / sizeof maps[0]; i++) {
        struct tt_str name;
        void *value;
        for (size_t cursor = 0; tt_map_next(maps[i], &cursor, &name, &value);) {
            bool is_repeated = (i > 0 && tt_map_get(maps[0], name) != NULL) ||
                               (i > 1 && tt_map_get(maps[1], name) != NULL);
            int64_t amount = desired_amount(devices, name, is_capacity);
            bool differs = amount != amount_in(stored, name);
            changes += differs;
            if (json != NULL && !is_repeated && (differs || i == 0)) {
                TT_AUTO_FREE char *key = tt_str_xdup(name);
                TT_AUTO_FREE char *text = tt_xasprintf("%" PRId64, amount);
                tt_json_c(json, key, amount >= 0 ? text : NULL);
            }
        }
    }
    return changes;
}

bool devices_are_reported(const struct devices *devices)
{
    return write_changes(devices, true, NULL) + write_changes(devices, false, NULL) == 0;
}

void devices_write(const struct devices *devices, bool is_capacity, struct tt_json_writer *json)
{
    (void)write_changes(devices, is_capacity, json);
}

/* ---- lifecycle ---- */

static bool is_served(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void)snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool is_open = fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof address) == 0;
    if (fd >= 0) {
        (void)close(fd); /* nothing was written */
    }
    return is_open;
}

static int serve(struct devices *devices, struct tt_err *err)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s/kubelet.sock", devices->directory);
    TT_AUTO_FREE char *pattern = tt_xasprintf("%s/*", devices->directory);
    if (is_served(path)) {
        return TT_FAIL(err, TT_EEXISTS, "another agent or a kubelet serves %s", path);
    }
    int r = tt_dir_create(devices->directory, 0750, err);
    if (r != TT_OK) {
        return r;
    }
    glob_t found = {0};
    (void)glob(pattern, GLOB_NOSORT, NULL, &found); /* no match is fine */
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct stat st;
        if (lstat(found.gl_pathv[i], &st) == 0 && S_ISSOCK(st.st_mode)) {
            (void)unlink(found.gl_pathv[i]);
        }
    }
    globfree(&found);
    const struct tt_grpc_server_config config = {devices->loop, path, register_plugin, devices};
    return tt_grpc_server_new(&config, &devices->server, err);
}

struct devices *devices_new(struct tt_loop *loop, const char *root, const char *directory)
{
    struct devices *devices = TT_NEW(struct devices);
    struct tt_err err;
    tt_err_init(&err);
    *devices = (struct devices){.loop = loop, .root = root, .directory = directory};
    devices->plugins = tt_map_new(DEVICES_RESOURCES_MAX / 2, plugin_free);
    devices_set_node(devices, NULL);
    load_resources(devices);
    devices_load_assigned(devices);
    if (directory[0] != '\0' && serve(devices, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "devices", "device plugins cannot register; see --device-plugin-dir",
               TT_F_ERR(&err));
    }
    return devices;
}

void devices_stop(struct devices *devices)
{
    struct tt_str name;
    void *plugin;
    if (devices == NULL) {
        return;
    }
    tt_grpc_server_close(TT_TAKE(devices->server));
    for (size_t cursor = 0; tt_map_next(devices->plugins, &cursor, &name, &plugin);) {
        disconnect_plugin(plugin);
    }
}

void devices_free(struct devices *devices)
{
    if (devices == NULL) {
        return;
    }
    tt_map_free(devices->plugins);
    tt_map_free(devices->assigned);
    tt_map_free(devices->capacity);
    tt_map_free(devices->allocatable);
    tt_free(devices);
}
