/* Valid text is parsed once and costs nothing extra. Otherwise one scan copies it token by token
 * and replaces the defects. The scan relies on balanced quotes and brackets, which tutti's encoder
 * has always produced; any other text fails with the parser's error. */
#include "lib/json/stored.h"

#define REPLACEMENT "\xef\xbf\xbd" /* U+FFFD */

/* Returns the size of the string at the start of `text`, including its quotes. */
static size_t string_size(struct tt_str text)
{
    size_t size = 1;
    while (size < text.len && text.ptr[size] != '"') {
        size += text.ptr[size] == '\\' ? 2 : 1;
    }
    return size < text.len ? size + 1 : text.len;
}

/* Returns the size of the object or array at the start of `text`. */
static size_t container_size(struct tt_str text)
{
    size_t size = 0, depth = 0;
    do {
        char c = text.ptr[size];
        depth += c == '{' || c == '[';
        depth -= c == '}' || c == ']';
        size += c == '"' ? string_size(tt_str_skip(text, size)) : 1;
    } while (depth > 0 && size < text.len);
    return size;
}

static void repair_string(struct tt_buf *out, struct tt_str text)
{
    const struct tt_str nul = TT_STR("\\u0000");
    while (text.len > 0) {
        bool is_nul = tt_str_starts(text, nul);
        size_t size = text.ptr[0] == '\\' ? 2 : tt_utf8_sequence(text);
        tt_buf_str(out, is_nul || size == 0 ? TT_STR(REPLACEMENT) : tt_str_head(text, size));
        text = tt_str_skip(text, is_nul ? nul.len : size > 0 ? size : 1);
    }
}

static void repair(struct tt_buf *out, struct tt_str text)
{
    int depth = 0;
    while (text.len > 0) {
        char c = text.ptr[0];
        bool opens = c == '{' || c == '[';
        size_t size = 1;
        if (c == '"') {
            size = string_size(text);
            repair_string(out, tt_str_head(text, size));
        } else if (opens && depth == TT_JSON_STORED_DEPTH_MAX) {
            size = container_size(text);
            tt_buf_c(out, "null");
        } else if (tt_str_starts(text, TT_STR("inf")) || tt_str_starts(text, TT_STR("nan"))) {
            size = 3;
            tt_buf_char(out, '0');
        } else {
            depth += opens - (c == '}' || c == ']');
            tt_buf_char(out, c);
        }
        text = tt_str_skip(text, size);
    }
}

int tt_json_read_stored(struct tt_arena *arena, struct tt_str text, yyjson_doc **ret_doc,
                        struct tt_err *err)
{
    int r = tt_json_read(arena, text, ret_doc, NULL);
    if (r == TT_OK) {
        return TT_OK;
    }
    TT_AUTO_BUF struct tt_buf repaired;
    tt_buf_init(&repaired, TT_JSON_SIZE_MAX);
    repair(&repaired, text);
    r = tt_json_read(arena, tt_buf_ok(&repaired) ? tt_buf_view(&repaired) : text, ret_doc, err);
    if (repaired.len > 0) {
        explicit_bzero(repaired.ptr, repaired.len); /* the text may be a decrypted Secret */
    }
    return r;
}
