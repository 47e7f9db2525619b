/* Replaces invalid UTF-8 and the C0 and C1 control characters. */
#include "base/printable.h"

/* Appends the first character of `rest`, or '?' if it is unprintable. Returns the bytes
 * consumed. */
static size_t add_character(struct tt_buf *buf, struct tt_str rest)
{
    size_t size = tt_utf8_sequence(rest);
    unsigned char c = (unsigned char)rest.ptr[0];
    bool is_c1 = size == 2 && c == 0xc2 && (unsigned char)rest.ptr[1] < 0xa0;
    if (size == 0 || c < 0x20 || c == 0x7f || is_c1) {
        tt_buf_char(buf, '?');
        return size > 0 ? size : 1;
    }
    tt_buf_append(buf, rest.ptr, size);
    return size;
}

size_t tt_buf_printable(struct tt_buf *buf, struct tt_str text)
{
    size_t width = 0;
    while (text.len > 0) {
        text = tt_str_skip(text, add_character(buf, text));
        width++;
    }
    return width;
}

void tt_buf_printable_json(struct tt_buf *buf, struct tt_str json)
{
    size_t copied = 0;
    for (size_t i = 0; i < json.len; i++) {
        unsigned char c = (unsigned char)json.ptr[i];
        bool is_c1 = c >= 0x80 && c < 0xa0 && i > copied && (unsigned char)json.ptr[i - 1] == 0xc2;
        if (is_c1 || c == 0x7f) {
            tt_buf_append(buf, json.ptr + copied, i - copied - is_c1);
            tt_buf_printf(buf, "\\u%04x", c);
            copied = i + 1;
        }
    }
    tt_buf_str(buf, tt_str_skip(json, copied));
}
