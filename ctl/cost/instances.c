/* Lists the namespace's Schedules and searches their status.instances. */
#include "ctl/cost/instances.h"

#include "model/cost/scaling.h"

bool ctl_instance_parse(const char *word, struct tt_instance_ref *ret_ref)
{
    static const char *const kinds[] = {TT_INSTANCE_EC2, TT_INSTANCE_RDS};
    struct tt_str name = tt_str_c(word), type;
    if (!tt_str_cut(&name, '/', &type) || name.len == 0) {
        return false;
    }
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (tt_str_eq_nocase(type, tt_str_c(kinds[i]))) {
            *ret_ref = (struct tt_instance_ref){.kind = tt_str_c(kinds[i]), .name = name};
            return true;
        }
    }
    return false;
}

static int search(yyjson_val *schedule, const struct tt_instance_ref *requested,
                  struct ctl_instance *found, struct tt_err *err)
{
    yyjson_arr_iter all = yyjson_arr_iter_with(tt_json_get(schedule, "status.instances"));
    for (yyjson_val *entry; (entry = yyjson_arr_iter_next(&all)) != NULL;) {
        const struct tt_instance_ref ref = tt_instance_ref_read(entry);
        if (!tt_str_eq(ref.kind, requested->kind) || !tt_str_eq(ref.name, requested->name) ||
            (requested->region.len > 0 && !tt_str_eq(ref.region, requested->region))) {
            continue;
        }
        if (found->entry != NULL && !tt_str_eq(ref.region, found->ref.region)) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "%.*s exists in several regions; add one, as in %.*s.%.*s",
                           TT_STR_ARG(ref.name), TT_STR_ARG(ref.name), TT_STR_ARG(ref.region));
        }
        if (!tt_str_eq_c(tt_json_get_str(found->entry, "desiredState"), TT_SCALING_RUNNING)) {
            found->schedule = schedule;
            found->entry = entry;
            found->ref = ref;
        }
    }
    return TT_OK;
}

int ctl_instance_find(struct ctl_session *session, struct tt_str kind, struct tt_str name,
                      struct ctl_instance *ret_instance, struct tt_err *err)
{
    struct tt_instance_ref requested = {.kind = kind, .name = name};
    struct tt_str ns = ctl_session_namespace(session);
    TT_AUTO_FREE char *path =
        tt_xasprintf("/apis/" TT_COST_VERSION "/namespaces/%.*s/schedules", TT_STR_ARG(ns));
    if (tt_instance_is_aws(kind)) {
        requested.region = name;
        (void)tt_str_cut(&requested.region, '.', &requested.name); /* without a dot, it takes all */
    }
    *ret_instance = (struct ctl_instance){.entry = NULL};
    int r = ctl_get(session, tt_str_c(path), &ret_instance->response, err);
    yyjson_arr_iter all = yyjson_arr_iter_with(
        yyjson_obj_get(yyjson_doc_get_root(ret_instance->response.doc), "items"));
    for (yyjson_val *schedule; r == TT_OK && (schedule = yyjson_arr_iter_next(&all)) != NULL;) {
        r = search(schedule, &requested, ret_instance, err);
    }
    return r != TT_OK || ret_instance->entry != NULL
               ? r
               : TT_FAIL(err, TT_ENOTFOUND,
                         "no Schedule in namespace %.*s selects %.*s %.*s; add it to a "
                         "Schedule's targets first",
                         TT_STR_ARG(ns), TT_STR_ARG(kind), TT_STR_ARG(name));
}
