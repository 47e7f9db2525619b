/* The states of a command on its way into the log:
 *   queue → batch (appended locally) → finished → completed
 *   queue → forwarded → applied locally → finished → completed
 *                     → replied to by the leader → applied locally → completed
 * Batching is adaptive and uses no timers: while two batches are in flight all commands queue, and
 * when one commits the whole queue becomes the next batch.
 * A command that expires in the queue was never proposed and gets TT_EUNAVAILABLE. The outcome of
 * an appended or forwarded command is known once its entry's index, or any entry of a higher term,
 * is applied locally (raft/node/forwarded.h). A lost command returns to the queue and goes to the
 * current leader. A truncation proves nothing, because another server may still have the entry and
 * win an election.
 * The leader replies to a follower only if the follower might not learn the outcome itself: if the
 * command was rejected, or if the entry is not yet in the follower's log, where a snapshot could
 * skip it. */
#include "raft/node/proposals.h"

#include "base/log.h"
#include "raft/node/node_parts.h"
#include "raft/node/packing.h"

static struct proposal *proposal_of(struct tt_list *link)
{
    return TT_CONTAINER_OF(link, struct proposal, link);
}

static struct proposal *proposal_of_attempt(struct attempt *attempt)
{
    return TT_CONTAINER_OF(attempt, struct proposal, attempt);
}

static struct proposal_batch *batch_of(struct tt_list *link)
{
    return TT_CONTAINER_OF(link, struct proposal_batch, link);
}

void proposals_init(struct proposals *proposals)
{
    memset(proposals, 0, sizeof *proposals);
    tt_list_init(&proposals->queue);
    tt_list_init(&proposals->batches);
    forwarded_init(&proposals->forwarded);
    tt_list_init(&proposals->replied);
    tt_list_init(&proposals->finished);
}

static void proposal_free(struct proposal *proposal)
{
    tt_bytes_unref(proposal->command);
    tt_free(proposal);
}

static void free_list(struct tt_list *list)
{
    struct tt_list *link;
    while ((link = tt_list_pop_front(list)) != NULL) {
        proposal_free(proposal_of(link));
    }
}

/* Removes and returns the oldest forwarded proposal, or NULL. */
static struct proposal *forwarded_any(struct proposals *proposals)
{
    struct attempt *attempt = forwarded_settled(&proposals->forwarded, UINT64_MAX);
    return attempt ? proposal_of_attempt(attempt) : NULL;
}

void proposals_fini(struct proposals *proposals)
{
    struct tt_list *link;
    while ((link = tt_list_pop_front(&proposals->batches)) != NULL) {
        free_list(&batch_of(link)->commands);
        tt_bytes_unref(batch_of(link)->payload);
        tt_free(batch_of(link));
    }
    struct proposal *proposal;
    while ((proposal = forwarded_any(proposals)) != NULL) {
        proposal_free(proposal);
    }
    free_list(&proposals->queue);
    free_list(&proposals->replied);
    free_list(&proposals->finished);
}

static void command_release(struct proposals *proposals, struct proposal *proposal)
{
    if (proposal->command) {
        proposals->bytes -= proposal->size;
        tt_bytes_unref(TT_TAKE(proposal->command));
    }
}

static void send_reply(struct tt_node *node, const struct proposal *proposal, int code)
{
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__ForwardReply reply = TT__PEER__FORWARD_REPLY__INIT;
    reply.request = proposal->request;
    reply.code = code;
    reply.index = proposal->index;
    reply.revision_first = proposal->result.revision_first;
    reply.revision_last = proposal->result.revision_last;
    reply.failed_compare = proposal->result.failed_compare;
    message.body_case = TT__PEER__MESSAGE__BODY_FORWARD_REPLY;
    message.forward_reply = &reply;
    node_send(node, proposal->peer_id, &message);
}

/* Reports whether the forwarding peer has the entry. If so, it will apply it; no snapshot can skip
 * it. */
static bool peer_has_entry(struct tt_node *node, const struct proposal *proposal)
{
    const struct node_peer *peer = node_peer_find(node, proposal->peer_id);
    return proposal->index != 0 && peer && peer->matched_term == node->lead_term &&
           peer->matched >= proposal->index;
}

/* Sends the result to the requester, local or remote, and detaches the requester from the
 * proposal. */
static void respond(struct tt_node *node, struct proposal *proposal, int code)
{
    if (proposal->op) {
        proposal->op->revision_first = proposal->result.revision_first;
        proposal->op->revision_last = proposal->result.revision_last;
        proposal->op->failed_compare = proposal->result.failed_compare;
        node_out_propose(node, TT_TAKE(proposal->op), code);
    } else if (proposal->peer_id != 0) {
        if (code != TT_ETIMEOUT && !peer_has_entry(node, proposal)) {
            send_reply(node, proposal, code);
        }
        proposal->peer_id = 0;
    }
}

/* Responds to and frees a proposal, which must be unlinked. */
static void complete(struct tt_node *node, struct proposal *proposal, int code)
{
    command_release(&node->proposals, proposal);
    node->proposals.count--;
    respond(node, proposal, code);
    tt_free(proposal);
}

static void complete_all(struct tt_node *node, struct tt_list *list, int code)
{
    struct tt_list *link;
    while ((link = tt_list_pop_front(list)) != NULL) {
        complete(node, proposal_of(link), code);
    }
}

static void enqueue(struct tt_node *node, struct proposal *proposal)
{
    struct proposals *proposals = &node->proposals;
    proposals->count++;
    proposals->bytes += proposal->size;
    int code = 0;
    if (!node_live(node)) {
        code = TT_ECLOSED;
    } else if (node->removed_index != 0) {
        code = TT_EUNAVAILABLE;
    } else if (proposals->count > TT_NODE_OPS_MAX || proposals->bytes > TT_NODE_OPS_BYTES_MAX) {
        code = TT_EBUSY;
    } else if (proposal->size > TT_NODE_COMMAND_SIZE_MAX || proposal->size == 0) {
        code = TT_ETOOLARGE;
    }
    if (code != 0) {
        complete(node, proposal, code);
    } else {
        tt_list_push_back(&proposals->queue, &proposal->link);
    }
}

void proposals_add(struct tt_node *node, struct tt_propose_op *op)
{
    struct proposal *proposal = TT_NEW(struct proposal);
    proposal->op = op;
    proposal->command = TT_TAKE(op->command);
    proposal->size = proposal->command->size;
    proposal->deadline_ms =
        op->deadline_ms != 0 ? op->deadline_ms : node->now_ms + PROPOSALS_DEADLINE_MS_DEFAULT;
    proposal->term = op->term;
    proposal->result.failed_compare = -1;
    enqueue(node, proposal);
}

/* Reports whether this server is the leader of `term`. A forwarded command may be appended only
 * then. */
static bool leads_in_term(const struct tt_node *node, uint64_t term)
{
    return node->lead_term != 0 && (term == node->lead_term || NODE_FAULT(node, forward_any_term));
}

static void forward_reject(struct tt_node *node, uint64_t peer_id, const Tt__Peer__Forward *forward)
{
    for (size_t i = 0; i < forward->n_size; i++) {
        const struct proposal rejected = {.request = forward->first_request + i,
                                          .peer_id = peer_id};
        send_reply(node, &rejected, TT_ENOTLEADER);
    }
}

/* Validates a forwarded command and returns 0 if it is acceptable. The peer is trusted to have
 * authenticated its clients, but may forward only transactions that every member can apply. */
static int check_command(struct tt_node *node, const struct proposal *proposal)
{
    const struct tt_fsm *fsm = &node->config.fsm;
    struct tt_err err;
    tt_err_init(&err);
    int code = fsm->check(fsm->ctx, tt_bytes_view(proposal->command), &err);
    if (code != 0) {
        TT_LOG(TT_LOG_WARN, "raft", "rejected a peer's command",
               TT_F_U64("peer", proposal->peer_id), TT_F_ERR(&err));
    }
    return code;
}

/* Validates the forwarded commands that arrived before the leader was ready. Validity depends on
 * the committed state, which a new leader does not know until then, so it appends nothing in the
 * meantime. */
static void check_queue(struct tt_node *node)
{
    struct tt_list *queue = &node->proposals.queue;
    node->proposals.is_unchecked = false;
    for (struct tt_list *link = queue->next, *next; link != queue; link = next) {
        next = link->next;
        struct proposal *proposal = proposal_of(link);
        int code = proposal->peer_id != 0 ? check_command(node, proposal) : 0;
        if (code != 0) {
            tt_list_remove(link);
            complete(node, proposal, code);
        }
    }
}

/* The commands keep referencing their frame. They are consumed in order, so the frame is freed soon
 * after most of them, and its size is bounded by the sender's turn. */
void proposals_forward_received(struct tt_node *node, uint64_t peer_id,
                                const Tt__Peer__Forward *forward,
                                struct peer_attachment *attachment)
{
    if (!leads_in_term(node, forward->term)) {
        forward_reject(node, peer_id, forward);
        return;
    }
    for (size_t i = 0; i < forward->n_size; i++) {
        struct proposal *proposal = TT_NEW(struct proposal);
        proposal->peer_id = peer_id;
        proposal->request = forward->first_request + i;
        proposal->term = forward->term;
        proposal->command = peer_payload_take(attachment, forward->size[i]);
        proposal->size = forward->size[i];
        proposal->deadline_ms = node->now_ms + forward->timeout_ms[i];
        proposal->result.failed_compare = -1;
        int code = node->ready ? check_command(node, proposal) : 0;
        node->proposals.is_unchecked |= !node->ready;
        if (code == 0) {
            enqueue(node, proposal);
        } else {
            send_reply(node, proposal, code);
            proposal_free(proposal);
        }
    }
}

static void expire(struct tt_node *node, struct tt_list *list, int code)
{
    for (struct tt_list *link = list->next, *next; link != list; link = next) {
        next = link->next;
        struct proposal *proposal = proposal_of(link);
        if (proposal->deadline_ms <= node->now_ms) {
            tt_list_remove(link);
            complete(node, proposal, code);
        }
    }
}

static void expire_forwarded(struct tt_node *node)
{
    struct forwarded *forwarded = &node->proposals.forwarded;
    for (struct tt_list *link = forwarded->attempts.next, *next; link != &forwarded->attempts;
         link = next) {
        next = link->next;
        struct proposal *proposal =
            proposal_of_attempt(TT_CONTAINER_OF(link, struct attempt, link));
        if (proposal->deadline_ms <= node->now_ms) {
            (void)forwarded_take(forwarded, proposal->attempt.request);
            complete(node, proposal, TT_ETIMEOUT);
        }
    }
}

/* Times out local proposals in appended batches. Peers track their own deadlines. */
static void expire_batches(struct tt_node *node)
{
    struct tt_list *batches = &node->proposals.batches;
    for (struct tt_list *link = batches->next; link != batches; link = link->next) {
        struct tt_list *commands = &batch_of(link)->commands;
        for (struct tt_list *c = commands->next; c != commands; c = c->next) {
            if (proposal_of(c)->op && proposal_of(c)->deadline_ms <= node->now_ms) {
                respond(node, proposal_of(c), TT_ETIMEOUT); /* keeps its position in the entry */
            }
        }
    }
}

static struct packed_command packed_of(const struct proposal *proposal)
{
    return (struct packed_command){.command = tt_bytes_view(proposal->command),
                                   .member = proposal->peer_id,
                                   .request = proposal->request};
}

/* Returns 0 if the proposal may be appended now, otherwise the error code. */
static int check(const struct tt_node *node, const struct proposal *proposal)
{
    bool is_any_term = proposal->op != NULL && proposal->term == 0;
    bool allowed = is_any_term || leads_in_term(node, proposal->term);
    return allowed ? node_space_check(node, tt_bytes_view(proposal->command)) : TT_ENOTLEADER;
}

/* Moves queued proposals into `batch`, up to one entry. Returns the payload size. */
static size_t fill(struct tt_node *node, struct proposal_batch *batch)
{
    struct proposals *proposals = &node->proposals;
    size_t size = 0;
    size_t count = 0;
    while (!tt_list_empty(&proposals->queue) && count < PROPOSALS_COMMANDS_PER_ENTRY_MAX) {
        struct proposal *proposal = proposal_of(proposals->queue.next);
        const struct packed_command packed = packed_of(proposal);
        if (count > 0 && size + packing_size(&packed) > TT_NODE_BATCH_SIZE_MAX) {
            break;
        }
        tt_list_remove(&proposal->link);
        int code = check(node, proposal);
        if (code != 0) {
            complete(node, proposal, code);
            continue;
        }
        tt_list_push_back(&batch->commands, &proposal->link);
        size += packing_size(&packed);
        count++;
    }
    return size;
}

/* Builds the batch's payload and returns the number of commands in it. Timestamps the copies in the
 * payload, because the original commands may be shared. */
static size_t pack(struct tt_node *node, struct proposal_batch *batch, size_t size)
{
    const struct tt_fsm *fsm = &node->config.fsm;
    uint64_t wall_ms = tt_clock_wall_ms(node->config.clock);
    uint8_t *start;
    size_t count = 0;
    batch->payload = tt_bytes_new_uninit(size, &start);
    uint8_t *to = start;
    for (struct tt_list *link = batch->commands.next; link != &batch->commands;) {
        struct proposal *proposal = proposal_of(link);
        link = link->next;
        const struct packed_command packed = packed_of(proposal);
        uint8_t *command = packing_put(to, &packed);
        struct tt_err err;
        tt_err_init(&err);
        int code = fsm->stamp(fsm->ctx, command, proposal->size, wall_ms, &err);
        if (code != 0) {
            tt_list_remove(&proposal->link);
            complete(node, proposal, code); /* the next command overwrites its bytes */
            continue;
        }
        to = command + proposal->size;
        count++;
    }
    TT_ASSERT((size_t)(to - start) <= size);
    tt_bytes_shorten(batch->payload, (size_t)(to - start));
    return count;
}

/* Returns the commands of a batch that the core rejected to the front of the queue. */
static void requeue(struct proposals *proposals, struct proposal_batch *batch)
{
    while (!tt_list_empty(&batch->commands)) {
        struct tt_list *last = batch->commands.prev;
        tt_list_remove(last);
        tt_list_push_back(proposals->queue.next, last); /* inserts before the first element */
    }
}

static bool submit_one(struct tt_node *node)
{
    struct proposals *proposals = &node->proposals;
    struct proposal_batch *batch = TT_NEW(struct proposal_batch);
    tt_list_init(&batch->commands);
    size_t size = fill(node, batch);
    size_t count = size > 0 ? pack(node, batch, size) : 0;
    bool submitted = false;
    if (count > 0) {
        batch->term = node->lead_term;
        submitted = node_submit(node, RAFT_COMMAND, batch->payload, &batch->index);
    }
    if (!submitted) {
        requeue(proposals, batch);
        tt_bytes_unref(batch->payload);
        tt_free(batch);
        return false;
    }
    node->stats.command_count += count;
    for (struct tt_list *link = batch->commands.next; link != &batch->commands; link = link->next) {
        command_release(proposals, proposal_of(link));
        proposal_of(link)->index = batch->index;
    }
    tt_list_push_back(&proposals->batches, &batch->link);
    proposals->in_flight++;
    if (NODE_FAULT(node, ack_before_commit)) {
        complete_all(node, &batch->commands, 0);
    }
    return true;
}

static void batch_free(struct tt_node *node, struct proposal_batch *batch)
{
    if (batch->term == node->lead_term && node->proposals.in_flight > 0) {
        node->proposals.in_flight--;
    }
    TT_ASSERT(tt_list_empty(&batch->commands));
    tt_list_remove(&batch->link);
    tt_bytes_unref(batch->payload);
    tt_free(batch);
}

/* Requeues a proposal that is certainly lost, before `next`. */
static void propose_again(struct tt_node *node, struct proposal *proposal, struct tt_list *next)
{
    proposal->index = 0;
    if (!proposal->op) {
        complete(node, proposal, TT_ENOTLEADER); /* the peer retries if it is still waiting */
    } else if (proposal->deadline_ms <= node->now_ms) {
        complete(node, proposal, TT_EUNAVAILABLE);
    } else {
        tt_list_push_back(next, &proposal->link);
    }
}

/* Returns a lost batch's commands to the front of the queue. They reference the old payload until
 * they are packed again. */
static void batch_retry(struct tt_node *node, struct proposal_batch *batch)
{
    struct tt_list *next = node->proposals.queue.next;
    struct tt_str rest = tt_bytes_view(batch->payload);
    struct packed_command packed;
    struct tt_list *link;
    while ((link = tt_list_pop_front(&batch->commands)) != NULL) {
        struct proposal *proposal = proposal_of(link);
        int r = packing_next(&rest, &packed);
        TT_ASSERT(r == 1); /* packed locally */
        if (proposal->op) {
            size_t at = (size_t)((const uint8_t *)packed.command.ptr - batch->payload->ptr);
            proposal->command = tt_bytes_slice(batch->payload, at, packed.command.len);
            node->proposals.bytes += proposal->size;
        }
        propose_again(node, proposal, next);
    }
    batch_free(node, batch);
}

/* Resolves the commands forwarded in terms before `term`, whose entry is about to be applied. Those
 * not yet applied are lost, unless a snapshot may contain them. */
static void settle_forwarded(struct tt_node *node, uint64_t term)
{
    struct proposals *proposals = &node->proposals;
    struct tt_list *next = proposals->queue.next;
    struct attempt *attempt;
    while ((attempt = forwarded_settled(&proposals->forwarded, term)) != NULL) {
        struct proposal *proposal = proposal_of_attempt(attempt);
        if (attempt->hidden && !NODE_FAULT(node, hidden_is_lost)) {
            complete(node, proposal, TT_ETIMEOUT);
        } else {
            propose_again(node, proposal, next);
        }
    }
}

/* Forwards one frame with as many commands from the front of the queue as fit. */
static void forward_some(struct tt_node *node)
{
    struct tt_list *queue = &node->proposals.queue;
    Tt__Peer__Message message = TT__PEER__MESSAGE__INIT;
    Tt__Peer__Forward forward = TT__PEER__FORWARD__INIT;
    struct tt_bytes *commands[PEER_COMMANDS_MAX];
    uint32_t timeouts[PEER_COMMANDS_MAX];
    uint32_t sizes[PEER_COMMANDS_MAX];
    size_t count = 0;
    size_t size = 0;
    forward.term = node->led_term;
    forward.first_request = node->next_request + 1;
    while (!tt_list_empty(queue) && count < PEER_COMMANDS_MAX) {
        struct proposal *proposal = proposal_of(queue->next);
        if (count > 0 && size + proposal->size > PEER_ATTACHMENT_SIZE_TARGET) {
            break;
        }
        tt_list_remove(&proposal->link);
        if (proposal->deadline_ms <= node->now_ms || proposal->term != 0) {
            complete(node, proposal, proposal->term != 0 ? TT_ENOTLEADER : TT_EUNAVAILABLE);
            continue;
        }
        uint64_t left_ms = proposal->deadline_ms - node->now_ms;
        commands[count] = proposal->command;
        timeouts[count] = (uint32_t)tt_u64_min(left_ms, PEER_TIMEOUT_MS_MAX);
        sizes[count] = (uint32_t)proposal->size;
        count++;
        size += proposal->size;
        forwarded_add(&node->proposals.forwarded, &proposal->attempt, ++node->next_request,
                      forward.term);
    }
    forward.n_timeout_ms = forward.n_size = count;
    forward.timeout_ms = timeouts;
    forward.size = sizes;
    message.body_case = TT__PEER__MESSAGE__BODY_FORWARD;
    message.forward = &forward;
    if (count > 0) {
        node_send_with(node, node->led_by, &message, commands, count);
    }
}

/* Reports whether there is a confirmed leader to forward to. A leader that returned TT_ENOTLEADER
 * never leads in that term again. */
static bool may_forward(struct tt_node *node)
{
    return node->lead_term == 0 && node->led_by != 0 && node_leader(node) == node->led_by &&
           raft_current_term(&node->raft) == node->led_term &&
           node->led_term > node->proposals.rejected_term;
}

void proposals_turn(struct tt_node *node)
{
    struct proposals *proposals = &node->proposals;
    if (NODE_FAULT(node, again_too_early)) {
        settle_forwarded(node, node->led_term);
    }
    if (proposals->is_unchecked && node->ready) {
        check_queue(node);
    }
    while (node->lead_term != 0 && !proposals->is_unchecked && !tt_list_empty(&proposals->queue) &&
           !membership_op_blocks_writes(&node->change) &&
           proposals->in_flight < TT_NODE_ENTRIES_IN_FLIGHT_MAX && submit_one(node)) {
    }
    while (!tt_list_empty(&proposals->queue) && may_forward(node)) {
        forward_some(node);
    }
    if (proposals->count > 0 && node->now_ms >= proposals->expire_ms) {
        /* There may be thousands to scan. */
        proposals->expire_ms = node->now_ms + PROPOSALS_EXPIRE_MS;
        expire(node, &proposals->queue, TT_EUNAVAILABLE);
        expire_forwarded(node);
        expire(node, &proposals->replied, TT_ETIMEOUT);
        expire_batches(node);
    }
}

void proposals_reply_received(struct tt_node *node, const Tt__Peer__ForwardReply *reply)
{
    struct proposals *proposals = &node->proposals;
    struct attempt *attempt = forwarded_take(&proposals->forwarded, reply->request);
    if (!attempt) {
        return;
    }
    struct proposal *proposal = proposal_of_attempt(attempt);
    if (reply->code == TT_ENOTLEADER) {
        proposals->rejected_term = tt_u64_max(proposals->rejected_term, attempt->term);
        tt_list_push_back(&proposals->queue, &proposal->link); /* nothing was proposed */
        return;
    }
    proposal->code = reply->code;
    proposal->index = reply->index;
    proposal->result.revision_first = reply->revision_first;
    proposal->result.revision_last = reply->revision_last;
    proposal->result.failed_compare = reply->failed_compare;
    if (reply->index <= node->published_index) {
        complete(node, proposal, proposal->code);
    } else {
        command_release(proposals, proposal);
        tt_list_push_back(&proposals->replied, &proposal->link);
    }
}

void proposals_forwarded_applied(struct tt_node *node, uint64_t request, uint64_t index,
                                 const struct tt_apply_result *result)
{
    struct proposals *proposals = &node->proposals;
    struct attempt *attempt = NODE_FAULT(node, own_not_recognised)
                                  ? NULL
                                  : forwarded_take(&proposals->forwarded, request);
    if (!attempt) {
        return; /* expired, already replied to, or from before a restart */
    }
    struct proposal *proposal = proposal_of_attempt(attempt);
    proposal->index = index;
    proposal->result = *result;
    proposal->code = result->code;
    command_release(proposals, proposal);
    tt_list_push_back(&proposals->finished, &proposal->link);
}

struct proposal_batch *proposals_batch_at(struct tt_node *node, uint64_t index, uint64_t term)
{
    struct tt_list *batches = &node->proposals.batches;
    struct proposal_batch *found = NULL;
    for (struct tt_list *link = batches->next, *next; link != batches; link = next) {
        next = link->next;
        struct proposal_batch *batch = batch_of(link);
        bool same_term = batch->term == term || NODE_FAULT(node, ack_other_term);
        if (batch->index == index && same_term) {
            found = batch;
        } else if (batch->index <= index || batch->term < term) {
            batch_retry(node, batch); /* other entries were committed at or before its index */
        }
    }
    settle_forwarded(node, term);
    return found;
}

void proposals_batch_done(struct tt_node *node, struct proposal_batch *batch)
{
    struct tt_list *link;
    while ((link = tt_list_pop_front(&batch->commands)) != NULL) {
        tt_list_push_back(&node->proposals.finished, link);
    }
    batch_free(node, batch);
}

void proposals_published(struct tt_node *node)
{
    struct proposals *proposals = &node->proposals;
    struct tt_list *link;
    while ((link = tt_list_pop_front(&proposals->finished)) != NULL) {
        complete(node, proposal_of(link), proposal_of(link)->code);
    }
    for (link = proposals->replied.next; link != &proposals->replied;) {
        struct proposal *proposal = proposal_of(link);
        link = link->next;
        if (proposal->index <= node->published_index) {
            tt_list_remove(&proposal->link);
            complete(node, proposal, proposal->code);
        }
    }
}

void proposals_installed(struct tt_node *node, uint64_t index, uint64_t term)
{
    struct tt_list *batches = &node->proposals.batches;
    for (struct tt_list *link = batches->next, *next; link != batches; link = next) {
        next = link->next;
        struct proposal_batch *batch = batch_of(link);
        if (batch->index <= index) {
            complete_all(node, &batch->commands, TT_ETIMEOUT); /* possibly inside the snapshot */
            batch_free(node, batch);
        }
    }
    /* The leader of that term may still reply for its commands; earlier leaders will not. */
    forwarded_hide(&node->proposals.forwarded, term);
    settle_forwarded(node, term);
    proposals_published(node);
}

void proposals_leadership_lost(struct tt_node *node)
{
    struct proposals *proposals = &node->proposals;
    proposals->in_flight = 0;
    if (NODE_FAULT(node, proposals_dropped)) {
        free_list(&proposals->queue);
    }
    for (struct tt_list *link = proposals->queue.next, *next; link != &proposals->queue;
         link = next) {
        next = link->next;
        if (!proposal_of(link)->op) {
            tt_list_remove(link);
            complete(node, proposal_of(link), TT_ENOTLEADER);
        }
    }
    while (NODE_FAULT(node, again_at_loss) && !tt_list_empty(&proposals->batches)) {
        batch_retry(node, batch_of(proposals->batches.next));
    }
}

void proposals_stop(struct tt_node *node)
{
    struct proposals *proposals = &node->proposals;
    complete_all(node, &proposals->queue, TT_ECLOSED);
    struct proposal *proposal;
    while ((proposal = forwarded_any(proposals)) != NULL) {
        complete(node, proposal, TT_ETIMEOUT);
    }
    complete_all(node, &proposals->replied, TT_ETIMEOUT);
    complete_all(node, &proposals->finished, TT_ETIMEOUT);
    while (!tt_list_empty(&proposals->batches)) {
        struct proposal_batch *batch = batch_of(proposals->batches.next);
        complete_all(node, &batch->commands, TT_ETIMEOUT);
        batch_free(node, batch);
    }
}
