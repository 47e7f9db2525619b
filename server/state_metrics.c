/* A count scans the keys of one store version, but parses only the objects that changed since the
 * previous count, so finished executions stay on disk. It remembers the other objects by their
 * revision, which is unique, and only if they are not STATE_READY or have a flag. It also parses
 * the objects of failing CredentialSources, and unbound claims after a StorageClass has changed.
 *
 * The pause between counts keeps their cost near 1% of a core. */
#include "server/state_metrics.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/cell.h"
#include "base/intmath.h"
#include "base/map.h"
#include "base/metrics.h"
#include "base/work.h"
#include "lib/json/find.h"
#include "model/kinds/area.h"
#include "model/kinds/storage/volume.h"
#include "model/kinds/workloads/node_pressure.h"
#include "model/lookup/item.h"
#include "model/object/condition.h"
#include "model/object/renames.h"
#include "reconciler/engine/quarantine.h"
#include "server/cost_metrics.h"
#include "server/event_metrics.h"
#include "server/reconcilers.h"
#include "store/stream.h"

enum { KINDS_MAX = 64, PAUSE_MS_MIN = 2000, PAUSE_FACTOR = 100, NICE = 19, ARENA_MAX = 64 << 20 };
enum { FAILING_SOURCES_MAX = 10000 };

#define CLAIM       "PersistentVolumeClaim"
#define CLASS_GROUP "storage.k8s.io"
#define CLASSES     "storageclasses"

enum state {
    STATE_READY, /* or not expected to be ready; for an Execution: it has succeeded */
    STATE_NOT_READY,
    STATE_NOT_JOINED,    /* a Site */
    STATE_UNSCHEDULABLE, /* a Pod */
    STATE_SOURCE_FAILED, /* a CredentialSource or CredentialLease whose last call failed */
    STATE_NOT_REVOKED,   /* a CredentialLease whose revocation failed */
    STATE_RUNNING,       /* this and the following: an Execution */
    STATE_FAILED,
    STATE_TIMED_OUT,
    STATE_ABORTED,
    STATE_COUNT,
};
static const char *const phases[STATE_COUNT] = {[STATE_READY] = "Succeeded",
                                                [STATE_RUNNING] = "Running",
                                                [STATE_FAILED] = "Failed",
                                                [STATE_TIMED_OUT] = "TimedOut",
                                                [STATE_ABORTED] = "Aborted"};
static const char *const site_statuses[STATE_COUNT] = {
    [STATE_READY] = "Ready", [STATE_NOT_READY] = "Unreachable", [STATE_NOT_JOINED] = "NotJoined"};
static const char *const lease_states[STATE_COUNT] = {[STATE_READY] = "Issued",
                                                      [STATE_NOT_READY] = "Pending",
                                                      [STATE_SOURCE_FAILED] = "Failing",
                                                      [STATE_NOT_REVOKED] = "RevocationFailed"};

/* Properties that are independent of the state. The first are a Node's enum tt_pressure. */
enum { FLAG_EVICTED = TT_PRESSURES, FLAG_COUNT };

struct kind_count {
    char kind[40];
    uint64_t total;
    uint64_t by_state[STATE_COUNT];
    uint64_t by_flag[FLAG_COUNT];
    uint64_t not_ready_since_ms; /* Unix time of the earliest transition; 0: unknown */
};
struct counts {
    uint64_t term; /* in which the count started */
    size_t failing_source_count;
    struct server_event_counts events;
    size_t kind_count;
    struct kind_count kinds[KINDS_MAX];
};

struct object_state {
    uint64_t revision;
    uint32_t since_s; /* see not_ready_since */
    uint8_t state;    /* enum state */
    uint8_t flags;    /* one bit for each flag */
};
struct object_states {
    struct object_state *items; /* owned; sorted by revision once complete */
    size_t count, capacity;
};

struct server_state_metrics {
    struct tt_engine_config config;
    struct tt_pool *pool;             /* owned; NULL: no background counts */
    struct tt_cell *counts;           /* owned; struct counts */
    struct server_cost_metrics *cost; /* owned */
    atomic_bool is_counting, is_cancelled;
    uint64_t barrier_term, barrier_index; /* see has_applied_earlier_terms */
    /* The pool's thread owns the rest while is_counting is set. */
    struct tt_work work;
    uint64_t term, revision, kinds_generation; /* of the last count */
    uint64_t stream_size, appended_count;      /* of the last count */
    uint64_t next_ms;                          /* monotonic; earliest start of the next count */
    struct object_states known;                /* as of `revision` */
};

/* A count in progress. */
struct count {
    struct server_state_metrics *collector;
    struct tt_version *version;
    struct tt_arena *arena; /* holds one object */
    struct counts counts;
    struct object_states found;
    struct tt_map *failing_sources; /* a set of names */
    bool has_changed_classes;       /* a StorageClass was written since the last count */
};

/* ---- counting ---- */

/* Returns the `kind` label for objects of this kind, or "" if they have no readiness. Users choose
 * the names of custom kinds, so those share two labels. */
static struct tt_str label_of(const struct tt_kind *kind)
{
    if (kind->is_other_version || kind->alias != NULL) {
        return TT_STR("");
    }
    if (kind->schema != NULL || kind->hooks == NULL) {
        return tt_str_eq_c(kind->group, "terraform.tutti.dev") ? TT_STR("TerraformResource")
                                                               : TT_STR("CustomResource");
    }
    const struct tt_readiness *readiness = &kind->hooks->readiness;
    bool has_readiness =
        readiness->is_ready != NULL || tt_str_eq_c(kind->kind, "Pod") ||
        tt_str_eq_c(kind->kind, "Node") || tt_str_eq_c(kind->kind, "Namespace") ||
        tt_str_eq_c(kind->kind, CLAIM) ||
        (tt_str_ends(kind->group, TT_STR(".tutti.dev")) && !readiness->has_no_condition);
    return has_readiness ? kind->kind : TT_STR("");
}

static enum state execution_state(struct tt_str phase)
{
    for (enum state state = STATE_READY; state < STATE_COUNT; state++) {
        if (phases[state] != NULL && tt_str_eq_c(phase, phases[state])) {
            return state;
        }
    }
    return STATE_RUNNING; /* it has no phase yet */
}

static enum state credential_state(yyjson_val *ready)
{
    struct tt_str reason = tt_json_get_str(ready, "reason");
    if (tt_str_eq_c(reason, "RevocationFailed")) {
        return STATE_NOT_REVOKED;
    }
    if (tt_str_eq_c(reason, "CheckFailed") || tt_str_eq_c(reason, "IssueFailed") ||
        tt_str_eq_c(reason, "RenewalFailed") || tt_str_eq_c(reason, "CAChangeHeld")) {
        return STATE_SOURCE_FAILED;
    }
    return ready_is_true(ready) ? STATE_READY : STATE_NOT_READY;
}

/* Reports whether a started Job has no pods although it needs some. */
static bool lacks_pods(struct tt_str label, yyjson_val *root)
{
    return tt_str_eq_c(label, "Job") && tt_json_get(root, "status.startTime") != NULL &&
           tt_json_get_i64(root, "spec.parallelism", 1) > 0 &&
           tt_json_get_i64(root, "status.active", 0) == 0 &&
           tt_json_get_i64(root, "status.terminating", 0) == 0 &&
           !tt_condition_is_true(root, "Complete") && !tt_condition_is_true(root, "Failed");
}

/* Reports whether the StorageClass exists and binds a claim only when a pod uses it. */
static bool delays_binding(const struct count *count, struct tt_str class)
{
    const struct tt_object_ref ref = {TT_STR(CLASS_GROUP), TT_STR(CLASSES), TT_STR(""), class};
    const struct tt_item *item = tt_object_item(count->version, &ref);
    return item != NULL &&
           tt_str_eq_c(tt_json_find_value(item->value.bytes, TT_STR("volumeBindingMode")),
                       "\"WaitForFirstConsumer\"");
}

static enum state claim_state(const struct count *count, yyjson_val *claim)
{
    if (tt_str_eq_c(tt_json_get_str(claim, "status.phase"), "Bound")) {
        return STATE_READY;
    }
    bool awaits_consumer = tt_json_get_str(claim, "spec.volumeName").len == 0 &&
                           yyjson_obj_get(tt_json_get(claim, "metadata.annotations"),
                                          TT_VOLUME_SELECTED_NODE) == NULL &&
                           delays_binding(count, tt_json_get_str(claim, "spec.storageClassName"));
    return awaits_consumer ? STATE_READY : STATE_NOT_READY;
}

static enum state state_of(const struct tt_kind *kind, struct tt_str label, yyjson_val *root)
{
    char missing[TT_MISSING_SIZE];
    struct tt_str phase = tt_json_get_str(root, "status.phase");
    struct tt_str reason = tt_json_get_str(tt_condition_find(root, "Ready"), "reason");
    bool is_ready;
    if (tt_str_eq_c(label, "Execution")) {
        return execution_state(phase);
    }
    if (tt_str_eq_c(label, "Site") && (reason.len == 0 || tt_str_eq_c(reason, "NotJoined"))) {
        return STATE_NOT_JOINED;
    }
    if (tt_str_eq_c(label, "CredentialSource") || tt_str_eq_c(label, "CredentialLease")) {
        return credential_state(tt_condition_find(root, "Ready"));
    }
    if (tt_str_eq_c(label, "Pod")) {
        if (tt_str_eq_c(tt_json_get_str(tt_condition_find(root, "PodScheduled"), "reason"),
                        "Unschedulable")) {
            return STATE_UNSCHEDULABLE;
        }
        is_ready =
            tt_str_eq_c(phase, "Succeeded") || ready_is_true(tt_condition_find(root, "Ready"));
    } else if (tt_str_eq_c(label, "Namespace")) {
        is_ready = tt_json_get(root, "metadata.deletionTimestamp") == NULL;
    } else if (tt_kind_runs_to_completion(kind->group, kind->kind)) {
        is_ready = !tt_object_has_failed(kind->group, kind->kind, root) && !lacks_pods(label, root);
    } else {
        is_ready = tt_str_eq_c(reason, "Suspended") ||
                   tt_object_is_ready(kind->group, kind->kind, root, missing);
    }
    return is_ready ? STATE_READY : STATE_NOT_READY;
}

static unsigned flags_of(struct tt_str label, yyjson_val *root)
{
    bool is_evicted =
        tt_str_eq_c(label, "Pod") && tt_str_eq_c(tt_json_get_str(root, "status.reason"), "Evicted");
    unsigned flags = (unsigned)is_evicted << FLAG_EVICTED;
    for (enum tt_pressure i = 0; i < TT_PRESSURES && tt_str_eq_c(label, "Node"); i++) {
        flags |= (unsigned)tt_condition_is_true(root, tt_pressure_condition(i)) << i;
    }
    return flags;
}

static int by_revision(const void *a, const void *b)
{
    const struct object_state *x = a, *y = b;
    return (x->revision > y->revision) - (x->revision < y->revision);
}

static bool has_failing_source(enum state state)
{
    return state == STATE_SOURCE_FAILED || state == STATE_NOT_REVOKED;
}

/* Records the source that `root`, a CredentialLease or CredentialSource, stands for. */
static void add_failing_source(struct count *count, yyjson_val *root)
{
    struct tt_str name = tt_json_get_str(root, "spec.sourceName");
    name = name.len > 0 ? name : tt_json_get_str(root, "metadata.name");
    int r = tt_map_set(count->failing_sources, name, count, NULL);
    TT_IGNORE(r); /* the count stops at FAILING_SOURCES_MAX */
}

/* Returns the Unix time since which an unready object has not been ready, or 0 if that is unknown.
 * An object without that condition counts from `read_ms`, when its revision was first read. */
static uint64_t not_ready_since(struct tt_str label, yyjson_val *root, uint64_t read_ms)
{
    if (tt_str_eq_c(label, "StatefulSet") || tt_str_eq_c(label, "DaemonSet") ||
        tt_str_eq_c(label, CLAIM) || lacks_pods(label, root)) {
        return read_ms;
    }
    yyjson_val *ready =
        tt_condition_find(root, tt_str_eq_c(label, "Deployment") ? "Available" : "Ready");
    struct tt_str since = tt_str_eq_c(label, "Namespace")
                              ? tt_json_get_str(root, "metadata.deletionTimestamp")
                              : tt_json_get_str(ready, "lastTransitionTime");
    uint64_t since_ms;
    return !ready_is_true(ready) && tt_time_parse(since, &since_ms) ? since_ms : 0;
}

/* Reports whether no controller has reported on an object of one of tutti's own kinds yet. */
static bool awaits_first_condition(const struct tt_kind *kind, yyjson_val *root)
{
    return tt_str_ends(kind->group, TT_STR(".tutti.dev")) &&
           yyjson_arr_size(tt_json_get(root, "status.conditions")) == 0;
}

static struct object_state read_state(struct count *count, const struct tt_kind *kind,
                                      struct tt_str label, const struct tt_item *item)
{
    const struct server_state_metrics *collector = count->collector;
    struct object_state object = {.revision = item->mod_revision, .state = STATE_READY};
    const struct object_state *known = NULL;
    bool is_claim = tt_str_eq_c(label, CLAIM);
    if (item->mod_revision <= collector->revision) {
        known = collector->known.count == 0
                    ? NULL
                    : bsearch(&object, collector->known.items, collector->known.count,
                              sizeof object, by_revision);
        /* A failing source's name is needed again, and a claim's StorageClass may exist now. */
        if (known == NULL ||
            !(has_failing_source(known->state) || (is_claim && count->has_changed_classes))) {
            return known != NULL ? *known : object;
        }
    }
    struct tt_str text;
    yyjson_doc *doc;
    object.state = STATE_NOT_READY;
    if (tt_item_json(collector->config.seal, item, count->arena, &text) &&
        tt_renames_read(count->arena, text, &doc, NULL) == TT_OK) {
        yyjson_val *root = yyjson_doc_get_root(doc);
        uint64_t read_ms = known != NULL ? (uint64_t)known->since_s * 1000
                                         : tt_clock_wall_ms(collector->config.clock);
        uint64_t since_ms = not_ready_since(label, root, read_ms);
        object.state = (uint8_t)(is_claim ? claim_state(count, root) : state_of(kind, label, root));
        if (object.state == STATE_NOT_READY && awaits_first_condition(kind, root)) {
            since_ms = read_ms;
        }
        object.since_s = (uint32_t)tt_u64_min(since_ms / 1000, UINT32_MAX);
        object.flags = (uint8_t)flags_of(label, root);
        if (has_failing_source(object.state)) {
            add_failing_source(count, root);
        }
    }
    tt_arena_reset(count->arena);
    return object;
}

static void add_object(struct count *count, struct kind_count *row, struct object_state object)
{
    struct object_states *found = &count->found;
    uint64_t since_ms = (uint64_t)object.since_s * 1000;
    row->total++;
    row->by_state[object.state]++;
    for (unsigned i = 0; i < FLAG_COUNT; i++) {
        row->by_flag[i] += ((unsigned)object.flags >> i) & 1;
    }
    if (object.state == STATE_READY && object.flags == 0) {
        return;
    }
    if (since_ms != 0 && (row->not_ready_since_ms == 0 || since_ms < row->not_ready_since_ms)) {
        row->not_ready_since_ms = since_ms;
    }
    if (found->count == found->capacity) { /* the store's limit bounds it */
        found->capacity = 2 * found->capacity + 64;
        found->items = tt_xrealloc(found->items, found->capacity * sizeof object);
    }
    found->items[found->count++] = object;
}

static struct kind_count *row_of(struct counts *counts, struct tt_str label)
{
    for (size_t i = 0; i < counts->kind_count; i++) {
        if (tt_str_eq_c(label, counts->kinds[i].kind)) {
            return &counts->kinds[i];
        }
    }
    TT_ASSERT(counts->kind_count < KINDS_MAX); /* labels name only built-in kinds */
    struct kind_count *row = &counts->kinds[counts->kind_count++];
    (void)snprintf(row->kind, sizeof row->kind, "%.*s", TT_STR_ARG(label));
    return row;
}

/* Returns a new scan of all objects of a resource, or NULL if its name is invalid. */
static struct tt_scan *scan_objects(struct tt_version *version, struct tt_str group,
                                    struct tt_str resource)
{
    const struct tt_object_ref ref = {.group = group, .resource = resource};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (tt_key_list_prefix(&from, &ref, NULL) != TT_OK) {
        return NULL;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    struct tt_scan *scan;
    int r = tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL);
    return r == TT_OK ? scan : NULL;
}

static bool has_class_newer_than(struct tt_version *version, uint64_t revision)
{
    TT_AUTO(tt_scan) scan = scan_objects(version, TT_STR(CLASS_GROUP), TT_STR(CLASSES));
    const struct tt_item *item;
    while (scan != NULL && (item = tt_scan_next(scan)) != NULL) {
        if (item->mod_revision > revision) {
            return true;
        }
    }
    return false;
}

static void count_kind(struct count *count, const struct tt_kind *kind)
{
    struct tt_str label = label_of(kind);
    if (label.len == 0) {
        return;
    }
    TT_AUTO(tt_scan) scan = scan_objects(count->version, kind->group, kind->plural);
    struct kind_count *row = row_of(&count->counts, label);
    const struct tt_item *item;
    while (scan != NULL && !count->collector->is_cancelled && (item = tt_scan_next(scan)) != NULL) {
        tt_crash_set_object(item->key);
        add_object(count, row, read_state(count, kind, label, item));
    }
    tt_crash_set_object(TT_STR(""));
}

static void count_all(struct server_state_metrics *collector, struct tt_version *version)
{
    uint64_t began_ns = tt_clock_thread_ns();
    TT_AUTO(tt_kinds) kinds = tt_registry_get(collector->config.registry);
    struct count count = {.collector = collector,
                          .version = version,
                          .arena = tt_arena_new(16 << 10, ARENA_MAX),
                          .failing_sources = tt_map_new(FAILING_SOURCES_MAX, NULL),
                          .has_changed_classes = has_class_newer_than(version, collector->revision),
                          .counts.term = collector->term};
    if (collector->kinds_generation != tt_kinds_generation(kinds)) {
        collector->kinds_generation = tt_kinds_generation(kinds);
        collector->revision = 0; /* the last count may have skipped a kind */
    }
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        count_kind(&count, tt_kinds_at(kinds, i));
    }
    if (count.found.count > 0) {
        qsort(count.found.items, count.found.count, sizeof count.found.items[0], by_revision);
    }
    server_cost_metrics_update(collector->cost, version, &collector->is_cancelled);
    count.counts.events = server_event_metrics_count(version, count.arena);
    count.counts.failing_source_count = tt_map_count(count.failing_sources);
    tt_map_free(count.failing_sources);
    tt_cell_write(collector->counts, &count.counts);
    tt_arena_free(count.arena);
    tt_free(collector->known.items);
    collector->known = count.found;
    collector->revision = tt_version_revision(version);
    collector->stream_size = count.counts.events.size;
    collector->appended_count = count.counts.events.appended;
    uint64_t pause_ms = (tt_clock_thread_ns() - began_ns) * PAUSE_FACTOR / 1000000;
    collector->next_ms = tt_clock_ms(collector->config.clock) + tt_u64_max(pause_ms, PAUSE_MS_MIN);
}

/* Counts unless a Quarantine exists. A crash pauses all counts, and no controller (ADR 0792). */
static void run_count(struct tt_work *work)
{
    struct server_state_metrics *collector =
        TT_CONTAINER_OF(work, struct server_state_metrics, work);
    struct tt_crash_guard *guard = collector->config.crash_guard;
    TT_AUTO(tt_version) version = tt_store_version(collector->config.store);
    const struct tt_crash_site site = {.controller = SERVER_STATE_METRICS_CONTROLLER,
                                       .key = TT_STR(TT_QUARANTINE_ANY_KEY),
                                       .revision = tt_version_revision(version)};
    if (tt_quarantine_blocks_effect(collector->config.store, guard, tt_str_c(site.controller),
                                    site.key)) {
        tt_cell_write(collector->counts, &(struct counts){.term = 0});
        collector->term = 0; /* the next tick checks again */
    } else {
        tt_crash_thread_start_untimed(guard != NULL ? &guard->handler : NULL);
        tt_crash_enter(site);
        count_all(collector, version);
        tt_crash_leave();
        tt_crash_thread_stop();
    }
    atomic_store(&collector->is_counting, false);
}

/* Reports whether the store has the entries of earlier leaders, which may include a Quarantine. */
static bool has_applied_earlier_terms(struct server_state_metrics *collector)
{
    struct tt_cluster_status status;
    collector->config.cluster->status(collector->config.cluster, &status);
    if (collector->barrier_term != status.term) {
        collector->barrier_term = status.term;
        collector->barrier_index = status.last_index;
    }
    return status.applied_index >= collector->barrier_index;
}

/* Returns the term in which this server leads, or 0. */
static uint64_t leading_term(const struct server_state_metrics *collector)
{
    struct tt_cluster_status status;
    collector->config.cluster->status(collector->config.cluster, &status);
    return status.state == TT_STATE_LEADER ? status.term : 0;
}

/* Reports whether the store differs from the last count. Streams change without a new revision. */
static bool has_changed(const struct server_state_metrics *collector,
                        const struct tt_version *version)
{
    return tt_version_revision(version) != collector->revision ||
           tt_stream_group_size(version, TT_STR("")) != collector->stream_size ||
           tt_stream_appended_count(version) != collector->appended_count;
}

void server_state_metrics_tick(struct server_state_metrics *collector)
{
    uint64_t term = leading_term(collector);
    if (collector->pool == NULL || term == 0 || atomic_load(&collector->is_counting) ||
        !has_applied_earlier_terms(collector)) {
        return;
    }
    TT_AUTO(tt_version) version = tt_store_version(collector->config.store);
    if (term == collector->term && (!has_changed(collector, version) ||
                                    tt_clock_ms(collector->config.clock) < collector->next_ms)) {
        return;
    }
    collector->term = term;
    collector->work = (struct tt_work){.work = run_count};
    atomic_store(&collector->is_counting, true);
    if (tt_pool_submit(collector->pool, &collector->work) != TT_OK) {
        atomic_store(&collector->is_counting, false);
    }
}

void server_state_metrics_count(struct server_state_metrics *collector)
{
    TT_ASSERT(collector->pool == NULL);
    collector->term = leading_term(collector);
    run_count(&collector->work);
}

/* ---- metrics ---- */

static void write_states(struct tt_buf *buf, const struct tt_metric *metric,
                         const struct kind_count *row, const char *const labels[STATE_COUNT])
{
    tt_metric_begin(buf, metric);
    for (size_t state = 0; state < STATE_COUNT; state++) {
        if (labels[state] != NULL) {
            tt_metric_write(buf, metric, labels[state], row->by_state[state]);
        }
    }
}

static void write_pressure(struct tt_buf *buf, struct counts *counts)
{
    static const struct tt_metric nodes = {"tutti_nodes_under_pressure", "gauge",
                                           "Nodes whose pressure condition is True.", "condition"};
    static const struct tt_metric evicted = {"tutti_evicted_pods", "gauge",
                                             "Stored pods that their node has evicted.", NULL};
    tt_metric_begin(buf, &nodes);
    for (enum tt_pressure i = 0; i < TT_PRESSURES; i++) {
        tt_metric_write(buf, &nodes, tt_pressure_condition(i),
                        row_of(counts, TT_STR("Node"))->by_flag[i]);
    }
    tt_metric_begin(buf, &evicted);
    tt_metric_write(buf, &evicted, NULL, row_of(counts, TT_STR("Pod"))->by_flag[FLAG_EVICTED]);
}

void server_state_metrics_write(struct server_state_metrics *collector, struct tt_buf *buf)
{
    static const struct tt_metric by_kind[] = {
        {"tutti_objects", "gauge", "Objects of the kinds that have a readiness.", "kind"},
        {"tutti_objects_not_ready", "gauge", "Objects that are not ready.", "kind"},
        {"tutti_objects_longest_not_ready_seconds", "gauge",
         "Longest time for which an object has not been ready.", "kind"},
    };
    static const struct tt_metric executions = {"tutti_executions", "gauge",
                                                "Stored workflow executions.", "phase"};
    static const struct tt_metric sites = {"tutti_sites", "gauge", "Sites of this hub.", "status"};
    static const struct tt_metric unschedulable = {"tutti_unschedulable_pods", "gauge",
                                                   "Pods that fit on no node.", NULL};
    static const struct tt_metric leases = {"tutti_credential_leases", "gauge", "CredentialLeases.",
                                            "state"};
    static const struct tt_metric sources = {"tutti_credential_sources_failing", "gauge",
                                             "CredentialSources whose check or leases fail.", NULL};
    struct counts counts;
    tt_cell_read(collector->counts, &counts);
    if (counts.term == 0 || counts.term != leading_term(collector)) {
        return;
    }
    uint64_t now_ms = tt_clock_wall_ms(collector->config.clock);
    for (size_t f = 0; f < sizeof by_kind / sizeof by_kind[0]; f++) {
        tt_metric_begin(buf, &by_kind[f]);
        for (size_t i = 0; i < counts.kind_count; i++) {
            const struct kind_count *row = &counts.kinds[i];
            const uint64_t values[] = {
                row->total,
                row->by_state[STATE_NOT_READY] + row->by_state[STATE_NOT_JOINED] +
                    row->by_state[STATE_SOURCE_FAILED] + row->by_state[STATE_NOT_REVOKED] +
                    row->by_state[STATE_UNSCHEDULABLE],
                tt_metric_age_ms(row->not_ready_since_ms, now_ms)};
            tt_metric_write(buf, &by_kind[f], row->kind, values[f]);
        }
    }
    write_states(buf, &executions, row_of(&counts, TT_STR("Execution")), phases);
    write_states(buf, &sites, row_of(&counts, TT_STR("Site")), site_statuses);
    write_states(buf, &leases, row_of(&counts, TT_STR("CredentialLease")), lease_states);
    tt_metric_begin(buf, &sources);
    tt_metric_write(buf, &sources, NULL, counts.failing_source_count);
    tt_metric_begin(buf, &unschedulable);
    tt_metric_write(buf, &unschedulable, NULL,
                    row_of(&counts, TT_STR("Pod"))->by_state[STATE_UNSCHEDULABLE]);
    write_pressure(buf, &counts);
    server_event_metrics_write(&counts.events, now_ms, buf);
    server_cost_metrics_write(collector->cost, buf);
}

/* ---- lifecycle ---- */

struct server_state_metrics *server_state_metrics_new(const struct tt_engine_config *config,
                                                      bool has_thread)
{
    struct server_state_metrics *collector = TT_NEW(struct server_state_metrics);
    collector->config = *config;
    collector->pool = has_thread ? tt_pool_new(1, NICE, 2) : NULL;
    collector->counts = tt_cell_new(sizeof(struct counts));
    collector->cost = server_cost_metrics_new(config);
    return collector;
}

void server_state_metrics_free(struct server_state_metrics *collector)
{
    if (collector == NULL) {
        return;
    }
    atomic_store(&collector->is_cancelled, true);
    tt_pool_free(collector->pool);
    server_cost_metrics_free(collector->cost);
    tt_cell_free(collector->counts);
    tt_free(collector->known.items);
    tt_free(collector);
}
