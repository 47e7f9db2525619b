/* Makes stored text safe to show on one line of a terminal.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: recorded in the buffer. */
#ifndef BASE_PRINTABLE_H
#define BASE_PRINTABLE_H

#include "base/buf.h"

/* Appends `text` with '?' for each control character, including tab and newline, and each byte of
 * invalid UTF-8. Returns the number of code points, which is not the display width. */
size_t tt_buf_printable(struct tt_buf *buf, struct tt_str text);
/* Appends the JSON text `json` with \u escapes for DEL and the C1 control characters, which JSON
 * allows in strings. The result has the same value. */
void tt_buf_printable_json(struct tt_buf *buf, struct tt_str json);

#endif
