/* Tests how the CNI server starts, and the order in which it handles concurrent calls. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "agent/network/cni_server.h"
#include "base/file.h"

enum { CALLS = 4 };

/* Appends the first letter of the pod's namespace to the string `ctx`. Namespace "s" is slow. */
static int handle(void *ctx, const struct cni_request *request, struct tt_buf *response,
                  struct tt_err *err)
{
    char *order = ctx;
    (void)response;
    (void)err;
    order[strlen(order)] = request->pod.ptr[0];
    uv_sleep(request->pod.ptr[0] == 's' ? CNI_SLOW_MS + 1 : 0);
    return TT_OK;
}

/* Sends a request for a pod in the namespace `ns`, without the EOF that ends it. */
static int begin_call(const struct sockaddr_un *address, const char *ns)
{
    int fd = socket(AF_UNIX, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (const struct sockaddr *)address, sizeof *address), 0);
    assert_true(dprintf(fd, "{\"command\":\"ADD\",\"args\":\"K8S_POD_NAMESPACE=%s\"}", ns) > 0);
    return fd;
}

static void slow_calls_yield_to_the_loop_and_to_other_namespaces(void **state)
{
    char directory[] = "/tmp/tutti-cni-XXXXXX", order[CALLS + 1] = "";
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const struct tt_loop_config config = {.name = "cni", .mailbox_max = 1, .stall_ms_max = 60000};
    struct tt_loop *loop = tt_loop_new(&config, NULL);
    struct cni_server server = {.handle = handle, .ctx = order};
    int fds[CALLS];
    (void)state;
    assert_non_null(mkdtemp(directory));
    (void)snprintf(address.sun_path, sizeof address.sun_path, "%s/cni.sock", directory);
    assert_int_equal(cni_server_start(&server, loop, address.sun_path, NULL), TT_OK);
    for (size_t i = 0; i < CALLS; i++) {
        fds[i] = begin_call(&address, i < CALLS - 1 ? "s" : "other");
        (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT); /* accepts */
        (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT); /* reads */
    }
    for (size_t i = 0; i < CALLS; i++) {
        assert_int_equal(shutdown(fds[i], SHUT_WR), 0);
    }
    (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT);
    assert_in_range(strlen(order), 1, CALLS - 1);
    while (strlen(order) < CALLS) {
        uv_sleep(1);
        (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT);
    }
    assert_string_equal(order + 2, "ss");
    cni_server_close(&server);
    tt_loop_free(loop);
    for (size_t i = 0; i < CALLS; i++) {
        (void)close(fds[i]);
    }
    assert_int_equal(tt_dir_remove_tree(directory, NULL), TT_OK);
}

static void failed_start_is_retried_only_after_its_handles_have_closed(void **state)
{
    const struct tt_loop_config config = {.name = "cni", .mailbox_max = 1};
    struct tt_loop *loop = tt_loop_new(&config, NULL);
    struct cni_server server = {.handle = handle};
    char path[] = "/tmp/tutti-cni-XXXXXX";
    (void)state;
    assert_int_equal(close(mkstemp(path)), 0);
    assert_int_not_equal(cni_server_start(&server, loop, "/dev/null/cni.sock", NULL), TT_OK);
    assert_int_equal(cni_server_start(&server, loop, path, NULL), TT_EBUSY);
    (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT);
    assert_int_equal(cni_server_start(&server, loop, path, NULL), TT_OK);
    cni_server_close(&server);
    tt_loop_free(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(failed_start_is_retried_only_after_its_handles_have_closed),
        cmocka_unit_test(slow_calls_yield_to_the_loop_and_to_other_namespaces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
