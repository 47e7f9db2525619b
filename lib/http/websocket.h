/* The server side of WebSocket framing (RFC 6455, sections 4.2.2 and 5). This is a codec without
 * I/O. Messages are delivered in chunks as they arrive, and the caller enforces any size limit.
 *
 * Ownership: a chunk is valid until the next call on the codec.
 * Thread: one.
 * Errors: TT_EPROTO for invalid frames (unmasked, extension bits, fragmented control frames). */
#ifndef LIB_HTTP_WEBSOCKET_H
#define LIB_HTTP_WEBSOCKET_H

#include "base/buf.h"

enum { TT_WEBSOCKET_ACCEPT_SIZE = 29, TT_WEBSOCKET_CHUNK_MAX = 8 << 10 };
enum tt_websocket_kind {
    TT_WEBSOCKET_TEXT = 1,
    TT_WEBSOCKET_BINARY = 2,
    TT_WEBSOCKET_CLOSE = 8,
    TT_WEBSOCKET_PING = 9, /* respond with a PONG of the same bytes */
    TT_WEBSOCKET_PONG = 10,
};
struct tt_websocket_chunk {
    enum tt_websocket_kind kind; /* type of the enclosing message */
    struct tt_str bytes;         /* unmasked */
    bool is_first;               /* first chunk of its message */
};
struct tt_websocket {
    uint8_t head[14];                   /* header of the frame being read */
    size_t head_size;                   /* bytes in head */
    uint64_t left;                      /* payload bytes remaining */
    size_t mask_at;                     /* index of the next mask byte */
    enum tt_websocket_kind kind;        /* type of the message that continuation frames extend */
    bool in_payload;                    /* the header is complete */
    bool is_first;                      /* no chunk of this message was delivered yet */
    char chunk[TT_WEBSOCKET_CHUNK_MAX]; /* backs the most recent chunk */
};
/* Writes the NUL-terminated sec-websocket-accept value for the client's sec-websocket-key `key`,
 * which is not validated. */
void tt_websocket_accept(struct tt_str key, char out[TT_WEBSOCKET_ACCEPT_SIZE]);
/* Parses WebSocket frames from *input, advancing it, and returns true with the next piece of
 * payload in *ret_chunk. Returns false if more input is needed (*ret_code is TT_OK) or the input is
 * invalid (*ret_code is an error). Start with a zeroed `socket`. A control frame that is split
 * across inputs yields several pieces, each with is_first set. */
bool tt_websocket_next(struct tt_websocket *socket, struct tt_str *input,
                       struct tt_websocket_chunk *ret_chunk, int *ret_code);
/* Appends to `out` a complete WebSocket message of `kind` as one unmasked frame, whose payload is
 * `first` (may be empty) followed by `second`. */
void tt_websocket_put(struct tt_buf *out, enum tt_websocket_kind kind, struct tt_str first,
                      struct tt_str second);

#endif
