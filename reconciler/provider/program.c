/* The program effector runs one installed provider executable (installed.h) per call, under a guard
 * (process.h).
 *
 * The input is written to stdin. The response is one JSON object on stdout, which may carry details
 * even on failure; the last line of stderr is the error message. A process that exits by itself
 * always has a result, possibly empty, so controllers can distinguish it from one that hung.
 * Providers must be idempotent (docs/guides/infrastructure/server-provider-protocol.md), so a
 * repeated call needs no special handling. */
#include "base/json.h"
#include "reconciler/provider/installed.h"
#include "reconciler/provider/process.h"
#include "reconciler/provider/provider.h"
#include "reconciler/provider/sandbox.h"

enum {
    RUNNING_MAX = 16,
    SHARE_MAX = 8,
    STARTS_PER_S = 50,
    RESPONSE_SIZE_MAX = 64 << 10,
    FILES_MAX = 4,
    INSTALLER_NICE = 5,
};
/* An installer processes the responses of a machine that a tenant controls. */
#define INSTALLER_MEMORY_SIZE_MAX (UINT64_C(2) << 30)

struct program_effector {
    struct tt_effector base;
    const char *dir;                  /* the providers directory, or NULL */
    const struct tt_sandbox *sandbox; /* borrowed */
    struct tt_process_runner *runner; /* valid from open to close */
};
struct work {
    struct tt_effect_call *call;             /* the dispatcher's, until tt_effect_done */
    struct tt_process_call *child;           /* while running */
    bool is_cancelled;                       /* timed out, or leadership was lost */
    struct tt_buf input;                     /* for stdin */
    struct tt_process_file files[FILES_MAX]; /* Secret files, in the call's arena */
    size_t file_count;
};

/* Maps any failure of a repeated call to TT_ETIMEOUT, because a previous leader's attempt may have
 * succeeded. */
static int code_of(const struct tt_effect_call *call, int code)
{
    return code != TT_OK && call->is_repeated ? TT_ETIMEOUT : code;
}

static void reject(struct tt_effect_call *call, const struct tt_err *err)
{
    const struct tt_effect_end end = {.code = code_of(call, err->code),
                                      .message = tt_str_c(tt_err_cause(err))};
    tt_effect_done(call, &end);
}

/* ---- completion ---- */

/* Returns the last non-empty line. */
static struct tt_str last_line(struct tt_str text)
{
    struct tt_str line, last = TT_STR_NONE;
    while (text.len > 0 && tt_str_cut(&text, '\n', &line)) {
        last = tt_str_trim(line).len > 0 ? tt_str_trim(line) : last;
    }
    return tt_utf8_head(last, last.len);
}

static bool is_response(const struct work *work, const struct tt_process_end *end)
{
    yyjson_doc *doc = NULL;
    return end->code == TT_OK && !end->is_out_truncated &&
           tt_json_read(work->call->arena, end->out, &doc, NULL) == TT_OK &&
           yyjson_is_obj(yyjson_doc_get_root(doc));
}

static int check_exit(const struct tt_process_end *end, bool has_response, bool is_overdue,
                      struct tt_err *err)
{
    struct tt_str reason = last_line(end->log);
    if (is_overdue) {
        return TT_FAIL(err, TT_ETIMEOUT,
                       "the program timed out and was killed; it will be retried. Check the "
                       "service that it calls, or increase spec.timeoutSeconds%s%.*s",
                       reason.len > 0 ? ". Last output: " : "", TT_STR_ARG(reason));
    }
    if (end->code != TT_OK) {
        return TT_FAIL(err, end->code, "%s%s%.*s", end->message, reason.len > 0 ? ": " : "",
                       TT_STR_ARG(reason));
    }
    if (end->exit_status != 0) {
        return reason.len > 0 ? TT_FAIL(err, TT_ETIMEOUT, "%.*s", TT_STR_ARG(reason))
                              : TT_FAIL(err, TT_ETIMEOUT, "the program failed with status %d",
                                        end->exit_status);
    }
    return has_response ? TT_OK
                        : TT_FAIL(err, TT_ETIMEOUT,
                                  "the program did not write one JSON object of at most %d KiB",
                                  RESPONSE_SIZE_MAX >> 10);
}

static void done(void *ctx, const struct tt_process_end *end)
{
    struct work *work = ctx;
    TT_CRASH_SCOPE(work->call->crash_context);
    struct tt_err err;
    tt_err_init(&err);
    bool has_response = is_response(work, end);
    int r = check_exit(end, has_response, work->is_cancelled && end->code == TT_ETIMEOUT, &err);
    /* It exited by itself. */
    struct tt_str fallback = end->code == TT_OK ? TT_STR("{}") : TT_STR_NONE;
    const struct tt_effect_end outcome = {.code = code_of(work->call, r),
                                          .result = has_response ? end->out : fallback,
                                          .message = tt_str_c(r ? tt_err_cause(&err) : "")};
    tt_effect_done(work->call, &outcome);
    tt_buf_fini(&work->input);
    tt_free(work);
}

/* ---- the program ---- */

/* Loads the request's `files`, each of which names a key of a Secret. */
static int read_files(struct work *work, struct tt_err *err)
{
    size_t i, count;
    yyjson_val *item;
    yyjson_arr_foreach(yyjson_obj_get(work->call->request, "files"), i, count, item)
    {
        struct tt_process_file *file = &work->files[work->file_count];
        struct tt_str name = tt_json_get_str(item, "name");
        if (i == FILES_MAX) {
            return TT_FAIL(err, TT_EINVALID, "a program can have at most %d files", FILES_MAX);
        }
        int r = tt_effect_secret(work->call, tt_json_get_str(item, "secret.namespace"),
                                 tt_json_get_str(item, "secret.name"),
                                 tt_json_get_str(item, "secret.entry"), &file->content, err);
        if (r != TT_OK) {
            return r;
        }
        file->name = tt_arena_strndup(work->call->arena, name.ptr, name.len);
        if (file->name == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "the program's files exceed the size limit");
        }
        work->file_count++;
    }
    return TT_OK;
}

/* Returns the path of the sandbox profile of the request's playbook, or NULL if it names none. */
static const char *playbook_profile(const char *dir, const struct tt_effect_call *call)
{
    struct tt_str playbook = tt_json_get_str(call->request, "input.playbook");
    return playbook.len > 0 && tt_str_find(playbook, '/') < 0
               ? tt_arena_printf(call->arena, "%s/playbooks/%.*s.sandbox", dir,
                                 TT_STR_ARG(playbook))
               : NULL;
}

/* ---- the effector ---- */

static void start(struct tt_effector *base, struct tt_effect_call *call)
{
    struct program_effector *self = TT_CONTAINER_OF(base, struct program_effector, base);
    struct tt_str verb = tt_json_get_str(call->request, "do");
    /* The stored verb of a refresh is "look", which is also the argument for older providers. */
    bool is_refresh =
        tt_str_eq_c(verb, "look") && yyjson_is_true(yyjson_obj_get(call->request, "refreshes"));
    const char *argument =
        is_refresh ? "refresh" : tt_arena_strndup(call->arena, verb.ptr, verb.len);
    struct tt_err err;
    tt_err_init(&err);
    struct work *work = TT_NEW(struct work);
    const char *path = NULL;
    call->work = work;
    work->call = call;
    tt_buf_init(&work->input, TT_EFFECT_REQUEST_SIZE_MAX);
    tt_json_write(&work->input, yyjson_obj_get(call->request, "input"));
    int r = tt_installed_find(self->dir, tt_json_get_str(call->request, "program"), call->arena,
                              &path, &err);
    if (r == TT_OK) {
        r = read_files(work, &err);
    }
    if (r == TT_OK) {
        const char *const argv[] = {path, argument, NULL};
        const char *profile = playbook_profile(self->dir, call);
        bool is_installer = profile != NULL;
        /* Ansible needs POSIX semaphores. */
        const char *writable = is_installer ? "/dev/shm" : NULL;
        uint64_t memory_size_max = is_installer ? INSTALLER_MEMORY_SIZE_MAX : 0;
        /* An SSH control master is a daemon, and its peer can keep it running indefinitely. */
        const struct tt_process_request request = {.argv = argv,
                                                   .kills_daemons = is_installer,
                                                   .readable = self->dir,
                                                   .writable = writable,
                                                   .profile = profile,
                                                   .nice = is_installer ? INSTALLER_NICE : 0,
                                                   .memory_size_max = memory_size_max,
                                                   .files = work->files,
                                                   .file_count = work->file_count,
                                                   .input = tt_buf_view(&work->input),
                                                   /* The dispatcher cancels it. */
                                                   .timeout_ms = UINT32_MAX,
                                                   .output_size_max = RESPONSE_SIZE_MAX,
                                                   .done = done,
                                                   .ctx = work};
        r = tt_process_start(self->runner, &request, &work->child, &err);
    }
    if (r != TT_OK) {
        reject(call, &err);
        tt_buf_fini(&work->input);
        tt_free(work);
    }
}

static void cancel(struct tt_effector *self, struct tt_effect_call *call)
{
    struct work *work = call->work;
    (void)self;
    work->is_cancelled = true;
    tt_process_cancel(work->child);
}

static void open_effector(struct tt_effector *base)
{
    struct program_effector *self = TT_CONTAINER_OF(base, struct program_effector, base);
    const struct tt_process_config config = {
        .dir = sandbox_work_dir(), .sandbox = self->sandbox, .calls_max = RUNNING_MAX};
    self->runner = tt_process_runner_new(base->loop, &config);
}

static void close_effector(struct tt_effector *base)
{
    tt_process_runner_close(TT_CONTAINER_OF(base, struct program_effector, base)->runner);
}

struct tt_effector *tt_program_effector_new(const char *class, const struct tt_domain_env *env)
{
    struct program_effector *self = TT_NEW(struct program_effector);
    self->dir = env->providers_dir;
    self->sandbox = env->sandbox;
    self->base = (struct tt_effector){.class = class,
                                      .running_max = RUNNING_MAX,
                                      .namespace_max = SHARE_MAX,
                                      .starts_per_s = STARTS_PER_S,
                                      .is_cpu_metered = true,
                                      .open = open_effector,
                                      .start = start,
                                      .cancel = cancel,
                                      .close = close_effector};
    return &self->base;
}
