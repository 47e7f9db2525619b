/* The front-proxy identity, with which servers authenticate to extension API servers. Those trust
 * the X-Remote-* headers of a client with this identity, so it has a CA of its own (ADR 0448).
 *
 * Ownership: a credential owns its buffers.
 * Thread: a credential belongs to one worker.
 * Errors: TT_EUNAVAILABLE until bootstrap has created the CA. */
#ifndef API_ROUTES_AGGREGATION_FRONT_PROXY_H
#define API_ROUTES_AGGREGATION_FRONT_PROXY_H

#include "api/serve/api.h"
#include "store/txn.h"

#define FRONT_PROXY_CERT_ROW "t/front-proxy/certificate" /* of the CA, in PEM */
#define FRONT_PROXY_KEY_ROW  "t/front-proxy/key"         /* of the CA, encrypted */
/* The ConfigMap in kube-system from which extension API servers read the CA. */
#define FRONT_PROXY_CONFIG "extension-apiserver-authentication"
/* The identity with which servers read discovery and OpenAPI documents. */
#define FRONT_PROXY_OWN_HEADERS                                                                    \
    "x-remote-user: system:kube-aggregator\r\nx-remote-group: system:masters\r\n"

struct front_proxy_credential {
    struct tt_buf cert, key; /* PEM */
    uint64_t ca_revision;    /* of FRONT_PROXY_CERT_ROW; 0: none issued */
    uint64_t issued_ms;      /* Unix time */
};
/* Issues a new client certificate and key into `credential`, which must be zeroed before the first
 * call, unless it has one from the current CA that is less than an hour old. */
int front_proxy_refresh(struct front_proxy_credential *credential,
                        const struct tt_api_config *config, const struct tt_version *version,
                        struct tt_err *err) TT_MUST_USE;
void front_proxy_fini(struct front_proxy_credential *credential);

/* Generates a CA, and builds in the arena the transaction operations that store its certificate and
 * its encrypted key. The caller commits them. config->sealer must not be NULL. */
int front_proxy_new_ca(const struct tt_api_config *config, struct tt_arena *arena,
                       struct tt_txn_op ret_ops[2], struct tt_err *err) TT_MUST_USE;
/* Returns the manifest of the ConfigMap for the CA `ca_pem`, or NULL if the arena is full. */
const char *front_proxy_manifest(struct tt_arena *arena, struct tt_str ca_pem);

#endif
