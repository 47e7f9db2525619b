/* Handles the requests of pod sync steps on the network thread. */
#include "agent/network/network_internal.h"
#include "agent/network/services.h"
#include "base/log.h"

enum {
    VARIABLES_SIZE_MAX = 1 << 20, /* SERVICES_VARIABLES_MAX short lines */
    SLOW_REQUEST_MS = 10000
};

static void request_closed(struct tt_timer *timer)
{
    struct network_request *request = TT_CONTAINER_OF(timer, struct network_request, wait);
    request->done(request);
}

static void request_is_slow(struct tt_timer *timer)
{
    (void)timer;
    TT_LOG(TT_LOG_WARN, "network", "a pod is still waiting for the network thread's service table");
}

static void finish_request(struct tt_msg *msg)
{
    struct network_request *request = TT_CONTAINER_OF(msg, struct network_request, msg);
    tt_timer_close(&request->wait, request_closed);
}

static void respond(struct network_request *request)
{
    request->msg.run = finish_request;
    int r = tt_mailbox_post_response(tt_loop_mailbox(request->loop), &request->msg);
    TT_ASSERT(r == TT_OK); /* the timer keeps that loop alive */
}

static void handle_get_env(struct tt_msg *msg)
{
    struct network_request *request = TT_CONTAINER_OF(msg, struct network_request, msg);
    const struct network *network = request->network;
    request->is_complete = network->synced_count == INFORMERS;
    request->omitted =
        services_variables(network->services, tt_str_c(request->namespace), &request->variables);
    respond(request);
}

void network_complete_drained(struct network *network, bool is_tick)
{
    struct tt_list *next;
    for (struct tt_list *node = network->draining.next; node != &network->draining; node = next) {
        struct network_request *request = TT_CONTAINER_OF(node, struct network_request, link);
        bool is_late = is_tick && request->is_old;
        next = node->next;
        request->is_old = is_tick || request->is_old;
        if (is_late ||
            !services_route_to(network->services, tt_str_c(request->namespace), request->address)) {
            tt_list_remove(node);
            respond(request);
        }
    }
}

static void handle_wait_drained(struct tt_msg *msg)
{
    struct network_request *request = TT_CONTAINER_OF(msg, struct network_request, msg);
    struct network *network = request->network;
    tt_list_push_back(&network->draining, &request->link);
    if (!services_are_dirty(network->services)) {
        network_complete_drained(network, false);
    }
}

static void post_request(struct network *network, struct network_request *request,
                         void (*run)(struct tt_msg *msg))
{
    request->network = network;
    request->is_complete = false;
    request->msg.run = run;
    tt_buf_init(&request->variables, VARIABLES_SIZE_MAX);
    tt_timer_init(&request->wait, request->loop, request_is_slow);
    tt_timer_start(&request->wait, SLOW_REQUEST_MS, SLOW_REQUEST_MS);
    if (tt_loop_post(network->loop, &request->msg) != TT_OK) {
        finish_request(&request->msg); /* mailbox full: return an empty result */
    }
}

void network_get_env(struct network *network, struct network_request *request)
{
    post_request(network, request, handle_get_env);
}

void network_wait_drained(struct network *network, struct network_request *request)
{
    post_request(network, request, handle_wait_drained);
}

struct collection {
    struct tt_msg msg;       /* freed on the network loop */
    struct network *network; /* borrowed */
    char *valid;             /* owned */
    uint64_t listed_ms;
};

/* Detaches the sandbox if it has vanished. Returns true if its entry was removed. */
static bool collect(const struct collection *collection, const struct attachment *entry)
{
    const struct attachment pod = *entry; /* outlives the entry */
    struct network *network = collection->network;
    struct tt_str sandbox = tt_str_c(pod.sandbox);
    if (pod.uid[0] == '\0' || strstr(collection->valid, pod.sandbox) != NULL ||
        strstr(collection->valid, pod.uid) != NULL ||
        !attachments_check_stale(network->attachments, sandbox, collection->listed_ms)) {
        return false;
    }
    TT_LOG(TT_LOG_WARN, "network", "releasing the address and host ports of a vanished sandbox",
           TT_F_C("name", pod.name));
    return network_detach(network, sandbox, NULL) == TT_OK; /* a later list retries */
}

static void handle_collect(struct tt_msg *msg)
{
    struct collection *collection = TT_CONTAINER_OF(msg, struct collection, msg);
    const struct network *network = collection->network;
    const struct attachment *pod;
    size_t cursor = 0;
    while (network->is_listening &&
           (pod = attachments_next(network->attachments, &cursor)) != NULL) {
        if (collect(collection, pod)) {
            cursor = 0;
        }
    }
    tt_free(collection->valid);
    tt_free(collection);
}

void network_collect(struct network *network, struct tt_str valid, uint64_t listed_ms)
{
    struct collection *collection = TT_NEW(struct collection);
    collection->msg.run = handle_collect;
    collection->network = network;
    collection->valid = tt_xstrndup(valid.ptr, valid.len);
    collection->listed_ms = listed_ms;
    if (tt_loop_post(network->loop, &collection->msg) != TT_OK) { /* the next list retries */
        tt_free(collection->valid);
        tt_free(collection);
    }
}
