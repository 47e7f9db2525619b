/* Evaluates admission policies without a cluster. The policies and what they read are kept in a
 * private store, and manifests are planned against it, so that Stacks are expanded as on a server.
 *
 *   tt_offline_new → tt_offline_define (per object) → tt_offline_add (per object) →
 *   tt_offline_check → tt_offline_free
 *
 * Ownership: borrows the subject; copies the objects.
 * Thread: one.
 * Errors: TT_EINVALID or TT_EBADREQUEST for an object that cannot be added. */
#ifndef API_ADMISSION_POLICY_OFFLINE_H
#define API_ADMISSION_POLICY_OFFLINE_H

#include "api/admission/object.h"

struct tt_offline;
/* Creates an evaluator with the built-in kinds and an empty store. `ns`, which is borrowed, is the
 * namespace of objects that have none. Policies see `subject` as the requesting user, and `now_ms`
 * (Unix time) as the current time. */
int tt_offline_new(struct tt_str ns, const struct tt_subject *subject, uint64_t now_ms,
                   struct tt_offline **ret_offline, struct tt_err *err) TT_MUST_USE;
void tt_offline_free(struct tt_offline *offline);
TT_DEFINE_AUTO(tt_offline)
/* Makes the kind of the CustomResourceDefinition `root` known. Ignores other objects. */
int tt_offline_define(struct tt_offline *offline, yyjson_mut_val *root,
                      struct tt_err *err) TT_MUST_USE;
/* Returns the kind of `root`, or sets `err` and returns NULL if it is unknown. */
const struct tt_kind *tt_offline_kind(const struct tt_offline *offline, yyjson_mut_val *root,
                                      struct tt_err *err);
/* Validates an object and stores it as existing: a policy, a binding, an exception, a parameter, a
 * Namespace, a role or the former state of a manifest. Adds a policy's type errors to `warnings`.
 * Ignores a CustomResourceDefinition; pass it to tt_offline_define. */
int tt_offline_add(struct tt_offline *offline, yyjson_mut_val *root, struct tt_issues *warnings,
                   struct tt_err *err) TT_MUST_USE;
/* Checks the array `objects`, and appends one result for each object and each resource of a Stack
 * to the array `results` in `doc`:
 *
 *   {"index": 0 (in `objects`), "apiVersion", "kind", "namespace", "name", "stack",
 *    "result": "pass" | "warn" | "fail" | "skip", "notes": ["text"],
 *    "object": {the mutated object}, "violations": [{"policy", "binding", "message",
 *    "action": "Deny" | "Warn" | "Audit" | "Excepted"}]}
 *
 * "skip" means that the object does not change the existing one. A "fail" result is not an error.
 * Returns TT_EBADREQUEST if no policy is bound, because every object would pass. */
int tt_offline_check(struct tt_offline *offline, yyjson_mut_val *objects, yyjson_mut_doc *doc,
                     yyjson_mut_val *results, struct tt_err *err) TT_MUST_USE;

#endif
