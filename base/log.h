/* Structured logging: writes one JSON line per event to a file descriptor, standard error by
 * default.
 *   TT_LOG(TT_LOG_INFO, "raft", "became leader", TT_F_U64("term", term));
 * writes
 *   {"ts":"...","level":"info","mod":"raft","msg":"became leader","node":"s1","term":3}
 * The style guide fixes the common keys: ts level mod msg node term index kind namespace name
 * generation req_id op_id dur_ms err. An event may add a few of its own. There is no field type for
 * secrets, so they cannot be logged.
 *
 * Ownership: all arguments are borrowed.
 * Thread: any; one write(2) per line.
 * Errors: a line that cannot be written within 100 ms is dropped. The next line reports the number
 * in "dropped_lines". */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include "base/err.h"
#include "base/str.h"

enum tt_log_level { TT_LOG_DEBUG, TT_LOG_INFO, TT_LOG_WARN, TT_LOG_ERROR };

enum tt_log_field_type {
    TT_LOG_FIELD_END,
    TT_LOG_FIELD_STR,
    TT_LOG_FIELD_U64,
    TT_LOG_FIELD_I64,
    TT_LOG_FIELD_BOOL,
    TT_LOG_FIELD_ERR
};
struct tt_log_field {
    enum tt_log_field_type type; /* selects the member of v */
    const char *key;             /* NUL-terminated, borrowed; NULL only in TT_F_END */
    union {
        struct tt_str str; /* borrowed; truncated to 4096 bytes */
        uint64_t u64;
        int64_t i64;
        bool boolean;
        const struct tt_err *err; /* written as "err": "outer: inner" */
    } v;
};
#define TT_F_STR(k, s)  ((struct tt_log_field){TT_LOG_FIELD_STR, (k), {.str = (s)}})
#define TT_F_C(k, s)    ((struct tt_log_field){TT_LOG_FIELD_STR, (k), {.str = tt_str_c(s)}})
#define TT_F_U64(k, n)  ((struct tt_log_field){TT_LOG_FIELD_U64, (k), {.u64 = (n)}})
#define TT_F_I64(k, n)  ((struct tt_log_field){TT_LOG_FIELD_I64, (k), {.i64 = (n)}})
#define TT_F_BOOL(k, b) ((struct tt_log_field){TT_LOG_FIELD_BOOL, (k), {.boolean = (b)}})
#define TT_F_ERR(e)     ((struct tt_log_field){TT_LOG_FIELD_ERR, "err", {.err = (e)}})
#define TT_F_END        ((struct tt_log_field){TT_LOG_FIELD_END, NULL, {.u64 = 0}})

#ifdef __cppcheck__
/* cppcheck does not support __VA_OPT__ and would skip the whole file. */
#define TT_LOG(level, mod, msg, ...) ((void)(level), (void)(mod), (void)(msg))
#else
/* Logs an event. The level is checked first, so a disabled line costs one load. The macro is an
 * expression, so it adds no nesting level to the function that uses it. */
#define TT_LOG(level, mod, msg, ...)                                                               \
    (tt_log_enabled(level)                                                                         \
         ? tt_log_write((level), (mod), (msg),                                                     \
                        (const struct tt_log_field[]){__VA_ARGS__ __VA_OPT__(, ) TT_F_END})        \
         : (void)0)
#endif

bool tt_log_enabled(enum tt_log_level level);
void tt_log_write(enum tt_log_level level, const char *mod, const char *msg,
                  const struct tt_log_field *fields);
/* Directs log messages of at least `level` to `fd`, which is borrowed, and labels them with the
 * name `node` (up to 63 bytes, copied; may be NULL). Call it before starting threads. */
void tt_log_setup(int fd, enum tt_log_level level, const char *node);
void tt_log_set_level(enum tt_log_level level);
bool tt_log_level_parse(struct tt_str text, enum tt_log_level *ret);
/* Returns how many lines the process has dropped because a write failed or they exceeded 32 KiB. */
uint64_t tt_log_dropped_count(void);

#endif
