/* Derives the arguments of an imported resource from its state.
 *
 * A state is rarely a valid configuration: providers store zero values for unset arguments, and
 * fill in arguments that exclude each other. Schemas do not describe these rules, so a first guess
 * is corrected with the provider's validation errors and plans. Each argument only moves forward
 * through `enum choice` (derive.c), which bounds the number of corrections.
 *
 * Ownership: everything is allocated in the document.
 * Thread: one per document.
 * Errors: TT_EINVALID, naming the argument; TT_ETOOLARGE. */
#ifndef RECONCILER_TERRAFORM_DERIVE_H
#define RECONCILER_TERRAFORM_DERIVE_H

#include "reconciler/terraform/settings.h"

struct tf_derivation {
    yyjson_mut_doc *doc;
    const struct tf_type *type;
    yyjson_mut_val *state;  /* of the imported resource */
    yyjson_mut_val *given;  /* arguments from Secrets, which are never derived */
    unsigned char *choices; /* one per field of `type`; initially zero */
};

/* Builds the current guess in *ret_derived, without the given arguments. Returns TT_EINVALID if it
 * needs a sensitive value, because a spec cannot store it. */
int tf_derive_arguments(const struct tf_derivation *derivation, yyjson_mut_val **ret_derived,
                        struct tt_err *err) TT_MUST_USE;
/* Corrects the guess after the provider has rejected it: drops or restores one argument that the
 * error diagnostics name, or else drops all computed arguments. Returns false if no correction is
 * left; otherwise call tf_derive_arguments again. */
bool tf_derive_after_errors(struct tf_derivation *derivation,
                            Tutti__Tfplugin__Diagnostic *const *diagnostics, size_t count);
/* Corrects the guess so that the `planned` state equals the imported one, and sets *ret_is_changed
 * if it did. Returns TT_EINVALID if no correction is left and the plan changes a value that the
 * provider does not accept as an argument. Ignores unknown values and `timeouts`. */
int tf_derive_after_plan(struct tf_derivation *derivation, yyjson_mut_val *planned,
                         bool *ret_is_changed, struct tt_err *err) TT_MUST_USE;

#endif
