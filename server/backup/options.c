/* Rejects options that would have no effect, so that a mistake cannot go unnoticed until a backup
 * is needed. */
#include "server/backup/options.h"

#include <libgen.h>
#include <limits.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/mem.h"

enum { RETENTION_MAX = 10000 };

/* Reports whether `text` can be used in a URL without escaping. */
static bool is_plain(const char *text)
{
    static const char allowed[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-/";
    return text[strspn(text, allowed)] == '\0' && strstr(text, "//") == NULL &&
           strstr(text, "/.") == NULL;
}

static int check_s3(struct backup_options *o, struct tt_err *err)
{
    const struct tt_str scheme = TT_STR("s3://");
    const struct tt_str endpoint = tt_str_c(o->s3_endpoint);
    o->folder = tt_str_skip(tt_str_c(o->s3), scheme.len);
    if (!tt_str_starts(tt_str_c(o->s3), scheme) || !is_plain(o->s3 + scheme.len) ||
        !tt_str_cut(&o->folder, '/', &o->bucket) || o->bucket.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--backup-s3 must be s3://BUCKET or s3://BUCKET/FOLDER, with only letters, "
                       "digits, '.', '_', '-' and '/'");
    }
    o->folder.len -= tt_str_ends(o->folder, TT_STR("/"));
    if (o->s3_credentials == NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--backup-s3 requires --backup-s3-credentials");
    }
    if (o->s3_endpoint != NULL && !tt_str_starts(endpoint, TT_STR("https://")) &&
        !tt_str_starts(endpoint, TT_STR("http://"))) {
        return TT_FAIL(err, TT_EBADREQUEST, "--backup-s3-endpoint must be an http(s):// URL");
    }
    o->s3_region = o->s3_region != NULL ? o->s3_region : "us-east-1";
    return TT_OK;
}

/* Appends the absolute form of `path`, which need not exist, with a final slash. The path's length
 * bounds the recursion. */
static void append_resolved(struct tt_buf *buf, const char *path)
{
    char real[PATH_MAX];
    if (realpath(path, real) != NULL) {
        tt_buf_printf(buf, "%s/", strcmp(real, "/") == 0 ? "" : real);
        return;
    }
    TT_AUTO_FREE char *for_parent = tt_xstrdup(path);
    TT_AUTO_FREE char *for_name = tt_xstrdup(path);
    const char *parent = dirname(for_parent);
    if (strcmp(parent, path) != 0) {
        append_resolved(buf, parent);
    }
    tt_buf_printf(buf, "%s/", basename(for_name));
}

static bool is_within(const char *path, const char *dir)
{
    TT_AUTO_BUF struct tt_buf inner;
    TT_AUTO_BUF struct tt_buf outer;
    tt_buf_init(&inner, PATH_MAX);
    tt_buf_init(&outer, PATH_MAX);
    append_resolved(&inner, path);
    append_resolved(&outer, dir);
    struct tt_str text = tt_buf_view(&inner), prefix = tt_buf_view(&outer);
    /* ".." remains only below a directory that does not exist yet. */
    return tt_buf_ok(&outer) && tt_str_starts(text, prefix) &&
           tt_str_find_str(text, TT_STR("/../")) < 0;
}

static int check_dir(const char *dir, const char *data_dir, struct tt_err *err)
{
    if (strstr(dir, "://") != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--backup-dir is a local path; for S3, use --backup-s3");
    }
    if (data_dir != NULL && is_within(dir, data_dir)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--backup-dir must be outside --data-dir, which a restore requires you to "
                       "empty");
    }
    return TT_OK;
}

static int check_destination(const struct backup_options *o, const char *data_dir,
                             struct tt_err *err)
{
    if (o->dir != NULL && o->s3 != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--backup-dir and --backup-s3 are mutually exclusive");
    }
    if (o->s3 == NULL && (o->s3_endpoint || o->s3_region || o->s3_credentials || o->s3_ca)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the --backup-s3-* options require --backup-s3");
    }
    if (o->dir == NULL && o->s3 == NULL && o->schedule != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--backup-schedule requires --backup-dir or --backup-s3");
    }
    return o->dir != NULL ? check_dir(o->dir, data_dir, err) : TT_OK;
}

int backup_options_check(struct backup_options *o, const char *data_dir, struct tt_err *err)
{
    int r = check_destination(o, data_dir, err);
    if (r != TT_OK) {
        return r;
    }
    o->schedule = o->schedule != NULL ? o->schedule : "0 */6 * * *";
    if (!tt_cron_parse(tt_str_c(o->schedule), &o->cron) || tt_cron_next(&o->cron, 0) == INT64_MIN) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "--backup-schedule must be a cron schedule, such as \"0 3 * * *\" or @hourly");
    }
    if (o->retention == 0 || o->retention > RETENTION_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "--backup-retention must be between 1 and %d",
                       RETENTION_MAX);
    }
    return o->s3 != NULL ? check_s3(o, err) : TT_OK;
}
