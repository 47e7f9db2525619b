/* Prepares text for libyaml: enforces the limits that must hold before it scans, and translates the
 * JSON that is not valid YAML 1.1.
 *
 * Ownership: borrows the text and appends to the caller's buffer.
 * Thread: any.
 * Errors: TT_EBADREQUEST; messages start with the line number. */
#ifndef LIB_YAML_INPUT_H
#define LIB_YAML_INPUT_H

#include "base/buf.h"
#include "base/err.h"

/* Returns TT_OK if `text` is UTF-8 that libyaml reads in linear time. */
int yaml_input_check(struct tt_str text, struct tt_err *err) TT_MUST_USE;
/* Appends YAML with the same values on the same lines if `text` consists of JSON objects or arrays.
 * Returns false for other text, possibly after appending a part of it. */
bool yaml_input_from_json(struct tt_buf *buf, struct tt_str text);
/* Appends the JSON string `literal`, which includes its quotes, as a double-quoted scalar. */
void yaml_input_from_json_string(struct tt_buf *buf, struct tt_str literal);

#endif
