/* Fuzzes the parsers for HAProxy responses. */
#include "reconciler/provider/haproxy_text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); // NOLINT: the name is libFuzzer's

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) // NOLINT
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16384, 16 << 20);
    TT_AUTO_BUF struct tt_buf json;
    struct tt_str text = tt_str((const char *)data, size);
    yyjson_doc *doc = NULL;
    tt_buf_init(&json, 4 << 20);
    int code = tt_json_read(arena, TT_STR("[{\"name\":\"a\"},{\"name\":\"b\"}]"), &doc, NULL);
    TT_ASSERT(code == TT_OK);
    haproxy_read_errors(text, yyjson_doc_get_root(doc), &json);
    code = tt_json_read(arena, tt_buf_view(&json), &doc, NULL);
    TT_ASSERT(code == TT_OK);
    tt_buf_reset(&json);
    if (haproxy_read(text, &json, NULL) == TT_OK && tt_buf_ok(&json)) {
        int r = tt_json_read(arena, tt_buf_view(&json), &doc, NULL);
        TT_ASSERT(r == TT_OK || r == TT_ETOOLARGE); /* the output is always valid JSON */
    }
    return 0;
}
