/* Takes mounts away from a pod's directory without touching what is mounted.
 *
 * What a container mounts in a volume that it shares with the node (mountPropagation:
 * Bidirectional) stays on the node when the container is gone. A mount may carry others, which lie
 * at their own places on the node too: those stay.
 * Ownership: paths are borrowed. Thread: any; blocks. Errors: errno with the path; TT_EBUSY
 * somebody mounts again and again. */
#ifndef AGENT_VOLUMES_UNMOUNT_H
#define AGENT_VOLUMES_UNMOUNT_H

#include "base/err.h"

/* All layers that are mounted on the path itself. Nothing mounted, or no such path, is fine. */
int unmount_all_at(const char *path, struct tt_err *err) TT_MUST_USE;
/* Everything below the directory, at any depth, whoever mounted it. Absent is fine. What cannot be
 * unmounted stays: tt_dir_remove_tree says where, and does not go there. */
int unmount_all_below(const char *directory, struct tt_err *err) TT_MUST_USE;

#endif
