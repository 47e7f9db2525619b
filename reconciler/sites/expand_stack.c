/* Builds the Stack's graph and interpolates its resources in dependency order. A reference resolves
 * to the manifest of an earlier resource, so names and specified fields are known, but status and
 * objects outside the Stack are not. A nested Stack is replaced by its own objects. */
#include "reconciler/sites/expand_stack.h"

#include "model/kinds/site/retention.h"
#include "model/object/renames.h"
#include "model/stack/interpolate.h"
#include "reconciler/sites/manifest.h"

enum { DEPTH_MAX = 8 };

struct expander {
    const struct placement_input *in; /* borrowed */
    const struct expanded **tail;     /* where the next object is linked */
    size_t count;                     /* objects so far */
    size_t *work;                     /* borrowed */
    struct tt_err *err;               /* may be NULL */
};
/* The result of one resource. */
struct result {
    yyjson_val *object; /* NULL until it is interpolated */
    size_t first, end;  /* positions of its objects */
};
/* A Stack or nested Stack that is being expanded. */
struct level {
    struct tt_graph graph;
    struct result *results;             /* by resource index */
    const struct placement_need *needs; /* of the nested Stack as a whole */
    bool is_retained;                   /* all of its objects are retained */
    unsigned depth;
};

static int expand_level(struct expander *expander, yyjson_val *stack, struct level *level);

static int too_large(const struct expander *expander)
{
    return TT_TOO_LARGE(expander->err, "the namespace's placement data");
}

static int find(void *ctx, const struct tt_object_ref *ref, yyjson_val **ret_root,
                struct tt_err *err)
{
    const struct level *level = ctx;
    const struct tt_stack_resource *resource = tt_graph_find_object(&level->graph, ref);
    (void)err; /* an unknown object is not an error here */
    *ret_root = resource != NULL ? level->results[resource - level->graph.resources].object : NULL;
    return TT_OK;
}

static int interpolate(struct expander *expander, struct level *level,
                       const struct tt_stack_resource *resource, yyjson_val **ret_object)
{
    struct tt_interpolate interp = {.graph = &level->graph,
                                    .doc = expander->in->doc,
                                    .work = expander->work,
                                    .find = find,
                                    .ctx = level};
    const struct tt_field_path path = {.name = resource->name};
    yyjson_mut_val *object = NULL;
    if (!tt_str_eq(resource->ref.ns, level->graph.ns)) {
        return TT_FAIL(expander->err, TT_EINVALID,
                       "resource %.*s is not in the Placement's namespace: create it at the sites",
                       TT_STR_ARG(resource->name));
    }
    int r = tt_interpolate_resource(&interp, resource, &path, &object, expander->err);
    if (r != TT_OK) {
        return r;
    }
    if (interp.unknown_count > 0) {
        return TT_FAIL(expander->err, TT_EINVALID,
                       "resource %.*s uses ${%.*s}, which is known only after apply: use a "
                       "parameter, or remove expandStacks",
                       TT_STR_ARG(resource->name), TT_STR_ARG(interp.unknown));
    }
    tt_renames_convert_as(resource->kind, object); /* an expression can yield a former name */
    *ret_object = placement_freeze(expander->in->arena, object);
    return *ret_object != NULL ? TT_OK : too_large(expander);
}

/* Prepends the objects that the resource depends on to *needs. Returns false if the arena is
 * full. */
static bool add_needs(const struct expander *expander, const struct level *level,
                      const struct tt_stack_resource *resource, const struct placement_need **needs)
{
    for (uint32_t i = 0; i < resource->need_count; i++) {
        const struct result *result = &level->results[resource->needs[i]];
        struct placement_need *need = tt_arena_alloc(expander->in->arena, sizeof *need);
        if (need == NULL) {
            return false;
        }
        *need = (struct placement_need){result->first, result->end, *needs};
        *needs = need;
    }
    return true;
}

static int expand_resource(struct expander *expander, struct level *level,
                           const struct tt_stack_resource *resource, yyjson_val *object)
{
    const struct placement_input *in = expander->in;
    struct level nested = {.needs = level->needs,
                           .is_retained = level->is_retained || resource->is_retained ||
                                          resource->is_protected,
                           .depth = level->depth + 1};
    struct expanded *item = tt_arena_alloc(in->arena, sizeof *item);
    if (item == NULL || expander->count == PLACEMENT_BINDINGS_MAX ||
        !add_needs(expander, level, resource, &nested.needs)) {
        return too_large(expander);
    }
    if (tt_kind_is_stack(resource->kind)) {
        return expand_level(expander, object, &nested);
    }
    if (tt_placed_is_local(object)) {
        return TT_FAIL(expander->err, TT_EINVALID,
                       "resource %.*s is a credential or another object that each cluster has its "
                       "own of: remove it, and create it at the sites",
                       TT_STR_ARG(resource->name));
    }
    *item = (struct expanded){.kind = resource->kind,
                              .type = placement_type(in->arena, resource->kind),
                              .source = object,
                              .manifest = placement_manifest(in->doc, object, true),
                              .ignored = yyjson_obj_get(resource->entry, "ignoreChanges"),
                              .needs = nested.needs};
    if (item->type == NULL || item->manifest == NULL ||
        (nested.is_retained && !tt_placed_retain(in->doc, item->manifest))) {
        return too_large(expander);
    }
    *expander->tail = item;
    expander->tail = &item->next;
    expander->count++;
    return TT_OK;
}

static int expand_level(struct expander *expander, yyjson_val *stack, struct level *level)
{
    struct tt_arena *arena = expander->in->arena;
    const struct tt_graph_source source = {.arena = arena,
                                           .kinds = expander->in->kinds,
                                           .ns = tt_json_get_str(stack, "metadata.namespace"),
                                           .spec = yyjson_obj_get(stack, "spec"),
                                           .work = expander->work};
    struct tt_issues issues;
    if (level->depth == DEPTH_MAX) {
        return TT_FAIL(expander->err, TT_EINVALID, "Stacks are nested too deeply");
    }
    tt_issues_init(&issues, arena);
    int r = tt_graph_read(&source, &issues, &level->graph, expander->err);
    if (r != TT_OK) {
        return r;
    }
    size_t size = (level->graph.resource_count + 1) * sizeof *level->results;
    level->results = tt_arena_alloc(arena, size);
    if (level->results == NULL) {
        return too_large(expander);
    }
    memset(level->results, 0, size);
    level->is_retained |= tt_str_eq_c(tt_json_get_str(stack, "spec.deletionPolicy"), "Retain");
    for (uint32_t i = 0; r == TT_OK && i < level->graph.resource_count; i++) {
        const struct tt_stack_resource *resource = &level->graph.resources[level->graph.order[i]];
        struct result *result = &level->results[level->graph.order[i]];
        result->first = expander->count;
        r = interpolate(expander, level, resource, &result->object);
        if (r == TT_OK) {
            r = expand_resource(expander, level, resource, result->object);
        }
        result->end = expander->count;
    }
    return r;
}

int expand_stack(const struct placement_input *input, yyjson_mut_val *stack, size_t *work,
                 struct expansion *ret_expansion, struct tt_err *err)
{
    struct tt_err cause;
    struct level level = {.depth = 0};
    struct expander expander = {
        .in = input, .tail = &ret_expansion->first, .work = work, .err = &cause};
    tt_err_init(&cause);
    *ret_expansion = (struct expansion){.stack = stack};
    yyjson_val *frozen = placement_freeze(input->arena, stack);
    int r = frozen != NULL ? expand_level(&expander, frozen, &level) : too_large(&expander);
    return r == TT_OK ? r
                      : TT_FAIL(err, r == TT_EINVALID ? TT_EBADREQUEST : r,
                                "the Stack %.*s cannot be expanded: %s",
                                TT_STR_ARG(tt_json_mut_get_str(stack, "metadata.name")),
                                tt_err_cause(&cause));
}
