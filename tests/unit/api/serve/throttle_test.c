/* Tests which CPU account a request is charged to. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/serve/throttle.h"
#include "api/serve/worker.h"

enum { STEP_NS = 2 * TT_CPU_SLOW_MS * 1000000 };

struct world {
    uint64_t now_ns; /* advances only in `work` */
    struct tt_clock clock;
    struct tt_api api;
    struct tt_api_worker worker;
    struct tt_arena *arena;
};

static uint64_t read_clock(void *ctx)
{
    return *(uint64_t *)ctx;
}

static struct api_request request_of(struct world *world, enum tt_subject_kind kind,
                                     const char *user)
{
    return (struct api_request){.worker = &world->worker,
                                .arena = world->arena,
                                .subject = {.kind = kind, .user = tt_str_c(user)}};
}

/* Returns whether a request of `user` is admitted, and stores their account in `ret_account`. */
static bool is_admitted(struct world *world, const char *user, uint64_t *ret_account)
{
    struct api_request rq = request_of(world, TT_SUBJECT_USER, user);
    int r = api_throttle_admit(&rq, NULL);
    *ret_account = rq.account;
    return r == TT_OK;
}

static int setup(void **state)
{
    struct world *world = *state = TT_NEW(struct world);
    world->now_ns = STEP_NS;
    world->clock = (struct tt_clock){read_clock, read_clock, &world->now_ns};
    world->api.config.clock = &world->clock;
    world->worker.api = &world->api;
    world->worker.cpu = tt_cpu_share_new(&world->clock, TT_CPU_ALWAYS_CONTENDED);
    world->arena = tt_arena_new(1 << 12, 1 << 16);
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;
    tt_cpu_share_free(world->worker.cpu);
    tt_arena_free(world->arena);
    tt_free(world);
    return 0;
}

/* Uses enough of the thread's CPU time to be charged. */
static int work(struct api_request *rq, struct tt_err *err)
{
    const uint64_t end_ns = tt_clock_thread_ns() + STEP_NS;
    (void)err;
    while (tt_clock_thread_ns() < end_ns) {
    }
    TT_CONTAINER_OF(rq->worker, struct world, worker)->now_ns += STEP_NS;
    return TT_OK;
}

/* Charges the account of `user` until one more slow step exceeds its share. */
static void use_share(struct world *world, const char *user)
{
    struct tt_cpu_step step = {.began_ms = tt_clock_ms(&world->clock)};
    assert_true(is_admitted(world, user, &step.account));
    const uint64_t cpu_ms = TT_CPU_BURST_MS * TT_CPU_DIVISOR / (TT_CPU_DIVISOR - 1);
    tt_cpu_share_record(world->worker.cpu, step, cpu_ms, step.began_ms);
    assert_true(is_admitted(world, user, &step.account));
}

static void login_is_charged_to_the_namespace_of_its_token(void **state)
{
    struct world *world = *state;
    struct api_request login = request_of(world, TT_SUBJECT_ANONYMOUS, "");
    uint64_t account;
    use_share(world, "system:serviceaccount:shop:web");
    use_share(world, "system:serviceaccount:other:web");
    assert_int_equal(api_throttle_login(&login, TT_STR("shop"), work, NULL), TT_OK);
    assert_false(is_admitted(world, "system:serviceaccount:shop:robot", &account));
    assert_true(is_admitted(world, "system:serviceaccount:other:web", &account));
    assert_int_equal(api_throttle_login(&login, TT_STR("shop"), work, NULL), TT_EBUSY);
}

/* Returns the account name that is relayed when bob, who has a certificate, impersonates `user`. */
static struct tt_str relayed_name(struct world *world, const char *user)
{
    const struct tt_http_repeated header = {.header = {TT_STR("impersonate-user"), tt_str_c(user)}};
    const struct tt_http_request http = {.impersonation = &header};
    struct api_request rq = request_of(world, TT_SUBJECT_USER, "bob");
    rq.http = &http;
    rq.subject.actor = TT_STR("spiffe://test/user/bob");
    assert_int_equal(api_throttle_admit(&rq, NULL), TT_OK);
    assert_int_equal(api_impersonate(&rq, NULL), TT_OK);
    return api_throttle_relayed_name(&rq);
}

static void relayed_request_keeps_its_account(void **state)
{
    assert_true(tt_str_eq_c(relayed_name(*state, "alice"), "bob"));
    assert_true(tt_str_eq_c(relayed_name(*state, "site:hq/system:serviceaccount:shop:web"),
                            "site:hq/system:serviceaccount:shop:"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(login_is_charged_to_the_namespace_of_its_token, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(relayed_request_keeps_its_account, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
