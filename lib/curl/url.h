/* URLs of requests to the outside world.
 *
 * Ownership: borrows. Thread: any. Errors: those of the buffer. */
#ifndef LIB_CURL_URL_H
#define LIB_CURL_URL_H

#include "base/buf.h"

/* Appends text as a value of a query: all but letters, digits and -._~ is escaped, as signatures of
 * AWS want it, too. */
void url_escape(struct tt_buf *buf, struct tt_str text);

#endif
