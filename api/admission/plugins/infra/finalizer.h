/* Protects the finalizers that remove a tenant's resource from an administrator's system.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: TT_EFORBIDDEN, or TT_ETOOLARGE if the arena is full. */
#ifndef API_ADMISSION_PLUGINS_INFRA_FINALIZER_H
#define API_ADMISSION_PLUGINS_INFRA_FINALIZER_H

#include "api/admission/context.h"

struct admission_finalizer {
    const char *name;
    const char *purpose;           /* for the error message, such as "deletes the machine" */
    struct tt_object_ref resource; /* a removal requires permission to update it */
};

/* Keeps the finalizer unless the writer may remove it. Restores it before the deletion, so that a
 * manifest can replace the object, and rejects the update during the deletion. */
int admission_keep_finalizer(struct tt_admission *admission, struct tt_object *object,
                             const struct tt_object *old,
                             const struct admission_finalizer *finalizer,
                             struct tt_err *err) TT_MUST_USE;

#endif
