/* Detaches mounts from a pod's directory without touching the mounted content.
 *
 * A mount that a container creates in a volume with mountPropagation: Bidirectional outlives the
 * container. A mount may also have submounts that are shared with other places on the node, and
 * those must stay mounted there.
 *
 * Ownership: paths are borrowed.
 * Thread: any; blocks.
 * Errors: errno with the path; TT_EBUSY if a path keeps being remounted. */
#ifndef AGENT_VOLUMES_UNMOUNT_H
#define AGENT_VOLUMES_UNMOUNT_H

#include "base/err.h"

/* Unmounts every mount stacked on `path`. Succeeds if there is none or the path does not exist. */
int unmount_all_at(const char *path, struct tt_err *err) TT_MUST_USE;
/* Unmounts everything under `directory`, at any depth, but not `directory` itself. Succeeds if the
 * directory does not exist. A mount that cannot be detached stays and is not reported as an
 * error. */
int unmount_all_below(const char *directory, struct tt_err *err) TT_MUST_USE;

#endif
