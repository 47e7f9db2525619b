/* Serves the pause that follows a restore (store/pause.h): its state, the effects that wait for its
 * end, and the request that ends it.
 *
 * Reads are linearizable. Resuming a cluster that is not paused succeeds and changes nothing. */
#include "api/routes/pause.h"

#include "api/routes/features.h"
#include "api/serve/audit/audit.h"
#include "api/serve/worker.h"
#include "base/json.h"
#include "base/share.h"
#include "store/pause.h"
#include "store/txn.h"

enum { EFFECTS_MAX = 2000, ARENA_CHUNK = 16 << 10, ARENA_MAX = 32 << 20 };

static int respond_pause(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    (void)err;
    const struct tt_item *item = tt_version_get(version, TT_STR(TT_PAUSE_KEY));
    api_respond_json(rq, 200, item != NULL ? item->value.bytes : TT_STR("{}"));
    return TT_OK;
}

static int handle_pause(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_barrier(rq, respond_pause);
    return TT_OK;
}

/* Writes a summary of an open effect. Its request is omitted, because it holds users' data. */
static void write_effect(struct tt_json_writer *w, yyjson_val *row)
{
    tt_json_object(w, NULL);
    tt_json_str(w, "controller", tt_json_get_str(row, "controller"));
    tt_json_str(w, "key", tt_json_get_str(row, "key"));
    tt_json_str(w, "class", tt_json_get_str(row, "class"));
    tt_json_object_end(w);
}

/* Returns the namespace of the effect's object, or "" if it is cluster-scoped. */
static struct tt_str namespace_of(yyjson_val *row)
{
    struct tt_str key = tt_json_get_str(row, "key");
    ptrdiff_t slash = tt_str_find(key, '/');
    return slash > 0 ? tt_str_head(key, (size_t)slash) : TT_STR("");
}

int api_pause_write_effects(struct tt_version *version, struct tt_buf *buf, struct tt_err *err)
{
    TT_AUTO(tt_scan) scan = NULL;
    int r = tt_scan_new(version, TT_STR("t/effects/"), TT_STR("t/effects0"), 0, &scan, err);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct tt_share_pool *pool = tt_share_pool_new(EFFECTS_MAX);
    struct tt_share *shares[EFFECTS_MAX];
    struct tt_json_writer w;
    size_t listed = 0, omitted = 0;
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_array(&w, "items");
    for (const struct tt_item *item; (item = tt_scan_next(scan)) != NULL;) {
        yyjson_doc *doc = NULL;
        tt_arena_reset(arena);
        if (tt_json_read(arena, item->value.bytes, &doc, NULL) != TT_OK ||
            !tt_str_eq_c(tt_json_get_str(yyjson_doc_get_root(doc), "state"), "open")) {
            continue;
        }
        struct tt_share *share = tt_share_take(pool, namespace_of(yyjson_doc_get_root(doc)));
        if (share != NULL) {
            shares[listed++] = share;
            write_effect(&w, yyjson_doc_get_root(doc));
        } else {
            omitted++;
        }
    }
    tt_json_array_end(&w);
    tt_json_u64(&w, "remainingItemCount", omitted);
    tt_json_object_end(&w);
    while (listed > 0) {
        tt_share_release(shares[--listed]);
    }
    tt_share_pool_free(pool);
    return tt_buf_ok(buf) ? TT_OK : api_no_memory(err);
}

static int respond_effects(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->text;
    tt_buf_reset(buf);
    int r = api_pause_write_effects(version, buf, err);
    if (r == TT_OK) {
        api_respond_json(rq, 200, tt_buf_view(buf));
    }
    return r;
}

static int handle_effects(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_barrier(rq, respond_effects);
    return TT_OK;
}

static int on_resumed(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    if (outcome->code != TT_OK) {
        return TT_FAIL(err, outcome->code, "the end of the pause could not be committed");
    }
    api_respond_success(rq, 200, TT_STR(""), TT_STR(""));
    return TT_OK;
}

static int resume(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (!tt_version_is_paused(version)) {
        api_respond_success(rq, 200, TT_STR(""), TT_STR(""));
        return TT_OK;
    }
    TT_AUTO_FREE char *now =
        tt_xasprintf("%llu", (unsigned long long)tt_clock_wall_ms(rq->worker->api->config.clock));
    const struct tt_txn_op ops[] = {
        {.kind = TT_OP_PUT,
         .key = TT_STR(TT_RESUMED_KEY),
         .value = {.codec = TT_CODEC_JSON, .bytes = tt_str_c(now)}},
        {.kind = TT_OP_DELETE, .key = TT_STR(TT_PAUSE_KEY)},
    };
    const struct tt_txn txn = {.ops = ops,
                               .op_count = sizeof ops / sizeof ops[0],
                               .actor = rq->subject.actor,
                               .verb = TT_STR("resume")};
    return api_audit_propose_essential(rq, &txn, on_resumed, err);
}

static int handle_resume(struct api_request *rq, struct tt_err *err)
{
    (void)err;
    api_barrier(rq, resume);
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/tutti/v1/cluster/pause", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_pause},
    {"/tutti/v1/cluster/effects", TT_HTTP_GET, TT_ACCESS_ADMIN, handle_effects},
    {"/tutti/v1/cluster/resume", TT_HTTP_POST, TT_ACCESS_ADMIN, handle_resume},
};
const struct api_feature api_pause_feature = {.name = "pause", API_ROUTES(routes)};
