/* Computed table cells of the extensions kinds. */
#include "model/kinds/extensions/hooks.h"
#include "model/object/condition.h"

static void webhook_count(struct cell *cell)
{
    tt_buf_u64(cell->buf, yyjson_arr_size(yyjson_obj_get(cell->root, "webhooks")));
}

static void validation_count(struct cell *cell)
{
    tt_buf_u64(cell->buf, yyjson_arr_size(tt_json_get(cell->root, "spec.validations")));
}

static void api_service_available(struct cell *cell)
{
    yyjson_val *condition = tt_condition_find(cell->root, "Available");
    tt_buf_str(cell->buf,
               condition != NULL ? tt_json_get_str(condition, "status") : TT_STR("Unknown"));
    if (condition != NULL && !tt_condition_is_true(cell->root, "Available")) {
        tt_buf_printf(cell->buf, " (%.*s)", TT_STR_ARG(tt_json_get_str(condition, "reason")));
    }
}

const struct cell_rendering kinds_cells_extensions[] = {
    {"#apiServiceAvailable", api_service_available},
    {"#validationCount", validation_count},
    {"#webhookCount", webhook_count},
    {.name = NULL},
};
