/* Access keys: Secrets that let programs sign requests (api/auth/signature.h) as a ServiceAccount
 * of their namespace.
 *
 * The id of a key is NAMESPACE.NAME of its Secret. It counts until the Secret or the ServiceAccount
 * is deleted; another one of the same name does not revive it.
 * Ownership: everything lives in the arena of the source. Thread: any. Errors: TT_ENOTFOUND: the
 * version knows no such key. */
#ifndef API_ADMISSION_PLUGINS_ACCESS_KEY_H
#define API_ADMISSION_PLUGINS_ACCESS_KEY_H

#include "api/admission/token.h"

#define TT_ACCESS_KEY_TYPE "tutti.dev/access-key" /* of the Secret */

struct tt_access_key {
    struct tt_str secret;          /* what requests are signed with */
    struct tt_account_token token; /* whom it stands for: namespace and ServiceAccount */
};
int tt_access_key_read(const struct tt_token_source *source, struct tt_str id,
                       struct tt_access_key *ret_key, struct tt_err *err) TT_MUST_USE;

#endif
