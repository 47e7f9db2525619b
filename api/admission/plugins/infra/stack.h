/* Admission of a Stack whose resource graph the caller has already read.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_PLUGINS_INFRA_STACK_H
#define API_ADMISSION_PLUGINS_INFRA_STACK_H

#include "api/admission/object.h"

struct tt_stack_edit;

/* Admits the creation (`old` is NULL) or update of a Stack whose resource graph the caller has
 * already parsed into `edit`. Validates the edited resources, authorizes the Stack's ServiceAccount
 * or else the writer for every listed or removed resource, and records in `stack` which removed
 * resources are retained. Resources that are identical in `stack` and `old` may be omitted from
 * both. If admission->subject is NULL, authorizes only the use of the ServiceAccount. */
int admission_stack_edit(struct tt_admission *admission, struct tt_object *stack,
                         const struct tt_object *old, const struct tt_stack_edit *edit,
                         struct tt_err *err) TT_MUST_USE;

#endif
