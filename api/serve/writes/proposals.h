/* The proposals of a worker, and the window that limits an account's bytes in the log's queue.
 *
 * Every write waits for the earlier entries of the log. An account therefore submits
 * proposals only while its window has room, and its further ones wait in order (ADR 0905).
 *
 * Ownership: the worker owns the windows and pools the proposals.
 * Thread: the worker's.
 * Errors: documented per function. */
#ifndef API_SERVE_WRITES_PROPOSALS_H
#define API_SERVE_WRITES_PROPOSALS_H

#include "base/queue.h"
#include "base/share.h"
#include "store/proposer.h"

enum {
    API_LARGE_PROPOSAL_SIZE = 2 << 10, /* smaller ones have a separate window */
    API_PROPOSAL_OVERHEAD = 512,       /* is added to each size, which also limits their number */
    API_WINDOW_SIZE = 1 << 20,         /* the last proposal may exceed it */
    API_HELD_SIZE_MAX = 32 << 20,      /* of the proposals that wait; divided among the windows */
};

struct api_request;
struct api_window;
struct api_windows;

/* A proposal in flight. rq is NULL after its client disconnects. */
struct api_proposal {
    struct tt_propose_op op;      /* ctx is this struct */
    struct tt_list link;          /* in corked or its window, proposed, then free_proposals */
    struct api_request *rq;       /* in state WRITING; NULL when pooled */
    struct tt_api_worker *worker; /* owner of the pool */
    uint64_t account;             /* for the request and its namespace; TT_CPU_EXEMPT: none */
    struct api_window *window;    /* that counts or holds it, or NULL */
    size_t size;                  /* as counted, if `window` is set */
    struct tt_share_claim held;   /* its part of API_HELD_SIZE_MAX while it waits */
    bool is_bookkeeping;          /* it changes no object; see api_request.has_written */
};

/* Keeps the loop from blocking until worker->corked, if it is not empty, has been submitted. */
void api_writes_schedule(struct tt_api_worker *worker);
/* Submits to the cluster the write proposals that were batched during this loop iteration
 * (worker->corked). */
void api_writes_submit(struct tt_api_worker *worker);

struct api_windows *api_windows_new(void);
void api_windows_free(struct api_windows *windows); /* accepts NULL */
/* Returns TT_OK if the unlinked proposal may be submitted, TT_EPENDING if its window now holds it,
 * and TT_EBUSY if too many bytes are waiting or it was held until its deadline. A proposal for
 * bookkeeping, such as an audit record, is always submitted. */
int api_window_enter(struct api_windows *windows, struct api_proposal *proposal,
                     uint64_t now_ms) TT_MUST_USE;
/* Frees the room of a proposal that has ended, and appends those that now fit to `ready`.
 * Pass them to api_window_enter again, which does not hold them twice. */
void api_window_leave(struct api_windows *windows, struct api_proposal *proposal,
                      struct tt_list *ready);
/* Appends the held proposals whose deadline is `now_ms` or earlier to `ready`, in the same way. */
void api_windows_expire(struct api_windows *windows, uint64_t now_ms, struct tt_list *ready);

#endif
