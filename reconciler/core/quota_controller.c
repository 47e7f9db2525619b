/* The ResourceQuota controller: recomputes status.used from the existing objects.
 *
 * Admission charges each created object in the same transaction (api/admission/quota.c). A quota is
 * therefore recomputed only when it is new or changed, when an object in its namespace is deleted,
 * and periodically. An object that was admitted just before the quota existed is counted a few
 * seconds later. Admission and this controller both write the quota with a compare, so neither
 * loses the other's update.
 *
 * A pod is stranded if its grace period has expired and its node has failed since its creation. No
 * agent confirms its termination, so counting it would block its replacement (ADR 0687). */
#include "base/map.h"
#include "model/kinds/core/quota_usage.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/cost/resize.h"
#include "reconciler/engine/pass_capacity.h"

enum { BATCH_DELAY_MS = 100, RECHECK_MS = 10000, RESYNC_MS = 300000, NODES_MAX = 1 << 16 };

/* The usage of one resource name in spec.hard. */
struct sum {
    struct tt_str name;        /* borrowed from the quota */
    struct tt_quantity amount; /* running total */
};
struct quota_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view quota;
    struct sum *sums; /* in the arena */
    size_t sum_count;
    struct tt_str resource; /* the resource being scanned */
    struct tt_map *nodes;   /* owned; name → uint64_t, the results of check_node */
};

/* Returns the Unix time at which the node failed: 0 if it has not, and UINT64_MAX if unknown. */
static uint64_t failure_time(const struct tt_view *node)
{
    yyjson_val *ready = node->item != NULL ? tt_view_condition(node, "Ready") : NULL;
    uint64_t failed_ms;
    if (ready == NULL || tt_str_eq_c(tt_json_get_str(ready, "status"), "True")) {
        return 0;
    }
    return tt_time_parse(tt_json_get_str(ready, "lastTransitionTime"), &failed_ms) ? failed_ms
                                                                                   : UINT64_MAX;
}

/* Stores the failure_time of the Node in *ret_failed_ms. Invalidates peeked views. */
static int check_node(struct quota_pass *rec, struct tt_str name, uint64_t *ret_failed_ms,
                      struct tt_err *err)
{
    const uint64_t *cached = tt_map_get(rec->nodes, name);
    if (cached != NULL) {
        *ret_failed_ms = *cached;
        return TT_OK;
    }
    TT_AUTO_FREE char *copy = tt_str_xdup(name);
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"), .name = tt_str_c(copy)};
    struct tt_view node;
    int r = tt_pass_peek_object(rec->pass, &ref, &node, err);
    if (r != TT_OK) {
        return r;
    }
    uint64_t *failed_ms = TT_NEW(uint64_t);
    *ret_failed_ms = *failed_ms = failure_time(&node);
    if (tt_map_set(rec->nodes, ref.name, failed_ms, NULL) != TT_OK) {
        tt_free(failed_ms);
    }
    return TT_OK;
}

static int add_object(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct quota_pass *rec = ctx;
    const struct tt_quota_object object = {
        .group = TT_STR(""), .resource = rec->resource, .root = view->root};
    struct tt_object_ref kind;
    (void)err; /* cannot fail */
    if (!tt_quota_matches(rec->quota.root, &object)) {
        return TT_OK;
    }
    for (size_t i = 0; i < rec->sum_count; i++) {
        struct tt_quantity amount;
        if (!tt_quota_is_count(rec->sums[i].name, &kind)) {
            tt_quota_amount(rec->sums[i].name, &object, &amount);
            tt_quota_add(&rec->sums[i].amount, &amount);
        }
    }
    return TT_OK;
}

/* Adds a pod unless it is stranded, and requeues the quota while that can change. */
static int add_pod(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct quota_pass *rec = ctx;
    struct tt_str node = tt_view_str(view, "spec.nodeName");
    const struct tt_item *item = view->item;
    uint64_t creation_ms, deletion_ms;
    if (node.len == 0 ||
        !tt_time_parse(tt_view_str(view, "metadata.creationTimestamp"), &creation_ms) ||
        !tt_time_parse(tt_view_str(view, "metadata.deletionTimestamp"), &deletion_ms)) {
        return add_object(rec, view, err);
    }
    if (deletion_ms > rec->pass->now_ms) {
        tt_pass_requeue_after(rec->pass, deletion_ms - rec->pass->now_ms);
        return add_object(rec, view, err);
    }
    tt_pass_requeue_after(rec->pass, RECHECK_MS); /* the controller does not watch nodes */
    uint64_t failed_ms = 0;
    int r = check_node(rec, node, &failed_ms, err);
    if (r != TT_OK || (failed_ms > 0 && creation_ms <= failed_ms)) {
        return r;
    }
    struct tt_view pod;
    r = tt_pass_peek(rec->pass, item, &pod, err);
    return r != TT_OK ? r : add_object(rec, &pod, err);
}

/* Computes an object-count quota from the keys alone. Does nothing for other resource names. */
static int count_objects(const struct quota_pass *rec, struct sum *sum, struct tt_err *err)
{
    struct tt_object_ref kind;
    TT_AUTO_BUF struct tt_buf from = {0};
    TT_AUTO_BUF struct tt_buf to = {0};
    if (!tt_quota_is_count(sum->name, &kind)) {
        return TT_OK;
    }
    kind.ns = rec->quota.ref.ns;
    tt_buf_init(&from, 2 * TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, 2 * TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &kind, err);
    if (r == TT_OK) {
        tt_key_prefix_end(tt_buf_view(&from), &to);
        sum->amount.nano = (tt_i128)tt_version_count_range(rec->pass->version, tt_buf_view(&from),
                                                           tt_buf_view(&to)) *
                           TT_QUANTITY_ONE;
    }
    return r;
}

static int compute_usage(struct quota_pass *rec, struct tt_err *err)
{
    yyjson_val *hard = tt_json_get(rec->quota.root, "spec.hard");
    yyjson_val *key;
    yyjson_val *value;
    size_t i, n;
    int r = TT_OK;
    rec->sums = tt_arena_alloc(rec->pass->arena, (yyjson_obj_size(hard) + 1) * sizeof *rec->sums);
    if (rec->sums == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "sum quota usage: memory limit exceeded");
    }
    yyjson_obj_foreach(hard, i, n, key, value)
    {
        struct sum *sum = &rec->sums[rec->sum_count++];
        *sum = (struct sum){.name = tt_json_str_of(key)};
        if (r == TT_OK) {
            r = count_objects(rec, sum, err);
        }
    }
    for (i = 0; r == TT_OK && tt_quota_metered_resource(i) != NULL; i++) {
        rec->resource = tt_str_c(tt_quota_metered_resource(i));
        const struct tt_object_ref all = {.resource = rec->resource, .ns = rec->quota.ref.ns};
        r = tt_pass_each(rec->pass, &all, tt_str_eq_c(rec->resource, "pods") ? add_pod : add_object,
                         rec, err);
    }
    return r;
}

static int write_usage(struct quota_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->quota, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *used = yyjson_mut_obj(object.doc);
    yyjson_mut_val *hard = tt_json_mut_get(object.root, "spec.hard");
    yyjson_mut_val *copy =
        hard != NULL ? tt_json_copy(object.doc, hard) : yyjson_mut_obj(object.doc);
    bool ok = used != NULL && copy != NULL;
    for (size_t i = 0; ok && i < rec->sum_count; i++) {
        char text[TT_QUANTITY_TEXT_SIZE];
        size_t size = tt_quantity_format(&rec->sums[i].amount, text);
        ok = tt_json_put_str(object.doc, used, rec->sums[i].name, tt_str(text, size));
    }
    if (!ok || !tt_json_set(object.doc, object.root, "status.hard", copy) ||
        !tt_json_set(object.doc, object.root, "status.used", used)) {
        return TT_FAIL(err, TT_ETOOLARGE, "write quota status: memory limit exceeded");
    }
    return tt_pass_update_status(rec->pass, &rec->quota, &object, err);
}

static int reconcile_quota(struct tt_controller *self, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    struct quota_pass rec = {.pass = pass, .quota = *view, .nodes = tt_map_new(NODES_MAX, tt_free)};
    (void)self; /* the controller has no state */
    /* That quota limits nothing until it has a status, which a full share must not prevent. */
    pass->is_essential = pass->is_bounded = tt_str_eq_c(view->ref.name, TT_DEFAULT_QUOTA_NAME);
    int r = compute_usage(&rec, err);
    tt_map_free(TT_TAKE(rec.nodes));
    if (r == TT_OK) {
        r = write_usage(&rec, err);
    }
    tt_pass_requeue_after(pass, pass->write_count > 0 ? RECHECK_MS : RESYNC_MS);
    return r;
}

/* Reports whether a change may release quota: any deletion, a terminating or terminated pod, a
 * resized pod, whose node may have applied a decrease, or an update of a Service. */
static bool releases_quota(const struct tt_change *change, const struct tt_object_ref *ref,
                           struct tt_observer *observer)
{
    if (change->item == NULL) {
        return true;
    }
    if (change->prev == NULL || ref->group.len > 0) {
        return false;
    }
    if (!tt_str_eq_c(ref->resource, "pods")) {
        return tt_str_eq_c(ref->resource, "services");
    }
    struct tt_str phase =
        tt_observe_text(observer, change->item, TT_STR("status"), TT_STR("phase"));
    return tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed") ||
           tt_pod_may_be_resized(change->item) ||
           tt_observe_text(observer, change->item, TT_STR("metadata"), TT_STR("deletionTimestamp"))
                   .len > 0;
}

static const struct tt_controller declaration = {
    .name = "quota",
    /* Only admission and this controller write the status, so such changes are ignored. */
    .resource = {.plural = "resourcequotas", .predicate = tt_predicate_generation_changed},
    .watches = {{.plural = TT_ANY_RESOURCE,
                 .enqueue = TT_ENQUEUE_ALL_IN_NAMESPACE,
                 .delay_ms = BATCH_DELAY_MS,
                 .predicate = releases_quota}},
    .reconcile_object = reconcile_quota,
};

struct tt_controller *tt_quota_controller_new(void)
{
    return tt_controller_new(&declaration);
}
