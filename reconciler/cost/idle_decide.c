#include "reconciler/cost/idle_decide.h"

/* A leader change loses part of an hour's samples. */
enum { COVERED_S_MIN = 1800 };
enum { CONFIRMED_S_MIN = 300 };

static bool is_active(const struct tt_usage_hour *hour, const struct idle_limits *limits)
{
    uint64_t bytes_max = limits->bytes_per_s * hour->covered_s;
    return hour->cpu_p95_nanocores >= limits->cpu_nanocores || hour->rx_bytes > bytes_max ||
           hour->tx_bytes > bytes_max - hour->rx_bytes;
}

enum idle_activity idle_classify(const struct tt_usage_hour *hours, size_t count, uint64_t now_hour,
                                 const struct idle_limits *limits)
{
    /* The summary of the hour that has just ended may not be stored yet. */
    if (count == 0 || hours[count - 1].hour >= now_hour || hours[count - 1].hour + 2 < now_hour) {
        return IDLE_UNKNOWN;
    }
    uint64_t last = hours[count - 1].hour, idle_hours = 0;
    for (size_t i = 0; i < count; i++) {
        const struct tt_usage_hour *hour = &hours[i];
        if (hour->hour + limits->hours <= last) {
            continue;
        }
        if (is_active(hour, limits)) {
            return IDLE_ACTIVE;
        }
        idle_hours += hour->has_network && hour->covered_s >= COVERED_S_MIN;
    }
    return idle_hours >= limits->hours ? IDLE_UNUSED : IDLE_UNKNOWN;
}

bool idle_is_confirmed(const struct tt_usage_hour *current, const struct idle_limits *limits)
{
    return current->has_network && current->covered_s >= CONFIRMED_S_MIN &&
           !is_active(current, limits);
}

static bool is_due(const struct idle_state *state, uint64_t after_ms)
{
    return after_ms > 0 && state->age_ms >= after_ms;
}

static enum idle_step decide_reported(const struct idle_state *state, bool may_delete)
{
    if (state->is_compute) {
        return state->may_stop && is_due(state, state->stop_after_ms) ? IDLE_STOPPED
                                                                      : IDLE_REPORTED;
    }
    return may_delete && is_due(state, state->delete_after_ms) ? IDLE_AWAITING_APPROVAL
                                                               : IDLE_REPORTED;
}

static enum idle_step decide_requested(const struct idle_state *state, bool may_delete)
{
    if (!may_delete) {
        return state->is_compute ? IDLE_STOPPED : IDLE_REPORTED;
    }
    return state->decision == IDLE_APPROVED   ? IDLE_DELETING
           : state->decision == IDLE_REJECTED ? IDLE_KEPT
                                              : IDLE_AWAITING_APPROVAL;
}

enum idle_step idle_decide(const struct idle_state *state)
{
    bool may_delete = state->may_delete && state->delete_after_ms > 0;
    if (state->activity == IDLE_UNKNOWN) {
        return state->step;
    }
    bool is_stop_withdrawn =
        state->is_compute && state->step > IDLE_REPORTED && state->stop_after_ms == 0;
    if (state->activity == IDLE_ACTIVE || is_stop_withdrawn) {
        return IDLE_NONE;
    }
    switch (state->step) {
    case IDLE_NONE:
        return IDLE_REPORTED;
    case IDLE_REPORTED:
        return decide_reported(state, may_delete);
    case IDLE_STOPPED:
        return may_delete && is_due(state, state->delete_after_ms) ? IDLE_AWAITING_APPROVAL
                                                                   : IDLE_STOPPED;
    case IDLE_AWAITING_APPROVAL:
    case IDLE_DELETING:
        return decide_requested(state, may_delete);
    case IDLE_KEPT:
        break;
    }
    return IDLE_KEPT;
}
