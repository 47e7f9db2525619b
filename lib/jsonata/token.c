/* Splits an expression into tokens. A slash is always a token of its own, because only the parser
 * knows whether it starts a regular expression. */
#include <math.h>

#include "lib/jsonata/function.h"

#define SPACES    " \t\n\r\v"
#define OPERATORS ".[]{}(),@#;:?+-*/%|=<>^&!~"

void jn_reject(struct jn_parser *p, const char *message)
{
    size_t position = tt_utf8_count(tt_str_head(p->source, p->source.len - p->rest.len));
    if (p->token != JN_TOKEN_END) {
        (void)jn_fail(p->run, "%s, at \"%.*s\" (position %zu)", message,
                      TT_STR_ARG(tt_utf8_head(p->text, 40)), position);
    } else {
        (void)jn_fail(p->run, "%s (position %zu)", message, position);
    }
    p->token = JN_TOKEN_END;
    p->source = p->rest = TT_STR("");
}

static void skip_spaces(struct jn_parser *p)
{
    while (p->rest.len > 0) {
        if (jn_is_one_of((uint8_t)p->rest.ptr[0], SPACES)) {
            p->rest = tt_str_skip(p->rest, 1);
        } else if (jn_take(&p->rest, "/*")) {
            ptrdiff_t end = tt_str_find_str(p->rest, TT_STR("*/"));
            if (end < 0) {
                jn_reject(p, "S0106: The comment is not closed");
                return;
            }
            p->rest = tt_str_skip(p->rest, (size_t)end + 2);
        } else {
            return;
        }
    }
}

static bool take_code_unit(struct tt_str *text, uint32_t *ret)
{
    uint8_t bytes[2];
    if (tt_hex_decode(tt_str_head(*text, 4), bytes, sizeof bytes) != 2) {
        return false;
    }
    *ret = (uint32_t)bytes[0] << 8 | bytes[1];
    *text = tt_str_skip(*text, 4);
    return true;
}

static void read_escape(struct jn_parser *p, struct tt_buf *buf)
{
    static const char names[] = "\"\\/bfnrt", characters[] = "\"\\/\b\f\n\r\t";
    const char *name = p->rest.len > 0 ? memchr(names, p->rest.ptr[0], sizeof names - 1) : NULL;
    uint32_t unit, low;
    if (name != NULL) {
        tt_buf_char(buf, characters[name - names]);
        p->rest = tt_str_skip(p->rest, 1);
    } else if (!jn_take(&p->rest, "u")) {
        jn_reject(p, "S0103: Unsupported escape sequence");
    } else if (!take_code_unit(&p->rest, &unit)) {
        jn_reject(p, "S0104: \\u must be followed by four hexadecimal digits");
    } else {
        struct tt_str rest = p->rest;
        if (unit >> 10 == 0x36 && jn_take(&rest, "\\u") && take_code_unit(&rest, &low) &&
            low >> 10 == 0x37) {
            unit = 0x10000 + ((unit & 0x3ff) << 10 | (low & 0x3ff));
            p->rest = rest;
        }
        jn_write_character(buf, unit);
    }
}

static void read_string(struct jn_parser *p, const char *quote)
{
    JN_BUF(p->run, buf);
    while (!jn_take(&p->rest, quote)) {
        if (p->rest.len == 0) {
            jn_reject(p, "S0101: The string is not closed");
            return;
        }
        if (jn_take(&p->rest, "\\")) {
            read_escape(p, &buf);
        } else {
            tt_buf_char(&buf, p->rest.ptr[0]);
            p->rest = tt_str_skip(p->rest, 1);
        }
    }
    p->token = JN_TOKEN_LITERAL;
    p->value = jn_string_of(p->run, &buf);
}

static void read_number(struct jn_parser *p)
{
    struct tt_str start = p->rest;
    if (!jn_take(&p->rest, "0")) {
        (void)jn_take_digits(&p->rest);
    }
    struct tt_str rest = p->rest;
    if (jn_take(&rest, ".") && jn_take_digits(&rest).len > 0) {
        p->rest = rest;
    }
    rest = p->rest;
    if (jn_take(&rest, "e") || jn_take(&rest, "E")) {
        (void)(jn_take(&rest, "-") || jn_take(&rest, "+"));
        p->rest = jn_take_digits(&rest).len > 0 ? rest : p->rest;
    }
    p->token = JN_TOKEN_LITERAL;
    p->text = tt_str_head(start, start.len - p->rest.len);
    p->value = jn_number(jn_parse_number(p->run, p->text));
    if (isinf(p->value.number)) {
        jn_reject(p, "S0102: The number is out of range");
    }
}

static void read_word(struct jn_parser *p)
{
    static const struct {
        const char *text;
        int token;
        struct jn_value value;
    } keywords[] = {
        {"and", JN_TOKEN_AND, {0}},
        {"or", JN_TOKEN_OR, {0}},
        {"in", JN_TOKEN_IN, {0}},
        {"true", JN_TOKEN_LITERAL, {.type = JN_BOOLEAN, .boolean = true}},
        {"false", JN_TOKEN_LITERAL, {.type = JN_BOOLEAN}},
        {"null", JN_TOKEN_LITERAL, {.type = JN_NULL}},
    };
    size_t size = 0;
    while (size < p->rest.len && !jn_is_one_of((uint8_t)p->rest.ptr[size], SPACES OPERATORS)) {
        size++;
    }
    p->text = tt_str_head(p->rest, size);
    p->rest = tt_str_skip(p->rest, size);
    p->token = jn_take(&p->text, "$") ? JN_TOKEN_VARIABLE : JN_TOKEN_NAME;
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        if (p->token == JN_TOKEN_NAME && tt_str_eq_c(p->text, keywords[i].text)) {
            p->token = keywords[i].token;
            p->value = keywords[i].value;
        }
    }
}

static void read_operator(struct jn_parser *p)
{
    /* In the order of enum jn_token. */
    static const char *const pairs[] = {"..", ":=", "!=", ">=", "<=", "**", "~>", "?:", "??"};
    p->token = (uint8_t)p->rest.ptr[0];
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        if (p->token == pairs[i][0] && tt_str_starts(p->rest, tt_str(pairs[i], 2))) {
            p->token = JN_TOKEN_RANGE + (int)i;
        }
    }
    p->text = tt_str_head(p->rest, p->token >= JN_TOKEN_RANGE ? 2 : 1);
    p->rest = tt_str_skip(p->rest, p->text.len);
    if (p->token == '!' || p->token == '~') {
        jn_reject(p, "S0204: Unknown operator");
    }
}

void jn_advance(struct jn_parser *p)
{
    p->token = JN_TOKEN_END;
    skip_spaces(p);
    struct tt_str start = p->rest;
    if (start.len == 0 || !jn_spend(p->run, 2)) {
        return;
    }
    if (jn_is_one_of((uint8_t)start.ptr[0], OPERATORS)) {
        read_operator(p);
    } else if (jn_take(&p->rest, "\"") || jn_take(&p->rest, "'")) {
        read_string(p, start.ptr[0] == '"' ? "\"" : "'");
        p->text = tt_str_head(start, start.len - p->rest.len);
    } else if (start.ptr[0] >= '0' && start.ptr[0] <= '9') {
        read_number(p);
    } else if (!jn_take(&p->rest, "`")) {
        read_word(p);
    } else if (tt_str_find(p->rest, '`') < 0) {
        jn_reject(p, "S0105: The quoted name is not closed");
    } else {
        p->token = JN_TOKEN_NAME;
        (void)tt_str_cut(&p->rest, '`', &p->text);
    }
}

/* Copies a pattern up to its closing slash, and translates \uXXXX to the syntax of RE2. */
static bool read_pattern(struct jn_parser *p, struct tt_buf *buf)
{
    uint32_t unit;
    for (int depth = 0; p->rest.len > 0;) {
        struct tt_str rest = p->rest;
        if (depth <= 0 && jn_take(&p->rest, "/")) {
            return true;
        }
        if (jn_take(&rest, "\\u") && take_code_unit(&rest, &unit)) {
            tt_buf_printf(buf, "\\x{%x}", unit);
            p->rest = rest;
            continue;
        }
        uint8_t first = (uint8_t)p->rest.ptr[0];
        size_t size = first == '\\' ? 2 : 1;
        depth += jn_is_one_of(first, "([{") - jn_is_one_of(first, ")]}");
        tt_buf_str(buf, tt_str_head(p->rest, size));
        p->rest = tt_str_skip(p->rest, size);
    }
    return false;
}

struct jn_value jn_read_regex(struct jn_parser *p)
{
    JN_BUF(p->run, pattern);
    JN_BUF(p->run, all);
    if (!read_pattern(p, &pattern) || pattern.len == 0) {
        jn_reject(p, pattern.len == 0 ? "S0301: The regular expression is empty"
                                      : "S0302: The regular expression is not closed");
        return JN_NONE;
    }
    while (jn_take(&p->rest, "i") || jn_take(&p->rest, "m")) {
        tt_buf_printf(&all, "(?%c)", p->rest.ptr[-1]);
    }
    tt_buf_str(&all, tt_buf_view(&pattern));
    return (p->is_check ? jn_regex_check : jn_regex_new)(p->run, tt_buf_view(&all));
}
