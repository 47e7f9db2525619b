/* The PersistentVolume controller binds, provisions and reclaims volumes.
 *
 *   unbound claim    bind the smallest available volume that fits; if there is none and the
 *                    class is tutti's, provision a directory on the selected node (claims.c)
 *   deleted claim    remove its finalizer when no pod uses it
 *   released volume  with reclaim policy Delete, mark it for deletion, and remove its finalizer
 *                    when its node reports that the directory is removed
 *
 * Each pass reads all volumes and claims and keeps a few fields of each. A claim counts as deleted
 * only if a complete scan did not find its uid; an unreadable object ends the pass before any
 * decision. */
#include "base/map.h"
#include "lib/json/build.h"
#include "model/kinds/storage/volume.h"
#include "model/object/selector.h"
#include "model/schema/quantity.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"

#define KEY "all"
enum { OBJECTS_MAX = 200000, REFUSED_AGAIN_MS = 30000 };

struct need {            /* a claim's request or a volume's capacity */
    struct tt_str class; /* "": none */
    struct tt_str node;  /* "": any */
    tt_i128 size;        /* in nanobytes */
    unsigned modes;      /* bits of mode_names */
    bool is_block;       /* volumeMode Block */
};
struct claim {
    struct claim *next;         /* in key order */
    const struct tt_item *item; /* borrowed from the version */
    struct tt_str key;          /* namespace/name */
    struct tt_str ns, name;     /* parts of `key` */
    struct tt_str uid;          /* never empty */
    struct tt_str volume;       /* volume name; "": unbound */
    struct need need;
    bool is_bound;              /* its phase is Bound */
    bool is_held;               /* it has the protection finalizer */
    bool is_ending;
    bool has_selector;          /* it has spec.selector */
};
struct volume {
    struct volume *next;        /* in name order */
    const struct tt_item *item; /* borrowed from the version */
    struct tt_str name;         /* never empty */
    struct tt_str phase;        /* status.phase */
    struct tt_str claim;        /* key of the bound or pre-bound claim; "": none */
    struct tt_str claim_uid;    /* "": only pre-bound */
    struct need has;
    bool is_made;               /* tutti provisioned its directory */
    bool goes;                  /* reclaim policy Delete */
    bool is_held;               /* it has the protection finalizer */
    bool is_ending;
    bool is_removed;            /* its node has removed the directory */
    bool is_written;            /* in this pass; further steps wait for the next */
};
struct volume_plan {
    struct tt_pass *pass;           /* borrowed */
    struct claim *claims;           /* in the arena */
    struct volume *volumes;         /* in the arena */
    struct claim **last_claim;      /* tail of `claims` */
    struct volume **last_volume;    /* tail of `volumes` */
    struct tt_map *claims_by_key;   /* owned */
    struct tt_map *volumes_by_name; /* owned */
    bool is_full;                   /* the arena is full, so the lists are incomplete */
};

/* ---- reading ---- */

static struct tt_str copy(struct volume_plan *plan, struct tt_str text)
{
    const char *kept = tt_arena_strndup(plan->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    plan->is_full |= kept == NULL;
    return kept != NULL ? tt_str(kept, text.len) : TT_STR("");
}

static struct tt_str join(struct volume_plan *plan, struct tt_str ns, struct tt_str name)
{
    const char *key =
        tt_arena_printf(plan->pass->arena, "%.*s/%.*s", TT_STR_ARG(ns), TT_STR_ARG(name));
    plan->is_full |= key == NULL;
    return key != NULL ? tt_str_c(key) : TT_STR("");
}

static unsigned modes_of(yyjson_val *list)
{
    static const char *const mode_names[] = {"ReadWriteOnce", "ReadOnlyMany", "ReadWriteMany",
                                             "ReadWriteOncePod"};
    unsigned modes = 0;
    yyjson_val *mode;
    size_t i, n;
    yyjson_arr_foreach(list, i, n, mode)
    {
        for (unsigned k = 0; k < sizeof mode_names / sizeof mode_names[0]; k++) {
            modes |= tt_str_eq_c(tt_json_str_of(mode), mode_names[k]) ? 1u << k : 0;
        }
    }
    return modes;
}

static struct need read_need(struct volume_plan *plan, yyjson_val *spec, const char *size)
{
    struct tt_quantity quantity = {.nano = 0};
    (void)tt_quantity_parse(tt_json_get_str(spec, size), &quantity); /* validated by the API */
    return (struct need){.class = copy(plan, tt_json_get_str(spec, "storageClassName")),
                         .size = quantity.nano,
                         .modes = modes_of(yyjson_obj_get(spec, "accessModes")),
                         .is_block = tt_str_eq_c(tt_json_get_str(spec, "volumeMode"), "Block")};
}

static int see_claim(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct volume_plan *plan = ctx;
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    yyjson_val *marks = tt_json_get(view->root, "metadata.annotations");
    struct claim *claim = tt_arena_alloc(plan->pass->arena, sizeof *claim);
    if (claim == NULL || tt_view_uid(view).len == 0) {
        return claim == NULL
                   ? TT_TOO_LARGE(err, "the volume list")
                   : TT_FAIL(err, TT_EINVALID, "cannot read %.*s", TT_STR_ARG(view->item->key));
    }
    *claim = (struct claim){.item = view->item,
                            .key = join(plan, view->ref.ns, view->ref.name),
                            .uid = copy(plan, tt_view_uid(view)),
                            .volume = copy(plan, tt_json_get_str(spec, "volumeName")),
                            .need = read_need(plan, spec, "resources.requests.storage"),
                            .is_bound = tt_str_eq_c(tt_view_str(view, "status.phase"), "Bound"),
                            .is_held = tt_view_has_finalizer(view, TT_CLAIM_FINALIZER),
                            .is_ending = tt_view_is_deleting(view),
                            .has_selector = yyjson_obj_get(spec, "selector") != NULL};
    claim->need.node = copy(plan, tt_json_str_of(yyjson_obj_get(marks, TT_VOLUME_NODE_MARK)));
    claim->ns = tt_str_head(claim->key, view->ref.ns.len);
    claim->name = tt_str_skip(claim->key, view->ref.ns.len + 1);
    *plan->last_claim = claim;
    plan->last_claim = &claim->next;
    return plan->is_full ? TT_TOO_LARGE(err, "the volume list")
                         : tt_map_set(plan->claims_by_key, claim->key, claim, err);
}

static int see_volume(void *ctx, const struct tt_view *view, struct tt_err *err)
{
    struct volume_plan *plan = ctx;
    yyjson_val *spec = yyjson_obj_get(view->root, "spec");
    struct tt_str claim = tt_json_get_str(spec, "claimRef.name");
    struct volume *volume = tt_arena_alloc(plan->pass->arena, sizeof *volume);
    if (volume == NULL) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    *volume = (struct volume){
        .item = view->item,
        .name = copy(plan, view->ref.name),
        .phase = copy(plan, tt_view_str(view, "status.phase")),
        .claim = claim.len > 0 ? join(plan, tt_json_get_str(spec, "claimRef.namespace"), claim)
                               : TT_STR(""),
        .claim_uid = copy(plan, tt_json_get_str(spec, "claimRef.uid")),
        .has = read_need(plan, spec, "capacity.storage"),
        .is_made = tt_volume_is_made(spec, view->ref.name),
        .goes = tt_str_eq_c(tt_json_get_str(spec, "persistentVolumeReclaimPolicy"), "Delete"),
        .is_held = tt_view_has_finalizer(view, TT_VOLUME_FINALIZER),
        .is_ending = tt_view_is_deleting(view),
        .is_removed = tt_str_eq_c(tt_view_str(view, "status.reason"), TT_VOLUME_REMOVED)};
    volume->has.node = copy(plan, tt_volume_node(spec));
    *plan->last_volume = volume;
    plan->last_volume = &volume->next;
    return plan->is_full ? TT_TOO_LARGE(err, "the volume list")
                         : tt_map_set(plan->volumes_by_name, volume->name, volume, err);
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

static yyjson_mut_val *reference_to(yyjson_mut_doc *doc, const struct claim *claim)
{
    return TT_JSON_BUILD(doc, "{kind: %, namespace: %, name: %, uid: %, apiVersion: %}",
                         TT_IN("PersistentVolumeClaim"), TT_IN(claim->ns), TT_IN(claim->name),
                         TT_IN(claim->uid), TT_IN("v1"));
}

/* Binds the claim to the volume with this name and spec, copying its capacity and access modes. */
static int give(struct volume_plan *plan, const struct claim *claim, struct tt_str volume,
                yyjson_val *spec, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    struct tt_str node = tt_volume_node(spec);
    int r = tt_pass_view(plan->pass, claim->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(plan->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *status = TT_JSON_BUILD(
        object.doc, "{phase: %, accessModes: %, capacity: %}", TT_IN("Bound"),
        TT_IN(yyjson_obj_get(spec, "accessModes")), TT_IN(yyjson_obj_get(spec, "capacity")));
    bool ok = status != NULL && tt_json_set(object.doc, object.root, "status", status) &&
              tt_json_set_str(object.doc, object.root, "spec.volumeName", volume) &&
              (node.len == 0 || put_mark(object.doc, "annotations", TT_VOLUME_NODE_MARK, node));
    return ok ? put(plan->pass, &view, &object, err) : TT_TOO_LARGE(err, "the volume list");
}

static int bind(struct volume_plan *plan, const struct claim *claim, struct volume *volume,
                struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(plan->pass, volume->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(plan->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    volume->is_written = true;
    if (!tt_json_set(object.doc, object.root, "spec.claimRef", reference_to(object.doc, claim)) ||
        !tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Bound"))) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    r = put(plan->pass, &view, &object, err);
    return r == TT_OK ? give(plan, claim, volume->name, yyjson_obj_get(view.root, "spec"), err) : r;
}

static int has_wanted_labels(struct volume_plan *plan, const struct claim *claim,
                             const struct volume *volume, bool *ret_has, struct tt_err *err)
{
    const struct tt_label_selector *selector;
    struct tt_view view;
    struct tt_view other;
    *ret_has = true;
    if (!claim->has_selector) {
        return TT_OK;
    }
    int r = tt_pass_view(plan->pass, claim->item, &view, err);
    r = r == TT_OK ? tt_pass_view(plan->pass, volume->item, &other, err) : r;
    r = r == TT_OK ? tt_label_selector_ifrom(
                         plan->pass->arena, tt_json_get(view.root, "spec.selector"), &selector, err)
                   : r;
    *ret_has = r == TT_OK &&
               tt_label_selector_imatch(selector, tt_json_get(other.root, "metadata.labels"));
    return r;
}

static bool fits(const struct need *need, const struct need *has)
{
    return tt_str_eq(need->class, has->class) && need->size <= has->size &&
           need->is_block == has->is_block && (need->modes & ~has->modes) == 0 &&
           (need->node.len == 0 || has->node.len == 0 || tt_str_eq(need->node, has->node));
}

/* Reports whether the volume is unclaimed or pre-bound to this claim. */
static bool is_free_for(const struct volume *volume, const struct claim *claim)
{
    return !volume->is_ending && !volume->is_written &&
           (volume->claim.len == 0 ||
            (tt_str_eq(volume->claim, claim->key) &&
             (volume->claim_uid.len == 0 || tt_str_eq(volume->claim_uid, claim->uid))));
}

/* Finds the volume that is pre-bound to the claim, or else the smallest match. *ret_volume is NULL
 * if none matches. */
static int find(struct volume_plan *plan, const struct claim *claim, struct volume **ret_volume,
                struct tt_err *err)
{
    struct volume *best = NULL;
    int r = TT_OK;
    for (struct volume *volume = plan->volumes; r == TT_OK && volume != NULL;
         volume = volume->next) {
        bool is_better = best == NULL || volume->claim.len > 0 ||
                         (best->claim.len == 0 && volume->has.size < best->has.size);
        bool has_labels = false;
        if (is_better && is_free_for(volume, claim) && fits(&claim->need, &volume->has)) {
            r = has_wanted_labels(plan, claim, volume, &has_labels, err);
            best = has_labels ? volume : best;
        }
    }
    *ret_volume = best;
    return r;
}

/* ---- provisioning ---- */

static yyjson_mut_val *affinity_to(yyjson_mut_doc *doc, struct tt_str node)
{
    yyjson_mut_val *expression =
        TT_JSON_BUILD(doc, "{key: %, operator: %, values: [%]}", TT_IN("kubernetes.io/hostname"),
                      TT_IN("In"), TT_IN(node));
    return TT_JSON_BUILD(doc, "{required: {nodeSelectorTerms: [{matchExpressions: [%]}]}}",
                         TT_IN(expression));
}

static int make(struct volume_plan *plan, const struct claim *claim, const struct tt_view *class,
                struct tt_err *err)
{
    struct tt_pass *pass = plan->pass;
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
        TT_IN(tt_json_get(view.root, "spec.accessModes")), TT_IN(reference_to(doc, claim)),
        TT_IN(tt_view_str(class, "reclaimPolicy")), TT_IN(claim->need.class), TT_IN(path),
        TT_IN(affinity_to(doc, claim->need.node)));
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
    r = r == TT_OK ? give(plan, claim, tt_str_c(name), yyjson_obj_get(frozen, "spec"), err) : r;
    if (r == TT_OK) {
        tt_pass_event(pass, &view, TT_EVENT_NORMAL, "ProvisioningSucceeded",
                      "Successfully provisioned volume %s on node %.*s", name,
                      TT_STR_ARG(claim->need.node));
    }
    return r;
}

/* Provisions a volume if the claim's class uses tutti's provisioner and the scheduler has selected
 * a node. */
static int make_if_ours(struct volume_plan *plan, const struct claim *claim, struct tt_err *err)
{
    const struct tt_object_ref ref = {.group = TT_STR("storage.k8s.io"),
                                      .resource = TT_STR("storageclasses"),
                                      .name = claim->need.class};
    struct tt_view class;
    if (claim->need.class.len == 0 || claim->need.node.len == 0 || claim->need.is_block ||
        claim->has_selector) {
        return TT_OK;
    }
    int r = tt_pass_get(plan->pass, &ref, &class, err);
    bool is_ours = r == TT_OK && class.item != NULL &&
                   tt_str_eq_c(tt_view_str(&class, "provisioner"), TT_VOLUME_PROVISIONER);
    return is_ours ? make(plan, claim, &class, err) : r;
}

/* ---- claims ---- */

struct wanted {             /* a search for pods that use a claim */
    struct tt_str ns, name; /* of the claim */
    uint64_t before;        /* pods created at or after this revision use a newer claim */
};

static int see_user(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    const struct wanted *wanted = ctx;
    yyjson_val *volume;
    size_t i, n;
    (void)err; /* the return code ends the search */
    if (pod->item->create_revision >= wanted->before ||
        tt_view_str(pod, "spec.nodeName").len == 0 || tt_str_eq_c(phase, "Succeeded") ||
        tt_str_eq_c(phase, "Failed")) {
        return TT_OK; /* no pod is scheduled with a claim that is being deleted */
    }
    yyjson_arr_foreach(tt_json_get(pod->root, "spec.volumes"), i, n, volume)
    {
        if (tt_str_eq(tt_json_get_str(volume, "persistentVolumeClaim.claimName"), wanted->name)) {
            return TT_EBUSY;
        }
    }
    return TT_OK;
}

/* Sets *ret_used if a scheduled, unfinished pod uses the claim. */
static int find_user(struct volume_plan *plan, struct wanted wanted, bool *ret_used,
                     struct tt_err *err)
{
    const struct tt_object_ref pods = {.resource = TT_STR("pods"), .ns = wanted.ns};
    const struct tt_pass_search search = {
        .prefix = &pods, .needle = wanted.name, .each = see_user, .ctx = &wanted};
    struct tt_err cause;
    tt_err_init(&cause);
    int r = tt_pass_search(plan->pass, &search, &cause);
    *ret_used = r == TT_EBUSY;
    if (r == TT_OK || r == TT_EBUSY) {
        return TT_OK;
    }
    *err = cause;
    return r;
}

static int drop_finalizer(struct tt_pass *pass, const struct tt_item *item, const char *finalizer,
                          struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(pass, item, &view, err);
    r = r == TT_OK ? tt_pass_edit(pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    return tt_pass_remove_finalizer(pass, &view, &object, finalizer, err);
}

static int end_claim(struct volume_plan *plan, const struct claim *claim, struct tt_err *err)
{
    const struct wanted wanted = {.ns = claim->ns, .name = claim->name, .before = UINT64_MAX};
    bool is_used = false;
    if (!claim->is_held) {
        return TT_OK; /* other finalizers hold it */
    }
    int r = find_user(plan, wanted, &is_used, err);
    return r != TT_OK || is_used ? r
                                 : drop_finalizer(plan->pass, claim->item, TT_CLAIM_FINALIZER, err);
}

static int lose(struct volume_plan *plan, const struct claim *claim, struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(plan->pass, claim->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(plan->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    if (!tt_json_set_str(object.doc, object.root, "status.phase", TT_STR("Lost"))) {
        return TT_TOO_LARGE(err, "the volume list");
    }
    tt_pass_event(plan->pass, &view, TT_EVENT_WARNING, "ClaimLost",
                  "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
    return put(plan->pass, &view, &object, err);
}

static int settle_claim(struct volume_plan *plan, const struct claim *claim, struct tt_err *err)
{
    struct volume *volume = NULL;
    if (claim->is_ending) {
        return end_claim(plan, claim, err);
    }
    if (claim->need.modes == 0) {
        return TT_OK; /* it has no access modes */
    }
    if (claim->volume.len > 0) {
        volume = tt_map_get(plan->volumes_by_name, claim->volume);
        if (claim->is_bound) {
            return volume == NULL ? lose(plan, claim, err) : TT_OK;
        }
        bool is_fine =
            volume != NULL && is_free_for(volume, claim) && fits(&claim->need, &volume->has);
        return is_fine ? bind(plan, claim, volume, err) : TT_OK;
    }
    int r = find(plan, claim, &volume, err);
    if (r != TT_OK) {
        return r;
    }
    return volume != NULL ? bind(plan, claim, volume, err) : make_if_ours(plan, claim, err);
}

/* Reconciles a claim. An error specific to it (an oversized selector, a rejected volume) becomes an
 * Event and does not block other claims. */
static int settle_or_tell(struct volume_plan *plan, const struct claim *claim, struct tt_err *err)
{
    size_t writes = plan->pass->write_count;
    struct tt_view view;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = settle_claim(plan, claim, &cause);
    bool is_its_own = r == TT_EBADREQUEST || r == TT_EINVALID || r == TT_EFORBIDDEN;
    if (r != TT_OK && (!is_its_own || plan->pass->write_count > writes)) {
        *err = cause;
        return r;
    }
    if (r == TT_OK) {
        return TT_OK;
    }
    r = tt_pass_view(plan->pass, claim->item, &view, err);
    if (r == TT_OK) {
        tt_pass_event(plan->pass, &view, TT_EVENT_WARNING, "ProvisioningFailed", "%s",
                      tt_err_cause(&cause));
        plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
    }
    return r;
}

/* ---- volumes ---- */

static int write_phase(struct volume_plan *plan, const struct volume *volume, struct tt_str phase,
                       struct tt_err *err)
{
    struct tt_view view;
    struct tt_object object;
    int r = tt_pass_view(plan->pass, volume->item, &view, err);
    r = r == TT_OK ? tt_pass_edit(plan->pass, &view, &object, err) : r;
    if (r != TT_OK) {
        return r;
    }
    bool ok = tt_json_set_str(object.doc, object.root, "status.phase", phase);
    if (ok && tt_str_eq_c(phase, "Failed")) {
        ok = tt_json_set_str(object.doc, object.root, "status.message",
                             TT_STR("The volume was not provisioned by tutti, so its data is not deleted: delete the data and the PersistentVolume"));
    }
    return ok ? put(plan->pass, &view, &object, err) : TT_TOO_LARGE(err, "the volume list");
}

static int delete_volume(struct volume_plan *plan, const struct volume *volume, struct tt_err *err)
{
    struct tt_view view;
    int r = tt_pass_view(plan->pass, volume->item, &view, err);
    return r == TT_OK ? tt_pass_delete(plan->pass, &view, -1, err) : r;
}

static struct tt_str phase_of(const struct volume *volume, bool is_bound, bool is_released)
{
    if (is_bound) {
        return TT_STR("Bound");
    }
    if (!is_released) {
        return TT_STR("Available");
    }
    return volume->goes && !volume->is_made && !volume->is_ending ? TT_STR("Failed")
                                                                  : TT_STR("Released");
}

/* Reclaims an unbound volume. has_data means that its node must first remove a directory. */
static int end_volume(struct volume_plan *plan, const struct volume *volume, bool has_data,
                      struct tt_err *err)
{
    if (has_data && !volume->is_ending) {
        return delete_volume(plan, volume, err);
    }
    return volume->is_ending && volume->is_held && (!has_data || volume->is_removed)
               ? drop_finalizer(plan->pass, volume->item, TT_VOLUME_FINALIZER, err)
               : TT_OK;
}

/* Checks whether a pod still uses a released volume, before its node is allowed to remove the data.
 * That can happen if the claim's finalizer was removed manually. Pods created after a new claim of
 * the same name use that claim's volume instead. */
static int find_writer(struct volume_plan *plan, const struct volume *volume, bool *ret_found,
                       struct tt_err *err)
{
    bool is_marked = volume->is_ending; /* its node then waits only for the phase */
    const struct claim *next = tt_map_get(plan->claims_by_key, volume->claim);
    struct wanted wanted = {.name = volume->claim,
                            .before = next != NULL ? next->item->create_revision : UINT64_MAX};
    *ret_found = false;
    if (!tt_str_eq_c(volume->phase, is_marked ? "Bound" : "Released") ||
        (is_marked && next != NULL)) {
        return TT_OK; /* not at that step, or the name is bound again */
    }
    return tt_str_cut(&wanted.name, '/', &wanted.ns) ? find_user(plan, wanted, ret_found, err)
                                                     : TT_OK;
}

static int settle_volume(struct volume_plan *plan, const struct volume *volume, struct tt_err *err)
{
    const struct claim *claim = tt_map_get(plan->claims_by_key, volume->claim);
    bool has_claim =
        claim != NULL && (volume->claim_uid.len == 0 || tt_str_eq(volume->claim_uid, claim->uid));
    bool is_bound = has_claim && tt_str_eq(claim->volume, volume->name);
    bool is_released = volume->claim_uid.len > 0 && !has_claim;
    bool has_data = is_released && volume->goes && volume->is_made;
    bool is_used = false;
    struct tt_str phase = phase_of(volume, is_bound, is_released);
    if (volume->is_written || (is_bound && tt_str_eq(phase, volume->phase))) {
        return TT_OK;
    }
    int r = has_data ? find_writer(plan, volume, &is_used, err) : TT_OK;
    if (r != TT_OK || is_used) {
        return r;
    }
    return tt_str_eq(phase, volume->phase) ? end_volume(plan, volume, has_data, err)
                                           : write_phase(plan, volume, phase, err);
}

/* ---- the controller ---- */

static int settle(struct volume_plan *plan, struct tt_err *err)
{
    const struct tt_object_ref claims = {.resource = TT_STR("persistentvolumeclaims")};
    const struct tt_object_ref volumes = {.resource = TT_STR("persistentvolumes")};
    int r = tt_pass_each(plan->pass, &claims, see_claim, plan, err);
    r = r == TT_OK ? tt_pass_each(plan->pass, &volumes, see_volume, plan, err) : r;
    for (const struct claim *claim = plan->claims; r == TT_OK && claim != NULL;
         claim = claim->next) {
        r = settle_or_tell(plan, claim, err);
    }
    for (struct volume *volume = plan->volumes; r == TT_OK && volume != NULL;
         volume = volume->next) {
        r = settle_volume(plan, volume, err);
    }
    return r;
}

static int reconcile_volumes(struct tt_controller *self, struct tt_pass *pass, struct tt_str key,
                             struct tt_err *err)
{
    struct volume_plan plan = {.pass = pass,
                               .claims_by_key = tt_map_new(OBJECTS_MAX, NULL),
                               .volumes_by_name = tt_map_new(OBJECTS_MAX, NULL)};
    (void)self; /* the controller has no state */
    (void)key;  /* there is only one key */
    plan.last_claim = &plan.claims;
    plan.last_volume = &plan.volumes;
    int r = settle(&plan, err);
    tt_map_free(plan.claims_by_key);
    tt_map_free(plan.volumes_by_name);
    return r;
}

/* Accepts a finished or deleted pod with a claim, which may have been the claim's last user. */
static bool frees_claims(const struct tt_change *change, const struct tt_object_ref *ref,
                         struct tt_observer *observer)
{
    (void)ref; /* the declaration selects the resource */
    const struct tt_item *pod = change->item != NULL ? change->item : change->prev;
    struct tt_str phase = tt_observe_text(observer, pod, TT_STR("status"), TT_STR("phase"));
    bool is_over =
        change->item == NULL || tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
    return is_over && tt_observe_mentions(observer, pod, "persistentVolumeClaim");
}

static const struct tt_controller declaration = {
    .name = "volume",
    .component = "persistentvolume-controller",
    .watches =
        {{.plural = "persistentvolumes", .enqueue = TT_ENQUEUE_KEY, .key = KEY},
         {.plural = "persistentvolumeclaims", .enqueue = TT_ENQUEUE_KEY, .key = KEY},
         {.group = "storage.k8s.io",
          .plural = "storageclasses",
          .enqueue = TT_ENQUEUE_KEY,
          .key = KEY},
         {.plural = "pods", .enqueue = TT_ENQUEUE_KEY, .key = KEY, .predicate = frees_claims}},
    .reconcile = reconcile_volumes,
};

struct tt_controller *tt_volume_controller_new(void)
{
    return tt_controller_new(&declaration);
}
