/* Tests the user-visible behaviour of Deployments, ReplicaSets, the scheduler and lost nodes
 * together. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/containers/containers.h"

static const char deployment_json[] =
    "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"replicas\":3,\"selector\":{\"matchLabels\":"
    "{\"app\":\"web\"}},\"template\":{\"metadata\":{\"labels\":{\"app\":\"web\"}},\"spec\":"
    "{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\",\"resources\":{\"requests\":{\"cpu\":"
    "\"100m\",\"memory\":\"10Mi\"}}}]}}}}";

static const char node_format[] =
    "{\"metadata\":{\"name\":\"%s\"},\"status\":{\"allocatable\":{\"cpu\":\"%s\",\"memory\":"
    "\"1Gi\",\"pods\":\"110\"},\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}}";

static void set_ready(struct tt_object *object)
{
    yyjson_mut_doc *doc;
    const char json[] = "{\"allocatable\":{\"cpu\":\"1\",\"memory\":\"1Gi\",\"pods\":\"110\"},"
                        "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]}";
    assert_int_equal(
        tt_json_parse(object->arena, TT_STR(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    assert_true(tt_json_put(object->doc, object->root, TT_STR("status"),
                            tt_json_copy(object->doc, yyjson_mut_doc_get_root(doc))));
}

static void add_node(struct world *world, const char *name)
{
    char json[512];
    (void)snprintf(json, sizeof json, node_format, name, "1");
    world_create(world, "v1", "Node", "", json);
    world_edit(world, world_ref("", "nodes", "", name), set_ready); /* create drops status */
}

static void renew(struct tt_object *object)
{
    int64_t count = tt_json_mut_get_i64(object->root, "spec.leaseTransitions", 0);
    assert_true(tt_json_set(object->doc, object->root, "spec.leaseTransitions",
                            yyjson_mut_sint(object->doc, count + 1)));
}

static void add_lease(struct world *world, const char *name)
{
    char json[256];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"leaseDurationSeconds\":10}}", name);
    world_create(world, "coordination.k8s.io/v1", "Lease", "kube-node-lease", json);
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_deployment_controller_new());
    world_add(world, tt_replicaset_controller_new());
    world_add(world, tt_scheduler_controller_new());
    world_add(world, tt_node_controller_new());
    const char *nodes[] = {"n1", "n2"};
    for (size_t i = 0; i < 2; i++) {
        add_node(world, nodes[i]);
        add_lease(world, nodes[i]);
    }
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Counts of pods by state. */
struct pod_counts {
    const char *node;  /* only pods on this node; NULL: all */
    const char *image; /* only with this image; NULL: all */
    size_t total;
    size_t bound;
    size_t deleting;
    size_t ready;
};

static int count_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    (void)err;
    struct pod_counts *pod_counts = ctx;
    struct tt_str node = tt_view_str(pod, "spec.nodeName");
    yyjson_val *container = yyjson_arr_get(tt_json_get(pod->root, "spec.containers"), 0);
    struct tt_str image = tt_json_str_of(yyjson_obj_get(container, "image"));
    if ((pod_counts->node != NULL && !tt_str_eq_c(node, pod_counts->node)) ||
        (pod_counts->image != NULL && !tt_str_eq_c(image, pod_counts->image))) {
        return 0;
    }
    pod_counts->deleting += tt_view_is_deleting(pod);
    if (!tt_view_is_deleting(pod)) {
        pod_counts->total++;
        pod_counts->bound += node.len > 0;
        pod_counts->ready += tt_str_eq(tt_view_str(pod, "status.phase"), TT_STR("Running"));
    }
    return 0;
}

static struct pod_counts pod_counts(struct world *world, const char *node, const char *image)
{
    struct pod_counts result = {.node = node, .image = image};
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    assert_int_equal(tt_pass_each(pass, &pods, count_pod, &result, NULL), 0);
    tt_pass_free(pass);
    return result;
}

/* Acts as the agents: marks bound pods as running and ready, and removes deleted pods. */
static int run_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    (void)err;
    struct tt_pass *pass = ctx;
    if (tt_view_is_deleting(pod)) {
        return tt_pass_remove(pass, pod, NULL);
    }
    if (tt_view_str(pod, "spec.nodeName").len == 0 ||
        tt_str_eq(tt_view_str(pod, "status.phase"), TT_STR("Running"))) {
        return 0;
    }
    struct tt_object object;
    assert_int_equal(tt_pass_edit(pass, pod, &object, NULL), 0);
    yyjson_mut_doc *doc;
    const char json[] = "[{\"type\":\"Ready\",\"status\":\"True\",\"lastTransitionTime\":"
                        "\"2023-11-14T22:13:20Z\"}]";
    assert_int_equal(
        tt_json_parse(pass->arena, TT_STR(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    assert_true(tt_json_set(object.doc, object.root, "status.conditions",
                            tt_json_copy(object.doc, yyjson_mut_doc_get_root(doc))));
    assert_true(tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Running")));
    return tt_pass_replace(pass, pod, &object, NULL);
}

static void run_agents(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    assert_int_equal(tt_pass_each(pass, &pods, run_pod, pass, NULL), 0);
    world_commit(world, pass);
    world_settle(world);
}

static int64_t deployment_number(struct world *world, const char *path)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref("apps", "deployments", "default", "web");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    int64_t number = tt_view_i64(&view, path, 0);
    tt_pass_free(pass);
    return number;
}

static void a_deployment_gets_its_pods_placed_evenly(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    assert_int_equal(pod_counts(world, NULL, NULL).bound, 3);
    assert_true(pod_counts(world, "n1", NULL).total >= 1);
    assert_true(pod_counts(world, "n2", NULL).total >= 1);
    run_agents(world);
    assert_int_equal(deployment_number(world, "status.availableReplicas"), 3);
    assert_int_equal(deployment_number(world, "status.observedGeneration"), 1);
    assert_true(world_has_event(
        world, "Deployment/web Normal ScalingReplicaSet Scaled up replica set web-"));
    assert_true(world_has_event(world, " from 0 to 3\n"));
    assert_true(world_has_event(world, " Normal SuccessfulCreate Created pod: web-"));
    assert_true(world_has_event(world, " Normal Scheduled Successfully assigned default/web-"));
}

static void a_deleted_pod_is_replaced(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    struct tt_pass *pass = world_pass(world);
    TT_AUTO(tt_scan) scan = NULL;
    assert_int_equal(
        tt_scan_new(pass->version, TT_STR("o/core/pods/"), TT_STR("o/core/pods0"), 0, &scan, NULL),
        0);
    struct tt_object_ref ref;
    assert_true(tt_key_parse(tt_scan_next(scan)->key, &ref));
    world_delete(world, ref);
    tt_pass_free(pass);
    world_settle(world);
    assert_int_equal(pod_counts(world, NULL, NULL).total, 3); /* before the old one has stopped */
    assert_int_equal(pod_counts(world, NULL, NULL).deleting, 1);
    run_agents(world);
    assert_int_equal(pod_counts(world, NULL, NULL).ready, 3);
}

static void set_image(struct tt_object *object)
{
    yyjson_mut_val *container =
        yyjson_mut_arr_get(tt_json_mut_get(object->root, "spec.template.spec.containers"), 0);
    assert_true(tt_json_put_str(object->doc, container, TT_STR("image"), TT_STR("i:2")));
}

static void a_new_template_rolls_out_without_losing_availability(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    world_edit(world, world_ref("apps", "deployments", "default", "web"), set_image);
    for (int i = 0; i < 20 && pod_counts(world, NULL, "i:2").ready < 3; i++) {
        world_settle(world);
        assert_true(pod_counts(world, NULL, NULL).ready >= 3); /* 25 % of 3 rounds down to 0 */
        assert_true(pod_counts(world, NULL, NULL).total <= 4);
        run_agents(world);
    }
    run_agents(world);
    assert_int_equal(pod_counts(world, NULL, "i:2").ready, 3);
    assert_int_equal(pod_counts(world, NULL, "i:1").total, 0);
    assert_true(world_has_event(world, " Normal SuccessfulDelete Deleted pod: web-"));
    assert_true(world_has_event(world, "Normal ScalingReplicaSet Scaled down replica set web-"));
    assert_int_equal(deployment_number(world, "status.updatedReplicas"), 3);
}

enum { KEY_SIZE = 256 };

/* Returns the first object of a collection. The reference points into `key`. */
static struct tt_object_ref first_of(struct world *world, const char *resource, char key[KEY_SIZE])
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO(tt_scan) scan = NULL;
    struct tt_str from = tt_str_c(tt_arena_printf(pass->arena, "o/%s/", resource));
    struct tt_str to = tt_str_c(tt_arena_printf(pass->arena, "o/%s0", resource));
    assert_int_equal(tt_scan_new(pass->version, from, to, 0, &scan, NULL), 0);
    const struct tt_item *item = tt_scan_next(scan);
    assert_non_null(item);
    /* Keys are short in these tests. */
    (void)snprintf(key, KEY_SIZE, "%.*s", TT_STR_ARG(item->key));
    struct tt_object_ref ref;
    assert_true(tt_key_parse(tt_str_c(key), &ref));
    tt_pass_free(pass);
    return ref;
}

static size_t count_of(struct world *world, const char *resource)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO(tt_scan) scan = NULL;
    struct tt_str from = tt_str_c(tt_arena_printf(pass->arena, "o/%s/", resource));
    struct tt_str to = tt_str_c(tt_arena_printf(pass->arena, "o/%s0", resource));
    assert_int_equal(tt_scan_new(pass->version, from, to, 0, &scan, NULL), 0);
    size_t count = 0;
    while (tt_scan_next(scan) != NULL) {
        count++;
    }
    tt_pass_free(pass);
    return count;
}

static void remove_owners(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.ownerReferences"));
}

static void orphaned_replica_set_is_adopted(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    char key[KEY_SIZE];
    struct tt_object_ref set = first_of(world, "apps/replicasets", key);
    world_edit(world, set, remove_owners); /* as the garbage collector does for orphans */
    world_delete(world, world_ref("apps", "deployments", "default", "web"));
    world_settle(world);
    assert_int_equal(pod_counts(world, NULL, NULL).ready, 3);
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    assert_int_equal(pod_counts(world, NULL, NULL).total, 3);
    assert_int_equal(count_of(world, "apps/replicasets"), 1);
    assert_int_equal(deployment_number(world, "status.readyReplicas"), 3);
    assert_int_equal(deployment_number(world, "status.collisionCount"), 0);
}

static void relabel(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.labels.app", TT_STR("odd")));
}

static void relabelled_pod_is_released(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    char key[KEY_SIZE];
    struct tt_object_ref odd = first_of(world, "core/pods", key);
    world_edit(world, odd, relabel);
    world_settle(world);
    /* Includes the released pod and its replacement. */
    assert_int_equal(pod_counts(world, NULL, NULL).total, 4);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &odd, &view, NULL), 0);
    assert_null(tt_json_get(view.root, "metadata.ownerReferences"));
    tt_pass_free(pass);
    assert_int_equal(deployment_number(world, "status.replicas"), 3);
}

static void edit_non_template_fields(struct tt_object *object)
{
    assert_true(
        tt_json_set_str(object->doc, object->root, "metadata.annotations.why", TT_STR("because")));
    assert_true(tt_json_set(object->doc, object->root, "spec.minReadySeconds",
                            yyjson_mut_sint(object->doc, 7)));
}

static void assert_text(const struct tt_view *view, const char *annotation, const char *expected)
{
    yyjson_val *annotations = tt_json_get(view->root, "metadata.annotations");
    struct tt_str found = tt_json_str_of(yyjson_obj_get(annotations, annotation));
    assert_true(tt_str_eq_c(found, expected));
}

static void non_template_changes_reach_the_replica_set(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    world_edit(world, world_ref("apps", "deployments", "default", "web"), edit_non_template_fields);
    world_settle(world);
    char key[KEY_SIZE];
    struct tt_object_ref refs[] = {first_of(world, "apps/replicasets", key),
                                   world_ref("apps", "deployments", "default", "web")};
    struct tt_pass *pass = world_pass(world);
    for (size_t i = 0; i < 2; i++) {
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &refs[i], &view, NULL), 0);
        assert_text(&view, "why", "because");
        assert_text(&view, "deployment.kubernetes.io/revision", "1");
        assert_int_equal(tt_view_i64(&view, "spec.minReadySeconds", 0), 7);
    }
    tt_pass_free(pass);
    assert_int_equal(count_of(world, "apps/replicasets"), 1); /* no new rollout */
}

/* Advances time in steps of 3 s without a heartbeat from n1. The node is lost after the fourth
 * step. */
static void lose_n1(struct world *world, int steps)
{
    for (int i = 0; i < steps; i++) {
        world->now_ms += 3000;
        world_edit(world, world_ref("coordination.k8s.io", "leases", "kube-node-lease", "n2"),
                   renew);
        world_settle(world);
    }
}

static void pods_of_a_lost_node_run_elsewhere(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    size_t on_n1 = pod_counts(world, "n1", NULL).total;
    assert_true(on_n1 > 0);
    lose_n1(world, 4);
    assert_true(world_has_event(world, "Node/n1 Warning NodeNotReady "));
    lose_n1(world, 99);
    assert_int_equal(pod_counts(world, "n1", NULL).total, on_n1); /* tolerated for five minutes */
    lose_n1(world, 2);
    assert_int_equal(pod_counts(world, "n1", NULL).total, 0);
    assert_int_equal(pod_counts(world, "n2", NULL).total, 3);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, on_n1);
    assert_true(
        world_has_event(world, " Normal TaintManagerEviction Marking for deletion Pod default/"));
    world_edit(world, world_ref("coordination.k8s.io", "leases", "kube-node-lease", "n1"), renew);
    world_settle(world);
    assert_true(world_has_event(world, "Node/n1 Normal NodeReady "));
}

static void add_tolerating_pod(struct world *world, const char *name, const char *seconds)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
                   "\"name\":\"c\",\"image\":\"i\"}],\"tolerations\":[{\"operator\":\"Exists\","
                   "\"effect\":\"NoExecute\",\"tolerationSeconds\":%s}]}}",
                   name, seconds);
    world_create(world, "v1", "Pod", "default", json);
}

static void negative_toleration_expires_immediately(void **state)
{
    struct world *world = *state;
    add_tolerating_pod(world, "none", "-5");
    world->wall_offset_ms = WORLD_YEAR_MS;
    add_tolerating_pod(world, "created-in-the-future", "1");
    world_set_clock(world, 0);
    lose_n1(world, 5);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 2);
}

static void huge_toleration_does_not_overflow(void **state)
{
    struct world *world = *state;
    add_tolerating_pod(world, "vast", "18446744073709552"); /* times 1000 wraps to 384 in 64 bits */
    add_tolerating_pod(world, "short", "20");
    world_settle(world);
    lose_n1(world, 5);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 0);
    lose_n1(world, 8);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 1);
    assert_int_equal(pod_counts(world, "n1", NULL).total, 1);
}

static void pods_of_a_deleted_node_are_removed_without_polling(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    world_delete(world, world_ref("coordination.k8s.io", "leases", "kube-node-lease", "n1"));
    world_delete(world, world_ref("", "nodes", "", "n1"));
    lose_n1(world, 13);
    /* Grace period for its agent to re-register. */
    assert_true(pod_counts(world, "n1", NULL).total > 0);
    lose_n1(world, 2);
    assert_int_equal(pod_counts(world, "n1", NULL).total, 0);
    /* Removed, since no agent can stop them. */
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 0);
    for (int i = 0; i < 5; i++) {
        world->now_ms += 5000;
        world_edit(world, world_ref("coordination.k8s.io", "leases", "kube-node-lease", "n2"),
                   renew);
        world_settle(world);
        assert_true(world->passes <= 1); /* only the renewed lease is reconciled */
    }
    /* A pod that is bound to the deleted node later is also removed. */
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"late\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
                 "\"name\":\"c\",\"image\":\"i\"}]}}");
    lose_n1(world, 15);
    assert_int_equal(pod_counts(world, "n1", NULL).total, 0);
}

static void bind_to_n1(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "spec.nodeName", TT_STR("n1")));
}

static void pod_bound_to_a_lost_node_is_evicted(void **state)
{
    struct world *world = *state;
    lose_n1(world, 6);
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"late\"},\"spec\":{\"schedulerName\":\"other\","
                 "\"tolerations\":[{\"operator\":\"Exists\",\"effect\":\"NoExecute\","
                 "\"tolerationSeconds\":0}],\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}");
    world_settle(world);
    assert_int_equal(pod_counts(world, NULL, NULL).total, 1);
    world_edit(world, world_ref("", "pods", "default", "late"), bind_to_n1);
    world_settle(world);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 1);
}

/* Advances time in steps of 3 s, with heartbeats only from the named nodes. */
static void heartbeat_from(struct world *world, const char *const names[], size_t count, int steps)
{
    for (int i = 0; i < steps; i++) {
        world->now_ms += 3000;
        for (size_t k = 0; k < count; k++) {
            world_edit(world,
                       world_ref("coordination.k8s.io", "leases", "kube-node-lease", names[k]),
                       renew);
        }
        world_settle(world);
    }
}

static void eviction_stops_when_most_nodes_are_unreachable(void **state)
{
    struct world *world = *state;
    const char *const all[] = {"n1", "n2", "n3"};
    add_node(world, "n3");
    add_lease(world, "n3");
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    run_agents(world);
    heartbeat_from(world, all, 3, 2);
    heartbeat_from(world, &all[2], 1, 130); /* two of three miss heartbeats beyond the toleration */
    assert_true(world_has_event(world, "Node/n1 Warning EvictionStopped 2 nodes failed together"));
    assert_int_equal(pod_counts(world, NULL, NULL).deleting, 0);
    heartbeat_from(world, NULL, 0, 130); /* all miss heartbeats */
    assert_int_equal(pod_counts(world, NULL, NULL).deleting, 0);
    /* The nodes return one after another, and the last one also gets its full five minutes. */
    heartbeat_from(world, all, 1, 1);
    heartbeat_from(world, all, 2, 90);
    heartbeat_from(world, all, 3, 130);
    assert_int_equal(pod_counts(world, NULL, NULL).deleting, 0);
    assert_true(world_has_event(world, "Node/n3 Normal NodeReady "));
    assert_false(world_has_event(world, "TaintManagerEviction"));
}

/* Time during which no server ran, or another server led, does not count against a node. */
static void new_leader_restarts_eviction_timers(void **state)
{
    struct world *world = *state;
    add_tolerating_pod(world, "patient", "60");
    world_settle(world);
    lose_n1(world, 15);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 0);
    for (int i = 0; i < 2; i++) {
        world->now_ms += 3600000; /* first a full outage, then a suspended leader */
        if (i == 0) {
            tt_controller_reset(world->controllers[3]);
            world->cursor.next_revision = 1;
        }
        lose_n1(world, 15);
        assert_int_equal(pod_counts(world, "n1", NULL).deleting, 0);
    }
    lose_n1(world, 10);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 1);
}

static void taint(struct tt_object *object)
{
    yyjson_mut_doc *doc;
    const char json[] = "[{\"key\":\"repair\",\"effect\":\"NoExecute\"}]";
    assert_int_equal(
        tt_json_parse(object->arena, TT_STR(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    assert_true(tt_json_set(object->doc, object->root, "spec.taints",
                            tt_json_copy(object->doc, yyjson_mut_doc_get_root(doc))));
}

static void manual_no_execute_taint_evicts_pods(void **state)
{
    struct world *world = *state;
    const char *const all[] = {"n1", "n2"};
    add_tolerating_pod(world, "stays", "60");
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"goes\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
                 "\"name\":\"c\",\"image\":\"i\"}]}}");
    heartbeat_from(world, all, 2, 2);
    world_edit(world, world_ref("", "nodes", "", "n1"), taint);
    world_settle(world);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 1);
    heartbeat_from(world, all, 2, 19);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 1);
    heartbeat_from(world, all, 2, 1);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 2);
}

static void set_not_ready(struct tt_object *object)
{
    yyjson_mut_val *ready =
        yyjson_mut_arr_get_first(tt_json_mut_get(object->root, "status.conditions"));
    assert_true(tt_json_put_str(object->doc, ready, TT_STR("status"), TT_STR("False")));
}

static void a_node_without_its_runtime_is_tainted(void **state)
{
    struct world *world = *state;
    const char *const all[] = {"n1", "n2"};
    const struct tt_object_ref node = world_ref("", "nodes", "", "n1");
    struct tt_view view;
    add_tolerating_pod(world, "p", "30");
    heartbeat_from(world, all, 2, 2);
    world_edit(world, node, set_not_ready);
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &node, &view, NULL), 0);
    yyjson_val *first = yyjson_arr_get_first(tt_json_get(view.root, "spec.taints"));
    assert_string_equal(yyjson_get_str(yyjson_obj_get(first, "key")),
                        "node.kubernetes.io/not-ready");
    tt_pass_free(pass);
    heartbeat_from(world, all, 2, 9);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 0);
    heartbeat_from(world, all, 2, 1);
    assert_int_equal(pod_counts(world, "n1", NULL).deleting, 1);
    world_edit(world, node, set_ready);
    world_settle(world);
    pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &node, &view, NULL), 0);
    assert_null(tt_json_get(view.root, "spec.taints"));
    tt_pass_free(pass);
}

static void unschedulable_pod_reports_the_reason(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"big\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"8\"}}}]}}");
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref("", "pods", "default", "big");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *condition = yyjson_arr_get(tt_json_get(view.root, "status.conditions"), 0);
    assert_string_equal(yyjson_get_str(yyjson_obj_get(condition, "message")),
                        "0/2 nodes are available: 2 had too little free cpu (requested 8000m, at "
                        "most 1000m free)");
    tt_pass_free(pass);
    const char line[] =
        "Pod/big Warning FailedScheduling 0/2 nodes are available: 2 had too little";
    assert_true(world_has_event(world, line));
    tt_buf_reset(&world->events);
    add_node(world, "n0"); /* a new node count causes exactly one more Event */
    world_settle(world);
    /* Triggers another scheduling attempt. */
    world_edit(world, world_ref("", "nodes", "", "n2"), set_ready);
    world_settle(world);
    assert_true(world_has_event(world, "FailedScheduling 0/3 nodes"));
    ptrdiff_t first = tt_str_find_str(tt_buf_view(&world->events), TT_STR("FailedScheduling 0/3"));
    struct tt_str rest = tt_str_skip(tt_buf_view(&world->events), (size_t)first + 1);
    assert_true(tt_str_find_str(rest, TT_STR("FailedScheduling 0/3")) < 0);
}

/* Creates a pod with two containers that each have `requests`. A NULL `node` leaves placement to
 * the scheduler. */
static void add_greedy_pod(struct world *world, const char *name, const char *requests,
                           const char *node)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 4096);
    tt_buf_printf(&json, "{\"metadata\":{\"name\":\"%s\"},\"spec\":{", name);
    if (node != NULL) {
        tt_buf_printf(&json, "\"nodeName\":\"%s\",", node);
    }
    tt_buf_c(&json, "\"containers\":[");
    for (int i = 0; i < 2; i++) {
        tt_buf_printf(&json,
                      "%s{\"name\":\"c%d\",\"image\":\"i\",\"resources\":{\"requests\":{%s}}}",
                      i > 0 ? "," : "", i, requests);
    }
    tt_buf_c(&json, "]}}");
    world_create(world, "v1", "Pod", "default", json.ptr);
    world_settle(world);
}

static void absurd_requests_fit_nowhere(void **state)
{
    struct world *world = *state;
    add_greedy_pod(world, "memory", "\"memory\":\"7Ei\"", NULL);
    assert_true(world_has_event(world, "0/2 nodes are available: 2 had too little free memory"));
    add_greedy_pod(world, "cpu", "\"cpu\":\"9e15\"", NULL);
    assert_true(world_has_event(world, "0/2 nodes are available: 2 had too little free cpu"));
    assert_int_equal(pod_counts(world, NULL, NULL).bound, 0);
}

static void a_node_of_absurd_pods_is_full(void **state)
{
    struct world *world = *state;
    add_greedy_pod(world, "a", "\"memory\":\"3500Pi\"", "n1");
    add_greedy_pod(world, "b", "\"memory\":\"3500Pi\"", "n1");
    add_greedy_pod(world, "c", "\"memory\":\"512Mi\"", "n2"); /* also full */
    add_greedy_pod(world, "small", "\"memory\":\"1Mi\"", NULL);
    assert_true(world_has_event(world, "0/2 nodes are available: 2 had too little free memory"));
}

static void set_huge_cpu(struct tt_object *object)
{
    set_ready(object);
    assert_true(
        tt_json_set_str(object->doc, object->root, "status.allocatable.cpu", TT_STR("9e15")));
}

static void huge_node_ranks_highest(void **state)
{
    struct world *world = *state;
    add_node(world, "n3");
    world_edit(world, world_ref("", "nodes", "", "n3"), set_huge_cpu);
    add_greedy_pod(world, "p", "\"cpu\":\"100m\"", NULL);
    assert_int_equal(pod_counts(world, "n3", NULL).total, 1);
}

static const char bad_set_json[] = "{\"metadata\":{\"name\":\"bad\"},\"spec\":{\"replicas\":1,"
                                   "\"selector\":{\"matchLabels\":{\"app\":"
                                   "\"bad\"}},\"template\":{\"metadata\":{\"labels\":{\"app\":"
                                   "\"bad\"}},\"spec\":{\"containers\":[{"
                                   "\"name\":\"c\",\"image\":\"i\"}]}}}}";

static void break_template(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "spec.template.spec.containers"));
}

static void pod_creation_failure_is_reported(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "ReplicaSet", "default", bad_set_json);
    world_edit(world, world_ref("apps", "replicasets", "default", "bad"), break_template);
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    struct tt_controller *sets = world->controllers[1];
    assert_int_equal(tt_controller_reconcile(sets, pass, TT_STR("default/bad"), &err), TT_OK);
    assert_int_equal(pass->event_count, 1);
    assert_string_equal(pass->events[0].reason, "FailedCreate");
    assert_true(pass->events[0].warning);
    tt_pass_free(pass);
}

/* Pods that a controller creates pass the same admission as pods that a client creates. */
static void pods_of_a_set_pass_the_admission_of_clients(void **state)
{
    struct world *world = *state;
    struct tt_object_ref prefix = world_ref("", "pods", "default", "");
    world_create(world, "apps/v1", "Deployment", "default", deployment_json);
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    assert_int_equal(tt_key_list_prefix(&key, &prefix, NULL), 0);
    struct tt_scan *scan = NULL;
    assert_int_equal(
        tt_scan_new(pass->version, tt_buf_view(&key), TT_STR("o/core/pods0"), 0, &scan, NULL), 0);
    const struct tt_item *item = tt_scan_next(scan);
    assert_non_null(item);
    assert_true(tt_str_find_str(item->value.bytes, TT_STR("\"serviceAccountName\":\"default\"")) >=
                0);
    tt_scan_free(scan);
    tt_pass_free(pass);
}

static void nothing_is_created_in_a_terminating_namespace(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"a\"}}");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    struct tt_pass *pass = world_pass(world);
    yyjson_mut_doc *doc;
    assert_int_equal(tt_json_parse(pass->arena, TT_STR("{\"metadata\":{\"name\":\"b\"}}"),
                                   TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     0);
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("ConfigMap"));
    assert_int_equal(tt_pass_create(pass, kind, TT_STR("shop"), doc, &err), TT_EFORBIDDEN);
    assert_true(pass->ns_is_terminating); /* the engine does not retry the key */
    assert_int_equal(pass->write_count, 0);
    tt_pass_free(pass);
}

static void a_replication_controller_keeps_its_pods(void **state)
{
    struct world *world = *state;
    world_add(world, tt_replication_controller_new());
    world_create(world, "v1", "ReplicationController", "default",
                 "{\"metadata\":{\"name\":\"old\"},\"spec\":{\"replicas\":2,\"template\":{"
                 "\"metadata\":{\"labels\":{\"app\":\"old\"}},\"spec\":{\"containers\":[{"
                 "\"name\":\"c\",\"image\":\"i\"}]}}}}");
    world_settle(world);
    run_agents(world);
    assert_int_equal(pod_counts(world, NULL, NULL).ready, 2);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref("", "replicationcontrollers", "default", "old");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_view_i64(&view, "status.readyReplicas", 0), 2);
    /* Defaulted from the template. */
    assert_true(tt_str_eq_c(tt_view_str(&view, "spec.selector.app"), "old"));
    tt_pass_free(pass);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_deployment_gets_its_pods_placed_evenly),
        T(pods_of_a_set_pass_the_admission_of_clients),
        T(nothing_is_created_in_a_terminating_namespace),
        T(a_deleted_pod_is_replaced),
        T(a_replication_controller_keeps_its_pods),
        T(a_new_template_rolls_out_without_losing_availability),
        T(orphaned_replica_set_is_adopted),
        T(relabelled_pod_is_released),
        T(non_template_changes_reach_the_replica_set),
        T(pods_of_a_lost_node_run_elsewhere),
        T(negative_toleration_expires_immediately),
        T(huge_toleration_does_not_overflow),
        T(pods_of_a_deleted_node_are_removed_without_polling),
        T(pod_bound_to_a_lost_node_is_evicted),
        T(eviction_stops_when_most_nodes_are_unreachable),
        T(new_leader_restarts_eviction_timers),
        T(manual_no_execute_taint_evicts_pods),
        T(a_node_without_its_runtime_is_tainted),
        T(unschedulable_pod_reports_the_reason),
        T(absurd_requests_fit_nowhere),
        T(a_node_of_absurd_pods_is_full),
        T(huge_node_ranks_highest),
        T(pod_creation_failure_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
