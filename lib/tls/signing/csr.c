/* A request is parsed and verified by each call. Accepted keys are RSA of 2048 to 8192 bits, ECDSA
 * of at least 256 bits, and Ed25519. */
#include "lib/tls/signing/csr.h"

#include <arpa/inet.h>
#include <openssl/x509v3.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/pki_internal.h"

static int parse(struct tt_str pem, X509_REQ **ret_csr, struct tt_err *err)
{
    int r = tt_pki_csr_from_pem(pem, ret_csr, err);
    if (r != TT_OK) {
        return r;
    }
    EVP_PKEY *key = X509_REQ_get0_pubkey(*ret_csr);
    int bits = key != NULL ? EVP_PKEY_get_bits(key) : 0;
    if (bits == 0 ||
        !((EVP_PKEY_is_a(key, "RSA") && bits >= 2048 && bits <= 8192) ||
          (EVP_PKEY_is_a(key, "EC") && bits >= 256) || EVP_PKEY_is_a(key, "ED25519"))) {
        return TT_FAIL_SSL(err, TT_EINVALID,
                           "the key must be RSA (2048 to 8192 bits), ECDSA (256 bits or more) or "
                           "Ed25519");
    }
    return X509_REQ_verify(*ret_csr, key) == 1
               ? TT_OK
               : TT_FAIL_SSL(err, TT_EINVALID, "the request is not signed by its own key");
}

/* Appends `text` to a comma-separated list. Returns false unless it fits and is printable ASCII
 * without spaces and commas. */
static bool append(char *list, size_t size, const unsigned char *text, int length)
{
    size_t used = strlen(list);
    if (length <= 0 || used + (size_t)length + 2 > size) {
        return false;
    }
    if (used > 0) {
        list[used++] = ',';
    }
    bool is_plain = true;
    for (int i = 0; i < length; i++) {
        is_plain = is_plain && text[i] > ' ' && text[i] < 0x7f && text[i] != ',';
        list[used++] = (char)text[i];
    }
    list[used] = '\0';
    return is_plain;
}

static bool read_subject(X509_NAME *subject, int nid, char *list, size_t size)
{
    bool ok = true;
    for (int at = -1; ok && (at = X509_NAME_get_index_by_NID(subject, nid, at)) >= 0;) {
        const ASN1_STRING *text = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
        ok = append(list, size, ASN1_STRING_get0_data(text), ASN1_STRING_length(text));
    }
    return ok;
}

static bool read_host(const GENERAL_NAME *name, char *list, size_t size)
{
    char ip[INET6_ADDRSTRLEN];
    if (name->type == GEN_DNS) {
        return append(list, size, ASN1_STRING_get0_data(name->d.dNSName),
                      ASN1_STRING_length(name->d.dNSName));
    }
    int length = name->type == GEN_IPADD ? ASN1_STRING_length(name->d.iPAddress) : 0;
    return (length == 4 || length == 16) &&
           inet_ntop(length == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(name->d.iPAddress), ip,
                     sizeof ip) != NULL &&
           append(list, size, (const unsigned char *)ip, (int)strlen(ip));
}

int tt_csr_read(struct tt_str csr_pem, struct tt_csr_names *ret_names, struct tt_err *err)
{
    TT_PKI_AUTO_CSR csr = NULL;
    memset(ret_names, 0, sizeof *ret_names);
    int r = parse(csr_pem, &csr, err);
    if (r != TT_OK) {
        return r;
    }
    X509_NAME *subject = X509_REQ_get_subject_name(csr);
    if (!read_subject(subject, NID_commonName, ret_names->name, sizeof ret_names->name) ||
        !read_subject(subject, NID_organizationName, ret_names->groups, sizeof ret_names->groups) ||
        ret_names->name[0] == '\0' || strchr(ret_names->name, ',') != NULL) {
        return TT_FAIL(err, TT_EINVALID,
                       "the subject must have one common name, and names in ASCII without spaces "
                       "or commas");
    }
    STACK_OF(X509_EXTENSION) *extensions = X509_REQ_get_extensions(csr);
    GENERAL_NAMES *names = X509V3_get_d2i(extensions, NID_subject_alt_name, NULL, NULL);
    bool ok = true;
    for (int i = 0; ok && i < sk_GENERAL_NAME_num(names); i++) {
        ok = read_host(sk_GENERAL_NAME_value(names, i), ret_names->hosts, sizeof ret_names->hosts);
    }
    GENERAL_NAMES_free(names);
    sk_X509_EXTENSION_pop_free(extensions, X509_EXTENSION_free);
    return ok ? TT_OK
              : TT_FAIL(err, TT_EINVALID,
                        "subject alternative names must be DNS names and IP addresses of at most "
                        "1000 characters in total");
}

int tt_csr_issue(const struct tt_pki_ca *ca, struct tt_str csr_pem,
                 const struct tt_pki_subject *subject, uint64_t wall_ms,
                 struct tt_buf *ret_cert_pem, struct tt_err *err)
{
    TT_PKI_AUTO_CSR csr = NULL;
    TT_PKI_AUTO_CERT cert = NULL;
    tt_buf_init(ret_cert_pem, TT_PKI_PEM_SIZE_MAX);
    int r = parse(csr_pem, &csr, err);
    if (r != TT_OK) {
        return r;
    }
    EVP_PKEY *key = X509_REQ_get0_pubkey(csr);
    r = subject->role == TT_IDENTITY_NONE
            ? pki_build_serving(ca, key, subject, wall_ms, &cert, err)
            : tt_pki_build_leaf(ca, key, subject, wall_ms, &cert, err);
    return r == TT_OK ? tt_pki_cert_to_pem(cert, ret_cert_pem, err) : r;
}
