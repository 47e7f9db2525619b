/* Records in the savings ledger when each billable object runs, at which rate, and why not.
 *
 * A pass derives an object's state from its status and books a transition if it differs from the
 * account. No timer books time, so an outage or a clock step neither loses nor doubles an hour.
 * A workload's state is that of its pods (ledger_pods.h), whatever its template says.
 * The key SWEEP closes the accounts whose owner has vanished and deletes expired archives.
 * Without a PriceBook, the controller opens no account. */
#include "reconciler/cost/cost.h"

#include <stdio.h>

#include "base/clock_filter.h"
#include "base/intmath.h"
#include "base/map.h"
#include "model/cost/instances.h"
#include "model/cost/scaling.h"
#include "model/kinds/infra/power.h"
#include "model/patch/three_way.h"
#include "reconciler/cost/bounds.h"
#include "reconciler/cost/ledger_pods.h"
#include "reconciler/cost/ledger_usage.h"
#include "reconciler/engine/cost/machine.h"
#include "reconciler/engine/cost/prices.h"
#include "reconciler/engine/cost/scheduled_field.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/pass_capacity.h"

#define SWEEP     "sweep"
#define TERRAFORM "terraform.tutti.dev"
#define INFRA     "infra.tutti.dev"
enum { SERVERS_MAX = 1000000, SWEEP_MS = 3600000, SWEEP_DELAY_MS = 1000 };
enum { STACK_SIZE_MAX = 63 + 1 + 253 /* NAMESPACE/NAME */ };
enum { USAGE_DELAY_MS = 300000 /* after the hour, until its usage summaries are stored */ };
enum {
    COVER_MS = 300000, /* the longest termination of a deleted workload's pod that is not billed */
    BATCH_MS = 2000,   /* for the changes of a dependent, which rarely has an account */
};
enum { NESTING_MAX = 32 /* of Stacks */ };

struct ledger_controller {
    struct tt_controller controller;
    struct tt_price_cache prices;
    struct tt_map *servers; /* name → owned namespace, to find the Server of a Node */
    struct ledger_pods *pods;
    struct tt_clock_filter clock;
};

/* The ledger's view of one object. */
struct entry {
    struct ledger_controller *self;
    struct tt_pass *pass;
    struct tt_view view;
    struct tt_ledger_target target;
    struct tt_ledger_state state;
    struct ledger_requests pods; /* of a workload */
    int64_t created;             /* replicas of a workload, including those that have not started */
    int64_t desired;             /* what would run without any bound */
    struct tt_scaling_decision decision;
    uint64_t at_ms; /* when `running` last changed, if the object records that; else 0 */
    bool is_billed_elsewhere;
};

static bool has_value(const struct entry *entry, const char *dotted, const char *value)
{
    return tt_str_eq_c(tt_view_str(&entry->view, dotted), value);
}

/* Returns the Stack that manages the object, or "". Clients can set the annotation to any text. */
static struct tt_str stack_of(yyjson_val *object)
{
    struct tt_str stack = tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_STACK_ANNOTATION));
    return stack.len <= STACK_SIZE_MAX ? stack : TT_STR("");
}

static void read_pods(struct entry *entry)
{
    entry->pods = ledger_pods_requests(entry->self->pods, &entry->view);
    entry->state.running = entry->pods.count;
}

static void read_replicas(struct entry *entry)
{
    read_pods(entry);
    entry->created = tt_view_i64(&entry->view, "status.replicas", 0);
    entry->desired = tt_view_i64(&entry->view, "spec.replicas", 1);
    entry->decision = tt_scaling_decide(entry->view.root, entry->desired);
}

static void read_claim(struct entry *entry)
{
    entry->state.running = has_value(entry, "status.phase", "Bound");
}

static void read_volume(struct entry *entry)
{
    entry->state.running = 1;
    entry->is_billed_elsewhere = has_value(entry, "status.phase", "Bound");
}

static bool is_same_machine(struct tt_pass *pass, const struct tt_view *server,
                            const struct tt_view *node)
{
    return server->root != NULL &&
           tt_node_is_machine(pass, node, server->ref.ns, tt_view_str(server, "status.address"));
}

static void read_node(struct entry *entry)
{
    struct tt_str name = entry->view.ref.name;
    const struct tt_str namespaces[] = {tt_node_owner(entry->pass, name),
                                        tt_str_c(tt_map_get(entry->self->servers, name))};
    entry->state.running = 1;
    for (size_t i = 0; i < 2 && !entry->is_billed_elsewhere; i++) {
        const struct tt_object_ref ref = {TT_STR(INFRA), TT_STR("servers"), namespaces[i], name};
        struct tt_view server;
        entry->is_billed_elsewhere = ref.ns.len > 0 &&
                                     tt_pass_get(entry->pass, &ref, &server, NULL) == TT_OK &&
                                     is_same_machine(entry->pass, &server, &entry->view);
    }
}

static void read_provider_kind(struct entry *entry)
{
    entry->state.running = tt_json_get(entry->view.root, "status.attributes") != NULL;
    struct tt_scheduled_field field;
    if (entry->state.running > 0 &&
        tt_pass_scheduled_field(entry->pass, &entry->view, &field, NULL) == TT_OK &&
        field.is_stop &&
        /* A tenant could declare that a tag stops the resource. */
        (tt_instance_is_power_off(field.path, field.value) ||
         !tt_pass_has_tenants(entry->pass, entry->view.ref.ns))) {
        entry->state.running = !field.is_reached;
        entry->desired = 1;
        entry->decision = tt_scaling_clamp(field.bounds, 1);
    }
}

/* A machine is billed while it starts and stops, too. */
static void read_server(struct entry *entry)
{
    /* A tenant can make the creation fail or time out after the machine has started. */
    bool exists = yyjson_is_true(tt_json_get(entry->view.root, "status.unconfirmed")) ||
                  tt_view_str(&entry->view, "status.provisionTime").len > 0 ||
                  tt_view_str(&entry->view, "status.address").len > 0;
    entry->state.running = exists && !has_value(entry, "status.powerState", "Stopped");
    entry->desired = exists && !has_value(entry, "spec.powerState", "Stopped");
    entry->decision = tt_scaling_decide(entry->view.root, entry->desired);
    tt_time_parse(tt_view_str(&entry->view, "status.powerStateTime"), &entry->at_ms);

    struct tt_object_ref ref = {TT_STR(INFRA), TT_STR("serverpools"), entry->view.ref.ns, {0}};
    struct tt_str uid;
    struct tt_view other;
    if (tt_server_claimed_pool(entry->view.root, &ref.name, &uid) &&
        tt_pass_get(entry->pass, &ref, &other, NULL) == TT_OK &&
        tt_server_is_member(entry->view.root, other.root)) {
        entry->desired = exists;
        entry->decision = tt_scaling_decide(other.root, tt_view_i64(&other, "spec.replicas", 1));
        entry->target.stack = stack_of(other.root);
        if (yyjson_obj_size(tt_json_get(other.root, "metadata.labels")) > 0) {
            entry->target.labels = tt_json_get(other.root, "metadata.labels");
        }
    }
    ref = (struct tt_object_ref){TT_STR(""), TT_STR("nodes"), TT_STR(""), entry->view.ref.name};
    if (tt_pass_get(entry->pass, &ref, &other, NULL) == TT_OK &&
        is_same_machine(entry->pass, &entry->view, &other)) {
        entry->target.class = TT_COST_NODE;
    }
}

static const struct billable {
    const char *group, *plural; /* plural NULL: every resource of the group */
    enum tt_cost_class class;
    void (*read)(struct entry *entry);
    bool may_be_covered;
} BILLABLE[] = {
    {"", "pods", TT_COST_WORKLOAD, read_pods, true},
    {"", "nodes", TT_COST_NODE, read_node, false},
    {"", "persistentvolumeclaims", TT_COST_VOLUME, read_claim, false},
    {"", "persistentvolumes", TT_COST_VOLUME, read_volume, false},
    {"", "replicationcontrollers", TT_COST_WORKLOAD, read_replicas, false},
    {"apps", "daemonsets", TT_COST_WORKLOAD, read_pods, false},
    {"apps", "deployments", TT_COST_WORKLOAD, read_replicas, false},
    {"apps", "replicasets", TT_COST_WORKLOAD, read_replicas, true},
    {"apps", "statefulsets", TT_COST_WORKLOAD, read_replicas, false},
    {"batch", "cronjobs", TT_COST_WORKLOAD, read_pods, false},
    {"batch", "jobs", TT_COST_WORKLOAD, read_pods, true},
    {INFRA, "servers", TT_COST_MACHINE, read_server, false},
    {TERRAFORM, NULL, TT_COST_OTHER, read_provider_kind, false},
};
enum { BILLABLE_COUNT = sizeof BILLABLE / sizeof BILLABLE[0] };

static const struct billable *billable_of(const struct tt_object_ref *ref)
{
    for (const struct billable *b = BILLABLE; b < BILLABLE + BILLABLE_COUNT; b++) {
        if (tt_str_eq_c(ref->group, b->group) &&
            (b->plural == NULL || tt_str_eq_c(ref->resource, b->plural))) {
            return b;
        }
    }
    return NULL;
}

/* Sets is_billed_elsewhere if the account of the object's controller covers it. A pod that
 * terminates soon gets no account even if its controller is missing, except in a namespace with
 * tenants, which could run all of their work in such pods. */
static int find_cover(struct entry *entry, struct tt_err *err)
{
    struct tt_object_ref ref;
    struct tt_str uid;
    struct tt_view owner;
    if (!ledger_pods_owner(entry->self->pods, &entry->view.ref, &ref, &uid)) {
        return TT_OK;
    }
    uint64_t end_ms;
    if (tt_str_eq_c(entry->view.ref.resource, "pods") &&
        tt_time_parse(tt_view_str(&entry->view, "metadata.deletionTimestamp"), &end_ms) &&
        end_ms <= entry->pass->now_ms + COVER_MS &&
        !tt_pass_has_tenants(entry->pass, entry->view.ref.ns)) {
        entry->is_billed_elsewhere = true;
        return TT_OK;
    }
    int r = tt_pass_get(entry->pass, &ref, &owner, err);
    entry->is_billed_elsewhere =
        r == TT_OK && owner.root != NULL && tt_str_eq(tt_view_uid(&owner), uid);
    return r;
}

/* ---- Observing ---- */

static void enqueue_after(struct tt_observer *observer, const struct tt_object_ref *ref,
                          uint64_t delay_ms)
{
    char key[TT_OBJECT_KEY_SIZE_MAX];
    tt_observe_add(observer, ledger_key_format(ref, key), delay_ms);
}

static void enqueue(struct tt_observer *observer, const struct tt_object_ref *ref)
{
    enqueue_after(observer, ref, 0);
}

static void enqueue_all(struct tt_observer *observer, const struct billable *billable)
{
    char from[128], to[sizeof from + 1];
    snprintf(from, sizeof from, "o/%s/%s%s", billable->group[0] != '\0' ? billable->group : "core",
             billable->plural != NULL ? billable->plural : "", billable->plural != NULL ? "/" : "");
    snprintf(to, sizeof to, "%s~", from);
    TT_AUTO(tt_scan) scan = NULL;
    struct tt_object_ref ref;
    int r = tt_scan_new(observer->version, tt_str_c(from), tt_str_c(to), 0, &scan, NULL);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        if (tt_key_parse(item->key, &ref)) {
            enqueue(observer, &ref);
        }
    }
}

/* Pairs a changed Server or Node with the other of the same name, so that the machine is billed
 * once. */
static void observe_machine(struct ledger_controller *self, const struct tt_change *change,
                            const struct tt_object_ref *ref, bool is_server,
                            struct tt_observer *observer)
{
    const char *ns = tt_map_get(self->servers, ref->name);
    struct tt_object_ref other = {TT_STR(""), TT_STR("nodes"), TT_STR(""), ref->name};
    if (!is_server) {
        other = (struct tt_object_ref){TT_STR(INFRA), TT_STR("servers"), tt_str_c(ns), ref->name};
    } else if (change->item == NULL && tt_str_eq_c(ref->ns, ns)) {
        tt_map_remove(self->servers, ref->name);
    } else if (change->item != NULL && ns == NULL) {
        char *copy = tt_str_xdup(ref->ns);
        if (tt_map_set(self->servers, ref->name, copy, NULL) != TT_OK) {
            tt_free(copy);
        }
    }
    if ((is_server || ns != NULL) && tt_ledger_is_enabled(observer->version)) {
        enqueue(observer, &other);
    }
}

/* Enqueues the provider resources that a version of a Schedule lists. */
static void enqueue_scheduled(struct tt_observer *observer, const struct tt_item *item)
{
    struct tt_view schedule;
    if (!tt_observe_view(observer, item, &schedule)) {
        return;
    }
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(schedule.root, "status.instances"));
    for (yyjson_val *one; (one = yyjson_arr_iter_next(&all)) != NULL;) {
        const struct tt_object_ref ref = {TT_STR(TERRAFORM), tt_json_get_str(one, "resource"),
                                          schedule.ref.ns, tt_json_get_str(one, "name")};
        if (ref.resource.len > 0) {
            enqueue(observer, &ref);
        }
    }
}

static void observe_cost_kind(const struct tt_change *change, const struct tt_object_ref *ref,
                              struct tt_observer *observer)
{
    if (tt_str_eq_c(ref->resource, "pricebooks")) {
        for (size_t i = 0; i < BILLABLE_COUNT; i++) {
            enqueue_all(observer, &BILLABLE[i]);
        }
    }
    if (tt_str_eq_c(ref->resource, "schedules")) {
        enqueue_scheduled(observer, change->prev);
        enqueue_scheduled(observer, change->item);
    }
    if (change->item == NULL && !tt_str_eq_c(ref->resource, TT_SCALING_BOUNDS)) {
        /* It may have owned accounts. The delay bounds how often tenants can cause a sweep. */
        tt_observe_add(observer, TT_STR(SWEEP), SWEEP_DELAY_MS);
    }
}

static void observe(struct tt_controller *controller, const struct tt_change *change,
                    const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct ledger_controller *self = (struct ledger_controller *)controller;
    const struct billable *billable = billable_of(ref);
    if (billable == NULL) {
        if (tt_str_eq_c(ref->group, TT_COST_GROUP)) {
            observe_cost_kind(change, ref, observer);
        }
        return;
    }
    if (billable->read == read_server || billable->read == read_node) {
        observe_machine(self, change, ref, billable->read == read_server, observer);
    }
    if (billable->class == TT_COST_WORKLOAD) {
        ledger_pods_observe(self->pods, change, ref, observer);
    }
    if (tt_ledger_is_enabled(observer->version)) {
        bool is_dependent = billable->may_be_covered && change->item != NULL &&
                            tt_observe_contains(observer, change->item, "\"controller\":true");
        enqueue_after(observer, ref, is_dependent ? BATCH_MS : 0);
    }
}

/* ---- Reconciling ---- */

/* Follows a bound that Stacks have passed on back to its source. Returns false if a Stack's stop
 * has ended, so that the bound only waits for a dependency. Keeps no Stack in the pass's arena,
 * because a pass that a tenant's large Stacks make fail would book no cost. */
static bool find_source(const struct entry *entry, struct tt_scaling_bound *bound)
{
    for (size_t i = 0; i < NESTING_MAX && tt_str_starts(bound->owner, TT_STR("Stack/")); i++) {
        const struct tt_object_ref ref = {TT_STR(INFRA), TT_STR("stacks"), entry->view.ref.ns,
                                          tt_str_skip(bound->owner, strlen("Stack/"))};
        struct tt_view stack;
        if (tt_pass_peek_object(entry->pass, &ref, &stack, NULL) != TT_OK) {
            return false;
        }
        struct tt_scaling_decision decision = tt_scaling_decide(stack.root, bound->max == 0);
        if (!decision.is_bounded) {
            return false;
        }
        *bound = decision.winner;
        bound->name = bounds_text(entry->pass, "%.*s", TT_STR_ARG(bound->name));
        bound->owner = bounds_text(entry->pass, "%.*s", TT_STR_ARG(bound->owner));
        bound->reason = TT_STR("");
    }
    return true;
}

/* Sets the baseline and the decision. A decision lasts until the target has returned to its own
 * count, so that the baseline has no gap while it starts. A workload has returned once its pods
 * exist, because a pod that finds no node is not a saving. */
static void set_baseline(struct entry *entry, const struct tt_ledger_state *before)
{
    struct tt_ledger_state *state = &entry->state;
    struct tt_scaling_bound *winner = &entry->decision.winner;
    if (entry->decision.is_bounded && (find_source(entry, winner) || before->decision.len == 0)) {
        state->decision = winner->owner.len > 0
                              ? winner->owner
                              : tt_str_c(tt_arena_printf(entry->pass->arena, "ScalingBound/%.*s",
                                                         TT_STR_ARG(winner->name)));
    } else if (state->running < entry->desired && entry->created < entry->desired) {
        state->decision = before->decision;
    }
    state->baseline = state->decision.len > 0 ? entry->desired : state->running;
}

/* Sets the rates in *state. A workload without pods has the rate of its template, which prices only
 * its baseline. */
static void set_rate(const struct entry *entry, const struct tt_prices *prices, uint64_t at_ms,
                     struct tt_ledger_state *state)
{
    const struct ledger_requests *pods = &entry->pods;
    int64_t total, cpu;
    if (pods->count == 0) {
        bool trusts_spec = !tt_pass_has_tenants(entry->pass, entry->view.ref.ns);
        state->is_priced = tt_price_existing(prices, entry->view.root, trusts_spec, at_ms,
                                             &state->rate) == TT_PRICED;
        return;
    }
    state->is_priced =
        tt_price_resources(prices, pods->millicores, pods->memory_bytes, at_ms, &total);
    if (state->is_priced) {
        (void)tt_price_resources(prices, pods->millicores, 0, at_ms, &cpu); /* 0 without CPU */
        state->rate = tt_money_scale(total, 1, pods->count);
        state->cpu_rate = tt_money_scale(cpu, 1, pods->count);
        state->memory_rate = state->rate - state->cpu_rate;
    }
}

/* Returns the time of the newest write, which is closer to the change than the pass's own time. */
static uint64_t change_time_ms(const struct tt_pass *pass)
{
    uint64_t time_ms = tt_version_time_ms(pass->version);
    return time_ms > 0 ? time_ms : pass->now_ms;
}

/* Returns when the entry's state replaced that of the account. */
static uint64_t transition_time_ms(const struct entry *entry,
                                   const struct tt_ledger_account *account,
                                   const struct tt_prices *prices)
{
    uint64_t now_ms = entry->pass->now_ms, at_ms = change_time_ms(entry->pass);
    if (account->since_ms == 0) {
        return at_ms;
    }
    if (entry->state.running != account->state.running) {
        return entry->at_ms >= account->since_ms ? entry->at_ms : at_ms;
    }
    /* A price changes at its startDate if the recorded rate was valid until then. */
    uint64_t start_ms = tt_prices_next_start_ms(prices, account->since_ms);
    if (entry->state.rate == account->state.rate || start_ms > now_ms ||
        tt_prices_next_start_ms(prices, start_ms) <= now_ms) {
        return at_ms;
    }
    struct tt_ledger_state old = {0};
    set_rate(entry, prices, start_ms - 1, &old);
    return old.is_priced && old.rate == account->state.rate ? start_ms : at_ms;
}

static int record(struct entry *entry, struct tt_err *err)
{
    struct tt_pass *pass = entry->pass;
    struct tt_ledger_state *state = &entry->state;
    struct tt_ledger_account account;
    int r = tt_pass_ledger_get(pass, &entry->target, &account, err);
    if (r != TT_OK ||
        (account.since_ms == 0 && state->running == 0 && !entry->decision.is_bounded)) {
        return r;
    }
    const struct tt_prices *prices = tt_price_cache_get(&entry->self->prices, pass->version);
    set_rate(entry, prices, pass->now_ms, state);
    set_baseline(entry, &account.state);
    uint64_t at_ms = transition_time_ms(entry, &account, prices);
    uint64_t start_ms = tt_prices_next_start_ms(prices, pass->now_ms);
    if (start_ms != UINT64_MAX) {
        tt_pass_requeue_after(pass, tt_u64_min(start_ms - pass->now_ms, SWEEP_MS));
    }
    r = tt_pass_ledger_record(pass, &entry->target, state, at_ms, err);
    if (r != TT_OK || entry->target.class != TT_COST_WORKLOAD ||
        !tt_ledger_is_enabled(pass->version)) {
        return r;
    }
    tt_pass_requeue_after(pass, TT_HOUR_MS - (pass->now_ms - USAGE_DELAY_MS) % TT_HOUR_MS);
    tt_ledger_accrue(&account, pass->now_ms - pass->now_ms % TT_HOUR_MS);
    return ledger_usage_charge(pass, prices, &entry->target, &account, err);
}

static int reconcile_object(struct ledger_controller *self, struct tt_pass *pass,
                            const struct tt_object_ref *ref, struct tt_err *err)
{
    const struct billable *billable = billable_of(ref);
    const struct tt_kind *kind = tt_pass_kind(pass, ref);
    struct entry entry = {.self = self, .pass = pass};
    int r = tt_pass_get(pass, ref, &entry.view, err);
    if (r != TT_OK || billable == NULL || kind == NULL) {
        return r;
    }
    entry.target = (struct tt_ledger_target){
        .ns = ref->ns, .kind = kind->kind, .name = ref->name, .class = billable->class};
    if (entry.view.root != NULL) {
        entry.target.owner = entry.view.item->key;
        entry.target.labels = tt_json_get(entry.view.root, "metadata.labels");
        entry.target.stack = stack_of(entry.view.root);
        r = billable->may_be_covered ? find_cover(&entry, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
        if (!entry.is_billed_elsewhere) {
            billable->read(&entry);
        }
    }
    if (entry.view.root == NULL || entry.is_billed_elsewhere) {
        return tt_pass_ledger_record(pass, &entry.target, NULL, change_time_ms(pass), err);
    }
    return record(&entry, err);
}

static int sweep_row(struct tt_pass *pass, const struct tt_item *item, struct tt_arena *scratch,
                     uint64_t earliest_ms, struct tt_err *err)
{
    struct tt_str id = tt_str_skip(item->key, strlen(TT_LEDGER_PREFIX)), rest = id, part;
    uint64_t end_ms;
    tt_str_cut(&rest, ':', &part);
    tt_str_cut(&rest, ':', &part);
    if (tt_str_eq_c(part, "done")) {
        bool is_expired = tt_str_cut(&rest, ':', &part) && tt_str_to_u64(part, &end_ms) &&
                          end_ms + TT_LEDGER_RETENTION_MS < earliest_ms &&
                          !tt_pass_has_written(pass, item->key);
        return is_expired ? tt_pass_remove_row(pass, TT_STR(TT_LEDGER_TABLE), id, err) : TT_OK;
    }
    yyjson_doc *doc;
    struct tt_ledger_account account;
    tt_arena_reset(scratch);
    int r = tt_json_read(scratch, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    tt_ledger_read(yyjson_doc_get_root(doc), &account);
    if (tt_ledger_is_enabled(pass->version) &&
        (account.target.owner.len == 0 ||
         tt_version_get(pass->version, account.target.owner) != NULL)) {
        return TT_OK;
    }
    return tt_pass_ledger_record(pass, &account.target, NULL, change_time_ms(pass), err);
}

static int sweep(struct tt_pass *pass, uint64_t earliest_ms, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(64 << 10, TT_PASS_ARENA_MAX);
    TT_AUTO(tt_scan) scan = NULL;
    tt_pass_requeue_after(pass, SWEEP_MS);
    int r = tt_scan_new(pass->version, TT_STR(TT_LEDGER_PREFIX), TT_STR(TT_LEDGER_PREFIX "~"), 0,
                        &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        r = sweep_row(pass, item, scratch, earliest_ms, err);
    }
    return r;
}

static int reconcile(struct tt_controller *controller, struct tt_pass *pass, struct tt_str key,
                     struct tt_err *err)
{
    struct ledger_controller *self = (struct ledger_controller *)controller;
    struct tt_time_bounds now =
        tt_clock_filter_update(&self->clock, pass->now_ms, pass->monotonic_ms);
    if (tt_str_eq_c(key, SWEEP)) {
        return sweep(pass, now.earliest_ms, err);
    }
    const struct tt_object_ref ref = ledger_key_parse(key);
    pass->is_essential = true; /* a pod can start in a full namespace, and must be charged */
    return reconcile_object(self, pass, &ref, err);
}

static void reset(struct tt_controller *controller)
{
    struct ledger_controller *self = (struct ledger_controller *)controller;
    tt_map_free(self->servers);
    self->servers = tt_map_new(SERVERS_MAX, tt_free);
    ledger_pods_free(self->pods);
    self->pods = ledger_pods_new();
    tt_price_cache_fini(&self->prices);
}

static void free_controller(struct tt_controller *controller)
{
    struct ledger_controller *self = (struct ledger_controller *)controller;
    tt_map_free(self->servers);
    ledger_pods_free(self->pods);
    tt_price_cache_fini(&self->prices);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "cost-ledger",
    .always_key = SWEEP,
    .observe = observe,
    .reconcile = reconcile,
    .needs_all_kinds = true,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_ledger_controller_new(void)
{
    struct ledger_controller *self = TT_NEW(struct ledger_controller);
    tt_controller_init(&self->controller, &declaration);
    self->servers = tt_map_new(SERVERS_MAX, tt_free);
    self->pods = ledger_pods_new();
    return &self->controller;
}
