/* Tests the decisions of the eviction manager on a simulated node with a simulated clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

/* The manager is compiled into this test, with doubles for what it calls. */
#define claims_unblock        fake_unblock
#define counters_read_cgroup  fake_read_cgroup
#define local_volumes_list    fake_list_volumes
#define meter_read_pids       fake_read_pids
#define node_set_backoff      fake_set_node_backoff
#define node_set_pressure     fake_set_node_pressure
#define orphan_inodes_measure fake_measure_orphans
#define pod_cgroup_freeze     fake_freeze
#define pod_cgroup_thaw_all   fake_thaw_all
#define sampler_meter         fake_meter
#define sync_each_present     fake_each_present
#define sync_evict            fake_evict
#define sync_evict_orphans    fake_evict_orphans
#define sync_is_evicted       fake_is_evicted
#define sync_is_present       fake_is_present
#define sync_set_backoff      fake_set_backoff
#define sync_set_pressure     fake_set_pressure
#define thresholds_observe    fake_observe
#define usage_measure         fake_measure
#define tt_timer_start        fake_start_timer
#define usleep                fake_sleep
#include <uv.h>
#define uv_queue_work(loop, work, run, done) ((run)(work), (done)(work, 0), 0)

#include "agent/eviction/attribution.c"     // NOLINT(bugprone-suspicious-include)
#include "agent/eviction/baseline.c"        // NOLINT(bugprone-suspicious-include)
#include "agent/eviction/consistent_scan.c" // NOLINT(bugprone-suspicious-include)
#include "agent/eviction/disk_ranking.c"    // NOLINT(bugprone-suspicious-include)
#include "agent/eviction/eviction.c"        // NOLINT(bugprone-suspicious-include)
#include "agent/eviction/layers.c"          // NOLINT(bugprone-suspicious-include)
#include "agent/eviction/recurrence.c"      // NOLINT(bugprone-suspicious-include)

#define MI        (INT64_C(1) << 20)
#define CAPACITY  (10000 * MI)
#define THRESHOLD (100 * MI)

enum { PODS_MAX = 16 };

struct sim_pod {
    struct pod *pod;
    const char *image; /* has one layer; "imported" is not removable */
    int64_t files, memory;
    uint64_t scan_ms, frozen_ms, frozen_since_ms;
    uint64_t release_ms; /* for how long it releases its files when it notices a scan */
    uint64_t refill_ms;
    bool is_frozen;
    bool is_evicted;
    bool is_stuck; /* it is running, and the runtime does not report its layer */
};
static struct {
    struct eviction eviction;
    struct eviction_options options;
    struct rt_driver driver;
    struct rt_call *call;
    struct sim_pod pods[PODS_MAX];
    size_t count;
    uint64_t now_ms;
    uint64_t tick_ms;     /* the last delay of the timer */
    int64_t disk, memory; /* available without the pods */
    int64_t image_size, blob_size;
    uint64_t relief_ms; /* from then on, the disk has ample space; 0 = never */
    const char *pulling;
    unsigned evictions;
    bool has_pressure[TT_PRESSURES], has_backoff;
} sim;

/* ---- doubles ---- */

static struct sim_pod *find(const char *uid)
{
    return &sim.pods[uid[0] - 'a'];
}

static int64_t files_of(const struct sim_pod *pod)
{
    return sim.now_ms < pod->refill_ms ? 0 : pod->files;
}

void fake_start_timer(struct tt_timer *timer, uint64_t delay_ms, uint64_t repeat_ms)
{
    (void)timer, (void)repeat_ms;
    sim.tick_ms = delay_ms;
}

int fake_sleep(useconds_t duration_us)
{
    sim.now_ms += duration_us / 1000;
    return 0;
}

void fake_observe(const char *node_fs, const char *image_fs,
                  struct observation ret_observed[EVICTION_SIGNALS])
{
    (void)node_fs, (void)image_fs;
    int64_t disk = sim.disk, memory = sim.memory;
    for (size_t i = 0; i < sim.count; i++) {
        disk -= sim.pods[i].is_evicted ? 0 : files_of(&sim.pods[i]);
        memory -= sim.pods[i].is_evicted ? 0 : sim.pods[i].memory;
    }
    bool is_relieved = sim.relief_ms != 0 && sim.now_ms >= sim.relief_ms;
    memset(ret_observed, 0, EVICTION_SIGNALS * sizeof *ret_observed);
    disk = disk > 0 ? disk : 0;
    ret_observed[EVICTION_MEMORY] = (struct observation){memory, CAPACITY};
    ret_observed[EVICTION_NODEFS] = (struct observation){is_relieved ? CAPACITY : disk, CAPACITY};
    ret_observed[EVICTION_IMAGEFS] = (struct observation){CAPACITY, CAPACITY};
}

void fake_each_present(const struct sync *sync,
                       void (*each)(void *ctx, struct pod *pod, const struct rt_pod *observed),
                       void *ctx)
{
    (void)sync;
    for (size_t i = 0; i < sim.count; i++) {
        const struct sim_pod *pod = &sim.pods[i];
        const struct rt_sandbox sandbox = {.id = "s", .ready = true};
        const struct rt_container container = {.id = pod->pod->uid,
                                               .name = "c",
                                               .image_ref = pod->image,
                                               .state = pod->is_stuck ? RT_RUNNING : RT_CREATED};
        if (!pod->is_evicted) {
            each(ctx, pod->pod, &(struct rt_pod){&sandbox, 1, &container, 1});
        }
    }
}

void fake_evict(struct sync *sync, const char *uid, const char *message, bool is_disruption)
{
    (void)sync, (void)message, (void)is_disruption;
    sim.evictions += !find(uid)->is_evicted;
    find(uid)->is_evicted = true;
}

bool fake_is_evicted(const struct sync *sync, const char *uid)
{
    (void)sync, (void)uid;
    return false;
}

bool fake_is_present(const struct sync *sync, const char *uid)
{
    (void)sync;
    return !find(uid)->is_evicted;
}

void fake_measure(struct pod_usage *usages, size_t count, const struct usage_scan *scan)
{
    (void)scan;
    for (size_t i = 0; i < count; i++) {
        struct sim_pod *pod = find(usages[i].pod->uid);
        usages[i].files.bytes = pod->is_frozen || pod->release_ms == 0 ? files_of(pod) : 0;
        pod->refill_ms = sim.now_ms + pod->release_ms;
        sim.now_ms += pod->scan_ms;
    }
}

void fake_freeze(const char *mount, const struct pod *pod, bool is_frozen)
{
    struct sim_pod *found = find(pod->uid);
    (void)mount;
    found->frozen_ms += is_frozen ? 0 : sim.now_ms - found->frozen_since_ms;
    found->frozen_since_ms = sim.now_ms;
    found->is_frozen = is_frozen;
}

bool fake_read_cgroup(const struct counters_host *host, const char *cgroup,
                      struct counters *ret_counters)
{
    (void)host;
    ret_counters->memory_bytes = (uint64_t)find(cgroup + strlen(cgroup) - 1)->memory;
    return true;
}

void fake_set_backoff(struct sync *sync, struct tt_str namespaces)
{
    (void)sync;
    sim.has_backoff = namespaces.len > 0;
}

void fake_set_pressure(struct sync *sync, enum tt_pressure pressure, bool is_true)
{
    (void)sync;
    sim.has_pressure[pressure] = is_true;
}

bool fake_evict_orphans(struct sync *sync)
{
    (void)sync;
    return false;
}

const struct meter *fake_meter(const struct sampler *sampler, const char *uid)
{
    (void)sampler, (void)uid;
    return NULL;
}

uint64_t fake_read_pids(const struct meter *meter, const struct counters_host *host,
                        const char *pod_cgroup)
{
    (void)meter, (void)host, (void)pod_cgroup;
    return 0;
}

void fake_unblock(struct claims *claims)
{
    (void)claims;
}

void fake_list_volumes(struct local_volumes *volumes, const struct claims *claims,
                       const struct tt_map *baseline)
{
    (void)volumes, (void)claims, (void)baseline;
}

void fake_set_node_backoff(struct node *node, struct tt_str namespaces)
{
    (void)node, (void)namespaces;
}

void fake_set_node_pressure(struct node *node, enum tt_pressure pressure, const char *cause)
{
    (void)node, (void)pressure, (void)cause;
}

void fake_measure_orphans(struct pod_usage *usages, size_t count, const struct usage_scan *scan)
{
    (void)usages, (void)count, (void)scan;
}

void fake_thaw_all(const char *mount)
{
    (void)mount;
}

static void put_layer(struct tt_map *map, const char *name, int64_t bytes, const char *parent)
{
    struct rt_layer *layer = TT_NEW(struct rt_layer);
    *layer = (struct rt_layer){.bytes = bytes};
    (void)snprintf(layer->parent, sizeof layer->parent, "%s", parent);
    assert_int_equal(tt_map_set(map, tt_str_c(name), layer, NULL), TT_OK);
}

static int start_call(struct rt_driver *driver, struct rt_call *call, struct tt_err *err)
{
    struct rt_storage *storage = call->storage;
    (void)driver, (void)err;
    if (call->verb != RT_STORAGE) {
        return TT_ENOTFOUND;
    }
    for (size_t i = 0; storage->image_layers != NULL && i < sim.count; i++) {
        const char *image = sim.pods[i].image;
        if (!sim.pods[i].is_stuck) {
            put_layer(storage->layers, sim.pods[i].pod->uid, 0, image);
        }
        if (image[0] != '\0') {
            put_layer(storage->image_layers, image, sim.image_size, "");
        }
        if (strcmp(image, "imported") != 0) {
            put_layer(storage->removable_images, image, sim.blob_size, "");
        }
    }
    sim.call = call;
    return TT_OK;
}

static const char *oldest_pull(const struct rt_driver *driver)
{
    (void)driver;
    return sim.pulling;
}

static void end_pulls(struct rt_driver *driver, const char *ns, uint64_t pause_ms)
{
    (void)driver, (void)ns, (void)pause_ms;
    sim.pulling = NULL;
}

static uint64_t clock_ms(void *ctx)
{
    (void)ctx;
    return sim.now_ms;
}

static uint64_t clock_ns(void *ctx)
{
    return clock_ms(ctx) * 1000000;
}

/* ---- the simulation ---- */

static void set_image_fs(const char *path)
{
    (void)snprintf(sim.eviction.storage.image_fs, sizeof sim.eviction.storage.image_fs, "%s", path);
}

static int set_up(void **state)
{
    static const struct rt_driver_ops ops = {
        .start = start_call, .oldest_pull = oldest_pull, .cancel_pulls = end_pulls};
    static const struct tt_clock clock = {clock_ns, clock_ms, NULL};
    (void)state;
    memset(&sim, 0, sizeof sim);
    sim.now_ms = 1000000;
    sim.disk = sim.memory = 10 * THRESHOLD;
    sim.driver.ops = &ops;
    sim.options = (struct eviction_options){.transition_ms = 300000, .image_high_percent = 100};
    sim.eviction.config = (struct eviction_config){
        .clock = &clock, .driver = &sim.driver, .root = "/dev/null", .options = &sim.options};
    sim.eviction.baseline_due_ms = UINT64_MAX;
    set_image_fs("/dev/null");
    for (size_t i = 0; i < TT_PRESSURES; i++) {
        sim.eviction.pressures[i].signal = EVICTION_SIGNALS;
    }
    return thresholds_parse("memory.available<100Mi,nodefs.available<100Mi", sim.options.hard,
                            NULL);
}

static int tear_down(void **state)
{
    (void)state;
    while (sim.count > 0) {
        pod_unref(sim.pods[--sim.count].pod);
    }
    return 0;
}

static struct sim_pod *add_pod(const char *ns, const char *request)
{
    struct sim_pod *pod = &sim.pods[sim.count];
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"uid\":\"%c\",\"namespace\":\"%s\",\"name\":\"p\"},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"resources\":{\"requests\":{\"ephemeral-storage\":"
        "\"%s\"}}}]}}",
        (int)('a' + sim.count++), ns, request);
    assert_int_equal(pod_new(tt_str_c(json), &pod->pod, NULL), TT_OK);
    pod->image = "";
    return pod;
}

static void run(uint64_t seconds)
{
    for (uint64_t end_ms = sim.now_ms + 1000 * seconds; sim.now_ms < end_ms;) {
        sim.now_ms += TICK_MS;
        tick_fired(&sim.eviction.tick);
        struct rt_call *call = TT_TAKE(sim.call);
        if (call != NULL) {
            call->done(call, NULL);
        }
    }
}

/* Runs until the manager has evicted another pod and has seen the result. */
static void run_until_eviction(void)
{
    unsigned before = sim.evictions;
    for (int i = 0; i < 30 && sim.evictions == before; i++) {
        run(1);
    }
    assert_true(sim.evictions > before);
    run(1);
}

/* ---- images ---- */

static void only_an_image_that_an_eviction_frees_is_charged(void **state)
{
    (void)state;
    sim.image_size = CAPACITY / 3;
    sim.disk = THRESHOLD - MI;
    add_pod("a", "0")->image = "imported";
    add_pod("c", "0")->image = "common";
    add_pod("d", "0")->image = "common";
    run(60);
    assert_int_equal(sim.evictions, 0);
    struct sim_pod *only_user = add_pod("e", "0");
    only_user->image = "own";
    run(60);
    assert_true(only_user->is_evicted);
    assert_int_equal(sim.evictions, 1);
}

static void images_are_free_within_the_allowance_or_on_an_unshared_node(void **state)
{
    (void)state;
    sim.image_size = CAPACITY / 3;
    sim.disk = THRESHOLD - MI;
    add_pod("a", "0")->image = "own";
    run(60);
    sim.image_size = CAPACITY / 5;
    assert_int_equal(sim.evictions, 0);
    struct sim_pod *writer = add_pod("b", "0");
    writer->files = 30 * MI;
    run_until_eviction();
    assert_true(writer->is_evicted);
}

/* ---- repeated pressure ---- */

static void growing_host_file_does_not_evict_a_namespace(void **state)
{
    (void)state;
    (void)add_pod("other", "0");
    for (int i = 0; i < 10; i++) {
        add_pod("a", "0")->files = 10 * MI;
    }
    sim.disk = THRESHOLD + 101 * MI;
    for (unsigned i = 1; i <= 6; i++) {
        sim.disk -= 10 * MI;
        run_until_eviction();
        assert_int_equal(sim.evictions, i);
    }
}

static void one_period_of_pressure_counts_once(void **state)
{
    (void)state;
    (void)add_pod("other", "0");
    for (int i = 0; i < 10; i++) {
        add_pod("a", "0")->files = THRESHOLD;
    }
    for (unsigned i = 1; i <= 6; i++) { /* another program takes what each eviction frees */
        sim.disk = (11 - (int64_t)i) * THRESHOLD - MI;
        run_until_eviction();
        assert_int_equal(sim.evictions, i);
    }
}

static void repeated_disk_pressure_evicts_the_pods_beyond_their_requests(void **state)
{
    (void)state;
    struct sim_pod *other = add_pod("other", "0"), *within = add_pod("a", "5Mi"),
                   *beyond = add_pod("a", "1Mi");
    other->files = within->files = beyond->files = 2 * MI;
    for (int i = 0; i < 4; i++) { /* these do not count */
        add_pod("a", "0")->memory = sim.memory;
        run_until_eviction();
    }
    for (int i = 0; i < 4; i++) {
        assert_false(beyond->is_evicted);
        add_pod("a", "0")->files = sim.disk - 10 * MI;
        run_until_eviction();
    }
    assert_true(beyond->is_evicted);
    assert_false(within->is_evicted || other->is_evicted);
}

static void unshared_node_has_a_transition_period_and_no_backoff(void **state)
{
    (void)state;
    (void)add_pod("kube-system", "0");
    for (int i = 0; i < 3; i++) {
        add_pod("a", "0")->memory = sim.memory;
        run_until_eviction();
        assert_false(sim.has_backoff);
        run(290);
        assert_true(sim.has_pressure[TT_PRESSURE_MEMORY]);
        run(10);
        assert_false(sim.has_pressure[TT_PRESSURE_MEMORY]);
    }
}

static void only_repeated_memory_pressure_starts_a_backoff(void **state)
{
    (void)state;
    (void)add_pod("other", "0");
    sim.memory = THRESHOLD + MI;
    add_pod("a", "0")->memory = 2 * MI;
    add_pod("a", "0")->memory = 2 * MI;
    run(10);
    assert_int_equal(sim.evictions, 2);
    assert_false(sim.has_backoff || sim.has_pressure[TT_PRESSURE_MEMORY]);
    add_pod("a", "0")->memory = 2 * MI;
    run_until_eviction();
    assert_true(sim.has_backoff);
}

/* ---- pulls ---- */

static void pull_is_not_canceled_for_the_writes_of_pods(void **state)
{
    (void)state;
    struct sim_pod *first = add_pod("a", "0"), *second = add_pod("b", "0");
    sim.pulling = "puller";
    run(1);
    first->files = second->files = sim.disk / 2 - 10 * MI;
    sim.disk -= MI;
    run_until_eviction();
    assert_non_null(sim.pulling);
}

static void pull_is_canceled_only_for_the_file_system_of_images(void **state)
{
    (void)state;
    (void)add_pod("a", "0");
    set_image_fs("/proc");
    sim.pulling = "puller";
    run(1);
    sim.disk = MI;
    run(30);
    assert_non_null(sim.pulling);
    set_image_fs("/dev/null");
    run(10);
    assert_null(sim.pulling);
    assert_true(sim.has_backoff);
}

/* ---- freezing ---- */

static void pod_is_frozen_for_a_small_fraction_of_the_time(void **state)
{
    (void)state;
    struct sim_pod *pod = add_pod("a", "0");
    pod->scan_ms = 2000;
    sim.disk = MI;
    run(1000);
    assert_in_range(pod->frozen_ms, 1, 1000000 / 20);
    for (uint64_t length_ms = 1000; length_ms <= 8000; length_ms += 500) {
        uint64_t began_ms = sim.now_ms;
        pod->frozen_ms = 0;
        for (int i = 0; i < 100; i++) {
            sim.relief_ms = sim.now_ms + length_ms + 1;
            run(length_ms / 1000 + 2);
        }
        assert_in_range(pod->frozen_ms, 0, (sim.now_ms - began_ms) / 20 + pod->scan_ms);
    }
}

static void pods_are_not_frozen_once_the_pressure_has_ended(void **state)
{
    (void)state;
    struct sim_pod *first = add_pod("a", "0"), *second = add_pod("b", "0");
    first->scan_ms = second->scan_ms = 100;
    sim.disk = MI;
    for (int i = 0; i < 10; i++) { /* each period has time for only one scan */
        sim.relief_ms = sim.now_ms + 1500;
        run(200);
    }
    assert_int_equal(first->frozen_ms, 0);
    sim.relief_ms = sim.now_ms + 2250; /* during the first freeze */
    run(20);
    assert_int_equal(first->frozen_ms, 100);
    assert_int_equal(second->frozen_since_ms, 0);
}

static void long_pause_between_freezes_does_not_delay_evictions(void **state)
{
    (void)state;
    add_pod("a", "0")->scan_ms = 5000;
    sim.disk = MI;
    run(15);
    sim.disk += 30 * MI;
    add_pod("b", "0")->files = 30 * MI;
    run(20);
    assert_int_equal(sim.evictions, 1);
}

/* ---- attribution to namespaces ---- */

static void users_of_a_large_image_are_evicted_together(void **state)
{
    (void)state;
    struct sim_pod *first = add_pod("a", "0"), *second = add_pod("a", "0");
    first->image = second->image = "replicated";
    add_pod("a", "0")->files = 3 * MI;
    add_pod("b", "0")->files = 3 * MI;
    sim.image_size = CAPACITY / 3;
    sim.disk = THRESHOLD;
    run_until_eviction();
    assert_true(first->is_evicted && second->is_evicted);
    assert_int_equal(sim.evictions, 2);
}

/* ---- entitlements and overcommitment ---- */

static void small_namespace_is_not_evicted_for_unattributed_usage(void **state)
{
    (void)state;
    add_pod("a", "0")->files = 3 * MI;
    (void)add_pod("b", "0");
    sim.disk = THRESHOLD + 2 * MI;
    run(60);
    assert_int_equal(sim.evictions, 0);
    assert_false(sim.has_backoff);
}

static void pod_within_its_request_is_not_evicted_in_vain(void **state)
{
    (void)state;
    add_pod("a", "50Mi")->files = sim.disk = 50 * MI;
    run(60);
    assert_int_equal(sim.evictions, 0);
}

static void assert_only_eviction(const struct sim_pod *pod)
{
    run_until_eviction();
    assert_true(pod->is_evicted);
    assert_int_equal(sim.evictions, 1);
}

static void large_request_is_revoked_before_small_pods_and_images(void **state)
{
    (void)state;
    struct sim_pod *pod = add_pod("tenant", "5Gi");
    pod->files = 950 * MI;
    add_pod("small", "0")->files = 3 * MI;
    add_pod("new", "0")->image = "own";
    sim.image_size = sim.blob_size = 70 * MI;
    assert_only_eviction(pod);
}

static void pod_with_a_large_image_is_evicted_before_a_request_is_revoked(void **state)
{
    (void)state;
    struct sim_pod *pod = add_pod("tenant", "0");
    pod->image = "own";
    pod->files = MI;
    sim.image_size = sim.blob_size = 70 * MI;
    add_pod("a", "1Gi")->files = 950 * MI;
    assert_only_eviction(pod);
}

static void small_pull_is_canceled_before_a_request_is_revoked(void **state)
{
    (void)state;
    add_pod("a", "1Gi")->files = 850 * MI;
    sim.pulling = "puller";
    run(1);
    sim.disk -= 60 * MI;
    run(2);
    assert_null(sim.pulling);
    assert_int_equal(sim.evictions, 0);
    assert_false(sim.has_backoff);
}

static void unknown_layer_does_not_shift_the_eviction_to_another_pod(void **state)
{
    (void)state;
    add_pod("a", "0")->is_stuck = true;
    add_pod("b", "1Gi")->files = 950 * MI;
    run(60);
    add_pod("c", "0")->files = 30 * MI;
    run(60);
    assert_int_equal(sim.evictions, 0);
    assert_true(sim.eviction.warning_due_ms > 0);
    struct sim_pod *writer = add_pod("d", "0");
    writer->files = THRESHOLD;
    assert_only_eviction(writer);
}

/* ---- recurring pressure ---- */

static void pod_that_releases_its_files_during_each_scan_is_evicted(void **state)
{
    (void)state;
    add_pod("a", "0")->files = 3 * MI;
    add_pod("c", "0")->files = 3 * MI;
    for (uint64_t release_ms = 150; release_ms <= 15000; release_ms *= 10) {
        struct sim_pod *pod = add_pod("b", "0");
        pod->files = sim.disk;
        pod->release_ms = release_ms;
        run(40);
        assert_true(pod->is_evicted);
        run(200);
    }
    assert_int_equal(sim.evictions, 3);
}

static void small_release_does_not_prevent_the_eviction(void **state)
{
    (void)state;
    struct sim_pod *pod = add_pod("a", "0");
    (void)add_pod("b", "0");
    sim.disk = THRESHOLD + 25 * MI;
    pod->files = 30 * MI;
    pod->release_ms = 150;
    run(40);
    assert_true(pod->is_evicted);
}

static void brief_pressure_from_the_host_evicts_no_pod(void **state)
{
    (void)state;
    struct sim_pod *steady = add_pod("a", "0");
    add_pod("b", "0")->files = 3 * MI;
    steady->files = sim.disk;
    steady->scan_ms = 100;
    for (int i = 0; i < 10; i++) {
        sim.relief_ms = sim.now_ms + 1500;
        run(20);
    }
    assert_int_equal(sim.evictions, 0);
}

static void observations_have_jitter(void **state)
{
    (void)state;
    bool varies = false;
    for (int i = 0; i < 20; i++) {
        run(1);
        assert_in_range(sim.tick_ms, 500, 1500);
        varies |= sim.tick_ms != TICK_MS;
    }
    assert_true(varies);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_an_image_that_an_eviction_frees_is_charged),
        TEST(images_are_free_within_the_allowance_or_on_an_unshared_node),
        TEST(growing_host_file_does_not_evict_a_namespace),
        TEST(one_period_of_pressure_counts_once),
        TEST(repeated_disk_pressure_evicts_the_pods_beyond_their_requests),
        TEST(unshared_node_has_a_transition_period_and_no_backoff),
        TEST(only_repeated_memory_pressure_starts_a_backoff),
        TEST(pull_is_not_canceled_for_the_writes_of_pods),
        TEST(pull_is_canceled_only_for_the_file_system_of_images),
        TEST(pod_is_frozen_for_a_small_fraction_of_the_time),
        TEST(pods_are_not_frozen_once_the_pressure_has_ended),
        TEST(long_pause_between_freezes_does_not_delay_evictions),
        TEST(users_of_a_large_image_are_evicted_together),
        TEST(pod_that_releases_its_files_during_each_scan_is_evicted),
        TEST(small_release_does_not_prevent_the_eviction),
        TEST(brief_pressure_from_the_host_evicts_no_pod),
        TEST(small_namespace_is_not_evicted_for_unattributed_usage),
        TEST(pod_within_its_request_is_not_evicted_in_vain),
        TEST(large_request_is_revoked_before_small_pods_and_images),
        TEST(pod_with_a_large_image_is_evicted_before_a_request_is_revoked),
        TEST(small_pull_is_canceled_before_a_request_is_revoked),
        TEST(unknown_layer_does_not_shift_the_eviction_to_another_pod),
        TEST(observations_have_jitter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
