/* String functions. As in CEL, positions count code points. Substrings borrow from the input
 * string. */
#include "lib/cel/node.h"
#include "lib/regex/regex.h"

/* The base cost of compiling a regular expression, and the cost charged when compilation fails. */
enum { PATTERN_WORK = 500, PATTERN_WORK_MAX = 32 << 10 };

static bool are_strings(const struct tt_cel_value *args, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (args[i].type != TT_CEL_STRING) {
            return false;
        }
    }
    return true;
}

static char *copy(struct cel_run *run, struct tt_str text)
{
    return tt_arena_strndup(run->arena, text.len > 0 ? text.ptr : "", text.len);
}

/* ---- predicates ---- */

static int fn_contains(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                       struct tt_cel_value *ret)
{
    if (!are_strings(args, count)) {
        return cel_no_overload(run);
    }
    *ret = cel_bool(args[1].text.len == 0 || tt_str_find_str(args[0].text, args[1].text) >= 0);
    return cel_spend(run, args[0].text.len / 16);
}

static int fn_starts_with(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                          struct tt_cel_value *ret)
{
    *ret = cel_bool(tt_str_starts(args[0].text, args[1].text));
    return are_strings(args, count) ? cel_spend(run, args[1].text.len / 64) : cel_no_overload(run);
}

static int fn_ends_with(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                        struct tt_cel_value *ret)
{
    *ret = cel_bool(tt_str_ends(args[0].text, args[1].text));
    return are_strings(args, count) ? cel_spend(run, args[1].text.len / 64) : cel_no_overload(run);
}

static int fn_matches(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                      struct tt_cel_value *ret)
{
    struct tt_regex *pattern;
    int r = are_strings(args, count) ? cel_spend(run, PATTERN_WORK) : cel_no_overload(run);
    if (r) {
        return r;
    }
    tt_err_init(&run->err);
    r = tt_regex_new(run->arena, args[1].text, &pattern, &run->err);
    if (r) { /* a failed compilation may have been expensive */
        int spent = cel_spend(run, PATTERN_WORK_MAX);
        return spent ? spent : r;
    }
    *ret = cel_bool(tt_regex_matches(pattern, args[0].text, run->budget));
    return cel_spend(run, tt_regex_cost(pattern));
}

/* ---- positions ---- */

/* Returns the byte offset of code point `index`, text.len for the end, or -1 if it is out of
 * range. */
static ptrdiff_t offset_of(struct tt_str text, int64_t index)
{
    size_t at = 0;
    for (; index > 0 && at < text.len; index--) {
        size_t size = tt_utf8_sequence(tt_str_skip(text, at));
        at += size > 0 ? size : 1;
    }
    return index == 0 ? (ptrdiff_t)at : -1;
}

static int64_t index_of(struct tt_str text, size_t offset)
{
    int64_t index = 0;
    for (size_t i = 0; i < offset; i++) {
        index += ((unsigned char)text.ptr[i] & 0xc0) != 0x80 ? 1 : 0;
    }
    return index;
}

static int fn_char_at(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                      struct tt_cel_value *ret)
{
    (void)count;
    if (args[0].type != TT_CEL_STRING || args[1].type != TT_CEL_INT) {
        return cel_no_overload(run);
    }
    /* Charge first, because `||` and exists() continue after an error. */
    int r = cel_spend(run, args[0].text.len / 16);
    if (r) {
        return r;
    }
    ptrdiff_t at = offset_of(args[0].text, args[1].i);
    if (at < 0) {
        return cel_fail(run, "index out of range: %lld", (long long)args[1].i);
    }
    struct tt_str rest = tt_str_skip(args[0].text, (size_t)at);
    *ret = tt_cel_text(tt_str_head(rest, tt_utf8_sequence(rest)));
    return TT_OK;
}

static int fn_substring(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                        struct tt_cel_value *ret)
{
    bool has_end = count > 2;
    if (args[0].type != TT_CEL_STRING || args[1].type != TT_CEL_INT ||
        (has_end && args[2].type != TT_CEL_INT)) {
        return cel_no_overload(run);
    }
    struct tt_str text = args[0].text;
    int r = cel_spend(run, text.len / 16);
    if (r) {
        return r;
    }
    ptrdiff_t from = offset_of(text, args[1].i);
    ptrdiff_t to = has_end ? offset_of(text, args[2].i) : (ptrdiff_t)text.len;
    if (from < 0 || to < from) {
        return cel_fail(run, "index out of range: %lld",
                        (long long)args[from < 0 ? 1 : count - 1].i);
    }
    *ret = tt_cel_text(tt_str_skip(tt_str_head(text, (size_t)to), (size_t)from));
    return TT_OK;
}

static int find_text(struct cel_run *run, const struct tt_cel_value *args, bool is_last,
                     struct tt_cel_value *ret)
{
    if (!are_strings(args, 2)) {
        return cel_no_overload(run);
    }
    struct tt_str text = args[0].text, needle = args[1].text;
    ptrdiff_t at = tt_str_find_str(text, needle), more = at;
    while (is_last && more >= 0 && needle.len > 0) {
        int r = cel_spend(run, 1 + needle.len / 16); /* each search processes the whole needle */
        if (r) {
            return r;
        }
        at = more;
        more = tt_str_find_str(tt_str_skip(text, (size_t)at + 1), needle);
        more = more >= 0 ? more + at + 1 : more;
    }
    if (needle.len == 0) {
        at = is_last ? (ptrdiff_t)text.len : 0;
    }
    *ret = cel_int(at >= 0 ? index_of(text, (size_t)at) : -1);
    return cel_spend(run, 1 + text.len);
}

static int fn_index_of(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                       struct tt_cel_value *ret)
{
    (void)count;
    return args[0].type == TT_CEL_LIST ? cel_find_item(run, args, false, ret)
                                       : find_text(run, args, false, ret);
}

static int fn_last_index_of(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                            struct tt_cel_value *ret)
{
    (void)count;
    return args[0].type == TT_CEL_LIST ? cel_find_item(run, args, true, ret)
                                       : find_text(run, args, true, ret);
}

/* ---- transformations ---- */

static int change_case(struct cel_run *run, const struct tt_cel_value *args, char first,
                       struct tt_cel_value *ret)
{
    char *text = copy(run, args[0].text);
    if (args[0].type != TT_CEL_STRING || text == NULL) {
        return text != NULL ? cel_no_overload(run) : cel_out_of_memory(run);
    }
    for (size_t i = 0; i < args[0].text.len; i++) {
        text[i] = (char)(text[i] >= first && text[i] <= first + 25 ? text[i] ^ 0x20 : text[i]);
    }
    *ret = tt_cel_text(tt_str(text, args[0].text.len));
    return cel_spend(run, args[0].text.len / 16);
}

static int fn_lower(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                    struct tt_cel_value *ret)
{
    (void)count;
    return change_case(run, args, 'A', ret);
}

static int fn_upper(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                    struct tt_cel_value *ret)
{
    (void)count;
    return change_case(run, args, 'a', ret);
}

static int fn_trim(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                   struct tt_cel_value *ret)
{
    *ret = tt_cel_text(tt_str_trim(args[0].text));
    return are_strings(args, count) ? cel_spend(run, args[0].text.len / 16) : cel_no_overload(run);
}

/* Counts the non-overlapping occurrences of `part` in `text`, up to `count_max`. */
static size_t count_parts(struct tt_str text, struct tt_str part, size_t count_max)
{
    size_t count = 0;
    ptrdiff_t at;
    while (part.len > 0 && count < count_max && (at = tt_str_find_str(text, part)) >= 0) {
        text = tt_str_skip(text, (size_t)at + part.len);
        count++;
    }
    return count;
}

static size_t limit_of(const struct tt_cel_value *args, size_t count, size_t index)
{
    return count > index && args[index].i >= 0 ? (size_t)args[index].i : SIZE_MAX;
}

static int fn_replace(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                      struct tt_cel_value *ret)
{
    if (!are_strings(args, 3) || (count > 3 && args[3].type != TT_CEL_INT) ||
        args[1].text.len == 0) {
        return cel_no_overload(run);
    }
    struct tt_str rest = args[0].text, from = args[1].text, to = args[2].text;
    size_t parts = count_parts(rest, from, limit_of(args, count, 3)), used = 0;
    int r = cel_spend(run, 1 + rest.len / 16 + parts * (1 + to.len / 16));
    char *out = r ? NULL : tt_arena_alloc(run->arena, rest.len + parts * to.len + 1);
    if (out == NULL) {
        return r ? r : cel_out_of_memory(run);
    }
    for (size_t i = 0; i < parts; i++) {
        size_t at = (size_t)tt_str_find_str(rest, from);
        memcpy(out + used, rest.ptr, at);
        memcpy(out + used + at, to.len > 0 ? to.ptr : "", to.len);
        used += at + to.len;
        rest = tt_str_skip(rest, at + from.len);
    }
    memcpy(out + used, rest.len > 0 ? rest.ptr : "", rest.len);
    *ret = tt_cel_text(tt_str(out, used + rest.len));
    return TT_OK;
}

/* Escapes a key for use in a JSON Pointer (RFC 6901). */
static int fn_escape_key(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                         struct tt_cel_value *ret)
{
    struct tt_cel_value tilde[] = {args[0], tt_cel_text(TT_STR("~")), tt_cel_text(TT_STR("~0"))};
    struct tt_cel_value slash[] = {args[0], tt_cel_text(TT_STR("/")), tt_cel_text(TT_STR("~1"))};
    (void)count;
    int r = fn_replace(run, tilde, 3, &slash[0]);
    return r ? r : fn_replace(run, slash, 3, ret);
}

static int fn_split(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                    struct tt_cel_value *ret)
{
    size_t limit = limit_of(args, count, 2);
    if (!are_strings(args, 2) || (count > 2 && args[2].type != TT_CEL_INT) ||
        args[1].text.len == 0) {
        return cel_no_overload(run);
    }
    struct tt_str rest = args[0].text, separator = args[1].text;
    size_t parts = limit > 0 ? count_parts(rest, separator, limit - 1) + 1 : 0;
    int r = cel_spend(run, 1 + rest.len / 16 + parts);
    struct tt_cel_value *items = r ? NULL : tt_arena_alloc(run->arena, (parts + 1) * sizeof *items);
    if (items == NULL) {
        return r ? r : cel_out_of_memory(run);
    }
    for (size_t i = 0; i < parts; i++) {
        size_t at = i + 1 < parts ? (size_t)tt_str_find_str(rest, separator) : rest.len;
        items[i] = tt_cel_text(tt_str_head(rest, at));
        rest = tt_str_skip(rest, at + separator.len);
    }
    *ret = (struct tt_cel_value){.type = TT_CEL_LIST, .items = items, .count = parts};
    return TT_OK;
}

static int fn_join(struct cel_run *run, const struct tt_cel_value *args, size_t count,
                   struct tt_cel_value *ret)
{
    struct tt_str separator = count > 1 ? args[1].text : TT_STR("");
    struct cel_cursor cursor;
    struct tt_cel_value item;
    size_t size = 0, used = 0, seen = 0;
    if (args[0].type != TT_CEL_LIST || !are_strings(args + 1, count - 1)) {
        return cel_no_overload(run);
    }
    cel_cursor_init(&cursor, &args[0]);
    while (cel_next(&cursor, &item)) {
        if (item.type != TT_CEL_STRING) {
            return cel_no_overload(run);
        }
        size += item.text.len + separator.len;
    }
    int r = cel_spend(run, 1 + size / 16);
    char *out = r ? NULL : tt_arena_alloc(run->arena, size + 1);
    if (out == NULL) {
        return r ? r : cel_out_of_memory(run);
    }
    cel_cursor_init(&cursor, &args[0]);
    while (cel_next(&cursor, &item)) {
        struct tt_str before = seen++ > 0 ? separator : TT_STR("");
        memcpy(out + used, before.len > 0 ? before.ptr : "", before.len);
        memcpy(out + used + before.len, item.text.len > 0 ? item.text.ptr : "", item.text.len);
        used += before.len + item.text.len;
    }
    *ret = tt_cel_text(tt_str(out, used));
    return TT_OK;
}

const struct cel_function cel_text_functions[] = {
    {"contains", true, 2, 2, true, TT_CEL_BOOL, fn_contains},
    {"startsWith", true, 2, 2, true, TT_CEL_BOOL, fn_starts_with},
    {"endsWith", true, 2, 2, true, TT_CEL_BOOL, fn_ends_with},
    {"matches", true, 2, 2, true, TT_CEL_BOOL, fn_matches},
    {"matches", false, 2, 2, true, TT_CEL_BOOL, fn_matches},
    {"charAt", true, 2, 2, true, TT_CEL_STRING, fn_char_at},
    {"substring", true, 2, 3, true, TT_CEL_STRING, fn_substring},
    {"indexOf", true, 2, 2, true, TT_CEL_INT, fn_index_of},
    {"lastIndexOf", true, 2, 2, true, TT_CEL_INT, fn_last_index_of},
    {"indexOf", true, 3, 3, true, TT_CEL_INT, NULL}, /* with a start position */
    {"lastIndexOf", true, 3, 3, true, TT_CEL_INT, NULL},
    {"lowerAscii", true, 1, 1, true, TT_CEL_STRING, fn_lower},
    {"upperAscii", true, 1, 1, true, TT_CEL_STRING, fn_upper},
    {"trim", true, 1, 1, true, TT_CEL_STRING, fn_trim},
    {"replace", true, 3, 4, true, TT_CEL_STRING, fn_replace},
    {"jsonpatch.escapeKey", false, 1, 1, true, TT_CEL_STRING, fn_escape_key},
    {"split", true, 2, 3, true, TT_CEL_LIST, fn_split},
    {"join", true, 1, 2, true, TT_CEL_STRING, fn_join},
};
const size_t cel_text_function_count = sizeof cel_text_functions / sizeof cel_text_functions[0];
