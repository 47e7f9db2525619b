/* Tests the quota usage of a pod, especially during an in-place resize. */
#include "tests/unit/model/fixture.h"

#include "model/kinds/core/quota_usage.h"

#define CONTAINER(cpu) "{\"resources\":{\"limits\":{\"cpu\":\"" #cpu "\"}}}"
#define POD(spec_a, spec_b, status_a, status_b)                                                    \
    "{\"spec\":{\"containers\":[" CONTAINER(spec_a) "," CONTAINER(                                 \
        spec_b) "]},"                                                                              \
                "\"status\":{\"containerStatuses\":[" CONTAINER(status_a) "," CONTAINER(           \
                    status_b) "]}}"

static uint64_t cores_of(struct fixture *f, const char *pod)
{
    yyjson_doc *doc = NULL;
    struct tt_quantity amount = {.nano = 0};
    assert_int_equal(tt_json_read(f->arena, tt_str_c(pod), &doc, &f->err), TT_OK);
    const struct tt_quota_object object = {
        .group = TT_STR(""), .resource = TT_STR("pods"), .root = yyjson_doc_get_root(doc)};
    tt_quota_amount(TT_STR("limits.cpu"), &object, &amount);
    return (uint64_t)(amount.nano / TT_QUANTITY_ONE);
}

static void each_container_counts_with_its_larger_size(void **state)
{
    assert_int_equal(cores_of(*state, POD(8, 1, 8, 1)), 9);
    assert_int_equal(cores_of(*state, POD(1, 1, 8, 1)), 9);
    assert_int_equal(cores_of(*state, POD(1, 8, 8, 1)), 16);
    assert_int_equal(cores_of(*state, POD(1, 8, 1, 8)), 9);
}

#define HELD(value)                                                                                \
    "{\"metadata\":{\"annotations\":{\"tutti.dev/held-resources\":\"" value "\"}},"                \
    "\"spec\":{\"containers\":[" CONTAINER(1) "," CONTAINER(2) "]}}"

static void held_sizes_count_without_a_status(void **state)
{
    assert_int_equal(cores_of(*state, HELD("a=0/8/0/0,b=0/1/0/0")), 10);
    assert_int_equal(cores_of(*state, HELD("a=9/1/9/9,b=0/4/0/0")), 5);
    assert_int_equal(cores_of(*state, HELD("=/x,,,")), 3);
}

static void cpu_is_rounded_up_as_the_scheduler_reserves_it(void **state)
{
    assert_int_equal(cores_of(*state, POD(0.9981, 1n, 0, 0)), 1);
}

static void fractions_of_a_byte_are_not_rounded(void **state)
{
    struct fixture *f = *state;
    const char *spec = "{\"containers\":[{\"resources\":{\"limits\":{\"memory\":\"1.2Gi\"}}}]}";
    yyjson_doc *doc = NULL;
    struct tt_quantity amount, limit;
    assert_int_equal(tt_json_read(f->arena, tt_str_c(spec), &doc, &f->err), TT_OK);
    assert_true(tt_pod_amount(yyjson_doc_get_root(doc), "limits", TT_STR("memory"), &amount));
    assert_true(tt_quantity_parse(TT_STR("1.2Gi"), &limit));
    assert_int_equal(tt_quantity_cmp(&amount, &limit), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_container_counts_with_its_larger_size, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(cpu_is_rounded_up_as_the_scheduler_reserves_it, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(fractions_of_a_byte_are_not_rounded, setup, teardown),
        cmocka_unit_test_setup_teardown(held_sizes_count_without_a_status, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
