#include "lib/tls/identity.h"

#include <openssl/bn.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <time.h>

#include "base/mem.h"
#include "lib/tls/openssl_err.h"
#include "lib/tls/pki.h"

/* Happy path: read the single URI SAN of a verified leaf certificate, split it into cluster, role
 * and name, check the extended key usages against the role, then read the serial, the expiry, the
 * time of issue and (for users) the groups.
 * All input is external but signed by a trusted CA, so a failure indicates a foreign or broken
 * issuer. Such input is rejected, never repaired. Lengths come from ASN.1, not from NUL bytes: an
 * embedded NUL is simply a non-canonical character. Duplicate SAN extensions, a second URI, an
 * empty segment and an upper-case scheme are all rejected, so each identity has exactly one
 * spelling. */

static const char SCHEME[] = "spiffe://";
enum { SERIAL_OCTETS_MAX = TT_SERIAL_SIZE / 2 };

static bool char_is_canonical(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' ||
           c == '_' || c == '-';
}

/* Reports whether a path segment has only canonical characters, is not empty, "." or "..", and fits
 * in `out_size` with its NUL. */
static bool part_is_canonical(struct tt_str part, size_t out_size)
{
    if (part.len == 0 || part.len >= out_size || tt_str_eq_c(part, ".") ||
        tt_str_eq_c(part, "..")) {
        return false;
    }
    for (size_t i = 0; i < part.len; i++) {
        if (!char_is_canonical(part.ptr[i])) {
            return false;
        }
    }
    return true;
}

static bool is_made_of(struct tt_str text, const char *extra)
{
    for (size_t i = 0; i < text.len; i++) {
        if (!char_is_canonical(text.ptr[i]) && tt_str_find(tt_str_c(extra), text.ptr[i]) < 0) {
            return false;
        }
    }
    return text.len > 0;
}

/* Reports whether `name` is canonical, or is "ISSUER:NAME" for a user of an identity provider. The
 * prefix "system:" would make the user a node or a ServiceAccount. */
static bool name_is_valid(enum tt_role role, struct tt_str name, size_t out_size)
{
    struct tt_str rest = name;
    struct tt_str issuer = TT_STR_NONE;
    return part_is_canonical(name, out_size) ||
           (role == TT_IDENTITY_USER && name.len < out_size && tt_str_cut(&rest, ':', &issuer) &&
            is_made_of(issuer, "") && !tt_str_eq_c(issuer, "system") &&
            !tt_str_eq_c(issuer, "tutti") && is_made_of(rest, ":@+"));
}

static void part_copy(struct tt_str part, char *out, size_t out_size)
{
    TT_ASSERT(part.len < out_size);
    memcpy(out, part.ptr, part.len);
    out[part.len] = '\0';
}

static enum tt_role role_of(struct tt_str text)
{
    if (tt_str_eq_c(text, "server")) {
        return TT_IDENTITY_SERVER;
    }
    if (tt_str_eq_c(text, "agent")) {
        return TT_IDENTITY_AGENT;
    }
    if (tt_str_eq_c(text, "site")) {
        return TT_IDENTITY_SITE;
    }
    return tt_str_eq_c(text, "user") ? TT_IDENTITY_USER : TT_IDENTITY_NONE;
}

const char *tt_role_name(enum tt_role role)
{
    switch (role) {
    case TT_IDENTITY_SERVER:
        return "server";
    case TT_IDENTITY_AGENT:
        return "agent";
    case TT_IDENTITY_SITE:
        return "site";
    case TT_IDENTITY_USER:
        return "user";
    case TT_IDENTITY_NONE:
        break;
    }
    return "none";
}

/* Splits "spiffe://<cluster>/<role>/<name>". */
static int uri_parse(struct tt_str uri, struct tt_peer_identity *out, struct tt_err *err)
{
    struct tt_str scheme = tt_str_c(SCHEME);
    if (!tt_str_starts(uri, scheme) || uri.len >= sizeof out->uri) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate's URI is not a SPIFFE id");
    }
    struct tt_str rest = tt_str_skip(uri, scheme.len);
    struct tt_str cluster = TT_STR_NONE;
    struct tt_str role = TT_STR_NONE;
    if (!tt_str_cut(&rest, '/', &cluster) || !tt_str_cut(&rest, '/', &role) ||
        !part_is_canonical(cluster, sizeof out->cluster) ||
        !name_is_valid(role_of(role), rest, sizeof out->name)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the certificate's SPIFFE id is not spiffe://<cluster>/<role>/<name>");
    }
    out->role = role_of(role);
    if (out->role == TT_IDENTITY_NONE) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate's SPIFFE id has an unknown role");
    }
    part_copy(cluster, out->cluster, sizeof out->cluster);
    part_copy(rest, out->name, sizeof out->name);
    part_copy(uri, out->uri, sizeof out->uri);
    return 0;
}

/* Parses the single URI among `names`. Other name types (DNS, IP) may also be present. */
static int uri_of_names(const GENERAL_NAMES *names, struct tt_peer_identity *out,
                        struct tt_err *err)
{
    const ASN1_IA5STRING *uri = NULL;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type != GEN_URI) {
            continue;
        }
        if (uri != NULL) {
            return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate has more than one URI SAN");
        }
        uri = name->d.uniformResourceIdentifier;
    }
    if (uri == NULL) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate has no URI SAN");
    }
    struct tt_str text =
        tt_str((const char *)ASN1_STRING_get0_data(uri), (size_t)ASN1_STRING_length(uri));
    return uri_parse(text, out, err);
}

static int uri_of_cert(X509 *cert, struct tt_peer_identity *out, struct tt_err *err)
{
    int critical = 0;
    GENERAL_NAMES *names = X509_get_ext_d2i(cert, NID_subject_alt_name, &critical, NULL);
    if (names == NULL) {
        return TT_FAIL_SSL(err, TT_EUNAUTHORIZED, "the certificate has %s subject alternative name",
                           critical == -1 ? "no" : "an unusable");
    }
    int r = uri_of_names(names, out, err);
    GENERAL_NAMES_free(names);
    return r;
}

/* The trust domain of a CA is its URI SAN without a path (SPIFFE X.509-SVID, 3.1). */
int tt_identity_domain_of_ca(X509 *ca, char out[TT_CLUSTER_NAME_SIZE], struct tt_err *err)
{
    struct tt_str scheme = tt_str_c(SCHEME);
    GENERAL_NAMES *names = X509_get_ext_d2i(ca, NID_subject_alt_name, NULL, NULL);
    bool found = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && !found; i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type != GEN_URI) {
            continue;
        }
        const ASN1_IA5STRING *uri = name->d.uniformResourceIdentifier;
        struct tt_str text =
            tt_str((const char *)ASN1_STRING_get0_data(uri), (size_t)ASN1_STRING_length(uri));
        struct tt_str domain = tt_str_skip(text, scheme.len);
        found = tt_str_starts(text, scheme) && part_is_canonical(domain, TT_CLUSTER_NAME_SIZE);
        if (found) {
            part_copy(domain, out, TT_CLUSTER_NAME_SIZE);
        }
    }
    GENERAL_NAMES_free(names);
    return found ? TT_OK
                 : TT_FAIL(err, TT_EINVALID,
                           "the CA names no trust domain (URI SAN spiffe://<cluster>)");
}

static int usage_check(X509 *cert, enum tt_role role, struct tt_err *err)
{
    if (X509_check_ca(cert) != 0) { /* also fills the cached extension flags */
        return TT_FAIL(err, TT_EUNAUTHORIZED, "a CA certificate cannot be used as an identity");
    }
    uint32_t usage = X509_get_extended_key_usage(cert);
    if (usage == UINT32_MAX) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate has no extended key usage");
    }
    bool client = (usage & XKU_SSL_CLIENT) != 0;
    bool server = (usage & XKU_SSL_SERVER) != 0;
    bool is_client_only = role == TT_IDENTITY_USER || role == TT_IDENTITY_SITE;
    bool fits = client && (role == TT_IDENTITY_AGENT || (role == TT_IDENTITY_SERVER && server) ||
                           (is_client_only && !server));
    if (!fits || (usage & ~(uint32_t)(XKU_SSL_CLIENT | XKU_SSL_SERVER)) != 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "the certificate's extended key usage does not match the role %s",
                       tt_role_name(role));
    }
    return 0;
}

void tt_identity_serial(const X509 *cert, char out[TT_SERIAL_SIZE])
{
    const ASN1_INTEGER *serial = X509_get0_serialNumber(cert);
    int size = ASN1_STRING_length(serial);
    (void)tt_hex_encode(ASN1_STRING_get0_data(serial),
                        size < SERIAL_OCTETS_MAX ? (size_t)size : SERIAL_OCTETS_MAX, out);
}

static int serial_of_cert(X509 *cert, struct tt_peer_identity *out, struct tt_err *err)
{
    const ASN1_INTEGER *serial = X509_get0_serialNumber(cert);
    int size = ASN1_STRING_length(serial);
    if (size < 1 || size > SERIAL_OCTETS_MAX || ASN1_STRING_type(serial) == V_ASN1_NEG_INTEGER) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate's serial is out of range");
    }
    tt_identity_serial(cert, out->serial);
    return 0;
}

static int expiry_of_cert(X509 *cert, struct tt_peer_identity *out, struct tt_err *err)
{
    struct tm tm = {0};
    if (ASN1_TIME_to_tm(X509_get0_notAfter(cert), &tm) != 1) {
        return TT_FAIL_SSL(err, TT_EUNAUTHORIZED, "the certificate's expiry is unreadable");
    }
    time_t seconds = timegm(&tm);
    if (seconds < 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate's expiry is before 1970");
    }
    out->not_after_ms = (uint64_t)seconds * 1000u;
    return 0;
}

/* Parses "1/<store id>/<revision>/<ms>[/<s>]", as written by tt_identity_issued_format. Returns
 * false for any other text, which comes from another issuer. */
static bool issued_parse(struct tt_str text, struct tt_peer_identity *out)
{
    struct tt_str version = TT_STR_NONE;
    struct tt_str store_id = TT_STR_NONE;
    struct tt_str revision = TT_STR_NONE;
    struct tt_str wall = TT_STR_NONE;
    uint64_t revision_number = 0;
    uint64_t wall_ms = 0;
    uint64_t intended_s = 0;
    if (!tt_str_cut(&text, '/', &version) || !tt_str_eq_c(version, "1") ||
        !tt_str_cut(&text, '/', &store_id) || !tt_str_cut(&text, '/', &revision) ||
        !tt_str_cut(&text, '/', &wall) || !tt_str_to_u64(revision, &revision_number) ||
        !tt_str_to_u64(wall, &wall_ms) || (text.ptr != NULL && !tt_str_to_u64(text, &intended_s)) ||
        !part_is_canonical(store_id, sizeof out->issued_store_id)) {
        return false;
    }
    out->issued_ms = wall_ms;
    out->intended_s = intended_s;
    if (revision_number > 0) {
        out->issued_revision = revision_number;
        part_copy(store_id, out->issued_store_id, sizeof out->issued_store_id);
    }
    return true;
}

void tt_identity_issued_format(const char *store_id, uint64_t revision, uint64_t wall_ms,
                               uint64_t intended_s, char out[TT_IDENTITY_ISSUED_SIZE])
{
    bool known = revision > 0 && store_id != NULL && store_id[0] != '\0';
    char intended[32] = "";
    if (intended_s > 0) {
        /* 20 digits. */
        (void)snprintf(intended, sizeof intended, "/%llu", (unsigned long long)intended_s);
    }
    int size =
        snprintf(out, TT_IDENTITY_ISSUED_SIZE, "1/%s/%llu/%llu%s", known ? store_id : "-",
                 (unsigned long long)(known ? revision : 0), (unsigned long long)wall_ms, intended);
    TT_ASSERT(size > 0 && size < TT_IDENTITY_ISSUED_SIZE); /* a store ID has 37 characters */
}

/* Returns the first attribute of the type `nid`, or TT_STR_NONE. */
static struct tt_str attribute_of(const X509_NAME *subject, int nid)
{
    int at = X509_NAME_get_index_by_NID(subject, nid, -1);
    if (at < 0) {
        return TT_STR_NONE;
    }
    const ASN1_STRING *value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
    return tt_str((const char *)ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
}

static int owner_of_cert(const X509_NAME *subject, struct tt_peer_identity *out, struct tt_err *err)
{
    struct tt_str owner = attribute_of(subject, NID_organizationalUnitName);
    struct tt_str revision = attribute_of(subject, NID_generationQualifier);
    if (owner.ptr == NULL) {
        return TT_OK;
    }
    if (!part_is_canonical(owner, sizeof out->owner) ||
        (revision.ptr != NULL && !tt_str_to_u64(revision, &out->owner_revision))) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate names an invalid owner");
    }
    part_copy(owner, out->owner, sizeof out->owner);
    return TT_OK;
}

static int issue_of_cert(X509 *cert, struct tt_peer_identity *out, struct tt_err *err)
{
    const X509_NAME *subject = X509_get_subject_name(cert);
    if (issued_parse(attribute_of(subject, NID_dnQualifier), out)) {
        return out->role == TT_IDENTITY_AGENT ? owner_of_cert(subject, out, err) : TT_OK;
    }
    struct tm tm = {0};
    if (ASN1_TIME_to_tm(X509_get0_notBefore(cert), &tm) != 1) {
        return TT_FAIL_SSL(err, TT_EUNAUTHORIZED, "the certificate's notBefore time is unreadable");
    }
    time_t seconds = timegm(&tm);
    out->issued_ms = seconds > 0 ? (uint64_t)seconds * 1000u : 0;
    return 0;
}

bool tt_identity_is_group(struct tt_str group)
{
    return group.len < TT_GROUP_SIZE && is_made_of(group, ":@+/");
}

static int groups_of_cert(X509 *cert, struct tt_peer_identity *out, struct tt_err *err)
{
    const X509_NAME *subject = X509_get_subject_name(cert);
    int at = -1;
    while ((at = X509_NAME_get_index_by_NID(subject, NID_organizationName, at)) >= 0) {
        const ASN1_STRING *value = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
        struct tt_str group =
            tt_str((const char *)ASN1_STRING_get0_data(value), (size_t)ASN1_STRING_length(value));
        if (out->group_count == TT_GROUPS_MAX || !tt_identity_is_group(group)) {
            return TT_FAIL(err, TT_EUNAUTHORIZED,
                           "the certificate has too many groups or an invalid group name");
        }
        part_copy(group, out->groups[out->group_count++], TT_GROUP_SIZE);
    }
    return 0;
}

int tt_identity_from_cert(X509 *cert, struct tt_peer_identity *ret_identity, struct tt_err *err)
{
    struct tt_peer_identity identity;
    memset(&identity, 0, sizeof identity);
    int r = uri_of_cert(cert, &identity, err);
    if (r == 0) {
        r = usage_check(cert, identity.role, err);
    }
    if (r == 0) {
        r = serial_of_cert(cert, &identity, err);
    }
    if (r == 0) {
        r = expiry_of_cert(cert, &identity, err);
    }
    if (r == 0) {
        r = issue_of_cert(cert, &identity, err);
    }
    if (r == 0 && identity.role == TT_IDENTITY_USER) {
        r = groups_of_cert(cert, &identity, err);
    }
    if (r != 0) {
        return r;
    }
    TT_ASSERT(identity.role != TT_IDENTITY_NONE && identity.name[0] != '\0');
    *ret_identity = identity;
    return 0;
}

int tt_identity_from_chain(const STACK_OF(X509) * chain, struct tt_peer_identity *ret_identity,
                           struct tt_err *err)
{
    int count = sk_X509_num(chain);
    if (count < 1) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the certificate has not been verified");
    }
    int r = tt_identity_from_cert(sk_X509_value(chain, 0), ret_identity, err);
    /* The holder of an intermediate's key chooses the serials of everything below it. */
    if (r == TT_OK && count > 2) {
        tt_identity_serial(sk_X509_value(chain, count - 2), ret_identity->intermediate_serial);
    }
    return r;
}

int tt_identity_format(const char *cluster, enum tt_role role, struct tt_str name, char *out,
                       size_t out_size, struct tt_err *err)
{
    struct tt_peer_identity limits;
    if (role == TT_IDENTITY_NONE || !part_is_canonical(tt_str_c(cluster), sizeof limits.cluster) ||
        !name_is_valid(role, name, sizeof limits.name)) {
        return TT_FAIL(
            err, TT_EINVALID,
            "an identity needs a role, a cluster of at most 63 and a name of at most 127 "
            "characters of [A-Za-z0-9._-]");
    }
    int size = snprintf(out, out_size, "%s%s/%s/%.*s", SCHEME, cluster, tt_role_name(role),
                        TT_STR_ARG(name));
    if (size < 0 || (size_t)size >= out_size) {
        return TT_FAIL(err, TT_EBADREQUEST, "the identity exceeds the size limit");
    }
    return 0;
}
