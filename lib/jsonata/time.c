/* The built-in functions for dates and times. Their pictures are those of fn:format-dateTime in
 * "XPath and XQuery Functions and Operators 3.1", section 9.8.4. */
#include <math.h>
#include <time.h>

#include "lib/jsonata/picture.h"
#include "lib/regex/regex.h"

#define ISO_PICTURE "[Y0001]-[M01]-[D01]T[H01]:[m01]:[s01].[f001][Z01:01t]"
#define NUMERIC     "YMDdFWwXxHhmsf" /* the components that are integers */
#define DAY_MS      86400000.0
#define TIME_MAX_MS 8.64e15 /* the range of ECMAScript's dates */

static const char *const MONTHS[] = {"January",   "February", "March",    "April",
                                     "May",       "June",     "July",     "August",
                                     "September", "October",  "November", "December"};
static const char *const DAYS[] = {"Monday", "Tuesday",  "Wednesday", "Thursday",
                                   "Friday", "Saturday", "Sunday"};

/* ---- pictures ---- */

/* A part of a picture: literal text, or a marker such as "[MNn,3-3]". */
struct part {
    struct tt_str literal;
    uint8_t component; /* 0: literal text */
    char modifier;     /* 't': UTC is written as "Z" */
    bool is_name;      /* the case is in `format` */
    size_t width_max;  /* 0: none */
    struct jn_integer_format format;
};

static struct tt_str default_presentation(uint8_t component)
{
    return jn_is_one_of(component, "FPCE")    ? TT_STR("n")
           : jn_is_one_of(component, "ms")    ? TT_STR("01")
           : jn_is_one_of(component, "Zz")    ? TT_STR("01:01")
           : jn_is_one_of(component, NUMERIC) ? TT_STR("1")
                                              : TT_STR_NONE;
}

/* Removes the width modifier from *marker, and returns its minimum. */
static size_t take_width(struct jn_run *run, struct tt_str *marker, struct part *part)
{
    const char *comma = marker->len > 0 ? memrchr(marker->ptr, ',', marker->len) : NULL;
    if (comma == NULL) {
        return 0;
    }
    struct tt_str max = tt_str_skip(*marker, (size_t)(comma - marker->ptr) + 1), min;
    marker->len -= max.len + 1;
    (void)tt_str_cut(&max, '-', &min);
    part->width_max = jn_clamp(jn_parse_number(run, jn_take_digits(&max)), JN_PICTURE_MAX);
    return jn_clamp(jn_parse_number(run, jn_take_digits(&min)), JN_PICTURE_MAX);
}

static void parse_marker(struct jn_run *run, struct tt_str marker, struct part *part)
{
    struct jn_integer_format *format = &part->format;
    part->component = marker.len > 0 ? (uint8_t)marker.ptr[0] : 0;
    marker = tt_str_skip(marker, 1);
    size_t width_min = take_width(run, &marker, part);
    if (marker.len > 1 && jn_is_one_of((uint8_t)marker.ptr[marker.len - 1], "atco")) {
        part->modifier = marker.ptr[--marker.len];
    }
    struct tt_str presentation = default_presentation(part->component);
    if (presentation.len == 0) {
        (void)jn_fail(run, "D3132: The picture has an unknown component");
        return;
    }
    marker = marker.len > 0 ? marker : presentation;
    part->is_name = jn_is_one_of((uint8_t)marker.ptr[0], "Nn");
    if (part->is_name) {
        format->is_upper = marker.ptr[0] == 'N';
        format->is_title = tt_str_starts(marker, TT_STR("Nn"));
        return;
    }
    jn_integer_format_parse(run, marker, format);
    format->is_ordinal = part->modifier == 'o';
    format->mandatory = format->mandatory > width_min ? format->mandatory : width_min;
    if (part->component == 'Y' && part->width_max > 0) {
        format->mandatory = part->width_max;
    } else if (part->component == 'Y' && format->mandatory + format->optional >= 2) {
        part->width_max = format->mandatory + format->optional;
    }
}

/* Removes the first part from *picture. Returns false at its end or after an error. */
static bool take_part(struct jn_run *run, struct tt_str *picture, struct part *ret)
{
    struct tt_str marker;
    *ret = (struct part){.literal = tt_str_head(*picture, 1)};
    if (picture->len == 0 || !jn_spend(run, 1)) {
        return false;
    }
    if (jn_take(picture, "[[") || jn_take(picture, "]]")) {
        return true;
    }
    if (!jn_take(picture, "[")) {
        ret->literal = tt_str_head(*picture, jn_offset(*picture, 1));
        *picture = tt_str_skip(*picture, ret->literal.len);
        return true;
    }
    (void)tt_str_cut(picture, ']', &marker);
    if (picture->ptr == NULL) {
        (void)jn_fail(run, "D3135: A marker of the picture has no closing bracket");
    }
    JN_BUF(run, compact);
    for (size_t i = 0; i < marker.len && jn_scan(run, 8); i++) {
        tt_buf_append(&compact, marker.ptr + i, !jn_is_one_of((uint8_t)marker.ptr[i], " \t\r\n"));
    }
    parse_marker(run, tt_buf_view(&compact), ret);
    return run->code == TT_OK;
}

/* Checks the syntax of a picture, and then that it uses only names that exist. */
static void check_picture(struct jn_run *run, struct tt_str picture)
{
    struct part part;
    bool has_names = true;
    while (take_part(run, &picture, &part)) {
        has_names &= !part.is_name || jn_is_one_of(part.component, "MxFPCE");
    }
    if (!has_names) {
        (void)jn_fail(run, "D3133: Only months and days of the week have names");
    }
}

/* ---- formatting ---- */

static struct tm calendar_of(double ms)
{
    struct tm tm = {0};
    time_t seconds = (time_t)floor(ms / 1000);
    (void)gmtime_r(&seconds, &tm);
    return tm;
}

static int component_of(double ms, uint8_t component)
{
    static const char names[] = "YMDdFWwXxHhmsfP";
    struct tm tm = calendar_of(ms);
    int weekday = (tm.tm_wday + 6) % 7 + 1;
    /* In ISO 8601, a week belongs to the month and the year of its Thursday. */
    struct tm thursday = calendar_of(ms + (4 - weekday) * DAY_MS);
    const int values[] = {tm.tm_year + 1900,
                          tm.tm_mon + 1,
                          tm.tm_mday,
                          tm.tm_yday + 1,
                          weekday,
                          thursday.tm_yday / 7 + 1,
                          (thursday.tm_mday - 1) / 7 + 1,
                          thursday.tm_year + 1900,
                          thursday.tm_mon + 1,
                          tm.tm_hour,
                          (tm.tm_hour + 11) % 12 + 1,
                          tm.tm_min,
                          tm.tm_sec,
                          (int)(ms - floor(ms / 1000) * 1000),
                          tm.tm_hour >= 12};
    const char *found = memchr(names, component, sizeof names - 1);
    return found != NULL ? values[found - names] : 0;
}

/* Returns the name of the value of a component, which must be in its range. */
static struct tt_str name_of(const struct part *part, int value)
{
    if (part->component == 'P') {
        return value > 0 ? TT_STR("pm") : TT_STR("am");
    }
    TT_ASSERT(value >= 1 && value <= 12); /* check_picture allows no other names */
    struct tt_str name = tt_str_c(part->component == 'F' ? DAYS[value - 1] : MONTHS[value - 1]);
    return part->width_max > 0 ? tt_str_head(name, part->width_max) : name;
}

/* `offset` is in hours and minutes, such as -530. */
static void write_zone(struct jn_run *run, struct tt_buf *buf, const struct part *part, int offset)
{
    size_t digits = part->format.mandatory;
    bool has_hours_only = part->format.grouping.interval == 0 && digits <= 2;
    if (part->format.grouping.interval == 0 && digits > 4) {
        (void)jn_fail(run, "D3134: A time zone cannot have more than four digits");
    }
    if (offset == 0 && part->modifier == 't') {
        tt_buf_char(buf, 'Z');
        return;
    }
    tt_buf_c(buf, part->component == 'z' ? "GMT" : "");
    tt_buf_char(buf, offset < 0 ? '-' : '+');
    offset = offset < 0 ? -offset : offset;
    jn_integer_write(run, buf, &part->format, has_hours_only ? offset / 100 : offset);
    if (has_hours_only && offset % 100 != 0) {
        tt_buf_printf(buf, ":%02d", offset % 100);
    }
}

static void write_part(struct jn_run *run, struct tt_buf *buf, const struct part *part, double ms)
{
    int value = part->component != 0 ? component_of(ms, part->component) : 0;
    size_t start = buf->len;
    if (part->component == 0) {
        tt_buf_str(buf, part->literal);
    } else if (jn_is_one_of(part->component, "CE")) {
        tt_buf_c(buf, "ISO");
    } else if (part->is_name || part->component == 'P') {
        tt_buf_str(buf, name_of(part, value));
        if (!part->format.is_title) {
            jn_set_case(buf, start, part->format.is_upper);
        }
    } else {
        bool is_cut = part->component == 'Y' && part->width_max > 0;
        jn_integer_write(run, buf, &part->format,
                         is_cut ? fmod(value, pow(10, (double)part->width_max)) : value);
    }
}

/* Converts an offset in hours and minutes, such as -530, to milliseconds. */
static double offset_ms(int offset)
{
    int minutes = offset / 100 * 60 + offset % 100;
    return minutes * 60000.0;
}

/* Parses an offset such as "+5", "-0530" or "+05:30" into hours and minutes, such as -530. */
static int read_offset(struct jn_run *run, struct tt_str text)
{
    (void)jn_take(&text, "GMT");
    int sign = jn_take(&text, "-") ? -1 : 1;
    (void)jn_take(&text, "+");
    struct tt_str digits = jn_take_digits(&text);
    int number = (int)jn_clamp(jn_parse_number(run, digits), 9999);
    if (digits.len > 2) {
        return sign * number;
    }
    return sign * (number * 100 + (int)jn_clamp(jn_parse_number(run, tt_str_skip(text, 1)), 99));
}

/* Implements $fromMillis (variant 1) and $now (0), whose picture is argument `variant`. */
static struct jn_value fn_format(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    const struct jn_value *args = call->args + call->variant;
    struct tt_str picture = jn_is_defined(args[0]) ? jn_text(args[0]) : TT_STR(ISO_PICTURE);
    int offset = read_offset(run, jn_text(args[1]));
    double ms = call->variant ? trunc(call->args[0].number) : (double)run->env.now_ms;
    struct part part;
    JN_BUF(run, buf);
    if (!(fabs(ms) <= TIME_MAX_MS)) {
        return jn_fail(run, "D1001: The time is out of range");
    }
    check_picture(run, picture);
    for (struct tt_str rest = picture; take_part(run, &rest, &part);) {
        if (jn_is_one_of(part.component, "Zz")) {
            write_zone(run, &buf, &part, offset);
        } else {
            write_part(run, &buf, &part, ms + offset_ms(offset));
        }
    }
    return jn_string_of(run, &buf);
}

static struct jn_value fn_millis(const struct jn_call *call)
{
    return jn_number((double)call->run->env.now_ms);
}

/* ---- parsing ---- */

/* The components of a parsed timestamp, by their letter. NaN: absent. */
struct components {
    double of[128];
};

static struct jn_value time_of(const struct components *c)
{
    for (const char *name = "YMDHms"; *name != '\0'; name++) {
        if (!(fabs(c->of[(uint8_t)*name]) < 1e6)) {
            return JN_NONE;
        }
    }
    struct tm tm = {.tm_year = (int)c->of['Y'] - 1900,
                    .tm_mon = (int)c->of['M'] - 1,
                    .tm_mday = (int)c->of['D'],
                    .tm_hour = (int)c->of['H'],
                    .tm_min = (int)c->of['m'],
                    .tm_sec = (int)c->of['s']};
    double zone = !isnan(c->of['Z']) ? c->of['Z'] : !isnan(c->of['z']) ? c->of['z'] : 0;
    return jn_number((double)timegm(&tm) * 1000 + c->of['f'] - offset_ms((int)zone));
}

static double read_milliseconds(struct tt_str digits)
{
    int ms = 0;
    for (size_t i = 0; i < 3; i++) {
        ms = ms * 10 + (i < digits.len ? digits.ptr[i] - '0' : 0);
    }
    return ms;
}

/* Removes `prefix` and two digits from *text, and returns their value or `fallback`. */
static double take_field(struct tt_str *text, const char *prefix, double fallback)
{
    struct tt_str rest = *text;
    uint64_t value;
    if (!jn_take(&rest, prefix) || rest.len < 2 || !tt_str_to_u64(tt_str_head(rest, 2), &value)) {
        return fallback;
    }
    *text = tt_str_skip(rest, 2);
    return (double)value;
}

static struct jn_value parse_iso(struct jn_run *run, struct tt_str text)
{
    struct tt_str rest = text;
    struct components c = {.of = {0}};
    c.of['Y'] = 100 * take_field(&rest, "", NAN);
    c.of['Y'] += take_field(&rest, "", NAN);
    c.of['M'] = take_field(&rest, "-", 1);
    c.of['D'] = take_field(&rest, "-", 1);
    if (tt_str_starts(rest, TT_STR("T"))) {
        c.of['H'] = take_field(&rest, "T", NAN);
        c.of['m'] = take_field(&rest, ":", NAN);
        c.of['s'] = take_field(&rest, ":", NAN);
    }
    c.of['f'] = jn_take(&rest, ".") ? read_milliseconds(jn_take_digits(&rest)) : 0;
    double sign = tt_str_starts(rest, TT_STR("-")) ? -1 : 1;
    if (!jn_take(&rest, "Z") && rest.len > 0) {
        c.of['Z'] = 100 * take_field(&rest, sign < 0 ? "-" : "+", NAN);
        (void)jn_take(&rest, ":");
        c.of['Z'] = sign * (c.of['Z'] + take_field(&rest, "", NAN));
    }
    bool is_valid = rest.len == 0 && !isnan(c.of['Y'] + c.of['Z']) && fabs(c.of['M'] - 6.5) < 6 &&
                    fabs(c.of['D'] - 16) < 16 && c.of['H'] <= 24 && fmax(c.of['m'], c.of['s']) < 60;
    return is_valid && !isnan(c.of['m'] + c.of['s'])
               ? time_of(&c)
               : jn_fail(run, "D3110: Expected an ISO 8601 timestamp, but got \"%.*s\"",
                         TT_STR_ARG(tt_utf8_head(text, 80)));
}

/* Appends the regular expression for a marker. `is_fixed`: a number follows it directly. */
static void write_pattern(struct tt_buf *buf, const struct part *part, bool is_fixed)
{
    const struct jn_integer_format *format = &part->format;
    if (jn_is_one_of(part->component, "Zz")) {
        tt_buf_c(buf, "Z|(?:GMT)?[-+][0-9]+");
        tt_buf_c(buf, format->grouping.interval > 0 ? "[^0-9][0-9]+" : "(?::[0-9]+)?");
    } else if (part->component == 'f') {
        tt_buf_c(buf, "[0-9]+");
    } else if (part->is_name || format->style == 'a') {
        tt_buf_c(buf, "[a-z]+");
    } else if (format->style == 'i') {
        tt_buf_c(buf, "[mdclxvi]+");
    } else if (format->style == 'w') {
        jn_words_pattern(buf);
    } else {
        tt_buf_printf(buf, "[0-9]{%zu%s}%s", is_fixed ? format->mandatory : 1, is_fixed ? "" : ",",
                      format->is_ordinal ? "(?:st|nd|rd|th)" : "");
    }
}

/* Compiles a picture to a regular expression with a group for each marker. */
static struct jn_value compile_picture(struct jn_run *run, struct tt_str picture)
{
    struct part part, next;
    JN_BUF(run, buf);
    check_picture(run, picture);
    tt_buf_c(&buf, "(?i)^");
    while (take_part(run, &picture, &part)) {
        struct tt_str rest = picture;
        if (part.component == 0) {
            tt_buf_printf(&buf, "\\x{%x}", jn_take_character(&part.literal));
            continue;
        }
        tt_buf_char(&buf, '(');
        write_pattern(&buf, &part,
                      take_part(run, &rest, &next) && jn_is_one_of(next.component, NUMERIC) &&
                          !next.is_name);
        tt_buf_char(&buf, ')');
    }
    tt_buf_char(&buf, '$');
    return run->code == TT_OK ? jn_regex_new(run, tt_buf_view(&buf)) : JN_NONE;
}

static double read_part(struct jn_run *run, const struct part *part, struct tt_str text)
{
    if (jn_is_one_of(part->component, "Zz")) {
        return read_offset(run, text);
    }
    if (part->component == 'f') {
        return read_milliseconds(text);
    }
    if (!part->is_name) {
        return jn_integer_read(run, &part->format, text);
    }
    int last = part->component == 'P' ? 1 : part->component == 'F' ? 7 : 12;
    for (int value = part->component != 'P'; value <= last; value++) {
        if (tt_str_eq_nocase(text, name_of(part, value))) {
            return value;
        }
    }
    return NAN;
}

/* Fills in the components that are absent: those before the first one from the current time, and
 * those after the last one with their minimum. */
static void complete(struct jn_run *run, struct components *c)
{
    bool has_started = false, has_ended = false;
    if (!isnan(c->of['h'])) {
        c->of['H'] = fmod(c->of['h'], 12) + (c->of['P'] == 1 ? 12 : 0);
    }
    if (!isnan(c->of['d']) && isnan(c->of['D'])) {
        c->of['M'] = 1;
        c->of['D'] = c->of['d'];
    }
    bool is_valid = !isnan(c->of['D']) ||
                    isnan(fmax(fmax(c->of['X'], c->of['x']), fmax(c->of['W'], c->of['w'])));
    for (const uint8_t *name = (const uint8_t *)"YMDHmsf"; *name != '\0'; name++) {
        bool is_present = !isnan(c->of[*name]);
        is_valid &= !(is_present && has_ended);
        has_ended |= has_started && !is_present;
        has_started |= is_present;
        if (!is_present) {
            c->of[*name] = has_started ? jn_is_one_of(*name, "MD")
                                       : component_of((double)run->env.now_ms, *name);
        }
    }
    if (!is_valid) {
        (void)jn_fail(run, "D3136: The picture lacks components that the timestamp needs");
    }
}

static struct jn_value fn_parse(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct tt_str text = jn_text(call->args[0]), picture = jn_text(call->args[1]), *groups;
    struct components c;
    struct part part;
    if (!jn_is_defined(call->args[1])) {
        return jn_spend(run, 8 + text.len / 8) ? parse_iso(run, text) : JN_NONE;
    }
    struct jn_value regex = compile_picture(run, picture);
    if (!jn_is_defined(regex) || tt_regex_group_count(regex.function->regex) == 0 ||
        !jn_regex_find(run, regex.function->regex, text, 0, &groups)) {
        return JN_NONE;
    }
    for (size_t i = 0; i < sizeof c.of / sizeof c.of[0]; i++) {
        c.of[i] = NAN;
    }
    while (take_part(run, &picture, &part)) {
        if (part.component != 0) {
            c.of[part.component] = read_part(run, &part, *++groups);
        }
        if (part.component != 0 && isnan(c.of[part.component])) {
            return JN_NONE;
        }
    }
    complete(run, &c);
    return time_of(&c);
}

const struct jn_builtin jn_time_functions[] = {
    {"now", "s?s?", fn_format, 0, true},
    {"millis", "", fn_millis, 0, true},
    {"fromMillis", "n-s?s?", fn_format, 1, false},
    {"toMillis", "s-s?", fn_parse, 0, false},
    {0},
};
