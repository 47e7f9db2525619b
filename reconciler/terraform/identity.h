/* Detects a refresh that may have read another resource. Many types are read by name, so a provider
 * with another account or endpoint can find a resource that is not the object's (ADR 0763).
 *
 * Ownership: arguments are borrowed, and the result points into them or is static.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_TERRAFORM_IDENTITY_H
#define RECONCILER_TERRAFORM_IDENTITY_H

#include "lib/json/json.h"

/* The error of an operation that stopped at such a resource. No other failure has this code. */
#define TF_EMISMATCH TT_ENOTACCEPTABLE

/* Returns the name of an attribute that suggests that the states `prior` and `refreshed` describe
 * different resources, or "". A globally unique ID is decisive. Without one, returns an attribute
 * that the refresh changed and that `planned` would overwrite. Each state may be NULL. */
struct tt_str tf_identity_mismatch(yyjson_mut_val *prior, yyjson_mut_val *refreshed,
                                   yyjson_mut_val *planned);

#endif
