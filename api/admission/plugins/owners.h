/* Detects new owner references. Adding an owner is a way to delete an object through garbage
 * collection, so plugins that restrict deletion must restrict it too.
 *
 * Ownership: the objects are borrowed.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_PLUGINS_OWNERS_H
#define API_ADMISSION_PLUGINS_OWNERS_H

#include "api/admission/plugin.h"

/* Reports whether `object` has owners and they differ from those of `old`. */
static inline bool admission_has_new_owners(const struct tt_object *object,
                                            const struct tt_object *old)
{
    static const char field[] = "metadata.ownerReferences";
    yyjson_mut_val *owners = tt_json_mut_get(object->root, field);
    return yyjson_mut_arr_size(owners) > 0 &&
           !tt_json_equal(owners, tt_json_mut_get(old->root, field));
}

/* Returns TT_EFORBIDDEN if a namespaced object gains a reference that blocks the deletion of a
 * cluster-scoped owner, unless the writer may modify that owner or create such objects in all
 * namespaces. `old` is NULL for a create. */
int admission_authorize_blocking(struct tt_admission *admission, const struct tt_object *object,
                                 const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Returns TT_EFORBIDDEN if an object in a namespace with tenants has a cluster-scoped owner that
 * is orphaning its dependents, with the same exceptions. Such writes could continue to add
 * dependents, or conflict with the garbage collector's. */
int admission_authorize_orphaned(struct tt_admission *admission, const struct tt_object *object,
                                 struct tt_err *err) TT_MUST_USE;

#endif
