/* Updates of objects that were stored before their kind gained a default. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "model/object/object.h"
#include "model/schema/registry.h"

static void new_default_is_not_a_change_of_the_spec(void **state)
{
    const struct tt_str text = TT_STR(
        "{\"kind\":\"Server\",\"apiVersion\":\"infra.tutti.dev/v1\",\"metadata\":{\"name\":\"a\","
        "\"namespace\":\"default\",\"generation\":1},\"spec\":{\"provider\":\"p\"},\"status\":{}}");
    TT_AUTO(tt_arena) arena = tt_arena_new(64 << 10, 64 << 20);
    TT_AUTO(tt_registry) registry = NULL;
    assert_int_equal(tt_registry_new(&registry, NULL), TT_OK);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(registry);
    const struct tt_kind *kind =
        tt_kinds_kind(kinds, TT_STR("infra.tutti.dev/v1"), TT_STR("Server"));
    struct tt_object old, object;
    (void)state;
    assert_int_equal(tt_object_stored(kind, arena, text, 0, &old, NULL), TT_OK);
    assert_int_equal(tt_object_stored(kind, arena, text, 0, &object, NULL), TT_OK);
    assert_int_equal(tt_object_prepare_update(&object, &old, TT_PART_MAIN, NULL), TT_OK);
    assert_true(tt_json_mut_get_str(object.root, "spec.driftPolicy").len > 0);
    assert_int_equal(tt_json_mut_get_i64(object.root, "metadata.generation", 0), 1);
    assert_true(tt_object_equal(&object, &old));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(new_default_is_not_a_change_of_the_spec)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
