/* Removes the arguments that a provider rejects from an object that `tuttictl import` generates.
 * A Terraform state has zero values for unset arguments, and computed values that exclude each
 * other.
 *
 * Ownership: the object is edited in place.
 * Thread: the command's.
 * Errors: none; `tuttictl plan` reports what remains wrong. */
#ifndef CTL_STACK_IMPORT_ARGUMENTS_H
#define CTL_STACK_IMPORT_ARGUMENTS_H

#include "ctl/common/session.h"
#include "lib/json/json.h"

/* Repeatedly plans the creation of `object`, which changes nothing in the cluster, and removes from
 * spec.arguments the rejected top-level arguments that are 0 or false or that conflict with
 * another. Returns false only if the plan request failed or the provider could not preview the
 * creation, so true does not mean that the arguments are valid. */
bool ctl_import_correct_arguments(struct ctl_session *session, yyjson_mut_val *object);

#endif
