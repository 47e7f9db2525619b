/* The cluster's CA and the certificates that it issues: EC P-256, a SPIFFE URI in the SAN and
 * 128-bit random serials.
 *
 * Only the key of a CSR is used; the subject comes from the caller (join token, role, operator).
 * Extended key usages by role: server and agent (which serves logs) = serverAuth + clientAuth, with
 * DNS and IP SANs; site = clientAuth; user = clientAuth, with its groups as O.
 * To rotate the CA, see reissue/rotation.h.
 *
 * Ownership: free a CA with tt_pki_ca_free. Output buffers are initialised here and released by the
 * caller (with tt_pki_buf_wipe for keys).
 * Thread: any, but only one thread may use a CA at a time. The caller supplies the time.
 * Errors: TT_EINVALID for an invalid subject, TT_ETLS for an OpenSSL failure. */
#ifndef LIB_TLS_PKI_H
#define LIB_TLS_PKI_H

#include "base/buf.h"
#include "base/mem.h"
#include "lib/tls/identity.h"

enum {
    TT_PKI_FINGERPRINT_SIZE = 65,             /* SHA-256 in hex and the NUL */
    TT_PKI_PEM_SIZE_MAX = 65536,              /* per file or request */
    TT_PKI_VALIDITY_S_DEFAULT = 86400,        /* servers and agents: 24 h */
    TT_PKI_SITE_VALIDITY_S = 7776000,         /* 90 days: sites may be disconnected for long */
    TT_PKI_CA_VALIDITY_S_DEFAULT = 315360000, /* 10 years */
    TT_PKI_HOSTS_MAX = 32
};

struct tt_pki_ca;
/* Generates a key and a self-signed CA certificate for the trust domain `cluster`, in memory. It
 * expires `validity_s` (0: 10 years) after the Unix time `wall_ms`. */
int tt_pki_ca_new(const char *cluster, uint64_t wall_ms, uint64_t validity_s,
                  struct tt_pki_ca **ret_ca, struct tt_err *err) TT_MUST_USE;
/* Loads a CA from PEM text. The certificate in `cert_pem` that matches the key must be a CA; it
 * supplies the trust domain. */
int tt_pki_ca_from_pem(struct tt_str cert_pem, struct tt_str key_pem, struct tt_pki_ca **ret_ca,
                       struct tt_err *err) TT_MUST_USE;
void tt_pki_ca_free(struct tt_pki_ca *ca);
TT_DEFINE_AUTO(tt_pki_ca)
const char *tt_pki_ca_cluster(const struct tt_pki_ca *ca);
/* Writes the SHA-256 of the CA certificate's DER in lower-case hex. Join tokens pin this value. */
int tt_pki_ca_fingerprint(const struct tt_pki_ca *ca, char out[TT_PKI_FINGERPRINT_SIZE],
                          struct tt_err *err) TT_MUST_USE;
int tt_pki_ca_cert_pem(const struct tt_pki_ca *ca, struct tt_buf *ret_pem,
                       struct tt_err *err) TT_MUST_USE;
int tt_pki_ca_key_pem(const struct tt_pki_ca *ca, struct tt_buf *ret_pem,
                      struct tt_err *err) TT_MUST_USE;
/* Writes the CA's key with mode 0600, then its certificate. Each file is replaced atomically, but
 * the pair is not: a failure can leave the new key with the old certificate. */
int tt_pki_ca_save(const struct tt_pki_ca *ca, const char *cert_path, const char *key_path,
                   struct tt_err *err) TT_MUST_USE;
int tt_pki_ca_load(const char *cert_path, const char *key_path, struct tt_pki_ca **ret_ca,
                   struct tt_err *err) TT_MUST_USE;

/* The subject of a certificate. All strings are borrowed. */
struct tt_pki_subject {
    enum tt_role role; /* determines key usages, hosts and groups */
    const char *name;  /* [A-Za-z0-9._-], at most 127; for a user also ISSUER:NAME, with :@+ */
    /* comma-separated DNS names and IP addresses; NULL or "" = none; servers and agents only. */
    const char *hosts;
    const char *groups;  /* comma-separated; NULL or "" = none; users only */
    uint64_t validity_s; /* 0 = the role's default; capped at the CA's expiry */
    /* The store's ID and revision at the time of issue (revocation.h). NULL and 0 if the CA key is
     * used outside the cluster. */
    const char *store_id;
    uint64_t revision;       /* 0: none */
    const char *owner;       /* the namespace that owns the node; NULL or "" = none; agents only */
    uint64_t owner_revision; /* the store revision that created `owner`; 0: unknown */
};
/* Reports whether a certificate can hold the group: 1 to 63 characters of [A-Za-z0-9._:@+/-]. */
bool tt_identity_is_group(struct tt_str group);
/* Generates a key and issues a certificate for `subject` on it at the Unix time `wall_ms`, both in
 * PEM. Initialises both buffers; the caller releases the key with tt_pki_buf_wipe. */
int tt_pki_issue(const struct tt_pki_ca *ca, const struct tt_pki_subject *subject, uint64_t wall_ms,
                 struct tt_buf *ret_cert_pem, struct tt_buf *ret_key_pem,
                 struct tt_err *err) TT_MUST_USE;
int tt_pki_issue_files(const struct tt_pki_ca *ca, const struct tt_pki_subject *subject,
                       uint64_t wall_ms, const char *cert_path, const char *key_path,
                       struct tt_err *err) TT_MUST_USE;

/* Issues a certificate for `subject` on the EC P-256 public key of `cert_pem`, which is not
 * verified, at the Unix time `wall_ms`. Initialises `ret_cert_pem`. A server renews its own
 * certificate this way, so that only one file changes. */
int tt_pki_reissue(const struct tt_pki_ca *ca, struct tt_str cert_pem,
                   const struct tt_pki_subject *subject, uint64_t wall_ms,
                   struct tt_buf *ret_cert_pem, struct tt_err *err) TT_MUST_USE;

/* Generates a private key and a certificate signing request for it, both in PEM, so that the key
 * never has to leave its machine. Initialises both buffers; the caller releases the key with
 * tt_pki_buf_wipe. */
int tt_pki_csr_new(struct tt_buf *ret_csr_pem, struct tt_buf *ret_key_pem,
                   struct tt_err *err) TT_MUST_USE;
/* Issues a certificate for `subject` on the key of a CSR, at the Unix time `wall_ms`. Initialises
 * `ret_cert_pem`. Checks the CSR's signature and key type (EC P-256), and ignores its other
 * fields. */
int tt_pki_csr_sign(const struct tt_pki_ca *ca, struct tt_str csr_pem,
                    const struct tt_pki_subject *subject, uint64_t wall_ms,
                    struct tt_buf *ret_cert_pem, struct tt_err *err) TT_MUST_USE;

/* The contents of the first certificate in a PEM text. Not verified against any CA. */
struct tt_pki_info {
    struct tt_peer_identity identity; /* from the SPIFFE URI; a CA has none and is rejected */
    uint64_t not_before_ms;           /* Unix time */
    uint64_t not_after_ms;            /* Unix time; equals identity.not_after_ms */
    char hosts[1024];                 /* comma-separated DNS and IP SANs, reused at renewal */
};
int tt_pki_cert_info(struct tt_str cert_pem, struct tt_pki_info *ret_info,
                     struct tt_err *err) TT_MUST_USE;
/* Returns the Unix time in milliseconds at which to renew the certificate of `identity`: after two
 * thirds of its lifetime, or after one third for a site, which may be disconnected when renewal is
 * due. */
uint64_t tt_pki_renew_at_ms(const struct tt_peer_identity *identity);
/* Returns the interval between checks for renewal: 1/30 of the certificate's lifetime, clamped to
 * between one second and one minute, or one minute if the lifetime is unknown. */
uint64_t tt_pki_check_interval_ms(const struct tt_peer_identity *identity);
/* Returns the validity of the renewed certificate in seconds: the lifetime of the current one,
 * before any shortening by the CA's expiry. The result is never 0, and is capped at 24 hours for
 * servers and agents, or 90 days for sites and users. */
uint64_t tt_pki_renewal_validity_s(const struct tt_peer_identity *identity);

/* Merges two PEM texts into a trust bundle without duplicates, the CAs of `ca_pem_a` first. Returns
 * TT_EINVALID if either has no certificate, a malformed one or one that is not a CA. */
int tt_pki_bundle(struct tt_str ca_pem_a, struct tt_str ca_pem_b, struct tt_buf *ret_pem,
                  struct tt_err *err) TT_MUST_USE;
/* Writes the SHA-256 fingerprint of the first certificate in a PEM text, in lower-case hex. */
int tt_pki_fingerprint(struct tt_str cert_pem, char out[TT_PKI_FINGERPRINT_SIZE],
                       struct tt_err *err) TT_MUST_USE;
/* Overwrites and frees a buffer that held a key. Accepts a failed or zeroed buffer. */
void tt_pki_buf_wipe(struct tt_buf *buf);

#endif
