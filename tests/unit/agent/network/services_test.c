/* Tests the Service environment variables that containers receive, and the limits on rules. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "agent/network/proxy/owners.h"
#include "agent/network/proxy/rules.h"
#include "agent/network/services.h"
#include "base/buf.h"
#include "base/clock.h"
#include "base/siphash.h"

enum { TEXT_MAX = 1 << 20 };

struct fixture {
    struct services *services;
    struct tt_buf out; /* generated variables */
};

typedef void set_object(struct services *services, struct tt_str ns, struct tt_str name,
                        yyjson_val *object);

static void set(struct fixture *f, set_object *how, const char *ns, const char *name,
                const char *object)
{
    yyjson_doc *doc = NULL;
    struct tt_arena *arena = tt_arena_new(4096, 1 << 20);
    assert_int_equal(tt_json_read(arena, tt_str_c(object), &doc, NULL), TT_OK);
    how(f->services, tt_str_c(ns), tt_str_c(name), yyjson_doc_get_root(doc));
    tt_arena_free(arena);
}

static void put(struct fixture *f, const char *ns, const char *name, const char *spec)
{
    struct tt_buf json;
    tt_buf_init(&json, TEXT_MAX);
    tt_buf_printf(&json, "{\"spec\":{%s}}", spec);
    set(f, services_set, ns, name, json.ptr);
    tt_buf_fini(&json);
}

static int set_up(void **state)
{
    struct fixture *f = TT_NEW(struct fixture);
    f->services = services_new(NULL);
    tt_buf_init(&f->out, TEXT_MAX);
    put(f, "default", "kubernetes", "\"clusterIP\":\"10.96.0.1\",\"ports\":[{\"port\":443}]");
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    services_free(f->services);
    tt_buf_fini(&f->out);
    tt_free(f);
    return 0;
}

static const char api[] = "KUBERNETES_SERVICE_HOST=10.96.0.1\n"
                          "KUBERNETES_SERVICE_PORT=443\n"
                          "KUBERNETES_PORT=tcp://10.96.0.1:443\n"
                          "KUBERNETES_PORT_443_TCP=tcp://10.96.0.1:443\n"
                          "KUBERNETES_PORT_443_TCP_PROTO=tcp\n"
                          "KUBERNETES_PORT_443_TCP_PORT=443\n"
                          "KUBERNETES_PORT_443_TCP_ADDR=10.96.0.1\n";

static void variables_cover_services_in_namespace(void **state)
{
    struct fixture *f = *state;
    put(f, "shop", "my-db",
        "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"name\":\"sql-1\",\"port\":5432},"
        "{\"port\":53,\"protocol\":\"UDP\"}]");
    put(f, "shop", "each", "\"clusterIP\":\"None\",\"ports\":[{\"port\":1}]");
    put(f, "shopping", "other", "\"clusterIP\":\"10.96.1.3\",\"ports\":[{\"port\":1}]");
    assert_int_equal(services_variables(f->services, TT_STR("shop"), &f->out), 0);
    assert_true(tt_str_starts(tt_buf_view(&f->out), tt_str_c(api)));
    assert_string_equal(f->out.ptr + sizeof api - 1, "MY_DB_SERVICE_HOST=10.96.1.2\n"
                                                     "MY_DB_SERVICE_PORT=5432\n"
                                                     "MY_DB_PORT=tcp://10.96.1.2:5432\n"
                                                     "MY_DB_SERVICE_PORT_SQL_1=5432\n"
                                                     "MY_DB_PORT_5432_TCP=tcp://10.96.1.2:5432\n"
                                                     "MY_DB_PORT_5432_TCP_PROTO=tcp\n"
                                                     "MY_DB_PORT_5432_TCP_PORT=5432\n"
                                                     "MY_DB_PORT_5432_TCP_ADDR=10.96.1.2\n"
                                                     "MY_DB_PORT_53_UDP=udp://10.96.1.2:53\n"
                                                     "MY_DB_PORT_53_UDP_PROTO=udp\n"
                                                     "MY_DB_PORT_53_UDP_PORT=53\n"
                                                     "MY_DB_PORT_53_UDP_ADDR=10.96.1.2\n");
}

static void disabled_service_links_keep_api_variables(void **state)
{
    struct fixture *f = *state;
    put(f, "shop", "db", "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":5432}]");
    assert_int_equal(services_variables(f->services, TT_STR(""), &f->out), 0);
    assert_string_equal(f->out.ptr, api);
}

static void services_over_limit_are_omitted_and_counted(void **state)
{
    struct fixture *f = *state;
    char name[16];
    size_t lines = 0;
    for (int i = 0; i < 400; i++) {
        (void)snprintf(name, sizeof name, "s%03d", i);
        put(f, "shop", name, "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":80}]");
    }
    size_t left = services_variables(f->services, TT_STR("shop"), &f->out);
    for (size_t i = 0; i < f->out.len; i++) {
        lines += f->out.ptr[i] == '\n' ? 1 : 0;
    }
    assert_int_equal(lines, SERVICES_VARIABLES_MAX / 7 * 7); /* seven variables per Service */
    assert_int_equal(left, 401 - lines / 7);
    /* The first Services by name are kept. */
    assert_non_null(strstr(f->out.ptr, "S290_SERVICE_HOST="));
    assert_null(strstr(f->out.ptr, "S291_"));
}

static void only_ready_endpoints_are_routed_to(void **state)
{
    struct fixture *f = *state;
    const uint32_t ready = 10u << 24 | 1, other = 10u << 24 | 2;
    set(f, services_set_slice, "shop", "db-1",
        "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"db\"}},\"addressType\":"
        "\"IPv4\",\"endpoints\":[{\"addresses\":[\"10.0.0.1\"]},{\"addresses\":[\"10.0.0.2\"],"
        "\"conditions\":{\"ready\":false,\"terminating\":true}}]}");
    assert_false(
        services_route_to(f->services, TT_STR("shop"), ready)); /* the Service does not exist yet */
    put(f, "shop", "db", "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":5432}]");
    assert_true(services_route_to(f->services, TT_STR("shop"), ready));
    assert_false(services_route_to(f->services, TT_STR("shop"), other));
    put(f, "shop", "db", "\"clusterIP\":\"None\",\"ports\":[{\"port\":5432}]");
    assert_false(
        services_route_to(f->services, TT_STR("shop"), ready)); /* headless: clients use DNS */
}

static void stored_services_cannot_have_reserved_addresses(void **state)
{
    struct fixture *f = *state;
    put(f, "shop", "dns", "\"clusterIP\":\"10.96.0.10\"");
    put(f, "shop", "alias", "\"type\":\"ExternalName\",\"clusterIP\":\"10.96.1.1\"");
    assert_null(services_owner(f->services, 0x0a60000a));
    assert_null(services_owner(f->services, 0x0a600101));
    put(f, "kube-system", "dns", "\"clusterIP\":\"10.96.0.10\"");
    assert_string_equal(services_owner(f->services, 0x0a60000a), "kube-system/dns");
}

static void put_endpoints(struct fixture *f, const char *name, const char *owner, const char *list)
{
    TT_AUTO_FREE char *json =
        tt_xasprintf("{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"%s\"}},"
                     "\"addressType\":\"IPv4\",\"endpoints\":[%s]}",
                     owner, list);
    set(f, services_set_slice, "shop", name, json);
}

static void reverse_lookups_follow_changes(void **state)
{
    struct fixture *f = *state;
    struct services_host hosts[4];
    const char *list = "{\"addresses\":[\"10.1.0.2\"]},{\"addresses\":[\"10.0.0.3\"]}";
    put_endpoints(f, "a", "db", list);
    put_endpoints(f, "b", "db", list);
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 0);
    put(f, "shop", "db", "\"clusterIP\":\"None\"");
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 1);
    assert_int_equal(services_hosts(f->services, 0x0a020001, hosts, 4), 0);
    put(f, "shop", "db", "\"clusterIP\":\"10.96.1.1\"");
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 0);
    put_endpoints(f, "a", "db", "{\"addresses\":[\"10.1.0.2\"],\"hostname\":\"one\"}");
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 1);
    assert_string_equal(hosts[0].host, "one");
    services_set_slice(f->services, TT_STR("shop"), TT_STR("a"), NULL);
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 0);

    assert_string_equal(services_owner(f->services, 0x0a600101), "shop/db");
    put(f, "shop", "next", "\"clusterIP\":\"10.96.1.1\""); /* as in a relist */
    services_set(f->services, TT_STR("shop"), TT_STR("db"), NULL);
    assert_string_equal(services_owner(f->services, 0x0a600101), "shop/next");
}

static size_t bucket_of(uint32_t address)
{
    return tt_keyed_hash(tt_str((const char *)&address, sizeof address)) % REVERSE_BUCKETS;
}

/* Adds the slice `number` of the Service, which lists `address` 1,000 times. */
static void put_repeated(struct fixture *f, const char *ns, const char *service, int number,
                         uint32_t address)
{
    char text[TT_IPV4_TEXT_SIZE];
    TT_AUTO_FREE char *name = tt_xasprintf("s%d", number);
    tt_ipv4_format(address, text);
    tt_buf_reset(&f->out);
    tt_buf_printf(&f->out,
                  "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"%s\"}},"
                  "\"addressType\":\"IPv4\",\"endpoints\":[",
                  service);
    for (int i = 0; i < 1000; i++) {
        tt_buf_printf(&f->out, "%s{\"addresses\":[\"%s\"]}", i > 0 ? "," : "", text);
    }
    tt_buf_c(&f->out, "]}");
    set(f, services_set_slice, ns, name, f->out.ptr);
}

static void other_addresses_do_not_hide_a_reverse_name(void **state)
{
    struct fixture *f = *state;
    struct services_host hosts[4];
    uint32_t colliding = 0x0a010003;
    while (bucket_of(colliding) != bucket_of(0x0a010002)) {
        colliding++;
    }
    put(f, "shop", "db", "\"clusterIP\":\"None\"");
    put_endpoints(f, "db", "db", "{\"addresses\":[\"10.1.0.2\"]}");
    for (int i = 0; i < 5; i++) {
        put_repeated(f, "shop", "other", i, colliding);
    }
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 1);
}

static void other_namespace_does_not_hide_a_reverse_name(void **state)
{
    struct fixture *f = *state;
    struct services_host hosts[4];
    put(f, "shop", "db", "\"clusterIP\":\"None\"");
    put_endpoints(f, "db", "db", "{\"addresses\":[\"10.1.0.2\"]}");
    for (int i = 0; i < 5; i++) {
        put_repeated(f, "shop2", "absent", i, 0x0a010002);
    }
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 4), 1);
    /* The other namespace has enough names to fill the response. */
    for (int i = 0; i < 4; i++) {
        TT_AUTO_FREE char *name = tt_xasprintf("s%d", i);
        put(f, "shop2", name, "\"clusterIP\":\"None\"");
        put_repeated(f, "shop2", name, i, 0x0a010002);
    }
    assert_int_equal(services_hosts(f->services, 0x0a010002, hosts, 2), 2);
    assert_true(strcmp(hosts[0].service, "shop/db") == 0 ||
                strcmp(hosts[1].service, "shop/db") == 0);
}

static void reverse_lookups_do_not_scan_all_endpoints(void **state)
{
    struct fixture *f = *state;
    struct services_host hosts[4];
    put(f, "shop", "db", "\"clusterIP\":\"10.96.1.1\"");
    for (int i = 0; i < 10; i++) {
        put_repeated(f, i % 2 == 0 ? "shop" : "bank", "db", i, 0x0a010002);
    }
    for (uint32_t i = 0; i < 1000; i++) {
        struct reverse_lookup lookup = {.hosts = hosts, .count_max = 4};
        reverse_find_hosts(f->services->by_endpoint, 0x0a010002 + i, &lookup);
        assert_int_equal(lookup.count, 0);
        assert_int_equal(lookup.visit_count, i == 0 ? REVERSE_VISITS_MAX : 0);
    }
}

/* Adds a Service with 64 ports and `count` endpoints. `extra` holds further members of its spec. */
static void put_wide(struct fixture *f, const char *ns, const char *name, int count,
                     const char *extra)
{
    TT_AUTO_BUF struct tt_buf ports;
    TT_AUTO_BUF struct tt_buf slice;
    tt_buf_init(&ports, TEXT_MAX);
    tt_buf_init(&slice, TEXT_MAX);
    for (int i = 1; i <= 64; i++) {
        tt_buf_printf(&ports, "%s{\"name\":\"p%d\",\"port\":%d}", i > 1 ? "," : "", i, i);
    }
    TT_AUTO_FREE char *spec =
        tt_xasprintf("\"clusterIP\":\"10.96.1.2\",\"ports\":[%s]%s", ports.ptr, extra);
    put(f, ns, name, spec);
    tt_buf_printf(&slice,
                  "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"%s\"}},"
                  "\"addressType\":\"IPv4\",\"ports\":[%s],\"endpoints\":[",
                  name, ports.ptr);
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&slice, "%s{\"addresses\":[\"10.244.100.100\"]}", i > 0 ? "," : "");
    }
    tt_buf_c(&slice, "]}");
    set(f, services_set_slice, ns, name, slice.ptr);
}

/* Adds a Service that needs about 2 MB of rules. */
static void put_large(struct fixture *f, const char *ns, const char *name)
{
    put_wide(f, ns, name, 1000, "");
}

static bool rules_contain(const struct fixture *f, const char *key, const char *text)
{
    struct service_scripts scripts;
    service_rules_write(f->services, tt_map_get(f->services->all, tt_str_c(key)), "t", true,
                        &scripts);
    bool is_found = strstr(scripts.add.ptr, text) != NULL;
    service_scripts_fini(&scripts);
    return is_found;
}

static void anonymous_maps_and_affinity_rules_are_limited(void **state)
{
    struct fixture *f = *state;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    put_wide(f, "shop", "few", 8, "");
    put_wide(f, "shop", "many", 9, "");
    put_wide(f, "shop", "sticky", 32, ",\"sessionAffinity\":\"ClientIP\"");
    put_wide(f, "shop", "hashed", 33, ",\"sessionAffinity\":\"ClientIP\"");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_false(rules_contain(f, "shop/few", " map {"));
    assert_true(rules_contain(f, "shop/few", "/0 numgen random mod 8 == 0 meta l4proto tcp dnat"));
    assert_true(rules_contain(f, "shop/few", "/0 meta l4proto tcp dnat to 10.244.100.100:1\n"));
    assert_true(services_rules_size(f->services, TT_STR("shop"), TT_STR("many")) > 64 * 8192);
    assert_true(rules_contain(f, "shop/sticky", "@affinity"));
    assert_false(rules_contain(f, "shop/hashed", "@affinity"));
    ruleset_free(rules);
}

static void all_ports_that_the_api_accepts_are_read(void **state)
{
    struct fixture *f = *state;
    TT_AUTO_BUF struct tt_buf spec;
    tt_buf_init(&spec, TEXT_MAX);
    tt_buf_c(&spec, "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":7001}");
    for (int i = 2; i <= 129; i++) {
        tt_buf_printf(&spec, ",{\"port\":%d}", 7000 + i);
    }
    tt_buf_c(&spec, "]");
    put(f, "shop", "wide", spec.ptr);
    const struct service *service = tt_map_get(f->services->all, TT_STR("shop/wide"));
    assert_int_equal(service->ports.count, 128);
}

static uint64_t fake_ns(void *ctx)
{
    return *(const uint64_t *)ctx * 1000000;
}

static bool has_rules(const struct fixture *f, const char *ns, const char *name)
{
    return services_rules_size(f->services, tt_str_c(ns), tt_str_c(name)) > 0;
}

static void changes_of_a_namespace_are_paced(void **state)
{
    uint64_t now_ms = 100000;
    const struct tt_clock clock = {.monotonic_ns = fake_ns, .ctx = &now_ms};
    struct pacer *pacer = pacer_new(&clock);
    struct fixture own = {.services = services_new(pacer)}, *f = &own;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    (void)state;
    put_wide(f, "flood", "a", 9, "");
    put_wide(f, "flood", "b", 9, "");
    put_wide(f, "shop", "a", 1, "");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(has_rules(f, "flood", "a") && has_rules(f, "shop", "a"));
    assert_false(has_rules(f, "flood", "b"));
    assert_int_equal(pacer_commit(pacer, 10000), PACER_PAUSE_MS);

    put_wide(f, "shop", "b", 1, "");
    put_wide(f, "flood", "a", 10, "");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(has_rules(f, "flood", "a") && has_rules(f, "shop", "b"));
    assert_false(has_rules(f, "flood", "b"));
    /* Another Service may receive the address, so its release is never deferred. */
    services_set(f->services, TT_STR("flood"), TT_STR("a"), NULL);
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_false(has_rules(f, "flood", "a"));

    uint64_t delay_ms = pacer_commit(pacer, 0);
    assert_true(delay_ms > 1000);
    now_ms += delay_ms;
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(has_rules(f, "flood", "b"));
    ruleset_free(rules);
    services_free(f->services);
    pacer_free(pacer);
}

static void deferred_changes_delay_drains_and_held_connections(void **state)
{
    const uint32_t cluster_ip = 0x0a600102, pod = 0x0af40001;
    const struct tt_str key = TT_STR("shop/a");
    struct pacer *pacer = pacer_new(tt_clock_real());
    struct fixture own = {.services = services_new(pacer)}, *f = &own;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    (void)state;
    put_wide(f, "shop", "a", 1, "");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    pacer_add(pacer, TT_STR("shop"), PACER_BATCH_SIZE);
    put_wide(f, "shop", "a", 2, "");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_int_equal(services_route(f->services, key, cluster_ip, 1), SERVICES_HOLD);
    assert_true(services_route_to(f->services, TT_STR("shop"), pod));
    assert_false(services_route_to(f->services, TT_STR("other"), pod));

    assert_int_equal(pacer_commit(pacer, 0), PACER_PAUSE_MS);
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_int_equal(services_route(f->services, key, cluster_ip, 1), SERVICES_FORWARD);
    assert_false(services_route_to(f->services, TT_STR("shop"), pod));
    ruleset_free(rules);
    services_free(f->services);
    pacer_free(pacer);
}

/* Adds the Service shop/db with the endpoint `address`, which refers to a pod in `target_ns`. */
static void put_endpoint(struct fixture *f, const char *address, const char *target_ns)
{
    TT_AUTO_FREE char *slice = tt_xasprintf(
        "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"db\"}},\"addressType\":"
        "\"IPv4\",\"ports\":[{\"port\":80}],\"endpoints\":[{\"addresses\":[\"%s\"],"
        "\"targetRef\":{\"kind\":\"Pod\",\"namespace\":\"%s\"}}]}",
        address, target_ns);
    put(f, "shop", "db", "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":80}]");
    set(f, services_set_slice, "shop", "db", slice);
}

static void endpoint_is_omitted_while_another_namespace_has_its_address(void **state)
{
    const uint32_t pod = 0x0af40002;
    struct fixture *f = *state;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    put_endpoint(f, "10.244.0.2", "shop");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(rules_contain(f, "shop/db", "10.244.0.2")); /* no local pod has it */
    assert_false(owners_set_pod(f->services, pod, "shop/db-0"));
    assert_true(rules_contain(f, "shop/db", "10.244.0.2"));
    assert_false(owners_set_pod(f->services, pod, NULL));
    assert_false(owners_set_pod(f->services, pod, "/")); /* the runtime omits the namespace */
    assert_true(rules_contain(f, "shop/db", "10.244.0.2"));

    assert_true(owners_set_pod(f->services, pod, "shopping/db-0"));
    assert_true(services_are_dirty(f->services));
    assert_false(rules_contain(f, "shop/db", "10.244.0.2"));
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(owners_set_pod(f->services, pod, NULL));
    assert_true(rules_contain(f, "shop/db", "10.244.0.2"));

    assert_true(owners_set_pod(f->services, pod, "shopping/db-0"));
    put_endpoint(f, "10.244.0.2", "shopping"); /* written by a user */
    assert_true(rules_contain(f, "shop/db", "10.244.0.2"));
    ruleset_free(rules);
}

static void deferred_rules_are_removed_when_their_endpoint_is_reused(void **state)
{
    struct pacer *pacer = pacer_new(tt_clock_real());
    struct fixture own = {.services = services_new(pacer)}, *f = &own;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    (void)state;
    put_endpoint(f, "10.244.0.2", "shop");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    pacer_add(pacer, TT_STR("shop"), PACER_BATCH_SIZE);
    put_endpoint(f, "10.244.0.3", "shop");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(has_rules(f, "shop", "db"));
    assert_true(owners_set_pod(f->services, 0x0af40002, "other/db-0"));
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_false(has_rules(f, "shop", "db"));

    assert_int_equal(pacer_commit(pacer, 0), PACER_PAUSE_MS);
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(has_rules(f, "shop", "db"));
    ruleset_free(rules);
    services_free(f->services);
    pacer_free(pacer);
}

static void one_namespace_cannot_fill_the_ruleset(void **state)
{
    enum { COUNT = 16 };
    struct fixture *f = *state;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    char name[2] = "a", refused[2] = "", served[2] = "";
    for (int i = 0; i < COUNT; i++, name[0]++) {
        put_large(f, "flood", name);
    }
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    for (name[0] = 'a'; name[0] < 'a' + COUNT; name[0]++) {
        (has_rules(f, "flood", name) ? served : refused)[0] = name[0];
    }
    assert_true(served[0] != '\0' && refused[0] != '\0');
    put_large(f, "shop", "db");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(services_rules_size(f->services, TT_STR("shop"), TT_STR("db")) > 0);
    for (name[0] = 'a'; name[0] < 'a' + COUNT; name[0]++) {
        if (name[0] != refused[0]) {
            services_set(f->services, TT_STR("flood"), tt_str_c(name), NULL);
        }
    }
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_true(services_rules_size(f->services, TT_STR("flood"), tt_str_c(refused)) > 0);
    ruleset_free(rules);
}

static void slices_without_a_service_do_not_displace_services(void **state)
{
    enum { SLICE_SHARE = 75000 };
    struct fixture *f = *state;
    struct services_name found;
    char name[16], json[128];
    for (int i = 0; i < SLICE_SHARE; i++) {
        (void)snprintf(name, sizeof name, "s%d", i);
        (void)snprintf(json, sizeof json,
                       "{\"metadata\":{\"labels\":{\"kubernetes.io/service-name\":\"%s\"}},"
                       "\"addressType\":\"IPv4\"}",
                       name);
        set(f, services_set_slice, "flood", name, json);
    }
    put(f, "shop", "db", "\"clusterIP\":\"10.96.1.2\",\"ports\":[{\"port\":5432}]");
    assert_true(services_find(f->services, TT_STR("shop"), TT_STR("db"), &found));
}

static void deleted_activator_leaves_no_entry(void **state)
{
    const struct tt_str key = TT_STR("shop/gone");
    struct fixture *f = *state;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    assert_true(services_set_mode(f->services, key, SERVICES_HOLD_ALL));
    assert_true(services_set_mode(f->services, key, SERVICES_HOLD_NONE));
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    assert_false(services_set_mode(f->services, key, SERVICES_HOLD_NONE)); /* activators_settle */
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    ruleset_free(rules);
    assert_null(tt_map_get(f->services->all, key));
}

static void activator_cannot_hold_the_api_service(void **state)
{
    const struct tt_str key = TT_STR("default/kubernetes");
    struct fixture *f = *state;
    put_wide(f, "default", "kubernetes", 1, "");
    (void)services_set_mode(f->services, key, SERVICES_HOLD_ALL);
    assert_true(rules_contain(f, key.ptr, "dnat to"));
    assert_false(rules_contain(f, key.ptr, "drop"));
}

static void full_share_of_default_does_not_displace_the_api_service(void **state)
{
    struct fixture *f = *state;
    struct ruleset *rules = ruleset_new("t", TT_STR(""));
    for (char name[2] = "a"; name[0] < 'a' + 16; name[0]++) {
        put_large(f, "default", name);
    }
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    put_large(f, "default", "kubernetes");
    assert_int_equal(services_apply(f->services, rules, "t", false, NULL), TT_OK);
    ruleset_free(rules);
    assert_false(has_rules(f, "default", "p"));
    assert_true(has_rules(f, "default", "kubernetes"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(anonymous_maps_and_affinity_rules_are_limited, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(all_ports_that_the_api_accepts_are_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(endpoint_is_omitted_while_another_namespace_has_its_address,
                                        set_up, tear_down),
        cmocka_unit_test(deferred_rules_are_removed_when_their_endpoint_is_reused),
        cmocka_unit_test_setup_teardown(reverse_lookups_follow_changes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(other_namespace_does_not_hide_a_reverse_name, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(other_addresses_do_not_hide_a_reverse_name, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(reverse_lookups_do_not_scan_all_endpoints, set_up,
                                        tear_down),
        cmocka_unit_test(changes_of_a_namespace_are_paced),
        cmocka_unit_test_setup_teardown(activator_cannot_hold_the_api_service, set_up, tear_down),
        cmocka_unit_test_setup_teardown(full_share_of_default_does_not_displace_the_api_service,
                                        set_up, tear_down),
        cmocka_unit_test_setup_teardown(deleted_activator_leaves_no_entry, set_up, tear_down),
        cmocka_unit_test_setup_teardown(slices_without_a_service_do_not_displace_services, set_up,
                                        tear_down),
        cmocka_unit_test(deferred_changes_delay_drains_and_held_connections),
        cmocka_unit_test_setup_teardown(one_namespace_cannot_fill_the_ruleset, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stored_services_cannot_have_reserved_addresses, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(variables_cover_services_in_namespace, set_up, tear_down),
        cmocka_unit_test_setup_teardown(disabled_service_links_keep_api_variables, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(only_ready_endpoints_are_routed_to, set_up, tear_down),
        cmocka_unit_test_setup_teardown(services_over_limit_are_omitted_and_counted, set_up,
                                        tear_down)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
