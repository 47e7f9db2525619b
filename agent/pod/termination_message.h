/* Reads a container's termination message from its message file or the end of its log.
 * Source: Kubernetes API, terminationMessagePath.
 *
 * Ownership: the caller frees the result with tt_free.
 * Thread: any; reads only a few kilobytes.
 * Errors: none; an unreadable file yields no message. */
#ifndef AGENT_POD_TERMINATION_MESSAGE_H
#define AGENT_POD_TERMINATION_MESSAGE_H

#include "base/str.h"

/* Returns the message in `file` as valid UTF-8 of at most 4 KiB, or NULL if there is none. Falls
 * back to the end of `log` if the file is empty and `log` is not NULL. */
char *termination_message_read(const char *file, const char *log);

#endif
