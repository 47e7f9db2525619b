/* The egress allowlist: objects may only cause requests to hosts that the operator allows with
 * --egress.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef BASE_EGRESS_H
#define BASE_EGRESS_H

#include "base/str.h"

/* Reports whether `url` starts with "http://" and so does not use TLS. */
bool tt_egress_is_plain(struct tt_str url);
/* Returns the host and port of an "https://" or "http://" URL. Returns an empty string for any
 * other URL and for a host that another parser could interpret differently. */
struct tt_str tt_egress_host(struct tt_str url);
/* Reports whether the allowlist `allowed` permits `url`. The list has the form
 * "api.example.com,*.shop.example:8443,http://10.9.8.7:3001"; NULL allows nothing. Entries that
 * start with "http://" match only plain HTTP, and all others match only HTTPS. */
bool tt_egress_allows(struct tt_str url, const char *allowed);

#endif
