/* Validates the requests that the hub sends to a site over its link. Both ends apply the same
 * rules.
 *
 * The hub rejects invalid requests because the site would drop them, which would be
 * indistinguishable from a dead link.
 *
 * Ownership: borrows its arguments.
 * Thread: any.
 * Errors: TT_EBADREQUEST. */
#ifndef API_CLIENT_SITE_REQUEST_H
#define API_CLIENT_SITE_REQUEST_H

#include "lib/http/server.h"

enum { TT_SITE_USER_SIZE_MAX = 512, TT_SITE_HANDSHAKE_MAX = 8 };

/* Checks that the user, path and Accept value of a request that the hub proxies to a site are
 * printable ASCII. `user` must have 1 to TT_SITE_USER_SIZE_MAX bytes. `path` includes the query,
 * and must start with "/" and have no spaces and no ".." segment, even a percent-encoded one.
 * `accept` may be empty. */
int tt_site_request_check(struct tt_str user, struct tt_str path, struct tt_str accept,
                          struct tt_err *err) TT_MUST_USE;
/* Checks that a request that the hub proxies to a site uses GET, POST, PUT, PATCH or DELETE, and
 * that its content type and Tutti-Request-Id (`key`) are empty or printable ASCII. */
int tt_site_method_check(struct tt_str method, struct tt_str type, struct tt_str key,
                         struct tt_err *err) TT_MUST_USE;
/* Checks that the Upgrade header of a request that the hub proxies to a site is "websocket" or
 * "SPDY/3.1" in any letter case (a session, such as exec), or is empty (no session). */
int tt_site_upgrade_check(struct tt_str upgrade, struct tt_err *err) TT_MUST_USE;
/* Appends one of a session's protocol negotiation headers as a "name: value" line. */
void tt_site_handshake_write(struct tt_buf *buf, const struct tt_http_header *header);
/* Parses a session's protocol negotiation headers from "name: value" lines into `headers`, which
 * borrow from `lines`, and sets *ret_count to their number. Rejects names other than
 * sec-websocket-* and x-stream-protocol-version (in lower case), malformed lines, more than
 * TT_SITE_HANDSHAKE_MAX headers, and the subprotocol of multiplexed requests. */
int tt_site_handshake_read(struct tt_str lines,
                           struct tt_http_header headers[TT_SITE_HANDSHAKE_MAX], size_t *ret_count,
                           struct tt_err *err) TT_MUST_USE;
/* Reports whether two users of the hub share the proxy's per-user limits. The ServiceAccounts of a
 * namespace do, because a tenant can create any number of them. */
bool tt_site_is_same_tenant(const char *user, const char *other);

#endif
