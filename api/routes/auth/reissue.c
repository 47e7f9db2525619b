/* An expired certificate is accepted only from a node that is still part of the cluster and that
 * has had no other certificate since. A later Node or heartbeat shows that the certificate has been
 * superseded, so its key, for example from a discarded disk, no longer identifies the node. */
#include "api/routes/auth/reissue.h"

#include "api/serve/worker.h"
#include "lib/json/json.h"
#include "model/lookup/item.h"

enum { GRACE_DAYS = 30, DAY_MS = 86400000, CLOCK_TOLERANCE_MS = 3600000 };

/* Reads the timestamp `field` of an object into *ret_ms, which is 0 if the field is not set.
 * Returns false if the object does not exist. */
static bool read_time(struct api_request *rq, struct tt_version *version,
                      const struct tt_object_ref *ref, const char *field, uint64_t *ret_ms)
{
    yyjson_doc *doc = NULL;
    const struct tt_item *item = tt_object_item(version, ref);
    if (item == NULL || tt_json_read(rq->arena, item->value.bytes, &doc, NULL) != TT_OK) {
        return false;
    }
    if (!tt_time_parse(tt_json_get_str(yyjson_doc_get_root(doc), field), ret_ms)) {
        *ret_ms = 0;
    }
    return true;
}

static bool is_superseded(struct api_request *rq, struct tt_version *version,
                          const struct tt_peer_identity *node, uint64_t created_ms)
{
    const struct tt_object_ref lease = {.group = TT_STR("coordination.k8s.io"),
                                        .resource = TT_STR("leases"),
                                        .ns = TT_STR("kube-node-lease"),
                                        .name = tt_str_c(node->name)};
    uint64_t limit_ms = node->not_after_ms + CLOCK_TOLERANCE_MS;
    uint64_t renewed_ms = 0;
    return created_ms > limit_ms ||
           (read_time(rq, version, &lease, "spec.renewTime", &renewed_ms) && renewed_ms > limit_ms);
}

int api_reissue_check(struct api_request *rq, struct tt_version *version,
                      const struct tt_peer_identity *node, struct tt_err *err)
{
    const struct tt_api *api = rq->worker->api;
    const struct tt_object_ref ref = {.resource = TT_STR("nodes"), .name = tt_str_c(node->name)};
    char store_id[TT_STORE_ID_SIZE];
    uint64_t created_ms = 0;
    if (node->role != TT_IDENTITY_AGENT || strcmp(node->cluster, api->config.cluster_name) != 0) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s is not a node of this cluster", node->uri);
    }
    api_store_id(api, version, store_id);
    if (api_is_revoked(version, store_id, node)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "%s is revoked", node->uri);
    }
    if (tt_clock_wall_ms(api->config.clock) > node->not_after_ms + (uint64_t)GRACE_DAYS * DAY_MS) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the certificate expired more than %d days ago",
                       GRACE_DAYS);
    }
    if (!read_time(rq, version, &ref, "metadata.creationTimestamp", &created_ms)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the Node %s does not exist", node->name);
    }
    if (is_superseded(rq, version, node, created_ms)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "the node %s has used a newer certificate", node->name);
    }
    return TT_OK;
}
