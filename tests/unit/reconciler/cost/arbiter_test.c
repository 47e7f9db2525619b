/* Tests that the size of a tenant's objects cannot keep a Safety bound from applying. */
#include "model/cost/scaling.h"
#include "reconciler/cost/cost.h"
#include "reconciler/cost/instances.h"
#include "tests/unit/reconciler/settle.h"

enum { BOUND_COUNT = 40, REASON_SIZE = 256 };

static struct tt_object_ref target(void)
{
    return world_ref("apps", "deployments", "shop", "web");
}

static struct world *world_with_target(void)
{
    struct world *world = world_new();
    world_add(world, tt_arbiter_controller_new());
    world_create(world, "apps/v1", "Deployment", "shop",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{"
                 "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
                 "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},"
                 "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"none\"}]}}}}");
    return world;
}

static void create_bound(struct world *world, const char *name, const char *fields)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{"
                     "\"targetRef\":{\"kind\":\"Deployment\",\"name\":\"web\"},%s}}",
                     name, fields);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", json);
}

/* Creates bounds that keep the target running, and applies `edit` to each. */
static void create_overrides(struct world *world, void (*edit)(struct tt_object *bound))
{
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("b%d", i);
        create_bound(world, name, "\"source\":\"Override\",\"min\":1");
        world_edit(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", name), edit);
        world_observe(world);
    }
}

static void assert_safety_applies(struct world *world, const char *recorded_reason)
{
    const struct tt_object_ref ref = target();
    struct tt_view view;
    create_bound(world, "safety", "\"source\":\"Safety\",\"max\":0,\"reason\":\"incident\"");
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_true(tt_scaling_is_stopped(view.root));
    yyjson_val *first = yyjson_arr_get_first(tt_json_get(view.root, "status.scaling.bounds"));
    assert_true(tt_str_eq_c(tt_json_get_str(first, "name"), "safety"));
    assert_true(tt_str_eq_c(tt_json_get_str(first, "reason"), recorded_reason));
}

static void set_filler(struct tt_object *object, const char *path, char byte, size_t size)
{
    TT_AUTO_FREE char *text = memset(tt_xcalloc(size, 1), byte, size);
    assert_true(tt_json_set_str(object->doc, object->root, path, tt_str(text, size)));
}

static void inflate_bound(struct tt_object *bound)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(bound->doc);
    for (int i = 0; i < 35000; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "a%d", i);
        assert_true(yyjson_mut_obj_add(annotations, yyjson_mut_strcpy(bound->doc, key),
                                       yyjson_mut_str(bound->doc, "")));
    }
    assert_true(tt_json_set(bound->doc, bound->root, "metadata.annotations", annotations));
}

static void large_bounds_do_not_exhaust_the_pass(void **state)
{
    struct world *world = world_with_target();
    (void)state;
    create_overrides(world, inflate_bound);
    assert_safety_applies(world, "incident");
    world_free(world);
}

static void create_instance_bound(struct world *world, const char *name, const char *fields)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"targetRef\":{\"kind\":"
                     "\"EC2Instance\",\"name\":\"i-1\",\"region\":\"r\",\"secretName\":\"s\"},%s}}",
                     name, fields);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", json);
}

static void large_bounds_do_not_exhaust_the_pass_of_a_schedule(void **state)
{
    const struct tt_instance_ref instance = {TT_STR("EC2Instance"), TT_STR("i-1"), TT_STR("r"),
                                             TT_STR("s")};
    struct instance_decision decision = {.count = 0};
    struct instance_bounds all;
    struct world *world = world_new();
    (void)state;
    create_instance_bound(world, "a", "\"source\":\"Safety\",\"max\":0,\"reason\":\"incident\"");
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("b%d", i);
        create_instance_bound(world, name, "\"source\":\"Override\",\"min\":1");
        world_edit(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", name), inflate_bound);
    }
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(instances_load_bounds(pass, TT_STR("shop"), &all, NULL), TT_OK);
    assert_false(instances_resolve(&all, &instance, &decision));
    assert_true(tt_str_eq_c(decision.bounds[0].name, "a"));
    assert_true(tt_str_eq_c(decision.bounds[0].reason, "incident"));
    tt_pass_free(pass);
    world_free(world);
}

static void set_escaped_reason(struct tt_object *bound)
{
    set_filler(bound, "spec.reason", '\x01', REASON_SIZE);
}

static void inflate_target(struct tt_object *deployment)
{
    set_filler(deployment, "metadata.annotations.a", 'x', TT_OBJECT_SIZE_MAX - 2048);
}

static void long_reasons_do_not_overflow_a_large_target(void **state)
{
    struct world *world = world_with_target();
    (void)state;
    world_edit(world, target(), inflate_target);
    create_overrides(world, set_escaped_reason);
    assert_safety_applies(world, "");
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_bounds_do_not_exhaust_the_pass),
        cmocka_unit_test(large_bounds_do_not_exhaust_the_pass_of_a_schedule),
        cmocka_unit_test(long_reasons_do_not_overflow_a_large_target),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
