/* Tests that a request that admission rejects is not admitted when its arena is nearly full. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "api/admission/chain.h"
#include "model/schema/registry.h"
#include "tests/support/store_fixture.h"

enum { ROOM_MAX = 64 << 10, ROOM_STEP = 128, PADDING_SIZE = 16 << 10 };

struct bench {
    struct store_fixture fixture;
    struct tt_registry *registry;
    struct tt_kinds *kinds;
    struct tt_arena *arena; /* of the objects */
};

static int setup(void **state)
{
    struct bench *b = TT_NEW(struct bench);
    store_fixture_init(&b->fixture);
    assert_int_equal(tt_registry_new(&b->registry, NULL), TT_OK);
    b->kinds = tt_registry_get(b->registry);
    b->arena = tt_arena_new(1 << 16, 1 << 24);
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    tt_arena_free(b->arena);
    tt_kinds_unref(b->kinds);
    tt_registry_free(b->registry);
    store_fixture_fini(&b->fixture);
    tt_free(b);
    return 0;
}

/* Returns a pod whose labels and spec each take more memory than the stored objects. */
static struct tt_object large_pod(struct bench *b, const char *cpu)
{
    struct tt_object pod;
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"x\",\"namespace\":\"shop\",\"labels\":{\"app\":\"web\","
        "\"padding\":\"%0*d\"}},\"spec\":{\"nodeName\":\"n\",\"containers\":[{\"name\":\"c\","
        "\"args\":[\"%0*d\"],\"resources\":{\"requests\":{\"cpu\":\"%s\"}}}]}}",
        PADDING_SIZE, 0, PADDING_SIZE, 0, cpu);
    const struct tt_kind *kind = tt_kinds_kind(b->kinds, TT_STR("v1"), TT_STR("Pod"));
    assert_int_equal(tt_object_stored(kind, b->arena, tt_str_c(json), 0, &pod, NULL), TT_OK);
    return pod;
}

/* Asserts that `admit` fails with every amount of memory, and with `code` if there is enough. */
static void assert_rejected(struct bench *b, int (*admit)(struct bench *, struct tt_admission *),
                            int code)
{
    TT_AUTO(tt_version) version = tt_store_version(b->fixture.store);
    int r = TT_OK;
    for (size_t room = 0; room <= ROOM_MAX; room += ROOM_STEP) {
        TT_AUTO(tt_arena) arena = tt_arena_new(1 << 10, room);
        struct tt_admission admission = {.version = version, .arena = arena, .kinds = b->kinds};
        tt_arena_reset(b->arena);
        r = admit(b, &admission);
        if (r != code && r != TT_ETOOLARGE) {
            fail_msg("the result with %zu bytes is %d", room, r);
        }
    }
    assert_int_equal(r, code);
}

static int resize(struct bench *b, struct tt_admission *admission)
{
    struct tt_object old = large_pod(b, "1"), pod = large_pod(b, "9");
    return admission_chain_update(admission, &pod, &old, NULL);
}

static void a_resize_beyond_the_node_is_rejected(void **state)
{
    struct bench *b = *state;
    (void)store_fixture_put(&b->fixture, "o/core/nodes//n",
                            "{\"kind\":\"Node\",\"metadata\":{\"name\":\"n\"},"
                            "\"status\":{\"allocatable\":{\"cpu\":\"2\"}}}");
    assert_rejected(b, resize, TT_EFORBIDDEN);
}

static int evict(struct bench *b, struct tt_admission *admission)
{
    struct tt_object pod = large_pod(b, "1");
    return tt_admit_eviction(admission, &pod, NULL);
}

static void an_eviction_beyond_the_disruption_budget_is_rejected(void **state)
{
    struct bench *b = *state;
    (void)store_fixture_put(&b->fixture, "o/policy/poddisruptionbudgets/shop/web",
                            "{\"kind\":\"PodDisruptionBudget\",\"metadata\":{\"name\":\"web\"},"
                            "\"spec\":{\"selector\":{\"matchLabels\":{\"app\":\"web\"}}}}");
    assert_rejected(b, evict, TT_EBUSY);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_resize_beyond_the_node_is_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(an_eviction_beyond_the_disruption_budget_is_rejected, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
