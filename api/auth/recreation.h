/* Distinguishes a namespace from an earlier one of the same name, which may have belonged to
 * another tenant (ADR 0912).
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: documented per function; an invalid name is that of no namespace. */
#ifndef API_AUTH_RECREATION_H
#define API_AUTH_RECREATION_H

#include "store/store.h"

/* Returns the revision at which the Namespace `ns` was created, or 0 if it does not exist. */
uint64_t tt_namespace_revision(const struct tt_version *version, struct tt_str ns);
/* Reports whether `version` has the Namespace `ns`, and it was created after `revision`. */
bool tt_namespace_is_newer(const struct tt_version *version, struct tt_str ns, uint64_t revision);
/* Reports whether the namespace `owner` is newer than the one that a node's certificate names. The
 * revisions are those of the certificate. `owner_revision` may be 0; `issued_revision` alone is not
 * enough, because undoing a recovery returns to earlier revisions. */
bool tt_node_owner_is_newer(const struct tt_version *version, struct tt_str owner,
                            uint64_t owner_revision, uint64_t issued_revision);
/* Returns TT_EFORBIDDEN if `node` belongs to a namespace `owner` that was created at `revision`,
 * and a restore has brought back an earlier namespace of that name. */
int tt_check_node_owner(const struct tt_version *version, struct tt_str node, struct tt_str owner,
                        uint64_t revision, struct tt_err *err) TT_MUST_USE;

#endif
