/* Tests the assignment of external addresses to Services of type LoadBalancer. */
#include "lib/json/build.h"
#include "model/kinds/core/dedicated_node.h"
#include "reconciler/containers/containers.h"
#include "reconciler/engine/backpressure/backpressure.h"
#include "store/write_rate.h"
#include "tests/unit/reconciler/large.h"
#include "tests/unit/reconciler/settle.h"

enum { LARGE_SIZE = 8 << 10 };

static void set_node_status(struct tt_object *node, const char *ready)
{
    assert_true(tt_json_set(
        node->doc, node->root, "status",
        TT_JSON_BUILD(node->doc,
                      "{conditions: [{type: %, status: %}], addresses: [{type: %, address: %}]}",
                      TT_IN("Ready"), TT_IN(ready), TT_IN("InternalIP"), TT_IN("192.0.2.1"))));
}

static void start_node(struct tt_object *node)
{
    set_node_status(node, "True");
}

static void fail_node(struct tt_object *node)
{
    set_node_status(node, "Unknown");
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_service_balancer_controller_new());
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"n\"}}");
    world_edit(world, world_ref("", "nodes", "", "n"), start_node);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void add_service(struct world *world, const char *ns, const char *name, const char *more)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"type\":\"LoadBalancer\","
                     "\"ports\":[{\"port\":8080}]%s}}",
                     name, more);
    world_create(world, "v1", "Service", ns, json);
}

static void add_pool(struct world *world)
{
    world_create(world, "network.tutti.dev/v1", "AddressPool", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"namespaces\":[\"a\"],"
                 "\"addresses\":[\"192.0.2.0/30\",\"198.51.100.1-198.51.101.9\"]}}");
}

/* Settles the world, and asserts the Service's reason and first address, separated by a space. */
static void expect(struct world *world, const char *ns, const char *name, const char *expected)
{
    const struct tt_object_ref ref = world_ref("", "services", ns, name);
    struct tt_view view;
    world_observe(world);
    world->now_ms += 1000; /* changes are batched */
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    yyjson_val *condition = yyjson_arr_get_first(tt_json_get(view.root, "status.conditions"));
    yyjson_val *entry = yyjson_arr_get_first(tt_json_get(view.root, "status.loadBalancer.ingress"));
    TT_AUTO_FREE char *actual =
        tt_xasprintf("%.*s %.*s", TT_STR_ARG(tt_json_get_str(condition, "reason")),
                     TT_STR_ARG(tt_json_get_str(entry, "ip")));
    assert_string_equal(actual, expected);
}

static void port_stays_with_its_service_while_no_node_is_ready(void **state)
{
    struct world *world = *state;
    add_service(world, "b", "old", "");
    expect(world, "b", "old", "NodeAddresses 192.0.2.1");
    world_edit(world, world_ref("", "nodes", "", "n"), fail_node);
    add_service(world, "a", "new", "");
    expect(world, "a", "new", "NoNodes ");
    world_edit(world, world_ref("", "nodes", "", "n"), start_node);
    expect(world, "a", "new", "PortUnavailable ");
    world_delete(world, world_ref("", "services", "b", "old"));
    expect(world, "a", "new", "NodeAddresses 192.0.2.1");
}

static void pool_serves_only_its_namespaces(void **state)
{
    struct world *world = *state;
    add_pool(world);
    add_service(world, "a", "z", "");
    expect(world, "a", "z", "AddressPool 192.0.2.2"); /* .0 is skipped, and .1 is the node */
    add_service(world, "a", "same", ",\"loadBalancerIP\":\"192.0.2.2\"");
    add_service(world, "a", "free", ",\"loadBalancerIP\":\"198.51.100.9\"");
    add_service(world, "b", "foreign", ",\"loadBalancerIP\":\"192.0.2.3\"");
    add_service(world, "a", "classed", ",\"loadBalancerClass\":\"example.com/other\"");
    expect(world, "a", "same", "AddressUnavailable ");
    expect(world, "a", "free", "AddressPool 198.51.100.9");
    expect(world, "b", "foreign", "AddressUnavailable ");
    expect(world, "a", "classed", " ");
    world_delete(world, world_ref("network.tutti.dev", "addresspools", "", "p"));
    expect(world, "a", "z", "NodeAddresses 192.0.2.1");
}

static void many_services_are_assigned_in_several_passes(void **state)
{
    struct world *world = *state;
    char name[16];
    add_pool(world);
    for (int i = 0; i < 260; i++) {
        (void)snprintf(name, sizeof name, "s%03d", i);
        add_service(world, "a", name, "");
    }
    expect(world, "a", "s259", "AddressPool 198.51.101.4");
}

static void assign_elsewhere(struct tt_object *service)
{
    assert_true(tt_json_set(service->doc, service->root, "status.loadBalancer.ingress",
                            TT_JSON_BUILD(service->doc, "[{ip: %}]", TT_IN("192.0.2.2"))));
}

static void address_of_another_controller_is_kept(void **state)
{
    struct world *world = *state;
    add_pool(world);
    add_service(world, "a", "other", "");
    world_edit(world, world_ref("", "services", "a", "other"), assign_elsewhere);
    add_service(world, "a", "own", "");
    expect(world, "a", "other", " 192.0.2.2");
    expect(world, "a", "own", "AddressPool 192.0.2.3");
}

static void large_endpoints_do_not_block_other_namespaces(void **state)
{
    struct world *world = *state;
    for (int i = 0; i < 100; i++) {
        TT_AUTO_FREE char *endpoints = tt_xasprintf(
            "{\"metadata\":{\"name\":\"s%d\",\"annotations\":{\"a\":\"%250000d\"}}}", i, 0);
        TT_AUTO_FREE char *service =
            tt_xasprintf("{\"metadata\":{\"name\":\"s%d\"},\"spec\":{\"type\":\"LoadBalancer\","
                         "\"externalTrafficPolicy\":\"Local\",\"ports\":[{\"port\":%d}]}}",
                         i, 2000 + i);
        world_create(world, "v1", "Endpoints", "a", endpoints);
        world_create(world, "v1", "Service", "a", service);
    }
    add_service(world, "b", "web", "");
    expect(world, "b", "web", "NodeAddresses 192.0.2.1");
}

static void start_second_node(struct tt_object *node)
{
    start_node(node);
    yyjson_mut_val *entry = yyjson_mut_arr_get(tt_json_mut_get(node->root, "status.addresses"), 0);
    assert_true(tt_json_set_str(node->doc, entry, "address", TT_STR("192.0.2.2")));
}

static void dedicated_node_is_listed_only_for_its_namespace(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Node", "",
                 "{\"metadata\":{\"name\":\"first\",\"labels\":{\"" TT_DEDICATED_LABEL
                 "\":\"a\"}}}");
    world_edit(world, world_ref("", "nodes", "", "first"), start_second_node);
    add_service(world, "b", "s", "");
    expect(world, "b", "s", "NodeAddresses 192.0.2.1");
    world_edit(world, world_ref("", "nodes", "", "n"), fail_node);
    expect(world, "b", "s", "NoNodes 192.0.2.1");
    world_delete(world, world_ref("", "services", "b", "s"));
    add_service(world, "a", "s", "");
    expect(world, "a", "s", "NodeAddresses 192.0.2.2");
}

static void endpoints_are_read_up_to_a_limit_per_namespace(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"o\"}}");
    world_edit(world, world_ref("", "nodes", "", "o"), start_second_node);
    for (int i = 10; i <= 50; i++) {
        TT_AUTO_FREE char *endpoints = tt_xasprintf(
            "{\"metadata\":{\"name\":\"s%d\",\"annotations\":{\"a\":\"%250000d\"}},\"subsets\":"
            "[{\"addresses\":[{\"ip\":\"10.0.0.1\",\"nodeName\":\"o\"}]}]}",
            i, 0);
        TT_AUTO_FREE char *service =
            tt_xasprintf("{\"metadata\":{\"name\":\"s%d\"},\"spec\":{\"type\":\"LoadBalancer\","
                         "\"externalTrafficPolicy\":\"Local\",\"ports\":[{\"port\":%d}]}}",
                         i, 2000 + i);
        world_create(world, "v1", "Endpoints", i < 50 ? "a" : "b", endpoints);
        world_create(world, "v1", "Service", i < 50 ? "a" : "b", service);
    }
    expect(world, "a", "s10", "NodeAddresses 192.0.2.2");
    expect(world, "a", "s49", "NodeAddresses 192.0.2.1");
    expect(world, "b", "s50", "NodeAddresses 192.0.2.2");
}

static void namespace_whose_writes_conflict_loses_its_turn(void **state)
{
    struct world *world = *state;
    struct tt_controller *controller = tt_service_balancer_controller_new();
    add_service(world, "a", "web", ",\"loadBalancerIP\":\"192.0.2.2\"");
    add_service(world, "b", "web", "");
    for (int i = 0; i < 3; i++) { /* no pass is committed */
        TT_AUTO(tt_pass) pass = world_pass(world);
        int r = controller->reconcile(controller, pass, TT_STR("all"), NULL);
        assert_true(r == TT_OK || r == TT_EBUSY);
        assert_int_equal(pass->write_count, 2);
        assert_true(tt_str_ends(pass->writes[1].key, i == 1 ? TT_STR("/b/web") : TT_STR("/a/web")));
    }
    tt_controller_free(controller);
}

static void enlarge(struct tt_object *service)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%0*d", LARGE_SIZE, 0);
    assert_true(
        tt_json_set_str(service->doc, service->root, "metadata.annotations.a", tt_str_c(text)));
}

static void request_address(struct tt_object *service)
{
    assert_true(
        tt_json_set_str(service->doc, service->root, "spec.loadBalancerIP", TT_STR("192.0.2.3")));
}

static void large_services_are_assigned_like_others(void **state)
{
    struct world *world = *state;
    const char *namespaces[] = {"a", "b", "c", "d"};
    add_pool(world);
    for (size_t i = 0; i < 4; i++) {
        add_service(world, namespaces[i], "web", i == 3 ? ",\"loadBalancerClass\":\"a.io/b\"" : "");
        world_edit(world, world_ref("", "services", namespaces[i], "web"), enlarge);
    }
    expect(world, "a", "web", "AddressPool 192.0.2.2");
    expect(world, "b", "web", "NodeAddresses 192.0.2.1");
    expect(world, "c", "web", "PortUnavailable ");
    expect(world, "d", "web", " ");
    world_edit(world, world_ref("", "services", "a", "web"), request_address);
    world_delete(world, world_ref("", "services", "b", "web"));
    expect(world, "a", "web", "AddressPool 192.0.2.3");
    expect(world, "c", "web", "NodeAddresses 192.0.2.1");
}

static void unchanged_large_service_is_not_parsed(void **state)
{
    struct world *world = world_new();
    struct tt_controller *controller = tt_service_balancer_controller_new();
    (void)state;
    add_service(world, "a", "web", ",\"loadBalancerClass\":\"a.io/b\"");
    world_edit(world, world_ref("", "services", "a", "web"), enlarge);
    for (int i = 0; i < 2; i++) {
        TT_AUTO(tt_pass) pass = world_pass(world);
        assert_int_equal(controller->reconcile(controller, pass, TT_STR("all"), NULL), TT_OK);
        assert_int_equal(pass->peeked != NULL, i == 0);
    }
    tt_controller_free(controller);
    world_free(world);
}

static void add_tenant(struct world *world)
{
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"a\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
}

static void add_second_tenant(struct world *world)
{
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"b\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
}

static void remove_tenants(struct tt_object *ns)
{
    assert_true(tt_json_remove_path(ns->root, "metadata.annotations"));
}

static void tenant_gets_a_share_of_a_common_pool(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    world_create(
        world, "network.tutti.dev/v1", "AddressPool", "",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"addresses\":[\"192.0.2.0-192.0.2.9\"]}}");
    for (char name[] = "a"; name[0] < 'h'; name[0]++) {
        add_service(world, "a", name, "");
    }
    add_service(world, "a", "named", ",\"loadBalancerIP\":\"192.0.2.9\"");
    expect(world, "a", "f", "AddressPool 192.0.2.7"); /* 6 of the 8 that the node leaves */
    expect(world, "a", "g", "PoolExhausted ");
    expect(world, "a", "named", "AddressUnavailable ");
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "AddressPool 192.0.2.8");
    expect(world, "a", "f", "AddressPool 192.0.2.7"); /* although the share has shrunk */
    world_edit(world, world_ref("", "namespaces", "", "a"), remove_tenants);
    expect(world, "a", "g", "AddressPool 192.0.2.9");
}

static void tenant_can_use_all_of_its_own_pool(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    world_create(world, "network.tutti.dev/v1", "AddressPool", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"namespaces\":[\"a\"],"
                 "\"addresses\":[\"192.0.2.2/31\"]}}");
    add_service(world, "a", "x", "");
    add_service(world, "a", "y", "");
    expect(world, "a", "y", "AddressPool 192.0.2.3");
}

static void tenant_gets_a_limited_number_of_ports(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    for (int i = 0; i < 128; i++) {
        TT_AUTO_FREE char *service =
            tt_xasprintf("{\"metadata\":{\"name\":\"s%03d\"},\"spec\":{\"type\":\"LoadBalancer\","
                         "\"ports\":[{\"port\":%d}]}}",
                         i, 2000 + i);
        world_create(world, "v1", "Service", "a", service);
    }
    add_service(world, "a", "z", "");
    expect(world, "a", "s127", "NodeAddresses 192.0.2.1");
    expect(world, "a", "z", "PortLimitExceeded ");
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "NodeAddresses 192.0.2.1");
}

static void delete_service(struct world *world, const char *ns, const char *name)
{
    world_delete(world, world_ref("", "services", ns, name));
}

/* Replaces the controller, as a change of the leader does. */
static void restart(struct world *world)
{
    tt_controller_free(world->controllers[0]);
    world->controllers[0] = tt_service_balancer_controller_new();
    world_edit(world, world_ref("", "nodes", "", "n"), fail_node);
    world_edit(world, world_ref("", "nodes", "", "n"), start_node);
    assert_true(tt_key_queue_add(world->queues[0], TT_STR("*/all"), world->now_ms));
}

static void released_port_is_reserved_for_ten_minutes(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "NodeAddresses 192.0.2.1");
    add_service(world, "a", "waiting", "");
    delete_service(world, "b", "x");
    expect(world, "a", "waiting", "PortUnavailable ");
    add_service(world, "b", "y", "");
    expect(world, "b", "y", "NodeAddresses 192.0.2.1");

    world->now_ms += 300000; /* the second release starts a new grace period */
    delete_service(world, "b", "y");
    expect(world, "a", "waiting", "PortUnavailable ");
    restart(world);
    world->now_ms += 590000;
    expect(world, "a", "waiting", "PortUnavailable ");
    world->now_ms += 10000;
    expect(world, "a", "waiting", "NodeAddresses 192.0.2.1");

    delete_service(world, "a", "waiting");
    add_service(world, "b", "z", ""); /* a namespace without tenants does not wait */
    expect(world, "b", "z", "NodeAddresses 192.0.2.1");
}

static void new_term_discards_the_holders_of_an_earlier_one(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "NodeAddresses 192.0.2.1");
    delete_service(world, "b", "x"); /* under another leader, possibly hours ago */
    world->term += 2;
    add_service(world, "a", "new", "");
    expect(world, "a", "new", "NodeAddresses 192.0.2.1");
}

static void add_common_pool(struct world *world)
{
    world_create(
        world, "network.tutti.dev/v1", "AddressPool", "",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"addresses\":[\"192.0.2.2-192.0.2.9\"]}}");
}

static void released_address_is_reserved(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    add_common_pool(world);
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "AddressPool 192.0.2.2");
    delete_service(world, "b", "x");
    add_service(world, "a", "any", "");
    add_service(world, "a", "named", ",\"loadBalancerIP\":\"192.0.2.2\"");
    expect(world, "a", "any", "AddressPool 192.0.2.3");
    expect(world, "a", "named", "AddressUnavailable ");
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "AddressPool 192.0.2.2");
}

static void new_address_ends_a_tenants_reservation(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    add_common_pool(world);
    for (int last = 2; last <= 9; last++) {
        TT_AUTO_FREE char *request = tt_xasprintf(",\"loadBalancerIP\":\"192.0.2.%d\"", last);
        TT_AUTO_FREE char *expected = tt_xasprintf("AddressPool 192.0.2.%d", last);
        add_service(world, "a", "x", request);
        expect(world, "a", "x", expected);
        delete_service(world, "a", "x");
    }
    add_second_tenant(world);
    add_service(world, "b", "x", "");
    add_service(world, "b", "y", "");
    add_service(world, "b", "z", ",\"loadBalancerIP\":\"192.0.2.9\"");
    expect(world, "b", "x", "AddressPool 192.0.2.2");
    expect(world, "b", "y", "AddressPool 192.0.2.3");
    expect(world, "b", "z", "AddressUnavailable ");
}

static void tenant_keeps_its_reservations_while_it_has_room(void **state)
{
    struct world *world = *state;
    add_tenant(world);
    add_second_tenant(world);
    add_service(world, "a", "db", "");
    expect(world, "a", "db", "NodeAddresses 192.0.2.1");
    delete_service(world, "a", "db");
    add_service(world, "b", "waiting", "");
    world_create(world, "v1", "Service", "a",
                 "{\"metadata\":{\"name\":\"api\"},\"spec\":{\"type\":\"LoadBalancer\","
                 "\"ports\":[{\"port\":9090}]}}");
    expect(world, "a", "api", "NodeAddresses 192.0.2.1");
    expect(world, "b", "waiting", "PortUnavailable ");

    delete_service(world, "b", "waiting");
    add_common_pool(world);
    add_service(world, "a", "x", ",\"loadBalancerIP\":\"192.0.2.7\"");
    expect(world, "a", "x", "AddressPool 192.0.2.7");
    delete_service(world, "a", "x");
    add_service(world, "a", "y", ",\"loadBalancerIP\":\"192.0.2.8\"");
    expect(world, "a", "y", "AddressPool 192.0.2.8");
    add_service(world, "a", "x", "");
    expect(world, "a", "x", "AddressPool 192.0.2.7"); /* although lower addresses are free */
}

static void namespace_beyond_its_write_rate_waits_for_its_addresses(void **state)
{
    struct world *world = *state;
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_write_charge charge = {.account = backpressure_shared_account(TT_STR("a")),
                                           .bytes = TT_WRITE_BURST_MS + 10000,
                                           .bytes_per_second = 1000,
                                           .now_ms = pass->monotonic_ms};
    tt_write_rate_charge(pass->version, charge);
    add_pool(world);
    add_service(world, "a", "x", "");
    add_service(world, "b", "x", "");
    expect(world, "a", "x", " ");
    expect(world, "b", "x", "NodeAddresses 192.0.2.1");
    world->now_ms += 10000;
    expect(world, "a", "x", "AddressPool 192.0.2.2");
}

static void service_without_room_for_its_status_does_not_block_others(void **state)
{
    struct world *world = *state;
    add_pool(world);
    static const char *const names[] = {"x", "y", "z"};
    for (size_t i = 0; i < 3; i++) {
        add_service(world, "a", names[i], "");
        world_edit(world, world_ref("", "services", "a", names[i]), large_fill);
    }
    add_service(world, "b", "x", "");
    expect(world, "b", "x", "NodeAddresses 192.0.2.1");
    assert_true(world_has_event(world, "Service/x Warning SyncLoadBalancerFailed"));
    assert_false(world_has_event(world, "Service/z Warning SyncLoadBalancerFailed"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(service_without_room_for_its_status_does_not_block_others),
        TEST(port_stays_with_its_service_while_no_node_is_ready),
        TEST(dedicated_node_is_listed_only_for_its_namespace),
        TEST(pool_serves_only_its_namespaces),
        TEST(tenant_gets_a_share_of_a_common_pool),
        TEST(tenant_can_use_all_of_its_own_pool),
        TEST(tenant_gets_a_limited_number_of_ports),
        TEST(released_port_is_reserved_for_ten_minutes),
        TEST(new_term_discards_the_holders_of_an_earlier_one),
        TEST(released_address_is_reserved),
        TEST(new_address_ends_a_tenants_reservation),
        TEST(tenant_keeps_its_reservations_while_it_has_room),
        TEST(namespace_beyond_its_write_rate_waits_for_its_addresses),
        TEST(many_services_are_assigned_in_several_passes),
        TEST(address_of_another_controller_is_kept),
        TEST(large_endpoints_do_not_block_other_namespaces),
        TEST(endpoints_are_read_up_to_a_limit_per_namespace),
        TEST(namespace_whose_writes_conflict_loses_its_turn),
        TEST(large_services_are_assigned_like_others),
        cmocka_unit_test(unchanged_large_service_is_not_parsed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
