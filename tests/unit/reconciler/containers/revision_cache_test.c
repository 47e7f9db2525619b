/* Tests which entries the revision cache reuses and removes. */
#include "reconciler/containers/revision_cache.h"

#include "tests/unit/reconciler/world.h"

struct scan {
    struct tt_map *cache;
    bool sets_entries;
    size_t miss_count;
};

static int visit(void *ctx, const struct tt_item *item, const void *entry, struct tt_err *err)
{
    struct scan *scan = ctx;
    scan->miss_count += entry == NULL;
    if (entry != NULL || !scan->sets_entries) {
        return TT_OK;
    }
    return revision_cache_set(scan->cache, item, TT_NEW(struct revision_entry), err);
}

/* Scans the ConfigMaps, and returns the number of those without a current entry. */
static size_t count_misses(struct world *world, struct tt_map *cache, bool sets_entries)
{
    struct scan scan = {cache, sets_entries, 0};
    struct tt_version *version = tt_store_version(world->store);
    assert_int_equal(
        revision_cache_each(cache, version, TT_STR("o/core/configmaps/"), visit, &scan, NULL),
        TT_OK);
    tt_version_unref(version);
    return scan.miss_count;
}

static void add_data(struct tt_object *object)
{
    yyjson_mut_val *data = yyjson_mut_obj_add_obj(object->doc, object->root, "data");
    assert_true(yyjson_mut_obj_add_str(object->doc, data, "key", "value"));
}

static void entries_last_as_long_as_their_revision(void **state)
{
    struct world *world = world_new();
    struct tt_map *cache = revision_cache_new(tt_free);
    (void)state;
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"a\"}}");
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"b\"}}");
    assert_int_equal(count_misses(world, cache, true), 2);
    assert_int_equal(count_misses(world, cache, true), 0);

    world_edit(world, world_ref("", "configmaps", "shop", "a"), add_data);
    assert_int_equal(count_misses(world, cache, false), 1);
    assert_int_equal(tt_map_count(cache), 1);

    world_delete(world, world_ref("", "configmaps", "shop", "b"));
    assert_int_equal(count_misses(world, cache, true), 1);
    assert_int_equal(tt_map_count(cache), 1);
    tt_map_free(cache);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_last_as_long_as_their_revision),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
