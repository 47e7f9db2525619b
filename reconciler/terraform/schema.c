/* The response is a protobuf message whose fields are whole schemas, so a lookup skips the others
 * by their length. */
#include "reconciler/terraform/schema.h"

#include "base/buf.h"
#include "base/elided.h"
#include "base/wire.h"
#include "lib/http/unary.h"

enum { PROVIDER = 1, RESOURCES, DATA_SOURCES, DIAGNOSTICS, CAPABILITIES = 6 }; /* field numbers */
enum { ERRORS_SIZE_MAX = 64 << 20, NAME_SHOWN_MAX = 200, TAG_TYPE_BITS = 3, TAG_TYPE_MASK = 7 };
enum { ADVICE_SIZE_MAX = 400, WARNING_SIZE_MAX = 700, WARNINGS_SIZE_MAX = 2000 };

/* Reads the next length-delimited field. Returns false at the end or if the message is
 * malformed. */
static bool next_field(struct tt_wire *in, uint64_t *ret_number, struct tt_str *ret_bytes)
{
    uint64_t tag, number;
    while (tt_wire_varint(in, &tag)) {
        if ((tag & TAG_TYPE_MASK) == TT_WIRE_BYTES) {
            *ret_number = tag >> TAG_TYPE_BITS;
            return tt_wire_bytes(in, ret_bytes);
        }
        if ((tag & TAG_TYPE_MASK) != TT_WIRE_VARINT || !tt_wire_varint(in, &number)) {
            return false;
        }
    }
    return false;
}

/* Reports whether a map entry (key: field 1, value: field 2) has the key `name`, and returns its
 * value. */
static bool is_entry(struct tt_str entry, struct tt_str name, struct tt_str *ret_value)
{
    struct tt_wire in = tt_wire_of(entry);
    struct tt_str bytes, key = TT_STR(""), value = TT_STR("");
    uint64_t number;
    while (next_field(&in, &number, &bytes)) {
        key = number == 1 ? bytes : key;
        value = number == 2 ? bytes : value;
    }
    *ret_value = value;
    return tt_str_eq(key, name);
}

static int decode(const ProtobufCMessageDescriptor *type, struct tt_str bytes,
                  struct tt_arena *arena, ProtobufCMessage **ret, struct tt_err *err)
{
    *ret = tt_unary_decode(type, bytes, arena);
    return *ret != NULL
               ? TT_OK
               : TT_FAIL(err, TT_EPROTO, "the provider's schema is malformed or too large");
}

/* Appends the diagnostic to the list `errors` if it is an error. */
static void append_error(struct tt_buf *errors, const Tutti__Tfplugin__Diagnostic *diagnostic)
{
    if (diagnostic->severity != TF_SEVERITY_ERROR) {
        return;
    }
    const char *where = diagnostic->attribute != NULL && diagnostic->attribute->n_steps > 0
                            ? diagnostic->attribute->steps[0]->attribute_name
                            : "";
    tt_buf_printf(errors, "; %s%s%s%s%s", where, where[0] != '\0' ? ": " : "", diagnostic->summary,
                  diagnostic->detail[0] != '\0' ? ": " : "", diagnostic->detail);
}

/* Fails with the list that append_error built, unless it is empty. */
static int report_errors(const struct tt_buf *errors, struct tt_err *err)
{
    if (!tt_buf_ok(errors)) {
        return TT_FAIL(err, TT_EINVALID, "the provider's errors exceed %d MiB",
                       ERRORS_SIZE_MAX >> 20);
    }
    return errors->len > 0
               ? TT_FAIL(err, TT_EINVALID, "%.*s", TT_STR_ARG(tt_str_skip(tt_buf_view(errors), 2)))
               : TT_OK;
}

int tf_diagnose(Tutti__Tfplugin__Diagnostic *const *diagnostics, size_t count, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf errors;
    tt_buf_init(&errors, ERRORS_SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        append_error(&errors, diagnostics[i]);
    }
    return report_errors(&errors, err);
}

/* Reads the response's diagnostics and capabilities. */
static int read_metadata(struct tf_description *description, struct tt_arena *arena,
                         struct tt_err *err)
{
    struct tt_wire in = tt_wire_of(tt_bytes_view(description->response));
    struct tt_str bytes;
    uint64_t number;
    ProtobufCMessage *message = NULL;
    TT_AUTO_BUF struct tt_buf errors;
    tt_buf_init(&errors, ERRORS_SIZE_MAX);
    int r = TT_OK;
    while (r == TT_OK && next_field(&in, &number, &bytes)) {
        if (number == DIAGNOSTICS) {
            r = decode(&tutti__tfplugin__diagnostic__descriptor, bytes, arena, &message, err);
            if (r == TT_OK) {
                append_error(&errors, (const void *)message);
            }
        } else if (number == CAPABILITIES) {
            r = decode(&tutti__tfplugin__server_capabilities__descriptor, bytes, arena, &message,
                       err);
            const Tutti__Tfplugin__ServerCapabilities *capabilities = (const void *)message;
            description->plans_deletion = r == TT_OK && capabilities->plan_destroy;
        }
    }
    if (r == TT_OK) {
        r = report_errors(&errors, err);
    }
    return r == TT_OK && !tt_wire_done(&in)
               ? TT_FAIL(err, TT_EPROTO, "the provider's schema is malformed")
               : r;
}

int tf_description_new(struct tt_str response, struct tf_description **ret_description,
                       struct tt_err *err)
{
    struct tf_description *description = TT_NEW(struct tf_description);
    TT_AUTO(tt_arena) arena = tt_arena_new(4 << 10, 1 << 20);
    description->response = tt_bytes_new(response.ptr, response.len);
    int r = read_metadata(description, arena, err);
    if (r != TT_OK) {
        tf_description_free(description);
        return r;
    }
    *ret_description = description;
    return TT_OK;
}

struct tf_description *tf_description_copy(const struct tf_description *description)
{
    struct tf_description *copy = TT_NEW(struct tf_description);
    *copy = *description;
    copy->response = tt_bytes_ref(description->response);
    return copy;
}

void tf_description_free(void *description)
{
    struct tf_description *self = description;
    if (self != NULL) {
        tt_bytes_unref(self->response);
        tt_free(self);
    }
}

static bool find(const struct tf_description *description, struct tt_str name, struct tt_str *ret)
{
    struct tt_wire in = tt_wire_of(tt_bytes_view(description->response));
    struct tt_str data = TT_STR(TF_DATA_PREFIX), bytes;
    bool is_data = tt_str_starts(name, data);
    uint64_t field = name.len == 0 ? PROVIDER : is_data ? DATA_SOURCES : RESOURCES, number;
    name = tt_str_skip(name, is_data ? data.len : 0);
    while (next_field(&in, &number, &bytes)) {
        if (number == field && name.len == 0) {
            *ret = bytes;
            return true;
        }
        if (number == field && is_entry(bytes, name, ret)) {
            return true;
        }
    }
    return false;
}

int tf_description_schema(const struct tf_description *description, struct tt_str name,
                          struct tt_arena *arena, struct tf_schema *ret_schema, struct tt_err *err)
{
    struct tt_str bytes = TT_STR("");
    ProtobufCMessage *message = NULL;
    if (!find(description, name, &bytes) && name.len > 0) {
        return TT_FAIL(err, TT_ENOTFOUND, "the provider has no type %.*s",
                       TT_STR_ARG(TT_ELIDED(name, NAME_SHOWN_MAX)));
    }
    int r = decode(&tutti__tfplugin__schema__descriptor, bytes, arena, &message, err);
    if (r == TT_OK) {
        const Tutti__Tfplugin__Schema *schema = (const void *)message;
        ret_schema->version = schema->version;
        ret_schema->is_deprecated = schema->block != NULL && schema->block->deprecated;
        ret_schema->deprecation =
            tt_str_c(ret_schema->is_deprecated ? schema->block->deprecation_message : "");
        r = tf_type_new(arena, schema->block, &ret_schema->type, err);
    }
    return r;
}

bool tf_description_has(const struct tf_description *description, struct tt_str name)
{
    struct tt_str bytes;
    return name.len > 0 && find(description, name, &bytes);
}

static void append_deprecation(struct tt_buf *text, const char *what, struct tt_str name,
                               struct tt_str advice)
{
    char warning[WARNING_SIZE_MAX];
    advice = tt_utf8_head(tt_str_trim(advice), ADVICE_SIZE_MAX);
    (void)snprintf(warning, sizeof warning, "%s%.*s is deprecated%s%.*s", what,
                   TT_STR_ARG(tt_utf8_head(name, NAME_SHOWN_MAX)), advice.len > 0 ? ": " : "",
                   TT_STR_ARG(advice));
    if (text->len < WARNINGS_SIZE_MAX &&
        tt_str_find_str(tt_buf_view(text), tt_str_c(warning)) < 0) {
        tt_buf_printf(text, "%s%s", text->len > 0 ? "; " : "", warning);
    }
}

static void find_deprecated(const struct tf_type *type, yyjson_mut_val *value, struct tt_buf *text)
{
    size_t i, n;
    yyjson_mut_val *key, *item;
    if (tf_type_nested(type) == NULL) {
        return;
    }
    yyjson_mut_val *items = type->item != NULL ? value : NULL;
    yyjson_mut_arr_foreach(items, i, n, item)
    {
        find_deprecated(type->item, item, text);
    }
    yyjson_mut_obj_foreach(value, i, n, key, item)
    {
        const struct tf_field *field = tf_type_field(type, tt_json_mut_str_of(key));
        if (field != NULL && field->is_deprecated && !yyjson_mut_is_null(item)) {
            append_deprecation(text, "the argument ", field->name, field->deprecation);
        }
        if (field != NULL || type->item != NULL) {
            find_deprecated(field != NULL ? field->type : type->item, item, text);
        }
    }
}

void tf_deprecations(const struct tf_schema *schema, yyjson_mut_val *arguments, struct tt_buf *text)
{
    if (schema->is_deprecated) {
        append_deprecation(text, "this type", TT_STR(""), schema->deprecation);
    }
    find_deprecated(schema->type, arguments, text);
}

size_t tf_description_count(const struct tf_description *description)
{
    struct tt_wire in = tt_wire_of(tt_bytes_view(description->response));
    struct tt_str bytes;
    uint64_t number;
    size_t count = 0;
    while (next_field(&in, &number, &bytes)) {
        count += number == RESOURCES || number == DATA_SOURCES;
    }
    return count;
}
