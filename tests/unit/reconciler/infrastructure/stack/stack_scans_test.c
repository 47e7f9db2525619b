/* Tests that a pass does not repeat a scan for each of a Stack's many objects or scan another
 * Stack's inventory, and that unrelated objects cause no passes. */
#include "reconciler/engine/deputy.h"
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

enum { COUNT = 40, ROW_SIZE_MAX = 200, LARGE_COUNT = 16, LARGE_SIZE = 250000 };

/* Returns the Stack with COUNT resources, named PREFIX0 and so on, whose objects are o0 and so on.
 * `settings` and `fields` are further members of each resource and object. */
static char *stack_with(const char *prefix, const char *settings, const char *fields)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    for (int i = 0; i < COUNT; i++) {
        tt_buf_printf(&text,
                      "{\"name\":\"%s%d\",%s\"object\":{\"apiVersion\":\"v1\",%s,"
                      "\"metadata\":{\"name\":\"o%d\"}}},",
                      prefix, i, settings, fields, i);
    }
    return tt_xasprintf("{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"failurePolicy\":\"Keep\","
                        "\"resources\":[%.*s" CONFIG "," WEB "]}}",
                        TT_STR_ARG(tt_buf_view(&text)));
}

static void renamed_resources_share_one_scan_of_the_inventory(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *before = stack_with("a", "", "\"kind\":\"ConfigMap\"");
    TT_AUTO_FREE char *after = stack_with("b", "\"dependsOn\":[\"web\"],",
                                          "\"kind\":\"ConfigMap\",\"data\":{\"a\":\"b\"}");
    world_create(world, STACK, "Stack", "default", before);
    world_settle(world);
    update_spec(world, after); /* the resources wait for the Deployment, and keep their old rows */
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("default/shop"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), TT_OK);
    assert_in_range(pass->scanned_size, COUNT * ROW_SIZE_MAX / 4, COUNT * ROW_SIZE_MAX);
}

static void protection_checks_share_one_scan_of_the_inventory(void **state)
{
    struct world *world = *state;
    struct tt_view view;
    TT_AUTO_FREE char *stack = stack_with("a", "\"protect\":true,", "\"kind\":\"ConfigMap\"");
    world_create(world, STACK, "Stack", "default", stack);
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    for (int i = 0; i <= COUNT; i++) {
        TT_AUTO_FREE char *name = i < COUNT ? tt_xasprintf("o%d", i) : tt_xasprintf("config");
        const struct tt_object_ref ref = map_ref(name);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        assert_int_equal(tt_pass_check_protection(pass, &view, NULL),
                         i < COUNT ? TT_ECONFLICT : TT_OK);
    }
    assert_in_range(pass->scanned_size, COUNT * ROW_SIZE_MAX / 4, COUNT * ROW_SIZE_MAX);
}

/* The row of the instance is "default.shop.site[a.b]". */
static void mark_with_a_dot_does_not_remove_the_rows_of_another_stack(void **state)
{
    struct world *world = *state;
    const char *const marks[] = {"default/shop.site[a", "default.shop/site[a"};
    const struct tt_object_ref ref = map_ref("site-a.b");
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[{\"name\":\"site\","
                 "\"forEach\":[\"a.b\"],\"protect\":true,"
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}}");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"other\"}}");
    world_settle(world);
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"m%zu\",\"annotations\":{\"%s\":\"%s\"}}}", i,
                         TT_STACK_ANNOTATION, marks[i]);
        world_create(world, "v1", "ConfigMap", "other", json);
        world_run(world);
        struct tt_view view;
        TT_AUTO(tt_pass) pass = world_pass(world);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        assert_int_equal(tt_pass_check_protection(pass, &view, NULL), TT_ECONFLICT);
    }
}

/* Creates a Stack of Services with the given spec, where each admission scans 4 MB. */
static void create_services(struct world *world, const char *spec)
{
    for (int i = 0; i < LARGE_COUNT; i++) {
        TT_AUTO_FREE char *large =
            tt_xasprintf("{\"metadata\":{\"name\":\"large%d\",\"annotations\":{\"a\":\"%0*d\"}},"
                         "\"spec\":{\"ports\":[{\"port\":80}]}}",
                         i, LARGE_SIZE, 0);
        world_create(world, "v1", "Service", "default", large);
    }
    TT_AUTO_FREE char *fields = tt_xasprintf("\"kind\":\"Service\",\"spec\":%s", spec);
    TT_AUTO_FREE char *stack = stack_with("a", "", fields);
    world_create(world, STACK, "Stack", "default", stack);
}

/* Runs one pass of the Stack, and returns how many resources then have the step. */
static int count_after_pass(struct world *world, const char *step)
{
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("default/shop"));
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), count = 0;
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0));
    assert_true(pass->admission_scanned_size <
                TT_ADMISSION_SCANNED_SIZE_MAX + 2 * LARGE_COUNT * LARGE_SIZE);
    world_commit(world, pass);
    for (const char *at = steps(world); (at = strstr(at, step)) != NULL; at++) {
        count++;
    }
    return count;
}

static void services_are_created_over_several_passes(void **state)
{
    create_services(*state, "{\"ports\":[{\"port\":80}]}");
    for (int i = 0; count_after_pass(*state, ":Ready") < COUNT + 1; i++) {
        assert_true(i < COUNT);
    }
}

static void rejected_services_are_admitted_over_several_passes(void **state)
{
    int failed = 0;
    create_services(*state, "{\"clusterIP\":\"192.0.2.1\",\"ports\":[{\"port\":80}]}");
    for (int i = 0; failed == 0; i++) {
        assert_true(i < COUNT);
        failed = count_after_pass(*state, ":Failed");
    }
    assert_true(failed < COUNT);
    for (int i = 0; count_after_pass(*state, ":Failed") < COUNT; i++) {
        assert_true(i < COUNT);
    }
}

static void only_namespaces_with_resources_enqueue_a_stack(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref map = world_ref("", "configmaps", "managed", "map");
    const struct tt_object_ref class = world_ref("scheduling.k8s.io", "priorityclasses", "", "low");
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"managed\"}}");
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":["
                 "{\"name\":\"low\",\"object\":{\"apiVersion\":\"scheduling.k8s.io/v1\","
                 "\"kind\":\"PriorityClass\",\"value\":1}},"
                 "{\"name\":\"map\",\"object\":{\"apiVersion\":\"v1\","
                 "\"kind\":\"ConfigMap\",\"metadata\":{\"namespace\":\"managed\"}}}]}}");
    world_settle(world);
    world_create(world, "v1", "ConfigMap", "tenant",
                 "{\"metadata\":{\"name\":\"a\","
                 "\"annotations\":{\"infra.tutti.dev/stack\":\"default/shop\"}}}");
    world_create(world, "v1", "ConfigMap", "tenant",
                 "{\"metadata\":{\"name\":\"b\","
                 "\"annotations\":{\"infra.tutti.dev/stack\":\"default/missing\"}}}");
    assert_false(world_step(world, 0));
    world_delete(world, map);
    world_run(world);
    assert_true(exists(world, map));
    world_delete(world, class);
    world_run(world);
    assert_true(exists(world, class));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(renamed_resources_share_one_scan_of_the_inventory),
        TEST(protection_checks_share_one_scan_of_the_inventory),
        TEST(mark_with_a_dot_does_not_remove_the_rows_of_another_stack),
        TEST(only_namespaces_with_resources_enqueue_a_stack),
        TEST(services_are_created_over_several_passes),
        TEST(rejected_services_are_admitted_over_several_passes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
