/* Tests the CRI driver against runtimes that never respond or that send scripted bytes. */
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
    struct tt_str error; /* if set, the header block of every response */
    bool is_list_oversized;
    bool saw_probe, saw_removal, saw_header_limit,
        saw_version; /* written by the runtime's thread */
};

/* Reads requests until the other namespace's two calls or a health check have arrived, then
 * disconnects. */
static void *serve(void *ctx)
{
    struct test *test = ctx;
    struct pollfd fds[SOCKETS_MAX] = {{.fd = test->listener, .events = POLLIN}};
    nfds_t count = 1;
    char bytes[8192];
    while (!(test->saw_probe && test->saw_removal) && !test->saw_version &&
           poll(fds, count, HANG_MS) > 0) {
        for (nfds_t i = 1; i < count; i++) {
            ssize_t size = recv(fds[i].fd, bytes, sizeof bytes, MSG_DONTWAIT);
            struct tt_str text = tt_str(bytes, size > 0 ? (size_t)size : 0);
            test->saw_probe |= tt_str_find_str(text, TT_STR("other-probe")) >= 0;
            test->saw_removal |= tt_str_find_str(text, TT_STR("other-removal")) >= 0;
            test->saw_version |= tt_str_find_str(text, TT_STR("\x0a\x02v1")) >= 0;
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

static void run(struct test *test, void (*start)(void *), void *(*runtime)(void *))
{
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 8, .on_start = start, .ctx = test};
    pthread_t thread;
    (void)snprintf(test->root, sizeof test->root, "/tmp/tutti-cri-XXXXXX");
    assert_non_null(mkdtemp(test->root));
    test->address.sun_family = AF_UNIX;
    (void)snprintf(test->address.sun_path, sizeof test->address.sun_path, "%s/s", test->root);
    test->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(test->listener, (struct sockaddr *)&test->address, sizeof test->address),
                     0);
    assert_int_equal(listen(test->listener, SOCKETS_MAX), 0);
    assert_int_equal(pthread_create(&thread, NULL, runtime, test), 0);
    test->loop = tt_loop_new(&config, NULL);
    assert_non_null(test->loop);
    tt_loop_run_here(test->loop);
    tt_loop_free(test->loop);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(tt_dir_remove_tree(test->root, NULL), TT_OK);
}

static void hanging_exec_probes_do_not_block_other_calls(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    run(test, on_start, serve);
    assert_int_equal(test->accepted, EXEC_SHARE);
    assert_true(test->saw_probe && test->saw_removal);
}

static void *hang(void *ctx)
{
    return ctx; /* connections remain in the listener's backlog */
}

static void expect_unavailable(struct rt_call *call, const struct tt_err *err)
{
    struct test *test = call->ctx;
    assert_true(err != NULL && err->code == TT_EUNAVAILABLE);
    test->driver->ops->close(test->driver, closed, test);
}

static void start_one_probe(void *ctx)
{
    struct test *test = ctx;
    const struct cri_driver_config config = {.endpoint = test->address.sun_path,
                                             .root = test->root};
    assert_int_equal(cri_driver_new(test->loop, &config, &test->driver, NULL), TT_OK);
    test->probes[0] =
        (struct rt_call){.verb = RT_EXEC, .id = "c", .done = expect_unavailable, .ctx = test};
    assert_int_equal(rt_start(test->driver, &test->probes[0], NULL), TT_OK);
}

static void hung_runtime_is_not_a_timeout_of_the_command(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    run(test, start_one_probe, hang);
    (void)close(test->listener);
}

static void send_frame(int fd, const char *type_and_flags, const unsigned char *request,
                       struct tt_str payload)
{
    char head[9] = {0, (char)(payload.len >> 8), (char)payload.len};
    memcpy(head + 3, type_and_flags, 2);
    memcpy(head + 5, request + 5, 4); /* the stream ID */
    (void)send(fd, head, sizeof head, MSG_NOSIGNAL);
    (void)send(fd, payload.ptr, payload.len, MSG_NOSIGNAL);
}

/* Reads a frame, and responds if it ends a request. Returns false if the connection is closed. */
static bool answer_pull(struct test *test, int fd)
{
    /* ListImages, PullImage, ImageStatus with a user name of 300 bytes, and RemoveImage. */
    char status[311] = "\0\0\0\x01\x32\x0a\xaf\x02\x32\xac\x02";
    memset(status + 11, 'u', 300);
    const struct tt_str responses[] = {TT_STR("\0\0\0\0\0"), TT_STR("\0\0\0\0\x07\x0a\x05large"),
                                       tt_str(status, sizeof status), TT_STR("\0\0\0\0\0")};
    unsigned char head[9];
    char payload[4096];
    if (recv(fd, head, sizeof head, MSG_WAITALL) != sizeof head) {
        return false;
    }
    size_t size = (size_t)head[1] << 8 | head[2];
    if (size > sizeof payload || (size > 0 && recv(fd, payload, size, MSG_WAITALL) <= 0)) {
        return false;
    }
    if (head[3] == 4) { /* SETTINGS with a MAX_HEADER_LIST_SIZE of 64 KiB */
        test->saw_header_limit |=
            tt_str_find_str(tt_str(payload, size), TT_STR("\0\x06\0\x01\0\0")) >= 0;
    }
    if (head[3] == 0 && test->accepted == 3) {
        test->saw_removal |= tt_str_find_str(tt_str(payload, size), TT_STR("large")) >= 0;
    }
    if (head[3] == 0 && (head[4] & 1) != 0 && test->accepted < 4) {
        if (test->error.len > 0) {
            send_frame(fd, "\x01\x05", head, test->error);
            return true;
        }
        send_frame(fd, "\x01\x04", head, TT_STR("\x88"));
        bool fails = test->is_list_oversized && test->accepted == 0;
        send_frame(fd, "\0\0", head, responses[test->accepted++]);
        send_frame(fd, "\x01\x05", head,
                   fails ? TT_STR("\0\x0bgrpc-status\x01\x38") /* RESOURCE_EXHAUSTED */
                         : TT_STR("\0\x0bgrpc-status\x01\x30"));
    }
    return true;
}

static void *serve_pull(void *ctx)
{
    struct test *test = ctx;
    struct pollfd fds[SOCKETS_MAX] = {{.fd = test->listener, .events = POLLIN}};
    nfds_t count = 1;
    char preface[24];
    bool is_open = true;
    while (is_open && poll(fds, count, HANG_MS) > 0) {
        for (nfds_t i = 1; is_open && i < count; i++) {
            is_open = fds[i].revents == 0 || answer_pull(test, fds[i].fd);
        }
        if (fds[0].revents != 0 && count < SOCKETS_MAX) {
            int fd = accept(test->listener, NULL, NULL);
            fds[count++] = (struct pollfd){.fd = fd, .events = POLLIN};
            (void)send(fd, SETTINGS, sizeof SETTINGS - 1, MSG_NOSIGNAL);
            is_open = recv(fd, preface, sizeof preface, MSG_WAITALL) > 0;
        }
    }
    for (nfds_t i = 0; i < count; i++) {
        (void)close(fds[i].fd);
    }
    return NULL;
}

static void start_pull(void *ctx)
{
    struct test *test = ctx;
    const struct cri_driver_config config = {.endpoint = test->address.sun_path,
                                             .root = test->root};
    assert_int_equal(cri_driver_new(test->loop, &config, &test->driver, NULL), TT_OK);
    test->removal = (struct rt_call){
        .verb = RT_IMAGE, .image = "app", .policy = RT_IMAGE_ALWAYS, .done = done, .ctx = test};
    assert_int_equal(rt_start(test->driver, &test->removal, NULL), TT_OK);
}

static void an_image_with_oversized_metadata_is_removed(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    run(test, start_pull, serve_pull);
    assert_true(test->saw_removal);
}

static void an_oversized_image_list_does_not_prevent_a_pull(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    test->is_list_oversized = true;
    run(test, start_pull, serve_pull);
    assert_true(test->accepted > 1);
}

/* Otherwise an error that quotes a pod's image or spec closes a connection that all pods share. */
static void the_runtime_is_told_the_size_limit_for_errors(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    run(test, start_pull, serve_pull);
    assert_true(test->saw_header_limit);
}

static void ignore_condition(void *ctx, bool ready, const char *reason)
{
    (void)ctx, (void)ready, (void)reason;
}

static void start_removals(void *ctx)
{
    enum { REMOVALS = 300 }; /* more than the client has streams */
    struct test *test = ctx;
    const struct cri_driver_config config = {.endpoint = test->address.sun_path,
                                             .root = test->root};
    const struct rt_events events = {.condition = ignore_condition};
    assert_int_equal(cri_driver_new(test->loop, &config, &test->driver, NULL), TT_OK);
    for (size_t i = 0; i < REMOVALS; i++) {
        struct rt_call *call = i == 0 ? &test->removal : &test->probes[i];
        *call =
            (struct rt_call){.verb = RT_REMOVE_CONTAINER, .id = "hangs", .done = done, .ctx = test};
        assert_int_equal(rt_start(test->driver, call, NULL), TT_OK);
    }
    test->driver->ops->watch(test->driver, &events);
}

static void the_health_check_does_not_wait_behind_other_calls(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    run(test, start_removals, serve);
    assert_true(test->saw_version);
}

static void expect_no_exec_id(struct rt_call *call, const struct tt_err *err)
{
    assert_non_null(strstr(tt_err_cause(err), "start exec \"...\": not found"));
    done(call, err);
}

static void start_failing_probe(void *ctx)
{
    struct test *test = ctx;
    const struct cri_driver_config config = {.endpoint = test->address.sun_path,
                                             .root = test->root};
    assert_int_equal(cri_driver_new(test->loop, &config, &test->driver, NULL), TT_OK);
    assert_int_equal(probe(test, &test->removal, "d", "c"), TT_OK);
    test->removal.done = expect_no_exec_id;
}

static void exec_errors_omit_the_exec_id(void **state)
{
    TT_AUTO_FREE struct test *test = TT_NEW(struct test);
    (void)state;
    test->error = TT_STR("\x88\0\x0bgrpc-status\x01\x32\0\x0cgrpc-message\x58start exec \""
                         "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
                         "\": not found");
    run(test, start_failing_probe, serve_pull);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(exec_errors_omit_the_exec_id),
        cmocka_unit_test(the_health_check_does_not_wait_behind_other_calls),
        cmocka_unit_test(an_image_with_oversized_metadata_is_removed),
        cmocka_unit_test(an_oversized_image_list_does_not_prevent_a_pull),
        cmocka_unit_test(the_runtime_is_told_the_size_limit_for_errors),
        cmocka_unit_test(hung_runtime_is_not_a_timeout_of_the_command),
        cmocka_unit_test(hanging_exec_probes_do_not_block_other_calls)};
    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
