/* Computed table cells of the workflow kinds. */
#include "model/kinds/workflow/hooks.h"

/* Writes the routes of an alias as version=weight, such as "3=90,4=10". */
static void routes(struct cell *cell)
{
    size_t i, count;
    yyjson_val *route;
    yyjson_arr_foreach(tt_json_get(cell->root, "spec.routes"), i, count, route)
    {
        tt_buf_printf(cell->buf, "%s%lld=%lld", i > 0 ? "," : "",
                      (long long)tt_json_get_i64(route, "version", 0),
                      (long long)tt_json_get_i64(route, "weight", 0));
    }
}

const struct cell_rendering kinds_cells_workflow[] = {
    {"#routes", routes},
    {.name = NULL},
};
