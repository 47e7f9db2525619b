/* A fetch runs these steps in order. Each is a Git command or a job on a thread pool.
 *
 *   RESOLVING ─▶ CHECKING_GIT ─▶ COMPARING ─▶ ACQUIRING ─▶ DOWNLOADING ─▶ DESCRIBING
 *                                                                             │
 *   DONE ◀─ PARSING ◀─ READING ◀─ LISTING ◀─ WAITING ◀─ TRACING ◀─ DEEPENING ◀┘
 *
 * CHECKING_GIT is skipped once it has succeeded, and COMPARING if the ref is a hash. DEEPENING
 * and TRACING search the history, and are skipped if the ancestor is a parent. An error, a
 * cancellation, an unchanged ref or a problem in the listing leads directly to DONE.
 *
 * Nothing is checked out, so hooks, attributes, filters, links and submodules have no effect. Only
 * the commands that connect receive the remote's URL and credentials. */
#include "reconciler/provider/git/fetch.h"

#include <stdio.h>

#include "base/clock.h"
#include "base/crash.h"
#include "base/intmath.h"
#include "base/printable.h"
#include "base/sm.h"
#include "base/work.h"
#include "lib/git/tree.h"
#include "reconciler/provider/git/cache.h"
#include "reconciler/provider/git/remote.h"
#include "reconciler/provider/sandbox.h"

#define GIT         "/usr/bin/git"
#define FETCHED_REF "refs/tutti/fetched"
#define TIME_S_MAX  INT64_C(253402300799) /* the end of the year 9999 */
#define GIT_FETCH                                                                                  \
    GIT, "fetch", "--quiet", "--no-tags", "--no-recurse-submodules", "--no-auto-maintenance",      \
        "--no-write-fetch-head"

enum {
    DOWNLOAD_SIZE_DEFAULT = 128 << 20,
    CACHE_SIZE_DEFAULT = 1 << 30,
    MEMORY_SIZE_MAX = 512 << 20, /* address space of each Git process */
    OUTPUT_SIZE_MAX = 64 << 10,  /* of commands that print a few lines */
    /* More than a pipe holds, so that the runner never drops the start of the output. */
    OUTPUT_SLACK_SIZE = 2 << 20,
    VERSION_MIN = 2037, /* 2.37 added http.curloptResolve; older versions would ignore it */
    WORKER_NICE = 5,    /* of threads and processes; a small commit can cost minutes of CPU time */
};

enum state {
    RESOLVING,
    CHECKING_GIT,
    COMPARING,
    ACQUIRING,
    DOWNLOADING,
    DESCRIBING,
    DEEPENING,
    TRACING,
    WAITING,
    LISTING,
    READING,
    PARSING,
    DONE,
    STATE_COUNT,
};

struct tt_git_fetcher {
    struct tt_loop *loop;
    struct tt_git_config config; /* without cache_dir */
    struct tt_process_runner *runner;
    struct tt_pool *workers; /* one thread per fetch, for name resolution */
    struct tt_pool
        *parsers;         /* separate, so that fewer threads retain the freed memory of libyaml */
    struct tt_pool *disk; /* one thread, which owns `cache` */
    struct git_cache *cache;
    size_t fetch_count;
    bool is_git_checked;
};

struct tt_git_fetch {
    struct tt_sm sm; /* enum state */
    struct tt_git_fetcher *fetcher;
    struct git_remote remote;
    char *cache_key, *directory, *known_commit, *ancestor;
    enum tt_git_ref_type ref_type;
    char *ref;        /* a full ref name, "HEAD" or a hash */
    char *repository; /* the path of the reserved cache; NULL: none */
    uint64_t deadline_ms;
    uint64_t waiting_since_ms;
    bool is_waiting; /* for tt_git_fetch_resume */
    bool is_cancelled;
    bool is_deepened;    /* the cache has commits without their trees, so it cannot be reused */
    struct tt_work work; /* while it is queued, the loop only writes `is_cancelled` */
    struct tt_process_call *call; /* the running command; NULL: none */
    struct tt_buf output;         /* of the last command; longer than the limit if it was stopped */
    struct tt_git_tree tree;
    struct tt_git_outcome outcome;
    struct tt_err err;
    bool (*may_load)(void *ctx);
    void (*done)(void *ctx, const struct tt_git_outcome *outcome);
    void *ctx;
    struct tt_crash_context *crash_context; /* owned; may be NULL */
};

/* A job for the disk thread that no fetch waits for. */
struct cleanup {
    struct tt_work work;
    struct git_cache *cache;
    char *key;
    char *url;                              /* for git_cache_release; NULL: call git_cache_remove */
    struct tt_crash_context *crash_context; /* owned; may be NULL */
};

static bool is_consistent(const struct tt_sm *sm, uint32_t state)
{
    const struct tt_git_fetch *fetch = TT_CONTAINER_OF(sm, const struct tt_git_fetch, sm);
    return fetch->call == NULL &&
           (state <= ACQUIRING || state == DONE || fetch->repository != NULL);
}
#define NEXT(state) (TT_SM_BIT(state) | TT_SM_BIT(DONE))
static const struct tt_sm_state STATES[] = {
    [RESOLVING] = {"resolving", NEXT(CHECKING_GIT) | NEXT(COMPARING) | NEXT(ACQUIRING), false},
    [CHECKING_GIT] = {"checking git", NEXT(COMPARING) | NEXT(ACQUIRING), false},
    [COMPARING] = {"comparing", NEXT(ACQUIRING), false},
    [ACQUIRING] = {"acquiring", NEXT(DOWNLOADING), false},
    [DOWNLOADING] = {"downloading", NEXT(DESCRIBING), false},
    [DESCRIBING] = {"describing", NEXT(DEEPENING) | NEXT(WAITING), false},
    [DEEPENING] = {"deepening", NEXT(TRACING), false},
    [TRACING] = {"tracing", NEXT(WAITING), false},
    [WAITING] = {"waiting", NEXT(LISTING), false},
    [LISTING] = {"listing", NEXT(READING), false},
    [READING] = {"reading", NEXT(PARSING), false},
    [PARSING] = {"parsing", NEXT(DONE), false},
    [DONE] = {"done", 0, true},
};
static const struct tt_sm_def MACHINE = {"git fetch", STATES, STATE_COUNT, is_consistent};

static void advance(struct tt_git_fetch *fetch);

/* ---- the fetcher ---- */

struct tt_git_fetcher *tt_git_fetcher_new(struct tt_loop *loop, const struct tt_git_config *config)
{
    struct tt_git_fetcher *fetcher = TT_NEW(struct tt_git_fetcher);
    const struct tt_process_config processes = {
        .dir = sandbox_work_dir(), .sandbox = config->sandbox, .calls_max = config->fetches_max};
    fetcher->loop = loop;
    fetcher->config = *config;
    fetcher->config.cache_dir = NULL;
    if (config->download_size_max == 0) {
        fetcher->config.download_size_max = DOWNLOAD_SIZE_DEFAULT;
    }
    fetcher->runner = tt_process_runner_new(loop, &processes);
    fetcher->workers = tt_pool_new(config->fetches_max, WORKER_NICE, config->fetches_max);
    fetcher->parsers = tt_pool_new(config->fetches_max, WORKER_NICE, config->fetches_max);
    fetcher->disk = tt_pool_new(1, 0, SIZE_MAX); /* fetches wait for it, which bounds the queue */
    fetcher->cache = git_cache_new(
        config->cache_dir, config->cache_size_max > 0 ? config->cache_size_max : CACHE_SIZE_DEFAULT,
        fetcher->config.download_size_max);
    return fetcher;
}

void tt_git_fetcher_close(struct tt_git_fetcher *fetcher)
{
    if (fetcher == NULL) {
        return;
    }
    TT_ASSERT(fetcher->fetch_count == 0);
    tt_process_runner_close(fetcher->runner);
    tt_pool_free(fetcher->workers);
    tt_pool_free(fetcher->parsers);
    tt_pool_free(fetcher->disk);
    git_cache_free(fetcher->cache);
    tt_free(fetcher);
}

static void clean_up(struct tt_work *work)
{
    struct cleanup *cleanup = TT_CONTAINER_OF(work, struct cleanup, work);
    TT_CRASH_SCOPE(cleanup->crash_context);
    if (cleanup->url != NULL) {
        git_cache_release(cleanup->cache, tt_str_c(cleanup->key), tt_str_c(cleanup->url));
    } else {
        git_cache_remove(cleanup->cache, tt_str_c(cleanup->key));
    }
    tt_free(cleanup->key);
    tt_free(cleanup->url);
    tt_crash_context_unref(cleanup->crash_context);
    tt_free(cleanup);
}

static void submit_cleanup(struct tt_git_fetcher *fetcher, struct tt_str key, const char *url)
{
    struct cleanup *cleanup = TT_NEW(struct cleanup);
    *cleanup = (struct cleanup){.work.work = clean_up,
                                .cache = fetcher->cache,
                                .crash_context = tt_crash_capture(),
                                .key = tt_str_xdup(key),
                                .url = url != NULL ? tt_xstrdup(url) : NULL};
    int r = tt_pool_submit(fetcher->disk, &cleanup->work);
    TT_ASSERT(r == TT_OK);
}

void tt_git_fetcher_remove_cache(struct tt_git_fetcher *fetcher, struct tt_str cache_key)
{
    if (tt_pool_ensure_thread(fetcher->disk)) { /* otherwise a later fetch evicts the cache */
        submit_cleanup(fetcher, cache_key, NULL);
    }
}

/* ---- completion ---- */

static void fetch_free(struct tt_git_fetch *fetch)
{
    git_remote_fini(&fetch->remote);
    tt_git_tree_fini(&fetch->tree);
    tt_buf_fini(&fetch->output);
    tt_free(fetch->cache_key);
    tt_free(fetch->directory);
    tt_free(fetch->known_commit);
    tt_free(fetch->ancestor);
    tt_free(fetch->ref);
    tt_free(fetch->repository);
    tt_crash_context_unref(fetch->crash_context);
    tt_free(fetch);
}

static void finish(struct tt_git_fetch *fetch)
{
    char message[TT_ERR_MSG_SIZE];
    struct tt_git_outcome *outcome = &fetch->outcome;
    (void)snprintf(message, sizeof message, "%s", tt_err_cause(&fetch->err));
    outcome->code = fetch->err.code;
    outcome->message = message;
    if (outcome->code != TT_OK) {
        tt_git_manifests_free(TT_TAKE(outcome->manifests));
        outcome->is_unchanged = false;
    }
    if (fetch->repository != NULL) {
        submit_cleanup(fetch->fetcher, tt_str_c(fetch->cache_key),
                       outcome->code == TT_OK && !fetch->is_deepened ? fetch->remote.text.ptr : "");
    }
    tt_sm_move(&fetch->sm, DONE);
    tt_sm_fini(&fetch->sm);
    fetch->fetcher->fetch_count--;
    fetch->done(fetch->ctx, outcome);
    fetch_free(fetch);
}

/* ---- jobs, which leave their error in fetch->err ---- */

static void run_job(struct tt_work *work)
{
    struct tt_git_fetch *fetch = TT_CONTAINER_OF(work, struct tt_git_fetch, work);
    TT_CRASH_SCOPE(fetch->crash_context);
    uint64_t began_ns = tt_clock_thread_ns();
    if (tt_sm_state(&fetch->sm) == RESOLVING) {
        TT_IGNORE(git_remote_resolve(&fetch->remote, &fetch->err));
    } else if (tt_sm_state(&fetch->sm) == ACQUIRING) {
        TT_IGNORE(git_cache_acquire(fetch->fetcher->cache, tt_str_c(fetch->cache_key),
                                    fetch->remote.text, &fetch->repository, &fetch->err));
    } else if (tt_sm_state(&fetch->sm) == PARSING) {
        tt_git_tree_read(&fetch->tree, tt_buf_view(&fetch->output), fetch->outcome.manifests);
        if (fetch->outcome.manifests->is_timed_out) {
            TT_IGNORE(TT_FAIL(&fetch->err, TT_ETIMEOUT, "the fetch timed out while parsing"));
        }
    }
    fetch->outcome.cpu_us += (tt_clock_thread_ns() - began_ns) / 1000;
}

static void job_done(struct tt_work *work)
{
    struct tt_git_fetch *fetch = TT_CONTAINER_OF(work, struct tt_git_fetch, work);
    TT_CRASH_SCOPE(fetch->crash_context);
    advance(fetch);
}

static int start_job(struct tt_git_fetch *fetch)
{
    const struct tt_git_fetcher *fetcher = fetch->fetcher;
    uint32_t state = tt_sm_state(&fetch->sm);
    struct tt_pool *pool = state == ACQUIRING ? fetcher->disk
                           : state == PARSING ? fetcher->parsers
                                              : fetcher->workers;
    fetch->work = (struct tt_work){
        .work = run_job, .done = job_done, .reply = tt_loop_mailbox(fetcher->loop)};
    int r = tt_pool_submit(pool, &fetch->work);
    TT_ASSERT(r == TT_OK); /* each pool has a thread, and room for every fetch */
    return TT_OK;
}

/* Waits for permission to load the commit. An empty job ends the wait, so that `done` is never
 * called from within tt_git_fetch_resume or tt_git_fetch_cancel. */
static int start_wait(struct tt_git_fetch *fetch)
{
    tt_buf_fini(&fetch->output);
    fetch->waiting_since_ms = tt_loop_now_ms(fetch->fetcher->loop);
    fetch->is_waiting = fetch->may_load != NULL && !fetch->may_load(fetch->ctx);
    return fetch->is_waiting ? TT_OK : start_job(fetch);
}

/* ---- the output of commands ---- */

static int parse_version(struct tt_git_fetch *fetch)
{
    struct tt_str rest = tt_str_skip(tt_buf_view(&fetch->output), sizeof "git version"), part;
    uint64_t version = 0, number = 0;
    for (int i = 0; i < 2 && tt_str_cut(&rest, '.', &part) && tt_str_to_u64(part, &number); i++) {
        version = version * 1000 + number;
    }
    if (version < VERSION_MIN) {
        return TT_FAIL(&fetch->err, TT_EUNAVAILABLE,
                       "the server's Git is too old; install version 2.37 or later");
    }
    fetch->fetcher->is_git_checked = true;
    return TT_OK;
}

static void set_unchanged(struct tt_git_fetch *fetch)
{
    fetch->outcome.is_unchanged = true;
    (void)snprintf(fetch->outcome.commit.hash, TT_GIT_HASH_SIZE, "%s", fetch->known_commit);
}

/* Looks for "HASH\tREF", or "HASH\tREF^{}" for an annotated tag. The output may also have other
 * refs whose names end in REF. Fails if REF is missing, because git-fetch would then take it for an
 * abbreviation, and download a ref such as the branch refs/heads/refs/tags/v1 instead of a tag. */
static int parse_refs(struct tt_git_fetch *fetch)
{
    struct tt_str rest = tt_buf_view(&fetch->output), ref = tt_str_c(fetch->ref), hash;
    bool exists = false;
    for (struct tt_str name; tt_str_cut(&rest, '\n', &name) && tt_str_cut(&name, '\t', &hash);) {
        struct tt_str suffix = tt_str_skip(name, ref.len);
        bool is_ref = tt_str_starts(name, ref) && (suffix.len == 0 || tt_str_eq_c(suffix, "^{}"));
        exists |= is_ref;
        if (is_ref && hash.len > 0 && tt_str_eq_c(hash, fetch->known_commit)) {
            set_unchanged(fetch);
        }
    }
    return exists ? TT_OK : git_remote_fail_missing(fetch->ref, &fetch->err);
}

static void copy_printable(struct tt_str text, char to[TT_GIT_TEXT_SIZE])
{
    TT_AUTO_BUF struct tt_buf printable = {.ptr = NULL};
    tt_buf_init(&printable, TT_GIT_TEXT_SIZE - 1);
    (void)tt_buf_printable(&printable, tt_str_head(tt_str_trim(text), TT_GIT_TEXT_SIZE + 4));
    (void)snprintf(to, TT_GIT_TEXT_SIZE, "%s", printable.len > 0 ? printable.ptr : "");
}

static bool has_ancestor(const struct tt_git_fetch *fetch, struct tt_str hashes)
{
    return strlen(fetch->ancestor) == TT_GIT_HASH_SIZE - 1 &&
           tt_str_find_str(hashes, tt_str_c(fetch->ancestor)) >= 0;
}

/* Parses the hash, the time, the parents, the author and the subject, one per line. */
static int parse_commit(struct tt_git_fetch *fetch)
{
    struct tt_git_commit *commit = &fetch->outcome.commit;
    struct tt_str rest = tt_buf_view(&fetch->output), lines[5] = {{.len = 0}};
    uint64_t time_s = 0;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++) {
        (void)tt_str_cut(&rest, '\n', &lines[i]);
    }
    if (lines[0].len != TT_GIT_HASH_SIZE - 1 ||
        (fetch->ref_type == TT_GIT_COMMIT && !tt_str_eq_c(lines[0], fetch->ref))) {
        return TT_FAIL(&fetch->err, TT_ENOTFOUND, "%s is not a commit", fetch->ref);
    }
    memcpy(commit->hash, lines[0].ptr, lines[0].len);
    (void)tt_str_to_u64(lines[1], &time_s);
    commit->time_s = (int64_t)tt_u64_min(time_s, TIME_S_MAX);
    copy_printable(lines[3], commit->author);
    copy_printable(lines[4], commit->subject);
    fetch->outcome.is_rewritten = fetch->ancestor[0] != '\0' && !has_ancestor(fetch, lines[0]) &&
                                  !has_ancestor(fetch, lines[2]);
    return TT_OK;
}

static int parse_history(struct tt_git_fetch *fetch)
{
    fetch->outcome.is_rewritten = !has_ancestor(fetch, tt_buf_view(&fetch->output));
    return TT_OK;
}

static int parse_listing(struct tt_git_fetch *fetch)
{
    fetch->outcome.manifests = tt_git_manifests_new();
    fetch->outcome.manifests->deadline_ms = fetch->deadline_ms;
    tt_git_tree_select(&fetch->tree, tt_buf_view(&fetch->output), fetch->outcome.manifests);
    return TT_OK;
}

/* ---- commands ---- */

static int start_version(struct tt_git_fetch *fetch);
static int start_ls_remote(struct tt_git_fetch *fetch);
static int start_download(struct tt_git_fetch *fetch);
static int start_describe(struct tt_git_fetch *fetch);
static int start_deepen(struct tt_git_fetch *fetch);
static int start_trace(struct tt_git_fetch *fetch);
static int start_ls_tree(struct tt_git_fetch *fetch);
static int start_cat_file(struct tt_git_fetch *fetch);

static const struct step {
    int (*start)(struct tt_git_fetch *fetch);
    int (*parse)(struct tt_git_fetch *fetch); /* reads a command's output; may be NULL */
    size_t output_size_max;                   /* a command that prints more is stopped */
    bool connects;
} STEPS[DONE] = {
    [RESOLVING] = {start_job, NULL, 0, false},
    [CHECKING_GIT] = {start_version, parse_version, OUTPUT_SIZE_MAX, false},
    [COMPARING] = {start_ls_remote, parse_refs, OUTPUT_SIZE_MAX, true},
    [ACQUIRING] = {start_job, NULL, 0, false},
    [DOWNLOADING] = {start_download, NULL, OUTPUT_SIZE_MAX, true},
    [DESCRIBING] = {start_describe, parse_commit, OUTPUT_SIZE_MAX, false},
    [DEEPENING] = {start_deepen, NULL, OUTPUT_SIZE_MAX, true},
    [TRACING] = {start_trace, parse_history, TT_GIT_LISTING_SIZE_MAX, false},
    [WAITING] = {start_wait, NULL, 0, false},
    [LISTING] = {start_ls_tree, parse_listing, TT_GIT_LISTING_SIZE_MAX, false},
    [READING] = {start_cat_file, NULL, TT_GIT_BATCH_SIZE_MAX, false},
    [PARSING] = {start_job, NULL, 0, false},
};

static const struct step *step_of(const struct tt_git_fetch *fetch)
{
    return &STEPS[tt_sm_state(&fetch->sm)];
}

/* Stops a command whose output exceeds the limit, such as the listing of a "Git bomb", and keeps
 * the start of that output. */
static void limit_output(void *ctx, struct tt_str out)
{
    struct tt_git_fetch *fetch = ctx;
    TT_CRASH_SCOPE(fetch->crash_context);
    if (out.len > step_of(fetch)->output_size_max && fetch->output.len == 0) {
        tt_buf_str(&fetch->output, tt_str_head(out, step_of(fetch)->output_size_max + 1));
        tt_process_cancel(fetch->call);
    }
}

static int check_exit(struct tt_git_fetch *fetch, const struct tt_process_end *end)
{
    struct tt_err *err = &fetch->err;
    if (end->code == TT_ENOTFOUND) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the server has no " GIT "; install the git package");
    }
    if (end->code == TT_EFORBIDDEN) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "git cannot be sandboxed: %.*s",
                       TT_STR_ARG(tt_str_trim(end->log)));
    }
    if (end->code != TT_OK) {
        return TT_FAIL(err, end->code, "git failed while %s: %s", tt_sm_name(&fetch->sm),
                       end->message);
    }
    return end->exit_status == 0 ? TT_OK
                                 : git_remote_explain(&fetch->remote, fetch->ref, end->log, err);
}

static void command_done(void *ctx, const struct tt_process_end *end)
{
    struct tt_git_fetch *fetch = ctx;
    TT_CRASH_SCOPE(fetch->crash_context);
    const struct step *step = step_of(fetch);
    bool is_stopped = fetch->output.len > 0 && !step->connects;
    fetch->call = NULL;
    fetch->outcome.cpu_us += end->cpu_us;
    if (fetch->output.len == 0) {
        tt_buf_str(&fetch->output, tt_str_head(end->out, step->output_size_max + 1));
    }
    if ((is_stopped || check_exit(fetch, end) == TT_OK) && step->parse != NULL) {
        TT_IGNORE(step->parse(fetch)); /* the error is in fetch->err */
    }
    if (tt_sm_state(&fetch->sm) == DEEPENING && fetch->err.code == TT_ETOOLARGE) {
        tt_err_init(&fetch->err); /* a retry would fail too; the history stays unproven */
    }
    advance(fetch);
}

static int run_git(struct tt_git_fetch *fetch, const char *const *argv, struct tt_str input)
{
    const struct step *step = step_of(fetch);
    uint64_t now_ms = tt_loop_now_ms(fetch->fetcher->loop);
    if (now_ms >= fetch->deadline_ms) {
        return TT_FAIL(&fetch->err, TT_ETIMEOUT, "the fetch timed out");
    }
    /* Without GIT_DIR, Git would search the parent directories for a repository. */
    TT_AUTO_FREE char *git_dir =
        tt_xasprintf("GIT_DIR=%s", fetch->repository != NULL ? fetch->repository : "/dev/null");
    const char *const env[] = {
        git_dir, step->connects ? "GIT_CONFIG_GLOBAL=gitconfig" : "GIT_CONFIG_GLOBAL=/dev/null",
        "GIT_CONFIG_NOSYSTEM=1", "GIT_ATTR_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0",
        "GIT_LITERAL_PATHSPECS=1", "GIT_NO_REPLACE_OBJECTS=1",
        /* A remote could make each fetch of a missing object start another. */
        "GIT_NO_LAZY_FETCH=1", NULL};
    const struct tt_process_request request = {
        .argv = argv,
        .env = env,
        .files = fetch->remote.files,
        .file_count = step->connects ? fetch->remote.file_count : 0,
        .readable = fetch->repository,
        .writable = step->connects ? fetch->repository : NULL,
        .nice = WORKER_NICE,
        .input = input,
        .timeout_ms = (uint32_t)(fetch->deadline_ms - now_ms),
        .memory_size_max = MEMORY_SIZE_MAX,
        .file_size_max = fetch->fetcher->config.download_size_max,
        .output_size_max = step->output_size_max + OUTPUT_SLACK_SIZE,
        .on_output = limit_output,
        .done = command_done,
        .ctx = fetch};
    tt_buf_reset(&fetch->output);
    return tt_process_start(fetch->fetcher->runner, &request, &fetch->call, &fetch->err);
}

static int start_version(struct tt_git_fetch *fetch)
{
    return run_git(fetch, (const char *const[]){GIT, "version", NULL}, TT_STR_NONE);
}

static int start_ls_remote(struct tt_git_fetch *fetch)
{
    static const char *const scopes[] = {
        [TT_GIT_DEFAULT_BRANCH] = "--quiet", [TT_GIT_BRANCH] = "--heads", [TT_GIT_TAG] = "--tags"};
    TT_ASSERT(fetch->ref_type != TT_GIT_COMMIT);
    TT_AUTO_FREE char *peeled = tt_xasprintf("%s^{}", fetch->ref);
    const char *const argv[] = {GIT,    "ls-remote", scopes[fetch->ref_type], "origin", fetch->ref,
                                peeled, NULL};
    return run_git(fetch, argv, TT_STR_NONE);
}

static int start_download(struct tt_git_fetch *fetch)
{
    TT_AUTO_FREE char *refspec = tt_xasprintf("+%s:" FETCHED_REF, fetch->ref);
    const char *const argv[] = {GIT_FETCH, "--depth=1", "origin", refspec, NULL};
    return run_git(fetch, argv, TT_STR_NONE);
}

static int start_describe(struct tt_git_fetch *fetch)
{
    /* A shallow repository hides the parents of its oldest commits. */
    const char *const argv[] = {GIT,
                                "--shallow-file",
                                "/dev/null",
                                "rev-list",
                                "--no-walk",
                                "--no-commit-header",
                                "--format=%H%n%ct%n%P%n%an <%ae>%n%s",
                                FETCHED_REF,
                                "--",
                                NULL};
    return run_git(fetch, argv, TT_STR_NONE);
}

static int start_deepen(struct tt_git_fetch *fetch)
{
    const char *const argv[] = {
        GIT_FETCH, "--depth=201", "--filter=tree:0", "origin", fetch->outcome.commit.hash, NULL};
    fetch->is_deepened = true;
    return run_git(fetch, argv, TT_STR_NONE);
}

static int start_trace(struct tt_git_fetch *fetch)
{
    const char *const argv[] = {GIT, "rev-list", fetch->outcome.commit.hash, "--", NULL};
    return run_git(fetch, argv, TT_STR_NONE);
}

static int start_ls_tree(struct tt_git_fetch *fetch)
{
    /* The prefix keeps a leading colon from being read as pathspec magic. */
    TT_AUTO_FREE char *path = tt_xasprintf("./%s", fetch->directory);
    const char *const argv[] = {GIT,  "ls-tree", "-r", "-t", "-z", fetch->outcome.commit.hash,
                                "--", path,      NULL};
    return run_git(fetch, argv, TT_STR_NONE);
}

static int start_cat_file(struct tt_git_fetch *fetch)
{
    return run_git(fetch, (const char *const[]){GIT, "cat-file", "--batch", "--buffer", NULL},
                   tt_buf_view(&fetch->tree.hashes));
}

/* ---- transitions ---- */

static enum state next_state(const struct tt_git_fetch *fetch)
{
    const struct tt_git_manifests *manifests = fetch->outcome.manifests;
    enum state next = (enum state)(tt_sm_state(&fetch->sm) + 1);
    if (fetch->err.code != TT_OK || fetch->outcome.is_unchanged ||
        (manifests != NULL && manifests->problem_count > 0)) {
        return DONE;
    }
    if (next == CHECKING_GIT && fetch->fetcher->is_git_checked) {
        next = COMPARING;
    }
    if (next == COMPARING && fetch->ref_type == TT_GIT_COMMIT) {
        next = ACQUIRING;
    }
    return next == DEEPENING && !fetch->outcome.is_rewritten ? WAITING : next;
}

/* Starts the next step or finishes the fetch, which frees it. */
static void advance(struct tt_git_fetch *fetch)
{
    if (fetch->is_cancelled) {
        TT_IGNORE(TT_FAIL(&fetch->err, TT_ETIMEOUT, "the fetch was cancelled"));
    }
    enum state next = next_state(fetch);
    if (next != DONE) {
        tt_sm_move(&fetch->sm, next);
    }
    if (next == DONE || STEPS[next].start(fetch) != TT_OK) {
        finish(fetch);
    }
}

static char *full_ref(struct tt_git_ref ref)
{
    static const char *const prefixes[] = {
        [TT_GIT_BRANCH] = "refs/heads/", [TT_GIT_TAG] = "refs/tags/", [TT_GIT_COMMIT] = ""};
    return ref.type == TT_GIT_DEFAULT_BRANCH
               ? tt_xstrdup("HEAD")
               : tt_xasprintf("%s%.*s", prefixes[ref.type], TT_STR_ARG(ref.name));
}

static int copy_request(struct tt_git_fetch *fetch, const struct tt_git_request *request,
                        struct tt_err *err)
{
    struct tt_str directory;
    int r = git_remote_init(&fetch->remote, request, fetch->fetcher->config.egress_hosts, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_git_check_ref(request->ref, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_git_parse_path(request->path, &directory, err);
    if (r != TT_OK) {
        return r;
    }
    fetch->cache_key = tt_str_xdup(request->cache_key);
    fetch->directory = tt_str_xdup(directory);
    fetch->known_commit = tt_str_xdup(request->known_commit);
    fetch->ancestor = tt_str_xdup(request->ancestor);
    fetch->ref_type = request->ref.type;
    fetch->ref = full_ref(request->ref);
    fetch->deadline_ms = tt_loop_now_ms(fetch->fetcher->loop) + request->timeout_ms;
    fetch->may_load = request->may_load;
    fetch->done = request->done;
    fetch->ctx = request->ctx;
    tt_git_tree_init(&fetch->tree, tt_str_c(fetch->directory));
    return TT_OK;
}

int tt_git_fetch_start(struct tt_git_fetcher *fetcher, const struct tt_git_request *request,
                       struct tt_git_fetch **ret_fetch, struct tt_err *err)
{
    TT_ASSERT(request->done != NULL && request->timeout_ms > 0);
    if (fetcher->fetch_count == fetcher->config.fetches_max) {
        return TT_FAIL(err, TT_EBUSY, "too many Git fetches are running");
    }
    if (!tt_pool_ensure_thread(fetcher->workers) || !tt_pool_ensure_thread(fetcher->parsers) ||
        !tt_pool_ensure_thread(fetcher->disk)) {
        return TT_FAIL(err, TT_EBUSY, "the server cannot create a thread; raise its task limit");
    }
    struct tt_git_fetch *fetch = TT_NEW(struct tt_git_fetch);
    fetch->fetcher = fetcher;
    fetch->crash_context = tt_crash_capture();
    tt_err_init(&fetch->err);
    tt_buf_init(&fetch->output, TT_GIT_BATCH_SIZE_MAX + 1);
    int r = copy_request(fetch, request, err);
    if (r != TT_OK) {
        fetch_free(fetch);
        return r;
    }
    if (fetch->ref_type == TT_GIT_COMMIT && strcmp(fetch->ref, fetch->known_commit) == 0) {
        set_unchanged(fetch);
    }
    fetcher->fetch_count++;
    tt_sm_init(&fetch->sm, &MACHINE, RESOLVING);
    *ret_fetch = fetch;
    return start_job(fetch);
}

void tt_git_fetch_resume(struct tt_git_fetch *fetch)
{
    if (fetch->is_waiting) {
        fetch->is_waiting = false;
        fetch->deadline_ms += tt_loop_now_ms(fetch->fetcher->loop) - fetch->waiting_since_ms;
        (void)start_job(fetch); /* cannot fail */
    }
}

void tt_git_fetch_cancel(struct tt_git_fetch *fetch)
{
    fetch->is_cancelled = true;
    tt_git_fetch_resume(fetch);
    if (fetch->call != NULL) {
        tt_process_cancel(fetch->call);
    }
}
