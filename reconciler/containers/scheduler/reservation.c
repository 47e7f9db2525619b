#include "reconciler/containers/scheduler/reservation.h"

#include <stdio.h>

#include "model/kinds/workloads/node_reservation.h"
#include "reconciler/containers/scheduler/nominations.h"
#include "reconciler/containers/scheduler/preempt.h"
#include "reconciler/containers/scheduler/victim.h"

#define ROW_PREFIX "t/" TT_RESERVATION_TABLE "/"

enum { TTL_MS = 10000, RESYNC_MS = 60000 };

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

int64_t reservation_get(const struct tt_pass *pass, struct tt_str node)
{
    char key[TT_KEY_SIZE_MAX];
    (void)snprintf(key, sizeof key, ROW_PREFIX "%.*s", TT_STR_ARG(node)); /* a name fits */
    const struct tt_item *row = tt_version_get(pass->version, tt_str_c(key));
    return row != NULL ? tt_reservation_priority(row->value.bytes) : TT_NOT_RESERVED;
}

int reservation_raise(struct tt_pass *pass, struct tt_str node, int64_t priority,
                      struct tt_err *err)
{
    char key[TT_KEY_SIZE_MAX];
    (void)snprintf(key, sizeof key, ROW_PREFIX "%.*s", TT_STR_ARG(node)); /* a name fits */
    if (reservation_get(pass, node) >= priority || tt_pass_has_written(pass, tt_str_c(key))) {
        return TT_OK;
    }
    return write_row(pass, node, priority, err);
}

/* Returns the pod of the highest priority that waits for untrusted victims on the node, or NULL.
 * Other nominations reserve nothing, because a tenant can prolong them with victims of its own. */
static const struct pod_info *highest_nominee(const struct tt_pass *pass,
                                              const struct node_info *node)
{
    const struct pod_info *highest = NULL;
    for (const struct tt_list *at = node->nominees.next; at != &node->nominees; at = at->next) {
        const struct pod_info *pod = TT_CONTAINER_OF(at, struct pod_info, nomination);
        if ((highest == NULL || pod->priority > highest->priority) &&
            victim_is_awaited(pass, pod)) {
            highest = pod;
        }
    }
    return highest;
}

/* Lowers or removes a reservation that exceeds the node's nominations. */
static int lower(struct tt_pass *pass, const struct sched_cache *cache, const struct tt_item *row,
                 struct tt_err *err)
{
    struct tt_str name = tt_str_skip(row->key, sizeof ROW_PREFIX - 1);
    const struct node_info *node = tt_map_get(cache->nodes_by_name, name);
    const struct pod_info *pod = node != NULL ? highest_nominee(pass, node) : NULL;
    int64_t priority = pod != NULL ? pod->priority : TT_NOT_RESERVED;
    int64_t stored = tt_reservation_priority(row->value.bytes);
    bool is_active = node != NULL && pass->monotonic_ms < node->reserved_until_ms &&
                     node->reserved_priority >= stored;
    is_active |= nominations_await(cache, name);
    return is_active || priority >= stored ? TT_OK : write_row(pass, name, priority, err);
}

int reservations_reconcile(struct tt_pass *pass, const struct sched_cache *cache,
                           struct tt_err *err)
{
    struct tt_scan *scan = NULL;
    const struct tt_item *row;
    tt_pass_requeue_after(pass, RESYNC_MS); /* the write of a reservation enqueues nothing */
    int r = tt_scan_new(pass->version, TT_STR(ROW_PREFIX), TT_STR("t/" TT_RESERVATION_TABLE "0"), 0,
                        &scan, err);
    while (r == TT_OK && (row = tt_scan_next(scan)) != NULL) {
        tt_pass_requeue_after(pass, RESERVATIONS_PERIOD_MS);
        r = lower(pass, cache, row, err);
    }
    tt_scan_free(scan);
    for (size_t i = 0; r == TT_OK && i < cache->node_count; i++) {
        const struct pod_info *pod = highest_nominee(pass, cache->nodes[i]);
        if (!tt_list_empty(&cache->nodes[i]->nominees)) {
            tt_pass_requeue_after(pass, RESERVATIONS_PERIOD_MS);
        }
        if (pod != NULL) {
            reservation_renew(pass, cache->nodes[i], pod->priority);
            r = reservation_raise(pass, tt_str_c(cache->nodes[i]->name), pod->priority, err);
            r = r ? r : preempt_remove_overdue(pass, pod, err);
        }
    }
    return r;
}

void reservation_renew(const struct tt_pass *pass, struct node_info *node, int64_t priority)
{
    if (pass->monotonic_ms >= node->reserved_until_ms || priority >= node->reserved_priority) {
        node->reserved_until_ms = pass->monotonic_ms + TTL_MS;
        node->reserved_priority = priority;
    }
}

int reservation_add_joining(struct tt_pass *pass, const struct sched_cache *cache,
                            struct tt_str name, struct tt_err *err)
{
    return nominations_await(cache, name) ? reservation_raise(pass, name, 1, err) : TT_OK;
}
