/* As of when a certificate is issued: a revision of the cluster's store.
 *
 * An identity that was revoked once is let in again only by a certificate that shows it was issued
 * since (lib/tls/revocation.h). No clock shows that: the cluster is asked, or told by somebody
 * who asked it ("STORE/REVISION", for an authority's machine that does not reach the cluster).
 * Ownership: plain struct. Thread: one. Errors: as named; nothing is issued here. */
#ifndef CTL_PKI_ISSUE_REVISION_H
#define CTL_PKI_ISSUE_REVISION_H

#include "ctl/common/session.h"
#include "lib/tls/pki.h"

struct ctl_moment {
    char store_id[TT_STORE_ID_SIZE]; /* "": not known */
    uint64_t revision;               /* 0: not known */
    uint64_t wall_ms;                /* Unix time: the cluster's, else this machine's */
};
/* Of the cluster that the kubeconfig leads to. With kubeconfig NULL the usual one is taken if it is
 * there and trusts this authority; else nobody is asked, and it is not known. */
int ctl_moment_ask(const char *kubeconfig, const struct tt_pki_ca *ca, struct ctl_moment *ret,
                   struct tt_err *err) TT_MUST_USE;
/* Of a cluster that is connected to. */
int ctl_moment_get(struct ctl_session *session, struct ctl_moment *ret,
                   struct tt_err *err) TT_MUST_USE;
int ctl_moment_parse(struct tt_str text, struct ctl_moment *ret, struct tt_err *err) TT_MUST_USE;

#endif
