/* Tests `tuttictl why`: each tests/golden/ctl/why_*.json describes a cluster, {"ask", "objects",
 * "lists"}. The cause chain for the object in "ask" must match why_*.txt. */
#include "ctl/objects/why.h"

#include "base/clock.h"
#include "lib/json/json.h"
#include "model/view/why/why.h"
#include "tests/support/golden.h"

static int get(void *ctx, const struct tt_object_id *id, yyjson_val **ret_object,
               struct tt_err *err)
{
    yyjson_val *object;
    size_t i, n;
    *ret_object = NULL;
    yyjson_arr_foreach(yyjson_obj_get(ctx, "objects"), i, n, object)
    {
        if (tt_str_eq(tt_json_get_str(object, "kind"), id->kind) &&
            tt_str_eq(tt_json_get_str(object, "metadata.name"), id->name)) {
            *ret_object = object;
        }
    }
    return tt_str_eq_c(id->name, "hidden") ? TT_FAIL(err, TT_EFORBIDDEN, "you may not see it")
                                           : TT_OK;
}

static int list(void *ctx, const struct tt_view_list *wanted, yyjson_val **ret_items,
                struct tt_err *err)
{
    TT_AUTO_FREE char *key =
        tt_xasprintf("%.*s %.*s", TT_STR_ARG(wanted->plural), TT_STR_ARG(wanted->fields));
    struct tt_str name = tt_str_trim(tt_str_c(key));
    (void)err;
    *ret_items = yyjson_obj_getn(yyjson_obj_get(ctx, "lists"), name.ptr, name.len);
    return TT_OK;
}

static int explain(const char *name, struct tt_buf *text)
{
    struct tt_err err;
    yyjson_doc *doc = golden_json("ctl", name);
    yyjson_val *root = yyjson_doc_get_root(doc);
    TT_AUTO(tt_registry) registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    struct tt_view_reader reader = {.get = get, .list = list, .ctx = root, .kinds = kinds};
    const struct tt_object_id id = {TT_STR(""), tt_json_get_str(root, "ask.kind"),
                                    tt_json_get_str(root, "ask.ns"),
                                    tt_json_get_str(root, "ask.name")};
    assert_true(tt_time_parse(TT_STR("2026-12-23T12:00:00Z"), &reader.now_ms));
    tt_err_init(&err);
    tt_buf_init(text, GOLDEN_SIZE_MAX);
    int r = tt_why_write(&reader, &id, false, text, &err);
    yyjson_doc *why = yyjson_read(text->ptr, text->len, YYJSON_READ_NUMBER_AS_RAW);
    tt_buf_reset(text);
    ctl_why_format(yyjson_doc_get_root(why), reader.now_ms, text);
    yyjson_doc_free(why);
    yyjson_doc_free(doc);
    return r;
}

static void assert_golden(const char *name)
{
    struct tt_buf text;
    assert_int_equal(explain(name, &text), TT_OK);
    golden_assert("ctl", name, &text);
    tt_buf_fini(&text);
}

static void stack_is_traced_to_unschedulable_pod(void **state)
{
    (void)state;
    assert_golden("why_stack");
}

static void uncreated_object_shows_stack_dependency(void **state)
{
    (void)state;
    assert_golden("why_waiting");
}

static void crashed_container_shows_termination_reason(void **state)
{
    (void)state;
    assert_golden("why_crash");
}

static void statefulsets_and_jobs_are_traced_to_pods(void **state)
{
    (void)state;
    assert_golden("why_statefulset");
    assert_golden("why_job");
}

static void pool_is_traced_to_blocked_server(void **state)
{
    (void)state;
    assert_golden("why_pool");
    assert_golden("why_pool_name");
}

static void a_claim_without_a_volume_waits(void **state)
{
    (void)state;
    assert_golden("why_claim");
}

static void forbidden_object_ends_chain(void **state)
{
    (void)state;
    assert_golden("why_hidden");
}

static void unmanaged_missing_object_is_not_found(void **state)
{
    struct tt_buf text;
    (void)state;
    assert_int_equal(explain("why_nothing", &text), TT_ENOTFOUND);
    tt_buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(stack_is_traced_to_unschedulable_pod),
        cmocka_unit_test(uncreated_object_shows_stack_dependency),
        cmocka_unit_test(crashed_container_shows_termination_reason),
        cmocka_unit_test(statefulsets_and_jobs_are_traced_to_pods),
        cmocka_unit_test(pool_is_traced_to_blocked_server),
        cmocka_unit_test(a_claim_without_a_volume_waits),
        cmocka_unit_test(forbidden_object_ends_chain),
        cmocka_unit_test(unmanaged_missing_object_is_not_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
