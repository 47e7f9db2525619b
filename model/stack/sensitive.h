/* Sensitive values in a Stack: the attributes that a Terraform provider marks as sensitive.
 *
 * They are not in the object's status. The Terraform effector stores them encrypted with the
 * resource's state, and they are decrypted only for a field that may hold secrets (ADR 0359).
 *
 * Ownership: results are allocated in the world's arena.
 * Thread: the arena's.
 * Errors: as documented per function. */
#ifndef MODEL_STACK_SENSITIVE_H
#define MODEL_STACK_SENSITIVE_H

#include "model/stack/change.h"

/* Reports whether `path` is at or below a status field whose schema has the format "password".
 * Returns false unless `kind` is in the group terraform.tutti.dev. */
bool tt_path_is_sensitive(const struct tt_kind *kind, struct tt_str path);
/* Replaces *root, the stored or planned object of the Stack's resource `ref`, with a copy whose
 * status.attributes includes the sensitive attributes. Leaves it unchanged if it has none, or if
 * the user of a plan may not read Secrets. Returns TT_EUNAVAILABLE if decryption fails. */
int tt_sensitive_reveal(const struct tt_stack_world *world, const struct tt_object_ref *ref,
                        yyjson_val **root, struct tt_err *err) TT_MUST_USE;

#endif
