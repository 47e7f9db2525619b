/* Validates the objects of a Stack. Each object is interpolated, with placeholders for unknown
 * values, and then processed like a create request. Value constraints (limits, formats) are checked
 * here only if all values are known, and otherwise at apply time. Nested Stacks are checked
 * recursively. Objects are built one at a time in a scratch arena, and issues are copied out of it.
 */
#include "model/crd/crd.h"
#include "model/stack/expand.h"
#include "model/stack/interpolate.h"

enum {
    SCRATCH_CHUNK = 64 << 10,
    SCRATCH_MAX = 64 << 20,
    HELD_MAX = 32 << 20,      /* bytes in the scratch arenas of the enclosing Stacks */
    EXPANDED_MAX = 256 << 20, /* total bytes; parameters can expand a Stack 1000-fold */
};

/* What a Stack has used so far, including its nested Stacks. */
struct usage {
    size_t expanded; /* bytes of objects */
    size_t work;     /* as in struct tt_interpolate */
    size_t held;     /* bytes in the scratch arenas of the enclosing Stacks */
};
struct check {
    const struct tt_graph *graph; /* borrowed */
    struct tt_issues *issues;     /* borrowed */
    struct tt_arena *scratch;     /* owned; holds one object */
    struct usage *usage;          /* borrowed */
};

static int check_graph(const struct tt_graph *graph, yyjson_val *outputs, const bool *is_edited,
                       struct tt_issues *issues, struct usage *usage, struct tt_err *err);

static void copy_issues(struct check *check, const struct tt_issues *found,
                        const struct tt_field_path *path)
{
    struct tt_str prefix = tt_field_path_format(path, check->scratch);
    for (size_t i = 0; i < found->count; i++) {
        const struct tt_issue *issue = &found->items[i];
        const char *field = tt_arena_printf(check->scratch, "%.*s.%.*s", TT_STR_ARG(prefix),
                                            TT_STR_ARG(issue->field));
        tt_issues_add(check->issues, issue->kind, field != NULL ? tt_str_c(field) : prefix, "%.*s",
                      TT_STR_ARG(issue->message));
    }
    check->issues->dropped += found->dropped;
}

/* Adds the scratch arena's usage to the total and resets the arena. */
static int count_expanded(struct check *check, struct tt_err *err)
{
    check->usage->expanded += tt_arena_used(check->scratch);
    tt_arena_reset(check->scratch);
    tt_arena_hold_secret(check->scratch); /* the next object may be a Secret too */
    return check->usage->expanded <= EXPANDED_MAX
               ? TT_OK
               : TT_FAIL(err, TT_ETOOLARGE,
                         "spec: the stack exceeds %d MiB after parameter interpolation: split it "
                         "into several stacks",
                         EXPANDED_MAX >> 20);
}

static int check_nested(struct check *check, const struct tt_stack_resource *resource,
                        struct tt_issues *found, struct tt_err *err)
{
    struct tt_graph_source source = {.arena = check->scratch, .work = &check->usage->work};
    struct tt_graph nested;
    int r = tt_nested_source(check->graph, resource, &source, err);
    if (r != TT_OK) {
        return r;
    }
    r = tt_graph_read(&source, found, &nested, err);
    if (r != TT_OK) {
        return r;
    }
    size_t before = check->usage->held;
    check->usage->held += tt_arena_used(check->scratch);
    r = check->usage->held <= HELD_MAX
            ? check_graph(&nested, yyjson_obj_get(source.spec, "outputs"), NULL, found,
                          check->usage, err)
            : TT_FAIL(err, TT_ETOOLARGE,
                      "the stack and the stacks that contain it need more than %d MiB of memory: "
                      "use smaller parameters and locals, or fewer levels of nesting",
                      HELD_MAX >> 20);
    check->usage->held = before;
    return r;
}

static bool is_definition(const struct tt_kind *kind)
{
    return tt_str_eq_c(kind->group, TT_DEFINITION_GROUP) &&
           tt_str_eq_c(kind->plural, TT_DEFINITION_RESOURCE);
}

/* Checks the object as a create would. It contains placeholders if unknown_count > 0. The values of
 * a CustomResourceDefinition are left to the plan and the write: a small one can take seconds to
 * validate, and this check precedes authorization. */
static int check_object(struct tt_object *object, size_t unknown_count, struct tt_issues *found,
                        struct tt_err *err)
{
    const struct tt_object_create params = {.ns = tt_object_namespace(object),
                                            .uid = "00000000-0000-0000-0000-000000000000",
                                            .name_suffix = "xxxxx"};
    int r = tt_object_adopt(object, TT_FIELDS_WARN, found, err);
    if (r == TT_OK) {
        r = tt_object_prepare_create(object, &params, err);
    }
    bool checks_values = unknown_count == 0 && !is_definition(object->kind);
    return r == TT_OK && checks_values ? tt_object_validate(object, found, err) : r;
}

static int check_resource(struct check *check, const struct tt_stack_resource *resource,
                          const struct tt_field_path *path, struct tt_err *err)
{
    struct tt_interpolate interp = {.graph = check->graph,
                                    .doc = tt_json_new(check->scratch),
                                    .issues = check->issues,
                                    .work = &check->usage->work};
    struct tt_object object = {.kind = resource->kind, .arena = check->scratch, .doc = interp.doc};
    struct tt_issues found;
    struct tt_err own;
    tt_err_init(&own);
    tt_issues_init(&found, check->scratch);
    size_t before = tt_issues_total(check->issues);
    int r = interp.doc != NULL ? tt_interpolate_resource(&interp, resource, path, &object.root, err)
                               : TT_FAIL(err, TT_ETOOLARGE, "the object is too large");
    if (r != TT_OK || tt_issues_total(check->issues) > before) {
        return r;
    }
    yyjson_mut_doc_set_root(object.doc, object.root);
    r = check_object(&object, interp.unknown_count, &found, &own);
    if (r == TT_OK && tt_kind_is_stack(resource->kind)) {
        copy_issues(check, &found, path);
        r = count_expanded(check, err); /* frees the object, which contains all deeper levels */
        if (r != TT_OK || tt_issues_total(check->issues) > before) {
            return r;
        }
        tt_issues_init(&found, check->scratch);
        r = check_nested(check, resource, &found, &own);
    }
    if (r != TT_OK && tt_issues_total(&found) == 0) {
        tt_issues_add(check->issues, TT_ISSUE_INVALID, tt_field_path_format(path, check->scratch),
                      "%s", tt_err_cause(&own));
    }
    if (tt_issues_total(&found) > 0) {
        copy_issues(check, &found, path);
    }
    return TT_OK;
}

static int check_outputs(struct check *check, yyjson_val *outputs, struct tt_err *err)
{
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path path = {.parent = &spec, .name = TT_STR("outputs")};
    struct tt_interpolate interp = {.graph = check->graph,
                                    .doc = tt_json_new(check->scratch),
                                    .issues = check->issues,
                                    .work = &check->usage->work};
    yyjson_mut_val *value = NULL;
    if (interp.doc == NULL) {
        return TT_TOO_LARGE(err, "the stack");
    }
    return outputs != NULL ? tt_interpolate(&interp, NULL, outputs, &path, &value, err) : TT_OK;
}

/* Reports whether the resource must be checked again. The result depends on its own text, the
 * parameters and the kinds that it refers to. A nested Stack is always checked, so that its
 * expanded size is counted. */
static bool may_differ(const struct tt_graph *graph, const bool *is_edited, uint32_t at)
{
    const struct tt_stack_resource *resource = &graph->resources[at];
    bool may = is_edited == NULL || is_edited[at] || resource->has_parameters ||
               resource->is_computed || resource->has_external_refs ||
               tt_kind_is_stack(resource->kind);
    for (uint32_t n = 0; !may && n < resource->need_count; n++) {
        may = is_edited[resource->needs[n]];
    }
    return may;
}

static int check_graph(const struct tt_graph *graph, yyjson_val *outputs, const bool *is_edited,
                       struct tt_issues *issues, struct usage *usage, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    struct check check = {graph, issues, scratch, usage};
    struct tt_field_path spec = {.name = TT_STR("spec")};
    struct tt_field_path list = {.parent = &spec, .name = TT_STR("resources")};
    struct tt_field_path item = {.parent = &list};
    struct tt_field_path path = {.parent = &item, .name = TT_STR("object")};
    int r = TT_OK;
    tt_arena_hold_secret(scratch); /* a Stack may contain Secrets */
    for (uint32_t i = 0; r == TT_OK && i < graph->resource_count; i++) {
        if (!may_differ(graph, is_edited, i)) {
            continue;
        }
        size_t before = issues->count;
        item.index = graph->resources[i].position;
        r = check_resource(&check, &graph->resources[i], &path, err);
        tt_issues_name_instance(issues, before, graph->resources[i].each);
        if (r == TT_OK) {
            r = count_expanded(&check, err);
        }
    }
    if (r == TT_OK) {
        r = check_outputs(&check, outputs, err);
    }
    if (r == TT_OK) {
        r = count_expanded(&check, err);
    }
    return r == TT_OK ? tt_issues_fail(issues, err) : r;
}

int tt_graph_check(const struct tt_graph *graph, yyjson_val *outputs, const bool *is_edited,
                   struct tt_issues *issues, size_t *ret_work, struct tt_err *err)
{
    struct usage usage = {0};
    int r = check_graph(graph, outputs, is_edited, issues, &usage, err);
    if (ret_work != NULL) {
        *ret_work = usage.work + usage.expanded;
    }
    return r;
}
