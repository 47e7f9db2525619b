/* Tests that deleting many Stacks does not repeat the scan of a nested Stack that they all list. */
#include "api/admission/protection.h"
#include "base/map.h"
#include "model/stack/inventory.h"
#include "reconciler/core/core.h"
#include "reconciler/engine/deputy.h"
#include "tests/unit/reconciler/settle.h"

enum { PARENTS = 90, LARGE_SIZE = 250000, FAILED_SIZE_MAX = 16 << 20 };
#define CONFIG "{\"name\":\"config\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Stores an inventory row of the Stack `stack` for the Stack `listed`, padded to `size` bytes. */
static void list_stack(struct world *world, const char *stack, const char *listed, int size,
                       const char *more)
{
    TT_AUTO_FREE char *id = tt_xasprintf("default.%s.%s", stack, listed);
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json,
                  "{\"kind\":\"Stack\",\"group\":\"infra.tutti.dev\",\"resource\":\"stacks\","
                  "\"namespace\":\"default\",\"name\":\"%s\",\"needs\":[\"%0*d\"]%s}",
                  listed, size, 0, more);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_STACK_TABLE), tt_str_c(id), &json, NULL),
                     TT_OK);
    world_commit(world, pass);
}

static void set_account(struct tt_object *stack)
{
    assert_true(tt_json_set(stack->doc, stack->root, "spec.serviceAccountName",
                            yyjson_mut_str(stack->doc, "deployer")));
}

/* Creates the Stacks s0 and so on, which all list the Stack "shared". That has a large row for the
 * Stack "leaf", with the further members `more`. `metadata` holds further members of theirs. */
static void share_stack(struct world *world, const char *metadata, const char *more)
{
    for (int i = -2; i < PARENTS; i++) {
        TT_AUTO_FREE char *name =
            i >= 0 ? tt_xasprintf("s%d", i) : tt_xasprintf("%s", i == -1 ? "shared" : "leaf");
        TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%s\"%s},\"spec\":{"
                                               "\"resources\":[" CONFIG "]}}",
                                               name, i >= 0 ? metadata : "");
        world_create(world, "infra.tutti.dev/v1", "Stack", "default", json);
        if (i >= 0) {
            world_edit(world, world_ref("infra.tutti.dev", "stacks", "default", name), set_account);
            list_stack(world, name, "shared", 1, "");
        }
    }
    list_stack(world, "shared", "leaf", LARGE_SIZE, more);
}

static int check_stack(struct tt_pass *pass, const char *name)
{
    struct tt_view view;
    const struct tt_object_ref ref = world_ref("infra.tutti.dev", "stacks", "default", name);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return tt_pass_check_protection(pass, &view, NULL);
}

static void stacks_share_one_scan_of_a_nested_stack(void **state)
{
    struct world *world = *state;
    share_stack(world, "", "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    for (int i = 0; i < PARENTS; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%d", i);
        assert_int_equal(check_stack(pass, name), TT_OK);
    }
    assert_in_range(pass->scanned_size, LARGE_SIZE, 2 * LARGE_SIZE);
}

static void scans_of_a_protected_nested_stack_are_limited(void **state)
{
    struct world *world = *state;
    share_stack(world, "", ",\"protect\":true");
    list_stack(world, "s0", "s1", 1, ""); /* a cycle must not hide the protected object */
    list_stack(world, "s1", "s0", 1, "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    for (int i = 0; i < PARENTS; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%d", i);
        assert_int_equal(check_stack(pass, name), TT_ECONFLICT);
    }
    assert_in_range(pass->scanned_size, FAILED_SIZE_MAX, FAILED_SIZE_MAX + 2 * LARGE_SIZE);
    assert_int_equal(check_stack(pass, "leaf"), TT_OK); /* it has no nested Stack */
}

static void pruned_stacks_share_one_authorization_of_a_nested_stack(void **state)
{
    struct world *world = *state;
    uint64_t scanned_size = 0;
    share_stack(world, "", "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_admission admission = {.version = pass->version,
                                     .arena = pass->arena,
                                     .kinds = pass->kinds,
                                     .scanned_size = &scanned_size};
    struct tt_map *cache = tt_map_new(2 * PARENTS, NULL);
    for (int i = 0; i < PARENTS; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%d", i);
        const struct tt_object_ref ref = world_ref("infra.tutti.dev", "stacks", "default", name);
        assert_int_equal(tt_authorize_nested(&admission, &ref, cache, NULL, NULL), TT_OK);
    }
    tt_map_free(cache);
    assert_in_range(scanned_size, LARGE_SIZE, 2 * LARGE_SIZE);
}

static void delete_in_foreground(struct tt_object *owner)
{
    yyjson_mut_val *finalizers = yyjson_mut_arr(owner->doc);
    assert_true(yyjson_mut_arr_add_str(owner->doc, finalizers, TT_FINALIZER_FOREGROUND));
    assert_true(tt_json_set(owner->doc, owner->root, "metadata.finalizers", finalizers));
    assert_true(tt_json_set(owner->doc, owner->root, "metadata.deletionTimestamp",
                            yyjson_mut_str(owner->doc, "2023-01-01T00:00:00Z")));
}

static void dependent_stacks_are_authorized_over_several_passes(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("", "configmaps", "default", "owner");
    struct tt_view owner;
    world_create(world, "v1", "ServiceAccount", "default",
                 "{\"metadata\":{\"name\":\"deployer\"}}");
    world_create(world, "rbac.authorization.k8s.io/v1", "Role", "default",
                 "{\"metadata\":{\"name\":\"all\"},\"rules\":[{\"apiGroups\":[\"*\"],"
                 "\"resources\":[\"*\"],\"verbs\":[\"*\"]}]}");
    world_create(
        world, "rbac.authorization.k8s.io/v1", "RoleBinding", "default",
        "{\"metadata\":{\"name\":\"all\"},\"roleRef\":{\"kind\":\"Role\",\"name\":\"all\"},"
        "\"subjects\":[{\"kind\":\"ServiceAccount\",\"name\":\"deployer\"}]}");
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"owner\"}}");
    TT_AUTO(tt_pass) reader = world_pass(world);
    assert_int_equal(tt_pass_get(reader, &ref, &owner, NULL), TT_OK);
    TT_AUTO_FREE char *owners = tt_xasprintf(
        ",\"ownerReferences\":[{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"name\":\"owner\","
        "\"uid\":\"%.*s\",\"blockOwnerDeletion\":true}]",
        TT_STR_ARG(tt_view_uid(&owner)));
    share_stack(world, owners, "");
    world_edit(world, ref, delete_in_foreground);
    world_observe(world);
    const struct tt_str key = TT_STR("o/core/configmaps/default/owner");
    size_t left = PARENTS;
    for (int i = 0; i < 2; i++) {
        struct tt_pass *pass = world_pass_for(world, 0, key);
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, key, NULL), TT_OK);
        assert_in_range(pass->write_count, 1, PARENTS - 1);
        left -= pass->write_count;
        world_commit(world, pass);
    }
    assert_int_equal(left, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(stacks_share_one_scan_of_a_nested_stack),
        TEST(scans_of_a_protected_nested_stack_are_limited),
        TEST(pruned_stacks_share_one_authorization_of_a_nested_stack),
        TEST(dependent_stacks_are_authorized_over_several_passes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
