/* Keeps the registry of kinds in sync with the store. Each member serves the
 * CustomResourceDefinitions in its own store.
 *
 * Ownership: borrows its arguments.
 * Thread: one tt_definitions_load at a time; otherwise any.
 * Errors: none. A definition that cannot be served reports that in its status
 * (reconciler/core/definition_controller.c). */
#ifndef API_ADMISSION_DEFINITIONS_H
#define API_ADMISSION_DEFINITIONS_H

#include "model/crd/crd.h"
#include "store/version.h"

/* Reports whether the registry of kinds includes every change of a CustomResourceDefinition in the
 * store snapshot `version`. Also returns true if the registry is newer than `version`. */
bool tt_definitions_are_loaded(const struct tt_registry *registry,
                               const struct tt_version *version);
/* Updates the registry of kinds by parsing and compiling the CustomResourceDefinitions that changed
 * in `version`. A large definition takes milliseconds, so do not call this on an event loop. */
void tt_definitions_load(struct tt_registry *registry, struct tt_version *version);

#endif
