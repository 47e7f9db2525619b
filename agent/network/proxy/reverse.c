/* The index is a chained hash table of a fixed size. A tenant can list one address in millions of
 * endpoints, so the chains of the endpoint index hold groups: the endpoints of one namespace with
 * one address. A lookup divides its visits among the groups of the address, and takes one name from
 * each group before a second from any. */
#include "agent/network/proxy/reverse.h"

#include "agent/network/proxy/table.h"
#include "base/intmath.h"
#include "base/mem.h"
#include "base/siphash.h"

struct reverse_group {
    struct reverse_link link;       /* in the index */
    struct reverse_link *endpoints; /* never empty */
};

/* Uses a keyed hash, so that a tenant cannot fill the chain of an address with other addresses. */
static size_t bucket_of(uint32_t address)
{
    return tt_keyed_hash(tt_str((const char *)&address, sizeof address)) % REVERSE_BUCKETS;
}

static void push(struct reverse_link **head, struct reverse_link *link)
{
    TT_ASSERT(link->previous == NULL);
    *link = (struct reverse_link){.next = *head, .previous = head};
    if (link->next != NULL) {
        link->next->previous = &link->next;
    }
    *head = link;
}

void reverse_add(struct reverse_index *index, struct reverse_link *link, uint32_t address)
{
    push(&index->buckets[bucket_of(address)], link);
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

static const struct endpoint *endpoint_of(const struct reverse_link *link)
{
    return TT_CONTAINER_OF(link, const struct endpoint, reverse);
}

/* Returns the first group with `address` in the chain from `link` on, or NULL. */
static struct reverse_group *find_group(struct reverse_link *link, uint32_t address)
{
    for (; link != NULL; link = link->next) {
        struct reverse_group *group = TT_CONTAINER_OF(link, struct reverse_group, link);
        if (endpoint_of(group->endpoints)->address == address) {
            return group;
        }
    }
    return NULL;
}

static bool is_same_namespace(const struct endpoint *a, const struct endpoint *b)
{
    return strncmp(a->service->key, b->service->key, strcspn(a->service->key, "/") + 1) == 0;
}

void reverse_add_endpoint(struct reverse_index *index, struct endpoint *endpoint)
{
    const uint32_t address = endpoint->address;
    struct reverse_group *group = find_group(index->buckets[bucket_of(address)], address);
    while (group != NULL && !is_same_namespace(endpoint, endpoint_of(group->endpoints))) {
        group = find_group(group->link.next, address);
    }
    if (group == NULL) {
        group = TT_NEW(struct reverse_group);
        reverse_add(index, &group->link, address);
    }
    push(&group->endpoints, &endpoint->reverse);
    endpoint->group = group;
}

void reverse_remove_endpoint(struct endpoint *endpoint)
{
    struct reverse_group *group = TT_TAKE(endpoint->group);
    reverse_remove(&endpoint->reverse);
    if (group != NULL && group->endpoints == NULL) {
        reverse_remove(&group->link);
        tt_free(group);
    }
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

/* Adds names from the first `visits_max` endpoints of the group, until there are `count_max`. */
static void search_group(const struct reverse_group *group, size_t visits_max, size_t count_max,
                         struct reverse_lookup *lookup)
{
    const struct reverse_link *link = group->endpoints;
    for (size_t i = 0; link != NULL && i < visits_max && lookup->count < count_max;
         i++, link = link->next) {
        const struct endpoint *endpoint = endpoint_of(link);
        const struct service *service = endpoint->service;
        lookup->visit_count++;
        if (service->exists && (endpoint->host != NULL || service->address == 0) &&
            !is_listed(lookup->hosts, lookup->count, service)) {
            lookup->hosts[lookup->count++] = (struct services_host){service->key, endpoint->host};
        }
    }
}

void reverse_find_hosts(const struct reverse_index *index, uint32_t address,
                        struct reverse_lookup *lookup)
{
    const struct reverse_group *first = find_group(index->buckets[bucket_of(address)], address),
                               *at;
    size_t group_count = 0;
    for (at = first; at != NULL; at = find_group(at->link.next, address)) {
        group_count++;
    }
    if (group_count == 0) {
        return;
    }
    const size_t share = tt_size_max(REVERSE_VISITS_MAX / 2 / group_count, 1); /* of each round */
    for (at = first; at != NULL; at = find_group(at->link.next, address)) {
        search_group(at, share, tt_size_min(lookup->count + 1, lookup->count_max), lookup);
    }
    for (at = first; at != NULL; at = find_group(at->link.next, address)) {
        search_group(at, share, lookup->count_max, lookup);
    }
}

size_t services_hosts(const struct services *services, uint32_t address, struct services_host *out,
                      size_t count_max)
{
    struct reverse_lookup lookup = {.hosts = out, .count_max = count_max};
    reverse_find_hosts(services->by_endpoint, address, &lookup);
    return lookup.count;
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
