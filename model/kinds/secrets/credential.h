/* The rules of dynamic secrets that the API and the controllers share.
 *
 * A holder obtains a credential by creating a CredentialLease. When the lease is Ready, the Secret
 * with the lease's name holds the credential. Changing the spec (renewTime, ttl) renews the lease,
 * and deleting it revokes the credential. The lease remains until the revocation has succeeded.
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_SECRETS_CREDENTIAL_H
#define MODEL_KINDS_SECRETS_CREDENTIAL_H

#include "lib/json/json.h"

#define TT_SECRETS_GROUP "secrets.tutti.dev"
/* Keeps a deleted lease until its credential is revoked. */
#define TT_LEASE_FINALIZER TT_SECRETS_GROUP "/revoke"
/* Annotations of a workload: the request for restarts when its Secrets or ConfigMaps change, and
 * the restart controller's checksum of them. */
#define TT_RESTART_ON_CHANGE TT_SECRETS_GROUP "/restart-on-change"
#define TT_RESTART_CHECKSUM  TT_SECRETS_GROUP "/checksum"
enum { TT_STS_TTL_S_MIN = 900 }; /* AWS's minimum */

/* Reports whether the CredentialSource `source` allows claims from the namespace `ns`: its
 * spec.namespaces lists `ns` or "*". An empty list allows none. */
bool tt_credential_source_grants(yyjson_val *source, struct tt_str ns);
/* Reports whether the DNS name `name` matches an entry of the CredentialSource's
 * spec.pki.allowedNames. In an entry, the first "{namespace}" stands for `ns`, and a leading "*."
 * matches subdomains at any depth. Does not check spec.namespaces. */
bool tt_credential_source_allows_name(yyjson_val *source, struct tt_str ns, struct tt_str name);
/* Converts a Go duration to whole seconds. Returns 0 if it is missing, invalid or negative. */
int64_t tt_credential_seconds(struct tt_str duration);

#endif
