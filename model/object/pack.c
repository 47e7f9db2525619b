/* The packed form is a marker byte and then segments. A segment is the length of a literal and the
 * length of a decoded run (u32 LE each), followed by both. A run has whole groups of four base64
 * digits without padding, so encoding it again yields the same text. */
#include "model/object/pack.h"

#include "base/intmath.h"

enum { MARKER = 1, HEAD_SIZE = 8, RUN_SIZE_MIN = 64 };

struct segment {
    struct tt_str literal;
    struct tt_str run; /* base64; empty at the end of the text */
};

static bool is_base64_digit(char c)
{
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '+' ||
           c == '/';
}

/* Removes the first segment from `text` and returns it. */
static struct segment take_segment(struct tt_str *text)
{
    size_t start = 0, end = 0;
    for (; end < text->len; end++) {
        if (!is_base64_digit(text->ptr[end])) {
            if (end - start >= RUN_SIZE_MIN) {
                break;
            }
            start = end + 1;
        }
    }
    start = end - start >= RUN_SIZE_MIN ? start : end;
    size_t size = (end - start) / 4 * 4;
    const struct segment segment = {tt_str_head(*text, start), tt_str(text->ptr + start, size)};
    *text = tt_str_skip(*text, start + size);
    return segment;
}

size_t tt_pack_size(struct tt_str text)
{
    size_t size = 1;
    while (text.len > 0) {
        const struct segment segment = take_segment(&text);
        size += HEAD_SIZE + segment.literal.len + segment.run.len / 4 * 3;
    }
    return size;
}

void tt_pack(struct tt_str text, struct tt_buf *buf)
{
    tt_buf_char(buf, MARKER);
    while (text.len > 0) {
        const struct segment segment = take_segment(&text);
        size_t size = segment.run.len / 4 * 3;
        uint8_t head[HEAD_SIZE];
        tt_le64_put(head, (uint64_t)size << 32 | segment.literal.len);
        tt_buf_append(buf, head, sizeof head);
        tt_buf_str(buf, segment.literal);
        char *out = size > 0 ? tt_buf_reserve(buf, size) : NULL;
        if (out != NULL) {
            buf->len += (size_t)tt_base64_decode(segment.run, out, size); /* the run is valid */
        }
    }
}

bool tt_is_packed(struct tt_str bytes)
{
    return bytes.len > 0 && bytes.ptr[0] == MARKER;
}

bool tt_unpack(struct tt_str packed, struct tt_buf *buf)
{
    packed = tt_str_skip(packed, 1);
    while (packed.len >= HEAD_SIZE) {
        uint64_t head = tt_le64_get((const uint8_t *)packed.ptr);
        size_t literal_size = (uint32_t)head, size = head >> 32;
        packed = tt_str_skip(packed, HEAD_SIZE);
        if (literal_size + size > packed.len) {
            return false;
        }
        tt_buf_str(buf, tt_str_head(packed, literal_size));
        char *out = tt_buf_reserve(buf, tt_base64_encoded_size(size) + 1);
        if (out != NULL) {
            buf->len += tt_base64_encode(packed.ptr + literal_size, size, out);
        }
        packed = tt_str_skip(packed, literal_size + size);
    }
    return packed.len == 0;
}
