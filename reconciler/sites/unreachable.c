#include "reconciler/sites/unreachable.h"

#include "base/clock.h"
#include "model/schema/quantity.h"
#include "reconciler/engine/condition.h"

bool lost_is_silent(yyjson_val *placement, yyjson_val *site, const struct lost_clock *clock,
                    uint64_t *ret_again_ms)
{
    const struct tt_view view = {.root = site};
    int64_t after_s = tt_json_get_i64(placement, "spec.failover.afterSeconds", 0);
    uint64_t heard_ms = 0;
    *ret_again_ms = 0;
    if (after_s <= 0 || tt_view_condition_true(&view, "Ready", NULL)) {
        return false;
    }
    (void)tt_time_parse(tt_json_get_str(site, "status.lastHeartbeatTime"),
                        &heard_ms); /* 0: never */
    heard_ms = heard_ms > clock->since_ms ? heard_ms : clock->since_ms;
    uint64_t lost_ms = heard_ms + (uint64_t)after_s * 1000;
    *ret_again_ms = lost_ms > clock->now_ms ? lost_ms - clock->now_ms : 0;
    return lost_ms <= clock->now_ms;
}

/* Reports whether the site's status refers to the Delivery's current generation. */
static bool is_about_now(yyjson_val *delivery)
{
    return tt_json_get_i64(delivery, "status.observedGeneration", 0) ==
           tt_json_get_i64(delivery, "metadata.generation", 0);
}

static bool is_ready_now(yyjson_val *delivery)
{
    return is_about_now(delivery) && yyjson_is_true(tt_json_get(delivery, "status.settled"));
}

static bool is_refused_now(yyjson_val *delivery)
{
    return is_about_now(delivery) &&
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
static int64_t merit_of(yyjson_val *placement, yyjson_val *site)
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

uint64_t lost_judge(yyjson_val *placement, yyjson_val *site, yyjson_val *delivery,
                    const struct lost_clock *clock, struct placement_standing *ret_standing)
{
    const struct tt_view view = {.root = site};
    struct placement_standing standing = {.has_it = false};
    uint64_t again_ms;
    bool was_moved = yyjson_is_true(tt_json_get(delivery, "spec.moved"));
    bool is_heard = tt_view_condition_true(&view, "Ready", NULL);
    standing.has_it = delivery != NULL && !yyjson_is_true(tt_json_get(delivery, "spec.remove"));
    /* New workloads never go to an unreachable site, even if the hub was the one that was down. */
    standing.is_lost = lost_is_silent(placement, site, clock, &again_ms);
    if (!standing.has_it) {
        standing.is_lost = !is_heard;
        again_ms = 0;
    }
    standing.merit = merit_of(placement, site);
    if (standing.has_it) {
        standing.replicas = tt_json_get_i64(delivery, "spec.object.spec.replicas", 0);
        standing.ready = ready_of(delivery, standing.replicas);
        standing.is_settled = is_ready_now(delivery);
        (void)tt_time_parse(tt_json_get_str(delivery, "metadata.creationTimestamp"),
                            &standing.since_ms); /* always set by the hub */
    }
    if (tt_json_get(placement, "spec.failover") != NULL) {
        bool has_waves = tt_json_get(placement, "spec.waves") != NULL; /* with waves, a rejection stops the rollout */
        bool is_refused = !has_waves && is_refused_now(delivery);
        standing.is_lost =
            was_moved ? !is_heard || !is_ready_now(delivery) : standing.is_lost || is_refused;
    }
    *ret_standing = standing;
    return again_ms;
}
