/* Builds the environment of a provider process, which inherits nothing from the server: the proxy
 * and the cloud identity (docs/adr/0362-give-providers-workload-identity.md).
 *
 * Ownership: results are in the arena, which must be one for secrets.
 * Thread: the dispatcher's loop.
 * Errors: TT_EUNAVAILABLE if no token can be issued; TT_ETOOLARGE. */
#ifndef RECONCILER_TERRAFORM_LAUNCH_H
#define RECONCILER_TERRAFORM_LAUNCH_H

#include "base/mem.h"
#include "reconciler/engine/effects/effector.h"
#include "reconciler/terraform/host.h"
#include "reconciler/terraform/install/options.h"
#include "reconciler/terraform/plugin.h"

struct tf_launch_source {
    const struct tt_install_options *options;
    /* Unguessable, because users can make some providers upload any file that they can name. */
    const char *token_file;
    const struct tt_effect_call *call; /* its request names the Provider's identity */
    struct tt_arena *arena;
};
/* Sets launch->env to the proxy and cloud identity variables, which disable the cloud metadata
 * services unless the Provider has hostIdentity. Issues launch->token only if it has
 * workloadIdentity. */
int tf_launch_prepare(const struct tf_launch_source *source, struct tf_launch *launch,
                      struct tt_err *err) TT_MUST_USE;

/* Sets config->needs_isolation and ns_revision, which must be zero, for its Provider and `ns`. */
void tf_launch_isolate(const struct tf_launch_source *source, struct tf_session_config *config);

#endif
