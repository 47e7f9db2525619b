/* Tests finding members in JSON text without parsing it, with no false matches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/json/find.h"
#include "lib/json/json.h"
#include "tests/support/random.h"

#define TEXT                                                                                       \
    "{\"a\":\"\\\"spec\\\":{\\\\\",\"x\":{\"spec\":{\"node\":\"wrong\"}},"                         \
    "\"spec\":{\"list\":[{\"node\":\"deeper\"}],\"number\":1,\"node\":\"right\"},\"z\":[\"spec\"]" \
    "}"

static void assert_found(const char *part, const char *name, const char *value)
{
    struct tt_str found = tt_json_find_str(TT_STR(TEXT), tt_str_c(part), tt_str_c(name));
    assert_true(tt_str_eq_c(found, value));
}

static void string_is_found_only_in_its_parent(void **state)
{
    (void)state;
    assert_found("spec", "node", "right");
    assert_found("spec", "number", "");
    assert_found("spec", "missing", "");
    assert_found("a", "node", "");
    assert_found("z", "node", "");
    assert_found("missing", "node", "");
}

static void only_top_level_members_are_found(void **state)
{
    (void)state;
    const struct tt_str names[] = {TT_STR("list"), TT_STR("z"), TT_STR("spec")};
    assert_int_equal(tt_json_find_members(TT_STR(TEXT), 1, names, 3), 6);
    assert_int_equal(tt_json_find_members(TT_STR(TEXT), 1, names, 1), 0);
    assert_int_equal(tt_json_find_members(TT_STR("{}"), 1, names, 3), 0);
}

static void assert_value(const char *name, const char *value)
{
    assert_true(tt_str_eq_c(tt_json_find_value(TT_STR(TEXT), tt_str_c(name)), value));
}

static void the_text_of_a_value_is_found(void **state)
{
    (void)state;
    assert_value("x", "{\"spec\":{\"node\":\"wrong\"}}");
    assert_value("a", "\"\\\"spec\\\":{\\\\\"");
    assert_value("z", "[\"spec\"]");
    assert_value("node", "");
}

static void assert_same_but_z(const char *a, const char *b, bool expected)
{
    struct tt_str x = tt_str_c(a), y = tt_str_c(b), name = TT_STR("z");
    assert_int_equal(tt_json_find_equal_except(x, y, name), expected);
    assert_int_equal(tt_json_find_equal_except(y, x, name), expected);
    for (size_t size = 0; size < x.len; size++) { /* checks only for out-of-bounds reads */
        (void)tt_json_find_equal_except(tt_str_head(x, size), y, name);
    }
}

static void one_member_may_differ(void **state)
{
    (void)state;
    const char *plain = "{\"a\":{\"z\":1},\"b\":2}";
    assert_same_but_z(plain, plain, true);
    assert_same_but_z(plain, "{\"a\":{\"z\":1},\"b\":2,\"z\":{\"b\":[1,\"}\"]}}", true);
    assert_same_but_z(plain, "{\"a\":{\"z\":1},\"z\":\",\",\"b\":2}", true);
    assert_same_but_z("{\"a\":1,\"z\":[],\"b\":2}", "{\"a\":1,\"z\":3,\"b\":2}", true);
    assert_same_but_z("{\"a\":1,\"z\":3}", "{\"a\":2,\"z\":3}", false);
    assert_same_but_z("{\"a\":1,\"z\":3,\"b\":2}", "{\"a\":1,\"z\":3,\"b\":4}", false);
    assert_same_but_z(plain, "{\"a\":{\"z\":2},\"b\":2}", false);
}

/* Returns a random string of brackets, quotes and backslashes, sometimes long enough to span scan
 * blocks. */
static yyjson_mut_val *any_string(struct tt_rng *rng, yyjson_mut_doc *doc)
{
    char text[200];
    size_t size = (size_t)tt_rng_below(rng, tt_rng_below(rng, 8) == 0 ? sizeof text : 12);
    for (size_t i = 0; i < size; i++) {
        text[i] = "abz\"\\{}[],:"[tt_rng_below(rng, 11)];
    }
    return yyjson_mut_strncpy(doc, text, size);
}

static yyjson_mut_val *any_value(struct tt_rng *rng, yyjson_mut_doc *doc, unsigned depth)
{
    uint64_t kind = tt_rng_below(rng, depth > 4 ? 2 : 5);
    yyjson_mut_val *value = kind == 0   ? any_string(rng, doc)
                            : kind == 1 ? yyjson_mut_uint(doc, tt_rng_below(rng, 1000))
                            : kind == 2 ? yyjson_mut_arr(doc)
                                        : yyjson_mut_obj(doc);
    for (uint64_t left = tt_rng_below(rng, 6); kind >= 2 && left > 0; left--) {
        yyjson_mut_val *member = any_value(rng, doc, depth + 1);
        assert_true(kind == 2 ? yyjson_mut_arr_append(value, member)
                              : yyjson_mut_obj_put(value, any_string(rng, doc), member));
    }
    return value;
}

static void assert_each_value(yyjson_mut_doc *doc, yyjson_mut_val *object)
{
    size_t i, n;
    yyjson_mut_val *key, *value;
    struct tt_buf text, expected;
    tt_buf_init(&text, 1 << 20);
    tt_buf_init(&expected, 1 << 20);
    assert_true(yyjson_mut_obj_add_uint(doc, object, "last", 1));
    tt_json_mut_write(&text, object);
    yyjson_mut_obj_foreach(object, i, n, key, value)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (tt_str_find(name, '"') < 0 && tt_str_find(name, '\\') < 0) {
            tt_buf_reset(&expected);
            tt_json_mut_write(&expected, value);
            struct tt_str found = tt_json_find_value(tt_buf_view(&text), name);
            assert_true(tt_str_eq(found, tt_buf_view(&expected)));
        }
    }
    tt_buf_fini(&text);
    tt_buf_fini(&expected);
}

static void members_are_found_in_random_json(void **state)
{
    struct tt_rng rng;
    (void)state;
    tt_rng_seed(&rng, test_seed("members_are_found_in_random_json"));
    for (unsigned round = 0; round < 2000; round++) {
        struct tt_arena *arena = tt_arena_new(64 << 10, 16 << 20);
        yyjson_mut_doc *doc = tt_json_new(arena);
        yyjson_mut_val *value = any_value(&rng, doc, 0);
        if (yyjson_mut_is_obj(value)) {
            assert_each_value(doc, value);
        }
        tt_arena_free(arena);
    }
}

static void truncated_text_is_not_overread(void **state)
{
    (void)state;
    for (size_t size = 0; size < sizeof TEXT - 1; size++) {
        char *copy = test_malloc(size + 1); /* test_malloc guards the end */
        const struct tt_str text = tt_str(memcpy(copy, TEXT, size), size);
        const struct tt_str found[] = {tt_json_find_str(text, TT_STR("z"), TT_STR("q")),
                                       tt_json_find_str(text, TT_STR("spec"), TT_STR("node")),
                                       tt_json_find_value(text, TT_STR("a")),
                                       tt_json_find_value(text, TT_STR("z"))};
        for (size_t i = 0; i < sizeof found / sizeof found[0]; i++) {
            assert_true(found[i].len == 0 || found[i].ptr + found[i].len <= copy + size);
            assert_true(found[i].len <= size);
        }
        test_free(copy);
    }
    assert_int_equal(tt_json_find_str(TT_STR("{\"a\":{\"b"), TT_STR("a"), TT_STR("b")).len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(string_is_found_only_in_its_parent),
        cmocka_unit_test(only_top_level_members_are_found),
        cmocka_unit_test(the_text_of_a_value_is_found),
        cmocka_unit_test(one_member_may_differ),
        cmocka_unit_test(members_are_found_in_random_json),
        cmocka_unit_test(truncated_text_is_not_overread),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
