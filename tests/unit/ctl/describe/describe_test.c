/* Tests `tuttictl describe`: each tests/golden/ctl/NAME.json, {"object", "related"}, must render as
 * NAME.txt. Also checks the API path of each kind's related objects. */
#include "ctl/describe/describe.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/clock.h"
#include "lib/json/json.h"
#include "tests/support/golden.h"

enum { TEXT_SIZE_MAX = 1 << 20 };

static void write_page(yyjson_val *root, struct tt_buf *text)
{
    struct ctl_page *page = ctl_page_new();
    struct ctl_description d = {.page = page,
                                .object = yyjson_obj_get(root, "object"),
                                .related = yyjson_obj_get(root, "related")};
    assert_true(tt_time_parse(TT_STR("2026-11-23T12:00:00Z"), &d.now_ms));
    ctl_describe(&d);
    ctl_page_write(page, text);
    ctl_page_free(page);
    assert_true(tt_buf_ok(text));
}

static void assert_golden(const char *name)
{
    struct tt_buf got;
    tt_buf_init(&got, TEXT_SIZE_MAX);
    yyjson_doc *doc = golden_json("ctl", name);
    write_page(yyjson_doc_get_root(doc), &got);
    yyjson_doc_free(doc);
    golden_assert("ctl", name, &got);
    tt_buf_fini(&got);
}

static void a_deployment_shows_its_template_and_its_sets(void **state)
{
    (void)state;
    assert_golden("deployment");
}

static void sets_that_could_not_be_read_are_unknown(void **state)
{
    (void)state;
    assert_golden("deployment_alone");
}

static void a_replicaset_counts_its_own_pods(void **state)
{
    (void)state;
    assert_golden("replicaset");
}

static void pod_shows_container_states(void **state)
{
    (void)state;
    assert_golden("pod");
}

static void deleted_pod_is_terminating(void **state)
{
    (void)state;
    assert_golden("pod_leaving");
}

static void node_shows_allocated_resources(void **state)
{
    (void)state;
    assert_golden("node");
}

static void secrets_are_shown_by_size(void **state)
{
    (void)state;
    assert_golden("secret");
}

static void assert_related(const char *json, const char *expected)
{
    struct tt_buf path;
    tt_buf_init(&path, 4096);
    tt_buf_c(&path, "");
    yyjson_doc *doc = golden_parse(tt_str_c(json));
    ctl_describe_related(yyjson_doc_get_root(doc), &path);
    yyjson_doc_free(doc);
    assert_string_equal(path.ptr != NULL ? path.ptr : "", expected);
    tt_buf_fini(&path);
}

static void related_path_depends_on_kind(void **state)
{
    (void)state;
    assert_related("{\"apiVersion\":\"apps/v1\",\"kind\":\"Deployment\",\"metadata\":{"
                   "\"namespace\":\"shop\"},\"spec\":{\"selector\":{\"matchLabels\":"
                   "{\"a\":\"b\",\"c\":\"d\"}}}}",
                   "/apis/apps/v1/namespaces/shop/replicasets?labelSelector=a%3Db%2Cc%3Dd");
    assert_related("{\"apiVersion\":\"apps/v1\",\"kind\":\"ReplicaSet\",\"metadata\":{"
                   "\"namespace\":\"shop\"},\"spec\":{\"selector\":{\"matchExpressions\":["
                   "{\"key\":\"a\",\"operator\":\"Exists\"}]}}}",
                   "/api/v1/namespaces/shop/pods?labelSelector=a");
    assert_related("{\"apiVersion\":\"v1\",\"kind\":\"Node\",\"metadata\":{\"name\":\"n1\"}}",
                   "/api/v1/pods?fieldSelector=spec.nodeName%3Dn1%2Cstatus.phase%21%3DSucceeded"
                   "%2Cstatus.phase%21%3DFailed");
    assert_related("{\"apiVersion\":\"v1\",\"kind\":\"Pod\"}", "");
    assert_related("{\"apiVersion\":\"other/v1\",\"kind\":\"Node\"}", "");
}

static void section_values_are_aligned(void **state)
{
    (void)state;
    struct ctl_page *page = ctl_page_new();
    struct tt_buf text;
    tt_buf_init(&text, 4096);
    ctl_page_field(page, "A", TT_STR("1\n2"));
    ctl_page_open(page, TT_STR("Longer than all others"), TT_STR(""));
    ctl_page_field(page, "Bcd", TT_STR(""));
    ctl_page_lines(page, TT_STR("  as it is\nx\x1b"));
    ctl_page_close(page);
    ctl_page_open(page, TT_STR("State"), TT_STR("on"));
    ctl_page_close(page);
    ctl_page_write(page, &text);
    assert_string_equal(text.ptr, "A:      1\n"
                                  "        2\n"
                                  "Longer than all others:\n"
                                  "  Bcd:  <none>\n"
                                  "    as it is\n"
                                  "  x?\n"
                                  "State:  on\n");
    ctl_page_free(page);
    tt_buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_deployment_shows_its_template_and_its_sets),
        cmocka_unit_test(sets_that_could_not_be_read_are_unknown),
        cmocka_unit_test(a_replicaset_counts_its_own_pods),
        cmocka_unit_test(pod_shows_container_states),
        cmocka_unit_test(deleted_pod_is_terminating),
        cmocka_unit_test(node_shows_allocated_resources),
        cmocka_unit_test(secrets_are_shown_by_size),
        cmocka_unit_test(related_path_depends_on_kind),
        cmocka_unit_test(section_values_are_aligned),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
