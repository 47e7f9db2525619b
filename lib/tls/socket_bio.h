/* A BIO over a non-blocking socket that never raises SIGPIPE (OpenSSL's socket BIO uses write(2)).
 *
 * Ownership: the creator frees the method with BIO_meth_free, after all of its BIOs. A BIO borrows
 * the descriptor.
 * Thread: a BIO belongs to one thread; the method is immutable.
 * Errors: NULL when out of memory. */
#ifndef LIB_TLS_SOCKET_BIO_H
#define LIB_TLS_SOCKET_BIO_H

#include <openssl/bio.h>
#include <stdbool.h>

BIO_METHOD *tt_socket_bio_method_new(void);
BIO *tt_socket_bio_new(const BIO_METHOD *method, int fd);
/* Sets whether the following writes may wait for another one to fill their packet (MSG_MORE). */
void tt_socket_bio_set_more(BIO *bio, bool has_more);

#endif
