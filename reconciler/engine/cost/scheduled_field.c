/* Searches status.instances of the Schedules in the resource's namespace. */
#include "reconciler/engine/cost/scheduled_field.h"

#include "model/cost/scaling.h"

struct search {
    struct tt_pass *pass;
    const struct tt_view *resource;
    struct tt_scheduled_field *field;
};

static int visit(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    const struct search *search = ctx;
    struct tt_view schedule = {.root = NULL};
    yyjson_val *entry;
    size_t i, count;
    int r = tt_pass_view(search->pass, peeked->item, &schedule, err);
    yyjson_arr_foreach(tt_json_get(schedule.root, "status.instances"), i, count, entry)
    {
        const struct tt_scheduled_field field = {
            .path = yyjson_get_str(yyjson_obj_get(entry, "path")),
            .value = yyjson_obj_get(entry, "value"),
            .is_stop = tt_str_eq_c(tt_json_get_str(entry, "desiredState"), TT_SCALING_STOPPED),
            .bounds = yyjson_obj_get(entry, "bounds")};
        if (field.path != NULL && field.value != NULL &&
            tt_str_eq(tt_json_get_str(entry, "name"), search->resource->ref.name) &&
            tt_str_eq(tt_json_get_str(entry, "resource"), search->resource->ref.resource) &&
            (search->field->value == NULL || (search->field->is_stop && !field.is_stop))) {
            yyjson_val *attributes = tt_json_get(search->resource->root, "status.attributes");
            *search->field = field;
            search->field->is_reached =
                yyjson_equals(tt_json_get(attributes, field.path), field.value);
        }
    }
    return r;
}

int tt_pass_scheduled_field(struct tt_pass *pass, const struct tt_view *resource,
                            struct tt_scheduled_field *ret_field, struct tt_err *err)
{
    const struct tt_object_ref schedules = {TT_STR(TT_COST_GROUP), TT_STR("schedules"),
                                            resource->ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&schedules, TT_STR("\"providerField\""), visit,
                                          &(struct search){pass, resource, ret_field}};
    *ret_field = (struct tt_scheduled_field){.value = NULL};
    return tt_pass_search(pass, &search, err);
}
