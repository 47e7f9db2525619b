/* Walks to the key with the function that OpenSSL's parser uses to read tags and lengths, so both
 * find the same key. Failure: an unexpected structure is rejected, including the indefinite lengths
 * and constructed strings of BER. */
#include "lib/tls/pem/key_limits.h"

#include <openssl/asn1.h>
#include <openssl/err.h>
#include <openssl/objects.h>

enum {
    BOOLEAN = 0x01, /* identifier octets (X.690, section 8.1.2) */
    INTEGER = 0x02,
    BIT_STRING = 0x03,
    OCTET_STRING = 0x04,
    OID = 0x06,
    SEQUENCE = 0x30,
    IMPLICIT_0 = 0x80,
    EXPLICIT_0 = 0xa0,
    MODULUS_SIZE_MAX = 8192 / 8,
    EXPONENT_SIZE_MAX = 64 / 8,
    PRIME_SLACK_SIZE = 16, /* some generators make one prime longer than half of the modulus */
    SCALAR_SIZE_MAX = 67,  /* P-521, with a leading zero */
};

static const char malformed[] = "the key or its container is not valid DER";
static const char bad_type[] = "the key type is not supported; use RSA, ECDSA or Ed25519";
static const char bad_curve[] = "the key has explicit curve parameters or an unsupported curve; "
                                "use the named curve P-256, P-384 or P-521";
static const char bad_rsa[] = "the RSA key is too large; use at most 8192 bits, two primes and the "
                              "public exponent 65537";
static const char relative_point[] = "a CRL distribution point has a name relative to the CRL "
                                     "issuer; use a full name, such as a URL";

/* Removes the first element of `rest` if it has this identifier, and returns whether it did. Stores
 * its content in `ret_content`, which may be NULL or `rest`. */
static bool take(struct tt_str *rest, uint8_t identifier, struct tt_str *ret_content)
{
    const unsigned char *at = (const unsigned char *)rest->ptr;
    long size = 0;
    int tag, class;
    if (rest->len == 0) {
        return false;
    }
    (void)ERR_set_mark(); /* fails if the queue is empty, which ERR_pop_to_mark handles */
    int form = ASN1_get_object(&at, &size, &tag, &class, (long)rest->len);
    (void)ERR_pop_to_mark();
    if ((form & ~V_ASN1_CONSTRUCTED) != 0 || tag >= V_ASN1_PRIMITIVE_TAG ||
        (class | form | tag) != identifier) {
        return false;
    }
    struct tt_str content = tt_str((const char *)at, (size_t)size);
    *rest = tt_str_skip(*rest, (size_t)(content.ptr - rest->ptr) + content.len);
    if (ret_content != NULL) {
        *ret_content = content;
    }
    return true;
}

/* Removes an INTEGER from `rest`. Returns its size without the sign byte, or SIZE_MAX. */
static size_t take_integer(struct tt_str *rest)
{
    struct tt_str value;
    return take(rest, INTEGER, &value) ? value.len - (value.len > 0 && value.ptr[0] == 0)
                                       : SIZE_MAX;
}

static bool is_oid(struct tt_str oid, int nid)
{
    const ASN1_OBJECT *object = OBJ_nid2obj(nid);
    return object != NULL &&
           tt_str_eq(oid, tt_str((const char *)OBJ_get0_data(object), OBJ_length(object)));
}

/* Checks EC parameters. A compressed point on these curves takes one exponentiation to decode,
 * whereas one on P-224 takes thousands of multiplications. */
static const char *check_curve(struct tt_str parameters)
{
    static const int curves[] = {NID_X9_62_prime256v1, NID_secp384r1,       NID_secp521r1,
                                 NID_secp256k1,        NID_brainpoolP256r1, NID_brainpoolP384r1,
                                 NID_brainpoolP512r1};
    struct tt_str oid;
    bool is_named = take(&parameters, OID, &oid);
    for (size_t i = 0; is_named && i < sizeof curves / sizeof curves[0]; i++) {
        if (is_oid(oid, curves[i])) {
            return NULL;
        }
    }
    return bad_curve;
}

/* Removes an AlgorithmIdentifier from `rest` and checks it. Stores the key type in `ret_nid`. */
static const char *take_algorithm(struct tt_str *rest, int *ret_nid)
{
    struct tt_str algorithm, oid;
    *ret_nid = NID_undef;
    if (!take(rest, SEQUENCE, &algorithm) || !take(&algorithm, OID, &oid)) {
        return malformed;
    }
    if (is_oid(oid, NID_rsaEncryption) || is_oid(oid, NID_rsassaPss)) {
        *ret_nid = NID_rsaEncryption;
        return NULL;
    }
    if (is_oid(oid, NID_X9_62_id_ecPublicKey)) {
        *ret_nid = NID_X9_62_id_ecPublicKey;
        return check_curve(algorithm);
    }
    return is_oid(oid, NID_ED25519) || is_oid(oid, NID_ED448) ? NULL : bad_type;
}

/* Checks the SubjectPublicKeyInfo that follows a number and `skip_count` sequences in the signed
 * part of `der`. Stores the remainder of that part in `ret_rest`. */
static const char *check_public_key(struct tt_str der, int skip_count, struct tt_str *ret_rest)
{
    int nid;
    bool ok = take(&der, SEQUENCE, &der);
    ok = ok && take(&der, SEQUENCE, &der);
    (void)take(&der, EXPLICIT_0, NULL); /* the optional version of a certificate */
    ok = ok && take(&der, INTEGER, NULL);
    for (int i = 0; i < skip_count; i++) {
        ok = ok && take(&der, SEQUENCE, NULL);
    }
    *ret_rest = der;
    const char *problem =
        ok && take(ret_rest, SEQUENCE, &der) ? take_algorithm(&der, &nid) : malformed;
    if (problem != NULL || nid != NID_rsaEncryption) {
        return problem;
    }
    if (!take(&der, BIT_STRING, &der)) {
        return malformed;
    }
    der = tt_str_skip(der, 1); /* the number of unused bits */
    if (!take(&der, SEQUENCE, &der)) {
        return malformed;
    }
    size_t modulus_size = take_integer(&der);
    return modulus_size <= MODULUS_SIZE_MAX && take_integer(&der) <= EXPONENT_SIZE_MAX ? NULL
                                                                                       : bad_rsa;
}

/* Checks the value of a CRL distribution points extension. OpenSSL copies the issuer's name for
 * every point whose name is relative to it. Go rejects such points too. */
static const char *check_distribution_points(struct tt_str points)
{
    struct tt_str point, name;
    if (!take(&points, SEQUENCE, &points)) {
        return malformed;
    }
    while (take(&points, SEQUENCE, &point)) {
        if (take(&point, EXPLICIT_0, &name) && !take(&name, EXPLICIT_0, NULL)) {
            return relative_point;
        }
        (void)take(&point, IMPLICIT_0 + 1, NULL); /* the optional reasons */
        (void)take(&point, EXPLICIT_0 + 2, NULL); /* the optional CRL issuer */
        if (point.len > 0) {
            return malformed;
        }
    }
    return points.len == 0 ? NULL : malformed;
}

/* Checks the fields that follow the key in the signed part of a certificate. */
static const char *check_extensions(struct tt_str rest)
{
    struct tt_str extension, oid, value;
    const char *problem = NULL;
    (void)take(&rest, IMPLICIT_0 + 1, NULL); /* the optional unique identifiers */
    (void)take(&rest, IMPLICIT_0 + 2, NULL);
    if (rest.len > 0 && !(take(&rest, EXPLICIT_0 + 3, &rest) && take(&rest, SEQUENCE, &rest))) {
        return malformed;
    }
    while (problem == NULL && rest.len > 0) {
        if (!take(&rest, SEQUENCE, &extension) || !take(&extension, OID, &oid)) {
            return malformed;
        }
        if (is_oid(oid, NID_crl_distribution_points)) {
            (void)take(&extension, BOOLEAN, NULL); /* the optional critical flag */
            problem = take(&extension, OCTET_STRING, &value) ? check_distribution_points(value)
                                                             : malformed;
        }
    }
    return problem;
}

const char *tls_check_cert(struct tt_str der)
{
    /* The signature algorithm, issuer, validity and subject precede the key. */
    const char *problem = check_public_key(der, 4, &der);
    return problem != NULL ? problem : check_extensions(der);
}

const char *tls_check_csr_key(struct tt_str der)
{
    return check_public_key(der, 1, &der); /* subject */
}

/* Checks the fields of an RSAPrivateKey after its version. OpenSSL signs with the five CRT values
 * without comparing their sizes to the modulus. */
static const char *check_rsa_fields(struct tt_str fields)
{
    size_t modulus_size = take_integer(&fields);
    bool ok = modulus_size <= MODULUS_SIZE_MAX && take_integer(&fields) <= EXPONENT_SIZE_MAX &&
              take_integer(&fields) <= modulus_size;
    for (int i = 0; i < 5; i++) {
        ok = ok && take_integer(&fields) <= modulus_size / 2 + PRIME_SLACK_SIZE;
    }
    return ok && fields.len == 0 ? NULL : bad_rsa;
}

/* Checks the fields of an ECPrivateKey after its version. Its parameters override those of an
 * enclosing PKCS #8 structure. */
static const char *check_ec_fields(struct tt_str fields)
{
    struct tt_str scalar, parameters;
    if (!take(&fields, OCTET_STRING, &scalar) || scalar.len > SCALAR_SIZE_MAX) {
        return malformed;
    }
    const char *problem = take(&fields, EXPLICIT_0, &parameters) ? check_curve(parameters) : NULL;
    (void)take(&fields, EXPLICIT_0 + 1, NULL); /* the optional public key */
    return problem == NULL && fields.len > 0 ? malformed : problem;
}

/* Replaces `der` with the fields that follow its version. Returns false if it has no version. */
static bool enter_key(struct tt_str *der)
{
    return take(der, SEQUENCE, der) && take(der, INTEGER, NULL);
}

const char *tls_check_private_key(struct tt_str der)
{
    if (!enter_key(&der) || der.len == 0) {
        return malformed;
    }
    if (der.ptr[0] != SEQUENCE) { /* not PKCS #8 */
        return der.ptr[0] == INTEGER ? check_rsa_fields(der) : check_ec_fields(der);
    }
    int nid;
    const char *problem = take_algorithm(&der, &nid);
    if (problem != NULL || nid == NID_undef) {
        return problem;
    }
    if (!take(&der, OCTET_STRING, &der) || !enter_key(&der)) {
        return malformed;
    }
    return nid == NID_rsaEncryption ? check_rsa_fields(der) : check_ec_fields(der);
}
