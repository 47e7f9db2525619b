/* Who controls whom, and who may adopt: Deployments their ReplicaSets, ReplicaSets their Pods. Kept
 * from the changes of the store, so that a plan visits what concerns it, however much there is.
 *
 * Ownership: copies keys. Thread: one. Errors: those of the visits. */
#ifndef RECONCILER_CONTAINERS_WORKLOADS_OWNERSHIP_H
#define RECONCILER_CONTAINERS_WORKLOADS_OWNERSHIP_H

#include "reconciler/engine/engine.h"

struct adopters;
struct adopters *adopters_new(const char *kind); /* of the adopters; static */
void adopters_free(struct adopters *adopters);   /* NULL is fine */
/* A change of an adopter: it is looked at. */
void adopters_see(struct adopters *adopters, const struct tt_change *change,
                  const struct tt_object_ref *ref, struct tt_observer *observer);
/* A change of what they control: its controller is looked at, before and after; or all adopters of
 * its namespace, when it is newly theirs to take: it appeared, was let go or changed its labels. */
void adopters_see_owned(struct adopters *adopters, const struct tt_change *change,
                        const struct tt_object_ref *ref, struct tt_observer *observer);
/* Calls each for what the owner controls, and for what nobody controls in its namespace; as
 * tt_pass_each does, in no order. */
int adopters_visit(const struct adopters *adopters, struct tt_pass *pass,
                   const struct tt_view *owner,
                   int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                   void *ctx, struct tt_err *err) TT_MUST_USE;

#endif
