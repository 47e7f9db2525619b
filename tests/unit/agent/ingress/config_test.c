/* Tests that a node validates VirtualHosts itself before it writes them to HAProxy's files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "agent/ingress/config.h"

static void add(struct ingress_config *config, const char *json, bool is_served)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    assert_int_equal(tt_json_read(arena, tt_str_c(json), &doc, NULL), 0);
    ingress_config_add(config, yyjson_doc_get_root(doc), is_served, "1.crt");
}

/* Sets the cluster IP of a Service, or deletes the Service if `address` is NULL. */
static void put_service(struct services *services, const char *ns, const char *name,
                        const char *address)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 1 << 20);
    yyjson_doc *doc = NULL;
    if (address != NULL) {
        const char *json = tt_arena_printf(arena, "{\"spec\":{\"clusterIP\":\"%s\"}}", address);
        assert_int_equal(tt_json_read(arena, tt_str_c(json), &doc, NULL), 0);
    }
    services_set(services, tt_str_c(ns), tt_str_c(name), yyjson_doc_get_root(doc));
}

static bool is_routed(const struct services *services)
{
    struct ingress_config config;
    ingress_config_init(&config, services, "0.0.0.0", false);
    add(&config,
        "{\"host\":\"a.test\",\"namespace\":\"n\",\"routes\":["
        "{\"match\":\"Default\",\"address\":\"10.96.0.20\",\"port\":80}]}",
        true);
    bool is_found = strstr(config.files[INGRESS_ROUTES].ptr, "10.96.0.20") != NULL;
    assert_true(is_found || strstr(config.files[INGRESS_ROUTES].ptr, "a.test| none:") != NULL);
    ingress_config_fini(&config);
    return is_found;
}

static void a_route_needs_a_cluster_ip_of_its_namespace(void **state)
{
    struct services *services = services_new(NULL);
    (void)state;
    put_service(services, "n", "old", "10.96.0.20");
    assert_true(is_routed(services));
    put_service(services, "n", "new", "10.96.0.20"); /* a relist reports deletions last */
    put_service(services, "n", "old", NULL);
    assert_true(is_routed(services));
    put_service(services, "n", "new", NULL);
    assert_false(is_routed(services));
    put_service(services, "other", "new", "10.96.0.20");
    assert_false(is_routed(services));
    services_free(services);
}

static void only_valid_hosts_paths_and_cluster_ips_are_written(void **state)
{
    struct ingress_config config;
    struct services *services = services_new(NULL);
    (void)state;
    put_service(services, "n", "a", "10.96.0.20");
    put_service(services, "n", "b", "10.96.0.21");
    put_service(services, "n", "c", "169.254.169.254");
    ingress_config_init(&config, services, "0.0.0.0", false);
    add(&config, "{\"host\":\"a.test b.test\",\"routes\":[{\"match\":\"Default\"}]}", true);
    add(&config, "{\"host\":\"elsewhere.test\",\"routes\":[{\"match\":\"Default\"}]}", false);
    add(&config, "{\"host\":\"c.test\",\"namespace\":\"n\\n\",\"routes\":[{}]}", true);
    add(&config,
        "{\"host\":\"*.a.test\",\"namespace\":\"n\",\"routes\":["
        "{\"match\":\"Prefix\",\"path\":\"/x\\nb.test|\",\"address\":\"10.96.0.20\",\"port\":80},"
        "{\"match\":\"Prefix\",\"path\":\"/x\",\"address\":\"169.254.169.254\",\"port\":80},"
        "{\"match\":\"Default\",\"address\":\"10.96.0.20\",\"port\":80},"
        "{\"match\":\"Exact\",\"path\":\"/\",\"address\":\"10.96.0.21\",\"port\":81,"
        "\"sslRedirect\":true}]}",
        true);
    assert_string_equal(config.files[INGRESS_ROUTES].ptr,
                        "elsewhere.test^ elsewhere.test\nc.test^ c.test\n*.a.test^ *.a.test\n"
                        "*.a.test|/x/ none:80:n:serve\n*.a.test| 10.96.0.20:80:n:serve\n"
                        "=*.a.test|/ 10.96.0.21:81:n:redirect\n");
    assert_string_equal(config.files[INGRESS_CERTIFICATES].ptr,
                        "fallback.pem !*\n1.crt *.a.test\n");
    ingress_config_fini(&config);
    services_free(services);
}

/* Returns the number of exclusions of a wildcard that covers `count` hosts of another namespace and
 * one of its own, or -1 if its certificate is omitted. */
static int count_exclusions(int count, int label_size)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(4096, 16 << 20);
    struct ingress_config config;
    int found = 0;
    ingress_config_init(&config, NULL, "0.0.0.0", false);
    for (int i = 0; i <= count; i++) {
        const char *json = tt_arena_printf(arena, "{\"host\":\"%0*d.a\",\"namespace\":\"%s\"}",
                                           label_size, i, i == 0 ? "own" : "other");
        yyjson_doc *doc = NULL;
        assert_int_equal(tt_json_read(arena, tt_str_c(json), &doc, NULL), 0);
        ingress_config_declare(&config, yyjson_doc_get_root(doc));
    }
    add(&config, "{\"host\":\"*.a\",\"namespace\":\"own\"}", true);
    const char *at = strstr(config.files[INGRESS_CERTIFICATES].ptr, "1.crt *.a");
    for (found = at != NULL ? 0 : -1; at != NULL && (at = strchr(at + 1, '!')) != NULL;) {
        found++;
    }
    ingress_config_fini(&config);
    return found;
}

static void a_wildcard_certificate_excludes_all_foreign_hosts_or_is_omitted(void **state)
{
    (void)state;
    assert_int_equal(count_exclusions(0, 4), 0);
    assert_int_equal(count_exclusions(1000, 4), 1000);
    assert_int_equal(count_exclusions(1001, 4), -1);
    assert_int_equal(count_exclusions(300, 60), -1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_route_needs_a_cluster_ip_of_its_namespace),
        cmocka_unit_test(only_valid_hosts_paths_and_cluster_ips_are_written),
        cmocka_unit_test(a_wildcard_certificate_excludes_all_foreign_hosts_or_is_omitted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
