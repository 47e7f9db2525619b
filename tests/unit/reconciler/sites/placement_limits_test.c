/* Tests that a tenant cannot use Placements to exhaust the store or the controller. */
#include <stdio.h>

#include "lib/json/build.h"
#include "model/kinds/site/placed.h"
#include "tests/unit/reconciler/sites/hub.h"

static void replace_reference(struct tt_object *deployment)
{
    yyjson_mut_val *container = yyjson_mut_arr_get_first(
        tt_json_mut_get(deployment->root, "spec.template.spec.containers"));
    yyjson_mut_val *source = yyjson_mut_arr_get_first(yyjson_mut_obj_get(container, "envFrom"));
    assert_true(tt_json_set_str(deployment->doc, source, "configMapRef.name", TT_STR("next")));
}

/* The store's limits do not apply to an essential pass. The first pass is discarded, like one that
 * the limits reject, which must not block the withdrawal. */
static void only_withdrawals_are_exempt_from_store_limits(void **state)
{
    struct world *world = *state;
    struct tt_controller *controller = world->controllers[1];
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"next\"}}");
    world_edit(world, world_ref("apps", "deployments", "shop", "web"), replace_reference);
    for (int i = 0; i < 2; i++) {
        struct tt_pass *pass = world_pass(world);
        int r = controller->reconcile(controller, pass, TT_STR("shop"), NULL);
        assert_int_equal(pass->is_essential, i == 1);
        assert_int_equal(pass->write_count, i == 1 ? 1 : 2);
        assert_int_equal(r, TT_EBUSY);
        if (i == 0) {
            tt_pass_free(pass);
        } else {
            world_commit(world, pass);
        }
    }
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
    settle(world);
    check(world, delivery("shop.configmaps.next"), "spec.object.metadata.name", "\"next\"");
}

static void account_deletion_enqueues_only_its_namespace(void **state)
{
    static const char *const namespaces[] = {"other", "shop"};
    struct world *world = *state;
    for (size_t i = 0; i < 2; i++) {
        world_create(world, "v1", "ServiceAccount", namespaces[i],
                     "{\"metadata\":{\"name\":\"robot\"}}");
        settle(world);
        world_delete(world, world_ref("", "serviceaccounts", namespaces[i], "robot"));
        world->passes = 0;
        world_run(world);
        world->now_ms += 600;
        world_run(world);
        assert_int_equal(world->passes, i);
    }
}

/* Puts or deletes `count` Deliveries of the namespace "other", unseen by the controllers. */
static void write_others(struct world *world, enum tt_txn_op_kind kind, size_t count)
{
    while (count > 0) {
        static char keys[TT_TXN_OPS_MAX][80];
        struct tt_txn_op ops[TT_TXN_OPS_MAX];
        struct tt_txn txn = {.ops = ops, .actor = TT_STR("test")};
        struct tt_bytes *command = NULL;
        struct tt_apply_result result;
        for (; count > 0 && txn.op_count < TT_TXN_OPS_MAX; txn.op_count++) {
            size_t i = txn.op_count;
            (void)snprintf(keys[i], sizeof keys[i],
                           "o/site.tutti.dev/deliveries/site-north/other.%zu", count--);
            ops[i] = (struct tt_txn_op){.kind = kind, .key = tt_str_c(keys[i])};
            if (kind == TT_OP_PUT) {
                ops[i].value = (struct tt_value){.codec = TT_CODEC_RECORD, .bytes = TT_STR("1")};
            }
        }
        assert_int_equal(tt_txn_encode(&txn, &command, NULL), 0);
        assert_int_equal(tt_store_apply(world->store, ++world->index,
                                        tt_str((const char *)command->ptr, command->size), &result,
                                        NULL),
                         0);
        assert_int_equal(result.code, 0);
        tt_bytes_unref(command);
    }
    tt_store_publish(world->store);
}

static void reconcile_shop(struct world *world)
{
    struct tt_controller *controller = world->controllers[1];
    for (int i = 0; i < 3; i++) {
        struct tt_pass *pass = world_pass(world);
        struct tt_err err;
        tt_err_init(&err);
        int r = controller->reconcile(controller, pass, TT_STR("shop"), &err);
        assert_true(r == TT_OK || r == TT_EBUSY);
        world_commit(world, pass);
    }
}

/* The namespace's third Delivery needs one more to remain free. */
static void deliveries_of_a_site_are_divided_among_namespaces(void **state)
{
    struct world *world = *state;
    write_others(world, TT_OP_PUT, 100000 - 3);
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"next\"}}");
    world_edit(world, world_ref("apps", "deployments", "shop", "web"), replace_reference);
    reconcile_shop(world);
    check(world, delivery("shop.configmaps.next"), "spec.object.metadata.name", "-");
    check(world, delivery("shop.configmaps.conf"), "spec.remove", "true");
    assert_true(world_has_event(world, "used its share of the Deliveries in site-north"));
    write_others(world, TT_OP_DELETE, 3);
    reconcile_shop(world);
    check(world, delivery("shop.configmaps.next"), "spec.object.metadata.name", "\"next\"");
}

static void place_role(struct world *world, const char *placement, const char *name)
{
    char text[256];
    (void)snprintf(text, sizeof text, /* fits */
                   "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"team\":\"%s\"}}}", name,
                   placement);
    world_create(world, "rbac.authorization.k8s.io/v1", "Role", "shop", text);
    (void)snprintf(text, sizeof text, /* fits */
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"kinds\":[\"Role\"],\"sites\":{},"
                   "\"selector\":{\"matchLabels\":{\"team\":\"%s\"}}}}",
                   placement, placement);
    world_create(world, SITES, "Placement", "shop", text);
    settle(world);
}

static void confirm_removal(struct tt_object *delivery)
{
    report_state(delivery, "Removed", 0);
}

static void colliding_name_does_not_replace_a_delivery(void **state)
{
    struct world *world = *state;
    char name[TT_PLACED_NAME_SIZE];
    tt_delivery_name(TT_STR("shop"), "roles", TT_STR("web:reader"), name);
    place_role(world, "first", "web:reader");
    place_role(world, "second", name + strlen("shop.roles."));
    check(world, delivery(name), "spec.object.metadata.name", "\"web:reader\"");
    check(world, world_ref("site.tutti.dev", "placements", "shop", "second"), "status.objects",
          "1");
    world_delete(world, world_ref("site.tutti.dev", "placements", "shop", "first"));
    settle(world);
    check(world, delivery(name), "spec.remove", "true");
    world_edit(world, delivery(name), confirm_removal);
    settle(world);
    check(world, delivery(name), "spec.object.metadata.labels.team", "\"second\"");
}

static void matching_of_placements_and_objects_is_limited(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    for (int i = 0; i < 1400; i++) {
        tt_buf_reset(&text);
        tt_buf_printf(&text, "{\"metadata\":{\"name\":\"map-%d\"}}", i);
        world_create(world, "v1", "ConfigMap", "shop", text.ptr);
    }
    for (int i = 0; i < 3; i++) {
        tt_buf_reset(&text);
        tt_buf_printf(&text,
                      "{\"metadata\":{\"name\":\"large-%d\"},\"spec\":{\"kinds\":[\"ConfigMap\"],"
                      "\"sites\":{},\"selector\":{\"matchExpressions\":[",
                      i);
        for (int term = 0; term < 256; term++) {
            tt_buf_printf(&text, "%s{\"key\":\"k\",\"operator\":\"In\",\"values\":[\"a\"",
                          term > 0 ? "," : "");
            for (int value = 1; value < 256; value++) {
                tt_buf_c(&text, ",\"a\"");
            }
            tt_buf_c(&text, "]}");
        }
        tt_buf_c(&text, "]}}}");
        world_create(world, SITES, "Placement", "shop", text.ptr);
    }
    reconcile_shop(world);
    assert_true(world_has_event(world, "too many or too large to match them with each other"));
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
}

static void overrides_pay_for_the_lists_that_earlier_ones_add(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    tt_buf_c(&text,
             "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"kinds\":[\"Deployment\"],\"sites\":{},"
             "\"selector\":{},\"overrides\":[{\"sites\":{},\"spec\":{\"x\":[null");
    for (int i = 1; i < 20000; i++) {
        tt_buf_c(&text, ",null");
    }
    tt_buf_c(&text, "]}}");
    for (int i = 0; i < 36; i++) {
        tt_buf_c(&text, ",{\"sites\":{},\"spec\":{\"$deleteFromPrimitiveList/x\":[1");
        for (int value = 1; value < 200; value++) {
            tt_buf_c(&text, ",1");
        }
        tt_buf_c(&text, "]}}");
    }
    tt_buf_c(&text, "]}}");
    world_create(world, SITES, "Placement", "shop", text.ptr);
    reconcile_shop(world);
    assert_true(world_has_event(world, "too many or too large to match them with each other"));
}

static void add_labels(struct tt_object *object)
{
    yyjson_mut_val *labels = tt_json_mut_get(object->root, "metadata.labels");
    for (int i = 0; i < 20000; i++) {
        TT_AUTO_FREE char *key = tt_xasprintf("l%d", i);
        assert_true(yyjson_mut_obj_add(labels, yyjson_mut_strcpy(object->doc, key),
                                       yyjson_mut_str(object->doc, "")));
    }
}

static void matching_of_paused_placements_and_deliveries_is_limited(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref web = world_ref("apps", "deployments", "shop", "web");
    struct tt_object_ref placement = world_ref("site.tutti.dev", "placements", "shop", "all");
    world_edit(world, web, add_labels);
    reconcile_shop(world);
    world_delete(world, web);
    for (int i = 0; i < 220; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("p%d", i);
        TT_AUTO_FREE char *text = tt_xasprintf(
            "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"sites\":{},\"selector\":{\"matchLabels\":"
            "{\"l0\":\"x\",\"l1\":\"\",\"l2\":\"\",\"l3\":\"\",\"l4\":\"\",\"l5\":\"\",\"l6\":\"\"}"
            "}}}",
            name);
        world_create(world, SITES, "Placement", "shop", text);
        world_edit(world, world_ref("site.tutti.dev", "placements", "shop", name),
                   set_unauthorized_author);
    }
    reconcile_shop(world);
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &placement, &view, NULL), TT_OK);
    struct tt_str message = tt_json_get_str(tt_view_condition(&view, "Ready"), "message");
    assert_true(tt_str_find_str(message, TT_STR("too many paused Placements")) >= 0);
}

enum { LARGE_COUNT = 48 };

static void create_large_maps(struct world *world, int count)
{
    for (int i = 0; i < count; i++) {
        TT_AUTO_FREE char *text = tt_xasprintf(
            "{\"metadata\":{\"name\":\"large-%d\"},\"data\":{\"a\":\"%0*d\"}}", i, 800 << 10, 0);
        world_create(world, "v1", "ConfigMap", "shop", text);
    }
}

static void select_maps(struct tt_object *placement)
{
    yyjson_mut_val *kinds = yyjson_mut_arr(placement->doc);
    assert_true(yyjson_mut_arr_add_str(placement->doc, kinds, "ConfigMap"));
    assert_true(yyjson_mut_arr_add_str(placement->doc, kinds, "Deployment"));
    assert_true(tt_json_set(placement->doc, placement->root, "spec.kinds", kinds));
}

/* Runs one pass, commits it unless it fails, and returns its result. */
static int reconcile_once(struct world *world)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_controller_reconcile(world->controllers[1], pass, TT_STR("shop/"), &err);
    if (r == TT_OK || r == TT_EBUSY) {
        world_commit(world, pass);
    } else {
        tt_pass_free(pass);
    }
    return r;
}

static void assert_failed(struct world *world, const char *cause)
{
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &all, &view, NULL), TT_OK);
    yyjson_val *ready = tt_view_condition(&view, "Ready");
    assert_true(tt_str_eq_c(tt_json_get_str(ready, "status"), "False"));
    assert_true(tt_str_eq_c(tt_json_get_str(ready, "reason"), "PlacementFailed"));
    assert_true(tt_str_find_str(tt_json_get_str(ready, "message"), tt_str_c(cause)) >= 0);
}

static void rejected_delivery_is_reported_in_the_status(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ResourceQuota", "site-north",
                 "{\"metadata\":{\"name\":\"full\"},\"spec\":{\"hard\":{"
                 "\"count/deliveries.site.tutti.dev\":\"0\"}}}");
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"next\"}}");
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "all"), select_maps);
    assert_int_equal(reconcile_once(world), TT_OK);
    assert_failed(world, "quota: full");
    assert_int_equal(reconcile_once(world), TT_EFORBIDDEN); /* the status is written only once */
    check(world, delivery("shop.configmaps.next"), "spec.remove", "-");
    world_delete(world, world_ref("", "resourcequotas", "site-north", "full"));
    settle(world);
    check(world, delivery("shop.configmaps.next"), "spec.remove", "");
}

static void exceeded_memory_limit_is_reported_in_the_status(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref all = world_ref("site.tutti.dev", "placements", "shop", "all");
    create_large_maps(world, LARGE_COUNT);
    world_edit(world, all, select_maps);
    assert_int_equal(reconcile_once(world), TT_OK);
    assert_int_equal(reconcile_once(world), TT_ETOOLARGE); /* the status is written only once */
    check(world, delivery("shop.deployments.web"), "spec.remove", "");
    assert_failed(world, "memory limit");
}

static void reference_large_maps(struct tt_object *deployment)
{
    yyjson_mut_val *container = yyjson_mut_arr_get_first(
        tt_json_mut_get(deployment->root, "spec.template.spec.containers"));
    for (int i = 0; i < LARGE_COUNT; i++) {
        const char *name = tt_arena_printf(deployment->arena, "large-%d", i);
        assert_true(yyjson_mut_arr_append(
            yyjson_mut_obj_get(container, "envFrom"),
            TT_JSON_BUILD(deployment->doc, "{configMapRef: {name: %}}", TT_IN(name))));
    }
}

static void reconcile_completely(struct world *world)
{
    int r = TT_EBUSY;
    for (int i = 0; r == TT_EBUSY && i < 2 * LARGE_COUNT; i++) {
        r = reconcile_once(world);
    }
    assert_int_equal(r, TT_OK);
}

static void deliveries_that_exceed_the_memory_limit_are_withdrawn(void **state)
{
    struct world *world = *state;
    create_large_maps(world, LARGE_COUNT);
    world_edit(world, world_ref("apps", "deployments", "shop", "web"), reference_large_maps);
    reconcile_completely(world);
    world_delete(world, world_ref("site.tutti.dev", "placements", "shop", "all"));
    reconcile_completely(world);
    check(world, delivery("shop.configmaps.large-0"), "spec.remove", "true");
    check(world, delivery("shop.configmaps.large-47"), "spec.remove", "true");
}

/* Creates a suspended Stack with one ConfigMap, whose only value is `text`. */
static void create_stack(struct world *world, const char *text)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"app\"},\"spec\":{\"suspend\":true,\"resources\":[{\"name\":"
        "\"out\",\"object\":{\"apiVersion\":\"v1\",\"kind\":\"ConfigMap\",\"data\":{\"a\":\"%s\"}}}"
        "]}}",
        text);
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop", json);
    world_create(world, SITES, "Placement", "shop",
                 "{\"metadata\":{\"name\":\"stacks\"},\"spec\":{\"kinds\":[\"Stack\"],"
                 "\"selector\":{},\"sites\":{}}}");
}

/* The operands of each expression are parsed into memory that the next one reuses. */
static void names_in_expressions_outlive_their_parsing(void **state)
{
    struct world *world = *state;
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"one\"}}");
    world_create(world, "v1", "ConfigMap", "shop", "{\"metadata\":{\"name\":\"two\"}}");
    create_stack(world, "${configmap/one:data.a + '1'} ${configmap/two:data.a + '2'}");
    reconcile_shop(world);
    check(world, delivery("shop.configmaps.one"), "spec.object.metadata.name", "\"one\"");
    check(world, delivery("shop.configmaps.two"), "spec.object.metadata.name", "\"two\"");
}

static void skip_many(struct tt_object *placement)
{
    yyjson_mut_val *list = yyjson_mut_arr(placement->doc);
    for (int i = 0; i < 64; i++) {
        assert_true(yyjson_mut_arr_add_str(placement->doc, list, "ConfigMap"));
    }
    assert_true(tt_json_set(placement->doc, placement->root, "spec.skipDependencies", list));
}

/* Bypasses admission, which would be slow for so many references. */
static void repeat_reference(struct tt_object *stack)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 1 << 20);
    for (int i = 0; i < 30000; i++) {
        tt_buf_c(&text, "${configmap/one:data.a}");
    }
    yyjson_mut_val *first =
        yyjson_mut_arr_get_first(tt_json_mut_get(stack->root, "spec.resources"));
    assert_true(tt_json_set_str(stack->doc, first, "object.data.a", tt_buf_view(&text)));
}

static void search_for_the_references_of_stacks_is_limited(void **state)
{
    struct world *world = *state;
    create_stack(world, "a");
    for (int i = 0; i < 20; i++) {
        TT_AUTO_FREE char *site = tt_xasprintf("{\"metadata\":{\"name\":\"s%d\"}}", i);
        TT_AUTO_FREE char *ns = tt_xasprintf("{\"metadata\":{\"name\":\"site-s%d\"}}", i);
        world_create(world, SITES, "Site", "", site);
        world_create(world, "v1", "Namespace", "", ns);
    }
    world_edit(world, world_ref("infra.tutti.dev", "stacks", "shop", "app"), repeat_reference);
    world_edit(world, world_ref("site.tutti.dev", "placements", "shop", "stacks"), skip_many);
    assert_int_equal(reconcile_once(world), TT_OK);
    assert_failed(world, "policies and references");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_withdrawals_are_exempt_from_store_limits),
        TEST(deliveries_of_a_site_are_divided_among_namespaces),
        TEST(colliding_name_does_not_replace_a_delivery),
        TEST(matching_of_placements_and_objects_is_limited),
        TEST(overrides_pay_for_the_lists_that_earlier_ones_add),
        TEST(matching_of_paused_placements_and_deliveries_is_limited),
        TEST(rejected_delivery_is_reported_in_the_status),
        TEST(exceeded_memory_limit_is_reported_in_the_status),
        TEST(deliveries_that_exceed_the_memory_limit_are_withdrawn),
        TEST(names_in_expressions_outlive_their_parsing),
        TEST(search_for_the_references_of_stacks_is_limited),
        TEST(account_deletion_enqueues_only_its_namespace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
