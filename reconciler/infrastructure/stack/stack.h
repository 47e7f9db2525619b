/* The state of one pass over a Stack, shared by the stack_*.c files.
 *
 * Ownership: allocated in the pass's arena.
 * Thread: the reconciling thread.
 * Errors: see pass.h. */
#ifndef RECONCILER_INFRASTRUCTURE_STACK_STACK_H
#define RECONCILER_INFRASTRUCTURE_STACK_STACK_H

#include "base/map.h"
#include "model/stack/change.h"
#include "model/stack/retention.h"
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/drift.h"

/* Reasons of the Ready condition. */
#define STACK_OUTPUT_FAILED     "OutputFailed"
#define STACK_PLAN_DENIED       "PlanDenied"
#define STACK_AWAITING_APPROVAL "AwaitingApproval"

/* The reason that stack_delete_object reports if a later pass reviews the deletion. */
#define STACK_DELETION_DEFERRED "waiting for admission"

enum { STACK_POLL_MS = 2000 }; /* between the passes of a Stack that is waiting */

/* A resource's step, as reported in status.resources. */
enum stack_step {
    STACK_WAITING,  /* for a dependency or a value */
    STACK_CREATING, /* in this pass, like UPDATING */
    STACK_UPDATING,
    STACK_REPLACING,   /* the old object is deleted first */
    STACK_PROGRESSING, /* up to date but not ready yet */
    STACK_READY,
    STACK_DRIFTED, /* drift is only reported, or its repair is backing off */
    STACK_FAILED,
    STACK_DELETING,
    STACK_UNAPPROVED,      /* its replacement, or one in a nested Stack, waits for an Approval */
    STACK_AWAITING_START,  /* it, or a resource of a nested Stack, has a stopped dependency */
    STACK_AWAITING_RESUME, /* its object, or one in a nested Stack, is paused and not ready */
};
struct stack_state {
    struct tt_str name;       /* of the resource */
    struct tt_str kind;       /* of its object */
    struct tt_object_ref ref; /* of its object */
    enum stack_step step;
    struct tt_str message;   /* progress or error; may be empty */
    struct tt_str waits_for; /* the dependency that is not ready, or "" */
    struct tt_str blocker;   /* a direct or indirect dependency that is not ready, or "" */
    bool is_complete;        /* written in this pass and usable immediately */
    bool is_stale;           /* not up to date: values read from it will change */
    bool is_drifted;         /* drifted, and waiting for a repair slot */
    bool is_repairing;       /* repaired but not ready again yet */
    bool has_repair_slot;    /* drifted, and its repair was attempted */
    bool is_submitted;       /* its write was submitted to admission */
    bool is_deferred;        /* its write or deletion waits for admission in a later pass */
    bool is_rejected;        /* FAILED by admission or a quota; may be transient */
    bool has_failed_output;  /* FAILED because it is a Stack with an output that fails */
    bool is_interrupted;     /* not ready because of downtime, which causes no rollback */
    bool is_isolated;        /* its failure causes no rollback (stack_isolation.h) */
    uint64_t approval_id;    /* of the Approval that it uses (stack_approval.h), or 0 */
    size_t owned_size;       /* of its stored object, if that was read and is the Stack's */
};
struct stack_pass {
    struct tt_pass *pass;   /* borrowed */
    struct tt_arena *arena; /* the pass's own, also during an attempt (stack_attempt.h) */
    struct tt_view view;    /* the Stack */
    struct tt_str key;      /* the engine's queue key */
    struct tt_stack_id id;
    yyjson_val *spec;              /* the active spec; NULL if none, as during deletion */
    struct tt_graph graph;         /* of the active spec */
    struct tt_stack_world world;   /* its arena holds one resource at a time */
    struct stack_caches *caches;   /* borrowed from the controller; stack_memory.h */
    struct stack_cache *cache;     /* borrowed from `caches`; may be NULL */
    bool *is_cached;               /* cached as ready, by resource index; may be NULL */
    uint64_t *authorized_at;       /* cached RBAC revision that allowed the spec; may be NULL */
    struct tt_rbac **rbac;         /* borrowed from the controller; for tt_pass_identity */
    struct tt_identity identity;   /* writes the objects; no deputy if the pass applies nothing */
    struct stack_deleter *deleter; /* borrowed; stack_authorize.h; may be NULL */
    struct stack_state *states;    /* by resource index, then those being deleted */
    size_t state_count;
    int64_t generation;        /* of the Stack */
    int64_t last_ready;        /* last fully ready generation; 0: none */
    struct tt_str failure;     /* why this generation was rolled back, or "" */
    bool is_rollback;          /* this Stack or a parent Stack is rolling back */
    struct tt_str obstacle;    /* why the rollback itself has failed, or "" */
    yyjson_val *revision;      /* the StackRevision that a rollback restores, or NULL */
    uint64_t restored;         /* the store revision of that StackRevision, or 0 */
    const char *plan_reason;   /* why a PlanPolicy stops the Stack, or NULL */
    bool is_paused;            /* its identity lacks a permission */
    bool is_replacing;         /* idle during deletions across nested Stacks */
    bool has_queried_nested;   /* waits for a provider's plan in a nested Stack */
    bool has_moved;            /* a resource changed objects: prune the old one next pass */
    bool keeps_arguments;      /* a rollback has left a Terraform resource with its failed spec */
    bool awaits_parent;        /* deletions wait for a parent Stack */
    bool is_acceptable;        /* all resources are settled, except isolated ones */
    bool has_omitted_write;    /* an object waits for its turn (stack_isolation.h) */
    bool has_omitted_resource; /* one was not examined, for lack of CPU time */
    bool has_omitted_repair;   /* the repair request lists such a resource */
    bool has_advanced;         /* a resource was added to is_cached, so later passes get further */
    size_t ready_count;        /* READY resources */
    size_t settled_count;      /* READY or DRIFTED resources */
    /* Replacements of managed resources (stack_replace.h); may be NULL. */
    struct stack_replacements *replacements;
    struct stack_source *source; /* stack_approval.c; NULL: not read yet */
    struct tt_map *placements; /* owned; by namespace (stack_readiness.c); NULL: not indexed yet */
    size_t placement_size;     /* of the parsed Placements */
    uint64_t placement_steps;  /* spent on matching them with objects */
    struct tt_map *retention;  /* owned; tt_retention_index of the Stack; may be NULL */
    struct tt_map *repairs;    /* owned; requested actions by resource name; may be NULL */
    uint64_t reviewed_at;      /* store revision at which those repairs were planned */
    struct tt_map *searches;   /* owned; the results of stack_search */
    struct tt_map *namespaces; /* owned; struct stack_namespace by name */
    struct tt_map *turns;      /* borrowed from the controller; stack_isolation.h */
    struct tt_round writes, deletions; /* which objects this pass submits to admission */
    struct tt_inventory_index rows;    /* its own inventory, by object */
    size_t writing_size;               /* memory that the attempts with writes have used */
    size_t message_size;               /* of the messages that stack_keep_message has copied */
    /* The name of a stopped dependency or "", by resource index; NULL: not computed yet. */
    const struct tt_str *stopped_needs;
    /* Set if a parent Stack or a row did not fit in the pass's arena, which fails the pass. */
    bool *has_failed_read;
    bool has_read_root;    /* stack_root_is_planning has cached its result */
    bool is_root_planning; /* that result */
};

extern const char *const stack_step_names[]; /* indexed by enum stack_step */
/* Returns the CPU time of the pass's thread, or 0 if the pass does not measure it. */
uint64_t stack_cpu_ns(const struct stack_pass *stack);
/* Reports whether the resource is READY or DRIFTED. */
bool stack_is_settled(const struct stack_state *state);
/* Formats a message in pass->arena, and shortens it to TT_MESSAGE_SIZE, or to an eighth of
 * that for a Stack with more than 128 resources. Returns "" if the arena is full. */
struct tt_str stack_printf(const struct stack_pass *stack, const char *fmt, ...) TT_PRINTF(2, 3);
/* Returns the resource of an inventory row named "RESOURCE@OBJECT", which tracks a former object,
 * or "" for any other row. The key in "RESOURCE[KEY]" may contain '@' too. */
struct tt_str stack_former_of(struct tt_str row);
/* Checks that the pass's transaction can hold another object and its internal records. Otherwise
 * returns TT_EBUSY, which makes the engine commit and reconcile again. */
int stack_check_capacity(const struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Reports whether the change may start a Job or Execution while a direct or indirect dependency is
 * stopped. If so, sets the resource's `state`. */
bool stack_awaits_start(struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state);
/* Returns false, and fails `state`, if the change would delete a RoleBinding or a Server whose
 * replacement the Stack's identity may not create. The check of the spec defers that to the write
 * (ADRs 0881 and 0901). */
bool stack_authorize_replacement(const struct stack_pass *stack,
                                 const struct tt_stack_change *change, struct stack_state *state);
/* Reports whether the change must wait, because an outer Stack is being deleted and the change
 * writes a kind with a deletion check or ends a Stack's retention. That deletion was authorized
 * only for the objects as they were stored at the time (ADR 0878). If so, sets `state`. */
bool stack_awaits_outer(const struct stack_pass *stack, const struct tt_stack_change *change,
                        struct stack_state *state);
/* Reports whether the resource must wait for the same reason, because its row would add a Stack or
 * an object with a deletion check to what this Stack deletes. If so, sets `state`. */
bool stack_row_awaits_outer(const struct stack_pass *stack,
                            const struct tt_stack_resource *resource, struct stack_state *state);
/* Reports whether `ref` names a Server. */
static inline bool stack_is_server(const struct tt_object_ref *ref)
{
    return tt_str_eq_c(ref->resource, "servers") && tt_str_eq_c(ref->group, "infra.tutti.dev");
}
/* Reports whether the change must wait, because it adopts or names a Role or a Server that may
 * belong to someone else. If so, sets `state`. */
bool stack_awaits_target(struct stack_pass *stack, const struct tt_stack_change *change,
                         struct stack_state *state);
/* Reports whether the object has this Stack's annotation but no inventory row, as in an exported
 * manifest, and is a role or Stack that the identity could not adopt. If so, makes the resource
 * wait. It must not get a row, because the Stack could then prune the object. */
bool stack_awaits_ownership(struct stack_pass *stack, const struct tt_stack_change *change,
                            struct stack_state *state);
/* Extends the `needs` of each entry to prune, in memory, with the entries of the pruned Secrets
 * without which its object cannot be finalized. */
int stack_add_credential_needs(struct stack_pass *stack, struct tt_inventory *inventory,
                               struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of an object to the pass, with foreground propagation if its kind has a
 * generation and background propagation otherwise. Sets *ret_deleted if this pass removes it
 * instead of only marking it. If other objects still need it, it contains a protected object, or
 * the deletion is not authorized or admitted, leaves it and sets *ret_needed to the reason,
 * otherwise to "". `name` is that of its resource. */
int stack_delete_object(struct stack_pass *stack, struct tt_str name, const struct tt_item *item,
                        bool *ret_deleted, struct tt_str *ret_needed,
                        struct tt_err *err) TT_MUST_USE;
/* Deletes the object that `change` replaces, like stack_delete_object. Uses background propagation
 * for a Deployment if its old and new strategies are both RollingUpdate. */
int stack_delete_replaced(struct stack_pass *stack, const struct tt_stack_change *change,
                          struct tt_str *ret_needed, struct tt_err *err) TT_MUST_USE;
/* Reports whether the creation or update of a resource must wait for another pass, because
 * rejected writes have spent this one's budget for policies. If so, sets the resource's state. */
bool stack_defer_write(struct stack_pass *stack, struct stack_state *state);
/* Removes the final state of the expired object `ref` (model/stack/expired.h), if there is one. */
int stack_forget_expired(struct stack_pass *stack, const struct tt_object_ref *ref,
                         struct tt_err *err) TT_MUST_USE;

/* Creates or updates the objects of the Stack's resources in dependency order, repairs drift, and
 * records each resource's progress in stack->states. The caller allocates that array. A rejected
 * resource becomes STACK_FAILED and is not an error; TT_EBUSY means that the pass is full. */
int stack_apply(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Deletes the objects that the Stack manages but that are no longer in its active spec, in reverse
 * dependency order. Releases retained objects instead of deleting them. Sets *ret_left to the
 * number whose removal is still pending, which excludes objects that are kept deliberately, such as
 * protected ones. Unless all resources are settled, leaves the objects that the others may use. */
int stack_prune(struct stack_pass *stack, size_t *ret_left, struct tt_err *err) TT_MUST_USE;
/* Sets stack->spec to the Stack's own spec or, if its current generation has failed, to that of the
 * last ready StackRevision, if that exists. Also sets `generation`, `last_ready` and `failure` in
 * `stack`. */
int stack_choose_spec(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Sets is_rolled_back and the revisions in stack->world if stack->is_rollback is set. */
int stack_find_rollback_revisions(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Saves a StackRevision once stack->is_acceptable is set, updates stack->last_ready and deletes all
 * but the newest five revisions. Otherwise starts a rollback, by setting stack->failure, if a
 * resource that is not isolated has failed or missed the progress deadline, spec.failurePolicy is
 * Rollback and an earlier generation was ready. Call it after stack_isolate. During a rollback,
 * only sets stack->obstacle if any resource fails in the same way. Does nothing if this generation
 * is already saved. */
int stack_evaluate(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Deletes the revisions of a deleted Stack, so that a new Stack of the same name does not find
 * them. The garbage collector would leave them after an orphan deletion. */
int stack_delete_history(struct stack_pass *stack, struct tt_err *err) TT_MUST_USE;
/* Returns the entry of the resource `name` in the Stack's stored status, or NULL. A Stack with more
 * than 256 resources lists only those that are not ready, up to 256. */
yyjson_val *stack_last_status(const struct stack_pass *stack, struct tt_str name);
/* Returns the Unix time in milliseconds at which the resource entered its step or began to wait for
 * its current dependency. Returns 0 if that was in this pass, if the stored status does not list
 * the resource, or if it is progressing and a rollback starts in this pass. */
uint64_t stack_since(const struct stack_pass *stack, const struct stack_state *state);
/* Reports whether the Stack's stored Ready condition has the reason TT_REASON_PAUSED: its identity
 * lacked a permission. This is unrelated to spec.suspend. */
bool stack_was_paused(const struct stack_pass *stack);
/* Reports whether the Stack's stored Ready condition has the reason PlanDenied or AwaitingApproval
 * because of a PlanPolicy. */
bool stack_was_stopped_by_policy(const struct stack_pass *stack);
/* Returns the Unix time in milliseconds at which the Stack's current generation was first
 * reconciled: status.observedSince, or the pass's time for a new generation. The time also restarts
 * when the Stack resumes after a pause or after a PlanPolicy stopped it. */
uint64_t stack_start_time(const struct stack_pass *stack);
/* Adds the update of the Stack's status to the pass: its Ready condition, progress, outputs and
 * resource states. A non-empty `idle` explains why nothing is reconciled (the Stack is invalid,
 * suspended, paused or held); then only Ready (False, with that message), observedGeneration and
 * observedSince are updated. */
int stack_write_status(struct stack_pass *stack, struct tt_str idle,
                       struct tt_err *err) TT_MUST_USE;

#endif
