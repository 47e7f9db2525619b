#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "api/serve/path.h"

/* Serves as the handler of the test routes. It is never called. */
static int handle(struct api_request *rq, struct tt_err *err)
{
    (void)rq;
    (void)err;
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/version", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/api", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/api/*", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/apis", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/apis/*", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle},
    {"/apis/none.io/v1/things", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle},
    {"/documents/*", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle},
};
static const struct api_feature feature = {.name = "test", API_ROUTES(routes)};
static const struct api_feature *const features[] = {&feature, NULL};

struct fixture {
    struct api_routing routing;
    struct tt_arena *arena;
};

static int setup(void **state)
{
    struct fixture *fixture = TT_NEW(struct fixture);
    api_routing_init(&fixture->routing, features);
    fixture->arena = tt_arena_new(4096, 1 << 20);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    tt_arena_free(fixture->arena);
    tt_free(fixture);
    return 0;
}

static int parse_as(void **state, enum tt_http_method method, const char *text,
                    struct api_path *ret_path)
{
    const struct fixture *fixture = *state;
    return api_path_parse(&fixture->routing, fixture->arena, method, tt_str_c(text), ret_path,
                          NULL);
}

static struct api_path parse(void **state, const char *text)
{
    struct api_path path;
    assert_int_equal(parse_as(state, TT_HTTP_GET, text, &path), TT_OK);
    return path;
}

static int parse_error(void **state, enum tt_http_method method, const char *text)
{
    struct api_path path;
    return parse_as(state, method, text, &path);
}

static const char *route_of(void **state, const char *text)
{
    struct api_path path = parse(state, text);
    return path.route ? path.route->path : "none";
}

static void namespaced_object_is_recognised(void **state)
{
    struct api_path path = parse(state, "/apis/apps/v1/namespaces/shop/deployments/web/status");
    assert_true(api_path_is_resource(&path) && path.route == NULL);
    assert_true(tt_str_eq_c(path.group, "apps") && tt_str_eq_c(path.version, "v1"));
    assert_true(tt_str_eq_c(path.ns, "shop") && tt_str_eq_c(path.resource, "deployments"));
    assert_true(tt_str_eq_c(path.name, "web") && tt_str_eq_c(path.subresource, "status"));
}

static void cluster_wide_collection_has_no_namespace(void **state)
{
    struct api_path path = parse(state, "/api/v1/pods");
    assert_int_equal(path.ns.len + path.name.len + path.group.len, 0);
    assert_true(tt_str_eq_c(path.resource, "pods"));
}

static void a_namespace_is_an_object_and_a_scope(void **state)
{
    struct api_path object = parse(state, "/api/v1/namespaces/shop");
    assert_true(tt_str_eq_c(object.resource, "namespaces") && tt_str_eq_c(object.name, "shop"));
    assert_int_equal(object.ns.len, 0);
    struct api_path finalize = parse(state, "/api/v1/namespaces/shop/finalize");
    assert_true(tt_str_eq_c(finalize.resource, "namespaces"));
    assert_true(tt_str_eq_c(finalize.subresource, "finalize"));
    struct api_path scope = parse(state, "/api/v1/namespaces/shop/pods");
    assert_true(tt_str_eq_c(scope.resource, "pods") && tt_str_eq_c(scope.ns, "shop"));
}

static void discovery_paths_are_distinguished(void **state)
{
    assert_string_equal(route_of(state, "/api"), "/api");
    assert_string_equal(route_of(state, "/api/"), "/api");
    assert_string_equal(route_of(state, "/apis"), "/apis");
    assert_string_equal(route_of(state, "/apis/apps"), "/apis/*");
    assert_string_equal(route_of(state, "/apis/apps/v1/"), "/apis/*");
    assert_string_equal(route_of(state, "/api/v1"), "/api/*");
    struct api_path group = parse(state, "/apis/apps");
    assert_true(tt_str_eq_c(group.group, "apps") && group.version.len == 0);
    struct api_path version = parse(state, "/apis/apps/v1");
    assert_true(tt_str_eq_c(version.group, "apps") && tt_str_eq_c(version.version, "v1"));
}

static void wildcard_route_captures_rest_of_path(void **state)
{
    assert_true(tt_str_eq_c(parse(state, "/documents/apis/apps/v1").rest, "apis/apps/v1"));
    assert_int_equal(parse_error(state, TT_HTTP_GET, "/documents/"), TT_ENOTFOUND);
}

static void fixed_route_can_be_under_resource_path(void **state)
{
    assert_string_equal(route_of(state, "/apis/none.io/v1/things"), "/apis/none.io/v1/things");
    assert_string_equal(route_of(state, "/apis/none.io/v1/things/one"), "none");
    assert_int_equal(parse_error(state, TT_HTTP_POST, "/apis/none.io/v1/things"), TT_EMETHOD);
}

static void unknown_paths_are_not_found(void **state)
{
    static const char *const paths[] = {"/",
                                        "",
                                        "/nowhere",
                                        "/apis//",
                                        "/api//v1",
                                        "/apis//v1",
                                        "/api/v1//pods",
                                        "/tutti",
                                        "/api/v1/namespaces/a/pods/b/c/d"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        assert_int_equal(parse_error(state, TT_HTTP_GET, paths[i]), TT_ENOTFOUND);
    }
}

static void an_escaped_slash_cannot_leave_its_segment(void **state)
{
    assert_int_equal(parse_error(state, TT_HTTP_GET, "/api/v1/namespaces/a%2Fb/pods"),
                     TT_EBADREQUEST);
    assert_int_equal(parse_error(state, TT_HTTP_GET, "/api/v1/namespaces/a%00/pods"),
                     TT_EBADREQUEST);
    assert_int_equal(parse_error(state, TT_HTTP_GET, "/api/v1/pods%"), TT_EBADREQUEST);
}

static void wrong_method_is_reported(void **state)
{
    assert_int_equal(parse_error(state, TT_HTTP_DELETE, "/version"), TT_EMETHOD);
    assert_int_equal(parse_error(state, TT_HTTP_POST, "/apis/apps/v1"), TT_EMETHOD);
}

static int verb_of(const struct api_path *path, enum tt_http_method method, bool watch)
{
    enum tt_verb verb = TT_VERB_COUNT;
    int r = api_path_verb(path, method, watch, &verb, NULL);
    return r ? r : (int)verb;
}

static void verbs_follow_method_and_shape(void **state)
{
    struct api_path collection = parse(state, "/api/v1/namespaces/a/pods");
    struct api_path object = parse(state, "/api/v1/namespaces/a/pods/b");
    assert_int_equal(verb_of(&collection, TT_HTTP_GET, false), TT_VERB_LIST);
    assert_int_equal(verb_of(&collection, TT_HTTP_GET, true), TT_VERB_WATCH);
    assert_int_equal(verb_of(&object, TT_HTTP_GET, false), TT_VERB_GET);
    assert_int_equal(verb_of(&collection, TT_HTTP_DELETE, false), TT_VERB_DELETECOLLECTION);
    assert_int_equal(verb_of(&object, TT_HTTP_POST, false), TT_EMETHOD);
    assert_int_equal(verb_of(&collection, TT_HTTP_PUT, false), TT_EMETHOD);
    assert_int_equal(verb_of(&object, TT_HTTP_HEAD, false), TT_EMETHOD);
}

static void sessions_use_create_verb_for_any_method(void **state)
{
    static const char *const sessions[] = {"exec", "attach", "portforward"};
    for (size_t i = 0; i < sizeof sessions / sizeof sessions[0]; i++) {
        char text[64];
        (void)snprintf(text, sizeof text, "/api/v1/namespaces/a/pods/b/%s", sessions[i]);
        struct api_path path = parse(state, text);
        assert_int_equal(verb_of(&path, TT_HTTP_GET, false), TT_VERB_CREATE);
        assert_int_equal(verb_of(&path, TT_HTTP_POST, false), TT_VERB_CREATE);
    }
}

static void proxy_path_is_forwarded_verbatim(void **state)
{
    struct api_path path = parse(state, "/api/v1/namespaces/a/services/http:b:80/proxy/x//..%2f/");
    assert_true(path.is_proxied);
    assert_true(tt_str_eq_c(path.rest, "/x//..%2f/"));
    assert_true(tt_str_eq_c(path.name, "http:b:80"));
    assert_true(tt_str_eq_c(path.subresource, "proxy"));
    assert_int_equal(verb_of(&path, TT_HTTP_HEAD, true), TT_VERB_GET);
    assert_int_equal(verb_of(&path, TT_HTTP_DELETE, false), TT_VERB_DELETE);
    path = parse(state, "/apis/site.tutti.dev/v1/sites/shop-7/proxy/api/v1/pods");
    assert_true(path.is_proxied);
    assert_true(tt_str_eq_c(path.name, "shop-7"));
    assert_true(tt_str_eq_c(path.rest, "/api/v1/pods"));
    path = parse(state, "/api/v1/namespaces/a/pods/b/proxy");
    assert_true(path.is_proxied && path.rest.len == 0);
    path = parse(state, "/api/v1/namespaces/a/pods/proxy/log");
    assert_false(path.is_proxied);
}

/* Such a request would reach the proxy without its audit record and its check for upgrades. */
static void escaped_proxy_path_is_not_found(void **state)
{
    static const char *const paths[] = {"/api/v1/namespaces/a/pods/b/%70roxy",
                                        "/api/v%31/namespaces/a/services/b/proxy",
                                        "/apis/site.tutti.dev/v1/%73ites/b/proxy"};
    struct fixture *f = *state;
    struct api_path path;
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        assert_int_equal(
            api_path_parse(&f->routing, f->arena, TT_HTTP_POST, tt_str_c(paths[i]), &path, NULL),
            TT_ENOTFOUND);
    }
    assert_false(parse(state, "/apis/example.com/v1/clusters/a/proxy").is_proxied);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(namespaced_object_is_recognised),
        TEST(cluster_wide_collection_has_no_namespace),
        TEST(a_namespace_is_an_object_and_a_scope),
        TEST(discovery_paths_are_distinguished),
        TEST(wildcard_route_captures_rest_of_path),
        TEST(proxy_path_is_forwarded_verbatim),
        TEST(escaped_proxy_path_is_not_found),
        TEST(sessions_use_create_verb_for_any_method),
        TEST(fixed_route_can_be_under_resource_path),
        TEST(unknown_paths_are_not_found),
        TEST(an_escaped_slash_cannot_leave_its_segment),
        TEST(wrong_method_is_reported),
        TEST(verbs_follow_method_and_shape),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
