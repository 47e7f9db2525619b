/* Tests how workload controllers handle writes that admission policies deny or mutate, and pods
 * that nodes reject. The test acts as the nodes. */
#include "tests/unit/reconciler/settle.h"

#include "api/admission/review.h"
#include "reconciler/containers/containers.h"

#define NS        "default"
#define ADMISSION "admissionregistration.k8s.io"
#define POD_SPEC  "'containers':[{'name':'c','image':'i:1'}]"
#define TEMPLATE                                                                                   \
    "'selector':{'matchLabels':{'app':'x'}},"                                                      \
    "'template':{'metadata':{'labels':{'app':'x'}},'spec':{" POD_SPEC "}}"
#define JOB_TEMPLATE "'template':{'spec':{'restartPolicy':'Never'," POD_SPEC "}}"
#define SPEC(fields) "{'metadata':{'name':'x'},'spec':{" fields "}}"

static int setup(void **state)
{
    struct world *world = world_new();
    world_add(world, tt_deployment_controller_new());
    world_add(world, tt_replicaset_controller_new());
    world_add(world, tt_statefulset_controller_new());
    world_add(world, tt_daemonset_controller_new());
    world_add(world, tt_job_controller_new());
    world_add(world, tt_cronjob_controller_new());
    *state = world;
    return 0;
}

static int teardown(void **state)
{
    world_free(*state);
    return 0;
}

/* Runs one pass like world_step, but with the stored policies. Returns false if no key is due. */
static bool step(struct world *world, size_t i)
{
    struct tt_webhooks webhooks = {0};
    struct tt_reviews reviews = {0};
    struct tt_str key;
    world_observe(world);
    if (!tt_key_queue_take(world->queues[i], world->now_ms, &key)) {
        return false;
    }
    struct tt_pass *pass = world_pass_for(world, i, key);
    assert_int_equal(tt_webhooks_refresh(&webhooks, pass->version, NULL), 0);
    tt_reviews_begin(&reviews, &webhooks);
    pass->reviews = &reviews;
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_controller_reconcile(world->controllers[i], pass, key, &err);
    assert_true(r == TT_OK || (r == TT_EBUSY && pass->write_count > 0));
    if (r == TT_EBUSY || pass->requeue_after_ms > 0) {
        uint64_t due_ms = world->now_ms + (r == TT_EBUSY ? 0 : pass->requeue_after_ms);
        assert_true(tt_key_queue_add_at(world->queues[i], key, due_ms));
    }
    world_commit(world, pass);
    tt_key_queue_done(world->queues[i], key, TT_KEY_DONE, world->now_ms);
    tt_reviews_fini(&reviews);
    tt_webhooks_fini(&webhooks);
    assert_true(++world->passes < WORLD_PASSES_MAX);
    return true;
}

/* Runs the controllers for `seconds` of virtual time. */
static void run(struct world *world, int seconds)
{
    for (int second = 0; second < seconds; second++, world->now_ms += 1000) {
        for (bool is_busy = true; is_busy;) {
            is_busy = false;
            for (size_t i = 0; i < world->controller_count; i++) {
                is_busy |= step(world, i);
            }
        }
    }
}

/* Returns a copy of `text` with double quotes in place of single quotes. */
static char *json_of(const char *text)
{
    char *json = tt_xasprintf("%s", text);
    for (char *at = json; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return json;
}

static void create(struct world *world, const char *version, const char *kind, const char *ns,
                   const char *text)
{
    TT_AUTO_FREE char *json = json_of(text);
    world_create(world, version, kind, ns, json);
}

static void set_field(struct world *world, struct tt_object_ref ref, const char *path,
                      const char *text)
{
    TT_AUTO_FREE char *json = json_of(text);
    struct tt_pass *pass = world_pass(world);
    struct tt_view view;
    struct tt_object object;
    yyjson_mut_doc *doc;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_int_equal(tt_pass_edit(pass, &view, &object, NULL), 0);
    assert_int_equal(
        tt_json_parse(pass->arena, tt_str_c(json), TT_JSON_DUPLICATES_REJECT, NULL, &doc, NULL), 0);
    assert_true(tt_json_set(object.doc, object.root, path,
                            tt_json_copy(object.doc, yyjson_mut_doc_get_root(doc))));
    enum tt_object_part part = strncmp(path, "status", 6) == 0 ? TT_PART_STATUS : TT_PART_MAIN;
    assert_int_equal(tt_pass_update(pass, &view, &object, part, NULL), 0);
    world_commit(world, pass);
}

static void enforce(struct world *world, const char *operation, const char *resource,
                    const char *expression)
{
    TT_AUTO_FREE char *policy = tt_xasprintf(
        SPEC("'matchConstraints':{'resourceRules':[{'apiGroups':['*'],'apiVersions':['*'],"
             "'operations':['%s'],'resources':['%s']}]},'validations':[{'expression':'%s'}]"),
        operation, resource, expression);
    create(world, ADMISSION "/v1", "ValidatingAdmissionPolicy", "", policy);
    create(world, ADMISSION "/v1", "ValidatingAdmissionPolicyBinding", "",
           SPEC("'policyName':'x','validationActions':['Deny']"));
}

/* Creates a policy that replaces the value at `pointer` in new objects. */
static void mutate(struct world *world, const char *resource, const char *op, const char *pointer)
{
    TT_AUTO_FREE char *policy = tt_xasprintf(
        SPEC("'matchConstraints':{'resourceRules':[{'apiGroups':['*'],'apiVersions':['*'],"
             "'operations':['CREATE'],'resources':['%s']}]},'reinvocationPolicy':'Never',"
             "'mutations':[{'patchType':'JSONPatch','jsonPatch':{'expression':"
             "'[JSONPatch{op: \\'%s\\', path: \\'%s\\', value: \\'other\\'}]'}}]"),
        resource, op, pointer);
    create(world, ADMISSION "/v1", "MutatingAdmissionPolicy", "", policy);
    create(world, ADMISSION "/v1", "MutatingAdmissionPolicyBinding", "", SPEC("'policyName':'x'"));
}

/* Removes the policy's binding, and runs the controllers until they have noticed. */
static void lift(struct world *world)
{
    world_delete(world, world_ref(ADMISSION, "validatingadmissionpolicybindings", "", "x"));
    run(world, 11);
}

struct tally {
    const char *needle;
    size_t count;
};

static int count_one(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct tally *tally = ctx;
    (void)err;
    tally->count += !tt_view_is_deleting(view) &&
                    tt_str_find_str(view->item->value.bytes, tt_str_c(tally->needle)) >= 0;
    return TT_OK;
}

/* Returns the number of objects that are not being deleted and whose JSON contains `needle`. */
static size_t count(struct world *world, const char *group, const char *resource,
                    const char *needle)
{
    TT_AUTO_FREE char *json = json_of(needle);
    struct tally tally = {.needle = json};
    const struct tt_object_ref all = world_ref(group, resource, NS, "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_each(pass, &all, count_one, &tally, NULL), 0);
    return tally.count;
}

static size_t pods(struct world *world)
{
    return count(world, "", "pods", "'spec'");
}

static int collect_name(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    (void)err;
    tt_buf_printf(ctx, "%.*s%c", TT_STR_ARG(view->ref.name), 0);
    return TT_OK;
}

static void set_pod_statuses(struct world *world, const char *status)
{
    const struct tt_object_ref all = world_ref("", "pods", NS, "");
    TT_AUTO(tt_pass) pass = world_pass(world);
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, 1 << 16);
    assert_int_equal(tt_pass_each(pass, &all, collect_name, &names, NULL), 0);
    for (size_t at = 0; at < names.len; at += strlen(names.ptr + at) + 1) {
        set_field(world, world_ref("", "pods", NS, names.ptr + at), "status", status);
    }
    run(world, 1);
}

static void start_pods(struct world *world)
{
    set_pod_statuses(world, "{'phase':'Running','conditions':[{'type':'Ready','status':'True',"
                            "'lastTransitionTime':'2023-11-14T22:13:20Z'}]}");
}

/* Fails all pods once per second. */
static void fail_pods(struct world *world, int seconds)
{
    for (int i = 0; i < seconds; i++) {
        set_pod_statuses(world, "{'phase':'Failed'}");
    }
}

static size_t count_events(struct world *world, const char *text)
{
    size_t found = 0;
    struct tt_str rest = tt_buf_view(&world->events);
    for (ptrdiff_t at; (at = tt_str_find_str(rest, tt_str_c(text))) >= 0; found++) {
        rest = tt_str_skip(rest, (size_t)at + 1);
    }
    return found;
}

static void set_image(struct world *world, const char *resource)
{
    set_field(world, world_ref("apps", resource, NS, "x"), "spec.template.spec.containers",
              "[{'name':'c','image':'i:2'}]");
    run(world, 1);
}

static void denied_deletion_is_reported_and_backs_off(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "ReplicaSet", NS, SPEC(TEMPLATE));
    run(world, 1);
    enforce(world, "DELETE", "pods", "false");
    set_field(world, world_ref("apps", "replicasets", NS, "x"), "spec.replicas", "0");
    run(world, 60);
    assert_int_equal(pods(world), 1);
    size_t attempts =
        count_events(world, "ReplicaSet/x Warning FailedDelete Error deleting pods/x-");
    assert_int_equal(attempts, 5); /* after 0, 2, 6, 14 and 30 seconds */
    lift(world);
    assert_int_equal(pods(world), 0);
}

static void denied_pods_do_not_block_other_pods(void **state)
{
    struct world *world = *state;
    for (int i = 0; i < 3; i++) { /* the oldest pods are deleted last */
        TT_AUTO_FREE char *pod = tt_xasprintf(
            "{'metadata':{'name':'old-%d','labels':{'app':'x'}},'spec':{" POD_SPEC "}}", i);
        create(world, "v1", "Pod", NS, pod);
    }
    create(world, "apps/v1", "ReplicaSet", NS, SPEC("'replicas':123," TEMPLATE));
    run(world, 1);
    enforce(world, "DELETE", "pods", "!has(oldObject.metadata.generateName)");
    set_field(world, world_ref("apps", "replicasets", NS, "x"), "spec.replicas", "0");
    run(world, 2);
    assert_int_equal(pods(world), 120);
    assert_int_equal(count(world, "apps", "replicasets", "'replicas':120"), 1);
}

static void deployment_updates_pass_admission(void **state)
{
    struct world *world = *state;
    const struct tt_object_ref deployment = world_ref("apps", "deployments", NS, "x");
    create(world, "apps/v1", "Deployment", NS, SPEC(TEMPLATE));
    enforce(world, "UPDATE", "replicasets", "object.spec.replicas <= 2");
    run(world, 1);
    set_field(world, deployment, "spec.replicas", "2");
    run(world, 1);
    set_field(world, deployment, "spec.replicas", "3");
    run(world, 5);
    assert_int_equal(pods(world), 2);
    assert_int_equal(count(world, "apps", "replicasets", "'generation':2"), 1);
    assert_true(world_has_event(world, "Deployment/x Warning FailedUpdate"));
    lift(world);
    assert_int_equal(pods(world), 3);
}

static void history_is_kept_while_its_deletion_is_denied(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "Deployment", NS,
           SPEC("'replicas':0,'revisionHistoryLimit':0," TEMPLATE));
    create(world, "apps/v1", "DaemonSet", NS, SPEC("'revisionHistoryLimit':0," TEMPLATE));
    enforce(world, "DELETE", "*", "false");
    run(world, 1);
    set_image(world, "deployments");
    set_image(world, "daemonsets");
    assert_int_equal(count(world, "apps", "replicasets", "i:1"), 1);
    assert_int_equal(count(world, "apps", "controllerrevisions", "i:1"), 1);
    lift(world);
    assert_int_equal(count(world, "apps", "replicasets", "i:1"), 0);
    assert_int_equal(count(world, "apps", "controllerrevisions", "i:1"), 0);
}

static void denied_adoption_leaves_the_orphan(void **state)
{
    struct world *world = *state;
    create(world, "v1", "Pod", NS,
           "{'metadata':{'name':'orphan','labels':{'app':'x'}},'spec':{" POD_SPEC "}}");
    enforce(world, "UPDATE", "pods", "false");
    create(world, "apps/v1", "ReplicaSet", NS, SPEC(TEMPLATE));
    run(world, 10);
    assert_int_equal(pods(world), 2);
    assert_int_equal(count(world, "", "pods", "ownerReferences"), 1);
}

static void stateful_set_update_waits_for_a_denied_pod(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "StatefulSet", NS,
           SPEC("'replicas':2,'podManagementPolicy':'Parallel'," TEMPLATE));
    run(world, 1);
    start_pods(world);
    enforce(world, "DELETE", "pods", "request.name != \\'x-1\\'");
    set_image(world, "statefulsets");
    run(world, 10);
    assert_int_equal(count(world, "", "pods", "i:1"), 2);
    assert_int_equal(count(world, "apps", "statefulsets", "'readyReplicas':2"), 1);
    lift(world);
    assert_int_equal(count(world, "", "pods", "i:1"), 1);
}

static void stateful_set_keeps_pods_while_a_claim_update_is_denied(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "StatefulSet", NS,
           SPEC("'persistentVolumeClaimRetentionPolicy':{'whenScaled':'Delete'},"
                "'volumeClaimTemplates':[{'metadata':{'name':'data'},'spec':{'accessModes':"
                "['ReadWriteOnce'],'resources':{'requests':{'storage':'1Mi'}}}}]," TEMPLATE));
    run(world, 1);
    enforce(world, "UPDATE", "persistentvolumeclaims", "false");
    set_field(world, world_ref("apps", "statefulsets", NS, "x"), "spec.replicas", "0");
    run(world, 10);
    assert_int_equal(pods(world), 1);
    assert_int_equal(count(world, "", "persistentvolumeclaims", "ownerReferences"), 0);
    lift(world);
    assert_int_equal(pods(world), 0);
    assert_int_equal(count(world, "", "persistentvolumeclaims", "ownerReferences"), 1);
}

static void denied_daemon_pod_counts_toward_max_surge(void **state)
{
    struct world *world = *state;
    create(world, "v1", "Node", "", "{'metadata':{'name':'a'}}");
    create(world, "v1", "Node", "", "{'metadata':{'name':'b'}}");
    create(world, "apps/v1", "DaemonSet", NS,
           SPEC("'updateStrategy':{'rollingUpdate':{'maxSurge':1,'maxUnavailable':0}}," TEMPLATE));
    run(world, 1);
    start_pods(world);
    enforce(world, "DELETE", "pods", "false");
    set_image(world, "daemonsets");
    start_pods(world);
    run(world, 10);
    assert_int_equal(count(world, "", "pods", "i:1"), 2);
    assert_int_equal(count(world, "", "pods", "i:2"), 1);
}

static void job_stays_active_while_its_pod_is_denied(void **state)
{
    struct world *world = *state;
    create(world, "batch/v1", "Job", NS, SPEC("'activeDeadlineSeconds':2," JOB_TEMPLATE));
    enforce(world, "DELETE", "pods", "false");
    run(world, 10);
    assert_int_equal(pods(world), 1);
    assert_int_equal(count(world, "batch", "jobs", "'active':1"), 1);
    assert_int_equal(count(world, "batch", "jobs", "'type':'Failed'"), 0);
    lift(world);
    assert_int_equal(count(world, "batch", "jobs", "'type':'Failed'"), 1);
}

static void expiry_of_a_job_passes_admission(void **state)
{
    struct world *world = *state;
    create(world, "batch/v1", "Job", NS,
           SPEC("'completions':0,'ttlSecondsAfterFinished':0," JOB_TEMPLATE));
    enforce(world, "DELETE", "jobs", "false");
    run(world, 5);
    assert_int_equal(count(world, "batch", "jobs", "'type':'Complete'"), 1);
    lift(world);
    assert_int_equal(count(world, "batch", "jobs", "'spec'"), 0);
}

static void cron_job_does_not_replace_a_denied_job(void **state)
{
    struct world *world = *state;
    create(world, "batch/v1", "CronJob", NS,
           SPEC("'schedule':'* * * * *','concurrencyPolicy':'Replace',"
                "'jobTemplate':{'spec':{" JOB_TEMPLATE "}}"));
    enforce(world, "DELETE", "jobs", "false");
    run(world, 200);
    assert_int_equal(pods(world), 1);
    assert_int_equal(count(world, "batch", "cronjobs", "'active':["), 1);
    lift(world);
    assert_int_equal(count(world, "batch", "jobs", "'spec'"), 1);
    assert_true(world_has_event(world, "CronJob/x Normal SuccessfulDelete"));
}

/* A policy denies with 422 by default, and a webhook with 400. */
static void denied_pod_does_not_freeze_the_status(void **state)
{
    struct world *world = *state;
    enforce(world, "CREATE", "pods", "false");
    create(world, "apps/v1", "Deployment", NS, SPEC(TEMPLATE));
    create(world, "apps/v1", "StatefulSet", NS, SPEC(TEMPLATE));
    create(world, "batch/v1", "Job", NS, SPEC("'activeDeadlineSeconds':3," JOB_TEMPLATE));
    run(world, 10);
    assert_int_equal(count(world, "apps", "deployments", "ReplicaFailure"), 1);
    assert_int_equal(count(world, "apps", "statefulsets", "observedGeneration"), 1);
    assert_int_equal(count(world, "batch", "jobs", "DeadlineExceeded"), 1);
    lift(world);
    assert_int_equal(pods(world), 2);
}

static void denied_set_is_reported_and_keeps_the_old_pods(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "Deployment", NS,
           SPEC("'strategy':{'rollingUpdate':{'maxUnavailable':1}}," TEMPLATE));
    run(world, 1);
    enforce(world, "CREATE", "replicasets", "false");
    set_image(world, "deployments");
    run(world, 20);
    assert_int_equal(count(world, "apps", "deployments", "ReplicaSetCreateError"), 1);
    assert_in_range(count_events(world, "ReplicaSetCreateError"), 4, 7);
    assert_int_equal(pods(world), 1);
    lift(world);
    assert_int_equal(count(world, "apps", "deployments", "ReplicaSetCreateError"), 0);
    assert_int_equal(count(world, "", "pods", "i:2"), 1);
}

static void pod_that_leaves_the_selector_is_not_created(void **state)
{
    struct world *world = *state;
    mutate(world, "pods", "replace", "/metadata/labels/app");
    create(world, "v1", "ResourceQuota", NS, SPEC("'hard':{'pods':'9'}"));
    set_field(world, world_ref("", "resourcequotas", NS, "x"), "status",
              "{'hard':{'pods':'9'},'used':{'pods':'0'}}");
    create(world, "apps/v1", "ReplicaSet", NS, SPEC(TEMPLATE));
    run(world, 10);
    assert_int_equal(pods(world), 0);
    assert_int_equal(count(world, "apps", "replicasets", "do not match spec.selector"), 1);
    assert_int_equal(count(world, "", "resourcequotas", "'used':{'pods':'0'}"), 1);
}

static void pod_that_loses_its_revision_is_not_created(void **state)
{
    struct world *world = *state;
    mutate(world, "pods", "remove", "/metadata/labels/controller-revision-hash");
    create(world, "apps/v1", "StatefulSet", NS, SPEC(TEMPLATE));
    run(world, 1);
    assert_int_equal(pods(world), 0);
    assert_true(world_has_event(world, "admission removed controller-revision-hash"));
    set_field(world, world_ref("apps", "statefulsets", NS, "x"), "spec.updateStrategy",
              "{'type':'OnDelete'}");
    run(world, 20);
    assert_int_equal(pods(world), 1);
}

static void pod_with_a_changed_revision_is_not_created(void **state)
{
    struct world *world = *state;
    mutate(world, "pods", "replace", "/metadata/labels/controller-revision-hash");
    create(world, "apps/v1", "StatefulSet", NS, SPEC(TEMPLATE));
    run(world, 1);
    assert_int_equal(pods(world), 0);
    assert_true(world_has_event(world, "admission changed controller-revision-hash"));
}

static void pod_that_loses_its_completion_index_is_not_created(void **state)
{
    struct world *world = *state;
    mutate(world, "pods", "remove", "/metadata/annotations");
    create(world, "batch/v1", "Job", NS,
           SPEC("'completionMode':'Indexed','completions':2," JOB_TEMPLATE));
    run(world, 1);
    assert_int_equal(pods(world), 0);
    assert_true(world_has_event(world, "admission removed batch.kubernetes.io/job-completion"));
}

static void replica_set_backs_off_while_new_pods_fail(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "ReplicaSet", NS, SPEC(TEMPLATE));
    run(world, 1);
    fail_pods(world, 40);
    assert_int_equal(pods(world), 7); /* three at once, then after 2, 4, 8 and 16 seconds */
    assert_true(world_has_event(world, "ReplicaSet/x Warning BackOff"));
    run(world, 30);
    assert_int_equal(pods(world), 8);
    run(world, 70);
    fail_pods(world, 1); /* the pod is older than the delay */
    assert_int_equal(pods(world), 9);
}

static void stateful_set_delays_the_replacement_of_a_young_pod(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "StatefulSet", NS, SPEC(TEMPLATE));
    run(world, 1);
    fail_pods(world, 12);
    assert_int_equal(count_events(world, "SuccessfulCreate"), 3);
}

/* Admission parses the parameters again for each pod, in the pass's arena. */
static void policy_with_large_parameters_does_not_prevent_a_scale_up(void **state)
{
    struct world *world = *state;
    TT_AUTO_FREE char *params =
        tt_xasprintf("{'metadata':{'name':'x'},'data':{'a':'%0*d'}}", 500000, 0);
    create(world, "v1", "ConfigMap", NS, params);
    create(world, ADMISSION "/v1", "ValidatingAdmissionPolicy", "",
           SPEC("'paramKind':{'apiVersion':'v1','kind':'ConfigMap'},'failurePolicy':'Ignore',"
                "'matchConstraints':{'resourceRules':[{'apiGroups':[''],'apiVersions':['*'],"
                "'operations':['CREATE'],'resources':['pods']}]},"
                "'validations':[{'expression':'has(params.data.a)'}]"));
    create(world, ADMISSION "/v1", "ValidatingAdmissionPolicyBinding", "",
           SPEC("'policyName':'x','validationActions':['Deny'],"
                "'paramRef':{'name':'x','parameterNotFoundAction':'Deny'}"));
    create(world, "apps/v1", "ReplicaSet", NS, SPEC("'replicas':50," TEMPLATE));
    run(world, 1);
    assert_int_equal(pods(world), 50);
}

/* ---- stops ---- */

static void stop(struct world *world, const char *resource, const char *source)
{
    TT_AUTO_FREE char *scaling = tt_xasprintf("{'bounds':[{'source':'%s','max':0}]}", source);
    set_field(world, world_ref("apps", resource, NS, "x"), "status.scaling", scaling);
    run(world, 1);
}

static void denied_set_does_not_prevent_a_stop(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "Deployment", NS, SPEC(TEMPLATE));
    run(world, 1);
    enforce(world, "CREATE", "replicasets", "false");
    set_image(world, "deployments");
    stop(world, "deployments", "Schedule");
    assert_int_equal(pods(world), 0);
}

static void unusable_strategy_does_not_prevent_a_stop(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "Deployment", NS, SPEC(TEMPLATE));
    run(world, 1);
    set_field(world, world_ref("apps", "deployments", NS, "x"),
              "spec.strategy.rollingUpdate.maxSurge", "'2000%'");
    stop(world, "deployments", "Schedule");
    assert_int_equal(pods(world), 0);
}

static void paused_deployment_stops_regardless_of_annotations(void **state)
{
    struct world *world = *state;
    create(world, "apps/v1", "ReplicaSet", NS,
           "{'metadata':{'name':'y','labels':{'app':'x'}},'spec':{" TEMPLATE "}}");
    create(world, "apps/v1", "Deployment", NS, SPEC("'paused':true," TEMPLATE));
    stop(world, "deployments", "Schedule");
    assert_int_equal(pods(world), 0);
}

/* Creates an ordered StatefulSet whose three pods have stopped being ready. */
static void create_unready_set(struct world *world)
{
    create(world, "apps/v1", "StatefulSet", NS, SPEC("'replicas':3," TEMPLATE));
    for (int i = 0; i < 3; i++) {
        run(world, 1);
        set_pod_statuses(world, "{'phase':'Running','conditions':[{'type':'Ready','status':'True',"
                                "'lastTransitionTime':'2023-11-14T22:13:20Z'}]}");
    }
    set_pod_statuses(world, "{'phase':'Running'}");
    assert_int_equal(pods(world), 3);
}

static void unready_pods_do_not_prevent_a_stop(void **state)
{
    create_unready_set(*state);
    stop(*state, "statefulsets", "Schedule");
    assert_int_equal(pods(*state), 0);
}

static void denied_revision_does_not_prevent_a_stop(void **state)
{
    create_unready_set(*state);
    enforce(*state, "CREATE", "controllerrevisions", "false");
    set_field(*state, world_ref("apps", "statefulsets", NS, "x"), "spec.template.spec.hostname",
              "'changed'");
    stop(*state, "statefulsets", "Schedule");
    assert_true(count_events(*state, "StatefulSet/x Warning FailedCreate") > 0);
    assert_int_equal(pods(*state), 0);
}

static void terminating_pod_does_not_delay_a_safety_stop(void **state)
{
    create_unready_set(*state);
    set_field(*state, world_ref("", "pods", NS, "x-2"), "metadata.finalizers", "['test/hold']");
    stop(*state, "statefulsets", "Schedule");
    assert_int_equal(pods(*state), 2);
    stop(*state, "statefulsets", "Safety");
    assert_int_equal(pods(*state), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(denied_deletion_is_reported_and_backs_off),
        TEST(denied_pods_do_not_block_other_pods),
        TEST(deployment_updates_pass_admission),
        TEST(history_is_kept_while_its_deletion_is_denied),
        TEST(denied_adoption_leaves_the_orphan),
        TEST(stateful_set_update_waits_for_a_denied_pod),
        TEST(stateful_set_keeps_pods_while_a_claim_update_is_denied),
        TEST(denied_daemon_pod_counts_toward_max_surge),
        TEST(job_stays_active_while_its_pod_is_denied),
        TEST(expiry_of_a_job_passes_admission),
        TEST(cron_job_does_not_replace_a_denied_job),
        TEST(denied_pod_does_not_freeze_the_status),
        TEST(denied_set_is_reported_and_keeps_the_old_pods),
        TEST(policy_with_large_parameters_does_not_prevent_a_scale_up),
        TEST(denied_set_does_not_prevent_a_stop),
        TEST(unusable_strategy_does_not_prevent_a_stop),
        TEST(paused_deployment_stops_regardless_of_annotations),
        TEST(unready_pods_do_not_prevent_a_stop),
        TEST(denied_revision_does_not_prevent_a_stop),
        TEST(terminating_pod_does_not_delay_a_safety_stop),
        TEST(pod_that_leaves_the_selector_is_not_created),
        TEST(pod_that_loses_its_revision_is_not_created),
        TEST(pod_with_a_changed_revision_is_not_created),
        TEST(pod_that_loses_its_completion_index_is_not_created),
        TEST(replica_set_backs_off_while_new_pods_fail),
        TEST(stateful_set_delays_the_replacement_of_a_young_pod),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
