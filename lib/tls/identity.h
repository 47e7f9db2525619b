/* Extracts a peer's identity. The only source is the SPIFFE URI in the SAN of a verified
 * certificate, spiffe://<cluster>/<role>/<name>; the common name is never read. There must be
 * exactly one URI SAN, with canonical characters only ([A-Za-z0-9._-]). A CA certificate has no
 * identity.
 *
 * Extended key usages are required and must match the role: server = serverAuth + clientAuth; agent
 * = clientAuth (serverAuth is allowed, to serve logs); user and site (a cluster that uses this one
 * as its hub) = clientAuth only.
 *
 * Revocation needs the time of issue, which is in the subject's dnQualifier (a custom extension
 * would need a registered OID):
 *   1/<store id>/<revision>/<ms>[/<s>]
 * <s> is the intended lifetime, present only if the CA's expiry shortened it.
 *
 * In an agent's certificate with such a dnQualifier, the organizational unit (OU) is the namespace
 * that owns the node, and the generationQualifier is the store revision that created that namespace
 * (ADR 0504).
 *
 * Ownership: plain struct, copied.
 * Thread: any, once filled.
 * Errors: TT_EUNAUTHORIZED, with the reason why the certificate is invalid.
 * Source: SPIFFE X.509-SVID, section 2. */
#ifndef LIB_TLS_IDENTITY_H
#define LIB_TLS_IDENTITY_H

#include <openssl/x509.h>

#include "base/err.h"
#include "base/str.h"

enum tt_role {
    TT_IDENTITY_NONE,
    TT_IDENTITY_SERVER,
    TT_IDENTITY_AGENT,
    TT_IDENTITY_SITE,
    TT_IDENTITY_USER
};
enum { TT_GROUPS_MAX = 8, TT_GROUP_SIZE = 64, TT_CLUSTER_NAME_SIZE = 64, TT_STORE_ID_SIZE = 40 };
enum { TT_SERIAL_SIZE = 41 }; /* 20 octets in hex (RFC 5280, 4.1.2.2), and the NUL */
struct tt_peer_identity {
    enum tt_role role;                  /* the URI's first path segment */
    char cluster[TT_CLUSTER_NAME_SIZE]; /* the URI's trust domain */
    char name[128];                     /* the URI's last path segment */
    char uri[256];                      /* full SAN URI; the actor in audit and RBAC */
    char serial[64];                    /* lower-case hex; used in revocations */
    /* Serial of the intermediate CA or cross-certificate that the trusted CA issued, or "". */
    char intermediate_serial[TT_SERIAL_SIZE];
    uint64_t not_after_ms;    /* Unix time */
    uint64_t issued_ms;       /* Unix time; notBefore if there is no dnQualifier */
    uint64_t intended_s;      /* intended lifetime if shortened, otherwise 0 */
    uint64_t issued_revision; /* store revision at issue; 0 if issued outside the cluster */
    char issued_store_id[TT_STORE_ID_SIZE]; /* store of issued_revision; "" if that is 0 */
    uint64_t owner_revision; /* at which the namespace `owner` was created; 0 if unknown */
    /* Users only: the subject's organizations (O), as in Kubernetes; canonical characters and
     * ':'. */
    uint32_t group_count;
    union {
        char groups[TT_GROUPS_MAX][TT_GROUP_SIZE]; /* [0, group_count), NUL-terminated */
        char owner[TT_GROUP_SIZE];                 /* agents only; a namespace, or "" */
    };
};
int tt_identity_from_cert(X509 *cert, struct tt_peer_identity *ret_identity,
                          struct tt_err *err) TT_MUST_USE;
/* Extracts the identity from a verified chain, which starts with the leaf and ends with the trusted
 * CA. Unlike tt_identity_from_cert, also sets intermediate_serial. */
int tt_identity_from_chain(const STACK_OF(X509) * chain, struct tt_peer_identity *ret_identity,
                           struct tt_err *err) TT_MUST_USE;
/* Writes the first 20 octets of the certificate's serial in lower-case hex, without a sign. */
void tt_identity_serial(const X509 *cert, char out[TT_SERIAL_SIZE]);
/* Writes the SPIFFE trust domain (the cluster name) of a CA certificate to `out`. Returns
 * TT_EINVALID and leaves `out` unchanged if the CA has no URI SAN spiffe://<cluster>. */
int tt_identity_domain_of_ca(X509 *ca, char out[TT_CLUSTER_NAME_SIZE],
                             struct tt_err *err) TT_MUST_USE;
int tt_identity_format(const char *cluster, enum tt_role role, struct tt_str name, char *out,
                       size_t out_size, struct tt_err *err) TT_MUST_USE;
/* Returns the name of a role, such as "server" or "agent". */
const char *tt_role_name(enum tt_role role);
enum { TT_IDENTITY_ISSUED_SIZE = 128 };
/* Writes the dnQualifier text "1/<store id>/<revision>/<ms>[/<s>]", which records that a
 * certificate was issued at the Unix time `wall_ms`. Writes "-/0" for the store and revision if
 * `store_id` is NULL or empty or `revision` is 0. Omits <s> if `intended_s` is 0, meaning that the
 * lifetime was not shortened. */
void tt_identity_issued_format(const char *store_id, uint64_t revision, uint64_t wall_ms,
                               uint64_t intended_s, char out[TT_IDENTITY_ISSUED_SIZE]);

#endif
