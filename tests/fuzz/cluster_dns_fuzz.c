/* Fuzzes the DNS server of a node. The input is used as a pod's query and as an upstream server's
 * response for an ExternalName Service, over UDP and TCP. A response must fit its transport. */
#include "agent/network/dns/dns_reply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { UDP_SIZE = 512, EDNS_SIZE_MAX = 1232, TCP_SIZE_MAX = 65535 };

static const char OBJECTS[] =
    "{\"web\":{\"spec\":{\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"name\":\"http\",\"port\":80}]}},"
    "\"db\":{\"spec\":{\"clusterIP\":\"None\",\"ports\":[{\"name\":\"sql\",\"port\":5432}]}},"
    "\"ring\":{\"spec\":{\"type\":\"ExternalName\",\"externalName\":\"ring.a.svc.cluster.local\"}},"
    "\"outer\":{\"spec\":{\"type\":\"ExternalName\",\"externalName\":\"example.org\"}},"
    "\"slice\":{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"db\"}},"
    "\"addressType\":\"IPv4\",\"ports\":[{\"name\":\"sql\",\"port\":5432}],\"endpoints\":["
    "{\"addresses\":[\"10.244.0.2\"],\"hostname\":\"db-0\"},{\"addresses\":[\"10.244.0.3\"]}]}}";
static const char ALIAS_QUERY[] =
    "\0\1\1\0\0\1\0\0\0\0\0\0\5outer\1a\3svc\7cluster\5local\0\0\1\0\1";

static struct services *new_services(void)
{
    static const char *const names[] = {"web", "db", "ring", "outer"};
    struct services *services = services_new(NULL);
    struct tt_arena *arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    int r = tt_json_read(arena, TT_STR(OBJECTS), &doc, NULL);
    TT_ASSERT(r == TT_OK);
    yyjson_val *root = yyjson_doc_get_root(doc);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        services_set(services, TT_STR("a"), tt_str_c(names[i]), yyjson_obj_get(root, names[i]));
    }
    services_set_slice(services, TT_STR("a"), TT_STR("db-1"), yyjson_obj_get(root, "slice"));
    tt_arena_free(arena);
    return services;
}

static void check(enum dns_outcome outcome, const struct tt_buf *out, size_t size_max)
{
    TT_ASSERT(outcome != DNS_RESOLVED ||
              (tt_buf_ok(out) && out->len > 0 && (size_max == 0 || out->len <= EDNS_SIZE_MAX)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct tt_str message = tt_str_head(tt_str((const char *)data, size), TCP_SIZE_MAX);
    struct services *services = new_services();
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, TCP_SIZE_MAX);
    for (size_t size_max = 0; size_max <= UDP_SIZE; size_max += UDP_SIZE) {
        check(dns_reply(services, message, size_max, &out), &out, size_max);
        check(dns_reply_alias(TT_STR(ALIAS_QUERY), message, size_max, &out), &out, size_max);
    }
    services_free(services);
    return 0;
}
