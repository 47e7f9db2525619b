/* The keys that sign ServiceAccounts' tokens: one set for the whole cluster, a sealed row of the
 * store, so that every server signs with the same key and a restored cluster knows its tokens.
 *
 *   rotate: a new key signs from now on; the old ones verify until their last tokens have ended
 *   distrust: the same, and the old ones are dropped: every token they signed is dead at once
 * Each key has the issuer it signs for: changing that is a rotation, too.
 * Ownership: the caller owns a set; what it returns is borrowed. Thread: immutable once made.
 * Errors: TT_ECORRUPT for a text that is no set; none holds key material. */
#ifndef API_AUTH_TOKEN_KEYS_H
#define API_AUTH_TOKEN_KEYS_H

#include "lib/tls/signing_key.h"

#define TT_TOKEN_ISSUER_DEFAULT "https://kubernetes.default.svc.cluster.local"

enum {
    TT_TOKEN_KEYS_MAX = 16,
    TT_TOKEN_ISSUER_SIZE = 256,
    TT_TOKEN_LIFE_S_MAX = 365 * 24 * 3600, /* of any token: how long an old key is needed */
};

struct tt_token_key {
    struct tt_signing_key *key;        /* owned by the set */
    char issuer[TT_TOKEN_ISSUER_SIZE]; /* whom its tokens name as their issuer */
    uint64_t created_ms;               /* Unix time */
    uint64_t retired_ms;               /* Unix time since when it signs no more; 0: it signs */
};
struct tt_token_keys;

/* A set with one new key. issuer: an https URL. */
int tt_token_keys_new(struct tt_str issuer, uint64_t wall_ms, struct tt_token_keys **ret_keys,
                      struct tt_err *err) TT_MUST_USE;
/* A copy with a new key that signs; issuer "": as before. Keys whose tokens have all ended are left
 * out, and with distrust all others. TT_ECONFLICT when TT_TOKEN_KEYS_MAX are still needed. */
int tt_token_keys_rotate(const struct tt_token_keys *keys, struct tt_str issuer, bool distrust,
                         uint64_t wall_ms, struct tt_token_keys **ret_keys,
                         struct tt_err *err) TT_MUST_USE;
void tt_token_keys_free(struct tt_token_keys *keys); /* NULL is fine */
TT_DEFINE_AUTO(tt_token_keys)

/* The text to seal, with the private keys. buf: wipe it. */
int tt_token_keys_write(const struct tt_token_keys *keys, struct tt_buf *buf,
                        struct tt_err *err) TT_MUST_USE;
int tt_token_keys_parse(struct tt_str text, struct tt_token_keys **ret_keys,
                        struct tt_err *err) TT_MUST_USE;

size_t tt_token_keys_count(const struct tt_token_keys *keys);
/* 0 is the newest, the one that signs. */
const struct tt_token_key *tt_token_keys_at(const struct tt_token_keys *keys, size_t index);
/* NULL: none of this id. */
const struct tt_token_key *tt_token_keys_find(const struct tt_token_keys *keys, struct tt_str id);
/* Is it still needed at this time? */
bool tt_token_key_is_live(const struct tt_token_key *key, uint64_t wall_ms);
/* Appends the public halves as a JWK Set (RFC 7517). */
void tt_token_keys_jwks(const struct tt_token_keys *keys, uint64_t wall_ms, struct tt_buf *buf);

#endif
