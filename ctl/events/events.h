/* Helpers that the commands for Topics and Subscriptions share.
 *
 * Ownership: the caller finishes the buffer.
 * Thread: the main thread.
 * Errors: reported through the buffer. */
#ifndef CTL_EVENTS_EVENTS_H
#define CTL_EVENTS_EVENTS_H

#include "ctl/common/session.h"

/* Initializes `path` with the API path of a subresource of a Topic or Subscription in the session's
 * namespace. `singular` is "topic" or "subscription", and `word` is NAME or TYPE/NAME, such as
 * "topic/orders". */
void ctl_subresource_path(struct tt_buf *path, const struct ctl_session *session,
                          const char *singular, const char *word, const char *subresource);

#endif
