/* Tests that a write fails if its admission has ignored a failed allocation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/routes/objects/write.h"

enum { ARENA_CHUNK = 4 << 10, ARENA_MAX = 1 << 20 };

static int exhaust_request(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    (void)op, (void)err;
    assert_null(tt_arena_alloc(rq->arena, ARENA_MAX + 1));
    return TT_OK;
}

static int exhaust_scratch(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    (void)op, (void)err;
    assert_null(tt_arena_alloc(rq->worker->scratch, ARENA_MAX + 1));
    return TT_OK;
}

static void an_ignored_failure_rejects_the_write(void **state)
{
    struct tt_store *store = tt_store_new();
    struct tt_version *version = tt_store_version(store);
    struct tt_api_worker *worker = TT_NEW(struct tt_api_worker);
    const struct tt_kind kind = {.group = TT_STR("example.com"), .plural = TT_STR("widgets")};
    struct api_request rq = {.worker = worker, .kind = &kind, .verb = TT_VERB_PATCH};
    struct api_write *op = NULL;
    (void)state;
    worker->api = TT_NEW(struct tt_api);
    worker->api->config.clock = tt_clock_real();
    worker->api->config.store = store;
    worker->fresh_until_ms = UINT64_MAX;
    worker->rbac = tt_rbac_new(version);
    worker->scratch = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    rq.arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    assert_int_equal(api_write_new(&rq, &op, NULL), TT_OK);
    op->action = API_WRITE_NOTHING;

    op->admit = exhaust_request;
    assert_int_equal(api_write_start(&rq, op, NULL), TT_ETOOLARGE);
    op->admit = exhaust_scratch;
    assert_int_equal(api_write_start(&rq, op, NULL), TT_ETOOLARGE);

    tt_arena_free(rq.arena);
    tt_arena_free(worker->scratch);
    tt_rbac_unref(worker->rbac);
    tt_free(worker->api);
    tt_free(worker);
    tt_version_unref(version);
    tt_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_ignored_failure_rejects_the_write)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
