/* Tests the CRI driver against a runtime that reads requests and never responds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/runtime/cri_driver.h"
#include "base/file.h"
#include "base/mem.h"

#define SETTINGS "\0\0\0\x04\0\0\0\0\0"
enum { PROBES = 1100, EXEC_SHARE = 768, SOCKETS_MAX = 64, HANG_MS = 60000 };

struct test {
    char root[32];
    struct sockaddr_un address;
    int listener;
    struct tt_loop *loop;
    struct rt_driver *driver;
    struct rt_call probes[PROBES], other_probe, removal;
    size_t accepted;
    bool saw_probe, saw_removal; /* written by the runtime's thread */
};

/* Reads requests until the other namespace's two calls have arrived, then disconnects. */
static void *serve(void *ctx)
{
    struct test *test = ctx;
    struct pollfd fds[SOCKETS_MAX] = {{.fd = test->listener, .events = POLLIN}};
    nfds_t count = 1;
    char bytes[8192];
    while (!(test->saw_probe && test->saw_removal) && poll(fds, count, HANG_MS) > 0) {
        for (nfds_t i = 1; i < count; i++) {
            ssize_t size = recv(fds[i].fd, bytes, sizeof bytes, MSG_DONTWAIT);
            struct tt_str text = tt_str(bytes, size > 0 ? (size_t)size : 0);
            test->saw_probe |= tt_str_find_str(text, TT_STR("other-probe")) >= 0;
            test->saw_removal |= tt_str_find_str(text, TT_STR("other-removal")) >= 0;
            fds[i].fd = size == 0 ? close(fds[i].fd) - 1 : fds[i].fd;
        }
        if (fds[0].revents != 0 && count < SOCKETS_MAX) {
            fds[count] =
                (struct pollfd){.fd = accept(test->listener, NULL, NULL), .events = POLLIN};
            (void)send(fds[count++].fd, SETTINGS, sizeof SETTINGS - 1, MSG_NOSIGNAL);
        }
    }
    for (nfds_t i = 0; i < count; i++) {
        (void)close(fds[i].fd);
    }
    return NULL;
}

static void closed(void *ctx)
{
    tt_loop_stop(((struct test *)ctx)->loop);
}

static void done(struct rt_call *call, const struct tt_err *err)
{
    struct test *test = call->ctx;
    assert_non_null(err);
    if (call == &test->removal) {
        test->driver->ops->close(test->driver, closed, test);
    }
}

static int probe(struct test *test, struct rt_call *call, const char *namespace, const char *id)
{
    *call = (struct rt_call){.verb = RT_EXEC,
                             .id = id,
                             .namespace = namespace,
                             .timeout_ms = 100 * HANG_MS,
                             .done = done,
                             .ctx = test};
    return rt_start(test->driver, call, NULL);
}

static void on_start(void *ctx)
{
    struct test *test = ctx;
    const struct cri_driver_config config = {.endpoint = test->address.sun_path,
                                             .root = test->root};
    assert_int_equal(cri_driver_new(test->loop, &config, &test->driver, NULL), TT_OK);
    for (size_t i = 0; i < PROBES; i++) {
        test->accepted += probe(test, &test->probes[i], "tenant", "hangs") == TT_OK;
    }
    assert_int_equal(probe(test, &test->other_probe, "other", "other-probe"), TT_OK);
    test->removal = (struct rt_call){
        .verb = RT_REMOVE_CONTAINER, .id = "other-removal", .done = done, .ctx = test};
    assert_int_equal(rt_start(test->driver, &test->removal, NULL), TT_OK);
}

static void hanging_exec_probes_do_not_block_other_calls(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 8, .on_start = on_start, .ctx = test};
    pthread_t thread;
    (void)state;
    (void)snprintf(test->root, sizeof test->root, "/tmp/tutti-cri-XXXXXX");
    assert_non_null(mkdtemp(test->root));
    test->address.sun_family = AF_UNIX;
    (void)snprintf(test->address.sun_path, sizeof test->address.sun_path, "%s/s", test->root);
    test->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(test->listener, (struct sockaddr *)&test->address, sizeof test->address),
                     0);
    assert_int_equal(listen(test->listener, SOCKETS_MAX), 0);
    assert_int_equal(pthread_create(&thread, NULL, serve, test), 0);
    test->loop = tt_loop_new(&config, NULL);
    assert_non_null(test->loop);
    tt_loop_run_here(test->loop);
    tt_loop_free(test->loop);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(tt_dir_remove_tree(test->root, NULL), TT_OK);
    assert_int_equal(test->accepted, EXEC_SHARE);
    assert_true(test->saw_probe && test->saw_removal);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hanging_exec_probes_do_not_block_other_calls)};
    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
