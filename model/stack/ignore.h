/* Implements a resource's ignoreChanges: the listed fields are set when the object is created, and
 * keep their stored values afterwards. Also limits which unspecified fields an update preserves.
 *
 * Ownership: values are allocated in the desired object's document.
 * Thread: the document's.
 * Errors: TT_ETOOLARGE. */
#ifndef MODEL_STACK_IGNORE_H
#define MODEL_STACK_IGNORE_H

#include "model/stack/graph.h"

struct tt_stack_change;

/* Adds an issue for the first invalid path in the ignoreChanges of `resource`, which is at `path`,
 * or if there are more than 64 paths. A path must name a field of the kind and not end in a list
 * index. It may not name apiVersion, kind, status, or metadata other than labels and single
 * non-system annotations. */
void tt_ignore_check(const struct tt_stack_resource *resource, const struct tt_field_path *path,
                     struct tt_issues *issues);
/* Sets the last-applied annotation of change->desired, without the ignored fields, even if the
 * resource has none. Unless change->stored is NULL, also sets change->specified, gives those fields
 * their stored values, and removes those that are not stored. Skips a field whose parent is absent
 * from change->desired. */
int tt_ignore_apply(struct tt_stack_change *change, struct tt_err *err) TT_MUST_USE;
/* Sets the ignored fields of `desired`, a replacement, to their values in `specified`, the
 * manifest's object, and removes those that `specified` lacks. Skips a field whose parent is absent
 * from `desired`. */
int tt_ignore_restore(const struct tt_stack_resource *resource, yyjson_mut_val *specified,
                      const struct tt_object *desired, struct tt_err *err) TT_MUST_USE;

struct tt_stack_id;
struct tt_stack_world;
struct tt_inventory_entry;
/* Reports whether change->stored, which may be NULL, runs as an author (status.author) that does
 * not come from `stack`, because another client changed its spec last. */
bool tt_has_foreign_author(const struct tt_stack_change *change, const struct tt_stack_id *stack);
/* Removes from change->desired, a copy of the stored object into which `stack` is about to merge
 * `manifest`, the fields that another user could otherwise have run with the Stack's permissions:
 * the inputs and outputs of a nested Stack, and the spec of an object whose author, providers,
 * playbook, Secrets or ServiceAccount may change, except for its ignoreChanges fields. Returns
 * false if the document is full. */
bool tt_ignore_drop_foreign(const struct tt_stack_change *change, const struct tt_stack_id *stack,
                            yyjson_mut_val *manifest) TT_MUST_USE;
/* Sets is_autoscaled on the resources of a valid graph, in time linear in its size. */
void tt_ignore_mark_autoscaled(struct tt_graph *graph);
/* Copies the stored replica count to change->desired if an autoscaler owns it, or if the Stack
 * declares an autoscaler for the object and neither count is 0. Returns false if the document is
 * full. */
bool tt_ignore_keep_replicas(const struct tt_stack_change *change) TT_MUST_USE;
/* Adds the autoscaled replica count of an object that is being replaced to `row`, the inventory row
 * that follows `old` and has `flags`. Keeps the count of `old` once the object is deleted. */
void tt_ignore_save_replicas(const struct tt_stack_world *world,
                             const struct tt_stack_change *change,
                             const struct tt_inventory_entry *old, unsigned flags,
                             struct tt_buf *row);
/* Gives a replacement the saved count if the manifest has no count, or if the Stack declares the
 * autoscaler and the manifest's count is not 0. Does nothing if the object exists. */
int tt_ignore_restore_replicas(const struct tt_stack_world *world,
                               const struct tt_stack_change *change,
                               struct tt_err *err) TT_MUST_USE;

#endif
