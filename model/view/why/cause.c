/* For most kinds, the cause is the result of the readiness check (model/object/ready.h). A kind
 * that consists of other objects also points to a dependent that is not ready. A Pod reports what
 * the scheduler or its containers are waiting for, and otherwise points to a volume or its node.
 * The cause_*.c files have the kinds that are not workloads, Stacks or ServerPools. */
#include "model/view/why/cause.h"

#include "model/object/ready.h"
#include "model/object/ready_text.h"
#include "model/schema/format.h"
#include "model/view/event.h"
#include "model/view/why/finders.h"

enum { CAUSE_SIZE_MAX = 1 << 20 };

void tt_cause_init(struct tt_cause *cause)
{
    *cause = (struct tt_cause){.more = 0};
    tt_buf_init(&cause->text, CAUSE_SIZE_MAX);
}

void tt_cause_fini(struct tt_cause *cause)
{
    tt_buf_fini(&cause->text);
}

static struct tt_str group_of(yyjson_val *object)
{
    struct tt_str version = tt_json_get_str(object, "apiVersion"), group;
    bool has_group = tt_str_find(version, '/') >= 0 && tt_str_cut(&version, '/', &group);
    return has_group ? group : TT_STR("");
}

/* ---- helpers ---- */

void finder_write_reason(struct tt_buf *text, const char *before, yyjson_val *of)
{
    struct tt_str reason = tt_json_get_str(of, "reason");
    struct tt_str message = tt_str_trim(tt_json_get_str(of, "message"));
    tt_buf_c(text, reason.len + message.len > 0 ? before : "");
    tt_buf_str(text, reason);
    tt_buf_c(text, reason.len > 0 && message.len > 0 ? ": " : "");
    tt_buf_str(text, message);
}

struct tt_object_id finder_sibling(yyjson_val *from, const char *api_version, const char *kind,
                                   struct tt_str name)
{
    return (struct tt_object_id){tt_str_c(api_version), tt_str_c(kind),
                                 tt_json_get_str(from, "metadata.namespace"), name};
}

struct tt_object_id finder_global(const char *api_version, const char *kind, struct tt_str name)
{
    return finder_sibling(NULL, api_version, kind, name);
}

/* The kinds that finders pass here do not refer back to their users, which bounds the recursion. */
bool finder_blocked_by(const struct cause_lookup *lookup, struct tt_object_id id,
                       struct tt_cause *cause)
{
    yyjson_val *object = NULL;
    struct tt_cause own;
    if (id.name.len == 0 || !lookup->get(lookup->ctx, &id, &object)) {
        return false;
    }
    tt_cause_init(&own);
    if (object != NULL) {
        tt_cause_find(object, lookup, &own);
    }
    bool is_blocked = object == NULL || own.text.len > 0;
    tt_cause_fini(&own);
    cause->next = is_blocked ? id : cause->next;
    return is_blocked;
}

bool finder_is_missing(const struct cause_lookup *lookup, struct tt_object_id id,
                       struct tt_cause *cause)
{
    yyjson_val *object = NULL;
    bool is_missing = id.name.len > 0 && lookup->get(lookup->ctx, &id, &object) && object == NULL;
    cause->next = is_missing ? id : cause->next;
    return is_missing;
}

bool finder_list(const struct cause_lookup *lookup, yyjson_val *from,
                 const struct finder_list *list, yyjson_val **ret_items)
{
    bool by_label = list->query != NULL && strcmp(list->query, "labelSelector") == 0;
    const struct tt_view_list selected = {.api_version = tt_str_c(list->api_version),
                                          .plural = tt_str_c(list->plural),
                                          .ns = tt_json_get_str(from, "metadata.namespace"),
                                          .labels = by_label ? list->selector : TT_STR(""),
                                          .fields = by_label ? TT_STR("") : list->selector};
    return lookup->list(lookup->ctx, &selected, ret_items);
}

yyjson_val *finder_list_related(const struct cause_lookup *lookup, yyjson_val *owner,
                                const char *api_version, const char *plural, struct tt_str fields)
{
    const struct tt_view_list list = {.api_version = tt_str_c(api_version),
                                      .plural = tt_str_c(plural),
                                      .ns = tt_json_get_str(owner, "metadata.namespace"),
                                      .fields = fields,
                                      .mentions = tt_json_get_str(owner, "metadata.uid")};
    yyjson_val *items = NULL;
    return lookup->list(lookup->ctx, &list, &items) ? items : NULL;
}

void tt_cause_readiness(yyjson_val *object, struct tt_buf *text)
{
    char missing[TT_MISSING_SIZE];
    if (tt_object_is_ready(group_of(object), tt_json_get_str(object, "kind"), object, missing)) {
        return;
    }
    tt_buf_c(text, missing);
    tt_buf_str(text, tt_missing_rest(object, missing));
}

/* ---- pods ---- */

/* Reports whether a waiting reason is a normal part of startup. */
static bool is_starting(struct tt_str reason)
{
    return tt_str_eq_c(reason, "ContainerCreating") || tt_str_eq_c(reason, "PodInitializing");
}

/* Appends `before` and the container's problem. Returns false if it has none. */
static bool find_in_container(yyjson_val *status, const char *before, struct tt_buf *text)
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
    tt_buf_printf(text, "%scontainer %.*s ", before, TT_STR_ARG(tt_json_get_str(status, "name")));
    if (is_unready) {
        tt_buf_c(text, "is running but not ready: its readiness probe has not succeeded");
    } else {
        tt_buf_c(text, is_broken ? "is waiting" : "has terminated");
        finder_write_reason(text, ": ", is_broken ? waiting : terminated);
    }
    if (exit != NULL) {
        tt_buf_printf(text, " (exit code %lld, %lld restarts)",
                      (long long)tt_json_get_i64(exit, "exitCode", 0),
                      (long long)tt_json_get_i64(status, "restartCount", 0));
    }
    return true;
}

static bool find_in_containers(yyjson_val *pod, const char *before, struct tt_buf *text)
{
    static const char *const lists[] = {"status.initContainerStatuses", "status.containerStatuses"};
    yyjson_val *status;
    size_t i, n;
    for (size_t list = 0; list < sizeof lists / sizeof lists[0]; list++) {
        yyjson_arr_foreach(tt_json_get(pod, lists[list]), i, n, status)
        {
            if (find_in_container(status, before, text)) {
                return true;
            }
        }
    }
    return false;
}

/* Appends the problem that the Pod's own status shows. Returns true if the scheduler or the node
 * has yet to start it, so that the cause may be in another object. */
static bool write_pod_state(yyjson_val *pod, struct tt_buf *text)
{
    struct tt_str phase = tt_json_get_str(pod, "status.phase");
    struct tt_str node = tt_json_get_str(pod, "spec.nodeName");
    yyjson_val *unscheduled = tt_condition_with_status(pod, "PodScheduled", "False");
    yyjson_val *unready = tt_condition_with_status(pod, "Ready", "False");
    if (tt_str_eq_c(phase, "Failed")) {
        tt_buf_c(text, "has failed");
        size_t size = text->len;
        finder_write_reason(text, ": ", yyjson_obj_get(pod, "status"));
        (void)find_in_containers(pod, text->len > size ? "; " : ": ", text);
        return false;
    }
    if (unscheduled != NULL) {
        tt_buf_c(text, "is not scheduled: ");
        tt_buf_str(text, tt_json_get_str(unscheduled, "message"));
    } else if (tt_str_eq_c(phase, "Succeeded") || find_in_containers(pod, "", text)) {
        return false;
    } else if (node.len == 0) {
        tt_buf_c(text, "is not scheduled: the scheduler has not processed it yet");
    } else if (!tt_str_eq_c(phase, "Running")) {
        tt_buf_printf(text, "has not started yet on %.*s", TT_STR_ARG(node));
    } else if (unready != NULL) {
        tt_buf_printf(text, "is not ready on %.*s", TT_STR_ARG(node));
        finder_write_reason(text, ": ", unready);
    }
    return text->len > 0;
}

static bool find_in_volumes(yyjson_val *pod, const struct cause_lookup *lookup,
                            struct tt_cause *cause)
{
    static const struct {
        const char *source, *name, *kind;
    } sources[] = {{"persistentVolumeClaim", "claimName", "PersistentVolumeClaim"},
                   {"configMap", "name", "ConfigMap"},
                   {"secret", "secretName", "Secret"}};
    bool is_scheduled = tt_json_get_str(pod, "spec.nodeName").len > 0;
    yyjson_val *volume;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(pod, "spec.volumes"), i, n, volume)
    {
        for (size_t s = 0; s < (is_scheduled ? sizeof sources / sizeof sources[0] : 1); s++) {
            yyjson_val *source = yyjson_obj_get(volume, sources[s].source);
            struct tt_str name = tt_json_get_str(source, sources[s].name);
            if (!yyjson_is_true(yyjson_obj_get(source, "optional")) &&
                finder_blocked_by(lookup, finder_sibling(pod, "v1", sources[s].kind, name),
                                  cause)) {
                return true;
            }
        }
    }
    return false;
}

static void find_in_pod(yyjson_val *pod, const struct cause_lookup *lookup, struct tt_cause *cause)
{
    struct tt_str node = tt_json_get_str(pod, "spec.nodeName");
    bool is_pending = write_pod_state(pod, &cause->text);
    if (tt_str_eq_c(tt_json_get_str(pod, "status.phase"), "Succeeded")) {
        cause->state = "has completed";
    }
    if (is_pending && !find_in_volumes(pod, lookup, cause) && node.len > 0) {
        cause->next = finder_global("v1", "Node", node);
    }
}

static bool is_pod_ready(yyjson_val *pod)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, CAUSE_SIZE_MAX);
    (void)write_pod_state(pod, &text);
    return text.len == 0;
}

void finder_pick_pod(yyjson_val *pods, struct tt_cause *cause)
{
    yyjson_val *pod;
    size_t i, n, count = 0;
    yyjson_arr_foreach(pods, i, n, pod)
    {
        if (!is_pod_ready(pod) && count++ == 0) {
            cause->next = finder_sibling(pod, "v1", "Pod", tt_json_get_str(pod, "metadata.name"));
        }
    }
    cause->more = count > 0 ? count - 1 : 0;
}

/* ---- workloads ---- */

bool finder_is_owned_by(yyjson_val *object, yyjson_val *owner)
{
    struct tt_str uid = tt_json_get_str(owner, "metadata.uid");
    yyjson_val *reference;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(object, "metadata.ownerReferences"), i, n, reference)
    {
        if (uid.len > 0 && tt_str_eq(tt_json_get_str(reference, "uid"), uid)) {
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

/* Reports whether a Pod or ReplicaSet is ready. */
static bool is_item_ready(bool is_pod, yyjson_val *item)
{
    char missing[TT_MISSING_SIZE];
    return is_pod ? is_pod_ready(item)
                  : tt_object_is_ready(TT_STR("apps"), TT_STR("ReplicaSet"), item, missing);
}

/* Sets cause->next to the newest dependent that is not ready. */
static void pick_dependent(yyjson_val *owner, const struct cause_lookup *lookup, const char *kind,
                           struct tt_cause *cause)
{
    bool is_pod = strcmp(kind, "Pod") == 0;
    yyjson_val *related = finder_list_related(lookup, owner, is_pod ? "v1" : "apps/v1",
                                              is_pod ? "pods" : "replicasets", TT_STR(""));
    yyjson_val *item, *best = NULL;
    size_t i, n, count = 0;
    yyjson_arr_foreach(related, i, n, item)
    {
        if (finder_is_owned_by(item, owner) && !is_item_ready(is_pod, item)) {
            best = best == NULL || revision_of(item) > revision_of(best) ? item : best;
            count++;
        }
    }
    if (best != NULL) {
        cause->next = (struct tt_object_id){
            is_pod ? TT_STR("v1") : TT_STR("apps/v1"), tt_str_c(kind),
            tt_json_get_str(best, "metadata.namespace"), tt_json_get_str(best, "metadata.name")};
        cause->more = count - 1;
    }
}

/* Finds the cause in a kind that has no finder of its own. */
static void find_by_state(yyjson_val *object, const struct cause_lookup *lookup,
                          struct tt_cause *cause)
{
    struct tt_str group = group_of(object);
    bool is_own = tt_str_ends(group, TT_STR(".tutti.dev"));
    bool is_custom =
        !is_own && tt_str_find(group, '.') >= 0 &&
        (!tt_str_ends(group, TT_STR(".k8s.io")) || tt_str_eq_c(group, "gateway.networking.k8s.io"));
    tt_cause_readiness(object, &cause->text);
    if (cause->text.len > 0 && is_own) {
        finder_follow_reference(object, lookup, cause);
    }
    if (is_custom && tt_condition_find(object, "Ready") == NULL) {
        cause->state = "exists, but no controller has reported a Ready condition for it";
    }
}

/* Appends why the workload's controller creates no pods, and points to a dependent. */
static void find_in_pods(yyjson_val *object, const struct cause_lookup *lookup, const char *kind,
                         struct tt_cause *cause)
{
    if (cause->text.len == 0) {
        cause->state = tt_json_get_i64(object, "spec.replicas", 1) == 0
                           ? "exists and is scaled to 0 replicas"
                       : tt_json_get_i64(object, "status.desiredNumberScheduled", 1) == 0
                           ? "exists, but runs no pods because no node is eligible"
                           : NULL;
        return;
    }
    tt_buf_c(&cause->text,
             yyjson_is_true(tt_json_get(object, "spec.paused")) ? "; the rollout is paused" : "");
    pick_dependent(object, lookup, kind, cause);
    if (!tt_str_eq_c(cause->next.kind, "ReplicaSet")) {
        finder_write_reason(&cause->text, "; ",
                            tt_condition_with_status(object, "ReplicaFailure", "True"));
    }
}

static void find_in_deployment(yyjson_val *object, const struct cause_lookup *lookup,
                               struct tt_cause *cause)
{
    tt_cause_readiness(object, &cause->text);
    find_in_pods(object, lookup, "ReplicaSet", cause);
}

static void find_in_set(yyjson_val *object, const struct cause_lookup *lookup,
                        struct tt_cause *cause)
{
    tt_cause_readiness(object, &cause->text);
    find_in_pods(object, lookup, "Pod", cause);
}

static void find_in_replication_controller(yyjson_val *object, const struct cause_lookup *lookup,
                                           struct tt_cause *cause)
{
    char missing[TT_MISSING_SIZE];
    (void)tt_object_is_ready(TT_STR("apps"), TT_STR("ReplicaSet"), object, missing);
    tt_buf_c(&cause->text, missing);
    find_in_pods(object, lookup, "Pod", cause);
}

static void find_in_job(yyjson_val *job, const struct cause_lookup *lookup, struct tt_cause *cause)
{
    int64_t desired = tt_json_get_i64(job, "spec.completions", 1);
    int64_t done = tt_json_get_i64(job, "status.succeeded", 0);
    yyjson_val *failed = tt_condition_with_status(job, "Failed", "True");
    if (failed != NULL) {
        tt_buf_c(&cause->text, "has failed");
        finder_write_reason(&cause->text, ": ", failed);
    } else if (yyjson_is_true(tt_json_get(job, "spec.suspend"))) {
        tt_buf_c(&cause->text, "is suspended");
    } else if (tt_condition_with_status(job, "Complete", "True") == NULL) {
        tt_buf_printf(&cause->text, "%lld of %lld pods have succeeded", (long long)done,
                      (long long)desired);
    }
    if (cause->text.len > 0) {
        pick_dependent(job, lookup, "Pod", cause);
    }
    cause->state = "has completed";
}

/* Reports whether the CronJob has a warning that is newer than its latest Job, `last` or one that
 * was already deleted. The controller reports a Job that it cannot create only as an Event. */
static bool has_missed_job(yyjson_val *cron, yyjson_val *last, const struct cause_lookup *lookup)
{
    TT_AUTO_FREE char *fields = tt_xasprintf("involvedObject.uid=%.*s,type=Warning",
                                             TT_STR_ARG(tt_json_get_str(cron, "metadata.uid")));
    yyjson_val *events = finder_list_related(lookup, cron, "v1", "events", tt_str_c(fields));
    struct tt_str warned = tt_json_get_str(tt_events_last(events), "lastTimestamp");
    return tt_str_cmp(warned, tt_json_get_str(last, "metadata.creationTimestamp")) > 0 &&
           tt_str_cmp(warned, tt_json_get_str(cron, "status.lastScheduleTime")) > 0 &&
           tt_str_cmp(warned, tt_json_get_str(cron, "status.lastSuccessfulTime")) > 0;
}

/* Reports on the newest Job, because older ones no longer show the CronJob's state. */
static void find_in_cron_job(yyjson_val *cron, const struct cause_lookup *lookup,
                             struct tt_cause *cause)
{
    yyjson_val *job, *last = NULL;
    size_t i, n;
    if (yyjson_is_true(tt_json_get(cron, "spec.suspend"))) {
        tt_buf_c(&cause->text, "is suspended");
        return;
    }
    yyjson_val *jobs = finder_list_related(lookup, cron, "batch/v1", "jobs", TT_STR(""));
    yyjson_arr_foreach(jobs, i, n, job)
    {
        if (finder_is_owned_by(job, cron) &&
            tt_str_cmp(tt_json_get_str(job, "metadata.creationTimestamp"),
                       tt_json_get_str(last, "metadata.creationTimestamp")) >= 0) {
            last = job;
        }
    }
    cause->state = "is waiting for its next scheduled time";
    if (has_missed_job(cron, last, lookup)) {
        tt_buf_c(&cause->text, "has not created its latest Job");
    } else if (last != NULL && !tt_condition_is_true(last, "Complete")) {
        tt_buf_c(&cause->text, "its latest Job has not succeeded");
        cause->next =
            finder_sibling(cron, "batch/v1", "Job", tt_json_get_str(last, "metadata.name"));
    }
}

/* ---- stacks ---- */

/* Returns the object that an entry of status.resources refers to. */
static struct tt_object_id object_of(yyjson_val *stack, yyjson_val *entry)
{
    struct tt_str name = tt_json_get_str(entry, "object");
    struct tt_str ns = tt_json_get_str(stack, "metadata.namespace");
    if (tt_str_find(name, '/') >= 0) {
        (void)tt_str_cut(&name, '/', &ns); /* cannot fail: there is a slash */
    }
    return (struct tt_object_id){TT_STR(""), tt_json_get_str(entry, "kind"), ns, name};
}

static bool is_at(yyjson_val *entry, const char *step)
{
    return tt_str_eq_c(tt_json_get_str(entry, "step"), step);
}

/* Finds the cause in a Stack. Failed resources are preferred, and waiting ones are chosen last. */
static void find_in_stack(yyjson_val *stack, const struct cause_lookup *lookup,
                          struct tt_cause *cause)
{
    yyjson_val *entry, *best = NULL;
    size_t i, n, count = 0;
    (void)lookup;
    tt_cause_readiness(stack, &cause->text);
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
    if (cause->text.len == 0 && yyjson_is_true(tt_json_get(stack, "spec.suspend"))) {
        tt_buf_c(&cause->text, "is suspended");
    }
}

/* Returns the object outside the Stack that a Waiting entry names in its message: "for the
 * namespace NAME" or "for KIND/NAME:FIELD". Its kind is "" if there is none. */
static struct tt_object_id awaited_object(yyjson_val *stack, yyjson_val *entry)
{
    const struct tt_str namespace = TT_STR("for the namespace ");
    struct tt_str rest = tt_json_get_str(entry, "message"), kind, name;
    if (is_at(entry, "Waiting") && tt_str_starts(rest, namespace)) {
        return finder_global("v1", "Namespace", tt_str_skip(rest, namespace.len));
    }
    rest = tt_str_skip(rest, strlen("for "));
    if (!is_at(entry, "Waiting") || tt_str_find(rest, '/') <= 0 ||
        tt_str_find(rest, ':') < tt_str_find(rest, '/') || !tt_str_cut(&rest, '/', &kind) ||
        !tt_str_cut(&rest, ':', &name)) {
        return (struct tt_object_id){.kind = TT_STR("")};
    }
    return (struct tt_object_id){TT_STR(""), kind, tt_json_get_str(stack, "metadata.namespace"),
                                 name};
}

static bool is_same_object(const struct tt_object_id *a, const struct tt_object_id *b)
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

bool tt_cause_from_stack(yyjson_val *stack, const struct tt_object_id *id, struct tt_cause *cause)
{
    yyjson_val *entry;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack, "status.resources"), i, n, entry)
    {
        const struct tt_object_id object = object_of(stack, entry);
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
        cause->next = need != NULL ? object_of(stack, need) : awaited_object(stack, entry);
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
                  {"Starting", "Server"},
                  {"Installing", "Software"},
                  {"Joining", "LoadBalancerBackend"},
                  {"Failed", "LoadBalancerBackend"},
                  {"Failing", "LoadBalancerBackend"},
                  {"Leaving", "Server"},
                  {"Stopping", "Server"},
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
static struct tt_object_id blocker_of(yyjson_val *pool, yyjson_val *member)
{
    struct tt_str kind = tt_str_c(pool_steps[pool_step_of(member)].kind);
    bool is_record = tt_str_eq_c(kind, "DNSRecordSet");
    bool is_balanced = tt_json_get(pool, "spec.loadBalancer") != NULL &&
                       format_check(TT_STR("ip"), tt_json_get_str(member, "address")) == NULL;
    if (tt_str_eq_c(kind, "LoadBalancerBackend") && !is_balanced) {
        kind = TT_STR("Server");
    }
    return (struct tt_object_id){TT_STR(""), kind, tt_json_get_str(pool, "metadata.namespace"),
                                 is_record ? tt_json_get_str(pool, "metadata.name")
                                           : tt_json_get_str(member, "name")};
}

static void find_in_pool(yyjson_val *pool, const struct cause_lookup *lookup,
                         struct tt_cause *cause)
{
    yyjson_val *member, *first = NULL;
    size_t i, n, first_step = POOL_STEPS, count = 0;
    (void)lookup;
    tt_cause_readiness(pool, &cause->text);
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

/* Points to the Approval that a GitRepository waits for, or to a Stack that is not ready. */
static void find_in_repository(yyjson_val *repository, const struct cause_lookup *lookup,
                               struct tt_cause *cause)
{
    struct tt_str approval = tt_json_get_str(repository, "status.approval");
    bool is_applied = tt_str_eq(tt_json_get_str(repository, "status.fetchedCommit"),
                                tt_json_get_str(repository, "status.appliedCommit"));
    yyjson_val *name;
    size_t i, n;
    tt_cause_readiness(repository, &cause->text);
    if (cause->text.len > 0 && approval.len > 0) {
        cause->next = finder_sibling(repository, "workflow.tutti.dev/v1", "Approval", approval);
        return;
    }
    yyjson_arr_foreach(tt_json_get(repository, "status.stacks"), i, n, name)
    {
        if (cause->text.len == 0 || !is_applied ||
            finder_blocked_by(
                lookup,
                finder_sibling(repository, "infra.tutti.dev/v1", "Stack", tt_json_str_of(name)),
                cause)) {
            return;
        }
    }
}

/* ---- dispatch ---- */

static const struct finder finders[] = {
    {"", "Pod", find_in_pod, NULL},
    {"", "ReplicationController", find_in_replication_controller, NULL},
    {"batch", "Job", find_in_job, NULL},
    {"batch", "CronJob", find_in_cron_job, NULL},
    {"apps", "ReplicaSet", find_in_set, NULL},
    {"apps", "StatefulSet", find_in_set, NULL},
    {"apps", "DaemonSet", find_in_set, NULL},
    {"apps", "Deployment", find_in_deployment, NULL},
    {"infra.tutti.dev", "Stack", find_in_stack, NULL},
    {"infra.tutti.dev", "ServerPool", find_in_pool, NULL},
    {"delivery.tutti.dev", "GitRepository", find_in_repository, NULL},
    {.kind = NULL},
};

static const struct finder *finder_of(yyjson_val *object)
{
    static const struct finder *const tables[] = {finders, finders_cluster, finders_infrastructure,
                                                  finders_workflow};
    static const struct finder other = {.find = find_by_state};
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (const struct finder *row = tables[i]; row->kind != NULL; row++) {
            if (tt_str_eq_c(group_of(object), row->group) &&
                tt_str_eq_c(tt_json_get_str(object, "kind"), row->kind)) {
                return row;
            }
        }
    }
    return &other;
}

/* Returns an object that a Stack is deleting, preferring one that does not wait for others. */
static struct tt_object_id deleting_object(yyjson_val *stack)
{
    yyjson_val *entry, *best = NULL;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(stack, "status.resources"), i, n, entry)
    {
        bool is_waiting = tt_str_starts(tt_json_get_str(entry, "message"), TT_STR("waiting for"));
        best = is_at(entry, "Deleting") && (best == NULL || !is_waiting) ? entry : best;
    }
    return object_of(stack, best);
}

static void find_in_deletion(yyjson_val *object, struct tt_cause *cause)
{
    struct tt_str kind = tt_json_get_str(object, "kind");
    struct tt_str node = tt_json_get_str(object, "spec.nodeName");
    yyjson_val *item;
    size_t i, n;
    tt_buf_printf(&cause->text, "has been terminating since %.*s",
                  TT_STR_ARG(tt_json_get_str(object, "metadata.deletionTimestamp")));
    yyjson_arr_foreach(tt_json_get(object, "metadata.finalizers"), i, n, item)
    {
        tt_buf_printf(&cause->text, "%s%.*s", i == 0 ? ", waiting for finalizers: " : ", ",
                      TT_STR_ARG(tt_json_str_of(item)));
    }
    finder_write_reason(&cause->text, "; ", tt_condition_with_status(object, "Ready", "False"));
    finder_write_reason(&cause->text, "; ",
                        tt_condition_with_status(object, "NamespaceContentRemaining", "True"));
    finder_write_reason(&cause->text, "; ",
                        tt_condition_with_status(object, "NamespaceFinalizersRemaining", "True"));
    finder_write_reason(
        &cause->text, "; ",
        tt_condition_with_status(object, "NamespaceDeletionContentFailure", "True"));
    if (tt_str_eq_c(kind, "Stack")) {
        cause->next = deleting_object(object);
    } else if (tt_str_eq_c(kind, "Pod") && node.len > 0) {
        cause->next = finder_global("v1", "Node", node);
    }
}

/* Returns the condition that reports a pause, as its type or as its reason, or NULL. */
static yyjson_val *pause_of(yyjson_val *object)
{
    yyjson_val *ready = tt_condition_with_status(object, "Ready", "False");
    return !tt_str_ends(group_of(object), TT_STR(".tutti.dev")) ? NULL
           : tt_str_eq_c(tt_json_get_str(ready, "reason"), "Paused")
               ? ready
               : tt_condition_with_status(object, "Paused", "True");
}

void tt_cause_find(yyjson_val *object, const struct cause_lookup *lookup, struct tt_cause *cause)
{
    const struct finder *finder = finder_of(object);
    if (tt_json_get_str(object, "metadata.deletionTimestamp").len > 0) {
        find_in_deletion(object, cause);
    } else if (pause_of(object) != NULL) {
        tt_buf_printf(&cause->text, "is %.*s",
                      TT_STR_ARG(tt_json_get_str(pause_of(object), "message")));
    } else if (finder->find != NULL) {
        finder->find(object, lookup, cause);
    } else {
        tt_buf_printf(&cause->text, "is stored but has no effect: %s", finder->unserved);
    }
}
