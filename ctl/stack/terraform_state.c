/* Reads state format version 4, which Terraform has used since 0.12: resources have instances, each
 * with its provider's attributes. Document depth is bounded, which bounds the recursion. */
#include "ctl/stack/terraform_state.h"

enum { VERSION = 4, TEXT_SIZE_MAX = 16 << 20 };

struct reader {
    struct tt_arena *arena;     /* holds all results */
    struct ctl_tf_state *state; /* receives the results */
};

/* ---- names ---- */

static struct tt_str copy_text(struct reader *reader, struct tt_str text)
{
    const char *copy = tt_arena_strndup(reader->arena, text.len > 0 ? text.ptr : "", text.len);
    return tt_str(copy, copy ? text.len : 0);
}

static struct tt_str str_or_none(const char *text)
{
    return text ? tt_str_c(text) : TT_STR_NONE;
}

/* Writes an instance key such as ["a"] or [0], or nothing for a single-instance resource. */
static void write_key(struct tt_buf *buf, yyjson_val *key)
{
    if (key) {
        tt_buf_char(buf, '[');
        tt_json_write(buf, key);
        tt_buf_char(buf, ']');
    }
}

/* Converts `text` to a valid Stack resource name: lowercase letters, digits and single inner
 * dashes. */
static void write_label(struct tt_buf *buf, struct tt_str text)
{
    for (size_t i = 0; i < text.len && buf->len < CTL_LABEL_SIZE_MAX; i++) {
        char c = text.ptr[i];
        c = c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
        if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9')) {
            tt_buf_char(buf, c);
        } else if (buf->len > 0 && buf->ptr[buf->len - 1] != '-') {
            tt_buf_char(buf, '-');
        }
    }
    while (buf->len > 0 && buf->ptr[buf->len - 1] == '-') {
        buf->len--;
    }
}

static bool is_taken(const struct ctl_tf_state *state, struct tt_str label)
{
    for (size_t i = 0; i < state->count; i++) {
        if (tt_str_eq(state->resources[i].label, label)) {
            return true;
        }
    }
    return false;
}

/* Returns a unique resource name. On a collision, prefixes the type, and then also a number. */
static struct tt_str unique_label(struct reader *reader, struct tt_str type, struct tt_str name)
{
    TT_AUTO_BUF struct tt_buf label;
    TT_AUTO_BUF struct tt_buf long_name;
    tt_buf_init(&label, CTL_LABEL_SIZE_MAX + 1);
    tt_buf_init(&long_name, TEXT_SIZE_MAX);
    write_label(&label, name);
    if (label.len > 0 && !is_taken(reader->state, tt_buf_view(&label))) {
        return copy_text(reader, tt_buf_view(&label));
    }
    for (size_t i = 1; i <= reader->state->count + 1; i++) {
        tt_buf_reset(&label);
        tt_buf_reset(&long_name);
        if (i > 1) { /* a prefix, because long names are truncated */
            tt_buf_printf(&long_name, "r%zu-", i);
        }
        tt_buf_str(&long_name, type);
        tt_buf_char(&long_name, '-');
        tt_buf_str(&long_name, name);
        write_label(&label, tt_buf_view(&long_name));
        if (!is_taken(reader->state, tt_buf_view(&label))) {
            break;
        }
    }
    return copy_text(reader, tt_buf_view(&label));
}

/* ---- provider configurations ---- */

static struct tt_str copy_label(struct reader *reader, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf label;
    tt_buf_init(&label, CTL_LABEL_SIZE_MAX + 1);
    write_label(&label, text);
    return copy_text(reader, tt_buf_view(&label));
}

/* Removes the text up to and including the first `separator` from *text, and returns the part
 * before the separator. Takes all of the text if it has no separator. */
static struct tt_str take_until(struct tt_str *text, const char *separator)
{
    ptrdiff_t at = tt_str_find_str(*text, tt_str_c(separator));
    struct tt_str head = at < 0 ? *text : tt_str_head(*text, (size_t)at);
    *text = tt_str_skip(*text, head.len + (at < 0 ? 0 : strlen(separator)));
    return head;
}

/* Fills in a configuration from its address, which is [module.NAME.]...provider["SOURCE"][.ALIAS].
 * Terraform 0.12 writes provider.PLUGIN instead of provider["SOURCE"]. Returns false if memory runs
 * out. */
static bool parse_configuration(struct reader *reader, struct ctl_tf_configuration *configuration)
{
    struct tt_str rest = configuration->address, plugin = configuration->type_prefix;
    while (tt_str_starts(rest, TT_STR("module."))) {
        rest = tt_str_skip(rest, strlen("module."));
        take_until(&rest, ".");
    }
    struct tt_str module =
        tt_str_head(configuration->address, configuration->address.len - rest.len);
    if (tt_str_starts(rest, TT_STR("provider["))) {
        struct tt_str source = take_until(&rest, "]");
        while (source.len > 0) {
            plugin = take_until(&source, "/");
        }
    } else if (tt_str_starts(rest, TT_STR("provider."))) {
        take_until(&rest, ".");
        plugin = take_until(&rest, ".");
    }
    TT_AUTO_FREE char *full_name =
        tt_xasprintf("%.*s%.*s.%.*s", TT_STR_ARG(module), TT_STR_ARG(plugin), TT_STR_ARG(rest));
    configuration->plugin = copy_label(reader, plugin);
    configuration->alias = copy_label(reader, rest);
    configuration->full_name = copy_label(reader, tt_str_c(full_name));
    configuration->is_in_module = module.len > 0;
    return configuration->plugin.ptr && configuration->alias.ptr && configuration->full_name.ptr;
}

/* Returns the configuration of an instance, and adds it to the state if it is new. Returns NULL if
 * memory runs out. */
static const struct ctl_tf_configuration *
read_configuration(struct reader *reader, yyjson_val *resource, yyjson_val *instance)
{
    struct ctl_tf_state *state = reader->state;
    struct tt_str type = tt_json_get_str(resource, "type");
    /* OpenTofu records the address in each instance if the provider block has for_each. */
    yyjson_val *owner = yyjson_obj_get(instance, "provider") ? instance : resource;
    struct tt_str address = tt_json_get_str(owner, "provider");
    for (size_t i = 0; i < state->configuration_count; i++) {
        if (tt_str_eq(state->configurations[i].address, address)) {
            return &state->configurations[i];
        }
    }
    struct ctl_tf_configuration *added = &state->configurations[state->configuration_count++];
    *added =
        (struct ctl_tf_configuration){.address = address, .type_prefix = take_until(&type, "_")};
    return parse_configuration(reader, added) ? added : NULL;
}

/* ---- resources ---- */

static const char *find_skip_reason(yyjson_val *instance)
{
    if (tt_json_get_str(instance, "deposed").len > 0) {
        return "it is deposed, and Terraform will destroy it: run \"terraform apply\" first";
    }
    if (tt_str_eq_c(tt_json_get_str(instance, "status"), "tainted")) {
        return "it is tainted, and Terraform will replace it: run \"terraform apply\" or "
               "\"terraform untaint\" first";
    }
    return yyjson_is_obj(yyjson_obj_get(instance, "attributes"))
               ? NULL
               : "it has no attributes in the state: run \"terraform apply -refresh-only\" first";
}

static int read_instance(struct reader *reader, yyjson_val *resource, yyjson_val *instance,
                         const struct ctl_tf_configuration *configuration, struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf text;
    struct tt_str type = tt_json_get_str(resource, "type");
    struct tt_str name = tt_json_get_str(resource, "name");
    struct tt_str module = tt_json_get_str(resource, "module");
    struct ctl_tf_resource found = {
        .type = type,
        .configuration = configuration,
        .instance = instance,
        .attributes = yyjson_obj_get(instance, "attributes"),
        .sensitive = yyjson_obj_get(instance, "sensitive_attributes"),
        .depends_on = yyjson_obj_get(instance, "dependencies"),
        .skip_reason = find_skip_reason(instance),
    };
    found.base_address =
        str_or_none(tt_arena_printf(reader->arena, "%.*s%s%.*s.%.*s", TT_STR_ARG(module),
                                    module.len > 0 ? "." : "", TT_STR_ARG(type), TT_STR_ARG(name)));
    tt_buf_init(&text, TEXT_SIZE_MAX);
    tt_buf_str(&text, found.base_address);
    write_key(&text, yyjson_obj_get(instance, "index_key"));
    found.address = copy_text(reader, tt_buf_view(&text));
    tt_buf_reset(&text);
    tt_buf_str(&text, name);
    write_key(&text, yyjson_obj_get(instance, "index_key"));
    found.label = unique_label(reader, type, tt_buf_view(&text));
    if (!tt_buf_ok(&text) || !found.base_address.ptr || !found.address.ptr || !found.label.ptr) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
    }
    reader->state->resources[reader->state->count++] = found;
    return TT_OK;
}

static int read_resource(struct reader *reader, yyjson_val *resource, struct tt_err *err)
{
    bool is_managed = tt_str_eq_c(tt_json_get_str(resource, "mode"), "managed");
    size_t i, n;
    yyjson_val *instance;
    reader->state->data_count += is_managed ? 0 : 1;
    yyjson_arr_foreach(yyjson_obj_get(resource, "instances"), i, n, instance)
    {
        const struct ctl_tf_configuration *configuration =
            read_configuration(reader, resource, instance);
        if (!configuration) {
            return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
        }
        int r = is_managed ? read_instance(reader, resource, instance, configuration, err) : TT_OK;
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

static int read_resources(struct reader *reader, yyjson_val *resources, struct tt_err *err)
{
    size_t i, n, count = 0;
    yyjson_val *resource;
    yyjson_arr_foreach(resources, i, n, resource)
    {
        count += yyjson_arr_size(yyjson_obj_get(resource, "instances"));
    }
    reader->state->resources =
        tt_arena_alloc(reader->arena, (count + 1) * sizeof *reader->state->resources);
    reader->state->configurations =
        tt_arena_alloc(reader->arena, (count + 1) * sizeof *reader->state->configurations);
    if (!reader->state->resources || !reader->state->configurations) {
        return TT_FAIL(err, TT_ETOOLARGE, "the state is too large");
    }
    yyjson_arr_foreach(resources, i, n, resource)
    {
        int r = read_resource(reader, resource, err);
        if (r != TT_OK) {
            return r;
        }
    }
    return TT_OK;
}

int ctl_tf_read(struct tt_arena *arena, yyjson_val *root, struct ctl_tf_state *ret_state,
                struct tt_err *err)
{
    struct ctl_tf_state state = {.output_count = yyjson_obj_size(yyjson_obj_get(root, "outputs"))};
    struct reader reader = {arena, &state};
    if (yyjson_obj_get(root, "encrypted_data")) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "the state is encrypted: export it from its project with \"tofu state pull\"");
    }
    if (tt_json_get_i64(root, "version", 0) != VERSION) {
        return TT_FAIL(
            err, TT_EBADREQUEST,
            "not a Terraform state of version %d: export one with \"terraform state pull\"",
            (int)VERSION);
    }
    int r = read_resources(&reader, yyjson_obj_get(root, "resources"), err);
    if (r == TT_OK) {
        *ret_state = state;
    }
    return r;
}

/* ---- arguments ---- */

static yyjson_mut_val *literal_text(yyjson_mut_doc *doc, struct tt_str text)
{
    TT_AUTO_BUF struct tt_buf out;
    tt_buf_init(&out, TEXT_SIZE_MAX);
    tt_buf_c(&out, "");
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '$' && i + 1 < text.len && text.ptr[i + 1] == '{') {
            tt_buf_char(&out, '$');
        }
        tt_buf_char(&out, text.ptr[i]);
    }
    return tt_buf_ok(&out) ? yyjson_mut_strncpy(doc, out.ptr ? out.ptr : "", out.len) : NULL;
}

yyjson_mut_val *ctl_tf_literal(yyjson_mut_doc *doc, yyjson_val *value)
{
    size_t i, n;
    yyjson_val *key, *item;
    if (yyjson_is_str(value)) {
        return literal_text(doc, tt_json_str_of(value));
    }
    if (!yyjson_is_ctn(value)) {
        return yyjson_val_mut_copy(doc, value);
    }
    yyjson_mut_val *copy = yyjson_is_arr(value) ? yyjson_mut_arr(doc) : yyjson_mut_obj(doc);
    bool ok = copy != NULL;
    yyjson_arr_foreach(value, i, n, item)
    {
        ok = ok && yyjson_mut_arr_append(copy, ctl_tf_literal(doc, item));
    }
    yyjson_obj_foreach(value, i, n, key, item)
    {
        ok = ok && tt_json_put(doc, copy, tt_json_str_of(key), ctl_tf_literal(doc, item));
    }
    return ok ? copy : NULL;
}

static bool is_empty(yyjson_val *value)
{
    return yyjson_is_null(value) || (yyjson_is_str(value) && yyjson_get_len(value) == 0) ||
           (yyjson_is_ctn(value) && yyjson_get_len(value) == 0);
}

static yyjson_mut_val *settable(yyjson_mut_doc *doc, yyjson_val *value, yyjson_val *schema);

static bool add_settable(yyjson_mut_doc *doc, yyjson_mut_val *to, yyjson_val *key,
                         yyjson_val *value, yyjson_val *schema)
{
    return is_empty(value) || !schema ||
           tt_json_put(doc, to, tt_json_str_of(key), settable(doc, value, schema));
}

/* Reports whether the schema accepts any fields and has this type, which is "" for any value. */
static bool is_open(yyjson_val *schema, const char *type)
{
    return yyjson_is_true(yyjson_obj_get(schema, "x-kubernetes-preserve-unknown-fields")) &&
           tt_str_eq_c(tt_json_get_str(schema, "type"), type);
}

static yyjson_mut_val *settable_items(yyjson_mut_doc *doc, yyjson_val *value, yyjson_val *schema)
{
    size_t i, n;
    yyjson_val *item;
    yyjson_mut_val *list = yyjson_mut_arr(doc);
    bool ok = list != NULL;
    yyjson_arr_foreach(value, i, n, item)
    {
        ok = ok && yyjson_mut_arr_append(list, settable(doc, item, schema));
    }
    return ok ? list : NULL;
}

static yyjson_mut_val *settable(yyjson_mut_doc *doc, yyjson_val *value, yyjson_val *schema)
{
    yyjson_val *properties = yyjson_obj_get(schema, "properties"), *key, *item;
    yyjson_val *items = yyjson_obj_get(schema, "items");
    size_t i, n;
    /* The schema of a large type ends at an open object, which stands for everything below. */
    yyjson_val *rest = is_open(schema, "object") ? schema : NULL;
    items = rest ? rest : items;
    if (is_open(schema, "") && yyjson_obj_get(value, "type")) {
        return ctl_tf_literal(doc, yyjson_obj_get(value, "value")); /* a dynamically typed value */
    }
    if (yyjson_is_arr(value) && items) {
        return settable_items(doc, value, items);
    }
    if (!yyjson_is_obj(value) || !(properties || rest)) {
        return ctl_tf_literal(doc, value);
    }
    yyjson_mut_val *object = yyjson_mut_obj(doc);
    bool ok = object != NULL;
    yyjson_obj_foreach(value, i, n, key, item)
    {
        yyjson_val *member = yyjson_obj_getn(properties, yyjson_get_str(key), yyjson_get_len(key));
        ok = ok && add_settable(doc, object, key, item, rest ? rest : member);
    }
    return ok ? object : NULL;
}

struct tt_str ctl_tf_sensitive_name(yyjson_val *path)
{
    yyjson_val *step = yyjson_arr_get_first(path);
    bool is_plain =
        yyjson_arr_size(path) == 1 && tt_str_eq_c(tt_json_get_str(step, "type"), "get_attr");
    return is_plain ? tt_json_get_str(step, "value") : TT_STR("");
}

yyjson_mut_val *ctl_tf_arguments(yyjson_mut_doc *doc, const struct ctl_tf_resource *resource,
                                 yyjson_val *schema)
{
    size_t i, n;
    yyjson_val *path;
    yyjson_mut_val *arguments = settable(doc, resource->attributes, schema);
    /* Old providers list `id` as settable but reject it. `timeouts` belongs to Terraform itself. */
    (void)tt_json_remove(arguments, TT_STR("id"));
    (void)tt_json_remove(arguments, TT_STR("timeouts"));
    yyjson_arr_foreach(resource->sensitive, i, n, path)
    {
        (void)tt_json_remove(arguments, ctl_tf_sensitive_name(path)); /* may be absent */
    }
    return arguments;
}
