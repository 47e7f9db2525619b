/* Each field is parsed into a bit set. A search steps through the days, then through the minutes of
 * the first matching day. */
#include "base/cron.h"

#include "base/clock.h"

enum { MINUTES_PER_DAY = 1440, DAYS_MAX = 8 * 366 };

struct range {
    unsigned low, high;       /* allowed values, inclusive */
    const char *const *names; /* value names, starting at low; NULL: numbers only */
};
static const char *const month_names[] = {"jan", "feb", "mar", "apr", "may", "jun",
                                          "jul", "aug", "sep", "oct", "nov", "dec"};
static const char *const day_names[] = {"sun", "mon", "tue", "wed", "thu", "fri", "sat"};

static bool is_name(struct tt_str text, const char *name)
{
    bool same = text.len == 3;
    for (size_t i = 0; same && i < 3; i++) {
        same = (text.ptr[i] | 0x20) == name[i];
    }
    return same;
}

static bool read_value(struct tt_str text, const struct range *range, unsigned *ret)
{
    uint64_t number;
    for (unsigned i = range->low; range->names != NULL && i <= range->high && i < 13; i++) {
        if (i - range->low < (range->low == 1 ? 12u : 7u) &&
            is_name(text, range->names[i - range->low])) {
            *ret = i;
            return true;
        }
    }
    if (!tt_str_to_u64(text, &number) || number < range->low || number > range->high) {
        return false;
    }
    *ret = (unsigned)number;
    return true;
}

/* Parses "5", "1-5" or "*", each with an optional step such as "/2". */
static bool read_part(struct tt_str part, const struct range *range, uint64_t *bits)
{
    uint64_t step = 1;
    unsigned low = range->low;
    unsigned high = range->high;
    ptrdiff_t slash = tt_str_find(part, '/');
    if (slash >= 0) {
        if (!tt_str_to_u64(tt_str_skip(part, (size_t)slash + 1), &step) || step == 0) {
            return false;
        }
        step = step < 64 ? step : 64; /* exceeds every range, without overflowing below */
        part = tt_str_head(part, (size_t)slash);
    }
    ptrdiff_t dash = tt_str_find(part, '-');
    bool is_star = tt_str_eq_c(part, "*") || tt_str_eq_c(part, "?");
    if (!is_star && dash >= 0) {
        if (!read_value(tt_str_head(part, (size_t)dash), range, &low) ||
            !read_value(tt_str_skip(part, (size_t)dash + 1), range, &high) || low > high) {
            return false;
        }
    } else if (!is_star) {
        if (!read_value(part, range, &low)) {
            return false;
        }
        high = slash >= 0 ? range->high : low;
    }
    for (uint64_t i = low; i <= high; i += step) {
        *bits |= UINT64_C(1) << i;
    }
    return true;
}

static bool read_field(struct tt_str text, const struct range *range, uint64_t *ret_bits)
{
    struct tt_str part;
    *ret_bits = 0;
    while (tt_str_cut(&text, ',', &part)) {
        if (!read_part(part, range, ret_bits)) {
            return false;
        }
    }
    return *ret_bits != 0;
}

/* Reports whether a field contains a wildcard without a step. As in Kubernetes, and unlike in Vixie
 * cron, a wildcard with a step above 1 restricts the field. */
static bool is_wildcard(struct tt_str text)
{
    struct tt_str part;
    while (tt_str_cut(&text, ',', &part)) {
        if (part.len > 0 && (part.ptr[0] == '*' || part.ptr[0] == '?') &&
            (part.len == 1 || tt_str_eq_c(tt_str_skip(part, 1), "/1"))) {
            return true;
        }
    }
    return false;
}

static struct tt_str expand(struct tt_str text)
{
    static const char *const macros[][2] = {{"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},
                                            {"@midnight", "0 0 * * *"}, {"@weekly", "0 0 * * 0"},
                                            {"@monthly", "0 0 1 * *"},  {"@yearly", "0 0 1 1 *"},
                                            {"@annually", "0 0 1 1 *"}};
    for (size_t i = 0; i < sizeof macros / sizeof macros[0]; i++) {
        if (tt_str_eq_c(text, macros[i][0])) {
            return tt_str_c(macros[i][1]);
        }
    }
    return text;
}

bool tt_cron_parse(struct tt_str text, struct tt_cron *ret)
{
    static const struct range ranges[] = {
        {0, 59, NULL}, {0, 23, NULL}, {1, 31, NULL}, {1, 12, month_names}, {0, 7, day_names}};
    struct tt_str rest = expand(tt_str_trim(text));
    struct tt_str field;
    struct tt_cron cron = {.minutes = 0};
    uint64_t bits[5];
    size_t count = 0;
    while (tt_str_cut(&rest, ' ', &field)) {
        if (field.len == 0) {
            continue;
        }
        if (count == 5 || !read_field(field, &ranges[count], &bits[count])) {
            return false;
        }
        cron.is_any_day |= count == 2 && is_wildcard(field);
        cron.is_any_weekday |= count == 4 && is_wildcard(field);
        count++;
    }
    if (count != 5) {
        return false;
    }
    cron.minutes = bits[0];
    cron.hours = (uint32_t)bits[1];
    cron.days = (uint32_t)bits[2];
    cron.months = (uint32_t)bits[3];
    cron.weekdays = (uint32_t)((bits[4] | bits[4] >> 7) & 0x7f); /* 7 also means Sunday */
    *ret = cron;
    return true;
}

static bool is_day(const struct tt_cron *cron, int64_t days)
{
    const struct tt_date date = tt_date_of_days(days);
    unsigned weekday = (unsigned)(((days + 4) % 7 + 7) % 7); /* 1970-01-01 was a Thursday */
    bool has_day = (cron->days >> date.day & 1) != 0;
    bool has_weekday = (cron->weekdays >> weekday & 1) != 0;
    return (cron->months >> date.month & 1) != 0 &&
           (cron->is_any_day || cron->is_any_weekday ? has_day && has_weekday
                                                     : has_day || has_weekday);
}

/* Searches for a scheduled time from `minute` (since 1970), forwards or backwards according to
 * `step`. */
static int64_t seek(const struct tt_cron *cron, int64_t minute, int64_t step)
{
    int64_t day = minute >= 0 ? minute / MINUTES_PER_DAY : -1;
    int64_t of_day = minute - day * MINUTES_PER_DAY;
    for (int i = 0; i < DAYS_MAX && day >= 0; i++, day += step) {
        for (; of_day >= 0 && of_day < MINUTES_PER_DAY && is_day(cron, day); of_day += step) {
            if ((cron->hours >> of_day / 60 & 1) != 0 && (cron->minutes >> of_day % 60 & 1) != 0) {
                return (day * MINUTES_PER_DAY + of_day) * 60;
            }
        }
        of_day = step > 0 ? 0 : MINUTES_PER_DAY - 1;
    }
    return INT64_MIN;
}

int64_t tt_cron_next(const struct tt_cron *cron, int64_t after)
{
    return seek(cron, after / 60 + 1, 1);
}

int64_t tt_cron_last(const struct tt_cron *cron, int64_t until)
{
    return seek(cron, until / 60, -1);
}

/* Searches from the local time that `offset` gives to the UTC time `from`, in the direction `step`.
 * Returns the first scheduled time that exists in the zone and is not behind `from`, in UTC. */
static int64_t seek_with_offset(const struct tt_cron *cron, const struct tt_zone *zone,
                                int64_t from, int64_t offset, int64_t step)
{
    int64_t minute = (from + offset) / 60;
    /* A change of the offset skips or repeats at most a day. */
    for (int i = 0; i <= MINUTES_PER_DAY; i++) {
        int64_t local = seek(cron, minute, step);
        if (local == INT64_MIN) {
            break;
        }
        for (int64_t side = -step, k = 0; k < 2; k++, side = step) { /* the nearer one first */
            int64_t guess = tt_zone_offset(zone, local + side * MINUTES_PER_DAY * 60);
            if (tt_zone_offset(zone, local - guess) == guess &&
                (local - guess - from) * step >= 0) {
                return local - guess;
            }
        }
        minute = local / 60 + step;
    }
    return INT64_MIN;
}

/* Searches with the offsets before and after a nearby change, because the local clock runs through
 * a repeated hour twice. */
static int64_t seek_in(const struct tt_cron *cron, const struct tt_zone *zone, int64_t from,
                       int64_t step)
{
    int64_t offset = tt_zone_offset(zone, from);
    int64_t other = tt_zone_offset(zone, from + step * MINUTES_PER_DAY * 60);
    int64_t a = seek_with_offset(cron, zone, from, offset, step);
    int64_t b = other != offset ? seek_with_offset(cron, zone, from, other, step) : a;
    return a == INT64_MIN || (b != INT64_MIN && (b - a) * step < 0) ? b : a;
}

int64_t tt_cron_next_in(const struct tt_cron *cron, const struct tt_zone *zone, int64_t after)
{
    return seek_in(cron, zone, (after / 60 + 1) * 60, 1);
}

int64_t tt_cron_last_in(const struct tt_cron *cron, const struct tt_zone *zone, int64_t until)
{
    return seek_in(cron, zone, until, -1);
}

/* Returns the first UTC time at which the zone's clock shows `local` or a later time. */
static int64_t first_reached(const struct tt_zone *zone, int64_t local)
{
    int64_t before = tt_zone_offset(zone, local - (int64_t)MINUTES_PER_DAY * 60);
    int64_t after = tt_zone_offset(zone, local + (int64_t)MINUTES_PER_DAY * 60);
    if (tt_zone_offset(zone, local - before) == before) {
        return local - before;
    }
    int64_t low = local - after, high = local - before;
    while (low < high) { /* find the end of the gap, if `local` is in one */
        int64_t middle = low + (high - low) / 2;
        if (tt_zone_offset(zone, middle) == after) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

int64_t tt_cron_next_once(const struct tt_cron *cron, const struct tt_zone *zone, int64_t after)
{
    if (cron->hours == (1u << 24) - 1) {
        return tt_cron_next_in(cron, zone, after);
    }
    int64_t local = after + tt_zone_offset(zone, after);
    for (int i = 0; i <= MINUTES_PER_DAY; i++) { /* a change repeats at most a day */
        local = tt_cron_next(cron, local);
        if (local == INT64_MIN) {
            break;
        }
        if (first_reached(zone, local) > after) {
            return first_reached(zone, local);
        }
    }
    return INT64_MIN;
}
