/* Input may be split at any byte. Each frame (at most 2 MiB) is buffered whole before it is
 * verified. */
#include "ctl/cluster/backup_file.h"

#include <errno.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/intmath.h"
#include "proto/snapshot.pb-c.h"

enum {
    FRAME_HEAD_SIZE = 8,
    FRAME_SIZE_MAX = 2 << 20,
    CHUNK_SIZE = 256 << 10,
    HEADER_SIZE_MAX = 4096,
    HASH_SIZE = 32,
};

struct ctl_stream_check {
    struct tt_buf pending;       /* the incomplete frame */
    struct ctl_stream_info info; /* size counts complete frames only */
    bool has_head;               /* the first record has been read */
    bool has_foot;               /* the last record has been read; nothing may follow */
};

struct ctl_stream_check *ctl_stream_check_new(void)
{
    struct ctl_stream_check *check = TT_NEW(struct ctl_stream_check);
    tt_buf_init(&check->pending, FRAME_HEAD_SIZE + FRAME_SIZE_MAX);
    return check;
}

void ctl_stream_check_free(struct ctl_stream_check *check)
{
    if (check != NULL) {
        tt_buf_fini(&check->pending);
        tt_free(check);
    }
}

static int fail_corrupt(const struct ctl_stream_check *check, const char *what, struct tt_err *err)
{
    return TT_FAIL(err, TT_ECORRUPT, "%s at byte %llu of the stream", what,
                   (unsigned long long)check->info.size);
}

static int check_record(struct ctl_stream_check *check, struct tt_str payload, struct tt_err *err)
{
    Tt__SnapshotRecord *record =
        tt__snapshot_record__unpack(NULL, payload.len, (const uint8_t *)payload.ptr);
    if (record == NULL) {
        return fail_corrupt(check, "undecodable record", err);
    }
    bool out_of_order = check->has_foot || check->has_head == (record->head != NULL);
    if (record->head != NULL) {
        check->info.revision = record->head->revision;
    }
    if (record->foot != NULL) {
        check->info.row_count = record->foot->row_count;
    }
    check->has_head = true;
    check->has_foot = check->has_foot || record->foot != NULL;
    tt__snapshot_record__free_unpacked(record, NULL);
    return out_of_order ? fail_corrupt(check, "out-of-order record", err) : TT_OK;
}

/* Returns the payload size of the pending frame, or 0 while its header is incomplete. */
static size_t frame_size(const struct ctl_stream_check *check)
{
    if (check->pending.len < FRAME_HEAD_SIZE) {
        return 0;
    }
    return tt_le32_get((const uint8_t *)check->pending.ptr);
}

static int check_frame(struct ctl_stream_check *check, struct tt_err *err)
{
    const uint8_t *head = (const uint8_t *)check->pending.ptr;
    struct tt_str payload = tt_str_skip(tt_buf_view(&check->pending), FRAME_HEAD_SIZE);
    if (tt_crc32c(0, payload.ptr, payload.len) != tt_le32_get(head + 4)) {
        return fail_corrupt(check, "checksum mismatch", err);
    }
    int r = check_record(check, payload, err);
    check->info.size += check->pending.len;
    tt_buf_reset(&check->pending);
    return r;
}

int ctl_stream_check_feed(struct ctl_stream_check *check, struct tt_str bytes, struct tt_err *err)
{
    while (bytes.len > 0) {
        size_t size = frame_size(check);
        if (size > FRAME_SIZE_MAX) {
            return fail_corrupt(check, "invalid frame size", err);
        }
        bool has_head = check->pending.len >= FRAME_HEAD_SIZE;
        size_t needed = FRAME_HEAD_SIZE + (has_head ? size : 0) - check->pending.len;
        struct tt_str part = tt_str_head(bytes, needed);
        tt_buf_str(&check->pending, part);
        TT_ASSERT(tt_buf_ok(&check->pending));
        bytes = tt_str_skip(bytes, part.len);
        size_t now = frame_size(check);
        bool is_complete = check->pending.len >= FRAME_HEAD_SIZE && now <= FRAME_SIZE_MAX &&
                           check->pending.len == FRAME_HEAD_SIZE + now;
        if (is_complete) {
            int r = check_frame(check, err);
            if (r != TT_OK) {
                return r;
            }
        }
    }
    return TT_OK;
}

int ctl_stream_check_end(const struct ctl_stream_check *check, struct tt_err *err)
{
    return check->has_foot && check->pending.len == 0
               ? TT_OK
               : fail_corrupt(check, "unexpected end of data", err);
}

void ctl_stream_check_info(const struct ctl_stream_check *check, struct ctl_stream_info *ret)
{
    *ret = check->info;
}

/* ---- files ---- */

struct reader {
    FILE *file;         /* owned */
    EVP_MD_CTX *hash;   /* owned; SHA-256 of the bytes before the trailer */
    uint64_t remaining; /* unread bytes before the trailer */
};

static int read_hashed(struct reader *reader, char *out, size_t size, size_t *ret_size,
                       struct tt_err *err)
{
    size_t needed = reader->remaining < size ? (size_t)reader->remaining : size;
    size_t got = fread(out, 1, needed, reader->file);
    if (got != needed) {
        return TT_FAIL(err, TT_EIO, "cannot read the file");
    }
    reader->remaining -= got;
    *ret_size = got;
    return EVP_DigestUpdate(reader->hash, out, got) == 1
               ? TT_OK
               : TT_FAIL(err, TT_EINTERNAL, "SHA-256 failed");
}

/* Reads the magic and header lines. Both are short, so they are read byte by byte. */
static int read_header(struct reader *reader, struct tt_buf *header, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, HEADER_SIZE_MAX);
    size_t lines = 0;
    while (lines < 2) {
        char c = 0;
        size_t size = 0;
        int r = read_hashed(reader, &c, 1, &size, err);
        if (r != TT_OK) {
            return r;
        }
        tt_buf_char(&text, c);
        lines += c == '\n';
        if (size == 0 || !tt_buf_ok(&text)) {
            return TT_FAIL(err, TT_ECORRUPT, "not a tutti backup file");
        }
    }
    const struct tt_str magic = TT_STR(CTL_BACKUP_MAGIC);
    if (!tt_str_starts(tt_buf_view(&text), magic)) {
        return TT_FAIL(err, TT_ECORRUPT, "not a tutti backup file");
    }
    if (header != NULL) {
        tt_buf_str(header, tt_str_trim(tt_str_skip(tt_buf_view(&text), magic.len)));
    }
    return TT_OK;
}

static int check_trailer(struct reader *reader, struct tt_err *err)
{
    char trailer[CTL_BACKUP_TRAILER_SIZE + 1] = {0};
    char expected[CTL_BACKUP_TRAILER_SIZE + 1];
    uint8_t hash[HASH_SIZE];
    char hex[2 * HASH_SIZE + 1];
    if (fread(trailer, 1, CTL_BACKUP_TRAILER_SIZE, reader->file) != CTL_BACKUP_TRAILER_SIZE ||
        EVP_DigestFinal_ex(reader->hash, hash, NULL) != 1) {
        return TT_FAIL(err, TT_EIO, "cannot read the file");
    }
    (void)tt_hex_encode(hash, sizeof hash, hex); /* fixed size */
    (void)snprintf(expected, sizeof expected, "\nsha256 %s\n", hex);
    return memcmp(trailer, expected, CTL_BACKUP_TRAILER_SIZE) == 0
               ? TT_OK
               : TT_FAIL(err, TT_ECORRUPT, "SHA-256 mismatch: the file is corrupt or truncated");
}

static int verify_open(struct reader *reader, struct ctl_stream_info *ret, struct tt_buf *header,
                       struct tt_err *err)
{
    TT_AUTO(ctl_stream_check) check = ctl_stream_check_new();
    TT_AUTO_FREE char *chunk = tt_xmalloc(CHUNK_SIZE);
    int r = read_header(reader, header, err);
    while (r == TT_OK && reader->remaining > 0) {
        size_t size = 0;
        r = read_hashed(reader, chunk, CHUNK_SIZE, &size, err);
        if (r == TT_OK) {
            r = ctl_stream_check_feed(check, tt_str(chunk, size), err);
        }
    }
    if (r == TT_OK) {
        r = ctl_stream_check_end(check, err);
    }
    ctl_stream_check_info(check, ret);
    return r == TT_OK ? check_trailer(reader, err) : r;
}

int ctl_backup_verify(const char *path, struct ctl_stream_info *ret, struct tt_buf *header,
                      struct tt_err *err)
{
    struct stat info;
    struct reader reader = {.file = fopen(path, "rbe")};
    if (reader.file == NULL) {
        return TT_FAIL_ERRNO(err, errno, "%s", path);
    }
    int r = TT_OK;
    if (fstat(fileno(reader.file), &info) != 0 || info.st_size < CTL_BACKUP_TRAILER_SIZE) {
        r = TT_FAIL(err, TT_ECORRUPT, "not a tutti backup file");
    }
    reader.hash = EVP_MD_CTX_new();
    if (r == TT_OK &&
        (reader.hash == NULL || EVP_DigestInit_ex(reader.hash, EVP_sha256(), NULL) != 1)) {
        r = TT_FAIL(err, TT_EINTERNAL, "SHA-256 is not available");
    }
    if (r == TT_OK) {
        reader.remaining = (uint64_t)info.st_size - CTL_BACKUP_TRAILER_SIZE;
        r = verify_open(&reader, ret, header, err);
    }
    EVP_MD_CTX_free(reader.hash);
    (void)fclose(reader.file); /* opened read-only */
    return r != TT_OK ? TT_WRAP(err, r, "%s", path) : TT_OK;
}
