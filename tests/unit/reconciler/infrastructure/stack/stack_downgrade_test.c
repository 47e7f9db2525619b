/* Tests the updates of objects whose status has a field of a later release. */
#include "tests/unit/reconciler/infrastructure/stack/stack_world.h"

#define RESIZED                                                                                    \
    "{\"name\":\"config\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{"     \
    "\"size\":\"2\"}}}"

static void add_status_field(struct tt_object *web)
{
    assert_true(tt_json_set_str(web->doc, web->root, "status.later", TT_STR("kept")));
}

static void add_spec_field(struct tt_object *web)
{
    assert_true(tt_json_set_str(web->doc, web->root, "spec.later", TT_STR("kept")));
}

/* Adds a field to the Deployment, and then changes its annotation through the Stack. */
static void update_after(struct world *world, void (*add_field)(struct tt_object *web))
{
    bring_up(world);
    world_edit(world, web_ref(), add_field);
    update_spec(world, SPEC(LAST "," WEB "," RESIZED));
}

static void stack_updates_the_object_and_keeps_its_status(void **state)
{
    update_after(*state, add_status_field);
    assert_string_equal(text_at(*state, web_ref(), "metadata.annotations.size"), "2");
    assert_string_equal(text_at(*state, web_ref(), "status.later"), "kept");
}

static void stack_does_not_erase_an_unknown_spec_field(void **state)
{
    update_after(*state, add_spec_field);
    assert_string_equal(text_at(*state, web_ref(), "metadata.annotations.size"), "1");
    assert_string_equal(text_at(*state, web_ref(), "spec.later"), "kept");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(stack_updates_the_object_and_keeps_its_status),
        TEST(stack_does_not_erase_an_unknown_spec_field),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
