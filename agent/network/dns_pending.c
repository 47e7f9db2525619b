#include "agent/network/dns_pending.h"

#include <stdbool.h>
#include <stddef.h>

#include "base/mem.h"
#include "base/rng.h"

static struct dns_forward *choose_slot(struct dns_pending *pending,
                                       const struct sockaddr_in *client)
{
    struct dns_forward *free_slot = NULL, *own = NULL;
    size_t own_count = 0;
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        struct dns_forward *forward = &pending->all[i];
        if (forward->until_ms == 0) {
            free_slot = forward;
        } else if (forward->client.sin_addr.s_addr == client->sin_addr.s_addr) {
            own_count++;
            own = own == NULL || forward->until_ms < own->until_ms ? forward : own;
        }
    }
    if (own_count >= DNS_PENDING_CLIENT_MAX) {
        return own; /* the client's oldest query */
    }
    /* A random victim most likely belongs to the busiest client. */
    return free_slot != NULL ? free_slot : &pending->all[tt_random_u64() % DNS_PENDING_MAX];
}

struct dns_forward *dns_pending_alloc(struct dns_pending *pending, const struct sockaddr_in *client)
{
    struct dns_forward *forward = choose_slot(pending, client);
    tt_free(forward->alias);
    *forward = (struct dns_forward){.until_ms = 0};
    return forward;
}

void dns_pending_fini(struct dns_pending *pending)
{
    for (size_t i = 0; i < DNS_PENDING_MAX; i++) {
        tt_free(pending->all[i].alias);
        pending->all[i].alias = NULL;
    }
}
