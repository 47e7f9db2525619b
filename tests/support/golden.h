/* Golden file tests. In a folder under tests/golden, NAME.json is the input and NAME.txt is the
 * expected output. Run a test with TT_GOLDEN_UPDATE=1 to regenerate its NAME.txt files.
 *
 * Ownership: the caller owns the returned documents.
 * Thread: single-threaded.
 * Errors: fail the test. */
#ifndef TESTS_SUPPORT_GOLDEN_H
#define TESTS_SUPPORT_GOLDEN_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <yyjson.h>

#include "base/file.h"
#include "base/mem.h"

enum { GOLDEN_SIZE_MAX = 1 << 20, GOLDEN_PATH_SIZE = 256 };

static inline yyjson_doc *golden_parse(struct tt_str text)
{
    char *copy = tt_str_xdup(text);
    yyjson_doc *doc = yyjson_read(copy, text.len, YYJSON_READ_NUMBER_AS_RAW);
    tt_free(copy);
    assert_non_null(doc);
    return doc;
}

static inline void golden_read(const char *folder, const char *name, const char *suffix,
                               struct tt_buf *ret_text)
{
    char path[GOLDEN_PATH_SIZE];
    (void)snprintf(path, sizeof path, "tests/golden/%s/%s%s", folder, name, suffix);
    assert_int_equal(tt_file_read(path, GOLDEN_SIZE_MAX, ret_text, NULL), TT_OK);
}

static inline yyjson_doc *golden_json(const char *folder, const char *name)
{
    struct tt_buf text;
    golden_read(folder, name, ".json", &text);
    yyjson_doc *doc = golden_parse(tt_buf_view(&text));
    tt_buf_fini(&text);
    return doc;
}

static inline void golden_write(const char *folder, const char *name, struct tt_str text)
{
    char path[GOLDEN_PATH_SIZE];
    (void)snprintf(path, sizeof path, "tests/golden/%s/%s.txt", folder, name);
    FILE *file = fopen(path, "we");
    assert_non_null(file);
    assert_true(fprintf(file, "%.*s", TT_STR_ARG(text)) >= 0);
    assert_int_equal(fclose(file), 0);
}

/* Asserts that `text` equals NAME.txt, and shows the first differing line otherwise. */
static inline void golden_assert(const char *folder, const char *name, const struct tt_buf *text)
{
    struct tt_buf file;
    if (getenv("TT_GOLDEN_UPDATE")) {
        golden_write(folder, name, tt_buf_view(text));
    }
    golden_read(folder, name, ".txt", &file);
    struct tt_str got = tt_buf_view(text), expected = tt_buf_view(&file);
    struct tt_str got_line = TT_STR_NONE, expected_line = TT_STR_NONE;
    assert_true(tt_buf_ok(text));
    for (int number = 1; !tt_str_eq(got, expected); number++) {
        bool has_got = tt_str_cut(&got, '\n', &got_line);
        bool has_expected = tt_str_cut(&expected, '\n', &expected_line);
        if (has_got != has_expected || !tt_str_eq(got_line, expected_line)) {
            fail_msg("%s.txt, line %d is\n%.*s\ninstead of\n%.*s", name, number,
                     TT_STR_ARG(got_line), TT_STR_ARG(expected_line));
        }
    }
    tt_buf_fini(&file);
}

#endif
