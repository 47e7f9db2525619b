/* The copy is walked with a stack of the schemas that are not converted yet. Source: "Compatibility
 * with OpenAPI V2" in the Kubernetes documentation of CustomResourceDefinitions. */
#include "model/render/openapi_v2.h"

struct pending {
    struct pending *next;
    yyjson_mut_val *schema;
};

static bool is_set(yyjson_mut_val *schema, const char *name)
{
    return yyjson_mut_is_true(yyjson_mut_obj_get(schema, name));
}

static void remove_nullable_required(yyjson_mut_val *schema)
{
    yyjson_mut_val *properties = yyjson_mut_obj_get(schema, "properties");
    yyjson_mut_arr_iter names = yyjson_mut_arr_iter_with(yyjson_mut_obj_get(schema, "required"));
    for (yyjson_mut_val *name; (name = yyjson_mut_arr_iter_next(&names)) != NULL;) {
        if (is_set(tt_json_member(properties, tt_json_mut_str_of(name)), "nullable")) {
            tt_json_remove_item(&names);
        }
    }
}

static void convert(yyjson_mut_val *schema)
{
    static const char *const unsupported[] = {"allOf", "anyOf", "oneOf", "not", "nullable"};
    bool is_open = is_set(schema, "x-kubernetes-preserve-unknown-fields");
    remove_nullable_required(schema);
    if (is_open || is_set(schema, "nullable")) {
        (void)tt_json_remove(schema, TT_STR("items"));
        (void)tt_json_remove(schema, TT_STR("properties"));
        (void)tt_json_remove(schema, TT_STR("type"));
    }
    for (size_t i = 0; i < sizeof unsupported / sizeof unsupported[0]; i++) {
        (void)tt_json_remove(schema, tt_str_c(unsupported[i]));
    }
}

static bool push(struct tt_arena *arena, struct pending **stack, yyjson_mut_val *schema)
{
    if (!yyjson_mut_is_obj(schema)) {
        return true;
    }
    struct pending *pending = tt_arena_alloc(arena, sizeof *pending);
    if (pending != NULL) {
        *pending = (struct pending){*stack, schema};
        *stack = pending;
    }
    return pending != NULL;
}

yyjson_mut_val *tt_openapi_v2_schema(struct tt_arena *arena, yyjson_mut_val *schema)
{
    yyjson_mut_doc *doc = tt_json_new(arena);
    yyjson_mut_val *root = doc != NULL ? tt_json_copy_values(doc, schema) : NULL;
    struct pending *stack = NULL;
    bool ok = push(arena, &stack, root);
    while (ok && stack != NULL) {
        yyjson_mut_val *at = stack->schema;
        stack = stack->next;
        convert(at);
        ok = push(arena, &stack, yyjson_mut_obj_get(at, "items")) &&
             push(arena, &stack, yyjson_mut_obj_get(at, "additionalProperties"));
        yyjson_mut_obj_iter names = yyjson_mut_obj_iter_with(yyjson_mut_obj_get(at, "properties"));
        for (yyjson_mut_val *name; ok && (name = yyjson_mut_obj_iter_next(&names)) != NULL;) {
            ok = push(arena, &stack, yyjson_mut_obj_iter_get_val(name));
        }
    }
    return ok ? root : NULL;
}
