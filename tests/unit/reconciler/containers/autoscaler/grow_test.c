/* Tests how many members the node autoscaler requests from a pool with the Spread policy, and in
 * which location. */
#include "tests/unit/reconciler/containers/nodes.h"

#include <stdio.h>

#include "lib/json/build.h"
#include "model/kinds/infra/node_pool.h"
#include "model/kinds/storage/volume.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "tests/unit/reconciler/large.h"

#define INFRA "infra.tutti.dev"
#define TEMPLATE(location, cpu)                                                                    \
    "{\"location\":" #location ",\"allocatable\":{\"cpu\":\"" #cpu "\",\"memory\":\"8Gi\"}}"
#define TEMPLATES TEMPLATE(0, 2) "," TEMPLATE(1, 4) "," TEMPLATE(2, 5)

static const char pool_json[] =
    "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"replicas\":1,\"locationPolicy\":\"Spread\","
    "\"server\":{\"provider\":\"small\"},\"healthCheck\":{\"agent\":true},"
    "\"additionalLocations\":[{\"provider\":\"medium\"},{\"provider\":\"large\"}],"
    "\"nodeAutoscaling\":{\"maxReplicas\":9,\"templates\":[" TEMPLATES "]}}}";

/* Adds a member in the medium location that offers no capacity to pending pods. */
static void add_member(struct tt_object *pool)
{
    yyjson_mut_val *members =
        TT_JSON_BUILD(pool->doc, "[{name: %, step: %, location: %, served: %}]", TT_IN("n0"),
                      TT_IN("Checking"), TT_IN((int64_t)1), TT_IN((bool)true));
    assert_true(tt_json_set(pool->doc, pool->root, "status.members", members));
}

static void reconcile_key(struct world *world, const char *key)
{
    world_observe(world);
    struct tt_pass *pass = world_pass_for(world, 0, tt_str_c(key));
    int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL);
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0));
    world_commit(world, pass);
}

static void reconcile_growth(struct world *world)
{
    reconcile_key(world, "*grow/all");
}

/* Asserts the pool's size and requested location (-1: none) after one pass for four pods. Frees
 * the world. */
static void check_growth(struct world *world, int pod_cpu, int64_t replicas, int64_t location)
{
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "a", "p");
    struct tt_view view;
    world_add(world, tt_scheduler_controller_new());
    world_show_all(world);
    for (int i = 0; i < 4; i++) {
        char json[256];
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"name\":\"p%d\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                       "\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"%d\"}}}]}}",
                       i, pod_cpu);
        world_create(world, "v1", "Pod", "a", json);
    }
    world_run(world);
    world_create(world, INFRA "/v1", "ServerPool", "a", pool_json);
    world_edit(world, ref, add_member);
    reconcile_growth(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_view_i64(&view, "status.nodeAutoscaling.replicas", 0), replicas);
    assert_int_equal(tt_view_i64(&view, "status.nodeAutoscaling.location", -1), location);
    tt_pass_free(pass);
    world_free(world);
}

static void pool_spreads_the_members_if_all_locations_fit(void **state)
{
    (void)state;
    check_growth(world_new(), 2, 5, -1);
}

static void suitable_location_with_the_fewest_members_is_requested(void **state)
{
    (void)state;
    check_growth(world_new(), 3, 2, 2);
}

#define VOLUME(n) "{\"name\":\"v" #n "\",\"persistentVolumeClaim\":{\"claimName\":\"" #n "\"}}"

static void large_claims_of_another_namespace_do_not_prevent_growth(void **state)
{
    struct world *world = world_new();
    (void)state;
    large_create(world, "v1", "PersistentVolumeClaim",
                 world_ref("", "persistentvolumeclaims", "default", ""),
                 ",\"annotations\":{\"" TT_VOLUME_SELECTED_NODE "\":\"none\"}},\"spec\":{"
                 "\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{\"requests\":{"
                 "\"storage\":\"1Gi\"}}}}");
    add_pod(world, "p", "",
            "\"volumes\":[" VOLUME(0) "," VOLUME(1) "," VOLUME(2) "," VOLUME(3) "," VOLUME(
                4) "," VOLUME(5) "],");
    check_growth(world, 2, 5, -1);
}

static void add_joining_member(struct tt_object *pool)
{
    add_member(pool);
    yyjson_mut_val *members = tt_json_mut_get(pool->root, "status.members");
    assert_non_null(yyjson_mut_obj_remove_key(yyjson_mut_arr_get_first(members), "served"));
}

/* Creates a pod with a distinct set of about 4 KiB of labels, and with anti-affinity terms. */
static void add_labelled_pod(struct world *world, int number, int term_count)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json, "{\"metadata\":{\"name\":\"p%d\",\"labels\":{", number);
    for (int i = 0; i < 60; i++) {
        tt_buf_printf(&json, "%s\"k%d\":\"%060d\"", i > 0 ? "," : "", i, number);
    }
    tt_buf_c(&json, "}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],\"affinity\":{"
                    "\"podAntiAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[");
    for (int i = 0; i < term_count; i++) {
        tt_buf_printf(
            &json,
            "%s{\"topologyKey\":\"zone\",\"labelSelector\":{\"matchLabels\":{\"n\":\"%d\"}}}",
            i > 0 ? "," : "", i);
    }
    tt_buf_c(&json, "]}}}}");
    world_create(world, "v1", "Pod", "a", json.ptr);
}

/* The label sets that appear while the pod waits take two steps to match with its terms. */
static void incomplete_matching_does_not_add_a_second_node(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_labelled_pod(world, 0, 30);
    world_run(world);
    world_create(world, INFRA "/v1", "ServerPool", "a", pool_json);
    world_edit(world, world_ref(INFRA, "serverpools", "a", "p"), add_joining_member);
    for (int i = 1; i <= 12; i++) {
        add_labelled_pod(world, i, 0);
    }
    for (int i = 0; i < 10 && !world_has_event(world, "is adding a node for the pod"); i++) {
        reconcile_growth(world);
        assert_false(world_has_event(world, "growing from"));
    }
    assert_true(world_has_event(world, "is adding a node for the pod"));
    world_free(world);
}

#define CPU(amount) "\"cpu\":\"" amount "\""
#define TENANTS     "\"tutti.dev/tenants\":\"true\""
#define WHOLE_NODE                                                                                 \
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"1\"}}" \
    "}]"

static void add_small_pool(struct world *world, const char *ns)
{
    world_create(world, INFRA "/v1", "ServerPool", ns,
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"replicas\":0,"
                 "\"server\":{\"provider\":\"small\"},\"healthCheck\":{\"agent\":true},"
                 "\"nodeAutoscaling\":{\"maxReplicas\":9,\"templates\":[" TEMPLATE(0, 1) "]}}}");
}

static void set_scheduled(struct tt_object *set)
{
    assert_true(tt_json_set(set->doc, set->root, "status.currentNumberScheduled",
                            yyjson_mut_int(set->doc, 1)));
}

/* Returns a world with a shared pool, and a DaemonSet whose template requests a whole node in the
 * namespace "b", which has these annotations. */
static struct world *daemon_world(const char *annotations)
{
    struct world *world = world_new();
    TT_AUTO_FREE char *ns =
        tt_xasprintf("{\"metadata\":{\"name\":\"b\",\"annotations\":{%s}}}", annotations);
    world_add(world, tt_scheduler_controller_new());
    world_create(world, "v1", "Namespace", "", ns);
    world_create(
        world, "apps/v1", "DaemonSet", "b",
        "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
        "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{" WHOLE_NODE "}}}}");
    world_edit(world, world_ref("apps", "daemonsets", "b", "d"), set_scheduled);
    add_pod(world, "web", "\"cpu\":\"500m\"", "");
    world_run(world);
    add_small_pool(world, "kube-system");
    return world;
}

/* Reports whether one pass grows a pool. Frees the world. */
static bool grows(struct world *world)
{
    reconcile_growth(world);
    bool has_grown = world_has_event(world, "growing from");
    world_free(world);
    return has_grown;
}

static void template_of_a_tenants_daemon_set_does_not_prevent_growth(void **state)
{
    (void)state;
    assert_false(grows(daemon_world("")));
    assert_true(grows(daemon_world(TENANTS)));
}

static void daemon_set_counts_only_on_the_nodes_of_its_namespace(void **state)
{
    (void)state;
    assert_false(grows(daemon_world("\"scheduler.alpha.kubernetes.io/node-selector\":"
                                    "\"kubernetes.io/os=linux\"")));
    assert_true(grows(daemon_world("\"scheduler.alpha.kubernetes.io/node-selector\":\"a=b\"")));
}

static void add_two_members(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "status",
                            TT_JSON_BUILD(pool->doc,
                                          "{nodeAutoscaling: {replicas: %}, members: [{name: %, "
                                          "served: true}, {name: %, served: true}]}",
                                          TT_IN((int64_t)2), TT_IN("n0"), TT_IN("n1"))));
}

static void adopt(struct tt_object *node)
{
    assert_true(put_metadata_entry(node->doc, "annotations", TT_NODE_SERVER_ANNOTATION,
                                   TT_STR("kube-system/s")));
}

static void schedule(struct world *world)
{
    for (int i = 0; i < 2; i++) { /* the first pass updates the pods, and the second parks them */
        world_observe(world);
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("0"));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        world_commit(world, pass);
    }
}

/* Returns a world in which DaemonSet pods of `ns` fill two new nodes, after one pass. */
static struct world *displaced_world(const char *ns)
{
    struct world *world = daemon_world(TENANTS);
    for (char name[] = "n0"; name[1] < '2'; name[1]++) {
        TT_AUTO_FREE char *pod = tt_xasprintf(
            "{\"metadata\":{\"name\":\"%s\",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\","
            "\"kind\":\"DaemonSet\",\"name\":\"d\",\"uid\":\"u\",\"controller\":true}]},"
            "\"spec\":{\"nodeName\":\"%s\"," WHOLE_NODE "}}",
            name, name);
        add_node(world, name, "");
        world_edit(world, world_ref("", "nodes", "", name), adopt);
        world_create(world, "v1", "Pod", ns, pod);
    }
    world_edit(world, world_ref(INFRA, "serverpools", "kube-system", "p"), add_two_members);
    schedule(world);
    reconcile_growth(world);
    return world;
}

static void daemon_pods_that_fill_each_new_node_cause_limited_growth(void **state)
{
    struct world *world = displaced_world("default");
    (void)state;
    assert_true(world_has_event(world, "DaemonSet pods leave no room"));
    assert_false(world_has_event(world, "growing from"));
    add_pod(world, "later", "\"cpu\":\"500m\"", ""); /* the DaemonSet's quota may be used up */
    schedule(world);
    assert_true(grows(world));
}

static void add_third_member(struct tt_object *pool)
{
    assert_true(yyjson_mut_arr_append(tt_json_mut_get(pool->root, "status.members"),
                                      TT_JSON_BUILD(pool->doc, "{name: %}", TT_IN("n2"))));
}

static bool is_third_member_reserved(struct world *world)
{
    reconcile_key(world, "*reservations");
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_get(version, TT_STR("t/node-reservations/n2")) != NULL;
}

static void pod_that_a_tenant_displaces_gets_a_reserved_node(void **state)
{
    struct world *world = displaced_world("b");
    (void)state;
    assert_true(world_has_event(world, "growing from 2 to 3"));
    world_edit(world, world_ref(INFRA, "serverpools", "kube-system", "p"), add_third_member);
    for (int i = 0; i < 3; i++) {
        reconcile_growth(world);
        world->now_ms += 20000;
        assert_true(is_third_member_reserved(world));
    }
    assert_false(world_has_event(world, "growing from 3"));
    world_delete(world, world_ref("", "pods", "default", "web"));
    reconcile_growth(world);
    world->now_ms += 20000;
    assert_false(is_third_member_reserved(world));
    world_free(world);
}

/* Asserts the Event of a pool in `pool_ns` for nine pods in "b" that each need their own node.
 * `setting` is the default quota's annotation, and `quota` the name of a quota on CPU. */
static void check_share(const char *setting, const char *quota, const char *requests,
                        const char *pool_ns, const char *event)
{
    struct world *world = world_new();
    TT_AUTO_FREE char *ns = tt_xasprintf("{\"metadata\":{\"name\":\"b\",\"annotations\":{" TENANTS
                                         ",\"tutti.dev/default-quota\":\"%s\"}}}",
                                         setting);
    TT_AUTO_FREE char *limit = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"hard\":{\"requests.cpu\":\"9\"}}}", quota);
    world_add(world, tt_scheduler_controller_new());
    world_create(world, "v1", "Namespace", "", ns);
    for (int i = 0; i < 9; i++) {
        TT_AUTO_FREE char *pod = tt_xasprintf(
            "{\"metadata\":{\"name\":\"p%d\"},\"spec\":{\"containers\":[{\"name\":\"c\","
            "\"image\":\"i\",\"resources\":{\"requests\":{%s}}}],\"affinity\":{"
            "\"podAntiAffinity\":{\"requiredDuringSchedulingIgnoredDuringExecution\":[{"
            "\"topologyKey\":\"kubernetes.io/hostname\",\"labelSelector\":{}}]}}}}",
            i, requests);
        world_create(world, "v1", "Pod", "b", pod);
    }
    world_run(world);
    world_create(world, "v1", "ResourceQuota", "b", limit);
    add_small_pool(world, pool_ns);
    reconcile_growth(world);
    assert_true(world_has_event(world, event));
    world_free(world);
}

static void tenant_gets_three_quarters_of_a_shared_pool(void **state)
{
    (void)state;
    check_share("enabled", "tutti-default", CPU("600m"), "kube-system", "from 0 to 7");
    check_share("enabled", "explicit", CPU("1m"), "kube-system", "from 0 to 7");
    check_share("enabled", "explicit", CPU("600m"), "kube-system", "from 0 to 9");
    check_share("disabled", "explicit", CPU("1m"), "kube-system", "from 0 to 9");
    check_share("enabled", "explicit", CPU("1m"), "b", "from 0 to 9");
}

static void pool_that_cannot_be_updated_does_not_fail_the_pass(void **state)
{
    struct world *world = daemon_world(TENANTS);
    (void)state;
    world_delete(world, world_ref("apps", "daemonsets", "b", "d"));
    world_edit(world, world_ref(INFRA, "serverpools", "kube-system", "p"), large_fill);
    assert_false(grows(world));
}

static void memory_requests_do_not_exempt_nodes_from_the_share(void **state)
{
    (void)state;
    check_share("enabled", "explicit", CPU("1m") ",\"memory\":\"5Gi\"", "kube-system",
                "from 0 to 7");
}

#define DAEMON                                                                                     \
    ",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\",\"kind\":\"DaemonSet\","                    \
    "\"name\":\"d\",\"uid\":\"u\",\"controller\":true}]"

static void add_pod_to(struct world *world, const char *ns, const char *metadata, const char *node,
                       const char *cpu)
{
    TT_AUTO_FREE char *pod = tt_xasprintf(
        "{\"metadata\":{\"generateName\":\"p\"%s},\"spec\":{\"nodeName\":\"%s\",\"containers\":[{"
        "\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"%s\"}}}]}}",
        metadata, node, cpu);
    world_create(world, "v1", "Pod", ns, pod);
}

static void append_member(struct tt_object *pool)
{
    yyjson_mut_val *members = tt_json_mut_get(pool->root, "status.members");
    if (members == NULL) {
        members = yyjson_mut_arr(pool->doc);
        assert_true(tt_json_set(pool->doc, pool->root, "status.members", members));
    }
    size_t count = yyjson_mut_arr_size(members);
    const char *name = tt_arena_printf(pool->arena, "n%zu", count);
    assert_true(yyjson_mut_arr_append(members, TT_JSON_BUILD(pool->doc, "{name: %}", TT_IN(name))));
    assert_true(tt_json_set(pool->doc, pool->root, "status.nodeAutoscaling.replicas",
                            yyjson_mut_uint(pool->doc, count + 1)));
}

/* Adds the next member to the shared pool, and runs the autoscaler before its node joins. */
static void create_member(struct world *world)
{
    world_edit(world, world_ref(INFRA, "serverpools", "kube-system", "p"), append_member);
    reconcile_growth(world);
}

static void join(struct world *world, const char *name)
{
    add_node(world, name, "");
    world_edit(world, world_ref("", "nodes", "", name), adopt);
}

static void nodes_that_other_daemon_sets_fill_do_not_count_toward_the_share(void **state)
{
    struct world *world = daemon_world(TENANTS ",\"tutti.dev/default-quota\":\"enabled\"");
    (void)state;
    force_delete_pod(world, "web");
    for (char name[] = "n0"; name[1] < '7'; name[1]++) {
        create_member(world);
        join(world, name);
        add_pod_to(world, "b", DAEMON, name, "1m");
        add_pod_to(world, "default", DAEMON, name, "600m");
    }
    add_pod_to(world, "b", "", "", "500m");
    schedule(world);
    assert_true(grows(world));
}

/* Returns a world in which "n0" was added for the pod "web". Two larger pods are also pending. */
static struct world *contested_world(void)
{
    struct world *world = daemon_world(TENANTS);
    reconcile_growth(world);
    add_pod_to(world, "b", "", "", "900m");
    schedule(world);
    create_member(world);
    add_pod_to(world, "b", DAEMON, "", "900m");
    return world;
}

static void new_node_goes_to_the_pod_for_which_it_was_added(void **state)
{
    struct world *world = contested_world();
    (void)state;
    add_pod(world, "small", CPU("400m"), "");
    join(world, "n0");
    schedule(world);
    assert_string_equal(node_of(world, "web"), "n0");
    assert_string_equal(node_of(world, "small"), "n0");
    world_free(world);
}

static void unused_nomination_expires(void **state)
{
    struct world *world = contested_world();
    (void)state;
    force_delete_pod(world, "web");
    add_pod(world, "web", CPU("500m"), "\"nodeSelector\":{\"a\":\"b\"},");
    join(world, "n0");
    schedule(world);
    assert_false(world_has_event(world, "Successfully assigned"));
    world->now_ms += 5000;
    schedule(world);
    assert_true(world_has_event(world, "Successfully assigned"));
    world_free(world);
}

static void node_is_reserved_against_bound_pods_until_the_binding(void **state)
{
    struct world *world = daemon_world(TENANTS);
    (void)state;
    for (char name[] = "n0"; name[1] < '2'; name[1]++) {
        create_member(world);
        join(world, name);
        add_pod_to(world, "b", "", name, "900m");
        schedule(world);
    }
    create_member(world);
    join(world, "n2");
    assert_true(is_third_member_reserved(world));
    schedule(world);
    assert_string_equal(node_of(world, "web"), "n2");
    assert_false(is_third_member_reserved(world));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memory_requests_do_not_exempt_nodes_from_the_share),
        cmocka_unit_test(nodes_that_other_daemon_sets_fill_do_not_count_toward_the_share),
        cmocka_unit_test(new_node_goes_to_the_pod_for_which_it_was_added),
        cmocka_unit_test(unused_nomination_expires),
        cmocka_unit_test(node_is_reserved_against_bound_pods_until_the_binding),
        cmocka_unit_test(template_of_a_tenants_daemon_set_does_not_prevent_growth),
        cmocka_unit_test(daemon_set_counts_only_on_the_nodes_of_its_namespace),
        cmocka_unit_test(daemon_pods_that_fill_each_new_node_cause_limited_growth),
        cmocka_unit_test(pod_that_a_tenant_displaces_gets_a_reserved_node),
        cmocka_unit_test(tenant_gets_three_quarters_of_a_shared_pool),
        cmocka_unit_test(pool_that_cannot_be_updated_does_not_fail_the_pass),
        cmocka_unit_test(large_claims_of_another_namespace_do_not_prevent_growth),
        cmocka_unit_test(pool_spreads_the_members_if_all_locations_fit),
        cmocka_unit_test(suitable_location_with_the_fewest_members_is_requested),
        cmocka_unit_test(incomplete_matching_does_not_add_a_second_node)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
