/* Implements the write path of write.h.
 *
 * A rejection that depends on stored state is returned only after a read index and a second
 * attempt. Errors in the body itself are returned immediately.
 *
 * Exactly once: a rejected request with a key may have been applied before (a retried create finds
 * its own object). The server probes with a transaction that cannot apply, under the same key, and
 * the store returns the first result if there is one. A successful keyed request gets its response
 * from history at the revision that the store reports, so that a retry receives the object of the
 * first attempt. */
#include "api/routes/objects/write.h"

#include "api/admission/capacity.h"
#include "api/admission/convert.h"
#include "api/admission/low_space/meter.h"
#include "api/admission/network/reservation.h"
#include "api/routes/objects/request_id.h"
#include "api/serve/audit/audit.h"
#include "api/serve/convert.h"
#include "api/serve/throttle.h"
#include "base/egress.h"
#include "model/audit/changes.h"
#include "model/integration/unserved.h"
#include "model/kinds/site/placed.h"
#include "model/object/renames.h"
#include "model/object/warnings.h"

static int attempt(struct api_request *rq, struct tt_version *version, struct tt_err *err);

int api_write_conflict(struct api_request *rq, struct tt_err *err)
{
    return TT_FAIL(err, TT_ECONFLICT,
                   "Operation cannot be fulfilled on %s: the object has been modified; please "
                   "apply your changes to the latest version and try again",
                   api_object_title(rq, rq->path.name));
}

void api_write_warn_placed(struct api_request *rq, const struct tt_object *object)
{
    yyjson_mut_val *annotations = tt_json_mut_get(object->root, "metadata.annotations");
    if (tt_json_member(annotations, TT_STR(TT_PLACED_BY)) != NULL) {
        tt_issues_add(&rq->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                      "%.*s was placed here by another cluster, which will revert this change; "
                      "remove the annotation " TT_PLACED_BY " to manage it locally",
                      TT_STR_ARG(tt_object_name(object)));
    }
}

/* Warns about each URL of an admission webhook that --egress does not allow. */
static void warn_egress(struct api_request *rq, const struct tt_object *object)
{
    yyjson_mut_val *webhook;
    size_t i, n;
    if (!tt_str_eq(object->kind->group, TT_STR("admissionregistration.k8s.io"))) {
        return;
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(object->root, "webhooks"), i, n, webhook)
    {
        struct tt_str url = tt_json_mut_get_str(webhook, "clientConfig.url");
        if (url.len > 0 && !tt_egress_allows(url, rq->worker->api->config.egress)) {
            tt_issues_add(&rq->warnings, TT_ISSUE_NOT_SUPPORTED, TT_STR(""),
                          "webhooks[%zu].clientConfig.url: calls will fail until the server's "
                          "--egress option allows its host",
                          i);
        }
    }
}

/* Warns about each task of a state machine that nothing serves. */
static void warn_unserved(struct api_request *rq, const struct api_write *op,
                          const struct tt_object *object)
{
    if (tt_str_eq(object->kind->plural, TT_STR("statemachines")) &&
        tt_str_eq(object->kind->group, TT_STR("workflow.tutti.dev"))) {
        const struct tt_task_scope scope = {op->admission.arena, op->admission.version,
                                            tt_object_namespace(object)};
        tt_definition_warn_unserved(&scope, tt_json_mut_get_str(object->root, "spec.definition"),
                                    &rq->warnings);
    }
}

void api_write_warn(struct api_request *rq, struct api_write *op, const struct tt_object *object)
{
    tt_object_warnings(object, tt_admission_warn_level(&op->admission, object), &rq->warnings);
    tt_renames_warn(rq->kind, op->body, &rq->warnings);
    tt_admission_warn_priority(&op->admission, object, &rq->warnings);
    tt_admission_warn_deliveries(&op->admission, object, &rq->warnings);
    warn_egress(rq, object);
    warn_unserved(rq, op, object);
}

int api_write_decode(struct api_request *rq, struct api_write *op, struct tt_object *ret_object,
                     struct tt_err *err)
{
    struct tt_issues found;
    tt_issues_init(&found, rq->worker->scratch);
    int r = tt_object_decode(rq->kind, op->body, op->validation, &found, ret_object, err);
    tt_issues_append(&rq->warnings, &found);
    return r;
}

struct tt_str api_write_copy_str(struct api_request *rq, struct tt_str text)
{
    const char *copy = tt_arena_strndup(rq->arena, text.len > 0 ? text.ptr : "", text.len);
    return copy ? tt_str(copy, text.len) : TT_STR("");
}

/* With `revision` 0, the object has no resourceVersion. */
static int load(struct api_request *rq, const struct tt_item *item, uint64_t revision,
                struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    struct tt_str text;
    int r = tt_item_text(item, rq->worker->api->config.sealer, scratch, &text, err);
    if (r == TT_OK) { /* a deletion stores no fields, so it need not depend on the webhook */
        enum tt_convert_mode mode =
            rq->verb == TT_VERB_DELETE ? TT_CONVERT_CACHED : TT_CONVERT_FRESH;
        r = api_convert(rq, rq->kind, mode, scratch, &text, err);
    }
    return r ? r : tt_object_stored(rq->kind, scratch, text, revision, ret_object, err);
}

int api_write_load(struct api_request *rq, struct api_write *op, struct tt_object *ret_old,
                   struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(op->admission.version, rq->key);
    if (!item) {
        return api_not_found(rq, rq->path.name, err);
    }
    int r = load(rq, item, 0, ret_old, err); /* its resourceVersion is not needed */
    if (r) {
        return r;
    }
    op->key = rq->key;
    op->old_revision = item->mod_revision;
    return tt_admission_compare(&op->admission, rq->key, item->mod_revision, err);
}

int api_write_stored(struct api_request *rq, const struct tt_item *item,
                     struct tt_object *ret_object, struct tt_err *err)
{
    return load(rq, item, item->mod_revision, ret_object, err);
}

int api_write_encode(struct api_request *rq, struct api_write *op, const struct tt_object *object,
                     struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->text;
    struct tt_version *version = op->admission.version;
    struct tt_object whole = *object;
    bool has_versions = object->kind->conversion != NULL || object->versions != NULL;
    const struct tt_item *stored = has_versions && version != NULL && op->old_revision > 0
                                       ? tt_version_get(version, op->key)
                                       : NULL;
    /* Without a version, the object is only marked for deletion and needs no conversion. */
    int r = version != NULL ? tt_admit_convert(&op->admission, &whole, stored, err) : TT_OK;
    tt_buf_reset(buf);
    r = r ? r : tt_object_encode(&whole, buf, &op->splice, err);
    if (r) {
        return r;
    }
    char *copy = tt_buf_ok(buf) ? tt_arena_strndup(rq->arena, buf->ptr, buf->len) : NULL;
    if (!copy) {
        return api_no_memory(err);
    }
    op->text = tt_str(copy, buf->len);
    return TT_OK;
}

/* ---- responses ---- */

/* Responds with the object, converting it from its storage form to the requested kind. */
static int respond(struct api_request *rq, const struct api_write *op, struct api_view *view,
                   struct tt_err *err)
{
    struct tt_str text =
        tt_object_text(rq->kind, rq->arena, view->text, view->revision, &view->splice);
    if (text.len == 0) {
        return api_no_memory(err);
    }
    view->owner = text.ptr == view->text.ptr ? view->owner : NULL;
    view->text = text;
    rq->returned_key = op->key.len > 0 ? op->key : rq->key;
    return api_respond_object(rq, op->http_status, view, err);
}

static int respond_result(struct api_request *rq, struct api_write *op, uint64_t revision,
                          struct tt_err *err)
{
    if (op->returns_status) {
        api_respond_success(rq, op->http_status, op->name, op->uid);
        return TT_OK;
    }
    struct api_view view = {op->text, op->splice, revision, NULL};
    if (op->response_text.len > 0) {
        view = (struct api_view){op->response_text, op->response_splice, revision, NULL};
        /* Not an object of the route's kind. */
        return api_respond_object(rq, op->http_status, &view, err);
    }
    return respond(rq, op, &view, err);
}

/* Responds with the current attempt's result, for a keyed write at `revision` that has left the
 * history. Omits the object of a creation unless that write created it, because the attempt's
 * generated name and UID would belong to no object. */
static int respond_attempt(struct api_request *rq, struct api_write *op,
                           const struct tt_version *version, uint64_t revision, struct tt_err *err)
{
    const struct tt_item *item = tt_version_get(version, op->key);
    if (op->old_revision == 0 && (item == NULL || item->create_revision != revision)) {
        api_respond_success(rq, op->http_status, rq->path.name, TT_STR(""));
        return TT_OK;
    }
    rq->is_recorded = false; /* a retry commits no record, but returns the current values */
    return respond_result(rq, op, revision, err);
}

/* Responds with the change that a keyed request made, read from history. Falls back to the current
 * attempt's result if the history has been compacted. */
static int respond_keyed(struct api_request *rq, struct api_write *op, uint64_t revision,
                         struct tt_err *err)
{
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    struct tt_history_cursor cursor;
    struct tt_change change = {0};
    bool found = revision > 0 && tt_history_seek(version, revision - 1, &cursor, NULL) == TT_OK &&
                 tt_history_next(version, &cursor, &change) && change.revision == revision;
    int r = api_request_id_check_caller(rq->subject.user, version, revision, err);
    if (r == TT_OK && found) {
        r = api_request_id_check_kind(&change, rq->kind, err);
    }
    if (r != TT_OK) {
        return r;
    }
    if (op->response_text.len > 0) {
        r = respond_result(rq, op, revision, err);
    } else if (found && !change.item) {
        api_respond_success(rq, op->http_status, op->name.len > 0 ? op->name : rq->path.name,
                            op->uid);
    } else if (found) {
        struct tt_str text;
        r = tt_item_text(change.item, rq->worker->api->config.sealer, rq->arena, &text, err);
        if (r == TT_OK) {
            bool is_own = change.item->value.codec == TT_CODEC_JSON; /* text points into the item */
            struct api_view view = {text, change.item->value.splice, revision,
                                    is_own ? change.item : NULL};
            r = respond(rq, op, &view, err);
        }
    } else if (op->text.len > 0) {
        r = respond_attempt(rq, op, version, revision, err);
    } else {
        api_respond_success(rq, op->http_status, rq->path.name, op->uid);
    }
    return r;
}

/* ---- proposing ---- */

/* Retries after a failed compare, on the newest local version and without a read index. An outcome
 * is reported only after this server has published the state that caused it (store/proposer.h; for
 * forwarded writes, raft/node/proposals.c), so that version contains the conflicting change. It
 * also contains everything committed before the request arrived, because the proposal came later in
 * the log, so a rejection is based on up-to-date state. The exception is a store that is installing
 * a snapshot. */
static int retry_after_conflict(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    rq->worker->metrics.conflicts++;
    if (op->attempts >= API_WRITE_ATTEMPTS) {
        return api_write_conflict(rq, err);
    }
    op->confirmed = true;
    struct tt_version *version = tt_store_version(rq->worker->api->config.store);
    uint64_t current = tt_version_revision(version);
    int r = TT_OK;
    if (op->old_revision == 0 && tt_version_get(version, op->key)) {
        op->has_random = false; /* the generated name is taken; generate another */
    }
    if (current == 0 || current < op->seen_revision) { /* a snapshot is being installed */
        api_barrier(rq, attempt);
    } else {
        r = attempt(rq, version, err);
    }
    tt_version_unref(version);
    return r;
}

static int outcome_error(const struct api_outcome *outcome, struct tt_err *err)
{
    switch (outcome->code) {
    case TT_ETIMEOUT:
        return TT_FAIL(err, TT_ETIMEOUT,
                       "Timeout: request did not complete within requested timeout - the write may "
                       "or may not have been applied");
    case TT_ENOSPACE:
        return TT_FAIL(err, TT_ENOSPACE,
                       "the servers are low on disk space: only deletions and a limited "
                       "rate of related updates are accepted, and only while 64 MiB are free; "
                       "enlarge or clean up their disks");
    case TT_EBUSY:
        return TT_FAIL(err, TT_EBUSY,
                       "Too many requests: the queue of uncommitted writes is full, for this "
                       "client in this namespace or for the cluster; nothing was written, so try "
                       "again later or with fewer concurrent writes");
    default:
        return TT_FAIL(err, outcome->code,
                       outcome->code == TT_EUNAVAILABLE
                           ? "no leader could be reached in time: nothing was written"
                           : "the write failed");
    }
}

static int proposed(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    struct api_write *op = rq->op;
    if (outcome->code == TT_ECONFLICT) {
        int r = api_throttle_retry(rq, err);
        return r != TT_OK ? r : retry_after_conflict(rq, op, err);
    }
    if (outcome->code) {
        return outcome_error(outcome, err);
    }
    if (rq->http->request_key.len > 0) {
        return respond_keyed(rq, op, outcome->revision_first, err);
    }
    return respond_result(rq, op, outcome->revision_first, err);
}

/* Appends the fields that the write changes to `out`. A status is compared only if a user writes
 * it, as for an approval; nodes and controllers report theirs too often. */
static void write_changes(struct api_request *rq, const struct api_write *op,
                          const struct tt_version *version, struct tt_buf *out)
{
    struct tt_changes_input input = {.after = op->text,
                                     .hides_values = tt_kind_is_sealed(rq->kind),
                                     .includes_status = rq->path.subresource.len > 0};
    if (op->action != API_WRITE_PUT || op->old_revision == 0 ||
        (input.includes_status && rq->subject.kind != TT_SUBJECT_USER)) {
        return;
    }
    const struct tt_item *old = tt_version_get(version, op->key);
    if (old != NULL && tt_item_text(old, rq->worker->api->config.sealer, rq->worker->scratch,
                                    &input.before, NULL) == TT_OK) {
        tt_changes_write(out, &input);
    }
}

/* Adds the request's idempotency key to `txn`, which may borrow from `storage`. Until the upgrade
 * to the audit log is finalized, an older server may receive the retry and must find the key. */
static void set_request_id(struct api_request *rq, struct tt_txn *txn,
                           uint8_t storage[API_REQUEST_ID_SIZE])
{
    txn->request_id = rq->http->request_key;
    if (api_audit_is_enabled(rq->worker)) {
        api_request_id_share(txn, storage);
    }
}

static size_t failure_count_of(const struct api_request *rq)
{
    return tt_arena_failure_count(rq->arena) + tt_arena_failure_count(rq->worker->scratch);
}

/* Fails if an allocation has failed since failure_count_of returned `before`, because a check may
 * have been skipped or a field dropped (ADR 0723). A deletion stores no new fields, and must remain
 * possible for an object that is too large to return. */
static int check_memory(const struct api_request *rq, size_t before, struct tt_err *err)
{
    return rq->verb == TT_VERB_DELETE || failure_count_of(rq) == before ? TT_OK
                                                                        : api_no_memory(err);
}

static int submit(struct api_request *rq, const struct api_write *op,
                  const struct tt_version *version, const struct tt_txn *txn, struct tt_err *err)
{
    struct tt_buf *changes = &rq->worker->text;
    struct tt_bytes *command = NULL;
    size_t failure_count = failure_count_of(rq);
    tt_buf_reset(changes);
    if (api_audit_is_enabled(rq->worker)) {
        write_changes(rq, op, version, changes);
    }
    const struct tt_audit_event event = {
        .key = op->key, .diff = tt_buf_view(changes), .code = (uint32_t)op->http_status};
    rq->returned_key = op->returns_status || op->response_text.len > 0 ? TT_STR("") : op->key;
    int r = check_memory(rq, failure_count, err);
    r = r ? r : api_audit_encode(rq, txn, &event, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, proposed);
    }
    return r;
}

static void compact_put(struct tt_txn_op *put, const struct tt_admission *admission,
                        const struct tt_version *version)
{
    for (size_t i = 0; i < admission->compare_count; i++) {
        if (tt_str_eq(admission->compares[i].key, put->key)) {
            tt_txn_op_to_edit(put, &admission->compares[i], version);
            return;
        }
    }
}

static int on_rejected(struct api_request *rq, struct api_write *op, int code, struct tt_err *err);

static int propose(struct api_request *rq, struct api_write *op, struct tt_version *version,
                   struct tt_err *err)
{
    struct tt_txn_op changes[1 + TT_ADMISSION_EXTRA_OPS_MAX] = {
        {.kind = op->action == API_WRITE_DELETE ? TT_OP_DELETE : TT_OP_PUT, .key = op->key}};
    memcpy(changes + 1, op->admission.extra_ops, sizeof op->admission.extra_ops);
    struct tt_value *value = &changes[0].value;
    if (changes[0].kind == TT_OP_PUT) {
        *value = (struct tt_value){TT_CODEC_JSON, op->splice, TT_STR(""), op->text};
        int r = tt_value_seal(rq->worker->api->config.sealer, rq->arena, op->key, value, err);
        if (r) {
            return r;
        }
    }
    bool is_essential;
    int r = api_write_check_capacity(rq, version, changes, &is_essential, err);
    if (r != TT_OK) {
        return on_rejected(rq, op, r, err);
    }
    if (is_essential && (changes[0].kind == TT_OP_PUT || rq->http->request_key.len > 0) &&
        api_write_is_unmetered(rq, version, op->admission.arena)) {
        /* Without room for this compare, the write proceeds under the rate limit. */
        TT_IGNORE(tt_admission_compare(&op->admission, TT_STR(TT_LOW_SPACE_EXEMPT_KEY), 0, NULL));
    }
    struct tt_txn txn = {
        .compares = op->admission.compares,
        .compare_count = op->admission.compare_count,
        .ops = changes,
        .op_count = 1 + op->admission.extra_op_count,
        .actor = rq->subject.actor,
        .impersonator = rq->subject.impersonator,
        .verb = tt_str_c(is_essential ? TT_TXN_VERB_ESSENTIAL : tt_verb_name(rq->verb)),
    };
    r = api_throttle_write(rq, version, &txn, err);
    if (r != TT_OK) {
        return r;
    }
    compact_put(&changes[0], &op->admission, version);
    uint8_t id[API_REQUEST_ID_SIZE];
    set_request_id(rq, &txn, id);
    op->attempts++;
    return submit(rq, op, version, &txn, err);
}

static int reserved(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    return outcome->code != TT_OK ? outcome_error(outcome, err)
                                  : retry_after_conflict(rq, rq->op, err);
}

/* Commits a reservation from tt_reservation_prepare, and then retries the write. */
static int reserve(struct api_request *rq, const struct tt_txn_op *put, struct tt_err *err)
{
    const struct tt_txn txn = {.ops = put,
                               .op_count = 1,
                               .actor = rq->subject.actor,
                               .impersonator = rq->subject.impersonator,
                               .verb = tt_str_c(tt_verb_name(rq->verb))};
    struct tt_bytes *command = NULL;
    int r = tt_txn_encode(&txn, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, reserved);
        ((struct api_proposal *)rq->proposal)->is_bookkeeping = true;
    }
    return r;
}

/* ---- exactly once ---- */

static int probed(struct api_request *rq, const struct api_outcome *outcome, struct tt_err *err)
{
    struct api_write *op = rq->op;
    if (outcome->code == TT_OK && outcome->revision_first > 0) {
        return respond_keyed(rq, op, outcome->revision_first, err);
    }
    if (outcome->code && outcome->code != TT_ECONFLICT) {
        return outcome_error(outcome, err);
    }
    *err = op->rejection;
    return op->rejection.code;
}

static int probe(struct api_request *rq, struct api_write *op, const struct tt_err *rejection,
                 struct tt_err *err)
{
    op->rejection = *rejection;
    struct tt_str key = rq->key.len > 0 ? rq->key : TT_STR("o/");
    struct tt_compare never = {key, UINT64_MAX};
    struct tt_txn txn = {
        .compares = &never,
        .compare_count = 1,
        .actor = rq->subject.actor,
        .impersonator = rq->subject.impersonator,
        .verb = tt_str_c(tt_verb_name(rq->verb)),
    };
    uint8_t id[API_REQUEST_ID_SIZE];
    set_request_id(rq, &txn, id);
    tt_err_init(err);
    return api_propose_txn(rq, &txn, probed, err);
}

/* ---- attempts ---- */

/* Errors in the request itself do not depend on the store version. */
static bool depends_on_state(int code)
{
    return code != TT_EBADREQUEST && code != TT_EMEDIATYPE && code != TT_ETOOLARGE &&
           code != TT_EUNAVAILABLE && code != TT_ECORRUPT;
}

static int on_rejected(struct api_request *rq, struct api_write *op, int code, struct tt_err *err)
{
    if (!depends_on_state(code)) {
        return code;
    }
    if (!op->confirmed) {
        op->confirmed = true;
        /* An administrator does not wait for the RBAC index, but the ServiceAccount as which its
         * object runs may have just been bound. */
        rq->uses_rbac |= code == TT_EFORBIDDEN && rq->subject.kind == TT_SUBJECT_USER;
        api_barrier(rq, attempt);
        return TT_OK;
    }
    if (rq->http->request_key.len > 0 && !api_is_dry_run(rq)) {
        struct tt_err rejection = *err;
        return probe(rq, op, &rejection, err);
    }
    return code;
}

/* Returns the size of the part that the request writes: only the status for a status update. */
static size_t written_size(struct api_request *rq, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf status;
    yyjson_doc *doc = NULL;
    tt_buf_init(&status, TT_OBJECT_GROWN_MAX);
    if (!tt_str_eq_c(rq->path.subresource, "status") ||
        tt_json_read(rq->arena, text, &doc, NULL) != TT_OK) {
        return text.len;
    }
    tt_json_write(&status, yyjson_obj_get(yyjson_doc_get_root(doc), "status"));
    return tt_buf_ok(&status) ? status.len : text.len;
}

/* Limits how much a write may grow an object. There are many agents, and their Nodes and statuses
 * must not fill every server, but an agent can still report on a pod that others made large. Other
 * clients must leave space for what the control plane writes. */
static int check_growth(struct api_request *rq, const struct api_write *op,
                        struct tt_version *version, struct tt_err *err)
{
    enum { NODE_MAX = 128 << 10, STATUS_MAX = 192 << 10 }; /* the latter fits 64 containers */
    if (op->action != API_WRITE_PUT || op->is_system) {
        return TT_OK;
    }
    if (rq->subject.kind != TT_SUBJECT_AGENT) {
        const struct tt_admission writer = {
            .version = version, .arena = rq->arena, .sealer = rq->worker->api->config.sealer};
        int r = tt_capacity_check_object(&writer, op->key, op->text, err);
        return r != TT_OK ? r : tt_capacity_check_pod(version, op->key, op->text, err);
    }
    size_t size_max = tt_str_starts(op->key, TT_STR("o/core/pods/")) ? STATUS_MAX : NODE_MAX;
    if (op->text.len <= size_max) {
        return TT_OK;
    }
    const struct tt_item *old = tt_version_get(version, op->key);
    if ((old && old->value.bytes.len >= op->text.len) || written_size(rq, op->text) <= size_max) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_ETOOLARGE, "a node agent may not grow an object beyond %zu bytes",
                   size_max);
}

static int rely_on_rbac(const struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_compare rows[API_RBAC_ROWS_MAX];
    size_t count = api_rbac_rows(rq, rows);
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        r = tt_admission_compare(&op->admission, rows[i].key, rows[i].mod_revision, err);
    }
    return r;
}

int api_write_authorize(struct api_request *rq, struct api_write *op, enum tt_verb verb,
                        struct tt_err *err)
{
    enum tt_verb original = rq->verb;
    rq->verb = verb;
    int r = api_authorize(rq, op->admission.version, err);
    rq->verb = original;
    op->admission.grant = rq->grant;
    return r ? r : rely_on_rbac(rq, op, err);
}

/* Authorizes and admits the write against `version`. Returns TT_EPENDING if webhooks must be called
 * first. */
static int run_admission(struct api_request *rq, struct api_write *op, struct tt_version *version,
                         struct tt_err *err)
{
    size_t failure_count = failure_count_of(rq);
    int r = api_reviews_begin(rq, version, &op->admission.reviews, err);
    if (r == TT_OK && (rq->subject.kind == TT_SUBJECT_AGENT || rq->uses_rbac)) {
        r = api_authorize(rq, version, err); /* use the permissions of this version */
        op->admission.grant = rq->grant;
        r = r ? r : rely_on_rbac(rq, op, err);
    }
    if (r == TT_OK && op->admission.reviews != NULL) {
        op->admission.reviews->is_dry_run |= op->delete_options.dry_run;
    }
    if (r == TT_OK) {
        r = op->admit(rq, op, err);
    }
    if (r == TT_OK) {
        r = check_growth(rq, op, version, err);
    }
    if (r == TT_OK && rq->query.planned_at > 0) {
        r = api_write_check_plan(rq, op, version, err);
    }
    return r ? r : check_memory(rq, failure_count, err);
}

static int decide(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct api_write *op = rq->op;
    uint64_t wall_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    op->admission.elapsed_ms =
        wall_ms > op->admission.now_ms ? (uint32_t)(wall_ms - op->admission.now_ms) : 0;
    op->admission.version = version;
    op->admission.rbac = api_rbac_index(rq->worker);
    const struct tt_write_history history = {op->attempts, op->seen_revision};
    op->seen_revision = tt_version_revision(version);
    op->admission.compare_count = 0;
    op->admission.extra_op_count = 0;
    tt_issues_init(&rq->warnings, rq->arena);
    rq->causes = NULL;
    int r = run_admission(rq, op, version, err);
    struct tt_txn_op reservation;
    bool is_starved =
        r == TT_OK && tt_reservation_prepare(&op->admission, rq->path.ns, history, &reservation);
    op->admission.version = NULL;
    if (is_starved) {
        return reserve(rq, &reservation, err);
    }
    if (r == TT_EPENDING) {
        return api_reviews_send(rq, attempt, err);
    }
    if (r) {
        api_reviews_set_message(rq);
        return on_rejected(rq, op, r, err);
    }
    bool dry_run = api_is_dry_run(rq) || op->delete_options.dry_run;
    if (op->action != API_WRITE_NOTHING && !dry_run) {
        return propose(rq, op, version, err);
    }
    if (!op->confirmed) {
        op->confirmed = true;
        api_barrier(rq, attempt);
        return TT_OK;
    }
    return respond_result(rq, op, op->old_revision, err);
}

/* Runs one attempt. Its documents use the worker's scratch arena, which is warm in the cache, so a
 * request holds little memory while it waits for the commit. */
static int attempt(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    if (api_rbac_wait(rq, version, attempt)) {
        return TT_OK;
    }
    /* The server may have caught up since it authenticated the request or its connection. */
    int r = api_identity_confirm(rq, version, err);
    if (r != TT_OK) {
        return r;
    }
    tt_arena_reset(rq->worker->scratch);
    if (tt_kind_is_sealed(rq->kind)) {
        /* It holds the body too; wiped by the reset below. */
        tt_arena_hold_secret(rq->worker->scratch);
    }
    r = decide(rq, version, err);
    tt_arena_reset(rq->worker->scratch);
    return r;
}

int api_write_new(struct api_request *rq, struct api_write **ret_op, struct tt_err *err)
{
    struct api_write *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    memset(op, 0, offsetof(struct api_write, rejection));
    tt_err_init(&op->rejection);
    if (!tt_field_validation_parse(rq->query.field_validation, &op->validation)) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "fieldValidation: Unsupported value: \"%.*s\": supported values: "
                       "\"Ignore\", \"Warn\", \"Strict\"",
                       TT_STR_ARG(rq->query.field_validation));
    }
    op->http_status = 200;
    op->admission.arena = rq->arena;
    op->admission.subject = &rq->subject;
    op->admission.kinds = rq->kinds;
    op->admission.sealer = rq->worker->api->config.sealer;
    op->admission.grant = rq->grant;
    op->admission.now_ms = tt_clock_wall_ms(rq->worker->api->config.clock);
    rq->op = op;
    *ret_op = op;
    return TT_OK;
}

int api_write_new_json(struct api_request *rq,
                       int (*admit)(struct api_request *rq, struct api_write *op,
                                    struct tt_err *err),
                       struct api_write **ret_op, struct tt_err *err)
{
    int r = api_write_new(rq, ret_op, err);
    if (r == TT_OK) {
        r = api_body_json(rq, &(*ret_op)->body, err);
    }
    if (r == TT_OK) {
        (*ret_op)->admit = admit;
    }
    return r;
}

int api_patch_type(struct api_request *rq, enum tt_patch_type *ret_type, struct tt_err *err)
{
    struct tt_str content_type = rq->http->content_type;
    struct tt_str type = TT_STR("");
    if (content_type.len > 0 && tt_str_cut(&content_type, ';', &type)) {
        type = tt_str_trim(type);
    }
    int r = tt_patch_type_parse(rq->kind, type, ret_type, err);
    if (r != TT_OK) {
        return r;
    }
    if (*ret_type == TT_PATCH_APPLY && rq->query.field_manager.len == 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "PatchOptions.meta.k8s.io \"\" is invalid: fieldManager: Required value: is "
                       "required for apply patch");
    }
    if (*ret_type != TT_PATCH_APPLY && rq->query.force) {
        return TT_FAIL(err, TT_EINVALID,
                       "PatchOptions.meta.k8s.io \"\" is invalid: force: Forbidden: may not be "
                       "specified for non-apply patch");
    }
    return TT_OK;
}

int api_write_manager(const struct api_request *rq, const struct api_write *op,
                      struct tt_manager *ret_manager, struct tt_err *err)
{
    struct tt_str name = rq->query.field_manager;
    if (name.len > TT_MANAGER_SIZE_MAX) {
        return TT_FAIL(err, TT_EINVALID, "fieldManager: Too long: may not be more than %d bytes",
                       TT_MANAGER_SIZE_MAX);
    }
    struct tt_str user = rq->subject.user;
    bool has_user = user.len > 0 && user.len <= TT_MANAGER_SIZE_MAX;
    *ret_manager = (struct tt_manager){.name = name.len > 0 ? name
                                               : has_user   ? user
                                                            : TT_STR("unknown"),
                                       .now_ms = op->admission.now_ms,
                                       .force = rq->query.force,
                                       .subresource = rq->path.subresource};
    return TT_OK;
}

int api_write_start(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    TT_ASSERT(op->admit != NULL);
    /* No compare detects a revoked credential, or a new quota, policy or webhook. */
    if (api_wait_if_stale(rq, attempt)) {
        op->confirmed = true;
        return TT_OK;
    }
    TT_AUTO(tt_version) version = tt_store_version(rq->worker->api->config.store);
    return attempt(rq, version, err);
}
