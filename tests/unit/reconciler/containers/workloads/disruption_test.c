/* Tests PodDisruptionBudgets with invalid selectors and extreme counts. */
#include "tests/unit/reconciler/settle.h"

#include "api/admission/object.h"
#include "reconciler/containers/containers.h"

#define CONTAINERS "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]"

/* Stores a selector that validation rejects, as an earlier version could. */
static void set_invalid_selector(struct tt_object *budget)
{
    assert_true(
        tt_json_set_str(budget->doc, budget->root, "spec.selector.matchLabels.a", TT_STR("@")));
}

static void set_running(struct tt_object *pod)
{
    assert_true(tt_json_set_str(pod->doc, pod->root, "status.phase", TT_STR("Running")));
}

static void invalid_selector_is_reported_and_blocks_no_eviction(void **state)
{
    const struct tt_object_ref ref = world_ref("", "pods", "default", "p");
    struct world *world = world_new();
    struct tt_view view;
    struct tt_object pod;
    (void)state;
    world_add(world, tt_disruption_controller_new());
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i\"}]}}");
    world_create(world, "policy/v1", "PodDisruptionBudget", "default",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"minAvailable\":1,\"selector\":{}}}");
    world_edit(world, ref, set_running);
    world_edit(world, world_ref("policy", "poddisruptionbudgets", "default", "b"),
               set_invalid_selector);
    struct tt_pass *pass = world_pass(world);
    struct tt_admission admission = {
        .version = pass->version, .arena = pass->arena, .kinds = pass->kinds};
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &pod, NULL), TT_OK);
    assert_int_equal(tt_admit_eviction(&admission, &pod, NULL), TT_OK);
    tt_pass_free(pass);
    world_settle(world);
    assert_true(world_has_event(world, "PodDisruptionBudget/b Warning InvalidSelector"));
    world_free(world);
}

static void expected_pods_are_limited_to_32_bits(void **state)
{
    const struct tt_object_ref budget = world_ref("policy", "poddisruptionbudgets", "default", "b");
    struct world *world = world_new();
    struct tt_view view;
    (void)state;
    world_add(world, tt_disruption_controller_new());
    world_create(world, "v1", "ReplicationController", "default",
                 "{\"metadata\":{\"name\":\"r\"},\"spec\":{\"replicas\":2147483647,\"template\":{"
                 "\"metadata\":{\"labels\":{\"a\":\"b\"}},\"spec\":{" CONTAINERS "}}}}");
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref owner = world_ref("", "replicationcontrollers", "default", "r");
    assert_int_equal(tt_pass_get(pass, &owner, &view, NULL), TT_OK);
    TT_AUTO_FREE char *owned = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\",\"ownerReferences\":[{\"apiVersion\":\"v1\",\"name\":\"r\","
        "\"kind\":\"ReplicationController\",\"uid\":\"%.*s\",\"controller\":true}]},"
        "\"spec\":{" CONTAINERS "}}",
        TT_STR_ARG(tt_view_uid(&view)));
    world_create(world, "v1", "Pod", "default", owned);
    world_create(world, "v1", "Pod", "default",
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{" CONTAINERS "}}");
    world_create(world, "policy/v1", "PodDisruptionBudget", "default",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"maxUnavailable\":1,\"selector\":{}}}");
    world_settle(world);
    TT_AUTO(tt_pass) after = world_pass(world);
    assert_int_equal(tt_pass_get(after, &budget, &view, NULL), TT_OK);
    assert_int_equal(tt_view_i64(&view, "status.expectedPods", 0), INT32_MAX);
    tt_pass_free(TT_TAKE(pass));
    tt_pass_free(TT_TAKE(after));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(invalid_selector_is_reported_and_blocks_no_eviction),
        cmocka_unit_test(expected_pods_are_limited_to_32_bits)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
