/* Each function is one pass over the bytes. The limits also apply within scalars and comments, so
 * they do not depend on agreeing with libyaml's scanner. */
#include "lib/yaml/input.h"

#include <ctype.h>
#include <stdlib.h>

enum {
    /* libyaml clears a buffer as large as a scalar's longest run for each later word. */
    BLANK_SIZE_MAX = 8000,
    /* libyaml compares each directive with all earlier ones before it reports any. */
    DIRECTIVES_MAX = 100,
};

/* Returns the size of the line break at the start of `text`, or 0. YAML 1.1 has three beyond
 * ASCII. */
static size_t break_size(struct tt_str text)
{
    if ((unsigned char)text.ptr[0] < 0x80) {
        return text.ptr[0] == '\n' || text.ptr[0] == '\r';
    }
    if (tt_str_starts(text, TT_STR("\xe2\x80\xa8")) ||
        tt_str_starts(text, TT_STR("\xe2\x80\xa9"))) {
        return 3;
    }
    return tt_str_starts(text, TT_STR("\xc2\x85")) ? 2 : 0;
}

int yaml_input_check(struct tt_str text, struct tt_err *err)
{
    size_t blank_size = 0, directive_count = 0;
    bool is_line_start = true;
    for (unsigned line = 1; text.len > 0;) {
        char c = text.ptr[0];
        size_t size = (unsigned char)c < 0x80 ? 1 : tt_utf8_sequence(text);
        if (size == 0) { /* libyaml would also read UTF-16, which would bypass the limits */
            return TT_FAIL(err, TT_EBADREQUEST, "%u: the text is not valid UTF-8", line);
        }
        directive_count += is_line_start && tt_str_starts(text, TT_STR("%TAG"));
        if (directive_count > DIRECTIVES_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST, "%u: more than %d %%TAG directives", line,
                           DIRECTIVES_MAX);
        }
        is_line_start = break_size(text) > 0;
        blank_size = is_line_start || c == ' ' || c == '\t' ? blank_size + size : 0;
        if (blank_size > BLANK_SIZE_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "%u: more than 8,000 consecutive bytes of spaces and blank lines", line);
        }
        line += c == '\n';
        text.ptr += size;
        text.len -= size;
    }
    return TT_OK;
}

/* ---- JSON ---- */

/* Returns the value of the \uXXXX escape at the start of `text`, or 0. */
static unsigned escaped_unit(struct tt_str text)
{
    char digits[5] = {0};
    if (text.len < 6 || !tt_str_starts(text, TT_STR("\\u"))) {
        return 0;
    }
    memcpy(digits, text.ptr + 2, 4);
    return strspn(digits, "0123456789abcdefABCDEF") == 4 ? (unsigned)strtoul(digits, NULL, 16) : 0;
}

/* Appends the escape at the start of `text` and returns its size. YAML has no surrogate pairs. */
static size_t add_escape(struct tt_buf *buf, struct tt_str text)
{
    unsigned high = escaped_unit(text);
    unsigned low = high >> 10 == 0xd800 >> 10 ? escaped_unit(tt_str_skip(text, 6)) : 0;
    if (low >> 10 == 0xdc00 >> 10) {
        tt_buf_printf(buf, "\\U%08X", 0x10000 + ((high & 0x3ff) << 10 | (low & 0x3ff)));
        return 12;
    }
    struct tt_str escape = tt_str_head(text, 2);
    tt_buf_str(buf, escape);
    return escape.len;
}

/* Appends the character at the start of `text` and returns its size. Escapes it if YAML forbids it
 * or reads it as a line break. */
static size_t add_character(struct tt_buf *buf, struct tt_str text)
{
    const unsigned char *bytes = (const unsigned char *)text.ptr;
    size_t size = bytes[0] < 0x80 ? 1 : tt_utf8_sequence(text);
    unsigned code = bytes[0];
    if (size > 1) {
        code &= 0x7fU >> size;
    }
    for (size_t i = 1; i < size; i++) {
        code = code << 6 | (bytes[i] & 0x3fU);
    }
    if ((code >= 0x7f && code < 0xa0) || code == 0x2028 || code == 0x2029 || code == 0xfffe ||
        code == 0xffff) {
        tt_buf_printf(buf, "\\u%04x", code);
    } else {
        tt_buf_append(buf, text.ptr, size);
    }
    return size > 0 ? size : 1;
}

void yaml_input_from_json_string(struct tt_buf *buf, struct tt_str literal)
{
    while (literal.len > 0) {
        size_t size = 0;
        while (size < literal.len && literal.ptr[size] != '\\' &&
               (unsigned char)literal.ptr[size] < 0x7f) {
            size++;
        }
        if (size > 0) {
            tt_buf_append(buf, literal.ptr, size);
        } else {
            size = literal.ptr[0] == '\\' ? add_escape(buf, literal) : add_character(buf, literal);
        }
        literal = tt_str_skip(literal, size);
    }
}

static bool is_any_of(char c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

/* Appends the JSON string at the start of `text` and returns its size, or 0 if it does not end on
 * its line. A key becomes explicit, because an implicit one is limited to 1,024 characters and must
 * be on the line of its colon. */
static size_t add_string(struct tt_buf *buf, struct tt_str text)
{
    size_t end = 1;
    for (bool is_escaped = false; end < text.len && (is_escaped || text.ptr[end] != '"'); end++) {
        if ((unsigned char)text.ptr[end] < ' ') {
            return 0;
        }
        is_escaped = !is_escaped && text.ptr[end] == '\\';
    }
    if (end == text.len) {
        return 0;
    }
    size_t next = end + 1;
    while (next < text.len && is_any_of(text.ptr[next], " \t\r\n")) {
        next++;
    }
    tt_buf_c(buf, next < text.len && text.ptr[next] == ':' ? "? " : "");
    yaml_input_from_json_string(buf, tt_str_head(text, end + 1));
    return end + 1;
}

/* Reports whether `c` can follow the token that ends with `last` in JSON, as far as needed to be
 * sure that YAML finds the same strings. Hyphens also form the separators between documents. */
static bool can_follow(char last, char c, ptrdiff_t depth)
{
    if (c == '"') {
        return depth > 0 && is_any_of(last, "{[,:");
    }
    if (c == ':') {
        return last == '"';
    }
    return is_any_of(c, "{[-") ||
           (depth > 0 && (isalnum((unsigned char)c) || is_any_of(c, "}],+.")));
}

bool yaml_input_from_json(struct tt_buf *buf, struct tt_str text)
{
    ptrdiff_t depth = 0;
    char last = '\0';
    text = tt_str_skip(text, tt_str_starts(text, TT_STR("\xef\xbb\xbf")) ? 3 : 0);
    while (text.len > 0) {
        char c = text.ptr[0];
        size_t size = 1;
        bool is_blank = is_any_of(c, " \t\r\n");
        if (!is_blank && !can_follow(last, c, depth)) {
            return false;
        }
        if (c == '"') {
            size = add_string(buf, text);
        } else { /* YAML allows no tab around a document */
            tt_buf_char(buf, (char)(c == '\t' && depth == 0 && last != '-' ? ' ' : c));
        }
        if (size == 0) {
            return false;
        }
        depth += is_any_of(c, "{[") - is_any_of(c, "}]");
        last = (char)(is_blank ? last : c);
        text = tt_str_skip(text, size);
    }
    return is_any_of(last, "}]-") && tt_buf_ok(buf);
}
