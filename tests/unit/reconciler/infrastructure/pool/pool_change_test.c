/* What becomes of the servers of a pool when it is changed or deleted, and what it says then. */
#include "model/object/deletion.h"
#include "tests/unit/reconciler/infrastructure/pool/pool_world.h"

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

static void set_number(struct tt_object *pool, const char *path, int64_t value)
{
    assert_true(tt_json_set(pool->doc, pool->root, path, yyjson_mut_sint(pool->doc, value)));
}

/* Objects of a resource that have this number there. */
static size_t count_with(struct world *world, const char *resource, const char *path, int64_t value)
{
    const struct found found = find(world, INFRA, resource);
    struct tt_pass *pass = world_pass(world);
    size_t with = 0;
    for (size_t i = 0; i < found.count; i++) {
        const struct tt_object_ref ref = world_ref(INFRA, resource, "default", found.names[i]);
        struct tt_view view;
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        with += tt_view_i64(&view, path, 0) == value;
    }
    tt_pass_free(pass);
    return with;
}

static void move_port(struct tt_object *pool)
{
    set_number(pool, "spec.loadBalancer.port", 81);
}

static void move_port_with_software(struct tt_object *pool)
{
    move_port(pool);
    name_software(pool);
}

static void old_servers_get_requests_at_the_port_they_served_with(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update(world, move_port_with_software);
    assert_int_equal(count_with(world, "loadbalancerbackends", "spec.port", 80), 2);
    replace_one(world);
    assert_int_equal(count_with(world, "loadbalancerbackends", "spec.port", 80), 1);
    assert_int_equal(count_with(world, "loadbalancerbackends", "spec.port", 81), 1);
}

static void add_balancer_without_patience(struct tt_object *pool)
{
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.loadBalancer.name", TT_STR("lb")));
    set_number(pool, "spec.loadBalancer.port", 80);
    set_number(pool, "spec.failureSeconds", 0);
}

static const char *backend_reason; /* what `give_reason` says */

static void give_reason(struct tt_object *backend)
{
    const struct tt_condition ready = {"Ready", "False", backend_reason, TT_STR("so")};
    ready_status = "False";
    answer(backend);
    assert_true(tt_object_set_condition(backend, &ready, 0, false));
}

/* No backend is ready, for this reason, and a minute passes. */
static void backends_say(struct world *world, const char *reason)
{
    const struct found found = find(world, INFRA, "loadbalancerbackends");
    backend_reason = reason;
    for (size_t i = 0; i < found.count; i++) {
        world_edit(world, world_ref(INFRA, "loadbalancerbackends", "default", found.names[i]),
                   give_reason);
    }
    world->now_ms += 60000;
    world_settle(world);
}

static void a_load_balancer_that_is_added_replaces_nobody(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, add_balancer_without_patience);
    assert_string_equal(steps(world), "Failing Failing");
    backends_say(world, "Joining");
    assert_string_equal(steps(world), "Failing Failing");
    backends_say(world, "Starting");
    assert_string_equal(steps(world), "Failing Failing");
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
}

static void servers_that_a_new_load_balancer_finds_down_have_failed(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, add_balancer_without_patience);
    backends_say(world, "Down");
    assert_string_equal(steps(world), "Creating Failed Failed");
    backends_say(world, "Starting");
    assert_string_equal(steps(world), "Creating Failed Failed");
}

static void check_port(struct tt_object *pool)
{
    set_number(pool, "spec.healthCheck.port", 80);
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.healthCheck.path", TT_STR("/old")));
}

static void move_check(struct tt_object *pool)
{
    set_number(pool, "spec.healthCheck.port", 81);
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.healthCheck.path", TT_STR("/new")));
}

static void move_check_with_software(struct tt_object *pool)
{
    move_check(pool);
    name_software(pool);
}

/* Servers that are asked there, once the check of before has ended. */
static size_t count_asked(struct world *world, int64_t port, const char *path)
{
    world_end_effect(world, WEB, "check", 0, "");
    struct tt_pass *pass = world_pass(world);
    yyjson_val *request = world_effect(pass, WEB, "check").request, *server;
    size_t i, n, asked = 0;
    yyjson_arr_foreach(yyjson_obj_get(request, "servers"), i, n, server)
    {
        yyjson_val *where = yyjson_obj_get(server, "port") != NULL ? server : request;
        asked += tt_json_get_i64(where, "port", 0) == port &&
                 tt_str_eq_c(tt_json_get_str(where, "path"), path);
    }
    tt_pass_free(pass);
    return asked;
}

static void old_servers_are_checked_where_they_were(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update(world, check_port);
    update(world, move_check_with_software);
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Serving Serving");
    assert_int_equal(count_asked(world, 80, "/old"), 2);
    assert_int_equal(count_asked(world, 81, "/new"), 1);
}

static void add_checks_with_software(struct tt_object *pool)
{
    move_check_with_software(pool);
    assert_true(
        tt_json_set(pool->doc, pool->root, "spec.healthCheck.agent", yyjson_mut_true(pool->doc)));
}

static void old_servers_are_spared_checks_that_come_with_new_software(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update(world, add_checks_with_software);
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Serving Serving");
    assert_int_equal(count_asked(world, 81, "/new"), 1);
}

static void ports_that_change_alone_change_in_place(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update(world, check_port);
    update(world, move_check);
    update(world, move_port);
    assert_int_equal(count(world, "servers"), 2);
    assert_int_equal(count_with(world, "loadbalancerbackends", "spec.port", 81), 2);
    assert_int_equal(count_asked(world, 81, "/new"), 2);
}

/* "Status Reason: message" of the pool's condition Ready. */
static const char *readiness(struct world *world)
{
    static char text[TEXT_SIZE];
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = WEB;
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *ready = tt_view_condition(&view, "Ready");
    (void)snprintf(text, sizeof text, "%.*s %.*s: %.*s",
                   TT_STR_ARG(tt_json_get_str(ready, "status")),
                   TT_STR_ARG(tt_json_get_str(ready, "reason")),
                   TT_STR_ARG(tt_json_get_str(ready, "message")));
    tt_pass_free(pass);
    return text;
}

static void drop_records(struct tt_object *pool)
{
    assert_true(tt_json_remove_path(pool->root, "spec.records"));
}

static void a_pool_is_ready_only_when_its_records_are(void **state)
{
    struct world *world = *state;
    answers(world, "servers", "True", "");
    answers(world, "software", "True", "");
    answers(world, "loadbalancerbackends", "True", "");
    assert_string_equal(readiness(world),
                        "False Updating: 2 of 2 serve; its records: they have yet to be written");
    answers(world, "dnsrecordsets", "False", "");
    assert_string_equal(readiness(world), "False RecordsNotReady: 2 of 2 serve; its records: so");
    answers(world, "dnsrecordsets", "True", "");
    assert_string_equal(readiness(world), "True Serving: 2 of 2 serve");
    answers(world, "dnsrecordsets", "False", "");
    update(world, drop_records);
    assert_string_equal(readiness(world), "True Serving: 2 of 2 serve");
}

static void change_ttl(struct tt_object *pool)
{
    set_number(pool, "spec.records.ttl", 7);
}

/* A Stack would go on at once. */
static void a_pool_is_not_ready_in_the_pass_that_changes_its_records(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, WEB, change_ttl);
    assert_true(world_step(world, 0));
    assert_string_equal(readiness(world),
                        "False Updating: 2 of 2 serve; its records: they have yet to be written");
}

static void allow_time(struct tt_object *pool)
{
    set_number(pool, "spec.software.timeoutSeconds", 7);
}

/* Changed software is looked at again. That fails nobody, even where no load balancer knows better.
 */
static void software_hears_how_long_it_may_take(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, allow_time);
    assert_int_equal(count_with(world, "software", "spec.timeoutSeconds", 7), 2);
    assert_string_equal(steps(world), "Serving Serving");
    answers(world, "software", "False", "");
    assert_string_equal(steps(world), "Failing Failing");
}

static void allow_server_time(struct tt_object *pool)
{
    set_number(pool, "spec.server.timeoutSeconds", 7);
}

static void a_server_that_is_changed_in_place_goes_on_serving(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, allow_server_time);
    assert_int_equal(count_with(world, "servers", "spec.timeoutSeconds", 7), 2);
    assert_string_equal(steps(world), "Serving Serving");
}

static void a_machine_can_fail_while_its_software_is_looked_at(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, allow_time);
    answers(world, "servers", "False", "");
    assert_string_equal(steps(world), "Failing Failing");
}

/* It is the value of a label on all that the pool makes. */
static void a_name_that_is_too_long_for_a_label_is_refused(void **state)
{
    for (int size = 63; size <= 64; size++) {
        struct tt_pass *pass = world_pass(*state);
        const struct tt_object_ref ref = WEB;
        const char *text = tt_arena_printf(
            pass->arena,
            "{\"metadata\":{\"name\":\"%0*d\"},\"spec\":{\"server\":{\"provider\":\"p\"}}}", size,
            0);
        yyjson_mut_doc *doc;
        struct tt_err err;
        tt_err_init(&err);
        assert_int_equal(
            tt_json_parse(pass->arena, tt_str_c(text), TT_JSON_DUPLICATES_REJECT, NULL, &doc, &err),
            0);
        assert_int_equal(tt_pass_create(pass, tt_pass_kind(pass, &ref), ref.ns, doc, &err),
                         size == 63 ? TT_OK : TT_EINVALID);
        assert_true(size == 63 || strstr(tt_err_cause(&err), "no more than 63") != NULL);
        world_commit(*state, pass);
    }
    world_settle(*state);
    assert_int_equal(count(*state, "servers"), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_pool_that_is_deleted_alone_leaves_all_it_made),
        TEST(software_that_is_added_comes_with_new_servers),
        TEST(software_that_is_removed_goes_with_the_old_servers),
        TEST(old_servers_get_requests_at_the_port_they_served_with),
        TEST(a_load_balancer_that_is_added_replaces_nobody),
        TEST(servers_that_a_new_load_balancer_finds_down_have_failed),
        TEST(old_servers_are_checked_where_they_were),
        TEST(old_servers_are_spared_checks_that_come_with_new_software),
        TEST(ports_that_change_alone_change_in_place),
        TEST(a_pool_is_ready_only_when_its_records_are),
        TEST(a_pool_is_not_ready_in_the_pass_that_changes_its_records),
        TEST(software_hears_how_long_it_may_take),
        TEST(a_server_that_is_changed_in_place_goes_on_serving),
        TEST(a_machine_can_fail_while_its_software_is_looked_at),
        TEST(a_name_that_is_too_long_for_a_label_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
