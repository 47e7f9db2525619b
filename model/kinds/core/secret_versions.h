/* The key of a Secret in which the Vault API keeps the secret's versions (api/vault/record.h).
 * Pods that mount the whole Secret or import it with envFrom do not receive this key.
 *
 * Ownership: a constant.
 * Thread: any.
 * Errors: none. */
#ifndef MODEL_KINDS_CORE_SECRET_VERSIONS_H
#define MODEL_KINDS_CORE_SECRET_VERSIONS_H

#define TT_SECRET_VERSIONS_KEY ".vault-versions"

#endif
