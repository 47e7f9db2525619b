/* Computed table cells of Subscriptions and WorkflowSchedules. */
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

/* Writes the cron expression, the interval or the time. */
static void schedule(struct cell *cell)
{
    struct tt_str every = tt_json_get_str(cell->root, "spec.every");
    tt_buf_c(cell->buf, every.len > 0 ? "every " : "");
    tt_buf_str(cell->buf, every);
    tt_buf_str(cell->buf, tt_json_get_str(cell->root, "spec.cron"));
    tt_buf_str(cell->buf, tt_json_get_str(cell->root, "spec.at"));
}

static void next_tick(struct cell *cell)
{
    yyjson_val *times = tt_json_get(cell->root, "status.nextScheduleTimes");
    table_cell_text(cell, tt_json_str_of(yyjson_arr_get_first(times)), "<none>");
}

const struct cell_rendering kinds_cells_events[] = {
    {"#nextTick", next_tick},
    {"#workflowSchedule", schedule},
    {"#subscriptionState", state},
    {"#subscriptionTarget", target},
    {.name = NULL},
};
