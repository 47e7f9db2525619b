/* The time between the last checkpoint and the start of downtime is lost, which only postpones the
 * deadline. Checkpoints are most frequent after downtime, so that short terms also count. */
#include "reconciler/infrastructure/stack/stack_deadline.h"

#include "model/object/ready.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/time/downtime.h"

enum { CHECKPOINTS_PER_DEADLINE = 10, CHECKPOINT_MS_MIN = 2000 };

static uint64_t limit_ms(const struct stack_pass *stack)
{
    return (uint64_t)tt_json_get_i64(stack->spec, "progressDeadlineSeconds", 600) * 1000;
}

static uint64_t grace_ms(const struct stack_pass *stack)
{
    return tt_u64_min(limit_ms(stack), TT_DOWNTIME_GRACE_MS);
}

/* Returns the time since start_ms or since the last downtime, whichever is shorter. */
static uint64_t uptime_ms(const struct stack_pass *stack, uint64_t start_ms)
{
    return stack->pass->now_ms - tt_pass_deadline_start(stack->pass, start_ms);
}

/* Reports whether the progress deadline applies. A resource that waits for another one is
 * exempt. */
static bool has_deadline(const struct stack_pass *stack, size_t index)
{
    const struct stack_state *state = &stack->states[index];
    const struct tt_kind *kind = stack->graph.resources[index].kind;
    return state->step == STACK_PROGRESSING
               ? !tt_kind_runs_to_completion(kind->group, kind->kind)
               : state->step == STACK_WAITING && state->waits_for.len == 0 && !state->is_drifted;
}

static bool is_timed(const struct stack_pass *stack, size_t index)
{
    return index < stack->graph.resource_count &&
           (has_deadline(stack, index) || stack->states[index].is_rejected);
}

/* Returns the time of the stored checkpoint, or 0 if there is none or the deadline restarts. */
static uint64_t stored_time_ms(const struct stack_pass *stack)
{
    uint64_t time_ms = 0;
    return tt_time_parse(tt_view_str(&stack->view, "status.checkpointTime"), &time_ms) &&
                   stack_start_time(stack) != stack->pass->now_ms &&
                   !tt_version_is_paused(stack->pass->version)
               ? time_ms
               : 0;
}

static uint64_t stored_active_ms(const struct stack_pass *stack, const struct stack_state *state)
{
    if (stored_time_ms(stack) == 0 || stack_since(stack, state) == 0) {
        return 0;
    }
    int64_t seconds = tt_json_get_i64(stack_last_status(stack, state->name), "activeSeconds", 0);
    return seconds > 0 ? tt_u64_min((uint64_t)seconds, UINT32_MAX) * 1000 : 0;
}

uint64_t stack_active_ms(const struct stack_pass *stack, const struct stack_state *state)
{
    uint64_t since_ms = stack_since(stack, state);
    if (since_ms == 0) {
        return 0;
    }
    uint64_t stored_ms = stored_active_ms(stack, state);
    uint64_t start_ms =
        stored_ms > 0 ? stored_time_ms(stack) : tt_u64_max(since_ms, stack_start_time(stack));
    return stored_ms + uptime_ms(stack, start_ms);
}

bool stack_is_late(const struct stack_pass *stack, uint32_t index)
{
    if (!has_deadline(stack, index)) {
        return false;
    }
    /* The object may have become ready during the downtime, without a way to report it. */
    uint64_t extra_ms = uptime_ms(stack, 0) < grace_ms(stack) ? grace_ms(stack) : 0;
    return stack_active_ms(stack, &stack->states[index]) > limit_ms(stack) + extra_ms;
}

struct stack_checkpoint stack_checkpoint(const struct stack_pass *stack)
{
    if (stack->last_ready == 0 || stack->last_ready == stack->generation ||
        !tt_str_eq_c(tt_view_str(&stack->view, "spec.failurePolicy"), "Rollback")) {
        return (struct stack_checkpoint){0};
    }
    uint64_t interval_ms =
        tt_u64_min(limit_ms(stack) / CHECKPOINTS_PER_DEADLINE, uptime_ms(stack, 0) / 2);
    interval_ms = tt_u64_max(interval_ms, CHECKPOINT_MS_MIN);
    uint64_t time_ms = stored_time_ms(stack), end_ms = limit_ms(stack) + grace_ms(stack);
    bool is_due = time_ms > stack->pass->now_ms; /* the clock was set back */
    for (uint32_t i = 0; !is_due && i < stack->graph.resource_count; i++) {
        if (is_timed(stack, i)) {
            uint64_t stored_ms = stored_active_ms(stack, &stack->states[i]);
            is_due = stored_ms <= end_ms &&
                     stack_active_ms(stack, &stack->states[i]) >= stored_ms + interval_ms;
        }
    }
    return (struct stack_checkpoint){is_due ? stack->pass->now_ms : time_ms, is_due};
}

uint64_t stack_checkpoint_seconds(const struct stack_pass *stack,
                                  const struct stack_checkpoint *checkpoint,
                                  const struct stack_state *state)
{
    if (checkpoint->time_ms == 0 || !is_timed(stack, (size_t)(state - stack->states))) {
        return 0;
    }
    return (checkpoint->is_new ? stack_active_ms(stack, state) : stored_active_ms(stack, state)) /
           1000;
}
