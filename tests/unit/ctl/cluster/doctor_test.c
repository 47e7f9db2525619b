/* Each tests/golden/ctl/doctor_*.json is a snapshot of a cluster, {"status", "metrics", "nodes"}.
 * Its findings must match doctor_*.txt. */
#include "model/view/doctor/doctor.h"

#include "base/clock.h"
#include "ctl/cluster/diagnosis.h"
#include "lib/json/json.h"
#include "model/view/doctor/doctor_metrics.h"
#include "tests/support/golden.h"

static void assert_findings(const char *name, uint32_t expected)
{
    struct tt_buf text;
    uint64_t now_ms = 0;
    yyjson_doc *doc = golden_json("ctl", name);
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct tt_doctor_input facts = {.status = yyjson_obj_get(root, "status"),
                                    .nodes = yyjson_obj_get(root, "nodes")};
    struct tt_str metric_texts[3] = {{0}};
    yyjson_val *metrics;
    size_t i, n;
    assert_true(tt_time_parse(TT_STR("2026-12-23T12:00:00Z"), &now_ms));
    facts.now_s = now_ms / 1000;
    yyjson_arr_foreach(yyjson_obj_get(root, "metrics"), i, n, metrics)
    {
        assert_true(i < sizeof metric_texts / sizeof metric_texts[0]);
        metric_texts[i] = tt_json_str_of(metrics);
    }
    facts.metrics = metric_texts;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    tt_doctor_write(&facts, &text);
    yyjson_doc *diagnosis = yyjson_read(text.ptr, text.len, 0);
    tt_buf_reset(&text);
    assert_int_equal(ctl_diagnosis_format(yyjson_doc_get_root(diagnosis), &text), expected);
    yyjson_doc_free(diagnosis);
    golden_assert("ctl", name, &text);
    tt_buf_fini(&text);
    yyjson_doc_free(doc);
}

static void healthy_cluster_has_no_findings(void **state)
{
    (void)state;
    assert_findings("doctor_fine", 0);
}

static void findings_suggest_next_command(void **state)
{
    (void)state;
    assert_findings("doctor_ill", 11);
}

static void lost_and_duplicate_addresses_are_findings(void **state)
{
    (void)state;
    assert_findings("doctor_addresses", 3);
}

static void leaderless_cluster_reports_what_is_missing(void **state)
{
    (void)state;
    assert_findings("doctor_headless", 3);
}

static void metric_names_of_previous_release_are_read(void **state)
{
    (void)state;
    assert_findings("doctor_former_metrics", 9);
}

static void metrics_above_their_thresholds_are_findings(void **state)
{
    (void)state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    const struct tt_str metrics =
        TT_STR("tutti_workqueue_oldest_wait_seconds{controller=\"job\"} 29.999\n"
               "tutti_workqueue_oldest_wait_seconds{controller=\"stack\"} 31.500\n"
               "tutti_objects_longest_not_ready_seconds{kind=\"Pod\"} 5000.000\n"
               "tutti_git_fetch_oldest_wait_seconds 61.000\n"
               "tutti_subscription_oldest_event_seconds 899.000\n"
               "tutti_compliance_scan_failing 1\n"
               "tutti_sites{status=\"Ready\"} 7\n"
               "tutti_sites{status=\"Unreachable\"} 2\n"
               "tutti_effect_slow_calls{class=\"dns\"\n"
               "tutti_effect_consecutive_failures{class=\"aws\"} 4\n"
               "tutti_effect_consecutive_failures{class=\"dns\"} 5\n"
               "tutti_credential_sources_failing 3\n"
               "tutti_horizontalpodautoscalers{state=\"Active\"} 9\n"
               "tutti_horizontalpodautoscalers{state=\"Failing\"} 4\n"
               "tutti_audit_missing_records 6\n"
               "tutti_raft_commit_duration_seconds_bucket{le=\"0.5\"} 80\n"
               "tutti_raft_commit_duration_seconds_bucket{le=\"+Inf\"} 100\n"
               "tutti_wal_fsync_duration_seconds_bucket{le=\"0.25\"} 150\n"
               "tutti_wal_fsync_duration_seconds_bucket{le=\"+Inf\"} 200\n");
    struct tt_json_writer w;
    tt_json_begin(&w, &text);
    tt_json_array(&w, NULL);
    doctor_check_metrics(TT_STR("s1"), metrics, &w);
    tt_json_array_end(&w);
    yyjson_doc *findings = yyjson_read(text.ptr, text.len, 0);
    assert_int_equal(yyjson_arr_size(yyjson_doc_get_root(findings)), 10);
    yyjson_doc_free(findings);
    const char *expected[] = {
        "s1 is slow: 50 of 200",
        "heartbeats: 2\"",
        "one has waited for 61 seconds",
        "scan of s1 failed",
        "class dns fail: 5",
        "leases fail: 3",
        "or scale: 4",
        "lacks 6 records",
        "are slow: 20 of 100",
        "the stack controller is behind: an object has waited for 31 seconds"};
    for (size_t i = 0; i < sizeof expected / sizeof expected[0]; i++) {
        assert_true(tt_str_find_str(tt_buf_view(&text), tt_str_c(expected[i])) >= 0);
    }
}

/* Visits 200 pools of namespace "a" and one of "b", and then returns the code in *ctx. */
static int visit_pools(void *ctx, const struct tt_view_list *list, tt_view_visit visit,
                       void *visit_ctx, struct tt_err *err)
{
    const int *code = ctx;
    assert_true(tt_str_eq_c(list->plural, "serverpools"));
    for (int i = 0; i <= 200; i++) {
        TT_AUTO_FREE char *text =
            tt_xasprintf("{\"metadata\":{\"namespace\":\"%s\",\"name\":\"p%d\"},"
                         "\"status\":{\"members\":[{\"retained\":true,\"hasVolumes\":true}]}}",
                         i < 200 ? "a" : "b", i);
        yyjson_doc *doc = yyjson_read(text, strlen(text), 0);
        assert_int_equal(visit(visit_ctx, yyjson_doc_get_root(doc), err), TT_OK);
        yyjson_doc_free(doc);
    }
    return *code == TT_OK ? TT_OK : TT_FAIL(err, *code, "the list failed");
}

static bool has_pool_finding(int code, const char *expected)
{
    const struct tt_view_reader reader = {.each = visit_pools, .ctx = &code};
    yyjson_doc *nodes = yyjson_read("[]", 2, 0);
    const struct tt_doctor_input input = {.nodes = yyjson_doc_get_root(nodes), .reader = &reader};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, GOLDEN_SIZE_MAX);
    tt_doctor_write(&input, &text);
    yyjson_doc_free(nodes);
    return tt_str_find_str(tt_buf_view(&text), tt_str_c(expected)) >= 0;
}

static void one_namespace_cannot_hide_the_pools_of_another(void **state)
{
    (void)state;
    assert_true(has_pool_finding(TT_OK, "serverpool b/p200 retains"));
    assert_true(has_pool_finding(TT_OK, "that retain servers: 190"));
}

static void a_failed_list_of_pools_is_a_finding_unless_forbidden(void **state)
{
    (void)state;
    assert_true(has_pool_finding(TT_ETOOLARGE, "the list failed"));
    assert_false(has_pool_finding(TT_EFORBIDDEN, "the list failed"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(metrics_above_their_thresholds_are_findings),
        cmocka_unit_test(healthy_cluster_has_no_findings),
        cmocka_unit_test(findings_suggest_next_command),
        cmocka_unit_test(lost_and_duplicate_addresses_are_findings),
        cmocka_unit_test(leaderless_cluster_reports_what_is_missing),
        cmocka_unit_test(metric_names_of_previous_release_are_read),
        cmocka_unit_test(one_namespace_cannot_hide_the_pools_of_another),
        cmocka_unit_test(a_failed_list_of_pools_is_a_finding_unless_forbidden),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
