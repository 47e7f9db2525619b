/* An append-only, rotated file of lines that users and tools can follow, such as the log of
 * workflow executions.
 *
 * A dedicated thread does the writing, so callers never wait for the disk. A full file is renamed
 * to PATH.1, replacing the previous one, and a new file is started, so the total size is bounded.
 *
 * Ownership: copies the path and the lines.
 * Thread: any.
 * Errors: lines that do not fit in the queue are rejected; failed writes are counted and
 * dropped. */
#ifndef BASE_LINE_FILE_H
#define BASE_LINE_FILE_H

#include "base/str.h"

struct tt_line_file;
/* Creates a writer that appends to `path` on its own thread. Before the file would exceed
 * `size_max` bytes, the writer renames it to "<path>.1", replacing the previous one. A single
 * larger addition is still written whole. The first write creates the file, with mode 0600. */
struct tt_line_file *tt_line_file_new(const char *path, uint64_t size_max);
/* Creates a writer for files in the directory `path`, which the first write creates. Each file is
 * rotated at `size_max` bytes. Whenever it has written 1/16 of `total_size_max`, the writer deletes
 * the least recently modified files until the directory fits that size. */
struct tt_line_file *tt_line_file_new_directory(const char *path, uint64_t size_max,
                                                uint64_t total_size_max);
/* Blocks until the queued lines are written, without syncing them, and frees the writer. Accepts
 * NULL. */
void tt_line_file_free(struct tt_line_file *file);
/* Queues a copy of `lines`, which must end in a newline, to be appended to the file contiguously.
 * Returns false, dropping them, if the queue would exceed 16 MiB or 4096 additions. */
bool tt_line_file_add(struct tt_line_file *file, struct tt_str lines);
/* Queues lines like tt_line_file_add, for the file "<name>.log" of a directory's writer. */
bool tt_line_file_add_to(struct tt_line_file *file, struct tt_str name, struct tt_str lines);
/* Returns how many queued tt_line_file_add calls failed to reach the file. Excludes the calls that
 * returned false. */
uint64_t tt_line_file_failed(const struct tt_line_file *file);

#endif
