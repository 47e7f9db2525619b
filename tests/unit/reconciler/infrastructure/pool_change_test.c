/* What becomes of the servers of a pool when it is changed or deleted, and what it says then. */
#include "api/kinds/deletion.h"
#include "tests/unit/reconciler/infrastructure/pool_world.h"

#define WEB world_ref(INFRA, "serverpools", "default", "web")

static void change(struct world *world, void (*edit)(struct tt_object *pool))
{
    world_edit(world, WEB, edit);
    world_settle(world);
}

static void delete_alone(struct tt_object *pool)
{
    const struct tt_deletion_options options = {.grace_seconds = -1,
                                                .propagation = TT_PROPAGATE_ORPHAN};
    enum tt_deletion deletion;
    assert_int_equal(tt_object_prepare_delete(pool, &options, &deletion, NULL), 0);
}

static void disown(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.ownerReferences"));
}

static void end_orphaning(struct tt_object *pool)
{
    bool is_removed;
    tt_object_remove_finalizer(pool, TT_STR(TT_FINALIZER_ORPHAN), &is_removed);
}

/* The test is a slow garbage collector. */
static void a_pool_that_is_deleted_alone_leaves_all_it_made(void **state)
{
    struct world *world = *state;
    bring_up(world);
    change(world, delete_alone);
    assert_int_equal(count(world, "servers"), 2);
    const struct found servers = find(world, INFRA, "servers");
    for (size_t i = 0; i < servers.count; i++) {
        world_edit(world, world_ref(INFRA, "servers", "default", servers.names[i]), disown);
        world_settle(world);
    }
    world_edit(world, world_ref("dns.tutti.dev", "dnsrecordsets", "default", "web"), disown);
    change(world, end_orphaning);
    assert_int_equal(count(world, "serverpools"), 0);
    assert_int_equal(count(world, "servers"), 2);
    assert_int_equal(count(world, "software"), 2);
    assert_int_equal(count(world, "loadbalancerbackends"), 2);
    assert_int_equal(find(world, "dns.tutti.dev", "dnsrecordsets").count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_pool_that_is_deleted_alone_leaves_all_it_made),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
