#include "base/log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hash.h"
#include "base/json.h"

/* Happy path: each line is built in memory and written with one write(2), so lines from threads or
 * processes that share a file do not interleave.
 * Failure modes: a full disk or a closed or stalled reader must not stop the control plane, so the
 * line is counted and dropped, as is an overlong line. An overlong value is truncated.
 *
 * Tenants can provoke warnings at will, and journald then drops the process's other messages too.
 * Warnings are therefore limited per message and "namespace" field, unless the level is debug. */

enum { LOG_LINE_MAX = 32768, LOG_VALUE_MAX = 4096, LOG_NODE_SIZE = 64, STALL_MS = 100 };
enum { WARNINGS_MAX = 100, WINDOW_MS = 60000, WINDOW_COUNT = 4096 };

/* Configured once before threads start; afterwards only the level and the counters change. */
static struct {
    int fd;                      /* borrowed; never closed here */
    char node[LOG_NODE_SIZE];    /* this server's name; "": the key is omitted */
    _Atomic uint64_t unreported; /* lines dropped since the last successful write */
} log_target = {.fd = STDERR_FILENO};
static _Atomic int log_level = TT_LOG_INFO;
static _Atomic uint64_t log_dropped;
/* Indexed by a hash of the message and the namespace; warnings that collide share a limit. A race
 * between threads only moves a few lines from one window to the next. */
static struct window {
    _Atomic uint64_t end_ms; /* monotonic */
    _Atomic uint64_t count;
    _Atomic uint64_t left_out; /* since the last line that was written */
} log_windows[WINDOW_COUNT];

static const char *const level_names[] = {"debug", "info", "warn", "error"};

void tt_log_setup(int fd, enum tt_log_level level, const char *node)
{
    size_t len = node ? strnlen(node, LOG_NODE_SIZE - 1) : 0;
    log_target.fd = fd;
    log_target.unreported = 0;
    if (len > 0) {
        memcpy(log_target.node, node, len);
    }
    log_target.node[len] = '\0';
    tt_log_set_level(level);
}

void tt_log_set_level(enum tt_log_level level)
{
    atomic_store_explicit(&log_level, (int)level, memory_order_relaxed);
}

bool tt_log_enabled(enum tt_log_level level)
{
    return (int)level >= atomic_load_explicit(&log_level, memory_order_relaxed);
}

bool tt_log_level_parse(struct tt_str text, enum tt_log_level *ret)
{
    for (int i = TT_LOG_DEBUG; i <= TT_LOG_ERROR; i++) {
        if (tt_str_eq_c(text, level_names[i])) {
            *ret = (enum tt_log_level)i;
            return true;
        }
    }
    return false;
}

uint64_t tt_log_dropped_count(void)
{
    return atomic_load_explicit(&log_dropped, memory_order_relaxed);
}

static void write_field(struct tt_json_writer *w, const struct tt_log_field *field)
{
    char text[TT_ERR_FRAME_MAX * TT_ERR_MSG_SIZE];
    switch (field->type) {
    case TT_LOG_FIELD_STR:
        tt_json_str(w, field->key, tt_str_head(field->v.str, LOG_VALUE_MAX));
        break;
    case TT_LOG_FIELD_U64:
        tt_json_u64(w, field->key, field->v.u64);
        break;
    case TT_LOG_FIELD_I64:
        tt_json_i64(w, field->key, field->v.i64);
        break;
    case TT_LOG_FIELD_BOOL:
        tt_json_bool(w, field->key, field->v.boolean);
        break;
    case TT_LOG_FIELD_ERR:
        tt_json_str(w, field->key, tt_str(text, tt_err_format(field->v.err, text, sizeof text)));
        break;
    case TT_LOG_FIELD_END:
        break;
    }
}

/* Reports whether `fd` is a pipe that may lack room for `size` bytes, although it is writable.
 * POLLOUT guarantees only PIPE_BUF bytes. A pipe's pages are at least half full on average, except
 * for the first, the last and the one in which the new line ends. */
static bool pipe_lacks_room(int fd, size_t size)
{
    int capacity = size > PIPE_BUF ? fcntl(fd, F_GETPIPE_SZ) : -1;
    int queued = 0;
    if (capacity < 0 || ioctl(fd, FIONREAD, &queued) != 0) {
        return false;
    }
    size_t used = queued > 0 ? 2 * (size_t)queued + 3 * (size_t)getpagesize() : 0;
    return used + size > (size_t)capacity;
}

/* Writes the line if the descriptor is writable within `timeout_ms`. O_NONBLOCK would also affect
 * the other processes that share the descriptor, and could split lines. */
static bool write_line(const struct tt_buf *line, int timeout_ms)
{
    struct pollfd target = {.fd = log_target.fd, .events = POLLOUT};
    for (; pipe_lacks_room(target.fd, line->len); timeout_ms--) {
        if (timeout_ms == 0) {
            return false;
        }
        (void)poll(NULL, 0, 1); /* no event reports more room in a writable pipe */
    }
    ssize_t count;
    do {
        count = poll(&target, 1, timeout_ms);
        count = count > 0 ? write(target.fd, line->ptr, line->len) : count;
    } while (count < 0 && errno == EINTR);
    return count == (ssize_t)line->len;
}

/* Counts a warning and returns whether it is within its limit. If so, sets *ret_left_out to the
 * number of warnings that were omitted before it. */
static bool admit_warning(const char *msg, const struct tt_log_field *fields,
                          uint64_t *ret_left_out)
{
    uint64_t hash = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_str_c(msg));
    for (; fields->type != TT_LOG_FIELD_END; fields++) {
        if (fields->type == TT_LOG_FIELD_STR && strcmp(fields->key, "namespace") == 0) {
            hash = tt_fnv1a_str(hash, fields->v.str);
        }
    }
    struct window *window = &log_windows[hash % WINDOW_COUNT];
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (now_ms >= atomic_load(&window->end_ms)) {
        atomic_store(&window->end_ms, now_ms + WINDOW_MS);
        atomic_store(&window->count, 0);
    }
    if (atomic_fetch_add(&window->count, 1) >= WARNINGS_MAX) {
        atomic_fetch_add(&window->left_out, 1);
        return false;
    }
    *ret_left_out = atomic_exchange(&window->left_out, 0);
    return true;
}

void tt_log_write(enum tt_log_level level, const char *mod, const char *msg,
                  const struct tt_log_field *fields)
{
    TT_ASSERT(level >= TT_LOG_DEBUG && level <= TT_LOG_ERROR);
    uint64_t left_out = 0;
    if (level == TT_LOG_WARN && !tt_log_enabled(TT_LOG_DEBUG) &&
        !admit_warning(msg, fields, &left_out)) {
        return;
    }
    int saved_errno = errno; /* the caller may still need errno */
    char when[TT_TIME_TEXT_SIZE];
    size_t when_len = tt_time_format_ms(tt_clock_wall_ms(tt_clock_real()), when);
    TT_AUTO_BUF struct tt_buf line;
    tt_buf_init(&line, LOG_LINE_MAX);
    (void)tt_buf_reserve(&line, 512); /* one allocation for most lines */
    struct tt_json_writer w;
    tt_json_begin(&w, &line);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "ts", tt_str(when, when_len));
    tt_json_c(&w, "level", level_names[level]);
    tt_json_c(&w, "mod", mod);
    tt_json_str(&w, "msg", tt_str_head(tt_str_c(msg), LOG_VALUE_MAX));
    if (log_target.node[0] != '\0') {
        tt_json_c(&w, "node", log_target.node);
    }
    for (; fields->type != TT_LOG_FIELD_END; fields++) {
        write_field(&w, fields);
    }
    if (left_out > 0) {
        tt_json_u64(&w, "suppressed", left_out);
    }
    uint64_t dropped = atomic_exchange(&log_target.unreported, 0);
    if (dropped > 0) {
        tt_json_u64(&w, "dropped_lines", dropped);
    }
    tt_json_object_end(&w);
    tt_buf_char(&line, '\n');
    if (!tt_buf_ok(&line) || !write_line(&line, dropped > 0 || log_target.fd < 0 ? 0 : STALL_MS)) {
        atomic_fetch_add(&log_target.unreported, dropped + 1);
        atomic_fetch_add_explicit(&log_dropped, 1, memory_order_relaxed);
    }
    errno = saved_errno;
}
