/* Tests which senders may send which messages: a well-formed frame from an unauthorized server has
 * no effect. */
#include "tests/unit/raft/node/node_cluster.h"

enum { NON_MEMBER = 4000, FAR = 1000 };

/* Delivers a frame from the peer `from`, as if the transport had accepted it. The frame claims a
 * complete log, so that the receiver does not suspect a stale disk. */
static void send_message(struct server *to, uint64_t from, Tt__Peer__Message *message,
                         const char *payload)
{
    message->ballot = 2 * FAR;
    message->stored = message->kept = FAR;
    struct tt_bytes *head = peer_encode(peer_cluster_hash("test"), message);
    struct tt_bytes *attachment = tt_bytes_new(payload, strlen(payload));
    struct tt_bytes *parts[] = {head, attachment};
    struct tt_bytes *frame = tt_bytes_join(parts, 2);
    tt_node_receive(to->node, from, frame);
    tt_node_turn(to->node);
    tt_bytes_unref(frame);
    tt_bytes_unref(attachment);
    tt_bytes_unref(head);
}

static uint64_t term_of(const struct server *server)
{
    struct tt_node_view view;
    tt_node_view(server->node, &view);
    return view.term;
}

static void heartbeat(struct server *to, uint64_t from, uint64_t term)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__AppendEntries append = TT__PEER__APPEND_ENTRIES__INIT;
    append.term = term;
    message.body_case = TT__PEER__MESSAGE__BODY_APPEND_ENTRIES;
    message.append_entries = &append;
    send_message(to, from, &message, "");
}

static void request_vote(struct server *to, uint64_t from, uint64_t term)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__RequestVote vote = TT__PEER__REQUEST_VOTE__INIT;
    vote.term = term;
    vote.last_log_index = vote.last_log_term = term;
    vote.disrupt_leader = true;
    message.body_case = TT__PEER__MESSAGE__BODY_REQUEST_VOTE;
    message.request_vote = &vote;
    send_message(to, from, &message, "");
}

static void send_append_result(struct server *to, uint64_t from, uint64_t term)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__AppendEntriesResult result = TT__PEER__APPEND_ENTRIES_RESULT__INIT;
    result.term = term;
    message.body_case = TT__PEER__MESSAGE__BODY_APPEND_ENTRIES_RESULT;
    message.append_entries_result = &result;
    send_message(to, from, &message, "");
}

static void send_timeout_now(struct server *to, uint64_t from, uint64_t term)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__TimeoutNow now = TT__PEER__TIMEOUT_NOW__INIT;
    now.term = term;
    message.body_case = TT__PEER__MESSAGE__BODY_TIMEOUT_NOW;
    message.timeout_now = &now;
    send_message(to, from, &message, "");
}

/* Claims that the receiver once had more state. A server that receives this claim from a voter
 * concludes that its disk is stale and exits. */
static void claim_stale_disk(struct server *to, uint64_t from)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__ReadIndex request = TT__PEER__READ_INDEX__INIT;
    message.observed_ballot = 2 * FAR;
    message.observed_kept = FAR;
    message.body_case = TT__PEER__MESSAGE__BODY_READ_INDEX;
    message.read_index = &request;
    send_message(to, from, &message, "");
}

static void forward(struct server *to, uint64_t from, const char *command)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__Forward wire = TT__PEER__FORWARD__INIT;
    uint32_t timeout_ms = 5000;
    uint32_t size = (uint32_t)strlen(command);
    wire.term = term_of(to);
    wire.first_request = 1;
    wire.timeout_ms = &timeout_ms;
    wire.size = &size;
    wire.n_timeout_ms = wire.n_size = 1;
    message.body_case = TT__PEER__MESSAGE__BODY_FORWARD;
    message.forward = &wire;
    send_message(to, from, &message, command);
}

static void request_removal(struct server *to, uint64_t from, uint64_t id)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__Change wire = TT__PEER__CHANGE__INIT;
    wire.timeout_ms = 5000;
    wire.kind = TT_CHANGE_REMOVE;
    wire.id = id;
    message.body_case = TT__PEER__MESSAGE__BODY_CHANGE;
    message.change = &wire;
    send_message(to, from, &message, "");
}

static void request_read_index(struct server *to, uint64_t from)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__ReadIndex request = TT__PEER__READ_INDEX__INIT;
    request.request = 1;
    request.term = term_of(to);
    message.body_case = TT__PEER__MESSAGE__BODY_READ_INDEX;
    message.read_index = &request;
    send_message(to, from, &message, "");
}

/* Announces a configuration of `members` at `index`. */
static void announce_config(struct server *to, uint64_t from, uint64_t index,
                            const struct tt_membership *members)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__MemberInfo info = TT__PEER__MEMBER_INFO__INIT;
    struct tt_bytes *config;
    assert_int_equal(tt_membership_encode(members, &config, NULL), 0);
    info.known_index = index;
    info.known.data = (uint8_t *)(uintptr_t)config->ptr;
    info.known.len = config->size;
    message.body_case = TT__PEER__MESSAGE__BODY_MEMBER_INFO;
    message.member_info = &info;
    send_message(to, from, &message, "");
    tt_bytes_unref(config);
}

static void change(struct cluster *cluster, struct tt_change_op *op, enum tt_change_kind kind,
                   uint64_t id)
{
    struct server *leader = cluster_elect(cluster);
    memset(op, 0, sizeof *op);
    op->code = 1;
    op->kind = kind;
    op->member.id = id;
    (void)snprintf(op->member.name, sizeof op->member.name, "s%d", (int)id);
    (void)snprintf(op->member.peer_address, sizeof op->member.peer_address, "127.0.0.1:%d",
                   (int)id);
    tt_node_change(leader->node, op);
    cluster_run(cluster, 2000);
    assert_int_equal(op->code, 0);
}

/* Sends every kind of Raft message from `from` to the other servers, with a very high term. */
static void send_disruptive_messages(struct cluster *cluster, uint64_t from)
{
    for (size_t i = 0; i < 3; i++) {
        struct server *server = &cluster->servers[i];
        if (server->id == from) {
            continue;
        }
        heartbeat(server, from, FAR);
        request_vote(server, from, FAR);
        send_append_result(server, from, FAR);
        send_timeout_now(server, from, FAR);
        claim_stale_disk(server, from);
        assert_int_equal(server->fatal_code, 0);
    }
}

static void assert_untouched(struct cluster *cluster, const struct server *leader, uint64_t term)
{
    struct tt_propose_op op;
    cluster_run(cluster, 1500);
    assert_ptr_equal(cluster_leader(cluster), leader);
    assert_int_equal(term_of(leader), term);
    propose(cluster_leader(cluster), &op, "it goes on");
    cluster_run(cluster, 20);
    assert_int_equal(op.code, 0);
}

static void non_member_messages_are_ignored(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *leader = cluster_elect(cluster);
    cluster_run(cluster, 100);
    uint64_t term = term_of(leader);
    size_t applied = leader->applied_count;
    send_disruptive_messages(cluster, NON_MEMBER);
    size_t frames = cluster_frames(cluster);
    forward(leader, NON_MEMBER, "forged");
    request_removal(leader, NON_MEMBER, leader->id % 3 + 1);
    request_read_index(leader, NON_MEMBER);
    assert_int_equal(cluster_frames(cluster), frames); /* not even a response */
    assert_untouched(cluster, leader, term);
    assert_int_equal(leader->applied_count, applied + 1);
    cluster_free(cluster);
}

static void removed_member_messages_are_ignored(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *leader = cluster_elect(cluster);
    struct server *removed = &cluster->servers[leader->id % 3];
    struct tt_change_op op;
    change(cluster, &op, TT_CHANGE_REMOVE, removed->id);
    assert_false(tt_node_is_member(leader->node, removed->id, "s1") ||
                 tt_node_is_member(leader->node, removed->id, "s2") ||
                 tt_node_is_member(leader->node, removed->id, "s3"));
    removed->cut = true;
    uint64_t term = term_of(leader);
    size_t applied = leader->applied_count;
    send_disruptive_messages(cluster, removed->id);
    forward(leader, removed->id, "forged");
    assert_untouched(cluster, leader, term);
    assert_int_equal(leader->applied_count, applied + 1);
    cluster_free(cluster);
}

static void non_voter_forwards_writes_but_cannot_lead_or_vote(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(4, 3);
    struct server *leader = cluster_elect(cluster);
    struct tt_change_op op;
    change(cluster, &op, TT_CHANGE_ADD, 4);
    uint64_t term = term_of(leader);
    size_t applied = leader->applied_count;
    forward(leader, 4, "of a client");
    forward(leader, 4, "?what no member could apply");
    cluster_run(cluster, 20);
    assert_int_equal(leader->applied_count, applied + 1);
    assert_string_equal(leader->applied[applied], "of a client");
    send_disruptive_messages(cluster, 4);
    assert_untouched(cluster, leader, term);
    cluster_free(cluster);
}

/* Both the id and the name in the certificate must match. */
static void a_member_is_known_by_its_id_and_name(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(2, 2);
    const struct tt_node *node = cluster_elect(cluster)->node;
    assert_true(tt_node_is_member(node, 2, "s2"));
    assert_false(tt_node_is_member(node, 2, "s1"));
    assert_false(tt_node_is_member(node, 3, "s3"));
    cluster_free(cluster);
}

/* While the follower is partitioned, server 4 joins, another server is removed and 4 becomes
 * leader. The follower's configuration therefore does not contain its leader. */
static void returning_follower_accepts_a_newly_added_leader(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(4, 3);
    struct server *leader = cluster_elect(cluster);
    struct server *away = &cluster->servers[leader->id % 3];
    struct server *replaced = &cluster->servers[away->id % 3];
    struct tt_change_op op;
    away->cut = true;
    change(cluster, &op, TT_CHANGE_ADD, 4);
    change(cluster, &op, TT_CHANGE_PROMOTE, 4);
    change(cluster, &op, TT_CHANGE_REMOVE, replaced->id);
    replaced->cut = true;
    change(cluster, &op, TT_CHANGE_TRANSFER, 4);
    assert_int_not_equal(cluster->servers[3].leading, 0);
    assert_false(tt_node_is_member(away->node, 4, "s4"));
    away->cut = false;
    cluster_run(cluster, 5000);
    struct tt_propose_op write;
    propose(away, &write, "through it");
    cluster_run(cluster, 100);
    assert_int_equal(write.code, 0);
    assert_true(tt_node_is_member(away->node, 4, "s4"));
    assert_false(tt_node_is_member(away->node, replaced->id, "s1") ||
                 tt_node_is_member(away->node, replaced->id, "s2") ||
                 tt_node_is_member(away->node, replaced->id, "s3"));
    cluster_free(cluster);
}

static void only_a_member_with_a_log_vouches_for_others(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(4, 3);
    struct server *leader = cluster_elect(cluster);
    struct tt_change_op op;
    change(cluster, &op, TT_CHANGE_ADD, 4);
    struct tt_membership more = cluster->first;
    more.members[more.count++] = (struct tt_member){
        .id = NON_MEMBER, .name = "x", .peer_address = "127.0.0.1:9", .role = TT_ROLE_VOTER};
    announce_config(leader, NON_MEMBER, 900, &more);
    announce_config(leader, 4, 900, &more);
    assert_false(tt_node_is_member(leader->node, NON_MEMBER, "x"));
    /* Older than the leader's configuration. */
    announce_config(leader, leader->id % 3 + 1, 1, &more);
    assert_false(tt_node_is_member(leader->node, NON_MEMBER, "x"));
    announce_config(leader, leader->id % 3 + 1, 900, &more);
    assert_true(tt_node_is_member(leader->node, NON_MEMBER, "x"));
    cluster_free(cluster);
}

/* A joining server ignores all senders except the members introduced to it. */
static void new_server_accepts_only_introduced_members(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(2, 1);
    struct server *fresh = &cluster->servers[1];
    heartbeat(fresh, NON_MEMBER, FAR);
    assert_int_equal(term_of(fresh), 0);
    heartbeat(fresh, 1, 7);
    assert_int_equal(term_of(fresh), 7);
    cluster_free(cluster);
}

static void a_removal_and_its_command_are_one_entry(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *leader = cluster_elect(cluster);
    struct server *follower = &cluster->servers[leader->id % 3];
    struct server *removed = &cluster->servers[follower->id % 3];
    struct tt_change_op op = {.code = 1, .kind = TT_CHANGE_REMOVE, .member.id = removed->id};
    cluster_run(cluster, 100);
    size_t applied = leader->applied_count;
    op.command = tt_bytes_new("?", 1); /* invalid command: no member is removed */
    tt_node_change(follower->node, &op);
    cluster_run(cluster, 100);
    assert_int_equal(op.code, TT_ECORRUPT);
    assert_int_equal(leader->applied_count, applied);
    tt_bytes_unref(op.command);
    op.code = 1;
    op.command = tt_bytes_new("@revoke", 7);
    tt_node_change(follower->node, &op);
    cluster_run(cluster, 100);
    assert_int_equal(op.code, 0);
    tt_bytes_unref(op.command);
    const struct server *rest[] = {leader, follower};
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(rest[i]->applied_count, applied + 1);
        assert_string_equal(rest[i]->applied[applied], "Trevoke"); /* with the leader's stamp */
    }
    /* The command is also replayed from the log after a restart. */
    server_crash(follower);
    server_start(follower);
    cluster_run(cluster, 1000);
    assert_string_equal(follower->applied[applied], "Trevoke");
    cluster_free(cluster);
}

static void change_that_a_new_leader_replaces_is_not_acknowledged(void **state)
{
    (void)state;
    struct cluster *cluster = cluster_new(3, 3);
    struct server *leader = cluster_elect(cluster);
    uint64_t next_id = leader->id % 3 + 1;
    struct tt_node_view view;
    cluster_run(cluster, 100);
    tt_node_view(leader->node, &view);
    leader->cut = true;
    struct tt_change_op op = {.code = 1, .kind = TT_CHANGE_REMOVE, .member.id = next_id % 3 + 1};
    tt_node_change(leader->node, &op);
    tt_node_turn(leader->node);
    cluster_run(cluster, 10);
    assert_int_equal(op.code, 1);

    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__AppendEntries append = TT__PEER__APPEND_ENTRIES__INIT;
    Tt__Peer__Entry barrier = TT__PEER__ENTRY__INIT, *entries[] = {&barrier};
    append.term = barrier.term = view.term + 1;
    append.prev_log_index = view.last_index;
    append.prev_log_term = view.term;
    append.leader_commit = view.last_index + 1;
    append.n_entries = 1;
    append.entries = entries;
    barrier.type = RAFT_BARRIER;
    barrier.size = 8;
    message.body_case = TT__PEER__MESSAGE__BODY_APPEND_ENTRIES;
    message.append_entries = &append;
    send_message(leader, next_id, &message, "12345678");
    cluster_run(cluster, 10);
    assert_int_equal(op.code, TT_ETIMEOUT);
    cluster_free(cluster);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(non_member_messages_are_ignored),
        cmocka_unit_test(removed_member_messages_are_ignored),
        cmocka_unit_test(non_voter_forwards_writes_but_cannot_lead_or_vote),
        cmocka_unit_test(a_member_is_known_by_its_id_and_name),
        cmocka_unit_test(returning_follower_accepts_a_newly_added_leader),
        cmocka_unit_test(only_a_member_with_a_log_vouches_for_others),
        cmocka_unit_test(new_server_accepts_only_introduced_members),
        cmocka_unit_test(a_removal_and_its_command_are_one_entry),
        cmocka_unit_test(change_that_a_new_leader_replaces_is_not_acknowledged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
