/* Determines a container's image pull policy and its registry credentials from imagePullSecrets.
 * Source: Kubernetes API, Secret; Docker's config.json.
 *
 * Ownership: credentials are allocated in the arena, which is marked to be wiped.
 * Thread: the loop thread.
 * Errors: TT_EBUSY if a Secret is not fetched yet. A missing or malformed Secret is skipped, since
 * the image may be public. */
#ifndef AGENT_RUNTIME_PULL_SECRETS_H
#define AGENT_RUNTIME_PULL_SECRETS_H

#include "agent/pod/env.h"

/* Finds the registry credentials for `image` in the pod's imagePullSecrets; the longest matching
 * registry prefix wins. Succeeds with ret_auth->user NULL if none matches. Returns
 * TT_ETOOLARGE if the Secrets' registry configurations exceed 1.5 MiB in total. */
int pull_secrets_find(const struct env_context *context, const char *image, struct tt_arena *arena,
                      struct rt_auth *ret_auth, struct tt_err *err) TT_MUST_USE;
/* Returns the container's imagePullPolicy. As in Kubernetes, the default is Always for a :latest or
 * untagged image without a digest, and IfNotPresent otherwise. */
enum rt_image_policy pull_policy(const struct pod_container *container);

#endif
