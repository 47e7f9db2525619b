/* Waits for applied Providers, so that the objects after them can use their kinds.
 *
 * Ownership: arguments are borrowed.
 * Thread: one at a time.
 * Errors: printed as warnings, because the other objects may not depend on the Provider. */
#ifndef CTL_OBJECTS_PROVIDER_WAIT_H
#define CTL_OBJECTS_PROVIDER_WAIT_H

#include "ctl/common/manifest.h"
#include "ctl/common/session.h"

/* Waits until each Provider in the manifest is ready or has failed, or until the monotonic time
 * `deadline_ms`. */
void ctl_providers_wait(struct ctl_session *session, const struct ctl_manifest *manifest,
                        uint64_t deadline_ms);

#endif
