/* Determines the store revision as of which a certificate is issued.
 *
 * A revoked identity is readmitted only with a certificate that proves it was issued after the
 * revocation (lib/tls/revocation.h). A clock cannot prove that, so the revision is read from the
 * cluster. On a CA host that cannot reach the cluster, the user supplies it as "STORE-ID/REVISION".
 *
 * Ownership: plain struct.
 * Thread: one at a time.
 * Errors: those of the request; TT_EPROTO for an incomplete response; TT_EBADREQUEST for bad text.
 */
#ifndef CTL_PKI_ISSUE_REVISION_H
#define CTL_PKI_ISSUE_REVISION_H

#include "ctl/common/session.h"
#include "lib/tls/pki.h"

struct ctl_issue_revision {
    char store_id[TT_STORE_ID_SIZE]; /* "" if unknown */
    uint64_t revision;               /* 0 if unknown */
    uint64_t wall_ms;                /* Unix time of the cluster, else of this host */
};
/* Reads the store ID, revision and time, to record in a new certificate, from the cluster of the
 * kubeconfig file at the path `kubeconfig`. If that is NULL, uses the default kubeconfig; if the
 * default cannot be loaded or does not trust `ca`, succeeds with an unknown revision. */
int ctl_issue_revision_query(const char *kubeconfig, const struct tt_pki_ca *ca,
                             struct ctl_issue_revision *ret, struct tt_err *err) TT_MUST_USE;
/* Reads the cluster's store ID and current revision, to record in a new certificate, through an
 * open session. */
int ctl_issue_revision_get(struct ctl_session *session, struct ctl_issue_revision *ret,
                           struct tt_err *err) TT_MUST_USE;
/* Parses "STORE-ID/REVISION" into `ret`, and sets ret->wall_ms to this host's current time. Returns
 * TT_EBADREQUEST for malformed text or revision 0. */
int ctl_issue_revision_parse(struct tt_str text, struct ctl_issue_revision *ret,
                             struct tt_err *err) TT_MUST_USE;

#endif
