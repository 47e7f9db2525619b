/* Every agent computes which node announces an address, from the same Nodes and endpoints, by
 * rendezvous hashing. An address therefore moves only when its node stops being a candidate or a
 * better one appears, and no further object is written. See ADR 0443. */
#include "agent/network/proxy/proxy.h"

#include "agent/network/proxy/announcer.h"
#include "agent/network/proxy/flows.h"
#include "agent/network/proxy/health.h"
#include "base/log.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/network/service_address.h"
#include "model/object/condition.h"

enum {
    NODES_MAX = 1 << 16,
    SWEEP_PAUSE_MS = 250 /* so that a changing Service cannot keep the thread listing flows */
};

struct service_proxy {
    struct tt_loop *loop;      /* borrowed */
    struct services *services; /* borrowed */
    /* Owned; name hash of an eligible node -> the namespace to which it is dedicated, or "". */
    struct tt_map *candidates;
    struct announcer announcer;
    struct health_server health;
    struct tt_timer sweep_pause;
    bool is_pausing;
    bool has_rules; /* service_proxy_sync has been called */
};

/* ---- UDP flows ---- */

static void sweep_flows(struct service_proxy *proxy)
{
    struct tt_err err;
    tt_err_init(&err);
    if (proxy->is_pausing || proxy->services->is_dirty ||
        tt_map_count(proxy->services->udp_frontends) == 0) {
        return;
    }
    if (flows_delete_stale(proxy->services, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to delete stale UDP flows; will retry",
               TT_F_ERR(&err));
        return;
    }
    proxy->is_pausing = true;
    tt_timer_start(&proxy->sweep_pause, SWEEP_PAUSE_MS, 0);
}

static void pause_ended(struct tt_timer *timer)
{
    struct service_proxy *proxy = TT_CONTAINER_OF(timer, struct service_proxy, sweep_pause);
    proxy->is_pausing = false;
    sweep_flows(proxy);
}

void service_proxy_recheck_flows(struct service_proxy *proxy)
{
    struct tt_str key;
    void *service;
    for (size_t cursor = 0; tt_map_next(proxy->services->all, &cursor, &key, &service);) {
        flows_mark_service(proxy->services, service);
    }
}

/* ---- announcements ---- */

static struct tt_str key_of(const uint64_t *node)
{
    return tt_str((const char *)node, sizeof *node);
}

static uint64_t score_of(uint64_t node, uint32_t address)
{
    uint64_t mixed = (node ^ address) * UINT64_C(0x9e3779b97f4a7c15);
    return ((mixed ^ mixed >> 32) * UINT64_C(0x9e3779b97f4a7c15)) >> 2 | 1;
}

/* Reports whether this node announces the Service's address. With externalTrafficPolicy: Local,
 * only a node with an endpoint can, and a ready endpoint outranks a terminating one. Otherwise, a
 * node that is dedicated to another namespace cannot. */
static bool is_announcer(const struct service_proxy *proxy, const struct service *service)
{
    struct endpoint_cursor endpoints = {.service = service};
    const struct endpoint *endpoint;
    uint64_t best = 0, winner = 0, node;
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    while (service->external.is_local && (endpoint = endpoint_next(&endpoints)) != NULL) {
        uint64_t score = score_of(endpoint->node, service->external.addresses[0]) |
                         (uint64_t)endpoint->is_ready << 63;
        if (score > best && tt_map_get(proxy->candidates, key_of(&endpoint->node)) != NULL) {
            best = score;
            winner = endpoint->node;
        }
    }
    bool has_winner = best != 0;
    const struct tt_str ns = tt_str(service->key, strcspn(service->key, "/"));
    while (!has_winner && tt_map_next(proxy->candidates, &cursor, &key, &value)) {
        memcpy(&node, key.ptr, sizeof node);
        uint64_t score = score_of(node, service->external.addresses[0]);
        if (score > best && tt_node_accepts(tt_str_c(value), ns)) {
            best = score;
            winner = node;
        }
    }
    return best != 0 && winner == proxy->services->node;
}

void service_proxy_sync(struct service_proxy *proxy)
{
    struct tt_map *addresses = tt_map_new(ANNOUNCER_ADDRESSES_MAX, tt_free);
    bool has_health_checks = false;
    size_t cursor = 0;
    struct tt_str key;
    void *value;
    struct tt_err err;
    tt_err_init(&err);
    proxy->has_rules = true;
    while (tt_map_next(proxy->services->all, &cursor, &key, &value)) {
        const struct service *service = value;
        has_health_checks |= service->external.health_port != 0;
        if (service->external.is_from_pool && is_announcer(proxy, service)) {
            announcer_add(addresses, service->external.addresses[0]);
        }
    }
    announcer_set(&proxy->announcer, addresses);
    if (has_health_checks &&
        health_server_open(&proxy->health, proxy->loop, proxy->services, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to serve health checks; will retry", TT_F_ERR(&err));
    }
    sweep_flows(proxy);
}

void service_proxy_sync_pod(struct service_proxy *proxy, const struct attachment *pod)
{
    flows_mark_pod(proxy->services, pod);
    sweep_flows(proxy);
}

void service_proxy_set_node(struct service_proxy *proxy, struct tt_str name, yyjson_val *object)
{
    const uint64_t node = tt_str_hash(name);
    bool is_candidate =
        tt_condition_is_true(object, "Ready") &&
        yyjson_obj_get(tt_json_get(object, "metadata.labels"), TT_EXCLUDE_BALANCERS_LABEL) == NULL;
    const struct tt_str dedicated = tt_node_dedicated_to(object);
    const char *known = tt_map_get(proxy->candidates, key_of(&node));
    if (known != NULL ? is_candidate && tt_str_eq_c(dedicated, known) : !is_candidate) {
        return;
    }
    (void)tt_map_remove(proxy->candidates, key_of(&node)); /* may be absent */
    char *copy = is_candidate ? tt_str_xdup(dedicated) : NULL;
    if (copy != NULL && tt_map_set(proxy->candidates, key_of(&node), copy, NULL) != TT_OK) {
        tt_free(copy); /* beyond any real cluster's size */
    }
    if (proxy->has_rules) {
        service_proxy_sync(proxy);
    }
}

void service_proxy_tick(struct service_proxy *proxy)
{
    if (proxy->has_rules) {
        announcer_tick(&proxy->announcer);
        service_proxy_sync(proxy);
        services_probe_ports(proxy->services);
    }
}

/* ---- lifecycle ---- */

struct service_proxy *service_proxy_new(struct tt_loop *loop, struct services *services)
{
    struct service_proxy *proxy = TT_NEW(struct service_proxy);
    proxy->loop = proxy->announcer.loop = loop;
    proxy->services = services;
    proxy->candidates = tt_map_new(NODES_MAX, tt_free);
    tt_timer_init(&proxy->sweep_pause, loop, pause_ended);
    return proxy;
}

void service_proxy_close(struct service_proxy *proxy)
{
    proxy->has_rules = false;
    proxy->is_pausing = true;
    tt_timer_close(&proxy->sweep_pause, NULL);
    announcer_close(&proxy->announcer);
    health_server_close(&proxy->health);
}

void service_proxy_free(struct service_proxy *proxy)
{
    if (proxy != NULL) {
        tt_map_free(proxy->candidates);
        tt_free(proxy);
    }
}
