/* Passes a crash from the signal handler to the main loop, which commits its Quarantine.
 *
 * The crashed thread stays in the handler, so the strings of its site remain valid. It may hold a
 * lock that the commit needs, so it waits only for WAIT_MS.
 *
 * The file holds the signal, the revision, the controller, the object and the key, separated by NUL
 * bytes. It is not synced, because it only has to survive the process. */
#include "server/crash.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"
#include "reconciler/engine/quarantine.h"

enum { WAIT_MS = 5000, WAIT_STEP_MS = 5, RETRY_MS = 200, FILE_SIZE_MAX = 1 << 20 };

struct server_crashes {
    struct server_crashes_config config;
    struct tt_crash_guard guard;
    /* These three belong to the thread of the compliance scan. */
    struct tt_compliance_guard scan_guard;
    struct tt_quarantine_set scan_quarantined;
    uint64_t scan_hash; /* of the input of scan_quarantined */
    char path[PATH_MAX];
    struct tt_buf file;   /* holds the strings of `past` */
    struct tt_crash past; /* from the file; valid while guard.unrecorded is set */
    struct tt_crash live; /* of this process; valid once has_live is set */
    atomic_bool is_crashing, has_live, is_live_recorded;
    atomic_bool is_started; /* `wake` is open */
    struct tt_loop *loop;
    uv_async_t wake;
    struct tt_timer retry;
    struct tt_propose_op op;
    const struct tt_crash *proposed; /* the crash in `op`; NULL: none in flight */
};

/* ---- the signal handler ---- */

static const char *signal_name(int number)
{
    switch (number) {
    case SIGABRT:
        return "SIGABRT";
    case SIGSEGV:
        return "SIGSEGV";
    case SIGBUS:
        return "SIGBUS";
    case SIGFPE:
        return "SIGFPE";
    case SIGXCPU:
        return "SIGXCPU";
    case SIGILL:
        return "SIGILL";
    default:
        return "SIGTRAP";
    }
}

static void write_file(const char *path, const struct tt_crash *crash)
{
    char digits[20];
    uint64_t rest = crash->site.revision;
    for (size_t i = sizeof digits; i > 0; i--, rest /= 10) {
        digits[i - 1] = (char)('0' + rest % 10);
    }
    const struct tt_str fields[] = {tt_str_c(crash->signal), tt_str(digits, sizeof digits),
                                    tt_str_c(crash->site.controller), crash->site.object,
                                    crash->site.key};
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return;
    }
    for (size_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        if ((i > 0 && write(fd, "", 1) < 0) ||
            (fields[i].len > 0 && write(fd, fields[i].ptr, fields[i].len) < 0)) {
            break;
        }
    }
    (void)close(fd);
}

static void on_crash(struct tt_crash_handler *handler, const struct tt_crash_site *site, int number)
{
    struct server_crashes *crashes = TT_CONTAINER_OF(handler, struct server_crashes, guard.handler);
    if (!atomic_exchange(&crashes->is_crashing, true)) { /* other threads only wait for the first */
        crashes->live = (struct tt_crash){
            .site = *site, .server = crashes->config.name, .signal = signal_name(number)};
        write_file(crashes->path, &crashes->live);
        atomic_store(&crashes->has_live, true);
        if (atomic_load(&crashes->is_started)) {
            (void)uv_async_send(&crashes->wake); /* async-signal-safe */
        }
    }
    for (int ms = 0; ms < WAIT_MS && !atomic_load(&crashes->is_live_recorded); ms += WAIT_STEP_MS) {
        (void)poll(NULL, 0, WAIT_STEP_MS);
    }
}

/* ---- the main loop ---- */

static void mark_recorded(struct server_crashes *crashes, const struct tt_crash *crash)
{
    if (crash == &crashes->live || !atomic_load(&crashes->is_crashing)) {
        (void)unlink(crashes->path); /* a file that remains is only recorded again */
    }
    if (crash == &crashes->live) {
        atomic_store(&crashes->is_live_recorded, true);
    } else {
        atomic_store(&crashes->guard.unrecorded, NULL);
    }
}

static void on_committed(struct tt_propose_op *op)
{
    struct server_crashes *crashes = TT_CONTAINER_OF(op, struct server_crashes, op);
    const struct tt_crash *crash = TT_TAKE(crashes->proposed);
    if (op->code == TT_OK) {
        mark_recorded(crashes, crash);
    }
    if (atomic_load(&crashes->is_started)) {
        tt_timer_start(&crashes->retry, RETRY_MS, 0);
    }
}

/* Proposes the Quarantine of `crash`, or marks the crash as recorded if that exists. */
static int propose(struct server_crashes *crashes, struct tt_crash *crash, struct tt_err *err)
{
    const struct tt_engine_config *engine = &crashes->config.engine;
    TT_AUTO(tt_version) version = tt_store_version(engine->store);
    TT_AUTO(tt_kinds) kinds = tt_registry_get(engine->registry);
    TT_AUTO(tt_pass) pass = tt_pass_new(version, kinds, engine->clock, tt_random_u64());
    pass->seal = engine->seal;
    crash->controller =
        server_reconcilers_find(crashes->config.reconcilers, tt_str_c(crash->site.controller));
    int r = tt_quarantine_create(pass, crash, err);
    if (r != TT_OK) {
        return r;
    }
    if (pass->write_count == 0) {
        mark_recorded(crashes, crash);
        return TT_OK;
    }
    crashes->op =
        (struct tt_propose_op){.reply = tt_loop_mailbox(crashes->loop), .done = on_committed};
    r = tt_pass_encode(pass, engine->actor, &crashes->op.command, err);
    if (r != TT_OK) {
        return r;
    }
    r = engine->proposer->propose(engine->proposer, &crashes->op);
    if (r != TT_OK) {
        return TT_FAIL(err, r, "propose: %s", tt_err_name(r));
    }
    crashes->proposed = crash;
    return TT_OK;
}

static void record_next(struct server_crashes *crashes)
{
    struct tt_crash *crash = NULL;
    if (atomic_load(&crashes->has_live)) {
        crash = atomic_load(&crashes->is_live_recorded) ? NULL : &crashes->live;
    } else if (atomic_load(&crashes->guard.unrecorded) != NULL) {
        crash = &crashes->past;
    }
    struct tt_err err;
    tt_err_init(&err);
    if (crash != NULL && crashes->proposed == NULL && propose(crashes, crash, &err) != TT_OK) {
        TT_LOG(TT_LOG_WARN, "server", "cannot create a Quarantine; retrying", TT_F_ERR(&err));
        tt_timer_start(&crashes->retry, (uint64_t)RETRY_MS * 5, 0);
    }
}

static void log_crash(const char *message, const struct tt_crash *crash)
{
    TT_LOG(TT_LOG_ERROR, "server", message, TT_F_C("controller", crash->site.controller),
           TT_F_STR("name", crash->site.key.len > 0 ? crash->site.key : crash->site.object),
           TT_F_C("signal", crash->signal));
}

static void on_wake(uv_async_t *handle)
{
    struct server_crashes *crashes = handle->data;
    log_crash("a controller crashed; quarantining its object before exiting", &crashes->live);
    record_next(crashes);
}

static void on_retry(struct tt_timer *timer)
{
    record_next(TT_CONTAINER_OF(timer, struct server_crashes, retry));
}

/* ---- the compliance scan ---- */

/* Loads the scan's Quarantines only if they have changed, because loading logs each of them. */
static void load_for_scan(struct tt_compliance_guard *guard)
{
    static const struct tt_controller scanner = {.name = TT_COMPLIANCE_CONTROLLER};
    struct server_crashes *crashes = TT_CONTAINER_OF(guard, struct server_crashes, scan_guard);
    /* Read before the version, which then contains the crash if it is no longer unrecorded. */
    const struct tt_crash_site *unrecorded = atomic_load(&crashes->guard.unrecorded);
    TT_AUTO(tt_version) version = tt_store_version(crashes->config.engine.store);
    uint64_t hash = TT_FNV_OFFSET_BASIS + (unrecorded != NULL);
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR(TT_QUARANTINE_PREFIX), TT_STR(TT_QUARANTINE_PREFIX_END), 0,
                        &scan, NULL);
    TT_ASSERT(r == TT_OK); /* a version's own revision is always readable */
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        hash = tt_fnv1a_str(hash + item->mod_revision, item->key);
    }
    if (hash != crashes->scan_hash) {
        crashes->scan_hash = hash;
        tt_quarantine_set_load(&crashes->scan_quarantined, &scanner, version, unrecorded);
    }
}

static bool is_quarantined_for_scan(const struct tt_compliance_guard *guard, struct tt_str key)
{
    const struct tt_quarantine_set *set =
        &TT_CONTAINER_OF(guard, const struct server_crashes, scan_guard)->scan_quarantined;
    return set->hides_any && (tt_quarantine_hides(set, key) ||
                              tt_quarantine_hides_namespace(set, tt_key_queue_namespace(key)));
}

struct tt_scanner *server_crashes_new_scanner(struct server_crashes *crashes)
{
    const struct tt_engine_config *engine = &crashes->config.engine;
    crashes->scan_guard = (struct tt_compliance_guard){&crashes->guard.handler, load_for_scan,
                                                       is_quarantined_for_scan};
    return tt_scanner_new(engine->store, engine->registry, engine->clock, &crashes->scan_guard);
}

/* ---- lifecycle ---- */

/* Parses the file into `past`. Returns false if it is incomplete. */
static bool parse_file(struct server_crashes *crashes)
{
    struct tt_str rest = tt_buf_view(&crashes->file);
    struct tt_str fields[4];
    for (size_t i = 0; i < 4; i++) {
        ptrdiff_t end = tt_str_find(rest, '\0');
        if (end < 0) {
            return false;
        }
        fields[i] = tt_str_head(rest, (size_t)end);
        rest = tt_str_skip(rest, (size_t)end + 1);
    }
    crashes->past =
        (struct tt_crash){.site = {.controller = fields[2].ptr, .object = fields[3], .key = rest},
                          .server = crashes->config.name,
                          .signal = fields[0].ptr,
                          .is_past = true};
    return tt_str_to_u64(fields[1], &crashes->past.site.revision) && fields[2].len > 0 &&
           fields[3].len + rest.len > 0;
}

struct server_crashes *server_crashes_new(const struct server_crashes_config *config)
{
    struct server_crashes *crashes = TT_NEW(struct server_crashes);
    crashes->config = *config;
    crashes->guard.handler.crashed = on_crash;
    (void)snprintf(crashes->path, sizeof crashes->path, "%s/crash", config->data_dir);
    if (!tt_path_exists(crashes->path)) {
        return crashes;
    }
    if (tt_file_read(crashes->path, FILE_SIZE_MAX, &crashes->file, NULL) == TT_OK &&
        parse_file(crashes)) {
        log_crash("a controller crashed before the restart; quarantining its object",
                  &crashes->past);
        atomic_store(&crashes->guard.unrecorded, &crashes->past.site);
    } else {
        TT_LOG(TT_LOG_WARN, "server", "ignoring an unreadable crash file",
               TT_F_C("path", crashes->path));
    }
    return crashes;
}

struct tt_crash_guard *server_crashes_guard(struct server_crashes *crashes)
{
    return &crashes->guard;
}

void server_crashes_start(struct server_crashes *crashes, struct tt_loop *loop)
{
    crashes->loop = loop;
    int r = uv_async_init(tt_loop_uv(loop), &crashes->wake, on_wake);
    TT_ASSERT(r == 0); /* the loop already has its wakeup descriptor */
    crashes->wake.data = crashes;
    tt_timer_init(&crashes->retry, loop, on_retry);
    atomic_store(&crashes->is_started, true);
    record_next(crashes);
}

void server_crashes_stop(struct server_crashes *crashes)
{
    atomic_store(&crashes->is_started, false);
    uv_close((uv_handle_t *)&crashes->wake, NULL);
    tt_timer_close(&crashes->retry, NULL);
}

void server_crashes_free(struct server_crashes *crashes)
{
    if (crashes != NULL) {
        tt_quarantine_set_fini(&crashes->scan_quarantined);
        tt_buf_fini(&crashes->file);
        tt_free(crashes);
    }
}

void server_crashes_write_metrics(const struct server_crashes *crashes, struct tt_buf *buf)
{
    TT_AUTO(tt_version) version = tt_store_version(crashes->config.engine.store);
    tt_buf_printf(buf,
                  "# HELP tutti_quarantines Crashes of controllers whose Quarantine has not been "
                  "deleted.\n# TYPE tutti_quarantines gauge\ntutti_quarantines %" PRIu64 "\n",
                  tt_version_count_range(version, TT_STR(TT_QUARANTINE_PREFIX),
                                         TT_STR(TT_QUARANTINE_PREFIX_END)));
    tt_buf_printf(buf,
                  "# HELP tutti_quarantine_pauses Quarantines that pause a controller in one or "
                  "all namespaces.\n# TYPE tutti_quarantine_pauses gauge\n"
                  "tutti_quarantine_pauses %" PRIu64 "\n",
                  tt_quarantine_count_pauses(version));
}
