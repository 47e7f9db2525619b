/* Tests the claims and rollouts of workloads under ScalingBounds. The test acts as the arbiter and
 * as the nodes, on which the image "x" never becomes ready. */
#include "reconciler/containers/containers.h"
#include "tests/unit/reconciler/settle.h"

#define TEMPLATE                                                                                   \
    "'selector':{'matchLabels':{'a':'b'}},'template':{'metadata':{'labels':{'a':'b'}},"            \
    "'spec':{'containers':[{'name':'c','image':'1'}]}}"
#define BOUNDS "status.scaling.bounds"
#define STOP   "[{'source':'Schedule','max':0}]"

struct fixture {
    struct world *world;
    struct tt_object_ref ref; /* of the workload */
    struct tt_pass *pass;
    char images[32]; /* one character for each pod, sorted */
};

static int setup(void **state)
{
    struct fixture *f = *state = TT_NEW(struct fixture);
    f->world = world_new();
    world_add(f->world, tt_statefulset_controller_new());
    world_add(f->world, tt_deployment_controller_new());
    world_add(f->world, tt_replicaset_controller_new());
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    world_free(f->world);
    tt_free(f);
    return 0;
}

static char *double_quoted(const char *text)
{
    char *json = tt_xasprintf("%s", text);
    for (char *at = json; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    return json;
}

static int put(struct tt_pass *pass, const struct tt_view *view, const char *path, const char *text)
{
    TT_AUTO_FREE char *json = double_quoted(text);
    struct tt_object object;
    yyjson_doc *doc;
    assert_int_equal(tt_pass_edit(pass, view, &object, NULL), 0);
    assert_int_equal(tt_json_read(pass->arena, tt_str_c(json), &doc, NULL), 0);
    assert_true(tt_json_set(object.doc, object.root, path,
                            yyjson_val_mut_copy(object.doc, yyjson_doc_get_root(doc))));
    assert_int_equal(tt_object_default(&object, NULL), 0);
    return tt_pass_replace(pass, view, &object, NULL);
}

static int run_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct fixture *f = ctx;
    yyjson_val *container = yyjson_arr_get_first(tt_json_get(pod->root, "spec.containers"));
    char image = tt_json_get_str(container, "image").ptr[0];
    size_t at = strlen(f->images);
    (void)err;
    assert_true(at + 1 < sizeof f->images);
    for (; at > 0 && f->images[at - 1] > image; at--) {
        f->images[at] = f->images[at - 1];
    }
    f->images[at] = image;
    return image == 'x' || tt_str_eq_c(tt_view_str(pod, "status.phase"), "Running")
               ? TT_OK
               : put(f->pass, pod, "status",
                     "{'phase':'Running','conditions':[{'type':'Ready','status':'True',"
                     "'lastTransitionTime':'2023-01-01T00:00:00Z'}]}");
}

/* Runs the controllers and the pods until nothing changes, and returns the pods' images. */
static const char *converge(struct fixture *f)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods")};
    for (bool is_busy = true; is_busy;) {
        world_run(f->world);
        f->world->now_ms += 1000;
        world_settle(f->world);
        memset(f->images, 0, sizeof f->images);
        f->pass = world_pass(f->world);
        assert_int_equal(tt_pass_each(f->pass, &pods, run_pod, f, NULL), 0);
        is_busy = f->pass->write_count > 0;
        world_commit(f->world, f->pass);
    }
    return f->images;
}

static void create(struct fixture *f, const char *kind, const char *plural, const char *spec)
{
    TT_AUTO_FREE char *text =
        tt_xasprintf("{'metadata':{'name':'s'},'spec':{%s," TEMPLATE "}}", spec);
    TT_AUTO_FREE char *json = double_quoted(text);
    f->ref = world_ref("apps", plural, "default", "s");
    world_create(f->world, "apps/v1", kind, "default", json);
    converge(f);
}

static const char *set(struct fixture *f, const char *path, const char *text)
{
    struct tt_pass *pass = world_pass(f->world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &f->ref, &view, NULL), 0);
    assert_int_equal(put(pass, &view, path, text), 0);
    world_commit(f->world, pass);
    return converge(f);
}

static const char *deploy(struct fixture *f, char image)
{
    TT_AUTO_FREE char *text = tt_xasprintf("[{'name':'c','image':'%c'}]", image);
    return set(f, "spec.template.spec.containers", text);
}

static const char *stop_and_start(struct fixture *f)
{
    assert_string_equal(set(f, BOUNDS, STOP), "");
    return set(f, BOUNDS, "[]");
}

static bool is_claim_owned(struct fixture *f)
{
    const struct tt_object_ref ref = world_ref("", "persistentvolumeclaims", "default", "data-s-1");
    TT_AUTO(tt_pass) pass = world_pass(f->world);
    struct tt_view view;
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), 0);
    assert_non_null(view.item);
    return tt_json_get(view.root, "metadata.ownerReferences") != NULL;
}

static void claims_remain_until_the_minimum_ends(void **state)
{
    struct fixture *f = *state;
    create(f, "StatefulSet", "statefulsets",
           "'persistentVolumeClaimRetentionPolicy':{'whenScaled':'Delete'},"
           "'volumeClaimTemplates':[{'metadata':{'name':'data'},'spec':{"
           "'accessModes':['ReadWriteOnce'],'resources':{'requests':{'storage':'1Mi'}}}}]");
    assert_string_equal(set(f, BOUNDS, "[{'source':'Override','min':2}]"), "11");
    assert_false(is_claim_owned(f));
    set(f, BOUNDS, "[{'source':'Safety','max':0},{'source':'Override','min':2,'overruled':true}]");
    assert_string_equal(f->images, "");
    assert_false(is_claim_owned(f));
    set(f, BOUNDS, "[{'source':'Override','min':2}]");
    world_create(f->world, "cost.tutti.dev/v1", "ScalingBound", "default",
                 "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"min\":2,"
                 "\"targetRef\":{\"kind\":\"StatefulSet\",\"name\":\"s\"}}}");
    set(f, "status", "{}"); /* as in a recreated set */
    assert_false(is_claim_owned(f));
    set(f, BOUNDS, "[{'source':'Override','min':2}]");
    assert_string_equal(set(f, BOUNDS, "[]"), "1");
    assert_true(is_claim_owned(f));
}

static void stop_keeps_the_partition(void **state)
{
    struct fixture *f = *state;
    create(f, "StatefulSet", "statefulsets", "'replicas':3");
    set(f, BOUNDS, "[{'source':'Override','max':2}]");
    assert_string_equal(deploy(f, '2'), "22"); /* completes below spec.replicas */
    set(f, "spec.updateStrategy.rollingUpdate.partition", "2");
    deploy(f, 'x');
    assert_string_equal(stop_and_start(f), "22x");
}

static void stop_keeps_a_stalled_rollout(void **state)
{
    struct fixture *f = *state;
    create(f, "Deployment", "deployments", "'replicas':3,'revisionHistoryLimit':0");
    assert_string_equal(deploy(f, 'x'), "111x");
    assert_string_equal(stop_and_start(f), "111x");
    set(f, BOUNDS, STOP);
    set(f, "spec.replicas", "6");
    assert_string_equal(set(f, BOUNDS, "[]"), "11111xxx");
    set(f, BOUNDS, STOP);
    assert_string_equal(set(f, BOUNDS, "[{'source':'Override','max':1}]"), "1x");
    set(f, BOUNDS, STOP);
    assert_string_equal(deploy(f, '2'), "");
    assert_string_equal(set(f, BOUNDS, "[]"), "222222");
}

static void stop_keeps_a_paused_rollout(void **state)
{
    struct fixture *f = *state;
    create(f, "Deployment", "deployments", "'replicas':3");
    deploy(f, 'x');
    set(f, "spec.paused", "true");
    assert_string_equal(stop_and_start(f), "111x");
}

static void other_starts_run_only_the_newest_template(void **state)
{
    struct fixture *f = *state;
    create(f, "Deployment", "deployments", "'replicas':2");
    set(f, BOUNDS, STOP); /* after a complete rollout */
    deploy(f, 'x');
    assert_string_equal(set(f, BOUNDS, "[]"), "xx");

    deploy(f, '1');
    deploy(f, 'x');
    set(f, "spec.replicas", "0"); /* as in Kubernetes */
    assert_string_equal(set(f, "spec.replicas", "2"), "xx");

    deploy(f, '1');
    deploy(f, 'x');
    set(f, BOUNDS, STOP);
    set(f, "spec.strategy", "{'type':'Recreate'}");
    assert_string_equal(set(f, BOUNDS, "[]"), "xx");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(claims_remain_until_the_minimum_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(stop_keeps_the_partition, setup, teardown),
        cmocka_unit_test_setup_teardown(stop_keeps_a_stalled_rollout, setup, teardown),
        cmocka_unit_test_setup_teardown(stop_keeps_a_paused_rollout, setup, teardown),
        cmocka_unit_test_setup_teardown(other_starts_run_only_the_newest_template, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
