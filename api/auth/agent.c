/* A node's permissions are derived from its stored pods.
 *
 * Happy path: every Node is readable. The agent's own Node and Lease are matched by name. A pod is
 * fetched and its spec.nodeName compared. For a Secret or ConfigMap, the node's pods in that
 * namespace are searched for a reference. Pods whose bytes do not contain the name are skipped
 * without parsing. Failure: an unreadable object grants nothing. */
#include "api/auth/agent.h"

#include "api/auth/pod_node.h"
#include "lib/json/find.h"
#include "lib/json/json.h"
#include "model/kinds/network/virtual_host.h"
#include "model/kinds/storage/volume.h"
#include "model/object/keys.h"
#include "model/object/strategy.h"

enum {
    ARENA_CHUNK_SIZE = 64 << 10,
    ARENA_SIZE_MAX = 32 << 20, /* fits a parsed pod of 1 MiB */
};

/* Returns the object name from the path, or from a field selector on the name. */
static struct tt_str requested_name(const struct tt_auth_request *request)
{
    return request->name.len > 0 ? request->name : request->selector_name;
}

/* Returns NULL if the object does not exist or is not plain JSON. */
static const struct tt_item *stored_item(struct tt_version *version,
                                         const struct tt_object_ref *ref)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    if (!version || ref->name.len == 0 || tt_key_object(&key, ref, NULL)) {
        return NULL;
    }
    const struct tt_item *item = tt_version_get(version, tt_buf_view(&key));
    return item && item->value.codec == TT_CODEC_JSON ? item : NULL;
}

/* Returns the parsed object, or NULL if it does not exist or is not plain JSON. */
static yyjson_val *stored(struct tt_arena *arena, struct tt_version *version,
                          const struct tt_object_ref *ref)
{
    yyjson_doc *doc = NULL;
    const struct tt_item *item = stored_item(version, ref);
    if (item == NULL || tt_json_read(arena, item->value.bytes, &doc, NULL)) {
        return NULL;
    }
    return yyjson_doc_get_root(doc);
}

static bool node_allowed(struct tt_str node, const struct tt_auth_request *request,
                         struct tt_auth_grant *grant)
{
    bool plain_or_status =
        request->subresource.len == 0 || tt_str_eq_c(request->subresource, "status");
    switch (request->verb) {
    case TT_VERB_CREATE:
        grant->only_name = node;
        return request->subresource.len == 0;
    case TT_VERB_GET:
    case TT_VERB_LIST:
    case TT_VERB_WATCH:
        return plain_or_status; /* needed to route to pods on other nodes */
    case TT_VERB_UPDATE:
    case TT_VERB_PATCH:
        return plain_or_status && tt_str_eq(requested_name(request), node);
    case TT_VERB_DELETE:
    case TT_VERB_DELETECOLLECTION:
    case TT_VERB_COUNT:
    default:
        return false;
    }
}

static bool lease_allowed(struct tt_str node, const struct tt_auth_request *request,
                          struct tt_auth_grant *grant)
{
    if (!tt_str_eq_c(request->ns, "kube-node-lease") || request->subresource.len > 0) {
        return false;
    }
    if (request->verb == TT_VERB_CREATE) {
        grant->only_name = node;
        return true;
    }
    return request->verb != TT_VERB_DELETECOLLECTION && tt_str_eq(requested_name(request), node);
}

static bool pod_allowed(struct tt_str node, const struct tt_auth_request *request,
                        struct tt_version *version)
{
    bool is_status = tt_str_eq_c(request->subresource, "status");
    if (request->subresource.len > 0 && !is_status) {
        return false;
    }
    switch (request->verb) {
    case TT_VERB_LIST:
    case TT_VERB_WATCH:
        return tt_str_eq(request->selector_node, node);
    case TT_VERB_GET:
        return tt_auth_pod_on_node(version, request->ns, request->name, node);
    case TT_VERB_UPDATE:
    case TT_VERB_PATCH:
        return is_status && tt_auth_pod_on_node(version, request->ns, request->name, node);
    case TT_VERB_DELETE:
        return !is_status && tt_auth_pod_on_node(version, request->ns, request->name, node);
    case TT_VERB_CREATE:
    case TT_VERB_DELETECOLLECTION:
    case TT_VERB_COUNT:
    default:
        return false;
    }
}

/* Reports whether the node serves a VirtualHost whose validated certificate is in the Secret. */
static bool serves_certificate(struct tt_version *version, struct tt_str node_name,
                               struct tt_str ns, struct tt_str name)
{
    const struct tt_object_ref own = {.resource = TT_STR("nodes"), .name = node_name};
    const struct tt_object_ref hosts = {.group = TT_STR("network.tutti.dev"),
                                        .resource = TT_STR("virtualhosts")};
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    TT_AUTO(tt_arena) node_arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    yyjson_val *node = stored(node_arena, version, &own);
    struct tt_scan *scan = NULL;
    if (node == NULL || tt_key_list_prefix(&from, &hosts, NULL) != TT_OK) {
        return false;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    if (tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL) != TT_OK) {
        return false;
    }
    bool found = false;
    for (const struct tt_item *item; !found && (item = tt_scan_next(scan)) != NULL;) {
        yyjson_doc *doc = NULL;
        tt_arena_reset(arena);
        /* The namespace precedes the routes, so those of other namespaces are not read. */
        struct tt_str text = item->value.bytes;
        if (!tt_str_eq(tt_json_find_str(text, TT_STR("spec"), TT_STR("namespace")), ns) ||
            tt_str_find_str(text, name) < 0 || tt_json_read(arena, text, &doc, NULL) != TT_OK) {
            continue;
        }
        yyjson_val *spec = yyjson_obj_get(yyjson_doc_get_root(doc), "spec");
        found = tt_str_eq(tt_json_get_str(spec, "secretName"), name) &&
                tt_json_get_i64(spec, "secretRevision", 0) > 0 &&
                tt_virtual_host_is_on_node(spec, node);
    }
    tt_scan_free(scan);
    return found;
}

static bool referenced_allowed(struct tt_str node, const struct tt_auth_request *request,
                               struct tt_version *version)
{
    if (request->verb != TT_VERB_GET && request->verb != TT_VERB_LIST &&
        request->verb != TT_VERB_WATCH) {
        return false;
    }
    if (request->subresource.len > 0 || request->ns.len == 0 || requested_name(request).len == 0) {
        return false;
    }
    return tt_auth_node_references(version, node, request->resource, request->ns,
                                   requested_name(request)) ||
           (request->verb == TT_VERB_GET && tt_str_eq_c(request->resource, "secrets") &&
            serves_certificate(version, node, request->ns, request->name));
}

/* Reports whether the stored Event was reported by this node. */
static bool reported_by(struct tt_version *version, const struct tt_auth_request *request,
                        struct tt_str node)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("events"), request->ns, request->name};
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    yyjson_val *event = stored(arena, version, &ref);
    return event != NULL && tt_str_eq(tt_json_get_str(event, "source.host"), node);
}

/* Any written Event must be about the node or its pods. An updated Event must also have been
 * reported by this node. */
static bool event_allowed(struct tt_str node, const struct tt_auth_request *request,
                          struct tt_version *version, struct tt_auth_grant *grant)
{
    bool changes = request->verb == TT_VERB_UPDATE || request->verb == TT_VERB_PATCH;
    if (request->subresource.len > 0 || (request->verb != TT_VERB_CREATE && !changes)) {
        return false;
    }
    grant->event_node = node;
    return !changes || reported_by(version, request, node);
}

/* The ServiceAccount and the binding are checked when the token is created. */
static bool token_allowed(struct tt_str node, const struct tt_auth_request *request,
                          struct tt_auth_grant *grant)
{
    grant->token_node = node;
    return request->verb == TT_VERB_CREATE && tt_str_eq_c(request->subresource, "token");
}

static bool is_read_only(const struct tt_auth_request *request)
{
    return request->subresource.len == 0 &&
           (request->verb == TT_VERB_GET || request->verb == TT_VERB_LIST ||
            request->verb == TT_VERB_WATCH);
}

static bool volume_allowed(struct tt_str node, const struct tt_auth_request *request,
                           struct tt_version *version)
{
    const struct tt_object_ref ref = {.resource = TT_STR("persistentvolumes"),
                                      .name = request->name};
    bool changes = request->verb == TT_VERB_UPDATE || request->verb == TT_VERB_PATCH;
    if (!changes || !tt_str_eq_c(request->subresource, "status")) {
        return is_read_only(request);
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    yyjson_val *volume = stored(arena, version, &ref);
    return volume != NULL && tt_str_eq(tt_volume_node(yyjson_obj_get(volume, "spec")), node);
}

bool auth_agent_allowed(struct tt_str node, const struct tt_auth_request *request,
                        struct tt_version *version, struct tt_auth_grant *ret_grant)
{
    TT_ASSERT(node.len > 0);
    switch (tt_strategy_of(request->group, request->resource)->agents) {
    case TT_AGENT_NODE:
        return node_allowed(node, request, ret_grant);
    case TT_AGENT_LEASE:
        return lease_allowed(node, request, ret_grant);
    case TT_AGENT_PODS:
        return pod_allowed(node, request, version);
    case TT_AGENT_REFERENCED:
        return referenced_allowed(node, request, version);
    case TT_AGENT_TOKENS:
        return token_allowed(node, request, ret_grant);
    case TT_AGENT_EVENTS:
        return event_allowed(node, request, version, ret_grant);
    case TT_AGENT_VOLUMES:
        return volume_allowed(node, request, version);
    case TT_AGENT_READER:
        return is_read_only(request);
    case TT_AGENT_REPORTER:
        return is_read_only(request) ||
               (request->verb == TT_VERB_PATCH && tt_str_eq_c(request->subresource, "status"));
    case TT_AGENT_NOTHING:
    case TT_AGENT_COUNT:
    default:
        return false;
    }
}

bool tt_auth_pod_on_node(struct tt_version *version, struct tt_str ns, struct tt_str name,
                         struct tt_str node)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("pods"), ns, name};
    const struct tt_item *pod = stored_item(version, &ref);
    return node.len > 0 && pod != NULL && tt_str_eq(tt_pod_node(pod, pod->value.bytes, NULL), node);
}

static bool member_is(yyjson_val *object, const char *member, struct tt_str name)
{
    return tt_str_eq(tt_json_get_str(object, member), name);
}

static bool volume_references(yyjson_val *volume, bool is_secret, struct tt_str name)
{
    if (is_secret ? member_is(volume, "secret.secretName", name)
                  : member_is(volume, "configMap.name", name)) {
        return true;
    }
    yyjson_val *source;
    yyjson_arr_iter iter;
    yyjson_arr_iter_init(tt_json_get(volume, "projected.sources"), &iter);
    while ((source = yyjson_arr_iter_next(&iter))) {
        if (member_is(source, is_secret ? "secret.name" : "configMap.name", name)) {
            return true;
        }
    }
    return false;
}

static bool list_references(yyjson_val *list, const char *member, struct tt_str name)
{
    yyjson_val *element;
    yyjson_arr_iter iter;
    yyjson_arr_iter_init(list, &iter);
    while ((element = yyjson_arr_iter_next(&iter))) {
        if (member_is(element, member, name)) {
            return true;
        }
    }
    return false;
}

static bool containers_reference(yyjson_val *containers, bool is_secret, struct tt_str name)
{
    yyjson_val *container;
    yyjson_arr_iter iter;
    yyjson_arr_iter_init(containers, &iter);
    while ((container = yyjson_arr_iter_next(&iter))) {
        if (list_references(yyjson_obj_get(container, "env"),
                            is_secret ? "valueFrom.secretKeyRef.name"
                                      : "valueFrom.configMapKeyRef.name",
                            name) ||
            list_references(yyjson_obj_get(container, "envFrom"),
                            is_secret ? "secretRef.name" : "configMapRef.name", name)) {
            return true;
        }
    }
    return false;
}

static bool pod_references(yyjson_val *pod, struct tt_str node, bool is_secret, struct tt_str name)
{
    yyjson_val *spec = yyjson_obj_get(pod, "spec");
    if (!member_is(spec, "nodeName", node)) {
        return false;
    }
    if (is_secret && list_references(yyjson_obj_get(spec, "imagePullSecrets"), "name", name)) {
        return true;
    }
    if (containers_reference(yyjson_obj_get(spec, "containers"), is_secret, name) ||
        containers_reference(yyjson_obj_get(spec, "initContainers"), is_secret, name) ||
        containers_reference(yyjson_obj_get(spec, "ephemeralContainers"), is_secret, name)) {
        return true;
    }
    yyjson_val *volume;
    yyjson_arr_iter iter;
    yyjson_arr_iter_init(yyjson_obj_get(spec, "volumes"), &iter);
    while ((volume = yyjson_arr_iter_next(&iter))) {
        if (volume_references(volume, is_secret, name)) {
            return true;
        }
    }
    return false;
}

static bool item_references(struct tt_arena *arena, const struct tt_item *item, struct tt_str node,
                            bool is_secret, struct tt_str name)
{
    struct tt_str bytes = item->value.bytes;
    if (item->value.codec != TT_CODEC_JSON || !tt_str_eq(tt_pod_node(item, bytes, NULL), node) ||
        !memmem(bytes.ptr, bytes.len, name.ptr, name.len)) {
        return false;
    }
    tt_arena_reset(arena);
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, bytes, &doc, NULL)) {
        return false;
    }
    return pod_references(yyjson_doc_get_root(doc), node, is_secret, name);
}

bool tt_auth_node_references(struct tt_version *version, struct tt_str node, struct tt_str resource,
                             struct tt_str ns, struct tt_str name)
{
    if (!version || ns.len == 0 || name.len == 0) {
        return false;
    }
    bool is_secret = tt_str_eq_c(resource, "secrets");
    TT_AUTO_BUF struct tt_buf from;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    struct tt_object_ref ref = {TT_STR(""), TT_STR("pods"), ns, TT_STR("")};
    if (tt_key_list_prefix(&from, &ref, NULL)) {
        return false;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK_SIZE, ARENA_SIZE_MAX);
    struct tt_scan *scan = NULL;
    bool found = false;
    if (!tt_scan_new(version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, NULL)) {
        const struct tt_item *item;
        while (!found && (item = tt_scan_next(scan))) {
            found = item_references(arena, item, node, is_secret, name);
        }
        tt_scan_free(scan);
    }
    return found;
}
