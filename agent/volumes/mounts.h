/* Where a container sees files of its node: volumes, parts of them, and files made for it alone.
 *
 *   mounts_plan (on the loop) → mounts_apply (on a pool thread) → the container
 * A part of a volume (subPath) is looked up below the volume by the kernel, so that no link in it
 * leads out, and bound to a place of its own: what was looked at is what is mounted, whatever the
 * pod's other containers do meanwhile. Those places lie in ROOT/pods/UID/parts.
 * Ownership: all in the arena. Thread: as above; remove on a pool thread. Errors: TT_EBADREQUEST a
 * mount that makes no sense · TT_ENOTFOUND a part that is not there · TT_ETOOLARGE · TT_EIO …. */
#ifndef AGENT_VOLUMES_MOUNTS_H
#define AGENT_VOLUMES_MOUNTS_H

#include "agent/volumes/volumes.h"

struct mount_part {       /* made before its container */
    const char *target;   /* path that the container's mount leads to */
    const char *volume;   /* directory of the volume; NULL: target is a file with text */
    const char *sub_path; /* below volume */
    bool is_made;         /* the directory is made when it is missing */
    struct tt_str text;   /* of a file: written anew; none: it is left as it is */
};
struct mount_parts {
    const char *directory;    /* of all targets */
    struct mount_part *parts; /* in the order of the spec */
    size_t count;             /* at most the container's mounts, and two */
};

/* Sets config->mounts and config->message_path; config->env is there. */
int mounts_plan(const char *root, const struct env_context *context, struct tt_arena *arena,
                struct rt_container_config *config, struct mount_parts *ret_parts,
                struct tt_err *err) TT_MUST_USE;
int mounts_apply(const struct mount_parts *parts, struct tt_err *err) TT_MUST_USE;
/* Unbinds and removes what was made for a pod; absent is fine. Never touches a volume's files. */
int mounts_remove(const char *root, const char *uid, struct tt_err *err) TT_MUST_USE;
/* File that a container leaves its last words in. */
int mounts_message_path(const char *root, const char *uid, const char *container, uint32_t attempt,
                        char out[VOLUMES_PATH_SIZE], struct tt_err *err) TT_MUST_USE;

#endif
