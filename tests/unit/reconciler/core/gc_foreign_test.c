/* Tests the deletion of an owner to which objects in another namespace refer. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/core/core.h"

#define OWNER     "o/core/configmaps/shop/owner"
#define OWNER_REF world_ref("", "configmaps", "shop", "owner")

static bool exists(struct world *world, const char *key)
{
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_get(version, tt_str_c(key)) != NULL;
}

/* Creates the ConfigMap other/d<number>, which refers to the uid of `ref` as a ConfigMap. */
static void create_dependent(struct world *world, struct tt_object_ref ref, int number)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view owner;
    assert_int_equal(tt_pass_get(pass, &ref, &owner, NULL), TT_OK);
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"d%d\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                     "\"kind\":\"ConfigMap\",\"name\":\"owner\",\"uid\":\"%.*s\","
                     "\"blockOwnerDeletion\":true}]}}",
                     number, TT_STR_ARG(tt_view_uid(&owner)));
    world_create(world, "v1", "ConfigMap", "other", json);
}

/* Creates the owner and requests its deletion. */
static void delete_owner(struct world *world, const char *kind, struct tt_object_ref ref,
                         enum tt_propagation propagation)
{
    const struct tt_deletion_options options = {
        .now_ms = world->now_ms, .grace_seconds = -1, .propagation = propagation};
    struct tt_view view;
    struct tt_object object;
    enum tt_deletion deletion;
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    world_create(world, "v1", kind, ref.ns.ptr, "{\"metadata\":{\"name\":\"owner\"}}");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    assert_int_equal(tt_object_prepare_delete(&object, &options, &deletion, NULL), TT_OK);
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), TT_OK);
    world_commit(world, pass);
}

/* Deletes the owner while it gains a new dependent every minute. Returns the minutes that the
 * deletion takes, at most 60. */
static int time_deletion(struct world *world, enum tt_propagation propagation)
{
    int minutes = 0;
    delete_owner(world, "ConfigMap", OWNER_REF, propagation);
    for (; minutes < 60 && exists(world, OWNER); minutes++) {
        create_dependent(world, OWNER_REF, minutes);
        world_run(world);
        world->now_ms += 60000;
    }
    return minutes;
}

/* The first pass can be late because of a leader change. */
static void late_orphan_deletion_keeps_a_dependent_in_another_namespace(void **state)
{
    struct world *world = world_new();
    (void)state;
    delete_owner(world, "ConfigMap", OWNER_REF, TT_PROPAGATE_ORPHAN);
    create_dependent(world, OWNER_REF, 0);
    world->now_ms += 120000;
    for (int i = 0; i < 3; i++) {
        world_run(world);
        world->now_ms += 1000;
    }
    assert_false(exists(world, OWNER));
    assert_true(exists(world, "o/core/configmaps/other/d0"));
    world_free(world);
}

static void orphan_deletion_keeps_a_hidden_dependent(void **state)
{
    struct world *world = world_new();
    (void)state;
    delete_owner(world, "ConfigMap", OWNER_REF, TT_PROPAGATE_ORPHAN);
    create_dependent(world, OWNER_REF, 0);
    world_observe(world);
    struct tt_controller *gc = world->controllers[0];
    gc->has_hidden_objects = true;
    tt_controller_reset(gc);
    world_run(world);
    world->now_ms += 1000;
    gc->has_hidden_objects = false;
    world_settle(world);
    assert_false(exists(world, OWNER));
    assert_true(exists(world, "o/core/configmaps/other/d0"));
    world_free(world);
}

static void another_namespace_delays_an_orphan_deletion_briefly(void **state)
{
    struct world *world = world_new();
    (void)state;
    assert_in_range(time_deletion(world, TT_PROPAGATE_ORPHAN), 1, 6);
    assert_true(exists(world, "o/core/configmaps/other/d0"));
    world_free(world);
}

static void another_namespace_does_not_delay_a_foreground_deletion(void **state)
{
    struct world *world = world_new();
    (void)state;
    assert_int_equal(time_deletion(world, TT_PROPAGATE_FOREGROUND), 1);
    world_free(world);
}

static void misnamed_references_delay_a_cluster_scoped_owner_briefly(void **state)
{
    const struct tt_object_ref ref = world_ref("", "nodes", "", "owner");
    struct world *world = world_new();
    int minutes = 0;
    (void)state;
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"other\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    delete_owner(world, "Node", ref, TT_PROPAGATE_ORPHAN);
    for (; minutes < 60 && exists(world, "o/core/nodes//owner"); minutes++) {
        create_dependent(world, ref, minutes);
        world_run(world);
        world->now_ms += 60000;
    }
    assert_in_range(minutes, 1, 6);
    assert_true(exists(world, "o/core/configmaps/other/d0"));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(misnamed_references_delay_a_cluster_scoped_owner_briefly),
        cmocka_unit_test(orphan_deletion_keeps_a_hidden_dependent),
        cmocka_unit_test(late_orphan_deletion_keeps_a_dependent_in_another_namespace),
        cmocka_unit_test(another_namespace_delays_an_orphan_deletion_briefly),
        cmocka_unit_test(another_namespace_does_not_delay_a_foreground_deletion)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
