/* Writes a Terraform state, its history and its lock.
 *
 * Happy path of a write: the text is parsed and packed once. Each attempt creates a revision, lists
 * it in the state and drops the oldest, all in one transaction. A repeated write is stored once.
 *
 * Failure: a write or unlock without the current lock's ID gets a 423 with the holder's details, as
 * Terraform expects. Terraform locks before it creates anything, so a state that would not fit
 * afterwards is rejected at that point (terraform_quota.h). */
#include <openssl/evp.h>

#include "api/admission/context.h"
#include "api/routes/objects/write.h"
#include "api/routes/terraform/terraform.h"
#include "api/routes/terraform/terraform_quota.h"
#include "api/routes/terraform/terraform_text.h"
#include "base/intmath.h"
#include "base/json.h"
#include "lib/json/build.h"

enum {
    DROPPED_MAX = 3,          /* revisions dropped per write */
    LOCK_SIZE_MAX = 16 << 10, /* bytes of lock information */
    NAME_SIZE_MAX = 230,      /* leaves space for the revisions' number suffix */
    DIGEST_SIZE = 32,
    LOCKED = 423, /* RFC 4918, 11.3 */
};

/* ---- state ---- */

static int new_state(struct api_request *rq, struct api_write *op, struct tt_object *ret_state,
                     struct tt_err *err)
{
    struct tt_str subresource = rq->path.subresource;
    struct tt_issues found;
    if (rq->path.name.len > NAME_SIZE_MAX) {
        return TT_FAIL(err, TT_EBADREQUEST, "a state's name must not exceed %d characters",
                       (int)NAME_SIZE_MAX);
    }
    rq->path.subresource = TT_STR("");
    int r = api_write_authorize(rq, op, TT_VERB_CREATE, err);
    rq->path.subresource = subresource;
    if (r) {
        return r;
    }
    struct tt_arena *scratch = rq->worker->scratch;
    struct tt_object state = {.kind = rq->kind, .arena = scratch, .doc = tt_json_new(scratch)};
    state.root =
        TT_JSON_BUILD(state.doc, "{metadata: {name: %}, status: {}}", TT_IN(rq->path.name));
    if (!state.root) {
        return api_no_memory(err);
    }
    yyjson_mut_doc_set_root(state.doc, state.root);
    tt_issues_init(&found, scratch);
    r = tt_object_adopt(&state, TT_FIELDS_STRICT, &found, err);
    *ret_state = state;
    return r;
}

/* Resets the previous attempt's results, then loads the state or creates a new one. */
static int load_state(struct api_request *rq, struct api_write *op, struct tt_object *ret_state,
                      struct tt_err *err)
{
    op->action = API_WRITE_NOTHING;
    op->response_text = TT_STR("");
    op->returns_status = true;
    op->http_status = 200;
    op->old_revision = 0;
    tt_arena_hold_secret(rq->worker->scratch);
    return tt_version_get(op->admission.version, rq->key) ? api_write_load(rq, op, ret_state, err)
                                                          : new_state(rq, op, ret_state, err);
}

static int save_state(struct api_request *rq, struct api_write *op, struct tt_object *state,
                      struct tt_err *err)
{
    bool is_new = op->old_revision == 0;
    int r = is_new ? api_write_new_object(rq, op, state, NULL, err)
                   : api_write_encode(rq, op, state, err);
    op->action = API_WRITE_PUT;
    op->http_status = 200;
    op->name = rq->path.name;
    op->uid = api_write_copy_str(rq, tt_object_uid(state));
    return r;
}

/* ---- quota ---- */

/* Sums the size of the state's own revisions, which can be dropped for the next one. */
static int own_size(struct api_request *rq, const struct api_write *op,
                    const struct tt_object *state, uint64_t *ret_size, struct tt_err *err)
{
    size_t i, count;
    yyjson_mut_val *name;
    uint64_t size = 0;
    yyjson_mut_arr_foreach(tt_json_mut_get(state->root, "status.revisions"), i, count, name)
    {
        struct tt_str key;
        int r =
            terraform_revision_key(rq, rq->worker->scratch, tt_json_mut_str_of(name), &key, err);
        if (r) {
            return r;
        }
        const struct tt_item *item = tt_version_get(op->admission.version, key);
        size += item ? item->value.bytes.len : 0;
    }
    *ret_size = size;
    return TT_OK;
}

/* Checks that the state may grow to `size`. A lock holder was already checked when locking. */
static int check_quota(struct api_request *rq, struct api_write *op, const struct tt_object *state,
                       uint64_t size, struct terraform_usage *ret_usage, struct tt_err *err)
{
    uint64_t own = 0;
    int r = terraform_usage_read(&op->admission, rq->path.ns, ret_usage, err);
    if (r || tt_json_mut_get_str(state->root, "status.lock.id").len > 0) {
        return r;
    }
    r = own_size(rq, op, state, &own, err);
    /* Each conflict proposes the whole state again, so only a half-full namespace pays that. */
    if (r == TT_OK && size > own &&
        ret_usage->ns_stored + ret_usage->ns_reserved > ret_usage->ns_limit / 2) {
        r = admission_serialize(&op->admission, rq->path.ns, err);
    }
    return r ? r : terraform_usage_check(ret_usage, own == 0, size - tt_u64_min(size, own), err);
}

/* ---- lock ---- */

/* Maps the field names of Terraform's statemgr.LockInfo to those of status.lock. */
static const struct {
    const char *terraform, *tutti;
} lock_members[] = {
    {"ID", "id"},           {"Operation", "operation"}, {"Info", "info"}, {"Who", "who"},
    {"Version", "version"}, {"Created", "created"},     {"Path", "path"},
};

/* Sets up a 423 response that describes the lock holder. */
static int respond_locked(struct api_request *rq, struct api_write *op,
                          const struct tt_object *state, struct tt_err *err)
{
    yyjson_mut_val *lock = tt_json_mut_get(state->root, "status.lock");
    struct tt_json_writer w;
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, 2 * LOCK_SIZE_MAX);
    tt_json_begin(&w, &text);
    tt_json_object(&w, NULL);
    for (size_t i = 0; i < sizeof lock_members / sizeof lock_members[0]; i++) {
        tt_json_str(&w, lock_members[i].terraform,
                    tt_json_mut_get_str(lock, lock_members[i].tutti));
    }
    tt_json_object_end(&w);
    op->response_text = tt_buf_ok(&text) ? api_write_copy_str(rq, tt_buf_view(&text)) : TT_STR("");
    op->response_splice = 1;
    op->old_revision = 0; /* omit resourceVersion */
    op->returns_status = false;
    op->http_status = LOCKED;
    rq->format = API_FORMAT_JSON;
    return op->response_text.len > 0 ? TT_OK : api_no_memory(err);
}

/* Reports whether the state is unlocked, or locked with this ID. */
static bool lock_allows(const struct tt_object *state, struct tt_str id)
{
    struct tt_str held = tt_json_mut_get_str(state->root, "status.lock.id");
    return held.len == 0 || tt_str_eq(held, id);
}

static int read_lock(struct api_request *rq, const struct api_write *op, yyjson_mut_val **ret_lock,
                     struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    if (op->body.len > LOCK_SIZE_MAX) {
        return TT_FAIL(err, TT_ETOOLARGE, "lock information must not exceed %d bytes",
                       (int)LOCK_SIZE_MAX);
    }
    int r =
        tt_json_parse(rq->worker->scratch, op->body, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    *ret_lock = r ? NULL : yyjson_mut_doc_get_root(doc);
    if (r == TT_OK && tt_json_mut_get_str(*ret_lock, "ID").len == 0) {
        return TT_FAIL(err, TT_EBADREQUEST, "the body must specify a lock: {\"ID\": \"...\"}");
    }
    return r;
}

/* Uses the server's clock, because the client's is unreliable and Terraform cannot read a lock
 * without a time. */
static bool set_lock(const struct api_write *op, const struct tt_object *state,
                     yyjson_mut_val *requested, struct tt_str holder)
{
    char now[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format(op->admission.now_ms, now);
    yyjson_mut_val *lock = yyjson_mut_obj(state->doc);
    bool ok = lock != NULL;
    for (size_t i = 0; ok && i < sizeof lock_members / sizeof lock_members[0]; i++) {
        struct tt_str value = tt_json_mut_get_str(requested, lock_members[i].terraform);
        ok = value.len == 0 ||
             tt_json_put_str(state->doc, lock, tt_str_c(lock_members[i].tutti), value);
    }
    return ok && tt_json_put_str(state->doc, lock, TT_STR("created"), tt_str(now, size)) &&
           tt_json_put_str(state->doc, lock, TT_STR("holder"), holder) &&
           tt_json_set(state->doc, state->root, "status.lock", lock);
}

static int admit_lock(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct terraform_usage usage;
    yyjson_mut_val *requested = NULL;
    struct tt_object state = {.root = NULL};
    int r = read_lock(rq, op, &requested, err);
    r = r ? r : load_state(rq, op, &state, err);
    if (r) {
        return r;
    }
    struct tt_str held = tt_json_mut_get_str(state.root, "status.lock.id");
    if (held.len > 0) { /* the same ID means a retry after a lost response */
        return lock_allows(&state, tt_json_mut_get_str(requested, "ID"))
                   ? TT_OK
                   : respond_locked(rq, op, &state, err);
    }
    r = check_quota(rq, op, &state, TERRAFORM_PACKED_SIZE_MAX, &usage, err);
    if (r) {
        return r;
    }
    r = terraform_usage_check_lock(&usage, err);
    if (r == TT_OK) {
        r = admission_serialize(&op->admission, rq->path.ns, err);
    }
    if (r) {
        return r;
    }
    return set_lock(op, &state, requested, rq->subject.user) ? save_state(rq, op, &state, err)
                                                             : api_no_memory(err);
}

int terraform_handle_lock(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new_json(rq, admit_lock, &op, err);
    return r ? r : api_write_start(rq, op, err);
}

static int admit_unlock(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    yyjson_mut_val *named = NULL;
    struct tt_object state = {.root = NULL};
    /* `terraform force-unlock` does not send the lock ID. */
    bool is_forced = op->body.len == 0;
    int r = is_forced ? TT_OK : read_lock(rq, op, &named, err);
    if (r == TT_OK && !tt_version_get(op->admission.version, rq->key)) {
        return api_not_found(rq, rq->path.name, err);
    }
    r = r ? r : load_state(rq, op, &state, err);
    if (r) {
        return r;
    }
    if (!is_forced && !lock_allows(&state, tt_json_mut_get_str(named, "ID"))) {
        return respond_locked(rq, op, &state, err);
    }
    /* Already unlocked. */
    return tt_json_remove_path(state.root, "status.lock") ? save_state(rq, op, &state, err) : TT_OK;
}

int terraform_handle_unlock(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new_json(rq, admit_unlock, &op, err);
    return r ? r : api_write_start(rq, op, err);
}

/* ---- writing ---- */

/* Encodes the revision without its metadata, once for all attempts. */
static int write_body(struct api_request *rq, struct tt_str state, struct tt_str *ret_body,
                      struct tt_err *err)
{
    struct terraform_head head;
    struct tt_str packed;
    struct tt_json_writer w;
    unsigned char digest[DIGEST_SIZE];
    char digest_text[2 * DIGEST_SIZE + 1];
    tt_arena_hold_secret(rq->arena);
    int r = terraform_head_read(rq->arena, state, &head, err);
    r = r ? r : terraform_pack(rq->arena, state, &packed, err);
    if (r) {
        return r;
    }
    int ok = EVP_Digest(state.ptr, state.len, digest, NULL, EVP_sha256(), NULL);
    TT_ASSERT(ok == 1);                                      /* SHA-256 over memory cannot fail */
    (void)tt_hex_encode(digest, sizeof digest, digest_text); /* fixed size */
    struct tt_buf *text = &rq->worker->text;
    tt_buf_reset(text);
    tt_json_begin(&w, text);
    tt_json_object(&w, NULL);
    tt_json_str(&w, "state", rq->path.name);
    tt_json_i64(&w, "serial", head.serial);
    tt_json_str(&w, "lineage", head.lineage);
    tt_json_str(&w, "terraformVersion", head.version);
    tt_json_i64(&w, "resources", head.resource_count);
    tt_json_u64(&w, "size", state.len);
    tt_json_c(&w, "digest", digest_text);
    tt_json_str(&w, "writer", rq->subject.user);
    tt_json_str(&w, "content", packed);
    tt_json_object_end(&w);
    *ret_body = tt_buf_ok(text) ? api_write_copy_str(rq, tt_buf_view(text)) : TT_STR("");
    return ret_body->len > 0 ? TT_OK : api_no_memory(err);
}

/* Appends the revision's name to status.revisions, and deletes the oldest revisions. */
static int rotate_revisions(struct api_request *rq, struct api_write *op,
                            const struct tt_object *state, struct tt_str name, struct tt_err *err)
{
    yyjson_mut_val *names = tt_json_mut_get(state->root, "status.revisions");
    struct terraform_usage usage;
    int r = check_quota(rq, op, state, op->body.len, &usage, err);
    if (r) {
        return r;
    }
    size_t max = terraform_usage_revisions(&usage);
    if (!names) {
        names = yyjson_mut_arr(state->doc);
        if (!names || !tt_json_set(state->doc, state->root, "status.revisions", names)) {
            return api_no_memory(err);
        }
    }
    for (size_t i = 0; r == TT_OK && i < DROPPED_MAX && yyjson_mut_arr_size(names) >= max; i++) {
        struct tt_txn_op drop = {.kind = TT_OP_DELETE};
        struct tt_str oldest = tt_json_mut_str_of(yyjson_mut_arr_remove_first(names));
        r = terraform_revision_key(rq, rq->worker->scratch, oldest, &drop.key, err);
        r = r ? r : tt_admission_add_op(&op->admission, &drop, err);
    }
    if (r) {
        return r;
    }
    return yyjson_mut_arr_add_strncpy(state->doc, names, name.ptr, name.len) ? TT_OK
                                                                             : api_no_memory(err);
}

static int update_status(struct api_write *op, const struct tt_object *state,
                         const struct tt_object *revision, struct tt_err *err)
{
    static const char *const same[] = {"serial", "lineage", "terraformVersion", "resources", "size",
                                       "digest", "writer"};
    yyjson_mut_val *status = tt_json_mut_get(state->root, "status");
    char now[TT_TIME_TEXT_SIZE];
    size_t size = tt_time_format(op->admission.now_ms, now);
    bool ok = tt_json_put_str(state->doc, status, TT_STR("written"), tt_str(now, size));
    for (size_t i = 0; ok && i < sizeof same / sizeof same[0]; i++) {
        yyjson_mut_val *value = tt_json_mut_get(revision->root, same[i]);
        (void)tt_json_remove(status, tt_str_c(same[i])); /* may be absent */
        ok = !value ||
             tt_json_put(state->doc, status, tt_str_c(same[i]), tt_json_copy(state->doc, value));
    }
    return ok ? TT_OK : api_no_memory(err);
}

/* Adds the revision, owned by the state, to the same transaction. */
static int add_revision(struct api_request *rq, struct api_write *op, const struct tt_object *state,
                        struct tt_object *revision, struct tt_str name, struct tt_err *err)
{
    char uid[TT_UUID_TEXT_SIZE];
    struct tt_buf *text = &rq->worker->text;
    struct tt_txn_op put = {.kind = TT_OP_PUT, .value = {.codec = TT_CODEC_JSON}};
    yyjson_mut_val *metadata = TT_JSON_BUILD(
        revision->doc,
        "{name: %, ownerReferences: [{apiVersion: %, kind: %, name: %, uid: %, controller: true}]}",
        TT_IN(name), TT_IN(TERRAFORM_VERSION), TT_IN("TerraformState"), TT_IN(rq->path.name),
        TT_IN(tt_object_uid(state)));
    if (!metadata || !tt_json_set(revision->doc, revision->root, "metadata", metadata)) {
        return api_no_memory(err);
    }
    api_write_new_uid(rq, uid);
    op->admission.reviews = NULL; /* skip webhooks: states contain secrets */
    const struct tt_object_create params = {
        .ns = rq->path.ns, .now_ms = op->admission.now_ms, .uid = uid, .name_suffix = ""};
    op->admission.causes = api_request_causes(rq);
    int r = op->admission.causes ? tt_admit_create(&op->admission, revision, &params, err)
                                 : api_no_memory(err);
    tt_buf_reset(text);
    r = r ? r : tt_object_encode(revision, text, &put.value.splice, err);
    r = r ? r : terraform_revision_key(rq, rq->worker->scratch, name, &put.key, err);
    if (r) {
        return r;
    }
    const char *copy = tt_arena_strndup(rq->worker->scratch, text->ptr, text->len);
    if (!copy) {
        return api_no_memory(err);
    }
    put.value.bytes = tt_str(copy, text->len);
    r = tt_value_seal(rq->worker->api->config.sealer, rq->worker->scratch, put.key, &put.value,
                      err);
    return r ? r : tt_admission_add_op(&op->admission, &put, err);
}

static int read_revision(struct api_request *rq, const struct api_write *op,
                         struct tt_object *ret_revision, struct tt_err *err)
{
    struct tt_issues found;
    const struct tt_kind *kind =
        tt_kinds_kind(rq->kinds, TT_STR(TERRAFORM_VERSION), TT_STR("TerraformStateRevision"));
    tt_issues_init(&found, rq->worker->scratch);
    return tt_object_decode(kind, op->body, TT_FIELDS_STRICT, &found, ret_revision, err);
}

static int admit_write(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object state = {.root = NULL}, revision = {.root = NULL};
    int r = load_state(rq, op, &state, err);
    r = r ? r : read_revision(rq, op, &revision, err);
    if (r) {
        return r;
    }
    if (!lock_allows(&state, rq->query.lock_id)) {
        return respond_locked(rq, op, &state, err);
    }
    if (tt_str_eq(tt_json_mut_get_str(state.root, "status.digest"),
                  tt_json_mut_get_str(revision.root, "digest"))) {
        return TT_OK; /* a retry after a lost response */
    }
    if (rq->query.lock_id.len > 0 && tt_json_mut_get(state.root, "status.lock") == NULL) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "the lock of this run was removed, so another run may have changed the "
                       "state; compare both versions, then use \"terraform state push\"");
    }
    /* Names keep increasing, even after a restore or when the state is recreated. */
    const char *name = tt_arena_printf(rq->worker->scratch, "%.*s-%llu", TT_STR_ARG(rq->path.name),
                                       (unsigned long long)op->seen_revision);
    if (!name) {
        return api_no_memory(err);
    }
    r = rotate_revisions(rq, op, &state, tt_str_c(name), err);
    r = r ? r : update_status(op, &state, &revision, err);
    r = r ? r : save_state(rq, op, &state, err);
    return r ? r : add_revision(rq, op, &state, &revision, tt_str_c(name), err);
}

int terraform_handle_write(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new(rq, &op, err);
    r = r ? r : write_body(rq, rq->http->body, &op->body, err);
    if (r) {
        return r;
    }
    op->admit = admit_write;
    return api_write_start(rq, op, err);
}
