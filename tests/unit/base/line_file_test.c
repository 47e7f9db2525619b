/* Tests base/line_file: ordering, rotation and recovery after a write failure. */
#include "base/line_file.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utime.h>

#include <cmocka.h>

#include "base/file.h"
#include "base/mem.h"

enum { LINES = 1000, ROTATE_SIZE = 4000, LINE_SIZE = 9, HANG_MS = 60000 };

static char dir[] = "/tmp/tutti-lines-XXXXXX";

static int setup(void **state)
{
    (void)snprintf(dir + sizeof dir - 7, 7, "XXXXXX");
    *state = mkdtemp(dir);
    return *state == NULL;
}

static int teardown(void **state)
{
    (void)state; /* the global dir is used */
    return tt_dir_remove_tree(dir, NULL);
}

static struct tt_buf read_all(const char *name)
{
    char path[100];
    struct tt_buf text;
    (void)snprintf(path, sizeof path, "%s/%s", dir, name);
    assert_int_equal(tt_file_read(path, 1 << 20, &text, NULL), TT_OK);
    return text;
}

/* Returns the number in the line at offset `at`. */
static uint64_t number_at(const struct tt_buf *text, size_t at)
{
    uint64_t number = 0;
    assert_true(tt_str_to_u64(tt_str(text->ptr + at, LINE_SIZE - 1), &number));
    return number;
}

static struct tt_line_file *open_file(uint64_t size_max)
{
    char path[100];
    (void)snprintf(path, sizeof path, "%s/a", dir);
    return tt_line_file_new(path, size_max);
}

static void add_lines(struct tt_line_file *file, unsigned from, unsigned to)
{
    char line[16];
    for (unsigned i = from; i < to; i++) {
        (void)snprintf(line, sizeof line, "%08u\n", i);
        assert_true(tt_line_file_add(file, tt_str(line, LINE_SIZE)));
    }
}

static void close_flushes_all_lines_in_order(void **state)
{
    struct tt_line_file *file = open_file(1 << 20);
    add_lines(file, 0, LINES);
    tt_line_file_free(file);
    TT_AUTO_BUF struct tt_buf text = read_all("a");
    (void)state; /* the global dir is used */
    assert_int_equal(text.len, LINES * LINE_SIZE);
    for (unsigned i = 0; i < LINES; i++) {
        assert_int_equal(number_at(&text, (size_t)i * LINE_SIZE), i);
    }
}

static void full_file_is_rotated(void **state)
{
    struct tt_line_file *file = open_file(ROTATE_SIZE);
    add_lines(file, 0, LINES);
    tt_line_file_free(file);
    TT_AUTO_BUF struct tt_buf old = read_all("a.1");
    TT_AUTO_BUF struct tt_buf text = read_all("a");
    (void)state; /* the global dir is used */
    assert_in_range(old.len, ROTATE_SIZE - LINE_SIZE, ROTATE_SIZE);
    assert_in_range(text.len, LINE_SIZE, ROTATE_SIZE);
    assert_int_equal(number_at(&old, old.len - LINE_SIZE) + 1, number_at(&text, 0));
    assert_int_equal(number_at(&text, text.len - LINE_SIZE), LINES - 1);
}

/* A directory at the file's path makes writes fail. */
static void failed_writes_are_counted(void **state)
{
    char path[100];
    (void)state; /* the global dir is used */
    (void)snprintf(path, sizeof path, "%s/a", dir);
    assert_int_equal(mkdir(path, 0700), 0);
    struct tt_line_file *file = open_file(1 << 20);
    add_lines(file, 0, 3);
    for (int waited_ms = 0; tt_line_file_failed(file) < 3; waited_ms++) {
        assert_true(waited_ms < HANG_MS);
        (void)usleep(1000);
    }
    assert_int_equal(rmdir(path), 0);
    add_lines(file, 3, 4);
    tt_line_file_free(file);
    TT_AUTO_BUF struct tt_buf text = read_all("a");
    assert_int_equal(number_at(&text, 0), 3);
}

static void directory_loses_only_its_oldest_files(void **state)
{
    TT_AUTO_FREE char *stale = tt_xasprintf("%s/stale.log", dir);
    struct tt_line_file *file = tt_line_file_new_directory(dir, 100, 16000); /* fits three files */
    (void)state; /* the global dir is used */
    assert_true(tt_line_file_add_to(file, TT_STR("stale"), TT_STR("a\n")));
    assert_true(tt_line_file_add_to(file, TT_STR("quiet"), TT_STR("a\n")));
    tt_line_file_free(file);
    assert_int_equal(utime(stale, &(struct utimbuf){0}), 0);
    file = tt_line_file_new_directory(dir, 100, 16000);
    for (int i = 0; i < LINES; i++) {
        assert_true(tt_line_file_add_to(file, TT_STR("busy"), TT_STR("one of many long lines\n")));
    }
    tt_line_file_free(file);
    TT_AUTO_BUF struct tt_buf text = read_all("quiet.log");
    assert_int_equal(text.len, 2);
    assert_false(tt_path_exists(stale));
}

int main(void)
{
    const struct CMUnitTest cases[] = {
        cmocka_unit_test_setup_teardown(directory_loses_only_its_oldest_files, setup, teardown),
        cmocka_unit_test_setup_teardown(close_flushes_all_lines_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(full_file_is_rotated, setup, teardown),
        cmocka_unit_test_setup_teardown(failed_writes_are_counted, setup, teardown),
    };
    return cmocka_run_group_tests(cases, NULL, NULL);
}
