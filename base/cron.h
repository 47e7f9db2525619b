/* Schedules as cron has them: "m h day month weekday", with names, lists, ranges and steps, and
 * @hourly, @daily (@midnight), @weekly, @monthly, @yearly (@annually).
 *
 * Times are seconds since 1970 of the clock that the schedule is meant for. When both days are
 * restricted, either is enough, as everywhere. Pure. Ownership: plain values. Thread: any. Errors:
 * false for what is no schedule. */
#ifndef BASE_CRON_H
#define BASE_CRON_H

#include "base/str.h"

struct tt_cron {
    uint64_t minutes;                /* bit i: minute i */
    uint32_t hours, days, months;    /* likewise; days and months from 1 on */
    uint32_t weekdays;               /* bit 0: Sunday */
    bool is_any_day, is_any_weekday; /* written as a star */
};
bool tt_cron_parse(struct tt_str text, struct tt_cron *ret);
/* The first time behind `after`, and the newest one not behind `until`; INT64_MIN: none in eight
 * years. */
int64_t tt_cron_next(const struct tt_cron *cron, int64_t after);
int64_t tt_cron_last(const struct tt_cron *cron, int64_t until);

#endif
