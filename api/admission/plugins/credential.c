/* Rejects a CredentialClaim or CredentialLease whose source is not granted to its namespace. The
 * lease controller enforces the grant too, because a source can be created or changed later. */
#include "model/kinds/secrets/credential.h"
#include "api/admission/plugin.h"

static int request_update(struct tt_admission *admission, struct tt_object *object,
                          const struct tt_object *old, struct tt_err *err)
{
    const struct tt_object_ref ref = {TT_STR(TT_SECRETS_GROUP), TT_STR("credentialsources"),
                                      TT_STR(""),
                                      tt_json_mut_get_text(object->root, "spec.sourceName")};
    struct tt_str ns = tt_object_namespace(object);
    yyjson_val *source = NULL;
    if (admission_key(admission, &ref).len == 0 ||
        (old != NULL && tt_str_eq(ref.name, tt_json_mut_get_text(old->root, "spec.sourceName")))) {
        return TT_OK;
    }
    int r = admission_find(admission, &ref, &source, err);
    if (r != TT_OK || source == NULL || tt_credential_source_grants(source, ns)) {
        return r;
    }
    return TT_FAIL(err, TT_EFORBIDDEN,
                   "%s is forbidden: CredentialSource %.*s is not granted to namespace %.*s; add "
                   "the namespace to its spec.namespaces",
                   admission_title(object, admission->arena), TT_STR_ARG(ref.name), TT_STR_ARG(ns));
}

static int request_create(struct tt_admission *admission, struct tt_object *object,
                          struct tt_err *err)
{
    return request_update(admission, object, NULL, err);
}

const struct tt_admission_plugin admission_credential_plugin = {
    .name = "Credential",
    .resources = {ADMISSION_RESOURCE(TT_SECRETS_GROUP, "credentialclaims"),
                  ADMISSION_RESOURCE(TT_SECRETS_GROUP, "credentialleases")},
    .on_create = request_create,
    .on_update = request_update,
};
