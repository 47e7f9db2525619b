/* DaemonSets, StatefulSets and PodDisruptionBudgets as their users see them; the test plays the
 * nodes. */
#include "tests/unit/reconciler/settle.h"

#include "api/admission/object.h"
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

/* Budgets are looked at a moment after their pods. */
static void calm(struct world *world)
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

/* What there is of pods, by name. */
struct census {
    struct tt_pass *pass;       /* makes those that wait run; NULL: only looks */
    size_t count, ready, newer; /* not being deleted; of these ready, and with the image i:2 */
    char names[512];            /* of those that are not being deleted, in order */
};

static int visit(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    static const char ready[] = "[{\"type\":\"Ready\",\"status\":\"True\",\"lastTransitionTime\":"
                                "\"2023-11-14T22:13:20Z\"}]";
    struct census *census = ctx;
    struct tt_object object;
    yyjson_mut_doc *doc;
    (void)err;
    if (tt_view_is_deleting(pod)) {
        return census->pass != NULL ? tt_pass_remove(census->pass, pod, NULL) : 0;
    }
    yyjson_val *container = yyjson_arr_get_first(tt_json_get(pod->root, "spec.containers"));
    size_t size = strlen(census->names);
    (void)snprintf(census->names + size, sizeof census->names - size, " %.*s",
                   TT_STR_ARG(pod->ref.name));
    census->count++;
    census->ready += tt_str_eq_c(tt_view_str(pod, "status.phase"), "Running");
    census->newer += tt_str_eq_c(tt_json_get_str(container, "image"), "i:2");
    if (census->pass == NULL || !tt_str_eq_c(tt_view_str(pod, "status.phase"), "Pending")) {
        return 0;
    }
    assert_int_equal(tt_pass_edit(census->pass, pod, &object, NULL), 0);
    assert_int_equal(tt_json_parse(census->pass->arena, TT_STR(ready), TT_JSON_DUPLICATES_REJECT,
                                   NULL, &doc, NULL),
                     0);
    assert_true(tt_json_set(object.doc, object.root, "status.conditions",
                            tt_json_copy(object.doc, yyjson_mut_doc_get_root(doc))));
    assert_true(tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Running")));
    if (tt_view_str(pod, "spec.nodeName").len == 0) { /* a node has to end it */
        assert_true(tt_json_set_str(object.doc, object.root, "spec.nodeName", TT_STR("n")));
    }
    return tt_pass_replace(census->pass, pod, &object, NULL);
}

static struct census look(struct world *world)
{
    struct census census = {.pass = NULL};
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &pods, visit, &census, NULL), 0);
    tt_pass_free(pass);
    return census;
}

/* The nodes start and end pods. */
static void run_nodes(struct world *world)
{
    struct census census = {.pass = world_pass(world)};
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    assert_int_equal(tt_pass_each(census.pass, &pods, visit, &census, NULL), 0);
    world_commit(world, census.pass);
    calm(world);
}

static void set_image(struct tt_object *set, const char *image)
{
    yyjson_mut_val *container =
        yyjson_mut_arr_get_first(tt_json_mut_get(set->root, "spec.template.spec.containers"));
    assert_true(tt_json_put_str(set->doc, container, TT_STR("image"), tt_str_c(image)));
}

static void make_newer(struct tt_object *set)
{
    set_image(set, "i:2");
}

static void make_older(struct tt_object *set)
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

static void a_daemon_set_has_a_pod_on_each_node_that_is_meant(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "daemonsets", NS, "d");
    add_node(world, "n1", "");
    add_node(world, "n2", "\"unschedulable\":true");
    add_node(world, "n3", "\"taints\":[{\"key\":\"own\",\"effect\":\"NoSchedule\"}]");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{" TEMPLATE "}}");
    calm(world);
    run_nodes(world);
    assert_int_equal(look(world).ready, 2);
    add_node(world, "n4", "");
    calm(world);
    run_nodes(world);
    assert_int_equal(look(world).ready, 3);
    world_edit(world, ref, make_newer);
    for (int i = 0; i < 10 && look(world).newer < 3; i++) {
        calm(world);
        assert_true(look(world).ready >= 2); /* one at a time */
        run_nodes(world);
    }
    run_nodes(world);
    assert_int_equal(look(world).newer, 3);
    assert_int_equal(revisions(world), 2);
    world_edit(world, ref, make_older);
    calm(world);
    assert_int_equal(revisions(world), 2); /* the first one is the newest again */
    world_delete(world, world_ref("", "nodes", "", "n4"));
    for (int i = 0; i < 6; i++) {
        calm(world);
        run_nodes(world);
    }
    assert_int_equal(look(world).count, 2);
    assert_int_equal(look(world).newer, 0);
}

static void sets_of_one_name_and_template_have_revisions_of_their_own(void **state)
{
    struct world *world = *state;
    add_node(world, "n1", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{" TEMPLATE "}}");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"x\"},\"spec\":{" TEMPLATE "}}");
    calm(world);
    assert_int_equal(revisions(world), 2);
    assert_int_equal(look(world).count, 2);
}

static void allow_one(struct tt_object *quota)
{
    assert_true(tt_json_set_str(quota->doc, quota->root, "status.used.pods", TT_STR("0")));
}

static void a_daemon_set_has_the_pods_that_a_quota_has_room_for(void **state)
{
    struct world *world = *state;
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    world_create(world, "v1", "ResourceQuota", NS,
                 "{\"metadata\":{\"name\":\"few\"},\"spec\":{\"hard\":{\"pods\":\"1\"}}}");
    world_edit(world, world_ref("", "resourcequotas", NS, "few"), allow_one);
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{" TEMPLATE "}}");
    calm(world);
    assert_int_equal(look(world).count, 1);
    world_delete(world, world_ref("", "resourcequotas", NS, "few"));
    world->now_ms += 5000;
    calm(world);
    assert_int_equal(look(world).count, 2);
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
    calm(world);
    for (size_t i = 0; i < 4; i++) {
        assert_string_equal(look(world).names, steps[i]);
        run_nodes(world);
    }
    world_edit(world, ref, make_newer);
    calm(world);
    assert_string_equal(look(world).names, " s-0 s-1"); /* the last one goes first */
    for (int i = 0; i < 8; i++) {
        run_nodes(world);
        assert_true(look(world).count >= 2);
    }
    assert_int_equal(look(world).newer, 2); /* s-0 lies below the partition */
    world_delete(world, world_ref("", "pods", NS, "s-0"));
    calm(world);
    assert_string_equal(look(world).names, " s-1 s-2"); /* never two of one name */
    run_nodes(world);
    run_nodes(world);
    assert_int_equal(look(world).newer, 2); /* the new one is of the old template */
    world_edit(world, ref, shrink);
    calm(world);
    assert_string_equal(look(world).names, " s-0 s-1");
    run_nodes(world);
    run_nodes(world);
    assert_string_equal(look(world).names, " s-0");
}

static void a_daemon_set_may_have_new_pods_beside_old_ones(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "daemonsets", NS, "d");
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    add_node(world, "n3", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxSurge\":1,\"maxUnavailable\":0}}," TEMPLATE "}}");
    calm(world);
    run_nodes(world);
    world_edit(world, ref, make_newer);
    calm(world);
    assert_int_equal(look(world).count, 4); /* one node has two */
    for (int i = 0; i < 12; i++) {
        assert_true(look(world).ready >= 3); /* no node is without one */
        assert_true(look(world).count <= 4);
        run_nodes(world);
    }
    assert_int_equal(look(world).newer, 3);
    assert_int_equal(look(world).count, 3);
}

/* As a node says that has no room for a second pod, or not its port twice. */
static int refuse(void *ctx, const struct tt_view *pod, struct tt_err *err)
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

static void a_refused_pod_beside_an_old_one_is_tried_again_after_a_rest(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    add_node(world, "n1", "");
    add_node(world, "n2", "");
    world_create(world, "apps/v1", "DaemonSet", NS,
                 "{\"metadata\":{\"name\":\"d\"},\"spec\":{\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxSurge\":1,\"maxUnavailable\":0}}," TEMPLATE "}}");
    calm(world);
    run_nodes(world);
    world_edit(world, world_ref("apps", "daemonsets", NS, "d"), make_newer);
    calm(world);
    for (int i = 0; i < 4; i++) {
        struct tt_pass *pass = world_pass(world);
        assert_int_equal(tt_pass_each(pass, &pods, refuse, pass, NULL), 0);
        world_commit(world, pass);
        calm(world);
        assert_int_equal(look(world).count, 3); /* the refused one is one of them */
        assert_int_equal(look(world).ready, 2);
    }
    world->now_ms += 5000;
    for (int i = 0; i < 6; i++) {
        calm(world);
        assert_true(look(world).ready >= 2); /* no node is without one */
        run_nodes(world);
    }
    assert_int_equal(look(world).newer, 2);
    assert_int_equal(look(world).count, 2);
}

/* Five pods, of which two may be missing. */
static void start_five(struct world *world)
{
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":5,"
                 "\"podManagementPolicy\":\"Parallel\",\"updateStrategy\":{\"rollingUpdate\":{"
                 "\"maxUnavailable\":\"40%\"}}," TEMPLATE "}}");
    calm(world);
    run_nodes(world);
}

static void a_stateful_set_may_renew_some_at_a_time(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    start_five(world);
    world_edit(world, ref, make_newer);
    calm(world);
    assert_string_equal(look(world).names, " s-0 s-1 s-2");
    for (int i = 0; i < 12; i++) {
        run_nodes(world);
        assert_true(look(world).count >= 3);
    }
    assert_int_equal(look(world).newer, 5);
}

static void pods_that_are_missing_anyway_count_when_some_are_renewed(void **state)
{
    struct world *world = *state;
    start_five(world);
    world_delete(world, world_ref("", "pods", NS, "s-0"));
    world_delete(world, world_ref("", "pods", NS, "s-1"));
    world_edit(world, world_ref("apps", "statefulsets", NS, "s"), make_newer);
    calm(world);
    assert_string_equal(look(world).names, " s-2 s-3 s-4"); /* two are ending */
    for (int i = 0; i < 12; i++) {
        run_nodes(world);
        assert_true(look(world).ready >= 3);
    }
    assert_int_equal(look(world).newer, 5);
}

static void fall_ill(struct tt_object *pod)
{
    assert_true(tt_json_remove_path(pod->root, "status.conditions"));
}

static void of_too_many_that_are_not_well_one_is_renewed(void **state)
{
    struct world *world = *state;
    start_five(world);
    world_edit(world, world_ref("", "pods", NS, "s-0"), fall_ill);
    world_edit(world, world_ref("", "pods", NS, "s-1"), fall_ill);
    world_edit(world, world_ref("apps", "statefulsets", NS, "s"), make_newer);
    calm(world);
    assert_string_equal(look(world).names, " s-0 s-2 s-3 s-4"); /* those that are well stay */
    for (int i = 0; i < 12; i++) {
        run_nodes(world);
    }
    assert_int_equal(look(world).newer, 5);
}

/* Whose a claim is: "set", "pod" or "". */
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

static void claims_go_with_whom_the_set_says(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":2,"
                 "\"podManagementPolicy\":\"Parallel\",\"persistentVolumeClaimRetentionPolicy\":{"
                 "\"whenDeleted\":\"Delete\",\"whenScaled\":\"Delete\"}," CLAIMS TEMPLATE "}}");
    calm(world);
    run_nodes(world);
    assert_string_equal(owner_of(world, "data-s-0"), "set");
    assert_string_equal(owner_of(world, "data-s-1"), "set");
    world_edit(world, ref, shrink);
    calm(world);
    assert_string_equal(owner_of(world, "data-s-0"), "set");
    assert_string_equal(owner_of(world, "data-s-1"), "pod"); /* its pod is ending */
    world_edit(world, ref, grow);
    calm(world);
    assert_string_equal(owner_of(world, "data-s-1"), "set"); /* the next pod finds it */
    world_edit(world, ref, retain_all);
    calm(world);
    assert_string_equal(owner_of(world, "data-s-0"), "");
    assert_string_equal(owner_of(world, "data-s-1"), "");
}

static void claims_of_pods_that_a_set_never_had_stay(void **state)
{
    static const char claim[] =
        "{\"metadata\":{\"name\":\"data-s-%d\"},\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
        "\"resources\":{\"requests\":{\"storage\":\"1Mi\"}}}}";
    struct world *world = *state;
    char json[256];
    for (int number = 0; number < 3; number++) { /* a former set of this name retained them */
        (void)snprintf(json, sizeof json, claim, number);
        world_create(world, "v1", "PersistentVolumeClaim", NS, json);
    }
    world_create(world, "v1", "Pod", NS, /* somebody's own */
                 "{\"metadata\":{\"name\":\"s-2\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                 "\"image\":\"i:1\"}]}}");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":1,"
                 "\"persistentVolumeClaimRetentionPolicy\":{\"whenDeleted\":\"Delete\","
                 "\"whenScaled\":\"Delete\"}," CLAIMS TEMPLATE "}}");
    calm(world);
    assert_string_equal(owner_of(world, "data-s-0"), "set");
    assert_string_equal(owner_of(world, "data-s-1"), "");
    assert_string_equal(owner_of(world, "data-s-2"), "");
}

static void a_claim_whose_pod_went_can_still_be_retained(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    world_create(world, "apps/v1", "StatefulSet", NS,
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\",\"replicas\":2,"
                 "\"podManagementPolicy\":\"Parallel\",\"persistentVolumeClaimRetentionPolicy\":{"
                 "\"whenDeleted\":\"Delete\"}," CLAIMS TEMPLATE "}}");
    calm(world);
    run_nodes(world);
    world_edit(world, ref, shrink);
    calm(world);
    run_nodes(world);
    assert_string_equal(look(world).names, " s-0");
    assert_string_equal(owner_of(world, "data-s-1"), "set");
    world_edit(world, ref, retain_all);
    calm(world);
    assert_string_equal(owner_of(world, "data-s-1"), "");
}

static void let_go(struct tt_object *object)
{
    assert_true(tt_json_remove_path(object->root, "metadata.ownerReferences"));
}

/* As after `kubectl delete --cascade=orphan` and `kubectl apply`. */
static void a_set_takes_over_what_one_of_its_name_left(void **state)
{
    static const char set[] =
        "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"serviceName\":\"s\"," TEMPLATE "}}";
    struct world *world = *state;
    const struct tt_object_ref ref = world_ref("apps", "statefulsets", NS, "s");
    char name[64];
    struct tt_view view;
    world_create(world, "apps/v1", "StatefulSet", NS, set);
    calm(world);
    run_nodes(world);
    struct tt_pass *pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    (void)snprintf(name, sizeof name, "%.*s",
                   TT_STR_ARG(tt_view_str(&view, "status.updateRevision")));
    tt_pass_free(pass);
    world_delete(world, ref);
    world_edit(world, world_ref("", "pods", NS, "s-0"), let_go);
    world_edit(world, world_ref("apps", "controllerrevisions", NS, name), let_go);
    world_create(world, "apps/v1", "StatefulSet", NS, set);
    calm(world);
    assert_int_equal(revisions(world), 1);
    assert_int_equal(look(world).ready, 1); /* the same pod */
    world_edit(world, ref, make_newer);
    for (int i = 0; i < 4; i++) {
        calm(world);
        run_nodes(world);
    }
    assert_int_equal(look(world).newer, 1);
}

/* Evicts a pod as the API does; what refuses it lies in err. */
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
        assert_int_equal(admission.extra_op_count, 1); /* the budget */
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

static void a_budget_lets_only_so_many_go(void **state)
{
    struct world *world = *state;
    struct tt_err err;
    world_create(world, "apps/v1", "ReplicaSet", NS,
                 "{\"metadata\":{\"name\":\"r\"},\"spec\":{\"replicas\":3," TEMPLATE "}}");
    world_create(
        world, "policy/v1", "PodDisruptionBudget", NS,
        "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"maxUnavailable\":\"34%\",\"selector\":{"
        "\"matchLabels\":{\"app\":\"x\"}}}}");
    calm(world);
    run_nodes(world);
    struct census census = look(world);
    assert_int_equal(census.ready, 3);
    struct tt_str names = tt_str_c(census.names + 1);
    struct tt_str first;
    struct tt_str second;
    assert_true(tt_str_cut(&names, ' ', &first) && tt_str_cut(&names, ' ', &second));
    assert_int_equal(evict(world, first, &err), 0); /* 34 % of three, rounded up: two */
    assert_int_equal(evict(world, second, &err), 0);
    assert_int_equal(evict(world, names, &err), TT_EBUSY);
    assert_non_null(strstr(tt_err_cause(&err), "would violate the pod's disruption budget"));
    calm(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_daemon_set_has_a_pod_on_each_node_that_is_meant, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(sets_of_one_name_and_template_have_revisions_of_their_own,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_daemon_set_may_have_new_pods_beside_old_ones, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_refused_pod_beside_an_old_one_is_tried_again_after_a_rest,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(a_stateful_set_may_renew_some_at_a_time, setup, teardown),
        cmocka_unit_test_setup_teardown(pods_that_are_missing_anyway_count_when_some_are_renewed,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(of_too_many_that_are_not_well_one_is_renewed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(claims_go_with_whom_the_set_says, setup, teardown),
        cmocka_unit_test_setup_teardown(claims_of_pods_that_a_set_never_had_stay, setup, teardown),
        cmocka_unit_test_setup_teardown(a_claim_whose_pod_went_can_still_be_retained, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_daemon_set_has_the_pods_that_a_quota_has_room_for, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_stateful_set_starts_and_ends_in_order, setup, teardown),
        cmocka_unit_test_setup_teardown(a_set_takes_over_what_one_of_its_name_left, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(a_budget_lets_only_so_many_go, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
