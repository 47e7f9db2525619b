/* The CredentialLease controller issues, renews and revokes one credential.
 *
 *   issue ──▶ write the Secret ──▶ activate ──▶ renew ... ──▶ delete the lease ──▶ revoke
 *
 * Only database users are activated, renewed and revoked. For them, `issue` merely generates the
 * password. The user's name and password are thus committed before the user exists, every later
 * step can be repeated, and the finalizer keeps the lease until the user is revoked (ADR 0402).
 * After a restore, `verify` reads the expiry time from the database (ADR 0636).
 * A failed step appears in the Ready condition and is retried with backoff. */
#include "base/intmath.h"
#include "lib/json/build.h"
#include "reconciler/engine/condition.h"
#include "reconciler/engine/time/downtime.h"
#include "reconciler/secrets/credentials.h"

#define ISSUE    "issue credential"
#define ACTIVATE "activate credential"
#define RENEW    "renew credential"
#define VERIFY   "verify credential"
#define REVOKE   "revoke credential"
enum { BLOCKED_POLL_MS = 5000, NAMESPACE_PART_MAX = 20 };

struct lease_pass {
    struct tt_pass *pass; /* borrowed */
    struct tt_view view, source;
    struct tt_object object; /* mutable copy */
    struct tt_effect_row row;
    bool is_database;
    bool is_issued;
    bool is_postdated; /* it was issued while the clock was ahead */
};

static bool last_was(const struct lease_pass *rec, const char *action)
{
    return rec->row.state == TT_EFFECT_DONE &&
           tt_str_eq_c(tt_json_get_str(rec->row.request, "do"), action);
}

static int report(struct lease_pass *rec, const char *reason, struct tt_str message,
                  struct tt_err *err)
{
    const struct tt_condition ready = {"Ready", strcmp(reason, "Issued") == 0 ? "True" : "False",
                                       reason, message};
    return tt_pass_set_condition(rec->pass, &rec->view, &rec->object, &ready)
               ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err)
               : TT_TOO_LARGE(err, "the lease status");
}

static int end_lease(struct lease_pass *rec, const char *why, struct tt_err *err)
{
    tt_pass_event(rec->pass, &rec->view, TT_EVENT_NORMAL, "Ending", "%s", why);
    return tt_pass_delete(rec->pass, &rec->view, -1, err);
}

/* Returns the name of the database user or AWS session, which is unique to this lease. */
static struct tt_str username_of(const struct lease_pass *rec)
{
    struct tt_str ns = tt_str_head(rec->view.ref.ns, NAMESPACE_PART_MAX);
    char *name = tt_arena_printf(rec->pass->arena, "tutti_%.*s_%.*s", TT_STR_ARG(ns),
                                 TT_STR_ARG(tt_view_uid(&rec->view)));
    for (char *c = name; c != NULL && *c != '\0'; c++) {
        *c = (char)(*c == '-' ? '_' : *c);
    }
    return tt_str_c(name);
}

static int64_t max_ttl_s(const struct lease_pass *rec)
{
    return tt_credential_seconds(
        tt_view_str(&rec->source, rec->is_database ? "spec.maxTtl" : "spec.ttl"));
}

/* Returns the address at which the user was created, if the source now has another one and the
 * password has not expired. A revocation then fails unless it finds the user (ADR 0731). */
static struct tt_str previous_address(const struct lease_pass *rec)
{
    struct tt_str address = tt_view_str(&rec->view, "status.address");
    struct tt_str current = credential_address(rec->pass, yyjson_obj_get(rec->source.root, "spec"));
    bool is_valid = rec->pass->now_ms < credential_time_ms(&rec->view, "status.expireTime");
    return is_valid && !tt_str_eq(address, current) ? address : TT_STR("");
}

/* Returns the encrypted password from the issue's result, or from the activation that failed. */
static yyjson_val *sealed_password(const struct lease_pass *rec)
{
    return last_was(rec, ISSUE) ? yyjson_obj_get(rec->row.result, "sealedPassword")
                                : tt_json_get(rec->row.request, "input.sealedPassword");
}

/* Begins `action`, or reports its last failure until the backoff has passed. */
static int run(struct lease_pass *rec, const char *action, const char *failure, struct tt_err *err)
{
    uint64_t retry_ms = credential_retry_ms(rec->pass, &rec->row, &rec->source);
    struct tt_str ca = tt_view_str(&rec->source, "status.ca.fingerprint");
    if (retry_ms > 0 && last_was(rec, action) &&
        tt_str_eq(ca, tt_json_get_str(rec->row.request, "input.acceptedCa"))) {
        tt_pass_requeue_after(rec->pass, retry_ms);
        return report(rec, failure, rec->row.message, err);
    }
    int64_t ttl_s = tt_credential_seconds(tt_view_str(&rec->view, "spec.ttl"));
    ttl_s = ttl_s > 0 ? ttl_s : tt_credential_seconds(tt_view_str(&rec->source, "spec.ttl"));
    if (tt_json_get(rec->source.root, "spec.awsSts") != NULL && ttl_s < TT_STS_TTL_S_MIN) {
        ttl_s = TT_STS_TTL_S_MIN;
    }
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("namespaces"), TT_STR(""),
                                      rec->view.ref.ns};
    struct tt_view ns = {.item = NULL};
    int r = rec->is_database ? tt_pass_get(rec->pass, &ref, &ns, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    const struct credential_call call = {
        &rec->view, &rec->source, action, rec->object.doc,
        TT_JSON_BUILD(
            rec->object.doc,
            "{namespace: %, name: %, generation: %, username: %, ttlSeconds: %,"
            " maxExpireMs: %?, dnsNames: %?, previousAddress: %?, acceptedCa: %?,"
            " namespaceUid: %?, sealedPassword: %?}",
            TT_IN(rec->view.ref.ns), TT_IN(rec->view.ref.name),
            TT_IN(tt_view_i64(&rec->view, "metadata.generation", 0)), TT_IN(username_of(rec)),
            TT_IN(ttl_s < max_ttl_s(rec) ? ttl_s : max_ttl_s(rec)),
            TT_IN((int64_t)credential_time_ms(&rec->view, "status.maxExpireTime")),
            TT_IN(tt_json_get(rec->view.root, "spec.dnsNames")), TT_IN(previous_address(rec)),
            TT_IN(ca), TT_IN(tt_view_str(&ns, "metadata.uid")),
            TT_IN(strcmp(action, ACTIVATE) == 0 ? sealed_password(rec) : NULL))};
    r = credential_begin(rec->pass, &call, err);
    if (r == TT_OK) {
        r = tt_pass_rely(rec->pass, &rec->source, err);
    }
    return r == TT_OK ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err) : r;
}

/* ---- results ---- */

/* Records which system issued the credential. */
static bool record_issuer(struct lease_pass *rec)
{
    struct tt_object *object = &rec->object;
    yyjson_val *spec = yyjson_obj_get(rec->row.request, "source");
    yyjson_val *ca = yyjson_obj_get(rec->row.result, "ca");
    if (ca != NULL) {
        return tt_json_set(object->doc, object->root, "status.ca",
                           yyjson_val_mut_copy(object->doc, ca));
    }
    return !rec->is_database || tt_view_str(&rec->view, "status.address").len > 0 ||
           tt_json_set_str(object->doc, object->root, "status.address",
                           credential_address(rec->pass, spec));
}

/* Records the lifetime that the finished effect gave to the credential. */
static int record_lifetime(struct lease_pass *rec, struct tt_err *err)
{
    struct tt_object *object = &rec->object;
    uint64_t start_ms = (uint64_t)tt_json_get_i64(rec->row.result, "startMs", 0);
    uint64_t expire_ms = (uint64_t)tt_json_get_i64(rec->row.result, "expireMs", 0);
    uint64_t max_ms = rec->is_database ? start_ms + (uint64_t)max_ttl_s(rec) * 1000 : 0;
    /* A verification leaves a requested renewal pending. */
    int64_t generation = last_was(rec, VERIFY)
                             ? tt_view_i64(&rec->view, "status.observedGeneration", 0)
                             : tt_json_get_i64(rec->row.request, "input.generation", 0);
    bool ok = credential_set_time(object, "status.renewTime", start_ms) &&
              credential_set_time(object, "status.expireTime", expire_ms) &&
              tt_json_set(object->doc, object->root, "status.observedGeneration",
                          yyjson_mut_sint(object->doc, generation));
    if (ok && !rec->is_issued) {
        ok = credential_set_time(object, "status.issueTime", start_ms) &&
             credential_set_time(object, "status.maxExpireTime", tt_u64_max(max_ms, expire_ms));
    }
    if (!ok || !record_issuer(rec)) {
        return TT_TOO_LARGE(err, "the lease status");
    }
    int r = tt_effect_remove(rec->pass, &rec->view, CREDENTIAL_EFFECT, err);
    return r == TT_OK ? report(rec, "Issued", TT_STR("the credential is valid"), err) : r;
}

/* Returns the Secret data that the effector encrypted, or NULL. */
static yyjson_val *decrypt_data(const struct lease_pass *rec)
{
    struct tt_str base64 = tt_json_get_str(rec->row.result, "data"), text;
    yyjson_doc *doc = NULL;
    char *bytes = tt_arena_alloc(rec->pass->arena, base64.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(base64, bytes, base64.len) : -1;
    const struct tt_item item = {
        .key = rec->row.item->key,
        .value = {.codec = TT_CODEC_SEALED, .bytes = tt_str(bytes, (size_t)size)}};
    return size > 0 && tt_item_json(rec->pass->seal, &item, rec->pass->arena, &text) &&
                   tt_json_read(rec->pass->arena, text, &doc, NULL) == TT_OK
               ? yyjson_doc_get_root(doc)
               : NULL;
}

static int store_credential(struct lease_pass *rec, struct tt_err *err)
{
    struct tt_err cause;
    tt_err_init(&cause);
    yyjson_val *data = decrypt_data(rec);
    if (data == NULL) {
        return end_lease(rec, "the issued credential cannot be decrypted", err);
    }
    int r = credential_create_secret(rec->pass, &rec->view, rec->view.ref.name, data, &cause);
    if (r == TT_EBUSY || rec->pass->is_pending) {
        return TT_FAIL(err, TT_EBUSY, "%s", tt_err_cause(&cause));
    }
    if (r != TT_OK) {
        tt_pass_requeue_after(rec->pass, BLOCKED_POLL_MS);
        return report(rec, "SecretFailed", tt_str_c(tt_err_cause(&cause)), err);
    }
    if (tt_json_get(rec->source.root, "spec.pki") == NULL &&
        !tt_json_set_str(rec->object.doc, rec->object.root, "status.username", username_of(rec))) {
        return TT_TOO_LARGE(err, "the lease status");
    }
    return rec->is_database ? run(rec, ACTIVATE, "IssueFailed", err) : record_lifetime(rec, err);
}

/* ---- steps ---- */

struct queue_position {
    const struct tt_view *lease;
    int64_t room; /* the limit, minus the older leases seen so far */
};

static int count_older(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct queue_position *position = ctx;
    (void)err; /* cannot fail */
    position->room -= other->item->create_revision < position->lease->item->create_revision &&
                      tt_view_has_same(other, position->lease, "spec.sourceName");
    return position->room > 0 ? TT_OK : TT_EBUSY;
}

static int issue(struct lease_pass *rec, struct tt_err *err)
{
    const struct tt_object_ref leases = {rec->view.ref.group, rec->view.ref.resource,
                                         rec->view.ref.ns, TT_STR("")};
    const struct tt_object_ref ref = {TT_STR(""), TT_STR("secrets"), rec->view.ref.ns,
                                      rec->view.ref.name};
    struct queue_position position = {&rec->view,
                                      tt_view_i64(&rec->source, "spec.maxLeasesPerNamespace", 1)};
    struct tt_view secret;
    int r = tt_pass_get(rec->pass, &ref, &secret, err);
    if (r != TT_OK) {
        return r;
    }
    if (tt_view_str(&rec->view, "status.username").len > 0) {
        return secret.item != NULL ? run(rec, ACTIVATE, "IssueFailed", err)
                                   : end_lease(rec, "its Secret was deleted", err);
    }
    if (secret.item != NULL) {
        tt_pass_requeue_after(rec->pass, BLOCKED_POLL_MS);
        return report(rec, "SecretExists",
                      TT_STR("a Secret with the lease's name exists; choose another name"), err);
    }
    if (last_was(rec, ISSUE) && rec->row.code == TT_OK) {
        return store_credential(rec, err);
    }
    r = tt_pass_each(rec->pass, &leases, count_older, &position, err);
    if (position.room <= 0) {
        tt_pass_requeue_after(rec->pass, BLOCKED_POLL_MS);
        return report(rec, "TooManyLeases",
                      TT_STR("the namespace has reached the source's maxLeasesPerNamespace; delete "
                             "unused leases or raise the limit"),
                      err);
    }
    return r == TT_OK ? run(rec, ISSUE, "IssueFailed", err) : r;
}

/* Renews or ends an issued lease when that is due. A lease that renews itself survives its expiry
 * time, so that its consumers recover without a restart after an outage. */
static int maintain(struct lease_pass *rec, struct tt_err *err)
{
    uint64_t now_ms = rec->pass->now_ms;
    uint64_t expire_ms = credential_time_ms(&rec->view, "status.expireTime");
    uint64_t max_ms = credential_time_ms(&rec->view, "status.maxExpireTime");
    bool is_automatic = yyjson_is_true(tt_json_get(rec->view.root, "spec.autoRenew"));
    uint64_t end_ms = is_automatic ? max_ms : expire_ms;
    uint64_t renew_ms = is_automatic && expire_ms < max_ms
                            ? credential_due_ms(&rec->view, "status.renewTime", "status.expireTime")
                            : end_ms;
    int64_t generation = tt_view_i64(&rec->view, "metadata.generation", 0);
    if (now_ms >= end_ms) {
        return end_lease(rec, "the lease has expired", err);
    }
    if (rec->is_postdated && !is_automatic) { /* a claim replaces its lease before it ends it */
        return end_lease(rec, "the lease was issued while the clock was ahead", err);
    }
    tt_pass_requeue_after(rec->pass, end_ms - now_ms);
    if (rec->is_database &&
        (now_ms >= renew_ms ||
         generation != tt_view_i64(&rec->view, "status.observedGeneration", 0))) {
        return run(rec, RENEW, "RenewalFailed", err);
    }
    tt_pass_requeue_after(rec->pass, renew_ms > now_ms ? renew_ms - now_ms : 0);
    return tt_json_set(rec->object.doc, rec->object.root, "status.observedGeneration",
                       yyjson_mut_sint(rec->object.doc, generation))
               ? tt_pass_update_status(rec->pass, &rec->view, &rec->object, err)
               : TT_TOO_LARGE(err, "the lease status");
}

/* Returns the time at which the cluster resumed after a restore, if the database user may have been
 * renewed or revoked since the lease's status was recorded. Otherwise returns 0. */
static uint64_t unverified_since_ms(const struct lease_pass *rec)
{
    const struct tt_resume resume = tt_pass_last_resume(rec->pass);
    if (!rec->is_database || rec->view.item->create_revision > resume.revision ||
        rec->pass->now_ms >= credential_time_ms(&rec->view, "status.maxExpireTime")) {
        return 0;
    }
    /* The status has whole seconds. */
    return credential_time_ms(&rec->view, "status.renewTime") / 1000 < resume.time_ms / 1000
               ? resume.time_ms
               : 0;
}

/* Verifies a restored lease before it is renewed or ended. */
static int verify_or_maintain(struct lease_pass *rec, struct tt_err *err)
{
    uint64_t since_ms = unverified_since_ms(rec);
    if (since_ms > rec->pass->now_ms) { /* another server's clock recorded the resume */
        tt_pass_requeue_after(rec->pass, since_ms - rec->pass->now_ms);
        return TT_OK;
    }
    return since_ms > 0 ? run(rec, VERIFY, "RenewalFailed", err) : maintain(rec, err);
}

static int finalize(struct lease_pass *rec, struct tt_err *err)
{
    bool has_user = tt_view_str(&rec->view, "status.username").len > 0;
    if (!tt_view_has_finalizer(&rec->view, TT_LEASE_FINALIZER)) { /* another finalizer keeps it */
        return tt_effect_remove(rec->pass, &rec->view, CREDENTIAL_EFFECT, err);
    }
    if (has_user && rec->is_database && !(last_was(rec, REVOKE) && rec->row.code == TT_OK)) {
        return run(rec, REVOKE, "RevocationFailed", err);
    }
    if (has_user && rec->source.item == NULL) { /* an administrator removed its finalizer */
        tt_pass_event(rec->pass, &rec->view, TT_EVENT_WARNING, "NotRevoked",
                      "the source no longer exists, so %.*s was not revoked",
                      TT_STR_ARG(username_of(rec)));
    } else if (rec->is_issued && yyjson_is_true(yyjson_obj_get(rec->row.result, "gone"))) {
        tt_pass_event(rec->pass, &rec->view, TT_EVENT_WARNING, "UserNotFound",
                      "%.*s does not exist at the source's address; if the database server was "
                      "replaced, end the user's sessions and drop it on the previous server",
                      TT_STR_ARG(username_of(rec)));
    } else if (yyjson_is_true(yyjson_obj_get(rec->row.result, "remains"))) {
        tt_pass_event(rec->pass, &rec->view, TT_EVENT_WARNING, "UserNotDropped",
                      "%.*s can no longer log in, but could not be dropped; PostgreSQL's log shows "
                      "the cause",
                      TT_STR_ARG(username_of(rec)));
    }
    int r = tt_pass_remove_finalizer(rec->pass, &rec->view, &rec->object, TT_LEASE_FINALIZER, err);
    return r == TT_OK ? tt_effect_remove(rec->pass, &rec->view, CREDENTIAL_EFFECT, err) : r;
}

static int sync_lease(struct lease_pass *rec, struct tt_err *err)
{
    struct tt_str message;
    const char *refusal = credential_check_request(rec->pass, &rec->source, &rec->view, &message);
    bool has_begun = rec->is_issued || rec->row.state != TT_EFFECT_NONE;
    if (refusal != NULL && rec->source.item != NULL &&
        (has_begun || tt_view_is_deleting(&rec->source))) {
        return end_lease(rec, "the source no longer grants the credential", err);
    }
    if (refusal != NULL && !rec->is_issued) {
        return report(rec, refusal, message, err);
    }
    if (rec->row.code == TT_OK &&
        (last_was(rec, ACTIVATE) || last_was(rec, RENEW) || last_was(rec, VERIFY))) {
        return yyjson_is_true(yyjson_obj_get(rec->row.result, "gone"))
                   ? end_lease(rec, "the database user no longer exists", err)
                   : record_lifetime(rec, err);
    }
    return rec->is_issued ? verify_or_maintain(rec, err) : issue(rec, err);
}

static int reconcile_lease(struct tt_controller *self, struct tt_pass *pass,
                           const struct tt_view *view, struct tt_err *err)
{
    struct lease_pass rec = {.pass = pass, .view = *view};
    int r;
    if ((r = tt_effect_get(pass, view, CREDENTIAL_EFFECT, &rec.row, err)) != TT_OK ||
        rec.row.state == TT_EFFECT_OPEN || /* its completion enqueues this key */
        (r = tt_pass_edit(pass, view, &rec.object, err)) != TT_OK ||
        (r = credential_get_source(pass, view, &rec.source, err)) != TT_OK) {
        return r;
    }
    rec.is_database = tt_json_get(rec.source.root, "spec.postgres") != NULL;
    rec.is_issued = credential_time_ms(view, "status.issueTime") > 0;
    rec.is_postdated = credential_is_postdated(self, pass, view);
    return tt_view_is_deleting(view) ? finalize(&rec, err) : sync_lease(&rec, err);
}

static const struct tt_controller declaration = {
    .name = "credentiallease",
    .is_pausable = true,
    .component = "credential-controller",
    .resource = {.group = TT_SECRETS_GROUP, .plural = "credentialleases"},
    .watches = {{TT_SECRETS_GROUP, "credentialsources", .enqueue = TT_ENQUEUE_ALL}},
    .reconcile_object = reconcile_lease,
    .finalizer = TT_LEASE_FINALIZER,
};

struct tt_controller *tt_credential_lease_controller_new(void)
{
    return credential_controller_new(&declaration);
}
