/* Tests that one namespace cannot make a report on the whole cluster exceed its limits. */
#include "model/cost/report.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#define START_MS UINT64_C(1799020800000) /* 2027-01-04T00:00:00Z */
enum { DAYS = 30, OUTPUT_SIZE_MAX = 1 << 20 };

/* The volumes of a namespace. Each has 2 KiB of labels, and has cost 1 per hour since START_MS. */
struct volumes {
    const char *ns; /* NULL ends a list */
    int count;
};

static int add_accounts(struct tt_report *report, const struct tt_report_query *query, void *ctx,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 8192);
    int r = TT_OK;
    for (const struct volumes *v = ctx; v->ns != NULL; v++) {
        bool is_in_range = query->ns.len == 0 || tt_str_eq_c(query->ns, v->ns);
        for (int i = 0; r == TT_OK && is_in_range && i < v->count; i++) {
            tt_buf_reset(&row);
            tt_buf_printf(&row,
                          "{\"namespace\":\"%s\",\"kind\":\"Claim\",\"name\":\"v%d\",\"class\":"
                          "\"Volume\",\"labels\":{\"a\":\"%02048d\"},\"since\":%llu,\"running\":1,"
                          "\"baseline\":2,\"rate\":1000000000,\"decision\":\"Schedule/s\"}",
                          v->ns, i, i, (unsigned long long)START_MS);
            r = tt_report_add(report, tt_buf_view(&row), err);
        }
    }
    return r;
}

struct fixture {
    struct tt_prices *prices;
    struct tt_buf text;
    struct tt_report_output output;
};

static int setup(void **state)
{
    struct fixture *f = *state = TT_NEW(struct fixture);
    f->prices = tt_prices_new();
    tt_buf_init(&f->text, OUTPUT_SIZE_MAX);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_prices_free(f->prices);
    tt_buf_fini(&f->text);
    tt_free(f);
    return 0;
}

/* Renders a report, and one by day as a FOCUS export. */
static int render(struct fixture *f, struct tt_report_query query, struct volumes *volumes)
{
    query.to_ms = query.now_ms = START_MS + DAYS * TT_DAY_MS;
    query.prices = f->prices;
    f->output = (struct tt_report_output){
        .text = &f->text, .is_focus = query.by == TT_REPORT_BY_DAY, .account_id = TT_STR("c")};
    return tt_report_render(&query, add_accounts, volumes, &f->output, NULL);
}

static void expect(const struct fixture *f, const char *part)
{
    if (strstr(f->text.ptr, part) == NULL) {
        fail_msg("the report lacks %s", part);
    }
}

static void expect_only_big_summarized(const struct fixture *f)
{
    assert_int_equal(f->output.summarized_count, 1);
    assert_string_equal(f->output.summarized[0], "big");
}

static void report_that_fits_lists_every_target(void **state)
{
    struct fixture *f = *state;
    struct volumes volumes[] = {{"a", 1}, {"big", 10}, {NULL, 0}};
    assert_int_equal(render(f, (struct tt_report_query){.by = TT_REPORT_BY_DAY}, volumes), TT_OK);
    assert_int_equal(f->output.summarized_count, 0);
    expect(f, ",big/Claim/v9,");
}

static void export_summarizes_the_namespace_that_overflows_it(void **state)
{
    struct fixture *f = *state;
    struct volumes volumes[] = {{"a", 2}, {"big", 20}, {"z", 2}, {NULL, 0}};
    assert_int_equal(render(f, (struct tt_report_query){.by = TT_REPORT_BY_DAY}, volumes), TT_OK);
    expect_only_big_summarized(f);
    expect(f, ",a/Claim/v1,");
    expect(f, ",z/Claim/v1,");
    expect(f, "\n,480.000000000,");
    expect(f, ",big/Volume/(summarized),");
    expect(f, ",big,big,{}\n");
}

/* 140 targets have more than the 100,000 groups of a report. */
static void report_by_hour_keeps_its_totals(void **state)
{
    struct fixture *f = *state;
    struct volumes volumes[] = {{"a", 1}, {"big", 140}, {"z", 1}, {NULL, 0}};
    const struct tt_report_query query = {.by = TT_REPORT_BY_HOUR, .is_savings = true};
    assert_int_equal(render(f, query, volumes), TT_OK);
    expect_only_big_summarized(f);
    expect(f, "\"namespace\":\"z\",\"start\":\"2027-01-04T01:00:00Z\"");
    expect(f, "\"total\":{\"cost\":102240.000000000,\"baselineCost\":204480.000000000");
}

static void report_by_target_lists_other_namespaces(void **state)
{
    struct fixture *f = *state;
    struct volumes volumes[] = {{"big", 20}, {"z", 1}, {NULL, 0}};
    const struct tt_report_query query = {.by = TT_REPORT_BY_TARGET};
    tt_buf_fini(&f->text);
    tt_buf_init(&f->text, 2048);
    assert_int_equal(render(f, query, volumes), TT_OK);
    expect_only_big_summarized(f);
    expect(f, "\"Volume/(summarized)\",\"namespace\":\"big\",\"cost\":14400.000000000");
    expect(f, "\"Claim/v0\",\"namespace\":\"z\",\"cost\":720.000000000");
}

static void namespace_is_not_summarized_in_its_own_report(void **state)
{
    struct volumes volumes[] = {{"big", 20}, {NULL, 0}};
    const struct tt_report_query query = {.ns = TT_STR("big"), .by = TT_REPORT_BY_DAY};
    assert_int_equal(render(*state, query, volumes), TT_ETOOLARGE);
}

static void report_with_many_large_namespaces_fails(void **state)
{
    struct volumes volumes[] = {{"a", 14}, {"b", 14}, {"c", 14}, {"d", 14}, {"e", 14}, {NULL, 0}};
    const struct tt_report_query query = {.by = TT_REPORT_BY_DAY};
    assert_int_equal(render(*state, query, volumes), TT_ETOOLARGE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(report_that_fits_lists_every_target),
        TEST(export_summarizes_the_namespace_that_overflows_it),
        TEST(report_by_hour_keeps_its_totals),
        TEST(report_by_target_lists_other_namespaces),
        TEST(namespace_is_not_summarized_in_its_own_report),
        TEST(report_with_many_large_namespaces_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
