/* Authenticates clients without a certificate by their ServiceAccount token (Authorization:
 * Bearer).
 *
 * Each worker verifies a token's signature once and then caches the token by its digest. The bound
 * objects are checked on every request, and twice a second while a request is open, so a watch ends
 * when its token becomes invalid. An invalid token gets a 401 and is never treated as anonymous.
 *
 * Ownership: the worker owns its cache; each request holds a reference to its token.
 * Thread: the worker's.
 * Errors: TT_EUNAUTHORIZED; TT_EUNAVAILABLE without the key that decrypts the signing keys. */
#ifndef API_SERVE_BEARER_H
#define API_SERVE_BEARER_H

#include "api/admission/token.h"
#include "api/auth/auth.h"
#include "base/map.h"
#include "base/queue.h"
#include "model/object/object.h"
#include "store/txn.h"

struct api_request;
struct tt_api;
struct tt_api_worker;

enum { API_BEARERS_MAX = 1024 }; /* cached per worker, with LRU eviction */
enum { API_BEARER_RECHECK_MS = 500 };

struct api_bearers {
    struct tt_map *cache;       /* struct api_bearer by digest; each retained */
    struct tt_map *objects;     /* owned; see tt_token_cache_new */
    struct tt_list lru;         /* struct api_bearer; least recently used first */
    struct tt_list requests;    /* open requests with a token or a session, by bearer_link */
    struct tt_token_keys *keys; /* owned; as of keys_revision; may be NULL */
    uint64_t keys_revision;     /* of the row that keys was read from */
    uint64_t swept_ms;          /* monotonic time of the last check of open requests */
    uint64_t swept_revision;    /* revision used for that check */
};
void api_bearers_init(struct api_bearers *bearers);
void api_bearers_fini(struct api_bearers *bearers);

/* Authenticates the request by the token in its Authorization header (Bearer, or the Basic password
 * on routes that allow it) and sets rq->subject and rq->bearer. If `version` is NULL, uses the
 * newest local store version; TT_ENOTFOUND then means that it may be stale, and the caller must
 * retry with an up-to-date one (api_barrier). With a `version`, that case is TT_EUNAUTHORIZED, like
 * any invalid token. */
int api_bearer_identify(struct api_request *rq, struct tt_version *version,
                        struct tt_err *err) TT_MUST_USE;
/* Reports whether this cluster signed the request's token, for any audience, and the token is
 * within its validity period. Does not check the objects that it is bound to. Uses the newest local
 * version. */
bool api_bearer_is_ours(struct api_request *rq);
/* Releases the request's reference to its bearer token. Call it when the request ends. Does nothing
 * if the request has no token. */
void api_bearer_release(struct api_request *rq);
/* Checks that the request's token (rq->bearer, which must be set) is still valid in `version`.
 * Returns TT_EUNAUTHORIZED if it has expired or was revoked, or TT_ENOTFOUND if its signing key or
 * an object that it is bound to is gone. */
int api_bearer_confirm(struct api_request *rq, struct tt_version *version,
                       struct tt_err *err) TT_MUST_USE;

/* Sets *ret_keys to the ServiceAccount token signing keys in `version`, or to NULL if there are
 * none. The worker caches them, and they are borrowed until the next call of this function or of
 * one that checks a token. */
int api_token_keys(struct tt_api_worker *worker, struct tt_version *version,
                   const struct tt_token_keys **ret_keys, struct tt_err *err) TT_MUST_USE;
/* Parses the ServiceAccount token `text` into *ret_token and verifies its signature, validity
 * period, revocation and bound objects, but not its audience. Returns TT_ENOTFOUND if its signing
 * key or an object that it is bound to is missing from `version`. */
int api_token_read(struct tt_api_worker *worker, struct tt_version *version, struct tt_arena *arena,
                   struct tt_str text, struct tt_account_token *ret_token,
                   struct tt_err *err) TT_MUST_USE;
/* Does the part of api_token_read whose cost is constant: all but the check of bound objects. */
int api_token_verify(struct tt_api_worker *worker, struct tt_version *version,
                     struct tt_arena *arena, struct tt_str text, struct tt_account_token *ret_token,
                     struct tt_err *err) TT_MUST_USE;
/* Does the rest of api_token_read, whose cost depends on the size of the bound objects. */
int api_token_check_objects(struct tt_api_worker *worker, struct tt_version *version,
                            const struct tt_account_token *token, struct tt_err *err) TT_MUST_USE;
/* Reports whether the token's audiences include its own issuer, which is the API server's
 * audience. */
bool api_token_has_api_audience(const struct tt_account_token *token);
/* Builds the token's subject: the user system:serviceaccount:NS:NAME with the ServiceAccount
 * groups, and the token's ID, pod and node as extras. It borrows from `token` and allocates in the
 * arena. Returns false if the arena is full. */
bool api_token_subject(struct tt_arena *arena, const struct tt_account_token *token,
                       struct tt_subject *ret_subject) TT_MUST_USE;
/* Decrypts and parses the ServiceAccount token signing keys stored in `item`. The caller owns
 * *ret_keys. Returns TT_EUNAVAILABLE if `sealer` is NULL. */
int api_token_keys_decrypt(const struct tt_sealer *sealer, const struct tt_item *item,
                           struct tt_token_keys **ret_keys, struct tt_err *err) TT_MUST_USE;
/* Builds the transaction operation that stores the token signing keys, encrypted. Its data is
 * allocated in the arena. `sealer` must not be NULL. */
int api_token_keys_put(const struct tt_sealer *sealer, const struct tt_token_keys *keys,
                       struct tt_arena *arena, struct tt_txn_op *ret_op,
                       struct tt_err *err) TT_MUST_USE;

#endif
