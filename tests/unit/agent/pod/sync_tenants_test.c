/* Tests that the pods of one namespace cannot occupy what the sync loop shares among namespaces. */
#include "tests/unit/agent/pod/sync_world.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>

#include "agent/pod/sync_internal.h"
#include "agent/request.h"
#include "agent/runtime/cri_config.h"
#include "agent/volumes/claims.h"
#include "base/file.h"
#include "base/log.h"
#include "tests/support/heap.h"

enum { FLOOD_PODS = 7, HEAVY_MAX = 6, REFRESHES_MAX = 4, THREADS = 3, POLLS = 20 };
enum { CONTAINER_SHARE = 6144, POD_SHARE = 4608 };

/* Adds a pod that mounts an optional ConfigMap. */
static void add_pod(struct test *test, const char *ns, int number)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p%d\",\"namespace\":\"%s\",\"uid\":\"%s%d\"},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}],"
        "\"volumes\":[{\"name\":\"v\",\"configMap\":{\"name\":\"m\",\"optional\":true}}]}}",
        number, ns, ns, number);
    sync_pod_changed(test->sync, tt_str_c(json));
}

static void add_flood(struct test *test)
{
    for (int i = 0; i < FLOOD_PODS; i++) {
        add_pod(test, "flood", i);
    }
    sync_pods_complete(test->sync);
}

static void step_stalled(struct test *test)
{
    if (test->phase == 0) {
        test->sim.stalled = "flood";
        add_flood(test);
        test->phase++;
    } else if (test->phase == 1 && test->sim.hanging_count == HEAVY_MAX) {
        add_pod(test, "shop", 0);
        test->phase++;
    } else if (test->phase == 2 && running(test, "shop0") != NULL) {
        assert_int_equal(test->sim.hanging_count, HEAVY_MAX);
        sync_world_end(test);
    }
}

static void slow_starts_do_not_block_another_namespace(void **state)
{
    (void)state;
    sync_world_run(step_stalled);
}

static void step_exited(struct test *test)
{
    if (test->phase == 0) {
        sync_pod_changed(
            test->sync,
            TT_STR("{\"metadata\":{\"name\":\"p0\",\"namespace\":\"flood\",\"uid\":\"flood0\"},"
                   "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}]},"
                   "\"status\":{\"phase\":\"Succeeded\"}}"));
        add_pod(test, "shop", 0);
        sync_runtime_changed(test->sync);
        test->phase++;
    } else if (test->phase == 1 && running(test, "shop0") != NULL) {
        add_pod(test, "flood", 1); /* a list after the first step has shown the containers */
        add_pod(test, "shop", 1);
        test->phase++;
    } else if (test->phase == 2 && running(test, "shop1") != NULL && ++test->polls > POLLS) {
        test->failed |= test->sim.count != 4; /* two sandboxes and two containers */
        sync_world_end(test);
    }
}

static void step_at_share(struct test *test)
{
    test->sim.exited_count = CONTAINER_SHARE;
    step_exited(test);
}

static void exited_containers_count_against_their_namespace(void **state)
{
    (void)state;
    sync_world_run(step_at_share);
}

static void step_above_limit(struct test *test)
{
    test->sim.exited_count = 2 * (size_t)CONTAINER_SHARE;
    step_exited(test);
}

/* A restarted agent can find more containers than a namespace's share. */
static void excess_containers_do_not_reject_another_namespace(void **state)
{
    (void)state;
    sync_world_run(step_above_limit);
}

static void set_debugged_pod(struct test *test, const char *ephemeral)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p1\",\"namespace\":\"flood\",\"uid\":\"flood1\"},\"spec\":{"
        "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}],\"ephemeralContainers\":[%s]}}",
        ephemeral);
    sync_pod_changed(test->sync, tt_str_c(json));
}

static bool is_waiting_for_share(const struct test *test, size_t index)
{
    const struct sync_pod *sp = tt_map_get(test->sync->pods, TT_STR("flood1"));
    return strcmp(sp->containers[index].reason, "OutOfcontainers") == 0;
}

static void step_ephemeral(struct test *test)
{
    if (test->phase == 0) {
        test->sim.exited_count = CONTAINER_SHARE - 6; /* room for shop0 and two containers */
        step_exited(test);
    } else if (test->phase == 1 && running(test, "shop0") != NULL) {
        set_debugged_pod(test, "");
        test->phase++;
    } else if (test->phase == 2 && test->sim.starts == 2) {
        set_debugged_pod(test, "{\"name\":\"d1\",\"image\":\"i:1\"},"
                               "{\"name\":\"d2\",\"image\":\"i:1\"}");
        test->phase++;
    } else if (test->phase == 3 && test->sim.starts >= 3 && is_waiting_for_share(test, 2)) {
        assert_int_equal(test->sim.starts, 3);
        test->sim.exited_count = 0;
        sync_runtime_changed(test->sync);
        test->phase++;
    } else if (test->phase == 4 && test->sim.starts < 4) {
        struct sync_pod *sp = tt_map_get(test->sync->pods, TT_STR("flood1"));
        sp->containers[2].retry_ms = 0; /* skips the backoff */
        sync_requeue(sp, 0);
    } else if (test->phase == 4) {
        sync_world_end(test);
    }
}

static void ephemeral_containers_wait_for_their_share(void **state)
{
    (void)state;
    sync_world_run(step_ephemeral);
}

/* Occupies the threads of libuv's pool, so that no file job finishes. */
static struct {
    sem_t proceed;
    uv_work_t work[THREADS + 1];
} blocker;

static void block(uv_work_t *work)
{
    (void)work;
    while (sem_wait(&blocker.proceed) != 0) {
    }
}

static void step_refreshes(struct test *test)
{
    if (test->phase == 0) {
        add_flood(test);
        add_pod(test, "shop", 0);
        test->phase++;
    } else if (test->phase == 1 && test->sim.starts == FLOOD_PODS + 1) {
        for (size_t i = 0; i <= THREADS; i++) {
            assert_int_equal(uv_queue_work(tt_loop_uv(test->loop), &blocker.work[i], block, NULL),
                             0);
        }
        test->lookups = 0;
        test->phase++;
    } else if (test->phase == 2 && (++test->polls < POLLS || test->lookups < REFRESHES_MAX)) {
        sync_refs_changed(test->sync, "flood");
    } else if (test->phase == 2) {
        test->failed |= test->lookups != REFRESHES_MAX;
        for (size_t i = 0; i <= THREADS; i++) {
            assert_int_equal(sem_post(&blocker.proceed), 0);
        }
        test->phase++;
    } else if (test->phase == 3 && test->lookups >= FLOOD_PODS) {
        sync_world_end(test); /* the waiting pods have had their turn */
    }
}

static void volume_updates_do_not_queue_up(void **state)
{
    (void)state;
    assert_int_equal(sem_init(&blocker.proceed, 0, 0), 0);
    sync_world_run(step_refreshes);
    (void)sem_destroy(&blocker.proceed);
}

static void step_unparsed(struct test *test)
{
    if (test->phase++ > 0) {
        if (running(test, "shop0") != NULL) {
            sync_world_end(test);
        }
        return;
    }
    for (int i = 0; i < POD_SHARE + 10; i++) { /* the agent rejects a pod without containers */
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"p%d\",\"namespace\":\"flood\",\"uid\":\"u%d\"}}", i, i);
        sync_pod_changed(test->sync, tt_str_c(json));
    }
    assert_int_equal(sync_pod_count(test->sync), POD_SHARE);
    add_pod(test, "shop", 0);
    sync_pods_complete(test->sync);
}

static void unparsable_pods_count_against_their_namespace(void **state)
{
    (void)state;
    tt_log_setup(-1, TT_LOG_ERROR, NULL); /* each pod logs an error */
    sync_world_run(step_unparsed);
    tt_log_setup(STDERR_FILENO, TT_LOG_INFO, NULL);
}

/* Stands in for the API client. */
static struct server {
    struct request pending; /* only done and ctx stay valid */
    unsigned writes, deletions;
    bool has_exit_code; /* the last status has one from the runtime */
} server;

static int fake_send(struct tt_api_client *client, const struct request *request,
                     struct tt_err *err)
{
    (void)client;
    (void)err;
    server.pending = *request;
    server.deletions += strcmp(request->method, "DELETE") == 0;
    if (strcmp(request->method, "PATCH") == 0) {
        TT_AUTO_FREE char *body = tt_str_xdup(request->body);
        server.writes++;
        server.has_exit_code = strstr(body, "\"exitCode\":137,\"reason\":\"Error\"") != NULL;
    }
    return TT_OK;
}

static void set_large_pod(struct test *test, const char *extra, const char *memory)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"p\",\"namespace\":\"flood\",\"uid\":\"u\",\"annotations\":{"
        "\"a\":\"%*s\"}%s},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
        "\"resources\":{\"limits\":{\"memory\":\"%s\"}}}]}}",
        1040000, "", extra, memory);
    sync_pod_changed(test->sync, tt_str_c(json));
}

static bool is_always_listed(void *ctx, const struct pod *pod)
{
    (void)ctx;
    (void)pod;
    return true;
}

static void step_large(struct test *test)
{
    struct request request = server.pending;
    server.pending.done = NULL;
    if (request.done != NULL) {
        request.done(request.ctx, 200, TT_STR("{}"), NULL);
    }
    if (test->phase == 0) {
        test->sync->config.client = (void *)&server;
        test->sync->config.send = fake_send;
        set_large_pod(test, "", "1Mi");
        test->phase++;
    } else if (test->phase == 1) {
        sync_pods_listed(test->sync, is_always_listed, NULL); /* resends the status */
        assert_in_range(server.writes, 0, 5); /* the next is due later than the watchdog */
        if (server.writes == 5 && running(test, "u") != NULL && ++test->polls == POLLS) {
            test->sim.ahead_ms += 33000;
            sync_pods_listed(test->sync, is_always_listed, NULL);
            test->phase++;
        }
    } else if (test->phase == 2 && server.writes == 6) {
        set_large_pod(test, "", "2Mi"); /* quotas must see the growth immediately */
        test->phase++;
    } else if (test->phase == 3 && server.writes == 7) {
        test->sim.ahead_ms += 33000; /* the delay after one write, although two were sent */
        sync_pods_listed(test->sync, is_always_listed, NULL);
        test->phase++;
    } else if (test->phase == 4 && server.writes == 8) {
        set_large_pod(test, DELETED, "2Mi");
        test->phase++;
    } else if (test->phase == 5 && server.deletions > 0) {
        assert_true(server.has_exit_code); /* reported before the container was removed */
        test->sync->config.client = NULL;
        sync_world_end(test);
    }
}

static void status_writes_of_a_large_pod_are_rate_limited(void **state)
{
    (void)state;
    server = (struct server){0};
    sync_world_run(step_large);
}

/* Completes the pending request, if any, with `status`. */
static void respond(int status, struct tt_str body)
{
    struct request request = server.pending;
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_EFORBIDDEN, "denied");
    server.pending.done = NULL;
    if (request.done != NULL) {
        request.done(request.ctx, status, body, status >= 400 ? &err : NULL);
    }
}

/* Syncs the pod "u" every simulated second, and ends the test after a minute. */
static void run_deletion(struct test *test, const char *extra, int status)
{
    if (test->phase++ == 0) {
        server = (struct server){0};
        test->sync->config.client = (void *)&server;
        test->sync->config.send = fake_send;
        set_pod(test, "u", extra);
    }
    respond(server.deletions > 0 ? status : 200, TT_STR("{}"));
    test->sim.ahead_ms += 1000;
    test->sync->pass_due_ms = 0; /* its timer follows the real clock */
    sync_requeue_all(test->sync);
    if (server.writes > 0 && ++test->polls == 60) {
        test->sync->config.client = NULL;
        sync_world_end(test);
    }
}

static void step_finalizer(struct test *test)
{
    run_deletion(test,
                 ",\"deletionTimestamp\":\"2026-01-01T00:00:00Z\","
                 "\"deletionGracePeriodSeconds\":0,\"finalizers\":[\"a/b\"]",
                 200);
}

static void pod_that_waits_for_a_finalizer_is_not_deleted_again(void **state)
{
    (void)state;
    sync_world_run(step_finalizer);
    assert_int_equal(server.deletions, 0);
}

static void step_denied(struct test *test)
{
    run_deletion(test, DELETED ",\"finalizers\":[\"a/b\"]", 403);
}

static void denied_deletions_back_off(void **state)
{
    (void)state;
    sync_world_run(step_denied);
    assert_in_range(server.deletions, 1, 8);
}

static void token_changed(void *ctx, struct tt_str pod_uid)
{
    (void)ctx;
    (void)pod_uid;
}

/* Requests a token for the pod `uid` unless it has one. Returns whether it had one. */
static bool has_token(struct test *test, const char *uid)
{
    const struct sync_pod *sp = tt_map_get(test->sync->pods, tt_str_c(uid));
    const struct token_source source = tokens_source(test->sync->config.tokens);
    const struct token_spec spec = {sp->pod, TT_STR(""), 600};
    struct tt_str token;
    int r = source.get(source.ctx, &spec, &token, NULL);
    respond(201, TT_STR("{\"spec\":{\"expirationSeconds\":600},\"status\":{\"token\":\"t\"}}"));
    return r == TT_OK;
}

static void step_tokens(struct test *test)
{
    const struct tokens_config config = {
        .send = fake_send, .clock = &test->sim.clock, .changed = token_changed};
    server = (struct server){0};
    test->sync->config.tokens = tokens_new(&config);
    set_pod(test, "u", "");
    assert_false(has_token(test, "u"));
    set_pod(test, "u", DELETED_SLOWLY);
    assert_true(has_token(test, "u"));
    sync_pod_deleted(test->sync, TT_STR("u"));
    set_pod(test, "u", "");
    assert_false(has_token(test, "u"));
    set_pod(test, "u", "},\"status\":{\"phase\":\"Succeeded\"");
    assert_false(has_token(test, "u"));
    tokens_free(TT_TAKE(test->sync->config.tokens));
    sync_world_end(test);
}

static void tokens_are_dropped_when_their_pod_ends(void **state)
{
    (void)state;
    sync_world_run(step_tokens);
}

static void step_reopen(struct test *test)
{
    char directory[VOLUMES_PATH_SIZE];
    char log[CRI_LOG_PATH_SIZE];
    if (test->phase == 0) {
        set_pod(test, "u", "");
        test->phase++;
    } else if (test->phase == 1 && running(test, "u") != NULL) {
        assert_int_equal(volumes_log_path(test->root, "d", "p-u", "u", directory, NULL), TT_OK);
        assert_int_equal(tt_dir_create(directory, 0700, NULL), TT_OK);
        cri_log_path("c", 0, log);
        TT_AUTO_FREE char *parent = tt_xasprintf("%s/c", directory);
        TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", directory, log);
        assert_int_equal(tt_dir_create(parent, 0700, NULL), TT_OK);
        assert_int_equal(close(creat(path, 0600)), 0);
        assert_int_equal(truncate(path, 10 << 20), 0);
        test->phase++;
    } else if (test->phase == 2 && test->sim.reopens >= 2) {
        sync_world_end(test);
    } else if (test->phase == 2 && test->sync->requests == 0) {
        sync_rotate_logs(test->sync);
    }
}

static void step_deleted_log(struct test *test)
{
    if (test->phase++ == 0) {
        set_pod(test, "u", "");
    } else if (test->sim.reopens > 0) {
        sync_world_end(test);
    } else if (test->sync->requests == 0) {
        sync_rotate_logs(test->sync); /* the simulated runtime creates no log */
    }
}

static void a_missing_log_is_reopened(void **state)
{
    (void)state;
    sync_world_run(step_deleted_log);
}

static void log_is_reopened_until_the_runtime_creates_it(void **state)
{
    (void)state;
    sync_world_run(step_reopen);
}

/* Sets a pod whose containers have the JSON `members`, and whose volume has 2 MB of files. */
static void set_waiting_pod(struct test *test, int container_count, const char *members)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 20);
    tt_buf_printf(&json,
                  "{\"metadata\":{\"name\":\"p\",\"namespace\":\"flood\",\"uid\":\"u\","
                  "\"annotations\":{\"a\":\"%*s\"}},\"spec\":{"
                  "\"terminationGracePeriodSeconds\":%d,\"containers\":[",
                  100000, "", SIM_ENDLESS_S);
    for (int i = 0; i < container_count; i++) {
        tt_buf_printf(&json, "%s{\"name\":\"c%d\",\"image\":\"i:1\",%s}", i > 0 ? "," : "", i,
                      members);
    }
    tt_buf_c(&json, "],\"volumes\":[{\"name\":\"v\",\"downwardAPI\":{\"items\":[");
    for (int i = 0; i < 20; i++) {
        tt_buf_printf(&json,
                      "%s{\"path\":\"f%d\",\"fieldRef\":{\"fieldPath\":\"metadata.annotations\"}}",
                      i > 0 ? "," : "", i);
    }
    tt_buf_c(&json, "]}}]}}");
    sync_pod_changed(test->sync, tt_buf_view(&json));
}

#define POST_START "\"lifecycle\":{\"postStart\":{\"sleep\":{\"seconds\":1000}}}"
#define PRE_STOP   "\"lifecycle\":{\"preStop\":{\"sleep\":{\"seconds\":1000}}}"
#define PROBE      "\"livenessProbe\":{\"exec\":{\"command\":[\"x\"]},\"failureThreshold\":1}"

static void step_hook_memory(struct test *test)
{
    enum { CONTAINERS = 12 };
    static size_t before;
    if (test->phase++ == 0) {
        before = heap_size();
        set_waiting_pod(test, CONTAINERS, POST_START);
    } else if (test->sim.starts == CONTAINERS && test->sync->requests == 0) {
        test->failed |= heap_size() > before + (8 << 20);
        sync_world_end(test);
    }
}

static void post_start_hooks_do_not_retain_volume_content(void **state)
{
    (void)state;
    sync_world_run(step_hook_memory);
}

/* Starts a pod. Once `waits` is true, checks that nothing refers to the pod after an update. */
static void run_superseded(struct test *test, const char *members, bool waits)
{
    if (test->phase++ == 0) {
        set_waiting_pod(test, 1, members);
    } else if (waits && tt_list_empty(&test->sync->heavy)) {
        const struct sync_pod *sp = tt_map_get(test->sync->pods, TT_STR("u"));
        struct pod *previous = pod_ref(sp->pod);
        set_waiting_pod(test, 1, members);
        test->failed |= previous->refs != 1;
        pod_unref(previous);
        sync_world_end(test);
    }
}

static void step_post_start(struct test *test)
{
    run_superseded(test, POST_START, !tt_list_empty(&test->sync->hooks));
}

static void step_pre_stop(struct test *test)
{
    test->sim.exec_code = 1;
    run_superseded(test, PROBE "," PRE_STOP, !tt_list_empty(&test->sync->hooks));
}

static void step_stop(struct test *test)
{
    test->sim.exec_code = 1;
    run_superseded(test, PROBE, test->sim.hanging_count > 0);
}

static void step_probe(struct test *test)
{
    test->sim.execs_hang = true;
    run_superseded(test, PROBE, test->sim.hanging_count > 0);
}

static void long_waits_do_not_retain_previous_versions_of_a_pod(void **state)
{
    (void)state;
    sync_world_run(step_post_start);
    sync_world_run(step_pre_stop);
    sync_world_run(step_stop);
    sync_world_run(step_probe);
}

static uint16_t silent_port; /* accepts connections and never responds */

static void step_abandoned_probes(struct test *test)
{
    if (test->phase == 0) {
        TT_AUTO_FREE char *json = tt_xasprintf(
            "{\"metadata\":{\"name\":\"p\",\"namespace\":\"d\",\"uid\":\"u\"},\"spec\":{"
            "\"containers\":[{\"name\":\"c\",\"image\":\"i:1\",\"readinessProbe\":{"
            "\"timeoutSeconds\":100000,\"httpGet\":{\"host\":\"127.0.0.1\",\"port\":%u}}}]}}",
            silent_port);
        sync_pod_changed(test->sync, tt_str_c(json));
        test->phase++;
    } else if (test->phase == 1 && !tt_list_empty(&test->sync->checks)) {
        sync_pod_deleted(test->sync, TT_STR("u"));
        test->phase++;
    } else if (test->phase == 2 && tt_map_get(test->sync->pods, TT_STR("u")) == NULL) {
        sync_world_end(test);
    } else if (test->phase == 2) {
        test->sim.ahead_ms += 1000;
        sync_requeue_all(test->sync);
    }
}

static void probes_do_not_outlive_their_pod(void **state)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    int listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)state;
    assert_int_equal(bind(listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(listener, 8), 0);
    assert_int_equal(getsockname(listener, (struct sockaddr *)&address, &size), 0);
    silent_port = ntohs(address.sin_port);
    sync_world_run(step_abandoned_probes);
    (void)close(listener);
}

enum { RESIZED_CONTAINERS = 20 };

static void set_sized_pod(struct test *test, const char *ns, int count, const char *memory)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, 1 << 16);
    tt_buf_printf(&json,
                  "{\"metadata\":{\"name\":\"p\",\"namespace\":\"%s\",\"uid\":\"%s\"},"
                  "\"spec\":{\"containers\":[",
                  ns, ns);
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&json,
                      "%s{\"name\":\"c%d\",\"image\":\"i:1\","
                      "\"resources\":{\"limits\":{\"memory\":\"%s\"}}}",
                      i > 0 ? "," : "", i, memory);
    }
    tt_buf_c(&json, "]}}");
    sync_pod_changed(test->sync, tt_buf_view(&json));
}

/* Counts the containers of a pod that run with a memory limit of `mib` and have no step. */
static size_t count_sized(const struct test *test, const char *uid, int64_t mib)
{
    const struct sync_pod *sp = tt_map_get(test->sync->pods, tt_str_c(uid));
    size_t count = 0;
    for (size_t i = 0; i < sp->container_count; i++) {
        const struct sync_slot *slot = &sp->containers[i];
        count += slot->actual.limits[TT_MEMORY] == mib << 20 && !sync_slot_busy(test->sync, slot);
    }
    return count;
}

static void step_resizes(struct test *test)
{
    if (test->phase == 0) {
        set_sized_pod(test, "flood", RESIZED_CONTAINERS, "1Mi");
        set_sized_pod(test, "shop", 1, "1Mi");
        test->phase++;
    } else if (test->phase == 1 && count_sized(test, "flood", 1) == RESIZED_CONTAINERS &&
               count_sized(test, "shop", 1) == 1) {
        test->sim.stalled = "flood";
        set_sized_pod(test, "flood", RESIZED_CONTAINERS, "2Mi");
        test->phase++;
    } else if (test->phase == 2 && test->sim.hanging_count >= HEAVY_MAX) {
        set_sized_pod(test, "shop", 1, "2Mi");
        test->phase++;
    } else if (test->phase == 3 && count_sized(test, "shop", 2) == 1) {
        test->failed |= test->sim.hanging_count != HEAVY_MAX;
        test->sim.stalled = NULL;
        while (test->sim.hanging_count > 0) {
            struct rt_call *call = test->sim.hanging[--test->sim.hanging_count];
            call->done(call, NULL);
        }
        test->phase++;
    } else if (test->phase == 4 && count_sized(test, "flood", 2) == RESIZED_CONTAINERS) {
        sync_world_end(test);
    }
}

static void concurrent_resizes_are_limited(void **state)
{
    (void)state;
    sync_world_run(step_resizes);
}

enum { CLAIM_PODS = 15, CLAIM_JOBS_MAX = 8 };

/* A job that occupies the lane until the test releases it. */
static struct slow_lane {
    struct claims *claims;
    struct files_job job;
    sem_t proceed;
    bool is_released;
} slow_lane;

static int enter_lane(struct files_job *job, struct tt_err *err)
{
    (void)job, (void)err;
    return slow_lane.is_released ? TT_OK : TT_EPENDING;
}

static int occupy_lane(struct files_job *job, struct tt_err *err)
{
    (void)job, (void)err;
    while (sem_wait(&slow_lane.proceed) != 0) {
    }
    slow_lane.is_released = true;
    return TT_OK;
}

static void lane_left(struct files_job *job, const struct tt_err *err)
{
    (void)job, (void)err;
}

static void open_slow_lane(struct test *test)
{
    const struct claims_config config = {.loop = test->loop,
                                         .clock = &test->sim.clock,
                                         .root = test->root,
                                         .node_name = "n1",
                                         .changed = sync_world_ignore};
    slow_lane.claims = claims_new(&config);
    claims_volume_changed(
        slow_lane.claims, TT_STR("v"),
        TT_STR("{\"metadata\":{\"name\":\"v\"},\"spec\":{\"claimRef\":{\"namespace\":\"flood\","
               "\"name\":\"c\"},\"local\":{\"path\":\"volumes/v\"},\"nodeAffinity\":{\"required\":"
               "{\"nodeSelectorTerms\":[{\"matchExpressions\":[{\"key\":\"kubernetes.io/hostname\","
               "\"operator\":\"In\",\"values\":[\"n1\"]}]}]}}},\"status\":{\"phase\":\"Bound\"}}"));
    test->sync->config.claims = slow_lane.claims;
    test->sync->config.limits.pods = 110;
    test->sync->files.lane = claims_lane(slow_lane.claims);
    slow_lane.job =
        (struct files_job){.work = enter_lane, .lane_work = occupy_lane, .done = lane_left};
    files_run(&test->sync->files, &slow_lane.job);
}

static void step_lane(struct test *test)
{
    if (test->phase == 0) {
        open_slow_lane(test);
        test->phase++;
    } else if (test->phase == 1 && test->sync->files.lane->is_busy) {
        for (int i = 1; i <= CLAIM_PODS; i++) {
            TT_AUTO_FREE char *json = tt_xasprintf(
                "{\"metadata\":{\"name\":\"p%d\",\"namespace\":\"flood\",\"uid\":\"u%d\"},"
                "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\"}],\"volumes\":"
                "[{\"name\":\"v\",\"persistentVolumeClaim\":{\"claimName\":\"c\"}}]}}",
                i, i);
            sync_pod_changed(test->sync, tt_str_c(json));
        }
        test->phase++;
    } else if (test->phase == 2 && test->sync->steps >= CLAIM_JOBS_MAX) {
        add_pod(test, "flood", 0); /* it has no claim, so it does not wait */
        test->phase++;
    } else if (test->phase == 3 && running(test, "flood0") != NULL &&
               tt_list_empty(&test->sync->heavy)) {
        test->failed |= test->sync->steps >= CLAIM_JOBS_MAX + HEAVY_MAX;
        assert_int_equal(sem_post(&slow_lane.proceed), 0);
        test->phase++;
    } else if (test->phase == 4 && test->sim.starts == CLAIM_PODS + 1) {
        sync_world_end(test);
    }
}

/* Each waiting start holds the content of its pod's volumes. */
static void few_starts_of_a_namespace_wait_for_the_lane(void **state)
{
    (void)state;
    assert_int_equal(sem_init(&slow_lane.proceed, 0, 0), 0);
    sync_world_run(step_lane);
    claims_free(slow_lane.claims);
    (void)sem_destroy(&slow_lane.proceed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(few_starts_of_a_namespace_wait_for_the_lane),
        cmocka_unit_test(probes_do_not_outlive_their_pod),
        cmocka_unit_test(concurrent_resizes_are_limited),
        cmocka_unit_test(slow_starts_do_not_block_another_namespace),
        cmocka_unit_test(exited_containers_count_against_their_namespace),
        cmocka_unit_test(excess_containers_do_not_reject_another_namespace),
        cmocka_unit_test(ephemeral_containers_wait_for_their_share),
        cmocka_unit_test(volume_updates_do_not_queue_up),
        cmocka_unit_test(status_writes_of_a_large_pod_are_rate_limited),
        cmocka_unit_test(unparsable_pods_count_against_their_namespace),
        cmocka_unit_test(pod_that_waits_for_a_finalizer_is_not_deleted_again),
        cmocka_unit_test(denied_deletions_back_off),
        cmocka_unit_test(tokens_are_dropped_when_their_pod_ends),
        cmocka_unit_test(a_missing_log_is_reopened),
        cmocka_unit_test(log_is_reopened_until_the_runtime_creates_it),
        cmocka_unit_test(post_start_hooks_do_not_retain_volume_content),
        cmocka_unit_test(long_waits_do_not_retain_previous_versions_of_a_pod),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
