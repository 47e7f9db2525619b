/* tuttictl cluster backup, verify, restore and recover.
 *
 * A backup streams a linearizable snapshot of all objects into FILE.part. The file is then synced,
 * verified and renamed, so FILE is always complete. restore and recover
 * operate on the data directory of a stopped server. They execute tuttid, which is searched for
 * next to this executable and then in PATH. */
#include <errno.h>
#include <stdio.h>
#include <unistd.h>
#include <uv.h>

#include "base/clock.h"
#include "base/file.h"
#include "ctl/cluster/backup_writer.h"
#include "ctl/common/output.h"
#include "ctl/common/session.h"
#include "lib/json/json.h"

enum { PATH_SIZE = 4096, EXEC_ARGS_MAX = 260, PROGRESS_MS = 1000 };

struct backup {
    struct ctl_backup_writer *writer; /* borrowed */
    uint64_t size;                    /* bytes received */
    uint64_t progress_ms;             /* time of the last progress report */
    struct tt_err err;                /* write error, set on the client's thread */
};

static void show_progress(struct backup *backup)
{
    uint64_t now_ms = tt_clock_ms(tt_clock_real());
    if (!ctl_is_interactive() || now_ms - backup->progress_ms < PROGRESS_MS) {
        return;
    }
    backup->progress_ms = now_ms;
    (void)fprintf(stderr, "%llu MiB\n", (unsigned long long)(backup->size >> 20));
}

static bool on_data(void *ctx, struct tt_str bytes)
{
    struct backup *backup = ctx;
    int r = ctl_backup_writer_add(backup->writer, bytes, &backup->err);
    backup->size += bytes.len;
    show_progress(backup);
    return r == TT_OK;
}

static int open_writer(const char *path, struct ctl_session *session,
                       struct ctl_backup_writer **ret_writer, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_FREE char *part = tt_xasprintf("%s.part", path);
    int r = ctl_get(session, TT_STR("/tutti/v1/cluster"), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    const struct ctl_backup_header header = {.cluster_id = tt_json_get_str(root, "clusterId"),
                                             .term = (uint64_t)tt_json_get_i64(root, "term", 0),
                                             .created_ms = tt_clock_wall_ms(tt_clock_real())};
    return ctl_backup_writer_new(part, &header, ret_writer, err);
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
    return r;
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
    const char *path = args->words[0];
    TT_AUTO(ctl_backup_writer) writer = NULL;
    TT_AUTO_BUF struct tt_buf header;
    struct ctl_stream_info info = {0};
    tt_buf_init(&header, 4096);
    int r = open_writer(path, args->session, &writer, err);
    if (r == TT_OK) {
        r = stream(&(struct backup){.writer = writer}, args->session, err);
    }
    if (r == TT_OK) {
        r = ctl_backup_writer_finish(writer, &info, &header, err);
    }
    if (r == TT_OK) {
        r = ctl_backup_writer_commit(writer, path, err);
    }
    if (r == TT_OK) {
        print_summary(path, "written", &info, tt_buf_view(&header));
    }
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
