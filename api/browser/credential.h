/* The credential of a console session. It has two halves, and a request needs both: a cookie, which
 * scripts cannot read, and a key, which only scripts of the console's origin can read. The key is
 * sent in the header Tutti-Session-Key, or as the WebSocket subprotocol "tutti.key.KEY". The
 * credential is the cookie's value, a dot and the key.
 *
 * Ownership: results are allocated in the arena.
 * Thread: any.
 * Errors: a missing or malformed half, or a full arena, yields an empty result. */
#ifndef API_BROWSER_CREDENTIAL_H
#define API_BROWSER_CREDENTIAL_H

#include "api/browser/guard.h"

/* Sizes of hexadecimal text, including the NUL. */
enum { TT_BROWSER_SECRET_SIZE = 65, TT_BROWSER_DIGEST_SIZE = 65 };

/* Returns the credential in request->headers, or "" unless both halves are 1 to 128 lower-case
 * hexadecimal digits and the cookie occurs exactly once. Does not check that the session exists. */
struct tt_str tt_browser_credential(const struct tt_browser_origin *origin,
                                    const struct tt_http_request *request, struct tt_arena *arena);
/* Returns a copy of the WebSocket handshake headers (request->handshake) without the subprotocol
 * that carries the key, or NULL if none remains. Omits headers that are empty or do not fit in the
 * arena. */
const struct tt_http_repeated *tt_browser_handshake(const struct tt_http_request *request,
                                                    struct tt_arena *arena);
/* Writes 256 random bits in hexadecimal. */
void tt_browser_secret(char out[TT_BROWSER_SECRET_SIZE]);
/* Writes the SHA-256 of a credential or ticket in hexadecimal, which is the form in which listeners
 * keep them. */
void tt_browser_digest(struct tt_str secret, char out[TT_BROWSER_DIGEST_SIZE]);
/* Responds with status 200 and the two halves of `credential`: the cookie, which expires after
 * `lifetime_s`, and the body {"key": KEY}. To remove the cookie, pass an empty credential and a
 * lifetime of 0. */
void tt_browser_respond_credential(struct tt_http_exchange *ex,
                                   const struct tt_browser_origin *origin, struct tt_str credential,
                                   uint64_t lifetime_s);

#endif
