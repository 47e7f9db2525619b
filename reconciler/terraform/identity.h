/* Detects a refresh that may have read another resource. Many types are read by name, so a provider
 * with another account or endpoint can find a resource that is not the object's (ADR 0763), and any
 * provider can find one that another object has created with the same name (ADR 0833).
 *
 * Ownership: arguments are borrowed, and the result points into them or is static.
 * Thread: any.
 * Errors: none. */
#ifndef RECONCILER_TERRAFORM_IDENTITY_H
#define RECONCILER_TERRAFORM_IDENTITY_H

#include "reconciler/terraform/type.h"

/* The error of an operation that stopped at such a resource. No other failure has this code. */
#define TF_EMISMATCH TT_ENOTACCEPTABLE

/* Returns the name of an attribute that suggests that the states `prior` and `refreshed` describe
 * different resources, or "". A globally unique ID is decisive. Without one, returns an attribute
 * that the refresh changed and that `planned` would overwrite. Each state may be NULL. */
struct tt_str tf_identity_mismatch(yyjson_mut_val *prior, yyjson_mut_val *refreshed,
                                   yyjson_mut_val *planned);

/* Returns the ID of the resource with this `state`, which need not be unique. Returns "" if it has
 * none, or if the type is logical: it exists only in the state. */
struct tt_str tf_identity_id(struct tt_str type_name, yyjson_mut_val *state);
/* Reports whether the attribute identifies a resource, or the scope in which its ID is unique. */
bool tf_identity_has_attribute(struct tt_str name);

struct tf_read {
    const struct tf_type *type;
    yyjson_mut_val *prior;     /* the state before the read */
    yyjson_mut_val *refreshed; /* the state after it */
    bool was_missing;          /* the previous read did not find the resource */
};
/* Reports whether `read` has found the resource whose state is `other`, which may be NULL.
 * `is_same_provider` means that `other` was created with the same Provider settings. */
bool tf_identity_matches(const struct tf_read *read, yyjson_mut_val *other, bool is_same_provider);

#endif
