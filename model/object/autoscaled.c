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
