/* Resolves the rules of an Ingress to cluster IPs, and validates its TLS Secret. A backend that
 * cannot be resolved keeps its route, so that its requests do not reach a shorter prefix. */
#include "reconciler/containers/ingress/ingress.h"

#include "base/cidr.h"
#include "lib/json/build.h"
#include "lib/tls/pem/key_pair.h"
#include "model/schema/format.h"

enum { ROUTES_MAX = 500, SHOWN_MAX = 128, ROUTE_SIZE = 96 /* without the path */ };

struct route {
    const char *match;
    struct tt_str path;
    yyjson_val *backend;
};

/* Returns the TCP port of the Service that the backend selects, or 0. */
static int64_t find_port(yyjson_val *service, yyjson_val *backend)
{
    struct tt_str name = tt_json_get_str(backend, "service.port.name");
    int64_t number = tt_json_get_i64(backend, "service.port.number", 0);
    yyjson_arr_iter ports = yyjson_arr_iter_with(tt_json_get(service, "spec.ports"));
    for (yyjson_val *port; (port = yyjson_arr_iter_next(&ports)) != NULL;) {
        int64_t own = tt_json_get_i64(port, "port", 0);
        if (tt_str_eq_c(tt_json_get_str(port, "protocol"), "TCP") &&
            (name.len > 0 ? tt_str_eq(tt_json_get_str(port, "name"), name) : own == number)) {
            return own;
        }
    }
    return 0;
}

/* Sets the address and port of `out`, or records why the backend has none. */
static int resolve_backend(struct ingress_routes *routes, const struct tt_view *ingress,
                           yyjson_val *backend, yyjson_mut_val *out, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("services"), ingress->ref.ns,
                                      tt_json_get_str(backend, "service.name")};
    struct tt_view service = {.item = NULL};
    uint32_t parsed;
    if (format_dns1123_subdomain(ref.name) == NULL) {
        int r = tt_pass_get(routes->pass, &ref, &service, err);
        if (r != TT_OK) {
            return r;
        }
    }
    yyjson_val *root = service.item != NULL ? service.root : NULL;
    struct tt_str address = tt_json_get_str(root, "spec.clusterIP");
    int64_t port = find_port(root, backend);
    const char *problem = ref.name.len == 0 ? "is not named; resource backends are not supported"
                          : root == NULL    ? "does not exist"
                          : !tt_ipv4_parse(address, &parsed) ? "has no cluster IP"
                          : port == 0                        ? "has no such TCP port"
                                                             : NULL;
    if (problem != NULL) {
        tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "InvalidBackend",
                      "Service \"%.*s\" %s: its requests receive 503",
                      TT_STR_ARG(tt_utf8_head(ref.name, SHOWN_MAX)), problem);
        return TT_OK;
    }
    return tt_json_put_str(routes->doc, out, TT_STR("address"), address) &&
                   tt_json_put_i64(routes->doc, out, TT_STR("port"), port)
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE, "resolve a backend: memory limit exceeded");
}

static bool has_route(const struct ingress_routes *routes, const struct route *route)
{
    yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(routes->routes);
    for (yyjson_mut_val *each; (each = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        if (tt_str_eq(tt_json_mut_get_str(each, "path"), route->path) &&
            tt_str_eq_c(tt_json_mut_get_str(each, "match"), route->match)) {
            return true;
        }
    }
    return false;
}

size_t ingress_route_size(struct tt_str path)
{
    return ROUTE_SIZE + path.len;
}

/* Takes the space for a route. Returns why the route is ignored instead, or NULL. */
static const char *reserve_route(struct ingress_routes *routes, const struct route *route)
{
    if (yyjson_mut_arr_size(routes->routes) == ROUTES_MAX) {
        routes->is_full = true;
        return "the host has reached its limit of 500 paths";
    }
    if (!tt_virtual_host_path_is_valid(route->path)) {
        return "it is not a URL path of at most 512 characters";
    }
    if (has_route(routes, route)) {
        return "an earlier rule has the same path";
    }
    if (ingress_route_size(route->path) > routes->size_left) {
        routes->is_full = true;
        tt_pass_requeue_after(routes->pass, INGRESS_LIMIT_RETRY_MS);
        return "the routes of the namespace have reached their size limit";
    }
    routes->size_left -= ingress_route_size(route->path);
    return NULL;
}

static int add_route(struct ingress_routes *routes, const struct tt_view *ingress,
                     const struct route *route, struct tt_err *err)
{
    const char *problem = reserve_route(routes, route);
    if (problem != NULL) {
        tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "PathIgnored",
                      "The %s route \"%.*s\" of host %.*s is ignored: %s", route->match,
                      TT_STR_ARG(tt_utf8_head(route->path, SHOWN_MAX)), TT_STR_ARG(routes->host),
                      problem);
        return TT_OK;
    }
    yyjson_val *redirect = yyjson_obj_get(tt_json_get(ingress->root, "metadata.annotations"),
                                          "ingress.tutti.dev/ssl-redirect");
    yyjson_mut_val *out = TT_JSON_BUILD(routes->doc, "{match: %}", TT_IN(route->match));
    if (!yyjson_mut_arr_append(routes->routes, out) ||
        (route->path.len > 0 && !tt_json_put_str(routes->doc, out, TT_STR("path"), route->path))) {
        return TT_FAIL(err, TT_ETOOLARGE, "add a route: memory limit exceeded");
    }
    int r = resolve_backend(routes, ingress, route->backend, out, err);
    if (r == TT_OK && yyjson_equals_str(redirect, "true") &&
        !yyjson_mut_obj_add_true(routes->doc, out, "sslRedirect")) {
        return TT_FAIL(err, TT_ETOOLARGE, "add a route: memory limit exceeded");
    }
    return r;
}

static int add_rule(struct ingress_routes *routes, const struct tt_view *ingress, yyjson_val *rule,
                    struct tt_err *err)
{
    yyjson_arr_iter paths = yyjson_arr_iter_with(tt_json_get(rule, "http.paths"));
    int r = TT_OK;
    for (yyjson_val *path;
         r == TT_OK && !routes->is_full && (path = yyjson_arr_iter_next(&paths)) != NULL;) {
        bool is_exact = tt_str_eq_c(tt_json_get_str(path, "pathType"), "Exact");
        struct route route = {is_exact ? "Exact" : "Prefix", tt_json_get_str(path, "path"),
                              yyjson_obj_get(path, "backend")};
        while (!is_exact && tt_str_ends(route.path, TT_STR("/"))) {
            route.path.len--;
        }
        r = add_route(routes, ingress, &route, err);
    }
    return r;
}

/* Returns the Secret that the Ingress names for the host, or "". An entry that lists the host takes
 * precedence over one with a wildcard or without hosts. */
static struct tt_str secret_of(yyjson_val *ingress, struct tt_str host)
{
    char text[TT_VIRTUAL_HOST_NAME_SIZE];
    struct tt_str wildcard = ingress_wildcard_of(host, text);
    struct tt_str found = TT_STR("");
    yyjson_arr_iter entries = yyjson_arr_iter_with(tt_json_get(ingress, "spec.tls"));
    for (yyjson_val *entry; (entry = yyjson_arr_iter_next(&entries)) != NULL;) {
        yyjson_arr_iter hosts = yyjson_arr_iter_with(yyjson_obj_get(entry, "hosts"));
        bool covers = hosts.max == 0 || tt_str_eq_c(host, "*");
        for (yyjson_val *each; (each = yyjson_arr_iter_next(&hosts)) != NULL;) {
            if (tt_str_eq(tt_json_str_of(each), host)) {
                return tt_json_get_str(entry, "secretName");
            }
            covers |= wildcard.len > 0 && tt_str_eq(tt_json_str_of(each), wildcard);
        }
        found = covers && found.len == 0 ? tt_json_get_str(entry, "secretName") : found;
    }
    return found;
}

static int add_certificate(struct ingress_routes *routes, const struct tt_view *ingress,
                           struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ingress->ref.ns,
                                      secret_of(ingress->root, routes->host)};
    struct tt_view secret;
    struct tt_err problem;
    tt_err_init(&problem);
    if (routes->secret_revision != 0 || format_dns1123_subdomain(ref.name) != NULL) {
        return TT_OK;
    }
    int r = tt_pass_get(routes->pass, &ref, &secret, err);
    if (r != TT_OK) {
        return r;
    }
    r = secret.item == NULL
            ? TT_FAIL(&problem, TT_ENOTFOUND, "it does not exist")
            : tt_key_pair_read(
                  tt_json_str_of(yyjson_obj_get(tt_json_get(secret.root, "data"), "tls.crt")),
                  tt_json_str_of(yyjson_obj_get(tt_json_get(secret.root, "data"), "tls.key")), NULL,
                  &problem);
    routes->secret_name = ref.name;
    if (r == TT_OK) {
        routes->secret_revision = (int64_t)secret.item->mod_revision;
    } else {
        tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "InvalidCertificate",
                      "Secret %.*s is not used for host %.*s: %s", TT_STR_ARG(ref.name),
                      TT_STR_ARG(routes->host), tt_err_cause(&problem));
    }
    return TT_OK;
}

int ingress_add_routes(struct ingress_routes *routes, const struct tt_view *ingress,
                       struct tt_err *err)
{
    const struct route fallback = {"Default", TT_STR(""),
                                   tt_json_get(ingress->root, "spec.defaultBackend")};
    yyjson_arr_iter rules = yyjson_arr_iter_with(tt_json_get(ingress->root, "spec.rules"));
    int r = add_certificate(routes, ingress, err);
    if (r == TT_OK && fallback.backend != NULL) {
        r = add_route(routes, ingress, &fallback, err);
    }
    for (yyjson_val *rule; r == TT_OK && (rule = yyjson_arr_iter_next(&rules)) != NULL;) {
        if (tt_str_eq(ingress_rule_host(rule), routes->host)) {
            r = add_rule(routes, ingress, rule, err);
        }
    }
    return r;
}
