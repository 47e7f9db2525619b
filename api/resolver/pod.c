#include "api/resolver/pod.h"

#include "base/rng.h"
#include "lib/json/find.h"
#include "model/object/keys.h"

enum { HTTP_PORT = 80, ENDPOINTS_MAX = 1000 };
#define SERVICE_LABEL "kubernetes.io/service-name"

struct search {
    struct tt_version *version; /* borrowed */
    struct tt_arena *arena;     /* borrowed */
    struct tt_str ns;
    struct tt_str name; /* of the Pod or Service */
    struct tt_str port; /* number or name; "" for the only port */
    struct tt_str pod;  /* result; "" until found */
    uint16_t number;    /* port in the pod; 0 until found */
    uint64_t seen;      /* eligible endpoints so far */
};

static int read_object(struct search *search, const char *resource, struct tt_str name,
                       yyjson_val **ret_root, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), tt_str_c(resource), search->ns, name};
    yyjson_doc *doc = NULL;
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_object(&key, &ref, err);
    const struct tt_item *item = r ? NULL : tt_version_get(search->version, tt_buf_view(&key));
    if (r || !item) {
        return r ? r
                 : TT_FAIL(err, TT_ENOTFOUND, "%s \"%.*s\" not found", resource, TT_STR_ARG(name));
    }
    r = tt_json_read(search->arena, item->value.bytes, &doc, err);
    *ret_root = r ? NULL : yyjson_doc_get_root(doc);
    return r;
}

/* ---- pods ---- */

/* Returns the port called `name`, or the first port if `name` is "". */
static int64_t port_of_pod(yyjson_val *pod, struct tt_str name)
{
    size_t i, j, containers, ports;
    yyjson_val *container, *port;
    yyjson_arr_foreach(tt_json_get(pod, "spec.containers"), i, containers, container)
    {
        yyjson_arr_foreach(yyjson_obj_get(container, "ports"), j, ports, port)
        {
            if (name.len == 0 || tt_str_eq(tt_json_get_str(port, "name"), name)) {
                return tt_json_get_i64(port, "containerPort", 0);
            }
        }
    }
    return name.len == 0 ? HTTP_PORT : 0;
}

static int find_in_pod(struct search *search, struct tt_err *err)
{
    yyjson_val *pod = NULL;
    uint64_t number = 0;
    int r = read_object(search, "pods", search->name, &pod, err);
    if (r) {
        return r;
    }
    if (!tt_str_to_u64(search->port, &number)) {
        number = (uint64_t)port_of_pod(pod, search->port);
    }
    if (number == 0 || number > UINT16_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "pod %.*s has no port %.*s", TT_STR_ARG(search->name),
                       TT_STR_ARG(search->port));
    }
    search->pod = search->name;
    search->number = (uint16_t)number;
    return TT_OK;
}

/* ---- services ---- */

/* Replaces search->port with the name that EndpointSlices use for it. */
static int name_port(struct search *search, yyjson_val *service, struct tt_err *err)
{
    yyjson_val *ports = tt_json_get(service, "spec.ports"), *port;
    size_t i, count;
    uint64_t number = 0;
    bool is_number = tt_str_to_u64(search->port, &number);
    yyjson_arr_foreach(ports, i, count, port)
    {
        struct tt_str name = tt_json_get_str(port, "name");
        bool matches = search->port.len == 0 ? count == 1
                       : is_number           ? (uint64_t)tt_json_get_i64(port, "port", 0) == number
                                             : tt_str_eq(name, search->port);
        if (matches) {
            search->port = name;
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "service %.*s has no port \"%.*s\", or the port is ambiguous",
                   TT_STR_ARG(search->name), TT_STR_ARG(search->port));
}

/* Selects uniformly among eligible endpoints, by reservoir sampling. */
static void visit_endpoint(struct search *search, yyjson_val *endpoint, int64_t port)
{
    struct tt_str kind = tt_json_get_str(endpoint, "targetRef.kind");
    if (!tt_str_eq_c(kind, "Pod") || yyjson_is_false(tt_json_get(endpoint, "conditions.ready"))) {
        return;
    }
    search->seen++;
    if (tt_random_u64() % search->seen == 0) {
        search->pod = tt_json_get_str(endpoint, "targetRef.name");
        search->number = (uint16_t)port;
    }
}

static void visit_slice(struct search *search, yyjson_val *slice)
{
    size_t i, j, ports, endpoints;
    yyjson_val *port, *endpoint;
    yyjson_arr_foreach(yyjson_obj_get(slice, "ports"), i, ports, port)
    {
        int64_t number = tt_json_get_i64(port, "port", 0);
        if (!tt_str_eq(tt_json_get_str(port, "name"), search->port) || number <= 0 ||
            number > UINT16_MAX) {
            continue;
        }
        yyjson_arr_foreach(yyjson_obj_get(slice, "endpoints"), j, endpoints, endpoint)
        {
            visit_endpoint(search, endpoint, number);
        }
    }
}

static int scan_slices(struct search *search, struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("discovery.k8s.io"),
                                      .resource = TT_STR("endpointslices"),
                                      .ns = search->ns};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    TT_AUTO(tt_scan) scan = NULL;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    int r = tt_key_list_prefix(&from, &ref, err);
    if (r) {
        return r;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    r = tt_scan_new(search->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    const struct tt_item *item;
    while (r == TT_OK && search->seen < ENDPOINTS_MAX && (item = tt_scan_next(scan))) {
        yyjson_doc *doc = NULL;
        /* Most belong to other Services, and are not parsed. */
        struct tt_str metadata = tt_json_find_value(item->value.bytes, TT_STR("metadata"));
        if (tt_str_eq(tt_json_find_str(metadata, TT_STR("labels"), TT_STR(SERVICE_LABEL)),
                      search->name)) {
            r = tt_json_read(search->arena, item->value.bytes, &doc, err);
            visit_slice(search, r ? NULL : yyjson_doc_get_root(doc));
        }
    }
    return r;
}

static int find_in_service(struct search *search, struct tt_err *err)
{
    yyjson_val *service = NULL;
    int r = read_object(search, "services", search->name, &service, err);
    r = r ? r : name_port(search, service, err);
    r = r ? r : scan_slices(search, err);
    if (r == TT_OK && search->pod.len == 0) {
        r = TT_FAIL(err, TT_EUNAVAILABLE, "no endpoints available for service \"%.*s\"",
                    TT_STR_ARG(search->name));
    }
    return r;
}

int tt_pod_port_find(const struct tt_pod_port_query *query, struct tt_pod_port *ret_port,
                     struct tt_err *err)
{
    struct search search = {.version = query->version,
                            .arena = query->arena,
                            .ns = query->ns,
                            .name = query->name,
                            .port = query->port};
    yyjson_val *pod = NULL;
    int r = query->is_service ? find_in_service(&search, err) : find_in_pod(&search, err);
    r = r ? r : read_object(&search, "pods", search.pod, &pod, err);
    r = r ? r : tt_agent_endpoint_find(query->version, query->arena, pod, &ret_port->agent, err);
    if (r) {
        return r;
    }
    const char *path = tt_arena_printf(query->arena, "/connect/%.*s/%.*s/%u?podUID=%.*s",
                                       TT_STR_ARG(search.ns), TT_STR_ARG(search.pod), search.number,
                                       TT_STR_ARG(tt_json_get_str(pod, "metadata.uid")));
    ret_port->pod = search.pod;
    ret_port->port = search.number;
    ret_port->path = tt_str_c(path);
    return path != NULL ? TT_OK : TT_TOO_LARGE(err, "the request");
}
