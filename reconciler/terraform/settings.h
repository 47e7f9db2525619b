/* Converts between a user's arguments and a provider's complete values. The rules are from
 * Terraform's resource-instance-change-lifecycle.md.
 *
 * Ownership: results are allocated in the document.
 * Thread: one per document.
 * Errors: TT_EINVALID, naming the invalid field. */
#ifndef RECONCILER_TERRAFORM_SETTINGS_H
#define RECONCILER_TERRAFORM_SETTINGS_H

#include "reconciler/terraform/value.h"

/* Builds the complete configuration value of a type. Fields missing from `given` (may be NULL)
 * become null or empty blocks. Strings, numbers and booleans are converted as in Terraform. */
int tf_settings(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *given,
                yyjson_mut_val **ret_value, struct tt_err *err) TT_MUST_USE;
/* Derives arguments from `state`: adds each non-computed attribute that the object `given` lacks.
 * Sensitive values cannot be stored in a spec, so TT_EINVALID names one that `given` lacks. */
int tf_settings_derive(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *state,
                       yyjson_mut_val *given, struct tt_err *err) TT_MUST_USE;
/* Returns the proposed new state: the configuration, with unset computed attributes taken from
 * `prior` (null for a new resource). Returns NULL if the arena is full. */
yyjson_mut_val *tf_propose(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *prior,
                           yyjson_mut_val *settings);
/* Returns a copy of the value without sensitive attributes, or NULL if the arena is full. */
yyjson_mut_val *tf_redact(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value);

#endif
