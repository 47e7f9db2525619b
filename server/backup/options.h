/* The options of scheduled backups.
 *
 * Ownership: as for struct server_options.
 * Thread: immutable after startup.
 * Errors: TT_EBADREQUEST, with the option's name. */
#ifndef SERVER_BACKUP_OPTIONS_H
#define SERVER_BACKUP_OPTIONS_H

#include "base/cron.h"

struct backup_options {
    const char *dir;            /* NULL: no backups to a directory */
    const char *s3;             /* s3://BUCKET[/FOLDER]; NULL: no backups to S3 */
    const char *schedule;       /* cron, in UTC; parsed into `cron` */
    uint64_t retention;         /* number of backups to keep */
    const char *s3_endpoint;    /* NULL: AWS */
    const char *s3_region;      /* NULL: us-east-1 */
    const char *s3_credentials; /* path of an AWS credentials file */
    const char *s3_ca;          /* path; NULL: the system's CAs */
    /* Derived from the options above. */
    struct tt_cron cron;
    struct tt_str bucket, folder; /* the folder has no trailing '/' and may be empty */
};
/* Validates the options and fills in the derived members. The schedule defaults to every six hours
 * and, with S3, the region to us-east-1. `retention` has no default here and must be 1 to 10,000.
 * `dir` and `s3` are mutually exclusive; neither is required unless a schedule is set. `dir` must
 * be outside `data_dir`, unless that is NULL. */
int backup_options_check(struct backup_options *options, const char *data_dir,
                         struct tt_err *err) TT_MUST_USE;

#endif
