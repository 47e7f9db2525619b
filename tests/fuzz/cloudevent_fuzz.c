/* Fuzzes publish requests: every accepted event must be readable and deliverable. The input is the
 * content type, header lines "NAME:VALUE", an empty line and the body. */
#include "model/events/binding.h"
#include "model/events/subscription.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void deliver(struct tt_arena *arena, struct tt_str stored)
{
    const struct tt_event_filter filter = {.is_eventbridge = true};
    struct tt_candidate candidate = {.record.bytes = stored, .lane = TT_LANE_TOPIC};
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 2 * TT_EVENT_SIZE_MAX);
    int r = tt_candidate_open(arena, &filter, &candidate, NULL);
    TT_ASSERT(r == TT_OK);
    tt_event_write_headers(candidate.event, &out);
    (void)tt_event_write_data(candidate.event, &out);
    TT_ASSERT(tt_buf_ok(&out));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 256 << 20);
    struct tt_event_header headers[64];
    struct tt_event_message message = {.headers = headers, .body = {(const char *)data, size}};
    struct tt_str line;
    (void)tt_str_cut(&message.body, '\n', &message.content_type);
    while (message.header_count < 64 && tt_str_cut(&message.body, '\n', &line) && line.len > 0) {
        (void)tt_str_cut(&line, ':', &headers[message.header_count].name);
        headers[message.header_count++].value = line;
    }
    TT_AUTO_BUF struct tt_buf records;
    tt_buf_init(&records, TT_STREAM_APPEND_SIZE_MAX);
    size_t count = 0;
    if (tt_event_read_message(arena, &message, TT_STR("ada"), &records, &count, NULL) == TT_OK &&
        count == 1) {
        deliver(arena, tt_str_skip(tt_buf_view(&records), TT_STREAM_RECORD_OVERHEAD));
    }
    return 0;
}
