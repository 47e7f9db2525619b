/* The planned attributes of an existing resource are its current ones with the provider's changes.
 * Those of a new resource are its scalar arguments. A missing attribute is known after apply. */
#include "model/stack/provider/plan.h"

#include "lib/json/patch.h"
#include "model/object/condition.h"
#include "model/object/renames.h"

bool tt_kind_is_managed(const struct tt_kind *kind)
{
    const struct tt_field *spec = tt_str_eq_c(kind->group, TT_MANAGED_GROUP)
                                      ? tt_type_field(kind->type, TT_STR("spec"))
                                      : NULL;
    return spec != NULL && tt_type_field(spec->type, TT_STR("replace")) != NULL;
}

struct tt_str tt_managed_annotation(yyjson_val *object, const char *name)
{
    struct tt_str text =
        tt_json_str_of(yyjson_obj_get(tt_json_get(object, "metadata.annotations"), name));
    return text.ptr != NULL ? text : TT_STR("");
}

bool tt_managed_awaits_replacement(yyjson_val *stored)
{
    return tt_str_eq_c(tt_json_get_str(tt_condition_find(stored, "Ready"), "reason"),
                       TT_REASON_REPLACEMENT_PENDING) &&
           tt_json_get_i64(stored, "status.observedGeneration", 0) ==
               tt_json_get_i64(stored, "metadata.generation", -1);
}

bool tt_managed_is_same_destination(yyjson_mut_val *a, yyjson_mut_val *b)
{
    static const char *const paths[] = {"spec.provider", "spec.arguments", "spec.argumentSecrets",
                                        "spec.import", "spec.importSecret"};
    bool is_same = true;
    for (size_t i = 0; is_same && i < sizeof paths / sizeof paths[0]; i++) {
        is_same = tt_json_equal(tt_json_mut_get(a, paths[i]), tt_json_mut_get(b, paths[i]));
    }
    return is_same;
}

bool tt_managed_specifies_destination(struct tt_arena *arena, struct tt_str manifest,
                                      yyjson_mut_val *object, struct tt_str imported)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_doc *parsed = NULL;
    yyjson_mut_val *applied = NULL;
    if (doc == NULL || tt_renames_read(arena, manifest, &parsed, NULL) != TT_OK) {
        return false;
    }
    /* The manifest is applied as a patch, which omits its null members. */
    yyjson_mut_val *patch = yyjson_val_mut_copy(doc, yyjson_doc_get_root(parsed));
    return patch != NULL && tt_json_merge_patch(doc, NULL, patch, &applied, NULL) == TT_OK &&
           tt_managed_is_same_destination(applied, object) &&
           (imported.len == 0 || tt_str_eq(imported, tt_json_mut_get_str(applied, "spec.import")) ||
            tt_str_eq(imported, tt_json_mut_get_str(applied, "spec.importSecret")));
}

bool tt_stack_change_needs_provider(const struct tt_stack_change *change)
{
    bool is_written = change->kind == TT_STACK_CREATE || change->kind == TT_STACK_UPDATE;
    return tt_kind_is_managed(change->resource->kind) &&
           (is_written || (change->kind == TT_STACK_UNCHANGED && change->desired.root != NULL &&
                           tt_managed_awaits_replacement(change->stored)));
}

/* Replaces the status of the desired object with the given attributes and `changed`. */
static bool set_attributes(const struct tt_object *desired, yyjson_mut_val *attributes,
                           yyjson_val *changed)
{
    yyjson_val *key, *val;
    size_t i, n;
    bool ok = attributes != NULL;
    yyjson_obj_foreach(changed, i, n, key, val)
    {
        ok = ok && tt_json_put(desired->doc, attributes, tt_json_str_of(key),
                               yyjson_val_mut_copy(desired->doc, val));
    }
    return ok && tt_json_set(desired->doc, desired->root, "status.attributes", attributes);
}

static yyjson_mut_val *scalar_arguments(const struct tt_object *desired)
{
    yyjson_mut_val *scalars = yyjson_mut_obj(desired->doc), *key, *val;
    size_t i, n;
    yyjson_mut_obj_foreach(tt_json_mut_get(desired->root, "spec.arguments"), i, n, key, val)
    {
        if (!yyjson_mut_is_ctn(val) && !yyjson_mut_obj_add(scalars, tt_json_copy(desired->doc, key),
                                                           tt_json_copy(desired->doc, val))) {
            return NULL;
        }
    }
    return scalars;
}

static bool plan_attributes(struct tt_stack_change *change, yyjson_val *plan)
{
    const struct tt_object *desired = &change->desired;
    yyjson_val *current = tt_json_get(change->stored, "status.attributes");
    bool is_read_again = !tt_kind_is_managed(change->resource->kind) &&
                         !tt_json_equal(tt_json_mut_get(desired->root, "spec.arguments"),
                                        tt_json_mut_get(change->old.root, "spec.arguments"));
    return current == NULL || is_read_again
               ? set_attributes(desired, scalar_arguments(desired), NULL)
               : set_attributes(desired, yyjson_val_mut_copy(desired->doc, current),
                                yyjson_obj_get(plan, "attributes"));
}

static int plan_replacement(const struct tt_stack_world *world, struct tt_stack_change *change,
                            struct tt_err *err)
{
    const struct tt_kind *kind = change->resource->kind;
    if (change->kind == TT_STACK_UNCHANGED) { /* the objects were not merged */
        int r = tt_object_parsed(kind, world->arena, change->stored, 0, &change->old, err);
        r = r ? r : tt_object_parsed(kind, world->arena, change->stored, 0, &change->desired, err);
        if (r != TT_OK) {
            return r;
        }
    }
    change->is_drift = false;
    if (world->stack.name.len == 0 || change->item == NULL) { /* outside a Stack, or imported */
        change->kind = TT_STACK_REPLACE;
        return TT_OK;
    }
    return tt_stack_change_replace(world, change, tt_str_c(change->why), err);
}

int tt_stack_change_refine(const struct tt_stack_world *world, struct tt_stack_change *change,
                           yyjson_val *plan, struct tt_err *err)
{
    struct tt_str why = tt_json_get_str(plan, "why");
    int r = TT_OK;
    if (!tt_str_eq_c(change->resource->kind->group, TT_MANAGED_GROUP)) {
        return TT_OK;
    }
    if (why.len > 0 && (change->why = tt_arena_strndup(world->arena, why.ptr, why.len)) == NULL) {
        return TT_TOO_LARGE(err, "the plan");
    }
    if (tt_str_eq_c(tt_json_get_str(plan, "action"), "replace") && why.len > 0) {
        r = plan_replacement(world, change, err);
    } else if (yyjson_is_true(yyjson_obj_get(plan, "blocked")) && change->unknown_count > 0) {
        change->kind = TT_STACK_REJECTED; /* it would keep using a deleted resource */
    }
    return r == TT_OK && tt_stack_change_writes(change) && !plan_attributes(change, plan)
               ? TT_TOO_LARGE(err, "the plan")
               : r;
}

bool tt_stack_change_deletes_first(const struct tt_stack_change *change)
{
    return change->kind == TT_STACK_REPLACE && tt_kind_is_managed(change->resource->kind) &&
           !change->resource->creates_first;
}

void tt_stack_change_check_order(struct tt_stack_change *change)
{
    if (change->kind == TT_STACK_REPLACE && tt_kind_is_managed(change->resource->kind) &&
        change->resource->creates_first && change->unknown_count > 0) {
        change->kind = TT_STACK_REJECTED;
        change->why = "its replacement is created first, but a dependency in another stack is "
                      "deleted first: set replacementPolicy: CreateFirst on both or on neither";
    }
}

bool tt_graph_propagate_create_first(struct tt_graph *graph)
{
    bool *is_needed = NULL; /* by a managed CreateFirst resource */
    for (uint32_t i = graph->resource_count; i-- > 0;) {
        uint32_t at = graph->order[i];
        struct tt_stack_resource *resource = &graph->resources[at];
        bool is_reached = is_needed != NULL && is_needed[at];
        if (!is_reached && !(resource->creates_first && tt_kind_is_managed(resource->kind))) {
            continue;
        }
        if (is_needed == NULL) {
            if ((is_needed = tt_arena_alloc(graph->arena, graph->resource_count)) == NULL) {
                return false;
            }
            memset(is_needed, 0, graph->resource_count);
        }
        resource->creates_first |= tt_kind_is_managed(resource->kind);
        for (uint32_t n = 0; n < resource->need_count; n++) {
            is_needed[resource->needs[n]] = true;
        }
    }
    return true;
}
