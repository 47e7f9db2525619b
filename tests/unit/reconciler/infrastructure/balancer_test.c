/* Tests what delays the deletion of a load balancer and its backends, and for how long. The test
 * acts as HAProxy. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/large.h"
#include "tests/unit/reconciler/outcome.h"

#define INFRA "infra.tutti.dev"

static struct tt_object_ref balancer_ref(void)
{
    return world_ref(INFRA, "loadbalancers", "", "lb");
}

static struct tt_object_ref backend_ref(void)
{
    return world_ref(INFRA, "loadbalancerbackends", "default", "a");
}

/* Adds the server to HAProxy, then deletes both objects. */
static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_balancer_controller_new());
    world_create(world, INFRA "/v1", "LoadBalancer", "",
                 "{\"metadata\":{\"name\":\"lb\"},\"spec\":{\"server\":\"10.0.0.5:9999\","
                 "\"backend\":\"web\",\"namespaces\":[\"*\"]}}");
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "default",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"loadBalancer\":\"lb\",\"address\":"
                 "\"10.0.0.1\",\"port\":80}}");
    world_settle(world);
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    world_end_effect(world, balancer_ref(), "watch", 0,
                     "{\"servers\":[{\"name\":\"default.a\",\"address\":\"10.0.0.1:80\","
                     "\"state\":\"Up\",\"weight\":1,\"busy\":true}]}");
    world_delete(world, backend_ref());
    world_delete(world, balancer_ref());
    world_settle(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static bool both_exist(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref balancer = balancer_ref(), backend = backend_ref();
    struct tt_view a, b;
    assert_int_equal(tt_pass_get(pass, &balancer, &a, NULL), 0);
    assert_int_equal(tt_pass_get(pass, &backend, &b, NULL), 0);
    tt_pass_free(pass);
    assert_true((a.item != NULL) == (b.item != NULL)); /* both are removed together */
    return a.item != NULL;
}

static void report_unreachable(struct world *world)
{
    world_end_effect(world, balancer_ref(), "watch", TT_EUNAVAILABLE, "");
}

static void pass_time(struct world *world, uint64_t ms)
{
    world->now_ms += ms;
    world_settle(world);
}

static void lost_balancer_does_not_block_deletion_forever(void **state)
{
    struct world *world = *state;
    report_unreachable(world);
    pass_time(world, 200000);
    report_unreachable(world);
    assert_true(both_exist(world));
    pass_time(world, 200000);
    assert_false(both_exist(world));
}

/* HAProxy was reachable until just now, and its server still has connections. */
static void deletion_waits_for_a_briefly_unreachable_balancer(void **state)
{
    struct world *world = *state;
    pass_time(world, 400000);
    world_end_effect(world, balancer_ref(), "watch", 0,
                     "{\"servers\":[{\"name\":\"default.a\",\"address\":\"10.0.0.1:80\","
                     "\"state\":\"Out\",\"weight\":1,\"busy\":true}]}");
    report_unreachable(world);
    assert_true(both_exist(world));
}

static void downtime_does_not_abandon_a_balancer(void **state)
{
    struct world *world = *state;
    world->active_since_ms = world_wall(world) + 400000;
    pass_time(world, 400000);
    report_unreachable(world);
    assert_true(both_exist(world));
}

static bool closes_connections(struct world *world)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    const struct tt_object_ref ref = balancer_ref();
    struct tt_effect_row row;
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_effect_get(pass, &view, "write", &row, NULL), 0);
    tt_json_write(&text, row.request);
    return tt_str_find_str(tt_buf_view(&text), TT_STR("\"cut\"")) >= 0;
}

static void downtime_restarts_a_drain(void **state)
{
    struct world *world = *state;
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    world->active_since_ms = world_wall(world) + 400000;
    pass_time(world, 429000);
    assert_false(closes_connections(world));
    pass_time(world, 1000);
    assert_true(closes_connections(world));
}

static bool has_reason(struct world *world, const char *ns, const char *name, const char *reason)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = world_ref(INFRA, "loadbalancerbackends", ns, name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return tt_str_eq_c(tt_json_get_str(tt_view_condition(&view, "Ready"), "reason"), reason);
}

static void large_rejected_backends_do_not_block_the_others(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_balancer_controller_new());
    world_add(world, tt_backend_controller_new());
    world_create(world, INFRA "/v1", "LoadBalancer", "",
                 "{\"metadata\":{\"name\":\"lb\"},\"spec\":{\"server\":\"10.0.0.5:9999\","
                 "\"backend\":\"web\",\"namespaces\":[\"default\"]}}");
    large_create(world, INFRA "/v1", "LoadBalancerBackend",
                 world_ref(INFRA, "loadbalancerbackends", "a", ""),
                 "},\"spec\":{\"loadBalancer\":\"lb\",\"address\":\"10.0.0.2\",\"port\":80}}");
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "default",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"loadBalancer\":\"lb\",\"address\":"
                 "\"10.0.0.1\",\"port\":80}}");
    world_settle(world);
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    assert_true(has_reason(world, "default", "a", "Joining"));
    assert_true(has_reason(world, "a", "9", "NotAllowed"));
    world_free(world);
}

static struct world *shared_world(void)
{
    struct world *world = world_new();
    world_add(world, tt_balancer_controller_new());
    world_add(world, tt_backend_controller_new());
    world_create(world, INFRA "/v1", "LoadBalancer", "",
                 "{\"metadata\":{\"name\":\"lb\"},\"spec\":{\"server\":\"10.0.0.5:9999\","
                 "\"backend\":\"web\",\"namespaces\":[\"*\"]}}");
    world_settle(world);
    return world;
}

/* Adds many values in little text, so that the pass's memory is exhausted before its transaction is
 * full. */
static void add_managed_fields(struct tt_object *object)
{
    yyjson_mut_val *values = yyjson_mut_arr(object->doc);
    for (size_t i = 0; i < 100000; i++) {
        assert_true(yyjson_mut_arr_add_int(object->doc, values, 0));
    }
    assert_true(tt_json_set(object->doc, object->root, "metadata.managedFields",
                            TT_JSON_BUILD(object->doc, "[{fieldsV1: {a: %}}]", TT_IN(values))));
}

static void large_allowed_backends_are_updated_in_several_passes(void **state)
{
    struct world *world = shared_world();
    (void)state;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    for (char name[] = "a"; name[0] <= 'h'; name[0]++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{"
                         "\"loadBalancer\":\"lb\",\"address\":\"10.0.0.1\",\"port\":80}}",
                         name);
        world_create(world, INFRA "/v1", "LoadBalancerBackend", "a", json);
        world_edit(world, world_ref(INFRA, "loadbalancerbackends", "a", name), add_managed_fields);
    }
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("lb"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL),
                     TT_EBUSY);
    assert_true(tt_pass_has_written(pass, TT_STR("o/" INFRA "/loadbalancerbackends/a/a")));
    tt_pass_free(pass);
    world_free(world);
}

static void add_backends(struct world *world)
{
    const char *backend = "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"loadBalancer\":\"lb\","
                          "\"address\":\"10.0.0.1\",\"port\":80}}";
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "a", backend);
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "b", backend);
}

static void assert_only_b_is_added(struct world *world)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    yyjson_val *commands =
        yyjson_obj_get(world_effect(pass, balancer_ref(), "write").request, "orders");
    assert_true(has_reason(world, "b", "x", "Joining"));
    assert_int_equal(yyjson_arr_size(commands), 1);
    assert_true(tt_str_eq_c(tt_json_get_str(yyjson_arr_get_first(commands), "name"), "b.x"));
}

/* Every commit that updates the backend in "a" fails, as if its author kept changing it. */
static void conflicts_of_one_namespace_do_not_block_others(void **state)
{
    struct world *world = shared_world();
    (void)state;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    add_backends(world);
    for (int i = 0; i < 64; i++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("lb"));
        int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL);
        assert_true(r == TT_OK || r == TT_EBUSY);
        if (tt_pass_has_written(pass, TT_STR("o/" INFRA "/loadbalancerbackends/a/x"))) {
            tt_pass_truncate(pass, 0);
        }
        world_commit(world, pass);
    }
    assert_only_b_is_added(world);
    world_free(world);
}

static void servers_are_divided_among_namespaces(void **state)
{
    struct world *world = shared_world();
    TT_AUTO_BUF struct tt_buf result;
    (void)state;
    tt_buf_init(&result, TT_EFFECT_RESULT_SIZE_MAX);
    tt_buf_c(&result, "{\"servers\":[");
    for (int i = 0; i < 510; i++) {
        tt_buf_printf(&result, "%s{\"name\":\"a.%0250d\"}", i > 0 ? "," : "", i);
    }
    tt_buf_c(&result, "]}");
    world_end_effect(world, balancer_ref(), "watch", 0, result.ptr);
    add_backends(world);
    world_settle(world);
    assert_true(has_reason(world, "a", "x", "Refused"));
    assert_only_b_is_added(world);
    world_free(world);
}

/* The commands of "a" could be rejected, or replaced by new ones, indefinitely. */
static void commands_of_a_write_are_divided_among_namespaces(void **state)
{
    struct world *world = shared_world();
    size_t i, count, others = 0;
    yyjson_val *command;
    (void)state;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    for (i = 0; i < 80; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"b%02zu\"},\"spec\":{"
                         "\"loadBalancer\":\"lb\",\"address\":\"10.0.0.1\",\"port\":80}}",
                         i);
        world_create(world, INFRA "/v1", "LoadBalancerBackend", i < 40 ? "a" : "b", json);
    }
    world_settle(world);
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    world->now_ms++;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    TT_AUTO(tt_pass) pass = world_pass(world);
    yyjson_val *commands =
        yyjson_obj_get(world_effect(pass, balancer_ref(), "write").request, "orders");
    yyjson_arr_foreach(commands, i, count, command)
    {
        others += tt_str_starts(tt_json_get_str(command, "name"), TT_STR("b."));
    }
    assert_int_equal(count, 27);
    assert_int_equal(others, 13);
    world_free(world);
}

/* AWS stores the address in a tag, which must equal the desired address. */
static void commands_have_canonical_addresses(void **state)
{
    struct world *world = shared_world();
    (void)state;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "a",
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"loadBalancer\":\"lb\","
                 "\"address\":\"2001:db8:0:0::01\",\"port\":80}}");
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    yyjson_val *commands =
        yyjson_obj_get(world_effect(pass, balancer_ref(), "write").request, "orders");
    assert_true(tt_str_eq_c(tt_json_get_str(yyjson_arr_get_first(commands), "ip"), "2001:db8::1"));
    world_free(world);
}

/* A full arena would fail the pass for all namespaces. */
static void unchanged_backends_take_no_memory_of_the_pass(void **state)
{
    struct world *world = shared_world();
    (void)state;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    add_backends(world);
    world_settle(world);
    TT_AUTO(tt_pass) before = world_pass_for(world, 0, TT_STR("lb"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], before, before->key, NULL), 0);
    for (int i = 0; i < 200; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"b%d\"},\"spec\":{"
                         "\"loadBalancer\":\"lb\",\"address\":\"10.0.0.1\",\"port\":80}}",
                         i);
        world_create(world, INFRA "/v1", "LoadBalancerBackend", "a", json);
    }
    world_settle(world);
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "a",
                 "{\"metadata\":{\"name\":\"z\"},\"spec\":{\"loadBalancer\":\"lb\","
                 "\"address\":\"10.0.0.1\",\"port\":80}}");
    TT_AUTO(tt_pass) after = world_pass_for(world, 0, TT_STR("lb"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], after, after->key, NULL), 0);
    assert_int_equal(after->write_count, 1);
    assert_in_range(tt_arena_used(after->arena), 0, tt_arena_used(before->arena) + (128 << 10));
    world_free(world);
}

static void assert_address(const char *address, const char *allow_loopback, const char *reason)
{
    char json[256];
    struct world *world = world_new();
    world_add(world, tt_balancer_controller_new());
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"lb\"},\"spec\":{\"server\":\"10.0.0.5:9999\","
                   "\"backend\":\"web\",\"namespaces\":[\"*\"],\"allowLoopback\":%s}}",
                   allow_loopback);
    world_create(world, INFRA "/v1", "LoadBalancer", "", json);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"loadBalancer\":\"lb\",\"address\":"
                   "\"%s\",\"port\":80}}",
                   address);
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "default", json);
    world_settle(world);
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    assert_true(has_reason(world, "default", "a", reason));
    world_free(world);
}

static void addresses_of_the_haproxy_host_are_rejected(void **state)
{
    static const char *const never[] = {"0.0.0.0",       "::",       "169.254.169.254", "fe80::1",
                                        "fd00:ec2::254", "224.0.0.1"};
    static const char *const loopback[] = {"127.0.0.2", "::1"};
    (void)state;
    for (size_t i = 0; i < sizeof never / sizeof never[0]; i++) {
        assert_address(never[i], "true", "AddressNotAllowed");
    }
    for (size_t i = 0; i < sizeof loopback / sizeof loopback[0]; i++) {
        assert_address(loopback[i], "false", "AddressNotAllowed");
        assert_address(loopback[i], "true", "Joining");
    }
    assert_address("2001:db8::1", "false", "Joining");
}

static void effects_that_ended_in_the_future_delay_nothing(void **state)
{
    struct world *world = shared_world();
    (void)state;
    world->wall_offset_ms = WORLD_YEAR_MS;
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    add_backends(world);
    world_settle(world);
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    report_unreachable(world);
    world_set_clock(world, 0);
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    world_free(world);
}

/* All LoadBalancers would wait behind one scan for each name that a tenant invents. */
static void missing_balancer_causes_no_scan(void **state)
{
    struct world *world = shared_world();
    (void)state;
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "a",
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"loadBalancer\":\"none\","
                 "\"address\":\"10.0.0.1\",\"port\":80}}");
    world_settle(world);
    assert_true(has_reason(world, "a", "x", "LoadBalancerNotFound"));
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("none"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    assert_int_equal(pass->scanned_size, 0);
    world_free(world);
}

static void backends_of_a_force_deleted_balancer_are_released(void **state)
{
    struct world *world = shared_world();
    const struct tt_object_ref balancer = balancer_ref();
    const struct tt_object_ref deleted = world_ref(INFRA, "loadbalancerbackends", "a", "x");
    struct tt_view view;
    struct tt_object object;
    (void)state;
    world_end_effect(world, balancer, "watch", 0, "{\"servers\":[]}");
    add_backends(world);
    world_settle(world);
    report_unreachable(world);
    world_delete(world, deleted);
    world_delete(world, balancer);
    world_settle(world);
    assert_true(has_reason(world, "a", "x", "Unreachable"));
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &balancer, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(tt_pass_remove_finalizer(pass, &view, &object, TT_BALANCER_FINALIZER, NULL),
                     0);
    world_commit(world, pass);
    world_settle(world);
    assert_true(has_reason(world, "b", "x", "LoadBalancerNotFound"));
    TT_AUTO(tt_pass) after = world_pass(world);
    assert_int_equal(tt_pass_get(after, &deleted, &view, NULL), 0);
    assert_null(view.item);
    world_free(world);
}

static void release_conflicts_with_the_creation_of_the_balancer(void **state)
{
    struct world *world = world_new();
    struct tt_apply_result result;
    struct tt_bytes *command = NULL;
    (void)state;
    world_add(world, tt_backend_controller_new());
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "a",
                 "{\"metadata\":{\"name\":\"x\",\"finalizers\":[\"" TT_BALANCER_FINALIZER "\"]},"
                 "\"spec\":{\"loadBalancer\":\"lb\",\"address\":\"10.0.0.1\",\"port\":80}}");
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("a/x"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    assert_int_equal(pass->write_count, 1);
    world_create(world, INFRA "/v1", "LoadBalancer", "",
                 "{\"metadata\":{\"name\":\"lb\"},\"spec\":{\"server\":\"10.0.0.5:9999\","
                 "\"backend\":\"web\",\"namespaces\":[\"*\"]}}");
    assert_int_equal(tt_pass_encode(pass, TT_STR("test"), &command, NULL), 0);
    struct tt_str bytes = tt_str((const char *)command->ptr, command->size);
    assert_int_equal(tt_store_apply(world->store, ++world->index, bytes, &result, NULL), 0);
    assert_int_equal(result.code, TT_ECONFLICT);
    tt_bytes_unref(command);
    tt_pass_free(pass);
    world_free(world);
}

static void list_only_c(struct tt_object *balancer)
{
    assert_true(tt_json_set(balancer->doc, balancer->root, "spec.namespaces",
                            TT_JSON_BUILD(balancer->doc, "[%]", TT_IN("c"))));
    assert_true(tt_json_set(balancer->doc, balancer->root, "metadata.generation",
                            yyjson_mut_int(balancer->doc, 2)));
}

static bool is_attached(struct world *world, const char *ns)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = world_ref(INFRA, "loadbalancerbackends", ns, "x");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return tt_view_has_finalizer(&view, TT_BALANCER_FINALIZER);
}

static void unlisted_namespace_is_scanned_only_until_its_servers_are_removed(void **state)
{
    struct world *world = shared_world();
    (void)state;
    add_backends(world);
    world_end_effect(world, balancer_ref(), "watch", 0,
                     "{\"servers\":[{\"name\":\"a.x\",\"address\":\"10.0.0.1:80\","
                     "\"state\":\"Up\",\"weight\":1}]}");
    world_edit(world, balancer_ref(), list_only_c);
    world_settle(world);
    assert_true(has_reason(world, "a", "x", "NotAllowed") && is_attached(world, "a"));
    assert_true(has_reason(world, "b", "x", "NotAllowed") && !is_attached(world, "b"));
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    pass_time(world, 2000);
    assert_false(is_attached(world, "a"));
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("lb"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    const struct tt_object_ref ref = balancer_ref();
    struct tt_view balancer;
    assert_int_equal(tt_pass_get(pass, &ref, &balancer, NULL), 0);
    assert_int_equal(pass->scanned_size, balancer.item->value.bytes.len); /* and no backend */
    world_free(world);
}

static struct world *world_with_open_write(void)
{
    struct world *world = shared_world();
    world_end_effect(world, balancer_ref(), "watch", 0, "{\"servers\":[]}");
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "d",
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{\"loadBalancer\":\"lb\","
                 "\"address\":\"10.0.0.1\",\"port\":80}}");
    world_settle(world);
    return world;
}

static void assert_release_waits_for_the_watch(struct world *world)
{
    pass_time(world, 4000);
    assert_true(is_attached(world, "d"));
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    add_backends(world); /* their write replaces the one that added the server */
    pass_time(world, 2000);
    assert_true(is_attached(world, "d"));
    pass_time(world, 2000);
    assert_false(is_attached(world, "d"));
}

static void deleted_backend_waits_for_its_pending_server(void **state)
{
    struct world *world = world_with_open_write();
    (void)state;
    world_delete(world, world_ref(INFRA, "loadbalancerbackends", "d", "x"));
    assert_release_waits_for_the_watch(world);
    world_free(world);
}

static void unlisted_backend_waits_for_its_pending_server(void **state)
{
    struct world *world = world_with_open_write();
    (void)state;
    world_edit(world, balancer_ref(), list_only_c);
    assert_release_waits_for_the_watch(world);
    world_free(world);
}

static void toggle_port(struct tt_object *backend)
{
    int64_t port = tt_json_mut_get_i64(backend->root, "spec.port", 0) == 80 ? 81 : 80;
    assert_true(
        tt_json_set(backend->doc, backend->root, "spec.port", yyjson_mut_sint(backend->doc, port)));
    assert_true(tt_json_set_str(backend->doc, backend->root, "spec.driftPolicy", TT_STR("Report")));
}

static void report_port(struct world *world, int port)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"servers\":[{\"name\":\"d.x\",\"address\":\"10.0.0.1:%d\","
                     "\"state\":\"Up\",\"weight\":100}]}",
                     port);
    world_end_effect(world, balancer_ref(), "watch", 0, json);
}

/* Reverts an update during its write, and reports the reverted port delay_ms after that write. */
static void assert_reason_after_revert(uint64_t delay_ms, const char *reason)
{
    struct world *world = world_with_open_write();
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    report_port(world, 80);
    for (unsigned i = 0; i < 2; i++) {
        world_edit(world, world_ref(INFRA, "loadbalancerbackends", "d", "x"), toggle_port);
        pass_time(world, 2000);
    }
    world_end_effect(world, balancer_ref(), "write", 0, "{}");
    add_backends(world); /* their write replaces the one that updated the server */
    pass_time(world, delay_ms);
    report_port(world, 81);
    assert_true(has_reason(world, "d", "x", reason));
    world_free(world);
}

static void update_that_is_reverted_in_flight_is_not_drift(void **state)
{
    (void)state;
    assert_reason_after_revert(2000, "Joining");
    assert_reason_after_revert(4000, "Drifted");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#define TARGET_GROUP                                                                               \
    "\"aws\":{\"credentialsSecretRef\":{\"namespace\":\"a\",\"name\":\"s\"},\"region\":\"r\","     \
    "\"targetGroupArn\":\"arn:aws:elasticloadbalancing:r:1:targetgroup/g/1\"}"
#define HAPROXY "\"server\":\"10.0.0.9:9999\",\"backend\":\"web\""

/* A LoadBalancer that lists one entry and observes `count` servers of the namespace `ns`. */
struct observed_balancer {
    const char *name, *listed, *spec, *ns;
    int count, maxconn;
};
static void add_observed_balancer(struct world *world, struct observed_balancer lb)
{
    TT_AUTO_BUF struct tt_buf result;
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"namespaces\":[\"%s\"],%s}}",
                     lb.name, lb.listed, lb.spec);
    world_create(world, INFRA "/v1", "LoadBalancer", "", json);
    world_settle(world);
    tt_buf_init(&result, TT_EFFECT_RESULT_SIZE_MAX);
    tt_buf_c(&result, "{\"servers\":[");
    for (int i = 0; i < lb.count; i++) {
        tt_buf_printf(&result, "%s{\"name\":\"%s.%d\"}", i > 0 ? "," : "", lb.ns, i);
    }
    tt_buf_printf(&result, "],\"maxconn\":%d}", lb.maxconn);
    world_end_effect(world, world_ref(INFRA, "loadbalancers", "", lb.name), "watch", 0, result.ptr);
}

static struct world *tenant_world(void)
{
    struct world *world = world_new();
    world_add(world, tt_balancer_controller_new());
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"a\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    return world;
}

/* Adds two backends of the tenant to "lb", asserts the second one's reason, and frees the world. */
static void assert_second_backend(struct world *world, const char *reason)
{
    add_backends(world);
    world_create(world, INFRA "/v1", "LoadBalancerBackend", "a",
                 "{\"metadata\":{\"name\":\"y\"},\"spec\":{\"loadBalancer\":\"lb\","
                 "\"address\":\"10.0.0.2\",\"port\":80}}");
    world_settle(world);
    assert_true(has_reason(world, "a", "x", "Joining"));
    assert_true(has_reason(world, "a", "y", reason));
    world_free(world);
}

/* Asserts the reason of a tenant's 38th backend in a LoadBalancer that lists one entry. */
static void assert_last_server(const char *listed, const char *spec, int maxconn,
                               const char *reason)
{
    struct world *world = tenant_world();
    add_observed_balancer(world, (struct observed_balancer){"lb", listed, spec, "a", 36, maxconn});
    assert_second_backend(world, reason);
}

/* Asserts the reason of a tenant's second backend if another LoadBalancer has `count` servers. */
static void assert_beside(const char *spec, const char *ns, int count, const char *reason)
{
    struct world *world = tenant_world();
    add_observed_balancer(world, (struct observed_balancer){"other", ns, spec, ns, count, 50});
    add_observed_balancer(world, (struct observed_balancer){"lb", "*", HAPROXY, "a", 0, 50});
    assert_second_backend(world, reason);
}

static void tenant_gets_a_share_of_a_common_target_group(void **state)
{
    (void)state;
    assert_last_server("*", TARGET_GROUP, 0, "Refused");
    assert_last_server("a", TARGET_GROUP, 0, "Joining");
}

static void tenant_gets_a_share_of_the_sockets_of_a_common_haproxy(void **state)
{
    (void)state;
    assert_last_server("*", HAPROXY, 50, "Refused");
    assert_last_server("*", HAPROXY, 52, "Joining");
    assert_last_server("a", HAPROXY, 50, "Refused");
}

static void share_of_sockets_covers_all_balancers_of_a_haproxy(void **state)
{
    const char *same = "\"server\":\"10.0.0.9:9999\",\"backend\":\"api\"";
    (void)state;
    assert_beside(same, "a", 36, "Refused");
    assert_beside(same, "b", 36, "Joining");
    assert_beside(same, "b", 48, "Refused");
    assert_beside("\"server\":\"10.0.0.8:9999\",\"backend\":\"web\"", "a", 36, "Joining");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tenant_gets_a_share_of_a_common_target_group),
        cmocka_unit_test(tenant_gets_a_share_of_the_sockets_of_a_common_haproxy),
        cmocka_unit_test(share_of_sockets_covers_all_balancers_of_a_haproxy),
        cmocka_unit_test(effects_that_ended_in_the_future_delay_nothing),
        cmocka_unit_test(large_rejected_backends_do_not_block_the_others),
        cmocka_unit_test(large_allowed_backends_are_updated_in_several_passes),
        cmocka_unit_test(conflicts_of_one_namespace_do_not_block_others),
        cmocka_unit_test(unchanged_backends_take_no_memory_of_the_pass),
        cmocka_unit_test(servers_are_divided_among_namespaces),
        cmocka_unit_test(commands_of_a_write_are_divided_among_namespaces),
        cmocka_unit_test(commands_have_canonical_addresses),
        cmocka_unit_test(addresses_of_the_haproxy_host_are_rejected),
        cmocka_unit_test(unlisted_namespace_is_scanned_only_until_its_servers_are_removed),
        cmocka_unit_test(missing_balancer_causes_no_scan),
        cmocka_unit_test(backends_of_a_force_deleted_balancer_are_released),
        cmocka_unit_test(release_conflicts_with_the_creation_of_the_balancer),
        cmocka_unit_test(deleted_backend_waits_for_its_pending_server),
        cmocka_unit_test(unlisted_backend_waits_for_its_pending_server),
        cmocka_unit_test(update_that_is_reverted_in_flight_is_not_drift),
        TEST(downtime_restarts_a_drain),
        TEST(downtime_does_not_abandon_a_balancer),
        TEST(lost_balancer_does_not_block_deletion_forever),
        TEST(deletion_waits_for_a_briefly_unreachable_balancer)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
