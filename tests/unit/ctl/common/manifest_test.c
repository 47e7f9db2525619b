/* Tests manifest parsing: document splitting, line numbers, scalars and malicious input. */
#include "ctl/common/manifest.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#define OBJECT "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"

struct fixture {
    struct ctl_manifest manifest;
    struct tt_err err;
};

static int setup(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    ctl_manifest_init(&fixture->manifest);
    tt_err_init(&fixture->err);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    ctl_manifest_fini(&fixture->manifest);
    tt_free(fixture);
    return 0;
}

static int parse(struct fixture *fixture, const char *text)
{
    return ctl_manifest_parse(&fixture->manifest, tt_str_c(text), "f.yaml", &fixture->err);
}

/* Asserts that the manifest's only object, written as compact JSON, equals `json`. */
static void assert_object(struct fixture *fixture, const char *json)
{
    struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    assert_int_equal(fixture->manifest.count, 1);
    tt_json_mut_write(&text, fixture->manifest.items[0].root);
    bool same = tt_str_eq_c(tt_buf_view(&text), json);
    if (!same) {
        print_message("got %s\n", text.ptr);
    }
    tt_buf_fini(&text);
    assert_true(same);
}

static void assert_rejected(struct fixture *fixture, const char *text, const char *why)
{
    assert_int_not_equal(parse(fixture, text), TT_OK);
    if (strstr(tt_err_cause(&fixture->err), why) == NULL) {
        print_message("got %s\n", tt_err_cause(&fixture->err));
    }
    assert_non_null(strstr(tt_err_cause(&fixture->err), why));
}

static void documents_are_split_and_know_their_lines(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, "# comment\n" OBJECT "---\n---\n" OBJECT "data:\n  k: v\n"), 0);
    assert_int_equal(fixture->manifest.count, 2);
    assert_int_equal(fixture->manifest.items[0].line, 2);
    assert_int_equal(fixture->manifest.items[1].line, 7);
    assert_int_equal(ctl_object_line(&fixture->manifest.items[1], TT_STR("data.k")), 11);
}

static void a_field_that_is_missing_has_the_line_of_its_nearest_parent(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n"
                                    "  - name: a\n  - name: b\n    image: x\n"),
                     0);
    const struct ctl_object *object = &fixture->manifest.items[0];
    assert_int_equal(ctl_object_line(object, TT_STR("spec.containers[1].image")), 7);
    assert_int_equal(ctl_object_line(object, TT_STR("spec.containers[1].nope")), 6);
    assert_int_equal(ctl_object_line(object, TT_STR("spec.containers[9]")), 4);
    assert_int_equal(ctl_object_line(object, TT_STR("")), 1);
}

static void plain_scalars_are_typed_as_in_kubernetes(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, "apiVersion: v1\nkind: X\na: 0644\nb: 0x1F\nc: 1.50\nd: ~\n"
                                    "e: TRUE\nf: '5'\ng: !!str 5\nh: 9007199254740993\ni: +1\n"
                                    "j: 1.2.3\nk: 2001-12-14\nl:\nm: 0o17\no: yy\n"),
                     0);
    assert_object(fixture, "{\"apiVersion\":\"v1\",\"kind\":\"X\",\"a\":420,\"b\":31,\"c\":1.50,"
                           "\"d\":null,\"e\":true,\"f\":\"5\",\"g\":\"5\",\"h\":9007199254740993,"
                           "\"i\":1,\"j\":\"1.2.3\",\"k\":\"2001-12-14\",\"l\":null,\"m\":15,"
                           "\"o\":\"yy\"}");
}

/* How kubectl 1.32 reads each plain scalar as a value and as a key. NULL means that kubectl rejects
 * it. */
static const struct {
    const char *text, *value, *key;
} readings[] = {
    {"yes", "true", "true"},
    {"y", "true", "true"},
    {"N", "false", "false"},
    {"off", "false", "false"},
    {"true", "true", "true"},
    {"TRUE", "true", "true"},
    {"~", "null", NULL},
    {"null", "null", NULL},
    {"1_000", "1000", "1000"},
    {"0x_1F", "31", "31"},
    {"1_0.5", "10.5", "10.5"},
    {"1_", "1", "1"},
    {"0b11", "3", "3"},
    {"-0b1", "-1", "-1"},
    {"0o17", "15", "15"},
    {"017", "15", "15"},
    {"-017", "-15", "-15"},
    {"+017", "15", "15"},
    {"0x1F", "31", "31"},
    {"-0x1F", "-31", "-31"},
    {"08", "8", "8"},
    {"1.0", "1", "1"},
    {"1.5", "1.5", "1.5"},
    {"1.50", "1.5", "1.5"},
    {"1.23456789", "1.23456789", "1.2345679"},
    {"1e3", "1000", "1000"},
    {".5", "0.5", "0.5"},
    {"5.", "5", "5"},
    {"+1", "1", "1"},
    {"-1", "-1", "-1"},
    {"8080", "8080", "8080"},
    {"00", "0", "0"},
    {"-0", "0", "0"},
    {"1:30", "\"1:30\"", "1:30"},
    {"2001-01-01", "\"2001-01-01\"", "2001-01-01"},
    {"_1", "\"_1\"", "_1"},
    {"=", "\"=\"", "="},
    {"1e", "\"1e\"", "1e"},
    {"e1", "\"e1\"", "e1"},
    {"1e400", "\"1e400\"", "1e400"},
};

static bool same_value(yyjson_mut_val *actual, const char *json)
{
    yyjson_doc *doc = yyjson_read(json, strlen(json), 0);
    yyjson_val *expected = yyjson_doc_get_root(doc);
    double number = 0;
    bool same = yyjson_is_num(expected)
                    ? tt_json_to_double(actual, &number) && !(number < yyjson_get_num(expected)) &&
                          !(number > yyjson_get_num(expected))
                : yyjson_is_str(expected)
                    ? tt_str_eq_c(tt_json_mut_str_of(actual), yyjson_get_str(expected))
                    : yyjson_mut_get_type(actual) == yyjson_get_type(expected) &&
                          yyjson_mut_get_bool(actual) == yyjson_get_bool(expected);
    yyjson_doc_free(doc);
    return same;
}

/* A manifest must yield the same object in tuttictl and kubectl, unless tuttictl rejects it. */
static void scalars_and_keys_match_kubectl_or_are_rejected(void **state)
{
    struct fixture *fixture = *state;
    for (size_t i = 0; i < sizeof readings / sizeof readings[0]; i++) {
        char text[256];
        (void)snprintf(text, sizeof text, OBJECT "v: %s\n", readings[i].text);
        tt_err_init(&fixture->err);
        size_t before = fixture->manifest.count;
        bool is_wrong = parse(fixture, text) == TT_OK &&
                        !same_value(tt_json_mut_get(fixture->manifest.items[before].root, "v"),
                                    readings[i].value);
        (void)snprintf(text, sizeof text, OBJECT "v: {%s: 1}\n", readings[i].text);
        tt_err_init(&fixture->err);
        before = fixture->manifest.count;
        if (parse(fixture, text) == TT_OK) {
            yyjson_mut_val *map = tt_json_mut_get(fixture->manifest.items[before].root, "v");
            is_wrong |=
                readings[i].key == NULL || tt_json_member(map, tt_str_c(readings[i].key)) == NULL;
        }
        if (is_wrong) {
            print_message("read differently: %s\n", readings[i].text);
        }
        assert_false(is_wrong);
    }
}

static void unambiguous_yaml_is_accepted(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, OBJECT "a: {8080: 1, true: 2, 1.5: 3, x_1: 4, -1: 5}\n"
                                           "b: 0644\nc: a_b\nd: 10.0.0.1\ne: 1.50\n"),
                     TT_OK);
    assert_int_equal(fixture->manifest.count, 1);
}

static void lists_are_flattened_and_keep_namespaces(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, "{\"apiVersion\":\"v1\",\"kind\":\"List\",\"items\":["
                                    "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\"},"
                                    "{\"apiVersion\":\"v1\",\"kind\":\"Namespace\"}]}\n"
                                    "{\"apiVersion\":\"v1\",\n\"kind\":\"Secret\"}"),
                     0);
    assert_int_equal(fixture->manifest.count, 3);
    assert_int_equal(fixture->manifest.items[2].line, 2);
}

static void aliases_expand_to_their_anchor(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, "apiVersion: v1\nkind: X\na: &x {b: 1}\nc: *x\n"), 0);
    assert_object(fixture,
                  "{\"apiVersion\":\"v1\",\"kind\":\"X\",\"a\":{\"b\":1},\"c\":{\"b\":1}}");
}

static void ambiguous_yaml_is_rejected(void **state)
{
    struct fixture *fixture = *state;
    assert_rejected(fixture, OBJECT "a: yes\n", "f.yaml:4: yes is a boolean to some");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, OBJECT "a: &x {b: 1}\nc:\n  <<: *x\n", "f.yaml:6: merge keys");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, OBJECT "a: .inf\n",
                    "f.yaml:4: infinity and NaN cannot be represented");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, OBJECT "a: !ruby/object 1\n", "f.yaml:4: the tag");
    assert_int_equal(fixture->manifest.count, 0);
}

static void flow_style_yaml_is_not_read_as_json(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(parse(fixture, "{apiVersion: v1, kind: X}\n"), TT_OK);
    assert_object(fixture, "{\"apiVersion\":\"v1\",\"kind\":\"X\"}");
    assert_int_equal(parse(fixture, "{\"apiVersion\":\"v1\",\"kind\":\"X\"}\n---\n" OBJECT), TT_OK);
    assert_int_equal(fixture->manifest.count, 3);
}

static void errors_report_their_line(void **state)
{
    struct fixture *fixture = *state;
    assert_rejected(fixture, OBJECT "a: [1\n", "f.yaml:");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, OBJECT "a: 1\na: 2\n", "f.yaml:5:");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, "---\nkind: X\n", "f.yaml:2: apiVersion is missing");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, "just text\n", "f.yaml:1: expected an object");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, "{\"a\":1,\n\"b\":}", "f.yaml:2: not JSON");
    tt_err_init(&fixture->err);
    assert_rejected(fixture, "a: \xff\n", "not UTF-8");
}

static void an_alias_bomb_ends_at_the_budget(void **state)
{
    struct fixture *fixture = *state;
    assert_rejected(fixture,
                    OBJECT "a: &a [x,x,x,x,x,x,x,x,x,x]\nb: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a,*a]\n"
                           "c: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b,*b]\n"
                           "d: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c,*c]\n"
                           "e: &e [*d,*d,*d,*d,*d,*d,*d,*d,*d,*d]\n"
                           "f: &f [*e,*e,*e,*e,*e,*e,*e,*e,*e,*e]\n"
                           "g: [*f,*f,*f,*f,*f,*f,*f,*f,*f,*f]\n",
                    "more than 200,000 values");
}

static void cycles_and_deep_nesting_hit_depth_limit(void **state)
{
    struct fixture *fixture = *state;
    char deep[2048] = OBJECT "a: ";
    size_t at = strlen(deep);
    memset(deep + at, '[', 70);
    memset(deep + at + 70, ']', 70);
    assert_int_not_equal(parse(fixture, deep), TT_OK);
    tt_err_init(&fixture->err);
    assert_int_not_equal(parse(fixture, OBJECT "a: &a [*a]\n"), TT_OK);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(documents_are_split_and_know_their_lines),
        TEST(a_field_that_is_missing_has_the_line_of_its_nearest_parent),
        TEST(plain_scalars_are_typed_as_in_kubernetes),
        TEST(scalars_and_keys_match_kubectl_or_are_rejected),
        TEST(unambiguous_yaml_is_accepted),
        TEST(lists_are_flattened_and_keep_namespaces),
        TEST(aliases_expand_to_their_anchor),
        TEST(ambiguous_yaml_is_rejected),
        TEST(flow_style_yaml_is_not_read_as_json),
        TEST(errors_report_their_line),
        TEST(an_alias_bomb_ends_at_the_budget),
        TEST(cycles_and_deep_nesting_hit_depth_limit),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
