/* Tests that large objects cannot keep a Safety bound or a Budget from applying, and when a
 * workload counts as stopped. */
#include "model/cost/scaling.h"
#include "reconciler/cost/cost.h"
#include "reconciler/cost/instances.h"
#include "reconciler/engine/cost/scheduled_field.h"
#include "store/usage.h"
#include "tests/unit/reconciler/capacity.h"

enum { BOUND_COUNT = 40, REASON_SIZE = 256 };

static struct tt_object_ref target(void)
{
    return world_ref("apps", "deployments", "shop", "web");
}

static struct world *world_with_target(void)
{
    struct world *world = world_new();
    world_add(world, tt_arbiter_controller_new());
    world_create(world, "apps/v1", "Deployment", "shop",
                 "{\"metadata\":{\"name\":\"web\"},\"spec\":{"
                 "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
                 "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}},"
                 "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"none\"}]}}}}");
    return world;
}

static void create_bound(struct world *world, const char *name, const char *fields)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{"
                     "\"targetRef\":{\"kind\":\"Deployment\",\"name\":\"web\"},%s}}",
                     name, fields);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", json);
}

/* Creates bounds that keep the target running, and applies `edit` to each. */
static void create_overrides(struct world *world, void (*edit)(struct tt_object *bound))
{
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("b%d", i);
        create_bound(world, name, "\"source\":\"Override\",\"min\":1");
        world_edit(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", name), edit);
        world_observe(world);
    }
}

static void assert_safety_applies(struct world *world, const char *recorded_reason)
{
    const struct tt_object_ref ref = target();
    struct tt_view view;
    create_bound(world, "safety", "\"source\":\"Safety\",\"max\":0,\"reason\":\"incident\"");
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_true(tt_scaling_is_stopped(view.root));
    yyjson_val *first = yyjson_arr_get_first(tt_json_get(view.root, "status.scaling.bounds"));
    assert_true(tt_str_eq_c(tt_json_get_str(first, "name"), "safety"));
    assert_true(tt_str_eq_c(tt_json_get_str(first, "reason"), recorded_reason));
}

static void set_filler(struct tt_object *object, const char *path, char byte, size_t size)
{
    TT_AUTO_FREE char *text = memset(tt_xcalloc(size, 1), byte, size);
    assert_true(tt_json_set_str(object->doc, object->root, path, tt_str(text, size)));
}

static void inflate_annotations(struct tt_object *object)
{
    yyjson_mut_val *annotations = yyjson_mut_obj(object->doc);
    for (int i = 0; i < 35000; i++) {
        char key[16];
        (void)snprintf(key, sizeof key, "a%d", i);
        assert_true(yyjson_mut_obj_add(annotations, yyjson_mut_strcpy(object->doc, key),
                                       yyjson_mut_str(object->doc, "")));
    }
    assert_true(tt_json_set(object->doc, object->root, "metadata.annotations", annotations));
}

static void large_bounds_do_not_exhaust_the_pass(void **state)
{
    struct world *world = world_with_target();
    (void)state;
    create_overrides(world, inflate_annotations);
    assert_safety_applies(world, "incident");
    world_free(world);
}

static void create_instance_bound(struct world *world, const char *name, const char *fields)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"targetRef\":{\"kind\":"
                     "\"EC2Instance\",\"name\":\"i-1\",\"region\":\"r\",\"secretName\":\"s\"},%s}}",
                     name, fields);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", json);
}

static void large_bounds_do_not_exhaust_the_pass_of_a_schedule(void **state)
{
    const struct tt_instance_ref instance = {TT_STR("EC2Instance"), TT_STR("i-1"), TT_STR("r"),
                                             TT_STR("s")};
    struct instance_decision decision = {.count = 0};
    struct instance_bounds all;
    struct world *world = world_new();
    (void)state;
    create_instance_bound(world, "a", "\"source\":\"Safety\",\"max\":0,\"reason\":\"incident\"");
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("b%d", i);
        create_instance_bound(world, name, "\"source\":\"Override\",\"min\":1");
        world_edit(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", name),
                   inflate_annotations);
    }
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(instances_load_bounds(pass, TT_STR("shop"), &all, NULL), TT_OK);
    assert_false(instances_resolve(&all, &instance, &decision));
    assert_true(tt_str_eq_c(decision.bounds[0].name, "a"));
    assert_true(tt_str_eq_c(decision.bounds[0].reason, "incident"));
    tt_pass_free(pass);
    world_free(world);
}

static void set_escaped_reason(struct tt_object *bound)
{
    set_filler(bound, "spec.reason", '\x01', REASON_SIZE);
}

static void inflate_target(struct tt_object *deployment)
{
    set_filler(deployment, "metadata.annotations.a", 'x', TT_OBJECT_SIZE_MAX - 2048);
}

static void long_reasons_do_not_overflow_a_large_target(void **state)
{
    struct world *world = world_with_target();
    (void)state;
    world_edit(world, target(), inflate_target);
    create_overrides(world, set_escaped_reason);
    assert_safety_applies(world, "");
    world_free(world);
}

static void stack_with_an_impossible_name_is_not_enqueued(void **state)
{
    struct world *world = world_with_target();
    (void)state;
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop",
                 "{\"metadata\":{\"name\":\"a\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                 "\"kind\":\"Stack\",\"name\":\"a/b\",\"uid\":\"u\",\"controller\":true}]},"
                 "\"spec\":{\"targetRef\":{\"kind\":\"Deployment\",\"name\":\"web\"},"
                 "\"source\":\"Override\",\"min\":1}}");
    assert_safety_applies(world, "incident");
    world_free(world);
}

/* The Stack prunes the bounds that name it as their owner, which must not delete one twice. */
static void expired_bound_does_not_block_its_owner(void **state)
{
    const struct tt_object_ref ref = world_ref("infra.tutti.dev", "stacks", "shop", "app");
    struct world *world = world_with_target();
    struct tt_view view;
    (void)state;
    world_create(world, "infra.tutti.dev/v1", "Stack", "shop",
                 "{\"metadata\":{\"name\":\"app\"},\"spec\":{\"resources\":[]}}");
    TT_AUTO(tt_pass) before = world_pass(world);
    assert_int_equal(tt_pass_get(before, &ref, &view, NULL), TT_OK);
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"old\",\"ownerReferences\":[{\"apiVersion\":\"infra.tutti.dev/"
        "v1\","
        "\"kind\":\"Stack\",\"name\":\"app\",\"uid\":\"%.*s\",\"controller\":true}]},\"spec\":{"
        "\"targetRef\":{\"kind\":\"Stack\",\"name\":\"app\"},\"source\":\"Override\",\"min\":1,"
        "\"expires\":\"2020-01-01T00:00:00Z\"}}",
        TT_STR_ARG(tt_view_uid(&view)));
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", json);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop",
                 "{\"metadata\":{\"name\":\"safety\"},\"spec\":{\"targetRef\":{\"kind\":\"Stack\","
                 "\"name\":\"app\"},\"source\":\"Safety\",\"max\":0}}");
    world_run(world);
    TT_AUTO(tt_pass) after = world_pass(world);
    assert_int_equal(tt_pass_get(after, &ref, &view, NULL), TT_OK);
    assert_true(tt_scaling_is_stopped(view.root));
    world_free(world);
}

static void expired_bounds_are_deleted_after_the_arbitration(void **state)
{
    struct world *world = world_with_target();
    (void)state;
    for (int i = 0; i <= TT_PASS_WRITES_MAX; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("b%d", i);
        create_bound(world, name,
                     "\"source\":\"Override\",\"min\":1,\"expires\":\"2020-01-01T00:00:00Z\"");
    }
    create_bound(world, "safety", "\"source\":\"Safety\",\"max\":0");
    world_observe(world);
    const struct tt_str key = TT_STR("shop/Deployment/web");
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, key);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, key, NULL), TT_EBUSY);
    assert_true(tt_pass_has_written(pass, TT_STR("o/apps/deployments/shop/web")));
    world_free(world);
}

/* ---- the phase of a workload whose status is outdated ---- */

#define POD_SPEC "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"none\"}]}"
#define WORKLOAD_SPEC                                                                              \
    "\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"                                      \
    "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}}," POD_SPEC "}}"

/* Returns a world with the workload "web" of `kind`, its dependent "web-0", and a stop. */
static struct world *world_with_dependent(const char *kind, struct tt_object_ref ref)
{
    struct world *world = world_new();
    struct tt_view view;
    bool has_set = strcmp(kind, "Deployment") == 0;
    world_add(world, tt_arbiter_controller_new());
    world_create(world, "apps/v1", kind, "shop",
                 "{\"metadata\":{\"name\":\"web\"}," WORKLOAD_SPEC "}");
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    TT_AUTO_FREE char *dependent = tt_xasprintf(
        "{\"metadata\":{\"name\":\"web-0\",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\","
        "\"kind\":\"%s\",\"name\":\"web\",\"uid\":\"%.*s\",\"controller\":true}]},%s}",
        kind, TT_STR_ARG(tt_view_uid(&view)), has_set ? WORKLOAD_SPEC : POD_SPEC);
    world_create(world, has_set ? "apps/v1" : "v1", has_set ? "ReplicaSet" : "Pod", "shop",
                 dependent);
    TT_AUTO_FREE char *bound =
        tt_xasprintf("{\"metadata\":{\"name\":\"stop\"},\"spec\":{\"source\":\"Safety\",\"max\":0,"
                     "\"targetRef\":{\"kind\":\"%s\",\"name\":\"web\"}}}",
                     kind);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", bound);
    return world;
}

static bool reaches_phase(struct world *world, struct tt_object_ref ref, const char *phase)
{
    struct tt_view view;
    world->now_ms += WORLD_SOON_MS; /* the arbiter polls the dependents */
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return tt_str_eq_c(tt_view_str(&view, "status.scaling.phase"), phase);
}

static void set_count(struct tt_object *object, const char *path, int64_t count)
{
    assert_true(tt_json_set(object->doc, object->root, path, yyjson_mut_int(object->doc, count)));
}

static void scale_to_zero(struct tt_object *set)
{
    set_count(set, "spec.replicas", 0);
    set_count(set, "metadata.generation", 2);
}

static void report_one_pod(struct tt_object *set)
{
    set_count(set, "status.observedGeneration", 2);
    set_count(set, "status.replicas", 1);
}

static void report_no_pods(struct tt_object *set)
{
    set_count(set, "status.replicas", 0);
}

static void report_first_generation(struct tt_object *set)
{
    set_count(set, "status.observedGeneration", 1);
}

static void deployment_is_stopping_until_its_sets_have_no_pods(void **state)
{
    void (*const steps[])(struct tt_object *) = {report_first_generation, scale_to_zero,
                                                 report_one_pod};
    const struct tt_object_ref set = world_ref("apps", "replicasets", "shop", "web-0");
    struct world *world = world_with_dependent("Deployment", target());
    (void)state;
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        world_edit(world, set, steps[i]);
        assert_true(reaches_phase(world, target(), TT_SCALING_STOPPING));
    }
    world_edit(world, set, report_no_pods);
    assert_true(reaches_phase(world, target(), TT_SCALING_STOPPED));
    world_free(world);
}

static void stateful_set_is_stopping_while_it_owns_a_pod(void **state)
{
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", "shop", "web");
    struct world *world = world_with_dependent("StatefulSet", ref);
    (void)state;
    assert_true(reaches_phase(world, ref, TT_SCALING_STOPPING));
    world_delete(world, world_ref("", "pods", "shop", "web-0"));
    assert_true(reaches_phase(world, ref, TT_SCALING_STOPPED));
    world_free(world);
}

/* ---- the resources of providers ---- */

#define MACHINES "machines.terraform.tutti.dev"

/* Returns a world with the Schedule controller and the Machines m0 to m`count - 1`. */
static struct world *world_with_machines(int count)
{
    static const char json[] =
        "{\"kind\":\"CustomResourceDefinition\",\"apiVersion\":\"apiextensions.k8s.io/v1\","
        "\"metadata\":{\"name\":\"" MACHINES "\"},\"spec\":{\"group\":\"terraform.tutti.dev\","
        "\"scope\":\"Namespaced\",\"names\":{\"plural\":\"machines\",\"kind\":\"Machine\"},"
        "\"versions\":[{\"name\":\"v1\",\"served\":true,\"storage\":true,"
        "\"schema\":{\"openAPIV3Schema\":{\"type\":\"object\"}}}]}}";
    const struct tt_definition definition = {TT_STR(MACHINES), TT_STR(json), 1};
    struct world *world = world_new();
    world_create(world, "apiextensions.k8s.io/v1", "CustomResourceDefinition", "", json);
    tt_registry_define(world->registry, &definition, 1, 1);
    world_add(world, tt_schedule_controller_new());
    for (int i = 0; i < count; i++) {
        TT_AUTO_FREE char *machine = tt_xasprintf("{\"metadata\":{\"name\":\"m%d\"}}", i);
        world_create(world, TT_INSTANCE_PROVIDER_VERSION, "Machine", "shop", machine);
    }
    return world;
}

static struct tt_object_ref machine(const char *name)
{
    return world_ref("terraform.tutti.dev", "machines", "shop", name);
}

/* Creates a Schedule whose window is open. */
static void create_schedule(struct world *world, const char *name)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"timeZone\":\"UTC\","
        "\"windows\":[{\"start\":\"08:00\",\"end\":\"23:00\"}],\"targets\":[{\"providerField\":{"
        "\"kind\":\"Machine\",\"path\":\"state\",\"running\":\"on\",\"stopped\":\"off\"}}]}}",
        name);
    world_create(world, TT_COST_VERSION, "Schedule", "shop", json);
}

static void create_machine_bound(struct world *world, const char *name, int index,
                                 const char *fields)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"targetRef\":{\"apiVersion\":"
        "\"" TT_INSTANCE_PROVIDER_VERSION "\",\"kind\":\"Machine\",\"name\":\"m%d\"},%s}}",
        name, index, fields);
    world_create(world, TT_COST_VERSION, "ScalingBound", "shop", json);
}

static void assert_safety_stops_machine(struct world *world, const char *recorded_reason)
{
    const struct tt_object_ref ref = machine("m0");
    struct tt_scheduled_field field;
    struct tt_view view;
    create_machine_bound(world, "safety", 0,
                         "\"source\":\"Safety\",\"max\":0,\"reason\":\"incident\"");
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_scheduled_field(pass, &view, &field, NULL), TT_OK);
    assert_true(yyjson_equals_str(field.value, "off"));
    yyjson_val *first = yyjson_arr_get_first(field.bounds);
    assert_true(tt_str_eq_c(tt_json_get_str(first, "name"), "safety"));
    assert_true(tt_str_eq_c(tt_json_get_str(first, "reason"), recorded_reason));
}

static void large_resources_do_not_exhaust_the_pass_of_a_schedule(void **state)
{
    struct world *world = world_with_machines(BOUND_COUNT);
    (void)state;
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("m%d", i);
        world_edit(world, machine(name), inflate_annotations);
        world_observe(world);
    }
    create_schedule(world, "day");
    assert_safety_stops_machine(world, "incident");
    world_free(world);
}

static void large_schedules_do_not_exhaust_the_pass_of_a_resource(void **state)
{
    const struct tt_object_ref ref = machine("m0");
    struct world *world = world_with_machines(1);
    struct tt_scheduled_field field;
    struct tt_view view;
    (void)state;
    create_schedule(world, "day");
    world_run(world);
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%d", i);
        create_schedule(world, name);
        world_edit(world, world_ref(TT_COST_GROUP, "schedules", "shop", name), inflate_annotations);
    }
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_scheduled_field(pass, &view, &field, NULL), TT_OK);
    assert_true(yyjson_equals_str(field.value, "on"));
    tt_pass_free(pass);
    world_free(world);
}

static void long_reasons_do_not_overflow_a_large_schedule(void **state)
{
    struct world *world = world_with_machines(BOUND_COUNT);
    (void)state;
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("b%d", i);
        create_machine_bound(world, name, i, "\"source\":\"Override\",\"min\":1");
        world_edit(world, world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", name),
                   set_escaped_reason);
    }
    create_schedule(world, "day");
    world_edit(world, world_ref(TT_COST_GROUP, "schedules", "shop", "day"), inflate_target);
    assert_safety_stops_machine(world, "");
    (void)world_assert_idle(world, 0, TT_STR("shop/day")); /* the delay does not matter */
    world_free(world);
}

/* ---- Budgets ---- */

static void set_provisioned(struct tt_object *server)
{
    assert_true(tt_json_set_str(server->doc, server->root, "status.provisionTime",
                                TT_STR("2020-01-01T00:00:00Z")));
}

static void set_label(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "metadata.labels.a", TT_STR("b")));
}

static int count_stop(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    (void)err;
    if (tt_str_eq_c(tt_view_str(bound, "spec.source"), "Budget")) {
        assert_true(tt_str_eq_c(tt_view_str(bound, "spec.targetRef.name"), "m0"));
        (*(int *)ctx)++;
    }
    return TT_OK;
}

/* Asserts that a spent Budget stops the Machine m0, which it selects, and nothing else. */
static void assert_budget_stops_machine(struct world *world)
{
    const struct tt_object_ref bounds = world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", "");
    int count = 0;
    world_edit(world, machine("m0"), set_label);
    world_add(world, tt_ledger_controller_new());
    world_add(world, tt_budget_controller_new());
    world_create(world, TT_COST_VERSION, "PriceBook", "",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"prices\":["
                 "{\"provider\":\"lab\",\"sku\":\"big\",\"price\":3600}]}}");
    world_create(world, "infra.tutti.dev/v1", "Server", "shop",
                 "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"provider\":\"lab\","
                 "\"settings\":{\"size\":\"big\"}}}");
    world_edit(world, world_ref("infra.tutti.dev", "servers", "shop", "db"), set_provisioned);
    world_run(world);
    world->now_ms += 2000;
    world_create(world, TT_COST_VERSION, "Budget", "shop",
                 "{\"metadata\":{\"name\":\"month\"},\"spec\":{\"amount\":1,"
                 "\"targets\":[{\"selector\":{\"matchLabels\":{\"a\":\"b\"}}}]}}");
    world_run(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &bounds, count_stop, &count, NULL), TT_OK);
    assert_int_equal(count, 1);
}

static void large_resources_do_not_exhaust_the_pass_of_a_budget(void **state)
{
    struct world *world = world_with_machines(BOUND_COUNT);
    (void)state;
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("m%d", i);
        world_edit(world, machine(name), inflate_annotations);
        world_observe(world);
    }
    create_schedule(world, "day");
    assert_budget_stops_machine(world);
    world_free(world);
}

static void large_schedules_do_not_exhaust_the_pass_of_a_budget(void **state)
{
    struct world *world = world_with_machines(1);
    (void)state;
    for (int i = 0; i < BOUND_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%d", i);
        create_schedule(world, name);
        world_run(world);
        world_edit(world, world_ref(TT_COST_GROUP, "schedules", "shop", name), inflate_annotations);
    }
    assert_budget_stops_machine(world);
    world_free(world);
}

/* ---- other obstructions ---- */

static void full_store_does_not_prevent_a_stop(void **state)
{
    struct world *world = world_with_target();
    const struct tt_object_ref ref = target();
    struct tt_view view;
    (void)state;
    create_bound(world, "safety", "\"source\":\"Safety\",\"max\":0");
    world_exceed_ceiling(world, "shop");
    world_run(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_true(tt_scaling_is_stopped(view.root));
    tt_pass_free(pass);
    world_free(world);
}

static int add_target_name(void *ctx, const struct tt_view *bound, struct tt_err *err)
{
    (void)err;
    tt_buf_printf(ctx, "%.*s ", TT_STR_ARG(tt_view_str(bound, "spec.targetRef.name")));
    return TT_OK;
}

static void create_owned_server(struct world *world, const char *name, struct tt_str uid)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"infra.tutti.dev/pool\":\"pool\"},"
        "\"ownerReferences\":[{\"apiVersion\":\"infra.tutti.dev/v1\",\"kind\":\"ServerPool\","
        "\"name\":\"pool\",\"uid\":\"%.*s\",\"controller\":true}]},\"spec\":{\"provider\":\"p\"}}",
        name, TT_STR_ARG(uid));
    world_create(world, "infra.tutti.dev/v1", "Server", "shop", json);
}

static void forged_pool_does_not_hide_a_server_from_a_schedule(void **state)
{
    struct world *world = world_new();
    const struct tt_object_ref pool = world_ref("infra.tutti.dev", "serverpools", "shop", "pool");
    const struct tt_object_ref bounds = world_ref(TT_COST_GROUP, TT_SCALING_BOUNDS, "shop", "");
    struct tt_view view;
    TT_AUTO_BUF struct tt_buf names;
    (void)state;
    tt_buf_init(&names, 256);
    world_add(world, tt_schedule_controller_new());
    world_create(world, "infra.tutti.dev/v1", "ServerPool", "shop",
                 "{\"metadata\":{\"name\":\"pool\"},\"spec\":{\"server\":{\"provider\":\"p\"}}}");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &pool, &view, NULL), TT_OK);
    create_owned_server(world, "member", tt_view_uid(&view));
    create_owned_server(world, "forged", TT_STR("other"));
    tt_pass_free(pass);
    world_create(world, TT_COST_VERSION, "Schedule", "shop",
                 "{\"metadata\":{\"name\":\"day\"},\"spec\":{\"timeZone\":\"UTC\",\"windows\":[{"
                 "\"start\":\"08:00\",\"end\":\"18:00\"}],\"targets\":[{\"selector\":{}}]}}");
    world_run(world);
    pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &bounds, add_target_name, &names, NULL), TT_OK);
    assert_true(tt_str_eq_c(tt_buf_view(&names), "forged pool "));
    tt_pass_free(pass);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_bounds_do_not_exhaust_the_pass),
        cmocka_unit_test(large_bounds_do_not_exhaust_the_pass_of_a_schedule),
        cmocka_unit_test(long_reasons_do_not_overflow_a_large_target),
        cmocka_unit_test(full_store_does_not_prevent_a_stop),
        cmocka_unit_test(forged_pool_does_not_hide_a_server_from_a_schedule),
        cmocka_unit_test(expired_bound_does_not_block_its_owner),
        cmocka_unit_test(expired_bounds_are_deleted_after_the_arbitration),
        cmocka_unit_test(deployment_is_stopping_until_its_sets_have_no_pods),
        cmocka_unit_test(stateful_set_is_stopping_while_it_owns_a_pod),
        cmocka_unit_test(stack_with_an_impossible_name_is_not_enqueued),
        cmocka_unit_test(large_resources_do_not_exhaust_the_pass_of_a_schedule),
        cmocka_unit_test(large_schedules_do_not_exhaust_the_pass_of_a_resource),
        cmocka_unit_test(long_reasons_do_not_overflow_a_large_schedule),
        cmocka_unit_test(large_resources_do_not_exhaust_the_pass_of_a_budget),
        cmocka_unit_test(large_schedules_do_not_exhaust_the_pass_of_a_budget),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
