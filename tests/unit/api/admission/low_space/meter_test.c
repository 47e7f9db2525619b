/* Tests which transactions are charged while disk space is low, and to which bucket. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/low_space/meter.h"
#include "store/store.h"
#include "store/usage.h"

#define POD                  "o/core/pods/shop/p"
#define LEASE                "o/coordination.k8s.io/leases/shop/l"
#define SERVER               "spiffe://c/server/s1"
#define TERMINATING(members) "{\"metadata\":{\"deletionTimestamp\":\"t\"," members "}}"
#define HELD(seconds, list)                                                                        \
    TERMINATING("\"deletionGracePeriodSeconds\":" #seconds ",\"finalizers\":[" list "]")

struct fixture {
    struct tt_store *store;
    uint64_t index;
};

static struct tt_txn_op put(const char *key, const char *json)
{
    return (struct tt_txn_op){.kind = TT_OP_PUT,
                              .key = tt_str_c(key),
                              .value = {.codec = TT_CODEC_JSON,
                                        .splice = json[2] == 'm' ? sizeof "{\"metadata\":" : 0,
                                        .bytes = tt_str_c(json)}};
}

static void store(struct fixture *f, struct tt_txn_op op)
{
    const struct tt_txn txn = {.ops = &op, .op_count = 1};
    struct tt_bytes *command = NULL;
    struct tt_apply_result result;
    assert_int_equal(tt_txn_encode(&txn, &command, NULL), TT_OK);
    assert_int_equal(tt_store_apply(f->store, ++f->index, tt_bytes_view(command), &result, NULL),
                     TT_OK);
    tt_bytes_unref(command);
    tt_store_publish(f->store);
}

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->store = tt_store_new();
    store(f, put("o/core/namespaces//shop",
                 "{\"metadata\":{\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}"));
    store(f, put(POD, HELD(30, "\"a\",\"b\"")));
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_store_free(f->store);
    tt_free(f);
    return 0;
}

static struct tt_write_meter meter_of(struct fixture *f, const char *actor, const char *verb,
                                      const struct tt_txn_op *ops, size_t count)
{
    TT_AUTO(tt_version) version = tt_store_version(f->store);
    const struct tt_txn txn = {
        .ops = ops, .op_count = count, .actor = tt_str_c(actor), .verb = tt_str_c(verb)};
    return tt_low_space_meter(version, &txn);
}

/* Returns the account that limits an essential write, or 0 if none does. */
static uint64_t limit_of(struct fixture *f, const char *actor, struct tt_txn_op op)
{
    struct tt_write_meter meter = meter_of(f, actor, TT_TXN_VERB_ESSENTIAL, &op, op.kind != 0);
    return meter.bytes_per_second > 0 && meter.may_reject ? meter.account : 0;
}

static void steps_of_a_deletion_are_free(void **state)
{
    struct fixture *f = *state;
    const struct tt_txn_op removal = {.kind = TT_OP_DELETE, .key = TT_STR(POD)};
    assert_false(limit_of(f, "ann", removal));
    assert_false(limit_of(f, "ann", put(POD, HELD(30, "\"b\""))));
    assert_false(limit_of(f, "ann", put(POD, HELD(0, "\"a\",\"b\""))));
    const struct tt_txn_op edit = {
        .kind = TT_OP_EDIT, .key = TT_STR(POD), .head = strlen(HELD(30, "\"a\"")) - 3, .tail = 3};
    assert_false(limit_of(f, "ann", edit));
    store(f, put("o/core/pods/shop/new", "{\"metadata\":{}}"));
    assert_false(limit_of(f, "ann", put("o/core/pods/shop/new", HELD(30, ""))));
    /* A tenant can make the quota terminating, and deletions update it. */
    store(f, put("o/core/resourcequotas/shop/q", HELD(0, "\"a\"")));
    const struct tt_txn_op ops[] = {removal, put("o/core/resourcequotas/shop/q", HELD(0, "\"a\""))};
    assert_false(meter_of(f, "ann", TT_TXN_VERB_ESSENTIAL, ops, 2).bytes_per_second);
}

static void repeatable_writes_share_a_bucket(void **state)
{
    struct fixture *f = *state;
    uint64_t account = limit_of(f, "ann", put(POD, HELD(29, "\"a\",\"b\"")));
    const struct tt_txn_op stale = {.kind = TT_OP_EDIT, .key = TT_STR(POD), .head = 1000};
    assert_true(account);
    assert_int_equal(limit_of(f, "ann", stale), account);
    assert_int_equal(limit_of(f, "ann", put(LEASE, "{}")), account);
    assert_int_not_equal(limit_of(f, "bob", put(LEASE, "{}")), account);
    assert_int_equal(limit_of(f, "system:serviceaccount:shop:a", put(LEASE, "{}")),
                     limit_of(f, "system:serviceaccount:shop:b", put(LEASE, "{}")));

    store(f, put(POD, HELD(0, "\"1\",\"2\",\"3\",\"4\",\"5\",\"6\",\"7\",\"8\",\"9\"")));
    uint64_t progress = limit_of(f, "ann", put(POD, HELD(0, "\"1\"")));
    assert_true(progress != 0 && progress != account);
}

static void idempotency_key_makes_a_deletion_repeatable(void **state)
{
    TT_AUTO(tt_version) version = tt_store_version(((struct fixture *)*state)->store);
    const struct tt_txn_op removal = {.kind = TT_OP_DELETE, .key = TT_STR(POD)};
    const struct tt_txn txn = {
        .ops = &removal, .op_count = 1, .actor = TT_STR("ann"), .request_id = TT_STR("a")};
    assert_true(tt_low_space_meter(version, &txn).bytes_per_second);
}

static void only_possible_tenants_are_limited(void **state)
{
    struct fixture *f = *state;
    const struct tt_txn_op record = {.key = TT_STR("")}; /* no operation */
    assert_true(limit_of(f, "ann", record));
    assert_true(limit_of(f, "system:serviceaccount:shop:a", record));
    assert_false(limit_of(f, "system:serviceaccount:kube-system:a", record));
    assert_false(limit_of(f, "", record));
    assert_false(limit_of(f, "ann", put("o/coordination.k8s.io/leases/other/l", "{}")));
    assert_false(limit_of(f, "spiffe://c/node/n1", put(POD, HELD(30, "\"a\",\"b\""))));
    assert_false(limit_of(f, "admin", put("o/core/resourcequotas/shop/contain", "{}")));
    store(f, put("o/core/namespaces//old", HELD(0, "\"a\"")));
    assert_true(limit_of(f, "ann", put("o/core/namespaces//old", HELD(0, "\"a\""))));
}

static void effects_delay_passes_but_are_not_rejected(void **state)
{
    struct fixture *f = *state;
    struct tt_txn_op row = put("t/effects/a", "{}"), step = put(POD, HELD(30, "\"b\""));
    row.value.key_id = TT_STR("shop");
    struct tt_write_meter pass = meter_of(f, SERVER, TT_TXN_VERB_METERED, &row, 1);
    struct tt_write_meter result = meter_of(f, SERVER, TT_TXN_VERB_ESSENTIAL, &row, 1);
    assert_true(pass.bytes_per_second > 0 && pass.may_reject);
    assert_true(result.bytes_per_second > 0 && !result.may_reject);
    assert_int_equal(pass.account, result.account);
    assert_false(meter_of(f, SERVER, TT_TXN_VERB_METERED, &step, 1).bytes_per_second);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(steps_of_a_deletion_are_free),
        TEST(repeatable_writes_share_a_bucket),
        TEST(idempotency_key_makes_a_deletion_repeatable),
        TEST(only_possible_tenants_are_limited),
        TEST(effects_delay_passes_but_are_not_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
