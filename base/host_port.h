/* Parses and validates "HOST:PORT" listen and connect addresses.
 *
 * Ownership: plain text, copied.
 * Thread: any.
 * Errors: TT_EBADREQUEST, with the input and the reason. */
#ifndef BASE_HOST_PORT_H
#define BASE_HOST_PORT_H

#include "base/buf.h"

/* Splits "host:port" or "[v6]:port" and writes the host, without brackets, to `ret_host`. Validates
 * only enough for a listen address: the port may be 0 and the host any non-empty text shorter than
 * `host_size`. Returns TT_EBADREQUEST otherwise. */
int tt_host_port(const char *text, char *ret_host, size_t host_size, uint16_t *ret_port,
                 struct tt_err *err) TT_MUST_USE;
/* Checks, without a DNS lookup, that clients could connect to the "HOST:PORT" in `text`. Requires a
 * nonzero port and a host name, IPv4 address or bracketed IPv6 address other than 0.0.0.0 and [::].
 * Returns TT_EBADREQUEST otherwise. */
int tt_host_port_check(const char *text, struct tt_err *err) TT_MUST_USE;

#endif
