/* Tests that an index finds the keys of a term, and logs once when it exceeds its capacity. */
#include "reconciler/engine/index.h"

#include <setjmp.h>
#include <stdarg.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/log.h"

static void count_one(void *ctx, struct tt_str key)
{
    (void)key;
    ++*(size_t *)ctx;
}

static size_t key_count(const struct tt_index *index, const char *term)
{
    size_t count = 0;
    tt_index_each(index, tt_str_c(term), count_one, &count);
    assert_int_equal(tt_index_count(index, tt_str_c(term)), count);
    return count;
}

static void keys_are_found_until_removed(void **state)
{
    (void)state;
    struct tt_index *index = tt_index_new("test", 2);
    tt_index_add(index, TT_STR("u"), TT_STR("a"));
    tt_index_add(index, TT_STR("u"), TT_STR("b"));
    tt_index_add(index, TT_STR("u"), TT_STR("b"));
    assert_int_equal(key_count(index, "u"), 2);
    tt_index_remove(index, TT_STR("u"), TT_STR("a"));
    tt_index_remove(index, TT_STR("u"), TT_STR("b"));
    assert_int_equal(key_count(index, "u"), 0);
    tt_index_free(index);
}

/* Returns the number of lines logged when these pairs are added to an index limited to two terms of
 * two keys each. */
static size_t lines_of(const char *const pairs[][2], size_t count)
{
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    tt_log_setup(ends[1], TT_LOG_INFO, NULL);
    struct tt_index *index = tt_index_new("test", 2);
    for (size_t i = 0; i < count; i++) {
        tt_index_add(index, tt_str_c(pairs[i][0]), tt_str_c(pairs[i][1]));
    }
    tt_index_free(index);
    tt_log_setup(STDERR_FILENO, TT_LOG_INFO, NULL);
    (void)close(ends[1]);
    char text[4096];
    ssize_t size = read(ends[0], text, sizeof text); /* returns a few buffered lines, or EOF */
    (void)close(ends[0]);
    assert_true(size >= 0);
    size_t lines = 0;
    for (ssize_t i = 0; i < size; i++) {
        lines += text[i] == '\n';
    }
    return lines;
}

static void overflow_is_logged_once(void **state)
{
    (void)state;
    static const char *const pairs[][2] = {{"u", "a"}, {"u", "b"}, {"v", "c"}, {"u", "d"},
                                           {"u", "e"}, {"w", "f"}, {"x", "g"}};
    assert_int_equal(lines_of(pairs, 3), 0);
    assert_int_equal(lines_of(pairs, 4), 1); /* a third key */
    assert_int_equal(lines_of(pairs, 7), 1);
    static const char *const terms[][2] = {{"u", "a"}, {"v", "b"}, {"w", "c"}};
    assert_int_equal(lines_of(terms, 3), 1); /* a third term */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_are_found_until_removed),
        cmocka_unit_test(overflow_is_logged_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
