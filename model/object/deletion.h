/* Decides whether a delete removes an object immediately or marks it so that its finalizers and its
 * node can finish first. The API, the controllers and namespace deletion all use this.
 * - An object with finalizers (or a Namespace with spec.finalizers) gets a deletionTimestamp.
 * - A Pod that is bound to a node and has not finished is marked with its grace period. Its agent
 *   stops it and then deletes it with a grace period of 0.
 * - An object that is still needed (a Terraform state that is locked or has resources) is kept:
 *   TT_ECONFLICT.
 * - Any other object is removed.
 * Source: Kubernetes API conventions, "Finalizers" and "Graceful deletion".
 *
 * Ownership: modifies the object in its arena.
 * Thread: the arena's.
 * Errors: TT_ECONFLICT as above; TT_ETOOLARGE if the arena is full. */
#ifndef MODEL_OBJECT_DELETION_H
#define MODEL_OBJECT_DELETION_H

#include "model/object/object.h"

#define TT_FINALIZER_FOREGROUND "foregroundDeletion"
#define TT_FINALIZER_ORPHAN     "orphan"

enum tt_propagation {
    TT_PROPAGATE_DEFAULT,    /* the policy of the object's finalizer, or else background */
    TT_PROPAGATE_BACKGROUND, /* dependents are deleted after the owner */
    TT_PROPAGATE_FOREGROUND, /* the owner waits for its blocking dependents */
    TT_PROPAGATE_ORPHAN,     /* dependents lose their owner reference */
};
struct tt_deletion_options {
    uint64_t now_ms;                 /* wall clock */
    int64_t grace_seconds;           /* < 0: the object's default */
    enum tt_propagation propagation; /* selects one of the finalizers above */
};
enum tt_deletion {
    TT_DELETION_REMOVE,    /* remove the key from the store */
    TT_DELETION_MARK,      /* the object was modified; write it back */
    TT_DELETION_UNCHANGED, /* already marked; nothing to write */
};
/* Returns the policy that the object's orphan or foregroundDeletion finalizer selects, or
 * `fallback` if it has neither. Orphan takes precedence. */
enum tt_propagation tt_object_propagation(const struct tt_object *object,
                                          enum tt_propagation fallback);
/* Decides whether a delete request removes `object`, a copy of the stored one, immediately, marks
 * it as being deleted, or leaves an already marked object unchanged, and stores the decision in
 * *ret_deletion. Marking modifies the object in place: it sets the deletion time and increments the
 * generation, if any, or shortens an existing grace period. Unless the object is already marked,
 * an explicit policy's finalizer (none for background) replaces any foregroundDeletion or
 * orphan finalizer. Returns TT_ECONFLICT if the object is still needed. */
int tt_object_prepare_delete(struct tt_object *object, const struct tt_deletion_options *options,
                             enum tt_deletion *ret_deletion, struct tt_err *err) TT_MUST_USE;
/* Reports whether an object has a deletionTimestamp, no finalizers (for a Namespace, no
 * spec.finalizers either) and a deletionGracePeriodSeconds that is 0 or absent. The caller then
 * removes the object instead of updating it. */
bool tt_object_deletion_complete(const struct tt_object *object);
/* Reports whether the object has a deletionTimestamp. */
bool tt_object_is_deleting(const struct tt_object *object);
/* Reports whether the object has spec.deletionPolicy: Retain, so that its resources outlive it. */
bool tt_object_retains(const struct tt_object *object);
bool tt_object_has_finalizer(const struct tt_object *object, struct tt_str finalizer);
/* Adds a finalizer unless it is already present. Returns false if the arena is full. */
bool tt_object_add_finalizer(struct tt_object *object, struct tt_str finalizer) TT_MUST_USE;
/* Removes a finalizer from the object, and sets *ret_removed to whether it was present. */
void tt_object_remove_finalizer(struct tt_object *object, struct tt_str finalizer,
                                bool *ret_removed);

#endif
