/* Distinguishes a namespace from an earlier one of the same name, which may have belonged to
 * another tenant (ADR 0912).
 *
 * Ownership: arguments are borrowed.
 * Thread: any.
 * Errors: none; an invalid name is that of no namespace. */
#ifndef API_AUTH_RECREATION_H
#define API_AUTH_RECREATION_H

#include "store/store.h"

/* Reports whether `version` has the Namespace `ns`, and it was created after `revision`. */
bool tt_namespace_is_newer(const struct tt_version *version, struct tt_str ns, uint64_t revision);

#endif
