#include "tests/unit/agent/pod/sync_world.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/file.h"

/* ---- the simulated runtime ---- */

struct sim_object *sim_find(struct sim *sim, const char *id)
{
    for (size_t i = 0; i < sim->count; i++) {
        if (strcmp(sim->objects[i].id, id) == 0) {
            return &sim->objects[i];
        }
    }
    return NULL;
}

static struct sim_object *sim_add(struct sim *sim, const struct pod *pod, const char *sandbox,
                                  const char *name, uint32_t attempt)
{
    assert_true(sim->count < SIM_OBJECTS_MAX);
    for (size_t i = 0; i < sim->count; i++) {
        const struct sim_object *other = &sim->objects[i];
        sim->collisions += strcmp(other->uid, pod->uid) == 0 && strcmp(other->name, name) == 0 &&
                                   (other->sandbox[0] == '\0') == (sandbox[0] == '\0') &&
                                   other->attempt == attempt
                               ? 1
                               : 0;
    }
    struct sim_object *object = &sim->objects[sim->count++];
    *object = (struct sim_object){.attempt = attempt, .is_up = true, .grace_s = pod->grace_s};
    (void)snprintf(object->id, sizeof object->id, "id%u", sim->next_id++);
    (void)snprintf(object->sandbox, sizeof object->sandbox, "%s", sandbox);
    (void)snprintf(object->uid, sizeof object->uid, "%s", pod->uid);
    (void)snprintf(object->name, sizeof object->name, "%s", name);
    return object;
}

static void sim_remove(struct sim *sim, const char *id)
{
    size_t kept = 0;
    for (size_t i = 0; i < sim->count; i++) {
        if (strcmp(sim->objects[i].id, id) != 0 && strcmp(sim->objects[i].sandbox, id) != 0) {
            sim->objects[kept++] = sim->objects[i];
        }
    }
    sim->count = kept;
}

void sim_exit(struct sim_object *object, int32_t exit_code)
{
    object->is_up = false;
    object->exit_code = exit_code;
    object->finished_ms = tt_clock_wall_ms(tt_clock_real());
}

static struct rt_snapshot *sim_snapshot(const struct sim *sim)
{
    struct rt_snapshot *snapshot =
        rt_snapshot_new(SIM_OBJECTS_MAX, SIM_OBJECTS_MAX + sim->exited_count, NULL);
    while (snapshot->container_count < sim->exited_count) {
        snapshot->containers[snapshot->container_count++] =
            (struct rt_container){.id = "exited",
                                  .sandbox_id = "",
                                  .pod_uid = "flood0",
                                  .name = "c",
                                  .state = RT_EXITED,
                                  .reason = "",
                                  .message = "",
                                  .image_ref = ""};
    }
    for (size_t i = 0; i < sim->count; i++) {
        const struct sim_object *object = &sim->objects[i];
        struct tt_arena *arena = snapshot->arena;
        const char *id = tt_arena_printf(arena, "%s", object->id);
        const char *uid = tt_arena_printf(arena, "%s", object->uid);
        if (object->sandbox[0] == '\0') {
            snapshot->sandboxes[snapshot->sandbox_count++] =
                (struct rt_sandbox){.id = id,
                                    .pod_uid = uid,
                                    .attempt = object->attempt,
                                    .ready = object->is_up,
                                    .grace_s = object->grace_s,
                                    .ip = ""};
            continue;
        }
        snapshot->containers[snapshot->container_count++] =
            (struct rt_container){.id = id,
                                  .sandbox_id = tt_arena_printf(arena, "%s", object->sandbox),
                                  .pod_uid = uid,
                                  .name = tt_arena_printf(arena, "%s", object->name),
                                  .attempt = object->attempt,
                                  .state = object->is_up ? RT_RUNNING : RT_EXITED,
                                  .started_ms = 1,
                                  .finished_ms = (int64_t)object->finished_ms,
                                  .exit_code = object->exit_code,
                                  .backoff_ms = object->backoff_ms,
                                  .reason = "",
                                  .message = "",
                                  .image_ref = ""};
    }
    /* Gives containers a run time of zero, so that none resets its restart backoff. */
    for (size_t i = 0; i < snapshot->container_count; i++) {
        snapshot->containers[i].started_ms = snapshot->containers[i].finished_ms;
    }
    rt_snapshot_sort(snapshot);
    return snapshot;
}

static void fail_call(struct rt_call *call, const char *why)
{
    struct tt_err err;
    tt_err_init(&err);
    (void)TT_FAIL(&err, TT_EIO, "%s", why);
    call->done(call, &err);
}

static void record_env(struct sim *sim, const struct rt_container_config *container)
{
    (void)snprintf(sim->env, sizeof sim->env, "%s",
                   container->env_count > 0 ? container->env[0].value : "");
}

/* Simulates an exec. Returns false if the call has failed or stays pending. */
static bool sim_exec(struct sim *sim, const struct sim_object *object, struct rt_call *call)
{
    if (object == NULL || !object->is_up) {
        fail_msg("received a command for %s, which is not running", call->id);
        return false;
    }
    sim->execs++;
    if (sim->exec_error != TT_OK) {
        struct tt_err err;
        tt_err_init(&err);
        (void)TT_FAIL(&err, sim->exec_error, "no exit code");
        call->done(call, &err);
        return false;
    }
    call->exit_code = sim->exec_code;
    if (sim->execs_hang) {
        assert_true(sim->hanging_count < QUEUE_MAX);
        sim->hanging[sim->hanging_count++] = call;
    }
    return !sim->execs_hang;
}

/* Stops a container, or a sandbox with its containers. */
static void sim_stop(struct sim *sim, const char *id)
{
    for (size_t i = 0; i < sim->count; i++) {
        struct sim_object *object = &sim->objects[i];
        if (strcmp(object->id, id) == 0 || (object->is_up && strcmp(object->sandbox, id) == 0)) {
            sim_exit(object, 137);
        }
    }
}

static bool sim_hangs(struct sim *sim, const struct rt_call *call)
{
    if (call->verb == RT_START) {
        return sim->starts_hang;
    }
    if (call->verb == RT_STOP) {
        const struct sim_object *object = sim_find(sim, call->id);
        return call->grace_s >= SIM_ENDLESS_S && object != NULL && object->is_up;
    }
    const char *ns = call->verb == RT_PREPARE  ? call->namespace
                     : call->verb == RT_RESIZE ? call->container->pod->namespace
                                               : NULL;
    return ns != NULL && sim->stalled != NULL && strcmp(ns, sim->stalled) == 0;
}

static void sim_run(struct sim *sim, struct rt_call *call)
{
    const char *id = call->id != NULL ? call->id : "";
    struct sim_object *object = sim_find(sim, id);
    switch (call->verb) {
    case RT_SESSION: /* the sync loop never requests a session */
        fail_call(call, "no client would come");
        return;
    case RT_RECOVER:
        sim->ahead_ms += sim->list_ms;
        if (sim->is_unavailable) {
            fail_call(call, "the client was closed");
            return;
        }
        call->snapshot = sim_snapshot(sim);
        break;
    case RT_PREPARE:
        (void)sim_add(sim, call->pod, "", "", call->attempt);
        (void)snprintf(sim->handler, sizeof sim->handler, "%s", call->handler);
        break;
    case RT_START:
        object = sim_add(sim, call->container->pod, call->container->sandbox_id,
                         call->container->pod->containers[call->container->index].name,
                         call->container->attempt);
        object->backoff_ms = call->container->backoff_ms;
        record_env(sim, call->container);
        (void)snprintf(call->new_id, sizeof call->new_id, "%s", object->id);
        sim->starts++;
        break;
    case RT_STOP:
        sim->execs_at_stop = sim->execs;
        __attribute__((fallthrough));
    case RT_STOP_SANDBOX:
        sim_stop(sim, id);
        break;
    case RT_REMOVE_CONTAINER:
    case RT_REMOVE_SANDBOX:
        sim->removals++;
        if (sim->rejections > 0) {
            sim->rejections--;
            fail_call(call, "in starting state, can't be removed");
            return;
        }
        sim_remove(sim, id);
        break;
    case RT_EXEC:
        if (!sim_exec(sim, object, call)) {
            return;
        }
        break;
    case RT_IMAGE:
    case RT_REOPEN_LOG:
    case RT_RESIZE:
    case RT_STORAGE:
    case RT_COLLECT_IMAGE:
        break;
    }
    sim->reopens += call->verb == RT_REOPEN_LOG;
    call->done(call, NULL);
}

void sim_end_hanging(struct sim *sim)
{
    sim->execs_hang = false;
    sim->stalled = NULL;
    while (sim->hanging_count > 0) {
        fail_call(sim->hanging[--sim->hanging_count], "killed");
    }
}

static void sim_fired(struct tt_timer *timer)
{
    struct sim *sim = TT_CONTAINER_OF(timer, struct sim, timer);
    struct rt_call *calls[QUEUE_MAX];
    size_t count = sim->queued;
    memcpy(calls, sim->queue, count * sizeof *calls);
    sim->queued = 0;
    for (size_t i = 0; i < count; i++) {
        if (!sim->is_ending && sim_hangs(sim, calls[i])) {
            sim->hanging[sim->hanging_count++] = calls[i];
        } else {
            sim_run(sim, calls[i]);
        }
    }
}

static int sim_start(struct rt_driver *driver, struct rt_call *call, struct tt_err *err)
{
    struct sim *sim = TT_CONTAINER_OF(driver, struct sim, base);
    if (call->verb == RT_EXEC && sim->exec_error == TT_EBUSY) {
        sim->execs++;
        return TT_FAIL(err, TT_EBUSY, "too many execs");
    }
    assert_true(sim->queued < QUEUE_MAX);
    sim->queue[sim->queued++] = call;
    tt_timer_start(&sim->timer, 1, 0);
    return TT_OK;
}

static uint64_t sim_monotonic_ns(void *ctx)
{
    const struct sim *sim = ctx;
    return tt_clock_ns(tt_clock_real()) + sim->ahead_ms * 1000000u;
}

static uint64_t sim_wall_ms(void *ctx)
{
    (void)ctx;
    return tt_clock_wall_ms(tt_clock_real());
}

static const struct rt_driver_ops sim_ops = {.start = sim_start};

/* ---- the harness ---- */

static enum ref_state find_ref(void *ctx, enum pod_object_kind kind, struct tt_str ns,
                               struct tt_str name, const struct ref_object **ret_object)
{
    struct test *test = ctx;
    (void)ns;
    test->lookups += kind != POD_RUNTIME_CLASS;
    if (kind != POD_RUNTIME_CLASS || !tt_str_eq_c(name, "boxed")) {
        return REF_ABSENT;
    }
    *ret_object = &test->class;
    return REF_PRESENT;
}

struct sync *new_sync(struct test *test)
{
    const struct sync_config config = {.loop = test->loop,
                                       .driver = &test->sim.base,
                                       .source = {.get = find_ref, .ctx = test},
                                       .clock = &test->sim.clock,
                                       .root = test->root,
                                       .node_name = "n1",
                                       .host_ip = HOST,
                                       .limits = {4000, INT64_C(1) << 30, 16}};
    return sync_new(&config);
}

void sync_world_ignore(void *ctx)
{
    (void)ctx;
}

void sync_world_end(struct test *test)
{
    tt_loop_stop(test->loop);
}

static void poll_fired(struct tt_timer *timer)
{
    struct test *test = TT_CONTAINER_OF(timer, struct test, poll);
    test->step(test);
}

static void watchdog_fired(struct tt_timer *timer)
{
    struct test *test = TT_CONTAINER_OF(timer, struct test, watchdog);
    test->failed = true;
    sync_world_end(test);
}

static void on_start(void *ctx)
{
    struct test *test = ctx;
    test->sim.base.ops = &sim_ops;
    test->sim.clock = (struct tt_clock){sim_monotonic_ns, sim_wall_ms, &test->sim};
    tt_timer_init(&test->sim.timer, test->loop, sim_fired);
    tt_timer_init(&test->poll, test->loop, poll_fired);
    tt_timer_init(&test->watchdog, test->loop, watchdog_fired);
    tt_timer_start(&test->poll, POLL_MS, POLL_MS);
    tt_timer_start(&test->watchdog, WATCHDOG_MS, 0);
    test->sync = new_sync(test);
}

static void sim_closed(void *ctx)
{
    struct test *test = ctx;
    sim_fired(&test->sim.timer); /* a replaced agent is freed only after its calls complete */
    tt_timer_close(&test->sim.timer, NULL);
}

static void on_stop(void *ctx)
{
    struct test *test = ctx;
    tt_timer_close(&test->poll, NULL);
    tt_timer_close(&test->watchdog, NULL);
    test->sim.is_ending = true;
    sim_end_hanging(&test->sim);
    sync_close(test->sync, sim_closed, test); /* pending calls still complete */
}

void sync_world_run(void (*step)(struct test *test))
{
    struct test *test = TT_NEW(struct test);
    struct tt_err err;
    (void)snprintf(test->root, sizeof test->root, "/tmp/tutti-sync-XXXXXX");
    assert_non_null(mkdtemp(test->root));
    test->step = step;
    test->arena = tt_arena_new(1024, 1 << 16);
    test->class.handler = "kata";
    const struct tt_loop_config config = {
        .name = "test", .mailbox_max = 8, .on_start = on_start, .on_stop = on_stop, .ctx = test};
    test->loop = tt_loop_new(&config, &err);
    assert_non_null(test->loop);
    tt_loop_run_here(test->loop);
    bool failed = test->failed;
    int phase = test->phase;
    unsigned collisions = test->sim.collisions;
    tt_loop_free(test->loop);
    tt_arena_free(test->arena);
    assert_int_equal(tt_dir_remove_tree(test->root, &err), TT_OK);
    tt_free(test);
    if (failed) {
        fail_msg("still in phase %d after %d ms", phase, WATCHDOG_MS);
    }
    assert_int_equal(collisions, 0);
}

void set_pod(struct test *test, const char *uid, const char *extra)
{
    char json[512];
    int size = snprintf(json, sizeof json,
                        "{\"metadata\":{\"name\":\"p-%s\",\"namespace\":\"d\",\"uid\":\"%s\"%s},"
                        "\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i:1\","
                        "\"resources\":{\"requests\":{\"cpu\":\"1500m\"}}}]}}",
                        uid, uid, extra);
    sync_pod_changed(test->sync, tt_str(json, (size_t)size));
}

struct sim_object *running(struct test *test, const char *uid)
{
    for (size_t i = 0; i < test->sim.count; i++) {
        struct sim_object *object = &test->sim.objects[i];
        if (object->sandbox[0] != '\0' && object->is_up && strcmp(object->uid, uid) == 0) {
            return object;
        }
    }
    return NULL;
}
