/* Simulated writers and readers.
 *
 * Each client has one operation in flight at a time, and a burst adds many at once. Values are
 * unique, so each change in the history identifies one write. Some writes carry a request ID and
 * are retried when their outcome is unknown. The store must apply those only once. */
#include "tests/sim/sim_client.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/sim_check.h"

enum { OPS_PER_BURST = 64, TRIES_MAX = 4, TIMEOUT_MS = 3000, TIMEOUT_MS_LONG = 40000 };
enum { RESPONSE_CHECK_MS = 5000, RESPONSE_MS_MAX = 60000 };

enum op_use { USE_FREE, USE_WRITE, USE_READ, USE_COMPACT };

struct sim_op {
    struct sim *sim;
    struct tt_propose_op propose;
    struct tt_read_op read;
    enum op_use use;
    int server;              /* slot that is handling it, or -1 */
    uint64_t submitted_us;   /* time of submission */
    int client;              /* -1 if part of a burst */
    uint64_t floor_revision; /* highest acknowledged when it began */
    uint64_t value;          /* sequence number of its unique value */
    uint64_t key;
    bool deletes;
    bool has_request_id; /* has a request ID, so it can be retried */
    unsigned tries;
};

enum { OPS_MAX = SIM_CLIENTS_MAX + 4 * OPS_PER_BURST };

struct sim_client {
    struct sim_op ops[OPS_MAX];
    uint64_t think_ms; /* maximum delay between a client's operations */
    bool throttled;
    bool write_succeeded[SIM_SERVERS_MAX]; /* server completed a write since healing began */
};

static void client_step(struct sim *sim, struct sim_event *event);

static void next_step(struct sim *sim, int client, uint64_t delay_us)
{
    struct sim_event event = {.run = client_step, .server = -1, .a = (uint64_t)client};
    sim_schedule(sim, delay_us, event);
}

static uint64_t think_us(struct sim *sim)
{
    return sim->clients->throttled ? sim_between(sim, 100, 400) * SIM_MS
                                   : sim_between(sim, 0, sim->clients->think_ms) * SIM_MS;
}

static struct tt_bytes *encode(struct sim *sim, const struct sim_op *op)
{
    char key[16], value[160], request[32];
    int key_size = snprintf(key, sizeof key, "key-%02" PRIu64, op->key);
    int value_size = snprintf(value, sizeof value, "%" PRIu64 "/%" PRIu64 "/%*s", sim->options.seed,
                              op->value, (int)(op->value % 120), "");
    int request_size = snprintf(request, sizeof request, "r%" PRIu64, op->value);
    struct tt_txn_op change = {
        .kind = op->deletes ? TT_OP_DELETE : TT_OP_PUT,
        .key = tt_str(key, (size_t)key_size),
        .value = {.codec = TT_CODEC_RECORD, .bytes = tt_str(value, (size_t)value_size)},
    };
    if (op->deletes) {
        memset(&change.value, 0, sizeof change.value);
    }
    struct tt_txn txn = {
        .ops = &change,
        .op_count = 1,
        .actor = TT_STR("spiffe://simulated/user/client"),
        .verb = TT_STR("update"),
        .request_id = op->has_request_id ? tt_str(request, (size_t)request_size) : TT_STR_NONE,
    };
    struct tt_bytes *command = NULL;
    int r = tt_txn_encode(&txn, &command, NULL);
    TT_ASSERT(r == 0);
    return command;
}

static uint64_t local_deadline_ms(const struct sim_server *server, uint64_t timeout_ms)
{
    return server->sim->now_us / SIM_MS + server->clock_offset_ms + timeout_ms;
}

/* Returns a write timeout. Some are long enough for the server to fall behind and then catch up. */
static uint64_t write_timeout_ms(struct sim *sim)
{
    return tt_rng_chance(&sim->rng, 0.8) ? TIMEOUT_MS
                                         : sim_between(sim, TIMEOUT_MS, TIMEOUT_MS_LONG);
}

static void propose_done(struct tt_propose_op *propose);

/* Submits a write through the interface that the production API threads use. */
static void propose(struct sim_server *server, struct sim_op *op)
{
    struct tt_proposer *proposer = &server->core.proposer;
    op->propose.deadline_ms = local_deadline_ms(server, write_timeout_ms(server->sim));
    op->propose.reply = server->api_box;
    op->propose.done = propose_done;
    op->propose.ctx = op;
    int r = proposer->propose(proposer, &op->propose);
    TT_ASSERT(r == 0); /* mailbox capacity exceeds OPS_MAX */
}

static void write_arrives(struct sim *sim, struct sim_event *event)
{
    struct sim_server *server = &sim->servers[event->server];
    struct sim_op *op = &sim->clients->ops[event->a];
    memset(&op->propose, 0, sizeof op->propose);
    op->propose.command = encode(sim, op);
    propose(server, op);
}

/* Sends a request to a server after a short delay. A paused server receives it when it resumes. */
static void send_to(struct sim *sim, struct sim_op *op, struct sim_server *server,
                    void (*arrives)(struct sim *sim, struct sim_event *event))
{
    op->server = server->slot;
    op->submitted_us = sim->now_us;
    struct sim_event event = {
        .run = arrives, .server = server->slot, .a = (uint64_t)(op - sim->clients->ops)};
    sim_schedule(sim, sim_between(sim, 20, 500), event);
}

static void begin_write(struct sim *sim, struct sim_op *op, struct sim_server *server)
{
    op->use = USE_WRITE;
    op->floor_revision = sim->completed_revision;
    op->value = ++sim->value_count;
    op->key = tt_rng_below(&sim->rng, SIM_KEYS);
    op->deletes = tt_rng_chance(&sim->rng, 0.1);
    op->has_request_id = tt_rng_chance(&sim->rng, 0.3);
    op->tries = 1;
    send_to(sim, op, server, write_arrives);
}

static void read_done(struct tt_read_op *read);

static void read_arrives(struct sim *sim, struct sim_event *event)
{
    struct sim_server *server = &sim->servers[event->server];
    struct sim_op *op = &sim->clients->ops[event->a];
    memset(&op->read, 0, sizeof op->read);
    op->read.deadline_ms = local_deadline_ms(server, TIMEOUT_MS);
    op->read.reply = server->api_box;
    op->read.done = read_done;
    op->read.ctx = op;
    struct tt_cluster *cluster = &server->core.cluster;
    int r = cluster->read_index(cluster, &op->read);
    TT_ASSERT(r == 0); /* mailbox capacity exceeds OPS_MAX */
}

static void begin_read(struct sim *sim, struct sim_op *op, struct sim_server *server)
{
    op->use = USE_READ;
    op->floor_revision = sim->completed_revision;
    send_to(sim, op, server, read_arrives);
}

static void client_step(struct sim *sim, struct sim_event *event)
{
    struct sim_op *op = &sim->clients->ops[event->a];
    struct sim_server *server = sim_pick(sim);
    if (op->use != USE_FREE || !server) {
        next_step(sim, (int)event->a, 20 * SIM_MS);
        return;
    }
    op->client = (int)event->a;
    if (tt_rng_chance(&sim->rng, 0.5)) {
        begin_write(sim, op, server);
    } else {
        begin_read(sim, op, server);
    }
}

static void op_free(struct sim *sim, struct sim_op *op)
{
    op->use = USE_FREE;
    if (op->client >= 0) {
        next_step(sim, op->client, think_us(sim));
    }
}

static void complete(struct sim *sim, uint64_t revision)
{
    sim->completed_revision = tt_u64_max(sim->completed_revision, revision);
}

static void check_written(struct sim *sim, const struct sim_op *op)
{
    const struct tt_propose_op *propose = &op->propose;
    bool is_noop = op->deletes && propose->revision_last == 0; /* the key did not exist */
    if (is_noop) {
        return;
    }
    if (propose->revision_first == 0 || propose->revision_last > sim->change_count) {
        sim_fail(sim, SIM_CONFIRMED,
                 "a write was acknowledged at revision %" PRIu64 ", which no server has",
                 propose->revision_last);
    } else if (propose->revision_first <= op->floor_revision && op->tries == 1) {
        sim_fail(sim, SIM_REAL_TIME,
                 "a write got revision %" PRIu64 ", but %" PRIu64
                 " was acknowledged before it began",
                 propose->revision_first, op->floor_revision);
    }
    if (!op->deletes) {
        sim_once_confirmed(sim, op->value, propose->revision_first);
    }
    complete(sim, propose->revision_last);
    sim->acked_count++;
}

static void retry_event(struct sim *sim, struct sim_event *event)
{
    struct sim_op *op = &sim->clients->ops[event->a];
    struct sim_server *server = sim_pick(sim);
    if (!server) {
        sim_schedule(sim, 100 * SIM_MS, *event);
        return;
    }
    send_to(sim, op, server, write_arrives);
}

/* Handles an unknown outcome: retries with the same request ID if possible, and otherwise abandons
 * the operation. */
static void retry_or_abandon(struct sim *sim, struct sim_op *op)
{
    if (op->use == USE_WRITE && op->has_request_id && op->tries < TRIES_MAX) {
        op->tries++;
        op->server = -1;
        struct sim_event event = {
            .run = retry_event, .server = -1, .a = (uint64_t)(op - sim->clients->ops)};
        sim_schedule(sim, sim_between(sim, 1, 500) * SIM_MS, event);
        return;
    }
    op_free(sim, op);
}

static void propose_done(struct tt_propose_op *propose)
{
    struct sim_op *op = propose->ctx;
    struct sim *sim = op->sim;
    struct sim_server *server = &sim->servers[op->server];
    if (!server->running) {
        return; /* the response was lost with the process */
    }
    TT_ASSERT(op->use == USE_WRITE || op->use == USE_COMPACT);
    if (propose->code == 0 && op->use == USE_WRITE) {
        check_written(sim, op);
        sim->clients->write_succeeded[server->slot] = true;
    } else if (propose->code == TT_EBADREQUEST || propose->code == TT_EINTERNAL) {
        sim_fail(sim, SIM_NO_INTERNAL_ERROR, "a write failed with %s", tt_err_name(propose->code));
    } else if (propose->code == TT_ETIMEOUT) {
        sim->unknown_count += op->use == USE_WRITE;
        retry_or_abandon(sim, op);
        return;
    } else if (op->use == USE_WRITE && op->tries == 1) {
        sim_once_rejected(sim, op->value);
    }
    op_free(sim, op);
}

/* Completes a read as the API does, by reading the store's current version, and checks that the
 * result is not stale. */
static void read_done(struct tt_read_op *read)
{
    struct sim_op *op = read->ctx;
    struct sim *sim = op->sim;
    struct sim_server *server = &sim->servers[op->server];
    if (!server->running) {
        return; /* the response was lost with the process */
    }
    TT_ASSERT(op->use == USE_READ);
    if (read->code != 0) {
        op_free(sim, op);
        return;
    }
    struct tt_version *version = tt_store_version(server->core.store);
    uint64_t revision = tt_version_revision(version);
    tt_version_unref(version);
    if (revision < read->revision) {
        send_to(sim, op, server, read_arrives); /* retry: a snapshot is being installed */
        return;
    }
    if (revision < op->floor_revision) {
        sim_fail(sim, SIM_FRESH,
                 "%s served a stale read: revision %" PRIu64 ", but %" PRIu64
                 " was acknowledged before it began",
                 server->name, revision, op->floor_revision);
    }
    complete(sim, revision);
    sim->read_count++;
    op_free(sim, op);
}

/* Checks periodically that every request gets a response, at the latest by its deadline or when a
 * paused server resumes. */
static void check_responses(struct sim *sim, struct sim_event *event)
{
    for (size_t i = 0; i < OPS_MAX; i++) {
        const struct sim_op *op = &sim->clients->ops[i];
        if (op->use != USE_FREE && op->server >= 0 &&
            sim->now_us - op->submitted_us > RESPONSE_MS_MAX * SIM_MS) {
            sim_fail(sim, SIM_ANSWERED, "%s has not responded to a %s for %" PRIu64 " s",
                     sim->servers[op->server].name, op->use == USE_READ ? "read" : "write",
                     (sim->now_us - op->submitted_us) / 1000000);
        }
    }
    sim_schedule(sim, RESPONSE_CHECK_MS * SIM_MS, *event);
}

void sim_client_server_down(struct sim_server *server)
{
    struct sim *sim = server->sim;
    for (size_t i = 0; sim->clients && i < OPS_MAX; i++) {
        struct sim_op *op = &sim->clients->ops[i];
        if (op->use != USE_FREE && op->server == server->slot) {
            retry_or_abandon(sim, op);
        }
    }
    sim_admin_server_down(server);
}

void sim_client_burst(struct sim *sim, struct sim_server *server)
{
    size_t count = 0;
    for (size_t i = SIM_CLIENTS_MAX; i < OPS_MAX && count < OPS_PER_BURST; i++) {
        struct sim_op *op = &sim->clients->ops[i];
        if (op->use == USE_FREE) {
            op->client = -1;
            begin_write(sim, op, server);
            count++;
        }
    }
}

void sim_client_compact(struct sim *sim, struct sim_server *server)
{
    for (size_t i = SIM_CLIENTS_MAX; i < OPS_MAX; i++) {
        struct sim_op *op = &sim->clients->ops[i];
        if (op->use != USE_FREE || sim->completed_revision < 10) {
            continue;
        }
        memset(&op->propose, 0, sizeof op->propose);
        op->use = USE_COMPACT;
        op->client = -1;
        op->server = server->slot;
        op->propose.command =
            tt_command_compact(sim->completed_revision - tt_rng_below(&sim->rng, 10));
        op->submitted_us = sim->now_us;
        propose(server, op);
        return;
    }
}

bool sim_client_write_through(struct sim *sim, struct sim_server *server)
{
    for (size_t i = SIM_CLIENTS_MAX; i < OPS_MAX; i++) {
        struct sim_op *op = &sim->clients->ops[i];
        if (op->use == USE_FREE) {
            op->client = -1;
            begin_write(sim, op, server);
            return true;
        }
    }
    return false;
}

bool sim_client_write_through_ok(const struct sim *sim, const struct sim_server *server)
{
    return sim->clients->write_succeeded[server->slot];
}

void sim_clients_throttle(struct sim *sim)
{
    sim->clients->throttled = true;
    memset(sim->clients->write_succeeded, 0, sizeof sim->clients->write_succeeded);
}

void sim_clients_init(struct sim *sim)
{
    sim->clients = TT_NEW(struct sim_client);
    size_t count = (size_t)sim_between(sim, 2, SIM_CLIENTS_MAX);
    sim->clients->think_ms = sim_between(sim, 10, 1000);
    for (size_t i = 0; i < OPS_MAX; i++) {
        sim->clients->ops[i].sim = sim;
    }
    struct sim_event event = {.run = check_responses, .server = -1};
    sim_schedule(sim, RESPONSE_CHECK_MS * SIM_MS, event);
    for (size_t i = 0; i < count; i++) {
        next_step(sim, (int)i, think_us(sim));
    }
}

void sim_clients_fini(struct sim *sim)
{
    tt_free(TT_TAKE(sim->clients));
}
