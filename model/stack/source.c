/* Finds what a reference denotes, and decides where its value may be used. */
#include "model/stack/evaluate.h"

#include "model/object/strategy.h"
#include "model/patch/three_way.h"
#include "model/stack/expand.h"
#include "model/stack/parameters.h"
#include "model/stack/sensitive.h"

#define SECRET_FIELDS                                                                              \
    " can only be used in a Secret's data or a nested Stack's sensitive parameter; a Terraform "   \
    "resource reads a Secret with spec.argumentSecrets"

/* Costs in the bytes of *work. Maps and parameters are searched linearly. An external reference
 * costs more, because it is also authorized. */
enum { REFERENCE_COST = 128, EXTERNAL_COST = 384, COMPARISON_COST = 2, COMPARISON_SIZE = 16 };

/* Counts a search for `name` among `count` names. */
static void charge_search(size_t *work, size_t count, struct tt_str name)
{
    if (work != NULL) {
        *work += count * COMPARISON_COST * (1 + name.len / COMPARISON_SIZE);
    }
}

static void find_external(const struct tt_graph *graph, struct tt_str text,
                          struct tt_source *source)
{
    struct tt_reference reference;
    source->is_external = true;
    source->kind =
        tt_reference_parse(text, &reference) ? tt_graph_kind(graph, reference.type) : NULL;
    source->why = "cannot be resolved";
    if (source->kind != NULL) {
        source->type = TT_SOURCE_OBJECT;
        source->path = reference.path;
        source->ref = (struct tt_object_ref){
            tt_kind_stored(source->kind)->group, source->kind->plural,
            source->kind->namespaced ? graph->ns : TT_STR(""), reference.name};
    }
}

static void set_resource(struct tt_source *source, const struct tt_stack_resource *resource)
{
    source->type = TT_SOURCE_OBJECT;
    source->resource = resource;
    source->kind = resource->kind;
    source->ref = resource->ref;
}

/* Finds the instance that the first member of source->path, or `selector`, names. */
static void find_instance(const struct tt_interpolate *interp, struct tt_str selector,
                          struct tt_source *source)
{
    const struct tt_stack_template *template = source->template;
    struct tt_evaluation result = {0};
    struct tt_str key;
    if (!tt_path_next(&source->path, &key)) {
        source->type = TT_SOURCE_LOOP;
        source->kind = template->count > 0 ? interp->graph->resources[template->first].kind : NULL;
        return;
    }
    if (selector.len > 0 && !template->is_disabled) {
        bool is_valid = tt_expression_evaluate(interp, selector, false, &result, NULL) == TT_OK;
        if (is_valid && result.value == NULL) {
            source->why = "the key uses a parameter that the outer Stack computes from a resource";
            return;
        }
        if (result.exceeds_limit) { /* try() would catch a missing key */
            source->why = "the key exceeds the memory or cost limit of an expression";
            return;
        }
        key = tt_json_mut_str_of(result.value);
    }
    const struct tt_stack_item *item = tt_template_item(template, key);
    if (item != NULL && item->is_enabled) {
        set_resource(source, &interp->graph->resources[item->resource]);
    } else if (item != NULL || template->is_disabled) {
        source->type = TT_SOURCE_DISABLED;
    } else {
        source->type = TT_SOURCE_MISSING;
        source->why = key.len > 0 ? "the resource's forEach has no such key"
                                  : "the key does not evaluate to a string";
    }
}

/* Finds parameters.NAME, locals.NAME, each.key or each.value. Returns false for another root. */
static bool find_value(const struct tt_interpolate *interp, struct tt_str root,
                       struct tt_source *source)
{
    struct tt_str name = TT_STR("");
    bool is_named = tt_path_next(&source->path, &name);
    if (tt_str_eq_c(root, "parameters")) {
        charge_search(interp->work, yyjson_obj_size(interp->graph->parameters), name);
        source->is_parameter = is_named;
        source->is_sensitive = tt_parameter_is_sensitive(interp->graph->spec, name);
        source->value = yyjson_obj_getn(interp->graph->parameters, name.ptr, name.len);
        source->why = "no such parameter in spec.parameters";
    } else if (tt_str_eq_c(root, "locals")) {
        const struct tt_stack_local *local = tt_local_find(interp->graph, name);
        source->value = local != NULL ? local->value : NULL;
        source->is_sensitive = local != NULL && local->is_sensitive;
        source->why = "no such local in spec.locals";
    } else if (tt_str_eq_c(root, "each")) {
        const struct tt_stack_item *each = interp->each;
        source->value = each == NULL                 ? NULL
                        : tt_str_eq_c(name, "key")   ? each->key
                        : tt_str_eq_c(name, "value") ? each->value
                                                     : NULL;
        source->why = "only a resource with forEach has each.key and each.value";
    } else {
        return false;
    }
    source->type = source->value != NULL ? TT_SOURCE_VALUE : TT_SOURCE_INVALID;
    return true;
}

void tt_source_find(const struct tt_interpolate *interp, const struct tt_operand *operand,
                    struct tt_source *ret_source)
{
    struct tt_str root = TT_STR("");
    *ret_source = (struct tt_source){.path = operand->text};
    TT_IGNORE(tt_work_charge(interp->work, REFERENCE_COST, NULL)); /* the caller checks it */
    if (tt_reference_is_external(operand->text)) {
        TT_IGNORE(tt_work_charge(interp->work, EXTERNAL_COST, NULL));
        find_external(interp->graph, operand->text, ret_source);
        return;
    }
    bool has_path = tt_path_next(&ret_source->path, &root) && ret_source->path.len > 0;
    const struct tt_stack_resource *resource = tt_graph_find(interp->graph, root);
    ret_source->template = tt_template_find(interp->graph, root);
    ret_source->why = "the resource is null because its \"when\" is false: test it with != null";
    if (ret_source->template != NULL && ret_source->template->is_loop) {
        find_instance(interp, operand->selector, ret_source);
    } else if (operand->selector.len > 0) {
        ret_source->why = "only a resource with forEach can be indexed with an expression";
    } else if (resource != NULL) {
        set_resource(ret_source, resource);
    } else if (ret_source->template != NULL) {
        ret_source->type = TT_SOURCE_DISABLED;
    } else if (!find_value(interp, root, ret_source)) {
        ret_source->why = has_path ? "no such resource; write $${ for a literal ${"
                                   : "invalid reference: use NAME.FIELD, parameters.NAME or "
                                     "KIND/NAME:FIELD; write $${ for a literal ${";
    }
}

/* Reports whether a path below metadata includes the last-applied annotation, which contains the
 * whole object. */
static bool includes_last_applied(struct tt_str path)
{
    struct tt_str member, annotation;
    if (!tt_path_next(&path, &member)) {
        return true;
    }
    return tt_str_eq_c(member, "annotations") &&
           (!tt_path_next(&path, &annotation) || tt_str_eq_c(annotation, TT_LAST_APPLIED));
}

/* Secret data may only go into secret fields. A Stack may contain Secrets, so only its metadata and
 * status can be referenced. Other kinds that are encrypted at rest may contain either, and are
 * treated like Secrets. */
const char *tt_source_leak(const struct tt_source *source, bool is_secret_field)
{
    struct tt_str path = source->path, first = TT_STR("");
    bool is_named = tt_path_next(&path, &first);
    bool is_metadata = is_named && tt_str_eq_c(first, "metadata");
    if (source->is_sensitive && !is_secret_field) {
        return "a sensitive value" SECRET_FIELDS;
    }
    if (source->kind == NULL || (is_metadata && !includes_last_applied(path))) {
        return NULL;
    }
    if (tt_kind_is_stack(source->kind)) {
        return is_named && tt_str_eq_c(first, "status")
                   ? NULL
                   : "only the status of a Stack can be referenced";
    }
    if (!is_secret_field && tt_path_is_sensitive(source->kind, source->path)) {
        return "a sensitive attribute" SECRET_FIELDS;
    }
    if (is_secret_field || !tt_kind_strategy(source->kind)->is_encrypted) {
        return NULL;
    }
    return tt_kind_holds_secrets(source->kind)
               ? "Secret data can only be used in another Secret"
               : "this kind may contain Secrets, so it can only be used in a Secret";
}

int tt_source_read(const struct tt_interpolate *interp, const struct tt_source *source,
                   bool is_secret_field, yyjson_val **ret_root, struct tt_err *err)
{
    *ret_root = NULL;
    int r = interp->find != NULL ? interp->find(interp->ctx, &source->ref, ret_root, err) : TT_OK;
    return r == TT_OK && is_secret_field && interp->reveal != NULL
               ? interp->reveal(interp->ctx, &source->ref, ret_root, err)
               : r;
}

/* ---- values ---- */

static bool is_unknown(yyjson_val *val)
{
    return tt_str_find_str(tt_json_str_of(val), TT_STR(TT_UNKNOWN)) >= 0;
}

yyjson_val *tt_value_at(yyjson_val *root, struct tt_str path, size_t *work)
{
    struct tt_str member;
    while (root != NULL && path.len > 0) {
        uint64_t index;
        bool is_valid = tt_path_next(&path, &member);
        /* The length of a string or list counts too, because they are scanned. */
        charge_search(work, yyjson_get_len(root), is_valid ? member : TT_STR(""));
        if (is_unknown(root)) {
            return root;
        }
        if (!is_valid) {
            return NULL;
        }
        if (yyjson_is_arr(root)) {
            root = tt_str_to_u64(member, &index) ? yyjson_arr_get(root, (size_t)index) : NULL;
        } else {
            root = yyjson_obj_getn(root, member.ptr, member.len);
        }
    }
    return root;
}

/* The values of a parsed document are contiguous. */
bool tt_value_has_unknown(yyjson_val *val)
{
    for (yyjson_val *end = val != NULL ? unsafe_yyjson_get_next(val) : NULL; val != end; val++) {
        if (is_unknown(val)) {
            return true;
        }
    }
    return false;
}

size_t tt_value_size(yyjson_val *val)
{
    size_t size = 0;
    for (yyjson_val *end = val != NULL ? unsafe_yyjson_get_next(val) : NULL; val != end; val++) {
        size += sizeof *val + (yyjson_is_str(val) || yyjson_is_raw(val) ? yyjson_get_len(val) : 0);
    }
    return size;
}

size_t tt_value_mut_size(yyjson_mut_val *val)
{
    yyjson_mut_val *key, *item;
    size_t i, n, size = val != NULL ? sizeof(yyjson_val) : 0;
    yyjson_mut_obj_foreach(val, i, n, key, item)
    {
        size += tt_value_mut_size(key) + tt_value_mut_size(item);
    }
    yyjson_mut_arr_foreach(val, i, n, item)
    {
        size += tt_value_mut_size(item);
    }
    return size + (yyjson_mut_is_str(val) || yyjson_mut_is_raw(val) ? yyjson_mut_get_len(val) : 0);
}

int tt_work_charge(size_t *work, size_t size, struct tt_err *err)
{
    return work == NULL || (*work += size) <= TT_STACK_READ_SIZE_MAX
               ? TT_OK
               : TT_FAIL(
                     err, TT_EINVALID,
                     "the stack exceeds the total cost limit, because its references, loops and "
                     "expressions process more than %d MiB: use fewer references to large objects, "
                     "compute shared values once in spec.locals, or split the stack",
                     TT_STACK_READ_SIZE_MAX >> 20);
}
