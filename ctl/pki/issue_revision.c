/* A kubeconfig that trusts the CA points to the CA's cluster. One linearizable read of the
 * revocation list returns the store ID, the revision and the time. Failures are returned to the
 * caller; a certificate issued without a revision is still valid for an identity that was never
 * revoked. */
#include "ctl/pki/issue_revision.h"

#include <stdio.h>

#include "base/clock.h"
#include "lib/json/json.h"

enum { QUERY_TIMEOUT_S = 5 };

/* Reports whether the kubeconfig trusts the CA. Both bundles are re-encoded, so their formatting
 * does not matter. */
static bool trusts(const struct tt_kubeconfig *config, const struct tt_pki_ca *ca)
{
    TT_AUTO_BUF struct tt_buf own = {0};
    TT_AUTO_BUF struct tt_buf theirs = {0};
    TT_AUTO_BUF struct tt_buf both = {0};
    if (config->ca_pem == NULL || tt_pki_ca_cert_pem(ca, &own, NULL) != TT_OK) {
        return false;
    }
    struct tt_str bundle = tt_str_c(config->ca_pem);
    return tt_pki_bundle(bundle, bundle, &theirs, NULL) == TT_OK &&
           tt_pki_bundle(bundle, tt_buf_view(&own), &both, NULL) == TT_OK &&
           tt_str_eq(tt_buf_view(&theirs), tt_buf_view(&both));
}

int ctl_issue_revision_get(struct ctl_session *session, struct ctl_issue_revision *ret,
                           struct tt_err *err)
{
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    int r = ctl_get(session, TT_STR("/tutti/v1/certificates/revoked"), &response, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(response.doc);
    struct tt_str store_id = tt_json_get_str(root, "storeId");
    int64_t revision = tt_json_get_i64(root, "revision", 0);
    int64_t wall_ms = tt_json_get_i64(root, "timeMs", 0);
    if (store_id.len == 0 || store_id.len >= sizeof ret->store_id || revision <= 0 ||
        wall_ms <= 0) {
        return TT_FAIL(err, TT_EPROTO,
                       "the server's response lacks the store ID, revision or time");
    }
    *ret =
        (struct ctl_issue_revision){.revision = (uint64_t)revision, .wall_ms = (uint64_t)wall_ms};
    memcpy(ret->store_id, store_id.ptr, store_id.len);
    return TT_OK;
}

int ctl_issue_revision_query(const char *kubeconfig, const struct tt_pki_ca *ca,
                             struct ctl_issue_revision *ret, struct tt_err *err)
{
    const struct ctl_common common = {.kubeconfig.path = kubeconfig, .timeout_s = QUERY_TIMEOUT_S};
    TT_AUTO(tt_kubeconfig) config = NULL;
    TT_AUTO(ctl_session) session = NULL;
    *ret = (struct ctl_issue_revision){.wall_ms = tt_clock_wall_ms(tt_clock_real())};
    if (kubeconfig == NULL &&
        (tt_kubeconfig_load(NULL, NULL, &config, NULL) != TT_OK || !trusts(config, ca))) {
        return TT_OK; /* a new cluster, or another cluster's kubeconfig */
    }
    int r = ctl_session_open(&common, &session, err);
    return r == TT_OK ? ctl_issue_revision_get(session, ret, err) : r;
}

int ctl_issue_revision_parse(struct tt_str text, struct ctl_issue_revision *ret, struct tt_err *err)
{
    struct tt_str store_id = TT_STR_NONE;
    uint64_t revision = 0;
    if (!tt_str_cut(&text, '/', &store_id) || store_id.len == 0 ||
        store_id.len >= sizeof ret->store_id || !tt_str_to_u64(text, &revision) || revision == 0) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "invalid --as-of: use the value that \"tuttictl pki revoke\" printed");
    }
    *ret = (struct ctl_issue_revision){.revision = revision,
                                       .wall_ms = tt_clock_wall_ms(tt_clock_real())};
    memcpy(ret->store_id, store_id.ptr, store_id.len);
    return TT_OK;
}
