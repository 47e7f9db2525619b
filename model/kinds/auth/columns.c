/* Computed table cells of the auth kinds. */
#include "model/kinds/auth/hooks.h"

#include "model/object/condition.h"
#include "model/schema/quantity.h"

static void role_ref(struct cell *cell)
{
    yyjson_val *ref = yyjson_obj_get(cell->root, "roleRef");
    tt_buf_str(cell->buf, tt_json_get_str(ref, "kind"));
    tt_buf_char(cell->buf, '/');
    tt_buf_str(cell->buf, tt_json_get_str(ref, "name"));
}

static void list_subjects(struct cell *cell, const char *kind)
{
    size_t i, n, shown = 0;
    yyjson_val *subject;
    yyjson_arr_foreach(yyjson_obj_get(cell->root, "subjects"), i, n, subject)
    {
        if (!tt_str_eq_c(tt_json_get_str(subject, "kind"), kind)) {
            continue;
        }
        struct tt_str ns = tt_json_get_str(subject, "namespace");
        tt_buf_c(cell->buf, shown++ > 0 ? ", " : "");
        tt_buf_str(cell->buf, ns);
        tt_buf_c(cell->buf, ns.len > 0 ? "/" : "");
        tt_buf_str(cell->buf, tt_json_get_str(subject, "name"));
    }
}

static void bound_users(struct cell *cell)
{
    list_subjects(cell, "User");
}

static void bound_groups(struct cell *cell)
{
    list_subjects(cell, "Group");
}

static void bound_accounts(struct cell *cell)
{
    list_subjects(cell, "ServiceAccount");
}

static void requested_duration(struct cell *cell)
{
    char text[TT_DURATION_TEXT_SIZE];
    int64_t seconds = tt_json_get_i64(cell->root, "spec.expirationSeconds", 0);
    table_cell_text(cell, tt_str(text, seconds > 0 ? tt_duration_human(seconds, text) : 0),
                    "<none>");
}

static void request_condition(struct cell *cell)
{
    tt_buf_c(cell->buf, tt_condition_is_true(cell->root, "Denied")     ? "Denied"
                        : tt_condition_is_true(cell->root, "Approved") ? "Approved"
                                                                       : "Pending");
    tt_buf_c(cell->buf, tt_condition_is_true(cell->root, "Failed") ? ",Failed" : "");
    tt_buf_c(cell->buf, tt_json_get_str(cell->root, "status.certificate").len > 0 ? ",Issued" : "");
}

const struct cell_rendering kinds_cells_auth[] = {
    {"#requestedDuration", requested_duration},
    {"#requestCondition", request_condition},
    {"#roleRef", role_ref},
    {"#boundUsers", bound_users},
    {"#boundGroups", bound_groups},
    {"#boundAccounts", bound_accounts},
    {.name = NULL},
};
