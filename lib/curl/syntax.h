/* Validates the parts of an HTTP request.
 *
 * Ownership: borrows all arguments.
 * Thread: any.
 * Errors: none. */
#ifndef LIB_CURL_SYNTAX_H
#define LIB_CURL_SYNTAX_H

#include "base/str.h"

/* Reports whether `text` is a token (RFC 9110, section 5.6.2). */
bool syntax_is_token(struct tt_str text);
/* Reports whether `text` has no ASCII control characters. */
bool syntax_is_printable(struct tt_str text);
/* Reports whether a header controls framing or routing, which callers may not set. */
bool syntax_is_reserved_header(struct tt_str name);

#endif
