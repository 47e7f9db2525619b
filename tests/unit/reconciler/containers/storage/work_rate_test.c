/* Tests that a tenant whose claims are expensive to reconcile waits, and that others do not. */
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/large.h"
#include "tests/unit/reconciler/settle.h"

#define MODES "\"accessModes\":[\"ReadWriteOnce\"]"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_volume_controller_new());
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"a\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    for (int i = 0; i < 100; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"v%d\",\"labels\":{\"n\":\"%d\"}},\"spec\":{" MODES
            ",\"capacity\":{\"storage\":\"1\"},\"hostPath\":{\"path\":\"/v\"}}}",
            i, i);
        world_create(world, "v1", "PersistentVolume", "", json);
    }
    world_run(world);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Creates a claim that selects the volumes with these numbers. */
static void add_claim(struct world *world, const char *ns, const char *name, const char *numbers)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{" MODES
        ",\"resources\":{\"requests\":{\"storage\":\"1\"}},\"selector\":{\"matchExpressions\":["
        "{\"key\":\"n\",\"operator\":\"In\",\"values\":[%s]}]}}}",
        name, numbers);
    world_create(world, "v1", "PersistentVolumeClaim", ns, json);
}

static bool is_bound(struct world *world, const char *ns, const char *name)
{
    const struct tt_object_ref ref = world_ref("", "persistentvolumeclaims", ns, name);
    struct tt_view view;
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return tt_str_eq_c(tt_view_str(&view, "status.phase"), "Bound");
}

/* Repeats the pass at one instant, and asserts that only the tenant then waits for a volume. */
static void assert_tenant_waits(struct world *world)
{
    for (int i = 0; i < 70; i++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("*/all"));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        assert_true(i < 69 || pass->scanned_size < TT_OBJECT_SIZE_MAX);
        world_commit(world, pass);
    }
    add_claim(world, "a", "new", "\"1\"");
    add_claim(world, "b", "new", "\"2\"");
    assert_true(is_bound(world, "b", "new"));
    assert_false(is_bound(world, "a", "new"));
    world->now_ms += 3000;
    assert_true(is_bound(world, "a", "new"));
}

static void selectors_are_charged_to_their_tenant(void **state)
{
    TT_AUTO_BUF struct tt_buf numbers;
    tt_buf_init(&numbers, 1 << 20);
    for (int i = 0; i < 200; i++) {
        tt_buf_printf(&numbers, "%s\"%060d\"", i > 0 ? "," : "", i);
    }
    add_claim(*state, "a", "c", numbers.ptr);
    add_claim(*state, "b", "c", numbers.ptr); /* a namespace without tenants has no limit */
    assert_tenant_waits(*state);
}

static void pods_are_charged_to_their_tenant(void **state)
{
    struct world *world = *state;
    add_claim(world, "a", "c", "\"0\"");
    assert_true(is_bound(world, "a", "c"));
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"n\"}}");
    world_create(world, "v1", "Pod", "a",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"nodeName\":\"n\","
                 "\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\","
                 "\"persistentVolumeClaim\":{\"claimName\":\"c\"}}]}}");
    world_edit(world, world_ref("", "pods", "a", "p"), large_fill);
    world_delete(world, world_ref("", "persistentvolumeclaims", "a", "c"));
    assert_tenant_waits(world);
    assert_true(is_bound(world, "a", "c")); /* the pod still holds it */
}

static void add_local_claim(struct world *world, const char *ns, int number)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"c%d\",\"annotations\":{\"volume.kubernetes.io/selected-node\":"
        "\"n\"}},\"spec\":{" MODES ",\"storageClassName\":\"local\",\"resources\":{\"requests\":{"
        "\"storage\":\"1\"}}}}",
        number);
    world_create(world, "v1", "PersistentVolumeClaim", ns, json);
}

static void denied_volumes_suspend_only_their_namespaces(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "Node", "", "{\"metadata\":{\"name\":\"n\"}}");
    world_create(world, "storage.k8s.io/v1", "StorageClass", "",
                 "{\"metadata\":{\"name\":\"local\"},\"provisioner\":\"tutti.dev/local\"}");
    world_add_costly_policy(world, "CREATE", "object.spec.claimRef.namespace == 'b'");
    for (int i = 0; i < 60; i++) {
        char ns[] = {'a', (char)('0' + i / 10), '\0'};
        TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%s\"}}", ns);
        if (i % 10 == 0) {
            world_create(world, "v1", "Namespace", "", json);
        }
        add_local_claim(world, ns, i);
    }
    add_local_claim(world, "b", 0);
    for (int i = 0; i < 9; i++) { /* one pass for each denied namespace, and three to bind */
        world_reconcile_with_policies(world, 0, "*/all");
    }
    const struct tt_object_ref ref = world_ref("", "persistentvolumeclaims", "b", "c0");
    struct tt_view view;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_view_str(&view, "status.phase"), "Bound"));
    assert_true(world_has_event(world, "ProvisioningFailed"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(selectors_are_charged_to_their_tenant, setup, teardown),
        cmocka_unit_test_setup_teardown(pods_are_charged_to_their_tenant, setup, teardown),
        cmocka_unit_test_setup_teardown(denied_volumes_suspend_only_their_namespaces, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
