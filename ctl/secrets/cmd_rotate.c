/* tuttictl rotate: sets a CredentialClaim's rotation annotation to a new value, and follows the
 * claim until that rotation is complete. The rotation continues if the command is interrupted. */
#include <stdio.h>

#include "base/elide.h"
#include "base/rng.h"
#include "ctl/common/watch.h"
#include "ctl/common/workload.h"
#include "model/object/condition.h"

enum { TIMEOUT_S_DEFAULT = 600 };

struct rotation {
    const char *timeout_text;   /* --timeout; NULL: TIMEOUT_S_DEFAULT */
    uint64_t deadline_ms;       /* monotonic */
    struct ctl_workload *claim; /* borrowed */
    bool is_complete;
    char step[TT_MESSAGE_SIZE]; /* the progress printed last */
};

static bool check_claim(void *ctx, yyjson_val *claim)
{
    struct rotation *rotation = ctx;
    yyjson_val *annotations = tt_json_get(claim, "metadata.annotations");
    struct tt_str requested =
        tt_json_str_of(yyjson_obj_get(annotations, "secrets.tutti.dev/rotate"));
    yyjson_val *ready = tt_condition_find(claim, "Ready");
    yyjson_val *blocker = tt_condition_with_status(claim, "Rotated", "False");
    if (claim == NULL || tt_str_eq_c(tt_json_get_str(ready, "reason"), "NoConsumer")) {
        return true;
    }
    /* A later request includes this one. */
    rotation->is_complete = requested.len > 0 && tt_condition_is_true(claim, "Rotated") &&
                            tt_str_eq(requested, tt_json_get_str(claim, "status.rotation"));
    blocker = blocker != NULL ? blocker : tt_condition_with_status(claim, "Ready", "False");
    if (rotation->is_complete) {
        yyjson_val *rotated = tt_condition_find(claim, "Rotated");
        blocker =
            tt_str_eq_c(tt_json_get_str(rotated, "reason"), "RetainedForSites") ? rotated : NULL;
    }
    struct tt_str step = tt_json_get_str(blocker, "message");
    if (step.len > 0 && !tt_str_eq_c(step, rotation->step)) {
        (void)tt_elide(step, rotation->step, sizeof rotation->step);
        ctl_print("%s: %s\n", rotation->claim->label.ptr, rotation->step);
        (void)fflush(stdout);
    }
    return rotation->is_complete;
}

static int rotate_one(void *ctx, const struct ctl_target *target, struct tt_err *err)
{
    struct rotation *rotation = ctx;
    const char *label = rotation->claim->label.ptr;
    const struct ctl_follow follow = {.ns = ctl_session_namespace(rotation->claim->session),
                                      .deadline_ms = rotation->deadline_ms,
                                      .check = check_claim,
                                      .ctx = rotation};
    if (!tt_str_eq_c(target->resource->kind, "CredentialClaim")) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s is not a CredentialClaim", label);
    }
    TT_AUTO_BUF struct tt_buf path;
    ctl_workload_path(rotation->claim, target, &path);
    char id[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(id);
    TT_AUTO_FREE char *patch =
        tt_xasprintf("{\"metadata\":{\"annotations\":{\"secrets.tutti.dev/rotate\":\"%s\"}}}", id);
    int r = ctl_workload_patch(rotation->claim, tt_buf_view(&path), "application/merge-patch+json",
                               tt_str_c(patch), err);
    if (r != TT_OK) {
        return r;
    }
    r = ctl_follow(rotation->claim->session, target, &follow, err);
    if (r == TT_ETIMEOUT) {
        tt_err_init(err);
        return TT_FAIL(
            err, TT_ETIMEOUT,
            "%s: timed out, but the rotation continues; see the claim's condition Rotated", label);
    }
    if (r == TT_OK && !rotation->is_complete) {
        return TT_FAIL(err, TT_ENOTFOUND, "%s has no credential: it or its consumer has ended",
                       label);
    }
    if (r == TT_OK) {
        ctl_print("%s rotated\n", label);
    }
    return r;
}

static int prepare(const struct ctl_args *args, struct tt_err *err)
{
    struct rotation *rotation = args->state;
    return ctl_deadline_parse(rotation->timeout_text, TIMEOUT_S_DEFAULT, &rotation->deadline_ms,
                              err);
}

static int run(const struct ctl_args *args, struct tt_err *err)
{
    struct rotation *rotation = args->state;
    rotation->claim = ctl_workload_new();
    int r = ctl_workload_open(rotation->claim, args, err);
    if (r == TT_OK) {
        r = ctl_workload_each(rotation->claim, rotation, rotate_one, err);
    }
    ctl_workload_free(rotation->claim);
    return r;
}

static const struct ctl_option options[] = {
    CTL_OPTION(struct rotation, timeout_text, "timeout", 0, "DURATION",
               "Time to wait, such as 30s or 5m (default: 10m)"),
    {.name = NULL},
};

const struct ctl_command ctl_rotate_commands[] = {
    {
        .name = "rotate",
        .usage = "credentialclaim/NAME… [OPTIONS]",
        .summary = "Replace a dynamic secret and restart its consumers.",
        .help = "Waits until the consumers are ready and the previous credential is revoked.\n"
                "Exits with code 7 if that times out. If a Placement delivers the Secret,\n"
                "the previous credential stays valid until it expires.\n\n"
                "Examples:\n"
                "  tuttictl rotate credentialclaim/db -n shop",
        .options = options,
        .state = CTL_ZERO_STATE(struct rotation),
        .args_min = 1,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare,
        .run = run,
    },
    {.name = NULL},
};
