/* Authorizes a request against the worker's RBAC index and a store version. */
#include "api/serve/selection.h"
#include "api/serve/worker.h"
#include "model/object/strategy.h"

/* Copies the binding's key, because the grant's rows do not outlive the RBAC index. */
static void keep_binding(struct api_request *rq)
{
    const struct tt_item *binding = rq->grant.rows.binding;
    struct tt_str key = binding != NULL ? binding->key : TT_STR("");
    if (!tt_str_eq(key, rq->binding)) {
        rq->binding = tt_str_c(tt_arena_strndup(rq->arena, key.ptr, key.len));
    }
}

int api_authorize(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct tt_auth_request request = {
        .access = rq->path.access,
        .verb = rq->verb,
        .path = rq->http->path,
        .group = rq->path.group,
        .resource = rq->path.resource,
        .subresource = api_path_is_view(&rq->path, rq->verb) ? TT_STR("") : rq->path.subresource,
        .ns = rq->path.ns,
        .name = rq->path.name,
        .selector_name = api_selectors_exact(rq, "metadata.name"),
        .selector_node = api_selectors_exact(rq, "spec.nodeName"),
    };
    const struct tt_auth_basis basis = {version, api_rbac_index(rq->worker)};
    rq->authorized_at = tt_rbac_revision(basis.rbac) + 1;
    int r = rq->claims ? api_claims_authorize(rq->claims, &basis, err) : TT_OK;
    r = r ? r : tt_authorize(&rq->subject, &request, &basis, &rq->grant, err);
    if (r) {
        rq->worker->metrics.denied++;
    } else {
        keep_binding(rq);
    }
    return r;
}

int api_rbac_confirm(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (rq->authorized_at == 0 ||
        rq->authorized_at > tt_version_marked(version, TT_MARK_PERMISSIONS) || !rq->uses_rbac) {
        return TT_OK;
    }
    return api_authorize(rq, version, err);
}

bool api_guard_needed(const struct api_request *rq)
{
    return rq->subject.kind == TT_SUBJECT_AGENT &&
           tt_strategy_of(rq->path.group, rq->path.resource)->agents == TT_AGENT_REFERENCED;
}
