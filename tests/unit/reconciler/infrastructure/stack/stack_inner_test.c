/* Tests what happens to nested Stacks when the outer Stack changes or rolls back. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#include "model/stack/settled.h"
#include "reconciler/infrastructure/stack/stack_nested.h"

#define INNER_OF(more)                                                                             \
    "{\"name\":\"inner\",\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"spec\":{"   \
    "\"resources\":[" LINK("own", "1") more "]}}}"
#define OLD                                                                                        \
    ",{\"name\":\"old\",\"adopt\":true,\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}"
#define SAFE                                                                                       \
    ",{\"name\":\"safe\",\"protect\":true,\"object\":{\"apiVersion\":\"v1\",\"kind\":"             \
    "\"ConfigMap\"}}"

/* The outer Stack's rollback reverts the nested Stack to its previous spec, or deletes it. */
static void outer_rollback_keeps_objects_a_nested_stack_adopted(void **state)
{
    static const char *const before[] = {WEB "," CONFIG, WEB "," CONFIG "," INNER_OF("")};
    struct world *world = *state;
    char spec[4096];
    bring_up(world);
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"theirs\"}}");
    for (size_t i = 0; i < 2; i++) {
        world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"old\"}}");
        (void)snprintf(spec, sizeof spec, "{\"spec\":{\"resources\":[%s]}}", before[i]);
        update_spec(world, spec);
        assert_string_equal(not_ready_reason(world), "");
        (void)snprintf(spec, sizeof spec,
                       "{\"spec\":{\"failurePolicy\":\"Rollback\",\"progressDeadlineSeconds\":10,"
                       "\"resources\":[%s]}}",
                       WEB "," CONFIG "," INNER_OF(OLD) "," LINK("last", "${config.data.never}"));
        update_spec(world, spec);
        assert_true(strstr(text_at(world, map_ref("old"), "metadata.name"), "old") != NULL);
        world->now_ms += 20000; /* the referenced value never appears */
        world_settle(world);
        assert_true(strstr(text_at(world, stack_ref(), "status.failure"), "config.data.never") !=
                    NULL);
        assert_int_equal(exists(world, map_ref("own")), i == 1);
        assert_true(exists(world, map_ref("old")));
        world_delete(world, map_ref("old"));
        if (i == 0) {
            finish_deletion(world, world_ref("infra.tutti.dev", "stacks", "default", "inner"));
        }
    }
}

/* The nested Stack is new, so the rollback would delete it, but it contains a protected object. */
static void rollback_keeps_a_nested_stack_with_protected_objects(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update_spec(world, "{\"spec\":{\"failurePolicy\":\"Rollback\",\"progressDeadlineSeconds\":10,"
                       "\"resources\":[" WEB "," CONFIG
                       "," INNER_OF(SAFE) "," LINK("late", "${config.data.never}") "]}}");
    world->now_ms += 20000;
    world_settle(world);
    assert_true(text_at(world, stack_ref(), "status.failure")[0] != '\0');
    assert_true(exists(world, map_ref("safe")));
    assert_true(strstr(steps(world), "inner:Ready") != NULL);
}

#define WITH_ROLLBACK(resources)                                                                   \
    "{\"spec\":{\"failurePolicy\":\"Rollback\",\"progressDeadlineSeconds\":10,\"resources\":"      \
    "[" resources "]}}"
#define NEVER LINK("never", "${config.data.never}")

static struct tt_object_ref inner_ref(const char *name)
{
    return world_ref("infra.tutti.dev", "stacks", "default", name);
}

/* If the object were deleted and then recreated by a rollback, its data would be lost. */
static void nested_pruning_waits_until_the_outer_stack_is_ready(void **state)
{
    struct world *world = *state;
    char uid[64];
    bring_up(world);
    update_spec(world, WITH_ROLLBACK(WEB "," CONFIG "," INNER_OF("," LINK("more", "1"))));
    assert_string_equal(not_ready_reason(world), "");
    (void)snprintf(uid, sizeof uid, "%.63s", text_at(world, map_ref("more"), "metadata.uid"));
    assert_true(uid[0] != '\0');
    update_spec(world, WITH_ROLLBACK(WEB "," CONFIG "," INNER_OF("") "," NEVER));
    assert_string_equal(text_at(world, map_ref("more"), "metadata.uid"), uid);
    world->now_ms += 20000;
    world_settle(world);
    assert_true(text_at(world, stack_ref(), "status.failure")[0] != '\0');
    world->now_ms += 20000;
    world_settle(world);
    assert_string_equal(text_at(world, map_ref("more"), "metadata.uid"), uid);
    update_spec(world, WITH_ROLLBACK(WEB "," CONFIG "," INNER_OF("")));
    assert_string_equal(not_ready_reason(world), "");
    world->now_ms += 5000; /* wait for the requeue */
    world_settle(world);
    assert_false(exists(world, map_ref("more")));
}

/* This includes nested Stacks whose own spec never changes. */
static void nested_stacks_are_annotated_during_a_rollback(void **state)
{
#define DEEP                                                                                       \
    "{\"name\":\"outer\",\"object\":{\"apiVersion\":\"" STACK "\",\"kind\":\"Stack\",\"spec\":{"   \
    "\"resources\":[" INNER_OF("") "]}}}"
    struct world *world = *state;
    struct tt_str mark = TT_STR("infra.tutti.dev/rolling-back");
    bring_up(world);
    update_spec(world, WITH_ROLLBACK(WEB "," CONFIG "," DEEP));
    assert_string_equal(not_ready_reason(world), "");
    for (int i = 0; i < 2; i++) {
        update_spec(world, i == 0 ? WITH_ROLLBACK(WEB "," CONFIG "," DEEP "," NEVER)
                                  : WITH_ROLLBACK(WEB "," CONFIG "," DEEP));
        world->now_ms += 20000;
        world_settle(world);
        assert_int_equal(text_at(world, stack_ref(), "status.failure")[0] != '\0', i == 0);
        struct tt_pass *pass = world_pass(world);
        const struct tt_object_ref ref = inner_ref("inner");
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        yyjson_val *annotations = tt_json_get(view.root, "metadata.annotations");
        assert_int_equal(yyjson_obj_getn(annotations, mark.ptr, mark.len) != NULL, i == 0);
        tt_pass_free(pass);
    }
#undef DEEP
}

static void increment_generation(struct tt_object *stack)
{
    int64_t generation = tt_json_mut_get_i64(stack->root, "metadata.generation", 0);
    assert_true(tt_json_set(stack->doc, stack->root, "metadata.generation",
                            yyjson_mut_sint(stack->doc, generation + 1)));
}

static void protect_first_resource(struct tt_object *stack)
{
    yyjson_mut_val *first =
        yyjson_mut_arr_get_first(tt_json_mut_get(stack->root, "spec.resources"));
    assert_true(tt_json_put(stack->doc, first, TT_STR("protect"), yyjson_mut_true(stack->doc)));
    increment_generation(stack);
}

static void suspend(struct tt_object *stack)
{
    assert_true(tt_json_set(stack->doc, stack->root, "spec.suspend", yyjson_mut_true(stack->doc)));
    increment_generation(stack);
}

static void remove_inner_and_resume(struct tt_object *stack)
{
    assert_non_null(yyjson_mut_arr_remove_last(tt_json_mut_get(stack->root, "spec.resources")));
    assert_true(tt_json_remove_path(stack->root, "spec.suspend"));
    increment_generation(stack);
}

/* The outer spec contains "protect":true only as data, so it never recorded the protection. */
static void parameter_named_protect_does_not_disable_protection(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update_spec(world, "{\"spec\":{\"resources\":[" WEB "," CONFIG
                       ",{\"name\":\"inner\",\"object\":{\"apiVersion\":\"" STACK
                       "\",\"kind\":\"Stack\",\"spec\":{\"parameters\":{\"protect\":true},"
                       "\"resources\":[" LINK("own", "1") "]}}}]}}");
    assert_string_equal(not_ready_reason(world), "");
    world_edit(world, stack_ref(), suspend);
    world_edit(world, inner_ref("inner"), protect_first_resource);
    world_settle(world);
    world_edit(world, stack_ref(), remove_inner_and_resume);
    world_settle(world);
    assert_true(exists(world, inner_ref("inner")));
    assert_string_equal(text_at(world, inner_ref("inner"), "metadata.deletionTimestamp"), "");
    assert_true(exists(world, map_ref("own")));
}

/* Returns the number of passes that the deletion of a ServiceAccount in `ns` causes. */
static size_t passes_after_account_deletion(struct world *world, const char *ns)
{
    world_create(world, "v1", "ServiceAccount", ns, "{\"metadata\":{\"name\":\"robot\"}}");
    world_settle(world);
    world_delete(world, world_ref("", "serviceaccounts", ns, "robot"));
    world->passes = 0;
    world_run(world);
    world->now_ms += 1500;
    world_run(world);
    return world->passes;
}

static void account_deletion_enqueues_only_its_namespace(void **state)
{
    struct world *world = *state;
    bring_up(world);
    assert_int_equal(passes_after_account_deletion(world, "other"), 0);
    assert_int_equal(passes_after_account_deletion(world, "default"), 1);
}

/* Reconciles `key` with increasing amounts of memory, and commits nothing. Asserts that each pass
 * either fails or has had no failed allocation, and that the last one succeeds. */
static void assert_full_arena_fails(struct world *world, struct tt_str key)
{
    int r = TT_OK;
    for (size_t room = 8 << 10; room <= 2 << 20; room += room / 4) {
        struct tt_err err;
        tt_err_init(&err);
        struct tt_pass *pass = world_pass_for(world, 0, key);
        assert_non_null(
            tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX - tt_arena_used(pass->arena) - room));
        r = tt_controller_reconcile(world->controllers[0], pass, key, &err);
        size_t failure_count = tt_arena_failure_count(pass->arena);
        tt_pass_free(pass);
        if (r == TT_OK && failure_count > 0) {
            fail_msg("a pass with %zu bytes ignored a failed allocation", room);
        }
    }
    assert_int_equal(r, TT_OK);
}

static void full_arena_does_not_resume_a_held_stack(void **state)
{
    static const int row_sizes[] = {1, 200000};
    struct world *world = *state;
    TT_AUTO_FREE char *spec = tt_xasprintf(
        "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[%s," LINK("big", "%0*d") "]}}",
        INNER_OF(""), 50000, 0);
    world_create(world, STACK, "Stack", "default", spec);
    world_settle(world);
    for (size_t i = 0; i < 2; i++) { /* first the parent is larger, then the row */
        TT_AUTO_BUF struct tt_buf id;
        TT_AUTO_BUF struct tt_buf row;
        tt_buf_init(&id, TT_OBJECT_KEY_SIZE_MAX);
        tt_buf_init(&row, 1 << 20);
        tt_settled_id(&(struct tt_stack_id){TT_STR("default"), TT_STR("inner")}, &id);
        tt_buf_printf(&row, "{\"held\":\"%0*d\"}", row_sizes[i], 0);
        struct tt_pass *pass = world_pass(world);
        assert_int_equal(
            tt_pass_put_row(pass, TT_STR(STACK_REPLACEMENTS_TABLE), tt_buf_view(&id), &row, NULL),
            TT_OK);
        world_commit(world, pass);
        assert_full_arena_fails(world, TT_STR("default/inner"));
    }
}

static void full_arena_does_not_hide_the_newest_spec_from_a_rollback(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf spec;
    bring_up(world);
    tt_buf_init(&spec, 1 << 20);
    tt_buf_c(&spec, "{\"spec\":{\"failurePolicy\":\"Rollback\",\"resources\":[" CONFIG "," NEVER
                    ",{\"name\":\"many\",\"dependsOn\":[\"never\"],\"forEach\":[\"k\"");
    for (int i = 0; i < 500; i++) {
        tt_buf_printf(&spec, ",\"k%d\"", i);
    }
    tt_buf_c(&spec, "],\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"}}]}}");
    update_spec(world, spec.ptr);
    world->now_ms += 700000;
    world_settle(world);
    assert_true(text_at(world, stack_ref(), "status.failure")[0] != '\0');
    assert_full_arena_fails(world, TT_STR("default/shop"));
}

static void pass_that_is_low_on_memory_commits_its_writes(void **state)
{
    struct world *world = *state;
    const struct tt_str key = TT_STR("default/shop");
    world_create(world, STACK, "Stack", "default",
                 "{\"metadata\":{\"name\":\"shop\"},\"spec\":{\"resources\":[" CONFIG
                 "," LINK("b", "b") "]}}");
    int r = TT_OK;
    for (int i = 0; i < 3 && r == TT_OK; i++) { /* the first pass adds the finalizer */
        struct tt_pass *pass = world_pass_for(world, 0, key);
        struct tt_err err;
        tt_err_init(&err);
        assert_non_null(tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX / 2));
        r = tt_controller_reconcile(world->controllers[0], pass, key, &err);
        assert_true(pass->write_count > 0);
        world_commit(world, pass);
    }
    assert_int_equal(r, TT_EBUSY);
    world_settle(world);
    assert_string_equal(steps(world), "config:Ready b:Ready");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(outer_rollback_keeps_objects_a_nested_stack_adopted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(rollback_keeps_a_nested_stack_with_protected_objects, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(nested_pruning_waits_until_the_outer_stack_is_ready, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(nested_stacks_are_annotated_during_a_rollback, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(parameter_named_protect_does_not_disable_protection, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(account_deletion_enqueues_only_its_namespace, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pass_that_is_low_on_memory_commits_its_writes, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(full_arena_does_not_resume_a_held_stack, setup, teardown),
        cmocka_unit_test_setup_teardown(full_arena_does_not_hide_the_newest_spec_from_a_rollback,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
