/* Tests that the updates of Deliveries pass the hub's admission policies. */
#include "tests/unit/reconciler/sites/hub.h"

#define ALL      world_ref("site.tutti.dev", "placements", "shop", "all")
#define CONF     world_ref("", "configmaps", "shop", "conf")
#define WEB      world_ref("apps", "deployments", "shop", "web")
#define REPLICAS "spec.object.spec.replicas"

static void reconcile(struct world *world)
{
    for (int i = 0; i < 3; i++) {
        world_observe(world);
        world_reconcile_with_policies(world, 1, "shop/");
    }
}

static bool is_refused(struct world *world)
{
    const struct tt_object_ref all = ALL;
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), 0);
    bool result =
        tt_str_eq_c(tt_json_get_str(tt_view_condition(&view, "Ready"), "reason"), "Refused");
    tt_pass_free(pass);
    return result;
}

static void change_data(struct tt_object *map)
{
    assert_true(tt_json_set_str(map->doc, map->root, "data.a", TT_STR("2")));
}

static void scale(struct tt_object *placement)
{
    assert_true(tt_json_set(placement->doc, placement->root, "spec.replicas",
                            yyjson_mut_sint(placement->doc, 9)));
}

static void drop_dependency(struct tt_object *deployment)
{
    yyjson_mut_val *containers = tt_json_mut_get(deployment->root, "spec.template.spec.containers");
    assert_true(tt_json_remove(yyjson_mut_arr_get_first(containers), TT_STR("envFrom")));
}

static void denied_update_is_reported_and_retried(void **state)
{
    struct world *world = *state;
    world_add_costly_policy(world, "UPDATE", "false");
    world_edit(world, CONF, change_data);
    world_edit(world, ALL, scale);
    reconcile(world);
    check(world, delivery("shop.configmaps.conf"), "spec.object.data.a", "\"1\"");
    check(world, delivery("shop.deployments.web"), REPLICAS, "2");
    assert_true(is_refused(world) && world_has_event(world, "denied request"));
    settle(world); /* without the policy */
    check(world, delivery("shop.configmaps.conf"), "spec.object.data.a", "\"2\"");
    check(world, delivery("shop.deployments.web"), REPLICAS, "9");
    assert_false(is_refused(world));
}

static void denied_update_keeps_its_former_dependencies(void **state)
{
    struct world *world = *state;
    world_add_costly_policy(world, "UPDATE", "false");
    world_edit(world, WEB, drop_dependency);
    reconcile(world);
    assert_true(is_refused(world));
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "");
    settle(world); /* without the policy */
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
}

static void denied_update_does_not_block_a_withdrawal(void **state)
{
    struct world *world = *state;
    add_many(world);
    world_add_costly_policy(world, "UPDATE", "false");
    world_edit(world, CONF, change_data);
    world_delete(world, world_ref("apps", "deployments", "shop", "w00"));
    reconcile(world);
    assert_true(is_refused(world));
    check(world, delivery("shop.deployments.w00"), "spec.remove", "true");
}

/* Adds a policy that sets the JSON pointer `path` of each updated Delivery to the CEL `value`. */
static void add_mutation(struct world *world, const char *path, const char *value)
{
    TT_AUTO_FREE char *policy = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"matchConstraints\":{\"resourceRules\":[{"
        "\"apiGroups\":[\"*\"],\"apiVersions\":[\"*\"],\"resources\":[\"deliveries\"],"
        "\"operations\":[\"UPDATE\"]}]},\"reinvocationPolicy\":\"Never\",\"mutations\":[{"
        "\"patchType\":\"JSONPatch\",\"jsonPatch\":{\"expression\":"
        "\"[JSONPatch{op: 'add', path: '%s', value: %s}]\"}}]}}",
        path, value);
    world_create(world, "admissionregistration.k8s.io/v1", "MutatingAdmissionPolicy", "", policy);
    world_create(world, "admissionregistration.k8s.io/v1", "MutatingAdmissionPolicyBinding", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"policyName\":\"p\"}}");
}

static void mutation_of_metadata_is_applied(void **state)
{
    struct world *world = *state;
    add_mutation(world, "/metadata/labels", "{'team': 'a'}");
    world_edit(world, CONF, change_data);
    reconcile(world);
    check(world, delivery("shop.configmaps.conf"), "spec.object.data.a", "\"2\"");
    check(world, delivery("shop.configmaps.conf"), "metadata.labels.team", "\"a\"");
    check(world, delivery("shop.configmaps.conf"), "metadata.generation", "2");
}

static void mutation_of_the_spec_is_rejected(void **state)
{
    struct world *world = *state;
    add_mutation(world, "/spec/object/data/b", "string(object.metadata.generation)");
    world_edit(world, CONF, change_data);
    reconcile(world);
    check(world, delivery("shop.configmaps.conf"), "spec.object.data", "{\"a\":\"1\"}");
    assert_true(is_refused(world) && world_has_event(world, "has changed the spec"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(denied_update_is_reported_and_retried),
        TEST(denied_update_keeps_its_former_dependencies),
        TEST(denied_update_does_not_block_a_withdrawal),
        TEST(mutation_of_metadata_is_applied),
        TEST(mutation_of_the_spec_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
