/* Pod helpers shared by the container controllers.
 *
 * Ownership: views are borrowed.
 * Thread: the engine's loop.
 * Errors: those of a pass (pass.h). */
#ifndef RECONCILER_CONTAINERS_PODS_H
#define RECONCILER_CONTAINERS_PODS_H

#include "model/object/selector.h"
#include "reconciler/engine/admission/reviewed.h"
#include "reconciler/engine/condition.h"

#define POD_REVISION_LABEL   "controller-revision-hash" /* also on ControllerRevisions */
#define POD_COMPLETION_INDEX "batch.kubernetes.io/job-completion-index" /* label and annotation */

/* Reports whether the pod is not being deleted and its phase is neither Succeeded nor Failed. */
bool pod_is_active(const struct tt_view *pod);
/* Reports whether the pod has been Ready for min_ready_seconds at the Unix time now_ms. If the
 * condition is dated in the future, the pod's age counts instead.
 * *ret_wait_ms is the remaining time for a Ready pod that is not available yet, and otherwise 0. */
bool pod_is_available(const struct tt_view *pod, int64_t min_ready_seconds, uint64_t now_ms,
                      uint64_t *ret_wait_ms);
/* Returns the time since the pod's creation, or UINT64_MAX if the clock has jumped back since. */
uint64_t pod_age_ms(const struct tt_view *pod, uint64_t now_ms);
/* Reports whether a finished pod is too young to be deleted and replaced, and then requeues the
 * key, so that a pod that fails immediately does not cause a hot loop. Invalidates the view of the
 * last tt_pass_peek. */
int pod_delay_replacement(struct tt_pass *pass, const struct tt_item *pod, bool *ret_is_delayed,
                          struct tt_err *err) TT_MUST_USE;
#define POD_TOLERATES_FOREVER UINT64_MAX
/* The default toleration of not-ready and unreachable. */
#define POD_DEFAULT_TOLERATION_MS UINT64_C(300000)
/* Reports whether the pod tolerates the taint. If so, *ret_ms is the first matching toleration's
 * tolerationSeconds in milliseconds (0 if negative), or POD_TOLERATES_FOREVER if that is absent or
 * very large. */
bool pod_tolerates(const struct tt_view *pod, yyjson_val *taint, uint64_t *ret_ms);
/* Adds one write that makes `owner` the controller of `orphan`, unless admission blocks it
 * (reviewed.h). The caller must make the commit conditional on the owner (tt_pass_rely). */
int adopt_orphan(struct tt_pass *pass, const struct tt_view *owner, const struct tt_view *orphan,
                 struct tt_err *err) TT_MUST_USE;
/* Adds one write that removes the owner references to `owner` from `owned`, unless admission blocks
 * it. The caller must make the commit conditional on the owner (tt_pass_rely). */
int release_owned(struct tt_pass *pass, const struct tt_view *owner, const struct tt_view *owned,
                  struct tt_err *err) TT_MUST_USE;
/* Builds an owner reference in `doc` with controller and blockOwnerDeletion set. */
yyjson_mut_val *owner_reference(yyjson_mut_doc *doc, const struct tt_view *owner,
                                const struct tt_kind *kind);

/* Builds a pod in the pass's arena from a pod template's labels, annotations, finalizers and spec,
 * with `owner` as its controller. The caller adds the name and any per-pod fields, then calls
 * pod_create. Returns NULL if the arena is full. */
yyjson_mut_doc *pod_of_template(struct tt_pass *pass, const struct tt_view *owner,
                                yyjson_val *template);
/* Sets one label or annotation in the object `doc`, which must already have `metadata`. `list` is
 * "labels" or "annotations". Returns false if the arena is full. */
bool put_metadata_entry(yyjson_mut_doc *doc, const char *list, const char *name,
                        struct tt_str value);
struct tt_label_selector;
/* Builds the selector of a workload's spec.selector in the arena. */
int workload_selector(struct tt_arena *arena, const struct tt_view *workload,
                      const struct tt_label_selector **ret_selector,
                      struct tt_err *err) TT_MUST_USE;
/* Adds the creation of a pod to the pass and records an Event about its owner: SuccessfulCreate, or
 * FailedCreate for an error other than TT_EBUSY. A NULL pod means that the arena was full and
 * yields TT_ETOOLARGE without an Event. Returns TT_EFORBIDDEN if admission rejects the pod, if
 * the owner's selector does not match the admitted pod, or if a taint would evict it at once. */
int pod_create(struct tt_pass *pass, const struct tt_view *owner, yyjson_mut_doc *pod,
               struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of a pod, with its default grace period, to the pass and records a
 * SuccessfulDelete Event about `owner`, unless the pod is protected or already deleted, or
 * admission blocks the deletion (reviewed.h). Invalidates the view of the last tt_pass_peek. */
int pod_delete(struct tt_pass *pass, const struct tt_view *owner, const struct tt_item *pod,
               bool *ret_is_blocked, struct tt_err *err) TT_MUST_USE;
/* Reports whether `labels` has every entry of a nodeSelector, which may be NULL. A missing label
 * never matches, even if the entry's value is empty. */
bool has_labels(yyjson_val *labels, yyjson_val *selector);
/* Parses a Service's spec.selector into the arena. A selector that is empty, or has more entries
 * than a pod can have labels, matches nothing. */
int service_selector(struct tt_arena *arena, const struct tt_view *service,
                     const struct tt_label_selector **ret_selector, struct tt_err *err) TT_MUST_USE;
/* Returns the containerPort of the first port in the pod's spec.containers with this name and
 * protocol, or 0 if it has none. */
int64_t pod_port(const struct tt_view *pod, struct tt_str name, struct tt_str protocol);
/* Returns an integer value as it is, or resolves a percentage ("25%") of `whole`, rounding up if
 * `up` is true and down otherwise. Returns `fallback` if the value is absent, invalid or a
 * percentage outside 0 to 100. */
int64_t int_or_percent(yyjson_val *value, int64_t whole, bool up, int64_t fallback);
enum { CHILD_NAME_SIZE_MAX = 253 };
/* Returns "<owner's name>-<suffix>" in the arena, or NULL if that is full. Truncates the owner's
 * name so that the result has at most `size_max` characters. */
char *child_name(struct tt_arena *arena, const struct tt_view *owner, struct tt_str suffix,
                 size_t size_max);

#endif
