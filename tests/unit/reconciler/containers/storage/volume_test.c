/* Tests the user-visible behaviour of PersistentVolumes and claims. The test acts as the nodes. */
#include "tests/unit/reconciler/settle.h"

#include "lib/json/build.h"
#include "model/kinds/storage/volume.h"
#include "model/object/deletion.h"
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/capacity.h"
#include "tests/unit/reconciler/large.h"

#define NS "default"
#define CLAIM(more)                                                                                \
    "{\"metadata\":{\"name\":\"c\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{" \
    "\"requests\":{\"storage\":\"1Gi\"}}" more "}}"
#define AT(node)                                                                                   \
    "\"nodeAffinity\":{\"required\":{\"nodeSelectorTerms\":[{\"matchExpressions\":[{\"key\":"      \
    "\"kubernetes.io/hostname\",\"operator\":\"In\",\"values\":[\"" node "\"]}]}]}}"

static void add_class(struct world *world, const char *policy)
{
    char json[512];
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"local\",\"annotations\":{\"storageclass.kubernetes.io/"
        "is-default-class\":\"true\"}},\"provisioner\":\"tutti.dev/local\","
        "\"reclaimPolicy\":\"%s\",\"volumeBindingMode\":\"WaitForFirstConsumer\"}",
        policy);
    world_create(world, "storage.k8s.io/v1", "StorageClass", "", json);
}

static void set_ready(struct tt_object *node)
{
    yyjson_mut_doc *doc;
    assert_int_equal(tt_json_parse(node->arena,
                                   TT_STR("{\"allocatable\":{\"cpu\":\"8\",\"memory\":\"8Gi\"},"
                                          "\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\""
                                          "}]}"),
                                   TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL),
                     0);
    assert_true(tt_json_put(node->doc, node->root, TT_STR("status"),
                            tt_json_copy(node->doc, yyjson_mut_doc_get_root(doc))));
}

static void add_node(struct world *world, const char *name)
{
    char json[128];
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\"}}", name);
    world_create(world, "v1", "Node", "", json);
    world_edit(world, world_ref("", "nodes", "", name), set_ready);
}

static void add_pod(struct world *world, const char *name, const char *claim)
{
    char json[512];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                   "\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{"
                   "\"claimName\":\"%s\"}}]}}",
                   name, claim);
    world_create(world, "v1", "Pod", NS, json);
}

static void add_volume(struct world *world, const char *name, const char *size, const char *more)
{
    char json[1024];
    (void)snprintf(json, sizeof json,
                   "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
                   "\"capacity\":{\"storage\":\"%s\"},%s}}",
                   name, size, more);
    world_create(world, "v1", "PersistentVolume", "", json);
}

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_volume_controller_new());
    world_add(world, tt_scheduler_controller_new());
    world_add(world, tt_statefulset_controller_new());
    add_node(world, "n1");
    add_node(world, "n2");
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Returns the string at `path` in an object, or "-" if the object does not exist. */
static const char *text(struct world *world, struct tt_object_ref ref, const char *path)
{
    static char out[4][128];
    static int next;
    char *buf = out[next++ % 4];
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    struct tt_str found = view.item != NULL ? tt_view_str(&view, path) : TT_STR("-");
    (void)snprintf(buf, sizeof out[0], "%.*s", TT_STR_ARG(found));
    tt_pass_free(pass);
    return buf;
}

static struct tt_object_ref claim(const char *name)
{
    return world_ref("", "persistentvolumeclaims", NS, name);
}

static struct tt_object_ref volume(const char *name)
{
    return world_ref("", "persistentvolumes", "", name);
}

static void force_delete_pod(struct world *world, const char *pod)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "pods", NS, pod);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_remove(pass, &view, NULL), 0);
    world_commit(world, pass);
}

static void report_removed(struct tt_object *volume)
{
    assert_true(
        tt_json_set_str(volume->doc, volume->root, "status.reason", TT_STR(TT_VOLUME_REMOVED)));
}

static void volume_is_provisioned_on_the_first_pods_node(void **state)
{
    struct world *world = *state;
    char name[64];
    add_class(world, "Delete");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "Pending");
    assert_string_equal(text(world, claim("c"), "spec.storageClassName"), "local");
    add_pod(world, "a", "c");
    add_pod(world, "b", "c"); /* same pass: placed on the same node */
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "Bound");
    assert_string_equal(text(world, claim("c"), "status.capacity.storage"), "1Gi");
    (void)snprintf(name, sizeof name, "%s", text(world, claim("c"), "spec.volumeName"));
    assert_string_equal(text(world, volume(name), "status.phase"), "Bound");
    const char *node = text(world, world_ref("", "pods", NS, "a"), "spec.nodeName");
    assert_true(node[0] == 'n');
    assert_string_equal(text(world, world_ref("", "pods", NS, "b"), "spec.nodeName"), node);
    /* The claim remains while a pod uses it, and the volume until its node has removed the
     * directory. */
    world_delete(world, claim("c"));
    force_delete_pod(world, "a");
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "Bound");
    assert_string_equal(text(world, volume(name), "metadata.deletionTimestamp"), "");
    force_delete_pod(world, "b");
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "-");
    assert_string_equal(text(world, volume(name), "status.phase"), "Released");
    assert_true(text(world, volume(name), "metadata.deletionTimestamp")[0] != '\0');
    world_edit(world, volume(name), report_removed);
    world_settle(world);
    assert_string_equal(text(world, volume(name), "status.phase"), "-");
}

static void retained_volume_outlives_its_claim(void **state)
{
    struct world *world = *state;
    char name[64];
    add_class(world, "Retain");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    add_pod(world, "a", "c");
    world_settle(world);
    (void)snprintf(name, sizeof name, "%s", text(world, claim("c"), "spec.volumeName"));
    force_delete_pod(world, "a");
    world_delete(world, claim("c"));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "-");
    assert_string_equal(text(world, volume(name), "status.phase"), "Released");
    assert_string_equal(text(world, volume(name), "metadata.deletionTimestamp"), "");
    /* A new claim with the same name does not get the old volume. */
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    add_pod(world, "a", "c");
    world_settle(world);
    assert_string_not_equal(text(world, claim("c"), "spec.volumeName"), name);
    assert_string_equal(text(world, volume(name), "status.phase"), "Released");
}

static void static_volumes_are_matched_by_size_and_kept(void **state)
{
    struct world *world = *state;
    add_volume(world, "small", "500Mi", "\"hostPath\":{\"path\":\"/s\"}");
    add_volume(world, "large", "10Gi", "\"hostPath\":{\"path\":\"/l\"}");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(",\"storageClassName\":\"\""));
    add_pod(world, "a", "c");
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "spec.volumeName"), "large");
    force_delete_pod(world, "a");
    world_delete(world, claim("c"));
    world_settle(world);
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(",\"storageClassName\":\"\""));
    add_pod(world, "a", "c");
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "Pending");
    assert_true(world_has_event(world, "persistentvolumeclaim \"c\" has no volume yet"));
    add_volume(
        world, "right", "1Gi",
        "\"persistentVolumeReclaimPolicy\":\"Delete\",\"local\":{\"path\":\"/r\"}," AT("n2"));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "spec.volumeName"), "right");
    assert_string_equal(text(world, world_ref("", "pods", NS, "a"), "spec.nodeName"), "n2");
    force_delete_pod(world, "a");
    world_delete(world, claim("c"));
    world_settle(world);
    /* Not provisioned by tutti. */
    assert_string_equal(text(world, volume("right"), "status.phase"), "Failed");
    assert_string_equal(text(world, volume("large"), "status.phase"), "Released");
    world_delete(world, volume("right"));
    world_settle(world);
    assert_string_equal(text(world, volume("right"), "status.phase"), "-");
}

static void pods_wait_for_missing_claims(void **state)
{
    struct world *world = *state;
    add_pod(world, "a", "c");
    world_settle(world);
    assert_true(
        world_has_event(world, "0/2 nodes are available: persistentvolumeclaim \"c\" not found"));
    add_class(world, "Delete");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "Bound");
}

static void drop_finalizers(struct tt_object *object)
{
    (void)yyjson_mut_obj_remove_key(tt_json_mut_get(object->root, "metadata"), "finalizers");
}

static void volume_is_not_deleted_while_a_pod_uses_it(void **state)
{
    struct world *world = *state;
    char name[64];
    add_class(world, "Delete");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    add_pod(world, "a", "c");
    world_settle(world);
    (void)snprintf(name, sizeof name, "%s", text(world, claim("c"), "spec.volumeName"));
    world_edit(world, claim("c"), drop_finalizers); /* a user forces the deletion */
    world_delete(world, claim("c"));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "status.phase"), "-");
    assert_string_equal(text(world, volume(name), "metadata.deletionTimestamp"), "");
    force_delete_pod(world, "a");
    world_settle(world);
    assert_true(text(world, volume(name), "metadata.deletionTimestamp")[0] != '\0');
}

static void add_own_finalizer(struct tt_object *object)
{
    assert_true(tt_object_add_finalizer(object, TT_STR("example.com/own")));
}

static void pod_created_after_the_claims_removal_does_not_keep_the_volume(void **state)
{
    struct world *world = *state;
    char name[64];
    add_class(world, "Delete");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    world_edit(world, claim("c"), add_own_finalizer);
    add_pod(world, "a", "c");
    world_settle(world);
    (void)snprintf(name, sizeof name, "%s", text(world, claim("c"), "spec.volumeName"));
    force_delete_pod(world, "a");
    world_delete(world, claim("c"));
    world_settle(world);
    assert_string_equal(text(world, volume(name), "status.phase"), "Bound");
    world_edit(world, claim("c"), drop_finalizers);
    world_delete(world, claim("c"));
    assert_string_equal(text(world, claim("c"), "status.phase"), "-");
    world_create(world, "v1", "Pod", NS,
                 "{\"metadata\":{\"name\":\"late\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
                 "\"name\":\"c\",\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\","
                 "\"persistentVolumeClaim\":{\"claimName\":\"c\"}}]}}");
    world_settle(world);
    assert_true(text(world, volume(name), "metadata.deletionTimestamp")[0] != '\0');
}

static void drop_spec(struct tt_object *claim)
{
    (void)yyjson_mut_obj_remove_key(claim->root, "spec");
}

static void set_oversized_selector(struct tt_object *claim)
{
    yyjson_mut_val *selector =
        TT_JSON_BUILD(claim->doc, "{matchExpressions: [{key: %, operator: %, values: []}]}",
                      TT_IN("disk"), TT_IN("In"));
    yyjson_mut_val *first = yyjson_mut_arr_get_first(tt_json_mut_get(selector, "matchExpressions"));
    for (int i = 0; i < 300; i++) {
        assert_true(
            yyjson_mut_arr_add_strcpy(claim->doc, tt_json_mut_get(first, "values"), "some-disk"));
    }
    assert_true(tt_json_set(claim->doc, claim->root, "spec.selector", selector));
}

static void invalid_claim_does_not_block_others(void **state)
{
    static const char *const odd[] = {"a", "b"};
    struct world *world = *state;
    for (size_t i = 0; i < 2; i++) {
        char json[256];
        (void)snprintf(
            json, sizeof json,
            "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
            "\"storageClassName\":\"\",\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}",
            odd[i]);
        world_create(world, "v1", "PersistentVolumeClaim", NS, json);
    }
    world_edit(world, claim("a"), drop_spec);
    world_edit(world, claim("b"), set_oversized_selector);
    add_volume(world, "v", "1Gi", "\"hostPath\":{\"path\":\"/v\"}");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(",\"storageClassName\":\"\""));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "spec.volumeName"), "v");
    assert_true(world_has_event(world, "PersistentVolumeClaim/b Warning ProvisioningFailed"));
}

static void large_claims_do_not_block_other_namespaces(void **state)
{
    struct world *world = *state;
    add_volume(world, "v", "1Gi", "\"hostPath\":{\"path\":\"/v\"}");
    large_create(world, "v1", "PersistentVolumeClaim",
                 world_ref("", "persistentvolumeclaims", "a", ""),
                 "},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"storageClassName\":\"\","
                 "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
                 "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(",\"storageClassName\":\"\""));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "spec.volumeName"), "v");
}

/* The allocation stands in for the large claims of other namespaces. */
static void pass_that_is_low_on_memory_postpones_claims(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_volume_controller_new());
    add_volume(world, "v", "1Gi", "\"hostPath\":{\"path\":\"/v\"}");
    world_settle(world);
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(",\"storageClassName\":\"\""));
    world_observe(world);
    struct tt_pass *pass = world_pass(world);
    assert_non_null(tt_arena_alloc(pass->arena, TT_PASS_ARENA_MAX - 1024));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, TT_STR("*/all"), NULL),
                     TT_OK);
    assert_true(pass->requeue_after_ms > 0);
    tt_pass_free(pass);
    world_free(world);
}

/* Half of the claims are bound, and the other half match no volume. */
static void many_claims_do_not_block_other_namespaces(void **state)
{
    struct world *world = world_new();
    char json[512], name[16];
    (void)state;
    world_add(world, tt_volume_controller_new());
    for (int i = 0; i < 3000; i++) {
        (void)snprintf(
            json, sizeof json,
            "{\"metadata\":{\"name\":\"c%d\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
            "\"resources\":{\"requests\":{\"storage\":\"%dGi\"}}}}",
            i, 2 + i % 2);
        world_create(world, "v1", "PersistentVolumeClaim", "a", json);
        if (i % 2 == 0) {
            (void)snprintf(name, sizeof name, "v%d", i);
            add_volume(world, name, "2Gi", "\"hostPath\":{\"path\":\"/v\"}");
        }
    }
    world_settle(world);
    add_volume(world, "v", "1Gi", "\"hostPath\":{\"path\":\"/v\"}");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "spec.volumeName"), "v");
    /* Memory for each claim or volume would let enough of them fail every pass. */
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, TT_STR("*/all"), NULL),
                     TT_OK);
    assert_in_range(tt_arena_used(pass->arena), 0, 128 << 10);
    tt_pass_free(pass);
    world_free(world);
}

/* No pass is committed, as if the claim in "a" changed during each commit. */
static void conflicts_of_one_namespace_do_not_block_others(void **state)
{
    struct world *world = *state;
    struct tt_controller *controller = tt_volume_controller_new();
    const char *json = "{\"metadata\":{\"name\":\"c\",\"annotations\":{\"" TT_VOLUME_SELECTED_NODE
                       "\":\"n1\"}},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
                       "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}";
    bool is_claim_served = false, is_volume_served = false;
    add_class(world, "Delete");
    add_volume(world, "v", "1Mi", "\"hostPath\":{\"path\":\"/v\"}");
    world_create(world, "v1", "PersistentVolumeClaim", "a", json);
    world_create(world, "v1", "PersistentVolumeClaim", "b", json);
    for (int i = 0; i < 32; i++) {
        TT_AUTO(tt_pass) pass = world_pass(world);
        assert_int_equal(controller->reconcile(controller, pass, TT_STR("all"), NULL), TT_OK);
        if (!tt_pass_has_written(pass, TT_STR("o/core/persistentvolumeclaims/a/c"))) {
            is_claim_served |=
                tt_pass_has_written(pass, TT_STR("o/core/persistentvolumeclaims/b/c"));
            is_volume_served |= tt_pass_has_written(pass, TT_STR("o/core/persistentvolumes//v"));
        }
    }
    tt_controller_free(controller);
    assert_true(is_claim_served);
    assert_true(is_volume_served);
}

static void duplicate_template(struct tt_object *set)
{
    yyjson_mut_val *claims = tt_json_mut_get(set->root, "spec.volumeClaimTemplates");
    assert_true(
        yyjson_mut_arr_append(claims, tt_json_copy(set->doc, yyjson_mut_arr_get_first(claims))));
}

static const char stateful_set[] =
    "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"selector\":{\"matchLabels\":{\"app\":"
    "\"x\"}},\"template\":{\"metadata\":{\"labels\":{\"app\":\"x\"}},\"spec\":{"
    "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"volumeMounts\":[{\"name\":"
    "\"data\",\"mountPath\":\"/d\"}]}],\"volumes\":[{\"name\":\"data\","
    "\"emptyDir\":{}}]}},\"volumeClaimTemplates\":["
    "{\"metadata\":{\"name\":\"data\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
    "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}]}}";

static void a_stateful_set_keeps_its_claims(void **state)
{
    struct world *world = *state;
    char name[64];
    add_class(world, "Delete");
    world_create(world, "apps/v1", "StatefulSet", NS, stateful_set);
    world_settle(world);
    assert_string_equal(text(world, claim("data-s-0"), "status.phase"), "Bound");
    assert_string_equal(text(world, claim("data-s-0"), "metadata.labels.app"), "x");
    (void)snprintf(name, sizeof name, "%s",
                   text(world, world_ref("", "pods", NS, "s-0"), "spec.nodeName"));
    force_delete_pod(world, "s-0");
    world_settle(world);
    assert_string_equal(text(world, world_ref("", "pods", NS, "s-0"), "spec.nodeName"), name);
}

static bool is_valid(struct world *world, struct tt_object_ref ref)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object object;
    struct tt_issues issues;
    tt_issues_init(&issues, pass->arena);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    int r = tt_object_validate(&object, &issues, NULL);
    tt_pass_free(pass);
    return r == TT_OK;
}

/* The API rejects duplicate templates, but a stored object may predate that check. */
static void two_templates_of_one_name_are_one_claim(void **state)
{
    const struct tt_object_ref set = world_ref("apps", "statefulsets", NS, "s");
    struct world *world = *state;
    add_class(world, "Delete");
    world_create(world, "apps/v1", "StatefulSet", NS, stateful_set);
    assert_true(is_valid(world, set));
    world_edit(world, set, duplicate_template);
    assert_false(is_valid(world, set));
    world_settle(world);
    assert_string_equal(text(world, claim("data-s-0"), "status.phase"), "Bound");
}

static void recreated_claim_gets_a_new_volume(void **state)
{
    struct world *world = *state;
    char name[64];
    add_class(world, "Delete");
    world_create(world, "apps/v1", "StatefulSet", NS, stateful_set);
    world_settle(world);
    (void)snprintf(name, sizeof name, "%s", text(world, claim("data-s-0"), "spec.volumeName"));
    world_delete(world, claim("data-s-0"));
    force_delete_pod(world, "s-0");
    world_settle(world);
    world->now_ms += 60000; /* the StatefulSet is requeued */
    world_settle(world);
    assert_string_equal(text(world, claim("data-s-0"), "status.phase"), "Bound");
    assert_string_not_equal(text(world, claim("data-s-0"), "spec.volumeName"), name);
    assert_true(text(world, volume(name), "metadata.deletionTimestamp")[0] != '\0');
}

static void allow_no_claims(struct tt_object *quota)
{
    assert_true(tt_json_set_str(quota->doc, quota->root, "status.used.persistentvolumeclaims",
                                TT_STR("0")));
}

static void claim_rejected_by_quota_is_reported(void **state)
{
    struct world *world = *state;
    add_class(world, "Delete");
    world_create(
        world, "v1", "ResourceQuota", NS,
        "{\"metadata\":{\"name\":\"q\"},\"spec\":{\"hard\":{\"persistentvolumeclaims\":\"0\"}}}");
    world_edit(world, world_ref("", "resourcequotas", NS, "q"), allow_no_claims);
    world_create(world, "apps/v1", "StatefulSet", NS, stateful_set);
    world_settle(world);
    assert_string_equal(text(world, claim("data-s-0"), "status.phase"), "-");
    assert_true(world_has_event(
        world, "StatefulSet/s Warning FailedCreate Error creating claim data-s-0: "));
}

static void no_volume_is_provisioned_on_an_unknown_node(void **state)
{
    struct world *world = *state;
    add_class(world, "Delete");
    world_create(world, "v1", "PersistentVolumeClaim", NS,
                 "{\"metadata\":{\"name\":\"c\",\"annotations\":{\"" TT_VOLUME_SELECTED_NODE
                 "\":\"nowhere\"}},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{"
                 "\"requests\":{\"storage\":\"1Gi\"}}}}");
    world_settle(world);
    assert_string_equal(text(world, claim("c"), "spec.volumeName"), "");
    assert_true(world_has_event(
        world, "PersistentVolumeClaim/c Warning ProvisioningFailed node \"nowhere\""));
}

static void deleted_claims_are_held_only_by_their_own_pods(void **state)
{
    static const char *const spaces[] = {NS, "other", "third"};
    struct world *world = *state;
    struct tt_view view;
    for (size_t i = 0; i < 3; i++) {
        world_create(world, "v1", "PersistentVolumeClaim", spaces[i], CLAIM(""));
        if (i != 1) {
            world_create(
                world, "v1", "Pod", spaces[i],
                "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"nodeName\":\"n1\",\"containers\":[{"
                "\"name\":\"c\","
                "\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{"
                "\"claimName\":\"c\"}}]}}");
        }
        const struct tt_object_ref ref = world_ref("", "persistentvolumeclaims", spaces[i], "c");
        struct tt_pass *pass = world_pass(world);
        assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
        assert_int_equal(tt_pass_delete(pass, &view, -1, NULL), 0);
        world_commit(world, pass);
    }
    world_settle(world);
    for (size_t i = 0; i < 3; i++) {
        assert_string_equal(
            text(world, world_ref("", "persistentvolumeclaims", spaces[i], "c"), "metadata.name"),
            i != 1 ? "c" : "-");
    }
}

static void the_shared_pass_has_a_cpu_account(void **state)
{
    struct world *world = *state;
    assert_true(tt_key_queue_namespace(tt_str_c(world->controllers[0]->watches[0].key)).len > 0);
}

static void released_volumes_of_a_namespace_are_limited(void **state)
{
    struct world *world = *state;
    add_class(world, "Delete");
    for (int i = 0; i < 1000; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("v%d", i);
        add_volume(world, name, "1Gi",
                   "\"hostPath\":{\"path\":\"/v\"},"
                   "\"claimRef\":{\"namespace\":\"" NS "\",\"name\":\"old\",\"uid\":\"1\"}");
    }
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    add_pod(world, "p", "c");
    world_settle(world);
    assert_true(world_has_event(world, "the namespace has 1000 released PersistentVolumes"));
    assert_false(world_has_event(world, "ProvisioningSucceeded"));
    world_delete(world, world_ref("", "persistentvolumes", "", "v0"));
    world_settle(world);
    assert_true(world_has_event(world, "ProvisioningSucceeded"));
}

static void volumes_of_a_tenant_are_limited_by_its_share(void **state)
{
    struct world *world = *state;
    add_class(world, "Delete");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    add_pod(world, "p", "c");
    add_volume(world, "v", "1Gi",
               "\"hostPath\":{\"path\":\"/v\"},"
               "\"claimRef\":{\"namespace\":\"" NS "\",\"name\":\"old\",\"uid\":\"1\"}");
    world_add_tenants(world, NS);
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 15 << 10});
    world_settle(world);
    assert_true(world_has_event(world, "the namespace has too many volumes"));
}

/* Stores `count` volumes that are reserved for the namespace "flood", without admission. */
static void store_reserved(struct world *world, size_t count)
{
    enum { BATCH = 64 };
    const struct tt_value value = {
        .codec = TT_CODEC_JSON,
        .bytes = TT_STR("{\"spec\":{\"claimRef\":{\"namespace\":\"flood\",\"name\":\"old\"}},"
                        "\"status\":{\"phase\":\"Available\"}}")};
    char keys[BATCH][80];
    struct tt_txn_op ops[BATCH];
    while (count > 0) {
        struct tt_txn txn = {.ops = ops, .actor = TT_STR("test")};
        struct tt_bytes *command = NULL;
        struct tt_apply_result result;
        for (size_t i = 0; i < BATCH && count > 0; i++) {
            (void)snprintf(keys[i], sizeof keys[i], "o/core/persistentvolumes//v%zu", count--);
            ops[txn.op_count++] =
                (struct tt_txn_op){.kind = TT_OP_PUT, .key = tt_str_c(keys[i]), .value = value};
        }
        assert_int_equal(tt_txn_encode(&txn, &command, NULL), TT_OK);
        assert_int_equal(tt_store_apply(world->store, ++world->index,
                                        tt_str((const char *)command->ptr, command->size), &result,
                                        NULL),
                         TT_OK);
        tt_bytes_unref(command);
    }
    tt_store_publish(world->store);
}

static void namespace_cannot_fill_the_volume_caches_of_agents(void **state)
{
    static const char claim[] =
        "{\"metadata\":{\"name\":\"c\",\"annotations\":{\"" TT_VOLUME_SELECTED_NODE "\":\"n1\"}},"
        "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
        "\"resources\":{\"requests\":{\"storage\":\"1\"}}}}";
    struct world *world = *state;
    add_class(world, "Delete");
    store_reserved(world, 49152);
    world_create(world, "v1", "PersistentVolumeClaim", "flood", claim);
    world_create(world, "v1", "PersistentVolumeClaim", NS, claim);
    world_run(world);
    assert_true(world_has_event(world, "the namespace has too many volumes"));
    assert_string_equal(
        text(world, world_ref("", "persistentvolumeclaims", "flood", "c"), "status.phase"),
        "Pending");
    assert_string_equal(
        text(world, world_ref("", "persistentvolumeclaims", NS, "c"), "status.phase"), "Bound");
}

#define LARGE_CLAIM_SPEC                                                                           \
    "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"                                               \
    "\"resources\":{\"requests\":{\"storage\":\"3Gi\"}}}"

static void limit_range_bounds_the_claims_of_controllers(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_create(world, "v1", "LimitRange", "shop",
                 "{\"metadata\":{\"name\":\"l\"},\"spec\":{\"limits\":["
                 "{\"type\":\"PersistentVolumeClaim\",\"max\":{\"storage\":\"2Gi\"}}]}}");
    world_create(world, "v1", "Pod", "shop",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i\"}],\"volumes\":[{\"name\":\"v\",\"ephemeral\":{"
                 "\"volumeClaimTemplate\":{" LARGE_CLAIM_SPEC "}}}]}}");
    struct tt_controller *ephemeral = tt_ephemeral_controller_new();
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_controller_reconcile(ephemeral, pass, TT_STR("shop/a"), &err),
                     TT_EFORBIDDEN);
    assert_non_null(strstr(tt_err_cause(&err), "maximum storage usage"));
    tt_pass_free(pass);
    tt_controller_free(ephemeral);
    world_add(world, tt_statefulset_controller_new());
    world_create(world, "apps/v1", "StatefulSet", "shop",
                 "{\"metadata\":{\"name\":\"a\"},\"spec\":{\"serviceName\":\"a\","
                 "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{"
                 "\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i\"}]}},\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"v\"}"
                 "," LARGE_CLAIM_SPEC "}]}}");
    world_run(world);
    assert_true(world_has_event(world, "\"v-a-0\" is forbidden: maximum storage usage"));
    world_free(world);
}

/* Runs the shared pass and reports whether it parsed an object during its scans. */
static bool parses_objects(struct world *world, struct tt_controller *controller)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_err err;
    tt_err_init(&err);
    assert_int_equal(tt_controller_reconcile(controller, pass, TT_STR("*/all"), &err), TT_OK);
    bool has_parsed = pass->peeked != NULL;
    tt_pass_free(pass);
    return has_parsed;
}

static void add_label(struct tt_object *claim)
{
    assert_true(tt_json_set_str(claim->doc, claim->root, "metadata.labels.a", TT_STR("b")));
}

static void only_changed_claims_are_parsed(void **state)
{
    struct world *world = world_new();
    struct tt_controller *controller = tt_volume_controller_new();
    (void)state;
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    assert_true(parses_objects(world, controller));
    assert_false(parses_objects(world, controller));
    world_edit(world, world_ref("", "persistentvolumeclaims", NS, "c"), add_label);
    assert_true(parses_objects(world, controller));
    assert_false(parses_objects(world, controller));
    tt_controller_free(controller);
    world_free(world);
}

static void end_grace_period(struct tt_object *pod)
{
    assert_true(tt_json_set(pod->doc, pod->root, "metadata.deletionGracePeriodSeconds",
                            yyjson_mut_sint(pod->doc, 0)));
}

static void force_deleted_pod_releases_only_its_ephemeral_claim(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref pod = world_ref("", "pods", NS, "p");
    world_create(world, "v1", "PersistentVolumeClaim", NS, CLAIM(""));
    world_create(world, "v1", "PersistentVolumeClaim", NS,
                 "{\"metadata\":{\"name\":\"p-v\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
                 "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}");
    world_create(
        world, "v1", "Pod", NS,
        "{\"metadata\":{\"name\":\"p\",\"finalizers\":[\"foregroundDeletion\"]},\"spec\":{"
        "\"nodeName\":\"n1\",\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],\"volumes\":["
        "{\"name\":\"c\",\"persistentVolumeClaim\":{\"claimName\":\"c\"}},{\"name\":\"v\","
        "\"ephemeral\":{\"volumeClaimTemplate\":{\"spec\":{\"accessModes\":["
        "\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}}}]}}");
    world_settle(world);
    world_delete(world, pod);
    world_delete(world, claim("c"));
    world_delete(world, claim("p-v"));
    world_settle(world);
    assert_string_equal(text(world, claim("p-v"), "metadata.name"), "p-v");
    world_edit(world, pod, end_grace_period);
    world_settle(world);
    assert_string_equal(text(world, claim("p-v"), "metadata.name"), "-");
    assert_string_equal(text(world, claim("c"), "metadata.name"), "c");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(force_deleted_pod_releases_only_its_ephemeral_claim, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(deleted_claims_are_held_only_by_their_own_pods, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_shared_pass_has_a_cpu_account, setup, teardown),
        cmocka_unit_test_setup_teardown(conflicts_of_one_namespace_do_not_block_others, setup,
                                        teardown),
        cmocka_unit_test(only_changed_claims_are_parsed),
        cmocka_unit_test(pass_that_is_low_on_memory_postpones_claims),
        cmocka_unit_test(many_claims_do_not_block_other_namespaces),
        cmocka_unit_test_setup_teardown(no_volume_is_provisioned_on_an_unknown_node, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(large_claims_do_not_block_other_namespaces, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(volume_is_provisioned_on_the_first_pods_node, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(retained_volume_outlives_its_claim, setup, teardown),
        cmocka_unit_test_setup_teardown(static_volumes_are_matched_by_size_and_kept, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(pods_wait_for_missing_claims, setup, teardown),
        cmocka_unit_test_setup_teardown(a_stateful_set_keeps_its_claims, setup, teardown),
        cmocka_unit_test_setup_teardown(two_templates_of_one_name_are_one_claim, setup, teardown),
        cmocka_unit_test_setup_teardown(volume_is_not_deleted_while_a_pod_uses_it, setup, teardown),
        cmocka_unit_test_setup_teardown(claim_rejected_by_quota_is_reported, setup, teardown),
        cmocka_unit_test_setup_teardown(
            pod_created_after_the_claims_removal_does_not_keep_the_volume, setup, teardown),
        cmocka_unit_test_setup_teardown(recreated_claim_gets_a_new_volume, setup, teardown),
        cmocka_unit_test_setup_teardown(invalid_claim_does_not_block_others, setup, teardown),
        cmocka_unit_test_setup_teardown(namespace_cannot_fill_the_volume_caches_of_agents, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(released_volumes_of_a_namespace_are_limited, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(volumes_of_a_tenant_are_limited_by_its_share, setup,
                                        teardown),
        cmocka_unit_test(limit_range_bounds_the_claims_of_controllers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
