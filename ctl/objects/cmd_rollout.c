/* tuttictl scale, rollout status and rollout restart.
 *
 * Scaling uses the scale subresource, so it needs no knowledge of the kind. `rollout status`
 * watches the workload and prints each change of progress once. */
#include <stdio.h>

#include "base/clock.h"
#include "base/elide.h"
#include "base/json.h"
#include "ctl/common/watch.h"
#include "ctl/common/workload.h"
#include "lib/json/json.h"
#include "model/cost/scaling.h"
#include "model/object/condition.h"
#include "model/object/ready.h"
#include "model/object/ready_text.h"

enum { TIMEOUT_S_DEFAULT = 600, TRIES_MAX = 10, BODY_SIZE_MAX = 1024 };

/* ---- scale ---- */

struct scaling {
    struct ctl_workload *workload; /* borrowed */
    uint64_t replicas;             /* desired count; UINT64_MAX: not given */
    uint64_t current;              /* precondition; UINT64_MAX: none */
};

/* Replaces a 404 from the scale subresource with a clearer error if the object exists, which means
 * that its type cannot be scaled. Returns other codes unchanged. */
static int explain_not_found(const struct scaling *scaling, const struct ctl_target *target,
                             int code, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    ctl_workload_path(scaling->workload, target, &path);
    if (code != TT_ENOTFOUND ||
        ctl_get(scaling->workload->session, tt_buf_view(&path), &response, NULL) != TT_OK) {
        return code;
    }
    tt_err_init(err);
    return TT_FAIL(err, TT_EBADREQUEST, "%s cannot be scaled: its type has no scale subresource",
                   scaling->workload->label.ptr);
}

/* Checks --current-replicas, and writes the Scale's resourceVersion as a precondition. */
static int check_current(const struct scaling *scaling, struct tt_str path,
                         struct tt_json_writer *w, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(scaling->workload->session, path, &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *scale = yyjson_doc_get_root(response.doc);
    int64_t replicas = tt_json_get_i64(scale, "spec.replicas", 0);
    if (replicas < 0 || (uint64_t)replicas != scaling->current) {
        return TT_FAIL(err, TT_ECONFLICT, "%s has %lld replicas, expected %llu",
                       scaling->workload->label.ptr, (long long)replicas,
                       (unsigned long long)scaling->current);
    }
    tt_json_object(w, "metadata");
    tt_json_str(w, "resourceVersion", tt_json_get_str(scale, "metadata.resourceVersion"));
    tt_json_object_end(w);
    return TT_OK;
}

/* Sets *ret_is_sent if the patch was sent, which means that --current-replicas matched. */
static int scale_once(const struct scaling *scaling, const struct ctl_target *target,
                      bool *ret_is_sent, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    int r = TT_OK;
    ctl_workload_path(scaling->workload, target, &path);
    tt_buf_c(&path, "/scale");
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    if (scaling->current != UINT64_MAX) {
        r = check_current(scaling, tt_buf_view(&path), &w, err);
    }
    tt_json_object(&w, "spec");
    tt_json_u64(&w, "replicas", scaling->replicas);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    *ret_is_sent = r == TT_OK;
    return r != TT_OK ? r
                      : ctl_workload_patch(scaling->workload, tt_buf_view(&path),
                                           "application/merge-patch+json", tt_buf_view(&body), err);
}

/* Retries after a conflict, because a mere status update changes the resourceVersion. */
static int scale_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    const struct scaling *scaling = ctx;
    bool is_sent = true;
    int r = TT_ECONFLICT;
    for (int i = 0; r == TT_ECONFLICT && is_sent && i < TRIES_MAX; i++) {
        tt_err_init(err);
        r = scale_once(scaling, target, &is_sent, err);
    }
    if (r != TT_OK) {
        return explain_not_found(scaling, target, r, err);
    }
    ctl_print("%s scaled\n", scaling->workload->label.ptr);
    return TT_OK;
}

static int prepare_scale(const struct ctl_args *args, struct tt_err *err)
{
    const struct scaling *scaling = args->state;
    if (scaling->replicas == UINT64_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--replicas COUNT is required");
    }
    return TT_OK;
}

static int run_scale(const struct ctl_args *args, struct tt_err *err)
{
    struct scaling *scaling = args->state;
    scaling->workload = ctl_workload_new();
    int r = ctl_workload_open(scaling->workload, args, err);
    if (r == TT_OK) {
        r = ctl_workload_each(scaling->workload, scaling, scale_one, err);
    }
    ctl_workload_free(scaling->workload);
    return r;
}

/* ---- rollout status ---- */

struct rollout {
    const char *timeout_text;                     /* --timeout; NULL: TIMEOUT_S_DEFAULT */
    struct ctl_workload *workload;                /* borrowed */
    const struct ctl_target *target;              /* borrowed; the current workload */
    uint64_t deadline_ms;                         /* monotonic; shared by all workloads */
    bool watch;                                   /* false: check only once */
    bool is_failed;                               /* its condition is ProgressDeadlineExceeded */
    bool is_absent;                               /* the last check found no object */
    char step[TT_MESSAGE_SIZE + TT_MISSING_SIZE]; /* the progress printed last */
};

static void print_progress(struct rollout *rollout, const char *step)
{
    if (strcmp(step, rollout->step) != 0) {
        (void)tt_elide(tt_str_c(step), rollout->step, sizeof rollout->step);
        ctl_print("%s: %s\n", rollout->workload->label.ptr, step);
        (void)fflush(stdout);
    }
}

/* Prints that the rollout is complete, and names a ScalingBound that withholds replicas. */
static void print_success(struct rollout *rollout, yyjson_val *object)
{
    int64_t desired = tt_json_get_i64(object, "spec.replicas", 1);
    struct tt_scaling_decision decision = tt_scaling_decide(object, desired > 0 ? desired : 1);
    TT_AUTO_FREE char *limited = tt_xasprintf("limited to %lld of %lld replicas",
                                              (long long)decision.count, (long long)desired);
    TT_AUTO_FREE char *bounded =
        tt_xasprintf("rolled out, but %s by the ScalingBound %.*s; see \"tuttictl why\"",
                     decision.count == 0 ? "stopped" : limited, TT_STR_ARG(decision.winner.name));
    print_progress(rollout, decision.count == 0 || decision.count < desired
                                ? bounded
                                : "successfully rolled out");
}

static bool has_failed(yyjson_val *object)
{
    yyjson_val *condition = tt_condition_find(object, "Progressing");
    return tt_str_eq_c(tt_json_get_str(condition, "reason"), "ProgressDeadlineExceeded");
}

static bool check_rollout(void *ctx, yyjson_val *object)
{
    struct rollout *rollout = ctx;
    char step[TT_MISSING_SIZE];
    rollout->is_absent = object == NULL;
    if (object == NULL) {
        return true;
    }
    rollout->is_failed = has_failed(object);
    const struct ctl_resource *type = rollout->target->resource;
    if (tt_object_is_ready(type->group, type->kind, object, step)) {
        rollout->is_failed = false;
        print_success(rollout, object);
        return true;
    }
    TT_AUTO_FREE char *whole =
        tt_xasprintf("%s%.*s", step, TT_STR_ARG(tt_missing_rest(object, step)));
    print_progress(rollout, whole);
    return rollout->is_failed || !rollout->watch;
}

static int follow_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    struct rollout *rollout = ctx;
    const char *label = rollout->workload->label.ptr;
    const struct ctl_follow follow = {.ns = ctl_session_namespace(rollout->workload->session),
                                      .deadline_ms = rollout->deadline_ms,
                                      .check = check_rollout,
                                      .ctx = rollout};
    int r = ctl_workload_check_rollout(rollout->workload, target, err);
    if (r != TT_OK) {
        return r;
    }
    rollout->target = target;
    rollout->step[0] = '\0';
    r = ctl_follow(rollout->workload->session, target, &follow, err);
    if (r == TT_ETIMEOUT || (r == TT_OK && rollout->is_failed)) {
        tt_err_init(err);
        return TT_FAIL(err, TT_ETIMEOUT, "%s: %s, %s; run \"tuttictl why %s -n %.*s\"", label,
                       r == TT_OK ? "exceeded its progress deadline" : "timed out", rollout->step,
                       label, TT_STR_ARG(follow.ns));
    }
    if (r == TT_OK && rollout->is_absent) {
        return TT_FAIL(err, TT_ENOTFOUND, "%s not found", label);
    }
    return r;
}

static int prepare_status(const struct ctl_args *args, struct tt_err *err)
{
    struct rollout *rollout = args->state;
    const char *text = rollout->timeout_text;
    if (tt_str_eq_c(tt_str_c(text), "0") || tt_str_eq_c(tt_str_c(text), "0s")) {
        text = "168h"; /* in kubectl, zero disables the timeout */
    }
    return ctl_deadline_parse(text, TIMEOUT_S_DEFAULT, &rollout->deadline_ms, err);
}

static int run_status(const struct ctl_args *args, struct tt_err *err)
{
    struct rollout *rollout = args->state;
    rollout->workload = ctl_workload_new();
    int r = ctl_workload_open(rollout->workload, args, err);
    if (r == TT_OK) {
        r = ctl_workload_each(rollout->workload, rollout, follow_one, err);
    }
    ctl_workload_free(rollout->workload);
    return r;
}

/* ---- rollout restart ---- */

static int restart_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    struct ctl_workload *workload = ctx;
    char now[TT_TIME_TEXT_SIZE];
    CTL_AUTO_RESPONSE struct ctl_response current = {0};
    TT_AUTO_BUF struct tt_buf path = {0};
    TT_AUTO_BUF struct tt_buf body = {0};
    int r = ctl_workload_check_rollout(workload, target, err);
    if (r != TT_OK) {
        return r;
    }
    (void)tt_time_format(tt_clock_wall_ms(tt_clock_real()), now);
    ctl_workload_path(workload, target, &path);
    /* The patch reports other errors; a user may be allowed to patch but not to read. */
    if (ctl_get(workload->session, tt_buf_view(&path), &current, NULL) == TT_OK &&
        yyjson_is_true(tt_json_get(yyjson_doc_get_root(current.doc), "spec.paused"))) {
        return TT_FAIL(err, TT_ECONFLICT, "%s is paused: run \"kubectl rollout resume\" first",
                       workload->label.ptr);
    }
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_buf_printf(&body,
                  "{\"spec\":{\"template\":{\"metadata\":{\"annotations\":{"
                  "\"kubectl.kubernetes.io/restartedAt\":\"%s\"}}}}}",
                  now);
    r = ctl_workload_patch(workload, tt_buf_view(&path), "application/merge-patch+json",
                           tt_buf_view(&body), err);
    if (r == TT_OK) {
        ctl_print("%s restarted\n", workload->label.ptr);
    }
    return r;
}

static int run_restart(const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_workload *workload = ctl_workload_new();
    int r = ctl_workload_open(workload, args, err);
    if (r == TT_OK) {
        r = ctl_workload_each(workload, workload, restart_one, err);
    }
    ctl_workload_free(workload);
    return r;
}

static const struct ctl_option scale_options[] = {
    CTL_OPTION(struct scaling, replicas, "replicas", 0, "COUNT",
               "Desired number of replicas (required)"),
    CTL_OPTION(struct scaling, current, "current-replicas", 0, "COUNT",
               "Scale only if the current number of replicas matches"),
    {.name = NULL},
};

static const struct ctl_option status_options[] = {
    CTL_OPTION(struct rollout, watch, "watch", 'w', NULL,
               "Watch the rollout until it completes (default: true)"),
    CTL_OPTION(struct rollout, timeout_text, "timeout", 0, "DURATION",
               "Time to wait, such as 30s or 5m; 0 waits for a week (default: 10m)"),
    {.name = NULL},
};

const struct ctl_command ctl_rollout_commands[] = {
    {
        .name = "scale",
        .usage = "TYPE/NAME… --replicas COUNT",
        .summary = "Set the number of replicas of a workload.",
        .help = "Examples:\n"
                "  tuttictl scale deploy/web --replicas 5\n"
                "  tuttictl scale deploy/web --replicas 5 --current-replicas 3",
        .options = scale_options,
        .state = CTL_STATE(struct scaling, .replicas = UINT64_MAX, .current = UINT64_MAX),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare_scale,
        .run = run_scale,
    },
    {
        .name = "rollout status",
        .usage = "TYPE/NAME… [OPTIONS]",
        .summary = "Show the status of a rollout until it completes.",
        .help = "Exits with code 7 if the rollout times out or stops progressing.\n\n"
                "Examples:\n"
                "  tuttictl rollout status deploy/web --timeout 5m\n"
                "  tuttictl rollout status statefulset/db --watch=false",
        .options = status_options,
        .state = CTL_STATE(struct rollout, .watch = true),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare_status,
        .run = run_status,
    },
    {
        .name = "rollout restart",
        .usage = "TYPE/NAME…",
        .summary = "Restart the pods of a workload with a rolling update.",
        .help = "Examples:\n"
                "  tuttictl rollout restart deploy/web",
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .run = run_restart,
    },
    {.name = NULL},
};
