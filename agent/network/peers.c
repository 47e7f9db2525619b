/* Each peer is either applied to the kernel or marked as changed. peers_apply first removes the old
 * routes of changed peers, then adds the new ones whose CIDR is free. A peer whose CIDR or address
 * conflicts stays marked and is rechecked on every apply. A shared node takes its address from a
 * dedicated one, because a tenant may have written that Node's status. */
#include "agent/network/peers.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/map.h"
#include "base/mem.h"

enum { PEERS_MAX = 1 << 16, TEXT_SIZE = 1024 };

struct peer {
    struct overlay_node desired; /* valid if has_desired */
    struct overlay_node applied; /* kernel state; valid if is_applied */
    bool has_desired;            /* the Node has a CIDR and an address */
    bool is_dedicated;           /* to a namespace */
    bool is_applied;             /* the route exists */
    bool is_changed;             /* desired differs from applied, or apply failed */
    bool is_rejected;            /* the conflict has been logged */
};
struct peers {
    struct tt_map *all;   /* owned; node name -> struct peer */
    pthread_mutex_t lock; /* protects `list` and `count` */
    struct tt_cidr *list; /* owned; see peers_list */
    size_t count;
    _Atomic uint64_t version;
};

static bool is_same(const struct overlay_node *a, const struct overlay_node *b)
{
    return a->range.first == b->range.first && a->range.bits == b->range.bits &&
           a->address == b->address;
}

bool peers_set(struct peers *peers, struct tt_str name, const struct overlay_node *node,
               bool is_dedicated)
{
    struct peer *peer = tt_map_get(peers->all, name);
    if (peer == NULL && node != NULL) {
        peer = TT_NEW(struct peer);
        if (tt_map_set(peers->all, name, peer, NULL) != TT_OK) {

            tt_free(peer); /* beyond any real cluster's size */
            return false;
        }
    }
    if (peer == NULL) {
        return false;
    }
    peer->has_desired = node != NULL;
    peer->is_dedicated = is_dedicated;
    peer->desired = node != NULL ? *node : peer->desired;
    peer->is_changed = node == NULL || !peer->is_applied || !is_same(node, &peer->applied);
    return peer->is_changed;
}

/* Returns the node whose CIDR or address conflicts with `peer`, or "" if there is none. Nodes on
 * this machine may share its address and need no route. */
static struct tt_str find_conflict(const struct peers *peers, const struct peers_local *own,
                                   const struct peer *peer)
{
    size_t cursor = 0;
    struct tt_str name;
    void *value;
    if (tt_cidr_overlaps(peer->desired.range, own->node.range)) {
        return TT_STR("(this node)");
    }
    while (tt_map_next(peers->all, &cursor, &name, &value)) {
        const struct peer *other = value;
        if (other != peer && other->is_applied &&
            (tt_cidr_overlaps(peer->desired.range, other->applied.range) ||
             (peer->desired.address == other->applied.address &&
              peer->desired.address != own->node.address))) {
            return name;
        }
    }
    return TT_STR("");
}

/* ---- kernel updates ---- */

static int put_rules(const struct peers_local *own, struct tt_str name, const struct peer *peer,
                     struct tt_err *err)
{
    static const char text[] = "%s element ip %s pod_ranges { %s }\n"
                               "%s element ip %s nodes { %s }\n";
    char range[TT_CIDR_TEXT_SIZE];
    char address[TT_IPV4_TEXT_SIZE];
    char add[TEXT_SIZE];
    char remove[TEXT_SIZE];
    tt_cidr_format(peer->desired.range, range);
    tt_ipv4_format(peer->desired.address, address);
    (void)snprintf(add, sizeof add, text, "add", own->table, range, "add", own->table, address);
    (void)snprintf(remove, sizeof remove, text, "delete", own->table, range, "delete", own->table,
                   address);
    return ruleset_put(own->rules, "node", name, tt_str_c(add), tt_str_c(remove), err);
}

static void add_peer(struct tt_str name, struct peer *peer, const struct peers_local *own)
{
    struct tt_err err;
    tt_err_init(&err);
    bool is_local = peer->desired.address == own->node.address;
    int r = is_local ? TT_OK : overlay_add(&peer->desired, own->gateway, &err);
    if (r == TT_OK) {
        r = put_rules(own, name, peer, &err);
    }
    peer->applied = peer->desired;
    peer->is_applied = r == TT_OK;
    peer->is_changed = r != TT_OK;
    if (r != TT_OK) {
        TT_LOG(TT_LOG_WARN, "network", "failed to add the route to a node's pods; will retry",
               TT_F_STR("name", name), TT_F_ERR(&err));
    }
}

static void remove_peer(struct tt_str name, struct peer *peer, const struct peers_local *own)
{
    if (peer->applied.address != own->node.address) {
        overlay_remove(&peer->applied);
    }
    ruleset_drop(own->rules, "node", name);
    peer->is_applied = false;
}

/* Removes the dedicated node, if any, that holds the address of the shared node `peer`. */
static void reclaim_address(struct peers *peers, const struct peer *peer,
                            const struct peers_local *own)
{
    struct tt_str name;
    void *value;
    if (peer->is_dedicated || peer->desired.address == own->node.address) {
        return;
    }
    for (size_t cursor = 0; tt_map_next(peers->all, &cursor, &name, &value);) {
        struct peer *other = value;
        if (other->is_dedicated && other->is_applied &&
            other->applied.address == peer->desired.address) {
            remove_peer(name, other, own);
            other->is_changed = true;
        }
    }
}

static void reject_peer(struct tt_str name, struct peer *peer, struct tt_str owner)
{
    char text[128];
    if (!peer->is_rejected) {
        (void)snprintf(text, sizeof text, "CIDR or address is in use by node %.*s",
                       TT_STR_ARG(owner));
        TT_LOG(TT_LOG_WARN, "network",
               "the pods of a node are unreachable: its Node conflicts with another node",
               TT_F_STR("name", name), TT_F_C("err", text));
    }
    peer->is_rejected = true;
}

static int compare_ranges(const void *left, const void *right)
{
    const struct tt_cidr *a = left, *b = right;
    return (a->first > b->first) - (a->first < b->first);
}

static void publish(struct peers *peers, const struct overlay_node *own)
{
    struct tt_cidr *list = tt_xcalloc(2 * tt_map_count(peers->all) + PEERS_OWN_COUNT, sizeof *list);
    size_t count = PEERS_OWN_COUNT;
    struct tt_str name;
    void *value;
    list[0] = own->range;
    list[1] = (struct tt_cidr){own->address, 32};
    for (size_t cursor = 0; tt_map_next(peers->all, &cursor, &name, &value);) {
        const struct peer *peer = value;
        if (peer->is_applied) {
            list[count++] = peer->applied.range;
            list[count++] = (struct tt_cidr){peer->applied.address, 32};
        }
    }
    qsort(list + PEERS_OWN_COUNT, count - PEERS_OWN_COUNT, sizeof *list, compare_ranges);
    (void)pthread_mutex_lock(&peers->lock); /* a default mutex cannot fail */
    peers->version += count != peers->count || memcmp(list, peers->list, count * sizeof *list) != 0;
    tt_free(peers->list);
    peers->list = list;
    peers->count = count;
    (void)pthread_mutex_unlock(&peers->lock);
}

uint64_t peers_version(const struct peers *peers)
{
    return peers->version;
}

struct tt_cidr *peers_list(struct peers *peers, size_t *ret_count)
{
    (void)pthread_mutex_lock(&peers->lock); /* a default mutex cannot fail */
    struct tt_cidr *list = tt_xcalloc(peers->count + 1, sizeof *list);
    for (size_t i = 0; i < peers->count; i++) {
        list[i] = peers->list[i];
    }
    *ret_count = peers->count;
    (void)pthread_mutex_unlock(&peers->lock);
    return list;
}

void peers_apply(struct peers *peers, const struct peers_local *own, bool is_new)
{
    size_t cursor = 0;
    struct tt_str name;
    void *value;
    while (tt_map_next(peers->all, &cursor, &name, &value)) { /* removals first, to free CIDRs */
        struct peer *peer = value;

        if (peer->is_applied && peer->is_changed) {
            remove_peer(name, peer, own);
        }
        peer->is_changed |= is_new;
    }
    cursor = 0;
    while (tt_map_next(peers->all, &cursor, &name, &value)) {
        struct peer *peer = value;
        if (!peer->has_desired) {
            (void)tt_map_remove(peers->all, name); /* safe during iteration */
        } else if (peer->is_changed) {
            reclaim_address(peers, peer, own);
            struct tt_str owner = find_conflict(peers, own, peer);
            if (owner.len > 0) {
                reject_peer(name, peer, owner);
            } else {
                peer->is_rejected = false;
                add_peer(name, peer, own);
            }
        }
    }
    publish(peers, &own->node);
}

int peers_repair(const struct peers *peers, struct netlink *netlink, const struct peers_local *own,
                 struct tt_err *err)
{
    int first = TT_OK;
    struct tt_str name;
    void *value;
    for (size_t cursor = 0; tt_map_next(peers->all, &cursor, &name, &value);) {
        const struct peer *peer = value;
        if (peer->is_applied && peer->applied.address != own->node.address) {
            int r = overlay_add_with(netlink, &peer->applied, own->gateway,
                                     first == TT_OK ? err : NULL);
            first = first == TT_OK ? r : first;
        }
    }
    return first;
}

/* ---- lifecycle ---- */

struct peers *peers_new(void)
{
    struct peers *peers = TT_NEW(struct peers);
    peers->all = tt_map_new(PEERS_MAX, tt_free);
    (void)pthread_mutex_init(&peers->lock, NULL); /* cannot fail with default attributes */
    return peers;
}

void peers_free(struct peers *peers)
{
    if (peers != NULL) {
        tt_map_free(peers->all);
        tt_free(peers->list);
        (void)pthread_mutex_destroy(&peers->lock); /* unlocked */
        tt_free(peers);
    }
}

bool peers_read_address(yyjson_val *node, uint32_t *ret_address)
{
    size_t index;
    size_t count;
    yyjson_val *address;
    yyjson_arr_foreach(tt_json_get(node, "status.addresses"), index, count, address)
    {
        if (tt_str_eq_c(tt_json_get_str(address, "type"), "InternalIP")) {
            return tt_ipv4_parse(tt_json_get_str(address, "address"), ret_address);
        }
    }
    return false;
}
