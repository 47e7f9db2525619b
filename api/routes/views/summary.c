/* Serves GET /tutti/v1/summary and GET /tutti/v1/drift (model/view/summary.h and drift.h). Any
 * authenticated caller may request them, and sees only what their permissions allow. */
#include "model/view/summary.h"

#include "api/routes/views/features.h"
#include "api/routes/views/view.h"
#include "model/view/drift.h"

enum { SUMMARY_WORK_MAX = 24 << 20, NAME_SIZE_MAX = 253 };
#define NAMESPACES "o/core/namespaces//"

static int read_name(struct api_view_context *view, const char *parameter, struct tt_str *ret_name,
                     struct tt_err *err)
{
    *ret_name = api_view_parameter(view, parameter);
    return ret_name->len > NAME_SIZE_MAX || tt_str_find(*ret_name, '/') >= 0
               ? TT_FAIL(err, TT_EBADREQUEST, "%s is not a valid name", parameter)
               : TT_OK;
}

static bool may_list(struct api_view_context *view, const char *group, const char *resource,
                     struct tt_str ns)
{
    const struct tt_auth_request request = {
        .verb = TT_VERB_LIST, .group = tt_str_c(group), .resource = tt_str_c(resource), .ns = ns};
    return api_view_authorize(view, &request, NULL) == TT_OK;
}

/* Reports whether the caller may list one of the kinds that people work with in `ns`. */
static bool may_use(struct api_view_context *view, struct tt_str ns)
{
    static const char *const kinds[][2] = {
        {"", "pods"},
        {"", "configmaps"},
        {"apps", "deployments"},
        {"infra.tutti.dev", "stacks"},
        {"workflow.tutti.dev", "approvals"},
        {"workflow.tutti.dev", "executions"},
        {"cost.tutti.dev", "schedules"},
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (may_list(view, kinds[i][0], kinds[i][1], ns)) {
            return true;
        }
    }
    return false;
}

/* Finds the caller's namespaces. A user without the permission to list Namespaces learns only the
 * names of those in which they have been granted access. */
static int find_namespaces(struct api_view_context *view, struct tt_summary_query *query,
                           struct tt_err *err)
{
    const struct tt_str from = TT_STR(NAMESPACES), to = TT_STR(NAMESPACES "~");
    size_t count_max = tt_version_count_range(view->version, from, to);
    struct tt_str *names = tt_arena_alloc(view->arena, (count_max + 1) * sizeof *names);
    bool sees_all = may_list(view, "", "namespaces", TT_STR(""));
    TT_AUTO(tt_scan) scan = NULL;
    if (names == NULL) {
        return api_no_memory(err);
    }
    query->namespaces = names;
    api_view_depend(view, from);
    int r = tt_scan_new(view->version, from, to, 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_str name = tt_str_skip(item->key, from.len); /* lives as long as the version */
        if (sees_all || may_use(view, name)) {
            names[query->namespace_count++] = name;
        }
    }
    return r;
}

static bool may_decide(void *ctx, yyjson_val *approval)
{
    struct api_view_context *view = ctx;
    const struct tt_subject *subject = &view->rq->subject;
    const struct tt_auth_request request = {.verb = TT_VERB_PATCH,
                                            .group = TT_STR("workflow.tutti.dev"),
                                            .resource = TT_STR("approvals"),
                                            .subresource = TT_STR("status"),
                                            .ns = tt_json_get_str(approval, "metadata.namespace"),
                                            .name = tt_json_get_str(approval, "metadata.name")};
    yyjson_val *assignees = tt_json_get(approval, "spec.assignees"), *assignee;
    bool is_assignee = yyjson_arr_size(assignees) == 0;
    size_t i, n;
    yyjson_arr_foreach(assignees, i, n, assignee)
    {
        struct tt_str name = tt_json_str_of(assignee);
        is_assignee =
            is_assignee || tt_str_eq(name, subject->user) || tt_subject_in_group(subject, name);
    }
    return is_assignee && api_view_authorize(view, &request, NULL) == TT_OK;
}

static int render_summary(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    struct tt_summary_query query = {.may_decide = may_decide, .ctx = view};
    view->work_max = SUMMARY_WORK_MAX;
    int r = read_name(view, "namespace", &query.ns, err);
    if (r != TT_OK) {
        return r;
    }
    r = find_namespaces(view, &query, err);
    if (r == TT_OK) {
        tt_summary_write(&view->reader, &query, out);
    }
    return r;
}

static int render_drift(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    struct tt_str ns, stack;
    int r = read_name(view, "namespace", &ns, err);
    if (r != TT_OK) {
        return r;
    }
    r = read_name(view, "stack", &stack, err);
    if (r != TT_OK) {
        return r;
    }
    return stack.len > 0 && ns.len == 0
               ? TT_FAIL(err, TT_EBADREQUEST, "stack requires the parameter namespace")
               : tt_view_drift_write(&view->reader, view->arena, ns, stack, out, err);
}

static int handle_summary(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_summary, err);
}

static int handle_drift(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_drift, err);
}

static const struct api_route routes[] = {
    {"/tutti/v1/summary", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_summary},
    {"/tutti/v1/drift", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_drift},
};
const struct api_feature api_summary_feature = {.name = "summary and drift", API_ROUTES(routes)};
