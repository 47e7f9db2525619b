#include "reconciler/containers/workloads/deployment_annotations.h"

#include <stdio.h>

#include "base/map.h"

#define STOPPED_ANNOTATION "tutti.dev/stopped-replicas"

/* Deployment annotations that are not copied to its sets. */
static const char *const own_annotations[] = {
    "kubectl.kubernetes.io/last-applied-configuration",
    REVISION_LABEL,
    "deployment.kubernetes.io/revision-history",
    DESIRED_ANNOTATION,
    MAX_ANNOTATION,
    STOPPED_ANNOTATION,
};

/* Indexes the set's keys, because a search for each of tens of thousands would take seconds. */
bool deployment_copy_annotations(const struct tt_view *deployment, yyjson_mut_doc *doc,
                                 yyjson_mut_val *target)
{
    struct tt_map *present = tt_map_new(TT_OBJECT_GROWN_MAX, NULL); /* name to value */
    yyjson_mut_val *old_key, *old;
    yyjson_val *key, *value;
    size_t i, n;
    bool ok = true;
    yyjson_mut_obj_foreach(target, i, n, old_key, old)
    {
        ok = ok && tt_map_set(present, tt_json_mut_str_of(old_key), old, NULL) == TT_OK;
    }
    yyjson_val *source = tt_json_get(deployment->root, "metadata.annotations");
    yyjson_obj_foreach(source, i, n, key, value)
    {
        struct tt_str name = tt_json_str_of(key), text = tt_json_str_of(value);
        bool own = false;
        for (size_t k = 0; k < sizeof own_annotations / sizeof own_annotations[0]; k++) {
            own |= tt_str_eq_c(name, own_annotations[k]);
        }
        if (ok && !own) {
            old = tt_map_get(present, name);
            ok = old != NULL ? yyjson_mut_set_strn(old, text.ptr, text.len)
                             : yyjson_mut_obj_add(target, yyjson_val_mut_copy(doc, key),
                                                  yyjson_val_mut_copy(doc, value));
        }
    }
    tt_map_free(present);
    return ok;
}

int64_t deployment_int_annotation(const struct tt_view *set, const char *name)
{
    int64_t number = -1; /* if absent */
    yyjson_val *annotations = tt_json_get(set->root, "metadata.annotations");
    (void)tt_str_to_i64(tt_json_str_of(yyjson_obj_get(annotations, name)), &number);
    return number < INT64_MAX ? number : INT64_MAX - 1; /* callers add 1 to a revision */
}

int64_t deployment_stopped_replicas(const struct tt_view *set)
{
    int64_t replicas = deployment_int_annotation(set, STOPPED_ANNOTATION);
    return replicas > 0 && replicas <= INT32_MAX && tt_view_i64(set, "spec.replicas", 1) == 0
               ? replicas
               : 0;
}

bool deployment_put_stopped_replicas(yyjson_mut_doc *doc, yyjson_mut_val *annotations,
                                     int64_t replicas)
{
    char text[24];
    if (replicas == 0) {
        (void)tt_json_remove(annotations, TT_STR(STOPPED_ANNOTATION)); /* may be absent */
        return true;
    }
    /* The record replaces a longer annotation, so that no size limit rejects the stop. */
    (void)tt_json_remove(annotations, TT_STR(MAX_ANNOTATION));
    (void)snprintf(text, sizeof text, "%lld", (long long)replicas);
    return tt_json_put(doc, annotations, TT_STR(STOPPED_ANNOTATION), yyjson_mut_strcpy(doc, text));
}
