/* The error type: a code, plus frames that record how the failure propagated.
 *
 * A fallible function returns int (0 or a negative enum tt_err_code) and takes `struct tt_err *err`
 * as its last parameter, which may be NULL. TT_FAIL records the root cause. A caller adds context
 * with TT_WRAP, which preserves the code.
 *
 * Ownership: frames are inline and long messages are in a shared ring; nothing needs freeing.
 * Thread: one at a time per tt_err.
 * Errors: reporting never fails; text beyond 32 KiB loses its middle (base/elide.h). */
#ifndef BASE_ERR_H
#define BASE_ERR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err_codes.h"

#ifdef __cppcheck__
#define TT_MUST_USE /* cppcheck does not support attributes on function pointers */
#else
#define TT_MUST_USE __attribute__((warn_unused_result))
#endif
/* Deliberately discards a must-use result; add a comment with the reason. A cast alone does not
 * satisfy gcc. */
#define TT_IGNORE(result)             ((void)!(result))
#define TT_PRINTF(fmt_arg, first_arg) __attribute__((format(printf, fmt_arg, first_arg)))

enum { TT_ERR_FRAME_MAX = 6, TT_ERR_MSG_SIZE = 232 };

struct tt_err_frame {
    const char *file; /* static; __FILE__ of the reporting code */
    int line;
    char msg[TT_ERR_MSG_SIZE]; /* private to err.c; use tt_err_cause or tt_err_format */
};

struct tt_err {
    int code;             /* enum tt_err_code; 0: no error */
    uint32_t frame_count; /* innermost first; outer frames beyond the limit are dropped */
    struct tt_err_frame frame[TT_ERR_FRAME_MAX]; /* only [0, frame_count) is initialized */
};

/* Initializes `err` to "no error" without the cost of zeroing the frames. */
static inline void tt_err_init(struct tt_err *err)
{
    err->code = TT_OK;
    err->frame_count = 0;
}

/* Replaces the contents of `err`, which may be NULL, with a new error: the negative `code`, a
 * formatted message and its source location. Returns `code`. Call it through TT_FAIL. */
int tt_err_fail(struct tt_err *err, const char *file, int line, int code, const char *fmt, ...)
    TT_PRINTF(5, 6);
/* Adds a formatted context message to `err`, which must be initialized or NULL, and returns the
 * negative `code`. Sets err->code only if `err` holds no error yet, and drops the message if it
 * already has TT_ERR_FRAME_MAX. Call it through TT_WRAP. */
int tt_err_wrap(struct tt_err *err, const char *file, int line, int code, const char *fmt, ...)
    TT_PRINTF(5, 6);
#ifdef __clang_analyzer__ /* the analyzer sees one file at a time, so make the result explicit */
#define TT_FAIL(err, code, ...)                                                                    \
    ((void)tt_err_fail((err), __FILE__, __LINE__, (code), __VA_ARGS__), (code))
#define TT_WRAP(err, code, ...)                                                                    \
    ((void)tt_err_wrap((err), __FILE__, __LINE__, (code), __VA_ARGS__), (code))
#else
#define TT_FAIL(err, code, ...) tt_err_fail((err), __FILE__, __LINE__, (code), __VA_ARGS__)
#define TT_WRAP(err, code, ...) tt_err_wrap((err), __FILE__, __LINE__, (code), __VA_ARGS__)
#endif
/* Fails with TT_ETOOLARGE because `subject`, such as "the plan", does not fit its arena or
 * buffer. */
#define TT_TOO_LARGE(err, subject) TT_FAIL(err, TT_ETOOLARGE, "%s is too large", subject)

/* Replaces the contents of `err`, which may be NULL, with the error "<fmt>: <strerror>", and
 * returns the code for the positive `errno_value`: for example TT_ENOSPACE for ENOSPC, TT_ENOTFOUND
 * for ENOENT and TT_EFORBIDDEN for EACCES, or TT_EIO by default. Call it through TT_FAIL_ERRNO. */
int tt_err_errno(struct tt_err *err, const char *file, int line, int errno_value, const char *fmt,
                 ...) TT_PRINTF(5, 6);
#define TT_FAIL_ERRNO(err, errno_value, ...)                                                       \
    tt_err_errno((err), __FILE__, __LINE__, (errno_value), __VA_ARGS__)

/* Writes the error's chain of messages to `out` as "outer: inner: cause", elided to fit and
 * always NUL-terminated. Returns the length written, without the NUL. `err` must not be NULL, and
 * `out_size` must be positive. */
size_t tt_err_format(const struct tt_err *err, char *out, size_t out_size);
/* Returns the error's root cause (its innermost message), or "". Copy it to keep it: it is valid
 * until `err` changes or this thread has called the function four more times. */
const char *tt_err_cause(const struct tt_err *err);

/* Returns the name of a code, such as "TT_ENOTFOUND" or "TT_OK", or "TT_E?" if it is unknown. */
const char *tt_err_name(int code);
/* Returns the HTTP status for a code: 200 for TT_OK and 500 for an unknown code. */
int tt_err_http_status(int code);
/* Returns the Kubernetes Status reason for a code: "" for TT_OK and "InternalError" for an unknown
 * code. */
const char *tt_err_reason(int code);
bool tt_err_retryable(int code);
/* Returns the exit code of tuttictl for an error code: 0 for TT_OK and 1 for an unknown code. */
int tt_err_exit_code(int code);

/* Logs file:line and the expression, then aborts. Assertions stay enabled in release builds; never
 * use them to validate external input. */
_Noreturn void tt_assert_failed(const char *file, int line, const char *expr);
#define TT_ASSERT(expr) ((expr) ? (void)0 : tt_assert_failed(__FILE__, __LINE__, #expr))

#endif
