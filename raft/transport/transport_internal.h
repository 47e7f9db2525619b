/* Private interface between transport.c (lifecycle, messages to and from the core),
 * transport_link.c (outgoing connections) and transport_inbound.c (incoming connections).
 *
 * Ownership: as noted per member.
 * Thread: the net loop, except for members marked "core".
 * Errors: an error closes the affected connection. */
#ifndef RAFT_TRANSPORT_TRANSPORT_INTERNAL_H
#define RAFT_TRANSPORT_TRANSPORT_INTERNAL_H

#include "base/loop.h"
#include "base/rng.h"
#include "lib/tls/stream.h"
#include "lib/tls/unauthenticated.h"
#include "raft/transport/transport.h"
#include "raft/transport/transport_frame.h"

enum {
    CHANNEL_COUNT = 2,
    UNAUTH_MAX = 256,              /* connections without an accepted hello */
    STREAM_QUEUE_SIZE = 512 << 10, /* bytes of a peer's queue that a stream may buffer */
    REDIAL_MS = 10,                /* delay after an accepted connection ends */
    FRAME_COST = 64                /* bytes charged per frame beyond its payload */
};

/* An outgoing frame. The core creates it; the net loop sends and frees it. */
struct out_frame {
    struct tt_msg msg;                 /* to the net loop */
    struct tt_list node;               /* in link.queue */
    struct tt_transport *transport;    /* borrowed */
    uint64_t peer_id;                  /* the frame is dropped if this member is not in the table */
    enum tt_transport_channel channel; /* selects the queue */
    uint8_t type;                      /* as in the header */
    uint8_t header[TT_FRAME_HEADER_SIZE]; /* filled when sending begins */
    size_t size;                          /* header and payload */
    size_t part_count;                    /* the payload is the concatenation of the parts */
    struct tt_bytes *parts[];             /* references */
};

enum link_state {
    LINK_IDLE,    /* BULK only: not needed yet */
    LINK_BACKOFF, /* waiting to redial */
    LINK_DIALING, /* until the peer accepts the hello */
    LINK_READY,
    LINK_CLOSED /* closing permanently */
};

struct peer;
/* The outgoing connection to a peer on one channel. */
struct link {
    struct peer *peer;                 /* borrowed; contains this link */
    enum tt_transport_channel channel; /* FAST is always dialled, BULK on first use */
    enum link_state state;             /* frames are sent only in LINK_READY */
    struct tt_tls_stream *stream;      /* NULL: none; frees itself */
    struct tt_timer backoff;           /* redial timer */
    uint32_t backoff_ms;               /* next backoff, before jitter */
    struct tt_list queue;              /* out_frame, oldest first */
    size_t queue_size;                 /* total cost of the queued frames */
    size_t part_at;                /* position in the oldest frame: 0 = header, n = parts[n - 1] */
    size_t offset;                 /* bytes of that part already written */
    bool started;                  /* the oldest frame's header is computed */
    struct tt_list dirty_node;     /* in transport.dirty while a flush is due */
    struct tt_frame_reader reader; /* reads the response to the hello */
};

/* The receive window of one peer and channel. It outlives connections, so a peer that keeps
 * reconnecting to a hung core does not get a new window each time. */
struct intake {
    uint64_t serial;         /* identifies the window in the core's confirmations */
    uint64_t delivered_size; /* total bytes delivered */
    uint64_t requested_size; /* delivered_size at the last confirmation request */
    uint64_t confirmed_size; /* delivered_size confirmed by the core */
};

struct peer {
    struct tt_list node;                  /* in transport.peers until removed */
    struct tt_transport *transport;       /* borrowed */
    uint64_t id;                          /* member ID; never 0 or this server's */
    char name[TT_NAME_SIZE];              /* required certificate name */
    char address[TT_ADDRESS_SIZE];        /* host:port */
    char host[TT_ADDRESS_SIZE];           /* parsed from `address` */
    uint16_t port;                        /* parsed from `address` */
    enum tt_member_role role;             /* from the newest peer table */
    struct link links[CHANNEL_COUNT];     /* indexed by channel */
    struct intake intakes[CHANNEL_COUNT]; /* indexed by channel */
    uint32_t pending;                     /* open streams and timers; freed at 0 once removed */
    bool removed;                         /* closing permanently; not in any list */
};

/* An accepted connection, used only for receiving. */
struct inbound {
    struct tt_list node;            /* in transport.inbounds */
    struct tt_transport *transport; /* borrowed */
    struct tt_tls_stream *stream;   /* frees itself; its `closed` callback frees this struct */
    struct tt_unauth_conn unauth;   /* evictable until a valid hello */
    struct tt_frame_reader reader;
    uint64_t peer_id;   /* 0 until a valid hello */
    uint8_t channel;    /* from its hello; enum tt_transport_channel */
    uint64_t opened_ms; /* for the hello timeout */
    bool paused;        /* reading is paused until the core catches up */
    bool is_aborted;    /* aborted: deliver nothing more */
};

struct tt_transport {
    struct tt_transport_config config;   /* its strings point to the members below */
    char cluster[64];                    /* SPIFFE trust domain */
    char cluster_id[TT_CLUSTER_ID_SIZE]; /* sent in every hello */
    char address[TT_ADDRESS_SIZE];    /* this server's, from the peer table; "" = not listed yet */
    struct tt_membership committed;   /* newest committed configuration; empty: unknown */
    uint64_t committed_index;         /* index of `committed` */
    struct tt_loop *loop;             /* owned */
    struct tt_tls_listener *listener; /* NULL once closed */
    uint16_t port;                    /* bound port */
    struct tt_timer sweep;            /* hello timeouts, revocations, statistics */
    struct tt_rng rng;                /* jitter */
    struct tt_list peers;             /* struct peer */
    struct tt_list inbounds;          /* struct inbound */
    struct tt_list dirty;             /* struct link */
    struct tt_unauth_set *unauth_set; /* owned; the inbounds without an accepted hello */
    uint64_t intake_serial;           /* last serial assigned */
    uint32_t pending;                 /* live handles, streams and peers; stopped at 0 */
    bool stopping;                    /* no further dialling or accepting */
    bool started;                     /* core */
    struct tt_transport_stats stats;  /* net loop */
    struct tt_transport_stats stats_reported; /* last reported to the core */
    uint64_t rejected_posts;    /* core: frames dropped because the net mailbox was full */
    void (*stopped)(void *ctx); /* set before the loop is stopped */
    void *stopped_ctx;
};

/* Adds `member` as a peer and dials its fast channel. Logs an error and adds nothing if its address
 * is invalid. */
void tt_transport_peer_add(struct tt_transport *transport, const struct tt_member *member);
void tt_transport_peer_remove(struct peer *peer);
/* Queues `frame` and takes ownership of it, dialling first if the link is idle. Drops the frame
 * unless the link is then connected or dialling. If the queue is full, drops the frame and resets
 * the connection. */
void tt_transport_link_enqueue(struct link *link, struct out_frame *frame);
void tt_transport_link_flush(struct link *link);
/* Ends the link's redial backoff early, because the peer is known to be up. In the next loop
 * iteration, a FAST link dials and a BULK link becomes idle. Does nothing unless the link is in
 * LINK_BACKOFF. */
void tt_transport_link_dial_now(struct link *link);
/* Aborts the connection, drops its queued frames and starts the backoff, after which a FAST link
 * redials and a BULK link becomes idle. Does nothing if the link has no connection. */
void tt_transport_link_reset(struct link *link);
void tt_transport_frame_free(struct out_frame *frame);

/* Starts the TLS handshake on the incoming connection `fd` from the address `remote`; a failure is
 * only logged. `transport` is the struct tt_transport. Aborts another connection if more than
 * UNAUTH_MAX have no accepted hello. */
void tt_transport_accept(void *transport, int fd, const char *remote);
void tt_transport_inbound_abort(struct inbound *inbound);
void tt_transport_intake_confirm(struct tt_transport *transport, uint64_t serial, uint64_t size);

/* Returns the peer with `id`, or NULL if there is none. */
struct peer *tt_transport_peer_find(struct tt_transport *transport, uint64_t id);
/* Records that one of the transport's handles, incoming connections or peers has closed (decrements
 * `pending`). After the last one during a stop, posts `stopped` to the core. */
void tt_transport_release(struct tt_transport *transport);
void tt_transport_report_mismatch(struct tt_transport *transport, uint64_t peer_id);
void tt_transport_report_removed(struct tt_transport *transport, uint64_t peer_id, uint64_t index);
void tt_transport_report_superseded(struct tt_transport *transport, struct tt_str successor);
void tt_transport_report_reach(struct tt_transport *transport, uint64_t peer_id,
                               enum tt_transport_reach reach);

/* A frame posted to the core, which may post it back as a confirmation. */
struct delivery {
    struct tt_msg msg;              /* to the core, then back to the net loop */
    struct tt_transport *transport; /* valid until `stopped`, which is posted later */
    uint64_t peer_id;               /* member ID, verified by the hello */
    char peer_name[TT_NAME_SIZE];   /* from its certificate */
    uint64_t intake_serial;         /* the window that it counts against */
    uint64_t confirm_size;          /* delivered_size including this frame; 0: no confirmation */
    uint8_t type;                   /* from the frame's header */
    struct tt_bytes *payload;       /* a reference, passed to the receiver */
};
/* Passes the frame of a struct delivery to `received` on the core thread. Then posts the delivery
 * back to the net loop if it requests a confirmation for the receive window, or frees it. */
void tt_transport_delivery_run(struct tt_msg *msg);

#endif
