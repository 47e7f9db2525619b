/* How a pod's image is fetched: when, and who the runtime says it is, from the pod's
 * imagePullSecrets.
 *
 * Ownership: name and password live in the arena, which is marked to be overwritten. Thread: that
 * of the loop. Errors: TT_EBUSY a Secret is not known yet; one that is missing or malformed is
 * passed over, as the image may be public. Source: Kubernetes API, Secret; the config.json of
 * Docker. */
#ifndef AGENT_RUNTIME_PULL_SECRETS_H
#define AGENT_RUNTIME_PULL_SECRETS_H

#include "agent/pod/env.h"

/* ret_auth->user NULL: the pod has nothing for this image's registry. */
int pull_secrets_find(const struct env_context *context, const char *image, struct tt_arena *arena,
                      struct rt_auth *ret_auth, struct tt_err *err) TT_MUST_USE;
/* As Kubernetes: without a policy, an image named :latest or without a tag is always pulled. */
enum rt_image_policy pull_policy(const struct pod_container *container);

#endif
