/* Patches a copy of the object, so that a mutation that fails has no effect. */
#include "model/kinds/policy/mutation.h"

#include "lib/json/patch.h"
#include "model/patch/field_set.h"

static bool is_json_patch(yyjson_val *mutation)
{
    return tt_str_eq_c(tt_json_get_str(mutation, "patchType"), "JSONPatch");
}

struct tt_str tt_mutation_expression(yyjson_val *mutation)
{
    return tt_json_get_str(mutation, is_json_patch(mutation) ? "jsonPatch.expression"
                                                             : "applyConfiguration.expression");
}

static int merge(struct tt_object *object, yyjson_mut_val *patch, struct tt_err *err)
{
    struct kinds_fields ctx = {.doc = object->doc, .arena = object->arena};
    const struct kinds_place root = {object->kind->type, NULL};
    if (!yyjson_mut_is_obj(patch)) {
        return TT_FAIL(err, TT_EINVALID, "an ApplyConfiguration must evaluate to Object");
    }
    struct tt_str atomic = kinds_fields_atomic(root, patch);
    if (atomic.len > 0) {
        return TT_FAIL(err, TT_EINVALID,
                       "invalid ApplyConfiguration: may not mutate atomic arrays, maps or "
                       "structs: %.*s; use a JSONPatch",
                       TT_STR_ARG(tt_utf8_head(atomic, 64)));
    }
    kinds_fields_merge(&ctx, root, object->root, patch);
    if (ctx.error != NULL) {
        return TT_FAIL(err, TT_EINVALID, "invalid ApplyConfiguration: %s", ctx.error);
    }
    return ctx.is_full ? TT_TOO_LARGE(err, "the mutated object") : TT_OK;
}

/* Turns each `replace` of an object's member into `add`, because Kubernetes lets it create a
 * missing member. */
static void relax_replacements(yyjson_mut_val *patch)
{
    yyjson_mut_val *operation;
    size_t i, n;
    yyjson_mut_arr_foreach(patch, i, n, operation)
    {
        yyjson_mut_val *op = yyjson_mut_obj_get(operation, "op");
        struct tt_str path = tt_json_mut_get_text(operation, "path");
        while (path.len > 0 && strchr("0123456789-", path.ptr[path.len - 1]) != NULL) {
            path.len--;
        }
        bool is_member = path.len > 0 && path.ptr[path.len - 1] != '/';
        if (is_member && yyjson_mut_equals_str(op, "replace")) {
            (void)yyjson_mut_set_str(op, "add"); /* fails only for NULL */
        }
    }
}

/* Applies a JSON Patch. Sets object->root to NULL if one of its tests fails. */
static int patch_json(struct tt_object *object, yyjson_mut_val *patch, struct tt_err *err)
{
    struct tt_err why;
    tt_err_init(&why);
    relax_replacements(patch);
    int r = tt_json_patch(object->doc, object->root, patch, &object->root, &why);
    if (r == TT_EINVALID &&
        tt_str_ends(tt_str_c(tt_err_cause(&why)), TT_STR(TT_JSON_PATCH_TEST_FAILED))) {
        object->root = NULL;
        return TT_OK;
    }
    return r == TT_OK ? r : TT_FAIL(err, r, "%s", tt_err_cause(&why));
}

/* Type-checks the patched copy of `object`, except for an unchanged status, which can have stored
 * fields that the kind does not define. */
static int check_types(const struct tt_object *object, struct tt_object *copy, struct tt_err *err)
{
    struct tt_issues issues;
    tt_issues_init(&issues, object->arena);
    yyjson_mut_val *status = yyjson_mut_obj_get(copy->root, "status");
    bool keeps_status = status != NULL &&
                        tt_json_equal(status, yyjson_mut_obj_get(object->root, "status")) &&
                        tt_json_remove(copy->root, TT_STR("status"));
    int r = tt_object_adopt(copy, TT_FIELDS_STRICT, &issues, err);
    if (r == TT_OK && keeps_status &&
        !tt_json_put(copy->doc, copy->root, TT_STR("status"), status)) {
        return TT_TOO_LARGE(err, "the mutated object");
    }
    return r;
}

/* Type-checks and defaults the patched copy of `object`. */
static int finish(const struct tt_object *object, struct tt_object *copy, struct tt_err *err)
{
    int r = tt_json_check(copy->root, TT_JSON_PATCH_VALUES_MAX, err);
    if (r != TT_OK || (r = check_types(object, copy, err)) != TT_OK) {
        return r;
    }
    if (!tt_str_eq(tt_object_name(copy), tt_object_name(object)) ||
        !tt_str_eq(tt_object_namespace(copy), tt_object_namespace(object)) ||
        !tt_str_eq(tt_object_uid(copy), tt_object_uid(object))) {
        return TT_FAIL(err, TT_EINVALID, "it changes the object's name, namespace or uid");
    }
    return tt_object_default(copy, err);
}

int tt_mutation_apply(yyjson_val *mutation, const struct tt_cel *cel, const struct tt_cel_run *run,
                      struct tt_object *object, struct tt_err *err)
{
    struct tt_cel_value value;
    yyjson_mut_val *patch = NULL;
    int r = tt_cel_eval(cel, run, &value, err);
    if (r != TT_OK || (r = tt_cel_to_json(run, &value, object->doc, &patch, err)) != TT_OK) {
        return r;
    }
    if (yyjson_mut_is_ctn(patch) && yyjson_mut_get_len(patch) == 0) {
        return TT_OK;
    }
    struct tt_object copy = *object;
    copy.root = tt_json_copy_values(object->doc, object->root);
    if (copy.root == NULL) {
        return TT_TOO_LARGE(err, "the mutated object");
    }
    r = is_json_patch(mutation) ? patch_json(&copy, patch, err) : merge(&copy, patch, err);
    if (r != TT_OK || copy.root == NULL) {
        return r;
    }
    r = finish(object, &copy, err);
    if (r == TT_OK && !tt_json_equal(copy.root, object->root)) {
        object->root = copy.root;
    }
    yyjson_mut_doc_set_root(object->doc, object->root);
    return r;
}
