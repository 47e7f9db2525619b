/* Join tokens: single-use credentials with which a new server, agent, site or user obtains its
 * first certificate. A user's token is called an invitation.
 *
 * The text form, given to the operator, is lower-case hex except for the role:
 *   tutti1.<role>.<id>.<secret>.<ca-sha256>
 * The last part lets the joining machine authenticate the cluster before it trusts any CA.
 *
 * The stored form is replicated and does not contain the secret (256 random bits, so a plain
 * SHA-256 hash suffices):
 *   [keys.]tutti1.<role>.<id>.<hash>.<expires_ms>[.<name>]
 * An invitation always has a name, followed by " <validity_s> <groups>".
 * The caller enforces single use: it deletes the stored row, comparing its revision, in the
 * transaction that records the new identity.
 *
 * Ownership: plain structs; call tt_join_token_wipe on those that hold a secret.
 * Thread: any.
 * Errors: TT_EUNAUTHORIZED for an invalid token; the message never quotes the token. */
#ifndef LIB_TLS_JOIN_TOKEN_H
#define LIB_TLS_JOIN_TOKEN_H

#include "lib/tls/identity.h"

enum {
    TT_JOIN_ID_SIZE = 17,     /* 16 hex digits and the NUL */
    TT_JOIN_SECRET_SIZE = 32, /* bytes */
    TT_JOIN_HASH_SIZE = 65,   /* 64 hex digits and the NUL */
    TT_JOIN_TEXT_SIZE = 192,  /* text form, including the NUL */
    TT_JOIN_GROUPS_SIZE = TT_GROUPS_MAX * TT_GROUP_SIZE,
    TT_JOIN_STORED_SIZE = 896 /* stored form, including the NUL */
};

struct tt_join_token {
    enum tt_role role;                   /* role of the certificate to issue */
    char id[TT_JOIN_ID_SIZE];            /* key of the stored row; not secret */
    uint8_t secret[TT_JOIN_SECRET_SIZE]; /* raw random bytes; wiped by tt_join_token_wipe */
    char ca_sha256[TT_JOIN_HASH_SIZE];   /* tt_pki_ca_fingerprint */
};
struct tt_join_token_stored {
    enum tt_role role;                   /* role of the certificate to issue */
    char id[TT_JOIN_ID_SIZE];            /* token ID; key of the row */
    char secret_hash[TT_JOIN_HASH_SIZE]; /* SHA-256 of the secret, hex */
    uint64_t expires_ms;                 /* Unix time */
    char name[128];                      /* the only name allowed; "" = any */
    bool with_keys;                      /* also grants the cluster's keys; named servers only */
    uint64_t validity_s;                 /* of a user's certificate; 0: the default */
    char groups[TT_JOIN_GROUPS_SIZE];    /* of a user; see tt_join_groups_valid */
};

int tt_join_token_new(enum tt_role role, const char *ca_sha256, struct tt_join_token *ret_token,
                      struct tt_err *err) TT_MUST_USE;
void tt_join_token_format(const struct tt_join_token *token, char out[TT_JOIN_TEXT_SIZE]);
int tt_join_token_parse(struct tt_str text, struct tt_join_token *ret_token,
                        struct tt_err *err) TT_MUST_USE;
void tt_join_token_wipe(struct tt_join_token *token);

/* Fills *ret_stored with the record that servers keep of a join token: its ID, role, expiry at the
 * Unix time `expires_ms` and a hash of its secret. `name` ([A-Za-z0-9._-]) restricts which name may
 * join with it; "" or NULL allows any. Returns TT_EINVALID for an invalid name. Persists
 * nothing. */
int tt_join_token_store(const struct tt_join_token *token, uint64_t expires_ms, const char *name,
                        struct tt_join_token_stored *ret_stored, struct tt_err *err) TT_MUST_USE;
/* Reports whether `groups` is empty or a comma-separated list of at most TT_GROUPS_MAX names. A
 * name has 1 to 63 printable ASCII characters other than the space. Certificates allow fewer
 * characters (tt_identity_is_group). */
bool tt_join_groups_valid(struct tt_str groups);
void tt_join_stored_format(const struct tt_join_token_stored *stored,
                           char out[TT_JOIN_STORED_SIZE]);
int tt_join_stored_parse(struct tt_str text, struct tt_join_token_stored *ret_stored,
                         struct tt_err *err) TT_MUST_USE;
/* Verifies that `token` has the ID, role and secret (compared in constant time) of `stored`, has
 * not expired at the Unix time `wall_ms` and allows `name`, which must be a valid identity name.
 * Returns TT_EUNAUTHORIZED otherwise. Does not consume the token; the caller enforces single
 * use. */
int tt_join_token_verify(const struct tt_join_token *token,
                         const struct tt_join_token_stored *stored, struct tt_str name,
                         uint64_t wall_ms, struct tt_err *err) TT_MUST_USE;

#endif
