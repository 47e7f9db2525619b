/* The uid comes first in the request, so that equivalent bodies are byte-identical after it. */
#include "api/admission/review_text.h"

#include "api/admission/deputy.h"
#include "base/json.h"
#include "base/rng.h"

#define V1      "admission.k8s.io/v1"
#define V1BETA1 "admission.k8s.io/v1beta1"

enum { ATTRIBUTES_CHUNK = 8 << 10, ATTRIBUTES_SIZE_MAX = 1 << 20 };

/* ---- request ---- */

/* Returns the first version that both sides support. The schema guarantees that there is one. */
static const char *version_of(const struct tt_webhook *webhook)
{
    size_t i, n;
    yyjson_val *version;
    yyjson_arr_foreach(yyjson_obj_get(webhook->root, "admissionReviewVersions"), i, n, version)
    {
        if (tt_str_eq_c(tt_json_str_of(version), "v1beta1")) {
            return V1BETA1;
        }
        if (tt_str_eq_c(tt_json_str_of(version), "v1")) {
            return V1;
        }
    }
    return V1;
}

/* Builds the attributes of a request. They borrow their strings. */
struct builder {
    yyjson_mut_doc *doc;
    bool ok;
};

static yyjson_mut_val *put(struct builder *b, yyjson_mut_val *object, const char *key,
                           yyjson_mut_val *value)
{
    b->ok &= yyjson_mut_obj_add_val(b->doc, object, key, value);
    return value;
}

static yyjson_mut_val *text_of(const struct builder *b, struct tt_str text)
{
    return yyjson_mut_strn(b->doc, text.len > 0 ? text.ptr : "", text.len);
}

static yyjson_mut_val *list_of(struct builder *b, const struct tt_str *texts, size_t count)
{
    yyjson_mut_val *list = yyjson_mut_arr(b->doc);
    for (size_t i = 0; i < count; i++) {
        b->ok &= yyjson_mut_arr_append(list, text_of(b, texts[i]));
    }
    return list;
}

static yyjson_mut_val *kind_of(struct builder *b, const struct tt_review *review,
                               const struct tt_kind *kind)
{
    struct tt_str group = kind->group, version = kind->version, name = kind->kind;
    yyjson_mut_val *object = yyjson_mut_obj(b->doc);
    if (review->body_kind.len > 0) {
        version = review->body_version;
        name = review->body_kind;
        group = TT_STR("");
        if (tt_str_find(version, '/') >= 0) {
            (void)tt_str_cut(&version, '/', &group); /* the separator exists */
        }
    }
    put(b, object, "group", text_of(b, group));
    put(b, object, "version", text_of(b, version));
    put(b, object, "kind", text_of(b, name));
    return object;
}

static yyjson_mut_val *resource_of(struct builder *b, const struct tt_kind *kind)
{
    yyjson_mut_val *object = yyjson_mut_obj(b->doc);
    put(b, object, "group", text_of(b, kind->group));
    put(b, object, "version", text_of(b, kind->version));
    put(b, object, "resource", text_of(b, kind->plural));
    return object;
}

static yyjson_mut_val *user_of(struct builder *b, const struct tt_subject *subject)
{
    const struct tt_str group = TT_STR("system:authenticated");
    yyjson_mut_val *user = yyjson_mut_obj(b->doc);
    put(b, user, "username",
        text_of(b, subject ? subject->user : TT_STR("system:kube-controller-manager")));
    if (subject != NULL && subject->uid.len > 0) {
        put(b, user, "uid", text_of(b, subject->uid));
    }
    put(b, user, "groups",
        subject ? list_of(b, subject->groups, subject->group_count) : list_of(b, &group, 1));
    if (subject != NULL && subject->extra_count > 0) {
        yyjson_mut_val *all = put(b, user, "extra", yyjson_mut_obj(b->doc));
        for (const struct tt_subject_extra *extra = subject->extra;
             extra < subject->extra + subject->extra_count; extra++) {
            b->ok &= yyjson_mut_obj_add(all, text_of(b, extra->key),
                                        list_of(b, extra->values, extra->value_count));
        }
    }
    return user;
}

/* Writes the object with the apiVersion of request->as. The caller converts its other fields. */
static void write_object(struct tt_json_writer *w, const char *key, yyjson_mut_val *object,
                         const struct review_request *request)
{
    bool is_other = request->as != request->review->kind && request->review->body_kind.len == 0;
    yyjson_mut_val *version = is_other ? yyjson_mut_obj_get(object, "apiVersion") : NULL;
    if (object == NULL) {
        tt_json_c(w, key, NULL);
        return;
    }
    tt_json_raw(w, key, TT_STR(""));
    yyjson_mut_val saved = {0};
    if (version != NULL) {
        struct tt_str api_version = request->as->api_version;
        saved = *version;
        /* The value exists in the object. */
        (void)yyjson_mut_set_strn(version, api_version.ptr, api_version.len);
    }
    tt_json_mut_write(w->buf, object);
    if (version != NULL) {
        *version = saved;
    }
}

static yyjson_mut_val *options_of(struct builder *b, const struct tt_review *review)
{
    static const char *const kinds[] = {[TT_REVIEW_CREATE] = "CreateOptions",
                                        [TT_REVIEW_UPDATE] = "UpdateOptions",
                                        [TT_REVIEW_DELETE] = "DeleteOptions"};
    if (review->operation == TT_REVIEW_CONNECT) {
        return yyjson_mut_null(b->doc);
    }
    yyjson_mut_val *options = yyjson_mut_obj(b->doc);
    put(b, options, "kind", yyjson_mut_str(b->doc, kinds[review->operation]));
    put(b, options, "apiVersion", text_of(b, TT_STR("meta.k8s.io/v1")));
    return options;
}

yyjson_mut_val *review_attributes(const struct review_request *request,
                                  const struct tt_admission *admission)
{
    const struct tt_review *review = request->review;
    struct builder b = {.doc = tt_json_new(admission->arena), .ok = true};
    yyjson_mut_val *root = yyjson_mut_obj(b.doc);
    put(&b, root, "kind", kind_of(&b, review, request->as));
    put(&b, root, "resource", resource_of(&b, request->as));
    put(&b, root, "requestKind", kind_of(&b, review, review->kind));
    put(&b, root, "requestResource", resource_of(&b, review->kind));
    if (review->subresource.len > 0) {
        put(&b, root, "subResource", text_of(&b, review->subresource));
        put(&b, root, "requestSubResource", text_of(&b, review->subresource));
    }
    put(&b, root, "name", text_of(&b, review->name));
    put(&b, root, "namespace", text_of(&b, review->ns));
    put(&b, root, "operation", yyjson_mut_str(b.doc, tt_review_operation_name(review->operation)));
    put(&b, root, "userInfo", user_of(&b, admission_writer(admission)));
    put(&b, root, "dryRun", yyjson_mut_bool(b.doc, admission->reviews->is_dry_run));
    put(&b, root, "options", options_of(&b, review));
    return b.ok ? root : NULL;
}

static void write_attributes(struct tt_json_writer *w, const struct review_request *request,
                             const struct tt_admission *admission)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ATTRIBUTES_CHUNK, ATTRIBUTES_SIZE_MAX);
    const struct tt_admission scratch = {
        .arena = arena, .subject = admission_writer(admission), .reviews = admission->reviews};
    yyjson_mut_val *attributes = review_attributes(request, &scratch), *key, *value;
    size_t i, n;
    w->buf->failed |= attributes == NULL;
    yyjson_mut_obj_foreach(attributes, i, n, key, value)
    {
        tt_json_raw(w, yyjson_mut_get_str(key), TT_STR(""));
        tt_json_mut_write(w->buf, value);
    }
}

const char *review_write(struct tt_buf *buf, const struct review_request *request,
                         const struct tt_admission *admission, size_t *ret_uid_end)
{
    const char *version = version_of(request->webhook);
    struct tt_json_writer w;
    char uid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uid);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "AdmissionReview");
    tt_json_c(&w, "apiVersion", version);
    tt_json_object(&w, "request");
    tt_json_c(&w, "uid", uid);
    *ret_uid_end = buf->len;
    write_attributes(&w, request, admission);
    write_object(&w, "object", request->review->object, request);
    write_object(&w, "oldObject", request->review->old, request);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
    return version;
}

/* ---- response ---- */

/* Returns the error code closest to an HTTP status. */
static int code_of(int64_t status)
{
    static const int codes[] = {TT_EUNAUTHORIZED, TT_EFORBIDDEN, TT_ENOTFOUND,   TT_EMETHOD,
                                TT_ECONFLICT,     TT_EEXPIRED,   TT_ETOOLARGE,   TT_EINVALID,
                                TT_EBUSY,         TT_EINTERNAL,  TT_EUNAVAILABLE};
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        if (tt_err_http_status(codes[i]) == status) {
            return codes[i];
        }
    }
    return status > 500 ? TT_EINTERNAL : TT_EBADREQUEST;
}

static void read_patch(struct tt_arena *arena, yyjson_val *response, bool is_v1,
                       struct review_response *result)
{
    struct tt_str encoded = tt_json_get_str(response, "patch");
    struct tt_str type = tt_json_get_str(response, "patchType");
    if (encoded.len == 0) {
        return;
    }
    char *patch = tt_arena_alloc(arena, encoded.len);
    ptrdiff_t size = patch != NULL ? tt_base64_decode(encoded, patch, encoded.len) : -1;
    if (size < 0) {
        result->problem = "webhook returned response.patch which is not base64";
    } else if (!tt_str_eq_c(type, "JSONPatch") && (is_v1 || type.len > 0)) {
        result->problem = "webhook returned response.patch but not response.patchType JSONPatch";
    } else {
        result->patch = tt_str(patch, (size_t)size);
    }
}

static const char *check_envelope(const struct tt_webhook_call *call, yyjson_val *root, bool is_v1)
{
    yyjson_val *response = yyjson_obj_get(root, "response");
    struct tt_str version = tt_json_get_str(root, "apiVersion");
    /* uid_end follows the closing quotation mark. */
    struct tt_str uid =
        tt_str(call->body.ptr + call->uid_end - TT_UUID_TEXT_SIZE, TT_UUID_TEXT_SIZE - 1);
    bool names_version = tt_str_eq_c(version, call->version) &&
                         tt_str_eq_c(tt_json_get_str(root, "kind"), "AdmissionReview");
    if (!names_version && (is_v1 || version.len > 0)) {
        return "expected webhook response of the AdmissionReview version that was sent";
    }
    if (!yyjson_is_obj(response)) {
        return "webhook response was absent";
    }
    if (is_v1 && !tt_str_eq(tt_json_get_str(response, "uid"), uid)) {
        return "expected response.uid to match the request's uid";
    }
    return NULL;
}

void review_read(struct tt_arena *arena, const struct tt_webhook_call *call,
                 struct review_response *ret_response)
{
    yyjson_doc *doc = NULL;
    if (tt_json_read(arena, call->response, &doc, NULL) != TT_OK) {
        *ret_response = (struct review_response){.problem = "webhook response is not valid JSON"};
        return;
    }
    yyjson_val *root = yyjson_doc_get_root(doc), *response = yyjson_obj_get(root, "response");
    bool is_v1 = strcmp(call->version, V1) == 0;
    struct review_response result = {.problem = check_envelope(call, root, is_v1)};
    result.is_allowed = yyjson_is_true(yyjson_obj_get(response, "allowed"));
    result.message = tt_json_get_str(response, "status.message");
    result.reason = tt_json_get_str(response, "status.reason");
    result.code = code_of(tt_json_get_i64(response, "status.code", 0));
    result.warnings = yyjson_obj_get(response, "warnings");
    if (result.problem == NULL) {
        read_patch(arena, response, is_v1, &result);
    }
    *ret_response = result;
}
