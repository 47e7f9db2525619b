/* Reads the three kinds of origin, as Terraform's documentation specifies them: "Provider Registry
 * Protocol" with "Remote Service Discovery", "Provider Network Mirror Protocol", and the packed and
 * unpacked layouts of a filesystem mirror.
 *
 * Failure: an origin that does not know the provider offers no versions; any other failure ends the
 * job, so that an outage cannot select an older version from another origin. */
#include "reconciler/terraform/install/job.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "lib/curl/download.h"
#include "lib/json/json.h"

enum { DOCUMENT_SIZE_MAX = 4 << 20, ARCHIVE_SIZE_MAX = 1 << 30, KEYRING_SIZE_MAX = 1 << 20 };
enum { GPGV_CPU_S = 2, GPGV_MEMORY_SIZE = 256 << 20, GPGV_TIMEOUT_MS = 60000, POLL_MS = 10 };
#define ARCHIVE_SUFFIX "_" INSTALL_PLATFORM ".zip"
#define GPGV           "/usr/bin/gpgv"

static void offer(struct job *job, const char *origin, struct tt_str version)
{
    if (tt_provider_version_matches(version, tt_str_c(job->constraints)) &&
        (job->version == NULL || tt_provider_version_cmp(version, tt_str_c(job->version)) > 0)) {
        job->version = job_format(job, "%.*s", TT_STR_ARG(version));
        job->origin = origin;
    }
}

/* ---- filesystem mirrors ---- */

static int select_in_directory(struct job *job, const char *origin, struct tt_err *err)
{
    const char *path = job_format(job, "%s/%s", origin, job->address);
    struct tt_str prefix = tt_str_c(job_format(job, "terraform-provider-%s_", job->source.type));
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return errno == ENOENT ? TT_OK : TT_FAIL_ERRNO(err, errno, "read %s", path);
    }
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        struct tt_str name = tt_str_c(entry->d_name), rest = tt_str_skip(name, prefix.len);
        if (tt_str_starts(name, prefix) && tt_str_ends(rest, TT_STR(ARCHIVE_SUFFIX))) {
            offer(job, origin, tt_str_head(rest, rest.len - strlen(ARCHIVE_SUFFIX)));
        } else if (tt_path_exists(job_format(job, "%s/%s/" INSTALL_PLATFORM, path, name.ptr))) {
            offer(job, origin, name);
        }
    }
    (void)closedir(dir);
    return TT_OK;
}

static const char *find_in_directory(struct job *job)
{
    const char *archive = job_format(job, "%s/%s/terraform-provider-%s_%s" ARCHIVE_SUFFIX,
                                     job->origin, job->address, job->source.type, job->version);
    return tt_path_exists(archive) ? archive
                                   : job_format(job, "%s/%s/%s/" INSTALL_PLATFORM, job->origin,
                                                job->address, job->version);
}

/* ---- downloads ---- */

struct document {
    const char *url;  /* after redirects; the base of the URLs in the document */
    const char *path; /* in the staging directory */
    yyjson_val *root; /* of a JSON document */
};

/* Returns `url` resolved against `base`, or "" if it is invalid. */
static const char *resolve(struct job *job, const char *base, struct tt_str url)
{
    TT_AUTO_FREE char *text =
        url.len > 0 ? tt_download_resolve(base, job_format(job, "%.*s", TT_STR_ARG(url))) : NULL;
    return job_format(job, "%s", text != NULL ? text : "");
}

/* Downloads `url` to the file `name` in the staging directory. */
static int download(struct job *job, const char *url, const char *name, struct document *ret,
                    struct tt_err *err)
{
    TT_AUTO_FREE char *last = NULL;
    const struct tt_download request = {.url = url,
                                        .path = job_format(job, "%s/%s", job->staging, name),
                                        .size_max = tt_str_ends(tt_str_c(name), TT_STR(".zip"))
                                                        ? ARCHIVE_SIZE_MAX
                                                        : DOCUMENT_SIZE_MAX,
                                        .ca_file = job->options->ca_file,
                                        .proxy = job->options->proxy,
                                        .no_proxy = job->options->no_proxy,
                                        .is_cancelled = job->is_cancelled};
    int r = url[0] != '\0' ? tt_download(&request, &last, err)
                           : TT_FAIL(err, TT_EPROTO, "the response has no valid URL for %s", name);
    *ret = (struct document){.url = job_format(job, "%s", last ? last : ""), .path = request.path};
    return r;
}

static int download_json(struct job *job, const char *url, struct document *ret, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    yyjson_doc *doc = NULL;
    int r = download(job, url, "document", ret, err);
    if (r == TT_OK) {
        r = tt_file_read(ret->path, DOCUMENT_SIZE_MAX, &text, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (tt_json_read_large(job->arena, tt_buf_view(&text), DOCUMENT_SIZE_MAX, &doc, NULL) !=
        TT_OK) {
        return TT_FAIL(err, TT_EPROTO, "%s is not a JSON document", url);
    }
    ret->root = yyjson_doc_get_root(doc);
    return TT_OK;
}

/* Downloads a list of versions, which is empty if the origin does not know the provider. */
static int download_versions(struct job *job, const char *url, yyjson_val **ret, struct tt_err *err)
{
    struct document index;
    int r = download_json(job, url, &index, err);
    *ret = yyjson_obj_get(index.root, "versions");
    if (r == TT_ENOTFOUND) {
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* ---- network mirrors ---- */

static const char *mirror_url(struct job *job, const char *origin, const char *name)
{
    bool has_slash = tt_str_ends(tt_str_c(origin), TT_STR("/"));
    return job_format(job, "%s%s%s/%s.json", origin, has_slash ? "" : "/", job->address, name);
}

static int select_in_mirror(struct job *job, const char *origin, struct tt_err *err)
{
    yyjson_val *versions, *key, *val;
    size_t i, n;
    int r = download_versions(job, mirror_url(job, origin, "index"), &versions, err);
    yyjson_obj_foreach(versions, i, n, key, val)
    {
        offer(job, origin, tt_json_str_of(key));
    }
    return r;
}

static void add_hashes(struct hashes *set, yyjson_val *archive)
{
    yyjson_val *hash;
    size_t i, n;
    yyjson_arr_foreach(yyjson_obj_get(archive, "hashes"), i, n, hash)
    {
        hashes_add(set, tt_json_str_of(hash));
    }
}

static int locate_in_mirror(struct job *job, const char **ret_url, struct tt_err *err)
{
    struct document release;
    int r = download_json(job, mirror_url(job, job->origin, job->version), &release, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *own = tt_json_get(release.root, "archives." INSTALL_PLATFORM);
    add_hashes(&job->published, own);
    add_hashes(&job->others, tt_json_get(release.root, "archives.linux_amd64"));
    add_hashes(&job->others, tt_json_get(release.root, "archives.linux_arm64"));
    *ret_url = resolve(job, release.url, tt_json_get_str(own, "url"));
    return own != NULL
               ? TT_OK
               : TT_FAIL(err, TT_ENOTFOUND, "the mirror has no package for " INSTALL_PLATFORM);
}

/* ---- registries ---- */

static int select_in_registry(struct job *job, const char *origin, struct tt_err *err)
{
    struct document services;
    yyjson_val *versions, *item;
    size_t i, n;
    int r = download_json(
        job, job_format(job, "https://%s/.well-known/terraform.json", job->source.host), &services,
        err);
    if (r != TT_OK) {
        return r;
    }
    const char *base =
        resolve(job, services.url, tt_json_str_of(yyjson_obj_get(services.root, "providers.v1")));
    if (base[0] == '\0') {
        return TT_FAIL(err, TT_EPROTO, "%s is not a provider registry", job->source.host);
    }
    job->registry = job_format(job, "%s%s%s/%s", base, base[strlen(base) - 1] == '/' ? "" : "/",
                               job->source.ns, job->source.type);
    r = download_versions(job, job_format(job, "%s/versions", job->registry), &versions, err);
    yyjson_arr_foreach(versions, i, n, item)
    {
        offer(job, origin, tt_json_get_str(item, "version"));
    }
    return r;
}

/* Appends the packets of an ASCII-armored key (RFC 4880, section 6.2), because gpgv reads only
 * binary keyrings. Headers contain a colon, and the checksum starts with '='. */
static void dearmor(struct tt_str armor, struct tt_buf *keyring)
{
    TT_AUTO_BUF struct tt_buf digits;
    struct tt_str line;
    tt_buf_init(&digits, KEYRING_SIZE_MAX);
    while (tt_str_cut(&armor, '\n', &line)) {
        line = tt_str_trim(line);
        if (line.len > 0 && line.ptr[0] != '-' && line.ptr[0] != '=' &&
            tt_str_find(line, ':') < 0) {
            tt_buf_str(&digits, line);
        }
    }
    TT_AUTO_FREE char *bytes = tt_xmalloc(digits.len + 1);
    ptrdiff_t size = tt_base64_decode(tt_buf_view(&digits), bytes, digits.len);
    tt_buf_append(keyring, bytes, size > 0 ? (size_t)size : 0);
}

/* Limits gpgv, because a signature may contain nested compressed packets. Returns its wait status.
 */
static int wait_for_gpgv(const struct job *job, pid_t pid)
{
    const struct rlimit cpu = {GPGV_CPU_S, GPGV_CPU_S};
    const struct rlimit memory = {GPGV_MEMORY_SIZE, GPGV_MEMORY_SIZE};
    uint64_t deadline_ms = tt_clock_ms(tt_clock_real()) + GPGV_TIMEOUT_MS;
    int status = -1;
    (void)prlimit(pid, RLIMIT_CPU, &cpu, NULL); /* the deadline applies even if these fail */
    (void)prlimit(pid, RLIMIT_AS, &memory, NULL);
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (atomic_load(job->is_cancelled) || tt_clock_ms(tt_clock_real()) >= deadline_ms) {
            (void)kill(pid, SIGKILL);
        }
        (void)poll(NULL, 0, POLL_MS);
    }
    return status;
}

/* Verifies the files that locate_in_registry has put into the staging directory. */
static int run_gpgv(struct job *job, struct tt_err *err)
{
    TT_AUTO_FREE char *home = tt_xasprintf("--homedir=%s", job->staging);
    char name[] = "gpgv", keys[] = "--keyring=./keyring", signature[] = "SHA256SUMS.sig";
    char sums[] = "SHA256SUMS";
    char *const argv[] = {name, home, keys, signature, sums, NULL}, *const env[] = {NULL};
    posix_spawn_file_actions_t actions;
    pid_t pid = 0;
    int code = posix_spawn_file_actions_init(&actions);
    if (code == 0) {
        bool ok = posix_spawn_file_actions_addchdir_np(&actions, job->staging) == 0 &&
                  posix_spawn_file_actions_addopen(&actions, 2, "/dev/null", O_WRONLY, 0) == 0;
        code = ok ? posix_spawn(&pid, GPGV, &actions, NULL, argv, env) : ENOMEM;
        (void)posix_spawn_file_actions_destroy(&actions);
    }
    if (code != 0) {
        return TT_FAIL_ERRNO(err, code, "verifying a signature requires the gpgv package: " GPGV);
    }
    int status = wait_for_gpgv(job, pid);
    if (WIFSIGNALED(status)) {
        return TT_FAIL(err, TT_ETIMEOUT, "gpgv was stopped before it had verified SHA256SUMS");
    }
    return status == 0 ? TT_OK
                       : TT_FAIL(err, TT_ECONFLICT,
                                 "SHA256SUMS is not signed by a key that the registry lists");
}

static int verify_signature(struct job *job, const struct document *release, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf keyring;
    struct document signature;
    yyjson_val *key;
    size_t i, n;
    tt_buf_init(&keyring, KEYRING_SIZE_MAX);
    yyjson_arr_foreach(tt_json_get(release->root, "signing_keys.gpg_public_keys"), i, n, key)
    {
        dearmor(tt_json_get_str(key, "ascii_armor"), &keyring);
    }
    struct tt_str url = tt_json_get_str(release->root, "shasums_signature_url");
    int r = download(job, resolve(job, release->url, url), "SHA256SUMS.sig", &signature, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_file_write_atomic(job_format(job, "%s/keyring", job->staging), tt_buf_view(&keyring),
                             0600, err);
    return r != TT_OK ? r : run_gpgv(job, err);
}

/* Reads the signed checksums. The file name must include the version, or the signed list of another
 * release would be accepted. */
static int read_sums(struct job *job, const char *path, struct tt_str filename, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_str line, sum;
    int r = tt_file_read(path, DOCUMENT_SIZE_MAX, &text, err);
    if (r != TT_OK) {
        return r;
    }
    bool has_version =
        tt_str_find_str(filename, tt_str_c(job_format(job, "%s_", job->version))) > 0;
    for (struct tt_str rest = tt_buf_view(&text); tt_str_cut(&rest, '\n', &line);) {
        if (tt_str_cut(&line, ' ', &sum) && tt_str_find_str(line, TT_STR("_linux_")) >= 0) {
            hashes_add(tt_str_eq(tt_str_trim(line), filename) ? &job->published : &job->others,
                       tt_str_c(job_format(job, "zh:%.*s", TT_STR_ARG(sum))));
        }
    }
    return has_version && job->published.count > 0
               ? TT_OK
               : TT_FAIL(err, TT_ECONFLICT, "SHA256SUMS does not list the package of this version");
}

static int locate_in_registry(struct job *job, const char **ret_url, struct tt_err *err)
{
    struct document release, sums;
    int r = download_json(
        job, job_format(job, "%s/%s/download/linux/" INSTALL_ARCH, job->registry, job->version),
        &release, err);
    if (r != TT_OK) {
        return r;
    }
    *ret_url = resolve(job, release.url, tt_json_get_str(release.root, "download_url"));
    r = download(job, resolve(job, release.url, tt_json_get_str(release.root, "shasums_url")),
                 "SHA256SUMS", &sums, err);
    if (r != TT_OK) {
        return r;
    }
    r = verify_signature(job, &release, err);
    return r != TT_OK ? r
                      : read_sums(job, sums.path, tt_json_get_str(release.root, "filename"), err);
}

/* ---- any origin ---- */

int origin_select(struct job *job, const char *origin, struct tt_err *err)
{
    return origin[0] == '/'                ? select_in_directory(job, origin, err)
           : strcmp(origin, "direct") == 0 ? select_in_registry(job, origin, err)
                                           : select_in_mirror(job, origin, err);
}

int origin_fetch(struct job *job, const char **ret_path, struct tt_err *err)
{
    struct document archive;
    const char *url = "";
    if (job->origin[0] == '/') {
        *ret_path = find_in_directory(job);
        return TT_OK;
    }
    int r = strcmp(job->origin, "direct") == 0 ? locate_in_registry(job, &url, err)
                                               : locate_in_mirror(job, &url, err);
    if (r != TT_OK) {
        return r;
    }
    r = download(job, url, "package.zip", &archive, err);
    *ret_path = archive.path;
    return r;
}
