/* Tests the user-visible behaviour of namespace limits: admission, and the controller that totals
 * usage. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "model/kinds/core/quota_usage.h"
#include "reconciler/core/core.h"

#define NS "shop"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_quota_controller_new());
    world_create(world, "v1", "ConfigMap", NS, "{\"metadata\":{\"name\":\"first\"}}");
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Creates an object as a client would. On rejection, `err` holds the reason. */
static int try_create(struct world *world, const char *api_version, const char *kind,
                      const char *json, struct tt_err *err)
{
    struct tt_pass *pass = world_pass(world);
    yyjson_mut_doc *doc;
    tt_err_init(err);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, err), 0);
    const struct tt_kind *type = tt_kinds_kind(pass->kinds, tt_str_c(api_version), tt_str_c(kind));
    assert_non_null(type);
    int r = tt_pass_create(pass, type, TT_STR(NS), doc, err);
    if (r == TT_OK) {
        world_commit(world, pass);
    } else {
        tt_pass_free(pass);
    }
    return r;
}

static int try_pod(struct world *world, const char *name, const char *resources, const char *more,
                   struct tt_err *err)
{
    char json[1024];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{%s\"containers\":[{\"name\":\"c\","
                   "\"image\":\"i\",\"resources\":%s}]}}",
                   name, more, resources);
    return try_create(world, "v1", "Pod", json, err);
}

static void assert_text(struct world *world, const char *resource, const char *name,
                        const char *path, const char *expected)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", resource, NS, name);
    struct tt_view view;
    char text[64];
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    (void)snprintf(text, sizeof text, "%.*s", TT_STR_ARG(tt_view_str(&view, path)));
    assert_string_equal(text, expected);
    tt_pass_free(pass);
}

static void finish(struct tt_object *pod)
{
    assert_true(tt_json_set_str(pod->doc, pod->root, "status.phase", TT_STR("Succeeded")));
}

static void settle_usage(struct world *world)
{
    world_run(world);     /* observes the deletions */
    world->now_ms += 200; /* usage is totalled shortly afterwards */
    world_settle(world);
}

static void quota_limits_namespace_usage(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    const char cpu[] = "{\"requests\":{\"cpu\":\"300m\"}}";
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"pods\":\"3\",\"cpu\":"
                 "\"700m\",\"configmaps\":\"2\"}}}");
    assert_int_equal(try_pod(world, "early", cpu, "", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "status unknown for quota: q"));
    world_settle(world);
    assert_text(world, "resourcequotas", "q", "status.used.configmaps", "1");
    assert_int_equal(try_pod(world, "a", cpu, "", &err), 0);
    assert_int_equal(try_pod(world, "b", cpu, "", &err), 0);
    assert_text(world, "resourcequotas", "q", "status.used.cpu", "600m"); /* charged immediately */
    assert_int_equal(try_pod(world, "c", cpu, "", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err),
                           "pods \"c\" is forbidden: exceeded quota: q, requested: cpu=300m, used: "
                           "cpu=600m, limited: cpu=700m"));
    assert_int_equal(try_pod(world, "d", "{}", "", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "failed quota: q: must specify cpu for: c"));
    assert_int_equal(
        try_pod(world, "e", cpu, "\"initContainers\":[{\"name\":\"i\",\"image\":\"i\"}],", &err),
        TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "failed quota: q: must specify cpu for: i"));
    world_settle(world); /* the controller agrees with the charges */
    world_edit(world, world_ref("", "pods", NS, "a"), finish);
    settle_usage(world);
    assert_text(world, "resourcequotas", "q", "status.used.pods", "1");
    assert_int_equal(try_pod(world, "c", cpu, "", &err), 0);
    world_delete(world, world_ref("", "pods", NS, "c"));
    world_delete(world, world_ref("", "pods", NS, "b"));
    settle_usage(world);
    assert_text(world, "resourcequotas", "q", "status.used.cpu", "0");
}

static void storage_quota_rejects_a_limit_of_zero(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    const char zero[] = "{\"limits\":{\"ephemeral-storage\":\"0\"}}";
    assert_int_equal(try_pod(world, "early", zero, "", &err), 0);
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},"
                 "\"spec\":{\"hard\":{\"limits.ephemeral-storage\":\"1Gi\"}}}");
    world_settle(world);
    assert_int_equal(try_pod(world, "zero", zero, "", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "must be above 0"));
    assert_int_equal(try_pod(world, "omitted", "{}", "", &err), 0);
    assert_int_equal(try_pod(world, "a", "{\"limits\":{\"ephemeral-storage\":\"1Mi\"}}", "", &err),
                     0);
}

static void assert_pods_after(struct world *world, uint64_t seconds, const char *expected)
{
    world_run(world);
    world->now_ms += seconds * 1000;
    world_run(world);
    assert_text(world, "resourcequotas", "q", "status.used.pods", expected);
}

static void backdate_failure(struct tt_object *node)
{
    yyjson_mut_val *ready = yyjson_mut_arr_get(tt_json_mut_get(node->root, "status.conditions"), 0);
    mark_node_unreachable(node);
    assert_true(
        tt_json_set_str(node->doc, ready, "lastTransitionTime", TT_STR("1970-01-01T00:00:01Z")));
}

static void stranded_pod_does_not_count(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    add_node(world, "n", "");
    assert_int_equal(try_pod(world, "a", "{}", "\"nodeName\":\"n\",", &err), 0);
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"pods\":\"1\"}}}");
    world_edit(world, world_ref("", "nodes", "", "n"), mark_node_unreachable);
    assert_pods_after(world, 20, "1");
    world_delete(world, world_ref("", "pods", NS, "a"));
    assert_pods_after(world, 20, "1");
    assert_pods_after(world, 11, "0");
    world_edit(world, world_ref("", "nodes", "", "n"), mark_node_ready);
    assert_pods_after(world, 11, "1");
    world_edit(world, world_ref("", "nodes", "", "n"), backdate_failure);
    assert_pods_after(world, 11, "1"); /* it was created on a failed node */
}

static void scoped_quota_counts_only_matching_pods(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    const char ends[] = "\"activeDeadlineSeconds\":60,";
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"pods\":\"1\"},\"scopes\":["
                 "\"Terminating\"]}}");
    world_settle(world);
    assert_int_equal(try_pod(world, "stays", "{}", "", &err), 0);
    assert_int_equal(try_pod(world, "ends", "{}", ends, &err), 0);
    assert_int_equal(try_pod(world, "more", "{}", ends, &err), TT_EFORBIDDEN);
    assert_int_equal(try_pod(world, "stays-too", "{}", "", &err), 0);
    world_settle(world);
}

static int try_deadline(struct world *world, const char *name, const char *seconds,
                        struct tt_err *err)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", NS, name);
    struct tt_view view;
    struct tt_object pod;
    tt_err_init(err);
    assert_int_equal(tt_pass_get(pass, &ref, &view, err), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &pod, err), 0);
    assert_true(tt_json_set(pod.doc, pod.root, "spec.activeDeadlineSeconds",
                            yyjson_mut_raw(pod.doc, seconds)));
    int r = tt_pass_update_admitted(pass, &view, &pod, err);
    if (r == TT_OK) {
        world_commit(world, pass);
    } else {
        tt_pass_free(pass);
    }
    return r;
}

static void pod_that_enters_a_scope_is_charged(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    const char cpu[] = "{\"requests\":{\"cpu\":\"300m\"}}";
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"ends\"},\"spec\":{\"hard\":{\"cpu\":\"500m\"},"
                 "\"scopes\":[\"Terminating\"]}}");
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"stays\"},\"spec\":{\"hard\":{\"pods\":\"3\"},"
                 "\"scopes\":[\"NotTerminating\"]}}");
    world_settle(world);
    assert_int_equal(try_pod(world, "a", cpu, "", &err), 0);
    assert_int_equal(try_pod(world, "b", cpu, "", &err), 0);
    assert_int_equal(try_pod(world, "unspecified", "{}", "", &err), 0);
    assert_int_equal(try_deadline(world, "a", "60", &err), 0);
    assert_text(world, "resourcequotas", "ends", "status.used.cpu", "300m");
    assert_int_equal(try_deadline(world, "a", "30", &err), 0); /* already charged */
    assert_int_equal(try_deadline(world, "b", "60", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "exceeded quota: ends"));
    assert_int_equal(try_deadline(world, "unspecified", "60", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "must specify cpu"));
    settle_usage(world);
    assert_text(world, "resourcequotas", "ends", "status.used.cpu", "300m");
    assert_text(world, "resourcequotas", "stays", "status.used.pods", "2");
}

static int try_claim(struct world *world, const char *name, const char *class, const char *size,
                     struct tt_err *err)
{
    char json[512];
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
        "\"storageClassName\":\"%s\",\"resources\":{\"requests\":{\"storage\":\"%s\"}}}}",
        name, class, size);
    return try_create(world, "v1", "PersistentVolumeClaim", json, err);
}

static void quota_limits_requested_storage(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"requests.storage\":\"10Gi\","
                 "\"fast.storageclass.storage.k8s.io/requests.storage\":\"2Gi\","
                 "\"fast.storageclass.storage.k8s.io/persistentvolumeclaims\":\"1\"}}}");
    world_settle(world);
    assert_int_equal(try_claim(world, "a", "fast", "3Gi", &err), TT_EFORBIDDEN);
    assert_int_equal(try_claim(world, "a", "fast", "1Gi", &err), 0);
    /* Second claim of the class. */
    assert_int_equal(try_claim(world, "b", "fast", "1Gi", &err), TT_EFORBIDDEN);
    assert_int_equal(try_claim(world, "b", "slow", "8Gi", &err), 0);
    assert_int_equal(try_claim(world, "c", "slow", "2Gi", &err), TT_EFORBIDDEN);
    world_settle(world); /* the controller agrees with the charges */
    assert_int_equal(try_claim(world, "c", "slow", "2Gi", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "used: requests.storage=9Gi"));
    assert_int_equal(try_claim(world, "c", "slow", "1Gi", &err), 0);
}

static void one_pass_is_charged_for_all_its_objects(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    tt_err_init(&err);
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"count/secrets\":\"2\"}}}");
    world_settle(world);
    struct tt_pass *pass = world_pass(world);
    const struct tt_kind *kind = tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("Secret"));
    for (int i = 0; i < 3; i++) {
        yyjson_mut_doc *doc;
        assert_int_equal(tt_json_parse(pass->arena,
                                       TT_STR("{\"metadata\":{\"generateName\":\"s\"}}"),
                                       TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                         0);
        assert_int_equal(tt_pass_create(pass, kind, TT_STR(NS), doc, &err),
                         i < 2 ? 0 : TT_EFORBIDDEN);
    }
    world_commit(world, pass);
    assert_text(world, "resourcequotas", "q", "status.used.count/secrets", "2");
    world_settle(world);
}

static void invalid_quota_is_rejected(void **state)
{
    static const char *const specs[] = {
        "\"hard\":{\"pots\":\"1\"}", "\"hard\":{\"pods\":\"-1\"}",
        "\"hard\":{\"secrets\":\"1\"},\"scopes\":[\"Terminating\"]",
        "\"hard\":{\"pods\":\"1\"},\"scopes\":[\"Sometimes\"]",
        "\"hard\":{\"pods\":\"1\"},\"scopes\":[\"BestEffort\",\"NotBestEffort\"]"};
    struct tt_err err;
    for (size_t i = 0; i < sizeof specs / sizeof specs[0]; i++) {
        char json[256];
        (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"q\"},\"spec\":{%s}}",
                       specs[i]);
        assert_int_equal(try_create(*state, "v1", "ResourceQuota", json, &err), TT_EINVALID);
    }
}

static void limit_range_sets_defaults_and_rejects(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    world_create(world, "v1", "LimitRange", NS,
                 "{\"metadata\":{\"name\":\"l\"},\"spec\":{\"limits\":[{\"type\":\"Container\","
                 "\"min\":{\"cpu\":\"50m\"},\"max\":{\"cpu\":\"500m\"},\"defaultRequest\":{\"cpu\":"
                 "\"100m\"},\"maxLimitRequestRatio\":{\"cpu\":\"5\"}},{\"type\":\"Pod\",\"max\":{"
                 "\"cpu\":\"1\"}}]}}");
    assert_int_equal(try_pod(world, "a", "{}", "", &err), 0);
    assert_text(world, "pods", "a", "status.qosClass", "Burstable");
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", NS, "a");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *effective =
        tt_json_get(yyjson_arr_get_first(tt_json_get(view.root, "spec.containers")), "resources");
    assert_true(tt_str_eq_c(tt_json_get_str(effective, "requests.cpu"), "100m"));
    /* Defaults to the maximum. */
    assert_true(tt_str_eq_c(tt_json_get_str(effective, "limits.cpu"), "500m"));
    tt_pass_free(pass);
    static const struct {
        const char *resources, *message;
    } cases[] = {
        {"{\"requests\":{\"cpu\":\"10m\"}}",
         "pods \"b\" is forbidden: minimum cpu usage per Container is 50m, but request is 10m"},
        {"{\"limits\":{\"cpu\":\"600m\"}}",
         "maximum cpu usage per Container is 500m, but limit is 600m"},
        {"{\"requests\":{\"cpu\":\"60m\"}}", "cpu max limit to request ratio per Container is 5"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(try_pod(world, "b", cases[i].resources, "", &err), TT_EFORBIDDEN);
        assert_non_null(strstr(tt_err_cause(&err), cases[i].message));
    }
}

static void runtime_class_is_applied_to_pods(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    const char more[] = "\"runtimeClassName\":\"fenced\",";
    assert_int_equal(try_pod(world, "a", "{}", more, &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "RuntimeClass \"fenced\" not found"));
    world_create(
        world, "node.k8s.io/v1", "RuntimeClass", "",
        "{\"metadata\":{\"name\":\"fenced\"},\"handler\":\"vm\",\"overhead\":{\"podFixed\":"
        "{\"cpu\":\"10m\"}},\"scheduling\":{\"nodeSelector\":{\"vm\":\"yes\"}}}");
    assert_int_equal(try_pod(world, "a", "{}", more, &err), 0);
    assert_text(world, "pods", "a", "spec.overhead.cpu", "10m");
    assert_text(world, "pods", "a", "spec.nodeSelector.vm", "yes");
}

static void overflowing_sum_saturates(void **state)
{
    (void)state;
    struct tt_quantity sum, large;
    assert_true(tt_quantity_parse(TT_STR("70E"), &large));
    assert_true(tt_quantity_parse(TT_STR("20E"), &sum));
    tt_quota_add(&sum, &large);
    assert_true(tt_quantity_cmp(&sum, &large) > 0);
}

/* ---- claims ---- */

#define CLAIM_SPEC(size)                                                                           \
    "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"storageClassName\":\"slow\","                 \
    "\"resources\":{\"requests\":{\"storage\":\"" size "\"}}}"

/* Returns the result of an update that sets `path` of the claim "a" to the JSON `value`. */
static int try_claim_update(struct world *world, const char *path, const char *value,
                            struct tt_err *err)
{
    const struct tt_object_ref ref = world_ref("", "persistentvolumeclaims", NS, "a");
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    struct tt_object claim;
    yyjson_doc *doc;
    tt_err_init(err);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    assert_int_equal(tt_pass_edit(pass, &view, &claim, NULL), TT_OK);
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(value), &doc, NULL), TT_OK);
    assert_true(tt_json_set(claim.doc, claim.root, path,
                            yyjson_val_mut_copy(claim.doc, yyjson_doc_get_root(doc))));
    return tt_pass_update_admitted(pass, &view, &claim, err);
}

static void create_claim_range(struct world *world)
{
    world_create(world, "v1", "LimitRange", NS,
                 "{\"metadata\":{\"name\":\"l\"},\"spec\":{\"limits\":["
                 "{\"type\":\"Pod\",\"max\":{\"cpu\":\"1\"}},{\"type\":\"PersistentVolumeClaim\","
                 "\"min\":{\"storage\":\"1Gi\"},\"max\":{\"storage\":\"2Gi\"}}]}}");
}

static void limit_range_bounds_claims(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    assert_int_equal(try_claim(world, "a", "slow", "5Gi", &err), TT_OK);
    create_claim_range(world);
    assert_int_equal(try_claim(world, "b", "slow", "3Gi", &err), TT_EFORBIDDEN);
    assert_string_equal(tt_err_cause(&err),
                        "persistentvolumeclaims \"b\" is forbidden: maximum storage usage per "
                        "PersistentVolumeClaim is 2Gi, but request is 3Gi");
    assert_int_equal(try_claim(world, "b", "slow", "1G", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "minimum storage usage"));
    assert_int_equal(try_claim(world, "b", "slow", "1Gi", &err), TT_OK);
    assert_int_equal(try_claim(world, "c", "slow", "2Gi", &err), TT_OK);
    /* An older claim can be updated. If claims become expandable, updates need the check too. */
    assert_int_equal(try_claim_update(world, "metadata.labels", "{\"a\":\"b\"}", &err), TT_OK);
    assert_int_equal(try_claim_update(world, "spec.resources.requests.storage", "\"6Gi\"", &err),
                     TT_EINVALID);
}

#define CLASS_ANNOTATION(class) "{\"volume.beta.kubernetes.io/storage-class\":\"" class "\"}"

static int try_annotated_claim(struct world *world, const char *name, struct tt_err *err)
{
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"%s\",\"annotations\":%s},%s}",
                                           name, CLASS_ANNOTATION("fast"), CLAIM_SPEC("2Gi"));
    return try_create(world, "v1", "PersistentVolumeClaim", json, err);
}

static void quota_counts_the_class_annotation(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{"
                 "\"fast.storageclass.storage.k8s.io/requests.storage\":\"3Gi\","
                 "\"slow.storageclass.storage.k8s.io/requests.storage\":\"4Gi\"}}}");
    world_settle(world);
    assert_int_equal(try_annotated_claim(world, "a", &err), TT_OK);
    world_settle(world); /* the controller agrees with the charges */
    assert_int_equal(try_annotated_claim(world, "b", &err), TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "used: fast.storageclass"));
    /* The annotation does not exempt the claim from the quota of spec.storageClassName. */
    assert_int_equal(try_claim(world, "b", "slow", "3Gi", &err), TT_EFORBIDDEN);
    const char *path = "metadata.annotations";
    assert_int_equal(try_claim_update(world, path, "{}", &err), TT_EINVALID);
    assert_int_equal(try_claim_update(world, path, CLASS_ANNOTATION("slow"), &err), TT_EINVALID);
    assert_int_equal(try_claim_update(world, "metadata.labels", "{\"a\":\"b\"}", &err), TT_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(overflowing_sum_saturates),
        cmocka_unit_test_setup_teardown(quota_limits_namespace_usage, setup, teardown),
        cmocka_unit_test_setup_teardown(scoped_quota_counts_only_matching_pods, setup, teardown),
        cmocka_unit_test_setup_teardown(pod_that_enters_a_scope_is_charged, setup, teardown),
        cmocka_unit_test_setup_teardown(quota_limits_requested_storage, setup, teardown),
        cmocka_unit_test_setup_teardown(one_pass_is_charged_for_all_its_objects, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_quota_is_rejected, setup, teardown),
        cmocka_unit_test_setup_teardown(limit_range_sets_defaults_and_rejects, setup, teardown),
        cmocka_unit_test_setup_teardown(runtime_class_is_applied_to_pods, setup, teardown),
        cmocka_unit_test_setup_teardown(limit_range_bounds_claims, setup, teardown),
        cmocka_unit_test_setup_teardown(quota_counts_the_class_annotation, setup, teardown),
        cmocka_unit_test_setup_teardown(stranded_pod_does_not_count, setup, teardown),
        cmocka_unit_test_setup_teardown(storage_quota_rejects_a_limit_of_zero, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
