/* Tests which edits of a delivered Stack count as destructive. Specs use ` for the double quote. */
#include "model/stack/policy/data_loss.h"
#include "reconciler/sites/hold.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static struct tt_str stack_of(struct tt_arena *arena, const char *parameter, const char *options)
{
    char *text = tt_arena_printf(
        arena, "{`spec`:{`parameters`:{`p`:%s},`resources`:[{%s`name`:`a`}]}}", parameter, options);
    for (char *c = text; (c = strchr(c, '`')) != NULL;) {
        *c = '"';
    }
    return tt_str_c(text);
}

static void test_loops_and_conditions(void **state)
{
    static const struct {
        const char *before, *parameter, *now; /* the old parameter is 1 */
        bool is_destructive;
    } cases[] = {
        {"", "2", "", false},
        {"", "1", "`when`:false,", true},
        {"`forEach`:[`x`,`y`],", "1", "`forEach`:[`x`],", true},
        {"`forEach`:`${f}`,", "1", "`forEach`:`${f}`,", false},
        {"`forEach`:`${f}`,", "2", "`forEach`:`${f}`,", true},
        /* Another resource is inserted before the existing one. */
        {"", "1", "`name`:`new`},{`when`:false,", true},
        {"", "1", "`name`:`new`,`when`:false},{", false},
        {"`name`:`removed`},{", "1", "", true},
    };
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 1 << 20);
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        yyjson_doc *before = NULL;
        yyjson_mut_doc *now = NULL;
        assert_int_equal(tt_json_read(arena, stack_of(arena, "1", cases[i].before), &before, NULL),
                         0);
        assert_int_equal(tt_json_parse(arena, stack_of(arena, cases[i].parameter, cases[i].now),
                                       TT_JSON_DUPLICATES_REJECT, NULL, &now, NULL),
                         0);
        assert_int_equal(
            tt_manifest_is_destructive(yyjson_doc_get_root(before), yyjson_mut_doc_get_root(now)),
            cases[i].is_destructive);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_loops_and_conditions)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
