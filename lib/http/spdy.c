/* A frame has an 8-byte header: the stream ID (data frames) or version and type (control frames),
 * then flags and a 24-bit size. Header blocks form one zlib stream across frames. This codec writes
 * only stored blocks, each followed by an empty block that makes the reader flush its output. */
#include "lib/http/spdy.h"

#define ZLIB_CONST
#include <zlib.h>

#include "base/mem.h"
#include "lib/http/spdy_dictionary.h"

enum {
    HEAD = 8,
    VERSION = 0x8003,
    SYN_STREAM = 1,
    SYN_REPLY = 2,
    RST_STREAM = 3,
    SETTINGS = 4,
    PING = 6,
    GOAWAY = 7,
    WINDOW_UPDATE = 9,
    STATUS_CANCEL = 5,
    SYN_STREAM_FIELDS = 10, /* bytes before the header block */
    FLAG_FIN = 1,
    BLOCK_MAX = 4096, /* bytes of headers; a zlib stored block holds 65,535 */
};

struct spdy_inflater {
    z_stream stream;
    char block[TT_SPDY_RECEIVED_BLOCK_SIZE_MAX + 1];    /* a full buffer means too large */
    struct tt_http_header headers[TT_SPDY_HEADERS_MAX]; /* point into block */
};

static void put_u16(struct tt_buf *out, uint32_t value)
{
    const uint8_t bytes[2] = {(uint8_t)(value >> 8), (uint8_t)value};
    tt_buf_append(out, bytes, sizeof bytes);
}

static void put_u32(struct tt_buf *out, uint32_t value)
{
    put_u16(out, value >> 16);
    put_u16(out, value & 0xffff);
}

static uint32_t get_u32(const char *at)
{
    uint8_t b[4];
    memcpy(b, at, sizeof b);
    return (uint32_t)b[0] << 24 | (uint32_t)b[1] << 16 | (uint32_t)b[2] << 8 | b[3];
}

/* ---- writing ---- */

static void put_control(struct tt_buf *out, uint32_t type, size_t size)
{
    put_u16(out, VERSION);
    put_u16(out, type);
    put_u32(out, (uint32_t)size); /* no flags */
}

static void put_block(struct tt_buf *out, const struct tt_buf *text)
{
    const uint8_t stored[5] = {0, (uint8_t)text->len, (uint8_t)(text->len >> 8),
                               (uint8_t)~text->len, (uint8_t)(~text->len >> 8)};
    static const uint8_t empty[5] = {0, 0, 0, 0xff, 0xff};
    tt_buf_append(out, stored, sizeof stored);
    tt_buf_str(out, tt_buf_view(text));
    tt_buf_append(out, empty, sizeof empty);
}

void tt_spdy_open(struct tt_spdy *spdy, uint32_t id, const struct tt_http_header *headers,
                  size_t header_count, struct tt_buf *out)
{
    static const uint8_t zlib[2] = {0x78, 0x01}; /* no dictionary, 32 KiB window */
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, BLOCK_MAX);
    TT_ASSERT(id % 2 == 1 && header_count <= TT_SPDY_HEADERS_MAX);
    put_u32(&text, (uint32_t)header_count);
    for (size_t i = 0; i < header_count; i++) {
        put_u32(&text, (uint32_t)headers[i].name.len);
        tt_buf_str(&text, headers[i].name);
        put_u32(&text, (uint32_t)headers[i].value.len);
        tt_buf_str(&text, headers[i].value);
    }
    TT_ASSERT(tt_buf_ok(&text));
    put_control(out, SYN_STREAM, 10 + (spdy->has_context ? 0 : sizeof zlib) + 10 + text.len);
    put_u32(out, id);
    put_u32(out, 0); /* no associated stream */
    put_u16(out, 0); /* priority */
    if (!spdy->has_context) {
        spdy->has_context = true;
        tt_buf_append(out, zlib, sizeof zlib);
    }
    put_block(out, &text);
}

void tt_spdy_data(uint32_t id, struct tt_str bytes, bool is_end, struct tt_buf *out)
{
    TT_ASSERT(bytes.len < 1 << 24);
    put_u32(out, id);
    put_u32(out, (uint32_t)bytes.len | (is_end ? (uint32_t)FLAG_FIN << 24 : 0));
    tt_buf_str(out, bytes);
}

void tt_spdy_pong(uint32_t id, struct tt_buf *out)
{
    put_control(out, PING, 4);
    put_u32(out, id);
}

void tt_spdy_reset(uint32_t id, struct tt_buf *out)
{
    put_control(out, RST_STREAM, 8);
    put_u32(out, id);
    put_u32(out, STATUS_CANCEL);
}

void tt_spdy_goaway(struct tt_buf *out)
{
    put_control(out, GOAWAY, 8);
    put_u32(out, 0); /* the server has opened no stream */
    put_u32(out, 0); /* no error */
}

/* ---- reading ---- */

void tt_spdy_init(struct tt_spdy *spdy)
{
    memset(spdy, 0, sizeof *spdy);
    tt_buf_init(&spdy->control, TT_SPDY_CONTROL_MAX + HEAD);
}

void tt_spdy_fini(struct tt_spdy *spdy)
{
    tt_buf_fini(&spdy->control);
    if (spdy->inflater != NULL) {
        (void)inflateEnd(&spdy->inflater->stream); /* cannot fail */
        tt_free(TT_TAKE(spdy->inflater));
    }
}

/* Fills `buf` up to `required` bytes. Returns false if more input is needed. */
static bool collect(struct tt_buf *buf, size_t required, struct tt_str *input)
{
    size_t missing = required > buf->len ? required - buf->len : 0;
    struct tt_str part = tt_str_head(*input, missing);
    tt_buf_str(buf, part);
    *input = tt_str_skip(*input, part.len);
    return buf->len >= required;
}

/* Returns the next chunk of a data frame. Only the last chunk carries is_end. */
static bool take_data(struct tt_spdy *spdy, struct tt_str *input, struct tt_spdy_event *ret_event)
{
    struct tt_str part = tt_str_head(*input, spdy->data_left);
    if (part.len == 0 && spdy->data_left > 0) {
        return false;
    }
    *input = tt_str_skip(*input, part.len);
    spdy->data_left -= (uint32_t)part.len;
    *ret_event = spdy->data;
    ret_event->bytes = part;
    ret_event->is_end = spdy->data.is_end && spdy->data_left == 0;
    if (spdy->data_left == 0) {
        spdy->data.id = 0;
    }
    return true;
}

/* Decodes the complete frame in spdy->control. Returns TT_ENOTFOUND if the frame is ignored. */
typedef int control_reader(struct tt_spdy *spdy, struct tt_spdy_event *ret_event);

static int read_server_control(struct tt_spdy *spdy, struct tt_spdy_event *ret_event)
{
    const struct tt_buf *frame = &spdy->control;
    uint32_t type = get_u32(frame->ptr) & 0xffff;
    if (frame->len < HEAD + 4 || (type != SYN_REPLY && type != RST_STREAM && type != PING)) {
        return TT_ENOTFOUND;
    }
    *ret_event = (struct tt_spdy_event){.kind = type == SYN_REPLY    ? TT_SPDY_REPLY
                                                : type == RST_STREAM ? TT_SPDY_RESET
                                                                     : TT_SPDY_PING,
                                        .id = get_u32(frame->ptr + HEAD) & 0x7fffffff};
    /* An odd ID is the reply to a client ping. */
    return type != PING || ret_event->id % 2 == 0 ? TT_OK : TT_ENOTFOUND;
}

/* Returns the decompressed header block, or an empty string if it is invalid or too large. */
static struct tt_str inflate_block(struct tt_spdy *spdy, struct tt_str compressed)
{
    if (spdy->inflater == NULL) {
        spdy->inflater = TT_NEW(struct spdy_inflater);
        (void)inflateInit(&spdy->inflater->stream); /* after a failure, inflate fails too */
    }
    z_stream *stream = &spdy->inflater->stream;
    stream->next_in = (const Bytef *)compressed.ptr;
    stream->avail_in = (uInt)compressed.len;
    stream->next_out = (Bytef *)spdy->inflater->block;
    stream->avail_out = sizeof spdy->inflater->block;
    int r = inflate(stream, Z_SYNC_FLUSH);
    if (r == Z_NEED_DICT && inflateSetDictionary(stream, (const Bytef *)SPDY_DICTIONARY,
                                                 sizeof SPDY_DICTIONARY - 1) == Z_OK) {
        r = inflate(stream, Z_SYNC_FLUSH);
    }
    return r == Z_OK && stream->avail_in == 0 && stream->avail_out > 0
               ? tt_str(spdy->inflater->block, sizeof spdy->inflater->block - stream->avail_out)
               : TT_STR("");
}

/* Takes a string with a 32-bit size from *block. Returns false if it is incomplete. */
static bool take_string(struct tt_str *block, struct tt_str *ret_text)
{
    if (block->len < 4 || get_u32(block->ptr) > block->len - 4) {
        return false;
    }
    *ret_text = tt_str(block->ptr + 4, get_u32(block->ptr));
    *block = tt_str_skip(*block, 4 + ret_text->len);
    return true;
}

static int read_headers(struct tt_spdy *spdy, struct tt_str compressed, struct tt_spdy_event *event)
{
    struct tt_str block = inflate_block(spdy, compressed);
    struct tt_http_header *headers = spdy->inflater->headers;
    if (block.len < 4 || get_u32(block.ptr) > TT_SPDY_HEADERS_MAX) {
        return TT_EPROTO;
    }
    event->headers = headers;
    event->header_count = get_u32(block.ptr);
    block = tt_str_skip(block, 4);
    for (size_t i = 0; i < event->header_count; i++) {
        if (!take_string(&block, &headers[i].name) || !take_string(&block, &headers[i].value)) {
            return TT_EPROTO;
        }
    }
    return block.len == 0 ? TT_OK : TT_EPROTO;
}

static int read_client_control(struct tt_spdy *spdy, struct tt_spdy_event *ret_event)
{
    const char *head = spdy->control.ptr;
    struct tt_str body = tt_str_skip(tt_buf_view(&spdy->control), HEAD);
    if (body.len < 4) {
        return TT_EPROTO;
    }
    *ret_event = (struct tt_spdy_event){.id = get_u32(body.ptr) & 0x7fffffff};
    switch (get_u32(head) & 0xffff) {
    case SYN_STREAM:
        ret_event->kind = TT_SPDY_OPEN;
        ret_event->is_end = (get_u32(head + 4) >> 24 & FLAG_FIN) != 0;
        return body.len > SYN_STREAM_FIELDS && ret_event->id % 2 == 1
                   ? read_headers(spdy, tt_str_skip(body, SYN_STREAM_FIELDS), ret_event)
                   : TT_EPROTO;
    case RST_STREAM:
        ret_event->kind = TT_SPDY_RESET;
        return TT_OK;
    case PING:
        ret_event->kind = TT_SPDY_PING;
        return TT_OK;
    case GOAWAY:
        ret_event->kind = TT_SPDY_GOAWAY;
        return TT_OK;
    case SETTINGS:
    case WINDOW_UPDATE:
        return TT_ENOTFOUND;
    default:
        return TT_EPROTO;
    }
}

static void begin_data(struct tt_spdy *spdy, uint32_t id, uint32_t flags, uint32_t size)
{
    spdy->data =
        (struct tt_spdy_event){.kind = TT_SPDY_DATA, .id = id, .is_end = (flags & FLAG_FIN) != 0};
    spdy->data_left = size;
    tt_buf_reset(&spdy->control);
}

static bool next_event(struct tt_spdy *spdy, control_reader *read_control, struct tt_str *input,
                       struct tt_spdy_event *ret_event, int *ret_code)
{
    *ret_code = TT_OK;
    while (spdy->data.id != 0 || input->len > 0) {
        if (spdy->data.id != 0) {
            return take_data(spdy, input, ret_event);
        }
        if (!collect(&spdy->control, HEAD, input)) {
            return false;
        }
        uint32_t first = get_u32(spdy->control.ptr);
        uint32_t second = get_u32(spdy->control.ptr + 4);
        uint32_t size = second & 0xffffff;
        bool is_control = first >> 31 != 0;
        if (is_control ? first >> 16 != VERSION || size > TT_SPDY_CONTROL_MAX : first == 0) {
            *ret_code = TT_EPROTO;
            return false;
        }
        if (!is_control) {
            begin_data(spdy, first, second >> 24, size);
        } else if (!collect(&spdy->control, HEAD + size, input)) {
            return false;
        } else {
            if (spdy->control_copy != NULL) {
                tt_buf_str(spdy->control_copy, tt_buf_view(&spdy->control));
            }
            int r = read_control(spdy, ret_event);
            tt_buf_reset(&spdy->control);
            if (r != TT_ENOTFOUND) {
                *ret_code = r;
                return r == TT_OK;
            }
        }
    }
    return false;
}

bool tt_spdy_next(struct tt_spdy *spdy, struct tt_str *input, struct tt_spdy_event *ret_event,
                  int *ret_code)
{
    return next_event(spdy, read_server_control, input, ret_event, ret_code);
}

bool tt_spdy_next_from_client(struct tt_spdy *spdy, struct tt_str *input,
                              struct tt_spdy_event *ret_event, int *ret_code)
{
    return next_event(spdy, read_client_control, input, ret_event, ret_code);
}
