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

uint64_t peer_cluster_hash(const char *cluster_id); /* must stay stable: it is on the wire */
/* Sets message->cluster and encodes the part of the frame that precedes the attachment. */
struct tt_bytes *peer_encode(uint64_t cluster, Tt__Peer__Message *message);
/* The unread part of a received frame's attachment. */
struct peer_attachment {
    struct tt_bytes *frame; /* borrowed; valid as long as the message */
    size_t at;              /* offset of the next payload in the frame */
};
int peer_decode(uint64_t cluster, struct tt_bytes *frame, Tt__Peer__Message **ret_message,
                struct peer_attachment *ret_attachment, struct tt_err *err) TT_MUST_USE;
void peer_message_free(Tt__Peer__Message *message); /* accepts NULL */
/* Returns the next payload as a slice, for short-lived use: it keeps the whole frame in memory. */
struct tt_bytes *peer_payload_take(struct peer_attachment *attachment, size_t size);
/* Returns the next payload for long-term use. Copies it if needed, so that it retains at most a few
 * times its own size. */
struct tt_bytes *peer_payload_keep(struct peer_attachment *attachment, size_t size);
void peer_payload_skip(struct peer_attachment *attachment, size_t size);

/* Convert snapshot metadata to and from its wire form. The result of peer_snapshot_to_wire borrows
 * from `snapshot`. */
struct tt_node_snapshot;
void peer_snapshot_to_wire(const struct tt_node_snapshot *snapshot, Tt__Peer__Snapshot *ret);
void peer_snapshot_from_wire(const Tt__Peer__Snapshot *wire, struct tt_node_snapshot *ret);

#endif
