/* A recursive descent parser for this grammar:
 *   alternation := concat ('|' concat)*
 *   concat      := repeat*
 *   repeat      := atom ('*' | '+' | '?' | '{n}' | '{n,}' | '{n,m}') '?'?
 *   atom        := '(' flags? alternation ')' | '[' set ']' | '.' | '^' | '$'
 *                | '\' escape | character
 * Failure modes: unsupported RE2 syntax is reported as an error, never misinterpreted. */
#include <stdio.h>

#include "lib/regex/regex_tree.h"

enum { DEPTH_MAX = 64, RANGES_MAX = 256, CODE_POINT_MAX = 0x10ffff };

struct flags {
    bool ignore_case, dot_all, multi_line; /* i, s, m */
};
struct reader {
    struct tt_arena *arena; /* borrowed; holds the tree */
    struct tt_str rest;     /* unparsed remainder */
    struct flags flags;     /* currently active */
    unsigned depth;         /* group nesting */
    uint32_t *group_count;  /* capturing groups so far; NULL: groups do not capture */
    struct tt_err *err;     /* borrowed */
};
/* A set under construction. */
struct ranges {
    struct regex_range items[RANGES_MAX];
    uint32_t count; /* above RANGES_MAX: the set overflowed */
};

static int read_alternation(struct reader *r, const struct regex_node **ret);

static int reject(struct reader *r, const char *reason)
{
    return TT_FAIL(r->err, TT_EINVALID, "%s, before \"%.*s\"", reason,
                   TT_STR_ARG(tt_str_head(r->rest, 16)));
}

static struct regex_node *node_new(struct reader *r, enum regex_kind kind)
{
    struct regex_node *node = tt_arena_alloc(r->arena, sizeof *node);
    if (node != NULL) {
        *node = (struct regex_node){.kind = kind};
    }
    return node;
}

static int fail_memory(struct reader *r)
{
    return TT_FAIL(r->err, TT_ETOOLARGE, "the pattern exceeds the memory limit");
}

static int join(struct reader *r, enum regex_kind kind, const struct regex_node *left,
                const struct regex_node *right, const struct regex_node **ret)
{
    struct regex_node *node = node_new(r, kind);
    if (node == NULL) {
        return fail_memory(r);
    }
    node->left = left;
    node->right = right;
    *ret = node;
    return TT_OK;
}

static bool take(struct reader *r, const char *text)
{
    struct tt_str expected = tt_str_c(text);
    if (!tt_str_starts(r->rest, expected)) {
        return false;
    }
    r->rest = tt_str_skip(r->rest, expected.len);
    return true;
}

/* Consumes and returns the next character, which must exist. */
static uint32_t take_character(struct reader *r)
{
    uint8_t lead = (uint8_t)r->rest.ptr[0];
    size_t size = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : lead >= 0xc0 ? 2 : 1;
    uint32_t c = size == 1 ? lead : lead & (0x7fu >> size);
    size = size < r->rest.len ? size : r->rest.len;
    for (size_t i = 1; i < size; i++) {
        c = c << 6 | ((uint8_t)r->rest.ptr[i] & 0x3fu);
    }
    r->rest = tt_str_skip(r->rest, size);
    return c;
}

/* ---- sets ---- */

static void add(struct ranges *set, uint32_t first, uint32_t last)
{
    if (set->count < RANGES_MAX) {
        set->items[set->count] = (struct regex_range){first, last};
    }
    set->count++;
}

/* Adds the intersection of `range` and `letters`, shifted by `by`. */
static void add_shifted(struct ranges *set, const struct regex_range *range,
                        const struct regex_range *letters, int by)
{
    uint32_t first = range->first > letters->first ? range->first : letters->first;
    uint32_t last = range->last < letters->last ? range->last : letters->last;
    if (first <= last) {
        add(set, (uint32_t)((int)first + by), (uint32_t)((int)last + by));
    }
}

static void add_other_case(struct ranges *set)
{
    static const struct regex_range lower = {'a', 'z'}, upper = {'A', 'Z'};
    uint32_t count = set->count < RANGES_MAX ? set->count : RANGES_MAX;
    for (uint32_t i = 0; i < count; i++) {
        const struct regex_range range = set->items[i];
        add_shifted(set, &range, &lower, 'A' - 'a');
        add_shifted(set, &range, &upper, 'a' - 'A');
    }
}

static int finish_set(struct reader *r, struct ranges *set, bool is_negated,
                      const struct regex_node **ret)
{
    if (r->flags.ignore_case) {
        add_other_case(set);
    }
    if (set->count > RANGES_MAX) {
        return reject(r, "too many ranges in a character class");
    }
    struct regex_node *node = node_new(r, REGEX_SET);
    struct regex_range *ranges =
        tt_arena_alloc(r->arena, (set->count + 1) * sizeof(struct regex_range));
    if (node == NULL || ranges == NULL) {
        return fail_memory(r);
    }
    memcpy(ranges, set->items, set->count * sizeof *ranges);
    node->set = (struct regex_set){ranges, set->count, is_negated};
    *ret = node;
    return TT_OK;
}

/* Adds the class \d, \w or \s, or its negation. Returns false if `c` names none of them. */
static bool add_class(struct ranges *set, uint32_t c)
{
    static const struct {
        char name; /* lower case; the upper-case letter negates it */
        unsigned count;
        struct regex_range all[4]; /* ascending */
    } classes[] = {
        {'d', 1, {{'0', '9'}}},
        {'w', 4, {{'0', '9'}, {'A', 'Z'}, {'_', '_'}, {'a', 'z'}}},
        {'s', 3, {{'\t', '\n'}, {'\f', '\r'}, {' ', ' '}}},
    };
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        bool is_negated = c == (uint32_t)(classes[i].name - 'a' + 'A');
        uint32_t from = 0;
        for (unsigned k = 0; k < classes[i].count && (is_negated || c == (uint8_t)classes[i].name);
             k++) {
            const struct regex_range *range = &classes[i].all[k];
            add(set, is_negated ? from : range->first, is_negated ? range->first - 1 : range->last);
            from = range->last + 1;
        }
        if (is_negated) {
            add(set, from, CODE_POINT_MAX);
        }
        if (is_negated || c == (uint8_t)classes[i].name) {
            return true;
        }
    }
    return false;
}

static int read_hex(struct reader *r, uint32_t *ret)
{
    bool is_long = take(r, "{");
    uint32_t value = 0;
    unsigned digits = 0;
    for (; r->rest.len > 0 && digits < (is_long ? 6u : 2u); digits++) {
        char c = r->rest.ptr[0];
        int digit = c >= '0' && c <= '9'   ? c - '0'
                    : c >= 'a' && c <= 'f' ? c - 'a' + 10
                    : c >= 'A' && c <= 'F' ? c - 'A' + 10
                                           : -1;
        if (digit < 0) {
            break;
        }
        value = value << 4 | (uint32_t)digit;
        r->rest = tt_str_skip(r->rest, 1);
    }
    bool ok = is_long ? digits > 0 && take(r, "}") : digits == 2;
    *ret = value;
    return ok && value <= CODE_POINT_MAX ? TT_OK : reject(r, "invalid escape sequence");
}

/* Parses the escaped character after a backslash. */
static int read_escape(struct reader *r, uint32_t *ret)
{
    static const char names[] = "tnrfva", values[] = "\t\n\r\f\v\a";
    uint32_t c = take_character(r);
    if (c == 'x') {
        return read_hex(r, ret);
    }
    const char *at = c < 0x80 && c != 0 ? strchr(names, (int)c) : NULL;
    bool is_letter = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    if (c >= 0x80 || (is_letter && at == NULL)) {
        return reject(r, "unsupported escape sequence");
    }
    *ret = at != NULL ? (uint32_t)values[at - names] : c;
    return TT_OK;
}

static bool add_named(struct reader *r, struct ranges *set)
{
    static const struct {
        const char *name;
        struct regex_range all[4]; /* terminated by {0, 0} */
    } classes[] = {
        {"[:alnum:]", {{'0', '9'}, {'A', 'Z'}, {'a', 'z'}}},
        {"[:alpha:]", {{'A', 'Z'}, {'a', 'z'}}},
        {"[:ascii:]", {{1, 127}}},
        {"[:blank:]", {{'\t', '\t'}, {' ', ' '}}},
        {"[:cntrl:]", {{1, 31}, {127, 127}}},
        {"[:digit:]", {{'0', '9'}}},
        {"[:graph:]", {{'!', '~'}}},
        {"[:lower:]", {{'a', 'z'}}},
        {"[:print:]", {{' ', '~'}}},
        {"[:punct:]", {{'!', '/'}, {':', '@'}, {'[', '`'}, {'{', '~'}}},
        {"[:space:]", {{'\t', '\r'}, {' ', ' '}}},
        {"[:upper:]", {{'A', 'Z'}}},
        {"[:word:]", {{'0', '9'}, {'A', 'Z'}, {'_', '_'}, {'a', 'z'}}},
        {"[:xdigit:]", {{'0', '9'}, {'A', 'F'}, {'a', 'f'}}},
    };
    for (size_t i = 0; i < sizeof classes / sizeof classes[0]; i++) {
        if (take(r, classes[i].name)) {
            for (unsigned k = 0; k < 4 && classes[i].all[k].last > 0; k++) {
                add(set, classes[i].all[k].first, classes[i].all[k].last);
            }
            return true;
        }
    }
    return false;
}

static int read_member(struct reader *r, uint32_t *ret)
{
    if (r->rest.len == 0) {
        return reject(r, "missing closing ]");
    }
    if (take(r, "\\")) {
        return r->rest.len > 0 ? read_escape(r, ret) : reject(r, "trailing backslash");
    }
    *ret = take_character(r);
    return TT_OK;
}

/* Parses one class, character or range of a set. */
static int read_part(struct reader *r, struct ranges *set)
{
    uint32_t first = 0;
    if (tt_str_starts(r->rest, TT_STR("[:"))) {
        return add_named(r, set) ? TT_OK : reject(r, "invalid character class");
    }
    if (r->rest.len > 1 && r->rest.ptr[0] == '\\' && add_class(set, (uint8_t)r->rest.ptr[1])) {
        r->rest = tt_str_skip(r->rest, 2);
        return TT_OK;
    }
    int code = read_member(r, &first);
    uint32_t last = first;
    if (code == TT_OK && r->rest.len > 1 && r->rest.ptr[0] == '-' && r->rest.ptr[1] != ']') {
        r->rest = tt_str_skip(r->rest, 1);
        code = read_member(r, &last);
    }
    if (code == TT_OK && last < first) {
        return reject(r, "invalid character class range");
    }
    add(set, first, last);
    return code;
}

static int read_set(struct reader *r, const struct regex_node **ret)
{
    struct ranges set = {.count = 0};
    bool is_negated = take(r, "^");
    int code = TT_OK;
    for (bool is_first = true; code == TT_OK && (is_first || !take(r, "]")); is_first = false) {
        code = read_part(r, &set); /* a leading ] is a literal */
    }
    return code == TT_OK ? finish_set(r, &set, is_negated, ret) : code;
}

/* ---- atoms ---- */

static int new_assertion(struct reader *r, enum regex_assertion assertion,
                         const struct regex_node **ret)
{
    struct regex_node *node = node_new(r, REGEX_ASSERT);
    if (node == NULL) {
        return fail_memory(r);
    }
    node->assertion = assertion;
    *ret = node;
    return TT_OK;
}

static int read_escaped(struct reader *r, const struct regex_node **ret)
{
    static const struct {
        const char *name; /* follows the backslash */
        enum regex_assertion assertion;
    } assertions[] = {{"A", REGEX_TEXT_BEGIN},
                      {"z", REGEX_TEXT_END},
                      {"b", REGEX_WORD_BOUNDARY},
                      {"B", REGEX_NO_WORD_BOUNDARY}};
    struct ranges set = {.count = 0};
    uint32_t c = 0;
    for (size_t i = 0; i < sizeof assertions / sizeof assertions[0]; i++) {
        if (take(r, assertions[i].name)) {
            return new_assertion(r, assertions[i].assertion, ret);
        }
    }
    if (r->rest.len == 0) {
        return reject(r, "trailing backslash");
    }
    if (add_class(&set, (uint8_t)r->rest.ptr[0])) {
        r->rest = tt_str_skip(r->rest, 1);
        return finish_set(r, &set, false, ret);
    }
    int code = read_escape(r, &c);
    add(&set, c, c);
    return code == TT_OK ? finish_set(r, &set, false, ret) : code;
}

/* Parses the flags after "(?". They end in ':' to apply to this group, or in ')' to apply to the
 * rest of the enclosing one. */
static int read_flags(struct reader *r, bool *ret_is_group)
{
    bool on = true;
    while (r->rest.len > 0) {
        char c = r->rest.ptr[0];
        r->rest = tt_str_skip(r->rest, 1);
        if (c == ':' || c == ')') {
            *ret_is_group = c == ':';
            return TT_OK;
        }
        switch (c) {
        case '-':
            on = false;
            break;
        case 'i':
            r->flags.ignore_case = on;
            break;
        case 's':
            r->flags.dot_all = on;
            break;
        case 'm':
            r->flags.multi_line = on;
            break;
        case 'U': /* ungreedy; does not change what matches */
            break;
        default:
            return reject(r, "invalid or unsupported Perl syntax");
        }
    }
    return reject(r, "missing closing )");
}

static int read_capture(struct reader *r, const struct regex_node **ret)
{
    struct regex_node *node = node_new(r, REGEX_GROUP);
    if (node == NULL) {
        return fail_memory(r);
    }
    node->min = (int)++*r->group_count;
    *ret = node;
    return read_alternation(r, &node->left);
}

static int read_group(struct reader *r, const struct regex_node **ret)
{
    struct flags outer = r->flags;
    bool is_group = true, captures = r->group_count != NULL;
    int code = TT_OK;
    if (take(r, "?P<") || take(r, "?<")) {
        ptrdiff_t end = tt_str_find(r->rest, '>');
        if (end <= 0 || r->rest.ptr[0] == '=' || r->rest.ptr[0] == '!') {
            return reject(r, "invalid or unsupported Perl syntax");
        }
        r->rest = tt_str_skip(r->rest, (size_t)end + 1);
    } else if (take(r, "?")) {
        captures = false;
        code = read_flags(r, &is_group);
    }
    if (code != TT_OK) {
        return code;
    }
    if (!is_group) {
        *ret = node_new(r, REGEX_EMPTY);
        return *ret != NULL ? TT_OK : fail_memory(r);
    }
    if (++r->depth > DEPTH_MAX) {
        return reject(r, "groups nest too deeply");
    }
    code = captures ? read_capture(r, ret) : read_alternation(r, ret);
    r->depth--;
    r->flags = outer;
    return code != TT_OK || take(r, ")") ? code : reject(r, "missing closing )");
}

static int read_atom(struct reader *r, const struct regex_node **ret)
{
    struct ranges set = {.count = 0};
    if (take(r, "(")) {
        return read_group(r, ret);
    }
    if (take(r, "[")) {
        return read_set(r, ret);
    }
    if (take(r, "\\")) {
        return read_escaped(r, ret);
    }
    if (take(r, "^")) {
        return new_assertion(r, r->flags.multi_line ? REGEX_LINE_BEGIN : REGEX_TEXT_BEGIN, ret);
    }
    if (take(r, "$")) {
        return new_assertion(r, r->flags.multi_line ? REGEX_LINE_END : REGEX_TEXT_END, ret);
    }
    if (take(r, ".")) {
        if (!r->flags.dot_all) {
            add(&set, '\n', '\n');
        }
        return finish_set(r, &set, true, ret);
    }
    if (strchr("*+?", r->rest.ptr[0]) != NULL && r->rest.ptr[0] != '\0') {
        return reject(r, "missing argument to repetition operator");
    }
    uint32_t c = take_character(r);
    add(&set, c, c);
    return finish_set(r, &set, false, ret);
}

/* ---- repetitions ---- */

static bool read_number(struct tt_str *text, int *ret)
{
    int value = 0;
    size_t digits = 0;
    while (digits < text->len && text->ptr[digits] >= '0' && text->ptr[digits] <= '9') {
        value = value > REGEX_REPEAT_MAX ? value : value * 10 + (text->ptr[digits] - '0');
        digits++;
    }
    *text = tt_str_skip(*text, digits);
    *ret = value;
    return digits > 0;
}

/* Parses a count such as "{2,5}". Returns false if there is none, in which case the brace is a
 * literal. */
static bool read_count(struct reader *r, int *min, int *max)
{
    struct tt_str text = tt_str_skip(r->rest, 1);
    if (r->rest.len < 3 || r->rest.ptr[0] != '{' || !read_number(&text, min)) {
        return false;
    }
    *max = *min;
    if (text.len > 0 && text.ptr[0] == ',') {
        text = tt_str_skip(text, 1);
        *max = read_number(&text, max) ? *max : REGEX_UNBOUNDED;
    }
    if (text.len == 0 || text.ptr[0] != '}') {
        return false;
    }
    r->rest = tt_str_skip(text, 1);
    return true;
}

static int read_repeat(struct reader *r, const struct regex_node **ret)
{
    int code = read_atom(r, ret);
    int min = 0, max = REGEX_UNBOUNDED;
    if (code != TT_OK || r->rest.len == 0) {
        return code;
    }
    if (take(r, "+")) {
        min = 1;
    } else if (take(r, "?")) {
        max = 1;
    } else if (!take(r, "*") && !read_count(r, &min, &max)) {
        return TT_OK;
    }
    bool is_lazy = take(r, "?");
    if (r->rest.len > 0 && strchr("*+?", r->rest.ptr[0]) != NULL) {
        return reject(r, "invalid nested repetition operator");
    }
    if (min > REGEX_REPEAT_MAX || max > REGEX_REPEAT_MAX || (max != REGEX_UNBOUNDED && max < min)) {
        return reject(r, "invalid repeat count");
    }
    struct regex_node *node = node_new(r, REGEX_REPEAT);
    if (node == NULL) {
        return fail_memory(r);
    }
    node->left = *ret;
    node->is_lazy = is_lazy;
    node->min = min;
    node->max = max;
    *ret = node;
    return TT_OK;
}

static bool is_end(const struct reader *r)
{
    return r->rest.len == 0 || r->rest.ptr[0] == '|' || r->rest.ptr[0] == ')';
}

/* Parses a concatenation into a balanced tree, so that long sequences do not make the tree deep. */
static int read_concat(struct reader *r, const struct regex_node **ret)
{
    const struct regex_node *levels[32] = {NULL}; /* [i]: a subtree of 2^i parts, or NULL */
    const struct regex_node *part = NULL;
    int code = TT_OK;
    while (code == TT_OK && !is_end(r)) {
        code = read_repeat(r, &part);
        for (unsigned i = 0; code == TT_OK && i < 32; i++) {
            if (levels[i] == NULL) {
                levels[i] = part;
                break;
            }
            code = join(r, REGEX_CONCAT, levels[i], part, &part);
            levels[i] = NULL;
        }
    }
    *ret = node_new(r, REGEX_EMPTY);
    for (unsigned i = 0; code == TT_OK && i < 32; i++) {
        if (levels[i] != NULL) {
            code = join(r, REGEX_CONCAT, levels[i], *ret, ret);
        }
    }
    return code == TT_OK && *ret == NULL ? fail_memory(r) : code;
}

static int read_alternation(struct reader *r, const struct regex_node **ret)
{
    const struct regex_node *other = NULL;
    int code = read_concat(r, ret);
    for (unsigned count = 0; code == TT_OK && take(r, "|"); count++) {
        code = count < RANGES_MAX ? read_concat(r, &other) : reject(r, "too many alternatives");
        if (code == TT_OK) {
            code = join(r, REGEX_ALTERNATE, *ret, other, ret);
        }
    }
    return code;
}

int regex_parse(struct tt_arena *arena, struct tt_str text, const struct regex_node **ret_root,
                uint32_t *ret_group_count, struct tt_err *err)
{
    struct reader r = {.arena = arena, .rest = text, .group_count = ret_group_count, .err = err};
    int code = read_alternation(&r, ret_root);
    return code == TT_OK && r.rest.len > 0 ? reject(&r, "unexpected )") : code;
}
