/* The StatefulSet controller manages pods with stable, ordered names: "web-0", "web-1" and so on.
 *
 *   lowest ordinal first     create missing pods and delete finished ones
 *   highest ordinal first    delete condemned pods (those beyond spec.replicas)
 *   highest to `partition`   delete pods of old revisions, within maxUnavailable
 *
 * OrderedReady changes one pod at a time and waits until it is available or deleted. Parallel waits
 * only during updates. A pod is recreated only after its predecessor is removed from the store, so
 * a name never has two pods. Claims are retained unless the set's policy deletes them
 * (retention.h). */
#include "lib/json/build.h"
#include "model/object/selector.h"
#include "reconciler/containers/containers.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/workloads/retention.h"
#include "reconciler/containers/workloads/revisions.h"

#define POD_NAME  "statefulset.kubernetes.io/pod-name"
#define POD_INDEX "apps.kubernetes.io/pod-index"

enum { REPLICAS_MAX = 10000, CHANGES_MAX = 50, REFUSED_AGAIN_MS = 5000 };

struct member {
    const struct tt_item *item; /* borrowed from the version; NULL: missing */
    int64_t number;
    struct tt_str revision;     /* its revision label; in the arena */
    bool is_unplaced;           /* it has no node yet */
    bool is_ending;
    bool has_ended;             /* Succeeded or Failed */
    bool is_ready;
    bool is_available;          /* Ready for minReadySeconds */
};
struct statefulset_plan {
    struct tt_pass *pass;                     /* borrowed */
    struct tt_view set;
    const struct tt_label_selector *selector;
    struct revisions revisions;
    struct retention retention;
    struct member *pods;                      /* indexed by ordinal - first; in the arena */
    struct member *others;                    /* outside the desired ordinals; in the arena */
    size_t pod_count, other_count;
    int64_t first;                            /* spec.ordinals.start */
    bool is_ordered;                          /* podManagementPolicy OrderedReady */
    bool moved;                               /* pods were adopted or released */
    bool waits;                               /* waiting for a pod: no more changes in this pass */
    size_t changes;                           /* pods created or deleted in this pass */
};

/* ---- pods ---- */

static struct tt_str keep(const struct statefulset_plan *plan, struct tt_str text)
{
    const char *copy = tt_arena_strndup(plan->pass->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy != NULL ? tt_str(copy, text.len) : TT_STR("");
}

/* Returns the ordinal in a pod name (3 for "web-3" of set "web"), or -1 if the name is not the
 * set's. */
static int64_t number_of(const struct statefulset_plan *plan, struct tt_str name)
{
    struct tt_str set = plan->set.ref.name;
    struct tt_str rest = tt_str_skip(name, set.len + 1 < name.len ? set.len + 1 : name.len);
    uint64_t number;
    return tt_str_starts(name, set) && name.len > set.len + 1 && name.ptr[set.len] == '-' &&
                   tt_str_to_u64(rest, &number) && number < INT32_MAX
               ? (int64_t)number
               : -1;
}

static int remember(struct statefulset_plan *plan, const struct tt_view *pod, int64_t number,
                    struct tt_err *err)
{
    struct tt_str phase = tt_view_str(pod, "status.phase");
    yyjson_val *labels = tt_json_get(pod->root, "metadata.labels");
    uint64_t wait_ms;
    bool is_other = number < plan->first || number >= plan->first + (int64_t)plan->pod_count;
    if (is_other && plan->other_count == REPLICAS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d pods", REPLICAS_MAX);
    }
    struct member *member =
        is_other ? &plan->others[plan->other_count++] : &plan->pods[number - plan->first];
    *member = (struct member){
        .item = pod->item,
        .number = number,
        .revision = keep(plan, tt_json_str_of(yyjson_obj_get(labels, REVISION_LABEL))),
        .is_unplaced = tt_view_str(pod, "spec.nodeName").len == 0,
        .is_ending = tt_view_is_deleting(pod),
        .has_ended = tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed"),
        .is_ready = tt_view_condition_true(pod, "Ready", NULL),
        .is_available = pod_is_available(pod, tt_view_i64(&plan->set, "spec.minReadySeconds", 0),
                                         plan->pass->now_ms, &wait_ms)};
    if (wait_ms > 0 &&
        (plan->pass->requeue_after_ms == 0 || wait_ms < plan->pass->requeue_after_ms)) {
        plan->pass->requeue_after_ms = wait_ms;
    }
    return TT_OK;
}

static int see_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct statefulset_plan *plan = ctx;
    struct tt_str kind, name, uid;
    int64_t number = number_of(plan, pod->ref.name);
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    bool matches = number >= 0 && tt_label_selector_imatch(
                                      plan->selector, tt_json_get(pod->root, "metadata.labels"));
    if (owned && !tt_str_eq(uid, tt_view_uid(&plan->set))) {
        return TT_OK;
    }
    if (owned != matches && !tt_view_is_deleting(pod) && !tt_pass_is_full(plan->pass)) {
        plan->moved = true;
        return owned ? release_owned(plan->pass, &plan->set, pod, err)
                     : adopt_orphan(plan->pass, &plan->set, pod, err);
    }
    return owned && matches ? remember(plan, pod, number, err) : TT_OK;
}

/* ---- creating a pod ---- */

/* Returns the claim name, such as "data-web-0" for template "data" and pod "web-0", or NULL if the
 * arena is full. */
static const char *claim_name(const struct statefulset_plan *plan, yyjson_val *template,
                              struct tt_str pod_name)
{
    return tt_arena_printf(plan->pass->arena, "%.*s-%.*s",
                           TT_STR_ARG(tt_json_get_str(template, "metadata.name")),
                           TT_STR_ARG(pod_name));
}

static int create_claim(const struct statefulset_plan *plan, yyjson_val *template, const char *name,
                        struct tt_err *err)
{
    const struct tt_kind *kind =
        tt_kinds_kind(plan->pass->kinds, TT_STR("v1"), TT_STR("PersistentVolumeClaim"));
    yyjson_mut_doc *doc = tt_json_new(plan->pass->arena);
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
    yyjson_obj_foreach(tt_json_get(plan->set.root, "spec.selector.matchLabels"), i, n, key, value)
    {
        ok = ok && put_mark(doc, "labels", yyjson_get_str(key), tt_json_str_of(value));
    }
    ok = ok && retention_begin(&plan->retention, doc);
    int r = ok ? tt_pass_create(plan->pass, kind, plan->set.ref.ns, doc, err)
               : TT_FAIL(err, TT_ETOOLARGE, "create claim: memory limit exceeded");
    if (r != TT_OK && r != TT_EBUSY) {
        tt_pass_event(plan->pass, &plan->set, TT_EVENT_WARNING, "FailedCreate",
                      "Error creating claim %s: %s", name, tt_err_cause(err));
    }
    return r;
}

/* Creates a pod's missing claims. Claims outlive the pod and are reused by its successor. Clears
 * *ret_ready while one is being deleted; it is recreated afterwards. */
static int settle_claims(struct statefulset_plan *plan, struct tt_str pod_name, bool *ret_ready,
                         struct tt_err *err)
{
    yyjson_val *template;
    size_t i, n;
    int r = TT_OK;
    *ret_ready = true;
    yyjson_arr_foreach(tt_json_get(plan->set.root, "spec.volumeClaimTemplates"), i, n, template)
    {
        const char *name = claim_name(plan, template, pod_name);
        const struct tt_object_ref ref = {.resource = TT_STR("persistentvolumeclaims"),
                                          .ns = plan->set.ref.ns,
                                          .name = tt_str_c(name != NULL ? name : "")};
        struct tt_view claim = {.item = NULL};
        if (r == TT_OK) {
            r = name != NULL ? tt_pass_get(plan->pass, &ref, &claim, err)
                             : TT_FAIL(err, TT_ETOOLARGE, "build claim name: memory limit exceeded");
        }
        if (r == TT_OK && claim.item == NULL) {
            r = create_claim(plan, template, name, err);
        } else if (r == TT_OK && tt_view_is_deleting(&claim)) {
            *ret_ready = false;
            plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
        }
    }
    return r;
}

static void drop_volume(yyjson_mut_val *volumes, struct tt_str name)
{
    yyjson_mut_arr_iter iter = yyjson_mut_arr_iter_with(volumes);
    yyjson_mut_val *volume;
    while ((volume = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        if (tt_str_eq(tt_json_mut_get_str(volume, "name"), name)) {
            tt_json_remove_item(&iter);
        }
    }
}

/* Adds a volume for each claim template, replacing any volume of the same name. */
static bool add_claims(const struct statefulset_plan *plan, yyjson_mut_doc *pod,
                       struct tt_str pod_name)
{
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    yyjson_mut_val *volumes = tt_json_mut_get(root, "spec.volumes");
    yyjson_val *claim;
    size_t i, n;
    bool ok = true;
    yyjson_arr_foreach(tt_json_get(plan->set.root, "spec.volumeClaimTemplates"), i, n, claim)
    {
        struct tt_str name = tt_json_get_str(claim, "metadata.name");
        const char *own = claim_name(plan, claim, pod_name);
        if (volumes == NULL) {
            volumes = yyjson_mut_arr(pod);
            ok = ok && tt_json_set(pod, root, "spec.volumes", volumes);
        }
        drop_volume(volumes, name);
        yyjson_mut_val *volume =
            TT_JSON_BUILD(pod, "{name: %, persistentVolumeClaim: {claimName: %}}", TT_IN(name),
                          TT_IN(own != NULL ? own : ""));
        ok = ok && volume != NULL && yyjson_mut_arr_append(volumes, volume);
    }
    return ok;
}

/* Returns the revision for a new pod: the current one below the partition, otherwise the newest. */
static const struct revision *revision_for(const struct statefulset_plan *plan, int64_t number)
{
    const struct revision *old =
        revisions_find(&plan->revisions, tt_view_str(&plan->set, "status.currentRevision"));
    int64_t partition = tt_view_i64(&plan->set, "spec.updateStrategy.rollingUpdate.partition", 0);
    bool is_rolling =
        tt_str_eq_c(tt_view_str(&plan->set, "spec.updateStrategy.type"), "RollingUpdate");
    return is_rolling && old != NULL && number - plan->first < partition ? old
                                                                         : &plan->revisions.newest;
}

static int create(struct statefulset_plan *plan, int64_t number, struct tt_err *err)
{
    const struct revision *revision = revision_for(plan, number);
    yyjson_mut_doc *pod = pod_of_template(plan->pass, &plan->set, revision->template);
    yyjson_mut_val *root = yyjson_mut_doc_get_root(pod);
    char *name = tt_arena_printf(plan->pass->arena, "%.*s-%lld", TT_STR_ARG(plan->set.ref.name),
                                 (long long)number);
    struct tt_str service = tt_view_str(&plan->set, "spec.serviceName");
    if (root == NULL || name == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    struct tt_str text = tt_str_c(name);
    struct tt_str index = tt_str_skip(text, plan->set.ref.name.len + 1);
    bool ok =
        tt_json_set_str(pod, root, "metadata.name", text) &&
        tt_json_set_str(pod, root, "spec.hostname", text) &&
        (service.len == 0 || tt_json_set_str(pod, root, "spec.subdomain", service)) &&
        put_mark(pod, "labels", POD_NAME, text) && put_mark(pod, "labels", POD_INDEX, index) &&
        put_mark(pod, "labels", REVISION_LABEL, revision->name) && add_claims(plan, pod, text);
    return ok ? pod_create(plan->pass, &plan->set, pod, err)
              : TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
}

/* Creates a pod and its claims, unless a pod that the set does not own has the name. */
static int create_if_free(struct statefulset_plan *plan, int64_t number, struct tt_err *err)
{
    char *name = tt_arena_printf(plan->pass->arena, "%.*s-%lld", TT_STR_ARG(plan->set.ref.name),
                                 (long long)number);
    const struct tt_object_ref ref = {.resource = TT_STR("pods"),
                                      .ns = plan->set.ref.ns,
                                      .name = tt_str_c(name != NULL ? name : "")};
    struct tt_view other;
    bool has_claims = false;
    int r = name != NULL ? tt_pass_get(plan->pass, &ref, &other, err)
                         : TT_FAIL(err, TT_ETOOLARGE, "build pod name: memory limit exceeded");
    if (r == TT_OK && other.item != NULL) {
        tt_pass_event(plan->pass, &plan->set, TT_EVENT_WARNING, "FailedCreate",
                      "create Pod %s failed: a pod with this name exists and is not owned by the set",
                      name);
        plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
        return TT_OK;
    }
    r = r == TT_OK ? settle_claims(plan, tt_str_c(name), &has_claims, err) : r;
    r = r == TT_OK && has_claims ? create(plan, number, err) : r;
    if (r == TT_EFORBIDDEN && !plan->pass->ns_is_ending) { /* an Event has been recorded */
        plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* ---- scaling and updating ---- */

static int end(struct statefulset_plan *plan, struct member *pod, struct tt_err *err)
{
    plan->changes++;
    pod->is_ending = true;
    return pod_delete(plan->pass, &plan->set, pod->item, err);
}

static bool is_well(const struct member *pod)
{
    return pod->item != NULL && pod->is_available && !pod->is_ending && !pod->has_ended;
}

/* Recreates claims that were deleted before their pod was scheduled, because the pod would wait for
 * them forever. */
static int renew_claims(struct statefulset_plan *plan, const struct member *pod, struct tt_err *err)
{
    const char *name = tt_arena_printf(plan->pass->arena, "%.*s-%lld",
                                       TT_STR_ARG(plan->set.ref.name), (long long)pod->number);
    bool ready;
    if (yyjson_arr_size(tt_json_get(plan->set.root, "spec.volumeClaimTemplates")) == 0) {
        return TT_OK;
    }
    plan->pass->requeue_after_ms = REFUSED_AGAIN_MS;
    int r = name != NULL ? settle_claims(plan, tt_str_c(name), &ready, err)
                         : TT_FAIL(err, TT_ETOOLARGE, "build pod name: memory limit exceeded");
    if (r == TT_EFORBIDDEN && !plan->pass->ns_is_ending) { /* an Event has been recorded */
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

static int fill(struct statefulset_plan *plan, struct tt_err *err)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && !plan->waits && i < plan->pod_count; i++) {
        struct member *pod = &plan->pods[i];
        if (plan->changes == CHANGES_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
        }
        if (pod->item == NULL) {
            plan->changes++;
            r = create_if_free(plan, plan->first + (int64_t)i, err);
        } else if (pod->has_ended && !pod->is_ending) {
            r = end(plan, pod, err);
        } else if (pod->is_unplaced && !pod->is_ending) {
            r = renew_claims(plan, pod, err);
        }
        plan->waits = plan->is_ordered && !is_well(pod);
    }
    return r;
}

static int last_first(const void *left, const void *right)
{
    const struct member *a = left;
    const struct member *b = right;
    return (a->number < b->number) - (a->number > b->number);
}

/* Reports whether an unhealthy condemned pod must wait because a lower condemned ordinal is also
 * unhealthy; the user may need to repair them together. */
static bool has_to_stay(const struct statefulset_plan *plan, size_t at)
{
    bool others_unwell = false;
    for (size_t i = at + 1; i < plan->other_count; i++) {
        others_unwell |= !is_well(&plan->others[i]);
    }
    return plan->is_ordered && !is_well(&plan->others[at]) && others_unwell;
}

static int shrink(struct statefulset_plan *plan, struct tt_err *err)
{
    int r = TT_OK;
    qsort(plan->others, plan->other_count, sizeof *plan->others, last_first);
    for (size_t i = 0; r == TT_OK && !plan->waits && i < plan->other_count; i++) {
        if (plan->changes == CHANGES_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
        }
        if (!plan->others[i].is_ending && !has_to_stay(plan, i)) {
            r = end(plan, &plan->others[i], err);
        }
        plan->waits = plan->is_ordered;
    }
    return r;
}

/* How many pods of old revisions a rolling update may delete. */
struct renewals {
    int64_t left;
    bool is_counted;  /* all unhealthy pods are already deducted from `left` */
    bool spares_well; /* over the limit: only an unhealthy pod may be deleted */
};

/* Computes the update budget. With a limit of 1, a pod is updated when all higher ordinals are
 * healthy. With a higher limit every unhealthy pod counts, but an unhealthy pod of an old revision
 * may always be replaced, because the update may be its fix. */
static struct renewals count_renewals(const struct statefulset_plan *plan)
{
    yyjson_val *limit =
        tt_json_get(plan->set.root, "spec.updateStrategy.rollingUpdate.maxUnavailable");
    int64_t left = share_of(limit, (int64_t)plan->pod_count, false, 1);
    if (left <= 1) {
        return (struct renewals){.left = 1};
    }
    for (size_t i = 0; i < plan->pod_count; i++) {
        left -= !is_well(&plan->pods[i]);
    }
    return left > 0 ? (struct renewals){.left = left, .is_counted = true}
                    : (struct renewals){.left = 1, .spares_well = true};
}

/* Deletes the pods of old revisions from the highest ordinal down, under either management
 * policy. */
static int renew(struct statefulset_plan *plan, struct tt_err *err)
{
    int64_t from = tt_view_i64(&plan->set, "spec.updateStrategy.rollingUpdate.partition", 0);
    struct renewals renewals = count_renewals(plan);
    int r = TT_OK;
    if (plan->waits ||
        !tt_str_eq_c(tt_view_str(&plan->set, "spec.updateStrategy.type"), "RollingUpdate")) {
        return TT_OK;
    }
    for (size_t i = plan->pod_count;
         r == TT_OK && renewals.left > 0 && i-- > 0 && (int64_t)i >= from;) {
        struct member *pod = &plan->pods[i];
        bool was_well = is_well(pod);
        if (pod->item != NULL && !pod->is_ending && !(was_well && renewals.spares_well) &&
            !tt_str_eq(pod->revision, plan->revisions.newest.name)) {
            r = end(plan, pod, err);
        }
        renewals.left -= !is_well(pod) && (was_well || !renewals.is_counted);
    }
    return r;
}

/* ---- status ---- */

struct counts {
    int64_t all, ready, available;
    int64_t old, updated;          /* by revision */
};

static void count(const struct member *pods, size_t size, struct tt_str old, struct tt_str newest,
                  struct counts *counts)
{
    for (size_t i = 0; i < size; i++) {
        const struct member *pod = &pods[i];
        if (pod->item != NULL && !pod->has_ended) {
            counts->all++;
            counts->ready += pod->is_ready;
            counts->available += pod->is_available;
            counts->old += !pod->is_ending && tt_str_eq(pod->revision, old);
            counts->updated += !pod->is_ending && tt_str_eq(pod->revision, newest);
        }
    }
}

static int write_status(struct statefulset_plan *plan, struct tt_err *err)
{
    struct tt_str newest = plan->revisions.newest.name;
    struct tt_str old = tt_view_str(&plan->set, "status.currentRevision");
    struct counts counts = {.all = 0};
    struct tt_object object;
    old = old.len > 0 ? old : newest;
    count(plan->pods, plan->pod_count, old, newest, &counts);
    count(plan->others, plan->other_count, old, newest, &counts);
    bool is_rolling =
        tt_str_eq_c(tt_view_str(&plan->set, "spec.updateStrategy.type"), "RollingUpdate");
    if (is_rolling && counts.updated == counts.all && counts.ready == counts.all &&
        counts.all == (int64_t)plan->pod_count) { /* the update is complete */
        old = newest;
        counts.old = counts.updated;
    }
    int r = tt_pass_edit(plan->pass, &plan->set, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct {
        const char *name;
        int64_t count;
    } fields[] = {{"observedGeneration", tt_view_i64(&plan->set, "metadata.generation", 0)},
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
    return ok ? tt_pass_update_status(plan->pass, &plan->set, &object, err)
              : TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
}

/* ---- the pass ---- */

static bool has_pods(void *ctx, const struct revision *revision)
{
    const struct statefulset_plan *plan = ctx;
    bool found = tt_str_eq(tt_view_str(&plan->set, "status.currentRevision"), revision->name);
    for (size_t i = 0; !found && i < plan->pod_count; i++) {
        found = tt_str_eq(plan->pods[i].revision, revision->name);
    }
    return found;
}

static int read_set(struct statefulset_plan *plan, struct tt_err *err)
{
    struct tt_arena *arena = plan->pass->arena;
    int64_t replicas = tt_view_i64(&plan->set, "spec.replicas", 1);
    if (replicas > REPLICAS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "a StatefulSet may have at most %d pods", REPLICAS_MAX);
    }
    plan->pod_count = (size_t)replicas;
    plan->first = tt_view_i64(&plan->set, "spec.ordinals.start", 0);
    plan->is_ordered =
        !tt_str_eq_c(tt_view_str(&plan->set, "spec.podManagementPolicy"), "Parallel");
    plan->pods = tt_arena_alloc(arena, (plan->pod_count + 1) * sizeof *plan->pods);
    plan->others = tt_arena_alloc(arena, REPLICAS_MAX * sizeof *plan->others);
    if (plan->pods == NULL || plan->others == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "track %lld pods: memory limit exceeded", (long long)replicas);
    }
    memset(plan->pods, 0, (plan->pod_count + 1) * sizeof *plan->pods);
    retention_init(&plan->retention, plan->pass, &plan->set);
    return tt_label_selector_ifrom(arena, tt_json_get(plan->set.root, "spec.selector"),
                                   &plan->selector, err);
}

static int run(const struct tt_controller *self, struct statefulset_plan *plan, struct tt_err *err)
{
    int r = tt_controller_each_owned(self, plan->pass, &plan->set, see_pod, plan, err);
    if (r == TT_OK && plan->moved) { /* a pass writes each key only once */
        r = tt_pass_rely(plan->pass, &plan->set, err);
        return r != TT_OK ? r : TT_FAIL(err, TT_EBUSY, "reconciling continues after the adoption commits");
    }
    if (r == TT_OK) {
        r = revisions_settle(plan->pass, &plan->set, has_pods, plan, &plan->revisions, err);
    }
    if (r == TT_OK) {
        r = retention_settle(&plan->retention, err);
    }
    if (r == TT_OK) {
        r = fill(plan, err);
    }
    if (r == TT_OK) {
        r = shrink(plan, err);
    }
    if (r == TT_OK) {
        r = renew(plan, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = write_status(plan, err);
    return status != TT_OK ? status : r;
}

static int reconcile_set(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct statefulset_plan *plan = tt_arena_alloc(pass->arena, sizeof *plan);
    if (plan == NULL) {
        return TT_FAIL(err, TT_ETOOLARGE, "reconcile StatefulSet: memory limit exceeded");
    }
    *plan = (struct statefulset_plan){.pass = pass, .set = *view};
    int r = read_set(plan, err);
    return r == TT_OK ? run(self, plan, err) : r;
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
    return tt_controller_new(&declaration);
}
