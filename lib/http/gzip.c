/* Compresses with zlib. The compressor exists only during a call, so an idle server has none. */
#include "lib/http/gzip.h"

#define ZLIB_CONST
#include <zlib.h>

enum { GZIP_WINDOW_BITS = 16 + MAX_WBITS, MEMORY_LEVEL = 8 };

bool tt_http_gzip(struct tt_buf *out, const struct tt_http_part *parts, size_t part_count)
{
    z_stream z = {0};
    unsigned char block[8 << 10];
    if (deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, GZIP_WINDOW_BITS, MEMORY_LEVEL,
                     Z_DEFAULT_STRATEGY) != Z_OK) {
        return false;
    }
    int r = Z_OK;
    for (size_t i = 0; i <= part_count; i++) {
        struct tt_str bytes = i < part_count ? parts[i].bytes : TT_STR("");
        z.next_in = (const unsigned char *)bytes.ptr;
        z.avail_in = (unsigned)bytes.len;
        do {
            z.next_out = block;
            z.avail_out = sizeof block;
            r = deflate(&z, i < part_count ? Z_NO_FLUSH : Z_FINISH);
            tt_buf_append(out, block, sizeof block - z.avail_out);
        } while (z.avail_out == 0);
    }
    (void)deflateEnd(&z); /* only reports an incomplete stream, as `r` does */
    return r == Z_STREAM_END && tt_buf_ok(out);
}
