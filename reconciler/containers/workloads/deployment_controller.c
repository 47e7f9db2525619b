/* The Deployment controller keeps one ReplicaSet per version of the pod template and scales them as
 * rollout.c computes.
 *
 * A pass lists the owned sets and adopts matching orphans, finds or creates the new set (the one
 * with the Deployment's template), scales the sets, deletes old sets beyond revisionHistoryLimit
 * and writes the status.
 *
 * Templates are compared in full, by the pods that they produce; the hash only names the set and
 * labels its pods. If the name is taken, status.collisionCount changes the hash for the next
 * pass. */
#include "reconciler/containers/containers.h"

#include "base/hash.h"
#include "lib/json/build.h"
#include "model/cost/scaling.h"
#include "model/object/selector.h"
#include "reconciler/containers/pods.h"
#include "reconciler/containers/workloads/deployment_annotations.h"
#include "reconciler/containers/workloads/deployment_stop.h"
#include "reconciler/containers/workloads/rollout.h"
#include "reconciler/containers/workloads/template.h"
#include "reconciler/engine/pass_capacity.h"

enum { SETS_MAX = 256, HASH_SIZE = 11, RETRY_MS = 5000 };

struct deployment_pass {
    const struct tt_controller *controller; /* borrowed */
    struct tt_pass *pass;                   /* borrowed; its arena holds this struct */
    struct tt_view deployment;
    const struct tt_label_selector *selector; /* of spec.selector, in the arena */
    bool adopted;                             /* a set was adopted: continue after the commit */
    bool is_blocked;                          /* admission blocks the scaling of a set */
    bool is_rejected;                         /* admission rejects the new set */
    bool is_interrupted;                      /* a ScalingBound stops an unfinished rollout */
    yyjson_mut_doc *template_doc;             /* the Deployment's template, mutable */
    struct tt_view sets[SETS_MAX];            /* owned sets, oldest first */
    size_t set_count;
    size_t new_index;             /* index of the new set; set_count: none */
    int64_t revision_max;         /* over all sets */
    struct rollout_limits limits; /* resolved to pod counts by read_limits */
};

/* Adopts an orphaned set if it matches the Deployment's selector. */
static int maybe_adopt(struct deployment_pass *rec, const struct tt_view *set, struct tt_err *err)
{
    if (tt_pass_is_full(rec->pass) ||
        !tt_label_selector_imatch(rec->selector, tt_json_get(set->root, "metadata.labels"))) {
        return TT_OK;
    }
    int r = adopt_orphan(rec->pass, &rec->deployment, set, err);
    rec->adopted |= tt_pass_has_written(rec->pass, set->item->key);
    return r;
}

static int claim_set(void *ctx, const struct tt_view *set, struct tt_err *err)
{
    struct deployment_pass *rec = ctx;
    struct tt_str kind;
    struct tt_str name;
    struct tt_str uid;
    if (tt_view_is_deleting(set)) {
        return TT_OK;
    }
    if (!tt_view_controller(set, &kind, &name, &uid)) {
        return maybe_adopt(rec, set, err);
    }
    if (!tt_str_eq(uid, tt_view_uid(&rec->deployment))) {
        return TT_OK;
    }
    if (rec->set_count == SETS_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "more than %d ReplicaSets", SETS_MAX);
    }
    size_t at = rec->set_count++;
    while (at > 0 && rec->sets[at - 1].item->create_revision > set->item->create_revision) {
        rec->sets[at] = rec->sets[at - 1];
        at--;
    }
    return tt_pass_view(rec->pass, set->item, &rec->sets[at], err); /* outlives the peek */
}

static int find_sets(struct deployment_pass *rec, struct tt_err *err)
{
    int r = tt_label_selector_ifrom(
        rec->pass->arena, tt_json_get(rec->deployment.root, "spec.selector"), &rec->selector, err);
    if (r == TT_OK) {
        r = tt_controller_each_owned(rec->controller, rec->pass, &rec->deployment, claim_set, rec,
                                     err);
    }
    if (r == TT_OK && rec->adopted) {
        r = tt_pass_rely(rec->pass, &rec->deployment, err);
        return r != TT_OK
                   ? r
                   : TT_FAIL(err, TT_EBUSY, "the rollout continues after the adoption commits");
    }
    return r;
}

static int64_t revision_of(const struct tt_view *set)
{
    yyjson_val *annotations = tt_json_get(set->root, "metadata.annotations");
    int64_t revision = 0;
    /* 0 if absent or invalid. */
    (void)tt_str_to_i64(tt_json_str_of(yyjson_obj_get(annotations, REVISION_LABEL)), &revision);
    return revision < INT64_MAX ? revision : INT64_MAX - 1; /* callers add 1 */
}

/* Finds the set with the Deployment's template. Of several, the one with the highest revision has
 * the pods. The search starts at the youngest set, which usually makes other comparisons
 * unnecessary. */
static int find_new_set(struct deployment_pass *rec, struct tt_err *err)
{
    yyjson_mut_val *completed = NULL;
    int64_t found = INT64_MIN;
    rec->new_index = rec->set_count;
    int r = template_copy(rec->pass, rec->deployment.root, &rec->template_doc, err);
    for (size_t i = rec->set_count; r == TT_OK && i-- > 0;) {
        int64_t revision = revision_of(&rec->sets[i]);
        bool is_same = false;
        rec->revision_max = revision > rec->revision_max ? revision : rec->revision_max;
        if (revision >= found) {
            r = template_compare(rec->pass, yyjson_mut_doc_get_root(rec->template_doc),
                                 rec->sets[i].root, &completed, &is_same, err);
        }
        if (is_same) {
            rec->new_index = i;
            found = revision;
        }
    }
    return r;
}

/* Computes ten characters from a 64-bit FNV-1a of the template and the collision count. */
static void template_hash(struct deployment_pass *rec, char out[HASH_SIZE])
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_json_mut_write(&text, yyjson_mut_doc_get_root(rec->template_doc));
    tt_buf_u64(&text, (uint64_t)tt_view_i64(&rec->deployment, "status.collisionCount", 0));
    uint64_t hash = tt_fnv1a(TT_FNV_OFFSET_BASIS, text.ptr, text.len);
    for (size_t i = 0; i + 1 < HASH_SIZE; i++) {
        out[i] = alphabet[hash % (sizeof alphabet - 1)];
        hash /= sizeof alphabet - 1;
    }
    out[HASH_SIZE - 1] = 0;
}

static bool has_current_size(const struct deployment_pass *rec, const struct tt_view *set)
{
    return deployment_int_annotation(set, DESIRED_ANNOTATION) == rec->limits.desired &&
           deployment_int_annotation(set, MAX_ANNOTATION) ==
               rec->limits.desired + rec->limits.surge_max;
}

static bool put_size(struct deployment_pass *rec, yyjson_mut_doc *doc, yyjson_mut_val *annotations)
{
    struct tt_arena *arena = rec->pass->arena;
    int64_t desired = rec->limits.desired;
    const char *size = tt_arena_printf(arena, "%lld", (long long)desired);
    const char *max = tt_arena_printf(arena, "%lld", (long long)desired + rec->limits.surge_max);
    return size != NULL && max != NULL && annotations != NULL &&
           tt_json_put_str(doc, annotations, TT_STR(DESIRED_ANNOTATION), tt_str_c(size)) &&
           tt_json_put_str(doc, annotations, TT_STR(MAX_ANNOTATION), tt_str_c(max));
}

/* Builds the new set's annotations, including its revision. Returns NULL if the arena is full. */
static yyjson_mut_val *new_annotations(struct deployment_pass *rec, yyjson_mut_doc *doc,
                                       int64_t revision)
{
    char *number = tt_arena_printf(rec->pass->arena, "%lld", (long long)revision);
    yyjson_mut_val *annotations = yyjson_mut_obj(doc);
    bool ok = number != NULL && annotations != NULL &&
              deployment_copy_annotations(&rec->deployment, doc, annotations) &&
              put_size(rec, doc, annotations) &&
              tt_json_put_str(doc, annotations, TT_STR(REVISION_LABEL), tt_str_c(number));
    return ok ? annotations : NULL;
}

/* Builds the new set, with the hash in its name, selector and template. Returns NULL if the arena
 * is full. */
static yyjson_mut_val *new_set(struct deployment_pass *rec, yyjson_mut_doc *doc, struct tt_str hash,
                               int64_t replicas)
{
    const struct tt_view *deployment = &rec->deployment;
    char *name = child_name(rec->pass->arena, deployment, hash, CHILD_NAME_SIZE_MAX);
    yyjson_mut_val *template = tt_json_copy(doc, yyjson_mut_doc_get_root(rec->template_doc));
    yyjson_mut_val *selector =
        yyjson_val_mut_copy(doc, tt_json_get(deployment->root, "spec.selector"));
    if (name == NULL || template == NULL || selector == NULL ||
        !tt_json_set_str(doc, template, "metadata.labels." HASH_LABEL, hash) ||
        !tt_json_set_str(doc, selector, "matchLabels." HASH_LABEL, hash)) {
        return NULL;
    }
    return TT_JSON_BUILD(
        doc,
        "{metadata: {name: %, labels: %, annotations: %, ownerReferences: [%]},"
        " spec: {replicas: %, minReadySeconds: %?, selector: %, template: %}}",
        TT_IN(name), TT_IN(tt_json_copy(doc, tt_json_mut_get(template, "metadata.labels"))),
        TT_IN(new_annotations(rec, doc, rec->revision_max + 1)),
        TT_IN(owner_reference(doc, deployment, tt_pass_kind(rec->pass, &deployment->ref))),
        TT_IN(replicas), TT_IN(tt_view_i64(deployment, "spec.minReadySeconds", 0)), TT_IN(selector),
        TT_IN(template));
}

static void report_scaling(struct deployment_pass *rec, struct tt_str set, int64_t from, int64_t to)
{
    tt_pass_event(rec->pass, &rec->deployment, TT_EVENT_NORMAL, "ScalingReplicaSet",
                  "Scaled %s replica set %.*s from %lld to %lld", to < from ? "down" : "up",
                  TT_STR_ARG(set), (long long)from, (long long)to);
}

static int create_new_set(struct deployment_pass *rec, int64_t replicas, struct tt_err *err)
{
    char hash[HASH_SIZE];
    template_hash(rec, hash);
    yyjson_mut_doc *doc = tt_json_new(rec->pass->arena);
    yyjson_mut_val *set = doc != NULL ? new_set(rec, doc, tt_str_c(hash), replicas) : NULL;
    if (set == NULL) {
        return TT_TOO_LARGE(err, "the new ReplicaSet");
    }
    yyjson_mut_doc_set_root(doc, set);
    const struct tt_kind *kind =
        tt_kinds_kind(rec->pass->kinds, TT_STR("apps/v1"), TT_STR("ReplicaSet"));
    TT_ASSERT(kind != NULL);
    int r = tt_reviewed_create(rec->pass, &rec->deployment, kind, doc, template_check_set, err);
    if (r == TT_OK && replicas > 0) {
        report_scaling(rec, tt_pass_written_name(rec->pass), 0, replicas);
    } else if (r != TT_OK && r != TT_EBUSY) {
        tt_pass_event(rec->pass, &rec->deployment, TT_EVENT_WARNING, "ReplicaSetCreateError",
                      "Failed to create new replica set: %s", tt_err_cause(err));
    }
    if (r == TT_EFORBIDDEN && !rec->pass->ns_is_terminating) {
        rec->is_rejected = rec->is_blocked = true;
        tt_pass_requeue_after(rec->pass, RETRY_MS);
        tt_err_init(err);
        return TT_OK;
    }
    return r;
}

/* Reports whether another set already has the new set's name. */
static int name_is_taken(struct deployment_pass *rec, bool *ret_taken, struct tt_err *err)
{
    char hash[HASH_SIZE];
    template_hash(rec, hash);
    char *name =
        child_name(rec->pass->arena, &rec->deployment, tt_str_c(hash), CHILD_NAME_SIZE_MAX);
    if (name == NULL) {
        return TT_TOO_LARGE(err, "the new ReplicaSet");
    }
    const struct tt_object_ref ref = {TT_STR("apps"), TT_STR("replicasets"), rec->deployment.ref.ns,
                                      tt_str_c(name)};
    struct tt_view existing;
    int r = tt_pass_get(rec->pass, &ref, &existing, err);
    *ret_taken = r == TT_OK && existing.item != NULL;
    return r;
}

/* Syncs the new set's annotations and minReadySeconds with the Deployment. After a rollback, also
 * gives it the highest revision. */
static bool sync_new_set(struct deployment_pass *rec, const struct tt_view *set,
                         struct tt_object *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    int64_t revision = revision_of(set);
    if (revision == 0 || revision < rec->revision_max) {
        char *number = tt_arena_printf(rec->pass->arena, "%lld", (long long)rec->revision_max + 1);
        if (number == NULL ||
            !tt_json_put_str(object->doc, annotations, TT_STR(REVISION_LABEL), tt_str_c(number))) {
            return false;
        }
    }
    int64_t min_ready = tt_view_i64(&rec->deployment, "spec.minReadySeconds", 0);
    yyjson_mut_val *spec = tt_json_mut_get(object->root, "spec");
    return deployment_copy_annotations(&rec->deployment, object->doc, annotations) &&
           (min_ready == tt_view_i64(set, "spec.minReadySeconds", 0) ||
            tt_json_put_i64(object->doc, spec, TT_STR("minReadySeconds"), min_ready));
}

/* Updates a set through admission, but discards mutations of its template. The set would no longer
 * match the Deployment, which would replace it and its pods after every update. */
static int update_set(struct deployment_pass *rec, const struct tt_view *set,
                      struct tt_object *object, bool *ret_is_blocked, struct tt_err *err)
{
    struct tt_pass *pass = rec->pass;
    size_t before = pass->write_count;
    int r = tt_reviewed_update(pass, &rec->deployment, set, object, ret_is_blocked, err);
    if (r != TT_OK || pass->write_count == before) {
        return r;
    }
    yyjson_mut_val *stored =
        yyjson_val_mut_copy(object->doc, tt_json_get(set->root, "spec.template"));
    if (tt_json_equal(stored, tt_json_mut_get(object->root, "spec.template"))) {
        return TT_OK;
    }
    if (stored == NULL || !tt_json_set(object->doc, object->root, "spec.template", stored)) {
        return TT_TOO_LARGE(err, "the pod template");
    }
    tt_pass_truncate(pass, before);
    r = tt_pass_update(pass, set, object, TT_PART_MAIN, err);
    *ret_is_blocked = pass->write_count == before;
    return r;
}

/* Updates the size annotations. A set of an interrupted rollout keeps the Deployment's previous
 * size, from which the start detects a scaling event. */
static bool annotate_size(struct deployment_pass *rec, struct tt_object *set, int64_t stopped)
{
    yyjson_mut_val *annotations = tt_json_mut_get(set->root, "metadata.annotations");
    if (annotations == NULL) { /* an adopted set may have none */
        annotations = yyjson_mut_obj(set->doc);
    }
    return annotations != NULL && deployment_put_stopped_replicas(set->doc, annotations, stopped) &&
           (stopped > 0 || put_size(rec, set->doc, annotations)) &&
           tt_json_set(set->doc, set->root, "metadata.annotations", annotations);
}

static int resize(struct deployment_pass *rec, const struct tt_view *set, int64_t replicas,
                  bool is_new, struct tt_err *err)
{
    int64_t replicas_now = tt_view_i64(set, "spec.replicas", 1);
    int64_t stopped_now = deployment_stopped_replicas(set);
    int64_t stopped = rec->is_interrupted ? replicas_now + stopped_now : 0;
    if (replicas_now == replicas && stopped_now == stopped && !is_new &&
        (replicas == 0 || has_current_size(rec, set))) {
        return TT_OK;
    }
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, set, &object, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_mut_val *spec = tt_json_mut_get(object.root, "spec");
    if (!tt_json_put_i64(object.doc, spec, TT_STR("replicas"), replicas) ||
        !annotate_size(rec, &object, stopped) || (is_new && !sync_new_set(rec, set, &object))) {
        return TT_FAIL(err, TT_ETOOLARGE, "scale %.*s: memory limit exceeded",
                       TT_STR_ARG(set->ref.name));
    }
    bool is_blocked;
    r = update_set(rec, set, &object, &is_blocked, err);
    if (r != TT_OK || replicas_now == replicas) {
        return r; /* other sets depend only on the size */
    }
    rec->is_blocked = is_blocked;
    if (!is_blocked) {
        report_scaling(rec, set->ref.name, replicas_now, replicas);
    }
    return r;
}

/* Returns the size from which the rollout continues. After a stop, that is the recorded size. */
static struct rollout_set size_of(const struct deployment_pass *rec, const struct tt_view *set)
{
    int64_t stopped = rec->limits.desired > 0 ? deployment_stopped_replicas(set) : 0;
    return (struct rollout_set){.replicas = tt_view_i64(set, "spec.replicas", 1) + stopped,
                                .available = tt_view_i64(set, "status.availableReplicas", 0)};
}

static bool is_stopping(const struct deployment_pass *rec)
{
    bool has_replicas = false;
    for (size_t i = 0; i < rec->set_count; i++) {
        has_replicas |= size_of(rec, &rec->sets[i]).replicas > 0;
    }
    return rec->limits.desired == 0 && has_replicas;
}

/* Scales every set to 0, even if admission blocks another one. */
static int stop(struct deployment_pass *rec, struct tt_err *err)
{
    int r = TT_OK;
    deployment_stop_exempt(rec->pass, &rec->deployment);
    for (size_t i = 0; r == TT_OK && i < rec->set_count; i++) {
        r = resize(rec, &rec->sets[i], 0, false, err);
    }
    return r;
}

static int roll(struct deployment_pass *rec, bool may_create, struct tt_err *err)
{
    struct rollout_set sizes[SETS_MAX + 1] = {{0, 0, 0}};
    const struct tt_view *views[SETS_MAX + 1] = {NULL};
    size_t count = 1;
    if (rec->new_index < rec->set_count) {
        sizes[0] = size_of(rec, &rec->sets[rec->new_index]);
        views[0] = &rec->sets[rec->new_index];
    }
    for (size_t i = 0; i < rec->set_count; i++) {
        if (i != rec->new_index) {
            sizes[count] = size_of(rec, &rec->sets[i]);
            views[count++] = &rec->sets[i];
        }
    }
    rollout_next(&rec->limits, sizes, count);
    if (views[0] == NULL && rec->limits.paused && count > 1) {
        /* Paused without a new set: scale the newest old one. */
        sizes[count - 1].next += sizes[0].next;
    }
    int r = TT_OK;
    if (views[0] == NULL && may_create && !rec->limits.resumes) {
        r = create_new_set(rec, sizes[0].next, err);
    }
    /* The size of each set depends on those before it. */
    for (size_t i = 0; r == TT_OK && !rec->is_blocked && i < count; i++) {
        if (views[i] != NULL) {
            r = resize(rec, views[i], sizes[i].next, i == 0, err);
        }
    }
    return r;
}

/* Deletes the empty old sets beyond revisionHistoryLimit, oldest first. */
static int clean_history(struct deployment_pass *rec, struct tt_err *err)
{
    int64_t keep = tt_view_i64(&rec->deployment, "spec.revisionHistoryLimit", 10);
    int64_t surplus = (int64_t)rec->set_count - (rec->new_index < rec->set_count ? 1 : 0) - keep;
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && surplus > 0 && i < rec->set_count; i++) {
        const struct tt_view *set = &rec->sets[i];
        if (i == rec->new_index || tt_view_i64(set, "spec.replicas", 1) != 0 ||
            tt_view_i64(set, "status.replicas", 0) != 0 || deployment_stopped_replicas(set) > 0) {
            continue;
        }
        bool is_blocked;
        r = tt_reviewed_delete(rec->pass, &rec->deployment, set, &is_blocked, err);
        surplus--;
    }
    return r;
}

/* Sums over the sets for the status. */
struct counts {
    int64_t replicas;  /* pods that exist */
    int64_t updated;   /* pods of the new set */
    int64_t ready;     /* pods with condition Ready */
    int64_t available; /* pods ready for minReadySeconds */
};

static struct counts count_pods(const struct deployment_pass *rec)
{
    struct counts counts = {0, 0, 0, 0};
    for (size_t i = 0; i < rec->set_count; i++) {
        int64_t replicas = tt_view_i64(&rec->sets[i], "status.replicas", 0);
        counts.replicas += replicas;
        counts.updated += i == rec->new_index ? replicas : 0;
        counts.ready += tt_view_i64(&rec->sets[i], "status.readyReplicas", 0);
        counts.available += tt_view_i64(&rec->sets[i], "status.availableReplicas", 0);
    }
    return counts;
}

static bool put_count(struct tt_object *object, yyjson_mut_val *status, const char *name,
                      int64_t value)
{
    if (value == 0) {
        (void)tt_json_remove(status, tt_str_c(name)); /* zero is omitted */
        return true;
    }
    return tt_json_put_i64(object->doc, status, tt_str_c(name), value);
}

/* Reports whether this pass creates the new set or returns to an old one. */
static bool starts_rollout(const struct deployment_pass *rec)
{
    return !rec->limits.paused && (rec->new_index == rec->set_count ||
                                   revision_of(&rec->sets[rec->new_index]) < rec->revision_max);
}

/* Reports whether the progress deadline has passed. The message contains the replica counts, so an
 * unchanged message means no progress since lastUpdateTime. */
static bool is_deadline_exceeded(struct deployment_pass *rec, struct tt_str message)
{
    yyjson_val *condition = tt_view_condition(&rec->deployment, "Progressing");
    struct tt_str reason = tt_json_str_of(yyjson_obj_get(condition, "reason"));
    if (rec->limits.paused || starts_rollout(rec) || tt_str_eq_c(reason, "DeploymentPaused") ||
        !tt_str_eq(tt_json_str_of(yyjson_obj_get(condition, "message")), message)) {
        return false;
    }
    if (tt_str_eq(reason, TT_STR("ProgressDeadlineExceeded"))) {
        return true;
    }
    uint64_t since = 0;
    if (!tt_time_parse(tt_json_str_of(yyjson_obj_get(condition, "lastUpdateTime")), &since)) {
        return false;
    }
    int64_t deadline_s = tt_view_i64(&rec->deployment, "spec.progressDeadlineSeconds", 600);
    uint64_t due = since + (uint64_t)deadline_s * 1000u;
    if (due > rec->pass->now_ms) {
        rec->pass->requeue_after_ms = due - rec->pass->now_ms;
        return false;
    }
    return true;
}

static const char *progress_reason(bool is_complete, bool is_late)
{
    return is_complete ? "NewReplicaSetAvailable"
           : is_late   ? "ProgressDeadlineExceeded"
                       : "ReplicaSetUpdated";
}

static bool put_conditions(struct deployment_pass *rec, struct tt_object *object,
                           const struct counts *counts)
{
    int64_t desired = rec->limits.desired;
    bool enough = counts->available >= desired - rec->limits.unavailable_max;
    const struct tt_condition available = {
        .type = "Available",
        .status = enough ? "True" : "False",
        .reason = enough ? "MinimumReplicasAvailable" : "MinimumReplicasUnavailable",
        .message = enough ? TT_STR("Deployment has minimum availability.")
                          : TT_STR("Deployment does not have minimum availability.")};
    bool complete =
        counts->updated == desired && counts->replicas == desired && counts->available >= desired;
    char *text = tt_arena_printf(rec->pass->arena,
                                 "%lld of %lld replicas are updated, %lld of %lld are available.",
                                 (long long)counts->updated, (long long)desired,
                                 (long long)counts->available, (long long)counts->replicas);
    if (text == NULL) {
        return false;
    }
    bool late = !complete && is_deadline_exceeded(rec, tt_str_c(text));
    struct tt_condition progressing = {.type = "Progressing",
                                       .status = late ? "False" : "True",
                                       .reason = progress_reason(complete, late),
                                       .message = tt_str_c(text)};
    if (rec->limits.paused && !complete) {
        progressing.status = "Unknown";
        progressing.reason = "DeploymentPaused";
    }
    if (rec->is_rejected) { /* the cause may differ in each attempt, and each write causes a pass */
        progressing.status = "False";
        progressing.reason = "ReplicaSetCreateError";
        progressing.message = TT_STR("Failed to create new replica set; see the Events.");
    } else if (starts_rollout(rec)) {
        /* Renews lastUpdateTime, from which the deadline counts, even if the counts are equal. */
        (void)tt_json_remove(tt_object_condition(object, "Progressing"), TT_STR("message"));
    }
    return tt_object_set_condition(object, &available, rec->pass->now_ms, true) &&
           tt_object_set_condition(object, &progressing, rec->pass->now_ms, true);
}

/* Removes a condition that is present only while it is true. */
static void drop_condition(struct tt_object *object, const char *type)
{
    yyjson_mut_arr_iter iter =
        yyjson_mut_arr_iter_with(tt_json_mut_get(object->root, "status.conditions"));
    yyjson_mut_val *item;
    while ((item = yyjson_mut_arr_iter_next(&iter)) != NULL) {
        if (tt_str_eq_c(tt_json_mut_get_str(item, "type"), type)) {
            tt_json_remove_item(&iter);
        }
    }
}

/* Copies a set's ReplicaFailure condition, preferring the new set's, or removes the condition. */
static bool put_failure(struct deployment_pass *rec, struct tt_object *object)
{
    static const char type[] = "ReplicaFailure";
    const struct tt_view *failed = NULL;
    for (size_t i = 0; i < rec->set_count; i++) {
        bool has_failed = tt_view_condition_true(&rec->sets[i], type, NULL);
        failed = has_failed && (failed == NULL || i == rec->new_index) ? &rec->sets[i] : failed;
    }
    if (failed == NULL) {
        drop_condition(object, type);
        return true;
    }
    const struct tt_condition failure = {
        .type = type,
        .status = "True",
        .reason = "FailedCreate",
        .message = tt_json_get_str(tt_view_condition(failed, type), "message")};
    return tt_object_set_condition(object, &failure, rec->pass->now_ms, true);
}

static bool put_counts(struct deployment_pass *rec, struct tt_object *object,
                       const struct counts *counts, bool collided)
{
    yyjson_mut_val *status = tt_json_mut_get(object->root, "status");
    int64_t missing = rec->limits.desired - counts->available;
    int64_t collisions = tt_view_i64(&rec->deployment, "status.collisionCount", 0);
    return put_count(object, status, "replicas", counts->replicas) &&
           put_count(object, status, "updatedReplicas", counts->updated) &&
           put_count(object, status, "readyReplicas", counts->ready) &&
           put_count(object, status, "availableReplicas", counts->available) &&
           put_count(object, status, "unavailableReplicas", missing > 0 ? missing : 0) &&
           put_count(object, status, "collisionCount", collisions + (collided ? 1 : 0));
}

/* Sets the Deployment's revision annotation to that of the new set. *ret_changed reports whether it
 * changed. */
static int put_revision(struct deployment_pass *rec, struct tt_object *object, bool *ret_changed,
                        struct tt_err *err)
{
    *ret_changed = false;
    if (rec->new_index == rec->set_count) {
        return TT_OK;
    }
    int64_t revision = revision_of(&rec->sets[rec->new_index]);
    if (revision == 0 || revision == revision_of(&rec->deployment)) {
        return TT_OK; /* 0: the set gets its revision in this pass */
    }
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    char *number = tt_arena_printf(rec->pass->arena, "%lld", (long long)revision);
    if (annotations == NULL) {
        annotations = yyjson_mut_obj(object->doc);
        if (!tt_json_set(object->doc, object->root, "metadata.annotations", annotations)) {
            return TT_FAIL(err, TT_ETOOLARGE, "set the revision: memory limit exceeded");
        }
    }
    if (number == NULL ||
        !tt_json_put_str(object->doc, annotations, TT_STR(REVISION_LABEL), tt_str_c(number))) {
        return TT_FAIL(err, TT_ETOOLARGE, "set the revision: memory limit exceeded");
    }
    *ret_changed = true;
    return TT_OK;
}

static int write_status(struct deployment_pass *rec, bool collided, struct tt_err *err)
{
    struct tt_object object;
    int r = tt_pass_edit(rec->pass, &rec->deployment, &object, err);
    if (r != TT_OK) {
        return r;
    }
    struct counts counts = count_pods(rec);
    yyjson_mut_val *generation =
        yyjson_mut_sint(object.doc, tt_view_i64(&rec->deployment, "metadata.generation", 0));
    if (generation == NULL ||
        !tt_json_set(object.doc, object.root, "status.observedGeneration", generation) ||
        !put_counts(rec, &object, &counts, collided) || !put_conditions(rec, &object, &counts) ||
        !put_failure(rec, &object)) {
        return TT_FAIL(err, TT_ETOOLARGE, "write status: memory limit exceeded");
    }
    bool is_new_revision = false;
    r = put_revision(rec, &object, &is_new_revision, err);
    if (r != TT_OK) {
        return r;
    }
    return is_new_revision ? tt_pass_replace(rec->pass, &rec->deployment, &object, err)
                           : tt_pass_update_status(rec->pass, &rec->deployment, &object, err);
}

/* Returns an int-or-string field as text, such as "2" or "25%". The default is "25%". */
static const char *int_or_string(struct deployment_pass *rec, const char *dotted)
{
    yyjson_val *value = tt_json_get(rec->deployment.root, dotted);
    int64_t number;
    struct tt_str text = tt_json_str_of(value);
    const char *copy = NULL;
    if (text.len > 0) {
        copy = tt_arena_strndup(rec->pass->arena, text.ptr, text.len);
    } else if (tt_json_to_i64(value, &number)) {
        copy = tt_arena_printf(rec->pass->arena, "%lld", (long long)number);
    }
    return copy != NULL ? copy : "25%";
}

/* Detects a rollout that a ScalingBound interrupts, or that resumes after such a stop. */
static void read_interruption(struct deployment_pass *rec)
{
    int64_t running = 0, stopped = 0;
    bool has_old = false, is_scaled = false;
    for (size_t i = 0; i < rec->set_count; i++) {
        const struct tt_view *set = &rec->sets[i];
        int64_t now = tt_view_i64(set, "spec.replicas", 1),
                saved = deployment_stopped_replicas(set);
        running += now;
        stopped += saved;
        has_old |= i != rec->new_index && now + saved > 0;
        is_scaled |=
            saved > 0 && deployment_int_annotation(set, DESIRED_ANNOTATION) != rec->limits.desired;
    }
    rec->is_interrupted = has_old && tt_scaling_is_stopped(rec->deployment.root);
    rec->limits.resumes = rec->limits.desired > 0 && running == 0 && stopped > 0;
    if (rec->limits.desired > 0 && is_scaled) {
        rec->limits.max_before = running + stopped;
    }
}

static int read_limits(struct deployment_pass *rec, struct tt_err *err)
{
    const struct tt_view *deployment = &rec->deployment;
    rec->limits.desired = tt_scaling_replicas(deployment->root);
    rec->limits.paused = yyjson_is_true(tt_json_get(deployment->root, "spec.paused"));
    rec->limits.recreate =
        tt_str_eq(tt_view_str(deployment, "spec.strategy.type"), TT_STR("Recreate"));
    for (size_t i = 0; i < rec->set_count; i++) {
        rec->limits.old_pods +=
            i == rec->new_index ? 0 : tt_view_i64(&rec->sets[i], "status.replicas", 0);
    }
    if (!rollout_resolve(int_or_string(rec, "spec.strategy.rollingUpdate.maxSurge"),
                         int_or_string(rec, "spec.strategy.rollingUpdate.maxUnavailable"),
                         &rec->limits) &&
        rec->limits.desired > 0) {
        return TT_FAIL(err, TT_EINVALID, "spec.strategy.rollingUpdate: not a number or percentage");
    }
    for (size_t i = 0; i < rec->set_count; i++) {
        int64_t recorded = deployment_int_annotation(&rec->sets[i], DESIRED_ANNOTATION);
        if (tt_view_i64(&rec->sets[i], "spec.replicas", 1) > 0 && recorded >= 0 &&
            recorded != rec->limits.desired) {
            rec->limits.max_before = deployment_int_annotation(&rec->sets[i], MAX_ANNOTATION);
        }
    }
    read_interruption(rec);
    return TT_OK;
}

/* Relies on the Deployment when the pass is cut short, so that the partial writes commit only
 * against its current state. */
static int rely_on_own(struct deployment_pass *rec, int r, struct tt_err *err)
{
    int relied = r == TT_EBUSY ? tt_pass_rely(rec->pass, &rec->deployment, err) : TT_OK;
    return relied != TT_OK ? relied : r;
}

static int reconcile_deployment(struct tt_controller *self, struct tt_pass *pass,
                                const struct tt_view *view, struct tt_err *err)
{
    struct deployment_pass *rec = tt_arena_alloc(pass->arena, sizeof *rec);
    if (rec == NULL) {
        return TT_TOO_LARGE(err, "the Deployment");
    }
    memset(rec, 0, sizeof *rec);
    rec->pass = pass;
    rec->controller = self;
    rec->deployment = *view;
    int r = find_sets(rec, err);
    if (r == TT_OK) {
        r = find_new_set(rec, err);
    }
    if (r == TT_OK) {
        r = read_limits(rec, err);
    }
    bool collided = false;
    bool missing = r == TT_OK && rec->new_index == rec->set_count && !rec->limits.paused;
    if (missing) {
        r = name_is_taken(rec, &collided, err);
    }
    if (r == TT_OK) {
        /* A stop comes first, so that no template, strategy or annotation can prevent it. */
        r = is_stopping(rec) ? stop(rec, err) : roll(rec, missing && !collided, err);
    }
    if (r == TT_OK && rec->new_index < rec->set_count) {
        r = clean_history(rec, err);
    }
    return rely_on_own(rec, r != TT_OK ? r : write_status(rec, collided, err), err);
}

static int reconcile_or_stop(struct tt_controller *self, struct tt_pass *pass,
                             const struct tt_view *view, struct tt_err *err)
{
    int r = tt_pass_check_memory(pass, reconcile_deployment(self, pass, view, err), err);
    return r == TT_ETOOLARGE && tt_scaling_is_stopped(view->root)
               ? deployment_stop_sets(self, pass, view->item, err)
               : r;
}

static const struct tt_controller declaration = {
    .name = "deployment",
    .component = "deployment-controller",
    .resource = {.group = "apps", .plural = "deployments", .kind = "Deployment"},
    .owns = {{.group = "apps", .plural = "replicasets", .adopts = true}},
    .reconcile_object = reconcile_or_stop,
};

struct tt_controller *tt_deployment_controller_new(void)
{
    return tt_reviewed_controller_new(&declaration);
}
