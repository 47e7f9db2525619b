/* Marks a namespace as having a hub's tenants without writing a placed object (ADR 0762). The body
 * names such an object, for authorization. A conflict is returned, because the agent retries. */
#include "api/admission/plugins/site/hub_tenants.h"

#include "api/routes/features.h"
#include "api/serve/rbac_cache.h"
#include "api/serve/worker.h"
#include "model/kinds/site/tenants.h"
#include "model/schema/format.h"
#include "store/pause.h"

static int marked(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    if (outcome->code != TT_OK) {
        return TT_FAIL(err, outcome->code, "the Namespace could not be updated");
    }
    api_respond_json(rq, 200, TT_STR("{}"));
    return TT_OK;
}

static int mark(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_admission admission = {.version = version,
                                     .arena = rq->arena,
                                     .subject = &rq->subject,
                                     .rbac = api_rbac_index(rq->worker),
                                     .kinds = rq->kinds,
                                     .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock)};
    int r = tt_admit_hub_tenants(&admission, rq->op, err);
    if (r != TT_OK) {
        return r;
    }
    if (admission.extra_op_count == 0) {
        api_respond_json(rq, 200, TT_STR("{}"));
        return TT_OK;
    }
    if (tt_version_is_paused(version)) {
        return api_paused(rq, err);
    }
    const struct tt_txn txn = {.compares = admission.compares,
                               .compare_count = admission.compare_count,
                               .ops = admission.extra_ops,
                               .op_count = admission.extra_op_count,
                               .actor = rq->subject.actor,
                               .impersonator = rq->subject.impersonator,
                               .verb = TT_STR("update")};
    return api_propose_txn(rq, &txn, marked, err);
}

static int handle_hub_tenants(struct api_request *rq, struct tt_err *err)
{
    struct tt_object_ref *ref = tt_arena_alloc(rq->arena, sizeof *ref);
    yyjson_doc *doc = NULL;
    struct tt_str json;
    if (ref == NULL) {
        return api_no_memory(err);
    }
    int r = api_body_json(rq, &json, err);
    if (r == TT_OK) {
        r = tt_json_read(rq->arena, json, &doc, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    *ref =
        (struct tt_object_ref){tt_json_get_str(root, "group"), tt_json_get_str(root, "resource"),
                               tt_json_get_str(root, "namespace"), tt_json_get_str(root, "name")};
    if (format_dns1123_label(ref->ns) != NULL || format_dns1123_label(ref->resource) != NULL) {
        return TT_FAIL(err, TT_EBADREQUEST, "the request requires a namespace and a resource");
    }
    rq->op = ref;
    api_barrier(rq, mark);
    return TT_OK;
}

static const struct api_route routes[] = {
    {TT_HUB_TENANTS_PATH, TT_HTTP_POST, TT_ACCESS_AUTHENTICATED, handle_hub_tenants},
};
const struct api_feature api_hub_tenants_feature = {.name = "hub-tenants", API_ROUTES(routes)};
