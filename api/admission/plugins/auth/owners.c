/* Keeps the users of a namespace from blocking the deletion of cluster-scoped objects.
 *
 * Kubernetes' optional plugin OwnerReferencesPermissionEnforcement requires "update" on the owner's
 * finalizers. Many operators lack that permission, so other evidence of authority suffices. */
#include "api/admission/plugins/owners.h"

#include "api/admission/capacity.h"
#include "api/admission/deputy.h"
#include "base/map.h"
#include "lib/json/find.h"
#include "model/lookup/item.h"
#include "model/object/deletion.h"
#include "model/schema/kind_lookup.h"

TT_DEFINE_AUTO(tt_map)

/* Returns the kind of the owner if it is cluster-scoped, else NULL. */
static const struct tt_kind *cluster_kind(const struct tt_admission *admission,
                                          yyjson_mut_val *reference)
{
    const struct tt_kind *kind =
        tt_kinds_owner(admission->kinds, tt_json_mut_get_text(reference, "apiVersion"),
                       tt_json_mut_get_text(reference, "kind"));
    return kind != NULL && !kind->namespaced ? kind : NULL;
}

/* Returns the kind of the owner if it is cluster-scoped and the reference blocks it, else NULL. */
static const struct tt_kind *blocked_kind(const struct tt_admission *admission,
                                          yyjson_mut_val *reference)
{
    return yyjson_mut_is_true(yyjson_mut_obj_get(reference, "blockOwnerDeletion"))
               ? cluster_kind(admission, reference)
               : NULL;
}

static bool may_modify(struct tt_admission *admission, const struct tt_kind *kind,
                       struct tt_str name)
{
    static const char *const permissions[][2] = {
        {"update", "finalizers"}, {"update", ""},      {"patch", ""},
        {"update", "status"},     {"patch", "status"}, {"delete", ""}};
    bool is_allowed = false;
    for (size_t i = 0; !is_allowed && i < sizeof permissions / sizeof permissions[0]; i++) {
        const struct tt_rbac_request request = {.verb = tt_str_c(permissions[i][0]),
                                                .group = kind->group,
                                                .resource = kind->plural,
                                                .subresource = tt_str_c(permissions[i][1]),
                                                .ns = TT_STR(""),
                                                .name = name};
        is_allowed = admission_writer_allowed(admission, &request);
    }
    return is_allowed;
}

/* Returns the uids of the cluster-scoped owners that `old`, which may be NULL, blocks. */
static struct tt_map *blocked_uids_new(const struct tt_admission *admission,
                                       const struct tt_object *old)
{
    yyjson_mut_val *list =
        old != NULL ? tt_json_mut_get(old->root, "metadata.ownerReferences") : NULL;
    struct tt_map *uids = tt_map_new(yyjson_mut_arr_size(list) + 1, NULL);
    yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *one; (one = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        if (blocked_kind(admission, one) != NULL) {
            TT_IGNORE(tt_map_set(uids, tt_json_mut_get_text(one, "uid"), one, NULL)); /* has room */
        }
    }
    return uids;
}

int admission_authorize_blocking(struct tt_admission *admission, const struct tt_object *object,
                                 const struct tt_object *old, struct tt_err *err)
{
    if (!object->kind->namespaced || (admission->subject == NULL && admission->deputy == NULL)) {
        return TT_OK;
    }
    const struct tt_object_ref everywhere = {object->kind->group, object->kind->plural, TT_STR(""),
                                             TT_STR("")};
    TT_AUTO(tt_map) blocked = NULL;
    yyjson_mut_arr_iter all =
        yyjson_mut_arr_iter_with(tt_json_mut_get(object->root, "metadata.ownerReferences"));
    for (yyjson_mut_val *one; (one = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        const struct tt_kind *kind = blocked_kind(admission, one);
        if (kind == NULL) {
            continue;
        }
        struct tt_str name = tt_json_mut_get_text(one, "name");
        blocked = blocked != NULL ? blocked : blocked_uids_new(admission, old);
        if (tt_map_get(blocked, tt_json_mut_get_text(one, "uid")) == NULL &&
            !may_modify(admission, kind, name) &&
            !admission_writer_may(admission, "create", &everywhere)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: blockOwnerDeletion requires permission to update "
                           "%.*s/finalizers of the owner \"%.*s\"; omit that field",
                           admission_title(object, admission->arena), TT_STR_ARG(kind->plural),
                           TT_STR_ARG(name));
        }
    }
    return TT_OK;
}

/* Reports whether the owner that `reference` names is in orphan deletion with that uid. `uids`
 * caches the uid of each such owner, and "" for the other owners, by store key. */
static bool is_orphaning(const struct tt_admission *admission, const struct tt_kind *kind,
                         yyjson_mut_val *reference, struct tt_map *uids)
{
    const struct tt_object_ref ref = {kind->group, kind->plural, TT_STR(""),
                                      tt_json_mut_get_text(reference, "name")};
    const struct tt_item *item = tt_object_item(admission->version, &ref);
    if (item == NULL) {
        return false;
    }
    char *uid = tt_map_get(uids, item->key);
    if (uid == NULL) {
        struct tt_str json = item->value.bytes;
        struct tt_str finalizers =
            tt_capacity_is_deleting(json, item->value.splice)
                ? tt_json_find_value(tt_json_find_value(json, TT_STR("metadata")),
                                     TT_STR("finalizers"))
                : TT_STR("");
        uid = tt_str_xdup(tt_str_find_str(finalizers, TT_STR("\"" TT_FINALIZER_ORPHAN "\"")) >= 0
                              ? tt_json_find_str(json, TT_STR("metadata"), TT_STR("uid"))
                              : TT_STR(""));
        TT_IGNORE(tt_map_set(uids, item->key, uid, NULL)); /* has room */
    }
    return uid[0] != '\0' && tt_str_eq_c(tt_json_mut_get_text(reference, "uid"), uid);
}

int admission_authorize_orphaned(struct tt_admission *admission, const struct tt_object *object,
                                 struct tt_err *err)
{
    if (!object->kind->namespaced || (admission->subject == NULL && admission->deputy == NULL)) {
        return TT_OK;
    }
    yyjson_mut_val *list = tt_json_mut_get(object->root, "metadata.ownerReferences");
    if (list == NULL || !tt_capacity_has_tenants(admission->version, tt_object_namespace(object))) {
        return TT_OK;
    }
    const struct tt_object_ref everywhere = {object->kind->group, object->kind->plural, TT_STR(""),
                                             TT_STR("")};
    TT_AUTO(tt_map) uids = tt_map_new(yyjson_mut_arr_size(list) + 1, tt_free);
    yyjson_mut_arr_iter all = yyjson_mut_arr_iter_with(list);
    for (yyjson_mut_val *one; (one = yyjson_mut_arr_iter_next(&all)) != NULL;) {
        const struct tt_kind *kind = cluster_kind(admission, one);
        struct tt_str name = tt_json_mut_get_text(one, "name");
        if (kind != NULL && is_orphaning(admission, kind, one, uids) &&
            !may_modify(admission, kind, name) &&
            !admission_writer_may(admission, "create", &everywhere)) {
            return TT_FAIL(err, TT_EFORBIDDEN,
                           "%s is forbidden: the owner \"%.*s\" is being deleted and orphans its "
                           "dependents; omit the owner reference",
                           admission_title(object, admission->arena), TT_STR_ARG(name));
        }
    }
    return TT_OK;
}
