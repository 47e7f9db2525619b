/* The states of an entry: queued → running → installed. An entry is dropped if its job fails, if
 * the request pins no package, if its executable changes, or to make room for another. */
#include "reconciler/terraform/install/installer.h"

#include <sys/stat.h>

#include "base/crash.h"
#include "base/json.h"
#include "base/log.h"
#include "reconciler/terraform/install/job.h"

enum {
    ENTRIES_MAX = 64,
    RUNNING_MAX = 2, /* leaves threads of libuv's pool for other work */
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 128 << 20,
    TEXT_SIZE_MAX = 16 << 10,
};

struct entry {
    struct tf_installer *installer;
    char *key;               /* owned; the request's source, version and hashes */
    struct tt_list requests; /* waiting for the job */
    struct job *job;         /* owned; NULL once installed */
    uv_work_t work;
    struct tt_crash_context *crash_context; /* owned; may be NULL */
    struct tt_err err;
    char *address, *path, *sha256, *lock; /* owned; set once installed */
    struct stat file;                     /* of `path` */
};

struct tf_installer {
    struct tt_loop *loop;
    const struct tt_install_options *options;
    const char *data_dir;
    struct entry *entries[ENTRIES_MAX]; /* owned; NULL: free */
    struct entry *running[RUNNING_MAX]; /* NULL: free */
    atomic_bool is_closed;
};

static void free_job(struct entry *entry)
{
    if (entry->job != NULL) {
        tt_arena_free(entry->job->arena);
        tt_free(TT_TAKE(entry->job));
    }
}

static void drop(struct entry *entry)
{
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        if (entry->installer->entries[i] == entry) {
            entry->installer->entries[i] = NULL;
        }
    }
    free_job(entry);
    tt_crash_context_unref(entry->crash_context);
    tt_free(entry->key);
    tt_free(entry->address);
    tt_free(entry->path);
    tt_free(entry->sha256);
    tt_free(entry->lock);
    tt_free(entry);
}

/* Frees a closed installer unless a job is running. */
static void free_if_idle(struct tf_installer *installer)
{
    for (size_t i = 0; i < RUNNING_MAX; i++) {
        if (installer->running[i] != NULL) {
            return;
        }
    }
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        if (installer->entries[i] != NULL) {
            drop(installer->entries[i]);
        }
    }
    tt_free(installer);
}

/* ---- jobs ---- */

/* Returns the lock as JSON. Hashes that the request trusts are not extended. */
static char *write_lock(const struct job *job)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_json_writer w;
    struct hashes all = job->trusted;
    const struct hashes *sets[] = {&job->package.hashes, &job->others};
    for (size_t i = 0; job->trusted.count == 0 && i < 2; i++) {
        for (size_t j = 0; j < sets[i]->count; j++) {
            hashes_add(&all, tt_str_c(sets[i]->items[j]));
        }
    }
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "source", job->address);
    tt_json_c(&w, "version", job->version);
    tt_json_array(&w, "hashes");
    for (size_t i = 0; i < all.count; i++) {
        tt_json_c(&w, NULL, all.items[i]);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    return tt_str_xdup(tt_buf_view(&text));
}

static void run(uv_work_t *work)
{
    struct entry *entry = work->data;
    TT_CRASH_SCOPE(entry->crash_context);
    struct job *job = entry->job;
    struct tt_err err;
    tt_err_init(&err);
    if (job_run(job, &err) != TT_OK) {
        TT_IGNORE(TT_FAIL(&entry->err, TT_EUNAVAILABLE, "cannot install %s%s%s: %s", job->address,
                          job->constraints[0] != '\0' ? " " : "", job->constraints,
                          tt_err_cause(&err)));
        return;
    }
    entry->address = tt_xstrdup(job->address);
    entry->path = tt_xstrdup(job->package.path);
    entry->sha256 = tt_xstrdup(job->package.sha256);
    entry->lock = write_lock(job);
    (void)stat(entry->path, &entry->file); /* a failure only repeats the job */
}

static void notify(const struct entry *entry, struct tf_install *install)
{
    const struct tf_installed installed = {entry->address, entry->path, entry->sha256, entry->lock};
    bool ok = entry->err.code == TT_OK;
    install->done(install, ok ? &installed : NULL, ok ? NULL : &entry->err);
}

static void start_jobs(struct tf_installer *installer);

static void finished(uv_work_t *work, int status)
{
    struct entry *entry = work->data;
    TT_CRASH_SCOPE(entry->crash_context);
    struct tf_installer *installer = entry->installer;
    (void)status; /* never cancelled through libuv */
    if (entry->err.code == TT_OK && entry->job->origin != NULL) {
        TT_LOG(TT_LOG_INFO, "terraform", "installed a provider", TT_F_C("source", entry->address),
               TT_F_C("version", entry->job->version), TT_F_C("origin", entry->job->origin));
    }
    for (struct tt_list *link; (link = tt_list_pop_front(&entry->requests)) != NULL;) {
        notify(entry, TT_CONTAINER_OF(link, struct tf_install, link));
    }
    for (size_t i = 0; i < RUNNING_MAX; i++) {
        installer->running[i] = installer->running[i] == entry ? NULL : installer->running[i];
    }
    if (entry->err.code == TT_OK && entry->job->trusted.count > 0) {
        free_job(entry);
    } else {
        drop(entry);
    }
    if (atomic_load(&installer->is_closed)) {
        free_if_idle(installer);
    } else {
        start_jobs(installer);
    }
}

static void start_jobs(struct tf_installer *installer)
{
    for (size_t slot = 0; slot < RUNNING_MAX; slot++) {
        for (size_t i = 0; installer->running[slot] == NULL && i < ENTRIES_MAX; i++) {
            struct entry *entry = installer->entries[i];
            if (entry == NULL || entry->work.data != NULL) {
                continue;
            }
            installer->running[slot] = entry->work.data = entry;
            entry->job->staging = job_format(entry->job, ".staging-%zu", slot);
            int r = uv_queue_work(tt_loop_uv(installer->loop), &entry->work, run, finished);
            TT_ASSERT(r == 0); /* fails only without a callback */
        }
    }
}

/* ---- requests ---- */

/* Returns the job for a request, or NULL if the request is invalid. */
static struct job *new_job(struct tf_installer *installer, yyjson_val *provider)
{
    TT_AUTO_FREE struct job *job = TT_NEW(struct job);
    struct tt_str constraints = tt_json_get_str(provider, "version");
    yyjson_val *hashes = yyjson_obj_get(provider, "hashes"), *hash;
    size_t i, n;
    yyjson_arr_foreach(hashes, i, n, hash)
    {
        hashes_add(&job->trusted, tt_json_str_of(hash));
    }
    if (!tt_provider_source_parse(tt_json_get_str(provider, "source"), false, &job->source) ||
        (hashes != NULL && job->trusted.count == 0)) {
        return NULL;
    }
    job->options = installer->options;
    job->data_dir = installer->data_dir;
    job->is_cancelled = &installer->is_closed;
    job->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    job->address = job_format(job, "%s/%s/%s", job->source.host, job->source.ns, job->source.type);
    job->constraints = job_format(job, "%.*s", TT_STR_ARG(constraints));
    return TT_TAKE(job);
}

static int add_entry(struct tf_installer *installer, yyjson_val *provider, struct tt_str key,
                     struct entry **ret, struct tt_err *err)
{
    size_t at = ENTRIES_MAX;
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        const struct entry *other = installer->entries[i];
        at = other == NULL || (at == ENTRIES_MAX && other->job == NULL) ? i : at;
    }
    if (at == ENTRIES_MAX) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "%d providers are being installed", ENTRIES_MAX);
    }
    struct job *job = new_job(installer, provider);
    if (job == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the Provider's source or status.lock is invalid");
    }
    if (installer->entries[at] != NULL) {
        drop(installer->entries[at]);
    }
    struct entry *entry = TT_NEW(struct entry);
    *entry = (struct entry){.installer = installer, .key = tt_str_xdup(key), .job = job};
    entry->crash_context = tt_crash_capture();
    tt_list_init(&entry->requests);
    tt_err_init(&entry->err);
    *ret = installer->entries[at] = entry;
    return TT_OK;
}

/* Returns the entry for `key`, or NULL if there is none or its executable has changed. */
static struct entry *find_entry(struct tf_installer *installer, struct tt_str key)
{
    struct stat now;
    for (size_t i = 0; i < ENTRIES_MAX; i++) {
        struct entry *entry = installer->entries[i];
        if (entry == NULL || !tt_str_eq_c(key, entry->key)) {
            continue;
        }
        if (entry->job != NULL ||
            (stat(entry->path, &now) == 0 && now.st_ino == entry->file.st_ino &&
             now.st_size == entry->file.st_size && now.st_mtime == entry->file.st_mtime)) {
            return entry;
        }
        drop(entry);
    }
    return NULL;
}

void tf_install_start(struct tf_installer *installer, yyjson_val *provider,
                      struct tf_install *install)
{
    static const char *const parts[] = {"source", "version", "hashes"};
    TT_AUTO_BUF struct tt_buf key;
    struct tt_err err;
    tt_err_init(&err);
    tt_buf_init(&key, TT_JSON_SIZE_MAX);
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        yyjson_val *part = yyjson_obj_get(provider, parts[i]);
        if (part != NULL) {
            tt_json_write(&key, part);
        }
    }
    struct entry *entry = find_entry(installer, tt_buf_view(&key));
    if (entry == NULL && add_entry(installer, provider, tt_buf_view(&key), &entry, &err) != TT_OK) {
        install->done(install, NULL, &err);
    } else if (entry->job == NULL) {
        notify(entry, install);
    } else {
        tt_list_push_back(&entry->requests, &install->link);
        start_jobs(installer);
    }
}

void tf_install_cancel(struct tf_install *install)
{
    tt_list_remove(&install->link);
}

struct tf_installer *tf_installer_new(struct tt_loop *loop,
                                      const struct tt_install_options *options,
                                      const char *data_dir)
{
    struct tf_installer *installer = TT_NEW(struct tf_installer);
    installer->loop = loop;
    installer->options = options;
    installer->data_dir = data_dir;
    return installer;
}

void tf_installer_close(struct tf_installer *installer)
{
    atomic_store(&installer->is_closed, true);
    free_if_idle(installer);
}
