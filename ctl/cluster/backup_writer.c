/* The file is hashed as it is written. Its pages are dropped from the cache before the
 * verification, so that the verification reads what the disk stored. */
#include "ctl/cluster/backup_writer.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/json.h"

enum { HASH_SIZE = 32, HEADER_SIZE_MAX = 4096 };

struct ctl_backup_writer {
    char *part;       /* owned; path of the temporary file */
    int fd;           /* owned, or -1 */
    EVP_MD_CTX *hash; /* owned; SHA-256 of everything but the trailer */
    bool is_committed;
};

static int write_all(struct ctl_backup_writer *writer, struct tt_str bytes, struct tt_err *err)
{
    while (bytes.len > 0) {
        ssize_t size = write(writer->fd, bytes.ptr, bytes.len);
        if (size < 0 && errno == EINTR) {
            continue;
        }
        if (size < 0) {
            return TT_FAIL_ERRNO(err, errno, "write %s", writer->part);
        }
        bytes = tt_str_skip(bytes, (size_t)size);
    }
    return TT_OK;
}

int ctl_backup_writer_add(struct ctl_backup_writer *writer, struct tt_str bytes, struct tt_err *err)
{
    if (EVP_DigestUpdate(writer->hash, bytes.ptr, bytes.len) != 1) {
        return TT_FAIL(err, TT_EINTERNAL, "SHA-256 failed");
    }
    return write_all(writer, bytes, err);
}

static int add_header(struct ctl_backup_writer *writer, const struct ctl_backup_header *header,
                      struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    char created[TT_TIME_TEXT_SIZE];
    struct tt_json_writer w;
    tt_buf_init(&text, HEADER_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "clusterId", header->cluster_id);
    tt_json_u64(&w, "term", header->term);
    tt_json_str(&w, "created", tt_str(created, tt_time_format(header->created_ms, created)));
    tt_json_object_end(&w);
    tt_buf_char(&text, '\n');
    int r = ctl_backup_writer_add(writer, TT_STR(CTL_BACKUP_MAGIC), err);
    return r == TT_OK ? ctl_backup_writer_add(writer, tt_buf_view(&text), err) : r;
}

int ctl_backup_writer_new(const char *part_path, const struct ctl_backup_header *header,
                          struct ctl_backup_writer **ret_writer, struct tt_err *err)
{
    TT_AUTO(ctl_backup_writer) writer = TT_NEW(struct ctl_backup_writer);
    writer->part = tt_xstrdup(part_path);
    writer->fd = open(part_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (writer->fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", part_path);
    }
    writer->hash = EVP_MD_CTX_new();
    if (writer->hash == NULL || EVP_DigestInit_ex(writer->hash, EVP_sha256(), NULL) != 1) {
        return TT_FAIL(err, TT_EINTERNAL, "SHA-256 is not available");
    }
    int r = add_header(writer, header, err);
    if (r == TT_OK) {
        *ret_writer = TT_TAKE(writer);
    }
    return r;
}

int ctl_backup_writer_finish(struct ctl_backup_writer *writer, struct ctl_stream_info *ret_info,
                             struct tt_buf *header, struct tt_err *err)
{
    uint8_t hash[HASH_SIZE];
    char hex[2 * HASH_SIZE + 1];
    char trailer[CTL_BACKUP_TRAILER_SIZE + 1];
    if (EVP_DigestFinal_ex(writer->hash, hash, NULL) != 1) {
        return TT_FAIL(err, TT_EINTERNAL, "SHA-256 failed");
    }
    (void)tt_hex_encode(hash, sizeof hash, hex); /* fixed size */
    int size = snprintf(trailer, sizeof trailer, "\nsha256 %s\n", hex);
    TT_ASSERT(size == CTL_BACKUP_TRAILER_SIZE);
    int r = write_all(writer, tt_str(trailer, (size_t)size), err);
    if (r != TT_OK) {
        return r;
    }
    if (fsync(writer->fd) != 0) {
        return TT_FAIL_ERRNO(err, errno, "sync %s", writer->part);
    }
    (void)posix_fadvise(writer->fd, 0, 0, POSIX_FADV_DONTNEED); /* only advice */
    return ctl_backup_verify(writer->part, ret_info, header, err);
}

int ctl_backup_writer_commit(struct ctl_backup_writer *writer, const char *path, struct tt_err *err)
{
    if (rename(writer->part, path) != 0) {
        return TT_FAIL_ERRNO(err, errno, "rename %s", writer->part);
    }
    writer->is_committed = true;
    const char *slash = strrchr(path, '/');
    TT_AUTO_FREE char *dir = slash != NULL && slash != path
                                 ? tt_xstrndup(path, (size_t)(slash - path))
                                 : tt_xstrdup(slash != NULL ? "/" : ".");
    return tt_dir_sync(dir, err);
}

void ctl_backup_writer_free(struct ctl_backup_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    if (writer->fd >= 0) {
        (void)close(writer->fd); /* already synced, or abandoned */
        if (!writer->is_committed) {
            (void)unlink(writer->part); /* the first error is the one to report */
        }
    }
    EVP_MD_CTX_free(writer->hash);
    tt_free(writer->part);
    tt_free(writer);
}
