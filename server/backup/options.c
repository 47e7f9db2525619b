/* Rejects options that would have no effect, so that a mistake cannot go unnoticed until a backup
 * is needed. */
#include "server/backup/options.h"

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

static int check_destination(const struct backup_options *o, struct tt_err *err)
{
    if (o->dir != NULL && o->s3 != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "--backup-dir and --backup-s3 are mutually exclusive");
    }
    if (o->dir != NULL && strstr(o->dir, "://") != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--backup-dir is a local path; for S3, use --backup-s3");
    }
    if (o->s3 == NULL && (o->s3_endpoint || o->s3_region || o->s3_credentials || o->s3_ca)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the --backup-s3-* options require --backup-s3");
    }
    if (o->dir == NULL && o->s3 == NULL && o->schedule != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "--backup-schedule requires --backup-dir or --backup-s3");
    }
    return TT_OK;
}

int backup_options_check(struct backup_options *o, struct tt_err *err)
{
    int r = check_destination(o, err);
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
