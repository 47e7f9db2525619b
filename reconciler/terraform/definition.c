/* A type's schema is generated twice: `spec.arguments` has the settable fields, and
 * `status.attributes` all fields, so that Stacks can validate references to them. Sensitive
 * fields have the format "password". A definition that is too large is generated again with less
 * detail. */
#include "reconciler/terraform/definition.h"

#include "base/elided.h"
#include "lib/json/build.h"
#include "model/crd/terraform_kind.h"
#include "model/kinds/infra/provider_source.h"
#include "model/object/renames.h"

enum {
    PLURAL_SIZE = TT_TERRAFORM_KIND_SIZE + 2,
    NAME_SHOWN_MAX = 200,
    DEPTH_MAX = 44,  /* JSON levels of a type's schema; the definition must stay storable */
    BLOCK_DEPTH = 3, /* JSON levels of a list of blocks */
    ARENA_CHUNK = 64 << 10,
    SCHEMA_ARENA_MAX = 64 << 20,
    DEFINITION_ARENA_MAX = 4 << 20,
};

/* Selects what a schema contains. Depths count JSON levels below the current schema. */
struct detail {
    bool is_arguments; /* otherwise the attributes */
    int depth;         /* deeper objects accept any fields, which the effector checks */
    int doc_depth;     /* deeper fields have no description */
};

static yyjson_mut_val *schema_of(yyjson_mut_doc *doc, const struct tf_type *type,
                                 struct detail detail);

static struct detail below(struct detail detail, int levels)
{
    return (struct detail){detail.is_arguments, detail.depth - levels, detail.doc_depth - levels};
}

static bool is_shown(const struct tf_field *field, struct detail detail)
{
    return !detail.is_arguments || field->is_required || field->is_optional || !field->is_computed;
}

static bool add_description(yyjson_mut_doc *doc, yyjson_mut_val *schema,
                            const struct tf_field *field)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, DEFINITION_ARENA_MAX);
    if (field->is_deprecated) {
        tt_buf_printf(&text, "Deprecated. %.*s%s", TT_STR_ARG(field->deprecation),
                      field->deprecation.len > 0 ? " " : "");
    }
    if (field->is_write_only) {
        tt_buf_c(&text, "Write-only: not stored in the state. Set it with spec.argumentSecrets. ");
    }
    tt_buf_str(&text, field->doc);
    return text.len == 0 ||
           tt_json_put_str(doc, schema, TT_STR("description"), tt_str_trim(tt_buf_view(&text)));
}

static bool add_member(yyjson_mut_doc *doc, yyjson_mut_val *members, const struct tf_field *field,
                       struct detail detail)
{
    yyjson_mut_val *schema = schema_of(doc, field->type, below(detail, 2));
    return schema != NULL && (detail.doc_depth <= 0 || add_description(doc, schema, field)) &&
           (!field->is_sensitive ||
            tt_json_put_str(doc, schema, TT_STR("format"), TT_STR("password"))) &&
           tt_json_put(doc, members, field->name, schema);
}

/* Sensitive fields are never required, because they may come from a Secret. Only the provider can
 * detect that one is missing. */
static yyjson_mut_val *object_schema(yyjson_mut_doc *doc, const struct tf_type *type,
                                     struct detail detail)
{
    yyjson_mut_val *members = yyjson_mut_obj(doc), *required = yyjson_mut_arr(doc);
    bool ok = members != NULL && required != NULL;
    for (size_t i = 0; ok && i < type->field_count; i++) {
        const struct tf_field *field = &type->fields[i];
        if (type->has_schema && !is_shown(field, detail)) {
            continue;
        }
        ok = add_member(doc, members, field, detail);
        if (ok && detail.is_arguments && field->is_required && !field->is_sensitive) {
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

static yyjson_mut_val *open_schema(yyjson_mut_doc *doc)
{
    yyjson_mut_val *schema = free_schema(doc);
    return schema != NULL && tt_json_put_str(doc, schema, TT_STR("type"), TT_STR("object")) ? schema
                                                                                            : NULL;
}

static yyjson_mut_val *schema_of(yyjson_mut_doc *doc, const struct tf_type *type,
                                 struct detail detail)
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
                             TT_IN(schema_of(doc, type->item, below(detail, 1))));
    case TF_TUPLE:
        return TT_JSON_BUILD(doc, "{type: %, items: %}", TT_IN("array"), TT_IN(free_schema(doc)));
    case TF_MAP:
        return TT_JSON_BUILD(doc, "{type: %, additionalProperties: %}", TT_IN("object"),
                             TT_IN(schema_of(doc, type->item, below(detail, 1))));
    case TF_OBJECT:
        return detail.depth > 0 ? object_schema(doc, type, detail) : open_schema(doc);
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
    "{\"type\": \"string\", \"description\": \"Path of the argument, such as password or "
    "user[0].password.\"},\"secret\": {\"type\": \"string\", \"description\": \"Name of the "
    "Secret.\"},\"key\": {\"type\": \"string\", \"description\": \"Key within the Secret.\"}}}}}}";
static const char connection_text[] =
    "{\"type\": \"object\", \"description\": \"Secret in the same namespace to which attributes "
    "are written. The object owns it.\", \"required\": [\"name\"], \"properties\": {\"name\": "
    "{\"type\": \"string\", \"minLength\": 1, \"maxLength\": 253, \"pattern\": "
    "\"^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$\", "
    "\"description\": \"Name of the "
    "Secret.\"},\"extract\": {\"type\": \"string\", \"minLength\": 1, \"description\": \"Path of "
    "an attribute that is an object, or a JSON object as text. Each member becomes a key of the "
    "Secret.\"},\"keys\": {\"type\": \"object\", \"maxProperties\": 64, \"description\": \"Path of "
    "the attribute for each key of the Secret. Without keys and extract, all sensitive attributes "
    "are written under their own names.\", \"additionalProperties\": {\"type\": \"string\"}}}}";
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
    "{\"type\": \"object\", \"properties\": {\"warning\": {\"type\": \"string\", "
    "\"description\": \"Deprecated type or arguments that the object uses.\"},"
    "\"secretsAuthor\": {\"type\": \"object\", \"x-kubernetes-preserve-unknown-fields\": true, "
    "\"description\": \"Users who must be allowed to get the Secrets that the spec names.\"},"
    "\"observedGeneration\": {\"type\": \"integer\", "
    "\"description\": \"Most recent generation observed by the controller.\"},\"pending\": "
    "{\"type\": \"string\", \"description\": \"Pending operation: Create, Update or "
    "Replace.\"},\"changes\": {\"type\": \"array\", \"description\": \"Attributes that the "
    "pending operation changes.\", \"items\": {\"type\": \"string\"}},\"imported\": {\"type\": "
    "\"string\", \"description\": \"ID or Secret from which the resource was "
    "imported.\"},\"created\": {\"type\": \"boolean\", \"description\": \"Whether this object "
    "created the resource instead of importing it.\"},"
    "\"sensitiveVersion\": {\"type\": \"integer\", \"description\": \"Number that changes when "
    "the sensitive attributes change.\"},\"connectionSecret\": {\"type\": \"string\", "
    "\"description\": \"Secret to which the attributes were last written.\"},"
    "\"appliedGeneration\": {\"type\": \"integer\", \"description\": \"Most recent "
    "generation that was applied successfully.\"},\"appliedHash\": {\"type\": \"string\", "
    "\"description\": \"Hash of the spec that was last applied successfully. It distinguishes a "
    "spec change from drift.\"},\"drift\": {\"type\": \"object\", \"description\": \"Differences "
    "from the desired state that were made outside tutti and have not been repaired.\", "
    "\"properties\": {\"since\": {\"type\": \"string\"}, \"differences\": {\"type\": \"array\", "
    "\"items\": {\"type\": \"object\", \"properties\": {\"field\": {\"type\": \"string\"}, "
    "\"desired\": {\"type\": \"string\"}, \"actual\": {\"type\": "
    "\"string\"}}}}}},\"repairTime\": {\"type\": \"string\", \"description\": \"Time at which "
    "the current drift repair started. Unset when no repair is in progress.\"},\"conditions\": "
    "{\"type\": \"array\", \"description\": \"Current conditions of the object. The types are "
    "Ready and Paused.\", \"x-kubernetes-list-type\": \"map\", \"x-kubernetes-list-map-keys\": "
    "[\"type\"], "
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
                                   const struct tf_type *type, struct detail detail)
{
    bool is_data = tt_str_starts(name, TT_STR(TF_DATA_PREFIX));
    yyjson_mut_val *spec = constant(doc, TT_STR(spec_text)), *key, *item;
    yyjson_mut_val *managed = is_data ? NULL : constant(doc, TT_STR(managed_text));
    yyjson_mut_val *arguments = schema_of(doc, type, detail), *only = yyjson_mut_arr(doc);
    struct tt_str description = TT_STR("Arguments, as described in the provider's documentation.");
    bool ok = arguments != NULL &&
              tt_json_put_str(doc, arguments, TT_STR("description"), description) &&
              tt_json_set(doc, spec, "properties.arguments", arguments) &&
              tt_json_set(doc, spec, "properties.writeConnectionSecretToRef",
                          constant(doc, TT_STR(connection_text))) &&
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

static yyjson_mut_val *status_schema(yyjson_mut_doc *doc, const struct tf_type *type,
                                     struct detail detail)
{
    yyjson_mut_val *status = constant(doc, TT_STR(status_text));
    return tt_json_set(doc, status, "properties.attributes", schema_of(doc, type, detail)) ? status
                                                                                           : NULL;
}

/* ---- names ---- */

static struct tt_str singular_name(struct tt_str type_name, char out[TT_TERRAFORM_KIND_SIZE])
{
    struct tt_str name = tt_terraform_kind(type_name, out);
    for (size_t i = 0; i < name.len; i++) {
        out[i] = out[i] >= 'A' && out[i] <= 'Z' ? (char)(out[i] - 'A' + 'a') : out[i];
    }
    return name;
}

static const char *plural_name(struct tt_str type_name, char out[PLURAL_SIZE])
{
    char lower[TT_TERRAFORM_KIND_SIZE];
    bool ends_in_s = tt_str_ends(singular_name(type_name, lower), TT_STR("s"));
    (void)snprintf(out, PLURAL_SIZE, "%s%s", lower, ends_in_s ? "es" : "s");
    return out;
}

/* Reports whether the type's name is the plural of another type, as data.aws_vpcs is. */
static bool is_plural_of_other(const struct tf_description *description, struct tt_str name)
{
    return (tt_str_ends(name, TT_STR("s")) &&
            tf_description_has(description, tt_str_head(name, name.len - 1))) ||
           (tt_str_ends(name, TT_STR("ses")) &&
            tf_description_has(description, tt_str_head(name, name.len - 2)));
}

void tf_definition_name(struct tt_str type_name, char out[TF_DEFINITION_NAME_SIZE])
{
    char plural[PLURAL_SIZE];
    (void)snprintf(out, TF_DEFINITION_NAME_SIZE, "%s.%s", plural_name(type_name, plural), TF_GROUP);
}

/* ---- the definition ---- */

struct subject {
    struct tt_str name;
    const struct tf_type *type;
    bool has_no_singular; /* another kind has it as its plural */
};

static yyjson_mut_val *definition_of(yyjson_mut_doc *doc, const struct subject *subject,
                                     struct detail arguments, struct detail attributes)
{
    char kind[TT_TERRAFORM_KIND_SIZE], singular[TT_TERRAFORM_KIND_SIZE], plural[PLURAL_SIZE];
    char name[TF_DEFINITION_NAME_SIZE];
    struct tt_str type_name = subject->name;
    tf_definition_name(type_name, name);
    (void)plural_name(type_name, plural);
    yyjson_mut_val *schema =
        TT_JSON_BUILD(doc, "{type: %, properties: {spec: %, status: %}}", TT_IN("object"),
                      TT_IN(spec_schema(doc, type_name, subject->type, arguments)),
                      TT_IN(status_schema(doc, subject->type, attributes)));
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
        TT_IN(tt_terraform_kind(type_name, kind)), TT_IN((const char *)plural),
        TT_IN(subject->has_no_singular ? tt_str_c(plural) : singular_name(type_name, singular)),
        TT_IN(categories), TT_IN(versions));
}

/* Writes the definition, and reports whether it fits. Attempt 0 is complete. Attempt 1 omits the
 * descriptions of attributes, and 2 also those of nested arguments. Each further attempt omits one
 * more level of blocks. */
static bool write_attempt(const struct subject *subject, int attempt, struct tt_buf *text)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, DEFINITION_ARENA_MAX);
    int depth = DEPTH_MAX - (attempt > 2 ? (attempt - 2) * BLOCK_DEPTH : 0);
    const struct detail arguments = {true, depth, attempt < 2 ? depth : 1};
    const struct detail attributes = {false, depth, attempt < 1 ? depth : 0};
    yyjson_mut_val *definition = definition_of(tt_json_new(arena), subject, arguments, attributes);
    tt_buf_reset(text);
    if (definition != NULL) {
        tt_json_mut_write(text, definition);
    }
    return definition != NULL && tt_buf_ok(text);
}

int tf_definition_write(const struct tf_description *description, struct tt_str type_name,
                        struct tt_buf *text, struct tt_err *err)
{
    TT_AUTO(tt_arena) arena = tt_arena_new(ARENA_CHUNK, SCHEMA_ARENA_MAX);
    struct tf_schema schema;
    struct tt_err cause;
    tt_err_init(&cause);
    int r = type_name.len > 0
                ? tf_description_schema(description, type_name, arena, &schema, &cause)
                : TT_FAIL(&cause, TT_ENOTFOUND, "a type name is empty");
    if (r != TT_OK) {
        struct tt_str name = tt_utf8_head(type_name, r == TT_ENOTFOUND ? 0 : NAME_SHOWN_MAX);
        return TT_FAIL(err, r, "%.*s%s%s", TT_STR_ARG(name), name.len > 0 ? ": " : "",
                       tt_err_cause(&cause));
    }
    const struct subject subject = {type_name, schema.type,
                                    is_plural_of_other(description, type_name)};
    for (int attempt = 0; attempt <= 2 + DEPTH_MAX / BLOCK_DEPTH; attempt++) {
        if (write_attempt(&subject, attempt, text)) {
            return TT_OK;
        }
    }
    return TT_FAIL(err, TT_ETOOLARGE, "the schema of %.*s is too large for a kind",
                   TT_STR_ARG(TT_ELIDED(type_name, NAME_SHOWN_MAX)));
}

bool tf_provider_needs_lock(yyjson_val *provider)
{
    struct tt_provider_source source;
    return tt_provider_source_parse(tt_json_get_str(provider, "spec.source"), false, &source) &&
           !(tt_provider_source_matches(&source, tt_json_get_str(provider, "status.lock.source")) &&
             tt_provider_version_matches(tt_json_get_str(provider, "status.lock.version"),
                                         tt_json_get_str(provider, "spec.version")) &&
             yyjson_arr_size(tt_json_get(provider, "status.lock.hashes")) > 0);
}

yyjson_mut_val *tf_provider_request(yyjson_mut_doc *doc, yyjson_val *provider)
{
    yyjson_val *spec = yyjson_obj_get(provider, "spec"), *hashes = yyjson_obj_get(spec, "hashes");
    bool is_locked = tt_json_get_str(spec, "source").len > 0 && !tf_provider_needs_lock(provider);
    yyjson_val *lock = is_locked ? tt_json_get(provider, "status.lock") : NULL;
    yyjson_mut_val *request = TT_JSON_BUILD(
        doc,
        "{program: %?, sha256: %?, source: %?, version: %?, hashes: %?, configuration: %?,"
        " secrets: %?, workloadIdentity: %?, hostIdentity: %?}",
        TT_IN(tt_json_get_str(spec, "program")), TT_IN(tt_json_get_str(spec, "sha256")),
        TT_IN(tt_json_get_str(spec, "source")),
        TT_IN(tt_json_get_str(is_locked ? lock : spec, "version")),
        TT_IN(yyjson_arr_size(hashes) > 0 ? hashes : yyjson_obj_get(lock, "hashes")),
        TT_IN(yyjson_obj_get(spec, "configuration")), TT_IN(yyjson_obj_get(spec, "secrets")),
        TT_IN(yyjson_obj_get(spec, "workloadIdentity")),
        TT_IN((bool)yyjson_is_true(yyjson_obj_get(spec, "hostIdentity"))));
    tt_renames_convert_spec("infra.tutti.dev/v1", "Provider", request, TT_SPELLING_STORED);
    return request;
}
