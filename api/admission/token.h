/* Looks up the objects that a ServiceAccount token is bound to, when the token is issued and for as
 * long as it is used.
 *
 * Ownership: results live in the given arena.
 * Thread: any.
 * Errors: TT_ENOTFOUND if a bound object was deleted; TT_EUNAVAILABLE if this server cannot decrypt
 * a Secret. */
#ifndef API_ADMISSION_TOKEN_H
#define API_ADMISSION_TOKEN_H

#include "api/admission/seal.h"
#include "api/auth/account_token.h"
#include "base/map.h"
#include "lib/json/json.h"

/* Where objects are read from. */
struct tt_token_source {
    struct tt_version *version;     /* borrowed */
    const struct tt_sealer *sealer; /* decrypts Secrets; may be NULL */
    struct tt_arena *arena;         /* borrowed; holds parsed objects */
    uint64_t wall_ms;               /* Unix time */
};
/* Looks up an object of the core API group by its plural `resource`, and decrypts and parses it
 * into *ret_object. Returns TT_OK with *ret_object NULL if it does not exist or its
 * deletionTimestamp passed more than TT_TOKEN_SKEW_S ago. */
int tt_token_find(const struct tt_token_source *source, const char *resource, struct tt_str ns,
                  struct tt_str name, yyjson_val **ret_object, struct tt_err *err) TT_MUST_USE;
/* Creates a cache of the uids and deletion times of bound objects. Free it with tt_map_free. */
struct tt_map *tt_token_cache_new(void);
/* Checks that every object that the token is bound to exists with the expected uid, and returns
 * TT_ENOTFOUND otherwise. An object whose deletionTimestamp passed more than TT_TOKEN_SKEW_S ago
 * counts as missing. The node in a pod's token is informational and is not checked. Parses each
 * revision of an object once for all its tokens. */
int tt_token_check_cached(const struct tt_token_source *source, struct tt_map *cache,
                          const struct tt_account_token *token, struct tt_err *err) TT_MUST_USE;
/* Returns the highest modification revision among the objects that a ServiceAccount token is bound
 * to, or 0 if one is missing. Ignores the node in a pod's token. The objects are unchanged for as
 * long as this value is. */
uint64_t tt_token_stamp(const struct tt_version *version, const struct tt_account_token *token);

#endif
