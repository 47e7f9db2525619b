/* The destination is listed first, and only backups in that listing are deleted afterwards, so the
 * new backup is never a candidate. The temporary file has a fixed name, so that crashes leave at
 * most one behind. For S3, it is in the data directory. */
#include "server/backup/job.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/file.h"
#include "base/intmath.h"
#include "base/os.h"
#include "ctl/cluster/backup_writer.h"
#include "server/backup/s3.h"
#include "store/stream.h"

enum { CHUNK_SIZE = 256 << 10, BUF_MAX = 4 << 20, DIR_MODE = 0700 };
/* Twice the free space below which a server rejects writes. */
#define DISK_RESERVE (UINT64_C(512) << 20)

static int list_dir(const char *path, struct backup_catalog *catalog, struct tt_err *err)
{
    int r = tt_dir_create(path, DIR_MODE, err);
    if (r == TT_OK) {
        r = tt_dir_reject_private_tmp(path, err);
    }
    if (r != TT_OK) {
        return r;
    }
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return TT_FAIL_ERRNO(err, errno, "list %s", path);
    }
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        backup_catalog_add(catalog, tt_str_c(entry->d_name));
    }
    (void)closedir(dir); /* opened read-only */
    return TT_OK;
}

/* Keeps a backup from filling the disk that holds the data directory. */
static int check_space(const struct backup_job *job, const char *dir, struct tt_err *err)
{
    struct statvfs disk, data;
    uint64_t needed = tt_version_bytes(job->version) +
                      tt_stream_group_size(job->version, TT_STR("")) + DISK_RESERVE;
    if (statvfs(dir, &disk) == 0 && statvfs(job->options->data_dir, &data) == 0 &&
        disk.f_fsid == data.f_fsid && (uint64_t)disk.f_bavail * disk.f_frsize < needed) {
        return TT_FAIL(err, TT_ENOSPACE,
                       "%s shares a disk with the data directory and needs %" PRIu64
                       " MiB of free space",
                       dir, needed >> 20);
    }
    return TT_OK;
}

static int write_snapshot(struct backup_job *job, struct ctl_backup_writer *file,
                          struct tt_err *err)
{
    TT_AUTO(tt_snapshot_writer) snapshot = tt_snapshot_writer_new(job->version);
    TT_AUTO_BUF struct tt_buf chunk;
    struct ctl_stream_info info;
    tt_version_unref(TT_TAKE(job->version));
    tt_snapshot_writer_release_early(snapshot);
    tt_buf_init(&chunk, BUF_MAX);
    for (bool is_done = false; !is_done; tt_buf_reset(&chunk)) {
        int r = atomic_load(job->is_stopping)
                    ? TT_FAIL(err, TT_ECANCELED, "the server is stopping")
                    : tt_snapshot_writer_next(snapshot, CHUNK_SIZE, &chunk, &is_done, err);
        if (r == TT_OK) {
            r = ctl_backup_writer_add(file, tt_buf_view(&chunk), err);
        }
        if (r != TT_OK) {
            return r;
        }
    }
    return ctl_backup_writer_finish(file, &info, NULL, err);
}

static char *part_path(const char *dir, const struct backup_catalog *catalog)
{
    return tt_xasprintf("%s/%snew.part", dir, catalog->prefix);
}

static int store(struct backup_job *job, const struct backup_s3 *s3,
                 const struct backup_catalog *catalog, struct tt_err *err)
{
    const struct backup_options *o = &job->options->backup;
    const char *dir = o->dir != NULL ? o->dir : job->options->data_dir;
    const struct backup_entry entry = {tt_version_revision(job->version), job->now_s};
    const struct ctl_backup_header header = {tt_str_c(job->status.cluster_id), job->status.term,
                                             job->now_s * 1000};
    char name[BACKUP_NAME_SIZE];
    backup_catalog_name(catalog, &entry, name);
    TT_AUTO_FREE char *part = part_path(dir, catalog);
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", dir, name);
    TT_AUTO(ctl_backup_writer) file = NULL;
    int r = ctl_backup_writer_new(part, &header, &file, err);
    if (r == TT_OK) {
        r = check_space(job, dir, err);
    }
    if (r == TT_OK) {
        r = write_snapshot(job, file, err);
    }
    if (r == TT_OK) {
        r = o->dir != NULL ? ctl_backup_writer_commit(file, path, err)
                           : backup_s3_upload(s3, part, name, err);
    }
    if (r == TT_OK) {
        TT_LOG(TT_LOG_INFO, "backup", "stored and verified a backup", TT_F_C("name", name));
    }
    return r;
}

static int remove_backup(const struct backup_s3 *s3, const char *name, struct tt_err *err)
{
    if (s3->options->dir == NULL) {
        return backup_s3_delete(s3, name, err);
    }
    TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", s3->options->dir, name);
    return unlink(path) == 0 || errno == ENOENT ? TT_OK
                                                : TT_FAIL_ERRNO(err, errno, "delete %s", path);
}

/* Deletes the oldest backups in `earlier`, which does not contain the new backup. */
static int prune(const struct backup_s3 *s3, const struct backup_catalog *earlier,
                 struct tt_err *err)
{
    for (size_t count = earlier->count; count >= s3->options->retention; count--) {
        char name[BACKUP_NAME_SIZE];
        backup_catalog_name(earlier, &earlier->entries[count - 1], name);
        int r = remove_backup(s3, name, err);
        if (r != TT_OK) {
            return TT_WRAP(err, r, "apply --backup-retention");
        }
    }
    return TT_OK;
}

static int verify(const struct backup_job *job, const struct backup_s3 *s3,
                  const struct backup_catalog *catalog, const char *name, struct tt_err *err)
{
    if (s3->options->dir != NULL) {
        struct ctl_stream_info info;
        TT_AUTO_FREE char *path = tt_xasprintf("%s/%s", s3->options->dir, name);
        return ctl_backup_verify(path, &info, NULL, err);
    }
    TT_AUTO_FREE char *part = part_path(job->options->data_dir, catalog);
    int r = check_space(job, job->options->data_dir, err);
    return r == TT_OK ? backup_s3_verify(s3, name, part, err) : r;
}

/* Verifies the backup at `index`, and sets job->is_stored if it is intact. Otherwise deletes it, so
 * that corrupt backups cannot displace earlier ones. The only backup is never deleted, because
 * the fault may be in the download. */
static int verify_existing(struct backup_job *job, const struct backup_s3 *s3,
                           struct backup_catalog *catalog, size_t index, struct tt_err *err)
{
    char name[BACKUP_NAME_SIZE];
    struct backup_entry *entry = &catalog->entries[index];
    backup_catalog_name(catalog, entry, name);
    int r = verify(job, s3, catalog, name, err);
    job->is_stored = r == TT_OK;
    if (r != TT_ECORRUPT) {
        return r;
    }
    TT_LOG(TT_LOG_WARN, "backup", "replacing a corrupt backup", TT_F_ERR(err));
    tt_err_init(err);
    if (catalog->count == 1) {
        return TT_OK;
    }
    catalog->count--;
    memmove(entry, entry + 1, (catalog->count - index) * sizeof *entry);
    return remove_backup(s3, name, err);
}

/* Sets the job's results from the backups that already exist. */
static int find_existing(struct backup_job *job, const struct backup_s3 *s3,
                         struct backup_catalog *catalog, struct tt_err *err)
{
    size_t current = 0; /* index of the newest backup since the scheduled time */
    uint64_t current_s = 0;
    for (size_t i = 0; i < catalog->count; i++) {
        uint64_t created_s = catalog->entries[i].created_s;
        if (created_s < job->scheduled_s) {
            job->newest_s = tt_u64_max(job->newest_s, created_s);
        } else if (created_s <= job->now_s && created_s > current_s) {
            current = i;
            current_s = created_s;
        }
    }
    if (current_s == 0) {
        return TT_OK;
    }
    int r = verify_existing(job, s3, catalog, current, err);
    job->newest_s = job->is_stored ? current_s : job->newest_s;
    return r;
}

static int run(struct backup_job *job, struct backup_catalog *catalog, struct tt_err *err)
{
    const struct backup_options *o = &job->options->backup;
    const struct backup_s3 s3 = {o, job->is_stopping};
    int r = o->dir != NULL ? list_dir(o->dir, catalog, err) : backup_s3_list(&s3, catalog, err);
    if (r != TT_OK) {
        return r;
    }
    backup_catalog_sort(catalog);
    r = find_existing(job, &s3, catalog, err);
    if (r != TT_OK || job->is_stored) {
        return r;
    }
    r = store(job, &s3, catalog, err);
    if (r != TT_OK) {
        return r;
    }
    job->is_stored = true;
    job->newest_s = job->now_s;
    return prune(&s3, catalog, err);
}

int backup_job_run(struct backup_job *job, struct tt_err *err)
{
    struct backup_catalog catalog;
    backup_catalog_init(&catalog, job->options->name, job->store_id);
    job->newest_s = 0;
    job->is_stored = false;
    int r = run(job, &catalog, err);
    backup_catalog_fini(&catalog);
    if (job->version != NULL) {
        tt_version_unref(TT_TAKE(job->version));
    }
    return r;
}
