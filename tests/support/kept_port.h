/* Reserves a port on 127.0.0.1 while no server listens on it: before a server starts, while it
 * restarts, or when connections must be refused. Without a reservation, another process could take
 * the port in the meantime.
 *
 * The reservation is a bound socket that never listens. Linux does not assign such a port as an
 * ephemeral port, but lets a process bind it explicitly and listen if both sockets set
 * SO_REUSEADDR.
 *
 * Ownership: the caller closes the descriptor.
 * Thread: any.
 * Errors: assertions. */
#ifndef TESTS_SUPPORT_KEPT_PORT_H
#define TESTS_SUPPORT_KEPT_PORT_H

#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include <cmocka.h>

/* Reserves a free port, stored in *ret_port, until the returned descriptor is closed. */
static inline int kept_port(uint16_t *ret_port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    const int one = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one), 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, size), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &size), 0);
    *ret_port = ntohs(address.sin_port);
    return fd;
}

#endif
