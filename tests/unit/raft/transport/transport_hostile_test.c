/* Tests the peer transport against non-members and peers that violate the protocol. */
#include "tests/unit/raft/transport/transport_world.h"

static void a_corrupt_frame_closes_the_connection(void **state)
{
    struct world *world = *state;
    struct end end;
    uint8_t eight[8] = {1};
    raw_world(world);
    raw_connect(world, &end, 2);
    raw_frame(&end, TT_FRAME_HELLO, raw_hello(2, 1), false);
    assert_true(fixture_turn_until(&world->fixture, end_has_data, &end)); /* accepted */
    assert_false(end.closed);
    raw_frame(&end, TEXT, tt_bytes_new(eight, sizeof eight), false);
    WAIT_UNTIL(world, world->nodes[1].text_count == 1);
    raw_frame(&end, TEXT, tt_bytes_new(eight, sizeof eight), true);
    assert_true(fixture_turn_until(&world->fixture, end_is_closed, &end));
    drain(world);
    assert_int_equal(world->nodes[1].text_count, 1);
    WAIT_UNTIL(world, world->nodes[1].stats.invalid_count == 1);
}

static void an_oversized_frame_closes_the_connection(void **state)
{
    struct world *world = *state;
    struct end end;
    uint8_t header[TT_FRAME_HEADER_SIZE] = {0};
    raw_world(world);
    raw_connect(world, &end, 2);
    raw_frame(&end, TT_FRAME_HELLO, raw_hello(2, 1), false);
    assert_true(fixture_turn_until(&world->fixture, end_has_data, &end));
    tt_le32_put(header, TT_TRANSPORT_FRAME_SIZE_MAX + 1);
    header[4] = TEXT;
    assert_int_equal(tt_tls_stream_write(end.stream, tt_str((char *)header, sizeof header)), 0);
    tt_tls_stream_flush(end.stream);
    assert_true(fixture_turn_until(&world->fixture, end_is_closed, &end));
}

/* The server has a valid certificate, but an id higher than any that was ever assigned. */
static void non_member_is_refused_until_it_is_added(void **state)
{
    struct world *world = *state;
    node_up(world, 1);
    node_up(world, 2);
    node_set_peers(world, 1, 1); /* only itself */
    node_set_peers(world, 2, 2);
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count > 1);
    send_text(world, 2, 1, 1);
    const uint64_t refused_count = world->nodes[1].stats.refused_count;
    /* Also rejected with a frame queued. */
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count > refused_count + 1);
    assert_false(world->nodes[2].reachable[1]);
    /* It is not recorded. */
    assert_int_equal(tt_peer_directory_get(world->nodes[1].directory, 2), 0);
    node_set_peers(world, 1, 2);
    WAIT_UNTIL(world, all_reachable(world, 2));
    assert_int_equal(world->nodes[1].text_count, 0);
    send_text(world, 2, 1, 2);
    WAIT_UNTIL(world, world->nodes[1].last_value == 2);
    node_set_peers(world, 1, 1);
    WAIT_UNTIL(world, !world->nodes[1].reachable[2] && !world->nodes[2].reachable[1]);
}

/* A non-voter claims to know this member by another data directory. The claim is ignored, because
 * no acknowledged state depends on a non-voter. */
static void non_voter_cannot_disown_a_member(void **state)
{
    struct world *world = *state;
    struct end end;
    node_up(world, 1);
    world->nodes[2].port = 1;
    struct tt_member non_voter = member_of(world, 2);
    non_voter.role = TT_ROLE_SPARE;
    tt_transport_set_peers(world->nodes[1].transport, &non_voter, 1);
    for (unsigned i = 0; i < 2; i++) {
        struct tt_hello hello = {.from = 2, .to = 1, .from_incarnation = 102, .to_incarnation = 7};
        (void)snprintf(hello.cluster_id, sizeof hello.cluster_id, "%s", CLUSTER_ID);
        raw_connect(world, &end, 2);
        raw_frame(&end, TT_FRAME_HELLO, tt_hello_encode(&hello), false);
        assert_true(fixture_turn_until(&world->fixture, end_is_closed, &end));
        WAIT_UNTIL(world, world->nodes[1].stats.refused_count > i);
        assert_int_equal(world->nodes[1].disowned_by, i == 0 ? 0 : 2);
        non_voter.role = TT_ROLE_VOTER;
        tt_transport_set_peers(world->nodes[1].transport, &non_voter, 1);
    }
    world->nodes[2].port = 0;
}

/* Opens `count` connections that start a TLS handshake and never finish it. */
static void open_stalled_connections(const struct world *world, int *fds, size_t count)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons(world->nodes[1].port),
                                        .sin_addr = {htonl(INADDR_LOOPBACK)}};
    for (size_t i = 0; i < count; i++) {
        fds[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_true(fds[i] >= 0);
        assert_int_equal(connect(fds[i], (const struct sockaddr *)&address, sizeof address), 0);
        assert_int_equal(send(fds[i], "\x16", 1, MSG_NOSIGNAL), 1);
    }
}

/* Unauthenticated connections, however many, displace neither a new member connection nor an
 * established one. */
static void stalled_handshakes_do_not_block_members(void **state)
{
    enum { STALLED_COUNT = 400 };
    struct world *world = *state;
    struct end end;
    int fds[2 * STALLED_COUNT];
    uint8_t eight[8] = {1};
    raw_world(world);
    open_stalled_connections(world, fds, STALLED_COUNT);
    raw_connect(world, &end, 2);
    raw_frame(&end, TT_FRAME_HELLO, raw_hello(2, 1), false);
    assert_true(fixture_turn_until(&world->fixture, end_has_data, &end));
    assert_false(end.closed);
    open_stalled_connections(world, fds + STALLED_COUNT, STALLED_COUNT);
    raw_frame(&end, TEXT, tt_bytes_new(eight, sizeof eight), false);
    WAIT_UNTIL(world, world->nodes[1].text_count == 1);
    for (size_t i = 0; i < 2 * STALLED_COUNT; i++) {
        (void)close(fds[i]);
    }
    tt_tls_stream_abort(end.stream);
    assert_true(fixture_turn_until(&world->fixture, end_is_closed, &end));
}

static void bad_hellos_are_rejected(void **state)
{
    struct world *world = *state;
    struct {
        uint64_t from;
        uint64_t to;
        uint8_t type;
    } const cases[] = {
        {2, 9, TT_FRAME_HELLO}, /* addressed to another member */
        {1, 1, TT_FRAME_HELLO}, /* claims to be the server itself */
        {0, 1, TT_FRAME_HELLO}, /* invalid member id */
        {2, 1, TEXT},           /* not a hello */
    };
    raw_world(world);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct end end;
        raw_connect(world, &end, 2);
        raw_frame(&end, cases[i].type, raw_hello(cases[i].from, cases[i].to), false);
        assert_true(fixture_turn_until(&world->fixture, end_is_closed, &end));
        assert_int_equal(end.received_size, 0);
    }
}

static void user_certificate_is_rejected(void **state)
{
    struct world *world = *state;
    struct end end;
    char paths[3][FIXTURE_PATH_SIZE];
    struct tt_err err;
    tt_err_init(&err);
    raw_world(world);
    struct tt_tls_config config = fixture_config(false, paths, &world->fixture, "user");
    struct tt_tls_context *user = NULL;
    config.alpn = TT_TRANSPORT_ALPN;
    fixture_must(tt_tls_context_new(&config, &user, &err), &err);
    struct tt_tls_context *kept = world->client_tls[2];
    world->client_tls[2] = user;
    raw_connect(world, &end, 2);
    world->client_tls[2] = kept;
    raw_frame(&end, TT_FRAME_HELLO, raw_hello(2, 1), false);
    assert_true(fixture_turn_until(&world->fixture, end_is_closed, &end));
    assert_int_equal(end.received_size, 0);
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count == 1);
    tt_tls_context_unref(user);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TRANSPORT_TEST(a_corrupt_frame_closes_the_connection),
        TRANSPORT_TEST(an_oversized_frame_closes_the_connection),
        TRANSPORT_TEST(non_member_is_refused_until_it_is_added),
        TRANSPORT_TEST(non_voter_cannot_disown_a_member),
        TRANSPORT_TEST(stalled_handshakes_do_not_block_members),
        TRANSPORT_TEST(bad_hellos_are_rejected),
        TRANSPORT_TEST(user_certificate_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
