#include "api/admission/plugins/infra/finalizer.h"

#include "api/admission/deputy.h"
#include "model/object/deletion.h"

int admission_keep_finalizer(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old,
                             const struct admission_finalizer *finalizer, struct tt_err *err)
{
    const struct tt_str name = tt_str_c(finalizer->name);
    const struct tt_object_ref *ref = &finalizer->resource;
    if (!tt_object_has_finalizer(old, name) || tt_object_has_finalizer(object, name) ||
        admission_writer_may(admission, "update", ref)) {
        return TT_OK;
    }
    if (!tt_object_is_deleting(old)) {
        return tt_object_add_finalizer(object, name) ? TT_OK : TT_TOO_LARGE(err, "the request");
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: the finalizer %s %s; removing it requires permission to "
                   "update %.*s.%.*s \"%.*s\"",
                   admission_title(object, admission->arena), finalizer->name, finalizer->purpose,
                   TT_STR_ARG(ref->resource), TT_STR_ARG(ref->group), TT_STR_ARG(ref->name));
}
