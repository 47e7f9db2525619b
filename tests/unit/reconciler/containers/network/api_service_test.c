/* Tests the Service `kubernetes`, which is created automatically and lets clients find the API
 * servers. */
#include "reconciler/containers/containers.h"
#include "store/proposer.h"
#include "tests/unit/reconciler/settle.h"

static const struct tt_object_ref slice_ref = {
    {"discovery.k8s.io", 16}, {"endpointslices", 14}, {"default", 7}, {"kubernetes", 10}};

struct servers {
    struct tt_cluster base;          /* must be first; queried by the controller */
    struct tt_cluster_status status; /* returned to the controller */
    struct world *world;             /* owned */
};

static void get_status(struct tt_cluster *base, struct tt_cluster_status *ret_status)
{
    *ret_status = TT_CONTAINER_OF(base, struct servers, base)->status;
}

static void add_server(struct servers *servers, const char *api_address)
{
    struct tt_member *member = &servers->status.members[servers->status.member_count++];
    member->id = servers->status.member_count;
    (void)snprintf(member->api_address, sizeof member->api_address, "%s", api_address);
}

static int setup(void **state)
{
    struct servers *servers = TT_NEW(struct servers);
    servers->base.status = get_status;
    servers->status.self_id = 1;
    servers->world = world_new();
    world_add(servers->world, tt_api_service_controller_new(&servers->base));
    *state = servers;
    return 0;
}

static int teardown(void **state)
{
    struct servers *servers = *state;
    world_free(servers->world);
    tt_free(servers);
    return 0;
}

/* Asserts that the field at `path` serializes to `expected`. */
static void assert_member(struct world *world, struct tt_object_ref ref, const char *path,
                          const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    tt_json_write(&text, tt_json_get(view.root, path));
    assert_true(tt_str_eq_c(tt_buf_view(&text), expected));
    tt_pass_free(pass);
}

static void service_has_its_cluster_ip_and_the_servers(void **state)
{
    struct servers *servers = *state;
    struct world *world = servers->world;
    add_server(servers, "10.0.0.1:6443");
    add_server(servers, "10.0.0.2:6443");
    add_server(servers, "10.0.0.3:7443"); /* skipped: a slice has only one port */
    add_server(servers, "s4.example:6443");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"default\"}}");
    world_settle(world);
    assert_member(world, world_ref("", "services", "default", "kubernetes"), "spec.clusterIP",
                  "\"10.96.0.1\"");
    assert_member(world, world_ref("", "endpoints", "default", "kubernetes"), "subsets",
                  "[{\"addresses\":[{\"ip\":\"10.0.0.1\"},{\"ip\":\"10.0.0.2\"}],\"ports\":[{"
                  "\"name\":\"https\",\"port\":6443,\"protocol\":\"TCP\"}]}]");
    assert_member(world, slice_ref, "ports",
                  "[{\"name\":\"https\",\"port\":6443,\"protocol\":\"TCP\"}]");
}

static void service_is_recreated_and_tracks_members(void **state)
{
    struct servers *servers = *state;
    struct world *world = servers->world;
    const struct tt_object_ref service = world_ref("", "services", "default", "kubernetes");
    add_server(servers, "10.0.0.1:6443");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"default\"}}");
    world_settle(world);
    add_server(servers, "10.0.0.2:6443");
    world_delete(world, service);
    world_settle(world);
    assert_member(world, service, "spec.clusterIP", "\"10.96.0.1\"");
    assert_member(world, world_ref("", "endpoints", "default", "kubernetes"), "subsets",
                  "[{\"addresses\":[{\"ip\":\"10.0.0.1\"},{\"ip\":\"10.0.0.2\"}],\"ports\":[{"
                  "\"name\":\"https\",\"port\":6443,\"protocol\":\"TCP\"}]}]");
}

/* Loopback addresses are not valid endpoints, so a single-machine cluster has only the Service. */
static void loopback_servers_are_not_endpoints(void **state)
{
    struct servers *servers = *state;
    struct world *world = servers->world;
    const struct tt_object_ref endpoints = world_ref("", "endpoints", "default", "kubernetes");
    struct tt_view view;
    add_server(servers, "127.0.0.1:6443");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"default\"}}");
    world_settle(world);
    assert_member(world, world_ref("", "services", "default", "kubernetes"), "spec.clusterIP",
                  "\"10.96.0.1\"");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &endpoints, &view, NULL), 0);
    assert_null(view.item);
    tt_pass_free(pass);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(service_has_its_cluster_ip_and_the_servers, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(service_is_recreated_and_tracks_members, setup, teardown),
        cmocka_unit_test_setup_teardown(loopback_servers_are_not_endpoints, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
