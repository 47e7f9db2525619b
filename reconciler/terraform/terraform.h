/* Terraform's providers: their resources and data sources as objects. README.md tells how.
 *
 * The effector, class "terraform", does what the two controllers want. Its requests have
 * `provider` {program, sha256, configuration, secrets} and `do`:
 *
 *   describe   the types that it names → definitions, as many CustomResourceDefinitions as
 *              fit, and `problem`: the first thing that is wrong with the Provider
 *   look       a resource: type, namespace, arguments, argumentSecrets, import, importSecret and
 *              the `state` of the last result → state, attributes, action (what is still to be
 *              done), changes; and the arguments that something imported must have had, if the
 *              request has none
 *   apply      the same, and it is done; `again`: although it may be there already
 *   delete     the same without arguments
 *   read       a data source → attributes
 *   foresee    as look, for a plan: {action, why}; nothing is remembered
 *
 * An error can come with a result: then it was done in part. TT_ETIMEOUT: nobody knows whether.
 * Ownership: as all effectors. Thread: the dispatcher's loop. Errors: told in results. */
#ifndef RECONCILER_TERRAFORM_TERRAFORM_H
#define RECONCILER_TERRAFORM_TERRAFORM_H

#include "reconciler/engine/domain.h"
#include "reconciler/engine/effects/effector.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_terraform_domain; /* defined in domain.c */

/* Runs the provider executables in env->providers_dir. */
struct tt_effector *tt_terraform_effector_new(const char *class, const struct tt_domain_env *env);

/* Provider: has its program describe itself, and keeps the definitions of the kinds it is to have.
 */
struct tt_controller *tt_provider_controller_new(void);
/* Objects of these kinds: what they stand for is made, looked at, repaired and deleted. */
struct tt_controller *tt_resource_controller_new(void);

#endif
