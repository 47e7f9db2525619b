/* Tests that a pool retains members with persistent volumes. The test acts as the provider and the
 * agents. */
#include "tests/unit/reconciler/infrastructure/pool/pool_world.h"

#include "lib/json/build.h"

#define WEB world_ref(INFRA, "serverpools", "default", "web")

static char first[NAME_SIZE]; /* the member that has volumes */
static int64_t replicas;

static void advance(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_settle(world);
}

static void set_replicas(struct tt_object *pool)
{
    assert_true(
        tt_json_set(pool->doc, pool->root, "spec.replicas", yyjson_mut_sint(pool->doc, replicas)));
}

static void scale(struct world *world, int64_t size)
{
    replicas = size;
    world_edit(world, WEB, set_replicas);
    world_settle(world);
}

static void set_empty(struct tt_object *node)
{
    assert_true(tt_json_set(
        node->doc, node->root, "status.conditions",
        TT_JSON_BUILD(node->doc, "[{type: %, status: %}]", TT_IN("Ready"), TT_IN("True"))));
}

static void set_volumes(struct tt_object *node)
{
    const struct tt_condition volumes = {"LocalVolumesPresent", "True", "Reported", TT_STR("")};
    set_empty(node);
    assert_true(tt_object_set_condition(node, &volumes, 0, false));
}

static void add_node(struct world *world, const char *name, void (*edit)(struct tt_object *node))
{
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%s\"}}", name);
    world_create(world, "v1", "Node", "", json);
    world_edit(world, world_ref("", "nodes", "", name), edit);
    report_status(world, "servers", "True", "");
    advance(world, 5000);
}

static void join_replacement(struct world *world)
{
    const struct found found = find(world, INFRA, "servers");
    assert_int_equal(found.count, 2);
    add_node(world, found.names[strcmp(found.names[0], first) == 0], set_empty);
}

static int setup_nodes(void **state)
{
    struct world *world = *state = world_new();
    world_add(world, tt_pool_controller_new());
    world_create(world, INFRA "/v1", "ServerPool", "default",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"failureSeconds\":0,"
                 "\"server\":{\"provider\":\"p\"},\"healthCheck\":{\"agent\":true}}}");
    world_settle(world);
    const struct found found = find(world, INFRA, "servers");
    memcpy(first, found.names[0], sizeof first);
    add_node(world, first, set_volumes);
    assert_string_equal(steps(world), "Serving");
    return 0;
}

static void a_member_whose_node_is_deleted_is_retained_and_not_reused(void **state)
{
    struct world *world = *state;
    world_delete(world, world_ref("", "nodes", "", first));
    advance(world, 5000);
    join_replacement(world);
    scale(world, 2);
    assert_string_equal(steps(world), "Creating Serving Stopping");
}

static void ephemeral_volumes_do_not_retain_a_member(void **state)
{
    struct world *world = *state;
    scale(world, 0);
    advance(world, 15000);
    assert_string_equal(steps(world), "Leaving");
    world_edit(world, world_ref("", "nodes", "", first), set_empty);
    advance(world, 5000);
    assert_int_equal(count(world, "servers"), 0);
}

static void a_static_volume_delays_the_deletion_of_the_pool(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"v\"},\"spec\":{\"capacity\":{\"storage\":\"1\"},"
        "\"accessModes\":[\"ReadWriteOnce\"],\"local\":{\"path\":\"/data\"},"
        "\"claimRef\":{\"namespace\":\"default\",\"name\":\"c\"},"
        "\"nodeAffinity\":{\"required\":{\"nodeSelectorTerms\":[{\"matchExpressions\":["
        "{\"key\":\"kubernetes.io/hostname\",\"operator\":\"In\",\"values\":[\"%s\"]}]}]}}}}",
        first);
    world_create(world, "v1", "PersistentVolume", "", json);
    world_edit(world, world_ref("", "nodes", "", first), set_empty);
    world_delete(world, WEB);
    world_settle(world);
    advance(world, 30000);
    advance(world, 30000);
    assert_string_equal(steps(world), "Stopping");
    world_delete(world, world_ref(INFRA, "servers", "default", first));
    world_settle(world);
    assert_int_equal(count(world, "serverpools"), 0);
}

static void repeated_scaling_reuses_the_member(void **state)
{
    struct world *world = *state;
    for (unsigned i = 0; i < 4; i++) {
        scale(world, 0);
        advance(world, i * 20000);
        scale(world, 1);
        const struct found found = find(world, INFRA, "servers");
        assert_string_equal(found.names[0], first);
        assert_int_equal(count(world, "servers"), 1);
    }
}

static void a_reused_member_that_does_not_rejoin_is_replaced(void **state)
{
    struct world *world = *state;
    scale(world, 0);
    advance(world, 30000);
    world_delete(world, world_ref("", "nodes", "", first));
    scale(world, 1);
    report_status(world, "servers", "True", "");
    assert_string_equal(steps(world), "Joining");
    advance(world, 900000);
    join_replacement(world);
    scale(world, 2);
    assert_string_equal(steps(world), "Creating Serving Stopping");
}

static void request_other_location(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "spec.additionalLocations",
                            TT_JSON_BUILD(pool->doc, "[{provider: %}]", TT_IN("q"))));
    assert_true(tt_json_set(pool->doc, pool->root, "spec.nodeAutoscaling",
                            TT_JSON_BUILD(pool->doc, "{maxReplicas: %}", TT_IN(2))));
    assert_true(
        tt_json_set(pool->doc, pool->root, "status.nodeAutoscaling",
                    TT_JSON_BUILD(pool->doc, "{replicas: %, location: %}", TT_IN(1), TT_IN(1))));
}

static void a_member_is_not_reused_for_another_location(void **state)
{
    struct world *world = *state;
    scale(world, 0);
    advance(world, 30000);
    world_edit(world, WEB, request_other_location);
    world_settle(world);
    assert_string_equal(steps(world), "Creating Stopping");
}

/* Resumes a restored cluster in which the member has no known volumes, and scales down. */
static void resume_and_remove(struct world *world)
{
    TT_AUTO_BUF struct tt_buf time;
    tt_buf_init(&time, 32);
    tt_buf_c(&time, "1");
    world_edit(world, world_ref("", "nodes", "", first), set_empty);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_put_row(pass, TT_STR("cluster"), TT_STR("resumed"), &time, NULL), 0);
    world_commit(world, pass);
    scale(world, 0);
}

static void a_member_without_a_heartbeat_after_a_restore_is_retained(void **state)
{
    struct world *world = *state;
    resume_and_remove(world);
    advance(world, 30000);
    assert_string_equal(steps(world), "Stopping");
}

static void a_heartbeat_after_a_restore_confirms_an_empty_disk(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{}}", first);
    resume_and_remove(world);
    world_create(world, "coordination.k8s.io/v1", "Lease", "kube-node-lease", json);
    advance(world, 30000);
    assert_int_equal(count(world, "servers"), 0);
}

/* Simulates an hour of downtime, followed by a term of the given length. */
static void run_term(struct world *world, unsigned minutes)
{
    world->now_ms += 3600000;
    world->active_since_ms = world_wall(world);
    for (unsigned i = 0; i < minutes; i++) {
        advance(world, 60000);
    }
}

static void downtime_suspends_the_join_timeout(void **state)
{
    struct world *world = *state;
    scale(world, 0);
    advance(world, 30000);
    world_delete(world, world_ref("", "nodes", "", first));
    scale(world, 1);
    report_status(world, "servers", "True", "");
    run_term(world, 7);
    run_term(world, 7);
    assert_string_equal(steps(world), "Joining");
    run_term(world, 2);
    assert_int_equal(count(world, "servers"), 2);
}

static void adopt(struct tt_object *node)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(node->doc);
    set_empty(node);
    assert_true(yyjson_mut_obj_add_str(node->doc, annotations, INFRA "/server", first));
    assert_true(tt_json_set(node->doc, node->root, "metadata.annotations", annotations));
}

static void downtime_suspends_the_drain_timeout(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref("", "nodes", "", first), adopt);
    scale(world, 0);
    run_term(world, 7);
    run_term(world, 7);
    assert_string_equal(steps(world), "Leaving");
    run_term(world, 2);
    assert_int_equal(count(world, "servers"), 0);
}

static void set_owner(struct world *world, const char *owner)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, NAME_SIZE);
    tt_buf_c(&text, owner);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_put_row(pass, TT_STR("name-owners"), tt_str_c(first), &text, NULL), 0);
    world_commit(world, pass);
    advance(world, 5000);
}

static void the_node_of_another_namespace_does_not_make_a_member_healthy(void **state)
{
    struct world *world = *state;
    set_owner(world, "an administrator");
    assert_string_equal(steps(world), "Serving");
    set_owner(world, "other");
    assert_string_equal(steps(world), "Creating Failed");
    join_replacement(world);
    assert_string_equal(steps(world), "Serving Stopping");
}

#define NODE_TEST(name) cmocka_unit_test_setup_teardown(name, setup_nodes, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        NODE_TEST(downtime_suspends_the_join_timeout),
        NODE_TEST(downtime_suspends_the_drain_timeout),
        NODE_TEST(the_node_of_another_namespace_does_not_make_a_member_healthy),
        NODE_TEST(a_member_whose_node_is_deleted_is_retained_and_not_reused),
        NODE_TEST(a_member_without_a_heartbeat_after_a_restore_is_retained),
        NODE_TEST(a_heartbeat_after_a_restore_confirms_an_empty_disk),
        NODE_TEST(a_member_is_not_reused_for_another_location),
        NODE_TEST(ephemeral_volumes_do_not_retain_a_member),
        NODE_TEST(a_static_volume_delays_the_deletion_of_the_pool),
        NODE_TEST(repeated_scaling_reuses_the_member),
        NODE_TEST(a_reused_member_that_does_not_rejoin_is_replaced)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
