/* Tests which servers a FirewallRule reports as selected. */
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/settle.h"

#define INFRA "infra.tutti.dev"
enum { MANY = 80, TEXT_SIZE = 256 };

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_firewall_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* A pass would exceed its memory limit if it allocated for each pair of a rule and a server. */
static void many_rules_select_many_servers(void **state)
{
    struct world *world = *state;
    char text[TEXT_SIZE];
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"s%d\",\"labels\":{\"a\":\"b\"}},\"spec\":{"
                       "\"provider\":\"p\"}}",
                       i);
        world_create(world, INFRA "/v1", "Server", "default", text);
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"r%d\"},\"spec\":{\"servers\":{\"matchLabels\":{"
                       "\"a\":\"b\"}},\"ports\":[%d]}}",
                       i, i + 1);
        world_create(world, INFRA "/v1", "FirewallRule", "default", text);
    }
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    for (int i = 0; i < MANY; i++) {
        struct tt_view view;
        (void)snprintf(text, sizeof text, "r%d", i);
        const struct tt_object_ref ref = world_ref(INFRA, "firewallrules", "default", text);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        assert_int_equal(tt_view_i64(&view, "status.servers", 0), MANY);
    }
    tt_pass_free(pass);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(many_rules_select_many_servers, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
