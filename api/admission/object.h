/* Admission: mutates and validates an object between decoding and the transaction. Each decision is
 * made against one store version, and every row that it depends on becomes a compare.
 *
 * The functions are pure: they take a version and a decoded object, return a verdict with compares,
 * and propose nothing.
 *
 * Ownership: everything lives in the object's arena.
 * Thread: any.
 * Errors: messages are written for the client. */
#ifndef API_ADMISSION_OBJECT_H
#define API_ADMISSION_OBJECT_H

#include "api/auth/auth.h"
#include "model/kinds/core/pod_security.h"
#include "model/object/deletion.h"
#include "model/object/keys.h"
#include "store/txn.h"

struct tt_deputy;
struct tt_reviews;
struct tt_sealer;
enum {
    TT_ADMISSION_COMPARES_MAX = 224, /* mostly for the objects that a saved plan read */
    TT_ADMISSION_EXTRA_OPS_MAX = 11, /* 8 ResourceQuotas plus the rows of an Execution */
    /* Bytes that admission may scan for all objects of one pass, batch or plan. */
    TT_ADMISSION_SCANNED_SIZE_MAX = 64 << 20,
};
struct tt_admission {
    struct tt_version *version;       /* borrowed */
    struct tt_arena *arena;           /* borrowed */
    const struct tt_subject *subject; /* borrowed; NULL for the control plane itself */
    const struct tt_deputy *deputy;   /* borrowed (deputy.h); for whom a controller writes */
    const struct tt_rbac *rbac;       /* borrowed; index for `version`; NULL grants nothing */
    const struct tt_kinds *kinds;     /* borrowed; required by the admission plugins */
    struct tt_reviews *reviews;       /* borrowed (review.h); NULL skips webhooks */
    const struct tt_sealer *sealer;   /* borrowed (seal.h); NULL: Stacks cannot be read */
    struct tt_auth_grant grant;       /* authorizer's constraints on the body */
    struct tt_str applied;            /* borrowed; the manifest in the request's body, or "" */
    uint64_t now_ms;                  /* wall clock, for deletion timestamps */
    struct tt_compare *compares;      /* rows depended on; in the arena, like most keys */
    size_t compare_count;
    size_t compare_cap;
    struct tt_issues *causes; /* borrowed; validation errors; required for creates */
    struct tt_str missing_ns; /* Namespace whose absence caused the rejection, or "" */
    bool ns_is_terminating;   /* rejected because the Namespace is terminating */
    uint32_t elapsed_ms;      /* from now_ms, which retries do not change, to this attempt */
    /* Additional writes of the transaction; in the arena. */
    struct tt_txn_op extra_ops[TT_ADMISSION_EXTRA_OPS_MAX];
    size_t extra_op_count;     /* pending extra_ops are treated as stored */
    size_t grant_work;         /* spent on the roles, bindings and overrides of this request */
    struct tt_buf *used_scope; /* borrowed; collects the allowed requests (scope.h); may be NULL */
    bool exceeds_scope;        /* a request did not fit into used_scope */
    /* Borrowed; may be NULL. The Server plugin's index of `indexed_ns`, which admissions of one
     * version can share. It starts zeroed, and its owner releases it with tt_buf_fini. */
    struct tt_buf *software_index;
    struct tt_str indexed_ns;
    uint64_t *scanned_size; /* borrowed; counts the bytes that scans read; may be NULL */
};

/* Admits a new object, whether a client or the control plane creates it. Applies defaults and
 * server-set fields, runs the mutating webhooks and the plugins (plugin.h), validates the schema,
 * checks the Namespace and the authorizer's constraints (admission->grant), runs the validating
 * policies and webhooks, and charges the ResourceQuotas. Modifies `object` in place. Returns
 * TT_EPENDING if webhooks must be called first (review.h). The caller must set admission->causes,
 * and make the write conditional on the key being unused. */
int tt_admit_create(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object_create *params, struct tt_err *err) TT_MUST_USE;
/* Runs the first admission stage of an update from `old` to `object`: prepares the object
 * (tt_object_prepare_update) and runs the mutating policies and webhooks. `part` is what the
 * request updates: the main resource, the status, the ephemeral containers or a pod's size.
 * Modifies `object` in place. Returns TT_EPENDING if a webhook must be called first (review.h). */
int tt_admit_prepare(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_object *old, enum tt_object_part part,
                     struct tt_err *err) TT_MUST_USE;
/* Runs the last stage of an update, after schema validation: the plugins' validate callbacks (only
 * for TT_PART_MAIN), the policies and the validating webhooks. Returns TT_EPENDING if webhooks must
 * be called first (review.h). */
int tt_admit_validate(struct tt_admission *admission, const struct tt_object *object,
                      const struct tt_object *old, enum tt_object_part part,
                      struct tt_err *err) TT_MUST_USE;
/* Admits an update of the main resource, but runs no schema validation, policy or webhook. Runs the
 * plugins, charges the ResourceQuotas, and rejects new finalizers on an object that is being
 * deleted and a node agent's update of an Event with finalizers or owners. New owners require
 * permission to delete the object. A protected object (protection.h) must keep its Stack
 * annotation, and only its Stack may set its controller. */
int tt_admit_update(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Runs the admission plugins for a client's update of the status subresource. They may modify
 * `object` or reject the update with an error. Returns TT_ETOOLARGE if a site agent's status
 * exceeds 16 KiB of JSON. */
int tt_admit_status(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* Checks the object against the ResourceQuotas of its namespace (else TT_EFORBIDDEN) and adds the
 * updates of their usage to the transaction. `old` is the object before an update, or NULL for a
 * create. Charges only increases in usage. Does nothing for a cluster-scoped object. */
int tt_admit_quota(struct tt_admission *admission, const struct tt_object *object,
                   const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* ---- individual steps ---- */
/* Checks that the Namespace `ns` of a new object exists (else TT_ENOTFOUND) and is not terminating
 * (else TT_EFORBIDDEN), and makes the write conditional on the Namespace staying unchanged. Does
 * nothing if `ns` is empty, as for a cluster-scoped object. */
int tt_admit_namespace(struct tt_admission *admission, const struct tt_object *object,
                       struct tt_str ns, struct tt_err *err) TT_MUST_USE;
/* Checks `object` against the constraints that the authorizer attached to a node agent's request:
 * it must be named admission->grant.only_name, if that is set, and pass tt_admit_own_event. Returns
 * TT_EFORBIDDEN otherwise. Does not check grant.token_node. */
int tt_admit_grant(const struct tt_admission *admission, const struct tt_object *object,
                   struct tt_err *err) TT_MUST_USE;
/* Checks that an Event written by a node agent is about the agent's Node (in "default") or about
 * one of its pods (in the pod's namespace), has no finalizers or owners, and is at most 8 KiB.
 * Returns TT_EFORBIDDEN otherwise. Does nothing unless admission->grant.event_node is set. */
int tt_admit_own_event(const struct tt_admission *admission, const struct tt_object *event,
                       struct tt_err *err) TT_MUST_USE;
/* Rejects a node agent's update of the existing Event `old` if that Event has finalizers or owners.
 * Does nothing unless admission->grant.event_node is set. */
int tt_admit_own_event_update(const struct tt_admission *admission, const struct tt_object *old,
                              struct tt_err *err) TT_MUST_USE;
/* Checks that a node agent's new Event is named <involved object>.<suffix> and that the object has
 * fewer than 128 Events (else TT_EFORBIDDEN). Also adds a write of a per-node key to the
 * transaction, which serializes the node's Event creates. Does nothing unless
 * admission->grant.event_node is set. */
int tt_admit_own_event_create(struct tt_admission *admission, const struct tt_object *event,
                              struct tt_err *err) TT_MUST_USE;
/* Reports whether admission->subject, which must not be NULL, is authorized for `request`, and
 * makes the write being admitted conditional on the granting roles and bindings staying unchanged.
 * Also returns false if that condition cannot be added. */
bool tt_admission_allows(struct tt_admission *admission, const struct tt_rbac_request *request);

/* Returns the Pod Security level whose violation by the object's pods causes a warning: the
 * stricter of the Namespace's warn and audit levels. For a workload other than a Pod, the warn
 * level defaults to the enforced level. Returns TT_POD_PRIVILEGED (no warnings) if the object has
 * no pods or the Namespace cannot be read (pod_security.c). */
enum tt_pod_security tt_admission_warn_level(struct tt_admission *admission,
                                             const struct tt_object *object);
/* Adds a warning if the tenants of a workload's namespace can use its PriorityClass without a
 * limit, because no ResourceQuota selects the class, or if their workloads already name a new
 * PriorityClass (template_priority.c). */
void tt_admission_warn_priority(const struct tt_admission *admission,
                                const struct tt_object *object, struct tt_issues *warnings);
/* Adds a warning if sites still have Deliveries from an earlier namespace with the name of a new
 * Namespace (withdrawal.c). */
void tt_admission_warn_deliveries(const struct tt_admission *admission,
                                  const struct tt_object *object, struct tt_issues *warnings);

/* Checks that the pod's PodDisruptionBudget, if any, allows an eviction (else TT_EBUSY), charges it
 * and adds the DisruptionTarget condition to `pod` (eviction.c). Does nothing for a pod that is
 * pending, finished or being deleted; an unready pod that the budget's unhealthyPodEvictionPolicy
 * allows is not charged. Fails if several budgets select the pod. Call it before
 * tt_admit_delete. */
int tt_admit_eviction(struct tt_admission *admission, struct tt_object *pod,
                      struct tt_err *err) TT_MUST_USE;

struct tt_delete_options {
    struct tt_str uid; /* precondition; "" if none */
    uint64_t revision; /* precondition; 0 if none */
    bool has_revision;
    bool has_grace;
    uint64_t grace_s;                /* valid if has_grace; a negative value becomes 1 */
    enum tt_propagation propagation; /* never the default when a plugin receives it */
    bool dry_run;                    /* admit without proposing */
};
/* Returns the policy with this propagationPolicy name, or TT_PROPAGATE_DEFAULT if there is none. */
enum tt_propagation tt_propagation_parse(struct tt_str name);
/* Converts a decoded Kubernetes DeleteOptions object to *ret_options. A NULL `root` yields the
 * defaults. Fails for an invalid resourceVersion, propagationPolicy or dryRun, or if both
 * orphanDependents and propagationPolicy are set. */
int tt_delete_options_read(yyjson_mut_val *root, struct tt_delete_options *ret_options,
                           struct tt_err *err) TT_MUST_USE;
/* Admits a deletion and sets *ret_outcome to how it proceeds; nothing is deleted yet, and no policy
 * or webhook runs. Returns TT_ECONFLICT if a precondition fails, and TT_EFORBIDDEN for an
 * undeletable built-in object or if tt_admit_cascade rejects it; plugins may also reject it.
 * `object` is a copy of the object stored at `mod_revision`, and is modified in place if it is
 * marked for deletion. */
int tt_admit_delete(struct tt_admission *admission, struct tt_object *object, uint64_t mod_revision,
                    const struct tt_delete_options *options, enum tt_deletion *ret_outcome,
                    struct tt_err *err) TT_MUST_USE;
/* Runs the plugins' check_unused callbacks for a controller's deletion of `ref`. Returns
 * TT_ECONFLICT for a StateMachineVersion that an alias routes to. For a ScalingBound, returns
 * TT_EFORBIDDEN unless admission->deputy, if any, may stop and start its target (scaling.h) and,
 * for the source Safety, is a superuser; if the bound names a ServiceAccount, the deputy must be
 * allowed to use that instead. Checks neither the verb "delete" nor deletion protection. */
int tt_admit_removal(struct tt_admission *admission, const struct tt_object_ref *ref,
                     struct tt_err *err) TT_MUST_USE;

/* Makes the write being admitted conditional on the store key `key` still being at `mod_revision`
 * (0 means absent). Borrows `key` for the life of the admission. A repeated key is recorded once,
 * and returns TT_ECONFLICT if its revision differs. Returns TT_ETOOLARGE beyond
 * TT_ADMISSION_COMPARES_MAX conditions. */
int tt_admission_compare(struct tt_admission *admission, struct tt_str key, uint64_t mod_revision,
                         struct tt_err *err) TT_MUST_USE;
/* Adds a write of another store key to the transaction being admitted, conditional on that key
 * being unchanged. A later change to the same key replaces the earlier one. Copies `change` but
 * borrows its key and value. Returns TT_ETOOLARGE beyond TT_ADMISSION_EXTRA_OPS_MAX keys. */
int tt_admission_add_op(struct tt_admission *admission, const struct tt_txn_op *change,
                        struct tt_err *err) TT_MUST_USE;

#endif
