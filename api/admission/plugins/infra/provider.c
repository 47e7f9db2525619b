/* A Provider passes Secrets to an executable, which uses them on behalf of other users' objects. A
 * user who references a Secret in a Provider must therefore be allowed to read it. The same
 * holds for the identities of a ServiceAccount and of the server's host, and for the Secret of a
 * CredentialSource. */
#include "api/admission/plugin.h"

static int authorize_identities(struct tt_admission *admission, struct tt_object *provider,
                                yyjson_mut_val *spec, struct tt_err *err)
{
    yyjson_mut_val *workload = yyjson_mut_obj_get(spec, "workloadIdentity");
    const struct tt_rbac_request token = {.verb = TT_STR("create"),
                                          .group = TT_STR(""),
                                          .resource = TT_STR("serviceaccounts"),
                                          .subresource = TT_STR("token"),
                                          .ns = tt_json_mut_get_text(workload, "namespace"),
                                          .name = tt_json_mut_get_text(workload, "serviceAccount")};
    const struct tt_rbac_request host = {.verb = TT_STR("use"),
                                         .group = TT_STR("infra.tutti.dev"),
                                         .resource = TT_STR("hostidentities"),
                                         .subresource = TT_STR(""),
                                         .ns = TT_STR(""),
                                         .name = TT_STR("")};
    bool uses_host = yyjson_mut_is_true(yyjson_mut_obj_get(spec, "hostIdentity"));
    if (yyjson_mut_is_obj(workload) && !tt_admission_allows(admission, &token)) {
        return TT_FAIL(err, TT_EFORBIDDEN,
                       "%s is forbidden: the user cannot create tokens of ServiceAccount %.*s/%.*s",
                       admission_title(provider, admission->arena), TT_STR_ARG(token.ns),
                       TT_STR_ARG(token.name));
    }
    return !uses_host || tt_admission_allows(admission, &host)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: the host's identity requires permission to use "
                         "hostidentities.infra.tutti.dev",
                         admission_title(provider, admission->arena));
}

/* Requires permission to read the Secret that `ref` names in its member `name`. */
static int authorize_secret(struct tt_admission *admission, struct tt_object *object,
                            yyjson_mut_val *ref, const char *name, struct tt_err *err)
{
    const struct tt_rbac_request read = {.verb = TT_STR("get"),
                                         .group = TT_STR(""),
                                         .resource = TT_STR("secrets"),
                                         .subresource = TT_STR(""),
                                         .ns = tt_json_mut_get_str(ref, "namespace"),
                                         .name = tt_json_mut_get_str(ref, name)};
    return tt_admission_allows(admission, &read)
               ? TT_OK
               : TT_FAIL(err, TT_EFORBIDDEN,
                         "%s is forbidden: the user cannot read Secret %.*s/%.*s",
                         admission_title(object, admission->arena), TT_STR_ARG(read.ns),
                         TT_STR_ARG(read.name));
}

static int provider_update(struct tt_admission *admission, struct tt_object *provider,
                           const struct tt_object *old, struct tt_err *err)
{
    yyjson_mut_val *spec = yyjson_mut_obj_get(provider->root, "spec"), *item;
    bool is_same = old != NULL && tt_json_equal(spec, yyjson_mut_obj_get(old->root, "spec"));
    size_t i, n;
    if (is_same || admission->subject == NULL) {
        return TT_OK;
    }
    if (tt_str_eq_c(provider->kind->plural, "credentialsources")) {
        return authorize_secret(admission, provider, yyjson_mut_obj_get(spec, "secretRef"), "name",
                                err);
    }
    yyjson_mut_arr_foreach(yyjson_mut_obj_get(spec, "secrets"), i, n, item)
    {
        int r = authorize_secret(admission, provider, item, "secret", err);
        if (r != TT_OK) {
            return r;
        }
    }
    return authorize_identities(admission, provider, spec, err);
}

static int provider_create(struct tt_admission *admission, struct tt_object *provider,
                           struct tt_err *err)
{
    return provider_update(admission, provider, NULL, err);
}

const struct tt_admission_plugin admission_provider_plugin = {
    .name = "Provider",
    .resources = {ADMISSION_RESOURCE("infra.tutti.dev", "providers"),
                  ADMISSION_RESOURCE("secrets.tutti.dev", "credentialsources")},
    .on_create = provider_create,
    .on_update = provider_update,
};
