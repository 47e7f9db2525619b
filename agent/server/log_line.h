/* Parses and filters container logs in the CRI logging format: "TIME stdout|stderr F|P TEXT". F
 * ends a line; P is a partial line that continues in the next record.
 *
 * Ownership: views borrow the input.
 * Thread: any.
 * Errors: log_line_parse returns false for a malformed record. */
#ifndef AGENT_SERVER_LOG_LINE_H
#define AGENT_SERVER_LOG_LINE_H

#include "base/buf.h"

struct log_line {
    struct tt_str time; /* RFC 3339 with nanoseconds */
    bool is_stderr;
    bool is_full;       /* tag is F */
    struct tt_str text; /* the container's output, without a newline */
};
/* Parses one record of a CRI container log, given without its newline. Returns false if it is
 * malformed. */
bool log_line_parse(struct tt_str record, struct log_line *ret_line);

/* The options and state for converting records to the text that a client receives. */
struct log_filter {
    bool timestamps;    /* prefix each line with its time */
    uint64_t since_ms;  /* Unix time; older lines are dropped */
    uint64_t bytes_max; /* output limit; UINT64_MAX = none */
    uint64_t bytes;     /* output so far */
    bool in_line;       /* the last record was partial */
    bool is_dropping;   /* the current line is older than since_ms */
};
enum { LOG_RECORD_MAX = 128 << 10 };
/* Consumes complete CRI log records from *input and appends their text to `out`, until it has
 * appended at least `limit` bytes or reached filter->bytes_max. Drops lines older than
 * filter->since_ms and prepends timestamps if filter->timestamps is set. A malformed record is
 * output unchanged, as a line. An unterminated record stays in *input until it reaches
 * LOG_RECORD_MAX bytes. */
void log_filter_run(struct log_filter *filter, struct tt_str *input, size_t limit,
                    struct tt_buf *out);
/* Reports whether the log output has reached its limit, filter->bytes_max. */
bool log_filter_is_full(const struct log_filter *filter);

/* Returns the offset at which the last `lines` lines of the first `log_size` bytes of the CRI log
 * `fd` start; partial records count as part of their line. Returns 0 if the log has no more lines
 * than that, or -1 on error. Stops searching after the last 16 MiB, and then returns the offset of
 * the earliest record found. */
int64_t log_tail_offset(int fd, int64_t log_size, uint64_t lines);

#endif
