/* The index is a chained hash table of a fixed size. A tenant can list one address in millions of
 * endpoints, so a lookup visits a limited part of the chain. That can hide a name of that address,
 * as can the tenant's own names, which fill the response. */
#include "agent/network/proxy/reverse.h"

#include "agent/network/proxy/table.h"
#include "base/siphash.h"

enum { VISITS_MAX = 4096 };

/* Uses a keyed hash, so that a tenant cannot fill the chain of an address with other addresses. */
static size_t bucket_of(uint32_t address)
{
    return tt_keyed_hash(tt_str((const char *)&address, sizeof address)) % REVERSE_BUCKETS;
}

void reverse_add(struct reverse_index *index, struct reverse_link *link, uint32_t address)
{
    struct reverse_link **head = &index->buckets[bucket_of(address)];
    TT_ASSERT(link->previous == NULL);
    *link = (struct reverse_link){.next = *head, .previous = head};
    if (link->next != NULL) {
        link->next->previous = &link->next;
    }
    *head = link;
}

void reverse_remove(struct reverse_link *link)
{
    if (link->previous != NULL) {
        *link->previous = link->next;
    }
    if (link->next != NULL) {
        link->next->previous = link->previous;
    }
    *link = (struct reverse_link){.next = NULL};
}

static bool is_listed(const struct services_host *hosts, size_t count,
                      const struct service *service)
{
    size_t i = 0;
    while (i < count && hosts[i].service != service->key) {
        i++;
    }
    return i < count;
}

size_t services_hosts(const struct services *services, uint32_t address, struct services_host *out,
                      size_t count_max)
{
    const struct reverse_link *link = services->by_endpoint->buckets[bucket_of(address)];
    size_t count = 0;
    for (size_t i = 0; link != NULL && i < VISITS_MAX && count < count_max;
         i++, link = link->next) {
        const struct endpoint *endpoint = TT_CONTAINER_OF(link, const struct endpoint, reverse);
        const struct service *service = endpoint->service;
        if (endpoint->address == address && service->exists &&
            (endpoint->host != NULL || service->address == 0) && !is_listed(out, count, service)) {
            out[count++] = (struct services_host){service->key, endpoint->host};
        }
    }
    return count;
}

const char *services_owner(const struct services *services, uint32_t address)
{
    const struct reverse_link *link = services->by_cluster_ip->buckets[bucket_of(address)];
    for (; link != NULL; link = link->next) {
        const struct service *service = TT_CONTAINER_OF(link, const struct service, reverse);
        if (service->exists && service->address == address) {
            return service->key;
        }
    }
    return NULL;
}
