/* Evaluates the windows of a Schedule. Instants are Unix seconds; dates are days since 1970.
 *
 * A window belongs to the local day on which it starts. If a clock change skips its start or end,
 * that happens at the end of the gap. If a clock change repeats it, the longer window applies.
 *
 * Ownership: a calendar borrows from its arguments and the arena.
 * Thread: any.
 * Errors: as documented per function. */
#ifndef MODEL_COST_SCHEDULE_H
#define MODEL_COST_SCHEDULE_H

#include "base/zone.h"
#include "lib/json/json.h"

enum { TT_WINDOWS_MAX = 32, TT_HOLIDAYS_MAX = 4096, TT_WEEK_S = 7 * 86400 };

struct tt_window {
    unsigned days;          /* bit 0: Monday */
    int64_t start_s, end_s; /* since the local midnight before the start */
};
struct tt_holiday {
    int64_t first, end; /* dates; `end` is the first date after it */
    /* Unless `month` is 0, it recurs yearly until the date `last`: on `day` of the month or, if
     * `week` is not 0, on that week's `weekday`. Weeks count from 1, or from -1 for the last. */
    int64_t month, day, week, weekday, last;
};
struct tt_calendar {
    const struct tt_zone *zone; /* NULL: UTC */
    struct tt_window windows[TT_WINDOWS_MAX];
    size_t window_count;
    struct tt_holiday *holidays; /* room for TT_HOLIDAYS_MAX */
    size_t holiday_count;
};

/* Parses "HH:MM", up to "24:00", into seconds since midnight. Returns false if it is invalid. */
bool tt_schedule_parse_clock(struct tt_str text, int64_t *ret_seconds);
/* Parses "YYYY-MM-DD" into a date. Returns false if it is invalid. */
bool tt_schedule_parse_date(struct tt_str text, int64_t *ret_date);
/* Converts `local`, a local time in seconds since 1970-01-01 00:00, to Unix seconds. A time that a
 * clock change repeats yields its first occurrence; a skipped one yields the end of the gap. */
int64_t tt_schedule_instant(const struct tt_zone *zone, int64_t local);

/* Reads the windows and holidays of a Schedule's validated `spec`. `zone` is its time zone, from
 * tt_zone_read. Returns TT_ETOOLARGE if the arena is full. */
int tt_calendar_read(struct tt_arena *arena, yyjson_val *spec, const struct tt_zone *zone,
                     struct tt_calendar *ret_calendar, struct tt_err *err) TT_MUST_USE;
/* Adds the all-day events of an iCalendar file (RFC 5545) as holidays. Returns TT_EINVALID and adds
 * none if the file lacks END:VCALENDAR, an event has an unsupported recurrence (only yearly rules
 * are supported), or the holidays exceed TT_HOLIDAYS_MAX. Skips cancelled events and those without
 * a valid start date. */
int tt_calendar_import(struct tt_calendar *calendar, struct tt_str text,
                       struct tt_err *err) TT_MUST_USE;

struct tt_window_state {
    bool is_open;
    int64_t change; /* when it next closes or opens; 0: not within a year */
};
/* Returns whether a window is open at `now`, and when that next changes. Adjacent windows count as
 * one. Ignores windows that start on a holiday. */
struct tt_window_state tt_calendar_state(const struct tt_calendar *calendar, int64_t now);
/* Returns the seconds of an ordinary week, without holidays or clock changes, in which no window
 * is open. */
int64_t tt_calendar_closed_s(const struct tt_calendar *calendar);

/* Reports whether an entry of spec.targets has a selector and no providerField, and its `kinds` is
 * empty or lists `kind`. */
bool tt_schedule_selects_kind(yyjson_val *target, const char *kind);

enum { TT_LOCAL_TIME_SIZE = 32 };
/* Formats an instant in the zone as "Mon 2027-01-04 08:00", and returns `out`. */
const char *tt_schedule_format(const struct tt_zone *zone, int64_t instant,
                               char out[TT_LOCAL_TIME_SIZE]);

#endif
