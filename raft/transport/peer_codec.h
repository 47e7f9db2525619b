/* Encodes and validates the messages between servers (proto/peer.proto).
 * A frame consists of a head, which is the message, and an attachment. The attachment holds the
 * payloads of entries, commands and snapshot chunks, for which the message lists only the sizes, so
 * payloads are sent and used without copying.
 * After a successful decode, a body is set, strings and bytes are within the limits below, enum
 * values are known, the sizes add up to the attachment, every entry has a term, and every
 * RAFT_CHANGE holds a valid configuration.
 *
 * Ownership: free a decoded message with peer_message_free. peer_encode borrows its input and
 * returns one reference. Each payload is a separate reference.
 * Thread: any.
 * Errors: TT_EPROTO for anything malformed or over a limit. */
#ifndef RAFT_TRANSPORT_PEER_CODEC_H
#define RAFT_TRANSPORT_PEER_CODEC_H

#include "base/buf.h"
#include "proto/peer.pb-c.h"
#include "raft/node/membership.h"

enum {
    PEER_FRAME_SIZE_MAX = 8 << 20,
    PEER_HEAD_SIZE_MAX = 16 << 10,         /* encoded message */
    PEER_PAYLOADS_MAX = 255,               /* per attachment */
    PEER_ENTRIES_MAX = 64,                 /* per AppendEntries */
    PEER_COMMANDS_MAX = 255,               /* per Forward */
    PEER_ATTACHMENT_SIZE_TARGET = 1 << 20, /* senders start a new frame above this size */
    PEER_TEXT_SIZE_MAX = 256,
    PEER_CHUNK_SIZE_MAX = 1 << 20,
    PEER_TIMEOUT_MS_MAX = 3600 * 1000,
};

/* Returns the hash of a cluster ID. The hash is sent to peers, so it must never change. */
uint64_t peer_cluster_hash(const char *cluster_id);
/* Sets message->cluster to the cluster ID hash `cluster` and returns the head of a frame: a u32
 * size and the encoded message, which must have a body and fit in PEER_HEAD_SIZE_MAX. The caller
 * sends any attached payloads after it. */
struct tt_bytes *peer_encode(uint64_t cluster, Tt__Peer__Message *message);
/* The unread part of a received frame's attachment. */
struct peer_attachment {
    struct tt_bytes *frame; /* borrowed; valid as long as the message */
    size_t at;              /* offset of the next payload in the frame */
};
int peer_decode(uint64_t cluster, struct tt_bytes *frame, Tt__Peer__Message **ret_message,
                struct peer_attachment *ret_attachment, struct tt_err *err) TT_MUST_USE;
void peer_message_free(Tt__Peer__Message *message); /* accepts NULL */
/* Consumes the next `size` bytes attached to a peer's message and returns them without copying. The
 * result keeps the whole frame in memory, so it is for short-lived use. `size` must not exceed the
 * unread bytes. */
struct tt_bytes *peer_payload_take(struct peer_attachment *attachment, size_t size);
/* Consumes the next `size` bytes attached to a peer's message and returns them for long-term use.
 * Copies them if needed, so that the result retains at most a few times its own size. */
struct tt_bytes *peer_payload_keep(struct peer_attachment *attachment, size_t size);
void peer_payload_skip(struct peer_attachment *attachment, size_t size);

struct tt_node_snapshot;
/* Converts snapshot metadata to its wire form. The result borrows from `snapshot`. */
void peer_snapshot_to_wire(const struct tt_node_snapshot *snapshot, Tt__Peer__Snapshot *ret);
void peer_snapshot_from_wire(const Tt__Peer__Snapshot *wire, struct tt_node_snapshot *ret);

#endif
