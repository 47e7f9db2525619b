/* Clients without a certificate that show a ServiceAccount's token (Authorization: Bearer …).
 *
 * A token's signature is checked once by each worker and then known by its digest; that what it is
 * bound to is still there is looked at with each request, and twice a second while one is open: a
 * watch ends with its token. A token that does not count is answered 401, never taken for nobody's.
 * Ownership: the worker owns its bearers; a request holds a reference to its own. Thread: the
 * worker's. Errors: TT_EUNAUTHORIZED; TT_EUNAVAILABLE without the key that opens the signing keys.
 */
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

enum { API_BEARERS_MAX = 1024 }; /* known to one worker; then the least used is forgotten */
enum { API_BEARER_RECHECK_MS = 500 };

struct api_bearers {
    struct tt_map *known;       /* struct api_bearer by digest; a reference each */
    struct tt_list used;        /* struct api_bearer by used, the least recently used first */
    struct tt_list requests;    /* struct api_request by bearer_link: open ones with a token */
    struct tt_token_keys *keys; /* owned; as of keys_revision; NULL: none read */
    uint64_t keys_revision;     /* of the row that keys was read from */
    uint64_t swept_ms;          /* monotonic: when requests were looked through last */
    uint64_t swept_revision;    /* of the version by which they were */
};
void api_bearers_init(struct api_bearers *bearers);
void api_bearers_fini(struct api_bearers *bearers);

/* Fills rq->subject from the Authorization header. version NULL: the newest at hand; TT_ENOTFOUND
 * then says that a newer one may know the token: ask again behind a barrier, with its version. */
int api_bearer_identify(struct api_request *rq, struct tt_version *version,
                        struct tt_err *err) TT_MUST_USE;
/* Did this cluster sign the token of a request, whomever it is for? Told by what is at hand. */
bool api_bearer_is_ours(struct api_request *rq);
void api_bearer_release(
    struct api_request *rq); /* at the request's end; without a token: nothing */
/* Checks that the token of an authenticated request is still valid in this version. */
int api_bearer_confirm(struct api_request *rq, struct tt_version *version,
                       struct tt_err *err) TT_MUST_USE;

/* token_keys.c: the signing keys as of the version; *ret_keys NULL: it has none. Borrowed until the
 * next call. */
int api_token_keys(struct tt_api_worker *worker, struct tt_version *version,
                   const struct tt_token_keys **ret_keys, struct tt_err *err) TT_MUST_USE;
/* Everything about a token but its audience. TT_ENOTFOUND: this version does not bear it out. */
int api_token_read(struct tt_api_worker *worker, struct tt_version *version, struct tt_arena *arena,
                   struct tt_str text, struct tt_account_token *ret_token,
                   struct tt_err *err) TT_MUST_USE;
/* May the API be asked with it? */
bool api_token_is_for_us(const struct tt_account_token *token);
/* The subject it stands for: views of the token's texts; the rest in the arena. */
bool api_token_subject(struct tt_arena *arena, const struct tt_account_token *token,
                       struct tt_subject *ret_subject) TT_MUST_USE;
/* token_keys.c: the set in this row. */
int api_token_keys_open(const struct tt_sealer *sealer, const struct tt_item *item,
                        struct tt_token_keys **ret_keys, struct tt_err *err) TT_MUST_USE;
/* The put of this set; all its texts lie in the arena. */
int api_token_keys_put(const struct tt_sealer *sealer, const struct tt_token_keys *keys,
                       struct tt_arena *arena, struct tt_txn_op *ret_op,
                       struct tt_err *err) TT_MUST_USE;

#endif
