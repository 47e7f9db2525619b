/* tuttictl workflow worker: runs a command for each task of a resource, one task at a time.
 *
 * 1. List the tasks. If none is available, watch until one is.
 * 2. Claim a task by patching its status at the resourceVersion that was read, so that only one
 *    worker gets it.
 * 3. Run the command with the task's input on standard input, and collect its standard output.
 * 4. Report the result, retrying until a server accepts it.
 *
 * A task that a worker of the same name claimed but did not complete is run again. The command
 * receives the task's name to use as an idempotency key. Transient errors are retried, and any
 * other error ends the worker. */
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/json.h"
#include "ctl/common/output.h"
#include "ctl/common/watch.h"
#include "ctl/workflow/workflow.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/object/selector.h"

enum {
    BODY_SIZE_MAX = 1 << 20,
    OUTPUT_SIZE_MAX = 300 << 10, /* executions accept 256 KiB */
    RETRY_MS = 500,              /* delay before a retry */
    WATCH_MS = 60 * 1000,
    NAME_SIZE = 300,
    ERROR_SIZE_MAX = 80,
    HEARTBEAT_S_DEFAULT = 10,
};

struct worker {
    struct ctl_call call; /* call.name is the current task */
    struct tt_str uid;    /* of the current task */
    const char *resource; /* the resource whose tasks are run */
    char *const *program; /* NULL-terminated argv */
    const char *name;     /* worker name */
    uint64_t heartbeat_s; /* heartbeat interval */
    uint64_t remaining;   /* number of tasks left to run */
};

static void sleep_ms(long ms)
{
    const struct timespec pause = {.tv_nsec = ms * 1000000};
    (void)nanosleep(&pause, NULL); /* an interruption only shortens the delay */
}

/* Sleeps and returns TT_OK if the error is transient, so that the caller retries. Returns other
 * errors unchanged. */
static int retry_if_transient(int r, const struct tt_err *err)
{
    if (!tt_err_retryable(r) && r != TT_EEXPIRED) {
        return r;
    }
    if (r != TT_EEXPIRED && r != TT_ETIMEOUT && r != TT_ECLOSED) {
        ctl_print_to(stderr, "%s; retrying\n", tt_err_cause(err));
    }
    sleep_ms(RETRY_MS);
    return TT_OK;
}

/* Applies a nonempty merge patch or JSON patch to the status of the claimed task. Returns
 * TT_ENOTFOUND also if another task has its name, which is possible after a restore. */
static int patch_task(struct worker *worker, struct tt_str patch, struct tt_err *err)
{
    bool is_merge = !tt_str_starts(patch, TT_STR("["));
    struct tt_json_writer w;
    TT_AUTO_BUF struct tt_buf body;
    tt_buf_init(&body, patch.len + BODY_SIZE_MAX);
    tt_buf_c(&body, is_merge ? "{\"metadata\":{\"uid\":"
                             : "[{\"op\":\"add\",\"path\":\"/metadata/uid\",\"value\":");
    tt_json_begin(&w, &body);
    tt_json_str(&w, NULL, worker->uid);
    tt_buf_c(&body, "},");
    tt_buf_str(&body, tt_str_skip(patch, 1));
    int r = ctl_call_patch(&worker->call, "tasks", "/status", tt_buf_view(&body), err);
    return r == TT_ECONFLICT && strstr(tt_err_cause(err), "UID in precondition") != NULL
               ? TT_ENOTFOUND
               : r;
}

/* ---- running the command ---- */

/* Returns a temporary file that contains `text` and is positioned at its start, or NULL. */
static FILE *file_with(struct tt_str text)
{
    FILE *file = tmpfile();
    if (file != NULL && (fwrite(text.ptr, 1, text.len, file) != text.len || fflush(file) != 0 ||
                         lseek(fileno(file), 0, SEEK_SET) != 0)) {
        (void)fclose(file); /* the file is discarded */
        file = NULL;
    }
    return file;
}

/* Starts the command with this process's environment, preceded by TUTTI_TASK. */
static int spawn(const struct worker *worker, int in, int out, pid_t *ret, struct tt_err *err)
{
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    size_t count = 0;
    char key[NAME_SIZE];
    while (environ[count] != NULL) {
        count++;
    }
    TT_AUTO_FREE char **environment = tt_xcalloc(count + 2, sizeof *environment);
    (void)snprintf(key, sizeof key, "TUTTI_TASK=%s", worker->call.name);
    environment[0] = key;
    memcpy(environment + 1, environ, count * sizeof *environment);
    (void)sigemptyset(&none); /* cannot fail */
    int r = posix_spawn_file_actions_init(&files);
    r = r == 0 ? posix_spawnattr_init(&attributes) : r;
    if (r != 0) {
        return TT_FAIL_ERRNO(err, r, "run %s", worker->program[0]);
    }
    r = posix_spawn_file_actions_adddup2(&files, in, STDIN_FILENO);
    r = r == 0 ? posix_spawn_file_actions_adddup2(&files, out, STDOUT_FILENO) : r;
    r = r == 0 ? posix_spawnattr_setsigmask(&attributes, &none) : r;
    r = r == 0 ? posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK) : r;
    r = r == 0 ? posix_spawnp(ret, worker->program[0], &files, &attributes, worker->program,
                              environment)
               : r;
    (void)posix_spawnattr_destroy(&attributes);     /* cannot fail */
    (void)posix_spawn_file_actions_destroy(&files); /* cannot fail */
    return r == 0 ? TT_OK : TT_FAIL_ERRNO(err, r, "run %s", worker->program[0]);
}

/* Sends a heartbeat. Returns false if the task no longer exists. */
static bool send_heartbeat(struct worker *worker)
{
    char now[TT_TIME_TEXT_SIZE], body[100];
    struct tt_err err;
    tt_err_init(&err);
    (void)tt_time_format(tt_clock_wall_ms(tt_clock_real()), now);
    (void)snprintf(body, sizeof body, "{\"status\":{\"heartbeatTime\":\"%s\"}}", now);
    return patch_task(worker, tt_str_c(body), &err) != TT_ENOTFOUND;
}

/* Waits for the command to exit while sending heartbeats. SIGCHLD is blocked, so that sigtimedwait
 * can receive it. */
static int wait_for_exit(struct worker *worker, pid_t pid, int *ret_status, struct tt_err *err)
{
    const struct timespec pause = {.tv_sec = (time_t)worker->heartbeat_s};
    sigset_t signals;
    pid_t ended = 0;
    (void)sigemptyset(&signals);        /* cannot fail */
    (void)sigaddset(&signals, SIGCHLD); /* cannot fail */
    while ((ended = waitpid(pid, ret_status, WNOHANG)) == 0) {
        if (sigtimedwait(&signals, NULL, &pause) < 0 && errno == EAGAIN &&
            !send_heartbeat(worker)) {
            (void)kill(pid, SIGTERM); /* the PID stays valid until the child is reaped */
        }
    }
    return ended == pid ? TT_OK : TT_FAIL_ERRNO(err, errno, "wait for %s", worker->program[0]);
}

static int run_program(struct worker *worker, struct tt_str input, struct tt_buf *ret_output,
                       int *ret_status, struct tt_err *err)
{
    FILE *in = file_with(input), *out = file_with(TT_STR(""));
    pid_t pid = 0;
    int r = in != NULL && out != NULL ? spawn(worker, fileno(in), fileno(out), &pid, err)
                                      : TT_FAIL_ERRNO(err, errno, "create a temporary file");
    if (r == TT_OK) {
        r = wait_for_exit(worker, pid, ret_status, err);
    }
    if (r == TT_OK) {
        char chunk[4096];
        rewind(out);
        for (size_t size; (size = fread(chunk, 1, sizeof chunk, out)) > 0;) {
            tt_buf_append(ret_output, chunk, size);
        }
    }
    if (in != NULL) {
        (void)fclose(in); /* only read */
    }
    if (out != NULL) {
        (void)fclose(out); /* only read */
    }
    return r;
}

/* ---- reporting the result ---- */

/* Writes the patch for a successful task. The output is JSON if it parses, and a string
 * otherwise. */
static void write_success(struct tt_buf *body, struct tt_str text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 32 << 20);
    TT_AUTO_BUF struct tt_buf quoted;
    struct tt_json_writer w;
    yyjson_doc *doc = NULL;
    tt_buf_init(&quoted, 2 * BODY_SIZE_MAX);
    if (text.len == 0 || tt_json_read(arena, text, &doc, NULL) != TT_OK) {
        tt_json_begin(&w, &quoted);
        tt_json_str(&w, NULL, text);
        text = tt_buf_view(&quoted);
    }
    ctl_task_success_write(body, text);
    body->failed |= quoted.failed;
}

/* Splits text such as "Declined: no funds" into the error name and the cause. */
static void write_error(struct tt_json_writer *w, struct tt_str text)
{
    ptrdiff_t colon = tt_str_find(text, ':');
    struct tt_str name = tt_str_head(text, colon > 0 ? (size_t)colon : 0);
    bool is_name = name.len > 0 && name.len <= ERROR_SIZE_MAX && tt_str_find(name, ' ') < 0;
    tt_json_str(w, "error", is_name ? name : TT_STR("States.TaskFailed"));
    tt_json_str(w, "cause", is_name ? tt_str_trim(tt_str_skip(text, name.len + 1)) : text);
}

/* Reports the task's result. For .waitForTaskToken, a successful command has only started the task,
 * and the holder of the token completes it. */
static int report_result(struct worker *worker, bool is_success, struct tt_str text,
                         struct tt_err *err)
{
    bool is_started =
        is_success && tt_str_ends(tt_str_c(worker->resource), TT_STR(".waitForTaskToken"));
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, 2 * BODY_SIZE_MAX);
    if (is_started) {
        tt_buf_c(&body, "{\"status\":{\"worker\":null}}"); /* so that it is not run again */
    } else if (is_success) {
        write_success(&body, text);
    } else {
        tt_json_begin(&w, &body);
        tt_json_object(&w, NULL);
        tt_json_object(&w, "status");
        tt_json_c(&w, "phase", "Failed");
        write_error(&w, text);
        tt_json_object_end(&w);
        tt_json_object_end(&w);
    }
    int r = tt_buf_ok(&body) ? TT_EUNAVAILABLE
                             : TT_FAIL(err, TT_ETOOLARGE, "the command's output is too large");
    while (tt_err_retryable(r)) { /* the result must not be lost */
        tt_err_init(err);
        r = patch_task(worker, tt_buf_view(&body), err);
        if (tt_err_retryable(r)) {
            sleep_ms(RETRY_MS);
        }
    }
    if (r != TT_OK && r != TT_ENOTFOUND) {
        return r;
    }
    ctl_print("%s: %s\n", worker->call.name,
              r != TT_OK   ? "the task no longer exists"
              : is_started ? "started"
              : is_success ? "succeeded"
                           : "failed");
    return TT_OK;
}

/* ---- tasks ---- */

static int claim_task(struct worker *worker, yyjson_val *task, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf body;
    struct tt_json_writer w;
    tt_buf_init(&body, BODY_SIZE_MAX);
    tt_json_begin(&w, &body);
    tt_json_object(&w, NULL);
    tt_json_object(&w, "metadata");
    tt_json_str(&w, "uid", worker->uid);
    tt_json_str(&w, "resourceVersion", tt_json_get_str(task, "metadata.resourceVersion"));
    tt_json_object_end(&w);
    tt_json_object(&w, "status");
    tt_json_c(&w, "phase", "Running");
    tt_json_c(&w, "worker", worker->name);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    return ctl_call_patch(&worker->call, "tasks", "/status", tt_buf_view(&body), err);
}

/* Releases a task whose command could not start, so that another worker can claim it. Returns
 * `r`. */
static int release_task(struct worker *worker, int r)
{
    struct tt_err other;
    tt_err_init(&other);
    /* The first error is the one to report. */
    TT_IGNORE(patch_task(worker, TT_STR("{\"status\":{\"phase\":null,\"worker\":null}}"), &other));
    return r;
}

static int run_task(struct worker *worker, yyjson_val *task, struct tt_err *err)
{
    char ended[40];
    TT_AUTO_BUF struct tt_buf input;
    TT_AUTO_BUF struct tt_buf output;
    int status = 0;
    tt_buf_init(&input, BODY_SIZE_MAX);
    tt_buf_init(&output, OUTPUT_SIZE_MAX);
    tt_buf_c(&output, "");
    worker->call.name = tt_json_get_str(task, "metadata.name").ptr; /* NUL-terminated */
    worker->uid = tt_json_get_str(task, "metadata.uid");
    int r = claim_task(worker, task, err);
    if (r == TT_ECONFLICT || r == TT_ENOTFOUND) {
        return TT_OK; /* claimed by another worker, or deleted */
    }
    tt_json_write(&input, tt_json_get(task, "spec.input"));
    tt_buf_char(&input, '\n');
    if (r != TT_OK) {
        return r;
    }
    r = run_program(worker, tt_buf_view(&input), &output, &status, err);
    if (r != TT_OK) {
        return release_task(worker, r);
    }
    bool has_exited = WIFEXITED(status), fits = tt_buf_ok(&output);
    struct tt_str text = fits ? tt_str_trim(tt_buf_view(&output))
                              : TT_STR("States.DataLimitExceeded: the output exceeds 300 KiB");
    bool is_success = fits && has_exited && WEXITSTATUS(status) == 0;
    if (!is_success && text.len == 0) {
        (void)snprintf(ended, sizeof ended, has_exited ? "exit status %d" : "signal %d",
                       has_exited ? WEXITSTATUS(status) : WTERMSIG(status));
        text = tt_str_c(ended);
    }
    worker->remaining--;
    r = report_result(worker, is_success, text, err);
    if (r == TT_ETOOLARGE || r == TT_EBADREQUEST || r == TT_EINVALID) {
        /* Fail the task; otherwise it would stay pending and end every worker that claims it. */
        text = TT_STR("States.TaskFailed: the cluster rejected the command's output");
        r = report_result(worker, false, text, err);
    }
    return r;
}

/* Returns the first task that is unclaimed, or that a worker with this name left unfinished. */
static yyjson_val *find_task(const struct worker *worker, yyjson_val *list)
{
    size_t i, count;
    yyjson_val *task;
    yyjson_arr_foreach(yyjson_obj_get(list, "items"), i, count, task)
    {
        struct tt_str phase = tt_json_get_str(task, "status.phase");
        if (phase.len == 0 || (tt_str_eq_c(phase, "Running") &&
                               tt_str_eq_c(tt_json_get_str(task, "status.worker"), worker->name))) {
            return task;
        }
    }
    return NULL;
}

static bool is_irrelevant(void *ctx, const struct ctl_event *event)
{
    (void)ctx;
    return tt_str_eq_c(event->type, "BOOKMARK") || tt_str_eq_c(event->type, "DELETED") ||
           tt_json_get_str(event->object, "status.phase").len > 0;
}

static int run_next_task(struct worker *worker, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response found = {.status = 0};
    TT_AUTO_BUF struct tt_buf path;
    ctl_call_path(&worker->call, "tasks", &path);
    TT_AUTO_FREE char *resource = tt_field_selector_escape(tt_str_c(worker->resource));
    tt_buf_c(&path, "?fieldSelector=spec.resource%3D");
    tt_uri_encode(&path, tt_str_c(resource));
    int r = ctl_get(worker->call.session, tt_buf_view(&path), &found, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *list = yyjson_doc_get_root(found.doc), *task = find_task(worker, list);
    tt_buf_char(&path, '&');
    const struct ctl_watch watch = {.path = tt_buf_view(&path),
                                    .resource_version =
                                        tt_json_get_str(list, "metadata.resourceVersion"),
                                    .timeout_ms = WATCH_MS,
                                    .each = is_irrelevant};
    return task != NULL ? run_task(worker, task, err)
                        : ctl_watch(worker->call.session, &watch, err);
}

static int work(struct worker *worker, struct tt_err *err)
{
    int r = TT_OK;
    while (r == TT_OK && worker->remaining > 0) {
        tt_err_init(err);
        r = run_next_task(worker, err);
        r = r != TT_OK ? retry_if_transient(r, err) : r;
    }
    return r;
}

static int prepare_worker(const struct ctl_args *args, struct tt_err *err)
{
    struct worker *worker = args->state;
    int own = 0; /* arguments before "--" */
    while (own < args->argc && strcmp(args->argv[own], "--") != 0) {
        own++;
    }
    int program_count = args->argc - own - 1;
    if (program_count < 1 || args->word_count != (size_t)program_count + 1) {
        return TT_FAIL(err, TT_EBADREQUEST, "expected one RESOURCE, then -- and a COMMAND");
    }
    if (worker->heartbeat_s == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "--heartbeat must be at least 1");
    }
    worker->resource = args->words[0];
    worker->program = args->argv + own + 1;
    /* Block SIGCHLD before the session starts its thread, which inherits the mask. These calls
 * cannot fail with valid arguments. */
    sigset_t signals;
    (void)sigemptyset(&signals);
    (void)sigaddset(&signals, SIGCHLD);
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    return TT_OK;
}

static int run_worker(const struct ctl_args *args, struct tt_err *err)
{
    struct worker *worker = args->state;
    char name[NAME_SIZE], host[HOST_NAME_MAX + 1] = "";
    if (worker->name == NULL) {
        (void)gethostname(host, sizeof host - 1); /* on failure, the host name stays empty */
        (void)snprintf(name, sizeof name, "%s.%d", host, (int)getpid());
        worker->name = name;
    }
    worker->call.session = args->session;
    return work(worker, err);
}

static const struct ctl_option worker_options[] = {
    CTL_OPTION(struct worker, name, "name", 0, "NAME",
               "Worker name; unfinished tasks of a worker with this name run again (default: "
               "HOSTNAME.PID)"),
    CTL_OPTION(struct worker, remaining, "count", 0, "COUNT",
               "Exit after this many tasks (default: unlimited)"),
    CTL_OPTION(struct worker, heartbeat_s, "heartbeat", 0, "SECONDS",
               "Interval between task heartbeats (default: 10)"),
    {.name = NULL},
};

const struct ctl_command ctl_worker_commands[] = {
    {
        .name = "workflow worker",
        .alias = "workflow work",
        .usage = "RESOURCE [OPTIONS] -- COMMAND [ARG…]",
        .summary = "Run a command for each task of a resource.",
        .help = "The command receives the task's input as JSON on standard input and the task's\n"
                "name in TUTTI_TASK. Its standard output becomes the task's output. On failure,\n"
                "the command prints the error name, a colon and the cause.\n\n"
                "Examples:\n"
                "  tuttictl workflow worker payment -- ./charge --currency EUR",
        .options = worker_options,
        .state =
            CTL_STATE(struct worker, .remaining = UINT64_MAX, .heartbeat_s = HEARTBEAT_S_DEFAULT),
        .args_min = 2,
        .args_max = CTL_WORDS_MAX,
        .needs_session = true,
        .prepare = prepare_worker,
        .run = run_worker,
    },
    {.name = NULL},
};
