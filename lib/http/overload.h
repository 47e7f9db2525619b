/* Sheds load when the process is short of memory (ADR 0682). A tenant's budget is a fraction of the
 * headroom. It applies separately to the tenant's retained memory (retained.h), its request bodies
 * and its connections, and to all unauthenticated connections. Servers, agents and sites are exempt.
 *
 * Ownership: the server owns the struct http_overload.
 * Thread: the loop's.
 * Errors: none. */
#ifndef LIB_HTTP_OVERLOAD_H
#define LIB_HTTP_OVERLOAD_H

#include "lib/http/server.h"

struct http_conn;

struct http_overload {
    size_t budget;          /* bytes */
    size_t retained_max;    /* the smaller of the budget and the configured limit */
    size_t connections_max; /* that the budget allows */
    uint64_t measure_ms;    /* when to measure again */
    uint64_t shed_ms;       /* when to check the tenants again */
};

/* Measures the headroom if that is due, and closes the connections that exceed the budget. Call it
 * when the server is created and in every iteration of the loop. */
void http_overload_update(struct tt_http_server *server);
/* Lets the socket buffers of a newly authenticated connection grow if it is exempt or its tenant
 * has few connections. */
void http_overload_authenticated(struct http_conn *conn);

#endif
