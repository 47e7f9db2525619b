/* Keeps a tenant from releasing quota by deleting an object without its Terraform resource (ADR
 * 0587). The controller then keeps the object's finalizer, and admission protects it.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_PLUGINS_INFRA_RETENTION_H
#define API_ADMISSION_PLUGINS_INFRA_RETENTION_H

#include "api/admission/object.h"

#define TT_TERRAFORM_FINALIZER "terraform.tutti.dev/resource"

/* Reports whether the object's namespace has tenants and a ResourceQuota on its kind's count,
 * and is not being deleted. */
bool tt_retention_is_counted(struct tt_version *version, const struct tt_object_ref *ref);
/* Checks an update of a Terraform resource. Restores the finalizer of a counted object that is not
 * being deleted, so that a manifest can replace the object. */
int admission_check_retention(struct tt_admission *admission, struct tt_object *object,
                              const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

#endif
