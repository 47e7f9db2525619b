/* Tests the limits on starting child executions. */
#include "tests/unit/reconciler/workflow/executions.h"

/* Makes the execution controller observe `count` running descendants in `ns`, which are not stored.
 * Their root is `root`, or a different one for each if that is NULL. */
static void observe_descendants(struct world *world, const char *ns, const char *root, int count)
{
    const struct tt_key_queue_limits limits = {
        .key_count_max = 1, .backoff_ms_min = 1, .backoff_ms_max = 1};
    struct tt_change_cache cache = {.arena = world->scratch};
    struct tt_observer observer = {.queue = tt_key_queue_new(&limits), .change_cache = &cache};
    char name[16], key[128], json[128];
    for (int i = 0; i < count; i++) {
        struct tt_object_ref ref;
        (void)snprintf(name, sizeof name, "n%d", i);
        (void)snprintf(key, sizeof key, "o/" GROUP "/executions/%s/%s", ns, name);
        (void)snprintf(json, sizeof json,
                       "{\"spec\":{\"outermost\":\"%s\"},\"status\":{\"observedGeneration\":0}}",
                       root != NULL ? root : name);
        const struct tt_item item = {.key = tt_str_c(key),
                                     .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(json)}};
        const struct tt_change change = {.item = &item};
        assert_true(tt_key_parse(item.key, &ref));
        world->controllers[0]->observe(world->controllers[0], &change, &ref, &observer);
        tt_change_cache_clear(&cache);
    }
    tt_key_queue_free(observer.queue);
}

static void many_roots_do_not_disable_the_limit_of_another_namespace(void **state)
{
    struct world *world = *state;
    observe_descendants(world, "other", NULL, 100001);
    observe_descendants(world, "shop", "root", 10000);
    run(world,
        "{'StartAt':'B','States':{'B':{'Type':'Task','Resource':'arn:aws:states:::states:"
        "startExecution.sync','Parameters':{'StateMachineArn':'m'},'End':true}}}",
        "\"stateMachine\":\"m\",\"depth\":1,\"outermost\":\"root\"");
    assert_status(world, "status.error", "\"StepFunctions.ExecutionLimitExceeded\"");
}

#define BRANCH(name)                                                                               \
    "{'StartAt':'" name "','States':{'" name "':{'Type':'Task','Resource':'arn:aws:states:::"      \
    "states:startExecution.sync','Parameters':{'StateMachineArn':'m'},'End':true}}}"

static void a_pass_with_little_memory_starts_some_of_the_children(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    run(world,
        "{'StartAt':'W','States':{'W':{'Type':'Wait','Seconds':60,'Next':'P'},'P':{'Type':"
        "'Parallel','End':true,'Branches':[" BRANCH("A") "," BRANCH("B") "]}}}",
        "\"stateMachine\":\"m\"");
    world->now_ms += 61000;
    for (int i = 0; i < 4; i++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/e"));
        assert_non_null(tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX / 2));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, &err), 0);
        world_commit(world, pass);
    }
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    assert_int_equal(tt_version_count_range(version, TT_STR("o/" GROUP "/executions/"),
                                            TT_STR("o/" GROUP "/executions0")),
                     3);
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(many_roots_do_not_disable_the_limit_of_another_namespace,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_pass_with_little_memory_starts_some_of_the_children,
                                        setup, teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
