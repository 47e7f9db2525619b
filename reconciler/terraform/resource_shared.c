/* Keeps the deletion of an object from destroying a resource that another object manages, as after
 * a rename with spec.import. Only objects of the same namespace, kind and Provider count. Objects
 * that are being deleted do not, so the last deletion destroys the resource (ADR 0706). */
#include "reconciler/terraform/resource.h"

#include "reconciler/engine/condition.h"
#include "reconciler/terraform/claim.h"
#include "reconciler/terraform/identity.h"

enum { RECHECK_MS = 2000 };

struct sharing {
    struct resource_pass *res;      /* borrowed; of the deleted object */
    yyjson_val *attributes;         /* of its resource */
    struct tt_str imported;         /* see import_of */
    const struct tt_item *importer; /* an object whose import of the resource is pending, or NULL */
};

/* Returns the ID or Secret from which the object imported its resource, or "". status.imported also
 * records an import that was skipped because the object already had a resource. */
static struct tt_str import_of(const struct tt_view *view)
{
    return yyjson_is_true(tt_json_get(view->root, "status.created"))
               ? TT_STR("")
               : tt_view_str(view, "status.imported");
}

static bool is_comparable(yyjson_val *value)
{
    return yyjson_is_num(value) || tt_json_str_of(value).len > 0;
}

/* Reports whether `other` has the same resource. An ID may be a content hash or relative to a
 * parent, so all common strings and numbers must be equal, unless the resource has an ARN or an
 * import has found it by that ID. */
static bool has_same_resource(const struct sharing *sharing, const struct tt_view *other)
{
    yyjson_val *theirs = tt_json_get(other->root, "status.attributes"), *key, *own;
    struct tt_str id = tt_json_get_str(theirs, "id");
    bool is_unique =
        tt_json_get_str(theirs, "arn").len > 0 ||
        (id.len > 0 && (tt_str_eq(id, sharing->imported) || tt_str_eq(id, import_of(other))));
    bool has_common = false;
    size_t i, count;
    if (!tt_str_eq(id, tt_json_get_str(sharing->attributes, "id"))) {
        return false;
    }
    yyjson_obj_foreach(sharing->attributes, i, count, key, own)
    {
        yyjson_val *value = yyjson_obj_get(theirs, yyjson_get_str(key));
        if (!is_comparable(own) || !is_comparable(value) ||
            (is_unique && !tf_identity_has_attribute(tt_json_str_of(key)))) {
            continue;
        }
        if (!tt_json_iequal(own, value)) {
            return false;
        }
        has_common = true;
    }
    return has_common;
}

/* Reports whether `other` may be importing the resource and has no attributes to compare yet. An
 * import that has failed counts only if it names the resource's ID. */
static bool is_importing(const struct sharing *sharing, const struct tt_view *other)
{
    const struct resource_pass importer = {.view = *other};
    struct tt_str id = resource_import(&importer, "spec.import");
    if (tt_json_get(other->root, "status.attributes") != NULL) {
        return false;
    }
    bool has_imported = import_of(other).len > 0;
    bool is_new = tt_view_condition(other, "Ready") == NULL;
    bool is_named =
        tt_str_eq(tt_view_str(other, "spec.import"), tt_json_get_str(sharing->attributes, "id"));
    bool is_missing = tt_str_eq_c(tt_view_str(other, "status.pending"), "Create");
    return (id.len > 0 || (has_imported && !is_missing))
               ? is_new || is_named
               : is_new && resource_import_secret(&importer).len > 0;
}

static int visit(void *ctx, const struct tt_view *other, struct tt_err *err)
{
    struct sharing *sharing = ctx;
    struct resource_pass *res = sharing->res;
    struct tt_str provider = resource_provider_name(res);
    if (res->state.is_shared || tt_view_is_deleting(other) ||
        !tt_str_eq(tt_view_str(other, "spec.provider"), provider)) {
        return TT_OK;
    }
    if (is_importing(sharing, other)) {
        sharing->importer = other->item;
    }
    if ((sharing->imported.len == 0 && import_of(other).len == 0) ||
        !has_same_resource(sharing, other)) {
        return TT_OK;
    }
    struct tt_effect_row run;
    int r = tt_effect_get(res->pass, other, TF_RUN, &run, err);
    /* spec.provider may have changed since the attributes were read. */
    if (r == TT_OK && resource_state(&run).len > 0 &&
        tt_str_eq(tt_json_get_str(run.request, "by"), provider)) {
        res->state.is_shared = true;
        tt_pass_event(res->pass, &res->view, TT_EVENT_NORMAL, "Retained",
                      "the resource is not destroyed, because the object %.*s also manages it",
                      TT_STR_ARG(other->ref.name));
    }
    return r;
}

static int report_importer(struct resource_pass *res, const struct tt_item *item,
                           struct tt_err *err)
{
    struct tt_view importer;
    int r = tt_pass_peek(res->pass, item, &importer, err);
    if (r != TT_OK) {
        return r;
    }
    const char *message = tt_arena_printf(
        res->pass->arena,
        "the object %.*s may import this resource: waiting until it has finished or is deleted",
        TT_STR_ARG(importer.ref.name));
    const struct tt_condition ready = {"Ready", "False", "ImportPending", tt_str_c(message)};
    tt_pass_requeue_after(res->pass, RECHECK_MS);
    return message != NULL && tt_pass_set_condition(res->pass, &res->view, &res->object, &ready)
               ? tt_pass_update_status(res->pass, &res->view, &res->object, err)
               : TT_TOO_LARGE(err, "the resource status");
}

/* Only a request without a state imports. A state that no import produced identifies the objects
 * that an earlier release created. */
bool resource_record_origin(struct resource_pass *res)
{
    yyjson_mut_val *root = res->object.root;
    bool is_created = tt_json_mut_get_str(root, "status.imported").len == 0;
    if (yyjson_mut_obj_get(res->request, "state") == NULL) {
        is_created = tt_str_eq_c(tt_json_mut_get_str(res->request, "do"), "apply") &&
                     yyjson_mut_obj_get(res->request, "import") == NULL;
        (void)tt_json_remove_path(root, "status.created"); /* may be absent */
    } else if (res->state.existed && res->state.last == RUN_APPLY) {
        (void)tt_json_remove_path(root, "status.created"); /* the create has failed */
    }
    return !is_created || resource_is_data(res) ||
           tt_json_set(res->object.doc, root, "status.created", yyjson_mut_true(res->object.doc));
}

int resource_check_shared(struct resource_pass *res, bool *ret_waits, struct tt_err *err)
{
    const struct tt_object_ref *ref = &res->view.ref;
    const struct tt_object_ref prefix = {ref->group, ref->resource, ref->ns, TT_STR("")};
    struct sharing sharing = {.res = res,
                              .attributes = yyjson_obj_get(res->run.result, "attributes"),
                              .imported = import_of(&res->view)};
    *ret_waits = false;
    if ((res->state.exists || res->state.existed) && !res->state.is_unconfirmed &&
        resource_is_superseded(&res->run)) {
        res->state.is_shared = true;
        res->state.is_retained = false; /* the resource does not count toward this quota */
        tt_pass_event(res->pass, &res->view, TT_EVENT_NORMAL, "Retained",
                      "the resource is not destroyed, because another object has created it");
        return TT_OK;
    }
    if (!res->state.exists || res->state.is_retained) {
        return TT_OK;
    }
    if (sharing.attributes == NULL) {
        sharing.attributes = tt_json_get(res->view.root, "status.attributes");
    }
    /* The deletion may have begun before the status recorded the import. */
    if (res->state.last == RUN_REFRESH && tt_json_get_str(res->run.request, "state").len == 0) {
        struct tt_str id = tt_json_get_str(res->run.request, "import");
        sharing.imported = id.len > 0 ? id : tt_json_get_str(res->run.request, "importSecret");
    }
    const struct tt_pass_search search = {
        &prefix, sharing.imported.len > 0 ? TT_STR("") : TT_STR("\"import"), visit, &sharing};
    int r = tt_pass_search(res->pass, &search, err);
    *ret_waits = r == TT_OK && !res->state.is_shared && sharing.importer != NULL;
    return *ret_waits ? report_importer(res, sharing.importer, err) : r;
}
