/* Runs the plugin's check for the stored object, and for the manifest, because a suspended Stack
 * has objects only at its sites. Failure: 403 with the resource's name. */
#include "api/admission/plugins/infra/stack_resource.h"

#include "api/admission/plugins/site/placement_access.h"
#include "api/admission/plugins/site/withdrawal.h"
#include "model/object/renames.h"
#include "model/patch/three_way.h"
#include "model/stack/interpolate.h"

enum { SCRATCH_CHUNK = 8 << 10, SCRATCH_MAX = 32 << 20 };

int admission_copy_resource(const struct tt_stack_resource *part, struct tt_object *object,
                            struct tt_err *err)
{
    const struct tt_object_ref *ref = &part->ref;
    int r = tt_json_mutable(object->arena, part->object, &object->doc, err);
    if (r != TT_OK) {
        return r;
    }
    object->root = yyjson_mut_doc_get_root(object->doc);
    if (!tt_json_set_str(object->doc, object->root, "metadata.name", ref->name) ||
        (ref->ns.len > 0 &&
         !tt_json_set_str(object->doc, object->root, "metadata.namespace", ref->ns))) {
        return TT_FAIL(err, TT_ETOOLARGE, "the stack is too large");
    }
    return TT_OK;
}

/* Does not search ADMISSION_PLUGINS, because the Stack and Placement plugins call this file. */
admission_deletion_check *admission_resource_deletion_check(const struct tt_object_ref *ref)
{
    if (admission_plugin_matches(&admission_git_repository_plugin, ref->group, ref->resource)) {
        return admission_git_repository_plugin.authorize_deletion;
    }
    return tt_str_eq_c(ref->group, "site.tutti.dev") && tt_str_eq_c(ref->resource, "placements")
               ? admission_placement_delete
               : NULL;
}

static int authorize(struct tt_admission *admission, const struct tt_stack_resource *part,
                     const struct tt_object *object, struct tt_err *err)
{
    int r = admission_resource_deletion_check(&part->ref)(admission, object, err);
    if (r == TT_OK || err == NULL) {
        return r;
    }
    /* Not a wrapper, because the callers for an inventory report only the cause. */
    TT_AUTO_FREE char *cause = tt_xasprintf("%s", tt_err_cause(err));
    return TT_FAIL(err, r, "resource %.*s: %s", TT_STR_ARG(part->name), cause);
}

static bool has_unknown_account(const struct tt_object *object)
{
    return tt_str_find_str(tt_json_mut_get_str(object->root, "spec.serviceAccountName"),
                           TT_STR(TT_UNKNOWN)) >= 0;
}

/* Authorizes the manifest with its parameters and locals resolved, or else as it is written. A name
 * that remains unresolved matches only the permissions for all names. */
static int authorize_manifest(struct tt_admission *admission, size_t *work,
                              const struct tt_graph *graph, const struct tt_stack_resource *part,
                              struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    tt_arena_hold_secret(scratch);
    struct tt_object object = {.kind = part->kind, .arena = scratch, .doc = tt_json_new(scratch)};
    struct tt_interpolate interp = {
        .graph = graph, .doc = object.doc, .is_static = true, .work = work};
    const struct tt_field_path path = {.name = TT_STR("object")};
    size_t before = *work;
    bool is_resolved = object.doc != NULL &&
                       tt_interpolate_resource(&interp, part, &path, &object.root, NULL) == TT_OK &&
                       !has_unknown_account(&object);
    admission_count_work(admission, *work - before);
    int r = is_resolved ? TT_OK : admission_copy_resource(part, &object, err);
    return r == TT_OK ? authorize(admission, part, &object, err) : r;
}

int admission_authorize_site_deletion(struct tt_admission *admission,
                                      struct admission_stack_walk *walk,
                                      const struct tt_graph *graph,
                                      const struct tt_stack_resource *part, bool is_foreign,
                                      struct tt_err *err)
{
    if (admission_resource_deletion_check(&part->ref) == NULL ||
        admission_is_superuser(admission)) {
        return TT_OK;
    }
    if (!is_foreign && !walk->is_searched) {
        walk->has_deliveries = admission_has_deliveries(admission, walk->ns);
        walk->is_searched = true;
    }
    return is_foreign || walk->has_deliveries
               ? authorize_manifest(admission, &walk->manifest_work, graph, part, err)
               : TT_OK;
}

static int authorize_item(struct tt_admission *admission, const struct tt_stack_resource *part,
                          const struct tt_item *item, struct tt_err *err)
{
    TT_AUTO(tt_arena) scratch = tt_arena_new(SCRATCH_CHUNK, SCRATCH_MAX);
    yyjson_doc *doc = NULL;
    int r = tt_renames_read(scratch, item->value.bytes, &doc, err);
    if (r != TT_OK) {
        return r;
    }
    yyjson_val *root = yyjson_doc_get_root(doc);
    const struct tt_kind *kind = tt_kinds_kind(
        admission->kinds, tt_json_get_str(root, "apiVersion"), tt_json_get_str(root, "kind"));
    if (kind == NULL ||
        yyjson_obj_get(tt_json_get(root, "metadata.annotations"), TT_STACK_ANNOTATION) == NULL) {
        return TT_OK;
    }
    const struct tt_stack_resource stored = {.object = root, .ref = part->ref};
    struct tt_object object = {.kind = kind, .arena = scratch};
    r = admission_copy_resource(&stored, &object, err);
    return r == TT_OK ? authorize(admission, part, &object, err) : r;
}

/* Adds no compare, because a Stack can have more such objects than a write can have compares, and
 * its controller deletes them later in any case. */
int admission_authorize_stored_deletion(struct tt_admission *admission, struct tt_str name,
                                        const struct tt_object_ref *ref, struct tt_err *err)
{
    if (admission->subject == NULL || admission_resource_deletion_check(ref) == NULL ||
        admission_is_superuser(admission)) {
        return TT_OK;
    }
    struct tt_str key = admission_key(admission, ref);
    const struct tt_item *item = key.len > 0 ? tt_version_get(admission->version, key) : NULL;
    if (item == NULL) {
        return key.len > 0 ? TT_OK : TT_TOO_LARGE(err, "the request");
    }
    if (admission->scanned_size != NULL) {
        *admission->scanned_size += item->value.bytes.len;
    }
    return authorize_item(admission, &(struct tt_stack_resource){.name = name, .ref = *ref}, item,
                          err);
}
