/* Jobs are either waiting or running. When one finishes, the first waiting job starts whose pod has
 * no running job and whose namespace leaves a thread for others. A job in the lane counts as
 * running, and then returns to the front of the waiting jobs. */
#include "agent/volumes/files.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

static void start_next(struct files *files);
static void start_lane(struct files_lane *lane);

/* Returns the index of `job` in files->threads, or FILES_THREADS. A NULL `job` finds a free one. */
static size_t find_thread(const struct files *files, const struct files_job *job)
{
    size_t i = 0;
    while (i < FILES_THREADS && files->threads[i] != job) {
        i++;
    }
    return i;
}

static void replace_job(struct files *files, const struct files_job *old,
                        const struct files_job *job)
{
    size_t i = find_thread(files, old);
    TT_ASSERT(i < FILES_THREADS);
    files->threads[i] = job;
}

static void work(uv_work_t *uv)
{
    struct files_job *job = TT_CONTAINER_OF(uv, struct files_job, uv);
    job->result = job->work(job, &job->err);
}

static void finish(struct files_job *job)
{
    tt_list_remove(&job->link);
    start_next(job->files); /* first, because done may free the queue */
    job->done(job, job->result == TT_OK ? NULL : &job->err);
}

static void after(uv_work_t *uv, int status)
{
    struct files_job *job = TT_CONTAINER_OF(uv, struct files_job, uv);
    struct files *files = job->files;
    TT_ASSERT(status == 0); /* jobs are never canceled */
    replace_job(files, job, NULL);
    if (job->result != TT_EPENDING || job->lane_work == NULL) {
        finish(job);
        return;
    }
    tt_err_init(&job->err);
    tt_list_push_back(&files->lane->waiting, &job->lane_link);
    start_lane(files->lane);
    start_next(files);
    if (job->deferred != NULL) {
        job->deferred(job);
    }
}

static void lane_work(uv_work_t *uv)
{
    struct files_job *job = TT_CONTAINER_OF(uv, struct files_job, uv);
    job->result = job->lane_work(job, &job->err);
}

/* Moves the waiting jobs of `ns` behind those of all other namespaces. */
static void end_turn(struct files_lane *lane, const char *ns)
{
    const struct tt_list *last = lane->waiting.prev;
    struct tt_list *next = lane->waiting.next;
    for (struct tt_list *node = &lane->waiting; node != last;) {
        node = next;
        next = node->next;
        if (strcmp(TT_CONTAINER_OF(node, struct files_job, lane_link)->namespace, ns) == 0) {
            tt_list_remove(node);
            tt_list_push_back(&lane->waiting, node);
        }
    }
}

static void after_lane(uv_work_t *uv, int status)
{
    struct files_job *job = TT_CONTAINER_OF(uv, struct files_job, uv);
    struct files *files = job->files;
    TT_ASSERT(status == 0); /* jobs are never canceled */
    files->lane->is_busy = false;
    end_turn(files->lane, job->namespace);
    start_lane(files->lane);
    if (job->result != TT_OK) {
        finish(job);
        return;
    }
    tt_list_remove(&job->link);
    tt_list_push_back(files->waiting.next, &job->link); /* inserts it before the first */
    start_next(files);
}

static void start_lane(struct files_lane *lane)
{
    if (lane->is_busy || tt_list_empty(&lane->waiting)) {
        return;
    }
    struct files_job *job = TT_CONTAINER_OF(lane->waiting.next, struct files_job, lane_link);
    tt_list_remove(&job->lane_link);
    lane->is_busy = true;
    int r = uv_queue_work(tt_loop_uv(job->files->loop), &job->uv, lane_work, after_lane);
    TT_ASSERT(r == 0); /* fails only without a callback */
}

static bool pod_is_free(const struct files *files, const struct files_job *job)
{
    for (const struct tt_list *node = files->running.next; node != &files->running;
         node = node->next) {
        if (strcmp(TT_CONTAINER_OF(node, struct files_job, link)->pod, job->pod) == 0) {
            return false;
        }
    }
    /* An earlier waiting job of the same pod goes first. */
    for (const struct tt_list *node = files->waiting.next; node != &job->link; node = node->next) {
        if (strcmp(TT_CONTAINER_OF(node, struct files_job, link)->pod, job->pod) == 0) {
            return false;
        }
    }
    return true;
}

static bool namespace_has_room(const struct files *files, const struct files_job *job)
{
    size_t count = 0;
    for (size_t i = 0; i < FILES_THREADS; i++) {
        const struct files_job *other = files->threads[i];
        count += other != NULL && strcmp(other->namespace, job->namespace) == 0;
    }
    return job->namespace[0] == '\0' || count < FILES_THREADS - 1;
}

static void start_next(struct files *files)
{
    struct tt_list *next;
    for (struct tt_list *node = files->waiting.next;
         node != &files->waiting && find_thread(files, NULL) < FILES_THREADS; node = next) {
        struct files_job *job = TT_CONTAINER_OF(node, struct files_job, link);
        next = node->next;
        if (!namespace_has_room(files, job) || !pod_is_free(files, job)) {
            continue;
        }
        tt_list_remove(&job->link);
        tt_list_push_back(&files->running, &job->link);
        replace_job(files, NULL, job);
        int r = uv_queue_work(tt_loop_uv(files->loop), &job->uv, work, after);
        TT_ASSERT(r == 0); /* fails only without a callback */
    }
}

void files_size_pool(void)
{
    /* One tenant can occupy libuv's default of 4 threads. The pool serves the queues of pods,
     * subPath mounts, claims, image checks and container deletions, the lane, two scans of disk
     * usage, the scan of tracked connections, the memory monitor, and lookups. */
    _Static_assert(5 * FILES_THREADS + 7 == 22, "the pool has a thread for each user");
    (void)setenv("UV_THREADPOOL_SIZE", "22", 0); /* fails only without memory */
}

void files_lane_init(struct files_lane *lane)
{
    tt_list_init(&lane->waiting);
    lane->is_busy = false;
}

void files_init(struct files *files, struct tt_loop *loop, struct files_lane *lane)
{
    *files = (struct files){.lane = lane, .loop = loop};
    tt_list_init(&files->waiting);
    tt_list_init(&files->running);
}

void files_run(struct files *files, struct files_job *job)
{
    job->files = files;
    tt_err_init(&job->err);
    tt_list_push_back(&files->waiting, &job->link);
    start_next(files);
}

bool files_idle(const struct files *files)
{
    return tt_list_empty(&files->running) && tt_list_empty(&files->waiting);
}
