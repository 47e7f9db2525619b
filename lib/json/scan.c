/* A recursive descent over the grammar of RFC 8259. Each take function removes what it recognizes
 * from the start of `rest`, and returns false if the text does not match. */
#include "lib/json/scan.h"

#include "lib/json/find.h"

static char peek(const struct tt_str *rest)
{
    return rest->len > 0 ? rest->ptr[0] : '\0';
}

/* Removes `size` bytes, and reports whether that is more than none. */
static bool advance(struct tt_str *rest, size_t size)
{
    if (size == 0) {
        return false;
    }
    rest->ptr += size;
    rest->len -= size;
    return true;
}

static bool take(struct tt_str *rest, char c)
{
    return peek(rest) == c && advance(rest, 1);
}

static bool take_word(struct tt_str *rest, struct tt_str word)
{
    return tt_str_starts(*rest, word) && advance(rest, word.len);
}

static void skip_space(struct tt_str *rest)
{
    while (take(rest, ' ') || take(rest, '\n') || take(rest, '\t') || take(rest, '\r')) {
    }
}

static bool take_token(struct tt_str *rest, char c)
{
    skip_space(rest);
    return take(rest, c);
}

static bool take_digits(struct tt_str *rest)
{
    size_t size = 0;
    while (size < rest->len && rest->ptr[size] >= '0' && rest->ptr[size] <= '9') {
        size++;
    }
    return advance(rest, size);
}

static bool take_number(struct tt_str *rest)
{
    (void)take(rest, '-'); /* optional */
    if (!(take(rest, '0') || take_digits(rest)) || (take(rest, '.') && !take_digits(rest))) {
        return false;
    }
    if (!take(rest, 'e') && !take(rest, 'E')) {
        return true;
    }
    (void)(take(rest, '+') || take(rest, '-')); /* optional */
    return take_digits(rest);
}

/* Returns the UTF-16 code unit of a \u escape, or 0 if there is no valid one. */
static unsigned take_code_unit(struct tt_str *rest)
{
    uint8_t bytes[2];
    return take_word(rest, TT_STR("\\u")) && rest->len >= 4 &&
                   tt_hex_decode(tt_str_head(*rest, 4), bytes, sizeof bytes) == 2 &&
                   advance(rest, 4)
               ? (unsigned)bytes[0] << 8 | bytes[1]
               : 0;
}

static bool take_escape(struct tt_str *rest)
{
    enum { SURROGATE_MASK = 0xfc00, HIGH_SURROGATE = 0xd800, LOW_SURROGATE = 0xdc00 };
    if (rest->len >= 2 && tt_str_find(TT_STR("\"\\/bfnrt"), rest->ptr[1]) >= 0) {
        return advance(rest, 2);
    }
    unsigned unit = take_code_unit(rest);
    return (unit & SURROGATE_MASK) == HIGH_SURROGATE
               ? (take_code_unit(rest) & SURROGATE_MASK) == LOW_SURROGATE
               : unit != 0 && (unit & SURROGATE_MASK) != LOW_SURROGATE;
}

static bool take_string(struct tt_str *rest)
{
    bool ok = take_token(rest, '"');
    while (ok && !take(rest, '"')) {
        uint8_t c = (uint8_t)peek(rest);
        ok = c == '\\' ? take_escape(rest)
                       : c >= ' ' && advance(rest, c < 0x80 ? 1 : tt_utf8_sequence(*rest));
    }
    return ok;
}

static bool take_value(struct tt_str *rest, size_t depth);

/* Takes an array or object, which ends with `close`. TT_JSON_DEPTH_MAX bounds the recursion. */
static bool take_container(struct tt_str *rest, char close, size_t depth)
{
    if (depth == TT_JSON_DEPTH_MAX) {
        return false;
    }
    *rest = tt_str_skip(*rest, 1);
    if (take_token(rest, close)) {
        return true;
    }
    do {
        if ((close == '}' && !(take_string(rest) && take_token(rest, ':'))) ||
            !take_value(rest, depth + 1)) {
            return false;
        }
    } while (take_token(rest, ','));
    return take(rest, close);
}

static bool take_value(struct tt_str *rest, size_t depth)
{
    skip_space(rest);
    switch (peek(rest)) {
    case '{':
        return take_container(rest, '}', depth);
    case '[':
        return take_container(rest, ']', depth);
    case '"':
        return take_string(rest);
    case 't':
        return take_word(rest, TT_STR("true"));
    case 'f':
        return take_word(rest, TT_STR("false"));
    case 'n':
        return take_word(rest, TT_STR("null"));
    default:
        return take_number(rest);
    }
}

int tt_json_scan_validate(struct tt_str text, struct tt_err *err)
{
    struct tt_str rest = text;
    bool ok = take_value(&rest, 0);
    skip_space(&rest);
    return ok && rest.len == 0
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "invalid JSON at byte %zu: a syntax error, a NUL character or more than "
                         "%d levels of nesting",
                         text.len - rest.len, (int)TT_JSON_DEPTH_MAX);
}

struct tt_json_scan tt_json_scan_of(struct tt_str text, char bracket)
{
    bool matches = take_token(&text, bracket);
    return (struct tt_json_scan){.rest = matches ? text : TT_STR(""), .is_object = bracket == '{'};
}

/* Returns the next key or value, and removes it and any `separator` that follows it. Malformed
 * text ends the scan. */
static struct tt_str cut_value(struct tt_str *rest, char separator)
{
    skip_space(rest);
    struct tt_str value = *rest;
    /* The block scanner is faster, but includes the whitespace after a scalar. */
    bool ok = peek(rest) == '{' || peek(rest) == '[' ? advance(rest, tt_json_find_first(*rest).len)
                                                     : take_value(rest, 0);
    if (!ok) {
        *rest = TT_STR("");
        return *rest;
    }
    value.len -= rest->len;
    (void)take_token(rest, separator); /* absent after the last value */
    return value;
}

bool tt_json_scan_next(struct tt_json_scan *scan)
{
    skip_space(&scan->rest);
    if (scan->rest.len == 0 || peek(&scan->rest) == (scan->is_object ? '}' : ']')) {
        return false;
    }
    if (scan->is_object) {
        struct tt_str key = cut_value(&scan->rest, ':');
        scan->key = key.len >= 2 ? tt_str(key.ptr + 1, key.len - 2) : TT_STR("");
    }
    scan->value = cut_value(&scan->rest, ',');
    return scan->value.len > 0;
}
