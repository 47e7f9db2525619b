/* The wire format between servers: the frame header, an incremental reader and the hello. Performs
 * no I/O.
 *
 * Ownership: a reader owns the frame that it is assembling.
 * Thread: one at a time.
 * Errors: TT_EPROTO for anything invalid; the caller must close the connection. */
#ifndef RAFT_TRANSPORT_TRANSPORT_FRAME_H
#define RAFT_TRANSPORT_TRANSPORT_FRAME_H

#include "base/buf.h"

enum {
    TT_FRAME_HEADER_SIZE = 12,
    TT_FRAME_HELLO = 0,        /* first frame of a connection, from the dialler */
    TT_FRAME_ACCEPT = 1,       /* response: the member's frames are accepted */
    TT_FRAME_REMOVED = 2,      /* response: the member was removed; u64 index, little-endian */
    TT_FRAME_REMOVED_SIZE = 8, /* payload size of TT_FRAME_REMOVED */
    TT_FRAME_SUPERSEDED = 3,   /* response: a recovery replaced the cluster; the new ID */
    TT_HELLO_VERSION = 5,
    TT_HELLO_SIZE_MAX = 256,
    TT_CLUSTER_ID_SIZE = 64,    /* including the NUL */
    TT_HELLO_ADDRESS_SIZE = 128 /* including the NUL */
};

void tt_frame_header(uint8_t out[TT_FRAME_HEADER_SIZE], uint8_t type, struct tt_bytes *const *parts,
                     size_t part_count);

struct tt_frame_reader {
    uint8_t header[TT_FRAME_HEADER_SIZE]; /* header of the current frame */
    size_t header_size;                   /* header bytes received */
    struct tt_bytes *payload;             /* owned; NULL until the header is complete */
    uint8_t *fill;                        /* writable pointer to the payload's bytes */
    size_t filled;                        /* payload bytes received */
    size_t size_max;                      /* payload limit; may be changed between frames */
};
struct tt_frame {
    uint8_t type;             /* the core's types start at TT_TRANSPORT_TYPE_MIN */
    struct tt_bytes *payload; /* the caller owns the reference; never NULL */
};
void tt_frame_reader_init(struct tt_frame_reader *reader, size_t size_max);
void tt_frame_reader_fini(struct tt_frame_reader *reader);
/* Assembles a peer protocol frame by consuming the front of *bytes. Returns 1 if *ret_frame is
 * complete (call again with the rest), 0 if more bytes are needed, or a negative error code. */
int tt_frame_read(struct tt_frame_reader *reader, struct tt_str *bytes, struct tt_frame *ret_frame,
                  struct tt_err *err) TT_MUST_USE;

struct tt_hello {
    uint64_t from;                       /* the dialler's member ID; must match its certificate */
    uint64_t to;                         /* the intended recipient's member ID */
    uint64_t from_incarnation;           /* of the dialler's data directory */
    uint64_t to_incarnation;             /* as recorded for the recipient; 0: none yet */
    uint8_t channel;                     /* enum tt_transport_channel */
    char cluster_id[TT_CLUSTER_ID_SIZE]; /* NUL-terminated; a different ID is rejected */
    /* The dialler's host:port, logged on rejection; "" = unknown. */
    char address[TT_HELLO_ADDRESS_SIZE];
};
struct tt_bytes *tt_hello_encode(const struct tt_hello *hello);
int tt_hello_decode(struct tt_str payload, struct tt_hello *ret_hello,
                    struct tt_err *err) TT_MUST_USE;

#endif
