/* Tests base/err: codes, frames and errno conversion. */
#include "base/err.h"

#include <errno.h>
#include <link.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/elide.h"

static int open_node(struct tt_err *err)
{
    return TT_FAIL(err, TT_ENOTFOUND, "node %s", "x1");
}

static int load_snapshot(struct tt_err *err)
{
    int r = open_node(err);
    return TT_WRAP(err, r, "load snapshot %d", 7);
}

static void frames_print_outermost_first_and_the_roots_code_stays(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    char text[128];
    tt_err_init(&err);
    assert_int_equal(load_snapshot(&err), TT_ENOTFOUND);
    assert_int_equal(tt_err_format(&err, text, sizeof text), strlen("load snapshot 7: node x1"));
    assert_string_equal(text, "load snapshot 7: node x1");
    assert_string_equal(tt_err_cause(&err), "node x1");
    assert_int_equal(err.code, TT_ENOTFOUND);
}

static void a_null_error_still_gives_the_code(void **state)
{
    (void)state; /* no fixture */
    assert_int_equal(load_snapshot(NULL), TT_ENOTFOUND);
    assert_int_equal(TT_FAIL_ERRNO(NULL, ENOSPC, "write"), TT_ENOSPACE);
}

static void a_message_of_any_size_up_to_the_limit_is_whole(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    for (int size = 1; size < TT_MESSAGE_SIZE; size += size < 300 ? 1 : 97) { /* wraps the ring */
        assert_int_equal(TT_FAIL(&err, TT_EBADREQUEST, "%0*d", size, 1), TT_EBADREQUEST);
        TT_IGNORE(TT_FAIL(&err, TT_EBADREQUEST, "%s", tt_err_cause(&err)));
        assert_int_equal(strlen(tt_err_cause(&err)), size);
        assert_int_equal(tt_err_cause(&err)[size - 1], '1');
    }
}

static void an_overwritten_message_keeps_its_start_and_end(void **state)
{
    (void)state; /* no fixture */
    struct tt_err old, err;
    TT_IGNORE(TT_FAIL(&old, TT_EBADREQUEST, "start %05000d end", 1));
    for (int i = 0; i < 100; i++) {
        TT_IGNORE(TT_FAIL(&err, TT_EBADREQUEST, "other %050000d advice", 2));
    }
    struct tt_str cause = tt_str_c(tt_err_cause(&old));
    assert_true(tt_str_starts(cause, TT_STR("start 0")) && tt_str_ends(cause, TT_STR("1 end")));
    assert_non_null(strstr(cause.ptr, "0 ... [4838 bytes omitted] ... 0"));
    cause = tt_str_c(tt_err_cause(&err));
    assert_true(cause.len > 32000 && tt_str_ends(cause, TT_STR("2 advice")));
}

static void *read_long_causes(void *arg)
{
    struct tt_err err;
    for (int i = 0; i < 9; i++) {
        TT_IGNORE(TT_FAIL(&err, TT_EBADREQUEST, "%0999d", i));
        *(size_t *)arg += strlen(tt_err_cause(&err));
    }
    return NULL;
}

/* A sanitizer build also verifies that the other thread frees its copies when it exits. */
static void four_long_causes_stay_valid_while_another_thread_reads_its_own(void **state)
{
    (void)state; /* no fixture */
    struct tt_err errs[4];
    const char *causes[4];
    for (int i = 0; i < 4; i++) {
        TT_IGNORE(TT_FAIL(&errs[i], TT_EBADREQUEST, "%0500d", i));
        causes[i] = tt_err_cause(&errs[i]);
    }
    pthread_t thread;
    size_t total = 0;
    assert_int_equal(pthread_create(&thread, NULL, read_long_causes, &total), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(total, 9 * 999);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(strlen(causes[i]), 500);
        assert_int_equal(causes[i][499], '0' + i);
    }
}

/* Stores the size of the thread-local storage of the first object, which is the executable. */
static int read_tls_size(struct dl_phdr_info *object, size_t size, void *ctx)
{
    (void)size;
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        if (object->dlpi_phdr[i].p_type == PT_TLS) {
            *(size_t *)ctx = object->dlpi_phdr[i].p_memsz;
        }
    }
    return 1;
}

/* Thread-local storage is resident in every thread, whether or not the thread uses it. */
static void messages_take_no_thread_local_storage(void **state)
{
    (void)state; /* no fixture */
    size_t size = 0;
    assert_int_equal(dl_iterate_phdr(read_tls_size, &size), 1);
    assert_in_range(size, 0, 4096);
}

static void elision_does_not_split_a_character(void **state)
{
    (void)state; /* no fixture */
    char text[600], out[200];
    for (size_t i = 0; i < sizeof text; i++) {
        text[i] = "\xe2\x82\xac"[i % 3];
    }
    for (size_t size = 1; size <= sizeof out; size++) {
        size_t len = tt_elide(tt_str(text, sizeof text), out, size);
        assert_true(len < size && tt_utf8_valid(tt_str(out, len)));
    }
}

static void long_message_is_formatted_whole(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    char text[2048], expected[2048];
    tt_err_init(&err);
    TT_IGNORE(TT_WRAP(&err, TT_FAIL(&err, TT_EBADREQUEST, "%0500d", 1), "%0300d", 2));
    (void)snprintf(expected, sizeof expected, "%0300d: %0500d", 2, 1);
    (void)tt_err_format(&err, text, sizeof text);
    assert_string_equal(text, expected);
    TT_IGNORE(TT_WRAP(&err, TT_FAIL(&err, TT_EBADREQUEST, "%05000d", 1), "outer"));
    size_t size = tt_err_format(&err, text, sizeof text);
    assert_memory_equal(text, "outer: 0", 8);
    assert_string_equal(text + size - 4, "0001");
}

static void format_terminates_in_a_short_buffer(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    char text[10];
    tt_err_init(&err);
    TT_IGNORE(load_snapshot(&err)); /* only the frames are needed */
    assert_int_equal(tt_err_format(&err, text, sizeof text), 9);
    assert_string_equal(text, "load snap");
}

static void frames_beyond_the_maximum_are_dropped_the_cause_stays(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    tt_err_init(&err);
    int r = open_node(&err);
    for (int i = 0; i < 2 * TT_ERR_FRAME_MAX; i++) {
        r = TT_WRAP(&err, r, "frame %d", i);
    }
    assert_int_equal(err.frame_count, TT_ERR_FRAME_MAX);
    assert_string_equal(tt_err_cause(&err), "node x1");
}

static void wrapping_a_bare_code_records_it(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(TT_WRAP(&err, TT_EBUSY, "post"), TT_EBUSY);
    assert_int_equal(err.code, TT_EBUSY);
}

static void errno_values_become_codes_with_their_text(void **state)
{
    (void)state; /* no fixture */
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(TT_FAIL_ERRNO(&err, ENOENT, "open %s", "a"), TT_ENOTFOUND);
    assert_string_equal(tt_err_cause(&err), "open a: No such file or directory");
    assert_int_equal(TT_FAIL_ERRNO(&err, EIO, "read"), TT_EIO);
    tt_err_init(&err);
    assert_int_equal(TT_FAIL_ERRNO(&err, 0, "read"), TT_EIO);
    assert_string_equal(tt_err_cause(&err), "read: Input/output error");
}

static void error_table_has_every_column(void **state)
{
    (void)state; /* no fixture */
    assert_string_equal(tt_err_name(TT_EEXPIRED), "TT_EEXPIRED");
    assert_int_equal(tt_err_http_status(TT_EEXPIRED), 410);
    assert_string_equal(tt_err_reason(TT_EEXPIRED), "Expired");
    assert_false(tt_err_retryable(TT_EEXPIRED));
    assert_true(tt_err_retryable(TT_ENOTLEADER));
    assert_int_equal(tt_err_exit_code(TT_EEXPIRED), 6);
    assert_int_equal(tt_err_http_status(TT_OK), 200);
    assert_int_equal(tt_err_http_status(-9999), 500);
    assert_string_equal(tt_err_name(-9999), "TT_E?");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(frames_print_outermost_first_and_the_roots_code_stays),
        cmocka_unit_test(a_null_error_still_gives_the_code),
        cmocka_unit_test(a_message_of_any_size_up_to_the_limit_is_whole),
        cmocka_unit_test(an_overwritten_message_keeps_its_start_and_end),
        cmocka_unit_test(four_long_causes_stay_valid_while_another_thread_reads_its_own),
        cmocka_unit_test(messages_take_no_thread_local_storage),
        cmocka_unit_test(elision_does_not_split_a_character),
        cmocka_unit_test(long_message_is_formatted_whole),
        cmocka_unit_test(format_terminates_in_a_short_buffer),
        cmocka_unit_test(frames_beyond_the_maximum_are_dropped_the_cause_stays),
        cmocka_unit_test(wrapping_a_bare_code_records_it),
        cmocka_unit_test(errno_values_become_codes_with_their_text),
        cmocka_unit_test(error_table_has_every_column),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
