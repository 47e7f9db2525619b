/* Tests the user-visible behaviour of DaemonSets, StatefulSets and PodDisruptionBudgets. The test
 * acts as the nodes. */
#include "tests/unit/reconciler/settle.h"

#include "api/admission/object.h"
#include "lib/json/build.h"
#include "reconciler/containers/containers.h"

#define NS "default"
#define TEMPLATE                                                                                   \
    "\"selector\":{\"matchLabels\":{\"app\":\"x\"}},\"template\":{\"metadata\":{\"labels\":{"      \
    "\"app\":\"x\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}]}}"

#define CLAIMS                                                                                     \
    "\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"data\"},\"spec\":{\"accessModes\":["      \
    "\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":\"1Mi\"}}}}],"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_daemonset_controller_new());
    world_add(world, tt_statefulset_controller_new());
    world_add(world, tt_replicaset_controller_new());
    world_add(world, tt_disruption_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Settles the world, including budgets, which are reconciled shortly after their pods change. */
static void settle_all(struct world *world)
{
    world_run(world);
    world->now_ms += 100;
    world_settle(world);
}

static void add_node(struct world *world, const char *name, const char *spec)
{
    char json[256];
    (void)snprintf(json, sizeof json, "{\"metadata\":{\"name\":\"%s\"},\"spec\":{%s}}", name, spec);
    world_create(world, "v1", "Node", "", json);
}

/* A summary of the existing pods. */
struct pod_tally {
    struct tt_pass *pass; /* starts pending pods; NULL: only counts */
    /* Pods that are not being deleted; of those, the ready ones and those with the image i:2. */
    size_t count, ready, newer;
    char names[512]; /* pods that are not being deleted, in order */
};

static int visit(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    static const char ready[] = "[{\"type\":\"Ready\",\"status\":\"True\",\"lastTransitionTime\":"
                                "\"2023-11-14T22:13:20Z\"}]";
    struct pod_tally *tally = ctx;
    struct tt_object object;
    yyjson_mut_doc *doc;
    (void)err;
    if (tt_view_is_deleting(pod)) {
        return tally->pass != NULL ? tt_pass_remove(tally->pass, pod, NULL) : 0;
    }
    yyjson_val *container = yyjson_arr_get_first(tt_json_get(pod->root, "spec.containers"));
    size_t size = strlen(tally->names);
    (void)snprintf(tally->names + size, sizeof tally->names - size, " %.*s",
                   TT_STR_ARG(pod->ref.name));
    tally->count++;
    tally->ready += tt_str_eq_c(tt_view_str(pod, "status.phase"), "Running");
    tally->newer += tt_str_eq_c(tt_json_get_str(container, "image"), "i:2");
    if (tally->pass == NULL || !tt_str_eq_c(tt_view_str(pod, "status.phase"), "Pending")) {
        return 0;
    }
    assert_int_equal(tt_pass_edit(tally->pass, pod, &object, NULL), 0);
    assert_int_equal(tt_json_parse(tally->pass->arena, TT_STR(ready), TT_JSON_DUPLICATES_REJECT,
                                   NULL, &doc, NULL),
                     0);
    assert_true(tt_json_set(object.doc, object.root, "status.conditions",
                            tt_json_copy(object.doc, yyjson_mut_doc_get_root(doc))));
    assert_true(tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Running")));
    if (tt_view_str(pod, "spec.nodeName").len == 0) { /* bound pods terminate gracefully */
        assert_true(tt_json_set_str(object.doc, object.root, "spec.nodeName", TT_STR("n")));
    }
    return tt_pass_replace(tally->pass, pod, &object, NULL);
}

static struct pod_tally tally_pods(struct world *world)
{
    struct pod_tally tally = {.pass = NULL};
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &pods, visit, &tally, NULL), 0);
    tt_pass_free(pass);
    return tally;
}

/* Acts as the nodes: starts pending pods and removes deleted ones. */
static void run_nodes(struct world *world)
{
    struct pod_tally tally = {.pass = world_pass(world)};
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    assert_int_equal(tt_pass_each(tally.pass, &pods, visit, &tally, NULL), 0);
    world_commit(world, tally.pass);
    settle_all(world);
}

static void set_image(struct tt_object *set, const char *image)
{
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(set->root, "spec.template.spec.containers"));
    assert_true(tt_json_put_str(set->doc, container, TT_STR("image"), tt_str_c(image)));
}

static void set_new_image(struct tt_object *set)
{
    set_image(set, "i:2");
}

static void set_old_image(struct tt_object *set)
{
    set_image(set, "i:1");
}

static size_t revisions(struct world *world)
{
    struct tt_version *version = tt_store_version(world->store);
    size_t count = (size_t)tt_version_count_range(version, TT_STR("o/apps/controllerrevisions/"),
                                                  TT_STR("o/apps/controllerrevisions0"));
    tt_version_unref(version);
    return count;
}

static void daemon_set_has_a_pod_on_each_eligible_node(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "daemonsets", NS, "d");
    add_node(world, "n1", "");
    add_node(world, "n2", "\"unschedulable\":true");
    add_node(world, "n3", "\"taints\":[{\"key\":\"own\",\"effect\":\"NoSchedule\"}]");
    world_create(world, "v1", "Node", "",
                 "{\"metadata\":{\"name\":\"theirs\","
                 "\"labels\":{\"tutti.dev/dedicated-namespace\":\"shop\"}}}");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{" TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
    assert_int_equal(tally_pods(world).ready, 2);
    add_node(world, "n4", "");
    settle_all(world);
    run_nodes(world);
    assert_int_equal(tally_pods(world).ready, 3);
    world_edit(world, ref, set_new_image);
    for (int i = 0; i < 10 && tally_pods(world).newer < 3; i++) {
        settle_all(world);
        assert_true(tally_pods(world).ready >= 2); /* one at a time */
        run_nodes(world);
    }
    run_nodes(world);
    assert_int_equal(tally_pods(world).newer, 3);
    assert_int_equal(revisions(world), 2);
    world_edit(world, ref, set_old_image);
    settle_all(world);
    assert_int_equal(revisions(world), 2); /* the first revision is reused */
    world_delete(world, world_ref("", "nodes", "", "n4"));
    for (int i = 0; i < 6; i++) {
        settle_all(world);
        run_nodes(world);
    }
    assert_int_equal(tally_pods(world).count, 2);
    assert_int_equal(tally_pods(world).newer, 0);
}

static void sets_of_one_name_and_template_have_revisions_of_their_own(void **state)
{
    struct world *world = *state;
    add_node(world, "n1", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{" TEMPLATE "}}");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{" TEMPLATE "}}");
    settle_all(world);
    assert_int_equal(revisions(world), 2);
    assert_int_equal(tally_pods(world).count, 2);
}

static void revision_without_data_is_ignored(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "x");
    struct tt_view set;
    char json[512];
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{" TEMPLATE "}}");
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &set, NULL), TT_OK);
    (void)snprintf(
        json, sizeof json,
        "{\"metadata\":{\"name\":\"r\",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\","
        "\"kind\":\"StatefulSet\",\"name\":\"x\",\"uid\":\"%.*s\",\"controller\":true}]},"
        "\"data\":{\"a\":1},\"revision\":1}",
        TT_STR_ARG(tt_view_uid(&set)));
    world_create(world, "apps/v1", "ControllerRevision", NS, json);
    settle_all(world);
    assert_int_equal(tally_pods(world).count, 1);
}

static void allow_one(struct tt_object *quota)
{
    assert_true(tt_json_set_str(quota->doc, quota->root, "status.used.pods", TT_STR("0")));
}

static void daemon_set_creates_as_many_pods_as_quota_allows(void **state)
{
    struct world *world = *state;
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"few\"},\"spec\":{\"hard\":{\"pods\":\"1\"}}}");
    world_edit(world, world_ref("", "resourcequotas", NS, "few"), allow_one);
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{" TEMPLATE "}}");
    settle_all(world);
    assert_int_equal(tally_pods(world).count, 1);
    world_delete(world, world_ref("", "resourcequotas", NS, "few"));
    world->now_ms += 5000;
    settle_all(world);
    assert_int_equal(tally_pods(world).count, 2);
}

static void shrink(struct tt_object *set)
{
    assert_true(tt_json_set(set->doc, set->root, "spec.replicas", yyjson_mut_sint(set->doc, 1)));
}

static void a_stateful_set_starts_and_ends_in_order(void **state)
{
    static const char *const steps[] = {" s-0", " s-0 s-1", " s-0 s-1 s-2", " s-0 s-1 s-2"};
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":3,"
                 "\"updateStrategy\":{\"rollingUpdate\":{\"partition\":1}}," TEMPLATE "}}");
    settle_all(world);
    for (size_t i = 0; i < 4; i++) {
        assert_string_equal(tally_pods(world).names, steps[i]);
        run_nodes(world);
    }
    world_edit(world, ref, set_new_image);
    settle_all(world);
    /* The highest ordinal is deleted first. */
    assert_string_equal(tally_pods(world).names, " s-0 s-1");
    for (int i = 0; i < 8; i++) {
        run_nodes(world);
        assert_true(tally_pods(world).count >= 2);
    }
    assert_int_equal(tally_pods(world).newer, 2); /* s-0 is below the partition */
    world_delete(world, world_ref("", "pods", NS, "s-0"));
    settle_all(world);
    /* Not recreated until it is removed. */
    assert_string_equal(tally_pods(world).names, " s-1 s-2");
    run_nodes(world);
    run_nodes(world);
    assert_int_equal(tally_pods(world).newer, 2); /* s-0 is recreated from the old template */
    world_edit(world, ref, shrink);
    settle_all(world);
    assert_string_equal(tally_pods(world).names, " s-0 s-1");
    run_nodes(world);
    run_nodes(world);
    assert_string_equal(tally_pods(world).names, " s-0");
}

static void daemon_set_honors_max_surge(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "daemonsets", NS, "d");
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    add_node(world, "n3", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxSurge\":1,\"maxUnavailable\":0}}," TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
    world_edit(world, ref, set_new_image);
    settle_all(world);
    assert_int_equal(tally_pods(world).count, 4); /* one node has two */
    for (int i = 0; i < 12; i++) {
        assert_true(tally_pods(world).ready >= 3); /* every node has a ready pod */
        assert_true(tally_pods(world).count <= 4);
        run_nodes(world);
    }
    assert_int_equal(tally_pods(world).newer, 3);
    assert_int_equal(tally_pods(world).count, 3);
}

/* Fails a pending pod, as a node does that lacks the resources or the host port for a second
 * pod. */
static int reject_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_object object;
    (void)err;
    if (!tt_str_eq_c(tt_view_str(pod, "status.phase"), "Pending")) {
        return 0;
    }
    assert_int_equal(tt_pass_edit(ctx, pod, &object, NULL), 0);
    assert_true(tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Failed")));
    return tt_pass_replace(ctx, pod, &object, NULL);
}

static void rejected_surge_pod_is_retried_after_backoff(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxSurge\":1,\"maxUnavailable\":0}}," TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
    world_edit(world, world_ref("apps", "daemonsets", NS, "d"), set_new_image);
    settle_all(world);
    for (int i = 0; i < 4; i++) {
        struct tt_pass *pass = world_pass(world);
        assert_int_equal(tt_pass_each(pass, &pods, reject_pod, pass, NULL), 0);
        world_commit(world, pass);
        settle_all(world);
        assert_int_equal(tally_pods(world).count, 3); /* including the rejected pod */
        assert_int_equal(tally_pods(world).ready, 2);
    }
    world->now_ms += 5000;
    for (int i = 0; i < 6; i++) {
        settle_all(world);
        assert_true(tally_pods(world).ready >= 2); /* every node has a ready pod */
        run_nodes(world);
    }
    assert_int_equal(tally_pods(world).newer, 2);
    assert_int_equal(tally_pods(world).count, 2);
}

/* Starts a StatefulSet of five pods, of which two may be unavailable. */
static void start_five(struct world *world)
{
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":5,"
                 "\"podManagementPolicy\":\"Parallel\",\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxUnavailable\":\"40%\"}}," TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
}

static void stateful_set_honors_max_unavailable(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    start_five(world);
    world_edit(world, ref, set_new_image);
    settle_all(world);
    assert_string_equal(tally_pods(world).names, " s-0 s-1 s-2");
    for (int i = 0; i < 12; i++) {
        run_nodes(world);
        assert_true(tally_pods(world).count >= 3);
    }
    assert_int_equal(tally_pods(world).newer, 5);
}

static void missing_pods_count_toward_max_unavailable(void **state)
{
    struct world *world = *state;
    start_five(world);
    world_delete(world, world_ref("", "pods", NS, "s-0"));
    world_delete(world, world_ref("", "pods", NS, "s-1"));
    world_edit(world, world_ref("apps", "statefulsets", NS, "s"), set_new_image);
    settle_all(world);
    assert_string_equal(tally_pods(world).names, " s-2 s-3 s-4"); /* two are terminating */
    for (int i = 0; i < 12; i++) {
        run_nodes(world);
        assert_true(tally_pods(world).ready >= 3);
    }
    assert_int_equal(tally_pods(world).newer, 5);
}

static void set_not_ready(struct tt_object *pod)
{
    assert_true(tt_json_remove_path(pod->root, "status.conditions"));
}

static void one_unready_pod_is_updated_at_max_unavailable(void **state)
{
    struct world *world = *state;
    start_five(world);
    world_edit(world, world_ref("", "pods", NS, "s-0"), set_not_ready);
    world_edit(world, world_ref("", "pods", NS, "s-1"), set_not_ready);
    world_edit(world, world_ref("apps", "statefulsets", NS, "s"), set_new_image);
    settle_all(world);
    /* The healthy pods are kept. */
    assert_string_equal(tally_pods(world).names, " s-0 s-2 s-3 s-4");
    for (int i = 0; i < 12; i++) {
        run_nodes(world);
    }
    assert_int_equal(tally_pods(world).newer, 5);
}

/* Returns the claim's owner: "set", "pod" or "". */
static const char *owner_of(struct world *world, const char *claim)
{
    struct tt_pass *pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("", "persistentvolumeclaims", NS, claim);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    yyjson_val *owners = tt_json_get(view.root, "metadata.ownerReferences");
    struct tt_str kind = tt_json_get_str(yyjson_arr_get_first(owners), "kind");
    const char *found = tt_str_eq_c(kind, "StatefulSet") ? "set"
                        : tt_str_eq_c(kind, "Pod")       ? "pod"
                                                         : "";
    assert_int_equal(yyjson_arr_size(owners), found[0] != '\0' ? 1 : 0);
    tt_pass_free(pass);
    return found;
}

static void retain_all(struct tt_object *set)
{
    assert_true(tt_json_remove_path(set->root, "spec.persistentVolumeClaimRetentionPolicy"));
}

static void grow(struct tt_object *set)
{
    assert_true(tt_json_set(set->doc, set->root, "spec.replicas", yyjson_mut_sint(set->doc, 2)));
}

static void claim_owners_follow_the_retention_policy(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":2,"
                 "\"podManagementPolicy\":\"Parallel\",\"persistentVolumeClaimRetentionPolicy\":{"
                 "\"whenDeleted\":\"Delete\",\"whenScaled\":\"Delete\"}," CLAIMS TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
    assert_string_equal(owner_of(world, "data-s-0"), "set");
    assert_string_equal(owner_of(world, "data-s-1"), "set");
    world_edit(world, ref, shrink);
    settle_all(world);
    assert_string_equal(owner_of(world, "data-s-0"), "set");
    assert_string_equal(owner_of(world, "data-s-1"), "pod"); /* its pod is terminating */
    world_edit(world, ref, grow);
    settle_all(world);
    assert_string_equal(owner_of(world, "data-s-1"), "set"); /* kept for the next pod */
    world_edit(world, ref, retain_all);
    settle_all(world);
    assert_string_equal(owner_of(world, "data-s-0"), "");
    assert_string_equal(owner_of(world, "data-s-1"), "");
}

static void claims_of_foreign_ordinals_are_not_adopted(void **state)
{
    static const char claim[] =
        "{\"metadata\":{\"name\":\"data-s-%d\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
        "\"resources\":{\"requests\":{\"storage\":\"1Mi\"}}}}";
    struct world *world = *state;
    char json[256];
    for (int number = 0; number < 3; number++) { /* retained by an earlier set of this name */
        (void)snprintf(json, sizeof json, claim, number);
        world_create(world, "v1", "PersistentVolumeClaim", NS, json);
    }
    world_create(world, "v1", "Pod", NS, /* not owned by the set */
                 "{\"metadata\":{\"name\":\"s-2\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i:1\"}]}}");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":1,"
                 "\"persistentVolumeClaimRetentionPolicy\":{\"whenDeleted\":\"Delete\","
                 "\"whenScaled\":\"Delete\"}," CLAIMS TEMPLATE "}}");
    settle_all(world);
    assert_string_equal(owner_of(world, "data-s-0"), "set");
    assert_string_equal(owner_of(world, "data-s-1"), "");
    assert_string_equal(owner_of(world, "data-s-2"), "");
}

static void only_names_of_templates_identify_claims(void **state)
{
    static const char *const names[] = {"a-s-s-0", "a-s-0",   "s-0", "a-s-t-0",
                                        "a-sxs-0", "a-s-s-x", "0"};
    struct world *world = *state;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
            "\"resources\":{\"requests\":{\"storage\":\"1Mi\"}}}}",
            names[i]);
        world_create(world, "v1", "PersistentVolumeClaim", NS, json);
    }
    world_create(
        world, "apps/v1", "StatefulSet", NS,
        "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\","
        "\"persistentVolumeClaimRetentionPolicy\":{\"whenDeleted\":\"Delete\"},"
        "\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"a-s\"},\"spec\":{\"accessModes\":["
        "\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":\"1Mi\"}}}}]," TEMPLATE "}}");
    settle_all(world);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_string_equal(owner_of(world, names[i]), i == 0 ? "set" : "");
    }
}

static void claim_of_a_deleted_pod_can_still_be_retained(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":2,"
                 "\"podManagementPolicy\":\"Parallel\",\"persistentVolumeClaimRetentionPolicy\":{"
                 "\"whenDeleted\":\"Delete\"}," CLAIMS TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
    world_edit(world, ref, shrink);
    settle_all(world);
    run_nodes(world);
    assert_string_equal(tally_pods(world).names, " s-0");
    assert_string_equal(owner_of(world, "data-s-1"), "set");
    world_edit(world, ref, retain_all);
    settle_all(world);
    assert_string_equal(owner_of(world, "data-s-1"), "");
}

static void remove_owners(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.ownerReferences"));
}

/* Simulates `kubectl delete --cascade=orphan` followed by `kubectl apply`. */
static void recreated_set_adopts_orphans(void **state)
{
    static const char set[] =
        "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\"," TEMPLATE "}}";
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    char name[64];
    struct tt_view view;
    world_create(world, "apps/v1", "StatefulSet", NS, set);
    settle_all(world);
    run_nodes(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(name, sizeof name, "%.*s",
                   TT_STR_ARG(tt_view_str(&view, "status.updateRevision")));
    tt_pass_free(pass);
    world_delete(world, ref);
    world_edit(world, world_ref("", "pods", NS, "s-0"), remove_owners);
    world_edit(world, world_ref("apps", "controllerrevisions", NS, name), remove_owners);
    world_create(world, "apps/v1", "StatefulSet", NS, set);
    settle_all(world);
    assert_int_equal(revisions(world), 1);
    assert_int_equal(tally_pods(world).ready, 1); /* the same pod */
    world_edit(world, ref, set_new_image);
    for (int i = 0; i < 4; i++) {
        settle_all(world);
        run_nodes(world);
    }
    assert_int_equal(tally_pods(world).newer, 1);
}

/* Evicts a pod as the API does. On rejection, `err` holds the reason. */
static int evict(struct world *world, struct tt_str name, struct tt_err *err)
{
    struct tt_pass *pass = world_pass(world);
    struct tt_issues causes;
    const struct tt_object_ref ref = {.resource = TT_STR("pods"), .ns = TT_STR(NS), .name = name};
    struct tt_view view;
    struct tt_object pod;
    tt_err_init(err);
    tt_issues_init(&causes, pass->arena);
    struct tt_admission admission = {.version = pass->version,
                                     .arena = pass->arena,
                                     .kinds = pass->kinds,
                                     .causes = &causes,
                                     .now_ms = pass->now_ms};
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &pod, NULL), 0);
    int r = tt_admit_eviction(&admission, &pod, err);
    if (r == TT_OK) {
        assert_int_equal(admission.extra_op_count, 1); /* the budget update */
        memcpy(pass->side_writes, admission.extra_ops, sizeof pass->side_writes);
        pass->side_write_count = admission.extra_op_count;
        assert_int_equal(tt_pass_delete(pass, &view, -1, NULL), 0);
        world_commit(world, pass);
        return r;
    }
    assert_int_equal(causes.items[0].kind, TT_ISSUE_DISRUPTION);
    tt_pass_free(pass);
    return r;
}

static void budget_limits_evictions(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    world_create(world, "apps/v1", "ReplicaSet", NS,
                 "{\"metadata\":{\"name\":\"r\"},\"spec\":{\"replicas\":3," TEMPLATE "}}");
    world_create(
        world, "policy/v1", "PodDisruptionBudget", NS,
        "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"maxUnavailable\":\"34%\",\"selector\":{"
        "\"matchLabels\":{\"app\":\"x\"}}}}");
    settle_all(world);
    run_nodes(world);
    struct pod_tally tally = tally_pods(world);
    assert_int_equal(tally.ready, 3);
    struct tt_str names = tt_str_c(tally.names + 1);
    struct tt_str first;
    struct tt_str second;
    assert_true(tt_str_cut(&names, ' ', &first) && tt_str_cut(&names, ' ', &second));
    assert_int_equal(evict(world, first, &err), 0); /* 34% of three rounds up to two */
    assert_int_equal(evict(world, second, &err), 0);
    assert_int_equal(evict(world, names, &err), TT_EBUSY);
    assert_non_null(strstr(tt_err_cause(&err), "would violate the pod's disruption budget"));
    settle_all(world);
}

static int64_t budget_expected_pods(struct world *world)
{
    const struct tt_object_ref ref = {TT_STR("policy"), TT_STR("poddisruptionbudgets"), TT_STR(NS),
                                      TT_STR("b")};
    struct tt_pass *pass = world_pass(world);
    struct tt_view budget;
    assert_int_equal(tt_pass_get(pass, &ref, &budget, NULL), 0);
    int64_t count = tt_view_i64(&budget, "status.expectedPods", 0);
    tt_pass_free(pass);
    return count;
}

/* The Deployment is in a rollout, and its new ReplicaSet cannot create the third pod. */
static void budget_expects_the_replicas_of_a_deployment(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    struct tt_view deployment;
    const struct tt_object_ref ref = {TT_STR("apps"), TT_STR("deployments"), TT_STR(NS),
                                      TT_STR("d")};
    world_create(world, "apps/v1", "Deployment", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"replicas\":3," TEMPLATE "}}");
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &deployment, NULL), 0);
    TT_AUTO_FREE char *uid = tt_str_xdup(tt_view_uid(&deployment));
    tt_pass_free(pass);
    for (int i = 0; i < 2; i++) {
        TT_AUTO_FREE char *set = tt_xasprintf(
            "{\"metadata\":{\"name\":\"r%d\",\"ownerReferences\":[{\"apiVersion\":\"apps/v1\","
            "\"kind\":\"Deployment\",\"name\":\"d\",\"uid\":\"%s\",\"controller\":true}]},"
            "\"spec\":{\"replicas\":1," TEMPLATE "}}",
            i, uid);
        world_create(world, "apps/v1", "ReplicaSet", NS, set);
    }
    world_create(world, "policy/v1", "PodDisruptionBudget", NS,
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"maxUnavailable\":1,\"selector\":{}}}");
    settle_all(world);
    run_nodes(world);
    struct pod_tally tally = tally_pods(world);
    struct tt_str names = tt_str_c(tally.names + 1), first;
    assert_int_equal(tally.ready, 2);
    assert_true(tt_str_cut(&names, ' ', &first));
    assert_int_equal(evict(world, first, &err), TT_EBUSY);
    assert_int_equal(budget_expected_pods(world), 3);
}

static void failed_daemon_pod_from_the_future_is_replaced(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    add_node(world, "n1", "");
    world->wall_offset_ms = WORLD_YEAR_MS;
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{" TEMPLATE "}}");
    settle_all(world);
    world->wall_offset_ms = 0;
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &pods, reject_pod, pass, NULL), 0);
    world_commit(world, pass);
    for (int i = 0; i < 3; i++) {
        settle_all(world);
        run_nodes(world);
    }
    assert_int_equal(tally_pods(world).ready, 1);
}

static void add_many_tolerations(struct tt_object *set)
{
    yyjson_mut_val *list = yyjson_mut_arr(set->doc);
    for (int i = 0; i < 513; i++) {
        assert_true(
            yyjson_mut_obj_add_str(set->doc, yyjson_mut_arr_add_obj(set->doc, list), "key", "k"));
    }
    assert_true(tt_json_set(set->doc, set->root, "spec.template.spec.tolerations", list));
}

static void daemon_set_with_too_many_constraints_is_left_unchanged(void **state)
{
    struct world *world = *state;
    add_node(world, "n1", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{" TEMPLATE "}}");
    settle_all(world);
    world_edit(world, world_ref("apps", "daemonsets", NS, "d"), add_many_tolerations);
    add_node(world, "n2", "");
    settle_all(world);
    assert_true(world_has_event(world, "DaemonSet/d Warning FailedPlacement"));
    assert_int_equal(tally_pods(world).count, 1);
}

static void add_taint(struct tt_object *node)
{
    assert_true(tt_json_set(
        node->doc, node->root, "spec.taints",
        TT_JSON_BUILD(node->doc, "[{key: %, effect: %}]", TT_IN("k"), TT_IN("NoSchedule"))));
}

static void make_taint_evict(struct tt_object *node)
{
    yyjson_mut_val *taint = yyjson_mut_arr_get_first(tt_json_mut_get(node->root, "spec.taints"));
    assert_true(tt_json_set_str(node->doc, taint, "effect", TT_STR("NoExecute")));
}

static void no_schedule_taint_keeps_a_daemon_pod(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "daemonsets", NS, "d");
    struct tt_view set;
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxSurge\":2,\"maxUnavailable\":0}}," TEMPLATE "}}");
    settle_all(world);
    run_nodes(world);
    world_edit(world, world_ref("", "nodes", "", "n1"), add_taint);
    world_edit(world, ref, set_new_image);
    settle_all(world);
    run_nodes(world);
    run_nodes(world);
    assert_int_equal(tally_pods(world).ready, 2);
    assert_int_equal(tally_pods(world).newer, 1);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &set, NULL), TT_OK);
    assert_int_equal(tt_view_i64(&set, "status.desiredNumberScheduled", 0), 1);
    assert_int_equal(tt_view_i64(&set, "status.numberAvailable", 0), 1);
    assert_int_equal(tt_view_i64(&set, "status.numberMisscheduled", 0), 1);
    world_edit(world, world_ref("", "nodes", "", "n1"), make_taint_evict);
    settle_all(world);
    assert_int_equal(tally_pods(world).count, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(failed_daemon_pod_from_the_future_is_replaced, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(daemon_set_has_a_pod_on_each_eligible_node, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(sets_of_one_name_and_template_have_revisions_of_their_own,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(daemon_set_honors_max_surge, setup, teardown),
        cmocka_unit_test_setup_teardown(rejected_surge_pod_is_retried_after_backoff, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(stateful_set_honors_max_unavailable, setup, teardown),
        cmocka_unit_test_setup_teardown(missing_pods_count_toward_max_unavailable, setup, teardown),
        cmocka_unit_test_setup_teardown(one_unready_pod_is_updated_at_max_unavailable, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(claim_owners_follow_the_retention_policy, setup, teardown),
        cmocka_unit_test_setup_teardown(claims_of_foreign_ordinals_are_not_adopted, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(only_names_of_templates_identify_claims, setup, teardown),
        cmocka_unit_test_setup_teardown(claim_of_a_deleted_pod_can_still_be_retained, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(daemon_set_creates_as_many_pods_as_quota_allows, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_stateful_set_starts_and_ends_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(recreated_set_adopts_orphans, setup, teardown),
        cmocka_unit_test_setup_teardown(revision_without_data_is_ignored, setup, teardown),
        cmocka_unit_test_setup_teardown(budget_limits_evictions, setup, teardown),
        cmocka_unit_test_setup_teardown(budget_expects_the_replicas_of_a_deployment, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(daemon_set_with_too_many_constraints_is_left_unchanged,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(no_schedule_taint_keeps_a_daemon_pod, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
