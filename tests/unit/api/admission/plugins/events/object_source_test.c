/* Tests the limit on the number of ObjectSources. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/chain.h"
#include "model/schema/registry.h"
#include "tests/support/store_fixture.h"

enum { NAMESPACE_SHARE = 6144 };

struct bench {
    struct store_fixture fixture;
    struct tt_kinds *kinds;
};

/* Admits the creation of a source in `ns`, or an update that changes its Topic. */
static int admit(struct bench *b, const char *ns, bool is_update)
{
    TT_AUTO(tt_version) version = tt_store_version(b->fixture.store);
    TT_AUTO(tt_arena) arena = tt_arena_new(1 << 16, 1 << 24);
    struct tt_admission admission = {.version = version, .arena = arena, .kinds = b->kinds};
    const struct tt_kind *kind =
        tt_kinds_kind(b->kinds, TT_STR("events.tutti.dev/v1"), TT_STR("ObjectSource"));
    struct tt_object objects[2];
    for (int i = 0; i < 2; i++) {
        const char *json =
            tt_arena_printf(arena,
                            "{\"metadata\":{\"name\":\"x\",\"namespace\":\"%s\"},\"spec\":"
                            "{\"apiVersion\":\"v1\",\"kind\":\"Pod\",\"topic\":\"t%d\"}}",
                            ns, i);
        assert_int_equal(tt_object_stored(kind, arena, tt_str_c(json), 0, &objects[i], NULL),
                         TT_OK);
    }
    return is_update ? admission_chain_update(&admission, &objects[1], &objects[0], NULL)
                     : admission_chain_create(&admission, &objects[0], NULL);
}

static void store_source(struct bench *b, int number)
{
    TT_AUTO_FREE char *key = tt_xasprintf("o/events.tutti.dev/objectsources/greedy/s%d", number);
    (void)store_fixture_put(&b->fixture, key, "{\"metadata\":{\"name\":\"s\"}}");
}

static void a_namespace_can_create_only_its_share(void **state)
{
    struct bench b;
    struct tt_registry *registry;
    (void)state;
    store_fixture_init(&b.fixture);
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    b.kinds = tt_registry_get(registry);
    for (int i = 1; i < NAMESPACE_SHARE; i++) {
        store_source(&b, i);
    }
    assert_int_equal(admit(&b, "greedy", false), TT_OK);
    store_source(&b, NAMESPACE_SHARE);
    assert_int_equal(admit(&b, "greedy", false), TT_EFORBIDDEN);
    assert_int_equal(admit(&b, "greedy", true), TT_OK);
    assert_int_equal(admit(&b, "other", false), TT_OK);
    tt_kinds_unref(b.kinds);
    tt_registry_free(registry);
    store_fixture_fini(&b.fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_namespace_can_create_only_its_share)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
