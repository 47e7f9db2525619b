/* SPDY/3.1 as far as sessions in pods need it, as a client: streams that we open, and their bytes.
 *
 * A codec without I/O. Writing: frames are appended to a buffer. Reading: bytes of any size go in,
 * events come out. Headers are only ever sent; those of replies mean nothing here and are skipped,
 * so that nothing has to be decompressed.
 * Ownership: texts are borrowed. Thread: one. Errors: TT_EPROTO for what is no SPDY.
 * Source: SPDY Protocol, draft 3.1 (control frames, name/value header block). */
#ifndef LIB_HTTP_SPDY_H
#define LIB_HTTP_SPDY_H

#include "lib/http/server.h"

enum { TT_SPDY_CONTROL_MAX = 64 << 10, TT_SPDY_HEADERS_MAX = 8 };

enum tt_spdy_kind {
    TT_SPDY_REPLY, /* the peer took the stream */
    TT_SPDY_DATA,  /* bytes of it; may be empty */
    TT_SPDY_RESET, /* it refused or broke it off */
    TT_SPDY_PING,  /* answer with tt_spdy_pong */
};
struct tt_spdy_event {
    enum tt_spdy_kind kind; /* says which of the others count */
    uint32_t id;            /* of the stream, or of the ping */
    struct tt_str bytes;    /* DATA: borrowed from the input */
    bool is_end;            /* DATA: the peer sends no more on this stream */
};
struct tt_spdy {
    struct tt_buf control;     /* a control frame that is not whole yet, or the head of any */
    struct tt_spdy_event data; /* the frame whose bytes come; id 0: none */
    uint32_t data_left;        /* bytes of it to come */
    bool has_context;          /* headers were sent: their compression has begun */
};
void tt_spdy_init(struct tt_spdy *spdy);
void tt_spdy_fini(struct tt_spdy *spdy);
/* ids are odd and grow. At most TT_SPDY_HEADERS_MAX headers of some hundred bytes together. */
void tt_spdy_open(struct tt_spdy *spdy, uint32_t id, const struct tt_http_header *headers,
                  size_t header_count, struct tt_buf *out);
void tt_spdy_data(uint32_t id, struct tt_str bytes, bool is_end, struct tt_buf *out);
void tt_spdy_pong(uint32_t id, struct tt_buf *out);
/* Takes bytes off *input until there is an event: true. False: all is used up, or *ret_code says
 * what is wrong. */
bool tt_spdy_next(struct tt_spdy *spdy, struct tt_str *input, struct tt_spdy_event *ret_event,
                  int *ret_code);

#endif
