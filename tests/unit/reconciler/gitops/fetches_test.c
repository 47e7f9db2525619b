/* Tests fetch slots and CPU shares on a virtual clock. This file replaces the Git fetcher. */
#include "reconciler/gitops/fetches.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

struct tt_git_fetcher {
    struct tt_git_request request; /* of the latest fetch */
};

struct tt_git_fetcher *tt_git_fetcher_new(struct tt_loop *loop, const struct tt_git_config *config)
{
    (void)loop, (void)config;
    return TT_NEW(struct tt_git_fetcher);
}

void tt_git_fetcher_close(struct tt_git_fetcher *fetcher)
{
    tt_free(fetcher);
}

int tt_git_fetch_start(struct tt_git_fetcher *fetcher, const struct tt_git_request *request,
                       struct tt_git_fetch **ret_fetch, struct tt_err *err)
{
    (void)err;
    fetcher->request = *request;
    *ret_fetch = NULL;
    return TT_OK;
}

void tt_git_fetch_resume(struct tt_git_fetch *fetch)
{
    (void)fetch;
    function_called();
}

void tt_git_fetch_cancel(struct tt_git_fetch *fetch)
{
    (void)fetch;
}

static uint64_t read_clock(void *ctx)
{
    return *(uint64_t *)ctx * 1000000;
}

/* Runs a fetch that uses `cpu_ms`. Its owner releases it early, which must not avoid the charge. */
static void run_fetch(struct gitops_fetches *fetches, struct gitops_fetch_owner *owner,
                      uint64_t cpu_ms)
{
    assert_true(gitops_fetch_reserve(fetches, owner));
    gitops_fetch_start(owner->fetch, &(struct tt_git_request){.timeout_ms = 1});
    gitops_fetch_release(fetches, owner);
    const struct tt_git_request *request = &fetches->fetcher->request;
    request->done(request->ctx,
                  &(struct tt_git_outcome){.code = TT_ETIMEOUT, .cpu_us = cpu_ms * 1000});
}

static void assert_oldest_wait(const struct gitops_fetches *fetches, const char *seconds)
{
    TT_AUTO_BUF struct tt_buf text;
    TT_AUTO_FREE char *line = tt_xasprintf("\ntutti_git_fetch_oldest_wait_seconds %s\n", seconds);
    tt_buf_init(&text, 1 << 16);
    gitops_fetches_write_metrics(fetches, &text);
    assert_true(tt_str_find_str(tt_buf_view(&text), tt_str_c(line)) >= 0);
}

static void namespace_beyond_its_share_waits(void **state)
{
    uint64_t now_ms = 100000;
    const struct tt_clock clock = {read_clock, read_clock, &now_ms};
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    struct gitops_fetches *fetches = TT_NEW(struct gitops_fetches);
    struct gitops_fetch_owner owners[] = {
        {.key = TT_STR("greedy/a")}, {.key = TT_STR("greedy/b")}, {.key = TT_STR("other/a")}};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        tt_list_init(&owners[i].link);
    }
    gitops_fetches_init(fetches, &(struct tt_domain_env){.data_dir = "."});
    gitops_fetches_attach(fetches, loop, NULL);
    fetches->clock = &clock;

    run_fetch(fetches, &owners[0], TT_CPU_BURST_MS);
    run_fetch(fetches, &owners[0], TT_CPU_BURST_MS);
    assert_false(gitops_fetch_reserve(fetches, &owners[0]));
    assert_false(gitops_fetch_reserve(fetches, &owners[1]));
    run_fetch(fetches, &owners[2], 100);
    assert_int_equal(fetches->waiting_count, 2);
    now_ms += 1500;
    assert_oldest_wait(fetches, "1.500");

    now_ms += TT_CPU_BURST_MS * TT_CPU_DIVISOR;
    while (fetches->waiting_count > 0) {
        assert_true(uv_is_active((uv_handle_t *)&fetches->retry.uv));
        uv_sleep(10);
        (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_true(owners[i].fetch->needs_pass);
        gitops_fetch_release(fetches, &owners[i]);
    }
    assert_oldest_wait(fetches, "0.000");
    gitops_fetches_attach(fetches, NULL, NULL);
    tt_loop_free(loop);
    gitops_fetches_fini(fetches);
    tt_free(fetches);
}

static void shutdown_waits_for_a_running_fetch(void **state)
{
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    TT_AUTO_FREE struct gitops_fetches *fetches = TT_NEW(struct gitops_fetches);
    struct gitops_fetch_owner owner = {.key = TT_STR("shop/a")};
    (void)state;
    tt_list_init(&owner.link);
    gitops_fetches_init(fetches, &(struct tt_domain_env){.data_dir = "."});
    gitops_fetches_attach(fetches, loop, NULL);
    assert_true(gitops_fetch_reserve(fetches, &owner));
    gitops_fetch_start(owner.fetch, &(struct tt_git_request){.timeout_ms = 1});
    gitops_fetch_release(fetches, &owner);
    unsigned active_count = tt_loop_uv(loop)->active_handles;
    gitops_fetches_attach(fetches, NULL, NULL);
    (void)uv_run(tt_loop_uv(loop), UV_RUN_NOWAIT);
    assert_true(tt_loop_uv(loop)->active_handles > active_count);
    const struct tt_git_request *request = &fetches->fetcher->request;
    request->done(request->ctx, &(struct tt_git_outcome){.code = TT_ECANCELED});
    tt_loop_free(loop);
    assert_null(fetches->fetcher);
    gitops_fetches_fini(fetches);
}

static void assert_namespace_slots(uint64_t memory_mib, size_t count)
{
    TT_AUTO_FREE struct gitops_fetches *fetches = TT_NEW(struct gitops_fetches);
    struct gitops_fetch_owner owners[GITOPS_NAMESPACE_FETCHES_MAX + 2];
    gitops_fetches_init(fetches,
                        &(struct tt_domain_env){.data_dir = ".", .memory = memory_mib << 20});
    for (size_t i = 0; i < count + 2; i++) {
        owners[i] =
            (struct gitops_fetch_owner){.key = tt_str_c(i <= count ? "greedy/a" : "other/a")};
        tt_list_init(&owners[i].link);
        assert_int_equal(gitops_fetch_reserve(fetches, &owners[i]), i != count);
    }
    gitops_fetch_release(fetches, &owners[0]);
    assert_non_null(owners[count].fetch);
    gitops_fetches_fini(fetches);
}

static void namespace_slots_depend_on_memory(void **state)
{
    (void)state;
    assert_namespace_slots(256, 1);
    assert_namespace_slots(512, 1);
    assert_namespace_slots(1024, 2);
    assert_namespace_slots(65536, 4);
    assert_namespace_slots(0, 4);
}

static void finish_fetch(const struct gitops_fetch_owner *owner, size_t json_size)
{
    const struct tt_git_outcome outcome = {.manifests = tt_git_manifests_new()};
    outcome.manifests->json_size = json_size;
    owner->fetch->fetches->fetcher->request.done(owner->fetch, &outcome);
}

static void large_commits_keep_their_permits(void **state)
{
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    TT_AUTO_FREE struct gitops_fetches *fetches = TT_NEW(struct gitops_fetches);
    struct gitops_fetch_owner owners[] = {{.key = TT_STR("a/a")},
                                          {.key = TT_STR("b/a")},
                                          {.key = TT_STR("c/a")},
                                          {.key = TT_STR("d/a")}};
    (void)state;
    gitops_fetches_init(fetches, &(struct tt_domain_env){.data_dir = ".", .memory = 512 << 20});
    gitops_fetches_attach(fetches, loop, NULL);
    for (size_t i = 0; i < 4; i++) {
        struct tt_git_request request = {.timeout_ms = 1};
        tt_list_init(&owners[i].link);
        assert_true(gitops_fetch_reserve(fetches, &owners[i]));
        gitops_fetch_start(owners[i].fetch, &request);
        assert_int_equal(request.may_load(request.ctx), i < 2);
    }
    finish_fetch(&owners[0], 1 << 20);
    expect_function_call(tt_git_fetch_resume);
    finish_fetch(&owners[1], 100);
    assert_true(owners[2].fetch->has_permit);
    expect_function_call(tt_git_fetch_resume);
    gitops_fetch_release(fetches, &owners[0]);
    finish_fetch(&owners[2], 1 << 20);
    finish_fetch(&owners[3], 100);
    for (size_t i = 1; i < 4; i++) {
        gitops_fetch_release(fetches, &owners[i]);
    }
    assert_int_equal(fetches->free_permit_count, 2);
    gitops_fetches_attach(fetches, NULL, NULL);
    tt_loop_free(loop);
    gitops_fetches_fini(fetches);
}

static void cancelled_fetch_passes_on_its_permit(void **state)
{
    static const char *const keys[] = {"a/a", "b/a", "c/a", "d/a", "e/a"};
    const struct tt_git_outcome cancelled = {.code = TT_ETIMEOUT};
    struct tt_loop *loop =
        tt_loop_new(&(struct tt_loop_config){.name = "test", .mailbox_max = 4}, NULL);
    TT_AUTO_FREE struct gitops_fetches *fetches = TT_NEW(struct gitops_fetches);
    struct gitops_fetch_owner owners[5];
    struct tt_git_request requests[5] = {0};
    (void)state;
    gitops_fetches_init(fetches, &(struct tt_domain_env){.data_dir = ".", .memory = 512 << 20});
    gitops_fetches_attach(fetches, loop, NULL);
    for (size_t i = 0; i < 5; i++) {
        owners[i] = (struct gitops_fetch_owner){.key = tt_str_c(keys[i])};
        tt_list_init(&owners[i].link);
        assert_true(gitops_fetch_reserve(fetches, &owners[i]));
        gitops_fetch_start(owners[i].fetch, &requests[i]);
        assert_int_equal(requests[i].may_load(requests[i].ctx), i < 2);
    }
    gitops_fetch_release(fetches, &owners[2]);
    requests[2].done(requests[2].ctx, &cancelled);
    assert_int_equal(fetches->free_permit_count, 0);
    /* This fetch receives a permit between its cancellation and its end. */
    gitops_fetch_release(fetches, &owners[3]);
    expect_function_calls(tt_git_fetch_resume, 2);
    finish_fetch(&owners[0], 100);
    requests[3].done(requests[3].ctx, &cancelled);
    assert_true(owners[4].fetch->has_permit);
    finish_fetch(&owners[1], 100);
    finish_fetch(&owners[4], 100);
    for (size_t i = 0; i < 5; i++) {
        gitops_fetch_release(fetches, &owners[i]);
    }
    assert_int_equal(fetches->free_permit_count, 2);
    gitops_fetches_attach(fetches, NULL, NULL);
    tt_loop_free(loop);
    gitops_fetches_fini(fetches);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(namespace_beyond_its_share_waits),
        cmocka_unit_test(shutdown_waits_for_a_running_fetch),
        cmocka_unit_test(large_commits_keep_their_permits),
        cmocka_unit_test(namespace_slots_depend_on_memory),
        cmocka_unit_test(cancelled_fetch_passes_on_its_permit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
