/* Finds and replaces secret values in the responses and messages of other programs (ADR 0359).
 *
 * Ownership: a list of values belongs to its document, whose arena must hold secrets.
 * Thread: the document's.
 * Errors: a text that cannot be copied is replaced as a whole. */
#ifndef LIB_REDACT_REDACT_H
#define LIB_REDACT_REDACT_H

#include "base/buf.h"
#include "lib/json/json.h"

enum {
    TT_REDACT_SUBSTRING_SIZE_MIN = 8, /* shorter values match only as whole words */
    TT_REDACT_BLOCK_SIZE = 16,
    /* Shorter values that are not known to be passwords are often a region or a user name. */
    TT_REDACT_CREDENTIAL_SIZE_MIN = 16,
};

/* Appends a copy of `value`, without surrounding whitespace, to the list `values`. If that has at
 * least 4 bytes, also appends the URL-encoded, JSON-escaped and base64 forms. Returns false if the
 * arena is full. */
bool tt_redact_add(yyjson_mut_doc *doc, yyjson_mut_val *values, struct tt_str value) TT_MUST_USE;
/* Appends the aligned blocks of the first 256 bytes of `value` to `values`, so that a truncated
 * quotation matches too. Returns false if the arena is full. */
bool tt_redact_add_blocks(yyjson_mut_doc *doc, yyjson_mut_val *values,
                          struct tt_str value) TT_MUST_USE;
/* Lists, in `arena`, the forms in which a response may repeat a password or token and its `user`,
 * which may be empty. An error may also quote a part. Returns NULL if the arena is full. */
yyjson_mut_val *tt_redact_credentials(struct tt_arena *arena, struct tt_str user,
                                      struct tt_str secret, bool is_error);

/* Returns the position of the first match of `secret` in `text` at or after `from`, or -1. */
ptrdiff_t tt_redact_find(struct tt_str text, size_t from, struct tt_str secret);
/* Reports whether `secret` has a match in `text`. A value below 4 bytes must equal the text. */
bool tt_redact_contains(struct tt_str text, struct tt_str secret);
/* Appends `text` to `buf`, with "(sensitive value)" in place of each run of the bytes that are set
 * in `is_hidden`. */
void tt_redact_write(struct tt_str text, const bool *is_hidden, struct tt_buf *buf);

/* Returns `text` if it contains none of `values`, which may be NULL. Otherwise returns a copy in
 * `arena` with "(sensitive value)" in place of each match. */
struct tt_str tt_redact_text(struct tt_arena *arena, yyjson_mut_val *values, struct tt_str text);
/* Applies tt_redact_text to the strings and numbers in `value`, and to its keys of at least 8
 * bytes. A redacted number becomes a string. */
void tt_redact_json(struct tt_arena *arena, yyjson_mut_val *values, yyjson_val *value);

#endif
