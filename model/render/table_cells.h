/* Renderings that are more than one field: pod status, restarts, ports …
 *
 * Ownership: appends text to the buffer. Thread: one. Errors: none; what is absent renders as
 * kubectl users know it ("<none>", "<unknown>"). */
#ifndef MODEL_RENDER_TABLE_CELLS_H
#define MODEL_RENDER_TABLE_CELLS_H

#include "lib/json/json.h"

struct cell {
    struct tt_buf *buf; /* receives the text */
    yyjson_val *root;   /* the object */
    uint64_t now_ms;    /* wall clock, for ages */
};
/* False when there is no rendering of that name. */
bool table_cell_render(struct cell *cell, struct tt_str name);
/* "a=b,c=d" behind what is there; false when there was something. */
bool table_cell_pairs(struct cell *cell, yyjson_val *labels, bool first);

struct cell_rendering {
    const char *name;                  /* as the `value` of a column says it */
    void (*render)(struct cell *cell); /* appends the text; nothing: an empty cell */
};
/* Appends value, or fallback if value is empty. */
void table_cell_text(struct cell *cell, struct tt_str value, const char *fallback);
/* Appends the label selector at a dotted path, or "<none>". */
void table_cell_selector(struct cell *cell, const char *path);
/* Starts the next item of an abbreviated list and increments *shown. Returns false after three
 * items, and appends " + more..." the first time. */
bool table_cell_next_item(struct cell *cell, size_t *shown);
/* "5m" since an RFC 3339 time, "<unknown>" without one. */
void table_cell_age(struct cell *cell, struct tt_str time);

#endif
