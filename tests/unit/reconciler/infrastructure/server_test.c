/* Tests a Server and its FirewallRules. The test acts as the provider and simulates external
 * changes to the machine. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "store/usage.h"
#include "tests/unit/reconciler/capacity.h"

#define INFRA      "infra.tutti.dev"
#define CREATED    "{\"address\":\"10.0.0.1\",\"created\":true,\"firewall\":true,\"looks\":true}"
#define TERMINATED "{\"down\":\"it is gone\"}"
#define RULE_A     "{\"rule\":\"a/d124acc5c57f87d6\",\"protocol\":\"TCP\",\"ports\":[1]}"
#define RULE_B     "{\"rule\":\"b/338b51d5c6f2395b\",\"protocol\":\"TCP\",\"ports\":[2]}"
#define TWO        "a/8c2c700f55d26a14"
#define RULE_TWO   "{\"rule\":\"" TWO "\",\"protocol\":\"TCP\",\"ports\":[1,4]}"
#define LEFT(net)                                                                                  \
    "{\"rule\":\"" TWO "\",\"protocol\":\"TCP\",\"ports\":[1],"                                    \
    "\"from\":[\"" net "\"]}"
#define LEFT_V4 LEFT("0.0.0.0/0")
#define LEFT_V6 LEFT("::/0")
enum { REFRESH_MS = 31000 }; /* longer than the refresh interval */

static struct tt_object_ref server_ref(void)
{
    return world_ref(INFRA, "servers", "default", "one");
}

static struct tt_object_ref rule_ref(const char *name)
{
    return world_ref(INFRA, "firewallrules", "default", name);
}

/* Drift of the machine and of rule a is only reported; drift of rule b is repaired. */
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

static void assert_reason(struct world *world, struct tt_object_ref ref, const char *reason)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_str actual = tt_json_get_str(tt_view_condition(&view, "Ready"), "reason");
    if (!tt_str_eq_c(actual, reason)) {
        fail_msg("%.*s has reason %.*s, expected %s", TT_STR_ARG(ref.name), TT_STR_ARG(actual),
                 reason);
    }
    tt_pass_free(pass);
}

/* Asserts the operation of the provider run in progress, and its firewall input unless `firewall`
 * is NULL. */
static void assert_runs(struct world *world, const char *operation, const char *firewall)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_effect_row run = world_effect(pass, server_ref(), "run");
    TT_AUTO_BUF struct tt_buf input;
    tt_buf_init(&input, TT_OBJECT_SIZE_MAX);
    assert_true(tt_str_eq_c(tt_json_get_str(run.request, "do"), operation));
    tt_json_write(&input, tt_json_get(run.request, "input.firewall"));
    if (firewall != NULL && !tt_str_eq_c(tt_buf_view(&input), firewall)) {
        fail_msg("the firewall input is %.*s, expected %s", TT_STR_ARG(tt_buf_view(&input)),
                 firewall);
    }
    tt_pass_free(pass);
}

static void end_run(struct world *world, int code, const char *result)
{
    world_end_effect(world, server_ref(), "run", code, result);
}

static void start_refresh(struct world *world)
{
    world->now_ms += REFRESH_MS;
    world_settle(world);
    assert_runs(world, "look", NULL);
}

static bool has_repair_slot(struct world *world)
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

static void repairing_one_rule_does_not_restore_another(void **state)
{
    struct world *world = *state;
    assert_runs(world, "apply", "[" RULE_A "," RULE_B "]");
    end_run(world, TT_OK, CREATED);
    assert_reason(world, rule_ref("a"), "Enforced");
    start_refresh(world);
    end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[]}");
    assert_reason(world, rule_ref("a"), "Drifted");
    assert_runs(world, "apply", "[" RULE_B "]");
    assert_true(has_repair_slot(world));
    end_run(world, TT_OK, CREATED);
    assert_false(has_repair_slot(world));
    assert_reason(world, rule_ref("a"), "Drifted");
    assert_reason(world, rule_ref("b"), "Enforced");
    world_edit(world, rule_ref("a"), set_port);
    world_settle(world);
    assert_runs(world, "apply",
                "[{\"rule\":\"a/f87fa5ff13c192ff\",\"protocol\":\"TCP\",\"ports\":[3]}," RULE_B
                "]");
    end_run(world, TT_OK, CREATED);
    assert_reason(world, rule_ref("a"), "Enforced");
}

/* Stores a selector that validation rejects, as an earlier version could. */
static void set_invalid_selector(struct tt_object *rule)
{
    set_port(rule);
    assert_true(tt_json_set_str(rule->doc, rule->root, "spec.servers.matchLabels.a", TT_STR("@")));
}

static void rule_with_an_invalid_selector_keeps_its_applied_version(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    world_edit(world, rule_ref("a"), set_invalid_selector);
    world_delete(world, rule_ref("b"));
    world_settle(world);
    assert_reason(world, rule_ref("a"), "InvalidSelector");
    assert_runs(world, "apply", "[" RULE_A "]");
    end_run(world, TT_OK, CREATED);
    assert_reason(world, server_ref(), "Running");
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

/* The Server's policy is repair, but a partly removed rule counts as drift of the rule, not of the
 * Server. */
static void remainder_of_a_drifted_rule_is_kept(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    world_edit(world, server_ref(), set_repair);
    world_edit(world, rule_ref("a"), set_two_ports);
    world_settle(world);
    assert_runs(world, "apply", "[" RULE_TWO "," RULE_B "]");
    end_run(world, TT_OK, CREATED);
    for (int i = 0; i < 3; i++) {
        start_refresh(world);
        assert_runs(world, "look", "[" RULE_TWO "," RULE_B "]");
        end_run(world, TT_OK,
                "{\"address\":\"10.0.0.1\",\"firewall\":[" LEFT_V4 "," LEFT_V6 "," RULE_B "]}");
        assert_reason(world, rule_ref("a"), "Drifted");
        assert_reason(world, server_ref(), "Running");
        assert_false(has_repair_slot(world));
    }
    start_refresh(world); /* rule b is restored; rule a is left as it is */
    end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" LEFT_V4 "," LEFT_V6 "]}");
    assert_runs(world, "apply", "[" LEFT_V4 "," LEFT_V6 "," RULE_B "]");
}

static void drift_policy_change_does_not_apply_the_firewall(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    world_edit(world, rule_ref("b"), set_report);
    start_refresh(world); /* the edit started no run */
    end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" RULE_A "]}");
    assert_reason(world, rule_ref("b"), "Drifted");
    world_edit(world, rule_ref("b"), set_repair);
    world_settle(world);
    assert_runs(world, "apply", "[" RULE_A "," RULE_B "]");
    assert_true(has_repair_slot(world));
}

static void missing_firewall_is_drift_of_the_server(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    world_edit(world, rule_ref("b"), set_report);
    world_edit(world, server_ref(), set_repair);
    start_refresh(world);
    end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":null}");
    assert_runs(world, "apply", "[" RULE_A "," RULE_B "]");
}

static void rule_change_does_not_recreate_a_terminated_machine(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    start_refresh(world);
    end_run(world, TT_OK, TERMINATED);
    assert_reason(world, server_ref(), "Drifted");
    world_edit(world, rule_ref("b"), set_port);
    start_refresh(world);
    end_run(world, TT_EUNAVAILABLE, ""); /* inconclusive */
    assert_reason(world, server_ref(), "Unreachable");
    start_refresh(world);
    end_run(world, TT_OK, TERMINATED);
    assert_reason(world, server_ref(), "Drifted");
    start_refresh(world);
    end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" RULE_A "," RULE_B "]}");
    assert_runs(world, "apply", /* the machine is back and gets the rule */
                "[" RULE_A
                ",{\"rule\":\"b/f87fa5ff13c192ff\",\"protocol\":\"TCP\",\"ports\":[3]}]");
}

/* A timed-out run reveals nothing about the machine. If it counted as a failure, a pool would
 * replace the machine. */
static void timed_out_run_does_not_fail_a_running_machine(void **state)
{
    struct world *world = *state;
    end_run(world, TT_ETIMEOUT, ""); /* no machine is known to exist yet */
    assert_reason(world, server_ref(), "CreateFailed");
    world->now_ms += REFRESH_MS;
    world_settle(world);
    end_run(world, TT_OK, CREATED);
    for (int i = 0; i < 2; i++) {
        world_edit(world, rule_ref("b"), i == 0 ? set_port : set_two_ports);
        world_settle(world);
        assert_runs(world, "apply", NULL);
        end_run(world, TT_ETIMEOUT, i == 0 ? "" : "{}"); /* a result means an explicit failure */
        assert_reason(world, server_ref(), i == 0 ? "Unreachable" : "CreateFailed");
    }
}

#define REFRESHABLE "{\"address\":\"10.0.0.1\",\"firewall\":true,\"refreshes\":true}"

static void reject_update(struct world *world)
{
    end_run(world, TT_OK, REFRESHABLE);
    world_edit(world, rule_ref("a"), set_two_ports);
    world_settle(world);
    end_run(world, TT_EINVALID, "");
    assert_reason(world, server_ref(), "UpdateFailed");
    const struct tt_object_ref ref = server_ref();
    struct tt_view view;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(
        tt_str_eq_c(tt_json_get_str(tt_view_condition(&view, "Ready"), "status"), "Unknown"));
}

static void rejected_update_does_not_fail_a_running_machine(void **state)
{
    struct world *world = *state;
    reject_update(world);
    for (int i = 0; i < 2; i++) {
        assert_reason(world, rule_ref("a"), "UpdateFailed");
        assert_reason(world, rule_ref("b"), "Enforced");
        start_refresh(world);
        end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"firewall\":[" RULE_B "]}");
        assert_reason(world, server_ref(), "UpdateFailed");
        assert_runs(world, "apply", "[" RULE_TWO "," RULE_B "]");
        end_run(world, i == 0 ? TT_ETIMEOUT : TT_OK, i == 0 ? "{}" : REFRESHABLE);
    }
    assert_reason(world, server_ref(), "Running");
    assert_reason(world, rule_ref("a"), "Enforced");
}

static void rejected_update_does_not_hide_a_lost_machine(void **state)
{
    struct world *world = *state;
    reject_update(world);
    world_edit(world, server_ref(), set_repair);
    start_refresh(world);
    end_run(world, TT_OK, TERMINATED);
    assert_runs(world, "apply", NULL);
    end_run(world, TT_EINVALID, "");
    assert_reason(world, server_ref(), "CreateFailed");
}

static void denied_update_does_not_hide_a_lost_machine(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, REFRESHABLE);
    world_edit(world, rule_ref("a"), set_two_ports);
    world_settle(world);
    for (int i = 0; i < 3; i++) {
        assert_runs(world, "apply", NULL);
        end_run(world, TT_EFORBIDDEN, "");
        assert_reason(world, server_ref(), "Unreachable");
        start_refresh(world);
        const char *const results[] = {"", "{\"address\":\"10.0.0.1\"}", TERMINATED};
        end_run(world, i == 0 ? TT_EFORBIDDEN : TT_OK, results[i]);
    }
    assert_reason(world, server_ref(), "Drifted");
}

static void denied_repair_fails_a_lost_machine(void **state)
{
    struct world *world = *state;
    reject_update(world);
    world_edit(world, server_ref(), set_repair);
    start_refresh(world);
    end_run(world, TT_OK, TERMINATED);
    end_run(world, TT_EFORBIDDEN, "");
    assert_reason(world, server_ref(), "CreateFailed");
}

static void provider_without_refresh_is_not_polled(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, "{\"address\":\"10.0.0.1\",\"created\":true}");
    assert_reason(world, server_ref(), "Running");
    world->now_ms += REFRESH_MS;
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

static void server_is_deleted_when_the_store_is_full(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    world_exceed_ceiling(world, "default");
    world_delete(world, server_ref());
    world_settle(world);
    assert_runs(world, "delete", NULL);
}

static void set_long_setting(struct tt_object *server)
{
    const char *value = tt_arena_printf(server->arena, "%04000d", 0);
    assert_true(tt_json_set_str(server->doc, server->root, "spec.settings.a", tt_str_c(value)));
}

static void server_with_a_larger_request_is_deleted_above_the_ceiling(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, CREATED);
    world_edit(world, server_ref(), set_long_setting);
    world_exceed_ceiling(world, "default");
    world_delete(world, server_ref());
    world_settle(world);
    assert_runs(world, "delete", NULL);
}

static void assert_machine_is_recorded(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = server_ref();
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(tt_view_str(&view, "status.provisionTime").len > 0);
    assert_true(tt_str_eq_c(tt_view_str(&view, "status.address"), "10.0.0.1"));
    tt_pass_free(pass);
}

static void change_during_creation_does_not_hide_the_machine(void **state)
{
    struct world *world = *state;
    world_edit(world, rule_ref("a"), set_port);
    end_run(world, TT_OK, CREATED);
    assert_runs(world, "apply", NULL);
    assert_machine_is_recorded(world);
}

static void set_large_tag(struct tt_object *server)
{
    const char *value = tt_arena_printf(server->arena, "%0*d", TT_EFFECT_REQUEST_SIZE_MAX, 0);
    assert_true(tt_json_set_str(server->doc, server->root, "spec.tags.a", tt_str_c(value)));
}

static void oversized_request_does_not_hide_the_machine(void **state)
{
    struct world *world = *state;
    world_edit(world, server_ref(), set_large_tag);
    world->controller_count = 0; /* stands in for the passes that fail */
    end_run(world, TT_OK, CREATED);
    world->controller_count = 1;
    world->now_ms += REFRESH_MS;
    world_show_all(world);
    assert_true(world_step(world, 0));
    world->controller_count = 2;
    assert_machine_is_recorded(world);
}

/* ---- stops and deletions that the owner obstructs ---- */

#define STOPPABLE "{\"address\":\"10.0.0.1\",\"created\":true,\"firewall\":true,\"stops\":true}"

static void set_stop(struct tt_object *server)
{
    assert_true(tt_json_set(server->doc, server->root, "status.scaling",
                            TT_JSON_BUILD(server->doc, "{bounds: [{source: %, max: %}]}",
                                          TT_IN("Budget"), TT_IN((int64_t)0))));
}

static void clear_stop(struct tt_object *server)
{
    assert_true(tt_json_remove_path(server->root, "status.scaling"));
}

static void assert_full_run(struct world *world, const char *operation)
{
    world_settle(world);
    assert_runs(world, operation, NULL);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(world_effect(pass, server_ref(), "run").timeout_ms, 600000);
}

static void assert_stops_and_deletes(struct world *world)
{
    world_edit(world, server_ref(), set_stop);
    assert_full_run(world, "stop");
    end_run(world, TT_OK, "{}");
    assert_reason(world, server_ref(), "Stopped");
    world_delete(world, server_ref());
    assert_full_run(world, "delete");
}

static void set_short_timeout(struct tt_object *server)
{
    assert_true(tt_json_set(server->doc, server->root, "spec.timeoutSeconds",
                            yyjson_mut_sint(server->doc, 1)));
}

static void short_timeout_does_not_prevent_a_stop_or_deletion(void **state)
{
    end_run(*state, TT_OK, STOPPABLE);
    world_edit(*state, server_ref(), set_short_timeout);
    assert_stops_and_deletes(*state);
}

static void large_tags_do_not_prevent_a_stop_or_deletion(void **state)
{
    end_run(*state, TT_OK, STOPPABLE);
    world_edit(*state, server_ref(), set_large_tag);
    assert_stops_and_deletes(*state);
}

static void large_rules_do_not_prevent_a_stop_or_deletion(void **state)
{
    struct world *world = *state;
    end_run(world, TT_OK, STOPPABLE);
    world->controller_count = 1;
    for (int i = 0; i < 600; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"r%0200d\"},\"spec\":{\"servers\":{},\"ports\":[1]}}", i);
        world_create(world, INFRA "/v1", "FirewallRule", "default", json);
    }
    assert_stops_and_deletes(world);
    world->controller_count = 2;
}

static void set_largest_tag(struct tt_object *server)
{
    const char *value = tt_arena_printf(server->arena, "%0*d", TT_OBJECT_SIZE_MAX - 2048, 0);
    assert_true(tt_json_set_str(server->doc, server->root, "spec.tags.a", tt_str_c(value)));
}

static void rules_in_the_status_do_not_prevent_a_stop(void **state)
{
    struct world *world = *state;
    world->controller_count = 1;
    for (int i = 0; i < 200; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"r%0200d\"},\"spec\":{\"servers\":{},\"ports\":[1]}}", i);
        world_create(world, INFRA "/v1", "FirewallRule", "default", json);
    }
    end_run(world, TT_OK, STOPPABLE);
    world_edit(world, server_ref(), set_largest_tag);
    world_edit(world, server_ref(), set_stop);
    end_run(world, TT_OK, STOPPABLE);
    assert_runs(world, "stop", NULL);
    world->controller_count = 2;
}

static void server_is_stopped_when_the_store_is_full(void **state)
{
    struct world *world = *state;
    world_delete(world, rule_ref("a")); /* a stop would free the space of the rules */
    world_delete(world, rule_ref("b"));
    end_run(world, TT_ETIMEOUT, "");
    end_run(world, TT_ETIMEOUT, "{\"stops\":true}");
    world_edit(world, server_ref(), set_stop);
    world_exceed_ceiling(world, "default");
    assert_full_run(world, "stop");
}

static void claim_pool(struct tt_object *server)
{
    yyjson_mut_doc *doc = server->doc;
    yyjson_mut_val *labels = yyjson_mut_obj(doc);
    assert_true(
        tt_json_put_str(doc, labels, TT_STR(INFRA "/pool"), TT_STR("web")) &&
        tt_json_set(doc, server->root, "metadata.labels", labels) &&
        tt_json_set(
            doc, server->root, "metadata.ownerReferences",
            TT_JSON_BUILD(doc, "[{apiVersion: %, kind: %, name: %, uid: %, controller: true}]",
                          TT_IN(INFRA "/v1"), TT_IN("ServerPool"), TT_IN("web"), TT_IN("forged"))));
}

static void forged_pool_does_not_exempt_a_server_from_its_bounds(void **state)
{
    world_create(*state, INFRA "/v1", "ServerPool", "default",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"server\":{\"provider\":\"p\"}}}");
    end_run(*state, TT_OK, STOPPABLE);
    world_edit(*state, server_ref(), claim_pool);
    assert_stops_and_deletes(*state);
}

static bool is_unconfirmed(struct world *world)
{
    const struct tt_object_ref ref = server_ref();
    struct tt_view view;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return yyjson_is_true(tt_json_get(view.root, "status.unconfirmed"));
}

static void retry_apply(struct world *world, int code, const char *result)
{
    world->now_ms += 4 * REFRESH_MS; /* longer than the backoff */
    assert_full_run(world, "apply");
    end_run(world, code, result);
}

static void machine_is_unconfirmed_from_a_timeout_until_a_success(void **state)
{
    end_run(*state, TT_ETIMEOUT, "{}");
    assert_false(is_unconfirmed(*state));
    retry_apply(*state, TT_ETIMEOUT, "");
    assert_true(is_unconfirmed(*state));
    retry_apply(*state, TT_ETIMEOUT, "{}");
    assert_true(is_unconfirmed(*state));
    retry_apply(*state, TT_OK, CREATED);
    assert_false(is_unconfirmed(*state));
}

static void end_server_run(struct tt_effect_call *call, const struct tt_effect_end *end)
{
    struct world *world = call->work;
    TT_AUTO_FREE char *result = tt_xasprintf("%.*s", TT_STR_ARG(end->result));
    assert_int_equal(end->code, TT_ETIMEOUT);
    assert_in_range(end->result.len, 0, 1024);
    tt_store_set_limits(world->store, (struct tt_store_limits){0});
    end_run(world, end->code, result);
}

/* Ends the run with a result that the dispatcher omits, and then removes the store's limits. */
static void end_run_above_the_hard_limit(struct world *world)
{
    const struct tt_effects_config config = {.store = world->store};
    struct tt_effect_call call = {.ns = TT_STR("default"),
                                  .work = world,
                                  .config = &config,
                                  .may_omit_result = true,
                                  .done = end_server_run};
    TT_AUTO_FREE char *result =
        tt_xasprintf("{\"address\":\"10.0.0.1\",\"%02000d\":true,\"stops\":true}", 0);
    world_exceed_ceiling(world, "default");
    tt_effect_done(&call, &(struct tt_effect_end){.result = tt_str_c(result)});
}

static void machine_with_an_omitted_result_is_counted_and_stopped(void **state)
{
    end_run_above_the_hard_limit(*state);
    assert_true(is_unconfirmed(*state));
    world_edit(*state, server_ref(), set_stop);
    assert_full_run(*state, "stop");
}

static void omitted_result_does_not_fail_a_running_machine(void **state)
{
    end_run(*state, TT_OK, "{\"address\":\"10.0.0.1\"}");
    world_delete(*state, rule_ref("a"));
    world_settle(*state);
    end_run_above_the_hard_limit(*state);
    assert_reason(*state, server_ref(), "Unreachable");
}

static void rejected_machine_is_stopped_only_once(void **state)
{
    struct world *world = *state;
    end_run(world, TT_ETIMEOUT, "{\"stops\":true}");
    world_edit(world, server_ref(), set_stop);
    assert_full_run(world, "stop");
    end_run(world, TT_OK, TERMINATED);
    world->now_ms += REFRESH_MS;
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = server_ref();
    struct tt_view view;
    struct tt_effect_row run;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_effect_get(pass, &view, "run", &run, NULL), 0);
    assert_int_equal(run.state, TT_EFFECT_DONE);
}

static void unconfirmed_machine_is_stopped_and_later_created(void **state)
{
    struct world *world = *state;
    end_run(world, TT_ETIMEOUT, "{\"stops\":true,\"running\":true}");
    world_edit(world, server_ref(), set_stop);
    for (int i = 0; i < 2; i++) { /* repeated, although the drift policy is Report */
        world->now_ms += REFRESH_MS;
        assert_full_run(world, "stop");
        end_run(world, TT_OK, TERMINATED);
    }
    world_edit(world, server_ref(), clear_stop);
    assert_full_run(world, "apply");
}

static void oversized_request_does_not_hide_an_unconfirmed_machine(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = server_ref();
    struct tt_view view;
    world_edit(world, ref, set_large_tag);
    world->controller_count = 0; /* stands in for the passes that fail */
    end_run(world, TT_ETIMEOUT, "");
    world->controller_count = 1;
    world->now_ms += REFRESH_MS;
    world_show_all(world);
    assert_true(world_step(world, 0));
    world->controller_count = 2;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(yyjson_is_true(tt_json_get(view.root, "status.provisioned")));
    assert_true(is_unconfirmed(world));
}

static void settings_that_leave_no_room_for_a_stop_are_rejected(void **state)
{
    TT_AUTO(tt_pass) pass = world_pass(*state);
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    const char *value = tt_arena_printf(pass->arena, "%0*d", TT_EFFECT_REQUEST_SIZE_MAX - 256, 0);
    yyjson_mut_doc_set_root(
        doc, TT_JSON_BUILD(doc, "{metadata: {name: %}, spec: {provider: %, settings: {a: %}}}",
                           TT_IN("two"), TT_IN("p"), TT_IN(value)));
    const struct tt_object_ref ref = server_ref();
    assert_int_equal(tt_pass_create(pass, tt_pass_kind(pass, &ref), ref.ns, doc, NULL),
                     TT_EINVALID);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(repairing_one_rule_does_not_restore_another),
        TEST(rule_with_an_invalid_selector_keeps_its_applied_version),
        TEST(remainder_of_a_drifted_rule_is_kept),
        TEST(drift_policy_change_does_not_apply_the_firewall),
        TEST(missing_firewall_is_drift_of_the_server),
        TEST(rule_change_does_not_recreate_a_terminated_machine),
        TEST(timed_out_run_does_not_fail_a_running_machine),
        TEST(rejected_update_does_not_fail_a_running_machine),
        TEST(rejected_update_does_not_hide_a_lost_machine),
        TEST(denied_update_does_not_hide_a_lost_machine),
        TEST(denied_repair_fails_a_lost_machine),
        TEST(provider_without_refresh_is_not_polled),
        TEST(change_during_creation_does_not_hide_the_machine),
        TEST(oversized_request_does_not_hide_the_machine),
        TEST(short_timeout_does_not_prevent_a_stop_or_deletion),
        TEST(large_tags_do_not_prevent_a_stop_or_deletion),
        TEST(large_rules_do_not_prevent_a_stop_or_deletion),
        TEST(rules_in_the_status_do_not_prevent_a_stop),
        TEST(server_is_stopped_when_the_store_is_full),
        TEST(forged_pool_does_not_exempt_a_server_from_its_bounds),
        TEST(machine_is_unconfirmed_from_a_timeout_until_a_success),
        TEST(machine_with_an_omitted_result_is_counted_and_stopped),
        TEST(omitted_result_does_not_fail_a_running_machine),
        TEST(rejected_machine_is_stopped_only_once),
        TEST(unconfirmed_machine_is_stopped_and_later_created),
        TEST(oversized_request_does_not_hide_an_unconfirmed_machine),
        TEST(settings_that_leave_no_room_for_a_stop_are_rejected),
        TEST(server_with_a_larger_request_is_deleted_above_the_ceiling),
        TEST(server_is_deleted_when_the_store_is_full)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
