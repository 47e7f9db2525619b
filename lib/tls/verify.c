/* Happy path: the leaf yields the identity and the last certificate of the chain yields the CA's
 * trust domain; both must match the context's domain. Each error is one sentence that names the
 * certificate, the problem and the next step. */
#include "lib/tls/verify.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <time.h>

#include "base/clock.h"
#include "lib/tls/openssl_err.h"

static int reject(X509_STORE_CTX *store, int code)
{
    X509_STORE_CTX_set_error(store, X509_V_ERR_CERT_REJECTED);
    return code;
}

int tls_verify_identity(X509_STORE_CTX *store, const char *domain,
                        struct tt_peer_identity *ret_identity, struct tt_err *err)
{
    struct tt_peer_identity identity;
    char issuer[TT_CLUSTER_NAME_SIZE];
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    TT_ASSERT(sk_X509_num(chain) > 0);
    X509 *ca = sk_X509_value(chain, sk_X509_num(chain) - 1);
    struct tt_err cause;
    tt_err_init(&cause);
    if (tt_identity_from_cert(X509_STORE_CTX_get0_cert(store), &identity, &cause) != TT_OK ||
        tt_identity_domain_of_ca(ca, issuer, &cause) != TT_OK) {
        return reject(store, TT_FAIL(err, TT_ETLS, "%s", tt_err_cause(&cause)));
    }
    if (strcmp(identity.cluster, issuer) != 0) {
        return reject(store, TT_FAIL(err, TT_ETLS,
                                     "%s was issued by a CA of the cluster \"%s\", which cannot "
                                     "issue identities for another cluster",
                                     identity.uri, issuer));
    }
    if (domain[0] != '\0' && strcmp(identity.cluster, domain) != 0) {
        return reject(store, TT_FAIL(err, TT_ETLS,
                                     "%s belongs to another cluster: only identities of the "
                                     "cluster \"%s\" are valid here",
                                     identity.uri, domain));
    }
    *ret_identity = identity;
    return TT_OK;
}

/* Formats a time as "2026-01-02T03:04:05Z", or as "?" if it is invalid. */
static void time_text(const ASN1_TIME *time, char out[TT_TIME_TEXT_SIZE])
{
    struct tm tm = {0};
    time_t seconds = ASN1_TIME_to_tm(time, &tm) == 1 ? timegm(&tm) : -1;
    (void)memcpy(out, "?", 2);
    if (seconds >= 0) {
        (void)tt_time_format((uint64_t)seconds * 1000u, out);
    }
}

int tls_verify_explain(X509_STORE_CTX *store, bool is_pinned, struct tt_err *err)
{
    struct tt_peer_identity identity;
    char when[TT_TIME_TEXT_SIZE];
    int error = X509_STORE_CTX_get_error(store);
    X509 *leaf = X509_STORE_CTX_get0_cert(store);
    X509 *at = X509_STORE_CTX_get_current_cert(store);
    const char *subject =
        tt_identity_from_cert(leaf, &identity, NULL) == TT_OK ? identity.uri : "it";
    const char *of = at == NULL || at == leaf ? "" : "the CA of ";
    at = at != NULL ? at : leaf;
    ERR_clear_error(); /* errors from parsing the identity */
    if (error == X509_V_ERR_CERT_HAS_EXPIRED) {
        time_text(X509_get0_notAfter(at), when);
        return TT_FAIL(err, TT_ETLS,
                       "the certificate of %s%s expired at %s: issue a new one "
                       "(docs/ops/joining.md, \"Replacing an expired certificate\")",
                       of, subject, when);
    }
    if (error == X509_V_ERR_CERT_NOT_YET_VALID) {
        time_text(X509_get0_notBefore(at), when);
        return TT_FAIL(err, TT_ETLS,
                       "the certificate of %s%s is not valid before %s: check the clock here and "
                       "on the issuer",
                       of, subject, when);
    }
    if (is_pinned) {
        return TT_FAIL(err, TT_ETLS,
                       "the server does not belong to the cluster that issued the token: check the "
                       "address, or create a new token if the cluster's CA has changed");
    }
    return TT_FAIL(err, TT_ETLS, "the certificate of %s is not signed by a CA in ca.crt: %s",
                   subject, X509_verify_cert_error_string(error));
}

int tls_verify_domain(X509 *own, const char *ca_path, char out[TT_CLUSTER_NAME_SIZE],
                      struct tt_err *err)
{
    struct tt_peer_identity identity;
    if (own != NULL && tt_identity_from_cert(own, &identity, NULL) == TT_OK) {
        memcpy(out, identity.cluster, TT_CLUSTER_NAME_SIZE);
        return TT_OK;
    }
    ERR_clear_error(); /* the peer will reject an unusable certificate */
    BIO *bio = BIO_new_file(ca_path, "r");
    X509 *ca = bio != NULL ? PEM_read_bio_X509(bio, NULL, NULL, (char[]){""}) : NULL;
    int r = ca != NULL ? tt_identity_domain_of_ca(ca, out, err)
                       : TT_FAIL_SSL(err, TT_ETLS, "read the CA");
    X509_free(ca);
    BIO_free(bio);
    return r != TT_OK ? TT_WRAP(err, r, "%s", ca_path) : TT_OK;
}
