/* Tests how the store keeps the idempotency keys of ServiceAccounts. */
#include "api/routes/objects/request_id.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "store/store.h"

#define ACCOUNT "system:serviceaccount:"
enum { KEYS_MAX = 10000 }; /* STORE_ONCE_ACTOR_MAX */

struct fixture {
    struct tt_store *store;
    uint64_t index;
};

/* Returns the revision of the write, which for a retry is that of the first attempt. */
static uint64_t write_as(struct fixture *fixture, const char *actor, const char *key)
{
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = TT_STR("t/a"),
                                  .value = {.codec = TT_CODEC_RECORD, .bytes = TT_STR("1")}};
    struct tt_txn txn = {
        .ops = &put, .op_count = 1, .actor = tt_str_c(actor), .request_id = tt_str_c(key)};
    uint8_t id[API_REQUEST_ID_SIZE];
    struct tt_bytes *command = NULL;
    struct tt_apply_result result;
    api_request_id_share(&txn, id);
    assert_int_equal(tt_txn_encode(&txn, &command, NULL), TT_OK);
    assert_int_equal(tt_store_apply(fixture->store, ++fixture->index,
                                    tt_str((const char *)command->ptr, command->size), &result,
                                    NULL),
                     TT_OK);
    tt_bytes_unref(command);
    return result.revision_first;
}

static void accounts_of_a_namespace_share_one_limit(void **state)
{
    static const char *const prefixes[] = {"", "site:hub/"};
    (void)state; /* no fixture */
    for (size_t p = 0; p < sizeof prefixes / sizeof prefixes[0]; p++) {
        TT_AUTO(tt_store) store = tt_store_new();
        struct fixture fixture = {.store = store};
        TT_AUTO_FREE char *noisy = tt_xasprintf("%s" ACCOUNT "noisy:a", prefixes[p]);
        TT_AUTO_FREE char *quiet = tt_xasprintf("%s" ACCOUNT "quiet:a", prefixes[p]);
        uint64_t of_quiet = write_as(&fixture, quiet, "k"), last = write_as(&fixture, noisy, "k");
        assert_int_equal(write_as(&fixture, noisy, "k"), last);
        for (int i = 0; i < KEYS_MAX; i++) { /* they all use the same key */
            TT_AUTO_FREE char *other = tt_xasprintf("%s%d", noisy, i);
            assert_int_equal(write_as(&fixture, other, "k"), ++last);
        }
        assert_int_equal(write_as(&fixture, noisy, "k"), last + 1);
        assert_int_equal(write_as(&fixture, quiet, "k"), of_quiet);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(accounts_of_a_namespace_share_one_limit)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
