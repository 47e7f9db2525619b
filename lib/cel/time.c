/* Timestamps and durations. Timestamps lie in the years 1 to 9999, and durations are 64-bit
 * nanoseconds. Failure modes: a result outside these ranges is an error. */
#include <stdio.h>
#include <time.h>

#include "base/clock.h"
#include "base/duration.h"
#include "base/intmath.h"
#include "base/zone.h"
#include "lib/cel/function.h"

#define SECOND_NS ((int64_t)1000000000)
#define FIRST_S   ((int64_t)-62135596800)
#define LAST_S    ((int64_t)253402300799)

enum { PARSE_COST = 5, ZONE_COST = 2000, SECONDS_END = 19 /* in an RFC 3339 timestamp */ };
enum part {
    YEAR,
    MONTH,
    DATE,
    DAY_OF_MONTH,
    DAY_OF_WEEK,
    DAY_OF_YEAR,
    HOURS,
    MINUTES,
    SECONDS,
    MILLISECONDS
};

static tt_i128 nanoseconds_of(const struct tt_cel_value *value)
{
    return value->type == TT_CEL_DURATION ? value->i : (tt_i128)value->i * SECOND_NS + value->nanos;
}

static int make(struct cel_run *run, enum tt_cel_type type, tt_i128 ns, struct tt_cel_value *ret)
{
    *ret = (struct tt_cel_value){.type = type, .i = (int64_t)ns};
    if (type == TT_CEL_DURATION) {
        return ns == ret->i ? TT_OK : cel_fail(run, "integer overflow");
    }
    ret->nanos = (int32_t)((ns % SECOND_NS + SECOND_NS) % SECOND_NS);
    tt_i128 seconds = (ns - ret->nanos) / SECOND_NS;
    ret->i = (int64_t)seconds;
    return seconds >= FIRST_S && seconds <= LAST_S ? TT_OK : cel_fail(run, "timestamp overflow");
}

int cel_time_calculate(struct cel_run *run, enum cel_op op, const struct tt_cel_value *a,
                       const struct tt_cel_value *b, struct tt_cel_value *ret)
{
    bool is_valid =
        b->type == TT_CEL_DURATION
            ? op == CEL_ADD || op == CEL_SUBTRACT
            : b->type == TT_CEL_TIMESTAMP && op == (a->type == b->type ? CEL_SUBTRACT : CEL_ADD);
    if (!is_valid) {
        return cel_no_overload(run);
    }
    return make(run, a->type == b->type ? TT_CEL_DURATION : TT_CEL_TIMESTAMP,
                nanoseconds_of(a) + (op == CEL_ADD ? nanoseconds_of(b) : -nanoseconds_of(b)), ret);
}

int cel_time_parse(struct cel_run *run, enum tt_cel_type type, struct tt_str text,
                   struct tt_cel_value *ret)
{
    struct tt_time time;
    int64_t ns = 0, unit = SECOND_NS / 10;
    int r = cel_spend(run, PARSE_COST + text.len / 4);
    if (r) {
        return r;
    }
    if (type == TT_CEL_DURATION) {
        return tt_duration_parse(text, &ns)
                   ? make(run, type, ns, ret)
                   : cel_fail(run, "cannot convert the string to a duration");
    }
    if (!tt_time_read(text, &time)) {
        return cel_fail(run, "cannot convert the string to a timestamp");
    }
    for (size_t i = SECONDS_END + 1;
         i < text.len && text.ptr[SECONDS_END] == '.' && text.ptr[i] >= '0' && text.ptr[i] <= '9';
         i++, unit /= 10) {
        ns += (text.ptr[i] - '0') * unit;
    }
    return make(run, type, (tt_i128)time.wall_s * SECOND_NS + ns, ret);
}

int cel_time_string(struct cel_run *run, const struct tt_cel_value *value, struct tt_cel_value *ret)
{
    bool is_duration = value->type == TT_CEL_DURATION;
    uint64_t size = is_duration && value->i < 0 ? 0 - value->u : value->u;
    char fraction[16], text[TT_TIME_TEXT_SIZE];
    int length = snprintf(fraction, sizeof fraction, ".%09d",
                          is_duration ? (int)(size % SECOND_NS) : value->nanos);
    while (length > 0 && (fraction[length - 1] == '0' || length == 1)) {
        length--;
    }
    if (is_duration) {
        return cel_printf(run, ret, "%s%llu%.*ss", value->i < 0 ? "-" : "",
                          (unsigned long long)(size / SECOND_NS), length, fraction);
    }
    (void)tt_time_write(&(struct tt_time){.wall_s = value->i}, text);
    return cel_printf(run, ret, "%.*s%.*sZ", SECONDS_END, text, length, fraction);
}

/* The variant is the type of the result. */
static int fn_convert(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *of = call->args;
    enum tt_cel_type type = (enum tt_cel_type)call->variant;
    return of->type == TT_CEL_STRING ? cel_time_parse(call->run, type, of->text, ret)
                                     : make(call->run, type, nanoseconds_of(of), ret);
}

/* Returns the offset from UTC of the zone `name`, such as "-08:00" or "Europe/Berlin". */
static int read_offset(struct cel_run *run, struct tt_str name, int64_t utc, int64_t *ret_offset_s)
{
    bool is_west = tt_str_starts(name, TT_STR("-"));
    struct tt_str minutes = tt_str_skip(name, is_west || tt_str_starts(name, TT_STR("+"))), hours;
    struct tt_zone *zone = NULL;
    uint64_t h, m;
    if (cel_spend(run, name.len / 4) != TT_OK) {
        return TT_ETOOLARGE;
    }
    if (tt_str_cut(&minutes, ':', &hours) && tt_str_to_u64(hours, &h) &&
        tt_str_to_u64(minutes, &m) && h < 24 && m < 60) {
        *ret_offset_s = (is_west ? -60 : 60) * (int64_t)(60 * h + m);
        return TT_OK;
    }
    if (name.len == 0 || tt_str_eq_c(name, "UTC")) {
        return TT_OK;
    }
    int r = cel_spend(run, ZONE_COST);
    if (r == TT_OK && tt_zone_read(name, &zone, NULL) != TT_OK) {
        return cel_fail(run, "unknown time zone");
    }
    *ret_offset_s = tt_zone_offset(zone, utc);
    tt_zone_free(zone);
    return r;
}

static int fn_part(const struct cel_call *call, struct tt_cel_value *ret)
{
    int64_t offset_s = 0;
    struct tm tm = {0};
    int r = call->count > 1 ? read_offset(call->run, call->args[1].text, call->args[0].i, &offset_s)
                            : TT_OK;
    time_t local = call->args[0].i + offset_s;
    (void)gmtime_r(&local, &tm); /* cannot overflow in the range of timestamps */
    const int parts[] = {
        [YEAR] = tm.tm_year + 1900, [MONTH] = tm.tm_mon,
        [DATE] = tm.tm_mday,        [DAY_OF_MONTH] = tm.tm_mday - 1,
        [DAY_OF_WEEK] = tm.tm_wday, [DAY_OF_YEAR] = tm.tm_yday,
        [HOURS] = tm.tm_hour,       [MINUTES] = tm.tm_min,
        [SECONDS] = tm.tm_sec,      [MILLISECONDS] = call->args[0].nanos / 1000000};
    *ret = cel_int(parts[call->variant]);
    return r;
}

/* Converts a duration to whole units. The variant is the number of milliseconds in one. */
static int fn_total(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = cel_int(call->args[0].i / 1000000 / call->variant);
    return TT_OK;
}

const struct cel_function cel_time_functions[] = {
    {"timestamp", "s:t", fn_convert, TT_CEL_TIMESTAMP, CEL_COST_FIXED},
    {"timestamp", "i:t", fn_convert, TT_CEL_TIMESTAMP, CEL_COST_FIXED},
    {"timestamp", "t:t", fn_convert, TT_CEL_TIMESTAMP, CEL_COST_FIXED},
    {"duration", "s:r", fn_convert, TT_CEL_DURATION, CEL_COST_FIXED},
    {"duration", "r:r", fn_convert, TT_CEL_DURATION, CEL_COST_FIXED},
    {"getHours", ".r:i", fn_total, 3600000, CEL_COST_FIXED},
    {"getMinutes", ".r:i", fn_total, 60000, CEL_COST_FIXED},
    {"getSeconds", ".r:i", fn_total, 1000, CEL_COST_FIXED},
    {"getMilliseconds", ".r:i", fn_total, 1, CEL_COST_FIXED},
    {"getFullYear", ".t:i", fn_part, YEAR, CEL_COST_FIXED},
    {"getFullYear", ".ts:i", fn_part, YEAR, CEL_COST_FIXED},
    {"getMonth", ".t:i", fn_part, MONTH, CEL_COST_FIXED},
    {"getMonth", ".ts:i", fn_part, MONTH, CEL_COST_FIXED},
    {"getDate", ".t:i", fn_part, DATE, CEL_COST_FIXED},
    {"getDate", ".ts:i", fn_part, DATE, CEL_COST_FIXED},
    {"getDayOfMonth", ".t:i", fn_part, DAY_OF_MONTH, CEL_COST_FIXED},
    {"getDayOfMonth", ".ts:i", fn_part, DAY_OF_MONTH, CEL_COST_FIXED},
    {"getDayOfWeek", ".t:i", fn_part, DAY_OF_WEEK, CEL_COST_FIXED},
    {"getDayOfWeek", ".ts:i", fn_part, DAY_OF_WEEK, CEL_COST_FIXED},
    {"getDayOfYear", ".t:i", fn_part, DAY_OF_YEAR, CEL_COST_FIXED},
    {"getDayOfYear", ".ts:i", fn_part, DAY_OF_YEAR, CEL_COST_FIXED},
    {"getHours", ".t:i", fn_part, HOURS, CEL_COST_FIXED},
    {"getHours", ".ts:i", fn_part, HOURS, CEL_COST_FIXED},
    {"getMinutes", ".t:i", fn_part, MINUTES, CEL_COST_FIXED},
    {"getMinutes", ".ts:i", fn_part, MINUTES, CEL_COST_FIXED},
    {"getSeconds", ".t:i", fn_part, SECONDS, CEL_COST_FIXED},
    {"getSeconds", ".ts:i", fn_part, SECONDS, CEL_COST_FIXED},
    {"getMilliseconds", ".t:i", fn_part, MILLISECONDS, CEL_COST_FIXED},
    {"getMilliseconds", ".ts:i", fn_part, MILLISECONDS, CEL_COST_FIXED},
    {.name = NULL},
};
