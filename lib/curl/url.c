#include "lib/curl/url.h"

static bool is_alnum(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
}

void url_escape(struct tt_buf *buf, struct tt_str text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.ptr[i];
        if (is_alnum(c) || (c != '\0' && strchr("-._~", c) != NULL)) {
            tt_buf_char(buf, c);
        } else {
            tt_buf_printf(buf, "%%%02X", (unsigned char)c);
        }
    }
}
