/* tuttictl sync: sets a GitRepository's request annotation to a new value, and follows the
 * repository until the commit that this fetches is ready or cannot become ready.
 *
 * While a restored cluster is paused, external resources cannot become ready, so the command waits
 * only for PAUSED_WAIT_MS once the commit is in the Stacks. */
#include <stdio.h>

#include "base/clock.h"
#include "base/elide.h"
#include "base/intmath.h"
#include "ctl/common/watch.h"
#include "ctl/common/workload.h"
#include "model/kinds/gitops/repository.h"
#include "model/object/condition.h"

enum { TIMEOUT_S_DEFAULT = 600, PAUSED_WAIT_MS = 10000 };

struct sync_command {
    const char *timeout_text; /* --timeout; NULL: TIMEOUT_S_DEFAULT */
    bool no_wait;
    uint64_t deadline_ms;            /* monotonic */
    struct ctl_workload *repository; /* borrowed */
    struct tt_str restore_id;        /* borrowed; empty unless the cluster is paused */
    bool is_handled, is_ready;
    char state[TT_MESSAGE_SIZE]; /* the last reason and message of the Ready condition */
};

static bool is_request_handled(yyjson_val *root, const char *annotation)
{
    yyjson_val *request = yyjson_obj_get(tt_json_get(root, "metadata.annotations"), annotation);
    return tt_str_eq(tt_json_str_of(request),
                     tt_json_get_str(root, "status.lastHandledReconcileAt"));
}

/* Reports whether the latest request, which includes this one, has reached a lasting state. */
static bool check_repository(void *ctx, yyjson_val *root)
{
    struct sync_command *command = ctx;
    yyjson_val *ready = tt_condition_find(root, "Ready");
    struct tt_str reason = tt_json_get_str(ready, "reason");
    TT_AUTO_FREE char *state = tt_xasprintf("%.*s: %.*s", TT_STR_ARG(reason),
                                            TT_STR_ARG(tt_json_get_str(ready, "message")));
    (void)tt_elide(tt_str_c(root != NULL ? state : "it was deleted"), command->state,
                   sizeof command->state);
    bool is_observed = tt_json_get_i64(root, "status.observedGeneration", 0) ==
                       tt_json_get_i64(root, "metadata.generation", 0);
    bool is_handled =
        tt_str_eq_c(reason, "Suspended") || is_request_handled(root, TT_GITOPS_REQUESTED_AT) ||
        (command->restore_id.len > 0 && is_request_handled(root, TT_GITOPS_RESTORE_REQUEST));
    command->is_handled = is_observed && is_handled;
    command->is_ready = tt_condition_is_true(root, "Ready");
    return root == NULL || (command->is_handled && !tt_str_eq_c(reason, "Progressing") &&
                            !tt_str_eq_c(reason, "RollingBack"));
}

static bool check_handled(void *ctx, yyjson_val *root)
{
    const struct sync_command *command = ctx;
    return check_repository(ctx, root) || command->is_handled;
}

static int request_sync(const struct sync_command *command, const struct ctl_target *target,
                        struct tt_err *err)
{
    char now[TT_TIME_TEXT_SIZE];
    TT_AUTO_BUF struct tt_buf path;
    ctl_workload_path(command->repository, target, &path);
    (void)tt_time_format_ms(tt_clock_wall_ms(tt_clock_real()), now);
    TT_AUTO_FREE char *restore = tt_xasprintf(",\"" TT_GITOPS_RESTORE_REQUEST "\":\"%.*s/%s\"",
                                              TT_STR_ARG(command->restore_id), now);
    TT_AUTO_FREE char *patch =
        tt_xasprintf("{\"metadata\":{\"annotations\":{\"" TT_GITOPS_REQUESTED_AT "\":\"%s\"%s}}}",
                     now, command->restore_id.len > 0 ? restore : "");
    return ctl_workload_patch(command->repository, tt_buf_view(&path),
                              "application/merge-patch+json", tt_str_c(patch), err);
}

static int sync_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    struct sync_command *command = ctx;
    const char *label = command->repository->label.ptr;
    bool is_paused = command->restore_id.len > 0;
    struct ctl_follow follow = {.ns = ctl_session_namespace(command->repository->session),
                                .deadline_ms = command->deadline_ms,
                                .check = is_paused ? check_handled : check_repository,
                                .ctx = command};
    if (!tt_str_eq_c(target->resource->kind, "GitRepository")) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s is not a GitRepository", label);
    }
    int r = request_sync(command, target, err);
    if (r != TT_OK) {
        return r;
    }
    if (command->no_wait) {
        ctl_print("%s sync requested\n", label);
        return TT_OK;
    }
    r = ctl_follow(command->repository->session, target, &follow, err);
    if (r == TT_OK && is_paused) {
        follow.check = check_repository;
        follow.deadline_ms =
            tt_u64_min(follow.deadline_ms, tt_clock_ms(tt_clock_real()) + PAUSED_WAIT_MS);
        r = ctl_follow(command->repository->session, target, &follow, err);
        if (r == TT_ETIMEOUT && tt_str_starts(tt_str_c(command->state), TT_STR("Progressing"))) {
            tt_err_init(err);
            ctl_print("%s %s\nThe cluster is paused after a restore, so some objects may not be "
                      "updated or pruned yet: review \"tuttictl cluster plan\".\n",
                      label, command->state);
            return TT_OK;
        }
    }
    if (r == TT_ETIMEOUT) {
        tt_err_init(err);
        return TT_FAIL(err, TT_ETIMEOUT, "%s: timed out, but the sync continues: %s", label,
                       command->state);
    }
    if (r == TT_OK && !command->is_ready) {
        return TT_FAIL(err, TT_EINVALID, "%s: %s", label, command->state);
    }
    if (r == TT_OK) {
        ctl_print("%s %s\n", label, command->state);
    }
    return r;
}

static int prepare(const struct ctl_args *args, struct tt_err *err)
{
    struct sync_command *command = args->state;
    return ctl_deadline_parse(command->timeout_text, TIMEOUT_S_DEFAULT, &command->deadline_ms, err);
}

static int run(const struct ctl_args *args, struct tt_err *err)
{
    struct sync_command *command = args->state;
    CTL_AUTO_RESPONSE struct ctl_response pause = {0};
    command->repository = ctl_workload_new();
    int r = ctl_workload_open(command->repository, args, err);
    if (r == TT_OK) {
        r = ctl_get(args->session, TT_STR("/tutti/v1/cluster/pause"), &pause, err);
    }
    if (r == TT_OK) {
        command->restore_id = tt_json_get_str(yyjson_doc_get_root(pause.doc), "restoreID");
        r = ctl_workload_each(command->repository, command, sync_one, err);
    }
    ctl_workload_free(command->repository);
    return r;
}

static const struct ctl_option options[] = {
    CTL_OPTION(struct sync_command, timeout_text, "timeout", 0, "DURATION",
               "Time to wait, such as 30s or 5m (default: 10m)"),
    CTL_OPTION(struct sync_command, no_wait, "no-wait", 0, NULL, "Only request the fetch"),
    {.name = NULL},
};

const struct ctl_command ctl_sync_commands[] = {
    {
        .name = "sync",
        .usage = "gitrepository/NAME… [OPTIONS]",
        .summary = "Fetch a GitRepository now and apply its newest commit.",
        .help = "Waits until the objects of the commit are ready. Fails if the fetch fails, or if\n"
                "the commit is rejected, is rolled back or waits for an Approval.\n\n"
                "Examples:\n"
                "  tuttictl sync gitrepository/shop -n shop",
        .options = options,
        .state = CTL_ZERO_STATE(struct sync_command),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare,
        .run = run,
    },
    {.name = NULL},
};
