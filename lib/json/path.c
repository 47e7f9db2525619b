/* A JSONPath is a chain of steps, and a lookup passes a set of values through each in turn. A name
 * or index selects at most one value per input; the other steps may select many, and ".." first
 * adds all descendants. Recursion is bounded by FILTER_DEPTH_MAX for filters and TT_JSON_DEPTH_MAX
 * for documents, and total work by the budget. */
#include "lib/json/path.h"

#include "lib/json/path_parsed.h"

enum {
    FILTER_DEPTH_MAX = 16,
    FOUND_FIRST = 8,
    SKIPS_PER_UNIT = 16, /* members or elements that a lookup passes per unit of the budget */
    BYTES_PER_UNIT = 64, /* bytes of a name that count as one more skipped member */
};

/* ---- parsing ---- */

struct parser {
    struct tt_arena *arena; /* borrowed; holds the steps */
    struct tt_str text;     /* the whole path, for messages */
    struct tt_str rest;     /* unparsed remainder */
    unsigned depth;         /* filter nesting */
    bool is_jayway;         /* see tt_json_path_parse_jayway */
    struct tt_err *err;     /* borrowed; may be NULL */
    yyjson_mut_doc *doc;    /* holds the constants; NULL until the first one */
};

static int parse_path(struct parser *p, const struct tt_json_path **ret);
static int parse_filter(struct parser *p, const struct filter **ret);

static int fail_here(struct parser *p, const char *what)
{
    size_t at = p->text.len - p->rest.len;
    return TT_FAIL(p->err, TT_EBADREQUEST, "\"%.*s\": %s at character %zu", TT_STR_ARG(p->text),
                   what, at + 1);
}

static void *alloc_zeroed(struct parser *p, size_t size, int *ret_code)
{
    void *block = tt_arena_alloc(p->arena, size);
    if (block == NULL) {
        *ret_code = TT_FAIL(p->err, TT_ETOOLARGE, "the path exceeds the memory limit");
        return NULL;
    }
    *ret_code = TT_OK;
    return memset(block, 0, size);
}

static char peek(const struct parser *p)
{
    return p->rest.len > 0 ? p->rest.ptr[0] : '\0';
}

static bool take(struct parser *p, const char *word)
{
    struct tt_str expected = tt_str_c(word);
    bool is_present = tt_str_starts(p->rest, expected);
    p->rest = tt_str_skip(p->rest, is_present ? expected.len : 0);
    return is_present;
}

static void skip_space(struct parser *p)
{
    while (peek(p) == ' ' || peek(p) == '\t') {
        p->rest = tt_str_skip(p->rest, 1);
    }
}

static bool ends_name(const struct parser *p, char c)
{
    bool is_plain = p->is_jayway && strchr(p->depth == 0 ? "@<>=!&|" : "@", c) != NULL;
    return c == '\0' || (!is_plain && strchr(" \t\r\n.[]*?@(){}'\"<>=!&|,", c) != NULL);
}

/* Parses 'text' or "text", in which a backslash escapes the next character. */
static int parse_quoted(struct parser *p, struct tt_str *ret)
{
    char quote = peek(p);
    int r;
    char *out = alloc_zeroed(p, tt_json_path_quoted_size(p->rest), &r);
    if (out == NULL) {
        return r;
    }
    size_t size = 0;
    for (size_t i = 1; i < p->rest.len; i++) {
        char c = p->rest.ptr[i];
        if (c == quote) {
            p->rest = tt_str_skip(p->rest, i + 1);
            *ret = tt_str(out, size);
            return TT_OK;
        }
        if (c == '\\' && i + 1 < p->rest.len) {
            c = p->rest.ptr[++i];
        }
        out[size++] = c;
    }
    return fail_here(p, "unterminated string");
}

static bool parse_number(struct parser *p, int64_t *ret)
{
    size_t size = peek(p) == '-' ? 1 : 0;
    while (size < p->rest.len && p->rest.ptr[size] >= '0' && p->rest.ptr[size] <= '9') {
        size++;
    }
    bool is_number = tt_str_to_i64(tt_str_head(p->rest, size), ret);
    p->rest = tt_str_skip(p->rest, is_number ? size : 0);
    return is_number;
}

/* Parses an index or slice: "3", "1:", ":3" or "1:9:2". */
static int parse_index(struct parser *p, struct step *step)
{
    bool has_first = parse_number(p, &step->index);
    step->kind = STEP_INDEX;
    skip_space(p);
    if (!take(p, ":")) {
        return has_first ? TT_OK : fail_here(p, "expected an index, a quoted name, * or ?()");
    }
    step->kind = STEP_SLICE;
    step->index = has_first ? step->index : 0;
    step->stride = 1;
    skip_space(p);
    if (!parse_number(p, &step->end)) {
        step->end = INT64_MAX;
    }
    skip_space(p);
    if (take(p, ":") && (!parse_number(p, &step->stride) || step->stride < 1)) {
        return fail_here(p, "expected a positive stride");
    }
    return TT_OK;
}

static int parse_selector(struct parser *p, struct step *step)
{
    skip_space(p);
    if (peek(p) == '\'' || peek(p) == '"') {
        step->kind = STEP_NAME;
        return parse_quoted(p, &step->name);
    }
    if (take(p, "*")) {
        step->kind = STEP_ALL;
        return TT_OK;
    }
    if (!take(p, "?")) {
        return parse_index(p, step);
    }
    step->kind = STEP_FILTER;
    skip_space(p);
    if (peek(p) != '(') {
        return fail_here(p, "expected (");
    }
    return parse_filter(p, &step->filter);
}

/* Parses one or more comma-separated selectors after the "[". */
static int parse_brackets(struct parser *p, struct step *first)
{
    struct step *step = first;
    for (;;) {
        int r = parse_selector(p, step);
        if (r != TT_OK) {
            return r;
        }
        skip_space(p);
        if (take(p, "]")) {
            return TT_OK;
        }
        if (!take(p, ",")) {
            return fail_here(p, "expected ]");
        }
        step->next_selector = alloc_zeroed(p, sizeof *step, &r);
        if (step->next_selector == NULL) {
            return r;
        }
        step = step->next_selector;
    }
}

/* Parses an unquoted name, in which a backslash escapes the next character (tls\.crt). */
static int parse_name(struct parser *p, struct tt_str *ret)
{
    size_t size = 0;
    size_t end = 0;
    int r;
    while (end < p->rest.len && !ends_name(p, p->rest.ptr[end])) {
        end += p->rest.ptr[end] == '\\' && end + 1 < p->rest.len ? 2 : 1;
    }
    char *out = alloc_zeroed(p, end + 1, &r);
    if (out == NULL) {
        return r;
    }
    for (size_t at = 0; at < end; at++) {
        at += p->rest.ptr[at] == '\\' && at + 1 < end;
        out[size++] = p->rest.ptr[at];
    }
    if (size == 0) {
        return fail_here(p, "expected a name");
    }
    *ret = tt_str(out, size);
    p->rest = tt_str_skip(p->rest, end);
    return TT_OK;
}

static int parse_step(struct parser *p, struct step *step)
{
    step->is_deep = take(p, "..");
    bool is_dotted = step->is_deep || take(p, ".");
    if ((step->is_deep || !is_dotted || p->is_jayway) && take(p, "[")) {
        return parse_brackets(p, step);
    }
    if (!is_dotted) {
        return fail_here(p, "expected a dot or [");
    }
    if (take(p, "*")) {
        step->kind = STEP_ALL;
        return TT_OK;
    }
    step->kind = STEP_NAME;
    return parse_name(p, &step->name);
}

static int parse_path(struct parser *p, const struct tt_json_path **ret)
{
    int r;
    struct tt_json_path *path = alloc_zeroed(p, sizeof *path, &r);
    if (path == NULL) {
        return r;
    }
    struct step **end = &path->first;
    for (int i = 0; r == TT_OK && (peek(p) == '.' || peek(p) == '['); i++) {
        if (i == TT_JSON_PATH_STEPS_MAX) {
            return fail_here(p, "too many steps");
        }
        struct step *step = alloc_zeroed(p, sizeof *step, &r);
        r = step != NULL ? parse_step(p, step) : r;
        *end = step;
        end = step != NULL ? &step->next : end;
    }
    *ret = path;
    return r;
}

/* ---- parsing filters ---- */

/* Parses a quoted string, or a number, true, false or null in JSON syntax. In Jayway's dialect, any
 * other word is a string. */
static int parse_constant(struct parser *p, struct operand *ret)
{
    int r = TT_OK;
    p->doc = p->doc != NULL ? p->doc : tt_json_new(p->arena);
    if (peek(p) == '\'' || peek(p) == '"') {
        struct tt_str text = TT_STR_NONE;
        r = parse_quoted(p, &text);
        ret->constant = r == TT_OK ? yyjson_mut_strn(p->doc, text.ptr, text.len) : NULL;
    } else {
        size_t size = 0;
        while (size < p->rest.len && strchr(" \t<>=!&|()],", p->rest.ptr[size]) == NULL) {
            size++;
        }
        struct tt_str text = tt_str_head(p->rest, size);
        bool is_json = tt_json_path_parse_constant(p->doc, text, &ret->constant);
        if (size == 0 || (!is_json && (!p->is_jayway || strchr("[{/~", text.ptr[0]) != NULL))) {
            return fail_here(p, "expected a path or a constant");
        }
        p->rest = tt_str_skip(p->rest, size);
        ret->constant = is_json ? ret->constant : yyjson_mut_strncpy(p->doc, text.ptr, text.len);
    }
    if (r == TT_OK && ret->constant == NULL) {
        r = TT_FAIL(p->err, TT_ETOOLARGE, "the path exceeds the memory limit");
    }
    return r;
}

/* Parses the rest of a list of constants after the "[". */
static int parse_list(struct parser *p, struct operand *ret)
{
    ret->constant = yyjson_mut_arr(tt_json_new(p->arena));
    for (skip_space(p); !take(p, "]"); skip_space(p)) {
        struct operand item = {.path = NULL};
        if (yyjson_mut_arr_size(ret->constant) > 0 && !take(p, ",")) {
            return fail_here(p, "expected ]");
        }
        skip_space(p);
        int r = parse_constant(p, &item);
        if (r != TT_OK) {
            return r;
        }
        if (!yyjson_mut_arr_append(ret->constant, item.constant)) {
            return TT_FAIL(p->err, TT_ETOOLARGE, "the path exceeds the memory limit");
        }
    }
    return TT_OK;
}

static int parse_operand(struct parser *p, struct operand *ret)
{
    skip_space(p);
    ret->is_from_root = peek(p) == '$';
    bool is_path = take(p, "@") || take(p, "$");
    int r = is_path                        ? parse_path(p, &ret->path)
            : p->is_jayway && take(p, "[") ? parse_list(p, ret)
                                           : parse_constant(p, ret);
    skip_space(p);
    return r;
}

static int parse_comparison(struct parser *p, struct filter *filter)
{
    static const char *const words[] = {"==",      "!=",        "<=",    ">=",        "<",
                                        ">",       "in ",       "nin ",  "subsetof ", "anyof ",
                                        "noneof ", "contains ", "size ", "empty "};
    size_t count = p->is_jayway ? sizeof words / sizeof words[0] : COMPARE_IN;
    int r = parse_operand(p, &filter->left);
    filter->kind = FILTER_EXISTS;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        if (take(p, words[i])) {
            filter->kind = FILTER_COMPARE;
            filter->compare = (enum compare)i;
            (void)(p->is_jayway && i <= COMPARE_NE && take(p, "=")); /* "===" and "!==" */
            return parse_operand(p, &filter->right);
        }
    }
    if (r == TT_OK && filter->left.path == NULL) {
        r = fail_here(p, "expected a comparison");
    }
    return r;
}

static int parse_term(struct parser *p, const struct filter **ret)
{
    int r;
    skip_space(p);
    if (peek(p) == '(') {
        return parse_filter(p, ret);
    }
    struct filter *filter = alloc_zeroed(p, sizeof *filter, &r);
    if (filter == NULL) {
        return r;
    }
    *ret = filter;
    if (peek(p) != '!') {
        return parse_comparison(p, filter);
    }
    if (++p->depth > FILTER_DEPTH_MAX) {
        return fail_here(p, "the filter is nested too deeply");
    }
    p->rest = tt_str_skip(p->rest, 1);
    filter->kind = FILTER_NOT;
    r = parse_term(p, &filter->first);
    p->depth--;
    return r;
}

/* Parses terms joined by one operator; "&&" binds tighter than "||". The chain grows through
 * `second`, which `passes` follows without recursion. */
static int parse_chain(struct parser *p, enum filter_kind kind, const struct filter **ret)
{
    bool is_or = kind == FILTER_OR;
    int r = is_or ? parse_chain(p, FILTER_AND, ret) : parse_term(p, ret);
    skip_space(p);
    while (r == TT_OK && take(p, is_or ? "||" : "&&")) {
        struct filter *both = alloc_zeroed(p, sizeof *both, &r);
        if (both == NULL) {
            return r;
        }
        both->kind = kind;
        both->first = *ret;
        *ret = both;
        ret = &both->second;
        r = is_or ? parse_chain(p, FILTER_AND, ret) : parse_term(p, ret);
        skip_space(p);
    }
    return r;
}

static int parse_filter(struct parser *p, const struct filter **ret)
{
    if (++p->depth > FILTER_DEPTH_MAX) {
        return fail_here(p, "the filter is nested too deeply");
    }
    p->rest = tt_str_skip(p->rest, 1);
    int r = parse_chain(p, FILTER_OR, ret);
    p->depth--;
    if (r == TT_OK && !take(p, ")")) {
        r = fail_here(p, "expected )");
    }
    return r;
}

static int parse_whole(struct parser *p, const struct tt_json_path **ret)
{
    const struct tt_json_path *path = NULL;
    int r = parse_path(p, &path);
    if (r == TT_OK && (p->is_jayway ? tt_str_trim(p->rest) : p->rest).len > 0) {
        r = fail_here(p, "expected a dot or [");
    }
    if (r == TT_OK) {
        *ret = path;
    }
    return r;
}

int tt_json_path_parse(struct tt_arena *arena, struct tt_str text, const struct tt_json_path **ret,
                       struct tt_err *err)
{
    struct parser p = {.arena = arena, .text = text, .rest = text, .err = err};
    return parse_whole(&p, ret);
}

int tt_json_path_parse_jayway(struct tt_arena *arena, struct tt_str text,
                              const struct tt_json_path **ret, struct tt_err *err)
{
    struct parser p = {.arena = arena, .text = text, .rest = text, .is_jayway = true, .err = err};
    return parse_whole(&p, ret);
}

bool tt_json_path_is_definite(const struct tt_json_path *path)
{
    for (const struct step *step = path->first; step != NULL; step = step->next) {
        if (step->is_deep || step->next_selector != NULL ||
            (step->kind != STEP_NAME && step->kind != STEP_INDEX)) {
            return false;
        }
    }
    return true;
}

bool tt_json_path_is_reference(const struct tt_json_path *path)
{
    for (const struct step *step = path->first; step != NULL; step = step->next) {
        if (step->kind == STEP_INDEX && step->index < 0) {
            return false;
        }
    }
    return tt_json_path_is_definite(path);
}

/* ---- lookup ---- */

struct search {
    struct tt_arena *arena; /* borrowed; holds the lists */
    yyjson_mut_val *root;   /* the value of "$" in filters */
    size_t *budget;         /* values that may still be visited */
    size_t skips;           /* charged work that does not amount to a unit yet */
    bool is_full;           /* the budget or the arena is exhausted */
};

/* A growable, arena-allocated list. */
struct list {
    struct tt_json_found found;
    size_t capacity;
};

static bool passes(struct search *s, const struct filter *filter, yyjson_mut_val *val);

/* Charges the work of passing `skips` values. Returns false if the search must stop. */
static bool charge(struct search *s, size_t skips)
{
    size_t units = (s->skips + skips) / SKIPS_PER_UNIT;
    s->skips = (s->skips + skips) % SKIPS_PER_UNIT;
    s->is_full = s->is_full || units > *s->budget;
    *s->budget -= units < *s->budget ? units : *s->budget;
    return !s->is_full;
}

static void add(struct search *s, struct list *list, yyjson_mut_val *val)
{
    if (val == NULL || !charge(s, SKIPS_PER_UNIT)) {
        return;
    }
    if (list->found.count == list->capacity) {
        size_t capacity = list->capacity > 0 ? 2 * list->capacity : FOUND_FIRST;
        yyjson_mut_val **items = tt_arena_alloc(s->arena, capacity * sizeof *items);
        if (items == NULL) {
            s->is_full = true;
            return;
        }
        if (list->capacity > 0) {
            memcpy(items, list->found.items, list->capacity * sizeof *items);
        }
        list->found.items = items;
        list->capacity = capacity;
    }
    list->found.items[list->found.count++] = val;
}

static void add_children(struct search *s, struct list *list, yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        add(s, list, item);
    }
    yyjson_mut_obj_foreach(val, i, count, key, item)
    {
        add(s, list, item);
    }
}

static void add_descendants(struct search *s, struct list *list, yyjson_mut_val *val,
                            unsigned depth)
{
    struct list children = {.capacity = 0};
    if (s->is_full) {
        return;
    }
    add(s, list, val);
    add_children(s, &children, val);
    for (size_t i = 0; i < children.found.count && depth < TT_JSON_DEPTH_MAX; i++) {
        add_descendants(s, list, children.found.items[i], depth + 1);
    }
}

static yyjson_mut_val *element(yyjson_mut_val *val, int64_t index)
{
    int64_t count = (int64_t)yyjson_mut_arr_size(val);
    index = index < 0 ? index + count : index;
    return index >= 0 && index < count ? yyjson_mut_arr_get(val, (size_t)index) : NULL;
}

static void add_slice(struct search *s, struct list *list, yyjson_mut_val *val,
                      const struct step *step)
{
    int64_t size = (int64_t)yyjson_mut_arr_size(val);
    int64_t begin = step->index < 0 ? step->index + size : step->index;
    int64_t end = step->end < 0 ? step->end + size : step->end;
    begin = begin < 0 ? 0 : begin;
    size_t i, count;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        int64_t at = (int64_t)i;
        if (at >= begin && at < end && (at - begin) % step->stride == 0) {
            add(s, list, item);
        }
    }
}

static void add_passing(struct search *s, struct list *list, yyjson_mut_val *val,
                        const struct filter *filter)
{
    size_t i, count;
    yyjson_mut_val *item;
    if (yyjson_mut_is_obj(val) && passes(s, filter, val)) {
        add(s, list, val); /* test the object itself, as other implementations do */
    }
    yyjson_mut_arr_foreach(val, i, count, item)
    {
        if (passes(s, filter, item)) {
            add(s, list, item);
        }
    }
}

/* Returns how many members or elements of `val` the step may pass. */
static size_t skips_of(yyjson_mut_val *val, const struct step *step)
{
    size_t size = yyjson_mut_arr_size(val);
    if (step->kind == STEP_NAME) {
        return yyjson_mut_obj_size(val) * (1 + step->name.len / BYTES_PER_UNIT);
    }
    bool stops_early = step->kind == STEP_INDEX && step->index >= 0 && (size_t)step->index < size;
    return stops_early ? (size_t)step->index : size;
}

static void take_step(struct search *s, struct list *list, yyjson_mut_val *val,
                      const struct step *step)
{
    if (!charge(s, 1 + skips_of(val, step))) {
        return;
    }
    switch (step->kind) {
    case STEP_NAME:
        add(s, list, tt_json_member(val, step->name));
        break;
    case STEP_INDEX:
        add(s, list, element(val, step->index));
        break;
    case STEP_ALL:
        add_children(s, list, val);
        break;
    case STEP_SLICE:
        add_slice(s, list, val, step);
        break;
    case STEP_FILTER:
        add_passing(s, list, val, step->filter);
        break;
    }
}

static struct tt_json_found search_from(struct search *s, const struct tt_json_path *path,
                                        yyjson_mut_val *from)
{
    struct list now = {.capacity = 0};
    add(s, &now, from);
    for (const struct step *step = path->first; step != NULL && now.found.count > 0;
         step = step->next) {
        struct list origins = {.capacity = 0};
        for (size_t i = 0; step->is_deep && i < now.found.count; i++) {
            add_descendants(s, &origins, now.found.items[i], 0);
        }
        origins = step->is_deep ? origins : now;
        now = (struct list){.capacity = 0};
        for (size_t i = 0; i < origins.found.count && !s->is_full; i++) {
            for (const struct step *one = step; one != NULL; one = one->next_selector) {
                take_step(s, &now, origins.found.items[i], one);
            }
        }
    }
    return now.found;
}

/* Returns the value of an operand, or NULL if its path matches nothing. */
static yyjson_mut_val *operand_value(struct search *s, const struct operand *operand,
                                     yyjson_mut_val *val)
{
    if (operand->path == NULL) {
        return operand->constant;
    }
    struct tt_json_found found =
        search_from(s, operand->path, operand->is_from_root ? s->root : val);
    return found.count > 0 ? found.items[0] : NULL;
}

static bool compares(struct search *s, const struct filter *filter, yyjson_mut_val *left,
                     yyjson_mut_val *right)
{
    int order = 0;
    size_t cost = 1;
    if (yyjson_mut_is_ctn(left) == yyjson_mut_is_ctn(right)) {
        cost = tt_json_compare_cost(left, *s->budget) + tt_json_compare_cost(right, *s->budget) - 1;
    }
    if (!charge(s, cost * SKIPS_PER_UNIT)) {
        return false;
    }
    bool has_order = tt_json_compare(left, right, &order);
    bool is_equal = has_order ? order == 0 : tt_json_equal(left, right);
    switch ((int)filter->compare) {
    case COMPARE_EQ:
        return is_equal;
    case COMPARE_NE:
        return !is_equal;
    case COMPARE_LE:
        return has_order && order <= 0;
    case COMPARE_GE:
        return has_order && order >= 0;
    case COMPARE_LT:
        return has_order && order < 0;
    case COMPARE_GT:
        return has_order && order > 0;
    default:
        return false; /* handled above */
    }
}

/* Applies a filter's operator. Those that are words may compare each pair of elements. */
static bool holds(struct search *s, const struct filter *filter, yyjson_mut_val *left,
                  yyjson_mut_val *right)
{
    if (filter->compare < COMPARE_IN) {
        return compares(s, filter, left, right);
    }
    size_t cost = tt_json_compare_cost(left, *s->budget) * tt_json_compare_cost(right, *s->budget);
    return charge(s, cost * SKIPS_PER_UNIT) && json_path_relates(filter->compare, left, right);
}

static bool passes(struct search *s, const struct filter *filter, yyjson_mut_val *val)
{
    for (; !s->is_full && (filter->kind == FILTER_OR || filter->kind == FILTER_AND);
         filter = filter->second) {
        bool is_or = filter->kind == FILTER_OR;
        if (passes(s, filter->first, val) == is_or) {
            return is_or;
        }
    }
    if (s->is_full) {
        return false;
    }
    switch (filter->kind) {
    case FILTER_OR:
    case FILTER_AND:
        return false; /* handled above */
    case FILTER_NOT:
        return !passes(s, filter->first, val);
    case FILTER_EXISTS:
        return operand_value(s, &filter->left, val) != NULL;
    case FILTER_COMPARE:
        return holds(s, filter, operand_value(s, &filter->left, val),
                     operand_value(s, &filter->right, val));
    }
    return false;
}

yyjson_mut_val *tt_json_path_get(const struct tt_json_path *path, yyjson_mut_val *root)
{
    yyjson_mut_val *val = root;
    for (const struct step *step = path->first; step != NULL && val != NULL; step = step->next) {
        val = step->kind == STEP_NAME ? tt_json_member(val, step->name) : element(val, step->index);
    }
    return val;
}

int tt_json_path_find(struct tt_arena *arena, const struct tt_json_path *path, yyjson_mut_val *root,
                      size_t *budget, struct tt_json_found *ret, struct tt_err *err)
{
    struct search s = {.arena = arena, .root = root, .budget = budget};
    struct tt_json_found found = search_from(&s, path, root);
    if (s.is_full) {
        return TT_FAIL(err, TT_ETOOLARGE, "the path visits more values than the limit allows");
    }
    *ret = found;
    return TT_OK;
}

/* ---- building ---- */

yyjson_mut_val *tt_json_share(yyjson_mut_doc *doc, yyjson_mut_val *val)
{
    yyjson_mut_val *out = val != NULL ? yyjson_mut_null(doc) : NULL;
    if (out != NULL) {
        out->tag = val->tag;
        out->uni = val->uni;
    }
    return out;
}

/* Returns a shallow copy of the object or list `of` with one entry replaced or, for an object,
 * added. */
static yyjson_mut_val *with_entry(yyjson_mut_doc *doc, yyjson_mut_val *of, const struct step *step,
                                  yyjson_mut_val *val)
{
    size_t i, count;
    yyjson_mut_val *key, *item;
    bool is_present = false;
    yyjson_mut_val *out = step->kind == STEP_NAME ? yyjson_mut_obj(doc) : yyjson_mut_arr(doc);
    yyjson_mut_arr_foreach(of, i, count, item)
    {
        yyjson_mut_val *put = (int64_t)i == step->index ? val : tt_json_share(doc, item);
        if (!yyjson_mut_arr_append(out, put)) {
            return NULL;
        }
    }
    yyjson_mut_obj_foreach(of, i, count, key, item)
    {
        bool is_match = tt_str_eq(tt_json_mut_str_of(key), step->name);
        is_present = is_present || is_match;
        if (!yyjson_mut_obj_add(out, tt_json_share(doc, key),
                                is_match ? val : tt_json_share(doc, item))) {
            return NULL;
        }
    }
    if (step->kind == STEP_NAME && !is_present &&
        !yyjson_mut_obj_add(out, yyjson_mut_strncpy(doc, step->name.ptr, step->name.len), val)) {
        return NULL;
    }
    return out;
}

int tt_json_path_put(yyjson_mut_doc *doc, const struct tt_json_path *path, yyjson_mut_val *root,
                     yyjson_mut_val *val, yyjson_mut_val **ret_root, struct tt_err *err)
{
    yyjson_mut_val *ancestors[TT_JSON_PATH_STEPS_MAX];
    const struct step *steps[TT_JSON_PATH_STEPS_MAX];
    size_t count = 0;
    yyjson_mut_val *at = root;
    TT_ASSERT(tt_json_path_is_reference(path));
    for (const struct step *step = path->first; step != NULL; step = step->next) {
        bool is_name = step->kind == STEP_NAME;
        yyjson_mut_val *child = is_name ? tt_json_member(at, step->name) : element(at, step->index);
        if ((is_name && at != NULL && !yyjson_mut_is_obj(at)) || (!is_name && child == NULL)) {
            return TT_FAIL(err, TT_ECONFLICT, "the path does not match the structure of the value");
        }
        TT_ASSERT(count < TT_JSON_PATH_STEPS_MAX);
        ancestors[count] = at;
        steps[count++] = step;
        at = child;
    }
    while (count > 0 && val != NULL) {
        count--;
        val = with_entry(doc, ancestors[count], steps[count], val);
    }
    if (val == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the JSON exceeds the memory limit");
    }
    *ret_root = val;
    return TT_OK;
}
