/* Adds a finalizer that keeps a CustomResourceDefinition until its objects are deleted.
 * reconciler/core/definition_controller.c deletes the objects and then removes the finalizer.
 * Rejects the deletion of a Terraform provider's kind that has objects (ADR 0599).
 * Maintains status.storedVersions, and rejects an update that would leave objects in a version that
 * the definition lacks (ADR 0719). */
#include "model/crd/crd.h"

#include "api/admission/plugin.h"
#include "model/crd/conversion.h"

static int add_finalizer(struct tt_object *definition, struct tt_err *err)
{
    bool ok = tt_object_add_finalizer(definition, TT_STR(TT_DEFINITION_FINALIZER));
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Returns the name of the storage version, or "" if the definition has none. */
static struct tt_str storage_version(const struct tt_object *definition)
{
    yyjson_mut_val *versions = tt_json_mut_get(definition->root, "spec.versions"), *version;
    size_t i, n;
    yyjson_mut_arr_foreach(versions, i, n, version)
    {
        if (yyjson_mut_get_bool(yyjson_mut_obj_get(version, "storage"))) {
            return tt_json_mut_get_text(version, "name");
        }
    }
    return TT_STR("");
}

/* Adds the storage version to status.storedVersions. */
static int add_stored_version(struct tt_object *definition, struct tt_err *err)
{
    static const char field[] = "status.storedVersions";
    struct tt_str name = storage_version(definition);
    if (name.len == 0 || tt_definition_lists_stored(definition->root, name)) {
        return TT_OK;
    }
    bool ok =
        (tt_json_mut_get(definition->root, field) != NULL ||
         tt_json_set(definition->doc, definition->root, field, yyjson_mut_arr(definition->doc))) &&
        yyjson_mut_arr_add_strncpy(definition->doc, tt_json_mut_get(definition->root, field),
                                   name.ptr, name.len);
    return ok ? TT_OK : TT_TOO_LARGE(err, "the definition");
}

static int definition_create(struct tt_admission *admission, struct tt_object *definition,
                             struct tt_err *err)
{
    (void)admission;
    int r = add_stored_version(definition, err);
    return r != TT_OK ? r : add_finalizer(definition, err);
}

static bool has_webhook(const struct tt_object *definition)
{
    return tt_json_mut_get(definition->root, "spec.conversion.webhook") != NULL;
}

/* Reports whether an update adds a conversion webhook, or removes a version that one converts.
 * Validation rejects the removal of a version that status.storedVersions lists. */
static bool needs_migration_check(const struct tt_object *definition, const struct tt_object *old)
{
    if (!has_webhook(old)) {
        return has_webhook(definition);
    }
    yyjson_mut_val *versions = tt_json_mut_get(old->root, "spec.versions"), *version;
    size_t i, n;
    yyjson_mut_arr_foreach(versions, i, n, version)
    {
        struct tt_str name = tt_json_mut_get_text(version, "name");
        if (!tt_definition_has_version(definition->root, name) &&
            !tt_definition_lists_stored(old->root, name)) {
            return true;
        }
    }
    return false;
}

struct migration_check {
    yyjson_mut_val *definition; /* borrowed; as updated */
    struct tt_str storage;      /* the apiVersion of its storage version */
};

static int check_migrated(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct migration_check *check = ctx;
    struct tt_str version = tt_versions_stored_as(item->value.bytes), group;
    struct tt_object_ref ref;
    if (!tt_str_cut(&version, '/', &group) ||
        tt_definition_has_version(check->definition, version) ||
        tt_versions_is_cached(item->value.bytes, check->storage) ||
        !tt_key_parse(item->key, &ref)) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EINVALID,
                   "spec.versions must include %.*s until all objects are migrated: apply an empty "
                   "patch to %.*s%s%.*s, or delete it",
                   TT_STR_ARG(version), TT_STR_ARG(ref.ns), ref.ns.len > 0 ? "/" : "",
                   TT_STR_ARG(ref.name));
}

static int definition_update(struct tt_admission *admission, struct tt_object *definition,
                             const struct tt_object *old, struct tt_err *err)
{
    int r = add_stored_version(definition, err);
    if (r != TT_OK || !needs_migration_check(definition, old)) {
        return r;
    }
    const struct tt_object_ref objects = {tt_json_mut_get_str(old->root, "spec.group"),
                                          tt_json_mut_get_str(old->root, "spec.names.plural"),
                                          TT_STR(""), TT_STR("")};
    struct tt_str name = storage_version(definition);
    const char *storage =
        tt_arena_printf(admission->arena, "%.*s/%.*s", TT_STR_ARG(objects.group), TT_STR_ARG(name));
    if (storage == NULL) {
        return TT_TOO_LARGE(err, "the definition");
    }
    struct migration_check check = {definition->root, tt_str_c(storage)};
    return admission_each(admission, &objects, check_migrated, &check, err);
}

/* Rejects an update after which this definition or another one would no longer be served. */
static int definition_validate(const struct tt_admission *admission, const struct tt_object *object,
                               struct tt_err *err)
{
    TT_AUTO_BUF struct tt_buf json;
    tt_buf_init(&json, TT_DEFINITIONS_SIZE_MAX);
    tt_json_mut_write(&json, object->root);
    if (!tt_buf_ok(&json)) {
        return TT_TOO_LARGE(err, "the definition");
    }
    const struct tt_definition definition = {
        .name = tt_json_mut_get_text(object->root, "metadata.name"), .json = tt_buf_view(&json)};
    return tt_kinds_check_update(admission->kinds, &definition, err);
}

/* Restores the finalizer, which is lost when a client replaces the definition with its manifest. */
static int definition_delete(struct tt_admission *admission, struct tt_object *definition,
                             const struct tt_delete_options *options, struct tt_err *err)
{
    (void)admission;
    (void)options;
    return tt_object_is_deleting(definition) ? TT_OK : add_finalizer(definition, err);
}

static int reject_in_use(void *ctx, const struct tt_item *item, struct tt_err *err)
{
    const struct tt_object_ref *objects = ctx;
    (void)item; /* the user may lack permission to see its name */
    return TT_FAIL(err, TT_ECONFLICT,
                   "%.*s.%.*s still has objects, whose external resources would be destroyed: "
                   "delete the objects first",
                   TT_STR_ARG(objects->resource), TT_STR_ARG(objects->group));
}

static int definition_check_unused(struct tt_admission *admission, const struct tt_object_ref *ref,
                                   struct tt_err *err)
{
    struct tt_object_ref objects = {.group = ref->name, .ns = TT_STR(""), .name = TT_STR("")};
    return tt_str_cut(&objects.group, '.', &objects.resource) &&
                   tt_str_eq_c(objects.group, "terraform.tutti.dev")
               ? admission_each(admission, &objects, reject_in_use, &objects, err)
               : TT_OK;
}

const struct tt_admission_plugin admission_definition_plugin = {
    .name = "CustomResourceDefinition",
    .resources = {ADMISSION_RESOURCE("apiextensions.k8s.io", "customresourcedefinitions")},
    .on_create = definition_create,
    .on_update = definition_update,
    .on_status_update = definition_update,
    .validate = definition_validate,
    .on_delete = definition_delete,
    .check_unused = definition_check_unused,
};
