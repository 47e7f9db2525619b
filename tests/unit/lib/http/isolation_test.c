/* Tests that clients which share an address or a connection cannot deny each other service. */
#include "lib/http/server_internal.h"
#include "tests/unit/lib/http/frames.h"

enum { PEERS_MAX = 16, COMPLETE = END_HEADERS | END_STREAM };
#define HOOK "/tutti/v1/hooks/git/a/b"

/* An HTTP/2 client whose streams have a window of zero. */
struct peer {
    struct raw raw;
    struct tt_buf frames; /* not sent yet */
    uint32_t stream_count, ping_count;
};
struct world {
    struct web web;
    struct peer peers[PEERS_MAX];
    size_t peer_count;
};

static void world_up(struct world *world, struct tt_http_limits limits)
{
    limits.header_timeout_ms = 600000;
    web_up(&world->web, &limits);
    world->peer_count = 0;
}

static void world_down(struct world *world)
{
    for (size_t i = 0; i < world->peer_count; i++) {
        raw_end(&world->web, &world->peers[i].raw);
        tt_buf_fini(&world->peers[i].frames);
    }
    web_down(&world->web);
}

static bool has_pong_or_closed(void *ctx)
{
    return raw_is_closed(ctx) || raw_has(ctx);
}

/* Sends the frames and waits for their effects. Returns false if the connection has closed. */
static bool send_frames(struct world *world, struct peer *peer)
{
    for (int i = 0; i < 2; i++) { /* the first acknowledgement overtakes other frames */
        put_frame(&peer->frames, F_PING, 0, 0, TT_STR("pingpong"));
        raw_send(&peer->raw, tt_buf_view(&peer->frames));
        tt_buf_reset(&peer->frames);
        peer->raw.expected = "pingpong";
        peer->raw.expected_count = ++peer->ping_count;
        assert_true(fixture_turn_until(&world->web.fixture, has_pong_or_closed, &peer->raw));
    }
    return !peer->raw.closed;
}

/* Connects with the certificate in `file`, or anonymously if that is NULL. */
static struct peer *connect_as(struct world *world, const char *file)
{
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_tls_context *tls;
    struct tt_tls_config config =
        fixture_config(false, paths, &world->web.fixture, file ? file : "user");
    if (file == NULL) {
        config.cert_path = config.key_path = NULL;
    }
    config.alpn = "h2";
    assert_int_equal(tt_tls_context_new(&config, &tls, NULL), TT_OK);
    struct peer *peer = &world->peers[world->peer_count++];
    peer->stream_count = peer->ping_count = 0;
    raw_connect(&world->web, &peer->raw, tls);
    tt_tls_context_unref(tls);
    tt_buf_init(&peer->frames, 4 << 20);
    tt_buf_c(&peer->frames, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    put_frame(&peer->frames, F_SETTINGS, 0, 0, TT_STR("\0\4\0\0\0\0"));
    assert_true(send_frames(world, peer));
    return peer;
}

/* Appends the headers of a POST, followed by the HPACK `fields`. Returns its stream. */
static uint32_t put_request(struct peer *peer, const char *path, int flags, const char *fields)
{
    uint32_t id = 2 * peer->stream_count++ + 1;
    TT_AUTO_FREE char *block =
        tt_xasprintf("\x83\x87\1\1a\4%c%s%s", (int)strlen(path), path, fields);
    put_frame(&peer->frames, F_HEADERS, flags, id, tt_str_c(block));
    return id;
}

/* Appends an unfinished request with `size_kb` kB of body. Returns its stream. */
static uint32_t put_upload(struct world *world, struct peer *peer, const char *path, int size_kb)
{
    uint32_t id = put_request(peer, path, END_HEADERS, "");
    for (int i = 0; i < size_kb; i++) {
        put_frame(&peer->frames, F_DATA, 0, id, tt_str(world->web.big, 1000));
    }
    return id;
}

static void assert_handled(struct world *world, struct peer *peer, const char *path, int size_kb)
{
    int requests = world->web.requests;
    uint32_t id = put_upload(world, peer, path, size_kb);
    put_frame(&peer->frames, F_DATA, END_STREAM, id, TT_STR_NONE);
    assert_true(send_frames(world, peer));
    assert_int_equal(world->web.requests, requests + 1);
}

static struct peer *hold_responses(struct world *world, const char *path, int count)
{
    struct peer *peer = connect_as(world, NULL);
    for (int i = 0; i < count; i++) {
        (void)put_request(peer, path, COMPLETE, "");
    }
    (void)send_frames(world, peer); /* it may be evicted */
    return peer;
}

static int count_open(struct world *world)
{
    int count = 0;
    for (size_t i = 0; i < world->peer_count; i++) {
        count += send_frames(world, &world->peers[i]);
    }
    return count;
}

static void unread_responses_do_not_block_other_connections(void **state)
{
    (void)state;
    static const struct tt_http_limits limits[] = {{.unauth_max = 4},
                                                   {.requests_per_client_max = 8},
                                                   {.response_bytes_per_client_max = 1 << 20}};
    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++) {
        struct world world;
        world_up(&world, limits[i]);
        (void)hold_responses(&world, "/big", 8);
        assert_handled(&world, connect_as(&world, NULL), "/echo", 16);
        assert_int_equal(count_open(&world), 2); /* there is no pressure */
        world_down(&world);
    }
}

static void unfinished_bodies_are_evicted(void **state)
{
    (void)state;
    struct world world;
    world_up(&world, (struct tt_http_limits){.retained_max = 512 << 10});
    struct peer *small = connect_as(&world, NULL);
    (void)put_upload(&world, small, "/echo", 16);
    assert_true(send_frames(&world, small));
    for (int i = 0; i < 6; i++) {
        struct peer *peer = connect_as(&world, NULL);
        (void)put_upload(&world, peer, HOOK, 250);
        assert_true(send_frames(&world, peer));
    }
    assert_int_equal(count_open(&world), 3);
    assert_false(small->raw.closed);
    assert_handled(&world, connect_as(&world, NULL), HOOK, 250);
    world_down(&world);
}

static void old_bursts_are_evicted_before_a_larger_new_one(void **state)
{
    (void)state;
    struct world world;
    world_up(&world, (struct tt_http_limits){.retained_max = 512 << 10});
    for (int i = 0; i < 6; i++) {
        (void)hold_responses(&world, "/", 11);
    }
    assert_int_equal(count_open(&world), 6);
    struct tt_list *bursts = &world.web.server->overload.bursts;
    for (struct tt_list *n = bursts->next; n != bursts; n = n->next) {
        TT_CONTAINER_OF(n, struct http_burst, link)->since_ms -= 600000;
    }
    assert_handled(&world, connect_as(&world, NULL), HOOK, 250);
    assert_in_range(count_open(&world), 4, 6);
    world_down(&world);
}

static void accept_token(struct tt_http_exchange *ex)
{
    tt_http_authenticate(ex, TT_STR("bob"));
}

static void concurrent_requests_authenticate_before_their_bodies(void **state)
{
    (void)state;
    struct world world;
    world_up(&world, (struct tt_http_limits){0});
    world.web.announced = accept_token;
    struct peer *peer = connect_as(&world, NULL);
    for (int i = 0; i < 2; i++) { /* authorization: t, content-length: 9 */
        (void)put_request(peer, "/echo", END_HEADERS, "\x0f\x08\1t\x0f\x0d\0019");
    }
    assert_true(send_frames(&world, peer));
    assert_int_equal(world.web.server->auth_share.connections, 1);
    world_down(&world);
}

static void repeated_requests_do_not_evict_a_newer_connection(void **state)
{
    (void)state;
    struct world world;
    world_up(&world, (struct tt_http_limits){.unauth_max = 2});
    struct peer *busy = hold_responses(&world, "/echo", 1), *honest = connect_as(&world, NULL);
    assert_handled(&world, busy, "/echo", 0);
    (void)connect_as(&world, NULL);
    assert_handled(&world, honest, "/echo", 1);
    world_down(&world);
}

/* Opens the streams 1 and 3, and sweeps after the first has not been read for `stall_ms`. */
static struct peer *stall_stream(struct world *world, const char *file, uint64_t stall_ms)
{
    const struct tt_http_part part = {.bytes = TT_STR("x")};
    struct peer *peer = connect_as(world, file);
    assert_handled(world, peer, "/stream", 0);
    assert_handled(world, peer, "/stream", 0);
    struct tt_http_exchange *ex = world->web.held[world->web.held_count - 2];
    assert_int_equal(tt_http_stream_write(ex, &part, 1), TT_OK);
    ex->progress_ms -= stall_ms;
    http_conn_sweep(ex->conn, http_now(ex->server));
    return peer;
}

static void stalled_stream_does_not_end_the_others(void **state)
{
    (void)state;
    struct world world;
    world_up(&world, (struct tt_http_limits){.is_relay = true});
    assert_true(send_frames(&world, stall_stream(&world, "server", 2 * HTTP_STALL_MS)));
    assert_int_equal(world.web.cancelled, 0);
    struct peer *peer = stall_stream(&world, "user", HTTP_STALL_MS + 1);
    assert_true(send_frames(&world, peer));
    assert_non_null(find_frame(&peer->raw, F_RST, 1).ptr);
    assert_int_equal(world.web.cancelled, 1);
    /* The stream is still open long after the reset was due. */
    assert_false(send_frames(&world, stall_stream(&world, "user", 2 * HTTP_STALL_MS)));
    world_down(&world);
}

/* Opens a stream, and then `count` more that a frame of `type` ends. Asserts that the first one
 * survives, and returns whether the server stopped accepting streams. */
static bool exceeds_reset_budget(const char *file, int type, int count)
{
    struct world world;
    world_up(&world, (struct tt_http_limits){.resets_per_second_max = 20});
    struct peer *peer = connect_as(&world, file);
    assert_handled(&world, peer, "/stream", 0);
    for (int i = 0; i < count; i++) {
        uint32_t id = put_request(peer, "/", COMPLETE, "");
        for (int k = 0; k < (type == F_RST ? 1 : 2); k++) { /* the second update overflows */
            put_frame(&peer->frames, type, 0, id, TT_STR("\x7f\xff\xff\xff"));
        }
    }
    assert_true(send_frames(&world, peer));
    assert_non_null(world.web.held[0]);
    bool has_goaway = find_frame(&peer->raw, F_GOAWAY, 0).ptr != NULL;
    int requests = world.web.requests;
    (void)put_request(peer, "/", COMPLETE, "");
    assert_true(send_frames(&world, peer));
    assert_int_equal(world.web.requests - requests, !has_goaway);
    world_down(&world);
    return has_goaway;
}

static void resets_do_not_end_other_streams(void **state)
{
    (void)state;
    assert_false(exceeds_reset_budget("server", F_RST, 1500)); /* above nghttp2's default limit */
    assert_false(exceeds_reset_budget("user", F_RST, 20));
    assert_true(exceeds_reset_budget("user", F_RST, 100));
}

static void provoked_resets_count(void **state)
{
    (void)state;
    assert_true(exceeds_reset_budget("user", F_WINDOW_UPDATE, 100));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(unread_responses_do_not_block_other_connections),
        cmocka_unit_test(unfinished_bodies_are_evicted),
        cmocka_unit_test(old_bursts_are_evicted_before_a_larger_new_one),
        cmocka_unit_test(concurrent_requests_authenticate_before_their_bodies),
        cmocka_unit_test(repeated_requests_do_not_evict_a_newer_connection),
        cmocka_unit_test(stalled_stream_does_not_end_the_others),
        cmocka_unit_test(resets_do_not_end_other_streams),
        cmocka_unit_test(provoked_resets_count),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
