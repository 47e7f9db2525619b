/* Tests the default ResourceQuota on nodes with one CPU and 1 GiB of memory each. */
#include "tests/unit/reconciler/containers/nodes.h"

#include <stdio.h>

#include "lib/json/build.h"
#include "model/kinds/core/dedicated_node.h"
#include "model/kinds/core/quota_usage.h"
#include "model/kinds/core/system_namespace.h"
#include "reconciler/containers/containers.h"

#define TENANTS        "\"annotations\":{\"" TT_TENANTS_ANNOTATION "\":\"true\"}"
#define SETTING(value) "\"annotations\":{\"" TT_DEFAULT_QUOTA_ANNOTATION "\":\"" value "\"}"

static void add_namespace(struct world *world, const char *name, const char *metadata)
{
    char json[256];
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\",%s}}", name, metadata);
    world_create(world, "v1", "Namespace", "", json);
}

/* Runs the controllers through the end of the current period. */
static void settle(struct world *world)
{
    world_run(world);
    world->now_ms += WORLD_SOON_MS;
    world_run(world);
}

/* Creates four nodes, and the namespace "team" with a tenant. */
static struct world *cluster_new(const char *metadata)
{
    static const char *const nodes[] = {"n1", "n2", "n3", "n4"};
    struct world *world = world_new();
    world_add(world, tt_scheduler_controller_new());
    add_namespace(world, "kube-system", metadata);
    for (size_t i = 0; i < 4; i++) {
        add_node(world, nodes[i], ",\"ephemeral-storage\":\"10Gi\"");
    }
    add_namespace(world, "team", TENANTS);
    settle(world);
    return world;
}

/* Asserts the default quota's limit for `name`: "" if it has none, and "-" without a quota. */
static void assert_limit(struct world *world, const char *ns, const char *name, const char *limit)
{
    const struct tt_object_ref ref = world_ref("", "resourcequotas", ns, TT_DEFAULT_QUOTA_NAME);
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    const char *text = yyjson_get_str(yyjson_obj_get(tt_json_get(view.root, "spec.hard"), name));
    assert_string_equal(view.item == NULL ? "-" : text != NULL ? text : "", limit);
}

/* Creates a pod with the given requests and further members of its spec. Returns the result of its
 * admission. */
static int try_pod(struct world *world, const char *ns, const char *requests, const char *more)
{
    char json[512];
    yyjson_mut_doc *doc;
    struct tt_pass *pass = world_pass(world);
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"generateName\":\"p\"},\"spec\":{%s\"containers\":[{\"name\":"
                   "\"c\",\"image\":\"i\",\"resources\":{\"requests\":{%s}}}]}}",
                   more, requests);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    int r = tt_pass_create(pass, tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Pod")),
                           tt_str_c(ns), doc, NULL);
    world_commit(world, pass);
    return r;
}

static void clear_usage(struct tt_object *quota)
{
    assert_true(tt_json_set(quota->doc, quota->root, "status.used",
                            TT_JSON_BUILD(quota->doc, "{requests.cpu: %}", TT_IN("0"))));
}

/* Creates pods of 250 millicores in the empty namespace "team" until one is rejected, at most 20.
 * Returns their number. Initializes the quota's usage in place of the quota controller. */
static int fill(struct world *world, const char *more)
{
    int count = 0;
    world_edit(world, world_ref("", "resourcequotas", "team", TT_DEFAULT_QUOTA_NAME), clear_usage);
    while (count < 20 && try_pod(world, "team", "\"cpu\":\"250m\"", more) == TT_OK) {
        settle(world);
        count++;
    }
    return count;
}

static void tenant_leaves_a_quarter_of_the_nodes_to_others(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    assert_limit(world, "team", "requests.memory", "3Gi");
    assert_limit(world, "team", "requests.ephemeral-storage", "30Gi");
    assert_int_equal(fill(world, ""), 12);
    assert_int_equal(try_pod(world, "team", "", ""), TT_OK); /* requests are optional */
    add_pod(world, "victim", "\"cpu\":\"250m\"", "");
    settle(world);
    assert_string_not_equal(node_of(world, "victim"), "");
    world_free(world);
}

static void tenant_gets_three_quarters_of_what_others_leave_free(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    add_pod(world, "a", "\"cpu\":\"1\"", "");
    add_pod(world, "b", "\"cpu\":\"1\"", "");
    world_create(world, "scheduling.k8s.io/v1", "PriorityClass", "",
                 "{\"metadata\":{\"name\":\"low\"},\"value\":-1}");
    add_pod(world, "filler", "\"cpu\":\"1\"", "\"priorityClassName\":\"low\",");
    add_pod(world, "pending", "\"cpu\":\"100\"", "");
    settle(world);
    assert_limit(world, "team", "requests.cpu", "1500m");
    force_delete_pod(world, "a");
    settle(world);
    assert_limit(world, "team", "requests.cpu", "2250m");
    world_free(world);
}

static void pods_that_overcommit_a_node_do_not_raise_the_limit(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    assert_int_equal(fill(world, "\"nodeName\":\"n1\","), 12);
    world_free(world);
}

static int remove_pod(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    return tt_pass_remove(ctx, view, err);
}

static void namespace_can_return_to_its_peak_after_others_have_grown(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    const struct tt_object_ref pods = world_ref("", "pods", "team", "");
    (void)state;
    assert_int_equal(fill(world, ""), 12);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &pods, remove_pod, pass, NULL), 0);
    world_commit(world, pass);
    add_pod(world, "other", "\"cpu\":\"1\"", "");
    settle(world);
    assert_int_equal(fill(world, ""), 12);
    world_free(world);
}

static void deleted_quota_is_restored_and_follows_new_nodes(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    world_delete(world, world_ref("", "resourcequotas", "team", TT_DEFAULT_QUOTA_NAME));
    world_run(world);
    tt_controller_reset(world->controllers[0]); /* as on a new leader */
    world_show_all(world);
    add_node(world, "n5", "");
    settle(world);
    assert_limit(world, "team", "requests.cpu", "3750m");
    assert_limit(world, "team", "requests.ephemeral-storage", ""); /* n5 reports none */
    world_free(world);
}

static void quota_of_an_administrator_replaces_the_default(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    world_create(world, "v1", "ResourceQuota", "team",
                 "{\"metadata\":{\"name\":\"scoped\"},\"spec\":{\"scopes\":[\"Terminating\"],"
                 "\"hard\":{\"requests.memory\":\"1Gi\"}}}");
    world_create(world, "v1", "ResourceQuota", "team",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"hard\":{\"requests.cpu\":\"4\"}}}");
    settle(world);
    assert_limit(world, "team", "requests.memory", "3Gi");
    assert_limit(world, "team", "requests.cpu", "");
    world_create(world, "v1", "ResourceQuota", "team",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"hard\":{\"limits.memory\":\"9Gi\","
                 "\"requests.ephemeral-storage\":\"1Gi\"}}}");
    settle(world);
    assert_limit(world, "team", "requests.memory", "-");
    world_free(world);
}

static void annotations_select_the_namespaces(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    add_namespace(world, "exempt",
                  "\"annotations\":{\"" TT_TENANTS_ANNOTATION
                  "\":\"true\",\"" TT_DEFAULT_QUOTA_ANNOTATION "\":\"disabled\"}");
    add_namespace(world, "trusted", "\"labels\":{}");
    settle(world);
    assert_limit(world, "exempt", "requests.cpu", "-");
    assert_limit(world, "trusted", "requests.cpu", "-");
    assert_limit(world, "kube-system", "requests.cpu", "-");
    world_free(world);

    world = cluster_new("\"labels\":{}"); /* an upgraded cluster */
    add_namespace(world, "explicit", SETTING("enabled"));
    settle(world);
    assert_limit(world, "team", "requests.cpu", "-");
    assert_limit(world, "explicit", "requests.cpu", "3");
    world_free(world);
}

static void dedicated_node_counts_only_for_its_namespace(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    add_namespace(world, "other", TENANTS);
    add_labelled_node(world, "own", "\"" TT_DEDICATED_LABEL "\":\"team\"", "");
    settle(world);
    assert_limit(world, "team", "requests.cpu", "4");
    assert_limit(world, "other", "requests.cpu", "3");
    world_free(world);
}

static void only_shared_pools_add_capacity(void **state)
{
    static const char pool[] =
        "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"replicas\":0,\"server\":{\"provider\":\"a\"},"
        "\"healthCheck\":{\"agent\":true},\"nodeAutoscaling\":{\"maxReplicas\":3,\"templates\":"
        "[{\"allocatable\":{\"cpu\":\"4\",\"memory\":\"8Gi\"}}]}}}";
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    world_create(world, "infra.tutti.dev/v1", "ServerPool", "team", pool);
    settle(world);
    assert_limit(world, "team", "requests.cpu", "3");
    world_create(world, "infra.tutti.dev/v1", "ServerPool", "kube-system", pool);
    settle(world);
    assert_limit(world, "team", "requests.cpu", "12");
    world_free(world);
}

static void devices_are_limited_to_a_share_of_at_least_one(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    add_node(world, "g",
             ",\"a.io/gpu\":\"8\",\"a.io/two\":\"2\",\"a.io/one\":\"1\",\"a.io/none\":\"0\","
             "\"hugepages-1Gi\":\"2Gi\",\"hugepages-2Mi\":\"0\"");
    add_namespace(world, "new", TENANTS);
    settle(world);
    assert_limit(world, "new", "requests.a.io/gpu", "6");
    assert_limit(world, "team", "requests.a.io/two", "1");
    assert_limit(world, "team", "requests.a.io/one", "1");
    assert_limit(world, "team", "requests.a.io/none", "1");
    assert_limit(world, "team", "requests.hugepages-1Gi", "1Gi");
    assert_limit(world, "team", "requests.hugepages-2Mi", "");
    add_pod(world, "other", "\"a.io/gpu\":\"4\"", "");
    settle(world);
    assert_limit(world, "team", "requests.a.io/gpu", "3");
    world_create(
        world, "v1", "ResourceQuota", "team",
        "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"requests.a.io/gpu\":\"8\"}}}");
    settle(world);
    assert_limit(world, "team", "requests.a.io/gpu", "");
    world_delete(world, world_ref("", "nodes", "", "g"));
    settle(world);
    assert_limit(world, "team", "requests.a.io/one", "");
    world_free(world);
}

static void kube_system_can_use_all_devices(void **state)
{
    struct world *world = cluster_new(SETTING("enabled"));
    (void)state;
    add_node(world, "g", ",\"a.io/gpu\":\"8\"");
    world_create(world, "v1", "Pod", "kube-system",
                 "{\"metadata\":{\"name\":\"all\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i\",\"resources\":{\"limits\":{\"a.io/gpu\":\"8\"}}}]}}");
    settle(world);
    assert_true(world_has_event(world, "Pod/all Normal Scheduled"));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tenant_leaves_a_quarter_of_the_nodes_to_others),
        cmocka_unit_test(tenant_gets_three_quarters_of_what_others_leave_free),
        cmocka_unit_test(pods_that_overcommit_a_node_do_not_raise_the_limit),
        cmocka_unit_test(namespace_can_return_to_its_peak_after_others_have_grown),
        cmocka_unit_test(deleted_quota_is_restored_and_follows_new_nodes),
        cmocka_unit_test(quota_of_an_administrator_replaces_the_default),
        cmocka_unit_test(annotations_select_the_namespaces),
        cmocka_unit_test(dedicated_node_counts_only_for_its_namespace),
        cmocka_unit_test(devices_are_limited_to_a_share_of_at_least_one),
        cmocka_unit_test(kube_system_can_use_all_devices),
        cmocka_unit_test(only_shared_pools_add_capacity),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
