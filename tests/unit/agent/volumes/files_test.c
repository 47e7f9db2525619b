/* Tests that file jobs are serialized per pod, and that the lane occupies one thread. */
#include "agent/volumes/files.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

/* PODS equals the number of jobs that run concurrently. Each pod's jobs are submitted
 * consecutively. */
enum { PODS = 3, JOBS_PER_POD = 4, JOBS = PODS * JOBS_PER_POD };

struct jobs {
    struct tt_loop *loop;
    struct files files;
    struct files_job job[JOBS];
    int order[PODS]; /* next expected job of each pod */
    size_t done;
    pthread_barrier_t together; /* waits for one job of each pod */
    pthread_mutex_t lock;       /* guards inside and overlapped */
    int inside[PODS];           /* jobs running now */
    bool overlapped;            /* two jobs of one pod ran concurrently */
};

static int fail_odd(struct files_job *job, struct tt_err *err)
{
    struct jobs *jobs = job->ctx;
    int *inside = &jobs->inside[(job - jobs->job) / JOBS_PER_POD];
    (void)pthread_mutex_lock(&jobs->lock);
    jobs->overlapped = jobs->overlapped || ++*inside > 1;
    (void)pthread_mutex_unlock(&jobs->lock);
    (void)pthread_barrier_wait(&jobs->together); /* forces maximum concurrency */
    (void)pthread_mutex_lock(&jobs->lock);
    --*inside;
    (void)pthread_mutex_unlock(&jobs->lock);
    return (job - jobs->job) % 2 == 0 ? TT_OK : TT_FAIL(err, TT_EIO, "odd");
}

static void job_done(struct files_job *job, const struct tt_err *err)
{
    struct jobs *jobs = job->ctx;
    int number = (int)(job - jobs->job);
    assert_int_equal(number % JOBS_PER_POD, jobs->order[number / JOBS_PER_POD]++);
    assert_int_equal(err != NULL, number % 2);
    if (++jobs->done == JOBS) {
        assert_true(files_idle(&jobs->files));
        tt_loop_stop(jobs->loop);
    }
}

static void submit(void *ctx)
{
    struct jobs *jobs = ctx;
    files_init(&jobs->files, jobs->loop, NULL);
    for (int i = 0; i < JOBS; i++) {
        jobs->job[i] = (struct files_job){.work = fail_odd, .done = job_done, .ctx = jobs};
        (void)snprintf(jobs->job[i].pod, sizeof jobs->job[i].pod, "pod-%d", i / JOBS_PER_POD);
        files_run(&jobs->files, &jobs->job[i]);
    }
    assert_false(files_idle(&jobs->files));
    assert_int_equal(jobs->done, 0); /* never completes synchronously */
}

static void jobs_of_a_pod_keep_their_order(void **state)
{
    (void)state;
    struct jobs *jobs = TT_NEW(struct jobs);
    assert_int_equal(pthread_barrier_init(&jobs->together, NULL, PODS), 0);
    assert_int_equal(pthread_mutex_init(&jobs->lock, NULL), 0);
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = submit, .ctx = jobs};
    jobs->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(jobs->loop);
    assert_int_equal(jobs->done, JOBS);
    assert_false(jobs->overlapped);
    tt_loop_free(jobs->loop);
    (void)pthread_barrier_destroy(&jobs->together);
    (void)pthread_mutex_destroy(&jobs->lock);
    tt_free(jobs);
}

/* Jobs 0 to 5 are one tenant's and job 6 is another's; all need the lane, and alternate between two
 * queues. Job 7 is a later job of the first pod, and job 8 belongs to an unrelated pod. */
enum { OTHER_TENANT = 6, SAME_POD = 7, UNRELATED = 8, LANE_JOBS = 9 };
struct lane_test {
    struct tt_loop *loop;
    struct files_lane lane;
    struct files files[2];
    struct files_job job[LANE_JOBS];
    int turn[LANE_JOBS]; /* the job's position in the lane, from 1 */
    int turn_count, deferred_count, done_count;
    sem_t proceed; /* blocks the lane until the unrelated job is done */
};

static int needs_lane(struct files_job *job, struct tt_err *err)
{
    struct lane_test *test = job->ctx;
    (void)err;
    return job - test->job <= OTHER_TENANT && test->turn[job - test->job] == 0 ? TT_EPENDING
                                                                               : TT_OK;
}

static int block_lane(struct files_job *job, struct tt_err *err)
{
    struct lane_test *test = job->ctx;
    (void)err;
    (void)sem_wait(&test->proceed);
    test->turn[job - test->job] = ++test->turn_count;
    (void)sem_post(&test->proceed);
    return TT_OK;
}

/* Submits the jobs one after the other, so that they reach the lane in order. */
static void submit_next(struct files_job *job)
{
    struct lane_test *test = job->ctx;
    int next = ++test->deferred_count;
    if (next == SAME_POD) {
        files_run(&test->files[0], &test->job[SAME_POD]);
        files_run(&test->files[0], &test->job[UNRELATED]);
    } else {
        files_run(&test->files[next % 2], &test->job[next]);
    }
}

static void lane_job_done(struct files_job *job, const struct tt_err *err)
{
    struct lane_test *test = job->ctx;
    assert_null(err);
    assert_true((job == &test->job[UNRELATED]) == (test->done_count == 0));
    if (job == &test->job[UNRELATED]) {
        assert_false(files_idle(&test->files[1]));
        assert_int_equal(sem_post(&test->proceed), 0);
    }
    if (++test->done_count == LANE_JOBS) {
        tt_loop_stop(test->loop);
    }
}

static void start_lane_test(void *ctx)
{
    struct lane_test *test = ctx;
    files_lane_init(&test->lane);
    files_init(&test->files[0], test->loop, &test->lane);
    files_init(&test->files[1], test->loop, &test->lane);
    for (int i = 0; i < LANE_JOBS; i++) {
        struct files_job *job = &test->job[i];
        *job = (struct files_job){.work = needs_lane,
                                  .lane_work = block_lane,
                                  .deferred = submit_next,
                                  .done = lane_job_done,
                                  .ctx = test};
        (void)snprintf(job->pod, sizeof job->pod, "pod-%d", i == SAME_POD ? 0 : i);
        (void)snprintf(job->namespace, sizeof job->namespace, "ns-%d", i == OTHER_TENANT);
    }
    files_run(&test->files[0], &test->job[0]);
}

static void blocked_lane_delays_no_other_pod_and_namespaces_take_turns(void **state)
{
    struct lane_test *test = TT_NEW(struct lane_test);
    (void)state;
    assert_int_equal(sem_init(&test->proceed, 0, 0), 0);
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = start_lane_test, .ctx = test};
    test->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(test->loop);
    assert_int_equal(test->done_count, LANE_JOBS);
    assert_int_equal(test->turn[OTHER_TENANT], 2);
    tt_loop_free(test->loop);
    (void)sem_destroy(&test->proceed);
    tt_free(test);
}

/* Jobs 0 to 2 are one tenant's, and block until job 3, which is another's, has run. */
static int wait_for_other_tenant(struct files_job *job, struct tt_err *err)
{
    struct lane_test *test = job->ctx;
    (void)err;
    if (job != &test->job[FILES_THREADS]) {
        (void)sem_wait(&test->proceed);
    }
    (void)sem_post(&test->proceed);
    return TT_OK;
}

static void tenant_job_done(struct files_job *job, const struct tt_err *err)
{
    struct lane_test *test = job->ctx;
    assert_null(err);
    if (++test->done_count == FILES_THREADS + 1) {
        tt_loop_stop(test->loop);
    }
}

static void start_tenant_test(void *ctx)
{
    struct lane_test *test = ctx;
    files_init(&test->files[0], test->loop, NULL);
    for (int i = 0; i <= FILES_THREADS; i++) {
        struct files_job *job = &test->job[i];
        *job =
            (struct files_job){.work = wait_for_other_tenant, .done = tenant_job_done, .ctx = test};
        (void)snprintf(job->pod, sizeof job->pod, "pod-%d", i);
        (void)snprintf(job->namespace, sizeof job->namespace, "ns-%d", i == FILES_THREADS);
        files_run(&test->files[0], job);
    }
    assert_ptr_equal(test->files[0].waiting.next, &test->job[FILES_THREADS - 1].link);
}

static void one_namespace_cannot_occupy_all_threads(void **state)
{
    struct lane_test *test = TT_NEW(struct lane_test);
    (void)state;
    assert_int_equal(sem_init(&test->proceed, 0, 0), 0);
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 16, .on_start = start_tenant_test, .ctx = test};
    test->loop = tt_loop_new(&config, NULL);
    tt_loop_run_here(test->loop);
    tt_loop_free(test->loop);
    (void)sem_destroy(&test->proceed);
    tt_free(test);
}

/* Two queues, the lane and three scans, all of which a tenant can keep busy. */
enum { POOL_USERS = 3 * FILES_THREADS + 6 };

static void meet(uv_work_t *work)
{
    (void)pthread_barrier_wait(work->data);
}

static void pool_has_a_thread_for_each_user(void **state)
{
    uv_loop_t loop;
    uv_work_t work[POOL_USERS];
    pthread_barrier_t together;
    (void)state;
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(pthread_barrier_init(&together, NULL, POOL_USERS), 0);
    for (size_t i = 0; i < POOL_USERS; i++) {
        work[i].data = &together;
        assert_int_equal(uv_queue_work(&loop, &work[i], meet, NULL), 0);
    }
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    (void)pthread_barrier_destroy(&together);
}

int main(void)
{
    (void)unsetenv("UV_THREADPOOL_SIZE");
    files_size_pool();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_namespace_cannot_occupy_all_threads),
        cmocka_unit_test(jobs_of_a_pod_keep_their_order),
        cmocka_unit_test(blocked_lane_delays_no_other_pod_and_namespaces_take_turns),
        cmocka_unit_test(pool_has_a_thread_for_each_user),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
