/* The names by which pods reach the API servers, for use in server certificates.
 *
 * Ownership: borrows.
 * Thread: any.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_KINDS_CORE_SERVER_HOSTS_H
#define MODEL_KINDS_CORE_SERVER_HOSTS_H

#include "base/err.h"

enum { TT_SERVER_HOSTS_SIZE = 1024 };
/* Builds the comma-separated host list for an API server certificate in ret_hosts: `hosts` (NULL
 * for none), followed by the DNS names and address of the "kubernetes" Service that it lacks.
 * Returns TT_ETOOLARGE if the list does not fit. */
int tt_server_hosts(const char *hosts, char ret_hosts[TT_SERVER_HOSTS_SIZE],
                    struct tt_err *err) TT_MUST_USE;

#endif
