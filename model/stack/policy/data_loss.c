#include "model/stack/policy/data_loss.h"

#include "base/map.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/storage/stateful.h"
#include "model/stack/graph.h"

enum { ROUNDS_MAX = 4 };

static bool is_same_member(yyjson_val *before, yyjson_mut_val *now, const char *name)
{
    yyjson_val *old = yyjson_obj_get(before, name);
    yyjson_mut_val *current = yyjson_mut_obj_get(now, name);
    return (old == NULL && current == NULL) || tt_json_same(current, old);
}

/* Returns the resources of a Stack's spec by name. The caller frees the map. */
static struct tt_map *index_resources(yyjson_mut_val *spec)
{
    yyjson_mut_val *resources = yyjson_mut_obj_get(spec, "resources"), *resource;
    struct tt_map *by_name = tt_map_new(yyjson_mut_arr_size(resources) + 1, NULL);
    size_t index, count;
    yyjson_mut_arr_foreach(resources, index, count, resource)
    {
        /* A missing entry counts as a removed resource. */
        TT_IGNORE(tt_map_set(by_name, tt_json_mut_get_str(resource, "name"), resource, NULL));
    }
    return by_name;
}

/* Reports whether the edit of a Stack's spec removes a resource, or changes the inputs of its loop
 * or its condition. Resources are paired by name, because the edit can also reorder them. */
static bool may_remove_instances(yyjson_val *before, yyjson_mut_val *now)
{
    bool has_same_values = is_same_member(before, now, "parameters") &&
                           is_same_member(before, now, "parameterDefinitions") &&
                           is_same_member(before, now, "locals");
    struct tt_map *by_name = index_resources(now);
    bool may_remove = false;
    size_t index, count;
    yyjson_val *old;
    yyjson_arr_foreach(yyjson_obj_get(before, "resources"), index, count, old)
    {
        yyjson_mut_val *resource = tt_map_get(by_name, tt_json_get_str(old, "name"));
        bool varies = yyjson_obj_get(old, "forEach") != NULL || yyjson_obj_get(old, "when") != NULL;
        may_remove |= resource == NULL || (varies && !has_same_values) ||
                      !is_same_member(old, resource, "forEach") ||
                      !is_same_member(old, resource, "when");
    }
    tt_map_free(by_name);
    return may_remove;
}

bool tt_manifest_is_destructive(yyjson_val *before, yyjson_mut_val *now)
{
    bool had_pods = tt_json_get_i64(before, "spec.replicas", 1) > 0; /* defaults to 1 */
    return (had_pods && tt_json_mut_get_i64(now, "spec.replicas", 1) == 0) ||
           may_remove_instances(yyjson_obj_get(before, "spec"), yyjson_mut_obj_get(now, "spec"));
}

/* ---- data ---- */

static bool is_stateful(const struct tt_kinds *kinds, yyjson_val *manifest);

/* Reports whether an item of a Stack's spec.resources may lose data when it is removed. */
static bool is_stateful_resource(const struct tt_kinds *kinds, yyjson_val *resource)
{
    return !tt_str_eq_c(tt_json_get_str(resource, "deletionPolicy"), "Retain") &&
           is_stateful(kinds, yyjson_obj_get(resource, "object"));
}

/* Classifies a Stack by its resources. The document's depth bounds the recursion. */
static bool is_stateful(const struct tt_kinds *kinds, yyjson_val *manifest)
{
    const struct tt_kind *kind = tt_kinds_kind(kinds, tt_json_get_str(manifest, "apiVersion"),
                                               tt_json_get_str(manifest, "kind"));
    yyjson_val *resources = tt_json_get(manifest, "spec.resources"), *resource;
    size_t index, count;
    if (kind == NULL || !tt_kind_is_stack(kind) || !yyjson_is_arr(resources)) {
        return tt_object_is_stateful(kind, manifest);
    }
    yyjson_arr_foreach(resources, index, count, resource)
    {
        if (is_stateful_resource(kinds, resource)) {
            return true;
        }
    }
    return false;
}

bool tt_manifest_deletes_data(const struct tt_kinds *kinds, yyjson_val *manifest)
{
    yyjson_val *policy =
        yyjson_obj_get(tt_json_get(manifest, "metadata.annotations"), TT_PLACED_DELETION_POLICY);
    return tt_str_eq_c(tt_json_get_str(manifest, "kind"), "PersistentVolumeClaim")
               ? yyjson_equals_str(policy, "Delete")
               : !yyjson_equals_str(policy, "Retain") && is_stateful(kinds, manifest);
}

/* The differences between the inputs of two versions of a Stack's spec. */
struct inputs {
    struct tt_map *changed;   /* owned; the names of the parameters that differ */
    struct tt_map *resources; /* owned; the names of the resources that may differ */
    bool has_other_definitions, has_other_locals;
};

static struct tt_map *changed_parameters(yyjson_val *before, yyjson_mut_val *now)
{
    struct tt_map *changed =
        tt_map_new(yyjson_obj_size(before) + yyjson_mut_obj_size(now) + 1, NULL);
    yyjson_val *old_key, *old;
    yyjson_mut_val *key, *value;
    size_t index, count;
    int r = TT_OK;
    yyjson_obj_foreach(before, index, count, old_key, old)
    {
        r = r ? r : tt_map_set(changed, tt_json_str_of(old_key), old, NULL);
    }
    yyjson_mut_obj_foreach(now, index, count, key, value)
    {
        void *entry = tt_map_get(changed, tt_json_mut_str_of(key));
        if (entry == NULL) {
            r = r ? r : tt_map_set(changed, tt_json_mut_str_of(key), changed, NULL);
        } else if (entry != changed && tt_json_same(value, entry)) {
            (void)tt_map_remove(changed, tt_json_mut_str_of(key)); /* it is present */
        }
    }
    TT_ASSERT(r == TT_OK); /* the map has room for all */
    return changed;
}

/* Returns 1 if the reference reads an input that differs. */
static int reads_changed_input(void *ctx, struct tt_str reference, const struct tt_field_path *path)
{
    const struct inputs *inputs = ctx;
    struct tt_str root = TT_STR(""), name;
    (void)path; /* any field may force a replacement */
    if (!tt_path_next(&reference, &root) || !tt_str_eq_c(root, "parameters")) {
        return tt_str_eq_c(root, "locals") ? inputs->has_other_locals
                                           : tt_map_get(inputs->resources, root) != NULL;
    }
    return inputs->has_other_definitions || !tt_path_next(&reference, &name) ||
           tt_map_get(inputs->changed, name) != NULL;
}

/* Reports whether the manifest is a StatefulSet that may delete the claims of removed replicas. In
 * a Stack, the policy can be an expression. */
static bool deletes_scaled_claims(yyjson_mut_val *manifest)
{
    yyjson_mut_val *policy = tt_json_mut_get(manifest, "spec.persistentVolumeClaimRetentionPolicy");
    struct tt_str action = tt_json_mut_get_text(policy, "whenScaled");
    return yyjson_mut_is_str(policy) || (action.len > 0 && !tt_str_eq_c(action, "Retain"));
}

/* Adds the resources of `before` that differ from those in `by_name`, or that reference a changed
 * input, to inputs->resources. Returns false if it adds none. */
static bool propagate_changes(struct inputs *inputs, yyjson_val *before,
                              const struct tt_map *by_name)
{
    const struct tt_reference_visit visit = {reads_changed_input, inputs};
    bool has_added = false;
    yyjson_val *old;
    size_t index, count;
    inputs->has_other_locals |=
        tt_references_each(NULL, yyjson_obj_get(before, "locals"), NULL, &visit) != 0;
    yyjson_arr_foreach(yyjson_obj_get(before, "resources"), index, count, old)
    {
        struct tt_str name = tt_json_get_str(old, "name");
        yyjson_mut_val *resource = tt_map_get(by_name, name);
        if (tt_map_get(inputs->resources, name) == NULL &&
            (resource == NULL || !tt_json_same(resource, old) ||
             tt_references_each(NULL, old, NULL, &visit) != 0)) {
            TT_IGNORE(tt_map_set(inputs->resources, name, old, NULL)); /* has room for all */
            has_added = true;
        }
    }
    return has_added;
}

/* Reports whether the manifest is a Stack with a stateful resource or a StatefulSet, whatever their
 * policies are, which an update can also change. The document's depth bounds the recursion. */
static bool nests_data(const struct tt_kinds *kinds, yyjson_val *manifest)
{
    yyjson_val *resource;
    size_t index, count;
    bool has_data = false;
    if (!tt_str_eq_c(tt_json_get_str(manifest, "kind"), "Stack")) {
        return false;
    }
    yyjson_arr_foreach(tt_json_get(manifest, "spec.resources"), index, count, resource)
    {
        yyjson_val *object = yyjson_obj_get(resource, "object");
        has_data = has_data || tt_str_eq_c(tt_json_get_str(object, "kind"), "StatefulSet") ||
                   nests_data(kinds, object) || is_stateful(kinds, object);
    }
    return has_data;
}

/* Reports whether the manifest is of a kind that deletes no data when it is updated in place. A
 * StatefulSet's scaling is checked separately. */
static bool updates_safely(const struct tt_kinds *kinds, yyjson_val *manifest)
{
    const struct tt_kind *kind = tt_kinds_kind(kinds, tt_json_get_str(manifest, "apiVersion"),
                                               tt_json_get_str(manifest, "kind"));
    return kind != NULL && kind->defined_at == 0 &&
           (tt_str_eq_c(kind->kind, "PersistentVolumeClaim") ||
            tt_str_eq_c(kind->kind, "StateMachine") || tt_str_eq_c(kind->kind, "StatefulSet"));
}

/* Reports whether a changed item of spec.resources may lose data. `now` is NULL if it is removed.
 * A replacement follows the deletionPolicy of the new item. No policy prevents an update in place,
 * such as a Topic's shorter retention or a ServerPool's lower replicas. */
static bool may_lose_data(const struct tt_kinds *kinds, yyjson_val *old, yyjson_mut_val *now)
{
    yyjson_val *object = yyjson_obj_get(old, "object");
    if (now == NULL) {
        return is_stateful_resource(kinds, old);
    }
    bool is_safe = tt_str_eq_c(tt_json_get_str(old, "deletionPolicy"), "Retain") &&
                   tt_str_eq_c(tt_json_mut_get_str(now, "deletionPolicy"), "Retain") &&
                   updates_safely(kinds, object);
    return (!is_safe && is_stateful(kinds, object)) || nests_data(kinds, object) ||
           deletes_scaled_claims(yyjson_mut_obj_get(now, "object"));
}

/* Compares two specs of a Stack. If a change still propagates after ROUNDS_MAX rounds, every
 * resource counts as changed, which keeps the time linear. */
static bool changes_stack_data(const struct tt_kinds *kinds, yyjson_val *before,
                               yyjson_mut_val *now)
{
    yyjson_val *resources = yyjson_obj_get(before, "resources"), *old;
    struct inputs inputs = {.changed = changed_parameters(yyjson_obj_get(before, "parameters"),
                                                          yyjson_mut_obj_get(now, "parameters")),
                            .resources = tt_map_new(yyjson_arr_size(resources) + 1, NULL),
                            .has_other_definitions =
                                !is_same_member(before, now, "parameterDefinitions"),
                            .has_other_locals = !is_same_member(before, now, "locals")};
    struct tt_map *by_name = index_resources(now);
    bool is_propagating = true, is_changed = false;
    size_t index, count;
    for (int round = 0; is_propagating && round < ROUNDS_MAX; round++) {
        is_propagating = propagate_changes(&inputs, before, by_name);
    }
    yyjson_arr_foreach(resources, index, count, old)
    {
        struct tt_str name = tt_json_get_str(old, "name");
        is_changed |= (is_propagating || tt_map_get(inputs.resources, name) != NULL) &&
                      may_lose_data(kinds, old, tt_map_get(by_name, name));
    }
    tt_map_free(by_name);
    tt_map_free(inputs.resources);
    tt_map_free(inputs.changed);
    return is_changed;
}

bool tt_manifest_changes_data(const struct tt_kinds *kinds, yyjson_val *before, yyjson_mut_val *now)
{
    const struct tt_kind *kind = tt_kinds_kind(kinds, tt_json_get_str(before, "apiVersion"),
                                               tt_json_get_str(before, "kind"));
    struct tt_str built_in = kind != NULL && kind->defined_at == 0 ? kind->kind : TT_STR("");
    yyjson_val *old = yyjson_obj_get(before, "spec");
    yyjson_mut_val *spec = yyjson_mut_obj_get(now, "spec");
    if (tt_str_eq_c(built_in, "Stack")) {
        return changes_stack_data(kinds, old, spec);
    }
    if (tt_str_eq_c(built_in, "StatefulSet")) {
        return deletes_scaled_claims(now) &&
               (tt_json_mut_get_i64(spec, "replicas", 1) < tt_json_get_i64(old, "replicas", 1) ||
                !is_same_member(old, spec, "ordinals"));
    }
    return !updates_safely(kinds, before) && tt_object_is_stateful(kind, before) &&
           !is_same_member(before, now, "spec");
}
