/* The PersistentVolume controller binds, provisions and reclaims volumes.
 *
 *   unbound claim    bind the smallest available volume that fits; if there is none and the
 *                    class is tutti's, provision a directory on the selected node (claims.c)
 *   bound claim      restore its volume's claimRef, or mark it Lost if that names another claim
 *   deleted claim    when no pod uses it, mark its volume as unused and remove its finalizer
 *   released volume  with reclaim policy Delete, mark it for deletion, and remove its finalizer
 *                    when its node reports that the directory is removed; while the cluster is
 *                    paused after a restore, keep it Pending instead
 *
 * Each pass reads all volumes and claims and keeps a few fields of each. A claim counts as deleted
 * only if a complete scan did not find its uid; an unreadable object ends the pass before any
 * decision. A claim's strings are borrowed from the store, because users choose their size.
 * One pass writes either for the claims of one namespace or for the volumes. */
#include "base/map.h"
#include "base/share.h"
#include "lib/json/build.h"
#include "lib/json/find.h"
#include "model/kinds/storage/volume.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/storage/claim_cache.h"
#include "reconciler/containers/storage/claim_users.h"
#include "reconciler/containers/storage/external.h"
#include "reconciler/containers/storage/storage.h"
#include "reconciler/containers/storage/work_rate.h"
#include "reconciler/engine/admission/round.h"
#include "reconciler/engine/pass_capacity.h"
#include "store/pause.h"

/* The prefix gives the pass a CPU account of its own, because tenants choose how long it takes. */
#define KEY "*/all"
enum {
    OBJECTS_MAX = 1 << 20,
    RETRY_MS = 30000,
    SHARED_VOLUMES_MAX = 1 << 16, /* every agent watches all volumes, and fails beyond 100,000 */
    RELEASED_MAX = 1000, /* per namespace; volumes do not count toward its share of the store */
    SHARE_PER_VOLUME = 8 << 10,   /* so a tenant's volumes take about an eighth of its share */
    NAMESPACE_SIZE_MAX = 8 << 20, /* arena bytes after which a namespace waits for the next pass */
    TURN_WORK_MAX = 256 << 20,    /* likewise for its work */
    CANDIDATE_WORK = 4,           /* of comparing a claim with a volume, without the selector */
};

struct volume_controller {
    struct tt_controller base; /* first member */
    struct tt_map *claims;     /* owned; see claim_cache.h */
    struct tt_map *rates;      /* owned; see work_rate.h */
};
struct volume {
    struct volume *next;           /* in name order */
    struct volume *next_candidate; /* in `unclaimed` or in a claim's `reserved` */
    const struct tt_item *item;    /* borrowed from the version */
    struct tt_str name;            /* never empty */
    struct tt_str phase;           /* status.phase */
    struct tt_str claim;           /* key of the bound or pre-bound claim; "": none */
    struct tt_str claim_uid;       /* "": only pre-bound */
    struct tt_str previous_ns;     /* see TT_VOLUME_PREVIOUS_NAMESPACE */
    yyjson_doc *labels;            /* in `lists`; NULL: not parsed yet */
    struct storage capacity;
    bool is_provisioned; /* tutti provisioned its directory */
    bool is_external;    /* an external provisioner deletes it */
    bool deletes_data;   /* reclaim policy Delete */
    bool has_finalizer;  /* it has the protection finalizer */
    bool is_deleting;
    bool is_unused;  /* see tt_volume_is_unused */
    bool is_removed; /* its node has removed the directory */
    bool needs_ref;  /* `claim` is bound to it, but the stored claimRef is absent or stale */
    bool is_written; /* in this pass; further steps wait for the next */
};
struct usage { /* the volumes that name a claim in one namespace */
    size_t count, released_count;
};
struct volume_pass {
    struct tt_pass *pass;     /* borrowed */
    struct tt_arena *lists;   /* owned; apart from the pass's arena, which two tenants could fill */
    struct claim *claims;     /* in `lists` */
    struct volume *volumes;   /* in `lists` */
    struct volume *unclaimed; /* volumes that name no claim, in name order */
    struct volume **last_unclaimed; /* tail of `unclaimed` */
    struct claim **last_claim;      /* tail of `claims` */
    struct volume **last_volume;    /* tail of `volumes` */
    struct tt_map *claims_by_key;   /* owned */
    struct tt_map *volumes_by_name; /* owned */
    struct tt_map *users;           /* owned; of the claims that are being deleted or are gone */
    struct tt_map *searched;        /* owned; the namespaces whose pods are in `users` */
    struct tt_map *usage;           /* owned; namespace to struct usage */
    struct usage overflow;          /* of the namespaces that do not fit in `usage` */
    struct tt_map *rates;           /* borrowed */
    uint64_t work;    /* in this turn, apart from pods and the arena; see work_rate.h */
    bool is_tenant;   /* the namespace that has the turn has tenants */
    bool is_depleted; /* rejected volumes have spent the pass's budget for admission */
    bool is_full;     /* `lists` is full, so the lists are incomplete */
};

/* ---- reading ---- */

static struct tt_str copy(struct volume_pass *rec, struct tt_str text)
{
    const char *kept = tt_arena_strndup(rec->lists, text.len > 0 ? text.ptr : "", text.len);
    rec->is_full |= kept == NULL;
    return kept != NULL ? tt_str(kept, text.len) : TT_STR("");
}

static struct tt_str join(struct volume_pass *rec, struct tt_str ns, struct tt_str name)
{
    const char *key = tt_arena_printf(rec->lists, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    rec->is_full |= key == NULL;
    return key != NULL ? tt_str_c(key) : TT_STR("");
}

static int collect_claim(void *ctx, const struct claim *found, struct tt_err *err)
{
    struct volume_pass *rec = ctx;
    struct claim *claim = tt_arena_alloc(rec->lists, sizeof *claim);
    if (claim == NULL) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    *claim = *found;
    *rec->last_claim = claim;
    rec->last_claim = &claim->next;
    int r = claim->is_deleting ? claim_users_track(rec->users, rec->lists, claim->key, err) : TT_OK;
    return r != TT_OK ? r : tt_map_set(rec->claims_by_key, claim->key, claim, err);
}

static struct usage *usage_of(struct volume_pass *rec, struct tt_str ns)
{
    struct usage *known = tt_map_get(rec->usage, ns);
    struct usage *usage = known != NULL ? known : TT_NEW(struct usage);
    if (known == NULL && tt_map_set(rec->usage, ns, usage, NULL) != TT_OK) {
        tt_free(usage);
        return &rec->overflow;
    }
    return usage;
}

static int collect_volume(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct volume_pass *rec = ctx;
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    struct tt_str claim = tt_json_get_str(spec, "claimRef.name");
    struct volume *volume = tt_arena_alloc(rec->lists, sizeof *volume);
    if (volume == NULL) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    *volume = (struct volume){
        .item = view->item,
        .name = copy(rec, view->ref.name),
        .phase = copy(rec, tt_view_str(view, "status.phase")),
        .claim = claim.len > 0 ? join(rec, tt_json_get_str(spec, "claimRef.namespace"), claim)
                               : TT_STR(""),
        .claim_uid = copy(rec, tt_json_get_str(spec, "claimRef.uid")),
        .previous_ns = copy(rec, storage_previous_namespace(view)),
        .capacity = storage_read(view, "capacity.storage"),
        .is_provisioned = tt_volume_is_provisioned(spec, view->ref.name),
        .is_external = external_owns(view),
        .deletes_data =
            tt_str_eq_c(tt_json_get_str(spec, "persistentVolumeReclaimPolicy"), "Delete"),
        .has_finalizer = tt_view_has_finalizer(view, TT_VOLUME_FINALIZER),
        .is_deleting = tt_view_is_deleting(view),
        .is_unused = tt_volume_is_unused(view->root),
        .is_removed = tt_str_eq_c(tt_view_str(view, "status.reason"), TT_VOLUME_REMOVED)};
    volume->capacity.node = copy(rec, tt_volume_node(spec));
    struct claim *named = tt_map_get(rec->claims_by_key, volume->claim);
    if (named != NULL) {
        volume->next_candidate = named->reserved;
        named->reserved = volume;
    } else if (volume->claim.len == 0) {
        *rec->last_unclaimed = volume;
        rec->last_unclaimed = &volume->next_candidate;
    }
    *rec->last_volume = volume;
    rec->last_volume = &volume->next;
    struct usage *usage = usage_of(rec, tt_json_get_str(spec, "claimRef.namespace"));
    usage->count++;
    int r = rec->is_full ? TT_TOO_LARGE(err, "the volume list") : TT_OK;
    if (r == TT_OK && volume->claim_uid.len > 0 &&
        (named == NULL || !tt_str_eq(named->uid, volume->claim_uid))) {
        usage->released_count++;
        r = claim_users_track(rec->users, rec->lists, volume->claim, err);
    }
    return r != TT_OK ? r : tt_map_set(rec->volumes_by_name, volume->name, volume, err);
}

/* Keeps each volume for its bound claim if the volume was replaced with a manifest that lacks the
 * current claimRef. Another claim could otherwise bind the volume, or its data would be deleted. */
static void keep_bindings(struct volume_pass *rec)
{
    for (const struct claim *claim = rec->claims; claim != NULL; claim = claim->next) {
        struct volume *volume =
            claim->is_bound ? tt_map_get(rec->volumes_by_name, claim->volume) : NULL;
        if (volume != NULL && (volume->claim.len == 0 || tt_str_eq(volume->claim, claim->key))) {
            volume->needs_ref = volume->claim.len == 0 || !tt_str_eq(volume->claim_uid, claim->uid);
            volume->claim = claim->key;
            volume->claim_uid = claim->uid;
        }
    }
}

/* ---- binding ---- */

/* Writes an edited copy unless it equals what is stored. */
static int put(struct tt_pass *pass, const struct tt_view *view, const struct tt_object *object,
               struct tt_err *err)
{
    struct tt_object old;
    int r = tt_pass_edit(pass, view, &old, err);
    return r != TT_OK || tt_object_equal(object, &old) ? r
                                                       : tt_pass_replace(pass, view, object, err);
}

/* Binds the claim to the volume with this name and spec, copying its capacity and access modes. */
static int bind_claim(struct volume_pass *rec, const struct claim *claim, struct tt_str volume,
                      yyjson_val *spec, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    struct tt_str node = tt_volume_node(spec);
    int r = tt_pass_view(rec->pass, claim->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(rec->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *status = TT_JSON_BUILD(
        object.doc, "{phase: %, accessModes: %, capacity: %}", TT_IN("Bound"),
        TT_IN(yyjson_obj_get(spec, "accessModes")), TT_IN(yyjson_obj_get(spec, "capacity")));
    bool ok = status != NULL && tt_json_set(object.doc, object.root, "status", status) &&
              tt_json_set_str(object.doc, object.root, "spec.volumeName", volume) &&
              (node.len == 0 ||
               put_metadata_entry(object.doc, "annotations", TT_VOLUME_SELECTED_NODE, node));
    return ok ? put(rec->pass, &view, &object, err) : TT_TOO_LARGE(err, "the volume list");
}

static int bind(struct volume_pass *rec, const struct claim *claim, struct volume *volume,
                struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(rec->pass, volume->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(rec->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    volume->is_written = true;
    if (!tt_json_set(object.doc, object.root, "spec.claimRef",
                     storage_claim_ref(object.doc, claim)) ||
        !tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Bound"))) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    r = put(rec->pass, &view, &object, err);
    return r == TT_OK ? bind_claim(rec, claim, volume->name, yyjson_obj_get(view.root, "spec"), err)
                      : r;
}

struct selector {
    const struct tt_label_selector *parsed; /* NULL: not parsed yet */
    size_t size;                            /* of its text */
};

/* Returns the text of the stored object's member `part`.`name`, or "{}" if it is absent. */
static struct tt_str member_text(const struct tt_item *item, struct tt_str part, struct tt_str name)
{
    struct tt_str text = tt_json_find_value(tt_json_find_value(item->value.bytes, part), name);
    return text.len > 0 ? text : TT_STR("{}");
}

/* Matches the claim's selector against the volume's labels. Parses each of them on first use. */
static int matches_selector(struct volume_pass *rec, const struct claim *claim,
                            struct volume *volume, struct selector *selector, bool *ret_has,
                            struct tt_err *err)
{
    struct tt_view view;
    int r = TT_OK;
    *ret_has = !claim->has_selector;
    if (!claim->has_selector) {
        return TT_OK;
    }
    if (selector->parsed == NULL) {
        selector->size = member_text(claim->item, TT_STR("spec"), TT_STR("selector")).len;
        r = tt_pass_view(rec->pass, claim->item, &view, err);
        if (r == TT_OK) {
            r = tt_label_selector_ifrom(rec->pass->arena, tt_json_get(view.root, "spec.selector"),
                                        &selector->parsed, err);
        }
    }
    if (r == TT_OK && volume->labels == NULL) {
        struct tt_str text = member_text(volume->item, TT_STR("metadata"), TT_STR("labels"));
        r = tt_json_read(rec->lists, text, &volume->labels, err);
    }
    rec->work += selector->size;
    *ret_has = r == TT_OK &&
               tt_label_selector_imatch(selector->parsed, yyjson_doc_get_root(volume->labels));
    return r;
}

/* Reports whether the volume is unclaimed, but may contain the data of another namespace. */
static bool is_withheld(const struct volume_pass *rec, const struct volume *volume,
                        const struct claim *claim)
{
    return rec->is_tenant && volume->claim.len == 0 && volume->previous_ns.len > 0 &&
           !tt_str_eq(volume->previous_ns, claim->ns);
}

/* Reports whether the volume is pre-bound to this claim, or unclaimed and open to its namespace. */
static bool is_free_for(const struct volume_pass *rec, const struct volume *volume,
                        const struct claim *claim)
{
    return !volume->is_deleting && !volume->is_written && !is_withheld(rec, volume, claim) &&
           (volume->claim.len == 0 ||
            (tt_str_eq(volume->claim, claim->key) &&
             (volume->claim_uid.len == 0 || tt_str_eq(volume->claim_uid, claim->uid))));
}

/* Finds the smallest match among the candidates that start at `first`. *ret_volume is NULL if none
 * matches. */
static int find(struct volume_pass *rec, const struct claim *claim, struct volume *first,
                struct volume **ret_volume, struct tt_err *err)
{
    struct selector selector = {0};
    struct volume *best = NULL;
    int r = TT_OK;
    for (struct volume *volume = first; r == TT_OK && volume != NULL;
         volume = volume->next_candidate) {
        bool is_better = best == NULL || volume->capacity.size < best->capacity.size;
        bool has_labels = false;
        rec->work += CANDIDATE_WORK;
        if (is_better && is_free_for(rec, volume, claim) &&
            storage_fits(&claim->request, &volume->capacity)) {
            r = matches_selector(rec, claim, volume, &selector, &has_labels, err);
            best = has_labels ? volume : best;
        }
    }
    *ret_volume = best;
    return r;
}

/* ---- provisioning ---- */

static int provision(struct volume_pass *rec, const struct claim *claim,
                     const struct tt_view *class, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    const struct tt_kind *kind =
        tt_kinds_kind(pass->kinds, TT_STR("v1"), TT_STR("PersistentVolume"));
    struct tt_view view;
    yyjson_mut_doc *doc = tt_json_new(pass->arena);
    const char *path =
        tt_arena_printf(pass->arena, TT_VOLUME_DIRECTORY "pvc-%.*s", TT_STR_ARG(claim->uid));
    int r = tt_pass_view(pass, claim->item, &view, err);
    if (r != TT_OK || path == NULL || doc == NULL) {
        return r != TT_OK ? r : TT_TOO_LARGE(err, "the volume list");
    }
    const char *name = path + sizeof TT_VOLUME_DIRECTORY - 1;
    yyjson_mut_val *spec = TT_JSON_BUILD(
        doc,
        "{capacity: {storage: %}, accessModes: %, claimRef: %, persistentVolumeReclaimPolicy: %, "
        "storageClassName: %, local: {path: %}, nodeAffinity: %}",
        TT_IN(tt_view_str(&view, "spec.resources.requests.storage")),
        TT_IN(tt_json_get(view.root, "spec.accessModes")), TT_IN(storage_claim_ref(doc, claim)),
        TT_IN(tt_view_str(class, "reclaimPolicy")), TT_IN(claim->request.class), TT_IN(path),
        TT_IN(storage_node_affinity(doc, claim->request.node)));
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %}, spec: %}", TT_IN(name), TT_IN(spec));
    yyjson_alc alc;
    tt_json_alc(pass->arena, &alc);
    yyjson_val *frozen = yyjson_doc_get_root(yyjson_mut_val_imut_copy(root, &alc));
    if (root == NULL || frozen == NULL) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    yyjson_mut_doc_set_root(doc, root);
    r = tt_pass_create(pass, kind, TT_STR(""), doc, err);
    r = r == TT_OK ? bind_claim(rec, claim, tt_str_c(name), yyjson_obj_get(frozen, "spec"), err)
                   : r;
    if (r == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_NORMAL, "ProvisioningSucceeded",
                      "Successfully provisioned volume %s on node %.*s", name,
                      TT_STR_ARG(claim->request.node));
    }
    return r;
}

/* Provisions a volume if the claim's class uses tutti's provisioner and the scheduler has selected
 * a node. Hands the claim to any other provisioner. */
static int maybe_provision(struct volume_pass *rec, const struct claim *claim, struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("storage.k8s.io"),
                                      .resource = TT_STR("storageclasses"),
                                      .name = claim->request.class};
    struct tt_view class;
    if (claim->request.class.len == 0) {
        return TT_OK;
    }
    int r = tt_pass_get(rec->pass, &ref, &class, err);
    if (r != TT_OK || class.item == NULL) {
        return r;
    }
    if (!tt_str_eq_c(tt_view_str(&class, "provisioner"), TT_VOLUME_PROVISIONER)) {
        rec->work += claim->item->value.bytes.len;
        return external_request(rec->pass, claim->item, &class, claim->request.node.len > 0, err);
    }
    if (claim->request.node.len == 0 || claim->request.is_block || claim->has_selector) {
        return TT_OK;
    }
    const struct usage *usage = usage_of(rec, claim->ns);
    uint64_t share =
        tt_pass_has_tenants(rec->pass, claim->ns) ? tt_pass_store_share(rec->pass, claim->ns) : 0;
    if ((share > 0 && usage->count >= share / SHARE_PER_VOLUME) ||
        !tt_share_fits(usage->count + 1, tt_map_count(rec->volumes_by_name) + 1,
                       SHARED_VOLUMES_MAX)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "the namespace has too many volumes: delete some claims");
    }
    if (usage->released_count >= RELEASED_MAX) {
        return TT_FAIL(
            err, TT_EFORBIDDEN,
            "the namespace has %d released PersistentVolumes: ask an administrator to delete them",
            RELEASED_MAX);
    }
    r = storage_check_node(rec->pass, claim, err);
    return r != TT_OK ? r : provision(rec, claim, &class, err);
}

/* ---- claims ---- */

struct user_query {         /* a search for pods that use a claim */
    struct tt_str ns, name; /* of the claim */
    uint64_t before;        /* pods created at or after this revision use a newer claim */
};

/* Sets *ret_used if a scheduled, unfinished pod uses the claim, or if the search is deferred. Reads
 * the pods of a namespace at most once per pass, however many of its claims are being deleted. */
static int find_user(struct volume_pass *rec, struct user_query query, bool *ret_used,
                     struct tt_err *err)
{
    int r = TT_OK;
    *ret_used = true;
    if (tt_map_get(rec->searched, query.ns) == NULL) {
        if (work_rate_defer(rec->rates, rec->pass, query.ns)) {
            return TT_OK;
        }
        uint64_t before = rec->pass->scanned_size;
        r = claim_users_search(rec->users, rec->pass, query.ns, err);
        work_rate_charge(rec->rates, rec->pass, query.ns, rec->pass->scanned_size - before);
        r = r == TT_OK ? tt_map_set(rec->searched, query.ns, rec, err) : r;
    }
    *ret_used = claim_users_oldest(rec->users, query.ns, query.name) < query.before;
    return r;
}

static int drop_finalizer(struct tt_pass *pass, const struct tt_item *item, const char *finalizer,
                          struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(pass, item, &view, err);
    r = r == TT_OK ? tt_pass_edit(pass, &view, &object, err) : r;
    return r == TT_OK ? tt_pass_remove_finalizer(pass, &view, &object, finalizer, err) : r;
}

static int finalize_claim(struct volume_pass *rec, const struct claim *claim, struct tt_err *err)
{
    const struct user_query query = {.ns = claim->ns, .name = claim->name, .before = UINT64_MAX};
    bool is_used = false;
    if (!claim->has_finalizer) {
        return TT_OK; /* other finalizers hold it */
    }
    int r = find_user(rec, query, &is_used, err);
    if (r != TT_OK || is_used) {
        return r;
    }
    const struct volume *volume = tt_map_get(rec->volumes_by_name, claim->volume);
    if (volume != NULL && volume->is_provisioned && !volume->is_unused &&
        tt_str_eq(volume->claim_uid, claim->uid)) {
        r = storage_mark_unused(rec->pass, volume->item, claim, err);
    }
    return r == TT_OK ? drop_finalizer(rec->pass, claim->item, TT_CLAIM_FINALIZER, err) : r;
}

/* Binds the volume that the claim names, or checks an existing binding. */
static int reconcile_named_volume(struct volume_pass *rec, const struct claim *claim,
                                  struct tt_err *err)
{
    struct volume *volume = tt_map_get(rec->volumes_by_name, claim->volume);
    if (claim->is_bound) {
        bool is_lost = volume == NULL || !tt_str_eq(volume->claim, claim->key);
        return is_lost ? storage_mark_lost(rec->pass, claim, err) : TT_OK;
    }
    if (volume != NULL && is_withheld(rec, volume, claim)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "another namespace has used the volume: ask an administrator to remove "
                       "its annotation " TT_VOLUME_PREVIOUS_NAMESPACE);
    }
    bool is_fine = volume != NULL && is_free_for(rec, volume, claim) &&
                   storage_fits(&claim->request, &volume->capacity);
    return is_fine ? bind(rec, claim, volume, err) : TT_OK;
}

static int reconcile_claim(struct volume_pass *rec, const struct claim *claim, struct tt_err *err)
{
    struct volume *volume = NULL;
    if (claim->is_deleting) {
        return finalize_claim(rec, claim, err);
    }
    if (claim->request.modes == 0) {
        return TT_OK; /* it has no access modes */
    }
    if (claim->volume.len > 0) {
        return reconcile_named_volume(rec, claim, err);
    }
    int r = find(rec, claim, claim->reserved, &volume, err);
    if (r == TT_OK && volume == NULL) {
        r = find(rec, claim, rec->unclaimed, &volume, err);
    }
    if (r != TT_OK) {
        return r;
    }
    return volume != NULL ? bind(rec, claim, volume, err) : maybe_provision(rec, claim, err);
}

/* Reconciles a claim. An error specific to it (an oversized selector, a rejected volume) becomes an
 * Event and does not block other claims. */
static int reconcile_claim_or_report(struct volume_pass *rec, const struct claim *claim,
                                     struct tt_err *err)
{
    size_t writes = rec->pass->write_count;
    struct tt_view view;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = reconcile_claim(rec, claim, &cause);
    bool is_claim_error =
        r == TT_EBADREQUEST || r == TT_EINVALID || r == TT_EFORBIDDEN || r == TT_ETOOLARGE;
    if (!is_claim_error) {
        return r == TT_OK ? TT_OK : TT_FAIL(err, r, "%s", tt_err_cause(&cause));
    }
    tt_pass_truncate(rec->pass, writes);
    rec->work += claim->item->value.bytes.len;
    rec->is_depleted = tt_pass_is_depleted(rec->pass);
    r = tt_pass_peek(rec->pass, claim->item, &view, err);
    if (r == TT_OK) {
        tt_pass_event(rec->pass, &view, TT_EVENT_WARNING,
                      claim->volume.len > 0 ? "FailedBinding" : "ProvisioningFailed", "%s",
                      tt_err_cause(&cause));
        tt_pass_requeue_after(rec->pass, RETRY_MS);
    }
    return r;
}

/* Reconciles the claims of the namespace that begins at `first`. Claims that are large, and fail in
 * every pass, must not use up the arena before the next namespace has its turn. */
static int reconcile_claims(struct volume_pass *rec, const struct claim *first, struct tt_err *err)
{
    if (work_rate_defer(rec->rates, rec->pass, first->ns)) {
        return TT_OK;
    }
    rec->work = 0;
    rec->is_tenant = tt_pass_has_tenants(rec->pass, first->ns);
    size_t start = tt_arena_used(rec->pass->arena);
    int r = TT_OK;
    for (const struct claim *claim = first;
         r == TT_OK && claim != NULL && tt_str_eq(claim->ns, first->ns); claim = claim->next) {
        size_t used = tt_arena_used(rec->pass->arena);
        if (used - start >= NAMESPACE_SIZE_MAX || used > TT_PASS_ARENA_MAX / 2 ||
            rec->work > TURN_WORK_MAX || rec->is_depleted) {
            tt_pass_requeue_after(rec->pass, RETRY_MS);
            break;
        }
        r = reconcile_claim_or_report(rec, claim, err);
    }
    rec->work += tt_arena_used(rec->pass->arena) - start;
    work_rate_charge(rec->rates, rec->pass, first->ns, rec->work);
    if (rec->is_depleted && rec->pass->write_count == 0) {
        work_rate_suspend(rec->rates, rec->pass, first->ns);
    }
    return r;
}

/* ---- volumes ---- */

static int write_phase(struct volume_pass *rec, const struct volume *volume, struct tt_str phase,
                       struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(rec->pass, volume->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(rec->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    const struct claim *claim = tt_map_get(rec->claims_by_key, volume->claim);
    bool ok = tt_json_set_str(object.doc, object.root, "status.phase", phase) &&
              (!volume->needs_ref || tt_json_set(object.doc, object.root, "spec.claimRef",
                                                 storage_claim_ref(object.doc, claim)));
    if (ok && tt_str_eq_c(phase, "Failed")) {
        ok = tt_json_set_str(object.doc, object.root, "status.message",
                             TT_STR("The volume was not provisioned by tutti, so its data is not "
                                    "deleted: delete the data and the PersistentVolume"));
    }
    return ok ? put(rec->pass, &view, &object, err) : TT_TOO_LARGE(err, "the volume list");
}

static struct tt_str phase_of(const struct volume *volume, bool is_bound, bool is_released)
{
    if (is_bound) {
        return TT_STR("Bound");
    }
    if (!is_released) {
        return TT_STR("Available");
    }
    return volume->deletes_data && !volume->is_provisioned && !volume->is_external &&
                   !volume->is_deleting
               ? TT_STR("Failed")
               : TT_STR("Released");
}

/* Reclaims an unbound volume. has_data means that its node must first remove a directory. */
static int reclaim_volume(struct volume_pass *rec, const struct volume *volume, bool has_data,
                          struct tt_err *err)
{
    if (has_data && !volume->is_deleting) {
        struct tt_view view;
        int r = tt_pass_view(rec->pass, volume->item, &view, err);
        return r == TT_OK ? tt_pass_delete(rec->pass, &view, -1, err) : r;
    }
    return volume->is_deleting && volume->has_finalizer && (!has_data || volume->is_removed)
               ? drop_finalizer(rec->pass, volume->item, TT_VOLUME_FINALIZER, err)
               : TT_OK;
}

/* Checks whether a pod still uses a released volume, before its node is allowed to remove the data.
 * That can happen if the claim's finalizer was removed manually. Pods created after a new claim of
 * the same name use that claim's volume instead. */
static int find_writer(struct volume_pass *rec, const struct volume *volume, bool *ret_found,
                       struct tt_err *err)
{
    bool is_marked = volume->is_deleting; /* its node then waits only for the phase */
    const struct claim *next = tt_map_get(rec->claims_by_key, volume->claim);
    struct user_query query = {.name = volume->claim,
                               .before = next != NULL ? next->item->create_revision : UINT64_MAX};
    *ret_found = false;
    if (volume->is_unused || !tt_str_eq_c(volume->phase, is_marked ? "Bound" : "Released") ||
        (is_marked && next != NULL)) {
        return TT_OK; /* already checked, not at that step, or the name is bound again */
    }
    return tt_str_cut(&query.name, '/', &query.ns) ? find_user(rec, query, ret_found, err) : TT_OK;
}

/* Reports whether the deletion of a released volume's data waits for the end of the pause after a
 * restore, or of its protection. Nodes and external provisioners act on the phase Released, and
 * nodes mount a Bound volume by its claim's name, so such a volume is Pending. */
static bool is_deletion_paused(const struct volume_pass *rec, const struct volume *volume,
                               bool is_released)
{
    return is_released && volume->deletes_data && (volume->is_provisioned || volume->is_external) &&
           !volume->is_removed &&
           (tt_version_is_paused(rec->pass->version) ||
            (!volume->is_provisioned && external_is_protected(rec->pass, volume->item)));
}

static int reconcile_volume(struct volume_pass *rec, const struct volume *volume,
                            struct tt_err *err)
{
    const struct claim *claim = tt_map_get(rec->claims_by_key, volume->claim);
    bool has_claim =
        claim != NULL && (volume->claim_uid.len == 0 || tt_str_eq(volume->claim_uid, claim->uid));
    bool is_bound = has_claim && tt_str_eq(claim->volume, volume->name);
    bool is_released = volume->claim_uid.len > 0 && !has_claim;
    bool has_data = is_released && volume->deletes_data && volume->is_provisioned;
    bool is_used = false;
    struct tt_str phase = phase_of(volume, is_bound, is_released);
    if (volume->is_written || (is_bound && tt_str_eq(phase, volume->phase))) {
        return TT_OK;
    }
    int r = has_data ? find_writer(rec, volume, &is_used, err) : TT_OK;
    if (r != TT_OK || is_used) {
        return r;
    }
    if (is_deletion_paused(rec, volume, is_released)) {
        return write_phase(rec, volume, TT_STR("Pending"), err);
    }
    return tt_str_eq(phase, volume->phase) ? reclaim_volume(rec, volume, has_data, err)
                                           : write_phase(rec, volume, phase, err);
}

static int reconcile_each_volume(struct volume_pass *rec, struct tt_err *err)
{
    int r = TT_OK;
    for (struct volume *volume = rec->volumes; r == TT_OK && volume != NULL;
         volume = volume->next) {
        r = volume->needs_ref ? write_phase(rec, volume, TT_STR("Bound"), err)
                              : reconcile_volume(rec, volume, err);
    }
    return r;
}

/* ---- the controller ---- */

/* Gives each namespace, and the volumes, a turn in random order until one adds writes. Their commit
 * enqueues the next pass. A tenant whose claims keep changing thus fails only its own commits. */
static int take_turns(struct volume_pass *rec, struct tt_err *err)
{
    TT_AUTO_FREE const struct claim **turns =
        tt_xcalloc(tt_map_count(rec->claims_by_key) + 1, sizeof(const struct claim *));
    size_t count = 1; /* the first entry is NULL, for the volumes */
    for (const struct claim *claim = rec->claims; claim != NULL; claim = claim->next) {
        if (count == 1 || !tt_str_eq(claim->ns, turns[count - 1]->ns)) {
            turns[count++] = claim;
        }
    }
    int r = TT_OK;
    while (r == TT_OK && count > 0 && rec->pass->write_count == 0 && !rec->is_depleted) {
        size_t i = (size_t)tt_rng_below(&rec->pass->rng, count);
        const struct claim *first = turns[i];
        turns[i] = turns[--count];
        r = first != NULL ? reconcile_claims(rec, first, err) : reconcile_each_volume(rec, err);
    }
    return r;
}

static int reconcile_all(struct volume_pass *rec, struct tt_map *cache, struct tt_err *err)
{
    const struct tt_object_ref volumes = {.resource = TT_STR("persistentvolumes")};
    int r = claim_cache_each(cache, rec->pass, collect_claim, rec, err);
    r = r == TT_OK ? tt_pass_each(rec->pass, &volumes, collect_volume, rec, err) : r;
    keep_bindings(rec);
    return r == TT_OK ? take_turns(rec, err) : r;
}

static struct volume_controller *controller_of(struct tt_controller *base)
{
    return TT_CONTAINER_OF(base, struct volume_controller, base);
}

static int reconcile_volumes(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                             struct tt_err *err)
{
    struct volume_pass rec = {.pass = pass,
                              .rates = controller_of(self)->rates,
                              .lists = tt_arena_new(64 << 10, (size_t)OBJECTS_MAX << 10),
                              .claims_by_key = tt_map_new(OBJECTS_MAX, NULL),
                              .volumes_by_name = tt_map_new(OBJECTS_MAX, NULL),
                              .users = tt_map_new(2 * (size_t)OBJECTS_MAX, NULL),
                              .usage = tt_map_new(OBJECTS_MAX, tt_free),
                              .searched = tt_map_new(2 * (size_t)OBJECTS_MAX, NULL)};
    (void)key;             /* there is only one key */
    pass->ns = TT_STR(""); /* the pass serves all namespaces */
    rec.last_claim = &rec.claims;
    rec.last_volume = &rec.volumes;
    rec.last_unclaimed = &rec.unclaimed;
    work_rate_expire(rec.rates, pass);
    int r = reconcile_all(&rec, controller_of(self)->claims, err);
    tt_map_free(rec.claims_by_key);
    tt_map_free(rec.volumes_by_name);
    tt_map_free(rec.users);
    tt_map_free(rec.searched);
    tt_map_free(rec.usage);
    tt_arena_free(rec.lists);
    return r;
}

static void reset(struct tt_controller *self)
{
    tt_map_free(controller_of(self)->claims);
    controller_of(self)->claims = claim_cache_new();
}

static void free_controller(struct tt_controller *self)
{
    tt_map_free(controller_of(self)->claims);
    tt_map_free(controller_of(self)->rates);
    tt_free(self);
}

static const struct tt_controller declaration = {
    .name = "volume",
    .component = "persistentvolume-controller",
    .watches = {{.plural = "persistentvolumes", .enqueue = TT_ENQUEUE_KEY, .key = KEY},
                {.plural = "persistentvolumeclaims", .enqueue = TT_ENQUEUE_KEY, .key = KEY},
                {.group = "storage.k8s.io",
                 .plural = "storageclasses",
                 .enqueue = TT_ENQUEUE_KEY,
                 .key = KEY},
                {.plural = "pods",
                 .enqueue = TT_ENQUEUE_KEY,
                 .key = KEY,
                 .predicate = claim_users_has_ended}},
    .reconcile = reconcile_volumes,
    .reset = reset,
    .free = free_controller,
};

struct tt_controller *tt_volume_controller_new(void)
{
    struct volume_controller *self = TT_NEW(struct volume_controller);
    tt_controller_init(&self->base, &declaration);
    self->claims = claim_cache_new();
    self->rates = work_rate_new();
    return &self->base;
}
