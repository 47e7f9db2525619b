/* Tests that the requests which one version wakes are resumed in slices per account. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/worker.h"

enum { GREEDY_COUNT = 10, STEP_NS = 3000000 };

struct waiter {
    struct api_request rq;
    uint64_t *now_ns;
    unsigned resume_count;
};

static uint64_t read_clock(void *ctx)
{
    return *(uint64_t *)ctx;
}

static bool is_valid(const struct tt_sm *sm, uint32_t state)
{
    (void)sm, (void)state;
    return true;
}

/* Takes a step that is too short to be charged, and waits again with the next version due. */
static int poll_again(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct waiter *waiter = TT_CONTAINER_OF(rq, struct waiter, rq);
    (void)version, (void)err;
    *waiter->now_ns += STEP_NS;
    waiter->resume_count++;
    tt_sm_move(&rq->sm, API_WAITING);
    tt_list_push_back(&rq->worker->waiting, &rq->link);
    return TT_OK;
}

static void one_account_does_not_delay_another(void **state)
{
    static const struct tt_sm_state states[32] = {
        [API_RUNNING] = {.next_allowed = TT_SM_BIT(API_WAITING)},
        [API_WAITING] = {.next_allowed = TT_SM_BIT(API_RUNNING)}};
    static const struct tt_sm_def def = {
        .states = states, .state_count = 32, .invariant = is_valid};
    uint64_t now_ns = STEP_NS;
    struct tt_clock clock = {read_clock, read_clock, &now_ns};
    struct tt_store *store = tt_store_new();
    struct tt_version *version = tt_store_version(store);
    struct tt_api_worker *worker = TT_NEW(struct tt_api_worker);
    struct waiter *all = tt_xcalloc(GREEDY_COUNT + 1, sizeof *all);
    (void)state;
    worker->api = TT_NEW(struct tt_api);
    worker->api->config.clock = &clock;
    worker->cpu = tt_cpu_share_new(&clock, 1);
    atomic_store(&worker->published.posted, true); /* the worker has no mailbox */
    tt_list_init(&worker->waiting);
    for (size_t i = 0; i <= GREEDY_COUNT; i++) {
        all[i].now_ns = &now_ns;
        all[i].rq.worker = worker;
        all[i].rq.sm = (struct tt_sm){.def = &def, .state = API_WAITING};
        all[i].rq.account = i < GREEDY_COUNT ? 1 : 3;
        all[i].rq.resume = poll_again;
        tt_list_push_back(&worker->waiting, &all[i].rq.link);
    }

    for (size_t round = 1; round <= GREEDY_COUNT / 2; round++) {
        api_waiting_resume(worker, version, false);
        assert_int_equal(all[GREEDY_COUNT].resume_count, round);
        for (size_t i = 0; i < GREEDY_COUNT; i++) {
            assert_int_equal(all[i].resume_count, i < 2 * round);
        }
    }
    tt_cpu_share_free(worker->cpu);
    tt_free(worker->api);
    tt_free(worker);
    tt_free(all);
    tt_version_unref(version);
    tt_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(one_account_does_not_delay_another)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
