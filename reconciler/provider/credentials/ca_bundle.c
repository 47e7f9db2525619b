/* Describes a source's CA bundle as a CredentialCA, so that controllers can compare bundles without
 * parsing certificates. The description detects mistakes; it does not verify signatures. */
#include <openssl/sha.h>
#include <openssl/x509v3.h>

#include "lib/tls/pem/reader.h"
#include "reconciler/provider/credentials/issuer.h"

enum { ID_BYTES = 8, ID_SIZE = 2 * ID_BYTES + 1, LIST_SIZE_MAX = 16 << 10 };

struct bundle {
    X509 *certs[TT_PEM_BUNDLE_CERTS_MAX]; /* owned; the first one signs */
    size_t count;
};

static void read_bundle(const char *pem, struct bundle *bundle)
{
    BIO *in = BIO_new_mem_buf(pem, -1);
    int r = TT_OK;
    for (size_t i = 0; i < TT_PEM_BUNDLE_CERTS_MAX && r != TT_ENOTFOUND; i++) {
        r = tt_pem_read_cert(in, &bundle->certs[bundle->count], NULL);
        bundle->count += r == TT_OK;
    }
    BIO_free(in);
}

/* Moves the signing CA's direct and indirect issuers behind it. Returns the chain's length. */
static size_t order_chain(struct bundle *bundle)
{
    X509 **certs = bundle->certs;
    size_t length = bundle->count > 0 ? 1 : 0;
    for (size_t i = 0; i < length; i++) {
        for (size_t j = length; j < bundle->count && X509_self_signed(certs[i], 0) != 1; j++) {
            X509 *issuer = certs[j];
            if (X509_check_issued(issuer, certs[i]) == X509_V_OK) {
                certs[j] = certs[length];
                certs[length++] = issuer;
            }
        }
    }
    return length;
}

static void hash(const struct tt_buf *bytes, char ret_id[ID_SIZE])
{
    unsigned char digest[SHA256_DIGEST_LENGTH] = {0};
    SHA256((const unsigned char *)bytes->ptr, bytes->len, digest);
    tt_hex_encode(digest, ID_BYTES, ret_id);
}

static void append_bytes(struct tt_buf *buf, const ASN1_STRING *bytes)
{
    if (bytes != NULL) {
        tt_buf_str(buf, tt_str((const char *)ASN1_STRING_get0_data(bytes),
                               (size_t)ASN1_STRING_length(bytes)));
    }
}

/* Appends the identifiers of the first `count` CAs. An identifier covers the fields by which a
 * verifier finds an issuer, so a renewal with the same key does not change it. */
static void append_ids(const struct bundle *bundle, size_t count, struct tt_buf *list)
{
    for (size_t i = 0; i < count; i++) {
        char id[ID_SIZE];
        TT_AUTO_BUF struct tt_buf fields;
        tt_buf_init(&fields, LIST_SIZE_MAX);
        tt_buf_printf(&fields, "%08lx", X509_subject_name_hash(bundle->certs[i]));
        append_bytes(&fields, X509_get0_pubkey_bitstr(bundle->certs[i]));
        append_bytes(&fields, X509_get0_subject_key_id(bundle->certs[i]));
        hash(&fields, id);
        tt_buf_printf(list, "%s\"%s\"", i > 0 ? "," : "", id);
    }
}

int issuer_describe_ca(struct issuer_job *job, const char *pem, struct tt_err *err)
{
    struct tt_str accepted = tt_json_get_str(job->input, "acceptedCa");
    struct bundle bundle = {.count = 0};
    char fingerprint[ID_SIZE];
    TT_AUTO_BUF struct tt_buf lists;
    tt_buf_init(&lists, (size_t)2 * LIST_SIZE_MAX);
    read_bundle(pem, &bundle);
    tt_buf_c(&lists, "\"chain\":[");
    append_ids(&bundle, order_chain(&bundle), &lists);
    tt_buf_c(&lists, "],\"trusted\":[");
    append_ids(&bundle, bundle.count, &lists);
    tt_buf_c(&lists, "]");
    for (size_t i = 0; i < bundle.count; i++) {
        X509_free(bundle.certs[i]);
    }
    hash(&lists, fingerprint);
    if (accepted.len > 0 && !tt_str_eq_c(accepted, fingerprint)) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the CredentialSource has not accepted the new CA in its Secret; see the "
                       "source's condition Ready");
    }
    job->ca = tt_str_c(tt_arena_printf(job->call->arena, "{\"fingerprint\":\"%s\",%.*s}",
                                       fingerprint, TT_STR_ARG(tt_buf_view(&lists))));
    return job->ca.len > 0 && tt_buf_ok(&lists) ? TT_OK : TT_TOO_LARGE(err, "the CA bundle");
}
