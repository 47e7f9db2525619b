/* An account exists as long as its client has a connection. Requests run only on connections, so an
 * account without connections has no requests. Everything charged to an account is also charged to
 * its share: the one for all authenticated clients or the one for all unauthenticated clients.
 *
 * A tenant can create any number of ServiceAccounts, so those of one namespace are also charged to
 * a common account. */
#include "lib/http/server_internal.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/intmath.h"
#include "lib/http/retained.h"
#include "lib/tls/address.h"

enum { RELAYED_DIVISOR = 4 };

static struct http_account *find_or_add(struct tt_http_server *server, struct http_share *share,
                                        const char *name)
{
    struct tt_str view = tt_str_c(name);
    struct http_account *account = tt_map_get(server->accounts, view);
    if (!account) {
        account = TT_NEW(struct http_account);
        TT_ASSERT(view.len < sizeof account->key);
        memcpy(account->key, name, view.len + 1);
        account->share = share;
        account->time_account = account;
        int r = tt_map_set(server->accounts, view, account, NULL);
        TT_ASSERT(r == 0); /* bounded by the number of connections */
    }
    account->refs++;
    return account;
}

static struct http_account *account_ref(struct tt_http_server *server, struct http_share *share,
                                        const char *name)
{
    share->connections++;
    return find_or_add(server, share, name);
}

struct http_account *http_account_ref_identity(struct tt_http_server *server, struct tt_str uri)
{
    char name[sizeof((struct http_account *)NULL)->key];
    /* Identities that are equal after truncation share an account. */
    (void)snprintf(name, sizeof name, "id:%.*s", TT_STR_ARG(uri));
    struct http_account *account = account_ref(server, &server->auth_share, name);
    const struct tt_str prefix = TT_STR("system:serviceaccount:");
    if (account->refs == 1 && tt_str_starts(uri, prefix)) {
        struct tt_str rest = tt_str_skip(uri, prefix.len), ns = TT_STR("");
        TT_IGNORE(tt_str_cut(&rest, ':', &ns)); /* malformed names share one account */
        (void)snprintf(name, sizeof name, "ns:%.*s", TT_STR_ARG(ns));
        account->tenant = find_or_add(server, &server->auth_share, name);
        account->time_account = account->tenant;
    } else if (account->tenant) {
        account->tenant->refs++;
    }
    return account;
}

struct http_account *http_account_new_anonymous(struct tt_http_server *server, const char *remote)
{
    char name[32];
    (void)snprintf(name, sizeof name, "conn:%" PRIu64, server->stats.connections_seen); /* fits */
    struct http_account *account = account_ref(server, &server->unauth_share, name);
    (void)snprintf(name, sizeof name, "ip:%" PRIx64, tt_remote_network(remote)); /* fits */
    account->time_account = find_or_add(server, &server->unauth_share, name);
    return account;
}

static void release(struct tt_http_server *server, struct http_account *account)
{
    if (--account->refs > 0) {
        return;
    }
    TT_ASSERT(account->requests == 0);
    TT_ASSERT(account->body_bytes == 0);
    TT_ASSERT(account->out_bytes == 0 && account->retained_bytes == 0);
    bool removed = tt_map_remove(server->accounts, tt_str_c(account->key));
    TT_ASSERT(removed);
    tt_free(account);
}

void http_account_unref(struct tt_http_server *server, struct http_account *account)
{
    TT_ASSERT(account->refs > 0 && account->share->connections > 0);
    account->share->connections--;
    if (account->time_account != account) { /* the tenant or the network */
        release(server, account->time_account);
    }
    release(server, account);
}

static void charge_out(struct http_account *account, const struct tt_http_exchange *ex,
                       size_t added, size_t removed)
{
    account->share->out_bytes += added - removed;
    if (ex->relayed_for != 0) {
        return;
    }
    account->out_bytes += added - removed;
    if (account->tenant) {
        account->tenant->out_bytes += added - removed;
    }
}

void http_exchange_out(struct tt_http_exchange *ex, size_t added, size_t removed)
{
    charge_out(ex->conn->account, ex, added, removed);
}

bool http_exchange_has_room(const struct tt_http_exchange *ex, size_t size)
{
    size_t size_max = ex->server->limits.response_bytes_per_client_max;
    if (ex->relayed_for == 0) {
        return ex->conn->account->out_bytes + size <= size_max;
    }
    const struct tt_list *all = &ex->conn->exchanges;
    for (const struct tt_list *n = all->next; n != all; n = n->next) {
        const struct tt_http_exchange *other = TT_CONTAINER_OF(n, struct tt_http_exchange, link);
        size += other->relayed_for == ex->relayed_for ? other->out_bytes + other->held_bytes : 0;
    }
    return size <= size_max / RELAYED_DIVISOR;
}

void tt_http_relay_for(struct tt_http_exchange *ex, uint64_t user)
{
    http_exchange_out(ex, 0, ex->out_bytes + ex->held_bytes);
    ex->relayed_for = user;
    http_exchange_out(ex, ex->out_bytes + ex->held_bytes, 0);
}

void http_account_move(struct http_conn *conn, struct tt_str uri)
{
    struct http_account *old = conn->account;
    struct http_account *new = http_account_ref_identity(conn->server, uri);
    for (struct tt_list *n = conn->exchanges.next; n != &conn->exchanges; n = n->next) {
        struct tt_http_exchange *ex = TT_CONTAINER_OF(n, struct tt_http_exchange, link);
        http_account_body(old, 0, ex->body_len);
        http_account_body(new, ex->body_len, 0);
        charge_out(old, ex, 0, ex->out_bytes + ex->held_bytes);
        charge_out(new, ex, ex->out_bytes + ex->held_bytes, 0);
        http_account_owner(old)->retained_bytes -= ex->retained_bytes;
        http_account_owner(new)->retained_bytes += ex->retained_bytes;
        if (ex->account) {
            http_account_requests(ex->account, 0, 1);
            ex->account = new;
            http_account_requests(new, 1, 0);
        }
    }
    conn->account = new;
    http_account_unref(conn->server, old);
}

bool tt_http_is_backlogged(const struct tt_http_exchange *ex)
{
    const struct http_account *account = ex->conn->account;
    size_t client_max = ex->server->limits.response_bytes_per_client_max;
    size_t tenant_max = tt_size_max(2 * client_max, account->share->out_bytes_max / 4 * 3);
    return !http_exchange_has_room(ex, 1) ||
           (account->tenant && account->tenant->out_bytes >= tenant_max);
}
