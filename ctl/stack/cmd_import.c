/* tuttictl import: generates a Stack that adopts the resources of a Terraform state.
 *
 * The command only writes a manifest; `tuttictl plan` shows what applying it would do.
 * - A resource type of a Provider (docs/guides/infrastructure/clouds.md) becomes an object with its
 *   arguments, plus a Secret with its Terraform state.
 * - A Kubernetes object in this cluster is adopted as it is.
 * - Any other resource is skipped, with the reason and a remedy.
 *
 * A failed request (no permission, unknown kind) is reported with the address of its resource. */
#include <stdio.h>

#include "base/file.h"
#include "ctl/common/output.h"
#include "ctl/common/resources.h"
#include "ctl/stack/import_arguments.h"
#include "ctl/stack/import_provider.h"
#include "ctl/stack/terraform_state.h"
#include "lib/json/build.h"
#include "lib/yaml/write.h"
#include "model/crd/terraform_kind.h"

enum {
    STATE_SIZE_MAX = 64 << 20,
    ARENA_CHUNK = 1 << 20,
    ARENA_MAX = 1 << 30,
    PATH_SIZE_MAX = 4096,
    FILE_MODE = 0600, /* the file may contain secrets */
};
#define CLOUD_GROUP "terraform.tutti.dev"
#define KUBERNETES  "kubernetes_"

struct import {
    const char *path;               /* state file; "-": standard input */
    const char *name;               /* Stack name; NULL: derived from the file name */
    const char *out;                /* NULL: standard output */
    struct ctl_session *session;    /* borrowed */
    struct ctl_resources *kinds;    /* owned */
    struct ctl_response providers;  /* owned; the cluster's Providers */
    struct ctl_response definition; /* owned; the most recently read CRD */
    struct tt_arena *arena;         /* owned; holds the state and the Stack */
    struct ctl_tf_state state;      /* the parsed state file */
    yyjson_mut_doc *doc;            /* the Stack, in `arena` */
    yyjson_mut_val **objects;       /* object for each state resource; NULL: skipped */
    yyjson_mut_val *resources;      /* spec.resources of the Stack */
    size_t adopted_count;           /* number of resources imported */
    size_t unchecked_count;         /* those whose arguments no provider has validated */
    struct tt_buf report;           /* skipped resources, for standard error */
};

static int fail_too_large(struct tt_err *err)
{
    return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
}

/* Adds a line to the report for a resource that is skipped. */
static int skip_resource(struct import *import, const struct ctl_tf_resource *resource,
                         const char *reason)
{
    tt_buf_printf(&import->report, "  %.*s: %s\n", TT_STR_ARG(resource->address), reason);
    return TT_OK;
}

/* ---- provider resources ---- */

/* Reports whether `kind` corresponds to `type`, as AwsInstance does to aws_instance. */
static bool is_same_kind(struct tt_str kind, struct tt_str type)
{
    char generated[TT_TERRAFORM_KIND_SIZE];
    size_t at = 0;
    if (tt_str_eq(kind, tt_terraform_kind(type, generated))) {
        return true; /* also if the kind's name is abbreviated */
    }
    for (size_t i = 0; i < type.len; i++) {
        if (type.ptr[i] == '_') {
            continue;
        }
        char c = at < kind.len ? kind.ptr[at++] : '\0';
        if ((c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c) != type.ptr[i]) {
            return false;
        }
    }
    return at == kind.len;
}

static const struct ctl_resource *find_kind(const struct import *import, struct tt_str type,
                                            bool is_cloud)
{
    for (size_t i = 0; i < ctl_resources_count(import->kinds); i++) {
        const struct ctl_resource *kind = ctl_resources_at(import->kinds, i);
        if (tt_str_eq_c(kind->group, CLOUD_GROUP) == is_cloud && is_same_kind(kind->kind, type)) {
            return kind;
        }
    }
    return NULL;
}

/* Loads the schema of the user-settable arguments from the kind's CRD. */
static int load_arguments_schema(struct import *import, const struct ctl_resource *kind,
                                 yyjson_val **ret_schema, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    struct tt_str loaded =
        tt_json_get_str(yyjson_doc_get_root(import->definition.doc), "spec.names.plural");
    if (!tt_str_eq(loaded, kind->plural)) {
        ctl_response_fini(&import->definition);
        import->definition = (struct ctl_response){0};
        tt_buf_printf(&path,
                      "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/%.*s." CLOUD_GROUP,
                      TT_STR_ARG(kind->plural));
        int r = ctl_get(import->session, tt_buf_view(&path), &import->definition, err);
        if (r) {
            return r;
        }
    }
    yyjson_val *versions =
        tt_json_get(yyjson_doc_get_root(import->definition.doc), "spec.versions");
    *ret_schema = tt_json_get(yyjson_arr_get_first(versions),
                              "schema.openAPIV3Schema.properties.spec.properties.arguments");
    return TT_OK;
}

static bool add_resource(struct import *import, struct tt_str name, yyjson_mut_val *object,
                         bool is_adopted, yyjson_mut_val *needs)
{
    yyjson_mut_val *entry = TT_JSON_BUILD(import->doc, "{name: %, adopt: %?, object: %}",
                                          TT_IN(name), TT_IN(is_adopted), TT_IN(object));
    return (yyjson_mut_arr_size(needs) == 0 ||
            tt_json_put(import->doc, entry, TT_STR("dependsOn"), needs)) &&
           yyjson_mut_arr_append(import->resources, entry);
}

static bool put_base64(yyjson_mut_doc *doc, yyjson_mut_val *data, struct tt_str name,
                       struct tt_str value)
{
    TT_AUTO_FREE char *text = tt_xmalloc(tt_base64_encoded_size(value.len) + 1);
    size_t size = tt_base64_encode(value.ptr, value.len, text);
    return tt_json_put_str(doc, data, name, tt_str(text, size));
}

/* Stores the instance's Terraform state in `data`, which lets the provider adopt it unchanged. */
static bool put_state(yyjson_mut_doc *doc, yyjson_mut_val *data,
                      const struct ctl_tf_resource *resource)
{
    static const char *const keys[] = {"attributes", "schema_version", "private"};
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, STATE_SIZE_MAX);
    bool ok = data != NULL;
    for (size_t i = 0; ok && i < sizeof keys / sizeof keys[0]; i++) {
        yyjson_val *member = yyjson_obj_get(resource->instance, keys[i]);
        tt_buf_reset(&text);
        if (member && !yyjson_is_str(member)) {
            tt_json_write(&text, member);
        }
        struct tt_str value = yyjson_is_str(member) ? tt_json_str_of(member) : tt_buf_view(&text);
        ok =
            tt_buf_ok(&text) && (value.len == 0 || put_base64(doc, data, tt_str_c(keys[i]), value));
    }
    return ok;
}

/* Adds a Secret with the Terraform state and the sensitive arguments to the Stack, and refers to it
 * from `spec`. Returns false if memory runs out. */
static bool add_secret(struct import *import, const struct ctl_tf_resource *resource,
                       yyjson_val *schema, yyjson_mut_val *spec)
{
    yyjson_mut_doc *doc = import->doc;
    yyjson_mut_val *data = yyjson_mut_obj(doc), *names = yyjson_mut_arr(doc);
    struct tt_str label = tt_json_mut_get_str(spec, "importSecret");
    yyjson_val *properties = yyjson_obj_get(schema, "properties"), *path;
    bool ok = names && put_state(doc, data, resource);
    size_t i, n;
    yyjson_arr_foreach(resource->sensitive, i, n, path)
    {
        struct tt_str name = ctl_tf_sensitive_name(path);
        struct tt_str value =
            tt_json_str_of(yyjson_obj_getn(resource->attributes, name.ptr, name.len));
        if (!ok || value.len == 0 || !yyjson_obj_getn(properties, name.ptr, name.len)) {
            continue; /* computed or empty */
        }
        const char *entry = tt_arena_printf(import->arena, "argument.%.*s", TT_STR_ARG(name));
        ok = entry && put_base64(doc, data, tt_str_c(entry), value) &&
             yyjson_mut_arr_append(names, TT_JSON_BUILD(doc, "{argument: %, secret: %, key: %}",
                                                        TT_IN(name), TT_IN(label), TT_IN(entry)));
    }
    if (ok && yyjson_mut_arr_size(names) > 0) {
        ok = tt_json_put(doc, spec, TT_STR("argumentSecrets"), names);
    }
    yyjson_mut_val *secret = TT_JSON_BUILD(doc, "{apiVersion: %, kind: %, data: %}", TT_IN("v1"),
                                           TT_IN("Secret"), TT_IN(data));
    return ok && add_resource(import, label, secret, false, NULL);
}

static bool has_nested_secrets(const struct ctl_tf_resource *resource)
{
    size_t i, n;
    yyjson_val *path;
    yyjson_arr_foreach(resource->sensitive, i, n, path)
    {
        if (ctl_tf_sensitive_name(path).len == 0) {
            return true;
        }
    }
    return false;
}

static int adopt_cloud(struct import *import, const struct ctl_tf_resource *resource,
                       const struct ctl_resource *kind, yyjson_mut_val **ret_object,
                       struct tt_err *err)
{
    yyjson_val *schema = NULL;
    yyjson_val *providers = yyjson_obj_get(yyjson_doc_get_root(import->providers.doc), "items");
    struct tt_str provider = ctl_import_select_provider(&import->state, resource, providers);
    if (provider.len == 0) {
        TT_AUTO_FREE char *reason = tt_xasprintf(
            "no Provider matches %.*s: create one named %.*s with the same configuration, list "
            "%.*s in its spec.resources, and import again",
            TT_STR_ARG(resource->configuration->address),
            TT_STR_ARG(resource->configuration->full_name), TT_STR_ARG(resource->type));
        return skip_resource(import, resource, reason);
    }
    if (has_nested_secrets(resource)) {
        return skip_resource(import, resource,
                             "a nested block has a sensitive value: write the resource manually, "
                             "with spec.argumentSecrets");
    }
    int r = load_arguments_schema(import, kind, &schema, err);
    if (r) {
        return r;
    }
    const char *secret =
        tt_arena_printf(import->arena, "from-%.*s", TT_STR_ARG(tt_str_head(resource->label, 50)));
    yyjson_mut_val *spec = TT_JSON_BUILD(
        import->doc, "{provider: %, importSecret: %, arguments: %}", TT_IN(provider),
        TT_IN(secret ? secret : ""), TT_IN(ctl_tf_arguments(import->doc, resource, schema)));
    if (!secret || !spec || !add_secret(import, resource, schema, spec)) {
        return fail_too_large(err);
    }
    *ret_object = TT_JSON_BUILD(import->doc, "{apiVersion: %, kind: %, spec: %}",
                                TT_IN(CLOUD_GROUP "/v1"), TT_IN(kind->kind), TT_IN(spec));
    if (*ret_object && !ctl_import_correct_arguments(import->session, *ret_object)) {
        import->unchecked_count++;
    }
    return *ret_object ? TT_OK : fail_too_large(err);
}

/* ---- objects of this cluster ---- */

/* Strips the prefix and version: kubernetes_config_map_v1 becomes config_map. */
static struct tt_str object_type(struct tt_str type)
{
    type = tt_str_skip(type, strlen(KUBERNETES));
    ptrdiff_t at = (ptrdiff_t)type.len - 1;
    while (at > 0 && type.ptr[at] >= '0' && type.ptr[at] <= '9') {
        at--;
    }
    bool has_version =
        at > 1 && (size_t)at + 1 < type.len && type.ptr[at] == 'v' && type.ptr[at - 1] == '_';
    return has_version ? tt_str_head(type, (size_t)at - 1) : type;
}

/* Returns a copy of the object without status and server-set metadata. A Secret's data is omitted,
 * so it stays only in the cluster. */
static yyjson_mut_val *without_status(struct import *import, yyjson_val *live)
{
    static const char *const server_fields[] = {
        "uid", "resourceVersion", "creationTimestamp", "generation", "managedFields", "selfLink"};
    yyjson_mut_val *copy = ctl_tf_literal(import->doc, live);
    yyjson_mut_val *metadata = yyjson_mut_obj_get(copy, "metadata");
    for (size_t i = 0; i < sizeof server_fields / sizeof server_fields[0]; i++) {
        (void)tt_json_remove(metadata, tt_str_c(server_fields[i])); /* may be absent */
    }
    (void)tt_json_remove(copy, TT_STR("status")); /* may be absent */
    if (tt_str_eq_c(tt_json_get_str(live, "kind"), "Secret")) {
        (void)tt_json_remove(copy, TT_STR("data")); /* may be absent */
    }
    return copy;
}

static int adopt_object(struct import *import, const struct ctl_tf_resource *resource,
                        yyjson_mut_val **ret_object, struct tt_err *err)
{
    const struct ctl_resource *kind = find_kind(import, object_type(resource->type), false);
    yyjson_val *metadata = yyjson_arr_get_first(yyjson_obj_get(resource->attributes, "metadata"));
    struct tt_str uid = tt_json_get_str(metadata, "uid");
    CTL_AUTO_RESPONSE struct ctl_response live = {0};
    TT_AUTO_BUF struct tt_buf path;
    tt_buf_init(&path, PATH_SIZE_MAX);
    if (!kind || uid.len == 0) {
        return skip_resource(import, resource,
                             "not a kind that this cluster serves: write the resource manually, "
                             "with adopt: true if it exists here");
    }
    ctl_resource_path(kind, tt_json_get_str(metadata, "namespace"),
                      tt_json_get_str(metadata, "name"), &path);
    int r = ctl_get(import->session, tt_buf_view(&path), &live, err);
    yyjson_val *root = yyjson_doc_get_root(live.doc);
    if (r == TT_ENOTFOUND ||
        (r == TT_OK && !tt_str_eq(tt_json_get_str(root, "metadata.uid"), uid))) {
        tt_err_init(err);
        return skip_resource(
            import, resource,
            "it belongs to another Kubernetes cluster: keep managing it with Terraform");
    }
    if (r) {
        return r;
    }
    *ret_object = without_status(import, root);
    return *ret_object ? TT_OK : fail_too_large(err);
}

/* ---- the Stack ---- */

static int convert_resource(struct import *import, const struct ctl_tf_resource *resource,
                            yyjson_mut_val **ret_object, struct tt_err *err)
{
    if (resource->skip_reason) {
        return skip_resource(import, resource, resource->skip_reason);
    }
    if (tt_str_eq_c(resource->type, "terraform_data") ||
        tt_str_eq_c(resource->type, "null_resource")) {
        return skip_resource(
            import, resource,
            "it exists only in Terraform: move its values to spec.parameters of the Stack");
    }
    const struct ctl_resource *kind = find_kind(import, resource->type, true);
    if (kind) {
        return adopt_cloud(import, resource, kind, ret_object, err);
    }
    if (tt_str_starts(resource->type, TT_STR(KUBERNETES))) {
        return adopt_object(import, resource, ret_object, err);
    }
    TT_AUTO_FREE char *reason = tt_xasprintf(
        "no Provider lists %.*s: add one (docs/guides/infrastructure/clouds.md) and import again",
        TT_STR_ARG(resource->type));
    return skip_resource(import, resource, reason);
}

/* Returns the Stack resource names of the resource's import Secret and imported dependencies. */
static yyjson_mut_val *find_dependencies(const struct import *import,
                                         const struct ctl_tf_resource *resource)
{
    yyjson_mut_val *needs = yyjson_mut_arr(import->doc), *secret;
    size_t i, n;
    yyjson_val *address;
    secret =
        tt_json_mut_get(import->objects[resource - import->state.resources], "spec.importSecret");
    if (secret && !yyjson_mut_arr_append(needs, tt_json_copy(import->doc, secret))) {
        return NULL;
    }
    yyjson_arr_foreach(resource->depends_on, i, n, address)
    {
        for (size_t j = 0; j < import->state.count; j++) {
            const struct ctl_tf_resource *other = &import->state.resources[j];
            if (import->objects[j] && other != resource &&
                tt_str_eq(other->base_address, tt_json_str_of(address)) &&
                !yyjson_mut_arr_add_strncpy(import->doc, needs, other->label.ptr,
                                            other->label.len)) {
                return NULL;
            }
        }
    }
    return needs;
}

static int convert_resources(struct import *import, struct tt_err *err)
{
    const struct ctl_tf_state *state = &import->state;
    import->doc = tt_json_new(import->arena);
    import->resources = yyjson_mut_arr(import->doc);
    import->objects = tt_arena_alloc(import->arena, (state->count + 1) * sizeof *import->objects);
    int r = import->resources && import->objects ? TT_OK : fail_too_large(err);
    for (size_t i = 0; r == TT_OK && i < state->count; i++) {
        import->objects[i] = NULL;
        r = convert_resource(import, &state->resources[i], &import->objects[i], err);
        r = r ? TT_WRAP(err, r, "%.*s", TT_STR_ARG(state->resources[i].address)) : r;
    }
    for (size_t i = 0; r == TT_OK && i < state->count; i++) {
        const struct ctl_tf_resource *resource = &state->resources[i];
        bool is_object = tt_str_starts(resource->type, TT_STR(KUBERNETES));
        if (!import->objects[i]) {
            continue;
        }
        yyjson_mut_val *needs = find_dependencies(import, resource);
        import->adopted_count++;
        r = needs && add_resource(import, resource->label, import->objects[i], is_object, needs)
                ? TT_OK
                : fail_too_large(err);
    }
    return r;
}

static int write_stack(struct import *import, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    const char *slash = strrchr(import->path, '/');
    struct tt_str name = tt_str_c(slash ? slash + 1 : import->path);
    ptrdiff_t dot = tt_str_find(name, '.');
    name = dot > 0 ? tt_str_head(name, (size_t)dot) : TT_STR("imported");
    name = import->name ? tt_str_c(import->name) : name;
    yyjson_mut_val *stack = TT_JSON_BUILD(
        import->doc, "{apiVersion: %, kind: %, metadata: {name: %}, spec: {resources: %}}",
        TT_IN("infra.tutti.dev/v1"), TT_IN("Stack"), TT_IN(name), TT_IN(import->resources));
    yyjson_doc *doc = stack ? yyjson_mut_val_imut_copy(stack, NULL) : NULL;
    tt_buf_init(&text, STATE_SIZE_MAX);
    if (doc) {
        tt_yaml_write(&text, yyjson_doc_get_root(doc));
    }
    yyjson_doc_free(doc);
    if (!doc || !tt_buf_ok(&text)) {
        return fail_too_large(err);
    }
    if (import->out) {
        return tt_file_write_atomic(import->out, tt_buf_view(&text), FILE_MODE, err);
    }
    ctl_print_buf(&text);
    return TT_OK;
}

/* Prints what was imported, what was skipped, and the next steps. */
static void print_report(const struct import *import)
{
    const char *file = import->out ? import->out : "FILE";
    size_t skipped = import->state.count - import->adopted_count;
    (void)fprintf(stderr, "%zu of %zu resources can be imported", import->adopted_count,
                  import->state.count);
    (void)fprintf(stderr, skipped > 0 ? "; skipped:\n%.*s" : ".\n%.*s",
                  TT_STR_ARG(tt_buf_view(&import->report)));
    if (import->state.data_count + import->state.output_count > 0) {
        (void)fprintf(stderr,
                      "Not imported: %zu data sources, %zu outputs (add outputs to spec.outputs as "
                      "references).\n",
                      import->state.data_count, import->state.output_count);
    }
    if (import->unchecked_count > 0) {
        (void)fprintf(stderr,
                      "The provider could not validate the arguments of %zu resources. If the plan "
                      "rejects them, check that the Provider is ready and import again.\n",
                      import->unchecked_count);
    }
    if (import->adopted_count > 0) {
        (void)fprintf(
            stderr,
            "Nothing was changed. The file may contain secrets: store it securely. Next steps:\n"
            "  tuttictl plan -f %s           preview the changes\n"
            "  tuttictl apply -f %s --wait   adopt the resources\n"
            "  terraform state rm ADDRESS…          remove them from Terraform\n",
            file, file);
    }
}

static int load_state(struct import *import, struct tt_err *err)
{
    const char *path = strcmp(import->path, "-") == 0 ? "/dev/stdin" : import->path;
    struct tt_buf text;
    yyjson_doc *doc = NULL;
    int r = tt_file_read(path, STATE_SIZE_MAX, &text, err);
    r = r ? r : tt_json_read_large(import->arena, tt_buf_view(&text), STATE_SIZE_MAX, &doc, err);
    tt_buf_fini(&text);
    r = r ? r : ctl_tf_read(import->arena, yyjson_doc_get_root(doc), &import->state, err);
    return r ? TT_WRAP(err, r, "%s", import->path) : r;
}

static int import_state(struct import *import, struct tt_err *err)
{
    int r = load_state(import, err);
    r = r ? r : ctl_resources_load(import->session, &import->kinds, err);
    if (r == TT_OK && find_kind(import, TT_STR("provider"), false)) {
        r = ctl_get(import->session, TT_STR("/apis/infra.tutti.dev/v1/providers"),
                    &import->providers, err);
    }
    r = r ? r : convert_resources(import, err);
    r = r || import->adopted_count == 0 ? r : write_stack(import, err);
    if (r == TT_OK) {
        print_report(import);
    }
    return r;
}

static int run_import(const struct ctl_args *args, struct tt_err *err)
{
    struct import *import = args->state;
    import->session = args->session;
    import->path = args->words[0];
    import->arena = tt_arena_new(ARENA_CHUNK, ARENA_MAX);
    tt_arena_hold_secret(import->arena);
    tt_buf_init(&import->report, STATE_SIZE_MAX);
    int r = import_state(import, err);
    tt_buf_fini(&import->report);
    ctl_response_fini(&import->definition);
    ctl_response_fini(&import->providers);
    ctl_resources_free(import->kinds);
    tt_arena_free(import->arena);
    return r;
}

static const struct ctl_option import_options[] = {
    CTL_OPTION(struct import, name, "name", 0, "NAME",
               "Name of the Stack (default: derived from the file name)"),
    CTL_OPTION(struct import, out, "out", 'o', "FILE", "Output file (default: standard output)"),
    {.name = NULL},
};

const struct ctl_command ctl_import_commands[] = {
    {
        .name = "import",
        .usage = "FILE [-o FILE] [OPTIONS]",
        .summary = "Generate a Stack from a Terraform state.",
        .help = "The generated Stack adopts the resources in the state without changing them. For\n"
                "each resource that cannot be imported, the reason and a remedy are printed. The\n"
                "cluster is not modified.\n\n"
                "Examples:\n"
                "  tuttictl import terraform.tfstate -o shop.yaml\n"
                "  tuttictl terraform pull shop | tuttictl import - --name shop -o shop.yaml",
        .options = import_options,
        .state = CTL_ZERO_STATE(struct import),
        .args_min = 1,
        .args_max = 1,
        .needs_session = true,
        .run = run_import,
    },
    {.name = NULL},
};
