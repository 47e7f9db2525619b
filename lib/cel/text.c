/* String functions. As in CEL, positions count code points. Substrings borrow from the input
 * string. A function charges before it fails, because `||` and exists() continue after an error. */
#include "lib/cel/library.h"
#include "lib/regex/regex.h"

/* The base cost of compiling a regular expression, and the cost charged when compilation fails. */
enum { PATTERN_WORK = 500, PATTERN_WORK_MAX = 32 << 10 };

/* Charges for reading the first argument. */
static int read_text(const struct cel_call *call)
{
    return cel_spend(call->run, call->args[0].text.len / CEL_BYTES_PER_STEP);
}

static size_t character_size(struct tt_str text)
{
    return cel_text_head(text, 1).len;
}

/* Returns the optional limit in the argument `index`. A negative limit means none. */
static size_t limit_of(const struct cel_call *call, size_t index)
{
    return call->count > index && call->args[index].i >= 0 ? (size_t)call->args[index].i : SIZE_MAX;
}

/* ---- predicates ---- */

static int fn_contains(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_cel_value *args = call->args;
    *ret = cel_bool(cel_search(call->run, args[0].text, args[1].text) >= 0);
    return read_text(call);
}

static int fn_has_affix(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text, affix = call->args[1].text;
    *ret = cel_bool(call->variant == 0 ? tt_str_starts(text, affix) : tt_str_ends(text, affix));
    return cel_spend(call->run, affix.len / 64);
}

/* ---- regular expressions ---- */

static int get_pattern(const struct cel_call *call, const struct tt_regex **ret_pattern)
{
    struct cel_run *run = call->run;
    struct tt_regex *pattern = NULL;
    *ret_pattern = call->pattern;
    int r = cel_spend(run, call->pattern != NULL ? tt_regex_cost(call->pattern) / 4 : PATTERN_WORK);
    if (r || call->pattern != NULL) {
        return r;
    }
    tt_err_init(&run->err);
    r = tt_regex_new(run->arena, call->args[1].text, &pattern, &run->err);
    int spent = cel_spend(run, r ? PATTERN_WORK_MAX : tt_regex_cost(pattern));
    *ret_pattern = pattern;
    return spent ? spent : r;
}

static int fn_matches(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_regex *pattern;
    int r = get_pattern(call, &pattern);
    if (r) {
        return r;
    }
    *ret = cel_bool(tt_regex_matches(pattern, call->args[0].text, call->run->budget));
    return cel_spend(call->run, 0);
}

static int fn_find(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_regex *pattern;
    int r = get_pattern(call, &pattern);
    *ret = tt_cel_text(TT_STR(""));
    if (r == TT_OK) {
        (void)tt_regex_find(pattern, call->args[0].text, 0, call->run->budget, &ret->text);
    }
    return r ? r : cel_spend(call->run, 0);
}

/* As in Go, an empty match that directly follows another match is skipped. */
static int fn_find_all(const struct cel_call *call, struct tt_cel_value *ret)
{
    const struct tt_regex *pattern;
    struct tt_str text = call->args[0].text.len > 0 ? call->args[0].text : TT_STR(""), match;
    struct cel_list found = {0};
    size_t from = 0, previous = SIZE_MAX;
    int r = get_pattern(call, &pattern);
    while (r == TT_OK && from <= text.len && found.count < limit_of(call, 2) &&
           tt_regex_find(pattern, text, from, call->run->budget, &match)) {
        size_t end = (size_t)(match.ptr - text.ptr) + match.len;
        if (end != previous) {
            r = cel_list_add(call->run, &found, tt_cel_text(match));
        }
        previous = end;
        from = match.len > 0    ? end
               : end < text.len ? end + character_size(tt_str_skip(text, end))
                                : end + 1;
    }
    *ret = cel_list_value(&found, TT_CEL_LIST);
    return r ? r : cel_spend(call->run, 0);
}

/* ---- positions ---- */

/* Converts the position in the argument `index` to a byte offset in the first argument. Keeps
 * *offset if there is no such argument. */
static int read_position(const struct cel_call *call, size_t index, size_t *offset)
{
    struct tt_str text = call->args[0].text;
    int r = read_text(call);
    if (r || index >= call->count) {
        return r;
    }
    int64_t position = call->args[index].i;
    if (position < 0 || (size_t)position > tt_utf8_count(text)) {
        return cel_fail(call->run, "index out of range: %lld", (long long)position);
    }
    *offset = cel_text_head(text, (size_t)position).len;
    return TT_OK;
}

static int fn_char_at(const struct cel_call *call, struct tt_cel_value *ret)
{
    size_t at = 0;
    int r = read_position(call, 1, &at);
    *ret = tt_cel_text(cel_text_head(tt_str_skip(call->args[0].text, at), 1));
    return r;
}

static int fn_substring(const struct cel_call *call, struct tt_cel_value *ret)
{
    size_t from = 0, to = call->args[0].text.len;
    int r = read_position(call, 1, &from);
    r = r ? r : read_position(call, 2, &to);
    *ret = tt_cel_text(tt_str_skip(tt_str_head(call->args[0].text, to), from));
    return r || from <= to ? r
                           : cel_fail(call->run, "invalid substring range. start: %lld, end: %lld",
                                      (long long)call->args[1].i, (long long)call->args[2].i);
}

/* Implements indexOf and, with variant 1, lastIndexOf. */
static int fn_index_of(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text, needle = call->args[1].text;
    size_t at = call->variant == 0 ? 0 : text.len;
    int r = read_position(call, 2, &at);
    *ret = cel_int(-1);
    /* Searching backwards ends when `at` wraps around. */
    for (; r == TT_OK && at <= text.len; at = call->variant == 0 ? at + 1 : at - 1) {
        if (tt_str_starts(tt_str_skip(text, at), needle)) {
            ret->i = (int64_t)tt_utf8_count(tt_str_head(text, at));
            break;
        }
        r = cel_spend(call->run, 1 + needle.len / 64);
    }
    return r;
}

/* ---- transformations ---- */

/* The variant is the first letter of the case to change. */
static int fn_change_case(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text;
    char *out = tt_arena_alloc(call->run->arena, text.len + 1);
    if (out == NULL) {
        return cel_out_of_memory(call->run);
    }
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        out[i] = (char)(c >= call->variant && c <= call->variant + 25 ? c ^ 0x20 : c);
    }
    *ret = tt_cel_text(tt_str(out, text.len));
    return read_text(call);
}

/* Reports whether `character` has Unicode's White_Space property. */
static bool is_space(struct tt_str character)
{
    static const char spaces[] =
        " \t\n\v\f\r\xc2\x85\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005"
        "\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f\u205f\u3000";
    return tt_str_find_str(TT_STR(spaces), character) >= 0;
}

static int fn_trim(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str text = call->args[0].text;
    size_t from = text.len, to = 0;
    int r = cel_spend(call->run, text.len / 2);
    for (size_t at = 0, size; r == TT_OK && at < text.len; at += size) {
        size = character_size(tt_str_skip(text, at));
        if (!is_space(tt_str(text.ptr + at, size))) {
            from = at < from ? at : from;
            to = at + size;
        }
    }
    *ret = tt_cel_text(tt_str_skip(tt_str_head(text, to), from));
    return r;
}

static int fn_reverse(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str rest = call->args[0].text;
    char *out = tt_arena_alloc(call->run->arena, rest.len + 1);
    if (out == NULL) {
        return cel_out_of_memory(call->run);
    }
    *ret = tt_cel_text(tt_str(out, rest.len));
    while (rest.len > 0) {
        size_t size = character_size(rest);
        memcpy(out + rest.len - size, rest.ptr, size);
        rest = tt_str_skip(rest, size);
    }
    return cel_spend(call->run, ret->text.len / 4);
}

/* An empty string to replace matches before and after each character. */
static int fn_replace(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str rest = call->args[0].text, from = call->args[1].text;
    TT_AUTO_BUF struct tt_buf out;
    cel_text_begin(call->run, &out);
    int r = read_text(call);
    for (size_t i = 0; r == TT_OK && i < limit_of(call, 3); i++) {
        ptrdiff_t at = from.len > 0 ? cel_search(call->run, rest, from)
                       : i > 0      ? (ptrdiff_t)character_size(rest)
                                    : 0;
        if (at < 0 || (i > 0 && rest.len == 0)) {
            break;
        }
        tt_buf_str(&out, tt_str_head(rest, (size_t)at));
        tt_buf_str(&out, call->args[2].text);
        rest = tt_str_skip(rest, (size_t)at + from.len);
        r = cel_spend(call->run, 1);
    }
    tt_buf_str(&out, rest);
    return cel_text_end(call->run, r, &out, ret);
}

/* Implements strings.quote and, with variant 1, jsonpatch.escapeKey (RFC 6901). */
static int fn_escape(const struct cel_call *call, struct tt_cel_value *ret)
{
    static const struct {
        const char *quote, *special, *escaped;
        char mark;
    } styles[] = {{"\"", "\a\b\f\n\r\t\v\\\"", "abfnrtv\\\"", '\\'}, {"", "~/", "01", '~'}};
    struct tt_str text = call->args[0].text, special = tt_str_c(styles[call->variant].special);
    TT_AUTO_BUF struct tt_buf out;
    cel_text_begin(call->run, &out);
    tt_buf_c(&out, styles[call->variant].quote);
    for (size_t i = 0; i < text.len && tt_buf_ok(&out); i++) {
        ptrdiff_t at = tt_str_find(special, text.ptr[i]);
        if (at >= 0) {
            tt_buf_char(&out, styles[call->variant].mark);
        }
        tt_buf_char(&out, at >= 0 ? styles[call->variant].escaped[at] : text.ptr[i]);
    }
    tt_buf_c(&out, styles[call->variant].quote);
    return cel_text_end(call->run, TT_OK, &out, ret);
}

/* An empty separator splits the string into its characters. */
static int fn_split(const struct cel_call *call, struct tt_cel_value *ret)
{
    struct tt_str rest = call->args[0].text, separator = call->args[1].text;
    struct cel_list parts = {0};
    size_t limit = separator.len + rest.len > 0 ? limit_of(call, 2) : 0;
    int r = read_text(call);
    while (r == TT_OK && parts.count < limit) {
        size_t at = separator.len > 0 ? (size_t)cel_search(call->run, rest, separator)
                                      : character_size(rest);
        bool is_last = at >= rest.len || parts.count + 1 == limit;
        r = cel_list_add(call->run, &parts, tt_cel_text(is_last ? rest : tt_str_head(rest, at)));
        if (is_last) {
            break;
        }
        rest = tt_str_skip(rest, at + separator.len);
    }
    *ret = cel_list_value(&parts, TT_CEL_LIST);
    return r;
}

static int fn_join(const struct cel_call *call, struct tt_cel_value *ret)
{
    TT_AUTO_BUF struct tt_buf out;
    struct cel_cursor cursor;
    struct tt_cel_value item;
    int r = cel_spend(call->run, cel_count(call->args));
    cel_text_begin(call->run, &out);
    cel_cursor_init(call->run, &cursor, call->args);
    while (r == TT_OK && cel_next(&cursor, &item)) {
        r = item.type == TT_CEL_STRING ? TT_OK : cel_no_overload(call->run);
        tt_buf_str(&out, cursor.index > 1 && call->count > 1 ? call->args[1].text : TT_STR(""));
        tt_buf_str(&out, item.text);
    }
    return cel_text_end(call->run, r, &out, ret);
}

const struct cel_function cel_text_functions[] = {
    {"contains", ".ss:b", fn_contains, 0, CEL_COST_SEARCH},
    {"startsWith", ".ss:b", fn_has_affix, 0, CEL_COST_AFFIX},
    {"endsWith", ".ss:b", fn_has_affix, 1, CEL_COST_AFFIX},
    {"matches", ".ss:b", fn_matches, 0, CEL_COST_PATTERN},
    {"matches", "ss:b", fn_matches, 0, CEL_COST_PATTERN},
    {"find", ".ss:s", fn_find, 0, CEL_COST_PATTERN},
    {"findAll", ".ss:[s", fn_find_all, 0, CEL_COST_PATTERN},
    {"findAll", ".ssi:[s", fn_find_all, 0, CEL_COST_PATTERN},
    {"charAt", ".si:s", fn_char_at, 0, CEL_COST_FIXED},
    {"substring", ".si:s", fn_substring, 0, CEL_COST_TEXT},
    {"substring", ".sii:s", fn_substring, 0, CEL_COST_TEXT},
    {"indexOf", ".ss:i", fn_index_of, 0, CEL_COST_TEXT},
    {"indexOf", ".ssi:i", fn_index_of, 0, CEL_COST_TEXT},
    {"lastIndexOf", ".ss:i", fn_index_of, 1, CEL_COST_TEXT},
    {"lastIndexOf", ".ssi:i", fn_index_of, 1, CEL_COST_TEXT},
    {"lowerAscii", ".s:s", fn_change_case, 'A', CEL_COST_TEXT},
    {"upperAscii", ".s:s", fn_change_case, 'a', CEL_COST_TEXT},
    {"trim", ".s:s", fn_trim, 0, CEL_COST_TEXT},
    {"reverse", ".s:s", fn_reverse, 0, CEL_COST_TEXT},
    {"replace", ".sss:s", fn_replace, 0, CEL_COST_TEXT},
    {"replace", ".sssi:s", fn_replace, 0, CEL_COST_TEXT},
    {"strings.quote", "s:s", fn_escape, 0, CEL_COST_TEXT},
    {"jsonpatch.escapeKey", "s:s", fn_escape, 1, CEL_COST_TEXT},
    {"split", ".ss:[s", fn_split, 0, CEL_COST_TEXT},
    {"split", ".ssi:[s", fn_split, 0, CEL_COST_TEXT},
    {"join", ".[s:s", fn_join, 0, CEL_COST_FIXED},
    {"join", ".[ss:s", fn_join, 0, CEL_COST_FIXED},
    {"format", ".s[*:s", cel_text_format, 0, CEL_COST_TEXT},
    {.name = NULL},
};
