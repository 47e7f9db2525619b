/* Runs file jobs on libuv's thread pool. Jobs of one pod run sequentially, in order; jobs of
 * different pods run concurrently. The jobs of one namespace never occupy all threads.
 *
 * Work that must be serialized on the whole node, such as changing a volume's image, runs in a
 * lane, which occupies at most one thread and serves the namespaces round-robin. A job that waits
 * for the lane occupies no thread, and delays only the later jobs of its pod.
 *
 * Ownership: the submitter owns a job and keeps it valid until `done`.
 * Thread: the loop thread, except `work` and `lane_work`, which must touch only what the job owns.
 * Errors: those of `work` and `lane_work` are passed to `done`, which runs once and never within
 * files_run. */
#ifndef AGENT_VOLUMES_FILES_H
#define AGENT_VOLUMES_FILES_H

#include <stdbool.h>

#include "base/loop.h"

enum { FILES_THREADS = 3 };

struct files_job {
    char pod[64];                                                  /* pod UID; serializes jobs */
    int (*work)(struct files_job *job, struct tt_err *err);        /* runs on a pool thread */
    void (*done)(struct files_job *job, const struct tt_err *err); /* err is NULL on success */
    void *ctx;
    /* Optional. Runs in the lane when `work` returns TT_EPENDING. If it succeeds, `work` runs
     * again. */
    int (*lane_work)(struct files_job *job, struct tt_err *err);
    void (*deferred)(struct files_job *job); /* optional; the job starts to wait for the lane */
    char namespace[64];                      /* whose threads and turn it uses; "" = none */
    /* Internal state: */
    struct tt_list link, lane_link;
    struct files *files;
    uv_work_t uv;
    int result;        /* written on the pool thread */
    struct tt_err err; /* written on the pool thread */
};
struct files_lane {
    struct tt_list waiting; /* in the order of their turns */
    bool is_busy;
};
struct files {
    struct files_lane *lane; /* borrowed; NULL if no job uses it */
    struct tt_loop *loop;    /* borrowed */
    struct tt_list waiting;  /* in submission order */
    struct tt_list running;  /* at most one job per pod; includes those in the lane */
    const struct files_job *threads[FILES_THREADS]; /* running outside the lane; NULL = free */
};
/* Sizes libuv's pool, unless UV_THREADPOOL_SIZE is set. Call it before any thread is created. */
void files_size_pool(void);
void files_lane_init(struct files_lane *lane);
/* Initializes a queue. Several queues of one loop can share `lane`. */
void files_init(struct files *files, struct tt_loop *loop, struct files_lane *lane);
void files_run(struct files *files, struct files_job *job);
bool files_idle(const struct files *files);

#endif
