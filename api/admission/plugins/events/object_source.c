/* Checks and authorizes writes of ObjectSources, and records their authors. Failure: 403 names the
 * missing permission. */
#include "api/admission/plugins/events/object_source.h"

#include "api/admission/deputy.h"
#include "api/admission/plugin.h"
#include "api/admission/plugins/events/subscription.h"
#include "model/events/event.h"
#include "model/events/object_source.h"

enum { SOURCES_MAX = 8192 }; /* the controller visits every source after each write to the store */

int tt_authorize_object_source(struct tt_admission *admission, struct tt_str ns,
                               const struct tt_kind *kind, struct tt_str topic, struct tt_err *err)
{
    const struct tt_rbac_request request = {.verb = TT_STR("watch"),
                                            .group = kind->group,
                                            .resource = kind->plural,
                                            .subresource = TT_STR(""),
                                            .ns = kind->namespaced ? ns : TT_STR(""),
                                            .name = TT_STR(""),
                                            .every_name = true};
    if (admission->subject != NULL && !tt_admission_allows(admission, &request)) {
        return TT_FAIL(err, TT_EFORBIDDEN, "spec.kind: permission to watch %.*s is required",
                       TT_STR_ARG(kind->plural));
    }
    int r = tt_authorize_publish(admission, ns, topic, err);
    return r == TT_OK ? TT_OK : TT_WRAP(err, r, "spec.topic");
}

static int authorize(struct tt_admission *admission, const struct tt_object *source,
                     struct tt_err *err)
{
    yyjson_val *root = admission_freeze(admission, source->root);
    yyjson_val *spec = yyjson_obj_get(root, "spec");
    struct tt_object_selection selection;
    if (root == NULL) {
        return TT_TOO_LARGE(err, "the request");
    }
    int r = tt_object_selection_compile(admission->arena, admission->kinds, spec, &selection, err);
    return r == TT_OK
               ? tt_authorize_object_source(admission, tt_object_namespace(source), selection.kind,
                                            tt_json_get_str(spec, "topic"), err)
               : r;
}

static int source_create(struct tt_admission *admission, struct tt_object *source,
                         struct tt_err *err)
{
    int r = admission_check_share(admission, source, SOURCES_MAX, err);
    return r != TT_OK ? r : admission_authorize_author(admission, source, authorize, err);
}

static int source_update(struct tt_admission *admission, struct tt_object *source,
                         const struct tt_object *old, struct tt_err *err)
{
    return admission_keeps_author(admission, source, old)
               ? TT_OK
               : admission_authorize_author(admission, source, authorize, err);
}

const struct tt_admission_plugin admission_object_source_plugin = {
    .name = "ObjectSource",
    .resources = {ADMISSION_RESOURCE(TT_EVENTS_GROUP, "objectsources")},
    .on_create = source_create,
    .on_update = source_update,
};
