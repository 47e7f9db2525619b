/* Feeds the service table as if the cluster had stored these objects: a Service with a well-known
 * address, and one EndpointSlice per server because their ports may differ. */
#include "agent/network/api_service.h"

#include <netdb.h>
#include <stdio.h>

#include "base/log.h"
#include "lib/json/build.h"
#include "model/kinds/core/service_range.h"

enum { ARENA_MAX = 1 << 20, NAME_SIZE = 32, PORT = 443 };

typedef void set_object(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object);

static void put(struct services *services, set_object *set, const char *name, yyjson_mut_val *value,
                struct tt_arena *arena)
{
    TT_AUTO_BUF struct tt_buf text;
    yyjson_doc *doc = NULL;
    tt_buf_init(&text, ARENA_MAX);
    tt_json_mut_write(&text, value);
    int r = tt_json_read(arena, tt_buf_view(&text), &doc, NULL);
    TT_ASSERT(r == TT_OK); /* small, locally generated JSON */
    set(services, TT_STR("default"), tt_str_c(name), yyjson_doc_get_root(doc));
}

/* Writes the first IPv4 address of `host`, or "" if it has none. Blocks for a host name. */
static void resolve(const char *host, char out[TT_IPV4_TEXT_SIZE])
{
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    struct sockaddr_in address;
    out[0] = '\0';
    if (getaddrinfo(host, NULL, &hints, &found) != 0) {
        TT_LOG(TT_LOG_WARN, "network",
               "the kubernetes Service omits a server: its name has no IPv4 address",
               TT_F_C("name", host));
        return;
    }
    memcpy(&address, found->ai_addr, sizeof address);
    tt_ipv4_format(ntohl(address.sin_addr.s_addr), out);
    freeaddrinfo(found);
}

void api_service_set(struct services *services, const struct tt_endpoint *servers, uint32_t count)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    char address[TT_IPV4_TEXT_SIZE];
    yyjson_mut_doc *doc = tt_json_new(arena);
    tt_ipv4_format(TT_SERVICE_API, address);
    yyjson_mut_val *service =
        TT_JSON_BUILD(doc, "{spec: {clusterIP: %, ports: [{name: %, port: %, protocol: %}]}}",
                      TT_IN(address), TT_IN("https"), TT_IN((int)PORT), TT_IN("TCP"));
    put(services, services_set, "kubernetes", service, arena);
    for (uint32_t i = 0; i < count; i++) {
        char name[NAME_SIZE];
        (void)snprintf(name, sizeof name, "kubernetes/%u", i); /* no stored slice has this name */
        resolve(servers[i].host, address);
        yyjson_mut_val *labels = yyjson_mut_obj(doc);
        bool fits = tt_json_put_str(doc, labels, TT_STR("kubernetes.io/service-name"),
                                    TT_STR("kubernetes"));
        TT_ASSERT(fits);
        yyjson_mut_val *slice =
            TT_JSON_BUILD(doc,
                          "{metadata: {labels: %}, addressType: %, endpoints: [{addresses: [%]}],"
                          " ports: [{name: %, port: %, protocol: %}]}",
                          TT_IN(labels), TT_IN("IPv4"), TT_IN(address), TT_IN("https"),
                          TT_IN((int)servers[i].port), TT_IN("TCP"));
        put(services, services_set_slice, name, slice, arena);
    }
}
