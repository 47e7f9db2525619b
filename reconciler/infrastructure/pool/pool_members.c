/* Loads a pool's members. A member is a Server with the pool's label and owner reference, plus the
 * Software and LoadBalancerBackend of the same name. Its history (whether it has served, when it
 * began to fail, whether it is leaving) comes from the pool's status. */
#include "base/intmath.h"
#include "model/cost/scaling.h"
#include "model/kinds/core/system_namespace.h"
#include "model/kinds/infra/power.h"
#include "model/schema/format.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/machine.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/infrastructure/pool/pool.h"
#include "reconciler/infrastructure/server_decide.h"

const char *const pool_step_names[] = {
    [POOL_CREATING] = "Creating", [POOL_INSTALLING] = "Installing", [POOL_JOINING] = "Joining",
    [POOL_SERVING] = "Serving",   [POOL_FAILING] = "Failing",       [POOL_FAILED] = "Failed",
    [POOL_LEAVING] = "Leaving",   [POOL_STOPPING] = "Stopping",     [POOL_STOPPED] = "Stopped",
    [POOL_STARTING] = "Starting"};

bool pool_owns(const struct pool *pool, const struct tt_view *view)
{
    struct tt_str kind, name, uid;
    return view->item != NULL && tt_view_controller(view, &kind, &name, &uid) &&
           tt_str_eq(uid, tt_view_uid(&pool->view));
}

/* Returns the member's entry in the last status, or NULL. */
static yyjson_val *last_status(const struct pool *pool, struct tt_str name)
{
    size_t i, count;
    yyjson_val *item;
    yyjson_arr_foreach(tt_json_get(pool->view.root, "status.members"), i, count, item)
    {
        if (tt_str_eq(tt_json_get_str(item, "name"), name)) {
            return item;
        }
    }
    return NULL;
}

static bool was_at(yyjson_val *known, enum pool_step step)
{
    return tt_str_eq_c(tt_json_get_str(known, "step"), pool_step_names[step]);
}

/* ---- observed state ---- */

const char *const pool_mutable_fields[POOL_MUTABLE_FIELDS] = {"driftPolicy", "timeoutSeconds"};

static bool is_mutable(struct tt_str field)
{
    bool found = tt_str_eq_c(field, "tags");
    for (size_t i = 0; i < POOL_MUTABLE_FIELDS; i++) {
        found |= tt_str_eq_c(field, pool_mutable_fields[i]);
    }
    return found;
}

/* Counts the fields whose change requires a replacement. */
static size_t count_fields(yyjson_val *spec)
{
    size_t count = yyjson_obj_size(spec) - (yyjson_obj_get(spec, "powerState") != NULL) -
                   (yyjson_obj_get(spec, "tags") != NULL);
    for (size_t i = 0; i < POOL_MUTABLE_FIELDS; i++) {
        count -= yyjson_obj_get(spec, pool_mutable_fields[i]) != NULL;
    }
    return count;
}

/* Reports whether `spec` has the template's immutable fields and exactly `more` others. */
static bool matches_template(yyjson_val *template, yyjson_val *spec, size_t more)
{
    size_t i, count;
    yyjson_val *name, *value;
    yyjson_obj_foreach(template, i, count, name, value)
    {
        if (!is_mutable(tt_json_str_of(name)) &&
            !tt_json_iequal(value,
                            yyjson_obj_getn(spec, yyjson_get_str(name), yyjson_get_len(name)))) {
            return false;
        }
    }
    return count_fields(template) + more == count_fields(spec);
}

static int64_t location_of(const struct pool *pool, const struct member *member)
{
    yyjson_val *spec = yyjson_obj_get(member->server.root, "spec"), *location;
    for (size_t i = 0; (location = pool_location(pool, i)) != NULL; i++) {
        if (matches_template(location, spec, 0)) {
            return (int64_t)i;
        }
    }
    return POOL_NO_LOCATION;
}

static bool is_outdated(const struct pool *pool, const struct member *member)
{
    yyjson_val *software = yyjson_obj_get(pool->spec, "software");
    bool has_software = member->software.item != NULL;
    struct tt_str balancer = tt_json_get_str(pool->spec, "loadBalancer.name");
    if (member->backend.item != NULL &&
        !tt_str_eq(tt_view_str(&member->backend, "spec.loadBalancer"), balancer)) {
        return true; /* a backend's load balancer is immutable */
    }
    return member->location == POOL_NO_LOCATION ||
           (has_software &&
            !matches_template(software, yyjson_obj_get(member->software.root, "spec"),
                              1 /* spec.server */)) ||
           (!has_software && software != NULL && member->state.has_served);
}

bool pool_is_stale(const struct tt_view *view)
{
    return view->item != NULL && tt_view_i64(view, "status.observedGeneration", 0) !=
                                     tt_view_i64(view, "metadata.generation", 0);
}

/* Reports whether the object is ready for its current spec. */
static bool is_ready(const struct tt_view *view)
{
    return view->item != NULL && tt_view_condition_true(view, "Ready", NULL) &&
           !pool_is_stale(view);
}

static struct tt_str ready_field(const struct tt_view *view, const char *member)
{
    yyjson_val *condition = view->item != NULL ? tt_view_condition(view, "Ready") : NULL;
    return tt_json_get_str(condition, member);
}

/* Reports whether it is unknown if the member works. With a load balancer, that is when the load
 * balancer does not respond. Without one, the member passes its health checks, but its provider
 * cannot be reached or its Server or Software has an unreconciled change. */
static bool is_in_doubt(const struct member *member, bool has_balancer, bool is_working)
{
    if (has_balancer) {
        return tt_str_eq_c(ready_field(&member->backend, "status"), "Unknown");
    }
    struct tt_str status = ready_field(&member->server, "status");
    bool is_changed = pool_is_stale(&member->server) || pool_is_stale(&member->software);
    return member->is_healthy && !is_working &&
           (tt_str_eq_c(status, "Unknown") || (tt_str_eq_c(status, "True") && is_changed));
}

/* Reports whether the machine of a member that has served still runs after a rejected update. */
static bool runs_without_update(const struct member *member)
{
    return member->state.has_served && server_update_has_failed(&member->server) &&
           !pool_is_stale(&member->server);
}

/* Reports whether the software is ready. Added software is installed only on replacements. */
static bool has_ready_software(const struct pool *pool, const struct member *member)
{
    return yyjson_obj_get(pool->spec, "software") == NULL || is_ready(&member->software) ||
           (member->state.has_served && member->software.item == NULL);
}

static bool is_leaving(const struct pool *pool, const struct member *member)
{
    return tt_view_is_deleting(&member->server) ||
           (was_at(member->known, POOL_LEAVING) && !pool_is_drain_reverted(pool, member));
}

static struct pool_observation observe_member(const struct pool *pool, const struct member *member,
                                              yyjson_val *known)
{
    bool has_balancer = yyjson_obj_get(pool->spec, "loadBalancer") != NULL;
    bool is_server_ready = is_ready(&member->server);
    bool has_served = member->state.has_served;
    bool is_installed = has_ready_software(pool, member);
    bool is_working = is_installed && (is_server_ready || runs_without_update(member));
    bool should_stop = tt_server_should_stop(member->server.root, pool->view.root);
    bool was_starting = was_at(known, POOL_STARTING);
    return (struct pool_observation){
        .is_suspended = was_at(known, POOL_STOPPING) || was_at(known, POOL_STOPPED) || should_stop,
        .is_stopped = tt_server_is_off(member->server.root) && member->backend.item == NULL &&
                      tt_server_is_stopped(member->server.root),
        .was_starting = was_starting,
        .is_leaving = is_leaving(pool, member),
        .is_server_ready = is_server_ready,
        .is_installed = is_installed,
        .is_joined = member->is_healthy && (has_balancer ? is_ready(&member->backend) : is_working),
        .is_known = member->is_health_known && !is_in_doubt(member, has_balancer, is_working),
        .was_failing = was_at(known, POOL_FAILING),
        .had_failed = was_at(known, POOL_FAILED),
        .has_served = has_served};
}

bool pool_has_ip(const struct member *member)
{
    return format_check(TT_STR("ip"), member->address) == NULL;
}

struct tt_str pool_leaving_message(const struct member *member)
{
    if (member->is_drain_blocked) {
        return TT_STR("its pods were not evicted within nodeDrainTimeoutSeconds, so the update is "
                      "paused; check for pending pods and PodDisruptionBudgets, correct or revert "
                      "the template, or set spec.updateDrainPolicy to Force");
    }
    if (member->has_undrained_node) {
        return TT_STR("evicting the pods of its node");
    }
    if (member->backend.item != NULL) {
        return tt_str_eq_c(ready_field(&member->backend, "reason"), "Unreachable")
                   ? ready_field(&member->backend, "message")
                   : TT_STR("draining connections");
    }
    return tt_str_eq_c(ready_field(&member->server, "reason"), "DeleteFailed")
               ? ready_field(&member->server, "message")
               : TT_STR("its machine is being deleted");
}

static struct tt_str stopping_message(const struct member *member)
{
    yyjson_val *unsupported = tt_view_condition(&member->server, "Stopped");
    return member->backend.item != NULL || member->is_drain_blocked ? pool_leaving_message(member)
           : unsupported != NULL ? tt_json_get_str(unsupported, "message")
                                 : ready_field(&member->server, "message");
}

static struct tt_str failure_message(const struct member *member)
{
    if (member->failure.len > 0 && !member->is_unchecked) {
        return member->failure;
    }
    return ready_field(member->backend.item != NULL ? &member->backend : &member->server,
                       "message");
}

/* Returns the message of the object that the member waits for. */
static struct tt_str message_of(const struct member *member)
{
    switch (member->state.step) {
    case POOL_STOPPING:
        return stopping_message(member);
    case POOL_STARTING:
    case POOL_CREATING:
        return ready_field(&member->server, "message");
    case POOL_INSTALLING:
        return ready_field(&member->software, "message");
    case POOL_JOINING:
        if (!pool_has_ip(member)) {
            return TT_STR("cannot join the load balancer: the provider reports no IP address");
        }
        return member->failure.len > 0 ? member->failure : ready_field(&member->backend, "message");
    case POOL_FAILING:
    case POOL_FAILED:
        return failure_message(member);
    case POOL_LEAVING:
        return pool_leaving_message(member);
    case POOL_STOPPED:
        return member->is_retained ? pool_retained_message(member) : TT_STR("");
    case POOL_SERVING:
        break;
    }
    return member->is_unchecked ? member->failure : TT_STR("");
}

/* ---- timing ---- */

struct tt_str pool_time(const struct pool *pool, uint64_t ms)
{
    char text[TT_TIME_TEXT_SIZE];
    size_t size = ms > 0 ? tt_time_format_micro(ms * 1000, text) : 0;
    const char *copy = tt_arena_strndup(pool->pass->arena, text, size);
    return tt_str(copy, copy != NULL ? size : 0);
}

void pool_requeue(const struct pool *pool, uint64_t after_ms)
{
    if (pool->pass->requeue_after_ms == 0 || pool->pass->requeue_after_ms > after_ms) {
        pool->pass->requeue_after_ms = after_ms;
    }
}

/* Reports whether creating or starting the machine has failed for the whole grace period and other
 * locations exist. */
static bool is_stuck(struct pool *pool, const struct member *member, yyjson_val *known,
                     uint64_t grace_ms)
{
    bool cannot_start = member->state.step == POOL_STARTING &&
                        tt_str_eq_c(ready_field(&member->server, "reason"), "StartFailed");
    uint64_t since_ms = 0;
    yyjson_val *condition = tt_view_condition(&member->server, "Ready");
    if ((member->state.step != POOL_CREATING && !cannot_start) || pool_location(pool, 1) == NULL ||
        !tt_str_eq_c(ready_field(&member->server, "status"), "False") ||
        !tt_time_parse(cannot_start ? tt_json_get_str(known, "since")
                                    : tt_json_get_str(condition, "lastTransitionTime"),
                       &since_ms)) {
        return false;
    }
    if (since_ms + grace_ms > pool->pass->now_ms) {
        pool_requeue(pool, since_ms + grace_ms - pool->pass->now_ms);
        return false;
    }
    return true;
}

/* Reports whether a healthy member only waits for the load balancer to add or check it, because the
 * load balancer is new or has lost its backends. A replacement would have to wait as well. */
static bool awaits_balancer(const struct pool *pool, const struct member *member)
{
    struct tt_str reason = ready_field(&member->backend, "reason");
    if (yyjson_obj_get(pool->spec, "loadBalancer") == NULL || !member->is_healthy ||
        !pool_has_ip(member)) {
        return false;
    }
    return member->backend.item == NULL || pool_is_stale(&member->backend) ||
           tt_str_eq_c(reason, "Joining") || tt_str_eq_c(reason, "Starting");
}

/* Reports whether the provider lacks the stop operation that the Server needs, or it has failed. */
static bool cannot_stop(const struct member *member)
{
    return tt_server_is_off(member->server.root) && member->backend.item == NULL &&
           (tt_view_condition(&member->server, "Stopped") != NULL ||
            tt_str_eq_c(ready_field(&member->server, "reason"), "StopFailed"));
}

/* Reports whether a retained member is in the step Stopped, even if its machine runs. */
static bool counts_as_stopped(const struct member *member, yyjson_val *known)
{
    return member->is_retained &&
           (was_at(known, POOL_STOPPED) || (member->state.has_volumes && cannot_stop(member)));
}

/* Determines the member's step, from its observed state and how long it has been failing. */
static void evaluate(struct pool *pool, struct member *member, yyjson_val *known)
{
    uint64_t now = pool->pass->now_ms, failed_ms = 0;
    uint64_t grace_ms = (uint64_t)tt_json_get_i64(pool->spec, "failureSeconds", 0) * 1000;
    struct pool_observation observed = observe_member(pool, member, known);
    bool was_failing = observed.was_failing || observed.had_failed;
    (void)tt_time_parse(tt_json_get_str(known, "failedTime"), &failed_ms); /* absent: never */
    /* Absent: never. */
    (void)tt_time_parse(tt_json_get_str(known, "dnsRemovalTime"), &member->unpublished_ms);
    /* Restart the delays that began while the clock was ahead. */
    failed_ms = tt_u64_min(failed_ms, now);
    member->unpublished_ms = tt_u64_min(member->unpublished_ms, now);
    uint64_t start_ms =
        observed.had_failed ? failed_ms : tt_pass_deadline_start(pool->pass, failed_ms);
    uint64_t end_ms = (was_failing ? start_ms : now) + grace_ms;
    observed.is_grace_over =
        now >= end_ms && (observed.had_failed || !awaits_balancer(pool, member));
    observed.is_stopped |= counts_as_stopped(member, known);
    member->state.step = pool_step(&observed);
    member->state.is_unknown = !observed.is_known;
    member->state.has_served =
        (observed.has_served && !pool_is_suspended(member)) || member->state.step == POOL_SERVING;
    bool is_failing = member->state.step == POOL_FAILING || member->state.step == POOL_FAILED;
    member->state.failed_ms = is_failing && !was_failing ? now : failed_ms;
    member->state.is_stuck = is_stuck(pool, member, known, grace_ms);
    if (member->state.step == POOL_FAILING && now < end_ms) {
        pool_requeue(pool, end_ms - now);
    }
}

static int get_dependent(struct pool *pool, struct tt_str name, const char *resource,
                         struct tt_view *ret, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(POOL_GROUP), tt_str_c(resource), pool->view.ref.ns,
                                      name};
    return tt_pass_get(pool->pass, &ref, ret, err);
}

/* Determines whether the member's Node is foreign or ready. The volumes of a foreign Node still
 * count, because a playbook may have named the wrong owner for the member's own machine. */
static void evaluate_node(const struct pool *pool, struct member *member)
{
    struct tt_str ns = pool->view.ref.ns, owner = tt_node_owner(pool->pass, member->name);
    member->has_foreign_node =
        !tt_namespace_is_system(ns) && format_dns1123_label(owner) == NULL && !tt_str_eq(owner, ns);
    member->is_node_ready = member->node.item != NULL && !member->has_foreign_node &&
                            tt_view_condition_true(&member->node, "Ready", NULL);
}

static int load_member(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct pool *pool = ctx;
    if (!tt_server_is_member(view->root, pool->view.root)) {
        return TT_OK;
    }
    if (pool->count == POOL_MEMBERS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a pool has at most %d servers", POOL_MEMBERS_MAX);
    }
    struct member *member = &pool->members[pool->count++];
    *member = (struct member){.name = view->ref.name};
    int r = tt_pass_view(pool->pass, view->item, &member->server, err);
    if (r == TT_OK) {
        r = get_dependent(pool, member->server.ref.name, "software", &member->software, err);
    }
    if (r == TT_OK) {
        r = get_dependent(pool, member->server.ref.name, "loadbalancerbackends", &member->backend,
                          err);
    }
    if (r == TT_OK) {
        const struct tt_object_ref node = {.resource = TT_STR("nodes"),
                                           .name = member->server.ref.name};
        r = tt_pass_get(pool->pass, &node, &member->node, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *known = member->known = last_status(pool, member->server.ref.name);
    member->name = member->server.ref.name;
    member->address = tt_view_str(&member->server, "status.address");
    member->location = location_of(pool, member);
    member->state.has_served = yyjson_is_true(yyjson_obj_get(known, "served"));
    member->stopped_size = (size_t)tt_json_get_i64(known, "stoppedAtReplicas", 0);
    evaluate_node(pool, member);
    pool_load_volumes(pool, member, known);
    /* The pool cannot start a member that a Safety bound stops, and must not delete its disk. */
    member->is_retained = (yyjson_is_true(yyjson_obj_get(known, "retained")) ||
                           tt_scaling_is_safety_stop(member->server.root)) &&
                          (!tt_view_is_deleting(&pool->view) || pool_keeps_volumes(pool, member));
    member->interruption = tt_view_str(&member->server, "status.interruptionTime");
    member->state.is_expiring =
        member->interruption.len > 0 ||
        tt_str_eq(member->name, tt_view_str(&pool->view, "status.nodeAutoscaling.removing"));
    member->state.is_outdated = is_outdated(pool, member) || member->state.is_expiring;
    member->is_surge = yyjson_is_true(yyjson_obj_get(known, "surge"));
    member->state.is_superseded = member->is_surge && member->state.is_outdated;
    pool_load_health(pool, member, known);
    evaluate(pool, member, known);
    member->message = message_of(member);
    member->is_new_step = !was_at(known, member->state.step);
    member->since = tt_json_get_str(known, "since");
    if (member->is_new_step) {
        member->since = pool_time(pool, pool->pass->now_ms);
    }
    pool_check_rejoin(pool, member);
    return member->since.ptr != NULL ? TT_OK : TT_TOO_LARGE(err, "the member list");
}

int pool_load_members(struct pool *pool, struct tt_err *err)
{
    const struct tt_object_ref servers = {
        .group = TT_STR(POOL_GROUP), .resource = TT_STR("servers"), .ns = pool->view.ref.ns};
    const char *pair = tt_arena_printf(pool->pass->arena, "\"" TT_POOL_LABEL "\":\"%.*s\"",
                                       TT_STR_ARG(pool->view.ref.name));
    const struct tt_pass_search search = {
        .prefix = &servers, .needle = tt_str_c(pair), .each = load_member, .ctx = pool};
    pool->members = tt_arena_alloc(pool->pass->arena, POOL_MEMBERS_MAX * sizeof *pool->members);
    return pair != NULL && pool->members != NULL ? tt_pass_search(pool->pass, &search, err)
                                                 : TT_TOO_LARGE(err, "the member list");
}
