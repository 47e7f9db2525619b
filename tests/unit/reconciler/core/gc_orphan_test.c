/* Tests which ScalingBounds outlive the orphan deletion of their owner. */
#include "tests/unit/reconciler/settle.h"

#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "reconciler/core/core.h"

struct owner {
    const char *group, *version, *kind, *plural, *fields;
};
static const struct owner stack = {"infra.tutti.dev", "infra.tutti.dev/v1", "Stack", "stacks",
                                   "\"spec\":{\"resources\":[]}"};
static const struct owner policy = {TT_COST_GROUP, TT_COST_VERSION, "IdlePolicy", "idlepolicies",
                                    "\"spec\":{\"selector\":{}}"};
static const struct owner config_map = {"", "v1", "ConfigMap", "configmaps", "\"data\":{}"};

static bool exists(struct world *world, struct tt_object_ref ref)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return view.item != NULL;
}

static void set_orphan_finalizer(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "metadata.finalizers",
                            TT_JSON_BUILD(object->doc, "[%]", TT_IN("orphan"))));
}

static bool keeps_bound(const struct owner *owner, const char *source)
{
    const struct tt_object_ref ref = world_ref(owner->group, owner->plural, "shop", "o");
    struct world *world = world_new();
    struct tt_view view;
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"o\"},%s}", owner->fields);
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    world_create(world, owner->version, owner->kind, "shop", json);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    TT_AUTO_FREE char *bound = tt_xasprintf(
        "{\"metadata\":{\"name\":\"b\",\"ownerReferences\":[{\"apiVersion\":\"%s\","
        "\"kind\":\"%s\",\"name\":\"o\",\"uid\":\"%.*s\",\"controller\":true}]},\"spec\":{"
        "\"targetRef\":{\"kind\":\"Deployment\",\"name\":\"web\"},\"source\":\"%s\",\"max\":0}}",
        owner->version, owner->kind, TT_STR_ARG(tt_view_uid(&view)), source);
    tt_pass_free(pass);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", bound);
    world_edit(world, ref, set_orphan_finalizer);
    world_delete(world, ref);
    for (int i = 0; i < 5; i++) {
        world_run(world);
        world->now_ms += 1000;
    }
    assert_false(exists(world, ref));
    bool is_kept = exists(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", "b"));
    world_free(world);
    return is_kept;
}

static void derived_bounds_are_collected(void **state)
{
    (void)state;
    assert_false(keeps_bound(&stack, "Schedule"));
    assert_false(keeps_bound(&policy, "Idle"));
}

static void safety_bounds_and_those_of_other_owners_remain(void **state)
{
    (void)state;
    assert_true(keeps_bound(&stack, "Safety"));
    assert_true(keeps_bound(&config_map, "Override"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(derived_bounds_are_collected),
        cmocka_unit_test(safety_bounds_and_those_of_other_owners_remain)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
