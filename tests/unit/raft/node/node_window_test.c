/* Tests the replication window: distant followers keep up, and the bytes in flight are bounded. */
#include "tests/unit/raft/node/node_cluster.h"

#include <string.h>

enum { LATENCY_MS = 300, LARGE_SIZE = 64 << 10, HUGE_SIZE = 1000000 };
enum { QUEUE_SIZE = 16 << 20 }; /* the transport closes a connection beyond this */

/* Returns a follower of an idle three-member cluster. */
static struct server *idle_follower(struct cluster *cluster)
{
    struct server *leader = cluster_elect(cluster);
    cluster_run(cluster, 100);
    return &cluster->servers[leader->id % 3];
}

/* Commits `count` commands of `size` bytes, each in its own entry, one per millisecond. */
static void commit(struct cluster *cluster, size_t count, size_t size)
{
    char *text = tt_xcalloc(1, size + 1);
    memset(text, 'x', size);
    for (size_t i = 0; i < count; i++) {
        struct tt_propose_op op;
        propose(cluster_leader(cluster), &op, text);
        cluster_run(cluster, 1);
        assert_int_equal(op.code, 0);
    }
    tt_free(text);
}

static size_t bytes_in_flight(const struct cluster *cluster, const struct server *to)
{
    size_t size = 0;
    for (struct tt_list *link = cluster->frames.next; link != &cluster->frames; link = link->next) {
        const struct frame *frame = TT_CONTAINER_OF(link, struct frame, link);
        size += frame->to == to->id ? frame->bytes->size : 0;
    }
    return size;
}

static void distant_follower_keeps_up_with_sustained_writes(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->latency_ms = LATENCY_MS;
    commit(cluster, 2000, 8);
    assert_in_range(follower->applied_count, 2000 - LATENCY_MS - 10, 2000);
    cluster_free(cluster);
}

static void distant_follower_catches_up_during_sustained_writes(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->latency_ms = LATENCY_MS;
    follower->cut = true;
    commit(cluster, 700, 8);
    follower->cut = false;
    commit(cluster, 3300, 8);
    assert_in_range(follower->applied_count, 4000 - LATENCY_MS - 10, 4000);
    cluster_free(cluster);
}

static void large_entries_in_flight_are_limited_in_bytes(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->latency_ms = LATENCY_MS;
    commit(cluster, 200, LARGE_SIZE);
    assert_in_range(bytes_in_flight(cluster, follower), 4 << 20, (4 << 20) + 2 * LARGE_SIZE);
    cluster_run(cluster, 8 * LATENCY_MS);
    assert_int_equal(follower->applied_count, 200);
    cluster_free(cluster);
}

static void probes_of_a_silent_follower_stay_small(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    server_crash(follower);
    cluster_run(cluster, 5000);
    commit(cluster, 500, 1024);
    follower->latency_ms = LATENCY_MS;
    cluster_run(cluster, LATENCY_MS);
    assert_in_range(bytes_in_flight(cluster, follower), 1, 200 << 10);
    cluster_free(cluster);
}

static void repeated_probes_of_a_responding_follower_stay_small(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->cut = true;
    commit(cluster, 400, 8 << 10);
    follower->cut = false;
    follower->latency_ms = LATENCY_MS;
    for (int i = 0; i < 8 * LATENCY_MS; i++) {
        cluster_run(cluster, 1);
        assert_in_range(bytes_in_flight(cluster, follower), 0, 6 << 20);
    }
    assert_int_equal(follower->applied_count, 400);
    cluster_free(cluster);
}

static void huge_entries_in_flight_fit_the_transport_queue(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->latency_ms = LATENCY_MS;
    commit(cluster, 24, HUGE_SIZE);
    assert_in_range(bytes_in_flight(cluster, follower), 4 << 20, QUEUE_SIZE * 3 / 4);
    cluster_run(cluster, 20 * LATENCY_MS);
    assert_int_equal(follower->applied_count, 24);
    cluster_free(cluster);
}

/* Reconnects a follower that has missed `count` huge entries. */
static void check_huge_probes(size_t count)
{
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->cut = true;
    commit(cluster, count, HUGE_SIZE);
    cluster_run(cluster, 2000);
    follower->cut = false;
    follower->latency_ms = LATENCY_MS;
    for (int i = 0; i < 40 * LATENCY_MS; i++) {
        cluster_run(cluster, 1);
        assert_in_range(bytes_in_flight(cluster, follower), 0, QUEUE_SIZE * 3 / 4);
    }
    assert_int_equal(follower->applied_count, count);
    cluster_free(cluster);
}

static void probes_with_huge_entries_fit_the_transport_queue(void **state)
{
    (void)state;
    check_huge_probes(8);  /* from the cache */
    check_huge_probes(24); /* from the log */
}

static void stalled_follower_does_not_limit_the_others(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(5, 5);
    struct server *stalled = &cluster->servers[cluster_elect(cluster)->id % 5];
    struct server *distant = &cluster->servers[stalled->id % 5];
    cluster_run(cluster, 100);
    stalled->log_held = true;
    commit(cluster, 24, HUGE_SIZE);
    cluster_run(cluster, 2000);
    distant->latency_ms = LATENCY_MS;
    commit(cluster, 1000, 8);
    assert_in_range(distant->applied_count, 1024 - LATENCY_MS - 10, 1024);
    stalled->log_held = false;
    cluster_run(cluster, 3000);
    assert_int_equal(stalled->applied_count, 1024);
    cluster_free(cluster);
}

static void stalled_follower_is_only_probed(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = idle_follower(cluster);
    follower->log_held = true;
    commit(cluster, 1, 8);
    cluster_run(cluster, 2000);
    follower->latency_ms = LATENCY_MS;
    commit(cluster, 24, HUGE_SIZE);
    assert_in_range(bytes_in_flight(cluster, follower), 0, 2 * HUGE_SIZE);
    follower->log_held = false;
    for (int i = 0; i < 40 * LATENCY_MS; i++) {
        cluster_run(cluster, 1);
        assert_in_range(bytes_in_flight(cluster, follower), 0, QUEUE_SIZE * 3 / 4);
    }
    assert_int_equal(follower->applied_count, 25);
    cluster_free(cluster);
}

static void large_probe_is_repeated_after_a_reconnection(void **state)
{
    (void)state;
    for (uint64_t down_ms = 3000; down_ms < 3500; down_ms += 100) {
        struct cluster *cluster = cluster_new(3, 3);
        struct server *follower = idle_follower(cluster);
        follower->cut = true;
        commit(cluster, 1, HUGE_SIZE);
        cluster_run(cluster, down_ms);
        follower->cut = false;
        cluster_run(cluster, 250);
        assert_int_equal(follower->applied_count, 1);
        cluster_free(cluster);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(distant_follower_keeps_up_with_sustained_writes),
        cmocka_unit_test(distant_follower_catches_up_during_sustained_writes),
        cmocka_unit_test(large_entries_in_flight_are_limited_in_bytes),
        cmocka_unit_test(probes_of_a_silent_follower_stay_small),
        cmocka_unit_test(repeated_probes_of_a_responding_follower_stay_small),
        cmocka_unit_test(huge_entries_in_flight_fit_the_transport_queue),
        cmocka_unit_test(probes_with_huge_entries_fit_the_transport_queue),
        cmocka_unit_test(stalled_follower_does_not_limit_the_others),
        cmocka_unit_test(stalled_follower_is_only_probed),
        cmocka_unit_test(large_probe_is_repeated_after_a_reconnection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
