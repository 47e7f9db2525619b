/* Monitors free disk space, and transfers leadership when this server's disk is nearly full and
 * another's is not, so that one full disk does not stop writes in the whole cluster. A failed
 * transfer is retried after TRANSFER_RETRY_MS. */
#include "base/log.h"
#include "raft/replica_core.h"

enum { HAND_OVER_MS = 5000 };

static void hand_over_done(struct tt_change_op *op)
{
    struct replica_core *core = TT_CONTAINER_OF(op, struct replica_core, hand_over);
    core->hand_over_out = false;
    if (op->code != TT_OK) {
        TT_LOG(TT_LOG_WARN, "raft", "leadership transfer failed", TT_F_ERR(&op->err));
    }
}

void replica_space_look(struct replica_core *core)
{
    uint64_t free_bytes;
    uint64_t now_ms = tt_clock_ms(core->config.clock);
    if (tt_datadir_free_space(core->datadir, &free_bytes, NULL) != TT_OK) {
        return;
    }
    tt_node_disk_free(core->node, free_bytes);
    uint64_t successor = tt_node_successor(core->node);
    if (successor == 0 || core->hand_over_out || now_ms < core->hand_over_ms) {
        return;
    }
    TT_LOG(TT_LOG_WARN, "raft", "the disk is nearly full: transferring leadership to a server with more space",
           TT_F_U64("free_bytes", free_bytes), TT_F_U64("peer", successor));
    core->hand_over_out = true;
    core->hand_over_ms = now_ms + HAND_OVER_MS;
    core->hand_over = (struct tt_change_op){.kind = TT_CHANGE_TRANSFER,
                                            .member.id = successor,
                                            .reply = core->env.box,
                                            .done = hand_over_done};
    tt_node_change(core->node, &core->hand_over);
}
