/* Serves GET /openapi/v2: the definitions of all kinds as JSON, or a minimal document in protobuf,
 * the only form that kubectl reads.
 *
 * kubectl uses OpenAPI v3 except in one case. Before sending the items of a v1 List, it checks here
 * whether the server validates fields (a patch operation with the parameter fieldValidation), and
 * fails if it cannot. Each kind therefore has one path with one operation. The protobuf form has
 * the definitions of custom resources, for clients that validate them by themselves.
 *
 * Happy path: nested length-delimited messages are written innermost first, using two scratch
 * buffers. Failure: an oversized document is an error. Source of the field numbers: OpenAPIv2.proto
 * of github.com/google/gnostic-models. */
#include <stdio.h>

#include "api/routes/features.h"
#include "api/serve/worker.h"
#include "model/render/openapi.h"
#include "model/render/openapi_v2.h"

enum {
    /* Document.paths, Paths.path, NamedPathItem.{name,value}, PathItem.patch */
    DOCUMENT_SWAGGER = 1,
    DOCUMENT_PATHS = 8,
    PATHS_PATH = 2,
    NAMED_NAME = 1,
    NAMED_VALUE = 2,
    ITEM_PATCH = 8,
    /* Operation */
    OPERATION_PARAMETERS = 8,
    OPERATION_EXTENSION = 13,
    /* ParametersItem.parameter, Parameter.non_body_parameter, NonBodyParameter.query... */
    PARAMETER = 1,
    NON_BODY = 2,
    QUERY_SUB_SCHEMA = 3,
    QUERY_IN = 2,
    QUERY_NAME = 4,
    ANY_YAML = 2,
    /* Document.definitions, Schema, and the only field of its wrapper messages */
    DOCUMENT_DEFINITIONS = 9,
    SCHEMA_FORMAT = 2,
    SCHEMA_DESCRIPTION = 4,
    SCHEMA_REQUIRED = 19,
    SCHEMA_ADDITIONAL = 21,
    SCHEMA_TYPE = 22,
    SCHEMA_ITEMS = 23,
    SCHEMA_PROPERTIES = 25,
    SCHEMA_EXTENSION = 31,
    WRAPPED = 1,
    DEFINITIONS_SIZE_MAX = 8 << 20, /* further definitions have no fields */
    MESSAGE_SIZE_MAX = 1 << 20,
};
#define MEDIA_TYPE "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"
/* '@' is not a token character in RFC 2045, so Go's parser rejects the type that it requested. */
#define CONTENT_TYPE "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"

static void put_varint(struct tt_buf *buf, uint64_t value)
{
    while (value >= 0x80) {
        tt_buf_char(buf, (char)(unsigned char)(value | 0x80));
        value >>= 7;
    }
    tt_buf_char(buf, (char)(unsigned char)value);
}

static void put_bytes(struct tt_buf *buf, unsigned field, struct tt_str bytes)
{
    put_varint(buf, field << 3 | 2); /* length-delimited */
    put_varint(buf, bytes.len);
    tt_buf_str(buf, bytes);
}

/* Wraps the content of `buf`, in place, as the only field of an enclosing message. */
static void wrap(struct tt_buf *buf, unsigned field, struct tt_buf *scratch)
{
    tt_buf_reset(scratch);
    put_bytes(scratch, field, tt_buf_view(buf));
    tt_buf_reset(buf);
    tt_buf_str(buf, tt_buf_view(scratch));
}

static void put_parameter(struct tt_buf *operation, struct tt_buf *buf, struct tt_buf *scratch)
{
    tt_buf_reset(buf);
    put_bytes(buf, QUERY_IN, TT_STR("query"));
    put_bytes(buf, QUERY_NAME, TT_STR("fieldValidation"));
    wrap(buf, QUERY_SUB_SCHEMA, scratch);
    wrap(buf, NON_BODY, scratch);
    wrap(buf, PARAMETER, scratch);
    put_bytes(operation, OPERATION_PARAMETERS, tt_buf_view(buf));
}

static void put_extension(struct tt_buf *operation, const struct tt_kind *kind, struct tt_buf *buf,
                          struct tt_buf *scratch)
{
    tt_buf_reset(buf);
    tt_buf_printf(buf, "group: \"%.*s\"\nkind: %.*s\nversion: %.*s\n", TT_STR_ARG(kind->group),
                  TT_STR_ARG(kind->kind), TT_STR_ARG(kind->version));
    wrap(buf, ANY_YAML, scratch);
    tt_buf_reset(scratch);
    put_bytes(scratch, NAMED_NAME, TT_STR("x-kubernetes-group-version-kind"));
    put_bytes(scratch, NAMED_VALUE, tt_buf_view(buf));
    put_bytes(operation, OPERATION_EXTENSION, tt_buf_view(scratch));
}

struct scratch {
    struct tt_buf operation, buf, other; /* the path item, and two buffers for its parts */
};

static void put_kind(struct tt_buf *paths, const struct tt_kind *kind, struct scratch *s)
{
    char name[512];
    struct tt_buf *item = &s->operation;
    tt_buf_reset(item);
    put_parameter(item, &s->buf, &s->other);
    put_extension(item, kind, &s->buf, &s->other);
    wrap(item, ITEM_PATCH, &s->other);
    int size =
        snprintf(name, sizeof name, "/%s/%.*s/%.*s/{name}", kind->group.len > 0 ? "apis" : "api",
                 TT_STR_ARG(kind->api_version), TT_STR_ARG(kind->plural));
    if (size < 0 || (size_t)size >= sizeof name) {
        return; /* such a kind cannot be registered */
    }
    tt_buf_reset(&s->buf);
    put_bytes(&s->buf, NAMED_NAME, tt_str(name, (size_t)size));
    put_bytes(&s->buf, NAMED_VALUE, tt_buf_view(item));
    put_bytes(paths, PATHS_PATH, tt_buf_view(&s->buf));
}

/* ---- definitions ---- */

/* A schema that is being encoded. Its children are encoded first, without recursion. */
struct frame {
    yyjson_mut_val *schema;
    yyjson_mut_obj_iter names; /* the remaining properties */
    struct tt_str name;        /* of this property in its parent */
    unsigned field;            /* of the parent that holds this schema */
    bool has_element;          /* items or additionalProperties was visited */
    struct tt_buf message, properties;
};

static void put_type(struct tt_buf *message, struct tt_str type)
{
    put_varint(message, SCHEMA_TYPE << 3 | 2);
    put_varint(message, type.len + 2); /* a type's name is short */
    put_bytes(message, WRAPPED, type);
}

static void frame_init(struct frame *frame, yyjson_mut_val *schema, unsigned field,
                       struct tt_str name)
{
    *frame =
        (struct frame){.schema = schema,
                       .names = yyjson_mut_obj_iter_with(yyjson_mut_obj_get(schema, "properties")),
                       .name = name,
                       .field = field};
    tt_buf_init(&frame->message, DEFINITIONS_SIZE_MAX);
    tt_buf_init(&frame->properties, DEFINITIONS_SIZE_MAX);
    put_bytes(&frame->message, SCHEMA_DESCRIPTION, tt_json_mut_get_text(schema, "description"));
    put_bytes(&frame->message, SCHEMA_FORMAT, tt_json_mut_get_text(schema, "format"));
    struct tt_str type = tt_json_mut_get_text(schema, "type");
    /* Clients reject the whole document if an array has no items. */
    if (type.len > 0 &&
        (!tt_str_eq_c(type, "array") || yyjson_mut_is_obj(yyjson_mut_obj_get(schema, "items")))) {
        put_type(&frame->message, type);
    }
    yyjson_mut_arr_iter required = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(schema, "required"));
    for (yyjson_mut_val *item; (item = yyjson_mut_arr_iter_next(&required)) != NULL;) {
        put_bytes(&frame->message, SCHEMA_REQUIRED, tt_json_mut_str_of(item));
    }
}

/* Initializes `child` for the next schema inside `frame`. Returns false if there is none. */
static bool next_child(struct frame *frame, struct frame *child)
{
    yyjson_mut_val *name = yyjson_mut_obj_iter_next(&frame->names);
    if (name != NULL) {
        frame_init(child, yyjson_mut_obj_iter_get_val(name), SCHEMA_PROPERTIES,
                   tt_json_mut_str_of(name));
        return true;
    }
    yyjson_mut_val *items = yyjson_mut_obj_get(frame->schema, "items");
    yyjson_mut_val *element =
        items != NULL ? items : yyjson_mut_obj_get(frame->schema, "additionalProperties");
    if (frame->has_element || !yyjson_mut_is_obj(element)) {
        return false;
    }
    frame->has_element = true;
    frame_init(child, element, items != NULL ? SCHEMA_ITEMS : SCHEMA_ADDITIONAL, TT_STR(""));
    return true;
}

static void put_named(struct tt_buf *list, unsigned field, struct tt_str name, struct tt_str value)
{
    TT_AUTO_BUF struct tt_buf named;
    tt_buf_init(&named, DEFINITIONS_SIZE_MAX);
    put_bytes(&named, NAMED_NAME, name);
    put_bytes(&named, NAMED_VALUE, value);
    put_bytes(list, field, tt_buf_view(&named));
}

/* Completes the frame's message, appends it to its parent or to `definitions`, and frees it. */
static void frame_end(struct frame *frame, struct frame *parent, struct tt_buf *definitions)
{
    if (frame->properties.len > 0) {
        put_bytes(&frame->message, SCHEMA_PROPERTIES, tt_buf_view(&frame->properties));
    }
    if (parent == NULL || frame->field == SCHEMA_PROPERTIES) {
        put_named(parent != NULL ? &parent->properties : definitions, WRAPPED, frame->name,
                  tt_buf_view(&frame->message));
    } else {
        wrap(&frame->message, WRAPPED, &frame->properties);
        put_bytes(&parent->message, frame->field, tt_buf_view(&frame->message));
    }
    tt_buf_fini(&frame->message);
    tt_buf_fini(&frame->properties);
}

/* Adds the fields that every object has to a schema that lists its properties. */
static bool add_implicit_fields(struct tt_arena *arena, yyjson_mut_val *schema)
{
    static const char *const fields[][2] = {
        {"apiVersion", "string"}, {"kind", "string"}, {"metadata", NULL}};
    yyjson_mut_val *properties = yyjson_mut_obj_get(schema, "properties");
    yyjson_mut_doc *doc = tt_json_new(arena);
    bool ok = doc != NULL;
    for (size_t i = 0; ok && properties != NULL && i < sizeof fields / sizeof fields[0]; i++) {
        yyjson_mut_val *field = yyjson_mut_obj(doc);
        ok = tt_json_put(doc, properties, tt_str_c(fields[i][0]), field) &&
             (fields[i][1] == NULL ||
              tt_json_put_str(doc, field, TT_STR("type"), tt_str_c(fields[i][1])));
    }
    return ok;
}

static void put_definition(struct tt_buf *definitions, const struct tt_kind *kind)
{
    struct frame frames[TT_JSON_DEPTH_MAX + 1];
    size_t depth = 0;
    TT_AUTO(tt_arena) arena = tt_arena_new(16 << 10, TT_OPENAPI_SIZE_MAX);
    yyjson_mut_val *schema =
        definitions->len < DEFINITIONS_SIZE_MAX ? tt_openapi_v2_schema(arena, kind->schema) : NULL;
    frame_init(&frames[0], add_implicit_fields(arena, schema) ? schema : NULL, 0, kind->type->name);
    TT_AUTO_BUF struct tt_buf yaml;
    tt_buf_init(&yaml, MESSAGE_SIZE_MAX);
    tt_buf_printf(&yaml, "- group: \"%.*s\"\n  kind: \"%.*s\"\n  version: \"%.*s\"\n",
                  TT_STR_ARG(kind->group), TT_STR_ARG(kind->kind), TT_STR_ARG(kind->version));
    wrap(&yaml, ANY_YAML, &frames[0].properties);
    tt_buf_reset(&frames[0].properties);
    put_named(&frames[0].message, SCHEMA_EXTENSION, TT_STR("x-kubernetes-group-version-kind"),
              tt_buf_view(&yaml));
    for (bool is_done = false; !is_done;) {
        if (depth < TT_JSON_DEPTH_MAX && next_child(&frames[depth], &frames[depth + 1])) {
            depth++;
            continue;
        }
        is_done = depth == 0;
        frame_end(&frames[depth], is_done ? NULL : &frames[depth - 1], definitions);
        depth -= !is_done;
    }
}

static bool put_definitions(struct tt_buf *document, const struct tt_kinds *kinds)
{
    TT_AUTO_BUF struct tt_buf definitions;
    tt_buf_init(&definitions, TT_OPENAPI_SIZE_MAX);
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        if (tt_kinds_at(kinds, i)->schema != NULL) {
            put_definition(&definitions, tt_kinds_at(kinds, i));
        }
    }
    put_bytes(document, DOCUMENT_DEFINITIONS, tt_buf_view(&definitions));
    return tt_buf_ok(&definitions);
}

/* ---- the route ---- */

static int respond_json(struct api_request *rq, struct tt_err *err)
{
    struct tt_buf *document = &rq->worker->text;
    tt_buf_reset(document);
    if (!tt_openapi_definitions(document, rq->kinds) || !tt_buf_ok(document)) {
        return api_no_memory(err);
    }
    api_respond_typed(rq, 200, "application/json", tt_buf_view(document));
    return TT_OK;
}

static int handle_openapi_v2(struct api_request *rq, struct tt_err *err)
{
    if (api_kinds_defer(rq)) {
        return TT_OK;
    }
    if (tt_str_find_str(rq->http->accept, TT_STR(MEDIA_TYPE)) < 0 &&
        tt_str_find_str(rq->http->accept, TT_STR(CONTENT_TYPE)) < 0) {
        return respond_json(rq, err);
    }
    struct scratch s;
    TT_AUTO_BUF struct tt_buf paths;
    tt_buf_init(&paths, TT_OPENAPI_SIZE_MAX);
    tt_buf_init(&s.operation, MESSAGE_SIZE_MAX);
    tt_buf_init(&s.buf, MESSAGE_SIZE_MAX);
    tt_buf_init(&s.other, MESSAGE_SIZE_MAX);
    for (size_t i = 0; i < tt_kinds_count(rq->kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(rq->kinds, i);
        if (tt_kind_has_verb(kind, TT_STR("patch"))) {
            put_kind(&paths, kind, &s);
        }
    }
    struct tt_buf *document = &rq->worker->text;
    tt_buf_reset(document);
    put_bytes(document, DOCUMENT_SWAGGER, TT_STR("2.0"));
    put_bytes(document, DOCUMENT_PATHS, tt_buf_view(&paths));
    bool ok = put_definitions(document, rq->kinds) && tt_buf_ok(&paths) && tt_buf_ok(document) &&
              tt_buf_ok(&s.operation) && tt_buf_ok(&s.buf) && tt_buf_ok(&s.other);
    tt_buf_fini(&s.operation);
    tt_buf_fini(&s.buf);
    tt_buf_fini(&s.other);
    if (!ok) {
        return api_no_memory(err);
    }
    api_respond_typed(rq, 200, CONTENT_TYPE, tt_buf_view(document));
    return TT_OK;
}

static const struct api_route routes[] = {
    {"/openapi/v2", TT_HTTP_GET, TT_ACCESS_AUTHENTICATED, handle_openapi_v2},
};
const struct api_feature api_openapi_v2_feature = {.name = "OpenAPI v2", API_ROUTES(routes)};
