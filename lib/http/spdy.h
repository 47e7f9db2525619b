/* SPDY/3.1, as far as pod sessions need it: client-initiated streams and their data.
 * Source: SPDY Protocol, draft 3.1 (control frames, name/value header block).
 *
 * This is a codec without I/O. Writers append frames to a buffer, and the reader turns input of any
 * size into events. Only a client's headers are decompressed; reply headers are skipped.
 *
 * Ownership: strings are borrowed.
 * Thread: one.
 * Errors: TT_EPROTO for malformed SPDY. */
#ifndef LIB_HTTP_SPDY_H
#define LIB_HTTP_SPDY_H

#include "lib/http/server.h"

enum {
    TT_SPDY_CONTROL_MAX = 64 << 10,
    TT_SPDY_HEADERS_MAX = 8,
    TT_SPDY_RECEIVED_BLOCK_SIZE_MAX = 512, /* of a client's decompressed headers */
};

enum tt_spdy_kind {
    TT_SPDY_REPLY,  /* the peer accepted the stream */
    TT_SPDY_DATA,   /* stream data; may be empty */
    TT_SPDY_RESET,  /* the peer refused or aborted the stream */
    TT_SPDY_PING,   /* respond with tt_spdy_pong */
    TT_SPDY_OPEN,   /* only from a client: it opened a stream */
    TT_SPDY_GOAWAY, /* only from a client: it opens no more streams */
};
struct tt_spdy_event {
    enum tt_spdy_kind kind;               /* determines which members are used */
    uint32_t id;                          /* stream or ping ID */
    struct tt_str bytes;                  /* DATA: borrowed from the input */
    bool is_end;                          /* DATA, OPEN: the peer sends no more on this stream */
    const struct tt_http_header *headers; /* OPEN: valid until the next event */
    size_t header_count;                  /* at most TT_SPDY_HEADERS_MAX */
};
struct spdy_inflater;
struct tt_spdy {
    struct tt_buf control;          /* a partial control frame or frame header */
    struct tt_spdy_event data;      /* the data frame being read; id 0: none */
    uint32_t data_left;             /* bytes remaining in that frame */
    bool has_context;               /* the header compression stream has started */
    struct tt_buf *control_copy;    /* borrowed; if set, receives each complete control frame */
    struct spdy_inflater *inflater; /* owned; NULL until a client's first headers */
};
void tt_spdy_init(struct tt_spdy *spdy);
void tt_spdy_fini(struct tt_spdy *spdy);
/* Appends to `out` a SPDY frame that opens stream `id`. IDs must be odd and increasing. Asserts
 * that there are at most TT_SPDY_HEADERS_MAX headers and that they encode to at most 4 KiB. */
void tt_spdy_open(struct tt_spdy *spdy, uint32_t id, const struct tt_http_header *headers,
                  size_t header_count, struct tt_buf *out);
void tt_spdy_data(uint32_t id, struct tt_str bytes, bool is_end, struct tt_buf *out);
void tt_spdy_pong(uint32_t id, struct tt_buf *out);
void tt_spdy_reset(uint32_t id, struct tt_buf *out);
void tt_spdy_goaway(struct tt_buf *out);
/* Parses SPDY frames from *input, advancing it, and returns true with the next event in *ret_event.
 * A data frame may yield several events. Skips control frames other than replies, resets and the
 * peer's pings. Returns false if more input is needed (*ret_code is TT_OK) or the input is
 * malformed (*ret_code is an error). */
bool tt_spdy_next(struct tt_spdy *spdy, struct tt_str *input, struct tt_spdy_event *ret_event,
                  int *ret_code);
/* Parses a client's frames, and returns as tt_spdy_next does. Reports all pings, skips settings and
 * window updates, and treats replies and additional headers as malformed. */
bool tt_spdy_next_from_client(struct tt_spdy *spdy, struct tt_str *input,
                              struct tt_spdy_event *ret_event, int *ret_code);

#endif
