/* The names by which pods reach the API servers, for use in server certificates.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_KINDS_CORE_SERVER_HOSTS_H
#define MODEL_KINDS_CORE_SERVER_HOSTS_H

#include "base/err.h"

enum { TT_SERVER_HOSTS_SIZE = 1024 };
/* Copies the comma-separated hosts (NULL for none) to ret_hosts and appends any missing names and
 * the address of the "kubernetes" Service. */
int tt_server_hosts(const char *hosts, char ret_hosts[TT_SERVER_HOSTS_SIZE],
                    struct tt_err *err) TT_MUST_USE;

#endif
