/* Serves /tutti/v1/cluster/raise, which finalizes an upgrade: afterwards the cluster may write data
 * that older releases cannot read.
 *
 * Happy path: every member has reported its supported level to the leader, and the lowest one is
 * committed. Failure: the level is not raised while a member is unreachable, because that member
 * might be unable to read the new data. */
#include "api/routes/finalize_upgrade.h"

#include <inttypes.h>

#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/json.h"

int api_upgrade_level(const struct tt_cluster_status *status, uint32_t *ret_level,
                      struct tt_err *err)
{
    uint32_t level = UINT32_MAX;
    if (status->state != TT_STATE_LEADER) {
        return TT_FAIL(err, TT_ENOTLEADER,
                       "only the leader knows every member's level: send the request to it");
    }
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct tt_member *member = &status->members[i];
        if (!member->reachable || member->feature_level == 0) {
            return TT_FAIL(err, TT_EUNAVAILABLE,
                           "%s is unreachable, so its feature level is unknown: start it, or "
                           "remove it from the cluster",
                           member->name);
        }
        level = member->feature_level < level ? member->feature_level : level;
    }
    if (status->member_count == 0 || level < status->feature_level) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "a member runs a release older than the cluster's feature level");
    }
    *ret_level = level;
    return TT_OK;
}

struct upgrade {
    uint32_t before; /* current level */
    uint32_t after;  /* target level */
};

static void respond(struct api_request *rq, const struct upgrade *upgrade)
{
    struct tt_json_writer w;
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_u64(&w, "before", upgrade->before);
    tt_json_u64(&w, "featureLevel", upgrade->after);
    tt_json_object_end(&w);
    api_respond_json(rq, 200, tt_buf_view(buf));
}

static int on_committed(struct api_request *rq, const struct api_outcome *outcome,
                        struct tt_err *err)
{
    if (outcome->code) {
        return TT_FAIL(err, outcome->code, "the feature level could not be committed");
    }
    respond(rq, rq->op);
    return TT_OK;
}

static int handle_upgrade(struct api_request *rq, struct tt_err *err)
{
    struct tt_cluster_status *status = tt_arena_alloc(rq->arena, sizeof *status);
    struct upgrade *upgrade = tt_arena_alloc(rq->arena, sizeof *upgrade);
    if (!status || !upgrade) {
        return api_no_memory(err);
    }
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    cluster->status(cluster, status);
    upgrade->before = status->feature_level;
    int r = api_upgrade_level(status, &upgrade->after, err);
    if (r == TT_OK && upgrade->after == upgrade->before) {
        respond(rq, upgrade);
    } else if (r == TT_OK) {
        rq->op = upgrade;
        api_propose(rq, tt_command_feature_level(upgrade->after), on_committed);
    }
    return r;
}

static const struct api_route routes[] = {
    {"/tutti/v1/cluster/raise", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_upgrade},
};
const struct api_feature api_upgrade_feature = {.name = "raising the feature level",
                                                API_ROUTES(routes)};
