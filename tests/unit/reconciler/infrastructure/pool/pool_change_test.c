/* Tests what happens to a pool's servers and status when the pool is changed or deleted. */
#include "model/object/deletion.h"
#include "tests/unit/reconciler/infrastructure/pool/pool_world.h"

#define WEB world_ref(INFRA, "serverpools", "default", "web")

static void change(struct world *world, void (*edit)(struct tt_object *pool))
{
    world_edit(world, WEB, edit);
    world_settle(world);
}

static void delete_orphaning(struct tt_object *pool)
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

/* The test acts as a slow garbage collector. */
static void orphan_deletion_keeps_the_pools_objects(void **state)
{
    struct world *world = *state;
    bring_up(world);
    change(world, delete_orphaning);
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

/* Updates the pool as a client would, with defaulting and a new generation. */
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

/* Completes one replacement: the new server starts serving and an old one is removed. */
static void replace_one(struct world *world)
{
    assert_string_equal(steps(world), "Creating Serving Serving");
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    report_status(world, "loadbalancerbackends", "True", "");
    report_status(world, "dnsrecordsets", "True", "");
    world->now_ms += 30000;
    world_settle(world);
}

/* The pool has no load balancer, so the software's status decides whether a server is healthy. */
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

static void removed_software_is_deleted_with_the_old_servers(void **state)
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

/* Returns how many objects of `resource` have `value` at `path`. */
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

static void add_balancer_without_grace(struct tt_object *pool)
{
    assert_true(tt_json_set_str(pool->doc, pool->root, "spec.loadBalancer.name", TT_STR("lb")));
    set_number(pool, "spec.loadBalancer.port", 80);
    set_number(pool, "spec.failureSeconds", 0);
}

static const char *backend_reason; /* the reason that give_reason() sets */

static void give_reason(struct tt_object *backend)
{
    const struct tt_condition ready = {"Ready", "False", backend_reason, TT_STR("so")};
    ready_status = "False";
    set_status(backend);
    assert_true(tt_object_set_condition(backend, &ready, 0, false));
}

/* Marks all backends as not ready for `reason`, and advances time by a minute. */
static void fail_backends(struct world *world, const char *reason)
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

static void adding_a_load_balancer_replaces_no_server(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, add_balancer_without_grace);
    assert_string_equal(steps(world), "Failing Failing");
    fail_backends(world, "Joining");
    assert_string_equal(steps(world), "Failing Failing");
    fail_backends(world, "Starting");
    assert_string_equal(steps(world), "Failing Failing");
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(steps(world), "Serving Serving");
}

static void servers_that_a_new_load_balancer_finds_down_have_failed(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, add_balancer_without_grace);
    fail_backends(world, "Down");
    assert_string_equal(steps(world), "Creating Failed Failed");
    fail_backends(world, "Starting");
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

/* Completes the current health check and returns how many servers the next one probes at `port` and
 * `path`. */
static size_t count_probed(struct world *world, int64_t port, const char *path)
{
    world_end_effect(world, WEB, "check", 0, "");
    struct tt_pass *pass = world_pass(world);
    yyjson_val *request = world_effect(pass, WEB, "check").request, *server;
    size_t i, n, probed = 0;
    yyjson_arr_foreach(yyjson_obj_get(request, "servers"), i, n, server)
    {
        yyjson_val *where = yyjson_obj_get(server, "port") != NULL ? server : request;
        probed += tt_json_get_i64(where, "port", 0) == port &&
                  tt_str_eq_c(tt_json_get_str(where, "path"), path);
    }
    tt_pass_free(pass);
    return probed;
}

static void old_servers_keep_their_health_check(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update(world, check_port);
    update(world, move_check_with_software);
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Serving Serving");
    assert_int_equal(count_probed(world, 80, "/old"), 2);
    assert_int_equal(count_probed(world, 81, "/new"), 1);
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
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    assert_string_equal(steps(world), "Joining Serving Serving");
    assert_int_equal(count_probed(world, 81, "/new"), 1);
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
    assert_int_equal(count_probed(world, 81, "/new"), 2);
}

/* Returns the pool's Ready condition as "Status Reason: message". */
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
    report_status(world, "servers", "True", "");
    report_status(world, "software", "True", "");
    report_status(world, "loadbalancerbackends", "True", "");
    assert_string_equal(readiness(world),
                        "False Updating: 2 of 2 serving; DNS records: not written yet");
    report_status(world, "dnsrecordsets", "False", "");
    assert_string_equal(readiness(world), "False RecordsNotReady: 2 of 2 serving; DNS records: so");
    report_status(world, "dnsrecordsets", "True", "");
    assert_string_equal(readiness(world), "True Serving: 2 of 2 serving");
    report_status(world, "dnsrecordsets", "False", "");
    update(world, drop_records);
    assert_string_equal(readiness(world), "True Serving: 2 of 2 serving");
}

static void change_ttl(struct tt_object *pool)
{
    set_number(pool, "spec.records.ttl", 7);
}

/* Otherwise a Stack would proceed immediately. */
static void a_pool_is_not_ready_in_the_pass_that_changes_its_records(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_edit(world, WEB, change_ttl);
    assert_true(world_step(world, 0));
    assert_string_equal(readiness(world),
                        "False Updating: 2 of 2 serving; DNS records: not written yet");
}

static void set_software_timeout(struct tt_object *pool)
{
    set_number(pool, "spec.software.timeoutSeconds", 7);
}

/* Changed software is checked again. That does not fail any server, even without a load balancer to
 * confirm its health. */
static void software_timeout_is_propagated(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, set_software_timeout);
    assert_int_equal(count_with(world, "software", "spec.timeoutSeconds", 7), 2);
    assert_string_equal(steps(world), "Serving Serving");
    report_status(world, "software", "False", "");
    assert_string_equal(steps(world), "Failing Failing");
}

static void set_server_timeout(struct tt_object *pool)
{
    set_number(pool, "spec.server.timeoutSeconds", 7);
}

static void change_all_settings(struct tt_object *pool)
{
    set_server_timeout(pool);
    set_software_timeout(pool);
    move_port(pool);
}

static bool contains(struct world *world, struct tt_object_ref ref, const char *text)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return tt_str_find_str(view.item->value.bytes, tt_str_c(text)) >= 0;
}

static void add_replicas(struct tt_object *pool)
{
    set_number(pool, "spec.replicas", 6);
}

static void denied_server_updates_block_nothing_else(void **state)
{
    struct world *world = *state;
    bring_up(world);
    update(world, add_replicas);
    world_add_costly_policy(world, "UPDATE", "false");
    world_edit(world, WEB, change_all_settings);
    world_reconcile_with_policies(world, 0, "default/web");
    assert_int_equal(count_with(world, "software", "spec.timeoutSeconds", 7), 2);
    assert_int_equal(count_with(world, "loadbalancerbackends", "spec.port", 81), 2);
    for (int i = 0; i < 3; i++) { /* the changed backends give the next pass other work */
        world_reconcile_with_policies(world, 0, "default/web");
    }
    assert_true(world_has_event(world, "denied request"));
    assert_int_equal(count_with(world, "servers", "spec.timeoutSeconds", 7), 0);
    world_settle(world); /* without the policy */
    assert_int_equal(count_with(world, "servers", "spec.timeoutSeconds", 7), 6);
}

static void denied_servers_do_not_starve_later_ones(void **state)
{
    struct world *world = *state;
    update(world, add_replicas);
    const struct found servers = find(world, INFRA, "servers");
    TT_AUTO_FREE char *is_last =
        tt_xasprintf("object.metadata.name == '%s'", servers.names[servers.count - 1]);
    world_add_costly_policy(world, "UPDATE", is_last);
    world_edit(world, WEB, set_server_timeout);
    for (size_t i = 0; i < servers.count; i++) {
        world_reconcile_with_policies(world, 0, "default/web");
    }
    assert_int_equal(count_with(world, "servers", "spec.timeoutSeconds", 7), 1);
}

static void a_denied_server_update_is_reported_in_ready(void **state)
{
    struct world *world = *state;
    bring_up(world);
    world_add_costly_policy(world, "UPDATE", "false");
    world_edit(world, WEB, set_server_timeout);
    world_reconcile_with_policies(world, 0, "default/web");
    assert_true(contains(world, WEB, "\"Refused\"") && contains(world, WEB, "denied request"));
}

static void change_record_settings(struct tt_object *pool)
{
    set_number(pool, "spec.records.ttl", 7);
    assert_true(
        tt_json_set_str(pool->doc, pool->root, "spec.records.tsigSecretRef.name", TT_STR("other")));
}

static void move_address(struct tt_object *server)
{
    assert_true(tt_json_set_str(server->doc, server->root, "status.address", TT_STR("10.9.9.9")));
}

static void policies_block_record_settings_but_not_addresses(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref records =
        world_ref("dns.tutti.dev", "dnsrecordsets", "default", "web");
    bring_up(world);
    const struct found servers = find(world, INFRA, "servers");
    world_add_costly_policy(world, "UPDATE", "false");
    world_edit(world, WEB, change_record_settings);
    world_reconcile_with_policies(world, 0, "default/web");
    assert_true(contains(world, WEB, "\"Refused\"") && contains(world, WEB, "denied request"));
    world_edit(world, world_ref(INFRA, "servers", "default", servers.names[0]), move_address);
    for (int i = 0; i < 3; i++) {
        world_reconcile_with_policies(world, 0, "default/web");
    }
    assert_true(contains(world, records, "10.9.9.9"));
    assert_false(contains(world, records, "\"other\"") || contains(world, records, "\"ttl\":7"));
    world->now_ms += 60000;
    world_settle(world); /* without the policy */
    assert_true(contains(world, records, "\"other\"") && contains(world, records, "\"ttl\":7"));
}

static void reverted_settings_are_not_written(void **state)
{
    struct world *world = *state;
    bring_up(world);
    const struct found servers = find(world, INFRA, "servers");
    world_create(
        world, "admissionregistration.k8s.io/v1", "MutatingAdmissionPolicy", "",
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"matchConstraints\":{\"resourceRules\":[{"
        "\"apiGroups\":[\"*\"],\"apiVersions\":[\"*\"],\"resources\":[\"servers\"],"
        "\"operations\":[\"UPDATE\"]}]},\"reinvocationPolicy\":\"Never\",\"mutations\":[{"
        "\"patchType\":\"JSONPatch\",\"jsonPatch\":{\"expression\":"
        "\"[JSONPatch{op: 'remove', path: '/spec/timeoutSeconds'}, "
        "JSONPatch{op: 'add', path: '/spec/tags', value: {'stamp': 'now'}}]\"}}]}}");
    world_create(world, "admissionregistration.k8s.io/v1", "MutatingAdmissionPolicyBinding", "",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"policyName\":\"p\"}}");
    world_edit(world, WEB, set_server_timeout);
    world_reconcile_with_policies(world, 0, "default/web");
    assert_false(world_has_event(world, "Refused"));
    assert_int_equal(count_with(world, "servers", "spec.timeoutSeconds", 7), 0);
    assert_false(
        contains(world, world_ref(INFRA, "servers", "default", servers.names[0]), "\"stamp\""));
}

static void denied_software_does_not_freeze_the_pool(void **state)
{
    struct world *world = *state;
    update(world, add_replicas);
    world_add_costly_policy(world, "CREATE", "false");
    const struct found servers = find(world, INFRA, "servers");
    ready_status = "True";
    for (size_t i = 0; i < servers.count; i++) {
        world_edit(world, world_ref(INFRA, "servers", "default", servers.names[i]), set_status);
    }
    world_reconcile_with_policies(world, 0, "default/web");
    assert_int_equal(count(world, "software"), 0);
    assert_string_equal(steps(world),
                        "Installing Installing Installing Installing Installing Installing");
}

static void server_changed_in_place_keeps_serving(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, set_server_timeout);
    assert_int_equal(count_with(world, "servers", "spec.timeoutSeconds", 7), 2);
    assert_string_equal(steps(world), "Serving Serving");
}

static void machine_can_fail_during_a_software_check(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    update(world, set_software_timeout);
    report_status(world, "servers", "False", "");
    assert_string_equal(steps(world), "Failing Failing");
}

/* The pool's name is a label value on every object that the pool creates. */
static void name_too_long_for_a_label_is_rejected(void **state)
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

static void reject_update(struct tt_object *server)
{
    const struct tt_condition ready = {"Ready", "Unknown", "UpdateFailed", TT_STR("")};
    assert_true(tt_object_set_condition(server, &ready, 0, false));
}

static void shrink(struct tt_object *pool)
{
    set_number(pool, "spec.replicas", 1);
}

static void pool_shrinks_after_a_rejected_update(void **state)
{
    struct world *world = *state;
    update(world, drop_balancer);
    bring_up(world);
    const struct found servers = find(world, INFRA, "servers");
    for (size_t i = 0; i < servers.count; i++) {
        world_edit(world, world_ref(INFRA, "servers", "default", servers.names[i]), reject_update);
    }
    update(world, shrink);
    report_status(world, "dnsrecordsets", "True", "");
    world->now_ms += 30000;
    world_settle(world);
    assert_string_equal(steps(world), "Serving");
}

static void use_other_provider(struct tt_object *server)
{
    ready_status = "True";
    set_status(server);
    assert_true(tt_json_set_str(server->doc, server->root, "spec.provider", TT_STR("other")));
}

static void servers_that_match_no_location_get_no_software(void **state)
{
    struct world *world = *state;
    const struct found servers = find(world, INFRA, "servers");
    for (size_t i = 0; i < servers.count; i++) {
        world_edit(world, world_ref(INFRA, "servers", "default", servers.names[i]),
                   use_other_provider);
    }
    while (world_step(world, 0)) { /* each pass removes only one member */
        assert_int_equal(count(world, "software"), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(orphan_deletion_keeps_the_pools_objects),
        TEST(software_that_is_added_comes_with_new_servers),
        TEST(removed_software_is_deleted_with_the_old_servers),
        TEST(old_servers_get_requests_at_the_port_they_served_with),
        TEST(adding_a_load_balancer_replaces_no_server),
        TEST(servers_that_a_new_load_balancer_finds_down_have_failed),
        TEST(old_servers_keep_their_health_check),
        TEST(old_servers_are_spared_checks_that_come_with_new_software),
        TEST(ports_that_change_alone_change_in_place),
        TEST(a_pool_is_ready_only_when_its_records_are),
        TEST(a_pool_is_not_ready_in_the_pass_that_changes_its_records),
        TEST(pool_shrinks_after_a_rejected_update),
        TEST(software_timeout_is_propagated),
        TEST(servers_that_match_no_location_get_no_software),
        TEST(denied_server_updates_block_nothing_else),
        TEST(denied_servers_do_not_starve_later_ones),
        TEST(a_denied_server_update_is_reported_in_ready),
        TEST(policies_block_record_settings_but_not_addresses),
        TEST(reverted_settings_are_not_written),
        TEST(denied_software_does_not_freeze_the_pool),
        TEST(server_changed_in_place_keeps_serving),
        TEST(machine_can_fail_during_a_software_check),
        TEST(name_too_long_for_a_label_is_rejected),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
