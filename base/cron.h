/* Cron schedules: "m h day month weekday" with names, lists, ranges and steps, and @hourly, @daily
 * (@midnight), @weekly, @monthly and @yearly (@annually).
 *
 * Times are seconds since 1970 on the clock that the schedule refers to. As in standard cron, if
 * both day and weekday are restricted, a match on either suffices. All functions are pure.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: tt_cron_parse returns false for an invalid schedule. */
#ifndef BASE_CRON_H
#define BASE_CRON_H

#include "base/str.h"
#include "base/zone.h"

struct tt_cron {
    uint64_t minutes;                /* bit i: minute i */
    uint32_t hours, days, months;    /* bit sets; days and months start at 1 */
    uint32_t weekdays;               /* bit 0: Sunday */
    bool is_any_day, is_any_weekday; /* the field is a wildcard */
};
/* Parses a schedule into *ret, or returns false. Weekdays 0 and 7 are both Sunday. A day or weekday
 * field is unrestricted if it lists '*' or '?' without a step above 1, as in Kubernetes. */
bool tt_cron_parse(struct tt_str text, struct tt_cron *ret);
/* Returns the schedule's first time strictly after `after`, or INT64_MIN if there is none within
 * eight years. Times are seconds since 1970; the caller applies any time zone offset. */
int64_t tt_cron_next(const struct tt_cron *cron, int64_t after);
/* Returns the schedule's latest time at or before `until`, or INT64_MIN if there is none within
 * eight years and since 1970. Times are seconds since 1970. */
int64_t tt_cron_last(const struct tt_cron *cron, int64_t until);
/* Returns the first time strictly after `after` of a schedule in the local time of `zone` (NULL:
 * UTC), or INT64_MIN if there is none within eight years. Both times are Unix seconds. As in
 * Kubernetes, a local time that a change of the offset skips never occurs, and one that it repeats
 * occurs twice. */
int64_t tt_cron_next_in(const struct tt_cron *cron, const struct tt_zone *zone, int64_t after);
/* Returns the latest time at or before `until` of a schedule in the local time of `zone` (NULL:
 * UTC), or INT64_MIN if there is none within eight years and since 1970. Both times are Unix
 * seconds. A skipped local time never occurs, and a repeated one occurs twice. */
int64_t tt_cron_last_in(const struct tt_cron *cron, const struct tt_zone *zone, int64_t until);
/* Returns the next time like tt_cron_next_in, but as Vixie cron treats a change of the offset: a
 * skipped local time occurs at the end of the gap, and a repeated one occurs only the first time. A
 * schedule that includes every hour follows elapsed time instead. */
int64_t tt_cron_next_once(const struct tt_cron *cron, const struct tt_zone *zone, int64_t after);

#endif
