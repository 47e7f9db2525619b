/* Map Run operations, on the status.mapRuns and spec.mapRuns of an Execution. The ARN of a run ends
 * in ":<execution's object name>.<UUID>", which is also its key in both maps. */
#include "api/stepfunctions/call.h"
#include "model/kinds/workflow/lookup.h"

#define MISSING "ResourceNotFound"

static struct tt_str after_last(struct tt_str text, char separator)
{
    size_t at = text.len;
    while (at > 0 && text.ptr[at - 1] != separator) {
        at--;
    }
    return tt_str_skip(text, at);
}

static yyjson_val *entry_of(const struct states_call *call, const char *map)
{
    return yyjson_obj_getn(tt_json_get(call->object, map), call->title.ptr, call->title.len);
}

static void on_execution(struct states_call *call)
{
    call->object = call->out;
    if (call->http_status != 200 && call->http_status != 404) {
        states_forward_error(call);
    } else if (!tt_str_eq(tt_json_get_str(entry_of(call, "status.mapRuns"), "arn"), call->arn)) {
        states_fail(call, MISSING, "Resource not found: '%.*s'", TT_STR_ARG(call->arn));
    } else {
        call->found(call);
    }
}

/* Calls `found` with the Execution in call->object and the run's ID in call->title. */
static void find_run(struct states_call *call, void (*found)(struct states_call *call))
{
    if (!states_parse_arn(call, "mapRunArn", "mapRun", MISSING)) {
        return;
    }
    call->title = after_last(call->title, ':');
    size_t suffix = after_last(call->title, '.').len + 1;
    call->name = tt_str_head(call->title, suffix < call->title.len ? call->title.len - suffix : 0);
    call->found = found;
    if (!tt_workflow_is_object_name(call->name)) {
        states_fail(call, MISSING, "Resource not found: '%.*s'", TT_STR_ARG(call->arn));
        return;
    }
    const struct states_subrequest request = {
        .plural = "executions", .name = call->name, .next = on_execution};
    states_send(call, &request);
}

/* Returns the name of the state machine in a run's ARN. */
static struct tt_str machine_of(yyjson_val *run)
{
    struct tt_str rest = tt_str_skip(tt_json_get_str(run, "arn"), sizeof TT_ARN_PREFIX "mapRun");
    struct tt_str machine = TT_STR("");
    (void)tt_str_cut(&rest, '/', &machine);
    return machine;
}

/* Returns the status of a run. One that was running when its execution ended was aborted. */
static const char *status_of(const struct states_call *call, yyjson_val *run)
{
    struct tt_str phase = tt_json_get_str(run, "phase");
    if (tt_str_eq_c(phase, "Running") && strcmp(tt_workflow_status(call->object), "RUNNING") == 0) {
        return "RUNNING";
    }
    return tt_str_eq_c(phase, "Succeeded") ? "SUCCEEDED"
           : tt_str_eq_c(phase, "Failed")  ? "FAILED"
                                           : "ABORTED";
}

/* Returns the members that DescribeMapRun and ListMapRuns have in common. */
static yyjson_mut_val *summary_of(const struct states_call *call, yyjson_val *run)
{
    struct tt_str execution =
        tt_execution_arn(call->arena, machine_of(run), tt_workflow_title(call->object));
    yyjson_mut_val *stop = states_time(call, run, "completionTime");
    yyjson_mut_val *out = TT_JSON_BUILD(call->doc, "{mapRunArn: %, executionArn: %, startDate: %}",
                                        TT_IN(tt_json_get_str(run, "arn")), TT_IN(execution),
                                        TT_IN(states_time(call, run, "startTime")));
    stop = stop != NULL ? stop : states_time(call, call->object, "status.completionTime");
    return stop == NULL || tt_json_put(call->doc, out, TT_STR("stopDate"), stop) ? out : NULL;
}

static yyjson_mut_val *counts_of(const struct states_call *call, yyjson_val *run, const char *name)
{
    yyjson_val *counts = yyjson_obj_get(run, name);
    bool is_running = strcmp(status_of(call, run), "RUNNING") == 0;
    int64_t total = tt_json_get_i64(counts, "total", 0);
    int64_t running = tt_json_get_i64(counts, "running", 0);
    int64_t succeeded = tt_json_get_i64(counts, "succeeded", 0);
    int64_t failed = tt_json_get_i64(counts, "failed", 0);
    return TT_JSON_BUILD(call->doc,
                         "{pending: %, running: %, succeeded: %, failed: %, timedOut: %, "
                         "aborted: %, total: %, resultsWritten: %}",
                         TT_IN(total - running - succeeded - failed),
                         TT_IN(is_running ? running : 0), TT_IN(succeeded), TT_IN(failed),
                         TT_IN((int64_t)0), TT_IN(is_running ? 0 : running), TT_IN(total),
                         TT_IN(tt_json_get_i64(counts, "resultsWritten", 0)));
}

static const char *const settings[] = {"maxConcurrency", "toleratedFailureCount",
                                       "toleratedFailurePercentage", NULL};

static void respond_run(struct states_call *call)
{
    yyjson_val *run = entry_of(call, "status.mapRuns");
    yyjson_mut_val *out = summary_of(call, run);
    bool ok =
        tt_json_put_str(call->doc, out, TT_STR("status"), tt_str_c(status_of(call, run))) &&
        tt_json_put(call->doc, out, TT_STR("itemCounts"), counts_of(call, run, "items")) &&
        tt_json_put(call->doc, out, TT_STR("executionCounts"), counts_of(call, run, "iterations"));
    for (size_t i = 0; ok && settings[i] != NULL; i++) {
        yyjson_val *value = yyjson_obj_get(entry_of(call, "spec.mapRuns"), settings[i]);
        value = value != NULL ? value : yyjson_obj_get(run, settings[i]);
        ok = tt_json_put(call->doc, out, tt_str_c(settings[i]),
                         value != NULL ? yyjson_val_mut_copy(call->doc, value)
                                       : yyjson_mut_uint(call->doc, 0));
    }
    states_respond(call, ok ? out : NULL);
}

static void describe(struct states_call *call)
{
    find_run(call, respond_run);
}

static void on_update(struct states_call *call)
{
    if (call->http_status != 200) {
        states_forward_error(call);
        return;
    }
    states_respond(call, yyjson_mut_obj(call->doc));
}

static void send_update(struct states_call *call)
{
    yyjson_mut_val *changed = yyjson_mut_obj(call->doc), *runs = yyjson_mut_obj(call->doc);
    bool ok = tt_json_put(call->doc, runs, call->title, changed);
    double percentage = yyjson_get_num(yyjson_obj_get(call->in, settings[2]));
    if (strcmp(status_of(call, entry_of(call, "status.mapRuns")), "SUCCEEDED") == 0 ||
        percentage < 0 || percentage > 100) {
        states_fail(call, "ValidationException",
                    "The Map Run has succeeded, or the percentage is not between 0 and 100.");
        return;
    }
    for (size_t i = 0; ok && settings[i] != NULL; i++) {
        yyjson_val *value = yyjson_obj_get(call->in, settings[i]);
        ok = value == NULL || tt_json_put(call->doc, changed, tt_str_c(settings[i]),
                                          yyjson_val_mut_copy(call->doc, value));
    }
    const struct states_subrequest request = {
        .method = TT_HTTP_PATCH,
        .plural = "executions",
        .name = call->name,
        .body = TT_JSON_BUILD(call->doc, "{spec: {mapRuns: %}}", TT_IN(runs)),
        .next = on_update};
    if (!ok || request.body == NULL) {
        states_respond(call, NULL);
        return;
    }
    states_send(call, &request);
}

static void update(struct states_call *call)
{
    find_run(call, send_update);
}

static void respond_runs(struct states_call *call)
{
    struct tt_str token = states_text(call, "nextToken");
    yyjson_mut_val *list = yyjson_mut_arr(call->doc);
    yyjson_val *id, *run;
    size_t i, count, size;
    uint64_t from = 0;
    bool ok = true;
    if (!states_page_size(call, &size)) {
        return;
    }
    if (token.len > 0 && (!tt_str_to_u64(token, &from) || from > UINT32_MAX)) {
        states_fail(call, "InvalidToken", "Invalid Token: '%.*s'", TT_STR_ARG(token));
        return;
    }
    yyjson_obj_foreach(tt_json_get(call->object, "status.mapRuns"), i, count, id, run)
    {
        if (ok && i >= from && i < from + size) {
            yyjson_mut_val *entry = summary_of(call, run);
            ok = tt_json_put_str(call->doc, entry, TT_STR("stateMachineArn"),
                                 tt_workflow_arn(call->arena, "stateMachine", machine_of(run))) &&
                 yyjson_mut_arr_append(list, entry);
        }
    }
    const char *next =
        from + size < count ? tt_arena_printf(call->arena, "%zu", (size_t)from + size) : "";
    states_respond(call, ok && next != NULL
                             ? TT_JSON_BUILD(call->doc, "{mapRuns: %, nextToken: %?}", TT_IN(list),
                                             TT_IN(next))
                             : NULL);
}

static void list(struct states_call *call)
{
    states_find_execution(call, "executionArn", respond_runs);
}

const struct states_operation states_map_run_operations[] = {
    {"DescribeMapRun", describe},
    {"UpdateMapRun", update},
    {"ListMapRuns", list},
    {NULL, NULL},
};
