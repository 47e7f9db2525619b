#include "agent/network/dns/dns_pending.h"

#include <stdbool.h>
#include <stddef.h>

#include "base/mem.h"
#include "base/rng.h"
#include "base/share.h"

struct holding {
    struct dns_forward *oldest;
    size_t count;
};

static void hold(struct holding *holding, struct dns_forward *forward)
{
    if (holding->count++ == 0 || forward->until_ms < holding->oldest->until_ms) {
        holding->oldest = forward;
    }
}

static struct dns_forward *choose_slot(struct dns_pending *pending,
                                       const struct sockaddr_in *client, uint64_t account)
{
    struct dns_forward *free_slot = NULL;
    struct holding of_client = {NULL, 0}, of_account = {NULL, 0};
    size_t total = 0;
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        struct dns_forward *forward = &pending->all[i];
        if (forward->until_ms == 0) {
            free_slot = forward;
            continue;
        }
        total++;
        if (forward->account == account) {
            hold(&of_account, forward);
        }
        if (forward->client.sin_addr.s_addr == client->sin_addr.s_addr) {
            hold(&of_client, forward);
        }
    }
    if (of_client.count >= DNS_PENDING_CLIENT_MAX) {
        return of_client.oldest;
    }
    if (of_account.count > 0 && !tt_share_fits(of_account.count + 1, total + 1, DNS_PENDING_MAX)) {
        return of_account.oldest;
    }
    /* A random victim most likely belongs to the busiest client. */
    return free_slot != NULL ? free_slot : &pending->all[tt_random_u64() % DNS_PENDING_MAX];
}

struct dns_forward *dns_pending_alloc(struct dns_pending *pending, const struct sockaddr_in *client,
                                      uint64_t account)
{
    struct dns_forward *forward = choose_slot(pending, client, account);
    tt_free(TT_TAKE(forward->alias));
    return forward;
}

void dns_pending_fini(struct dns_pending *pending)
{
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        tt_free(pending->all[i].alias);
        pending->all[i].alias = NULL;
    }
}
