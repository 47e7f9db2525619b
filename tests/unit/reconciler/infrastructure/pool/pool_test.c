/* Tests the actions of a server pool and their order. */
#include "tests/unit/reconciler/infrastructure/pool/pool_world.h"

/* Makes one server unhealthy for longer than failureSeconds. Returns its name, which is valid until
 * the next call. */
static const char *fail_one(struct world *world)
{
    static struct found found;
    found = find(world, INFRA, "loadbalancerbackends");
    report_status(world, "loadbalancerbackends", "False", found.names[1]);
    assert_string_equal(steps(world), "Serving Failing");
    assert_int_equal(count(world, "servers"), 2);
    world->now_ms += 6000;
    world_settle(world);
    return found.names[0];
}

static void each_step_waits_for_the_one_before(void **state)
{
    struct world *world = *state;
    assert_string_equal(steps(world), "Creating Creating");
    assert_int_equal(count(world, "software"), 0);
    report_status(world, "servers", "True", "");
    assert_string_equal(steps(world), "Installing Installing");
    assert_int_equal(count(world, "loadbalancerbackends"), 0);
    report_status(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Joining");
    assert_int_equal(find(world, "dns.tutti.dev", "dnsrecordsets").count, 0);
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(find(world, "dns.tutti.dev", "dnsrecordsets").count, 1);
}

static void a_failed_server_leaves_last(void **state)
{
    struct world *world = *state;
    bring_up(world);
    const char *old = fail_one(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
    /* The records no longer include the old server. */
    report_status(world, "dnsrecordsets", "True", "");
    report_status(world, "servers", "True", "");
    assert_string_equal(steps(world), "Installing Serving Failed");
    report_status(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Serving Failed");
    report_status(world, "loadbalancerbackends", "True", old);
    assert_string_equal(steps(world), "Serving Serving Failed"); /* the records are updated first */
    report_status(world, "dnsrecordsets", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(count(world, "servers"), 2);
    assert_int_equal(find(world, INFRA, "loadbalancerbackends").count, 2);
}

static int64_t desired_replicas; /* the value that set_replicas() writes */

static void set_replicas(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "spec.replicas",
                            yyjson_mut_sint(pool->doc, desired_replicas)));
}

/* Scales the pool and lets the name server confirm the records. */
static void scale(struct world *world, int64_t replicas)
{
    desired_replicas = replicas;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), set_replicas);
    world_settle(world);
    report_status(world, "dnsrecordsets", "True", "");
}

static void set_timeout(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "spec.server.timeoutSeconds",
                            yyjson_mut_sint(pool->doc, 7)));
}

static void clear_timeout(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.server.timeoutSeconds"));
}

/* The servers are updated in place. */
static void server_timeout_is_propagated_and_cleared(void **state)
{
    struct world *world = *state;
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    const struct found found = find(world, INFRA, "servers");
    for (int i = 0; i < 2; i++) {
        world_edit(world, pool, i == 0 ? set_timeout : clear_timeout);
        world_settle(world);
        struct tt_pass *pass = world_pass(world);
        const struct tt_object_ref ref = world_ref(INFRA, "servers", "default", found.names[0]);
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        assert_non_null(view.item);
        assert_int_equal(tt_view_i64(&view, "spec.timeoutSeconds", 0), i == 0 ? 7 : 0);
        tt_pass_free(pass);
    }
    assert_string_equal(steps(world), "Serving Serving");
}

/* Clients cache a server's address for the records' TTL, counted from when the records last
 * included it. */
static void healthy_server_leaves_after_the_dns_ttl(void **state)
{
    struct world *world = *state;
    bring_up(world);
    scale(world, 1);
    world->now_ms += 29900;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    scale(world, 2);
    scale(world, 1);
    world->now_ms += 29900;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    world->now_ms += 100;
    world_settle(world);
    assert_string_equal(steps(world), "Serving");
    assert_int_equal(count(world, "servers"), 1);
}

static void failure_is_tolerated_for_all_of_failure_seconds(void **state)
{
    struct world *world = *state;
    bring_up(world);
    const struct found found = find(world, INFRA, "loadbalancerbackends");
    world->now_ms += 900; /* not on a whole second */
    report_status(world, "loadbalancerbackends", "False", found.names[1]);
    world->now_ms += 4900;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 100;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void unreachable_balancer_does_not_clear_a_failure(void **state)
{
    struct world *world = *state;
    bring_up(world);
    (void)fail_one(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
    report_status(world, "loadbalancerbackends", "Unknown", "");
    world->now_ms += 3600000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
    assert_int_equal(count(world, "servers"), 3);
}

static void recovered_server_is_kept(void **state)
{
    struct world *world = *state;
    bring_up(world);
    (void)fail_one(world);
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(count(world, "servers"), 2);
}

static void drop_balancer(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.loadBalancer"));
}

/* No server is replaced while the load balancer is unreachable or, without a load balancer, while
 * the provider is. */
static void unknown_health_causes_no_replacement(void **state)
{
    struct world *world = *state;
    bring_up(world);
    report_status(world, "loadbalancerbackends", "Unknown", "");
    world->now_ms += 3600000;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    world_free(world);
    assert_int_equal(setup(state), 0);
    world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), drop_balancer);
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    report_status(world, "servers", "Unknown", "");
    world->now_ms += 3600000;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    report_status(world, "servers", "False", "");
    assert_string_equal(steps(world), "Failing Failing");
}

static void pool_scales_to_zero_and_is_deleted(void **state)
{
    struct world *world = *state;
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    scale(world, 0);
    assert_int_equal(count(world, "servers"), 0);
    assert_int_equal(find(world, "dns.tutti.dev", "dnsrecordsets").count, 0);
    world_delete(world, pool);
    world_settle(world);
    assert_int_equal(count(world, "serverpools"), 0);
}

static void move_records_and_balancer(struct tt_object *pool)
{
    assert_true(
        tt_json_set_str(pool->doc, pool->root, "spec.records.name", TT_STR("shop")) &&
        tt_json_set_str(pool->doc, pool->root, "spec.records.tsigSecretRef.name", TT_STR("key")) &&
        tt_json_set_str(pool->doc, pool->root, "spec.loadBalancer.name", TT_STR("lb2")));
}

static void assert_records(struct world *world, const char *name, const char *key)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("dns.tutti.dev", "dnsrecordsets", "default", "web");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(tt_str_eq_c(tt_view_str(&view, "spec.name"), name));
    assert_true(tt_str_eq_c(tt_view_str(&view, "spec.tsigSecretRef.name"), key));
    tt_pass_free(pass);
}

static void change_tsig_key(struct tt_object *pool)
{
    assert_true(
        tt_json_set_str(pool->doc, pool->root, "spec.records.tsigSecretRef.name", TT_STR("new")));
}

#define ACCOUNT "aws.credentialsSecretRef.name"

static void use_hosted_zone(struct tt_object *pool)
{
    assert_true(
        tt_json_remove_path(pool->root, "spec.records.server") &&
        tt_json_remove_path(pool->root, "spec.records.tsigSecretRef") &&
        tt_json_set_str(pool->doc, pool->root, "spec.records.aws.hostedZoneId", TT_STR("Z1")) &&
        tt_json_set_str(pool->doc, pool->root, "spec.records." ACCOUNT, TT_STR("old")));
}

static void change_account(struct tt_object *pool)
{
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.records." ACCOUNT, TT_STR("new")));
}

static void assert_account(struct world *world, const char *name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("dns.tutti.dev", "dnsrecordsets", "default", "web");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_true(tt_str_eq_c(tt_view_str(&view, "spec." ACCOUNT), name));
    tt_pass_free(pass);
}

/* The location of records and the load balancer of a backend are immutable, so those objects are
 * replaced. */
static void a_pool_moves_to_other_records_and_another_balancer(void **state)
{
    struct world *world = *state;
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    world_edit(world, pool, move_records_and_balancer);
    world_settle(world);
    assert_records(world, "shop", "key");
    assert_string_equal(steps(world), "Creating Serving Serving");
    world_edit(world, pool, change_tsig_key);
    world_settle(world);
    assert_records(world, "shop", "new");
    world_edit(world, pool, use_hosted_zone);
    world_settle(world);
    assert_account(world, "old");
    world_edit(world, pool, change_account);
    world_settle(world);
    assert_account(world, "new");
}

static void allow_two(struct tt_object *quota)
{
    static const char *const places[] = {"spec.hard", "status.used"};
    for (size_t i = 0; i < 2; i++) {
        yyjson_mut_val *counts = yyjson_mut_obj(quota->doc);
        assert_true(
            tt_json_put_str(quota->doc, counts, TT_STR("count/servers." INFRA), TT_STR("2")));
        assert_true(tt_json_set(quota->doc, quota->root, places[i], counts));
    }
}

/* A rejected creation blocks nothing else: the pool still updates its status and can be deleted. */
static void pool_keeps_working_when_creation_is_rejected(void **state)
{
    struct world *world = *state;
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    world_create(world, "v1", "ResourceQuota", "default", "{\"metadata\":{\"name\":\"few\"}}");
    world_edit(world, world_ref("", "resourcequotas", "default", "few"), allow_two);
    (void)fail_one(world);
    assert_string_equal(steps(world), "Serving Failed");
    assert_true(world_has_event(world, "Warning Refused"));
    assert_int_equal(count(world, "servers"), 2);
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    world_delete(world, pool);
    world_settle(world);
    assert_int_equal(count(world, "serverpools"), 0);
}

static void add_cloud_location(struct tt_object *pool)
{
    yyjson_mut_val *list = yyjson_mut_arr(pool->doc), *cloud = yyjson_mut_obj(pool->doc);
    assert_true(tt_json_put_str(pool->doc, cloud, TT_STR("provider"), TT_STR("cloud")) &&
                yyjson_mut_arr_append(list, cloud) &&
                tt_json_set(pool->doc, pool->root, "spec.elsewhere", list));
}

static size_t in_cloud(struct world *world)
{
    const struct found servers = find(world, INFRA, "servers");
    struct tt_pass *pass = world_pass(world);
    size_t in_cloud = 0;
    for (size_t i = 0; i < servers.count; i++) {
        const struct tt_object_ref ref = world_ref(INFRA, "servers", "default", servers.names[i]);
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        in_cloud += tt_str_eq_c(tt_view_str(&view, "spec.provider"), "cloud");
    }
    tt_pass_free(pass);
    return in_cloud;
}

/* The primary location cannot create servers, so the cloud creates them one at a time and the stuck
 * ones are removed. */
static void creation_falls_back_to_an_additional_location(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), add_cloud_location);
    report_status(world, "servers", "False", ""); /* for an indefinite time */
    assert_int_equal(count(world, "servers"), 3);
    assert_int_equal(in_cloud(world), 1);
    report_status(world, "servers", "False", ""); /* the cloud fails too: attempts are bounded */
    assert_int_equal(count(world, "servers"), 3);
    report_status(world, "servers", "True", "");
    bring_up(world);
    assert_int_equal(count(world, "servers"), 2);
}

static void enable_health_check(struct tt_object *pool)
{
    static const struct {
        const char *field;
        int64_t value;
    } settings[] = {{"port", 80}, {"periodSeconds", 1}, {"failureThreshold", 3}};
    yyjson_mut_val *check = yyjson_mut_obj(pool->doc);
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++) {
        assert_true(
            tt_json_put_i64(pool->doc, check, tt_str_c(settings[i].field), settings[i].value));
    }
    assert_true(tt_json_put_i64(pool->doc, check, TT_STR("successThreshold"), 1));
    assert_true(tt_json_set(pool->doc, pool->root, "spec.healthCheck", check));
}

/* Completes the health check with the given results for the first and the second server. */
static void report_health(struct world *world, const char *first, const char *second)
{
    char text[TEXT_SIZE];
    const struct found servers = find(world, INFRA, "servers");
    (void)snprintf(text, sizeof text,
                   "{\"servers\":[{\"name\":\"%s\",\"health\":\"%s\",\"failure\":\"\"},"
                   "{\"name\":\"%s\",\"health\":\"%s\",\"failure\":\"refused\"}]}",
                   servers.names[0], first, servers.names[1], second);
    world_end_effect(world, world_ref(INFRA, "serverpools", "default", "web"), "check", 0, text);
}

static void only_failed_checks_cause_a_replacement(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), enable_health_check);
    world_settle(world);
    world->now_ms += 3600000; /* no check has completed yet */
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    report_health(world, "Healthy", "Healthy");
    assert_string_equal(steps(world), "Serving Serving");
    report_health(world, "Healthy", "Unhealthy");
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 6000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void enable_hourly_check(struct tt_object *pool)
{
    enable_health_check(pool);
    assert_true(tt_json_set(pool->doc, pool->root, "spec.healthCheck.periodSeconds",
                            yyjson_mut_sint(pool->doc, 3600)));
}

static void check_timeout_covers_the_failure_threshold(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    world_edit(world, ref, enable_hourly_check);
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    assert_true(world_effect(pass, ref, "check").timeout_ms > 3u * 3600 * 1000);
    tt_pass_free(pass);
}

static void enable_agent_check(struct tt_object *pool)
{
    yyjson_mut_val *check = yyjson_mut_obj(pool->doc);
    assert_true(
        tt_json_put_i64(pool->doc, check, TT_STR("periodSeconds"), 5) &&
        tt_json_set(pool->doc, pool->root, "spec.healthCheck", check) &&
        tt_json_set(pool->doc, pool->root, "spec.healthCheck.agent", yyjson_mut_true(pool->doc)));
}

/* Sets a node's Ready status and advances time by one period, because the pool polls nodes. */
static void set_node_status(struct world *world, const char *name, const char *status)
{
    ready_status = status;
    world_edit(world, world_ref("", "nodes", "", name), set_status);
    world->now_ms += 5000;
    world_settle(world);
}

/* A server's node has the same name as the server. */
static void agent_status_determines_server_health(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), enable_agent_check);
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Joining Joining");
    const struct found servers = find(world, INFRA, "servers");
    for (size_t i = 0; i < servers.count; i++) {
        char node[TEXT_SIZE];
        (void)snprintf(node, sizeof node, "{\"metadata\":{\"name\":\"%s\"}}", servers.names[i]);
        world_create(world, "v1", "Node", "", node);
    }
    set_node_status(world, servers.names[0], "True");
    assert_string_equal(steps(world), "Joining Serving");
    set_node_status(world, servers.names[1], "True");
    assert_string_equal(steps(world), "Serving Serving");
    set_node_status(world, servers.names[0], "Unknown"); /* the agent is unreachable */
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 5000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void new_server_serves_once_it_passes_its_checks(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), enable_health_check);
    world_settle(world);
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Joining Joining");
    report_health(world, "Healthy", "Unhealthy");
    assert_string_equal(steps(world), "Joining Serving");
}

static void failure_that_is_dated_in_the_future_causes_a_replacement(void **state)
{
    struct world *world = *state;
    bring_up(world);
    const struct found found = find(world, INFRA, "loadbalancerbackends");
    world->wall_offset_ms = WORLD_YEAR_MS;
    report_status(world, "loadbalancerbackends", "False", found.names[1]);
    world_set_clock(world, 0);
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 6000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void dns_removal_that_is_dated_in_the_future_waits_one_ttl(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world->wall_offset_ms = WORLD_YEAR_MS;
    scale(world, 1);
    world_set_clock(world, 0);
    assert_string_equal(steps(world), "Serving Serving");
    world->now_ms += 30000;
    world_settle(world);
    assert_string_equal(steps(world), "Serving");
}

static void downtime_restarts_the_failure_timeout(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world->active_since_ms = world_wall(world) + 6000;
    (void)fail_one(world); /* takes those 6 seconds */
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 6000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(downtime_restarts_the_failure_timeout),
        TEST(dns_removal_that_is_dated_in_the_future_waits_one_ttl),
        TEST(failure_that_is_dated_in_the_future_causes_a_replacement),
        TEST(creation_falls_back_to_an_additional_location),
        TEST(each_step_waits_for_the_one_before),
        TEST(a_failed_server_leaves_last),
        TEST(server_timeout_is_propagated_and_cleared),
        TEST(healthy_server_leaves_after_the_dns_ttl),
        TEST(failure_is_tolerated_for_all_of_failure_seconds),
        TEST(unreachable_balancer_does_not_clear_a_failure),
        TEST(recovered_server_is_kept),
        TEST(unknown_health_causes_no_replacement),
        TEST(only_failed_checks_cause_a_replacement),
        TEST(new_server_serves_once_it_passes_its_checks),
        TEST(agent_status_determines_server_health),
        TEST(check_timeout_covers_the_failure_threshold),
        TEST(a_pool_moves_to_other_records_and_another_balancer),
        TEST(pool_keeps_working_when_creation_is_rejected),
        TEST(pool_scales_to_zero_and_is_deleted)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
