/* Writes an Activator for each Service whose workloads can wake, and keeps those workloads running
 * with a ScalingBound while nodes report connections (agent/network/activators.c).
 *
 *   Idle --report--> Waking --> Active --no report for idleSeconds--> Draining --> Idle
 *                                  ^-------------report------------------'
 *
 * The bounds exist in Waking, Active and Draining. Nodes hold new connections from Draining on and
 * report the open ones, so the last pod has none when its bound is removed. Waking is skipped if
 * no pod is ready; otherwise it lets a scale-in that is under way remove its pods from the Service
 * first. If stronger bounds keep all the workloads stopped, the phase is Refused. See ADR 0380. */
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/network/derived.h"
#include "reconciler/containers/pods.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"

#define GROUP           "network.tutti.dev"
#define IDLE_ANNOTATION "cost.tutti.dev/idle-seconds"
#define HOLD_ANNOTATION "cost.tutti.dev/hold-seconds"
#define ZERO_MINIMUM    "\"minReplicas\":0"
#define ON_REQUEST      "\"start\":\"OnRequest\""

enum {
    OBJECTS_MAX = 1 << 20,
    TARGETS_MAX = 16, /* per Service */
    IDLE_S = 300,
    HOLD_S = 100, /* Linux clients give up after 127 s */
    SECONDS_MIN = 3,
    SECONDS_MAX = 86400,
    DRAIN_MS = 3000,
    WAKING_MS = 250,
    NEW_LEADER_MS = 10000 /* for nodes to repeat the reports that an outage has lost */
};
enum phase { PHASE_NONE, PHASE_IDLE, PHASE_WAKING, PHASE_ACTIVE, PHASE_DRAINING, PHASE_REFUSED };
static const char *const phases[] = {"", "Idle", "Waking", "Active", "Draining", "Refused"};

struct activator_controller {
    struct tt_controller base; /* first member */
    struct tt_index *services; /* owned; by namespace */
    struct tt_index
        *enablers;       /* owned; autoscalers and Schedules that allow waking, by namespace */
    uint64_t started_ms; /* monotonic time of this leader's first pass; 0: none yet */
};
struct target {
    const char *kind;
    struct tt_view view;
    enum tt_scaling_source source; /* of its bound */
    const char *bound_name;
    const char *refusal; /* describes the stronger bound; NULL: it may wake */
    bool has_autoscaler; /* with a minimum of 0 */
};
struct activator_pass {
    struct tt_pass *pass;
    const struct tt_view *service;
    const struct tt_label_selector *selector; /* of the Service, in the arena */
    yyjson_mut_doc *doc;
    struct tt_view activator;
    struct target targets[TARGETS_MAX];
    size_t target_count;
    const char *kind; /* of the workloads that are being listed */
    bool has_bounds;  /* the new phase needs the bounds */
};

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "build the Service's Activator: memory limit exceeded");
}

/* ---- targets ---- */

static int collect_target(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct activator_pass *rec = ctx;
    if (rec->target_count == TARGETS_MAX || tt_view_is_deleting(view) ||
        !tt_label_selector_imatch(rec->selector,
                                  tt_json_get(view->root, "spec.template.metadata.labels"))) {
        return TT_OK;
    }
    struct target *target = &rec->targets[rec->target_count++];
    *target = (struct target){.kind = rec->kind, .source = TT_SOURCE_IDLE};
    return tt_pass_view(rec->pass, view->item, &target->view, err);
}

static int match_autoscaler(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct activator_pass *rec = ctx;
    struct tt_str kind = tt_view_str(view, "spec.scaleTargetRef.kind");
    struct tt_str name = tt_view_str(view, "spec.scaleTargetRef.name");
    (void)err;
    for (size_t i = 0; i < rec->target_count && tt_view_i64(view, "spec.minReplicas", 1) == 0;
         i++) {
        struct target *target = &rec->targets[i];
        target->has_autoscaler |=
            tt_str_eq_c(kind, target->kind) && tt_str_eq(name, target->view.ref.name);
    }
    return TT_OK;
}

/* Sets *ret_can_wake if an autoscaler or a Schedule lets connections wake the target. In a window
 * of such a Schedule, raises the target's source so that its bound overrules the Schedule's. */
static int check_enablers(struct tt_pass *pass, struct target *target, bool *ret_can_wake,
                          struct tt_err *err)
{
    struct tt_str ns = target->view.ref.ns;
    int r = TT_OK;
    *ret_can_wake = target->has_autoscaler;
    yyjson_arr_iter bounds =
        yyjson_arr_iter_with(tt_json_get(target->view.root, "status.scaling.bounds"));
    for (yyjson_val *bound; r == TT_OK && (bound = yyjson_arr_iter_next(&bounds)) != NULL;) {
        struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR("schedules"), ns,
                                    tt_json_get_str(bound, "owner")};
        struct tt_view schedule = {.item = NULL};
        struct tt_str kind;
        if (tt_str_cut(&ref.name, '/', &kind) && tt_str_eq_c(kind, "Schedule")) {
            r = tt_pass_get(pass, &ref, &schedule, err);
        }
        if (tt_str_eq_c(tt_view_str(&schedule, "spec.start"), "OnRequest")) {
            *ret_can_wake = true;
            bool is_open = tt_str_eq_c(tt_view_str(&schedule, "status.state"), "Open");
            target->source = is_open ? TT_SOURCE_SCHEDULE : target->source;
        }
    }
    return r;
}

/* Names the target's bound, and finds a stronger bound that would overrule it. */
static int describe_target(struct activator_pass *rec, struct target *target, struct tt_err *err)
{
    struct tt_arena *arena = rec->pass->arena;
    struct tt_str uid = tt_str_head(tt_view_uid(&target->view), 8);
    target->bound_name = tt_arena_printf(arena, "wake-%.*s-%.*s",
                                         TT_STR_ARG(rec->service->ref.name), TT_STR_ARG(uid));
    size_t i, count;
    yyjson_val *entry, *entries = tt_json_get(target->view.root, "status.scaling.bounds");
    yyjson_arr_foreach(entries, i, count, entry)
    {
        struct tt_scaling_bound bound = tt_scaling_bound_read(entry);
        if (bound.max == 0 && !bound.is_overruled && bound.source < target->source) {
            target->refusal =
                tt_arena_printf(arena, "%s/%.*s is stopped by the %s bound %.*s", target->kind,
                                TT_STR_ARG(target->view.ref.name), tt_scaling_sources[bound.source],
                                TT_STR_ARG(bound.name));
            return target->refusal != NULL ? TT_OK : too_large(err);
        }
    }
    return target->bound_name != NULL ? TT_OK : too_large(err);
}

static int find_targets(struct activator_pass *rec, struct tt_err *err)
{
    static const char *const kinds[][2] = {{"Deployment", "deployments"},
                                           {"StatefulSet", "statefulsets"}};
    int r = service_selector(rec->pass->arena, rec->service, &rec->selector, err);
    for (size_t i = 0; r == TT_OK && i < sizeof kinds / sizeof kinds[0]; i++) {
        const struct tt_object_ref workloads = {TT_STR("apps"), tt_str_c(kinds[i][1]),
                                                rec->service->ref.ns, TT_STR("")};
        rec->kind = kinds[i][0];
        r = tt_pass_each(rec->pass, &workloads, collect_target, rec, err);
    }
    const struct tt_object_ref autoscalers = {TT_STR("autoscaling"),
                                              TT_STR("horizontalpodautoscalers"),
                                              rec->service->ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&autoscalers, TT_STR(ZERO_MINIMUM), match_autoscaler,
                                          rec};
    if (r == TT_OK && rec->target_count > 0) {
        r = tt_pass_search(rec->pass, &search, err);
    }
    size_t kept = 0;
    for (size_t i = 0; r == TT_OK && i < rec->target_count; i++) {
        bool can_wake = false;
        r = check_enablers(rec->pass, &rec->targets[i], &can_wake, err);
        if (r == TT_OK && can_wake) {
            rec->targets[kept] = rec->targets[i];
            r = describe_target(rec, &rec->targets[kept++], err);
        }
    }
    rec->target_count = kept;
    return r;
}

/* ---- phases ---- */

struct facts {
    enum phase phase;
    uint64_t age_ms; /* since spec.updateTime */
    uint64_t idle_ms;
    uint64_t patience_ms; /* remaining time in which a new leader does not drain */
    bool is_refused, is_requested, is_running, has_ready_pods;
};

/* Returns the next phase. Sets *ret_wait_ms if the phase ends by itself after that time. */
static enum phase next_phase(const struct facts *facts, uint64_t *ret_wait_ms)
{
    enum phase phase = facts->phase;
    if (facts->is_refused) {
        return PHASE_REFUSED;
    }
    if (phase == PHASE_NONE || phase == PHASE_REFUSED) {
        return facts->is_running ? PHASE_ACTIVE : PHASE_IDLE;
    }
    if (phase == PHASE_IDLE) {
        enum phase woken = facts->has_ready_pods ? PHASE_WAKING : PHASE_ACTIVE;
        return facts->is_requested ? woken : PHASE_IDLE;
    }
    if (facts->is_requested && phase != PHASE_WAKING) {
        return PHASE_ACTIVE;
    }
    const struct {
        uint64_t ms;
        enum phase next;
    } ends[] = {[PHASE_WAKING] = {WAKING_MS, PHASE_ACTIVE},
                [PHASE_ACTIVE] = {facts->idle_ms, PHASE_DRAINING},
                [PHASE_DRAINING] = {DRAIN_MS, PHASE_IDLE}};
    *ret_wait_ms = facts->age_ms < ends[phase].ms ? ends[phase].ms - facts->age_ms : 0;
    if (*ret_wait_ms == 0 && phase != PHASE_WAKING) {
        *ret_wait_ms = facts->patience_ms;
    }
    return *ret_wait_ms > 0 ? phase : ends[phase].next;
}

static int64_t seconds_of(const struct activator_pass *rec, const char *name, int64_t fallback)
{
    yyjson_val *text =
        yyjson_obj_get(tt_json_get(rec->service->root, "metadata.annotations"), name);
    uint64_t seconds;
    if (text == NULL) {
        return fallback;
    }
    if (tt_str_to_u64(tt_json_str_of(text), &seconds) && seconds >= SECONDS_MIN &&
        seconds <= SECONDS_MAX) {
        return (int64_t)seconds;
    }
    tt_pass_event(rec->pass, rec->service, TT_EVENT_WARNING, "InvalidAnnotation",
                  "%s must be a number from %d to %d; using %d", name, SECONDS_MIN, SECONDS_MAX,
                  (int)fallback);
    return fallback;
}

static int gather_facts(const struct activator_pass *rec, struct facts *facts, struct tt_err *err)
{
    const struct tt_view *activator = &rec->activator;
    uint64_t updated_ms = 0;
    for (enum phase phase = PHASE_IDLE; phase <= PHASE_REFUSED; phase++) {
        facts->phase =
            tt_str_eq_c(tt_view_str(activator, "spec.phase"), phases[phase]) ? phase : facts->phase;
    }
    TT_IGNORE(tt_time_parse(tt_view_str(activator, "spec.updateTime"), &updated_ms)); /* else 0 */
    /* If the clock has gone back, this wraps around and ends the phase, as a step forward does. */
    facts->age_ms = rec->pass->now_ms - updated_ms;
    facts->is_requested = tt_view_i64(activator, "status.request", 0) !=
                          tt_view_i64(activator, "spec.observedRequest", 0);
    facts->is_refused = true;
    for (size_t i = 0; i < rec->target_count; i++) {
        facts->is_refused &= rec->targets[i].refusal != NULL;
        facts->is_running |= tt_scaling_replicas(rec->targets[i].view.root) > 0;
    }
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("endpoints"), rec->service->ref.ns,
                                      rec->service->ref.name};
    struct tt_view endpoints = {.item = NULL};
    int r = tt_pass_get(rec->pass, &ref, &endpoints, err);
    yyjson_arr_iter subsets = yyjson_arr_iter_with(tt_json_get(endpoints.root, "subsets"));
    for (yyjson_val *subset; (subset = yyjson_arr_iter_next(&subsets)) != NULL;) {
        facts->has_ready_pods |= yyjson_arr_size(yyjson_obj_get(subset, "addresses")) > 0;
    }
    return r;
}

/* ---- writing ---- */

static int write_spec(struct activator_pass *rec, const struct tt_object_ref *ref,
                      yyjson_mut_val *spec, struct tt_err *err)
{
    static const char *const members[2] = {"spec", NULL};
    yyjson_mut_val *root = TT_JSON_BUILD(
        rec->doc,
        "{metadata: {name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %,"
        " controller: true}]}, spec: %}",
        TT_IN(ref->name), TT_IN("v1"), TT_IN("Service"), TT_IN(rec->service->ref.name),
        TT_IN(tt_view_uid(rec->service)), TT_IN(spec));
    return write_derived(rec->pass, ref, spec != NULL ? root : NULL, members, err);
}

static void record_phase(const struct activator_pass *rec, enum phase old, enum phase phase)
{
    if (phase == PHASE_REFUSED) {
        tt_pass_event(rec->pass, rec->service, TT_EVENT_NORMAL, "WakeRefused",
                      "Connections are refused: %s", rec->targets[0].refusal);
    } else if (old == PHASE_IDLE) {
        tt_pass_event(rec->pass, rec->service, TT_EVENT_NORMAL, "Waking",
                      "A connection has arrived; keeping at least one pod running");
    } else if (old == PHASE_DRAINING && phase == PHASE_IDLE) {
        tt_pass_event(rec->pass, rec->service, TT_EVENT_NORMAL, "Idle",
                      "No connections; the workload may scale to zero");
    }
}

static int write_activator(struct activator_pass *rec, const struct tt_object_ref *ref,
                           uint64_t patience_ms, struct tt_err *err)
{
    int64_t idle_s = seconds_of(rec, IDLE_ANNOTATION, IDLE_S);
    struct facts facts = {.idle_ms = (uint64_t)idle_s * 1000, .patience_ms = patience_ms};
    int r = gather_facts(rec, &facts, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t wait_ms = 0;
    enum phase phase = next_phase(&facts, &wait_ms);
    tt_pass_requeue_after(rec->pass, wait_ms);
    rec->has_bounds = phase != PHASE_IDLE && phase != PHASE_REFUSED;
    char now[TT_TIME_TEXT_SIZE];
    struct tt_str updated = tt_view_str(&rec->activator, "spec.updateTime");
    if (phase != facts.phase || (phase == PHASE_ACTIVE && facts.is_requested)) {
        updated = tt_str(now, tt_time_format_micro(rec->pass->now_ms * 1000, now));
    }
    if (phase != facts.phase) {
        record_phase(rec, facts.phase, phase);
    }
    yyjson_mut_val *targets = yyjson_mut_arr(rec->doc);
    for (size_t i = 0; i < rec->target_count; i++) {
        const struct target *target = &rec->targets[i];
        const char *text = tt_arena_printf(rec->pass->arena, "%s/%.*s", target->kind,
                                           TT_STR_ARG(target->view.ref.name));
        if (!yyjson_mut_arr_add_str(rec->doc, targets, text)) {
            return too_large(err);
        }
    }
    yyjson_mut_val *spec = TT_JSON_BUILD(
        rec->doc,
        "{phase: %, message: %?, targets: %, updateTime: %?, idleSeconds: %, holdSeconds: %,"
        " observedRequest: %?}",
        TT_IN(phases[phase]), TT_IN(facts.is_refused ? rec->targets[0].refusal : ""),
        TT_IN(targets), TT_IN(updated), TT_IN(idle_s),
        TT_IN(seconds_of(rec, HOLD_ANNOTATION, HOLD_S)),
        TT_IN(tt_view_i64(&rec->activator, "status.request", 0)));
    return write_spec(rec, ref, spec, err);
}

static int delete_if_unused(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct activator_pass *rec = ctx;
    struct tt_str kind, name, uid;
    if (!tt_view_controller(view, &kind, &name, &uid) ||
        !tt_str_eq(uid, tt_view_uid(rec->service))) {
        return TT_OK;
    }
    for (size_t i = 0; rec->has_bounds && i < rec->target_count; i++) {
        if (rec->targets[i].refusal == NULL &&
            tt_str_eq_c(view->ref.name, rec->targets[i].bound_name)) {
            return TT_OK;
        }
    }
    struct tt_view kept;
    int r = tt_pass_view(rec->pass, view->item, &kept, err);
    return r == TT_OK ? tt_pass_delete(rec->pass, &kept, -1, err) : r;
}

static int write_bounds(struct activator_pass *rec, struct tt_err *err)
{
    struct tt_object_ref ref = {TT_STR(TT_COST_GROUP), TT_STR(TT_SCALING_BOUNDS),
                                rec->service->ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&ref, tt_view_uid(rec->service), delete_if_unused, rec};
    int r = tt_pass_search(rec->pass, &search, err);
    for (size_t i = 0; r == TT_OK && rec->has_bounds && i < rec->target_count; i++) {
        const struct target *target = &rec->targets[i];
        if (target->refusal != NULL) {
            continue;
        }
        ref.name = tt_str_c(target->bound_name);
        yyjson_mut_val *spec = TT_JSON_BUILD(
            rec->doc, "{targetRef: {kind: %, name: %}, min: %, source: %, reason: %}",
            TT_IN(target->kind), TT_IN(target->view.ref.name), TT_IN(1),
            TT_IN(tt_scaling_sources[target->source]), TT_IN("the Service has recent connections"));
        r = write_spec(rec, &ref, spec, err);
    }
    return r;
}

static bool has_enablers(const struct activator_controller *self, struct tt_str ns)
{
    return tt_index_count(self->enablers, ns) > 0;
}

/* Reports whether nodes route TCP connections for the Service. */
static bool is_routed(const struct tt_view *service)
{
    struct tt_str address = tt_view_str(service, "spec.clusterIP");
    yyjson_arr_iter ports = yyjson_arr_iter_with(tt_json_get(service->root, "spec.ports"));
    bool has_tcp = false;
    for (yyjson_val *port; (port = yyjson_arr_iter_next(&ports)) != NULL;) {
        has_tcp |= tt_str_eq_c(tt_json_get_str(port, "protocol"), "TCP");
    }
    return has_tcp && address.len > 0 && !tt_str_eq_c(address, "None");
}

static int reconcile_service(struct tt_controller *base, struct tt_pass *pass,
                             const struct tt_view *view, struct tt_err *err)
{
    struct activator_controller *self = TT_CONTAINER_OF(base, struct activator_controller, base);
    struct activator_pass rec = {.pass = pass, .service = view, .doc = tt_json_new(pass->arena)};
    const struct tt_object_ref ref = {TT_STR(GROUP), TT_STR("activators"), view->ref.ns,
                                      view->ref.name};
    self->started_ms = self->started_ms != 0 ? self->started_ms : pass->monotonic_ms;
    uint64_t led_ms = pass->monotonic_ms - self->started_ms;
    int r = tt_pass_get(pass, &ref, &rec.activator, err);
    if (r == TT_OK && has_enablers(self, ref.ns) && is_routed(view)) {
        r = find_targets(&rec, err);
    }
    if (r != TT_OK || (rec.target_count == 0 && rec.activator.item == NULL)) {
        return r;
    }
    r = rec.target_count == 0
            ? tt_pass_delete(pass, &rec.activator, -1, err)
            : write_activator(&rec, &ref, led_ms < NEW_LEADER_MS ? NEW_LEADER_MS - led_ms : 0, err);
    return r == TT_OK ? write_bounds(&rec, err) : r;
}

/* ---- observing ---- */

static void enqueue_service(void *ctx, struct tt_str key)
{
    struct tt_object_ref ref;
    if (tt_key_parse(key, &ref)) {
        tt_observe_object(ctx, ref.ns, ref.name);
    }
}

/* Reports whether a change creates or deletes an object, or changes one of the `fields`. */
static bool changes(const struct tt_change *change, struct tt_observer *observer,
                    const char *const *fields)
{
    struct tt_view old, new;
    if (!tt_observe_view(observer, change->prev, &old) ||
        !tt_observe_view(observer, change->item, &new)) {
        return true;
    }
    while (*fields != NULL && tt_view_has_same(&old, &new, *fields)) {
        fields++;
    }
    return *fields != NULL;
}

static void set_indexed(struct tt_index *index, struct tt_str ns, struct tt_str key, bool is_member)
{
    tt_index_remove(index, ns, key);
    if (is_member) {
        tt_index_add(index, ns, key);
    }
}

static bool is_resource(const struct tt_object_ref *ref, const char *group, const char *plural)
{
    return tt_str_eq_c(ref->resource, plural) && tt_str_eq_c(ref->group, group);
}

static void observe(struct tt_controller *base, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    static const char *const enabling[] = {"spec", "status.state", NULL};
    static const char *const targeting[] = {"spec.template.metadata.labels",
                                            "status.scaling.bounds", "metadata.deletionTimestamp",
                                            NULL};
    struct activator_controller *self = TT_CONTAINER_OF(base, struct activator_controller, base);
    const struct tt_item *item = change->item != NULL ? change->item : change->prev;
    bool is_autoscaler = is_resource(ref, "autoscaling", "horizontalpodautoscalers");
    bool is_relevant = false;
    if (is_resource(ref, "", "services")) {
        set_indexed(self->services, ref->ns, item->key, change->item != NULL);
    } else if (is_resource(ref, GROUP, "activators")) {
        tt_observe_object(observer, ref->ns, ref->name);
    } else if (is_resource(ref, TT_COST_GROUP, TT_SCALING_BOUNDS)) {
        tt_observe_owner(observer, item, "Service");
    } else if (is_autoscaler || is_resource(ref, TT_COST_GROUP, "schedules")) {
        const char *needle = is_autoscaler ? ZERO_MINIMUM : ON_REQUEST;
        bool enables = change->item != NULL && tt_observe_contains(observer, item, needle);
        is_relevant =
            (enables || has_enablers(self, ref->ns)) && changes(change, observer, enabling);
        set_indexed(self->enablers, ref->ns, item->key, enables);
    } else if (is_resource(ref, "apps", "deployments") ||
               is_resource(ref, "apps", "statefulsets")) {
        is_relevant = has_enablers(self, ref->ns) && changes(change, observer, targeting);
    }
    if (is_relevant) {
        tt_observe_each(observer, self->services, ref->ns, enqueue_service, 0);
    }
}

static void reset(struct tt_controller *base)
{
    struct activator_controller *self = TT_CONTAINER_OF(base, struct activator_controller, base);
    tt_index_free(self->services);
    tt_index_free(self->enablers);
    self->services = tt_index_new("services by namespace", OBJECTS_MAX);
    self->enablers = tt_index_new("objects that allow waking", OBJECTS_MAX);
    self->started_ms = 0;
}

static void free_controller(struct tt_controller *base)
{
    struct activator_controller *self = TT_CONTAINER_OF(base, struct activator_controller, base);
    tt_index_free(self->services);
    tt_index_free(self->enablers);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "activator",
    .component = "activator",
    .resource = {.plural = "services"},
    .observe = observe,
    .reconcile_object = reconcile_service,
    .skips_webhooks = true, /* a webhook's own Service may be asleep */
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_activator_controller_new(void)
{
    struct activator_controller *self = TT_NEW(struct activator_controller);
    tt_controller_init(&self->base, &declaration);
    reset(&self->base);
    return &self->base;
}
