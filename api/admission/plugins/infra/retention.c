#include "api/admission/plugins/infra/retention.h"

#include "api/admission/capacity.h"
#include "api/admission/context.h"
#include "api/admission/deputy.h"
#include "api/admission/terminating.h"
#include "lib/json/find.h"
#include "model/object/deletion.h"

struct search {
    struct tt_str name; /* in spec.hard */
    bool is_found;
};

static int visit_quota(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    struct search *search = ctx;
    struct tt_str spec = tt_json_find_value(item->value.bytes, TT_STR("spec"));
    (void)err; /* cannot fail */
    search->is_found |= tt_json_find_str(spec, TT_STR("hard"), search->name).len > 0;
    return TT_OK;
}

bool tt_retention_is_counted(struct tt_version *version, const struct tt_object_ref *ref)
{
    const struct tt_object_ref quotas = {.resource = TT_STR("resourcequotas"), .ns = ref->ns};
    const struct tt_admission reader = {.version = version};
    TT_AUTO_FREE char *name =
        tt_xasprintf("count/%.*s.%.*s", TT_STR_ARG(ref->resource), TT_STR_ARG(ref->group));
    struct search search = {.name = tt_str_c(name)};
    /* The quotas of a terminating namespace wait for its other objects. */
    return tt_capacity_has_tenants(version, ref->ns) &&
           !tt_namespace_is_terminating(version, ref->ns) &&
           (admission_each(&reader, &quotas, visit_quota, &search, NULL) != TT_OK ||
            search.is_found);
}

int admission_check_retention(struct tt_admission *admission, struct tt_object *object,
                              const struct tt_object *old, struct tt_err *err)
{
    const struct tt_str finalizer = TT_STR(TT_TERRAFORM_FINALIZER);
    const struct tt_object_ref ref = admission_ref(old);
    const struct tt_object_ref quotas = {TT_STR(""), TT_STR("resourcequotas"), ref.ns, TT_STR("")};
    if (!tt_object_has_finalizer(old, finalizer)) {
        return TT_OK;
    }
    /* A manifest for a new object of the same name would otherwise delete the resource. */
    if (tt_object_is_deleting(old) && tt_object_retains(old) && !tt_object_retains(object)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: the object is being deleted, so spec.deletionPolicy must "
                       "remain Retain",
                       admission_title(object, admission->arena));
    }
    if (tt_object_has_finalizer(object, finalizer) ||
        !tt_retention_is_counted(admission->version, &ref) ||
        admission_writer_may(admission, "update", &quotas)) {
        return TT_OK;
    }
    if (!tt_object_is_deleting(old)) {
        return tt_object_add_finalizer(object, finalizer) ? TT_OK
                                                          : TT_TOO_LARGE(err, "the request");
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: a quota counts the resource, so removing the "
                   "finalizer " TT_TERRAFORM_FINALIZER
                   " requires permission to update resourcequotas",
                   admission_title(object, admission->arena));
}
