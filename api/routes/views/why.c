/* Serves GET RESOURCE/NAME/why for every kind (model/view/why/why.h). */
#include "model/view/why/why.h"

#include "api/routes/views/features.h"
#include "api/routes/views/view.h"
#include "store/pause.h"

static int render_why(struct api_view_context *view, struct tt_buf *out, struct tt_err *err)
{
    return tt_why_write(&view->reader, &view->id, tt_version_is_paused(view->version), out, err);
}

static int handle_why(struct api_request *rq, struct tt_err *err)
{
    return api_view_serve(rq, render_why, err);
}

static const struct api_operation operations[] = {{TT_VERB_GET, "why", NULL, handle_why}};
const struct api_feature api_why_feature = {.name = "why", API_OPERATIONS(operations)};
