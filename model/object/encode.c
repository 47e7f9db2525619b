/* Writes the stored form of an object (metadata first, without resourceVersion) and splices
 * resourceVersion back in for responses. */
#include "model/object/object.h"

#include "lib/json/find.h"
#include "model/crd/conversion.h"
#include "model/object/decode.h"
#include "model/object/deletion.h"
#include "model/object/renames.h"
#include "model/object/secret.h"
#include "model/object/storable.h"

enum { DEFAULTING_CHUNK = 16 << 10, DEFAULTING_SIZE_MAX = 64 << 20 };

static void write_key(struct tt_buf *buf, yyjson_mut_val *key)
{
    tt_json_mut_write(buf, key);
    tt_buf_char(buf, ':');
}

static void write_metadata(struct tt_buf *buf, yyjson_mut_val *metadata)
{
    size_t i, n;
    bool first = true;
    yyjson_mut_val *key, *item;
    yyjson_mut_obj_foreach(metadata, i, n, key, item)
    {
        struct tt_str name = tt_json_mut_str_of(key);
        if (tt_str_eq(name, TT_STR("resourceVersion"))) {
            continue;
        }
        if (!first) {
            tt_buf_char(buf, ',');
        }
        first = false;
        write_key(buf, key);
        tt_json_mut_write(buf, item);
    }
    tt_buf_char(buf, '}');
}

static bool is_head(struct tt_str name)
{
    return tt_str_eq(name, TT_STR("kind")) || tt_str_eq(name, TT_STR("apiVersion")) ||
           tt_str_eq(name, TT_STR("metadata"));
}

static int encode_as_is(const struct tt_object *object, size_t size_max, struct tt_buf *buf,
                        uint32_t *ret_splice, struct tt_err *err)
{
    size_t start = buf->len, i, n;
    yyjson_mut_val *metadata = yyjson_mut_obj_get(object->root, "metadata"), *key, *item;
    TT_ASSERT(yyjson_mut_obj_size(metadata) > 0);
    tt_buf_c(buf, "{\"kind\":\"");
    tt_buf_str(buf, object->kind->kind);
    tt_buf_c(buf, "\",\"apiVersion\":\"");
    tt_buf_str(buf, object->kind->api_version);
    tt_buf_c(buf, "\",\"metadata\":{");
    size_t splice = buf->len - start;
    write_metadata(buf, metadata);
    yyjson_mut_obj_foreach(object->root, i, n, key, item)
    {
        if (!is_head(tt_json_mut_str_of(key))) {
            tt_buf_char(buf, ',');
            write_key(buf, key);
            tt_json_mut_write(buf, item);
        }
    }
    if (yyjson_mut_obj_size(object->versions) > 0) {
        tt_buf_c(buf, ",\"" TT_VERSIONS_MEMBER "\":");
        tt_json_mut_write(buf, object->versions);
    }
    tt_buf_char(buf, '}');
    if (!tt_buf_ok(buf) || buf->len - start > size_max) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object is larger than %zu bytes", size_max);
    }
    *ret_splice = (uint32_t)splice;
    return TT_OK;
}

/* Converts an object from a storage alias to its stored kind and validates it again, because an
 * alias can carry fields that its own validation does not cover. */
static int convert_to_stored(const struct tt_object *object, struct tt_object *ret_stored,
                             struct tt_err *err)
{
    struct tt_issues issues;
    tt_issues_init(&issues, object->arena);
    int r = tt_object_copy_as_stored(object, ret_stored, err);
    return r == TT_OK ? tt_object_validate(ret_stored, &issues, err) : r;
}

/* Changes a custom resource to its storage version, and checks that form too if it differs. */
static int convert_custom(struct tt_object *object, struct tt_err *err)
{
    const yyjson_mut_val *checked = object->root;
    if (!tt_versions_to_storage(object)) {
        return TT_TOO_LARGE(err, "the object");
    }
    return object->root != checked ? tt_object_check_storable(object, err) : TT_OK;
}

/* Reports whether a custom resource exceeds its limit on values, each of which takes two bytes. */
static bool has_too_many_values(struct tt_str text)
{
    return text.len / 2 >= TT_CUSTOM_VALUES_MAX && tt_json_find_count(text) > TT_CUSTOM_VALUES_MAX;
}

int tt_object_encode(const struct tt_object *object, struct tt_buf *buf, uint32_t *ret_splice,
                     struct tt_err *err)
{
    struct tt_object stored = *object;
    int r = object->kind->alias != NULL ? convert_to_stored(object, &stored, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    r = tt_object_check_storable(&stored, err);
    if (r == TT_OK && stored.kind->schema != NULL) {
        r = convert_custom(&stored, err);
    }
    if (r != TT_OK) {
        return r;
    }
    size_t start = buf->len;
    size_t reserve = tt_object_is_deleting(&stored) ? 0 : TT_DELETION_RESERVE_SIZE;
    r = encode_as_is(&stored, tt_object_json_max(stored.kind) - reserve, buf, ret_splice, err);
    if (r != TT_OK) {
        return r;
    }
    struct tt_str text = tt_str_skip(tt_buf_view(buf), start);
    if (stored.kind->schema != NULL && !tt_object_is_deleting(&stored) &&
        has_too_many_values(text)) {
        return TT_FAIL(err, TT_ETOOLARGE, "the object has more than %d JSON values and keys",
                       TT_CUSTOM_VALUES_MAX);
    }
    tt_renames_store(buf, start);
    return tt_buf_ok(buf) ? TT_OK : TT_TOO_LARGE(err, "the object");
}

void tt_object_write_status(struct tt_buf *buf, yyjson_val *stored, yyjson_mut_val *status)
{
    size_t start = buf->len;
    bool is_written = false, is_first = true;
    yyjson_obj_iter it = yyjson_obj_iter_with(stored);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&it)) != NULL; is_first = false) {
        tt_buf_char(buf, is_first ? '{' : ',');
        tt_json_write(buf, key);
        tt_buf_char(buf, ':');
        if (tt_str_eq_c(tt_json_str_of(key), "status")) {
            tt_json_mut_write(buf, status);
            is_written = true;
        } else {
            tt_json_write(buf, yyjson_obj_iter_get_val(key));
        }
    }
    if (!is_written) {
        tt_buf_c(buf, ",\"status\":");
        tt_json_mut_write(buf, status);
    }
    tt_buf_char(buf, '}');
    tt_renames_store(buf, start);
}

size_t tt_object_splice(uint64_t revision, char out[TT_SPLICE_SIZE])
{
    static const char head[] = "\"resourceVersion\":\"";
    enum { HEAD_SIZE = sizeof head - 1 };
    _Static_assert(HEAD_SIZE + TT_U64_DIGITS_MAX + 2 <= TT_SPLICE_SIZE, "must fit any revision");
    memcpy(out, head, HEAD_SIZE); /* runs for every response; snprintf is too slow */
    size_t len = HEAD_SIZE + tt_u64_digits(revision, out + HEAD_SIZE);
    out[len++] = '"';
    out[len++] = ',';
    return len;
}

void tt_object_write_spliced(struct tt_buf *buf, struct tt_str stored, uint32_t splice,
                             uint64_t revision)
{
    char text[TT_SPLICE_SIZE];
    TT_ASSERT(splice < stored.len);
    size_t len = tt_object_splice(revision, text);
    tt_buf_str(buf, tt_str_head(stored, splice));
    tt_buf_append(buf, text, len);
    tt_buf_str(buf, tt_str_skip(stored, splice));
}

/* Applies the defaults to a stored custom resource and writes it to `text`, which it initializes.
 * Returns false if the result is too large to store. Defaults in the items of a long list can
 * exhaust an arena, so `object` must have one of its own. */
static bool write_defaulted(struct tt_object *object, struct tt_buf *text, uint32_t *ret_splice)
{
    const struct tt_type *type = object->kind->type;
    size_t size_max = TT_OBJECT_GROWN_MAX - TT_DELETION_RESERVE_SIZE;
    tt_buf_init(text, size_max);
    object->versions = NULL; /* not sent to clients */
    return kinds_missing_defaults_size(type, object->root) <= size_max &&
           kinds_fill_defaults(object->doc, type, object->root, false) &&
           encode_as_is(object, size_max, text, ret_splice, NULL) == TT_OK &&
           !has_too_many_values(tt_buf_view(text));
}

bool tt_object_defaults_overflow(const struct tt_object *object)
{
    size_t size = object->kind->schema != NULL
                      ? kinds_missing_defaults_size(object->kind->type, object->root)
                      : 0;
    if (size == 0 || size > TT_OBJECT_GROWN_MAX) {
        return size > 0;
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(DEFAULTING_CHUNK, DEFAULTING_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_object copy = {.kind = object->kind, .arena = arena, .doc = tt_json_new(arena)};
    uint32_t splice;
    copy.root = copy.doc != NULL ? tt_json_copy(copy.doc, object->root) : NULL;
    return copy.root == NULL || !write_defaulted(&copy, &text, &splice);
}

/* Copies `text`, whose splice is new_splice, to the arena. Returns "" and leaves *splice unchanged
 * if the arena is full. */
static struct tt_str keep_text(struct tt_arena *arena, const struct tt_buf *text,
                               uint32_t new_splice, uint32_t *splice)
{
    char *copy = tt_arena_strndup(arena, text->ptr, text->len);
    *splice = copy != NULL ? new_splice : *splice;
    return tt_str(copy, copy != NULL ? text->len : 0);
}

/* Returns stored JSON with the defaults that were added to the CRD since the write, or "" if they
 * do not fit. */
static struct tt_str default_stored(const struct tt_kind *kind, struct tt_arena *arena,
                                    struct tt_str stored, uint32_t *splice)
{
    TT_AUTO(tt_arena) own = tt_arena_new(DEFAULTING_CHUNK, DEFAULTING_SIZE_MAX);
    TT_AUTO_BUF struct tt_buf text = {0};
    struct tt_object object;
    uint32_t new_splice;
    bool ok = tt_object_stored(kind, own, stored, 0, &object, NULL) == TT_OK &&
              write_defaulted(&object, &text, &new_splice);
    return ok ? keep_text(arena, &text, new_splice, splice) : TT_STR("");
}

/* Converts stored JSON to a storage alias or another version. Returns "" if the arena is full. */
static struct tt_str convert_stored(const struct tt_kind *kind, struct tt_arena *arena,
                                    struct tt_str stored, uint32_t *splice)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_object object;
    uint32_t new_splice;
    /* An alias can double the size, by quoting fields in an annotation, and a list fails unless all
     * its objects can be converted. */
    size_t size_max = kind->alias != NULL ? (size_t)TT_JSON_SIZE_MAX : (size_t)TT_OBJECT_GROWN_MAX;
    tt_buf_init(&text, size_max);
    if (tt_object_stored(kind, arena, stored, 0, &object, NULL) != TT_OK) {
        return TT_STR("");
    }
    object.versions = NULL; /* not sent to clients */
    if (encode_as_is(&object, size_max, &text, &new_splice, NULL) != TT_OK) {
        return TT_STR("");
    }
    return keep_text(arena, &text, new_splice, splice);
}

struct tt_str tt_object_text(const struct tt_kind *kind, struct tt_arena *arena,
                             struct tt_str stored, uint64_t revision, uint32_t *splice)
{
    struct tt_str head = kind->head;
    bool needs_defaults = tt_object_may_lack_defaults(kind, revision);
    /* Never for a storage alias. */
    struct tt_str defaulted =
        needs_defaults ? default_stored(kind, arena, stored, splice) : TT_STR("");
    if (defaulted.len > 0) { /* otherwise serve it without the new defaults */
        return defaulted;
    }
    if (!tt_versions_available(kind, stored)) {
        return TT_STR("");
    }
    if (kind->alias != NULL || (kind->schema != NULL && tt_versions_present(stored))) {
        return convert_stored(kind, arena, stored, splice);
    }
    stored = tt_renames_serve(arena, stored);
    if (stored.len == 0 || head.len == 0 || tt_str_starts(stored, head)) {
        return stored;
    }
    size_t size = stored.len - *splice + head.len;
    char *copy = tt_arena_alloc(arena, size);
    if (copy == NULL) {
        return TT_STR("");
    }
    memcpy(copy, head.ptr, head.len);
    memcpy(copy + head.len, stored.ptr + *splice, stored.len - *splice);
    *splice = (uint32_t)head.len;
    return tt_str(copy, size);
}
