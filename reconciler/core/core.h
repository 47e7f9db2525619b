/* The reconcilers of the object model itself: namespace deletion, the garbage collector, the end of
 * old Events, and what every namespace has.
 *
 * Ownership: controllers are the caller's until tt_controller_free. Thread: the engine's loop.
 * Errors: told by the engine, which plans again. */
#ifndef RECONCILER_CORE_CORE_H
#define RECONCILER_CORE_CORE_H

#include "base/cell.h"
#include "reconciler/engine/domain.h"
#include "reconciler/engine/engine.h"

extern const struct tt_domain tt_core_domain; /* defined in domain.c */

struct tt_controller *tt_namespace_controller_new(void);
struct tt_controller *tt_definition_controller_new(void);
/* owners_max: of owners whose dependents are remembered, and of the dependents of one of them; with
 * more, deleting an owner in the foreground or orphaning its dependents looks at every object. */
enum { TT_GC_OWNERS_MAX = 1 << 20 };
struct tt_controller *tt_gc_controller_new(size_t owners_max);
struct tt_controller *tt_event_controller_new(void);
struct tt_controller *tt_quota_controller_new(void); /* sums up what ResourceQuotas bound */
/* What the servers' certificates are checked by: PEM, `size` bytes; 0: not known. */
enum { TT_AUTHORITY_SIZE_MAX = 16 << 10 }; /* bytes: some ten certificates */
struct tt_authority_text {
    size_t size;                      /* of text */
    char text[TT_AUTHORITY_SIZE_MAX]; /* certificates, one behind the other */
};
/* keeps authority, a cell of struct tt_authority_text that others may write. */
struct tt_controller *tt_account_controller_new(struct tt_cell *authority);

#endif
