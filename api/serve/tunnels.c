/* Limits concurrent connections to agents, in total and per client. A connection to an unreachable
 * node stays open for minutes, so repeated requests for its pods could exhaust the file descriptors
 * that the server's log and peers need. */
#include "api/serve/worker.h"

enum { CLIENT_SHARE = 2 }; /* one client gets at most half */

int api_tunnel_acquire(struct api_request *rq, struct tt_err *err)
{
    struct api_tunnels *tunnels = &rq->worker->tunnels;
    uint32_t own = 0;
    TT_ASSERT(tt_list_empty(&rq->tunnel));
    for (struct tt_list *node = tunnels->requests.next; node != &tunnels->requests;
         node = node->next) {
        const struct api_request *other = TT_CONTAINER_OF(node, struct api_request, tunnel);
        own += tt_str_eq(other->subject.actor, rq->subject.actor);
    }
    if (tunnels->count >= tunnels->max || own >= tunnels->max / CLIENT_SHARE) {
        return TT_FAIL(err, TT_EBUSY,
                       "too many sessions and pod proxy requests on this server, %u of them yours: "
                       "close some, or use another server",
                       own);
    }
    tt_list_push_back(&tunnels->requests, &rq->tunnel);
    tunnels->count++;
    return TT_OK;
}

void api_tunnel_release(struct api_request *rq)
{
    if (!tt_list_empty(&rq->tunnel)) {
        tt_list_remove(&rq->tunnel);
        rq->worker->tunnels.count--;
    }
}
