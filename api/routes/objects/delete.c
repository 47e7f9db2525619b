/* Handles DELETE of an object or a collection.
 *
 * Happy path for an object: read the options from the body or query, check the preconditions, then
 * remove the row, or mark it if something still holds it. A collection is deleted in batches, each
 * a transaction of up to BATCH_OPS compared rows. A batch whose compare fails is admitted again.
 * Failure: a failed precondition is a conflict and changes nothing. */
#include "api/admission/low_space/meter.h"
#include "api/admission/reviews/budget.h"
#include "api/routes/features.h"
#include "api/routes/objects/write.h"
#include "api/serve/audit/audit.h"
#include "api/serve/convert.h"
#include "api/serve/selection.h"
#include "api/serve/throttle.h"
#include "api/watch/undecryptable.h"
#include "model/crd/conversion.h"
#include "model/object/status.h"
#include "store/usage.h"

enum { BATCH_OPS = 32, COLLECTION_ATTEMPTS = 64, BATCH_SIZE_MAX = 512 << 10 };
enum { BATCH_ARENA_CHUNK = 16 << 10, BATCH_ARENA_MAX = 16 << 20 };

/* Query parameters apply to the options that the body does not set. */
static int merge_query(const struct api_request *rq, struct tt_delete_options *options,
                       struct tt_err *err)
{
    const struct api_query *query = &rq->query;
    if (query->has_grace_period && !options->has_grace) {
        options->has_grace = true;
        options->grace_s = query->grace_period_s;
    }
    if (query->propagation_policy.len > 0 && options->propagation == TT_PROPAGATE_DEFAULT) {
        options->propagation = tt_propagation_parse(query->propagation_policy);
        if (options->propagation == TT_PROPAGATE_DEFAULT) {
            return TT_FAIL(err, TT_EBADREQUEST,
                           "Invalid value: \"%.*s\": unknown propagationPolicy",
                           TT_STR_ARG(query->propagation_policy));
        }
    }
    if (query->orphan_dependents) {
        options->propagation = TT_PROPAGATE_ORPHAN;
    } else if (query->has_orphan_dependents && options->propagation == TT_PROPAGATE_DEFAULT) {
        options->propagation = TT_PROPAGATE_BACKGROUND;
    }
    options->dry_run = options->dry_run || query->dry_run.len > 0;
    return TT_OK;
}

/* Rejects fields of the wrong type, because treating them as absent would drop a precondition or a
 * dry run. Unknown fields are ignored, as in Kubernetes. */
static int check_options(struct api_request *rq, yyjson_mut_doc *doc, struct tt_err *err)
{
    return api_check_body(rq, "io.k8s.apimachinery.pkg.apis.meta.v1.DeleteOptions", doc,
                          TT_FIELDS_IGNORE, err);
}

static int read_options(struct api_request *rq, struct tt_delete_options *ret_options,
                        struct tt_err *err)
{
    struct tt_str json;
    yyjson_mut_doc *doc = NULL;
    int r = api_body_json(rq, &json, err);
    bool present = r == TT_OK && tt_str_trim(json).len > 0;
    if (present) {
        r = tt_json_parse(rq->arena, json, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
        r = r ? r : check_options(rq, doc, err);
    }
    if (r == TT_OK) {
        yyjson_mut_val *root = present ? yyjson_mut_doc_get_root(doc) : NULL;
        r = tt_delete_options_read(root, ret_options, err);
    }
    return r ? r : merge_query(rq, ret_options, err);
}

static struct tt_review review_of(const struct api_request *rq, const struct tt_object *object)
{
    return (struct tt_review){.operation = TT_REVIEW_DELETE,
                              .kind = rq->kind,
                              .ns = tt_object_namespace(object),
                              .name = tt_object_name(object),
                              .doc = object->doc,
                              .old = object->root};
}

/* Reports whether Kubernetes responds to the removal of such an object with the object instead of a
 * Status. Generated clients decode the response as that type. */
static bool returns_removed(const struct tt_kind *kind)
{
    static const char *const plurals[] = {"pods",
                                          "podtemplates",
                                          "services",
                                          "serviceaccounts",
                                          "resourcequotas",
                                          "persistentvolumes",
                                          "persistentvolumeclaims"};
    for (size_t i = 0; kind->group.len == 0 && i < sizeof plurals / sizeof plurals[0]; i++) {
        if (tt_str_eq_c(kind->plural, plurals[i])) {
            return true;
        }
    }
    return tt_str_eq_c(kind->group, "storage.k8s.io") &&
           !tt_str_eq_c(kind->plural, "csistoragecapacities");
}

/* `object` is the stored object, possibly with an eviction condition added. */
static int delete_object(struct api_request *rq, struct api_write *op, struct tt_object *object,
                         struct tt_err *err)
{
    enum tt_deletion outcome = TT_DELETION_REMOVE;
    struct tt_review review = review_of(rq, object);
    int r = tt_review_readonly(&op->admission, &review, err);
    if (r == TT_OK) {
        r = tt_admit_delete(&op->admission, object, op->old_revision, &op->delete_options, &outcome,
                            err);
    }
    if (r) {
        return r;
    }
    if (outcome != TT_DELETION_UNCHANGED) {
        api_write_warn_placed(rq, object);
    }
    op->name = rq->path.name;
    op->uid = api_write_copy_str(rq, tt_object_uid(object));
    op->returns_status = outcome == TT_DELETION_REMOVE;
    op->is_system = true;
    op->action = outcome == TT_DELETION_REMOVE ? API_WRITE_DELETE
                 : outcome == TT_DELETION_MARK ? API_WRITE_PUT
                                               : API_WRITE_NOTHING;
    return outcome == TT_DELETION_REMOVE ? TT_OK : api_write_encode(rq, op, object, err);
}

/* Loads the placeholder of an object that failed to load with `code`. Its labels, owners and
 * finalizers are unknown, and another server may have its key, so the client must insist. */
static int load_undecryptable(struct api_request *rq, struct api_write *op, int code,
                              struct tt_object *ret_object, struct tt_err *err)
{
    struct tt_arena *scratch = rq->worker->scratch;
    const struct tt_item *item = tt_version_get(op->admission.version, rq->key);
    uint32_t splice;
    struct tt_str text =
        tt_item_placeholder(item, rq->worker->api->config.sealer, scratch, &splice);
    if (text.len == 0) {
        return code;
    }
    tt_err_init(err);
    if (!op->delete_options.has_grace || op->delete_options.grace_s > 0) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s cannot be decrypted: check this server's encryption key, or delete it "
                       "with \"kubectl delete --force\" (gracePeriodSeconds=0)",
                       api_object_title(rq, rq->path.name));
    }
    /* Both policies would store the placeholder, with a finalizer, as if it were the object. */
    if (op->delete_options.propagation == TT_PROPAGATE_ORPHAN ||
        op->delete_options.propagation == TT_PROPAGATE_FOREGROUND) {
        return TT_FAIL(err, TT_EBADREQUEST,
                       "%s cannot be decrypted, so its dependents are unknown: delete it with "
                       "\"--cascade=background\" (propagationPolicy=Background)",
                       api_object_title(rq, rq->path.name));
    }
    op->key = rq->key;
    op->old_revision = item->mod_revision;
    int r = tt_admission_compare(&op->admission, rq->key, item->mod_revision, err);
    return r ? r : tt_object_stored(rq->kind, scratch, text, 0, ret_object, err);
}

static int admit_delete(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object object;
    int r = api_write_load(rq, op, &object, err);
    if (r == TT_ECORRUPT || r == TT_EUNAVAILABLE) {
        r = load_undecryptable(rq, op, r, &object, err);
    } else if (r == TT_OK && !tt_kind_has_verb(rq->kind, TT_STR("delete"))) {
        r = TT_FAIL(err, TT_EMETHOD,
                    "%s is read-only, and can be deleted only if it cannot be decrypted",
                    api_object_title(rq, rq->path.name));
    }
    if (r == TT_OK) {
        r = delete_object(rq, op, &object, err);
    }
    op->response_text = TT_STR("");
    if (r || op->action != API_WRITE_DELETE || !returns_removed(rq->kind)) {
        return r;
    }
    /* An object that cannot be encoded must remain deletable, so it gets the Status. */
    struct api_write removed = {0};
    if (api_write_encode(rq, &removed, &object, NULL) == TT_OK) {
        op->returns_status = false;
        op->response_text = removed.text;
        op->response_splice = removed.splice;
    }
    return TT_OK;
}

static int admit_eviction(struct api_request *rq, struct api_write *op, struct tt_err *err)
{
    struct tt_object pod;
    op->admission.causes = api_request_causes(rq);
    int r = api_write_load(rq, op, &pod, err);
    if (r == TT_OK) {
        r = api_write_review(rq, op, op->body, TT_STR(""), err);
    }
    if (r == TT_OK) {
        r = tt_admit_eviction(&op->admission, &pod, err);
    }
    if (r == TT_OK) {
        r = delete_object(rq, op, &pod, err);
    }
    op->returns_status = true; /* even if the pod is only marked for deletion */
    return r;
}

static int handle_delete(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    int r = api_write_new(rq, &op, err);
    if (r == TT_OK) {
        r = read_options(rq, &op->delete_options, err);
    }
    if (r) {
        return r;
    }
    op->admit = admit_delete;
    return api_write_start(rq, op, err);
}

static int read_eviction(struct api_request *rq, yyjson_mut_doc *doc,
                         struct tt_delete_options *ret_options, struct tt_err *err)
{
    int r = api_check_body(rq, "io.k8s.api.policy.v1.Eviction", doc, TT_FIELDS_IGNORE, err);
    if (r) {
        return r;
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    struct tt_str name = tt_json_mut_get_str(root, "metadata.name");
    if (name.len > 0 && !tt_str_eq(name, rq->path.name)) {
        return TT_FAIL(err, TT_EBADREQUEST, "the body must be an Eviction of the pod in the URL");
    }
    return tt_delete_options_read(tt_json_mut_get(root, "deleteOptions"), ret_options, err);
}

/* Handles POST pods/NAME/eviction: a deletion that a PodDisruptionBudget may reject. */
static int handle_eviction(struct api_request *rq, struct tt_err *err)
{
    struct api_write *op = NULL;
    yyjson_mut_doc *doc = NULL;
    int r = api_write_new_json(rq, admit_eviction, &op, err);
    if (r == TT_OK) {
        r = tt_json_parse(rq->arena, op->body, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    }
    if (r) {
        return r;
    }
    r = read_eviction(rq, doc, &op->delete_options, err);
    if (r) {
        return r;
    }
    op->http_status = 201;
    return api_write_start(rq, op, err);
}

/* ---- collections ---- */

struct collection_op {
    struct tt_delete_options options; /* apply to every object */
    struct api_range left;            /* keys still to process */
    struct tt_str next;               /* end of the current batch */
    bool last;                        /* the current batch is the last */
    unsigned conflicts;               /* batch retries; at most COLLECTION_ATTEMPTS */
};
enum { DEPENDENCIES_MAX = 64 /* other rows that a batch may depend on */ };
struct batch {
    /* RBAC rows, one row per op, the rows that admission depends on, and an exemption. */
    struct tt_compare compares[API_RBAC_ROWS_MAX + BATCH_OPS + DEPENDENCIES_MAX + 1];
    size_t dependency_count; /* compares added by admission */
    size_t compare_count;
    struct tt_txn_op ops[BATCH_OPS]; /* deletes, and puts of marked objects */
    size_t op_count;
    size_t size;                /* bytes of the puts */
    struct tt_arena *arena;     /* borrowed; holds the batch and its ops */
    struct tt_version *version; /* borrowed; the version used for admission */
    struct tt_reviews *reviews; /* borrowed; NULL if no webhook is registered */
    size_t pending_count;       /* objects waiting for webhooks */
    uint64_t scanned_size;      /* bytes that admission has scanned */
    bool has_deferred;          /* the last object that was read starts the next batch */
};

static int collection_batch(struct api_request *rq, struct tt_version *version, struct tt_err *err);

/* Reviews the deletion of one object of a batch, with its own budget for policies. */
static int review_item(struct tt_admission *admission, struct tt_review *review, struct tt_err *err)
{
    uint64_t left;
    int r = tt_reviews_begin_object(admission->reviews, false, &left, err);
    if (r == TT_OK) {
        r = tt_review_readonly(admission, review, err);
        tt_reviews_end_object(admission->reviews, left);
    }
    return r;
}

/* Advances past the current batch, after it was committed or needed no write. */
static void next_batch(struct api_request *rq)
{
    struct collection_op *op = rq->op;
    op->left.from = op->next;
    api_reviews_clear(rq);
    if (op->last) {
        api_respond_success(rq, 200, TT_STR(""), TT_STR(""));
    } else {
        api_barrier(rq, collection_batch);
    }
}

static int put_marked(struct api_request *rq, struct tt_arena *arena,
                      const struct tt_object *object, struct tt_txn_op *op, struct tt_err *err)
{
    struct tt_buf *buf = &rq->worker->text;
    uint32_t splice;
    tt_buf_reset(buf);
    int r = tt_object_encode(object, buf, &splice, err);
    if (r) {
        return r;
    }
    char *text = tt_buf_ok(buf) ? tt_arena_strndup(arena, buf->ptr, buf->len) : NULL;
    if (!text) {
        return api_no_memory(err);
    }
    op->kind = TT_OP_PUT;
    op->value = (struct tt_value){TT_CODEC_JSON, splice, TT_STR(""), tt_str(text, buf->len)};
    return tt_value_seal(rq->worker->api->config.sealer, arena, op->key, &op->value, err);
}

/* Reports whether the admission depends on a row that the batch changes. Its result would then be
 * stale, as for two objects of which either may be deleted, but not both. */
static bool depends_on_batch(const struct batch *batch, const struct tt_admission *admission)
{
    for (size_t i = 0; i < admission->compare_count; i++) {
        for (size_t k = 0; k < batch->op_count; k++) {
            if (tt_str_eq(admission->compares[i].key, batch->ops[k].key)) {
                return true;
            }
        }
    }
    return false;
}

/* Adds the admission's compares to the batch without duplicates. Most objects depend on the same
 * rows, or on none. Sets batch->has_deferred instead if the object must start the next batch. */
static int add_dependencies(struct batch *batch, const struct tt_admission *admission,
                            struct tt_err *err)
{
    if (batch->op_count > 0 &&
        (batch->dependency_count + admission->compare_count > DEPENDENCIES_MAX ||
         depends_on_batch(batch, admission))) {
        batch->has_deferred = true;
        return TT_OK;
    }
    for (size_t i = 0; i < admission->compare_count; i++) {
        size_t at = 0;
        while (at < batch->compare_count &&
               !tt_str_eq(batch->compares[at].key, admission->compares[i].key)) {
            at++;
        }
        if (at < batch->compare_count) {
            continue; /* same version, so the same revision */
        }
        if (batch->dependency_count == DEPENDENCIES_MAX) {
            return TT_FAIL(err, TT_ETOOLARGE,
                           "these objects depend on too many others: delete them individually");
        }
        batch->dependency_count++;
        batch->compares[batch->compare_count++] = admission->compares[i];
    }
    return TT_OK;
}

/* Converts an object that a webhook converted for this request back to the storage version, if it
 * is to be stored with a deletion mark. */
static int convert_marked(struct api_request *rq, enum tt_deletion outcome,
                          struct tt_object *object, struct tt_str stored, struct tt_err *err)
{
    if (outcome != TT_DELETION_MARK || tt_versions_available(rq->kind, stored)) {
        return TT_OK;
    }
    struct tt_admission admission = {.arena = object->arena};
    int r = api_convert(rq, tt_versions_storage(rq->kind), TT_CONVERT_CACHED, object->arena,
                        &stored, err);
    return r ? r : tt_convert_unchanged(&admission, object, stored, err);
}

static int add_item(struct api_request *rq, struct collection_op *op, const struct tt_item *item,
                    struct batch *batch, struct tt_err *err)
{
    struct tt_str text;
    struct tt_arena *scratch = rq->worker->scratch;
    tt_arena_reset(scratch);
    int r = tt_item_text(item, rq->worker->api->config.sealer, scratch, &text, err);
    if (r == TT_OK) {
        r = api_convert(rq, rq->kind, TT_CONVERT_CACHED, scratch, &text, err);
    }
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = tt_versions_read(rq->kind, scratch, text);
    if (root == NULL) {
        return TT_FAIL(err, TT_ECORRUPT, "a stored %.*s cannot be read",
                       TT_STR_ARG(rq->kind->kind));
    }
    if (!api_selectors_match(rq, root)) {
        return TT_OK;
    }
    struct tt_admission admission = {.version = batch->version,
                                     .arena = rq->arena,
                                     .subject = &rq->subject,
                                     .rbac = api_rbac_index(rq->worker),
                                     .kinds = rq->kinds,
                                     .reviews = batch->reviews,
                                     .scanned_size = &batch->scanned_size,
                                     .sealer = rq->worker->api->config.sealer,
                                     .now_ms = tt_clock_wall_ms(rq->worker->api->config.clock)};
    struct tt_object object;
    enum tt_deletion outcome = TT_DELETION_REMOVE;
    r = tt_object_stored(rq->kind, scratch, text, item->mod_revision, &object, err);
    if (r == TT_OK) {
        struct tt_review review = review_of(rq, &object);
        r = review_item(&admission, &review, err);
    }
    if (r == TT_OK) {
        r = tt_admit_delete(&admission, &object, item->mod_revision, &op->options, &outcome, err);
    }
    r = r ? r : convert_marked(rq, outcome, &object, item->value.bytes, err);
    r = r ? r : add_dependencies(batch, &admission, err);
    if (r || batch->has_deferred || outcome == TT_DELETION_UNCHANGED) {
        return r;
    }
    api_write_warn_placed(rq, &object);
    char *key = tt_arena_strndup(batch->arena, item->key.ptr, item->key.len);
    if (!key) {
        return api_no_memory(err);
    }
    struct tt_txn_op *change = &batch->ops[batch->op_count];
    *change = (struct tt_txn_op){.kind = TT_OP_DELETE, .key = tt_str(key, item->key.len)};
    batch->compares[batch->compare_count++] = (struct tt_compare){change->key, item->mod_revision};
    if (outcome == TT_DELETION_MARK) {
        r = put_marked(rq, batch->arena, &object, change, err);
        batch->size += change->value.bytes.len;
    }
    batch->op_count++;
    return r;
}

static int collection_proposed(struct api_request *rq, const struct api_outcome *outcome,
                               struct tt_err *err)
{
    struct collection_op *op = rq->op;
    if (outcome->code == TT_ECONFLICT) {
        if (++op->conflicts > COLLECTION_ATTEMPTS) {
            return api_write_conflict(rq, err);
        }
        api_barrier(rq, collection_batch);
        return TT_OK;
    }
    if (outcome->code) {
        return TT_FAIL(err, outcome->code, "the collection was only partially deleted");
    }
    next_batch(rq);
    return TT_OK;
}

enum { BATCH_READ_SIZE_MAX = 8 << 20 }; /* including the objects that do not match */

/* Returns the smallest key greater than `key`. */
static int key_after(struct api_request *rq, struct tt_str key, struct tt_str *ret_next,
                     struct tt_err *err)
{
    char *next = tt_arena_alloc(rq->arena, key.len + 1);
    if (!next) {
        return api_no_memory(err);
    }
    memcpy(next, key.ptr, key.len);
    next[key.len] = '\0';
    *ret_next = tt_str(next, key.len + 1);
    return TT_OK;
}

static int collect(struct api_request *rq, struct collection_op *op, struct tt_version *version,
                   struct batch *batch, struct tt_err *err)
{
    struct tt_scan *scan = NULL;
    int r = tt_scan_new(version, op->left.from, op->left.to, 0, &scan, err);
    if (r) {
        return r;
    }
    const struct tt_item *item = NULL;
    const struct tt_item *newest = NULL;
    size_t read_size = 0;
    while (r == TT_OK && read_size < BATCH_READ_SIZE_MAX &&
           batch->op_count + batch->pending_count < BATCH_OPS && batch->size < BATCH_SIZE_MAX &&
           !tt_reviews_is_depleted(batch->reviews) &&
           batch->scanned_size < TT_ADMISSION_SCANNED_SIZE_MAX && (item = tt_scan_next(scan))) {
        r = tt_field_selector_excludes_key(rq->fields, item->key)
                ? TT_OK
                : add_item(rq, op, item, batch, err);
        if (batch->has_deferred) {
            break;
        }
        newest = item;
        read_size += item->value.bytes.len;
        if (r == TT_EPENDING) { /* the batch's webhook calls are sent together */
            batch->pending_count++;
            r = TT_OK;
        }
    }
    op->last = item == NULL;
    if (r == TT_OK && newest) {
        r = key_after(rq, newest->key, &op->next, err);
    }
    tt_scan_free(scan);
    return r;
}

static int collection_batch(struct api_request *rq, struct tt_version *version, struct tt_err *err)
{
    struct collection_op *op = rq->op;
    /* The request's arena cannot hold all batches of a large collection. */
    TT_AUTO(tt_arena) arena = tt_arena_new(BATCH_ARENA_CHUNK, BATCH_ARENA_MAX);
    struct batch *batch = tt_arena_alloc(arena, sizeof *batch);
    if (!batch) {
        return api_no_memory(err);
    }
    memset(batch, 0, sizeof *batch);
    int r = api_authorize(rq, version, err); /* each batch compares the rows that authorize it */
    batch->compare_count = r ? 0 : api_rbac_rows(rq, batch->compares);
    batch->version = version;
    batch->arena = arena;
    r = r ? r : api_reviews_begin(rq, version, &batch->reviews, err);
    if (batch->reviews != NULL) {
        batch->reviews->is_dry_run = op->options.dry_run;
    }
    r = r ? r : collect(rq, op, version, batch, err);
    if (r) {
        api_reviews_set_message(rq);
        return r;
    }
    if (batch->pending_count > 0) {
        return api_reviews_send(rq, collection_batch, err);
    }
    if (batch->op_count == 0 || op->options.dry_run) {
        next_batch(rq);
        return TT_OK;
    }
    if (batch->size > 0 && api_write_is_unmetered(rq, version, arena)) {
        batch->compares[batch->compare_count++] =
            (struct tt_compare){TT_STR(TT_LOW_SPACE_EXEMPT_KEY), 0};
    }
    struct tt_txn txn = {.compares = batch->compares,
                         .compare_count = batch->compare_count,
                         .ops = batch->ops,
                         .op_count = batch->op_count,
                         .actor = rq->subject.actor,
                         .impersonator = rq->subject.impersonator,
                         .verb = TT_STR(TT_TXN_VERB_ESSENTIAL)};
    struct tt_bytes *command = NULL;
    r = api_throttle_write(rq, version, &txn, err);
    r = r ? r : api_audit_encode(rq, &txn, NULL, &command, err);
    if (r == TT_OK) {
        api_propose(rq, command, collection_proposed);
    }
    return r;
}

static int handle_delete_collection(struct api_request *rq, struct tt_err *err)
{
    struct collection_op *op = tt_arena_alloc(rq->arena, sizeof *op);
    if (!op) {
        return api_no_memory(err);
    }
    memset(op, 0, sizeof *op);
    rq->op = op;
    int r = read_options(rq, &op->options, err);
    if (r == TT_OK) {
        r = api_collection_range(rq, &op->left, err);
    }
    if (r) {
        return r;
    }
    api_barrier(rq, collection_batch);
    return TT_OK;
}

static const struct api_operation operations[] = {
    {TT_VERB_DELETE, NULL, NULL, handle_delete},
    {TT_VERB_DELETECOLLECTION, NULL, NULL, handle_delete_collection},
    {TT_VERB_CREATE, "eviction", NULL, handle_eviction},
};
const struct api_feature api_delete_feature = {.name = "delete", API_OPERATIONS(operations)};
