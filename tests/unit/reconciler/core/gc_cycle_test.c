/* Tests the foreground deletion of objects that own each other. */
#include "tests/unit/reconciler/settle.h"

#include "reconciler/core/core.h"

static struct tt_view get(struct tt_pass *pass, const char *name)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", "shop", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return view;
}

static void set_owner(struct world *world, const char *name, const char *owner_name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_view view = get(pass, name), owner = get(pass, owner_name);
    struct tt_object object;
    TT_AUTO_FREE char *json =
        tt_xasprintf("[{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"name\":\"%s\","
                     "\"uid\":\"%.*s\",\"blockOwnerDeletion\":true}]",
                     owner_name, TT_STR_ARG(tt_view_uid(&owner)));
    yyjson_doc *doc = yyjson_read(json, strlen(json), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_OK);
    assert_true(tt_json_set(object.doc, object.root, "metadata.ownerReferences",
                            yyjson_val_mut_copy(object.doc, yyjson_doc_get_root(doc))));
    yyjson_doc_free(doc);
    assert_int_equal(tt_pass_replace(pass, &view, &object, NULL), TT_OK);
    world_commit(world, pass);
}

/* Deletes "a" in a cycle of `length` objects. Returns whether it remains. */
static bool remains(size_t length, bool has_other_dependent)
{
    static const char *const names[] = {"a", "b", "c", "other"};
    struct world *world = world_new();
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    for (size_t i = 0; i < 4; i++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"%s\",\"finalizers\":[\"%s\"]}}", names[i],
                         i < 3 ? TT_FINALIZER_FOREGROUND : "test.dev/hold");
        world_create(world, "v1", "ConfigMap", "shop", json);
    }
    for (size_t i = 0; i < length; i++) {
        set_owner(world, names[i], names[(i + 1) % length]);
    }
    if (has_other_dependent) {
        set_owner(world, "other", "a");
    }
    world_delete(world, world_ref("", "configmaps", "shop", "a"));
    for (int i = 0; i < 10; i++) {
        world_run(world);
        world->now_ms += 1000;
    }
    struct tt_pass *pass = world_pass(world);
    bool exists = get(pass, "a").item != NULL;
    tt_pass_free(pass);
    world_free(world);
    return exists;
}

static void only_dependents_outside_the_cycle_block_the_deletion(void **state)
{
    (void)state;
    for (size_t length = 1; length <= 3; length++) {
        assert_false(remains(length, false));
        assert_true(remains(length, true));
    }
}

static void propagation_does_not_close_a_cycle_that_is_too_long_to_detect(void **state)
{
    enum { LENGTH = 40 };
    char names[LENGTH][16];
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_gc_controller_new(TT_GC_OWNERS_MAX));
    for (int i = 0; i < LENGTH; i++) {
        (void)snprintf(names[i], sizeof names[i], "m%d", i);
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"m%d\",\"finalizers\":[%s]}}", i,
                         i == 0 ? "\"foregroundDeletion\"" : "");
        world_create(world, "v1", "ConfigMap", "shop", json);
    }
    for (int i = 0; i < LENGTH; i++) {
        set_owner(world, names[i], names[(i + 1) % LENGTH]);
    }
    world_delete(world, world_ref("", "configmaps", "shop", "m0"));
    for (int i = 0; i < 2 * LENGTH; i++) {
        world_run(world);
        world->now_ms += 1000;
    }
    struct tt_pass *pass = world_pass(world);
    assert_null(get(pass, "m0").item);
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(propagation_does_not_close_a_cycle_that_is_too_long_to_detect),
        cmocka_unit_test(only_dependents_outside_the_cycle_block_the_deletion)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
