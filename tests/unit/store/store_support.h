/* Provides helpers for the store tests that build, apply and check single-operation transactions.
 *
 * Ownership: the helpers retain nothing.
 * Thread: the test's thread.
 * Errors: a failure ends the test. */
#ifndef TESTS_UNIT_STORE_STORE_SUPPORT_H
#define TESTS_UNIT_STORE_STORE_SUPPORT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "store/store.h"
#include "tests/support/random.h"

static inline struct tt_value test_value(struct tt_str text)
{
    return (struct tt_value){.codec = TT_CODEC_JSON, .bytes = text};
}

static inline void test_stamp(struct tt_bytes *unshared, uint64_t time_ms)
{
    uint8_t *bytes = (uint8_t *)(uintptr_t)unshared->ptr;
    assert_int_equal(tt_command_stamp(bytes, unshared->size, time_ms, NULL), 0);
}

/* Applies `command` at the next index with the given leader time, and releases it. */
static inline struct tt_apply_result test_apply(struct tt_store *store, uint64_t *index,
                                                struct tt_bytes *command, uint64_t time_ms)
{
    struct tt_apply_result result;
    struct tt_err err;
    tt_err_init(&err);
    test_stamp(command, time_ms);
    int r = tt_store_apply(store, ++*index, tt_str((const char *)command->ptr, command->size),
                           &result, &err);
    if (r != 0) {
        print_message("apply: %s\n", tt_err_cause(&err));
    }
    assert_int_equal(r, 0);
    tt_bytes_unref(command);
    return result;
}

static inline struct tt_bytes *test_encode(const struct tt_txn *txn)
{
    struct tt_bytes *command = NULL;
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_txn_encode(txn, &command, &err);
    if (r != 0) {
        print_message("encode: %s\n", tt_err_cause(&err));
    }
    assert_int_equal(r, 0);
    return command;
}

static inline struct tt_apply_result test_put(struct tt_store *store, uint64_t *index,
                                              struct tt_str key, struct tt_str text)
{
    struct tt_txn_op op = {.kind = TT_OP_PUT, .key = key, .value = test_value(text)};
    struct tt_txn txn = {.ops = &op, .op_count = 1};
    return test_apply(store, index, test_encode(&txn), 0);
}

/* Raises the feature level to the maximum and publishes, so that transactions may contain edits. */
static inline void test_raise(struct tt_store *store, uint64_t *index)
{
    (void)test_apply(store, index, tt_command_feature_level(TT_FEATURE_LEVEL_MAX), 0);
    tt_store_publish(store);
}

static inline struct tt_apply_result test_delete(struct tt_store *store, uint64_t *index,
                                                 struct tt_str key)
{
    struct tt_txn_op op = {.kind = TT_OP_DELETE, .key = key};
    struct tt_txn txn = {.ops = &op, .op_count = 1};
    return test_apply(store, index, test_encode(&txn), 0);
}

/* Asserts that `key` has the value `text` in the newest version, or is absent if `text` is NULL. */
static inline void test_expect(struct tt_store *store, struct tt_str key, const char *text)
{
    TT_AUTO(tt_version) version = tt_store_version(store);
    const struct tt_item *item = tt_version_get(version, key);
    if (!text) {
        assert_null(item);
        return;
    }
    assert_non_null(item);
    assert_true(tt_str_eq_c(item->value.bytes, text));
}

#endif
