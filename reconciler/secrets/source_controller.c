/* The CredentialSource controller checks a source after each change of its spec, and again with
 * backoff until the check succeeds. Its finalizer keeps a deleted source until all of its leases
 * are revoked, because revocation needs the source. */
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/secrets/credentials.h"

#define FINALIZER TT_SECRETS_GROUP "/leases"
enum { DELETING_POLL_MS = 500 };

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
    if (row.state == TT_EFFECT_OPEN) {
        return TT_OK;
    }
    uint64_t retry_ms = credential_retry_ms(pass, &row, view);
    if (retry_ms > 0) {
        const struct tt_condition ready = {"Ready", "False", "CheckFailed", row.message};
        tt_pass_requeue_after(pass, retry_ms);
        return report(pass, view, &object, &ready, err);
    }
    if (row.state == TT_EFFECT_DONE && row.code == TT_OK &&
        tt_json_iequal(yyjson_obj_get(row.request, "source"), yyjson_obj_get(view->root, "spec"))) {
        const struct tt_condition ready = {"Ready", "True", "Checked",
                                           TT_STR("the source passed its check")};
        return report(pass, view, &object, &ready, err);
    }
    const struct credential_call call = {view, view, "check source", object.doc,
                                         yyjson_mut_obj(object.doc)};
    return credential_begin(pass, &call, err);
}

static const struct tt_controller declaration = {
    .name = "credentialsource",
    .is_pausable = true,
    .component = "credential-controller",
    .resource = {.group = TT_SECRETS_GROUP,
                 .plural = "credentialsources",
                 .is_cluster_scoped = true},
    .reconcile_object = reconcile_source,
    .finalizer = FINALIZER,
};

struct tt_controller *tt_credential_source_controller_new(void)
{
    return tt_controller_new(&declaration);
}
