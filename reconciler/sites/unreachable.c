#include "reconciler/sites/unreachable.h"

#include "base/clock.h"
#include "model/schema/quantity.h"
#include "reconciler/engine/condition.h"

bool unreachable_is_overdue(yyjson_val *placement, yyjson_val *site,
                            const struct unreachable_clock *clock, uint64_t *ret_again_ms)
{
    const struct tt_view view = {.root = site};
    int64_t after_s = tt_json_get_i64(placement, "spec.failover.afterSeconds", 0);
    uint64_t heartbeat_ms = 0;
    *ret_again_ms = 0;
    if (after_s <= 0 || tt_view_condition_true(&view, "Ready", NULL)) {
        return false;
    }
    /* 0: never. */
    (void)tt_time_parse(tt_json_get_str(site, "status.lastHeartbeatTime"), &heartbeat_ms);
    if (heartbeat_ms < clock->since_ms || heartbeat_ms > clock->now_ms) {
        heartbeat_ms = clock->since_ms;
    }
    uint64_t lost_ms = heartbeat_ms + (uint64_t)after_s * 1000;
    *ret_again_ms = lost_ms > clock->now_ms ? lost_ms - clock->now_ms : 0;
    return lost_ms <= clock->now_ms;
}

/* Reports whether the site's status refers to the Delivery's current generation. */
static bool is_observed(yyjson_val *delivery)
{
    return tt_json_get_i64(delivery, "status.observedGeneration", 0) ==
           tt_json_get_i64(delivery, "metadata.generation", 0);
}

static bool is_ready_now(yyjson_val *delivery)
{
    return is_observed(delivery) && yyjson_is_true(tt_json_get(delivery, "status.settled"));
}

/* Reports whether the site rejects the Delivery. With spec.moved, which itself starts a generation,
 * the last report counts. */
static bool is_rejected_now(yyjson_val *delivery, bool was_moved)
{
    return (was_moved || is_observed(delivery)) &&
           tt_str_eq_c(tt_json_get_str(delivery, "status.state"), "Refused");
}

/* Returns the ready replicas, clamped to the assigned ones because the site's report is
 * untrusted. */
static int64_t ready_of(yyjson_val *delivery, int64_t replicas)
{
    int64_t ready = tt_json_get_i64(delivery, "status.readyReplicas", 0);
    return ready < 0 ? 0 : ready < replicas ? ready : replicas;
}

/* Converts to billionths, because prices can differ by less than a thousandth. */
static int64_t nano_of(const struct tt_quantity *amount)
{
    return amount->nano > INT64_MAX    ? INT64_MAX
           : amount->nano < -INT64_MAX ? -INT64_MAX
                                       : (int64_t)amount->nano;
}

/* Scores the site by spec.prefer. An unknown value scores worst. */
static int64_t score_of(yyjson_val *placement, yyjson_val *site)
{
    struct tt_str prefer = tt_json_get_str(placement, "spec.prefer");
    struct tt_quantity amount;
    if (tt_str_eq_c(prefer, "Latency")) {
        return -tt_json_get_i64(site, "status.roundTripMs", INT64_MAX);
    }
    bool is_price = tt_str_eq_c(prefer, "Price");
    const char *from = is_price ? "spec.price" : "status.free.cpu";
    bool is_known = prefer.len > 0 && tt_quantity_parse(tt_json_get_str(site, from), &amount);
    return is_known ? (is_price ? -nano_of(&amount) : nano_of(&amount)) : is_price ? -INT64_MAX : 0;
}

uint64_t unreachable_evaluate(yyjson_val *placement, yyjson_val *site, yyjson_val *delivery,
                              const struct unreachable_clock *clock,
                              struct placement_site_state *ret_state)
{
    const struct tt_view view = {.root = site};
    struct placement_site_state state = {.is_assigned = false};
    uint64_t again_ms;
    bool was_moved = yyjson_is_true(tt_json_get(delivery, "spec.moved"));
    bool is_reachable = tt_view_condition_true(&view, "Ready", NULL);
    state.is_assigned = delivery != NULL && !yyjson_is_true(tt_json_get(delivery, "spec.remove"));
    /* New workloads never go to an unreachable site, even if the hub was the one that was down. */
    state.is_lost = unreachable_is_overdue(placement, site, clock, &again_ms);
    if (!state.is_assigned) {
        state.is_lost = !is_reachable;
        again_ms = 0;
    }
    state.is_reachable = is_reachable;
    state.score = score_of(placement, site);
    if (state.is_assigned) {
        state.replicas = tt_json_get_i64(delivery, "spec.object.spec.replicas", 0);
        state.ready = ready_of(delivery, state.replicas);
        state.is_settled = is_ready_now(delivery);
        /* Always set by the hub. */
        (void)tt_time_parse(tt_json_get_str(delivery, "metadata.creationTimestamp"),
                            &state.since_ms);
    }
    if (tt_json_get(placement, "spec.failover") != NULL) {
        /* With waves, a rejection stops the rollout. */
        bool has_waves = tt_json_get(placement, "spec.waves") != NULL;
        bool is_rejected = !has_waves && is_rejected_now(delivery, was_moved);
        state.is_rejected = is_rejected && is_reachable && state.is_assigned;
        state.is_lost =
            is_rejected || (was_moved ? !is_reachable || !is_ready_now(delivery) : state.is_lost);
    }
    *ret_state = state;
    return again_ms;
}
