/* The registry of kinds, fed from the store: every member serves what the CustomResourceDefinitions
 * of its own store say.
 *
 * Ownership: borrows everything. Thread: tt_definitions_take one at a time, the rest any. Errors:
 * none; what cannot be served says so in its status (reconciler/core/definition_controller.c). */
#ifndef API_ADMISSION_DEFINITIONS_H
#define API_ADMISSION_DEFINITIONS_H

#include "model/crd/crd.h"
#include "store/version.h"

/* Has the registry what this version's definitions say? */
bool tt_definitions_are_known(const struct tt_registry *registry, const struct tt_version *version);
/* Reads and compiles what changed: milliseconds for a large definition, so not on a loop. */
void tt_definitions_take(struct tt_registry *registry, struct tt_version *version);

#endif
