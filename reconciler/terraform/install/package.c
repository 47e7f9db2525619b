/* A package's "h1:" hash is the SHA-256 of a sorted list of its files' checksums and names (Go's
 * dirhash.Hash1), and its "zh:" hash is the SHA-256 of the archive.
 *
 * Only the executable is extracted, to a fixed name, so no name, link or mode in an archive reaches
 * the file system. libzip is loaded on first use. */
#include "reconciler/terraform/install/job.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zip.h>

#include "base/buf.h"
#include "base/intmath.h"

enum { FILES_MAX = 1024, READ_SIZE = 256 << 10, LIST_SIZE_MAX = 1 << 20, UNPACKED_GIB_MAX = 4 };
/* The Zip64 end of central directory record (APPNOTE.TXT, section 4.3.14). */
enum { END64_MAGIC = 0x06064b50, END64_COUNT_AT = 32, END64_LIST_SIZE_AT = 40, END64_SIZE = 56 };

#define ZIP_FUNCTIONS(X)                                                                           \
    X(source_function_create)                                                                      \
    X(source_free)                                                                                 \
    X(open_from_source) X(discard) X(get_num_entries) X(get_name) X(fopen_index) X(fread) X(fclose)
struct libzip {
#define MEMBER(name) __typeof__(zip_##name) *(name);
    ZIP_FUNCTIONS(MEMBER)
#undef MEMBER
};

struct entry {
    const char *name; /* relative to the package */
    size_t index;     /* in the archive */
    char sha256[SHA256_TEXT_SIZE];
};
struct listing {
    struct entry entries[FILES_MAX];
    size_t count;
};

/* A file that is being hashed, and copied if `copy` is set. */
struct stream {
    const struct libzip *zip; /* with `member`; NULL: read `fd` */
    zip_file_t *member;
    int fd;
    FILE *copy;
    uint64_t size; /* read so far, including earlier members */
};

/* An archive as a libzip source. libzip loads the whole central directory when it opens an archive
 * and has no limit of its own, so the source limits what it reads until then. */
struct archive_file {
    int fd;
    uint64_t size;
    uint64_t listed_size; /* read before is_listed was set */
    bool is_listed, is_too_large;
};

static int load_libzip(struct libzip *ret, struct tt_err *err)
{
    void *library = dlopen("libzip.so.5", RTLD_NOW | RTLD_LOCAL);
    bool ok = true;
    library = library != NULL ? library : dlopen("libzip.so.4", RTLD_NOW | RTLD_LOCAL);
    if (library == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "unpacking a provider requires libzip: install libzip4 or libzip5");
    }
#define LOAD(name) ok &= (*(void **)&ret->name = dlsym(library, "zip_" #name)) != NULL;
    ZIP_FUNCTIONS(LOAD)
#undef LOAD
    return ok ? TT_OK : TT_FAIL(err, TT_EUNAVAILABLE, "the installed libzip is too old");
}

static int hash_stream(const struct job *job, struct stream *stream, const char *name,
                       char ret[SHA256_TEXT_SIZE], struct tt_err *err)
{
    TT_AUTO_FREE char *bytes = tt_xmalloc(READ_SIZE);
    unsigned char digest[SHA256_DIGEST_LENGTH];
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    bool ok = md != NULL && EVP_DigestInit_ex(md, EVP_sha256(), NULL) == 1;
    int r = TT_OK;
    for (int64_t size = 1; ok && r == TT_OK && size > 0;) {
        size = stream->zip != NULL ? stream->zip->fread(stream->member, bytes, READ_SIZE)
                                   : read(stream->fd, bytes, READ_SIZE);
        ok = size >= 0 && !atomic_load(job->is_cancelled) &&
             EVP_DigestUpdate(md, bytes, (size_t)size) == 1;
        stream->size += ok ? (uint64_t)size : 0;
        if (stream->size > (uint64_t)UNPACKED_GIB_MAX << 30) {
            r = TT_FAIL(err, TT_ETOOLARGE, "the package exceeds %d GiB", UNPACKED_GIB_MAX);
        } else if (ok && stream->copy &&
                   fwrite(bytes, 1, (size_t)size, stream->copy) < (size_t)size) {
            r = TT_FAIL_ERRNO(err, errno, "write to %s", job->staging);
        }
    }
    ok = ok && EVP_DigestFinal_ex(md, digest, NULL) == 1;
    EVP_MD_CTX_free(md);
    if (!ok) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot read %s", name);
    }
    (void)tt_hex_encode(digest, sizeof digest, ret);
    return r;
}

int package_hash_file(const struct job *job, const char *path, char ret[SHA256_TEXT_SIZE],
                      struct tt_err *err)
{
    struct stream stream = {.fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    if (stream.fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = hash_stream(job, &stream, path, ret, err);
    (void)close(stream.fd);
    return r;
}

/* ---- the list of files ---- */

static int add_entry(struct job *job, struct listing *list, const char *name, struct tt_err *err)
{
    const char *copy = job_format(job, "%s", name != NULL ? name : "");
    if (list->count == FILES_MAX || copy[0] == '\0' || strchr(copy, '\n') != NULL) {
        return TT_FAIL(err, TT_EINVALID,
                       "the package has more than %d files, or an invalid file name", FILES_MAX);
    }
    list->entries[list->count] = (struct entry){.name = copy, .index = list->count};
    list->count++;
    return TT_OK;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

/* Sorts the list and finds the executable, which is the first file named after the type. */
static int find_executable(struct job *job, struct listing *list, const struct entry **ret,
                           struct tt_err *err)
{
    const char *prefix = job_format(job, "terraform-provider-%s", job->source.type);
    size_t size = strlen(prefix);
    qsort(list->entries, list->count, sizeof list->entries[0], by_name);
    for (size_t i = 0; i < list->count; i++) {
        const char *name = list->entries[i].name;
        if (strncmp(name, prefix, size) == 0 && strchr("_.", name[size]) != NULL &&
            strchr(name, '/') == NULL) {
            *ret = &list->entries[i];
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EINVALID, "the package has no executable named %s", prefix);
}

/* Adds an "h1:" hash. Terraform counts an archive's directory entries when it writes a mirror, but
 * not when it hashes the unpacked package. */
static void add_h1(struct job *job, const struct listing *list, bool with_directories)
{
    TT_AUTO_BUF struct tt_buf text;
    unsigned char digest[SHA256_DIGEST_LENGTH];
    char hash[HASH_TEXT_SIZE] = "h1:";
    tt_buf_init(&text, LIST_SIZE_MAX);
    for (size_t i = 0; i < list->count; i++) {
        const struct entry *entry = &list->entries[i];
        if (with_directories || !tt_str_ends(tt_str_c(entry->name), TT_STR("/"))) {
            tt_buf_printf(&text, "%s  %s\n", entry->sha256, entry->name);
        }
    }
    if (tt_buf_ok(&text) && SHA256((const unsigned char *)text.ptr, text.len, digest) != NULL) {
        (void)tt_base64_encode(digest, sizeof digest, hash + 3);
        hashes_add(&job->package.hashes, tt_str_c(hash));
    }
}

/* ---- directories ---- */

static int list_directory(struct job *job, const char *path, struct listing *list,
                          struct tt_err *err)
{
    TT_AUTO_FREE char *root = tt_xstrdup(path);
    char *const roots[] = {root, NULL};
    FTS *tree = fts_open(roots, FTS_LOGICAL | FTS_NOCHDIR, NULL);
    if (tree == NULL) {
        return TT_FAIL_ERRNO(err, errno, "read %s", path);
    }
    int r = TT_OK;
    for (const FTSENT *file; r == TT_OK && (file = fts_read(tree)) != NULL;) {
        if (file->fts_info == FTS_F && file->fts_level > 0) {
            r = add_entry(job, list, file->fts_path + strlen(path) + 1, err);
        } else if (file->fts_info != FTS_D && file->fts_info != FTS_DP) {
            r = TT_FAIL(err, TT_EINVALID, "cannot read %s as a regular file", file->fts_path);
        }
    }
    (void)fts_close(tree);
    return r;
}

static int read_directory(struct job *job, const char *path, struct listing *list,
                          const struct entry **ret_executable, struct tt_err *err)
{
    int r = list_directory(job, path, list, err);
    for (size_t i = 0; r == TT_OK && i < list->count; i++) {
        struct entry *entry = &list->entries[i];
        r = package_hash_file(job, job_format(job, "%s/%s", path, entry->name), entry->sha256, err);
    }
    if (r == TT_OK) {
        r = find_executable(job, list, ret_executable, err);
    }
    if (r == TT_OK) {
        job->package.path = job_format(job, "%s/%s", path, (*ret_executable)->name);
    }
    return r;
}

/* ---- archives ---- */

static int read_members(struct job *job, const struct libzip *zip, zip_t *archive,
                        struct listing *list, const struct entry *executable, struct tt_err *err)
{
    job->package.path = job_format(job, "%s/executable", job->staging);
    FILE *copy = fopen(job->package.path, "we");
    struct stream stream = {.zip = zip};
    if (copy == NULL) {
        return TT_FAIL_ERRNO(err, errno, "create %s", job->package.path);
    }
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < list->count; i++) {
        struct entry *entry = &list->entries[i];
        stream.member = zip->fopen_index(archive, entry->index, 0);
        stream.copy = entry == executable ? copy : NULL;
        if (stream.member == NULL) {
            r = TT_FAIL(err, TT_EINVALID, "the archive has an unreadable member");
        } else {
            r = hash_stream(job, &stream, "a member of the archive", entry->sha256, err);
            (void)zip->fclose(stream.member);
        }
    }
    if (r == TT_OK && (fflush(copy) || fchmod(fileno(copy), 0500) || fsync(fileno(copy)))) {
        r = TT_FAIL_ERRNO(err, errno, "write %s", job->package.path);
    }
    (void)fclose(copy); /* already flushed */
    return r;
}

/* Reports whether `bytes` has a Zip64 record with too many entries, which libzip would allocate
 * before it reads them. Ignores file data that only resembles a record, as libzip does. */
static bool declares_too_many(const struct archive_file *file, const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i + END64_SIZE <= size; i++) {
        if (tt_le32_get(bytes + i) == END64_MAGIC &&
            tt_le64_get(bytes + i + END64_COUNT_AT) > FILES_MAX &&
            tt_le64_get(bytes + i + END64_LIST_SIZE_AT) <= file->size) {
            return true;
        }
    }
    return false;
}

static zip_int64_t read_source(struct archive_file *file, void *data, size_t size_max)
{
    ssize_t size = read(file->fd, data, size_max);
    if (size > 0 && !file->is_listed) {
        file->listed_size += (uint64_t)size;
        file->is_too_large |=
            file->listed_size > LIST_SIZE_MAX || declares_too_many(file, data, (size_t)size);
    }
    return file->is_too_large ? -1 : size;
}

/* Implements the callback of zip_source_function(3). */
static zip_int64_t run_source(void *ctx, void *data, zip_uint64_t size, zip_source_cmd_t command)
{
    static const int error[] = {ZIP_ER_READ, EIO};
    struct archive_file *file = ctx;
    const zip_source_args_seek_t *seek = data;
    zip_stat_t *info = data;
    switch ((int)command) {
    case ZIP_SOURCE_SUPPORTS:
        return ZIP_SOURCE_SUPPORTS_SEEKABLE;
    case ZIP_SOURCE_STAT:
        info->size = file->size;
        info->valid |= ZIP_STAT_SIZE;
        return sizeof *info;
    case ZIP_SOURCE_READ:
        return read_source(file, data, size);
    case ZIP_SOURCE_SEEK:
        return lseek(file->fd, seek->offset, seek->whence) < 0 ? -1 : 0;
    case ZIP_SOURCE_TELL:
        return lseek(file->fd, 0, SEEK_CUR);
    case ZIP_SOURCE_ERROR:
        memcpy(data, error, sizeof error);
        return sizeof error;
    default:
        return 0; /* read_archive opens and closes the file */
    }
}

static int unpack(struct job *job, struct archive_file *file, struct listing *list,
                  const struct entry **ret_executable, struct tt_err *err)
{
    struct libzip zip;
    int r = load_libzip(&zip, err);
    if (r != TT_OK) {
        return r;
    }
    zip_error_t error = {0};
    zip_source_t *source = zip.source_function_create(run_source, file, &error);
    zip_t *archive = zip.open_from_source(source, ZIP_RDONLY, &error);
    if (archive == NULL) {
        zip.source_free(source);
        return file->is_too_large
                   ? TT_FAIL(err, TT_EINVALID, "the package's file list exceeds %d files or %d MiB",
                             FILES_MAX, LIST_SIZE_MAX >> 20)
                   : TT_FAIL(err, TT_EINVALID, "the package is not a zip archive");
    }
    file->is_listed = true;
    for (zip_int64_t i = 0; r == TT_OK && i < zip.get_num_entries(archive, 0); i++) {
        r = add_entry(job, list, zip.get_name(archive, (zip_uint64_t)i, ZIP_FL_ENC_RAW), err);
    }
    if (r == TT_OK) {
        r = find_executable(job, list, ret_executable, err);
    }
    if (r == TT_OK) {
        r = read_members(job, &zip, archive, list, *ret_executable, err);
    }
    zip.discard(archive);
    return r;
}

static int read_archive(struct job *job, const char *path, struct listing *list,
                        const struct entry **ret_executable, struct tt_err *err)
{
    struct archive_file file = {.fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)};
    struct stat info;
    if (file.fd < 0) {
        return TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    int r = fstat(file.fd, &info) == 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "stat %s", path);
    if (r == TT_OK) {
        file.size = (uint64_t)info.st_size;
        r = unpack(job, &file, list, ret_executable, err);
    }
    (void)close(file.fd);
    return r;
}

int package_read(struct job *job, const char *path, struct tt_err *err)
{
    TT_AUTO_FREE struct listing *list = TT_NEW(struct listing);
    const struct entry *executable = NULL;
    bool is_archive = tt_str_ends(tt_str_c(path), TT_STR(".zip"));
    char zh[HASH_TEXT_SIZE] = "zh:";
    int r = is_archive ? package_hash_file(job, path, zh + 3, err)
                       : read_directory(job, path, list, &executable, err);
    if (r == TT_OK && is_archive) {
        r = read_archive(job, path, list, &executable, err);
    }
    if (r != TT_OK) {
        return r;
    }
    TT_ASSERT(executable != NULL);
    memcpy(job->package.sha256, executable->sha256, SHA256_TEXT_SIZE);
    add_h1(job, list, false);
    add_h1(job, list, true);
    hashes_add(&job->package.hashes, tt_str_c(zh));
    return TT_OK;
}
