/* Turns the objects and AWS resources that an IdlePolicy selects into candidates for findings. */
#include "api/admission/scaling.h"
#include "base/intmath.h"
#include "model/object/selector.h"
#include "model/patch/three_way.h"
#include "reconciler/cost/idle.h"
#include "reconciler/engine/pass_usage.h"

#define KEEP_LABEL "cost.tutti.dev/keep"

const struct idle_kind idle_kinds[IDLE_KIND_COUNT] = {
    {"Deployment", "apps", "deployments"},
    {"StatefulSet", "apps", "statefulsets"},
    {"Server", "infra.tutti.dev", "servers"},
    {"PersistentVolumeClaim", "", "persistentvolumeclaims"},
};
enum { SERVER = 2, CLAIM = 3, FOUND = 1 };

static struct tt_object_ref collection(const char *group, const char *plural, struct tt_str ns)
{
    return (struct tt_object_ref){tt_str_c(group), tt_str_c(plural), ns, TT_STR("")};
}

static bool may(struct idle_pass *idle, const char *verb, const struct tt_object_ref *ref)
{
    /* The copy keeps the check from adding conditions for every candidate. */
    struct tt_admission admission = idle->identity.admission;
    return !idle->identity.is_restricted || admission_allows_verb(&admission, verb, ref);
}

/* ---- activity ---- */

static int classify(struct idle_pass *idle, struct tt_workload_ref workload,
                    enum idle_activity *ret_activity, struct tt_err *err)
{
    const struct idle_limits limits = {
        .hours = (uint64_t)tt_view_i64(&idle->view, "spec.idleHours", INT32_MAX),
        .cpu_nanocores = (uint64_t)tt_view_i64(&idle->view, "spec.cpuPercent", 0) * 10000000,
        .bytes_per_s = (uint64_t)tt_view_i64(&idle->view, "spec.bytesPerSecond", 0)};
    uint64_t now_hour = idle->pass->now_ms / TT_USAGE_HOUR_MS;
    const struct tt_usage_query query = {.workload = workload,
                                         .container = TT_STR(""),
                                         .from_hour =
                                             now_hour - tt_u64_min(now_hour, limits.hours + 1)};
    TT_AUTO_FREE struct tt_usage_hour *hours = tt_xmalloc(TT_USAGE_HOURS_MAX * sizeof *hours);
    size_t count = 0;
    int r = tt_pass_usage(idle->pass, &query, hours, &count, err);
    *ret_activity = idle_classify(hours, count, now_hour, &limits);
    return r;
}

static enum idle_activity activity_in_aws(yyjson_val *resource)
{
    struct tt_str activity = tt_json_get_str(resource, "activity");
    return tt_str_eq_c(activity, "Idle")     ? IDLE_UNUSED
           : tt_str_eq_c(activity, "Active") ? IDLE_ACTIVE
                                             : IDLE_UNKNOWN;
}

struct node_search {
    struct tt_str address, name;
};

static int match_node(void *ctx, const struct tt_view *node, struct tt_err *err)
{
    struct node_search *search = ctx;
    size_t i, count;
    yyjson_val *one;
    (void)err;
    yyjson_arr_foreach(tt_json_get(node->root, "status.addresses"), i, count, one)
    {
        if (tt_str_eq(tt_json_get_str(one, "address"), search->address)) {
            search->name = node->ref.name;
            return FOUND;
        }
    }
    return TT_OK;
}

/* Classifies a Server by the node with its address, or else by CloudWatch. */
static int classify_server(struct idle_pass *idle, const struct tt_view *server,
                           enum idle_activity *ret_activity, struct tt_err *err)
{
    const struct tt_object_ref nodes = collection("", "nodes", TT_STR(""));
    struct node_search node = {.address = tt_view_str(server, "status.address")};
    const struct tt_pass_search search = {&nodes, node.address, match_node, &node};
    size_t i, count;
    yyjson_val *resource;
    yyjson_arr_foreach(idle->resources, i, count, resource)
    {
        if (tt_str_eq(tt_json_get_str(resource, "serverUid"), tt_view_uid(server)) &&
            tt_str_eq_c(tt_json_get_str(resource, "kind"), "EC2Instance")) {
            *ret_activity = activity_in_aws(resource);
        }
    }
    int r = node.address.len > 0 ? tt_pass_search(idle->pass, &search, err) : TT_OK;
    const struct tt_workload_ref workload = {
        .ns = TT_STR(""), .kind = TT_STR("Node"), .name = node.name};
    return r == FOUND ? classify(idle, workload, ret_activity, err) : r;
}

/* Reports whether a stronger bound keeps the object running although the policy stopped it. */
static bool is_woken(const struct tt_view *view)
{
    size_t i, count;
    yyjson_val *one;
    yyjson_arr_foreach(tt_json_get(view->root, "status.scaling.bounds"), i, count, one)
    {
        const struct tt_scaling_bound bound = tt_scaling_bound_read(one);
        if (bound.source == TT_SOURCE_IDLE && bound.is_overruled) {
            return true;
        }
    }
    return false;
}

static int examine_compute(struct idle_pass *idle, struct idle_candidate *candidate,
                           struct tt_err *err)
{
    const struct tt_view *view = candidate->view;
    candidate->is_compute = true;
    candidate->reason = "CPU use and network traffic stayed below the thresholds";
    if (idle_step_of(idle_finding(idle, candidate->uid)) > IDLE_REPORTED) {
        candidate->activity = is_woken(view) ? IDLE_ACTIVE : IDLE_UNUSED;
        return TT_OK;
    }
    if (tt_str_eq_c(candidate->kind, idle_kinds[SERVER].kind)) {
        return classify_server(idle, view, &candidate->activity, err);
    }
    const struct tt_workload_ref workload = {
        .ns = view->ref.ns, .kind = candidate->kind, .name = view->ref.name};
    return classify(idle, workload, &candidate->activity, err);
}

/* ---- claims ---- */

/* Reports whether `name` is TEMPLATE-SET-ORDINAL, the name of a StatefulSet's claim. */
static bool is_claim_of(struct tt_str name, struct tt_str template, struct tt_str set)
{
    struct tt_str rest = tt_str_skip(name, template.len + 1);
    return tt_str_starts(name, template) && tt_str_starts(rest, set) &&
           tt_str_starts(tt_str_skip(rest, set.len), TT_STR("-"));
}

static int match_set(void *ctx, const struct tt_view *set, struct tt_err *err)
{
    const struct tt_str *name = ctx;
    size_t i, count;
    yyjson_val *one;
    (void)err;
    yyjson_arr_foreach(tt_json_get(set->root, "spec.volumeClaimTemplates"), i, count, one)
    {
        if (is_claim_of(*name, tt_json_get_str(one, "metadata.name"), set->ref.name)) {
            return FOUND;
        }
    }
    return TT_OK;
}

static int match_any(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    (void)ctx, (void)view, (void)err;
    return FOUND;
}

/* Treats a claim as used if a pod or any pod template names it, even one with no replicas. */
static int examine_claim(struct idle_pass *idle, struct idle_candidate *candidate,
                         struct tt_err *err)
{
    static const char *const users[][2] = {
        {"", "pods"},           {"", "replicationcontrollers"}, {"apps", "deployments"},
        {"apps", "daemonsets"}, {"apps", "statefulsets"},       {"apps", "replicasets"},
        {"batch", "jobs"},      {"batch", "cronjobs"}};
    const struct tt_object_ref sets = collection("apps", "statefulsets", idle->view.ref.ns);
    const char *needle =
        tt_arena_printf(idle->pass->arena, "\"claimName\":\"%.*s\"", TT_STR_ARG(candidate->name));
    if (needle == NULL) {
        return TT_TOO_LARGE(err, "the findings");
    }
    int r = tt_str_eq_c(tt_view_str(candidate->view, "status.phase"), "Bound") ? TT_OK : FOUND;
    for (size_t i = 0; i < sizeof users / sizeof users[0] && r == TT_OK; i++) {
        const struct tt_object_ref prefix = collection(users[i][0], users[i][1], sets.ns);
        r = tt_pass_search(
            idle->pass, &(struct tt_pass_search){&prefix, tt_str_c(needle), match_any, NULL}, err);
    }
    if (r == TT_OK) {
        const struct tt_pass_search search = {&sets, TT_STR("volumeClaimTemplates"), match_set,
                                              &candidate->name};
        r = tt_pass_search(idle->pass, &search, err);
    }
    candidate->is_orphan = true;
    candidate->reason = "no pod or workload uses the claim";
    candidate->activity = r == TT_OK ? IDLE_UNUSED : IDLE_ACTIVE;
    return r == FOUND ? TT_OK : r;
}

/* ---- objects ---- */

static void find_blocks(struct idle_pass *idle, struct idle_candidate *candidate)
{
    const struct tt_view *view = candidate->view;
    yyjson_val *annotations = tt_json_get(view->root, "metadata.annotations");
    struct tt_admission admission = idle->identity.admission;
    if (candidate->is_compute && idle->identity.is_restricted &&
        tt_authorize_scaling(&admission, tt_scaling_kind(candidate->kind), view->ref.ns,
                             view->ref.name, NULL) != TT_OK) {
        candidate->stop_block = "the policy's identity may not stop it";
    }
    if (yyjson_obj_get(annotations, TT_STACK_ANNOTATION) != NULL) {
        candidate->delete_block = "a Stack manages it; remove it from the Stack to delete it";
    } else if (!may(idle, "delete", &view->ref)) {
        candidate->delete_block = "the policy's identity may not delete it";
    } else if (idle_step_of(idle_finding(idle, candidate->uid)) != IDLE_NONE &&
               tt_pass_check_protection(idle->pass, view, NULL) != TT_OK) {
        candidate->delete_block = "it is protected from deletion";
    }
}

static int examine_object(struct idle_pass *idle, const struct idle_kind *kind,
                          const struct tt_view *view, struct tt_err *err)
{
    struct idle_candidate candidate = {.kind = tt_str_c(kind->kind),
                                       .name = view->ref.name,
                                       .uid = tt_view_uid(view),
                                       .owner = tt_view_str(view, "metadata.labels.owner"),
                                       .view = view,
                                       .generation = tt_view_i64(view, "metadata.generation", 0)};
    int r = kind == &idle_kinds[CLAIM] ? examine_claim(idle, &candidate, err)
                                       : examine_compute(idle, &candidate, err);
    if (r != TT_OK || candidate.activity == IDLE_ACTIVE) {
        return r;
    }
    candidate.is_priced =
        tt_price_object(idle->prices, view->root, idle->pass->now_ms, &candidate.rate) == TT_PRICED;
    candidate.rate = tt_money_scale(candidate.rate, tt_view_i64(view, "spec.replicas", 1), 1);
    find_blocks(idle, &candidate);
    return idle_record(idle, &candidate, err);
}

struct selection {
    const struct tt_label_selector *selector;
    const struct tt_item *items[IDLE_CANDIDATES_MAX];
    size_t count;
};

static int select_object(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct selection *selection = ctx;
    yyjson_val *labels = tt_json_get(view->root, "metadata.labels");
    struct tt_str kind, name, uid;
    (void)err;
    if (view->root == NULL || tt_view_is_deleting(view) ||
        yyjson_obj_get(labels, KEEP_LABEL) != NULL ||
        !tt_label_selector_imatch(selection->selector, labels) ||
        (tt_view_controller(view, &kind, &name, &uid) && !tt_str_eq_c(kind, "Stack"))) {
        return TT_OK;
    }
    if (selection->count == IDLE_CANDIDATES_MAX) {
        return FOUND;
    }
    selection->items[selection->count++] = view->item;
    return TT_OK;
}

static int find_objects(struct idle_pass *idle, const struct idle_kind *kind, struct tt_err *err)
{
    const struct tt_object_ref prefix = collection(kind->group, kind->plural, idle->view.ref.ns);
    struct selection selection = {.count = 0};
    int r = tt_label_selector_ifrom(
        idle->pass->arena, tt_json_get(idle->view.root, "spec.selector"), &selection.selector, err);
    if (r == TT_OK && may(idle, "list", &prefix)) {
        r = tt_pass_each(idle->pass, &prefix, select_object, &selection, err);
    }
    idle->is_truncated |= r == FOUND;
    r = r == FOUND ? TT_OK : r;
    for (size_t i = 0; i < selection.count && r == TT_OK; i++) {
        struct tt_view view;
        r = tt_pass_view(idle->pass, selection.items[i], &view, err);
        r = r == TT_OK ? examine_object(idle, kind, &view, err) : r;
    }
    return r;
}

/* ---- AWS resources ---- */

static void price_resource(const struct idle_pass *idle, yyjson_val *resource,
                           struct idle_candidate *candidate)
{
    struct tt_price_query query = {.provider = TT_STR("aws"),
                                   .region = tt_view_str(&idle->view, "spec.aws.region"),
                                   .sku = tt_json_get_str(resource, "sku")};
    if (tt_str_eq_c(candidate->kind, "EBSVolume")) {
        const char *sku = tt_arena_printf(idle->pass->arena, "storage/%.*s", TT_STR_ARG(query.sku));
        query.sku = tt_str_c(sku != NULL ? sku : "storage");
        query.measure = TT_PRICE_BYTES;
        query.amount = tt_json_get_i64(resource, "sizeGiB", 0) << 30;
    } else if (!candidate->is_compute) {
        query.sku = TT_STR("address");
    }
    candidate->is_priced = tt_price(idle->prices, &query, idle->pass->now_ms, &candidate->rate);
}

static void examine_instance(const struct idle_pass *idle, yyjson_val *resource,
                             struct idle_candidate *candidate)
{
    yyjson_val *finding = idle_finding(idle, candidate->uid);
    bool is_running = tt_str_eq_c(tt_json_get_str(resource, "state"), "running");
    enum idle_activity measured = is_running ? activity_in_aws(resource) : IDLE_UNKNOWN;
    candidate->reason = candidate->is_orphan
                            ? "tutti created the instance for a Server that does not exist"
                            : "CPU use and network traffic stayed below the thresholds";
    if (idle_step_of(finding) > IDLE_REPORTED) {
        bool was_stopped = yyjson_is_true(yyjson_obj_get(finding, "stopObserved"));
        candidate->is_stop_observed = !is_running;
        candidate->activity = !is_running ? IDLE_UNUSED : was_stopped ? IDLE_ACTIVE : measured;
        candidate->delete_block = is_running ? "it has not stopped yet" : NULL;
        return;
    }
    /* The Server may belong to another cluster, so an orphan is stopped only if it is idle. */
    candidate->activity = candidate->is_orphan ? IDLE_UNUSED : measured;
    candidate->stop_block = measured == IDLE_UNUSED ? NULL : "it is not known to be idle";
}

static int examine_resource(struct idle_pass *idle, yyjson_val *resource, struct tt_err *err)
{
    const struct tt_object_ref servers = collection("infra.tutti.dev", "servers", TT_STR(""));
    const struct tt_pass_search search = {&servers, tt_json_get_str(resource, "serverUid"),
                                          match_any, NULL};
    struct idle_candidate candidate = {.kind = tt_json_get_str(resource, "kind"),
                                       .name = tt_json_get_str(resource, "id"),
                                       .uid = tt_json_get_str(resource, "id"),
                                       .owner = tt_json_get_str(resource, "owner"),
                                       .activity = IDLE_UNUSED,
                                       .reason = "it is not attached to an instance"};
    int r = search.needle.len > 0 ? tt_pass_search(idle->pass, &search, err) : TT_OK;
    if (r != TT_OK) {
        return r == FOUND ? TT_OK : r; /* its Server is examined instead */
    }
    bool is_database = tt_str_eq_c(candidate.kind, "RDSInstance");
    candidate.is_compute = is_database || tt_str_eq_c(candidate.kind, "EC2Instance");
    candidate.is_orphan = !candidate.is_compute || search.needle.len > 0;
    if (is_database) {
        candidate.activity = activity_in_aws(resource);
        candidate.reason = "the database had no connections";
        candidate.stop_block = "RDS restarts a stopped database after 7 days; use a Schedule";
    } else if (candidate.is_compute) {
        examine_instance(idle, resource, &candidate);
    }
    price_resource(idle, resource, &candidate);
    return idle_record(idle, &candidate, err);
}

/* Keeps the findings in AWS unchanged while there is no current search result. */
static int keep_resources(struct idle_pass *idle, struct tt_err *err)
{
    size_t i, count;
    yyjson_val *finding;
    yyjson_arr_foreach(tt_json_get(idle->view.root, "status.findings"), i, count, finding)
    {
        if (tt_str_eq(tt_json_get_str(finding, "name"), tt_json_get_str(finding, "uid")) &&
            yyjson_mut_arr_size(idle->findings) < IDLE_FINDINGS_MAX &&
            !yyjson_mut_arr_append(idle->findings,
                                   yyjson_val_mut_copy(idle->object.doc, finding))) {
            return TT_TOO_LARGE(err, "the findings");
        }
    }
    return TT_OK;
}

int idle_find(struct idle_pass *idle, struct tt_err *err)
{
    size_t i, count;
    yyjson_val *resource;
    int r = TT_OK;
    for (i = 0; i < IDLE_KIND_COUNT && r == TT_OK; i++) {
        r = find_objects(idle, &idle_kinds[i], err);
    }
    yyjson_arr_foreach(idle->resources, i, count, resource)
    {
        r = r == TT_OK ? examine_resource(idle, resource, err) : r;
    }
    bool has_aws = tt_json_get(idle->view.root, "spec.aws") != NULL;
    return r == TT_OK && has_aws && idle->resources == NULL ? keep_resources(idle, err) : r;
}
