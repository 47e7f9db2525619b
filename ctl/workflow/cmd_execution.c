/* tuttictl workflow publish, start, stop, redrive, approve, reject and complete-task: manage
 * executions and their pending tasks. Each is a shortcut for creating or patching an object
 * (docs/guides/workflows/workflows.md). */
#include <time.h>

#include "base/clock.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/workflow/workflow.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/kinds/workflow/workflow.h"

enum { BODY_SIZE_MAX = 1 << 20, PATH_SIZE_MAX = 2048, APPROVAL_WAIT_MS = 10000, POLL_MS = 100 };

struct ctl_call ctl_call_of(const struct ctl_args *args)
{
    return (struct ctl_call){.session = args->session, .name = args->words[0]};
}

void ctl_call_path(const struct ctl_call *call, const char *plural, struct tt_buf *path)
{
    tt_buf_init(path, PATH_SIZE_MAX);
    ctl_workflow_path(call->session, tt_str_c(plural), path);
}

void ctl_call_object_path(const struct ctl_call *call, const char *plural, struct tt_buf *path)
{
    ctl_call_path(call, plural, path);
    tt_buf_char(path, '/');
    tt_uri_encode(path, tt_str_c(call->name));
}

int ctl_call_resolve(struct ctl_call *call, const char *plural, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, BODY_SIZE_MAX * 8);
    TT_AUTO_FREE char *singular = tt_xstrndup(plural, strlen(plural) - 1);
    call->name = ctl_plain_name(call->name, singular);
    struct tt_str name = tt_str_c(call->name);
    int r = ctl_workflow_name(call->session, arena, tt_str_c(plural), &name, err);
    if (name.ptr != call->name && name.len < sizeof call->resolved) {
        (void)snprintf(call->resolved, sizeof call->resolved, "%.*s", TT_STR_ARG(name));
        call->name = call->resolved;
    }
    return r;
}

void ctl_task_success_write(struct tt_buf *body, struct tt_str output)
{
    tt_buf_c(body, "[{\"op\":\"add\",\"path\":\"/status/phase\",\"value\":\"Succeeded\"},"
                   "{\"op\":\"add\",\"path\":\"/status/output\",\"value\":");
    tt_buf_str(body, output);
    tt_buf_c(body, "}]");
}

static bool is_json(const char *text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 32 << 20);
    yyjson_doc *doc = NULL;
    return tt_json_read(arena, tt_str_c(text), &doc, NULL) == TT_OK;
}

/* ---- publish ---- */

/* Creates a version of the generation that was read. The server rejects it if the state machine has
 * changed since. */
static int post_version(struct ctl_call *call, yyjson_val *machine, const char *description,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    struct tt_json_writer w;
    char name[300];
    ctl_call_path(call, "statemachineversions", &path);
    tt_buf_init(&body, BODY_SIZE_MAX);
    (void)snprintf(name, sizeof name, "%.250s.%lld", call->name,
                   (long long)tt_json_get_i64(machine, "status.latestVersion", 0) + 1);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "metadata");
    tt_json_c(&w, "name", name);
    tt_json_object_end(&w);
    tt_json_object(&w, "spec");
    tt_json_c(&w, "stateMachine", call->name);
    if (description[0] != '\0') {
        tt_json_c(&w, "description", description);
    }
    tt_json_i64(&w, "generation", tt_json_get_i64(machine, "metadata.generation", 1));
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = ctl_send_json(call->session, &request, &response, err);
    if (r == TT_OK) {
        ctl_print("statemachineversion.workflow.tutti.dev/%s created\n", name);
    }
    return r;
}

static int publish(struct ctl_call *call, const char *description, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    CTL_AUTO_RESPONSE struct ctl_response found = {.status = 0};
    ctl_call_object_path(call, "statemachines", &path);
    int r = ctl_get(call->session, tt_buf_view(&path), &found, err);
    return r == TT_OK ? post_version(call, yyjson_doc_get_root(found.doc), description, err) : r;
}

struct publish_options {
    const char *description;
};

static int run_publish(const struct ctl_args *args, struct tt_err *err)
{
    const struct publish_options *options = args->state;
    struct ctl_call call = ctl_call_of(args);
    int r = ctl_call_resolve(&call, "statemachines", err);
    return r != TT_OK ? r : publish(&call, options->description, err);
}

/* ---- start ---- */

/* Fails if the state machine does not exist, because the execution would fail immediately. Other
 * errors are ignored: a user may start executions without permission to read state machines. */
static int check_state_machine(const struct ctl_call *call, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    CTL_AUTO_RESPONSE struct ctl_response found = {.status = 0};
    ctl_call_object_path(call, "statemachines", &path);
    int r = ctl_get(call->session, tt_buf_view(&path), &found, err);
    return r == TT_ENOTFOUND ? r : TT_OK;
}

/* Writes the start of an Execution of the state machine call->name, up to its spec.stateMachine.
 * `title` is the name that the user chose, or NULL. */
static void write_names(struct tt_json_writer *w, const struct ctl_call *call, const char *title)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, BODY_SIZE_MAX);
    char prefix[64];
    (void)snprintf(prefix, sizeof prefix, "%.50s-", call->name);
    for (char *dot = prefix; (dot = strchr(dot, '.')) != NULL;) {
        *dot = '-'; /* an Execution's name has no dots */
    }
    struct tt_str name = title != NULL ? tt_workflow_object_name(arena, tt_str_c(title), TT_STR(""))
                                       : tt_str_c(prefix);
    tt_json_object(w, NULL);
    tt_json_c(w, "apiVersion", CTL_WORKFLOW_API);
    tt_json_c(w, "kind", "Execution");
    tt_json_object(w, "metadata");
    tt_json_str(w, title != NULL ? "name" : "generateName", name);
    tt_json_object_end(w);
    tt_json_object(w, "spec");
    if (title != NULL && !tt_str_eq_c(name, title)) {
        tt_json_c(w, "title", title);
    }
    tt_json_c(w, "stateMachine", call->name);
}

static int start(struct ctl_call *call, struct tt_workflow_target choice, const char *name,
                 const char *input, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf body;
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    struct tt_json_writer w;
    ctl_call_path(call, "executions", &path);
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    write_names(&w, call, name);
    if (choice.version > 0) {
        tt_json_i64(&w, "version", choice.version);
    }
    if (choice.alias.len > 0) {
        tt_json_str(&w, "alias", choice.alias);
    }
    if (!is_json(input)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--input is not valid JSON: %.80s", input);
    }
    tt_json_raw(&w, "input", tt_str_c(input));
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    const struct ctl_request request = {
        .method = "POST", .path = tt_buf_view(&path), .body = tt_buf_view(&body)};
    int r = check_state_machine(call, err);
    if (r == TT_OK) {
        r = ctl_send_json(call->session, &request, &response, err);
    }
    if (r == TT_OK) {
        struct tt_str execution_name =
            tt_json_get_str(yyjson_doc_get_root(response.doc), "metadata.name");
        ctl_print("execution.workflow.tutti.dev/%.*s created\n", TT_STR_ARG(execution_name));
    }
    return r;
}

struct start_options {
    const char *name;
    const char *input;
};

static int run_start(const struct ctl_args *args, struct tt_err *err)
{
    const struct start_options *options = args->state;
    const struct tt_str arn = TT_STR(TT_ARN_PREFIX "stateMachine:");
    struct tt_str word = tt_str_c(args->words[0]);
    const struct tt_workflow_target choice =
        tt_workflow_target(tt_str_starts(word, arn) ? tt_str_skip(word, arn.len) : word);
    TT_AUTO_FREE char *machine = tt_str_xdup(choice.title);
    struct ctl_call call = {.session = args->session, .name = machine};
    if (options->name != NULL && (options->name[0] == '\0' || strpbrk(options->name, ":/ "))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--name must not be empty or contain a colon, a slash or a space");
    }
    int r = ctl_call_resolve(&call, "statemachines", err);
    return r != TT_OK ? r : start(&call, choice, options->name, options->input, err);
}

/* ---- updating objects ---- */

int ctl_call_patch(struct ctl_call *call, const char *plural, const char *subresource,
                   struct tt_str body, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    ctl_call_object_path(call, plural, &path);
    tt_buf_c(&path, subresource);
    const struct ctl_request request = {.method = "PATCH",
                                        .path = tt_buf_view(&path),
                                        .content_type = tt_str_starts(body, TT_STR("["))
                                                            ? "application/json-patch+json"
                                                            : "application/merge-patch+json",
                                        .body = body};
    return ctl_send_json(call->session, &request, &response, err);
}

static int stop(struct ctl_call *call, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response found = {.status = 0};
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_object_path(call, "executions", &path);
    int r = ctl_get(call->session, tt_buf_view(&path), &found, err);
    yyjson_val *execution = yyjson_doc_get_root(found.doc);
    /* A redrive is pending. */
    bool is_redriving = tt_json_get_i64(execution, "spec.redrive", 0) >
                        tt_json_get_i64(execution, "status.redriveCount", 0);
    bool has_ended =
        r == TT_OK && !is_redriving && tt_json_get_str(execution, "status.completionTime").len > 0;
    if (r == TT_OK && !has_ended) {
        r = ctl_call_patch(call, "executions", "", TT_STR("{\"spec\":{\"stop\":true}}"), err);
    }
    if (r == TT_OK) {
        ctl_print("execution.workflow.tutti.dev/%s %s\n", call->name,
                  has_ended ? "already finished" : "stopped");
    }
    return r;
}

static int run_stop(const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_call call = ctl_call_of(args);
    int r = ctl_call_resolve(&call, "executions", err);
    return r != TT_OK ? r : stop(&call, err);
}

/* Sets spec.redrive to status.redriveCount + 1, so that a repeated request redrives only once. */
static int redrive(struct ctl_call *call, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response found = {.status = 0};
    TT_AUTO_BUF struct tt_buf path;
    char body[80];
    ctl_call_object_path(call, "executions", &path);
    int r = ctl_get(call->session, tt_buf_view(&path), &found, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *execution = yyjson_doc_get_root(found.doc);
    struct tt_str phase = tt_json_get_str(execution, "status.phase");
    if (tt_json_get_str(execution, "status.completionTime").len == 0 ||
        tt_str_eq_c(phase, "Succeeded")) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "%s is %.*s: only executions that ended unsuccessfully can be redriven",
                       call->name, TT_STR_ARG(phase));
    }
    (void)snprintf(body, sizeof body, "{\"spec\":{\"redrive\":%lld}}",
                   (long long)tt_json_get_i64(execution, "status.redriveCount", 0) + 1);
    r = ctl_call_patch(call, "executions", "", tt_str_c(body), err);
    if (r == TT_OK) {
        ctl_print("execution.workflow.tutti.dev/%s redriven\n", call->name);
    }
    return r;
}

static int run_redrive(const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_call call = ctl_call_of(args);
    int r = ctl_call_resolve(&call, "executions", err);
    return r != TT_OK ? r : redrive(&call, err);
}

struct result {
    const char *output; /* JSON; NULL if the task failed */
    const char *error;  /* error name; NULL if the task succeeded */
    const char *cause;  /* human-readable; may be NULL */
};

static int complete_task(struct ctl_call *call, const struct result *result, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body = {0};
    struct tt_json_writer w;
    if ((result->output == NULL) == (result->error == NULL)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "must specify exactly one of --output JSON and --error NAME");
    }
    if (result->output != NULL && !is_json(result->output)) {
        return TT_FAIL(err, TT_EBADREQUEST, "--output is not valid JSON: %.80s", result->output);
    }
    tt_buf_init(&body, BODY_SIZE_MAX);
    if (result->output != NULL) {
        ctl_task_success_write(&body, tt_str_c(result->output));
    } else {
        tt_json_begin(&w, &body);
        tt_json_object(&w, NULL);
        tt_json_object(&w, "status");
        tt_json_c(&w, "phase", "Failed");
        tt_json_c(&w, "error", result->error);
        tt_json_c(&w, "cause", result->cause);
        tt_json_object_end(&w);
        tt_json_object_end(&w);
    }
    int r = ctl_call_patch(call, "tasks", "/status", tt_buf_view(&body), err);
    if (r == TT_OK) {
        ctl_print("task.workflow.tutti.dev/%s completed\n", call->name);
    }
    return r;
}

static int run_complete_task(const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_call call = ctl_call_of(args);
    call.name = ctl_plain_name(call.name, "task");
    return complete_task(&call, args->state, err);
}

/* ---- approve, reject ---- */

/* Returns whether call->name is an execution that has not finished and that the user may read. */
static bool is_running(const struct ctl_call *call)
{
    TT_AUTO_BUF struct tt_buf path;
    CTL_AUTO_RESPONSE struct ctl_response response = {.status = 0};
    struct tt_err ignored;
    tt_err_init(&ignored);
    ctl_call_object_path(call, "executions", &path);
    if (ctl_get(call->session, tt_buf_view(&path), &response, &ignored) != TT_OK) {
        return false;
    }
    struct tt_str phase = tt_json_get_str(yyjson_doc_get_root(response.doc), "status.phase");
    return phase.len == 0 || tt_str_eq_c(phase, "Running");
}

/* Waits until the list at `path` has an Approval, if call->name is a running execution. */
static int wait_for_approval(const struct ctl_call *call, struct tt_str path, struct tt_err *err)
{
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + APPROVAL_WAIT_MS;
    while (tt_clock_ms(tt_clock_real()) < deadline_ms) {
        CTL_AUTO_RESPONSE struct ctl_response list = {.status = 0};
        int r = ctl_get(call->session, path, &list, err);
        if (r != TT_OK ||
            yyjson_arr_size(yyjson_obj_get(yyjson_doc_get_root(list.doc), "items")) > 0 ||
            !is_running(call)) {
            return r;
        }
        const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
        (void)nanosleep(&pause, NULL); /* an interruption only shortens the delay */
    }
    return TT_FAIL(err, TT_ENOTFOUND,
                   "execution %s is running but requested no approval within %d seconds (run "
                   "\"tuttictl why execution/%s\")",
                   call->name, APPROVAL_WAIT_MS / 1000, call->name);
}

/* Resolves call->name to an Approval. If an execution of that name has exactly one, uses it; if it
 * has none, the name is taken to be that of an Approval. */
static int find_approval(struct ctl_call *call, struct ctl_response *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_path(call, "approvals", &path);
    tt_buf_c(&path, "?fieldSelector=spec.execution%3D");
    tt_uri_encode(&path, tt_str_c(call->name));
    int r = wait_for_approval(call, tt_buf_view(&path), err);
    if (r == TT_OK) {
        r = ctl_get(call->session, tt_buf_view(&path), ret, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *items = yyjson_obj_get(yyjson_doc_get_root(ret->doc), "items");
    if (yyjson_arr_size(items) > 1) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s has %zu approval requests: specify one (run \"tuttictl get approvals\")",
                       call->name, yyjson_arr_size(items));
    }
    struct tt_str name = tt_json_get_str(yyjson_arr_get_first(items), "metadata.name");
    call->name = name.len > 0 ? name.ptr : call->name; /* document strings are NUL-terminated */
    return TT_OK;
}

static int decide(struct ctl_call *call, const char *decision, const char *comment,
                  struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response found = {.status = 0};
    TT_AUTO_BUF struct tt_buf body = {0};
    struct tt_json_writer w;
    int r = find_approval(call, &found, err);
    if (r != TT_OK) {
        return r;
    }
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "status");
    tt_json_c(&w, "decision", decision);
    tt_json_c(&w, "comment", comment);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    r = ctl_call_patch(call, "approvals", "/status", tt_buf_view(&body), err);
    if (r == TT_OK) {
        ctl_print("approval.workflow.tutti.dev/%s %s\n", call->name,
                  decision[0] == 'A' ? "approved" : "rejected");
    }
    return r;
}

struct decision_options {
    const char *decision;
    const char *comment;
};

static int run_decide(const struct ctl_args *args, struct tt_err *err)
{
    const struct decision_options *options = args->state;
    struct ctl_call call = ctl_call_of(args);
    call.name = ctl_plain_name(call.name, "approval");
    int r = ctl_call_resolve(&call, "executions", err);
    return r != TT_OK ? r : decide(&call, options->decision, options->comment, err);
}

static const struct ctl_option publish_options[] = {
    CTL_OPTION(struct publish_options, description, "description", 0, "TEXT",
               "Description of the version"),
    {.name = NULL},
};

static const struct ctl_option start_options[] = {
    CTL_OPTION(struct start_options, input, "input", 'i', "JSON",
               "Input of the execution (default: {})"),
    CTL_OPTION(struct start_options, name, "name", 0, "NAME",
               "Name of the execution (default: generated)"),
    {.name = NULL},
};

static const struct ctl_option decision_options[] = {
    CTL_OPTION(struct decision_options, comment, "comment", 'm', "TEXT", "Reason for the decision"),
    {.name = NULL},
};

static const struct ctl_option complete_task_options[] = {
    CTL_OPTION(struct result, output, "output", 0, "JSON", "Complete the task with this output"),
    CTL_OPTION(struct result, error, "error", 0, "NAME",
               "Fail the task with this error name, which Retry and Catch match"),
    CTL_OPTION(struct result, cause, "cause", 0, "TEXT", "Human-readable cause of the failure"),
    {.name = NULL},
};

const struct ctl_command ctl_execution_commands[] = {
    {
        .name = "workflow publish",
        .usage = "STATE-MACHINE [--description TEXT]",
        .summary = "Publish a new version of a state machine.",
        .help = "Examples:\n"
                "  tuttictl workflow publish order --description 'ships by air'",
        .options = publish_options,
        .state = CTL_STATE(struct publish_options, .description = ""),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_publish,
    },
    {
        .name = "workflow start",
        .usage = "STATE-MACHINE[:VERSION|:ALIAS] [OPTIONS]",
        .summary = "Start an execution of a state machine.",
        .help = "Examples:\n"
                "  tuttictl workflow start order --input '{\"total\": 40}'\n"
                "  tuttictl workflow start order:3",
        .options = start_options,
        .state = CTL_STATE(struct start_options, .input = "{}"),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_start,
    },
    {
        .name = "workflow stop",
        .usage = "EXECUTION",
        .summary = "Stop an execution and mark it as Aborted.",
        .help = "Examples:\n"
                "  tuttictl workflow stop order-x7k2p",
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_stop,
    },
    {
        .name = "workflow redrive",
        .usage = "EXECUTION",
        .summary = "Restart a failed execution from the state that failed.",
        .help = "Examples:\n"
                "  tuttictl workflow redrive order-x7k2p",
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_redrive,
    },
    {
        .name = "workflow approve",
        .usage = "APPROVAL|EXECUTION [-m TEXT]",
        .summary = "Approve a pending approval request.",
        .help = "Use \"tuttictl get approvals\" to list the requests. If a running execution has\n"
                "no request yet, the command waits up to 10 seconds for one.\n\n"
                "Examples:\n"
                "  tuttictl workflow approve order-x7k2p -m 'a good customer'",
        .options = decision_options,
        .state = CTL_STATE(struct decision_options, .decision = "Approved"),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_decide,
    },
    {
        .name = "workflow reject",
        .usage = "APPROVAL|EXECUTION [-m TEXT]",
        .summary = "Reject a pending approval request.",
        .help = "Examples:\n"
                "  tuttictl workflow reject order-x7k2p -m 'never paid'",
        .options = decision_options,
        .state = CTL_STATE(struct decision_options, .decision = "Rejected"),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_decide,
    },
    {
        .name = "workflow complete-task",
        .alias = "workflow answer",
        .usage = "TASK --output JSON | --error NAME",
        .summary = "Report the success or failure of a task.",
        .help =
            "Use \"tuttictl get tasks\" to list the pending tasks.\n\n"
            "Examples:\n"
            "  tuttictl workflow complete-task order-x7k2p-0a1b2c3d-1 --output '{\"paid\": 40}'\n"
            "  tuttictl workflow complete-task order-x7k2p-0a1b2c3d-1 --error Declined",
        .options = complete_task_options,
        .state = CTL_ZERO_STATE(struct result),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_complete_task,
    },
    {.name = NULL},
};
