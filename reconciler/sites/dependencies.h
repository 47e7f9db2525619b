/* Adds the dependencies of the bound workloads: the objects that a workload references, and its
 * companions, which are objects that refer to the workload or select its pods.
 *
 * Ownership: allocates in the binder's arenas.
 * Thread: any.
 * Errors: as for placement_decide, reported through the binder. */
#ifndef RECONCILER_SITES_DEPENDENCIES_H
#define RECONCILER_SITES_DEPENDENCIES_H

#include "reconciler/sites/binder.h"

/* The plurals of the kinds in placement_input.companions, in that order. Ends with NULL. */
extern const char *const placement_companions[];

/* Adds a binding to the same site for each dependency of each existing binding, even if the hub
 * lacks the object. Omits built-in objects and those in the Placement's spec.skipDependencies.
 * After a failure for one binding, *ret_placement is the index of its Placement. */
int dependencies_bind(struct binder *binder, size_t *ret_placement) TT_MUST_USE;

#endif
