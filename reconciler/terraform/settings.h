/* Converts between a user's arguments and a provider's complete values. The rules are from
 * Terraform's resource-instance-change-lifecycle.md.
 *
 * Ownership: results are allocated in the document.
 * Thread: one per document.
 * Errors: TT_EINVALID, naming the invalid field. */
#ifndef RECONCILER_TERRAFORM_SETTINGS_H
#define RECONCILER_TERRAFORM_SETTINGS_H

#include "reconciler/terraform/value.h"

/* Builds the complete Terraform configuration value of `type` from the user's arguments `given`
 * (may be NULL) into *ret_value. Missing fields become null or empty blocks. Strings, numbers and
 * booleans are converted as in Terraform. Returns TT_EINVALID for an unknown, read-only or wrongly
 * typed argument, but not for a missing required one. */
int tf_settings(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *given,
                yyjson_mut_val **ret_value, struct tt_err *err) TT_MUST_USE;
/* Returns Terraform's proposed new state, the input of a plan: `settings` (from tf_settings), with
 * unset computed attributes taken from the state `prior`, which is NULL for a new resource. Returns
 * NULL if the arena is full, or if a set of blocks has too many items to match them. */
yyjson_mut_val *tf_propose(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *prior,
                           yyjson_mut_val *settings);
/* Returns a copy of `value` for display, without the sensitive and null attributes of its blocks
 * and nested attributes. Unwraps a dynamic value from {type, value}. Collections and objects of
 * plain types are copied unchanged. Returns NULL if the arena is full. */
yyjson_mut_val *tf_redact(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value);
/* Returns a copy of `value` that includes its sensitive attributes, without the null attributes of
 * its blocks and nested attributes. Unwraps a dynamic value from {type, value}. Returns NULL if the
 * arena is full. */
yyjson_mut_val *tf_reveal(yyjson_mut_doc *doc, const struct tf_type *type, yyjson_mut_val *value);

#endif
