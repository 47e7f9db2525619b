/* Fuzzes the requests of PutEvents. Every entry that is accepted must be a valid event. */
#include "model/events/put_events.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 32 << 20);
    struct tt_put_events put = {
        .arena = arena, .doc = tt_json_new(arena), .accepts_values = size % 2 == 0};
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, tt_str((const char *)data, size), &doc, NULL) != TT_OK ||
        tt_put_events_parse(&put, yyjson_doc_get_root(doc), NULL) != TT_OK) {
        return 0;
    }
    TT_AUTO_BUF struct tt_buf records;
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX);
    while (tt_put_events_next(&put)) {
        for (size_t i = 0; i < put.count; i++) {
            if (tt_put_events_in_batch(&put, &put.entries[i])) {
                int r = tt_event_encode(&records, put.entries[i].event, TT_STR("user"), NULL);
                TT_ASSERT(r == TT_OK);
            }
        }
    }
    return 0;
}
