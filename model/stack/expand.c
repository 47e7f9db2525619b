/* Evaluates the locals depth first, and then each forEach and when. Every value is first checked to
 * contain only static references. The first error ends the expansion. */
#include "model/stack/expand.h"

#include <stdlib.h>

#include "base/elided.h"
#include "model/stack/evaluate.h"
#include "model/stack/parameters.h"

enum {
    LOCALS_MAX = 1000,
    LOCAL_DEPTH_MAX = 32, /* bounds the recursion */
    KEY_SIZE_MAX = 128,
    SHOWN_MAX = 128,
    INSTANCE_WEIGHT = 4, /* each instance's entry is scanned and copied several times */
    SCRATCH_CHUNK = 4 << 10,
    SCRATCH_MAX = 16 << 20,
    STATIC_SIZE_MAX = 16 << 20, /* limits tt_graph.static_size */
};

/* A value that must be known before apply. */
struct site {
    const struct tt_expansion *expansion;
    const struct tt_stack_item *each; /* may be NULL */
    const struct tt_field_path *path;
    struct tt_stack_local *local; /* the local that has this value, or NULL */
    unsigned depth;               /* locals that wait for this value */
};

/* ---- lookups ---- */

/* Compares two structs whose first member is a name. */
static int by_name(const void *a, const void *b)
{
    return tt_str_cmp(*(const struct tt_str *)a, *(const struct tt_str *)b);
}

static int by_key(const void *a, const void *b)
{
    const struct tt_stack_item *x = a, *y = b;
    return tt_str_cmp(tt_json_str_of(x->key), tt_json_str_of(y->key));
}

static int has_key(const void *key, const void *item)
{
    return tt_str_cmp(*(const struct tt_str *)key,
                      tt_json_str_of(((const struct tt_stack_item *)item)->key));
}

struct tt_stack_template *tt_template_find(const struct tt_graph *graph, struct tt_str name)
{
    return graph->template_count > 0 ? bsearch(&name, graph->templates, graph->template_count,
                                               sizeof *graph->templates, by_name)
                                     : NULL;
}

struct tt_stack_local *tt_local_find(const struct tt_graph *graph, struct tt_str name)
{
    return graph->local_count > 0
               ? bsearch(&name, graph->locals, graph->local_count, sizeof *graph->locals, by_name)
               : NULL;
}

const struct tt_stack_item *tt_template_item(const struct tt_stack_template *template,
                                             struct tt_str key)
{
    return template->item_count > 0 && key.len > 0
               ? bsearch(&key, template->items, template->item_count, sizeof *template->items,
                         has_key)
               : NULL;
}

bool tt_is_template(yyjson_val *entry)
{
    return yyjson_obj_get(entry, "forEach") != NULL || yyjson_obj_get(entry, "when") != NULL;
}

static bool has_expression(yyjson_val *val)
{
    return tt_str_find_str(tt_json_str_of(val), TT_STR("${")) >= 0;
}

bool tt_may_interpolate(yyjson_val *val)
{
    for (yyjson_val *end = val != NULL ? unsafe_yyjson_get_next(val) : NULL; val != end; val++) {
        if (has_expression(val)) {
            return true;
        }
    }
    return false;
}

static int stop_visit(void *ctx, struct tt_str reference, const struct tt_field_path *path)
{
    (void)ctx;
    (void)reference;
    (void)path;
    return 1;
}

bool tt_has_references(yyjson_val *val)
{
    const struct tt_reference_visit visit = {stop_visit, NULL};
    return tt_references_each(NULL, val, NULL, &visit) != 0;
}

bool tt_may_vary(yyjson_val *entry)
{
    yyjson_val *object = yyjson_obj_get(entry, "object");
    yyjson_val *metadata = yyjson_obj_get(object, "metadata");
    return tt_is_template(entry) ||
           (metadata != NULL && (has_expression(yyjson_obj_get(metadata, "name")) ||
                                 has_expression(yyjson_obj_get(metadata, "namespace")))) ||
           (yyjson_equals_str(yyjson_obj_get(object, "kind"), "Stack") &&
            tt_may_interpolate(tt_json_get(object, "spec.parameters")));
}

void tt_issues_name_instance(struct tt_issues *issues, size_t first,
                             const struct tt_stack_item *each)
{
    for (size_t i = first; each != NULL && i < issues->count; i++) {
        const char *text =
            tt_arena_printf(issues->arena, "%.*s (for the key \"%s\")",
                            TT_STR_ARG(issues->items[i].message), yyjson_get_str(each->key));
        issues->items[i].message = text != NULL ? tt_str_c(text) : issues->items[i].message;
    }
}

/* ---- static values ---- */

/* Adds an issue about `subject`, which may be empty, and returns TT_EINVALID. */
static int reject(const struct site *site, struct tt_str subject, const char *message)
{
    struct tt_issues *issues = site->expansion->issues;
    size_t first = issues->count;
    tt_issues_add(issues, TT_ISSUE_INVALID, tt_field_path_format(site->path, issues->arena),
                  "%.*s%s%s", TT_STR_ARG(TT_ELIDED(subject, SHOWN_MAX)),
                  subject.len > 0 ? ": " : "", message);
    tt_issues_name_instance(issues, first, site->each);
    return TT_EINVALID;
}

static int evaluate_local(const struct tt_expansion *expansion, struct tt_stack_local *local,
                          unsigned depth);

/* Reports whether the reference that consists of `root` and `path` is to a sensitive parameter. */
static bool is_sensitive(const struct tt_graph *graph, struct tt_str root, struct tt_str path)
{
    struct tt_str name;
    return tt_str_eq_c(root, "parameters") && tt_path_next(&path, &name) &&
           tt_parameter_is_sensitive(graph->spec, name);
}

/* Marks the site's local as sensitive. Rejects any other site, because names and the set of objects
 * are visible. */
static int use_sensitive(const struct site *site, struct tt_str text)
{
    if (site->local == NULL) {
        return reject(site, text,
                      "forEach, when, names and namespaces cannot use a sensitive value, because "
                      "their results are visible: use a separate parameter");
    }
    site->local->is_sensitive = true;
    return TT_OK;
}

/* Rejects a reference that is not static, and evaluates the local that it names. */
static int prepare_reference(void *ctx, struct tt_str text, const struct tt_field_path *path)
{
    struct site site = *(const struct site *)ctx;
    struct tt_str rest = text, root = TT_STR(""), name = TT_STR("");
    site.path = path;
    if (!tt_path_next(&rest, &root) || tt_str_eq_c(root, "parameters") ||
        tt_str_eq_c(root, "each")) {
        return is_sensitive(site.expansion->graph, root, rest) ? use_sensitive(&site, text) : TT_OK;
    }
    if (!tt_str_eq_c(root, "locals")) {
        return reject(&site, text,
                      "locals, forEach, when, names and namespaces can use only parameters, locals "
                      "and each, because they are evaluated before apply");
    }
    struct tt_stack_local *local =
        tt_path_next(&rest, &name) ? tt_local_find(site.expansion->graph, name) : NULL;
    if (local == NULL) {
        return reject(&site, text, "no such local in spec.locals");
    }
    if (local->value == NULL && (local->is_started || site.depth == LOCAL_DEPTH_MAX)) {
        return reject(&site, text,
                      local->is_started ? "the local depends on itself"
                                        : "locals are nested more than 32 levels deep");
    }
    int r = evaluate_local(site.expansion, local, site.depth + 1);
    return r == TT_OK && local->is_sensitive ? use_sensitive(&site, text) : r;
}

/* Copies `value` into an immutable document in the arena, and adds its size to *static_size. */
static int freeze(struct tt_arena *arena, yyjson_mut_val *value, size_t *static_size,
                  yyjson_val **ret_value, struct tt_err *err)
{
    *static_size += tt_value_mut_size(value);
    if (*static_size > STATIC_SIZE_MAX) {
        return TT_FAIL(err, TT_EINVALID,
                       "exceeds the memory limit of %d MiB for the locals, loops and parameters of "
                       "a stack and the stacks that contain it",
                       STATIC_SIZE_MAX >> 20);
    }
    yyjson_alc alc;
    tt_json_alc(arena, &alc);
    *ret_value = yyjson_doc_get_root(yyjson_mut_val_imut_copy(value, &alc));
    return *ret_value != NULL ? TT_OK
                              : TT_FAIL(err, TT_ETOOLARGE, "the stack exceeds the memory limit");
}

/* Evaluates `val` into the graph's arena. With `must_know`, an unknown value is an error. */
static int evaluate_static(const struct site *site, yyjson_val *val, bool must_know,
                           yyjson_val **ret_value)
{
    const struct tt_reference_visit visit = {prepare_reference, (void *)(uintptr_t)site};
    int r = tt_references_each(NULL, val, site->path, &visit);
    if (r != TT_OK) {
        return r;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct tt_interpolate interp = {.graph = site->expansion->graph,
                                    .doc = tt_json_new(scratch),
                                    .is_static = true,
                                    .is_sensitive =
                                        site->local != NULL && site->local->is_sensitive,
                                    .work = site->expansion->work,
                                    .each = site->each};
    yyjson_mut_val *value = NULL;
    struct tt_err cause;
    tt_err_init(&cause);
    tt_arena_hold_secret(scratch);
    if (tt_interpolate(&interp, NULL, val, NULL, &value, &cause) != TT_OK ||
        tt_json_check(value, SIZE_MAX, &cause) != TT_OK) {
        return reject(site, TT_STR(""), tt_err_cause(&cause));
    }
    if (must_know && interp.unknown_count > 0) {
        return reject(site, interp.unknown,
                      "must be known before apply, but is unset or comes from a parameter that the "
                      "outer Stack computes from a resource: pass a value that uses only its "
                      "parameters and locals");
    }
    struct tt_graph *graph = site->expansion->graph;
    r = freeze(graph->arena, value, &graph->static_size, ret_value, &cause);
    return r == TT_OK ? r : reject(site, TT_STR(""), tt_err_cause(&cause));
}

/* ---- locals ---- */

static int evaluate_local(const struct tt_expansion *expansion, struct tt_stack_local *local,
                          unsigned depth)
{
    const struct tt_field_path locals = {.name = TT_STR("spec.locals")};
    const struct tt_field_path path = {.parent = &locals, .name = local->name};
    const struct site site = {
        .expansion = expansion, .path = &path, .local = local, .depth = depth};
    local->is_started = true;
    return local->value != NULL ? TT_OK
                                : evaluate_static(&site, local->written, false, &local->value);
}

static int expand_locals(const struct tt_expansion *expansion, yyjson_val *locals)
{
    struct tt_graph *graph = expansion->graph;
    const struct tt_field_path path = {.name = TT_STR("spec.locals")};
    const struct site site = {.expansion = expansion, .path = &path};
    yyjson_val *key, *val;
    size_t i, n = yyjson_obj_size(locals);
    int r = TT_OK;
    if (n == 0) {
        return TT_OK;
    }
    graph->locals =
        n <= LOCALS_MAX ? tt_arena_alloc(graph->arena, n * sizeof *graph->locals) : NULL;
    if (graph->locals == NULL) {
        return reject(&site, TT_STR(""), "may have at most 1000 members");
    }
    yyjson_obj_foreach(locals, i, n, key, val)
    {
        graph->locals[i] = (struct tt_stack_local){.name = tt_json_str_of(key), .written = val};
    }
    graph->local_count = (uint32_t)n;
    qsort(graph->locals, n, sizeof *graph->locals, by_name);
    for (i = 0; r == TT_OK && i < n; i++) {
        r = evaluate_local(expansion, &graph->locals[i], 0);
    }
    return r;
}

/* ---- forEach and when ---- */

static bool is_valid_key(struct tt_str key)
{
    for (size_t i = 0; i < key.len; i++) {
        unsigned char c = (unsigned char)key.ptr[i];
        if (c < ' ' || c == 0x7f || c == '[' || c == ']') {
            return false;
        }
    }
    return key.len > 0 && key.len <= KEY_SIZE_MAX;
}

static int check_keys(const struct site *site, struct tt_stack_template *template)
{
    struct tt_stack_item *items = template->items;
    for (uint32_t i = 0; i < template->item_count; i++) {
        if (!yyjson_is_str(items[i].key)) {
            return reject(site, TT_STR(""),
                          "a list must contain only strings, because instances are identified by "
                          "key and not by position: use a map for other values");
        }
        if (!is_valid_key(tt_json_str_of(items[i].key))) {
            return reject(site, TT_STR(""),
                          "a key must have 1 to 128 bytes, without brackets or control characters");
        }
    }
    qsort(items, template->item_count, sizeof *items, by_key);
    for (uint32_t i = 1; i < template->item_count; i++) {
        if (by_key(&items[i - 1], &items[i]) == 0) {
            return reject(site, tt_json_str_of(items[i].key), "duplicate key");
        }
    }
    return TT_OK;
}

static int read_items(const struct site *site, struct tt_stack_template *template)
{
    yyjson_val *all = NULL, *key, *val;
    size_t i, n;
    int r = evaluate_static(site, yyjson_obj_get(template->entry, "forEach"), true, &all);
    if (r != TT_OK) {
        return r;
    }
    if (!yyjson_is_ctn(all)) {
        return reject(site, TT_STR(""), "must be a map or a list of strings");
    }
    n = yyjson_get_len(all);
    template->items =
        n <= TT_STACK_RESOURCES_MAX
            ? tt_arena_alloc(site->expansion->graph->arena, (n + 1) * sizeof *template->items)
            : NULL;
    if (template->items == NULL) {
        return reject(site, TT_STR(""), "has too many items: a stack can have 10000 resources");
    }
    template->item_count = (uint32_t)n;
    yyjson_obj_foreach(all, i, n, key, val)
    {
        template->items[i] = (struct tt_stack_item){.key = key, .value = val, .is_enabled = true};
    }
    yyjson_arr_foreach(all, i, n, val)
    {
        template->items[i] = (struct tt_stack_item){.key = val, .value = val, .is_enabled = true};
    }
    struct tt_err cause;
    tt_err_init(&cause);
    size_t size = INSTANCE_WEIGHT * tt_value_size(template->entry) * template->item_count;
    return tt_work_charge(site->expansion->work, size, &cause) == TT_OK
               ? check_keys(site, template)
               : reject(site, TT_STR(""), tt_err_cause(&cause));
}

static int evaluate_condition(const struct site *site, yyjson_val *when, bool *ret_truth)
{
    yyjson_val *value = NULL;
    int r = evaluate_static(site, when, true, &value);
    *ret_truth = yyjson_is_true(value);
    return r != TT_OK || yyjson_is_bool(value) ? r
                                               : reject(site, TT_STR(""), "must be true or false");
}

static int is_each(void *ctx, struct tt_str reference, const struct tt_field_path *path)
{
    struct tt_str root;
    (void)ctx;
    (void)path;
    return tt_path_next(&reference, &root) && tt_str_eq_c(root, "each");
}

/* A condition that does not use `each` is evaluated first, so that it can guard forEach. */
static int expand_template(const struct tt_expansion *expansion, const struct tt_field_path *item,
                           struct tt_stack_template *template)
{
    const struct tt_field_path loop = {.parent = item, .name = TT_STR("forEach")};
    const struct tt_field_path condition = {.parent = item, .name = TT_STR("when")};
    const struct tt_reference_visit visit = {is_each, NULL};
    struct site site = {.expansion = expansion, .path = &condition};
    yyjson_val *when = yyjson_obj_get(template->entry, "when");
    bool is_filter = template->is_loop && tt_references_each(NULL, when, NULL, &visit) != 0;
    bool is_enabled = true;
    int r = when != NULL && !is_filter ? evaluate_condition(&site, when, &is_enabled) : TT_OK;
    template->is_disabled = !is_enabled;
    if (r != TT_OK || !is_enabled || !template->is_loop) {
        template->count = is_enabled;
        return r;
    }
    r = read_items(&(struct site){.expansion = expansion, .path = &loop}, template);
    for (uint32_t i = 0; r == TT_OK && i < template->item_count; i++) {
        site.each = &template->items[i];
        r = is_filter ? evaluate_condition(&site, when, &template->items[i].is_enabled) : TT_OK;
        template->count += template->items[i].is_enabled;
    }
    return r;
}

/* Sorts the templates, and rejects names that would make a reference ambiguous. */
static int check_names(const struct site *site, yyjson_val *list)
{
    struct tt_graph *graph = site->expansion->graph;
    yyjson_val *entry;
    size_t i, n;
    qsort(graph->templates, graph->template_count, sizeof *graph->templates, by_name);
    for (i = 1; i < graph->template_count; i++) {
        if (by_name(&graph->templates[i - 1], &graph->templates[i]) == 0) {
            return reject(site, graph->templates[i].name, "another resource has this name");
        }
    }
    yyjson_arr_foreach(list, i, n, entry)
    {
        struct tt_str name = tt_json_get_str(entry, "name");
        if (tt_str_eq_c(name, "each") || tt_str_eq_c(name, "locals") ||
            tt_str_eq_c(name, "parameters")) {
            return reject(site, name, "this name is reserved: rename the resource");
        }
    }
    return TT_OK;
}

static int expand_resources(const struct tt_expansion *expansion, yyjson_val *list,
                            uint32_t *ret_count)
{
    struct tt_graph *graph = expansion->graph;
    const struct tt_field_path path = {.name = TT_STR("spec.resources")};
    const struct site site = {.expansion = expansion, .path = &path};
    struct tt_field_path item = {.parent = &path};
    yyjson_val *entry;
    size_t n, count = 0;
    yyjson_arr_foreach(list, item.index, n, entry)
    {
        count += tt_is_template(entry);
    }
    *ret_count = (uint32_t)(n - count);
    if (count == 0 && graph->local_count == 0) {
        return TT_OK;
    }
    graph->templates = tt_arena_alloc(graph->arena, (count + 1) * sizeof *graph->templates);
    int r =
        graph->templates != NULL ? TT_OK : reject(&site, TT_STR(""), "exceeds the memory limit");
    count = 0;
    yyjson_arr_foreach(list, item.index, n, entry)
    {
        if (r != TT_OK || !tt_is_template(entry)) {
            continue;
        }
        struct tt_stack_template *template = &graph->templates[count++];
        *template = (struct tt_stack_template){.name = tt_json_get_str(entry, "name"),
                                               .entry = entry,
                                               .is_loop = yyjson_obj_get(entry, "forEach") != NULL};
        r = expand_template(expansion, &item, template);
        *ret_count += template->count;
        if (r == TT_OK && *ret_count > TT_STACK_RESOURCES_MAX) {
            r = reject(&site, template->name, "expands the stack to more than 10000 resources");
        }
    }
    graph->template_count = (uint32_t)count;
    return r == TT_OK ? check_names(&site, list) : r;
}

int tt_expand(const struct tt_expansion *expansion, yyjson_val *spec, yyjson_val *list,
              uint32_t *ret_count, struct tt_err *err)
{
    int r = expand_locals(expansion, yyjson_obj_get(spec, "locals"));
    if (r == TT_OK) {
        r = expand_resources(expansion, list, ret_count);
    }
    return r == TT_OK ? TT_OK : tt_issues_fail(expansion->issues, err);
}

/* ---- names ---- */

const char *tt_instance_name(struct tt_arena *arena, struct tt_str name,
                             const struct tt_stack_item *each)
{
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_KEY_SIZE_MAX);
    tt_buf_printf(&text, "%.*s[", TT_STR_ARG(name));
    for (const char *c = yyjson_get_str(each->key); *c != '\0'; c++) {
        if (strchr("/%\"\\", *c) != NULL) {
            tt_buf_printf(&text, "%%%02X", (unsigned)*c);
        } else {
            tt_buf_char(&text, *c);
        }
    }
    tt_buf_char(&text, ']');
    return tt_buf_ok(&text) ? tt_arena_strndup(arena, text.ptr, text.len) : NULL;
}

/* Evaluates metadata.name or metadata.namespace. *ret_text is empty if the field is absent. */
static bool expand_name(const struct tt_expansion *expansion, struct tt_stack_resource *resource,
                        const char *field, struct tt_str *ret_text)
{
    yyjson_val *val = yyjson_obj_get(yyjson_obj_get(resource->object, "metadata"), field);
    *ret_text = tt_json_str_of(val);
    if (!has_expression(val)) {
        return true;
    }
    const struct tt_field_path list = {.name = TT_STR("spec.resources")};
    const struct tt_field_path item = {.parent = &list, .index = resource->position};
    const struct tt_field_path metadata = {.parent = &item, .name = TT_STR("object.metadata")};
    const struct tt_field_path path = {.parent = &metadata, .name = tt_str_c(field)};
    const struct site site = {.expansion = expansion, .each = resource->each, .path = &path};
    resource->is_computed = true;
    if (evaluate_static(&site, val, true, &val) != TT_OK) {
        return false;
    }
    *ret_text = tt_json_str_of(val);
    return ret_text->len > 0 || reject(&site, TT_STR(""), "must be a non-empty string") == TT_OK;
}

bool tt_expand_identity(const struct tt_expansion *expansion, struct tt_stack_resource *resource,
                        struct tt_str *ret_ns)
{
    *ret_ns = TT_STR_NONE;
    if (yyjson_obj_get(resource->object, "metadata") != NULL &&
        (!expand_name(expansion, resource, "name", &resource->base_name) ||
         !expand_name(expansion, resource, "namespace", ret_ns))) {
        return false;
    }
    if (resource->base_name.len > 0 || resource->each == NULL) {
        resource->base_name = resource->base_name.len > 0 ? resource->base_name : resource->name;
        return true;
    }
    const char *name = tt_arena_printf(expansion->graph->arena, "%.*s-%s",
                                       TT_STR_ARG(tt_name_without_key(resource->name)),
                                       yyjson_get_str(resource->each->key));
    if (name == NULL) {
        const struct tt_field_path path = {.name = TT_STR("spec.resources")};
        const struct site site = {.expansion = expansion, .path = &path};
        return reject(&site, resource->name, "exceeds the memory limit") == TT_OK;
    }
    resource->base_name = tt_str_c(name);
    return true;
}

/* ---- nested Stacks ---- */

int tt_nested_source(const struct tt_graph *outer, const struct tt_stack_resource *resource,
                     struct tt_graph_source *source, struct tt_err *err)
{
    const struct tt_field_path path = {.name = TT_STR("object")};
    source->static_size = outer->static_size;
    source->kinds = outer->kinds;
    source->ns = resource->ref.ns;
    source->spec = yyjson_obj_get(resource->object, "spec");
    if (!tt_may_interpolate(yyjson_obj_get(source->spec, "parameters"))) {
        return TT_OK;
    }
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, 4 * SCRATCH_MAX);
    struct tt_interpolate interp = {
        .graph = outer, .doc = tt_json_new(scratch), .is_static = true, .work = source->work};
    yyjson_mut_val *object = NULL;
    tt_arena_hold_secret(scratch);
    int r = tt_interpolate_resource(&interp, resource, &path, &object, err);
    if (r != TT_OK) {
        return r;
    }
    if (yyjson_mut_is_str(tt_json_mut_get(object, "spec.parameters"))) {
        /* The defaults would be validated and authorized in place of the values. */
        return TT_FAIL(err, TT_EINVALID,
                       "spec.parameters: an expression for all parameters can use only parameters, "
                       "locals and each: give each parameter its own expression");
    }
    return freeze(source->arena, yyjson_mut_obj_get(object, "spec"), &source->static_size,
                  &source->spec, err);
}
