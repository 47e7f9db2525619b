#include "lib/tls/join_token.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdio.h>

#include "base/rng.h"

/* Both text forms consist of five or six dot-separated parts in a fixed order and a canonical
 * spelling: lower-case hex of exact length, canonical decimal and a known role. Text that does not
 * round-trip is rejected.
 * The stored hash also covers a label and the ID, so a hash obtained elsewhere cannot be reused. */

static const char PREFIX[] = "tutti1";
#define WITH_KEYS TT_STR("keys.") /* servers without support reject such a token */
enum { ID_BYTES = 8, HASH_BYTES = 32 };
_Static_assert(2 * ID_BYTES + 1 == TT_JOIN_ID_SIZE, "hex of the id");
_Static_assert(2 * HASH_BYTES + 1 == TT_JOIN_HASH_SIZE, "hex of a SHA-256");

static bool is_hex(struct tt_str text, size_t len)
{
    if (text.len != len) {
        return false;
    }
    for (size_t i = 0; i < len; i++) {
        char c = text.ptr[i];
        if (!((c >= '0' && c <= '9') || (c >= 'a' && c <= 'f'))) {
            return false;
        }
    }
    return true;
}

static void copy_text(struct tt_str text, char *out)
{
    if (text.len > 0) {
        memcpy(out, text.ptr, text.len);
    }
    out[text.len] = '\0';
}

static void secret_hash(const struct tt_join_token *token, char out[TT_JOIN_HASH_SIZE])
{
    static const char label[] = "tutti join token";
    uint8_t input[sizeof label + TT_JOIN_ID_SIZE + TT_JOIN_SECRET_SIZE];
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    memcpy(input, label, sizeof label);
    memcpy(input + sizeof label, token->id, TT_JOIN_ID_SIZE);
    memcpy(input + sizeof label + TT_JOIN_ID_SIZE, token->secret, TT_JOIN_SECRET_SIZE);
    int r = EVP_Digest(input, sizeof input, digest, &size, EVP_sha256(), NULL);
    TT_ASSERT(r == 1 && size == HASH_BYTES); /* SHA-256 over memory cannot fail */
    OPENSSL_cleanse(input, sizeof input);
    (void)tt_hex_encode(digest, size, out);
}

static bool role_may_join(enum tt_role role)
{
    return role == TT_IDENTITY_SERVER || role == TT_IDENTITY_AGENT || role == TT_IDENTITY_SITE ||
           role == TT_IDENTITY_USER;
}

static bool role_parse(struct tt_str text, enum tt_role *ret_role)
{
    for (enum tt_role role = TT_IDENTITY_SERVER; role <= TT_IDENTITY_USER; role++) {
        if (role_may_join(role) && tt_str_eq_c(text, tt_role_name(role))) {
            *ret_role = role;
            return true;
        }
    }
    return false;
}

int tt_join_token_new(enum tt_role role, const char *ca_sha256, struct tt_join_token *ret_token,
                      struct tt_err *err)
{
    uint8_t id[ID_BYTES];
    if (!role_may_join(role) || !is_hex(tt_str_c(ca_sha256), TT_JOIN_HASH_SIZE - 1)) {
        return TT_FAIL(err, TT_EINVALID, "a join token requires a role and a CA fingerprint");
    }
    memset(ret_token, 0, sizeof *ret_token);
    ret_token->role = role;
    tt_random_bytes(id, sizeof id);
    (void)tt_hex_encode(id, sizeof id, ret_token->id);
    tt_random_bytes(ret_token->secret, sizeof ret_token->secret);
    copy_text(tt_str_c(ca_sha256), ret_token->ca_sha256);
    return 0;
}

void tt_join_token_format(const struct tt_join_token *token, char out[TT_JOIN_TEXT_SIZE])
{
    char secret[2 * TT_JOIN_SECRET_SIZE + 1];
    (void)tt_hex_encode(token->secret, sizeof token->secret, secret);
    int size = snprintf(out, TT_JOIN_TEXT_SIZE, "%s.%s.%s.%s.%s", PREFIX, tt_role_name(token->role),
                        token->id, secret, token->ca_sha256);
    OPENSSL_cleanse(secret, sizeof secret);
    TT_ASSERT(size > 0 && size < TT_JOIN_TEXT_SIZE);
}

/* Parses the prefix, role and ID that begin both forms. */
static bool head_parse(struct tt_str *text, enum tt_role *ret_role, char ret_id[TT_JOIN_ID_SIZE])
{
    struct tt_str prefix = TT_STR_NONE;
    struct tt_str role = TT_STR_NONE;
    struct tt_str id = TT_STR_NONE;
    if (!tt_str_cut(text, '.', &prefix) || !tt_str_eq_c(prefix, PREFIX) ||
        !tt_str_cut(text, '.', &role) || !role_parse(role, ret_role) ||
        !tt_str_cut(text, '.', &id) || !is_hex(id, TT_JOIN_ID_SIZE - 1)) {
        return false;
    }
    copy_text(id, ret_id);
    return true;
}

int tt_join_token_parse(struct tt_str text, struct tt_join_token *ret_token, struct tt_err *err)
{
    struct tt_join_token token;
    struct tt_str rest = tt_str_trim(text);
    struct tt_str secret = TT_STR_NONE;
    memset(&token, 0, sizeof token);
    if (!head_parse(&rest, &token.role, token.id) || !tt_str_cut(&rest, '.', &secret) ||
        !is_hex(secret, sizeof token.secret * 2) || !is_hex(rest, TT_JOIN_HASH_SIZE - 1)) {
        return TT_FAIL(err, TT_EUNAUTHORIZED,
                       "not a join token (tutti1.<role>.<id>.<secret>.<ca hash>)");
    }
    ptrdiff_t size = tt_hex_decode(secret, token.secret, sizeof token.secret);
    TT_ASSERT(size == (ptrdiff_t)sizeof token.secret);
    copy_text(rest, token.ca_sha256);
    *ret_token = token;
    tt_join_token_wipe(&token);
    return 0;
}

void tt_join_token_wipe(struct tt_join_token *token)
{
    OPENSSL_cleanse(token, sizeof *token);
}

static bool name_is_valid(struct tt_str name)
{
    char uri[sizeof((struct tt_peer_identity *)NULL)->uri];
    return tt_identity_format("x", TT_IDENTITY_AGENT, name, uri, sizeof uri, NULL) == 0;
}

int tt_join_token_store(const struct tt_join_token *token, uint64_t expires_ms, const char *name,
                        struct tt_join_token_stored *ret_stored, struct tt_err *err)
{
    struct tt_str bound = tt_str_c(name);
    if (bound.len > 0 && !name_is_valid(bound)) {
        return TT_FAIL(err, TT_EINVALID, "a join token's name may contain only [A-Za-z0-9._-]");
    }
    memset(ret_stored, 0, sizeof *ret_stored);
    ret_stored->role = token->role;
    memcpy(ret_stored->id, token->id, sizeof ret_stored->id);
    secret_hash(token, ret_stored->secret_hash);
    ret_stored->expires_ms = expires_ms;
    copy_text(bound, ret_stored->name);
    return 0;
}

bool tt_join_groups_valid(struct tt_str groups)
{
    struct tt_str rest = groups.len > 0 ? groups : TT_STR_NONE;
    struct tt_str group = TT_STR_NONE;
    bool ok = true;
    for (size_t i = 0; i < groups.len; i++) {
        ok &= groups.ptr[i] > ' ' && groups.ptr[i] <= '~';
    }
    for (int count = 0; ok && tt_str_cut(&rest, ',', &group); count++) {
        ok = count < TT_GROUPS_MAX && group.len > 0 && group.len < TT_GROUP_SIZE;
    }
    return ok;
}

/* Parses what follows an invitation's name, and leaves only the name in *text. */
static bool invitation_parse(struct tt_str *text, struct tt_join_token_stored *stored)
{
    struct tt_str rest = *text;
    struct tt_str validity = TT_STR_NONE;
    if (!tt_str_cut(&rest, ' ', text) || text->len == 0 || !tt_str_cut(&rest, ' ', &validity) ||
        !tt_str_to_u64(validity, &stored->validity_s) || !tt_join_groups_valid(rest)) {
        return false;
    }
    copy_text(rest, stored->groups);
    return true;
}

void tt_join_stored_format(const struct tt_join_token_stored *stored, char out[TT_JOIN_STORED_SIZE])
{
    int size = snprintf(out, TT_JOIN_STORED_SIZE, "%s%s.%s.%s.%s.%llu%s%s",
                        stored->with_keys ? WITH_KEYS.ptr : "", PREFIX, tt_role_name(stored->role),
                        stored->id, stored->secret_hash, (unsigned long long)stored->expires_ms,
                        stored->name[0] != '\0' ? "." : "", stored->name);
    if (size > 0 && stored->role == TT_IDENTITY_USER) {
        size += snprintf(out + size, TT_JOIN_STORED_SIZE - (size_t)size, " %llu %s",
                         (unsigned long long)stored->validity_s, stored->groups);
    }
    TT_ASSERT(size > 0 && size < TT_JOIN_STORED_SIZE);
}

int tt_join_stored_parse(struct tt_str text, struct tt_join_token_stored *ret_stored,
                         struct tt_err *err)
{
    struct tt_join_token_stored stored;
    struct tt_str rest = text;
    struct tt_str hash = TT_STR_NONE;
    struct tt_str expires = TT_STR_NONE;
    memset(&stored, 0, sizeof stored);
    stored.with_keys = tt_str_starts(rest, WITH_KEYS);
    rest = stored.with_keys ? tt_str_skip(rest, WITH_KEYS.len) : rest;
    if (!head_parse(&rest, &stored.role, stored.id) || !tt_str_cut(&rest, '.', &hash) ||
        !is_hex(hash, TT_JOIN_HASH_SIZE - 1) || !tt_str_cut(&rest, '.', &expires) ||
        !tt_str_to_u64(expires, &stored.expires_ms) ||
        (stored.role == TT_IDENTITY_USER && !invitation_parse(&rest, &stored)) ||
        (rest.len > 0 && !name_is_valid(rest)) ||
        (stored.with_keys && (stored.role != TT_IDENTITY_SERVER || rest.len == 0))) {
        return TT_FAIL(err, TT_ECORRUPT, "a stored join token is malformed");
    }
    copy_text(hash, stored.secret_hash);
    copy_text(rest, stored.name);
    *ret_stored = stored;
    return 0;
}

int tt_join_token_verify(const struct tt_join_token *token,
                         const struct tt_join_token_stored *stored, struct tt_str name,
                         uint64_t wall_ms, struct tt_err *err)
{
    char hash[TT_JOIN_HASH_SIZE];
    secret_hash(token, hash);
    bool same = CRYPTO_memcmp(hash, stored->secret_hash, sizeof hash) == 0;
    /* Use one message for every check that an attacker could probe. */
    if (!same || token->role != stored->role || strcmp(token->id, stored->id) != 0) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the join token is not valid");
    }
    if (wall_ms >= stored->expires_ms) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the join token has expired");
    }
    if (!name_is_valid(name) || (stored->name[0] != '\0' && !tt_str_eq_c(name, stored->name))) {
        return TT_FAIL(err, TT_EUNAUTHORIZED, "the join token is for another name");
    }
    return 0;
}
