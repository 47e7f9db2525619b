/* Selects the Provider for a resource of a Terraform state. Performs no I/O.
 *
 * A state identifies a provider configuration but not its region or account, so only names can
 * relate it to a Provider. With the wrong Provider, a refresh would not find the resource and tutti
 * would create it again, so an ambiguous name selects nothing.
 *
 * Ownership: results are borrowed from `providers`.
 * Thread: any.
 * Errors: none. */
#ifndef CTL_STACK_IMPORT_PROVIDER_H
#define CTL_STACK_IMPORT_PROVIDER_H

#include "ctl/stack/terraform_state.h"

/* Returns the name of the Provider for `resource`, one of the resources of `state`, or "" if there
 * is none. The candidates are the objects in the array `providers` that list the resource's type
 * and are not named after another configuration. In order of preference, the result is:
 * 1. the candidate with the configuration's full name;
 * 2. the candidate named after its alias or, for the default configuration, after the plugin;
 * 3. the only candidate, if the configuration is the plugin's default or only one. */
struct tt_str ctl_import_select_provider(const struct ctl_tf_state *state,
                                         const struct ctl_tf_resource *resource,
                                         yyjson_val *providers);

#endif
