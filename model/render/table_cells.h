/* Computed table cells, such as pod status, restarts and ports.
 *
 * Ownership: appends text to the buffer.
 * Thread: one.
 * Errors: none; a missing value renders as in kubectl ("<none>", "<unknown>"). */
#ifndef MODEL_RENDER_TABLE_CELLS_H
#define MODEL_RENDER_TABLE_CELLS_H

#include "lib/json/json.h"

struct cell {
    struct tt_buf *buf; /* receives the text */
    yyjson_val *root;   /* the object */
    uint64_t now_ms;    /* wall clock, for ages */
    struct tt_str time; /* set by table_cell_age to the time of the age that it appended */
    size_t age_size;    /* of that age */
};
/* Appends the text of the computed table column `name`, such as "#age", for the object cell->root
 * to cell->buf. Returns false for an unknown name. */
bool table_cell_render(struct cell *cell, struct tt_str name);
/* Appends labels to the cell as "a=b,c=d", with a leading comma unless `first` is set. Returns the
 * value of `first` for the next call: true if it was set and there were no labels. */
bool table_cell_pairs(struct cell *cell, yyjson_val *labels, bool first);

struct cell_rendering {
    const char *name;                  /* the column's `value`, such as "#age" */
    void (*render)(struct cell *cell); /* appends the text, if any */
};
/* Appends `value` to the table cell's text, or `fallback` if `value` is empty. */
void table_cell_text(struct cell *cell, struct tt_str value, const char *fallback);
/* Appends the label selector at the dotted `path` of the cell's object to the cell, or "<none>". */
void table_cell_selector(struct cell *cell, const char *path);
/* Reports whether the caller should append another item to a list that shows at most three, and
 * increments *shown, which must start at 0. Appends a comma before the second and third item, and
 * " + more..." in place of the fourth. */
bool table_cell_next_item(struct cell *cell, size_t *shown);
/* Appends the age of an RFC 3339 time, such as "5m", or "<unknown>" if the time is missing or
 * invalid. */
void table_cell_age(struct cell *cell, struct tt_str time);

#endif
