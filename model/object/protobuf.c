/* Converts protobuf to JSON using the field numbers in the schemas.
 * One pass over the message builds a document in a private arena, which is then written. Zero
 * values of non-pointer fields are omitted, because encoders write them for unset fields. Unknown
 * field numbers are skipped. Failure modes: truncated or overlong varints, wrong wire types,
 * invalid UTF-8, nesting beyond TT_JSON_DEPTH_MAX, and output beyond the buffer's limit. */
#include "model/object/protobuf.h"

#include "base/clock.h"
#include "lib/json/json.h"
#include "model/schema/quantity.h"

enum {
    ARENA_CHUNK = 16 << 10,
    ARENA_MAX = 64 << 20,
    MAGIC_SIZE = 4,
    FIELDS_MAX = 1 << 20, /* per body */
    INLINE_BASE = 32,     /* exceeds every embedded field number */
};
static const int64_t year_1_s = -62135596800;
static const int64_t year_9999_s = 253402300799;
enum wire { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_BYTES = 2, WIRE_FIXED32 = 5 };

struct reader {
    struct tt_str rest; /* unread input; borrowed */
};
/* One field of a message. */
struct item {
    uint64_t number;     /* field number; > 0 */
    enum wire wire;      /* selects value or bytes */
    uint64_t value;      /* varint, fixed */
    struct tt_str bytes; /* WIRE_BYTES */
};
struct conversion {
    yyjson_mut_doc *doc;    /* the result, in the arena */
    struct tt_arena *arena; /* private to this conversion */
    size_t fields;          /* fields read so far */
    struct tt_err *err;     /* borrowed */
};

static int convert_message(struct conversion *c, const struct tt_type *type, uint32_t inlined,
                           struct tt_str bytes, yyjson_mut_val *out, unsigned depth);
static int convert_value(struct conversion *c, const struct tt_type *type, const struct item *item,
                         unsigned depth, yyjson_mut_val **ret);

static int malformed(struct tt_err *err, const char *why)
{
    return TT_FAIL(err, TT_EBADREQUEST, "malformed protobuf body: %s", why);
}

static int no_memory(struct conversion *c)
{
    return TT_FAIL(c->err, TT_ETOOLARGE, "the body needs more memory than one request may use");
}

static bool read_varint(struct reader *r, uint64_t *ret)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < 10 && i < r->rest.len; i++) {
        uint8_t byte = (uint8_t)r->rest.ptr[i];
        value |= (uint64_t)(byte & 0x7f) << (7 * i);
        if ((byte & 0x80) == 0) {
            r->rest = tt_str_skip(r->rest, i + 1);
            *ret = value;
            return true;
        }
    }
    return false;
}

static bool read_fixed(struct reader *r, size_t size, uint64_t *ret)
{
    uint64_t value = 0;
    if (r->rest.len < size) {
        return false;
    }
    for (size_t i = 0; i < size; i++) {
        value |= (uint64_t)(uint8_t)r->rest.ptr[i] << (8 * i);
    }
    r->rest = tt_str_skip(r->rest, size);
    *ret = value;
    return true;
}

static bool read_item(struct reader *r, struct item *ret)
{
    uint64_t tag, size;
    if (!read_varint(r, &tag)) {
        return false;
    }
    ret->number = tag >> 3;
    ret->wire = (enum wire)(tag & 7);
    switch (tag & 7) {
    case WIRE_VARINT:
        return ret->number > 0 && read_varint(r, &ret->value);
    case WIRE_FIXED64:
        return ret->number > 0 && read_fixed(r, 8, &ret->value);
    case WIRE_FIXED32:
        return ret->number > 0 && read_fixed(r, 4, &ret->value);
    case WIRE_BYTES:
        if (ret->number == 0 || !read_varint(r, &size) || size > r->rest.len) {
            return false;
        }
        ret->bytes = tt_str_head(r->rest, size);
        r->rest = tt_str_skip(r->rest, size);
        return true;
    default:
        return false;
    }
}

/* Reports whether a message parses completely. Check this before find_field, which cannot
 * distinguish a truncated message from a shorter one. */
static bool is_complete(struct tt_str message)
{
    struct reader r = {message};
    struct item item;
    while (r.rest.len > 0) {
        if (!read_item(&r, &item)) {
            return false;
        }
    }
    return true;
}

/* Finds the last field with this number in a small, complete message such as a Quantity, a Time or
 * a map entry. */
static bool find_field(struct tt_str message, uint64_t number, enum wire wire, struct item *ret)
{
    struct reader r = {message};
    struct item item;
    bool found = false;
    while (r.rest.len > 0 && read_item(&r, &item)) {
        if (item.number == number && item.wire == wire) {
            *ret = item;
            found = true;
        }
    }
    return found;
}

static int64_t find_int(struct tt_str message, uint64_t number)
{
    struct item item;
    return find_field(message, number, WIRE_VARINT, &item) ? (int64_t)item.value : 0;
}

static int new_string(struct conversion *c, struct tt_str text, yyjson_mut_val **ret)
{
    if (!tt_utf8_valid(text) || (text.len > 0 && memchr(text.ptr, 0, text.len) != NULL)) {
        return malformed(c->err, "a string is not valid UTF-8 text");
    }
    *ret = yyjson_mut_strncpy(c->doc, text.len > 0 ? text.ptr : "", text.len);
    return *ret != NULL ? TT_OK : no_memory(c);
}

static int new_base64(struct conversion *c, struct tt_str bytes, yyjson_mut_val **ret)
{
    char *text = tt_arena_alloc(c->arena, tt_base64_encoded_size(bytes.len) + 1);
    if (text == NULL) {
        return no_memory(c);
    }
    size_t len = tt_base64_encode(bytes.ptr, bytes.len, text);
    *ret = yyjson_mut_strn(c->doc, text, len);
    return *ret != NULL ? TT_OK : no_memory(c);
}

/* Converts a Timestamp {1 seconds, 2 nanos}. For an empty message, *ret stays NULL. */
static int new_time(struct conversion *c, struct tt_str message, bool micro, yyjson_mut_val **ret)
{
    char text[TT_TIME_TEXT_SIZE];
    int64_t seconds = find_int(message, 1), nanos = find_int(message, 2);
    if (message.len == 0) {
        return TT_OK;
    }
    if (seconds < year_1_s || seconds > year_9999_s || nanos < 0 || nanos > 999999999) {
        return malformed(c->err, "a time is out of range");
    }
    const struct tt_time time = {
        .wall_s = seconds, .fraction = (uint32_t)(nanos / 1000), .digits = micro ? 6 : 0};
    return new_string(c, tt_str(text, tt_time_write(&time, text)), ret);
}

static int new_int_or_string(struct conversion *c, struct tt_str message, yyjson_mut_val **ret)
{
    struct item item;
    if (find_int(message, 1) == 0) {
        *ret = yyjson_mut_sint(c->doc, (int32_t)find_int(message, 2));
        return *ret != NULL ? TT_OK : no_memory(c);
    }
    return new_string(c, find_field(message, 3, WIRE_BYTES, &item) ? item.bytes : TT_STR(""), ret);
}

static int new_duration(struct conversion *c, struct tt_str message, yyjson_mut_val **ret)
{
    char text[TT_DURATION_TEXT_SIZE];
    size_t len = tt_duration_format(find_int(message, 1), text);
    return new_string(c, tt_str(text, len), ret);
}

static int new_object(struct conversion *c, const struct tt_type *type, struct tt_str message,
                      unsigned depth, yyjson_mut_val **ret)
{
    if (depth >= TT_JSON_DEPTH_MAX) {
        return malformed(c->err, "messages are nested too deeply");
    }
    *ret = yyjson_mut_obj(c->doc);
    return *ret != NULL ? convert_message(c, type, 0, message, *ret, depth + 1) : no_memory(c);
}

/* Reports whether wire is the expected wire type for type. */
static bool wire_fits(const struct tt_type *type, enum wire wire)
{
    switch (type->kind) {
    case TT_TYPE_INT32:
    case TT_TYPE_INT64:
    case TT_TYPE_BOOL:
        return wire == WIRE_VARINT;
    case TT_TYPE_NUMBER:
        return wire == WIRE_FIXED64;
    case TT_TYPE_OBJECT:
    case TT_TYPE_LIST:
    case TT_TYPE_MAP:
    case TT_TYPE_STRING:
    case TT_TYPE_QUANTITY:
    case TT_TYPE_INT_OR_STRING:
    case TT_TYPE_TIME:
    case TT_TYPE_MICRO_TIME:
    case TT_TYPE_DURATION:
    case TT_TYPE_BYTES:
    case TT_TYPE_ANY:
        break;
    }
    return wire == WIRE_BYTES;
}

static int new_number(struct conversion *c, const struct tt_type *type, uint64_t value,
                      yyjson_mut_val **ret)
{
    double real;
    memcpy(&real, &value, sizeof real);
    *ret = type->kind == TT_TYPE_BOOL     ? yyjson_mut_bool(c->doc, value != 0)
           : type->kind == TT_TYPE_INT32  ? yyjson_mut_sint(c->doc, (int32_t)(uint32_t)value)
           : type->kind == TT_TYPE_NUMBER ? yyjson_mut_real(c->doc, real)
                                          : yyjson_mut_sint(c->doc, (int64_t)value);
    return *ret != NULL ? TT_OK : no_memory(c);
}

/* Reports whether type is a scalar in JSON but a message on the wire. */
static bool is_wrapped_scalar(const struct tt_type *type)
{
    return type->kind == TT_TYPE_QUANTITY || type->kind == TT_TYPE_INT_OR_STRING ||
           type->kind == TT_TYPE_TIME || type->kind == TT_TYPE_MICRO_TIME ||
           type->kind == TT_TYPE_DURATION;
}

/* Converts an arbitrary JSON value, which is encoded as text in field 1 of a message. */
static int new_any(struct conversion *c, struct tt_str message, yyjson_mut_val **ret)
{
    struct item raw;
    yyjson_mut_doc *doc = NULL;
    if (!is_complete(message)) {
        return malformed(c->err, "a message is truncated");
    }
    if (!find_field(message, 1, WIRE_BYTES, &raw) || raw.bytes.len == 0) {
        return TT_OK; /* absent */
    }
    int r = tt_json_parse(c->arena, raw.bytes, TT_JSON_DUPLICATES_REJECT, NULL, &doc, c->err);
    if (r == TT_OK) {
        *ret = tt_json_copy(c->doc, yyjson_mut_doc_get_root(doc));
        r = *ret != NULL ? TT_OK : no_memory(c);
    }
    return r;
}

static int convert_value(struct conversion *c, const struct tt_type *type, const struct item *item,
                         unsigned depth, yyjson_mut_val **ret)
{
    struct item inner;
    *ret = NULL;
    if (!wire_fits(type, item->wire)) {
        return malformed(c->err, "a field has the wrong wire type");
    }
    if (is_wrapped_scalar(type) && !is_complete(item->bytes)) {
        return malformed(c->err, "a message is truncated");
    }
    switch (type->kind) {
    case TT_TYPE_STRING:
        return new_string(c, item->bytes, ret);
    case TT_TYPE_INT32:
    case TT_TYPE_INT64:
    case TT_TYPE_BOOL:
    case TT_TYPE_NUMBER:
        return new_number(c, type, item->value, ret);
    case TT_TYPE_QUANTITY:
        return new_string(
            c, find_field(item->bytes, 1, WIRE_BYTES, &inner) ? inner.bytes : TT_STR("0"), ret);
    case TT_TYPE_INT_OR_STRING:
        return new_int_or_string(c, item->bytes, ret);
    case TT_TYPE_TIME:
    case TT_TYPE_MICRO_TIME:
        return new_time(c, item->bytes, type->kind == TT_TYPE_MICRO_TIME, ret);
    case TT_TYPE_DURATION:
        return new_duration(c, item->bytes, ret);
    case TT_TYPE_BYTES:
        return new_base64(c, item->bytes, ret);
    case TT_TYPE_OBJECT:
        return new_object(c, type, item->bytes, depth, ret);
    case TT_TYPE_ANY:
        return new_any(c, item->bytes, ret);
    case TT_TYPE_LIST: /* never an element of a list or map */
    case TT_TYPE_MAP:
        break;
    }
    return TT_OK;
}

/* Returns the list or map for a field, creating it on first use. */
static yyjson_mut_val *container(struct conversion *c, const struct tt_field *field,
                                 yyjson_mut_val *out)
{
    yyjson_mut_val *val = tt_json_member(out, field->name);
    if (val == NULL) {
        val = field->type->kind == TT_TYPE_LIST ? yyjson_mut_arr(c->doc) : yyjson_mut_obj(c->doc);
        if (!tt_json_put(c->doc, out, field->name, val)) {
            return NULL;
        }
    }
    return val;
}

static int convert_element(struct conversion *c, const struct tt_field *field,
                           const struct item *item, yyjson_mut_val *out, unsigned depth)
{
    yyjson_mut_val *list = container(c, field, out), *val = NULL;
    if (list == NULL) {
        return no_memory(c);
    }
    int r = convert_value(c, field->type->item, item, depth + 1, &val);
    if (r == TT_OK && val != NULL && !yyjson_mut_arr_append(list, val)) {
        r = no_memory(c);
    }
    return r;
}

/* Converts a map entry {1 key, 2 value}. */
static int convert_entry(struct conversion *c, const struct tt_field *field,
                         const struct item *item, yyjson_mut_val *out, unsigned depth)
{
    yyjson_mut_val *map = container(c, field, out), *key = NULL, *val = NULL;
    struct item part, value = {.number = 2, .wire = WIRE_BYTES, .bytes = TT_STR("")};
    if (map == NULL) {
        return no_memory(c);
    }
    if (item->wire != WIRE_BYTES) {
        return malformed(c->err, "a map entry has the wrong wire type");
    }
    if (!is_complete(item->bytes)) {
        return malformed(c->err, "a map entry is truncated");
    }
    int r = new_string(c, find_field(item->bytes, 1, WIRE_BYTES, &part) ? part.bytes : TT_STR(""),
                       &key);
    (void)find_field(item->bytes, 2, WIRE_BYTES, &value); /* absent means the zero value */
    if (r == TT_OK) {
        r = convert_value(c, field->type->item, &value, depth + 1, &val);
    }
    if (r == TT_OK && val != NULL && !yyjson_mut_obj_add(map, key, val)) {
        r = no_memory(c);
    }
    return r;
}

static bool is_zero(yyjson_mut_val *val)
{
    return (yyjson_mut_is_str(val) && yyjson_mut_get_len(val) == 0) ||
           (yyjson_mut_is_bool(val) && !yyjson_mut_get_bool(val)) ||
           (yyjson_mut_is_sint(val) && yyjson_mut_get_sint(val) == 0) ||
           (yyjson_mut_is_uint(val) && yyjson_mut_get_uint(val) == 0);
}

/* Converts a JSONSchemaPropsOrBool {1 allows, 2 schema} to true, false or a schema. The schema has
 * the type of the enclosing message. */
static int convert_schema_or_bool(struct conversion *c, const struct tt_type *type,
                                  const struct tt_field *field, struct tt_str message,
                                  yyjson_mut_val *out, unsigned depth)
{
    struct item schema;
    yyjson_mut_val *val = yyjson_mut_bool(c->doc, find_int(message, 1) != 0);
    int r = find_field(message, 2, WIRE_BYTES, &schema)
                ? new_object(c, type, schema.bytes, depth, &val)
                : TT_OK;
    return r == TT_OK && !tt_json_put(c->doc, out, field->name, val) ? no_memory(c) : r;
}

static bool is_schema_or_bool(const struct tt_field *field, const struct item *item)
{
    struct item allows;
    return field->type->kind == TT_TYPE_ANY && item->wire == WIRE_BYTES &&
           is_complete(item->bytes) && find_field(item->bytes, 1, WIRE_VARINT, &allows);
}

static int convert_field(struct conversion *c, const struct tt_field *field,
                         const struct item *item, yyjson_mut_val *out, unsigned depth)
{
    yyjson_mut_val *val = NULL;
    if (field->type->kind == TT_TYPE_LIST) {
        return convert_element(c, field, item, out, depth);
    }
    if (field->type->kind == TT_TYPE_MAP) {
        return convert_entry(c, field, item, out, depth);
    }
    int r = convert_value(c, field->type, item, depth, &val);
    bool unset = val == NULL ||
                 (!field->pointer && is_zero(val) && field->type->kind != TT_TYPE_INT_OR_STRING);
    if (r == TT_OK && !unset && !tt_json_put(c->doc, out, field->name, val)) {
        r = no_memory(c);
    }
    return r;
}

/* Combines the field numbers of nested embedded messages, whose fields share one JSON object. */
static uint32_t inline_path(uint32_t outer, const struct item *item)
{
    return item->number < INLINE_BASE ? outer * INLINE_BASE + (uint32_t)item->number : 0;
}

static bool is_embedded(const struct tt_field *field, uint32_t path)
{
    return path > 0 && (field->proto_inline == path || field->proto_inline / INLINE_BASE == path);
}

/* Converts the fields of a message into out. inlined identifies the embedded message whose fields
 * belong to the same JSON object, or is 0. */
static int convert_message(struct conversion *c, const struct tt_type *type, uint32_t inlined,
                           struct tt_str bytes, yyjson_mut_val *out, unsigned depth)
{
    struct reader reader = {bytes};
    struct item item;
    while (reader.rest.len > 0) {
        const struct tt_field *found = NULL;
        bool embeds = false;
        if (!read_item(&reader, &item) || ++c->fields > FIELDS_MAX) {
            return malformed(c->err, "a message is truncated or has too many fields");
        }
        for (uint32_t i = 0; i < type->field_count; i++) {
            const struct tt_field *field = &type->fields[i];
            if (field->proto == item.number && field->proto_inline == inlined) {
                found = field;
            }
            embeds |= is_embedded(field, inline_path(inlined, &item));
        }
        int r = TT_OK;
        if (found != NULL && is_schema_or_bool(found, &item)) {
            r = convert_schema_or_bool(c, type, found, item.bytes, out, depth);
        } else if (found != NULL) {
            r = convert_field(c, found, &item, out, depth);
        } else if (embeds && item.wire == WIRE_BYTES) {
            r = convert_message(c, type, inline_path(inlined, &item), item.bytes, out, depth);
        }
        if (r < 0) {
            return r;
        }
    }
    return TT_OK;
}

bool tt_proto_body_is(struct tt_str body)
{
    return body.len >= MAGIC_SIZE && memcmp(body.ptr, "k8s", MAGIC_SIZE) == 0;
}

static const struct tt_type *find_type(const struct tt_kinds *kinds, struct tt_str api_version,
                                       struct tt_str kind)
{
    static const char *const packages[] = {
        "io.k8s.apimachinery.pkg.apis.meta.v1.", "io.k8s.api.autoscaling.v1.",
        "io.k8s.api.authentication.v1.", "io.k8s.api.policy.v1.", "io.k8s.api.core.v1."};
    const struct tt_kind *found = tt_kinds_kind(kinds, api_version, kind);
    const struct tt_type *type = found != NULL ? found->type : NULL;
    for (size_t i = 0; type == NULL && i < sizeof packages / sizeof packages[0]; i++) {
        TT_AUTO_BUF struct tt_buf name;
        tt_buf_init(&name, 512);
        tt_buf_printf(&name, "%s%.*s", packages[i], TT_STR_ARG(tt_str_head(kind, 256)));
        type = tt_kinds_type(kinds, tt_buf_view(&name));
    }
    return type;
}

static int convert_body(struct conversion *c, const struct tt_type *type, struct tt_str raw,
                        struct tt_str api_version, struct tt_str kind)
{
    c->doc = tt_json_new(c->arena);
    yyjson_mut_val *root = c->doc != NULL ? yyjson_mut_obj(c->doc) : NULL;
    if (root == NULL || !tt_json_put_str(c->doc, root, TT_STR("kind"), kind) ||
        !tt_json_put_str(c->doc, root, TT_STR("apiVersion"), api_version)) {
        return no_memory(c);
    }
    yyjson_mut_doc_set_root(c->doc, root);
    return convert_message(c, type, 0, raw, root, 0);
}

int tt_proto_body_to_json(const struct tt_kinds *kinds, struct tt_str body, struct tt_buf *buf,
                          struct tt_err *err)
{
    struct item meta, raw, part;
    if (!tt_proto_body_is(body)) {
        return malformed(err, "the k8s prefix is missing");
    }
    struct tt_str envelope = tt_str_skip(body, MAGIC_SIZE);
    if (!is_complete(envelope)) {
        return malformed(err, "the envelope is truncated");
    }
    if (!find_field(envelope, 1, WIRE_BYTES, &meta) || !is_complete(meta.bytes)) {
        return malformed(err, "the envelope has no type");
    }
    struct tt_str api = find_field(meta.bytes, 1, WIRE_BYTES, &part) ? part.bytes : TT_STR("");
    struct tt_str kind = find_field(meta.bytes, 2, WIRE_BYTES, &part) ? part.bytes : TT_STR("");
    if (!tt_utf8_valid(api) || !tt_utf8_valid(kind)) {
        return malformed(err, "the envelope's type is not valid UTF-8");
    }
    const struct tt_type *type = find_type(kinds, api, kind);
    if (type == NULL) {
        return TT_FAIL(err, TT_EMEDIATYPE, "no protobuf schema for kind \"%.*s\" in \"%.*s\"",
                       TT_STR_ARG(tt_str_head(kind, 80)), TT_STR_ARG(tt_str_head(api, 80)));
    }
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    struct conversion c = {.arena = arena, .err = err};
    struct tt_str bytes = find_field(envelope, 2, WIRE_BYTES, &raw) ? raw.bytes : TT_STR("");
    int r = convert_body(&c, type, bytes, api, kind);
    if (r < 0) {
        return r;
    }
    tt_json_mut_write(buf, yyjson_mut_doc_get_root(c.doc));
    return tt_buf_ok(buf) ? TT_OK
                          : TT_FAIL(err, TT_ETOOLARGE,
                                    "the body exceeds the size limit when converted to JSON");
}
