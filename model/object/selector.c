/* A label selector is a list of requirements that must all match. The parser reads each requirement
 * as an optional '!', a key, an operator and values. Invalid syntax, keys or values, and exceeded
 * size or term limits, return TT_EBADREQUEST. Matching does not allocate.
 *
 * Requirements with the same key and operator are merged, so that the time to match an object
 * follows the number of its labels. */
#include "model/object/selector.h"

#include <stdlib.h>

#include "base/intmath.h"
#include "base/siphash.h"
#include "model/object/selector_terms.h"
#include "model/schema/format.h"

enum { LINEAR_TERMS_MAX = 16, LINEAR_VALUES_MAX = 4 };
enum op { OP_IN, OP_NOT_IN, OP_EXISTS, OP_NOT_EXISTS };

struct requirement {
    struct tt_str key;           /* in the arena, or borrowed from the source value */
    enum op op;                  /* = and == are OP_IN; != is OP_NOT_IN */
    struct tt_str *values;       /* sorted if there are more than LINEAR_VALUES_MAX */
    size_t value_count;          /* 0 for OP_EXISTS and OP_NOT_EXISTS */
    const struct tt_str **slots; /* replaces `values` of a merged OP_NOT_IN; open addressing */
    size_t slot_mask;
};
struct tt_label_selector {
    struct requirement *items; /* in the arena, sorted by key and operator; all must match */
    size_t count;              /* 0: matches everything, unless `nothing` */
    bool nothing;              /* from a null selector; matches no object */
};
struct parser {
    struct tt_arena *arena;        /* borrowed; holds the selector */
    struct tt_str text;            /* unparsed input */
    struct tt_label_selector *out; /* under construction */
    struct tt_str *values;         /* scratch for one requirement */
    struct tt_err *err;            /* borrowed */
};

static int no_memory(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the selector needs more memory than one request may use");
}

static void skip_space(struct parser *p)
{
    while (p->text.len > 0 && (p->text.ptr[0] == ' ' || p->text.ptr[0] == '\t')) {
        p->text = tt_str_skip(p->text, 1);
    }
}

static bool accept(struct parser *p, const char *token)
{
    skip_space(p);
    struct tt_str expected = tt_str_c(token);
    if (!tt_str_starts(p->text, expected)) {
        return false;
    }
    p->text = tt_str_skip(p->text, expected.len);
    return true;
}

/* Consumes and returns the next run of characters that are not operators or whitespace. */
static struct tt_str next_word(struct parser *p)
{
    skip_space(p);
    size_t len = 0;
    while (len < p->text.len && strchr(" \t=!(),<>", p->text.ptr[len]) == NULL) {
        len++;
    }
    struct tt_str found = tt_str_head(p->text, len);
    p->text = tt_str_skip(p->text, len);
    return found;
}

static int syntax_error(struct parser *p, const char *expected)
{
    return TT_FAIL(p->err, TT_EBADREQUEST,
                   "unable to parse requirement: found '%.*s', expected: %s",
                   (int)(p->text.len < 40 ? p->text.len : 40), p->text.ptr, expected);
}

static int compare_values(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

static bool follows(const struct requirement *item, struct tt_str key, enum op op)
{
    int order = tt_str_cmp(item->key, key);
    return order > 0 || (order == 0 && item->op > op);
}

static int add_requirement(struct parser *p, struct tt_str key, enum op op, size_t value_count)
{
    const char *why = format_qualified_name(key);
    if (why != NULL) {
        return TT_FAIL(p->err, TT_EBADREQUEST, "unable to parse requirement: key \"%.*s\": %s",
                       (int)(key.len < 80 ? key.len : 80), key.ptr, why);
    }
    for (size_t i = 0; i < value_count; i++) {
        why = format_label_value(p->values[i]);
        if (why != NULL) {
            return TT_FAIL(
                p->err, TT_EBADREQUEST, "unable to parse requirement: value \"%.*s\": %s",
                (int)(p->values[i].len < 80 ? p->values[i].len : 80), p->values[i].ptr, why);
        }
    }
    if (p->out->count == TT_SELECTOR_TERMS_MAX) {
        return TT_FAIL(p->err, TT_EBADREQUEST, "a selector may have at most %d requirements",
                       (int)TT_SELECTOR_TERMS_MAX);
    }
    struct tt_str *values = NULL;
    if (value_count > 0) {
        values = tt_arena_alloc(p->arena, value_count * sizeof *values);
        if (values == NULL) {
            return no_memory(p->err);
        }
        memcpy(values, p->values, value_count * sizeof *values);
        if (value_count > LINEAR_VALUES_MAX) {
            qsort(values, value_count, sizeof *values, compare_values);
        }
    }
    size_t at = p->out->count++;
    for (; at > 0 && follows(&p->out->items[at - 1], key, op); at--) {
        p->out->items[at] = p->out->items[at - 1];
    }
    p->out->items[at] =
        (struct requirement){.key = key, .op = op, .values = values, .value_count = value_count};
    return TT_OK;
}

/* Returns the slot that holds `value`, or else the empty one for it. */
static const struct tt_str **find_slot(const struct requirement *item, struct tt_str value)
{
    size_t at = (size_t)tt_keyed_hash(value) & item->slot_mask;
    while (item->slots[at] != NULL && !tt_str_eq(*item->slots[at], value)) {
        at = (at + 1) & item->slot_mask;
    }
    return &item->slots[at];
}

static bool lists_value(const struct requirement *item, struct tt_str value)
{
    if (item->slots != NULL) {
        return *find_slot(item, value) != NULL;
    }
    if (item->value_count > LINEAR_VALUES_MAX) {
        return bsearch(&value, item->values, item->value_count, sizeof value, compare_values) !=
               NULL;
    }
    bool found = false;
    for (size_t i = 0; !found && i < item->value_count; i++) {
        found = tt_str_eq(item->values[i], value);
    }
    return found;
}

/* Gives run[0] the values of all `count` requirements. Returns false if the arena is full. */
static bool unite(struct tt_arena *arena, struct requirement *run, size_t count)
{
    size_t total = 0, slot_count = 4;
    for (size_t i = 0; i < count; i++) {
        total += run[i].value_count;
    }
    while (slot_count < 2 * total) {
        slot_count *= 2;
    }
    run->slots = tt_arena_alloc(arena, slot_count * sizeof *run->slots);
    if (run->slots == NULL) {
        return false;
    }
    memset(run->slots, 0, slot_count * sizeof *run->slots);
    run->slot_mask = slot_count - 1;
    for (size_t i = 0; i < count; i++) {
        for (size_t n = 0; n < run[i].value_count; n++) {
            *find_slot(run, run[i].values[n]) = &run[i].values[n];
        }
    }
    return true;
}

/* Keeps the values of run[0] that all `count` requirements list, in their order. */
static void intersect(struct requirement *run, size_t count)
{
    size_t kept = 0;
    for (size_t n = 0; n < run->value_count; n++) {
        size_t i = 1;
        while (i < count && lists_value(&run[i], run->values[n])) {
            i++;
        }
        if (i == count) {
            run->values[kept++] = run->values[n];
        }
    }
    run->value_count = kept;
}

static int merge_requirements(struct parser *p, const struct tt_label_selector **ret_selector)
{
    struct requirement *items = p->out->items;
    size_t kept = 0;
    for (size_t at = 0, count; at < p->out->count; at += count) {
        struct requirement *run = &items[at];
        for (count = 1; at + count < p->out->count && !follows(&run[count], run->key, run->op);) {
            count++;
        }
        if (count > 1 && run->op == OP_IN) {
            intersect(run, count);
        } else if (count > 1 && run->op == OP_NOT_IN && !unite(p->arena, run, count)) {
            return no_memory(p->err);
        }
        items[kept++] = *run;
    }
    p->out->count = kept;
    *ret_selector = p->out;
    return TT_OK;
}

static int parse_values(struct parser *p, size_t *ret_count)
{
    size_t count = 0;
    if (!accept(p, "(")) {
        return syntax_error(p, "'('");
    }
    do {
        if (count == TT_SELECTOR_TERMS_MAX) {
            return TT_FAIL(p->err, TT_EBADREQUEST, "a requirement may have at most %d values",
                           (int)TT_SELECTOR_TERMS_MAX);
        }
        p->values[count++] = next_word(p);
    } while (accept(p, ","));
    if (!accept(p, ")")) {
        return syntax_error(p, "',' or ')'");
    }
    *ret_count = count;
    return TT_OK;
}

static int parse_requirement(struct parser *p)
{
    if (accept(p, "!")) {
        return add_requirement(p, next_word(p), OP_NOT_EXISTS, 0);
    }
    struct tt_str key = next_word(p);
    size_t count = 1;
    if (accept(p, "==") || accept(p, "=")) {
        p->values[0] = next_word(p);
        return add_requirement(p, key, OP_IN, 1);
    }
    if (accept(p, "!=")) {
        p->values[0] = next_word(p);
        return add_requirement(p, key, OP_NOT_IN, 1);
    }
    skip_space(p);
    if (p->text.len == 0 || p->text.ptr[0] == ',') {
        return add_requirement(p, key, OP_EXISTS, 0);
    }
    struct tt_str name = next_word(p);
    bool in = tt_str_eq(name, TT_STR("in"));
    if (!in && !tt_str_eq(name, TT_STR("notin"))) {
        return syntax_error(p, "in, notin, =, ==, !=");
    }
    int r = parse_values(p, &count);
    return r == TT_OK ? add_requirement(p, key, in ? OP_IN : OP_NOT_IN, count) : r;
}

/* Allocates a selector for count_max requirements with up to values_max values each. */
static bool alloc_selector(struct parser *p, size_t count_max, size_t values_max)
{
    p->out = tt_arena_alloc(p->arena, sizeof *p->out);
    p->values = tt_arena_alloc(p->arena, values_max * sizeof *p->values);
    if (p->out != NULL) {
        *p->out = (struct tt_label_selector){0};
        p->out->items = tt_arena_alloc(p->arena, count_max * sizeof *p->out->items);
    }
    return p->out != NULL && p->out->items != NULL && p->values != NULL;
}

static const struct tt_label_selector everything = {0};

int tt_label_selector_parse(struct tt_arena *arena, struct tt_str text,
                            const struct tt_label_selector **ret_selector, struct tt_err *err)
{
    if (tt_str_trim(text).len == 0) {
        *ret_selector = &everything;
        return TT_OK;
    }
    if (text.len > TT_SELECTOR_SIZE_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "the label selector is longer than %d bytes",
                       (int)TT_SELECTOR_SIZE_MAX);
    }
    char *copy = tt_arena_strndup(arena, text.ptr, text.len);
    struct parser p = {.arena = arena, .err = err};
    if (copy == NULL || !alloc_selector(&p, TT_SELECTOR_TERMS_MAX, TT_SELECTOR_TERMS_MAX)) {
        return no_memory(err);
    }
    p.text = tt_str(copy, text.len);
    do {
        int r = parse_requirement(&p);
        if (r < 0) {
            return r;
        }
    } while (accept(&p, ","));
    skip_space(&p);
    if (p.text.len > 0) {
        return syntax_error(&p, "',' or end of string");
    }
    return merge_requirements(&p, ret_selector);
}

static bool add_label(yyjson_mut_doc *doc, yyjson_mut_val *labels, struct tt_str pair)
{
    struct tt_str key = TT_STR("");
    if (!tt_str_cut(&pair, '=', &key) || pair.ptr == NULL) {
        return false;
    }
    key = tt_str_trim(key);
    struct tt_str value = tt_str_trim(pair);
    return format_qualified_name(key) == NULL && format_label_value(value) == NULL &&
           yyjson_mut_obj_size(labels) < TT_SELECTOR_TERMS_MAX &&
           tt_json_member(labels, key) == NULL && tt_json_put_str(doc, labels, key, value);
}

yyjson_mut_val *tt_label_set_parse(yyjson_mut_doc *doc, struct tt_str text)
{
    yyjson_mut_val *labels = yyjson_mut_obj(doc);
    bool is_valid = text.len > 0 && text.len <= TT_SELECTOR_SIZE_MAX;
    for (size_t i = 0; is_valid && i < text.len; i++) {
        is_valid = (unsigned char)text.ptr[i] >= ' ';
    }
    for (struct tt_str pair; is_valid && tt_str_cut(&text, ',', &pair);) {
        is_valid = add_label(doc, labels, pair);
    }
    return is_valid ? labels : NULL;
}

static int from_expression(struct parser *p, yyjson_mut_val *item)
{
    static const struct {
        const char *name; /* operator in matchExpressions */
        enum op op;
    } ops[] = {
        {"In", OP_IN},
        {"NotIn", OP_NOT_IN},
        {"Exists", OP_EXISTS},
        {"DoesNotExist", OP_NOT_EXISTS},
    };
    struct tt_str op = tt_json_mut_get_str(item, "operator");
    yyjson_mut_val *values = yyjson_mut_obj_get(item, "values"), *value;
    size_t count = yyjson_mut_arr_size(values), i, n;
    if (count > TT_SELECTOR_TERMS_MAX) {
        return TT_FAIL(p->err, TT_EBADREQUEST, "a requirement may have at most %d values",
                       (int)TT_SELECTOR_TERMS_MAX);
    }
    yyjson_mut_arr_foreach(values, i, n, value)
    {
        p->values[i] = tt_json_mut_str_of(value);
    }
    for (i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        bool set = ops[i].op == OP_IN || ops[i].op == OP_NOT_IN;
        if (tt_str_eq_c(op, ops[i].name)) {
            if (set != (count > 0)) {
                return TT_FAIL(p->err, TT_EBADREQUEST, "operator %s %s values", ops[i].name,
                               set ? "needs" : "takes no");
            }
            return add_requirement(p, tt_json_mut_get_str(item, "key"), ops[i].op, count);
        }
    }
    return TT_FAIL(p->err, TT_EBADREQUEST, "\"%.*s\" is not a valid label selector operator",
                   TT_STR_ARG(op));
}

/* Returns the largest number of values in any expression, clamped to 1..TT_SELECTOR_TERMS_MAX. */
static size_t max_values(yyjson_mut_val *expressions)
{
    size_t most = 1, i, n;
    yyjson_mut_val *item;
    yyjson_mut_arr_foreach(expressions, i, n, item)
    {
        size_t count = yyjson_mut_arr_size(yyjson_mut_obj_get(item, "values"));
        most = tt_size_max(most, count);
    }
    return tt_size_min(most, TT_SELECTOR_TERMS_MAX);
}

int tt_label_selector_from(struct tt_arena *arena, yyjson_mut_val *value,
                           const struct tt_label_selector **ret_selector, struct tt_err *err)
{
    static const struct tt_label_selector match_none = {.nothing = true};
    if (value == NULL || yyjson_mut_is_null(value)) {
        *ret_selector = &match_none;
        return TT_OK;
    }
    struct parser p = {.arena = arena, .err = err};
    yyjson_mut_val *labels = yyjson_mut_obj_get(value, "matchLabels");
    yyjson_mut_val *expressions = yyjson_mut_obj_get(value, "matchExpressions");
    size_t count = yyjson_mut_obj_size(labels) + yyjson_mut_arr_size(expressions);
    if (!alloc_selector(&p, tt_size_min(count, TT_SELECTOR_TERMS_MAX), max_values(expressions))) {
        return no_memory(err);
    }
    size_t i, n;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(labels, i, n, key, item)
    {
        p.values[0] = tt_json_mut_str_of(item);
        int r = add_requirement(&p, tt_json_mut_str_of(key), OP_IN, 1);
        if (r < 0) {
            return r;
        }
    }
    yyjson_mut_arr_foreach(expressions, i, n, item)
    {
        int r = from_expression(&p, item);
        if (r < 0) {
            return r;
        }
    }
    return merge_requirements(&p, ret_selector);
}

int tt_label_selector_ifrom(struct tt_arena *arena, yyjson_val *value,
                            const struct tt_label_selector **ret_selector, struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    if (value == NULL) {
        return tt_label_selector_from(arena, NULL, ret_selector, err);
    }
    int r = tt_json_mutable(arena, value, &doc, err);
    return r == TT_OK
               ? tt_label_selector_from(arena, yyjson_mut_doc_get_root(doc), ret_selector, err)
               : r;
}

bool tt_label_selector_empty(const struct tt_label_selector *selector)
{
    return selector->count == 0 && !selector->nothing;
}

bool tt_label_selector_next_term(const struct tt_label_selector *selector, size_t *cursor,
                                 struct tt_label_term *ret_term)
{
    while (*cursor < selector->count) {
        const struct requirement *item = &selector->items[(*cursor)++];
        if (item->op == OP_IN || item->op == OP_EXISTS) {
            *ret_term = (struct tt_label_term){item->key, item->values, item->value_count};
            return true;
        }
    }
    return false;
}

/* Reports whether a label value satisfies a requirement. value.ptr is NULL if the label is
 * absent. */
static bool is_satisfied(const struct requirement *requirement, struct tt_str value)
{
    switch (requirement->op) {
    case OP_EXISTS:
        return value.ptr != NULL;
    case OP_NOT_EXISTS:
        return value.ptr == NULL;
    case OP_IN:
    case OP_NOT_IN:
        break;
    }
    return (value.ptr != NULL && lists_value(requirement, value)) == (requirement->op == OP_IN);
}

/* Returns the index of the first requirement whose key is not less than `key`. */
static size_t lower_bound(const struct tt_label_selector *selector, struct tt_str key)
{
    size_t low = 0, high = selector->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (tt_str_cmp(selector->items[middle].key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Stores a label's value in found[i] for each requirement i with its key. A series can repeat a
 * label. Only the first counts, so each requirement is visited once. */
static void record_label(const struct tt_label_selector *selector, struct tt_str name,
                         struct tt_str value, struct tt_str *found)
{
    for (size_t at = lower_bound(selector, name);
         at < selector->count && found[at].ptr == NULL && tt_str_eq(selector->items[at].key, name);
         at++) {
        found[at] = value;
    }
}

static bool are_satisfied(const struct tt_label_selector *selector, const struct tt_str *found)
{
    bool match = true;
    for (size_t i = 0; match && i < selector->count; i++) {
        match = is_satisfied(&selector->items[i], found[i]);
    }
    return match;
}

/* Matches a long selector with one pass over the labels, because every watch repeats the work. */
static bool match_long(const struct tt_label_selector *selector, yyjson_val *labels)
{
    struct tt_str found[TT_SELECTOR_TERMS_MAX] = {{0}};
    yyjson_val *key, *value;
    size_t i, n;
    yyjson_obj_foreach(labels, i, n, key, value)
    {
        record_label(selector, tt_json_str_of(key), tt_json_str_of(value), found);
    }
    return are_satisfied(selector, found);
}

static bool match_long_mutable(const struct tt_label_selector *selector, yyjson_mut_val *labels)
{
    struct tt_str found[TT_SELECTOR_TERMS_MAX] = {{0}};
    yyjson_mut_val *key, *value;
    size_t i, n;
    yyjson_mut_obj_foreach(labels, i, n, key, value)
    {
        record_label(selector, tt_json_mut_str_of(key), tt_json_mut_str_of(value), found);
    }
    return are_satisfied(selector, found);
}

bool tt_label_selector_match(const struct tt_label_selector *selector, yyjson_mut_val *labels)
{
    if (selector->count > LINEAR_TERMS_MAX) {
        return match_long_mutable(selector, labels);
    }
    bool match = !selector->nothing;
    for (size_t i = 0; match && i < selector->count; i++) {
        const struct requirement *item = &selector->items[i];
        match = is_satisfied(item, tt_json_mut_str_of(tt_json_member(labels, item->key)));
    }
    return match;
}

bool tt_label_selector_imatch(const struct tt_label_selector *selector, yyjson_val *labels)
{
    if (selector->count > LINEAR_TERMS_MAX) {
        return match_long(selector, labels);
    }
    bool match = !selector->nothing;
    for (size_t i = 0; match && i < selector->count; i++) {
        const struct requirement *item = &selector->items[i];
        match = is_satisfied(item,
                             tt_json_str_of(yyjson_obj_getn(labels, item->key.ptr, item->key.len)));
    }
    return match;
}
