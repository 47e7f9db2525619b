/* The network between servers: mutually authenticated, framed and bounded connections on a
 * dedicated loop thread.
 * Each server dials every peer. It sends on the connections that it dialled and only receives on
 * those that it accepted. Each peer has two channels with separate connections: FAST for Raft and
 * requests, and BULK (dialled on first use) for snapshot chunks, which must never delay a
 * heartbeat. A frame is little-endian:
 *   u32 payload size | u8 type | 3 zero bytes | u32 CRC-32C of these 8 + payload | payload
 * The first frame is a hello (transport_frame.h). The claimed ID must be in the peer table, which
 * follows the configuration, and the certificate must have the server role and that entry's name;
 * both sides check. The incarnation must match the recorded one (peer_directory.h). Anything
 * invalid closes the connection. Each frame is delivered with the peer's name, so the core can
 * recheck it against the current membership.
 * Delivery may fail silently, and Raft retries. Frames are dropped while there is no connection, or
 * when a peer's channel exceeds queue_size_max; that also closes the connection, so a hung follower
 * costs bounded memory. Frames stay in order within one connection.
 * Back-pressure: about receive_window_size bytes per peer and channel (plus at most one frame and
 * one read) may wait for the core. Reading then pauses until the core catches up.
 *
 * Ownership: documented per function.
 * Thread: new, start, stop, free, set_peers and send from one thread at a time (core). The config's
 * callbacks run on the thread that drains `deliver_to`.
 * Errors: tt_transport_new fails if the address cannot be bound. */
#ifndef RAFT_TRANSPORT_TRANSPORT_H
#define RAFT_TRANSPORT_TRANSPORT_H

#include "base/buf.h"
#include "base/queue.h"
#include "lib/tls/context.h"
#include "raft/node/membership.h"
#include "raft/transport/peer_directory.h"
#include "store/proposer.h"

enum {
    TT_TRANSPORT_FRAME_SIZE_MAX = 8 << 20, /* payload bytes */
    TT_TRANSPORT_PARTS_MAX = 256,          /* per frame */
    TT_TRANSPORT_TYPE_MIN = 8              /* lower types are reserved for the transport */
};
#define TT_TRANSPORT_ALPN "tutti-raft/1"

enum tt_transport_channel { TT_TRANSPORT_FAST, TT_TRANSPORT_BULK };

/* The state of the FAST connection to a peer. */
enum tt_transport_reach {
    TT_TRANSPORT_LOST,      /* the connection ended */
    TT_TRANSPORT_CONNECTED, /* the peer accepted the connection */
    TT_TRANSPORT_ABSENT,    /* the peer's host refused the connection */
};

struct tt_transport_stats {
    uint64_t sent_count;       /* frames written to a connection */
    uint64_t received_count;   /* frames delivered to the core */
    uint64_t dropped_count;    /* frames dropped: no connection, or an overflow */
    uint64_t overflow_count;   /* connections closed because their queue was full */
    uint64_t invalid_count;    /* connections closed for an invalid frame or hello */
    uint64_t refused_count;    /* of those, hellos with an unauthorized identity */
    uint64_t connect_count;    /* outgoing connections accepted by the peer */
    uint64_t queued_size;      /* bytes currently queued for all peers */
    uint64_t queued_size_peak; /* maximum of queued_size */
    uint64_t waiting_size;     /* upper bound of received bytes not confirmed by the core */
    uint64_t cut_count;        /* connections closed by a revocation */
};

struct tt_transport_config {
    uint64_t self_id;                         /* this server's member ID; never 0 */
    uint64_t incarnation;                     /* of the local data directory; never 0 */
    struct tt_peer_directory *peer_directory; /* borrowed exclusively; the peers' incarnations */
    const char *cluster;                      /* SPIFFE trust domain; all strings are copied */
    const char *cluster_id; /* peers with another ID are rejected; at most 63 bytes */
    const char *host;       /* numeric address to listen on */
    uint16_t port;          /* 0 = any free port */
    /* Both contexts use ALPN TT_TRANSPORT_ALPN, and the transport takes references. server_tls may
     * admit revoked certificates, whose holders only receive a removal notice. */
    struct tt_tls_context *server_tls;
    struct tt_tls_context *client_tls;
    struct tt_mailbox *deliver_to; /* borrowed; must stay open until `stopped` has run */
    /* Delivers a frame from the peer whose certificate has `peer_name`. Takes the reference on
     * `payload`. */
    void (*received)(void *ctx, uint64_t peer_id, const char *peer_name, uint8_t type,
                     struct tt_bytes *payload);
    void (*reach)(void *ctx, uint64_t peer_id, enum tt_transport_reach reach); /* may be NULL */
    /* Reports that the peer has recorded another incarnation for this member, which must therefore
     * stop. */
    void (*incarnation_mismatch)(void *ctx, uint64_t peer_id);
    /* Reports that, according to a known and dialled peer, the configuration committed at `index`
     * excludes this server (membership.h). May be NULL. */
    void (*removed)(void *ctx, uint64_t peer_id, uint64_t index);
    /* Reports that a dialled peer belongs to the cluster `successor`, which a recovery created from
     * this one (fence.h). This member must stop. May be NULL. */
    void (*superseded)(void *ctx, const char *successor);
    /* Reports statistics about once a second, if they changed. May be NULL. */
    void (*stats)(void *ctx, const struct tt_transport_stats *stats);
    void *ctx;                  /* borrowed */
    size_t queue_size_max;      /* bytes per peer and channel; 0 = 16 MiB */
    size_t receive_window_size; /* bytes per peer and channel; 0 = 4 MiB */
    uint32_t user_timeout_ms;   /* unacknowledged data; 0 = 5 s */
    uint32_t backoff_ms_min;    /* initial redial backoff, doubled with jitter; 0 = 50 */
    uint32_t backoff_ms_max;    /* 0 = 2000 */
};

struct tt_transport;
int tt_transport_new(const struct tt_transport_config *config, struct tt_transport **ret_transport,
                     struct tt_err *err) TT_MUST_USE;
uint16_t tt_transport_port(const struct tt_transport *transport);
int tt_transport_start(struct tt_transport *transport, struct tt_err *err) TT_MUST_USE;
/* Asynchronously replaces the peer table with a copy of `members` (at most 2 * TT_MEMBERS_MAX),
 * skipping this server and members without a valid address, and dials new peers. Closes all
 * connections of members that left or were renamed, and the outgoing ones of members whose address
 * changed. Only peers in the table are admitted. */
void tt_transport_set_peers(struct tt_transport *transport, const struct tt_member *members,
                            size_t count);
/* Gives the transport a copy of the newest committed membership, from log index `index`,
 * asynchronously. Former members are notified of their removal when they connect. */
void tt_transport_set_committed(struct tt_transport *transport, uint64_t index,
                                const struct tt_membership *membership);
/* Queues the concatenated parts for a peer as one frame, which may be lost without notice. Never
 * blocks. Adds its own reference to each part; the caller keeps its references. `type` must be at
 * least TT_TRANSPORT_TYPE_MIN, and a frame has at most TT_TRANSPORT_PARTS_MAX parts and
 * TT_TRANSPORT_FRAME_SIZE_MAX bytes. */
void tt_transport_send(struct tt_transport *transport, uint64_t peer_id,
                       enum tt_transport_channel channel, uint8_t type,
                       struct tt_bytes *const *parts, size_t part_count);
/* Starts closing the listener and all connections, and returns immediately. `stopped` then runs as
 * the last message through `deliver_to`. Call it once, after a successful start. */
void tt_transport_stop(struct tt_transport *transport, void (*stopped)(void *ctx), void *ctx);
/* Frees the transport, after `stopped` has run or if it was never started. Accepts NULL. */
void tt_transport_free(struct tt_transport *transport);
TT_DEFINE_AUTO(tt_transport)

#endif
