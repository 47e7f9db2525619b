/* Tests that a namespace whose pods are slow to schedule or keep changing delays only itself. */
#include "tests/unit/reconciler/containers/nodes.h"

#include "model/kinds/storage/volume.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/scheduler/cache.h"
#include "reconciler/containers/scheduler/preempt.h"
#include "reconciler/containers/scheduler/scheduler.h"
#include "tests/unit/reconciler/large.h"

enum { NS_PER_MS = 1000000, LAP_NS = 900000 };

static void enqueue(struct sched_cache *cache, struct pod_info *pod, const char *ns)
{
    *pod = (struct pod_info){.ns = tt_str_c(ns), .is_counted = true};
    tt_list_push_back(&cache->active, &pod->link);
}

static void slow_attempts_wait_for_the_refill(void **state)
{
    struct sched_cache *cache = sched_cache_new();
    struct pod_info slow[2], other[3];
    (void)state;
    enqueue(cache, &slow[0], "slow");
    enqueue(cache, &slow[1], "slow");
    enqueue(cache, &other[0], "other");
    sched_shares_charge(&cache->shares, TT_STR("slow"), (SCHED_BURST_MS + 100) * NS_PER_MS, 0);
    sched_shares_charge(&cache->shares, TT_STR("slow"), 1, 0); /* does not cancel the deficit */
    assert_ptr_equal(sched_cache_pop(cache), &other[0]);
    assert_null(sched_cache_pop(cache));
    assert_int_equal(sched_shares_wait_ms(&cache->shares), 401);
    cache->shares.now_ms += 401;
    enqueue(cache, &other[1], "other");
    enqueue(cache, &other[2], "other");
    assert_ptr_equal(sched_cache_pop(cache), &slow[0]); /* the two namespaces take turns */
    assert_ptr_equal(sched_cache_pop(cache), &other[1]);
    assert_ptr_equal(sched_cache_pop(cache), &slow[1]);
    assert_ptr_equal(sched_cache_pop(cache), &other[2]);
    assert_int_equal(sched_shares_wait_ms(&cache->shares), 0);
    sched_cache_free(cache);
}

static void short_attempts_use_idle_time_in_priority_order(void **state)
{
    struct sched_cache *cache = sched_cache_new();
    struct pod_info busy[3], other;
    (void)state;
    enqueue(cache, &busy[0], "busy");
    enqueue(cache, &busy[1], "busy");
    enqueue(cache, &other, "other");
    for (int i = 0; i < 10 * SCHED_BURST_MS; i++) {
        sched_shares_charge(&cache->shares, TT_STR("busy"), NS_PER_MS, 0);
    }
    assert_ptr_equal(sched_cache_pop(cache), &other);
    assert_ptr_equal(sched_cache_pop(cache), &busy[0]);
    assert_in_range(sched_shares_wait_ms(&cache->shares), 1, 5);
    enqueue(cache, &busy[2], "busy");
    busy[2].priority = 1;
    assert_ptr_equal(sched_cache_pop(cache), &busy[2]);
    assert_ptr_equal(sched_cache_pop(cache), &busy[1]);
    sched_cache_free(cache);
}

/* Returns a time that advances with each reading, so that all work costs LAP_NS. */
static uint64_t advancing_ns(void *ctx)
{
    return *(uint64_t *)ctx += LAP_NS;
}

/* A bound pod's terms are counted late in a namespace beyond its share, but still apply. */
static void observed_pods_are_charged_and_anti_affinity_holds(void **state)
{
    uint64_t now_ns = 0;
    const struct tt_clock clock = {.monotonic_ns = advancing_ns, .ctx = &now_ns};
    struct world *world = world_new();
    (void)state;
    world_add(world, scheduler_new_metered(&clock));
    add_labelled_node(world, "n0", "\"zone\":\"a\"", "");
    for (int i = 0; i < SCHED_BURST_MS * NS_PER_MS / LAP_NS / 2 + 10; i++) {
        add_pod(world, "churn", "", "");
        force_delete_pod(world, "churn");
        world_observe(world);
    }
    add_pod(world, "pending", "", "\"nodeSelector\":{\"zone\":\"a\"},");
    add_pod(world, "bound", "",
            "\"nodeName\":\"n0\",\"affinity\":{\"podAntiAffinity\":{"
            "\"requiredDuringSchedulingIgnoredDuringExecution\":[{\"topologyKey\":\"zone\","
            "\"labelSelector\":{}}]}},");
    add_pod(world, "large", "\"cpu\":\"600m\"", "\"nodeSelector\":{\"zone\":\"b\"},");
    add_labelled_node(world, "n1", "\"zone\":\"b\"", "");
    world_create(world, "v1", "Pod", "kube-system",
                 "{\"metadata\":{\"name\":\"other\"},\"spec\":{\"nodeSelector\":{\"zone\":\"b\"},"
                 "\"containers\":[{\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":"
                 "{\"cpu\":\"600m\"}}}]}}");
    world_observe(world);
    world_run(world);
    assert_true(world_has_event(world, "kube-system/other to n1")); /* it overtook "large" */
    assert_true(world_has_event(world, "existing pods anti-affinity"));
    world_free(world);
}

/* Creates a pod of the namespace "a" with a distinct set of about 4 KiB of labels. */
static void add_labelled_pod(struct world *world, int number, const char *spec)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json, "{\"metadata\":{\"name\":\"p%d\",\"labels\":{\"n\":\"%d\"", number,
                  number);
    for (int i = 0; i < 60; i++) {
        tt_buf_printf(&json, ",\"k%d\":\"%060d\"", i, i);
    }
    tt_buf_printf(&json, "}},\"spec\":{%s\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}",
                  spec);
    world_create(world, "v1", "Pod", "a", json.ptr);
}

/* Only the last term matches, and only the last label set, so an early decision would be wrong. */
static void terms_are_matched_over_several_passes(void **state)
{
    enum { PODS = 40, TERMS = 30 };
    struct world *world = world_new();
    TT_AUTO_BUF struct tt_buf spec;
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_labelled_node(world, "n0", "\"zone\":\"a\"", "");
    for (int i = 1; i <= PODS; i++) {
        add_labelled_pod(world, i, "\"nodeName\":\"n0\",");
    }
    tt_buf_init(&spec, 1 << 20);
    tt_buf_c(&spec, "\"affinity\":{\"podAntiAffinity\":{"
                    "\"requiredDuringSchedulingIgnoredDuringExecution\":[");
    for (int i = TERMS; i-- > 0;) {
        tt_buf_printf(&spec,
                      "{\"topologyKey\":\"zone\",\"labelSelector\":{\"matchLabels\":"
                      "{\"n\":\"%d\"}}}%s",
                      PODS + i, i > 0 ? "," : "]}},");
    }
    add_labelled_pod(world, 0, spec.ptr);
    world_observe(world);
    int passes = 0;
    for (; !world_has_event(world, "Pod/p0 "); passes++) {
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("0"));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        assert_true(passes < 20 && (pass->write_count > 0 || pass->requeue_after_ms > 0));
        world_commit(world, pass);
    }
    assert_true(passes >= 4);
    assert_true(world_has_event(world, "1 node(s) didn't match pod anti-affinity rules"));
    world_free(world);
}

static void oversized_node_affinity_is_not_evaluated(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_node(world, "n0", "");
    for (int terms = 255; terms <= 256; terms++) { /* and two default tolerations */
        TT_AUTO_BUF struct tt_buf json;
        tt_buf_init(&json, 1 << 20);
        tt_buf_printf(&json, "{\"metadata\":{\"name\":\"p%d\"},", terms);
        tt_buf_c(&json, "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}],"
                        "\"affinity\":{\"nodeAffinity\":{"
                        "\"requiredDuringSchedulingIgnoredDuringExecution\":{"
                        "\"nodeSelectorTerms\":[");
        for (int i = 0; i < terms; i++) {
            tt_buf_c(&json, i > 0 ? "," : "");
            tt_buf_c(&json,
                     "{\"matchExpressions\":[{\"key\":\"k\",\"operator\":\"DoesNotExist\"}]}");
        }
        tt_buf_c(&json, "]}}}}}");
        TT_AUTO_FREE char *text = tt_str_xdup(tt_buf_view(&json));
        world_create(world, "v1", "Pod", "default", text);
        world_observe(world);
        world_run(world);
    }
    assert_string_equal(node_of(world, "p255"), "n0");
    assert_string_equal(node_of(world, "p256"), "");
    assert_true(world_has_event(world, "more than 512 tolerations"));
    world_free(world);
}

static void empty_selector_value_needs_the_label(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_labelled_node(world, "n0", "\"zone\":\"a\"", "");
    add_pod(world, "p", "", "\"nodeSelector\":{\"role\":\"\"},");
    world_run(world);
    assert_string_equal(node_of(world, "p"), "");
    add_labelled_node(world, "n1", "\"role\":\"\"", "");
    world_run(world);
    assert_string_equal(node_of(world, "p"), "n1");
    world_free(world);
}

static void add_annotation(struct tt_object *pod)
{
    assert_true(tt_json_set_str(pod->doc, pod->root, "metadata.annotations.a", TT_STR("b")));
}

/* Every commit that binds the pod in "a" fails, as if its author kept changing it. */
static void conflicts_of_one_namespace_do_not_block_others(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_node(world, "n0", "");
    world_create(world, "v1", "Pod", "a",
                 "{\"metadata\":{\"name\":\"p\"},"
                 "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}");
    add_pod(world, "other", "", "");
    for (int i = 0; i < 4; i++) {
        world_observe(world);
        struct tt_pass *pass = world_pass_for(world, 0, TT_STR("0"));
        assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
        if (tt_pass_has_written(pass, TT_STR("o/core/pods/a/p"))) {
            tt_pass_free(pass);
            world_edit(world, world_ref("", "pods", "a", "p"), add_annotation);
        } else {
            world_commit(world, pass);
        }
    }
    assert_string_equal(node_of(world, "other"), "n0");
    world_free(world);
}

/* Runs one pass, and returns the size of the objects that it scanned. */
static uint64_t scan_once(struct world *world)
{
    world_observe(world);
    struct tt_pass *pass = world_pass_for(world, 0, TT_STR("0"));
    assert_int_equal(tt_controller_reconcile(world->controllers[0], pass, pass->key, NULL), 0);
    uint64_t size = pass->scanned_size;
    world_commit(world, pass);
    return size;
}

static void budgets_are_read_only_for_victims(void **state)
{
    struct world *world = world_new();
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_node(world, "n0", "");
    large_create(world, "policy/v1", "PodDisruptionBudget",
                 world_ref("policy", "poddisruptionbudgets", "a", ""),
                 "},\"spec\":{\"minAvailable\":1,\"selector\":{}}}");
    world_create(world, "v1", "Pod", "a",
                 "{\"metadata\":{\"name\":\"p\"},\"spec\":{\"nodeName\":\"n0\",\"containers\":[{"
                 "\"name\":\"c\",\"image\":\"i\",\"resources\":{\"requests\":{\"cpu\":\"1\"}}}]}}");
    add_pod(world, "plain", "\"cpu\":\"1\"", "");
    assert_int_equal(scan_once(world), 0);
    assert_true(world_has_event(world, "Pod/plain Warning FailedScheduling"));
    world_create(world, "scheduling.k8s.io/v1", "PriorityClass", "",
                 "{\"metadata\":{\"name\":\"high\"},\"value\":1}");
    add_pod(world, "high", "\"cpu\":\"1\"", "\"priorityClassName\":\"high\",");
    assert_in_range(scan_once(world), 1, 4 << 20); /* of 16 MB */
    assert_true(world_has_event(world, "Pod/p Normal Preempted"));
    world_free(world);
}

static void put_count(struct tt_map **counts, const char *name)
{
    tt_i128 *count = TT_NEW(tt_i128);
    *count = 1;
    *counts = *counts != NULL ? *counts : tt_map_new(1 << 20, tt_free);
    assert_int_equal(tt_map_set(*counts, tt_str_c(name), count, NULL), TT_OK);
}

/* The attempts would exceed the timeout if each copied the node's resource names. */
static void resource_names_of_others_do_not_slow_an_attempt(void **state)
{
    struct node_info node = {.is_ready = true, .allocatable.pods = 110}, *nodes[] = {&node};
    const struct sched_cache cache = {.nodes = nodes, .node_count = 1};
    struct pod_info self = {.requests.pods = 1}, nominee = {.priority = 0};
    const struct tt_view pod = {.root = NULL};
    const struct demand demand = {.pod = &pod, .requests = &self.requests, .self = &self};
    struct rankings *rankings = rankings_new();
    (void)state;
    tt_list_init(&node.pods);
    tt_list_init(&node.nominees);
    tt_list_push_back(&node.nominees, &nominee.nomination);
    put_count(&node.allocatable.extras, "example.com/gpu");
    put_count(&self.requests.extras, "example.com/gpu");
    put_count(&self.requests.ports, "TCP 80 ");
    put_count(&self.requests.ports, "TCP 80 10.0.0.1");
    put_count(&node.requested.ports, "TCP 80 ");
    put_count(&node.requested.ports, "TCP 80 0.0.0.0");
    put_count(&node.requested.ports, "TCP 81 ");
    for (int i = 0; i < 200000; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "example.com/%d", i);
        put_count(&node.requested.extras, name);
    }
    for (int i = 0; i < 50000; i++) {
        const struct ranking *ranking;
        struct preemption choice;
        size_t work = 0;
        assert_null(rankings_choose(rankings, &cache, &demand, &ranking, &work));
        assert_int_equal(ranking->rejections[PORT_TAKEN], 1);
        preempt_choose(&cache, &demand, &(struct preempt_guard){0}, &choice, &work);
    }
    rankings_free(rankings);
    resources_fini(&node.allocatable);
    resources_fini(&node.requested);
    resources_fini(&self.requests);
}

static void pod_that_exhausts_the_memory_does_not_fail_the_pass(void **state)
{
    struct world *world = world_new();
    TT_AUTO_BUF struct tt_buf json;
    (void)state;
    world_add(world, tt_scheduler_controller_new());
    add_node(world, "n0", "");
    large_create(world, "v1", "PersistentVolumeClaim",
                 world_ref("", "persistentvolumeclaims", "default", ""),
                 ",\"annotations\":{\"" TT_VOLUME_SELECTED_NODE "\":\"n0\"}},"
                 "\"spec\":{\"accessModes\":[\"ReadWriteOnce\"],"
                 "\"resources\":{\"requests\":{\"storage\":\"1Gi\"}}}}");
    tt_buf_init(&json, 1 << 20);
    tt_buf_c(&json, "{\"metadata\":{\"name\":\"b\"},\"spec\":{\"containers\":[{\"name\":\"c\","
                    "\"image\":\"i\"}],\"volumes\":[");
    for (int i = 0; i < 20; i++) {
        tt_buf_printf(&json,
                      "%s{\"name\":\"v%d\",\"persistentVolumeClaim\":{\"claimName\":\"%d\"}}",
                      i > 0 ? "," : "", i, i);
    }
    tt_buf_c(&json, "]}}");
    add_pod(world, "a", "", "");
    world_create(world, "v1", "Pod", "default", json.ptr);
    add_pod(world, "c", "", "");
    for (int i = 0; i < 4; i++) {
        world_run(world);
        world->now_ms += 10;
    }
    assert_string_equal(node_of(world, "a"), "n0");
    assert_string_equal(node_of(world, "c"), "n0");
    assert_true(world_has_event(world, "Pod/b Warning FailedScheduling"));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(slow_attempts_wait_for_the_refill),
        cmocka_unit_test(short_attempts_use_idle_time_in_priority_order),
        cmocka_unit_test(observed_pods_are_charged_and_anti_affinity_holds),
        cmocka_unit_test(terms_are_matched_over_several_passes),
        cmocka_unit_test(oversized_node_affinity_is_not_evaluated),
        cmocka_unit_test(conflicts_of_one_namespace_do_not_block_others),
        cmocka_unit_test(empty_selector_value_needs_the_label),
        cmocka_unit_test(pod_that_exhausts_the_memory_does_not_fail_the_pass),
        cmocka_unit_test(budgets_are_read_only_for_victims),
        cmocka_unit_test(resource_names_of_others_do_not_slow_an_attempt),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
