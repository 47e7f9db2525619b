/* A Server and its FirewallRules in a world of their own, where the test plays the provider, and
 * somebody whose hands change machines. */
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/outcome.h"

#define INFRA     "infra.tutti.dev"
#define MADE      "{\"address\":\"10.0.0.1\",\"created\":true,\"firewall\":true,\"looks\":true}"
#define GONE      "{\"down\":\"it is gone\"}"
#define RULE_A    "{\"rule\":\"a/d124acc5c57f87d6\",\"protocol\":\"TCP\",\"ports\":[1]}"
#define RULE_B    "{\"rule\":\"b/338b51d5c6f2395b\",\"protocol\":\"TCP\",\"ports\":[2]}"
#define TWO       "a/8c2c700f55d26a14"
#define RULE_TWO  "{\"rule\":\"" TWO "\",\"protocol\":\"TCP\",\"ports\":[1,4]}"
#define LEFT(net) "{\"rule\":\"" TWO "\",\"protocol\":\"TCP\",\"ports\":[1],\"from\":[\"" net "\"]}"
#define LEFT_V4   LEFT("0.0.0.0/0")
#define LEFT_V6   LEFT("::/0")
enum { LOOK_MS = 31000 }; /* longer than an answer is good for */

static struct tt_object_ref server_ref(void)
{
    return world_ref(INFRA, "servers", "default", "one");
}

static struct tt_object_ref rule_ref(const char *name)
{
    return world_ref(INFRA, "firewallrules", "default", name);
}

/* Others' changes of the machine and of rule a stay; rule b is put back. */
static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_server_controller_new());
    world_add(world, tt_firewall_controller_new());
    world_create(world, INFRA "/v1", "FirewallRule", "default",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"servers\":{},\"ports\":[1],"
                 "\"driftPolicy\":\"Report\"}}");
    world_create(world, INFRA "/v1", "FirewallRule", "default",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"servers\":{},\"ports\":[2]}}");
    world_create(world, INFRA "/v1", "Server", "default",
                 "{\"metadata\":{\"name\":\"one\"},\"spec\":{\"provider\":\"p\",\"driftPolicy\":"
                 "\"Report\"}}");
    world_settle(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void assert_says(struct world *world, struct tt_object_ref ref, const char *reason)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_str said = tt_json_get_str(tt_view_condition(&view, "Ready"), "reason");
    if (!tt_str_eq_c(said, reason)) {
        fail_msg("%.*s says %.*s, not %s", TT_STR_ARG(ref.name), TT_STR_ARG(said), reason);
    }
    tt_pass_free(pass);
}

/* The run that is under way: what is asked, and the firewall that it is told; NULL: any. */
static void assert_runs(struct world *world, const char *what, const char *firewall)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_effect_row run = world_effect(pass, server_ref(), "run");
    TT_AUTO_BUF struct tt_buf told;
    tt_buf_init(&told, TT_OBJECT_SIZE_MAX);
    assert_true(tt_str_eq_c(tt_json_get_str(run.request, "do"), what));
    tt_json_write(&told, tt_json_get(run.request, "input.firewall"));
    if (firewall != NULL && !tt_str_eq_c(tt_buf_view(&told), firewall)) {
        fail_msg("it is told %.*s, not %s", TT_STR_ARG(tt_buf_view(&told)), firewall);
    }
    tt_pass_free(pass);
}

static void end(struct world *world, int code, const char *result)
{
    world_end_effect(world, server_ref(), "run", code, result);
}

static void look(struct world *world)
{
    world->now_ms += LOOK_MS;
    world_settle(world);
    assert_runs(world, "look", NULL);
}

static bool has_turn(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = server_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    bool has = tt_view_str(&view, "status.repairTime").len > 0;
    tt_pass_free(pass);
    return has;
}

static void set_port(struct tt_object *rule)
{
    yyjson_mut_val *ports = yyjson_mut_arr(rule->doc);
    assert_true(
        yyjson_mut_arr_add_sint(rule->doc, ports, 3) &&
        tt_json_set(rule->doc, rule->root, "spec.ports", ports) &&
        tt_json_set(rule->doc, rule->root, "metadata.generation", yyjson_mut_sint(rule->doc, 2)));
}

static void a_rule_that_others_have_removed_stays_away_when_another_is_put_back(void **state)
{
    struct world *world = *state;
    assert_runs(world, "apply", "[" RULE_A "," RULE_B "]");
    end(world, TT_OK, MADE);
    assert_says(world, rule_ref("a"), "Enforced");
    look(world);
    end(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[]}");
    assert_says(world, rule_ref("a"), "Drifted");
    assert_runs(world, "apply", "[" RULE_B "]");
    assert_true(has_turn(world));
    end(world, TT_OK, MADE);
    assert_false(has_turn(world));
    assert_says(world, rule_ref("a"), "Drifted");
    assert_says(world, rule_ref("b"), "Enforced");
    world_edit(world, rule_ref("a"), set_port);
    world_settle(world);
    assert_runs(world, "apply",
                "[{\"rule\":\"a/f87fa5ff13c192ff\",\"protocol\":\"TCP\",\"ports\":[3]}," RULE_B
                "]");
    end(world, TT_OK, MADE);
    assert_says(world, rule_ref("a"), "Enforced");
}

static void set_two_ports(struct tt_object *rule)
{
    yyjson_mut_val *ports = yyjson_mut_arr(rule->doc);
    assert_true(
        yyjson_mut_arr_add_sint(rule->doc, ports, 1) &&
        yyjson_mut_arr_add_sint(rule->doc, ports, 4) &&
        tt_json_set(rule->doc, rule->root, "spec.ports", ports) &&
        tt_json_set(rule->doc, rule->root, "metadata.generation", yyjson_mut_sint(rule->doc, 2)));
}

static void set_report(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "spec.driftPolicy", TT_STR("Report")) &&
                tt_json_set(object->doc, object->root, "metadata.generation",
                            yyjson_mut_sint(object->doc, 3)));
}

static void set_repair(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "spec.driftPolicy", TT_STR("Repair")) &&
                tt_json_set(object->doc, object->root, "metadata.generation",
                            yyjson_mut_sint(object->doc, 4)));
}

/* The server itself is put back: what is left of the rule is the rule's, and none of its drift. */
static void what_is_left_of_a_rule_stays_open(void **state)
{
    struct world *world = *state;
    end(world, TT_OK, MADE);
    world_edit(world, server_ref(), set_repair);
    world_edit(world, rule_ref("a"), set_two_ports);
    world_settle(world);
    assert_runs(world, "apply", "[" RULE_TWO "," RULE_B "]");
    end(world, TT_OK, MADE);
    for (int i = 0; i < 3; i++) {
        look(world);
        assert_runs(world, "look", "[" RULE_TWO "," RULE_B "]");
        end(world, TT_OK,
            "{\"address\":\"10.0.0.1\",\"firewall\":[" LEFT_V4 "," LEFT_V6 "," RULE_B "]}");
        assert_says(world, rule_ref("a"), "Drifted");
        assert_says(world, server_ref(), "Running");
        assert_false(has_turn(world));
    }
    look(world); /* rule b has gone: it comes back, and rule a stays as it is */
    end(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" LEFT_V4 "," LEFT_V6 "]}");
    assert_runs(world, "apply", "[" LEFT_V4 "," LEFT_V6 "," RULE_B "]");
}

static void a_policy_is_no_wish_for_a_firewall(void **state)
{
    struct world *world = *state;
    end(world, TT_OK, MADE);
    world_edit(world, rule_ref("b"), set_report);
    look(world); /* nothing ran before */
    end(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" RULE_A "]}");
    assert_says(world, rule_ref("b"), "Drifted");
    world_edit(world, rule_ref("b"), set_repair);
    world_settle(world);
    assert_runs(world, "apply", "[" RULE_A "," RULE_B "]");
    assert_true(has_turn(world));
}

static void a_firewall_that_is_gone_is_the_servers_drift(void **state)
{
    struct world *world = *state;
    end(world, TT_OK, MADE);
    world_edit(world, rule_ref("b"), set_report);
    world_edit(world, server_ref(), set_repair);
    look(world);
    end(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":null}");
    assert_runs(world, "apply", "[" RULE_A "," RULE_B "]");
}

static void a_machine_that_others_have_ended_is_not_made_anew_for_a_rule(void **state)
{
    struct world *world = *state;
    end(world, TT_OK, MADE);
    look(world);
    end(world, TT_OK, GONE);
    assert_says(world, server_ref(), "Drifted");
    world_edit(world, rule_ref("b"), set_port);
    look(world);
    end(world, TT_EUNAVAILABLE, ""); /* which teaches nothing */
    assert_says(world, server_ref(), "Unreachable");
    look(world);
    end(world, TT_OK, GONE);
    assert_says(world, server_ref(), "Drifted");
    look(world);
    end(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" RULE_A "," RULE_B "]}");
    assert_runs(world, "apply", /* it is back, and gets the rule */
                "[" RULE_A
                ",{\"rule\":\"b/f87fa5ff13c192ff\",\"protocol\":\"TCP\",\"ports\":[3]}]");
}

/* Nothing was learnt of the machine, which a pool would otherwise replace. */
static void a_run_that_hangs_says_nothing_of_a_machine_that_ran(void **state)
{
    struct world *world = *state;
    end(world, TT_ETIMEOUT, ""); /* there is none for certain */
    assert_says(world, server_ref(), "CreateFailed");
    world->now_ms += LOOK_MS;
    world_settle(world);
    end(world, TT_OK, MADE);
    for (int i = 0; i < 2; i++) {
        world_edit(world, rule_ref("b"), i == 0 ? set_port : set_two_ports);
        world_settle(world);
        assert_runs(world, "apply", NULL);
        end(world, TT_ETIMEOUT, i == 0 ? "" : "{}"); /* it has said that it failed */
        assert_says(world, server_ref(), i == 0 ? "Unreachable" : "CreateFailed");
    }
}

static void a_provider_that_cannot_look_is_left_alone(void **state)
{
    struct world *world = *state;
    end(world, TT_OK, "{\"address\":\"10.0.0.1\",\"created\":true}");
    assert_says(world, server_ref(), "Running");
    world->now_ms += LOOK_MS;
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = server_ref();
    struct tt_effect_row run;
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_effect_get(pass, &view, "run", &run, NULL), 0);
    assert_int_equal(run.state, TT_EFFECT_DONE);
    tt_pass_free(pass);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_rule_that_others_have_removed_stays_away_when_another_is_put_back),
        TEST(what_is_left_of_a_rule_stays_open),
        TEST(a_policy_is_no_wish_for_a_firewall),
        TEST(a_firewall_that_is_gone_is_the_servers_drift),
        TEST(a_machine_that_others_have_ended_is_not_made_anew_for_a_rule),
        TEST(a_run_that_hangs_says_nothing_of_a_machine_that_ran),
        TEST(a_provider_that_cannot_look_is_left_alone)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
