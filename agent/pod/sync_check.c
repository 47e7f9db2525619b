/* Runs the startup, liveness and readiness probes of running containers. The counters belong to one
 * instance and are reset for the next.
 *   startup    the other probes wait until it succeeds; too many failures cause a restart
 *   liveness   too many consecutive failures cause a restart of the recorded instance
 *   readiness  consecutive successes or failures make the container ready or unready
 * The result for an instance that has been replaced is ignored, as is a probe that could not run
 * (ADR 0800). Each pass starts the probes that are due. */
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "agent/pod/milestones.h"
#include "agent/pod/sync_node.h"
#include "agent/probes/grpc_check.h"
#include "agent/probes/hook.h"
#include "base/intmath.h"
#include "base/log.h"

enum { RUNNING_MAX = 8 }; /* concurrent probes per pod, to protect the loop */

enum result { SUCCESS, FAILURE, UNKNOWN };

/* Holds no reference to the pod, or slow probes would each retain another version of it. */
struct check_run {
    struct tt_list link; /* in sync->checks */
    struct sync_pod *sp; /* pinned: counted in sp->steps */
    size_t index;        /* container index */
    enum sync_check_kind kind;
    bool is_canceled;                              /* its result is ignored */
    char id[RT_ID_SIZE];                           /* the probed instance */
    enum { BY_NETWORK, BY_GRPC, BY_EXEC } handler; /* selects one of the next three */
    struct probe probe;                            /* for httpGet and tcpSocket */
    struct grpc_check grpc;                        /* for grpc */
    struct rt_call call;                           /* for exec */
    struct tt_buf request;                         /* owned; HTTP request, borrowed by probe */
    const char **command;                          /* owned array; read only by rt_start */
};

static const char *const names[SYNC_CHECKS] = {"startupProbe", "livenessProbe", "readinessProbe"};

static yyjson_val *spec_of(const struct pod *pod, size_t index, enum sync_check_kind kind)
{
    return yyjson_obj_get(pod->containers[index].spec, names[kind]);
}

static uint64_t number(yyjson_val *spec, const char *name, int64_t fallback)
{
    int64_t value = tt_json_get_i64(spec, name, fallback);
    return value < 0 ? 0 : (uint64_t)value;
}

/* ---- results ---- */

static void record_failure(const struct sync_pod *sp, const struct check_run *run,
                           enum result result, const char *message)
{
    static const char *const titles[SYNC_CHECKS] = {"Startup", "Liveness", "Readiness"};
    events_pod(sp->sync->config.events, (struct events_subject){sp->pod, run->index},
               EVENTS_WARNING, "Unhealthy", "%s probe %s: %s", titles[run->kind],
               result == FAILURE ? "failed" : "errored", message);
}

/* Marks the instance for restart, with the probe's grace period or else the pod's. */
static void mark_unhealthy(struct sync_pod *sp, const struct check_run *run, const char *message)
{
    struct sync_slot *slot = &sp->containers[run->index];
    slot->unhealthy_grace_s = number(spec_of(sp->pod, run->index, run->kind),
                                     "terminationGracePeriodSeconds", (int64_t)sp->pod->grace_s);
    (void)snprintf(slot->unhealthy_id, sizeof slot->unhealthy_id, "%s", slot->instance);
    slot->unhealthy_ms = sync_wall_ms(sp->sync);
    sync_save_checkpoint(sp);
    TT_LOG(TT_LOG_WARN, "sync", "restarting an unhealthy container",
           TT_F_C("namespace", sp->pod->namespace), TT_F_C("name", sp->pod->name),
           TT_F_C("container", sp->pod->containers[run->index].name),
           TT_F_C("verb", names[run->kind]), TT_F_C("err", message));
}

/* Checkpoints the instance's milestones if they changed. */
static void save_milestones(struct sync_pod *sp, size_t index, unsigned reached)
{
    struct sync_slot *slot = &sp->containers[index];
    if (slot->reached != reached) {
        slot->reached = reached;
        milestones_write(sp->sync->root, sp->pod, index, slot->instance, reached);
    }
}

void sync_hook_done(struct sync_pod *sp, size_t index, const char *id)
{
    struct sync_slot *slot = &sp->containers[index];
    (void)snprintf(slot->hooked_id, sizeof slot->hooked_id, "%s", id);
    if (sp->pod != NULL && index < sp->pod->container_count) {
        slot->reached =
            strcmp(slot->instance, id) == 0 ? slot->reached | MILESTONE_HOOK : MILESTONE_HOOK;
        milestones_write(sp->sync->root, sp->pod, index, id, slot->reached);
    }
}

static unsigned reached_of(const struct sync_slot *slot)
{
    return (slot->reached & MILESTONE_HOOK) | (slot->started ? MILESTONE_STARTED : 0u) |
           (slot->ready ? MILESTONE_READY : 0u);
}

static void record_result(struct sync_pod *sp, const struct check_run *run, enum result result,
                          const char *message)
{
    struct sync_slot *slot = &sp->containers[run->index];
    struct sync_check *check = &slot->checks[run->kind];
    yyjson_val *spec = spec_of(sp->pod, run->index, run->kind);
    bool ok = result == SUCCESS;
    if (!ok) {
        record_failure(sp, run, result, message);
    }
    if (result == UNKNOWN) {
        return;
    }
    check->successes = ok ? check->successes + 1 : 0;
    check->failures = ok ? 0 : check->failures + 1;
    bool up = check->successes >= number(spec, "successThreshold", 1);
    bool down = check->failures >= number(spec, "failureThreshold", 3);
    switch (run->kind) {
    case SYNC_CHECK_STARTUP:
        slot->started = slot->started || up;
        break;
    case SYNC_CHECK_READINESS:
        slot->ready = up || (slot->ready && !down);
        return;
    case SYNC_CHECK_LIVENESS:
        break;
    }
    if (down) {
        mark_unhealthy(sp, run, message);
    }
}

static void finish(struct check_run *run, enum result result, const char *message)
{
    struct sync_pod *sp = run->sp;
    struct sync *sync = sp->sync;
    struct sync_slot *slot = &sp->containers[run->index];
    if (sp->pod != NULL && !sync->closing && strcmp(slot->instance, run->id) == 0) {
        struct sync_check *check = &slot->checks[run->kind];
        check->running = false;
        check->due_ms = sync_mono_ms(sync) +
                        number(spec_of(sp->pod, run->index, run->kind), "periodSeconds", 10) * 1000;
        if (!run->is_canceled) {
            record_result(sp, run, result, message);
            save_milestones(sp, run->index, reached_of(slot));
        }
    }
    tt_list_remove(&run->link);
    sp->check_count--;
    sp->steps--;
    sync->requests--;
    tt_buf_fini(&run->request);
    tt_free(run->command);
    tt_free(run);
    if (sync->closing) {
        sync_free_when_done(sync);
    } else {
        sync_requeue(sp, 0);
    }
}

static void probe_done(struct probe *probe, bool ok, const char *message)
{
    finish(probe->ctx, ok ? SUCCESS : FAILURE, message);
}

static void grpc_done(struct grpc_check *check, bool ok, const char *message)
{
    finish(check->ctx, ok ? SUCCESS : FAILURE, message);
}

static void exec_done(struct rt_call *call, const struct tt_err *err)
{
    char text[sizeof call->output] = "";
    enum result result = call->exit_code == 0 ? SUCCESS : FAILURE;
    if (err != NULL) {
        result = err->code == TT_ETIMEOUT || err->code == TT_ETOOLARGE ? FAILURE : UNKNOWN;
        (void)tt_err_format(err, text, sizeof text);
    } else {
        (void)snprintf(text, sizeof text, "%s", call->output);
    }
    finish(call->ctx, result, text);
}

/* ---- starting probes ---- */

static struct probe_subject subject_of(const struct check_run *run)
{
    struct env_context context = sync_env_context(run->sp);
    return (struct probe_subject){.pod = run->sp->pod,
                                  .index = run->index,
                                  .pod_ip = run->sp->pod->host_network ? context.host_ip
                                                                       : context.pod_ip};
}

/* Checks that the agent can attempt a connection, because any later error counts as a failure of
 * the container. */
static int check_can_connect(uint16_t port, struct tt_err *err)
{
    if (port == 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "the container has no port with the probe's port name");
    }
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "create a socket");
    }
    (void)close(fd); /* unused */
    return TT_OK;
}

static int start_network(struct check_run *run, yyjson_val *spec, yyjson_val *target, bool http,
                         struct tt_err *err)
{
    const struct probe_subject subject = subject_of(run);
    int r = TT_OK;
    run->probe.timeout_ms = number(spec, "timeoutSeconds", 1) * 1000;
    run->probe.cpu = run->sp->sync->cpu;
    run->probe.account = tt_cpu_account(tt_str_c(run->sp->namespace));
    run->probe.done = probe_done;
    run->probe.ctx = run;
    if (http) {
        r = probe_init_http(&run->probe, &subject, target, &run->request, err);
    } else {
        probe_init_tcp(&run->probe, &subject, target);
    }
    if (r == TT_OK) {
        r = check_can_connect(run->probe.port, err);
    }
    if (r == TT_OK) {
        probe_start(&run->probe, run->sp->sync->config.loop);
    }
    return r;
}

static int start_grpc(struct check_run *run, yyjson_val *spec, yyjson_val *target,
                      struct tt_err *err)
{
    const struct probe_subject subject = subject_of(run);
    const char *service = yyjson_get_str(yyjson_obj_get(target, "service"));
    (void)snprintf(run->probe.host, sizeof run->probe.host, "%s", subject.pod_ip);
    run->handler = BY_GRPC;
    run->grpc = (struct grpc_check){.host = run->probe.host,
                                    .port = probe_port(&subject, yyjson_obj_get(target, "port")),
                                    .service = service != NULL ? service : "",
                                    .timeout_ms = number(spec, "timeoutSeconds", 1) * 1000,
                                    .done = grpc_done,
                                    .ctx = run};
    int r = check_can_connect(run->grpc.port, err);
    return r != TT_OK ? r : grpc_check_start(&run->grpc, run->sp->sync->config.loop, err);
}

static int start_exec(struct check_run *run, yyjson_val *spec, yyjson_val *command,
                      struct tt_err *err)
{
    size_t i;
    size_t n;
    yyjson_val *word;
    run->command = tt_xcalloc(yyjson_arr_size(command) + 1, sizeof *run->command);
    yyjson_arr_foreach(command, i, n, word)
    {
        run->command[i] = yyjson_get_str(word);
    }
    run->handler = BY_EXEC;
    run->call = (struct rt_call){.verb = RT_EXEC,
                                 .id = run->id,
                                 .namespace = run->sp->namespace,
                                 .command = run->command,
                                 .command_count = yyjson_arr_size(command),
                                 .timeout_ms = number(spec, "timeoutSeconds", 1) * 1000,
                                 .done = exec_done,
                                 .ctx = run};
    return rt_start(run->sp->sync->config.driver, &run->call, err);
}

static void start(struct sync_pod *sp, size_t index, enum sync_check_kind kind)
{
    struct sync_slot *slot = &sp->containers[index];
    yyjson_val *spec = spec_of(sp->pod, index, kind);
    struct check_run *run = TT_NEW(struct check_run);
    struct tt_err err;
    tt_err_init(&err);
    run->sp = sp;
    run->index = index;
    run->kind = kind;
    (void)snprintf(run->id, sizeof run->id, "%s", slot->instance);
    tt_list_push_back(&sp->sync->checks, &run->link);
    slot->checks[kind].running = true;
    sp->check_count++;
    sp->steps++;
    sp->sync->requests++;
    yyjson_val *exec = yyjson_obj_get(spec, "exec");
    yyjson_val *get = yyjson_obj_get(spec, "httpGet");
    yyjson_val *tcp = yyjson_obj_get(spec, "tcpSocket");
    yyjson_val *grpc = yyjson_obj_get(spec, "grpc");
    int r;
    if (get != NULL || tcp != NULL) {
        r = start_network(run, spec, get != NULL ? get : tcp, get != NULL, &err);
    } else if (grpc != NULL) {
        r = start_grpc(run, spec, grpc, &err);
    } else {
        r = start_exec(run, spec, yyjson_obj_get(exec, "command"), &err);
    }
    if (r != TT_OK) {
        finish(run, UNKNOWN, tt_err_cause(&err));
    }
}

void sync_mark_restarting(struct sync *sync)
{
    for (size_t i = 0; i < sync->snapshot->container_count; i++) {
        struct rt_container *ended = &sync->snapshot->containers[i];
        const struct sync_pod *sp =
            ended->state == RT_EXITED ? tt_map_get(sync->pods, tt_str_c(ended->pod_uid)) : NULL;
        for (size_t k = 0; sp != NULL && k < sp->container_count; k++) {
            const struct sync_slot *slot = &sp->containers[k];
            ended->is_restarting |= strcmp(slot->unhealthy_id, ended->id) == 0 &&
                                    (uint64_t)ended->finished_ms > slot->unhealthy_ms;
        }
    }
}

/* ---- scheduling ---- */

/* Resets the probe state for a new instance, restoring any milestones that a previous agent
 * saved. */
static void begin_instance(struct sync_pod *sp, size_t index, const struct rt_container *container)
{
    struct sync_slot *slot = &sp->containers[index];
    uint64_t now_ms = sync_mono_ms(sp->sync);
    (void)snprintf(slot->instance, sizeof slot->instance, "%s", container->id);
    if (strcmp(slot->unhealthy_id, container->id) != 0) {
        slot->unhealthy_id[0] = '\0';
        slot->restarts_to_resize = false;
    }
    slot->reached = milestones_read(sp->sync->root, sp->pod, index, container->id);
    slot->started = (slot->reached & MILESTONE_STARTED) != 0;
    slot->ready = spec_of(sp->pod, index, SYNC_CHECK_READINESS) == NULL ||
                  (slot->reached & MILESTONE_READY) != 0;
    uint64_t wall_ms = sync_wall_ms(sp->sync);
    uint64_t age_ms = container->started_ms > 0
                          ? wall_ms - tt_u64_min(wall_ms, (uint64_t)container->started_ms)
                          : 0;
    for (int kind = 0; kind < SYNC_CHECKS; kind++) {
        yyjson_val *spec = spec_of(sp->pod, index, (enum sync_check_kind)kind);
        uint64_t delay_ms = number(spec, "initialDelaySeconds", 0) * 1000;
        slot->checks[kind] =
            (struct sync_check){.due_ms = now_ms + delay_ms - tt_u64_min(delay_ms, age_ms)};
    }
}

static void check_container(struct sync_pod *sp, size_t index)
{
    struct sync_slot *slot = &sp->containers[index];
    uint64_t now_ms = sync_mono_ms(sp->sync);
    for (int i = 0; i < SYNC_CHECKS; i++) {
        enum sync_check_kind kind = (enum sync_check_kind)i;
        struct sync_check *check = &slot->checks[kind];
        bool waits = kind == SYNC_CHECK_STARTUP ? slot->started : !slot->started;
        bool is_over = sp->pod->is_deleting && kind != SYNC_CHECK_READINESS;
        if (spec_of(sp->pod, index, kind) == NULL || check->running || waits || is_over ||
            slot->unhealthy_id[0] != '\0') {
            continue;
        }
        if (check->due_ms <= now_ms) {
            if (sp->check_count < RUNNING_MAX) { /* a finishing probe requeues the pod */
                start(sp, index, kind);
            }
        } else {
            sync_requeue(sp, check->due_ms - now_ms);
        }
    }
}

/* Reports whether the container has a postStart hook that is not recorded as finished. */
static bool awaits_hook(const struct sync_pod *sp, size_t index)
{
    const struct sync_slot *slot = &sp->containers[index];
    return hook_find(sp->pod, index, "postStart") != NULL &&
           (slot->reached & MILESTONE_HOOK) == 0 && strcmp(slot->hooked_id, slot->instance) != 0;
}

void sync_check_pod(struct sync_pod *sp)
{
    bool is_ending = sp->pod->is_deleting || sp->rejected_reason[0] != '\0';
    struct rt_pod observed = sync_observed(sp->sync, sp);
    for (size_t i = 0; i < sp->pod->container_count; i++) {
        const struct rt_container *newest =
            rt_pod_container(&observed, tt_str_c(sp->pod->containers[i].name), 0);
        if (newest == NULL || newest->state != RT_RUNNING) {
            continue;
        }
        if (strcmp(newest->id, sp->containers[i].instance) != 0) {
            begin_instance(sp, i, newest);
        }
        /* As in Kubernetes, a container is neither probed nor ready before its hook succeeds. */
        if (!awaits_hook(sp, i)) {
            sp->containers[i].started |= spec_of(sp->pod, i, SYNC_CHECK_STARTUP) == NULL;
            check_container(sp, i);
        } else if (!is_ending && !sync_slot_busy(sp->sync, &sp->containers[i])) {
            sync_resume_hook(sp, i, newest->id); /* the agent that started it was killed */
        }
    }
}

/* Cancels a probe, unless it is an exec probe, which ends with its container. The probe finishes
 * asynchronously, so sync->checks does not change. */
static void cancel(struct check_run *run)
{
    run->is_canceled = true;
    if (run->handler == BY_NETWORK) {
        probe_cancel(&run->probe);
    } else if (run->handler == BY_GRPC) {
        grpc_check_cancel(&run->grpc);
    }
}

void sync_checks_cancel(struct sync *sync)
{
    for (struct tt_list *node = sync->checks.next; node != &sync->checks; node = node->next) {
        cancel(TT_CONTAINER_OF(node, struct check_run, link));
    }
}

void sync_cancel_pod_checks(struct sync_pod *sp)
{
    const struct tt_list *head = &sp->sync->checks;
    for (struct tt_list *node = head->next; sp->check_count > 0 && node != head;
         node = node->next) {
        struct check_run *run = TT_CONTAINER_OF(node, struct check_run, link);
        if (run->sp == sp) {
            cancel(run);
        }
    }
}
