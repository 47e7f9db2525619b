/* tuttictl cluster backup, verify, restore and recover.
 *
 * A backup streams a linearizable snapshot of all objects into FILE.part, verifying and hashing it
 * in transit. The file is then synced and renamed, so FILE is always complete. restore and recover
 * operate on the data directory of a stopped server. They execute tuttid, which is searched for
 * next to this executable and then in PATH. */
#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <unistd.h>
#include <uv.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"
#include "ctl/cluster/backup_file.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/json/json.h"

enum { HASH_SIZE = 32, PATH_SIZE = 4096, EXEC_ARGS_MAX = 260, PROGRESS_MS = 1000 };

struct backup {
    const char *path;               /* final path; created only on success */
    char *part;                     /* "PATH.part" */
    int fd;                         /* owned; the .part file, or -1 */
    EVP_MD_CTX *hash;               /* owned; SHA-256 of everything but the trailer */
    struct ctl_stream_check *check; /* owned; verifies the server's stream */
    uint64_t progress_ms;           /* time of the last progress report */
    struct tt_err err;              /* write or verification error, set on the client's thread */
    struct tt_buf header;           /* owned; the JSON header line */
};

static int write_all(struct backup *backup, struct tt_str bytes, struct tt_err *err)
{
    while (bytes.len > 0) {
        ssize_t size = write(backup->fd, bytes.ptr, bytes.len);
        if (size < 0 && errno == EINTR) {
            continue;
        }
        if (size < 0) {
            return TT_FAIL_ERRNO(err, errno, "write %s", backup->part);
        }
        bytes = tt_str_skip(bytes, (size_t)size);
    }
    return TT_OK;
}

static int write_hashed(struct backup *backup, struct tt_str bytes, struct tt_err *err)
{
    if (EVP_DigestUpdate(backup->hash, bytes.ptr, bytes.len) != 1) {
        return TT_FAIL(err, TT_EINTERNAL, "SHA-256 failed");
    }
    return write_all(backup, bytes, err);
}

static void show_progress(struct backup *backup)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    struct ctl_stream_info info;
    if (!ctl_is_interactive() || now_ms - backup->progress_ms < PROGRESS_MS) {
        return;
    }
    backup->progress_ms = now_ms;
    ctl_stream_check_info(backup->check, &info);
    (void)fprintf(stderr, "%llu MiB\n", (unsigned long long)(info.size >> 20));
}

static bool on_data(void *ctx, struct tt_str bytes)
{
    struct backup *backup = ctx;
    int r = ctl_stream_check_feed(backup->check, bytes, &backup->err);
    if (r == TT_OK) {
        r = write_hashed(backup, bytes, &backup->err);
    }
    show_progress(backup);
    return r == TT_OK;
}

/* Writes the magic and the metadata that a restore needs in addition to the objects. */
static int add_header(struct backup *backup, struct ctl_session *session, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    struct tt_buf *text = &backup->header;
    char created[TT_TIME_TEXT_SIZE];
    int r = ctl_get(session, TT_STR("/tutti/v1/cluster"), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    size_t size = tt_time_format(tt_clock_wall_ms(tt_clock_real()), created);
    struct tt_json_writer w;
    tt_json_begin(&w, text);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "clusterId", tt_json_get_str(root, "clusterId"));
    tt_json_i64(&w, "term", tt_json_get_i64(root, "term", 0));
    tt_json_str(&w, "created", tt_str(created, size));
    tt_json_object_end(&w);
    tt_buf_char(text, '\n');
    r = write_hashed(backup, TT_STR(CTL_BACKUP_MAGIC), err);
    return r == TT_OK ? write_hashed(backup, tt_buf_view(text), err) : r;
}

static int add_trailer(struct backup *backup, struct tt_err *err)
{
    uint8_t hash[HASH_SIZE];
    char hex[2 * HASH_SIZE + 1];
    char trailer[CTL_BACKUP_TRAILER_SIZE + 1];
    if (EVP_DigestFinal_ex(backup->hash, hash, NULL) != 1) {
        return TT_FAIL(err, TT_EINTERNAL, "SHA-256 failed");
    }
    (void)tt_hex_encode(hash, sizeof hash, hex); /* fixed size */
    int size = snprintf(trailer, sizeof trailer, "\nsha256 %s\n", hex);
    TT_ASSERT(size == CTL_BACKUP_TRAILER_SIZE);
    return write_all(backup, tt_str(trailer, (size_t)size), err);
}

static int stream(struct backup *backup, struct ctl_session *session, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    const struct ctl_request request = {.method = "GET",
                                        .path = TT_STR("/tutti/v1/cluster/backup"),
                                        .accept = "application/octet-stream",
                                        .timeout_ms = UINT64_MAX,
                                        .data = on_data,
                                        .ctx = backup};
    tt_err_init(&backup->err);
    int r = ctl_send(session, &request, &response, err);
    if (backup->err.code != TT_OK) {
        *err = backup->err;
        return backup->err.code;
    }
    return r == TT_OK ? ctl_stream_check_end(backup->check, err) : r;
}

static int finish(struct backup *backup, struct tt_err *err)
{
    if (fsync(backup->fd) != 0) {
        return TT_FAIL_ERRNO(err, errno, "sync %s", backup->part);
    }
    if (rename(backup->part, backup->path) != 0) {
        return TT_FAIL_ERRNO(err, errno, "rename %s", backup->part);
    }
    const char *slash = strrchr(backup->path, '/');
    TT_AUTO_FREE char *dir = slash != NULL && slash != backup->path
                                 ? tt_xstrndup(backup->path, (size_t)(slash - backup->path))
                                 : tt_xstrdup(slash != NULL ? "/" : ".");
    return tt_dir_sync(dir, err);
}

static int write_backup(struct backup *backup, struct ctl_session *session, struct tt_err *err)
{
    backup->fd = open(backup->part, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (backup->fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", backup->part);
    }
    backup->hash = EVP_MD_CTX_new();
    backup->check = ctl_stream_check_new();
    if (backup->hash == NULL || EVP_DigestInit_ex(backup->hash, EVP_sha256(), NULL) != 1) {
        return TT_FAIL(err, TT_EINTERNAL, "SHA-256 is not available");
    }
    int r = add_header(backup, session, err);
    if (r == TT_OK) {
        r = stream(backup, session, err);
    }
    if (r == TT_OK) {
        r = add_trailer(backup, err);
    }
    return r == TT_OK ? finish(backup, err) : r;
}

/* Prints a one-line summary of a backup. The revision is that of the objects in the file. */
static void print_summary(const char *path, const char *outcome, const struct ctl_stream_info *info,
                          struct tt_str header)
{
    yyjson_doc *doc = yyjson_read(header.ptr, header.len, YYJSON_READ_NUMBER_AS_RAW);
    yyjson_val *root = yyjson_doc_get_root(doc);
    ctl_print("%s: %s; revision %llu of cluster %.*s, created %.*s: %llu objects and records, %llu "
              "bytes\n",
              path, outcome, (unsigned long long)info->revision,
              TT_STR_ARG(tt_json_get_str(root, "clusterId")),
              TT_STR_ARG(tt_json_get_str(root, "created")), (unsigned long long)info->row_count,
              (unsigned long long)info->size);
    yyjson_doc_free(doc);
}

static int run_backup(const struct ctl_args *args, struct tt_err *err)
{
    struct backup backup = {.fd = -1};
    tt_buf_init(&backup.header, 4096);
    backup.path = args->words[0];
    backup.part = tt_xasprintf("%s.part", backup.path);
    int r = write_backup(&backup, args->session, err);
    if (r == TT_OK) {
        struct ctl_stream_info info;
        ctl_stream_check_info(backup.check, &info);
        print_summary(backup.path, "written", &info, tt_buf_view(&backup.header));
    } else if (backup.fd >= 0) {
        (void)unlink(backup.part); /* the first error is the one to report */
    }
    if (backup.fd >= 0) {
        (void)close(backup.fd); /* already synced, or abandoned */
    }
    EVP_MD_CTX_free(backup.hash);
    ctl_stream_check_free(backup.check);
    tt_buf_fini(&backup.header);
    tt_free(backup.part);
    return r;
}

static int run_verify(const struct ctl_args *args, struct tt_err *err)
{
    struct ctl_stream_info info = {0};
    TT_AUTO_BUF struct tt_buf header;
    tt_buf_init(&header, 4096);
    int r = ctl_backup_verify(args->words[0], &info, &header, err);
    if (r == TT_OK) {
        print_summary(args->words[0], "verified", &info, tt_buf_view(&header));
    }
    return r;
}

/* ---- offline commands ---- */

/* Replaces this process with `tuttid VERB ...`. Returns only on failure. */
static int exec_tuttid(const char *verb, int argc, char **argv, struct tt_err *err)
{
    char path[PATH_SIZE];
    char *arguments[EXEC_ARGS_MAX];
    char name[] = "tuttid";
    TT_AUTO_FREE char *word = tt_xstrdup(verb);
    if (argc > EXEC_ARGS_MAX - 3) {
        return TT_FAIL(err, TT_EBADREQUEST, "too many arguments");
    }
    arguments[0] = name;
    arguments[1] = word;
    for (int i = 0; i < argc; i++) {
        arguments[2 + i] = argv[i];
    }
    arguments[2 + argc] = NULL;
    size_t size = sizeof path - sizeof name;
    if (uv_exepath(path, &size) == 0) {
        char *slash = strrchr(path, '/');
        memcpy(slash != NULL ? slash + 1 : path, name, sizeof name);
        (void)execv(path, arguments); /* on failure, fall back to PATH */
    }
    (void)execvp(name, arguments);
    return TT_FAIL_ERRNO(err, errno, "run tuttid %s", verb);
}

static int run_restore(const struct ctl_args *args, struct tt_err *err)
{
    return exec_tuttid("restore", args->argc, args->argv, err);
}

static int run_recover(const struct ctl_args *args, struct tt_err *err)
{
    return exec_tuttid("recover", args->argc, args->argv, err);
}

const struct ctl_command ctl_backup_commands[] = {
    {
        .name = "cluster backup",
        .usage = "FILE",
        .summary = "Save all objects to a verified backup file.",
        .help = "Secrets in the backup stay encrypted. Store the encryption key (seal.key) and\n"
                "the CA key (ca.key) separately.\n\n"
                "Examples:\n"
                "  tuttictl cluster backup /backup/tutti-monday",
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_backup,
    },
    {
        .name = "cluster verify",
        .usage = "FILE",
        .summary = "Verify a backup file offline.",
        .help = "Examples:\n"
                "  tuttictl cluster verify /backup/tutti-monday",
        .args_min = 1,
        .args_max = 1,
        .run = run_verify,
    },
    {
        .name = "cluster restore",
        .usage = "--from FILE --data-dir DIR --name NAME --peer-address HOST:PORT",
        .summary = "Restore a backup into a new data directory (runs tuttid restore).",
        .help =
            "See docs/ops/backup.md for the procedure.\n\n"
            "Examples:\n"
            "  tuttictl cluster restore --from cluster.backup --data-dir /var/lib/tutti/server \\\n"
            "    --name s1 --peer-address 10.0.0.1:7443",
        .has_raw_arguments = true,
        .run = run_restore,
    },
    {
        .name = "cluster recover",
        .usage = "--data-dir DIR",
        .summary = "Recover from quorum loss with one server (runs tuttid recover).",
        .help = "See docs/ops/recovery.md for the procedure.\n\n"
                "Examples:\n"
                "  tuttictl cluster recover --data-dir /var/lib/tutti/server",
        .has_raw_arguments = true,
        .run = run_recover,
    },
    {.name = NULL},
};
