/* Reverts a member's disk to an older state, as when a virtual machine is rolled back or a copy of
 * a data directory is restored. The disk is intact, but lacks the votes and entries that were
 * acknowledged since the copy. The member must learn this from its peers and exit. It is then
 * replaced like a damaged member.
 *
 * The copy is restored only after every other member has persisted a watermark beyond it. Before
 * that, only the peers that were last in contact with the member could detect the loss. Like bit
 * rot, this fault affects one member at a time, while all others are caught up. */
#include "tests/sim/sim.h"

static struct sim_server *find_copied_server(struct sim *sim)
{
    for (size_t i = 0; i < SIM_SERVERS_MAX; i++) {
        if (sim->servers[i].used && sim->servers[i].copy.disk) {
            return &sim->servers[i];
        }
    }
    return NULL;
}

static bool is_outdated(struct sim *sim, const struct sim_server *server,
                        const struct tt_membership *members)
{
    for (size_t i = 0; i < members->count; i++) {
        const struct sim_server *other = sim_by_id(sim, members->members[i].id);
        if (other == server) {
            continue;
        }
        const struct tt_mark *mark = tt_marks_find(&other->core.marks.written, server->id);
        if (!mark ||
            (mark->ballot <= server->copy.mark.ballot && mark->index <= server->copy.mark.index)) {
            return false;
        }
    }
    return true;
}

static void take_copy(struct sim_server *server)
{
    const struct sim_shadow *log = &server->memory_log; /* upper bound of the disk's contents */
    server->copy.disk = tt_disk_memory_clone(server->memory);
    server->copy.mark =
        (struct tt_mark){server->id, 2 * log->term + (log->vote != 0), log->last_index};
    sim_trace(server->sim, "%s: disk copied with %llu entries", server->name,
              (unsigned long long)log->last_index);
}

static void restore_copy(struct sim *sim, struct sim_server *server)
{
    sim->faults[SIM_OLD_DISK]++;
    sim_trace(sim, "%s: disk reverted to the older copy", server->name);
    server->copy.acked_index = server->durable.last_index;
    sim_server_crash(server, sim_between(sim, 10, 3000));
    tt_disk_memory_free(server->memory);
    server->memory = TT_TAKE(server->copy.disk);
    server->copy.just_restored = true;
    server->copy.is_stale = true;
}

void sim_copy_step(struct sim *sim)
{
    const struct sim_bug *bug = sim->options.bug;
    if (bug && (bug->unseen & SIM_BY(FORGETFUL)) != 0) {
        return; /* the member would never be stopped */
    }
    struct sim_server *server = find_copied_server(sim);
    const struct tt_membership *members = server ? sim_rot_healthy_members(sim) : NULL;
    if (members && tt_membership_get(members, server->id) && is_outdated(sim, server, members)) {
        restore_copy(sim, server);
    } else if (!server && tt_rng_chance(&sim->rng, 0.1)) {
        server = sim_pick(sim);
        if (server && !server->corrupted) {
            take_copy(server);
        }
    }
}

bool sim_copy_is_undetected(const struct sim *sim)
{
    for (size_t i = 0; i < SIM_SERVERS_MAX; i++) {
        if (sim->servers[i].used && sim->servers[i].copy.is_stale && !sim->servers[i].quarantined) {
            return true;
        }
    }
    return false;
}
