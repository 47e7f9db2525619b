/* Tests the IdlePolicy controller on objects, with stored usage summaries and a virtual clock. */
#include "lib/json/build.h"
#include "reconciler/cost/cost.h"
#include "reconciler/cost/idle_decide.h"
#include "tests/unit/reconciler/outcome.h"

enum { IDLE_HOURS = 4, BUSY = 500000000, QUIET = 1000000 };

static struct tt_usage_hour summary(uint64_t hour, uint64_t nanocores)
{
    return (struct tt_usage_hour){.hour = hour,
                                  .covered_s = 3600,
                                  .replica_s = 3600,
                                  .cpu_p95_nanocores = nanocores,
                                  .has_network = true};
}

static void missing_stale_or_absurd_summaries_are_never_idle(void **state)
{
    const struct idle_limits limits = {.hours = 3, .cpu_nanocores = 30000000, .bytes_per_s = 1000};
    struct tt_usage_hour hours[] = {summary(96, BUSY), summary(97, QUIET), summary(98, QUIET),
                                    summary(99, QUIET)};
    (void)state;
    assert_int_equal(idle_classify(hours, 4, 100, &limits), IDLE_UNUSED);
    assert_int_equal(idle_classify(hours, 4, 101, &limits), IDLE_UNUSED);
    assert_int_equal(idle_classify(hours, 4, 102, &limits), IDLE_UNKNOWN);
    assert_int_equal(idle_classify(hours, 4, 50, &limits), IDLE_UNKNOWN);
    assert_int_equal(idle_classify(hours, 3, 100, &limits), IDLE_ACTIVE);
    assert_int_equal(idle_classify(hours + 2, 2, 100, &limits), IDLE_UNKNOWN);
    assert_int_equal(idle_classify(hours, 0, 100, &limits), IDLE_UNKNOWN);
    hours[2].covered_s = 60;
    assert_int_equal(idle_classify(hours, 4, 100, &limits), IDLE_UNKNOWN);
    hours[2] = summary(98, QUIET);
    hours[2].has_network = false;
    assert_int_equal(idle_classify(hours, 4, 100, &limits), IDLE_UNKNOWN);
    hours[3].rx_bytes = 1;
    hours[3].tx_bytes = UINT64_MAX;
    assert_int_equal(idle_classify(hours, 4, 100, &limits), IDLE_ACTIVE);
}

static void store_summary(struct world *world, const char *name, uint64_t nanocores)
{
    const struct tt_workload_ref workload = {
        .ns = TT_STR("dev"), .kind = TT_STR("Deployment"), .name = tt_str_c(name)};
    const struct tt_usage_hour hour = summary(world->now_ms / TT_USAGE_HOUR_MS - 1, nanocores);
    struct tt_pass *pass = world_pass(world);
    const struct tt_item *item = NULL;
    char text[TT_USAGE_ID_SIZE];
    struct tt_str id = tt_usage_row_id(&workload, hour.hour / 24, text);
    TT_AUTO_BUF struct tt_buf row;
    tt_buf_init(&row, 1 << 20);
    assert_int_equal(tt_pass_row(pass, TT_STR(TT_USAGE_TABLE), id, &item, NULL), 0);
    assert_true(tt_usage_row_merge(item != NULL ? item->value.bytes : TT_STR(""), &hour, 1, &row));
    assert_int_equal(tt_pass_put_row(pass, TT_STR(TT_USAGE_TABLE), id, &row, NULL), 0);
    world_commit(world, pass);
}

static struct tt_metric_store *metrics; /* of the current test */

/* Adds a sample of a pod of the Deployment "web" to the unfinished hour. */
static void put_sample(const char *name, const char *uid, uint32_t minutes, uint64_t nanocores)
{
    const struct tt_workload_ref workload = {TT_STR("dev"), TT_STR("Deployment"), TT_STR("web")};
    const struct tt_metrics_target pod = {TT_STR("dev"), tt_str_c(name), tt_str_c(uid)};
    const struct tt_metrics sample = {
        .window_ms = minutes * 60000, .usage.cpu_nanocores = nanocores, .has_network = true};
    tt_metric_store_tick(metrics);
    assert_int_equal(tt_metric_store_register(metrics, &pod, TT_STR("n"), &workload, NULL), 0);
    assert_true(tt_metric_store_put(metrics, &pod, TT_STR("n"), &sample));
}

/* Lets `count` hours pass, in which the Deployment "web" uses `nanocores`, or is unmeasured. */
static void pass_hours(struct world *world, size_t count, uint64_t nanocores)
{
    for (size_t i = 0; i < count; i++) {
        world->now_ms += TT_USAGE_HOUR_MS;
        if (nanocores > 0) {
            store_summary(world, "web", nanocores);
            put_sample("web-1", "uid", 5, nanocores);
        }
        world_settle(world);
    }
}

static struct tt_object_ref web(void)
{
    return world_ref("apps", "deployments", "dev", "web");
}

static bool exists(struct world *world, struct tt_object_ref ref)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return view.item != NULL && !tt_view_is_deleting(&view);
}

static int count_one(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    (void)view, (void)err;
    ++*(size_t *)ctx;
    return TT_OK;
}

static size_t count_of(struct world *world, const char *group, const char *plural)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref prefix = world_ref(group, plural, "dev", "");
    size_t count = 0;
    assert_int_equal(tt_pass_each(pass, &prefix, count_one, &count, NULL), 0);
    return count;
}

/* Returns a field of the first finding, which is valid until the next call. */
static const char *finding(struct world *world, const char *field)
{
    static char text[128];
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref ref = world_ref("cost.tutti.dev", "idlepolicies", "dev", "p");
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    yyjson_val *first = yyjson_arr_get_first(tt_json_get(view.root, "status.findings"));
    snprintf(text, sizeof text, "%.*s", TT_STR_ARG(tt_json_get_str(first, field)));
    return text;
}

static void assert_step(struct world *world, const char *step, size_t bounds, size_t approvals)
{
    assert_string_equal(finding(world, "step"), step);
    assert_int_equal(count_of(world, "cost.tutti.dev", "scalingbounds"), bounds);
    assert_int_equal(count_of(world, "workflow.tutti.dev", "approvals"), approvals);
}

static void set_approved(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.decision", TT_STR("Approved")));
}

static void approve(struct world *world)
{
    world_edit(world,
               world_ref("workflow.tutti.dev", "approvals", "dev", finding(world, "approval")),
               set_approved);
    world_settle(world);
}

static int set_up(void **state)
{
    struct world *world = world_new();
    metrics = tt_metric_store_new(&world->clock);
    world_add(world, tt_idle_controller_new(&(struct tt_domain_env){.metrics = metrics}));
    world_create(world, "apps/v1", "Deployment", "dev",
                 "{\"metadata\":{\"name\":\"web\",\"labels\":{\"owner\":\"ann\"}},\"spec\":{"
                 "\"selector\":{\"matchLabels\":{\"a\":\"b\"}},\"template\":{\"metadata\":{"
                 "\"labels\":{\"a\":\"b\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":"
                 "\"i\"}],\"volumes\":[{\"name\":\"v\",\"persistentVolumeClaim\":{\"claimName\":"
                 "\"used\"}}]}}}}");
    world_create(world, "cost.tutti.dev/v1", "IdlePolicy", "dev",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"selector\":{},\"idleHours\":4,"
                 "\"stopAfter\":\"5h\",\"deleteAfter\":\"6h\"}}");
    *state = world;
    return 0;
}

static int tear_down(void **state)
{
    world_free(*state);
    tt_metric_store_free(metrics);
    return 0;
}

static void an_idle_workload_is_reported_stopped_and_deleted_only_if_approved(void **state)
{
    struct world *world = *state;
    pass_hours(world, IDLE_HOURS - 1, QUIET);
    assert_step(world, "", 0, 0);
    pass_hours(world, 5, QUIET);
    assert_step(world, "Reported", 0, 0);
    assert_true(world_has_event(world, "Deployment/web Warning Unused"));
    assert_string_equal(finding(world, "owner"), "ann");
    pass_hours(world, 1, QUIET);
    assert_step(world, "Stopped", 1, 0);
    pass_hours(world, 100, 0);
    assert_step(world, "AwaitingApproval", 1, 1);
    assert_true(exists(world, web()));
    approve(world);
    pass_hours(world, 1, 0);
    assert_false(exists(world, web()));
    assert_step(world, "", 0, 0);
}

static void restrict_deletions(struct world *world, const char *expression)
{
    TT_AUTO_FREE char *policy =
        tt_xasprintf("{\"metadata\":{\"name\":\"keep\"},\"spec\":{\"matchConstraints\":{"
                     "\"resourceRules\":[{\"apiGroups\":[\"\",\"apps\"],\"apiVersions\":[\"*\"],"
                     "\"resources\":[\"*\"],\"operations\":[\"DELETE\"]}]},"
                     "\"validations\":[{\"expression\":\"%s\"}]}}",
                     expression);
    world_create(world, "admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicy", "", policy);
    world_create(world, "admissionregistration.k8s.io/v1", "ValidatingAdmissionPolicyBinding", "",
                 "{\"metadata\":{\"name\":\"keep\"},\"spec\":{\"policyName\":\"keep\","
                 "\"validationActions\":[\"Deny\"]}}");
}

static void an_admission_policy_prevents_an_approved_deletion(void **state)
{
    struct world *world = *state;
    pass_hours(world, IDLE_HOURS + 5, QUIET);
    pass_hours(world, 10, 0);
    restrict_deletions(world, "false");
    world_edit(world,
               world_ref("workflow.tutti.dev", "approvals", "dev", finding(world, "approval")),
               set_approved);
    world_reconcile_with_policies(world, 0, "dev/p");
    world_reconcile_with_policies(world, 0, "dev/p");
    assert_true(exists(world, web()));
    assert_string_equal(finding(world, "step"), "Deleting");
}

static void a_gap_in_the_metrics_prevents_the_stop_and_load_ends_the_finding(void **state)
{
    struct world *world = *state;
    pass_hours(world, IDLE_HOURS, QUIET);
    pass_hours(world, 50, 0);
    assert_step(world, "Reported", 0, 0);
    pass_hours(world, 1, BUSY);
    assert_step(world, "", 0, 0);
}

static void a_stop_requires_low_current_usage(void **state)
{
    static const struct {
        uint32_t minutes, age_ms;
        uint64_t nanocores;
    } samples[] = {{30, 0, BUSY}, {1, 0, QUIET}, {30, 180000, QUIET}};
    struct world *world = *state;
    world->now_ms += TT_USAGE_HOUR_MS - world->now_ms % TT_USAGE_HOUR_MS;
    pass_hours(world, IDLE_HOURS + 4, QUIET);
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
        world->now_ms += TT_USAGE_HOUR_MS;
        store_summary(world, "web", QUIET);
        put_sample("web-1", "uid", samples[i].minutes, samples[i].nanocores);
        world->now_ms += samples[i].age_ms;
        world_settle(world);
        assert_step(world, "Reported", 0, 0);
        assert_non_null(strstr(finding(world, "message"), "current usage"));
    }
    world->now_ms += TT_USAGE_HOUR_MS;
    put_sample("web-1", "uid", 5, QUIET);
    world_settle(world);
    assert_step(world, "Reported", 0, 0); /* the previous hour is not stored */
    store_summary(world, "web", QUIET);
    pass_hours(world, 1, QUIET);
    assert_step(world, "Stopped", 1, 0);
}

static void set_ready(struct tt_object *pod)
{
    assert_true(tt_json_set(
        pod->doc, pod->root, "status.conditions",
        TT_JSON_BUILD(pod->doc, "[{type: %, status: %}]", TT_IN("Ready"), TT_IN("True"))));
}

static char *uid_of(struct world *world, struct tt_object_ref ref)
{
    TT_AUTO(tt_pass) pass = world_pass(world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    return tt_str_xdup(tt_view_uid(&view));
}

#define OWNED_BY(kind)                                                                             \
    "\"ownerReferences\":[{\"apiVersion\":\"apps/v1\",\"kind\":\"" kind                            \
    "\",\"name\":\"web\",\"uid\":\"%s\",\"controller\":true}]"
#define POD_SPEC "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}"

/* Creates a ReplicaSet of the Deployment with the pods web-1 to web-3, which are not ready. */
static void create_pods(struct world *world)
{
    TT_AUTO_FREE char *deployment_uid = uid_of(world, web());
    TT_AUTO_FREE char *set = tt_xasprintf(
        "{\"metadata\":{\"name\":\"web\"," OWNED_BY(
            "Deployment") "},\"spec\":{\"selector\":{\"matchLabels\":{\"a\":\"b\"}},"
                          "\"template\":{\"metadata\":{\"labels\":{\"a\":\"b\"}}," POD_SPEC "}}}",
        deployment_uid);
    world_create(world, "apps/v1", "ReplicaSet", "dev", set);
    TT_AUTO_FREE char *set_uid = uid_of(world, world_ref("apps", "replicasets", "dev", "web"));
    for (int i = 1; i <= 3; i++) {
        TT_AUTO_FREE char *pod = tt_xasprintf(
            "{\"metadata\":{\"name\":\"web-%d\"," OWNED_BY("ReplicaSet") "}," POD_SPEC "}", i,
            set_uid);
        world_create(world, "v1", "Pod", "dev", pod);
    }
}

/* Only web-2 is ready. web-1 always has samples, and web-3 never has. */
static void a_stop_requires_samples_of_all_ready_replicas(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref ready = world_ref("", "pods", "dev", "web-2");
    create_pods(world);
    world_edit(world, ready, set_ready);
    TT_AUTO_FREE char *uid = uid_of(world, ready);
    pass_hours(world, IDLE_HOURS + 6, QUIET);
    assert_step(world, "Reported", 0, 0);
    world->now_ms += TT_USAGE_HOUR_MS;
    store_summary(world, "web", QUIET);
    put_sample("web-1", "uid", 5, QUIET);
    put_sample("web-2", uid, 5, QUIET);
    world_settle(world);
    assert_step(world, "Stopped", 1, 0);
}

static void set_two_ready(struct tt_object *object)
{
    const int64_t count = 2;
    assert_true(tt_json_set(
        object->doc, object->root, "status",
        TT_JSON_BUILD(object->doc, "{replicas: %, readyReplicas: %}", TT_IN(count), TT_IN(count))));
}

static void a_stop_requires_that_the_summary_covers_all_ready_replicas(void **state)
{
    struct world *world = *state;
    world_edit(world, web(), set_two_ready);
    pass_hours(world, IDLE_HOURS + 6, QUIET);
    assert_step(world, "Reported", 0, 0);
}

static void select_aws(struct tt_object *policy)
{
    assert_true(tt_json_set_str(policy->doc, policy->root, "spec.stopAfter", TT_STR("30m")));
    assert_true(tt_json_set(
        policy->doc, policy->root, "spec.aws",
        TT_JSON_BUILD(policy->doc, "{region: %, credentialsSecretRef: {name: %}, tags: {a: %}}",
                      TT_IN("eu-central-1"), TT_IN("aws"), TT_IN("b"))));
}

static void an_instance_is_measured_again_before_its_stop(void **state)
{
    const struct tt_object_ref ref = world_ref("cost.tutti.dev", "idlepolicies", "dev", "p");
    const char *result = "{\"resources\":[{\"kind\":\"EC2Instance\",\"id\":\"i-1\","
                         "\"state\":\"running\",\"activity\":\"Idle\"}]}";
    struct world *world = *state;
    world_edit(world, ref, select_aws);
    world_settle(world);
    world_end_effect(world, ref, "scan", TT_OK, result);
    world->now_ms += 31 * 60000;
    world_settle(world);
    assert_step(world, "Reported", 0, 0);
    world_end_effect(world, ref, "scan", TT_OK, result);
    assert_step(world, "Stopped", 0, 0);
}

static void set_woken(struct tt_object *object)
{
    assert_true(tt_json_set(object->doc, object->root, "status.scaling.bounds",
                            TT_JSON_BUILD(object->doc, "[{source: %, max: %, overruled: true}]",
                                          TT_IN("Idle"), TT_IN(0))));
}

static void waking_a_workload_cancels_its_approved_deletion(void **state)
{
    struct world *world = *state;
    pass_hours(world, IDLE_HOURS + 5, QUIET);
    pass_hours(world, 6, 0);
    assert_step(world, "AwaitingApproval", 1, 1);
    world_edit(world, web(), set_woken);
    approve(world);
    assert_step(world, "", 0, 0);
    assert_true(exists(world, web()));
}

static void set_bound(struct tt_object *object)
{
    assert_true(tt_json_set_str(object->doc, object->root, "status.phase", TT_STR("Bound")));
}

static void create_claim(struct world *world, const char *name)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"accessModes\":["
                     "\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}",
                     name);
    world_create(world, "v1", "PersistentVolumeClaim", "dev", json);
    world_edit(world, world_ref("", "persistentvolumeclaims", "dev", name), set_bound);
}

static void a_claim_is_orphaned_only_if_no_template_names_it(void **state)
{
    struct world *world = *state;
    world_create(world, "apps/v1", "StatefulSet", "dev",
                 "{\"metadata\":{\"name\":\"db\"},\"spec\":{\"replicas\":0,\"selector\":{"
                 "\"matchLabels\":{\"a\":\"c\"}},\"template\":{\"metadata\":{\"labels\":{\"a\":"
                 "\"c\"}},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}},"
                 "\"volumeClaimTemplates\":[{\"metadata\":{\"name\":\"data\"},\"spec\":{"
                 "\"accessModes\":[\"ReadWriteOnce\"],\"resources\":{\"requests\":{\"storage\":"
                 "\"1Gi\"}}}}]}}");
    create_claim(world, "used");
    create_claim(world, "data-db-0");
    create_claim(world, "data-db-10");
    pass_hours(world, 1, 0);
    assert_step(world, "", 0, 0);
    create_claim(world, "left");
    pass_hours(world, 7, 0);
    assert_step(world, "AwaitingApproval", 0, 1);
    assert_string_equal(finding(world, "name"), "left");
    approve(world);
    assert_false(exists(world, world_ref("", "persistentvolumeclaims", "dev", "left")));
}

static void set_address(struct tt_object *server)
{
    assert_true(tt_json_set_str(server->doc, server->root, "status.address", TT_STR("10.0.0.1")));
}

static void a_pass_does_not_scan_again_for_each_candidate(void **state)
{
    enum { COUNT = 20, LARGE_SIZE = 100000 };
    struct world *world = *state;
    TT_AUTO_FREE char *metadata = tt_xasprintf(
        "\"metadata\":{\"name\":\"large\",\"annotations\":{\"a\":\"%0*d\"}}", LARGE_SIZE, 0);
    TT_AUTO_FREE char *node = tt_xasprintf("{%s}", metadata);
    TT_AUTO_FREE char *pod =
        tt_xasprintf("{%s,\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}", metadata);
    world_create(world, "v1", "Pod", "dev", pod);
    world_create(world, "v1", "Node", "", node);
    for (int i = 0; i < COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("n%d", i);
        TT_AUTO_FREE char *server =
            tt_xasprintf("{\"metadata\":{\"name\":\"%s\"},\"spec\":{\"provider\":\"lab\"}}", name);
        create_claim(world, name);
        world_create(world, "infra.tutti.dev/v1", "Server", "dev", server);
        world_edit(world, world_ref("infra.tutti.dev", "servers", "dev", name), set_address);
    }
    TT_AUTO(tt_pass) pass = world_pass_for(world, 0, TT_STR("dev/p"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    assert_in_range(pass->scanned_size, 2 * LARGE_SIZE, 3 * LARGE_SIZE);
}

static int approve_one(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    (void)err;
    world_edit(ctx, view->ref, set_approved);
    return TT_OK;
}

static void costly_denials_do_not_block_later_findings(void **state)
{
    enum { DENIED_COUNT = 12 };
    struct world *world = *state;
    for (int i = 0; i < DENIED_COUNT; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("denied-%d", i);
        create_claim(world, name);
    }
    create_claim(world, "permitted");
    pass_hours(world, 7, 0);
    create_claim(world, "recent");
    pass_hours(world, 1, 0);
    restrict_deletions(world, "[[0,1,2,3,4,5,6,7,8,9,10,11]].all(l, l.all(a, l.all(b, l.all(c, "
                              "l.all(d, a + b >= 0))))) && request.name == 'permitted'");
    TT_AUTO(tt_pass) pass = world_pass(world);
    const struct tt_object_ref approvals = world_ref("workflow.tutti.dev", "approvals", "dev", "");
    assert_int_equal(tt_pass_each(pass, &approvals, approve_one, world, NULL), 0);
    world->now_ms += 7 * (uint64_t)TT_USAGE_HOUR_MS;
    for (int i = 0; i < DENIED_COUNT; i++) {
        world_reconcile_with_policies(world, 0, "dev/p");
    }
    assert_false(exists(world, world_ref("", "persistentvolumeclaims", "dev", "permitted")));
    assert_step(world, "Deleting", 0, DENIED_COUNT + 1); /* "recent" has its Approval */
}

#define WORLD_TEST(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(missing_stale_or_absurd_summaries_are_never_idle),
        WORLD_TEST(an_idle_workload_is_reported_stopped_and_deleted_only_if_approved),
        WORLD_TEST(a_gap_in_the_metrics_prevents_the_stop_and_load_ends_the_finding),
        WORLD_TEST(an_admission_policy_prevents_an_approved_deletion),
        WORLD_TEST(a_stop_requires_low_current_usage),
        WORLD_TEST(a_stop_requires_samples_of_all_ready_replicas),
        WORLD_TEST(a_stop_requires_that_the_summary_covers_all_ready_replicas),
        WORLD_TEST(an_instance_is_measured_again_before_its_stop),
        WORLD_TEST(waking_a_workload_cancels_its_approved_deletion),
        WORLD_TEST(a_claim_is_orphaned_only_if_no_template_names_it),
        WORLD_TEST(a_pass_does_not_scan_again_for_each_candidate),
        WORLD_TEST(costly_denials_do_not_block_later_findings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
