/* Tests the peer transport on loopback with real certificates: delivery, refused connections and
 * limits. */
#include "tests/unit/raft/transport/transport_world.h"

static void three_servers_reach_each_other_in_order(void **state)
{
    enum { COUNT = 2000 };
    struct world *world = *state;
    cluster_up(world, 3);
    for (uint64_t value = 1; value <= COUNT; value++) {
        send_text(world, 1, 2, value);
        send_text(world, 2, 3, value);
        send_text(world, 3, 1, value);
    }
    for (uint64_t id = 1; id <= 3; id++) {
        WAIT_UNTIL(world, world->nodes[id].text_count == COUNT);
        assert_true(world->nodes[id].in_order);
    }
}

static void the_largest_frame_arrives_whole(void **state)
{
    struct world *world = *state;
    cluster_up(world, 2);
    send_blob(world, 1, 2, TT_TRANSPORT_FAST, TT_TRANSPORT_FRAME_SIZE_MAX);
    send_blob(world, 1, 2, TT_TRANSPORT_BULK, TT_TRANSPORT_FRAME_SIZE_MAX);
    send_blob(world, 1, 2, TT_TRANSPORT_FAST, 0);
    WAIT_UNTIL(world, world->nodes[2].blob_count == 3);
    assert_int_equal(world->nodes[2].blob_size, 2 * TT_TRANSPORT_FRAME_SIZE_MAX);
}

static void snapshot_chunks_do_not_delay_a_heartbeat(void **state)
{
    enum { CHUNKS = 24, CHUNK_SIZE = 512 << 10 };
    struct world *world = *state;
    /* Each chunk waits for the core's confirmation. */
    world->overrides.receive_window_size = 256 << 10;
    cluster_up(world, 2);
    for (int i = 0; i < CHUNKS; i++) {
        send_blob(world, 1, 2, TT_TRANSPORT_BULK, CHUNK_SIZE);
    }
    send_text(world, 1, 2, 1);
    WAIT_UNTIL(world, world->nodes[2].text_count == 1);
    assert_true(world->nodes[2].blobs_before_text < CHUNKS / 2);
    WAIT_UNTIL(world, world->nodes[2].blob_count == CHUNKS);
}

/* When node 2's core stops draining, node 1 must neither block nor use unbounded memory. */
static void a_hung_peer_costs_a_bounded_queue(void **state)
{
    enum { QUEUE_SIZE = 2 << 20, WINDOW_SIZE = 1 << 20 };
    struct world *world = *state;
    world->overrides.queue_size_max = QUEUE_SIZE;
    world->overrides.receive_window_size = WINDOW_SIZE;
    cluster_up(world, 2);
    struct node *sender = &world->nodes[1];
    uint64_t end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS;
    /* Sends until a second stats report shows more overflows. The queue may overflow before the
     * window is full, but not for the whole second between two reports. */
    uint64_t first_count = 0;
    while ((first_count == 0 || sender->stats.overflow_count == first_count) &&
           tt_clock_ms(tt_clock_real()) < end_ms) {
        first_count = first_count == 0 ? sender->stats.overflow_count : first_count;
        send_blob(world, 1, 2, TT_TRANSPORT_FAST, PART_SIZE);
        (void)tt_mailbox_drain(sender->box);
        uv_sleep(1);
    }
    assert_true(sender->stats.overflow_count > 1);
    assert_true(sender->stats.queued_size_peak <= QUEUE_SIZE);
    assert_true(sender->stats.dropped_count >= 1);
    assert_int_equal(world->nodes[2].blob_count, 0);
    (void)tt_mailbox_drain(world->nodes[2].box); /* everything that it had buffered */
    assert_true(world->nodes[2].blob_size >= WINDOW_SIZE - PART_SIZE);
    assert_true(world->nodes[2].blob_size <= WINDOW_SIZE + PART_SIZE);
    /* The transport recovers once node 2 drains again. Frames sent before that may be lost. */
    end_ms = tt_clock_ms(tt_clock_real()) + WAIT_MS;
    while (world->nodes[2].text_count == 0 && tt_clock_ms(tt_clock_real()) < end_ms) {
        send_text(world, 1, 2, 1);
        drain(world);
        uv_sleep(1);
    }
    assert_true(world->nodes[2].text_count >= 1);
}

static void send_parts(struct world *world, struct tt_bytes *part, size_t count)
{
    struct tt_bytes *parts[TT_TRANSPORT_PARTS_MAX];
    for (size_t i = 0; i < count; i++) {
        parts[i] = part;
    }
    tt_transport_send(world->nodes[1].transport, 2, TT_TRANSPORT_FAST, BLOB, parts, count);
}

/* The queue limit counts the bytes to be sent to a peer, even if the parts share memory. */
static void shared_parts_count_toward_the_queue_limit(void **state)
{
    enum { QUEUE_SIZE = 1 << 20, MOST = QUEUE_SIZE / PART_SIZE };
    struct world *world = *state;
    uint8_t *data = NULL;
    struct tt_bytes *part = tt_bytes_new_uninit(PART_SIZE, &data);
    memset(data, 'p', PART_SIZE);
    world->overrides.queue_size_max = QUEUE_SIZE;
    cluster_up(world, 2);
    send_parts(world, part, MOST - 1);
    WAIT_UNTIL(world, world->nodes[2].blob_count == 1);
    assert_int_equal(world->nodes[2].blob_size, (MOST - 1) * PART_SIZE);
    send_parts(world, part, MOST);
    WAIT_UNTIL(world, world->nodes[1].stats.overflow_count == 1);
    assert_int_equal(world->nodes[2].blob_count, 1);
    tt_bytes_unref(part);
}

static void a_restarted_peer_is_dialled_again(void **state)
{
    struct world *world = *state;
    cluster_up(world, 2);
    node_down(world, 2);
    WAIT_UNTIL(world, !world->nodes[1].reachable[2]);
    WAIT_UNTIL(world, world->nodes[1].absent[2]); /* the closed port is detected */
    node_up(world, 2);
    node_set_peers(world, 2, 2);
    WAIT_UNTIL(world, world->nodes[1].reachable[2] && world->nodes[2].reachable[1]);
    assert_false(world->nodes[1].absent[2]);
    send_text(world, 1, 2, 7);
    WAIT_UNTIL(world, world->nodes[2].last_value == 7);
}

/* Node 1 would back off for at least 30 s, but node 2's incoming connection shows that it is up. */
static void incoming_connection_resets_the_backoff(void **state)
{
    struct world *world = *state;
    world->overrides.backoff_ms_min = 60000;
    world->overrides.backoff_ms_max = 60000;
    cluster_up(world, 2);
    node_down(world, 2);
    WAIT_UNTIL(world, !world->nodes[1].reachable[2]);
    node_up(world, 2);
    node_set_peers(world, 2, 2);
    WAIT_UNTIL(world, world->nodes[1].reachable[2]);
}

/* Node 1 claims to be member 3, but its certificate names s1. */
static void a_member_id_that_is_not_in_the_certificate_is_refused(void **state)
{
    struct world *world = *state;
    node_up_as(world, 1, 3);
    node_up(world, 2);
    world->nodes[3].port = world->nodes[1].port;
    struct tt_member member = member_of(world, 2);
    tt_transport_set_peers(world->nodes[1].transport, &member, 1);
    node_set_peers(world, 2, 3);
    send_text(world, 1, 2, 1);
    WAIT_UNTIL(world, world->nodes[2].stats.refused_count >= 1);
    assert_int_equal(world->nodes[2].text_count, 0);
    assert_false(world->nodes[1].reachable[2]);
    world->nodes[3].port = 0;
}

/* The peer table names member 2 as s2, but s3 listens at its address. */
static void peer_with_the_wrong_name_is_refused(void **state)
{
    struct world *world = *state;
    node_up(world, 1);
    node_up(world, 3);
    world->nodes[2].port = world->nodes[3].port;
    struct tt_member member = member_of(world, 2);
    tt_transport_set_peers(world->nodes[1].transport, &member, 1);
    struct tt_member first = member_of(world, 1);
    tt_transport_set_peers(world->nodes[3].transport, &first, 1);
    /* Node 1 does not know node 3, so the connection from 3 to 1 is refused as well. */
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count >= 1);
    assert_false(world->nodes[1].reachable[2]);
    assert_false(world->nodes[3].reachable[1]);
    assert_int_equal(world->nodes[1].stats.connect_count, 0);
    world->nodes[2].port = 0;
}

/* Sets server 1's committed configuration to the first `count` servers. */
static void commit(struct world *world, uint64_t index, size_t count)
{
    struct tt_membership membership = {.count = count};
    for (size_t i = 0; i < count; i++) {
        membership.members[i] = member_of(world, i + 1);
    }
    tt_transport_set_committed(world->nodes[1].transport, index, &membership);
}

static void removed_member_is_cut_off_and_notified_on_commit(void **state)
{
    struct world *world = *state;
    cluster_up(world, 3);
    commit(world, 1, 3);
    node_set_peers(world, 1, 2); /* an uncommitted configuration without 3 */
    WAIT_UNTIL(world, !world->nodes[3].reachable[1] && !world->nodes[1].reachable[3]);
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count > 1);
    assert_int_equal(world->nodes[3].removed_index, 0);
    commit(world, 77, 2);
    WAIT_UNTIL(world, world->nodes[3].removed_index == 77);
    send_text(world, 1, 2, 5);
    WAIT_UNTIL(world, world->nodes[2].last_value == 5);
    assert_true(world->nodes[1].reachable[2] && world->nodes[2].removed_index == 0);
}

/* A non-voter has no log to prove a removal. If it were trusted, one false notice to each member
 * would stop the whole cluster. */
static void removal_notice_from_a_non_voter_is_ignored(void **state)
{
    struct world *world = *state;
    node_up(world, 1);
    node_up(world, 3);
    commit(world, 77, 2);
    struct tt_member sender = member_of(world, 1);
    sender.role = TT_ROLE_SPARE;
    tt_transport_set_peers(world->nodes[3].transport, &sender, 1);
    /* Node 3 reconnected after the notice. */
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count > 1);
    assert_int_equal(world->nodes[3].removed_index, 0);
    sender.role = TT_ROLE_VOTER;
    tt_transport_set_peers(world->nodes[3].transport, &sender, 1);
    WAIT_UNTIL(world, world->nodes[3].removed_index == 77);
}

/* Removal revokes the member's certificate. Without the notice, the member would never learn why
 * its connections are refused. */
static void removed_member_is_notified_despite_revocation(void **state)
{
    struct world *world = *state;
    const struct tt_revocation revoked = {.id = TT_STR("server.s3"), .revision = 1};
    world_defer_revocation(world, 1);
    node_up(world, 1);
    node_up(world, 3);
    node_set_peers(world, 1, 3);
    node_set_peers(world, 3, 3);
    WAIT_UNTIL(world, world->nodes[3].reachable[1]);
    tt_tls_context_revoke(world->server_tls[1], "", &revoked, 1);
    WAIT_UNTIL(world, !world->nodes[3].reachable[1]);
    WAIT_UNTIL(world, world->nodes[1].stats.refused_count > 0); /* refused, but still a member */
    assert_int_equal(world->nodes[3].removed_index, 0);
    node_set_peers(world, 1, 2);
    commit(world, 77, 2);
    WAIT_UNTIL(world, world->nodes[3].removed_index == 77);
}

static void a_revoked_peer_is_cut_off(void **state)
{
    struct world *world = *state;
    char path[FIXTURE_PATH_SIZE];
    struct tt_pki_info info;
    struct tt_err err;
    TT_AUTO_BUF struct tt_buf pem = {0};
    tt_err_init(&err);
    cluster_up(world, 3);
    fixture_must(tt_file_read(fixture_path(&world->fixture, "s3.crt", path), TT_PKI_PEM_SIZE_MAX,
                              &pem, &err),
                 &err);
    fixture_must(tt_pki_cert_info(tt_buf_view(&pem), &info, &err), &err);
    const struct tt_revocation revoked = {.id = tt_str_c(info.identity.serial)};
    tt_tls_context_revoke(world->server_tls[1], "", &revoked, 1);
    tt_tls_context_revoke(world->client_tls[1], "", &revoked, 1);
    WAIT_UNTIL(world, !world->nodes[1].reachable[3] && !world->nodes[3].reachable[1]);
    WAIT_UNTIL(world, world->nodes[1].stats.cut_count >= 2);
    assert_true(world->nodes[1].reachable[2]);
    tt_tls_context_revoke(world->server_tls[1], "", NULL, 0);
    tt_tls_context_revoke(world->client_tls[1], "", NULL, 0);
    WAIT_UNTIL(world, world->nodes[1].reachable[3] && world->nodes[3].reachable[1]);
}

/* The id, name and certificate are correct, but the data directory is not the one that the peers
 * know. */
static void member_that_lost_its_data_is_refused_and_notified(void **state)
{
    struct world *world = *state;
    cluster_up(world, 3);
    node_down(world, 3);
    WAIT_UNTIL(world, !world->nodes[1].reachable[3] && !world->nodes[2].reachable[3]);
    tt_disk_memory_free(world->disks[3]);
    world->disks[3] = tt_disk_memory_new();
    assert_int_equal(tt_disk_mkdir(tt_disk_memory_disk(world->disks[3]), "member", NULL), 0);
    world->overrides.incarnation = 999;
    node_up(world, 3);
    node_set_peers(world, 3, 3);
    WAIT_UNTIL(world, world->nodes[3].disowned_by != 0);
    WAIT_UNTIL(world,
               world->nodes[1].stats.refused_count + world->nodes[2].stats.refused_count > 0);
    send_text(world, 3, 1, 1);
    send_text(world, 1, 3, 1);
    send_text(world, 1, 2, 1);
    WAIT_UNTIL(world, world->nodes[2].text_count == 1);
    assert_false(world->nodes[1].reachable[3] || world->nodes[3].reachable[1]);
    assert_int_equal(world->nodes[1].text_count + world->nodes[3].text_count, 0);
    /* The original incarnation is accepted again. */
    node_down(world, 3);
    world->overrides.incarnation = 0;
    node_up(world, 3);
    node_set_peers(world, 3, 3);
    WAIT_UNTIL(world, all_reachable(world, 3));
    assert_int_equal(world->nodes[3].disowned_by, 0);
}

/* Peers remember an incarnation across a restart of either side. */
static void known_incarnations_survive_a_restart(void **state)
{
    struct world *world = *state;
    cluster_up(world, 2);
    node_down(world, 1);
    node_down(world, 2);
    node_up(world, 1);
    node_set_peers(world, 1, 2);
    world->overrides.incarnation = 999;
    node_up(world, 2);
    node_set_peers(world, 2, 2);
    WAIT_UNTIL(world, world->nodes[2].disowned_by == 1);
    assert_false(world->nodes[1].reachable[2]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TRANSPORT_TEST(three_servers_reach_each_other_in_order),
        TRANSPORT_TEST(the_largest_frame_arrives_whole),
        TRANSPORT_TEST(snapshot_chunks_do_not_delay_a_heartbeat),
        TRANSPORT_TEST(a_hung_peer_costs_a_bounded_queue),
        TRANSPORT_TEST(shared_parts_count_toward_the_queue_limit),
        TRANSPORT_TEST(a_restarted_peer_is_dialled_again),
        TRANSPORT_TEST(incoming_connection_resets_the_backoff),
        TRANSPORT_TEST(a_member_id_that_is_not_in_the_certificate_is_refused),
        TRANSPORT_TEST(peer_with_the_wrong_name_is_refused),
        TRANSPORT_TEST(removed_member_is_cut_off_and_notified_on_commit),
        TRANSPORT_TEST(removal_notice_from_a_non_voter_is_ignored),
        TRANSPORT_TEST(removed_member_is_notified_despite_revocation),
        TRANSPORT_TEST(a_revoked_peer_is_cut_off),
        TRANSPORT_TEST(member_that_lost_its_data_is_refused_and_notified),
        TRANSPORT_TEST(known_incarnations_survive_a_restart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
