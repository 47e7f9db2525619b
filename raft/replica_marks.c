/* Persists the watermarks (marks.h) on a pool: one write at a time, at most every MARKS_MS, and
 * only after a change.
 * A failed write is retried. It is not fatal, because watermarks matter only after a member's disk
 * has been rolled back. */
#include "base/log.h"
#include "raft/replica_core.h"

enum { MARKS_MS = 1000 };

static void marks_work(struct tt_work *work)
{
    struct replica_core *core = TT_CONTAINER_OF(work, struct replica_core, marks.work);
    struct tt_err err;
    tt_err_init(&err);
    core->marks.code = tt_marks_save(core->env.disk, tt_datadir_member_dir(core->datadir),
                                     core->identity.cluster_id, &core->marks.writing, &err);
    if (core->marks.code != TT_OK) {
        TT_LOG(TT_LOG_WARN, "raft", "cannot persist the members' watermarks", TT_F_ERR(&err));
    }
}

static void marks_done(struct tt_work *work)
{
    struct replica_core *core = TT_CONTAINER_OF(work, struct replica_core, marks.work);
    core->marks.in_flight = false;
    if (core->marks.code == TT_OK) {
        core->marks.written = core->marks.writing;
    }
    if (core->stopping) {
        core->env.idle(core->env.ctx);
    }
}

void replica_marks_write(struct replica_core *core)
{
    struct replica_marks *marks = &core->marks;
    const struct tt_marks *current = tt_node_marks(core->node);
    uint64_t now_ms = tt_clock_ms(core->config.clock);
    if (marks->in_flight || now_ms - marks->started_ms < MARKS_MS ||
        memcmp(current, &marks->written, sizeof *current) == 0) {
        return;
    }
    marks->started_ms = now_ms;
    marks->writing = *current;
    marks->work = (struct tt_work){.work = marks_work, .done = marks_done, .reply = core->env.box};
    /* Retried later if the pool is full. */
    marks->in_flight = core->env.run(core->env.ctx, &marks->work, false) == TT_OK;
}
