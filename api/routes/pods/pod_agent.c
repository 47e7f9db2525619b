/* All lookups use one version, so the pod and its node are consistent. */
#include "api/routes/pods/pod_agent.h"

static bool has_container(yyjson_val *pod, const char *list, struct tt_str name)
{
    yyjson_val *container;
    yyjson_arr_iter iter;
    yyjson_arr_iter_init(tt_json_get(pod, list), &iter);
    while ((container = yyjson_arr_iter_next(&iter))) {
        if (tt_str_eq(tt_json_get_str(container, "name"), name)) {
            return true;
        }
    }
    return false;
}

int api_pod_container(struct api_request *rq, yyjson_val *pod, struct tt_str *ret_name,
                      struct tt_err *err)
{
    struct tt_str requested = rq->query.container;
    yyjson_val *containers = tt_json_get(pod, "spec.containers");
    if (requested.len == 0 && yyjson_arr_size(containers) == 1) {
        *ret_name = tt_json_get_str(yyjson_arr_get_first(containers), "name");
        return TT_OK;
    }
    if (requested.len > 0 && (has_container(pod, "spec.containers", requested) ||
                              has_container(pod, "spec.initContainers", requested) ||
                              has_container(pod, "spec.ephemeralContainers", requested))) {
        *ret_name = requested;
        return TT_OK;
    }
    if (requested.len > 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "container %.*s is not valid for pod %.*s",
                       TT_STR_ARG(requested), TT_STR_ARG(rq->path.name));
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    yyjson_val *container;
    yyjson_arr_iter iter;
    yyjson_arr_iter_init(containers, &iter);
    while ((container = yyjson_arr_iter_next(&iter))) {
        tt_buf_printf(buf, "%s%.*s", buf->len > 0 ? " " : "",
                      TT_STR_ARG(tt_json_get_str(container, "name")));
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "a container name must be specified for pod %.*s, choose one of: [%.*s]",
                   TT_STR_ARG(rq->path.name), (int)buf->len, buf->ptr ? buf->ptr : "");
}

int api_pod_agent(struct api_request *rq, struct tt_version *version, yyjson_val **ret_pod,
                  struct tt_agent_endpoint *ret_endpoint, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(version, rq->key);
    yyjson_doc *doc = NULL;
    if (!item) {
        return api_not_found(rq, rq->path.name, err);
    }
    int r = tt_json_read(rq->arena, item->value.bytes, &doc, err);
    if (r) {
        return r;
    }
    yyjson_val *pod = yyjson_doc_get_root(doc);
    *ret_pod = pod;
    return tt_agent_endpoint_find(version, rq->arena, pod, ret_endpoint, err);
}
