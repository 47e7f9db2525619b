/* Each tests/golden/ctl/doctor_*.json is a snapshot of a cluster, {"status", "metrics", "nodes"}.
 * Its findings must match doctor_*.txt. */
#include "ctl/cluster/doctor.h"

#include "base/clock.h"
#include "lib/json/json.h"
#include "tests/support/golden.h"

static void assert_findings(const char *name, uint32_t wanted)
{
    struct tt_buf text;
    uint64_t now_ms = 0;
    yyjson_doc *doc = golden_json("ctl", name);
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct ctl_doctor_facts facts = {.status = yyjson_obj_get(root, "status"),
                                     .nodes = yyjson_obj_get(root, "nodes")};
    struct tt_str said[3] = {{0}};
    yyjson_val *metrics;
    size_t i, n;
    assert_true(tt_time_parse(TT_STR("2026-12-23T12:00:00Z"), &now_ms));
    facts.now_s = now_ms / 1000;
    yyjson_arr_foreach(yyjson_obj_get(root, "metrics"), i, n, metrics)
    {
        assert_true(i < sizeof said / sizeof said[0]);
        said[i] = tt_json_str_of(metrics);
    }
    facts.metrics = said;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    assert_int_equal(ctl_doctor_write(&facts, &text), wanted);
    golden_assert("ctl", name, &text);
    tt_buf_fini(&text);
    yyjson_doc_free(doc);
}

static void a_cluster_in_order_has_no_findings(void **state)
{
    (void)state;
    assert_findings("doctor_fine", 0);
}

static void what_is_wrong_comes_with_the_next_command(void **state)
{
    (void)state;
    assert_findings("doctor_ill", 9);
}

static void without_a_leader_one_reads_what_is_missing(void **state)
{
    (void)state;
    assert_findings("doctor_headless", 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_cluster_in_order_has_no_findings),
        cmocka_unit_test(what_is_wrong_comes_with_the_next_command),
        cmocka_unit_test(without_a_leader_one_reads_what_is_missing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
