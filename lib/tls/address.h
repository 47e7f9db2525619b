/* Socket addresses and options for TLS streams and listeners.
 *
 * Ownership: plain values.
 * Thread: any.
 * Errors: errno is left for the caller. */
#ifndef LIB_TLS_ADDRESS_H
#define LIB_TLS_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

enum { TT_REMOTE_SIZE = 64 }; /* "[v6]:port" with a scope, plus the NUL */

bool tt_address_parse(const char *numeric_host, uint16_t port, struct sockaddr_storage *ret);
socklen_t tt_address_size(const struct sockaddr_storage *address);
void tt_address_set_port(struct sockaddr_storage *address, uint16_t port);
uint16_t tt_address_port(const struct sockaddr_storage *address);
void tt_address_format(const struct sockaddr_storage *address, char out[TT_REMOTE_SIZE]);
/* Returns a key for the client's network, in host byte order: the first 64 bits of an IPv6 address,
 * or an IPv4 or IPv4-mapped address with bit 32 set. `remote` is "address:port" or
 * "[address]:port". Returns 0 if it is not an address. */
uint64_t tt_remote_network(const char *remote);
/* Reports whether `address` is link-local (169.254.0.0/16, fe80::/10) or in a fixed list of
 * Alibaba, Azure, AWS and Google metadata addresses, including IPv4-mapped and NAT64 forms.
 * Requests on behalf of users must not reach these. Loopback and private ranges yield false. */
bool tt_address_is_metadata(const struct sockaddr *address);
/* Makes a socket non-blocking and enables TCP_NODELAY, keepalive probes and a timeout of
 * `user_timeout_ms` for unacknowledged data (0: the kernel default). The options are best
 * effort. */
void tt_socket_tune(int fd, uint32_t user_timeout_ms);
/* Fixes the kernel's send and receive buffers at 128 KiB each, or lets them grow again, as by
 * default, to tens of MiB. Does nothing before Linux 5.14, which cannot undo the limit. */
void tt_socket_limit_buffers(int fd, bool is_limited);
/* Limits a socket with tenant traffic to 256 KiB of received bytes and about 128 KiB of unsent
 * ones. The bytes in flight to the peer are not limited. */
void tt_socket_limit_relay(int fd);
/* Limits segments to the size of Ethernet's, if called before connect(). Linux sizes a send buffer
 * in segments, so a peer on the loopback interface otherwise starts with about 2.5 MiB. */
void tt_socket_limit_segments(int fd);
/* Returns the bytes that the peer has not acknowledged, or 0 if the socket is disconnected. */
size_t tt_socket_unacknowledged(int fd);
/* Makes close() reset the connection and discard its unsent bytes. */
void tt_socket_reset_on_close(int fd);
enum { TT_SOCKET_ORPHANED_MAX = 4096 };
/* Makes close() reset the connection if more than TT_SOCKET_ORPHANED_MAX bytes are unacknowledged.
 * The kernel would otherwise keep them for minutes, where no limit counts them. */
void tt_socket_limit_orphan(int fd);

#endif
