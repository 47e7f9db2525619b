/* Lets a handler that responds later repeat the check of its client's unread responses. The server
 * checks them when a request arrives, but many requests can arrive before the first response.
 *
 * Ownership: the exchange is borrowed.
 * Thread: the server's loop.
 * Errors: none. */
#ifndef LIB_HTTP_BACKLOG_H
#define LIB_HTTP_BACKLOG_H

#include <stdbool.h>

#define TT_HTTP_BACKLOGGED "too much response data is waiting for this client to read"

struct tt_http_exchange;
/* Reports whether the unread responses of the exchange's client, or of all ServiceAccounts of its
 * namespace, have reached their limit. */
bool tt_http_is_backlogged(const struct tt_http_exchange *ex);

#endif
