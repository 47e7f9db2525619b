#include "api/routes/events/request.h"

#include <inttypes.h>

#include "base/hash.h"
#include "lib/http/uri.h"
#include "store/pause.h"

struct tt_str api_events_parameter(struct api_request *rq, const char *name, const char *fallback)
{
    struct tt_query query;
    const struct tt_str *value = tt_query_parse(rq->http->query, rq->arena, &query, NULL) == TT_OK
                                     ? tt_query_get(&query, name)
                                     : NULL;
    return value != NULL ? *value : tt_str_c(fallback);
}

int api_events_subscription(struct api_request *rq, struct tt_version *version, bool needs_pull,
                            struct tt_subscription *ret_subscription,
                            struct tt_progress *ret_progress, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(version, rq->key);
    yyjson_doc *doc = NULL;
    if (item == NULL) {
        return api_not_found(rq, rq->path.name, err);
    }
    int r = tt_json_read(rq->worker->scratch, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    if (needs_pull && !yyjson_is_true(tt_json_get(root, "spec.target.pull"))) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s delivers its events; only a Subscription with "
                       "spec.target.pull can be pulled",
                       api_object_title(rq, rq->path.name));
    }
    if (needs_pull && tt_version_is_paused(version)) {
        return api_paused(rq, err);
    }
    tt_subscription_open(version, item, root, ret_subscription);
    return tt_progress_load(ret_subscription, rq->worker->scratch, ret_progress, err);
}

uint64_t api_receipt_epoch(const struct tt_version *version,
                           const struct tt_subscription *subscription,
                           const struct tt_progress *progress)
{
    const struct tt_item *resumed = tt_version_get(version, TT_STR(TT_RESUMED_KEY));
    uint64_t hash = TT_FNV_OFFSET_BASIS;
    for (size_t lane = 0; lane < TT_LANE_COUNT; lane++) {
        hash = tt_fnv1a_str(hash, tt_str_c(subscription->lanes[lane].stream));
    }
    return (hash >> 32) + progress->replay_count + (resumed != NULL ? resumed->mod_revision : 0);
}

void api_receipt_write(struct tt_buf *out, const struct api_receipt *receipt)
{
    tt_buf_printf(out, "%" PRIu64 "-%" PRIu64 "-%" PRIu64, receipt->epoch, receipt->lane,
                  receipt->end);
}

bool api_receipt_parse(struct tt_str text, struct api_receipt *ret_receipt)
{
    struct tt_str epoch, lane;
    return tt_str_cut(&text, '-', &epoch) && tt_str_to_u64(epoch, &ret_receipt->epoch) &&
           tt_str_cut(&text, '-', &lane) && tt_str_to_u64(lane, &ret_receipt->lane) &&
           tt_str_to_u64(text, &ret_receipt->end) && ret_receipt->lane < TT_LANE_COUNT;
}
