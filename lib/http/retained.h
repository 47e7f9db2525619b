/* Limits the memory that the exchanges of one tenant retain: their headers, arenas and unread
 * output (ADR 0392). A tenant is a user, or all ServiceAccounts of a namespace.
 *
 * Ownership: the server owns the counters; an exchange is charged until it is closed.
 * Thread: the loop's.
 * Errors: none. */
#ifndef LIB_HTTP_RETAINED_H
#define LIB_HTTP_RETAINED_H

#include "lib/http/server.h"

#define TT_HTTP_RETAINED_MESSAGE                                                                   \
    "the open requests and unread responses of this user, or of the ServiceAccounts of this "      \
    "namespace, use too much memory"
#define TT_HTTP_BACKLOGGED "too much response data is waiting for this client to read"

/* Reports whether the client's queued response bytes have reached response_bytes_per_client_max or,
 * for a ServiceAccount, those of its namespace have reached a higher limit. The server checks this
 * when a request arrives; a handler that responds later checks it again. */
bool tt_http_is_backlogged(const struct tt_http_exchange *ex);
/* Declares that the client relays this request for `user`, which is any ID but 0. The response then
 * counts toward a backlog of that user on this connection, with a quarter of a client's limit. It
 * still counts toward the memory that the client retains. */
void tt_http_relay_for(struct tt_http_exchange *ex, uint64_t user);
/* Reports whether the tenant's other exchanges retain less than retained_max. Always returns
 * true for a client with a server, agent or site certificate. Call it before each step that
 * allocates in the exchange's arena; the next call, for any exchange, charges that step. */
bool tt_http_may_allocate(struct tt_http_exchange *ex);
/* Charges the tenant for `size` bytes that the handler holds outside the exchange's arena, until
 * the exchange is closed. Only the larger of this and the largest copied write is charged. */
void tt_http_retain(struct tt_http_exchange *ex, size_t size);
/* Calls `closed` when the exchange has sent its last byte or is lost, so that a handler can count
 * it against a limit of its own after ending the response. Replaces an earlier callback. */
void tt_http_on_closed(struct tt_http_exchange *ex, void (*closed)(void *ctx), void *ctx);

#endif
