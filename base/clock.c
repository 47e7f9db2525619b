#include "base/clock.h"

#include <stdio.h>
#include <time.h>

/* Implements its own calendar arithmetic (proleptic Gregorian, days since 1970-01-01), because
 * libc's depends on the time zone and has no portable inverse.
 * Failure modes: the kernel clocks used here cannot fail (asserted). Text that is not RFC 3339 is
 * rejected. */

static const int64_t day_s = 86400;
static const int64_t days_before_1970 = 719468; /* since 0000-03-01 */
static const int64_t year_1_s = -62135596800;
static const int64_t year_10000_s = 253402300800;

static uint64_t real_monotonic_ns(void *ctx)
{
    (void)ctx; /* the real clock has no state */
    struct timespec now;
    int r = clock_gettime(CLOCK_MONOTONIC, &now);
    TT_ASSERT(r == 0);
    return (uint64_t)now.tv_sec * UINT64_C(1000000000) + (uint64_t)now.tv_nsec;
}

uint64_t tt_clock_thread_ns(void)
{
    struct timespec used;
    int r = clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    TT_ASSERT(r == 0);
    return (uint64_t)used.tv_sec * UINT64_C(1000000000) + (uint64_t)used.tv_nsec;
}

static uint64_t real_wall_ms(void *ctx)
{
    (void)ctx; /* the real clock has no state */
    struct timespec now;
    int r = clock_gettime(CLOCK_REALTIME, &now);
    TT_ASSERT(r == 0);
    return (uint64_t)now.tv_sec * 1000u + (uint64_t)now.tv_nsec / 1000000u;
}

const struct tt_clock *tt_clock_real(void)
{
    static const struct tt_clock real = {real_monotonic_ns, real_wall_ms, NULL};
    return &real;
}

/* Years start in March here, so that the leap day is the last day of its year (Howard Hinnant,
 * "chrono-Compatible Low-Level Date Algorithms"). */
struct tt_date tt_date_of_days(int64_t days)
{
    TT_ASSERT(days >= -days_before_1970);
    uint64_t z = (uint64_t)(days + days_before_1970);
    uint64_t era = z / 146097;
    uint64_t day_of_era = z % 146097;
    uint64_t year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36524 - day_of_era / 146096) / 365;
    uint64_t day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    uint64_t march_month = (5 * day_of_year + 2) / 153;
    struct tt_date civil;
    civil.day = (unsigned)(day_of_year - (153 * march_month + 2) / 5 + 1);
    civil.month = (unsigned)(march_month < 10 ? march_month + 3 : march_month - 9);
    civil.year = year_of_era + era * 400 + (civil.month <= 2 ? 1 : 0);
    return civil;
}

int64_t tt_date_to_days(struct tt_date civil)
{
    uint64_t year = civil.month <= 2 ? civil.year - 1 : civil.year;
    uint64_t era = year / 400;
    uint64_t year_of_era = year % 400;
    uint64_t march_month = civil.month > 2 ? civil.month - 3 : civil.month + 9;
    uint64_t day_of_year = (153 * march_month + 2) / 5 + civil.day - 1;
    uint64_t day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    return (int64_t)(era * 146097 + day_of_era) - days_before_1970;
}

enum { SECONDS_TEXT_SIZE = sizeof "yyyy-mm-ddThh:mm:ss" };

static void put_two_digits(char *out, unsigned value)
{
    out[0] = (char)('0' + value / 10);
    out[1] = (char)('0' + value % 10);
}

/* Formats "2026-01-02T03:04:05" without a zone. Avoids printf, which would dominate the cost of
 * encoding an object, because every object has a timestamp. */
static size_t format_seconds(int64_t wall_s, char out[TT_TIME_TEXT_SIZE])
{
    int64_t since_s = wall_s + days_before_1970 * day_s;
    TT_ASSERT(since_s >= 0);
    struct tt_date civil = tt_date_of_days(since_s / day_s - days_before_1970);
    unsigned second = (unsigned)(since_s % day_s);
    unsigned year = (unsigned)(civil.year % 10000);
    memcpy(out, "yyyy-mm-ddThh:mm:ss", SECONDS_TEXT_SIZE);
    put_two_digits(out, year / 100);
    put_two_digits(out + 2, year % 100);
    put_two_digits(out + 5, civil.month);
    put_two_digits(out + 8, civil.day);
    put_two_digits(out + 11, second / 3600);
    put_two_digits(out + 14, second / 60 % 60);
    put_two_digits(out + 17, second % 60);
    return SECONDS_TEXT_SIZE - 1;
}

static size_t format_tail(char out[TT_TIME_TEXT_SIZE], size_t at, int digits, unsigned fraction)
{
    if (digits == 0) {
        out[at] = 'Z';
        out[at + 1] = '\0';
        return at + 1;
    }
    int len = snprintf(out + at, TT_TIME_TEXT_SIZE - at, ".%0*uZ", digits, fraction);
    TT_ASSERT(len > 0 && at + (size_t)len < TT_TIME_TEXT_SIZE);
    return at + (size_t)len;
}

size_t tt_time_write(const struct tt_time *time, char out[TT_TIME_TEXT_SIZE])
{
    return format_tail(out, format_seconds(time->wall_s, out), time->digits, time->fraction);
}

size_t tt_time_format(uint64_t wall_ms, char out[TT_TIME_TEXT_SIZE])
{
    return format_tail(out, format_seconds((int64_t)(wall_ms / 1000), out), 0, 0);
}

size_t tt_time_format_micro(uint64_t wall_us, char out[TT_TIME_TEXT_SIZE])
{
    return format_tail(out, format_seconds((int64_t)(wall_us / 1000000), out), 6,
                       (unsigned)(wall_us % 1000000));
}

size_t tt_time_format_ms(uint64_t wall_ms, char out[TT_TIME_TEXT_SIZE])
{
    return format_tail(out, format_seconds((int64_t)(wall_ms / 1000), out), 3,
                       (unsigned)(wall_ms % 1000));
}

/* Consumes exactly `digits` digits, followed by the character `after` unless that is 0. */
static bool take_number(struct tt_str *s, size_t digits, char after, unsigned max, unsigned *ret)
{
    uint64_t value;
    if (s->len < digits || !tt_str_to_u64(tt_str_head(*s, digits), &value) || value > max) {
        return false;
    }
    *s = tt_str_skip(*s, digits);
    if (after != 0) {
        if (s->len == 0 || (s->ptr[0] | (after == 't' ? 0x20 : 0)) != after) {
            return false;
        }
        *s = tt_str_skip(*s, 1);
    }
    *ret = (unsigned)value;
    return true;
}

/* Consumes an optional fraction such as ".123456789" and truncates it to milliseconds. */
static bool take_fraction(struct tt_str *s, unsigned *ret_ms)
{
    unsigned ms = 0;
    unsigned scale = 100;
    size_t digits = 0;
    if (s->len == 0 || s->ptr[0] != '.') {
        *ret_ms = 0;
        return true;
    }
    *s = tt_str_skip(*s, 1);
    for (; s->len > 0 && s->ptr[0] >= '0' && s->ptr[0] <= '9'; digits++) {
        ms += scale * (unsigned)(s->ptr[0] - '0');
        scale /= 10;
        *s = tt_str_skip(*s, 1);
    }
    *ret_ms = ms;
    return digits > 0;
}

/* Parses "Z" or "+hh:mm" and returns the offset of local time from UTC in seconds. */
static bool take_offset(struct tt_str *s, int64_t *ret_s)
{
    if (tt_str_eq_nocase(*s, TT_STR("Z"))) {
        *ret_s = 0;
        return true;
    }
    if (s->len == 0 || (s->ptr[0] != '+' && s->ptr[0] != '-')) {
        return false;
    }
    int64_t sign = s->ptr[0] == '-' ? -1 : 1;
    unsigned hours;
    unsigned minutes;
    *s = tt_str_skip(*s, 1);
    if (!take_number(s, 2, ':', 23, &hours) || !take_number(s, 2, 0, 59, &minutes) || s->len > 0) {
        return false;
    }
    *ret_s = sign * (int64_t)(hours * 60 + minutes) * 60;
    return true;
}

static bool take_date(struct tt_str *s, struct tt_date *ret)
{
    static const uint8_t month_days[] = {31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    unsigned year;
    struct tt_date civil = {0};
    if (!take_number(s, 4, '-', 9999, &year) || !take_number(s, 2, '-', 12, &civil.month) ||
        !take_number(s, 2, 't', 31, &civil.day)) {
        return false;
    }
    if (year < 1 || civil.month < 1 || civil.day < 1 || civil.day > month_days[civil.month - 1]) {
        return false;
    }
    bool leap = (year % 4 == 0 && year % 100 != 0) || year % 400 == 0;
    if (civil.month == 2 && civil.day == 29 && !leap) {
        return false;
    }
    civil.year = year;
    *ret = civil;
    return true;
}

bool tt_time_read(struct tt_str rfc3339, struct tt_time *ret_time)
{
    struct tt_date civil;
    unsigned hour;
    unsigned minute;
    unsigned second;
    unsigned ms;
    int64_t offset_s;
    if (!take_date(&rfc3339, &civil) || !take_number(&rfc3339, 2, ':', 23, &hour) ||
        !take_number(&rfc3339, 2, ':', 59, &minute) || !take_number(&rfc3339, 2, 0, 60, &second) ||
        !take_fraction(&rfc3339, &ms) || !take_offset(&rfc3339, &offset_s)) {
        return false;
    }
    int64_t wall_s =
        tt_date_to_days(civil) * day_s + (int64_t)((hour * 60 + minute) * 60 + second) - offset_s;
    if (wall_s < year_1_s || wall_s >= year_10000_s) {
        return false; /* an offset or a leap second has moved it out of the range of tt_time */
    }
    *ret_time = (struct tt_time){.wall_s = wall_s, .fraction = ms, .digits = 3};
    return true;
}

bool tt_time_parse(struct tt_str rfc3339, uint64_t *ret_wall_ms)
{
    struct tt_time time;
    if (!tt_time_read(rfc3339, &time) || time.wall_s < 0) {
        return false; /* no tutti timestamp precedes 1970 */
    }
    *ret_wall_ms = (uint64_t)time.wall_s * 1000 + time.fraction;
    return true;
}
