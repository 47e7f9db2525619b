/* A table consists of a header with the column definitions and one row per object.
 * Each row parses its object once, renders the cells, its state and the times behind its ages, and
 * adds what includeObject requests: PartialObjectMetadata, the whole object (its stored bytes,
 * spliced) or nothing. Only a custom resource is copied, because lib/json/path evaluates mutable
 * documents. Failure modes: unparsable stored JSON and a full arena. */
#include "model/render/table.h"

#include "base/json.h"
#include "lib/json/path.h"
#include "lib/json/stored.h"
#include "model/object/object.h"
#include "model/render/table_cells.h"
#include "model/view/state.h"

enum {
    CELL_SIZE_MAX = 64 << 10,
    CELLS_SIZE_MAX = 256 << 10, /* per row; with JSON escapes, it must still fit a watch event */
    PATH_VALUES_MAX = 1 << 16,  /* values that the JSONPath of one cell may visit */
    PATH_MEMORY_MAX = 64 << 20, /* for the JSONPaths of one row, including the copy of the object */
};

static const struct tt_column default_columns[] = {
    {.name = {"Name", 4},
     .type = {"string", 6},
     .format = {"name", 4},
     .doc = {"Name of the object, unique within its namespace.", 48},
     .value = {".metadata.name", 14}},
    {.name = {"Age", 3},
     .type = {"string", 6},
     .doc = {"Time since the object was created.", 34},
     .value = {"#age", 4}},
};

bool tt_table_include_parse(struct tt_str text, enum tt_table_include *ret)
{
    if (text.len == 0 || tt_str_eq(text, TT_STR("Metadata"))) {
        *ret = TT_INCLUDE_METADATA;
    } else if (tt_str_eq(text, TT_STR("None"))) {
        *ret = TT_INCLUDE_NONE;
    } else if (tt_str_eq(text, TT_STR("Object"))) {
        *ret = TT_INCLUDE_OBJECT;
    } else {
        return false;
    }
    return true;
}

size_t tt_table_columns(const struct tt_kind *kind, const struct tt_column **ret_columns)
{
    *ret_columns = kind->column_count > 0 ? kind->columns : default_columns;
    return kind->column_count > 0 ? kind->column_count
                                  : sizeof default_columns / sizeof default_columns[0];
}

static void write_columns(struct tt_json_writer *w, const struct tt_kind *kind)
{
    const struct tt_column *columns;
    size_t count = tt_table_columns(kind, &columns);
    tt_json_array(w, NULL);
    for (size_t i = 0; i < count; i++) {
        tt_json_object(w, NULL);
        tt_json_str(w, "name", columns[i].name);
        tt_json_str(w, "type", columns[i].type);
        tt_json_str(w, "format", columns[i].format);
        tt_json_str(w, "description", columns[i].doc);
        tt_json_i64(w, "priority", columns[i].priority);
        tt_json_object_end(w);
    }
    tt_json_array_end(w);
}

void tt_table_begin(struct tt_buf *buf, const struct tt_kind *kind,
                    const struct tt_table_list_meta *meta, bool with_columns)
{
    struct tt_json_writer w;
    tt_buf_printf(buf, "{\"kind\":\"Table\",\"apiVersion\":\"meta.k8s.io/%s\",\"metadata\":{",
                  meta->is_beta ? "v1beta1" : "v1");
    tt_buf_printf(buf, "\"resourceVersion\":\"%llu\"", (unsigned long long)meta->revision);
    if (meta->continue_token.len > 0) {
        tt_buf_c(buf, ",\"continue\":");
        tt_json_quote(buf, meta->continue_token);
    }
    if (meta->remaining > 0) {
        tt_buf_printf(buf, ",\"remainingItemCount\":%llu", (unsigned long long)meta->remaining);
    }
    tt_buf_c(buf, "},");
    tt_buf_c(buf, "\"columnDefinitions\":");
    if (with_columns) {
        tt_json_begin(&w, buf);
        write_columns(&w, kind);
    } else {
        tt_buf_c(buf, "[]");
    }
    tt_buf_c(buf, ",\"rows\":[");
}

/* Renders the first value that the JSONPath of a custom resource's column selects. The cell stays
 * empty if the path is invalid, selects nothing or exceeds its budget. */
static void render_json_path(struct cell *cell, struct tt_arena *arena, yyjson_mut_val *root,
                             const struct tt_column *column)
{
    const struct tt_json_path *path = NULL;
    struct tt_json_found found = {.count = 0};
    size_t budget = PATH_VALUES_MAX;
    bool ok = column->value.len <= TT_CRD_PATH_SIZE_MAX &&
              tt_json_path_parse(arena, column->value, &path, NULL) == TT_OK &&
              tt_json_path_find(arena, path, root, &budget, &found, NULL) == TT_OK;
    yyjson_mut_val *val = ok && found.count > 0 ? found.items[0] : NULL;
    if (tt_str_eq(column->type, TT_STR("date"))) {
        table_cell_age(cell, tt_json_mut_str_of(val));
    } else if (yyjson_mut_is_str(val)) {
        tt_buf_str(cell->buf, tt_json_mut_str_of(val));
    } else if (val != NULL) {
        tt_json_mut_write(cell->buf, val);
    }
}

/* Renders a column of a built-in kind, whose value is a NUL-terminated dotted path. */
static void render_field(struct cell *cell, const struct tt_column *column)
{
    yyjson_val *val = column->value.len > 1 ? tt_json_get(cell->root, column->value.ptr + 1) : NULL;
    if (tt_str_eq(column->type, TT_STR("date"))) {
        table_cell_age(cell, tt_json_str_of(val));
    } else if (yyjson_is_str(val)) {
        tt_buf_str(cell->buf, tt_json_str_of(val));
    } else if (val != NULL) {
        tt_json_write(cell->buf, val);
    }
}

/* Returns a copy of the time behind a cell that consists of an age, and otherwise "". */
static struct tt_str time_of(struct tt_arena *arena, const struct cell *cell)
{
    bool is_age = cell->time.len > 0 && cell->age_size == cell->buf->len;
    const char *copy = is_age ? tt_arena_strndup(arena, cell->time.ptr, cell->time.len) : NULL;
    return copy != NULL ? tt_str(copy, cell->time.len) : TT_STR("");
}

/* Implements tt_table_cells, and sets the time_of each cell unless ret_times is NULL. */
static int render_cells(struct tt_arena *arena, const struct tt_table_style *style,
                        yyjson_val *root, struct tt_str *ret_cells, struct tt_str *ret_times,
                        struct tt_err *err)
{
    const struct tt_kind *kind = style->kind;
    const struct tt_column *columns;
    size_t count = tt_table_columns(kind, &columns);
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, CELL_SIZE_MAX);
    struct cell cell = {.buf = &buf, .root = root, .now_ms = style->now_ms};
    TT_AUTO(tt_arena) scratch = NULL;
    yyjson_mut_doc *custom = NULL;
    if (kind->schema != NULL) {
        scratch = tt_arena_new(8 << 10, PATH_MEMORY_MAX);
        int r = tt_json_mutable(scratch, root, &custom, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "copy a custom resource for its table row");
        }
    }
    size_t room = CELLS_SIZE_MAX;
    for (size_t i = 0; i < count; i++) {
        bool number = tt_str_eq(columns[i].type, TT_STR("integer"));
        tt_buf_reset(&buf);
        cell.time = TT_STR("");
        if (tt_str_starts(columns[i].value, TT_STR("#"))) {
            (void)table_cell_render(&cell, columns[i].value); /* unknown name: empty cell */
        } else if (custom != NULL) {
            render_json_path(&cell, scratch, yyjson_mut_doc_get_root(custom), &columns[i]);
        } else {
            render_field(&cell, &columns[i]);
        }
        if (buf.len > room) {
            tt_buf_reset(&buf);
        }
        room -= buf.len;
        if (buf.len == 0 && kind->schema == NULL) {
            tt_buf_c(&buf, number ? "0" : "<none>");
        }
        const char *copy = tt_arena_strndup(arena, buf.len > 0 ? buf.ptr : "", buf.len);
        if (copy == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "the table needs more memory than allowed");
        }
        ret_cells[i] = tt_str(copy, buf.len);
        if (ret_times != NULL) {
            ret_times[i] = time_of(arena, &cell);
        }
    }
    return TT_OK;
}

int tt_table_cells(struct tt_arena *arena, const struct tt_kind *kind, yyjson_val *root,
                   uint64_t now_ms, struct tt_str *ret_cells, struct tt_err *err)
{
    const struct tt_table_style style = {.kind = kind, .now_ms = now_ms};
    return render_cells(arena, &style, root, ret_cells, NULL, err);
}

static void write_times(struct tt_buf *buf, const struct tt_str *times, size_t count)
{
    bool has_any = false;
    for (size_t i = 0; i < count; i++) {
        if (times[i].len > 0) {
            tt_buf_c(buf, has_any ? ",\"" : ",\"timestamps\":{\"");
            tt_buf_u64(buf, i);
            tt_buf_c(buf, "\":");
            tt_json_quote(buf, times[i]);
            has_any = true;
        }
    }
    tt_buf_c(buf, has_any ? "}" : "");
}

static void write_state(struct tt_buf *buf, const struct tt_kind *kind, yyjson_val *root)
{
    char message[TT_MISSING_SIZE];
    tt_buf_c(buf, ",\"state\":\"");
    tt_buf_c(buf, tt_view_state_name(tt_view_state_of(kind->group, kind->kind, root, message)));
    tt_buf_char(buf, '"');
    if (message[0] != '\0') {
        tt_buf_c(buf, ",\"message\":");
        tt_json_quote(buf, tt_str_c(message));
    }
}

static void write_cells(struct tt_buf *buf, const struct tt_kind *kind, const struct tt_str *cells)
{
    const struct tt_column *columns;
    size_t count = tt_table_columns(kind, &columns);
    int64_t number;
    tt_buf_c(buf, "{\"cells\":[");
    for (size_t i = 0; i < count; i++) {
        tt_buf_c(buf, i > 0 ? "," : "");
        if (tt_str_eq(columns[i].type, TT_STR("integer")) && tt_str_to_i64(cells[i], &number)) {
            tt_buf_printf(buf, "%lld", (long long)number); /* "007" is not valid JSON */
        } else {
            tt_json_quote(buf, cells[i]);
        }
    }
    tt_buf_char(buf, ']');
}

/* Writes PartialObjectMetadata, without the member `omitted` unless that is NULL. */
static void write_partial(struct tt_buf *buf, yyjson_val *root, uint64_t revision,
                          const char *omitted)
{
    yyjson_val *metadata = yyjson_obj_get(root, "metadata");
    char splice[TT_SPLICE_SIZE];
    size_t size = tt_object_splice(revision, splice);
    tt_buf_c(buf, "{\"kind\":\"PartialObjectMetadata\",\"apiVersion\":\"meta.k8s.io/v1\","
                  "\"metadata\":{");
    tt_buf_append(buf, splice, size - 1); /* without its comma */
    yyjson_obj_iter it = yyjson_obj_iter_with(metadata);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&it)) != NULL;) {
        if (omitted != NULL && yyjson_equals_str(key, omitted)) {
            continue;
        }
        tt_buf_char(buf, ',');
        tt_json_write(buf, key);
        tt_buf_char(buf, ':');
        tt_json_write(buf, yyjson_obj_iter_get_val(key));
    }
    tt_buf_c(buf, "}}");
}

static int read_row(struct tt_arena *arena, const struct tt_table_row *row, yyjson_doc **ret_doc,
                    struct tt_err *err)
{
    int r = tt_json_read_stored(arena, row->stored, ret_doc, err);
    return r < 0 ? TT_WRAP(err, r, "read a stored object") : TT_OK;
}

int tt_object_write_metadata(struct tt_buf *buf, struct tt_arena *arena,
                             const struct tt_table_row *row, struct tt_err *err)
{
    yyjson_doc *doc = NULL;
    int r = read_row(arena, row, &doc, err);
    if (r == TT_OK) {
        write_partial(buf, yyjson_doc_get_root(doc), row->revision, NULL);
    }
    return r;
}

int tt_table_row(struct tt_buf *buf, struct tt_arena *arena, const struct tt_table_style *style,
                 const struct tt_table_row *row, struct tt_err *err)
{
    const struct tt_kind *kind = style->kind;
    const struct tt_column *columns;
    size_t count = tt_table_columns(kind, &columns);
    yyjson_doc *doc = NULL;
    int r = read_row(arena, row, &doc, err);
    if (r < 0) {
        return r;
    }
    struct tt_str *cells = tt_arena_alloc(arena, 2 * count * sizeof *cells);
    if (cells == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "the table needs more memory than allowed");
    }
    r = render_cells(arena, style, yyjson_doc_get_root(doc), cells, cells + count, err);
    if (r < 0) {
        return r;
    }
    tt_buf_c(buf, row->first ? "" : ",");
    write_cells(buf, kind, cells);
    write_state(buf, kind, yyjson_doc_get_root(doc));
    write_times(buf, cells + count, count);
    if (style->include == TT_INCLUDE_OBJECT) {
        tt_buf_c(buf, ",\"object\":");
        tt_object_write_spliced(buf, row->stored, row->splice, row->revision);
    } else if (style->include == TT_INCLUDE_METADATA) {
        tt_buf_c(buf, ",\"object\":");
        /* The annotation of `kubectl apply` repeats a Secret's values. */
        bool is_secret = kind->group.len == 0 && tt_str_eq_c(kind->kind, "Secret");
        write_partial(buf, yyjson_doc_get_root(doc), row->revision,
                      is_secret ? "annotations" : NULL);
    } else {
        tt_buf_c(buf, ",\"object\":null");
    }
    tt_buf_char(buf, '}');
    return TT_OK;
}

void tt_table_end(struct tt_buf *buf)
{
    tt_buf_c(buf, "]}");
}
