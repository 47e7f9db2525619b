/* The built-in functions for strings. Positions and lengths count code points. */
#include <locale.h>
#include <math.h>
#include <wctype.h>

#include "lib/jsonata/function.h"

enum { LOCALE_COST = 200 }; /* steps, for loading the Unicode case tables */

/* Returns the string argument `index`, and charges `weight` for each of its bytes. */
static struct tt_str scanned(const struct jn_call *call, size_t index, size_t weight)
{
    struct tt_str text = jn_text(call->args[index]);
    return jn_scan(call->run, text.len * weight) ? text : TT_STR("");
}

static struct jn_value fn_string(const struct jn_call *call)
{
    return jn_stringify(call->run, call->args[0], jn_is_true(call->run, call->args[1]));
}

static struct jn_value fn_length(const struct jn_call *call)
{
    return jn_number((double)tt_utf8_count(scanned(call, 0, 1)));
}

static struct jn_value fn_substring(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 1);
    size_t count = tt_utf8_count(text);
    double start = jn_number_or(call->args[1], 0), length = jn_number_or(call->args[2], INFINITY);
    start = start < 0 ? fmax((double)count + trunc(start), 0) : start;
    text = tt_str_head(text, jn_offset(text, jn_clamp(start + length, count)));
    return jn_string(tt_str_skip(text, jn_offset(text, jn_clamp(start, count))));
}

/* Implements $substringBefore (variant 0) and $substringAfter (1). */
static struct jn_value fn_cut(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 1), separator = scanned(call, 1, 1);
    ptrdiff_t at = jn_is_defined(call->args[1]) ? tt_str_find_str(text, separator) : -1;
    return jn_string(at < 0          ? text
                     : call->variant ? tt_str_skip(text, (size_t)at + separator.len)
                                     : tt_str_head(text, (size_t)at));
}

/* Implements $lowercase (variant 0) and $uppercase (1). */
static struct jn_value fn_change_case(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 8);
    bool is_ascii = tt_utf8_count(text) == text.len;
    JN_BUF(call->run, buf);
    (void)jn_spend(call->run, is_ascii ? 0 : LOCALE_COST);
    locale_t locale = newlocale(LC_CTYPE_MASK, is_ascii ? "C" : "C.UTF-8", NULL);
    if (locale == NULL) {
        return jn_fail(call->run, "U1003: The C.UTF-8 locale is not installed");
    }
    while (text.len > 0) {
        uint32_t c = jn_take_character(&text);
        if (call->variant && c == 0xdf) {
            tt_buf_c(&buf, "SS"); /* the upper case of the German sharp s */
        } else {
            jn_write_character(&buf, call->variant ? towupper_l(c, locale) : towlower_l(c, locale));
        }
    }
    freelocale(locale);
    return jn_string_of(call->run, &buf);
}

static struct jn_value fn_trim(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 4);
    bool follows_space = false;
    JN_BUF(call->run, buf);
    for (size_t i = 0; i < text.len; i++) {
        bool is_space = jn_is_one_of((uint8_t)text.ptr[i], " \t\n\r");
        if (!is_space && follows_space && buf.len > 0) {
            tt_buf_char(&buf, ' ');
        }
        if (!is_space) {
            tt_buf_char(&buf, text.ptr[i]);
        }
        follows_space = is_space;
    }
    return jn_string_of(call->run, &buf);
}

static struct jn_value fn_pad(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 1), fill = scanned(call, 2, 1);
    double width = jn_number_or(call->args[1], 0);
    size_t left = jn_clamp(fabs(width) - (double)tt_utf8_count(text), UINT32_MAX);
    JN_BUF(call->run, buf);
    fill = tt_utf8_count(fill) > 0 ? fill : TT_STR(" ");
    (void)jn_write(call->run, &buf, width > 0 ? text : TT_STR(""));
    for (size_t count = tt_utf8_count(fill); left > 0; left -= left < count ? left : count) {
        if (!jn_write(call->run, &buf,
                      left < count ? tt_str_head(fill, jn_offset(fill, left)) : fill)) {
            break;
        }
    }
    (void)jn_write(call->run, &buf, width > 0 ? TT_STR("") : text);
    return jn_string_of(call->run, &buf);
}

static struct jn_value fn_join(const struct jn_call *call)
{
    JN_BUF(call->run, buf);
    for (size_t i = 0; i < jn_count(call->args[0]); i++) {
        (void)jn_write(call->run, &buf, i > 0 ? jn_text(call->args[1]) : TT_STR(""));
        (void)jn_write(call->run, &buf, jn_text(jn_item(call->run, call->args[0], i)));
    }
    return jn_string_of(call->run, &buf);
}

/* ---- encodings ---- */

#define URL_RESERVED ";/?:@&=+$,#"

static struct jn_value fn_base64_encode(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 2);
    char *out = jn_alloc(call->run, tt_base64_encoded_size(text.len) + 1);
    return out != NULL ? jn_string(tt_str(out, tt_base64_encode(text.ptr, text.len, out)))
                       : JN_NONE;
}

/* Decodes either alphabet, and ignores other characters. Bytes that are not UTF-8 are Latin-1. */
static struct jn_value fn_base64_decode(const struct jn_call *call)
{
    static const char alphabet[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/-_";
    struct tt_str text = scanned(call, 0, 4);
    uint32_t bits = 0, count = 0;
    JN_BUF(call->run, bytes);
    JN_BUF(call->run, latin);
    for (size_t i = 0; i < text.len && text.ptr[i] != '='; i++) {
        const char *found = memchr(alphabet, text.ptr[i], sizeof alphabet - 1);
        if (found != NULL) {
            uint32_t digit = (uint32_t)(found - alphabet);
            bits = (bits & 0xff) << 6 | (digit < 64 ? digit : digit - 2);
            count += 6;
        }
        if (count >= 8) {
            count -= 8;
            tt_buf_char(&bytes, (char)(bits >> count));
            jn_write_character(&latin, bits >> count & 0xff);
        }
    }
    return jn_string_of(call->run, tt_utf8_valid(tt_buf_view(&bytes)) ? &bytes : &latin);
}

/* Implements $encodeUrlComponent (variant 0) and $encodeUrl (1). */
static struct jn_value fn_url_encode(const struct jn_call *call)
{
    static const char hex[] = "0123456789ABCDEF";
    struct tt_str text = scanned(call, 0, 8);
    JN_BUF(call->run, buf);
    if (!tt_utf8_valid(text)) {
        return jn_fail(call->run, "D3140: The URL contains an unpaired surrogate");
    }
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = (uint8_t)text.ptr[i];
        if (((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || jn_is_one_of(c, "0123456789-_.!~*'()") ||
            (call->variant && jn_is_one_of(c, URL_RESERVED))) {
            tt_buf_char(&buf, text.ptr[i]);
        } else {
            tt_buf_append(&buf, (char[]){'%', hex[c >> 4], hex[c & 15]}, 3);
        }
    }
    return jn_string_of(call->run, &buf);
}

/* Implements $decodeUrlComponent (variant 0) and $decodeUrl (1). */
static struct jn_value fn_url_decode(const struct jn_call *call)
{
    struct tt_str text = scanned(call, 0, 8);
    bool is_valid = true;
    JN_BUF(call->run, buf);
    for (size_t i = 0; i < text.len && is_valid; i++) {
        uint8_t c = (uint8_t)text.ptr[i];
        if (c == '%') {
            is_valid = tt_hex_decode(tt_str_head(tt_str_skip(text, i + 1), 2), &c, 1) == 1;
            bool is_kept = call->variant && jn_is_one_of(c, URL_RESERVED);
            c = is_kept ? '%' : c;
            i += is_kept ? 0 : 2;
        }
        tt_buf_char(&buf, (char)c);
    }
    return is_valid && tt_utf8_valid(tt_buf_view(&buf))
               ? jn_string_of(call->run, &buf)
               : jn_fail(call->run, "D3140: The URL contains a malformed escape sequence");
}

const struct jn_builtin jn_string_functions[] = {
    {"string", "x-b?", fn_string, 0, false},
    {"length", "s-", fn_length, 0, false},
    {"substring", "s-nn?", fn_substring, 0, false},
    {"substringBefore", "s-s", fn_cut, 0, false},
    {"substringAfter", "s-s", fn_cut, 1, false},
    {"lowercase", "s-", fn_change_case, 0, false},
    {"uppercase", "s-", fn_change_case, 1, false},
    {"trim", "s-", fn_trim, 0, false},
    {"pad", "s-ns?", fn_pad, 0, false},
    {"join", "a<s>s?", fn_join, 0, false},
    {"base64encode", "s-", fn_base64_encode, 0, false},
    {"base64decode", "s-", fn_base64_decode, 0, false},
    {"encodeUrlComponent", "s-", fn_url_encode, 0, false},
    {"encodeUrl", "s-", fn_url_encode, 1, false},
    {"decodeUrlComponent", "s-", fn_url_decode, 0, false},
    {"decodeUrl", "s-", fn_url_decode, 1, false},
    {0},
};
