/* Tests iteration in reverse creation order, independent of key order. */
#include "tests/unit/store/store_support.h"

#include "api/routes/objects/newest.h"

enum { KEYS = 1000, STEP = 389 /* coprime with KEYS */ };

static struct tt_str key_of(char text[16], unsigned i)
{
    return tt_str(text, (size_t)snprintf(text, 16, "k/%04u", i * STEP % KEYS));
}

/* Asserts that iteration yields the first `newest` keys in reverse order. `until` limits it to keys
 * created up to that revision; 0 means no limit. */
static void assert_order(struct tt_store *store, uint64_t until, unsigned newest)
{
    char text[16];
    struct tt_version *version = tt_store_version(store);
    struct tt_scan *scan = NULL;
    assert_int_equal(tt_scan_new(version, TT_STR("k/"), TT_STR("k0"), 0, &scan, NULL), 0);
    uint64_t count = tt_version_count_range(version, TT_STR("k/"), TT_STR("k0"));
    struct api_newest *all = api_newest_new(scan, count, until, NULL);
    for (unsigned i = newest; i > 0; i--) {
        const struct tt_item *item = api_newest_next(all);
        assert_non_null(item);
        assert_true(tt_str_eq(item->key, key_of(text, i - 1)));
    }
    assert_null(api_newest_next(all));
    assert_null(api_newest_next(all));
    api_newest_free(all);
    tt_scan_free(scan);
    tt_version_unref(version);
}

static void newest_key_comes_first(void **state)
{
    struct tt_store *store = tt_store_new();
    char text[16];
    uint64_t index = 0;
    (void)state;
    assert_order(store, 0, 0);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)test_put(store, &index, key_of(text, i), TT_STR("1"));
    }
    /* An update keeps the creation order. */
    (void)test_put(store, &index, key_of(text, 5), TT_STR("2"));
    tt_store_publish(store);
    struct tt_version *version = tt_store_version(store);
    uint64_t half = tt_version_get(version, key_of(text, KEYS / 2 - 1))->create_revision;
    tt_version_unref(version);
    assert_order(store, 0, KEYS);
    assert_order(store, half, KEYS / 2);
    tt_store_free(store);
}

static void other_names_are_omitted(void **state)
{
    struct tt_store *store = tt_store_new();
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    const struct tt_field_selector *fields = NULL;
    struct tt_scan *scan = NULL;
    uint64_t index = 0;
    (void)state;
    (void)test_put(store, &index, TT_STR("o/core/secrets/a/mine"), TT_STR("1"));
    (void)test_put(store, &index, TT_STR("o/core/secrets/a/other"), TT_STR("1"));
    tt_store_publish(store);
    struct tt_version *version = tt_store_version(store);
    assert_int_equal(tt_field_selector_parse(arena, TT_STR("metadata.name=mine"), &fields, NULL),
                     0);
    assert_int_equal(tt_scan_new(version, TT_STR("o/"), TT_STR("o0"), 0, &scan, NULL), 0);
    struct api_newest *selected = api_newest_new(scan, 2, 0, fields);
    assert_true(tt_str_ends(api_newest_next(selected)->key, TT_STR("/mine")));
    assert_null(api_newest_next(selected));
    api_newest_free(selected);
    tt_scan_free(scan);
    tt_version_unref(version);
    tt_store_free(store);
}

/* A client that filters a large list must continue with another request, so other requests are not
 * starved. */
static void items_per_request_are_limited(void **state)
{
    enum { COUNT = API_NEWEST_MAX + 500 };
    struct tt_store *store = tt_store_new();
    char text[24];
    uint64_t index = 0;
    struct tt_scan *scan = NULL;
    (void)state;
    for (unsigned i = 0; i < COUNT; i++) {
        size_t size = (size_t)snprintf(text, sizeof text, "k/%08u", i * 7919 % COUNT);
        (void)test_put(store, &index, tt_str(text, size), TT_STR("1"));
    }
    tt_store_publish(store);
    struct tt_version *version = tt_store_version(store);
    assert_int_equal(tt_scan_new(version, TT_STR("k/"), TT_STR("k0"), 0, &scan, NULL), 0);
    struct api_newest *all = api_newest_new(scan, COUNT, 0, NULL);
    uint64_t revision = tt_version_revision(version);
    for (unsigned i = 0; i < API_NEWEST_MAX; i++) {
        assert_int_equal(api_newest_next(all)->create_revision, revision - i);
        assert_false(api_newest_is_over_limit(all));
    }
    assert_int_equal(api_newest_next(all)->create_revision, revision - API_NEWEST_MAX);
    assert_true(api_newest_is_over_limit(all));
    assert_null(api_newest_next(all));
    api_newest_free(all);
    tt_scan_free(scan);
    tt_version_unref(version);
    tt_store_free(store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(newest_key_comes_first),
        cmocka_unit_test(other_names_are_omitted),
        cmocka_unit_test(items_per_request_are_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
