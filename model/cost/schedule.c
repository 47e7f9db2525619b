/* Converts each window of each local day to an interval of instants, and merges the intervals. */
#include "model/cost/schedule.h"

#include "base/clock.h"

#include <stdio.h>

enum { DAY_S = 86400, HORIZON_DAYS = 370, DATE_SIZE = 10, COMPACT_DATE_SIZE = 8 };
enum { YEARS_MAX = 1000 };

static const char *const weekdays[] = {"Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"};

static unsigned weekday_of(int64_t date)
{
    return (unsigned)((date % 7 + 10) % 7); /* 1970-01-01 was a Thursday */
}

/* Returns the date of the first day of a month, from 1 to 13. */
static int64_t month_start(int64_t year, int64_t month)
{
    const struct tt_date first = {.year = (uint64_t)(year + (month - 1) / 12),
                                  .month = (unsigned)((month - 1) % 12 + 1),
                                  .day = 1};
    return tt_date_to_days(first);
}

bool tt_schedule_parse_clock(struct tt_str text, int64_t *ret_seconds)
{
    if (text.len != 5 || text.ptr[2] != ':') {
        return false;
    }
    int64_t digits[5] = {0};
    for (size_t i = 0; i < text.len; i++) {
        digits[i] = text.ptr[i] - '0';
        if (i != 2 && (digits[i] < 0 || digits[i] > 9)) {
            return false;
        }
    }
    *ret_seconds = (digits[0] * 10 + digits[1]) * 3600 + (digits[3] * 10 + digits[4]) * 60;
    return digits[3] < 6 && *ret_seconds <= DAY_S;
}

bool tt_schedule_parse_date(struct tt_str text, int64_t *ret_date)
{
    char time[TT_TIME_TEXT_SIZE];
    uint64_t ms = 0;
    if (text.len != DATE_SIZE) {
        return false;
    }
    (void)snprintf(time, sizeof time, "%.10sT00:00:00Z", text.ptr); /* it fits */
    bool is_valid = tt_time_parse(tt_str_c(time), &ms);
    *ret_date = (int64_t)(ms / 1000 / DAY_S);
    return is_valid;
}

/* Returns the first or last instant at which the clocks show `local`, or the end of the gap. */
static int64_t instant_of(const struct tt_zone *zone, int64_t local, bool is_last)
{
    int64_t before = tt_zone_offset(zone, local - DAY_S);
    int64_t after = tt_zone_offset(zone, local + DAY_S);
    bool is_before = tt_zone_offset(zone, local - before) == before;
    bool is_after = tt_zone_offset(zone, local - after) == after;
    if (is_before || is_after) {
        return local - (is_after && (is_last || !is_before) ? after : before);
    }
    int64_t low = local - after, high = local - before;
    while (low < high) {
        int64_t middle = low + (high - low) / 2;
        if (tt_zone_offset(zone, middle) == after) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return high;
}

int64_t tt_schedule_instant(const struct tt_zone *zone, int64_t local)
{
    return instant_of(zone, local, false);
}

const char *tt_schedule_format(const struct tt_zone *zone, int64_t instant,
                               char out[TT_LOCAL_TIME_SIZE])
{
    char text[TT_TIME_TEXT_SIZE];
    int64_t local = instant + tt_zone_offset(zone, instant);
    (void)tt_time_format(local > 0 ? (uint64_t)local * 1000 : 0, text); /* the length is fixed */
    (void)snprintf(out, TT_LOCAL_TIME_SIZE, "%s %.10s %.5s", weekdays[weekday_of(local / DAY_S)],
                   text, text + DATE_SIZE + 1);
    return out;
}

static bool read_window(yyjson_val *value, struct tt_window *ret_window)
{
    yyjson_val *days = yyjson_obj_get(value, "days"), *day;
    size_t i, count;
    *ret_window = (struct tt_window){.days = yyjson_arr_size(days) == 0 ? 0x7f : 0};
    yyjson_arr_foreach(days, i, count, day)
    {
        for (unsigned d = 0; d < 7; d++) {
            ret_window->days |= tt_str_eq_c(tt_json_str_of(day), weekdays[d]) ? 1u << d : 0;
        }
    }
    bool is_valid =
        tt_schedule_parse_clock(tt_json_get_str(value, "start"), &ret_window->start_s) &&
        tt_schedule_parse_clock(tt_json_get_str(value, "end"), &ret_window->end_s);
    ret_window->end_s += ret_window->end_s < ret_window->start_s ? DAY_S : 0;
    return is_valid;
}

int tt_calendar_read(struct tt_arena *arena, yyjson_val *spec, const struct tt_zone *zone,
                     struct tt_calendar *ret_calendar, struct tt_err *err)
{
    struct tt_calendar calendar = {
        .zone = zone,
        .holidays = tt_arena_alloc(arena, TT_HOLIDAYS_MAX * sizeof(struct tt_holiday))};
    yyjson_val *windows = yyjson_obj_get(spec, "windows"), *item;
    yyjson_val *holidays = yyjson_obj_get(spec, "holidays");
    size_t i, count;
    if (calendar.holidays == NULL) {
        return TT_TOO_LARGE(err, "the schedule");
    }
    yyjson_arr_foreach(windows, i, count, item)
    {
        if (i < TT_WINDOWS_MAX && read_window(item, &calendar.windows[calendar.window_count])) {
            calendar.window_count++;
        }
    }
    yyjson_arr_foreach(holidays, i, count, item)
    {
        int64_t date;
        if (i < TT_HOLIDAYS_MAX && tt_schedule_parse_date(tt_json_str_of(item), &date)) {
            calendar.holidays[calendar.holiday_count++] =
                (struct tt_holiday){.first = date, .end = date + 1};
        }
    }
    *ret_calendar = calendar;
    return TT_OK;
}

bool tt_schedule_selects_kind(yyjson_val *target, const char *kind)
{
    yyjson_val *kinds = yyjson_obj_get(target, "kinds"), *item;
    size_t i, count;
    bool is_listed = yyjson_arr_size(kinds) == 0;
    yyjson_arr_foreach(kinds, i, count, item)
    {
        is_listed |= tt_str_eq_c(tt_json_str_of(item), kind);
    }
    return is_listed && yyjson_obj_get(target, "selector") != NULL &&
           yyjson_obj_get(target, "providerField") == NULL;
}

/* ---- iCalendar ---- */

struct event {
    struct tt_holiday holiday; /* first is 0 unless it lasts all day */
    struct tt_str rule;        /* the value of RRULE */
    bool is_cancelled;
    struct tt_str unsupported; /* a property that cannot be evaluated */
};

/* Returns the date of a value such as "20270101", or 0 for anything else, such as a time. */
static int64_t compact_date(struct tt_str value)
{
    char text[DATE_SIZE + 1];
    int64_t date;
    if (value.len != COMPACT_DATE_SIZE) {
        return 0;
    }
    (void)snprintf(text, sizeof text, "%.4s-%.2s-%.2s", value.ptr, value.ptr + 4, value.ptr + 6);
    return tt_schedule_parse_date(tt_str_c(text), &date) ? date : 0;
}

static void read_property(struct event *event, struct tt_str line)
{
    struct tt_str value = line, head = {0}, name = {0};
    if (!tt_str_cut(&value, ':', &head) || !tt_str_cut(&head, ';', &name)) {
        return;
    }
    if (tt_str_eq_c(name, "DTSTART")) {
        event->holiday.first = compact_date(value);
    } else if (tt_str_eq_c(name, "DTEND")) {
        event->holiday.end = compact_date(value);
    } else if (tt_str_eq_c(line, "STATUS:CANCELLED")) {
        event->is_cancelled = true;
    } else if (tt_str_eq_c(name, "RRULE")) {
        event->rule = value;
    } else if (tt_str_eq_c(name, "RDATE") || tt_str_eq_c(name, "EXDATE") ||
               (tt_str_eq_c(name, "DURATION") && !tt_str_eq_c(value, "P1D"))) {
        event->unsupported = name;
    }
}

/* Reads a value of BYDAY such as "4TH" or "-1MO". */
static bool read_nth_weekday(struct tt_holiday *holiday, struct tt_str value)
{
    size_t digits = value.len > 2 ? value.len - 2 : 0;
    holiday->weekday = 0;
    while (holiday->weekday < 7 &&
           !tt_str_eq_nocase(tt_str_skip(value, digits), tt_str(weekdays[holiday->weekday], 2))) {
        holiday->weekday++;
    }
    return holiday->weekday < 7 && tt_str_to_i64(tt_str_head(value, digits), &holiday->week) &&
           holiday->week >= -4 && holiday->week <= 4 && holiday->week != 0;
}

static bool read_rule_part(struct tt_holiday *holiday, struct tt_str name, struct tt_str value)
{
    int64_t number = 0;
    bool is_number = tt_str_to_i64(value, &number) && number > 0 && number <= YEARS_MAX;
    if (tt_str_eq_c(name, "BYDAY")) {
        return read_nth_weekday(holiday, value);
    }
    if (tt_str_eq_c(name, "UNTIL")) {
        holiday->last = compact_date(tt_str_head(value, COMPACT_DATE_SIZE));
        return holiday->last > 0;
    }
    if (!is_number) {
        return tt_str_eq_c(name, "WKST") || tt_str_eq_c(value, "YEARLY");
    }
    if (tt_str_eq_c(name, "BYMONTH")) {
        holiday->month = number;
        return number <= 12;
    }
    if (tt_str_eq_c(name, "BYMONTHDAY")) {
        holiday->day = number;
        return true;
    }
    if (tt_str_eq_c(name, "COUNT")) {
        holiday->last = month_start((int64_t)tt_date_of_days(holiday->first).year + number, 1) - 1;
        return true;
    }
    return tt_str_eq_c(name, "INTERVAL") && number == 1;
}

/* Reads a rule that yields one date a year. Returns false for any other rule. */
static bool read_rule(struct tt_holiday *holiday, struct tt_str rule)
{
    struct tt_date first = tt_date_of_days(holiday->first);
    struct tt_str part, name;
    bool is_valid = tt_str_find_str(rule, TT_STR("FREQ=YEARLY")) >= 0;
    holiday->last = INT64_MAX;
    while (is_valid && rule.len > 0 && tt_str_cut(&rule, ';', &part)) {
        is_valid =
            part.len > 0 && tt_str_cut(&part, '=', &name) && read_rule_part(holiday, name, part);
    }
    is_valid = is_valid && (holiday->month > 0 ? holiday->day == 0 || holiday->week == 0
                                               : holiday->day == 0 && holiday->week == 0);
    holiday->month = holiday->month > 0 ? holiday->month : first.month;
    holiday->day = holiday->day > 0 ? holiday->day : first.day;
    return is_valid;
}

static int add_event(struct tt_calendar *calendar, struct event event, struct tt_err *err)
{
    if (event.holiday.first == 0 || event.is_cancelled) {
        return TT_OK;
    }
    if (event.rule.len > 0 && !read_rule(&event.holiday, event.rule)) {
        event.unsupported = TT_STR("RRULE");
    }
    if (event.unsupported.len > 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "an event has an unsupported %.*s; list each date as its own event",
                       TT_STR_ARG(event.unsupported));
    }
    if (calendar->holiday_count == TT_HOLIDAYS_MAX) {
        return TT_FAIL(err, TT_EINVALID, "there are more than %d holidays", TT_HOLIDAYS_MAX);
    }
    if (event.holiday.end <= event.holiday.first) {
        event.holiday.end = event.holiday.first + 1;
    }
    calendar->holidays[calendar->holiday_count++] = event.holiday;
    return TT_OK;
}

int tt_calendar_import(struct tt_calendar *calendar, struct tt_str text, struct tt_err *err)
{
    size_t count_before = calendar->holiday_count;
    struct event event = {0};
    struct tt_str line;
    if (tt_str_find_str(text, TT_STR("END:VCALENDAR")) < 0) {
        return TT_FAIL(err, TT_EINVALID, "not a complete iCalendar file");
    }
    while (text.len > 0 && tt_str_cut(&text, '\n', &line)) {
        line.len -= tt_str_ends(line, TT_STR("\r")) ? 1 : 0;
        read_property(&event, line);
        if (tt_str_starts(line, TT_STR("RRULE")) && tt_str_starts(text, TT_STR(" "))) {
            event.unsupported = TT_STR("folded RRULE"); /* it would be read in part */
        }
        if (tt_str_eq_c(line, "BEGIN:VEVENT")) {
            event = (struct event){0};
        }
        int r = tt_str_eq_c(line, "END:VEVENT") ? add_event(calendar, event, err) : TT_OK;
        if (r != TT_OK) {
            calendar->holiday_count = count_before;
            return r;
        }
    }
    return TT_OK;
}

/* ---- evaluation ---- */

/* Reports whether a recurring holiday's occurrence in `year` includes `date`. */
static bool recurs_on(const struct tt_holiday *holiday, int64_t year, int64_t date)
{
    int64_t start = month_start(year, holiday->month), next = month_start(year, holiday->month + 1);
    int64_t first = start + holiday->day - 1;
    if (holiday->week != 0) {
        first = holiday->week > 0 ? start + (holiday->week - 1) * 7 : next + holiday->week * 7;
        first += (holiday->weekday + 7 - weekday_of(first)) % 7;
    }
    return first < next && first >= holiday->first && first <= holiday->last && date >= first &&
           date - first < holiday->end - holiday->first;
}

static bool is_holiday(const struct tt_calendar *calendar, int64_t date)
{
    int64_t year = (int64_t)tt_date_of_days(date).year;
    for (size_t i = 0; i < calendar->holiday_count; i++) {
        const struct tt_holiday *holiday = &calendar->holidays[i];
        if ((date >= holiday->first && date < holiday->end) ||
            (holiday->month > 0 &&
             (recurs_on(holiday, year, date) || recurs_on(holiday, year - 1, date)))) {
            return true;
        }
    }
    return false;
}

/* Extends *reach over the day's windows that contain it. Returns the earliest start of the day's
 * windows after the new *reach, or INT64_MAX. */
static int64_t scan_day(const struct tt_calendar *calendar, int64_t date, int64_t *reach)
{
    int64_t next = INT64_MAX;
    for (size_t i = 0; i < calendar->window_count;) {
        const struct tt_window *window = &calendar->windows[i++];
        if ((window->days & 1u << weekday_of(date)) == 0) {
            continue;
        }
        int64_t start = instant_of(calendar->zone, date * DAY_S + window->start_s, false);
        int64_t end = instant_of(calendar->zone, date * DAY_S + window->end_s, true);
        if (start <= *reach && *reach < end) {
            *reach = end;
            next = INT64_MAX;
            i = 0; /* an earlier entry may continue this window */
        } else if (start > *reach && start < end && start < next) {
            next = start;
        }
    }
    return next;
}

struct tt_window_state tt_calendar_state(const struct tt_calendar *calendar, int64_t now)
{
    int64_t today = (now + tt_zone_offset(calendar->zone, now)) / DAY_S;
    int64_t reach = now; /* open from now until then */
    for (int64_t date = today - 1; date < today + HORIZON_DAYS; date++) {
        int64_t next = is_holiday(calendar, date) ? INT64_MAX : scan_day(calendar, date, &reach);
        if (reach == now && next != INT64_MAX) {
            return (struct tt_window_state){.change = next};
        }
        if (reach > now && reach < instant_of(calendar->zone, (date + 1) * DAY_S, false)) {
            return (struct tt_window_state){.is_open = true, .change = reach};
        }
    }
    return (struct tt_window_state){.is_open = reach > now};
}

int64_t tt_calendar_closed_s(const struct tt_calendar *calendar)
{
    enum { WEEK_MINUTES = TT_WEEK_S / 60 };
    bool is_open[WEEK_MINUTES] = {false};
    int64_t closed_s = TT_WEEK_S;
    for (size_t i = 0; i < calendar->window_count * 7; i++) {
        const struct tt_window *window = &calendar->windows[i / 7];
        int64_t midnight = (int64_t)(i % 7) * DAY_S;
        for (int64_t s = window->start_s; (window->days & 1u << i % 7) != 0 && s < window->end_s;
             s += 60) {
            bool *minute = &is_open[(midnight + s) / 60 % WEEK_MINUTES];
            closed_s -= *minute ? 0 : 60;
            *minute = true;
        }
    }
    return closed_s;
}
