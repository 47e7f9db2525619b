#include "api/resolver/agent.h"

#include "lib/tls/identity.h"
#include "model/object/keys.h"

static bool copy_text(struct tt_str text, char out[TT_AGENT_HOST_SIZE])
{
    if (text.len == 0 || text.len >= TT_AGENT_HOST_SIZE) {
        return false;
    }
    memcpy(out, text.ptr, text.len);
    out[text.len] = '\0';
    return true;
}

static bool node_address(yyjson_val *node, char out[TT_AGENT_HOST_SIZE])
{
    static const char *const types[] = {"InternalIP", "ExternalIP", "Hostname"};
    for (unsigned i = 0; i < sizeof types / sizeof types[0]; i++) {
        yyjson_val *address;
        yyjson_arr_iter iter;
        yyjson_arr_iter_init(tt_json_get(node, "status.addresses"), &iter);
        while ((address = yyjson_arr_iter_next(&iter))) {
            if (tt_str_eq_c(tt_json_get_str(address, "type"), types[i]) &&
                copy_text(tt_json_get_str(address, "address"), out)) {
                return true;
            }
        }
    }
    return false;
}

int tt_agent_endpoint_of(struct tt_version *version, struct tt_arena *arena,
                         struct tt_str node_name, struct tt_agent_endpoint *ret_endpoint,
                         struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf key;
    tt_buf_init(&key, TT_OBJECT_KEY_SIZE_MAX);
    struct tt_object_ref ref = {TT_STR(""), TT_STR("nodes"), TT_STR(""), node_name};
    int r = tt_key_object(&key, &ref, err);
    const struct tt_item *item = r ? NULL : tt_version_get(version, tt_buf_view(&key));
    yyjson_doc *doc = NULL;
    if (!item || tt_json_read(arena, item->value.bytes, &doc, NULL)) {
        return TT_FAIL(err, TT_ENOTFOUND, "nodes \"%.*s\" not found", TT_STR_ARG(node_name));
    }
    yyjson_val *node = yyjson_doc_get_root(doc);
    int64_t port = tt_json_get_i64(node, "status.daemonEndpoints.kubeletEndpoint.Port", 0);
    if (port <= 0 || port > UINT16_MAX || !copy_text(node_name, ret_endpoint->node) ||
        !node_address(node, ret_endpoint->host)) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "node %.*s does not report an address for its agent",
                       TT_STR_ARG(node_name));
    }
    ret_endpoint->port = (uint16_t)port;
    return TT_OK;
}

int tt_agent_endpoint_find(struct tt_version *version, struct tt_arena *arena, yyjson_val *pod,
                           struct tt_agent_endpoint *ret_endpoint, struct tt_err *err)
{
    struct tt_str node_name = tt_json_get_str(pod, "spec.nodeName");
    if (node_name.len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "pod %.*s does not have a host assigned",
                       TT_STR_ARG(tt_json_get_str(pod, "metadata.name")));
    }
    return tt_agent_endpoint_of(version, arena, node_name, ret_endpoint, err);
}

int tt_agent_endpoint_identity(const char *cluster, const struct tt_agent_endpoint *endpoint,
                               char uri[TT_AGENT_HOST_SIZE], struct tt_err *err)
{
    return tt_identity_format(cluster, TT_IDENTITY_AGENT, tt_str_c(endpoint->node), uri,
                              TT_AGENT_HOST_SIZE, err);
}
