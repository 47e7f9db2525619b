/* Completes effects in a test world. No effector runs there, so the test supplies each outcome.
 *
 * Ownership: only the world outlives a call.
 * Thread: the test's thread.
 * Errors: cmocka assertions. */
#ifndef TESTS_UNIT_RECONCILER_OUTCOME_H
#define TESTS_UNIT_RECONCILER_OUTCOME_H

#include "reconciler/engine/effects/effect.h"
#include "tests/unit/reconciler/settle.h"

/* Returns the object's effect called `name`, which must be in progress. The row is valid as long as
 * the pass. */
static inline struct tt_effect_row world_effect(struct tt_pass *pass, struct tt_object_ref ref,
                                                const char *name)
{
    struct tt_effect_row row;
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    assert_int_equal(tt_effect_get(pass, &view, name, &row, NULL), 0);
    assert_int_equal(row.state, TT_EFFECT_OPEN);
    return row;
}

/* Completes the effect with `code` and the JSON text `result` ("" for none), and reconciles the key
 * that requested it. */
static inline void world_end_effect(struct world *world, struct tt_object_ref ref, const char *name,
                                    int code, const char *result)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_effect_row row = world_effect(pass, ref, name);
    struct tt_str table, id = tt_str_skip(row.item->key, sizeof "t/" - 1);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    row.state = TT_EFFECT_DONE;
    row.code = code;
    row.ended_ms = world_wall(world);
    tt_effect_write(&row, tt_str_c(result), &text);
    assert_true(tt_str_cut(&id, '/', &table));
    assert_int_equal(tt_pass_put_row(pass, table, id, &text, NULL), 0);
    for (size_t i = 0; i < world->controller_count; i++) {
        assert_true(!tt_str_eq_c(row.controller, world->controllers[i]->name) ||
                    tt_key_queue_add(world->queues[i], row.key, world->now_ms));
    }
    world_commit(world, pass);
    world_settle(world);
}

#endif
