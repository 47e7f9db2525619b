/* Decides when the agent removes the pods that a list from the servers omits. The list of a
 * restored cluster lacks the pods that were created after the backup, so they are kept until the
 * operator ends the pause (docs/adr/0496).
 *
 * Ownership: the caller owns the struct, which must outlive the client's requests.
 * Thread: the loop thread.
 * Errors: logged and retried; the pods are kept in the meantime. */
#ifndef AGENT_ORPHANS_H
#define AGENT_ORPHANS_H

#include "agent/node.h"
#include "api/client/informer.h"

struct orphans {
    struct tt_api_client *client; /* borrowed, as are the next two; set by the caller */
    struct sync *sync;
    struct node *node;
    bool is_pending;    /* the latest list is not known to be complete */
    bool is_requesting; /* a request for the pause is in flight */
    bool is_outdated;   /* that request predates the latest list */
};

/* Suspends the pods that `pods`, which has just completed a list, does not contain. Starts removing
 * them once the servers report that the cluster is not paused. */
void orphans_listed(struct orphans *orphans, struct tt_informer *pods);
/* Repeats the request for the pause while a list is pending. Call about once a second. */
void orphans_tick(struct orphans *orphans);
/* Stops using the sync loop and the node. Call it before closing them. */
void orphans_stop(struct orphans *orphans);

#endif
