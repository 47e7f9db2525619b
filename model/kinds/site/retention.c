/* Walks two versions of a manifest together, including the manifests nested in a Stack. The depth
 * limit of documents bounds the recursion. */
#include "model/kinds/site/retention.h"

#include "base/map.h"
#include "model/kinds/site/placed.h"
#include "model/kinds/site/tenants.h"

#define POLICY "deletionPolicy"

struct walk {
    yyjson_mut_doc *doc; /* borrowed; receives the missing settings; NULL: only find them */
    bool has_missing;
    bool is_full; /* the arena */
};

/* Reports whether a spec or a Stack's resource has the policy Retain. */
static bool has_policy(yyjson_mut_val *holder)
{
    return yyjson_mut_equals_str(yyjson_mut_obj_get(holder, POLICY), "Retain");
}

static bool has_annotation(yyjson_mut_val *manifest)
{
    yyjson_mut_val *annotations = tt_json_mut_get(manifest, "metadata.annotations");
    return yyjson_mut_equals_str(yyjson_mut_obj_get(annotations, TT_PLACED_DELETION_POLICY),
                                 "Retain");
}

static yyjson_mut_val *resources_of(yyjson_mut_val *manifest)
{
    return tt_str_eq_c(tt_json_mut_get_str(manifest, "kind"), "Stack")
               ? tt_json_mut_get(manifest, "spec.resources")
               : NULL;
}

bool tt_placed_has_retention(yyjson_mut_val *manifest)
{
    yyjson_mut_val *resources = resources_of(manifest), *resource;
    size_t index, count;
    yyjson_mut_arr_foreach(resources, index, count, resource)
    {
        if (has_policy(resource) ||
            tt_placed_has_retention(yyjson_mut_obj_get(resource, "object"))) {
            return true;
        }
    }
    return has_annotation(manifest) || has_policy(yyjson_mut_obj_get(manifest, "spec"));
}

bool tt_placed_retain(yyjson_mut_doc *doc, yyjson_mut_val *manifest)
{
    return tt_delivery_annotate(doc, manifest, TT_PLACED_DELETION_POLICY, TT_STR("Retain"));
}

static void walk_policy(struct walk *walk, yyjson_mut_val *from, yyjson_mut_val *to)
{
    if (has_policy(from) && yyjson_mut_is_obj(to) && !has_policy(to)) {
        walk->has_missing = true;
        walk->is_full |=
            walk->doc != NULL && !tt_json_put_str(walk->doc, to, TT_STR(POLICY), TT_STR("Retain"));
    }
}

static void walk_manifest(struct walk *walk, yyjson_mut_val *from, yyjson_mut_val *to);

static void walk_resources(struct walk *walk, yyjson_mut_val *from, yyjson_mut_val *to)
{
    struct tt_map *by_name = tt_map_new(yyjson_mut_arr_size(from) + 1, NULL);
    yyjson_mut_val *resource;
    size_t index, count;
    yyjson_mut_arr_foreach(from, index, count, resource)
    {
        TT_IGNORE(tt_map_set(by_name, tt_json_mut_get_str(resource, "name"), resource, NULL));
    }
    yyjson_mut_arr_foreach(to, index, count, resource)
    {
        yyjson_mut_val *other = tt_map_get(by_name, tt_json_mut_get_str(resource, "name"));
        walk_policy(walk, other, resource);
        walk_manifest(walk, yyjson_mut_obj_get(other, "object"),
                      yyjson_mut_obj_get(resource, "object"));
    }
    tt_map_free(by_name);
}

static void walk_manifest(struct walk *walk, yyjson_mut_val *from, yyjson_mut_val *to)
{
    if (has_annotation(from) && yyjson_mut_is_obj(to) && !has_annotation(to)) {
        walk->has_missing = true;
        walk->is_full |= walk->doc != NULL && !tt_placed_retain(walk->doc, to);
    }
    walk_policy(walk, yyjson_mut_obj_get(from, "spec"), yyjson_mut_obj_get(to, "spec"));
    if (resources_of(from) != NULL) {
        walk_resources(walk, resources_of(from), resources_of(to));
    }
}

bool tt_placed_adds_retention(yyjson_mut_val *from, yyjson_mut_val *to)
{
    struct walk walk = {.doc = NULL};
    walk_manifest(&walk, from, to);
    return walk.has_missing;
}

bool tt_placed_copy_retention(yyjson_mut_val *from, yyjson_mut_doc *doc, yyjson_mut_val *to)
{
    struct walk walk = {.doc = doc};
    walk_manifest(&walk, from, to);
    return !walk.is_full;
}
