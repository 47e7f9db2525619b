#include "raft/transport/transport.h"

#include <stdio.h>

#include "base/intmath.h"
#include "base/log.h"
#include "raft/transport/transport_internal.h"

/* Lifecycle: tt_transport_new binds on the caller's thread, and tt_transport_start starts the net
 * loop's thread. tt_transport_stop closes everything; after the last handle has closed, `stopped`
 * is posted to the core behind all deliveries. tt_transport_free joins the thread.
 * The threads communicate only by messages. The core sends peer tables and frames; frames count
 * against the mailbox limit and are dropped when it is full, as on a lossy network. The net loop
 * sends deliveries, reachability, statistics and `stopped`. These bypass the mailbox limit, because
 * receive windows and the number of peers bound them.
 * Frames sent in one turn of the core wake the net loop once and go out in one write per peer:
 * draining the mailbox only queues them, and the loop's turn hook flushes. */

enum {
    NET_MAILBOX_MAX = 16384,
    SWEEP_MS = 1000,
    HELLO_MS = 5000,
    QUEUE_SIZE_DEFAULT = 16 << 20,
    WINDOW_SIZE_DEFAULT = 4 << 20,
    USER_TIMEOUT_MS_DEFAULT = 5000,
    BACKOFF_MS_MIN_DEFAULT = 50,
    BACKOFF_MS_MAX_DEFAULT = 2000
};

/* ---- messages to the core ------------------------------------------------------------------ */

struct reach_msg {
    struct tt_msg msg;              /* to the core */
    struct tt_transport *transport; /* valid until `stopped`, which is posted later */
    uint64_t peer_id;               /* member ID */
    enum tt_transport_reach reach;  /* used only by reach_run */
};

static void reach_run(struct tt_msg *msg)
{
    struct reach_msg *notice = TT_CONTAINER_OF(msg, struct reach_msg, msg);
    const struct tt_transport_config *config = &notice->transport->config;
    config->reach(config->ctx, notice->peer_id, notice->reach);
    tt_free(notice);
}

void tt_transport_report_reach(struct tt_transport *transport, uint64_t peer_id,
                               enum tt_transport_reach reach)
{
    if (transport->config.reach == NULL) {
        return;
    }
    struct reach_msg *notice = TT_NEW(struct reach_msg);
    notice->msg.run = reach_run;
    notice->transport = transport;
    notice->peer_id = peer_id;
    notice->reach = reach;
    if (tt_mailbox_post_response(transport->config.deliver_to, &notice->msg) != 0) {
        tt_free(notice); /* the core is shutting down */
    }
}

static void mismatch_run(struct tt_msg *msg)
{
    struct reach_msg *notice = TT_CONTAINER_OF(msg, struct reach_msg, msg);
    const struct tt_transport_config *config = &notice->transport->config;
    config->incarnation_mismatch(config->ctx, notice->peer_id);
    tt_free(notice);
}

void tt_transport_report_mismatch(struct tt_transport *transport, uint64_t peer_id)
{
    struct reach_msg *notice = TT_NEW(struct reach_msg);
    notice->msg.run = mismatch_run;
    notice->transport = transport;
    notice->peer_id = peer_id;
    if (tt_mailbox_post_response(transport->config.deliver_to, &notice->msg) != 0) {
        tt_free(notice); /* the core is shutting down */
    }
}

struct removed_msg {
    struct tt_msg msg;              /* to the core */
    struct tt_transport *transport; /* valid until `stopped`, which is posted later */
    uint64_t peer_id;               /* the reporting peer */
    uint64_t index;                 /* its committed configuration that excludes this server */
};

static void removed_run(struct tt_msg *msg)
{
    struct removed_msg *notice = TT_CONTAINER_OF(msg, struct removed_msg, msg);
    const struct tt_transport_config *config = &notice->transport->config;
    config->removed(config->ctx, notice->peer_id, notice->index);
    tt_free(notice);
}

void tt_transport_report_removed(struct tt_transport *transport, uint64_t peer_id, uint64_t index)
{
    if (transport->config.removed == NULL) {
        return;
    }
    struct removed_msg *notice = TT_NEW(struct removed_msg);
    notice->msg.run = removed_run;
    notice->transport = transport;
    notice->peer_id = peer_id;
    notice->index = index;
    if (tt_mailbox_post_response(transport->config.deliver_to, &notice->msg) != 0) {
        tt_free(notice); /* the core is shutting down */
    }
}

struct superseded_msg {
    struct tt_msg msg;                  /* to the core */
    struct tt_transport *transport;     /* valid until `stopped`, which is posted later */
    char successor[TT_CLUSTER_ID_SIZE]; /* ID of the new cluster */
};

static void superseded_run(struct tt_msg *msg)
{
    struct superseded_msg *notice = TT_CONTAINER_OF(msg, struct superseded_msg, msg);
    const struct tt_transport_config *config = &notice->transport->config;
    config->superseded(config->ctx, notice->successor);
    tt_free(notice);
}

void tt_transport_report_superseded(struct tt_transport *transport, struct tt_str successor)
{
    if (transport->config.superseded == NULL) {
        return;
    }
    struct superseded_msg *notice = TT_NEW(struct superseded_msg);
    notice->msg.run = superseded_run;
    notice->transport = transport;
    (void)snprintf(notice->successor, sizeof notice->successor, "%.*s", TT_STR_ARG(successor));
    if (tt_mailbox_post_response(transport->config.deliver_to, &notice->msg) != 0) {
        tt_free(notice); /* the core is shutting down */
    }
}

struct stats_msg {
    struct tt_msg msg;               /* to the core */
    struct tt_transport *transport;  /* valid until `stopped`, which is posted later */
    struct tt_transport_stats stats; /* a copy; the core thread adds rejected_posts */
};

static void stats_run(struct tt_msg *msg)
{
    struct stats_msg *notice = TT_CONTAINER_OF(msg, struct stats_msg, msg);
    const struct tt_transport_config *config = &notice->transport->config;
    notice->stats.dropped_count += notice->transport->rejected_posts;
    config->stats(config->ctx, &notice->stats);
    tt_free(notice);
}

static void report_stats(struct tt_transport *transport)
{
    struct tt_transport_stats *stats = &transport->stats;
    struct tt_list *head = &transport->peers;
    stats->waiting_size = 0;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        const struct intake *intakes = TT_CONTAINER_OF(node, struct peer, node)->intakes;
        for (unsigned i = 0; i < CHANNEL_COUNT; i++) {
            stats->waiting_size += intakes[i].delivered_size - intakes[i].confirmed_size;
        }
    }
    if (transport->config.stats == NULL ||
        memcmp(stats, &transport->stats_reported, sizeof *stats) == 0) {
        return;
    }
    struct stats_msg *notice = TT_NEW(struct stats_msg);
    notice->msg.run = stats_run;
    notice->transport = transport;
    notice->stats = *stats;
    transport->stats_reported = *stats;
    if (tt_mailbox_post_response(transport->config.deliver_to, &notice->msg) != 0) {
        tt_free(notice); /* the core is shutting down */
    }
}

static void confirm_run(struct tt_msg *msg)
{
    struct delivery *delivery = TT_CONTAINER_OF(msg, struct delivery, msg);
    tt_transport_intake_confirm(delivery->transport, delivery->intake_serial,
                                delivery->confirm_size);
    tt_free(delivery);
}

/* Delivers a frame on the core thread. If a confirmation was requested, the same message returns to
 * the net loop. */
void tt_transport_delivery_run(struct tt_msg *msg)
{
    struct delivery *delivery = TT_CONTAINER_OF(msg, struct delivery, msg);
    struct tt_transport *transport = delivery->transport;
    transport->config.received(transport->config.ctx, delivery->peer_id, delivery->peer_name,
                               delivery->type, delivery->payload);
    delivery->payload = NULL;
    delivery->msg.run = confirm_run;
    if (delivery->confirm_size == 0 ||
        tt_mailbox_post_response(tt_loop_mailbox(transport->loop), &delivery->msg) != 0) {
        tt_free(delivery);
    }
}

struct stopped_msg {
    struct tt_msg msg;              /* to the core; the final message */
    struct tt_transport *transport; /* may be freed by `stopped` */
};

static void stopped_run(struct tt_msg *msg)
{
    struct stopped_msg *notice = TT_CONTAINER_OF(msg, struct stopped_msg, msg);
    struct tt_transport *transport = notice->transport;
    tt_free(notice);
    transport->stopped(transport->stopped_ctx); /* may free the transport */
}

void tt_transport_release(struct tt_transport *transport)
{
    TT_ASSERT(transport->pending > 0);
    if (--transport->pending > 0 || transport->stopped == NULL) {
        return;
    }
    TT_ASSERT(transport->stopping && tt_list_empty(&transport->inbounds));
    struct stopped_msg *notice = TT_NEW(struct stopped_msg);
    notice->msg.run = stopped_run;
    notice->transport = transport;
    int r = tt_mailbox_post_response(transport->config.deliver_to, &notice->msg);
    TT_ASSERT(r == 0); /* the caller must keep it open until `stopped` */
}

/* ---- messages from the core ---------------------------------------------------------------- */

struct peer *tt_transport_peer_find(struct tt_transport *transport, uint64_t id)
{
    struct tt_list *head = &transport->peers;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct peer *peer = TT_CONTAINER_OF(node, struct peer, node);
        if (peer->id == id) {
            return peer;
        }
    }
    return NULL;
}

static void send_run(struct tt_msg *msg)
{
    struct out_frame *frame = TT_CONTAINER_OF(msg, struct out_frame, msg);
    struct tt_transport *transport = frame->transport;
    struct peer *peer = tt_transport_peer_find(transport, frame->peer_id);
    if (peer == NULL || transport->stopping) {
        transport->stats.dropped_count++;
        tt_transport_frame_free(frame);
        return;
    }
    tt_transport_link_enqueue(&peer->links[frame->channel], frame);
}

void tt_transport_send(struct tt_transport *transport, uint64_t peer_id,
                       enum tt_transport_channel channel, uint8_t type,
                       struct tt_bytes *const *parts, size_t part_count)
{
    TT_ASSERT(type >= TT_TRANSPORT_TYPE_MIN && part_count <= TT_TRANSPORT_PARTS_MAX);
    struct out_frame *frame = tt_xcalloc(1, sizeof *frame + part_count * sizeof frame->parts[0]);
    frame->msg.run = send_run;
    frame->transport = transport;
    frame->peer_id = peer_id;
    frame->channel = channel;
    frame->type = type;
    frame->part_count = part_count;
    frame->size = TT_FRAME_HEADER_SIZE;
    for (size_t i = 0; i < part_count; i++) {
        frame->parts[i] = tt_bytes_ref(parts[i]);
        frame->size += parts[i]->size;
    }
    TT_ASSERT(frame->size - TT_FRAME_HEADER_SIZE <= TT_TRANSPORT_FRAME_SIZE_MAX);
    if (tt_loop_post(transport->loop, &frame->msg) != 0) {
        transport->rejected_posts++;
        tt_transport_frame_free(frame);
    }
}

struct peers_msg {
    struct tt_msg msg; /* to the net loop */
    struct tt_transport *transport;
    char address[TT_ADDRESS_SIZE]; /* this server's; "" = not in the table */
    size_t count;
    struct tt_member members[]; /* the other members that have an address */
};

static const struct tt_member *member_find(const struct peers_msg *table, uint64_t id)
{
    for (size_t i = 0; i < table->count; i++) {
        if (table->members[i].id == id) {
            return &table->members[i];
        }
    }
    return NULL;
}

static void remove_absent(struct tt_transport *transport, const struct peers_msg *table)
{
    struct tt_list *head = &transport->peers;
    for (struct tt_list *node = head->next; node != head;) {
        struct peer *peer = TT_CONTAINER_OF(node, struct peer, node);
        const struct tt_member *member = member_find(table, peer->id);
        node = node->next;
        bool changed = member != NULL && (strcmp(member->name, peer->name) != 0 ||
                                          strcmp(member->peer_address, peer->address) != 0);
        if (changed || member == NULL) {
            tt_transport_peer_remove(peer);
        } else {
            peer->role = member->role;
        }
    }
}

/* Aborts accepted connections whose peer table entry was removed or renamed. */
static void abort_stale_inbounds(struct tt_transport *transport)
{
    struct tt_list *head = &transport->inbounds;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct inbound *inbound = TT_CONTAINER_OF(node, struct inbound, node);
        struct peer *peer = tt_transport_peer_find(transport, inbound->peer_id);
        const struct tt_peer_identity *identity = tt_tls_stream_peer(inbound->stream);
        if (inbound->peer_id != 0 &&
            (peer == NULL || identity == NULL || strcmp(identity->name, peer->name) != 0)) {
            tt_transport_inbound_abort(inbound);
        }
    }
}

static void peers_run(struct tt_msg *msg)
{
    struct peers_msg *table = TT_CONTAINER_OF(msg, struct peers_msg, msg);
    struct tt_transport *transport = table->transport;
    if (!transport->stopping) {
        memcpy(transport->address, table->address, sizeof transport->address);
        remove_absent(transport, table);
        for (size_t i = 0; i < table->count; i++) {
            const struct tt_member *member = &table->members[i];
            if (tt_transport_peer_find(transport, member->id) == NULL) {
                tt_transport_peer_add(transport, member);
            }
        }
        abort_stale_inbounds(transport);
    }
    tt_free(table);
}

void tt_transport_set_peers(struct tt_transport *transport, const struct tt_member *members,
                            size_t count)
{
    TT_ASSERT(count <= 2 * (size_t)TT_MEMBERS_MAX);
    struct peers_msg *table = tt_xcalloc(1, sizeof *table + count * sizeof table->members[0]);
    table->msg.run = peers_run;
    table->transport = transport;
    for (size_t i = 0; i < count; i++) {
        if (members[i].id == transport->config.self_id) {
            memcpy(table->address, members[i].peer_address, sizeof table->address);
        } else if (members[i].peer_address[0] != '\0') {
            table->members[table->count++] = members[i];
        }
    }
    if (tt_mailbox_post_response(tt_loop_mailbox(transport->loop), &table->msg) != 0) {
        tt_free(table); /* stopped: there are no connections to update */
    }
}

struct committed_msg {
    struct tt_msg msg; /* to the net loop */
    struct tt_transport *transport;
    uint64_t index;                  /* index of `membership` */
    struct tt_membership membership; /* newest committed configuration */
};

static void committed_run(struct tt_msg *msg)
{
    struct committed_msg *notice = TT_CONTAINER_OF(msg, struct committed_msg, msg);
    struct tt_transport *transport = notice->transport;
    transport->committed = notice->membership;
    transport->committed_index = notice->index;
    tt_free(notice);
}

void tt_transport_set_committed(struct tt_transport *transport, uint64_t index,
                                const struct tt_membership *membership)
{
    struct committed_msg *notice = TT_NEW(struct committed_msg);
    notice->msg.run = committed_run;
    notice->transport = transport;
    notice->index = index;
    notice->membership = *membership;
    if (tt_mailbox_post_response(tt_loop_mailbox(transport->loop), &notice->msg) != 0) {
        tt_free(notice); /* stopped: no more connections are accepted */
    }
}

/* ---- the net loop -------------------------------------------------------------------------- */

static void on_turn(void *ctx)
{
    struct tt_transport *transport = ctx;
    while (!tt_list_empty(&transport->dirty)) {
        tt_transport_link_flush(TT_CONTAINER_OF(transport->dirty.next, struct link, dirty_node));
    }
}

static bool is_revoked(struct tt_tls_context *tls, const struct tt_tls_stream *stream)
{
    const struct tt_peer_identity *identity = tt_tls_stream_peer(stream);
    return identity != NULL && tt_tls_context_is_revoked(tls, identity);
}

static void close_revoked_peer(struct peer *peer)
{
    struct tt_transport *transport = peer->transport;
    for (unsigned i = 0; i < CHANNEL_COUNT; i++) {
        struct link *link = &peer->links[i];
        if (link->stream != NULL && is_revoked(transport->config.client_tls, link->stream)) {
            transport->stats.cut_count++;
            tt_transport_link_reset(link);
        }
    }
}

/* Closes the connections whose certificate was revoked since the last sweep. */
static void close_revoked(struct tt_transport *transport)
{
    struct tt_list *head = &transport->peers;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        close_revoked_peer(TT_CONTAINER_OF(node, struct peer, node));
    }
    head = &transport->inbounds;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct inbound *inbound = TT_CONTAINER_OF(node, struct inbound, node);
        /* hello_check covers connections before the hello. */
        if (!inbound->is_aborted && inbound->peer_id != 0 &&
            is_revoked(transport->config.server_tls, inbound->stream)) {
            transport->stats.cut_count++;
            tt_transport_inbound_abort(inbound);
        }
    }
}

static void on_sweep(struct tt_timer *timer)
{
    struct tt_transport *transport = TT_CONTAINER_OF(timer, struct tt_transport, sweep);
    uint64_t now_ms = tt_loop_now_ms(transport->loop);
    struct tt_list *head = &transport->inbounds;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct inbound *inbound = TT_CONTAINER_OF(node, struct inbound, node);
        if (inbound->peer_id == 0 && now_ms - inbound->opened_ms > HELLO_MS) {
            tt_transport_inbound_abort(inbound);
        }
    }
    close_revoked(transport);
    report_stats(transport);
}

static void on_sweep_closed(struct tt_timer *timer)
{
    tt_transport_release(TT_CONTAINER_OF(timer, struct tt_transport, sweep));
}

static void on_listener_closed(void *ctx)
{
    tt_transport_release(ctx);
}

static void close_all(void *ctx)
{
    struct tt_transport *transport = ctx;
    transport->stopping = true;
    report_stats(transport);
    tt_tls_listener_close(transport->listener, on_listener_closed, transport);
    transport->listener = NULL;
    tt_timer_close(&transport->sweep, on_sweep_closed);
    while (!tt_list_empty(&transport->peers)) {
        tt_transport_peer_remove(TT_CONTAINER_OF(transport->peers.next, struct peer, node));
    }
    struct tt_list *head = &transport->inbounds;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        tt_transport_inbound_abort(TT_CONTAINER_OF(node, struct inbound, node));
    }
}

/* ---- lifecycle ----------------------------------------------------------------------------- */

static uint32_t u32_or(uint32_t value, uint32_t fallback)
{
    return value > 0 ? value : fallback;
}

static int config_copy(struct tt_transport *transport, const struct tt_transport_config *config,
                       struct tt_err *err)
{
    int cluster = snprintf(transport->cluster, sizeof transport->cluster, "%s", config->cluster);
    int id =
        snprintf(transport->cluster_id, sizeof transport->cluster_id, "%s", config->cluster_id);
    if (cluster < 0 || (size_t)cluster >= sizeof transport->cluster || id < 0 ||
        (size_t)id >= sizeof transport->cluster_id) {
        return TT_FAIL(err, TT_EBADREQUEST, "cluster name or id is too long");
    }
    struct tt_transport_config *own = &transport->config;
    *own = *config;
    own->cluster = transport->cluster;
    own->cluster_id = transport->cluster_id;
    own->host = NULL; /* only needed to bind */
    own->queue_size_max = config->queue_size_max > 0 ? config->queue_size_max : QUEUE_SIZE_DEFAULT;
    own->receive_window_size =
        config->receive_window_size > 0 ? config->receive_window_size : WINDOW_SIZE_DEFAULT;
    own->user_timeout_ms = u32_or(config->user_timeout_ms, USER_TIMEOUT_MS_DEFAULT);
    own->backoff_ms_min = u32_or(config->backoff_ms_min, BACKOFF_MS_MIN_DEFAULT);
    own->backoff_ms_max = u32_or(config->backoff_ms_max, BACKOFF_MS_MAX_DEFAULT);
    return 0;
}

static int transport_setup(struct tt_transport *transport, const struct tt_transport_config *config,
                           struct tt_err *err)
{
    struct tt_loop_config loop = {.name = "net",
                                  .mailbox_max = NET_MAILBOX_MAX,
                                  .on_stop = close_all,
                                  .on_turn = on_turn,
                                  .ctx = transport};
    int r = config_copy(transport, config, err);
    if (r != 0) {
        return r;
    }
    transport->loop = tt_loop_new(&loop, err);
    if (transport->loop == NULL) {
        return TT_WRAP(err, TT_EINTERNAL, "create the net loop");
    }
    struct tt_tls_listener_config listener = {.loop = transport->loop,
                                              .host = config->host,
                                              .port = config->port,
                                              .accepted = tt_transport_accept,
                                              .ctx = transport};
    r = tt_tls_listener_new(&listener, &transport->listener, err);
    if (r != 0) {
        tt_loop_free(transport->loop);
        return r;
    }
    transport->port = tt_tls_listener_port(transport->listener);
    tt_timer_init(&transport->sweep, transport->loop, on_sweep);
    tt_timer_start(&transport->sweep, SWEEP_MS, SWEEP_MS);
    transport->pending = 2;
    return 0;
}

int tt_transport_new(const struct tt_transport_config *config, struct tt_transport **ret_transport,
                     struct tt_err *err)
{
    TT_ASSERT(config->self_id > 0 && config->received != NULL && config->deliver_to != NULL);
    TT_ASSERT(config->incarnation != 0 && config->peer_directory != NULL &&
              config->incarnation_mismatch != NULL);
    struct tt_transport *transport = TT_NEW(struct tt_transport);
    tt_list_init(&transport->peers);
    tt_list_init(&transport->inbounds);
    tt_list_init(&transport->dirty);
    tt_rng_seed(&transport->rng, tt_random_u64());
    int r = transport_setup(transport, config, err);
    if (r != 0) {
        tt_free(transport);
        return TT_WRAP(err, r, "set up the peer transport");
    }
    transport->unauth_set = tt_unauth_set_new(UNAUTH_MAX);
    (void)tt_tls_context_ref(config->server_tls); /* the copied config holds the same pointers */
    (void)tt_tls_context_ref(config->client_tls);
    *ret_transport = transport;
    return 0;
}

uint16_t tt_transport_port(const struct tt_transport *transport)
{
    return transport->port;
}

int tt_transport_start(struct tt_transport *transport, struct tt_err *err)
{
    int r = tt_loop_start(transport->loop, err);
    transport->started = r == 0;
    return r;
}

void tt_transport_stop(struct tt_transport *transport, void (*stopped)(void *ctx), void *ctx)
{
    TT_ASSERT(transport->started && transport->stopped == NULL && stopped != NULL);
    transport->stopped = stopped;
    transport->stopped_ctx = ctx;
    tt_loop_stop(transport->loop);
}

void tt_transport_free(struct tt_transport *transport)
{
    if (transport == NULL) {
        return;
    }
    if (!transport->started) {
        close_all(transport);
    }
    tt_loop_free(transport->loop);
    TT_ASSERT(transport->pending == 0);
    tt_unauth_set_free(transport->unauth_set);
    tt_tls_context_unref(transport->config.server_tls);
    tt_tls_context_unref(transport->config.client_tls);
    tt_free(transport);
}
