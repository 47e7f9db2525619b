/* Converts between OpenSSL's DER signatures and JOSE's pair of fixed-size integers. A signature
 * that cannot be converted is invalid. */
#include "lib/tls/signing_key.h"

#include <openssl/core_names.h>
#include <openssl/ecdsa.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>

#include "lib/tls/openssl_err.h"
#include "lib/tls/pki_internal.h"

enum { DER_SIZE_MAX = 80, HALF = TT_SIGNATURE_SIZE / 2, THUMBPRINT_TEXT_SIZE = 160 };

struct tt_signing_key {
    EVP_PKEY *key;                    /* owned; private, on P-256 */
    uint8_t x[TT_SIGNING_POINT_SIZE]; /* public key coordinate */
    uint8_t y[TT_SIGNING_POINT_SIZE];
    char id[TT_SIGNING_ID_SIZE]; /* thumbprint of the public key */
};

static bool read_coordinate(const EVP_PKEY *key, const char *name,
                            uint8_t out[TT_SIGNING_POINT_SIZE])
{
    BIGNUM *number = NULL;
    bool ok = EVP_PKEY_get_bn_param(key, name, &number) == 1 &&
              BN_bn2binpad(number, out, TT_SIGNING_POINT_SIZE) == TT_SIGNING_POINT_SIZE;
    BN_free(number);
    return ok;
}

/* Computes the thumbprint over the required JWK members, sorted by name and without whitespace. */
static void compute_id(struct tt_signing_key *key)
{
    char x[TT_SIGNING_ID_SIZE + 1];
    char y[TT_SIGNING_ID_SIZE + 1];
    char text[THUMBPRINT_TEXT_SIZE];
    char id[TT_SIGNING_ID_SIZE + 1];
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    (void)tt_base64url_encode(key->x, sizeof key->x, x); /* fixed size */
    (void)tt_base64url_encode(key->y, sizeof key->y, y); /* fixed size */
    int length = snprintf(text, sizeof text,
                          "{\"crv\":\"P-256\",\"kty\":\"EC\",\"x\":\"%s\",\"y\":\"%s\"}", x, y);
    TT_ASSERT(length > 0 && (size_t)length < sizeof text);
    int r = EVP_Digest(text, (size_t)length, digest, &size, EVP_sha256(), NULL);
    TT_ASSERT(r == 1 && size == 32); /* SHA-256 over memory cannot fail */
    size_t id_size = tt_base64url_encode(digest, size, id);
    TT_ASSERT(id_size + 1 == sizeof key->id);
    memcpy(key->id, id, sizeof key->id);
}

/* Validates `pkey` and wraps it in a signing key. Takes ownership of `pkey`. */
static int adopt(EVP_PKEY *pkey, struct tt_signing_key **ret_key, struct tt_err *err)
{
    struct tt_signing_key *key = TT_NEW(struct tt_signing_key);
    uint8_t signature[TT_SIGNATURE_SIZE];
    key->key = pkey;
    bool is_valid = tt_pki_key_is_p256(pkey) &&
                    read_coordinate(pkey, OSSL_PKEY_PARAM_EC_PUB_X, key->x) &&
                    read_coordinate(pkey, OSSL_PKEY_PARAM_EC_PUB_Y, key->y) &&
                    tt_signing_key_sign(key, TT_STR("probe"), signature, NULL) == TT_OK &&
                    tt_signing_key_verify(key, TT_STR("probe"), signature);
    if (!is_valid) {
        tt_signing_key_free(key);
        return TT_FAIL_SSL(err, TT_EINVALID, "a signing key must be a private P-256 key");
    }
    compute_id(key);
    *ret_key = key;
    return TT_OK;
}

int tt_signing_key_new(struct tt_signing_key **ret_key, struct tt_err *err)
{
    EVP_PKEY *pkey = EVP_EC_gen("P-256");
    return pkey != NULL ? adopt(pkey, ret_key, err)
                        : TT_FAIL_SSL(err, TT_EINTERNAL, "generate a signing key");
}

int tt_signing_key_load(struct tt_str pem, struct tt_signing_key **ret_key, struct tt_err *err)
{
    EVP_PKEY *pkey = NULL;
    int r = tt_pki_key_from_pem(pem, &pkey, err);
    return r == TT_OK ? adopt(pkey, ret_key, err) : r;
}

void tt_signing_key_free(struct tt_signing_key *key)
{
    if (key != NULL) {
        EVP_PKEY_free(key->key);
        tt_free(key);
    }
}

const char *tt_signing_key_id(const struct tt_signing_key *key)
{
    return key->id;
}

int tt_signing_key_pem(const struct tt_signing_key *key, struct tt_buf *ret_pem, struct tt_err *err)
{
    return tt_pki_key_to_pem(key->key, ret_pem, err);
}

void tt_signing_key_point(const struct tt_signing_key *key, uint8_t ret_x[TT_SIGNING_POINT_SIZE],
                          uint8_t ret_y[TT_SIGNING_POINT_SIZE])
{
    memcpy(ret_x, key->x, sizeof key->x);
    memcpy(ret_y, key->y, sizeof key->y);
}

static bool der_to_pair(const uint8_t *der, size_t size, uint8_t out[TT_SIGNATURE_SIZE])
{
    const uint8_t *at = der;
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &at, (long)size);
    bool ok = pair != NULL && BN_bn2binpad(ECDSA_SIG_get0_r(pair), out, HALF) == HALF &&
              BN_bn2binpad(ECDSA_SIG_get0_s(pair), out + HALF, HALF) == HALF;
    ECDSA_SIG_free(pair);
    return ok;
}

int tt_signing_key_sign(const struct tt_signing_key *key, struct tt_str text,
                        uint8_t ret_signature[TT_SIGNATURE_SIZE], struct tt_err *err)
{
    uint8_t der[DER_SIZE_MAX];
    size_t size = sizeof der;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool ok = ctx != NULL && EVP_DigestSignInit(ctx, NULL, EVP_sha256(), NULL, key->key) == 1 &&
              EVP_DigestSign(ctx, der, &size, (const unsigned char *)text.ptr, text.len) == 1 &&
              der_to_pair(der, size, ret_signature);
    EVP_MD_CTX_free(ctx);
    return ok ? TT_OK : TT_FAIL_SSL(err, TT_EINTERNAL, "sign");
}

/* Converts a JOSE signature to DER. Returns the size, or 0 on failure. */
static size_t pair_to_der(const uint8_t signature[TT_SIGNATURE_SIZE], uint8_t out[DER_SIZE_MAX])
{
    ECDSA_SIG *pair = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(signature, HALF, NULL);
    BIGNUM *s = BN_bin2bn(signature + HALF, HALF, NULL);
    if (pair == NULL || r == NULL || s == NULL || ECDSA_SIG_set0(pair, r, s) != 1) {
        BN_free(r);
        BN_free(s);
        ECDSA_SIG_free(pair);
        return 0;
    }
    uint8_t *at = out;
    int size = i2d_ECDSA_SIG(pair, NULL);
    size = size > 0 && size <= DER_SIZE_MAX ? i2d_ECDSA_SIG(pair, &at) : 0;
    ECDSA_SIG_free(pair);
    return size > 0 ? (size_t)size : 0;
}

bool tt_signing_key_verify(const struct tt_signing_key *key, struct tt_str text,
                           const uint8_t signature[TT_SIGNATURE_SIZE])
{
    uint8_t der[DER_SIZE_MAX];
    size_t size = pair_to_der(signature, der);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool ok = size > 0 && ctx != NULL &&
              EVP_DigestVerifyInit(ctx, NULL, EVP_sha256(), NULL, key->key) == 1 &&
              EVP_DigestVerify(ctx, der, size, (const unsigned char *)text.ptr, text.len) == 1;
    EVP_MD_CTX_free(ctx);
    ERR_clear_error(); /* the reason is of no use to the caller */
    return ok;
}
