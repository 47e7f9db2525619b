/* Tests that expensive keys are rejected before OpenSSL parses them. */
#include <openssl/core_names.h>
#include <openssl/pem.h>

#include "base/mem.h"
#include "lib/tls/pem/key_limits.h"
#include "lib/tls/pem/key_pair.h"
#include "lib/tls/pem/reader.h"
#include "lib/tls/pki_internal.h"
#include "lib/tls/signing/csr.h"
#include "tests/unit/lib/tls/fixture.h"

#define RSA_ALGORITHM "\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00"
#define DSA_ALGORITHM "\x30\x09\x06\x07\x2a\x86\x48\xce\x38\x04\x01"
#define ZERO          "\x02\x01\x00"

static int setup(void **state)
{
    *state = tt_arena_new(1 << 16, 1 << 24);
    return 0;
}

static int teardown(void **state)
{
    tt_arena_free(*state);
    return 0;
}

static struct tt_str join(struct tt_arena *arena, struct tt_str a, struct tt_str b)
{
    char *bytes = tt_arena_alloc(arena, a.len + b.len + 1);
    memcpy(bytes, a.ptr, a.len);
    memcpy(bytes + a.len, b.ptr, b.len);
    return tt_str(bytes, a.len + b.len);
}

static struct tt_str element(struct tt_arena *arena, char identifier, struct tt_str content)
{
    const char head[] = {identifier, '\x82', (char)(content.len >> 8), (char)content.len};
    return join(arena, tt_str(head, sizeof head), content);
}

/* Returns an INTEGER with all of its bits set. */
static struct tt_str integer(struct tt_arena *arena, size_t bits)
{
    char *bytes = tt_arena_alloc(arena, bits / 8 + 1);
    memset(bytes, 0xff, bits / 8 + 1);
    bytes[0] = 0;
    return element(arena, 0x02, tt_str(bytes, bits / 8 + 1));
}

/* Returns the content of `bio` and frees it. */
static struct tt_str take_text(struct tt_arena *arena, BIO *bio)
{
    char *text;
    long size = BIO_get_mem_data(bio, &text);
    struct tt_str copy = join(arena, tt_str(text, (size_t)size), TT_STR(""));
    BIO_free(bio);
    return copy;
}

static struct tt_str pem_of(struct tt_arena *arena, const char *label, struct tt_str der)
{
    BIO *bio = BIO_new(BIO_s_mem());
    assert_true(PEM_write_bio(bio, label, "", (const uint8_t *)der.ptr, (long)der.len) > 0);
    return take_text(arena, bio);
}

static struct tt_str base64_of(struct tt_arena *arena, struct tt_str text)
{
    char *out = tt_arena_alloc(arena, tt_base64_encoded_size(text.len) + 1);
    return tt_str(out, tt_base64_encode(text.ptr, text.len, out));
}

struct texts {
    struct tt_str cert, csr, key, traditional_key;
};

/* Encodes `key` in every container, and frees it. */
static struct texts texts_of(struct tt_arena *arena, EVP_PKEY *key)
{
    bool is_ed25519 = EVP_PKEY_is_a(key, "ED25519");
    const EVP_MD *digest = is_ed25519 ? NULL : EVP_sha256();
    TT_PKI_AUTO_CERT cert = X509_new();
    TT_PKI_AUTO_CSR csr = X509_REQ_new();
    BIO *out[4] = {BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()),
                   BIO_new(BIO_s_mem())};
    assert_true(X509_gmtime_adj(X509_getm_notBefore(cert), 0) &&
                X509_gmtime_adj(X509_getm_notAfter(cert), 0) && X509_set_pubkey(cert, key) &&
                X509_sign(cert, key, digest) && PEM_write_bio_X509(out[0], cert));
    assert_true(X509_NAME_add_entry_by_txt(X509_REQ_get_subject_name(csr), "CN", MBSTRING_ASC,
                                           (const uint8_t *)"ada", -1, -1, 0) &&
                X509_REQ_set_pubkey(csr, key) && X509_REQ_sign(csr, key, digest) &&
                PEM_write_bio_X509_REQ(out[1], csr));
    assert_true(PEM_write_bio_PrivateKey(out[2], key, NULL, NULL, 0, NULL, NULL));
    assert_true((is_ed25519 ? PEM_write_bio_PrivateKey : PEM_write_bio_PrivateKey_traditional)(
        out[3], key, NULL, NULL, 0, NULL, NULL));
    EVP_PKEY_free(key);
    return (struct texts){take_text(arena, out[0]), take_text(arena, out[1]),
                          take_text(arena, out[2]), take_text(arena, out[3])};
}

static EVP_PKEY *explicit_key(void)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    assert_true(EVP_PKEY_set_utf8_string_param(key, OSSL_PKEY_PARAM_EC_ENCODING, "explicit"));
    return key;
}

/* Checks that `call`, which must use `err`, fails with a message that contains `reason`. */
#define ASSERT_REJECTED(call, reason)                                                              \
    do {                                                                                           \
        struct tt_err err;                                                                         \
        tt_err_init(&err);                                                                         \
        assert_int_not_equal(call, TT_OK);                                                         \
        assert_non_null(strstr(tt_err_cause(&err), reason));                                       \
    } while (0)

static void assert_key_rejected(struct tt_arena *arena, struct tt_str pem, const char *reason)
{
    EVP_PKEY *key = NULL;
    struct tt_str chain = base64_of(arena, texts_of(arena, EVP_EC_gen("P-256")).cert);
    ASSERT_REJECTED(tt_pki_key_from_pem(pem, &key, &err), reason);
    ASSERT_REJECTED(tt_key_pair_read(chain, base64_of(arena, pem), NULL, &err), reason);
}

static void common_keys_are_accepted(void **state)
{
    EVP_PKEY *keys[] = {EVP_RSA_gen(2048), EVP_EC_gen("P-256"), EVP_EC_gen("P-384"),
                        EVP_EC_gen("P-521"), EVP_PKEY_Q_keygen(NULL, NULL, "ED25519")};
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        struct texts texts = texts_of(*state, keys[i]);
        struct tt_csr_names names;
        struct tt_str chain = base64_of(*state, texts.cert);
        struct tt_str both = base64_of(*state, join(*state, texts.cert, texts.traditional_key));
        assert_int_equal(tt_csr_read(texts.csr, &names, NULL), TT_OK);
        assert_int_equal(tt_key_pair_read(chain, base64_of(*state, texts.key), NULL, NULL), TT_OK);
        assert_int_equal(tt_key_pair_read(both, both, NULL, NULL), TT_OK);
    }
}

static void expensive_curves_are_rejected(void **state)
{
    EVP_PKEY *keys[] = {explicit_key(), EVP_EC_gen("P-224")};
    struct texts good = texts_of(*state, EVP_EC_gen("P-256"));
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        struct texts bad = texts_of(*state, keys[i]);
        struct tt_str chain = base64_of(*state, join(*state, good.cert, bad.cert));
        struct tt_csr_names names;
        X509 *cert = NULL;
        ASSERT_REJECTED(tt_pki_cert_from_pem(bad.cert, &cert, &err), "named curve");
        ASSERT_REJECTED(tt_csr_read(bad.csr, &names, &err), "named curve");
        ASSERT_REJECTED(tt_key_pair_read(chain, base64_of(*state, good.key), NULL, &err),
                        "named curve");
        assert_key_rejected(*state, bad.key, "named curve");
        assert_key_rejected(*state, bad.traditional_key, "named curve");
    }
}

/* Returns a PKCS #8 key. */
static struct tt_str wrap_key(struct tt_arena *arena, struct tt_str algorithm, struct tt_str key)
{
    struct tt_str head = join(arena, TT_STR(ZERO), algorithm);
    return element(arena, 0x30, join(arena, head, element(arena, 0x04, key)));
}

static void named_curve_does_not_hide_explicit_parameters(void **state)
{
    TT_PKI_AUTO_KEY key = explicit_key();
    uint8_t *inner = NULL;
    int size = i2d_PrivateKey(key, &inner);
    struct tt_str p256 = TT_STR("\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01"
                                "\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07");
    struct tt_str der = wrap_key(*state, p256, tt_str((const char *)inner, (size_t)size));
    OPENSSL_free(inner);
    assert_key_rejected(*state, pem_of(*state, "PRIVATE KEY", der), "named curve");
}

static void dsa_and_encrypted_keys_are_rejected(void **state)
{
    struct tt_str dsa = wrap_key(*state, TT_STR(DSA_ALGORITHM), integer(*state, 256));
    assert_key_rejected(*state, pem_of(*state, "PRIVATE KEY", dsa), "key type");
    assert_key_rejected(*state, pem_of(*state, "RSA PRIVATE KEY", dsa), "key type");
    TT_PKI_AUTO_KEY key = EVP_EC_gen("P-256");
    BIO *bio = BIO_new(BIO_s_mem());
    assert_true(PEM_write_bio_PKCS8PrivateKey(bio, key, EVP_aes_128_cbc(), "", 0, NULL, NULL));
    assert_key_rejected(*state, take_text(*state, bio), "passphrase");
}

/* Returns the signed part of a certificate request with an RSA key, in its outer sequence. */
static struct tt_str rsa_request(struct tt_arena *arena, size_t bits, size_t exponent_bits)
{
    struct tt_str der = join(arena, integer(arena, bits), integer(arena, exponent_bits));
    der = element(arena, 0x03, join(arena, TT_STR("\0"), element(arena, 0x30, der)));
    der = element(arena, 0x30, join(arena, TT_STR(RSA_ALGORITHM), der));
    return element(arena, 0x30, element(arena, 0x30, join(arena, TT_STR(ZERO "\x30\x00"), der)));
}

static struct tt_str rsa_private_key(struct tt_arena *arena, size_t bits, size_t prime_bits)
{
    struct tt_str der = join(arena, TT_STR(ZERO), integer(arena, bits));
    der = join(arena, join(arena, der, integer(arena, 24)), integer(arena, bits));
    for (int i = 0; i < 5; i++) {
        der = join(arena, der, integer(arena, prime_bits));
    }
    return element(arena, 0x30, der);
}

static void rsa_numbers_are_limited(void **state)
{
    assert_null(tls_check_csr_key(rsa_request(*state, 8192, 64)));
    assert_non_null(tls_check_csr_key(rsa_request(*state, 8200, 24)));
    assert_non_null(tls_check_csr_key(rsa_request(*state, 2048, 72)));
    assert_null(tls_check_private_key(rsa_private_key(*state, 8192, 4096)));
    assert_non_null(tls_check_private_key(rsa_private_key(*state, 8208, 4104)));
    struct tt_str der = rsa_private_key(*state, 2048, 2048);
    assert_key_rejected(*state, pem_of(*state, "RSA PRIVATE KEY", der), "too large");
    der = wrap_key(*state, TT_STR(RSA_ALGORITHM), der);
    assert_key_rejected(*state, pem_of(*state, "PRIVATE KEY", der), "too large");
}

static void truncated_and_indefinite_encodings_are_rejected(void **state)
{
    struct tt_str der = rsa_request(*state, 2048, 24);
    for (size_t size = 0; size < der.len; size++) {
        assert_non_null(tls_check_csr_key(tt_str_head(der, size)));
    }
    der = join(*state, join(*state, TT_STR("\x30\x80"), tt_str_skip(der, 4)), TT_STR("\0\0"));
    assert_non_null(tls_check_csr_key(der));
}

/* Returns the PEM text of a certificate whose CRL distribution points extension has this value. */
static struct tt_str cert_with_points(struct tt_arena *arena, struct tt_str points)
{
    TT_PKI_AUTO_CERT cert = NULL;
    TT_PKI_AUTO_KEY key = EVP_EC_gen("P-256");
    ASN1_OCTET_STRING *value = ASN1_OCTET_STRING_new();
    BIO *out = BIO_new(BIO_s_mem());
    assert_int_equal(tt_pki_cert_from_pem(texts_of(arena, EVP_EC_gen("P-256")).cert, &cert, NULL),
                     TT_OK);
    assert_true(ASN1_OCTET_STRING_set(value, (const uint8_t *)points.ptr, (int)points.len));
    X509_EXTENSION *extension =
        X509_EXTENSION_create_by_NID(NULL, NID_crl_distribution_points, 1, value);
    assert_true(X509_add_ext(cert, extension, -1) && X509_sign(cert, key, EVP_sha256()) &&
                PEM_write_bio_X509(out, cert));
    X509_EXTENSION_free(extension);
    ASN1_OCTET_STRING_free(value);
    return take_text(arena, out);
}

#define FULL_POINT    "\x30\x07\xa0\x05\xa0\x03\x86\x01u"
#define RELATIVE_NAME "\xa1\x0a\x30\x08\x06\x03\x55\x04\x03\x0c\x01n"

static void relative_distribution_points_are_rejected(void **state)
{
    TT_PKI_AUTO_CERT cert = NULL;
    struct tt_str pem =
        cert_with_points(*state, TT_STR("\x30\x19" FULL_POINT "\x30\x0e\xa0\x0c" RELATIVE_NAME));
    ASSERT_REJECTED(tt_pki_cert_from_pem(pem, &cert, &err), "relative");
    pem = cert_with_points(*state, TT_STR("\x30\x12\x30\x10\xa0\x80" RELATIVE_NAME "\0\0"));
    ASSERT_REJECTED(tt_pki_cert_from_pem(pem, &cert, &err), "DER"); /* an indefinite length */
    pem = cert_with_points(*state, TT_STR("\x30\x12" FULL_POINT FULL_POINT));
    assert_int_equal(tt_pki_cert_from_pem(pem, &cert, NULL), TT_OK);
}

static void bundle_keeps_only_supported_certificates(void **state)
{
    struct texts good = texts_of(*state, EVP_EC_gen("P-256"));
    struct texts bad = texts_of(*state, explicit_key());
    struct tt_str mixed = join(*state, join(*state, bad.cert, bad.traditional_key), good.cert);
    struct tt_buf cas;
    assert_int_equal(tt_pem_filter_bundle(mixed, &cas, NULL), TT_OK);
    assert_true(tt_str_eq(tt_buf_view(&cas), good.cert));
    tt_buf_fini(&cas);
    ASSERT_REJECTED(tt_pem_filter_bundle(bad.cert, &cas, &err), "named curve");
    tt_buf_fini(&cas);
    struct tt_str many = good.cert;
    for (int count = 1; count < TT_PEM_BUNDLE_CERTS_MAX; count *= 2) {
        many = join(*state, many, many);
    }
    assert_int_equal(tt_pem_filter_bundle(many, &cas, NULL), TT_OK);
    tt_buf_fini(&cas);
    ASSERT_REJECTED(tt_pem_filter_bundle(join(*state, many, good.cert), &cas, &err), "more than");
    tt_buf_fini(&cas);
}

static void no_encoding_hides_the_memory_of_many_names(void **state)
{
    enum { COUNT = 5000, MEASURED = 560 << 10 };
    struct tt_arena *arena = *state;
    char bytes[2 * COUNT] = {0};
    for (size_t i = 0; i < sizeof bytes; i += 2) {
        bytes[i] = '\x82';
    }
    struct tt_str names = tt_str(bytes, sizeof bytes), list = element(arena, 0x30, names);
    struct tt_str deep = list;
    for (int i = 0; i < 100; i++) {
        deep = element(arena, 0x30, deep);
    }
    const struct tt_str values[] = {
        element(arena, 0x04, list),
        element(arena, 0x10, names), /* a primitive SEQUENCE */
        join(arena, TT_STR("\x30\x80"), names),
        join(arena, TT_STR("\xa3\x02\x04\x7f"), names), /* after an opaque name */
        element(arena, 0x24,
                join(arena, element(arena, 0x04, tt_str_head(list, 5)),
                     element(arena, 0x04, tt_str_skip(list, 7)))),
        deep};
    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        assert_in_range(tt_pem_chain_memory(pem_of(arena, "CERTIFICATE", values[i])), MEASURED,
                        2 * MEASURED);
    }
    assert_in_range(tt_pem_chain_memory(texts_of(arena, EVP_EC_gen("P-256")).cert), 1, 32 << 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(common_keys_are_accepted),
        cmocka_unit_test(no_encoding_hides_the_memory_of_many_names),
        cmocka_unit_test(expensive_curves_are_rejected),
        cmocka_unit_test(named_curve_does_not_hide_explicit_parameters),
        cmocka_unit_test(dsa_and_encrypted_keys_are_rejected),
        cmocka_unit_test(rsa_numbers_are_limited),
        cmocka_unit_test(truncated_and_indefinite_encodings_are_rejected),
        cmocka_unit_test(relative_distribution_points_are_rejected),
        cmocka_unit_test(bundle_keeps_only_supported_certificates),
    };
    return cmocka_run_group_tests(tests, setup, teardown);
}
