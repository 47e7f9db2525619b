/* The ReplicaSet and ReplicationController controllers keep spec.replicas active pods.
 *
 * A pass adopts matching orphans and releases owned pods that no longer match. It then creates
 * missing pods (at most CREATE_MAX) or deletes the lowest-ranked surplus pods, and writes the
 * status. A terminating pod does not count, so its replacement starts immediately. All writes
 * commit against the set's own revision. If admission rejects pods, the ReplicaFailure condition
 * gives the reason and creation is retried every few seconds. If new pods keep failing, as when
 * the node that the template names rejects them, creation backs off. */
#include "lib/json/build.h"
#include "reconciler/containers/containers.h"

#include "base/intmath.h"
#include "model/object/selector.h"
#include "reconciler/containers/pods.h"

enum { CREATE_MAX = 100, DELETE_MAX = 100, PODS_MAX = 1 << 20, RETRY_MS = 5000 };
enum {
    FAILURE_WINDOW_MS = 3600 * 1000, /* failed pods that are older cause no backoff */
    FAILURES_MIN = 3,                /* per missing pod, to start the backoff */
    BACKOFF_MS_MIN = 2000,
    BACKOFF_MS_MAX = 300 * 1000,
};

/* The data kept about one pod during a scan. */
struct member {
    const struct tt_item *item; /* borrowed from the version */
    int rank;                   /* lower is deleted first */
};
struct replicaset_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view set;
    const struct tt_label_selector *selector; /* of spec.selector, in the arena */
    struct member *pods;                      /* active owned pods; in the arena */
    size_t pod_count;                         /* status.replicas */
    size_t pod_cap;                           /* at most PODS_MAX */
    int64_t ready;                            /* pods with condition Ready */
    int64_t available;                        /* pods ready for min_ready_seconds */
    int64_t min_ready_seconds;
    int64_t failed;          /* owned pods that were created in FAILURE_WINDOW_MS and have failed */
    uint64_t failed_age_ms;  /* of the youngest of them */
    struct tt_str rejection; /* why admission rejected a pod; "": no rejection */
    bool owners_changed;     /* pods were adopted or released: scale after the commit */
};

/* Ranks a pod for deletion, lowest first: unscheduled, not running, not ready, ready. compare_rank
 * breaks ties by deleting the youngest. */
static int deletion_rank(const struct tt_view *pod)
{
    if (tt_view_str(pod, "spec.nodeName").len == 0) {
        return 0;
    }
    if (!tt_str_eq(tt_view_str(pod, "status.phase"), TT_STR("Running"))) {
        return 1;
    }
    return tt_view_condition_true(pod, "Ready", NULL) ? 3 : 2;
}

static int add_member(struct replicaset_pass *rec, const struct tt_view *pod, struct tt_err *err)
{
    if (rec->pod_count == rec->pod_cap) {
        size_t cap = rec->pod_cap == 0 ? 32 : 2 * rec->pod_cap;
        struct member *pods =
            cap > PODS_MAX ? NULL : tt_arena_alloc(rec->pass->arena, cap * sizeof *pods);
        if (pods == NULL) {
            return TT_FAIL(err, TT_ETOOLARGE, "more than %zu pods", rec->pod_count);
        }
        if (rec->pod_count > 0) {
            memcpy(pods, rec->pods, rec->pod_count * sizeof *pods);
        }
        rec->pods = pods;
        rec->pod_cap = cap;
    }
    rec->pods[rec->pod_count++] = (struct member){pod->item, deletion_rank(pod)};
    return TT_OK;
}

static void count_failure(struct replicaset_pass *rec, const struct tt_view *pod, bool is_owned)
{
    uint64_t age_ms = pod_age_ms(pod, rec->pass->now_ms);
    if (is_owned && age_ms < FAILURE_WINDOW_MS && !tt_view_is_deleting(pod) &&
        tt_str_eq_c(tt_view_str(pod, "status.phase"), "Failed")) {
        rec->failed_age_ms = rec->failed == 0 ? age_ms : tt_u64_min(rec->failed_age_ms, age_ms);
        rec->failed++;
    }
}

static int claim_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct replicaset_pass *rec = ctx;
    struct tt_str kind;
    struct tt_str name;
    struct tt_str uid;
    bool owned = tt_view_controller(pod, &kind, &name, &uid);
    if (owned && !tt_str_eq(uid, tt_view_uid(&rec->set))) {
        return TT_OK;
    }
    if (!pod_is_active(pod)) {
        count_failure(rec, pod, owned);
        return TT_OK;
    }
    bool matches =
        tt_label_selector_imatch(rec->selector, tt_json_get(pod->root, "metadata.labels"));
    if (owned != matches && !tt_pass_is_full(rec->pass)) {
        int r = owned ? release_owned(rec->pass, &rec->set, pod, err)
                      : adopt_orphan(rec->pass, &rec->set, pod, err);
        if (r != TT_OK || !tt_pass_has_written(rec->pass, pod->item->key)) {
            return r;
        }
        rec->owners_changed = true;
    }
    if (!matches) {
        return TT_OK;
    }
    uint64_t wait_ms;
    rec->ready += tt_view_condition_true(pod, "Ready", NULL) ? 1 : 0;
    rec->available +=
        pod_is_available(pod, rec->min_ready_seconds, rec->pass->now_ms, &wait_ms) ? 1 : 0;
    if (wait_ms > 0 &&
        (rec->pass->requeue_after_ms == 0 || wait_ms < rec->pass->requeue_after_ms)) {
        rec->pass->requeue_after_ms = wait_ms;
    }
    return add_member(rec, pod, err);
}

/* Saves an admission error for the ReplicaFailure condition and clears it, so that the pass
 * succeeds. */
static void save_rejection(struct replicaset_pass *rec, struct tt_err *err)
{
    const char *cause = tt_err_cause(err);
    char *copy = tt_arena_strndup(rec->pass->arena, cause, strlen(cause));
    rec->rejection = tt_str_c(copy != NULL ? copy : "not admitted");
    rec->pass->requeue_after_ms = RETRY_MS;
    tt_err_init(err);
}

static int create_pod(struct replicaset_pass *rec, struct tt_err *err)
{
    yyjson_val *template = tt_json_get(rec->set.root, "spec.template");
    yyjson_mut_doc *pod = pod_of_template(rec->pass, &rec->set, template);
    char *prefix = tt_arena_printf(rec->pass->arena, "%.*s-", TT_STR_ARG(rec->set.ref.name));
    if (pod == NULL || prefix == NULL ||
        !tt_json_set_str(pod, yyjson_mut_doc_get_root(pod), "metadata.generateName",
                         tt_str_c(prefix))) {
        return TT_FAIL(err, TT_ETOOLARGE, "create pod: memory limit exceeded");
    }
    int r = pod_create(rec->pass, &rec->set, pod, err);
    if (r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating) {
        save_rejection(rec, err);
    }
    return r;
}

static int compare_rank(const void *left, const void *right)
{
    const struct member *a = left;
    const struct member *b = right;
    if (a->rank != b->rank) {
        return a->rank - b->rank;
    }
    if (a->item->create_revision != b->item->create_revision) {
        return a->item->create_revision > b->item->create_revision ? -1 : 1;
    }
    return tt_str_cmp(a->item->key, b->item->key);
}

/* Returns how long the creation of `missing` pods must wait. The delay counts from the creation of
 * the youngest failed pod, so a pod that fails after it has run for a while is replaced at once. */
static uint64_t backoff_ms(const struct replicaset_pass *rec, int64_t missing)
{
    int64_t failures = missing > 0 ? rec->failed / missing : 0;
    if (failures < FAILURES_MIN) {
        return 0;
    }
    uint64_t doublings = tt_u64_min((uint64_t)(failures - FAILURES_MIN), 16);
    uint64_t delay_ms = tt_u64_min((uint64_t)BACKOFF_MS_MIN << doublings, BACKOFF_MS_MAX);
    return delay_ms > rec->failed_age_ms ? delay_ms - rec->failed_age_ms : 0;
}

static int scale(struct replicaset_pass *rec, struct tt_err *err)
{
    int64_t desired = tt_view_i64(&rec->set, "spec.replicas", 1);
    int64_t missing = desired - (int64_t)rec->pod_count;
    uint64_t wait_ms = backoff_ms(rec, missing);
    if (wait_ms > 0) {
        tt_pass_event(rec->pass, &rec->set, TT_EVENT_WARNING, "BackOff",
                      "Back-off creating pods, because recent pods have failed");
        tt_pass_requeue_after(rec->pass, wait_ms);
        return TT_OK;
    }
    int r = TT_OK;
    for (int64_t i = 0; r == TT_OK && i < missing; i++) {
        if (i == CREATE_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be created in the next pass");
        }
        r = create_pod(rec, err);
    }
    if (rec->rejection.len > 0) {
        return TT_OK;
    }
    if (missing < 0) {
        qsort(rec->pods, rec->pod_count, sizeof *rec->pods, compare_rank);
    }
    for (int64_t i = 0, deleted = 0; r == TT_OK && i < -missing; i++) {
        bool is_blocked;
        if (deleted == DELETE_MAX) {
            return TT_FAIL(err, TT_EBUSY, "more pods will be deleted in the next pass");
        }
        r = pod_delete(rec->pass, &rec->set, rec->pods[i].item, &is_blocked, err);
        deleted += !is_blocked;
    }
    return r;
}

/* Copies the conditions, without ReplicaFailure unless that stays as it is. A new message waits
 * until the old one is RETRY_MS old: it may differ in each attempt, and each write causes a pass.
 * Returns NULL if the arena is full. */
static yyjson_mut_val *kept_conditions(const struct replicaset_pass *rec, yyjson_mut_doc *doc)
{
    yyjson_mut_val *kept = yyjson_mut_arr(doc);
    yyjson_val *condition;
    size_t i, n;
    yyjson_arr_foreach(tt_json_get(rec->set.root, "status.conditions"), i, n, condition)
    {
        uint64_t since_ms = 0, now_ms = rec->pass->now_ms;
        bool is_recent =
            tt_time_parse(tt_json_get_str(condition, "lastTransitionTime"), &since_ms) &&
            since_ms <= now_ms && now_ms - since_ms < RETRY_MS;
        bool is_current =
            is_recent || tt_str_eq(tt_json_get_str(condition, "message"), rec->rejection);
        bool stays = !tt_str_eq_c(tt_json_get_str(condition, "type"), "ReplicaFailure") ||
                     (rec->rejection.len > 0 && is_current);
        if (stays && !yyjson_mut_arr_append(kept, yyjson_val_mut_copy(doc, condition))) {
            return NULL;
        }
    }
    return kept;
}

static int write_status(struct replicaset_pass *rec, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->set, &object, err);
    if (r != TT_OK) {
        return r;
    }
    const struct tt_condition failure = {.type = "ReplicaFailure",
                                         .status = "True",
                                         .reason = "FailedCreate",
                                         .message = rec->rejection};
    yyjson_mut_val *conditions = kept_conditions(rec, object.doc);
    int64_t count = (int64_t)rec->pod_count;
    yyjson_mut_val *status =
        TT_JSON_BUILD(object.doc,
                      "{replicas: %, fullyLabeledReplicas: %?, readyReplicas: %?,"
                      " availableReplicas: %?, observedGeneration: %, conditions: %}",
                      TT_IN(count), TT_IN(count), TT_IN(rec->ready), TT_IN(rec->available),
                      TT_IN(tt_view_i64(&rec->set, "metadata.generation", 0)), TT_IN(conditions));
    if (conditions == NULL || status == NULL ||
        !tt_json_put(object.doc, object.root, TT_STR("status"), status) ||
        (rec->rejection.len > 0 && tt_object_condition(&object, failure.type) == NULL &&
         !tt_object_set_condition(&object, &failure, rec->pass->now_ms, false))) {
        return TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
    }
    return tt_pass_update_status(rec->pass, &rec->set, &object, err);
}

static int reconcile_set(struct tt_controller *self, struct tt_pass *pass,
                         const struct tt_view *view, struct tt_err *err)
{
    struct replicaset_pass rec = {.pass = pass, .set = *view};
    rec.min_ready_seconds = tt_view_i64(&rec.set, "spec.minReadySeconds", 0);
    int r = workload_selector(pass->arena, view, &rec.selector, err);
    if (r == TT_OK) {
        r = tt_controller_each_owned(self, pass, &rec.set, claim_pod, &rec, err);
    }
    if (r == TT_OK && rec.owners_changed) { /* a pass writes each key only once */
        r = tt_pass_rely(pass, &rec.set, err);
        return r != TT_OK ? r
                          : TT_FAIL(err, TT_EBUSY, "scaling continues after the adoption commits");
    }
    if (r == TT_OK) {
        r = scale(&rec, err);
    }
    if (r != TT_OK && r != TT_EBUSY) {
        return r;
    }
    int status = pass->write_count < TT_PASS_WRITES_MAX ? write_status(&rec, err) : TT_OK;
    return status != TT_OK ? status : r;
}

static const struct tt_controller replicaset_declaration = {
    .name = "replicaset",
    .component = "replicaset-controller",
    .resource = {.group = "apps", .plural = "replicasets", .kind = "ReplicaSet"},
    .owns = {{.plural = "pods", .adopts = true}},
    .reconcile_object = reconcile_set,
};

struct tt_controller *tt_replicaset_controller_new(void)
{
    return tt_reviewed_controller_new(&replicaset_declaration);
}

static const struct tt_controller replication_declaration = {
    .name = "replication",
    .component = "replication-controller",
    .resource = {.plural = "replicationcontrollers", .kind = "ReplicationController"},
    .owns = {{.plural = "pods", .adopts = true}},
    .reconcile_object = reconcile_set,
};

struct tt_controller *tt_replication_controller_new(void)
{
    return tt_reviewed_controller_new(&replication_declaration);
}
