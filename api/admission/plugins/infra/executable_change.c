/* Keeps an update from passing a tenant's fields to an executable that the tenant may not use.
 *
 * A tenant can replace a playbook with one of its own grants, add variables or an SSH key, and wait
 * for an apply that restores the playbook and preserves the rest. An update that names a new
 * playbook, installer or server provider must therefore set the whole spec, or confirm the stored
 * one. A Stack removes the fields that it does not ignore itself (model/stack/ignore.c). See ADR
 * 0906.
 *
 * A Placement's override can name the executable instead, so the plugin also authorizes the writer
 * for those overrides, and treats a label that selects one as a new executable (ADR 0907). */
#include "api/admission/capacity.h"
#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/infra/overrides.h"
#include "model/kinds/infra/executables.h"
#include "model/kinds/infra/takeover.h"
#include "model/patch/three_way.h"

#define INFRA_GROUP "infra.tutti.dev"
enum { MEMBERS_MAX = 256 }; /* a larger map is compared as a whole, which takes linear time */

/* Reports whether `value` may keep a part of `stored` that `applied` does not set. Both may be
 * NULL. The document's depth bounds the recursion. */
static bool keeps_unlisted(yyjson_mut_val *value, yyjson_mut_val *stored, yyjson_mut_val *applied)
{
    if (stored == NULL || !yyjson_mut_is_obj(value)) {
        return stored != NULL && !tt_json_equal(value, applied);
    }
    if (yyjson_mut_obj_size(value) > MEMBERS_MAX) {
        return !tt_json_equal(value, applied);
    }
    yyjson_mut_obj_iter members = yyjson_mut_obj_iter_with(value);
    for (yyjson_mut_val *key; (key = yyjson_mut_obj_iter_next(&members)) != NULL;) {
        struct tt_str name = tt_json_mut_str_of(key);
        if (keeps_unlisted(yyjson_mut_obj_iter_get_val(key), tt_json_member(stored, name),
                           tt_json_member(applied, name))) {
            return true;
        }
    }
    return false;
}

/* Returns the spec, with defaults, of the manifest that the write applies, or NULL if that is
 * unknown. It has the object's `replicas`, which needs no grant. */
static yyjson_mut_val *applied_spec(const struct tt_admission *admission,
                                    const struct tt_object *object, const struct tt_object *old)
{
    struct tt_str text = admission_manifest_text(admission, object, old);
    struct tt_object manifest;
    struct tt_issues issues;
    tt_issues_init(&issues, admission->arena);
    if (text.len == 0 ||
        tt_object_decode(object->kind, text, TT_FIELDS_IGNORE, &issues, &manifest, NULL) != TT_OK ||
        tt_object_default(&manifest, NULL) != TT_OK) {
        return NULL;
    }
    yyjson_mut_val *replicas = tt_json_mut_get(object->root, "spec.replicas");
    return replicas == NULL || tt_json_set(manifest.doc, manifest.root, "spec.replicas",
                                           tt_json_copy(manifest.doc, replicas))
               ? yyjson_mut_obj_get(manifest.root, "spec")
               : NULL;
}

static int check_change(struct tt_admission *admission, struct tt_object *object,
                        const struct tt_object *old, struct tt_err *err)
{
    bool has_new_override;
    int r = admission_authorize_overrides(admission, object, old, &has_new_override, err);
    if (r != TT_OK || (admission->subject == NULL && admission->deputy == NULL) ||
        (admission_is_complete_stack(admission) && !has_new_override)) {
        return r;
    }
    /* Only a client may confirm the spec, because a tenant can choose a workflow's input. The token
     * is valid for one generation, so it is not stored. */
    if (admission->subject != NULL && admission_has_takeover_token(admission, object, old)) {
        return tt_object_annotate(object, TT_STR(TT_REAUTHORIZE_ANNOTATION), TT_STR(""), err);
    }
    yyjson_mut_val *spec = yyjson_mut_obj_get(object->root, "spec");
    yyjson_mut_val *stored = yyjson_mut_obj_get(old->root, "spec");
    if (!tt_capacity_has_tenants(admission->version, tt_object_namespace(object)) ||
        !(has_new_override || tt_names_new_executable(spec, stored)) ||
        !keeps_unlisted(spec, stored, applied_spec(admission, object, old))) {
        return TT_OK;
    }
    const char *token = tt_takeover_token(admission->arena, old->root);
    return token == NULL
               ? TT_TOO_LARGE(err, "the request")
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: a new playbook, installer or provider would receive "
                         "stored fields that a tenant may have set; review the whole spec, and %s "
                         "the annotation " TT_REAUTHORIZE_ANNOTATION "=%s to the same request",
                         admission_title(object, admission->arena),
                         admission->subject != NULL ? "add" : "make this change directly, adding",
                         token);
}

static int check_creation(struct tt_admission *admission, struct tt_object *object,
                          struct tt_err *err)
{
    bool has_override;
    return admission_authorize_overrides(admission, object, NULL, &has_override, err);
}

const struct tt_admission_plugin admission_executable_change_plugin = {
    .name = "ExecutableChange",
    .resources = {ADMISSION_RESOURCE(INFRA_GROUP, "servers"),
                  ADMISSION_RESOURCE(INFRA_GROUP, "software"),
                  ADMISSION_RESOURCE(INFRA_GROUP, "serverpools")},
    .on_create = check_creation,
    .on_update = check_change,
};
