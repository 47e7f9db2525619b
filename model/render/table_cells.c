/* The computed cells that any kind can use, and helpers for model/kinds/AREA/columns.c. Cells must
 * tolerate missing fields, because agents and controllers write status asynchronously. */
#include "model/render/table_cells.h"

#include "base/clock.h"
#include "model/kinds/area.h"
#include "model/schema/quantity.h"

void table_cell_text(struct cell *cell, struct tt_str value, const char *fallback)
{
    if (value.len > 0) {
        tt_buf_str(cell->buf, value);
    } else {
        tt_buf_c(cell->buf, fallback);
    }
}

void table_cell_age(struct cell *cell, struct tt_str time)
{
    uint64_t then_ms;
    char age[TT_DURATION_TEXT_SIZE];
    if (!tt_time_parse(time, &then_ms)) {
        tt_buf_c(cell->buf, "<unknown>");
        return;
    }
    int64_t seconds = ((int64_t)cell->now_ms - (int64_t)then_ms) / 1000;
    cell->time = time;
    cell->age_size = tt_duration_human(seconds, age);
    tt_buf_append(cell->buf, age, cell->age_size);
}

static void age(struct cell *cell)
{
    table_cell_age(cell, tt_json_get_str(cell->root, "metadata.creationTimestamp"));
}

enum { ITEMS_SHOWN = 3 };

bool table_cell_next_item(struct cell *cell, size_t *shown)
{
    if (*shown == ITEMS_SHOWN) {
        tt_buf_c(cell->buf, " + more...");
    } else if (*shown > 0 && *shown < ITEMS_SHOWN) {
        tt_buf_char(cell->buf, ',');
    }
    return (*shown)++ < ITEMS_SHOWN;
}

bool table_cell_pairs(struct cell *cell, yyjson_val *labels, bool first)
{
    size_t i, n;
    yyjson_val *key, *item;
    yyjson_obj_foreach(labels, i, n, key, item)
    {
        tt_buf_c(cell->buf, first ? "" : ",");
        tt_buf_str(cell->buf, tt_json_str_of(key));
        tt_buf_char(cell->buf, '=');
        tt_buf_str(cell->buf, tt_json_str_of(item));
        first = false;
    }
    return first;
}

static void expression(struct cell *cell, yyjson_val *item)
{
    struct tt_str op = tt_json_get_str(item, "operator"), key = tt_json_get_str(item, "key");
    bool in = tt_str_eq(op, TT_STR("In"));
    size_t i, n;
    yyjson_val *value;
    if (!in && !tt_str_eq(op, TT_STR("NotIn"))) {
        tt_buf_c(cell->buf, tt_str_eq(op, TT_STR("Exists")) ? "" : "!");
        tt_buf_str(cell->buf, key);
        return;
    }
    tt_buf_printf(cell->buf, "%.*s %s (", TT_STR_ARG(key), in ? "in" : "notin");
    yyjson_arr_foreach(yyjson_obj_get(item, "values"), i, n, value)
    {
        tt_buf_c(cell->buf, i > 0 ? "," : "");
        tt_buf_str(cell->buf, tt_json_str_of(value));
    }
    tt_buf_char(cell->buf, ')');
}

void table_cell_selector(struct cell *cell, const char *path)
{
    yyjson_val *spec = tt_json_get(cell->root, path), *item;
    bool first = table_cell_pairs(cell, yyjson_obj_get(spec, "matchLabels"), true);
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(spec, "matchExpressions"), i, n, item)
    {
        tt_buf_c(cell->buf, first ? "" : ",");
        expression(cell, item);
        first = false;
    }
    tt_buf_c(cell->buf, first ? "<none>" : "");
}

static void selector(struct cell *cell)
{
    table_cell_selector(cell, "spec.selector");
}

/* Writes the status of the Ready condition. */
static void ready(struct cell *cell)
{
    size_t i, n;
    yyjson_val *condition;
    struct tt_str status = TT_STR("Unknown");
    yyjson_arr_foreach(tt_json_get(cell->root, "status.conditions"), i, n, condition)
    {
        if (tt_str_eq_c(tt_json_get_str(condition, "type"), "Ready")) {
            status = tt_json_get_str(condition, "status");
        }
    }
    tt_buf_str(cell->buf, status);
}

static const struct cell_rendering generic_cells[] = {
    {"#age", age},
    {"#ready", ready},
    {"#selector", selector},
    {.name = NULL},
};

static bool render_from(const struct cell_rendering *table, struct cell *cell, struct tt_str name)
{
    for (const struct cell_rendering *row = table; row != NULL && row->name != NULL; row++) {
        if (tt_str_eq_c(name, row->name)) {
            row->render(cell);
            return true;
        }
    }
    return false;
}

bool table_cell_render(struct cell *cell, struct tt_str name)
{
    bool found = render_from(generic_cells, cell, name);
    for (size_t i = 0; !found && kinds_areas[i] != NULL; i++) {
        found = render_from(kinds_areas[i]->cells, cell, name);
    }
    return found;
}
