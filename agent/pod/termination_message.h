/* Reads a container's termination message from its message file or the end of its log.
 * Source: Kubernetes API, terminationMessagePath.
 *
 * Ownership: the caller frees the result with tt_free.
 * Thread: any; reads only a few kilobytes.
 * Errors: none; an unreadable file yields no message. */
#ifndef AGENT_POD_TERMINATION_MESSAGE_H
#define AGENT_POD_TERMINATION_MESSAGE_H

#include "base/str.h"

/* Returns the last 4 KiB of `file`, with NUL bytes and invalid UTF-8 replaced by '?'. If the file
 * is empty or unreadable, returns the last 80 lines (at most 2 KiB) of the container log at `log`
 * instead. Either path may be NULL. Returns NULL if there is no message; the caller frees the
 * result. */
char *termination_message_read(const char *file, const char *log);

#endif
