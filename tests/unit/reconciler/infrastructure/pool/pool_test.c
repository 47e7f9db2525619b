/* What a pool does, and in which order. */
#include "tests/unit/reconciler/infrastructure/pool/pool_world.h"

/* One of them stops answering, for longer than that may last. Its name, until the next call. */
static const char *fail_one(struct world *world)
{
    static struct found found;
    found = find(world, INFRA, "loadbalancerbackends");
    answers(world, "loadbalancerbackends", "False", found.names[1]);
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
    answers(world, "servers", "True", "");
    assert_string_equal(steps(world), "Installing Installing");
    assert_int_equal(count(world, "loadbalancerbackends"), 0);
    answers(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Joining");
    assert_int_equal(find(world, "dns.tutti.dev", "dnsrecordsets").count, 0);
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(find(world, "dns.tutti.dev", "dnsrecordsets").count, 1);
}

static void a_failed_server_leaves_last(void **state)
{
    struct world *world = *state;
    bring_up(world);
    const char *old = fail_one(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
    answers(world, "dnsrecordsets", "True", ""); /* it does not lead to the old one any more */
    answers(world, "servers", "True", "");
    assert_string_equal(steps(world), "Installing Serving Failed");
    answers(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Serving Failed");
    answers(world, "loadbalancerbackends", "True", old);
    assert_string_equal(steps(world), "Serving Serving Failed"); /* the name server comes first */
    answers(world, "dnsrecordsets", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(count(world, "servers"), 2);
    assert_int_equal(find(world, INFRA, "loadbalancerbackends").count, 2);
}

static int64_t wanted; /* what `want` asks for */

static void want(struct tt_object *pool)
{
    assert_true(
        tt_json_set(pool->doc, pool->root, "spec.replicas", yyjson_mut_sint(pool->doc, wanted)));
}

/* The name server follows. */
static void scale(struct world *world, int64_t replicas)
{
    wanted = replicas;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), want);
    world_settle(world);
    answers(world, "dnsrecordsets", "True", "");
}

static void allow_time(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "spec.server.timeoutSeconds",
                            yyjson_mut_sint(pool->doc, 7)));
}

static void allow_no_time(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.server.timeoutSeconds"));
}

/* The very same ones. */
static void servers_hear_how_long_they_may_take_and_when_that_is_over(void **state)
{
    struct world *world = *state;
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    const struct found found = find(world, INFRA, "servers");
    for (int i = 0; i < 2; i++) {
        world_edit(world, pool, i == 0 ? allow_time : allow_no_time);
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

/* Clients remember its address for as long as the records say, counted from when it was named last.
 */
static void one_that_works_leaves_once_its_address_is_forgotten(void **state)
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

static void a_failure_may_last_to_the_end_of_its_time(void **state)
{
    struct world *world = *state;
    bring_up(world);
    const struct found found = find(world, INFRA, "loadbalancerbackends");
    world->now_ms += 900; /* within a second */
    answers(world, "loadbalancerbackends", "False", found.names[1]);
    world->now_ms += 4900;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 100;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void a_silent_balancer_calls_no_failed_server_well(void **state)
{
    struct world *world = *state;
    bring_up(world);
    (void)fail_one(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
    answers(world, "loadbalancerbackends", "Unknown", "");
    world->now_ms += 3600000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
    assert_int_equal(count(world, "servers"), 3);
}

static void one_that_comes_back_is_kept(void **state)
{
    struct world *world = *state;
    bring_up(world);
    (void)fail_one(world);
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(count(world, "servers"), 2);
}

static void drop_balancer(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.loadBalancer"));
}

/* Neither when the load balancer is silent, nor, where there is none, the provider. */
static void while_nobody_knows_nobody_is_replaced(void **state)
{
    struct world *world = *state;
    bring_up(world);
    answers(world, "loadbalancerbackends", "Unknown", "");
    world->now_ms += 3600000;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    world_free(world);
    assert_int_equal(setup(state), 0);
    world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), drop_balancer);
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    answers(world, "servers", "Unknown", "");
    world->now_ms += 3600000;
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    answers(world, "servers", "False", "");
    assert_string_equal(steps(world), "Failing Failing");
}

static void a_pool_can_be_empty_and_goes_with_all_it_made(void **state)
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

static void name_others(struct tt_object *pool)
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

static void sign(struct tt_object *pool)
{
    assert_true(
        tt_json_set_str(pool->doc, pool->root, "spec.records.tsigSecretRef.name", TT_STR("new")));
}

#define ACCOUNT "aws.credentialsSecretRef.name"

static void rent_a_zone(struct tt_object *pool)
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

/* Where records lie and to whom a backend belongs cannot be changed: others take their place. */
static void a_pool_moves_to_other_records_and_another_balancer(void **state)
{
    struct world *world = *state;
    struct tt_object_ref pool = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    world_edit(world, pool, name_others);
    world_settle(world);
    assert_records(world, "shop", "key");
    assert_string_equal(steps(world), "Creating Serving Serving");
    world_edit(world, pool, sign);
    world_settle(world);
    assert_records(world, "shop", "new");
    world_edit(world, pool, rent_a_zone);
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

/* What the pool may not make keeps it from nothing else: it tells what it sees, and goes away. */
static void a_pool_that_may_not_make_more_does_the_rest(void **state)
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
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
    world_delete(world, pool);
    world_settle(world);
    assert_int_equal(count(world, "serverpools"), 0);
}

static void name_a_cloud(struct tt_object *pool)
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

/* The hall can make nothing any more: the cloud does, one after the other, and the hall's go. */
static void what_cannot_be_made_here_is_made_elsewhere(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), name_a_cloud);
    answers(world, "servers", "False", ""); /* for as long as the clock runs */
    assert_int_equal(count(world, "servers"), 3);
    assert_int_equal(in_cloud(world), 1);
    answers(world, "servers", "False", ""); /* neither can the cloud: nobody tries without end */
    assert_int_equal(count(world, "servers"), 3);
    answers(world, "servers", "True", "");
    bring_up(world);
    assert_int_equal(count(world, "servers"), 2);
}

static void ask_for_health(struct tt_object *pool)
{
    static const struct {
        const char *field;
        int64_t value;
    } wish[] = {{"port", 80}, {"periodSeconds", 1}, {"failureThreshold", 3}};
    yyjson_mut_val *check = yyjson_mut_obj(pool->doc);
    for (size_t i = 0; i < sizeof wish / sizeof wish[0]; i++) {
        assert_true(tt_json_put_i64(pool->doc, check, tt_str_c(wish[i].field), wish[i].value));
    }
    assert_true(tt_json_put_i64(pool->doc, check, TT_STR("successThreshold"), 1));
    assert_true(tt_json_set(pool->doc, pool->root, "spec.healthCheck", check));
}

/* What the checks have found: the health of the first server, and of the second. */
static void find_health(struct world *world, const char *first, const char *second)
{
    char text[TEXT_SIZE];
    const struct found servers = find(world, INFRA, "servers");
    (void)snprintf(text, sizeof text,
                   "{\"servers\":[{\"name\":\"%s\",\"health\":\"%s\",\"failure\":\"\"},"
                   "{\"name\":\"%s\",\"health\":\"%s\",\"failure\":\"refused\"}]}",
                   servers.names[0], first, servers.names[1], second);
    world_end_effect(world, world_ref(INFRA, "serverpools", "default", "web"), "check", 0, text);
}

static void who_fails_its_checks_is_replaced_and_doubt_fails_nobody(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), ask_for_health);
    world_settle(world);
    world->now_ms += 3600000; /* nobody has been asked yet */
    world_settle(world);
    assert_string_equal(steps(world), "Serving Serving");
    find_health(world, "Healthy", "Healthy");
    assert_string_equal(steps(world), "Serving Serving");
    find_health(world, "Healthy", "Unhealthy");
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 6000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void ask_seldom(struct tt_object *pool)
{
    ask_for_health(pool);
    assert_true(tt_json_set(pool->doc, pool->root, "spec.healthCheck.periodSeconds",
                            yyjson_mut_sint(pool->doc, 3600)));
}

static void checks_last_until_they_can_know(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref(INFRA, "serverpools", "default", "web");
    bring_up(world);
    world_edit(world, ref, ask_seldom);
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    assert_true(world_effect(pass, ref, "check").timeout_ms > 3u * 3600 * 1000);
    tt_pass_free(pass);
}

static void ask_agents(struct tt_object *pool)
{
    yyjson_mut_val *check = yyjson_mut_obj(pool->doc);
    assert_true(
        tt_json_put_i64(pool->doc, check, TT_STR("periodSeconds"), 5) &&
        tt_json_set(pool->doc, pool->root, "spec.healthCheck", check) &&
        tt_json_set(pool->doc, pool->root, "spec.healthCheck.agent", yyjson_mut_true(pool->doc)));
}

/* The pool looks at nodes once a period. */
static void node_is(struct world *world, const char *name, const char *status)
{
    ready_status = status;
    world_edit(world, world_ref("", "nodes", "", name), answer);
    world->now_ms += 5000;
    world_settle(world);
}

/* Its node has its name. */
static void an_agent_tells_whether_its_server_works(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), ask_agents);
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Joining Joining");
    const struct found servers = find(world, INFRA, "servers");
    for (size_t i = 0; i < servers.count; i++) {
        char node[TEXT_SIZE];
        (void)snprintf(node, sizeof node, "{\"metadata\":{\"name\":\"%s\"}}", servers.names[i]);
        world_create(world, "v1", "Node", "", node);
    }
    node_is(world, servers.names[0], "True");
    assert_string_equal(steps(world), "Joining Serving");
    node_is(world, servers.names[1], "True");
    assert_string_equal(steps(world), "Serving Serving");
    node_is(world, servers.names[0], "Unknown"); /* the agent is silent */
    assert_string_equal(steps(world), "Serving Failing");
    world->now_ms += 5000;
    world_settle(world);
    assert_string_equal(steps(world), "Creating Serving Failed");
}

static void a_new_server_serves_once_it_answers_its_checks(void **state)
{
    struct world *world = *state;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), ask_for_health);
    world_settle(world);
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Joining Joining");
    find_health(world, "Healthy", "Unhealthy");
    assert_string_equal(steps(world), "Joining Serving");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(what_cannot_be_made_here_is_made_elsewhere),
        TEST(each_step_waits_for_the_one_before),
        TEST(a_failed_server_leaves_last),
        TEST(servers_hear_how_long_they_may_take_and_when_that_is_over),
        TEST(one_that_works_leaves_once_its_address_is_forgotten),
        TEST(a_failure_may_last_to_the_end_of_its_time),
        TEST(a_silent_balancer_calls_no_failed_server_well),
        TEST(one_that_comes_back_is_kept),
        TEST(while_nobody_knows_nobody_is_replaced),
        TEST(who_fails_its_checks_is_replaced_and_doubt_fails_nobody),
        TEST(a_new_server_serves_once_it_answers_its_checks),
        TEST(an_agent_tells_whether_its_server_works),
        TEST(checks_last_until_they_can_know),
        TEST(a_pool_moves_to_other_records_and_another_balancer),
        TEST(a_pool_that_may_not_make_more_does_the_rest),
        TEST(a_pool_can_be_empty_and_goes_with_all_it_made)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
