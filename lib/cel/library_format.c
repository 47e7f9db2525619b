/* The library functions format and formatlist. A verb has the form
 * %[flags][width][.precision][[argument]]letter.
 * Failure modes: an unknown verb, a missing or unused argument, or one of the wrong type. */
#include <math.h>
#include <stdio.h>

#include "lib/cel/library.h"

enum { NUMBER_MAX = 1000 }; /* bounds a width, precision or index */

struct verb {
    bool is_left, has_zeros, is_alternate; /* the flags '-', '0' and '#' */
    const char *plus;                      /* the sign of a non-negative number */
    int width, precision;                  /* -1: absent */
    int argument;                          /* 1-based; -1: the next one */
    char letter;
};

static bool skip(struct tt_str *text, char c)
{
    bool is_next = text->len > 0 && text->ptr[0] == c;
    *text = tt_str_skip(*text, is_next ? 1 : 0);
    return is_next;
}

/* Reads decimal digits. Returns -1 if there are none, and stops once NUMBER_MAX is exceeded. */
static int read_number(struct tt_str *text)
{
    int number = -1;
    while (text->len > 0 && text->ptr[0] >= '0' && text->ptr[0] <= '9' && number <= NUMBER_MAX) {
        number = (number < 0 ? 0 : number * 10) + text->ptr[0] - '0';
        *text = tt_str_skip(*text, 1);
    }
    return number;
}

static void read_flags(struct tt_str *text, struct verb *verb)
{
    for (; text->len > 0 && tt_str_find(TT_STR("-0#+ "), text->ptr[0]) >= 0;
         *text = tt_str_skip(*text, 1)) {
        char flag = text->ptr[0];
        verb->is_left |= flag == '-';
        verb->has_zeros |= flag == '0';
        verb->is_alternate |= flag == '#';
        if (flag == '+' || (flag == ' ' && verb->plus[0] == '\0')) {
            verb->plus = flag == '+' ? "+" : " ";
        }
    }
}

/* Parses the verb that follows a '%'. */
static int read_verb(struct cel_run *run, struct tt_str *text, struct verb *ret)
{
    *ret = (struct verb){.plus = "", .precision = -1, .argument = -1};
    read_flags(text, ret);
    ret->width = read_number(text);
    if (skip(text, '.')) {
        int precision = read_number(text);
        ret->precision = precision < 0 ? 0 : precision;
    }
    if (skip(text, '[')) {
        ret->argument = read_number(text);
        if (ret->argument < 1 || !skip(text, ']')) {
            return cel_fail(run, "an argument index must have the form [1]");
        }
    }
    if (ret->width > NUMBER_MAX || ret->precision > NUMBER_MAX) {
        return cel_fail(run, "a width or precision exceeds %d", NUMBER_MAX);
    }
    if (text->len == 0 || tt_str_find(TT_STR("vtbdoxXeEfgGsq"), text->ptr[0]) < 0) {
        return cel_fail(run, "the format has an unknown verb; write %%%% for a percent sign");
    }
    ret->letter = text->ptr[0];
    *text = tt_str_skip(*text, 1);
    return TT_OK;
}

static void repeat(struct tt_buf *buf, char c, ptrdiff_t count)
{
    for (; count > 0; count--) {
        tt_buf_char(buf, c);
    }
}

/* Appends `prefix` and `text`, padded to the verb's width. Zeros follow the prefix. */
static void pad(struct tt_buf *buf, const struct verb *verb, const char *prefix, struct tt_str text)
{
    ptrdiff_t missing = verb->width - (ptrdiff_t)(strlen(prefix) + tt_utf8_count(text));
    repeat(buf, ' ', verb->is_left || verb->has_zeros ? 0 : missing);
    tt_buf_c(buf, prefix);
    repeat(buf, '0', !verb->is_left && verb->has_zeros ? missing : 0);
    tt_buf_str(buf, text);
    repeat(buf, ' ', verb->is_left ? missing : 0);
}

static void write_integer(struct tt_buf *buf, struct verb verb, int64_t value)
{
    static const struct {
        unsigned base;
        const char *prefix; /* with the flag '#' */
    } forms[] = {{10, ""}, {2, "0b"}, {8, "0"}, {16, "0x"}, {16, "0X"}};
    static const char letters[] = "dboxX";
    size_t form = (size_t)(strchr(letters, verb.letter) - letters);
    const char *alphabet = verb.letter == 'X' ? "0123456789ABCDEF" : "0123456789abcdef";
    uint64_t rest = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    size_t count = 0, count_min = verb.precision < 0 ? 1 : (size_t)verb.precision;
    char digits[NUMBER_MAX], prefix[4];
    for (; rest > 0 || count < count_min; rest /= forms[form].base) {
        digits[sizeof digits - ++count] = alphabet[rest % forms[form].base];
    }
    (void)snprintf(prefix, sizeof prefix, "%s%s", value < 0 ? "-" : verb.plus,
                   verb.is_alternate ? forms[form].prefix : "");
    verb.has_zeros = verb.has_zeros && verb.precision < 0;
    pad(buf, &verb, prefix, tt_str(digits + sizeof digits - count, count));
}

static int write_float(struct cel_run *run, struct tt_buf *buf, const struct verb *verb, double d)
{
    int precision = verb->precision < 0 ? 6 : verb->precision;
    char letter = (char)(verb->letter | 0x20);
    const char *text = letter == 'e'   ? tt_arena_printf(run->arena, "%.*e", precision, fabs(d))
                       : letter == 'f' ? tt_arena_printf(run->arena, "%.*f", precision, fabs(d))
                       : verb->precision < 0
                           ? cel_format_double(run->arena, fabs(d), true)
                           : tt_arena_printf(run->arena, "%.*g", precision, fabs(d));
    char *copy = text != NULL ? tt_arena_strndup(run->arena, text, strlen(text)) : NULL;
    if (copy == NULL) {
        return cel_out_of_memory(run);
    }
    char *exponent = strchr(copy, 'e');
    if (exponent != NULL && letter != verb->letter) {
        *exponent = 'E';
    }
    pad(buf, verb, d < 0 ? "-" : verb->plus, tt_str_c(copy));
    return cel_spend(run, cel_double_cost(d));
}

static int write_json(struct cel_run *run, struct tt_buf *buf, const struct verb *verb,
                      struct tt_cel_value value)
{
    TT_AUTO_BUF struct tt_buf json;
    cel_text_begin(run, &json);
    int r = cel_text_end(run, cel_write_json(run, value, &json), &json, &value);
    if (r == TT_OK) {
        pad(buf, verb, "", value.text);
    }
    return r;
}

/* Writes the verbs s, q and t. */
static int write_string(struct cel_run *run, struct tt_buf *buf, const struct verb *verb,
                        struct tt_cel_value value)
{
    int r = verb->letter == 't' ? cel_convert(run, 'b', &value) : TT_OK;
    r = r ? r : cel_convert(run, 's', &value);
    if (r) {
        return r;
    }
    if (verb->precision > 0 && verb->letter != 't') {
        value.text = cel_text_head(value.text, (size_t)verb->precision);
    }
    if (verb->letter == 'q') {
        return write_json(run, buf, verb, value);
    }
    pad(buf, verb, "", value.text);
    return TT_OK;
}

static int write_value(struct cel_run *run, struct tt_buf *buf, struct verb verb,
                       struct tt_cel_value value)
{
    if (verb.letter == 'v') {
        if (verb.is_alternate || (value.type != TT_CEL_STRING && !cel_is_number(&value))) {
            return write_json(run, buf, &verb, value);
        }
        verb.letter = value.type == TT_CEL_STRING ? 's' : 'g';
        verb.precision = -1;
    }
    if (strchr("sqt", verb.letter) != NULL) {
        return write_string(run, buf, &verb, value);
    }
    bool is_integer = strchr("dboxX", verb.letter) != NULL;
    int r = cel_convert(run, is_integer ? 'i' : 'n', &value);
    if (r || !is_integer) {
        return r ? r : write_float(run, buf, &verb, cel_to_double(&value));
    }
    write_integer(buf, verb, value.i);
    return TT_OK;
}

/* Appends args[0], with its verbs replaced by the other arguments. */
static int write_format(const struct cel_call *call, struct tt_buf *buf)
{
    TT_ASSERT(call->args != NULL); /* the signature requires the format */
    struct tt_str text = call->args[0].text;
    size_t position = 0, position_max = 0;
    int r = cel_spend(call->run, 1 + text.len / 4);
    while (r == TT_OK && text.len > 0 && tt_buf_ok(buf)) {
        struct verb verb;
        char c = text.ptr[0];
        text = tt_str_skip(text, 1);
        if (c != '%' || skip(&text, '%')) {
            tt_buf_char(buf, c);
            continue;
        }
        r = read_verb(call->run, &text, &verb);
        position = verb.argument > 0 ? (size_t)verb.argument : position + 1;
        position_max = position > position_max ? position : position_max;
        if (r == TT_OK && position >= call->count) {
            return cel_fail(call->run, "the format needs more than %zu values", call->count - 1);
        }
        r = r ? r : write_value(call->run, buf, verb, call->args[position]);
    }
    if (r == TT_OK && tt_buf_ok(buf) && position_max + 1 < call->count) {
        return cel_fail(call->run, "the format uses only %zu of %zu values", position_max,
                        call->count - 1);
    }
    return r;
}

static int fn_format(const struct cel_call *call, struct tt_cel_value *ret)
{
    TT_AUTO_BUF struct tt_buf buf;
    cel_text_begin(call->run, &buf);
    return cel_text_end(call->run, write_format(call, &buf), &buf, ret);
}

/* Copies the arguments to `args`, and stores the common length of the lists among them, or 1 if
 * there are none, in *ret_count. */
static int read_lists(const struct cel_call *call, struct cel_list *args, size_t *ret_count)
{
    bool has_list = false;
    int r = TT_OK;
    *ret_count = 1;
    for (size_t i = 0; r == TT_OK && i < call->count; i++) {
        struct tt_cel_value value = call->args[i];
        if (value.type == TT_CEL_LIST) {
            if (has_list && cel_count(&value) != *ret_count) {
                return cel_fail(call->run, "the lists differ in length");
            }
            has_list = true;
            *ret_count = cel_count(&value);
            r = cel_convert(call->run, 'l', &value);
        }
        r = r ? r : cel_list_add(call->run, args, value);
    }
    return r;
}

static int fn_formatlist(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list args = {0}, row = {0}, list = {0};
    size_t count = 0;
    int r = read_lists(call, &args, &count);
    for (size_t index = 0; r == TT_OK && index < count; index++) {
        struct tt_cel_value text = {0};
        row.count = 0;
        for (size_t i = 0; r == TT_OK && i < args.count; i++) {
            const struct tt_cel_value *arg = &args.items[i];
            r = cel_list_add(call->run, &row, arg->type == TT_CEL_LIST ? arg->items[index] : *arg);
        }
        r = r ? r : fn_format(&(struct cel_call){call->run, row.items, row.count, 0, NULL}, &text);
        r = r ? r : cel_list_add(call->run, &list, text);
    }
    *ret = cel_list_value(&list, TT_CEL_LIST);
    return r;
}

const struct cel_library_function cel_format_functions[] = {
    {"format", "format, value, ...", "sa*", fn_format, 0},
    {"formatlist", "format, list, ...", "sa*", fn_formatlist, 0},
    {0},
};
