/* Tests which changes need confirmation, and that a confirmation approves no other change. */
#include "lib/json/build.h"
#include "model/kinds/site/retention.h"
#include "tests/unit/reconciler/sites/hub.h"

#define NORTH world_ref("site.tutti.dev", "sites", "", "north")
#define ALL   world_ref("site.tutti.dev", "placements", "shop", "all")

static void add_stacks(struct world *world)
{
    char json[320];
    world_edit(world, ALL, include_stacks);
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(
            json, sizeof json,
            "{\"metadata\":{\"name\":\"s%02d\"},\"spec\":{\"parameters\":{\"p\":\"a\"},"
            "\"resources\":[{\"name\":\"a\",\"when\":\"${parameters.p != \\\"none\\\"}\","
            "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}}",
            i);
        world_create(world, "infra.tutti.dev/v1", "Stack", "shop", json);
    }
    settle(world);
}

static void edit_stacks(struct world *world, void (*edit)(struct tt_object *stack))
{
    char name[16];
    for (int i = 0; i < MANY; i++) {
        (void)snprintf(name, sizeof name, "s%02d", i);
        world_edit(world, world_ref("infra.tutti.dev", "stacks", "shop", name), edit);
    }
    settle(world);
}

/* Increments the generation as the API would, because world_edit keeps it. */
static void set_in_spec(struct tt_object *object, const char *path, yyjson_mut_val *value)
{
    int64_t generation = tt_json_mut_get_i64(object->root, "metadata.generation", 0);
    assert_true(tt_json_set(object->doc, object->root, path, value));
    assert_true(tt_json_set(object->doc, object->root, "metadata.generation",
                            yyjson_mut_sint(object->doc, generation + 1)));
}

static void set_harmless(struct tt_object *stack)
{
    set_in_spec(stack, "spec.parameters.p", yyjson_mut_str(stack->doc, "b"));
}

static void set_none(struct tt_object *stack)
{
    set_in_spec(stack, "spec.parameters.p", yyjson_mut_str(stack->doc, "none"));
}

static void override_with_none(struct tt_object *placement)
{
    yyjson_mut_val *overrides = TT_JSON_BUILD(
        placement->doc, "[{sites: {}, spec: {parameters: {p: %}}}]", TT_IN(TT_STR("none")));
    set_in_spec(placement, "spec.overrides", overrides);
}

static void confirm_and_check(struct world *world, const char *parameter)
{
    world_edit(world, NORTH, confirm);
    settle(world);
    check(world, delivery("shop.stacks.s00"), "spec.object.spec.parameters.p", parameter);
}

static void confirmation_does_not_cover_other_parameters(void **state)
{
    struct world *world = *state;
    add_stacks(world);
    edit_stacks(world, set_harmless);
    read_token(world);
    edit_stacks(world, set_none);
    confirm_and_check(world, "\"a\"");
    read_token(world);
    confirm_and_check(world, "\"none\"");
}

static void confirmation_does_not_cover_other_overrides(void **state)
{
    struct world *world = *state;
    add_stacks(world);
    edit_stacks(world, set_harmless);
    read_token(world);
    world_edit(world, ALL, override_with_none);
    confirm_and_check(world, "\"a\"");
    read_token(world);
    confirm_and_check(world, "\"none\"");
}

static void set_crc_origin(struct tt_object *object)
{
    assert_true(tt_json_put_str(object->doc, tt_json_mut_get(object->root, "metadata.annotations"),
                                TT_STR("site.tutti.dev/origin"), TT_STR("/5be1c0d9")));
}

static void outdated_origin_causes_no_redelivery(void **state)
{
    struct world *world = *state;
    world_edit(world, ALL, override_with_none);
    add_stacks(world);
    world_edit(world, delivery("shop.stacks.s00"), set_crc_origin);
    settle(world);
    check(world, delivery("shop.stacks.s00"), "metadata.annotations",
          "{\"site.tutti.dev/origin\":\"/877ca293faab8c8a0103654232710efa\"}");
    check(world, delivery("shop.stacks.s00"), "metadata.generation", "1");
}

static void select_nothing(struct tt_object *placement)
{
    assert_true(tt_json_set_str(placement->doc, placement->root, "spec.selector.matchLabels.a",
                                TT_STR("typo")));
}

static void select_all(struct tt_object *placement)
{
    assert_true(tt_json_set(placement->doc, placement->root, "spec.selector",
                            yyjson_mut_obj(placement->doc)));
}

static void repeated_removal_needs_a_new_confirmation(void **state)
{
    struct world *world = *state;
    add_many(world);
    for (int i = 0; i < 2; i++) {
        world_edit(world, ALL, select_nothing);
        settle(world);
        check(world, delivery("shop.deployments.w00"), "spec.remove", "");
        read_token(world);
        world_edit(world, NORTH, confirm);
        settle(world);
        check(world, delivery("shop.deployments.w00"), "spec.remove", "true");
        world_edit(world, ALL, select_all);
        settle(world);
    }
}

static void remove_labels(struct tt_object *site)
{
    assert_true(tt_json_remove_path(site->root, "metadata.labels"));
}

static void stateless_workloads_follow_the_labels(void **state)
{
    struct world *world = *state;
    world_edit(world, NORTH, remove_labels);
    settle(world);
    check(world, delivery("shop.deployments.web"), "spec.remove", "true");
}

static void held_withdrawal_allows_deliveries_and_deletion(void **state)
{
    struct world *world = *state;
    world_edit(world, ALL, include_stacks);
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"resources\":[{\"name\":\"a\","
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"PersistentVolumeClaim\","
                 "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
                 "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}}]}}");
    settle(world);
    world_edit(world, NORTH, remove_labels);
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"selector\":{},\"sites\":{}}}");
    settle(world);
    read_token(world);
    check(world, delivery("shop.stacks.db"), "spec.remove", "");
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
    world_delete(world, world_ref("infra.tutti.dev", "stacks", "shop", "db"));
    settle(world);
    check(world, delivery("shop.stacks.db"), "spec.remove", "true");
}

/* ---- Stacks that have objects in other namespaces ---- */

#define FOREIGN       world_ref("infra.tutti.dev", "stacks", "shop", "foreign")
#define FOREIGN_NORTH delivery("shop.stacks.foreign")

static void add_tenants(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "metadata.annotations",
                            yyjson_mut_obj(object->doc)));
    assert_true(tt_json_put_str(object->doc, tt_json_mut_get(object->root, "metadata.annotations"),
                                TT_STR("tutti.dev/tenants"), TT_STR("true")));
}

static void report_applied(struct tt_object *object)
{
    report_state(object, "Applied", 0);
    assert_true(
        tt_json_set(object->doc, object->root, "status.settled", yyjson_mut_true(object->doc)));
}

static void report_refused(struct tt_object *object)
{
    report_state(object, "Refused", 0);
    (void)tt_json_remove_path(object->root, "status.settled"); /* may be absent */
}

static void add_foreign_stack(struct world *world)
{
    world_edit(world, world_ref("", "namespaces", "", "shop"), add_tenants);
    world_edit(world, ALL, include_stacks);
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"foreign\"},\"spec\":{\"resources\":[{\"name\":\"a\","
                 "\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\","
                 "\"metadata\":{\"namespace\":\"default\"}}}]}}");
    settle(world);
    world_edit(world, FOREIGN_NORTH, report_applied);
}

static void deletion_of_a_foreign_stack_is_held(void **state)
{
    struct world *world = *state;
    add_foreign_stack(world);
    world_delete(world, FOREIGN);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.remove", "");
    read_token(world);
    world_edit(world, NORTH, confirm);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.remove", "true");
}

/* Events expire after an hour. */
static void hold_without_a_placement_is_reported_again(void **state)
{
    struct world *world = *state;
    add_foreign_stack(world);
    world_delete(world, FOREIGN);
    world_delete(world, ALL);
    for (int i = 0; i < 3; i++) { /* the first round also reports that the site is unreachable */
        tt_buf_reset(&world->events);
        world->now_ms += 1800000;
        settle(world);
        assert_true(world_has_event(world, "tuttictl site confirm"));
    }
}

static void annotate_retain(struct tt_object *object)
{
    assert_true(tt_placed_retain(object->doc, object->root));
    assert_true(tt_object_add_finalizer(object, TT_STR(TT_PLACED_RETENTION_FINALIZER)));
}

static void withdrawal_waits_for_retention_settings(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref web = delivery("shop.deployments.web");
    world_edit(world, world_ref("apps", "deployments", "shop", "web"), annotate_retain);
    world_delete(world, ALL);
    settle(world);
    check(world, web, "spec.remove", "");
    world_add(world, tt_placed_retention_controller_new());
    world_edit(world, world_ref("apps", "deployments", "shop", "web"), annotate_retain);
    settle(world);
    check(world, web, "spec.remove", "true");
    check(world, web, "spec.object.metadata.annotations",
          "{\"site.tutti.dev/deletion-policy\":\"Retain\"}");
}

static void remove_annotations(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.annotations"));
}

/* The controllers would revert each other forever if the Deliveries exceed one transaction. */
static void update_keeps_retention_settings_while_they_are_copied(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref source = world_ref("apps", "deployments", "shop", "web");
    const struct tt_object_ref web = delivery("shop.deployments.web");
    world_edit(world, source, annotate_retain);
    settle(world);
    world_edit(world, source, remove_annotations);
    settle(world);
    check(world, web, "spec.object.metadata.annotations",
          "{\"site.tutti.dev/deletion-policy\":\"Retain\"}");
    world_add(world, tt_placed_retention_controller_new());
    world_edit(world, source, annotate_retain);
    world_edit(world, source, remove_annotations);
    settle(world);
    check(world, web, "spec.object.metadata.annotations", "");
}

static void set_retain(struct tt_object *stack)
{
    set_in_spec(stack, "spec.deletionPolicy", yyjson_mut_str(stack->doc, "Retain"));
}

static void retention_counts_once_the_site_has_applied_it(void **state)
{
    struct world *world = *state;
    add_foreign_stack(world);
    world_edit(world, FOREIGN, set_retain);
    settle(world);
    world_delete(world, FOREIGN);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.remove", "");
    world_edit(world, FOREIGN_NORTH, report_refused);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.remove", "");
    world_edit(world, FOREIGN_NORTH, report_applied);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.remove", "true");
}

static void fail_over_to_one_site(struct tt_object *placement)
{
    set_in_spec(placement, "spec.count", yyjson_mut_sint(placement->doc, 1));
    set_in_spec(placement, "spec.failover.afterSeconds", yyjson_mut_sint(placement->doc, 30));
}

/* The second site had the Stack before the failover, so it is not just a substitute. */
static void failback_of_a_foreign_stack_is_held(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref west =
        world_ref("site.tutti.dev", "deliveries", "site-west", "shop.stacks.foreign");
    world_create(world, SITES, "Site", "",
                 "{\"metadata\":{\"name\":\"west\",\"labels\":{\"kind\":\"shop\"}}}");
    settle(world);
    world_edit(world, NORTH, beat);
    world_edit(world, world_ref("site.tutti.dev", "sites", "", "west"), beat);
    add_foreign_stack(world);
    world_edit(world, west, report_applied);
    world_edit(world, FOREIGN_NORTH, report_refused);
    world_edit(world, ALL, fail_over_to_one_site);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.moved", "true");
    world_edit(world, FOREIGN_NORTH, report_applied);
    settle(world);
    check(world, FOREIGN_NORTH, "spec.remove", "");
    check(world, west, "spec.remove", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(confirmation_does_not_cover_other_parameters),
        TEST(confirmation_does_not_cover_other_overrides),
        TEST(outdated_origin_causes_no_redelivery),
        TEST(repeated_removal_needs_a_new_confirmation),
        TEST(stateless_workloads_follow_the_labels),
        TEST(held_withdrawal_allows_deliveries_and_deletion),
        TEST(deletion_of_a_foreign_stack_is_held),
        TEST(hold_without_a_placement_is_reported_again),
        TEST(withdrawal_waits_for_retention_settings),
        TEST(update_keeps_retention_settings_while_they_are_copied),
        TEST(retention_counts_once_the_site_has_applied_it),
        TEST(failback_of_a_foreign_stack_is_held),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
