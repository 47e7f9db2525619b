/* Tests that an index yields every object that a scan would select, and few others. */
#include "api/routes/objects/list_index.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

#include "lib/json/stored.h"
#include "model/object/selector.h"
#include "tests/support/store_fixture.h"

#define PODS "o/core/pods/"
enum { COUNT = 200, GROUPS = 20, SCANNED = -1 };

struct world {
    struct store_fixture store;
    struct tt_arena *scratch;
    struct api_indexes *indexes;
    struct api_index_query query; /* `revision` 0: the newest */
};

static void put(struct world *w, const char *ns, unsigned pod, unsigned group)
{
    char key[64], json[160];
    (void)snprintf(key, sizeof key, PODS "%s/p%05u", ns, pod);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"labels\":{\"all\":\"\",\"g\":\"%u\"%s}},"
                   "\"spec\":{\"nodeName\":\"n%u\"}}",
                   group, group == 1 ? ",\"rare\":\"x\"" : "", pod % 50);
    (void)store_fixture_put(&w->store, key, json);
}

static void delete_pod(struct world *w, unsigned pod)
{
    char key[64];
    (void)snprintf(key, sizeof key, PODS "a/p%05u", pod);
    (void)store_fixture_op(&w->store,
                           &(struct tt_txn_op){.kind = TT_OP_DELETE, .key = tt_str_c(key)});
}

static uint64_t revision_of(struct world *w)
{
    TT_AUTO(tt_version) version = tt_store_version(w->store.store);
    return tt_version_revision(version);
}

static bool is_match(struct tt_arena *arena, const struct api_index_query *query,
                     const struct tt_item *item)
{
    yyjson_doc *doc = NULL;
    if (item->value.codec != TT_CODEC_JSON) {
        return true; /* listed as a placeholder */
    }
    assert_int_equal(tt_json_read_stored(arena, item->value.bytes, &doc, NULL), TT_OK);
    yyjson_val *root = yyjson_doc_get_root(doc);
    struct tt_str node = tt_json_str_of(tt_json_get(root, "spec.nodeName"));
    return tt_label_selector_imatch(query->labels, tt_json_get(root, "metadata.labels")) &&
           (query->node.len == 0 || tt_str_eq(query->node, node));
}

/* Returns the number of candidates or SCANNED. Asserts that the candidates are a subsequence of a
 * scan that includes every match. */
static int list(struct world *w, const char *selector)
{
    TT_AUTO(tt_version) version = tt_store_version(w->store.store);
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 256 << 20);
    TT_AUTO(tt_scan) all = NULL;
    TT_AUTO(tt_scan) some = NULL;
    struct api_index_query query = w->query;
    query.version = version;
    query.revision = query.revision > 0 ? query.revision : tt_version_revision(version);
    query.start = query.start.len > 0 ? query.start : query.from;
    assert_int_equal(tt_label_selector_parse(arena, tt_str_c(selector), &query.labels, NULL), 0);
    struct api_candidates *candidates = api_indexes_find(w->indexes, &query);
    if (candidates == NULL) {
        return SCANNED;
    }
    assert_int_equal(tt_scan_new(version, query.start, query.to, query.revision, &all, NULL), 0);
    assert_int_equal(tt_scan_new(version, query.start, query.to, query.revision, &some, NULL), 0);
    int count = 0;
    const struct tt_item *next = api_candidates_next(candidates, some), *item;
    while ((item = tt_scan_next(all)) != NULL) {
        if (item == next) {
            count++;
            next = api_candidates_next(candidates, some);
        } else {
            assert_false(is_match(arena, &query, item));
        }
    }
    assert_null(next);
    assert_true(api_candidates_size(candidates) >= (size_t)count * sizeof PODS);
    api_candidates_free(candidates);
    return count;
}

static int setup(void **state)
{
    struct world *w = TT_NEW(struct world);
    store_fixture_init(&w->store);
    w->scratch = tt_arena_new(32 << 10, 1 << 20);
    w->indexes = api_indexes_new(NULL, w->scratch, API_INDEX_SIZE_MAX);
    w->query = (struct api_index_query){.from = TT_STR(PODS "a/"), .to = TT_STR(PODS "a0")};
    for (unsigned i = 0; i < COUNT; i++) {
        put(w, "a", i, i % GROUPS);
        put(w, "b", i, i % GROUPS);
    }
    *state = w;
    return 0;
}

static int teardown(void **state)
{
    struct world *w = *state;
    api_indexes_free(w->indexes);
    tt_arena_free(w->scratch);
    store_fixture_fini(&w->store);
    tt_free(w);
    return 0;
}

static void most_selective_term_is_used(void **state)
{
    struct world *w = *state;
    assert_int_equal(list(w, "g!=3,!rare"), SCANNED);
    assert_int_equal(api_indexes_size(w->indexes), 0);
    assert_int_equal(list(w, "g=3"), 10);
    assert_int_equal(list(w, "all=,g in (3,4,3,none)"), 20);
    assert_int_equal(list(w, "all,rare"), 10);
    assert_int_equal(list(w, "absent=1"), 0);
    assert_int_equal(list(w, "all="), SCANNED);
    w->query.node = TT_STR("n3");
    assert_int_equal(list(w, ""), 4);
    assert_int_equal(list(w, "g=3"), 4);
}

static void later_pages_see_their_revision(void **state)
{
    struct world *w = *state;
    assert_int_equal(list(w, "g=3"), 10);
    uint64_t before = revision_of(w);
    put(w, "a", 183, 4);
    delete_pod(w, 163);
    put(w, "a", 150, 3);
    put(w, "a", 500, 3);
    put(w, "b", 501, 3);
    assert_int_equal(list(w, "g=3"), 11); /* including the obsolete entry of 183 */
    w->query.revision = before;
    w->query.start = TT_STR(PODS "a/p00103");
    assert_int_equal(list(w, "g=3"), 6); /* including 150, which does not match yet */
    w->query.revision = before - 1;
    assert_int_equal(list(w, "g=3"), SCANNED);
}

static void unreadable_objects_are_always_candidates(void **state)
{
    struct world *w = *state;
    assert_int_equal(list(w, "g=3"), 10);
    struct tt_value sealed = {
        .codec = TT_CODEC_SEALED, .key_id = TT_STR("k"), .bytes = TT_STR("x")};
    (void)store_fixture_op(
        &w->store,
        &(struct tt_txn_op){.kind = TT_OP_PUT, .key = TT_STR(PODS "a/sealed"), .value = sealed});
    assert_int_equal(list(w, "g=3"), 11);
}

static void compaction_and_churn_rebuild_the_index(void **state)
{
    struct world *w = *state;
    assert_int_equal(list(w, "g=3"), 10);
    size_t size = api_indexes_size(w->indexes);
    put(w, "a", 0, 3);
    struct tt_bytes *compact = tt_command_compact(revision_of(w));
    (void)store_fixture_apply(&w->store, compact);
    assert_int_equal(list(w, "g=3"), 11);
    for (unsigned i = 0; i < 10 * COUNT; i++) {
        put(w, "a", i * 7 % COUNT, i * 13 / 7 % GROUPS);
        if (i % 3 == 0) {
            delete_pod(w, i * 7 % COUNT);
        }
        if (i % 20 == 0) {
            assert_in_range(list(w, "g=3"), 1, COUNT / 4);
            assert_in_range(api_indexes_size(w->indexes), 1, 3 * size);
        }
    }
}

static void large_collections_are_indexed_in_steps(void **state)
{
    struct world *w = *state;
    for (unsigned i = COUNT; i < API_INDEX_STEP_MAX + 10; i++) {
        put(w, "a", i, GROUPS);
    }
    assert_int_equal(list(w, "g=3"), SCANNED);
    put(w, "a", 0, 3);
    put(w, "a", API_INDEX_STEP_MAX + 5, 3);
    assert_int_equal(list(w, "g=3"), 12);
}

static void large_objects_are_indexed_in_steps(void **state)
{
    enum { SIZE = 1 << 20 };
    struct world *w = *state;
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%*s\"}}", SIZE, "");
    for (unsigned i = 0; i <= API_INDEX_STEP_SIZE_MAX / SIZE; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf(PODS "a/large%u", i);
        (void)store_fixture_put(&w->store, key, json);
    }
    assert_int_equal(list(w, "g=3"), SCANNED);
    assert_int_not_equal(list(w, "g=3"), SCANNED);
}

static void memory_is_limited_and_released(void **state)
{
    struct world *w = *state;
    assert_int_equal(list(w, "g=3"), 10);
    size_t size = api_indexes_size(w->indexes);
    api_indexes_expire(w->indexes, API_INDEX_IDLE_MS - 1);
    assert_int_equal(api_indexes_size(w->indexes), size);
    api_indexes_expire(w->indexes, API_INDEX_IDLE_MS);
    assert_int_equal(api_indexes_size(w->indexes), 0);

    api_indexes_free(w->indexes);
    w->indexes = api_indexes_new(NULL, w->scratch, size);
    assert_int_equal(list(w, "g=3"), 10);
    w->query = (struct api_index_query){.from = TT_STR(PODS "b/"), .to = TT_STR(PODS "b0")};
    assert_int_equal(list(w, "g=3"), 10); /* evicts the other namespace */
    w->query = (struct api_index_query){.from = TT_STR(PODS), .to = TT_STR("o/core/pods0")};
    assert_int_equal(list(w, "g=3"), SCANNED);
    assert_int_equal(api_indexes_size(w->indexes), size);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(most_selective_term_is_used),
        TEST(later_pages_see_their_revision),
        TEST(unreadable_objects_are_always_candidates),
        TEST(compaction_and_churn_rebuild_the_index),
        TEST(large_collections_are_indexed_in_steps),
        TEST(large_objects_are_indexed_in_steps),
        TEST(memory_is_limited_and_released),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
