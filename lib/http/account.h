/* Tracks what each client of the HTTP server uses, so that one client cannot exhaust the server.
 *
 * Ownership: the server owns the accounts; each connection holds one reference.
 * Thread: the loop's.
 * Errors: none. */
#ifndef LIB_HTTP_ACCOUNT_H
#define LIB_HTTP_ACCOUNT_H

#include "lib/http/server.h"

struct http_conn;

/* The combined usage and limits of all authenticated clients, or of all unauthenticated ones. */
struct http_share {
    size_t body_bytes;       /* request bytes awaiting a response */
    size_t body_bytes_max;   /* exceeding it gives 429 */
    size_t out_bytes;        /* queued response bytes */
    size_t out_bytes_max;    /* above it, streams queue one write at a time */
    uint32_t connections;    /* currently open */
    size_t body_size_max;    /* per request; exceeding it gives 413 */
    size_t header_bytes_max; /* per request; exceeding it gives 431 */
    uint64_t idle_timeout_ms;
};

/* The time that a tenant's connections have used in one iteration of the loop (ADR 0555). */
struct http_slice {
    uint64_t now_ms; /* the loop's time, which identifies the iteration */
    uint64_t used_ns;
};

/* The memory that an unauthenticated connection holds beyond its reservation (ADR 0793). */
struct http_burst {
    struct tt_list link;    /* in overload.bursts while size > 0 */
    struct http_conn *conn; /* the holder */
    size_t size;
    uint64_t since_ms; /* when size last rose from 0 */
};

/* The current usage of one client: an identity, or a single connection before authentication. */
struct http_account {
    struct http_share *share; /* also charged for this usage */
    /* Also charged: the namespace of a ServiceAccount. NULL: none. */
    struct http_account *tenant;
    /* Charged for time: this account, its tenant, or an unauthenticated connection's network. */
    struct http_account *time_account;
    struct http_burst burst;
    uint32_t refs;                 /* referencing connections; freed at 0 */
    uint32_t requests;             /* being handled or responded to */
    size_t body_bytes;             /* request bytes awaiting a response */
    size_t out_bytes;              /* queued response bytes */
    size_t retained_bytes;         /* see retained.h; only in the account of http_account_owner */
    size_t shed_count, shed_bytes; /* the connections that overload.c is closing */
    struct http_slice reads, flushes; /* only in a time_account */
    char key[272]; /* in `accounts`: "id:<URI>", "ns:<name>", "conn:<number>" or "ip:<network>" */
};

/* The budget of each tenant, which is a fraction of the memory headroom (ADR 0682). It applies
 * separately to the tenant's retained memory, request bodies and connections, and to all
 * unauthenticated connections. Servers, agents and sites are exempt. */
struct http_overload {
    size_t budget;          /* bytes */
    size_t retained_max;    /* the smaller of the budget and the configured limit */
    size_t connections_max; /* that the budget allows */
    uint64_t measure_ms;    /* when to measure again */
    uint64_t shed_ms;       /* when to check the tenants again */
    struct tt_list bursts;  /* by burst.link */
    size_t burst_bytes;     /* their total size */
};

/* Measures the headroom if that is due, and closes the connections that exceed the budget. Call it
 * when the server is created and in every iteration of the loop. */
void http_overload_update(struct tt_http_server *server);
/* Lets the socket buffers of a newly authenticated connection grow if it is exempt or its tenant
 * has few connections. */
void http_overload_authenticated(struct http_conn *conn);
/* Updates the burst of an unauthenticated connection, and evicts connections, possibly this one,
 * until all bursts fit. Closes their exchanges, so do not call it from a protocol callback. */
void http_overload_charge_burst(struct http_conn *conn);
/* Removes the burst, if any, of a connection that is about to authenticate or close. */
void http_overload_release_burst(struct http_conn *conn);

struct http_account *http_account_ref_identity(struct tt_http_server *server, struct tt_str uri);
/* Creates the account of a new connection. Connections from one address share no memory limit,
 * because a load balancer gives an attacker the address of all other clients. */
struct http_account *http_account_new_anonymous(struct tt_http_server *server, const char *remote);
void http_account_unref(struct tt_http_server *server, struct http_account *account);
/* Moves the connection, with its requests and buffered bytes, from its current account to that of
 * the authenticated identity `uri`, creating that account if needed. Checks no limits. */
void http_account_move(struct http_conn *conn, struct tt_str uri);

/* Charges the exchange's queued response bytes to its client and the client's share, or only to the
 * share if the exchange is relayed. */
void http_exchange_out(struct tt_http_exchange *ex, size_t added, size_t removed);
/* Reports whether `size` more response bytes fit the limit of the client or the relayed user. */
bool http_exchange_has_room(const struct tt_http_exchange *ex, size_t size);

/* Recomputes the memory that the exchange retains (arena, buffers and queued output), and updates
 * retained_bytes in its tenant's account by the difference. Checks no limit. */
void http_exchange_charge(struct tt_http_exchange *ex);
/* Reports whether the connection's tenant (see retained.h) retains less than retained_max plus
 * `extra_bytes`. Always returns true if the client has a server, agent or site certificate. */
bool http_conn_may_retain(const struct http_conn *conn, size_t extra_bytes);

/* Charges the connection's tenant for the `size` bytes that the protocol's library holds, beyond
 * what every connection may. Returns false if the connection must be closed for them. */
bool http_conn_charge(struct http_conn *conn, size_t size);

/* Increments `counter`, which must be conn->budget_resets or conn->budget_frames; both reset every
 * second. Returns false if the count exceeds `max`, and leaves the reaction to the caller. */
bool http_conn_spend(struct http_conn *conn, uint32_t *counter, uint32_t max);
/* Reports whether the connection's tenant has time left for flushes in this iteration. */
bool http_conn_may_flush(const struct http_conn *conn);

/* Returns the namespace's account if `account` is that of a ServiceAccount, and otherwise `account`
 * itself. */
static inline struct http_account *http_account_owner(struct http_account *account)
{
    return account->tenant ? account->tenant : account;
}

static inline void http_account_body(struct http_account *account, size_t added, size_t removed)
{
    account->body_bytes += added - removed;
    account->share->body_bytes += added - removed;
    if (account->tenant) {
        account->tenant->body_bytes += added - removed;
    }
}

static inline void http_account_requests(struct http_account *account, uint32_t added,
                                         uint32_t removed)
{
    account->requests += added - removed;
    if (account->tenant) {
        account->tenant->requests += added - removed;
    }
}

#endif
