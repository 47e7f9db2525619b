/* Tests the allocation of Service addresses and node ports by concurrent writers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/network/reservation.h"
#include "tests/support/store_fixture.h"

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena;
    struct tt_subject subject;
    struct tt_admission admission;
    struct tt_object service; /* the one that was admitted last */
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    store_fixture_init(&b->fixture);
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//a", "{\"metadata\":{\"name\":\"a\"}}");
    (void)store_fixture_put(&b->fixture, "o/core/namespaces//b", "{\"metadata\":{\"name\":\"b\"}}");
    const struct tt_txn_op older = {.kind = TT_OP_PUT, /* the row as older servers write it */
                                    .key = TT_STR("t/network/services"),
                                    .value = {.codec = TT_CODEC_RECORD, .bytes = TT_STR("1")}};
    (void)store_fixture_op(&b->fixture, &older);
    assert_int_equal(tt_registry_new(&b->registry, NULL), TT_OK);
    b->kinds = tt_registry_get(b->registry);
    b->arena = tt_arena_new(1 << 16, 1 << 26);
    b->subject = (struct tt_subject){.kind = TT_SUBJECT_USER};
    b->admission = (struct tt_admission){.version = tt_store_version(b->fixture.store),
                                         .arena = b->arena,
                                         .subject = &b->subject,
                                         .kinds = b->kinds,
                                         .now_ms = 1000000};
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_version_unref(b->admission.version);
    tt_arena_free(b->arena);
    tt_kinds_unref(b->kinds);
    tt_registry_free(b->registry);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

/* Adds a Service to the transaction. All Services have one uid, so they prefer the same values. */
static int create(struct bench *b, const char *ns, const char *name, int64_t node_port)
{
    const struct tt_object_create params = {.ns = tt_str_c(ns),
                                            .now_ms = b->admission.now_ms,
                                            .uid = "2ed8f97a-77f8-4c2f-9a72-c4ee5bcf6b2c"};
    const char *text =
        tt_arena_printf(b->arena,
                        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"type\":\"NodePort\","
                        "\"ports\":[{\"port\":80,\"nodePort\":%lld}]}}",
                        name, (long long)node_port);
    const struct tt_kind *kind =
        tt_kinds_resource(b->kinds, TT_STR(""), TT_STR("v1"), TT_STR("services"));
    assert_int_equal(tt_object_stored(kind, b->arena, tt_str_c(text), 0, &b->service, NULL), TT_OK);
    struct tt_issues causes;
    tt_issues_init(&causes, b->arena);
    b->admission.causes = &causes;
    int r = tt_admit_create(&b->admission, &b->service, &params, NULL);
    b->admission.causes = NULL;
    return r;
}

static int64_t node_port(const struct bench *b)
{
    yyjson_mut_val *ports = tt_json_mut_get(b->service.root, "spec.ports");
    return tt_json_mut_get_i64(yyjson_mut_arr_get_first(ports), "nodePort", 0);
}

static void commit(struct bench *b, const struct tt_txn_op *put)
{
    (void)store_fixture_op(&b->fixture, put);
    tt_version_unref(b->admission.version);
    b->admission.version = tt_store_version(b->fixture.store);
}

/* Admits a Service in a transaction of its own, and stores only its additional writes. */
static int allocate_at(struct bench *b, const char *ns, uint64_t now_ms)
{
    b->admission.now_ms = now_ms;
    b->admission.compare_count = b->admission.extra_op_count = 0;
    int r = create(b, ns, "web", 0);
    for (size_t i = 0; r == TT_OK && i < b->admission.extra_op_count; i++) {
        commit(b, &b->admission.extra_ops[i]);
    }
    return r;
}

/* Allocates in the namespace `a` until it must pause, and returns the last allocation's time. */
static uint64_t complete_run(struct bench *b, uint64_t first_ms)
{
    for (uint64_t at_ms = first_ms; at_ms <= first_ms + 3000; at_ms += 300) {
        assert_int_equal(allocate_at(b, "a", at_ms), TT_OK);
    }
    assert_int_equal(allocate_at(b, "a", first_ms + 3499), TT_EBUSY);
    return first_ms + 3000;
}

static void services_of_one_transaction_get_different_values(void **state)
{
    struct bench *b = *state;
    assert_int_equal(create(b, "a", "first", 0), TT_OK);
    struct tt_str address = tt_json_mut_get_str(b->service.root, "spec.clusterIP");
    int64_t port = node_port(b);
    assert_int_equal(create(b, "a", "second", 0), TT_OK);
    assert_false(tt_str_eq(tt_json_mut_get_str(b->service.root, "spec.clusterIP"), address));
    assert_int_not_equal(node_port(b), port);
    assert_int_equal(create(b, "a", "third", port), TT_EINVALID);
    assert_int_equal(create(b, "a", "first", port), TT_OK); /* admitted again */
}

static void a_namespace_pauses_after_a_long_run(void **state)
{
    struct bench *b = *state;
    uint64_t last_ms = complete_run(b, 1000000);
    last_ms = complete_run(b, last_ms + 500);
    assert_int_equal(allocate_at(b, "b", last_ms + 1), TT_OK);
    last_ms = complete_run(b, last_ms + 2); /* the other namespace has ended the run */
    b->admission.subject = NULL;
    assert_int_equal(allocate_at(b, "a", last_ms + 1), TT_OK); /* the control plane is exempt */
}

static void a_clock_step_does_not_extend_the_pause(void **state)
{
    struct bench *b = *state;
    assert_int_equal(allocate_at(b, "a", complete_run(b, 1000000) - 60000), TT_OK);
}

static void a_retried_request_continues_the_run(void **state)
{
    struct bench *b = *state;
    for (uint32_t elapsed_ms = 0; elapsed_ms <= 3000; elapsed_ms += 300) {
        b->admission.elapsed_ms = elapsed_ms;
        assert_int_equal(allocate_at(b, "a", 1000000), TT_OK);
    }
    assert_int_equal(allocate_at(b, "a", 1000000), TT_EBUSY);
    b->admission.elapsed_ms = 0;
    assert_int_equal(allocate_at(b, "a", 1003001), TT_EBUSY);
}

/* Admits a Service in `ns` whose request arrived at 1,000,000 ms, and commits its reservation. */
static bool reserve(struct bench *b, const char *ns, uint32_t elapsed_ms,
                    struct tt_write_history history)
{
    struct tt_txn_op put;
    b->admission.now_ms = 1000000;
    b->admission.elapsed_ms = elapsed_ms;
    b->admission.compare_count = b->admission.extra_op_count = 0;
    assert_int_equal(create(b, ns, "web", 0), TT_OK);
    bool is_starved = tt_reservation_prepare(&b->admission, tt_str_c(ns), history, &put);
    if (is_starved) {
        commit(b, &put);
    }
    b->admission.elapsed_ms = 0;
    return is_starved;
}

static void a_reservation_holds_until_its_namespace_allocates(void **state)
{
    struct bench *b = *state;
    assert_int_equal(allocate_at(b, "a", 1000900), TT_OK);
    assert_true(reserve(b, "b", 1000, (struct tt_write_history){.attempts = 3}));
    assert_int_equal(allocate_at(b, "a", 1001001), TT_EBUSY);
    assert_int_equal(allocate_at(b, "b", 1001002), TT_OK);
    assert_int_equal(allocate_at(b, "a", 1001003), TT_OK);
}

static void a_reservation_is_not_shared_with_another_namespace_in_its_bucket(void **state)
{
    struct bench *b = *state;
    assert_int_equal(allocate_at(b, "a", 1000900), TT_OK);
    assert_true(reserve(b, "b", 1000, (struct tt_write_history){.attempts = 3}));
    b->admission.elapsed_ms = 1001;
    for (int i = 0; i < 20000; i++) { /* many times the number of buckets */
        struct tt_str ns = tt_str_c(tt_arena_printf(b->arena, "team-%d", i));
        assert_int_equal(tt_reservation_use(&b->admission, ns, true, NULL), TT_EBUSY);
    }
}

static void an_abandoned_reservation_expires(void **state)
{
    struct bench *b = *state;
    assert_int_equal(allocate_at(b, "a", 1000900), TT_OK);
    assert_true(reserve(b, "b", 1000, (struct tt_write_history){.attempts = 3}));
    assert_false(reserve(b, "b", 2500, (struct tt_write_history){.attempts = 4})); /* no renewal */
    assert_int_equal(allocate_at(b, "a", 1002999), TT_EBUSY);
    assert_int_equal(allocate_at(b, "a", 1003000), TT_OK);
    assert_true(reserve(b, "b", 60000, (struct tt_write_history){.attempts = 2}));
    assert_int_equal(allocate_at(b, "a", 1064999), TT_EBUSY);
    assert_int_equal(allocate_at(b, "a", 1065000), TT_OK);
    assert_true(reserve(b, "b", 70000, (struct tt_write_history){.attempts = 2}));
    assert_int_equal(allocate_at(b, "a", 1000000), TT_OK); /* the clock has stepped back */
}

static void only_a_write_that_keeps_losing_to_another_namespace_reserves(void **state)
{
    struct bench *b = *state;
    assert_int_equal(allocate_at(b, "a", 1000900), TT_OK);
    uint64_t revision = tt_version_revision(b->admission.version);
    assert_false(reserve(b, "a", 1000, (struct tt_write_history){.attempts = 9}));
    assert_false(reserve(b, "b", 999, (struct tt_write_history){.attempts = 9}));
    assert_false(reserve(b, "b", 1000, (struct tt_write_history){.attempts = 1}));
    assert_false(reserve(b, "b", 1000, (struct tt_write_history){9, revision}));
    assert_true(reserve(b, "b", 1000, (struct tt_write_history){2, revision - 1}));
}

/* Stores the large Service b/big with this node port. */
static void store_large_service(struct bench *b, int port)
{
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"annotations\":{\"a\":\"%0100000d\"}},"
                                           "\"spec\":{\"ports\":[{\"nodePort\":%d}]}}",
                                           0, port);
    const struct tt_txn_op put = {.kind = TT_OP_PUT,
                                  .key = TT_STR("o/core/services/b/big"),
                                  .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(json)}};
    commit(b, &put);
}

static void other_services_are_read_only_after_a_change(void **state)
{
    struct bench *b = *state;
    uint64_t scanned_size = 0;
    b->admission.scanned_size = &scanned_size;
    store_large_service(b, 30001);
    assert_int_equal(create(b, "a", "web", 30001), TT_EINVALID);
    scanned_size = 0;
    assert_int_equal(create(b, "a", "web", 30001), TT_EINVALID);
    assert_true(scanned_size < 1000);
    store_large_service(b, 30002);
    assert_int_equal(create(b, "a", "web", 30002), TT_EINVALID);
    assert_int_equal(create(b, "a", "web", 30001), TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(services_of_one_transaction_get_different_values, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(other_services_are_read_only_after_a_change, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_namespace_pauses_after_a_long_run, setup, teardown),
        cmocka_unit_test_setup_teardown(a_clock_step_does_not_extend_the_pause, setup, teardown),
        cmocka_unit_test_setup_teardown(a_retried_request_continues_the_run, setup, teardown),
        cmocka_unit_test_setup_teardown(a_reservation_holds_until_its_namespace_allocates, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            a_reservation_is_not_shared_with_another_namespace_in_its_bucket, setup, teardown),
        cmocka_unit_test_setup_teardown(an_abandoned_reservation_expires, setup, teardown),
        cmocka_unit_test_setup_teardown(
            only_a_write_that_keeps_losing_to_another_namespace_reserves, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
