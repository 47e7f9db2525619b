/* WebSocket frames, as a server: what a client's bytes say, and what is sent back.
 *
 * A codec without I/O. Messages come in pieces as they arrive; their maximum is the reader's
 * business. Ownership: pieces lie in the codec until the next call. Thread: one. Errors: TT_EPROTO
 * for frames that break the rules (not masked, extensions, control frames in parts).
 * Source: RFC 6455, 4.2.2 and 5. */
#ifndef LIB_HTTP_WEBSOCKET_H
#define LIB_HTTP_WEBSOCKET_H

#include "base/buf.h"

enum { TT_WEBSOCKET_ACCEPT_SIZE = 29, TT_WEBSOCKET_PIECE_MAX = 8 << 10 };
enum tt_websocket_kind {
    TT_WEBSOCKET_TEXT = 1,
    TT_WEBSOCKET_BINARY = 2,
    TT_WEBSOCKET_CLOSE = 8,
    TT_WEBSOCKET_PING = 9, /* answer with a PONG of the same bytes */
    TT_WEBSOCKET_PONG = 10,
};
struct tt_websocket_piece {
    enum tt_websocket_kind kind; /* of the message it belongs to */
    struct tt_str bytes;         /* unmasked */
    bool is_first;               /* a message begins with it */
};
struct tt_websocket {
    uint8_t head[14];                   /* of the frame that is being read */
    size_t head_size;                   /* bytes in it */
    uint64_t left;                      /* of its payload */
    size_t mask_at;                     /* which byte of the mask is next */
    enum tt_websocket_kind kind;        /* of the message that goes on in further frames */
    bool in_payload;                    /* the head is whole */
    bool is_first;                      /* of the message: nothing of it was told yet */
    char piece[TT_WEBSOCKET_PIECE_MAX]; /* what was told last */
};
/* What the answer's sec-websocket-accept says to this sec-websocket-key. */
void tt_websocket_accept(struct tt_str key, char out[TT_WEBSOCKET_ACCEPT_SIZE]);
/* A zeroed struct begins. Takes bytes off *input until there is a piece: true. False: all is used
 * up, or *ret_code says what is wrong. */
bool tt_websocket_next(struct tt_websocket *socket, struct tt_str *input,
                       struct tt_websocket_piece *ret_piece, int *ret_code);
/* A whole message: two parts, the first of which may be empty. */
void tt_websocket_put(struct tt_buf *out, enum tt_websocket_kind kind, struct tt_str first,
                      struct tt_str second);

#endif
