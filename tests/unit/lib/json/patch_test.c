/* Tests merge patches on very large objects, and a JSON patch that runs out of memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "lib/json/json.h"
#include "lib/json/patch.h"
#include "tests/support/steps.h"

enum { MEMBERS = 30000 };

static yyjson_mut_val *read(struct tt_arena *arena, struct tt_buf *text, yyjson_mut_doc **ret_doc)
{
    yyjson_doc *doc = NULL;
    assert_true(tt_buf_ok(text));
    assert_int_equal(tt_json_read(arena, tt_buf_view(text), &doc, NULL), TT_OK);
    assert_int_equal(tt_json_mutable(arena, yyjson_doc_get_root(doc), ret_doc, NULL), TT_OK);
    tt_buf_reset(text);
    return yyjson_mut_doc_get_root(*ret_doc);
}

/* Writes a patch in which i % 4 selects whether member i is removed, replaced, merged or added. */
static void write_patch(struct tt_buf *text, int count)
{
    tt_buf_c(text, "{\"first\":1");
    for (int i = count - 1; i >= 0; i--) {
        tt_buf_printf(text, ",\"%s%d\":%s", i % 4 == 3 ? "new" : "m", i,
                      i % 4 == 0   ? "null"
                      : i % 4 == 1 ? "\"changed\""
                      : i % 4 == 2 ? "{\"a\":null,\"b\":2}"
                                   : "{\"c\":{\"d\":null}}");
    }
    tt_buf_c(text, "}");
}

static void write_merged(struct tt_buf *text, int count)
{
    tt_buf_c(text, "{\"last\":0");
    for (int i = 0; i < count; i++) {
        if (i % 4 == 3) {
            tt_buf_printf(text, ",\"m%d\":{\"a\":1},\"new%d\":{\"c\":{}}", i, i);
        } else if (i % 4 != 0) {
            tt_buf_printf(text, ",\"m%d\":%s", i, i % 4 == 1 ? "\"changed\"" : "{\"b\":2}");
        }
    }
    tt_buf_c(text, ",\"first\":1}");
}

static void assert_merges(int count)
{
    struct tt_arena *arena = tt_arena_new(1 << 16, 256 << 20);
    struct tt_buf text;
    yyjson_mut_doc *doc = NULL;
    yyjson_mut_doc *other = NULL;
    yyjson_mut_val *merged = NULL;
    tt_buf_init(&text, 16 << 20);
    tt_buf_c(&text, "{\"last\":0");
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&text, ",\"m%d\":{\"a\":1}", i);
    }
    tt_buf_c(&text, "}");
    yyjson_mut_val *target = read(arena, &text, &doc);
    write_patch(&text, count);
    yyjson_mut_val *patch = read(arena, &text, &other);
    uint64_t began = steps_now();
    assert_int_equal(tt_json_merge_patch(doc, target, patch, &merged, NULL), TT_OK);
    assert_steps_since(began, 200 * (uint64_t)count + 1000);
    write_merged(&text, count);
    assert_true(tt_json_equal(merged, read(arena, &text, &other)));
    tt_buf_fini(&text);
    tt_arena_free(arena);
}

static void few_members_are_merged(void **state)
{
    (void)state;
    for (int count = 0; count < 9; count++) {
        assert_merges(count);
    }
}

static void many_members_are_merged(void **state)
{
    (void)state;
    assert_merges(100);
    assert_merges(MEMBERS);
}

static void removing_the_root_without_memory_fails(void **state)
{
    (void)state;
    struct tt_arena *arena = tt_arena_new(4 << 10, 64 << 10);
    yyjson_mut_doc *doc = NULL;
    yyjson_mut_val *result = NULL;
    struct tt_buf text;
    tt_buf_init(&text, 64);
    tt_buf_c(&text, "[{\"op\":\"remove\",\"path\":\"\"}]");
    yyjson_mut_val *patch = read(arena, &text, &doc), *target = yyjson_mut_obj(doc);
    assert_int_equal(tt_json_patch(doc, target, patch, &result, NULL), TT_OK);
    assert_true(yyjson_mut_is_null(result));
    while (yyjson_mut_null(doc) != NULL) {
        /* Exhaust the arena. */
    }
    assert_int_equal(tt_json_patch(doc, target, patch, &result, NULL), TT_ETOOLARGE);
    tt_buf_fini(&text);
    tt_arena_free(arena);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(few_members_are_merged),
        cmocka_unit_test(many_members_are_merged),
        cmocka_unit_test(removing_the_root_without_memory_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
