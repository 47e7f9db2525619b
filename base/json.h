/* Writes JSON into a tt_buf, for logs and small bodies. A writer tracks nesting and commas. For
 * parsing, see lib/json (yyjson).
 *
 * Ownership: the writer borrows the buffer.
 * Thread: one.
 * Errors: reported through the buffer. */
#ifndef BASE_JSON_H
#define BASE_JSON_H

#include "base/buf.h"

/* Appends `s` as a quoted JSON string. Escapes control characters and replaces invalid UTF-8 with
 * U+FFFD. */
void tt_json_quote(struct tt_buf *buf, struct tt_str s);

struct tt_json_writer {
    struct tt_buf *buf; /* borrowed */
    uint64_t has_item;  /* one bit per depth: the next item needs a comma */
    unsigned depth;     /* at most 63 */
};
void tt_json_begin(struct tt_json_writer *w, struct tt_buf *buf);
/* Opens a JSON object as the member `key`, which must be NULL inside arrays and at the top level.
 * Close it with tt_json_object_end. Asserts if containers nest more than 63 deep. */
void tt_json_object(struct tt_json_writer *w, const char *key);
void tt_json_object_end(struct tt_json_writer *w);
void tt_json_array(struct tt_json_writer *w, const char *key);
void tt_json_array_end(struct tt_json_writer *w);
/* Writes `list` as a JSON array of strings under `key` (NULL outside an object). */
void tt_json_strs(struct tt_json_writer *w, const char *key, const struct tt_str *list,
                  size_t count);
void tt_json_str(struct tt_json_writer *w, const char *key, struct tt_str value);
/* Writes `value` as a JSON string, or null if it is NULL, under `key` (NULL outside an object). */
void tt_json_c(struct tt_json_writer *w, const char *key, const char *value);
void tt_json_u64(struct tt_json_writer *w, const char *key, uint64_t value);
void tt_json_i64(struct tt_json_writer *w, const char *key, int64_t value);
void tt_json_double(struct tt_json_writer *w, const char *key, double value);
void tt_json_bool(struct tt_json_writer *w, const char *key, bool value);
/* Writes `json` verbatim as the value of `key` (NULL outside an object). It must be valid JSON from
 * a trusted source. */
void tt_json_raw(struct tt_json_writer *w, const char *key, struct tt_str json);

#endif
