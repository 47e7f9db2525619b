/* Reads the annotation of autoscaled objects. A copied or malformed annotation has no effect. */
#include "model/object/autoscaled.h"

struct tt_str tt_autoscaler_of(yyjson_val *object)
{
    yyjson_val *annotations = tt_json_get(object, "metadata.annotations");
    struct tt_str uid = tt_json_str_of(yyjson_obj_get(annotations, TT_AUTOSCALER_ANNOTATION)), name;
    return uid.len > 0 && tt_str_cut(&uid, '/', &name) && uid.len > 0 &&
                   tt_str_eq(uid, tt_json_get_str(object, "metadata.uid"))
               ? name
               : TT_STR("");
}

static struct tt_str group_of(yyjson_val *reference)
{
    struct tt_str api_version = tt_json_get_str(reference, "apiVersion");
    ptrdiff_t slash = tt_str_find(api_version, '/');
    return slash < 0 ? TT_STR("") : tt_str_head(api_version, (size_t)slash);
}

static bool has_scale(const struct tt_kind *kind)
{
    for (size_t i = 0; i < kind->subresource_count; i++) {
        if (tt_str_eq_c(kind->subresources[i].name, "scale")) {
            return kind->namespaced;
        }
    }
    return false;
}

const struct tt_kind *tt_scale_target_kind(const struct tt_kinds *kinds, yyjson_val *reference)
{
    struct tt_str name = tt_json_get_str(reference, "kind");
    const struct tt_kind *kind =
        tt_kinds_kind(kinds, tt_json_get_str(reference, "apiVersion"), name);
    for (size_t i = 0; (kind == NULL || !has_scale(kind)) && i < tt_kinds_count(kinds); i++) {
        const struct tt_kind *other = tt_kinds_at(kinds, i);
        if (tt_str_eq(other->kind, name) && tt_str_eq(other->group, group_of(reference))) {
            kind = other;
        }
    }
    return kind != NULL && has_scale(kind) ? kind : NULL;
}

const char *tt_replicas_path(const struct tt_kind *kind, struct tt_arena *arena)
{
    struct tt_str path = kind->scale.spec;
    return path.len > 1 ? tt_arena_strndup(arena, path.ptr + 1, path.len - 1) : "spec.replicas";
}

bool tt_autoscaled_keep(const struct tt_kind *kind, struct tt_arena *arena, yyjson_val *stored,
                        yyjson_mut_doc *doc, yyjson_mut_val *desired)
{
    if (tt_autoscaler_of(stored).len == 0) {
        return true;
    }
    const char *path = tt_replicas_path(kind, arena);
    yyjson_val *count = path != NULL ? tt_json_get(stored, path) : NULL;
    return count != NULL ? tt_json_set(doc, desired, path, yyjson_val_mut_copy(doc, count))
                         : path != NULL;
}
