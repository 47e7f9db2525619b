#include "agent/probes/hook.h"

yyjson_val *hook_find(const struct pod *pod, size_t index, const char *hook_name)
{
    yyjson_val *lifecycle = yyjson_obj_get(pod->containers[index].spec, "lifecycle");
    yyjson_val *action = yyjson_obj_get(lifecycle, hook_name);
    bool is_supported = yyjson_arr_size(tt_json_get(action, "exec.command")) > 0 ||
                        yyjson_obj_get(action, "httpGet") != NULL || hook_sleep_ms(action) > 0;
    return is_supported || yyjson_obj_get(action, "tcpSocket") != NULL ? action : NULL;
}

uint64_t hook_sleep_ms(yyjson_val *action)
{
    int64_t seconds = tt_json_get_i64(action, "sleep.seconds", 0);
    return seconds > 0 ? (uint64_t)(seconds < INT32_MAX ? seconds : INT32_MAX) * 1000 : 0;
}

static void finish(struct hook *hook, const struct tt_err *err)
{
    tt_free(hook->argv);
    hook->argv = NULL;
    tt_buf_fini(&hook->request);
    hook->state = HOOK_IDLE;
    hook->done(hook, err);
}

/* ---- exec ---- */

static void command_done(struct rt_call *call, const struct tt_err *err)
{
    struct tt_err local_err;
    tt_err_init(&local_err);
    if (err == NULL && call->exit_code != 0) {
        (void)TT_FAIL(&local_err, TT_EBADREQUEST, "the hook exited with code %d: %s",
                      call->exit_code, call->output);
        err = &local_err;
    }
    finish(call->ctx, err);
}

static int run_command(struct hook *hook, yyjson_val *list, struct tt_err *err)
{
    size_t index;
    size_t count;
    yyjson_val *word;
    hook->argv = tt_xcalloc(yyjson_arr_size(list), sizeof *hook->argv);
    yyjson_arr_foreach(list, index, count, word)
    {
        hook->argv[index] = yyjson_get_str(word);
    }
    hook->state = HOOK_EXEC;
    hook->call = (struct rt_call){
        .verb = RT_EXEC,
        .is_hook = true,
        .id = hook->id,
        .namespace = hook->subject.pod != NULL ? hook->subject.pod->namespace : NULL,
        .command = hook->argv,
        .command_count = yyjson_arr_size(list),
        .timeout_ms = hook->timeout_ms,
        .done = command_done,
        .ctx = hook};
    return rt_start(hook->driver, &hook->call, err);
}

/* ---- httpGet ---- */

static void http_done(struct probe *probe, bool ok, const char *message)
{
    struct hook *hook = probe->ctx;
    struct tt_err err;
    tt_err_init(&err);
    if (hook->is_canceled) {
        (void)TT_FAIL(&err, TT_ECANCELED, "the agent is stopping");
    } else if (!ok && probe_http_status(tt_str(probe->response, probe->response_size)) == 0) {
        (void)TT_FAIL(&err, TT_EUNAVAILABLE, "the hook's request failed: %s", message);
    }
    finish(hook, err.code != TT_OK ? &err : NULL);
}

static int run_http_get(struct hook *hook, yyjson_val *get, struct tt_err *err)
{
    hook->state = HOOK_HTTP_GET;
    hook->probe = (struct probe){.timeout_ms = hook->timeout_ms, .done = http_done, .ctx = hook};
    int r = probe_init_http(&hook->probe, &hook->subject, get, &hook->request, err);
    if (r == TT_OK) {
        probe_start(&hook->probe, hook->loop);
    }
    return r;
}

/* ---- sleep ---- */

static void sleep_closed(struct tt_timer *timer)
{
    struct hook *hook = TT_CONTAINER_OF(timer, struct hook, sleep_timer);
    struct tt_err err;
    tt_err_init(&err);
    if (hook->is_canceled) {
        (void)TT_FAIL(&err, TT_ECANCELED, "the agent is stopping");
    } else if (hook->is_unsupported) {
        (void)TT_FAIL(&err, TT_EBADREQUEST,
                      "cannot run handler: tcpSocket is not supported in lifecycle hooks; use "
                      "exec, httpGet or sleep");
    }
    finish(hook, err.code != TT_OK ? &err : NULL);
}

static void sleep_fired(struct tt_timer *timer)
{
    TT_CONTAINER_OF(timer, struct hook, sleep_timer)->state = HOOK_IDLE; /* too late to cancel */
    tt_timer_close(timer, sleep_closed);
}

static void run_sleep(struct hook *hook)
{
    uint64_t duration_ms = hook_sleep_ms(hook->action);
    hook->state = HOOK_SLEEP;
    hook->is_unsupported = yyjson_obj_get(hook->action, "tcpSocket") != NULL;
    tt_timer_init(&hook->sleep_timer, hook->loop, sleep_fired);
    tt_timer_start(&hook->sleep_timer,
                   duration_ms < hook->timeout_ms ? duration_ms : hook->timeout_ms, 0);
}

/* ---- start and cancel ---- */

int hook_start(struct hook *hook, struct tt_err *err)
{
    yyjson_val *command = tt_json_get(hook->action, "exec.command");
    yyjson_val *get = yyjson_obj_get(hook->action, "httpGet");
    int r = TT_OK;
    if (command != NULL) {
        r = run_command(hook, command, err);
    } else if (get != NULL) {
        r = run_http_get(hook, get, err);
    } else {
        run_sleep(hook); /* a tcpSocket handler fails after a sleep of 0 ms */
    }
    if (r != TT_OK) {
        tt_free(hook->argv);
        hook->argv = NULL;
        tt_buf_fini(&hook->request);
        hook->state = HOOK_IDLE;
    }
    return r;
}

void hook_cancel(struct hook *hook)
{
    if (hook->is_canceled || hook->state == HOOK_IDLE || hook->state == HOOK_EXEC) {
        return;
    }
    hook->is_canceled = true;
    if (hook->state == HOOK_HTTP_GET) {
        probe_cancel(&hook->probe);
    } else {
        tt_timer_close(&hook->sleep_timer, sleep_closed);
    }
}
