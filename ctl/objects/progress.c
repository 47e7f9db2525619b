/* Readiness is defined as it is for Stacks (model/object/ready.h). For a large Stack, only the
 * number of ready resources is printed.
 *
 * A rollback removes the evidence of a failure, such as a pod that cannot start. While a Stack may
 * still roll back, the root cause of its delay is therefore sampled. */
#include "ctl/objects/progress.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/intmath.h"
#include "ctl/common/output.h"
#include "ctl/objects/why.h"
#include "lib/json/json.h"
#include "model/object/ready.h"
#include "model/view/why/cause.h"

enum { RESOURCES_SHOWN_MAX = 100, LINE_SIZE_MAX = 64 << 10, DEPTH_MAX = 16 };
enum { SAMPLE_MS_MIN = 2000, SAMPLE_MS_MAX = 15000 };

struct tracker {
    const struct ctl_progress *progress; /* borrowed */
    const struct ctl_target *target;     /* borrowed */
    struct tt_str label;                 /* "stack.infra.tutti.dev/shop" */
    yyjson_doc *printed;                 /* owned; the state printed last, or NULL */
    struct tt_buf missing;               /* why the object is not ready */
    struct tt_buf sample;                /* output of `why`; a rollback may have overtaken it */
    struct tt_buf explanation;           /* the last sample that preceded the rollback */
    bool is_deleted;
    bool awaits_approval; /* and this has been printed */
    bool has_failed;      /* its rollback has begun */
};

/* Prints one progress line. `depth` is the length of the chain of resources that it waits for. */
static void print_line(const struct tracker *tracker, unsigned depth, struct tt_str what,
                       struct tt_str step, struct tt_str message)
{
    TT_AUTO_BUF struct tt_buf line;
    uint64_t ms = tt_clock_ms(tt_clock_real()) - tracker->progress->began_ms;
    tt_buf_init(&line, LINE_SIZE_MAX);
    tt_buf_printf(&line, "%6.1f s  %*s%s", (double)ms / 1000, depth > 0 ? 2 * (int)depth - 2 : 0,
                  "", depth > 0 ? "└ " : "");
    (void)ctl_write_printable(&line, what);
    tt_buf_c(&line, ": ");
    (void)ctl_write_printable(&line, step);
    tt_buf_c(&line, message.len > 0 && step.len > 0 ? ", " : "");
    (void)ctl_write_printable(&line, message);
    tt_buf_char(&line, '\n');
    FILE *out = tracker->progress->uses_stderr ? stderr : stdout;
    (void)fprintf(out, "%.*s", TT_STR_ARG(tt_buf_view(&line)));
    (void)fflush(out); /* a CI log shows each step when it happens */
}

/* Returns the status entry of the resource `name`, or NULL. */
static yyjson_val *find(yyjson_val *resources, struct tt_str name)
{
    yyjson_val *entry;
    size_t i, n;
    yyjson_arr_foreach(resources, i, n, entry)
    {
        if (tt_str_eq(tt_json_get_str(entry, "name"), name)) {
            return entry;
        }
    }
    return NULL;
}

/* Returns the indentation level. A resource is shown below the one that it waits for. */
static unsigned depth_of(yyjson_val *resources, yyjson_val *entry)
{
    unsigned depth = 0;
    while (entry != NULL && depth < DEPTH_MAX && tt_json_get_str(entry, "waitsFor").len > 0) {
        entry = find(resources, tt_json_get_str(entry, "waitsFor"));
        depth++;
    }
    return depth;
}

static void print_resources(const struct tracker *tracker, yyjson_val *resources)
{
    static const char *const parts[] = {"step", "message"};
    yyjson_val *entry,
        *printed = tt_json_get(yyjson_doc_get_root(tracker->printed), "status.resources");
    size_t i, n;
    yyjson_arr_foreach(resources, i, n, entry)
    {
        yyjson_val *before = find(printed, tt_json_get_str(entry, "name"));
        bool is_same = before != NULL;
        for (size_t p = 0; p < sizeof parts / sizeof parts[0]; p++) {
            is_same = is_same && tt_str_eq(tt_json_get_str(before, parts[p]),
                                           tt_json_get_str(entry, parts[p]));
        }
        if (!is_same) {
            print_line(tracker, depth_of(resources, entry), tt_json_get_str(entry, "name"),
                       tt_json_get_str(entry, "step"), tt_json_get_str(entry, "message"));
        }
    }
}

/* Prints what changed since the last call. Ignores a status that predates the applied
 * generation. */
static void print_changes(struct tracker *tracker, yyjson_val *object)
{
    yyjson_val *resources = tt_json_get(object, "status.resources");
    yyjson_val *before = yyjson_doc_get_root(tracker->printed);
    struct tt_str progress = tt_json_get_str(object, "status.progress");
    bool is_observed = tt_json_get_i64(object, "status.observedGeneration", 0) >=
                       tt_json_get_i64(object, "metadata.generation", 0);
    if (!is_observed) {
        return;
    }
    if (yyjson_arr_size(resources) > RESOURCES_SHOWN_MAX) {
        if (!tt_str_eq(progress, tt_json_get_str(before, "status.progress"))) {
            print_line(tracker, 0, tracker->label, progress, TT_STR("resources are ready"));
        }
    } else {
        print_resources(tracker, resources);
    }
    yyjson_doc_free(tracker->printed);
    yyjson_mut_doc *copy = yyjson_mut_doc_new(NULL);
    yyjson_mut_doc_set_root(copy, yyjson_val_mut_copy(copy, object));
    tracker->printed = yyjson_mut_doc_imut_copy(copy, NULL);
    yyjson_mut_doc_free(copy);
}

static bool has_failed(yyjson_val *object)
{
    return tt_json_get_i64(object, "status.failedGeneration", 0) ==
           tt_json_get_i64(object, "metadata.generation", -1);
}

static yyjson_val *ready_condition(yyjson_val *stack)
{
    return yyjson_arr_get_first(tt_json_get(stack, "status.conditions")); /* Ready is first */
}

static bool has_reason(yyjson_val *stack, const char *reason)
{
    return tt_str_eq_c(tt_json_get_str(ready_condition(stack), "reason"), reason);
}

/* Reports whether a PlanPolicy denies the Stack's current spec, or an output of it or of a nested
 * Stack has failed. */
static bool cannot_become_ready(yyjson_val *stack)
{
    return (has_reason(stack, "OutputFailed") || has_reason(stack, "PlanDenied")) &&
           tt_json_get_i64(stack, "status.observedGeneration", 0) ==
               tt_json_get_i64(stack, "metadata.generation", -1);
}

/* Announces a rollback when it begins. Until then, accepts the pending sample. */
static void track_failure(struct tracker *tracker, yyjson_val *object)
{
    bool is_failed = has_failed(object);
    if (is_failed && !tracker->has_failed) {
        print_line(tracker, 0, tracker->label, TT_STR("failed, rolling back"),
                   tt_json_get_str(object, "status.failure"));
    }
    if (!is_failed && tracker->sample.len > 0) {
        tt_buf_reset(&tracker->explanation);
        tt_buf_str(&tracker->explanation, tt_buf_view(&tracker->sample));
    }
    tt_buf_reset(&tracker->sample);
    tracker->has_failed = is_failed;
}

static bool check(void *ctx, yyjson_val *object)
{
    struct tracker *tracker = ctx;
    const struct ctl_resource *resource = tracker->target->resource;
    char missing[TT_MISSING_SIZE];
    tracker->is_deleted = object == NULL;
    if (object == NULL) {
        return true;
    }
    track_failure(tracker, object);
    bool is_awaiting = has_reason(object, "AwaitingApproval");
    if (is_awaiting && !tracker->awaits_approval) {
        print_line(tracker, 0, tracker->label, TT_STR("waiting"),
                   tt_json_get_str(ready_condition(object), "message"));
    }
    tracker->awaits_approval = is_awaiting;
    print_changes(tracker, object);
    tt_buf_reset(&tracker->missing);
    tt_cause_readiness(object, &tracker->missing);
    return tt_object_is_ready(resource->group, resource->kind, object, missing) ||
           cannot_become_ready(object) ||
           (tracker->has_failed &&
            (has_reason(object, "RolledBack") || has_reason(object, "RollbackFailed")));
}

/* Follows the object until `check` is satisfied, and pauses at growing intervals to sample. */
static int follow_and_sample(struct tracker *tracker, struct tt_str ns, struct tt_err *err)
{
    const struct ctl_progress *progress = tracker->progress;
    struct ctl_follow follow = {.ns = ns, .check = check, .ctx = tracker};
    bool is_stack = tt_str_eq_c(tracker->target->resource->kind, "Stack");
    for (;;) {
        uint64_t now_ms = tt_clock_ms(tt_clock_real());
        uint64_t wait_ms =
            tt_u64_min(SAMPLE_MS_MIN + (now_ms - progress->began_ms) / 10, SAMPLE_MS_MAX);
        follow.deadline_ms =
            is_stack ? tt_u64_min(now_ms + wait_ms, progress->deadline_ms) : progress->deadline_ms;
        int r = ctl_follow(progress->session, tracker->target, &follow, err);
        if (r != TT_ETIMEOUT || follow.deadline_ms == progress->deadline_ms) {
            return r;
        }
        tt_err_init(err);
        yyjson_val *stack = yyjson_doc_get_root(tracker->printed);
        if (!tracker->has_failed && tt_json_get(stack, "status.lastReadyGeneration") != NULL &&
            ctl_why_stack(progress->session, ns, tracker->target->name, &tracker->sample, NULL) !=
                TT_OK) {
            tt_buf_reset(&tracker->sample); /* the Stack's own message must suffice */
        }
    }
}

/* Returns the end of the sampled chain of causes, or "" unless that chain explains `failure`. */
static struct tt_str root_cause(const struct tracker *tracker, struct tt_str failure)
{
    const struct tt_str mark = TT_STR("└ ");
    struct tt_str rest = tt_buf_view(&tracker->explanation), line, cause = TT_STR("");
    if (rest.len == 0 || !tt_str_cut(&rest, '\n', &line) || tt_str_find_str(line, failure) < 0) {
        return cause;
    }
    while (tt_str_cut(&rest, '\n', &line)) {
        line = tt_str_trim(line);
        cause = tt_str_starts(line, mark) ? tt_str_skip(line, mark.len) : cause;
    }
    return cause;
}

/* Returns TT_EINVALID with the outcome of a rollback that has ended. */
static int report_rollback(const struct tracker *tracker, struct tt_err *err)
{
    yyjson_val *stack = yyjson_doc_get_root(tracker->printed);
    struct tt_str failure = tt_json_get_str(stack, "status.failure");
    struct tt_str cause = root_cause(tracker, failure);
    bool is_done = has_reason(stack, "RolledBack");
    struct tt_str text = is_done ? failure : tt_json_get_str(ready_condition(stack), "message");
    return TT_FAIL(err, TT_EINVALID, "%.*s failed and %s rolled back: %.*s%s%.*s",
                   TT_STR_ARG(tracker->label), is_done ? "was" : "could not be", TT_STR_ARG(text),
                   cause.len > 0 ? "; root cause: " : "", TT_STR_ARG(cause));
}

int ctl_progress_follow(const struct ctl_progress *progress, const struct ctl_target *target,
                        struct tt_str ns, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf label;
    struct tracker tracker = {.progress = progress, .target = target};
    tt_buf_init(&label, LINE_SIZE_MAX);
    tt_buf_init(&tracker.missing, LINE_SIZE_MAX);
    tt_buf_init(&tracker.sample, LINE_SIZE_MAX);
    tt_buf_init(&tracker.explanation, LINE_SIZE_MAX);
    ctl_resource_label(target->resource, target->name, &label);
    tracker.label = tt_buf_view(&label);
    int r = follow_and_sample(&tracker, ns, err);
    yyjson_val *last = yyjson_doc_get_root(tracker.printed);
    if (r == TT_OK && tracker.is_deleted) {
        r = TT_FAIL(err, TT_ENOTFOUND, "%s was deleted", label.ptr);
    } else if (r == TT_OK && tracker.has_failed) {
        r = report_rollback(&tracker, err);
    } else if (r == TT_OK && cannot_become_ready(last)) {
        r = TT_FAIL(err, TT_EINVALID, "%s failed: %.*s", label.ptr,
                    TT_STR_ARG(tt_json_get_str(ready_condition(last), "message")));
    } else if (r == TT_OK) {
        print_line(&tracker, 0, tracker.label, TT_STR("ready"), TT_STR(""));
    } else if (r == TT_ETIMEOUT) {
        tt_err_init(err);
        r = TT_FAIL(err, TT_ETIMEOUT, "%s: timed out, %.*s; run \"tuttictl why %s%s%.*s\"",
                    label.ptr, TT_STR_ARG(tt_buf_view(&tracker.missing)), label.ptr,
                    ns.len > 0 ? " -n " : "", TT_STR_ARG(ns));
    }
    tt_buf_fini(&tracker.missing);
    tt_buf_fini(&tracker.sample);
    tt_buf_fini(&tracker.explanation);
    yyjson_doc_free(tracker.printed);
    return r;
}
