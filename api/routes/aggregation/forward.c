/* Forwards a request, which is already authenticated and authorized, to an extension API server.
 *
 * Happy path: after a read barrier, the request is sent to a ready pod of the APIService's Service
 * with the front-proxy certificate. Its headers are built here, so a client can neither supply
 * X-Remote-* headers nor leak its credential. Each request has its own connection and protocol
 * upgrades are refused, so a client cannot send a second request with the proxy's identity
 * (CVE-2018-1002105). Failure: 503 while the APIService is not Available. */
#include "api/routes/aggregation/aggregation.h"
#include "api/routes/features.h"
#include "api/routes/pods/proxy.h"
#include "api/serve/audit/audit.h"
#include "model/object/condition.h"

enum { HEADERS_SIZE_MAX = 48 << 10 };

struct forward {
    struct tt_str group, version;
    const char *document; /* its path; NULL for a resource request */
};

int aggregation_endpoint(struct tt_arena *arena, yyjson_val *api_service,
                         struct tt_webhook_endpoint *ret_endpoint, struct tt_err *err)
{
    yyjson_val *spec = yyjson_obj_get(api_service, "spec");
    struct tt_str bundle = tt_json_get_str(spec, "caBundle");
    char *pem = tt_arena_alloc(arena, bundle.len + 1);
    ptrdiff_t size = pem != NULL && bundle.len > 0 ? tt_base64_decode(bundle, pem, bundle.len) : 0;
    if (pem == NULL || size < 0) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "cannot decode spec.caBundle");
    }
    *ret_endpoint = (struct tt_webhook_endpoint){
        .ns = tt_json_get_str(spec, "service.namespace"),
        .service = tt_json_get_str(spec, "service.name"),
        .port = (uint16_t)tt_json_get_i64(spec, "service.port", 443),
        .ca_pem = tt_str(pem, (size_t)size),
        .is_unverified = yyjson_is_true(yyjson_obj_get(spec, "insecureSkipTLSVerify"))};
    return TT_OK;
}

bool aggregation_serves(const struct api_request *rq, struct tt_str group, struct tt_str version)
{
    TT_AUTO(tt_version) state = tt_store_version(rq->worker->api->config.store);
    return !tt_kinds_has_group_version(rq->kinds, group, version) &&
           api_service_find(state, group, version) != NULL;
}

/* Appends a header's value. Returns false if the receiver would read another value. */
static bool put_value(struct tt_buf *headers, struct tt_str value)
{
    bool is_exact = tt_str_trim(value).len == value.len;
    for (size_t i = 0; i < value.len; i++) {
        is_exact = is_exact && (unsigned char)value.ptr[i] >= ' ' && value.ptr[i] != 0x7f;
    }
    tt_buf_printf(headers, ": %.*s\r\n", TT_STR_ARG(value));
    return is_exact;
}

static void put_extra_name(struct tt_buf *headers, struct tt_str key)
{
    tt_buf_c(headers, "x-remote-extra-");
    for (size_t i = 0; i < key.len; i++) {
        unsigned char c = (unsigned char)key.ptr[i];
        bool is_plain = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '.' || c == '-';
        if (is_plain) {
            tt_buf_char(headers, (char)c);
        } else {
            tt_buf_printf(headers, "%%%02X", c);
        }
    }
}

static int write_identity(const struct tt_subject *subject, struct tt_buf *headers,
                          struct tt_err *err)
{
    tt_buf_c(headers, "x-remote-user");
    bool is_exact = put_value(headers, subject->user);
    for (uint32_t i = 0; i < subject->group_count; i++) {
        tt_buf_c(headers, "x-remote-group");
        is_exact &= put_value(headers, subject->groups[i]);
    }
    for (uint32_t i = 0; i < subject->extra_count; i++) {
        for (uint32_t k = 0; k < subject->extra[i].value_count; k++) {
            put_extra_name(headers, subject->extra[i].key);
            is_exact &= put_value(headers, subject->extra[i].values[k]);
        }
    }
    return is_exact && tt_buf_ok(headers)
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST,
                         "the user's name, groups or attributes cannot be sent in HTTP headers");
}

/* Finds a pod of the APIService and fills in how to reach it. */
static int resolve(struct api_request *rq, struct tt_version *version, const struct tt_item *item,
                   struct api_proxy_call *call, struct tt_err *err)
{
    struct tt_webhook_endpoint endpoint;
    yyjson_doc *doc = NULL;
    int r = tt_json_read(rq->arena, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (!tt_condition_is_true(root, "Available")) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "its condition Available is not True");
    }
    r = aggregation_endpoint(rq->arena, root, &endpoint, err);
    if (r != TT_OK) {
        return r;
    }
    const char *port = tt_arena_printf(rq->arena, "%u", endpoint.port);
    const char *host = tt_arena_printf(rq->arena, "%.*s.%.*s.svc", TT_STR_ARG(endpoint.service),
                                       TT_STR_ARG(endpoint.ns));
    if (port == NULL || host == NULL) {
        return api_no_memory(err);
    }
    const struct tt_pod_port_query query = {version,     rq->arena,        true,
                                            endpoint.ns, endpoint.service, tt_str_c(port)};
    call->ns = endpoint.ns;
    call->host = tt_str_c(host);
    call->tls.server_name = endpoint.is_unverified ? NULL : host;
    call->tls.ca_pem = endpoint.ca_pem;
    return tt_pod_port_find(&query, &call->port, err);
}

static int forward_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct forward *op = TT_TAKE(rq->op);
    struct front_proxy_credential *credential = api_state(rq->worker, &api_aggregation_feature);
    const struct tt_item *item = api_service_find(version, op->group, op->version);
    struct api_proxy_call call = {
        .path = rq->http->path, .query = rq->http->query, .is_tls = true, .is_api = true};
    TT_AUTO_BUF struct tt_buf headers;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_buf_init(&headers, HEADERS_SIZE_MAX);
    if (item == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
    }
    if (resolve(rq, version, item, &call, &cause) != TT_OK ||
        front_proxy_refresh(credential, &rq->worker->api->config, version, &cause) != TT_OK) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "APIService %.*s.%.*s is unavailable: %s",
                       TT_STR_ARG(op->version), TT_STR_ARG(op->group), tt_err_cause(&cause));
    }
    int r = TT_OK;
    if (op->document != NULL) {
        call.path = tt_str_c(op->document);
        call.query = TT_STR("");
        tt_buf_c(&headers, FRONT_PROXY_OWN_HEADERS);
    } else {
        r = write_identity(&rq->subject, &headers, err);
    }
    call.headers = tt_buf_view(&headers);
    call.tls.cert_pem = tt_buf_view(&credential->cert);
    call.tls.key_pem = tt_buf_view(&credential->key);
    return r != TT_OK ? r : api_proxy_send(rq, &call, err);
}

static int start(struct api_request *rq, const struct forward *forward, struct tt_err *err)
{
    struct forward *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (op == NULL) {
        return api_no_memory(err);
    }
    *op = *forward;
    rq->op = op;
    api_barrier(rq, forward_from);
    return TT_OK;
}

int aggregation_forward_document(struct api_request *rq, const char *prefix, struct tt_str group,
                                 struct tt_str version, struct tt_err *err)
{
    /* Both are parts of an object's name, so they need no escaping. */
    const struct forward forward = {
        group, version,
        tt_arena_printf(rq->arena, "%s/%.*s/%.*s", prefix, TT_STR_ARG(group), TT_STR_ARG(version))};
    return forward.document != NULL ? start(rq, &forward, err) : api_no_memory(err);
}

static int start_resource(struct api_request *rq, struct tt_err *err)
{
    return start(rq, &(struct forward){rq->path.group, rq->path.version, NULL}, err);
}

static bool is_dots(struct tt_str segment)
{
    return tt_str_eq_c(segment, ".") || tt_str_eq_c(segment, "..");
}

static int handle_resource(struct api_request *rq, struct tt_err *err)
{
    const struct api_path *path = &rq->path;
    if (rq->http->upgrade.len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "aggregated APIs do not support protocol upgrades");
    }
    /* The receiver must serve the path that was authorized. A view is authorized as its object. */
    if (is_dots(path->ns) || is_dots(path->resource) || is_dots(path->name) ||
        is_dots(path->subresource) || api_path_is_view(path, rq->verb)) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server could not find the requested resource");
    }
    /* Go ignores a parameter with a semicolon, such as the selector that was authorized. */
    if (tt_str_find(rq->http->query, ';') >= 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "a semicolon in the query must be escaped as %%3B");
    }
    if (rq->http->method == TT_HTTP_GET) {
        return start_resource(rq, err);
    }
    const struct tt_audit_event event = {.detail = TT_STR("forwarded to an extension API server")};
    return api_audit_commit(rq, &event, start_resource, err);
}

static int open_credential(struct tt_api_worker *worker, void **ret_state, struct tt_err *err)
{
    (void)worker;
    (void)err;
    *ret_state = TT_NEW(struct front_proxy_credential);
    return TT_OK;
}

static void free_credential(void *state)
{
    if (state != NULL) {
        front_proxy_fini(state);
        tt_free(state);
    }
}

static const struct api_operation operations[] = {
    {TT_VERB_GET, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_LIST, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_WATCH, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_CREATE, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_UPDATE, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_PATCH, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_DELETE, NULL, API_AGGREGATED, handle_resource},
    {TT_VERB_DELETECOLLECTION, NULL, API_AGGREGATED, handle_resource},
};
const struct api_feature api_aggregation_feature = {.name = "aggregation",
                                                    API_OPERATIONS(operations),
                                                    .open = open_credential,
                                                    .free = free_credential};
