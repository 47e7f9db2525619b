/* A type's schema is generated twice: `spec.arguments` has the settable fields, and
 * `status.attributes` all visible ones, so that Stacks can validate references to them. */
#include "reconciler/terraform/definition.h"

#include "lib/json/build.h"
#include "model/object/renames.h"

enum { NAME_SIZE_MAX = 200 }; /* of a type; leaves space for the group */

enum part { ARGUMENTS, ATTRIBUTES };

static yyjson_mut_val *schema_of(yyjson_mut_doc *doc, const struct tf_type *type, enum part part);

static bool is_settable(const struct tf_field *field)
{
    return (field->is_required || field->is_optional || !field->is_computed) &&
           !field->is_write_only;
}

static bool is_shown(const struct tf_field *field, enum part part)
{
    return part == ARGUMENTS ? is_settable(field) : !field->is_sensitive && !field->is_write_only;
}

static bool add_member(yyjson_mut_doc *doc, yyjson_mut_val *members, const struct tf_field *field,
                       enum part part)
{
    yyjson_mut_val *schema = schema_of(doc, field->type, part);
    return (field->doc.len == 0 || schema == NULL ||
            tt_json_put_str(doc, schema, TT_STR("description"), field->doc)) &&
           tt_json_put(doc, members, field->name, schema);
}

/* Sensitive fields are never required, because they may come from a Secret. Only the provider can
 * detect that one is missing. */
static yyjson_mut_val *object_schema(yyjson_mut_doc *doc, const struct tf_type *type,
                                     enum part part)
{
    yyjson_mut_val *members = yyjson_mut_obj(doc), *required = yyjson_mut_arr(doc);
    bool ok = members != NULL && required != NULL;
    for (size_t i = 0; ok && i < type->field_count; i++) {
        const struct tf_field *field = &type->fields[i];
        if (type->has_schema && !is_shown(field, part)) {
            continue;
        }
        ok = add_member(doc, members, field, part);
        if (ok && part == ARGUMENTS && field->is_required && !field->is_sensitive) {
            ok = yyjson_mut_arr_add_strncpy(doc, required, field->name.ptr, field->name.len);
        }
    }
    yyjson_mut_val *schema =
        TT_JSON_BUILD(doc, "{type: %, properties: %}", TT_IN("object"), TT_IN(members));
    return ok && (yyjson_mut_arr_size(required) == 0 ||
                  tt_json_put(doc, schema, TT_STR("required"), required))
               ? schema
               : NULL;
}

static yyjson_mut_val *free_schema(yyjson_mut_doc *doc)
{
    yyjson_mut_val *schema = yyjson_mut_obj(doc);
    return schema != NULL &&
                   tt_json_put(doc, schema, TT_STR("x-kubernetes-preserve-unknown-fields"),
                               yyjson_mut_true(doc))
               ? schema
               : NULL;
}

static yyjson_mut_val *schema_of(yyjson_mut_doc *doc, const struct tf_type *type, enum part part)
{
    switch (type->kind) {
    case TF_STRING:
        return TT_JSON_BUILD(doc, "{type: %}", TT_IN("string"));
    case TF_NUMBER:
        return TT_JSON_BUILD(doc, "{type: %}", TT_IN("number"));
    case TF_BOOL:
        return TT_JSON_BUILD(doc, "{type: %}", TT_IN("boolean"));
    case TF_LIST:
    case TF_SET:
        return TT_JSON_BUILD(doc, "{type: %, items: %}", TT_IN("array"),
                             TT_IN(schema_of(doc, type->item, part)));
    case TF_TUPLE:
        return TT_JSON_BUILD(doc, "{type: %, items: %}", TT_IN("array"), TT_IN(free_schema(doc)));
    case TF_MAP:
        return TT_JSON_BUILD(doc, "{type: %, additionalProperties: %}", TT_IN("object"),
                             TT_IN(schema_of(doc, type->item, part)));
    case TF_OBJECT:
        return object_schema(doc, type, part);
    case TF_ANY:
        break;
    }
    return free_schema(doc);
}

/* ---- common fields ---- */

/* JSON schemas, into which the schemas of the arguments and attributes are inserted. */
static const char spec_text[] =
    "{\"type\": \"object\", \"required\": [\"provider\"], \"properties\": {\"provider\": "
    "{\"type\": \"string\", \"description\": \"Name of the Provider that manages the "
    "resource.\"},\"argumentSecrets\": {\"type\": \"array\", \"description\": \"Arguments whose "
    "values are read from Secrets in the same namespace.\", \"items\": {\"type\": \"object\", "
    "\"required\": [\"argument\", \"secret\", \"key\"], \"properties\": {\"argument\": "
    "{\"type\": \"string\", \"description\": \"Name of the argument. Use dots for arguments in "
    "nested blocks.\"},\"secret\": {\"type\": \"string\", \"description\": \"Name of the "
    "Secret.\"},\"key\": {\"type\": \"string\", \"description\": \"Key within the Secret.\"}}}}}}";
static const char managed_text[] =
    "{\"import\": {\"type\": \"string\", \"description\": \"ID of an existing resource to "
    "import, in the format given under Import in the provider's "
    "documentation.\"},\"importSecret\": {\"type\": \"string\", \"description\": \"Secret from "
    "which to import an existing resource. Its keys attributes (JSON), schema_version and "
    "private hold the values from a Terraform state file.\"},\"replace\": {\"type\": \"string\", "
    "\"enum\": [\"Never\", \"WhenNeeded\"], \"default\": \"Never\", \"description\": \"Whether "
    "the resource may be deleted and recreated when it cannot be updated in "
    "place.\"},\"unconfirmedCreatePolicy\": {\"type\": \"string\", \"enum\": [\"Wait\", "
    "\"Create\"], \"default\": \"Wait\", \"description\": \"Action when it is unknown whether a "
    "create operation succeeded: Wait waits for import to be set, and Create retries the "
    "operation.\"},\"driftPolicy\": {\"type\": \"string\", \"enum\": [\"Ignore\", \"Repair\", "
    "\"Report\"], \"default\": \"Repair\", \"description\": \"Action when the resource is "
    "changed or deleted outside tutti: Repair reverts the change, Report only reports it, and "
    "Ignore accepts it.\"},\"deletionPolicy\": {\"type\": \"string\", \"enum\": [\"Delete\", "
    "\"Retain\"], \"default\": \"Delete\", \"description\": \"Whether the resource is deleted or "
    "retained when this object is deleted.\"}}";
static const char status_text[] =
    "{\"type\": \"object\", \"properties\": {\"observedGeneration\": {\"type\": \"integer\", "
    "\"description\": \"Most recent generation observed by the controller.\"},\"pending\": "
    "{\"type\": \"string\", \"description\": \"Pending operation: Create, Update or "
    "Replace.\"},\"changes\": {\"type\": \"array\", \"description\": \"Attributes that the "
    "pending operation changes.\", \"items\": {\"type\": \"string\"}},\"imported\": {\"type\": "
    "\"string\", \"description\": \"ID or Secret from which the resource was "
    "imported.\"},\"appliedGeneration\": {\"type\": \"integer\", \"description\": \"Most recent "
    "generation that was applied successfully.\"},\"appliedHash\": {\"type\": \"string\", "
    "\"description\": \"Hash of the spec that was last applied successfully. It distinguishes a "
    "spec change from drift.\"},\"drift\": {\"type\": \"object\", \"description\": \"Differences "
    "from the desired state that were made outside tutti and have not been repaired.\", "
    "\"properties\": {\"since\": {\"type\": \"string\"}, \"differences\": {\"type\": \"array\", "
    "\"items\": {\"type\": \"object\", \"properties\": {\"field\": {\"type\": \"string\"}, "
    "\"desired\": {\"type\": \"string\"}, \"actual\": {\"type\": "
    "\"string\"}}}}}},\"repairTime\": {\"type\": \"string\", \"description\": \"Time at which "
    "the current drift repair started. Unset when no repair is in progress.\"},\"conditions\": "
    "{\"type\": \"array\", \"description\": \"Current conditions of the object. The only type is "
    "Ready.\", \"x-kubernetes-list-type\": \"map\", \"x-kubernetes-list-map-keys\": [\"type\"], "
    "\"items\": {\"type\": \"object\", \"required\": [\"type\", \"status\"], \"properties\": "
    "{\"type\": {\"type\": \"string\"}, \"status\": {\"type\": \"string\"}, \"reason\": "
    "{\"type\": \"string\"}, \"message\": {\"type\": \"string\"}, \"lastTransitionTime\": "
    "{\"type\": \"string\"}}}}}}";
static const char columns_text[] =
    "[{\"name\": \"Provider\", \"type\": \"string\", \"jsonPath\": \".spec.provider\"},"
    "{\"name\": \"Ready\", \"type\": \"string\", \"jsonPath\": "
    "\".status.conditions[?(@.type==\\\"Ready\\\")].status\"},"
    "{\"name\": \"Id\", \"type\": \"string\", \"jsonPath\": \".status.attributes.id\"},"
    "{\"name\": \"Age\", \"type\": \"date\", \"jsonPath\": \".metadata.creationTimestamp\"}]";

/* Parses a constant JSON text. Returns NULL only if the arena is full. */
static yyjson_mut_val *constant(yyjson_mut_doc *doc, struct tt_str text)
{
    yyjson_doc *parsed = yyjson_read(text.ptr, text.len, 0);
    yyjson_mut_val *copy = yyjson_val_mut_copy(doc, yyjson_doc_get_root(parsed));
    TT_ASSERT(parsed != NULL);
    yyjson_doc_free(parsed);
    return copy;
}

static yyjson_mut_val *spec_schema(yyjson_mut_doc *doc, struct tt_str name,
                                   const struct tf_type *type)
{
    bool is_data = tt_str_starts(name, TT_STR(TF_DATA_PREFIX));
    yyjson_mut_val *spec = constant(doc, TT_STR(spec_text)), *key, *item;
    yyjson_mut_val *managed = is_data ? NULL : constant(doc, TT_STR(managed_text));
    yyjson_mut_val *arguments = schema_of(doc, type, ARGUMENTS), *only = yyjson_mut_arr(doc);
    struct tt_str description = TT_STR("Arguments, as described in the provider's documentation.");
    bool ok = arguments != NULL &&
              tt_json_put_str(doc, arguments, TT_STR("description"), description) &&
              tt_json_set(doc, spec, "properties.arguments", arguments) &&
              yyjson_mut_arr_add_strncpy(doc, only, name.ptr, name.len) &&
              tt_json_set(doc, spec, "properties.type",
                          TT_JSON_BUILD(doc, "{type: %, enum: %, default: %, description: %}",
                                        TT_IN("string"), TT_IN(only), TT_IN(name),
                                        TT_IN("Terraform type name.")));
    size_t i, n;
    yyjson_mut_obj_foreach(managed, i, n, key, item)
    {
        ok = ok && tt_json_put(doc, yyjson_mut_obj_get(spec, "properties"), tt_json_mut_str_of(key),
                               tt_json_copy(doc, item));
    }
    return ok ? spec : NULL;
}

static yyjson_mut_val *status_schema(yyjson_mut_doc *doc, const struct tf_type *type)
{
    yyjson_mut_val *status = constant(doc, TT_STR(status_text));
    return tt_json_set(doc, status, "properties.attributes", schema_of(doc, type, ATTRIBUTES))
               ? status
               : NULL;
}

/* Converts "time_static" to "TimeStatic", or to "timestatic" if `is_lower`. */
static struct tt_str kind_name(struct tt_str type_name, bool is_lower, char out[NAME_SIZE_MAX + 1])
{
    size_t size = 0;
    bool is_start = true;
    for (size_t i = 0; i < type_name.len && size < NAME_SIZE_MAX; i++) {
        char c = type_name.ptr[i];
        bool is_letter = c >= 'a' && c <= 'z';
        if (c != '_' && c != '.' && c != '-') {
            out[size++] = is_letter && is_start && !is_lower ? (char)(c - 'a' + 'A') : c;
        }
        is_start = c == '_' || c == '.' || c == '-';
    }
    out[size] = '\0';
    return tt_str(out, size);
}

static const char *plural_name(struct tt_str type_name, char out[NAME_SIZE_MAX + 8])
{
    char lower[NAME_SIZE_MAX + 1];
    bool ends_in_s = tt_str_ends(kind_name(type_name, true, lower), TT_STR("s"));
    (void)snprintf(out, NAME_SIZE_MAX + 8, "%s%s", lower, ends_in_s ? "es" : "s");
    return out;
}

void tf_definition_name(struct tt_str type_name, char out[TF_DEFINITION_NAME_SIZE])
{
    char plural[NAME_SIZE_MAX + 8];
    (void)snprintf(out, TF_DEFINITION_NAME_SIZE, "%s.%s", plural_name(type_name, plural), TF_GROUP);
}

yyjson_mut_val *tf_definition(yyjson_mut_doc *doc, struct tt_str type_name,
                              const struct tf_type *type)
{
    char kind[NAME_SIZE_MAX + 1], singular[NAME_SIZE_MAX + 1], plural[NAME_SIZE_MAX + 8];
    char name[TF_DEFINITION_NAME_SIZE];
    tf_definition_name(type_name, name);
    yyjson_mut_val *schema =
        TT_JSON_BUILD(doc, "{type: %, properties: {spec: %, status: %}}", TT_IN("object"),
                      TT_IN(spec_schema(doc, type_name, type)), TT_IN(status_schema(doc, type)));
    yyjson_mut_val *version =
        TT_JSON_BUILD(doc,
                      "{name: %, served: true, storage: true, schema: {openAPIV3Schema: %},"
                      " subresources: {status: %}, additionalPrinterColumns: %}",
                      TT_IN("v1"), TT_IN(schema), TT_IN(yyjson_mut_obj(doc)),
                      TT_IN(constant(doc, TT_STR(columns_text))));
    yyjson_mut_val *versions = yyjson_mut_arr(doc), *categories = yyjson_mut_arr(doc);
    if (!yyjson_mut_arr_append(versions, version) ||
        !yyjson_mut_arr_add_str(doc, categories, "terraform")) {
        return NULL;
    }
    return TT_JSON_BUILD(
        doc,
        "{metadata: {name: %}, spec: {group: %, scope: %, names: {kind: %, plural: %, singular: %,"
        " categories: %}, versions: %}}",
        TT_IN((const char *)name), TT_IN(TF_GROUP), TT_IN("Namespaced"),
        TT_IN(kind_name(type_name, false, kind)), TT_IN(plural_name(type_name, plural)),
        TT_IN(kind_name(type_name, true, singular)), TT_IN(categories), TT_IN(versions));
}

yyjson_mut_val *tf_provider_request(yyjson_mut_doc *doc, yyjson_val *spec)
{
    yyjson_mut_val *request = TT_JSON_BUILD(
        doc, "{program: %, sha256: %, configuration: %?, secrets: %?}",
        TT_IN(yyjson_obj_get(spec, "program")), TT_IN(yyjson_obj_get(spec, "sha256")),
        TT_IN(yyjson_obj_get(spec, "configuration")), TT_IN(yyjson_obj_get(spec, "secrets")));
    tt_renames_convert_spec("infra.tutti.dev/v1", "Provider", request, TT_SPELLING_STORED);
    return request;
}
