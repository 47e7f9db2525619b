/* The garbage collector.
 *
 *   no owner of a dependent exists     delete the dependent
 *   only some owners are deleted       remove those owner references
 *   owner with "foregroundDeletion"    delete its blocking dependents that have no other
 *                                      owner, then remove the finalizer
 *   owner with "orphan"                remove its references, then the finalizer
 *   deleted object with effects left   remove the effects (its finalizer was forced off)
 *
 * Keys are the store keys of dependents and waiting owners, and the uids of deleted objects that
 * had effects. An index maps owners to dependents, but every decision reads the store version.
 *
 * An owner is identified by kind, name and uid. A cluster-scoped dependent can have only
 * cluster-scoped owners; a namespaced one can also have owners in its namespace.
 *
 * A protected object is not collected, nor is a Stack or Placement that is paused. Deletions pass
 * admission policies and webhooks, and a denied one is retried with backoff.
 *
 * Uncertainty never deletes: an owner counts as deleted only if it is not found by name and no
 * object has its uid. An unresolvable reference (an unknown kind, a namespaced owner of a
 * cluster-scoped object, an owner in another namespace) keeps its object and causes an Event. */
#include "reconciler/core/core.h"

#include <stdio.h>

#include "base/log.h"
#include "base/map.h"
#include "model/schema/kind_lookup.h"
#include "reconciler/core/deletion.h"
#include "reconciler/core/uids.h"
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/admission/terminating.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/effects/effect.h"
#include "reconciler/engine/fanout/fanout.h"
#include "reconciler/engine/index.h"
#include "reconciler/engine/observer.h"
#include "reconciler/engine/pass_capacity.h"

enum { WRITES_MAX = 100, REQUEUE_AFTER_MS = 1000, REFERENCES_MAX = 32, UIDS_MAX = 1 << 26 };
enum { BLOCKED_RETRY_MS = 10000, UNINDEXED_RESYNC_MS = 60000, OWN_PASS_DELAY_MS = 10000 };
enum { AUTHORIZED_SIZE_MAX = 16 << 20 };    /* per pass; further Stacks wait for a later one */
enum { FOREIGN_ORPHAN_MS = 5 * 60 * 1000 }; /* outlasts a leader change; see skips_invalid */
/* An index entry takes ten times the memory of its reference. An object with more owners than this
 * is therefore indexed as a possible dependent of all objects in its namespace and of all
 * cluster-scoped ones. */
enum { INDEXED_OWNERS_MAX = 4, SCOPE_TERM_SIZE = 80 };
enum { CYCLE_OWNERS_MAX = 32, CYCLE_SIZE_MAX = 256 << 10 }; /* read by find_waiting_owners */
enum { DELETED_UIDS_MAX = 1 << 16, OVERDUE_MS = 60000 };

struct gc_controller {
    struct tt_controller base; /* first member */
    size_t owners_max;         /* limit of `owners` */
    struct tt_index *owners;   /* owned; owner uid to dependent keys */
    struct tt_map *unindexed;  /* owned; set of the dependents for which `owners` had no room */
    bool has_logged_overflow;
    struct uids *uids;         /* owned; all objects */
    struct uids *with_effects; /* owned; objects that have or had effects */
    struct tt_map *deleted;   /* owned; set of the uids recently deleted while objects are hidden */
    struct tt_rbac *rbac;     /* owned; for tt_pass_identity */
    struct tt_rounds *rounds; /* owned; of the keys with a deletion that admission denies */
};

struct gc_pass {
    struct gc_controller *self; /* borrowed: its indexes */
    struct tt_pass *pass;       /* borrowed */
    struct tt_view object;      /* the object of the key; root is not NULL */
    struct tt_str uid;          /* of `object`, when it is reconciled as an owner */
    size_t left;                /* dependents that still block it */
    struct tt_round round;      /* reviews `object`, or its dependents if it is an owner */
    uint64_t authorized_size;   /* bytes of the inventories that were read to authorize Stacks */
    bool orphan;                /* otherwise foreground deletion */
    bool skips_invalid;         /* see the function of that name */
    int result;                 /* first error while visiting dependents */
    struct tt_err *err;         /* borrowed; describes `result` */
    /* In a foreground deletion: `object`, and the direct and indirect owners that wait for it. */
    struct tt_view waiting[1 + CYCLE_OWNERS_MAX];
    size_t waiting_count;
};

/* The state of an owner, as one dependent sees it. */
enum owner {
    OWNER_EXISTS,  /* or its state is unknown */
    OWNER_WAITS,   /* in foreground deletion, blocked by this dependent */
    OWNER_ORPHANS, /* cluster-scoped and in orphan deletion; see observe_shared_owner */
    OWNER_DELETED,
};

/* Returns the index term for the possible dependents of any object in `ns`, which may be "". The
 * term begins with NUL, which no uid contains. */
static struct tt_str scope_term(struct tt_str ns, char out[SCOPE_TERM_SIZE])
{
    ns = tt_str_head(ns, SCOPE_TERM_SIZE - 2);
    (void)snprintf(out, SCOPE_TERM_SIZE, "%c%.*s", 0, TT_STR_ARG(ns));
    return tt_str(out, ns.len + 1);
}

/* Adds a dependent to the index of owners, or removes it. A dependent for which the index has no
 * room is added to self->unindexed. */
static void index_references(struct gc_controller *self, const struct tt_view *view, bool add)
{
    yyjson_val *references = tt_json_get(view->root, "metadata.ownerReferences");
    struct tt_str terms[INDEXED_OWNERS_MAX], key = view->item->key;
    char text[2][SCOPE_TERM_SIZE];
    size_t count = yyjson_arr_size(references);
    if (count > INDEXED_OWNERS_MAX) {
        count = 2;
        terms[0] = scope_term(view->ref.ns, text[0]);
        terms[1] = scope_term(TT_STR(""), text[1]);
    } else {
        for (size_t i = 0; i < count; i++) {
            terms[i] = tt_json_str_of(yyjson_obj_get(yyjson_arr_get(references, i), "uid"));
        }
    }
    (void)tt_map_remove(self->unindexed, key); /* usually absent */
    for (size_t i = 0; i < count; i++) {
        tt_index_remove(self->owners, terms[i], key);
        if (add && tt_index_has_room(self->owners, terms[i])) {
            tt_index_add(self->owners, terms[i], key);
        } else if (add) {
            TT_IGNORE(tt_map_set(self->unindexed, key, self, NULL)); /* no store has more objects */
        }
    }
    if (tt_map_count(self->unindexed) > 0 && !self->has_logged_overflow) {
        self->has_logged_overflow = true;
        TT_LOG(TT_LOG_WARN, "reconciler",
               "index of owners is full, so garbage collection is slower; delete unneeded objects",
               TT_F_STR("name", key), TT_F_U64("max", self->owners_max));
    }
}

/* Warns that an unresolvable reference prevents the object from being collected. */
static void report_unresolved(struct gc_pass *rec, const struct tt_view *dependent,
                              yyjson_val *reference, const struct tt_kind *kind)
{
    bool misplaced = kind != NULL && kind->namespaced;
    tt_pass_event(rec->pass, dependent, TT_EVENT_WARNING,
                  misplaced ? "OwnerRefInvalidNamespace" : "OwnerRefUnresolvable",
                  "ownerRef [%.*s/%.*s, name: %.*s, uid: %.*s] %s%.*s%s: it keeps this object from "
                  "being collected; correct or remove it",
                  TT_STR_ARG(tt_json_str_of(yyjson_obj_get(reference, "apiVersion"))),
                  TT_STR_ARG(tt_json_str_of(yyjson_obj_get(reference, "kind"))),
                  TT_STR_ARG(tt_json_str_of(yyjson_obj_get(reference, "name"))),
                  TT_STR_ARG(tt_json_str_of(yyjson_obj_get(reference, "uid"))),
                  misplaced
                      ? "does not exist in namespace \""
                      : "cannot be resolved (invalid kind or name, or another object has this uid)",
                  TT_STR_ARG(misplaced ? dependent->ref.ns : TT_STR("")), misplaced ? "\"" : "");
}

/* Returns the kind of the referenced owner, or NULL if it is unknown. */
static const struct tt_kind *kind_of(const struct gc_pass *rec, yyjson_val *reference)
{
    return tt_kinds_owner(rec->pass->kinds, tt_json_get_str(reference, "apiVersion"),
                          tt_json_get_str(reference, "kind"));
}

static enum owner classify_existing(const struct tt_view *owner, yyjson_val *reference)
{
    if (owner->root == NULL || !tt_view_is_deleting(owner)) {
        return OWNER_EXISTS;
    }
    if (tt_view_has_finalizer(owner, TT_FINALIZER_ORPHAN)) {
        return owner->ref.ns.len == 0 ? OWNER_ORPHANS : OWNER_EXISTS;
    }
    return yyjson_is_true(yyjson_obj_get(reference, "blockOwnerDeletion")) &&
                   tt_view_has_finalizer(owner, TT_FINALIZER_FOREGROUND)
               ? OWNER_WAITS
               : OWNER_EXISTS;
}

/* Reports whether the dependent is a restriction in a terminating namespace. The namespace
 * controller deletes it after the objects that it restricts. */
static bool outlives_owner(struct tt_pass *pass, const struct tt_view *dependent)
{
    const struct tt_object_ref *ref = &dependent->ref;
    return tt_pass_in_terminating_namespace(pass, dependent) &&
           (deletion_is_restriction(ref->group, ref->resource) || deletion_awaits_pods(pass, ref));
}

/* Reports whether an object that a Quarantine hides could have this uid. */
static bool may_be_hidden(const struct gc_controller *self, struct tt_str uid)
{
    return self->base.has_hidden_objects && tt_map_get(self->deleted, uid) == NULL;
}

/* Reports whether an owner with this uid, which no visible object has, counts as deleted. */
static bool counts_as_deleted(struct gc_pass *rec, const struct tt_view *dependent,
                              struct tt_str uid)
{
    return !may_be_hidden(rec->self, uid) && !outlives_owner(rec->pass, dependent);
}

static int classify_owner(struct gc_pass *rec, const struct tt_view *dependent,
                          yyjson_val *reference, enum owner *ret_owner, struct tt_err *err)
{
    struct tt_str uid = tt_json_str_of(yyjson_obj_get(reference, "uid"));
    const struct tt_kind *kind = kind_of(rec, reference);
    *ret_owner = OWNER_EXISTS;
    if (kind == NULL || (kind->namespaced && dependent->ref.ns.len == 0)) {
        report_unresolved(rec, dependent, reference, kind);
        return TT_OK;
    }
    const struct tt_object_ref ref = {.group = tt_kind_stored(kind)->group,
                                      .resource = kind->plural,
                                      .ns = kind->namespaced ? dependent->ref.ns : TT_STR(""),
                                      .name = tt_json_str_of(yyjson_obj_get(reference, "name"))};
    struct tt_view owner;
    if (!tt_object_name_is_possible(ref.name) &&
        (tt_pass_get(rec->pass, &ref, &owner, NULL) != TT_OK || owner.item == NULL)) {
        report_unresolved(rec, dependent, reference, NULL);
        return TT_OK;
    }
    int r = tt_pass_get(rec->pass, &ref, &owner, err);
    if (r != TT_OK) {
        return r;
    }
    /* An owner that cannot be decrypted is assumed to have the right uid. */
    if (owner.item != NULL && (owner.root == NULL || tt_str_eq(tt_view_uid(&owner), uid))) {
        *ret_owner = classify_existing(&owner, reference);
    } else if (!tt_str_eq(kind->api_version, tt_json_get_str(reference, "apiVersion"))) {
        report_unresolved(rec, dependent, reference, NULL); /* an unserved version; ADR 0747 */
        return TT_OK;
    } else if (uids_has(rec->self->uids, uid)) {
        report_unresolved(rec, dependent, reference, kind);
        return TT_OK;
    } else if (counts_as_deleted(rec, dependent, uid)) {
        *ret_owner = OWNER_DELETED;
    }
    return tt_pass_rely(rec->pass, &owner, err);
}

/* Removes the owner references with these uids. */
static int drop_references(struct tt_pass *pass, const struct tt_view *dependent,
                           const struct tt_str *uids, size_t uid_count, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(pass, dependent, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *list = tt_json_mut_get(object.root, "metadata.ownerReferences");
    for (size_t u = 0; u < uid_count; u++) {
        yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(list);
        for (yyjson_mut_val *reference; (reference = yyjson_mut_arr_iter_next(&all)) != NULL;) {
            if (tt_str_eq(tt_json_mut_get_str(reference, "uid"), uids[u])) {
                tt_json_remove_item(&all); /* a uid can be repeated */
            }
        }
    }
    if (yyjson_mut_arr_size(list) == 0) {
        (void)tt_json_remove_path(object.root, "metadata.ownerReferences");
    }
    return tt_pass_update(pass, dependent, &object, TT_PART_MAIN, err);
}

/* Checks that the identity of a Stack or Placement may still delete what it manages. Returns TT_OK
 * for other kinds. */
static int authorize_deputy(struct gc_pass *rec, const struct tt_view *dependent,
                            struct tt_err *err)
{
    struct tt_identity identity;
    struct tt_object object;
    const struct tt_object_ref *ref = &dependent->ref;
    bool is_stack =
        tt_str_eq_c(ref->resource, "stacks") && tt_str_eq_c(ref->group, "infra.tutti.dev");
    if (!is_stack &&
        !(tt_str_eq_c(ref->resource, "placements") && tt_str_eq_c(ref->group, "site.tutti.dev"))) {
        return TT_OK;
    }
    /* A Placement also pauses because of its objects, which only its controller checks. */
    if (!is_stack && tt_str_eq_c(tt_json_get_str(tt_view_condition(dependent, "Ready"), "reason"),
                                 TT_REASON_PAUSED)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "it is paused; resume or delete it");
    }
    int r = tt_pass_identity(rec->pass, &rec->self->rbac, ref->ns, dependent->root, &identity, err);
    if (r != TT_OK || !identity.is_restricted) {
        return r;
    }
    /* Stacks can have different identities, so each one reads a shared nested Stack again. */
    if (is_stack && rec->authorized_size >= AUTHORIZED_SIZE_MAX) {
        return TT_FAIL(err, TT_EPENDING, "waiting for authorization");
    }
    if (is_stack) {
        identity.admission.scanned_size = &rec->authorized_size;
        r = tt_authorize_stack_spec(&identity.admission, ref->ns,
                                    yyjson_obj_get(dependent->root, "spec"), err);
        return r != TT_OK || tt_str_eq_c(tt_view_str(dependent, "spec.deletionPolicy"), "Retain")
                   ? r
                   : tt_authorize_inventory(&identity.admission, ref->ns, ref->name, NULL, err);
    }
    r = tt_pass_edit(rec->pass, dependent, &object, err);
    return r == TT_OK ? tt_authorize_placement(&identity.admission, &object, err) : r;
}

static bool is_waiting(const struct gc_pass *rec, struct tt_str key)
{
    for (size_t i = 0; i < rec->waiting_count; i++) {
        if (tt_str_eq(rec->waiting[i].item->key, key)) {
            return true;
        }
    }
    return false;
}

/* Adds the referenced owner to rec->waiting if it waits for its dependent in `ns`. Returns the
 * number of bytes read. */
static size_t add_waiting_owner(struct gc_pass *rec, struct tt_str ns, yyjson_val *reference)
{
    const struct tt_kind *kind = kind_of(rec, reference);
    if (kind == NULL || kind->namespaced != (ns.len > 0)) {
        return 0; /* a cycle cannot leave its scope */
    }
    const struct tt_object_ref ref = {tt_kind_stored(kind)->group, kind->plural, ns,
                                      tt_json_get_str(reference, "name")};
    struct tt_view owner;
    if (tt_pass_get(rec->pass, &ref, &owner, NULL) != TT_OK || owner.item == NULL) {
        return 0;
    }
    if (classify_existing(&owner, reference) == OWNER_WAITS && !is_waiting(rec, owner.item->key) &&
        tt_str_eq(tt_view_uid(&owner), tt_json_get_str(reference, "uid"))) {
        rec->waiting[rec->waiting_count++] = owner;
    }
    return owner.item->value.bytes.len;
}

/* Fills rec->waiting. A dependent in that list closes an ownership cycle, so it must not block.
 * Returns false if the search reached its limits. */
static bool find_waiting_owners(struct gc_pass *rec)
{
    size_t count = 0, size = 0;
    rec->waiting[rec->waiting_count++] = rec->object;
    for (size_t i = 0; i < rec->waiting_count; i++) {
        yyjson_arr_iter references =
            yyjson_arr_iter_with(tt_json_get(rec->waiting[i].root, "metadata.ownerReferences"));
        for (; count < CYCLE_OWNERS_MAX && size < CYCLE_SIZE_MAX &&
               yyjson_arr_iter_has_next(&references);
             count++) {
            size += add_waiting_owner(rec, rec->object.ref.ns, yyjson_arr_iter_next(&references));
        }
        if (yyjson_arr_iter_has_next(&references)) {
            return false;
        }
    }
    return true;
}

/* Reports whether the foreground deletion of the referenced owner, which must be resolvable, also
 * waits for the dependents of `dependent`. A tenant must not delay a cluster-scoped owner, and
 * `dependent` must be able to detect a cycle that it closes. */
static bool propagates(const struct gc_pass *rec, const struct tt_view *dependent,
                       yyjson_val *reference)
{
    char term[SCOPE_TERM_SIZE];
    const struct tt_index *owners = rec->self->owners;
    struct tt_str ns = dependent->ref.ns;
    bool may_be_owner = tt_index_count(owners, tt_view_uid(dependent)) > 0 ||
                        tt_index_count(owners, scope_term(ns, term)) > 0;
    struct gc_pass search = {.pass = rec->pass, .object = *dependent};
    return may_be_owner &&
           (ns.len == 0 || kind_of(rec, reference)->namespaced ||
            !tt_pass_has_tenants(rec->pass, ns)) &&
           find_waiting_owners(&search);
}

/* Deletes a dependent, or reports why it stays. `waiting` refers to a waiting owner or is NULL. */
static int collect(struct gc_pass *rec, const struct tt_view *dependent, yyjson_val *waiting,
                   struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    int r = deletion_check_cascade(rec->pass, dependent, &why);
    if (r == TT_OK) {
        r = authorize_deputy(rec, dependent, &why);
    }
    if (r == TT_OK) {
        r = tt_round_review_delete(&rec->round, rec->pass, dependent, NULL, &why);
    }
    if (r == TT_OK) {
        return waiting != NULL && propagates(rec, dependent, waiting)
                   ? tt_pass_delete_foreground(rec->pass, dependent, err)
                   : tt_pass_delete(rec->pass, dependent, -1, err);
    }
    if (r == TT_EPENDING) {
        tt_pass_requeue_after(rec->pass, BLOCKED_RETRY_MS);
        return TT_OK;
    }
    if (r == TT_EBUSY) {
        return TT_FAIL(err, r, "%s", tt_err_cause(&why));
    }
    tt_pass_event(rec->pass, dependent, TT_EVENT_WARNING, "DeletionBlocked",
                  "its owners are deleted, but it is not collected: %s", tt_err_cause(&why));
    tt_pass_requeue_after(rec->pass, BLOCKED_RETRY_MS);
    return TT_OK;
}

/* Deletes a dependent that has no remaining owner. Otherwise removes its references to deleted and
 * waiting owners. */
static int reconcile_dependent(struct gc_pass *rec, const struct tt_view *dependent,
                               struct tt_err *err)
{
    struct tt_str left[REFERENCES_MAX]; /* uids of deleted or waiting owners */
    size_t left_count = 0;
    size_t held = 0;
    yyjson_val *waiting = NULL; /* the reference to a waiting owner */
    struct tt_str orphaning = TT_STR("");
    size_t i;
    size_t count;
    yyjson_val *reference;
    if (tt_view_is_deleting(dependent)) {
        return TT_OK;
    }
    yyjson_arr_foreach(tt_json_get(dependent->root, "metadata.ownerReferences"), i, count,
                       reference)
    {
        enum owner owner;
        int r = classify_owner(rec, dependent, reference, &owner, err);
        if (r != TT_OK) {
            return r;
        }
        held += owner == OWNER_EXISTS || owner == OWNER_ORPHANS ? 1 : 0;
        waiting = owner == OWNER_WAITS ? reference : waiting;
        struct tt_str uid = tt_json_str_of(yyjson_obj_get(reference, "uid"));
        if (owner == OWNER_ORPHANS) {
            orphaning = uid;
        } else if (owner != OWNER_EXISTS && left_count < REFERENCES_MAX) {
            left[left_count++] = uid;
        }
    }
    if (left_count == 0 && orphaning.len > 0) { /* last, because it keeps the object */
        left[left_count++] = orphaning;
    }
    if (left_count == 0) {
        return TT_OK;
    }
    return held > 0 ? drop_references(rec->pass, dependent, left, left_count, err)
                    : collect(rec, dependent, waiting, err);
}

/* Reports whether the owner's deletion ignores the possible dependent with this key. */
static bool is_skipped(const struct gc_pass *rec, struct tt_str key)
{
    struct tt_object_ref ref;
    if (is_waiting(rec, key)) {
        return true;
    }
    return rec->skips_invalid && rec->object.ref.ns.len > 0 && tt_key_parse(key, &ref) &&
           !tt_str_eq(ref.ns, rec->object.ref.ns);
}

/* Reports whether a reference to the uid of rec->object is valid. For a cluster-scoped owner, the
 * kind and name that admission has authorized must match too. */
static bool is_valid(const struct gc_pass *rec, yyjson_val *reference)
{
    const struct tt_object_ref *owner = &rec->object.ref;
    const struct tt_kind *kind = kind_of(rec, reference);
    return owner->ns.len > 0 || (kind != NULL && tt_str_eq(kind->group, owner->group) &&
                                 tt_str_eq(kind->plural, owner->resource) &&
                                 tt_str_eq(tt_json_get_str(reference, "name"), owner->name));
}

/* Reports whether an indirect dependent is a pod that has long outlived its grace period, as on a
 * failed node. Such a pod would block the replacement of its Deployment indefinitely (ADR 0718). */
static bool is_overdue(const struct gc_pass *rec, const struct tt_view *dependent)
{
    uint64_t deletion_ms;
    return dependent->ref.group.len == 0 && tt_str_eq_c(dependent->ref.resource, "pods") &&
           yyjson_arr_size(tt_json_get(rec->object.root, "metadata.ownerReferences")) > 0 &&
           tt_time_parse(tt_view_str(dependent, "metadata.deletionTimestamp"), &deletion_ms) &&
           rec->pass->now_ms >= deletion_ms + OVERDUE_MS;
}

/* Reports whether the waiting owner leaves the object unchanged. A derived ScalingBound keeps its
 * reference, and is collected after the owner. */
static bool is_exempt(const struct gc_pass *rec, const struct tt_view *dependent)
{
    return is_skipped(rec, dependent->item->key) ||
           (rec->orphan && deletion_is_derived_bound(dependent, &rec->object));
}

/* Orphans or deletes one object if it is a dependent of the waiting owner. */
static int visit_dependent(void *ctx, const struct tt_view *dependent, struct tt_err *err)
{
    struct gc_pass *rec = ctx;
    size_t i;
    size_t count;
    yyjson_val *reference;
    if (is_exempt(rec, dependent)) {
        return TT_OK;
    }
    yyjson_arr_foreach(tt_json_get(dependent->root, "metadata.ownerReferences"), i, count,
                       reference)
    {
        if (!tt_str_eq(tt_json_str_of(yyjson_obj_get(reference, "uid")), rec->uid)) {
            continue;
        }
        bool names_owner = is_valid(rec, reference);
        if (!names_owner && rec->skips_invalid &&
            tt_pass_has_tenants(rec->pass, dependent->ref.ns)) {
            continue;
        }
        bool blocks =
            names_owner && yyjson_is_true(yyjson_obj_get(reference, "blockOwnerDeletion"));
        rec->left += rec->orphan || (blocks && !is_overdue(rec, dependent)) ? 1 : 0;
        if (rec->pass->write_count >= WRITES_MAX) {
            return TT_OK;
        }
        if (tt_pass_is_full(rec->pass)) {
            return TT_FAIL(err, TT_EBUSY, "more dependents will be handled in the next pass");
        }
        if (rec->orphan) {
            return drop_references(rec->pass, dependent, &rec->uid, 1, err);
        }
        return blocks ? reconcile_dependent(rec, dependent, err) : TT_OK;
    }
    return TT_OK;
}

static void visit_key(void *ctx, struct tt_str key)
{
    struct gc_pass *rec = ctx;
    const struct tt_item *item = tt_version_get(rec->pass->version, key);
    struct tt_view dependent;
    if (rec->result != TT_OK || item == NULL || is_skipped(rec, key)) {
        return;
    }
    rec->result = tt_pass_peek(rec->pass, item, &dependent, rec->err);
    if (rec->result == TT_OK) {
        rec->result = visit_dependent(rec, &dependent, rec->err);
    }
}

/* Visits the dependents of rec->object, using the index or, if that is incomplete, a full scan. */
static int visit_dependents(struct gc_pass *rec, struct tt_err *err)
{
    if (tt_map_count(rec->self->unindexed) == 0 &&
        (rec->skips_invalid || !rec->self->base.has_hidden_objects)) {
        char term[SCOPE_TERM_SIZE];
        rec->err = err;
        tt_index_each(rec->self->owners, rec->uid, visit_key, rec);
        tt_index_each(rec->self->owners, scope_term(rec->object.ref.ns, term), visit_key, rec);
        return rec->result;
    }
    int r = TT_OK;
    size_t count = tt_kinds_count(rec->pass->kinds);
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        const struct tt_kind *kind = tt_kinds_at(rec->pass->kinds, i);
        if (kind->is_other_version) {
            continue;
        }
        const struct tt_object_ref prefix = {.group = kind->group, .resource = kind->plural};
        const struct tt_pass_search search = {
            .prefix = &prefix, .needle = rec->uid, .each = visit_dependent, .ctx = rec};
        r = tt_pass_search(rec->pass, &search, err);
    }
    return r;
}

/* Reports whether a deletion ignores invalid references: those from outside the owner's namespace,
 * and those of tenants that misname a cluster-scoped owner. An orphan deletion removes them,
 * because the objects would otherwise be collected, but not for long, because their writers can
 * keep adding more. */
static bool skips_invalid(const struct gc_pass *rec)
{
    uint64_t deleted_ms = 0;
    return !rec->orphan ||
           !tt_time_parse(tt_view_str(&rec->object, "metadata.deletionTimestamp"), &deleted_ms) ||
           rec->pass->now_ms >= deleted_ms + FOREIGN_ORPHAN_MS;
}

static int reconcile_owner(struct gc_pass *rec, const char *finalizer, struct tt_err *err)
{
    rec->orphan = strcmp(finalizer, TT_FINALIZER_ORPHAN) == 0;
    rec->uid = tt_view_uid(&rec->object);
    rec->skips_invalid = skips_invalid(rec);
    rec->round = tt_round_begin(rec->self->rounds, rec->pass, tt_str_hash(rec->uid));
    if (!rec->orphan) {
        (void)find_waiting_owners(rec); /* a partial list can still reveal a cycle */
    }
    int r = visit_dependents(rec, err);
    if (r != TT_OK) {
        return r;
    }
    if (rec->left > 0) {
        rec->pass->requeue_after_ms = REQUEUE_AFTER_MS; /* their deletion also arrives as changes */
        return TT_OK;
    }
    struct tt_object object;
    bool removed;
    r = tt_pass_edit(rec->pass, &rec->object, &object, err);
    if (r != TT_OK) {
        return r;
    }
    tt_object_remove_finalizer(&object, tt_str_c(finalizer), &removed);
    if (!removed) {
        return TT_OK;
    }
    return tt_object_deletion_complete(&object)
               ? tt_pass_remove(rec->pass, &rec->object, err)
               : tt_pass_replace(rec->pass, &rec->object, &object, err);
}

static int reconcile_key(struct gc_pass *rec, struct tt_str key, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    const struct tt_item *item = tt_version_get(pass->version, key);
    struct tt_object_ref ref;
    /* Orphaning updates objects that are not being deleted. */
    pass->is_essential = pass->is_bounded = true;
    if (!tt_key_parse(key, &ref)) {
        return uids_has(rec->self->uids, key) ? TT_OK : tt_effect_remove_all(pass, key, err);
    }
    if (item == NULL) {
        return TT_OK;
    }
    int r = tt_pass_view(pass, item, &rec->object, err);
    if (r != TT_OK || rec->object.root == NULL) {
        return r;
    }
    if (tt_map_get(rec->self->unindexed, key) != NULL) {
        index_references(rec->self, &rec->object, true); /* there may be room by now */
    }
    if (tt_map_get(rec->self->unindexed, key) != NULL) {
        /* The deletion of an owner may not enqueue this object. One that is being deleted is
         * retried too, because all owners scan for their dependents until it is indexed. */
        tt_pass_requeue_after(pass, UNINDEXED_RESYNC_MS);
    }
    if (tt_view_is_deleting(&rec->object)) {
        if (tt_view_has_finalizer(&rec->object, TT_FINALIZER_ORPHAN)) {
            return reconcile_owner(rec, TT_FINALIZER_ORPHAN, err);
        }
        if (tt_view_has_finalizer(&rec->object, TT_FINALIZER_FOREGROUND)) {
            return reconcile_owner(rec, TT_FINALIZER_FOREGROUND, err);
        }
        return TT_OK;
    }
    rec->round = tt_round_begin(rec->self->rounds, pass, item->mod_revision);
    return reconcile_dependent(rec, &rec->object, err);
}

static int reconcile_gc(struct tt_controller *base, struct tt_pass *pass, struct tt_str key,
                        struct tt_err *err)
{
    struct gc_pass rec = {.self = TT_CONTAINER_OF(base, struct gc_controller, base), .pass = pass};
    int r = reconcile_key(&rec, key, err);
    if (r == TT_OK) {
        tt_round_end(rec.self->rounds, pass, &rec.round);
    }
    return r;
}

/* Observing: maintains the owner index and enqueues the affected objects. */

static void enqueue_dependent(void *ctx, struct tt_str key)
{
    tt_observe_add(ctx, key, 0);
}

static struct tt_str uid_of(struct tt_observer *observer, const struct tt_item *item)
{
    return tt_observe_text(observer, item, TT_STR("metadata"), TT_STR("uid"));
}

static void observe_deleted(struct gc_controller *self, const struct tt_item *prev,
                            struct tt_str ns, struct tt_observer *observer)
{
    char term[SCOPE_TERM_SIZE];
    struct tt_str uid = uid_of(observer, prev);
    uids_remove(self->uids, uid);
    if (self->base.has_hidden_objects) {
        if (tt_map_count(self->deleted) == DELETED_UIDS_MAX) {
            tt_map_free(self->deleted); /* uncollected dependents wait for the release */
            self->deleted = tt_map_new(DELETED_UIDS_MAX, NULL);
        }
        TT_IGNORE(tt_map_set(self->deleted, uid, self, NULL)); /* it has room */
    }
    if (uids_has(self->with_effects, uid)) {
        uids_remove(self->with_effects, uid);
        tt_observe_add(observer, uid, 0);
    }
    tt_index_each(self->owners, uid, enqueue_dependent, observer);
    tt_observe_each(observer, self->owners, scope_term(ns, term), enqueue_dependent, 0);
}

/* Enqueues the dependents of a cluster-scoped owner that waits for them. All namespaces share
 * the owner's pass, which one dependent can fail. The delay normally lets it finish first. */
static void observe_shared_owner(const struct gc_controller *self, const struct tt_change *change,
                                 struct tt_str ns, struct tt_observer *observer)
{
    char term[SCOPE_TERM_SIZE];
    const struct tt_item *owner = change->item;
    if (ns.len == 0 && change->prev != NULL &&
        !tt_observe_same_metadata(observer, change->prev, owner)) {
        tt_observe_each(observer, self->owners, uid_of(observer, owner), enqueue_dependent,
                        OWN_PASS_DELAY_MS);
        tt_observe_each(observer, self->owners, scope_term(TT_STR(""), term), enqueue_dependent,
                        OWN_PASS_DELAY_MS);
    }
}

static void observe_gc(struct tt_controller *base, const struct tt_change *change,
                       const struct tt_object_ref *ref, struct tt_observer *observer)
{
    struct gc_controller *self = TT_CONTAINER_OF(base, struct gc_controller, base);
    struct tt_view view;
    enum { OWNERS = 1, FINALIZERS = 2 };
    static const struct tt_str names[] = {{"ownerReferences", 15}, {"finalizers", 10}};
    /* Test the text before parsing: this runs for every change, and most objects have neither
     * owners nor finalizers. The previous state is no longer in the CPU cache. */
    bool had = (!tt_index_empty(self->owners) || tt_map_count(self->unindexed) > 0) &&
               (tt_observe_metadata(observer, change->prev, names, 1) & OWNERS) != 0;
    unsigned has = tt_observe_metadata(observer, change->item, names, 2);
    /* A status update changes neither the references nor whether the object can be collected. */
    bool is_same = had && tt_observe_same_metadata(observer, change->prev, change->item);
    if (had && !is_same && tt_observe_view(observer, change->prev, &view)) {
        index_references(self, &view, false);
    }
    if ((has & OWNERS) != 0 && !is_same && tt_observe_view(observer, change->item, &view)) {
        index_references(self, &view, true);
        tt_observe_add(observer, change->item->key, 0);
    }
    if (change->prev == NULL) {
        uids_add(self->uids, uid_of(observer, change->item));
    }
    if (change->item == NULL) {
        observe_deleted(self, change->prev, ref->ns, observer);
    } else if ((has & FINALIZERS) != 0 &&
               (tt_observe_contains(observer, change->item, "\"" TT_FINALIZER_FOREGROUND "\"") ||
                tt_observe_contains(observer, change->item, "\"" TT_FINALIZER_ORPHAN "\""))) {
        tt_observe_add(observer, change->item->key, 0);
        observe_shared_owner(self, change, ref->ns, observer);
    }
}

/* Tracks an object with effects, or enqueues its uid for cleanup. Objects are always observed
 * before their effects, so an unknown uid belongs to a deleted object. */
static void observe_effect(struct tt_controller *base, struct tt_str uid,
                           struct tt_observer *observer)
{
    struct gc_controller *self = TT_CONTAINER_OF(base, struct gc_controller, base);
    if (uids_has(self->uids, uid)) {
        uids_add(self->with_effects, uid);
    } else {
        tt_observe_add(observer, uid, 0);
    }
}

static void reset_gc(struct tt_controller *base)
{
    struct gc_controller *self = TT_CONTAINER_OF(base, struct gc_controller, base);
    tt_index_free(self->owners);
    uids_free(self->uids);
    uids_free(self->with_effects);
    tt_map_free(self->unindexed);
    self->owners = tt_index_new("owners", self->owners_max);
    self->unindexed = tt_map_new(UIDS_MAX, NULL);
    tt_rounds_clear(self->rounds);
    self->uids = uids_new(UIDS_MAX);
    self->with_effects = uids_new(UIDS_MAX);
}

static void free_gc(struct tt_controller *base)
{
    struct gc_controller *self = TT_CONTAINER_OF(base, struct gc_controller, base);
    tt_index_free(self->owners);
    uids_free(self->uids);
    uids_free(self->with_effects);
    tt_map_free(self->unindexed);
    tt_map_free(self->deleted);
    tt_rbac_unref(self->rbac);
    tt_rounds_free(self->rounds);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "gc",
    .observe = observe_gc,
    .observe_effect = observe_effect,
    .reconcile = reconcile_gc,
    .needs_all_kinds = true,
    .reset = reset_gc,
    .free = free_gc,
};

struct tt_controller *tt_gc_controller_new(size_t owners_max)
{
    struct gc_controller *self = TT_NEW(struct gc_controller);
    tt_controller_init(&self->base, &declaration);
    self->owners_max = owners_max;
    self->deleted = tt_map_new(DELETED_UIDS_MAX, NULL);
    self->rounds = tt_rounds_new(TT_ROUND_BACKOFF_MS_MAX);
    reset_gc(&self->base);
    return &self->base;
}
