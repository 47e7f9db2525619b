/* Limits concurrent connections to agents, in total and per client. A connection to an unreachable
 * node stays open for minutes, so repeated requests for its pods could exhaust the file descriptors
 * that the server's log and peers need. */
#include "api/serve/throttle.h"
#include "api/serve/worker.h"

struct lingering {
    struct tt_list link;          /* in worker->tunnels.lingering */
    struct tt_api_worker *worker; /* held */
    struct tt_buf client;         /* from api_throttle_client */
};

int api_tunnel_acquire(struct api_request *rq, struct tt_err *err)
{
    struct api_tunnels *tunnels = &rq->worker->tunnels;
    uint32_t own = 0;
    TT_ASSERT(tt_list_empty(&rq->tunnel));
    for (struct tt_list *node = tunnels->requests.next; node != &tunnels->requests;
         node = node->next) {
        const struct api_request *other = TT_CONTAINER_OF(node, struct api_request, tunnel);
        own += tt_str_eq(api_throttle_client(other), api_throttle_client(rq));
    }
    for (struct tt_list *node = tunnels->lingering.next; node != &tunnels->lingering;
         node = node->next) {
        const struct lingering *other = TT_CONTAINER_OF(node, struct lingering, link);
        own += tt_str_eq(tt_buf_view(&other->client), api_throttle_client(rq));
    }
    /* One client gets half, a second one half of the rest, and so on. A tenant has two clients: its
     * user and its ServiceAccounts. */
    if (own >= tunnels->max - tunnels->count) {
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

void *api_tunnel_linger(struct api_request *rq)
{
    TT_ASSERT(!tt_list_empty(&rq->tunnel));
    struct lingering *lingering = TT_NEW(struct lingering);
    lingering->worker = rq->worker;
    tt_buf_init(&lingering->client, api_throttle_client(rq).len + 1);
    tt_buf_str(&lingering->client, api_throttle_client(rq));
    tt_list_remove(&rq->tunnel);
    tt_list_push_back(&rq->worker->tunnels.lingering, &lingering->link);
    api_worker_hold(rq->worker);
    return lingering;
}

void api_tunnel_closed(void *reservation)
{
    struct lingering *lingering = reservation;
    tt_list_remove(&lingering->link);
    lingering->worker->tunnels.count--;
    api_worker_release(lingering->worker);
    tt_buf_fini(&lingering->client);
    tt_free(lingering);
}
