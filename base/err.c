#include "base/err.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/str.h"

/* Happy path: the root cause writes frame 0, and each caller that adds context appends a frame. The
 * code that finally logs or responds joins the frames, outermost first.
 * A message longer than a frame continues in the next frames, which have no file.
 * Failure modes: a message longer than MESSAGE_FRAMES_MAX frames is truncated and ends in "...".
 * Frames beyond the limit are dropped, because the cause and its nearest callers are more useful
 * than the outermost ones. Nothing here allocates, so errors can be reported when memory is
 * exhausted. */

enum { FRAME_TEXT_SIZE = TT_ERR_MSG_SIZE - 1, MESSAGE_FRAMES_MAX = TT_ERR_FRAME_MAX - 1 };

struct err_code_info {
    int code;         /* TT_OK or negative; never reused */
    const char *name; /* static; "TT_E..." */
    int http_status;
    const char *reason; /* static; Kubernetes Status reason; "" for TT_OK */
    bool retryable;     /* the unchanged request may succeed later */
    int exit_code;      /* tuttictl exit code */
};

static const struct err_code_info err_codes[] = {{TT_OK, "TT_OK", 200, "", false, 0},
#define ERR_ROW(name, value, http, reason, retryable, exit_code)                                   \
    {(value), #name, (http), (reason), (retryable) != 0, (exit_code)},
                                                 TT_ERR_CODES(ERR_ROW)
#undef ERR_ROW
};

/* The fallback for an unknown code, such as one from a newer peer. */
static const struct err_code_info err_unknown = {0, "TT_E?", 500, "InternalError", false, 1};

static const struct err_code_info *find_code(int code)
{
    for (size_t i = 0; i < sizeof err_codes / sizeof err_codes[0]; i++) {
        if (err_codes[i].code == code) {
            return &err_codes[i];
        }
    }
    return &err_unknown;
}

TT_PRINTF(4, 0)
static void add_frame(struct tt_err *err, const char *file, int line, const char *fmt, va_list args)
    TT_PRINTF(4, 0);
static void add_frame(struct tt_err *err, const char *file, int line, const char *fmt, va_list args)
{
    if (err->frame_count >= TT_ERR_FRAME_MAX) {
        return;
    }
    char text[MESSAGE_FRAMES_MAX * FRAME_TEXT_SIZE + 1];
    size_t frames = TT_ERR_FRAME_MAX - err->frame_count;
    size_t size_max = (frames < MESSAGE_FRAMES_MAX ? frames : MESSAGE_FRAMES_MAX) * FRAME_TEXT_SIZE;
    int result = vsnprintf(text, size_max + 1, fmt, args);
    size_t size = result > 0 ? (size_t)result : 0, at = 0;
    if (size > size_max) {
        size = tt_utf8_head(tt_str(text, size_max), size_max - 3).len;
        memcpy(text + size, "...", 3);
        size += 3;
    }
    do {
        struct tt_err_frame *frame = &err->frame[err->frame_count++];
        size_t part = size - at < FRAME_TEXT_SIZE ? size - at : FRAME_TEXT_SIZE;
        frame->file = at == 0 ? file : NULL;
        frame->line = line;
        memcpy(frame->msg, text + at, part);
        frame->msg[part] = '\0';
        at += part;
    } while (at < size);
}

int tt_err_fail(struct tt_err *err, const char *file, int line, int code, const char *fmt, ...)
{
    TT_ASSERT(code < 0);
    if (!err) {
        return code;
    }
    tt_err_init(err);
    err->code = code;
    va_list args;
    va_start(args, fmt);
    add_frame(err, file, line, fmt, args);
    va_end(args);
    return code;
}

int tt_err_wrap(struct tt_err *err, const char *file, int line, int code, const char *fmt, ...)
{
    TT_ASSERT(code < 0);
    if (!err) {
        return code;
    }
    if (err->code == TT_OK) {
        /* The callee reported through its return value only. */
        tt_err_init(err);
        err->code = code;
    }
    va_list args;
    va_start(args, fmt);
    add_frame(err, file, line, fmt, args);
    va_end(args);
    return code;
}

static int code_of_errno(int errno_value)
{
    switch (errno_value) {
    case EINVAL:
    case ENAMETOOLONG:
        return TT_EBADREQUEST;
    case ENOENT:
    case ENOTDIR:
        return TT_ENOTFOUND;
    case EEXIST:
        return TT_EEXISTS;
    case EACCES:
    case EPERM:
        return TT_EFORBIDDEN;
    case ENOSPC:
    case EDQUOT:
        return TT_ENOSPACE;
    case ENOMEM:
        return TT_ENOMEM;
    case EBUSY:
    case EAGAIN:
    case EMFILE:
    case ENFILE:
        return TT_EBUSY;
    default:
        break;
    }
    switch (errno_value) {
    case ETIMEDOUT:
        return TT_ETIMEOUT;
    case ECANCELED:
        return TT_ECANCELED;
    case EPIPE:
    case ECONNRESET:
    case ENOTCONN:
        return TT_ECLOSED;
    case ECONNREFUSED:
    case EHOSTUNREACH:
    case ENETUNREACH:
    case ENETDOWN:
        return TT_EUNAVAILABLE;
    default:
        return TT_EIO;
    }
}

int tt_err_errno(struct tt_err *err, const char *file, int line, int errno_value, const char *fmt,
                 ...)
{
    errno_value = errno_value > 0 ? errno_value : EIO; /* not every failure sets errno */
    int code = code_of_errno(errno_value);
    if (!err) {
        return code;
    }
    char what[(MESSAGE_FRAMES_MAX - 1) * FRAME_TEXT_SIZE];
    va_list args;
    va_start(args, fmt);
    if (vsnprintf(what, sizeof what, fmt, args) < 0) {
        what[0] = '\0';
    }
    va_end(args);
    char text[64];
    const char *reason = strerror_r(errno_value, text, sizeof text);
    return tt_err_fail(err, file, line, code, "%s: %s", what, reason);
}

/* Appends as much of `text` as fits after the first `len` bytes. Returns the new length. */
static size_t append(char *out, size_t out_size, size_t len, const char *text)
{
    for (; *text && len + 1 < out_size; text++) {
        out[len++] = *text;
    }
    return len;
}

size_t tt_err_format(const struct tt_err *err, char *out, size_t out_size)
{
    TT_ASSERT(out_size > 0);
    size_t len = 0;
    for (uint32_t end = err->frame_count, first; end > 0; end = first) {
        first = end - 1;
        while (first > 0 && err->frame[first].file == NULL) {
            first--;
        }
        len = append(out, out_size, len, len > 0 ? ": " : "");
        for (uint32_t i = first; i < end; i++) {
            len = append(out, out_size, len, err->frame[i].msg);
        }
    }
    out[len] = '\0';
    return len;
}

const char *tt_err_cause(const struct tt_err *err)
{
    return err->frame_count > 0 ? err->frame[0].msg : "";
}

const char *tt_err_name(int code)
{
    return find_code(code)->name;
}

int tt_err_http_status(int code)
{
    return find_code(code)->http_status;
}

const char *tt_err_reason(int code)
{
    return find_code(code)->reason;
}

bool tt_err_retryable(int code)
{
    return find_code(code)->retryable;
}

int tt_err_exit_code(int code)
{
    return find_code(code)->exit_code;
}

/* Copies text for use in a JSON string, replacing characters that need escaping with an apostrophe
 * or a space. */
static void copy_plain(char *out, size_t out_size, const char *text)
{
    size_t len = 0;
    for (; *text && len + 1 < out_size; text++) {
        unsigned char c = (unsigned char)*text;
        if (c == '"' || c == '\\') {
            c = '\'';
        }
        out[len++] = (char)(c < 0x20 ? ' ' : c);
    }
    out[len] = '\0';
}

_Noreturn void tt_assert_failed(const char *file, int line, const char *expr)
{
    /* Bypass the logger: it may be what failed, and this path must not allocate. */
    char plain[512];
    char when[TT_TIME_TEXT_SIZE];
    char text[800];
    copy_plain(plain, sizeof plain, expr);
    tt_time_format_ms(tt_clock_wall_ms(tt_clock_real()), when);
    int len = snprintf(text, sizeof text,
                       "{\"ts\":\"%s\",\"level\":\"error\",\"mod\":\"assert\",\"msg\":\"assertion "
                       "failed: %s\",\"file\":\"%.100s\",\"line\":%d}\n",
                       when, plain, file, line);
    if (len > 0) {
        ssize_t written = write(STDERR_FILENO, text, (size_t)len);
        (void)written; /* aborting anyway */
    }
    abort();
}
