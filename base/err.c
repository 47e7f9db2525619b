#include "base/err.h"

#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/clock.h"
#include "base/elide.h"
#include "base/mem.h"
#include "base/str.h"

/* Happy path: the root cause writes frame 0, and each caller that adds context appends a frame. The
 * code that finally logs or responds joins the frames, outermost first.
 * A frame holds a short message itself. A long message goes to a ring buffer that all errors share,
 * and the frame holds an elided copy and, in the last bytes of `msg`, its position in the ring.
 * Failure modes: a message that exceeds TT_MESSAGE_SIZE is elided. If the ring has overwritten a
 * message, the elided copy is reported. Frames beyond the limit are dropped, because the cause and
 * its nearest callers are more useful than the outermost ones. Short messages never allocate, so
 * errors can be reported when memory is exhausted. */

struct span {
    uint64_t at;   /* the value of ring.end before the message was added */
    uint32_t size; /* 0: the frame holds the whole message */
} __attribute__((packed));

enum {
    INLINE_SIZE = TT_ERR_MSG_SIZE - sizeof(struct span),
    RING_SIZE = 2 << 20,
    FORMATTED_SIZE_MAX = 64 << 20,
    CAUSE_SLOTS = 4,
};

static struct {
    pthread_mutex_t lock;
    uint64_t end; /* bytes ever used; a message never wraps around */
} ring = {.lock = PTHREAD_MUTEX_INITIALIZER};
static char ring_text[RING_SIZE];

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

static struct span ring_add(struct tt_str text)
{
    size_t size = text.len < TT_MESSAGE_SIZE ? text.len + 1 : TT_MESSAGE_SIZE;
    pthread_mutex_lock(&ring.lock);
    size_t left = RING_SIZE - ring.end % RING_SIZE;
    struct span span = {.at = ring.end + (left < size ? left : 0)};
    span.size = (uint32_t)tt_elide(text, ring_text + span.at % RING_SIZE, size);
    ring.end = span.at + size;
    pthread_mutex_unlock(&ring.lock);
    return span;
}

static struct span span_of(const struct tt_err_frame *frame)
{
    struct span span;
    memcpy(&span, frame->msg + INLINE_SIZE, sizeof span);
    return span;
}

/* Copies the message of `frame` to `out`, elided to fit, and returns its length. */
static size_t read_frame(const struct tt_err_frame *frame, char *out, size_t out_size)
{
    struct span span = span_of(frame);
    if (span.size == 0) {
        return tt_elide(tt_str_c(frame->msg), out, out_size);
    }
    pthread_mutex_lock(&ring.lock);
    bool is_intact = ring.end - span.at <= RING_SIZE;
    size_t len = tt_elide(is_intact ? tt_str(ring_text + span.at % RING_SIZE, span.size)
                                    : tt_str_c(frame->msg),
                          out, out_size);
    pthread_mutex_unlock(&ring.lock);
    return len;
}

static void add_frame(struct tt_err *err, const char *file, int line, const char *fmt, va_list args)
    TT_PRINTF(4, 0);
static void add_frame(struct tt_err *err, const char *file, int line, const char *fmt, va_list args)
{
    if (err->frame_count >= TT_ERR_FRAME_MAX) {
        return;
    }
    char text[INLINE_SIZE] = ""; /* the arguments may point into the frame */
    struct span span = {0};
    va_list again;
    va_copy(again, args);
    if (vsnprintf(text, sizeof text, fmt, args) >= INLINE_SIZE) {
        TT_AUTO_BUF struct tt_buf whole;
        tt_buf_init(&whole, FORMATTED_SIZE_MAX);
        tt_buf_vprintf(&whole, fmt, again);
        if (tt_buf_ok(&whole)) {
            (void)tt_elide(tt_buf_view(&whole), text, sizeof text);
            span = ring_add(tt_buf_view(&whole));
        }
    }
    va_end(again);
    struct tt_err_frame *frame = &err->frame[err->frame_count++];
    frame->file = file;
    frame->line = line;
    memcpy(frame->msg, text, sizeof text);
    memcpy(frame->msg + INLINE_SIZE, &span, sizeof span);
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
    TT_AUTO_BUF struct tt_buf what;
    tt_buf_init(&what, FORMATTED_SIZE_MAX);
    va_list args;
    va_start(args, fmt);
    tt_buf_vprintf(&what, fmt, args);
    va_end(args);
    char text[64];
    const char *reason = strerror_r(errno_value, text, sizeof text);
    return tt_err_fail(err, file, line, code, "%s: %s", what.len > 0 ? what.ptr : "", reason);
}

/* Returns a buffer size that holds the whole chain of messages. */
static size_t chain_size(const struct tt_err *err)
{
    size_t size = 1;
    for (uint32_t i = 0; i < err->frame_count; i++) {
        size_t spilled = span_of(&err->frame[i]).size;
        size += (spilled > 0 ? spilled : strlen(err->frame[i].msg)) + (i > 0 ? 2 : 0);
    }
    return size;
}

/* Writes the chain of messages to `out`, whose size is at least chain_size(err). */
static size_t write_chain(const struct tt_err *err, char *out, size_t out_size)
{
    size_t len = 0;
    out[0] = '\0';
    for (uint32_t i = err->frame_count; i > 0; i--) {
        len += tt_elide(len > 0 ? TT_STR(": ") : TT_STR(""), out + len, out_size - len);
        len += read_frame(&err->frame[i - 1], out + len, out_size - len);
    }
    return len;
}

char *tt_err_text(const struct tt_err *err)
{
    size_t size = chain_size(err);
    char *text = tt_xcalloc(size, 1);
    (void)write_chain(err, text, size);
    return text;
}

size_t tt_err_format(const struct tt_err *err, char *out, size_t out_size)
{
    if (chain_size(err) <= out_size) {
        return write_chain(err, out, out_size);
    }
    TT_AUTO_FREE char *text = tt_err_text(err);
    return tt_elide(tt_str_c(text), out, out_size);
}

/* The copies that tt_err_cause has returned to one thread. They are allocated on demand, because
 * glibc writes to all thread-local storage when it starts a thread, which makes it resident. */
struct cause_copies {
    char *slots[CAUSE_SLOTS]; /* owned; NULL until used */
    unsigned next;
};

static pthread_key_t copies_key;

static void free_copies(void *arg)
{
    struct cause_copies *copies = arg;
    for (size_t i = 0; i < CAUSE_SLOTS; i++) {
        tt_free(copies->slots[i]);
    }
    tt_free(copies);
}

static void create_copies_key(void)
{
    int r = pthread_key_create(&copies_key, free_copies);
    TT_ASSERT(r == 0);
}

/* Returns the calling thread's copies, which are freed when the thread exits. */
static struct cause_copies *thread_copies(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    int r = pthread_once(&once, create_copies_key);
    TT_ASSERT(r == 0);
    struct cause_copies *copies = pthread_getspecific(copies_key);
    if (copies == NULL) {
        copies = TT_NEW(struct cause_copies);
        r = pthread_setspecific(copies_key, copies);
        TT_ASSERT(r == 0);
    }
    return copies;
}

const char *tt_err_cause(const struct tt_err *err)
{
    if (err->frame_count == 0 || span_of(&err->frame[0]).size == 0) {
        return err->frame_count > 0 ? err->frame[0].msg : "";
    }
    /* Another thread can overwrite the ring at any time, so the caller receives a copy. */
    struct cause_copies *copies = thread_copies();
    char **slot = &copies->slots[copies->next++ % CAUSE_SLOTS];
    if (*slot == NULL) {
        *slot = tt_xmalloc(TT_MESSAGE_SIZE);
    }
    (void)read_frame(&err->frame[0], *slot, TT_MESSAGE_SIZE);
    return *slot;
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
