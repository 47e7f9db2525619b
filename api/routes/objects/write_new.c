/* Creates a client's new object, for a POST or a server-side apply of an absent object. Also runs
 * webhooks on subresource bodies.
 *
 * Happy path: prepare (name, uid, timestamp, defaults), check the Namespace, validate and encode.
 * The transaction requires that the row is absent and the Namespace unchanged. Failure: see
 * write.h. If a generated name is taken, the next attempt generates another. */
#include "api/routes/objects/write.h"
#include "api/routes/schedule.h"

enum { SUFFIX_SIZE = 5 };

/* Uses the alphabet of Kubernetes' generated names, which omits vowels and confusable
 * characters. */
static void format_suffix(uint64_t random, char out[SUFFIX_SIZE + 1])
{
    static const char alphabet[] = "bcdfghjklmnpqrstvwxz2456789";
    for (unsigned i = 0; i < SUFFIX_SIZE; i++) {
        out[i] = alphabet[random % (sizeof alphabet - 1)];
        random /= sizeof alphabet - 1;
    }
    out[SUFFIX_SIZE] = '\0';
}

/* Formats random bytes as a version 4 UUID (RFC 9562). */
static void format_uid(const uint8_t random[16], char out[TT_UUID_TEXT_SIZE])
{
    uint8_t bytes[16];
    char hex[33];
    memcpy(bytes, random, sizeof bytes);
    bytes[6] = (uint8_t)((bytes[6] & 0x0f) | 0x40);
    bytes[8] = (uint8_t)((bytes[8] & 0x3f) | 0x80);
    (void)tt_hex_encode(bytes, sizeof bytes, hex); /* fixed size */
    static const uint8_t group_size[5] = {8, 4, 4, 4, 12};
    size_t from = 0;
    size_t to = 0;
    for (unsigned i = 0; i < 5; i++) {
        memcpy(out + to, hex + from, group_size[i]);
        from += group_size[i];
        to += group_size[i];
        out[to++] = i < 4 ? '-' : '\0';
    }
}

void api_write_new_uid(struct api_request *rq, char ret_uid[TT_UUID_TEXT_SIZE])
{
    uint8_t random[16];
    api_worker_random(rq->worker, random, sizeof random);
    format_uid(random, ret_uid);
}

static int admit(struct api_request *rq, struct api_write *op, struct tt_object *object,
                 struct tt_err *err)
{
    char uid[TT_UUID_TEXT_SIZE];
    char suffix[SUFFIX_SIZE + 1];
    uint64_t random; /* becomes the suffix of a generated name */
    if (!op->has_random) {
        api_worker_random(rq->worker, op->random, sizeof op->random);
        op->has_random = true;
    }
    format_uid(op->random, uid);
    memcpy(&random, op->random + sizeof op->random - sizeof random, sizeof random);
    format_suffix(random, suffix);
    const struct tt_object_create params = {
        .ns = rq->path.ns, .now_ms = op->admission.now_ms, .uid = uid, .name_suffix = suffix};
    op->admission.causes = api_request_causes(rq);
    if (!op->admission.causes) {
        return api_no_memory(err);
    }
    int r = tt_admit_create(&op->admission, object, &params, err);
    rq->status_name = api_write_copy_str(rq, tt_object_name(object));
    rq->missing_ns = op->admission.missing_ns; /* a 404 then names the Namespace */
    return r;
}

int api_write_new_object(struct api_request *rq, struct api_write *op, struct tt_object *object,
                         yyjson_mut_val *managed, struct tt_err *err)
{
    int r = admit(rq, op, object, err);
    if (r == TT_OK) {
        r = api_object_key(rq, tt_object_name(object), &op->key, err);
    }
    if (r == TT_OK) {
        r = tt_managed_set(object, managed, err);
    }
    if (r) {
        return r;
    }
    rq->key = op->key;
    if (tt_version_get(op->admission.version, op->key)) {
        op->has_random = false; /* the next attempt generates another name */
        return TT_FAIL(err, TT_EEXISTS, "%s already exists",
                       api_object_title(rq, tt_object_name(object)));
    }
    api_write_warn(rq, op, object);
    api_schedule_set_saving(rq, &op->admission, object);
    op->action = API_WRITE_PUT;
    op->name = rq->status_name;
    op->http_status = 201;
    op->old_revision = 0;
    r = tt_admission_compare(&op->admission, op->key, 0, err);
    return r ? r : api_write_encode(rq, op, object, err);
}

int api_write_review(struct api_request *rq, struct api_write *op, struct tt_str body,
                     struct tt_str old, struct tt_err *err)
{
    const struct tt_subresource *sub = tt_kind_subresource(rq->kind, rq->path.subresource);
    struct tt_arena *scratch = rq->worker->scratch;
    yyjson_mut_doc *doc = NULL, *old_doc = NULL;
    if (op->admission.reviews == NULL) {
        return TT_OK;
    }
    TT_ASSERT(sub != NULL);
    int r = tt_json_parse(scratch, body, TT_JSON_DUPLICATES_REJECT, NULL, &doc, err);
    if (r == TT_OK && old.len > 0) {
        r = tt_json_parse(scratch, old, TT_JSON_DUPLICATES_REJECT, NULL, &old_doc, err);
    }
    /* The write applies to the object in the path, whatever the body's metadata contains. */
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    if (r == TT_OK && old.len == 0 &&
        !(tt_json_set_str(doc, root, "metadata.name", rq->path.name) &&
          tt_json_set_str(doc, root, "metadata.namespace", rq->path.ns))) {
        return TT_FAIL(err, TT_EBADREQUEST, "the metadata of the request body is invalid");
    }
    const char *version = tt_arena_printf(scratch, "%.*s%s%.*s", TT_STR_ARG(sub->group),
                                          sub->group.len > 0 ? "/" : "", TT_STR_ARG(sub->version));
    struct tt_review review = {.operation = old.len > 0 ? TT_REVIEW_UPDATE : TT_REVIEW_CREATE,
                               .kind = rq->kind,
                               .subresource = rq->path.subresource,
                               .ns = rq->path.ns,
                               .name = rq->path.name,
                               .body_kind = sub->kind,
                               .body_version =
                                   sub->version.len > 0 ? tt_str_c(version) : rq->kind->api_version,
                               .doc = doc,
                               .object = root,
                               .old = yyjson_mut_doc_get_root(old_doc)};
    return r ? r : tt_review_readonly(&op->admission, &review, err);
}
