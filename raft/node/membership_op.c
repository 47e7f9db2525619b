/* Executes one membership change at a time; the header describes the states.
 * Failure modes: an invalid step fails the op with its reason and appends nothing. A timeout is
 * TT_EUNAVAILABLE before anything was appended, and TT_ETIMEOUT afterwards, when the change may or
 * may not take effect. A PROMOTE that fails during catch-up leaves a standby, which can be promoted
 * again. */
#include "raft/node/membership_op.h"

#include <inttypes.h>
#include <stdio.h>

#include "raft/node/node_parts.h"

enum { PROBE_RETRY_MS = 200 };

static bool invariant(const struct tt_sm *sm, uint32_t state)
{
    const struct membership_op *change = TT_CONTAINER_OF(sm, struct membership_op, sm);
    bool owned = change->op != NULL || change->peer_id != 0;
    return (state == CHANGE_IDLE) == !owned && (state != CHANGE_APPENDED || change->index > 0);
}

#define FROM_WAITING                                                                               \
    (TT_SM_BIT(CHANGE_IDLE) | TT_SM_BIT(CHANGE_PROBING) | TT_SM_BIT(CHANGE_APPENDED) |             \
     TT_SM_BIT(CHANGE_CATCHING_UP) | TT_SM_BIT(CHANGE_DRAINING))
static const struct tt_sm_state STATES[] = {
    [CHANGE_IDLE] = {"idle", TT_SM_BIT(CHANGE_WAITING), true},
    [CHANGE_WAITING] = {"waiting", FROM_WAITING, true},
    [CHANGE_PROBING] = {"probing", TT_SM_BIT(CHANGE_IDLE) | TT_SM_BIT(CHANGE_APPENDED), true},
    [CHANGE_APPENDED] = {"appended", TT_SM_BIT(CHANGE_IDLE) | TT_SM_BIT(CHANGE_CATCHING_UP), true},
    [CHANGE_CATCHING_UP] = {"catching up", TT_SM_BIT(CHANGE_IDLE) | TT_SM_BIT(CHANGE_APPENDED),
                            true},
    [CHANGE_DRAINING] = {"draining", TT_SM_BIT(CHANGE_IDLE) | TT_SM_BIT(CHANGE_TRANSFERRING), true},
    [CHANGE_TRANSFERRING] = {"transferring", TT_SM_BIT(CHANGE_IDLE) | TT_SM_BIT(CHANGE_DRAINING),
                             true},
};
static const struct tt_sm_def SM = {"membership change", STATES, sizeof STATES / sizeof STATES[0],
                                    invariant};

void membership_op_init(struct membership_op *change)
{
    memset(change, 0, sizeof *change);
    tt_sm_init(&change->sm, &SM, CHANGE_IDLE);
}

void membership_op_fini(struct membership_op *change)
{
    tt_bytes_unref(TT_TAKE(change->command));
}

bool membership_op_busy(const struct membership_op *change)
{
    bool busy = tt_sm_state(&change->sm) != CHANGE_IDLE;
    for (size_t i = 0; i < CHANGE_FORWARDED_MAX; i++) {
        busy = busy || change->forwarded[i].op != NULL;
    }
    return busy;
}

bool membership_op_blocks_writes(const struct membership_op *change)
{
    uint32_t state = tt_sm_state(&change->sm);
    return state == CHANGE_TRANSFERRING || (state == CHANGE_DRAINING && change->held_ms != 0);
}

static void send_reply(struct tt_node *node, uint64_t peer_id, uint64_t request, uint64_t id,
                       int code, const struct tt_err *cause)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__ChangeReply reply = TT__PEER__CHANGE_REPLY__INIT;
    char text[PEER_TEXT_SIZE_MAX];
    (void)tt_err_format(cause, text, sizeof text);
    reply.request = request;
    reply.code = code;
    reply.id = id;
    reply.text = text;
    message.body_case = TT__PEER__MESSAGE__BODY_CHANGE_REPLY;
    message.change_reply = &reply;
    node_send(node, peer_id, &message);
}

static void end(struct tt_node *node, int code, const struct tt_err *cause)
{
    struct membership_op *change = &node->change;
    tt_bytes_unref(TT_TAKE(change->command));
    struct tt_change_op *op = TT_TAKE(change->op);
    if (op) {
        op->member.id = change->member.id;
        op->err = *cause;
        node_out_change(node, op, code);
    } else {
        send_reply(node, change->peer_id, change->request, change->member.id, code, cause);
        change->peer_id = 0;
    }
    tt_sm_move(&change->sm, CHANGE_IDLE);
}

static void end_with(struct tt_node *node, int code, const char *cause)
{
    struct tt_err err;
    tt_err_init(&err);
    if (code != 0) {
        (void)TT_FAIL(&err, code, "%s", cause);
    }
    end(node, code, &err);
}

/* Builds the entry for `next`: the configuration, followed by the timestamped command, if any. */
static int build_entry(struct tt_node *node, const struct tt_membership *next,
                       struct tt_bytes **ret, struct tt_err *err)
{
    const struct tt_fsm *fsm = &node->config.fsm;
    const struct tt_bytes *command = node->change.command;
    struct tt_bytes *config = NULL;
    int r = tt_membership_encode(next, &config, err);
    if (r < 0 || !command) {
        *ret = config;
        return r;
    }
    uint8_t *to;
    struct tt_bytes *entry = tt_bytes_new_uninit(config->size + command->size, &to);
    memcpy(to, config->ptr, config->size);
    memcpy(to + config->size, command->ptr, command->size);
    r = fsm->stamp(fsm->ctx, to + config->size, command->size, tt_clock_wall_ms(node->config.clock),
                   err);
    tt_bytes_unref(config);
    *ret = entry;
    return r;
}

/* Appends `next` as the new configuration. Returns false if the op has ended. */
static bool append(struct tt_node *node, const struct tt_membership *next)
{
    struct tt_bytes *bytes = NULL;
    struct tt_err err;
    tt_err_init(&err);
    int r = build_entry(node, next, &bytes, &err);
    if (r < 0) {
        tt_bytes_unref(bytes);
        end(node, r, &err);
        return false;
    }
    uint64_t index = 0;
    bool submitted = node_submit(node, RAFT_CHANGE, bytes, &index);
    tt_bytes_unref(bytes);
    if (!submitted) {
        if (node_alive(node)) {
            end_with(node, TT_EUNAVAILABLE, "another change or a transfer is in progress");
        }
        return false;
    }
    if (tt_sm_state(&node->change.sm) == CHANGE_IDLE) {
        return false; /* committed and applied immediately, or leadership lost */
    }
    node->change.index = index;
    tt_sm_move(&node->change.sm, CHANGE_APPENDED);
    return true;
}

static void add(struct tt_node *node)
{
    struct tt_membership next = node->membership;
    struct tt_member *spare = &node->change.member;
    if (spare->id == 0) {
        spare->id = TT_MEMBER_ID_BASE + node->last_index + 1; /* unique for all time */
    }
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_membership_add(&next, spare, &err);
    if (r < 0) {
        end(node, r, &err);
        return;
    }
    (void)append(node, &next);
}

static void promote_step(struct tt_node *node, enum tt_member_role role)
{
    struct tt_membership next = node->membership;
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_membership_promote(&next, node->change.member.id, role, &err);
    if (r < 0) {
        end(node, r, &err);
        return;
    }
    (void)append(node, &next);
}

static void catch_up_begin(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    change->round = 1;
    change->round_index = node->last_index;
    change->round_start_ms = node->now_ms;
    tt_sm_move(&change->sm, CHANGE_CATCHING_UP);
}

static void promote(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    const struct tt_member *member = tt_membership_get(&node->membership, change->member.id);
    if (!member) {
        end_with(node, TT_ENOTFOUND, "no such server");
    } else if (member->role == TT_ROLE_VOTER) {
        end_with(node, TT_ECONFLICT, "the server is already a voter");
    } else if (member->role == TT_ROLE_STANDBY) {
        catch_up_begin(node);
    } else {
        change->probed_ms = node->now_ms;
        node_send_info(node, change->member.id, true);
        tt_sm_move(&change->sm, CHANGE_PROBING);
    }
}

static uint64_t match_of(struct tt_node *node, uint64_t id)
{
    raft_index match = 0;
    return raft_match_index(&node->raft, id, &match) == 0 ? match : 0;
}

static uint64_t furthest_voter(struct tt_node *node)
{
    uint64_t best = 0;
    for (size_t i = 0; i < node->membership.count; i++) {
        const struct tt_member *member = &node->membership.members[i];
        bool is_eligible = member->role == TT_ROLE_VOTER && member->id != node->config.id &&
                           node_peer_recent(node, member->id);
        if (is_eligible && (best == 0 || match_of(node, member->id) > match_of(node, best))) {
            best = member->id;
        }
    }
    return best;
}

static void request_transfer(struct tt_node *node, uint64_t to)
{
    struct raft_event event = {.type = RAFT_TRANSFER};
    event.transfer.server_id = to;
    int rejection = 0;
    node->change.tries++;
    tt_sm_move(&node->change.sm, CHANGE_TRANSFERRING);
    if (!node_step(node, &event, &rejection) && node_alive(node)) {
        end_with(node, TT_EUNAVAILABLE, raft_strerror(rejection));
    }
}

static void draining_turn(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    uint64_t to = change->transfer_to != 0 ? change->transfer_to : furthest_voter(node);
    if (to == 0 || !node_peer_recent(node, to)) {
        end_with(node, TT_EUNAVAILABLE, "no reachable server can take over leadership");
        return;
    }
    uint64_t match = match_of(node, to);
    if (match >= node->last_index) {
        request_transfer(node, to);
    } else if (change->held_ms == 0 && node->last_index - match <= CHANGE_TRANSFER_LAG) {
        change->held_ms = node->now_ms;
    } else if (change->held_ms != 0 &&
               node->now_ms - change->held_ms >= node->config.election_timeout_ms) {
        end_with(node, TT_EUNAVAILABLE,
                 "the target server persists entries too slowly to take over");
    }
}

static void transfer(struct tt_node *node, uint64_t to)
{
    node->change.transfer_to = to;
    node->change.held_ms = 0;
    tt_sm_move(&node->change.sm, CHANGE_DRAINING);
    draining_turn(node);
}

static void begin_transfer(struct tt_node *node)
{
    uint64_t to = node->change.member.id;
    node->change.tries = 0;
    if (to == node->config.id) {
        end_with(node, 0, "");
    } else if (tt_membership_voter_count(&node->membership) < 2) {
        end_with(node, TT_ECONFLICT, "this server is the only voter: no other server can lead");
    } else if (to != 0 && !tt_membership_is_voter(&node->membership, to)) {
        end_with(node, TT_ECONFLICT, "only a voter can lead");
    } else {
        transfer(node, to);
    }
}

static void remove_member(struct tt_node *node)
{
    uint64_t id = node->change.member.id;
    size_t reachable = 0;
    for (size_t i = 0; i < node->membership.count; i++) {
        const struct tt_member *member = &node->membership.members[i];
        reachable +=
            member->id != id && member->role == TT_ROLE_VOTER && node_peer_recent(node, member->id);
    }
    struct tt_membership next = node->membership;
    struct tt_err err;
    tt_err_init(&err);
    int r = tt_membership_remove(&next, id, reachable, &err);
    if (r < 0) {
        end(node, r, &err);
    } else if (id == node->config.id) {
        /* A leader with its own uncommitted removal in its log could neither be re-elected nor vote
         * for a server with a shorter log, so another leader must remove it. */
        node->change.tries = 0;
        transfer(node, 0);
    } else {
        (void)append(node, &next);
    }
}

static void begin(struct tt_node *node)
{
    switch (node->change.kind) {
    case TT_CHANGE_ADD:
        add(node);
        break;
    case TT_CHANGE_PROMOTE:
        promote(node);
        break;
    case TT_CHANGE_REMOVE:
        remove_member(node);
        break;
    case TT_CHANGE_TRANSFER:
        begin_transfer(node);
        break;
    case TT_CHANGE_SNAPSHOT:
        TT_ASSERT(false); /* handled before this point */
        break;
    }
}

/* Starts a change. Takes the reference on `command`. */
static void accept(struct tt_node *node, enum tt_change_kind kind, const struct tt_member *member,
                   struct tt_bytes *command, uint64_t deadline_ms)
{
    const struct tt_fsm *fsm = &node->config.fsm;
    struct membership_op *change = &node->change;
    struct tt_err err;
    tt_err_init(&err);
    change->kind = kind;
    change->member = *member;
    change->command = command;
    change->deadline_ms = deadline_ms;
    change->index = 0;
    tt_sm_move(&change->sm, CHANGE_WAITING);
    int r = command ? fsm->check(fsm->ctx, tt_bytes_view(command), &err) : 0;
    if (r < 0 || (command && kind != TT_CHANGE_REMOVE)) {
        end(node, r < 0 ? r : TT_FAIL(&err, TT_EBADREQUEST, "only a removal can carry a command"),
            &err);
    }
}

static void forward(struct tt_node *node, struct tt_change_op *op, uint64_t deadline_ms)
{
    struct membership_op *change = &node->change;
    uint64_t leader = node_leader(node);
    size_t slot = 0;
    while (slot < CHANGE_FORWARDED_MAX && change->forwarded[slot].op) {
        slot++;
    }
    if (leader == 0 || slot == CHANGE_FORWARDED_MAX) {
        int code = leader == 0 ? TT_EUNAVAILABLE : TT_EBUSY;
        (void)TT_FAIL(&op->err, code, leader == 0 ? "no leader is known" : "too many changes");
        node_out_change(node, op, code);
        return;
    }
    uint64_t request = ++node->next_request;
    change->forwarded[slot].op = op;
    change->forwarded[slot].request = request;
    change->forwarded[slot].deadline_ms = deadline_ms;
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__Change wire = TT__PEER__CHANGE__INIT;
    uint64_t left_ms = deadline_ms > node->now_ms ? deadline_ms - node->now_ms : 0;
    wire.request = request;
    wire.timeout_ms = (uint32_t)tt_u64_min(left_ms, PEER_TIMEOUT_MS_MAX);
    wire.kind = op->kind;
    wire.id = op->member.id;
    wire.name = op->member.name;
    wire.peer_address = op->member.peer_address;
    if (op->command) {
        wire.command.data = (uint8_t *)(uintptr_t)op->command->ptr;
        wire.command.len = op->command->size;
    }
    message.body_case = TT__PEER__MESSAGE__BODY_CHANGE;
    message.change = &wire;
    node_send(node, leader, &message);
}

void membership_op_add(struct tt_node *node, struct tt_change_op *op)
{
    struct membership_op *change = &node->change;
    tt_err_init(&op->err);
    uint64_t deadline_ms =
        op->deadline_ms != 0 ? op->deadline_ms : node->now_ms + CHANGE_DEADLINE_MS_DEFAULT;
    if (!node_alive(node)) {
        node_out_change(node, op, TT_FAIL(&op->err, TT_ECLOSED, "the server is not running"));
    } else if (op->kind == TT_CHANGE_SNAPSHOT) {
        if (node->snapshot_op) {
            node_out_change(node, op, TT_FAIL(&op->err, TT_EBUSY, "a snapshot is being taken"));
        } else {
            node->snapshot_op = op;
        }
    } else if (node->lead_term == 0 && op->kind == TT_CHANGE_REMOVE &&
               op->member.id == node->config.id) {
        /* The leader disconnects the removed server, so the response could not arrive. */
        int code =
            TT_FAIL(&op->err, TT_ECONFLICT,
                    "a server cannot process its own removal: send the request to another server");
        node_out_change(node, op, code);
    } else if (node->lead_term == 0) {
        forward(node, op, deadline_ms);
    } else if (tt_sm_state(&change->sm) != CHANGE_IDLE) {
        node_out_change(node, op, TT_FAIL(&op->err, TT_EBUSY, "another change is in progress"));
    } else {
        change->op = op;
        accept(node, op->kind, &op->member, op->command ? tt_bytes_ref(op->command) : NULL,
               deadline_ms);
    }
}

void membership_op_forwarded(struct tt_node *node, uint64_t peer_id, const Tt__Peer__Change *wire)
{
    struct membership_op *change = &node->change;
    struct tt_err err;
    tt_err_init(&err);
    if (node->lead_term == 0 || wire->kind == TT_CHANGE_SNAPSHOT) {
        int code = TT_FAIL(&err, TT_ENOTLEADER, "this server is not the leader");
        send_reply(node, peer_id, wire->request, wire->id, code, &err);
        return;
    }
    if (tt_sm_state(&change->sm) != CHANGE_IDLE) {
        int code = TT_FAIL(&err, TT_EBUSY, "another change is in progress");
        send_reply(node, peer_id, wire->request, wire->id, code, &err);
        return;
    }
    struct tt_member member = {.id = wire->id};
    (void)snprintf(member.name, sizeof member.name, "%s", wire->name);
    (void)snprintf(member.peer_address, sizeof member.peer_address, "%s", wire->peer_address);
    struct tt_bytes *command =
        wire->command.len > 0 ? tt_bytes_new(wire->command.data, wire->command.len) : NULL;
    change->peer_id = peer_id;
    change->request = wire->request;
    accept(node, (enum tt_change_kind)wire->kind, &member, command,
           node->now_ms + wire->timeout_ms);
}

void membership_op_reply(struct tt_node *node, const Tt__Peer__ChangeReply *reply)
{
    struct membership_op *change = &node->change;
    for (size_t i = 0; i < CHANGE_FORWARDED_MAX; i++) {
        if (!change->forwarded[i].op || change->forwarded[i].request != reply->request) {
            continue;
        }
        struct tt_change_op *op = TT_TAKE(change->forwarded[i].op);
        op->member.id = reply->id;
        if (reply->code != 0) {
            (void)TT_FAIL(&op->err, reply->code, "%s", reply->text);
        }
        node_out_change(node, op, reply->code);
    }
}

static void probing_turn(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    const struct node_peer *peer = node_peer_find(node, change->member.id);
    if (peer && peer->info_ms > change->probed_ms) {
        promote_step(node, TT_ROLE_STANDBY); /* it is reachable and has the expected identity */
    } else if ((node->now_ms - change->probed_ms) % PROBE_RETRY_MS >= PROBE_RETRY_MS / 2) {
        node_send_info(node, change->member.id, true);
    }
}

static void catching_up_turn(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    raft_index match = 0;
    if (raft_match_index(&node->raft, change->member.id, &match) != 0) {
        end_with(node, TT_ENOTFOUND, "no such server");
        return;
    }
    if (match < change->round_index) {
        return;
    }
    uint64_t elapsed_ms = node->now_ms - change->round_start_ms;
    if (match == node->last_index || elapsed_ms < node->config.election_timeout_ms) {
        promote_step(node, TT_ROLE_VOTER);
    } else if (change->round == CHANGE_ROUNDS_MAX) {
        end_with(node, TT_EUNAVAILABLE, "the server did not catch up");
    } else {
        change->round++;
        change->round_index = node->last_index;
        change->round_start_ms = node->now_ms;
    }
}

static void transferring_turn(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    if (raft_transferee(&node->raft) != 0) {
        return;
    }
    /* The core aborted the transfer after an election timeout and is still the leader. */
    if (change->tries < CHANGE_TRANSFER_TRIES) {
        transfer(node, change->transfer_to);
    } else {
        end_with(node, TT_EUNAVAILABLE, "the target server did not become leader in time");
    }
}

static void expire(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    uint32_t state = tt_sm_state(&change->sm);
    if (state != CHANGE_IDLE && change->deadline_ms <= node->now_ms) {
        end_with(node, change->index > 0 ? TT_ETIMEOUT : TT_EUNAVAILABLE, "the change timed out");
    }
    for (size_t i = 0; i < CHANGE_FORWARDED_MAX; i++) {
        if (change->forwarded[i].op && change->forwarded[i].deadline_ms <= node->now_ms) {
            struct tt_change_op *op = TT_TAKE(change->forwarded[i].op);
            node_out_change(node, op,
                            TT_FAIL(&op->err, TT_ETIMEOUT, "no response from the leader"));
        }
    }
}

void membership_op_turn(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    if (node->lead_term != 0) {
        switch ((enum change_state)tt_sm_state(&change->sm)) {
        case CHANGE_WAITING:
            if (node->ready) {
                begin(node);
            }
            break;
        case CHANGE_PROBING:
            probing_turn(node);
            break;
        case CHANGE_CATCHING_UP:
            catching_up_turn(node);
            break;
        case CHANGE_DRAINING:
            draining_turn(node);
            break;
        case CHANGE_TRANSFERRING:
            transferring_turn(node);
            break;
        case CHANGE_IDLE:
        case CHANGE_APPENDED:
            break;
        }
    }
    expire(node);
}

void membership_op_applied(struct tt_node *node, uint64_t index, uint64_t term)
{
    struct membership_op *change = &node->change;
    if (tt_sm_state(&change->sm) != CHANGE_APPENDED || change->index != index) {
        return;
    }
    if (term != node->lead_term) {
        end_with(node, TT_EUNAVAILABLE, "another leader's entry replaced the change");
        return;
    }
    const struct tt_member *member = tt_membership_get(&node->membership, change->member.id);
    if (change->kind == TT_CHANGE_PROMOTE && member && member->role == TT_ROLE_STANDBY) {
        catch_up_begin(node);
    } else {
        end_with(node, 0, "");
    }
}

/* Reports whether the appended entry is committed and was the change's last step. The message that
 * deposes a leader can also replace that entry and commit its index, so the term must match. */
static bool is_complete(const struct tt_node *node, uint64_t term)
{
    const struct membership_op *change = &node->change;
    const struct tt_wal_entry *entry = tt_wal_cache_get(node->cache, change->index);
    return change->index <= node->commit_index && entry && entry->term == term &&
           (change->kind != TT_CHANGE_PROMOTE ||
            tt_membership_is_voter(&node->membership, change->member.id));
}

void membership_op_leadership_lost(struct tt_node *node, uint64_t term)
{
    struct membership_op *change = &node->change;
    switch ((enum change_state)tt_sm_state(&change->sm)) {
    case CHANGE_IDLE:
        break;
    case CHANGE_TRANSFERRING:
        if (change->kind == TT_CHANGE_REMOVE) {
            end_with(node, TT_ENOTLEADER,
                     "the server was the leader and has transferred leadership: retry");
            break;
        }
        end_with(node, 0, ""); /* the status shows the new leader */
        break;
    case CHANGE_APPENDED:
        if (is_complete(node, term)) {
            end_with(node, 0, "");
            break;
        }
        end_with(node, TT_ETIMEOUT, "leadership was lost before the change was committed");
        break;
    case CHANGE_WAITING:
    case CHANGE_PROBING:
    case CHANGE_CATCHING_UP:
    case CHANGE_DRAINING:
        end_with(node, TT_ENOTLEADER, "leadership was lost");
        break;
    }
}

void membership_op_stop(struct tt_node *node)
{
    struct membership_op *change = &node->change;
    if (tt_sm_state(&change->sm) != CHANGE_IDLE) {
        end_with(node, TT_ECLOSED, "the server is stopping");
    }
    if (node->snapshot_op) {
        struct tt_change_op *op = TT_TAKE(node->snapshot_op);
        node_out_change(node, op, TT_FAIL(&op->err, TT_ECLOSED, "the server is stopping"));
    }
    for (size_t i = 0; i < CHANGE_FORWARDED_MAX; i++) {
        struct tt_change_op *op = TT_TAKE(change->forwarded[i].op);
        if (op) {
            node_out_change(node, op, TT_FAIL(&op->err, TT_ETIMEOUT, "the server is stopping"));
        }
    }
}
