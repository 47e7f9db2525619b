/* Fuzzes the text decoders of base/. They must not access memory out of bounds, and accepted input
 * must survive a round trip. */
#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_hex(struct tt_str text)
{
    TT_AUTO_FREE uint8_t *bytes = tt_xmalloc(text.len / 2 + 1);
    ptrdiff_t size = tt_hex_decode(text, bytes, text.len / 2);
    if (size >= 0) {
        TT_AUTO_FREE char *again = tt_xmalloc(2 * (size_t)size + 1);
        size_t len = tt_hex_encode(bytes, (size_t)size, again);
        TT_ASSERT(tt_str_eq_nocase(tt_str(again, len), text));
    }
}

static void check_base64(struct tt_str text)
{
    size_t capacity = text.len / 4 * 3;
    TT_AUTO_FREE uint8_t *bytes = tt_xmalloc(capacity);
    ptrdiff_t size = tt_base64_decode(text, bytes, capacity);
    if (size >= 0) {
        TT_AUTO_FREE char *again = tt_xmalloc(tt_base64_encoded_size((size_t)size) + 1);
        size_t len = tt_base64_encode(bytes, (size_t)size, again);
        TT_ASSERT(tt_str_eq(tt_str(again, len), text)); /* the encoding is canonical */
    }
}

static void check_time(struct tt_str text)
{
    uint64_t wall_ms;
    uint64_t again_ms;
    char out[TT_TIME_TEXT_SIZE];
    if (tt_time_parse(text, &wall_ms)) {
        size_t len = tt_time_format_ms(wall_ms, out);
        TT_ASSERT(tt_time_parse(tt_str(out, len), &again_ms) && again_ms == wall_ms);
    }
}

static void check_quote(struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf quoted;
    tt_buf_init(&quoted, 6 * text.len + 2);
    tt_json_quote(&quoted, text);
    TT_ASSERT(tt_buf_ok(&quoted));
    TT_ASSERT(tt_utf8_valid(tt_buf_view(&quoted)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    /* Use an exactly sized copy, so that the sanitizer detects a one-byte overrun. */
    TT_AUTO_FREE char *copy = tt_xmemdup(data, size);
    struct tt_str text = tt_str(copy, size);
    uint64_t u64;
    int64_t i64;
    check_hex(text);
    check_base64(text);
    check_time(text);
    check_quote(text);
    (void)tt_str_to_u64(text, &u64); /* only for the sanitizers */
    (void)tt_str_to_i64(text, &i64); /* only for the sanitizers */
    return 0;
}
