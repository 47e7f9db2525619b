/* Applies a pod's fsGroup to the directory of a PersistentVolume and, through setgid, to the files
 * that are created in it. The group 0 changes nothing.
 *
 * Ownership: arguments are borrowed.
 * Thread: any; the functions block.
 * Errors: the errno, reported with the path. */
#ifndef AGENT_VOLUMES_FS_GROUP_H
#define AGENT_VOLUMES_FS_GROUP_H

#include "base/err.h"

int fs_group_apply(const char *directory, unsigned group, struct tt_err *err) TT_MUST_USE;
/* Applies the group to a statically provisioned volume, unless a pod next to `pod_directory`
 * already has that volume. Only logs a failure, as the kubelet does (ADR 0807). */
void fs_group_apply_static(const char *directory, unsigned group, const char *pod_directory);

#endif
