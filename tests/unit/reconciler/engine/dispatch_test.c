/* Tests how the engine divides its thread between a slow controller and other work. */
#include <sched.h>

#include "store/direct.h"
#include "tests/unit/reconciler/settle.h"

enum { KEYS = 20, BATCH = 8, SLOW_MS = 300, WAIT_MS_MAX = 30000 };

struct counter {
    struct tt_controller base;
    struct world *world;
    struct counter *slow; /* NULL: this is the slow controller */
    _Atomic unsigned count;
    unsigned slow_count; /* of the slow controller, at the last pass */
};

static int count_pass(struct tt_controller *base, struct tt_pass *pass, const struct tt_view *view,
                      struct tt_err *err)
{
    struct counter *self = TT_CONTAINER_OF(base, struct counter, base);
    (void)pass, (void)view, (void)err;
    if (self->slow == NULL) {
        self->world->now_ms += SLOW_MS; /* only the engine's thread uses this clock */
    } else {
        self->slow_count = self->slow->count;
    }
    self->count++;
    return TT_OK;
}

static struct world *world_with_keys(void)
{
    struct world *world = world_new();
    for (int i = 0; i < KEYS; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"a%d\"}}", i);
        world_create(world, "v1", "ConfigMap", "kube-system", json);
    }
    return world;
}

static struct tt_engine *start(struct world *world, struct tt_direct *direct,
                               struct tt_proposer *proposer, struct tt_controller **controllers,
                               size_t count)
{
    const struct tt_engine_config config = {.store = world->store,
                                            .proposer = proposer,
                                            .cluster = tt_direct_cluster(direct),
                                            .registry = world->registry,
                                            .clock = &world->clock,
                                            .actor = TT_STR("test"),
                                            .controllers = controllers,
                                            .controller_count = count};
    struct tt_engine *engine = NULL;
    assert_int_equal(tt_engine_new(&config, &engine, NULL), TT_OK);
    return engine;
}

static void fast_keys_do_not_each_wait_for_a_slow_pass(void **state)
{
    struct world *world = world_with_keys();
    const struct tt_controller base = {
        .name = "slow", .resource = {.plural = "configmaps"}, .reconcile_object = count_pass};
    struct counter slow = {.base = base, .world = world}, fast = {.base = base, .slow = &slow};
    struct tt_controller *controllers[] = {&slow.base, &fast.base};
    (void)state;
    fast.base.name = "fast";
    struct tt_direct *direct = tt_direct_new(world->store, tt_clock_real());
    struct tt_engine *engine = start(world, direct, tt_direct_proposer(direct), controllers, 2);
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    while ((slow.count < KEYS || fast.count < KEYS) && tt_clock_ms(tt_clock_real()) < end_ms) {
        (void)sched_yield();
    }
    tt_engine_free(engine);
    tt_direct_free(direct);
    assert_int_equal(fast.count, KEYS);
    assert_int_equal(fast.slow_count, 1);
    assert_int_equal(slow.count, KEYS); /* it continues at once when the other is idle */
    world_free(world);
}

/* A slow controller whose first BATCH passes write, and a proposer that commits them together. */
struct batch {
    struct counter slow;
    struct tt_proposer proposer;
    struct tt_direct *direct;
    struct held {
        struct tt_propose_op op, *original;
        struct batch *batch;
    } held[BATCH];
    unsigned held_count;
    _Atomic unsigned done_count;
    unsigned passes_at_last_result;
};

static int write_slowly(struct tt_controller *base, struct tt_pass *pass,
                        const struct tt_view *view, struct tt_err *err)
{
    struct batch *batch = TT_CONTAINER_OF(base, struct batch, slow.base);
    struct tt_object object;
    int r = count_pass(base, pass, view, err);
    if (r != TT_OK || batch->held_count == BATCH ||
        (r = tt_pass_edit(pass, view, &object, err)) != TT_OK) {
        return r;
    }
    assert_true(tt_json_set_str(object.doc, object.root, "data.a", TT_STR("b")));
    return tt_pass_update(pass, view, &object, TT_PART_MAIN, err);
}

static void deliver_result(struct tt_propose_op *op)
{
    struct held *held = TT_CONTAINER_OF(op, struct held, op);
    held->batch->passes_at_last_result = held->batch->slow.count;
    held->original->code = op->code;
    held->original->revision_first = op->revision_first;
    held->original->done(held->original);
    held->batch->done_count++;
}

static int hold_proposal(struct tt_proposer *self, struct tt_propose_op *op)
{
    struct batch *batch = TT_CONTAINER_OF(self, struct batch, proposer);
    struct tt_proposer *direct = tt_direct_proposer(batch->direct);
    struct held *held = &batch->held[batch->held_count++];
    *held = (struct held){.op = *op, .original = op, .batch = batch};
    held->op.done = deliver_result;
    for (size_t i = 0; batch->held_count == BATCH && i < BATCH; i++) {
        assert_int_equal(direct->propose(direct, &batch->held[i].op), TT_OK);
    }
    return TT_OK;
}

static void commit_results_do_not_each_wait_for_a_slow_pass(void **state)
{
    struct world *world = world_with_keys();
    struct batch batch = {.slow = {.base = {.name = "slow",
                                            .resource = {.plural = "configmaps"},
                                            .reconcile_object = write_slowly},
                                   .world = world},
                          .proposer = {.propose = hold_proposal},
                          .direct = tt_direct_new(world->store, tt_clock_real())};
    struct tt_controller *controllers[] = {&batch.slow.base};
    (void)state;
    struct tt_engine *engine = start(world, batch.direct, &batch.proposer, controllers, 1);
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS_MAX;
    while (batch.done_count < BATCH && tt_clock_ms(tt_clock_real()) < end_ms) {
        (void)sched_yield();
    }
    tt_engine_free(engine);
    tt_direct_free(batch.direct);
    assert_int_equal(batch.done_count, BATCH);
    /* The observation of the commits can run a pass before their results. */
    assert_in_range(batch.passes_at_last_result, BATCH, BATCH + 2);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fast_keys_do_not_each_wait_for_a_slow_pass),
        cmocka_unit_test(commit_results_do_not_each_wait_for_a_slow_pass)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
