/* The subset of Vault's HTTP API that clients use to read and write secrets, as a dialect of the
 * object API on the paths below /v1/ (docs/guides/governance/vault.md).
 *
 * Ownership: the dialect is a constant.
 * Thread: the workers'.
 * Errors: sent to the client in Vault's format. */
#ifndef API_VAULT_VAULT_H
#define API_VAULT_VAULT_H

struct api_dialect;
extern const struct api_dialect tt_vault_dialect;

#endif
