/* Builds one resource for each manifest, assigns the resources to parts, and joins each part's
 * resources into a spec. Failure: the first invalid manifest fails the whole commit. */
#include "reconciler/gitops/render.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/map.h"
#include "lib/json/build.h"
#include "model/kinds/area.h"
#include "model/object/renames.h"

enum { SCRATCH_CHUNK = 32 << 10, SCRATCH_MAX = 64 << 20, NAME_HEAD_SIZE_MAX = 52, SHOWN_MAX = 128 };

struct renderer {
    const struct gitops_render_input *input;
    struct gitops_rendering *out;
    struct tt_arena *scratch; /* holds one manifest */
    struct tt_map *previous;  /* resource name → struct gitops_previous */
    struct tt_map *names;     /* resource name → struct gitops_resource */
    struct tt_buf text;       /* scratch space */
    size_t sizes[GITOPS_PARTS_MAX];
};

/* Returns a copy of renderer->text in the result's arena, or an empty string if either is full. */
static struct tt_str keep_text(const struct renderer *renderer)
{
    const struct tt_buf *text = &renderer->text;
    return tt_str_c(tt_buf_ok(text) ? tt_arena_strndup(renderer->input->arena, text->ptr, text->len)
                                    : NULL);
}

/* Returns a DNS label such as "deployment-web-5c1e07a2", which omits the API version. */
static struct tt_str resource_name(struct renderer *renderer, const struct tt_kind *kind,
                                   const struct tt_object_ref *ref)
{
    struct tt_buf *text = &renderer->text;
    tt_buf_reset(text);
    tt_buf_printf(text, "%.*s-%.*s/%.*s/%.*s", TT_STR_ARG(kind->kind), TT_STR_ARG(ref->name),
                  TT_STR_ARG(ref->ns), TT_STR_ARG(ref->group));
    uint64_t hash = tt_fnv1a_str(TT_FNV_OFFSET_BASIS, tt_buf_view(text));
    struct tt_str head = tt_str_head(tt_buf_view(text), kind->kind.len + 1 + ref->name.len);
    char label[NAME_HEAD_SIZE_MAX + 1] = "";
    for (size_t i = 0; i < head.len && i < NAME_HEAD_SIZE_MAX; i++) {
        unsigned char c = (unsigned char)head.ptr[i];
        label[i] = (char)(isalnum(c) ? tolower(c) : '-');
    }
    return tt_str_c(
        tt_arena_printf(renderer->input->arena, "%s-%08x", label, (unsigned)(hash ^ hash >> 32)));
}

static struct tt_str title_of(struct tt_arena *arena, const struct tt_object_ref *ref)
{
    return tt_str_c(tt_arena_printf(arena, "%.*s%s%.*s \"%.*s\"", TT_STR_ARG(ref->resource),
                                    ref->group.len > 0 ? "." : "", TT_STR_ARG(ref->group),
                                    TT_STR_ARG(ref->name)));
}

/* Escapes each "${" in the strings of `val`, so that the Stack applies them literally. The
 * document's depth limit bounds the recursion. Returns false if the arena is full. */
static bool escape(struct renderer *renderer, yyjson_mut_val *val)
{
    yyjson_mut_val *key, *item;
    size_t i, n;
    bool ok = true;
    yyjson_mut_obj_foreach(yyjson_mut_is_obj(val) ? val : NULL, i, n, key, item)
    {
        ok = ok && escape(renderer, item);
    }
    yyjson_mut_arr_foreach(yyjson_mut_is_arr(val) ? val : NULL, i, n, item)
    {
        ok = ok && escape(renderer, item);
    }
    struct tt_str rest = tt_json_mut_str_of(val);
    if (rest.len == 0 || tt_str_find_str(rest, TT_STR("${")) < 0) {
        return ok;
    }
    struct tt_buf *text = &renderer->text;
    tt_buf_reset(text);
    for (ptrdiff_t at; (at = tt_str_find_str(rest, TT_STR("${"))) >= 0;) {
        tt_buf_str(text, tt_str_head(rest, (size_t)at));
        tt_buf_c(text, "$${");
        rest = tt_str_skip(rest, (size_t)at + 2);
    }
    tt_buf_str(text, rest);
    const char *copy =
        tt_buf_ok(text) ? tt_arena_strndup(renderer->scratch, text->ptr, text->len) : NULL;
    return copy != NULL && yyjson_mut_set_strn(val, copy, text->len);
}

/* Escapes the parts of a manifest that its Stack would interpolate. A nested Stack resolves the
 * other references itself. */
static bool escape_manifest(struct renderer *renderer, const struct tt_kind *kind,
                            yyjson_mut_val *root)
{
    return tt_kind_is_stack(kind) ? escape(renderer, yyjson_mut_obj_get(root, "metadata")) &&
                                        escape(renderer, tt_json_mut_get(root, "spec.parameters"))
                                  : escape(renderer, root);
}

static bool disables_pruning(yyjson_mut_val *root)
{
    yyjson_mut_val *mark =
        yyjson_mut_obj_get(tt_json_mut_get(root, "metadata.annotations"), GITOPS_PRUNE_ANNOTATION);
    return tt_str_eq_nocase(tt_json_mut_str_of(mark), TT_STR("Disabled"));
}

/* Returns the JSON of the Stack resource for the manifest in `doc`, or an empty string if it is too
 * large. */
static struct tt_str write_entry(struct renderer *renderer, yyjson_mut_doc *doc, struct tt_str name,
                                 bool is_adopted)
{
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    bool is_retained = is_adopted || !yyjson_is_true(tt_json_get(renderer->input->spec, "prune")) ||
                       disables_pruning(root);
    yyjson_mut_val *entry =
        TT_JSON_BUILD(doc, "{name: %, deletionPolicy: %, adopt: %?, object: %}", TT_IN(name),
                      TT_IN(is_retained ? "Retain" : "Delete"), TT_IN(is_adopted), TT_IN(root));
    tt_buf_reset(&renderer->text);
    tt_json_mut_write(&renderer->text, entry);
    return entry != NULL ? keep_text(renderer) : TT_STR("");
}

/* Returns the served kind that a misspelled kind or a removed API version probably means, or NULL.
 * A group with a dot may belong to a CustomResourceDefinition, so only its own kinds match. */
static const struct tt_kind *suggest_kind(const struct tt_kinds *kinds, struct tt_str version,
                                          struct tt_str name)
{
    ptrdiff_t slash = tt_str_find_str(version, TT_STR("/"));
    struct tt_str group = tt_str_head(version, slash < 0 ? 0 : (size_t)slash);
    bool is_built_in = tt_str_find_str(group, TT_STR(".")) < 0;
    const struct tt_kind *other = NULL;
    for (size_t i = 0; i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *kind = tt_kinds_at(kinds, i);
        if (!tt_str_eq_nocase(kind->kind, name)) {
            continue;
        }
        if (tt_str_eq(kind->group, group)) {
            return kind;
        }
        other = other == NULL && is_built_in ? kind : other;
    }
    return other;
}

static bool is_namespace(const struct tt_kind *kind)
{
    return kind->group.len == 0 && tt_str_eq_c(kind->plural, "namespaces");
}

/* Reports whether `map` is absent, null or an object whose values are strings. */
static bool is_string_map(yyjson_mut_val *map)
{
    yyjson_mut_val *key, *val;
    size_t i, n;
    bool ok = yyjson_mut_is_obj(map);
    yyjson_mut_obj_foreach(ok ? map : NULL, i, n, key, val)
    {
        ok = ok && yyjson_mut_is_str(val);
    }
    return ok || map == NULL || yyjson_mut_is_null(map);
}

/* Records a Namespace manifest as a precondition. `key` detects a second manifest for it. */
static int add_namespace(struct renderer *renderer, const struct tt_git_object *object,
                         yyjson_mut_val *root, struct tt_str key, struct tt_err *err)
{
    if (!is_string_map(tt_json_mut_get(root, "metadata.labels")) ||
        !is_string_map(tt_json_mut_get(root, "metadata.annotations"))) {
        return TT_FAIL(err, TT_EINVALID,
                       "%s:%u: labels and annotations must map keys to strings: quote the values",
                       object->file, object->line);
    }
    struct tt_str name = tt_json_mut_get_text(root, "metadata.name");
    struct gitops_resource *item = &renderer->out->namespaces[renderer->out->namespace_count++];
    *item = (struct gitops_resource){
        .name = tt_str_c(tt_arena_strndup(renderer->input->arena, name.ptr, name.len)),
        .origin = object};
    return key.len > 0 && item->name.len > 0 ? tt_map_set(renderer->names, key, item, err)
                                             : TT_TOO_LARGE(err, "the commit");
}

static int find_kind(const struct renderer *renderer, const struct tt_git_object *object,
                     yyjson_mut_val *root, const struct tt_kind **ret_kind, struct tt_err *err)
{
    struct tt_str version = tt_json_mut_get_text(root, "apiVersion");
    struct tt_str name = tt_json_mut_get_text(root, "kind");
    *ret_kind = tt_kinds_kind(renderer->input->kinds, version, name);
    if (*ret_kind == NULL) {
        const struct tt_kind *similar = suggest_kind(renderer->input->kinds, version, name);
        if (similar != NULL) {
            return TT_FAIL(err, TT_EINVALID, "%s:%u: unknown kind %.*s in %.*s; use %.*s in %.*s",
                           object->file, object->line, TT_STR_ARG(name),
                           TT_STR_ARG(tt_utf8_head(version, SHOWN_MAX)), TT_STR_ARG(similar->kind),
                           TT_STR_ARG(similar->api_version));
        }
        return TT_FAIL(err, TT_EINVALID,
                       "%s:%u: unknown kind %.*s in %.*s; check kind and apiVersion, or apply its "
                       "CustomResourceDefinition in an earlier commit",
                       object->file, object->line, TT_STR_ARG(tt_utf8_head(name, SHOWN_MAX)),
                       TT_STR_ARG(tt_utf8_head(version, SHOWN_MAX)));
    }
    const char *rejection = tt_kind_hooks(*ret_kind)->stack_rejection;
    return rejection == NULL || is_namespace(*ret_kind)
               ? TT_OK
               : TT_FAIL(err, TT_EINVALID,
                         "%s:%u: a GitRepository cannot manage the kind %.*s, so remove the "
                         "manifest from the directory: %s",
                         object->file, object->line, TT_STR_ARG(name), rejection);
}

/* Reports whether the object at `ref` is adopted. `previous` may be NULL. */
static bool adopts(const struct gitops_render_input *input, const struct gitops_previous *previous,
                   const struct tt_object_ref *ref)
{
    if (previous != NULL && previous->is_adopted) {
        return true;
    }
    if (previous != NULL && previous->is_released) {
        return input->adopts_released && input->exists(input->ctx, ref);
    }
    return yyjson_is_true(tt_json_get(input->spec, "adopt")) &&
           (previous != NULL ? input->is_unmanaged(input->ctx, ref, previous->part)
                             : input->exists(input->ctx, ref));
}

static int add_manifest(struct renderer *renderer, const struct tt_git_object *object,
                        struct tt_err *err)
{
    const struct gitops_render_input *input = renderer->input;
    const struct tt_kind *kind = NULL;
    yyjson_mut_doc *doc = NULL;
    if (object->json.len > GITOPS_PART_SIZE_MAX ||
        tt_json_parse(renderer->scratch, object->json, TT_JSON_DUPLICATES_REJECT, NULL, &doc,
                      NULL) != TT_OK) {
        return TT_FAIL(err, TT_EINVALID,
                       "%s:%u: the object exceeds %d KiB, is nested too deeply or repeats a field",
                       object->file, object->line, GITOPS_PART_SIZE_MAX >> 10);
    }
    yyjson_mut_val *root = yyjson_mut_doc_get_root(doc);
    int r = find_kind(renderer, object, root, &kind, err);
    if (r != TT_OK) {
        return r;
    }
    tt_renames_convert(root, TT_SPELLING_CURRENT); /* as in the stored Stack */
    struct tt_object_ref ref = {kind->group, kind->plural, TT_STR(""),
                                tt_json_mut_get_text(root, "metadata.name")};
    struct tt_str ns = tt_json_mut_get_text(root, "metadata.namespace");
    if (kind->namespaced) {
        ref.ns = ns.len > 0 ? ns : input->ns;
    } else {
        (void)tt_json_remove_path(root, "metadata.namespace"); /* kubectl also ignores it */
    }
    struct tt_str name = resource_name(renderer, kind, &ref);
    const struct gitops_resource *first = tt_map_get(renderer->names, name);
    if (first != NULL) {
        return TT_FAIL(err, TT_EINVALID, "%s:%u: %.*s %.*s is already defined at %s:%u",
                       object->file, object->line, TT_STR_ARG(kind->kind),
                       TT_STR_ARG(tt_utf8_head(ref.name, SHOWN_MAX)), first->origin->file,
                       first->origin->line);
    }
    if (is_namespace(kind)) {
        return add_namespace(renderer, object, root, name, err);
    }
    const struct gitops_previous *previous = tt_map_get(renderer->previous, name);
    bool is_adopted = adopts(input, previous, &ref);
    struct gitops_resource *resource = &renderer->out->resources[renderer->out->resource_count++];
    *resource = (struct gitops_resource){.name = name,
                                         .title = title_of(input->arena, &ref),
                                         .origin = object,
                                         .part = previous != NULL ? previous->part : SIZE_MAX,
                                         .has_controller = kind->has_generation,
                                         .is_preserved = is_adopted || disables_pruning(root)};
    if (name.len > 0 && escape_manifest(renderer, kind, root)) {
        resource->json = write_entry(renderer, doc, name, is_adopted);
    }
    return resource->json.len > 0 ? tt_map_set(renderer->names, name, resource, err)
                                  : TT_FAIL(err, TT_EINVALID, "%s:%u: the object is too large",
                                            object->file, object->line);
}

/* Keeps a removed object listed if pruning was disabled after its Stack was last written, because
 * the Stack would delete it. The next commit releases it. Fails if another identity wrote the
 * entry, which would otherwise be applied with the permissions of the ServiceAccount. */
static int keep_unpruned(struct renderer *renderer, const struct gitops_previous *previous,
                         struct tt_err *err)
{
    yyjson_mut_doc *doc = NULL;
    if (previous->unpruned.len == 0 || tt_map_get(renderer->names, previous->name) != NULL ||
        tt_map_get(renderer->previous, previous->name) != previous) {
        return TT_OK;
    }
    if (previous->is_foreign) {
        return TT_FAIL(err, TT_ECONFLICT,
                       "another identity wrote the Stack's resource %.*s, which has no manifest: "
                       "remove it from the Stack, or set its deletionPolicy to Retain",
                       TT_STR_ARG(previous->name));
    }
    int r = tt_json_parse(renderer->scratch, previous->unpruned, TT_JSON_DUPLICATES_REJECT, NULL,
                          &doc, err);
    if (r != TT_OK) {
        return r;
    }
    struct gitops_resource *resource = &renderer->out->resources[renderer->out->resource_count++];
    *resource = (struct gitops_resource){
        .name = tt_str_c(
            tt_arena_strndup(renderer->input->arena, previous->name.ptr, previous->name.len)),
        .json = write_entry(renderer, doc, previous->name, previous->is_adopted),
        .part = previous->part};
    return resource->name.len > 0 && resource->json.len > 0 ? TT_OK
                                                            : TT_TOO_LARGE(err, "the commit");
}

static void clear_scratch(const struct renderer *renderer)
{
    tt_arena_reset(renderer->scratch);
    tt_arena_hold_secret(renderer->scratch);
}

static int add_resources(struct renderer *renderer, struct tt_err *err)
{
    const struct gitops_render_input *input = renderer->input;
    int r = TT_OK;
    for (size_t i = input->previous_count; r == TT_OK && i > 0; i--) {
        const struct gitops_previous *previous = &input->previous[i - 1];
        r = tt_map_set(renderer->previous, previous->name, (void *)(uintptr_t)previous, err);
    }
    for (size_t i = 0; r == TT_OK && i < input->manifests->object_count; i++) {
        clear_scratch(renderer);
        r = add_manifest(renderer, &input->manifests->objects[i], err);
    }
    for (size_t i = 0; r == TT_OK && i < input->previous_count; i++) {
        clear_scratch(renderer);
        r = keep_unpruned(renderer, &input->previous[i], err);
    }
    return r;
}

/* Orders resources by part. Within a part, objects that only hold data precede those that may use
 * them. */
static int by_position(const void *a, const void *b)
{
    const struct gitops_resource *x = a, *y = b;
    if (x->part != y->part) {
        return x->part < y->part ? -1 : 1;
    }
    return x->has_controller != y->has_controller ? x->has_controller - y->has_controller
                                                  : tt_str_cmp(x->name, y->name);
}

/* Assigns each new resource to the first part with room for it. */
static int assign_parts(struct renderer *renderer, struct tt_err *err)
{
    struct gitops_rendering *out = renderer->out;
    qsort(out->resources, out->resource_count, sizeof *out->resources, by_position);
    for (size_t i = 0; i < out->resource_count; i++) { /* the new ones are last */
        struct gitops_resource *resource = &out->resources[i];
        size_t size = resource->json.len + 1;
        for (size_t p = 0; resource->part == SIZE_MAX && p < GITOPS_PARTS_MAX; p++) {
            if (renderer->sizes[p] == 0 || renderer->sizes[p] + size <= GITOPS_PART_FILL_SIZE) {
                resource->part = p;
            }
        }
        if (resource->part == SIZE_MAX ||
            (renderer->sizes[resource->part] += size) > GITOPS_PART_SIZE_MAX) {
            return TT_FAIL(err, TT_EINVALID,
                           "%s:%u: the objects that share a Stack with this one would exceed %d "
                           "KiB: shrink them, or rename a large one so that it gets another Stack",
                           resource->origin != NULL ? resource->origin->file : ".",
                           resource->origin != NULL ? resource->origin->line : 0,
                           GITOPS_PART_SIZE_MAX >> 10);
        }
        out->part_count = resource->part < out->part_count ? out->part_count : resource->part + 1;
    }
    qsort(out->resources, out->resource_count, sizeof *out->resources, by_position);
    return TT_OK;
}

void gitops_write_spec(const struct gitops_rendering *rendering, size_t part, struct tt_buf *out)
{
    size_t count = 0;
    tt_buf_printf(out, "{%s", rendering->settings);
    for (size_t i = 0; i < rendering->resource_count; i++) {
        if (rendering->resources[i].part == part) {
            tt_buf_c(out, count++ == 0 ? ",\"resources\":[" : ",");
            tt_buf_str(out, rendering->resources[i].json);
        }
    }
    tt_buf_c(out, count > 0 ? "]}" : "}");
}

static const char *format_settings(struct tt_arena *arena, yyjson_val *spec)
{
    return tt_arena_printf(
        arena,
        "\"failurePolicy\":\"%.*s\",\"progressDeadlineSeconds\":%lld,\"driftPolicy\":\"%.*s\"",
        TT_STR_ARG(tt_json_get_str(spec, "failurePolicy")),
        (long long)tt_json_get_i64(spec, "progressDeadlineSeconds", 0),
        TT_STR_ARG(tt_json_get_str(spec, "driftPolicy")));
}

static int render(struct renderer *renderer, struct tt_err *err)
{
    int r = add_resources(renderer, err);
    if (r != TT_OK) {
        return r;
    }
    if (renderer->out->namespace_count == renderer->input->manifests->object_count) {
        return TT_FAIL(err, TT_EINVALID, "the directory has no manifests other than Namespaces");
    }
    return assign_parts(renderer, err);
}

/* Returns the first problem of the manifests as an error. */
static int report_problems(const struct tt_git_manifests *manifests, struct tt_err *err)
{
    const struct tt_git_problem *first = &manifests->problems[0];
    TT_AUTO_BUF struct tt_buf text;
    tt_buf_init(&text, TT_OBJECT_SIZE_MAX);
    tt_buf_c(&text, first->file);
    if (first->line > 0) {
        tt_buf_printf(&text, ":%u", first->line);
    }
    tt_buf_printf(&text, ": %s", first->message);
    if (manifests->problem_count > 1) {
        tt_buf_printf(&text, " (and %zu more problems)", manifests->problem_count - 1);
    }
    return TT_FAIL(err, TT_EINVALID, "%.*s", TT_STR_ARG(tt_buf_view(&text)));
}

int gitops_render(const struct gitops_render_input *input, struct gitops_rendering *ret,
                  struct tt_err *err)
{
    size_t count_max = input->manifests->object_count + input->previous_count;
    if (input->manifests->problem_count > 0) {
        return report_problems(input->manifests, err);
    }
    if (input->manifests->object_count == 0) {
        return TT_FAIL(err, TT_EINVALID, "the directory has no manifests");
    }
    *ret = (struct gitops_rendering){
        .resources = tt_arena_alloc(input->arena, count_max * sizeof *ret->resources),
        .namespaces =
            tt_arena_alloc(input->arena, input->manifests->object_count * sizeof *ret->namespaces),
        .service_account =
            tt_arena_printf(input->arena, "%.*s/%.*s", TT_STR_ARG(input->ns),
                            TT_STR_ARG(tt_json_get_str(input->spec, "serviceAccountName"))),
        .settings = format_settings(input->arena, input->spec),
        .part_count = input->part_count};
    if (ret->resources == NULL || ret->namespaces == NULL || ret->service_account == NULL ||
        ret->settings == NULL) {
        return TT_TOO_LARGE(err, "the commit");
    }
    struct renderer renderer = {.input = input,
                                .out = ret,
                                .scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX),
                                .previous = tt_map_new(count_max, NULL),
                                .names = tt_map_new(count_max, NULL)};
    tt_buf_init(&renderer.text, TT_OBJECT_SIZE_MAX);
    int r = render(&renderer, err);
    tt_buf_fini(&renderer.text);
    tt_map_free(renderer.names);
    tt_map_free(renderer.previous);
    tt_arena_free(renderer.scratch);
    return r;
}

/* ---- explaining rejections ---- */

/* Returns the text of `why` before `marker`, or all of it. */
static struct tt_str before(struct tt_str why, struct tt_str marker)
{
    ptrdiff_t at = tt_str_find_str(why, marker);
    return at < 0 ? why : tt_str_head(why, (size_t)at);
}

static bool is_mentioned(const struct gitops_resource *resource, struct tt_str why)
{
    return tt_str_find_str(why, resource->name) >= 0 ||
           (resource->title.len > 0 && tt_str_starts(why, resource->title));
}

/* Returns the resource of the part that `name` names or *why refers to, or NULL. Removes the
 * position of that resource in the Stack from the start of *why. */
static const struct gitops_resource *find_culprit(const struct gitops_rendering *rendering,
                                                  size_t part, struct tt_str name,
                                                  struct tt_str *why)
{
    const struct tt_str list = TT_STR("spec.resources[");
    struct tt_str rest = tt_str_skip(*why, before(*why, list).len + list.len), digits;
    uint64_t position = UINT64_MAX, index = 0;
    if (name.len == 0 && tt_str_cut(&rest, ']', &digits) && tt_str_to_u64(digits, &position)) {
        rest = tt_str_skip(rest, tt_str_starts(rest, TT_STR(".object")) ? strlen(".object") : 0);
        *why = tt_str_trim(tt_str_skip(rest, 1));
    }
    for (size_t i = 0; i < rendering->resource_count; i++) {
        const struct gitops_resource *resource = &rendering->resources[i];
        if (resource->part != part) {
            continue;
        }
        bool is_match = position != UINT64_MAX ? index++ == position
                        : name.len > 0         ? tt_str_eq(resource->name, name)
                                               : is_mentioned(resource, *why);
        if (is_match) {
            return resource;
        }
    }
    return NULL;
}

static bool may_hold_secret(struct tt_str json)
{
    return tt_str_find_str(json, TT_STR("\"kind\":\"Secret\"")) >= 0 ||
           tt_str_find_str(json, TT_STR("\"sensitive\":true")) >= 0;
}

static bool part_may_hold_secret(const struct gitops_rendering *rendering, size_t part)
{
    bool is_found = false;
    for (size_t i = 0; !is_found && i < rendering->resource_count; i++) {
        const struct gitops_resource *resource = &rendering->resources[i];
        is_found = resource->part == part && may_hold_secret(resource->json);
    }
    return is_found;
}

/* Returns the length of the standard error type with which `detail` starts, or 0. */
static size_t error_type_size(struct tt_str detail)
{
    static const char *const types[] = {": Invalid",   ": Required",  ": Unsupported",
                                        ": Duplicate", ": Forbidden", ": Too long",
                                        ": Too many",  ": Not found"};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (tt_str_starts(detail, tt_str_c(types[i]))) {
            return strlen(types[i]);
        }
    }
    return 0;
}

/* Returns the part of a message that precedes any value. The detail of an issue can repeat text
 * without quotes, such as what follows "${" in a password, so only its path and type are kept. */
static struct tt_str without_values(struct tt_str message)
{
    static const char *const value_starts[] = {"\"", "'", "${", " value:"};
    for (size_t i = 0; i < sizeof value_starts / sizeof value_starts[0]; i++) {
        message = before(message, tt_str_c(value_starts[i]));
    }
    size_t path_end = before(message, TT_STR(".")).len;
    path_end += before(tt_str_skip(message, path_end), TT_STR(": ")).len;
    message.len = path_end + error_type_size(tt_str_skip(message, path_end));
    return message;
}

void gitops_explain(const struct gitops_rendering *rendering, size_t part, struct tt_str resource,
                    struct tt_str why, struct tt_buf *out)
{
    why = before(why, TT_STR("; spec.resources[")); /* further issues concern other objects */
    const struct gitops_resource *culprit = find_culprit(rendering, part, resource, &why);
    if (culprit != NULL && culprit->origin != NULL) {
        tt_buf_printf(out, "%s:%u: ", culprit->origin->file, culprit->origin->line);
    }
    const struct tt_str denial = TT_STR("stacks." TT_STACK_GROUP ": ");
    bool is_denial = tt_str_starts(why, denial); /* names objects and permissions only */
    struct tt_str shown = tt_str_skip(why, is_denial ? denial.len : 0);
    ptrdiff_t predicate = tt_str_find_str(shown, TT_STR(" requires permission to "));
    if (is_denial && predicate >= 0 && tt_str_starts(shown, TT_STR("its resource "))) {
        /* The resource's name is generated, and the permission already names the object. */
        tt_buf_printf(out, "the ServiceAccount %s ", rendering->service_account);
        shown = tt_str_skip(shown, (size_t)predicate + 1);
    }
    size_t size = shown.len;
    if (!is_denial && (culprit != NULL ? may_hold_secret(culprit->json)
                                       : part_may_hold_secret(rendering, part))) {
        shown = without_values(shown);
    }
    tt_buf_str(out, tt_str_trim(shown));
    tt_buf_c(out, shown.len < size ? " (details hidden because of a Secret)" : "");
}
