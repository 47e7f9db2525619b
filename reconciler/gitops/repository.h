/* The state that the leader keeps for a GitRepository, and the steps of its passes.
 *
 * All of it is derived from the Git repository and the store. A new leader starts without it,
 * fetches again, and writes only what differs.
 *
 * Ownership: the controller owns each struct repository; a struct sync lives for one pass.
 * Thread: the engine's loop.
 * Errors: see pass.h. A commit that cannot be applied is not an error, but a verdict. */
#ifndef RECONCILER_GITOPS_REPOSITORY_H
#define RECONCILER_GITOPS_REPOSITORY_H

#include "model/kinds/gitops/repository.h"
#include "model/stack/policy/approval.h"
#include "reconciler/engine/deputy.h"
#include "reconciler/engine/digest/digest.h"
#include "reconciler/gitops/fetches.h"
#include "reconciler/gitops/render.h"

#define GITOPS_APPROVAL_GROUP "workflow.tutti.dev"
#define GITOPS_PROGRESSING    "Progressing"

enum { GITOPS_MESSAGE_SIZE = 1024, GITOPS_SHORT_HASH_SIZE = 12, GITOPS_NAME_SIZE = 96 };
enum { GITOPS_ACTION_COUNT = 5 }; /* of a plan */

/* A summary of one stored Stack, which saves decrypting and parsing it in every pass. */
struct gitops_stack {
    uint64_t mod_revision, create_revision; /* 0: it does not exist */
    int64_t generation;
    uint64_t author; /* hash of the user that it acts as */
    uint64_t token;  /* of the rollout that wrote it last */
    bool is_owned, is_deleting;
    const char *reason; /* static; NULL if it is ready */
    char *message;      /* owned; set with `reason` */
};

/* The application of one fetched commit. Each Stack that changes is planned in a pass of its own,
 * and then written in one. */
struct gitops_rollout {
    struct tt_arena *arena;           /* owned; holds this struct */
    uint64_t token;                   /* random; marks the Stacks that have been written */
    uint64_t started_ms;              /* monotonic */
    struct tt_arena *rendering_arena; /* owned */
    struct gitops_rendering rendering;
    bool needs_write[GITOPS_PARTS_MAX];
    int64_t planned_generations[GITOPS_PARTS_MAX]; /* of the Stacks; 0: it did not exist */
    bool has_changes;                              /* a spec differs, and not only an author */
    bool deletes;                                  /* the plan may delete or replace an object */
    bool loses_data;                               /* it replaces a stateful or preserved object */
    struct tt_replacements replacements;           /* those objects */
    bool loses_kept_data;                          /* it may delete data that a rollback has kept */
    struct tt_str summary;                         /* of the plan; empty before planning */
    yyjson_mut_val *changes;                       /* as in status.plan */
    bool is_truncated;                             /* `changes` omits some */
    uint64_t checksum;                             /* replaces `digest` unless is_truncated */
    struct tt_digest digest;                       /* of all changes, including unlisted ones */
    size_t planned_count;                          /* parts that are planned or need no plan */
    size_t action_counts[GITOPS_ACTION_COUNT];     /* of those parts */
    struct tt_pass_read *reads;                    /* of Secrets by their plans */
};

struct repository {
    struct gitops_fetch_owner owner;
    struct gitops_fetches *fetches; /* borrowed */
    uint64_t create_revision;
    int64_t generation; /* to which the other members refer */
    struct gitops_stack *stacks;
    size_t stack_count;
    struct gitops_rollout *rollout; /* NULL unless owner.fetch has manifests */
    /* When to fetch. */
    uint64_t due_ms; /* monotonic */
    uint64_t inputs; /* hash of the Stacks, the Approval and the authors at the last verdict */
    char *started_request;  /* the annotation when the last fetch started; NULL: none has */
    unsigned failure_count; /* consecutive */
    /* The results. */
    char *handled_request; /* NULL: no fetch has ended */
    char *fetch_error;     /* NULL: the last fetch succeeded */
    char fetched[TT_GIT_HASH_SIZE], applied[TT_GIT_HASH_SIZE];
    const char *reason; /* static; why `fetched` is not applied; NULL: it is */
    char *message;      /* explains `reason` */
    bool is_final;      /* the verdict holds until the commit or `inputs` changes */
};

struct sync {
    struct tt_pass *pass;
    const struct tt_view *view;
    struct repository *repository;
    struct tt_rbac **rbac;   /* for tt_pass_identity */
    struct tt_object status; /* the edited status */
};

/* ---- stacks.c ---- */

/* Returns the reference of the Stack of `part`, whose name is written to `name`. */
struct tt_object_ref gitops_stack_ref(const struct sync *sync, size_t part,
                                      char name[GITOPS_NAME_SIZE]);
/* Updates repository->stacks from the store. */
int gitops_read_stacks(struct sync *sync, struct tt_err *err) TT_MUST_USE;
/* Returns the summary of the Stack of `part`, which is zero if it does not exist. */
struct gitops_stack gitops_stack_at(const struct repository *repository, size_t part);
/* Reports whether the Stack acts as the GitRepository's ServiceAccount. */
bool gitops_has_author(const struct sync *sync, const struct gitops_stack *stack);
/* Renders the fetched manifests into repository->rollout, which must exist, and sets needs_write
 * for each Stack whose spec or author differs. Returns TT_EINVALID for invalid manifests, and
 * TT_ECONFLICT if a needed Stack is being deleted or does not belong to the GitRepository. */
int gitops_compare(struct sync *sync, struct tt_err *err) TT_MUST_USE;
/* Adds the write of the Stack of `part` to the pass, on behalf of the ServiceAccount. */
int gitops_write_stack(struct sync *sync, size_t part, struct tt_err *err) TT_MUST_USE;
/* Adds the deletion of the Stack of `part` to the pass, if the ServiceAccount may delete its
 * objects. */
int gitops_delete_stack(struct sync *sync, size_t part, struct tt_err *err) TT_MUST_USE;
/* Finds the identity of the ServiceAccount. Returns TT_EFORBIDDEN if it does not exist. */
int gitops_identity(struct sync *sync, struct tt_identity *ret, struct tt_err *err) TT_MUST_USE;

/* ---- namespaces.c ---- */

/* Reports whether each Namespace manifest of repository->rollout names a namespace that exists, is
 * not terminating and has the manifest's labels and annotations. The ServiceAccount needs the get
 * permission for any namespace but its own. Appends the first problem to `why`. */
bool gitops_check_namespaces(struct sync *sync, struct tt_buf *why) TT_MUST_USE;

/* ---- plan.c ---- */

/* Plans the next Stack that differs, if any, with the permissions of the ServiceAccount, and adds
 * the result to repository->rollout. The plan is complete once planned_count is the number of
 * parts. Adds nothing if the pass becomes pending. On failure, appends the reason to `why` and
 * returns false. */
bool gitops_plan_next(struct sync *sync, struct tt_buf *why) TT_MUST_USE;

/* ---- approval.c ---- */

enum gitops_decision {
    GITOPS_PROCEED,   /* no Approval is needed, or it is granted */
    GITOPS_REQUESTED, /* this pass writes the Approval */
    GITOPS_PENDING,
    GITOPS_REJECTED,
};
/* Records the plan in the status if it has changes, and determines whether it may be applied.
 * Changes need an Approval if spec.requireApproval is set, if they may lose data, or if they
 * may delete objects after the Git history was rewritten. Creates, replaces or deletes the Approval
 * as needed. Appends the reason for GITOPS_PENDING or GITOPS_REJECTED to `why`. */
int gitops_check_approval(struct sync *sync, enum gitops_decision *ret_decision, struct tt_buf *why,
                          struct tt_err *err) TT_MUST_USE;
/* Deletes the Approval that the edited status names, if any, and removes its name. */
int gitops_withdraw_approval(struct sync *sync, struct tt_err *err) TT_MUST_USE;
/* Returns the revision of the Approval that the edited status names, or 0. */
uint64_t gitops_approval_revision(const struct sync *sync);

/* ---- status.c ---- */

/* Returns the URL and ref of the spec as "URL#REF" in the pass's arena. REF is refs/heads/NAME,
 * refs/tags/NAME, a commit hash or HEAD. */
struct tt_str gitops_source(const struct sync *sync);
/* Returns the branch, tag or commit in the GitRepository's spec.ref, or the default branch ("HEAD")
 * if it names none. */
struct tt_git_ref gitops_ref(const struct tt_view *view);
/* Adds the write of the status, if it has changed. A `reason`, which must be static, and `message`
 * override the Ready condition that follows from the repository's state. Without a `reason`, keeps
 * the stored status of the current generation until this leader has fetched. */
int gitops_write_status(struct sync *sync, const char *reason, struct tt_str message,
                        struct tt_err *err) TT_MUST_USE;

#endif
