/* Builds the environment of a provider process, which inherits nothing from the server.
 *
 * Ownership: results are in the arena.
 * Thread: any.
 * Errors: TT_ETOOLARGE. */
#ifndef RECONCILER_TERRAFORM_LAUNCH_H
#define RECONCILER_TERRAFORM_LAUNCH_H

#include "base/mem.h"
#include "reconciler/terraform/install/options.h"
#include "reconciler/terraform/plugin.h"

/* Sets launch->env. */
int tf_launch_prepare(const struct tt_install_options *options, struct tt_arena *arena,
                      struct tf_launch *launch, struct tt_err *err) TT_MUST_USE;

#endif
