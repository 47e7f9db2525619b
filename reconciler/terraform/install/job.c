/* The cache is the directory providers/HOST/NAMESPACE/TYPE/VERSION in the data directory. It holds
 * executables, whose names end in their checksum, and a symbolic link for each hash of their
 * packages. Both appear by rename, so a crash leaves only a staging directory behind.
 *
 *   allow list → cache → newest version of all origins → package → hashes → cache
 *
 * Failure: nothing is stored. A damaged cache entry is installed again. */
#include "reconciler/terraform/install/job.h"

#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/file.h"

enum { TEXT_SIZE_MAX = 16 << 10 };

const char *job_format(struct job *job, const char *fmt, ...)
{
    TT_AUTO_BUF struct tt_buf text;
    va_list args;
    tt_buf_init(&text, TEXT_SIZE_MAX);
    va_start(args, fmt);
    tt_buf_vprintf(&text, fmt, args);
    va_end(args);
    const char *copy =
        tt_buf_ok(&text) && text.len > 0 ? tt_arena_strndup(job->arena, text.ptr, text.len) : NULL;
    return copy != NULL ? copy : "";
}

static bool contains(const struct hashes *set, const char *hash)
{
    for (size_t i = 0; i < set->count; i++) {
        if (strcmp(set->items[i], hash) == 0) {
            return true;
        }
    }
    return false;
}

void hashes_add(struct hashes *set, struct tt_str hash)
{
    uint8_t digest[TT_PROVIDER_DIGEST_SIZE];
    if (set->count < TT_PROVIDER_HASHES_MAX && tt_provider_hash_parse(hash, digest)) {
        (void)snprintf(set->items[set->count], HASH_TEXT_SIZE, "%.*s", TT_STR_ARG(hash));
        set->count += !contains(set, set->items[set->count]);
    }
}

/* Reports whether the package has one of the `required` hashes, or none is required. */
static bool has_hash(const struct package *package, const struct hashes *required)
{
    for (size_t i = 0; i < package->hashes.count; i++) {
        if (contains(required, package->hashes.items[i])) {
            return true;
        }
    }
    return required->count == 0;
}

/* ---- the cache ---- */

static const char *link_path(struct job *job, const char *dir, const char *hash)
{
    uint8_t digest[TT_PROVIDER_DIGEST_SIZE] = {0};
    char digits[SHA256_TEXT_SIZE];
    (void)tt_provider_hash_parse(tt_str_c(hash), digest); /* sets hold valid hashes only */
    (void)tt_hex_encode(digest, sizeof digest, digits);
    return job_format(job, "%s/%.2s-%s", dir, hash, digits);
}

/* Looks for an intact executable of a trusted package, if the constraint is a single version. */
static bool find_cached(struct job *job, const char *cache)
{
    char real[PATH_MAX];
    const char *dir = job_format(job, "%s/%s/%s", cache, job->address, job->constraints);
    bool is_exact =
        tt_provider_version_matches(tt_str_c(job->constraints), tt_str_c(job->constraints));
    for (size_t i = 0; is_exact && i < job->trusted.count; i++) {
        if (realpath(link_path(job, dir, job->trusted.items[i]), real) != NULL &&
            package_hash_file(job, real, job->package.sha256, NULL) == TT_OK &&
            tt_str_ends(tt_str_c(real), tt_str_c(job->package.sha256))) {
            job->package.path = job_format(job, "%s", real);
            job->version = job->constraints;
            return true;
        }
    }
    return false;
}

static int store(struct job *job, const char *cache, struct tt_err *err)
{
    struct package *package = &job->package;
    const char *dir = job_format(job, "%s/%s/%s", cache, job->address, job->version);
    const char *name =
        job_format(job, "terraform-provider-%s_%s", job->source.type, package->sha256);
    const char *path = job_format(job, "%s/%s", dir, name);
    const char *link = job_format(job, "%s/link", job->staging);
    char present[SHA256_TEXT_SIZE];
    int r = tt_dir_create(dir, 0700, err);
    if (r != TT_OK) {
        return r;
    }
    /* Replacing an intact file would fail a provider that is starting from it. */
    bool is_intact = package_hash_file(job, path, present, NULL) == TT_OK &&
                     strcmp(present, package->sha256) == 0;
    bool ok = is_intact || rename(package->path, path) == 0;
    for (size_t i = 0; ok && i < package->hashes.count; i++) {
        ok = symlink(name, link) == 0 &&
             rename(link, link_path(job, dir, package->hashes.items[i])) == 0;
    }
    package->path = path;
    return ok ? tt_dir_sync(dir, err) : TT_FAIL_ERRNO(err, errno, "store the provider in %s", dir);
}

/* ---- installing ---- */

static int select_version(struct job *job, struct tt_err *err)
{
    const struct tt_install_options *options = job->options;
    const char *mirrors = options->mirrors != NULL ? options->mirrors : "direct";
    struct tt_str rest = tt_str_c(mirrors), entry;
    bool has_skipped = false;
    /* An exact version needs no comparison, so later origins may be unreachable. */
    while ((job->version == NULL || strcmp(job->version, job->constraints) != 0) &&
           tt_str_cut(&rest, ',', &entry)) {
        const char *origin = job_format(job, "%.*s", TT_STR_ARG(tt_str_trim(entry)));
        bool is_allowed = options->allow != NULL || origin[0] == '/';
        int r = is_allowed ? origin_select(job, origin, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
        has_skipped = has_skipped || !is_allowed;
    }
    if (job->version != NULL) {
        return TT_OK;
    }
    return has_skipped ? TT_FAIL(err, TT_EFORBIDDEN,
                                 "downloads are disabled: add the source to --provider-allow on "
                                 "every server, or the package to a filesystem mirror")
                       : TT_FAIL(err, TT_ENOTFOUND, "no matching version is available from %s",
                                 options->mirrors != NULL ? mirrors : job->source.host);
}

static int install(struct job *job, const char *cache, struct tt_err *err)
{
    const char *path = NULL;
    int r = select_version(job, err);
    if (r != TT_OK) {
        return r;
    }
    r = origin_fetch(job, &path, err);
    if (r != TT_OK) {
        return r;
    }
    r = package_read(job, path, err);
    if (r != TT_OK) {
        return r;
    }
    bool is_published = has_hash(&job->package, &job->published);
    if (!is_published || !has_hash(&job->package, &job->trusted)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the package of version %s has the checksum %s, which is not among those "
                       "%s; it may have been tampered with",
                       job->version, job->package.hashes.items[0],
                       is_published ? "in the Provider's spec.hashes or status.lock"
                                    : "published with it");
    }
    return tt_str_ends(tt_str_c(path), TT_STR(".zip")) ? store(job, cache, err) : TT_OK;
}

int job_run(struct job *job, struct tt_err *err)
{
    char real[PATH_MAX];
    const char *allow = job->options->allow;
    if (allow != NULL && !tt_provider_source_matches(&job->source, tt_str_c(allow))) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the source is not allowed: add it to --provider-allow on every server");
    }
    if (realpath(job->data_dir, real) == NULL) {
        return TT_FAIL_ERRNO(err, errno, "resolve %s", job->data_dir);
    }
    const char *cache = job_format(job, "%s/providers", real);
    if (find_cached(job, cache)) {
        return TT_OK;
    }
    job->staging = job_format(job, "%s/%s", cache, job->staging);
    int r = tt_dir_remove_tree(job->staging, err); /* left by a crash */
    if (r == TT_OK) {
        r = tt_dir_create(job->staging, 0700, err);
    }
    if (r == TT_OK) {
        r = install(job, cache, err);
    }
    TT_IGNORE(tt_dir_remove_tree(job->staging, NULL)); /* the next job tries again */
    return r;
}

int tt_install_options_check(const struct tt_install_options *options, struct tt_err *err)
{
    struct tt_provider_source pattern;
    struct tt_str entry;
    for (struct tt_str rest = tt_str_c(options->allow); tt_str_cut(&rest, ',', &entry);) {
        if (!tt_provider_source_parse(tt_str_trim(entry), true, &pattern)) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "--provider-allow: \"%.*s\" must have the form [HOST/]NAMESPACE/TYPE, "
                           "where NAMESPACE and TYPE may be *",
                           TT_STR_ARG(entry));
        }
    }
    for (struct tt_str rest = tt_str_c(options->mirrors); tt_str_cut(&rest, ',', &entry);) {
        entry = tt_str_trim(entry);
        if (!tt_str_starts(entry, TT_STR("/")) && !tt_str_eq_c(entry, "direct") &&
            (!tt_str_starts(entry, TT_STR("https://")) || tt_str_find(entry, '@') >= 0)) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "--provider-mirror: each entry must be an absolute path, an https URL "
                           "without credentials, or direct");
        }
    }
    return TT_OK;
}
