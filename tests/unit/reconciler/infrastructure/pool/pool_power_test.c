/* Tests stopping and starting a pool, with the real Server and Software controllers. The test acts
 * as the arbiter, the provider, the installer, the load balancer and the name server. */
#include "tests/unit/reconciler/infrastructure/pool/pool_world.h"

#include "lib/json/build.h"

#define RUNNING(more) "{\"address\":\"10.0.0.%zu\",\"refreshes\":true" more "}"
#define STOPS         RUNNING(",\"stops\":true")
enum { NIGHT_MS = 14 * 3600 * 1000 };

static int64_t bound;               /* the maximum that set_bound() writes */
static const char *broken_playbook; /* respond() ignores its runs; may be NULL */

static void set_bound(struct tt_object *pool)
{
    assert_true(tt_json_set(pool->doc, pool->root, "status.scaling",
                            TT_JSON_BUILD(pool->doc, "{bounds: [{source: %, max: %}]}",
                                          TT_IN("Schedule"), TT_IN(bound))));
}

static void limit(struct world *world, int64_t max)
{
    bound = max;
    world_edit(world, world_ref(INFRA, "serverpools", "default", "web"), set_bound);
    world_settle(world);
}

/* Ends the open runs of `resource` that have the operation `verb`, and returns their number. */
static size_t respond(struct world *world, const char *resource, const char *verb, int code,
                      const char *result)
{
    const struct found found = find(world, INFRA, resource);
    size_t ended = 0;
    for (size_t i = 0; i < found.count; i++) {
        const struct tt_object_ref ref = world_ref(INFRA, resource, "default", found.names[i]);
        TT_AUTO(tt_pass) pass = world_pass(world);
        struct tt_view view;
        struct tt_effect_row run;
        char text[TEXT_SIZE];
        const char *number = strstr(result, "%zu");
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        assert_int_equal(tt_effect_get(pass, &view, "run", &run, NULL), 0);
        if (broken_playbook != NULL &&
            tt_str_eq_c(tt_view_str(&view, "spec.playbook"), broken_playbook)) {
            continue;
        }
        if (run.state == TT_EFFECT_OPEN && tt_str_eq_c(tt_json_get_str(run.request, "do"), verb)) {
            (void)snprintf(text, sizeof text, "%.*s%zu%s", (int)(number ? number - result : 0),
                           result, i + 1, number ? number + 3 : "");
            world_end_effect(world, ref, "run", code, number != NULL ? text : result);
            ended++;
        }
    }
    return ended;
}

/* Reports whether the first object of `resource` has the text `expected` in `field`. */
static bool has(struct world *world, const char *resource, const char *field, const char *expected)
{
    const struct found found = find(world, INFRA, resource);
    const struct tt_object_ref ref = world_ref(INFRA, resource, "default", found.names[0]);
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf text;
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_write(&text, tt_json_get(view.root, field));
    return tt_str_find_str(tt_buf_view(&text), tt_str_c(expected)) >= 0;
}

static void start(struct world *world, const char *result)
{
    assert_int_equal(respond(world, "servers", "apply", TT_OK, result), 2);
    assert_int_equal(respond(world, "software", "apply", TT_OK, "{\"hash\":\"1\"}"), 2);
    report_status(world, "loadbalancerbackends", "True", "");
    report_status(world, "dnsrecordsets", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
}

static int setup_all(void **state)
{
    struct world *world = world_new();
    *state = world;
    world_add(world, tt_pool_controller_new());
    world_add(world, tt_server_controller_new());
    world_add(world, tt_software_controller_new());
    world_create(world, INFRA "/v1", "ServerPool", "default", POOL);
    world_settle(world);
    return 0;
}

static void hold(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "metadata.finalizers",
                            TT_JSON_BUILD(object->doc, "[%]", TT_IN("test/hold"))));
}

/* Sets a finalizer on all objects of `resource`, or removes the objects. */
static void hold_all(struct world *world, const char *group, const char *resource, bool is_held)
{
    const struct found found = find(world, group, resource);
    for (size_t i = 0; i < found.count; i++) {
        const struct tt_object_ref ref = world_ref(group, resource, "default", found.names[i]);
        struct tt_view view;
        if (is_held) {
            world_edit(world, ref, hold);
            continue;
        }
        struct tt_pass *pass = world_pass(world);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        assert_true(tt_view_is_deleting(&view));
        assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
        world_commit(world, pass);
    }
    world_settle(world);
}

static void pass_night(struct world *world)
{
    world->now_ms += NIGHT_MS;
    world_settle(world);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2); /* reverts a start */
    assert_string_equal(steps(world), "Stopped Stopped");
}

static void members_leave_dns_and_the_balancer_before_they_stop(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    hold_all(world, "dns.tutti.dev", "dnsrecordsets", true);
    hold_all(world, INFRA, "loadbalancerbackends", true);
    limit(world, 0);
    assert_string_equal(steps(world), "Serving Serving");
    hold_all(world, "dns.tutti.dev", "dnsrecordsets", false);
    assert_string_equal(steps(world), "Stopping Stopping");
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 0);
    hold_all(world, INFRA, "loadbalancerbackends", false);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2);
    assert_string_equal(steps(world), "Stopped Stopped");
    assert_true(has(world, "serverpools", "status.conditions", "0 of 0 serving, 2 stopped"));
}

static void the_same_members_return_after_the_night(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    const struct found before = find(world, INFRA, "servers");
    tt_buf_reset(&world->events);
    limit(world, 0);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2);
    pass_night(world);
    assert_false(has(world, "servers", "status", "drift"));
    assert_true(has(world, "software", "status.conditions", "Installed"));
    assert_int_equal(respond(world, "software", "apply", TT_OK, "{}"), 0);
    assert_false(world_has_event(world, " Warning Fail") || world_has_event(world, "Warning Stop"));
    limit(world, 2);
    assert_string_equal(steps(world), "Starting Starting");
    start(world, STOPS);
    const struct found after = find(world, INFRA, "servers");
    assert_memory_equal(&before, &after, sizeof before);
}

static void a_start_without_capacity_is_retried(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    limit(world, 0);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2);
    pass_night(world);
    limit(world, 2);
    assert_int_equal(respond(world, "servers", "apply", TT_ETIMEOUT, "{}"), 2);
    assert_true(world_has_event(world, "Warning StartFailed"));
    world->now_ms += 11000;
    world_settle(world);
    assert_string_equal(steps(world), "Starting Starting");
    start(world, STOPS);
}

static void a_lower_bound_stops_only_the_surplus(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    limit(world, 1);
    report_status(world, "dnsrecordsets", "True", "");
    assert_string_equal(steps(world), "Serving Serving"); /* until the TTL expires */
    world->now_ms += 31000;
    world_settle(world);
    (void)respond(world, "servers", "look", TT_OK, STOPS);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 1);
    assert_string_equal(steps(world), "Serving Stopped");
}

static void a_stopped_pool_can_be_deleted(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    limit(world, 0);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2);
    world_delete(world, world_ref(INFRA, "serverpools", "default", "web"));
    world_settle(world);
    assert_int_equal(respond(world, "servers", "delete", TT_OK, "{}"), 2);
    assert_int_equal(count(world, "serverpools"), 0);
}

static void a_provider_that_cannot_stop_says_so(void **state)
{
    struct world *world = *state;
    start(world, RUNNING(""));
    limit(world, 0);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 0);
    assert_true(has(world, "servers", "status.conditions", "NotSupported"));
    assert_true(has(world, "serverpools", "status.members", "has no stop operation"));
    limit(world, 2);
    assert_false(has(world, "servers", "status.conditions", "NotSupported"));
    assert_string_equal(steps(world), "Joining Joining");
}

/* ---- disks ---- */

static const char *edit_path, *edit_value; /* what set_field() writes; the value is JSON */

static void set_field(struct tt_object *object)
{
    yyjson_doc *value = yyjson_read(edit_value, strlen(edit_value), 0);
    assert_true(tt_json_set(object->doc, object->root, edit_path,
                            yyjson_val_mut_copy(object->doc, yyjson_doc_get_root(value))));
    yyjson_doc_free(value);
}

static void edit(struct world *world, const char *resource, const char *name, const char *path,
                 const char *value)
{
    edit_path = path;
    edit_value = value;
    world_edit(world, world_ref(INFRA, resource, "default", name), set_field);
    world_settle(world);
}

/* Lets every operation succeed for some minutes, except the starts of the Servers in `broken`.
 * Returns the number of deleted machines. */
static size_t run(struct world *world, const struct found *broken)
{
    size_t deleted = 0;
    for (int round = 0; round < 12; round++) {
        for (size_t i = 0; broken != NULL && i < broken->count; i++) {
            const struct tt_object_ref ref =
                world_ref(INFRA, "servers", "default", broken->names[i]);
            TT_AUTO(tt_pass) pass = world_pass(world);
            struct tt_view view;
            struct tt_effect_row row;
            assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
            assert_non_null(view.item);
            assert_int_equal(tt_effect_get(pass, &view, "run", &row, NULL), 0);
            if (row.state == TT_EFFECT_OPEN &&
                tt_str_eq_c(tt_json_get_str(row.request, "do"), "apply")) {
                world_end_effect(world, ref, "run", TT_ETIMEOUT, "{}");
            }
        }
        (void)respond(world, "servers", "apply", TT_OK, STOPS);
        (void)respond(world, "servers", "look", TT_OK, STOPS);
        (void)respond(world, "servers", "stop", TT_OK, "{}");
        (void)respond(world, "software", "apply", TT_OK, "{\"hash\":\"1\"}");
        deleted += respond(world, "servers", "delete", TT_OK, "{}");
        report_status(world, "loadbalancerbackends", "True", "");
        report_status(world, "dnsrecordsets", "True", "");
        world->now_ms += 31000;
        world_settle(world);
    }
    return deleted;
}

static struct found start_and_stop(struct world *world)
{
    start(world, STOPS);
    limit(world, 0);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2);
    return find(world, INFRA, "servers");
}

static void a_template_change_during_the_stop_retains_the_disks(void **state)
{
    struct world *world = *state;
    const struct found old = start_and_stop(world);
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    limit(world, 2);
    assert_string_equal(steps(world), "Creating Starting Starting");
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Serving Serving Stopped Stopped");
    assert_true(has(world, "serverpools", "status.conditions", "2 of 2 serving, 2 retained"));
    assert_true(has(world, "serverpools", "status.conditions", "True"));
    assert_true(world_has_event(world, "Warning Retained"));

    limit(world, 0); /* the next night does not affect them */
    assert_int_equal(run(world, NULL), 0);
    limit(world, 2);
    assert_string_equal(steps(world), "Stopped Stopped Starting Starting");
    assert_int_equal(run(world, NULL), 0);

    (void)respond(world, "servers", "stop", TT_OK, "{}"); /* the periodic ones */
    (void)respond(world, "servers", "look", TT_OK, STOPS);
    edit(world, "servers", old.names[0], "spec.powerState", "\"Running\"");
    assert_int_equal(respond(world, "servers", "apply", TT_OK, STOPS), 1);
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 0);
    world_delete(world, world_ref(INFRA, "servers", "default", old.names[0]));
    assert_int_equal(run(world, NULL), 1);
    assert_string_equal(steps(world), "Serving Serving Stopped");
    world_delete(world, world_ref(INFRA, "serverpools", "default", "web"));
    assert_int_equal(run(world, NULL), 3);
}

static void a_partly_stopped_pool_retains_outdated_disks(void **state)
{
    struct world *world = *state;
    (void)start_and_stop(world);
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    limit(world, 1);
    assert_string_equal(steps(world), "Creating Stopped Starting");
    limit(world, 2); /* the replacement does not displace the stopped member */
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Serving Serving Stopped Stopped");
}

static void members_that_cannot_start_are_retained(void **state)
{
    struct world *world = *state;
    const struct found old = start_and_stop(world);
    edit(world, "serverpools", "web", "spec.additionalLocations", "[{\"provider\":\"q\"}]");
    limit(world, 2);
    assert_int_equal(run(world, &old), 0);
    assert_string_equal(steps(world), "Serving Serving Stopped Stopped");
    assert_true(has(world, "serverpools", "status.conditions", "2 retained"));
}

static void the_protection_ends_when_a_member_serves_again(void **state)
{
    struct world *world = *state;
    (void)start_and_stop(world);
    limit(world, 2);
    assert_int_equal(run(world, NULL), 0);
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    assert_int_equal(run(world, NULL), 2);
    assert_string_equal(steps(world), "Serving Serving");
}

static void shrinking_a_stopped_pool_deletes_only_the_surplus(void **state)
{
    struct world *world = *state;
    (void)start_and_stop(world);
    edit(world, "serverpools", "web", "spec.replicas", "1");
    assert_int_equal(run(world, NULL), 1);
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    limit(world, 2);
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Serving Stopped");
}

static void shrinking_during_the_replacement_retains_the_disks(void **state)
{
    struct world *world = *state;
    (void)start_and_stop(world);
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    limit(world, 2);
    edit(world, "serverpools", "web", "spec.replicas", "1");
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Serving Stopped Stopped");
}

static void enabling_autoscaling_keeps_stopped_members(void **state)
{
    struct world *world = *state;
    (void)start_and_stop(world);
    edit(world, "serverpools", "web", "spec.healthCheck", "{\"agent\":true}");
    edit(world, "serverpools", "web", "spec.nodeAutoscaling", "{\"maxReplicas\":5}");
    edit(world, "serverpools", "web", "spec.replicas", "0");
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Stopped Stopped");
}

/* Lets every operation succeed for some minutes, except the installations with the playbook
 * "broken". */
static void run_broken_update(struct world *world)
{
    broken_playbook = "broken";
    (void)run(world, NULL);
    broken_playbook = NULL;
}

static void stop_twice_during_a_broken_update(struct world *world, int64_t max)
{
    start(world, STOPS);
    edit(world, "serverpools", "web", "spec.software.playbook", "\"broken\"");
    run_broken_update(world);
    for (int night = 0; night < 2; night++) {
        limit(world, max);
        run_broken_update(world);
        assert_string_equal(steps(world),
                            max == 0 ? "Stopped Stopped" : "Installing Serving Stopped");
        limit(world, 2);
        run_broken_update(world);
        assert_string_equal(steps(world), "Installing Serving Serving");
    }
    (void)run(world, NULL);
    assert_true(has(world, "serverpools", "status.conditions", "True"));
}

static void a_stop_during_an_update_keeps_the_working_members(void **state)
{
    stop_twice_during_a_broken_update(*state, 0);
}

static void a_partial_stop_during_an_update_keeps_the_working_members(void **state)
{
    stop_twice_during_a_broken_update(*state, 1);
}

static void an_update_under_a_maximum_deletes_the_replaced_members(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    limit(world, 2);
    edit(world, "serverpools", "web", "spec.replicas", "4");
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    assert_int_equal(run(world, NULL), 2);
    assert_string_equal(steps(world), "Serving Serving");
}

/* ---- Safety bounds ---- */

#define STOP_BY(source) "{\"bounds\":[{\"source\":\"" source "\",\"max\":0}]}"

static void a_safety_bound_on_the_pool_does_not_wait_for_a_drain(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    const struct found before = find(world, INFRA, "servers");
    hold_all(world, "dns.tutti.dev", "dnsrecordsets", true);
    hold_all(world, INFRA, "loadbalancerbackends", true);
    edit(world, "serverpools", "web", "status.scaling", STOP_BY("Safety"));
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 2);
    hold_all(world, "dns.tutti.dev", "dnsrecordsets", false);
    hold_all(world, INFRA, "loadbalancerbackends", false);
    pass_night(world);
    limit(world, 2);
    start(world, STOPS);
    const struct found after = find(world, INFRA, "servers");
    assert_memory_equal(&before, &after, sizeof before);
}

static void a_safety_bound_during_an_update_keeps_every_member_stopped(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    edit(world, "serverpools", "web", "spec.server.provider", "\"q\"");
    assert_int_equal(respond(world, "servers", "apply", TT_OK, STOPS), 1);
    edit(world, "serverpools", "web", "status.scaling", STOP_BY("Safety"));
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Stopped Stopped Stopped");
    limit(world, 2);
    assert_int_equal(run(world, NULL), 0);
    assert_true(has(world, "serverpools", "status.conditions", "2 of 2 serving"));
}

static void a_stop_after_a_safety_stop_keeps_the_working_members(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    edit(world, "serverpools", "web", "spec.software.playbook", "\"broken\"");
    run_broken_update(world);
    edit(world, "serverpools", "web", "status.scaling", STOP_BY("Safety"));
    run_broken_update(world);
    for (int i = 0; i < 3; i++) {
        limit(world, i == 1 ? 0 : 2);
        run_broken_update(world);
    }
    assert_true(has(world, "serverpools", "status.conditions", "2 of 2 serving"));
}

static void only_a_safety_bound_stops_a_single_member(void **state)
{
    struct world *world = *state;
    start(world, STOPS);
    const struct found old = find(world, INFRA, "servers");
    edit(world, "servers", old.names[0], "status.scaling", STOP_BY("Idle"));
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 0);
    edit(world, "servers", old.names[0], "status.scaling", STOP_BY("Safety"));
    assert_int_equal(respond(world, "servers", "stop", TT_OK, "{}"), 1);
    assert_int_equal(run(world, NULL), 0);
    assert_string_equal(steps(world), "Serving Serving Stopped");
    edit(world, "servers", old.names[0], "status.scaling", "{}");
    assert_int_equal(run(world, NULL), 0);
    assert_true(has(world, "serverpools", "status.conditions", "2 of 2 serving, 1 retained"));
}

#define POWER_TEST(name) cmocka_unit_test_setup_teardown(name, setup_all, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        POWER_TEST(members_leave_dns_and_the_balancer_before_they_stop),
        POWER_TEST(the_same_members_return_after_the_night),
        POWER_TEST(a_start_without_capacity_is_retried),
        POWER_TEST(a_lower_bound_stops_only_the_surplus),
        POWER_TEST(a_safety_bound_on_the_pool_does_not_wait_for_a_drain),
        POWER_TEST(a_safety_bound_during_an_update_keeps_every_member_stopped),
        POWER_TEST(only_a_safety_bound_stops_a_single_member),
        POWER_TEST(enabling_autoscaling_keeps_stopped_members),
        POWER_TEST(a_stop_during_an_update_keeps_the_working_members),
        POWER_TEST(a_partial_stop_during_an_update_keeps_the_working_members),
        POWER_TEST(a_stop_after_a_safety_stop_keeps_the_working_members),
        POWER_TEST(an_update_under_a_maximum_deletes_the_replaced_members),
        POWER_TEST(a_stopped_pool_can_be_deleted),
        POWER_TEST(shrinking_during_the_replacement_retains_the_disks),
        POWER_TEST(a_template_change_during_the_stop_retains_the_disks),
        POWER_TEST(a_partly_stopped_pool_retains_outdated_disks),
        POWER_TEST(members_that_cannot_start_are_retained),
        POWER_TEST(the_protection_ends_when_a_member_serves_again),
        POWER_TEST(shrinking_a_stopped_pool_deletes_only_the_surplus),
        POWER_TEST(a_provider_that_cannot_stop_says_so)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
