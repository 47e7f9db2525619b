/* An endpoint is stale only if a local pod proves it. An unknown address stays in use, so a node
 * that has lost its allocations, or whose pods belong to another network, keeps its traffic. */
#include "agent/network/proxy/owners.h"

#include <stdio.h>

#include "agent/network/proxy/table.h"

/* Returns the namespace of "namespace/name", or "". */
static struct tt_str namespace_in(const char *key)
{
    return tt_str(key, strchr(key, '/') != NULL ? strcspn(key, "/") : 0);
}

/* ---- pods ---- */

static bool rules_depend_on(const struct service *service, uint32_t address)
{
    for (size_t i = 0; i < service->pod_address_count; i++) {
        if (service->pod_addresses[i] == address) {
            return true;
        }
    }
    return false;
}

bool owners_set_pod(struct services *services, uint32_t address, const char *name)
{
    const struct tt_str pod_key = tt_str((const char *)&address, sizeof address);
    const struct tt_str ns = namespace_in(name != NULL ? name : "");
    const char *previous = tt_map_get(services->pods, pod_key);
    bool is_affected = false;
    struct tt_str key;
    void *value;
    if (ns.len == 0 && previous == NULL) {
        return false;
    }
    const struct tt_str owner = ns.len > 0 ? ns : tt_str_c(previous);
    for (size_t cursor = 0; tt_map_next(services->all, &cursor, &key, &value);) {
        struct service *service = value;
        if (rules_depend_on(service, address) && !tt_str_eq(namespace_in(service->key), owner)) {
            service->has_stale_rules |= ns.len > 0;
            services_mark_changed(services, service);
            is_affected = true;
        }
    }
    (void)tt_map_remove(services->pods, pod_key); /* may be absent */
    if (ns.len > 0) {
        TT_IGNORE(tt_map_set(services->pods, pod_key, tt_str_xdup(ns), NULL)); /* all pods fit */
    }
    return is_affected;
}

bool owners_is_stale(const struct services *services, const struct service *service,
                     const struct endpoint *endpoint)
{
    const struct tt_str key = tt_str((const char *)&endpoint->address, sizeof endpoint->address);
    const char *owner = endpoint->is_own_pod ? tt_map_get(services->pods, key) : NULL;
    return owner != NULL && !tt_str_eq_c(namespace_in(service->key), owner);
}

void owners_record_rules(struct service *service)
{
    struct endpoint_cursor cursor = {.service = service};
    const struct endpoint *endpoint;
    size_t count = 0;
    while ((endpoint = endpoint_next(&cursor)) != NULL) {
        count += endpoint->is_own_pod ? 1 : 0;
    }
    tt_free(service->pod_addresses);
    service->pod_addresses = count > 0 ? tt_xcalloc(count, sizeof *service->pod_addresses) : NULL;
    service->pod_address_count = 0;
    service->has_stale_rules = false;
    cursor = (struct endpoint_cursor){.service = service};
    while (service->pod_address_count < count && (endpoint = endpoint_next(&cursor)) != NULL) {
        if (endpoint->is_own_pod) {
            service->pod_addresses[service->pod_address_count++] = endpoint->address;
        }
    }
}

/* ---- cluster IPs ---- */

static struct tt_str key_of(struct tt_str ns, uint32_t address, char out[SERVICE_KEY_SIZE])
{
    (void)snprintf(out, SERVICE_KEY_SIZE, "%u/%.*s", address, TT_STR_ARG(ns)); /* it fits */
    return tt_str_c(out);
}

/* Counts the Services, because a relist reports an address's new Service before the deleted one. */
void owners_set_cluster_ip(struct services *services, struct service *service, uint32_t address)
{
    const struct tt_str ns = namespace_in(service->key);
    char text[SERVICE_KEY_SIZE];
    if (address == service->address) {
        return;
    }
    struct tt_str key = key_of(ns, service->address, text);
    size_t *count = tt_map_get(services->cluster_ips, key);
    if (count != NULL && --*count == 0) {
        (void)tt_map_remove(services->cluster_ips, key); /* always present */
    }
    reverse_remove(&service->reverse);
    service->address = address;
    services->version += services->version > 0 ? 1 : 0;
    if (address == 0) {
        return;
    }
    reverse_add(services->by_cluster_ip, &service->reverse, address);
    key = key_of(ns, address, text);
    count = tt_map_get(services->cluster_ips, key);
    if (count == NULL) {
        count = TT_NEW(size_t);
        int r = tt_map_set(services->cluster_ips, key, count, NULL);
        TT_ASSERT(r == TT_OK); /* there are never more cluster IPs than Services */
    }
    ++*count;
}

void owners_set_synced(struct services *services)
{
    services->version += services->version == 0 ? 1 : 0;
}

uint64_t owners_version(const struct services *services)
{
    return services->version;
}

bool owners_has_cluster_ip(const struct services *services, struct tt_str ns, uint32_t address)
{
    char text[SERVICE_KEY_SIZE];
    const struct tt_str key = key_of(ns, address, text);
    services_read_lock(services);
    bool is_found = tt_map_get(services->cluster_ips, key) != NULL;
    services_read_unlock(services);
    return is_found;
}
