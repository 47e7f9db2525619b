/* Tests that the Events of one namespace cannot keep those of others from being written. */
#include "reconciler/engine/recorder.h"

#include "tests/unit/reconciler/world.h"

struct fixture {
    struct tt_proposer proposer; /* first member */
    struct world *world;
    struct tt_loop *loop; /* run by the test's thread */
    struct tt_recorder *recorder;
    struct tt_propose_op *op; /* in flight */
};

static int propose(struct tt_proposer *proposer, struct tt_propose_op *op)
{
    struct fixture *f = TT_CONTAINER_OF(proposer, struct fixture, proposer);
    f->op = op;
    return TT_OK;
}

static void record(struct fixture *f, const char *ns)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", ns, "m");
    struct tt_view view;
    world_create(f->world, "v1", "ConfigMap", ns, "{\"metadata\":{\"name\":\"m\"}}");
    TT_AUTO(tt_pass) pass = world_pass(f->world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    tt_pass_event(pass, &view, TT_EVENT_NORMAL, "Tested", "in %s", ns);
    tt_recorder_record(f->recorder, pass);
}

/* Fails every commit that writes an Event in "a", as if a tenant kept changing that Event. */
static void end_commit(struct fixture *f)
{
    struct tt_propose_op *op = TT_TAKE(f->op);
    struct tt_str command = tt_str((const char *)op->command->ptr, op->command->size);
    op->code = tt_str_find_str(command, TT_STR("o/core/events/a/")) >= 0 ? TT_ECONFLICT : TT_OK;
    tt_bytes_unref(TT_TAKE(op->command));
    op->done(op);
}

static void conflicts_of_one_namespace_do_not_block_others(void **state)
{
    const struct tt_loop_config loop = {.name = "test", .mailbox_max = 64};
    struct fixture f = {{propose}, world_new(), tt_loop_new(&loop, NULL), NULL, NULL};
    const struct tt_recorder_config config = {.loop = f.loop,
                                              .store = f.world->store,
                                              .proposer = &f.proposer,
                                              .registry = f.world->registry,
                                              .clock = &f.world->clock,
                                              .actor = TT_STR("test")};
    struct tt_event_stats stats = {0};
    (void)state;
    f.recorder = tt_recorder_new(&config);
    tt_recorder_start(f.recorder);
    record(&f, "b");
    record(&f, "a");
    record(&f, "c");
    while (stats.written + stats.dropped < 3) {
        /* UV_RUN_ONCE would block forever after running a timer that was already due. */
        (void)uv_run(tt_loop_uv(f.loop), UV_RUN_NOWAIT);
        if (f.op != NULL) {
            end_commit(&f);
        }
        stats = tt_recorder_stats(f.recorder);
    }
    tt_recorder_stop(f.recorder);
    (void)uv_run(tt_loop_uv(f.loop), UV_RUN_NOWAIT);
    tt_loop_free(f.loop);
    tt_recorder_free(f.recorder);
    world_free(f.world);
    assert_int_equal(stats.written, 2);
}

/* A reason can come from the pass's arena, which is freed before the Event is recorded. */
static void event_keeps_a_copy_of_its_reason(void **state)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", "a", "m");
    struct world *world = world_new();
    struct tt_view view;
    char reason[] = "Failed";
    (void)state;
    world_create(world, "v1", "ConfigMap", "a", "{\"metadata\":{\"name\":\"m\"}}");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    tt_pass_event(pass, &view, TT_EVENT_WARNING, reason, "text");
    reason[0] = 'x';
    tt_pass_keep_events(pass);
    assert_int_equal(pass->event_count, 1);
    assert_string_equal(pass->events[0].reason, "Failed");
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conflicts_of_one_namespace_do_not_block_others),
        cmocka_unit_test(event_keeps_a_copy_of_its_reason)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
