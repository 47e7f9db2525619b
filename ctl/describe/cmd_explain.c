/* tuttictl explain: documents a resource type or one of its fields, in kubectl's layout.
 *
 * The command reads the OpenAPI v3 document of the resource's group version from the server, so it
 * also covers custom resources and the kinds of Terraform providers. */
#include "ctl/common/output.h"
#include "ctl/common/targets.h"
#include "lib/json/json.h"

enum { DEPTH_MAX = 32, WIDTH = 80, TEXT_SIZE_MAX = 64 << 20 };

struct explain {
    const char *api_version; /* NULL: the preferred version */
    bool is_recursive;
    yyjson_val *schemas; /* components.schemas */
    struct tt_buf out;
};

/* Returns the name of the definition that `schema` refers to, or an empty string. */
static struct tt_str reference_of(yyjson_val *schema)
{
    yyjson_val *all = yyjson_obj_get(schema, "allOf");
    yyjson_val *holder = yyjson_arr_size(all) == 1 ? yyjson_arr_get_first(all) : schema;
    const char *path = yyjson_get_str(yyjson_obj_get(holder, "$ref"));
    return tt_str_c(path != NULL && strchr(path, '/') != NULL ? strrchr(path, '/') + 1 : "");
}

static yyjson_val *resolve(const struct explain *explain, yyjson_val *schema)
{
    struct tt_str name = reference_of(schema);
    return name.len > 0 ? yyjson_obj_getn(explain->schemas, name.ptr, name.len) : schema;
}

/* Returns the schema of the elements of a list or map, or NULL for any other type. */
static yyjson_val *element_of(yyjson_val *schema)
{
    yyjson_val *items = yyjson_obj_get(schema, "items");
    yyjson_val *element = items != NULL ? items : yyjson_obj_get(schema, "additionalProperties");
    return yyjson_is_obj(element) ? element : NULL;
}

/* Returns the schema that declares the fields of `schema`, looking through lists and maps. */
static yyjson_val *innermost(const struct explain *explain, yyjson_val *schema)
{
    schema = resolve(explain, schema);
    for (int depth = 0; depth < DEPTH_MAX && element_of(schema) != NULL; depth++) {
        schema = resolve(explain, element_of(schema));
    }
    return schema;
}

static void write_type(struct explain *explain, yyjson_val *schema)
{
    struct tt_buf *out = &explain->out;
    tt_buf_char(out, '<');
    for (; element_of(schema) != NULL; schema = element_of(schema)) {
        tt_buf_c(out, yyjson_obj_get(schema, "items") != NULL ? "[]" : "map[string]");
    }
    struct tt_str name = reference_of(schema);
    struct tt_str type = tt_json_get_str(schema, "type");
    for (struct tt_str rest = name; name.len > 0 && tt_str_cut(&rest, '.', &type);) {
    }
    if (yyjson_is_true(yyjson_obj_get(schema, "x-kubernetes-int-or-string"))) {
        type = TT_STR("IntOrString");
    }
    (void)ctl_write_printable(out, type.len == 0 || tt_str_eq_c(type, "object") ? TT_STR("Object")
                                                                                : type);
    tt_buf_char(out, '>');
}

static void write_wrapped(struct tt_buf *out, struct tt_str text)
{
    struct tt_str line;
    while (text.len > 0 && tt_str_cut(&text, '\n', &line)) {
        struct tt_str word;
        size_t column = 0;
        while (line.len > 0 && tt_str_cut(&line, ' ', &word)) {
            if (column > 0 && column + 1 + word.len > WIDTH) {
                tt_buf_char(out, '\n');
                column = 0;
            }
            tt_buf_c(out, column == 0 ? "    " : " ");
            column += (column == 0 ? 4 : 1) + ctl_write_printable(out, word);
        }
        tt_buf_char(out, '\n');
    }
}

/* Writes the allowed values and the default, if the schema has them. */
static void write_constraints(struct tt_buf *out, yyjson_val *schema)
{
    yyjson_arr_iter values = yyjson_arr_iter_with(yyjson_obj_get(schema, "enum"));
    yyjson_val *fallback = yyjson_obj_get(schema, "default");
    for (yyjson_val *value; (value = yyjson_arr_iter_next(&values)) != NULL;) {
        tt_buf_c(out, values.idx == 1 ? "    enum: " : ", ");
        if (yyjson_is_str(value)) {
            (void)ctl_write_printable(out, tt_json_str_of(value));
        } else {
            tt_json_write(out, value);
        }
        tt_buf_c(out, values.idx == values.max ? "\n" : "");
    }
    if (fallback != NULL && !yyjson_is_obj(fallback)) {
        tt_buf_c(out, "    default: ");
        tt_json_write(out, fallback);
        tt_buf_char(out, '\n');
    }
}

static void write_field(struct explain *explain, yyjson_val *parent, yyjson_val *key, int depth)
{
    struct tt_buf *out = &explain->out;
    yyjson_val *field = yyjson_obj_iter_get_val(key);
    yyjson_arr_iter required = yyjson_arr_iter_with(yyjson_obj_get(parent, "required"));
    tt_buf_printf(out, "%*s", 2 * depth, "");
    (void)ctl_write_printable(out, tt_json_str_of(key));
    tt_buf_char(out, '\t');
    write_type(explain, field);
    for (yyjson_val *name; (name = yyjson_arr_iter_next(&required)) != NULL;) {
        tt_buf_c(out, yyjson_equals(name, key) ? " -required-" : "");
    }
    tt_buf_char(out, '\n');
    if (!explain->is_recursive) {
        write_constraints(out, field);
        write_wrapped(out, tt_json_get_str(field, "description"));
        tt_buf_char(out, '\n');
    }
}

/* Lists the fields depth-first. A type that contains itself is expanded once. */
static void write_fields(struct explain *explain, yyjson_val *schema)
{
    yyjson_val *parents[DEPTH_MAX] = {schema};
    yyjson_obj_iter fields[DEPTH_MAX] = {
        yyjson_obj_iter_with(yyjson_obj_get(schema, "properties"))};
    int depth = 1;
    tt_buf_c(&explain->out, fields[0].max > 0 ? "\nFIELDS:\n" : "");
    while (depth > 0 && tt_buf_ok(&explain->out)) {
        yyjson_val *key = yyjson_obj_iter_next(&fields[depth - 1]);
        if (key == NULL) {
            depth--;
            continue;
        }
        write_field(explain, parents[depth - 1], key, depth);
        yyjson_val *child = innermost(explain, yyjson_obj_iter_get_val(key));
        bool descends = explain->is_recursive && depth < DEPTH_MAX;
        for (int i = 0; i < depth; i++) {
            descends &= parents[i] != child;
        }
        if (descends) {
            parents[depth] = child;
            fields[depth++] = yyjson_obj_iter_with(yyjson_obj_get(child, "properties"));
        }
    }
}

static yyjson_val *find_kind(yyjson_val *schemas, const struct ctl_resource *resource)
{
    yyjson_obj_iter all = yyjson_obj_iter_with(schemas);
    for (yyjson_val *key; (key = yyjson_obj_iter_next(&all)) != NULL;) {
        yyjson_val *schema = yyjson_obj_iter_get_val(key);
        yyjson_arr_iter kinds =
            yyjson_arr_iter_with(yyjson_obj_get(schema, "x-kubernetes-group-version-kind"));
        for (yyjson_val *kind; (kind = yyjson_arr_iter_next(&kinds)) != NULL;) {
            if (tt_str_eq(tt_json_get_str(kind, "kind"), resource->kind) &&
                tt_str_eq(tt_json_get_str(kind, "group"), resource->group) &&
                tt_str_eq(tt_json_get_str(kind, "version"), resource->version)) {
                return schema;
            }
        }
    }
    return NULL;
}

static int write_page(struct explain *explain, const struct ctl_resource *resource,
                      struct tt_str fields, struct tt_err *err)
{
    struct tt_buf *out = &explain->out;
    struct tt_str name = TT_STR("");
    yyjson_val *schema = find_kind(explain->schemas, resource);
    if (schema == NULL) {
        return TT_FAIL(err, TT_ENOTFOUND, "the server publishes no schema for %.*s in version %.*s",
                       TT_STR_ARG(resource->kind), TT_STR_ARG(resource->version));
    }
    while (fields.len > 0 && tt_str_cut(&fields, '.', &name)) {
        yyjson_val *properties = yyjson_obj_get(innermost(explain, schema), "properties");
        schema = yyjson_obj_getn(properties, name.ptr, name.len);
        if (schema == NULL) {
            return TT_FAIL(err, TT_ENOTFOUND,
                           "field \"%.*s\" does not exist; list all fields with \"tuttictl explain "
                           "%.*s --recursive\"",
                           TT_STR_ARG(name), TT_STR_ARG(resource->plural));
        }
    }
    if (resource->group.len > 0) {
        tt_buf_printf(out, "GROUP:      %.*s\n", TT_STR_ARG(resource->group));
    }
    tt_buf_printf(out, "KIND:       %.*s\nVERSION:    %.*s\n\n", TT_STR_ARG(resource->kind),
                  TT_STR_ARG(resource->version));
    if (name.len > 0) {
        tt_buf_printf(out, "FIELD: %.*s ", TT_STR_ARG(name));
        write_type(explain, schema);
        tt_buf_char(out, '\n');
        write_constraints(out, schema);
        tt_buf_char(out, '\n');
    }
    yyjson_val *inner = innermost(explain, schema);
    tt_buf_c(out, "DESCRIPTION:\n");
    write_wrapped(out, tt_json_get_str(schema, "description"));
    write_wrapped(out, inner != schema ? tt_json_get_str(inner, "description") : TT_STR(""));
    write_fields(explain, inner);
    return tt_buf_ok(out) ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the schema is too large");
}

/* Finds the resource that the longest prefix of *text names, such as "deployments.apps" in
 * "deployments.apps.spec", and leaves the field path in *text. */
static int find_resource(const struct ctl_resources *resources, struct tt_str *text,
                         const struct ctl_resource **ret, struct tt_err *err)
{
    int r = TT_FAIL(err, TT_EBADREQUEST, "the resource type is empty");
    for (size_t size = text->len; size > 0; size--) {
        if (size < text->len && text->ptr[size] != '.') {
            continue;
        }
        tt_err_init(err);
        r = ctl_resources_find(resources, tt_str_head(*text, size), ret, err);
        if (r == TT_OK) {
            *text = tt_str_skip(*text, size < text->len ? size + 1 : size);
            break;
        }
    }
    return r;
}

static int run_explain(const struct ctl_args *args, struct tt_err *err)
{
    struct explain *explain = args->state;
    TT_AUTO(ctl_resources) resources = NULL;
    CTL_AUTO_RESPONSE struct ctl_response response = {0};
    const struct ctl_resource *found = NULL;
    struct tt_str fields = tt_str_c(args->words[0]);
    int r = ctl_resources_load(args->session, &resources, err);
    if (r == TT_OK) {
        r = find_resource(resources, &fields, &found, err);
    }
    if (r != TT_OK) {
        return r;
    }
    struct ctl_resource resource = *found;
    if (explain->api_version != NULL) {
        resource.version = tt_str_c(explain->api_version);
        resource.group = TT_STR("");
        if (strchr(explain->api_version, '/') != NULL) {
            (void)tt_str_cut(&resource.version, '/', &resource.group);
        }
    }
    TT_AUTO_FREE char *path =
        tt_xasprintf("/openapi/v3/api%s%.*s/%.*s", resource.group.len > 0 ? "s/" : "",
                     TT_STR_ARG(resource.group), TT_STR_ARG(resource.version));
    r = ctl_get(args->session, tt_str_c(path), &response, err);
    if (r != TT_OK) {
        return TT_WRAP(err, r, "get %s", path);
    }
    explain->schemas = tt_json_get(yyjson_doc_get_root(response.doc), "components.schemas");
    tt_buf_init(&explain->out, TEXT_SIZE_MAX);
    r = write_page(explain, &resource, fields, err);
    if (r == TT_OK) {
        ctl_print_buf(&explain->out);
    }
    tt_buf_fini(&explain->out);
    return r;
}

static const struct ctl_option explain_options[] = {
    CTL_OPTION(struct explain, is_recursive, "recursive", 0, NULL,
               "List the names and types of all nested fields"),
    CTL_OPTION(struct explain, api_version, "api-version", 0, "GROUP/VERSION",
               "API version to document (default: the preferred version)"),
    {.name = NULL},
};

const struct ctl_command ctl_explain_commands[] = {
    {
        .name = "explain",
        .usage = "TYPE[.FIELD…] [OPTIONS]",
        .summary = "Show the documentation of a resource type or field.",
        .help = "Examples:\n"
                "  tuttictl explain stack.spec\n"
                "  tuttictl explain deployments.spec.strategy --recursive",
        .options = explain_options,
        .state = CTL_ZERO_STATE(struct explain),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_explain,
    },
    {.name = NULL},
};
