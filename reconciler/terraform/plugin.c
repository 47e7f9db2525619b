/* The states of a plugin:
 *
 *   CHECKING ──checksum──▶ STARTING ──handshake──▶ OPEN
 *       └──────────────────────┴───────────────────┴──▶ ENDING ──▶ ended
 *
 * The executable is hashed on libuv's thread pool. To ensure that the verified file is the one that
 * runs, its inode and ctime are checked again after the handshake, before anything is sent. */
#include "reconciler/terraform/plugin.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crash.h"
#include "base/mem.h"
#include "base/sm.h"
#include "lib/tls/seal.h"

enum {
    READ_SIZE = 1 << 20,
    OUTPUT_SIZE_MAX = 256 << 10, /* a panic message precedes a long stack trace */
    KEEPALIVE_MS = 600000,       /* gRPC servers drop clients that ping more often */
    SHA256_SIZE = 32,
    HANDSHAKE_PARTS = 5,
};
/* Go reserves much address space that it never uses, so this limit only stops runaway processes. */
#define MEMORY_SIZE_MAX (UINT64_C(8) << 30)

enum { CHECKING, STARTING, OPEN, ENDING };

struct tf_plugin {
    struct tt_sm sm;
    struct tf_plugin_config config;  /* the strings of `launch` are copied below */
    char *path;                      /* owned */
    char *sha256;                    /* owned */
    char *profile;                   /* owned; may be NULL */
    char *env;                       /* owned */
    char *token_file;                /* owned; NULL without a token */
    struct tt_secret *token;         /* owned */
    uv_work_t check;                 /* in state CHECKING */
    struct stat checked;             /* the verified file */
    struct tt_err err;               /* why it is ending */
    atomic_bool is_stopped;          /* tf_plugin_stop was called; the checksum job reads it */
    struct tt_process_call *process; /* from STARTING until it exits */
    unsigned protocol;               /* once open */
    struct tt_http_client *client;   /* once open; owned */
    /* Of the startup only, because the process then serves many calls; owned. */
    struct tt_crash_context *crash_context;
};

static bool is_sane(const struct tt_sm *sm, uint32_t state)
{
    const struct tf_plugin *plugin = TT_CONTAINER_OF(sm, const struct tf_plugin, sm);
    return (state == OPEN) <= (plugin->client != NULL && plugin->process != NULL);
}
static const struct tt_sm_state states[] = {
    [CHECKING] = {"checking", TT_SM_BIT(STARTING) | TT_SM_BIT(ENDING), false},
    [STARTING] = {"starting", TT_SM_BIT(OPEN) | TT_SM_BIT(ENDING), false},
    [OPEN] = {"open", TT_SM_BIT(ENDING), false},
    [ENDING] = {"ending", 0, true},
};
static const struct tt_sm_def machine = {"provider", states, 4, is_sane};

/* ---- teardown ---- */

static void closed(void *ctx)
{
    struct tf_plugin *plugin = ctx;
    bool was_requested = plugin->is_stopped && plugin->err.code == TT_OK;
    plugin->config.ended(plugin->config.ctx, was_requested ? NULL : &plugin->err);
    tt_sm_fini(&plugin->sm);
    tt_free(plugin->path);
    tt_free(plugin->sha256);
    tt_free(plugin->profile);
    tt_free(plugin->env);
    tt_free(plugin->token_file);
    tt_secret_free(plugin->token);
    tt_crash_context_unref(plugin->crash_context);
    tt_free(plugin);
}

static void end(struct tf_plugin *plugin)
{
    tt_sm_move(&plugin->sm, ENDING);
    if (plugin->client != NULL) {
        tt_http_client_close(plugin->client, closed, plugin);
    } else {
        closed(plugin);
    }
}

struct tt_str tf_crash_message(struct tt_str log)
{
    static const char *const marks[] = {"panic: ", "fatal error: "};
    for (size_t i = 0; i < sizeof marks / sizeof marks[0]; i++) {
        ptrdiff_t at = tt_str_find_str(log, tt_str_c(marks[i]));
        if (at >= 0) {
            struct tt_str rest = tt_str_skip(log, (size_t)at), line = TT_STR_NONE;
            (void)tt_str_cut(&rest, '\n', &line); /* known to be non-empty */
            return tt_utf8_head(line, line.len);
        }
    }
    return TT_STR("");
}

static void process_ended(void *ctx, const struct tt_process_end *result)
{
    struct tf_plugin *plugin = ctx;
    struct tt_str crash = tf_crash_message(result->log);
    /* The process may have been stopped because it was already crashing. */
    bool is_requested = plugin->is_stopped && result->code != TT_OK && crash.len == 0;
    plugin->process = NULL;
    if (plugin->err.code == TT_OK && crash.len > 0) {
        TT_IGNORE(
            TT_FAIL(&plugin->err, TT_EUNAVAILABLE, "the provider exited: %.*s", TT_STR_ARG(crash)));
    } else if (plugin->err.code == TT_OK && result->code == TT_EFORBIDDEN) {
        /* The provider never ran, so the log is the guard's. */
        TT_IGNORE(TT_FAIL(&plugin->err, TT_EUNAVAILABLE, "%s%s%.*s", result->message,
                          result->log.len > 0 ? ": " : "", TT_STR_ARG(tt_str_trim(result->log))));
    } else if (plugin->err.code == TT_OK && !is_requested) {
        TT_IGNORE(
            result->code != TT_OK
                ? TT_FAIL(&plugin->err, TT_EUNAVAILABLE, "the provider exited: %s", result->message)
                : TT_FAIL(&plugin->err, TT_EUNAVAILABLE, "the provider exited with status %d",
                          result->exit_status));
    }
    end(plugin);
}

void tf_plugin_stop(struct tf_plugin *plugin)
{
    plugin->is_stopped = true;
    if (plugin->process != NULL) {
        tt_process_cancel(plugin->process);
    }
}

/* ---- the handshake ---- */

int tf_handshake_read(struct tt_str line, unsigned *ret_protocol, struct tt_str *ret_path,
                      struct tt_err *err)
{
    struct tt_str parts[HANDSHAKE_PARTS] = {TT_STR_NONE};
    uint64_t protocol = 0;
    size_t count = 0;
    while (count < HANDSHAKE_PARTS && tt_str_cut(&line, '|', &parts[count])) {
        count++;
    }
    if (count < HANDSHAKE_PARTS || !tt_str_eq_c(parts[0], "1") ||
        !tt_str_to_u64(parts[1], &protocol)) {
        return TT_FAIL(err, TT_EPROTO, "the program is not a Terraform provider");
    }
    if ((protocol != 5 && protocol != 6) || !tt_str_eq_c(parts[2], "unix") ||
        !tt_str_eq_c(tt_str_trim(parts[4]), "grpc") || parts[3].len == 0) {
        return TT_FAIL(err, TT_EPROTO,
                       "the provider supports neither protocol 5 nor 6 over a Unix socket");
    }
    *ret_protocol = (unsigned)protocol;
    *ret_path = parts[3];
    return TT_OK;
}

static int open_client(struct tf_plugin *plugin, struct tt_str path, struct tt_err *err)
{
    struct stat now;
    if (stat(plugin->path, &now) != 0 || now.st_ino != plugin->checked.st_ino ||
        now.st_dev != plugin->checked.st_dev ||
        now.st_ctim.tv_sec != plugin->checked.st_ctim.tv_sec ||
        now.st_ctim.tv_nsec != plugin->checked.st_ctim.tv_nsec) {
        return TT_FAIL(err, TT_ECONFLICT, "%s was modified while it was starting", plugin->path);
    }
    TT_AUTO_FREE char *unix_path = tt_str_xdup(path);
    const struct tt_http_client_config config = {
        .loop = plugin->config.loop, .unix_path = unix_path, .keepalive_ms = KEEPALIVE_MS};
    return tt_http_client_new(&config, &plugin->client, err);
}

static void on_output(void *ctx, struct tt_str out)
{
    struct tf_plugin *plugin = ctx;
    ptrdiff_t size = tt_str_find(out, '\n');
    struct tt_str path;
    if (tt_sm_state(&plugin->sm) != STARTING || plugin->err.code != TT_OK || plugin->is_stopped ||
        size < 0) {
        return;
    }
    TT_CRASH_SCOPE(plugin->crash_context);
    int r =
        tf_handshake_read(tt_str_head(out, (size_t)size), &plugin->protocol, &path, &plugin->err);
    if (r == TT_OK) {
        r = open_client(plugin, path, &plugin->err);
    }
    if (r != TT_OK) {
        tt_process_cancel(plugin->process);
        return;
    }
    tt_sm_move(&plugin->sm, OPEN);
    plugin->config.opened(plugin->config.ctx);
}

static void start(struct tf_plugin *plugin)
{
    const char *env[TT_PROCESS_ENV_MAX + 1] = {
        "TF_PLUGIN_MAGIC_COOKIE=d602bf8f470bc67ca7faa0386276bbdd4330efaf76d1a219cb4d6991ca9872b2",
        "PLUGIN_PROTOCOL_VERSIONS=5,6", "GOMEMLIMIT=1GiB",
        /* By default providers log every step, which costs far more than the call itself. */
        "TF_LOG_SDK=error", "TF_LOG_SDK_PROTO=error", "TF_LOG_SDK_FRAMEWORK=error",
        "TF_LOG_PROVIDER=error", NULL};
    const char *const argv[] = {plugin->path, NULL};
    for (size_t i = 0, at = 0; i < TT_PROCESS_ENV_MAX && at < plugin->config.launch.env.len; i++) {
        if (env[i] == NULL) {
            env[i] = plugin->env + at;
            at += strlen(env[i]) + 1;
        }
    }
    const struct tt_process_file token = {
        plugin->token_file, plugin->token != NULL ? tt_secret_reveal(plugin->token) : TT_STR("")};
    const struct tt_process_request request = {
        .argv = argv,
        .env = env,
        .files = &token,
        .file_count = plugin->token != NULL,
        .profile = tt_str_c(plugin->profile).len > 0 ? plugin->profile : NULL,
        .is_packaged = plugin->profile != NULL,
        .kills_daemons = true,
        .timeout_ms = UINT32_MAX, /* the host stops it */
        .memory_size_max = MEMORY_SIZE_MAX,
        .output_size_max = OUTPUT_SIZE_MAX,
        .on_output = on_output,
        .done = process_ended,
        .ctx = plugin};
    tt_sm_move(&plugin->sm, STARTING);
    if (tt_process_start(plugin->config.runner, &request, &plugin->process, &plugin->err) !=
        TT_OK) {
        end(plugin);
    }
}

/* ---- the checksum, on libuv's thread pool ---- */

/* Computes the digest, which takes seconds for a large provider. Returns TT_ECANCELED, without
 * setting `err`, once *is_stopped is set. */
static int digest_of(int fd, const atomic_bool *is_stopped, unsigned char digest[SHA256_SIZE],
                     struct tt_err *err)
{
    TT_AUTO_FREE char *bytes = tt_xmalloc(READ_SIZE);
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    ssize_t size = 0;
    bool ok = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1;
    while (ok && !*is_stopped && (size = read(fd, bytes, READ_SIZE)) > 0) {
        ok = EVP_DigestUpdate(md, bytes, (size_t)size) == 1;
    }
    int code = errno;
    ok = ok && size == 0 && EVP_DigestFinal_ex(md, digest, NULL) == 1;
    EVP_MD_CTX_free(md);
    if (*is_stopped) {
        return TT_ECANCELED;
    }
    return ok ? TT_OK : TT_FAIL_ERRNO(err, code, "read the provider");
}

static void check(uv_work_t *work)
{
    struct tf_plugin *plugin = work->data;
    TT_CRASH_SCOPE(plugin->crash_context);
    unsigned char digest[SHA256_SIZE];
    char text[2 * SHA256_SIZE + 1];
    int fd = open(plugin->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &plugin->checked) != 0) {
        TT_IGNORE(TT_FAIL_ERRNO(&plugin->err, errno, "open %s", plugin->path));
    } else if (digest_of(fd, &plugin->is_stopped, digest, &plugin->err) == TT_OK) {
        (void)tt_hex_encode(digest, sizeof digest, text);
        if (!tt_str_eq_nocase(tt_str_c(text), tt_str_c(plugin->sha256))) {
            TT_IGNORE(
                TT_FAIL(&plugin->err, TT_ECONFLICT, "%s has the SHA-256 %s", plugin->path, text));
        }
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

static void checked(uv_work_t *work, int status)
{
    struct tf_plugin *plugin = work->data;
    TT_CRASH_SCOPE(plugin->crash_context);
    (void)status; /* never cancelled */
    if (plugin->err.code != TT_OK || plugin->is_stopped) {
        end(plugin);
    } else {
        start(plugin);
    }
}

struct tf_plugin *tf_plugin_new(const struct tf_plugin_config *config)
{
    struct tf_plugin *plugin = TT_NEW(struct tf_plugin);
    plugin->config = *config;
    plugin->crash_context = tt_crash_capture();
    plugin->path = tt_xstrdup(config->launch.path);
    plugin->sha256 = tt_str_xdup(config->launch.sha256);
    plugin->profile = config->launch.profile != NULL ? tt_xstrdup(config->launch.profile) : NULL;
    plugin->env = config->launch.env.len > 0
                      ? tt_xmemdup(config->launch.env.ptr, config->launch.env.len)
                      : NULL;
    if (config->launch.token.name != NULL) {
        plugin->token_file = tt_xstrdup(config->launch.token.name);
        plugin->token = tt_secret_new(config->launch.token.content);
    }
    tt_err_init(&plugin->err);
    tt_sm_init(&plugin->sm, &machine, CHECKING);
    plugin->check.data = plugin;
    int r = uv_queue_work(tt_loop_uv(config->loop), &plugin->check, check, checked);
    TT_ASSERT(r == 0); /* fails only without a callback */
    return plugin;
}

struct tt_http_client *tf_plugin_client(struct tf_plugin *plugin)
{
    TT_ASSERT(plugin->client != NULL);
    return plugin->client;
}

unsigned tf_plugin_protocol(const struct tf_plugin *plugin)
{
    return plugin->protocol;
}
