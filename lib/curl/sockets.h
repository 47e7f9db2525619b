/* Callbacks for libcurl that limit the kernel memory of a socket whose peer stops reading or sends
 * unrequested data (ADR 0693).
 *
 * Ownership: sockets_close takes the socket.
 * Thread: any.
 * Errors: none; the limits are best effort. */
#ifndef LIB_CURL_SOCKETS_H
#define LIB_CURL_SOCKETS_H

#include "lib/curl/loader.h"

/* Implements CURLOPT_SOCKOPTFUNCTION. Limits the socket unless the string `tenant` is empty. */
int sockets_limit(void *tenant, curl_socket_t fd, curlsocktype purpose);
/* Implements CURLOPT_CLOSESOCKETFUNCTION. Discards the part of a request that the peer has not
 * accepted. */
int sockets_close(void *ctx, curl_socket_t fd);

#endif
