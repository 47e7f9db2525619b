/* Name resolution runs on a thread that cannot always be stopped, so a cancelled dial stays
 * allocated until its callback arrives. The socket's owner does not have to wait for that. */
#include "lib/curl/dial.h"

#include <stdatomic.h>
#include <stdio.h>

#include "base/map.h"
#include "base/mem.h"
#include "base/networks.h"
#include "base/work.h"
#include "lib/tls/address.h"

enum { HOST_SIZE = 256, PORT_SIZE = 16 };
enum { TENANTS_MAX = 128 };                   /* with lookups; bounds the total of threads */
enum { THREADS_MAX = 4, LOOKUPS_MAX = 4096 }; /* per tenant */

struct tt_dial_resolver {
    struct tt_map *queues; /* owned; tenant to struct lookup_queue */
};

/* Exists while a tenant has lookups. */
struct lookup_queue {
    struct tt_dial_resolver *resolver; /* borrowed */
    struct tt_str tenant;              /* borrowed from the map */
    struct tt_pool *pool;              /* owned */
    uv_async_t anchor;                 /* never sent; keeps the loop alive for the responses */
    size_t count;                      /* lookups, including cancelled ones */
};

struct tt_dial {
    struct tt_dial_request request; /* its strings are cleared after the start */
    char host[HOST_SIZE], port[PORT_SIZE];
    uv_getaddrinfo_t resolve;   /* runs first if the host is a name, without a resolver */
    struct lookup_queue *queue; /* with a resolver, like the next three */
    struct tt_work lookup;
    int status; /* of getaddrinfo */
    struct addrinfo *found;
    uv_connect_t connect;
    char *networks;           /* owned; may be NULL */
    atomic_bool is_cancelled; /* suppresses `done` */
};

static void end(struct tt_dial *dial, int code, const struct tt_err *err)
{
    const struct tt_dial_request request = dial->request;
    bool is_awaited = !dial->is_cancelled;
    tt_free(dial->networks);
    tt_free(dial);
    if (is_awaited) {
        request.done(request.ctx, code, err);
    }
}

static void connected(uv_connect_t *connect, int status)
{
    struct tt_err err;
    tt_err_init(&err);
    end(connect->data, status < 0 ? TT_FAIL_UV(&err, status, "cannot connect") : TT_OK, &err);
}

static int connect_to(struct tt_dial *dial, const struct sockaddr *address, struct tt_err *err)
{
    if (tt_address_is_metadata(address)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "link-local and metadata addresses are not allowed");
    }
    if (!tt_networks_contain(dial->networks, address)) {
        return TT_FAIL(err, TT_EFORBIDDEN, TT_NETWORKS_REJECTION);
    }
    dial->connect.data = dial;
    int r = uv_tcp_connect(&dial->connect, dial->request.socket, address, connected);
    return r < 0 ? TT_FAIL_UV(err, r, "cannot connect") : TT_OK;
}

/* Continues after a lookup, and frees `found`. `failure` is NULL if the lookup succeeded. */
static void resolved(struct tt_dial *dial, const char *failure, struct addrinfo *found)
{
    struct tt_err err;
    tt_err_init(&err);
    int r = TT_OK;
    if (failure != NULL) {
        r = TT_FAIL(&err, TT_EUNAVAILABLE, "cannot resolve the host name: %s", failure);
    } else if (!dial->is_cancelled) {
        r = connect_to(dial, found->ai_addr, &err);
    }
    uv_freeaddrinfo(found);
    if (r != TT_OK || dial->is_cancelled) {
        end(dial, r, &err);
    }
}

static void resolved_by_uv(uv_getaddrinfo_t *resolve, int status, struct addrinfo *found)
{
    resolved(resolve->data, status < 0 ? uv_strerror(status) : NULL, found);
}

/* ---- lookups of tenants ---- */

struct tt_dial_resolver *tt_dial_resolver_new(void)
{
    struct tt_dial_resolver *resolver = TT_NEW(struct tt_dial_resolver);
    resolver->queues = tt_map_new(TENANTS_MAX, NULL);
    return resolver;
}

void tt_dial_resolver_free(struct tt_dial_resolver *resolver)
{
    if (resolver != NULL) {
        TT_ASSERT(tt_map_count(resolver->queues) == 0);
        tt_map_free(resolver->queues);
        tt_free(resolver);
    }
}

static void queue_closed(uv_handle_t *handle)
{
    tt_free(handle->data);
}

/* Returns the tenant's queue, which it creates if necessary, or NULL if there are too many. */
static struct lookup_queue *queue_of(struct tt_dial_resolver *resolver, struct tt_loop *loop,
                                     struct tt_str tenant)
{
    struct lookup_queue *queue = tt_map_get(resolver->queues, tenant);
    if (queue != NULL) {
        return queue;
    }
    queue = TT_NEW(struct lookup_queue);
    if (tt_map_set(resolver->queues, tenant, queue, NULL) != TT_OK) {
        tt_free(queue);
        return NULL;
    }
    int r = uv_async_init(tt_loop_uv(loop), &queue->anchor, NULL);
    TT_ASSERT(r == 0); /* the loop already has the descriptor that async handles share */
    queue->anchor.data = queue;
    queue->resolver = resolver;
    queue->tenant = tt_map_key(resolver->queues, tenant);
    queue->pool = tt_pool_new(THREADS_MAX, 0, LOOKUPS_MAX);
    return queue;
}

static void run_lookup(struct tt_work *work)
{
    struct tt_dial *dial = TT_CONTAINER_OF(work, struct tt_dial, lookup);
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    if (!dial->is_cancelled) {
        dial->status = getaddrinfo(dial->host, dial->port, &hints, &dial->found);
    }
}

/* Counts a lookup as ended, and frees the queue after its last one. */
static void leave_queue(struct lookup_queue *queue)
{
    if (--queue->count == 0) {
        tt_pool_free(queue->pool); /* its threads are idle */
        (void)tt_map_remove(queue->resolver->queues, queue->tenant);
        uv_close((uv_handle_t *)&queue->anchor, queue_closed);
    }
}

static void lookup_done(struct tt_work *work)
{
    struct tt_dial *dial = TT_CONTAINER_OF(work, struct tt_dial, lookup);
    leave_queue(dial->queue);
    resolved(dial, dial->status != 0 ? gai_strerror(dial->status) : NULL, dial->found);
}

static int start_lookup(struct tt_dial *dial, struct tt_loop *loop, struct tt_err *err)
{
    dial->queue = queue_of(dial->request.resolver, loop, dial->request.tenant);
    if (dial->queue == NULL || dial->queue->count == LOOKUPS_MAX) {
        return TT_FAIL(err, TT_EBUSY, "too many host names are being resolved");
    }
    dial->queue->count++;
    dial->lookup =
        (struct tt_work){.work = run_lookup, .done = lookup_done, .reply = tt_loop_mailbox(loop)};
    if (tt_pool_submit(dial->queue->pool, &dial->lookup) != TT_OK) {
        leave_queue(dial->queue);
        return TT_FAIL(err, TT_EBUSY, "cannot create a thread to resolve the host name");
    }
    return TT_OK;
}

/* ---- starting ---- */

/* Splits HOST, HOST:PORT, [V6]:PORT or a bare IPv6 address. The port defaults to `fallback`. */
static void split_server(struct tt_str server, uint16_t fallback, char host[HOST_SIZE],
                         char port[PORT_SIZE])
{
    ptrdiff_t colon = tt_str_find(server, ':');
    struct tt_str name = server, number = TT_STR_NONE;
    if (tt_str_starts(server, TT_STR("["))) {
        ptrdiff_t end = tt_str_find(server, ']');
        name = tt_str_skip(tt_str_head(server, end > 0 ? (size_t)end : server.len), 1);
        number = tt_str_skip(server, end > 0 ? (size_t)end + 2 : server.len);
    } else if (colon >= 0 && tt_str_find(tt_str_skip(server, (size_t)colon + 1), ':') < 0) {
        name = tt_str_head(server, (size_t)colon);
        number = tt_str_skip(server, (size_t)colon + 1);
    }
    /* A truncated name fails to resolve. */
    (void)snprintf(host, HOST_SIZE, "%.*s", TT_STR_ARG(name));
    (void)snprintf(port, PORT_SIZE, "%u", fallback);
    if (number.len > 0) {
        (void)snprintf(port, PORT_SIZE, "%.*s", TT_STR_ARG(number));
    }
}

static int begin(struct tt_dial *dial, struct tt_loop *loop, struct tt_err *err)
{
    char *host = dial->host, *port = dial->port;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    struct sockaddr_storage address;
    uint64_t number = 0;
    split_server(dial->request.server, dial->request.port, host, port);
    if (!tt_str_to_u64(tt_str_c(port), &number) || number == 0 || number > UINT16_MAX) {
        return TT_FAIL(err, TT_EINVALID, "the server must be written as HOST:PORT");
    }
    if (tt_address_parse(host, (uint16_t)number, &address)) {
        /* No DNS lookup is needed. */
        return connect_to(dial, (const struct sockaddr *)&address, err);
    }
    if (dial->request.resolver != NULL) {
        return start_lookup(dial, loop, err);
    }
    dial->resolve.data = dial;
    int r = uv_getaddrinfo(tt_loop_uv(loop), &dial->resolve, resolved_by_uv, host, port, &hints);
    return r < 0 ? TT_FAIL_UV(err, r, "cannot resolve the host name") : TT_OK;
}

int tt_dial_start(struct tt_loop *loop, const struct tt_dial_request *request,
                  struct tt_dial **ret_dial, struct tt_err *err)
{
    struct tt_dial *dial = TT_NEW(struct tt_dial);
    dial->request = *request;
    dial->networks = request->networks != NULL ? tt_xstrdup(request->networks) : NULL;
    int r = begin(dial, loop, err);
    dial->request.server = dial->request.tenant =
        TT_STR_NONE; /* the caller's strings may be freed */
    if (r != TT_OK) {
        tt_free(dial->networks);
        tt_free(dial);
        return r;
    }
    *ret_dial = dial;
    return TT_OK;
}

void tt_dial_cancel(struct tt_dial *dial)
{
    dial->is_cancelled = true;
    /* uv_cancel fails if the lookup has started or finished; the callback still runs. */
    (void)uv_cancel((uv_req_t *)&dial->resolve);
}
