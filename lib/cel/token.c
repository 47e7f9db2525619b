#include "lib/cel/token.h"

#include <stdlib.h>

enum { NUMBER_SIZE_MAX = 63, CODE_POINT_MAX = 0x10ffff };

static int reject(struct cel_reader *reader, const char *reason)
{
    reader->reason = reason;
    return TT_EINVALID;
}

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool is_word(char c)
{
    return is_digit(c) || c == '_' || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
}

static struct tt_str rest_of(const struct cel_reader *reader)
{
    return tt_str_skip(reader->text, reader->at);
}

/* ---- strings ---- */

struct quote {
    struct tt_str mark; /* ', ", ''' or """ */
    bool is_raw;        /* no escapes */
    bool is_bytes;      /* b"..." */
};

/* Returns the prefix and opening quote of a string literal, or "" if `rest` does not start one. */
static struct tt_str read_quote(struct tt_str rest, struct quote *ret_quote)
{
    size_t i = 0;
    *ret_quote = (struct quote){.is_raw = false};
    while (i < 2 && i < rest.len && tt_str_find(TT_STR("rRbB"), rest.ptr[i]) >= 0) {
        bool is_raw = rest.ptr[i] == 'r' || rest.ptr[i] == 'R';
        ret_quote->is_raw = ret_quote->is_raw || is_raw;
        ret_quote->is_bytes = ret_quote->is_bytes || !is_raw;
        i++;
    }
    struct tt_str from = tt_str_skip(rest, i);
    if (from.len == 0 || (from.ptr[0] != '\'' && from.ptr[0] != '"')) {
        return TT_STR("");
    }
    bool is_triple = tt_str_starts(from, TT_STR("'''")) || tt_str_starts(from, TT_STR("\"\"\""));
    ret_quote->mark = tt_str_head(from, is_triple ? 3 : 1);
    return tt_str_head(rest, i + ret_quote->mark.len);
}

static size_t put_code_point(uint32_t c, char *out)
{
    if (c < 0x80) {
        out[0] = (char)c;
        return 1;
    }
    size_t size = c < 0x800 ? 2 : c < 0x10000 ? 3 : 4;
    for (size_t i = size - 1; i > 0; i--, c >>= 6) {
        out[i] = (char)(0x80 | (c & 0x3f));
    }
    out[0] = (char)((0xf00 >> size & 0xff) | c);
    return size;
}

/* Parses the `size` digits of an escape such as \x41, \u0041, \U00000041 or \101. Returns false if
 * they are malformed or not a valid code point. */
static bool read_digits(struct tt_str text, size_t size, unsigned base, uint32_t *ret_value)
{
    uint64_t value = 0;
    for (size_t i = 0; i < size; i++) {
        char c = i < text.len ? text.ptr[i] : '\0';
        unsigned digit = is_digit(c)            ? (unsigned)(c - '0')
                         : c >= 'a' && c <= 'f' ? (unsigned)(c - 'a') + 10
                         : c >= 'A' && c <= 'F' ? (unsigned)(c - 'A') + 10
                                                : base;
        if (digit >= base) {
            return false;
        }
        value = value * base + digit;
    }
    *ret_value = (uint32_t)value;
    return value <= CODE_POINT_MAX && (value < 0xd800 || value > 0xdfff);
}

/* Returns the number of hex digits that follow the escape character `c`, or 0 if it takes none. */
static size_t digits_of(char c, bool is_bytes)
{
    static const struct {
        char c; /* the x in \x41 */
        size_t digits;
        bool is_string_only; /* not allowed in bytes literals */
    } escapes[] = {{'x', 2, false}, {'X', 2, false}, {'u', 4, true}, {'U', 8, true}};
    for (size_t i = 0; i < sizeof escapes / sizeof escapes[0]; i++) {
        if (escapes[i].c == c && !(is_bytes && escapes[i].is_string_only)) {
            return escapes[i].digits;
        }
    }
    return 0;
}

/* Decodes the escape that follows a backslash. Returns the number of input bytes consumed, or 0 if
 * it is invalid. */
static size_t read_escape(struct tt_str text, bool is_bytes, char *out, size_t *ret_size)
{
    static const char signs[] = "abfnrtv\\'\"`?";
    static const char values[] = "\a\b\f\n\r\t\v\\'\"`?";
    char c = text.len > 0 ? text.ptr[0] : '\0';
    ptrdiff_t simple = tt_str_find(TT_STR(signs), c);
    bool is_octal = c >= '0' && c <= '3';
    size_t digits = is_octal ? 3 : digits_of(c, is_bytes);
    uint32_t value = 0;
    if (simple >= 0) {
        out[0] = values[simple];
        *ret_size = 1;
        return 1;
    }
    struct tt_str from = is_octal ? text : tt_str_skip(text, 1);
    if (digits == 0 || !read_digits(from, digits, is_octal ? 8 : 16, &value)) {
        return 0;
    }
    if (is_bytes) {
        out[0] = (char)value;
    }
    *ret_size = is_bytes ? 1 : put_code_point(value, out);
    return is_octal ? digits : digits + 1;
}

/* Decodes all escapes in `body`. The result is never longer than the input. */
static int unescape(struct cel_reader *reader, struct tt_str body, bool is_bytes,
                    struct tt_str *ret_text)
{
    char *out = tt_arena_alloc(reader->arena, body.len + 4);
    size_t size = 0, i = 0;
    if (out == NULL) {
        return reject(reader, "the expression is too large");
    }
    while (i < body.len) {
        if (body.ptr[i] != '\\') {
            out[size++] = body.ptr[i++];
            continue;
        }
        size_t written = 0;
        size_t read = read_escape(tt_str_skip(body, i + 1), is_bytes, out + size, &written);
        if (read == 0) {
            return reject(reader, "Syntax error: invalid escape sequence in a string");
        }
        size += written;
        i += read + 1;
    }
    *ret_text = tt_str(out, size);
    return TT_OK;
}

static int read_text(struct cel_reader *reader, const struct quote *quote, size_t prefix_size,
                     struct cel_token *ret)
{
    struct tt_str rest = tt_str_skip(rest_of(reader), prefix_size);
    bool has_escape = false;
    size_t i = 0;
    while (i < rest.len && !tt_str_starts(tt_str_skip(rest, i), quote->mark)) {
        bool is_escape = rest.ptr[i] == '\\' && !quote->is_raw;
        if (rest.ptr[i] == '\n' && quote->mark.len == 1) {
            return reject(reader, "Syntax error: newline in a single-line string");
        }
        has_escape = has_escape || is_escape;
        i += is_escape ? 2 : 1;
    }
    if (i >= rest.len) {
        return reject(reader, "Syntax error: unterminated string");
    }
    reader->at += prefix_size + i + quote->mark.len;
    ret->kind = quote->is_bytes ? CEL_TOKEN_BYTES : CEL_TOKEN_STRING;
    ret->text = tt_str_head(rest, i);
    return has_escape ? unescape(reader, ret->text, quote->is_bytes, &ret->text) : TT_OK;
}

/* ---- numbers ---- */

static size_t count_digits(struct tt_str text)
{
    size_t i = 0;
    while (i < text.len && is_digit(text.ptr[i])) {
        i++;
    }
    return i;
}

/* Returns the length of the fraction and exponent (".5", "e10") at the start of `text`, or 0 if
 * there is neither. */
static size_t count_fraction(struct tt_str text)
{
    size_t size = text.len > 0 && text.ptr[0] == '.' ? count_digits(tt_str_skip(text, 1)) : 0;
    size = size > 0 ? size + 1 : 0;
    struct tt_str rest = tt_str_skip(text, size);
    if (rest.len > 0 && (rest.ptr[0] == 'e' || rest.ptr[0] == 'E')) {
        size_t sign = rest.len > 1 && (rest.ptr[1] == '-' || rest.ptr[1] == '+') ? 1 : 0;
        size_t digits = count_digits(tt_str_skip(rest, 1 + sign));
        size += digits > 0 ? 1 + sign + digits : 0;
    }
    return size;
}

static bool read_hex(struct tt_str text, size_t *ret_size, uint64_t *ret_value)
{
    size_t i = 2;
    uint32_t digit;
    *ret_value = 0;
    while (i < text.len && i < 18 && read_digits(tt_str_skip(text, i), 1, 16, &digit)) {
        *ret_value = *ret_value * 16 + digit;
        i++;
    }
    *ret_size = i;
    return i > 2;
}

static int read_number(struct cel_reader *reader, struct cel_token *ret)
{
    struct tt_str rest = rest_of(reader);
    bool is_hex = tt_str_starts(rest, TT_STR("0x")) || tt_str_starts(rest, TT_STR("0X"));
    size_t size = count_digits(rest);
    size_t fraction = is_hex ? 0 : count_fraction(tt_str_skip(rest, size));
    bool is_valid = true;
    ret->kind = CEL_TOKEN_INT;
    if (is_hex) {
        is_valid = read_hex(rest, &size, &ret->number);
    } else if (fraction > 0) {
        char text[NUMBER_SIZE_MAX + 1] = "";
        size += fraction;
        is_valid = size <= NUMBER_SIZE_MAX;
        memcpy(text, rest.ptr, is_valid ? size : 0);
        ret->kind = CEL_TOKEN_DOUBLE;
        ret->real = strtod(text, NULL);
    } else {
        is_valid = tt_str_to_u64(tt_str_head(rest, size), &ret->number);
    }
    if (fraction == 0 && size < rest.len && (rest.ptr[size] == 'u' || rest.ptr[size] == 'U')) {
        ret->kind = CEL_TOKEN_UINT;
        size++;
    }
    reader->at += size;
    ret->text = tt_str_head(rest, size);
    if (!is_valid || (size < rest.len && is_word(rest.ptr[size]))) {
        return reject(reader, "Syntax error: invalid number");
    }
    return TT_OK;
}

/* ---- tokens ---- */

static void skip_space(struct cel_reader *reader)
{
    struct tt_str text = reader->text;
    bool is_comment = false;
    while (reader->at < text.len) {
        char c = text.ptr[reader->at];
        is_comment = is_comment ? c != '\n' : tt_str_starts(rest_of(reader), TT_STR("//"));
        if (!is_comment && tt_str_find(TT_STR(" \t\r\n\f"), c) < 0) {
            return;
        }
        reader->at++;
    }
}

static struct tt_str read_punct(struct tt_str rest)
{
    static const char *const pairs[] = {"&&", "||", "==", "!=", "<=", ">="};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        if (tt_str_starts(rest, tt_str_c(pairs[i]))) {
            return tt_str_head(rest, 2);
        }
    }
    return tt_str_find(TT_STR("?:<>+-*/%!.,()[]{}"), rest.ptr[0]) >= 0 ? tt_str_head(rest, 1)
                                                                       : TT_STR("");
}

int cel_token_read(struct cel_reader *reader, struct cel_token *ret_token)
{
    struct quote quote;
    skip_space(reader);
    struct tt_str rest = rest_of(reader);
    *ret_token = (struct cel_token){.kind = CEL_TOKEN_END, .at = reader->at};
    if (rest.len == 0) {
        return TT_OK;
    }
    struct tt_str prefix = read_quote(rest, &quote);
    if (prefix.len > 0) {
        return read_text(reader, &quote, prefix.len, ret_token);
    }
    if (rest.ptr[0] == '`') {
        ptrdiff_t end = tt_str_find(tt_str_skip(rest, 1), '`');
        ret_token->kind = CEL_TOKEN_QUOTED_NAME;
        ret_token->text = tt_str_head(tt_str_skip(rest, 1), end > 0 ? (size_t)end : 0);
        reader->at += ret_token->text.len + 2;
        return end > 0 ? TT_OK : reject(reader, "Syntax error: unterminated field name");
    }
    if (is_digit(rest.ptr[0]) || (rest.ptr[0] == '.' && count_fraction(rest) > 0)) {
        return read_number(reader, ret_token);
    }
    size_t size = 0;
    while (size < rest.len && is_word(rest.ptr[size])) {
        size++;
    }
    ret_token->kind = size > 0 ? CEL_TOKEN_NAME : CEL_TOKEN_PUNCT;
    ret_token->text = size > 0 ? tt_str_head(rest, size) : read_punct(rest);
    reader->at += ret_token->text.len;
    return ret_token->text.len > 0 ? TT_OK
                                   : reject(reader, "Syntax error: token recognition error");
}
