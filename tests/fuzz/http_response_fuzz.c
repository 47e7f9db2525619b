/* Fuzzes the HTTP/1.1 responses of pods, webhooks and agents, and the rewriting of their links. The
 * first byte selects whether the request was HEAD, and the second byte selects the read size. Input
 * continues after the response has ended or failed, which must not change the result. */
#include "api/routes/pods/proxy_links.h"
#include "lib/http/response.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct reader {
    struct tt_http_response *response;
    struct proxy_links links;
    struct tt_buf page;
    bool has_head;
};

static void on_head(void *ctx)
{
    struct reader *reader = ctx;
    int status = tt_http_response_status(reader->response);
    TT_ASSERT(!reader->has_head && status >= 200 && status <= 999);
    reader->has_head = true;
}

static void on_body(void *ctx, struct tt_str bytes)
{
    struct reader *reader = ctx;
    TT_ASSERT(reader->has_head);
    proxy_links_write(&reader->links, bytes, &reader->page);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct tt_http_response_events events = {on_head, on_body};
    if (size < 2) {
        return 0;
    }
    const size_t read_size = (size_t)data[1] * data[1] + 1;
    struct reader reader = {.has_head = false};
    reader.response = tt_http_response_new(&events, &reader, (data[0] & 1) != 0);
    proxy_links_init(&reader.links, TT_STR("/proxy"));
    tt_buf_init(&reader.page, 1 << 20);
    enum tt_http_response_state state = TT_HTTP_RESPONSE_MORE;
    for (struct tt_str rest = tt_str((const char *)data + 2, size - 2); rest.len > 0;
         rest = tt_str_skip(rest, read_size)) {
        struct tt_str part = tt_str_head(rest, read_size);
        enum tt_http_response_state next = tt_http_response_read(reader.response, &part);
        TT_ASSERT(state == TT_HTTP_RESPONSE_MORE || next == state);
        state = next;
    }
    TT_ASSERT(tt_http_response_end(reader.response) != TT_HTTP_RESPONSE_DONE || reader.has_head);
    tt_http_response_free(reader.response);
    tt_buf_fini(&reader.page);
    return 0;
}
