/* Distinguishes drift from a change of the manifest. Clients rewrite an object's last-applied
 * annotation, so the inventory row records a digest of the annotation that the Stack wrote. The
 * digest of a kind that is encrypted at rest is encrypted too (ADR 0727).
 *
 * Ownership: arguments are borrowed; temporary values live in the world's arena.
 * Thread: the arena's.
 * Errors: a digest that cannot be decrypted counts as absent. */
#ifndef MODEL_STACK_POLICY_DRIFT_H
#define MODEL_STACK_POLICY_DRIFT_H

#include "model/stack/change.h"

/* The associated data of an encrypted digest. */
#define TT_MANIFEST_DIGEST_NAME "t/" TT_STACK_TABLE "/applied"
/* The text that precedes the digest in its row. */
#define TT_MANIFEST_DIGEST_START "{\"applied\":\""
enum { TT_MANIFEST_DIGEST_SIZE = 16, TT_MANIFEST_SEALED_SIZE_MAX = 256 };

/* Computes the digest of `manifest`, the text of a last-applied annotation. */
void tt_manifest_digest(struct tt_str manifest, char ret_digest[TT_MANIFEST_DIGEST_SIZE]);
/* Returns the digest that `entry` records, or "". */
struct tt_str tt_manifest_recorded(const struct tt_stack_world *world,
                                   const struct tt_inventory_entry *entry);
/* Appends the inventory row `item` to `text`, with `hex` in place of its digest of the same size.
 * Keeps the entry's revision, which orders deletions and tells a rollback what was updated. */
void tt_manifest_replace_digest(const struct tt_item *item, struct tt_str hex, struct tt_buf *text);
/* Reports whether fields that another client has applied, such as a Job's selector, must cause no
 * replacement. An edited manifest may have dropped such a field, so then only data is spared. */
bool tt_drift_keeps_applied_fields(const struct tt_stack_change *change);
/* Sets change->is_drift and change->is_reapplied for an existing object. */
int tt_drift_classify(const struct tt_stack_world *world, struct tt_stack_change *change,
                      struct tt_err *err) TT_MUST_USE;
/* Updates change->is_drift and change->has_other_drift from the `admitted` result of an update. */
void tt_drift_refine(struct tt_stack_change *change, const struct tt_object *admitted);
/* Returns the path of the replica count if the update `change` lowers it and may thereby delete
 * machines, volume claims or other data. Returns NULL otherwise. */
const char *tt_drift_destructive_scale(const struct tt_stack_change *change);
/* Keeps the stored value of that count in change->desired. Returns false if the arena is full. */
bool tt_drift_keep_count(struct tt_stack_change *change) TT_MUST_USE;
/* Drops a change that is drift that `stack` does not repair, because applying would not make it. */
int tt_drift_drop_unrepaired(const struct tt_stack_world *world, yyjson_val *stack,
                             struct tt_stack_change *change, struct tt_err *err) TT_MUST_USE;

#endif
