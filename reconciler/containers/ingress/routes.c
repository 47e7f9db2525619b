/* Resolves the rules of an Ingress to cluster IPs, and validates its TLS Secret. A backend that
 * cannot be resolved keeps its route, so that its requests do not reach a shorter prefix.
 *
 * The work is bounded and takes constant memory. A pass that failed would keep the routes to the
 * cluster IP of a deleted Service, which another namespace can obtain. */
#include "reconciler/containers/ingress/ingress.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/cidr.h"
#include "base/intmath.h"
#include "lib/json/build.h"
#include "lib/json/stored.h"
#include "lib/tls/pem/key_pair.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/pki.h"
#include "model/schema/format.h"
#include "reconciler/engine/pass_capacity.h"

enum {
    ROUTES_MAX = 500,
    SHOWN_MAX = 128,
    ROUTE_SIZE = 96, /* without the path and the names of the host and the namespace */
    ROUTE_KEY_SIZE = ROUTE_SIZE + TT_VIRTUAL_HOST_PATH_MAX,
    NAMESPACE_ROUTES_MAX = 20000, /* HAProxy needs about 600 bytes for a short route */
    NAMESPACE_SIZE_MAX = 8 << 20,
    SHARE_DIVISOR = 8, /* see namespace_size_max */
    SERVICES_SIZE_MAX = 16 << 20,
    SECRETS_MAX = 4,
    SCRATCH_CHUNK_SIZE = 16 << 10
};

struct route {
    const char *match;
    struct tt_str path;
    yyjson_val *backend;
};

/* Returns the size of a route. Each node repeats the host and the namespace for every route. */
static size_t route_size(struct tt_str ns, struct tt_str host, struct tt_str path)
{
    return ROUTE_SIZE + ns.len + host.len + path.len;
}

struct ingress_usage ingress_usage_of(yyjson_val *spec)
{
    struct tt_str ns = tt_json_get_str(spec, "namespace"), host = tt_json_get_str(spec, "host");
    yyjson_arr_iter routes = yyjson_arr_iter_with(yyjson_obj_get(spec, "routes"));
    struct ingress_usage usage = {.count = routes.max};
    for (yyjson_val *route; (route = yyjson_arr_iter_next(&routes)) != NULL;) {
        usage.size += route_size(ns, host, tt_json_get_str(route, "path"));
    }
    return usage;
}

/* Returns the space for the routes of a namespace. VirtualHosts do not count toward its store
 * share, and outlive their source while passes fail, so they are limited to a fraction of it. */
static uint64_t namespace_size_max(struct tt_pass *pass, struct tt_str ns)
{
    uint64_t share = tt_pass_store_share(pass, ns);
    return share == 0 ? NAMESPACE_SIZE_MAX : tt_u64_min(share / SHARE_DIVISOR, NAMESPACE_SIZE_MAX);
}

static struct tt_str route_key(char out[ROUTE_KEY_SIZE], struct tt_str match, struct tt_str path)
{
    (void)snprintf(out, ROUTE_KEY_SIZE, "%.*s%.*s", TT_STR_ARG(match),
                   TT_STR_ARG(path)); /* a valid path fits */
    return tt_str_c(out);
}

void ingress_routes_init(struct ingress_routes *routes, struct tt_pass *pass, struct tt_str ns,
                         struct tt_str host, yyjson_val *stored, struct ingress_usage used)
{
    *routes =
        (struct ingress_routes){.pass = pass,
                                .host = host,
                                .doc = tt_json_new(pass->arena),
                                .used = used,
                                .size_max = namespace_size_max(pass, ns),
                                .secret_name = TT_STR(""),
                                .added = tt_map_new(ROUTES_MAX, NULL),
                                .served = tt_map_new(ROUTES_MAX, NULL),
                                .scratch = tt_arena_new(SCRATCH_CHUNK_SIZE, TT_PASS_ARENA_MAX)};
    routes->routes = yyjson_mut_arr(routes->doc);
    yyjson_arr_iter served = yyjson_arr_iter_with(yyjson_obj_get(stored, "routes"));
    for (yyjson_val *route; (route = yyjson_arr_iter_next(&served)) != NULL;) {
        char text[ROUTE_KEY_SIZE];
        struct tt_str key =
            route_key(text, tt_json_get_str(route, "match"), tt_json_get_str(route, "path"));
        TT_IGNORE(tt_map_set(routes->served, key, routes, NULL)); /* a host keeps ROUTES_MAX */
    }
}

void ingress_routes_fini(struct ingress_routes *routes)
{
    tt_map_free(routes->added);
    tt_map_free(routes->served);
    tt_arena_free(routes->scratch);
}

/* Returns the stored object, or NULL if it does not exist or its name is invalid. */
static const struct tt_item *find_item(const struct tt_pass *pass, const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    return format_dns1123_subdomain(ref->name) == NULL && tt_key_object(&key, ref, NULL) == TT_OK
               ? tt_version_get(pass->version, tt_buf_view(&key))
               : NULL;
}

/* Returns the object, which is valid until the next call, or NULL if it is absent or unreadable. */
static yyjson_val *parse_item(struct ingress_routes *routes, const struct tt_item *item)
{
    struct tt_str text;
    yyjson_doc *doc;
    tt_arena_reset(routes->scratch);
    return tt_item_json(routes->pass->seal, item, routes->scratch, &text) &&
                   tt_json_read_stored(routes->scratch, text, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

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
    const struct tt_item *service = find_item(routes->pass, &ref);
    uint32_t parsed;
    routes->services_size += service != NULL ? service->value.bytes.len : 0;
    yyjson_val *root =
        routes->services_size <= SERVICES_SIZE_MAX ? parse_item(routes, service) : NULL;
    struct tt_str address = tt_json_get_str(root, "spec.clusterIP");
    int64_t port = find_port(root, backend);
    const char *problem = ref.name.len == 0 ? "is not named; resource backends are not supported"
                          : service == NULL ? "does not exist"
                          : root == NULL ? "is not read, because the host's backends exceed 16 MiB"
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

/* Returns why the host cannot have the route, or NULL. */
static const char *problem_of(struct ingress_routes *routes, const struct route *route,
                              struct tt_str key)
{
    if (yyjson_mut_arr_size(routes->routes) == ROUTES_MAX) {
        routes->is_full = true;
        return "the host has reached its limit of 500 paths";
    }
    if (!tt_virtual_host_path_is_valid(route->path)) {
        return "it is not a URL path of at most 512 characters";
    }
    return tt_map_get(routes->added, key) != NULL ? "an earlier rule has the same path" : NULL;
}

/* Charges a new route to its namespace. Returns false if it exceeds a limit. */
static bool charge_route(struct ingress_routes *routes, struct tt_str ns, struct tt_str path)
{
    size_t size = route_size(ns, routes->host, path);
    if (routes->used.count >= NAMESPACE_ROUTES_MAX || routes->used.size + size > routes->size_max) {
        routes->first_refused = routes->refused_count++ == 0 ? path : routes->first_refused;
        return false;
    }
    routes->used.count++;
    routes->used.size += size;
    return true;
}

static void report_refused(struct ingress_routes *routes, const struct tt_view *ingress)
{
    struct tt_str path = routes->first_refused.len > 0 ? routes->first_refused : TT_STR("/");
    tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "TooManyRoutes",
                  "%zu of the paths of host %.*s are not served, starting with \"%.*s\": the "
                  "namespace has reached its limit of %d routes or %" PRIu64
                  " KiB; remove paths, or move Ingresses to another namespace",
                  routes->refused_count, TT_STR_ARG(routes->host),
                  TT_STR_ARG(tt_utf8_head(path, SHOWN_MAX)), NAMESPACE_ROUTES_MAX,
                  routes->size_max >> 10);
    tt_pass_requeue_after(routes->pass, INGRESS_LIMIT_RETRY_MS);
    routes->refused_count = 0;
}

static int add_route(struct ingress_routes *routes, const struct tt_view *ingress,
                     const struct route *route, struct tt_err *err)
{
    char text[ROUTE_KEY_SIZE];
    struct tt_str key = route_key(text, tt_str_c(route->match), route->path);
    const char *problem = problem_of(routes, route, key);
    if (problem != NULL) {
        tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "PathIgnored",
                      "The %s route \"%.*s\" of host %.*s is ignored: %s", route->match,
                      TT_STR_ARG(tt_utf8_head(route->path, SHOWN_MAX)), TT_STR_ARG(routes->host),
                      problem);
        return TT_OK;
    }
    if (tt_map_get(routes->served, key) == NULL &&
        !charge_route(routes, ingress->ref.ns, route->path)) {
        return TT_OK;
    }
    TT_IGNORE(tt_map_set(routes->added, key, routes, NULL)); /* below ROUTES_MAX */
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

/* Sets routes->secret_revision if the Secret is valid. Otherwise, returns the problem. */
static int check_secret(struct ingress_routes *routes, const struct tt_object_ref *ref,
                        struct tt_err *err)
{
    const struct tt_item *secret = find_item(routes->pass, ref);
    if (secret == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "it does not exist");
    }
    if (routes->secret_count++ >= SECRETS_MAX) { /* a long chain takes tens of milliseconds */
        return TT_FAIL(err, TT_ETOOLARGE, "older Ingresses name %d invalid Secrets for the host",
                       SECRETS_MAX);
    }
    yyjson_val *data = tt_json_get(parse_item(routes, secret), "data");
    struct tt_buf pem;
    tt_buf_init(&pem, TT_KEY_PAIR_SIZE_MAX);
    int r = tt_key_pair_read(tt_json_str_of(yyjson_obj_get(data, "tls.crt")),
                             tt_json_str_of(yyjson_obj_get(data, "tls.key")), &pem, err);
    routes->secret_memory = r == TT_OK ? tt_pem_chain_memory(tt_buf_view(&pem)) : 0;
    tt_pki_buf_wipe(&pem);
    routes->secret_revision = r == TT_OK ? (int64_t)secret->mod_revision : 0;
    return r;
}

/* Warns if the nodes could not load the certificate for every host that a namespace may own. */
static void report_large_certificate(const struct ingress_routes *routes,
                                     const struct tt_view *ingress)
{
    if (routes->secret_memory >
        TT_CERTIFICATE_ALLOWANCE + TT_CERTIFICATE_EXCESS_MAX / INGRESS_NAMESPACE_HOSTS_MAX) {
        tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "LargeCertificate",
                      "Secret %.*s needs about %zu KiB of memory for each host; nodes load such "
                      "certificates for at most %zu hosts of a namespace",
                      TT_STR_ARG(routes->secret_name), routes->secret_memory >> 10,
                      TT_CERTIFICATE_EXCESS_MAX /
                          (routes->secret_memory - TT_CERTIFICATE_ALLOWANCE));
    }
}

static int add_certificate(struct ingress_routes *routes, const struct tt_view *ingress,
                           struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), ingress->ref.ns,
                                      secret_of(ingress->root, routes->host)};
    if (routes->secret_revision != 0 || format_dns1123_subdomain(ref.name) != NULL) {
        return TT_OK;
    }
    if (!tt_str_eq(ref.name, routes->secret_name)) {
        const char *name = tt_arena_strndup(routes->pass->arena, ref.name.ptr, ref.name.len);
        if (name == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "add a certificate: memory limit exceeded");
        }
        routes->secret_name = tt_str_c(name);
        tt_err_init(&routes->secret_problem);
        if (check_secret(routes, &ref, &routes->secret_problem) == TT_OK) {
            report_large_certificate(routes, ingress);
            return TT_OK;
        }
    }
    tt_pass_event(routes->pass, ingress, TT_EVENT_WARNING, "InvalidCertificate",
                  "Secret %.*s is not used for host %.*s: %s", TT_STR_ARG(ref.name),
                  TT_STR_ARG(routes->host), tt_err_cause(&routes->secret_problem));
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
    if (routes->refused_count > 0) {
        report_refused(routes, ingress);
    }
    return r;
}
