/* Implements $formatNumber. Each character of the picture is classified as the ASCII character
 * that has its role by default, so the analysis works on ordinary strings. */
#include <math.h>

#include "lib/jsonata/picture.h"

#define ACTIVE "0#.,"

/* The characters that can be changed through the options. */
enum symbol { POINT, COMMA, EXPONENT, PERCENT, PER_MILLE, ZERO, DIGIT, SEPARATOR, MINUS, SYMBOLS };
static const struct {
    const char *option, *fallback;
    char role;
} DEFAULTS[SYMBOLS] = {
    {"decimal-separator", ".", '.'},
    {"grouping-separator", ",", ','},
    {"exponent-separator", "e", 'e'},
    {"percent", "%", '%'},
    {"per-mille", "\u2030", 'm'},
    {"zero-digit", "0", '0'},
    {"digit", "#", '#'},
    {"pattern-separator", ";", ';'},
    {"minus-sign", "-", 'p'},
};

struct picture {
    struct tt_str symbols[SYMBOLS];
    uint32_t zero;
    struct tt_str text;                 /* the sub-picture */
    char roles[JN_PICTURE_MAX + 1];     /* of its symbols; 'p': passive */
    size_t offsets[JN_PICTURE_MAX + 1]; /* of each symbol in `text`, and of the end */
    /* Parts of `roles`. The exponent's ptr is NULL if there is none. */
    struct tt_str active, integer, fraction, exponent;
};

static size_t count_of(struct tt_str roles, const char *set)
{
    size_t count = 0;
    for (size_t i = 0; i < roles.len; i++) {
        count += jn_is_one_of((uint8_t)roles.ptr[i], set);
    }
    return count;
}

static char take_role(const struct picture *p, struct tt_str *rest)
{
    for (size_t i = 0; i < SYMBOLS; i++) {
        if (tt_str_starts(*rest, p->symbols[i])) {
            *rest = tt_str_skip(*rest, p->symbols[i].len);
            return DEFAULTS[i].role;
        }
    }
    return jn_take_character(rest) - p->zero < 10 ? '0' : 'p';
}

static void split(struct jn_run *run, struct picture *p, struct tt_str text)
{
    size_t count = 0;
    p->text = text;
    for (; text.len > 0 && count < JN_PICTURE_MAX; count++) {
        p->offsets[count] = p->text.len - text.len;
        p->roles[count] = take_role(p, &text);
    }
    p->offsets[count] = p->text.len;
    p->roles[count] = '\0';
    if (text.len > 0) {
        jn_exceed(run, "limit on the length of a picture");
    }
    p->active = tt_str_c(p->roles + strcspn(p->roles, ACTIVE));
    while (p->active.len > 0 && strchr(ACTIVE, p->active.ptr[p->active.len - 1]) == NULL) {
        p->active.len--;
    }
    p->exponent = p->active;
    (void)tt_str_cut(&p->exponent, 'e', &p->fraction);
    (void)tt_str_cut(&p->fraction, '.', &p->integer);
}

/* Reports whether `roles` has `first` anywhere before `second`. */
static bool precedes(struct tt_str roles, char first, const char *second)
{
    ptrdiff_t at = tt_str_find(roles, first);
    return at >= 0 && count_of(tt_str_skip(roles, (size_t)at), second) > 0;
}

static void validate(struct jn_run *run, const struct picture *p)
{
    struct tt_str all = tt_str_c(p->roles);
    size_t percent = count_of(all, "%"), per_mille = count_of(all, "m");
    const struct {
        bool is_violated;
        const char *message;
    } rules[] = {
        {count_of(p->exponent, "0") < p->exponent.len, "D3093: an exponent of other than digits"},
        {p->exponent.len > 0 && percent + per_mille > 0, "D3092: an exponent with a percentage"},
        {precedes(p->fraction, '#', "0"), "D3091: a mandatory digit after an optional one"},
        {precedes(p->integer, '0', "#"), "D3090: an optional digit after a mandatory one"},
        {strstr(p->roles, ",,") != NULL, "D3089: adjacent grouping separators"},
        {p->fraction.ptr == NULL && tt_str_ends(p->integer, TT_STR(",")),
         "D3088: a grouping separator at the end of the integer part"},
        {strstr(p->roles, ",.") != NULL || strstr(p->roles, ".,") != NULL,
         "D3087: a grouping separator next to the decimal separator"},
        {count_of(p->active, "p%m") > 0, "D3086: text between its digits"},
        {p->active.len == 0 && all.len > 0, "D3086: text but no digits"},
        {count_of(p->integer, "0#") + count_of(p->fraction, "0#") == 0, "D3085: no digits"},
        {percent > 0 && per_mille > 0, "D3084: both a percent and a per-mille sign"},
        {per_mille > 1, "D3083: several per-mille signs"},
        {percent > 1, "D3082: several percent signs"},
        {count_of(all, ".") > 1, "D3081: several decimal separators"},
    };
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (rules[i].is_violated) {
            (void)jn_fail(run, "%.7sThe picture has %s", rules[i].message, rules[i].message + 7);
        }
    }
}

/* The numbers of digits to write (section 4.7.4). */
struct sizes {
    size_t integer_min, fraction_min, fraction_max;
};

static struct sizes sizes_of(const struct picture *p)
{
    struct sizes s = {count_of(p->integer, "0"), count_of(p->fraction, "0"),
                      count_of(p->fraction, "0#")};
    bool has_exponent = p->exponent.ptr != NULL;
    if (s.integer_min == 0 && s.fraction_max == 0) {
        s = has_exponent ? (struct sizes){0, 1, 1} : (struct sizes){1, 0, 0};
    }
    if (has_exponent && s.integer_min == 0 && count_of(p->integer, "#") > 0) {
        s.integer_min = 1;
    }
    if (s.integer_min == 0 && s.fraction_min == 0) {
        s.fraction_min = 1;
    }
    return s;
}

static void write_mantissa(struct jn_run *run, struct tt_buf *buf, const struct picture *p,
                           double number)
{
    char text[320 + JN_PICTURE_MAX];
    struct sizes s = sizes_of(p);
    struct tt_str comma = p->symbols[COMMA], integer;
    uint32_t separator = jn_take_character(&comma);
    struct jn_grouping grouping = {.interval = 0};
    (void)snprintf(text, sizeof text, "%.*f", (int)s.fraction_max,
                   jn_round(run, number, (int)s.fraction_max));
    struct tt_str fraction = tt_str_c(text);
    (void)jn_take(&fraction, "0");
    (void)tt_str_cut(&fraction, '.', &integer);
    while (fraction.len > s.fraction_min && fraction.ptr[fraction.len - 1] == '0') {
        fraction.len--;
    }
    for (size_t i = 0; i < p->integer.len; i++) {
        if (p->integer.ptr[i] == ',') {
            grouping.separators[count_of(tt_str_skip(p->integer, i), "0#")] = separator;
        }
    }
    jn_grouping_finish(&grouping);
    jn_digits_write(buf, integer, s.integer_min, p->zero, &grouping);
    tt_buf_str(buf, fraction.len > 0 ? p->symbols[POINT] : TT_STR(""));
    for (size_t i = 0, at = 0; i < fraction.len; i++, at++) {
        if (at < p->fraction.len && p->fraction.ptr[at] == ',') {
            jn_write_character(buf, separator);
            at++;
        }
        jn_write_character(buf, p->zero + (uint32_t)(fraction.ptr[i] - '0'));
    }
}

static void write_number(struct jn_run *run, struct tt_buf *buf, const struct picture *p,
                         double number)
{
    char digits[TT_U64_DIGITS_MAX];
    double max = pow(10, (double)count_of(p->integer, "0"));
    int exponent = 0;
    if (!isfinite(number)) {
        tt_buf_c(buf, isnan(number) ? "NaN" : "Infinity");
        return;
    }
    for (; p->exponent.len > 0 && number > 0 && number < max / 10; exponent--) {
        number *= 10;
    }
    for (; p->exponent.len > 0 && number > max; exponent++) {
        number /= 10;
    }
    write_mantissa(run, buf, p, number);
    if (p->exponent.len > 0) {
        tt_buf_str(buf, p->symbols[EXPONENT]);
        tt_buf_str(buf, exponent < 0 ? p->symbols[MINUS] : TT_STR(""));
        size_t size = tt_u64_digits((uint64_t)(exponent < 0 ? -exponent : exponent), digits);
        jn_digits_write(buf, tt_str(digits, size), p->exponent.len, p->zero,
                        &(struct jn_grouping){.interval = 0});
    }
}

struct jn_value jn_format_decimal(const struct jn_call *call)
{
    struct jn_run *run = call->run;
    struct picture p = {.zero = '0'};
    double number = call->args[0].number;
    JN_BUF(run, buf);
    for (size_t i = 0; i < SYMBOLS; i++) {
        struct tt_str text = jn_text(jn_get(run, call->args[2], tt_str_c(DEFAULTS[i].option)));
        p.symbols[i] = text.len > 0 ? tt_utf8_head(text, 64) : tt_str_c(DEFAULTS[i].fallback);
    }
    struct tt_str zero = p.symbols[ZERO], positive = jn_text(call->args[1]), negative = positive;
    ptrdiff_t at = tt_str_find_str(positive, p.symbols[SEPARATOR]);
    p.zero = jn_take_character(&zero);
    (void)jn_spend(run, 32 + 2 * positive.len);
    if (at >= 0) {
        negative = tt_str_skip(positive, (size_t)at + p.symbols[SEPARATOR].len);
        positive = tt_str_head(positive, (size_t)at);
    }
    if (tt_str_find_str(negative, p.symbols[SEPARATOR]) >= 0) {
        return jn_fail(run, "D3080: The picture has more than two sub-pictures");
    }
    split(run, &p, number < 0 ? positive : negative);
    validate(run, &p);
    split(run, &p, number < 0 ? negative : positive);
    validate(run, &p);
    size_t first = (size_t)(p.active.ptr - p.roles);
    tt_buf_str(&buf, number < 0 && at < 0 ? p.symbols[MINUS] : TT_STR(""));
    tt_buf_str(&buf, tt_str_head(p.text, p.offsets[first]));
    write_number(run, &buf, &p,
                 fabs(number) * (strchr(p.roles, '%')   ? 100
                                 : strchr(p.roles, 'm') ? 1000
                                                        : 1));
    tt_buf_str(&buf, tt_str_skip(p.text, p.offsets[first + p.active.len]));
    (void)jn_spend(run, buf.len);
    return jn_string_of(run, &buf);
}
