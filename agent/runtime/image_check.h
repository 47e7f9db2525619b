/* Checks the parts of an image that containerd processes with the node's privileges and memory
 * when it creates a container. See ADR 0571.
 * Sources: containerd's advisories CVE-2026-53488 (labels) and CVE-2026-47262 (user files).
 *
 * Ownership: arguments are borrowed.
 * Thread: any; image_check_user_files blocks.
 * Errors: TT_EBADREQUEST if no container may be created from the image; I/O errors. */
#ifndef AGENT_RUNTIME_IMAGE_CHECK_H
#define AGENT_RUNTIME_IMAGE_CHECK_H

#include "lib/json/json.h"

enum { IMAGE_USER_FILE_SIZE_MAX = 1 << 20, IMAGE_VOLUMES_MAX = 64 };

/* Checks the member `config` of an OCI image configuration, which may be NULL: it has no label that
 * containerd reserves, and at most IMAGE_VOLUMES_MAX volumes. */
int image_check_config(yyjson_val *config, struct tt_err *err) TT_MUST_USE;
/* Checks that the manifest or index `text` does not describe a checkpoint, which containerd 2.1 and
 * later would restore without the other checks. Parses it into `arena`. */
int image_check_manifest(struct tt_arena *arena, struct tt_str text,
                         struct tt_err *err) TT_MUST_USE;
/* Checks that /etc/passwd and /etc/group can resolve only to regular files of at most
 * IMAGE_USER_FILE_SIZE_MAX bytes, or to nothing. `layers` lists the directories of the image's
 * layers, separated by colons, like the option lowerdir of overlayfs. */
int image_check_user_files(struct tt_str layers, struct tt_err *err) TT_MUST_USE;

#endif
