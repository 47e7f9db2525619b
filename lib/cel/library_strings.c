/* Library functions for strings. Positions and lengths count code points. */
#include <locale.h>
#include <wctype.h>

#include "lib/cel/library.h"

enum { LOCALE_COST = 1000 }; /* the cost of loading the Unicode case tables */

static int fn_join(const struct cel_call *call, struct tt_cel_value *ret)
{
    TT_AUTO_BUF struct tt_buf buf;
    bool is_first = true;
    cel_text_begin(call->run, &buf);
    for (size_t list = 1; list < call->count; list++) {
        for (size_t i = 0; i < call->args[list].count; i++) {
            tt_buf_str(&buf, is_first ? TT_STR("") : call->args[0].text);
            tt_buf_str(&buf, call->args[list].items[i].text);
            is_first = false;
        }
    }
    return cel_text_end(call->run, TT_OK, &buf, ret);
}

/* Splits `text` at each `separator`, or into code points if the separator is empty. */
static int split(struct cel_run *run, struct tt_str text, struct tt_str separator,
                 struct cel_list *parts)
{
    int r = TT_OK;
    while (r == TT_OK && text.len > 0) {
        ptrdiff_t at = separator.len > 0 ? cel_search(run, text, separator)
                                         : (ptrdiff_t)cel_text_head(text, 1).len;
        if (at < 0) {
            break;
        }
        r = cel_list_add(run, parts, tt_cel_text(tt_str_head(text, (size_t)at)));
        text = tt_str_skip(text, (size_t)at + separator.len);
    }
    return r || separator.len == 0 ? r : cel_list_add(run, parts, tt_cel_text(text));
}

static int fn_split(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct cel_list parts = {0};
    int r = split(call->run, call->args[1].text, call->args[0].text, &parts);
    *ret = cel_list_value(&parts, TT_CEL_LIST);
    return r;
}

static int fn_replace(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str from = call->args[1].text, to = call->args[2].text;
    struct cel_list parts = {0};
    TT_AUTO_BUF struct tt_buf buf;
    cel_text_begin(call->run, &buf);
    if (from.len > 1 && from.ptr[0] == '/' && from.ptr[from.len - 1] == '/') {
        return cel_fail(call->run, "regular expressions (/.../) are not supported; to replace this "
                                   "exact text, use STRING.replace(OLD, NEW)");
    }
    int r = split(call->run, call->args[0].text, from, &parts);
    for (size_t i = 0; r == TT_OK && i < parts.count; i++) {
        tt_buf_str(&buf, i > 0 || from.len == 0 ? to : TT_STR(""));
        tt_buf_str(&buf, parts.items[i].text);
    }
    tt_buf_str(&buf, from.len == 0 ? to : TT_STR(""));
    return cel_text_end(call->run, r, &buf, ret);
}

static void append_code_point(struct tt_buf *buf, uint32_t c)
{
    static const unsigned char lead[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    tt_buf_char(buf, (char)(lead[more] | c >> 6 * more));
    while (more-- > 0) {
        tt_buf_char(buf, (char)(0x80 | (c >> 6 * more & 0x3f)));
    }
}

static uint32_t read_code_point(struct tt_str sequence)
{
    uint32_t c =
        (unsigned char)sequence.ptr[0] & (sequence.len > 1 ? 0x7fU >> sequence.len : 0xffU);
    for (size_t i = 1; i < sequence.len; i++) {
        c = c << 6 | ((unsigned char)sequence.ptr[i] & 0x3fU);
    }
    return c;
}

/* Implements lower (variant 0) and upper (1). */
static int fn_change_case(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text;
    bool is_ascii = tt_utf8_count(text) == text.len;
    TT_AUTO_BUF struct tt_buf buf;
    cel_text_begin(call->run, &buf);
    int r = cel_spend(call->run, text.len / 4 + (is_ascii ? 0 : LOCALE_COST));
    if (r) {
        return r;
    }
    locale_t locale = newlocale(LC_CTYPE_MASK, is_ascii ? "C" : "C.UTF-8", NULL);
    if (locale == NULL) {
        return cel_fail(call->run, "the C.UTF-8 locale is not installed");
    }
    while (text.len > 0) {
        struct tt_str sequence = cel_text_head(text, 1);
        uint32_t c = read_code_point(sequence);
        append_code_point(&buf, call->variant ? towupper_l(c, locale) : towlower_l(c, locale));
        text = tt_str_skip(text, sequence.len);
    }
    freelocale(locale);
    return cel_text_end(call->run, TT_OK, &buf, ret);
}

static int fn_substr(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text;
    int64_t offset = call->args[1].i, length = call->args[2].i;
    if (offset < 0) {
        offset += (int64_t)tt_utf8_count(text);
    }
    text = tt_str_skip(text, cel_text_head(text, offset > 0 ? (size_t)offset : 0).len);
    *ret = tt_cel_text(length < 0 ? text : cel_text_head(text, (size_t)length));
    return TT_OK;
}

static int fn_trimspace(const struct cel_call *call, struct tt_cel_value *ret)
{
    *ret = tt_cel_text(tt_str_trim(call->args[0].text));
    return TT_OK;
}

static int fn_trimprefix(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text, prefix = call->args[1].text;
    *ret = tt_cel_text(tt_str_skip(text, tt_str_starts(text, prefix) ? prefix.len : 0));
    return TT_OK;
}

static int fn_trimsuffix(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text, suffix = call->args[1].text;
    *ret = tt_cel_text(tt_str_head(text, text.len - (tt_str_ends(text, suffix) ? suffix.len : 0)));
    return TT_OK;
}

/* Implements startswith (variant -1), strcontains (0) and endswith (1). */
static int fn_has_part(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text, part = call->args[1].text;
    *ret = cel_bool(call->variant < 0   ? tt_str_starts(text, part)
                    : call->variant > 0 ? tt_str_ends(text, part)
                                        : cel_search(call->run, text, part) >= 0);
    return TT_OK;
}

const struct cel_library_function cel_string_functions[] = {
    {"join", "separator, list", "sS+", fn_join, 0},
    {"split", "separator, string", "ss", fn_split, 0},
    {"replace", "string, old, new", "sss", fn_replace, 0},
    {"lower", "string", "s", fn_change_case, 0},
    {"upper", "string", "s", fn_change_case, 1},
    {"substr", "string, offset, length", "sii", fn_substr, 0},
    {"trimspace", "string", "s", fn_trimspace, 0},
    {"trimprefix", "string, prefix", "ss", fn_trimprefix, 0},
    {"trimsuffix", "string, suffix", "ss", fn_trimsuffix, 0},
    {"startswith", "string, prefix", "ss", fn_has_part, -1},
    {"strcontains", "string, part", "ss", fn_has_part, 0},
    {"endswith", "string, suffix", "ss", fn_has_part, 1},
    {0},
};
