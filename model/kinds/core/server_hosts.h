/* The names by which pods call the servers, for the servers' certificates.
 *
 * Ownership: borrows. Thread: any. Errors: TT_ETOOLARGE. */
#ifndef MODEL_KINDS_CORE_SERVER_HOSTS_H
#define MODEL_KINDS_CORE_SERVER_HOSTS_H

#include "base/err.h"

enum { TT_SERVER_HOSTS_SIZE = 1024 };
/* hosts: with commas; NULL: none. ret_hosts: these, and whatever of the names of the service
 * "kubernetes" is not among them. */
int tt_server_hosts(const char *hosts, char ret_hosts[TT_SERVER_HOSTS_SIZE],
                    struct tt_err *err) TT_MUST_USE;

#endif
