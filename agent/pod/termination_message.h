/* What a container left to say why it ended: its message file, or the end of its log.
 *
 * Ownership: the text is the caller's (tt_free). Thread: any; it reads a few kilobytes. Errors:
 * none: what cannot be read says nothing. Source: Kubernetes API, terminationMessagePath. */
#ifndef AGENT_POD_TERMINATION_MESSAGE_H
#define AGENT_POD_TERMINATION_MESSAGE_H

#include "base/str.h"

/* Valid UTF-8 of at most 4 KiB; NULL: nothing. log: read when the file is empty; NULL: not. */
char *last_words(const char *file, const char *log);

#endif
