/* Tests the end of a provider. Like tuttid, this test executable is its own guard. */
#include "reconciler/terraform/plugin.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/sha.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "base/mem.h"
#include "reconciler/provider/guard.h"

enum { HANG_S = 60 };

static void on_ended(void *ctx, const struct tt_err *err)
{
    assert_null(err);
    *(bool *)ctx = true;
}

static void stop_interrupts_the_checksum(void **state)
{
    bool has_ended = false;
    const struct tf_plugin_config config = {
        .loop = tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL),
        .launch = {.path = "/dev/zero", .sha256 = TT_STR("0")},
        .ended = on_ended,
        .ctx = &has_ended};
    (void)state;
    (void)alarm(HANG_S);
    tf_plugin_stop(tf_plugin_new(&config));
    tt_loop_free(config.loop);
    assert_true(has_ended);
}

static void on_exited(void *ctx, const struct tt_err *err)
{
    assert_non_null(err);
    *(bool *)ctx = true;
}

/* Runs `script` as the provider `path` until it exits. */
static void run_provider(const char *dir, const char *path, struct tt_str script)
{
    bool has_ended = false;
    unsigned char digest[SHA256_DIGEST_LENGTH];
    char sha256[2 * sizeof digest + 1];
    (void)SHA256((const unsigned char *)script.ptr, script.len, digest);
    (void)tt_hex_encode(digest, sizeof digest, sha256);
    assert_int_equal(tt_file_write_atomic(path, script, 0700, NULL), TT_OK);
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    const struct tf_plugin_config config = {
        .loop = loop,
        .runner =
            tt_process_runner_new(loop, &(struct tt_process_config){.dir = dir, .calls_max = 1}),
        .launch = {.path = path, .sha256 = tt_str_c(sha256)},
        .ended = on_exited,
        .ctx = &has_ended};
    (void)tf_plugin_new(&config);
    while (!has_ended) {
        (void)uv_run(tt_loop_uv(loop), UV_RUN_ONCE);
    }
    tt_process_runner_close(config.runner);
    tt_loop_free(loop);
}

static void daemons_do_not_outlive_the_provider(void **state)
{
    char dir[] = "/tmp/tutti-plugin-XXXXXX";
    (void)state;
    (void)alarm(HANG_S);
    assert_non_null(mkdtemp(dir));
    TT_AUTO_FREE char *path = tt_xasprintf("%s/provider", dir);
    TT_AUTO_FREE char *pid_path = tt_xasprintf("%s.pid", path);
    run_provider(dir, path,
                 TT_STR("#!/bin/sh\nmkfifo f\n"
                        "setsid sh -c 'echo $$ >f; exec sleep 1000' >/dev/null 2>&1 &\n"
                        "cat f >$0.pid\n"));
    TT_AUTO_BUF struct tt_buf text = {.ptr = NULL};
    uint64_t pid = 0;
    assert_int_equal(tt_file_read(pid_path, 64, &text, NULL), TT_OK);
    assert_true(tt_str_to_u64(tt_str_trim(tt_buf_view(&text)), &pid));
    assert_int_equal(tt_dir_remove_tree(dir, NULL), TT_OK);
    assert_int_equal(kill((pid_t)pid, SIGKILL), -1);
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "guard") == 0) {
        return tt_guard_run(argc - 2, argv + 2);
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(stop_interrupts_the_checksum),
        cmocka_unit_test(daemons_do_not_outlive_the_provider),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
