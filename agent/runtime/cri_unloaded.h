/* Manages the containers that have a task in containerd, but that its CRI plugin has failed to
 * load. That happens to every container if containerd starts on a full disk. See ADR 0820.
 *
 * Ownership: driver->unloaded owns the records. A search can free any of them.
 * Thread: the loop thread.
 * Errors: as in runtime.h. */
#ifndef AGENT_RUNTIME_CRI_UNLOADED_H
#define AGENT_RUNTIME_CRI_UNLOADED_H

#include "agent/runtime/cri_driver_internal.h"

struct cri_unloaded {
    struct rt_container container; /* `id` is NULL for a sandbox or another program's task */
    struct tt_arena *arena;        /* owned; holds the strings */
    uint32_t stop_signal;
};
void cri_unloaded_free(void *value);

struct cri_task_search {
    struct cri_driver *driver;
    struct tt_map *ids; /* the caller's; from cri_list_tasks, without those that the CRI lists */
    void (*done)(struct cri_task_search *search, const struct tt_err *err);
    /* Private: */
    struct tt_unary call;
    size_t cursor;
    char id[RT_ID_SIZE];
};
/* Returns the set of containerd's task IDs, which is empty if they are unknown. Call it before the
 * CRI lists the containers, so that a new container does not appear to be unloaded. */
struct tt_map *cri_list_tasks(const struct cri_driver *driver);
/* Updates driver->unloaded to describe search->ids. May call `done` before it returns. */
void cri_unloaded_search(struct cri_task_search *search);

/* Returns the record of the container `id`, or NULL unless it is an unloaded one of this agent. */
struct cri_unloaded *cri_unloaded_get(const struct cri_driver *driver, const char *id);
/* Returns the ID of a running unloaded container of the sandbox, or NULL. */
const char *cri_unloaded_running_in(const struct cri_driver *driver, const char *sandbox_id);
/* Stops the unloaded container op->id, with a grace period for RT_STOP, and then calls `resume`.
 * Ends `op` if `resume` is NULL or fails. Fails like cri_op_first. */
int cri_unloaded_stop(struct cri_op *op, int (*resume)(struct cri_op *op, struct tt_err *err),
                      struct tt_err *err) TT_MUST_USE;

#endif
