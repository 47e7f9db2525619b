/* Computed table cells of Subscriptions. */
#include "model/kinds/events/hooks.h"
#include "model/object/condition.h"

/* Writes the target, such as "workflow/ship". */
static void target(struct cell *cell)
{
    static const char *const paths[] = {"workflow.stateMachine", "topic.name", "service.name",
                                        "function.name"};
    yyjson_val *spec = tt_json_get(cell->root, "spec.target");
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        struct tt_str name = tt_json_get_str(spec, paths[i]);
        if (name.len > 0) {
            tt_buf_printf(cell->buf, "%.*s/%.*s", (int)strcspn(paths[i], "."), paths[i],
                          TT_STR_ARG(name));
            return;
        }
    }
    table_cell_text(cell, tt_json_get_str(spec, "http.url"), "pull");
}

static void state(struct cell *cell)
{
    table_cell_text(cell, tt_json_get_str(tt_condition_find(cell->root, "Ready"), "reason"),
                    "Pending");
}

const struct cell_rendering kinds_cells_events[] = {
    {"#subscriptionState", state},
    {"#subscriptionTarget", target},
    {.name = NULL},
};
