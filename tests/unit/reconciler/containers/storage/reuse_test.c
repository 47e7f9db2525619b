/* Tests which namespaces can bind a released volume after its claimRef has been removed. */
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/capacity.h"
#include "tests/unit/reconciler/settle.h"

#define VOLUME world_ref("", "persistentvolumes", "", "v")

static void add_claim(struct world *world, const char *ns, const char *name, const char *more)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
        "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}%s}}",
        name, more);
    world_create(world, "v1", "PersistentVolumeClaim", ns, json);
}

/* Settles the world, and asserts the namespace in the volume's claimRef. */
static void expect(struct world *world, const char *ns)
{
    const struct tt_object_ref ref = VOLUME;
    struct tt_view view;
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    TT_AUTO_FREE char *actual = tt_str_xdup(tt_view_str(&view, "spec.claimRef.namespace"));
    assert_string_equal(actual, ns);
}

/* Removes the claimRef and the annotations through admission, as `kubectl replace` does. */
static void replace_volume(struct world *world)
{
    const struct tt_object_ref ref = VOLUME;
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object volume;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &volume, NULL), TT_OK);
    (void)tt_json_remove_path(volume.root, "spec.claimRef"); /* both may be absent */
    (void)tt_json_remove_path(volume.root, "metadata.annotations");
    assert_int_equal(tt_pass_update_admitted(pass, &view, &volume, NULL), TT_OK);
    world_commit(world, pass);
}

/* Creates an available volume that the tenant `a` has used, and claims of the tenant `b`. */
static int setup(void **state)
{
    struct world *world = *state = world_new();
    world_add(world, tt_volume_controller_new());
    world_create(world, "v1", "PersistentVolume", "",
                 "{\"metadata\":{\"name\":\"v\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
                 "\"capacity\":{\"storage\":\"1Gi\"},\"hostPath\":{\"path\":\"/srv/v\"}}}");
    add_claim(world, "a", "first", "");
    expect(world, "a");
    add_claim(world, "b", "any", "");
    add_claim(world, "b", "named", ",\"volumeName\":\"v\"");
    world_add_tenants(world, "a");
    world_add_tenants(world, "b");
    world_delete(world, world_ref("", "persistentvolumeclaims", "a", "first"));
    expect(world, "a");
    replace_volume(world);
    expect(world, "");
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void claim_that_names_it_reports_the_annotation(void **state)
{
    assert_true(world_has_event(*state, "FailedBinding"));
    assert_true(world_has_event(*state, "tutti.dev/previous-namespace"));
}

static void previous_namespace_binds_it_again(void **state)
{
    add_claim(*state, "a", "second", "");
    expect(*state, "a");
}

static void namespace_without_tenants_binds_it(void **state)
{
    add_claim(*state, "c", "any", "");
    expect(*state, "c");
}

static void another_tenant_binds_it_without_the_annotation(void **state)
{
    replace_volume(*state);
    expect(*state, "b");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(claim_that_names_it_reports_the_annotation),
        TEST(previous_namespace_binds_it_again),
        TEST(namespace_without_tenants_binds_it),
        TEST(another_tenant_binds_it_without_the_annotation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
