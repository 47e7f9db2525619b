/* Tests that large objects, many owners and deleted objects do not exhaust the core controllers. */
#include "reconciler/core/core.h"
#include "reconciler/engine/condition.h"
#include "tests/unit/reconciler/capacity.h"
#include "tests/unit/reconciler/large.h"

enum { OWNER_COUNT = 20 };

static bool exists(struct world *world, struct tt_object_ref ref)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return view.item != NULL;
}

static void inflate(struct tt_object *policy)
{
    yyjson_mut_val *rules = yyjson_mut_arr(policy->doc);
    for (size_t i = 0; i < 300000; i++) {
        assert_non_null(yyjson_mut_arr_add_obj(policy->doc, rules));
    }
    assert_true(tt_json_set(policy->doc, policy->root, "spec.ingress", rules));
}

static void a_namespace_with_large_objects_is_deleted(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_namespace_controller_new());
    for (char name[] = "a"; name[0] < 'g'; name[0]++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"podSelector\":{}}}", name);
        world_create(world, "networking.k8s.io/v1", "NetworkPolicy", "shop", json);
        world_edit(world, world_ref("networking.k8s.io", "networkpolicies", "shop", name), inflate);
    }
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    world_run(world);
    world->now_ms += WORLD_SOON_MS;
    world_run(world);
    assert_false(exists(world, world_ref("", "namespaces", "", "shop")));
    world_free(world);
}

static void a_blocked_deletion_of_large_objects_is_polled_less_often(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_namespace_controller_new());
    for (char name[] = "a"; name[0] < 'k'; name[0]++) {
        TT_AUTO_FREE char *json =
            tt_xasprintf("{\"metadata\":{\"name\":\"%s\",\"finalizers\":[\"example.com/f\"]},"
                         "\"data\":{\"a\":\"%0*d\"}}",
                         name, 900000, 0);
        world_create(world, "v1", "ConfigMap", "shop", json);
    }
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    world_run(world);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), TT_OK);
    assert_int_equal(pass->requeue_after_ms, 2000);
    tt_pass_free(pass);
    world_free(world);
}

static void an_object_that_keeps_changing_does_not_block_other_kinds(void **state)
{
    const struct tt_object_ref pod = world_ref("", "pods", "shop", "web");
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_namespace_controller_new());
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"busy\"}}");
    world_create(world, "v1", "Pod", "shop",
                 "{\"metadata\":{\"name\":\"web\"},"
                 "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"none\"}]}}");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    for (int i = 0; i < 100 && exists(world, pod); i++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("shop/"));
        int r = tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL);
        assert_true(r == TT_OK || r == TT_EBUSY);
        if (tt_pass_has_written(pass, TT_STR("o/core/configmaps/shop/busy"))) {
            tt_pass_free(pass); /* the transaction conflicts */
        } else {
            world_commit(world, pass);
        }
        world->now_ms += 1000;
    }
    assert_false(exists(world, pod));
    assert_true(exists(world, world_ref("", "configmaps", "shop", "busy")));
    world_run(world);
    world->now_ms += WORLD_SOON_MS;
    world_run(world);
    assert_false(exists(world, world_ref("", "namespaces", "", "shop")));
    world_free(world);
}

/* Creates the ConfigMap "child" and its owners "0", "1", ..., which are too many for the index. */
static struct world *world_with_owners(void)
{
    struct world *world = world_new();
    TT_AUTO_BUF struct tt_buf json;
    world_add(world, tt_gc_controller_new(OWNER_COUNT / 2));
    tt_buf_init(&json, 1 << 16);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"child\",\"ownerReferences\":[");
    for (int i = 0; i < OWNER_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("%d", i);
        TT_AUTO_FREE char *owner = tt_xasprintf("{\"metadata\":{\"name\":\"%d\"}}", i);
        const struct tt_object_ref ref = world_ref("", "configmaps", "shop", name);
        struct tt_view view;
        world_create(world, "v1", "ConfigMap", "shop", owner);
        TT_AUTO(tt_pass) pass = world_pass(world);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
        tt_buf_printf(&json,
                      "%s{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"name\":\"%d\","
                      "\"uid\":\"%.*s\"}",
                      i > 0 ? "," : "", i, TT_STR_ARG(tt_view_uid(&view)));
    }
    tt_buf_c(&json, "]}}");
    tt_buf_char(&json, '\0');
    world_create(world, "v1", "ConfigMap", "shop", json.ptr);
    world_settle(world);
    return world;
}

static void delete_and_orphan(struct tt_object *owner)
{
    const struct tt_deletion_options options = {.grace_seconds = -1,
                                                .propagation = TT_PROPAGATE_ORPHAN};
    enum tt_deletion deletion;
    assert_int_equal(tt_object_prepare_delete(owner, &options, &deletion, NULL), TT_OK);
}

/* Deletes the owners, starting with the last, and returns whether the child is left. */
static bool outlives_owners(struct world *world, bool orphans)
{
    for (int i = OWNER_COUNT - 1; i >= 0; i--) {
        TT_AUTO_FREE char *name = tt_xasprintf("%d", i);
        assert_true(exists(world, world_ref("", "configmaps", "shop", "child")));
        const struct tt_object_ref owner = world_ref("", "configmaps", "shop", name);
        if (orphans) {
            world_edit(world, owner, delete_and_orphan);
        } else {
            world_delete(world, owner);
        }
        world_settle(world);
        world->now_ms += WORLD_SOON_MS;
        world_settle(world);
    }
    return exists(world, world_ref("", "configmaps", "shop", "child"));
}

static void many_owners_do_not_fill_the_index(void **state)
{
    struct world *world = world_with_owners();
    (void)state;
    assert_false(outlives_owners(world, false));
    world_free(world);
}

static void a_dependent_with_many_owners_is_orphaned(void **state)
{
    struct world *world = world_with_owners();
    (void)state;
    assert_true(outlives_owners(world, true));
    assert_false(exists(world, world_ref("", "configmaps", "shop", "0")));
    world_free(world);
}

static void create_dependent(struct world *world, const char *ns, const char *name)
{
    const struct tt_object_ref ref = world_ref("", "configmaps", ns, "owner");
    struct tt_view owner;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &owner, NULL), TT_OK);
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                     "\"kind\":\"ConfigMap\",\"name\":\"owner\",\"uid\":\"%.*s\"}]}}",
                     name, TT_STR_ARG(tt_view_uid(&owner)));
    world_create(world, "v1", "ConfigMap", ns, json);
    world_settle(world);
}

static void pad(struct tt_object *object)
{
    TT_AUTO_FREE char *text = tt_xasprintf("%0*d", 900000, 0);
    assert_true(tt_json_set_str(object->doc, object->root, "data.a", tt_str_c(text)));
}

static void block_owner(struct tt_object *dependent)
{
    yyjson_mut_val *references = tt_json_mut_get(dependent->root, "metadata.ownerReferences");
    assert_true(tt_json_set(dependent->doc, yyjson_mut_arr_get_first(references),
                            "blockOwnerDeletion", yyjson_mut_true(dependent->doc)));
}

static void delete_in_foreground(struct tt_object *owner)
{
    const struct tt_deletion_options options = {.grace_seconds = -1,
                                                .propagation = TT_PROPAGATE_FOREGROUND};
    enum tt_deletion deletion;
    assert_int_equal(tt_object_prepare_delete(owner, &options, &deletion, NULL), TT_OK);
}

static void a_large_owner_is_deleted_in_the_foreground(void **state)
{
    const struct tt_object_ref owner = world_ref("", "configmaps", "shop", "owner");
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_gc_controller_new(100));
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    for (char name[] = "a"; name[0] <= 'z'; name[0]++) {
        create_dependent(world, "shop", name);
        world_edit(world, world_ref("", "configmaps", "shop", name), block_owner);
    }
    world_run(world);
    world_edit(world, owner, pad);
    world_edit(world, owner, delete_in_foreground);
    world_run(world);
    world->now_ms += WORLD_SOON_MS;
    world_run(world);
    assert_false(exists(world, owner));
    world_free(world);
}

/* Creates the ConfigMap ns/d, which blocks the deletion of `role` and has further owners. */
static void create_role_dependent(struct world *world, const char *ns, struct tt_object_ref role,
                                  int extra_count)
{
    struct tt_view owner;
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 64 << 10);
    assert_int_equal(tt_pass_get(pass, &role, &owner, NULL), TT_OK);
    tt_buf_printf(&json, "{\"metadata\":{\"name\":\"d\",\"ownerReferences\":[");
    for (int i = 0; i < extra_count; i++) {
        tt_buf_printf(
            &json, "{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"name\":\"%d\",\"uid\":\"%d\"},",
            i, i);
    }
    tt_buf_printf(&json,
                  "{\"apiVersion\":\"rbac.authorization.k8s.io/v1\",\"kind\":\"ClusterRole\","
                  "\"name\":\"r\",\"uid\":\"%.*s\",\"blockOwnerDeletion\":true}]}}",
                  TT_STR_ARG(tt_view_uid(&owner)));
    TT_AUTO_FREE char *text = tt_xasprintf("%.*s", TT_STR_ARG(tt_buf_view(&json)));
    world_create(world, "v1", "ConfigMap", ns, text);
}

/* Runs the due keys and, like the engine, commits nothing of a pass that fails. */
static void run_with_failures(struct world *world)
{
    struct tt_str key;
    world_observe(world);
    while (tt_key_queue_take(world->queues[0], world->now_ms, &key)) {
        struct tt_pass *pass = world_pass_for(world, 0, key);
        struct tt_err err;
        tt_err_init(&err);
        int r = tt_controller_reconcile(world->controllers[0], pass, key, &err);
        if (r == TT_OK || r == TT_EBUSY) {
            world_commit(world, pass);
        } else {
            tt_pass_free(pass);
        }
        tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
    }
}

static void a_failing_dependent_does_not_keep_those_of_other_namespaces(void **state)
{
    const struct tt_object_ref role =
        world_ref("rbac.authorization.k8s.io", "clusterroles", "", "r");
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_gc_controller_new(100));
    world_create(world, "rbac.authorization.k8s.io/v1", "ClusterRole", "",
                 "{\"metadata\":{\"name\":\"r\"}}");
    large_create(world, "v1", "ConfigMap", world_ref("", "configmaps", "tenant", ""), "}}");
    create_role_dependent(world, "tenant", role, 20); /* its owners exhaust the arena */
    create_role_dependent(world, "shop", role, 0);
    run_with_failures(world);
    world_edit(world, role, delete_in_foreground);
    run_with_failures(world);
    world->now_ms += 11000;
    run_with_failures(world);
    assert_true(exists(world, world_ref("", "configmaps", "tenant", "d")));
    assert_false(exists(world, world_ref("", "configmaps", "shop", "d")));
    world_free(world);
}

static void a_dependent_of_a_cluster_scoped_owner_is_orphaned_by_its_own_pass(void **state)
{
    const struct tt_object_ref role =
                                   world_ref("rbac.authorization.k8s.io", "clusterroles", "", "r"),
                               dependent = world_ref("", "configmaps", "shop", "d");
    struct world *world = world_new();
    struct tt_str key;
    struct tt_view view;
    (void)state;
    world_add(world, tt_gc_controller_new(100));
    world_create(world, "rbac.authorization.k8s.io/v1", "ClusterRole", "",
                 "{\"metadata\":{\"name\":\"r\"}}");
    create_role_dependent(world, "shop", role, 0);
    run_with_failures(world);
    world_edit(world, role, delete_and_orphan);
    world_observe(world);
    assert_true(
        tt_key_queue_take(world->queues[0], world->now_ms, &key)); /* the owner's is stuck */
    world->now_ms += 11000;
    run_with_failures(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &dependent, &view, NULL), TT_OK);
    assert_non_null(view.root);
    assert_null(tt_json_get(view.root, "metadata.ownerReferences"));
    tt_pass_free(pass);
    world_free(world);
}

static void a_full_index_of_owners_recovers(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_gc_controller_new(1));
    world_create(world, "v1", "ConfigMap", "tenant", "{\"metadata\":{\"name\":\"owner\"}}");
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"owner\"}}");
    create_dependent(world, "tenant", "child");
    create_dependent(world, "shop", "child"); /* the index has no room for it */
    world_delete(world, world_ref("", "configmaps", "tenant", "child"));
    world->now_ms += 61000;
    world_settle(world);
    assert_int_equal(tt_key_queue_next_due_ms(world->queues[0], world->now_ms), UINT64_MAX);
    world_delete(world, world_ref("", "configmaps", "shop", "owner"));
    world_run(world);
    assert_false(exists(world, world_ref("", "configmaps", "shop", "child")));
    world_free(world);
}

static void add_finalizer(struct tt_object *object)
{
    yyjson_mut_val *finalizers = yyjson_mut_arr(object->doc);
    assert_true(yyjson_mut_arr_add_str(object->doc, finalizers, "example.com/hold"));
    assert_true(tt_json_set(object->doc, object->root, "metadata.finalizers", finalizers));
}

static void a_terminating_dependent_is_indexed_when_there_is_room(void **state)
{
    const struct tt_object_ref held = world_ref("", "configmaps", "tenant", "held");
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_gc_controller_new(1));
    world_create(world, "v1", "ConfigMap", "tenant", "{\"metadata\":{\"name\":\"owner\"}}");
    create_dependent(world, "tenant", "child");
    create_dependent(world, "tenant", "held"); /* the index has no room for it */
    world_edit(world, held, add_finalizer);
    world_delete(world, held);
    world_run(world);
    assert_true(exists(world, held));
    assert_int_not_equal(tt_key_queue_next_due_ms(world->queues[0], world->now_ms), UINT64_MAX);
    world_delete(world, world_ref("", "configmaps", "tenant", "child"));
    world->now_ms += 61000;
    world_run(world);
    assert_int_equal(tt_key_queue_next_due_ms(world->queues[0], world->now_ms), UINT64_MAX);
    world_free(world);
}

static void a_deleted_event_leaves_the_queue(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_event_controller_new());
    world_create(world, "v1", "Event", "shop",
                 "{\"metadata\":{\"name\":\"e\"},\"involvedObject\":{\"namespace\":\"shop\"}}");
    world_run(world);
    assert_int_not_equal(tt_key_queue_next_due_ms(world->queues[0], world->now_ms), UINT64_MAX);
    world_delete(world, world_ref("", "events", "shop", "e"));
    world_run(world);
    assert_int_equal(tt_key_queue_next_due_ms(world->queues[0], world->now_ms), UINT64_MAX);
    world_free(world);
}

static void a_controller_cannot_create_a_pod_without_room_for_its_status(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"shop\"}}");
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"p\",\"annotations\":{\"a\":\"%0*d\"}},"
                     "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                     TT_OBJECT_SIZE_MAX, 0);
    struct tt_pass *pass = world_pass(world);
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Pod"));
    yyjson_mut_doc *doc;
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
        TT_OK);
    assert_int_equal(tt_pass_create(pass, kind, TT_STR("shop"), doc, &err), TT_ETOOLARGE);
    assert_int_equal(pass->write_count, 0);
    tt_pass_free(pass);
    world_free(world);
}

static void the_deletion_of_a_namespace_is_charged_to_it(void **state)
{
    struct world *world = world_new();
    struct tt_str key;
    (void)state;
    world_add(world, tt_namespace_controller_new());
    world_create(world, "v1", "Namespace", "", "{\"metadata\":{\"name\":\"shop\"}}");
    world_delete(world, world_ref("", "namespaces", "", "shop"));
    world_observe(world);
    assert_true(tt_key_queue_take(world->queues[0], world->now_ms, &key));
    assert_int_equal(tt_controller_account(world->controllers[0], key),
                     tt_controller_account(NULL, TT_STR("shop/object")));
    tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
    world_free(world);
}

static void add_long_finalizer(struct tt_object *map)
{
    yyjson_mut_val *list = yyjson_mut_arr(map->doc);
    const char *name =
        tt_arena_printf(map->arena, "a.dev/%.*s%050d", TT_STR_ARG(tt_object_name(map)), 0);
    assert_true(yyjson_mut_arr_add_str(map->doc, list, name) &&
                tt_json_set(map->doc, map->root, "metadata.finalizers", list));
}

static void namespace_names_its_finalizers_above_the_ceiling(void **state)
{
    struct world *world = world_new();
    const struct tt_object_ref shop = world_ref("", "namespaces", "", "shop");
    struct tt_view view;
    (void)state;
    world_exceed_ceiling(world, "shop");
    for (int i = 0; i < 31; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("m%d", i);
        world_edit(world, world_ref("", "configmaps", "shop", name), add_long_finalizer);
    }
    world_add(world, tt_namespace_controller_new());
    world_delete(world, shop);
    for (int i = 0; i < 3; i++) {
        world->now_ms += 2000;
        world_settle(world);
    }
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &shop, &view, NULL), TT_OK);
    assert_true(tt_view_condition_true(&view, "NamespaceFinalizersRemaining", NULL));
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_namespace_with_large_objects_is_deleted),
        cmocka_unit_test(namespace_names_its_finalizers_above_the_ceiling),
        cmocka_unit_test(a_blocked_deletion_of_large_objects_is_polled_less_often),
        cmocka_unit_test(an_object_that_keeps_changing_does_not_block_other_kinds),
        cmocka_unit_test(a_controller_cannot_create_a_pod_without_room_for_its_status),
        cmocka_unit_test(the_deletion_of_a_namespace_is_charged_to_it),
        cmocka_unit_test(many_owners_do_not_fill_the_index),
        cmocka_unit_test(a_dependent_with_many_owners_is_orphaned),
        cmocka_unit_test(a_large_owner_is_deleted_in_the_foreground),
        cmocka_unit_test(a_failing_dependent_does_not_keep_those_of_other_namespaces),
        cmocka_unit_test(a_dependent_of_a_cluster_scoped_owner_is_orphaned_by_its_own_pass),
        cmocka_unit_test(a_full_index_of_owners_recovers),
        cmocka_unit_test(a_terminating_dependent_is_indexed_when_there_is_room),
        cmocka_unit_test(a_deleted_event_leaves_the_queue),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
