/* URL helpers for outbound requests.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: reported through the buffer. */
#ifndef LIB_CURL_URL_H
#define LIB_CURL_URL_H

#include "base/buf.h"

/* Appends `text` as a query value, percent-encoding everything except letters, digits and -._~, as
 * AWS signatures also require. */
void url_escape(struct tt_buf *buf, struct tt_str text);

#endif
