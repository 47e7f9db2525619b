/* Both cuts fall between UTF-8 characters. */
#include "base/elide.h"

#include <stdio.h>
#include <string.h>

#include "base/buf.h"

enum { MARKER_SIZE = 48, FORMATTED_SIZE_MAX = 64 << 20 };

size_t tt_elide(struct tt_str text, char *out, size_t out_size)
{
    TT_ASSERT(out_size > 0);
    if (text.len < out_size || out_size < (size_t)2 * MARKER_SIZE) {
        struct tt_str all = text.len < out_size ? text : tt_utf8_head(text, out_size - 1);
        memcpy(out, all.len > 0 ? all.ptr : "", all.len);
        out[all.len] = '\0';
        return all.len;
    }
    size_t half = (out_size - MARKER_SIZE) / 2;
    struct tt_str head = tt_utf8_head(text, half), tail = tt_str_skip(text, text.len - half);
    while (tail.len > 0 && ((unsigned char)tail.ptr[0] & 0xc0) == 0x80) {
        tail = tt_str_skip(tail, 1);
    }
    (void)snprintf(out, out_size, "%.*s ... [%zu bytes omitted] ... %.*s", TT_STR_ARG(head),
                   text.len - head.len - tail.len, TT_STR_ARG(tail));
    return strlen(out);
}

struct tt_str tt_elide_copy(struct tt_arena *arena, struct tt_str text, size_t size)
{
    size = text.len < size ? text.len + 1 : size;
    char *copy = tt_arena_alloc(arena, size);
    return copy != NULL ? tt_str(copy, tt_elide(text, copy, size)) : TT_STR("");
}

struct tt_str tt_elide_vprintf(struct tt_arena *arena, size_t size, const char *fmt, va_list args)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, FORMATTED_SIZE_MAX);
    tt_buf_vprintf(&text, fmt, args);
    return tt_elide_copy(arena, tt_buf_view(&text), size);
}
