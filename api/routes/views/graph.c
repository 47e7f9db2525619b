/* GET .../NAME/graph: serves the graph view of an object of any kind. */
#include "model/view/graph/graph.h"

#include "api/routes/views/features.h"
#include "api/routes/views/view.h"

static int render_graph(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    const struct tt_view_graph_source source = {&view->reader, view->arena, view->version};
    yyjson_val *root = NULL;
    int r = api_view_object(view, &root, err);
    return r == TT_OK ? tt_view_graph_write(&source, root, out, err) : r;
}

static int handle_graph(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_graph, err);
}

static const struct api_operation operations[] = {{TT_VERB_GET, "graph", NULL, handle_graph}};

const struct api_feature api_graph_feature = {.name = "graph", API_OPERATIONS(operations)};
