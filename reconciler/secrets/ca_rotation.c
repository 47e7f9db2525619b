/* Holds a CA bundle that conflicts with the certificate of a claim, until an administrator confirms
 * it or a claim's certificate is about to expire. */
#include "reconciler/secrets/ca_rotation.h"

#include "base/intmath.h"
#include "model/object/condition.h"
#include "reconciler/engine/engine.h"
#include "reconciler/engine/pass_capacity.h"
#include "reconciler/secrets/credentials.h"

#define ACCEPT_CA TT_SECRETS_GROUP "/accept-ca"
enum { HELD_POLL_MS = 10000 };

struct claim_scan {
    struct tt_pass *pass;
    struct tt_str source_name;
    yyjson_val *ca;
    size_t conflict_count;
    uint64_t deadline_ms; /* when the first certificate has a tenth of its lifetime left */
    uint64_t start_ms;    /* when the source stopped issuing */
};

static bool trusts(yyjson_val *verifier, yyjson_val *signer)
{
    size_t i, n, j, m;
    yyjson_val *issuer, *trusted;
    yyjson_arr_foreach(yyjson_obj_get(signer, "chain"), i, n, issuer)
    {
        yyjson_arr_foreach(yyjson_obj_get(verifier, "trusted"), j, m, trusted)
        {
            if (tt_str_eq(tt_json_str_of(issuer), tt_json_str_of(trusted))) {
                return true;
            }
        }
    }
    return false;
}

/* Reports whether `ca` is the bundle in the status of a source or lease. */
static bool has_ca(const struct tt_view *view, yyjson_val *ca)
{
    return tt_str_eq(tt_view_str(view, "status.ca.fingerprint"),
                     tt_json_get_str(ca, "fingerprint"));
}

static bool conflicts(const struct tt_view *lease, yyjson_val *ca)
{
    yyjson_val *issued = tt_json_get(lease->root, "status.ca");
    return issued != NULL && !(trusts(issued, ca) && trusts(ca, issued));
}

static bool is_confirmed(const struct tt_view *source, yyjson_val *ca)
{
    yyjson_val *annotations = tt_json_get(source->root, "metadata.annotations");
    return tt_str_eq(tt_json_str_of(yyjson_obj_get(annotations, ACCEPT_CA)),
                     tt_json_get_str(ca, "fingerprint"));
}

static int note_claim(void *ctx, const struct tt_view *claim, struct tt_err *err)
{
    struct claim_scan *scan = ctx;
    const struct tt_object_ref ref = {claim->ref.group, TT_STR("credentialleases"), claim->ref.ns,
                                      tt_view_str(claim, "status.leaseName")};
    struct tt_view lease;
    if (ref.name.len == 0 || !tt_object_name_is_possible(ref.name)) {
        return TT_OK;
    }
    int r = tt_pass_peek_object(scan->pass, &ref, &lease, err); /* invalidates `claim` */
    if (r != TT_OK || !tt_str_eq(tt_view_str(&lease, "spec.sourceName"), scan->source_name)) {
        return r;
    }
    uint64_t issue_ms = credential_time_ms(&lease, "status.issueTime");
    uint64_t expire_ms = credential_time_ms(&lease, "status.expireTime");
    /* A tenant must not end the hold of a shared source with a short or an old lease. A claim
     * requests no ttl, never edits its lease, and rotates after two thirds of the lifetime. */
    bool is_regular = tt_json_get(lease.root, "spec.ttl") == NULL &&
                      tt_view_i64(&lease, "metadata.generation", 1) == 1 &&
                      scan->start_ms < (issue_ms + 3 * expire_ms) / 4;
    if (is_regular && expire_ms > scan->pass->now_ms) {
        scan->conflict_count += conflicts(&lease, scan->ca);
        scan->deadline_ms = tt_u64_min(scan->deadline_ms, (issue_ms + 9 * expire_ms) / 10);
    }
    return TT_OK;
}

static struct tt_condition hold(const struct claim_scan *scan)
{
    char until[TT_TIME_TEXT_SIZE];
    (void)tt_time_format(scan->deadline_ms, until); /* the length is not needed */
    tt_pass_requeue_after(scan->pass,
                          tt_u64_min(HELD_POLL_MS, scan->deadline_ms - scan->pass->now_ms));
    const char *message = tt_arena_printf(
        scan->pass->arena,
        "the new CA would break TLS with %zu claim(s), which still trust the previous CA; no "
        "certificates are issued until %s; restore the Secret and rotate the CA in steps, or "
        "rotate all claims now with the annotation " ACCEPT_CA "=%.*s",
        scan->conflict_count, until, TT_STR_ARG(tt_json_get_str(scan->ca, "fingerprint")));
    return (struct tt_condition){"Ready", "False", "CAChangeHeld", tt_str_c(message)};
}

/* Returns the time since which the source has not been ready, or the current time. */
static uint64_t unready_since_ms(const struct tt_pass *pass, const struct tt_view *source)
{
    yyjson_val *ready = tt_condition_with_status(source->root, "Ready", "False");
    uint64_t since_ms;
    return tt_time_parse(tt_json_get_str(ready, "lastTransitionTime"), &since_ms) ? since_ms
                                                                                  : pass->now_ms;
}

int ca_rotation_accept(struct tt_pass *pass, const struct tt_view *source, struct tt_object *object,
                       yyjson_val *ca, struct tt_condition *ready, struct tt_err *err)
{
    const struct tt_object_ref claims = {.group = source->ref.group,
                                         .resource = TT_STR("credentialclaims")};
    struct claim_scan scan = {pass, source->ref.name, ca,
                              0,    UINT64_MAX,       unready_since_ms(pass, source)};
    const struct tt_pass_search search = {&claims, source->ref.name, note_claim, &scan};
    if (ca == NULL || has_ca(source, ca)) {
        return TT_OK;
    }
    int r = tt_pass_search(pass, &search, err);
    if (r != TT_OK) {
        return r;
    }
    if (scan.conflict_count > 0 && pass->now_ms < scan.deadline_ms && !is_confirmed(source, ca)) {
        *ready = hold(&scan);
        return TT_OK;
    }
    if (scan.conflict_count > 0) {
        tt_pass_event(pass, source, TT_EVENT_WARNING, "CAReplaced",
                      "rotating %zu claim(s); TLS between old and new pods fails meanwhile",
                      scan.conflict_count);
    }
    return tt_json_set(object->doc, object->root, "status.ca", yyjson_val_mut_copy(object->doc, ca))
               ? TT_OK
               : TT_TOO_LARGE(err, "the source status");
}

bool ca_rotation_is_due(const struct tt_view *source, const struct tt_view *lease)
{
    yyjson_val *ca = tt_json_get(source->root, "status.ca");
    return tt_json_get(source->root, "spec.pki") != NULL &&
           tt_json_get_str(ca, "fingerprint").len > 0 && !has_ca(lease, ca) &&
           (conflicts(lease, ca) || is_confirmed(source, ca));
}
