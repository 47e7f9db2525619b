/* Software in a world of its own, where the test plays the program that installs it: what the
 * program is told of the machine. */
#include "reconciler/engine/condition.h"
#include "reconciler/infrastructure/infrastructure.h"
#include "tests/unit/reconciler/outcome.h"

#define INFRA "infra.tutti.dev"

static struct tt_object_ref software_ref(void)
{
    return world_ref(INFRA, "software", "default", "shop");
}

static void make_ready(struct tt_object *server)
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
    world_edit(world, world_ref(INFRA, "servers", "default", "one"), make_ready);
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

/* The run that is under way was told that this is installed. */
static void assert_told(struct world *world, const char *installed)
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
    assert_told(world, "");
    world_end_effect(world, software_ref(), "run", 0, "{\"hash\":\"1\",\"message\":\"done\"}");
    change(world, "second");
    assert_told(world, "1");
}

/* The second has done a part of its work: the first is not what is there. */
static void after_a_failure_nothing_is_known(void **state)
{
    struct world *world = *state;
    install_first(world);
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    change(world, "first");
    assert_told(world, "");
}

/* It has ended well, but nobody wanted it any more, and no status tells of it. */
static void what_nobody_wants_any_more_is_known(void **state)
{
    struct world *world = *state;
    install_first(world);
    change(world, "first");
    world_end_effect(world, software_ref(), "run", 0, "{\"hash\":\"2\",\"message\":\"done\"}");
    assert_told(world, "2");
}

static void doubt(struct tt_object *server)
{
    const struct tt_condition ready = {"Ready", "Unknown", "Unreachable", TT_STR("AWS is silent")};
    assert_true(tt_object_set_condition(server, &ready, 0, false));
}

static void a_server_that_nobody_can_ask_about_counts_as_it_was(void **state)
{
    struct world *world = *state;
    install_first(world);
    world_end_effect(world, software_ref(), "run", 0, "{\"hash\":\"2\",\"message\":\"done\"}");
    world_edit(world, world_ref(INFRA, "servers", "default", "one"), doubt);
    change(world, "third");
    assert_told(world, "2");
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

static void what_goes_on_failing_is_tried_less_often(void **state)
{
    struct world *world = *state;
    static const uint64_t pauses_ms[] = {10000, 20000, 40000, 80000, 160000, 320000, 320000};
    for (size_t i = 0; i < sizeof pauses_ms / sizeof pauses_ms[0]; i++) {
        world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
        world->now_ms += pauses_ms[i] - 1;
        world_settle(world);
        assert_false(is_running(world));
        world->now_ms += 1;
        world_settle(world);
        assert_true(is_running(world));
    }
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    change(world, "second"); /* what is wanted now has not failed yet */
    world_end_effect(world, software_ref(), "run", TT_EBADREQUEST, "");
    world->now_ms += pauses_ms[0];
    world_settle(world);
    assert_true(is_running(world));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {TEST(what_goes_on_failing_is_tried_less_often),
                                       TEST(after_a_failure_nothing_is_known),
                                       TEST(what_nobody_wants_any_more_is_known),
                                       TEST(a_server_that_nobody_can_ask_about_counts_as_it_was)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
