/* Serves GET /tutti/v1/audit/verify: verifies this server's copy of the audit log. ?expect= takes
 * the `checkpoint` of an earlier response. The response also lists the members, so that a client
 * can verify every copy.
 *
 * Failure: a damaged log is a 200 with `problems`. */
#include "api/routes/audit/job.h"
#include "base/json.h"
#include "lib/http/uri.h"

struct verification {
    struct audit_job job;
    struct tt_audit_head expected[TT_AUDIT_CHAIN_COUNT];
    struct tt_audit_report report;
};

static int verify(struct audit_job *job, struct tt_audit_log *log, struct tt_err *err)
{
    struct verification *self = (struct verification *)job;
    return tt_audit_verify(log, self->expected, &self->report, err);
}

static void write_chains(struct tt_json_writer *w, const struct tt_audit_report *report)
{
    TT_AUTO_BUF struct tt_buf checkpoint;
    tt_buf_init(&checkpoint, 512);
    tt_json_array(w, "chains");
    for (size_t i = 0; i < TT_AUDIT_CHAIN_COUNT; i++) {
        const struct tt_audit_chain_report *chain = &report->chains[i];
        char hex[2 * TT_AUDIT_HASH_SIZE + 1];
        struct tt_str hash = tt_str(hex, tt_hex_encode(chain->head.hash, TT_AUDIT_HASH_SIZE, hex));
        tt_json_object(w, NULL);
        tt_json_c(w, "name", tt_audit_chain_name((enum tt_audit_chain)i));
        tt_json_u64(w, "first", chain->first);
        tt_json_u64(w, "count", chain->head.count);
        tt_json_u64(w, "verified", chain->verified_count);
        tt_json_str(w, "hash", hash);
        tt_json_object_end(w);
        tt_buf_printf(&checkpoint, "%s%llu:%.*s", i > 0 ? "," : "",
                      (unsigned long long)chain->head.count,
                      chain->head.count > 0 ? (int)hash.len : 0, hash.ptr);
    }
    tt_json_array_end(w);
    tt_json_str(w, "checkpoint", tt_buf_view(&checkpoint));
}

static void write_members(struct tt_json_writer *w, struct tt_cluster *cluster)
{
    struct tt_cluster_status status;
    const char *own_name = "";
    cluster->status(cluster, &status);
    tt_json_array(w, "otherServers");
    for (uint32_t i = 0; i < status.member_count; i++) {
        const struct tt_member *member = &status.members[i];
        if (member->id == status.self_id) {
            own_name = member->name;
        } else if (member->role != TT_ROLE_SPARE) { /* a spare has no data */
            tt_json_object(w, NULL);
            tt_json_c(w, "name", member->name);
            tt_json_c(w, "address", member->api_address);
            tt_json_object_end(w);
        }
    }
    tt_json_array_end(w);
    tt_json_c(w, "server", own_name);
}

static int respond(struct audit_job *job, struct api_request *rq, struct tt_err *err)
{
    (void)err;
    const struct tt_audit_report *report = &((struct verification *)job)->report;
    struct tt_buf *out = &rq->worker->text;
    struct tt_json_writer w;
    tt_buf_reset(out);
    tt_json_begin(&w, out);
    tt_json_object(&w, NULL);
    write_members(&w, rq->worker->api->config.cluster);
    tt_json_bool(&w, "intact", report->problem_count == 0);
    tt_json_u64(&w, "problemCount", report->problem_count);
    tt_json_array(&w, "problems");
    for (size_t i = 0; i < report->problem_count && i < TT_AUDIT_PROBLEMS_MAX; i++) {
        tt_json_c(&w, NULL, report->problems[i]);
    }
    tt_json_array_end(&w);
    write_chains(&w, report);
    tt_json_object_end(&w);
    api_respond_json(rq, 200, tt_buf_view(out));
    return TT_OK;
}

int audit_verify_from(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)version;
    struct tt_audit_head expected[TT_AUDIT_CHAIN_COUNT] = {{0}};
    struct tt_query query;
    int r = audit_authorize(rq, TT_STR(""), err);
    if (r == TT_OK) {
        r = tt_query_parse(rq->http->query, rq->arena, &query, err);
    }
    if (r != TT_OK) {
        return r;
    }
    const struct tt_str *checkpoint = tt_query_get(&query, "expect");
    if (checkpoint != NULL && !tt_audit_checkpoint_parse(*checkpoint, expected)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "expect must be the checkpoint that an earlier verification printed");
    }
    struct verification *self = TT_NEW(struct verification);
    memcpy(self->expected, expected, sizeof expected);
    self->job.work = verify;
    self->job.respond = respond;
    return audit_job_start(rq, &self->job, err);
}
