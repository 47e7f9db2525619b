/* Each round requests the cluster status, which contains the responder's time, from one member
 * after the other. The responder read its clock between the request and the response, so only a
 * time outside that interval counts as skew: latency never causes a false report. The results
 * replace those of the previous round, which drops removed and unreachable members. */
#include "server/clock_skew.h"

#include <inttypes.h>

#include "api/client/api_client.h"
#include "base/cell.h"
#include "base/clock.h"
#include "base/host_port.h"
#include "base/log.h"
#include "lib/json/json.h"

enum {
    ROUND_MS = 15000,
    REQUEST_TIMEOUT_MS = 3000,
    SKEW_MAX_MS = 2000, /* same as the TuttiClockSkew alert */
    REMIND_MS = 600000,
    ARENA_MAX = 1 << 20,
};

struct measurements {
    uint32_t count;
    char peers[TT_MEMBERS_MAX][TT_NAME_SIZE];
    int64_t skew_ms[TT_MEMBERS_MAX]; /* positive: the peer's clock is ahead */
};

struct server_skew {
    struct tt_cluster *cluster;
    struct tt_tls_context *tls;
    struct tt_loop *loop;
    struct tt_cell *published;       /* owned; the measurements of the last complete round */
    struct measurements round;       /* of the running round */
    struct tt_cluster_status status; /* the members of the running round */
    uint32_t next;                   /* index of the next member to measure */
    bool is_running;                 /* a round is in progress */
    struct tt_api_client *client;    /* owned; NULL between measurements */
    struct tt_api_call call;
    bool is_calling;
    uint64_t sent_ms;   /* Unix time of the request */
    uint64_t due_ms;    /* monotonic; start of the next round */
    uint64_t remind_ms; /* monotonic; time of the next warning; 0 while the clocks agree */
};

static void responded(struct tt_api_call *call, const struct tt_err *err)
{
    struct server_skew *skew = call->ctx;
    int64_t received_ms = (int64_t)tt_clock_wall_ms(tt_clock_real());
    int64_t sent_ms = (int64_t)skew->sent_ms;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, ARENA_MAX);
    const char *name = skew->status.members[skew->next - 1].name;
    yyjson_doc *doc = NULL;
    uint64_t time_ms = 0;
    skew->is_calling = false;
    if (err != NULL || tt_json_read(arena, call->response, &doc, NULL) != TT_OK ||
        !tt_str_eq_c(tt_json_get_str(yyjson_doc_get_root(doc), "self"), name) ||
        !tt_time_parse(tt_json_get_str(yyjson_doc_get_root(doc), "time"), &time_ms)) {
        return;
    }
    int64_t peer_ms = (int64_t)time_ms;
    struct measurements *round = &skew->round;
    memcpy(round->peers[round->count], name, TT_NAME_SIZE);
    round->skew_ms[round->count++] = peer_ms > received_ms ? peer_ms - received_ms
                                     : peer_ms < sent_ms   ? peer_ms - sent_ms
                                                           : 0;
}

static void measure(struct server_skew *skew, const struct tt_member *member)
{
    struct tt_kubeconfig servers = {.endpoint_count = 1};
    struct tt_endpoint *endpoint = &servers.endpoint[0];
    const struct tt_api_client_config config = {.loop = skew->loop,
                                                .kubeconfig = &servers,
                                                .tls = skew->tls,
                                                .user_agent = "tuttid-clock",
                                                .timeout_ms = REQUEST_TIMEOUT_MS};
    if (member->id == skew->status.self_id ||
        tt_host_port(member->api_address, endpoint->host, sizeof endpoint->host, &endpoint->port,
                     NULL) != TT_OK ||
        tt_api_client_new(&config, &skew->client, NULL) != TT_OK) {
        return;
    }
    skew->call = (struct tt_api_call){
        .method = "GET", .path = TT_STR("/tutti/v1/cluster"), .done = responded, .ctx = skew};
    skew->sent_ms = tt_clock_wall_ms(tt_clock_real());
    skew->is_calling = tt_api_call_start(skew->client, &skew->call, NULL) == TT_OK;
}

static void finish_round(struct server_skew *skew, uint64_t now_ms)
{
    const struct measurements *round = &skew->round;
    bool has_skew = false;
    tt_cell_write(skew->published, round);
    for (uint32_t i = 0; i < round->count; i++) {
        bool is_skewed = imaxabs(round->skew_ms[i]) > SKEW_MAX_MS;
        has_skew = has_skew || is_skewed;
        if (is_skewed && now_ms >= skew->remind_ms) {
            TT_LOG(TT_LOG_WARN, "server",
                   "clock skew between this server and a peer; check the time synchronization of "
                   "both hosts",
                   TT_F_C("peer", round->peers[i]), TT_F_I64("peer_ahead_ms", round->skew_ms[i]));
        }
    }
    if (!has_skew) {
        skew->remind_ms = 0;
    } else if (now_ms >= skew->remind_ms) {
        skew->remind_ms = now_ms + REMIND_MS;
    }
    skew->is_running = false;
    skew->due_ms = now_ms + ROUND_MS;
}

void server_skew_stop(struct server_skew *skew)
{
    if (skew->client != NULL) {
        tt_api_client_close(TT_TAKE(skew->client), NULL, NULL);
    }
}

void server_skew_tick(struct server_skew *skew)
{
    uint64_t now_ms = tt_loop_now_ms(skew->loop);
    if (skew->is_calling || now_ms < skew->due_ms) {
        return;
    }
    server_skew_stop(skew);
    if (!skew->is_running) {
        skew->cluster->status(skew->cluster, &skew->status);
        skew->round.count = 0;
        skew->next = 0;
        skew->is_running = true;
    }
    while (skew->client == NULL && skew->next < skew->status.member_count) {
        measure(skew, &skew->status.members[skew->next++]);
    }
    if (skew->client == NULL) {
        finish_round(skew, now_ms);
    }
}

void server_skew_write_metrics(struct server_skew *skew, struct tt_buf *buf)
{
    struct measurements last;
    tt_cell_read(skew->published, &last);
    tt_buf_c(buf, "# HELP tutti_clock_skew_seconds How far a peer's clock is ahead of this one.\n"
                  "# TYPE tutti_clock_skew_seconds gauge\n");
    for (uint32_t i = 0; i < last.count; i++) {
        tt_buf_printf(buf, "tutti_clock_skew_seconds{peer=\"%s\"} %.3f\n", last.peers[i],
                      (double)last.skew_ms[i] / 1000);
    }
}

struct server_skew *server_skew_new(struct tt_cluster *cluster, struct tt_tls_context *tls,
                                    struct tt_loop *loop)
{
    struct server_skew *skew = TT_NEW(struct server_skew);
    skew->cluster = cluster;
    skew->tls = tls;
    skew->loop = loop;
    skew->published = tt_cell_new(sizeof(struct measurements));
    skew->due_ms = tt_clock_ms(tt_clock_real()) + REQUEST_TIMEOUT_MS; /* the peers are starting */
    return skew;
}

void server_skew_free(struct server_skew *skew)
{
    if (skew != NULL) {
        tt_cell_free(skew->published);
        tt_free(skew);
    }
}
