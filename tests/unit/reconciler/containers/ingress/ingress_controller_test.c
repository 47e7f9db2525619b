/* Tests the limits that keep one namespace from exhausting the ingress controller. */
#include "model/kinds/network/virtual_host.h"
#include "reconciler/containers/containers.h"
#include "store/usage.h"
#include "tests/unit/reconciler/settle.h"

static void add_ingress(struct world *world, const char *ns, int number, const char *rules)
{
    TT_AUTO_FREE char *json = tt_xasprintf("{\"metadata\":{\"name\":\"i%d\"},\"spec\":{"
                                           "\"ingressClassName\":\"c\",\"rules\":[%s]}}",
                                           number, rules);
    world_create(world, "networking.k8s.io/v1", "Ingress", ns, json);
    world_observe(world);
}

static bool is_served(struct world *world, const char *host)
{
    const struct tt_object_ref ref = world_ref("network.tutti.dev", "virtualhosts", "", host);
    struct tt_view view;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return view.item != NULL;
}

static struct world *ingress_world(void)
{
    struct world *world = world_new();
    world_add(world, tt_ingress_controller_new(&(struct tt_domain_env){.memory = 512 << 20}));
    world_create(world, "networking.k8s.io/v1", "IngressClass", "",
                 "{\"metadata\":{\"name\":\"c\"},\"spec\":{\"controller\":\"" TT_INGRESS_CONTROLLER
                 "\"}}");
    return world;
}

static void claims_of_one_namespace_are_limited(void **state)
{
    struct world *world = ingress_world();
    TT_AUTO_BUF struct tt_buf rules;
    (void)state;
    tt_buf_init(&rules, 1 << 16);
    for (int i = 0; i < 100; i++) {
        tt_buf_printf(&rules, "%s{\"host\":\"h%d\"}", i > 0 ? "," : "", i);
    }
    tt_buf_char(&rules, '\0');
    for (int i = 0; i < 100; i++) {
        add_ingress(world, "a", i, rules.ptr);
    }
    add_ingress(world, "a", 100, "{\"host\":\"excess\"}");
    add_ingress(world, "b", 0, "{\"host\":\"other\"}");
    world_settle(world);
    assert_true(is_served(world, "h99"));
    assert_true(is_served(world, "other"));
    assert_false(is_served(world, "excess"));
    world_free(world);
}

/* The engine schedules and charges a key by its namespace. */
static void every_pass_belongs_to_the_namespace_that_caused_it(void **state)
{
    struct world *world = ingress_world();
    struct tt_str key;
    size_t count = 0;
    (void)state;
    add_ingress(world, "owner", 0, "{\"host\":\"h\"}");
    world_settle(world);
    add_ingress(world, "a", 0, "{\"host\":\"h\"},{\"host\":\"free\"}");
    for (; tt_key_queue_take(world->queues[0], world->now_ms, &key); count++) {
        assert_true(tt_str_eq_c(tt_key_queue_namespace(key), "a"));
        tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
    }
    assert_int_equal(count, 3);
    world_free(world);
}

static void a_refused_namespace_takes_a_released_host(void **state)
{
    struct world *world = ingress_world();
    (void)state;
    add_ingress(world, "b", 0, "{\"host\":\"h\"}");
    world_settle(world);
    add_ingress(world, "a", 1, "{\"host\":\"h\"}");
    world_settle(world);
    assert_true(world_has_event(world, "Ingress/i1 Warning HostRefused"));
    assert_false(world_has_event(world, "Ingress/i0 Warning HostRefused"));
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "b", "i0"));
    world_settle(world);
    assert_true(is_served(world, "h"));
    world_free(world);
}

static bool is_owner(struct world *world, const char *name, const char *ns)
{
    const struct tt_object_ref ref = world_ref("network.tutti.dev", "virtualhosts", "", name);
    struct tt_view view;
    world_settle(world);
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return tt_str_eq_c(tt_view_str(&view, "spec.namespace"), ns);
}

/* Creates a world in which "shop" has released `host`, and the tenant "evil" claims "h.zone". */
static struct world *released_world(const char *host)
{
    struct world *world = ingress_world();
    TT_AUTO_FREE char *rule = tt_xasprintf("{\"host\":\"%s\"}", host);
    world_create(
        world, "v1", "Namespace", "",
        "{\"metadata\":{\"name\":\"evil\",\"annotations\":{\"tutti.dev/tenants\":\"true\"}}}");
    add_ingress(world, "shop", 0, rule);
    world_settle(world);
    add_ingress(world, "evil", 0, "{\"host\":\"h.zone\"}");
    world_settle(world);
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "shop", "i0"));
    assert_false(is_owner(world, "h.zone", "evil"));
    return world;
}

static void a_tenant_waits_for_the_grace_period_of_a_released_host(void **state)
{
    struct world *world = released_world("h.zone");
    (void)state;
    world->now_ms += 590000;
    add_ingress(world, "shop", 0, "{\"host\":\"h.zone\"}");
    assert_true(is_owner(world, "h.zone", "shop"));
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "shop", "i0"));
    world_settle(world);
    world->now_ms += 590000;
    assert_true(is_owner(world, "h.zone", "shop"));
    world->now_ms += 10000;
    assert_true(is_owner(world, "h.zone", "evil"));
    world_free(world);
}

static void a_namespace_without_tenants_precedes_an_older_claim(void **state)
{
    static const char *const hosts[] = {"h.zone", "*.zone"};
    (void)state;
    for (size_t i = 0; i < sizeof hosts / sizeof hosts[0]; i++) {
        struct world *world = released_world(hosts[i]);
        world->now_ms += 5000;
        add_ingress(world, "moved", 0, "{\"host\":\"h.zone\"}");
        assert_true(is_owner(world, "h.zone", "moved"));
        world_free(world);
    }
}

static void a_refused_claim_does_not_end_the_grace_period(void **state)
{
    struct world *world = released_world("h.zone");
    (void)state;
    add_ingress(world, "zone", 0, "{\"host\":\"*.zone\"}");
    world_settle(world);
    add_ingress(world, "other", 0, "{\"host\":\"h.zone\"}");
    assert_true(is_owner(world, "h.zone", "shop"));
    world_free(world);
}

static void a_released_wildcard_enqueues_only_free_hosts(void **state)
{
    struct world *world = ingress_world();
    struct tt_str key;
    size_t free_count = 0;
    (void)state;
    add_ingress(world, "b", 0, "{\"host\":\"owned.zone\"}");
    world_settle(world);
    add_ingress(world, "a", 0, "{\"host\":\"*.zone\"}");
    world_settle(world);
    add_ingress(world, "b", 1, "{\"host\":\"free.zone\"}");
    world_settle(world);
    world_delete(world,
                 world_ref("network.tutti.dev", "virtualhosts", "", "zone.wildcard.invalid"));
    world_observe(world);
    while (tt_key_queue_take(world->queues[0], world->now_ms, &key)) {
        assert_false(tt_str_eq_c(key, "b/ owned.zone"));
        free_count += tt_str_eq_c(key, "b/ free.zone");
        tt_key_queue_done(world->queues[0], key, TT_KEY_DONE, world->now_ms);
    }
    assert_int_equal(free_count, 1);
    world_free(world);
}

/* world_settle fails if the new Service does not enqueue the host. */
static void an_ingress_with_many_backends_depends_on_all_services(void **state)
{
    struct world *world = ingress_world();
    TT_AUTO_BUF struct tt_buf rules;
    (void)state;
    tt_buf_init(&rules, 1 << 16);
    for (int i = 0; i < 10; i++) {
        tt_buf_printf(
            &rules,
            "%s{\"host\":\"h\",\"http\":{\"paths\":[{\"path\":\"/%d\",\"pathType\":\"Exact\","
            "\"backend\":{\"service\":{\"name\":\"s%d\",\"port\":{\"number\":80}}}}]}}",
            i > 0 ? "," : "", i, i);
    }
    tt_buf_char(&rules, '\0');
    add_ingress(world, "a", 0, rules.ptr);
    world_settle(world);
    world_create(world, "v1", "Service", "a",
                 "{\"metadata\":{\"name\":\"s9\"},\"spec\":{\"ports\":[{\"port\":80}]}}");
    world_settle(world);
    world_create(world, "v1", "Service", "a",
                 "{\"metadata\":{\"name\":\"unnamed\"},\"spec\":{\"ports\":[{\"port\":80}]}}");
    assert_true(world_step(world, 0)); /* the index has no entry for each name */
    world_free(world);
}

static size_t route_count(struct world *world, const char *host)
{
    const struct tt_object_ref ref = world_ref("network.tutti.dev", "virtualhosts", "", host);
    struct tt_view view;
    TT_AUTO(tt_pass) pass = world_pass(world);
    assert_int_equal(tt_pass_get(pass, &ref, &view, NULL), TT_OK);
    return yyjson_arr_size(tt_json_get(view.root, "spec.routes"));
}

/* Adds the host "hNUMBER", whose 200 routes take about 100 KiB. */
static void add_large_host(struct world *world, const char *ns, int number)
{
    TT_AUTO_BUF struct tt_buf rule;
    tt_buf_init(&rule, 1 << 20);
    tt_buf_printf(&rule, "{\"host\":\"h%d\",\"http\":{\"paths\":[", number);
    for (int i = 0; i < 200; i++) {
        tt_buf_printf(&rule,
                      "%s{\"path\":\"/%0450d\",\"pathType\":\"Exact\","
                      "\"backend\":{\"service\":{\"name\":\"s\",\"port\":{\"number\":80}}}}",
                      i > 0 ? "," : "", i);
    }
    tt_buf_c(&rule, "]}}");
    add_ingress(world, ns, number, rule.ptr);
    world_settle(world);
}

static void routes_are_limited_to_a_fraction_of_the_share(void **state)
{
    struct world *world = ingress_world();
    (void)state;
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 1 << 20});
    add_large_host(world, "a", 0);
    add_large_host(world, "a", 1);
    add_large_host(world, "b", 2);
    assert_int_equal(route_count(world, "h0"), 200);
    assert_in_range(route_count(world, "h1"), 1, 99);
    assert_int_equal(route_count(world, "h2"), 200);
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "a", "i0"));
    world_run(world);
    world->now_ms += 60000;
    world_settle(world);
    assert_int_equal(route_count(world, "h1"), 200);
    world_free(world);
}

/* Adds the Ingress "iNUMBER" with `count` paths "/pNUMBER-N" for the host "hHOST". */
static void add_paths(struct world *world, const char *ns, int number, int host, int count)
{
    TT_AUTO_BUF struct tt_buf rule;
    tt_buf_init(&rule, 1 << 20);
    tt_buf_printf(&rule, "{\"host\":\"h%d\",\"http\":{\"paths\":[", host);
    for (int i = 0; i < count; i++) {
        tt_buf_printf(&rule,
                      "%s{\"path\":\"/p%d-%d\",\"pathType\":\"Exact\","
                      "\"backend\":{\"service\":{\"name\":\"s\",\"port\":{\"number\":80}}}}",
                      i > 0 ? "," : "", number, i);
    }
    tt_buf_c(&rule, "]}}");
    add_ingress(world, ns, number, rule.ptr);
    world_run(world);
}

static void add_backend(struct world *world)
{
    world_create(world, "v1", "Service", "a",
                 "{\"metadata\":{\"name\":\"s\"},\"spec\":{\"ports\":[{\"port\":80}]}}");
}

static void a_namespace_has_at_most_20000_routes(void **state)
{
    struct world *world = ingress_world();
    (void)state;
    add_backend(world);
    for (int i = 0; i < 40; i++) {
        add_paths(world, "a", i, i, i == 0 ? 498 : 500);
    }
    assert_false(world_has_event(world, "TooManyRoutes"));
    add_paths(world, "a", 40, 40, 5);
    assert_int_equal(route_count(world, "h40"), 2);
    assert_true(world_has_event(world, "Ingress/i40 Warning TooManyRoutes"));
    assert_true(world_has_event(world, "3 of the paths of host h40 are not served, starting with "
                                       "\"/p40-2\""));
    add_paths(world, "b", 41, 41, 5);
    assert_int_equal(route_count(world, "h41"), 5);
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "a", "i0"));
    world_run(world);
    world->now_ms += 60000;
    world_run(world);
    assert_int_equal(route_count(world, "h40"), 5);
    world_free(world);
}

/* The Ingress i1 takes precedence over i2, because they have the same age. */
static void new_routes_do_not_displace_served_ones(void **state)
{
    struct world *world = ingress_world();
    (void)state;
    add_backend(world);
    add_paths(world, "a", 2, 0, 100);
    for (int i = 3; i < 7; i++) {
        add_paths(world, "a", i, i, 500);
    }
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = 1 << 20});
    add_paths(world, "a", 1, 0, 10);
    assert_true(world_has_event(world, "Ingress/i1 Warning TooManyRoutes"));
    assert_false(world_has_event(world, "Ingress/i2 Warning"));
    assert_int_equal(route_count(world, "h0"), 100);
    world_free(world);
}

/* Adds an object whose name is "iNUMBER" and whose annotation has 200,000 bytes. */
static void add_padded(struct world *world, const char *api_version, const char *kind, int number,
                       const char *spec)
{
    TT_AUTO_FREE char *json = tt_xasprintf(
        "{\"metadata\":{\"name\":\"i%d\",\"annotations\":{\"a\":\"%0200000d\"}},\"spec\":%s}",
        number, 0, spec);
    world_create(world, api_version, kind, "a", json);
}

/* A failing pass would keep the routes to deleted Services. */
static void large_backends_do_not_fail_the_pass(void **state)
{
    struct world *world = ingress_world();
    TT_AUTO_BUF struct tt_buf rule;
    (void)state;
    tt_buf_init(&rule, 1 << 20);
    tt_buf_c(&rule, "{\"host\":\"h\",\"http\":{\"paths\":[");
    for (int i = 0; i < 500; i++) {
        tt_buf_printf(&rule,
                      "%s{\"path\":\"/%d\",\"pathType\":\"Exact\","
                      "\"backend\":{\"service\":{\"name\":\"i0\",\"port\":{\"number\":80}}}}",
                      i > 0 ? "," : "", i);
    }
    tt_buf_c(&rule, "]}}");
    add_padded(world, "v1", "Service", 0, "{\"ports\":[{\"port\":80}]}");
    add_ingress(world, "a", 0, rule.ptr);
    world_run(world);
    assert_int_equal(route_count(world, "h"), 500);
    assert_true(world_has_event(world, "Ingress/i0 Warning InvalidBackend"));
    world_free(world);
}

/* Earlier releases could store invalid UTF-8, which the JSON writer now replaces. */
static void a_backend_with_invalid_stored_text_is_resolved(void **state)
{
    const struct tt_object_ref ref = world_ref("", "services", "a", "s");
    struct world *world = ingress_world();
    struct tt_pass *pass = world_pass(world);
    (void)state;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    assert_int_equal(tt_key_object(&key, &ref, NULL), TT_OK);
    pass->writes[pass->write_count++] = (struct tt_pass_write){
        .kind = TT_OP_PUT,
        .splice = sizeof "{\"metadata\":{" - 1,
        .key = tt_buf_view(&key),
        .json = TT_STR("{\"metadata\":{\"name\":\"s\",\"annotations\":{\"a\":\"\xff\"}},"
                       "\"spec\":{\"clusterIP\":\"10.96.0.9\","
                       "\"ports\":[{\"port\":80,\"protocol\":\"TCP\"}]}}")};
    world_commit(world, pass);
    add_ingress(world, "a", 0,
                "{\"host\":\"h\",\"http\":{\"paths\":[{\"path\":\"/\",\"pathType\":\"Exact\","
                "\"backend\":{\"service\":{\"name\":\"s\",\"port\":{\"number\":80}}}}]}}");
    world_run(world);
    assert_int_equal(route_count(world, "h"), 1);
    assert_false(world_has_event(world, "InvalidBackend"));
    world_free(world);
}

static void the_ingresses_of_a_host_are_limited_in_size(void **state)
{
    struct world *world = ingress_world();
    (void)state;
    for (int i = 10; i < 52; i++) {
        add_padded(world, "networking.k8s.io/v1", "Ingress", i,
                   "{\"ingressClassName\":\"c\",\"rules\":[{\"host\":\"h\"}]}");
    }
    world_run(world);
    assert_true(is_served(world, "h"));
    assert_false(world_has_event(world, "Ingress/i50 Warning HostRefused"));
    assert_true(world_has_event(world, "Ingress/i51 Warning HostRefused"));
    world_free(world);
}

static void a_pass_validates_few_secrets(void **state)
{
    static const int secrets[] = {0, 0, 0, 1, 2, 3, 4};
    struct world *world = ingress_world();
    (void)state;
    for (int i = 0; i < 7; i++) {
        TT_AUTO_FREE char *secret = tt_xasprintf("{\"metadata\":{\"name\":\"s%d\"}}", i);
        TT_AUTO_FREE char *spec =
            tt_xasprintf("{\"ingressClassName\":\"c\",\"rules\":[{\"host\":\"h\"}],"
                         "\"tls\":[{\"secretName\":\"s%d\"}]}",
                         secrets[i]);
        world_create(world, "v1", "Secret", "a", secret);
        add_padded(world, "networking.k8s.io/v1", "Ingress", i, spec);
    }
    world_run(world);
    assert_true(world_has_event(world, "Ingress/i2 Warning InvalidCertificate"));
    assert_true(world_has_event(world, "Secret s3 is not used for host h: tls.crt"));
    assert_true(world_has_event(world, "Secret s4 is not used for host h: older Ingresses"));
    world_free(world);
}

static void long_host_names_count_toward_the_limit_on_routes(void **state)
{
    enum { SHARE = 1 << 20, HOSTS = 4, PATHS = 400 };
    struct world *world = ingress_world();
    size_t names_size = 0;
    (void)state;
    tt_store_set_limits(world->store, (struct tt_store_limits){.per_namespace = SHARE});
    for (int number = 0; number < HOSTS; number++) {
        TT_AUTO_FREE char *host = tt_xasprintf("h%060d.h%060d.h%060d.h%060d", number, 0, 0, 0);
        TT_AUTO_BUF struct tt_buf rule;
        tt_buf_init(&rule, 1 << 20);
        tt_buf_printf(&rule, "{\"host\":\"%s\",\"http\":{\"paths\":[", host);
        for (int i = 0; i < PATHS; i++) {
            tt_buf_printf(&rule,
                          "%s{\"path\":\"/%d\",\"pathType\":\"Exact\","
                          "\"backend\":{\"service\":{\"name\":\"s\",\"port\":{\"number\":80}}}}",
                          i > 0 ? "," : "", i);
        }
        tt_buf_c(&rule, "]}}");
        add_ingress(world, "a", number, rule.ptr);
        world_settle(world);
        names_size += route_count(world, host) * strlen(host);
    }
    assert_in_range(names_size, 1, SHARE / 8);
    world_free(world);
}

static void long_claims_are_limited_by_the_memory(void **state)
{
    struct world *world = ingress_world();
    TT_AUTO_BUF struct tt_buf rules;
    (void)state;
    tt_buf_init(&rules, 1 << 16);
    for (int i = 0; i < 100; i++) {
        tt_buf_printf(&rules, "%s{\"host\":\"h%060d.h%060d.h%060d\"}", i > 0 ? "," : "", i, i, i);
    }
    for (int i = 0; i < 60; i++) {
        add_ingress(world, "a", i, rules.ptr);
    }
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "a", "i59")); /* ignored */
    add_ingress(world, "a", 100, "{\"host\":\"excess\"}");
    add_ingress(world, "b", 0, "{\"host\":\"other\"}");
    world_delete(world, world_ref("networking.k8s.io", "ingresses", "a", "i0"));
    add_ingress(world, "a", 101, "{\"host\":\"later\"}");
    world_run(world);
    assert_false(is_served(world, "excess"));
    assert_true(is_served(world, "other"));
    assert_true(is_served(world, "later"));
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(long_host_names_count_toward_the_limit_on_routes),
        cmocka_unit_test(a_namespace_has_at_most_20000_routes),
        cmocka_unit_test(new_routes_do_not_displace_served_ones),
        cmocka_unit_test(large_backends_do_not_fail_the_pass),
        cmocka_unit_test(a_backend_with_invalid_stored_text_is_resolved),
        cmocka_unit_test(the_ingresses_of_a_host_are_limited_in_size),
        cmocka_unit_test(a_pass_validates_few_secrets),
        cmocka_unit_test(claims_of_one_namespace_are_limited),
        cmocka_unit_test(routes_are_limited_to_a_fraction_of_the_share),
        cmocka_unit_test(every_pass_belongs_to_the_namespace_that_caused_it),
        cmocka_unit_test(a_refused_namespace_takes_a_released_host),
        cmocka_unit_test(a_tenant_waits_for_the_grace_period_of_a_released_host),
        cmocka_unit_test(a_namespace_without_tenants_precedes_an_older_claim),
        cmocka_unit_test(a_refused_claim_does_not_end_the_grace_period),
        cmocka_unit_test(a_released_wildcard_enqueues_only_free_hosts),
        cmocka_unit_test(an_ingress_with_many_backends_depends_on_all_services),
        cmocka_unit_test(long_claims_are_limited_by_the_memory),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
