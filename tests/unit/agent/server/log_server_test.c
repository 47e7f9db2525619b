/* Tests how the log server divides its work among the iterations of the loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/server/log_server.h"
#include "base/clock.h"
#include "base/file.h"
#include "lib/http/uri.h"

#define REQUEST "GET /containerLogs/n/p/c?follow=true&tailLines=0 HTTP/1.1\r\nHost: a\r\n\r\n"
enum { CLIENTS = 8 };

static struct {
    char root[32];
    struct tt_loop *loop;
    struct log_server *logs;
    struct tt_http_server *http;
    uv_check_t check;
    int clients[CLIENTS];
    bool is_in_request;
    size_t lookups; /* in the current request */
    size_t starts, starts_in_iteration, most_starts;
} test = {.root = "/tmp/tutti-logs-XXXXXX"};

/* Replaces the pod sync. A request calls it once, and so does the start of a follower. */
int sync_find_log(const struct sync *sync, const struct sync_log_query *query,
                  struct sync_log *ret_log, struct tt_err *err)
{
    (void)sync, (void)query, (void)err;
    *ret_log = (struct sync_log){.directory = "/pod"};
    if (!test.is_in_request || test.lookups++ > 0) {
        test.starts++;
        test.starts_in_iteration++;
    }
    return TT_OK;
}

static void on_request(void *ctx, struct tt_http_exchange *ex)
{
    struct tt_uri_path path;
    assert_int_equal(tt_uri_path_split(tt_http_request(ex)->path, tt_http_arena(ex), &path, NULL),
                     TT_OK);
    test.is_in_request = true;
    test.lookups = 0;
    log_server_service(ctx).request(ctx, ex, &path);
    test.is_in_request = false;
    assert_int_equal(test.lookups, 1);
}

static void logs_closed(void *ctx)
{
    (void)ctx;
    tt_loop_stop(test.loop);
}

static void http_closed(void *ctx)
{
    tt_http_server_free(test.http);
    log_server_close(test.logs, logs_closed, ctx);
}

static void iteration_ended(uv_check_t *check)
{
    if (test.starts_in_iteration > test.most_starts) {
        test.most_starts = test.starts_in_iteration;
    }
    test.starts_in_iteration = 0;
    if (test.starts == CLIENTS) {
        uv_close((uv_handle_t *)check, NULL);
        tt_http_server_stop(test.http, 1, http_closed, NULL);
    }
}

static void on_start(void *ctx)
{
    (void)ctx;
    test.logs = log_server_new(&(struct log_server_config){
        .loop = test.loop, .clock = tt_clock_real(), .root = test.root});
    const struct tt_http_server_config config = {
        .loop = test.loop,
        .host = "127.0.0.1",
        .handler = {on_request, log_server_service(test.logs).cancelled, test.logs}};
    assert_int_equal(tt_http_server_new(&config, &test.http, NULL), TT_OK);
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons(tt_http_server_port(test.http)),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    for (size_t i = 0; i < CLIENTS; i++) {
        int fd = test.clients[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        assert_int_equal(connect(fd, (const struct sockaddr *)&address, sizeof address), 0);
        assert_int_equal(write(fd, REQUEST, strlen(REQUEST)), strlen(REQUEST));
    }
    assert_int_equal(uv_check_init(tt_loop_uv(test.loop), &test.check), 0);
    assert_int_equal(uv_check_start(&test.check, iteration_ended), 0);
}

static void streams_start_in_separate_iterations(void **state)
{
    const struct tt_loop_config config = {.name = "test", .mailbox_max = 8, .on_start = on_start};
    (void)state;
    assert_non_null(mkdtemp(test.root));
    TT_AUTO_FREE char *dir = tt_xasprintf("%s/logs/pod/c", test.root);
    TT_AUTO_FREE char *file = tt_xasprintf("%s/0.log", dir);
    assert_int_equal(tt_dir_create(dir, 0700, NULL), TT_OK);
    assert_int_equal(tt_file_write_atomic(file, TT_STR(""), 0600, NULL), TT_OK);
    test.loop = tt_loop_new(&config, NULL);
    assert_non_null(test.loop);
    tt_loop_run_here(test.loop);
    tt_loop_free(test.loop);
    for (size_t i = 0; i < CLIENTS; i++) {
        (void)close(test.clients[i]);
    }
    assert_int_equal(tt_dir_remove_tree(test.root, NULL), TT_OK);
    assert_in_range(test.most_starts, 1, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(streams_start_in_separate_iterations)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
