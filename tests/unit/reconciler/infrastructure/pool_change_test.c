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

static void drop_balancer(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.loadBalancer"));
}

static void drop_software(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.software"));
}

static void name_software(struct tt_object *pool)
{
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.software.playbook", TT_STR("shop")));
}

/* As a client's change: with defaults, and a new generation. */
static void update(struct world *world, void (*edit)(struct tt_object *pool))
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = WEB;
    struct tt_view view;
    struct tt_object pool;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &pool, NULL), 0);
    edit(&pool);
    assert_int_equal(tt_pass_update(pass, &view, &pool, TT_PART_MAIN, NULL), 0);
    world_commit(world, pass);
    world_settle(world);
}

/* A successor is being made: it comes to serve, and one of the old ones goes. */
static void replace_one(struct world *world)
{
    assert_string_equal(steps(world), "Creating Serving Serving");
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    answers(world, "loadbalancerbackends", "True", "");
    answers(world, "dnsrecordsets", "True", "");
    world->now_ms += 30000;
    world_settle(world);
}

/* Without a load balancer, for then the software says whether a server works. */
static void software_that_is_added_comes_with_new_servers(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    update(world, drop_software);
    bring_up(world);
    update(world, name_software);
    assert_int_equal(count(world, "software"), 0);
    replace_one(world);
    assert_int_equal(count(world, "software"), 1);
    replace_one(world);
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(count(world, "software"), 2);
}

static void software_that_is_removed_goes_with_the_old_servers(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, drop_software);
    replace_one(world);
    assert_int_equal(count(world, "software"), 1);
    replace_one(world);
    assert_string_equal(steps(world), "Serving Serving");
    assert_int_equal(count(world, "software"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_pool_that_is_deleted_alone_leaves_all_it_made),
        TEST(software_that_is_added_comes_with_new_servers),
        TEST(software_that_is_removed_goes_with_the_old_servers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
