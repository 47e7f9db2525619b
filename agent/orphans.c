/* Each list of pods is followed by a request for the cluster's pause, which is repeated until the
 * servers report none. While the cluster is paused, a Node condition names the kept pods. */
#include "agent/orphans.h"

#include "agent/request.h"
#include "base/log.h"

enum { NAMES_SIZE_MAX = 8 << 10 };

static bool is_listed(void *ctx, const struct pod *pod)
{
    struct tt_informer_object object;
    return tt_informer_get(ctx, tt_str_c(pod->namespace), tt_str_c(pod->name), &object) &&
           tt_str_eq_c(object.uid, pod->uid);
}

static void log_failure(const struct tt_err *err)
{
    TT_LOG(TT_LOG_WARN, "agent", "failed to check whether the cluster is paused; will retry",
           TT_F_ERR(err));
}

static void on_response(void *ctx, int status, struct tt_str response, const struct tt_err *err)
{
    struct orphans *orphans = ctx;
    orphans->is_requesting = false;
    if (!orphans->is_pending || orphans->is_outdated) {
        return;
    }
    if (err != NULL && status != 404) { /* a release without the route has no pause */
        log_failure(err);
        return;
    }
    TT_AUTO_BUF struct tt_buf names;
    tt_buf_init(&names, NAMES_SIZE_MAX);
    if (err == NULL && !tt_str_eq_c(tt_str_trim(response), "{}")) {
        sync_write_orphans(orphans->sync, &names);
    } else {
        orphans->is_pending = false;
        sync_pods_complete(orphans->sync);
    }
    node_set_orphans(orphans->node, tt_buf_view(&names));
}

void orphans_tick(struct orphans *orphans)
{
    const struct request request = {.method = "GET",
                                    .path = TT_STR("/tutti/v1/cluster/pause"),
                                    .done = on_response,
                                    .ctx = orphans};
    struct tt_err err;
    if (!orphans->is_pending || orphans->is_requesting) {
        return;
    }
    tt_err_init(&err);
    orphans->is_outdated = false;
    orphans->is_requesting = request_send(orphans->client, &request, &err) == TT_OK;
    if (!orphans->is_requesting) {
        log_failure(&err);
    }
}

void orphans_listed(struct orphans *orphans, struct tt_informer *pods)
{
    sync_pods_listed(orphans->sync, is_listed, pods);
    orphans->is_pending = true;
    orphans->is_outdated = true;
    orphans_tick(orphans);
}

void orphans_stop(struct orphans *orphans)
{
    orphans->is_pending = false;
}
