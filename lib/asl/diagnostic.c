/* Records diagnostics with their line numbers. The parser does not keep positions, so each
 * diagnostic rescans the text along the path to its location. */
#include <stdarg.h>
#include <stdlib.h>

#include "base/elide.h"
#include "lib/asl/check.h"

enum { MESSAGE_SIZE_MAX = 4096, PATH_SIZE_MAX = 4096 };

/* ---- scanning well-formed JSON ---- */

static size_t skip_space(struct tt_str text, size_t at)
{
    while (at < text.len && strchr(" \t\r\n:,", text.ptr[at]) != NULL) {
        at++;
    }
    return at;
}

/* Returns the offset after the closing quote of the string that starts at `at`. */
static size_t skip_string(struct tt_str text, size_t at)
{
    for (at++; at < text.len && text.ptr[at] != '"'; at++) {
        at += text.ptr[at] == '\\';
    }
    return at + 1;
}

static size_t skip_value(struct tt_str text, size_t at)
{
    unsigned open = 0;
    while (at < text.len) {
        char c = text.ptr[at];
        if (c == '"') {
            at = skip_string(text, at);
        } else if (c == '{' || c == '[') {
            open++;
            at++;
        } else if (c == '}' || c == ']') {
            open -= open > 0;
            at++;
        } else {
            at++;
            bool continues = at < text.len && strchr(" \t\r\n:,]}\"", text.ptr[at]) == NULL;
            if (continues) {
                continue;
            }
        }
        if (open == 0) {
            return at;
        }
    }
    return at;
}

/* Reports whether the JSON string literal `quoted` decodes to `name`. */
static bool is_name(struct tt_str quoted, struct tt_str name)
{
    if (tt_str_find(quoted, '\\') < 0) {
        return tt_str_eq(tt_str(quoted.ptr + 1, quoted.len - 2), name);
    }
    yyjson_doc *doc = yyjson_read(quoted.ptr, quoted.len, 0);
    bool is_match = tt_str_eq(tt_json_str_of(yyjson_doc_get_root(doc)), name);
    yyjson_doc_free(doc);
    return is_match;
}

/* Returns the offset of the child `loc` (its key, for a member) in the container at `at`, or 0 if
 * it is absent. */
static size_t find_child(struct tt_str text, size_t at, const struct asl_location *loc,
                         size_t *ret_value)
{
    size_t index = 0;
    for (at = skip_space(text, at + 1); at < text.len; at = skip_space(text, at)) {
        size_t begin = at;
        if (text.ptr[at] == ']' || text.ptr[at] == '}') {
            return 0;
        }
        if (loc->name.ptr != NULL) {
            size_t end = skip_string(text, at);
            bool is_match = end <= text.len && is_name(tt_str(text.ptr + at, end - at), loc->name);
            at = skip_space(text, end);
            if (is_match && index++ == loc->index) {
                *ret_value = at;
                return begin;
            }
        } else if (index++ == loc->index) {
            *ret_value = at;
            return begin;
        }
        at = skip_value(text, at);
    }
    return 0;
}

/* Returns the offset of `loc`, or of its nearest existing ancestor. The recursion is bounded by the
 * depth of the document. */
static size_t offset_of(struct tt_str text, const struct asl_location *loc, size_t *ret_value)
{
    if (loc == NULL) {
        *ret_value = skip_space(text, 0);
        return *ret_value;
    }
    size_t above = offset_of(text, loc->parent, ret_value);
    size_t value = *ret_value;
    size_t begin = value < text.len ? find_child(text, value, loc, ret_value) : 0;
    if (begin == 0) {
        *ret_value = text.len; /* do not search any deeper */
        return above;
    }
    return begin;
}

static size_t line_of(struct tt_str text, size_t offset)
{
    size_t line = 1;
    for (size_t i = 0; i < offset && i < text.len; i++) {
        line += text.ptr[i] == '\n';
    }
    return line;
}

size_t asl_syntax_error_line(struct tt_str text)
{
    yyjson_read_err read_err = {.pos = 0};
    char *copy = text.len > 0 ? tt_str_xdup(text) : NULL;
    yyjson_doc_free(copy != NULL ? yyjson_read_opts(copy, text.len, 0, NULL, &read_err) : NULL);
    tt_free(copy);
    return line_of(text, read_err.pos);
}

/* ---- diagnostics ---- */

static void write_location(struct tt_buf *buf, const struct asl_location *loc)
{
    if (loc == NULL) {
        return;
    }
    write_location(buf, loc->parent);
    tt_buf_char(buf, '/');
    if (loc->name.ptr != NULL) {
        tt_buf_str(buf, loc->name);
    } else {
        tt_buf_u64(buf, loc->index);
    }
}

static struct tt_str copy_text(struct tt_arena *arena, const struct tt_buf *buf)
{
    char *copy = buf->len > 0 ? tt_arena_strndup(arena, buf->ptr, buf->len) : NULL;
    return tt_str_c(copy != NULL ? copy : "/");
}

void asl_report(struct asl_check *c, const struct asl_location *loc, const char *fmt, ...)
{
    struct tt_asl_diagnostics *diagnostics = c->diagnostics;
    if (diagnostics->items == NULL) {
        diagnostics->items =
            tt_arena_alloc(diagnostics->arena, TT_ASL_DIAGNOSTICS_MAX * sizeof *diagnostics->items);
    }
    if (diagnostics->items == NULL || diagnostics->count == TT_ASL_DIAGNOSTICS_MAX) {
        diagnostics->dropped++;
        return;
    }
    TT_AUTO_BUF struct tt_buf where;
    tt_buf_init(&where, PATH_SIZE_MAX);
    va_list args;
    va_start(args, fmt);
    struct tt_str message = tt_elide_vprintf(diagnostics->arena, MESSAGE_SIZE_MAX + 1, fmt, args);
    va_end(args);
    write_location(&where, loc);
    size_t value;
    diagnostics->items[diagnostics->count++] =
        (struct tt_asl_diagnostic){.path = copy_text(diagnostics->arena, &where),
                                   .line = line_of(c->text, offset_of(c->text, loc, &value)),
                                   .message = message};
}

void asl_report_strict(struct asl_check *c, const struct asl_location *loc, const char *message)
{
    if (!c->is_stored) {
        asl_report(c, loc, "%s", message);
    }
}

/* ---- duplicate members ---- */

struct member {
    yyjson_val *key;
    size_t before; /* number of earlier members with the same name */
};

static int cmp_members(const void *a, const void *b)
{
    const struct member *const *x = a, *const *y = b;
    int order = tt_str_cmp(tt_json_str_of((*x)->key), tt_json_str_of((*y)->key));
    return order != 0 ? order : (*x > *y) - (*x < *y); /* ties keep document order */
}

/* Returns the members in document order with their duplicate counts, or NULL if the arena is
 * exhausted. */
static struct member *count_names(struct asl_check *c, yyjson_val *object)
{
    size_t i, count = yyjson_obj_size(object);
    yyjson_val *key, *value;
    struct member *all = tt_arena_alloc(c->arena, (count + 1) * sizeof *all);
    struct member **sorted = tt_arena_alloc(c->arena, (count + 1) * sizeof *sorted);
    if (all == NULL || sorted == NULL) {
        return NULL;
    }
    yyjson_obj_foreach(object, i, count, key, value)
    {
        all[i] = (struct member){.key = key};
        sorted[i] = &all[i];
    }
    qsort(sorted, count, sizeof *sorted, cmp_members);
    for (i = 1; i < count; i++) {
        bool is_same =
            tt_str_eq(tt_json_str_of(sorted[i]->key), tt_json_str_of(sorted[i - 1]->key));
        sorted[i]->before = is_same ? sorted[i - 1]->before + 1 : 0;
    }
    return all;
}

/* Reports duplicate members recursively, bounded by the document depth limit. */
static void report_duplicates(struct asl_check *c, const struct asl_location *loc,
                              yyjson_val *value)
{
    size_t i, count;
    yyjson_val *key, *item;
    const struct member *members = yyjson_is_obj(value) ? count_names(c, value) : NULL;
    yyjson_obj_foreach(value, i, count, key, item)
    {
        struct asl_location here = {.parent = loc,
                                    .name = tt_json_str_of(key),
                                    .index = members != NULL ? members[i].before : 0};
        if (here.index > 0) {
            asl_report(c, &here, "duplicate member");
        }
        report_duplicates(c, &here, item);
    }
    yyjson_arr_foreach(value, i, count, item)
    {
        struct asl_location here = {.parent = loc, .index = i};
        report_duplicates(c, &here, item);
    }
}

bool asl_report_duplicates(struct asl_check *c)
{
    yyjson_doc *doc = NULL;
    size_t count = c->diagnostics->count;
    if (c->text.len <= TT_ASL_DEFINITION_SIZE_MAX &&
        tt_json_read(c->arena, c->text, &doc, NULL) == TT_OK) {
        report_duplicates(c, NULL, yyjson_doc_get_root(doc));
    }
    return c->diagnostics->count > count;
}

void asl_report_unsupported(struct asl_check *c, const struct asl_location *loc,
                            const char *message)
{
    size_t count = c->diagnostics->count;
    asl_report(c, loc, "%s", message);
    if (c->diagnostics->count > count) {
        c->diagnostics->items[count].is_unsupported = true;
    }
}
