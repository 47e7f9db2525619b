/* Checks all objects before the command changes any. Discovery is loaded only for an object in
 * another namespace, because a cluster-scoped object may carry a namespace that has no effect. */
#include "ctl/common/sources.h"

#include "ctl/common/resources.h"

static int check_namespace(const struct ctl_args *args, const struct ctl_object *object,
                           struct ctl_resources **resources, struct tt_err *err)
{
    struct tt_str own = ctl_object_str(object, "metadata.namespace");
    const struct ctl_resource *resource = NULL;
    if (own.len == 0 || args->common.namespace == NULL ||
        tt_str_eq_c(own, args->common.namespace)) {
        return TT_OK;
    }
    int r = *resources == NULL ? ctl_resources_load(args->session, resources, err) : TT_OK;
    if (r != TT_OK) {
        return r;
    }
    if (ctl_resources_kind(*resources, ctl_object_str(object, "apiVersion"),
                           ctl_object_str(object, "kind"), &resource, NULL) == TT_OK &&
        !resource->namespaced) {
        return TT_OK;
    }
    return TT_FAIL(err, TT_EBADREQUEST,
                   "%s:%u: metadata.namespace \"%.*s\" does not match --namespace \"%s\"; remove "
                   "one of them",
                   object->source, ctl_object_line(object, TT_STR("metadata.namespace")),
                   TT_STR_ARG(own), args->common.namespace);
}

int ctl_sources_read(const struct ctl_args *args, const struct tt_option_values *files,
                     bool recursive, const struct ctl_values *values, struct ctl_manifest *manifest,
                     struct tt_err *err)
{
    TT_AUTO(ctl_resources) resources = NULL;
    int r = ctl_manifest_resolve(manifest, files, recursive, values, err);
    for (size_t i = 0; r == TT_OK && i < manifest->count; i++) {
        const struct ctl_object *object = &manifest->items[i];
        if (ctl_object_str(object, "metadata.name").len == 0) {
            return TT_FAIL(err, TT_EBADREQUEST, "%s:%u: metadata.name is missing", object->source,
                           ctl_object_line(object, TT_STR("metadata")));
        }
        r = check_namespace(args, object, &resources, err);
    }
    return r;
}
