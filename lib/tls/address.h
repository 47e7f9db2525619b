/* Socket addresses and options of TLS streams and listeners.
 *
 * Ownership: plain values. Thread: any. Errors: errno is left to the caller. */
#ifndef LIB_TLS_ADDRESS_H
#define LIB_TLS_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

enum { TT_REMOTE_SIZE = 64 }; /* "[v6]:port" with a scope, and the NUL */

bool tt_address_parse(const char *numeric_host, uint16_t port, struct sockaddr_storage *ret);
socklen_t tt_address_size(const struct sockaddr_storage *address);
void tt_address_set_port(struct sockaddr_storage *address, uint16_t port);
uint16_t tt_address_port(const struct sockaddr_storage *address);
void tt_address_format(const struct sockaddr_storage *address, char out[TT_REMOTE_SIZE]);
/* Whose an address is: that of IPv4, or the /64 of IPv6, also when the one is written as the other.
 * remote: as tt_address_format writes it. 0: no address. */
uint64_t tt_remote_network(const char *remote);
/* Link-local (RFC 3927, 4291), or where a cloud tells a machine its secrets: what only the machine
 * itself may ask, and others must not make it ask. Also when IPv4 is written as IPv6. */
bool tt_address_is_metadata(const struct sockaddr *address);
/* Non-blocking, no delay, keep-alive probes, and a bound on unacknowledged data (0: none). Options
 * are best effort: a socket works without them. */
void tt_socket_tune(int fd, uint32_t user_timeout_ms);

#endif
