/* Runs file jobs on libuv's thread pool. Jobs of one pod run sequentially, in order; jobs of
 * different pods run concurrently.
 *
 * Ownership: the submitter owns a job and keeps it valid until `done`.
 * Thread: the loop thread, except `work`, which must touch only what the job owns.
 * Errors: those of `work` are passed to `done`, which runs once and never within files_run. */
#ifndef AGENT_VOLUMES_FILES_H
#define AGENT_VOLUMES_FILES_H

#include <stdbool.h>

#include "base/loop.h"

struct files_job {
    char pod[64];                                                  /* pod UID; serializes jobs */
    int (*work)(struct files_job *job, struct tt_err *err);        /* runs on a pool thread */
    void (*done)(struct files_job *job, const struct tt_err *err); /* err is NULL on success */
    void *ctx;
    /* Internal state: */
    struct tt_list link;
    struct files *files;
    uv_work_t uv;
    int result;        /* written on the pool thread */
    struct tt_err err; /* written on the pool thread */
};
struct files {
    struct tt_loop *loop;   /* borrowed */
    struct tt_list waiting; /* in submission order */
    struct tt_list running; /* at most one job per pod */
    unsigned running_count; /* at most RUNNING_MAX */
};
void files_init(struct files *files, struct tt_loop *loop);
void files_run(struct files *files, struct files_job *job);
bool files_idle(const struct files *files);

#endif
