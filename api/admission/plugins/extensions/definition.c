/* Adds a finalizer that keeps a CustomResourceDefinition until its objects are deleted.
 * reconciler/core/definition_controller.c deletes the objects and then removes the finalizer. */
#include "model/crd/crd.h"

#include "api/admission/plugin.h"

static int definition_create(struct tt_admission *admission, struct tt_object *definition,
                             struct tt_err *err)
{
    (void)admission;
    bool ok = tt_object_add_finalizer(definition, TT_STR(TT_DEFINITION_FINALIZER));
    return ok ? TT_OK : TT_FAIL(err, TT_ETOOLARGE, "the request is too large");
}

const struct tt_admission_plugin admission_definition_plugin = {
    .name = "CustomResourceDefinition",
    .resources = {ADMISSION_RESOURCE("apiextensions.k8s.io", "customresourcedefinitions")},
    .on_create = definition_create,
};
