/* Adds a finalizer that keeps a CustomResourceDefinition until its objects are deleted.
 * reconciler/core/definition_controller.c deletes the objects and then removes the finalizer.
 * Rejects the deletion of a Terraform provider's kind that has objects (ADR 0599). */
#include "model/crd/crd.h"

#include "api/admission/plugin.h"

static int definition_create(struct tt_admission *admission, struct tt_object *definition,
                             struct tt_err *err)
{
    (void)admission;
    bool ok = tt_object_add_finalizer(definition, TT_STR(TT_DEFINITION_FINALIZER));
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

/* Restores the finalizer, which is lost when a client replaces the definition with its manifest. */
static int definition_delete(struct tt_admission *admission, struct tt_object *definition,
                             const struct tt_delete_options *options, struct tt_err *err)
{
    (void)options;
    return tt_object_is_deleting(definition) ? TT_OK
                                             : definition_create(admission, definition, err);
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
    .on_delete = definition_delete,
    .check_unused = definition_check_unused,
};
