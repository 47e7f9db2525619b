/* Tests that a put that is shortened to an edit has the same effect as the put. */
#include "base/intmath.h"
#include "tests/unit/store/store_support.h"

enum { CHANGES = 3000, KEYS = 8, TEXT_SIZE = 1000, SPLICE = 13 };

/* Changes `text` like a typical object update: replaces a few bytes at a random position with more
 * or fewer bytes. */
static void change_text(struct tt_rng *rng, char *text, size_t *size)
{
    size_t at = SPLICE + tt_rng_below(rng, *size - SPLICE);
    size_t removed = tt_rng_below(rng, tt_size_min(*size - at, 40) + 1);
    size_t inserted = tt_rng_below(rng, tt_size_min(TEXT_SIZE - (*size - removed), 40) + 1);
    memmove(text + at + inserted, text + at + removed, *size - at - removed);
    memset(text + at, (int)('a' + tt_rng_below(rng, 3)), inserted);
    *size = *size - removed + inserted;
}

struct row {
    char key[8];
    char text[TEXT_SIZE];
    size_t size;
    uint64_t mod_revision;
};

/* Writes the row, as an edit where possible if `is_short`. Returns the size of the command in
 * bytes. */
static size_t write_row(struct tt_store *store, uint64_t *index, const struct row *row,
                        bool is_short, uint64_t *ret_revision)
{
    const struct tt_value value = {
        .codec = TT_CODEC_JSON, .splice = SPLICE, .bytes = tt_str(row->text, row->size)};
    struct tt_txn_op op = {.kind = TT_OP_PUT, .key = tt_str_c(row->key), .value = value};
    const struct tt_compare compare = {op.key, row->mod_revision};
    const struct tt_txn txn = {.compares = &compare, .compare_count = 1, .ops = &op, .op_count = 1};
    if (is_short) {
        TT_AUTO(tt_version) version = tt_store_version(store);
        tt_txn_op_to_edit(&op, &compare, version);
    }
    struct tt_bytes *command = test_encode(&txn);
    size_t size = command->size;
    struct tt_apply_result result = test_apply(store, index, command, 0);
    assert_int_equal(result.code, 0);
    tt_store_publish(store);
    *ret_revision = result.revision_last;
    return size;
}

static void edits_match_puts_in_a_fraction_of_the_bytes(void **state)
{
    (void)state;
    struct tt_rng rng;
    tt_rng_seed(&rng, test_seed("edits_match_puts_in_a_fraction_of_the_bytes"));
    struct tt_store *by_puts = tt_store_new(), *by_edits = tt_store_new();
    struct row *rows = tt_xcalloc(KEYS, sizeof *rows);
    uint64_t indexes[2] = {0}, put_size = 0, edit_size = 0;
    test_raise(by_puts, &indexes[0]);
    test_raise(by_edits, &indexes[1]);
    for (size_t i = 0; i < KEYS; i++) {
        (void)snprintf(rows[i].key, sizeof rows[i].key, "k%zu", i);
        rows[i].size = TEXT_SIZE / 2;
        memset(rows[i].text, 'x', rows[i].size);
    }
    for (size_t i = 0; i < CHANGES; i++) {
        struct row *row = &rows[tt_rng_below(&rng, KEYS)];
        uint64_t revisions[2];
        change_text(&rng, row->text, &row->size);
        put_size += write_row(by_puts, &indexes[0], row, false, &revisions[0]);
        edit_size += write_row(by_edits, &indexes[1], row, true, &revisions[1]);
        row->mod_revision = revisions[0];
        assert_int_equal(revisions[0], revisions[1]);
        assert_int_equal(tt_store_hash(by_puts), tt_store_hash(by_edits));
    }
    assert_true(edit_size * 3 < put_size);
    tt_free(rows);
    tt_store_free(by_puts);
    tt_store_free(by_edits);
}

static void edits_require_the_raised_feature_level(void **state)
{
    (void)state;
    struct tt_store *store = tt_store_new();
    struct row row = {.key = "k", .size = TEXT_SIZE};
    uint64_t index = 0;
    memset(row.text, 'x', TEXT_SIZE);
    size_t first = write_row(store, &index, &row, true, &row.mod_revision);
    size_t again = write_row(store, &index, &row, true, &row.mod_revision);
    assert_true(again >= first); /* written as a full put */
    const struct tt_txn_op edit = {.kind = TT_OP_EDIT, .key = TT_STR("k"), .head = 1};
    const struct tt_txn txn = {.ops = &edit, .op_count = 1};
    struct tt_bytes *command = test_encode(&txn);
    assert_int_equal(tt_store_check(store, tt_bytes_view(command), NULL), TT_ECORRUPT);
    test_raise(store, &index);
    assert_int_equal(tt_store_check(store, tt_bytes_view(command), NULL), 0);
    assert_true(write_row(store, &index, &row, true, &row.mod_revision) < first / 3);
    tt_bytes_unref(command);
    tt_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(edits_match_puts_in_a_fraction_of_the_bytes),
        cmocka_unit_test(edits_require_the_raised_feature_level),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
