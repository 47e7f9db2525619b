/* A duration is a sign followed by pairs of a decimal number and a unit. */
#include "base/duration.h"

#include "base/intmath.h"

#define SECOND_NS ((int64_t)1000000000)

static const struct {
    const char *text; /* unit suffix */
    int64_t ns;       /* nanoseconds per unit */
} units[] = {
    {"ns", 1},         {"us", 1000},          {"\xc2\xb5s", 1000},     {"ms", 1000000},
    {"s", 1000000000}, {"m", 60 * SECOND_NS}, {"h", 3600 * SECOND_NS},
};

static size_t unit_length(struct tt_str text)
{
    size_t len = 0;
    while (len < text.len && text.ptr[len] != '.' && (text.ptr[len] < '0' || text.ptr[len] > '9')) {
        len++;
    }
    return len;
}

/* Consumes one "<number><unit>" from the start of *text and adds it to *total. */
static bool parse_part(struct tt_str *text, tt_i128 *total)
{
    tt_i128 number = 0, divisor = 1;
    size_t i = 0, digits = 0;
    bool dot = false;
    for (; i < text->len; i++) {
        char c = text->ptr[i];
        if (c == '.' && !dot) {
            dot = true;
        } else if (c >= '0' && c <= '9' && digits < 20) {
            number = number * 10 + (c - '0');
            divisor *= dot ? 10 : 1;
            digits++;
        } else {
            break;
        }
    }
    *text = tt_str_skip(*text, i);
    size_t len = unit_length(*text);
    for (size_t k = 0; digits > 0 && k < sizeof units / sizeof units[0]; k++) {
        if (tt_str_eq_c(tt_str_head(*text, len), units[k].text)) {
            *text = tt_str_skip(*text, len);
            *total += number * units[k].ns / divisor;
            return *total <= INT64_MAX;
        }
    }
    return false;
}

bool tt_duration_parse(struct tt_str text, int64_t *ret_ns)
{
    bool negative = text.len > 0 && text.ptr[0] == '-';
    if (text.len > 0 && (negative || text.ptr[0] == '+')) {
        text = tt_str_skip(text, 1);
    }
    tt_i128 total = 0;
    if (tt_str_eq(text, TT_STR("0"))) {
        *ret_ns = 0;
        return true;
    }
    if (text.len == 0) {
        return false;
    }
    while (text.len > 0) {
        if (!parse_part(&text, &total)) {
            return false;
        }
    }
    *ret_ns = (int64_t)(negative ? -total : total);
    return true;
}
