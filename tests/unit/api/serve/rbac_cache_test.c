/* Tests that an RBAC index stays valid while a handler uses it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/auth/rbac_index.h"
#include "api/serve/worker.h"
#include "tests/support/store_fixture.h"

/* Changes a role and publishes a new index, as the pool does. Returns a reference to the index. */
static struct tt_rbac *rebuild(struct store_fixture *fixture, struct api_rbac_cache *cache)
{
    (void)store_fixture_put(fixture, TT_RBAC_PREFIX "roles/a/r", "{\"metadata\":{\"name\":\"r\"}}");
    TT_AUTO(tt_version) version = tt_store_version(fixture->store);
    tt_rbac_unref(cache->newest);
    cache->newest = tt_rbac_new(version);
    atomic_store(&cache->revision, tt_rbac_revision(cache->newest));
    return tt_rbac_ref(cache->newest);
}

/* Reports whether anything other than this test references the index. */
static bool is_retained(struct tt_rbac *rbac)
{
    return atomic_load(&rbac->refs) > 1;
}

static void a_borrowed_index_outlives_its_replacement(void **state)
{
    struct store_fixture fixture;
    struct tt_api_worker *worker = TT_NEW(struct tt_api_worker);
    (void)state;
    store_fixture_init(&fixture);
    worker->api = TT_NEW(struct tt_api);
    atomic_store(&worker->published.posted, true); /* the worker has no mailbox */
    struct api_rbac_cache *cache = &worker->api->rbac_cache;
    assert_int_equal(pthread_mutex_init(&cache->lock, NULL), 0);

    struct tt_rbac *first = rebuild(&fixture, cache);
    assert_ptr_equal(api_rbac_index(worker), first);
    struct tt_rbac *second = rebuild(&fixture, cache);
    assert_ptr_equal(api_rbac_index(worker), second);
    assert_true(is_retained(first));
    struct tt_rbac *third = rebuild(&fixture, cache);
    assert_ptr_equal(api_rbac_index(worker), second);
    assert_true(is_retained(first) && is_retained(second));

    api_rbac_release_previous(worker);
    assert_false(is_retained(first));
    assert_ptr_equal(api_rbac_index(worker), third);
    api_rbac_release_previous(worker);
    assert_false(is_retained(second));

    tt_rbac_unref(first);
    tt_rbac_unref(second);
    tt_rbac_unref(third);
    tt_rbac_unref(worker->rbac);
    tt_rbac_unref(cache->newest);
    assert_int_equal(pthread_mutex_destroy(&cache->lock), 0);
    tt_free(worker->api);
    tt_free(worker);
    store_fixture_fini(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_borrowed_index_outlives_its_replacement)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
