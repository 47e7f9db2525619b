/* Manages the resources and data sources of Terraform providers as objects. See README.md.
 *
 * The effector of class "terraform" serves both controllers. Each request has `provider` {program,
 * sha256, configuration, secrets}, or {source, version, hashes} in place of the first two, and one
 * of these values of `do`:
 *
 *   "install"   installs the newest version that matches → {source, version, hashes}
 *   "describe"  types → definitions (as many CustomResourceDefinitions as fit), `unusable`
 *               (why types have none) and `problem` (why the configuration is rejected)
 *   "look"      refreshes a resource: type, namespace, arguments, argumentSecrets, import,
 *               importSecret and the last `state` → state, attributes, action (pending),
 *               changes, warning, and derived arguments for an import without any
 *   "apply"     refreshes and applies; `again` allows repeating an unconfirmed create
 *   "delete"    deletes; takes no arguments
 *   "read"      reads a data source → attributes
 *   "preview"   refreshes for a plan (preview.c) → a plan (model/stack/provider/plan.h); nothing is
 *               stored. A "look" with a `proposal` returns the same as `plan`
 *
 * A result with attributes also has `sensitive`, the encrypted sensitive attributes, if there are
 * any, and their `sensitiveVersion`. The next request repeats both. Stacks read them from the row.
 *
 * A result with a state also has `checked` and, after a create or a rename, `claim`. See claim.c.
 *
 * An error with a result means that the change was partly applied. TT_ETIMEOUT means that the
 * outcome is unknown.
 *
 * Ownership: as for all effectors.
 * Thread: the dispatcher's loop.
 * Errors: reported in the results of effects. */
#ifndef RECONCILER_TERRAFORM_TERRAFORM_H
#define RECONCILER_TERRAFORM_TERRAFORM_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/effects/effector.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_terraform_domain; /* defined in domain.c */

/* Creates the effector that executes Terraform operations by running the provider executables in
 * env->providers_dir, or those that it downloads and installs by source into env->data_dir. */
struct tt_effector *tt_terraform_effector_new(const char *class, const struct tt_domain_env *env);

/* Creates the Provider controller, which reads a provider's schemas and maintains its
 * CustomResourceDefinitions. */
struct tt_controller *tt_provider_controller_new(void);
/* Creates the controller that creates, refreshes, repairs and deletes external resources through
 * Terraform providers. */
struct tt_controller *tt_resource_controller_new(void);

#endif
