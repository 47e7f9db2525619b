/* GET /tutti/v1/events/graph and /tutti/v1/events/trace: serves the views of a namespace's events,
 * from the objects and events that the caller may read. */
#include "api/routes/views/features.h"
#include "api/routes/views/view.h"
#include "model/events/inspect.h"

static int authorize(void *ctx, const struct tt_topic *stream, struct tt_err *err)
{
    bool is_topic = tt_str_eq_c(stream->ref.resource, "topics");
    const struct tt_auth_request request = {.verb = TT_VERB_GET,
                                            .group = stream->ref.group,
                                            .resource = stream->ref.resource,
                                            .subresource =
                                                tt_str_c(is_topic ? "events" : "deadletters"),
                                            .ns = stream->ref.ns,
                                            .name = stream->ref.name};
    return api_view_authorize(ctx, &request, err);
}

static struct tt_event_inspection inspection_of(struct api_view_context *view)
{
    struct tt_str ns = api_view_parameter(view, "namespace");
    return (struct tt_event_inspection){&view->reader, view->arena,
                                        view->version, ns.len > 0 ? ns : TT_STR("default"),
                                        authorize,     view};
}

static int render_graph(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    const struct tt_event_inspection in = inspection_of(view);
    return tt_event_graph_write(&in, out, err);
}

static int render_trace(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    const struct tt_event_inspection in = inspection_of(view);
    struct tt_str id = api_view_parameter(view, "id");
    if (id.len == 0 || id.len > TT_EVENT_ATTRIBUTES_SIZE_MAX || !tt_utf8_valid(id)) {
        return TT_FAIL(err, TT_EBADREQUEST, "id: must be the ID of an event");
    }
    return tt_event_trace_write(&in, id, api_view_parameter(view, "topic"), out, err);
}

static int handle_graph(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_graph, err);
}

static int handle_trace(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_trace, err);
}

static const struct api_route routes[] = {
    {"/tutti/v1/events/graph", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_graph},
    {"/tutti/v1/events/trace", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_trace},
};
const struct api_feature api_event_views_feature = {.name = "event-views", API_ROUTES(routes)};
