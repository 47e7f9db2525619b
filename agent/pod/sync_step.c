/* A step executes one planned action. It pins the pod's entry and the pod as it was planned, and
 * allocates from its own arena.
 *   prepare  volumes -> sandbox
 *   start    image -> environment, volumes -> container -> postStart hook
 *   stop     preStop hook within the grace period -> stop with the remaining time
 *
 * Heavy steps (prepare, start until its hook, sandbox removal) are limited in number. Pulls, hooks
 * and stops are not: they wait as long as the pod's author chooses, and must not block other pods.
 * The same applies to waiting for the image of a volume. Hooks and stops release their inputs.
 * A step in a postStart hook releases its slot, so that a deletion can plan the stop meanwhile.
 *
 * A failed start records a reason and message in the slot and backs off from 10 s, doubling up to 5
 * min. Waiting for an object that has not been fetched yet does not increase the backoff. */
#include <stdio.h>

#include "agent/pod/guards.h"
#include "agent/pod/sync_node.h"
#include "agent/probes/hook.h"
#include "agent/runtime/pull_secrets.h"
#include "agent/volumes/mounts.h"
#include "base/log.h"

enum {
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 64 << 20,
    END_RETRY_MS = 1000,
    POST_START_MS = 120000,
    HOOK_GRACE_S_MIN = 2
};

struct step {
    struct sync_pod *sp;                   /* pinned: counted in sp->steps */
    struct pod *pod;                       /* as planned; NULL for an orphan or once released */
    struct plan_action action;             /* copy; its id is NULL */
    char id[RT_ID_SIZE];                   /* target; PLAN_START: sandbox, then container */
    char log_directory[VOLUMES_PATH_SIZE]; /* the pod's; "" until needed */
    struct rt_call call;                   /* the current runtime call */
    struct rt_container_config container;  /* PLAN_START: referenced by call */
    struct rt_image image;                 /* PLAN_START: the resolved image */
    struct files_job job;                  /* file work between calls */
    struct volumes *volumes;               /* owned; input of the job */
    struct mount_parts parts;              /* PLAN_START: also created by the job */
    struct subpath_reservation *subpaths;  /* PLAN_START: owned; NULL = none mounted */
    /* PLAN_START: the Service variables; PLAN_STOP: the wait for draining. */
    struct network_request services;
    struct hook hook;         /* PLAN_START, PLAN_STOP */
    struct tt_list hook_link; /* in sync->hooks while it runs */
    uint64_t began_ms;        /* monotonic start of preStop or draining */
    uint64_t object_changes;  /* sp->object_changes at the start */
    struct sync_heavy heavy;  /* in sync->heavy, except while it waits */
    bool is_detached;         /* slot released; the hook's result is ignored */
    struct tt_arena *arena;   /* owned; holds the environment and mounts */
};

static struct sync_slot *slot_of(const struct step *step)
{
    size_t index = step->action.index;
    return index < step->sp->container_count ? &step->sp->containers[index] : &step->sp->sandbox;
}

static struct events_subject subject_of(const struct step *step)
{
    return (struct events_subject){step->pod ? step->pod : step->sp->pod, step->action.index};
}

static void log_step(const struct step *step, enum tt_log_level level, const char *text,
                     const struct tt_err *err)
{
    const struct pod *pod = subject_of(step).pod;
    size_t index = step->action.index;
    const char *container =
        pod != NULL && index < pod->container_count ? pod->containers[index].name : "";
    TT_LOG(level, "sync", text, TT_F_C("namespace", pod ? pod->namespace : ""),
           TT_F_C("name", pod ? pod->name : step->sp->uid), TT_F_C("container", container),
           TT_F_C("verb", plan_verb_name(step->action.verb)),
           err != NULL ? TT_F_ERR(err) : TT_F_END);
}

/* Releases the slot, which becomes free once a snapshot reflects this step's work. */
static void release_slot(struct step *step)
{
    struct sync_slot *slot = slot_of(step);
    slot->running = false;
    slot->hook = NULL;
    slot->visible_seq = step->sp->sync->list_seq + 1;
}

/* Frees the step's inputs. No pod is charged for them, and thousands of steps can wait at once. */
static void release_inputs(struct step *step)
{
    /* The step may have written the files after the purge. */
    step->sp->has_files |= step->sp->eviction == PLAN_PURGING && step->volumes != NULL;
    sync_release_subpaths(TT_TAKE(step->subpaths));
    pod_unref(TT_TAKE(step->pod));
    volumes_free(TT_TAKE(step->volumes));
    tt_buf_fini(&step->services.variables);
    tt_arena_free(TT_TAKE(step->arena));
}

static void step_free(struct step *step)
{
    struct sync_pod *sp = step->sp;
    struct sync *sync = sp->sync;
    sync_heavy_release(&step->heavy);
    if (!step->is_detached) {
        release_slot(step);
    }
    sp->steps--;
    sync->steps--;
    release_inputs(step);
    tt_free(step);
    if (sync->closing) {
        sync_free_when_done(sync);
    } else {
        sync_request_list(sync);
        sync_requeue(sp, 0);
    }
}

static void step_failed(struct step *step, const char *reason, const struct tt_err *err)
{
    struct sync *sync = step->sp->sync;
    struct sync_slot *slot = slot_of(step);
    uint64_t delay_ms = sync_slot_fail(slot, reason, err, sync_mono_ms(sync));
    if (slot->is_waiting && step->object_changes != step->sp->object_changes) {
        delay_ms = 0; /* the dependency may have arrived meanwhile */
    }
    if (err->code != TT_ECANCELED) {
        log_step(step, slot->is_waiting ? TT_LOG_DEBUG : TT_LOG_WARN, "pod step failed", err);
    }
    slot->retry_ms = sync_mono_ms(sync) + delay_ms;
    step_free(step);
}

static void step_succeeded(struct step *step)
{
    if (step->action.verb == PLAN_START || step->action.verb == PLAN_PREPARE) {
        sync_slot_succeed(slot_of(step));
    }
    log_step(step, TT_LOG_INFO, "pod step finished", NULL);
    step_free(step);
}

static void start_call(struct step *step, const char *reason)
{
    const struct sync *sync = step->sp->sync;
    struct tt_err err;
    tt_err_init(&err);
    step->call.namespace = step->sp->namespace[0] != '\0' ? step->sp->namespace : NULL;
    if (step->call.verb == RT_STOP) {
        release_inputs(step);
    }
    /* The driver may be closing too. */
    int r = sync->closing ? TT_FAIL(&err, TT_ECANCELED, "the agent is stopping")
                          : rt_start(sync->config.driver, &step->call, &err);
    if (r != TT_OK) {
        step_failed(step, reason, &err);
    }
}

/* ---- Events ---- */

/* Records a Warning Event, unless the failure is a brief wait or caused by shutdown. */
static void record_failure(const struct step *step, const char *reason, const char *what,
                           const struct tt_err *err)
{
    char text[512];
    if (sync_slot_needs_event(slot_of(step), err, sync_mono_ms(step->sp->sync))) {
        (void)tt_err_format(err, text, sizeof text); /* truncation is acceptable */
        events_pod(step->sp->sync->config.events, subject_of(step), EVENTS_WARNING, reason, "%s%s",
                   what, text);
    }
}

static const char *container_name(const struct step *step)
{
    return step->pod->containers[step->action.index].name;
}

static void record_image(const struct step *step, const struct rt_call *call,
                         const struct tt_err *err)
{
    struct events *events = step->sp->sync->config.events;
    if (err == NULL) {
        events_pod(events, subject_of(step), EVENTS_NORMAL, "Pulled",
                   call->pulled ? "Successfully pulled image \"%s\""
                                : "Container image \"%s\" already present on machine",
                   call->image);
    } else if (call->policy == RT_IMAGE_NEVER) {
        record_failure(step, "ErrImageNeverPull", "", err);
    } else {
        char what[320];
        (void)snprintf(what, sizeof what, "Failed to pull image \"%.256s\": ", call->image);
        record_failure(step, "Failed", what, err);
    }
}

static void record_stop(const struct step *step)
{
    size_t index = step->action.index;
    if (step->pod == NULL || index >= step->pod->container_count) {
        return; /* orphaned container */
    }
    const struct sync_slot *slot = &step->sp->containers[index];
    bool is_unhealthy = !step->pod->is_deleting && strcmp(slot->unhealthy_id, step->id) == 0;
    events_pod(step->sp->sync->config.events, subject_of(step), EVENTS_NORMAL, "Killing",
               is_unhealthy && !slot->restarts_to_resize
                   ? "Container %s failed its probe, will be restarted"
                   : "Stopping container %s",
               container_name(step));
}

/* ---- files ---- */

static int apply_volumes(struct files_job *job, struct tt_err *err)
{
    struct step *step = job->ctx;
    int r = volumes_apply(step->volumes, err);
    return r == TT_OK ? mounts_apply(&step->parts, err) : r;
}

static int provision_volume(struct files_job *job, struct tt_err *err)
{
    return volumes_provision(((struct step *)job->ctx)->volumes, err);
}

static void job_deferred(struct files_job *job)
{
    sync_heavy_release(&((struct step *)job->ctx)->heavy);
}

/* Runs `work` on the file queue. `done` continues the step. */
static void run_job(struct step *step, int (*work)(struct files_job *job, struct tt_err *err),
                    void (*done)(struct files_job *job, const struct tt_err *err))
{
    step->job = (struct files_job){.work = work,
                                   .lane_work = provision_volume,
                                   .deferred = job_deferred,
                                   .done = done,
                                   .ctx = step};
    (void)snprintf(step->job.namespace, sizeof step->job.namespace, "%s", step->pod->namespace);
    (void)snprintf(step->job.pod, sizeof step->job.pod, "%s", step->sp->uid);
    files_run(&step->sp->sync->files, &step->job);
}

/* ---- hooks ---- */

/* Prepares step->hook. Returns false if the container has no such hook. */
static bool fill_hook(struct step *step, const char *hook_name,
                      void (*done)(struct hook *hook, const struct tt_err *err))
{
    const struct pod *pod = step->pod;
    struct sync *sync = step->sp->sync;
    size_t index = step->action.index;
    yyjson_val *action =
        pod != NULL && index < pod->container_count ? hook_find(pod, index, hook_name) : NULL;
    step->hook = (struct hook){.driver = sync->config.driver,
                               .loop = sync->config.loop,
                               .subject = {.pod = pod, .index = index},
                               .id = step->id,
                               .action = action,
                               .done = done,
                               .ctx = step};
    return action != NULL;
}

static void start_hook(struct step *step, const char *reason)
{
    struct sync_pod *sp = step->sp;
    struct env_context context = sync_env_context(sp);
    struct tt_err err;
    tt_err_init(&err);
    step->hook.subject.pod_ip = step->pod->host_network ? context.host_ip : context.pod_ip;
    tt_list_push_back(&sp->sync->hooks, &step->hook_link);
    int r = hook_start(&step->hook, &err);
    release_inputs(step);
    if (r != TT_OK) {
        tt_list_remove(&step->hook_link);
        step_failed(step, reason, &err);
    } else if (sp->sync->closing) {
        hook_cancel(&step->hook); /* started after sync_hooks_cancel */
    }
}

void sync_hooks_cancel(struct sync *sync)
{
    for (struct tt_list *node = sync->hooks.next; node != &sync->hooks; node = node->next) {
        /* Done is asynchronous. */
        hook_cancel(&TT_CONTAINER_OF(node, struct step, hook_link)->hook);
    }
}

void sync_cancel_pod_hooks(struct sync_pod *sp)
{
    const struct tt_list *head = &sp->sync->hooks;
    for (struct tt_list *node = head->next; sp->steps > 0 && node != head; node = node->next) {
        struct step *step = TT_CONTAINER_OF(node, struct step, hook_link);
        if (step->sp == sp) {
            hook_cancel(&step->hook);
        }
    }
}

/* Reports whether shutdown interrupted the hook. The next agent runs it again. */
static bool is_interrupted(const struct step *step, const struct tt_err *err)
{
    return step->sp->sync->closing && err != NULL && err->code == TT_ECANCELED;
}

static void stopped_after_hook(struct rt_call *call, const struct tt_err *err)
{
    struct step *step = call->ctx;
    struct tt_err local_err;
    tt_err_init(&local_err);
    (void)err; /* it has exited, or the next plan stops it */
    (void)TT_FAIL(&local_err, TT_EBADREQUEST, "the postStart hook failed");
    step_failed(step, "PostStartHookError", &local_err);
}

/* Finishes the start. As in Kubernetes, a container whose postStart hook failed is stopped and then
 * restarted by the usual rules. */
static void post_start_done(struct hook *hook, const struct tt_err *err)
{
    struct step *step = hook->ctx;
    tt_list_remove(&step->hook_link);
    if (step->is_detached || is_interrupted(step, err)) {
        step_free(step); /* leave the container as it is */
        return;
    }
    slot_of(step)->hook = NULL;
    if (err == NULL) {
        sync_hook_done(step->sp, step->action.index, step->id);
        step_succeeded(step);
        return;
    }
    record_failure(step, "FailedPostStartHook", "", err);
    step->call = (struct rt_call){.verb = RT_STOP,
                                  .id = step->id,
                                  .grace_s = sync_limit_grace_s(step->sp, step->action.grace_s),
                                  .done = stopped_after_hook,
                                  .ctx = step};
    start_call(step, "PostStartHookError");
}

static void simple_done(struct rt_call *call, const struct tt_err *err);
static void end_failed(struct step *step, const struct tt_err *err);

/* Returns the remaining grace period, but at least HOOK_GRACE_S_MIN. */
static uint64_t grace_left_s(const struct step *step)
{
    uint64_t took_s = (sync_mono_ms(step->sp->sync) - step->began_ms) / 1000;
    uint64_t left_s = step->action.grace_s > took_s ? step->action.grace_s - took_s : 0;
    return left_s > HOOK_GRACE_S_MIN ? left_s : HOOK_GRACE_S_MIN;
}

static void pre_stop_done(struct hook *hook, const struct tt_err *err)
{
    struct step *step = hook->ctx;
    tt_list_remove(&step->hook_link);
    if (is_interrupted(step, err)) {
        end_failed(step, err);
        return;
    }
    if (err != NULL) {
        record_failure(step, "FailedPreStopHook", "", err); /* the stop proceeds anyway */
    }
    step->call = (struct rt_call){.verb = RT_STOP,
                                  .id = step->id,
                                  .grace_s = grace_left_s(step),
                                  .done = simple_done,
                                  .ctx = step};
    start_call(step, "RuntimeError");
}

/* Starts the preStop hook. Returns false if there is none or the grace period is 0. */
static bool run_pre_stop(struct step *step)
{
    if (step->action.grace_s == 0 || !fill_hook(step, "preStop", pre_stop_done)) {
        return false;
    }
    step->began_ms = sync_mono_ms(step->sp->sync);
    step->hook.timeout_ms = step->action.grace_s * 1000;
    start_hook(step, "RuntimeError");
    return true;
}

/* ---- start ---- */

/* Runs the postStart hook, if any, and then finishes the step. */
static void run_post_start(struct step *step)
{
    if (!fill_hook(step, "postStart", post_start_done)) {
        step_succeeded(step);
        return;
    }
    step->hook.timeout_ms = POST_START_MS + hook_sleep_ms(step->hook.action);
    step->action.grace_s = step->pod->grace_s; /* for the stop after a failure */
    slot_of(step)->hook = step;
    sync_heavy_release(&step->heavy);
    start_hook(step, "PostStartHookError");
}

static void container_started(struct rt_call *call, const struct tt_err *err)
{
    struct step *step = call->ctx;
    struct events *events = step->sp->sync->config.events;
    bool created = call->new_id[0] != '\0';
    if (created) {
        events_pod(events, subject_of(step), EVENTS_NORMAL, "Created", "Created container: %s",
                   container_name(step));
    }
    if (err != NULL) {
        record_failure(step, "Failed", "Error: ", err);
        step_failed(step, created ? "RunContainerError" : "CreateContainerError", err);
    } else {
        events_pod(events, subject_of(step), EVENTS_NORMAL, "Started", "Started container %s",
                   container_name(step));
        (void)snprintf(step->id, sizeof step->id, "%s", call->new_id);
        run_post_start(step);
    }
}

void sync_detach_hooks(struct sync_pod *sp)
{
    for (size_t i = 0; i < sp->container_count; i++) {
        struct step *step = sp->containers[i].hook;
        if (step != NULL) {
            release_slot(step);
            step->is_detached = true;
            hook_cancel(&step->hook); /* a sleep hook would pin the entry */
            sync_request_list(sp->sync);
        }
    }
}

static void config_failed(struct step *step, const struct tt_err *err)
{
    record_failure(step, "Failed", "Error: ", err);
    step_failed(step, SYNC_REASON_CONFIG, err);
}

static void files_ready(struct files_job *job, const struct tt_err *err)
{
    struct step *step = job->ctx;
    sync_monitor_subpaths(step->subpaths, &step->parts.subpaths);
    sync_report_volumes(step->sp, step->volumes);
    if (err != NULL) {
        config_failed(step, err);
        return;
    }
    sync_heavy_take(step->sp, &step->heavy);
    step->call = (struct rt_call){
        .verb = RT_START, .container = &step->container, .done = container_started, .ctx = step};
    step->call.found = step->image; /* for its user */
    start_call(step, "CreateContainerError");
}

static void start_container(struct step *step)
{
    struct sync *sync = step->sp->sync;
    struct env_context context = sync_env_context(step->sp);
    struct tt_err err;
    tt_err_init(&err);
    context.pod = step->pod;
    context.services = tt_buf_view(&step->services.variables);
    step->container = (struct rt_container_config){.pod = step->pod,
                                                   .index = step->action.index,
                                                   .attempt = step->action.attempt,
                                                   .backoff_ms = step->action.backoff_ms,
                                                   .sandbox_id = step->id,
                                                   .image_id = step->image.id,
                                                   .log_directory = step->log_directory};
    const struct rt_pod observed = sync_observed(sync, step->sp);
    int r = env_resolve_target(&observed, step->arena, &step->container, &err);
    if (r == TT_OK) {
        r = sync_plan_volumes(step->sp, &context, &step->volumes, &err);
    }
    if (r == TT_OK) {
        r = env_resolve(&context, step->arena, &step->container, &err);
    }
    if (r == TT_OK) {
        r = mounts_plan(sync->root, &context, step->arena, &step->container, &step->parts, &err);
    }
    if (r == TT_OK) {
        const struct guards guards = sync_guards(sync);
        r = guards_container(&guards, &step->image, &step->container, step->arena, &err);
    }
    if (r == TT_OK) {
        r = volumes_log_path(sync->root, step->pod->namespace, step->pod->name, step->pod->uid,
                             step->log_directory, &err);
    }
    if (r != TT_OK ||
        sync_reserve_subpaths(step->sp, &step->parts.subpaths, &step->subpaths, &err) != TT_OK) {
        config_failed(step, &err);
        return;
    }
    run_job(step, apply_volumes, files_ready);
}

static void services_ready(struct network_request *request)
{
    struct step *step = TT_CONTAINER_OF(request, struct step, services);
    struct tt_err err;
    tt_err_init(&err);
    if (sync_check_services(step->sp, request, &err) != TT_OK) {
        config_failed(step, &err);
        return;
    }
    if (request->omitted > 0) {
        events_pod(step->sp->sync->config.events, subject_of(step), EVENTS_WARNING,
                   "ServicesLeftOut",
                   "Omitted the environment variables of %zu services from container %s; use their "
                   "DNS names",
                   request->omitted, container_name(step));
    }
    start_container(step);
}

static void image_pulling(struct rt_call *call)
{
    sync_heavy_release(&((struct step *)call->ctx)->heavy);
}

static void image_ready(struct rt_call *call, const struct tt_err *err)
{
    struct step *step = call->ctx;
    sync_heavy_take(step->sp, &step->heavy);
    record_image(step, call, err);
    if (step->sp->rejected_reason[0] != '\0') { /* the pod has failed during the pull */
        step_free(step);
        return;
    }
    if (err == NULL && !step->sp->sync->closing) {
        step->image = call->found;
        if (!sync_get_services(step->sp, step->pod, &step->services, services_ready)) {
            start_container(step);
        }
        return;
    }
    struct tt_err canceled;
    tt_err_init(&canceled);
    if (err == NULL) {
        (void)TT_FAIL(&canceled, TT_ECANCELED, "the agent is stopping");
        err = &canceled;
    }
    bool never = call->policy == RT_IMAGE_NEVER && err->code == TT_ENOTFOUND;
    const char *reason = never                           ? "ErrImageNeverPull"
                         : slot_of(step)->fails % 2 == 0 ? "ErrImagePull"
                                                         : "ImagePullBackOff";
    step_failed(step, reason, err);
}

static void begin_start(struct step *step)
{
    const struct pod_container *container = &step->pod->containers[step->action.index];
    struct env_context context = sync_env_context(step->sp);
    struct rt_auth auth;
    struct tt_err err;
    tt_err_init(&err);
    context.pod = step->pod;
    if (sync_reserve_container(step->sp, step->action.index, &err) != TT_OK) {
        record_failure(step, "Failed", "Error: ", &err);
        step_failed(step, "OutOfcontainers", &err);
        return;
    }
    if (pull_secrets_find(&context, container->image, step->arena, &auth, &err) != TT_OK) {
        config_failed(step, &err);
        return;
    }
    step->call = (struct rt_call){.verb = RT_IMAGE,
                                  .auth = auth,
                                  .image = container->image,
                                  .policy = pull_policy(container),
                                  .pulling = image_pulling,
                                  .done = image_ready,
                                  .ctx = step};
    start_call(step, "ErrImagePull");
}

/* ---- prepare ---- */

static void prepared(struct rt_call *call, const struct tt_err *err)
{
    struct step *step = call->ctx;
    if (err != NULL) {
        record_failure(step, "FailedCreatePodSandBox", "Failed to create pod sandbox: ", err);
        step_failed(step, "CreatePodSandboxError", err);
    } else {
        step_succeeded(step);
    }
}

static void mount_failed(struct step *step, const struct tt_err *err)
{
    record_failure(step, "FailedMount", "MountVolume.SetUp failed for ", err);
    step_failed(step, SYNC_REASON_MOUNT, err);
}

static void volumes_ready(struct files_job *job, const struct tt_err *err)
{
    struct step *step = job->ctx;
    sync_report_volumes(step->sp, step->volumes);
    if (err != NULL) {
        mount_failed(step, err);
    } else {
        sync_heavy_take(step->sp, &step->heavy);
        start_call(step, "CreatePodSandboxError");
    }
}

static void begin_prepare(struct step *step)
{
    struct sync_pod *sp = step->sp;
    struct env_context context = sync_env_context(sp);
    struct tt_err err;
    tt_err_init(&err);
    const struct guards guards = sync_guards(sp->sync);
    const char *handler = "";
    if (guards_pod(&guards, step->pod, &err) != TT_OK ||
        ref_handler(&context.refs, step->pod, step->arena, &handler, &err) != TT_OK) {
        record_failure(step, "Failed", "Error: ", &err);
        step_failed(step, SYNC_REASON_CONFIG, &err);
        return;
    }
    sp->has_files = true;
    int r = sync_plan_volumes(sp, &context, &step->volumes, &err);
    if (r == TT_OK) {
        r = volumes_log_path(sp->sync->root, step->pod->namespace, step->pod->name, step->pod->uid,
                             step->log_directory, &err);
    }
    if (r != TT_OK) {
        mount_failed(step, &err);
        return;
    }
    step->call = (struct rt_call){.verb = RT_PREPARE,
                                  .pod = step->pod,
                                  .attempt = step->action.attempt,
                                  .log_directory = step->log_directory,
                                  .handler = handler,
                                  .done = prepared,
                                  .ctx = step};
    run_job(step, apply_volumes, volumes_ready);
}

/* ---- stop and remove ---- */

/* Finishes a stop or removal that the runtime rejected, e.g. because the container is still
 * starting. The retry delay is short and independent of the start backoff. */
static void end_failed(struct step *step, const struct tt_err *err)
{
    if (err->code != TT_ECANCELED) {
        log_step(step, TT_LOG_WARN, "pod step failed", err);
    }
    slot_of(step)->end_retry_ms = sync_mono_ms(step->sp->sync) + END_RETRY_MS;
    step_free(step);
}

static void simple_done(struct rt_call *call, const struct tt_err *err)
{
    struct step *step = call->ctx;
    if (err != NULL) {
        end_failed(step, err);
    } else {
        step_succeeded(step);
    }
}

static int remove_log(struct files_job *job, struct tt_err *err)
{
    const struct step *step = job->ctx;
    (void)err; /* leftovers are removed with the pod */
    mounts_remove_instance(step->sp->sync->root, job->pod, step->log_directory,
                           container_name(step), step->action.attempt);
    return TT_OK;
}

static void log_removed(struct files_job *job, const struct tt_err *err)
{
    struct step *step = job->ctx;
    TT_ASSERT(err == NULL);
    start_call(step, "RuntimeError");
}

static void drained(struct network_request *request)
{
    struct step *step = TT_CONTAINER_OF(request, struct step, services);
    step->call.grace_s = grace_left_s(step);
    start_call(step, "RuntimeError");
}

/* Delays the stop until Services no longer route to the pod, since most applications refuse
 * connections after SIGTERM. Returns false if it does not wait. */
static bool wait_for_drain(struct step *step)
{
    const struct pod *pod = step->pod;
    bool has_time = pod != NULL && pod->is_deleting && step->action.grace_s > NETWORK_DRAIN_S;
    step->began_ms = sync_mono_ms(step->sp->sync);
    return has_time && sync_wait_drained(step->sp, pod, &step->services, drained);
}

static void begin_simple(struct step *step, enum rt_verb verb)
{
    const struct pod *pod = step->pod;
    step->call = (struct rt_call){.verb = verb,
                                  .id = step->id,
                                  .pod_uid = step->action.keeps_cgroup ? NULL : step->sp->uid,
                                  .grace_s = step->action.grace_s,
                                  .done = simple_done,
                                  .ctx = step};
    if (verb == RT_STOP) {
        record_stop(step);
        if (run_pre_stop(step) || wait_for_drain(step)) {
            return; /* the step continues in their callbacks */
        }
    }
    if (verb == RT_REMOVE_CONTAINER && pod != NULL && step->action.index < pod->container_count &&
        volumes_log_path(step->sp->sync->root, pod->namespace, pod->name, pod->uid,
                         step->log_directory, NULL) == TT_OK) {
        run_job(step, remove_log, log_removed);
    } else {
        start_call(step, "RuntimeError");
    }
}

static bool is_heavy(enum plan_verb verb)
{
    return verb == PLAN_PREPARE || verb == PLAN_START || verb == PLAN_REMOVE_SANDBOX;
}

static struct step *step_new(struct sync_pod *sp, const struct plan_action *action)
{
    struct step *step = TT_NEW(struct step);
    step->sp = sp;
    step->pod = sp->pod != NULL ? pod_ref(sp->pod) : NULL;
    step->action = *action;
    step->action.id = NULL; /* it pointed into a snapshot */
    (void)snprintf(step->id, sizeof step->id, "%s", action->id != NULL ? action->id : "");
    step->object_changes = sp->object_changes;
    step->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_list_init(&step->heavy.link);
    slot_of(step)->running = true;
    sp->steps++;
    sp->sync->steps++;
    if (is_heavy(action->verb)) {
        sync_heavy_take(sp, &step->heavy);
    }
    return step;
}

static enum rt_verb runtime_verb(enum plan_verb verb)
{
    return verb == PLAN_STOP               ? RT_STOP
           : verb == PLAN_REMOVE_CONTAINER ? RT_REMOVE_CONTAINER
           : verb == PLAN_STOP_SANDBOX     ? RT_STOP_SANDBOX
                                           : RT_REMOVE_SANDBOX;
}

void sync_step(struct sync_pod *sp, const struct plan_action *action)
{
    if (action->verb == PLAN_CLEAN) {
        sync_clean(sp);
        return;
    }
    if (action->verb == PLAN_DELETE) {
        sync_delete_object(sp);
        return;
    }
    size_t index = action->index;
    const struct sync_slot *slot =
        index < sp->container_count ? &sp->containers[index] : &sp->sandbox;
    bool full = is_heavy(action->verb) && (!sync_heavy_has_room(sp) || sync_defer_volumes(sp));
    full |= action->verb == PLAN_PREPARE && sync_defer_claims(sp);
    bool is_start = action->verb == PLAN_PREPARE || action->verb == PLAN_START;
    uint64_t now_ms = sync_mono_ms(sp->sync);
    if (!is_start && now_ms < slot->end_retry_ms) {
        sync_requeue(sp, slot->end_retry_ms - now_ms);
        return;
    }
    if (full || sp->sync->closing || slot->running) {
        return; /* replanned when a step ends or in the next pass */
    }
    struct step *step = step_new(sp, action);
    if (action->verb == PLAN_PREPARE) {
        begin_prepare(step);
    } else if (action->verb == PLAN_START) {
        begin_start(step);
    } else {
        begin_simple(step, runtime_verb(action->verb));
    }
}

void sync_resume_hook(struct sync_pod *sp, size_t index, const char *id)
{
    const struct plan_action action = {.verb = PLAN_START, .id = id, .index = index};
    if (!sp->sync->closing && sync_heavy_has_room(sp)) {
        run_post_start(step_new(sp, &action)); /* otherwise retried when a step ends */
    }
}
