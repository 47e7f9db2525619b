/* Resolves an argument to a pod, or to an object whose selector yields pods, and then to
 * containers.
 *
 * As in kubectl, the first running pod of a workload is chosen, and the container that the pod's
 * annotation names or else its first one. Both choices are reported. */
#include "ctl/pods/log_sources.h"

#include <stdio.h>

#include "ctl/common/listing.h"
#include "lib/http/uri.h"
#include "lib/json/json.h"
#include "model/view/selector_text.h"

enum { SELECTOR_SIZE_MAX = 8192 };
#define DEFAULT_CONTAINER "kubectl.kubernetes.io/default-container"

struct search {
    struct ctl_session *session;           /* borrowed */
    const struct ctl_log_request *request; /* borrowed */
    struct ctl_log_sources *sources;       /* borrowed; receives the results */
};

/* ---- containers of a pod ---- */

static int add_source(struct search *search, yyjson_val *pod, struct tt_str container,
                      struct tt_err *err)
{
    struct ctl_log_sources *sources = search->sources;
    struct tt_str name = tt_json_get_str(pod, "metadata.name");
    if (sources->count == CTL_LOG_SOURCES_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "more than %d containers match: name a pod, or narrow the selector",
                       CTL_LOG_SOURCES_MAX);
    }
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 2 * CTL_PATH_SIZE_MAX);
    tt_buf_c(&path, "/api/v1/namespaces/");
    tt_uri_encode(&path, tt_json_get_str(pod, "metadata.namespace"));
    tt_buf_c(&path, "/pods/");
    tt_uri_encode(&path, name);
    const char *subresource = search->request->subresource;
    tt_buf_printf(&path, "/%s?container=", subresource != NULL ? subresource : "log");
    tt_uri_encode(&path, container);
    tt_buf_printf(&path, "&%.*s", TT_STR_ARG(search->request->query));
    sources->items = tt_xrealloc(sources->items, (sources->count + 1) * sizeof sources->items[0]);
    sources->items[sources->count++] = (struct ctl_log_source){
        .path = tt_str_xdup(tt_buf_view(&path)),
        .prefix = tt_xasprintf("[pod/%.*s/%.*s] ", TT_STR_ARG(name), TT_STR_ARG(container)),
        .label = tt_xasprintf("pod/%.*s, container %.*s", TT_STR_ARG(name), TT_STR_ARG(container)),
    };
    return TT_OK;
}

static int add_all(struct search *search, yyjson_val *pod, const char *list, struct tt_err *err)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(tt_json_get(pod, list));
    yyjson_val *container;
    int r = TT_OK;
    while (r == TT_OK && (container = yyjson_arr_iter_next(&iter)) != NULL) {
        r = add_source(search, pod, tt_json_get_str(container, "name"), err);
    }
    return r;
}

static void print_default_container(yyjson_val *containers, struct tt_str chosen)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(containers);
    yyjson_val *container;
    (void)fprintf(stderr, "Defaulted container \"%.*s\" out of:", TT_STR_ARG(chosen));
    while ((container = yyjson_arr_iter_next(&iter)) != NULL) {
        (void)fprintf(stderr, " %.*s", TT_STR_ARG(tt_json_get_str(container, "name")));
    }
    (void)fprintf(stderr, " (use -c NAME to select another)\n");
}

static int add_pod(struct search *search, yyjson_val *pod, struct tt_err *err)
{
    const struct ctl_log_request *request = search->request;
    yyjson_val *containers = tt_json_get(pod, "spec.containers");
    if (request->all_containers) {
        int r = add_all(search, pod, "spec.initContainers", err);
        if (r == TT_OK) {
            r = add_all(search, pod, "spec.containers", err);
        }
        return r == TT_OK ? add_all(search, pod, "spec.ephemeralContainers", err) : r;
    }
    if (request->container != NULL) {
        return add_source(search, pod, tt_str_c(request->container), err);
    }
    struct tt_str chosen =
        tt_json_str_of(yyjson_obj_get(tt_json_get(pod, "metadata.annotations"), DEFAULT_CONTAINER));
    if (chosen.len == 0) {
        chosen = tt_json_get_str(yyjson_arr_get_first(containers), "name");
        if (yyjson_arr_size(containers) > 1) {
            print_default_container(containers, chosen);
        }
    }
    return add_source(search, pod, chosen, err);
}

/* ---- pods ---- */

static void pods_path(const struct search *search, struct tt_str ns, struct tt_buf *path)
{
    tt_buf_c(path, "/api/v1/namespaces/");
    tt_uri_encode(path, ns.len > 0 ? ns : ctl_session_namespace(search->session));
    tt_buf_c(path, "/pods");
}

static int add_named(struct search *search, struct tt_str name, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    pods_path(search, TT_STR(""), &path);
    tt_buf_char(&path, '/');
    tt_uri_encode(&path, name);
    int r = ctl_get(search->session, tt_buf_view(&path), &response, err);
    return r == TT_OK ? add_pod(search, yyjson_doc_get_root(response.doc), err) : r;
}

static yyjson_val *first_running(yyjson_val *pods)
{
    yyjson_arr_iter iter = yyjson_arr_iter_with(pods);
    yyjson_val *pod;
    while ((pod = yyjson_arr_iter_next(&iter)) != NULL) {
        if (tt_str_eq_c(tt_json_get_str(pod, "status.phase"), "Running") &&
            tt_json_get(pod, "metadata.deletionTimestamp") == NULL) {
            return pod;
        }
    }
    return yyjson_arr_get_first(pods);
}

/* Adds the pods that match `selector`. `owner` is the display name of their workload, of which only
 * one pod is added by default. If it is NULL, all pods are added. */
static int add_selected(struct search *search, struct tt_str selector, const char *owner,
                        struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, 2 * CTL_PATH_SIZE_MAX);
    pods_path(search, TT_STR(""), &path);
    tt_buf_c(&path, "?labelSelector=");
    tt_uri_encode(&path, selector);
    tt_buf_char(&path, '&');
    int r = ctl_list(search->session, tt_buf_view(&path), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *pods = yyjson_obj_get(yyjson_doc_get_root(response.doc), "items");
    size_t count = yyjson_arr_size(pods);
    if (count == 0) {
        return TT_FAIL(
            err, TT_ENOTFOUND,
            "no pods match %.*s in namespace %.*s; run \"tuttictl get pods --show-labels\"",
            TT_STR_ARG(selector), TT_STR_ARG(ctl_session_namespace(search->session)));
    }
    if (owner != NULL && !search->request->all_pods) {
        yyjson_val *pod = first_running(pods);
        if (count > 1) {
            (void)fprintf(stderr, "Using pod/%.*s, one of %zu pods of %s%s\n",
                          TT_STR_ARG(tt_json_get_str(pod, "metadata.name")), count, owner,
                          search->request->subresource == NULL ? " (use --all-pods for all)" : "");
        }
        return add_pod(search, pod, err);
    }
    yyjson_arr_iter iter = yyjson_arr_iter_with(pods);
    yyjson_val *pod;
    while (r == TT_OK && (pod = yyjson_arr_iter_next(&iter)) != NULL) {
        r = add_pod(search, pod, err);
    }
    return r;
}

/* ---- pods of workloads ---- */

static int add_owned(struct search *search, const struct ctl_target *target, struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    TT_AUTO_BUF struct tt_buf path;
    TT_AUTO_BUF struct tt_buf selector;
    TT_AUTO_BUF struct tt_buf label;
    tt_buf_init(&path, CTL_PATH_SIZE_MAX);
    tt_buf_init(&selector, SELECTOR_SIZE_MAX);
    tt_buf_init(&label, CTL_PATH_SIZE_MAX);
    ctl_resource_path(target->resource, ctl_session_namespace(search->session), target->name,
                      &path);
    ctl_resource_label(target->resource, target->name, &label);
    int r = ctl_get(search->session, tt_buf_view(&path), &response, err);
    if (r != TT_OK) {
        return r;
    }
    tt_selector_write(&selector, tt_json_get(yyjson_doc_get_root(response.doc), "spec.selector"));
    if (selector.len == 0 || !tt_buf_ok(&selector)) {
        return TT_FAIL(err, TT_EBADREQUEST, "%s selects no pods: name a pod, or use -l SELECTOR",
                       label.ptr);
    }
    return add_selected(search, tt_buf_view(&selector), label.ptr, err);
}

static int add_argument(struct search *search, const char *word, struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    TT_AUTO_FREE struct ctl_targets *targets = NULL;
    if (strchr(word, '/') == NULL) {
        return add_named(search, tt_str_c(word), err);
    }
    targets = TT_NEW(struct ctl_targets);
    int r = ctl_resources_load(search->session, &resources, err);
    if (r == TT_OK) {
        r = ctl_targets_parse(resources, &word, 1, targets, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct ctl_target *target = &targets->items[0];
    bool is_pod = target->resource->group.len == 0 && tt_str_eq_c(target->resource->plural, "pods");
    return is_pod ? add_named(search, target->name, err) : add_owned(search, target, err);
}

int ctl_log_sources_find(struct ctl_session *session, const struct ctl_log_request *request,
                         struct ctl_log_sources *ret, struct tt_err *err)
{
    struct search search = {session, request, ret};
    TT_ASSERT((request->word != NULL) != (request->labels != NULL));
    ret->items = NULL;
    ret->count = 0;
    int r = request->word != NULL ? add_argument(&search, request->word, err)
                                  : add_selected(&search, tt_str_c(request->labels), NULL, err);
    if (r != TT_OK) {
        ctl_log_sources_fini(ret);
    }
    return r;
}

void ctl_log_sources_fini(struct ctl_log_sources *sources)
{
    for (size_t i = 0; i < sources->count; i++) {
        tt_free(sources->items[i].path);
        tt_free(sources->items[i].prefix);
        tt_free(sources->items[i].label);
    }
    tt_free(sources->items);
    sources->items = NULL;
    sources->count = 0;
}
