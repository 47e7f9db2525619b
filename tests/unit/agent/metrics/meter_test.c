/* Checks meters against fixture trees of cgroup v1, cgroup v2 and /proc. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "agent/metrics/meter.h"
#include "base/file.h"

#define V2         "/sys/fs/cgroup/k8s.io/ns-shop/"
#define DEV_HEADER "Inter-|   Receive    |  Transmit\n face |bytes    packets|bytes    packets\n"

struct fixture {
    char root[64];
    uint64_t now_ms;
    struct tt_clock clock;
    struct meter *meter;
};

static uint64_t now_ns(void *ctx)
{
    return ((struct fixture *)ctx)->now_ms * 1000000;
}

TT_PRINTF(3, 4)
static void put(const struct fixture *f, const char *name, const char *fmt, ...)
{
    TT_AUTO_FREE char *path = tt_xasprintf("%s%s", f->root, name);
    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(path, 0700);
        *slash = '/';
    }
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    va_list args;
    va_start(args, fmt);
    vfprintf(file, fmt, args);
    va_end(args);
    fclose(file);
}

static int setup(void **state)
{
    struct fixture *f = *state = TT_NEW(struct fixture);
    *f = (struct fixture){
        "/tmp/tutti-meter-XXXXXX", 1000, {now_ns, now_ns, f}, meter_new("shop", "web", "uid")};
    meter_reset(f->meter, "sandbox");
    meter_add_part(f->meter, "app", "c1", 0);
    return mkdtemp(f->root) == NULL;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    int r = tt_dir_remove_tree(f->root, NULL);
    meter_free(f->meter);
    tt_free(f);
    return r;
}

/* Takes a reading 500 ms later, and returns whether it yields a sample. */
static bool step(struct fixture *f, struct tt_metrics *ret)
{
    const struct counters_host host = counters_host(f->root);
    f->now_ms += 500;
    meter_read(f->meter, &host, &f->clock);
    return meter_sample(f->meter, METER_PREVIOUS, METER_CURRENT, ret);
}

static void put_v2(struct fixture *f, int usec, int periods, int throttled)
{
    put(f, "/sys/fs/cgroup/cgroup.controllers", "cpu memory pids\n");
    put(f, V2 "c1/cpu.stat", "usage_usec %d\nuser_usec 1\nnr_periods %d\nnr_throttled %d\n", usec,
        periods, throttled);
    put(f, V2 "c1/memory.current", "10000\n");
    put(f, V2 "c1/memory.stat", "anon 1\ninactive_anon 2\ninactive_file 3000\nactive_file 4\n");
}

static void put_traffic(struct fixture *f, const char *path, int bytes)
{
    put(f, path,
        DEV_HEADER "    lo: %d 1 0 0 0 0 0 0 %d 1 0 0 0 0 0 0\n"
                   "  eth0:%d 1 0 0 0 0 0 0 %d 1 0 0 0 0 0 0\n",
        9 * bytes, 9 * bytes, bytes, 2 * bytes);
}

static void cgroup_v2_yields_rates(void **state)
{
    struct fixture *f = *state;
    struct tt_metrics sample;
    put(f, V2 "sandbox/cgroup.procs", "42\n43\n");
    put_v2(f, 1000000, 10, 0);
    put_traffic(f, "/proc/42/net/dev", 100);
    assert_false(step(f, &sample));
    put_v2(f, 1125000, 15, 1);
    put_traffic(f, "/proc/42/net/dev", 600);
    assert_true(step(f, &sample));
    assert_int_equal(sample.usage.cpu_nanocores, 250000000);
    assert_int_equal(sample.usage.memory_bytes, 7000);
    assert_int_equal(sample.containers[0].usage.throttled_permille, 200);
    assert_int_equal(sample.rx_bytes_per_s, 1000);
    assert_int_equal(sample.tx_bytes_per_s, 2000);
}

static void cgroup_v1_of_the_systemd_driver_is_found(void **state)
{
#define SCOPE "/kubepods.slice/pod.slice/crio-c1.scope/"
    struct fixture *f = *state;
    struct tt_metrics sample;
    put(f, "/sys/fs/cgroup/memory/kubepods.slice/a.slice/crio-conmon-c1.scope/tasks", "1\n");
    put(f, "/sys/fs/cgroup/memory" SCOPE "memory.usage_in_bytes", "9000\n");
    put(f, "/sys/fs/cgroup/memory" SCOPE "memory.stat", "inactive_file 1\ntotal_inactive_file 9\n");
    put(f, "/sys/fs/cgroup/cpuacct" SCOPE "cpuacct.usage", "5\n");
    assert_false(step(f, &sample));
    put(f, "/sys/fs/cgroup/cpuacct" SCOPE "cpuacct.usage", "1000000005\n");
    assert_true(step(f, &sample));
    assert_int_equal(sample.usage.cpu_nanocores, 2000000000);
    assert_int_equal(sample.usage.memory_bytes, 8991);
    assert_false(sample.has_network);
}

static void a_reset_counter_or_unreadable_container_is_unknown(void **state)
{
    struct fixture *f = *state;
    struct tt_metrics sample;
    put_v2(f, 9000, 0, 0);
    assert_false(step(f, &sample));
    put_v2(f, 10, 0, 0);
    assert_false(step(f, &sample));
    assert_true(step(f, &sample));
    meter_add_part(f->meter, "sidecar", "missing", 0);
    assert_false(step(f, &sample));
    assert_false(step(f, &sample));
}

static void processes_are_counted_in_a_pod_without_samples(void **state)
{
    const char *pod = "/k8s.io/ns-shop/pod-uid";
    struct fixture *f = *state;
    struct tt_metrics sample;
    put_v2(f, 9000, 0, 0);
    put(f, V2 "c1/pids.current", "7\n");
    const struct counters_host host = counters_host(f->root);
    assert_false(step(f, &sample));
    assert_int_equal(meter_read_pids(f->meter, &host, pod), 7);

    meter_reset(f->meter, "sandbox");
    for (int i = 0; i <= TT_METRICS_CONTAINERS_MAX; i++) {
        meter_add_part(f->meter, "app", "c1", 0);
    }
    put(f, V2 "pod-uid/pids.current", "5000\n");
    assert_false(step(f, &sample));
    assert_int_equal(meter_read_pids(f->meter, &host, pod), 5000);
    assert_int_equal(meter_read_pids(NULL, &host, pod), 5000);
}

static void a_change_is_reported_undiluted(void **state)
{
    struct fixture *f = *state;
    struct tt_metrics sample;
    put_v2(f, 0, 0, 0);
    for (int i = 0; i < 5; i++) {
        (void)step(f, &sample);
        assert_false(meter_has_changed(f->meter));
    }
    put_v2(f, 500000, 0, 0);
    assert_true(step(f, &sample));
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    tt_buf_init(&text, 4096);
    tt_json_begin(&w, &text);
    tt_json_array(&w, NULL);
    meter_report(f->meter, &w);
    assert_string_equal(text.ptr,
                        "[[\"shop\",\"web\",\"uid\",2000,null,null,[[\"app\",0,7000,0]]],"
                        "[\"shop\",\"web\",\"uid\",500,null,null,[[\"app\",1000000000,7000,0]]]");
    assert_false(meter_has_changed(f->meter));
}

static void the_node_excludes_idle_and_stolen_time(void **state)
{
    struct fixture *f = *state;
    struct tt_metrics sample;
    meter_free(f->meter);
    f->meter = meter_new("", "n1", "");
    meter_add_part(f->meter, "", "", 0);
    put(f, "/proc/meminfo", "MemTotal:  1000 kB\nMemFree:  1 kB\nMemAvailable:  600 kB\n");
    put(f, "/proc/self/net/route", "Iface\tDestination\nbr0\t0000F40A\t0\neth0\t00000000\t1\n");
    for (int i = 0; i < 2; i++) {
        put(f, "/proc/stat", "cpu  %d 0 %d %d 0 0 0 %d 0 0\n", 20 * i, 5 * i, 70 * i, 5 * i);
        put_traffic(f, "/proc/self/net/dev", 50 * i);
        assert_int_equal(step(f, &sample), i);
    }
    assert_int_equal(sample.usage.cpu_nanocores, 500000000);
    assert_int_equal(sample.usage.memory_bytes, 400 << 10);
    assert_int_equal(sample.rx_bytes_per_s, 100);
}

/* Eviction sums the containers of a pod that has no cgroup of its own. */
static void all_containers_of_a_pod_without_samples_are_read(void **state)
{
    struct fixture *f = *state;
    struct tt_metrics sample;
    put_v2(f, 9000, 0, 0);
    for (int i = 0; i < TT_METRICS_CONTAINERS_MAX; i++) {
        meter_add_part(f->meter, "app", "c1", 0);
    }
    assert_false(step(f, &sample));
    assert_false(step(f, &sample));
    const struct meter_part *last = &f->meter->parts[TT_METRICS_CONTAINERS_MAX];
    assert_int_equal(last->counters[METER_CURRENT].memory_bytes, 7000);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(all_containers_of_a_pod_without_samples_are_read),
        TEST(cgroup_v2_yields_rates),
        TEST(cgroup_v1_of_the_systemd_driver_is_found),
        TEST(a_reset_counter_or_unreadable_container_is_unknown),
        TEST(processes_are_counted_in_a_pod_without_samples),
        TEST(a_change_is_reported_undiluted),
        TEST(the_node_excludes_idle_and_stolen_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
