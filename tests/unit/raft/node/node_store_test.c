/* Tests which commands the store's state machine admits while disk space is low. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "raft/node/node_store.h"
#include "store/usage.h"

/* Charges one bucket of 512 bytes, which rejects only metered transactions. */
static struct tt_write_meter meter(const struct tt_version *version, const struct tt_txn *txn)
{
    (void)version;
    return (struct tt_write_meter){1, 1, tt_str_eq_c(txn->verb, TT_TXN_VERB_METERED)};
}

static bool admits(const struct tt_fsm *fsm, const char *verb, uint64_t now_ms)
{
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = TT_STR("t/a/b"),
                                  .value = {.codec = TT_CODEC_JSON, .bytes = TT_STR("{}")}};
    const struct tt_txn txn = {.ops = &put, .op_count = 1, .verb = tt_str_c(verb)};
    struct tt_bytes *command = NULL;
    assert_int_equal(tt_txn_encode(&txn, &command, NULL), TT_OK);
    bool is_admitted = fsm->admit_low_space(fsm->ctx, tt_bytes_view(command), now_ms);
    tt_bytes_unref(command);
    return is_admitted;
}

static void metered_commands_wait_for_their_bucket(void **state)
{
    (void)state;
    TT_AUTO(tt_store) store = tt_store_new();
    struct tt_node_store adapter;
    tt_node_store_init(&adapter, store, meter);
    const struct tt_fsm fsm = tt_node_store_fsm(&adapter);
    assert_false(admits(&fsm, "update", 0));
    assert_true(admits(&fsm, TT_TXN_VERB_METERED, 0));
    assert_true(admits(&fsm, TT_TXN_VERB_METERED, 0));
    assert_false(admits(&fsm, TT_TXN_VERB_METERED, 0));
    assert_true(admits(&fsm, TT_TXN_VERB_METERED, 200000));
    for (int i = 0; i < 10; i++) {
        assert_true(admits(&fsm, TT_TXN_VERB_ESSENTIAL, 200000));
    }
    assert_false(admits(&fsm, TT_TXN_VERB_METERED, 711000));
    assert_true(admits(&fsm, TT_TXN_VERB_METERED, 712000));
    tt_node_store_fini(&adapter);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(metered_commands_wait_for_their_bucket)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
