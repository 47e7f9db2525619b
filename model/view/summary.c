/* Visits each kind once, and remembers the objects that are not ready. A failed object is then
 * reported through its outermost owner that is not ready either, so that a Stack with a hundred
 * crashing pods is one entry.
 *
 * The reader's budget may run out, so the numerous kinds come last. A user who may not list across
 * namespaces gets the sum over their namespaces. */
#include "model/view/summary.h"

#include <stdlib.h>

#include "base/clock.h"
#include "base/map.h"
#include "model/cost/scaling.h"
#include "model/object/condition.h"
#include "model/patch/three_way.h"
#include "model/view/state.h"

enum {
    ATTENTION_MAX = 50,
    UNREADY_MAX = 1 << 17,
    DEPTH_MAX = 8,
    NAMESPACES_MAX = 100,    /* that are visited one by one */
    RECENT_MS = 24 * 3600000 /* a failed Execution needs attention for this long */
};
#define WORKFLOW "workflow.tutti.dev"

/* An object that is not ready. */
struct unready {
    const struct tt_kind *kind;
    char *ns, *name, *owner; /* owned; `owner` is a key of summary.unready, or NULL */
    char message[TT_MISSING_SIZE];
    uint64_t since_ms;        /* 0: unknown */
    enum tt_view_state state; /* its own */
    enum tt_view_state worst; /* of the objects that it is reported for; ready if there are none */
};
struct tally {
    const struct tt_kind *kind;
    uint64_t total, states[TT_VIEW_STATE_COUNT];
    bool is_partial;
};
struct summary {
    const struct tt_view_reader *reader;
    const struct tt_summary_query *query;
    struct tally *tally;    /* of the kind that is being visited */
    struct tt_map *unready; /* owned; by "KIND/NAMESPACE/NAME" */
    uint64_t drifted, approvals, own_approvals, failed_changes;
    int64_t desired_replicas, ready_replicas;
};

static void unready_free(void *value)
{
    struct unready *object = value;
    tt_free(object->ns);
    tt_free(object->name);
    tt_free(object->owner);
    tt_free(object);
}

static bool is_kind(const struct tt_kind *kind, const char *group, const char *name)
{
    return tt_str_eq_c(kind->kind, name) && tt_str_eq_c(kind->group, group);
}

/* ---- visiting ---- */

static void add_indicators(struct summary *summary, yyjson_val *object, enum tt_view_state state)
{
    const struct tt_kind *kind = summary->tally->kind;
    summary->drifted += tt_json_get(object, "status.drift") != NULL;
    if (is_kind(kind, WORKFLOW, "Approval") && state == TT_VIEW_WAITING) {
        summary->approvals++;
        summary->own_approvals += summary->query->may_decide(summary->query->ctx, object);
    } else if (is_kind(kind, "infra.tutti.dev", "Stack")) {
        summary->failed_changes += tt_json_get_i64(object, "status.failedGeneration", -1) ==
                                   tt_json_get_i64(object, "metadata.generation", 0);
    } else if (is_kind(kind, "apps", "Deployment") || is_kind(kind, "apps", "StatefulSet")) {
        int64_t desired = tt_scaling_replicas(object);
        int64_t ready = tt_json_get_i64(object, "status.readyReplicas", 0);
        summary->desired_replicas += desired;
        summary->ready_replicas += ready < desired ? ready : desired;
    }
}

/* Returns the key of the object's controller or Stack, or NULL. The caller frees it. */
static char *owner_of(yyjson_val *object)
{
    struct tt_str stack = tt_json_str_of(
        yyjson_obj_get(tt_json_get(object, "metadata.annotations"), TT_STACK_ANNOTATION));
    yyjson_val *owner;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(object, "metadata.ownerReferences"), i, n, owner)
    {
        if (yyjson_is_true(yyjson_obj_get(owner, "controller"))) {
            return tt_xasprintf("%.*s/%.*s/%.*s", TT_STR_ARG(tt_json_get_str(owner, "kind")),
                                TT_STR_ARG(tt_json_get_str(object, "metadata.namespace")),
                                TT_STR_ARG(tt_json_get_str(owner, "name")));
        }
    }
    return stack.len > 0 ? tt_xasprintf("Stack/%.*s", TT_STR_ARG(stack)) : NULL;
}

/* Returns when the object last changed its readiness, as far as it is known. */
static uint64_t since_of(yyjson_val *object)
{
    uint64_t since_ms = 0;
    (void)(tt_time_parse(tt_json_get_str(object, "status.stopTime"), &since_ms) ||
           tt_time_parse(tt_json_get_str(tt_condition_find(object, "Ready"), "lastTransitionTime"),
                         &since_ms) ||
           tt_time_parse(tt_json_get_str(object, "metadata.creationTimestamp"), &since_ms));
    return since_ms;
}

static int visit(void *ctx, yyjson_val *object, struct tt_err *err)
{
    struct summary *summary = ctx;
    const struct tt_kind *kind = summary->tally->kind;
    struct unready found = {.kind = kind};
    found.state = tt_view_state_of(kind->group, kind->kind, object, found.message);
    summary->tally->states[found.state]++;
    add_indicators(summary, object, found.state);
    /* A workflow may catch the failure of a Task. */
    if (found.state == TT_VIEW_READY || is_kind(kind, WORKFLOW, "Task")) {
        return TT_OK;
    }
    found.since_ms = since_of(object);
    if (is_kind(kind, WORKFLOW, "Execution") && found.state == TT_VIEW_FAILED &&
        (found.since_ms + RECENT_MS < summary->reader->now_ms ||
         tt_str_eq_c(tt_json_get_str(object, "status.phase"), "Aborted"))) {
        return TT_OK;
    }
    const struct tt_object_id id = tt_view_id(object);
    TT_AUTO_FREE char *key = tt_xasprintf("%.*s/%.*s/%.*s", TT_STR_ARG(kind->kind),
                                          TT_STR_ARG(id.ns), TT_STR_ARG(id.name));
    struct unready *kept = TT_NEW(struct unready);
    *kept = found;
    kept->ns = tt_str_xdup(id.ns);
    kept->name = tt_str_xdup(id.name);
    kept->owner = owner_of(object);
    int r = tt_map_set(summary->unready, tt_str_c(key), kept, err);
    if (r != TT_OK) {
        unready_free(kept);
    }
    return r;
}

/* Adds the current kind's objects in `ns`. Returns false if the caller may not list them. */
static bool add_list(struct summary *summary, struct tt_str ns)
{
    const struct tt_view_reader *reader = summary->reader;
    struct tally *tally = summary->tally;
    const struct tt_view_list list = {tally->kind->api_version, tally->kind->plural, .ns = ns};
    uint64_t count = 0;
    if (reader->count(reader->ctx, &list, &count, NULL) != TT_OK) {
        return false;
    }
    tally->total += count;
    bool has_state =
        tally->kind->head.len > 0 || tt_kind_subresource(tally->kind, TT_STR("status")) != NULL;
    if (!has_state || is_kind(tally->kind, "apiextensions.k8s.io", "CustomResourceDefinition")) {
        tally->states[TT_VIEW_READY] += count;
    } else if (count > 0 && reader->each(reader->ctx, &list, visit, summary, NULL) != TT_OK) {
        tally->is_partial = true;
    }
    return true;
}

static void add_kind(struct summary *summary)
{
    const struct tt_summary_query *query = summary->query;
    bool is_namespaced = summary->tally->kind->namespaced;
    if ((query->ns.len > 0 && !is_namespaced) || add_list(summary, query->ns) || !is_namespaced ||
        query->ns.len > 0) {
        return;
    }
    for (size_t i = 0; i < query->namespace_count && i < NAMESPACES_MAX; i++) {
        (void)add_list(summary, query->namespaces[i]);
    }
    summary->tally->is_partial |= query->namespace_count > NAMESPACES_MAX;
}

/* Returns the pass in which a kind is visited, or -1 for one that is omitted. Events and Leases
 * change constantly, and would keep a watch busy. */
static int pass_of(const struct tt_kind *kind)
{
    if (kind->is_other_version || kind->alias != NULL || !tt_kind_has_verb(kind, TT_STR("watch")) ||
        is_kind(kind, "", "Event") || is_kind(kind, "coordination.k8s.io", "Lease")) {
        return -1;
    }
    if (is_kind(kind, "", "Pod") || is_kind(kind, "apps", "ReplicaSet") ||
        is_kind(kind, WORKFLOW, "Execution") || is_kind(kind, WORKFLOW, "Task")) {
        return 2;
    }
    return kind->head.len == 0 &&
                   (tt_str_ends(kind->group, TT_STR(".tutti.dev")) || is_kind(kind, "", "Node"))
               ? 0
               : 1;
}

/* ---- writing ---- */

static void write_tally(const struct tally *tally, struct tt_json_writer *w)
{
    tt_json_object(w, NULL);
    tt_json_str(w, "apiVersion", tally->kind->api_version);
    tt_json_str(w, "kind", tally->kind->kind);
    tt_json_str(w, "resource", tally->kind->plural);
    tt_json_u64(w, "total", tally->total);
    tt_json_object(w, "states");
    for (enum tt_view_state state = 0; state < TT_VIEW_STATE_COUNT; state++) {
        tt_json_u64(w, tt_view_state_name(state), tally->states[state]);
    }
    tt_json_object_end(w);
    if (tally->is_partial) {
        tt_json_bool(w, "partial", true);
    }
    tt_json_object_end(w);
}

static void write_kinds(struct summary *summary, struct tt_json_writer *w)
{
    const struct tt_kinds *kinds = summary->reader->kinds;
    tt_json_array(w, "kinds");
    for (int pass = 0; pass <= 2; pass++) {
        for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
            struct tally tally = {.kind = tt_kinds_at(kinds, i)};
            summary->tally = &tally;
            if (pass_of(tally.kind) == pass) {
                add_kind(summary);
            }
            summary->tally = NULL;
            if (tally.total > 0) {
                write_tally(&tally, w);
            }
        }
    }
    tt_json_array_end(w);
}

static int by_severity(const void *a, const void *b)
{
    const struct unready *first = *(struct unready *const *)a,
                         *second = *(struct unready *const *)b;
    if (first->worst != second->worst) {
        return first->worst > second->worst ? -1 : 1;
    }
    int order = tt_str_cmp(second->kind->kind, first->kind->kind); /* Stacks before Pods */
    order = order != 0 ? order : strcmp(first->ns, second->ns);
    return order != 0 ? order : strcmp(first->name, second->name);
}

/* Fills `entries` with the objects through which problems are reported. Returns their number. */
static size_t find_attention(const struct summary *summary, struct unready **entries)
{
    struct tt_str key;
    void *value;
    size_t count = 0;
    for (size_t at = 0; tt_map_next(summary->unready, &at, &key, &value);) {
        struct unready *top = value, *owner;
        enum tt_view_state state = top->state;
        if (state < TT_VIEW_WARNING) {
            continue;
        }
        for (int depth = 0; depth < DEPTH_MAX && top->owner != NULL &&
                            (owner = tt_map_get(summary->unready, tt_str_c(top->owner))) != NULL;
             depth++) {
            top = owner;
        }
        if (top->worst == TT_VIEW_READY) {
            entries[count++] = top;
        }
        top->worst = state > top->worst ? state : top->worst;
    }
    qsort(entries, count, sizeof(struct unready *), by_severity);
    return count;
}

static void write_attention(const struct summary *summary, struct tt_json_writer *w)
{
    TT_AUTO_FREE struct unready **entries =
        tt_xcalloc(tt_map_count(summary->unready) + 1, sizeof(struct unready *));
    size_t count = find_attention(summary, entries);
    tt_json_u64(w, "attentionTotal", count);
    tt_json_array(w, "attention");
    for (size_t i = 0; i < count && i < ATTENTION_MAX; i++) {
        const struct unready *entry = entries[i];
        const struct tt_object_id id = {entry->kind->api_version, entry->kind->kind,
                                        tt_str_c(entry->ns), tt_str_c(entry->name)};
        char since[TT_TIME_TEXT_SIZE];
        tt_json_object(w, NULL);
        tt_view_write_id(w, summary->reader->kinds, &id);
        tt_json_c(w, "state", tt_view_state_name(entry->worst));
        tt_json_c(w, "message", entry->message);
        if (entry->since_ms > 0) {
            tt_json_str(w, "since", tt_str(since, tt_time_format(entry->since_ms, since)));
        }
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

void tt_summary_write(const struct tt_view_reader *reader, const struct tt_summary_query *query,
                      struct tt_buf *out)
{
    struct summary summary = {reader, query, .unready = tt_map_new(UNREADY_MAX, unready_free)};
    struct tt_json_writer w;
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "Summary");
    tt_json_strs(&w, "namespaces", query->namespaces, query->namespace_count);
    write_kinds(&summary, &w);
    write_attention(&summary, &w);
    tt_json_object(&w, "approvals");
    tt_json_u64(&w, "pending", summary.approvals);
    tt_json_u64(&w, "mine", summary.own_approvals);
    tt_json_object_end(&w);
    tt_json_object(&w, "replicas");
    tt_json_i64(&w, "desired", summary.desired_replicas);
    tt_json_i64(&w, "ready", summary.ready_replicas);
    tt_json_object_end(&w);
    tt_json_u64(&w, "failedChanges", summary.failed_changes);
    tt_json_u64(&w, "drifted", summary.drifted);
    tt_json_object_end(&w);
    tt_map_free(summary.unready);
}
