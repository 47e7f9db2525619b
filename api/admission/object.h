/* Admission: what becomes of an object between its decoding and the transaction, decided against
 * one store version, with every row it relied on as a compare.
 *
 * Pure: a version and a decoded object in, a verdict with compares out; nothing is proposed here.
 * Ownership: everything lives in the arena of the object. Thread: any. Errors: worded for the
 * client. */
#ifndef API_ADMISSION_OBJECT_H
#define API_ADMISSION_OBJECT_H

#include "api/auth/auth.h"
#include "model/kinds/core/pod_security.h"
#include "model/object/deletion.h"
#include "model/object/keys.h"
#include "store/txn.h"

struct tt_reviews;
enum {
    TT_ADMISSION_COMPARES_MAX = 224, /* most are for what a saved plan looked at */
    TT_ADMISSION_ALSO_MAX = 11,      /* 8 ResourceQuotas, and the rows of an Execution */
};
struct tt_admission {
    struct tt_version *version;       /* borrowed */
    struct tt_arena *arena;           /* borrowed */
    const struct tt_subject *subject; /* borrowed; NULL: the control plane itself */
    const struct tt_rbac *rbac;       /* borrowed; of the version's rules; NULL: gives no right */
    const struct tt_kinds *kinds;     /* borrowed; for Stacks and webhooks */
    struct tt_reviews *reviews;       /* borrowed; of webhooks (review.h); NULL: none is asked */
    struct tt_auth_grant grant;       /* what the body must hold; from tt_authorise */
    uint64_t now_ms;                  /* wall clock: deletion time stamps */
    struct tt_compare *compares;      /* rows it relied on; in arena, as its keys mostly */
    size_t compare_count;             /* in compares */
    size_t compare_cap;               /* room in compares */
    struct tt_issues *causes; /* borrowed; what is wrong with the object; never NULL for creates */
    struct tt_str missing_ns; /* the refusal is about this Namespace, which is not there; else "" */
    bool ns_is_ending;        /* the refusal is that the Namespace is being deleted */
    struct tt_txn_op also[TT_ADMISSION_ALSO_MAX]; /* further changes of the write; in arena */
    size_t also_count;                            /* of also; those there count as stored */
};

/* The one way in: whatever is created, by a client or by the control plane itself, passes it.
 * Defaults and what the server sets, the plugins (plugin.h), the schema's checks,
 * the Namespace, the grant. object: decoded; changed in place. That its key is free is the caller's
 * to compare. */
int tt_admit_create(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object_create *params, struct tt_err *err) TT_MUST_USE;
/* An update, in this order. First: tt_object_prepare_update, and what mutating webhooks make of it.
 */
int tt_admit_prepare(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_object *old, enum tt_object_part part,
                     struct tt_err *err) TT_MUST_USE;
/* Last, when all is found to be valid: may it be written, validating webhooks are asked. */
int tt_admit_reviewed(struct tt_admission *admission, const struct tt_object *object,
                      const struct tt_object *old, enum tt_object_part part,
                      struct tt_err *err) TT_MUST_USE;
/* Of an update, main part: the plugins; no finalizer is added while deleting, an agent leaves
 * of its Events what is not its own. */
int tt_admit_update(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err) TT_MUST_USE;
/* Of an update of the status, by a client: the plugins. */
int tt_admit_status(struct tt_admission *admission, struct tt_object *object,
                    const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* What the object takes of the ResourceQuotas of its namespace fits, and is charged with the same
 * write (quota.c). old: what it was before an update; NULL: it is new. */
int tt_admit_quota(struct tt_admission *admission, const struct tt_object *object,
                   const struct tt_object *old, struct tt_err *err) TT_MUST_USE;

/* Parts of these. */
/* The Namespace of a new object exists and is not being deleted; its row becomes a compare. */
int tt_admit_namespace(struct tt_admission *admission, const struct tt_object *object,
                       struct tt_str ns, struct tt_err *err) TT_MUST_USE;
/* What a grant demands of an object's body (agents: own name, events about own things). */
int tt_admit_grant(const struct tt_admission *admission, const struct tt_object *object,
                   struct tt_err *err) TT_MUST_USE;
/* What a node agent may write as an Event (event.c): about its own Node in "default" or its own pod
 * in the pod's namespace, without finalizers and owners; nothing where an Event that is there has
 * them. tt_admit_grant and tt_admit_update call them. */
int tt_admit_own_event(const struct tt_admission *admission, const struct tt_object *event,
                       struct tt_err *err) TT_MUST_USE;
int tt_admit_own_event_update(const struct tt_admission *admission, const struct tt_object *old,
                              struct tt_err *err) TT_MUST_USE;
/* A new one, besides: named after what it is about, and not one too many there. */
int tt_admit_own_event_create(struct tt_admission *admission, const struct tt_object *event,
                              struct tt_err *err) TT_MUST_USE;
/* Whether the subject may do it; the rows that say so become compares. */
bool tt_admission_may(struct tt_admission *admission, const struct tt_rbac_request *question);

/* pod_security.c: beyond this whoever writes the object is warned of its pods. */
enum tt_pod_security tt_admission_wished(struct tt_admission *admission,
                                         const struct tt_object *object);

/* Of a pod that a client asks to go: its PodDisruptionBudget allows it, and counts it; the pod says
 * why it ends. Before tt_admit_delete (eviction.c). */
int tt_admit_eviction(struct tt_admission *admission, struct tt_object *pod,
                      struct tt_err *err) TT_MUST_USE;

struct tt_delete_options {
    struct tt_str uid;       /* precondition; "" none */
    uint64_t revision;       /* precondition; 0 none */
    bool has_revision;       /* a revision was given */
    bool has_grace;          /* a grace period was given */
    uint64_t grace_s;        /* valid when has_grace; < 0 was read as 1 */
    bool orphan, foreground; /* propagation; neither: background */
    bool dry_run;            /* decided, not proposed */
};
/* From a decoded DeleteOptions (root may be NULL: none). */
int tt_delete_options_read(yyjson_mut_val *root, struct tt_delete_options *ret_options,
                           struct tt_err *err) TT_MUST_USE;
/* Preconditions, protected Namespaces, then tt_object_prepare_delete. object: a copy of the stored
 * one, changed in place when it is marked. */
int tt_admit_delete(struct tt_admission *admission, struct tt_object *object, uint64_t mod_revision,
                    const struct tt_delete_options *options, enum tt_deletion *ret_outcome,
                    struct tt_err *err) TT_MUST_USE;
/* The same for a plan that deletes in the name of a user, of what others may need the object for:
 * TT_ECONFLICT and why. */
int tt_admit_removal(struct tt_admission *admission, const struct tt_object_ref *ref,
                     struct tt_err *err) TT_MUST_USE;

/* The write commits only if the row is still at this revision (0: absent); a row that is in already
 * takes no room. TT_ETOOLARGE beyond TT_ADMISSION_COMPARES_MAX. */
int tt_admission_compare(struct tt_admission *admission, struct tt_str key, uint64_t mod_revision,
                         struct tt_err *err) TT_MUST_USE;
/* A further row changes with the write, on the condition that nobody changed it meanwhile; again
 * for the same row: the later change counts. */
int tt_admission_also(struct tt_admission *admission, const struct tt_txn_op *change,
                      struct tt_err *err) TT_MUST_USE;

#endif
