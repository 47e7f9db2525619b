/* For most kinds, the cause is the result of the readiness check (model/object/ready.h). A kind
 * that consists of other objects also points to a dependent that is not ready. A Pod reports what
 * the scheduler or its containers are waiting for, and otherwise points to its node. */
#include "ctl/objects/cause.h"

#include "lib/json/json.h"
#include "model/object/condition.h"
#include "model/object/ready.h"
#include "model/schema/format.h"

enum { CAUSE_SIZE_MAX = 16 << 10 };

void ctl_cause_init(struct ctl_cause *cause)
{
    *cause = (struct ctl_cause){.more = 0};
    tt_buf_init(&cause->text, CAUSE_SIZE_MAX);
}

void ctl_cause_fini(struct ctl_cause *cause)
{
    tt_buf_fini(&cause->text);
}

static struct tt_str group_of(yyjson_val *object)
{
    struct tt_str version = tt_json_get_str(object, "apiVersion"), group;
    bool has_group = tt_str_find(version, '/') >= 0 && tt_str_cut(&version, '/', &group);
    return has_group ? group : TT_STR("");
}

/* Writes "REASON: message", omitting whichever part is empty. */
static void write_reason(struct tt_buf *text, yyjson_val *of)
{
    struct tt_str reason = tt_json_get_str(of, "reason");
    struct tt_str message = tt_str_trim(tt_json_get_str(of, "message"));
    tt_buf_str(text, reason);
    tt_buf_c(text, reason.len > 0 && message.len > 0 ? ": " : "");
    tt_buf_str(text, message);
}

/* ---- pods ---- */

/* Reports whether a waiting reason is a normal part of startup. */
static bool is_starting(struct tt_str reason)
{
    return tt_str_eq_c(reason, "ContainerCreating") || tt_str_eq_c(reason, "PodInitializing");
}

static bool find_in_container(yyjson_val *status, struct tt_buf *text)
{
    yyjson_val *waiting = tt_json_get(status, "state.waiting");
    yyjson_val *terminated = tt_json_get(status, "state.terminated");
    yyjson_val *last = tt_json_get(status, "lastState.terminated");
    yyjson_val *exit = last != NULL ? last : terminated;
    bool is_broken = waiting != NULL && !is_starting(tt_json_get_str(waiting, "reason"));
    bool is_failed = terminated != NULL && tt_json_get_i64(terminated, "exitCode", 0) != 0;
    bool is_unready = tt_json_get(status, "state.running") != NULL &&
                      yyjson_is_false(yyjson_obj_get(status, "ready"));
    if (!is_broken && !is_failed && !is_unready) {
        return false;
    }
    tt_buf_printf(text, "container %.*s ", TT_STR_ARG(tt_json_get_str(status, "name")));
    if (is_unready) {
        tt_buf_c(text, "is running but not ready: its readiness probe has not succeeded");
    } else {
        tt_buf_c(text, is_broken ? "is waiting: " : "has terminated: ");
        write_reason(text, is_broken ? waiting : terminated);
    }
    if (exit != NULL) {
        tt_buf_printf(text, " (exit code %lld, %lld restarts)",
                      (long long)tt_json_get_i64(exit, "exitCode", 0),
                      (long long)tt_json_get_i64(status, "restartCount", 0));
    }
    return true;
}

static bool find_in_containers(yyjson_val *pod, struct tt_buf *text)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    yyjson_val *status;
    size_t i, n;
    for (size_t list = 0; list < sizeof lists / sizeof lists[0]; list++) {
        yyjson_arr_foreach(tt_json_get(pod, lists[list]), i, n, status)
        {
            if (find_in_container(status, text)) {
                return true;
            }
        }
    }
    return false;
}

static void find_in_pod(yyjson_val *pod, yyjson_val *related, struct ctl_cause *cause)
{
    struct tt_str phase = tt_json_get_str(pod, "status.phase");
    struct tt_str node = tt_json_get_str(pod, "spec.nodeName");
    yyjson_val *unscheduled = tt_condition_with_status(pod, "PodScheduled", "False");
    yyjson_val *unready = tt_condition_with_status(pod, "Ready", "False");
    (void)related;
    if (tt_str_eq_c(phase, "Failed")) {
        tt_buf_c(&cause->text, "has failed: ");
        write_reason(&cause->text, yyjson_obj_get(pod, "status"));
        (void)find_in_containers(pod, &cause->text);
    } else if (unscheduled != NULL) {
        tt_buf_c(&cause->text, "is not scheduled: ");
        tt_buf_str(&cause->text, tt_json_get_str(unscheduled, "message"));
    } else if (tt_str_eq_c(phase, "Succeeded") || find_in_containers(pod, &cause->text)) {
        return;
    } else if (node.len == 0) {
        tt_buf_c(&cause->text, "is not scheduled: the scheduler has not processed it yet");
    } else if (unready != NULL || !tt_str_eq_c(phase, "Running")) {
        tt_buf_printf(&cause->text, "has not started yet on %.*s", TT_STR_ARG(node));
        cause->next = (struct ctl_object_id){TT_STR("v1"), TT_STR("Node"), TT_STR(""), node};
    }
}

/* ---- workloads ---- */

static bool is_owned_by(yyjson_val *object, struct tt_str uid)
{
    yyjson_val *owner;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(object, "metadata.ownerReferences"), i, n, owner)
    {
        if (uid.len > 0 && tt_str_eq(tt_json_get_str(owner, "uid"), uid)) {
            return true;
        }
    }
    return false;
}

static int64_t revision_of(yyjson_val *set)
{
    int64_t revision = 0;
    struct tt_str text = tt_json_str_of(yyjson_obj_get(tt_json_get(set, "metadata.annotations"),
                                                       "deployment.kubernetes.io/revision"));
    return tt_str_to_i64(text, &revision) ? revision : 0;
}

/* Reports whether a Pod or ReplicaSet is ready. `is_pod` is needed because list items have no
 * kind. */
static bool is_item_ready(bool is_pod, yyjson_val *item)
{
    char missing[TT_MISSING_SIZE];
    struct ctl_cause cause;
    if (!is_pod) {
        return tt_object_is_ready(TT_STR("apps"), TT_STR("ReplicaSet"), item, missing);
    }
    ctl_cause_init(&cause);
    find_in_pod(item, NULL, &cause);
    bool is_ready = cause.text.len == 0;
    ctl_cause_fini(&cause);
    return is_ready;
}

/* Sets cause->next to the newest dependent that is not ready. */
static void pick_dependent(yyjson_val *owner, yyjson_val *related, const char *kind,
                           struct ctl_cause *cause)
{
    bool is_pod = strcmp(kind, "Pod") == 0;
    yyjson_val *item, *best = NULL;
    size_t i, n, count = 0;
    yyjson_arr_foreach(related, i, n, item)
    {
        if (is_owned_by(item, tt_json_get_str(owner, "metadata.uid")) &&
            !is_item_ready(is_pod, item)) {
            best = best == NULL || revision_of(item) > revision_of(best) ? item : best;
            count++;
        }
    }
    if (best != NULL) {
        cause->next = (struct ctl_object_id){
            is_pod ? TT_STR("v1") : TT_STR("apps/v1"), tt_str_c(kind),
            tt_json_get_str(best, "metadata.namespace"), tt_json_get_str(best, "metadata.name")};
        cause->more = count - 1;
    }
}

static void find_by_state(yyjson_val *object, yyjson_val *related, struct ctl_cause *cause)
{
    char missing[TT_MISSING_SIZE];
    (void)related;
    if (!tt_object_is_ready(group_of(object), tt_json_get_str(object, "kind"), object, missing)) {
        tt_buf_c(&cause->text, missing);
    }
}

static void find_in_deployment(yyjson_val *object, yyjson_val *related, struct ctl_cause *cause)
{
    find_by_state(object, NULL, cause);
    if (cause->text.len > 0) {
        pick_dependent(object, related, "ReplicaSet", cause);
    }
}

static void find_in_set(yyjson_val *object, yyjson_val *related, struct ctl_cause *cause)
{
    find_by_state(object, NULL, cause);
    if (cause->text.len > 0) {
        pick_dependent(object, related, "Pod", cause);
    }
}

static void find_in_job(yyjson_val *job, yyjson_val *related, struct ctl_cause *cause)
{
    int64_t desired = tt_json_get_i64(job, "spec.completions", 1);
    int64_t done = tt_json_get_i64(job, "status.succeeded", 0);
    yyjson_val *failed = tt_condition_with_status(job, "Failed", "True");
    if (failed != NULL) {
        tt_buf_c(&cause->text, "has failed: ");
        write_reason(&cause->text, failed);
    } else if (yyjson_is_true(tt_json_get(job, "spec.suspend"))) {
        tt_buf_c(&cause->text, "is suspended");
    } else if (tt_condition_with_status(job, "Complete", "True") == NULL) {
        tt_buf_printf(&cause->text, "%lld of %lld pods have succeeded", (long long)done,
                      (long long)desired);
    }
    if (cause->text.len > 0) {
        pick_dependent(job, related, "Pod", cause);
    }
}

static void find_in_claim(yyjson_val *claim, yyjson_val *related, struct ctl_cause *cause)
{
    struct tt_str phase = tt_json_get_str(claim, "status.phase");
    (void)related;
    if (tt_str_eq_c(phase, "Lost")) {
        tt_buf_c(&cause->text, "has lost its volume");
    } else if (!tt_str_eq_c(phase, "Bound")) {
        tt_buf_c(&cause->text, "is not bound: it is waiting for a pod that uses it to be "
                               "scheduled, or for a matching volume");
    }
}

/* ---- stacks ---- */

/* Returns the object that an entry of status.resources refers to. */
static struct ctl_object_id object_of(yyjson_val *stack, yyjson_val *entry)
{
    struct tt_str name = tt_json_get_str(entry, "object");
    struct tt_str ns = tt_json_get_str(stack, "metadata.namespace");
    if (tt_str_find(name, '/') >= 0) {
        (void)tt_str_cut(&name, '/', &ns); /* cannot fail: there is a slash */
    }
    return (struct ctl_object_id){TT_STR(""), tt_json_get_str(entry, "kind"), ns, name};
}

static bool is_at(yyjson_val *entry, const char *step)
{
    return tt_str_eq_c(tt_json_get_str(entry, "step"), step);
}

/* Finds the cause in a Stack. Failed resources are preferred, and waiting ones are chosen last. */
static void find_in_stack(yyjson_val *stack, yyjson_val *related, struct ctl_cause *cause)
{
    yyjson_val *entry, *best = NULL;
    size_t i, n, count = 0;
    (void)related;
    find_by_state(stack, NULL, cause);
    yyjson_arr_foreach(tt_json_get(stack, "status.resources"), i, n, entry)
    {
        bool is_better = best == NULL || (is_at(entry, "Failed") && !is_at(best, "Failed")) ||
                         (is_at(best, "Waiting") && !is_at(entry, "Waiting"));
        if (!is_at(entry, "Ready")) {
            best = is_better ? entry : best;
            count += !is_at(entry, "Waiting"); /* waiting is caused by other resources */
        }
    }
    if (cause->text.len > 0 && best != NULL) {
        cause->next = object_of(stack, best);
        cause->more = count > 0 ? count - 1 : 0;
    }
}

static bool is_same_object(const struct ctl_object_id *a, const struct ctl_object_id *b)
{
    return tt_str_eq(a->kind, b->kind) && tt_str_eq(a->name, b->name) &&
           (a->ns.len == 0 || b->ns.len == 0 || tt_str_eq(a->ns, b->ns));
}

static yyjson_val *entry_named(yyjson_val *stack, struct tt_str name)
{
    yyjson_val *entry;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack, "status.resources"), i, n, entry)
    {
        if (name.len > 0 && tt_str_eq(tt_json_get_str(entry, "name"), name)) {
            return entry;
        }
    }
    return NULL;
}

bool ctl_cause_from_stack(yyjson_val *stack, const struct ctl_object_id *id,
                          struct ctl_cause *cause)
{
    yyjson_val *entry;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack, "status.resources"), i, n, entry)
    {
        const struct ctl_object_id object = object_of(stack, entry);
        if (!is_same_object(&object, id)) {
            continue;
        }
        yyjson_val *need = entry_named(stack, tt_json_get_str(entry, "waitsFor"));
        if (!is_at(entry, "Ready") && !is_at(entry, "Progressing")) {
            struct tt_str message = tt_json_get_str(entry, "message");
            tt_buf_printf(&cause->text, "stack %.*s, resource %.*s: %.*s%s%.*s",
                          TT_STR_ARG(tt_json_get_str(stack, "metadata.name")),
                          TT_STR_ARG(tt_json_get_str(entry, "name")),
                          TT_STR_ARG(tt_json_get_str(entry, "step")), message.len > 0 ? " " : "",
                          TT_STR_ARG(message));
        }
        cause->next =
            need != NULL ? object_of(stack, need) : (struct ctl_object_id){.kind = TT_STR("")};
        return true;
    }
    return false;
}

/* ---- server pools ---- */

/* The steps of a pool member. A step that blocks others is listed before them. */
static const struct {
    const char *step; /* value in the status */
    const char *kind; /* kind of the object that has the details */
} pool_steps[] = {{"Creating", "Server"},
                  {"Installing", "Software"},
                  {"Joining", "LoadBalancerBackend"},
                  {"Failed", "LoadBalancerBackend"},
                  {"Failing", "LoadBalancerBackend"},
                  {"Leaving", "Server"},
                  {"Serving", "DNSRecordSet"}}; /* until the records point to other members */
enum { POOL_STEPS = sizeof pool_steps / sizeof pool_steps[0] };

/* Returns the index of the member's step, or POOL_STEPS if it is serving and is not to be
 * removed. */
static size_t pool_step_of(yyjson_val *member)
{
    size_t step = 0;
    while (step < POOL_STEPS && !is_at(member, pool_steps[step].step)) {
        step++;
    }
    bool is_kept = tt_json_get_str(member, "message").len == 0;
    return step == POOL_STEPS - 1 && is_kept ? POOL_STEPS : step;
}

/* Returns the object that blocks a member. A member's objects are named after it, and the DNS
 * records after the pool. */
static struct ctl_object_id blocker_of(yyjson_val *pool, yyjson_val *member)
{
    struct tt_str kind = tt_str_c(pool_steps[pool_step_of(member)].kind);
    bool is_record = tt_str_eq_c(kind, "DNSRecordSet");
    bool is_balanced = tt_json_get(pool, "spec.loadBalancer") != NULL &&
                       format_check(TT_STR("ip"), tt_json_get_str(member, "address")) == NULL;
    if (tt_str_eq_c(kind, "LoadBalancerBackend") && !is_balanced) {
        kind = TT_STR("Server");
    }
    return (struct ctl_object_id){TT_STR(""), kind, tt_json_get_str(pool, "metadata.namespace"),
                                  is_record ? tt_json_get_str(pool, "metadata.name")
                                            : tt_json_get_str(member, "name")};
}

static void find_in_pool(yyjson_val *pool, yyjson_val *related, struct ctl_cause *cause)
{
    yyjson_val *member, *first = NULL;
    size_t i, n, first_step = POOL_STEPS, count = 0;
    (void)related;
    find_by_state(pool, NULL, cause);
    yyjson_arr_foreach(tt_json_get(pool, "status.members"), i, n, member)
    {
        size_t step = pool_step_of(member);
        if (step < first_step) {
            first = member;
            first_step = step;
            count = 0;
        }
        count += step == first_step;
    }
    if (cause->text.len > 0 && first != NULL) {
        struct tt_str message = tt_json_get_str(first, "message");
        tt_buf_printf(&cause->text, "; %.*s: %s%s%.*s", TT_STR_ARG(tt_json_get_str(first, "name")),
                      pool_steps[first_step].step, message.len > 0 ? ", " : "",
                      TT_STR_ARG(message));
        cause->next = blocker_of(pool, first);
        cause->more = count - 1;
    }
}

/* ---- dispatch ---- */

static const struct {
    const char *group, *kind;
    /* Implements ctl_cause_find for the kind. */
    void (*find)(yyjson_val *object, yyjson_val *related, struct ctl_cause *cause);
} finders[] = {{"", "Pod", find_in_pod},
               {"", "PersistentVolumeClaim", find_in_claim},
               {"batch", "Job", find_in_job},
               {"apps", "ReplicaSet", find_in_set},
               {"apps", "StatefulSet", find_in_set},
               {"apps", "DaemonSet", find_in_set},
               {"apps", "Deployment", find_in_deployment},
               {"infra.tutti.dev", "Stack", find_in_stack},
               {"infra.tutti.dev", "ServerPool", find_in_pool}};

static void find_in_deletion(yyjson_val *object, struct ctl_cause *cause)
{
    yyjson_val *finalizer;
    size_t i, n;
    tt_buf_printf(&cause->text, "has been terminating since %.*s",
                  TT_STR_ARG(tt_json_get_str(object, "metadata.deletionTimestamp")));
    yyjson_arr_foreach(tt_json_get(object, "metadata.finalizers"), i, n, finalizer)
    {
        tt_buf_printf(&cause->text, "%s%.*s", i == 0 ? ", waiting for finalizers: " : ", ",
                      TT_STR_ARG(tt_json_str_of(finalizer)));
    }
}

void ctl_cause_find(yyjson_val *object, yyjson_val *related, struct ctl_cause *cause)
{
    size_t i = 0, count = sizeof finders / sizeof finders[0];
    if (tt_json_get_str(object, "metadata.deletionTimestamp").len > 0) {
        find_in_deletion(object, cause);
        return;
    }
    while (i < count && !(tt_str_eq_c(group_of(object), finders[i].group) &&
                          tt_str_eq_c(tt_json_get_str(object, "kind"), finders[i].kind))) {
        i++;
    }
    (i < count ? finders[i].find : find_by_state)(object, related, cause);
}
