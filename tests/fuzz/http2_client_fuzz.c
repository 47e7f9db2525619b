/* Fuzzes the HTTP/2 and gRPC clients, which read the responses of agents and of gRPC probes,
 * through a fake byte stream. The first byte selects the read size for the rest. Stream 1 is a
 * plain call, stream 3 a unary gRPC call and stream 5 a streaming one. Input continues after the
 * client has closed the stream. Every call must complete once, and only with a final status. */
#include "base/mem.h"
#include "lib/http/byte_stream.h"
#include "lib/http/grpc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CALL_COUNT = 3, MESSAGE_SIZE_MAX = 256 };

/* Fake that replaces lib/http/byte_stream.c. */
struct fake_stream {
    struct tt_byte_stream base;
    struct tt_byte_stream_config config;
};

static int fake_write(struct tt_byte_stream *stream, struct tt_str bytes)
{
    (void)stream, (void)bytes;
    return TT_OK;
}

static size_t fake_queued(const struct tt_byte_stream *stream)
{
    (void)stream;
    return 0;
}

static void fake_pause(struct tt_byte_stream *stream, bool paused)
{
    (void)stream, (void)paused;
}

static void fake_ignore(struct tt_byte_stream *stream)
{
    (void)stream;
}

/* Accepts one connection, whose fake is the data of the libuv loop. */
int tt_byte_stream_connect(const struct tt_byte_stream_config *config,
                           struct tt_byte_stream **ret_stream, struct tt_err *err)
{
    static const struct tt_byte_stream_ops ops = {fake_write, fake_queued, fake_queued, fake_ignore,
                                                  fake_pause, fake_ignore, fake_ignore};
    struct fake_stream *fake = TT_TAKE(tt_loop_uv(config->loop)->data);
    if (fake == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "connection refused");
    }
    *fake = (struct fake_stream){{&ops}, *config};
    *ret_stream = &fake->base;
    return TT_OK;
}

static void on_done(struct tt_http_call *call, const struct tt_err *err)
{
    TT_ASSERT(err != NULL || (call->status >= 200 && call->status <= 999)); /* may be relayed */
    ++*(size_t *)call->ctx;
    tt_http_call_fini(call);
}

static void on_message(struct tt_grpc_call *call, struct tt_str bytes)
{
    TT_ASSERT(bytes.len <= MESSAGE_SIZE_MAX);
    if (tt_str_find(bytes, '!') >= 0) {
        tt_grpc_cancel(call);
    }
}

static void on_grpc_done(struct tt_grpc_call *call, const struct tt_err *err)
{
    if (err == NULL) {
        on_message(call, call->reply);
    }
    ++*(size_t *)call->ctx;
}

static void set_true(void *ctx)
{
    *(bool *)ctx = true;
}

static void feed(const struct tt_byte_stream_config *stream, struct tt_str bytes, size_t read_size)
{
    stream->events.opened(stream->ctx);
    (void)uv_run(tt_loop_uv(stream->loop), UV_RUN_NOWAIT);
    for (; bytes.len > 0; bytes = tt_str_skip(bytes, read_size)) {
        stream->events.data(stream->ctx, tt_str_head(bytes, read_size));
        (void)uv_run(tt_loop_uv(stream->loop), UV_RUN_NOWAIT);
    }
    stream->events.closed(stream->ctx, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    const struct tt_loop_config loop_config = {.name = "fuzz", .mailbox_max = 4};
    struct tt_loop *loop = tt_loop_new(&loop_config, NULL);
    TT_ASSERT(loop != NULL);
    const struct tt_http_client_config config = {.loop = loop, .host = "127.0.0.1"};
    struct tt_http_client *client = NULL;
    struct fake_stream fake = {.base = {NULL}};
    size_t done_count = 0;
    bool is_closed = false;
    struct tt_http_call plain = {.method = "GET",
                                 .path = TT_STR("/"),
                                 .response_size_max = MESSAGE_SIZE_MAX,
                                 .done = on_done,
                                 .ctx = &done_count};
    struct tt_grpc_call unary = {.path = "/a",
                                 .message_size_max = MESSAGE_SIZE_MAX,
                                 .done = on_grpc_done,
                                 .ctx = &done_count};
    struct tt_grpc_call streaming = unary;
    streaming.message = on_message;
    tt_loop_uv(loop)->data = &fake;
    bool is_started = tt_http_client_new(&config, &client, NULL) == TT_OK &&
                      tt_http_call_start(client, &plain, NULL) == TT_OK &&
                      tt_grpc_start(client, &unary, TT_STR(""), NULL) == TT_OK &&
                      tt_grpc_start(client, &streaming, TT_STR(""), NULL) == TT_OK;
    TT_ASSERT(is_started && fake.config.events.opened != NULL);
    feed(&fake.config, tt_str((const char *)data + 1, size - 1), (size_t)data[0] * data[0] + 1);
    tt_http_client_close(client, set_true, &is_closed);
    while (!is_closed) {
        (void)uv_run(tt_loop_uv(loop), UV_RUN_ONCE);
    }
    TT_ASSERT(done_count == CALL_COUNT);
    tt_loop_free(loop);
    return 0;
}
