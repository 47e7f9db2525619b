/* Attributes deleted files to pods by the path that they had, whatever keeps them: a socket
 * message, an io_uring, a mount or a Landlock rule. Requires ext4. See ADR 0550.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; blocks.
 * Errors: files that cannot be opened are neither counted nor truncated. */
#ifndef AGENT_EVICTION_ORPHAN_INODES_H
#define AGENT_EVICTION_ORPHAN_INODES_H

#include "agent/eviction/usage.h"

/* Adds the deleted files in each pod's directory and selected runtime directories to its `files` or
 * `layers` and to `deleted_bytes`, as far as they exceed `deleted_bytes`. Truncates the deleted
 * files that no eviction is certain to free: those of a removed pod or container, those whose path
 * exceeds PATH_MAX, and those that nothing can read anymore. */
void orphan_inodes_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan);

#endif
