/* Sandbox and container attempt numbers only increase: the next is one above the newest observed,
 * so a name is never reused while the runtime still knows it. The two newest instances of each
 * container are kept, for state, lastState and `logs --previous`. */
#include "agent/pod/plan.h"

#include "base/intmath.h"

enum { KEEP_SANDBOXES = 2 };

const char *plan_verb_name(enum plan_verb verb)
{
    static const char *const names[] = {
        "prepare",      "start",          "stop",  "remove-container",
        "stop-sandbox", "remove-sandbox", "clean", "delete"};
    return names[verb];
}

static void add(struct plan *plan, struct plan_action action)
{
    if (plan->count < PLAN_ACTIONS_MAX) {
        plan->actions[plan->count++] = action; /* overflow is deferred to the next plan */
    }
}

static void wake_at(struct plan *plan, uint64_t mono_ms)
{
    if (plan->wake_ms == 0 || mono_ms < plan->wake_ms) {
        plan->wake_ms = mono_ms;
    }
}

static size_t index_of(const struct plan_input *input, const struct rt_container *container)
{
    size_t index = input->pod ? pod_find(input->pod, tt_str_c(container->name)) : 0;
    return input->pod != NULL && index < input->pod->container_count ? index : SIZE_MAX;
}

static bool is_busy(const struct plan_input *input, size_t index)
{
    return index != SIZE_MAX && input->records[index].busy;
}

static bool is_alive(const struct rt_container *container)
{
    return container->state == RT_RUNNING || container->state == RT_UNKNOWN;
}

/* ---- termination ---- */

static uint64_t grace_left_s(const struct plan_input *input)
{
    const struct pod *pod = input->pod;
    if (pod == NULL) {
        return input->observed.sandbox_count > 0 ? input->observed.sandboxes[0].grace_s : 0;
    }
    if (!pod->is_deleting) {
        return pod->grace_s;
    }
    uint64_t left_ms = input->grace_end_ms - tt_u64_min(input->grace_end_ms, input->mono_ms);
    return (left_ms + 999) / 1000;
}

/* Reports whether a sidecar must keep running. Sidecars stop after the other containers, in reverse
 * start order. */
static bool is_needed(const struct plan_input *input, size_t index)
{
    if (index == SIZE_MAX || !input->pod->containers[index].is_sidecar) {
        return false;
    }
    for (size_t i = 0; i < input->observed.container_count; i++) {
        size_t other = index_of(input, &input->observed.containers[i]);
        if (other != SIZE_MAX && other > index && is_alive(&input->observed.containers[i])) {
            return true;
        }
    }
    return false;
}

/* Adds stop actions for running containers. Returns true while any container is still running. */
static bool stop_all(const struct plan_input *input, struct plan *plan)
{
    bool any = false;
    uint64_t grace_s = grace_left_s(input);
    for (size_t i = 0; i < input->observed.container_count; i++) {
        const struct rt_container *container = &input->observed.containers[i];
        size_t index = index_of(input, container);
        if (!is_alive(container)) {
            continue;
        }
        any = true;
        if (!is_busy(input, index) && !is_needed(input, index)) {
            add(plan,
                (struct plan_action){
                    .verb = PLAN_STOP, .id = container->id, .index = index, .grace_s = grace_s});
        }
    }
    return any;
}

static bool any_busy(const struct plan_input *input)
{
    for (size_t i = 0; input->pod != NULL && i < input->pod->container_count; i++) {
        if (input->records[i].busy) {
            return true;
        }
    }
    return false;
}

static void plan_removal(const struct plan_input *input, struct plan *plan)
{
    if (input->eviction == PLAN_NOT_EVICTED && (stop_all(input, plan) || any_busy(input))) {
        return; /* a starting container is stopped once observed */
    }
    for (size_t i = 0; i < input->observed.sandbox_count; i++) {
        add(plan, (struct plan_action){.verb = PLAN_REMOVE_SANDBOX,
                                       .id = input->observed.sandboxes[i].id,
                                       .index = SIZE_MAX});
    }
    if (input->observed.sandbox_count > 0) {
        return;
    }
    for (size_t i = 0; i < input->observed.container_count; i++) {
        add(plan, (struct plan_action){.verb = PLAN_REMOVE_CONTAINER,
                                       .id = input->observed.containers[i].id,
                                       .index = SIZE_MAX,
                                       .attempt = input->observed.containers[i].attempt});
    }
    if (input->observed.container_count > 0) {
        return;
    }
    if (input->has_files) {
        add(plan, (struct plan_action){.verb = PLAN_CLEAN, .index = SIZE_MAX});
    } else if (input->pod != NULL && input->pod->is_deleting) {
        add(plan, (struct plan_action){.verb = PLAN_DELETE, .index = SIZE_MAX});
    }
}

/* ---- restarts ---- */

uint64_t plan_restart_delay_ms(const struct rt_container *ended)
{
    bool ran_long =
        ended->started_ms > 0 && ended->finished_ms - ended->started_ms >= PLAN_BACKOFF_RESET_MS;
    /* containerd reports this reason for a container that vanished while it was not running. */
    bool was_lost = strcmp(ended->reason, "Unknown") == 0;
    return ran_long || was_lost ? 0 : ended->backoff_ms;
}

uint64_t plan_restart_remaining_ms(const struct rt_container *ended, uint64_t now_ms)
{
    uint64_t delay_ms = plan_restart_delay_ms(ended);
    uint64_t elapsed_ms = now_ms - tt_u64_min(now_ms, (uint64_t)ended->finished_ms);
    return delay_ms - tt_u64_min(delay_ms, elapsed_ms);
}

static uint64_t next_backoff_ms(uint64_t delay_ms)
{
    uint64_t doubled = delay_ms == 0 ? PLAN_BACKOFF_MS_MIN : delay_ms * 2;
    return doubled > PLAN_BACKOFF_MS_MAX ? PLAN_BACKOFF_MS_MAX : doubled;
}

bool plan_restarts(const struct pod *pod, const struct pod_container *container,
                   const struct rt_container *ended)
{
    if (container->is_ephemeral) {
        return false;
    }
    if (container->is_init) {
        return container->is_sidecar ||
               (ended->exit_code != 0 && pod->restart != POD_RESTART_NEVER);
    }
    return pod->restart == POD_RESTART_ALWAYS || (pod->restart == POD_RESTART_ON_FAILURE &&
                                                  (ended->exit_code != 0 || ended->is_restarting));
}

enum plan_outcome plan_outcome_of(const struct pod *pod, const struct rt_pod *observed)
{
    bool failed = false;
    for (size_t i = 0; i < pod->main_end; i++) {
        const struct pod_container *container = &pod->containers[i];
        const struct rt_container *newest =
            rt_pod_container(observed, tt_str_c(container->name), 0);
        bool ended = newest != NULL && newest->state == RT_EXITED;
        if (container->is_init) {
            if (ended && newest->exit_code != 0 && !plan_restarts(pod, container, newest)) {
                return PLAN_FAILED;
            }
            continue;
        }
        if (!ended || plan_restarts(pod, container, newest)) {
            return PLAN_ACTIVE;
        }
        failed = failed || newest->exit_code != 0;
    }
    return failed ? PLAN_FAILED : PLAN_SUCCEEDED;
}

struct step {
    const struct plan_input *input;   /* borrowed */
    struct plan *plan;                /* receives the actions */
    const struct rt_sandbox *sandbox; /* the ready sandbox */
    size_t index;                     /* index of the current container */
};

static void start(const struct step *step, const struct rt_container *newest)
{
    const struct plan_record *record = &step->input->records[step->index];
    uint64_t mono_ms = step->input->mono_ms;
    uint64_t delay_ms = newest != NULL ? plan_restart_delay_ms(newest) : 0;
    uint64_t due_ms = 0;
    if (newest != NULL) {
        bool is_recorded =
            record->backoff_id != NULL && strcmp(record->backoff_id, newest->id) == 0;
        due_ms = mono_ms + plan_restart_remaining_ms(newest, step->input->now_ms);
        due_ms = is_recorded ? tt_u64_min(due_ms, record->backoff_end_ms) : due_ms;
    }
    due_ms = tt_u64_max(due_ms, record->retry_ms);
    if (due_ms > mono_ms) {
        wake_at(step->plan, due_ms);
        return;
    }
    add(step->plan,
        (struct plan_action){.verb = PLAN_START,
                             .id = step->sandbox->id,
                             .index = step->index,
                             .attempt = newest != NULL ? newest->attempt + 1 : 0,
                             .backoff_ms = newest != NULL ? next_backoff_ms(delay_ms) : 0});
}

static void plan_unhealthy(const struct step *step, const struct rt_container *container)
{
    const struct plan_record *record = &step->input->records[step->index];
    if (record->unhealthy != NULL && strcmp(record->unhealthy, container->id) == 0) {
        add(step->plan, (struct plan_action){.verb = PLAN_STOP,
                                             .id = container->id,
                                             .index = step->index,
                                             .grace_s = record->unhealthy_grace_s});
    }
}

/* Computes the action for one container of a pod whose sandbox is ready. */
static void plan_container(const struct step *step)
{
    const struct plan_input *input = step->input;
    const struct pod_container *container = &input->pod->containers[step->index];
    const struct rt_container *newest =
        rt_pod_container(&input->observed, tt_str_c(container->name), 0);
    if (input->records[step->index].busy) {
        return;
    }
    if (newest == NULL) {
        start(step, NULL);
        return;
    }
    bool current = strcmp(newest->sandbox_id, step->sandbox->id) == 0;
    switch (newest->state) {
    case RT_RUNNING:
        if (current) {
            plan_unhealthy(step, newest);
            return;
        }
        break;
    case RT_EXITED:
        /* Init containers run again in a new sandbox. */
        if ((!current && container->is_init) || plan_restarts(input->pod, container, newest)) {
            start(step, newest);
        }
        return;
    case RT_CREATED: /* created but never started */
        add(step->plan, (struct plan_action){.verb = PLAN_REMOVE_CONTAINER,
                                             .id = newest->id,
                                             .index = step->index,
                                             .attempt = newest->attempt});
        return;
    case RT_UNKNOWN:
        break;
    }
    add(step->plan, (struct plan_action){
                        .verb = PLAN_STOP, .id = newest->id, .index = step->index, .grace_s = 0});
    return;
}

/* ---- pod ---- */

static void remove_old_instances(const struct plan_input *input, struct plan *plan)
{
    for (size_t i = 0; i < input->pod->container_count; i++) {
        const struct rt_container *old = rt_pod_container(
            &input->observed, tt_str_c(input->pod->containers[i].name), PLAN_KEEP_INSTANCES);
        if (old != NULL && !input->records[i].busy) {
            add(plan, (struct plan_action){.verb = PLAN_REMOVE_CONTAINER,
                                           .id = old->id,
                                           .index = i,
                                           .attempt = old->attempt});
        }
    }
    if (input->observed.sandbox_count > KEEP_SANDBOXES) {
        add(plan, (struct plan_action){.verb = PLAN_REMOVE_SANDBOX,
                                       .id = input->observed.sandboxes[KEEP_SANDBOXES].id,
                                       .index = SIZE_MAX});
    }
}

/* Reports whether initialization is complete, which is the case once any other container exists in
 * this sandbox. The init containers themselves may have been removed since. */
static bool is_initialised(const struct step *step)
{
    const struct plan_input *input = step->input;
    for (size_t i = 0; i < input->observed.container_count; i++) {
        size_t index = index_of(input, &input->observed.containers[i]);
        if (index != SIZE_MAX && !input->pod->containers[index].is_init &&
            strcmp(input->observed.containers[i].sandbox_id, step->sandbox->id) == 0) {
            return true;
        }
    }
    return false;
}

/* Reports whether the current init container has succeeded or, for a sidecar, has started. */
static bool has_passed(const struct step *step)
{
    const struct plan_input *input = step->input;
    const struct pod_container *container = &input->pod->containers[step->index];
    const struct rt_container *newest =
        rt_pod_container(&input->observed, tt_str_c(container->name), 0);
    if (newest == NULL || strcmp(newest->sandbox_id, step->sandbox->id) != 0) {
        return false;
    }
    return container->is_sidecar
               ? newest->state == RT_RUNNING && input->records[step->index].started
               : newest->state == RT_EXITED && newest->exit_code == 0;
}

static void plan_running(struct step *step)
{
    const struct pod *pod = step->input->pod;
    bool is_init_done = is_initialised(step);
    for (step->index = 0; step->index < pod->container_count; step->index++) {
        const struct pod_container *container = &pod->containers[step->index];
        bool may_proceed = !container->is_init || is_init_done || has_passed(step);
        if (!may_proceed || !container->is_init || container->is_sidecar) {
            plan_container(step);
        }
        if (!may_proceed) {
            return; /* later containers wait for this one */
        }
    }
}

/* Adds a stop for each sandbox that is ready or has an address, and returns true if there is one. A
 * sandbox whose process has died keeps its address and host ports until it is stopped. */
static bool stop_sandboxes(const struct plan_input *input, bool keeps_cgroup, struct plan *plan)
{
    bool any = false;
    for (size_t i = 0; i < input->observed.sandbox_count; i++) {
        const struct rt_sandbox *sandbox = &input->observed.sandboxes[i];
        if (sandbox->ready || sandbox->ip[0] != '\0') {
            add(plan, (struct plan_action){.verb = PLAN_STOP_SANDBOX,
                                           .id = sandbox->id,
                                           .index = SIZE_MAX,
                                           .keeps_cgroup = keeps_cgroup});
            any = true;
        }
    }
    return any;
}

static void plan_sandbox(const struct plan_input *input, struct plan *plan)
{
    uint32_t attempt = 0;
    if (input->observed.sandbox_count > 0) {
        attempt = input->observed.sandboxes[0].attempt + 1;
        if (stop_all(input, plan) || stop_sandboxes(input, true, plan)) {
            return; /* the newest sandbox is no longer ready */
        }
    }
    if (input->sandbox_retry_ms > input->mono_ms) {
        wake_at(plan, input->sandbox_retry_ms);
        return;
    }
    add(plan, (struct plan_action){.verb = PLAN_PREPARE, .index = SIZE_MAX, .attempt = attempt});
}

static void plan_finished(const struct plan_input *input, struct plan *plan)
{
    if (stop_all(input, plan) || (input->rejected && any_busy(input))) {
        return; /* stopping the sandbox would kill a starting container without a grace period */
    }
    (void)stop_sandboxes(input, false, plan); /* no action follows */
}

bool plan_is_running(const struct rt_pod *observed)
{
    bool any = observed->sandbox_count > 0 && observed->sandboxes[0].ready;
    for (size_t i = 0; i < observed->container_count; i++) {
        any = any || is_alive(&observed->containers[i]);
    }
    return any;
}

/* Stops a sandbox that has anything running, without waiting for the containers' steps. */
static void plan_kill(const struct plan_input *input, struct plan *plan)
{
    const struct rt_pod *observed = &input->observed;
    const char *id = observed->sandbox_count > 0 ? observed->sandboxes[0].id : NULL;
    for (size_t i = 0; i < observed->container_count; i++) {
        id = is_alive(&observed->containers[i]) ? observed->containers[i].sandbox_id : id;
    }
    if (id != NULL) {
        add(plan, (struct plan_action){.verb = PLAN_STOP_SANDBOX, .id = id, .index = SIZE_MAX});
    }
}

void plan_pod(const struct plan_input *input, struct plan *ret_plan)
{
    ret_plan->count = 0;
    ret_plan->wake_ms = 0;
    if (input->sandbox_busy) {
        return;
    }
    if (input->eviction == PLAN_EVICTING ||
        (input->is_overdue && plan_is_running(&input->observed))) {
        plan_kill(input, ret_plan);
        return;
    }
    if (input->pod == NULL || input->pod->is_deleting || input->eviction == PLAN_PURGING) {
        plan_removal(input, ret_plan);
        return;
    }
    if (input->rejected || input->pod->is_finished ||
        plan_outcome_of(input->pod, &input->observed) != PLAN_ACTIVE) {
        plan_finished(input, ret_plan);
        return;
    }
    struct step step = {.input = input, .plan = ret_plan};
    if (input->observed.sandbox_count > 0 && input->observed.sandboxes[0].ready) {
        step.sandbox = &input->observed.sandboxes[0];
        plan_running(&step);
        remove_old_instances(input, ret_plan);
    } else {
        plan_sandbox(input, ret_plan);
    }
}
