/* Serves the caller's inbox: the pending Approvals of every namespace in which the caller may list
 * them. An approver who is confined to namespaces therefore does not have to name them. */
#include "api/routes/views/features.h"
#include "api/routes/views/view.h"
#include "api/serve/worker.h"
#include "model/view/workflow/inbox.h"

#define GROUP "workflow.tutti.dev"

enum { NAMESPACE_WORK_MAX = 8 << 20, NAMESPACE_TIME_MAX_MS = 250 };

struct listing {
    struct api_view_context *view;
    struct tt_inbox inbox;
};

/* Reports whether the caller is an assignee and has the permission to decide. */
static bool may_decide(struct api_view_context *view, yyjson_val *approval)
{
    const struct tt_subject *subject = &view->rq->subject;
    const struct tt_auth_request request = {.verb = TT_VERB_PATCH,
                                            .group = TT_STR(GROUP),
                                            .resource = TT_STR("approvals"),
                                            .subresource = TT_STR("status"),
                                            .ns = tt_json_get_str(approval, "metadata.namespace"),
                                            .name = tt_json_get_str(approval, "metadata.name")};
    yyjson_val *assignees = tt_json_get(approval, "spec.assignees"), *one;
    bool is_assignee = yyjson_arr_size(assignees) == 0;
    size_t i, count;
    yyjson_arr_foreach(assignees, i, count, one)
    {
        struct tt_str name = tt_json_str_of(one);
        is_assignee =
            is_assignee || tt_str_eq(name, subject->user) || tt_subject_in_group(subject, name);
    }
    return is_assignee && api_view_authorize(view, &request, NULL) == TT_OK;
}

static int add_approval(void *ctx, yyjson_val *approval, struct tt_err *err)
{
    struct listing *listing = ctx;
    return tt_inbox_add(&listing->inbox, approval, may_decide(listing->view, approval), err);
}

/* Adds the Approvals of `ns` within a limit of its own, so that a tenant cannot hide the others. */
static int add_namespace(struct listing *listing, struct tt_str ns, struct tt_err *err)
{
    const struct tt_view_reader *reader = &listing->view->reader;
    const struct tt_view_list list = {
        .api_version = TT_STR(GROUP "/v1"), .plural = TT_STR("approvals"), .ns = ns};
    uint64_t count = 0;
    /* Counting is authorized even beyond the limits, so `incomplete` names no foreign namespace. */
    int r = reader->count(reader->ctx, &list, &count, err);
    if (r == TT_OK) {
        api_view_limit(listing->view, NAMESPACE_WORK_MAX, NAMESPACE_TIME_MAX_MS);
        r = reader->each(reader->ctx, &list, add_approval, listing, err);
    }
    if (r == TT_ETOOLARGE && listing->inbox.partial_ns.len == 0) {
        listing->inbox.partial_ns = ns;
    }
    if (r == TT_EFORBIDDEN || r == TT_ETOOLARGE) {
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

static int render_inbox(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    const struct tt_object_ref all = {TT_STR(GROUP), TT_STR("approvals"), TT_STR(""), TT_STR("")};
    struct listing *listing = tt_arena_alloc(view->arena, sizeof *listing);
    struct tt_str ns = TT_STR("");
    TT_AUTO(tt_scan) scan = NULL;
    TT_AUTO_BUF struct tt_buf from;
    TT_AUTO_BUF struct tt_buf to;
    tt_buf_init(&from, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_init(&to, TT_OBJECT_KEY_SIZE_MAX);
    if (listing == NULL) {
        return api_no_memory(err);
    }
    memset(listing, 0, sizeof *listing);
    listing->view = view;
    listing->inbox.arena = view->arena;
    int r = tt_key_list_prefix(&from, &all, err);
    if (r != TT_OK) {
        return r;
    }
    tt_key_prefix_end(tt_buf_view(&from), &to);
    api_view_depend(view, tt_buf_view(&from));
    r = tt_scan_new(view->version, tt_buf_view(&from), tt_buf_view(&to), 0, &scan, err);
    for (const struct tt_item *item; r == TT_OK && (item = tt_scan_next(scan)) != NULL;) {
        struct tt_object_ref ref;
        if (tt_key_parse(item->key, &ref) && !tt_str_eq(ref.ns, ns)) {
            ns = ref.ns;
            r = add_namespace(listing, ns, err);
        }
    }
    tt_inbox_write(&listing->inbox, out);
    return r;
}

static int handle_inbox(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_inbox, err);
}

static const struct api_route routes[] = {
    {"/tutti/v1/approvals", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_inbox},
};
const struct api_feature api_approvals_feature = {.name = "approvals", API_ROUTES(routes)};
