/* Reads and sets status conditions during a pass. */
#include "reconciler/engine/condition.h"

yyjson_val *tt_view_condition(const struct tt_view *view, const char *type)
{
    return tt_condition_find(view->root, type);
}

bool tt_view_condition_true(const struct tt_view *view, const char *type, uint64_t *ret_since_ms)
{
    yyjson_val *condition = tt_view_condition(view, type);
    uint64_t since = 0;
    /* Stays 0 if absent. */
    (void)tt_time_parse(tt_json_str_of(yyjson_obj_get(condition, "lastTransitionTime")), &since);
    if (ret_since_ms != NULL) {
        *ret_since_ms = since;
    }
    return tt_str_eq(tt_json_str_of(yyjson_obj_get(condition, "status")), TT_STR("True"));
}

bool tt_pass_set_condition(struct tt_pass *pass, const struct tt_view *about,
                           struct tt_object *object, const struct tt_condition *condition)
{
    yyjson_mut_val *known = tt_object_condition(object, condition->type);
    if (!tt_str_eq_c(tt_json_mut_get_str(known, "reason"), condition->reason)) {
        bool is_good = strcmp(condition->status, "True") == 0;
        tt_pass_event(pass, about, is_good ? TT_EVENT_NORMAL : TT_EVENT_WARNING, condition->reason,
                      "%.*s", TT_STR_ARG(condition->message));
    }
    return tt_object_set_condition(object, condition, pass->now_ms, false);
}
