/* Handles GET of one object: a single lookup in a version that satisfies the client's
 * resourceVersion. */
#include "api/routes/features.h"
#include "api/routes/schedule.h"
#include "api/serve/worker.h"

static int get_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(version, rq->key);
    if (!item) {
        return api_not_found(rq, rq->path.name, err);
    }
    api_schedule_warn_stopped(rq, item);
    int r = api_respond_item(rq, item, err);
    return r == TT_EPENDING ? api_reviews_send(rq, get_from, err) : r;
}

static int handle_get(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_read_version(rq, get_from);
    return TT_OK;
}

static const struct api_operation operations[] = {
    {TT_VERB_GET, NULL, NULL, handle_get},
    {TT_VERB_GET, "status", NULL, handle_get},
    {TT_VERB_GET, "ephemeralcontainers", NULL, handle_get},
    {TT_VERB_GET, "resize", NULL, handle_get},
    {TT_VERB_GET, "approval", NULL, handle_get},
};
const struct api_feature api_get_feature = {.name = "get", API_OPERATIONS(operations)};
