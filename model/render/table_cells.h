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
extern const struct cell_rendering table_workload_cells[]; /* of what makes pods */
extern const size_t table_workload_cells_count;
extern const struct cell_rendering table_ingress_cells[]; /* of Ingresses and their classes */
extern const size_t table_ingress_cells_count;
extern const struct cell_rendering table_storage_cells[]; /* of volumes, claims and classes */
extern const size_t table_storage_cells_count;
/* "5m" since an RFC 3339 time, "<unknown>" without one. */
void table_cell_age(struct cell *cell, struct tt_str time);

#endif
