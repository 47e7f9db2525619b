/* Tests the guarantees of the TLS stream over real sockets. */
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <unistd.h>

#include "lib/tls/seal.h"
#include "tests/unit/lib/tls/world.h"

static bool client_got_hello(void *ctx)
{
    return ((struct pair *)ctx)->client.received_size >= 5;
}

static void both_ends_authenticate_and_exchange_data(void **state)
{
    struct world *world = *state;
    struct pair pair;
    pair_connect(&pair, &world->acceptor, world->client_tls, "127.0.0.1");
    pair.server.echo = true;
    assert_int_equal(tt_tls_stream_write(pair.client.stream, TT_STR("hello")), 0); /* before open */
    assert_true(fixture_turn_until(&world->fixture, client_got_hello, &pair));
    assert_string_equal(pair.client.text, "hello");
    assert_int_equal(pair.client.peer.role, TT_IDENTITY_SERVER);
    assert_string_equal(pair.client.peer.uri, "spiffe://test/server/s1");
    assert_int_equal(pair.server.peer.role, TT_IDENTITY_USER);
    assert_string_equal(pair.server.peer.name, "alice");
    assert_int_equal(pair.server.peer.group_count, 2);
    assert_string_equal(pair.server.peer.groups[0], "system:masters");
    assert_string_equal(pair.server.alpn, "test/1");
    assert_string_equal(pair.client.alpn, "test/1");
    pair_close(&pair);
    assert_false(pair.client.failed);
    assert_false(pair.server.failed);
}

static bool server_has_closed(void *ctx)
{
    return ((struct pair *)ctx)->server.closed;
}

static void close_delivers_what_was_queued(void **state)
{
    struct world *world = *state;
    struct pair pair;
    static char bytes[900000]; /* larger than the socket buffers */
    memset(bytes, 'x', sizeof bytes);
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    assert_int_equal(tt_tls_stream_write(pair.client.stream, tt_str(bytes, sizeof bytes)), 0);
    tt_tls_stream_close(pair.client.stream);
    tt_tls_stream_close(pair.client.stream); /* idempotent */
    assert_int_equal(tt_tls_stream_write(pair.client.stream, TT_STR("late")), TT_ECLOSED);
    assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
    assert_int_equal(pair.server.received_size, sizeof bytes);
    assert_false(pair.server.failed);
}

struct slice {
    struct pair *pair;
    size_t target_size; /* total bytes that the server must receive */
    uint64_t until_ms;  /* monotonic */
};

static bool slice_is_read(void *ctx)
{
    struct slice *slice = ctx;
    return slice->pair->server.received_size >= slice->target_size || slice->pair->server.closed;
}

static bool slice_time_is_up(void *ctx)
{
    return tt_clock_ms(tt_clock_real()) >= ((struct slice *)ctx)->until_ms;
}

/* Reading takes longer in total than the timeout after which a closing side abandons a dead
 * peer. */
static void a_slow_reader_gets_everything_after_close(void **state)
{
    enum { SIZE = 24 << 20, SLICE = 2 << 20, PAUSE_MS = 250 };
    struct world *world = *state;
    struct pair pair = {.server = {.fixture = &world->fixture},
                        .client = {.fixture = &world->fixture}};
    struct slice slice = {.pair = &pair};
    char *bytes = test_calloc(1, SIZE);
    struct tt_err err;
    tt_err_init(&err);
    world->acceptor.next = &pair.server;
    struct tt_tls_stream_config config = end_config(&pair.client, world->client_tls);
    config.write_queue_max = SIZE;
    fixture_must(tt_tls_stream_connect(&config, "127.0.0.1",
                                       tt_tls_listener_port(world->acceptor.listener),
                                       &pair.client.stream, &err),
                 &err);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    assert_int_equal(tt_tls_stream_write(pair.client.stream, tt_str(bytes, SIZE)), 0);
    tt_tls_stream_close(pair.client.stream);
    while (!pair.server.closed && pair.server.received_size + SLICE < SIZE) {
        slice.target_size = pair.server.received_size + SLICE;
        assert_true(fixture_turn_until(&world->fixture, slice_is_read, &slice));
        if (pair.server.stream != NULL) {
            tt_tls_stream_pause(pair.server.stream, true);
            slice.until_ms = tt_clock_ms(tt_clock_real()) + PAUSE_MS;
            assert_true(fixture_turn_until(&world->fixture, slice_time_is_up, &slice));
            tt_tls_stream_pause(pair.server.stream, false);
        }
    }
    assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
    assert_int_equal(pair.server.received_size, SIZE);
    assert_false(pair.client.failed);
    test_free(bytes);
}

static void abort_is_reported_as_an_error(void **state)
{
    struct world *world = *state;
    struct pair pair;
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    tt_tls_stream_abort(pair.client.stream);
    assert_true(fixture_turn_until(&world->fixture, server_has_closed, &pair));
    assert_true(pair.server.failed);
    pair_close(&pair);
}

static void a_reset_right_after_data_is_reported(void **state)
{
    struct world *world = *state;
    struct pair pair;
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    assert_int_equal(tt_tls_stream_write(pair.client.stream, TT_STR("last")), 0);
    tt_tls_stream_flush(pair.client.stream);
    tt_tls_stream_abort(pair.client.stream);
    assert_true(fixture_turn_until(&world->fixture, server_has_closed, &pair));
    assert_string_equal(pair.server.text, "last");
    assert_true(pair.server.failed);
    pair_close(&pair);
}

static bool queue_is_low(void *ctx)
{
    return ((struct pair *)ctx)->client.writable_count > 0;
}

static bool is_stuck(void *ctx)
{
    struct pair *pair = ctx;
    return pair->server.received_size == 1;
}

static void full_queue_is_busy_and_then_signals_writable(void **state)
{
    struct world *world = *state;
    struct pair pair;
    static char bytes[1 << 20];
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    assert_int_equal(tt_tls_stream_write(pair.client.stream, TT_STR("a")), 0);
    tt_tls_stream_flush(pair.client.stream);
    assert_true(fixture_turn_until(&world->fixture, is_stuck, &pair));
    tt_tls_stream_pause(pair.server.stream, true);
    size_t sent = 1;
    for (bool stuck = false; !stuck;) { /* until the socket and the queue are full */
        size_t queued = tt_tls_stream_queued(pair.client.stream);
        bool taken = tt_tls_stream_write(pair.client.stream, tt_str(bytes, sizeof bytes)) == 0;
        sent += taken ? sizeof bytes : 0;
        assert_true(sent < (size_t)256 << 20); /* far more than the socket buffers hold */
        tt_tls_stream_flush(pair.client.stream);
        (void)uv_run(tt_loop_uv(world->fixture.loop), UV_RUN_ONCE);
        stuck = !taken && tt_tls_stream_queued(pair.client.stream) == queued;
    }
    assert_int_equal(tt_tls_stream_write(pair.client.stream, tt_str(bytes, sizeof bytes)),
                     TT_EBUSY);
    assert_true(tt_tls_stream_queued(pair.client.stream) > 0);
    pair.client.writable_count = 0;
    assert_int_equal(pair.server.received_size, 1);
    tt_tls_stream_pause(pair.server.stream, false);
    assert_true(fixture_turn_until(&world->fixture, queue_is_low, &pair));
    tt_tls_stream_close(pair.client.stream);
    assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
    assert_int_equal(pair.server.received_size, sent);
}

static bool client_has_closed(void *ctx)
{
    return ((struct pair *)ctx)->client.closed;
}

static void client_rejects_server_name_mismatch(void **state)
{
    struct world *world = *state;
    static const char *const names[] = {"10.1.2.3", "example.org", "spiffe://test/server/s2", "s1"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct pair pair;
        pair_connect(&pair, &world->acceptor, world->client_tls, names[i]);
        assert_true(fixture_turn_until(&world->fixture, pair_is_closed, &pair));
        assert_true(pair.client.failed);
        assert_false(pair.client.opened);
        assert_int_equal(pair.client.code, TT_ETLS);
    }
}

static void a_server_is_found_by_name_and_by_identity(void **state)
{
    struct world *world = *state;
    static const char *const names[] = {"localhost", "127.0.0.1", "spiffe://test/server/s1", "::1"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct pair pair;
        pair_connect(&pair, &world->acceptor, world->client_tls, names[i]);
        assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
        pair_close(&pair);
    }
}

static void connecting_by_name_tries_every_address(void **state)
{
    struct world *world = *state;
    struct pair pair = {.server = {.fixture = &world->fixture},
                        .client = {.fixture = &world->fixture}};
    struct tt_err err;
    tt_err_init(&err);
    world->acceptor.next = &pair.server;
    struct tt_tls_stream_config config = end_config(&pair.client, world->client_tls);
    fixture_must(tt_tls_stream_connect(&config, "localhost",
                                       tt_tls_listener_port(world->acceptor.listener),
                                       &pair.client.stream, &err),
                 &err);
    assert_true(fixture_turn_until(&world->fixture, pair_is_open, &pair));
    pair_close(&pair);
}

static pthread_rwlock_t gate = PTHREAD_RWLOCK_INITIALIZER;

/* Replaces the resolver: slow.test is the loopback address, but blocks while the gate is locked. */
int getaddrinfo(const char *name, const char *service, const struct addrinfo *req,
                struct addrinfo **pai)
{
    __typeof__(getaddrinfo) *real;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &symbol, sizeof real);
    if (strcmp(name, "slow.test") == 0) {
        (void)pthread_rwlock_rdlock(&gate);
        (void)pthread_rwlock_unlock(&gate);
        name = "127.0.0.1";
    }
    return real(name, service, req, pai);
}

static bool has_passed(void *time_ms)
{
    return tt_clock_ms(tt_clock_real()) > *(uint64_t *)time_ms;
}

/* Each connection is refused, and its error shows whether the address was reached. */
static void slow_lookups_neither_time_out_nor_delay_a_stream_with_a_resolver(void **state)
{
    enum { SLOW_COUNT = 8, TIMEOUT_MS = 10 };
    struct world *world = *state;
    struct pair pairs[SLOW_COUNT + 1];
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(pthread_rwlock_wrlock(&gate), 0);
    for (size_t i = 0; i <= SLOW_COUNT; i++) {
        pairs[i] = (struct pair){.client = {.fixture = &world->fixture}};
        struct tt_tls_stream_config config = end_config(&pairs[i].client, world->client_tls);
        config.handshake_timeout_ms = TIMEOUT_MS;
        config.has_resolver = i == 0 || i == SLOW_COUNT;
        fixture_must(tt_tls_stream_connect(&config, i < SLOW_COUNT ? "slow.test" : "localhost", 1,
                                           &pairs[i].client.stream, &err),
                     &err);
    }
    uint64_t late_ms = tt_clock_ms(tt_clock_real()) + (uint64_t)2 * TIMEOUT_MS;
    bool is_independent =
        fixture_turn_until(&world->fixture, client_has_closed, &pairs[SLOW_COUNT]);
    assert_true(fixture_turn_until(&world->fixture, has_passed, &late_ms));
    assert_int_equal(pthread_rwlock_unlock(&gate), 0);
    assert_true(is_independent);
    for (size_t i = 0; i < SLOW_COUNT; i++) {
        assert_true(fixture_turn_until(&world->fixture, client_has_closed, &pairs[i]));
        assert_non_null(strstr(pairs[i].client.error, "127.0.0.1:1"));
    }
}

static void refused_connection_is_reported_once(void **state)
{
    struct world *world = *state;
    struct pair pair = {.client = {.fixture = &world->fixture}};
    struct tt_err err;
    tt_err_init(&err);
    struct tt_tls_stream_config config = end_config(&pair.client, world->client_tls);
    fixture_must(tt_tls_stream_connect(&config, "127.0.0.1", 1, &pair.client.stream, &err), &err);
    assert_false(pair.client.closed); /* never completes synchronously */
    assert_true(fixture_turn_until(&world->fixture, client_has_closed, &pair));
    assert_true(pair.client.failed);
    assert_non_null(strstr(pair.client.error, "127.0.0.1:1"));
}

/* The listener never accepts, so TCP connects but the TLS handshake gets no response. */
static void unresponsive_peer_times_out(void **state)
{
    struct world *world = *state;
    struct pair pair = {.client = {.fixture = &world->fixture}};
    struct tt_err err;
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t size = sizeof address;
    tt_err_init(&err);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(fd, 4), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    struct tt_tls_stream_config config = end_config(&pair.client, world->client_tls);
    config.handshake_timeout_ms = 100;
    fixture_must(tt_tls_stream_connect(&config, "127.0.0.1", ntohs(address.sin_port),
                                       &pair.client.stream, &err),
                 &err);
    assert_true(fixture_turn_until(&world->fixture, client_has_closed, &pair));
    assert_int_equal(pair.client.code, TT_ETIMEOUT);
    assert_int_equal(close(fd), 0);
}

static void close_before_open_reports_no_error(void **state)
{
    struct world *world = *state;
    struct pair pair;
    pair_connect(&pair, &world->acceptor, world->client_tls, NULL);
    tt_tls_stream_close(pair.client.stream);
    assert_true(fixture_turn_until(&world->fixture, client_has_closed, &pair));
    assert_false(pair.client.failed);
    if (pair.server.stream != NULL) {
        assert_true(fixture_turn_until(&world->fixture, server_has_closed, &pair));
        assert_true(pair.server.failed);
    }
    world->acceptor.next = NULL;
}

static void port_sharing_requires_opt_in(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    uint16_t port = tt_tls_listener_port(world->acceptor.listener);
    struct tt_tls_listener *second = NULL;
    const struct tt_tls_listener_config config = {.loop = world->fixture.loop,
                                                  .host = "127.0.0.1",
                                                  .port = port,
                                                  .shared = true,
                                                  .accepted = acceptor_accepted,
                                                  .ctx = &world->acceptor};
    assert_int_not_equal(tt_tls_listener_new(&config, &second, &err), TT_OK);
    assert_int_not_equal(tt_tls_port_check("127.0.0.1", port, &err), TT_OK);
    assert_null(second);
}

/* An agent holds a secret for each token of its pods, and a handshake needs secure memory too. */
static void secrets_leave_secure_memory_for_handshakes(void **state)
{
    enum { TOKEN_COUNT = 3072, TOKEN_SIZE = 700 };
    static const char token[TOKEN_SIZE];
    static struct tt_secret *secrets[TOKEN_COUNT];
    assert_int_equal(tt_process_harden(NULL), TT_OK);
    for (size_t i = 0; i < TOKEN_COUNT; i++) {
        secrets[i] = tt_secret_new(tt_str(token, sizeof token));
    }
    both_ends_authenticate_and_exchange_data(state);
    for (size_t i = 0; i < TOKEN_COUNT; i++) {
        tt_secret_free(secrets[i]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_ends_authenticate_and_exchange_data),
        cmocka_unit_test(close_delivers_what_was_queued),
        cmocka_unit_test(a_slow_reader_gets_everything_after_close),
        cmocka_unit_test(abort_is_reported_as_an_error),
        cmocka_unit_test(a_reset_right_after_data_is_reported),
        cmocka_unit_test(full_queue_is_busy_and_then_signals_writable),
        cmocka_unit_test(client_rejects_server_name_mismatch),
        cmocka_unit_test(port_sharing_requires_opt_in),
        cmocka_unit_test(a_server_is_found_by_name_and_by_identity),
        cmocka_unit_test(connecting_by_name_tries_every_address),
        cmocka_unit_test(slow_lookups_neither_time_out_nor_delay_a_stream_with_a_resolver),
        cmocka_unit_test(refused_connection_is_reported_once),
        cmocka_unit_test(unresponsive_peer_times_out),
        cmocka_unit_test(close_before_open_reports_no_error),
        cmocka_unit_test(secrets_leave_secure_memory_for_handshakes),
    };
    return cmocka_run_group_tests(tests, world_up, world_down);
}
