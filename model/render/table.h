/* Renders meta.k8s.io/v1 Tables, which `kubectl get` prints, row by row from stored JSON.
 * Call tt_table_begin (with_columns is false for later watch events), tt_table_row for each object,
 * and tt_table_end. Rows are independent, so long lists can be streamed.
 *
 * Ownership: appends to the caller's buffer; uses the arena as scratch, which the caller should
 * reset between rows of a long list.
 * Thread: one.
 * Errors: TT_ETOOLARGE if the arena is full, and those of parsing the stored JSON. */
#ifndef MODEL_RENDER_TABLE_H
#define MODEL_RENDER_TABLE_H

#include "lib/json/json.h"
#include "model/schema/schema.h"

enum tt_table_include { TT_INCLUDE_METADATA, TT_INCLUDE_NONE, TT_INCLUDE_OBJECT };
/* Parses the includeObject query parameter: None, Object, or Metadata (also ""). Returns false for
 * any other value. */
bool tt_table_include_parse(struct tt_str text, enum tt_table_include *ret);

struct tt_table_list_meta {
    uint64_t revision;            /* shown as resourceVersion */
    struct tt_str continue_token; /* empty: none */
    uint64_t remaining;           /* 0: omitted */
    bool is_beta;                 /* the version is v1beta1, which has the same fields */
};
/* Appends the start of a Table: its list metadata, the kind's column definitions (an empty list
 * unless with_columns is set) and the opening of the rows array. */
void tt_table_begin(struct tt_buf *buf, const struct tt_kind *kind,
                    const struct tt_table_list_meta *meta, bool with_columns);
/* One stored object to render. */
struct tt_table_row {
    struct tt_str stored; /* JSON without resourceVersion; borrowed */
    uint32_t splice;      /* offset of resourceVersion in stored */
    uint64_t revision;    /* the resourceVersion to insert */
    bool first;           /* first row: no leading comma */
};
/* Settings shared by all rows of a table. */
struct tt_table_style {
    const struct tt_kind *kind;    /* borrowed; defines the columns */
    enum tt_table_include include; /* the object included after the cells */
    uint64_t now_ms;               /* wall clock, for ages */
};
/* Appends one row to a Table started with tt_table_begin: a comma unless row->first is set, the
 * object's cells, its state (model/view/state.h), the timestamps of its age cells, and its metadata
 * (for a Secret, without annotations), the whole object or null, as style->include selects. */
int tt_table_row(struct tt_buf *buf, struct tt_arena *arena, const struct tt_table_style *style,
                 const struct tt_table_row *row, struct tt_err *err) TT_MUST_USE;
void tt_table_end(struct tt_buf *buf);

/* Appends the stored object in `row` to buf as PartialObjectMetadata JSON, with row->revision as
 * its resourceVersion. Unlike tt_table_row, includes a Secret's annotations, which may repeat its
 * values. Ignores row->first. */
int tt_object_write_metadata(struct tt_buf *buf, struct tt_arena *arena,
                             const struct tt_table_row *row, struct tt_err *err) TT_MUST_USE;

/* Renders the cells of one object as strings in the arena, into ret_cells, which needs one element
 * per column (tt_table_columns). Ages are relative to now_ms, the Unix time in milliseconds. An
 * empty cell of a built-in kind becomes "<none>", or "0" in an integer column. tuttictl uses the
 * same cells for its text tables. */
int tt_table_cells(struct tt_arena *arena, const struct tt_kind *kind, yyjson_val *root,
                   uint64_t now_ms, struct tt_str *ret_cells, struct tt_err *err) TT_MUST_USE;
/* Sets *ret_columns to the columns that `kubectl get` shows for a kind, and returns their number.
 * The default is Name and Age. */
size_t tt_table_columns(const struct tt_kind *kind, const struct tt_column **ret_columns);

#endif
