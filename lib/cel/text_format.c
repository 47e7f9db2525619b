/* Implements the `format` method of strings, as the strings extension of cel-spec defines it.
 * Failure modes: a clause that does not accept its argument is an error. */
#include <inttypes.h>
#include <math.h>

#include "lib/cel/library.h"

enum { PRECISION_DEFAULT = 6, PRECISION_MAX = 100, CLAUSE_COST = 10 };

static int write_value(struct cel_run *run, const struct tt_cel_value *value, unsigned depth,
                       struct tt_buf *out);

static bool write_infinite(const struct tt_cel_value *value, struct tt_buf *out)
{
    if (value->type != TT_CEL_DOUBLE || isfinite(value->d)) {
        return false;
    }
    tt_buf_c(out, isnan(value->d) ? "NaN" : value->d > 0 ? "Infinity" : "-Infinity");
    return true;
}

/* Writes a list, or a map in the order of its formatted keys. */
static int write_container(struct cel_run *run, const struct tt_cel_value *of, unsigned depth,
                           struct tt_buf *out)
{
    bool is_map = of->type == TT_CEL_MAP;
    struct cel_list pairs = {0};
    struct cel_cursor cursor;
    struct tt_cel_value key, value, name;
    int r = depth < TT_JSON_DEPTH_MAX ? TT_OK : cel_fail(run, "the value is nested too deeply");
    cel_cursor_init(run, &cursor, of);
    while (r == TT_OK && cel_next_entry(&cursor, &key, &value)) {
        r = cel_string(run, &key, &name);
        r = r ? r : cel_list_add_entry(run, &pairs, name, value);
    }
    r = r || !is_map ? r : cel_list_sort(run, &pairs, 2);
    tt_buf_char(out, "[{"[is_map]);
    for (size_t i = 0; r == TT_OK && i < pairs.count; i += 2) {
        tt_buf_c(out, i > 0 ? ", " : "");
        if (is_map) {
            tt_buf_str(out, pairs.items[i].text);
            tt_buf_c(out, ": ");
        }
        r = write_value(run, &pairs.items[i + 1], depth + 1, out);
    }
    tt_buf_char(out, "]}"[is_map]);
    return r;
}

static int write_value(struct cel_run *run, const struct tt_cel_value *value, unsigned depth,
                       struct tt_buf *out)
{
    struct tt_cel_value text = tt_cel_text(TT_STR("null"));
    if (value->type == TT_CEL_LIST || value->type == TT_CEL_MAP) {
        return write_container(run, value, depth, out);
    }
    if (value->type == TT_CEL_OPTIONAL || value->type > TT_CEL_CIDR) {
        return cel_wrong_type(run, "a value that %s can format", value);
    }
    if (write_infinite(value, out)) {
        return TT_OK;
    }
    int r = value->type == TT_CEL_NULL ? TT_OK : cel_string(run, value, &text);
    if (r == TT_OK) {
        tt_buf_str(out, text.text);
    }
    return r;
}

/* Writes an integer in base 2, 8 or 16. */
static void write_digits(const struct tt_cel_value *value, char clause, struct tt_buf *out)
{
    bool is_negative = value->type == TT_CEL_INT && value->i < 0;
    uint64_t size = value->type == TT_CEL_BOOL ? value->truth
                    : is_negative              ? 0 - value->u
                                               : value->u;
    unsigned bits = clause == 'b' ? 1 : clause == 'o' ? 3 : 4, shift = 0;
    while (shift + bits < 64 && size >> (shift + bits) != 0) {
        shift += bits;
    }
    tt_buf_c(out, is_negative ? "-" : "");
    for (unsigned at = shift + bits; at > 0; at -= bits) {
        const char *digits = clause == 'X' ? "0123456789ABCDEF" : "0123456789abcdef";
        tt_buf_char(out, digits[size >> (at - bits) & ((1u << bits) - 1)]);
    }
}

static bool accepts(char clause, enum tt_cel_type type)
{
    static const char *const clauses[TT_CEL_FAILED + 1] = {
        [TT_CEL_BOOL] = "b",     [TT_CEL_INT] = "boxXdef", [TT_CEL_UINT] = "boxXdef",
        [TT_CEL_DOUBLE] = "def", [TT_CEL_STRING] = "xX",   [TT_CEL_BYTES] = "xX"};
    return clause == 's' || tt_str_find(tt_str_c(clauses[type]), clause) >= 0;
}

static int write_clause(struct cel_run *run, char clause, int precision,
                        const struct tt_cel_value *value, struct tt_buf *out)
{
    if (!accepts(clause, value->type)) {
        return cel_fail(run,
                        "error during formatting: the clause does not accept a value of type %s",
                        cel_type_name(value->type));
    }
    if (clause == 's' || clause == 'd' || (value->type == TT_CEL_DOUBLE && !isfinite(value->d))) {
        return write_value(run, value, 0, out);
    }
    size_t cost = CLAUSE_COST + value->text.len;
    if (clause == 'e' || clause == 'f') {
        size_t start = out->len;
        tt_buf_printf(out, clause == 'e' ? "%.*e" : "%.*f", precision, cel_to_double(value));
        cost += out->len - start; /* each digit takes a multiple-precision operation */
    } else if (value->type == TT_CEL_STRING || value->type == TT_CEL_BYTES) {
        for (size_t i = 0; i < value->text.len && tt_buf_ok(out); i++) {
            tt_buf_printf(out, clause == 'x' ? "%02x" : "%02X", (unsigned char)value->text.ptr[i]);
        }
    } else {
        write_digits(value, clause, out);
    }
    return cel_spend(run, cost);
}

/* Consumes an optional precision such as ".3". */
static int read_precision(struct tt_str *rest)
{
    int precision = 0;
    if (!tt_str_starts(*rest, TT_STR("."))) {
        return PRECISION_DEFAULT;
    }
    *rest = tt_str_skip(*rest, 1);
    while (rest->len > 0 && rest->ptr[0] >= '0' && rest->ptr[0] <= '9' &&
           precision <= PRECISION_MAX) {
        precision = 10 * precision + (rest->ptr[0] - '0');
        *rest = tt_str_skip(*rest, 1);
    }
    return precision;
}

int cel_text_format(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str rest = call->args[0].text;
    TT_AUTO_BUF struct tt_buf out;
    struct cel_cursor values;
    struct tt_cel_value value;
    int r = cel_spend(call->run, rest.len / CEL_BYTES_PER_STEP);
    cel_text_begin(call->run, &out);
    cel_cursor_init(call->run, &values, &call->args[1]);
    for (; r == TT_OK && rest.len > 0; rest = tt_str_skip(rest, 1)) {
        bool is_clause = rest.ptr[0] == '%';
        rest = tt_str_skip(rest, is_clause);
        if (!is_clause || tt_str_starts(rest, TT_STR("%"))) {
            tt_buf_char(&out, rest.ptr[0]);
            continue;
        }
        int precision = read_precision(&rest);
        if (rest.len == 0 || precision > PRECISION_MAX) {
            r = cel_fail(call->run, "could not parse formatting clause");
        } else if (!cel_next(&values, &value)) {
            r = cel_fail(call->run, "index %zu out of range", values.index);
        } else {
            r = write_clause(call->run, rest.ptr[0], precision, &value, &out);
        }
    }
    return cel_text_end(call->run, r, &out, ret);
}
