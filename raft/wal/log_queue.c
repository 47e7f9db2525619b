/* Translates requests into engine calls. Production and simulation share this code.
 * Happy path: each request stages its records. An append that exceeds the rest of the batch records
 * its progress and continues in the next batch.
 * Failure modes: an invalid request (TT_EBADREQUEST) indicates a bug in the node. It completes with
 * the error, as does any request to a failed log, and the caller treats that as fatal. */
#include "raft/wal/log_queue.h"

/* Records the result. Returns false if the batch is full and the request must be staged again. */
static bool set_result(struct tt_wal_req *req, int r)
{
    if (r == TT_ETOOLARGE) {
        return false;
    }
    req->result = r;
    return true;
}

static bool stage_append(struct tt_wal *wal, struct tt_wal_req *req)
{
    int r = TT_OK;
    if (req->truncate_from != 0 && !req->truncated) {
        r = tt_wal_stage_truncate(wal, req->truncate_from, req->err);
        if (r != 0) {
            return set_result(req, r);
        }
        req->truncated = true;
    }
    while (req->progress < req->count) {
        r = tt_wal_stage_entry(wal, &req->entries[req->progress], req->err);
        if (r != 0) {
            return set_result(req, r);
        }
        req->progress++;
    }
    return set_result(req, TT_OK);
}

bool tt_wal_req_stage(struct tt_wal *wal, struct tt_wal_req *req)
{
    int r = TT_EINTERNAL;
    switch (req->op) {
    case TT_WAL_OP_APPEND:
        return stage_append(wal, req);
    case TT_WAL_OP_HARD_STATE:
        r = tt_wal_stage_hard_state(wal, req->term, req->voted_for, req->err);
        break;
    case TT_WAL_OP_TRUNCATE:
        r = tt_wal_stage_truncate(wal, req->truncate_from, req->err);
        break;
    case TT_WAL_OP_SNAPSHOT:
        r = tt_wal_stage_snapshot(wal, req->snapshot, req->keep_from, req->err);
        break;
    case TT_WAL_OP_INSTALL:
        r = tt_wal_stage_install(wal, req->snapshot, req->err);
        break;
    case TT_WAL_OP_READ:
    case TT_WAL_OP_STOP:
        TT_ASSERT(!"not a request to stage");
        break;
    }
    return set_result(req, r);
}

void tt_wal_req_read(struct tt_wal *wal, struct tt_wal_req *req)
{
    struct tt_wal_plan plan;
    req->read_count = 0;
    req->result = tt_wal_plan(wal, req->first_index, req->size_max, &plan, req->err);
    if (req->result != 0) {
        return;
    }
    req->result = tt_wal_read(&plan, req->read_entries, req->err);
    if (req->result == 0) {
        req->read_count = plan.count;
    }
    tt_wal_plan_fini(&plan);
}
