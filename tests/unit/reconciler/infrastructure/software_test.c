/* Tests what the installer of a Software object is given about the machine's state. The test acts
 * as the installer. */
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/outcome.h"

#define INFRA "infra.tutti.dev"

static struct tt_object_ref software_ref(void)
{
    return world_ref(INFRA, "software", "default", "shop");
}

static void set_ready(struct tt_object *server)
{
    const struct tt_condition ready = {"Ready", "True", "Made", TT_STR("it is there")};
    assert_true(tt_object_set_condition(server, &ready, 0, false));
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_software_controller_new());
    world_create(world, INFRA "/v1", "Server", "default",
                 "{\"metadata\":{\"name\":\"one\"},\"spec\":{\"provider\":\"p\"}}");
    world_edit(world, world_ref(INFRA, "servers", "default", "one"), set_ready);
    world_create(world, INFRA "/v1", "Software", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"server\":\"one\",\"playbook\":"
                 "\"first\"}}");
    world_settle(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Asserts that the run in progress has `installed` as its input.installed. */
static void assert_installed(struct world *world, const char *installed)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_effect_row run = world_effect(pass, software_ref(), "run");
    assert_true(tt_str_eq_c(tt_json_get_str(run.request, "input.installed"), installed));
    tt_pass_free(pass);
}

static void change(struct world *world, const char *playbook)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = software_ref();
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_true(tt_json_set_str(object.doc, object.root, "spec.playbook", tt_str_c(playbook)));
    assert_int_equal(tt_pass_update(pass, &view, &object, TT_PART_MAIN, NULL), 0);
    world_commit(world, pass);
    world_settle(world);
}

static void install_first(struct world *world)
{
    assert_installed(world, "");
    world_end_effect(world, software_ref(), "run", 0, "{\"hash\":\"1\",\"message\":\"done\"}");
    change(world, "second");
    assert_installed(world, "1");
}

/* The second playbook was partly applied, so the first no longer describes the machine. */
static void installed_state_is_unknown_after_a_failure(void **state)
{
    struct world *world = *state;
    install_first(world);
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    change(world, "first");
    assert_installed(world, "");
}

/* The run succeeded after the spec had changed again, so no status records it. */
static void result_of_a_superseded_run_is_remembered(void **state)
{
    struct world *world = *state;
    install_first(world);
    change(world, "first");
    world_end_effect(world, software_ref(), "run", 0, "{\"hash\":\"2\",\"message\":\"done\"}");
    assert_installed(world, "2");
}

static void set_unknown(struct tt_object *server)
{
    const struct tt_condition ready = {"Ready", "Unknown", "Unreachable",
                                       TT_STR("AWS is unreachable")};
    assert_true(tt_object_set_condition(server, &ready, 0, false));
}

static void server_with_unknown_readiness_keeps_its_state(void **state)
{
    struct world *world = *state;
    install_first(world);
    world_end_effect(world, software_ref(), "run", 0, "{\"hash\":\"2\",\"message\":\"done\"}");
    world_edit(world, world_ref(INFRA, "servers", "default", "one"), set_unknown);
    change(world, "third");
    assert_installed(world, "2");
}

static bool is_running(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = software_ref();
    struct tt_effect_row row;
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_effect_get(pass, &view, "run", &row, NULL), 0);
    tt_pass_free(pass);
    return row.state == TT_EFFECT_OPEN;
}

static void repeated_failures_back_off(void **state)
{
    struct world *world = *state;
    static const uint64_t backoffs_ms[] = {10000, 20000, 40000, 80000, 160000, 320000, 320000};
    for (size_t i = 0; i < sizeof backoffs_ms / sizeof backoffs_ms[0]; i++) {
        world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
        world->now_ms += backoffs_ms[i] - 1;
        world_settle(world);
        assert_false(is_running(world));
        world->now_ms += 1;
        world_settle(world);
        assert_true(is_running(world));
    }
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    change(world, "second"); /* a new spec resets the backoff */
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    world->now_ms += backoffs_ms[0];
    world_settle(world);
    assert_true(is_running(world));
}

static void failure_that_is_dated_in_the_future_is_retried(void **state)
{
    struct world *world = *state;
    world->wall_offset_ms = WORLD_YEAR_MS;
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    world_set_clock(world, 0);
    assert_true(is_running(world));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(failure_that_is_dated_in_the_future_is_retried),
                                       TEST(repeated_failures_back_off),
                                       TEST(installed_state_is_unknown_after_a_failure),
                                       TEST(result_of_a_superseded_run_is_remembered),
                                       TEST(server_with_unknown_readiness_keeps_its_state)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
