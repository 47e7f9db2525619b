/* What a pod gets of its ServiceAccount before it is stored, whoever creates it: the account's
 * name, its image pull secrets, and a volume with a token, the authority's certificate and the
 * namespace at /var/run/secrets/kubernetes.io/serviceaccount. Source: Kubernetes' admission of
 * ServiceAccounts.
 *
 * Ownership: adds to the pod's document; the account is borrowed. Thread: any. Errors:
 * TT_EFORBIDDEN as Kubernetes words it, TT_ETOOLARGE without room. */
#ifndef MODEL_KINDS_CORE_POD_ACCOUNT_H
#define MODEL_KINDS_CORE_POD_ACCOUNT_H

#include "lib/json/json.h"

#define TT_ACCOUNT_DEFAULT "default"
#define TT_ROOT_CA_CONFIG  "kube-root-ca.crt"
/* The row of the keys that sign tokens (api/auth/token_keys.h): without it there are none, and no
 * pod is made to wait for one. */
#define TT_TOKEN_KEYS_ROW "t/token-keys/serviceaccounts"

/* The name of the ServiceAccount that a pod is to have; borrowed. */
struct tt_str tt_pod_account_name(yyjson_mut_val *pod);

struct tt_pod_account {
    yyjson_val *object; /* as stored; NULL: there is none (yet: it is fine for the default one) */
    bool has_tokens;    /* TT_TOKEN_KEYS_ROW is there */
    struct tt_str ns;   /* of both; for messages */
    uint64_t volume_random; /* makes the volume's name unique in the pod */
};
int tt_pod_take_account(yyjson_mut_doc *doc, yyjson_mut_val *pod,
                        const struct tt_pod_account *account, struct tt_err *err) TT_MUST_USE;

#endif
