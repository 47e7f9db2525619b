/* Tests detection of members whose disk was restored to an older state, and the watermark file that
 * their peers use to detect it. */
#include "raft/node/marks.h"

#include "raft/storage/disk_memory.h"
#include "tests/unit/raft/node/node_cluster.h"

/* The state in a backup of a running server's disk. */
struct copy {
    uint64_t term;
    uint64_t voted_for;
    size_t entry_count;
};

static struct copy copy_of(const struct server *server)
{
    return (struct copy){server->disk.term, server->disk.voted_for, server->entry_count};
}

/* Restores the disk of a stopped server from `copy`. */
static void restore_disk(struct server *server, const struct copy *copy)
{
    assert_null(server->node);
    server->disk.term = copy->term;
    server->disk.voted_for = copy->voted_for;
    while (server->entry_count > copy->entry_count) {
        tt_bytes_unref(server->entries[--server->entry_count].payload);
    }
}

static void write_one(struct cluster *cluster, const char *text)
{
    struct tt_propose_op write;
    propose(cluster_elect(cluster), &write, text);
    cluster_run(cluster, 100);
    assert_int_equal(write.code, 0);
}

/* Returns a stopped cluster of three servers that committed two writes. `copies` receives their
 * disk state from between the writes. The cluster ran for longer than `info_ms` afterwards, so
 * every member knows its peers' watermarks. */
static struct cluster *cluster_with_copies(struct copy copies[3])
{
    struct cluster *cluster = cluster_new(3, 3);
    write_one(cluster, "one");
    for (size_t i = 0; i < 3; i++) {
        copies[i] = copy_of(&cluster->servers[i]);
    }
    write_one(cluster, "two");
    cluster_run(cluster, 3000);
    for (size_t i = 0; i < 3; i++) {
        server_crash(&cluster->servers[i]);
    }
    return cluster;
}

static void member_with_a_stale_disk_exits(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *leader = cluster_elect(cluster);
    struct server *follower = &cluster->servers[leader->id % 3];
    write_one(cluster, "one");
    const struct copy copy = copy_of(follower);
    write_one(cluster, "two");
    server_crash(follower);
    restore_disk(follower, &copy);
    server_start(follower);
    cluster_run(cluster, 200);
    assert_int_equal(follower->fatal_code, TT_ECONFLICT);
    write_one(cluster, "three");
    cluster_free(cluster);
}

/* A single peer is enough to detect the stale disk, using its persisted watermarks. */
static void stale_disk_is_rejected_after_a_full_outage(void **state)
{
    (void)state;
    struct copy copies[3];
    struct cluster *cluster = cluster_with_copies(copies);
    restore_disk(&cluster->servers[0], &copies[0]);
    server_start(&cluster->servers[0]);
    server_start(&cluster->servers[1]);
    cluster_run(cluster, 10000);
    assert_int_equal(cluster->servers[0].fatal_code, TT_ECONFLICT);
    assert_int_equal(cluster->servers[1].fatal_code, 0);
    assert_null(cluster_leader(cluster)); /* electing one could lose the second write */
    server_start(&cluster->servers[2]);
    write_one(cluster, "three");
    cluster_free(cluster);
}

static void two_stale_disks_do_not_form_a_quorum(void **state)
{
    (void)state;
    struct copy copies[3];
    struct cluster *cluster = cluster_with_copies(copies);
    for (size_t i = 0; i < 2; i++) {
        restore_disk(&cluster->servers[i], &copies[i]);
    }
    for (size_t i = 0; i < 3; i++) {
        server_start(&cluster->servers[i]);
    }
    cluster_run(cluster, 10000);
    assert_int_equal(cluster->servers[0].fatal_code, TT_ECONFLICT);
    assert_int_equal(cluster->servers[1].fatal_code, TT_ECONFLICT);
    assert_int_equal(cluster->servers[2].fatal_code, 0);
    assert_null(cluster_leader(cluster));
    cluster_free(cluster);
}

static void lost_vote_is_detected(void **state)
{
    (void)state;
    struct copy copies[3];
    struct cluster *cluster = cluster_with_copies(copies);
    struct server *server = &cluster->servers[0];
    assert_true(server->disk.voted_for != 0);
    server->disk.voted_for = 0;
    server_start(server);
    server_start(&cluster->servers[1]);
    cluster_run(cluster, 10000);
    assert_int_equal(server->fatal_code, TT_ECONFLICT);
    cluster_free(cluster);
}

static void member_rejoins_after_power_loss(void **state)
{
    (void)state;
    struct copy copies[3];
    struct cluster *cluster = cluster_with_copies(copies);
    server_start(&cluster->servers[0]);
    server_start(&cluster->servers[1]);
    write_one(cluster, "three");
    server_start(&cluster->servers[2]);
    cluster_run(cluster, 3000);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(cluster->servers[i].fatal_code, 0);
        assert_int_equal(cluster->servers[i].applied_count, 3);
    }
    cluster_free(cluster);
}

/* ---- diverged logs ---- */

/* Three servers in the roles that let a revert go undetected. */
struct split {
    struct cluster *cluster;
    struct server *offline;  /* missed the writes */
    struct server *reverted; /* acknowledged the writes, and then lost them */
    struct server *intact;   /* has the writes; partitioned since then */
    uint64_t last_index;     /* of the intact server's log */
};

/* How the two histories begin. */
enum fork {
    FORK_LATER_TERM, /* the intact server's term continues, and the other history has a later one */
    FORK_SAME_LEADER, /* the reverted server wins the same term in both */
    FORK_OTHER_LEADER /* the reverted server and the offline one win the same term */
};

/* Runs the cluster until `winner` leads, by suspending the other servers' timers. */
static void elect(struct server *winner)
{
    struct cluster *cluster = winner->cluster;
    for (int ms = 0; ms < 5000 && winner->leading == 0; ms++) {
        for (size_t i = 0; i < cluster->count; i++) {
            if (&cluster->servers[i] != winner) {
                cluster->servers[i].timer_ms = UINT64_MAX;
            }
        }
        cluster_run(cluster, 1);
    }
    assert_true(winner->leading != 0);
}

static void restart(struct server *server)
{
    server_crash(server);
    server_start(server);
}

/* Commits writes on two servers, reverts one of them, and lets it commit `write_count` other writes
 * with the third. */
static struct split split_new(enum fork fork, size_t write_count)
{
    struct cluster *cluster = cluster_new(3, 3);
    struct split split = {cluster, &cluster->servers[0], &cluster->servers[1], &cluster->servers[2],
                          0};
    elect(split.intact);
    write_one(cluster, "common");
    const struct copy copy = copy_of(split.reverted);
    const struct tt_marks marks = *tt_node_marks(split.reverted->node);
    server_crash(split.offline);
    if (fork != FORK_LATER_TERM) {
        restart(split.intact);
        elect(split.reverted);
    }
    for (size_t i = 0; i < 3; i++) {
        write_one(cluster, "kept");
    }
    split.intact->cut = true;
    split.last_index = split.intact->entry_count;
    server_crash(split.reverted);
    restore_disk(split.reverted, &copy);
    split.reverted->marks = marks;
    server_start(split.reverted);
    server_start(split.offline);
    elect(fork == FORK_SAME_LEADER ? split.reverted : split.offline);
    for (size_t i = 0; i < write_count; i++) {
        write_one(cluster, "other");
    }
    return split;
}

/* Ends the partition, and checks that the intact server stops without changing its log. */
static void assert_log_is_kept(const struct split *split)
{
    struct server *intact = split->intact;
    intact->cut = false;
    cluster_run(split->cluster, 5000);
    assert_int_equal(intact->fatal_code, TT_ECONFLICT);
    assert_int_equal(intact->entry_base + intact->entry_count, split->last_index);
    for (size_t i = 0; i < intact->applied_count; i++) {
        assert_string_not_equal(intact->applied[i], "other");
    }
    assert_int_equal(split->offline->fatal_code, 0);
}

static void partitioned_server_keeps_writes_that_the_leader_lacks(void **state)
{
    (void)state;
    const struct split split = split_new(FORK_LATER_TERM, 10);
    assert_log_is_kept(&split);
    write_one(split.cluster, "other");
    cluster_free(split.cluster);
}

static void restarted_server_keeps_writes_that_the_leader_lacks(void **state)
{
    (void)state;
    static const size_t write_counts[] = {0, 1, 10};
    for (size_t i = 0; i < sizeof write_counts / sizeof write_counts[0]; i++) {
        const struct split split = split_new(FORK_LATER_TERM, write_counts[i]);
        for (size_t start = 0; start < 2; start++) {
            restart(split.intact);
            assert_log_is_kept(&split);
        }
        cluster_free(split.cluster);
    }
}

static void compacted_writes_are_kept_from_a_leader_with_a_shorter_log(void **state)
{
    (void)state;
    const struct split split = split_new(FORK_LATER_TERM, 0);
    server_crash(split.intact);
    server_compact(split.intact);
    server_start(split.intact);
    assert_log_is_kept(&split);
    cluster_free(split.cluster);
}

static void second_leader_of_a_term_is_rejected(void **state)
{
    (void)state;
    static const enum fork forks[] = {FORK_SAME_LEADER, FORK_OTHER_LEADER};
    for (size_t i = 0; i < sizeof forks / sizeof forks[0]; i++) {
        const struct split split = split_new(forks[i], 10);
        assert_int_equal(split.intact->disk.term, split.offline->disk.term);
        restart(split.intact);
        assert_log_is_kept(&split);
        cluster_free(split.cluster);
    }
}

/* A later term must not let the returning server depose the quorum's leader. */
static void server_with_a_later_term_stops_instead_of_the_quorum(void **state)
{
    (void)state;
    const struct split split = split_new(FORK_LATER_TERM, 10);
    server_crash(split.intact);
    split.intact->disk.term = split.offline->disk.term + 1;
    server_start(split.intact);
    uint64_t term = split.offline->leading;
    assert_log_is_kept(&split);
    assert_int_equal(split.offline->leading, term);
    cluster_free(split.cluster);
}

/* Runs the cluster for a millisecond, with servers 1 and 2 partitioned from the others. The frames
 * in flight to the server `spared_id` still arrive. */
static void run_partitioned(struct cluster *cluster, uint64_t spared_id)
{
    for (struct tt_list *link = cluster->frames.next; link != &cluster->frames; link = link->next) {
        struct frame *frame = TT_CONTAINER_OF(link, struct frame, link);
        if (frame->to == spared_id) {
            frame->due_ms = cluster->now_ms;
        } else if ((frame->from <= 2) != (frame->to <= 2)) {
            frame->to = CLUSTER_MAX + 1;
        }
    }
    cluster_run(cluster, 1);
}

static void leader_keeps_its_election_id_when_it_hears_of_a_successor(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(5, 5);
    struct server *leader = &cluster->servers[0];
    elect(leader);
    cluster_run(cluster, 1000); /* ends the early elections of the start */
    for (size_t i = 0; i < 5; i++) {
        cluster->servers[i].latency_ms = 1;
    }
    for (size_t i = 2; i < 5; i++) {
        tt_node_peer_absent(cluster->servers[i].node, leader->id);
        tt_node_turn(cluster->servers[i].node);
    }
    for (int ms = 0; ms < 1000 && cluster_leader(cluster) == leader; ms++) {
        run_partitioned(cluster, 0);
    }
    struct server *successor = cluster_leader(cluster); /* the last of the two leaders */
    assert_true(leader->leading != 0 && successor->leading > leader->leading);
    run_partitioned(cluster, 0);
    tt_node_peer_reachable(successor->node, leader->id);
    tt_node_turn(successor->node);
    for (int ms = 0; ms < 100; ms++) {
        run_partitioned(cluster, ms == 0 ? leader->id : 0);
    }
    assert_true(leader->leading != 0);
    assert_int_equal(cluster->servers[1].fatal_code, 0);
    cluster_free(cluster);
}

static void commit_mark_waits_until_the_term_is_durable(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *follower = &cluster->servers[2];
    elect(&cluster->servers[0]);
    write_one(cluster, "one");
    server_crash(follower);
    follower->marks.committed = (struct tt_commit_mark){0};
    restart(&cluster->servers[0]);
    restart(&cluster->servers[1]);
    elect(&cluster->servers[1]);
    server_start(follower);
    follower->log_held = true;
    cluster_run(cluster, 200);
    struct tt_cluster_status status;
    tt_node_status(follower->node, &status);
    assert_true(status.commit_index >= follower->entry_count);
    /* Every member starts with the first entry committed. */
    assert_int_equal(tt_node_marks(follower->node)->committed.index, 1);
    follower->log_held = false;
    cluster_run(cluster, 200);
    assert_int_equal(tt_node_marks(follower->node)->committed.index, follower->entry_count);
    cluster_free(cluster);
}

static void uncommitted_entries_are_replaced_after_a_restart(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct tt_propose_op lost;
    write_one(cluster, "one");
    struct server *former = cluster_leader(cluster);
    former->cut = true;
    propose(former, &lost, "lost");
    write_one(cluster, "two");
    former->cut = false;
    restart(former);
    cluster_run(cluster, 3000);
    assert_int_equal(former->fatal_code, 0);
    assert_int_equal(former->applied_count, 2);
    assert_string_equal(former->applied[1], "two");
    cluster_free(cluster);
}

/* ---- watermark file ---- */

static bool is_member(const void *ctx, uint64_t member_id)
{
    const uint64_t *present = ctx; /* zero-terminated */
    while (*present != 0 && *present != member_id) {
        present++;
    }
    return *present != 0;
}

static void watermarks_are_monotonic_and_persistent(void **state)
{
    (void)state;
    TT_AUTO(tt_disk_memory) memory = tt_disk_memory_new();
    const struct tt_disk *disk = tt_disk_memory_disk(memory);
    struct tt_marks marks;
    struct tt_marks again;
    static const uint64_t present[] = {1, 3, TT_MARKS_MAX, 0};
    assert_int_equal(tt_disk_mkdir(disk, "m", NULL), 0);
    assert_int_equal(tt_marks_load(disk, "m", "c", &marks, NULL), 0);
    assert_null(tt_marks_find(&marks, 1));
    for (uint64_t id = 1; id <= TT_MARKS_MAX + 5; id++) { /* the oldest former member is evicted */
        tt_marks_raise(&marks, &(struct tt_mark){id, 2 * id, 10 * id}, is_member, present);
    }
    tt_marks_raise(&marks, &(struct tt_mark){20, 41, 7}, is_member, present);
    assert_null(tt_marks_find(&marks, 2));
    assert_null(tt_marks_find(&marks, 7));
    assert_non_null(tt_marks_find(&marks, 8));
    assert_int_equal(tt_marks_find(&marks, 1)->index, 10);
    assert_int_equal(tt_marks_find(&marks, 3)->index, 30);
    marks.committed = (struct tt_commit_mark){.index = 77, .election_id = 3};
    assert_int_equal(tt_marks_save(disk, "m", "c", &marks, NULL), 0);
    assert_int_equal(tt_marks_load(disk, "m", "c", &again, NULL), 0);
    assert_memory_equal(&again, &marks, sizeof marks);
    assert_int_equal(tt_marks_find(&again, 20)->ballot, 41);
    assert_int_equal(tt_marks_find(&again, 20)->index, 200);
    assert_int_equal(tt_marks_load(disk, "m", "another", &again, NULL), 0);
    assert_null(tt_marks_find(&again, 20));
    tt_disk_memory_rot(memory, "m/marks", 100, 1);
    assert_int_equal(tt_marks_load(disk, "m", "c", &again, NULL), TT_ECORRUPT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(member_with_a_stale_disk_exits),
        cmocka_unit_test(stale_disk_is_rejected_after_a_full_outage),
        cmocka_unit_test(two_stale_disks_do_not_form_a_quorum),
        cmocka_unit_test(lost_vote_is_detected),
        cmocka_unit_test(member_rejoins_after_power_loss),
        cmocka_unit_test(partitioned_server_keeps_writes_that_the_leader_lacks),
        cmocka_unit_test(restarted_server_keeps_writes_that_the_leader_lacks),
        cmocka_unit_test(compacted_writes_are_kept_from_a_leader_with_a_shorter_log),
        cmocka_unit_test(second_leader_of_a_term_is_rejected),
        cmocka_unit_test(server_with_a_later_term_stops_instead_of_the_quorum),
        cmocka_unit_test(leader_keeps_its_election_id_when_it_hears_of_a_successor),
        cmocka_unit_test(commit_mark_waits_until_the_term_is_durable),
        cmocka_unit_test(uncommitted_entries_are_replaced_after_a_restart),
        cmocka_unit_test(watermarks_are_monotonic_and_persistent),
    };
    return cmocka_run_group_tests_name("raft/marks", tests, NULL, NULL);
}
