/* The server's side of a guarded process (see guard.h for the guard):
 *
 *   RUNNING ──the guard exits──▶ CLOSING ──all handles closed──▶ done
 *
 * When the guard exits, the whole process group has exited and its output is in the pipes, which
 * are drained immediately. Waiting for EOF instead would block on daemons that keep them open.
 *
 * The guard is started with posix_spawn. uv_spawn forks, which copies the server's page tables and
 * stalls all of its threads for a time that grows with its memory. */
#include "reconciler/provider/process.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/file.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/sm.h"
#include "reconciler/provider/guard.h"
#include "reconciler/provider/sandbox.h"

enum {
    READ_SIZE = 16 << 10,
    DRAIN_READS_MAX = 64, /* more than a pipe's capacity */
    NUMBER_SIZE = 24,
    GUARD_ARGS = 9, /* arguments before the executable's */
    OWN_ENV = 4,
};
enum state { RUNNING, CLOSING };
enum pipe_index { PIPE_IN, PIPE_OUT, PIPE_LOG, PIPE_REPORT, PIPES };

struct tt_process_runner {
    struct tt_loop *loop;             /* borrowed */
    char *dir;                        /* owned copy */
    const struct tt_sandbox *sandbox; /* borrowed; may be NULL */
    size_t calls_max;
    size_t call_count; /* running calls */
};

struct tt_process_call {
    struct tt_sm sm;                  /* enum state */
    struct tt_process_runner *runner; /* borrowed */
    char *dir;                        /* owned; the process's directory */
    pid_t guard;                      /* valid in RUNNING */
    uv_signal_t child_signal;         /* closed in CLOSING */
    uv_pipe_t pipes[PIPES];           /* closed in CLOSING */
    size_t handle_count;              /* open handles */
    uv_write_t write;
    struct tt_buf texts[PIPES]; /* data read from PIPE_OUT, PIPE_LOG, PIPE_REPORT */
    bool is_truncated[PIPES];   /* the beginning was dropped */
    size_t output_size_max;     /* for PIPE_OUT and PIPE_LOG */
    bool is_cancelled;          /* SIGTERM was sent, possibly before the guard was ready */
    struct tt_err err;          /* why the guard could not be started */
    void (*on_output)(void *ctx, struct tt_str out); /* may be NULL */
    void (*done)(void *ctx, const struct tt_process_end *end);
    void *ctx;
};

static bool is_sane(const struct tt_sm *sm, uint32_t state)
{
    const struct tt_process_call *call = TT_CONTAINER_OF(sm, const struct tt_process_call, sm);
    return call->dir != NULL && (state == CLOSING || call->handle_count > 0);
}
static const struct tt_sm_state states[] = {
    [RUNNING] = {"running", TT_SM_BIT(CLOSING), false},
    [CLOSING] = {"closing", 0, true},
};
static const struct tt_sm_def machine = {"process", states, 2, is_sane};

struct tt_process_runner *tt_process_runner_new(struct tt_loop *loop,
                                                const struct tt_process_config *config)
{
    struct tt_process_runner *runner = TT_NEW(struct tt_process_runner);
    runner->loop = loop;
    runner->dir = tt_xstrdup(config->dir);
    runner->sandbox = config->sandbox;
    runner->calls_max = config->calls_max;
    return runner;
}

void tt_process_runner_close(struct tt_process_runner *runner)
{
    if (runner == NULL) {
        return;
    }
    TT_ASSERT(runner->call_count == 0);
    tt_free(runner->dir);
    tt_free(runner);
}

/* ---- completion ---- */

static void call_free(struct tt_process_call *call)
{
    for (size_t i = 0; i < PIPES; i++) {
        tt_buf_fini(&call->texts[i]);
    }
    tt_free(call->dir);
    tt_free(call);
}

/* Returns the last output_size_max bytes of a pipe's data. */
static struct tt_str tail_of(struct tt_process_call *call, enum pipe_index which)
{
    struct tt_str text = tt_buf_view(&call->texts[which]);
    size_t over = text.len > call->output_size_max ? text.len - call->output_size_max : 0;
    call->is_truncated[which] = call->is_truncated[which] || over > 0;
    return tt_str_skip(text, over);
}

static int report_to_error(const struct tt_process_call *call, const struct guard_report *report,
                           struct tt_err *err)
{
    switch (report->outcome) {
    case GUARD_EXITED:
        return TT_OK;
    case GUARD_SIGNALLED:
        return TT_FAIL(err, TT_ETIMEOUT, "the program was killed by signal %d", report->value);
    case GUARD_TIMED_OUT:
        return TT_FAIL(err, TT_ETIMEOUT, "the program timed out");
    case GUARD_CANCELLED:
        return TT_FAIL(err, TT_ETIMEOUT, "the program was cancelled");
    case GUARD_NO_SPACE:
        return TT_FAIL(err, TT_ETIMEOUT,
                       "the program was killed because its working directory took too much space");
    case GUARD_NOT_STARTED:
        return TT_FAIL_ERRNO(err, report->value, "the program cannot be started");
    case GUARD_NO_PROC:
        return TT_FAIL_ERRNO(err, report->value, "the program cannot be supervised: open /proc");
    case GUARD_NOT_CONFINED:
        return TT_FAIL(err, TT_EFORBIDDEN, "the program cannot be sandboxed");
    default:
        break; /* the guard wrote no report */
    }
    if (call->err.code != TT_OK) {
        return TT_FAIL(err, call->err.code, "%s", tt_err_cause(&call->err));
    }
    return TT_FAIL(err, TT_ETIMEOUT, "%s",
                   call->is_cancelled ? "the program was cancelled"
                                      : "the program's guard was killed");
}

static void complete(struct tt_process_call *call)
{
    struct guard_report report = {.outcome = 0};
    struct tt_err err;
    struct tt_str bytes = tt_buf_view(&call->texts[PIPE_REPORT]);
    tt_err_init(&err);
    if (bytes.len >= sizeof report) {
        memcpy(&report, bytes.ptr, sizeof report); /* only the first report counts */
    }
    struct tt_process_end end = {.code = report_to_error(call, &report, &err),
                                 .exit_status = report.value,
                                 .out = tail_of(call, PIPE_OUT),
                                 .log = tail_of(call, PIPE_LOG),
                                 .message = tt_err_cause(&err),
                                 .cpu_us = report.cpu_us};
    end.is_out_truncated = call->is_truncated[PIPE_OUT];
    struct tt_err removal;
    tt_err_init(&removal);
    if (tt_dir_remove_tree(call->dir, &removal) != TT_OK) { /* in case the guard was killed */
        TT_LOG(TT_LOG_WARN, "provider", "cannot remove a working directory; remove it manually",
               TT_F_C("path", call->dir), TT_F_ERR(&removal));
    }
    call->runner->call_count--;
    call->done(call->ctx, &end);
    tt_sm_fini(&call->sm);
    call_free(call);
}

static void closed(uv_handle_t *handle)
{
    struct tt_process_call *call = handle->data;
    if (--call->handle_count == 0) {
        complete(call);
    }
}

static void close_all(struct tt_process_call *call)
{
    tt_sm_move(&call->sm, CLOSING);
    uv_close((uv_handle_t *)&call->child_signal, closed);
    for (size_t i = 0; i < PIPES; i++) {
        if (!uv_is_closing((uv_handle_t *)&call->pipes[i])) {
            uv_close((uv_handle_t *)&call->pipes[i], closed);
        }
    }
}

/* ---- output ---- */

static void keep_output(struct tt_process_call *call, enum pipe_index which, size_t size)
{
    struct tt_buf *text = &call->texts[which];
    text->len += size;
    if (text->len > 2 * call->output_size_max + READ_SIZE) { /* rarely, because it moves the data */
        tt_buf_consume(text, text->len - call->output_size_max);
        call->is_truncated[which] = true;
    }
}

static void alloc_buffer(uv_handle_t *handle, size_t suggested, uv_buf_t *ret)
{
    struct tt_process_call *call = handle->data;
    (void)suggested;
    char *at = tt_buf_reserve(&call->texts[(uv_pipe_t *)handle - call->pipes], READ_SIZE);
    TT_ASSERT(at != NULL); /* keep_output() leaves enough space */
    *ret = uv_buf_init(at, READ_SIZE);
}

static void received(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct tt_process_call *call = stream->data;
    enum pipe_index which = (enum pipe_index)((uv_pipe_t *)stream - call->pipes);
    (void)buf;
    if (size > 0) {
        keep_output(call, which, (size_t)size);
        if (which == PIPE_OUT && call->on_output != NULL) {
            call->on_output(call->ctx, tt_buf_view(&call->texts[which]));
        }
    } else if (size < 0) {
        (void)uv_read_stop(stream); /* EOF; wait for the guard to exit */
    }
}

static void drain(struct tt_process_call *call, enum pipe_index which)
{
    uv_os_fd_t fd;
    if (uv_fileno((uv_handle_t *)&call->pipes[which], &fd) != 0) {
        return; /* it was never opened */
    }
    for (int i = 0; i < DRAIN_READS_MAX; i++) {
        char *at = tt_buf_reserve(&call->texts[which], READ_SIZE);
        TT_ASSERT(at != NULL);
        ssize_t size = read(fd, at, READ_SIZE);
        if (size <= 0) {
            return; /* empty or closed */
        }
        keep_output(call, which, (size_t)size);
    }
}

static void on_child_signal(uv_signal_t *handle, int signal)
{
    struct tt_process_call *call = handle->data;
    (void)signal;
    if (waitpid(call->guard, NULL, WNOHANG) == 0) { /* the report has the exit status */
        return;
    }
    drain(call, PIPE_OUT);
    drain(call, PIPE_LOG);
    drain(call, PIPE_REPORT);
    close_all(call);
}

/* ---- input ---- */

static void close_input(struct tt_process_call *call)
{
    if (!uv_is_closing((uv_handle_t *)&call->pipes[PIPE_IN])) {
        uv_close((uv_handle_t *)&call->pipes[PIPE_IN], closed);
    }
}

/* Ignores the write's status, because a process need not read its input. */
static void input_sent(uv_write_t *write, int status)
{
    (void)status;
    close_input(write->data);
}

static void send_input(struct tt_process_call *call, struct tt_str input)
{
    uv_buf_t buf = uv_buf_init(NULL, (unsigned)input.len);
    memcpy(&buf.base, &input.ptr, sizeof buf.base); /* libuv does not modify it */
    call->write.data = call;
    if (input.len == 0 ||
        uv_write(&call->write, (uv_stream_t *)&call->pipes[PIPE_IN], &buf, 1, input_sent) != 0) {
        close_input(call);
    }
}

/* ---- starting ---- */

static int create_dir(struct tt_process_call *call, const struct tt_process_request *request,
                      struct tt_err *err)
{
    char *dir = tt_xasprintf("%s/tutti-program-XXXXXX", call->runner->dir);
    if (mkdtemp(dir) == NULL) {
        int code = errno;
        tt_free(dir);
        return TT_FAIL_ERRNO(err, code, "create a directory in %s", call->runner->dir);
    }
    call->dir = dir;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < request->file_count; i++) {
        const struct tt_process_file *file = &request->files[i];
        TT_ASSERT(strchr(file->name, '/') == NULL && file->name[0] != '.');
        char *path = tt_xasprintf("%s/%s", dir, file->name);
        r = tt_file_write_atomic(path, file->content, S_IRUSR | S_IWUSR, err);
        tt_free(path);
    }
    if (r != TT_OK) {
        TT_IGNORE(tt_dir_remove_tree(dir, NULL)); /* the earlier error is reported */
    }
    return r;
}

static size_t count_strings(const char *const *args)
{
    size_t count = 0;
    while (args != NULL && args[count] != NULL) {
        count++;
    }
    return count;
}

/* Copies the string pointers into a non-const array, as posix_spawn requires. It does not modify
 * the strings. */
static void copy_strings(char **to, const char *const *args, size_t count)
{
    if (count > 0) {
        memcpy(to, args, count * sizeof *to);
    }
    to[count] = NULL;
}

/* Opens a real pipe, because a process cannot open /dev/stderr if that is one of libuv's socket
 * pairs. */
static int open_pipe(struct tt_process_call *call, enum pipe_index which, uv_file *ret_child_fd)
{
    uv_file ends[2];
    bool is_input = which == PIPE_IN;
    int r = uv_pipe(ends, is_input ? 0 : UV_NONBLOCK_PIPE, is_input ? UV_NONBLOCK_PIPE : 0);
    if (r != 0) {
        return r;
    }
    *ret_child_fd = ends[is_input ? 0 : 1];
    r = uv_pipe_open(&call->pipes[which], ends[is_input ? 1 : 0]);
    TT_ASSERT(r == 0); /* cannot fail for a new pipe */
    return 0;
}

/* Starts the guard in a new session, with default signal handling. Returns a libuv error code. */
static int spawn_with(struct tt_process_call *call, const uv_file fds[PIPES], char **args,
                      char **env)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t none, all;
    (void)sigemptyset(&none); /* these cannot fail in glibc */
    (void)sigfillset(&all);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigmask(&attributes, &none);
    (void)posix_spawnattr_setsigdefault(&attributes, &all);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF |
                                                    POSIX_SPAWN_SETSID);
    (void)posix_spawn_file_actions_init(&actions);
    int code = posix_spawn_file_actions_addchdir_np(&actions, call->dir);
    for (int i = 0; code == 0 && i < PIPES; i++) {
        code = posix_spawn_file_actions_adddup2(&actions, fds[i], i);
    }
    if (code == 0) {
        code = posix_spawn(&call->guard, "/proc/self/exe", &actions, &attributes, args, env);
    }
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)posix_spawnattr_destroy(&attributes);
    return uv_translate_sys_error(code);
}

static int spawn_guard(struct tt_process_call *call, char **args, char **env)
{
    uv_file fds[PIPES];
    size_t opened = 0;
    int r = uv_signal_start(&call->child_signal, on_child_signal, SIGCHLD);
    while (r == 0 && opened < PIPES) {
        r = open_pipe(call, (enum pipe_index)opened, &fds[opened]);
        opened += r == 0;
    }
    if (r == 0) {
        r = spawn_with(call, fds, args, env);
    }
    for (size_t i = 0; i < opened; i++) {
        (void)close(fds[i]); /* the guard has its own copies */
    }
    return r;
}

/* Writes a request's sandbox rules to `rules`, which the caller frees. Returns their number. */
static size_t write_rules(const struct tt_process_runner *runner,
                          const struct tt_process_request *request, char **rules)
{
    const struct tt_sandbox *sandbox = runner->sandbox;
    size_t count = 0;
    if (sandbox == NULL) {
        return 0;
    }
    const struct {
        enum sandbox_rule kind;
        const char *path; /* NULL: no rule */
    } own[] = {{SANDBOX_BEST_EFFORT, sandbox->is_best_effort ? "" : NULL},
               {SANDBOX_HIDE, runner->dir},
               {SANDBOX_READ, request->argv[0]},
               {SANDBOX_READ, request->readable},
               {SANDBOX_WRITE, request->writable},
               {SANDBOX_PROFILE, request->profile}};
    _Static_assert(sizeof own / sizeof own[0] + 1 + TT_SANDBOX_HIDDEN_MAX <= SANDBOX_RULES_MAX,
                   "the rules must fit");
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (own[i].path != NULL) {
            rules[count++] = tt_xasprintf("%c%s", own[i].kind, own[i].path);
        }
    }
    if (!request->is_packaged) {
        rules[count++] = tt_xasprintf("%c%s.sandbox", SANDBOX_PROFILE, request->argv[0]);
    }
    for (size_t i = 0; i < TT_SANDBOX_HIDDEN_MAX; i++) {
        const char *path = sandbox->hidden[i];
        char base[PATH_MAX] = ""; /* the guard has another working directory */
        if (path != NULL && (path[0] == '/' || getcwd(base, sizeof base) != NULL)) {
            rules[count++] = tt_xasprintf("%c%s/%s", SANDBOX_HIDE, base, path);
        }
    }
    return count;
}

static int spawn(struct tt_process_call *call, const struct tt_process_request *request)
{
    char timeout[NUMBER_SIZE], cpu[NUMBER_SIZE], memory[NUMBER_SIZE], file[NUMBER_SIZE];
    char niceness[NUMBER_SIZE];
    TT_AUTO_FREE char *home = tt_xasprintf("HOME=%s", call->dir);
    TT_AUTO_FREE char *tmp = tt_xasprintf("TMPDIR=%s", call->dir);
    (void)snprintf(timeout, sizeof timeout, "%" PRIu32, request->timeout_ms);
    (void)snprintf(cpu, sizeof cpu, "%" PRIu32, request->cpu_s_max);
    (void)snprintf(memory, sizeof memory, "%" PRIu64, request->memory_size_max);
    (void)snprintf(file, sizeof file, "%" PRIu64, request->file_size_max);
    (void)snprintf(niceness, sizeof niceness, "%u", request->nice);
    const char *const guard_args[] = {"tuttid", "guard",  call->dir,
                                      timeout,  cpu,      memory,
                                      file,     niceness, request->kills_daemons ? "1" : "0"};
    const char *const own_env[] = {
        "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", home,
        tmp};
    char *args[GUARD_ARGS + SANDBOX_RULES_MAX + TT_PROCESS_ARGS_MAX + 1];
    char *env[OWN_ENV + TT_PROCESS_ENV_MAX + 1];
    copy_strings(args, guard_args, GUARD_ARGS);
    size_t rule_count = write_rules(call->runner, request, args + GUARD_ARGS);
    copy_strings(args + GUARD_ARGS + rule_count, request->argv, count_strings(request->argv));
    copy_strings(env, own_env, OWN_ENV);
    copy_strings(env + OWN_ENV, request->env, count_strings(request->env));
    int r = spawn_guard(call, args, env);
    for (size_t i = 0; i < rule_count; i++) {
        tt_free(args[GUARD_ARGS + i]);
    }
    return r;
}

static struct tt_process_call *new_call(struct tt_process_runner *runner,
                                        const struct tt_process_request *request)
{
    struct tt_process_call *call = TT_NEW(struct tt_process_call);
    call->runner = runner;
    call->on_output = request->on_output;
    call->done = request->done;
    call->ctx = request->ctx;
    call->output_size_max = request->output_size_max;
    tt_err_init(&call->err);
    for (size_t i = 0; i < PIPES; i++) {
        tt_buf_init(&call->texts[i], 2 * request->output_size_max + 2 * READ_SIZE);
    }
    return call;
}

static void open_handles(struct tt_process_call *call)
{
    uv_loop_t *loop = tt_loop_uv(call->runner->loop);
    int r = uv_signal_init(loop, &call->child_signal);
    TT_ASSERT(r == 0); /* the loop already has its signal pipe */
    call->child_signal.data = call;
    for (size_t i = 0; i < PIPES; i++) {
        r = uv_pipe_init(loop, &call->pipes[i], 0);
        TT_ASSERT(r == 0); /* opens nothing yet */
        call->pipes[i].data = call;
    }
    call->handle_count = PIPES + 1;
}

int tt_process_start(struct tt_process_runner *runner, const struct tt_process_request *request,
                     struct tt_process_call **ret_call, struct tt_err *err)
{
    TT_ASSERT(request->done != NULL && request->timeout_ms > 0);
    TT_ASSERT(request->argv[0] != NULL && request->argv[0][0] == '/');
    if (count_strings(request->argv) > TT_PROCESS_ARGS_MAX ||
        count_strings(request->env) > TT_PROCESS_ENV_MAX ||
        request->file_count > TT_PROCESS_FILES_MAX) {
        return TT_FAIL(err, TT_EINVALID, "too many arguments, variables or files");
    }
    if (runner->call_count == runner->calls_max) {
        return TT_FAIL(err, TT_EBUSY, "too many programs are running");
    }
    struct tt_process_call *call = new_call(runner, request);
    int r = create_dir(call, request, err);
    if (r != TT_OK) {
        call_free(call);
        return r;
    }
    runner->call_count++;
    open_handles(call);
    tt_sm_init(&call->sm, &machine, RUNNING);
    r = spawn(call, request);
    if (r != 0) {
        /* Reported through done. */
        TT_IGNORE(TT_FAIL_UV(&call->err, r, "start the program's guard"));
        close_all(call);
    } else {
        for (size_t i = PIPE_OUT; i < PIPES; i++) {
            (void)uv_read_start((uv_stream_t *)&call->pipes[i], alloc_buffer, received);
        }
        send_input(call, request->input);
    }
    *ret_call = call;
    return TT_OK;
}

void tt_process_cancel(struct tt_process_call *call)
{
    if (tt_sm_state(&call->sm) == RUNNING) {
        call->is_cancelled = true;
        (void)kill(call->guard, SIGTERM); /* cannot fail until the guard has been reaped */
    }
}
