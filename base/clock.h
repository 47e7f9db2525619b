/* Time. This is the only module that reads a clock; a simulation supplies its own struct tt_clock.
 * Monotonic time drives timers and timeouts. Wall time is only used for human-readable timestamps,
 * and correctness never depends on it.
 *
 * Ownership: a clock is borrowed by its users.
 * Thread: any for the real clock; the simulation's thread for a virtual clock.
 * Errors: none. */
#ifndef BASE_CLOCK_H
#define BASE_CLOCK_H

#include "base/str.h"

struct tt_clock {
    uint64_t (*monotonic_ns)(void *ctx); /* arbitrary origin; never decreases */
    uint64_t (*wall_ms)(void *ctx);      /* Unix time */
    void *ctx;
};
const struct tt_clock *tt_clock_real(void);
static inline uint64_t tt_clock_ns(const struct tt_clock *c)
{
    return c->monotonic_ns(c->ctx);
}
static inline uint64_t tt_clock_ms(const struct tt_clock *c)
{
    return c->monotonic_ns(c->ctx) / 1000000u;
}
static inline uint64_t tt_clock_wall_ms(const struct tt_clock *c)
{
    return c->wall_ms(c->ctx);
}

/* Returns the CPU time, in nanoseconds, that the calling thread has used since it started. */
uint64_t tt_clock_thread_ns(void);

/* A date in the proleptic Gregorian calendar. */
struct tt_date {
    uint64_t year;
    unsigned month; /* 1 to 12 */
    unsigned day;   /* 1 to 31 */
};
/* Converts days since 1970-01-01 to a date, which must not be earlier than 0000-03-01. */
struct tt_date tt_date_of_days(int64_t days);
/* Converts a date, which must not be earlier than 0000-03-01, to days since 1970-01-01. */
int64_t tt_date_to_days(struct tt_date civil);

enum { TT_TIME_TEXT_SIZE = 40 };
/* Formats Unix milliseconds as a NUL-terminated metav1.Time in UTC, such as "2026-01-02T03:04:05Z",
 * and returns its length. */
size_t tt_time_format(uint64_t wall_ms, char out[TT_TIME_TEXT_SIZE]);
/* Formats Unix microseconds as a NUL-terminated metav1.MicroTime in UTC, such as
 * "2026-01-02T03:04:05.000006Z", and returns its length. */
size_t tt_time_format_micro(uint64_t wall_us, char out[TT_TIME_TEXT_SIZE]);
/* Formats Unix milliseconds as a NUL-terminated log timestamp in UTC, such as
 * "2026-01-02T03:04:05.004Z", and returns its length. */
size_t tt_time_format_ms(uint64_t wall_ms, char out[TT_TIME_TEXT_SIZE]);
/* Parses an RFC 3339 timestamp, which may have a fraction and must end in Z or an offset, into Unix
 * milliseconds. Returns false if it is malformed or precedes 1970. */
bool tt_time_parse(struct tt_str rfc3339, uint64_t *ret_wall_ms);

/* A timestamp that may precede 1970, as user-supplied timestamps can. */
struct tt_time {
    int64_t wall_s;    /* Unix time, years 1 to 9999 */
    uint32_t fraction; /* fractional second, as `digits` decimal digits */
    int digits;        /* 0, 3 or 6 */
};
size_t tt_time_write(const struct tt_time *time, char out[TT_TIME_TEXT_SIZE]);
/* Parses an RFC 3339 timestamp, which may precede 1970, into *ret_time. Applies the offset,
 * truncates the fraction to milliseconds and sets `digits` to 3. Returns false if it is invalid. */
bool tt_time_read(struct tt_str rfc3339, struct tt_time *ret_time);

#endif
