/* Tests parsing and matching of label and field selectors. */
#include "tests/unit/model/fixture.h"

#include "model/object/selector.h"
#include "model/schema/registry.h"

static yyjson_val *read_json(struct fixture *f, const char *text)
{
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(f->arena, tt_str_c(text), &doc, &f->err), TT_OK);
    return yyjson_doc_get_root(doc);
}

static bool labels_match(struct fixture *f, const char *selector, const char *labels)
{
    const struct tt_label_selector *parsed = NULL;
    int r = tt_label_selector_parse(f->arena, tt_str_c(selector), &parsed, &f->err);
    if (r < 0) {
        print_error("%s: %s\n", selector, tt_err_cause(&f->err));
    }
    assert_int_equal(r, TT_OK);
    yyjson_val *val = read_json(f, labels);
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(tt_json_mutable(f->arena, val, &doc, &f->err), TT_OK);
    bool match = tt_label_selector_imatch(parsed, val);
    assert_int_equal(match, tt_label_selector_match(parsed, yyjson_mut_doc_get_root(doc)));
    return match;
}

static void label_selectors_match(void **state)
{
    struct fixture *f = *state;
    const char *labels = "{\"app\":\"web\",\"tier\":\"front\",\"a.b/c\":\"\"}";
    assert_true(labels_match(f, "", labels));
    assert_true(labels_match(f, "app=web", labels));
    assert_true(labels_match(f, "app==web , tier in (back,front)", labels));
    assert_false(labels_match(f, "app=web,tier!=front", labels));
    assert_true(labels_match(f, "tier notin (back, side),!gone", labels));
    assert_true(labels_match(f, "gone!=x", labels));
    assert_true(labels_match(f, "gone notin (x)", labels));
    assert_false(labels_match(f, "gone in (x)", labels));
    assert_true(labels_match(f, "a.b/c", labels));
    assert_true(labels_match(f, "a.b/c=", labels));
    assert_false(labels_match(f, "!app", labels));
    assert_false(labels_match(f, "app", "{}"));
    assert_true(labels_match(f, "tier in (front,z,y,,a,b),a.b/c in (z,y,x,w,)", labels));
    assert_true(labels_match(f, "tier notin (fron,z,fronts,,a,b),gone notin (z,y,x,w,)", labels));
    assert_false(labels_match(f, "tier notin (z,y,x,w,v,front)", labels));
}

static void the_first_of_repeated_labels_counts(void **state)
{
    const char *labels = "{\"a\":\"1\",\"a\":\"2\"}";
    assert_true(labels_match(*state, "a=1", labels));
    assert_true(
        labels_match(*state, "a=1,!b,!c,!d,!e,!f,!g,!h,!i,!j,!k,!l,!m,!n,!o,!p,!q,!r", labels));
}

/* Compares every three requirements of one key with their separate results, in a short and in a
 * long selector. */
static void requirements_of_one_key_are_merged(void **state)
{
    static const char *const terms[] = {"a",
                                        "!a",
                                        "a=1",
                                        "a!=1",
                                        "a!=",
                                        "a in (2,1)",
                                        "a notin (2,3)",
                                        "a in (6,5,4,3,2,)",
                                        "a notin (9,8,7,6,5,4)"};
    static const char *const objects[] = {"{}", "{\"a\":\"\"}", "{\"a\":\"1\"}", "{\"a\":\"2\"}",
                                          "{\"a\":\"4\"}"};
    static const char *const rests[] = {"", ",!b,!c,!d,!e,!f,!g,!h,!i,!j,!k,!l,!m,!n,!o,!p,!q,!r"};
    enum { TERMS = sizeof terms / sizeof terms[0] };
    struct fixture *f = *state;
    for (size_t i = 0; i < (size_t)TERMS * TERMS * TERMS * 2; i++) {
        const char *a = terms[i % TERMS], *b = terms[i / TERMS % TERMS],
                   *c = terms[i / TERMS / TERMS % TERMS];
        TT_AUTO_FREE char *text =
            tt_xasprintf("%s,%s,%s%s", a, b, c, rests[i / TERMS / TERMS / TERMS]);
        for (size_t n = 0; n < sizeof objects / sizeof objects[0]; n++) {
            const char *labels = objects[n];
            assert_int_equal(labels_match(f, text, labels), labels_match(f, a, labels) &&
                                                                labels_match(f, b, labels) &&
                                                                labels_match(f, c, labels));
            tt_arena_reset(f->arena);
        }
    }
}

static void bad_label_selectors_are_rejected(void **state)
{
    static const char *const bad[] = {"=",          "a=b,",    "a in b", "a in (b", "a b",
                                      "a in (b) c", "a b/c=d", "-a=b",   "a=-b",    "a>1",
                                      "!",          "a/b/c=d", ",",      "a=b c"};
    struct fixture *f = *state;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        const struct tt_label_selector *parsed = NULL;
        int r = tt_label_selector_parse(f->arena, tt_str_c(bad[i]), &parsed, &f->err);
        if (r != TT_EBADREQUEST) {
            print_error("%s gives %d\n", bad[i], r);
        }
        assert_int_equal(r, TT_EBADREQUEST);
    }
}

static void selectors_of_objects_match(void **state)
{
    struct fixture *f = *state;
    const struct tt_label_selector *parsed = NULL;
    yyjson_val *value =
        read_json(f, "{\"matchLabels\":{\"app\":\"web\"},\"matchExpressions\":[{\"key\":\"tier\","
                     "\"operator\":\"NotIn\",\"values\":[\"back\"]},{\"key\":\"x\",\"operator\":"
                     "\"DoesNotExist\"}]}");
    assert_int_equal(tt_label_selector_ifrom(f->arena, value, &parsed, &f->err), TT_OK);
    assert_false(tt_label_selector_empty(parsed));
    assert_true(tt_label_selector_imatch(parsed, read_json(f, "{\"app\":\"web\"}")));
    assert_false(
        tt_label_selector_imatch(parsed, read_json(f, "{\"app\":\"web\",\"tier\":\"back\"}")));
    assert_false(tt_label_selector_imatch(parsed, read_json(f, "{\"app\":\"web\",\"x\":\"\"}")));
    assert_int_equal(tt_label_selector_ifrom(f->arena, NULL, &parsed, &f->err), TT_OK);
    assert_false(tt_label_selector_imatch(parsed, read_json(f, "{}")));
    assert_int_equal(tt_label_selector_ifrom(f->arena, read_json(f, "{}"), &parsed, &f->err),
                     TT_OK);
    assert_true(tt_label_selector_empty(parsed));
}

static bool fields_match(struct fixture *f, const char *selector, const char *object)
{
    const struct tt_kind *pod = tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("Pod"));
    const struct tt_field_selector *parsed = NULL;
    assert_int_equal(tt_field_selector_parse(f->arena, tt_str_c(selector), &parsed, &f->err),
                     TT_OK);
    assert_int_equal(tt_field_selector_check(parsed, pod, &f->err), TT_OK);
    return tt_field_selector_match(parsed, read_json(f, object));
}

static void field_selectors_match(void **state)
{
    struct fixture *f = *state;
    const char *pod = "{\"metadata\":{\"name\":\"a,b\"},\"spec\":{\"nodeName\":\"n1\"},"
                      "\"status\":{\"phase\":\"Running\"}}";
    assert_true(fields_match(f, "spec.nodeName=n1,status.phase!=Pending", pod));
    assert_true(fields_match(f, "metadata.name==a\\,b", pod));
    assert_false(fields_match(f, "spec.nodeName=", pod));
    assert_true(fields_match(f, "spec.nodeName!=a,status.phase=Running,spec.nodeName=n1", pod));
    assert_false(fields_match(f, "spec.nodeName!=a,status.phase!=x,spec.nodeName!=n1", pod));
    assert_true(fields_match(f, "spec.nodeName=", "{}"));
    assert_true(fields_match(f, "spec.hostNetwork=false", "{}"));
    assert_false(fields_match(f, "spec.hostNetwork=true", "{}"));
}

static void a_single_name_is_recognised(void **state)
{
    struct fixture *f = *state;
    const struct tt_field_selector *parsed = NULL;
    struct tt_str name;
    assert_int_equal(tt_field_selector_parse(f->arena, TT_STR("metadata.name=x"), &parsed, &f->err),
                     TT_OK);
    assert_true(tt_field_selector_exact(parsed, "metadata.name", &name));
    assert_true(tt_str_eq_c(name, "x"));
    assert_int_equal(
        tt_field_selector_parse(f->arena, TT_STR("metadata.name!=x"), &parsed, &f->err), TT_OK);
    assert_false(tt_field_selector_exact(parsed, "metadata.name", &name));
}

static void unknown_fields_and_bad_syntax_are_rejected(void **state)
{
    struct fixture *f = *state;
    const struct tt_kind *pod = tt_kinds_kind(f->kinds, TT_STR("v1"), TT_STR("Pod"));
    static const char *const bad[] = {"spec.nodeName", "metadata.name=a=b", "metadata.name=a\\x"};
    const struct tt_field_selector *parsed = NULL;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_int_equal(tt_field_selector_parse(f->arena, tt_str_c(bad[i]), &parsed, &f->err),
                         TT_EBADREQUEST);
    }
    assert_int_equal(
        tt_field_selector_parse(f->arena, TT_STR("spec.nodeName=a,spec.foo=x"), &parsed, &f->err),
        TT_OK);
    assert_int_equal(tt_field_selector_check(parsed, pod, &f->err), TT_EBADREQUEST);
}

static void requirement_extends_a_selector(void **state)
{
    struct fixture *f = *state;
    const struct tt_field_selector *parsed = NULL;
    struct tt_str name;
    assert_int_equal(
        tt_field_selector_parse(f->arena, TT_STR("spec.nodeName=n1"), &parsed, &f->err), TT_OK);
    assert_int_equal(
        tt_field_selector_require(f->arena, parsed, "metadata.name", TT_STR("a,b"), &parsed),
        TT_OK);
    assert_true(tt_field_selector_exact(parsed, "metadata.name", &name));
    assert_true(tt_str_eq_c(name, "a,b"));
    assert_true(tt_field_selector_match(
        parsed, read_json(f, "{\"metadata\":{\"name\":\"a,b\"},\"spec\":{\"nodeName\":\"n1\"}}")));
    assert_false(tt_field_selector_match(
        parsed, read_json(f, "{\"metadata\":{\"name\":\"a,b\"},\"spec\":{\"nodeName\":\"n2\"}}")));
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(label_selectors_match),
        T(bad_label_selectors_are_rejected),
        T(selectors_of_objects_match),
        T(field_selectors_match),
        T(a_single_name_is_recognised),
        T(unknown_fields_and_bad_syntax_are_rejected),
        T(requirement_extends_a_selector),
        T(the_first_of_repeated_labels_counts),
        T(requirements_of_one_key_are_merged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
