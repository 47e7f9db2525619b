/* Tests the registry under concurrency: readers hold snapshots while a writer adds and removes
 * kinds. */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/buf.h"
#include "model/schema/builtin.h"
#include "model/schema/load.h"
#include "model/schema/registry.h"

enum { READERS = 3, ROUNDS = 200 };

#define TEXT(literal)                                                                              \
    {                                                                                              \
        literal, sizeof literal - 1                                                                \
    }
static const struct tt_definition things = {
    .name = TEXT("things.example.com"),
    .json =
        TEXT("{\"metadata\":{\"name\":\"things.example.com\"},\"spec\":{\"group\":\"example.com\","
             "\"scope\":\"Namespaced\",\"names\":{\"plural\":\"things\",\"kind\":\"Thing\"},"
             "\"versions\":[{"
             "\"name\":\"v1\",\"served\":true,\"storage\":true,\"schema\":{\"openAPIV3Schema\":{"
             "\"type\":"
             "\"object\",\"properties\":{\"spec\":{\"type\":\"object\"}}}}}]}}"),
    .revision = 1};

struct reader {
    pthread_t thread;
    struct tt_registry *registry;
    size_t seen;  /* snapshots with the added kind */
    size_t wrong; /* inconsistent snapshots */
};

static void *read_snapshots(void *arg)
{
    struct reader *reader = arg;
    for (int i = 0; i < ROUNDS * 4; i++) {
        struct tt_kinds *kinds = tt_registry_get(reader->registry);
        const struct tt_kind *thing =
            tt_kinds_kind(kinds, TT_STR("example.com/v1"), TT_STR("Thing"));
        const struct tt_kind *pod =
            tt_kinds_resource(kinds, TT_STR(""), TT_STR("v1"), TT_STR("pods"));
        reader->wrong += pod == NULL;
        if (thing != NULL) {
            reader->seen++;
            reader->wrong += tt_type_field(thing->type, TT_STR("spec")) == NULL;
        }
        tt_kinds_unref(kinds);
    }
    return NULL;
}

static void readers_and_a_writer_do_not_disturb_each_other(void **state)
{
    struct reader readers[READERS] = {0};
    struct tt_registry *registry = NULL;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    for (size_t i = 0; i < READERS; i++) {
        readers[i].registry = registry;
        assert_int_equal(pthread_create(&readers[i].thread, NULL, read_snapshots, &readers[i]), 0);
    }
    for (uint64_t i = 0; i < ROUNDS; i++) {
        tt_registry_define(registry, &things, 1, 2 * i + 1);
        tt_registry_define(registry, NULL, 0, 2 * i + 2);
    }
    for (size_t i = 0; i < READERS; i++) {
        assert_int_equal(pthread_join(readers[i].thread, NULL), 0);
        assert_int_equal(readers[i].wrong, 0);
    }
    assert_int_equal(tt_registry_revision(registry), 2 * ROUNDS);
    tt_registry_free(registry);
}

static void a_snapshot_outlives_its_registry(void **state)
{
    struct tt_registry *registry = NULL;
    (void)state;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    tt_registry_define(registry, &things, 1, 1);
    struct tt_kinds *kinds = tt_registry_get(registry);
    uint64_t generation = tt_kinds_generation(kinds);
    tt_registry_define(registry, &things, 1, 2); /* unchanged definition */
    assert_int_equal(tt_registry_generation(registry), generation);
    struct tt_definition changed = things;
    changed.revision = 3;
    tt_registry_define(registry, &changed, 1, 3);
    struct tt_kinds *next = tt_registry_get(registry);
    assert_int_equal(tt_kinds_generation(next), generation + 1);
    assert_int_equal(tt_kinds_count(next), tt_kinds_count(kinds));
    tt_registry_free(registry);
    assert_non_null(tt_kinds_kind(kinds, TT_STR("example.com/v1"), TT_STR("Thing")));
    tt_kinds_unref(kinds);
    assert_non_null(tt_kinds_type(next, TT_STR("com.example.v1.Thing")));
    tt_kinds_unref(next);
}

/* The registry must not limit the number of built-in kinds. */
static void schema_file_count_is_unlimited(void **state)
{
    enum { MORE = 300, SCHEMA_SIZE = 512 };
    (void)state;
    size_t count = kinds_builtin_count + MORE;
    struct tt_embedded_file *files = tt_xcalloc(count, sizeof *files);
    char *texts = tt_xcalloc(MORE, SCHEMA_SIZE);
    memcpy(files, kinds_builtin, kinds_builtin_count * sizeof *files);
    for (size_t i = 0; i < MORE; i++) {
        char *text = texts + i * SCHEMA_SIZE;
        int size = snprintf(text, SCHEMA_SIZE,
                            "{\"group\":\"e.com\",\"version\":\"v1\",\"kind\":\"Thing%zu\","
                            "\"plural\":\"things%zu\",\"verbs\":\"get\",\"types\":{"
                            "\"com.e.v1.Thing%zu\":{\"fields\":{\"spec\":{\"type\":\"string\"}}}}}",
                            i, i, i);
        files[kinds_builtin_count + i] =
            (struct tt_embedded_file){"more.json", (const unsigned char *)text, (size_t)size};
    }
    struct tt_registry *registry = NULL;
    assert_int_equal(kinds_registry_of(files, count, &registry, NULL), TT_OK);
    struct tt_kinds *kinds = tt_registry_get(registry);
    assert_non_null(tt_kinds_kind(kinds, TT_STR("e.com/v1"), TT_STR("Thing299")));
    assert_non_null(tt_kinds_kind(kinds, TT_STR("v1"), TT_STR("Pod")));
    tt_kinds_unref(kinds);
    tt_registry_free(registry);
    tt_free(files);
    tt_free(texts);
}

/* A string that exceeded the unit's size limit would otherwise appear empty to readers of the
 * schema. */
static void oversized_schema_is_rejected(void **state)
{
    struct kinds_unit *unit = NULL;
    struct tt_err err;
    struct tt_buf text;
    (void)state;
    tt_err_init(&err);
    tt_buf_init(&text, 2 * UNIT_SIZE_MAX);
    tt_buf_printf(&text, "{\"group\":\"e.com\",\"version\":\"v1\",\"kind\":\"Thing\",\"plural\":"
                         "\"things\",\"types\":{\"com.e.v1.Thing\":{\"fields\":{\"spec\":{"
                         "\"type\":\"string\"}}}},\"doc\":\"");
    while (text.len <= UNIT_SIZE_MAX) {
        tt_buf_str(&text, TT_STR("Sixteen letters."));
    }
    tt_buf_str(&text, TT_STR("\"}"));
    const struct kinds_source source = {"large.json", tt_buf_view(&text)};
    assert_int_equal(kinds_unit_load(&source, 1, NULL, &unit, &err), TT_ETOOLARGE);
    tt_buf_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(readers_and_a_writer_do_not_disturb_each_other),
        cmocka_unit_test(a_snapshot_outlives_its_registry),
        cmocka_unit_test(schema_file_count_is_unlimited),
        cmocka_unit_test(oversized_schema_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
