/* Tests malicious clients: each flood is bounded, and a well-behaved client is still served. */
#include <nghttp2/nghttp2.h>
#include <time.h>

#include "base/headroom.h"
#include "lib/http/retained.h"
#include "lib/tls/stream_internal.h"
#include "tests/unit/lib/http/frames.h"
#include "tests/unit/lib/http/web_call.h"

static void evil_connect(struct web *web, struct raw *raw, struct tt_buf *frames)
{
    raw_connect(web, raw, web->h2_tls);
    tt_buf_init(frames, 16 << 20);
    tt_buf_c(frames, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    put_frame(frames, F_SETTINGS, 0, 0, TT_STR_NONE);
}

static void honest_client_is_served(struct web *web)
{
    struct web_call wc;
    web_client(web);
    web_start(web, &wc, "POST", "/echo", TT_STR("still there?"));
    web_finish(web, &wc);
    assert_int_equal(wc.call.status, 200);
    tt_http_call_fini(&wc.call);
}

static void rapid_resets_end_the_connection(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_buf frames;
    struct tt_http_limits limits = {.resets_per_second_max = 100};
    web_up(&web, &limits);
    evil_connect(&web, &raw, &frames);
    for (uint32_t i = 0; i < 5000; i++) {
        put_frame(&frames, F_HEADERS, END_STREAM | END_HEADERS, 2 * i + 1,
                  tt_str(get_root, sizeof get_root));
        put_frame(&frames, F_RST, 0, 2 * i + 1, tt_str("\0\0\0\10", 4));
    }
    raw_send(&raw, tt_buf_view(&frames));
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    assert_in_range(web.requests, 1, 110); /* the flood stops at the budget */
    raw_end(&web, &raw);
    tt_buf_fini(&frames);
    honest_client_is_served(&web);
    web_down(&web);
}

/* The slow callbacks of the latest iteration of the loop, and the most in any iteration. */
struct iterations {
    uint64_t now_ms;
    int count, count_max, total, expected;
};

static void take_long(struct web *web)
{
    struct iterations *seen = web->route_ctx;
    const struct timespec duration = {.tv_nsec = 11000000};
    uint64_t now_ms = tt_loop_now_ms(web->fixture.loop);
    seen->count = now_ms == seen->now_ms ? seen->count + 1 : 1;
    seen->count_max = seen->count > seen->count_max ? seen->count : seen->count_max;
    seen->now_ms = now_ms;
    seen->total++;
    (void)nanosleep(&duration, NULL);
}

static bool has_run_all(void *ctx)
{
    return ((struct iterations *)ctx)->total == ((struct iterations *)ctx)->expected;
}

static bool read_slowly(struct web *web, struct tt_http_exchange *ex)
{
    (void)ex;
    take_long(web);
    return false;
}

static void drain_slowly(void *ctx, struct tt_http_exchange *ex)
{
    take_long(ctx);
    tt_http_stream_end(ex);
}

static bool yield_once(struct web *web, struct tt_http_exchange *ex)
{
    (void)web;
    tt_http_stream_begin(ex, 200, NULL, 0, drain_slowly);
    tt_http_stream_yield(ex);
    return true;
}

/* Sends `count` requests on each of four connections of one client, all at once. */
static void assert_one_per_iteration(bool (*route)(struct web *, struct tt_http_exchange *),
                                     int count)
{
    enum { CONNECTIONS = 4 };
    struct web web;
    struct raw raws[CONNECTIONS];
    struct tt_buf frames[CONNECTIONS];
    struct iterations seen = {.expected = CONNECTIONS * count};
    web_up(&web, NULL);
    web.route = route;
    web.route_ctx = &seen;
    for (int i = 0; i < CONNECTIONS; i++) {
        evil_connect(&web, &raws[i], &frames[i]);
        for (int k = 0; k < count; k++) {
            put_frame(&frames[i], F_HEADERS, END_STREAM | END_HEADERS, (uint32_t)(2 * k + 1),
                      tt_str(get_root, sizeof get_root));
        }
    }
    for (int i = 0; i < CONNECTIONS; i++) {
        raw_send(&raws[i], tt_buf_view(&frames[i]));
    }
    assert_true(fixture_turn_until(&web.fixture, has_run_all, &seen));
    assert_int_equal(seen.count_max, 1);
    for (int i = 0; i < CONNECTIONS; i++) {
        raw_end(&web, &raws[i]);
        tt_buf_fini(&frames[i]);
    }
    web_down(&web);
}

static void connections_of_a_client_share_one_time_slice(void **state)
{
    (void)state;
    assert_one_per_iteration(read_slowly, 1);
    assert_one_per_iteration(yield_once, 3);
}

static void endless_continuations_end_the_connection(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_buf frames;
    char literal[3 + 200] = {0x00, 0x01, 'x'}; /* a literal header; value length follows */
    web_up(&web, NULL);
    evil_connect(&web, &raw, &frames);
    put_frame(&frames, F_HEADERS, END_STREAM, 1, tt_str(get_root, sizeof get_root));
    literal[3] = 100;
    memset(literal + 4, 'v', 100);
    for (int i = 0; i < 2000; i++) {
        put_frame(&frames, F_CONTINUATION, 0, 1, tt_str(literal, 104));
    }
    raw_send(&raw, tt_buf_view(&frames));
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    assert_int_equal(web.requests, 0);
    raw_end(&web, &raw);
    tt_buf_fini(&frames);
    honest_client_is_served(&web);
    web_down(&web);
}

/* Appends a header block of get_root plus `count` fields of `size` bytes each, in 16 KiB frames. */
static void put_block(struct tt_buf *frames, uint32_t stream, size_t count, size_t size)
{
    enum { CHUNK = 16384 };
    struct tt_buf block;
    tt_buf_init(&block, 4 << 20);
    tt_buf_append(&block, get_root, sizeof get_root);
    for (size_t i = 0; i < count; i++) {
        size_t rest = size - 0x7f; /* HPACK integer with a 7-bit prefix */
        tt_buf_append(&block, "\0\1x\x7f", 4);
        for (; rest >= 0x80; rest >>= 7) {
            tt_buf_char(&block, (char)(0x80 | (rest & 0x7f)));
        }
        tt_buf_char(&block, (char)rest);
        char *value = tt_buf_reserve(&block, size);
        assert_non_null(value);
        memset(value, 'v', size);
        block.len += size;
    }
    struct tt_str left = tt_buf_view(&block);
    for (int type = F_HEADERS; left.len > 0; type = F_CONTINUATION) {
        struct tt_str chunk = tt_str_head(left, CHUNK);
        left = tt_str_skip(left, CHUNK);
        put_frame(frames, type,
                  (type == F_HEADERS ? END_STREAM : 0) | (left.len == 0 ? END_HEADERS : 0), stream,
                  chunk);
    }
    tt_buf_fini(&block);
}

static bool has_response(void *ctx)
{
    return find_frame(ctx, F_HEADERS, 3).ptr != NULL || ((struct raw *)ctx)->closed;
}

/* Returns the :status of the response on `stream`, or 0 if there is none. */
static int status_on(const struct raw *raw, uint32_t stream)
{
    struct tt_str block = find_frame(raw, F_HEADERS, stream);
    nghttp2_hd_inflater *inflater;
    nghttp2_nv field = {NULL, NULL, 0, 0, 0};
    int flags = 0;
    uint64_t status = 0;
    assert_int_equal(nghttp2_hd_inflate_new(&inflater), 0);
    if (block.len > 0 && nghttp2_hd_inflate_hd2(inflater, &field, &flags,
                                                (const uint8_t *)block.ptr, block.len, 1) > 0) {
        assert_true(tt_str_to_u64(tt_str((const char *)field.value, field.valuelen), &status));
    }
    nghttp2_hd_inflate_del(inflater);
    return (int)status;
}

/* Sends a large header block on stream 1 and an ordinary request on stream 3. Asserts stream 1's
 * `status` and the `goaway` error code; 0 means none. */
static void assert_block(struct web *web, size_t count, size_t size, int status, int goaway)
{
    struct raw raw;
    struct tt_buf frames;
    int requests = web->requests;
    evil_connect(web, &raw, &frames);
    put_block(&frames, 1, count, size);
    put_frame(&frames, F_HEADERS, END_STREAM | END_HEADERS, 3, tt_str(get_root, sizeof get_root));
    raw_send(&raw, tt_buf_view(&frames));
    assert_true(fixture_turn_until(&web->fixture, has_response, &raw));
    struct tt_str end = find_frame(&raw, F_GOAWAY, 0);
    assert_int_equal(end.len >= 8 ? end.ptr[7] : 0, goaway);
    assert_int_equal(status_on(&raw, 1), status);
    assert_int_equal(web->requests - requests, goaway == 0);
    if (raw.stream != NULL) {
        tt_tls_stream_close(raw.stream);
        assert_true(fixture_turn_until(&web->fixture, raw_is_closed, &raw));
    }
    raw_end(web, &raw);
    tt_buf_fini(&frames);
}

static void header_blocks_over_the_limit_end_their_stream_only(void **state)
{
    (void)state;
    struct web web;
    web_up(&web, NULL);
    assert_block(&web, 1, 33000, 431, 0);
    assert_block(&web, 1, 65000, 431, 0);
    assert_block(&web, 4, 20000, 431, 0);
    assert_block(&web, 2, 60000, 431, 0);
    assert_block(&web, 3, 44000, 0, ENHANCE_YOUR_CALM); /* exceeds the decoding limit */
    assert_block(&web, 3, 60000, 0, ENHANCE_YOUR_CALM); /* exceeds nghttp2's frame limit */
    assert_block(&web, 1, 66000, 0, COMPRESSION_ERROR);
    web_down(&web);
}

static void ping_flood_ends_the_connection(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_buf frames;
    web_up(&web, NULL);
    evil_connect(&web, &raw, &frames);
    for (int i = 0; i < 60000; i++) {
        put_frame(&frames, F_PING, 0, 0, TT_STR("12345678"));
    }
    raw_send(&raw, tt_buf_view(&frames));
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    raw_end(&web, &raw);
    tt_buf_fini(&frames);
    honest_client_is_served(&web);
    web_down(&web);
}

static void garbage_after_preface_ends_the_connection(void **state)
{
    (void)state;
    struct web web;
    uint64_t seed = tt_random_u64();
    struct tt_rng rng;
    print_message("seed %llu\n", (unsigned long long)seed);
    tt_rng_seed(&rng, seed);
    web_up(&web, NULL);
    for (int round = 0; round < 10; round++) {
        struct raw raw;
        struct tt_buf frames;
        evil_connect(&web, &raw, &frames);
        for (int i = 0; i < 500; i++) {
            uint64_t word = tt_rng_u64(&rng);
            tt_buf_append(&frames, &word, sizeof word);
        }
        raw_send(&raw, tt_buf_view(&frames));
        tt_tls_stream_close(raw.stream); /* the server may be waiting for the rest of a frame */
        assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
        raw_end(&web, &raw);
        tt_buf_fini(&frames);
    }
    honest_client_is_served(&web);
    web_down(&web);
}

static bool web_has_drained(void *ctx)
{
    return ((struct web *)ctx)->drained > 0;
}

static void slow_reader_holds_no_more_than_the_backlog(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_http_limits limits = {.response_backlog_max = 100000};
    web_up(&web, &limits);
    raw_connect(&web, &raw, web.h1_tls);
    raw_text(&raw, "GET /stream HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&web, &raw, "\r\n\r\n", 1));
    tt_tls_stream_pause(raw.stream, true);
    struct tt_http_part part = {tt_str(web.big, 50000), &web, web_release};
    int written = 0;
    int r = 0;
    for (int turns = 0; turns < 2000 && r == 0; turns++) { /* until sockets and backlog are full */
        r = tt_http_stream_write(web.held[0], &part, 1);
        written += r == 0 ? 1 : 0;
        (void)uv_run(tt_loop_uv(web.fixture.loop), UV_RUN_NOWAIT);
    }
    assert_int_equal(r, TT_EBUSY);
    assert_in_range(tt_http_stream_backlog(web.held[0]), 1, 100000 + 96 * 1024);
    assert_true(web.released < written);
    tt_tls_stream_pause(raw.stream, false);
    assert_true(fixture_turn_until(&web.fixture, web_has_drained, &web));
    tt_http_stream_end(web.held[0]);
    assert_true(raw_wait(&web, &raw, "0\r\n\r\n", 1));
    assert_int_equal(web.released, written);
    raw_end(&web, &raw);
    web_down(&web);
}

static void memory_of_a_handler_counts_against_the_tenant(void **state)
{
    (void)state;
    struct web web;
    struct raw raw[2];
    web_up(&web, NULL);
    for (size_t i = 0; i < 2; i++) {
        raw_connect(&web, &raw[i], web.h1_tls);
        raw_text(&raw[i], "GET /stream HTTP/1.1\r\nHost: a\r\n\r\n");
        assert_true(raw_wait(&web, &raw[i], "\r\n\r\n", 1));
    }
    assert_true(tt_http_may_allocate(web.held[1]));
    tt_http_retain(web.held[0], 128 << 20);
    assert_false(tt_http_may_allocate(web.held[1]));
    raw_end(&web, &raw[0]);
    raw_end(&web, &raw[1]);
    web_down(&web);
}

static void connections_of_a_client_are_limited(void **state)
{
    (void)state;
    struct web web;
    struct raw raws[4];
    struct tt_http_limits limits = {.connections_per_client_max = 3};
    web_up(&web, &limits);
    for (int i = 0; i < 4; i++) {
        raw_connect(&web, &raws[i], web.h1_tls);
    }
    assert_true(raw_wait(&web, &raws[3], "HTTP/1.1 429 ", 1));
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raws[3]));
    raw_text(&raws[0], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&web, &raws[0], " 200 OK", 1));
    for (int i = 0; i < 4; i++) {
        raw_end(&web, &raws[i]);
    }
    web_down(&web);
}

static void unfinished_fields_count_toward_the_header_limit(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_http_limits limits = {.header_timeout_ms = 600000};
    TT_AUTO_FREE char *head = tt_xasprintf("GET /%012000d HTTP/1.1\r\n%012000d: %012000d", 0, 0, 0);
    web_up(&web, &limits);
    raw_connect(&web, &raw, web.h1_tls);
    raw_text(&raw, head);
    assert_true(raw_wait(&web, &raw, "HTTP/1.1 431 ", 1));
    raw_end(&web, &raw);
    web_down(&web);
}

/* Connects with retries. The header timeout also applies to the handshake, which a stalled machine
 * can exceed. */
static void raw_connect_with_retries(struct web *web, struct raw *raw)
{
    int tries = 0;
    while (!raw_try_connect(web, raw, web->h1_tls) && ++tries < 50) {
        raw_end(web, raw);
    }
    assert_true(raw->opened);
}

static void incomplete_request_times_out(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_http_limits limits = {.header_timeout_ms = 300};
    web_up(&web, &limits);
    raw_connect_with_retries(&web, &raw);
    raw_text(&raw, "GET /echo HTT");
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    raw_end(&web, &raw);
    raw_connect_with_retries(&web, &raw);
    raw_text(&raw, "POST /echo HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf");
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    assert_int_equal(web.requests, 0);
    raw_end(&web, &raw);
    web_down(&web);
}

static bool one_is_held(void *ctx)
{
    return ((struct web *)ctx)->held_count == 1;
}

static void body_bytes_of_a_client_are_limited(void **state)
{
    (void)state;
    struct web web;
    struct web_call held;
    struct web_call wc;
    struct tt_http_limits limits = {.body_bytes_per_client_max = 100000};
    web_open(&web, &limits);
    web_start(&web, &held, "POST", "/hold", tt_str(web.big, 60000));
    /* Concurrent requests would race. */
    assert_true(fixture_turn_until(&web.fixture, one_is_held, &web));
    web_exchange(&web, &wc, "POST", "/echo", tt_str(web.big, 60000));
    assert_int_equal(wc.call.status, 429);
    tt_http_call_fini(&wc.call);
    tt_http_respond_text(web.held[0], 200, "text/plain", TT_STR("ok"));
    web_finish(&web, &held);
    tt_http_call_fini(&held.call);
    web_exchange(&web, &wc, "POST", "/echo", tt_str(web.big, 60000));
    assert_int_equal(wc.call.status, 200);
    web_close(&web, &wc);
}

static void repeated_trailers_end_the_connection(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_buf frames;
    char block[6 + 4000 + 100];
    memcpy(block, "\x40\1x\x7f\xa1\x1e", 6); /* adds a field of 4,000 bytes to the table */
    memset(block + 6, 'v', 4000);
    memset(block + 6 + 4000, 0xbe, 100); /* each byte repeats it */
    web_up(&web, NULL);
    evil_connect(&web, &raw, &frames);
    put_frame(&frames, F_HEADERS, END_HEADERS, 3, tt_str(get_root, sizeof get_root));
    put_frame(&frames, F_HEADERS, END_STREAM | END_HEADERS, 3, tt_str(block, sizeof block));
    raw_send(&raw, tt_buf_view(&frames));
    assert_true(fixture_turn_until(&web.fixture, has_response, &raw));
    assert_int_equal(web.requests, 0);
    assert_true(raw.closed);
    raw_end(&web, &raw);
    tt_buf_fini(&frames);
    web_down(&web);
}

static void queued_frames_count_against_the_tenant(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    struct tt_buf frames;
    const struct tt_http_limits limits = {.retained_max = 16 << 10, .header_timeout_ms = 600000};
    web_up(&web, &limits);
    evil_connect(&web, &raw, &frames);
    for (uint32_t i = 0; i < 1000; i++) { /* one TLS record; each refusal queues a frame */
        put_frame(&frames, F_HEADERS, END_HEADERS, 2 * i + 1, tt_str(get_root, sizeof get_root));
    }
    raw_send(&raw, tt_buf_view(&frames));
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    raw_end(&web, &raw);
    tt_buf_fini(&frames);
    honest_client_is_served(&web);
    web_down(&web);
}

static void open_stream(struct web *web, struct raw *raw)
{
    raw_connect(web, raw, web->h1_tls);
    raw_text(raw, "GET /stream HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(web, raw, " 200 OK", 1));
}

static void pooled_buffers_count_against_the_tenant(void **state)
{
    (void)state;
    struct web web;
    struct web_call wc;
    struct raw raws[2];
    const struct tt_http_limits limits = {.retained_max = 32 << 10};
    web_open(&web, &limits);
    web_exchange(&web, &wc, "POST", "/echo", tt_str(web.big, 16000));
    open_stream(&web, &raws[0]); /* inherits both buffers of the echo */
    raw_connect(&web, &raws[1], web.h1_tls);
    raw_text(&raws[1], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&web, &raws[1], "HTTP/1.1 429 ", 1));
    raw_end(&web, &raws[0]);
    raw_end(&web, &raws[1]);
    web_close(&web, &wc);
}

static void low_memory_closes_only_the_large_connections(void **state)
{
    (void)state;
    struct web web;
    struct raw large, small;
    struct tt_headroom *headroom = tt_headroom_new(UINT64_C(1) << 40);
    web_up(&web, &(struct tt_http_limits){.headroom = headroom,
                                          .connections_per_tenant_max = 200,
                                          .retained_max = 32 << 20});
    open_stream(&web, &large);
    tt_http_retain(web.held[0], 24 << 20);
    open_stream(&web, &small);
    tt_headroom_set_limit(headroom, 0);
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &large));
    honest_client_is_served(&web);
    assert_false(small.closed);
    tt_http_retain(web.held[1], 8 << 20);
    raw_end(&web, &large);
    raw_connect(&web, &large, web.h1_tls);
    raw_text(&large, "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_true(raw_wait(&web, &large, "HTTP/1.1 429 ", 1));
    raw_end(&web, &large);
    raw_end(&web, &small);
    web_down(&web);
    tt_headroom_free(headroom);
}

static void low_memory_closes_the_newest_connections(void **state)
{
    (void)state;
    enum { KEPT = 100 };
    struct web web;
    struct raw raws[KEPT + 1];
    struct tt_headroom *headroom = tt_headroom_new(UINT64_C(1) << 40);
    web_up(&web, &(struct tt_http_limits){.headroom = headroom,
                                          .connections_per_tenant_max = 200,
                                          .retained_max = 32 << 20});
    for (size_t i = 0; i <= KEPT; i++) {
        raw_connect(&web, &raws[i], web.h1_tls);
        raw_text(&raws[i], "GET /echo HTTP/1.1\r\nHost: a\r\n\r\n");
        assert_true(raw_wait(&web, &raws[i], " 200 OK", 1));
    }
    tt_headroom_set_limit(headroom, 0);
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raws[KEPT]));
    for (size_t i = 0; i <= KEPT; i++) {
        assert_int_equal(raws[i].closed, i == KEPT);
        raw_end(&web, &raws[i]);
    }
    web_down(&web);
    tt_headroom_free(headroom);
}

static void further_connections_have_small_socket_buffers(void **state)
{
    (void)state;
    enum { PART_SIZE = 16 << 10 };
    struct web web;
    struct raw raws[2];
    struct tt_headroom *headroom = tt_headroom_new(0);
    web_up(&web, &(struct tt_http_limits){.headroom = headroom,
                                          .connections_per_tenant_max = 200,
                                          .retained_max = 32 << 20});
    open_stream(&web, &raws[0]);
    open_stream(&web, &raws[1]);
    tt_tls_stream_pause(raws[1].stream, true);
    const struct tt_http_part part = {tt_str(web.big, PART_SIZE), &web, web_release};
    for (int turns = 0; turns < 500; turns++) {
        TT_IGNORE(tt_http_stream_write(web.held[1], &part, 1)); /* fails once the backlog is full */
        (void)uv_run(tt_loop_uv(web.fixture.loop), UV_RUN_NOWAIT);
    }
    assert_in_range(web.released * PART_SIZE, 1, 1 << 20); /* includes the client's buffer */
    raw_end(&web, &raws[0]);
    raw_end(&web, &raws[1]);
    web_down(&web);
    tt_headroom_free(headroom);
}

static bool has_no_connection(void *ctx)
{
    struct tt_http_server_stats stats;
    tt_http_server_get_stats(((struct web *)ctx)->server, &stats);
    return stats.connections_open == 0;
}

static bool has_sent_big(void *ctx)
{
    return ((struct web *)ctx)->released > 0;
}

static bool is_past(void *deadline_ms)
{
    return tt_clock_ms(tt_clock_real()) > *(uint64_t *)deadline_ms;
}

static void request_without_reading(struct web *web, struct raw *raw, const char *request)
{
    web_up(web, NULL);
    raw_connect(web, raw, web->h1_tls);
    tt_tls_stream_pause(raw->stream, true);
    raw_text(raw, request);
    assert_true(fixture_turn_until(&web->fixture, has_sent_big, web));
}

static void closed_connection_counts_until_its_response_is_delivered(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    request_without_reading(&web, &raw, "GET /big HTTP/1.0\r\n\r\n");
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + 1500; /* beyond the wait for the EOF */
    assert_true(fixture_turn_until(&web.fixture, is_past, &deadline_ms));
    assert_false(has_no_connection(&web));
    tt_tls_stream_pause(raw.stream, false);
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    assert_true(raw.in.len > web.big_size);
    assert_true(fixture_turn_until(&web.fixture, has_no_connection, &web));
    raw_end(&web, &raw);
    web_down(&web);
}

static void failed_connection_leaves_no_response_in_the_kernel(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    request_without_reading(&web, &raw, "GET /big HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_int_equal(shutdown(raw.stream->fd, SHUT_WR), 0);
    assert_true(fixture_turn_until(&web.fixture, has_no_connection, &web));
    tt_tls_stream_pause(raw.stream, false);
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    assert_true(raw.in.len < web.big_size);
    raw_end(&web, &raw);
    web_down(&web);
}

static void stopped_server_delivers_a_finished_response(void **state)
{
    (void)state;
    struct web web;
    struct raw raw;
    request_without_reading(&web, &raw, "GET /big HTTP/1.1\r\nHost: a\r\n\r\n");
    tt_http_server_stop(web.server, 200, web_server_closed, &web);
    assert_true(fixture_turn_until(&web.fixture, has_no_connection, &web));
    tt_tls_stream_pause(raw.stream, false);
    assert_true(fixture_turn_until(&web.fixture, raw_is_closed, &raw));
    assert_true(raw.in.len > web.big_size);
    raw_end(&web, &raw);
    web_down(&web);
}

static bool has_no_backlog(void *ex)
{
    return tt_http_stream_backlog(ex) == 0;
}

static void tiny_parts_count_against_the_tenant_until_sent(void **state)
{
    (void)state;
    struct web web;
    struct raw raws[2];
    web_up(&web, &(struct tt_http_limits){.retained_max = 256 << 10});
    open_stream(&web, &raws[0]);
    open_stream(&web, &raws[1]);
    const struct tt_http_part part = {.bytes = TT_STR("x")};
    for (int i = 0; i < 10000; i++) {
        assert_int_equal(tt_http_stream_write(web.held[0], &part, 1), TT_OK);
    }
    assert_false(tt_http_may_allocate(web.held[1]));
    assert_true(fixture_turn_until(&web.fixture, has_no_backlog, web.held[0]));
    assert_true(tt_http_may_allocate(web.held[1]));
    raw_end(&web, &raws[0]);
    raw_end(&web, &raws[1]);
    web_down(&web);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rapid_resets_end_the_connection),
        cmocka_unit_test(connections_of_a_client_share_one_time_slice),
        cmocka_unit_test(endless_continuations_end_the_connection),
        cmocka_unit_test(header_blocks_over_the_limit_end_their_stream_only),
        cmocka_unit_test(repeated_trailers_end_the_connection),
        cmocka_unit_test(ping_flood_ends_the_connection),
        cmocka_unit_test(garbage_after_preface_ends_the_connection),
        cmocka_unit_test(slow_reader_holds_no_more_than_the_backlog),
        cmocka_unit_test(memory_of_a_handler_counts_against_the_tenant),
        cmocka_unit_test(connections_of_a_client_are_limited),
        cmocka_unit_test(incomplete_request_times_out),
        cmocka_unit_test(unfinished_fields_count_toward_the_header_limit),
        cmocka_unit_test(body_bytes_of_a_client_are_limited),
        cmocka_unit_test(queued_frames_count_against_the_tenant),
        cmocka_unit_test(pooled_buffers_count_against_the_tenant),
        cmocka_unit_test(low_memory_closes_only_the_large_connections),
        cmocka_unit_test(low_memory_closes_the_newest_connections),
        cmocka_unit_test(further_connections_have_small_socket_buffers),
        cmocka_unit_test(closed_connection_counts_until_its_response_is_delivered),
        cmocka_unit_test(failed_connection_leaves_no_response_in_the_kernel),
        cmocka_unit_test(stopped_server_delivers_a_finished_response),
        cmocka_unit_test(tiny_parts_count_against_the_tenant_until_sent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
