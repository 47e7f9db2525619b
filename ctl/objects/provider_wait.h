/* Waits for applied Providers, so that the objects after them can use their kinds.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: printed as warnings, because the other objects may not depend on the Provider. */
#ifndef CTL_OBJECTS_PROVIDER_WAIT_H
#define CTL_OBJECTS_PROVIDER_WAIT_H

#include "ctl/common/manifest.h"
#include "ctl/common/session.h"

/* Polls each Provider in the manifest until its status.observedGeneration reaches its generation,
 * or until the monotonic time `deadline_ms`. Prints a message if a condition is then False, a
 * request fails or the deadline passes. Silently skips a Provider that does not exist. */
void ctl_providers_wait(struct ctl_session *session, const struct ctl_manifest *manifest,
                        uint64_t deadline_ms);

#endif
