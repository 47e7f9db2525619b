/* Tests JSONPath: selection, syntax errors and cost limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "lib/json/path.h"

static const char shop[] =
    "{\"shop\":{\"books\":[{\"title\":\"A\",\"price\":8,\"tags\":[\"x\",\"y\"]},"
    "{\"title\":\"B\",\"price\":12.5},{\"title\":\"C\",\"price\":9,\"isbn\":\"7\"}],"
    "\"lamp\":{\"price\":20}},\"limit\":10,\"a b\":{\"c.d\":1},\"none\":null}";

struct fixture {
    struct tt_arena *arena;
    yyjson_mut_doc *doc;
    yyjson_mut_val *root;
};

static int setup(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->arena = tt_arena_new(4096, 32 << 20);
    int r = tt_json_parse(f->arena, TT_STR(shop), TT_JSON_DUPLICATES_REJECT, NULL, &f->doc, NULL);
    f->root = yyjson_mut_doc_get_root(f->doc);
    *state = f;
    return r;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    tt_arena_free(f->arena);
    tt_free(f);
    return 0;
}

static void assert_json(yyjson_mut_val *val, const char *expected)
{
    char text[2048];
    struct tt_buf buf;
    tt_buf_init(&buf, sizeof text);
    tt_json_mut_write(&buf, val);
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(tt_buf_view(&buf)));
    tt_buf_fini(&buf);
    assert_string_equal(text, expected);
}

static void assert_finds(struct fixture *f, const char *text, const char *expected)
{
    const struct tt_json_path *path = NULL;
    struct tt_json_found found;
    size_t budget = 1000;
    assert_int_equal(tt_json_path_parse(f->arena, tt_str_c(text), &path, NULL), TT_OK);
    assert_int_equal(tt_json_path_find(f->arena, path, f->root, &budget, &found, NULL), TT_OK);
    yyjson_mut_val *list = yyjson_mut_arr(f->doc);
    for (size_t i = 0; i < found.count; i++) {
        assert_true(yyjson_mut_arr_append(list, tt_json_share(f->doc, found.items[i])));
    }
    assert_json(list, expected);
}

static void paths_select_all_matching_values(void **state)
{
    struct fixture *f = *state;
    assert_finds(f, ".shop.books[*].title", "[\"A\",\"B\",\"C\"]");
    assert_finds(f, ".shop.books[0,2]['title','price']", "[\"A\",8,\"C\",9]");
    assert_finds(f, ".shop.books[-1].title", "[\"C\"]");
    assert_finds(f, ".shop.books[1:].title", "[\"B\",\"C\"]");
    assert_finds(f, ".shop.books[:-1].title", "[\"A\",\"B\"]");
    assert_finds(f, ".shop.books[::2].title", "[\"A\",\"C\"]");
    assert_finds(f, "..price", "[8,12.5,9,20]");
    assert_finds(f, ".shop..tags[1]", "[\"y\"]");
    assert_finds(f, "['a b'][\"c.d\"]", "[1]");
    assert_finds(f, ".a\\ b.c\\.d", "[1]");
    assert_finds(f, ".none", "[null]");
    assert_finds(f, ".shop.books[7].title", "[]");
    assert_finds(f, ".limit.deeper[*]", "[]");
}

static void filters_choose_values(void **state)
{
    struct fixture *f = *state;
    assert_finds(f, ".shop.books[?(@.price < 10)].title", "[\"A\",\"C\"]");
    assert_finds(f, ".shop.books[?(@.price>$.limit)].title", "[\"B\"]");
    assert_finds(f, ".shop.books[?(@.isbn)].title", "[\"C\"]");
    assert_finds(f, ".shop.books[?(!@.isbn && @.price != 8)].title", "[\"B\"]");
    assert_finds(f, ".shop.books[?(@.title=='A' || (@.title==\"C\" && @.price >= 9.0))].price",
                 "[8,9]");
    assert_finds(f, ".shop.books[?('y' == @.tags[1])].title", "[\"A\"]");
    assert_finds(f, ".shop.lamp[?(@.price == 20)]", "[{\"price\":20}]");
    assert_finds(f, ".shop.books[?(@.title < 5)]", "[]");
}

static void syntax_errors_report_their_position(void **state)
{
    struct fixture *f = *state;
    static const char *const bad[] = {
        "a",      ".",         ".a.",       "...a",    ".a[",      ".a[]",           ".a[x]",
        ".a['b]", ".a[1:2:0]", ".a[?(@.b]", ".a[?()]", ".a[?(1)]", ".a[?(@.b == )]", ".a b",
        ".a[1"};
    struct tt_err err;
    const struct tt_json_path *path = NULL;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        tt_err_init(&err);
        if (tt_json_path_parse(f->arena, tt_str_c(bad[i]), &path, &err) != TT_EBADREQUEST) {
            print_error("%s is taken\n", bad[i]);
            fail();
        }
        assert_non_null(strstr(tt_err_cause(&err), "at character"));
    }
}

static void expensive_paths_are_rejected(void **state)
{
    struct fixture *f = *state;
    const struct tt_json_path *path = NULL;
    struct tt_json_found found;
    size_t budget = 200;
    assert_int_equal(tt_json_path_parse(f->arena, TT_STR("..*..*..*..*..*"), &path, NULL), TT_OK);
    assert_int_equal(tt_json_path_find(f->arena, path, f->root, &budget, &found, NULL),
                     TT_ETOOLARGE);
    char deep[300];
    memset(deep, '(', sizeof deep);
    memcpy(deep, ".a[?(", 5);
    assert_int_equal(tt_json_path_parse(f->arena, tt_str(deep, sizeof deep), &path, NULL),
                     TT_EBADREQUEST);
}

static void long_chains_do_not_overflow_the_stack(void **state)
{
    struct fixture *f = *state;
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 20, 512 << 20);
    TT_AUTO_BUF struct tt_buf text;
    const struct tt_json_path *path = NULL;
    struct tt_json_found found;
    size_t budget = SIZE_MAX;
    tt_buf_init(&text, 4 << 20);
    tt_buf_c(&text, ".shop.books[?(");
    for (size_t i = 0; i < 200000; i++) {
        tt_buf_c(&text, "1==2||");
    }
    tt_buf_c(&text, "@.isbn)]");
    assert_int_equal(tt_json_path_parse(arena, tt_buf_view(&text), &path, NULL), TT_OK);
    assert_int_equal(tt_json_path_find(arena, path, f->root, &budget, &found, NULL), TT_OK);
    assert_int_equal(found.count, 1);
}

static void names_and_constants_take_little_memory(void **state)
{
    static const char *const forms[][3] = {{"[", "'a',", "'a']"},
                                           {"[?(", "@.a||", "@.a)]"},
                                           {"[?(@.a in [", "1,2,3,4,5,6,7,8,", "1])]"}};
    TT_AUTO_BUF struct tt_buf text;
    const struct tt_json_path *path = NULL;
    (void)state;
    tt_buf_init(&text, 1 << 20);
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 16 << 20);
        tt_buf_reset(&text);
        tt_buf_c(&text, forms[i][0]);
        for (size_t k = 0; k < 10000; k++) {
            tt_buf_c(&text, forms[i][1]);
        }
        tt_buf_c(&text, forms[i][2]);
        assert_int_equal(tt_json_path_parse_jayway(arena, tt_buf_view(&text), &path, NULL), TT_OK);
    }
}

static void assert_puts(struct fixture *f, const char *text, int code, const char *expected)
{
    const struct tt_json_path *path = NULL;
    yyjson_mut_val *root = NULL;
    yyjson_mut_doc *doc = NULL;
    assert_int_equal(tt_json_parse(f->arena, TT_STR("{\"a\":{\"b\":1},\"l\":[1,2]}"),
                                   TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     TT_OK);
    yyjson_mut_val *before = yyjson_mut_doc_get_root(doc);
    assert_int_equal(tt_json_path_parse(f->arena, tt_str_c(text), &path, NULL), TT_OK);
    assert_true(tt_json_path_is_reference(path));
    int r = tt_json_path_put(doc, path, before, yyjson_mut_str(doc, "new"), &root, NULL);
    assert_int_equal(r, code);
    if (code == TT_OK) {
        assert_json(root, expected);
    }
    assert_json(before, "{\"a\":{\"b\":1},\"l\":[1,2]}"); /* the original is unchanged */
}

static void references_place_a_value_into_a_copy(void **state)
{
    struct fixture *f = *state;
    const struct tt_json_path *path = NULL;
    assert_puts(f, "", TT_OK, "\"new\"");
    assert_puts(f, ".a", TT_OK, "{\"a\":\"new\",\"l\":[1,2]}");
    assert_puts(f, ".a.c.d", TT_OK, "{\"a\":{\"b\":1,\"c\":{\"d\":\"new\"}},\"l\":[1,2]}");
    assert_puts(f, ".l[1]", TT_OK, "{\"a\":{\"b\":1},\"l\":[1,\"new\"]}");
    assert_puts(f, ".l[2]", TT_ECONFLICT, NULL);
    assert_puts(f, ".a.b.c", TT_ECONFLICT, NULL);
    static const char *const many[] = {".a[*]", "..a", ".a[-1]", ".a[0,1]", ".a[?(@.b)]"};
    for (size_t i = 0; i < sizeof many / sizeof many[0]; i++) {
        assert_int_equal(tt_json_path_parse(f->arena, tt_str_c(many[i]), &path, NULL), TT_OK);
        assert_false(tt_json_path_is_reference(path));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(paths_select_all_matching_values, setup, teardown),
        cmocka_unit_test_setup_teardown(filters_choose_values, setup, teardown),
        cmocka_unit_test_setup_teardown(syntax_errors_report_their_position, setup, teardown),
        cmocka_unit_test_setup_teardown(expensive_paths_are_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(long_chains_do_not_overflow_the_stack, setup, teardown),
        cmocka_unit_test(names_and_constants_take_little_memory),
        cmocka_unit_test_setup_teardown(references_place_a_value_into_a_copy, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
