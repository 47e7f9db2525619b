/* Builds and finds HTTP/2 frames (RFC 9113 section 4.1): 24 bits length, 8 type, 8 flags and 32
 * stream.
 *
 * Ownership: all arguments are borrowed.
 * Thread: the test's thread.
 * Errors: none. */
#ifndef TESTS_UNIT_LIB_HTTP_FRAMES_H
#define TESTS_UNIT_LIB_HTTP_FRAMES_H

#include "tests/unit/lib/http/raw.h"

enum {
    F_DATA = 0,
    F_HEADERS = 1,
    F_RST = 3,
    F_SETTINGS = 4,
    F_PING = 6,
    F_GOAWAY = 7,
    F_WINDOW_UPDATE = 8,
    F_CONTINUATION = 9
};
enum { COMPRESSION_ERROR = 9, ENHANCE_YOUR_CALM = 11 };
enum { END_STREAM = 1, END_HEADERS = 4 };

/* The header block of GET https / with an :authority, using only HPACK's static table. */
static const char get_root[] = {(char)0x82, (char)0x87, (char)0x84, 0x41, 0x01, 'a'};

static inline void put_frame(struct tt_buf *buf, int type, int flags, uint32_t stream,
                             struct tt_str payload)
{
    const char head[9] = {(char)(payload.len >> 16),
                          (char)(payload.len >> 8),
                          (char)payload.len,
                          (char)type,
                          (char)flags,
                          (char)(stream >> 24),
                          (char)(stream >> 16),
                          (char)(stream >> 8),
                          (char)stream};
    tt_buf_append(buf, head, sizeof head);
    tt_buf_str(buf, payload);
}

/* Returns the payload of the first frame of `type` on `stream`, or TT_STR_NONE if none has
 * arrived. */
static inline struct tt_str find_frame(const struct raw *raw, int type, uint32_t stream)
{
    struct tt_str rest = tt_buf_view(&raw->in);
    while (rest.len >= 9) {
        const unsigned char *head = (const unsigned char *)rest.ptr;
        size_t size = (size_t)head[0] << 16 | (size_t)head[1] << 8 | head[2];
        uint32_t at = (uint32_t)head[5] << 24 | (uint32_t)head[6] << 16 | (uint32_t)head[7] << 8 |
                      (uint32_t)head[8];
        struct tt_str payload = tt_str_head(tt_str_skip(rest, 9), size);
        if (head[3] == type && at == stream) {
            return payload;
        }
        rest = tt_str_skip(rest, 9 + size);
    }
    return TT_STR_NONE;
}

#endif
