/* Tests how long finished executions are retained. */
#include "tests/unit/reconciler/workflow/executions.h"

#include "model/stack/inventory.h"
#include "store/usage.h"

static void expired_executions_are_deleted_in_one_commit(void **state)
{
    struct world *world = *state;
    char text[100];
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    for (int i = 0; i < 30; i++) {
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"e%d\"},\"spec\":{\"stateMachine\":\"m\","
                       "\"ttlSecondsAfterFinished\":60}}",
                       i);
        world_create(world, GROUP "/v1", "Execution", "shop", text);
    }
    world_settle(world);
    uint64_t before = world->index;
    world->now_ms += 59000;
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 31);
    world->now_ms += 2000;
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 0);
    assert_deleted(world);
    assert_int_equal(world->index - before, 1);
}

static void a_pause_defers_deletions_but_not_passes(void **state)
{
    struct world *world = *state;
    const struct tt_str key = TT_STR("shop");
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 16);
    tt_buf_c(&row, "{}");
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    struct tt_pass *pause = world_pass(world);
    assert_int_equal(tt_pass_put_row(pause, TT_STR("cluster"), TT_STR("pause"), &row, NULL), TT_OK);
    world_commit(world, pause);
    world->now_ms += 120000;
    assert_false(world->controllers[1]->is_pausable); /* only a pass releases old versions */
    TT_AUTO(tt_pass) pass = world_pass_for(world, 1, key);
    assert_int_equal(tt_controller_reconcile(world->controllers[1], pass, key, NULL), TT_OK);
    assert_int_equal(pass->write_count, 0);
}

/* The limit is three executions and their TTL is a week. One that has just finished is kept, so
 * that clients can read its result. */
static void oldest_executions_are_evicted_over_the_limit(void **state)
{
    struct world *world = *state;
    char text[100];
    tt_controller_free(world->controllers[1]);
    world->controllers[1] = tt_expiry_controller_new((struct tt_executions_kept){3, UINT64_MAX});
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":604800");
    for (int i = 0; i < 5; i++) {
        world->now_ms += 50000;
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"e%d\"},\"spec\":{\"stateMachine\":\"m\","
                       "\"ttlSecondsAfterFinished\":604800}}",
                       i);
        world_create(world, GROUP "/v1", "Execution", "shop", text);
        world_settle(world);
    }
    assert_int_equal(rows(world, "histories"), 3);
    assert_deleted(world);
    world_create(
        world, GROUP "/v1", "Execution", "shop",
        "{\"metadata\":{\"name\":\"e\"},\"spec\":{\"stateMachine\":\"m\",\"input\":{\"n\":1}}}");
    world_settle(world);
    assert_status(world, "status.phase", "\"Succeeded\"");
}

static void finish_execution(struct world *world, int number, int ttl_s)
{
    char text[200];
    (void)snprintf(text, sizeof text,
                   "{\"metadata\":{\"name\":\"n%d\"},\"spec\":{\"stateMachine\":\"m\","
                   "\"ttlSecondsAfterFinished\":%d}}",
                   number, ttl_s);
    world_create(world, GROUP "/v1", "Execution", "shop", text);
    world_settle(world);
}

/* Sets an input that takes more than 30 times its size to parse and copy. */
static void set_dense_input(struct tt_object *execution)
{
    yyjson_mut_val *list = yyjson_mut_arr(execution->doc);
    for (size_t i = 0; i < 100000; i++) {
        assert_true(yyjson_mut_arr_add_int(execution->doc, list, 0));
    }
    assert_true(tt_json_set(execution->doc, execution->root, "spec.input", list));
}

static void executions_with_many_values_expire(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    for (int i = 0; i < 12; i++) {
        finish_execution(world, i, 60);
    }
    for (int i = 0; i < 12; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("n%d", i);
        world_edit(world, world_ref(GROUP, "executions", "shop", name), set_dense_input);
    }
    world_run(world);
    for (int i = 0; i < 12; i++) {
        world->now_ms += 10000;
        world_run(world);
    }
    assert_int_equal(rows(world, "histories"), 0);
}

/* There is always an execution that has just finished and that expires before all others. */
static void short_lived_executions_do_not_block_eviction(void **state)
{
    struct world *world = *state;
    tt_controller_free(world->controllers[1]);
    world->controllers[1] = tt_expiry_controller_new((struct tt_executions_kept){3, UINT64_MAX});
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":604800");
    for (int i = 0; i < 10; i += 2) {
        finish_execution(world, i, 604800);
        finish_execution(world, i + 1, 55);
        world->now_ms += 50000;
    }
    assert_deleted(world);
    assert_true(rows(world, "histories") <= 5);
}

static void executions_are_evicted_before_they_fill_the_share(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\"");
    for (int i = 0; i < 120; i++) {
        finish_execution(world, i, 604800);
    }
    world->now_ms += 100000;
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 121);
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 1000});
    world->now_ms += 100000;
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 100);
}

static void size_limit_also_causes_eviction(void **state)
{
    struct world *world = *state;
    char text[8192];
    tt_controller_free(world->controllers[1]);
    world->controllers[1] = tt_expiry_controller_new((struct tt_executions_kept){1000, 9000});
    run(world, quick, "\"stateMachine\":\"m\"");
    for (int i = 0; i < 2; i++) {
        (void)snprintf(text, sizeof text,
                       "{\"metadata\":{\"name\":\"e%d\"},\"spec\":{\"stateMachine\":\"m\","
                       "\"input\":{\"n\":\"%06000d\"}}}",
                       i, 0);
        world_create(world, GROUP "/v1", "Execution", "shop", text);
        world_settle(world);
        world->now_ms += 100000;
    }
    world_settle(world);
    assert_deleted(world);
    assert_true(rows(world, "histories") < 3);
}

/* Replaces the finalizers, including the controller's, as a merge patch of the list does. */
static void replace_finalizers(struct tt_object *execution)
{
    yyjson_mut_val *list = yyjson_mut_arr(execution->doc);
    assert_true(yyjson_mut_arr_add_str(execution->doc, list, "example.com/archive"));
    assert_true(tt_json_set(execution->doc, execution->root, "metadata.finalizers", list));
}

static void finalizer_keeps_an_execution_beyond_its_ttl(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), replace_finalizers);
    world->now_ms += 61000;
    world_settle(world);
    assert_status(world, "metadata.finalizers", "[\"example.com/archive\"]");
}

static void add_to_stack(struct tt_object *object)
{
    yyjson_mut_doc *doc = object->doc;
    assert_true(tt_json_set(doc, object->root, "metadata.annotations", yyjson_mut_obj(doc)));
    assert_true(yyjson_mut_obj_add_str(doc, tt_json_mut_get(object->root, "metadata.annotations"),
                                       TT_STACK_ANNOTATION, "shop/s"));
}

/* Writes the Stack's inventory row for the execution "e". */
static void set_protection(struct world *world, bool is_protected)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 1024);
    tt_buf_printf(&row,
                  "{\"kind\":\"Execution\",\"group\":\"" GROUP "\",\"resource\":\"executions\","
                  "\"namespace\":\"shop\",\"name\":\"e\",\"protect\":%s}",
                  is_protected ? "true" : "false");
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_STACK_TABLE), TT_STR("shop.s.e"), &row, NULL),
                     TT_OK);
    world_commit(world, pass);
}

static void protected_execution_expires_when_its_protection_ends(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), add_to_stack);
    set_protection(world, true);
    finish_execution(world, 1, 61);
    world->now_ms += 62000;
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 1);
    assert_status(world, "metadata.name", "\"e\"");
    assert_true(world_has_event(world, "Execution/e Warning DeletionBlocked"));
    world->now_ms += 1000;
    world_settle(world);
    assert_int_equal(tt_map_count(world->soon[1]), 0); /* it is not retried at once */
    set_protection(world, false);
    world->now_ms += 61000;
    world_settle(world);
    assert_deleted(world);
}

static void final_state_of_a_stack_counts_toward_the_share(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    world_edit(world, world_ref(GROUP, "executions", "shop", "e"), add_to_stack);
    set_protection(world, false);
    world->now_ms += 62000;
    world_settle(world);
    assert_deleted(world);
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    const struct tt_item *row =
        tt_version_get(version, TT_STR("t/stack-expired/shop.s.executions.shop.e"));
    assert_non_null(row);
    assert_true(tt_str_eq_c(tt_usage_namespace_of(row->key, &row->value), "shop"));
}

static void the_limit_follows_the_memory(void **state)
{
    (void)state;
    assert_in_range(tt_executions_kept_max(256 << 20).count, 20000, 30000);
    assert_int_equal(tt_executions_kept_max(0).count, 1000000);
}

static void brief_clock_step_deletes_nothing(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":600");
    world_set_clock(world, WORLD_YEAR_MS);
    /* A change of a Task or a child execution also enqueues a finished execution. */
    assert_true(tt_key_queue_add(world->queues[0], TT_STR("shop/e"), world->now_ms));
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 1);
    world->now_ms += 600000; /* the TTL still applies */
    world_settle(world);
    assert_deleted(world);
}

static void a_pass_does_not_read_a_large_inventory_repeatedly(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 1 << 20);
    tt_buf_printf(&row, "{\"needs\":[\"%0*d\"]}", 300000, 0);
    run(world, quick, "\"stateMachine\":\"m\"");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(
        tt_pass_put_row(pass, TT_STR(TT_STACK_TABLE), TT_STR("other.large.a"), &row, NULL), TT_OK);
    world_commit(world, pass);
    for (int i = 0; i < 3; i++) {
        TT_AUTO_FREE char *text = tt_xasprintf(
            "{\"metadata\":{\"name\":\"e%d\",\"annotations\":{\"infra.tutti.dev/stack\":"
            "\"other/large\"}},\"spec\":{\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60}}",
            i);
        world_create(world, GROUP "/v1", "Execution", "shop", text);
    }
    world_settle(world);
    world->now_ms += 61000;
    for (uint64_t left = 3; left > 0; left--) {
        assert_true(world_step(world, 1));
        assert_int_equal(rows(world, "histories"), left); /* "e" has no TTL */
        world->now_ms++;
    }
}

static void drop_annotations(struct tt_object *execution)
{
    assert_true(tt_json_remove_path(execution->root, "metadata.annotations"));
}

static void placed_execution_expires_only_when_the_site_owns_it(void **state)
{
    struct world *world = *state;
    run(world, quick, "\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60");
    world_create(world, GROUP "/v1", "Execution", "shop",
                 "{\"metadata\":{\"name\":\"p\",\"annotations\":{\"site.tutti.dev/hub\":\"h\"}},"
                 "\"spec\":{\"stateMachine\":\"m\",\"ttlSecondsAfterFinished\":60}}");
    world_settle(world);
    world->now_ms += 61000;
    assert_true(tt_key_queue_add(world->queues[0], TT_STR("shop/p"), world->now_ms));
    world_settle(world);
    assert_deleted(world);
    assert_int_equal(rows(world, "histories"), 1);
    world_edit(world, world_ref(GROUP, "executions", "shop", "p"), drop_annotations);
    world_settle(world);
    assert_int_equal(rows(world, "histories"), 0);
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(brief_clock_step_deletes_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(placed_execution_expires_only_when_the_site_owns_it, setup,
                                        teardown),
        cmocka_unit_test(the_limit_follows_the_memory),
        cmocka_unit_test_setup_teardown(executions_with_many_values_expire, setup, teardown),
        cmocka_unit_test_setup_teardown(a_pass_does_not_read_a_large_inventory_repeatedly, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(final_state_of_a_stack_counts_toward_the_share, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(expired_executions_are_deleted_in_one_commit, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(oldest_executions_are_evicted_over_the_limit, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(short_lived_executions_do_not_block_eviction, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_pause_defers_deletions_but_not_passes, setup, teardown),
        cmocka_unit_test_setup_teardown(size_limit_also_causes_eviction, setup, teardown),
        cmocka_unit_test_setup_teardown(executions_are_evicted_before_they_fill_the_share, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(finalizer_keeps_an_execution_beyond_its_ttl, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(protected_execution_expires_when_its_protection_ends, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
