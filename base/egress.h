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
/* Returns the "host" or "host:port" of an "https://" or "http://" URL, borrowed from `url`. Returns
 * "" for any other scheme, or if that part has a character other than letters, digits, '.', '-' and
 * ':', which excludes user information and IPv6 addresses in brackets. */
struct tt_str tt_egress_host(struct tt_str url);
/* Reports whether the allowlist `allowed` permits `url`. The list has the form
 * "api.example.com,*.shop.example:8443,http://10.9.8.7:3001"; NULL allows nothing. Entries that
 * start with "http://" match only plain HTTP, and all others match only HTTPS. "*." matches
 * subdomains at any depth. Case is ignored in the host, but the scheme must be lower case. A port
 * must appear in both or in neither. */
bool tt_egress_allows(struct tt_str url, const char *allowed);
/* Reports whether the comma-separated allowlist `allowed` (NULL: empty) has an entry "ssh://HOST"
 * or "ssh://HOST:PORT" that matches `host`, which has no scheme. Case is ignored in the host, "*."
 * matches subdomains at any depth, and a port must appear in both or in neither. */
bool tt_egress_allows_ssh(struct tt_str host, const char *allowed);

#endif
