/* Plans two Stacks in the namespace "a", whose responses the test chooses, and one in "b". */
#include "ctl/cluster/resume_stacks.h"

#include "ctl/common/listing.h"
#include "ctl/stack/plan.h"
#include "tests/support/golden.h"

#define STACK(ns) "{\"metadata\":{\"namespace\":\"" ns "\",\"name\":\"s\"}}"

struct fixture {
    size_t change_count; /* for each Stack in "a" */
    uint64_t delay_ms;
    const char *fields; /* added to each change; may be NULL */
    bool has_delivery;  /* in "a" */
    size_t serial;
    struct ctl_resume_stacks plan; /* its session points to the fixture */
};

/* NOLINTBEGIN: the linker determines the names */
__typeof__(ctl_list_pages) __wrap_ctl_list_pages;
__typeof__(ctl_plan_fetch) __wrap_ctl_plan_fetch;
/* NOLINTEND */

int __wrap_ctl_list_pages(struct ctl_session *session, const struct ctl_listing *listing,
                          struct tt_err *err)
{
    static const char page[] = "{\"items\":[" STACK("a") "," STACK("a") "," STACK("b") "]}";
    yyjson_doc *doc = yyjson_read(page, sizeof page - 1, 0);
    (void)session;
    int r = listing->page(listing->ctx, yyjson_doc_get_root(doc), err);
    yyjson_doc_free(doc);
    return r;
}

int __wrap_ctl_plan_fetch(struct ctl_session *session, const struct ctl_plan_request *request,
                          struct ctl_response *ret, struct tt_err *err)
{
    struct fixture *fixture = (void *)session;
    bool is_a = tt_str_eq_c(request->ns, "a");
    (void)err;
    assert_true(request->skips_previews);
    fixture->plan.ns_start_ms -= is_a ? fixture->delay_ms : 0;
    tt_buf_init(&ret->body, 4 << 20);
    tt_buf_c(&ret->body, "{\"changes\":[");
    for (size_t i = 0; i < (is_a ? fixture->change_count : 1); i++) {
        tt_buf_printf(&ret->body, "%s{%s\"action\":\"%s\",\"stack\":\"s\",\"name\":\"n%zu\"}",
                      i > 0 ? "," : "", fixture->fields != NULL ? fixture->fields : "",
                      is_a ? "update" : "delete", fixture->serial++);
    }
    tt_buf_c(&ret->body, "]}");
    ret->doc = yyjson_read(ret->body.ptr, ret->body.len, 0);
    return TT_OK;
}

/* Checks the rows of "a", and that the deletion in "b" is listed. */
static void assert_rows(struct fixture fixture, size_t change_count, size_t unplanned_count)
{
    struct ctl_resume_stacks *plan = &fixture.plan;
    *plan = (struct ctl_resume_stacks){.session = (void *)&fixture,
                                       .deletions = ctl_table_new(4),
                                       .changes = ctl_table_new(4),
                                       .unplanned = ctl_table_new(4),
                                       .withheld = ctl_table_new(4),
                                       .listed = tt_map_new(CTL_TABLE_ROWS_MAX, NULL)};
    yyjson_doc *delivered = yyjson_read(STACK("a"), strlen(STACK("a")), 0);
    ctl_resume_record_delivered(plan->listed,
                                fixture.has_delivery ? yyjson_doc_get_root(delivered) : NULL);
    yyjson_doc_free(delivered);
    assert_int_equal(ctl_resume_add_stacks(plan, NULL), TT_OK);
    assert_int_equal(ctl_table_row_count(plan->changes), change_count);
    assert_int_equal(ctl_table_row_count(plan->unplanned), unplanned_count);
    assert_int_equal(ctl_table_row_count(plan->deletions), 1);
    assert_int_equal(ctl_table_row_count(plan->withheld), fixture.has_delivery);
    ctl_table_free(plan->withheld);
    ctl_table_free(plan->deletions);
    ctl_table_free(plan->changes);
    ctl_table_free(plan->unplanned);
    tt_map_free(plan->listed);
}

static void changes_are_limited_per_namespace(void **state)
{
    (void)state;
    assert_rows((struct fixture){.change_count = 10000}, 20000, 0);
    assert_rows((struct fixture){.change_count = 10001}, 20000, 1);
}

static void time_is_limited_per_namespace(void **state)
{
    (void)state;
    assert_rows((struct fixture){.change_count = 1, .delay_ms = 5001}, 1, 1);
}

static void unplanned_stack_beside_a_placed_object_counts_as_withheld(void **state)
{
    (void)state;
    assert_rows((struct fixture){.change_count = 1, .delay_ms = 5001, .has_delivery = true}, 1, 1);
}

static void update_without_a_preview_is_not_planned(void **state)
{
    (void)state;
    assert_rows((struct fixture){.change_count = 1, .fields = "\"previewMissing\":true,"}, 0, 2);
    assert_rows((struct fixture){.change_count = 1, .fields = "\"why\":\"cannot preview\","}, 2, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(changes_are_limited_per_namespace),
        cmocka_unit_test(time_is_limited_per_namespace),
        cmocka_unit_test(unplanned_stack_beside_a_placed_object_counts_as_withheld),
        cmocka_unit_test(update_without_a_preview_is_not_planned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
