/* Applies a ServiceAccount to a pod before the pod is stored, regardless of its creator. Adds the
 * account name, its image pull secrets, and a volume with a token, the CA certificate and the
 * namespace at /var/run/secrets/kubernetes.io/serviceaccount. Source: Kubernetes' ServiceAccount
 * admission plugin.
 *
 * Ownership: adds to the pod's document; borrows the account.
 * Thread: any.
 * Errors: TT_EFORBIDDEN in Kubernetes' wording; TT_ETOOLARGE if the arena is full. */
#ifndef MODEL_KINDS_CORE_POD_ACCOUNT_H
#define MODEL_KINDS_CORE_POD_ACCOUNT_H

#include "lib/json/json.h"

#define TT_ACCOUNT_DEFAULT "default"
#define TT_ROOT_CA_CONFIG  "kube-root-ca.crt"
/* The row that holds the token signing keys (api/auth/token_keys.h). Without it no tokens can be
 * issued, so pods get no token volume to wait for. */
#define TT_TOKEN_KEYS_ROW "t/token-keys/serviceaccounts"

/* Returns the name of the pod's ServiceAccount: spec.serviceAccountName, else the deprecated
 * spec.serviceAccount, else "default". The string is borrowed. */
struct tt_str tt_pod_account_name(yyjson_mut_val *pod);

struct tt_pod_account {
    yyjson_val *object;     /* as stored; NULL: not found (allowed for "default") */
    bool has_tokens;        /* TT_TOKEN_KEYS_ROW exists */
    struct tt_str ns;       /* for error messages */
    uint64_t volume_random; /* random suffix of the volume name */
};
/* Sets the pod's ServiceAccount name, and copies the account's image pull secrets if the pod has
 * none. Mounts the token volume in its containers and init containers if account->has_tokens is set
 * and automounting is not disabled. Skips containers that already have a mount at the token's path.
 * Returns TT_EFORBIDDEN if the account does not exist, unless it is "default". */
int tt_pod_apply_account(yyjson_mut_doc *doc, yyjson_mut_val *pod,
                         const struct tt_pod_account *account, struct tt_err *err) TT_MUST_USE;

#endif
