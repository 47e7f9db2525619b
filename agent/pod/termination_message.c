/* The container controls both files, so only their tails are read and invalid bytes are
 * replaced. */
#include "agent/pod/termination_message.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/server/log_line.h"
#include "agent/volumes/regular_file.h"
#include "base/mem.h"

enum { FILE_SIZE_MAX = 4096, LOG_TEXT_MAX = 2048, LOG_LINES_MAX = 80, LOG_READ_MAX = 32 << 10 };

/* Reads the tail of a regular file. Returns -1 on error. */
static ssize_t read_tail(int fd, char *out, size_t out_size)
{
    struct stat st;
    if (fstat(fd, &st) != 0) {
        return -1;
    }
    int64_t capacity = (int64_t)out_size;
    return pread(fd, out, out_size, st.st_size > capacity ? st.st_size - capacity : 0);
}

static int open_file(const char *path)
{
    return regular_file_open(AT_FDCWD, path, O_RDONLY, 0);
}

static char *sanitize(struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, 3 * FILE_SIZE_MAX);
    while (text.len > 0) {
        size_t size = text.ptr[0] != '\0' ? tt_utf8_sequence(text) : 0;
        tt_buf_str(&out, size > 0 ? tt_str_head(text, size) : TT_STR("?"));
        text = tt_str_skip(text, size > 0 ? size : 1);
    }
    size_t ignored;
    return out.len > 0 ? tt_buf_take(&out, &ignored) : NULL;
}

static char *read_from_file(const char *path)
{
    char text[FILE_SIZE_MAX];
    int fd = open_file(path);
    ssize_t size = fd >= 0 ? read_tail(fd, text, sizeof text) : -1;
    if (fd >= 0) {
        (void)close(fd); /* read-only */
    }
    return size > 0 ? sanitize(tt_str(text, (size_t)size)) : NULL;
}

/* Returns the last LOG_LINES_MAX lines of `text`, but at most LOG_TEXT_MAX bytes. */
static struct tt_str last_lines(struct tt_str text)
{
    size_t start = text.len;
    for (size_t lines = 0; start > 0 && text.len - start < LOG_TEXT_MAX; start--) {
        if (text.ptr[start - 1] == '\n' && ++lines > LOG_LINES_MAX) {
            break;
        }
    }
    return tt_str_skip(text, start);
}

static char *read_from_log(const char *path)
{
    TT_AUTO_BUF struct tt_buf out = {0};
    TT_AUTO_FREE char *records = tt_xmalloc(LOG_READ_MAX);
    int fd = open_file(path);
    ssize_t size = fd >= 0 ? read_tail(fd, records, LOG_READ_MAX) : -1;
    if (fd >= 0) {
        (void)close(fd); /* read-only */
    }
    if (size <= 0) {
        return NULL;
    }
    struct tt_str input = tt_str(records, (size_t)size);
    /* Skip a partial record. */
    ptrdiff_t cut = size == LOG_READ_MAX ? tt_str_find(input, '\n') : -1;
    input = tt_str_skip(input, (size_t)(cut + 1));
    struct log_filter filter = {.bytes_max = UINT64_MAX};
    tt_buf_init(&out, LOG_READ_MAX);
    log_filter_run(&filter, &input, LOG_READ_MAX, &out);
    return sanitize(last_lines(tt_buf_view(&out)));
}

char *termination_message_read(const char *file, const char *log)
{
    char *text = file != NULL ? read_from_file(file) : NULL;
    return text == NULL && log != NULL ? read_from_log(log) : text;
}
