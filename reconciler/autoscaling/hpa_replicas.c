/* Lists the replicas of an autoscaler's target with their resource requests: the pods that its
 * selector matches, or the members of a ServerPool. A member is measured by the Node of the same
 * name if that runs on the member's machine, and requests that Node's allocatable resources. */
#include "model/object/selector.h"
#include "model/schema/quantity.h"
#include "reconciler/autoscaling/hpa.h"
#include "reconciler/engine/cost/machine.h"

struct listing {
    struct hpa_pass *run;
    const struct tt_label_selector *selector;
};

static int64_t amount_of(yyjson_val *amounts, struct tt_str resource)
{
    struct tt_quantity quantity;
    int64_t milli;
    struct tt_str text = tt_json_str_of(yyjson_obj_getn(amounts, resource.ptr, resource.len));
    return tt_quantity_parse(text, &quantity) && tt_quantity_milli(&quantity, &milli) &&
                   milli <= HPA_VALUE_MAX
               ? milli
               : -1;
}

/* Returns the total request of the pod's containers and sidecars, or of the one that the metric
 * names. Returns -1 if one of them has no request. */
static int64_t request_of(yyjson_val *pod, yyjson_val *metric)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    yyjson_val *source = yyjson_obj_get(metric, "containerResource"), *container;
    struct tt_str only = tt_json_get_str(source, "container");
    struct tt_str resource =
        tt_json_get_str(metric, source ? "containerResource.name" : "resource.name");
    int64_t total = -1;
    size_t i, count;
    for (size_t list = 0; list < 2; list++) {
        yyjson_arr_foreach(tt_json_get(pod, lists[list]), i, count, container)
        {
            if ((list == 1 &&
                 !tt_str_eq_c(tt_json_get_str(container, "restartPolicy"), "Always")) ||
                (only.len > 0 && !tt_str_eq(only, tt_json_get_str(container, "name")))) {
                continue;
            }
            int64_t amount = amount_of(tt_json_get(container, "resources.requests"), resource);
            if (amount < 0 || total > HPA_VALUE_MAX) {
                return -1;
            }
            total = total < 0 ? amount : total + amount;
        }
    }
    return total;
}

static struct hpa_replica *add_replica(struct hpa_pass *run, const struct tt_metrics_target *id,
                                       bool is_ready)
{
    struct hpa_memory *memory = run->memory;
    struct hpa_replica *replica = tt_arena_alloc(
        memory->arena, sizeof *replica + yyjson_arr_size(run->metrics) * sizeof(int64_t));
    const char *text = tt_arena_printf(memory->arena, "%.*s%.*s%.*s", TT_STR_ARG(id->ns),
                                       TT_STR_ARG(id->name), TT_STR_ARG(id->uid));
    if (replica == NULL || text == NULL) {
        return NULL;
    }
    *replica = (struct hpa_replica){.next = memory->replicas,
                                    .id = {tt_str(text, id->ns.len),
                                           tt_str(text + id->ns.len, id->name.len),
                                           tt_str(text + id->ns.len + id->name.len, id->uid.len)},
                                    .is_ready = is_ready};
    memory->replicas = replica;
    memory->replica_count++;
    memory->ready_count += is_ready;
    return replica;
}

static int add_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct listing *listing = ctx;
    struct tt_str phase = tt_view_str(pod, "status.phase");
    if (!tt_label_selector_imatch(listing->selector, tt_json_get(pod->root, "metadata.labels")) ||
        tt_view_is_deleting(pod) || tt_str_eq_c(phase, "Failed") ||
        tt_str_eq_c(phase, "Succeeded")) {
        return TT_OK;
    }
    uint64_t change_ms = 0;
    bool is_ready = tt_view_condition_true(pod, "Ready", &change_ms);
    const struct tt_metrics_target id = {pod->ref.ns, pod->ref.name, tt_view_uid(pod)};
    struct hpa_replica *replica = add_replica(listing->run, &id, is_ready);
    if (replica == NULL) {
        return TT_TOO_LARGE(err, "the list of pods");
    }
    replica->is_pending = tt_str_eq_c(phase, "Pending");
    replica->ready_change_ms = change_ms;
    if (!tt_time_parse(tt_view_str(pod, "status.startTime"), &replica->start_ms)) {
        replica->start_ms = 0;
    }
    yyjson_val *metric;
    size_t i, count;
    yyjson_arr_foreach(listing->run->metrics, i, count, metric)
    {
        replica->requests[i] = request_of(pod->root, metric);
    }
    return TT_OK;
}

static int add_member(struct hpa_pass *run, yyjson_val *member, struct tt_err *err)
{
    struct tt_str step = tt_json_get_str(member, "step");
    struct tt_metrics_target id = {TT_STR(""), tt_json_get_str(member, "name"), TT_STR("")};
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("nodes"), TT_STR(""), id.name};
    struct tt_view node = {.item = NULL};
    if (tt_str_eq_c(step, "Leaving") || tt_str_eq_c(step, "Failed") || id.name.len == 0) {
        return TT_OK;
    }
    int r = tt_pass_get(run->pass, &ref, &node, err);
    if (r != TT_OK) {
        return r;
    }
    if (!tt_node_is_machine(run->pass, &node, run->view.ref.ns,
                            tt_json_get_str(member, "address"))) {
        node.root = NULL;
        id.uid = TT_STR("none"); /* matches the metrics of no Node */
    }
    struct hpa_replica *replica = add_replica(run, &id, tt_str_eq_c(step, "Serving"));
    if (replica == NULL) {
        return TT_TOO_LARGE(err, "the list of members");
    }
    replica->is_pending = !replica->is_ready;
    replica->start_ms = 1;
    yyjson_val *metric;
    size_t i, count;
    yyjson_arr_foreach(run->metrics, i, count, metric)
    {
        replica->requests[i] = amount_of(tt_json_get(node.root, "status.allocatable"),
                                         tt_json_get_str(metric, "resource.name"));
    }
    return TT_OK;
}

/* Reads the selector that the scale subresource reports; it stays NULL if that is empty. */
static int read_selector(struct listing *listing, struct tt_err *err)
{
    struct hpa_pass *run = listing->run;
    struct tt_arena *arena = run->pass->arena;
    yyjson_val *selector = tt_json_get(run->target.root, "spec.selector"), *key, *value;
    TT_AUTO_BUF struct tt_buf text;
    size_t i, count;
    tt_buf_init(&text, TT_SELECTOR_SIZE_MAX);
    if (run->kind->schema != NULL) {
        const char *path =
            tt_arena_printf(arena, "%.*s", TT_STR_ARG(tt_str_skip(run->kind->scale.selector, 1)));
        tt_buf_str(&text, path != NULL && *path ? tt_view_str(&run->target, path) : TT_STR(""));
    } else if (run->kind->group.len > 0) {
        return selector ? tt_label_selector_ifrom(arena, selector, &listing->selector, err) : TT_OK;
    } else { /* a ReplicationController has a plain map */
        yyjson_obj_foreach(selector, i, count, key, value)
        {
            tt_buf_printf(&text, "%s%s=%.*s", i > 0 ? "," : "", yyjson_get_str(key),
                          TT_STR_ARG(tt_json_str_of(value)));
        }
    }
    if (!tt_buf_ok(&text) || tt_str_trim(tt_buf_view(&text)).len == 0 ||
        tt_label_selector_parse(arena, tt_buf_view(&text), &listing->selector, NULL) != TT_OK) {
        listing->selector = NULL;
    }
    return TT_OK;
}

/* Returns one label of the selector as it appears in stored pods, so that the scan need not parse
 * the pods of other workloads. */
static struct tt_str needle_of(const struct hpa_pass *run)
{
    yyjson_obj_iter labels =
        yyjson_obj_iter_with(tt_json_get(run->target.root, "spec.selector.matchLabels"));
    yyjson_val *key = run->kind->schema == NULL ? yyjson_obj_iter_next(&labels) : NULL;
    return key == NULL ? TT_STR("")
                       : tt_str_c(tt_arena_printf(
                             run->pass->arena, "\"%s\":\"%.*s\"", yyjson_get_str(key),
                             TT_STR_ARG(tt_json_str_of(yyjson_obj_iter_get_val(key)))));
}

int hpa_list_replicas(struct hpa_pass *run, struct tt_err *err)
{
    struct listing listing = {.run = run};
    if (run->kind->schema == NULL && tt_str_eq_c(run->kind->kind, "ServerPool")) {
        yyjson_val *member;
        size_t i, count;
        run->memory->has_selector = true;
        yyjson_arr_foreach(tt_json_get(run->target.root, "status.members"), i, count, member)
        {
            int r = add_member(run, member, err);
            if (r != TT_OK) {
                return r;
            }
        }
        return TT_OK;
    }
    int r = read_selector(&listing, err);
    run->memory->has_selector = r == TT_OK && listing.selector != NULL;
    if (!run->memory->has_selector) {
        return r;
    }
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = run->view.ref.ns};
    const struct tt_pass_search search = {&pods, needle_of(run), add_pod, &listing};
    return tt_pass_search(run->pass, &search, err);
}

static int read_activator(void *ctx, const struct tt_view *activator, struct tt_err *err)
{
    struct hpa_pass *run = ctx;
    (void)err; /* cannot fail */
    run->can_wake = true;
    run->has_connections |= !tt_str_eq_c(tt_view_str(activator, "spec.phase"), "Idle");
    return TT_OK;
}

int hpa_read_activators(struct hpa_pass *run, struct tt_err *err)
{
    if (tt_json_get_i64(run->spec, "minReplicas", 1) > 0 || run->kind->schema != NULL) {
        return TT_OK;
    }
    const struct tt_object_ref all = {TT_STR("network.tutti.dev"), TT_STR("activators"),
                                      run->view.ref.ns, TT_STR("")};
    /* Only an entry of spec.targets has this form. */
    const char *entry =
        tt_arena_printf(run->pass->arena, "\"%.*s/%.*s\"", TT_STR_ARG(run->kind->kind),
                        TT_STR_ARG(run->target.ref.name));
    if (entry == NULL) {
        return TT_TOO_LARGE(err, "the pass");
    }
    const struct tt_pass_search search = {&all, tt_str_c(entry), read_activator, run};
    return tt_pass_search(run->pass, &search, err);
}

void hpa_forget_replicas(struct hpa_memory *memory)
{
    tt_arena_reset(memory->arena);
    memory->replicas = NULL;
    memory->rival = NULL;
    memory->rival_standing = HPA_PAUSED;
    memory->replica_count = memory->ready_count = memory->listed_ms = 0;
}

void hpa_limit_cache(struct tt_share_pool *cache, const struct hpa_pass *run)
{
    struct hpa_memory *memory = run->memory;
    if (memory != NULL &&
        !tt_share_claim(cache, run->view.ref.ns, tt_arena_used(memory->arena), &memory->cached)) {
        tt_share_unclaim(&memory->cached);
        hpa_forget_replicas(memory);
    }
}
