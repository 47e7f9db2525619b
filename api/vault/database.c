/* Serves database credentials and their leases. A role is a CredentialSource, and a lease is a
 * CredentialLease with the ID database/creds/SOURCE/NAME.
 *
 * Happy path: create, patch or delete the lease as the caller, and wait until its controller has
 * acted. The credential is then in the Secret with the lease's name. Failure: a lease whose
 * credential cannot be returned is deleted. If the client or this server disappears first, the
 * lease expires. */
#include <inttypes.h>

#include "api/serve/throttle.h"
#include "api/vault/call.h"
#include "base/intmath.h"
#include "model/object/condition.h"

#define GROUP     "/apis/secrets.tutti.dev/v1"
#define ID_PREFIX "database/creds/"

enum { WAIT_MS = 15000 }; /* Vault's clients time out after 30 s or more */

struct lease {
    struct tt_str source, name;
    yyjson_mut_val *object;                 /* as last read */
    void (*check)(struct vault_call *call); /* handles each read while the call waits */
    uint64_t revision;                      /* of object */
    uint64_t deadline_ms;                   /* monotonic */
    int failure_status;                     /* to report once the lease is deleted */
    struct tt_str failure;
};

static void send_lease(struct vault_call *call, enum tt_http_method method, yyjson_mut_val *body,
                       void (*next)(struct vault_call *call))
{
    const struct lease *lease = call->state;
    vault_send(call, &(struct vault_subrequest){method, GROUP, "credentialleases", lease->name,
                                                body, next});
}

/* Sets call->state. Returns false after responding with an error. */
static bool lease_new(struct vault_call *call, struct tt_str source, struct tt_str name)
{
    struct tt_err err;
    tt_err_init(&err);
    if (api_throttle_poll(call->rq, &err) != TT_OK) {
        vault_fail(call, 429, "%s", tt_err_cause(&err));
        return false;
    }
    struct lease *lease = tt_arena_alloc(call->arena, sizeof *lease);
    if (lease == NULL) {
        vault_respond_json(call, 413, NULL);
        return false;
    }
    *lease = (struct lease){
        .source = source, .name = name, .deadline_ms = api_now_ms(call->rq->worker) + WAIT_MS};
    call->state = lease;
    return true;
}

/* ---- waiting for the controller ---- */

static int on_revision(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct vault_call *call = rq->dialect_op;
    const struct lease *lease = call->state;
    const struct tt_item *item = tt_version_get(version, rq->key);
    uint64_t now_ms = api_now_ms(rq->worker);
    (void)err;
    if (item != NULL && item->mod_revision <= lease->revision && now_ms < lease->deadline_ms) {
        api_wait(rq, tt_version_revision(version), lease->deadline_ms - now_ms, on_revision);
    } else {
        send_lease(call, TT_HTTP_GET, NULL, lease->check);
    }
    return TT_OK;
}

/* Calls `check` with a new read of the lease once that differs from call->out, which is the last
 * read. Returns false instead if the deadline has passed. */
static bool await_change(struct vault_call *call, void (*check)(struct vault_call *call))
{
    struct lease *lease = call->state;
    uint64_t now_ms = api_now_ms(call->rq->worker);
    if (now_ms >= lease->deadline_ms ||
        !tt_str_to_u64(tt_json_mut_get_text(call->out, "metadata.resourceVersion"),
                       &lease->revision)) {
        return false;
    }
    lease->check = check;
    api_wait(call->rq, lease->revision, lease->deadline_ms - now_ms, on_revision);
    return true;
}

static yyjson_mut_val *ready_condition(yyjson_mut_val *object)
{
    return tt_object_condition(&(struct tt_object){.root = object}, "Ready");
}

static bool is_ready(yyjson_mut_val *object)
{
    return tt_str_eq_c(tt_json_mut_get_text(ready_condition(object), "status"), "True") &&
           tt_json_mut_get_i64(object, "status.observedGeneration", 0) >=
               tt_json_mut_get_i64(object, "metadata.generation", 0);
}

static struct tt_str delay_reason(yyjson_mut_val *object)
{
    struct tt_str message = tt_json_mut_get_text(ready_condition(object), "message");
    return message.len > 0 ? message : TT_STR("the database has not responded in time");
}

/* ---- responses ---- */

static int64_t remaining_s(const struct vault_call *call, yyjson_mut_val *object)
{
    uint64_t expire_ms = 0, now_ms = vault_now_ms(call);
    (void)tt_time_parse(tt_json_mut_get_text(object, "status.expireTime"), &expire_ms); /* or 0 */
    return (int64_t)((tt_u64_max(expire_ms, now_ms) - now_ms) / 1000);
}

static yyjson_mut_val *lease_id(const struct vault_call *call)
{
    const struct lease *lease = call->state;
    return yyjson_mut_str(call->doc,
                          tt_arena_printf(call->arena, ID_PREFIX "%.*s/%.*s",
                                          TT_STR_ARG(lease->source), TT_STR_ARG(lease->name)));
}

static void respond_lease(struct vault_call *call, yyjson_mut_val *object, yyjson_mut_val *data)
{
    vault_respond(
        call, 200,
        TT_JSON_BUILD(call->doc, "{lease_id: %, renewable: true, lease_duration: %, data: %}",
                      TT_IN(lease_id(call)), TT_IN(remaining_s(call, object)), TT_IN(data)));
}

/* ---- issuing ---- */

static void on_abandoned(struct vault_call *call)
{
    const struct lease *lease = call->state;
    vault_fail(call, lease->failure_status, "cannot obtain credentials from \"%.*s\": %.*s",
               TT_STR_ARG(lease->source), TT_STR_ARG(lease->failure));
}

static void abandon(struct vault_call *call, int http_status, struct tt_str reason)
{
    struct lease *lease = call->state;
    lease->failure_status = http_status;
    lease->failure = reason;
    send_lease(call, TT_HTTP_DELETE, NULL, on_abandoned);
}

static void abandon_failed(struct vault_call *call)
{
    abandon(call, call->http_status == 403 ? 403 : 503, tt_json_mut_get_text(call->out, "message"));
}

/* Returns the decoded value of a Secret at the path `dotted`, or "". */
static struct tt_str secret_value(const struct vault_call *call, const char *dotted)
{
    struct tt_str base64 = tt_json_mut_get_text(call->out, dotted);
    char *bytes = tt_arena_alloc(call->arena, base64.len + 1);
    ptrdiff_t size = bytes != NULL ? tt_base64_decode(base64, bytes, base64.len) : -1;
    return size > 0 ? tt_str(bytes, (size_t)size) : TT_STR("");
}

static void on_secret(struct vault_call *call)
{
    const struct lease *lease = call->state;
    struct tt_str username = secret_value(call, "data.username");
    struct tt_str password = secret_value(call, "data.password");
    if (call->http_status != 200) {
        abandon_failed(call);
    } else if (username.len == 0 || password.len == 0) {
        abandon(call, 400, TT_STR("the CredentialSource is not a database"));
    } else {
        respond_lease(call, lease->object,
                      TT_JSON_BUILD(call->doc, "{username: %, password: %}", TT_IN(username),
                                    TT_IN(password)));
    }
}

static void check_issued(struct vault_call *call)
{
    struct lease *lease = call->state;
    if (call->http_status != 200) {
        abandon_failed(call);
    } else if (is_ready(call->out)) {
        lease->object = call->out;
        vault_send(call, &(struct vault_subrequest){TT_HTTP_GET, "/api/v1", "secrets", lease->name,
                                                    NULL, on_secret});
    } else if (!await_change(call, check_issued)) {
        abandon(call, 503, delay_reason(call->out));
    }
}

static void on_created(struct vault_call *call)
{
    struct lease *lease = call->state;
    lease->name = tt_json_mut_get_text(call->out, "metadata.name");
    if (call->http_status == 201) {
        send_lease(call, TT_HTTP_GET, NULL, check_issued);
    } else {
        vault_forward_error(call);
    }
}

/* Returns a reference to the caller's pod, so that the lease ends with its consumer. */
static yyjson_mut_val *owners(const struct vault_call *call)
{
    struct tt_str pod = vault_caller_extra(call, "authentication.kubernetes.io/pod-name");
    struct tt_str uid = vault_caller_extra(call, "authentication.kubernetes.io/pod-uid");
    if (pod.len == 0 || !tt_str_eq(call->ns, vault_account_namespace(&call->rq->subject))) {
        return yyjson_mut_arr(call->doc);
    }
    return TT_JSON_BUILD(call->doc, "[{apiVersion: %, kind: %, name: %, uid: %}]", TT_IN("v1"),
                         TT_IN("Pod"), TT_IN(pod), TT_IN(uid));
}

static void issue(struct vault_call *call)
{
    if (lease_new(call, call->path, TT_STR(""))) {
        send_lease(call, TT_HTTP_POST,
                   TT_JSON_BUILD(call->doc,
                                 "{apiVersion: %, kind: %, metadata: {generateName: %,"
                                 " ownerReferences: %}, spec: {sourceName: %}}",
                                 TT_IN("secrets.tutti.dev/v1"), TT_IN("CredentialLease"),
                                 TT_IN("vault-"), TT_IN(owners(call)), TT_IN(call->path)),
                   on_created);
    }
}

/* ---- leases ---- */

/* Reads the lease whose ID is in the path or the body, and calls `next`. */
static void find(struct vault_call *call, void (*next)(struct vault_call *call))
{
    struct tt_str id = call->path.len > 0 ? call->path : tt_json_mut_get_text(call->in, "lease_id");
    struct tt_str name = tt_str_skip(id, sizeof ID_PREFIX - 1), source = TT_STR("");
    (void)tt_str_cut(&name, '/', &source); /* never NULL here */
    if (!tt_str_starts(id, TT_STR(ID_PREFIX)) || name.len == 0) {
        vault_fail(call, 400, "invalid lease ID: expected " ID_PREFIX "ROLE/NAME");
    } else if (lease_new(call, source, name)) {
        send_lease(call, TT_HTTP_GET, NULL, next);
    }
}

/* Reports whether the last read shows that the lease with the requested ID does not exist. */
static bool is_gone(const struct vault_call *call)
{
    const struct lease *lease = call->state;
    return call->http_status == 404 ||
           (call->http_status == 200 &&
            !tt_str_eq(tt_json_mut_get_text(call->out, "spec.sourceName"), lease->source));
}

/* Checks that the last read returned a valid lease. Otherwise responds with an error. */
static bool check_live(struct vault_call *call)
{
    if (is_gone(call) || tt_json_mut_get(call->out, "metadata.deletionTimestamp") != NULL) {
        vault_fail(call, 400, "lease not found");
        return false;
    }
    if (call->http_status != 200) {
        vault_forward_error(call);
        return false;
    }
    return true;
}

static void on_lookup(struct vault_call *call)
{
    if (check_live(call)) {
        vault_respond_data(
            call, 200,
            TT_JSON_BUILD(call->doc,
                          "{id: %, issue_time: %?, expire_time: %?, last_renewal: %?,"
                          " renewable: true, ttl: %}",
                          TT_IN(lease_id(call)),
                          TT_IN(tt_json_mut_get_text(call->out, "status.issueTime")),
                          TT_IN(tt_json_mut_get_text(call->out, "status.expireTime")),
                          TT_IN(tt_json_mut_get_text(call->out, "status.renewTime")),
                          TT_IN(remaining_s(call, call->out))));
    }
}

static void check_renewed(struct vault_call *call)
{
    if (!check_live(call)) {
        return;
    }
    if (is_ready(call->out)) {
        respond_lease(call, call->out, yyjson_mut_null(call->doc));
    } else if (!await_change(call, check_renewed)) {
        vault_fail(call, 503, "the lease is not renewed yet: %.*s",
                   TT_STR_ARG(delay_reason(call->out)));
    }
}

static void on_renew(struct vault_call *call)
{
    char now[TT_TIME_TEXT_SIZE];
    int64_t increment_s = 0;
    if (!check_live(call)) {
        return;
    }
    if (!vault_duration(yyjson_mut_obj_get(call->in, "increment"), &increment_s)) {
        vault_fail(call, 400, "increment must be a duration, such as 3600 or \"1h\"");
        return;
    }
    (void)tt_time_format_micro(vault_now_ms(call) * 1000, now); /* fixed size */
    yyjson_mut_val *ttl =
        increment_s > 0
            ? yyjson_mut_str(call->doc, tt_arena_printf(call->arena, "%" PRId64 "s", increment_s))
            : yyjson_mut_null(call->doc);
    send_lease(call, TT_HTTP_PATCH,
               TT_JSON_BUILD(call->doc, "{spec: {renewTime: %, ttl: %}}", TT_IN(now), TT_IN(ttl)),
               check_renewed);
}

static void check_revoked(struct vault_call *call)
{
    if (is_gone(call)) {
        vault_respond_empty(call);
    } else if (call->http_status != 200) {
        vault_forward_error(call);
    } else if (!await_change(call, check_revoked)) {
        vault_fail(call, 503, "the lease is not revoked yet, and the revocation continues: %.*s",
                   TT_STR_ARG(delay_reason(call->out)));
    }
}

static void on_deleted(struct vault_call *call)
{
    if (call->http_status >= 300 || yyjson_mut_is_false(yyjson_mut_obj_get(call->in, "sync"))) {
        vault_respond_deleted(call);
    } else {
        send_lease(call, TT_HTTP_GET, NULL, check_revoked);
    }
}

static void on_revoke(struct vault_call *call)
{
    if (is_gone(call)) {
        vault_respond_empty(call);
    } else if (call->http_status != 200) {
        vault_forward_error(call);
    } else {
        send_lease(call, TT_HTTP_DELETE, NULL, on_deleted);
    }
}

static void lookup(struct vault_call *call)
{
    find(call, on_lookup);
}

static void renew(struct vault_call *call)
{
    find(call, on_renew);
}

static void revoke_lease(struct vault_call *call)
{
    find(call, on_revoke);
}

const struct vault_route vault_database_routes[] = {
    {ID_PREFIX, VAULT_READ, issue},
    {"sys/leases/lookup", VAULT_WRITE, lookup},
    {"sys/leases/renew", VAULT_WRITE, renew},
    {"sys/leases/renew/", VAULT_WRITE, renew},
    {"sys/leases/revoke", VAULT_WRITE, revoke_lease},
    {"sys/leases/revoke/", VAULT_WRITE, revoke_lease},
    {NULL, VAULT_READ, NULL},
};
