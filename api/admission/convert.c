#include "api/admission/convert.h"

#include "api/admission/context.h"
#include "base/json.h"
#include "base/rng.h"
#include "base/siphash.h"
#include "model/crd/conversion.h"

#define REVIEW_VERSION "apiextensions.k8s.io/v1"

enum { BODY_MAX = TT_OBJECT_GROWN_MAX + 4096, TIMEOUT_S = 30 };
_Static_assert(6 * BODY_MAX <= TT_CONVERSION_RESPONSE_SIZE_MAX, "must fit an escaped request");

static void write_request(struct tt_buf *buf, const struct tt_object *object,
                          const struct tt_kind *target, size_t *ret_uid_end)
{
    struct tt_json_writer w;
    char uid[TT_UUID_TEXT_SIZE];
    tt_uuid_v4(uid);
    tt_json_begin(&w, buf);
    tt_json_object(&w, NULL);
    tt_json_c(&w, "kind", "ConversionReview");
    tt_json_c(&w, "apiVersion", REVIEW_VERSION);
    tt_json_object(&w, "request");
    tt_json_c(&w, "uid", uid);
    *ret_uid_end = buf->len;
    tt_json_str(&w, "desiredAPIVersion", target->api_version);
    tt_json_array(&w, "objects");
    tt_json_raw(&w, NULL, TT_STR(""));
    tt_json_mut_write(buf, object->root);
    tt_json_array_end(&w);
    tt_json_object_end(&w);
    tt_json_object_end(&w);
}

static int failed(struct tt_admission *admission, const struct tt_object *object, const char *why,
                  struct tt_err *err)
{
    return admission_reject(
        admission, TT_EINTERNAL,
        tt_arena_printf(admission->arena, "conversion webhook for %.*s, Kind=%.*s failed: %s",
                        TT_STR_ARG(object->kind->api_version), TT_STR_ARG(object->kind->kind), why),
        err);
}

static int too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the object is too large to be converted");
}

/* Returns an error message if the webhook returned the wrong type or changed the object's identity,
 * else NULL. A webhook may change labels, annotations and fields outside metadata. */
static const char *check_converted(const struct tt_object *object, const struct tt_object *other)
{
    if (!tt_str_eq(tt_json_mut_get_str(other->root, "apiVersion"), other->kind->api_version) ||
        !tt_str_eq(tt_json_mut_get_str(other->root, "kind"), other->kind->kind)) {
        return "it returned a different apiVersion or kind";
    }
    return tt_str_eq(tt_object_name(object), tt_object_name(other)) &&
                   tt_str_eq(tt_object_uid(object), tt_object_uid(other))
               ? NULL
               : "it changed the name or uid of the object";
}

/* Parses the webhook's result into *other, whose kind and arena are set. */
static int read_response(struct tt_admission *admission, const struct tt_object *object,
                         const struct tt_webhook_call *call, struct tt_object *other,
                         struct tt_err *err)
{
    struct tt_issues ignored;
    yyjson_doc *doc = NULL;
    if (call->code != TT_OK) {
        return failed(admission, object, call->message, err);
    }
    size_t failure_count = tt_arena_failure_count(object->arena);
    if (tt_json_read_large(object->arena, call->response, TT_CONVERSION_RESPONSE_SIZE_MAX, &doc,
                           NULL) != TT_OK) {
        return tt_arena_failure_count(object->arena) != failure_count
                   ? too_large(err)
                   : failed(admission, object, "its response is not valid JSON", err);
    }
    yyjson_val *response = yyjson_obj_get(yyjson_doc_get_root(doc), "response");
    yyjson_val *list = yyjson_obj_get(response, "convertedObjects");
    struct tt_str message = tt_json_get_str(response, "result.message");
    if (!tt_str_eq_c(tt_json_get_str(response, "result.status"), "Success") ||
        yyjson_arr_size(list) != 1) {
        const char *text = tt_arena_printf(admission->arena, "%.*s", TT_STR_ARG(message));
        return failed(admission, object,
                      text != NULL && message.len > 0 ? text : "it did not convert the object",
                      err);
    }
    int r = tt_json_mutable(object->arena, yyjson_arr_get_first(list), &other->doc, err);
    if (r) {
        return r;
    }
    other->root = yyjson_mut_doc_get_root(other->doc);
    const char *problem = check_converted(object, other);
    if (problem != NULL) {
        return failed(admission, object, problem, err);
    }
    tt_issues_init(&ignored, object->arena);
    return tt_object_adopt(other, TT_FIELDS_IGNORE, &ignored, err);
}

/* Reports whether this attempt has already queued the conversion, such as for another webhook. */
static bool is_queued(const struct tt_reviews *reviews, const struct tt_webhook_call *probe)
{
    const struct tt_reviews queued = {.completed = reviews->pending};
    return tt_reviews_find(&queued, probe) != NULL;
}

static int convert_to(struct tt_admission *admission, const struct tt_object *object,
                      const struct tt_kind *target, struct tt_object *ret_other, struct tt_err *err)
{
    const struct tt_kind *kind = object->kind;
    *ret_other = (struct tt_object){.kind = target, .arena = object->arena};
    if (admission->reviews == NULL) {
        return TT_FAIL(err, TT_EUNAVAILABLE,
                       "the conversion webhook for %.*s cannot be called in this context",
                       TT_STR_ARG(kind->kind));
    }
    TT_AUTO_BUF struct tt_buf body;
    struct tt_webhook_call probe = {.webhook_id = UINT64_MAX - kind->defined_at,
                                    .ns_hash = tt_keyed_hash(tt_object_namespace(object)),
                                    .is_conversion = true,
                                    .version = REVIEW_VERSION};
    tt_buf_init(&body, BODY_MAX);
    write_request(&body, object, target, &probe.uid_end);
    if (!tt_buf_ok(&body)) {
        return too_large(err);
    }
    probe.body = tt_buf_view(&body);
    const struct tt_webhook_call *call = tt_reviews_find(admission->reviews, &probe);
    if (call != NULL) {
        return read_response(admission, object, call, ret_other, err);
    }
    if (is_queued(admission->reviews, &probe)) {
        return TT_FAIL(err, TT_EPENDING, "waiting for the conversion webhook");
    }
    const struct tt_webhook_options options = {
        .client = admission_freeze(admission, yyjson_mut_obj_get(kind->conversion, "clientConfig")),
        .name = kind->plural,
        .timeout_s = TIMEOUT_S};
    return tt_reviews_enqueue(admission->reviews, &probe, &options, err);
}

static int convert(struct tt_admission *admission, struct tt_object *object, struct tt_err *err)
{
    const struct tt_kind *kind = object->kind, *storage = tt_versions_storage(kind);
    bool is_pending = false;
    int r = TT_OK;
    /* The storage version comes last, because it is a sibling only if it is served. */
    for (size_t i = 0; r == TT_OK && i <= kind->sibling_count; i++) {
        bool is_last = i == kind->sibling_count;
        const struct tt_kind *target = is_last ? storage : kind->siblings[i];
        struct tt_object other;
        if (target == kind || (target == storage && !is_last)) {
            continue;
        }
        r = convert_to(admission, object, target, &other, err);
        if (r == TT_OK && is_last) {
            r = tt_object_default(&other, err);
        }
        if (r == TT_OK && !tt_versions_put(object, &other)) {
            r = too_large(err);
        }
        is_pending |= r == TT_EPENDING;
        r = r == TT_EPENDING ? TT_OK : r;
    }
    return r == TT_OK && is_pending
               ? TT_FAIL(err, TT_EPENDING, "waiting for the conversion webhook")
               : r;
}

int tt_admit_convert(struct tt_admission *admission, struct tt_object *object,
                     const struct tt_item *stored, struct tt_err *err)
{
    const struct tt_kind *kind = object->kind;
    struct tt_object old;
    if (kind->conversion == NULL && object->versions == NULL) {
        return TT_OK;
    }
    stored = stored != NULL && tt_versions_available(kind, stored->value.bytes) ? stored : NULL;
    int r = stored != NULL
                ? tt_object_stored(kind, admission->arena, stored->value.bytes, 0, &old, err)
                : TT_OK;
    bool is_same = r == TT_OK && stored != NULL && tt_versions_equal(object, &old);
    object->versions = is_same ? old.versions : NULL;
    return r || is_same || kind->conversion == NULL ? r : convert(admission, object, err);
}

/* Moves the version-specific content of `other` into `object`, which takes its version. */
static int replace_content(struct tt_object *object, const struct tt_object *other,
                           struct tt_err *err)
{
    const struct tt_kind *target = other->kind;
    /* Going through the cache keeps the metadata that a webhook may not change. */
    object->versions = NULL;
    if (!tt_versions_put(object, other) ||
        !tt_json_put(object->doc, object->root, TT_STR(TT_VERSIONS_MEMBER), object->versions)) {
        return too_large(err);
    }
    object->kind = target;
    if (!tt_versions_take(object) ||
        !tt_json_put_str(object->doc, object->root, TT_STR("apiVersion"), target->api_version)) {
        return too_large(err);
    }
    object->versions = NULL;
    return TT_OK;
}

int tt_convert_object(struct tt_admission *admission, struct tt_object *object,
                      const struct tt_kind *target, struct tt_err *err)
{
    struct tt_object other;
    int r = convert_to(admission, object, target, &other, err);
    return r != TT_OK ? r : replace_content(object, &other, err);
}

static int encode(const struct tt_object *object, struct tt_str *ret_text, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf buf;
    uint32_t splice;
    tt_buf_init(&buf, TT_OBJECT_GROWN_MAX);
    int r = tt_object_encode(object, &buf, &splice, err);
    if (r != TT_OK) {
        return r;
    }
    char *copy = tt_arena_strndup(object->arena, buf.ptr, buf.len);
    if (copy == NULL) {
        return too_large(err);
    }
    *ret_text = tt_str(copy, buf.len);
    return TT_OK;
}

int tt_convert_stored(struct tt_admission *admission, const struct tt_kind *kind,
                      enum tt_convert_mode mode, struct tt_str *text, struct tt_err *err)
{
    bool may_use_cache = mode == TT_CONVERT_CACHED || !kind->is_other_version;
    if (kind->conversion == NULL || (may_use_cache && tt_versions_available(kind, *text))) {
        return TT_OK;
    }
    const struct tt_kind *source = tt_versions_source(kind, admission->arena, *text);
    if (source == NULL) {
        return too_large(err);
    }
    if (tt_str_eq(source->api_version, kind->api_version)) {
        return TT_OK;
    }
    struct tt_object object;
    int r = tt_object_stored(source, admission->arena, *text, 0, &object, err);
    if (r == TT_OK && !tt_object_defaults_overflow(&object)) {
        r = tt_object_default(&object, err);
    }
    if (r == TT_OK) {
        r = tt_convert_object(admission, &object, kind, err);
    }
    if (r != TT_OK) {
        return r;
    }
    return encode(&object, text, err);
}

int tt_convert_unchanged(struct tt_admission *admission, struct tt_object *object,
                         struct tt_str stored, struct tt_err *err)
{
    const struct tt_kind *storage = tt_versions_storage(object->kind);
    struct tt_object other;
    object->versions = NULL;
    if (object->kind == storage) {
        return TT_OK;
    }
    int r = tt_convert_stored(admission, storage, TT_CONVERT_CACHED, &stored, err);
    r = r ? r : tt_object_stored(storage, object->arena, stored, 0, &other, err);
    if (r == TT_OK && !tt_object_defaults_overflow(&other)) {
        r = tt_object_default(&other, err);
    }
    if (r != TT_OK) {
        return r;
    }
    object->root = tt_json_copy_values(object->doc, object->root);
    return object->root != NULL ? replace_content(object, &other, err) : too_large(err);
}
