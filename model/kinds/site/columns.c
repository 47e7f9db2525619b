/* Computed table cells of the site kinds. */
#include "model/kinds/site/hooks.h"

/* Writes the age of the last heartbeat from a Placement's sites. */
static void last_heartbeat(struct cell *cell)
{
    struct tt_str heartbeat_time = tt_json_get_str(cell->root, "status.lastHeartbeatTime");
    if (heartbeat_time.len > 0) {
        table_cell_age(cell, heartbeat_time);
    } else if (tt_json_get_i64(cell->root, "status.sites", 0) > 0) {
        tt_buf_c(cell->buf, tt_json_get(cell->root, "status.unreachableSites") ? "never" : "now");
    }
}

const struct cell_rendering kinds_cells_site[] = {
    {"#lastHeartbeat", last_heartbeat},
    {.name = NULL},
};
