/* Computed table cells of the site kinds. */
#include "model/kinds/site/hooks.h"

/* Writes the age of the last heartbeat from a Placement's sites. */
static void sites_heard(struct cell *cell)
{
    struct tt_str heard = tt_json_get_str(cell->root, "status.lastHeartbeatTime");
    if (heard.len > 0) {
        table_cell_age(cell, heard);
    } else if (tt_json_get_i64(cell->root, "status.sites", 0) > 0) {
        tt_buf_c(cell->buf, tt_json_get(cell->root, "status.unreachableSites") ? "never" : "now");
    }
}

const struct cell_rendering kinds_cells_site[] = {
    {"#sitesHeard", sites_heard},
    {.name = NULL},
};
