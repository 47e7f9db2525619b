/* Keeps a pool from destroying the persistent volumes on its members' disks (ADR 0608). Every
 * removal passes through Leaving, so the decision is made there, after the drain:
 *
 *   Leaving → no volumes → its Server deleted
 *           → volumes    → retained: Stopping → Stopped → a user deletes its Server
 *                                                       → Starting, instead of a new member
 *
 * Reuse keeps repeated scaling from accumulating retained members. */
#include "base/intmath.h"
#include "model/cost/scaling.h"
#include "model/kinds/infra/node_pool.h"
#include "model/kinds/storage/volume.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/nodes/lease.h"
#include "reconciler/engine/time/member_time.h"
#include "reconciler/infrastructure/pool/pool.h"
#include "store/pause.h"

enum {
    RECLAIM_MS = 30000, /* for an agent to delete ephemeral volumes and to report that */
};

void pool_load_volumes(const struct pool *pool, struct member *member, yyjson_val *known)
{
    const struct tt_view *node = &member->node;
    bool is_reported =
        node->item != NULL && tt_view_condition(node, TT_NODE_VOLUMES_PRESENT) != NULL;
    /* A missing or failed Node is no evidence that the disk is empty. */
    bool is_remembered =
        yyjson_is_true(yyjson_obj_get(known, "hasVolumes")) &&
        (!member->is_node_ready || yyjson_is_true(yyjson_obj_get(known, "retained")));
    member->state.has_volumes =
        (is_reported || is_remembered) && !tt_view_is_deleting(&member->server);
    member->is_reusable = yyjson_is_true(yyjson_obj_get(known, "reusable"));
    (void)tt_time_parse(tt_json_get_str(known, "drainedTime"), &member->drained_ms); /* optional */
    member->drained_ms = tt_u64_min(member->drained_ms, pool->pass->now_ms);
}

bool pool_keeps_volumes(const struct pool *pool, const struct member *member)
{
    return member->state.has_volumes && tt_pool_retains_volumes(pool->view.root);
}

static int match_volume(void *ctx, const struct tt_view *volume, struct tt_err *err)
{
    struct member *member = ctx;
    yyjson_val *spec = yyjson_obj_get(volume->root, "spec");
    (void)err; /* cannot fail */
    member->state.has_volumes |= yyjson_obj_get(spec, "claimRef") != NULL &&
                                 !tt_volume_is_reclaimable(volume->root) &&
                                 tt_str_eq(tt_volume_node(spec), member->name);
    return TT_OK;
}

/* Reports whether the agent may still be deleting the ephemeral volumes of the evicted pods and, if
 * so, requeues the pool. */
static bool awaits_reclaim(const struct pool *pool, struct member *member)
{
    uint64_t now_ms = pool->pass->now_ms;
    member->drained_ms = member->drained_ms > 0 ? member->drained_ms : now_ms;
    uint64_t end_ms =
        member->drained_ms + tt_u64_min(RECLAIM_MS, tt_pool_drain_timeout_ms(pool->view.root));
    if (!member->is_node_ready || now_ms >= end_ms) {
        return false;
    }
    pool_requeue(pool, end_ms - now_ms);
    return true;
}

/* Reports whether the member predates a restore, and its agent has sent no heartbeat since the
 * resume. It may then store volumes that were created after the backup. */
static bool has_unknown_volumes(const struct pool *pool, const struct member *member)
{
    const struct tt_item *lease = tt_node_lease(pool->pass, member->name);
    const struct tt_item *resumed = tt_version_get(pool->pass->version, TT_STR(TT_RESUMED_KEY));
    return resumed != NULL && member->server.item->create_revision < resumed->mod_revision &&
           (lease == NULL || lease->mod_revision < resumed->mod_revision);
}

int pool_retain_volumes(struct pool *pool, struct member *member, bool *ret_is_kept,
                        struct tt_err *err)
{
    /* The agent reports neither static volumes nor those of the last few seconds. */
    const struct tt_object_ref volumes = {.resource = TT_STR("persistentvolumes")};
    const struct tt_pass_search search = {&volumes, member->name, match_volume, member};
    bool is_lost = tt_view_is_deleting(&member->server) || member->interruption.len > 0;
    bool is_node = member->node.item != NULL || member->check.has_agent;
    member->state.has_volumes |= is_node && !is_lost && has_unknown_volumes(pool, member);
    int r = is_node && !is_lost && !member->state.has_volumes
                ? tt_pass_search(pool->pass, &search, err)
                : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    *ret_is_kept = !is_lost && pool_keeps_volumes(pool, member);
    if (!*ret_is_kept) {
        return TT_OK;
    }
    if (awaits_reclaim(pool, member)) {
        member->message = TT_STR("its node stores volumes; it is retained unless they are deleted");
        return TT_OK;
    }
    pool_retain(pool, member);
    return pool_sync_power(pool, member, err);
}

/* Reports whether the member can replace a new one. The autoscaler requests a location because
 * its pods fit there. */
static bool has_suitable_location(const struct pool *pool, const struct member *member)
{
    yyjson_val *best = pool_best_location(pool);
    int64_t requested = tt_view_i64(&pool->view, "status.nodeAutoscaling.location", -1);
    if (requested >= 0 && pool_location(pool, (size_t)requested) == best) {
        return member->location == requested;
    }
    return !tt_server_is_spot(yyjson_obj_get(member->server.root, "spec")) ||
           tt_server_is_spot(best);
}

void pool_reuse(struct pool *pool, struct pool_decision *choice)
{
    for (size_t i = 0; choice->needs_new && i < pool->count; i++) {
        struct member *member = &pool->members[i];
        yyjson_val *server = member->server.root;
        if (member->is_reusable && pool_keeps_volumes(pool, member) && !member->state.is_outdated &&
            (member->is_retained || member->state.step == POOL_LEAVING) &&
            !tt_scaling_is_safety_stop(server) && has_suitable_location(pool, member)) {
            member->is_retained = false;
            pool_move(pool, member, POOL_STARTING);
            choice->needs_new = false;
        }
    }
}

void pool_check_rejoin(const struct pool *pool, struct member *member)
{
    enum pool_step step = member->state.step;
    member->is_reusable &= step != POOL_SERVING;
    if (!member->is_reusable || (step > POOL_JOINING && step != POOL_STARTING)) {
        return;
    }
    uint64_t active_ms = member->is_new_step ? 0 : tt_member_active_ms(pool->pass, member->known);
    if (active_ms < TT_MEMBER_JOIN_TIMEOUT_MS) {
        pool_requeue(pool, TT_MEMBER_JOIN_TIMEOUT_MS - active_ms);
    } else {
        member->state.is_outdated = true;
    }
}
