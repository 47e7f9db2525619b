/* After WAIT_MS_MIN without a leader, the members are requested on the pool and passed to the
 * replica, which then accepts their messages. Nothing changes if no server responds, if the
 * response is from another cluster, or if it lists this server under another ID because the server
 * was removed and added again. */
#include "server/introduce.h"

#include "base/intmath.h"
#include "base/log.h"

enum {
    WAIT_MS_MIN = 3000,
    WAIT_MS_MAX = 60000,
    REQUEST_TIMEOUT_MS = 2000 /* shutdown waits for the request */
};

static void run(struct tt_work *work)
{
    struct server_introduction *introduction =
        TT_CONTAINER_OF(work, struct server_introduction, work);
    struct tt_err err;
    tt_err_init(&err);
    introduction->response.member_count = 0;
    if (join_fetch(introduction->options, REQUEST_TIMEOUT_MS, &introduction->response, &err) !=
        TT_OK) {
        introduction->response.member_count = 0;
        TT_LOG(TT_LOG_INFO, "server",
               "no leader, and cannot fetch the members from the --join addresses", TT_F_ERR(&err));
    }
}

static void done(struct tt_work *work)
{
    struct server_introduction *introduction =
        TT_CONTAINER_OF(work, struct server_introduction, work);
    const struct join_response *response = &introduction->response;
    struct tt_cluster *cluster = tt_replica_cluster(introduction->replica);
    struct tt_cluster_status status;
    introduction->is_running = false;
    cluster->status(cluster, &status);
    if (response->member_count > 0 && response->member_id == status.self_id &&
        strcmp(response->cluster_id, status.cluster_id) == 0) {
        tt_replica_introduce(introduction->replica, response->config_index, response->members,
                             response->member_count);
    }
}

void server_introduction_init(struct server_introduction *introduction,
                              const struct server_options *options, struct tt_pool *pool,
                              struct tt_replica *replica, struct tt_mailbox *reply)
{
    *introduction =
        (struct server_introduction){.options = options, .pool = pool, .replica = replica};
    introduction->work = (struct tt_work){.work = run, .done = done, .reply = reply};
}

void server_introduction_tick(struct server_introduction *introduction,
                              const struct tt_cluster_status *status, uint64_t now_ms)
{
    if (status->leader_id != 0 || status->state == TT_STATE_REMOVED ||
        introduction->options->join == NULL) {
        introduction->due_ms = 0;
        return;
    }
    if (introduction->due_ms == 0) {
        introduction->wait_ms = WAIT_MS_MIN;
        introduction->due_ms = now_ms + WAIT_MS_MIN;
    }
    if (introduction->is_running || now_ms < introduction->due_ms) {
        return;
    }
    introduction->due_ms = now_ms + introduction->wait_ms;
    introduction->wait_ms = tt_u64_min(2 * introduction->wait_ms, WAIT_MS_MAX);
    introduction->is_running = tt_pool_submit(introduction->pool, &introduction->work) == TT_OK;
}
