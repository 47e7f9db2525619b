/* A template consists of text and tags. The body of a range is rendered once for each match of its
 * path. */
#include "ctl/common/jsonpath.h"

#include "lib/json/path.h"

enum { RANGES_MAX = 8, VALUES_MAX = 1000000, MEMORY_MAX = 256 << 20 };

/* The state of one template or path evaluation. */
struct renderer {
    struct tt_arena *arena; /* owned; holds the document, paths and matches */
    size_t budget;          /* number of values that may still be visited */
    struct tt_buf *buf;     /* borrowed; receives the output */
    struct tt_err *err;     /* borrowed; may be NULL */
};

static int begin(struct renderer *f, yyjson_val *root, yyjson_mut_val **ret_root)
{
    yyjson_mut_doc *doc = NULL;
    f->arena = tt_arena_new(16 << 10, MEMORY_MAX);
    f->budget = VALUES_MAX;
    int r = root != NULL ? tt_json_mutable(f->arena, root, &doc, f->err) : TT_OK;
    *ret_root = yyjson_mut_doc_get_root(doc);
    return r;
}

/* Parses a path. As in kubectl, the root and the first dot are optional: "$.a", "@", ".", "a.b". */
static int parse(struct renderer *f, struct tt_str path, const struct tt_json_path **ret)
{
    struct tt_str rest = path;
    if (tt_str_starts(rest, TT_STR("$")) || tt_str_starts(rest, TT_STR("@"))) {
        rest = tt_str_skip(rest, 1);
    }
    if (tt_str_eq_c(rest, ".")) {
        rest = TT_STR("");
    }
    if (rest.len > 0 && rest.ptr[0] != '.' && rest.ptr[0] != '[') {
        char *dotted = tt_arena_printf(f->arena, ".%.*s", TT_STR_ARG(rest));
        rest = tt_str_c(dotted != NULL ? dotted : "");
    }
    return tt_json_path_parse(f->arena, rest, ret, f->err);
}

static void write_value(struct tt_buf *buf, yyjson_mut_val *val)
{
    if (yyjson_mut_is_str(val)) {
        tt_buf_str(buf, tt_json_mut_str_of(val));
    } else {
        tt_json_mut_write(buf, val);
    }
}

int ctl_jsonpath(yyjson_val *root, struct tt_str path, struct tt_buf *buf, bool *ret_exists,
                 struct tt_err *err)
{
    struct renderer f = {.buf = buf, .err = err};
    struct tt_str inside = path;
    const struct tt_json_path *parsed = NULL;
    yyjson_mut_val *from = NULL;
    if (tt_str_starts(path, TT_STR("{")) && tt_str_ends(path, TT_STR("}"))) {
        inside = tt_str_skip(tt_str_head(path, path.len - 1), 1);
    }
    if (inside.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "empty JSONPath: specify a path such as {.status.phase}");
    }
    int r = begin(&f, root, &from);
    if (r == TT_OK) {
        r = parse(&f, inside, &parsed);
    }
    if (r == TT_OK && !tt_json_path_is_definite(parsed)) {
        r = TT_FAIL(err, TT_EBADREQUEST, "JSONPath \"%.*s\" may match more than one value",
                    TT_STR_ARG(path));
    }
    yyjson_mut_val *val = r == TT_OK ? tt_json_path_get(parsed, from) : NULL;
    *ret_exists = val != NULL;
    if (val != NULL) {
        write_value(buf, val);
    }
    tt_arena_free(f.arena);
    return r;
}

/* ---- templates ---- */

static int find_values(struct renderer *f, yyjson_mut_val *root, struct tt_str path,
                       struct tt_json_found *ret)
{
    const struct tt_json_path *parsed = NULL;
    int r = parse(f, path, &parsed);
    return r == TT_OK && root != NULL
               ? tt_json_path_find(f->arena, parsed, root, &f->budget, ret, f->err)
               : r;
}

/* Splits "HEAD['a','b.c']TAIL" into its three parts. Returns false if the path has no such
 * union. */
static bool cut_union(struct tt_str path, struct tt_str *ret_head, struct tt_str *ret_names,
                      struct tt_str *ret_tail)
{
    size_t begin = 0;
    bool has_comma = false;
    char quote = '\0';
    int depth = 0;
    for (size_t i = 0; i < path.len; i++) {
        char c = path.ptr[i];
        if (quote != '\0') {
            quote = c == quote ? '\0' : quote;
        } else if (c == '\'' || c == '"') {
            quote = c;
        } else if (c == '[' && depth++ == 0) {
            begin = i + 1;
            has_comma = false;
        } else if (c == ',' && depth == 1) {
            has_comma = true;
        } else if (c == ']' && --depth == 0 && has_comma && path.ptr[begin] == '\'') {
            *ret_head = tt_str_head(path, begin - 1);
            *ret_names = tt_str(path.ptr + begin, i - begin);
            *ret_tail = tt_str_skip(path, i + 1);
            return true;
        }
    }
    return false;
}

/* Appends the matches of `path`. As in kubectl, ['a','b.c'] evaluates .a and then .b.c. */
static int write_values(struct renderer *f, yyjson_mut_val *root, struct tt_str path, bool is_first)
{
    struct tt_str head, names, tail, name;
    int r = TT_OK;
    if (cut_union(path, &head, &names, &tail)) {
        while (r == TT_OK && tt_str_cut(&names, ',', &name)) {
            size_t before = f->buf->len;
            name = tt_str_trim(name);
            bool is_quoted = name.len > 2 && name.ptr[0] == '\'' && name.ptr[name.len - 1] == '\'';
            char *expanded =
                is_quoted ? tt_arena_printf(f->arena, "%.*s.%.*s%.*s", TT_STR_ARG(head),
                                            (int)name.len - 2, name.ptr + 1, TT_STR_ARG(tail))
                          : NULL;
            r = expanded != NULL
                    ? write_values(f, root, tt_str_c(expanded), is_first)
                    : TT_FAIL(f->err, TT_EBADREQUEST, "JSONPath \"%.*s\": expected a quoted name",
                              TT_STR_ARG(path));
            is_first = is_first && f->buf->len == before;
        }
        return r;
    }
    struct tt_json_found values = {.count = 0};
    r = find_values(f, root, path, &values);
    for (size_t i = 0; i < values.count; i++) {
        tt_buf_c(f->buf, i > 0 || !is_first ? " " : "");
        write_value(f->buf, values.items[i]);
    }
    return r;
}

static void write_quoted(struct tt_str text, struct tt_buf *buf)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (c == '\\' && i + 1 < text.len) {
            c = text.ptr[++i];
            c = c == 'n' ? '\n' : c == 't' ? '\t' : c;
        }
        tt_buf_char(buf, c);
    }
}

/* Consumes the text before the next tag, and the tag, which is returned without braces.
 * ret_tag->ptr is NULL if no tag remains. */
static int cut_tag(struct tt_str *rest, struct tt_str *ret_text, struct tt_str *ret_tag,
                   struct tt_err *err)
{
    ptrdiff_t begin = tt_str_find(*rest, '{');
    *ret_tag = TT_STR_NONE;
    *ret_text = begin >= 0 ? tt_str_head(*rest, (size_t)begin) : *rest;
    *rest = tt_str_skip(*rest, ret_text->len);
    if (begin < 0) {
        return TT_OK;
    }
    char quote = '\0';
    for (size_t i = 1; i < rest->len; i++) {
        char c = rest->ptr[i];
        if (quote == '\0' && c == '}') {
            *ret_tag = tt_str_trim(tt_str(rest->ptr + 1, i - 1));
            *rest = tt_str_skip(*rest, i + 1);
            return TT_OK;
        }
        if (quote != '\0' && c == '\\') {
            i++;
        } else if (c == quote) {
            quote = '\0';
        } else if (quote == '\0' && (c == '"' || c == '\'')) {
            quote = c;
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST, "unclosed brace in \"%.*s\"", TT_STR_ARG(*rest));
}

/* Consumes the body of the {range} that was just read, including its matching {end}. */
static int cut_body(struct tt_str *rest, struct tt_str *ret_body, struct tt_err *err)
{
    const char *begin = rest->ptr;
    for (int depth = 1; depth > 0;) {
        struct tt_str text;
        struct tt_str tag;
        int r = cut_tag(rest, &text, &tag, err);
        if (r != TT_OK) {
            return r;
        }
        if (tag.ptr == NULL) {
            return TT_FAIL(err, TT_EBADREQUEST, "{range} has no matching {end}");
        }
        *ret_body = tt_str(begin, (size_t)(text.ptr + text.len - begin));
        depth += tt_str_starts(tag, TT_STR("range ")) - tt_str_eq_c(tag, "end");
    }
    return TT_OK;
}

static int render(struct renderer *f, yyjson_mut_val *root, struct tt_str text, int depth);

static int render_range(struct renderer *f, yyjson_mut_val *root, struct tt_str path,
                        struct tt_str body, int depth)
{
    struct tt_json_found values = {.count = 0};
    int r = depth < RANGES_MAX ? find_values(f, root, path, &values)
                               : TT_FAIL(f->err, TT_EBADREQUEST, "ranges are nested too deeply");
    for (size_t i = 0; r == TT_OK && i < values.count; i++) {
        r = render(f, values.items[i], body, depth + 1);
    }
    if (r == TT_OK && root == NULL) {
        r = render(f, NULL, body, depth + 1); /* validation only */
    }
    return r;
}

static int render(struct renderer *f, yyjson_mut_val *root, struct tt_str text, int depth)
{
    struct tt_str rest = text;
    int r = TT_OK;
    while (r == TT_OK && rest.len > 0) {
        struct tt_str plain;
        struct tt_str tag;
        struct tt_str body = TT_STR("");
        r = cut_tag(&rest, &plain, &tag, f->err);
        tt_buf_str(f->buf, plain);
        if (r != TT_OK || tag.ptr == NULL) {
            return r;
        }
        if (tag.len >= 2 && (tag.ptr[0] == '"' || tag.ptr[0] == '\'')) {
            write_quoted(tt_str(tag.ptr + 1, tag.len - 2), f->buf);
        } else if (tt_str_starts(tag, TT_STR("range "))) {
            r = cut_body(&rest, &body, f->err);
            if (r == TT_OK) {
                r = render_range(f, root, tt_str_trim(tt_str_skip(tag, 6)), body, depth);
            }
        } else if (tt_str_eq_c(tag, "end") || tag.len == 0) {
            return TT_FAIL(f->err, TT_EBADREQUEST, "unexpected {%.*s}", TT_STR_ARG(tag));
        } else {
            r = write_values(f, root, tag, true);
        }
    }
    return r;
}

int ctl_template(yyjson_val *root, struct tt_str text, struct tt_buf *buf, struct tt_err *err)
{
    struct renderer f = {.buf = buf, .err = err};
    yyjson_mut_val *from = NULL;
    int r = begin(&f, root, &from);
    if (r == TT_OK) {
        r = render(&f, from, text, 0);
    }
    if (r == TT_OK && !tt_buf_ok(buf)) {
        r = TT_FAIL(err, TT_ETOOLARGE, "the output is too large");
    }
    tt_arena_free(f.arena);
    return r;
}
