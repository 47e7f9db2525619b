/* Stops and starts a pool's members. When a ScalingBound holds the pool below spec.replicas, the
 * surplus members are stopped instead of deleted:
 *
 *   Serving → removed from DNS → Stopping: drained, then its Server stopped → Stopped
 *   Stopped → Starting → Installing → Joining → Serving
 *
 * pool_decide sees only the other members, so a stopped one is never failed or replaced. */
#include "model/cost/scaling.h"
#include "model/kinds/infra/node_pool.h"
#include "model/kinds/infra/power.h"
#include "reconciler/infrastructure/pool/pool.h"

enum { REPLICAS_MAX = 100 }; /* as for spec.replicas */

void pool_load_replicas(struct pool *pool)
{
    bool is_deleting = tt_view_is_deleting(&pool->view);
    int64_t desired = tt_pool_size(pool->view.root);
    int64_t bounded = tt_scaling_decide(pool->view.root, desired).count;
    pool->replicas = is_deleting ? 0 : (size_t)(bounded < REPLICAS_MAX ? bounded : REPLICAS_MAX);
    pool->size = is_deleting ? 0 : (size_t)desired;
    pool->size = pool->size > pool->replicas ? pool->size : pool->replicas;
}

bool pool_is_suspended(const struct member *member)
{
    return member->state.step == POOL_STOPPING || member->state.step == POOL_STOPPED;
}

void pool_move(const struct pool *pool, struct member *member, enum pool_step step)
{
    member->state.step = step;
    member->is_new_step = true;
    member->message = step == POOL_LEAVING ? pool_leaving_message(member) : TT_STR("");
    member->since = pool_time(pool, pool->pass->now_ms);
    if (step != POOL_LEAVING) {
        /* It has to pass its checks again, like a new member. */
        member->state.has_served = false;
        member->state.failed_ms = member->unpublished_ms = 0;
        member->health = member->failure = TT_STR("");
    }
}

bool pool_keeps(const struct pool *pool, const struct member *member)
{
    const struct pool_member *state = &member->state;
    bool is_obsolete = state->is_outdated || state->is_stuck || state->step == POOL_FAILED;
    size_t count = 0;
    for (size_t i = 0; i < pool->count; i++) {
        count += pool->members[i].state.step != POOL_LEAVING;
    }
    return pool->replicas < pool->size && count <= pool->size &&
           (!is_obsolete || pool->replicas == 0);
}

void pool_resume(struct pool *pool, struct pool_decision *choice)
{
    struct member *first = NULL, *last = NULL;
    size_t active = 0, suspended = 0;
    for (size_t i = 0; i < pool->count; i++) {
        struct member *member = &pool->members[i];
        if (pool_is_suspended(member)) {
            first = first == NULL || first->state.is_outdated ? member : first;
            last = member;
            suspended++;
        } else {
            active += member->state.step != POOL_LEAVING;
        }
    }
    if (first != NULL && (choice->needs_new || active < pool->replicas)) {
        pool_move(pool, first, POOL_STARTING);
        choice->needs_new = false;
    } else if (last != NULL && suspended > pool->size - pool->replicas) {
        pool_move(pool, last, POOL_LEAVING);
    }
}

int pool_sync_power(struct pool *pool, const struct member *member, struct tt_err *err)
{
    bool should_stop = pool_is_suspended(member);
    struct tt_object object;
    if (should_stop && member->backend.item != NULL) {
        return tt_view_is_deleting(&member->backend)
                   ? TT_OK
                   : tt_pass_delete(pool->pass, &member->backend, -1, err);
    }
    /* When the whole pool stops, its pods may have nowhere to go. */
    bool awaits_drain = should_stop && member->has_undrained_node && pool->replicas > 0;
    if (awaits_drain || should_stop == tt_server_should_stop(member->server.root)) {
        return TT_OK;
    }
    int r = tt_pass_edit(pool->pass, &member->server, &object, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set_str(object.doc, object.root, "spec.powerState",
                           tt_str_c(should_stop ? "Stopped" : "Running"))
               ? tt_pass_update(pool->pass, &member->server, &object, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "an object of the pool");
}
