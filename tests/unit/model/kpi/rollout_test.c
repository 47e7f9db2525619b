/* Tests what sequences of observations add to the KPIs, and what objects show. */
#include "model/kpi/rollout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "model/kinds/kpi/metric.h"

#define START_MS INT64_C(1799020800000) /* 2027-01-04T00:00:00Z */

/* A step is SPEC PHASE SECOND, optionally followed by @ and the second of the commit. The phases
 * are + ready, ~ rolling, = held, ! failed and < rolled back. */
static const struct {
    const char *name, *steps, *golden;
} CASES[] = {
    {"one rollout", "A~0 A~5 A+10@-20 A+11@-20", "1 of 1, 0 failed; lead 30"},
    {"a crash or a scale-up", "A+0 A~10 A!900 A+1000", "1 of 1, 0 failed;"},
    {"reverted before it is ready", "A+0 B~100 A~103 A+105", "2 of 3, 1 failed; restore 5"},
    {"fixed forward", "A+0 B~100 C~200 C+210", "2 of 3, 1 failed; restore 110"},
    {"superseded at once", "A+0 B~100 C~101 C+110", "2 of 2, 0 failed;"},
    {"one failure however often it is seen", "A+0 B~100 B!700 B~710 B!1400 A~1500 A+1510",
     "2 of 3, 1 failed; restore 1410"},
    {"two failures and one restore", "A+0 B~100 B!200 C~300 C!400 D+500",
     "2 of 4, 2 failed; restore 400"},
    {"ready after its deadline", "A+0 B~100 B!700 B+800", "2 of 2, 1 failed; restore 700"},
    {"stalled without a deadline", "A+0 B~100 B~3700", "1 of 2, 1 failed;"},
    {"an automatic rollback", "A+0 B~100 B!700 B<720 B<730 A~800 A+801",
     "1 of 2, 1 failed; restore 620"},
    {"a rollback of a ready change", "A+0 B+100 A~400 A+410 B+500",
     "4 of 4, 1 failed; restore 310"},
    {"a return after more than a day", "A+0 B+100 A+90000", "3 of 3, 0 failed;"},
    {"withdrawn while awaiting approval", "A+0 B~100 B=101 A~9000 A+9001", "1 of 1, 0 failed;"},
    {"approved late", "A+0 B=100 B~9000 B+9010@50", "2 of 2, 0 failed; lead 8960"},
    {"older than the recording", "A+5000@-999 B+6000@-999 C+7000@6990",
     "2 of 2, 0 failed; lead 10"},
    {"a stale annotation", "A+10@1 B+500@1", "2 of 2, 0 failed; lead 9"},
    {"an older commit", "A+10@1 B+200000@-5000", "2 of 2, 0 failed; lead 9"},
    {"a commit from the future", "A+10@99999 B+20@15", "2 of 2, 0 failed; lead 5"},
    {"an ancient commit", "A+10@-99999999", "1 of 1, 0 failed;"},
    {"a clock that is set back", "A+0 B~100 B!200 A+-5000", "2 of 3, 1 failed;"},
};

static void play(const char *steps, struct tt_buf *out)
{
    static const char phases[] = "+~=!<";
    int64_t tracker[TT_KPI_TRACKER_COUNT] = {0}, deployed = 0, changes = 0, failed = 0;
    TT_AUTO_BUF struct tt_buf samples;
    tt_buf_init(&samples, 1024);
    for (char *end; *steps != '\0'; steps = end + (*end == ' ')) {
        struct tt_kpi_observation seen = {
            .identity = 1,
            .fingerprint = steps[0],
            .phase = (enum tt_kpi_phase)(strcspn(phases, (const char[]){steps[1], '\0'})),
            .created_ms = START_MS};
        seen.since_ms = seen.at_ms = START_MS + 1000 * strtol(steps + 2, &end, 10);
        if (*end == '@') {
            seen.commit = seen.commit_ms = START_MS + 1000 * strtol(end + 1, &end, 10);
        }
        for (int i = 0; i < 2; i++) { /* a new leader sees the same state again */
            struct tt_kpi_outcome outcome = tt_kpi_advance(tracker, &seen);
            deployed += outcome.deployed;
            changes += outcome.changes;
            failed += outcome.failed + (outcome.reverted_ms != 0);
            if (outcome.lead_ms >= 0) {
                tt_buf_printf(&samples, " lead %d", (int)(outcome.lead_ms / 1000));
            }
            if (outcome.restore_ms >= 0) {
                tt_buf_printf(&samples, " restore %d", (int)(outcome.restore_ms / 1000));
            }
        }
    }
    tt_buf_printf(out, "%d of %d, %d failed;%.*s", (int)deployed, (int)changes, (int)failed,
                  TT_STR_ARG(tt_buf_view(&samples)));
}

static void test_sequences(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        TT_AUTO_BUF struct tt_buf out;
        tt_buf_init(&out, 1024);
        play(CASES[i].steps, &out);
        if (strcmp(out.ptr, CASES[i].golden) != 0) {
            fail_msg("%s: %s", CASES[i].name, out.ptr);
        }
    }
}

/* Observes an object that is written with ' for ". */
static struct tt_kpi_observation observe(enum tt_kpi_source source, const char *json)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    char *text = tt_arena_strndup(arena, json, strlen(json));
    yyjson_doc *doc;
    assert_non_null(text);
    for (char *c = text; (c = strchr(c, '\'')) != NULL;) {
        *c = '"';
    }
    assert_int_equal(tt_json_read(arena, tt_str_c(text), &doc, NULL), TT_OK);
    return tt_kpi_observe(source, yyjson_doc_get_root(doc));
}

static int64_t fingerprint(const char *json)
{
    return observe(TT_KPI_STACK, json).fingerprint;
}

static void test_only_a_new_version_changes_the_fingerprint(void **state)
{
    (void)state;
    int64_t one = fingerprint("{'spec':{'a':'v1','b':['v2','x'],'c':{'replicas':1}}}");
    assert_int_equal(one,
                     fingerprint("{'spec':{'b':['v2','x'],'a':'v1','attempt':2,'c':{"
                                 "'replicas':5,'d':{'kubectl.kubernetes.io/restartedAt':''}}}}"));
    assert_int_not_equal(one, fingerprint("{'spec':{'a':'v2','b':['v1','x']}}"));
    assert_int_not_equal(one, fingerprint("{'spec':{'a':'v1','b':['x','v2']}}"));
    assert_int_not_equal(fingerprint("{'spec':{'a':true}}"), fingerprint("{'spec':{'a':false}}"));
    assert_int_equal(fingerprint("{'metadata':{'annotations':{'infra.tutti.dev/stack':'a/b'}}}"),
                     0);
}

static void test_phases_and_availability(void **state)
{
    (void)state;
    static const struct {
        enum tt_kpi_source source;
        const char *json;
        enum tt_kpi_phase phase;
        enum tt_kpi_availability availability;
    } cases[] = {
        {TT_KPI_DEPLOYMENT, "{'spec':{'replicas':0}}", TT_KPI_HELD, TT_KPI_UNMEASURED},
        {TT_KPI_DEPLOYMENT,
         "{'spec':{'replicas':2},'status':{'readyReplicas':1,'conditions':[{'type':'Progressing',"
         "'reason':'ProgressDeadlineExceeded'}]}}",
         TT_KPI_BROKEN, TT_KPI_UP},
        {TT_KPI_DAEMON_SET, "{'status':{'desiredNumberScheduled':1}}", TT_KPI_ROLLING, TT_KPI_DOWN},
        {TT_KPI_STACK,
         "{'metadata':{'generation':2},'status':{'observedGeneration':1,"
         "'lastReadyGeneration':1,'conditions':[{'type':'Ready','status':'True'}]}}",
         TT_KPI_ROLLING, TT_KPI_UNMEASURED},
        {TT_KPI_STACK,
         "{'metadata':{'generation':2},'status':{'observedGeneration':2,"
         "'failedGeneration':2,'conditions':[{'type':'Ready','reason':'RolledBack'}]}}",
         TT_KPI_ROLLED_BACK, TT_KPI_UNMEASURED},
        {TT_KPI_PLACEMENT, "{'status':{'replicas':2,'readyReplicas':1}}", 0, TT_KPI_UP},
        {TT_KPI_PLACEMENT, "{'status':{'replicas':2,'readyReplicas':2,'unreachableSites':[{}]}}", 0,
         TT_KPI_UNMEASURED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct tt_kpi_observation seen = observe(cases[i].source, cases[i].json);
        assert_int_equal(seen.phase, cases[i].phase);
        assert_int_equal(seen.availability, cases[i].availability);
    }
    assert_int_equal(
        observe(TT_KPI_STACK, "{'metadata':{'annotations':{'tutti.dev/commit-time':'now'}}}")
            .commit_ms,
        0);
}

static void test_medians(void **state)
{
    (void)state;
    struct tt_kpi_histogram histogram = {0};
    double median = 0;
    assert_int_equal(tt_kpi_histogram_median(&histogram, &median), 0);
    tt_kpi_histogram_observe(&histogram, 0);
    tt_kpi_histogram_observe(&histogram, 1234);
    tt_kpi_histogram_observe(&histogram, UINT64_MAX);
    assert_int_equal(tt_kpi_histogram_median(&histogram, &median), 3);
    assert_int_equal(median, 1234);
    for (uint64_t ms = 1; ms <= 100000; ms++) {
        tt_kpi_histogram_observe(&histogram, ms);
    }
    assert_int_equal(tt_kpi_histogram_median(&histogram, &median), 100003);
    assert_in_range(median, 50000 * 7 / 8, 50000 * 9 / 8);
}

static void test_targets(void **state)
{
    (void)state;
    double value;
    assert_true(tt_kpi_target_parse(TT_KPI_PER_DAY, TT_STR("3/week"), &value) && value == 3.0 / 7);
    assert_true(tt_kpi_target_parse(TT_KPI_SECONDS, TT_STR("1h30m"), &value) && value == 5400);
    assert_true(tt_kpi_target_parse(TT_KPI_PERCENT, TT_STR("99.9%"), &value) && value == 99.9);
    const char *const invalid[] = {"", "%", "5", "101%", "-1%", "nan%", "0/day", "1/year", "-1h"};
    for (size_t i = 0; i < 3 * sizeof invalid / sizeof invalid[0]; i++) {
        assert_false(
            tt_kpi_target_parse((enum tt_kpi_unit)(i % 3), tt_str_c(invalid[i / 3]), &value));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sequences),
        cmocka_unit_test(test_only_a_new_version_changes_the_fingerprint),
        cmocka_unit_test(test_phases_and_availability),
        cmocka_unit_test(test_medians),
        cmocka_unit_test(test_targets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
