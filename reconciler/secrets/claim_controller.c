/* The CredentialClaim controller keeps the credential of a claim's newest lease in the claim's
 * Secret. It rotates the credential in steps that are each derived from stored state (ADR 0403):
 *
 *   create a lease ──▶ copy its credential, set status.restarting ──▶ record the Secret's revision
 *     ──▶ restart the workloads ──▶ wait until they are ready and no older pod runs
 *     ──▶ clear status.restarting ──▶ delete the other leases
 *
 * Until the last step, previous leases keep renewing themselves. The hub cannot observe the pods of
 * sites, so that step leaves the leases of a delivered Secret to expire (ADR 0724). */
#include "base/intmath.h"
#include "lib/json/build.h"
#include "model/kinds/site/placed.h"
#include "model/object/ready.h"
#include "model/object/strategy.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/engine.h"
#include "reconciler/secrets/ca_rotation.h"
#include "reconciler/secrets/consumers.h"
#include "reconciler/secrets/credentials.h"

#define ROTATE TT_SECRETS_GROUP "/rotate" /* a new value requests a rotation */
enum { POLL_MS = 500, BLOCKED_POLL_MS = 5000, RETAINED_POLL_MS = 30000, WATCH_DELAY_MS = 100 };
enum { SLOW_MS = 60000 };            /* a longer rotation is polled less often */
enum { OVERLAP_MS = 5 * 60 * 1000 }; /* see is_in_overlap */

struct claim_pass {
    struct tt_controller *controller; /* borrowed */
    struct tt_pass *pass;             /* borrowed */
    struct tt_view view, source, secret;
    struct tt_object object;       /* mutable copy */
    struct tt_view newest;         /* the newest lease; item NULL: none */
    struct tt_view current;        /* the lease in status.leaseName; item NULL: none */
    uint64_t revision;             /* pods created before it may use a previous credential */
    const char *awaited;           /* the first consumer that is not healthy yet; NULL: none */
    size_t lease_count;            /* of leases that are not being deleted */
    uint64_t retained_until_ms;    /* the end of the last lease that is kept for sites; 0: none */
    uint64_t overlap_min_revision; /* leases created before it have no overlap left */
    uint64_t overlap_remaining_ms; /* time until the next overlap ends; 0: none */
    bool has_live_pods, has_running_pods; /* that use the Secret; set by note_pod */
    bool outlives_consumer;               /* spec.consumerRef has ended, but pods use the Secret */
    bool is_delivered;                    /* a Placement delivers the Secret to a site */
    bool is_derived;                      /* a Stack references the Secret */
    bool is_revoking;                     /* a previous lease is being deleted */
    bool is_postdated; /* the newest lease was issued while the clock was ahead */
};

static int get(struct claim_pass *rec, const char *group, const char *plural, struct tt_str name,
               struct tt_view *ret_view, struct tt_err *err)
{
    const struct tt_object_ref ref = {tt_str_c(group), tt_str_c(plural), rec->view.ref.ns, name};
    return tt_pass_get(rec->pass, &ref, ret_view, err);
}

static struct tt_str secret_name(const struct claim_pass *rec)
{
    return tt_view_str(&rec->view, "spec.secretName");
}

static int write_status(struct claim_pass *rec, const struct tt_condition *ready,
                        struct tt_err *err)
{
    yyjson_mut_val *generation =
        yyjson_mut_sint(rec->object.doc, tt_view_i64(&rec->view, "metadata.generation", 0));
    return (ready == NULL || tt_pass_set_condition(rec->pass, &rec->view, &rec->object, ready)) &&
                   tt_json_set(rec->object.doc, rec->object.root, "status.observedGeneration",
                               generation)
               ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err)
               : TT_TOO_LARGE(err, "the claim status");
}

static int report_failure(struct claim_pass *rec, const char *reason, struct tt_str message,
                          struct tt_err *err)
{
    const struct tt_condition ready = {"Ready", "False", reason, message};
    return write_status(rec, &ready, err);
}

static bool set_rotated(struct claim_pass *rec, const char *reason, struct tt_str message)
{
    bool is_done = strcmp(reason, "Complete") == 0 || strcmp(reason, "RetainedForSites") == 0;
    const struct tt_condition rotated = {"Rotated", is_done ? "True" : "False", reason, message};
    return tt_object_set_condition(&rec->object, &rotated, rec->pass->now_ms, false);
}

/* Reports a write that admission rejected with `code`, and tries again later. The claim stays Ready
 * if only its next credential is affected. */
static int report_rejection(struct claim_pass *rec, int code, struct tt_err *cause,
                            struct tt_err *err)
{
    if (code == TT_EBUSY || rec->pass->is_pending) {
        return TT_FAIL(err, code, "%s", tt_err_cause(cause));
    }
    tt_pass_requeue_after(rec->pass, BLOCKED_POLL_MS);
    struct tt_str message = tt_str_c(tt_err_cause(cause));
    if (rec->current.item == NULL || rec->secret.item == NULL) {
        return report_failure(rec, "WriteFailed", message, err);
    }
    return set_rotated(rec, "WriteFailed", message) ? write_status(rec, NULL, err)
                                                    : TT_TOO_LARGE(err, "the claim status");
}

/* ---- leases ---- */

static bool is_live_lease(const struct claim_pass *rec, const struct tt_view *lease)
{
    return credential_is_owned(lease, &rec->view) && !tt_view_is_deleting(lease);
}

static int each_lease(struct claim_pass *rec,
                      int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                      struct tt_err *err)
{
    const struct tt_object_ref prefix = {rec->view.ref.group, TT_STR("credentialleases"),
                                         rec->view.ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&prefix, tt_view_uid(&rec->view), each, rec};
    return tt_pass_search(rec->pass, &search, err);
}

static bool is_issued(const struct tt_view *lease)
{
    return credential_time_ms(lease, "status.issueTime") > 0;
}

/* Records when an issued lease ends the overlap of the leases that were created before it. */
static void record_overlap_end(struct claim_pass *rec, const struct tt_view *lease)
{
    uint64_t now_ms = rec->pass->now_ms;
    uint64_t end_ms = credential_time_ms(lease, "status.issueTime") + OVERLAP_MS;
    if (end_ms <= now_ms) {
        rec->overlap_min_revision =
            tt_u64_max(rec->overlap_min_revision, lease->item->create_revision);
    } else if (rec->overlap_remaining_ms == 0 || end_ms - now_ms < rec->overlap_remaining_ms) {
        rec->overlap_remaining_ms = end_ms - now_ms;
    }
}

static int note_lease(void *ctx, const struct tt_view *lease, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    int r = TT_OK;
    if (!is_live_lease(rec, lease)) {
        return TT_OK;
    }
    rec->lease_count++;
    if (is_issued(lease)) {
        record_overlap_end(rec, lease);
    }
    if (tt_str_eq(lease->ref.name, tt_view_str(&rec->view, "status.leaseName"))) {
        r = tt_pass_view(rec->pass, lease->item, &rec->current, err);
    }
    if (r == TT_OK && (rec->newest.item == NULL ||
                       lease->item->create_revision > rec->newest.item->create_revision)) {
        r = tt_pass_view(rec->pass, lease->item, &rec->newest, err);
    }
    return r;
}

static struct tt_str rotation_of(const struct tt_view *view)
{
    yyjson_val *value = yyjson_obj_get(tt_json_get(view->root, "metadata.annotations"), ROTATE);
    return value != NULL ? tt_json_str_of(value) : TT_STR("");
}

static uint64_t rotate_ms(const struct tt_view *lease)
{
    return credential_due_ms(lease, "status.issueTime", "status.maxExpireTime");
}

/* Reports whether a previous lease stays valid for indirect consumers, such as those of a
 * Secret that a Stack derives from the claim's. A scheduled rotation always waits. The overlap
 * starts with the lease's own successor, so later rotations do not extend it. */
static bool is_in_overlap(const struct claim_pass *rec, const struct tt_view *lease)
{
    if (rec->current.item == NULL || tt_view_is_deleting(lease) || !is_issued(lease) ||
        lease->item->create_revision < rec->overlap_min_revision) {
        return false;
    }
    bool is_scheduled = rec->pass->now_ms >= rotate_ms(lease) &&
                        tt_str_eq(rotation_of(lease), rotation_of(&rec->current));
    return is_scheduled || rec->is_derived;
}

static int delete_other_lease(void *ctx, const struct tt_view *lease, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    if (!credential_is_owned(lease, &rec->view) ||
        (rec->current.item != NULL &&
         lease->item->create_revision >= rec->current.item->create_revision)) {
        return TT_OK;
    }
    uint64_t end_ms = credential_time_ms(lease, "status.maxExpireTime");
    if (rec->is_delivered && end_ms > rec->pass->now_ms && !tt_view_is_deleting(lease) &&
        !credential_is_postdated(rec->controller, rec->pass, lease)) {
        rec->retained_until_ms = tt_u64_max(rec->retained_until_ms, end_ms);
        tt_pass_requeue_after(rec->pass, RETAINED_POLL_MS); /* Deliveries are not watched */
        return TT_OK;
    }
    if (is_in_overlap(rec, lease)) {
        rec->awaited =
            rec->is_derived
                ? "previous credentials stay valid for 5 minutes, because a Stack uses the Secret"
                : "previous credentials stay valid for 5 minutes after a scheduled rotation";
        tt_pass_requeue_after(rec->pass, rec->overlap_remaining_ms);
        return TT_OK;
    }
    rec->is_revoking = true;
    return tt_view_is_deleting(lease) ? TT_OK : tt_pass_delete(rec->pass, lease, -1, err);
}

/* Ends the scan if the site has a Delivery of the Secret. A withdrawn Delivery exists until the
 * site confirms the removal. */
static int find_delivery(void *ctx, const struct tt_view *site, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    char name[TT_PLACED_NAME_SIZE];
    struct tt_view delivery;
    TT_AUTO_FREE char *ns = tt_xasprintf(TT_SITE_NAMESPACE "%.*s", TT_STR_ARG(site->ref.name));
    tt_delivery_name(rec->view.ref.ns, "secrets", secret_name(rec), name);
    const struct tt_object_ref ref = {site->ref.group, TT_STR("deliveries"), tt_str_c(ns),
                                      tt_str_c(name)};
    int r = tt_pass_get(rec->pass, &ref, &delivery, err);
    rec->is_delivered = r == TT_OK && delivery.item != NULL;
    return rec->is_delivered ? TT_EBUSY : r;
}

static int note_stack(void *ctx, const struct tt_view *stack, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    (void)err; /* cannot fail */
    rec->is_derived |=
        stack->root == NULL ||
        consumer_references_secret(yyjson_obj_get(stack->root, "spec"), secret_name(rec));
    return TT_OK;
}

/* Deletes the leases that precede rec->current, or all if there is none, except those that a site
 * or Stack may still use. */
static int revoke_other_leases(struct claim_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref sites = {TT_STR("site.tutti.dev"), TT_STR("sites"), TT_STR(""),
                                        TT_STR("")};
    const struct tt_object_ref stacks = {TT_STR("infra.tutti.dev"), TT_STR("stacks"),
                                         rec->view.ref.ns, TT_STR("")};
    bool has_others = rec->lease_count > (rec->current.item != NULL ? 1u : 0u);
    int r = has_others ? tt_pass_each(rec->pass, &sites, find_delivery, rec, err) : TT_OK;
    if (r == TT_OK && has_others) {
        r = tt_pass_each(rec->pass, &stacks, note_stack, rec, err);
    }
    return r == TT_OK || rec->is_delivered ? each_lease(rec, delete_other_lease, err) : r;
}

/* Returns the condition message for the leases that are kept for sites. */
static struct tt_str retention_message(const struct claim_pass *rec)
{
    char until[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(rec->retained_until_ms, until); /* the length is not needed */
    return tt_str_c(tt_arena_printf(
        rec->pass->arena,
        "previous credentials stay valid until %s at the latest, because sites may still use them; "
        "delete their leases to revoke them earlier",
        until));
}

/* Reports whether the claim needs another lease than its newest. Removing the annotation requests
 * nothing. */
static bool needs_lease(const struct claim_pass *rec)
{
    const struct tt_view *lease = &rec->newest;
    struct tt_str rotation = rotation_of(&rec->view);
    return lease->item == NULL || !tt_view_has_same(lease, &rec->view, "spec.sourceName") ||
           !tt_view_has_same(lease, &rec->view, "spec.dnsNames") ||
           (rotation.len > 0 && !tt_str_eq(rotation, rotation_of(lease))) || rec->is_postdated ||
           (is_issued(lease) &&
            (rec->pass->now_ms >= rotate_ms(lease) || ca_rotation_is_due(&rec->source, lease)));
}

static int create_lease(struct claim_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref ref = {rec->view.ref.group, TT_STR("credentialleases"),
                                      rec->view.ref.ns, TT_STR("")};
    struct tt_object lease = {.doc = tt_json_new(rec->pass->arena)};
    struct tt_err cause;
    tt_err_init(&cause);
    lease.root = TT_JSON_BUILD(
        lease.doc,
        "{metadata: {generateName: %, ownerReferences: %},"
        " spec: {sourceName: %, dnsNames: %?, autoRenew: true}}",
        TT_IN(tt_arena_printf(rec->pass->arena, "%.*s-", TT_STR_ARG(rec->view.ref.name))),
        TT_IN(credential_owners(rec->pass, lease.doc, &rec->view)),
        TT_IN(tt_view_str(&rec->view, "spec.sourceName")),
        TT_IN(tt_json_get(rec->view.root, "spec.dnsNames")));
    if (lease.root == NULL ||
        (rotation_of(&rec->view).len > 0 &&
         !consumer_annotate(&lease, "metadata", TT_STR(ROTATE), rotation_of(&rec->view)))) {
        return TT_TOO_LARGE(err, "the lease");
    }
    yyjson_mut_doc_set_root(lease.doc, lease.root);
    int r = tt_pass_create(rec->pass, tt_pass_kind(rec->pass, &ref), ref.ns, lease.doc, &cause);
    if (r != TT_OK) {
        return report_rejection(rec, r, &cause, err);
    }
    if (rec->newest.item != NULL && !is_issued(&rec->newest)) {
        r = tt_pass_delete(rec->pass, &rec->newest, -1, err);
    }
    if (r == TT_OK && !set_rotated(rec, "Issuing", TT_STR("waiting for a new credential"))) {
        return TT_TOO_LARGE(err, "the claim status");
    }
    return r == TT_OK ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err) : r;
}

/* ---- the Secret ---- */

static bool is_terminal(struct tt_str phase)
{
    return tt_str_eq_c(phase, "Succeeded") || tt_str_eq_c(phase, "Failed");
}

static bool is_live_consumer(const struct claim_pass *rec, const struct tt_view *pod)
{
    return !is_terminal(tt_view_str(pod, "status.phase")) &&
           consumer_uses_secret(yyjson_obj_get(pod->root, "spec"), secret_name(rec));
}

static int note_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    (void)err; /* cannot fail */
    if (is_live_consumer(rec, pod)) {
        rec->has_live_pods = true;
        rec->has_running_pods |= tt_str_eq_c(tt_view_str(pod, "status.phase"), "Running");
    }
    return TT_OK;
}

/* Calls `each` for the pods that mention the Secret. */
static int each_pod(struct claim_pass *rec,
                    int (*each)(void *ctx, const struct tt_view *view, struct tt_err *err),
                    struct tt_err *err)
{
    const struct tt_object_ref pods = {TT_STR(""), TT_STR("pods"), rec->view.ref.ns, TT_STR("")};
    const struct tt_pass_search search = {&pods, secret_name(rec), each, rec};
    return tt_pass_search(rec->pass, &search, err);
}

static int write_secret(struct claim_pass *rec, yyjson_val *data, struct tt_err *err)
{
    struct tt_object edited;
    if (rec->secret.item == NULL) {
        return credential_create_secret(rec->pass, &rec->view, secret_name(rec), data, err);
    }
    int r = tt_pass_edit(rec->pass, &rec->secret, &edited, err);
    if (r != TT_OK) {
        return r;
    }
    return tt_json_set(edited.doc, edited.root, "data", yyjson_val_mut_copy(edited.doc, data))
               ? tt_pass_update_admitted(rec->pass, &rec->secret, &edited, err)
               : TT_TOO_LARGE(err, "the Secret");
}

/* Copies `data`, the credential of the newest lease, into the claim's Secret. */
static int publish(struct claim_pass *rec, yyjson_val *data, struct tt_err *err)
{
    struct tt_object *object = &rec->object;
    struct tt_err cause;
    tt_err_init(&cause);
    /* A pod that runs before the first credential exists has that of a deleted claim. */
    bool is_first = tt_view_str(&rec->view, "status.leaseName").len == 0;
    int r = is_first ? each_pod(rec, note_pod, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    r = write_secret(rec, data, &cause);
    if (r != TT_OK) {
        return report_rejection(rec, r, &cause, err);
    }
    if (rec->newest.item == rec->current.item) { /* the Secret was changed or deleted */
        return tt_pass_update_status(rec->pass, &rec->view, object, err);
    }
    bool ok =
        tt_json_set_str(object->doc, object->root, "status.leaseName", rec->newest.ref.name) &&
        tt_json_set_str(object->doc, object->root, "status.rotation", rotation_of(&rec->newest)) &&
        credential_set_time(object, "status.rotateTime", rotate_ms(&rec->newest));
    (void)tt_json_remove_path(object->root, "status.secretRevision"); /* may be absent */
    if (ok && (!is_first || rec->has_running_pods)) {
        tt_pass_event(rec->pass, &rec->view, TT_EVENT_NORMAL, "Rotating",
                      "the Secret holds the credential of lease %.*s; restarting its consumers",
                      TT_STR_ARG(rec->newest.ref.name));
        ok = tt_json_set(object->doc, object->root, "status.restarting",
                         yyjson_mut_true(object->doc));
    }
    return ok ? tt_pass_update_status(rec->pass, &rec->view, object, err)
              : TT_TOO_LARGE(err, "the claim status");
}

/* ---- consumers ---- */

static void await(struct claim_pass *rec, const struct tt_view *consumer, const char *problem)
{
    if (rec->awaited == NULL) {
        const char *text = tt_arena_printf(
            rec->pass->arena, "previous credentials are not revoked yet: %.*s %.*s: %s",
            TT_STR_ARG(tt_view_str(consumer, "kind")), TT_STR_ARG(consumer->ref.name), problem);
        rec->awaited = text != NULL ? text : "a consumer is not ready";
    }
}

static int restart_workload(void *ctx, const struct tt_view *workload, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    char missing[TT_MISSING_SIZE];
    struct tt_object edited;
    if (tt_view_is_deleting(workload) || workload->item->create_revision > rec->revision ||
        !consumer_uses_secret(tt_json_get(workload->root, "spec.template.spec"),
                              secret_name(rec))) {
        return TT_OK;
    }
    /* Each claim has its own annotation, so that concurrent rotations cannot mask each other. */
    const char *key = tt_arena_printf(rec->pass->arena, TT_SECRETS_GROUP "/lease-%.*s",
                                      TT_STR_ARG(tt_str_head(tt_view_uid(&rec->view), 8)));
    yyjson_val *annotations = tt_json_get(workload->root, "spec.template.metadata.annotations");
    if (tt_str_eq(tt_json_str_of(yyjson_obj_get(annotations, key)), rec->current.ref.name)) {
        if (!tt_object_is_ready(workload->ref.group, tt_view_str(workload, "kind"), workload->root,
                                missing)) {
            await(rec, workload, missing);
        }
        return TT_OK;
    }
    await(rec, workload, "restarting");
    int r = tt_pass_edit(rec->pass, workload, &edited, err);
    if (r != TT_OK) {
        return r;
    }
    return key != NULL && consumer_annotate(&edited, "spec.template.metadata", tt_str_c(key),
                                            rec->current.ref.name)
               ? tt_pass_update(rec->pass, workload, &edited, TT_PART_MAIN, err)
               : TT_TOO_LARGE(err, "the workload");
}

static int note_old_pod(void *ctx, const struct tt_view *pod, struct tt_err *err)
{
    struct claim_pass *rec = ctx;
    (void)err; /* cannot fail */
    if (pod->item->create_revision < rec->revision && is_live_consumer(rec, pod)) {
        await(rec, pod, "it may still use one; wait for it to end, or delete it");
    }
    return TT_OK;
}

static int find_old_pods(struct claim_pass *rec, struct tt_err *err)
{
    return rec->awaited == NULL ? each_pod(rec, note_old_pod, err) : TT_OK;
}

static bool set_progress(struct claim_pass *rec)
{
    if (rec->awaited != NULL) {
        return set_rotated(rec, "WaitingForConsumers", tt_str_c(rec->awaited));
    }
    if (rec->is_revoking) {
        return set_rotated(rec, "Revoking", TT_STR("revoking the previous leases"));
    }
    return rec->retained_until_ms > 0
               ? set_rotated(rec, "RetainedForSites", retention_message(rec))
               : set_rotated(rec, "Complete", TT_STR("all consumers use the current credential"));
}

/* Restarts the consumers if necessary, and deletes the previous leases once they are healthy. */
static int complete_rotation(struct claim_pass *rec, struct tt_err *err)
{
    const struct tt_pass_search search = {NULL, secret_name(rec), restart_workload, rec};
    struct tt_object *object = &rec->object;
    int r;
    rec->revision = (uint64_t)tt_view_i64(&rec->view, "status.secretRevision",
                                          (int64_t)rec->secret.item->mod_revision);
    if (yyjson_is_true(tt_json_get(rec->view.root, "status.restarting")) &&
        ((r = consumer_search(rec->pass, rec->view.ref.ns, search, err)) != TT_OK ||
         (r = find_old_pods(rec, err)) != TT_OK)) {
        return r;
    }
    if (rec->awaited != NULL) {
        bool is_slow =
            rec->pass->now_ms > credential_time_ms(&rec->current, "status.issueTime") + SLOW_MS;
        tt_pass_requeue_after(rec->pass, is_slow ? BLOCKED_POLL_MS : POLL_MS);
    } else {
        (void)tt_json_remove_path(object->root, "status.restarting"); /* may be absent */
        if ((r = revoke_other_leases(rec, err)) != TT_OK) {
            return r;
        }
    }
    return tt_json_set(object->doc, object->root, "status.secretRevision",
                       yyjson_mut_uint(object->doc, rec->revision)) &&
                   set_progress(rec)
               ? TT_OK
               : TT_TOO_LARGE(err, "the claim status");
}

/* Reports whether the workload in spec.consumerRef is missing or has finished, and no pod needs
 * the issued credential. */
static int find_consumer_end(struct claim_pass *rec, bool *ret_has_ended, struct tt_err *err)
{
    struct tt_str kind = tt_view_str(&rec->view, "spec.consumerRef.kind");
    const char *plural = tt_str_eq_c(kind, "Job")           ? "jobs"
                         : tt_str_eq_c(kind, "StatefulSet") ? "statefulsets"
                         : tt_str_eq_c(kind, "DaemonSet")   ? "daemonsets"
                                                            : "deployments";
    struct tt_view consumer;
    *ret_has_ended = false;
    if (kind.len == 0) {
        return TT_OK;
    }
    int r = get(rec, tt_str_eq_c(kind, "Job") ? "batch" : "apps", plural,
                tt_view_str(&rec->view, "spec.consumerRef.name"), &consumer, err);
    *ret_has_ended =
        r == TT_OK && (consumer.item == NULL || tt_condition_is_true(consumer.root, "Complete") ||
                       tt_condition_is_true(consumer.root, "Failed"));
    if (*ret_has_ended && tt_view_str(&rec->view, "status.leaseName").len > 0) {
        r = each_pod(rec, note_pod, err);
        rec->outlives_consumer = rec->has_live_pods;
        *ret_has_ended = !rec->has_live_pods;
    }
    return r;
}

/* Deletes the leases and the Secret after the consumer has ended and its pods have stopped. The
 * claim is Ready, so that a Stack can go on to create the consumer. */
static int release(struct claim_pass *rec, struct tt_err *err)
{
    struct tt_condition ready = {
        "Ready", "True", "NoConsumer",
        TT_STR("no credential is needed, because the consumer does not exist or has finished")};
    rec->current.item = NULL;
    int r = revoke_other_leases(rec, err);
    if (rec->retained_until_ms > 0) {
        ready.message = retention_message(rec);
    }
    if (r == TT_OK && credential_is_owned(&rec->secret, &rec->view)) {
        r = tt_pass_delete(rec->pass, &rec->secret, -1, err);
    }
    if (r == TT_OK && tt_view_str(&rec->view, "status.leaseName").len > 0) {
        (void)tt_json_remove_path(rec->object.root, "status"); /* exists */
    }
    return r == TT_OK ? write_status(rec, &ready, err) : r;
}

/* ---- the claim ---- */

static struct tt_str problem_of(const struct tt_view *lease)
{
    yyjson_val *ready = tt_view_condition(lease, "Ready");
    return ready != NULL ? tt_json_get_str(ready, "message")
                         : TT_STR("waiting for a new credential");
}

/* Sets Ready, which describes the credential in the Secret. */
static int report_current(struct claim_pass *rec, struct tt_err *err)
{
    const struct tt_condition ready = {"Ready", "True", "Issued",
                                       rec->outlives_consumer
                                           ? TT_STR("pods still use the credential, although the "
                                                    "workload in spec.consumerRef has ended")
                                           : TT_STR("the Secret holds a valid credential")};
    if (rec->current.item == NULL) {
        return tt_view_condition(&rec->newest, "Ready") != NULL ||
                       tt_view_condition_true(&rec->view, "Ready", NULL)
                   ? report_failure(rec, "NotIssued", problem_of(&rec->newest), err)
                   : tt_pass_update_status(rec->pass, &rec->view, &rec->object, err);
    }
    return tt_view_condition_true(&rec->current, "Ready", NULL)
               ? write_status(rec, &ready, err)
               : report_failure(rec, "RenewalFailed", problem_of(&rec->current), err);
}

/* Reports that the newest lease is not issued yet. That does not delay the revocation of the leases
 * that a completed restart has replaced. */
static int await_issue(struct claim_pass *rec, struct tt_err *err)
{
    bool has_replaced = rec->current.item != NULL && rec->lease_count > 2 &&
                        !yyjson_is_true(tt_json_get(rec->view.root, "status.restarting"));
    int r = has_replaced ? revoke_other_leases(rec, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    return set_rotated(rec, "Issuing", problem_of(&rec->newest))
               ? report_current(rec, err)
               : TT_TOO_LARGE(err, "the claim status");
}

static int sync_claim(struct claim_pass *rec, struct tt_err *err)
{
    struct tt_view issued;
    if (needs_lease(rec)) {
        return create_lease(rec, err);
    }
    if (!is_issued(&rec->newest)) {
        return await_issue(rec, err);
    }
    int r = get(rec, "", "secrets", rec->newest.ref.name, &issued, err);
    if (r != TT_OK) {
        return r;
    }
    if (issued.item != NULL && issued.root == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE, "the lease's Secret cannot be decrypted");
    }
    if (!credential_is_owned(&issued, &rec->newest)) { /* the credential is lost */
        return create_lease(rec, err);
    }
    tt_pass_requeue_after(rec->pass, rotate_ms(&rec->newest) - rec->pass->now_ms);
    yyjson_val *data = yyjson_obj_get(issued.root, "data");
    if (rec->newest.item != rec->current.item || rec->secret.item == NULL ||
        !tt_json_iequal(data, yyjson_obj_get(rec->secret.root, "data"))) {
        return publish(rec, data, err);
    }
    r = complete_rotation(rec, err);
    return r == TT_OK ? report_current(rec, err) : r;
}

static int reconcile_claim(struct tt_controller *self, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    struct claim_pass rec = {.controller = self, .pass = pass, .view = *view};
    struct tt_str message;
    bool has_ended;
    int r;
    if ((r = tt_pass_edit(pass, view, &rec.object, err)) != TT_OK ||
        (r = credential_get_source(pass, view, &rec.source, err)) != TT_OK ||
        (r = get(&rec, "", "secrets", secret_name(&rec), &rec.secret, err)) != TT_OK ||
        (r = each_lease(&rec, note_lease, err)) != TT_OK ||
        (r = find_consumer_end(&rec, &has_ended, err)) != TT_OK) {
        return r;
    }
    const char *refusal = credential_check_request(pass, &rec.source, view, &message);
    if (has_ended && (refusal == NULL || rec.newest.item != NULL)) {
        return release(&rec, err);
    }
    if (refusal != NULL) {
        return report_failure(&rec, refusal, message, err);
    }
    if (rec.secret.item != NULL && !credential_is_owned(&rec.secret, view)) {
        tt_pass_requeue_after(pass, BLOCKED_POLL_MS);
        return report_failure(&rec, "SecretExists",
                              TT_STR("the Secret exists and does not belong to this claim; delete "
                                     "it or choose another spec.secretName"),
                              err);
    }
    rec.is_postdated = credential_is_postdated(self, pass, &rec.newest);
    return sync_claim(&rec, err);
}

static bool is_created_or_deleted(const struct tt_change *change, const struct tt_object_ref *ref,
                                  struct tt_observer *observer)
{
    (void)ref, (void)observer; /* the change is sufficient */
    return change->item == NULL || change->prev == NULL;
}

/* Reports whether a pod that may use a Secret has ended or was deleted. */
static bool has_pod_ended(const struct tt_change *change, const struct tt_object_ref *ref,
                          struct tt_observer *observer)
{
    (void)ref; /* the change is sufficient */
    return (change->item == NULL ||
            is_terminal(
                tt_observe_text(observer, change->item, TT_STR("status"), TT_STR("phase")))) &&
           tt_observe_contains(observer, change->prev, "\"secret");
}

#define CONSUMERS(group, plural, filter)                                                           \
    {                                                                                              \
        (group), (plural), TT_ENQUEUE_ALL_IN_NAMESPACE, .delay_ms = WATCH_DELAY_MS,                \
                                                        .predicate = (filter)                      \
    }
static const struct tt_controller declaration = {
    .name = "credentialclaim",
    .is_pausable = true,
    .component = "credential-controller",
    .resource = {.group = TT_SECRETS_GROUP,
                 .plural = "credentialclaims",
                 .kind = "CredentialClaim"},
    .owns = {{TT_SECRETS_GROUP, .plural = "credentialleases"}, {.plural = "secrets"}},
    .watches = {{TT_SECRETS_GROUP, "credentialsources", .enqueue = TT_ENQUEUE_ALL},
                CONSUMERS("apps", "deployments", is_created_or_deleted),
                CONSUMERS("apps", "statefulsets", is_created_or_deleted),
                CONSUMERS("apps", "daemonsets", is_created_or_deleted),
                CONSUMERS("batch", "jobs", NULL),
                {NULL, "pods", TT_ENQUEUE_ALL_IN_NAMESPACE, .delay_ms = POLL_MS,
                 .predicate = has_pod_ended}},
    .reconcile_object = reconcile_claim,
};

struct tt_controller *tt_credential_claim_controller_new(void)
{
    return credential_controller_new(&declaration);
}
