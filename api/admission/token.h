/* The objects that a ServiceAccount's token is bound to: looked up when it is made and again as
 * long as it is used.
 *
 * Ownership: everything lives in the arena given. Thread: any. Errors: TT_ENOTFOUND for a token
 * whose objects are gone; TT_EUNAVAILABLE when a Secret cannot be opened here. */
#ifndef API_ADMISSION_PLUGINS_TOKEN_H
#define API_ADMISSION_PLUGINS_TOKEN_H

#include "api/admission/seal.h"
#include "api/auth/account_token.h"
#include "lib/json/json.h"

/* Where objects are read from. */
struct tt_token_source {
    struct tt_version *version;     /* borrowed */
    const struct tt_sealer *sealer; /* for Secrets; may be NULL */
    struct tt_arena *arena;         /* borrowed; of what is parsed */
    uint64_t wall_ms;               /* Unix time */
};
/* An object of the core group that lives; *ret_object NULL: there is none, or its time is over. */
int tt_token_find(const struct tt_token_source *source, const char *resource, struct tt_str ns,
                  struct tt_str name, yyjson_val **ret_object, struct tt_err *err) TT_MUST_USE;
/* Are all objects it is bound to there, with the uids it names? The node of a pod's token is only
 * told, not bound to. */
int tt_token_check(const struct tt_token_source *source, const struct tt_account_token *token,
                   struct tt_err *err) TT_MUST_USE;
/* The newest revision among these objects' rows, 0 when one is missing: while it stays the same, so
 * do they. */
uint64_t tt_token_stamp(const struct tt_version *version, const struct tt_account_token *token);

#endif
