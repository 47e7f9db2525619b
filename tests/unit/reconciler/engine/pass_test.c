/* Tests that a pass reports conflicting and impossible writes as errors. */
#include "tests/unit/reconciler/world.h"

static struct world *start(void)
{
    struct world *world = world_new();
    world_create(world, "v1", "ConfigMap", "default", "{\"metadata\":{\"name\":\"a\"}}");
    return world;
}

static int create_generated(struct tt_pass *pass)
{
    yyjson_mut_doc *doc;
    assert_int_equal(tt_json_parse(pass->arena, TT_STR("{\"metadata\":{\"generateName\":\"g-\"}}"),
                                   TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     TT_OK);
    return tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("ConfigMap")),
                          TT_STR("default"), doc, NULL);
}

static void a_generated_name_that_the_pass_has_used_is_drawn_again(void **state)
{
    (void)state;
    struct world *world = start();
    struct tt_pass *pass = world_pass(world);
    const struct tt_rng before = pass->rng;
    assert_int_equal(create_generated(pass), TT_OK);
    pass->rng = before; /* repeats the suffix */
    assert_int_equal(create_generated(pass), TT_OK);
    assert_int_equal(pass->write_count, 2);
    assert_false(tt_str_eq(pass->writes[0].key, pass->writes[1].key));
    world_commit(world, pass);
    world_free(world);
}

static void impossible_writes_fail(void **state)
{
    (void)state;
    struct world *world = start();
    struct tt_pass *pass = world_pass(world);
    struct tt_object_ref ref = world_ref("", "configmaps", "default", "a");
    struct tt_view view;
    struct tt_object object;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), TT_EINVALID);
    ref.name = TT_STR("missing");
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), TT_ENOTFOUND);
    assert_int_equal(tt_pass_delete(pass, &view, -1, NULL), TT_ENOTFOUND);
    assert_int_equal(pass->write_count, 1);
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_generated_name_that_the_pass_has_used_is_drawn_again),
        cmocka_unit_test(impossible_writes_fail),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
