/* Tests that a Service routes to exactly the pods that it selects. */
#include "lib/json/build.h"
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/settle.h"

static const char web[] =
    "{\"metadata\":{\"name\":\"web\"},\"spec\":{\"selector\":{\"app\":\"web\",\"tier\":\"front\"},"
    "\"ports\":[{\"name\":\"http\",\"port\":80,\"protocol\":\"TCP\",\"targetPort\":\"www\"}]}}";

static void add_pod(struct world *world, const char *name, const char *tier, int port,
                    const char *address)
{
    char json[512];
    struct tt_view view;
    struct tt_object pod;
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"%s\",\"labels\":{\"app\":\"web\",\"tier\":\"%s\"}},"
        "\"spec\":{\"nodeName\":\"n1\",\"containers\":[{\"name\":\"main\",\"image\":\"i\","
        "\"ports\":[{\"name\":\"www\",\"containerPort\":%d,\"protocol\":\"TCP\"}]}]}}",
        name, tier, port);
    world_create(world, "v1", "Pod", "default", json);
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &pod, NULL), 0);
    yyjson_mut_val *status =
        TT_JSON_BUILD(pod.doc, "{podIP: %, conditions: [{type: %, status: %}]}", TT_IN(address),
                      TT_IN("Ready"), TT_IN("True"));
    assert_true(tt_json_set(pod.doc, pod.root, "status", status));
    assert_int_equal(tt_pass_replace(pass, &view, &pod, NULL), 0);
    world_commit(world, pass);
}

static void remove_pod(struct world *world, const char *name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    world_commit(world, pass);
}

/* Asserts the endpoints of all slices, in name order, as "10.244.0.2:8080 ready, ...". */
static void assert_slices(struct world *world, const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 4096);
    struct tt_scan *scan = NULL;
    const struct tt_item *item;
    assert_int_equal(tt_scan_new(pass->version, TT_STR("o/discovery.k8s.io/"),
                                 TT_STR("o/discovery.k8s.io0"), 0, &scan, NULL),
                     0);
    while ((item = tt_scan_next(scan)) != NULL) {
        struct tt_view slice;
        size_t index;
        size_t count;
        yyjson_val *endpoint;
        assert_int_equal(tt_pass_view(pass, item, &slice, NULL), 0);
        yyjson_val *port = yyjson_arr_get_first(tt_json_get(slice.root, "ports"));
        yyjson_arr_foreach(tt_json_get(slice.root, "endpoints"), index, count, endpoint)
        {
            yyjson_val *address = yyjson_arr_get_first(yyjson_obj_get(endpoint, "addresses"));
            tt_buf_printf(&text, "%.*s:%lld %s, ", TT_STR_ARG(tt_json_str_of(address)),
                          (long long)tt_json_get_i64(port, "port", 0),
                          yyjson_is_true(tt_json_get(endpoint, "conditions.ready")) ? "ready"
                                                                                    : "not");
        }
    }
    tt_scan_free(scan);
    tt_pass_free(pass);
    assert_string_equal(text.ptr != NULL ? text.ptr : "", expected);
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_endpoint_controller_new());
    world_create(world, "v1", "Service", "default", web);
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

static void service_routes_to_pods_matching_all_labels(void **state)
{
    struct world *world = *state;
    add_pod(world, "a", "front", 8080, "10.244.0.2");
    add_pod(world, "b", "back", 8080, "10.244.0.3");
    add_pod(world, "c", "front", 8080, "10.244.1.2");
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, 10.244.1.2:8080 ready, ");
    world_delete(world, world_ref("", "pods", "default", "c"));
    world_settle(world);
    add_pod(world, "d", "front", 8080, "10.244.1.4");
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, 10.244.1.2:8080 not, 10.244.1.4:8080 ready, ");
    remove_pod(world, "c"); /* the pod has terminated */
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, 10.244.1.4:8080 ready, ");
}

static void set_not_ready(struct tt_object *pod)
{
    yyjson_mut_val *not_ready =
        TT_JSON_BUILD(pod->doc, "[{type: %, status: %}]", TT_IN("Ready"), TT_IN("False"));
    assert_true(tt_json_set(pod->doc, pod->root, "status.conditions", not_ready));
}

static void unready_pod_is_listed_as_not_ready(void **state)
{
    struct world *world = *state;
    add_pod(world, "a", "front", 8080, "10.244.0.2");
    world_settle(world);
    world_edit(world, world_ref("", "pods", "default", "a"), set_not_ready);
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 not, ");
}

static void pods_with_other_ports_get_a_separate_slice(void **state)
{
    struct world *world = *state;
    add_pod(world, "a", "front", 8080, "10.244.0.2");
    add_pod(world, "b", "front", 9090, "10.244.0.3");
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, 10.244.0.3:9090 ready, ");
    remove_pod(world, "b");
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, ");
}

static void select_others(struct tt_object *service)
{
    assert_true(tt_json_set_str(service->doc, service->root, "spec.selector.tier", TT_STR("back")));
}

static void selector_change_applies_immediately(void **state)
{
    struct world *world = *state;
    add_pod(world, "a", "front", 8080, "10.244.0.2");
    add_pod(world, "b", "back", 8080, "10.244.0.3");
    world_settle(world);
    world_edit(world, world_ref("", "services", "default", "web"), select_others);
    world_settle(world);
    assert_slices(world, "10.244.0.3:8080 ready, ");
}

static void select_db(struct tt_object *service)
{
    assert_true(tt_json_set_str(service->doc, service->root, "spec.selector.app", TT_STR("db")));
}

/* The Endpoints have an owner that is not a Service, like those that operators write. */
static void manual_endpoints_apply_until_a_selector_is_set(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("", "services", "default", "db");
    static const char db[] = "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"ports\":[{\"port\":5432,"
                             "\"protocol\":\"TCP\"}]}}";
    world_create(world, "v1", "Service", "default", db);
    world_create(world, "v1", "Endpoints", "default",
                 "{\"metadata\":{\"name\":\"db\",\"ownerReferences\":[{\"apiVersion\":\"v1\","
                 "\"kind\":\"ConfigMap\",\"name\":\"o\",\"uid\":\"u\",\"controller\":true}]},"
                 "\"subsets\":[{\"addresses\":[{\"ip\":\"192.0.2.7\"}],\"ports\":[{\"port\":5432,"
                 "\"protocol\":\"TCP\"}]}]}");
    world_settle(world);
    assert_slices(world, "192.0.2.7:5432 ready, ");
    world_delete(world, ref);
    world_create(world, "v1", "Service", "default", db);
    world_settle(world);
    assert_slices(world, "192.0.2.7:5432 ready, ");
    world_edit(world, ref, select_db);
    world_settle(world);
    assert_slices(world, "");
}

static void last_port_that_the_api_accepts_has_endpoints(void **state)
{
    struct world *world = *state;
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(
        &json,
        "{\"metadata\":{\"name\":\"wide\"},\"spec\":{\"selector\":{\"tier\":\"wide\"},\"ports\":[");
    for (int i = 1; i <= 128; i++) {
        tt_buf_printf(&json, "{\"name\":\"p%d\",\"port\":%d,\"targetPort\":\"%s\"}%s", i, i,
                      i < 128 ? "absent" : "www", i < 128 ? "," : "]}}");
    }
    world_create(world, "v1", "Service", "default", json.ptr);
    add_pod(world, "wide", "wide", 8080, "10.244.0.9");
    world_settle(world);
    assert_slices(world, "10.244.0.9:8080 ready, ");
}

static void require_empty_label(struct tt_object *service)
{
    assert_true(tt_json_set_str(service->doc, service->root, "spec.selector.canary", TT_STR("")));
}

/* Otherwise, each of tens of thousands of such entries would be looked up in each pod. */
static void empty_selector_value_does_not_match_a_missing_label(void **state)
{
    struct world *world = *state;
    add_pod(world, "a", "front", 8080, "10.244.0.2");
    world_edit(world, world_ref("", "services", "default", "web"), require_empty_label);
    world_settle(world);
    assert_slices(world, "");
}

#define WEB world_ref("", "services", "default", "web")

static void add_two_pods(struct world *world)
{
    add_pod(world, "a", "front", 8080, "10.244.0.2");
    add_pod(world, "b", "front", 8080, "10.244.0.3");
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, 10.244.0.3:8080 ready, ");
}

static void remove_selector(struct tt_object *service)
{
    assert_true(tt_json_remove_path(service->root, "spec.selector"));
}

static void slices_are_deleted_with_the_selector(void **state)
{
    struct world *world = *state;
    add_two_pods(world);
    world_edit(world, WEB, remove_selector);
    world_settle(world);
    assert_slices(world, "");
}

static void set_manual_address(struct tt_object *endpoints)
{
    yyjson_mut_val *subset = yyjson_mut_arr_get_first(tt_json_mut_get(endpoints->root, "subsets"));
    assert_true(tt_json_set(endpoints->doc, subset, "addresses",
                            TT_JSON_BUILD(endpoints->doc, "[{ip: %}]", TT_IN("192.0.2.7"))));
}

/* `kubectl apply` keeps the label and the owner of the generated Endpoints. */
static void applied_endpoints_replace_a_removed_selector(void **state)
{
    struct world *world = *state;
    add_two_pods(world);
    world_edit(world, WEB, remove_selector);
    world_edit(world, world_ref("", "endpoints", "default", "web"), set_manual_address);
    world_settle(world);
    assert_slices(world, "192.0.2.7:8080 ready, ");
}

static void add_finalizer(struct tt_object *service)
{
    assert_true(tt_json_set(service->doc, service->root, "metadata.finalizers",
                            TT_JSON_BUILD(service->doc, "[%]", TT_IN("example.com/stay"))));
}

static void terminating_service_updates_but_creates_no_slices(void **state)
{
    struct world *world = *state;
    add_two_pods(world);
    world_edit(world, WEB, add_finalizer);
    world_delete(world, WEB);
    remove_pod(world, "b");
    add_pod(world, "c", "front", 9090, "10.244.0.4");
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, ");
}

static void remove_owners(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.ownerReferences"));
}

static void orphaned_endpoints_do_not_serve_a_new_service(void **state)
{
    struct world *world = *state;
    add_two_pods(world);
    world_edit(world, world_ref("", "endpoints", "default", "web"), remove_owners);
    world_delete(world, WEB);
    remove_pod(world, "b");
    world_create(world, "v1", "Service", "default", web);
    world_settle(world);
    assert_slices(world, "10.244.0.2:8080 ready, ");
    world_edit(world, WEB, remove_selector);
    world_settle(world);
    assert_slices(world, "");
}

/* The Endpoints repeat the field for each set of port numbers, and become too large. */
static void enlarge_port(struct tt_object *service)
{
    static char text[600 << 10];
    yyjson_mut_val *port = yyjson_mut_arr_get_first(tt_json_mut_get(service->root, "spec.ports"));
    memset(text, 'x', sizeof text);
    assert_true(tt_json_set_str(service->doc, port, "name", tt_str(text, sizeof text)));
}

static void rejected_update_still_removes_addresses(void **state)
{
    struct world *world = *state;
    add_two_pods(world);
    world_edit(world, WEB, enlarge_port);
    add_pod(world, "c", "front", 9090, "10.244.0.4");
    remove_pod(world, "b");
    assert_true(world_step(world, 0));
    assert_slices(world, "10.244.0.2:8080 ready, ");
}

#define APP_PORTS                                                                                  \
    "\"ports\":[{\"name\":\"a\",\"port\":80,\"appProtocol\":\"replaced\"},"                        \
    "{\"name\":\"b\",\"port\":81,\"appProtocol\":\"kubernetes.io/h2c\"}]"

/* Gives the first port of a Service or Endpoints a value that the API rejects. */
static void invalidate_protocol(struct tt_object *object)
{
    yyjson_mut_val *subset = yyjson_mut_arr_get_first(tt_json_mut_get(object->root, "subsets"));
    yyjson_mut_val *ports = subset != NULL ? tt_json_mut_get(subset, "ports")
                                           : tt_json_mut_get(object->root, "spec.ports");
    assert_true(tt_json_set_str(object->doc, yyjson_mut_arr_get_first(ports), "appProtocol",
                                TT_STR("not valid")));
}

static void assert_only_valid_protocol(struct world *world, const char *group, const char *resource,
                                       const char *name)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref(group, resource, "default", name);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *subset = yyjson_arr_get_first(yyjson_obj_get(view.root, "subsets"));
    yyjson_val *ports = yyjson_obj_get(subset != NULL ? subset : view.root, "ports");
    assert_null(yyjson_obj_get(yyjson_arr_get(ports, 0), "appProtocol"));
    assert_non_null(yyjson_obj_get(yyjson_arr_get(ports, 1), "appProtocol"));
    tt_pass_free(pass);
}

static void invalid_stored_app_protocol_is_not_copied(void **state)
{
    struct world *world = *state;
    add_two_pods(world);
    world_create(
        world, "v1", "Service", "default",
        "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"selector\":{\"app\":\"web\"}," APP_PORTS "}}");
    world_create(world, "v1", "Service", "default",
                 "{\"metadata\":{\"name\":\"m\"},\"spec\":{" APP_PORTS "}}");
    world_create(world, "v1", "Endpoints", "default",
                 "{\"metadata\":{\"name\":\"m\"},\"subsets\":[{\"addresses\":[{\"ip\":\"192.0.2."
                 "7\"}]," APP_PORTS "}]}");
    world_edit(world, world_ref("", "services", "default", "s"), invalidate_protocol);
    world_edit(world, world_ref("", "endpoints", "default", "m"), invalidate_protocol);
    world_settle(world);
    assert_only_valid_protocol(world, "", "endpoints", "s");
    assert_only_valid_protocol(world, "discovery.k8s.io", "endpointslices", "m-mirror0");
}

/* Each label matches one Service, and the Service "other" does not select the pod. */
static void pod_with_many_labels_enqueues_the_whole_namespace(void **state)
{
    struct world *world = *state;
    enum { COUNT = 12 };
    TT_AUTO_BUF struct tt_buf pod;
    tt_buf_init(&pod, 4096);
    tt_buf_c(&pod, "{\"metadata\":{\"name\":\"p\",\"labels\":{");
    for (int i = 0; i < COUNT; i++) {
        TT_AUTO_FREE char *service =
            tt_xasprintf("{\"metadata\":{\"name\":\"s%d\"},\"spec\":{\"selector\":{\"k%d\":\"v\"},"
                         "\"ports\":[{\"port\":80}]}}",
                         i, i);
        world_create(world, "v1", "Service", "default", service);
        tt_buf_printf(&pod, "%s\"k%d\":\"v\"", i > 0 ? "," : "", i);
    }
    tt_buf_c(&pod, "}},\"spec\":{\"containers\":[{\"name\":\"main\",\"image\":\"i\"}]}}");
    tt_buf_char(&pod, '\0');
    world_create(world, "v1", "Service", "default",
                 "{\"metadata\":{\"name\":\"other\"},\"spec\":{\"selector\":{\"a\":\"b\"},"
                 "\"ports\":[{\"port\":80}]}}");
    world_settle(world);
    world_create(world, "v1", "Pod", "default", pod.ptr);
    world_observe(world);
    assert_true(tt_key_queue_has(world->queues[0], TT_STR("default/s11")));
    assert_true(tt_key_queue_has(world->queues[0], TT_STR("default/other")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(service_routes_to_pods_matching_all_labels, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(unready_pod_is_listed_as_not_ready, setup, teardown),
        cmocka_unit_test_setup_teardown(pods_with_other_ports_get_a_separate_slice, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(last_port_that_the_api_accepts_has_endpoints, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(selector_change_applies_immediately, setup, teardown),
        cmocka_unit_test_setup_teardown(manual_endpoints_apply_until_a_selector_is_set, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(empty_selector_value_does_not_match_a_missing_label, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pod_with_many_labels_enqueues_the_whole_namespace, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(slices_are_deleted_with_the_selector, setup, teardown),
        cmocka_unit_test_setup_teardown(applied_endpoints_replace_a_removed_selector, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(terminating_service_updates_but_creates_no_slices, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(orphaned_endpoints_do_not_serve_a_new_service, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(rejected_update_still_removes_addresses, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_stored_app_protocol_is_not_copied, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
