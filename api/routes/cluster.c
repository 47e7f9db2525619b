/* Serves /tutti/v1/cluster: status, membership changes and backup.
 *
 * Happy path: the status is a copy provided by the cluster. A change is one operation, whose
 * response is sent once it is committed. A backup streams a snapshot of a linearizable version in
 * chunks, at the client's pace. Failure: a change reports its own error. A failed backup is
 * aborted, which the reader detects by the missing end marker. */
#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "base/metrics.h"
#include "store/pause.h"

enum {
    CHANGE_WAIT_MS = 30000,
    CHANGE_WAIT_MS_MAX = 300000,
    BACKUP_CHUNK_SIZE = 128 << 10,
    BACKUP_BUF_MAX = 4 << 20,
};

static const char *role_name(enum tt_member_role role)
{
    switch (role) {
    case TT_ROLE_VOTER:
        return "voter";
    case TT_ROLE_STANDBY:
        return "standby";
    case TT_ROLE_SPARE:
        return "spare";
    default:
        return "unknown";
    }
}

static const char *name_of(const struct tt_cluster_status *status, uint64_t id)
{
    for (uint32_t i = 0; i < status->member_count; i++) {
        if (id != 0 && status->members[i].id == id) {
            return status->members[i].name;
        }
    }
    return "";
}

static const char *member_state(const struct tt_cluster_status *status,
                                const struct tt_member *member)
{
    if (member->id == status->self_id) {
        return tt_server_state_name(status->state);
    }
    if (member->id == status->leader_id) {
        return "leader";
    }
    return member->reachable ? "follower" : "unreachable";
}

static void write_member(struct tt_json_writer *w, const struct tt_cluster_status *status,
                         const struct tt_member *member)
{
    tt_json_object(w, NULL);
    tt_json_c(w, "name", member->name);
    tt_json_u64(w, "id", member->id);
    tt_json_c(w, "role", role_name(member->role));
    tt_json_c(w, "state", member_state(status, member));
    tt_json_bool(w, "reachable", member->reachable || member->id == status->self_id);
    tt_json_u64(w, "lastIndex",
                member->id == status->self_id ? status->last_index : member->last_index);
    tt_json_bool(w, "diskShort", member->disk_short);
    if (member->feature_level > 0) {
        tt_json_u64(w, "featureLevel", member->feature_level);
    }
    tt_json_c(w, "peerAddress", member->peer_address);
    tt_json_c(w, "apiAddress", member->api_address);
    tt_json_object_end(w);
}

static void write_status(struct tt_buf *buf, const struct tt_cluster_status *status,
                         uint64_t wall_ms, bool is_paused)
{
    char time[TT_TIME_TEXT_SIZE];
    char hash[24];
    uint8_t bytes[8];
    for (unsigned i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(status->state_hash >> (56 - 8 * i));
    }
    (void)tt_hex_encode(bytes, sizeof bytes, hash); /* fixed size */
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "clusterId", status->cluster_id);
    tt_json_c(&w, "leader", name_of(status, status->leader_id));
    tt_json_u64(&w, "leaderId", status->leader_id);
    tt_json_c(&w, "self", name_of(status, status->self_id));
    tt_json_u64(&w, "selfId", status->self_id);
    tt_json_c(&w, "state", tt_server_state_name(status->state));
    tt_json_u64(&w, "term", status->term);
    tt_json_u64(&w, "commitIndex", status->commit_index);
    tt_json_u64(&w, "appliedIndex", status->applied_index);
    tt_json_u64(&w, "lastIndex", status->last_index);
    tt_json_u64(&w, "configIndex", status->config_index);
    if (status->removed_index != 0) {
        tt_json_u64(&w, "removedIndex", status->removed_index);
    }
    tt_json_u64(&w, "revision", status->revision);
    tt_json_c(&w, "stateHash", hash);
    tt_json_u64(&w, "featureLevel", status->feature_level);
    tt_json_u64(&w, "diskFreeBytes", status->disk_free);
    tt_json_str(&w, "time", tt_str(time, tt_time_format_ms(wall_ms, time)));
    if (is_paused) {
        tt_json_bool(&w, "paused", true);
    }
    tt_json_array(&w, "members");
    for (uint32_t i = 0; i < status->member_count && i < TT_MEMBERS_MAX; i++) {
        write_member(&w, status, &status->members[i]);
    }
    tt_json_array_end(&w);
    tt_json_object_end(&w);
}

/* Returns a copy of the cluster's status in the request's arena, or NULL if that is full. An
 * outdated status names no leader, so that clients ask another server. */
static const struct tt_cluster_status *read_status(struct api_request *rq)
{
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    struct tt_cluster_status *status = tt_arena_alloc(rq->arena, sizeof *status);
    if (status == NULL) {
        return NULL;
    }
    cluster->status(cluster, status);
    if (tt_metric_age_ms(status->updated_ms, api_now_ms(rq->worker)) >= TT_STALL_MS) {
        status->state = TT_STATE_STALLED;
        status->leader_id = 0;
    }
    return status;
}

static int handle_status(struct api_request *rq, struct tt_err *err)
{
    const struct tt_cluster_status *status = read_status(rq);
    if (!status) {
        return api_no_memory(err);
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    write_status(buf, status, tt_clock_wall_ms(rq->worker->api->config.clock),
                 tt_version_is_paused(version));
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

/* Responds with the cluster's ID and this server's name. The route is public, so that a member of a
 * replaced cluster learns of the recovery without a valid certificate (docs/adr/0843). */
static int handle_identity(struct api_request *rq, struct tt_err *err)
{
    const struct tt_cluster_status *status = read_status(rq);
    if (!status) {
        return api_no_memory(err);
    }
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    struct tt_json_writer w;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "clusterId", status->cluster_id);
    tt_json_c(&w, "self", name_of(status, status->self_id));
    tt_json_object_end(&w);
    api_respond_json(rq, 200, tt_buf_view(buf));
    return TT_OK;
}

/* ---- changes ---- */

/* A membership change. It is heap-allocated because it outlives a disconnected client, and is freed
 * when it completes. */
struct change {
    struct tt_change_op op;       /* ctx is this struct */
    struct api_request *rq;       /* NULL after the client disconnects */
    struct tt_api_worker *worker; /* done runs on this worker's loop */
};

static void change_cleanup(struct api_request *rq)
{
    struct change *change = rq->op;
    if (change) {
        change->rq = NULL;
    }
}

static void change_free(struct change *change)
{
    tt_bytes_unref(change->op.command);
    tt_free(change);
}

static void change_done(struct tt_change_op *op)
{
    struct change *change = op->ctx;
    struct api_request *rq = change->rq;
    change->worker->ops_in_flight--;
    if (rq) {
        rq->op = NULL;
        if (op->code == TT_OK) {
            api_respond_success(rq, 200, TT_STR(""), TT_STR(""));
        } else {
            struct tt_err err = op->err;
            if (err.code == TT_OK) {
                (void)TT_FAIL(&err, op->code, "the cluster change failed");
            }
            api_fail(rq, &err);
        }
    }
    change_free(change);
}

static bool copy_field(struct tt_str text, char *out, size_t out_size)
{
    if (text.len >= out_size || (text.len > 0 && memchr(text.ptr, '\0', text.len))) {
        return false;
    }
    if (text.len > 0) {
        memcpy(out, text.ptr, text.len);
    }
    out[text.len] = '\0';
    return true;
}

/* Resolves a member given by ID or by name, and fills in the other. */
static int find_member(struct api_request *rq, struct change *change, struct tt_err *err)
{
    struct tt_member *member = &change->op.member;
    if (member->id == 0 && member->name[0] == '\0') {
        return TT_OK;
    }
    struct tt_cluster_status *status = tt_arena_alloc(rq->arena, sizeof *status);
    if (!status) {
        return api_no_memory(err);
    }
    struct tt_cluster *cluster = rq->worker->api->config.cluster;
    cluster->status(cluster, status);
    for (uint32_t i = 0; i < status->member_count; i++) {
        const struct tt_member *known = &status->members[i];
        if (member->id != 0 ? known->id == member->id : strcmp(known->name, member->name) == 0) {
            member->id = known->id;
            memcpy(member->name, known->name, sizeof member->name);
            return TT_OK;
        }
    }
    return member->id != 0
               ? TT_FAIL(err, TT_ENOTFOUND, "no member has ID %llu", (unsigned long long)member->id)
               : TT_FAIL(err, TT_ENOTFOUND, "no member is named %s", member->name);
}

/* Revokes a member's certificates in the log entry that removes it, so that it cannot act as a
 * member afterwards. */
static int add_revocation(struct api_request *rq, struct change *change, struct tt_err *err)
{
    char id[TT_REVOCATION_ID_SIZE];
    tt_revocation_id(TT_IDENTITY_SERVER, change->op.member.name, id);
    return api_revocation_command(rq, id, &change->op.command, err);
}

static int check_new_member(const struct tt_member *member, struct tt_err *err)
{
    if (member->id != 0) { /* the ID encodes when the member was added */
        return TT_FAIL(err, TT_EBADREQUEST,
                       "id must not be set: the cluster assigns it to a new member");
    }
    return member->name[0] != '\0' && member->peer_address[0] != '\0'
               ? TT_OK
               : TT_FAIL(err, TT_EBADREQUEST, "adding a member requires name and peerAddress");
}

static int read_change(struct api_request *rq, struct change *change, struct tt_err *err)
{
    yyjson_mut_val *root = NULL;
    struct tt_str json;
    int r = api_body_json(rq, &json, err);
    if (r == TT_OK && tt_str_trim(json).len > 0) {
        yyjson_mut_doc *doc = NULL;
        r = tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
        root = r == TT_OK ? yyjson_mut_doc_get_root(doc) : NULL;
    }
    if (r) {
        return r;
    }
    struct tt_member *member = &change->op.member;
    int64_t id = tt_json_mut_get_i64(root, "id", 0);
    if (id < 0 ||
        !copy_field(tt_json_mut_get_str(root, "name"), member->name, sizeof member->name) ||
        !copy_field(tt_json_mut_get_str(root, "peerAddress"), member->peer_address,
                    sizeof member->peer_address)) {
        return TT_FAIL(err, TT_EBADREQUEST, "invalid id, name or peerAddress");
    }
    member->id = (uint64_t)id;
    if (change->op.kind == TT_CHANGE_ADD) {
        return check_new_member(member, err);
    }
    r = find_member(rq, change, err);
    bool needs_id = change->op.kind == TT_CHANGE_PROMOTE || change->op.kind == TT_CHANGE_REMOVE;
    if (r == TT_OK && needs_id && member->id == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "specify the member by name or id");
    }
    return r == TT_OK && change->op.kind == TT_CHANGE_REMOVE ? add_revocation(rq, change, err) : r;
}

static int start_change(struct api_request *rq, enum tt_change_kind kind, struct tt_err *err)
{
    struct change *change = TT_NEW(struct change);
    tt_err_init(&change->op.err);
    change->op.kind = kind;
    int r = read_change(rq, change, err);
    if (r) {
        change_free(change);
        return r;
    }
    uint64_t wait_ms = rq->query.timeout_ms > 0 ? rq->query.timeout_ms : CHANGE_WAIT_MS;
    wait_ms = wait_ms < CHANGE_WAIT_MS_MAX ? wait_ms : CHANGE_WAIT_MS_MAX;
    struct tt_api_worker *worker = rq->worker;
    change->rq = rq;
    change->worker = worker;
    change->op.deadline_ms = api_now_ms(worker) + wait_ms;
    change->op.reply = tt_loop_mailbox(worker->loop);
    change->op.done = change_done;
    change->op.ctx = change;
    struct tt_cluster *cluster = worker->api->config.cluster;
    r = cluster->change(cluster, &change->op);
    if (r) {
        change_free(change);
        return TT_FAIL(err, r, "the change could not be submitted");
    }
    worker->ops_in_flight++;
    rq->op = change;
    rq->cleanup = change_cleanup;
    return TT_OK;
}

static int handle_add(struct api_request *rq, struct tt_err *err)
{
    return start_change(rq, TT_CHANGE_ADD, err);
}

static int handle_promote(struct api_request *rq, struct tt_err *err)
{
    return start_change(rq, TT_CHANGE_PROMOTE, err);
}

static int handle_remove(struct api_request *rq, struct tt_err *err)
{
    return start_change(rq, TT_CHANGE_REMOVE, err);
}

static int handle_transfer(struct api_request *rq, struct tt_err *err)
{
    return start_change(rq, TT_CHANGE_TRANSFER, err);
}

static int handle_snapshot(struct api_request *rq, struct tt_err *err)
{
    return start_change(rq, TT_CHANGE_SNAPSHOT, err);
}

/* ---- backup ---- */

struct backup_op {
    /* Owned; NULL after cleanup. Pins the version until the end, because freeing rows would stall
     * the worker. */
    struct tt_snapshot_writer *writer;
    struct tt_buf chunk; /* encoded but not yet accepted by the stream */
    bool ended;          /* chunk is the last one */
};

static void backup_cleanup(struct api_request *rq)
{
    struct backup_op *op = rq->op;
    tt_snapshot_writer_free(op->writer);
    op->writer = NULL;
    tt_buf_fini(&op->chunk);
}

static void backup_pump(struct api_request *rq)
{
    struct backup_op *op = rq->op;
    for (;;) {
        if (op->chunk.len > 0) {
            struct tt_http_part part = {.bytes = tt_buf_view(&op->chunk)};
            int r = tt_http_stream_write(rq->ex, &part, 1);
            if (r == TT_EBUSY) {
                return;
            }
            if (r) {
                api_stream_abort(rq);
                return;
            }
            tt_buf_reset(&op->chunk);
        }
        if (op->ended) {
            api_stream_end(rq);
            return;
        }
        if (tt_snapshot_writer_next(op->writer, BACKUP_CHUNK_SIZE, &op->chunk, &op->ended, NULL) ||
            !tt_buf_ok(&op->chunk)) {
            api_stream_abort(rq);
            return;
        }
    }
}

static void backup_drained(void *ctx, struct tt_http_exchange *ex)
{
    (void)ctx;
    struct api_request *rq = tt_http_user(ex);
    if (tt_sm_state(&rq->sm) == API_STREAMING) {
        backup_pump(rq);
    }
}

static int backup_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct backup_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    memset(op, 0, sizeof *op);
    op->writer = tt_snapshot_writer_new(version);
    tt_buf_init(&op->chunk, BACKUP_BUF_MAX);
    rq->op = op;
    rq->cleanup = backup_cleanup;
    api_stream_begin(rq, "application/octet-stream", backup_drained);
    backup_pump(rq);
    return TT_OK;
}

static int handle_backup(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_barrier(rq, backup_from);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/cluster", TT_HTTP_GET, TT_ACCESS_MEMBERS, handle_status},
    {"/tutti/v1/cluster/identity", TT_HTTP_GET, TT_ACCESS_PUBLIC, handle_identity},
    {"/tutti/v1/cluster/members", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_add},
    {"/tutti/v1/cluster/promote", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_promote},
    {"/tutti/v1/cluster/remove", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_remove},
    {"/tutti/v1/cluster/transfer", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_transfer},
    {"/tutti/v1/cluster/snapshot", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_snapshot},
    {"/tutti/v1/cluster/backup", TT_HTTP_GET, TT_ACCESS_ADMIN, handle_backup},
};
const struct api_feature api_cluster_feature = {.name = "cluster", API_ROUTES(routes)};
