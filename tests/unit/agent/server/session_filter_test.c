/* Tests which input of a session's client reaches the container runtime. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/server/session_filter.h"
#include "base/mem.h"

enum { STREAMS_MAX = 8, OWN_MAX = 6 /* three quarters */, PART_SIZE = 16 << 10 };

struct world {
    uint64_t now_ms;
    struct tt_clock clock;
    struct forwarded_streams *streams;
    struct session_filter *filter;
    struct tt_spdy client;
    struct tt_buf in, out, to_client;
};
static const char PART[PART_SIZE];

static uint64_t now_ns(void *ctx)
{
    return ((struct world *)ctx)->now_ms * 1000000;
}

static int set_up(void **state)
{
    struct world *world = *state = TT_NEW(struct world);
    world->clock = (struct tt_clock){.monotonic_ns = now_ns, .ctx = world};
    world->streams = forwarded_streams_new(STREAMS_MAX, &world->clock);
    tt_buf_init(&world->in, 1 << 20);
    tt_buf_init(&world->out, 1 << 20);
    tt_buf_init(&world->to_client, 1 << 20);
    return 0;
}

static int tear_down(void **state)
{
    struct world *world = *state;
    session_filter_free(world->filter);
    forwarded_streams_free(world->streams);
    tt_spdy_fini(&world->client);
    tt_buf_fini(&world->in);
    tt_buf_fini(&world->out);
    tt_buf_fini(&world->to_client);
    tt_free(world);
    return 0;
}

/* Replaces the current session. */
static void start(struct world *world, const char *ns, enum rt_session_kind kind)
{
    session_filter_free(world->filter);
    world->filter = session_filter_new(world->streams, tt_str_c(ns), kind);
    tt_spdy_fini(&world->client);
    tt_spdy_init(&world->client);
}

/* Filters the client's bytes into world->out, and returns the result. */
static int feed(struct world *world, const char *upgrade, struct tt_str bytes)
{
    tt_buf_reset(&world->out);
    return session_filter_for(tt_str_c(upgrade))
        ->from_client(world->filter, bytes, &world->out, &world->to_client);
}

static int open_stream(struct world *world, uint32_t id, const char *type)
{
    const struct tt_http_header header = {TT_STR("streamtype"), tt_str_c(type)};
    tt_buf_reset(&world->in);
    tt_spdy_open(&world->client, id, &header, 1, &world->in);
    return feed(world, "SPDY/3.1", tt_buf_view(&world->in));
}

/* Sends `head` and then up to `size` bytes. Returns how many of those were accepted. */
static size_t send_frame(struct world *world, const char *upgrade, struct tt_str head, size_t size)
{
    size_t sent = 0;
    assert_int_equal(feed(world, upgrade, head), TT_OK);
    while (sent < size && feed(world, upgrade, tt_str(PART, PART_SIZE)) == TT_OK) {
        sent += PART_SIZE;
    }
    return sent;
}

static void headers_with_the_dictionary_are_encoded_again(void **state)
{
    struct world *world = *state;
    const struct tt_http_header header = {TT_STR("streamtype"), TT_STR("stdin")};
    const struct tt_str frame =
        TT_STR("\x80\x03\x00\x01\x00\x00\x00\x29\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00"
               "\x78\xf9\xe3\xc6\xa7\xc2\x02\xa6\x23\x46\x70\x3a\x2b\x29\x4a\x4d\xcc\x85"
               "\x16\x25\xac\xc5\x25\xc0\x3c\x01\x00\x00\x00\xff\xff");
    TT_AUTO_BUF struct tt_buf all;
    tt_buf_init(&all, 1024);
    start(world, "a", RT_SESSION_EXEC);
    for (size_t i = 0; i < frame.len; i++) {
        assert_int_equal(feed(world, "SPDY/3.1", tt_str(frame.ptr + i, 1)), TT_OK);
        tt_buf_str(&all, tt_buf_view(&world->out));
    }
    tt_spdy_open(&world->client, 1, &header, 1, &world->in);
    assert_true(tt_str_eq(tt_buf_view(&all), tt_buf_view(&world->in)));
}

static void announced_sizes_do_not_reach_the_runtime(void **state)
{
    struct world *world = *state;
    /* Each opens stream 1 with a stored block of eight bytes. */
#define OPEN "\x80\3\0\1\0\0\0\x19\0\0\0\1\0\0\0\0\0\0\x78\1\0\x08\0\xf7\xff"
    const struct tt_str invalid[] = {
        TT_STR(OPEN "\xff\xff\xff\xff\0\0\0\0"), /* the number of headers */
        TT_STR(OPEN "\0\0\0\1\xff\xff\xff\xff"), /* the size of a name */
        TT_STR(OPEN "\0\0\0\0\xff\xff\xff\xff"), /* the start of the next block */
        TT_STR("\x80\3\0\1\0\0\0\4\0\0\0\1"),    /* no block */
        TT_STR("\x80\3\0\2\0\0\0\4\0\0\0\1"),    /* a reply */
        TT_STR("\x80\3\0\x08\0\0\0\4\0\0\0\1"),  /* additional headers */
    };
    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++) {
        start(world, "a", RT_SESSION_EXEC);
        assert_int_equal(feed(world, "SPDY/3.1", invalid[i]), TT_EPROTO);
        assert_int_equal(world->out.len, 0);
    }
    char type[TT_SPDY_RECEIVED_BLOCK_SIZE_MAX] = "";
    memset(type, 'x', sizeof type - 1);
    start(world, "a", RT_SESSION_EXEC);
    assert_int_equal(open_stream(world, 1, type), TT_EPROTO);

    /* Settings, a ping that hides the start of another frame, and 16 MiB of data. */
    world->now_ms = SESSION_IDLE_MS;
    start(world, "a", RT_SESSION_EXEC);
    assert_int_equal(feed(world, "SPDY/3.1",
                          TT_STR("\x80\3\0\4\0\0\0\4\xff\xff\xff\xff"
                                 "\x80\3\0\6\0\0\0\x08\0\0\0\1\x80\3\0\4"
                                 "\0\0\0\1\1\xff\xff\xffhi")),
                     TT_OK);
    assert_true(tt_str_eq(tt_buf_view(&world->out),
                          TT_STR("\x80\3\0\6\0\0\0\4\0\0\0\1\0\0\0\1\0\0\0\2hi")));
}

static void only_stdin_is_unlimited(void **state)
{
    struct world *world = *state;
    const size_t size = 2 << 20;
    start(world, "a", RT_SESSION_EXEC);
    assert_int_equal(open_stream(world, 1, "stdin"), TT_OK);
    assert_int_equal(open_stream(world, 3, "resize"), TT_OK);
    assert_int_equal(send_frame(world, "SPDY/3.1", TT_STR("\0\0\0\1\0\x20\0\0"), size), size);
    assert_int_equal(send_frame(world, "SPDY/3.1", TT_STR("\0\0\0\3\0\x20\0\0"), size),
                     SESSION_CONTROL_SIZE_MAX);

    /* Frames of 1.5 MiB after the channel; the second continues the first. */
    start(world, "a", RT_SESSION_EXEC);
    const struct tt_str input = TT_STR("\x02\xff\0\0\0\0\0\x18\0\1\0\0\0\0\0");
    const struct tt_str resize = TT_STR("\x80\xff\0\0\0\0\0\x18\0\1\0\0\0\0\4");
    assert_int_equal(send_frame(world, "websocket", input, 3 << 19), 3 << 19);
    assert_true(send_frame(world, "websocket", resize, 3 << 19) < SESSION_CONTROL_SIZE_MAX);
}

static void websocket_frames_are_limited(void **state)
{
    start(*state, "a", RT_SESSION_PORTS);
    const struct tt_str head = TT_STR("\x82\xff\0\0\0\0\1\0\0\0\0\0\0\0");
    assert_int_equal(send_frame(*state, "websocket", head, 16 << 20), SESSION_FRAME_SIZE_MAX);
}

static void commands_have_few_streams(void **state)
{
    start(*state, "a", RT_SESSION_ATTACH);
    for (uint32_t i = 0; i <= SESSION_COMMAND_STREAMS_MAX; i++) {
        assert_int_equal(open_stream(*state, 2 * i + 1, "error"),
                         i < SESSION_COMMAND_STREAMS_MAX ? TT_OK : TT_EBUSY);
    }
}

static void namespaces_share_forwarded_streams(void **state)
{
    struct world *world = *state;
    uint32_t id = 1;
    start(world, "a", RT_SESSION_PORTS);
    for (; id < 10 * STREAMS_MAX; id += 2) { /* a stream that the runtime closes is free at once */
        assert_int_equal(open_stream(world, id, "data"), TT_OK);
        tt_buf_reset(&world->in);
        tt_spdy_data(id, TT_STR(""), true, &world->in);
        assert_int_equal(session_filter_observe(world->filter, tt_buf_view(&world->in)), TT_OK);
    }
    for (int i = 0; i < OWN_MAX; i++) {
        assert_int_equal(open_stream(world, id += 2, "data"), TT_OK);
    }
    tt_buf_reset(&world->in);
    tt_spdy_reset(id, &world->in);
    assert_int_equal(feed(world, "SPDY/3.1", tt_buf_view(&world->in)), TT_OK);
    assert_int_equal(open_stream(world, id + 2, "data"), TT_EBUSY);
    start(world, "a", RT_SESSION_PORTS);
    assert_int_equal(open_stream(world, 1, "data"), TT_EBUSY);
    start(world, "b", RT_SESSION_PORTS);
    assert_int_equal(open_stream(world, 1, "data"), TT_OK);
    world->now_ms += SESSION_STREAM_LINGER_MS;
    start(world, "a", RT_SESSION_PORTS);
    assert_int_equal(open_stream(world, 1, "data"), TT_OK);
    assert_int_equal(open_stream(world, 1, "data"), TT_EPROTO);
}

static void other_spellings_of_protocols_are_rejected(void **state)
{
    (void)state;
    assert_non_null(session_filter_for(TT_STR("WebSocket")));
    assert_null(session_filter_for(TT_STR("websoc\u212aet"))); /* Go folds the Kelvin sign to k */
    assert_null(session_filter_for(TT_STR("websocket, SPDY/3.1")));
}

#define PING "\x80\3\0\6\0\0\0\4\0\0\0\1"

static void feed_output(struct world *world, struct tt_str bytes)
{
    const struct tt_http_filter *spdy = session_filter_for(TT_STR("SPDY/3.1"));
    assert_int_equal(spdy->from_tunnel(world->filter, bytes, NULL, &world->to_client), TT_OK);
}

static bool is_ping_forwarded(struct world *world)
{
    assert_int_equal(feed(world, "SPDY/3.1", TT_STR(PING)), TT_OK);
    return world->out.len > 0;
}

static void only_an_idle_runtime_receives_pings(void **state)
{
    struct world *world = *state;
    start(world, "a", RT_SESSION_EXEC);
    world->now_ms = SESSION_IDLE_MS;
    feed_output(world, TT_STR("\0\0\0\3\1\0\0\2h"));
    assert_false(is_ping_forwarded(world));
    feed_output(world, TT_STR("i"));
    assert_true(tt_str_eq(tt_buf_view(&world->to_client),
                          TT_STR("\0\0\0\3\0\0\0\1h" PING "\0\0\0\3\1\0\0\1i")));
    tt_buf_reset(&world->to_client);
    assert_false(is_ping_forwarded(world));
    world->now_ms += SESSION_IDLE_MS;
    assert_false(is_ping_forwarded(world)); /* the client has not read the last response */
    tt_buf_reset(&world->to_client);
    assert_true(is_ping_forwarded(world));
}

static void a_missing_status_is_a_failure(void **state)
{
    struct world *world = *state;
    /* Part of the output, a Status, and the reset that means success in older protocols. */
    const struct tt_str last[] = {TT_STR("\0\0\0\3\0\0\0\2h"), TT_STR("\0\0\0\1\0\0\0\2{}"),
                                  TT_STR("\x80\3\0\3\0\0\0\x08\0\0\0\1\0\0\0\5")};
    for (size_t i = 0; i < sizeof last / sizeof *last; i++) {
        start(world, "a", RT_SESSION_EXEC);
        assert_int_equal(open_stream(world, 1, "error"), TT_OK);
        feed_output(world, last[i]);
        tt_buf_reset(&world->to_client);
        session_filter_for(TT_STR("SPDY/3.1"))->end(world->filter, &world->to_client);
        assert_int_equal(world->to_client.len, i == 0 ? 8 + strlen(SESSION_INTERRUPTED) : 0);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(headers_with_the_dictionary_are_encoded_again),
        TEST(announced_sizes_do_not_reach_the_runtime),
        TEST(only_an_idle_runtime_receives_pings),
        TEST(a_missing_status_is_a_failure),
        TEST(only_stdin_is_unlimited),
        TEST(websocket_frames_are_limited),
        TEST(commands_have_few_streams),
        TEST(namespaces_share_forwarded_streams),
        TEST(other_spellings_of_protocols_are_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
