/* Issues a certificate for TLS servers and clients, with a new P-256 key, from the CA in the
 * source's Secret. The certificate has only DNS names, so it is never an identity in the cluster,
 * and it expires no later than the CA. */
#include "reconciler/provider/credentials/issuer.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/pem/reader.h"

enum { BACKDATE_S = 60, COMMON_NAME_MAX = 64, SERIAL_BITS = 127, CA_LEFT_S_MIN = 60 };

struct signing {
    const char *ca_pem;
    X509 *ca, *cert;
    EVP_PKEY *ca_key, *key;
    BIO *cert_pem, *key_pem;
};

/* Parses the first certificate and the key. Leaves them NULL if the text has none. */
static int parse_ca(struct signing *signing, const char *key_pem, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    BIO *cert = BIO_new_mem_buf(signing->ca_pem, -1), *key = BIO_new_mem_buf(key_pem, -1);
    int r = tt_pem_read_cert(cert, &signing->ca, &cause);
    if (r == TT_OK) {
        r = tt_pem_read_key(key, &signing->ca_key, &cause);
    }
    BIO_free(cert);
    BIO_free(key);
    return r != TT_EINVALID
               ? TT_OK
               : TT_FAIL(err, r, "%s in the source's Secret is not usable: %s",
                         signing->ca == NULL ? "tls.crt" : "tls.key", tt_err_cause(&cause));
}

static int read_ca(struct issuer_job *job, struct signing *signing, struct tt_err *err)
{
    const char *key_pem;
    int r, days, seconds;
    if ((r = issuer_secret(job, "tls.crt", &signing->ca_pem, err)) != TT_OK ||
        (r = issuer_secret(job, "tls.key", &key_pem, err)) != TT_OK) {
        return r;
    }
    if ((r = parse_ca(signing, key_pem, err)) != TT_OK) {
        return r;
    }
    if (signing->ca == NULL || signing->ca_key == NULL || X509_check_ca(signing->ca) == 0 ||
        X509_check_private_key(signing->ca, signing->ca_key) != 1 ||
        strstr(signing->ca_pem, "PRIVATE KEY") != NULL) { /* tls.crt is given to consumers */
        return TT_FAIL(err, TT_EINVALID,
                       "the source's Secret must have only CA certificates in tls.crt, and the "
                       "unencrypted key of the first one in tls.key");
    }
    ASN1_TIME *now = ASN1_TIME_set(NULL, (time_t)(job->start_ms / 1000));
    bool ok = now != NULL && ASN1_TIME_diff(&days, &seconds, now, X509_get0_notAfter(signing->ca));
    ASN1_TIME_free(now);
    int64_t left_s = ok ? (int64_t)days * 86400 + seconds : 0;
    if (left_s < CA_LEFT_S_MIN) {
        return TT_FAIL(err, TT_EINVALID, "the CA in the source's Secret has expired; replace it");
    }
    uint64_t end_ms = job->start_ms + (uint64_t)left_s * 1000;
    job->expire_ms = job->expire_ms < end_ms ? job->expire_ms : end_ms;
    return issuer_describe_ca(job, signing->ca_pem, err);
}

static bool add_extension(const struct signing *signing, int nid, const char *value)
{
    X509V3_CTX ctx;
    X509V3_set_ctx(&ctx, signing->ca, signing->cert, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_nconf_nid(NULL, &ctx, nid, value);
    bool ok = extension != NULL && X509_add_ext(signing->cert, extension, -1) == 1;
    X509_EXTENSION_free(extension);
    return ok;
}

/* Adds the names, which validation has restricted to the characters of DNS names. */
static bool add_names(const struct issuer_job *job, const struct signing *signing)
{
    yyjson_val *names = yyjson_obj_get(job->input, "dnsNames"), *name;
    struct tt_str first = tt_json_str_of(yyjson_arr_get_first(names));
    bool has_subject = first.len <= COMMON_NAME_MAX;
    size_t i, n;
    TT_AUTO_BUF struct tt_buf list;
    tt_buf_init(&list, 16 << 10);
    tt_buf_c(&list, has_subject ? "" : "critical,"); /* RFC 5280, section 4.2.1.6 */
    yyjson_arr_foreach(names, i, n, name)
    {
        tt_buf_printf(&list, "%sDNS:%.*s", i > 0 ? "," : "", TT_STR_ARG(tt_json_str_of(name)));
    }
    return first.len > 0 && tt_buf_ok(&list) &&
           add_extension(signing, NID_subject_alt_name, list.ptr) &&
           (!has_subject || X509_NAME_add_entry_by_NID(
                                X509_get_subject_name(signing->cert), NID_commonName, MBSTRING_ASC,
                                (const unsigned char *)first.ptr, (int)first.len, -1, 0) == 1);
}

static bool set_fields(const struct issuer_job *job, const struct signing *signing)
{
    X509 *cert = signing->cert;
    BIGNUM *serial = BN_new();
    bool ok = serial != NULL && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
              BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(cert)) != NULL;
    BN_free(serial);
    return ok && X509_set_version(cert, X509_VERSION_3) && X509_set_pubkey(cert, signing->key) &&
           X509_set_issuer_name(cert, X509_get_subject_name(signing->ca)) &&
           ASN1_TIME_set(X509_getm_notBefore(cert), (time_t)(job->start_ms / 1000 - BACKDATE_S)) &&
           ASN1_TIME_set(X509_getm_notAfter(cert), (time_t)(job->expire_ms / 1000)) &&
           add_extension(signing, NID_basic_constraints, "critical,CA:FALSE") &&
           add_extension(signing, NID_key_usage, "critical,digitalSignature") &&
           add_extension(signing, NID_ext_key_usage, "serverAuth,clientAuth") &&
           add_extension(signing, NID_authority_key_identifier, "keyid,issuer");
}

static struct tt_str text_of(BIO *bio)
{
    char *ptr = NULL;
    long size = BIO_get_mem_data(bio, &ptr);
    return tt_str(ptr, (size_t)size);
}

static int sign(struct issuer_job *job, struct signing *signing, struct tt_err *err)
{
    int type = EVP_PKEY_get_base_id(signing->ca_key);
    const EVP_MD *digest = type == EVP_PKEY_ED25519 || type == EVP_PKEY_ED448 ? NULL : EVP_sha256();
    bool is_root = X509_self_signed(signing->ca, 0) == 1;
    signing->key = EVP_EC_gen("P-256");
    signing->cert = X509_new();
    signing->cert_pem = BIO_new(BIO_s_mem());
    signing->key_pem = BIO_new(BIO_s_secmem());
    if (signing->key == NULL || signing->cert == NULL || !set_fields(job, signing) ||
        !add_names(job, signing) || X509_sign(signing->cert, signing->ca_key, digest) <= 0 ||
        !PEM_write_bio_X509(signing->cert_pem, signing->cert) ||
        (!is_root && BIO_printf(signing->cert_pem, "%s\n", signing->ca_pem) <= 0) ||
        !PEM_write_bio_PrivateKey(signing->key_pem, signing->key, NULL, NULL, 0, NULL, NULL)) {
        return TT_FAIL_SSL(err, TT_ETLS, "sign the certificate");
    }
    const struct issuer_entry entries[] = {
        {"tls.crt", text_of(signing->cert_pem)},
        {"tls.key", text_of(signing->key_pem)},
        {"ca.crt", tt_str_c(tt_arena_printf(job->call->arena, "%s\n", signing->ca_pem))}};
    return issuer_set_result(job, entries, sizeof entries / sizeof entries[0], err);
}

int issuer_run_pki(struct issuer_job *job, struct tt_err *err)
{
    struct signing signing = {0};
    int r = read_ca(job, &signing, err);
    if (r == TT_OK && tt_str_eq_c(job->action, "issue credential")) {
        r = sign(job, &signing, err);
    } else if (r == TT_OK) {
        r = issuer_set_result(job, NULL, 0, err);
    }
    X509_free(signing.ca);
    X509_free(signing.cert);
    EVP_PKEY_free(signing.ca_key);
    EVP_PKEY_free(signing.key);
    BIO_free(signing.cert_pem);
    BIO_free(signing.key_pem);
    ERR_clear_error();
    return r;
}
