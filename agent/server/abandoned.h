/* Counts the exec and attach sessions that the runtime retains after their clients have left.
 *
 * containerd does not cancel a session when its connection ends, but it closes its socket when it
 * releases the session. The agent therefore half-closes the connection and waits (ADR 0785).
 * An attach whose socket cannot show the release counts until its container exits (ADR 0789).
 *
 * Ownership: an abandoned session frees itself.
 * Thread: the loop thread.
 * Errors: none. */
#ifndef AGENT_SERVER_ABANDONED_H
#define AGENT_SERVER_ABANDONED_H

#include "agent/pod/sync.h"
#include "base/loop.h"
#include "base/queue.h"
#include "base/share.h"

/* Holds `share` until the runtime closes the half-closed socket `fd`. Takes ownership of both. The
 * session is in `list` during that time. `attached_id` is the container of an attach, whose `fd`
 * may be -1, or NULL for an exec, which is held for at most a minute. */
void abandoned_add(struct tt_list *list, struct tt_loop *loop, int fd, struct tt_share *share,
                   const char *attached_id);
/* Releases the attach sessions that have neither a socket nor a running container. */
void abandoned_prune(struct tt_list *list, const struct sync *sync);
/* Closes the sockets of all sessions in `list`, and releases their shares before it returns. */
void abandoned_clear(struct tt_list *list);

#endif
