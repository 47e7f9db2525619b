/* Monitors free disk space, and transfers leadership when this server's disk is nearly full and
 * another's is not, so that one full disk does not stop writes in the whole cluster. A failed
 * transfer is retried after TRANSFER_RETRY_MS. */
#include "base/log.h"
#include "raft/replica_core.h"

enum { TRANSFER_RETRY_MS = 5000 };

static void transfer_done(struct tt_change_op *op)
{
    struct replica_core *core = TT_CONTAINER_OF(op, struct replica_core, transfer);
    core->transfer_pending = false;
    if (op->code != TT_OK) {
        TT_LOG(TT_LOG_WARN, "raft", "leadership transfer failed", TT_F_ERR(&op->err));
    }
}

void replica_space_check(struct replica_core *core)
{
    uint64_t free_bytes;
    uint64_t now_ms = tt_clock_ms(core->config.clock);
    if (tt_datadir_free_space(core->datadir, &free_bytes, NULL) != TT_OK) {
        return;
    }
    tt_node_disk_free(core->node, free_bytes);
    uint64_t successor = tt_node_successor(core->node);
    if (successor == 0 || core->transfer_pending || now_ms < core->next_transfer_ms) {
        return;
    }
    TT_LOG(TT_LOG_WARN, "raft",
           "the disk is nearly full: transferring leadership to a server with more space",
           TT_F_U64("free_bytes", free_bytes), TT_F_U64("peer", successor));
    core->transfer_pending = true;
    core->next_transfer_ms = now_ms + TRANSFER_RETRY_MS;
    core->transfer = (struct tt_change_op){.kind = TT_CHANGE_TRANSFER,
                                           .member.id = successor,
                                           .reply = core->env.box,
                                           .done = transfer_done};
    tt_node_change(core->node, &core->transfer);
}
