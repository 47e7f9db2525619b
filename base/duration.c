/* A duration is a sign followed by pairs of a decimal number and a unit. */
#include "base/duration.h"

#include "base/intmath.h"

#define SECOND_NS ((int64_t)1000000000)
#define DAY_NS    (86400 * SECOND_NS)
/* Keeps a result far from overflow when a caller adds it to a time in milliseconds. */
#define TOTAL_MAX_NS ((tt_i128)UINT32_MAX * DAY_NS)

static const struct {
    const char *text; /* unit suffix */
    int64_t ns;       /* nanoseconds per unit */
} units[] = {
    {"ns", 1},         {"us", 1000},          {"\xc2\xb5s", 1000},     {"ms", 1000000},
    {"s", 1000000000}, {"m", 60 * SECOND_NS}, {"h", 3600 * SECOND_NS}, {"d", DAY_NS},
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
static bool parse_part(struct tt_str *text, bool allows_days, tt_i128 *total)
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
            return *total <= TOTAL_MAX_NS && (allows_days || units[k].ns != DAY_NS);
        }
    }
    return false;
}

/* Adds every "<number><unit>" of `text` to *total, in nanoseconds. Returns false if a part is
 * invalid. */
static bool parse_parts(struct tt_str text, bool allows_days, tt_i128 *total)
{
    while (text.len > 0) {
        if (!parse_part(&text, allows_days, total)) {
            return false;
        }
    }
    return true;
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
    if (text.len == 0 || !parse_parts(text, false, &total) || total > INT64_MAX) {
        return false;
    }
    *ret_ns = (int64_t)(negative ? -total : total);
    return true;
}

bool tt_duration_parse_seconds(struct tt_str text, uint64_t *ret_s)
{
    size_t end = text.len;
    while (end > 0 && text.ptr[end - 1] >= '0' && text.ptr[end - 1] <= '9') {
        end--;
    }
    uint64_t seconds = 0;
    if (end < text.len &&
        (!tt_str_to_u64(tt_str_skip(text, end), &seconds) || seconds > UINT32_MAX)) {
        return false;
    }
    tt_i128 total = (tt_i128)seconds * SECOND_NS;
    if (text.len == 0 || !parse_parts(tt_str_head(text, end), false, &total) ||
        total % SECOND_NS != 0) {
        return false;
    }
    *ret_s = (uint64_t)(total / SECOND_NS);
    return true;
}

bool tt_duration_parse_age(struct tt_str text, uint64_t *ret_ms)
{
    tt_i128 total = 0;
    if (text.len == 0 || !parse_parts(text, true, &total)) {
        return false;
    }
    *ret_ms = (uint64_t)((total + 999999) / 1000000);
    return true;
}
