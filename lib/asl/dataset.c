/* Each format finds the end of the next record and converts it. An incomplete record is left in
 * place, so that the caller can read again from its first byte. */
#include "lib/asl/dataset.h"

#include "lib/json/path.h"

enum { COLUMNS_MAX = 1000 };

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "The items exceed the memory limit.");
}

static void advance(struct asl_dataset *d, size_t size)
{
    d->rest = tt_str_skip(d->rest, size);
    d->is_start = d->is_start && size == 0;
}

static size_t space_size(struct tt_str text)
{
    size_t size = 0;
    while (size < text.len && tt_str_find(TT_STR(" \t\r\n"), text.ptr[size]) >= 0) {
        size++;
    }
    return size;
}

static int parse_item(struct asl_dataset *d, struct tt_str text, yyjson_mut_val **ret_item,
                      struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    struct tt_issues duplicates; /* the last duplicate member wins */
    tt_issues_init(&duplicates, d->arena);
    int r = tt_json_parse(d->arena, text, TT_JSON_DUPLICATES_REPORT, &duplicates, &doc, err);
    *ret_item = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    return r;
}

/* ---- JSON ---- */

/* Returns the position of the comma or bracket that ends an element, or text.len. */
static size_t element_size(struct tt_str text)
{
    size_t depth = 0;
    bool is_quoted = false;
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (is_quoted) {
            i += c == '\\';
            is_quoted = c != '"';
        } else if (c == '"') {
            is_quoted = true;
        } else if (depth == 0 && (c == ',' || c == ']')) {
            return i;
        } else if (c == '[' || c == '{') {
            depth++;
        } else if (depth > 0 && (c == ']' || c == '}')) {
            depth--;
        }
    }
    return text.len;
}

static int next_element(struct asl_dataset *d, yyjson_mut_val **ret_item, struct tt_err *err)
{
    size_t from = space_size(d->rest);
    if (d->is_closed) {
        advance(d, from);
        return d->rest.len == 0 ? TT_OK
                                : TT_FAIL(err, TT_EBADREQUEST, "Text follows the JSON array.");
    }
    if (d->is_start && (from == d->rest.len || d->rest.ptr[from++] != '[')) {
        return TT_FAIL(err, TT_EBADREQUEST, "Attempting to map over non-iterable node.");
    }
    struct tt_str text = tt_str_skip(d->rest, from);
    size_t size = element_size(text);
    if (size == text.len) {
        return d->is_last ? TT_FAIL(err, TT_EBADREQUEST, "The JSON array is not closed.") : TT_OK;
    }
    d->is_closed = text.ptr[size] == ']';
    bool is_empty = d->is_start && d->is_closed && space_size(text) == size;
    advance(d, from + size + 1);
    return is_empty ? TT_OK : parse_item(d, tt_str_head(text, size), ret_item, err);
}

static int next_line(struct asl_dataset *d, yyjson_mut_val **ret_item, struct tt_err *err)
{
    advance(d, space_size(d->rest));
    ptrdiff_t end = tt_str_find(d->rest, '\n');
    if (d->rest.len == 0 || (end < 0 && !d->is_last)) {
        return TT_OK;
    }
    struct tt_str line = end < 0 ? d->rest : tt_str_head(d->rest, (size_t)end);
    advance(d, line.len);
    return parse_item(d, line, ret_item, err);
}

/* ---- CSV ---- */

char asl_dataset_delimiter(struct tt_str name)
{
    static const char *const names[] = {"COMMA", "PIPE", "SEMICOLON", "SPACE", "TAB"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (tt_str_eq_c(name, names[i])) {
            return ",|; \t"[i];
        }
    }
    return '\0';
}

/* Appends the value of the field at the start of `text` to `out`. Returns the position of the
 * delimiter or line break that ends it, or text.len. A backslash escapes only a backslash, a quote
 * or the delimiter. */
static size_t read_field(struct tt_str text, char delimiter, struct tt_buf *out, bool *ret_is_open)
{
    const char escaped[] = {'\\', '"', delimiter};
    bool is_quoted = text.len > 0 && text.ptr[0] == '"';
    size_t i = is_quoted;
    for (; i < text.len; i++) {
        char c = text.ptr[i], next = i + 1 < text.len ? text.ptr[i + 1] : '\0';
        bool is_quote = is_quoted && c == '"';
        if ((c == '\\' && memchr(escaped, next, 3) != NULL) || (is_quote && next == '"')) {
            tt_buf_char(out, text.ptr[++i]);
        } else if (is_quote) {
            is_quoted = false;
        } else if (!is_quoted && memchr((char[]){delimiter, '\n', '\r'}, c, 3) != NULL) {
            break;
        } else {
            tt_buf_char(out, c);
        }
    }
    *ret_is_open = is_quoted;
    return i;
}

/* Parses a row into a list of strings. Leaves *ret_row unchanged if the row is incomplete. */
static int read_row(struct asl_dataset *d, yyjson_mut_val **ret_row, struct tt_err *err)
{
    struct tt_str name = tt_json_mut_get_str(d->config, "CSVDelimiter");
    char delimiter = asl_dataset_delimiter(name.len > 0 ? name : TT_STR("COMMA"));
    yyjson_mut_val *row = yyjson_mut_arr(d->doc);
    size_t at = 0;
    do {
        TT_AUTO_BUF struct tt_buf field;
        bool is_open;
        tt_buf_init(&field, d->rest.len + 1);
        at += read_field(tt_str_skip(d->rest, at), delimiter, &field, &is_open);
        if (at == d->rest.len && !d->is_last) {
            return TT_OK;
        }
        struct tt_str text = field.len > 0 ? tt_buf_view(&field) : TT_STR("");
        if (is_open || !tt_utf8_valid(text)) {
            return TT_FAIL(err, TT_EBADREQUEST, "A CSV field %s.",
                           is_open ? "has no closing quote" : "is not valid UTF-8");
        }
        if (!yyjson_mut_arr_add_strncpy(d->doc, row, text.ptr, text.len)) {
            return too_large(err);
        }
    } while (at < d->rest.len && d->rest.ptr[at++] == delimiter);
    advance(d, at);
    *ret_row = row;
    return TT_OK;
}

int asl_dataset_check_headers(yyjson_mut_val *headers, struct tt_err *err)
{
    size_t i, count;
    yyjson_mut_val *name;
    if (yyjson_mut_arr_size(headers) > COLUMNS_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "A CSV file can have at most %d columns.", COLUMNS_MAX);
    }
    yyjson_mut_arr_foreach(headers, i, count, name)
    {
        yyjson_mut_val *other = name->next;
        for (size_t later = i + 1; later < count; later++, other = other->next) {
            if (tt_str_eq(tt_json_mut_str_of(name), tt_json_mut_str_of(other))) {
                return TT_FAIL(err, TT_EBADREQUEST, "CSV headers cannot contain duplicates.");
            }
        }
    }
    return TT_OK;
}

/* Parses the next row that is not empty, or sets *ret_row to NULL. */
static int next_row(struct asl_dataset *d, yyjson_mut_val **ret_row, struct tt_err *err)
{
    *ret_row = NULL;
    while (d->rest.len > 0 && (d->rest.ptr[0] == '\r' || d->rest.ptr[0] == '\n')) {
        advance(d, 1);
    }
    return d->rest.len > 0 ? read_row(d, ret_row, err) : TT_OK;
}

/* Converts a row to an object. Missing fields are empty, and extra fields are dropped. */
static int next_record(struct asl_dataset *d, yyjson_mut_val **ret_item, struct tt_err *err)
{
    size_t i, count;
    yyjson_mut_val *row, *name;
    int r = next_row(d, &row, err);
    if (r == TT_OK && row != NULL && d->headers == NULL) {
        d->headers = row;
        r = asl_dataset_check_headers(row, err);
        if (r == TT_OK) {
            r = next_row(d, &row, err);
        }
    }
    if (r != TT_OK || row == NULL) {
        return r;
    }
    yyjson_mut_val *item = yyjson_mut_obj(d->doc);
    yyjson_mut_arr_foreach(d->headers, i, count, name)
    {
        yyjson_mut_val *field = yyjson_mut_arr_remove_first(row);
        if (!yyjson_mut_obj_add(item, tt_json_share(d->doc, name),
                                field != NULL ? field : yyjson_mut_str(d->doc, ""))) {
            return too_large(err);
        }
    }
    *ret_item = item;
    return TT_OK;
}

int asl_dataset_next(struct asl_dataset *d, yyjson_mut_val **ret_item, struct tt_err *err)
{
    struct tt_str type = tt_json_mut_get_str(d->config, "InputType");
    *ret_item = NULL;
    if (d->is_start && tt_str_starts(d->rest, TT_STR("\xef\xbb\xbf"))) {
        d->rest = tt_str_skip(d->rest, 3); /* byte order mark */
    }
    if (tt_str_eq_c(type, "CSV")) {
        return next_record(d, ret_item, err);
    }
    return tt_str_eq_c(type, "JSONL") ? next_line(d, ret_item, err)
                                      : next_element(d, ret_item, err);
}
