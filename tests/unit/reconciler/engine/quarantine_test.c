/* Tests which edits release a quarantined object that has no generation, and its Events. */
#include "reconciler/engine/quarantine.h"

#include "tests/unit/reconciler/settle.h"

static int setup(void **state)
{
    struct world *world = *state = world_new();
    world_add(world, tt_quarantine_controller_new());
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void crash_on(struct world *world, const char *key)
{
    const struct tt_crash crash = {
        .site = {.controller = "gc", .object = tt_str_c(key)}, .server = "s1", .signal = "SIGABRT"};
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_quarantine_create(pass, &crash, NULL), TT_OK);
    world_commit(world, pass);
    world_run(world);
}

/* Applies `edit` to the object, lets the controller poll, and returns the number of Quarantines. */
static uint64_t count_after(struct world *world, struct tt_object_ref ref,
                            void (*edit)(struct tt_object *object))
{
    world_edit(world, ref, edit);
    world->now_ms += WORLD_SOON_MS;
    world_run(world);
    TT_AUTO(tt_version) version = tt_store_version(world->store);
    return tt_version_count_range(version, TT_STR(TT_QUARANTINE_PREFIX),
                                  TT_STR(TT_QUARANTINE_PREFIX_END));
}

static void annotate(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.annotations.a", TT_STR("b")));
}

static void correct(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "data.a", TT_STR("good")));
}

static void renew(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "spec.renewTime",
                                TT_STR("2027-01-01T00:00:00.000000Z")));
}

static void only_a_change_of_content_releases_a_config_map(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("", "configmaps", "shop", "a");
    world_create(world, "v1", "ConfigMap", "shop",
                 "{\"metadata\":{\"name\":\"a\"},\"data\":{\"a\":\"bad\"}}");
    crash_on(world, "o/core/configmaps/shop/a");
    assert_int_equal(count_after(world, ref, annotate), 1);
    assert_int_equal(count_after(world, ref, correct), 0);
}

static void renewal_does_not_release_a_lease(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("coordination.k8s.io", "leases", "shop", "a");
    world_create(world, "coordination.k8s.io/v1", "Lease", "shop",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{}}");
    crash_on(world, "o/coordination.k8s.io/leases/shop/a");
    assert_int_equal(count_after(world, ref, renew), 1);
}

static void the_first_event_is_repeated_once(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"a\"}}");
    crash_on(world, "o/core/configmaps/shop/a");
    for (int i = 0; i < 4; i++) {
        assert_int_equal(world_has_event(world, "Warning Quarantined"), i < 2);
        tt_buf_reset(&world->events);
        world->now_ms += 60000;
        world_run(world);
    }
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        T(only_a_change_of_content_releases_a_config_map),
        T(the_first_event_is_repeated_once),
        T(renewal_does_not_release_a_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
