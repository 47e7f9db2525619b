/* Tests that one namespace's pods do not delay or fail the collections of another. */
#include "reconciler/autoscaling/source_collector.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <semaphore.h>
#include <unistd.h>

enum { NOISY_COUNT = 24, BODY_SIZE = 2 << 20 };

/* Holds the calls of "noisy" until "shop" makes its first, and then responds to all in order. */
struct fake {
    struct tt_webhook_caller caller;
    struct tt_str body; /* of "noisy"; empty: its calls fail after a download of BODY_SIZE */
    struct collection *noisy[NOISY_COUNT];
    struct tt_webhook_call *held[NOISY_COUNT];
    size_t held_count;
    size_t done_count; /* of `noisy`, when "shop" calls its last pod */
    sem_t has_last_call;
};

static void deliver(struct tt_msg *msg)
{
    struct tt_webhook_call *call = TT_CONTAINER_OF(msg, struct tt_webhook_call, msg);
    call->done(call);
}

static void respond(struct tt_webhook_call *call, struct tt_str body)
{
    call->response = body;
    call->received_size = body.len > 0 ? body.len : BODY_SIZE;
    call->code = body.len > 0 ? call->code : TT_ETOOLARGE;
    call->msg.run = deliver;
    TT_ASSERT(tt_mailbox_post_response(call->reply, &call->msg) == TT_OK);
}

static int receive_call(struct tt_webhook_caller *caller, struct tt_webhook_call *call)
{
    struct fake *fake = TT_CONTAINER_OF(caller, struct fake, caller);
    bool is_last = tt_str_eq_c(call->endpoint.pod, "last");
    if (tt_str_eq_c(call->endpoint.ns, "noisy")) {
        fake->held[fake->held_count++] = call;
        return TT_OK;
    }
    while (fake->held_count > 0) {
        respond(fake->held[--fake->held_count], fake->body);
    }
    for (size_t i = 0; is_last && i < NOISY_COUNT; i++) {
        fake->done_count += atomic_load(&fake->noisy[i]->is_done);
    }
    respond(call, TT_STR("1"));
    return is_last && sem_post(&fake->has_last_call) != 0 ? TT_EINTERNAL : TT_OK;
}

static struct collection *start(struct collector *collector, const char *ns,
                                struct source_pod *pods)
{
    struct collection *collection = collection_new();
    collection->ns = tt_str_c(ns);
    collection->source = collection->family = collection->series.name = TT_STR("m");
    collection->pods = pods;
    assert_int_equal(collector_start(collector, collection, NULL), TT_OK);
    return collection;
}

struct outcome {
    size_t overtaking_count; /* collections of "noisy" that ended before that of "shop" */
    size_t failed_count;     /* collections of "noisy" */
};

/* Runs the collections on a server with `memory` bytes. Stops the collector after all have ended if
 * `waits` is set, and otherwise while responses still wait. */
static struct outcome run(uint64_t memory, bool waits, size_t body_size)
{
    TT_AUTO_FREE char *body = memset(tt_xmalloc(BODY_SIZE), ' ', BODY_SIZE);
    body[0] = '1';
    struct fake fake = {.caller.call = receive_call, .body = tt_str(body, body_size)};
    const struct tt_domain_env env = {.metrics = tt_metric_store_new(tt_clock_real()),
                                      .webhooks = &fake.caller,
                                      .memory = memory};
    struct collector *collector = collector_new(&env);
    struct source_pod pods[5] = {[4] = {NULL, TT_STR("last")}}; /* more than are called at once */
    for (size_t i = 0; i < 4; i++) {
        pods[i] = (struct source_pod){&pods[i + 1], TT_STR("pod")};
    }
    assert_int_equal(sem_init(&fake.has_last_call, 0, 0), 0);
    for (size_t i = 0; i < NOISY_COUNT; i++) {
        fake.noisy[i] = start(collector, "noisy", &pods[4]);
    }
    struct collection *shop = start(collector, "shop", pods);
    assert_int_equal(sem_wait(&fake.has_last_call), 0);
    for (size_t i = 0; waits && i < NOISY_COUNT; i += atomic_load(&fake.noisy[i]->is_done)) {
        (void)usleep(1000);
    }
    collector_free(collector);
    struct outcome outcome = {.overtaking_count = fake.done_count};
    for (size_t i = 0; i < NOISY_COUNT; i++) {
        assert_true(atomic_load(&fake.noisy[i]->is_done));
        outcome.failed_count += fake.noisy[i]->has_failed;
        collection_unref(fake.noisy[i]);
    }
    assert_int_equal(shop->published_count, 5);
    collection_unref(shop);
    tt_metric_store_free(env.metrics);
    return outcome;
}

static void large_responses_wait_for_those_of_other_namespaces(void **state)
{
    (void)state;
    struct outcome outcome = run(0, true, BODY_SIZE);
    assert_in_range(outcome.overtaking_count, 1, NOISY_COUNT - 1);
    assert_int_equal(outcome.failed_count, 0);
}

static void failed_downloads_count_toward_the_share(void **state)
{
    (void)state;
    assert_in_range(run(0, true, 0).overtaking_count, 1, NOISY_COUNT - 1);
}

static void waiting_responses_are_limited_and_end_with_the_collector(void **state)
{
    (void)state;
    assert_in_range(run(512 << 20, false, BODY_SIZE).failed_count, 1, NOISY_COUNT - 1);
}

struct busy_fake {
    struct tt_webhook_caller caller;
    size_t rejections_left;
    sem_t has_call;
};

static int reject_call(struct tt_webhook_caller *caller, struct tt_webhook_call *call)
{
    struct busy_fake *fake = TT_CONTAINER_OF(caller, struct busy_fake, caller);
    call->code = fake->rejections_left > 0 ? TT_EBUSY : TT_OK;
    fake->rejections_left -= fake->rejections_left > 0;
    respond(call, TT_STR("1"));
    return sem_post(&fake->has_call) == 0 ? TT_OK : TT_EINTERNAL;
}

/* Reports whether a collection of two pods fails if its first calls are rejected. SIZE_MAX rejects
 * all calls, and stops the collector during the retries. */
static bool fails_after_rejections(size_t count)
{
    struct busy_fake fake = {.caller.call = reject_call, .rejections_left = count};
    const struct tt_domain_env env = {.metrics = tt_metric_store_new(tt_clock_real()),
                                      .webhooks = &fake.caller};
    struct collector *collector = collector_new(&env);
    struct source_pod pods[] = {{&pods[1], TT_STR("a")}, {NULL, TT_STR("b")}};
    assert_int_equal(sem_init(&fake.has_call, 0, 0), 0);
    struct collection *collection = start(collector, "shop", pods);
    assert_int_equal(sem_wait(&fake.has_call), 0);
    assert_int_equal(sem_wait(&fake.has_call), 0);
    while (count < SIZE_MAX && !atomic_load(&collection->is_done)) {
        (void)usleep(1000);
    }
    collector_free(collector);
    assert_true(atomic_load(&collection->is_done));
    assert_int_equal(collection->published_count, 2);
    bool has_failed = collection->has_failed;
    collection_unref(collection);
    tt_metric_store_free(env.metrics);
    return has_failed;
}

static void calls_that_a_shared_limit_rejects_are_retried(void **state)
{
    (void)state;
    assert_false(fails_after_rejections(3));
    assert_true(fails_after_rejections(SIZE_MAX));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_responses_wait_for_those_of_other_namespaces),
        cmocka_unit_test(failed_downloads_count_toward_the_share),
        cmocka_unit_test(waiting_responses_are_limited_and_end_with_the_collector),
        cmocka_unit_test(calls_that_a_shared_limit_rejects_are_retried),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
