/* The state from which node_window.c sizes the messages to one follower.
 *
 * Ownership: part of struct node_peer.
 * Thread: as in node.h.
 * Errors: none. */
#ifndef RAFT_NODE_NODE_WINDOW_H
#define RAFT_NODE_NODE_WINDOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct node_window {
    uint64_t sent_first;  /* first index of the entries that the follower was last sent */
    size_t entry_size;    /* average size of those entries, in bytes */
    uint64_t probe_first; /* index of the last large entry that was sent as a probe */
    uint64_t probe_ms;    /* time of that probe */
    bool was_unreachable; /* the follower was not responding at that time */
    uint64_t matched;     /* the follower's match index at progress_ms */
    uint64_t progress_ms; /* last time at which it advanced, was up to date or was silent */
};

#endif
