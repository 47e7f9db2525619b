/* Plain types arrive as JSON: "string", ["list", TYPE], ["object", {NAME: TYPE}, [OPTIONAL...]] or
 * ["tuple", [TYPE...]]. DEPTH_MAX bounds recursion, because protocol buffers may nest
 * arbitrarily. */
#include "reconciler/terraform/type.h"

#include "base/wire.h"
#include "lib/http/unary.h"

enum { DEPTH_MAX = 32, FIELDS_MAX = 4096 };
/* The nesting modes of blocks and nested attributes, as numbered in the protocol. */
enum { NESTING_SINGLE = 1, NESTING_LIST, NESTING_SET, NESTING_MAP, NESTING_GROUP };

struct builder {
    struct tt_arena *arena;
    unsigned depth;     /* of the type being built */
    struct tt_err *err; /* borrowed */
};

static int build_plain(struct builder *b, yyjson_val *json, const struct tf_type **ret);
static int build_block(struct builder *b, const Tutti__Tfplugin__Block *block,
                       struct tf_type *type);

static int fail_too_large(struct builder *b)
{
    return TT_FAIL(b->err, TT_ETOOLARGE, "the provider's schema is too large");
}

static int fail_invalid(struct builder *b)
{
    return TT_FAIL(b->err, TT_EPROTO, "the provider's schema contains an invalid type");
}

static struct tf_type *new_type(struct builder *b, enum tf_kind kind)
{
    struct tf_type *type = tt_arena_alloc(b->arena, sizeof *type);
    if (type != NULL) {
        *type = (struct tf_type){.kind = kind};
    }
    return type;
}

static int new_fields(struct builder *b, size_t count, struct tf_field **ret)
{
    struct tf_field *fields =
        count <= FIELDS_MAX ? tt_arena_alloc(b->arena, (count + 1) * sizeof *fields) : NULL;
    if (fields == NULL) {
        return fail_too_large(b);
    }
    memset(fields, 0, (count + 1) * sizeof *fields);
    *ret = fields;
    return TT_OK;
}

static int copy_text(struct builder *b, struct tt_str text, struct tt_str *ret)
{
    char *copy = tt_arena_strndup(b->arena, text.len > 0 ? text.ptr : "", text.len);
    *ret = tt_str(copy, text.len);
    return copy != NULL ? TT_OK : fail_too_large(b);
}

/* ---- plain types ---- */

static int build_members(struct builder *b, yyjson_val *members, struct tf_type *type)
{
    struct tf_field *fields = NULL;
    size_t i, count;
    yyjson_val *key, *item;
    int r = new_fields(b, yyjson_get_len(members), &fields);
    type->fields = fields;
    yyjson_obj_foreach(members, i, count, key, item)
    {
        if (r == TT_OK) {
            r = copy_text(b, tt_json_str_of(key), &fields[i].name);
        }
        if (r == TT_OK) {
            r = build_plain(b, item, &fields[i].type);
        }
    }
    yyjson_arr_foreach(members, i, count, item)
    {
        if (r == TT_OK) {
            r = build_plain(b, item, &fields[i].type);
        }
    }
    type->field_count = r == TT_OK ? yyjson_get_len(members) : 0;
    return r;
}

static int build_compound(struct builder *b, yyjson_val *json, const struct tf_type **ret)
{
    static const struct {
        const char *name;
        enum tf_kind kind;
    } names[] = {{"list", TF_LIST},
                 {"set", TF_SET},
                 {"map", TF_MAP},
                 {"object", TF_OBJECT},
                 {"tuple", TF_TUPLE}};
    struct tt_str name = tt_json_str_of(yyjson_arr_get(json, 0));
    yyjson_val *of = yyjson_arr_get(json, 1);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (!tt_str_eq_c(name, names[i].name)) {
            continue;
        }
        if ((names[i].kind == TF_OBJECT && !yyjson_is_obj(of)) ||
            (names[i].kind == TF_TUPLE && !yyjson_is_arr(of))) {
            return fail_invalid(b); /* yyjson_get_len would also accept a string */
        }
        struct tf_type *type = new_type(b, names[i].kind);
        *ret = type;
        if (type == NULL) {
            return fail_too_large(b);
        }
        return type->kind == TF_OBJECT || type->kind == TF_TUPLE ? build_members(b, of, type)
                                                                 : build_plain(b, of, &type->item);
    }
    return fail_invalid(b);
}

static const struct tf_type *find_scalar(struct tt_str name)
{
    static const struct {
        const char *name;
        struct tf_type type; /* shared by all uses */
    } scalars[] = {{"string", {.kind = TF_STRING}},
                   {"number", {.kind = TF_NUMBER}},
                   {"bool", {.kind = TF_BOOL}},
                   {"dynamic", {.kind = TF_ANY}}};
    for (size_t i = 0; i < sizeof scalars / sizeof scalars[0]; i++) {
        if (tt_str_eq_c(name, scalars[i].name)) {
            return &scalars[i].type;
        }
    }
    return NULL;
}

static int build_plain(struct builder *b, yyjson_val *json, const struct tf_type **ret)
{
    *ret = find_scalar(tt_json_str_of(json));
    if (*ret != NULL) {
        return TT_OK;
    }
    if (!yyjson_is_arr(json) || b->depth == DEPTH_MAX) {
        return fail_invalid(b);
    }
    b->depth++;
    int r = build_compound(b, json, ret);
    b->depth--;
    return r;
}

/* ---- blocks ---- */

/* Wraps an object type in the collection that `nesting` specifies. */
static int wrap(struct builder *b, int32_t nesting, const struct tf_type *object,
                const struct tf_type **ret)
{
    if (nesting == NESTING_SINGLE || nesting == NESTING_GROUP) {
        *ret = object;
        return TT_OK;
    }
    if (nesting < NESTING_SINGLE || nesting > NESTING_GROUP) {
        return fail_invalid(b);
    }
    struct tf_type *type = new_type(b, nesting == NESTING_LIST  ? TF_LIST
                                       : nesting == NESTING_SET ? TF_SET
                                                                : TF_MAP);
    if (type == NULL) {
        return fail_too_large(b);
    }
    type->item = object;
    *ret = type;
    return TT_OK;
}

static int build_attributes(struct builder *b, Tutti__Tfplugin__Attribute *const *attributes,
                            size_t count, struct tf_field *fields);

static int build_nested(struct builder *b, const Tutti__Tfplugin__NestedObject *nested,
                        const struct tf_type **ret)
{
    struct tf_field *fields = NULL;
    struct tf_type *object = new_type(b, TF_OBJECT);
    if (object == NULL || b->depth == DEPTH_MAX) {
        return fail_too_large(b);
    }
    int r = new_fields(b, nested->n_attributes, &fields);
    object->has_schema = true;
    object->fields = fields;
    object->field_count = nested->n_attributes;
    b->depth++;
    if (r == TT_OK) {
        r = build_attributes(b, nested->attributes, nested->n_attributes, fields);
    }
    b->depth--;
    return r == TT_OK ? wrap(b, nested->nesting, object, ret) : r;
}

/* Reads the fields that protocols 5 and 6 number differently (proto/tfplugin.proto). Their wire
 * types tell them apart. Returns the encoded nested type, whose `ptr` is NULL if there is none. */
static struct tt_str read_versioned(const Tutti__Tfplugin__Attribute *attribute,
                                    struct tf_field *field)
{
    enum { FIRST = 10, SECOND, THIRD };
    struct tt_str nested = TT_STR_NONE, bytes;
    for (unsigned i = 0; i < attribute->base.n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *raw = &attribute->base.unknown_fields[i];
        struct tt_wire in = tt_wire_of(tt_str((const char *)raw->data, raw->len));
        uint64_t number = 0;
        if (raw->tag < FIRST || raw->tag > THIRD) {
            continue;
        }
        if (raw->wire_type == PROTOBUF_C_WIRE_TYPE_VARINT && raw->tag != THIRD) {
            field->is_write_only = tt_wire_varint(&in, &number) && number != 0;
        } else if (raw->wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED &&
                   tt_wire_bytes(&in, &bytes)) {
            *(raw->tag == FIRST ? &nested : &field->deprecation) = bytes;
        }
    }
    return nested;
}

static int build_attribute(struct builder *b, const Tutti__Tfplugin__Attribute *attribute,
                           struct tf_field *field)
{
    yyjson_doc *doc = NULL;
    struct tt_str type = tt_str((const char *)attribute->type.data, attribute->type.len);
    *field = (struct tf_field){.is_required = attribute->required,
                               .is_optional = attribute->optional,
                               .is_computed = attribute->computed,
                               .is_deprecated = attribute->deprecated};
    struct tt_str nested = read_versioned(attribute, field);
    field->is_sensitive = attribute->sensitive || field->is_write_only;
    if (copy_text(b, tt_str_c(attribute->name), &field->name) != TT_OK ||
        copy_text(b, tt_str_c(attribute->description), &field->doc) != TT_OK ||
        copy_text(b, field->deprecation, &field->deprecation) != TT_OK) {
        return fail_too_large(b);
    }
    if (nested.ptr != NULL) {
        const void *object =
            tt_unary_decode(&tutti__tfplugin__nested_object__descriptor, nested, b->arena);
        return object != NULL ? build_nested(b, object, &field->type) : fail_invalid(b);
    }
    /* Most of the tens of thousands of attributes in a large schema need no JSON document. */
    field->type = type.len > 2 && type.ptr[0] == '"' && type.ptr[type.len - 1] == '"'
                      ? find_scalar(tt_str(type.ptr + 1, type.len - 2))
                      : NULL;
    if (field->type != NULL) {
        return TT_OK;
    }
    return tt_json_read(b->arena, type, &doc, NULL) == TT_OK
               ? build_plain(b, yyjson_doc_get_root(doc), &field->type)
               : fail_invalid(b);
}

static int build_attributes(struct builder *b, Tutti__Tfplugin__Attribute *const *attributes,
                            size_t count, struct tf_field *fields)
{
    int r = TT_OK;
    for (size_t i = 0; r == TT_OK && i < count; i++) {
        r = build_attribute(b, attributes[i], &fields[i]);
    }
    return r;
}

static int build_inner(struct builder *b, const Tutti__Tfplugin__NestedBlock *inner,
                       struct tf_field *field)
{
    struct tf_type *object = new_type(b, TF_OBJECT);
    if (object == NULL || b->depth == DEPTH_MAX) {
        return fail_too_large(b);
    }
    *field = (struct tf_field){.is_block = true,
                               .is_group = inner->nesting == NESTING_GROUP,
                               .is_required = inner->min_items > 0,
                               .is_optional = true};
    int r = copy_text(b, tt_str_c(inner->type_name), &field->name);
    if (r == TT_OK && inner->block != NULL) {
        r = copy_text(b, tt_str_c(inner->block->description), &field->doc);
    }
    if (r == TT_OK && inner->block != NULL && inner->block->deprecated) {
        field->is_deprecated = true;
        r = copy_text(b, tt_str_c(inner->block->deprecation_message), &field->deprecation);
    }
    b->depth++;
    if (r == TT_OK) {
        r = build_block(b, inner->block, object);
    }
    b->depth--;
    return r == TT_OK ? wrap(b, inner->nesting, object, &field->type) : r;
}

static int build_block(struct builder *b, const Tutti__Tfplugin__Block *block, struct tf_type *type)
{
    struct tf_field *fields = NULL;
    type->has_schema = true;
    if (block == NULL) {
        return TT_OK; /* an empty block */
    }
    int r = new_fields(b, block->n_attributes + block->n_block_types, &fields);
    if (r == TT_OK) {
        r = build_attributes(b, block->attributes, block->n_attributes, fields);
    }
    for (size_t i = 0; r == TT_OK && i < block->n_block_types; i++) {
        r = build_inner(b, block->block_types[i], &fields[block->n_attributes + i]);
    }
    type->fields = fields;
    type->field_count = r == TT_OK ? block->n_attributes + block->n_block_types : 0;
    return r;
}

int tf_type_new(struct tt_arena *arena, const Tutti__Tfplugin__Block *block,
                const struct tf_type **ret_type, struct tt_err *err)
{
    struct builder b = {.arena = arena, .err = err};
    struct tf_type *type = new_type(&b, TF_OBJECT);
    int r = type != NULL ? build_block(&b, block, type) : fail_too_large(&b);
    *ret_type = r == TT_OK ? type : NULL;
    return r;
}

int tf_type_parse(struct tt_arena *arena, yyjson_val *json, const struct tf_type **ret_type,
                  struct tt_err *err)
{
    struct builder b = {.arena = arena, .err = err};
    return build_plain(&b, json, ret_type);
}

const struct tf_type *tf_type_nested(const struct tf_type *type)
{
    const struct tf_type *object = type->item != NULL ? type->item : type;
    return object->has_schema ? object : NULL;
}

const struct tf_field *tf_type_field(const struct tf_type *type, struct tt_str name)
{
    for (size_t i = 0; i < type->field_count; i++) {
        if (tt_str_eq(type->fields[i].name, name)) {
            return &type->fields[i];
        }
    }
    return NULL;
}
