#include "reconciler/containers/scheduler/reservation.h"

#include <stdio.h>

#include "model/kinds/workloads/node_reservation.h"
#include "reconciler/containers/scheduler/victim.h"
#include "reconciler/engine/cost/resize.h"
#include "reconciler/engine/pass_capacity.h"

#define ROW_PREFIX "t/" TT_RESERVATION_TABLE "/"

enum { RESERVATIONS_PERIOD_MS = 5000, HOLD_MS = 5000, CONTESTED_MS = 15000 };

void reservations_observe(const struct sched_cache *cache, const struct tt_change *change,
                          struct tt_observer *observer)
{
    const struct tt_item *item = change->item;
    const struct pod_info *pod = item != NULL ? tt_map_get(cache->pods_by_key, item->key) : NULL;
    if (pod == NULL) {
        return;
    }
    struct node_info *node = pod->node;
    bool contests = node != NULL && node->arena != NULL &&
                    tt_engine_has_tenants(observer->version, pod->ns) &&
                    (change->prev != NULL ? tt_observe_is_resized(observer, change)
                                          : item->create_revision == item->mod_revision);
    if (contests) {
        if (observer->now_ms >= node->contested_until_ms ||
            pod->priority < node->contested_priority) {
            node->contested_priority = pod->priority;
        }
        node->contested_until_ms = observer->now_ms + CONTESTED_MS;
    }
    if (contests || pod->nominee != NULL) {
        tt_observe_add(observer, TT_STR(RESERVATIONS_KEY), RESERVATIONS_PERIOD_MS);
    }
}

static int write_row(struct tt_pass *pass, struct tt_str node, int64_t priority, struct tt_err *err)
{
    if (priority == TT_NOT_RESERVED) {
        return tt_pass_remove_row(pass, TT_STR(TT_RESERVATION_TABLE), node, err);
    }
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 64);
    tt_reservation_write(&json, priority);
    return tt_pass_put_row(pass, TT_STR(TT_RESERVATION_TABLE), node, &json, err);
}

int reservation_raise(struct tt_pass *pass, const struct node_info *node, int64_t priority,
                      struct tt_err *err)
{
    char key[TT_KEY_SIZE_MAX];
    (void)snprintf(key, sizeof key, ROW_PREFIX "%s", node->name); /* a name fits */
    const struct tt_item *row = tt_version_get(pass->version, tt_str_c(key));
    if ((row != NULL && tt_reservation_priority(row->value.bytes) >= priority) ||
        tt_pass_has_written(pass, tt_str_c(key))) {
        return TT_OK;
    }
    return write_row(pass, tt_str_c(node->name), priority, err);
}

/* Returns the node's nominated pod of the highest priority, or NULL. */
static const struct pod_info *highest_nominee(const struct node_info *node)
{
    const struct pod_info *highest = NULL;
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, nomination);
        highest = highest == NULL || pod->priority > highest->priority ? pod : highest;
    }
    return highest;
}

/* Lowers or removes a reservation that exceeds the node's nominations. */
static int lower(struct tt_pass *pass, const struct sched_cache *cache, const struct tt_item *row,
                 struct tt_err *err)
{
    struct tt_str name = tt_str_skip(row->key, sizeof ROW_PREFIX - 1);
    const struct node_info *node = tt_map_get(cache->nodes_by_name, name);
    const struct pod_info *pod = node != NULL ? highest_nominee(node) : NULL;
    int64_t priority = pod != NULL ? pod->priority : TT_NOT_RESERVED;
    int64_t stored = tt_reservation_priority(row->value.bytes);
    bool is_held =
        node != NULL && pass->monotonic_ms < node->held_until_ms && node->held_priority >= stored;
    return is_held || priority >= stored ? TT_OK : write_row(pass, name, priority, err);
}

int reservations_reconcile(struct tt_pass *pass, const struct sched_cache *cache,
                           struct tt_err *err)
{
    struct tt_scan *scan = NULL;
    const struct tt_item *row;
    int r = tt_scan_new(pass->version, TT_STR(ROW_PREFIX), TT_STR("t/" TT_RESERVATION_TABLE "0"), 0,
                        &scan, err);
    while (r == TT_OK && (row = tt_scan_next(scan)) != NULL) {
        tt_pass_requeue_after(pass, RESERVATIONS_PERIOD_MS);
        r = lower(pass, cache, row, err);
    }
    tt_scan_free(scan);
    for (size_t i = 0; r == TT_OK && i < cache->node_count; i++) {
        const struct pod_info *pod = highest_nominee(cache->nodes[i]);
        uint64_t until_ms =
            tt_u64_max(cache->nodes[i]->contested_until_ms, cache->nodes[i]->held_until_ms);
        if (pod != NULL || pass->monotonic_ms < until_ms) { /* a reservation may still commit */
            tt_pass_requeue_after(pass, RESERVATIONS_PERIOD_MS);
        }
        if (pod != NULL) {
            r = reservation_raise(pass, cache->nodes[i], pod->priority, err);
            r = r ? r : victim_remove_overdue(pass, pod, err);
        }
    }
    return r;
}

int reservation_hold(struct tt_pass *pass, struct node_info *node, const struct pod_info *pod,
                     bool *ret_must_wait, struct tt_err *err)
{
    size_t writes = pass->write_count;
    bool is_contested =
        pass->monotonic_ms < node->contested_until_ms && pod->priority > node->contested_priority;
    if ((is_contested || node == pod->nominee) &&
        (pass->monotonic_ms >= node->held_until_ms || pod->priority >= node->held_priority)) {
        node->held_until_ms = pass->monotonic_ms + HOLD_MS;
        node->held_priority = pod->priority;
    }
    int r = is_contested ? reservation_raise(pass, node, pod->priority, err) : TT_OK;
    *ret_must_wait = pass->write_count > writes;
    return r;
}
