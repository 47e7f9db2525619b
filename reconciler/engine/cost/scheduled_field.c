/* Searches status.instances of the Schedules in the resource's namespace. */
#include "reconciler/engine/cost/scheduled_field.h"

#include "api/admission/review.h"
#include "model/cost/scaling.h"
#include "reconciler/engine/cost/resize.h"

struct search {
    struct tt_pass *pass;
    const struct tt_view *resource;
    struct tt_scheduled_field *field;
};

/* Finds the field that `schedule` sets, if it takes precedence over the one found so far. */
static bool find_field(const struct search *search, yyjson_val *schedule,
                       struct tt_scheduled_field *ret_field)
{
    yyjson_val *entry;
    size_t i, count;
    *ret_field = *search->field;
    yyjson_arr_foreach(tt_json_get(schedule, "status.instances"), i, count, entry)
    {
        const struct tt_scheduled_field field = {
            .path = yyjson_get_str(yyjson_obj_get(entry, "path")),
            .value = yyjson_obj_get(entry, "value"),
            .is_stop = tt_str_eq_c(tt_json_get_str(entry, "desiredState"), TT_SCALING_STOPPED),
            .bounds = yyjson_obj_get(entry, "bounds"),
            .schedule = schedule};
        if (field.path != NULL && field.value != NULL &&
            tt_str_eq(tt_json_get_str(entry, "name"), search->resource->ref.name) &&
            tt_str_eq(tt_json_get_str(entry, "resource"), search->resource->ref.resource) &&
            (ret_field->value == NULL || (ret_field->is_stop && !field.is_stop))) {
            yyjson_val *attributes = tt_json_get(search->resource->root, "status.attributes");
            *ret_field = field;
            ret_field->is_reached =
                tt_json_iequal(tt_json_get(attributes, field.path), field.value);
        }
    }
    return ret_field->value != search->field->value;
}

/* Keeps at most two Schedules in the pass's memory: the first that stops the resource and the first
 * that runs it. */
static int visit(void *ctx, const struct tt_view *peeked, struct tt_err *err)
{
    const struct search *search = ctx;
    struct tt_scheduled_field field;
    struct tt_view schedule;
    if (!find_field(search, peeked->root, &field)) {
        return TT_OK;
    }
    int r = tt_pass_view(search->pass, peeked->item, &schedule, err);
    if (r == TT_OK && find_field(search, schedule.root, &field)) {
        *search->field = field;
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

/* Admits the update of `resource` to `object` and discards the write. */
static int dry_run_update(struct tt_pass *pass, const struct tt_deputy *deputy,
                          const struct tt_view *resource, struct tt_object *object,
                          struct tt_err *err)
{
    const struct tt_deputy *previous = pass->deputy;
    size_t write_count = pass->write_count;
    pass->deputy = deputy;
    if (pass->reviews != NULL) {
        pass->reviews->is_dry_run = true;
    }
    int r = tt_pass_scale(pass, resource, object, err);
    if (pass->reviews != NULL) {
        pass->reviews->is_dry_run = false;
    }
    pass->deputy = previous;
    tt_pass_truncate(pass, write_count);
    return r;
}

static int admit(struct tt_pass *pass, struct tt_rbac **rbac, const struct tt_view *resource,
                 const struct tt_scheduled_field *field, struct tt_err *err)
{
    struct tt_identity identity;
    struct tt_object object;
    int r = tt_pass_identity(pass, rbac, resource->ref.ns, field->schedule, &identity, err);
    if (r != TT_OK || (r = tt_pass_edit(pass, resource, &object, err)) != TT_OK) {
        return r;
    }
    const char *path = tt_arena_printf(pass->arena, "spec.arguments.%s", field->path);
    if (path == NULL || !tt_json_set(object.doc, object.root, path,
                                     yyjson_val_mut_copy(object.doc, field->value))) {
        return TT_TOO_LARGE(err, "the resource");
    }
    r = dry_run_update(pass, identity.deputy, resource, &object, err);
    return r != TT_OK || tt_json_same(tt_json_mut_get(object.root, path), field->value)
               ? r
               : TT_FAIL(err, TT_EFORBIDDEN, "admission changes its value");
}

int tt_pass_admit_scheduled_field(struct tt_pass *pass, struct tt_rbac **rbac,
                                  const struct tt_view *resource, struct tt_scheduled_field *field,
                                  struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    if (field->value == NULL || tt_json_get(resource->root, "spec.arguments") == NULL) {
        return TT_OK;
    }
    int r = admit(pass, rbac, resource, field, &cause);
    if (r == TT_OK || pass->is_pending) {
        return TT_OK;
    }
    /* An unreachable webhook must not start a stopped resource. */
    if (r != TT_EFORBIDDEN && r != TT_EINVALID && r != TT_EBADREQUEST && r != TT_EUNAUTHORIZED) {
        return TT_FAIL(err, r, "admit the scheduled argument: %s", tt_err_cause(&cause));
    }
    tt_pass_event(pass, resource, TT_EVENT_WARNING, "ScheduleRejected",
                  "Schedule %.*s may not set the argument %s: %s",
                  TT_STR_ARG(tt_json_get_str(field->schedule, "metadata.name")), field->path,
                  tt_err_cause(&cause));
    *field = (struct tt_scheduled_field){.value = NULL};
    return TT_OK;
}
