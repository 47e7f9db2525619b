/* Attributes deleted files to pods by the path that they had, whatever keeps them: a socket
 * message, an io_uring or a mount. Requires ext4. See ADRs 0550 and 0551.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks.
 * Errors: files that cannot be opened are neither counted nor truncated. */
#ifndef AGENT_EVICTION_ORPHAN_INODES_H
#define AGENT_EVICTION_ORPHAN_INODES_H

#include "agent/eviction/usage.h"

/* Adds the deleted files in each pod's directory and selected runtime directories to its `files` or
 * `layers` and to `deleted_bytes`, as far as they exceed `deleted_bytes`. A file whose path
 * exceeds PATH_MAX counts as USAGE_UNMEASURED. Truncates the deleted files of this agent's removed
 * pods and containers, because no eviction is certain to free them. */
void orphan_inodes_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan);

#endif
