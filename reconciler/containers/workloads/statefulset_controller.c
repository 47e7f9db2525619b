/* The StatefulSet controller manages pods with stable, ordered names: "web-0", "web-1" and so on.
 *
 *   lowest ordinal first     create missing pods and delete finished ones
 *   highest ordinal first    delete condemned pods (those beyond the effective replica count)
 *   highest to `partition`   delete pods of old revisions, within maxUnavailable
 *
 * OrderedReady changes one pod at a time and waits until it is available or deleted. Parallel waits
 * only during updates. A pod is recreated only after its predecessor is removed from the store, so
 * a name never has two pods. Claims are retained unless the set's policy deletes them
 * (retention.h). */
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/workloads/retention.h"
#include "reconciler/containers/workloads/revisions.h"

#define POD_NAME  "statefulset.kubernetes.io/pod-name"
#define POD_INDEX "apps.kubernetes.io/pod-index"

enum { REPLICAS_MAX = 10000, CHANGES_MAX = 50, RETRY_MS = 5000, REVISION_RETRY_MS = 60000 };

struct member {
    const struct tt_item *item; /* borrowed from the version; NULL: missing */
    int64_t ordinal;
    struct tt_str revision; /* its revision label; in the arena */
    bool is_unscheduled;    /* it has no node yet */
    bool is_deleting;
    bool is_blocked;  /* admission blocks its deletion */
    bool is_finished; /* Succeeded or Failed */
    bool is_ready;
    bool is_available; /* Ready for minReadySeconds */
};
struct statefulset_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view set;
    const struct tt_label_selector *selector;
    struct revisions revisions;
    struct retention retention;
    struct member *pods;      /* indexed by ordinal - first; in the arena */
    struct member *condemned; /* outside the desired ordinals; in the arena */
    size_t pod_count, condemned_count;
    int64_t first;       /* spec.ordinals.start */
    bool is_ordered;     /* podManagementPolicy OrderedReady */
    bool owners_changed; /* pods were adopted or released */
    bool waits;          /* waiting for a pod: no more changes in this pass */
    size_t changes;      /* pods created or deleted in this pass */
};

/* ---- pods ---- */

static struct tt_str copy_str(const struct statefulset_pass *rec, struct tt_str text)
{
    const char *copy = tt_arena_strndup(rec->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Returns the ordinal in a pod name (3 for "web-3" of set "web"), or -1 if the name is not the
 * set's. */
static int64_t ordinal_of(const struct statefulset_pass *rec, struct tt_str name)
{
    struct tt_str set = rec->set.ref.name;
    struct tt_str rest = tt_str_skip(name, set.len + 1 < name.len ? set.len + 1 : name.len);
    uint64_t ordinal;
    return tt_str_starts(name, set) && name.len > set.len + 1 && name.ptr[set.len] == '-' &&
                   tt_str_to_u64(rest, &ordinal) && ordinal < INT32_MAX
               ? (int64_t)ordinal
               : -1;
}

static int add_member(struct statefulset_pass *rec, const struct tt_view *pod, int64_t ordinal,
                      struct tt_err *err)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    uint64_t wait_ms;
    bool is_condemned = ordinal < rec->first || ordinal >= rec->first + (int64_t)rec->pod_count;
    if (is_condemned && rec->condemned_count == REPLICAS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d pods", REPLICAS_MAX);
    }
    struct member *member =
        is_condemned ? &rec->condemned[rec->condemned_count++] : &rec->pods[ordinal - rec->first];
    *member = (struct member){
        .item = pod->item,
        .ordinal = ordinal,
        .revision = copy_str(rec, tt_json_str_of(yyjson_obj_get(labels, POD_REVISION_LABEL))),
        .is_unscheduled = tt_view_str(pod, "spec.nodeName").len == 0,
        .is_deleting = tt_view_is_deleting(pod),
        .is_finished = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed"),
        .is_ready = tt_view_condition_true(pod, "Ready", NULL),
        .is_available = pod_is_available(pod, tt_view_i64(&rec->set, "spec.minReadySeconds", 0),
                                         rec->pass->now_ms, &wait_ms)};
    if (wait_ms > 0 &&
        (rec->pass->requeue_after_ms == 0 || wait_ms < rec->pass->requeue_after_ms)) {
        rec->pass->requeue_after_ms = wait_ms;
    }
    return TT_OK;
}

static int claim_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct statefulset_pass *rec = ctx;
    struct tt_str kind, name, uid;
    int64_t ordinal = ordinal_of(rec, pod->ref.name);
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    bool matches = ordinal >= 0 && tt_label_selector_imatch(
                                       rec->selector, tt_json_get(pod->root, "metadata.labels"));
    if (owned && !tt_str_eq(uid, tt_view_uid(&rec->set))) {
        return TT_OK;
    }
    if (owned != matches && !tt_view_is_deleting(pod) && !tt_pass_is_full(rec->pass)) {
        int r = owned ? release_owned(rec->pass, &rec->set, pod, err)
                      : adopt_orphan(rec->pass, &rec->set, pod, err);
        rec->owners_changed |= tt_pass_has_written(rec->pass, pod->item->key);
        return r;
    }
    return owned && matches ? add_member(rec, pod, ordinal, err) : TT_OK;
}

/* ---- creating a pod ---- */

/* Returns the claim name, such as "data-web-0" for template "data" and pod "web-0", or NULL if the
 * arena is full. */
static const char *claim_name(const struct statefulset_pass *rec, yyjson_val *template,
                              struct tt_str pod_name)
{
    return tt_arena_printf(rec->pass->arena, "%.*s-%.*s",
                           TT_STR_ARG(tt_json_get_str(template, "metadata.name")),
                           TT_STR_ARG(pod_name));
}

static int create_claim(const struct statefulset_pass *rec, yyjson_val *template, const char *name,
                        struct tt_err *err)
{
    const struct tt_kind *kind =
        tt_kinds_kind(rec->pass->kinds, TT_STR("v1"), TT_STR("PersistentVolumeClaim"));
    yyjson_mut_doc *doc = tt_json_new(rec->pass->arena);
    yyjson_mut_val *root =
        TT_JSON_BUILD(doc, "{metadata: {name: %, labels: %?, annotations: %?}, spec: %}",
                      TT_IN(name), TT_IN(tt_json_get(template, "metadata.labels")),
                      TT_IN(tt_json_get(template, "metadata.annotations")),
                      TT_IN(yyjson_obj_get(template, "spec")));
    bool ok = root != NULL;
    yyjson_val *key, *value;
    size_t i, n;
    if (ok) {
        yyjson_mut_doc_set_root(doc, root);
    }
    yyjson_obj_foreach(tt_json_get(rec->set.root, "spec.selector.matchLabels"), i, n, key, value)
    {
        ok = ok && put_metadata_entry(doc, "labels", yyjson_get_str(key), tt_json_str_of(value));
    }
    ok = ok && retention_init_claim(&rec->retention, doc);
    int r = ok ? tt_reviewed_create(rec->pass, &rec->set, kind, doc, NULL, err)
               : TT_FAIL(err, TT_ETOOLARGE, "create claim: memory limit exceeded");
    if (r != TT_OK && r != TT_EBUSY) {
        tt_pass_event(rec->pass, &rec->set, TT_EVENT_WARNING, "FailedCreate",
                      "Error creating claim %s: %s", name, tt_err_cause(err));
    }
    return r;
}

/* Creates a pod's missing claims. Claims outlive the pod and are reused by its successor. Clears
 * *ret_ready while one is being deleted; it is recreated afterwards. */
static int ensure_claims(struct statefulset_pass *rec, struct tt_str pod_name, bool *ret_ready,
                         struct tt_err *err)
{
    yyjson_val *template;
    size_t i, n;
    *ret_ready = true;
    yyjson_arr_foreach(tt_json_get(rec->set.root, "spec.volumeClaimTemplates"), i, n, template)
    {
        const char *name = claim_name(rec, template, pod_name);
        const struct tt_object_ref ref = {.resource = TT_STR("persistentvolumeclaims"),
                                          .ns = rec->set.ref.ns,
                                          .name = tt_str_c(name != NULL ? name : "")};
        struct tt_view claim = {.item = NULL};
        int r = name != NULL
                    ? tt_pass_get(rec->pass, &ref, &claim, err)
                    : TT_FAIL(err, TT_ETOOLARGE, "build claim name: memory limit exceeded");
        if (r == TT_OK && claim.item == NULL) {
            r = create_claim(rec, template, name, err);
        } else if (r == TT_OK && tt_view_is_deleting(&claim)) {
            *ret_ready = false;
            rec->pass->requeue_after_ms = RETRY_MS;
        }
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static void drop_replaced_volumes(const struct statefulset_pass *rec, yyjson_mut_val *volumes)
{
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(volumes);
    yyjson_mut_val *volume;
    while ((volume = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        if (retention_find_template(&rec->retention, tt_json_mut_get_str(volume, "name")) != NULL) {
            tt_json_remove_item(&iter);
        }
    }
}

/* Adds a volume for each claim template, replacing any volume of the same name. */
static bool add_claims(const struct statefulset_pass *rec, yyjson_mut_doc *pod,
                       struct tt_str pod_name)
{
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    yyjson_mut_val *volumes = tt_json_mut_get(root, "spec.volumes");
    yyjson_val *claim;
    size_t i, n;
    bool ok = true;
    TT_AUTO_FREE bool *is_added = tt_xcalloc(rec->retention.template_count + 1, sizeof(bool));
    drop_replaced_volumes(rec, volumes);
    yyjson_arr_foreach(tt_json_get(rec->set.root, "spec.volumeClaimTemplates"), i, n, claim)
    {
        struct tt_str name = tt_json_get_str(claim, "metadata.name");
        ptrdiff_t entry = retention_find_template(&rec->retention, name) - rec->retention.templates;
        if (is_added[entry]) {
            continue;
        }
        is_added[entry] = true;
        const char *own = claim_name(rec, claim, pod_name);
        if (volumes == NULL) {
            volumes = yyjson_mut_arr(pod);
            ok = ok && tt_json_set(pod, root, "spec.volumes", volumes);
        }
        yyjson_mut_val *volume =
            TT_JSON_BUILD(pod, "{name: %, persistentVolumeClaim: {claimName: %}}", TT_IN(name),
                          TT_IN(own != NULL ? own : ""));
        ok = ok && volume != NULL && yyjson_mut_arr_append(volumes, volume);
    }
    return ok;
}

/* Returns the revision for a new pod: the current one below the partition, otherwise the newest. */
static const struct revision *revision_for(const struct statefulset_pass *rec, int64_t ordinal)
{
    const struct revision *old =
        revisions_find(&rec->revisions, tt_view_str(&rec->set, "status.currentRevision"));
    int64_t partition = tt_view_i64(&rec->set, "spec.updateStrategy.rollingUpdate.partition", 0);
    bool is_rolling =
        tt_str_eq_c(tt_view_str(&rec->set, "spec.updateStrategy.type"), "RollingUpdate");
    return is_rolling && old != NULL && ordinal - rec->first < partition ? old
                                                                         : &rec->revisions.newest;
}

static int create(struct statefulset_pass *rec, int64_t ordinal, struct tt_err *err)
{
    const struct revision *revision = revision_for(rec, ordinal);
    yyjson_mut_doc *pod = pod_of_template(rec->pass, &rec->set, revision->template);
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    char *name = tt_arena_printf(rec->pass->arena, "%.*s-%lld", TT_STR_ARG(rec->set.ref.name),
                                 (long long)ordinal);
    struct tt_str service = tt_view_str(&rec->set, "spec.serviceName");
    if (root == NULL || name == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    struct tt_str text = tt_str_c(name);
    struct tt_str index = tt_str_skip(text, rec->set.ref.name.len + 1);
    bool ok = tt_json_set_str(pod, root, "metadata.name", text) &&
              tt_json_set_str(pod, root, "spec.hostname", text) &&
              (service.len == 0 || tt_json_set_str(pod, root, "spec.subdomain", service)) &&
              put_metadata_entry(pod, "labels", POD_NAME, text) &&
              put_metadata_entry(pod, "labels", POD_INDEX, index) &&
              put_metadata_entry(pod, "labels", POD_REVISION_LABEL, revision->name) &&
              add_claims(rec, pod, text);
    return ok ? pod_create(rec->pass, &rec->set, pod, err)
              : TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
}

/* Creates a pod and its claims, unless a pod that the set does not own has the name. */
static int create_if_free(struct statefulset_pass *rec, int64_t ordinal, struct tt_err *err)
{
    char *name = tt_arena_printf(rec->pass->arena, "%.*s-%lld", TT_STR_ARG(rec->set.ref.name),
                                 (long long)ordinal);
    const struct tt_object_ref ref = {.resource = TT_STR("pods"),
                                      .ns = rec->set.ref.ns,
                                      .name = tt_str_c(name != NULL ? name : "")};
    struct tt_view other;
    bool has_claims = false;
    int r = name != NULL ? tt_pass_get(rec->pass, &ref, &other, err)
                         : TT_FAIL(err, TT_ETOOLARGE, "build pod name: memory limit exceeded");
    if (r == TT_OK && other.item != NULL) {
        tt_pass_event(
            rec->pass, &rec->set, TT_EVENT_WARNING, "FailedCreate",
            "create Pod %s failed: a pod with this name exists and is not owned by the set", name);
        rec->pass->requeue_after_ms = RETRY_MS;
        return TT_OK;
    }
    if (r == TT_OK) {
        r = ensure_claims(rec, tt_str_c(name), &has_claims, err);
    }
    if (r == TT_OK && has_claims) {
        r = create(rec, ordinal, err);
    }
    if (r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating) { /* an Event has been recorded */
        rec->pass->requeue_after_ms = RETRY_MS;
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* ---- scaling and updating ---- */

static int delete_pod(struct statefulset_pass *rec, struct member *pod, struct tt_err *err)
{
    /* A claim with an outdated owner could be collected with the pod. */
    pod->is_blocked |= rec->retention.is_blocked;
    if (pod->is_blocked) {
        return TT_OK;
    }
    int r = pod_delete(rec->pass, &rec->set, pod->item, &pod->is_blocked, err);
    pod->is_deleting = !pod->is_blocked;
    rec->changes += pod->is_deleting;
    return r;
}

static int delete_finished(struct statefulset_pass *rec, struct member *pod, struct tt_err *err)
{
    bool is_delayed;
    int r = pod_delay_replacement(rec->pass, pod->item, &is_delayed, err);
    return r != TT_OK || is_delayed ? r : delete_pod(rec, pod, err);
}

/* Counts a pod whose deletion is blocked as unhealthy, so that an update does not skip it. */
static bool is_healthy(const struct member *pod)
{
    return pod->item != NULL && pod->is_available && !pod->is_deleting && !pod->is_finished &&
           !pod->is_blocked;
}

/* Recreates claims that were deleted before their pod was scheduled, because the pod would wait for
 * them forever. */
static int recreate_claims(struct statefulset_pass *rec, const struct member *pod,
                           struct tt_err *err)
{
    const char *name = tt_arena_printf(rec->pass->arena, "%.*s-%lld", TT_STR_ARG(rec->set.ref.name),
                                       (long long)pod->ordinal);
    bool ready;
    if (yyjson_arr_size(tt_json_get(rec->set.root, "spec.volumeClaimTemplates")) == 0) {
        return TT_OK;
    }
    rec->pass->requeue_after_ms = RETRY_MS;
    int r = name != NULL ? ensure_claims(rec, tt_str_c(name), &ready, err)
                         : TT_FAIL(err, TT_ETOOLARGE, "build pod name: memory limit exceeded");
    if (r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating) { /* an Event has been recorded */
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

static int scale_up(struct statefulset_pass *rec, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && !rec->waits && i < rec->pod_count; i++) {
        struct member *pod = &rec->pods[i];
        if (rec->changes == CHANGES_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
        }
        if (pod->item == NULL) {
            rec->changes++;
            r = create_if_free(rec, rec->first + (int64_t)i, err);
        } else if (pod->is_finished && !pod->is_deleting) {
            r = delete_finished(rec, pod, err);
        } else if (pod->is_unscheduled && !pod->is_deleting) {
            r = recreate_claims(rec, pod, err);
        }
        rec->waits = rec->is_ordered && !is_healthy(pod);
    }
    return r;
}

static int last_first(const void *left, const void *right)
{
    const struct member *a = left;
    const struct member *b = right;
    return (a->ordinal < b->ordinal) - (a->ordinal > b->ordinal);
}

/* Reports whether an unhealthy condemned pod must wait because a lower condemned ordinal is also
 * unhealthy; the user may need to repair them together. A stop never waits. */
static bool must_wait(const struct statefulset_pass *rec, size_t at)
{
    bool lower_unhealthy = false;
    for (size_t i = at + 1; i < rec->condemned_count; i++) {
        lower_unhealthy |= !is_healthy(&rec->condemned[i]);
    }
    return rec->is_ordered && !is_healthy(&rec->condemned[at]) && lower_unhealthy &&
           !tt_scaling_is_stopped(rec->set.root);
}

static int scale_down(struct statefulset_pass *rec, struct tt_err *err)
{
    int r = TT_OK;
    qsort(rec->condemned, rec->condemned_count, sizeof *rec->condemned, last_first);
    for (size_t i = 0; r == TT_OK && !rec->waits && i < rec->condemned_count; i++) {
        if (rec->changes == CHANGES_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
        }
        if (!rec->condemned[i].is_deleting && !must_wait(rec, i)) {
            r = delete_pod(rec, &rec->condemned[i], err);
        }
        rec->waits = rec->is_ordered;
    }
    return r;
}

/* How many pods of old revisions a rolling update may delete. */
struct update_budget {
    int64_t left;
    bool is_counted;     /* all unhealthy pods are already deducted from `left` */
    bool unhealthy_only; /* over the limit: only an unhealthy pod may be deleted */
};

/* Computes the update budget. With a limit of 1, a pod is updated when all higher ordinals are
 * healthy. With a higher limit every unhealthy pod counts, but an unhealthy pod of an old revision
 * may always be replaced, because the update may be its fix. */
static struct update_budget compute_budget(const struct statefulset_pass *rec)
{
    yyjson_val *limit =
        tt_json_get(rec->set.root, "spec.updateStrategy.rollingUpdate.maxUnavailable");
    int64_t left = int_or_percent(limit, (int64_t)rec->pod_count, false, 1);
    if (left <= 1) {
        return (struct update_budget){.left = 1};
    }
    for (size_t i = 0; i < rec->pod_count; i++) {
        left -= !is_healthy(&rec->pods[i]);
    }
    return left > 0 ? (struct update_budget){.left = left, .is_counted = true}
                    : (struct update_budget){.left = 1, .unhealthy_only = true};
}

/* Deletes the pods of old revisions from the highest ordinal down, under either management
 * policy. */
static int rolling_update(struct statefulset_pass *rec, struct tt_err *err)
{
    int64_t from = tt_view_i64(&rec->set, "spec.updateStrategy.rollingUpdate.partition", 0);
    struct update_budget budget = compute_budget(rec);
    int r = TT_OK;
    if (rec->waits ||
        !tt_str_eq_c(tt_view_str(&rec->set, "spec.updateStrategy.type"), "RollingUpdate")) {
        return TT_OK;
    }
    for (size_t i = rec->pod_count;
         r == TT_OK && budget.left > 0 && i-- > 0 && (int64_t)i >= from;) {
        struct member *pod = &rec->pods[i];
        bool was_healthy = is_healthy(pod);
        if (pod->item != NULL && !pod->is_deleting && !(was_healthy && budget.unhealthy_only) &&
            !tt_str_eq(pod->revision, rec->revisions.newest.name)) {
            r = delete_pod(rec, pod, err);
        }
        budget.left -= !is_healthy(pod) && (was_healthy || !budget.is_counted);
    }
    return r;
}

/* ---- status ---- */

struct counts {
    int64_t all, ready, available;
    int64_t old, updated; /* by revision */
};

static void count(const struct member *pods, size_t size, struct tt_str old, struct tt_str newest,
                  struct counts *counts)
{
    for (size_t i = 0; i < size; i++) {
        const struct member *pod = &pods[i];
        if (pod->item != NULL && !pod->is_finished) {
            counts->all++;
            counts->ready += pod->is_ready && !pod->is_deleting;
            counts->available += pod->is_available && !pod->is_deleting;
            counts->old += !pod->is_deleting && tt_str_eq(pod->revision, old);
            counts->updated += !pod->is_deleting && tt_str_eq(pod->revision, newest);
        }
    }
}

static int write_status(struct statefulset_pass *rec, struct tt_err *err)
{
    struct tt_str newest = rec->revisions.newest.name;
    struct tt_str old = tt_view_str(&rec->set, "status.currentRevision");
    struct counts counts = {.all = 0};
    struct tt_object object;
    old = old.len > 0 ? old : newest;
    count(rec->pods, rec->pod_count, old, newest, &counts);
    count(rec->condemned, rec->condemned_count, old, newest, &counts);
    bool is_rolling =
        tt_str_eq_c(tt_view_str(&rec->set, "spec.updateStrategy.type"), "RollingUpdate");
    /* The update is complete. A stopped set has no pod that could show this. */
    if (is_rolling && counts.updated == counts.all && counts.ready == counts.all &&
        counts.all == (int64_t)rec->pod_count && !tt_scaling_is_stopped(rec->set.root)) {
        old = newest;
        counts.old = counts.updated;
    }
    int r = tt_pass_edit(rec->pass, &rec->set, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct {
        const char *name;
        int64_t count;
    } fields[] = {{"observedGeneration", tt_view_i64(&rec->set, "metadata.generation", 0)},
                  {"replicas", counts.all},
                  {"readyReplicas", counts.ready},
                  {"availableReplicas", counts.available},
                  {"currentReplicas", counts.old},
                  {"updatedReplicas", counts.updated},
                  {"collisionCount", 0}};
    yyjson_mut_val *status = yyjson_mut_obj_get(object.root, "status");
    bool ok = status != NULL && /* created by defaulting */
              tt_json_put_str(object.doc, status, TT_STR("currentRevision"), old) &&
              tt_json_put_str(object.doc, status, TT_STR("updateRevision"), newest);
    for (size_t i = 0; ok && i < sizeof fields / sizeof fields[0]; i++) {
        ok = tt_json_put_i64(object.doc, status, tt_str_c(fields[i].name), fields[i].count);
    }
    return ok ? tt_pass_update_status(rec->pass, &rec->set, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
}

/* ---- the pass ---- */

static bool has_pods(void *ctx, const struct revision *revision)
{
    const struct statefulset_pass *rec = ctx;
    bool found = tt_str_eq(tt_view_str(&rec->set, "status.currentRevision"), revision->name);
    for (size_t i = 0; !found && i < rec->pod_count; i++) {
        found = tt_str_eq(rec->pods[i].revision, revision->name);
    }
    return found;
}

static int read_set(struct statefulset_pass *rec, struct tt_err *err)
{
    struct tt_arena *arena = rec->pass->arena;
    int64_t replicas = tt_scaling_replicas(rec->set.root);
    if (replicas > REPLICAS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a StatefulSet may have at most %d pods", REPLICAS_MAX);
    }
    rec->pod_count = (size_t)replicas;
    rec->first = tt_view_i64(&rec->set, "spec.ordinals.start", 0);
    /* A finalizer or a grace period of one pod must not delay a Safety stop of the others. */
    rec->is_ordered =
        !tt_str_eq_c(tt_view_str(&rec->set, "spec.podManagementPolicy"), "Parallel") &&
        !tt_scaling_is_safety_stop(rec->set.root);
    rec->pods = tt_arena_alloc(arena, (rec->pod_count + 1) * sizeof *rec->pods);
    rec->condemned = tt_arena_alloc(arena, REPLICAS_MAX * sizeof *rec->condemned);
    if (rec->pods == NULL || rec->condemned == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "track %lld pods: memory limit exceeded",
                       (long long)replicas);
    }
    memset(rec->pods, 0, (rec->pod_count + 1) * sizeof *rec->pods);
    if (!retention_init(&rec->retention, rec->pass, &rec->set)) {
        return TT_TOO_LARGE(err, "the list of claim templates");
    }
    return tt_label_selector_ifrom(arena, tt_json_get(rec->set.root, "spec.selector"),
                                   &rec->selector, err);
}

/* Reconciles the revisions. A stopped set needs none, so it keeps the recorded one if, for example,
 * a quota rejects a new one. */
static int sync_revisions(struct statefulset_pass *rec, struct tt_err *err)
{
    size_t write_count = rec->pass->write_count;
    int r = revisions_reconcile(rec->pass, &rec->set, has_pods, rec, &rec->revisions, err);
    if (r == TT_OK || r == TT_EBUSY || !tt_scaling_is_stopped(rec->set.root)) {
        return r;
    }
    tt_pass_truncate(rec->pass, write_count);
    tt_pass_event(rec->pass, &rec->set, TT_EVENT_WARNING, "FailedCreate",
                  "Error creating the ControllerRevision, which the next start needs: %s",
                  tt_err_cause(err));
    tt_pass_requeue_after(rec->pass, REVISION_RETRY_MS);
    tt_err_init(err);
    rec->revisions.newest =
        (struct revision){.name = tt_view_str(&rec->set, "status.updateRevision")};
    return TT_OK;
}

static int sync_set(const struct tt_controller *self, struct statefulset_pass *rec,
                    struct tt_err *err)
{
    int r = tt_controller_each_owned(self, rec->pass, &rec->set, claim_pod, rec, err);
    if (r == TT_OK && rec->owners_changed) { /* a pass writes each key only once */
        r = tt_pass_rely(rec->pass, &rec->set, err);
        return r != TT_OK
                   ? r
                   : TT_FAIL(err, TT_EBUSY, "reconciling continues after the adoption commits");
    }
    if (r == TT_OK) {
        r = sync_revisions(rec, err);
    }
    if (r == TT_OK) {
        r = retention_reconcile(&rec->retention, err);
    }
    if (r == TT_OK) {
        r = scale_up(rec, err);
    }
    if (r == TT_OK) {
        r = scale_down(rec, err);
    }
    if (r == TT_OK) {
        r = rolling_update(rec, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = write_status(rec, err);
    return status != TT_OK ? status : r;
}

static int reconcile_set(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct statefulset_pass *rec = tt_arena_alloc(pass->arena, sizeof *rec);
    if (rec == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "reconcile StatefulSet: memory limit exceeded");
    }
    *rec = (struct statefulset_pass){.pass = pass, .set = *view};
    int r = read_set(rec, err);
    return r == TT_OK ? sync_set(self, rec, err) : r;
}

static const struct tt_controller declaration = {
    .name = "statefulset",
    .component = "statefulset-controller",
    .resource = {.group = "apps", .plural = "statefulsets", .kind = "StatefulSet"},
    .owns = {{.plural = "pods", .adopts = true},
             {.group = "apps", .plural = "controllerrevisions"}},
    .reconcile_object = reconcile_set,
};

struct tt_controller *tt_statefulset_controller_new(void)
{
    return tt_reviewed_controller_new(&declaration);
}
