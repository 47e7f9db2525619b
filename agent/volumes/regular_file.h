/* Opens files in directories where a pod or the runtime can create device nodes and FIFOs.
 *
 * Opening a device can have side effects, so the type is checked first, on an O_PATH descriptor.
 * All descriptors are non-blocking: a container's lease would otherwise block the open for 45 s.
 *
 * Ownership: the caller closes the returned descriptor.
 * Thread: any.
 * Errors: -1 with errno set, which is EINVAL if the file is not a regular file. */
#ifndef AGENT_VOLUMES_REGULAR_FILE_H
#define AGENT_VOLUMES_REGULAR_FILE_H

/* Opens a regular file like openat(2) with O_NOFOLLOW. Does not support O_EXCL. */
int regular_file_open(int directory, const char *path, int flags, unsigned mode);
/* Opens the regular file of the O_PATH descriptor `path_fd`, and closes that descriptor. Preserves
 * errno if `path_fd` is -1. */
int regular_file_reopen(int path_fd, int flags);

#endif
