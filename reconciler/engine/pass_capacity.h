/* Applies the store's limits (api/admission/capacity.h) to the writes of a pass, in two steps:
 *   - A create, or an update on behalf of a user, is checked when it is added. The controller
 *     receives TT_EFORBIDDEN and reports it like an exceeded ResourceQuota.
 *   - The whole transaction is checked against the reserve before it is proposed. The engine
 *     reports a rejection and retries with backoff.
 * A pass that sets is_essential, or takes part in a deletion and adds little else, skips the second
 * step, and is also accepted when disk space is low. Above the ceiling of pass->ns, such a pass is
 * rejected nevertheless, unless it adds nothing, sets is_bounded, or adds only what a deletion
 * needs (ADR 0875). One terminating object per namespace may add more (ADR 0883). While disk space
 * is low, the leader limits the rate of such passes if a tenant can repeat them (ADR 0890).
 *
 * Ownership: borrows the pass.
 * Thread: the engine's loop.
 * Errors: as documented. */
#ifndef RECONCILER_ENGINE_PASS_CAPACITY_H
#define RECONCILER_ENGINE_PASS_CAPACITY_H

#include "reconciler/engine/pass.h"
#include "store/store.h"

/* Has one row for each namespace that has used its teardown slot. */
#define TT_TEARDOWN_TABLE "teardown"

/* Checks that the pass's last write, which admission has accepted, fits within the store's limits
 * together with the writes checked before it. If not, discards it and returns TT_EFORBIDDEN. A
 * write that adds no bytes always fits, and so does a NetworkIsolation or ResourceQuota of a pass
 * that sets is_bounded. Also discards a pod that tt_capacity_check_pod rejects, and with
 * `is_user_content` an object that tt_capacity_check_object rejects. */
int pass_capacity_check_last(struct tt_pass *pass, bool is_user_content,
                             struct tt_err *err) TT_MUST_USE;
/* Checks the `count` puts and deletes of the pass's transaction against the store's limits, and
 * charges its internal rows to pass->ns. Sets *ret_verb to "reconcile", TT_TXN_VERB_ESSENTIAL or
 * TT_TXN_VERB_METERED. Returns TT_EFORBIDDEN (the namespace's share) or TT_ENOSPACE (the store) if
 * it does not fit. A pass with an empty pass->ns always fits. */
int pass_capacity_check_all(const struct tt_pass *pass, struct tt_txn_op *ops, size_t count,
                            struct tt_str *ret_verb, struct tt_err *err) TT_MUST_USE;
/* Tries to acquire the teardown slot of its namespace for the terminating object `view`, and sets
 * *ret_acquired to whether the object now holds it. If so, sets pass->is_bounded. The slot becomes
 * free when its holder no longer exists. Call it at most once per pass. */
int tt_pass_acquire_teardown_slot(struct tt_pass *pass, const struct tt_view *view,
                                  bool *ret_acquired, struct tt_err *err) TT_MUST_USE;
/* Tries to acquire the teardown slot if the ceiling would otherwise reject a write that adds
 * `growth` bytes for the terminating object `view`. */
int pass_capacity_admit_teardown(struct tt_pass *pass, const struct tt_view *view, int64_t growth,
                                 struct tt_err *err) TT_MUST_USE;
/* Discards the pass's Events and records `err` as a StoreLimitExceeded warning about the first
 * existing object that the pass would have written, if there is one. */
void pass_capacity_report(struct tt_pass *pass, const struct tt_err *err);
/* Reports whether the pass has used half of its arena. The rest is for one more large object. */
bool pass_capacity_lacks_memory(const struct tt_pass *pass);
/* Returns TT_EBUSY if the pass has writes and has used an eighth of its arena, and otherwise TT_OK.
 * Call it before each edit of a series, because one large object can take most of the arena. */
int pass_capacity_yield(const struct tt_pass *pass, struct tt_err *err) TT_MUST_USE;
/* Reads the object `ref` like tt_pass_get, but into a temporary view like tt_pass_peek. A missing
 * object yields TT_OK and an empty view. */
int tt_pass_peek_object(struct tt_pass *pass, const struct tt_object_ref *ref,
                        struct tt_view *ret_view, struct tt_err *err) TT_MUST_USE;
/* Reports whether an admitted write of the pass creates or enlarges an object. Unlike a row or a
 * status, such a write ensures that the next pass has less to admit. */
bool pass_capacity_has_grown(const struct tt_pass *pass);
/* Returns TT_ETOOLARGE and discards the pass's Events if an allocation in its arenas has failed
 * since it began or was last discarded. Otherwise returns `r`, the result of the pass so far.
 * tt_controller_reconcile applies it to every pass, because a caller may have mistaken the failure
 * for a missing value. A controller calls it only to choose a fallback. */
int tt_pass_check_memory(struct tt_pass *pass, int r, struct tt_err *err) TT_MUST_USE;
/* Discards the pass's writes and frees its views, so that it can report a failure even if its
 * memory was exhausted. Keeps its Events. Replaces pass->arena with a new arena. */
void tt_pass_discard(struct tt_pass *pass);
/* Returns how many bytes the namespace may store, or 0 if only the store's limit applies. */
uint64_t tt_pass_store_share(const struct tt_pass *pass, struct tt_str ns);
/* Reports whether the Namespace `ns` exists and is annotated as having tenants. Peeked views stay
 * valid. */
bool tt_pass_has_tenants(const struct tt_pass *pass, struct tt_str ns);
/* Returns the TT_NODE_SELECTOR_ANNOTATION of the Namespace `ns`, or "". */
struct tt_str tt_pass_node_selector(const struct tt_pass *pass, struct tt_str ns);
/* Reports whether the passes that serve all namespaces have exceeded their write rate in `ns`, and
 * then requeues the key for when they may write again. The engine does not delay such a pass, so it
 * must call this before a write that a tenant can cause repeatedly. */
bool tt_pass_defer_writes(struct tt_pass *pass, struct tt_str ns);
/* Reports whether the namespace uses more than 75% of its share, or the store is more than 75% full
 * and the namespace uses more than the store's limit divided by 2 * `parts`. */
bool tt_pass_is_store_filling(const struct tt_pass *pass, struct tt_str ns, size_t parts);
/* Calls tt_capacity_exceeds_hard_limit for the namespace of the pass. */
bool tt_pass_exceeds_hard_limit(const struct tt_pass *pass);
/* Reports whether the store and the namespace `ns` are below their limits plus one reserve
 * (TT_WRITE_PROGRESS). Call it before starting an effect's external call, because the result is
 * stored regardless of the limits. Any thread may call this function. */
bool tt_effect_has_room(struct tt_store *store, struct tt_str ns);

#endif
