/* Stores backups in an S3 bucket, with path-style requests that are signed with Signature Version
 * 4. The credentials file is read for every request, so it can be rotated without a restart.
 *
 * Ownership: the arguments are borrowed.
 * Thread: a pool thread; all functions block.
 * Errors: the failed action, with S3's error code and message; TT_ECANCELED once *is_stopping. */
#ifndef SERVER_BACKUP_S3_H
#define SERVER_BACKUP_S3_H

#include <stdatomic.h>

#include "server/backup/catalog.h"
#include "server/backup/options.h"

struct backup_s3 {
    const struct backup_options *options;
    const atomic_bool *is_stopping;
};
/* Adds the backups in the folder to `catalog`. Stops without an error after 1,000 pages. */
int backup_s3_list(const struct backup_s3 *s3, struct backup_catalog *catalog,
                   struct tt_err *err) TT_MUST_USE;
/* Uploads the file at `path` as `name` in the configured folder, downloads it again and compares
 * the two. Tries to delete the object if the upload or the comparison fails. */
int backup_s3_upload(const struct backup_s3 *s3, const char *path, const char *name,
                     struct tt_err *err) TT_MUST_USE;
/* Downloads the object `name` to the temporary file `part`, verifies it as a backup and removes the
 * file. Returns TT_ECORRUPT if the object is not an intact backup. */
int backup_s3_verify(const struct backup_s3 *s3, const char *name, const char *part,
                     struct tt_err *err) TT_MUST_USE;
int backup_s3_delete(const struct backup_s3 *s3, const char *name, struct tt_err *err) TT_MUST_USE;

#endif
