/* State shared by the files of this folder.
 *
 * Ownership: as in devices.h.
 * Thread: the loop thread.
 * Errors: as in devices.h. */
#ifndef AGENT_DEVICES_DEVICES_INTERNAL_H
#define AGENT_DEVICES_DEVICES_INTERNAL_H

#include "agent/devices/devices.h"
#include "base/map.h"
#include "lib/http/grpc_server.h"
#include "lib/http/unary.h"
#include "proto/device_plugin.pb-c.h"

#define DEVICES_PLUGIN "/v1beta1.DevicePlugin/"
enum { DEVICES_RESOURCES_MAX = 256, DEVICES_CALL_MS = 30000, DEVICES_FILE_MAX = 16 << 20 };

struct plugin {
    char *resource;                  /* owned */
    char *socket;                    /* owned; NULL until the plugin registers */
    struct tt_http_client *client;   /* owned; NULL until the plugin registers */
    struct tt_unary options;         /* GetDevicePluginOptions, which precedes the watch */
    struct tt_grpc_call watch;       /* ListAndWatch */
    bool is_calling;                 /* one of those two calls is running */
    bool needs_pre_start;            /* PreStartContainer precedes every container */
    struct tt_arena *arena;          /* owned; holds `list` */
    Tutti__Device__DeviceList *list; /* NULL while disconnected */
    int64_t healthy_count;
};
struct devices {
    struct tt_loop *loop;
    const char *root, *directory;
    struct tt_grpc_server *server; /* owned; NULL if plugins are disabled */
    struct tt_map *plugins;        /* resource -> struct plugin; never removed */
    struct tt_map *assigned;       /* pod UID -> the content of its file, as a string */
    /* Extended resource -> int64_t, as in the stored Node. */
    struct tt_map *capacity, *allocatable;
};

bool devices_is_healthy(const Tutti__Device__Device *device);
/* Reads the assignments of a previous agent. */
void devices_load_assigned(struct devices *devices);

#endif
