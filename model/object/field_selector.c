/* Field selectors: path=value terms over the fields that a kind lists. Values may escape ',', '='
 * and '\' with a backslash. A missing field is treated as empty. Parsing needs no kind, so a
 * request can be authorized by its selector before the response reveals which kinds exist. */
#include "model/object/keys.h"
#include "model/object/selector.h"

#include <stdlib.h>

#include "model/object/storage_alias.h"

struct field_term {
    struct tt_str path, value; /* in the arena; value is unescaped */
    const char *dotted;        /* path, NUL-terminated */
    bool equal;                /* = or ==; false: != */
    bool repeats_path;         /* the previous term has the same path */
};
struct tt_field_selector {
    struct field_term *items; /* in the arena; all must match */
    size_t count;             /* 0: matches everything */
};

static const struct tt_field_selector everything = {0};

/* Returns the length of the first term, up to the first unescaped comma. */
static size_t term_length(struct tt_str text)
{
    size_t i = 0;
    while (i < text.len && text.ptr[i] != ',') {
        i += text.ptr[i] == '\\' && i + 1 < text.len ? 2 : 1;
    }
    return i;
}

static int unescape(struct tt_arena *arena, struct tt_str text, struct tt_str *ret,
                    struct tt_err *err)
{
    char *out = tt_arena_alloc(arena, text.len + 1);
    size_t len = 0;
    if (out == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the selector needs more memory than allowed");
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '=') {
            return TT_FAIL(err, TT_EBADREQUEST, "invalid selector: unescaped '=' in a value");
        }
        if (text.ptr[i] == '\\') {
            i++;
            if (i == text.len || strchr("\\,=", text.ptr[i]) == NULL) {
                return TT_FAIL(err, TT_EBADREQUEST,
                               "invalid field selector: invalid escape sequence");
            }
        }
        out[len++] = text.ptr[i];
    }
    out[len] = '\0';
    *ret = tt_str(out, len);
    return TT_OK;
}

char *tt_field_selector_escape(struct tt_str value)
{
    char *out = tt_xmalloc(2 * value.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < value.len; i++) {
        if (tt_str_find(TT_STR("\\,="), value.ptr[i]) >= 0) {
            out[len++] = '\\';
        }
        out[len++] = value.ptr[i];
    }
    out[len] = '\0';
    return out;
}

static int parse_term(struct tt_arena *arena, struct tt_str text, struct field_term *term,
                      struct tt_err *err)
{
    size_t at = 0;
    while (at < text.len && text.ptr[at] != '=' && text.ptr[at] != '!') {
        at++;
    }
    struct tt_str path = tt_str_trim(tt_str_head(text, at)), rest = tt_str_skip(text, at);
    term->equal = !tt_str_starts(rest, TT_STR("!="));
    if (tt_str_starts(rest, TT_STR("!=")) || tt_str_starts(rest, TT_STR("=="))) {
        rest = tt_str_skip(rest, 2);
    } else if (tt_str_starts(rest, TT_STR("="))) {
        rest = tt_str_skip(rest, 1);
    } else {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid selector: '%.*s'; can't understand '%.*s'",
                       TT_STR_ARG(tt_str_head(text, 80)), TT_STR_ARG(tt_str_head(rest, 80)));
    }
    term->dotted = tt_arena_strndup(arena, path.ptr, path.len);
    if (term->dotted == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the selector needs more memory than allowed");
    }
    term->path = tt_str(term->dotted, path.len);
    return unescape(arena, rest, &term->value, err);
}

/* Returns an upper bound on the number of terms in text. */
static size_t term_count_max(struct tt_str text)
{
    size_t count = 1;
    for (size_t i = 0; i < text.len; i++) {
        count += text.ptr[i] == ',';
    }
    return count < TT_SELECTOR_TERMS_MAX ? count : TT_SELECTOR_TERMS_MAX;
}

static int cmp_path(const void *left, const void *right)
{
    const struct field_term *a = left, *b = right;
    return tt_str_cmp(a->path, b->path);
}

/* Groups the terms by path, so that a match looks up each field once. */
static void group_terms(struct tt_field_selector *selector)
{
    struct field_term *items = selector->items;
    qsort(items, selector->count, sizeof *items, cmp_path);
    for (size_t i = 0; i < selector->count; i++) {
        items[i].repeats_path = i > 0 && tt_str_eq(items[i - 1].path, items[i].path);
    }
}

int tt_field_selector_parse(struct tt_arena *arena, struct tt_str text,
                            const struct tt_field_selector **ret_selector, struct tt_err *err)
{
    if (tt_str_trim(text).len == 0) {
        *ret_selector = &everything;
        return TT_OK;
    }
    if (text.len > TT_SELECTOR_SIZE_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "the field selector is longer than %d bytes",
                       (int)TT_SELECTOR_SIZE_MAX);
    }
    struct tt_field_selector *out = tt_arena_alloc(arena, sizeof *out);
    struct field_term *items = tt_arena_alloc(arena, term_count_max(text) * sizeof *items);
    if (out == NULL || items == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the selector needs more memory than allowed");
    }
    *out = (struct tt_field_selector){.items = items};
    while (text.len > 0) {
        size_t len = term_length(text);
        if (out->count == TT_SELECTOR_TERMS_MAX) {
            return TT_FAIL(err, TT_EBADREQUEST, "a selector may have at most %d terms",
                           (int)TT_SELECTOR_TERMS_MAX);
        }
        if (len > 0) { /* empty terms are skipped, as Kubernetes does */
            int r = parse_term(arena, tt_str_head(text, len), &items[out->count], err);
            if (r < 0) {
                return r;
            }
            out->count++;
        }
        text = tt_str_skip(text, len + 1);
    }
    group_terms(out);
    *ret_selector = out;
    return TT_OK;
}

int tt_field_selector_check(const struct tt_field_selector *selector, const struct tt_kind *kind,
                            struct tt_err *err)
{
    for (size_t i = 0; i < selector->count; i++) {
        struct tt_str path = selector->items[i].path;
        if (!tt_kind_has_field_selector(kind, path)) {
            return TT_FAIL(err, TT_EBADREQUEST, "field label not supported: %.*s",
                           TT_STR_ARG(tt_str_head(path, 80)));
        }
    }
    return TT_OK;
}

int tt_field_selector_stored(struct tt_arena *arena, const struct tt_field_selector *selector,
                             const struct tt_storage_alias *alias,
                             const struct tt_field_selector **ret_selector, struct tt_err *err)
{
    struct tt_field_selector *out = tt_arena_alloc(arena, sizeof *out);
    struct field_term *items = tt_arena_alloc(arena, (selector->count + 1) * sizeof *items);
    bool ok = out != NULL && items != NULL;
    for (size_t i = 0; ok && i < selector->count; i++) {
        items[i] = selector->items[i];
        items[i].dotted = tt_storage_alias_path(alias, arena, selector->items[i].path);
        items[i].path = tt_str_c(items[i].dotted);
        ok = items[i].dotted != NULL;
    }
    if (!ok) {
        return TT_FAIL(err, TT_ETOOLARGE, "the selector needs more memory than allowed");
    }
    *out = (struct tt_field_selector){items, selector->count};
    *ret_selector = out;
    return TT_OK;
}

int tt_field_selector_require(struct tt_arena *arena, const struct tt_field_selector *selector,
                              const char *path, struct tt_str value,
                              const struct tt_field_selector **ret_selector)
{
    struct tt_field_selector *out = tt_arena_alloc(arena, sizeof *out);
    struct field_term *items = tt_arena_alloc(arena, (selector->count + 1) * sizeof *items);
    if (out == NULL || items == NULL) {
        return TT_ETOOLARGE;
    }
    if (selector->count > 0) {
        memcpy(items, selector->items, selector->count * sizeof *items);
    }
    items[selector->count] = (struct field_term){tt_str_c(path), value, path, true, false};
    *out = (struct tt_field_selector){items, selector->count + 1};
    *ret_selector = out;
    return TT_OK;
}

bool tt_field_selector_empty(const struct tt_field_selector *selector)
{
    return selector->count == 0;
}

/* Returns a scalar as the string that selectors compare. */
static struct tt_str scalar_text(yyjson_val *val)
{
    if (yyjson_is_bool(val)) {
        return yyjson_get_bool(val) ? TT_STR("true") : TT_STR("false");
    }
    if (yyjson_is_raw(val)) {
        return tt_str(yyjson_get_raw(val), yyjson_get_len(val));
    }
    return yyjson_is_str(val) ? tt_json_str_of(val) : TT_STR("");
}

static bool text_matches(const struct field_term *term, bool absent, struct tt_str text)
{
    /* An absent boolean matches "false". */
    bool unset = absent && tt_str_eq(term->value, TT_STR("false"));
    return (unset || tt_str_eq(text, term->value)) == term->equal;
}

static yyjson_val *find_field(yyjson_val *root, const char *dotted)
{
    yyjson_val *val = tt_json_get(root, dotted);
    if (yyjson_is_obj(val)) { /* for Events, "source" means source.component */
        val = yyjson_obj_get(val, "component");
    }
    if (val == NULL && strcmp(dotted, "source") == 0) { /* set by newer event reporters */
        val = yyjson_obj_get(root, "reportingComponent");
    }
    return val;
}

bool tt_field_selector_match(const struct tt_field_selector *selector, yyjson_val *root)
{
    yyjson_val *val = NULL;
    struct tt_str text = TT_STR("");
    for (size_t i = 0; i < selector->count; i++) {
        const struct field_term *term = &selector->items[i];
        if (!term->repeats_path) {
            val = find_field(root, term->dotted);
            text = scalar_text(val);
        }
        if (!text_matches(term, val == NULL, text)) {
            return false;
        }
    }
    return true;
}

bool tt_field_selector_exact(const struct tt_field_selector *selector, const char *path,
                             struct tt_str *ret_value)
{
    const struct field_term *found = NULL;
    for (size_t i = 0; i < selector->count; i++) {
        if (tt_str_eq_c(selector->items[i].path, path)) {
            if (found != NULL || !selector->items[i].equal) {
                return false;
            }
            found = &selector->items[i];
        }
    }
    if (found == NULL) {
        return false;
    }
    *ret_value = found->value;
    return true;
}

bool tt_field_selector_excludes_key(const struct tt_field_selector *selector, struct tt_str key)
{
    struct tt_object_ref ref;
    struct tt_str name;
    return selector != NULL && tt_field_selector_exact(selector, "metadata.name", &name) &&
           tt_key_parse(key, &ref) && !tt_str_eq(ref.name, name);
}

bool tt_field_selector_only(const struct tt_field_selector *selector, const char *path,
                            struct tt_str *ret_value)
{
    return selector->count == 1 && tt_field_selector_exact(selector, path, ret_value);
}
