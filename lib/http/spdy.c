/* A frame has an 8-byte header: the stream ID (data frames) or version and type (control frames),
 * then flags and a 24-bit size. Header blocks form one zlib stream across frames. This codec writes
 * only stored blocks, each followed by an empty block that makes the reader flush its output. */
#include "lib/http/spdy.h"

enum {
    HEAD = 8,
    VERSION = 0x8003,
    SYN_STREAM = 1,
    SYN_REPLY = 2,
    RST_STREAM = 3,
    PING = 6,
    FLAG_FIN = 1,
    BLOCK_MAX = 4096, /* bytes of headers; a zlib stored block holds 65,535 */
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

/* ---- reading ---- */

void tt_spdy_init(struct tt_spdy *spdy)
{
    memset(spdy, 0, sizeof *spdy);
    tt_buf_init(&spdy->control, TT_SPDY_CONTROL_MAX + HEAD);
}

void tt_spdy_fini(struct tt_spdy *spdy)
{
    tt_buf_fini(&spdy->control);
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

/* Decodes a control frame. Returns false if the frame is ignored. */
static bool read_control(const struct tt_buf *frame, struct tt_spdy_event *ret_event)
{
    uint32_t type = get_u32(frame->ptr) & 0xffff;
    if (frame->len < HEAD + 4 || (type != SYN_REPLY && type != RST_STREAM && type != PING)) {
        return false;
    }
    *ret_event = (struct tt_spdy_event){.kind = type == SYN_REPLY    ? TT_SPDY_REPLY
                                                : type == RST_STREAM ? TT_SPDY_RESET
                                                                     : TT_SPDY_PING,
                                        .id = get_u32(frame->ptr + HEAD) & 0x7fffffff};
    return type != PING || ret_event->id % 2 == 0; /* an odd ID is the reply to a client ping */
}

static void begin_data(struct tt_spdy *spdy, uint32_t id, uint32_t flags, uint32_t size)
{
    spdy->data =
        (struct tt_spdy_event){.kind = TT_SPDY_DATA, .id = id, .is_end = (flags & FLAG_FIN) != 0};
    spdy->data_left = size;
    tt_buf_reset(&spdy->control);
}

bool tt_spdy_next(struct tt_spdy *spdy, struct tt_str *input, struct tt_spdy_event *ret_event,
                  int *ret_code)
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
            bool is_event = read_control(&spdy->control, ret_event);
            tt_buf_reset(&spdy->control);
            if (is_event) {
                return true;
            }
        }
    }
    return false;
}
