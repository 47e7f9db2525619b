#include "base/intmath.h"
#include "base/log.h"
#include "raft/storage/fence.h"
#include "raft/transport/transport_internal.h"

/* Handles accepted connections.
 * Happy path: after the handshake, the hello must come from a server of this cluster, claim a
 * member ID that is in the peer table under the certificate's name, and address this server. The
 * response is an accept frame. All further frames are delivered to the core, those of one read as
 * one chain (one lock, one wake-up).
 * A server that is not in the table is rejected regardless of its certificate. A new member that is
 * not known yet soon retries, and by then another member has reported it to the core
 * (node_members.c). An ID that arrives with a different incarnation is also rejected.
 * Until its hello is accepted, a connection can be evicted by newer ones (docs/adr/0070), so
 * members can always connect. Each member has at most two accepted connections.
 * A provably removed member (membership.h) receives the index of the configuration that proves it,
 * and is disconnected. Removal revokes its certificate, so the handshake admits revoked
 * certificates. A member of a cluster that this one has replaced receives this cluster's ID.
 * Back-pressure: once per quarter window, the core confirms its progress by sending a delivery
 * back. With a full window outstanding, reading pauses; TCP then blocks the peer, whose queue limit
 * does the rest. Deliveries bypass the core mailbox's limit, because the windows bound them.
 * Failure modes: anything invalid aborts the connection and is counted. A second connection for the
 * same peer and channel replaces the first (the peer reconnected before TCP noticed). */

void tt_transport_inbound_abort(struct inbound *inbound)
{
    if (!inbound->is_aborted) {
        inbound->is_aborted = true;
        tt_tls_stream_abort(inbound->stream);
    }
}

/* Checks that neither side has lost its state. A peer that has is dialled immediately, so that it
 * learns this from the hello and stops with an error. A spare has received no vote or
 * acknowledgement, so its report cannot stop this server. */
static int incarnation_check(struct tt_transport *transport, struct peer *peer,
                             const struct tt_hello *hello, struct tt_err *err)
{
    const struct tt_transport_config *config = &transport->config;
    if (hello->to_incarnation != 0 && hello->to_incarnation != config->incarnation) {
        if (peer->role != TT_ROLE_SPARE) {
            tt_transport_report_mismatch(transport, peer->id);
        }
        return TT_FAIL(err, TT_EFORBIDDEN, "%s knows this member by another data directory",
                       peer->name);
    }
    int r = tt_peer_directory_register(config->peer_directory, hello->from, hello->from_incarnation,
                                       err);
    if (r == TT_ECONFLICT) {
        tt_transport_link_dial_now(&peer->links[TT_TRANSPORT_FAST]);
    }
    return r != TT_OK ? TT_WRAP(err, TT_EFORBIDDEN, "%s", peer->name) : TT_OK;
}

/* Responds to the hello with a notice and closes the connection. */
static void send_notice(struct inbound *inbound, uint8_t type, struct tt_str text)
{
    uint8_t *bytes;
    uint8_t header[TT_FRAME_HEADER_SIZE];
    struct tt_bytes *payload = tt_bytes_new_uninit(text.len, &bytes);
    memcpy(bytes, text.ptr, text.len);
    tt_frame_header(header, type, &payload, 1);
    int r = tt_tls_stream_write(inbound->stream, tt_str((const char *)header, sizeof header));
    if (r == 0) {
        r = tt_tls_stream_write(inbound->stream, tt_bytes_view(payload));
    }
    TT_ASSERT(r == 0); /* the only bytes ever written */
    tt_bytes_unref(payload);
    inbound->is_aborted = true;
    tt_tls_stream_close(inbound->stream);
}

static int hello_check(struct inbound *inbound, const struct tt_hello *hello,
                       const struct tt_peer_identity *identity, struct tt_err *err)
{
    struct tt_transport *transport = inbound->transport;
    struct peer *peer = tt_transport_peer_find(transport, hello->from);
    if (identity == NULL || identity->role != TT_IDENTITY_SERVER ||
        strcmp(identity->cluster, transport->cluster) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s is not a server of this cluster",
                       identity != NULL ? identity->uri : "an unknown peer");
    }
    if (tt_cluster_id_supersedes(tt_str_c(transport->cluster_id), tt_str_c(hello->cluster_id))) {
        send_notice(inbound, TT_FRAME_SUPERSEDED, tt_str_c(transport->cluster_id));
        return TT_FAIL(err, TT_EFORBIDDEN, "fencing %s, a member of the replaced cluster %s",
                       identity->uri, hello->cluster_id);
    }
    if (hello->to != transport->config.self_id ||
        strcmp(hello->cluster_id, transport->cluster_id) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s tried to reach member %llu of cluster %s",
                       identity->uri, (unsigned long long)hello->to, hello->cluster_id);
    }
    if (tt_membership_proves_removed(&transport->committed, transport->committed_index,
                                     hello->from)) {
        uint8_t index[TT_FRAME_REMOVED_SIZE];
        tt_le64_put(index, transport->committed_index);
        send_notice(inbound, TT_FRAME_REMOVED, tt_str((const char *)index, sizeof index));
        return TT_FAIL(err, TT_EFORBIDDEN, "%s connected as member %llu, which was removed",
                       identity->uri, (unsigned long long)hello->from);
    }
    if (tt_tls_context_is_revoked(transport->config.server_tls, identity)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the certificate of %s is revoked", identity->uri);
    }
    if (peer == NULL) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s at %s connected as unknown member %llu: it was removed, never added, or "
                       "added while this server was offline",
                       identity->uri, hello->address[0] != '\0' ? hello->address : "?",
                       (unsigned long long)hello->from);
    }
    if (strcmp(peer->name, identity->name) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s claims to be member %llu", identity->uri,
                       (unsigned long long)hello->from);
    }
    return incarnation_check(transport, peer, hello, err);
}

static void replace_older(struct inbound *fresh)
{
    struct tt_list *head = &fresh->transport->inbounds;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct inbound *other = TT_CONTAINER_OF(node, struct inbound, node);
        if (other != fresh && other->peer_id == fresh->peer_id &&
            other->channel == fresh->channel) {
            tt_transport_inbound_abort(other);
        }
    }
}

static int accept_peer(struct inbound *inbound, const struct tt_frame *frame, struct tt_err *err)
{
    struct tt_hello hello;
    uint8_t header[TT_FRAME_HEADER_SIZE];
    if (frame->type != TT_FRAME_HELLO) {
        return TT_FAIL(err, TT_EPROTO, "received a frame before the hello");
    }
    struct tt_str payload = tt_str((const char *)frame->payload->ptr, frame->payload->size);
    int r = tt_hello_decode(payload, &hello, err);
    if (r == 0) {
        r = hello_check(inbound, &hello, tt_tls_stream_peer(inbound->stream), err);
    }
    if (r != 0) {
        return r;
    }
    tt_unauth_conn_remove(&inbound->unauth);
    inbound->peer_id = hello.from;
    inbound->channel = hello.channel;
    inbound->reader.size_max = TT_TRANSPORT_FRAME_SIZE_MAX;
    replace_older(inbound);
    struct peer *peer = tt_transport_peer_find(inbound->transport, hello.from);
    tt_transport_link_dial_now(&peer->links[TT_TRANSPORT_FAST]);
    tt_frame_header(header, TT_FRAME_ACCEPT, NULL, 0);
    r = tt_tls_stream_write(inbound->stream, tt_str((const char *)header, sizeof header));
    TT_ASSERT(r == 0); /* the only bytes ever written */
    tt_tls_stream_flush(inbound->stream);
    return 0;
}

/* Returns the peer of an accepted connection. It is always in the table under its certificate's
 * name, because removing the entry aborts the connection. */
static struct peer *peer_of(const struct inbound *inbound)
{
    struct peer *peer = tt_transport_peer_find(inbound->transport, inbound->peer_id);
    TT_ASSERT(peer != NULL);
    return peer;
}

/* Returns the receive window that the connection's frames count against. */
static struct intake *intake_of(const struct inbound *inbound)
{
    return &peer_of(inbound)->intakes[inbound->channel];
}

/* Takes the reference on the frame's payload. */
static struct delivery *delivery_new(struct inbound *inbound, const struct tt_frame *frame)
{
    struct tt_transport *transport = inbound->transport;
    struct peer *peer = peer_of(inbound);
    struct intake *intake = &peer->intakes[inbound->channel];
    struct delivery *delivery = TT_NEW(struct delivery);
    delivery->msg.run = tt_transport_delivery_run;
    delivery->transport = transport;
    delivery->peer_id = inbound->peer_id;
    memcpy(delivery->peer_name, peer->name, sizeof delivery->peer_name);
    delivery->intake_serial = intake->serial;
    delivery->type = frame->type;
    delivery->payload = frame->payload;
    intake->delivered_size += frame->payload->size + FRAME_COST;
    if (intake->delivered_size - intake->requested_size >=
        transport->config.receive_window_size / 4) {
        intake->requested_size = intake->delivered_size;
        delivery->confirm_size = intake->delivered_size;
    }
    transport->stats.received_count++;
    return delivery;
}

static bool window_is_full(const struct tt_transport *transport, const struct intake *intake)
{
    return intake->delivered_size - intake->confirmed_size >= transport->config.receive_window_size;
}

static void chain_free(struct tt_msg *first)
{
    while (first != NULL) {
        struct delivery *delivery = TT_CONTAINER_OF(first, struct delivery, msg);
        first = first->next;
        tt_bytes_unref(delivery->payload);
        tt_free(delivery);
    }
}

static void chain_post(struct inbound *inbound, struct tt_msg *first, struct tt_msg *last)
{
    struct tt_transport *transport = inbound->transport;
    if (first != NULL &&
        tt_mailbox_post_responses(transport->config.deliver_to, first, last) != 0) {
        chain_free(first); /* the core is shutting down and has closed its mailbox */
    }
    if (!inbound->paused && !inbound->is_aborted && inbound->peer_id != 0 &&
        window_is_full(transport, intake_of(inbound))) {
        inbound->paused = true;
        tt_tls_stream_pause(inbound->stream, true);
    }
}

/* Handles all complete frames of one read. Returns a negative code if the connection must be
 * closed. */
static int handle_frames(struct inbound *inbound, struct tt_str bytes, struct tt_err *err)
{
    struct tt_msg *first = NULL;
    struct tt_msg *last = NULL;
    struct tt_frame frame = {0};
    int r = 0;
    while ((r = tt_frame_read(&inbound->reader, &bytes, &frame, err)) == 1) {
        if (inbound->peer_id == 0) {
            r = accept_peer(inbound, &frame, err);
            tt_bytes_unref(frame.payload);
        } else if (frame.type < TT_TRANSPORT_TYPE_MIN) {
            r = TT_FAIL(err, TT_EPROTO, "received a frame of the reserved type %u",
                        (unsigned)frame.type);
            tt_bytes_unref(frame.payload);
        } else {
            struct delivery *delivery = delivery_new(inbound, &frame);
            if (last != NULL) {
                last->next = &delivery->msg;
            } else {
                first = &delivery->msg;
            }
            last = &delivery->msg;
        }
        if (r < 0) {
            break;
        }
    }
    chain_post(inbound, first, last);
    return r;
}

static void on_data(void *ctx, struct tt_tls_stream *stream, struct tt_str bytes)
{
    struct inbound *inbound = ctx;
    struct tt_err err;
    if (inbound->is_aborted) {
        return;
    }
    tt_err_init(&err);
    int r = handle_frames(inbound, bytes, &err);
    if (r < 0) {
        struct tt_transport_stats *stats = &inbound->transport->stats;
        stats->invalid_count++;
        stats->refused_count += r == TT_EFORBIDDEN;
        TT_LOG(TT_LOG_WARN, "transport", "incoming connection closed",
               TT_F_C("remote", tt_tls_stream_remote(stream)), TT_F_ERR(&err));
        tt_transport_inbound_abort(inbound);
    }
}

static void on_opened(void *ctx, struct tt_tls_stream *stream)
{
    struct inbound *inbound = ctx;
    if (!tt_str_eq_c(tt_tls_stream_alpn(stream), TT_TRANSPORT_ALPN)) {
        inbound->transport->stats.invalid_count++;
        tt_transport_inbound_abort(inbound);
    }
    tt_unauth_conn_progress(&inbound->unauth);
}

static void on_closed(void *ctx, struct tt_tls_stream *stream, const struct tt_err *err)
{
    struct inbound *inbound = ctx;
    struct tt_transport *transport = inbound->transport;
    if (err != NULL && !inbound->is_aborted) {
        TT_LOG(TT_LOG_DEBUG, "transport", "incoming connection ended",
               TT_F_C("remote", tt_tls_stream_remote(stream)), TT_F_ERR(err));
    }
    tt_unauth_conn_remove(&inbound->unauth);
    tt_list_remove(&inbound->node);
    tt_frame_reader_fini(&inbound->reader);
    tt_free(inbound);
    tt_transport_release(transport);
}

void tt_transport_accept(void *ctx, int fd, const char *remote)
{
    struct tt_transport *transport = ctx;
    struct tt_err err;
    tt_err_init(&err);
    struct inbound *inbound = TT_NEW(struct inbound);
    struct tt_tls_stream_config config = {
        .loop = transport->loop,
        .tls = transport->config.server_tls,
        .write_queue_max = TT_FRAME_HEADER_SIZE + TT_CLUSTER_ID_SIZE,
        .unauth = &inbound->unauth,
        .handshake_timeout_ms = transport->config.user_timeout_ms,
        .user_timeout_ms = transport->config.user_timeout_ms,
        .events = {on_opened, on_data, NULL, on_closed},
        .ctx = inbound,
    };
    inbound->transport = transport;
    inbound->opened_ms = tt_loop_now_ms(transport->loop);
    tt_frame_reader_init(&inbound->reader, TT_HELLO_SIZE_MAX);
    if (tt_tls_stream_accept(&config, fd, &inbound->stream, &err) != 0) {
        TT_LOG(TT_LOG_DEBUG, "transport", "cannot accept", TT_F_C("remote", remote),
               TT_F_ERR(&err));
        tt_free(inbound);
        return;
    }
    struct tt_unauth_conn *victim =
        tt_unauth_set_add(transport->unauth_set, &inbound->unauth, remote);
    if (victim != NULL) {
        struct inbound *evicted = TT_CONTAINER_OF(victim, struct inbound, unauth);
        evicted->is_aborted = true; /* may already be set, while a removal notice is sent */
        tt_tls_stream_abort(evicted->stream);
    }
    tt_list_push_back(&transport->inbounds, &inbound->node);
    transport->pending++;
}

static struct peer *peer_of_intake(struct tt_transport *transport, uint64_t serial,
                                   unsigned *ret_channel)
{
    struct tt_list *head = &transport->peers;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct peer *peer = TT_CONTAINER_OF(node, struct peer, node);
        for (unsigned channel = 0; channel < CHANNEL_COUNT; channel++) {
            if (peer->intakes[channel].serial == serial) {
                *ret_channel = channel;
                return peer;
            }
        }
    }
    return NULL;
}

void tt_transport_intake_confirm(struct tt_transport *transport, uint64_t serial, uint64_t size)
{
    unsigned channel = 0;
    struct peer *peer = peer_of_intake(transport, serial, &channel);
    if (peer == NULL) {
        return; /* the member has left */
    }
    struct intake *intake = &peer->intakes[channel];
    TT_ASSERT(size <= intake->delivered_size && size >= intake->confirmed_size);
    intake->confirmed_size = size;
    if (window_is_full(transport, intake)) {
        return;
    }
    struct tt_list *head = &transport->inbounds;
    for (struct tt_list *node = head->next; node != head; node = node->next) {
        struct inbound *inbound = TT_CONTAINER_OF(node, struct inbound, node);
        if (inbound->peer_id == peer->id && inbound->channel == channel && inbound->paused &&
            !inbound->is_aborted) {
            inbound->paused = false;
            tt_tls_stream_pause(inbound->stream, false);
        }
    }
}
