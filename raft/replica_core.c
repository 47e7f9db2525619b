/* Op submission, responses and the node's outputs.
 *   API threads ──propose/read/change──▶ core mailbox ─▶ node ─▶ log, peers
 *   log, peers, jobs ──completions──▶ core mailbox ─▶ node ─▶ responses
 * Every turn ends in tt_node_turn, which submits the queued work, and then flushes the responses as
 * one chain per mailbox, so that many small messages cost one wake-up.
 * A read completes when the local store has everything that the read must see. The caller accesses
 * the store slightly later, when a snapshot install may have begun, so the response carries a
 * minimum revision. A caller that finds an older revision retries, and the retry waits for the
 * install.
 * On stop, the node completes pending ops, and later ops receive an error response. Snapshot jobs
 * complete asynchronously and their results are discarded. */
#include "raft/replica_core.h"

#include "base/intmath.h"
#include "base/log.h"
#include "raft/storage/fence.h"

enum { OP_DEADLINE_MS = 10000, LEADERLESS_MS = 5000 };
/* A burst of writes does not compact changes this recent, which a busy thread has yet to read.
 * That boundary advances in small steps, so that new changes reuse the compacted ones' memory
 * before the allocator returns it to the kernel. */
enum { RECENT_MS = 3000, RECENT_STEP_MS = RECENT_MS / REPLICA_RECENT_STEPS };

/* Responses. */

static void flush_replies(struct replica_core *core)
{
    for (size_t i = 0; i < core->reply_count; i++) {
        struct reply_chain *chain = &core->replies[i];
        /* A closed mailbox belongs to an exiting thread, which discards its ops. */
        TT_IGNORE(tt_mailbox_post_responses(chain->box, chain->first, chain->last));
    }
    core->reply_count = 0;
}

static void reply(struct replica_core *core, struct tt_mailbox *box, struct tt_msg *msg)
{
    msg->next = NULL;
    for (size_t i = 0; i < core->reply_count; i++) {
        struct reply_chain *chain = &core->replies[i];
        if (chain->box == box) {
            chain->last->next = msg;
            chain->last = msg;
            return;
        }
    }
    if (core->reply_count == REPLICA_REPLY_BOXES_MAX) {
        flush_replies(core);
    }
    core->replies[core->reply_count++] =
        (struct reply_chain){.box = box, .first = msg, .last = msg};
}

static void run_propose_done(struct tt_msg *msg)
{
    struct tt_propose_op *op = TT_CONTAINER_OF(msg, struct tt_propose_op, msg);
    op->done(op);
}

static void run_read_done(struct tt_msg *msg)
{
    struct tt_read_op *op = TT_CONTAINER_OF(msg, struct tt_read_op, msg);
    op->done(op);
}

static void run_change_done(struct tt_msg *msg)
{
    struct tt_change_op *op = TT_CONTAINER_OF(msg, struct tt_change_op, msg);
    op->done(op);
}

static void io_propose_done(void *ctx, struct tt_propose_op *op)
{
    struct replica_core *core = ctx;
    uint64_t submitted_ns; /* 0 for the core's own proposals */
    memcpy(&submitted_ns, op->internal, sizeof submitted_ns);
    if (submitted_ns != 0 &&
        (op->code == TT_OK || op->code == TT_ECONFLICT || op->code == TT_ETIMEOUT)) {
        tt_histogram_observe(&core->commit_duration,
                             tt_clock_ns(core->config.clock) - submitted_ns);
    }
    op->msg.run = run_propose_done;
    reply(core, op->reply, &op->msg);
}

/* Returns the highest revision published so far. The store is behind it during a snapshot
 * install. */
static uint64_t published_revision(const struct replica_core *core)
{
    struct tt_version *version = tt_store_version(core->store);
    uint64_t revision = tt_version_revision(version);
    tt_version_unref(version);
    return tt_u64_max(revision, core->revision_floor);
}

static void io_read_done(void *ctx, struct tt_read_op *op)
{
    struct replica_core *core = ctx;
    op->revision = published_revision(core);
    op->msg.run = run_read_done;
    reply(core, op->reply, &op->msg);
}

/* The node's other outputs. */

static void io_send(void *ctx, uint64_t peer_id, struct tt_bytes *const *parts, size_t part_count,
                    bool bulk)
{
    struct replica_core *core = ctx;
    core->env.send(core->env.ctx, peer_id, parts, part_count, bulk);
}

static void io_set_timer(void *ctx, uint64_t at_ms)
{
    struct replica_core *core = ctx;
    core->env.set_timer(core->env.ctx, at_ms);
}

static void io_peers_changed(void *ctx, const struct tt_member *members, size_t count)
{
    struct replica_core *core = ctx;
    core->env.peers_changed(core->env.ctx, members, count);
}

static void io_committed(void *ctx, uint64_t index, const struct tt_membership *membership)
{
    struct replica_core *core = ctx;
    if (core->env.committed != NULL) {
        core->env.committed(core->env.ctx, index, membership);
    }
}

static void io_removed(void *ctx, uint64_t index)
{
    struct replica_core *core = ctx;
    if (core->env.removed != NULL) {
        core->env.removed(core->env.ctx, index);
    }
}

/* Records a diverged log before the process exits. A restarted server might not detect it again,
 * and would then discard its entries. */
static void io_fault(void *ctx, const struct tt_err *err)
{
    struct replica_core *core = ctx;
    struct tt_err fenced;
    if (tt_node_marks(core->node)->diverged_from != 0) {
        TT_LOG(TT_LOG_ERROR, "raft", "the log has diverged from the leader's", TT_F_ERR(err));
        tt_err_init(&fenced);
        TT_IGNORE(tt_fence_diverged(core->env.disk, tt_datadir_member_dir(core->datadir),
                                    core->identity.cluster_id, &fenced)); /* always fails */
        err = &fenced;
    }
    core->env.fault(core->env.ctx, err);
}

/* Returns how long entries have waited without any becoming durable, and logs a stall. A sync that
 * never returns has no other symptom, because the member applies what the others have stored. */
static uint64_t measure_sync_wait(struct replica_core *core, uint64_t now_ms)
{
    struct tt_node_view view;
    tt_node_view(core->node, &view);
    bool is_running = view.state == TT_STATE_FOLLOWER || view.state == TT_STATE_CANDIDATE ||
                      view.state == TT_STATE_LEADER;
    if (!is_running || core->synced_ms == 0 || view.stored_index >= view.last_index ||
        view.stored_index != core->stored_index) {
        core->stored_index = view.stored_index;
        core->synced_ms = now_ms;
    }
    uint64_t wait_ms = now_ms - core->synced_ms;
    if (wait_ms >= TT_STALL_MS && !core->is_log_stalled) {
        TT_LOG(TT_LOG_WARN, "raft",
               "a sync of the log does not complete, so this server does not count toward the "
               "quorum: check the disk of the data directory",
               TT_F_U64("dur_ms", wait_ms));
    }
    core->is_log_stalled = wait_ms >= TT_STALL_MS;
    return wait_ms;
}

static void write_status(struct replica_core *core)
{
    struct tt_cluster_status status;
    tt_node_status(core->node, &status);
    status.updated_ms = tt_clock_ms(core->config.clock);
    status.sync_wait_ms = measure_sync_wait(core, status.updated_ms);
    struct tt_version *version = tt_store_version(core->store);
    status.revision = tt_version_revision(version);
    status.feature_level = tt_store_feature_level(core->store);
    tt_version_unref(version);
    tt_cell_write(core->status, &status);
    core->published = (struct leader_status){status.leader_id, status.term, status.state};
}

/* Updates the status as soon as the leader changes, so that callers are not sent to the previous
 * leader. */
static void publish_leader(struct replica_core *core)
{
    struct tt_node_view view;
    tt_node_view(core->node, &view);
    bool same = view.leader_id == core->published.leader_id && view.term == core->published.term &&
                view.state == core->published.state;
    if (!same && !REPLICA_FAULT(core, stale_leader_status)) {
        write_status(core);
    }
}

static void io_change_done(void *ctx, struct tt_change_op *op)
{
    write_status(ctx); /* the requester must see its change in the status */
    op->msg.run = run_change_done;
    reply(ctx, op->reply, &op->msg);
}

static void io_leading(void *ctx, uint64_t term)
{
    struct replica_core *core = ctx;
    if (term == core->leading_term) {
        return;
    }
    TT_LOG(TT_LOG_INFO, "raft", term != 0 ? "leading" : "no longer leading",
           TT_F_U64("term", term != 0 ? term : core->leading_term));
    struct tt_list *head = &core->leadership_listeners;
    for (struct tt_list *link = head->next; link != head; link = link->next) {
        struct tt_leadership_listener *listener =
            TT_CONTAINER_OF(link, struct tt_leadership_listener, link);
        if (core->leading_term != 0 && !REPLICA_FAULT(core, loss_unreported)) {
            listener->lost(listener);
        }
        if (term != 0) {
            listener->gained(listener, term);
        }
    }
    core->leading_term = term;
}

/* Op submission. */

static void core_propose(struct tt_msg *msg)
{
    struct tt_propose_op *op = TT_CONTAINER_OF(msg, struct tt_propose_op, msg);
    struct replica_core *core = op->handler;
    tt_node_propose(core->node, op);
}

static int submit_command(struct tt_proposer *proposer, struct tt_propose_op *op)
{
    struct replica_core *core = TT_CONTAINER_OF(proposer, struct replica_core, proposer);
    TT_ASSERT(op->command != NULL && op->reply != NULL && op->done != NULL);
    op->handler = core;
    op->msg.run = core_propose;
    uint64_t now_ns = tt_clock_ns(core->config.clock);
    memcpy(op->internal, &now_ns, sizeof now_ns);
    if (op->deadline_ms == 0) {
        op->deadline_ms = now_ns / 1000000 + OP_DEADLINE_MS;
    }
    int r = tt_mailbox_post(core->env.box, &op->msg);
    if (r != TT_OK) {
        tt_bytes_unref(TT_TAKE(op->command)); /* ownership is taken even on failure */
    }
    return r;
}

static void core_read(struct tt_msg *msg)
{
    struct tt_read_op *op = TT_CONTAINER_OF(msg, struct tt_read_op, msg);
    struct replica_core *core = op->handler;
    tt_node_read(core->node, op);
}

static int submit_read(struct tt_cluster *cluster, struct tt_read_op *op)
{
    struct replica_core *core = TT_CONTAINER_OF(cluster, struct replica_core, cluster);
    op->handler = core;
    op->msg.run = core_read;
    if (op->deadline_ms == 0) {
        op->deadline_ms = tt_clock_ms(core->config.clock) + OP_DEADLINE_MS;
    }
    return tt_mailbox_post(core->env.box, &op->msg);
}

static void core_change(struct tt_msg *msg)
{
    struct tt_change_op *op = TT_CONTAINER_OF(msg, struct tt_change_op, msg);
    struct replica_core *core = op->handler;
    tt_node_change(core->node, op);
}

static int submit_change(struct tt_cluster *cluster, struct tt_change_op *op)
{
    struct replica_core *core = TT_CONTAINER_OF(cluster, struct replica_core, cluster);
    op->handler = core;
    op->msg.run = core_change;
    return tt_mailbox_post(core->env.box, &op->msg);
}

static void get_status(struct tt_cluster *cluster, struct tt_cluster_status *ret_status)
{
    tt_cell_read(TT_CONTAINER_OF(cluster, struct replica_core, cluster)->status, ret_status);
}

static void add_listener(struct tt_cluster *cluster, struct tt_leadership_listener *listener)
{
    struct replica_core *core = TT_CONTAINER_OF(cluster, struct replica_core, cluster);
    tt_list_push_back(&core->leadership_listeners, &listener->link);
}

/* Housekeeping. */

static void compaction_done(struct tt_propose_op *op)
{
    TT_CONTAINER_OF(op, struct replica_core, compaction)->compaction_pending = false;
}

static void compact_when_due(struct replica_core *core)
{
    uint64_t now_ms = tt_clock_ms(core->config.clock);
    if (now_ms - core->sampled_ms >= RECENT_STEP_MS) {
        memmove(core->revisions, core->revisions + 1, REPLICA_RECENT_STEPS * sizeof(uint64_t));
        core->revisions[REPLICA_RECENT_STEPS] = published_revision(core);
        core->sampled_ms = now_ms;
    }
    if (core->leading_term == 0 || core->compaction_pending) {
        return;
    }
    uint64_t revision = tt_store_compaction_due(core->store, core->revisions[0]);
    if (revision == 0) {
        return;
    }
    core->compaction_pending = true;
    core->compaction = (struct tt_propose_op){.command = tt_command_compact(revision),
                                              .deadline_ms = now_ms + OP_DEADLINE_MS,
                                              .reply = core->env.box,
                                              .done = compaction_done};
    tt_node_propose(core->node, &core->compaction);
}

/* Lifecycle. */

static void copy_strings(struct tt_replica_config *config)
{
    config->data_dir = tt_xstrdup(config->data_dir);
    config->name = tt_xstrdup(config->name);
    config->cluster = tt_xstrdup(config->cluster);
    config->api_address = tt_xstrdup(config->api_address);
    config->peer_host = tt_xstrdup(config->peer_host);
    config->cluster_id = config->cluster_id != NULL ? tt_xstrdup(config->cluster_id) : NULL;
}

static void free_strings(const struct tt_replica_config *config)
{
    const char *strings[] = {config->data_dir,    config->name,      config->cluster,
                             config->api_address, config->peer_host, config->cluster_id};
    for (size_t i = 0; i < sizeof strings / sizeof strings[0]; i++) {
        void *copy;
        memcpy(&copy, &strings[i], sizeof copy);
        tt_free(copy);
    }
}

void replica_core_init(struct replica_core *core, const struct tt_replica_config *config,
                       const struct replica_env *env)
{
    memset(core, 0, sizeof *core);
    core->config = *config;
    core->env = *env;
    copy_strings(&core->config);
    TT_ASSERT(config->known_count <= TT_MEMBERS_MAX);
    for (size_t i = 0; i < config->known_count; i++) {
        core->known.members[core->known.count++] = config->known[i];
    }
    tt_list_init(&core->leadership_listeners);
    tt_list_init(&core->jobs);
    tt_list_init(&core->parked);
    core->proposer.propose = submit_command;
    core->cluster = (struct tt_cluster){.read_index = submit_read,
                                        .change = submit_change,
                                        .status = get_status,
                                        .listen = add_listener};
    core->status = tt_cell_new(sizeof(struct tt_cluster_status));
    core->store = tt_store_new();
    tt_store_reclaim_with(core->store, config->reclaimer);
    tt_node_store_init(&core->fsm, core->store, config->low_space_meter);
}

void replica_core_fini(struct replica_core *core)
{
    tt_node_free(TT_TAKE(core->node));
    tt_node_store_fini(&core->fsm);
    replica_snapshots_fini(core);
    tt_wal_free(TT_TAKE(core->wal));
    tt_node_load_fini(&core->disk);
    tt_peer_directory_free(TT_TAKE(core->peer_directory));
    tt_datadir_free(TT_TAKE(core->datadir));
    tt_store_free(TT_TAKE(core->store));
    tt_cell_free(TT_TAKE(core->status));
    free_strings(&core->config);
}

struct tt_node_config replica_core_node_config(struct replica_core *core)
{
    return (struct tt_node_config){
        .id = core->identity.member_id,
        .name = core->config.name,
        .api_address = core->config.api_address,
        .feature_level = TT_FEATURE_LEVEL_MAX,
        .cluster_id = core->identity.cluster_id,
        .snapshot_log_size_min = core->config.snapshot_log_size_min,
        .snapshot_trailing = core->config.snapshot_trailing,
        .clock = core->config.clock,
        .io = {.send = io_send,
               .set_timer = io_set_timer,
               .peers_changed = io_peers_changed,
               .committed = io_committed,
               .removed = io_removed,
               .propose_done = io_propose_done,
               .read_done = io_read_done,
               .change_done = io_change_done,
               .leading = io_leading,
               .fault = io_fault,
               .ctx = core},
        .fsm = tt_node_store_fsm(&core->fsm),
        .snapshots = replica_snapshots(core),
    };
}

void replica_core_start(struct replica_core *core)
{
    struct tt_err err;
    tt_err_init(&err);
    tt_node_set_marks(core->node, &core->marks.written);
    int r = tt_node_start(core->node, &core->disk, &err);
    tt_node_load_fini(&core->disk);
    if (r != TT_OK) {
        (void)TT_WRAP(&err, r, "start the raft node");
        core->env.fault(core->env.ctx, &err);
    } else if (core->known.count > 0) {
        tt_node_introduce(core->node, core->config.known_index, core->known.members,
                          core->known.count);
    }
    write_status(core);
}

void replica_core_turn(struct replica_core *core)
{
    if (core->node != NULL) {     /* a loop that never ran gets one turn when it is freed */
        tt_node_turn(core->node); /* a stopped node only delivers rejections */
        publish_leader(core);
    }
    flush_replies(core);
}

/* Logs a prolonged lack of a leader, and its end, to explain why a running server rejects
 * writes. */
static void log_leaderless(struct replica_core *core)
{
    uint64_t now_ms = tt_clock_ms(core->config.clock);
    if (core->published.leader_id != 0 && core->is_leaderless) {
        TT_LOG(TT_LOG_INFO, "raft", "the cluster has a leader again",
               TT_F_U64("peer", core->published.leader_id));
    }
    if (core->published.leader_id != 0 || core->leader_ms == 0) {
        core->leader_ms = now_ms;
        core->is_leaderless = false;
    } else if (!core->is_leaderless && now_ms - core->leader_ms >= LEADERLESS_MS) {
        core->is_leaderless = true;
        TT_LOG(
            TT_LOG_WARN, "raft",
            "no leader, so writes fail: a quorum of servers must be running and able to reach each "
            "other (run tuttictl doctor; if they are permanently lost, see docs/ops/recovery.md)");
    }
}

void replica_core_housekeeping(struct replica_core *core)
{
    replica_space_check(core);
    compact_when_due(core);
    replica_snapshots_pace(core);
    replica_snapshots_resume(core);
    replica_marks_write(core);
    write_status(core);
    log_leaderless(core);
}

void replica_core_stop(struct replica_core *core)
{
    io_leading(core, 0);
    tt_node_stop(core->node);
    core->stopping = true;
    if (core->env.pace != NULL) {
        tt_pace_cancel(core->env.pace);
    }
    flush_replies(core);
}

bool replica_core_idle(const struct replica_core *core)
{
    return tt_list_empty(&core->jobs) && !core->marks.in_flight;
}
