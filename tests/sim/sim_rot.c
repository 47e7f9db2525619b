/* Simulates bit rot: durable bytes are corrupted on one member at a time.
 *
 * Damage is injected only while all voters are caught up, so the cluster can afford to lose the
 * member. The member may keep running for a while. At its next start it must either fail or have
 * all of its durable state, which sim_check_restart verifies. If it fails, its directory is
 * quarantined and the administrator replaces it. Any other outcome would let a member vote after
 * losing state. */
#include <stdio.h>

#include "tests/sim/sim_client.h"

static bool is_caught_up(const struct sim_server *server, uint64_t index)
{
    return server->durable.snapshot_index >= index || server->durable.last_index >= index;
}

/* Returns the leader if there are at least three members and each is a running voter that has
 * stored all committed entries, and NULL otherwise. The leader's newest configuration must be
 * committed: otherwise the others might know fewer voters and have no quorum without the damaged
 * member. */
static struct sim_server *healthy_leader(struct sim *sim)
{
    struct sim_server *leader = sim_leader(sim);
    if (!leader || !leader->node->ready || leader->node->config_count > 0) {
        return NULL;
    }
    const struct tt_membership *members = &leader->node->membership;
    for (size_t i = 0; i < members->count; i++) {
        const struct sim_server *server = sim_by_id(sim, members->members[i].id);
        if (members->members[i].role != TT_ROLE_VOTER || !server || !server->running ||
            server->corrupted || server->copy.is_stale ||
            !is_caught_up(server, leader->node->commit_index)) {
            return NULL;
        }
    }
    return members->count >= 3 ? leader : NULL;
}

const struct tt_membership *sim_rot_healthy_members(struct sim *sim)
{
    const struct sim_server *leader = healthy_leader(sim);
    return leader ? &leader->node->membership : NULL;
}

static const char *pick_file(struct sim *sim, struct sim_server *server, size_t *ret_size)
{
    size_t count = 0;
    while (tt_disk_memory_path(server->memory, count)) {
        count++;
    }
    const char *path = tt_disk_memory_path(server->memory, tt_rng_below(&sim->rng, count));
    (void)tt_disk_memory_bytes(server->memory, path, ret_size);
    return *ret_size > 0 ? path : NULL;
}

static bool damage(struct sim *sim, struct sim_server *server)
{
    size_t size = 0;
    const char *path = pick_file(sim, server, &size);
    if (!path) {
        return false;
    }
    size_t at = (size_t)tt_rng_below(&sim->rng, size);
    if (tt_rng_chance(&sim->rng, 0.5)) {
        at = (size_t)tt_rng_below(&sim->rng, tt_size_min(size, 8192)); /* the part that is in use */
    }
    size_t count = tt_rng_chance(&sim->rng, 0.5) ? 1 : (size_t)sim_between(sim, 2, 700);
    for (size_t i = at; i < at + count && i < size; i++) {
        uint64_t bits =
            count == 1 ? UINT64_C(1) << tt_rng_below(&sim->rng, 8) : tt_rng_below(&sim->rng, 256);
        tt_disk_memory_rot(server->memory, path, i, (uint8_t)bits);
    }
    sim_trace(sim, "%s: corrupted %zu bytes of %s at offset %zu", server->name, count, path, at);
    return true;
}

static void retire_removed(struct sim *sim)
{
    const struct sim_server *leader = sim_leader(sim);
    for (size_t i = 0; leader && leader->node->ready && i < SIM_SERVERS_MAX; i++) {
        struct sim_server *server = &sim->servers[i];
        if (server->used && server->quarantined &&
            !tt_membership_get(&leader->node->membership, server->id)) {
            sim_server_retire(server);
        }
    }
}

void sim_rot_step(struct sim *sim)
{
    retire_removed(sim);
    for (size_t i = 0; i < SIM_SERVERS_MAX; i++) {
        struct sim_server *server = &sim->servers[i];
        if (server->used && server->running && server->corrupted) {
            sim_server_crash(server, 100); /* the restart checks the damage */
            return;
        }
    }
    const struct sim_server *leader = healthy_leader(sim);
    if (!leader) {
        sim_admin_change(sim);
        return;
    }
    const struct tt_membership *members = &leader->node->membership;
    uint64_t id = members->members[tt_rng_below(&sim->rng, members->count)].id;
    struct sim_server *server = sim_by_id(sim, id);
    if (damage(sim, server)) {
        sim->faults[SIM_ROT]++;
        server->corrupted = true;
        server->fault_expected = true;
    }
}

void sim_rot_heal(struct sim *sim)
{
    if (sim->has_bit_rot && !sim->failed) {
        retire_removed(sim);
        sim_admin_change(sim);
    }
}

void sim_rot_record_start(struct sim_server *server, bool refused)
{
    struct sim *sim = server->sim;
    sim_trace(sim, "%s %s", server->name, refused ? "refuses to start" : "is intact");
    server->corrupted = false;
    server->quarantined = refused;
    server->removed = server->removed || refused;
    sim->quarantined_count += refused;
    sim->intact_count += !refused;
}
