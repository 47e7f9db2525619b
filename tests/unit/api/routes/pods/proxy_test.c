/* Tests that the proxy charges the CPU time and memory of TLS, on a stopped clock. This file
 * replaces the tunnel to the agent, and a dialect receives the response. */
#include "api/routes/pods/proxy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/dialect.h"
#include "lib/http/server_internal.h"
#include "lib/http/tunnel.h"

enum { ACCOUNT = 1, NOW_MS = 100000 };

struct tt_http_tunnel {
    struct tt_http_tunnel_config config;
    size_t written_size;
    bool is_closing;
};
struct world {
    struct tt_api api;
    struct tt_api_worker worker;
    struct api_request rq;
    struct tt_http_request http;
    struct tt_http_tunnel tunnel;
    int http_status; /* 0: no response yet */
};

int tt_http_tunnel_open(const struct tt_http_tunnel_config *config,
                        struct tt_http_tunnel **ret_tunnel, struct tt_err *err)
{
    (void)err;
    *ret_tunnel = (struct tt_http_tunnel *)config->loop; /* see setup */
    (*ret_tunnel)->config = *config;
    return TT_OK;
}

int tt_http_tunnel_rejection(const struct tt_http_tunnel *tunnel, struct tt_str *ret_body)
{
    (void)tunnel;
    *ret_body = TT_STR("");
    return 0;
}

int tt_http_tunnel_write(struct tt_http_tunnel *tunnel, struct tt_str bytes)
{
    tunnel->written_size += bytes.len;
    return TT_OK;
}

bool tt_http_tunnel_is_full(const struct tt_http_tunnel *tunnel)
{
    (void)tunnel;
    return false;
}

void tt_http_tunnel_pause(struct tt_http_tunnel *tunnel, bool paused)
{
    (void)tunnel, (void)paused;
}

void tt_http_tunnel_close(struct tt_http_tunnel *tunnel)
{
    tunnel->is_closing = true;
}

void tt_http_tunnel_abort(struct tt_http_tunnel *aborted)
{
    tt_http_tunnel_close(aborted);
}

static uint64_t read_clock(void *ctx)
{
    (void)ctx;
    return (uint64_t)NOW_MS * 1000000;
}

static void on_response(struct api_request *rq, int http_status, struct tt_str body)
{
    (void)body;
    TT_CONTAINER_OF(rq, struct world, rq)->http_status = http_status;
}

/* Admits a request for an HTTPS port, whose tunnel has not opened yet. */
static void admit(void **state, struct tt_http_exchange *ex, struct tt_str body)
{
    static const struct tt_clock clock = {read_clock, read_clock, NULL};
    static const struct api_dialect dialect = {.on_response = on_response};
    const struct api_proxy_call call = {
        .ns = TT_STR("ns"),
        .port = {.pod = TT_STR("pod"), .port = 443, .agent = {.node = "node"}},
        .host = TT_STR("pod"),
        .path = TT_STR("/"),
        .query = TT_STR(""),
        .is_tls = true};
    struct world *world = *state = TT_NEW(struct world);
    world->api.config.clock = &clock;
    world->api.config.cluster_name = "test";
    world->worker.api = &world->api;
    world->worker.loop = (struct tt_loop *)&world->tunnel; /* only passed to the tunnel */
    world->worker.cpu = tt_cpu_share_new(&clock, TT_CPU_ALWAYS_CONTENDED);
    world->worker.tunnels.max = 2;
    tt_list_init(&world->worker.tunnels.requests);
    tt_list_init(&world->worker.tunnels.lingering);
    tt_buf_init(&world->worker.text, 4096);
    world->http.method = TT_HTTP_POST;
    world->http.body = body;
    world->rq = (struct api_request){.worker = &world->worker,
                                     .ex = ex,
                                     .http = &world->http,
                                     .arena = tt_arena_new(4096, 1 << 20),
                                     .dialect = &dialect,
                                     .account = ACCOUNT};
    tt_list_init(&world->rq.tunnel);
    assert_int_equal(api_proxy_send(&world->rq, &call, NULL), TT_OK);
    world->rq.ex = NULL; /* the dialect receives the response */
}

static int setup(void **state)
{
    admit(state, NULL, TT_STR(""));
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    world->tunnel.config.events.closed(world->tunnel.config.ctx, NULL);
    tt_arena_free(world->rq.arena);
    tt_buf_fini(&world->worker.text);
    tt_cpu_share_free(world->worker.cpu);
    tt_free(world);
    return 0;
}

static void exceed_share(struct world *world)
{
    const struct tt_cpu_step step = {ACCOUNT, NOW_MS};
    tt_cpu_share_record(world->worker.cpu, step, 10 * TT_CPU_BURST_MS, NOW_MS);
}

static void handshake_does_not_start_beyond_the_share(void **state)
{
    struct world *world = *state;
    exceed_share(world);
    world->tunnel.config.events.opened(world->tunnel.config.ctx, NULL, 0);
    assert_int_equal(world->http_status, 429);
    assert_int_equal(world->tunnel.written_size, 0);
    assert_true(world->tunnel.is_closing);
}

static void handshake_does_not_continue_beyond_the_share(void **state)
{
    struct world *world = *state;
    world->tunnel.config.events.opened(world->tunnel.config.ctx, NULL, 0);
    assert_int_equal(world->http_status, 0);
    assert_true(world->tunnel.written_size > 0);
    exceed_share(world);
    world->tunnel.config.events.data(world->tunnel.config.ctx, TT_STR("\x16"));
    assert_int_equal(world->http_status, 429);
    assert_true(world->tunnel.is_closing);
}

static void copies_of_the_body_are_charged_to_the_tenant(void **state)
{
    enum { BODY_SIZE = 1 << 20 };
    TT_AUTO_FREE char *body = tt_xcalloc(BODY_SIZE, 1);
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 4096);
    struct http_account account = {.retained_bytes = 0};
    struct http_conn conn = {.account = &account};
    struct tt_http_exchange ex = {.conn = &conn, .arena = arena};
    admit(state, &ex, tt_str(body, BODY_SIZE));
    assert_true(account.retained_bytes >= (size_t)3 * BODY_SIZE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(copies_of_the_body_are_charged_to_the_tenant, teardown),
        cmocka_unit_test_setup_teardown(handshake_does_not_start_beyond_the_share, setup, teardown),
        cmocka_unit_test_setup_teardown(handshake_does_not_continue_beyond_the_share, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
