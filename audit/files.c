/* Finds and loads the segment files, which are named CHAIN-POSITION.seg.
 * A closed segment is described by its footer. One without a footer is scanned; if it is the
 * newest, a crash left it open, so its incomplete end is cut off and it is closed. A file that
 * does not hold what its name says is renamed to *.damaged, which leaves a gap. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "audit/log_internal.h"
#include "base/file.h"
#include "base/intmath.h"
#include "base/log.h"

const char *tt_audit_chain_name(enum tt_audit_chain chain)
{
    static const char *const names[TT_AUDIT_CHAIN_COUNT] = {"users", "system", "overflow"};
    return names[chain];
}

char *audit_path(const char *dir, enum tt_audit_chain chain, uint64_t first)
{
    return tt_xasprintf("%s/%s-%020" PRIu64 ".seg", dir, tt_audit_chain_name(chain), first);
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool parse_name(struct tt_str name, enum tt_audit_chain chain, uint64_t *ret_first)
{
    enum { DIGIT_COUNT = 20 };
    struct tt_str prefix, digits;
    if (!tt_str_cut(&name, '-', &prefix) || !tt_str_eq_c(prefix, tt_audit_chain_name(chain)) ||
        !tt_str_cut(&name, '.', &digits) || !tt_str_eq_c(name, "seg") ||
        digits.len != DIGIT_COUNT) {
        return false;
    }
    while (digits.len > 0 && digits.ptr[0] == '0') {
        digits = tt_str_skip(digits, 1);
    }
    return tt_str_to_u64(digits, ret_first);
}

int audit_list(const char *dir, enum tt_audit_chain chain, uint64_t **ret_firsts, size_t *ret_count,
               struct tt_err *err)
{
    DIR *stream = opendir(dir);
    if (stream == NULL) {
        return TT_FAIL_ERRNO(err, errno, "open %s", dir);
    }
    uint64_t *firsts = TT_NEW(uint64_t);
    size_t count = 0;
    for (const struct dirent *entry; (entry = readdir(stream)) != NULL;) {
        if (parse_name(tt_str_c(entry->d_name), chain, &firsts[count])) {
            firsts = tt_xrealloc(firsts, (++count + 1) * sizeof *firsts);
        }
    }
    (void)closedir(stream); /* opened read-only */
    qsort(firsts, count, sizeof *firsts, compare_numbers);
    *ret_firsts = firsts;
    *ret_count = count;
    return TT_OK;
}

/* Reads at most `size_max` bytes from the start or the end of a file, whose size is stored in
 * *ret_size. */
static int read_part(const char *path, size_t size_max, bool from_end, struct tt_buf *buf,
                     uint64_t *ret_size, struct tt_err *err)
{
    struct stat info;
    tt_buf_reset(buf);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return errno == ENOENT ? TT_FAIL(err, TT_ENOTFOUND, "%s does not exist", path)
                               : TT_FAIL_ERRNO(err, errno, "open %s", path);
    }
    ssize_t got = -1;
    if (fstat(fd, &info) == 0) {
        size_t size = (size_t)tt_u64_min((uint64_t)info.st_size, size_max);
        char *at = tt_buf_reserve(buf, size);
        got = at != NULL ? pread(fd, at, size, from_end ? info.st_size - (off_t)size : 0) : 0;
        *ret_size = (uint64_t)info.st_size;
    }
    int r = got < 0 ? TT_FAIL_ERRNO(err, errno, "read %s", path) : TT_OK;
    buf->len = got < 0 ? 0 : (size_t)got;
    (void)close(fd); /* opened read-only */
    return r;
}

int audit_read(const char *path, size_t size_max, struct tt_buf *buf, struct tt_err *err)
{
    uint64_t size;
    return read_part(path, size_max, false, buf, &size, err);
}

void audit_chain_insert(struct audit_chain *chain, const struct audit_segment *segment)
{
    chain->segments = tt_xrealloc(chain->segments, (chain->count + 1) * sizeof *segment);
    size_t at = chain->count++;
    for (; at > 0 && chain->segments[at - 1].span.first > segment->span.first; at--) {
        chain->segments[at] = chain->segments[at - 1];
    }
    chain->segments[at] = *segment;
}

/* Adds the readable blocks at the start of `bytes` to `span`, and returns their size. */
static size_t scan(struct tt_str bytes, struct audit_span *span)
{
    TT_AUTO(audit_codec) codec = audit_codec_new();
    struct tt_str rest = bytes, records;
    struct audit_block block;
    size_t size = 0;
    while (audit_block_next(&rest, &block) && audit_block_read_index(codec, &block) &&
           audit_block_read_records(codec, &block, &records) &&
           (span->count == 0 || block.span.first == audit_span_end(span))) {
        audit_span_join(span, &block.span);
        size = bytes.len - rest.len;
    }
    return size;
}

static int load_segment(const char *path, bool is_newest, struct audit_segment *ret,
                        struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    tt_buf_init(&buf, AUDIT_SEGMENT_SIZE_MAX + AUDIT_HEADER_SIZE);
    int r = read_part(path, AUDIT_HEADER_SIZE, true, &buf, &ret->size, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str rest = tt_buf_view(&buf);
    struct audit_block footer;
    if (audit_block_next(&rest, &footer) && footer.records_size == 0) {
        ret->span = footer.span;
        return TT_OK;
    }
    r = audit_read(path, AUDIT_SEGMENT_SIZE_MAX, &buf, err);
    if (r != TT_OK) {
        return r;
    }
    buf.len = scan(tt_buf_view(&buf), &ret->span);
    if (!is_newest || buf.len == 0) {
        return TT_OK;
    }
    if (buf.len < ret->size) {
        TT_LOG(TT_LOG_WARN, "audit", "dropped an incomplete block at the end of a segment",
               TT_F_C("path", path));
    }
    audit_footer_write(&buf, &ret->span);
    ret->size = buf.len;
    return tt_file_write_atomic(path, tt_buf_view(&buf), 0600, err);
}

static int set_aside(const char *path, struct tt_err *err)
{
    TT_AUTO_FREE char *target = tt_xasprintf("%s.damaged", path);
    TT_LOG(TT_LOG_WARN, "audit",
           "set aside a segment that is incomplete or has the wrong name; unless the machine "
           "crashed, run \"tuttictl audit verify\"",
           TT_F_C("path", target));
    return rename(path, target) == 0 ? TT_OK : TT_FAIL_ERRNO(err, errno, "rename %s", path);
}

int audit_chain_load(const char *dir, enum tt_audit_chain id, struct audit_chain *chain,
                     struct tt_err *err)
{
    TT_AUTO_FREE uint64_t *firsts = NULL;
    size_t count = 0;
    int r = audit_list(dir, id, &firsts, &count, err);
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        TT_AUTO_FREE char *path = audit_path(dir, id, firsts[i]);
        struct audit_segment segment = {.size = 0};
        r = load_segment(path, i + 1 == count, &segment, err);
        if (r == TT_OK && segment.span.first == firsts[i]) {
            audit_chain_insert(chain, &segment);
        } else if (r == TT_OK) {
            r = set_aside(path, err);
        }
    }
    return r;
}
