/* Computed table cells of the extensions kinds. */
#include "model/kinds/extensions/hooks.h"

static void webhook_count(struct cell *cell)
{
    tt_buf_u64(cell->buf, yyjson_arr_size(yyjson_obj_get(cell->root, "webhooks")));
}

const struct cell_rendering kinds_cells_extensions[] = {
    {"#webhookCount", webhook_count},
    {.name = NULL},
};
