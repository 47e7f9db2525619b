/* The CredentialSource controller checks a source after each change of its spec or CA, and again
 * with backoff until the check succeeds. Its finalizer keeps a deleted source until all of its
 * leases are revoked, because revocation needs the source. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/engine.h"
#include "reconciler/secrets/ca_rotation.h"
#include "reconciler/secrets/credentials.h"

#define FINALIZER TT_SECRETS_GROUP "/leases"
enum { DELETING_POLL_MS = 500, WATCH_DELAY_MS = 100, CA_POLL_MS = 60000 };

struct lease_count {
    struct tt_str source;
    size_t count;
};

static int count_lease(void *ctx, const struct tt_view *lease, struct tt_err *err)
{
    struct lease_count *leases = ctx;
    (void)err; /* cannot fail */
    leases->count += tt_str_eq(tt_view_str(lease, "spec.sourceName"), leases->source) &&
                     tt_view_has_finalizer(lease, TT_LEASE_FINALIZER);
    return TT_OK;
}

static int report(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                  const struct tt_condition *ready, struct tt_err *err)
{
    yyjson_mut_val *generation =
        yyjson_mut_sint(object->doc, tt_view_i64(view, "metadata.generation", 0));
    return tt_pass_set_condition(pass, view, object, ready) &&
                   tt_json_set(object->doc, object->root, "status.observedGeneration", generation)
               ? tt_pass_update_status(pass, view, object, err)
               : TT_TOO_LARGE(err, "the source status");
}

static int finalize(struct tt_pass *pass, const struct tt_view *view, struct tt_object *object,
                    struct tt_err *err)
{
    const struct tt_object_ref prefix = {.group = TT_STR(TT_SECRETS_GROUP),
                                         .resource = TT_STR("credentialleases")};
    struct lease_count leases = {.source = view->ref.name};
    const struct tt_pass_search search = {&prefix, view->ref.name, count_lease, &leases};
    int r = tt_pass_search(pass, &search, err);
    if (r != TT_OK) {
        return r;
    }
    if (leases.count > 0) {
        const struct tt_condition ready = {
            "Ready", "False", "Revoking", TT_STR("waiting until its CredentialLeases are revoked")};
        tt_pass_requeue_after(pass, DELETING_POLL_MS);
        return report(pass, view, object, &ready, err);
    }
    r = tt_pass_remove_finalizer(pass, view, object, FINALIZER, err);
    return r == TT_OK ? tt_effect_remove(pass, view, CREDENTIAL_EFFECT, err) : r;
}

/* Records a warning if the database's address has changed since the check `row`. */
static void report_address(struct tt_pass *pass, const struct tt_view *view,
                           const struct tt_effect_row *row)
{
    struct tt_str previous = credential_address(pass, yyjson_obj_get(row->request, "source"));
    if (previous.len > 0 &&
        !tt_str_eq(previous, credential_address(pass, yyjson_obj_get(view->root, "spec")))) {
        tt_pass_event(pass, view, TT_EVENT_WARNING, "AddressChanged",
                      "users are no longer renewed or revoked at %.*s; rotate the claims, and end "
                      "their sessions there if that server is still running",
                      TT_STR_ARG(previous));
    }
}

/* Reads the revision of a pki source's Secret. Yields 0 if it is missing, and for other sources. */
static int get_ca_revision(struct tt_pass *pass, const struct tt_view *view, int64_t *ret_revision,
                           struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"),
                                      tt_view_str(view, "spec.secretRef.namespace"),
                                      tt_view_str(view, "spec.secretRef.name")};
    struct tt_view secret = {.item = NULL};
    int r = TT_OK;
    if (tt_json_get(view->root, "spec.pki") != NULL) {
        tt_pass_requeue_after(pass, CA_POLL_MS); /* a Quarantine can hide the Secret's changes */
        r = tt_pass_get(pass, &ref, &secret, err);
    }
    *ret_revision = secret.item != NULL ? (int64_t)secret.item->mod_revision : 0;
    return r;
}

/* Returns the condition of a source that has passed its check. A privileged role leaves the source
 * ready, because its applications would otherwise lose their database. */
static struct tt_condition describe_check(yyjson_val *result)
{
    if (yyjson_is_true(yyjson_obj_get(result, "privileged"))) {
        return (struct tt_condition){
            "Ready", "True", "PrivilegedRole",
            TT_STR("users can keep their access after a revocation, because spec.postgres.role or "
                   "a role granted to it has LOGIN, CREATEROLE, SUPERUSER or access to the "
                   "server's files or programs; remove that, and change the spec to repeat the "
                   "check")};
    }
    return (struct tt_condition){"Ready", "True", "Checked", TT_STR("the source passed its check")};
}

static int reconcile_source(struct tt_controller *self, struct tt_pass *pass,
                            const struct tt_view *view, struct tt_err *err)
{
    struct tt_object object;
    struct tt_effect_row row;
    int r;
    (void)self; /* the controller has no state */
    if ((r = tt_pass_edit(pass, view, &object, err)) != TT_OK ||
        (r = tt_effect_get(pass, view, CREDENTIAL_EFFECT, &row, err)) != TT_OK) {
        return r;
    }
    if (tt_view_is_deleting(view)) {
        return finalize(pass, view, &object, err);
    }
    int64_t revision;
    if (row.state == TT_EFFECT_OPEN || (r = get_ca_revision(pass, view, &revision, err)) != TT_OK) {
        return r;
    }
    bool is_current = revision == tt_json_get_i64(row.request, "input.secretRevision", 0);
    uint64_t retry_ms = credential_retry_ms(pass, &row, view);
    if (is_current && retry_ms > 0) {
        const struct tt_condition ready = {"Ready", "False", "CheckFailed", row.message};
        tt_pass_requeue_after(pass, retry_ms);
        return report(pass, view, &object, &ready, err);
    }
    if (is_current && row.state == TT_EFFECT_DONE && row.code == TT_OK &&
        tt_json_iequal(yyjson_obj_get(row.request, "source"), yyjson_obj_get(view->root, "spec"))) {
        struct tt_condition ready = describe_check(row.result);
        r = ca_rotation_accept(pass, view, &object, yyjson_obj_get(row.result, "ca"), &ready, err);
        return r == TT_OK ? report(pass, view, &object, &ready, err) : r;
    }
    report_address(pass, view, &row);
    const struct credential_call call = {
        view, view, "check source", object.doc,
        TT_JSON_BUILD(object.doc, "{secretRevision: %?}", TT_IN(revision))};
    return credential_begin(pass, &call, err);
}

static bool has_tls_key(const struct tt_change *change, const struct tt_object_ref *ref,
                        struct tt_observer *observer)
{
    (void)ref; /* the change is sufficient */
    return tt_observe_contains(observer, change->item, "tls.key") ||
           tt_observe_contains(observer, change->prev, "tls.key");
}

static const struct tt_controller declaration = {
    .name = "credentialsource",
    .is_pausable = true,
    .component = "credential-controller",
    .resource = {.group = TT_SECRETS_GROUP,
                 .plural = "credentialsources",
                 .is_cluster_scoped = true},
    .watches = {{NULL, "secrets", TT_ENQUEUE_ALL, .delay_ms = WATCH_DELAY_MS,
                 .predicate = has_tls_key}},
    .reconcile_object = reconcile_source,
    .finalizer = FINALIZER,
};

struct tt_controller *tt_credential_source_controller_new(void)
{
    return tt_controller_new(&declaration);
}
